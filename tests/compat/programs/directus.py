"""Collections, relations, items and queries through Directus' own interface; one line for each thing done."""

import json
import sys
import urllib.error
import urllib.parse
import urllib.request

address, email, password = sys.argv[1:]
token = None


def out(name, value):
    print(name, json.dumps(value, ensure_ascii=False, sort_keys=True), flush=True)


def ask(method, path, body=None, **query):
    """What it answers: data, or what is wrong."""
    texts = {key: value if isinstance(value, (str, int)) else json.dumps(value) for key, value in query.items()}
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
    request = urllib.request.Request(
        f"{address}/{path}?{urllib.parse.urlencode(texts)}",
        None if body is None else json.dumps(body).encode(),
        headers,
        method=method,
    )
    try:
        with urllib.request.urlopen(request) as answer:
            text = answer.read()
            found = json.loads(text) if text else {}
            return {"data": found["data"], "meta": found["meta"]} if "meta" in found else found.get("data")
    except urllib.error.HTTPError as error:
        return [(one["extensions"]["code"], one["message"]) for one in json.loads(error.read())["errors"]]


def field(name, kind, special=None, **schema):
    return {"field": name, "type": kind, "schema": schema, "meta": {"special": special}}


token = ask("POST", "auth/login", {"email": email, "password": password})["access_token"]
key = field("id", "integer", is_primary_key=True, has_auto_increment=True)
out(
    "authors",
    ask(
        "POST",
        "collections",
        {
            "collection": "authors",
            "schema": {},
            "meta": {"note": "é"},
            "fields": [
                key,
                field("name", "string", max_length=100, is_nullable=False),
                field("born", "date"),
                field("tags", "json", ["cast-json"]),
                field("rank", "integer", default_value=3),
            ],
        },
    )["collection"],
)
out(
    "books",
    ask(
        "POST",
        "collections",
        {
            "collection": "books",
            "schema": {},
            "meta": {"archive_field": "state"},
            "fields": [
                key,
                field("title", "string", is_unique=True),
                field("text", "text"),
                field("price", "decimal", numeric_precision=10, numeric_scale=2),
                field("weight", "float"),
                field("sold", "bigInteger", default_value=0),
                field("state", "string", default_value="draft"),
                field("out", "boolean", ["cast-boolean"], default_value=False),
                field("printed", "dateTime"),
                field("seen", "timestamp"),
                field("hour", "time"),
                field("code", "uuid"),
            ],
        },
    )["collection"],
)
out("author", ask("POST", "fields/books", field("author", "integer", ["m2o"]))["type"])
relation = {
    "collection": "books",
    "field": "author",
    "related_collection": "authors",
    "schema": {"on_delete": "SET NULL"},
    "meta": {"one_field": "books", "sort_field": None},
}
out("relation", ask("POST", "relations", relation)["schema"])
out(
    "all of an author",
    ask("POST", "fields/authors", {"field": "books", "type": "alias", "meta": {"special": ["o2m"]}})["type"],
)
out(
    "made",
    ask(
        "POST",
        "items/authors",
        [
            {"name": name, "born": f"19{year}-02-03", "tags": ["x", {"é": year}]}
            for name, year in (("Ånn", 50), ("bob", 61), ("Bob", 72), ("ann", 83))
        ],
    ),
)
books = [
    {
        "title": f"Book {n}",
        "text": f"Wörter {n} " * n,
        "price": f"{n * 7 % 11}.{n:02}",
        "weight": n / 8,
        "sold": n * 10**12,
        "state": ("draft", "published", "archived")[n % 3],
        "out": n % 2 == 0,
        "printed": f"2020-{n % 12 + 1:02}-{n + 1:02}T0{n % 10}:30:00",
        "seen": f"2021-0{n % 9 + 1}-01T00:00:00Z",
        "hour": f"{n:02}:15:00",
        "code": f"00000000-0000-4000-8000-{n:012}",
        "author": n % 4 + 1,
    }
    for n in range(20)
]
out("books made", len(ask("POST", "items/books", books)))
out(
    "with their authors",
    ask(
        "POST",
        "items/books",
        {"title": "New", "author": {"name": "Cy", "books": [{"title": "Other"}]}},
        fields="title,out,sold,author.name,author.rank,author.books.title",
    ),
)
out("twice", ask("POST", "items/books", {"title": "book 3"}))
out("no name", ask("POST", "items/authors", {"rank": 1}))
out("too long", ask("POST", "items/authors", {"name": "x" * 101}))
out(
    "page",
    ask(
        "GET",
        "items/books",
        fields="id,title,price,weight,sold,out,printed,seen,hour,code,author.name,author.tags",
        sort="-price,title",
        limit=3,
        page=2,
        meta="*",
    ),
)
out(
    "filtered",
    ask(
        "GET",
        "items/books",
        fields="title",
        sort="title",
        filter={
            "_or": [{"author": {"name": {"_eq": "BOB"}}}, {"price": {"_between": [3, 5]}}],
            "state": {"_neq": "archived"},
        },
    ),
)
out(
    "words",
    ask(
        "GET",
        "items/books",
        fields="title",
        sort="id",
        filter={
            "_and": [
                {"title": {"_istarts_with": "bOOk 1"}},
                {"text": {"_contains": "wörter"}},
                {"hour": {"_gt": "12:00"}},
            ]
        },
    ),
)
out(
    "some",
    ask(
        "GET",
        "items/authors",
        fields="name,books.title",
        sort="name,id",
        filter={"books": {"_some": {"out": {"_eq": True}}}},
        deep={"books": {"_sort": "-sold", "_limit": 2}},
    ),
)
out("none", ask("GET", "items/authors", fields="name", filter={"books": {"_none": {"price": {"_gt": 8}}}}, sort="id"))
out("searched", ask("GET", "items/books", fields="title", search="book 1", sort="-id"))
out(
    "by year",
    ask(
        "GET",
        "items/authors",
        fields="name,year(born),count(books),count(tags)",
        filter={"year(born)": {"_gte": 1961}},
        sort="-year(born)",
    ),
)
sums = ask(
    "GET",
    "items/books",
    **{
        "groupBy": "state,month(printed)",
        "aggregate[count]": "*",
        "aggregate[sum]": "price,sold",
        "aggregate[avg]": "weight",
        "aggregate[countDistinct]": "author",
    },
)
out("sums", sorted(map(json.dumps, sums)))
out(
    "changed",
    ask(
        "PATCH", "items/books", {"keys": [2, 3], "data": {"price": "99.995", "author": None}}, fields="id,price,author"
    ),
)
out(
    "those found",
    len(
        ask("PATCH", "items/books", {"query": {"filter": {"state": {"_eq": "draft"}}}, "data": {"state": "published"}})
    ),
)
out(
    "moved",
    ask(
        "PATCH",
        "items/authors/2",
        {"books": {"create": [{"title": "Third"}], "update": [{"id": 5, "title": "Fifth"}], "delete": [10]}},
        fields="books.title",
    ),
)
for name, kind, schema in (
    ("title", "text", {}),
    ("price", "float", {}),
    ("sold", "integer", {}),
    ("born", "dateTime", {}),
    ("rank", "string", {"max_length": 5, "default_value": "low"}),
    ("name", "string", {"max_length": 2, "is_nullable": False}),
):
    place = "authors" if name in ("born", "rank", "name") else "books"
    answer = ask("PATCH", f"fields/{place}/{name}", {"type": kind, "schema": schema})
    out(
        f"{name} as {kind}",
        answer
        if isinstance(answer, list)
        else {
            what: answer["schema"][what]
            for what in ("data_type", "max_length", "default_value", "is_nullable", "is_unique", "numeric_precision")
        },
    )
out("after it", ask("GET", "items/books", fields="title,price,sold,author.born,author.rank", sort="id", limit=4))
out("author gone", ask("DELETE", "items/authors/1"))
out("alone", ask("GET", "items/books", fields="title", filter={"author": {"_null": True}}, sort="id"))
role = ask("POST", "roles", {"name": "reader"})["id"]
policy = ask(
    "POST",
    "policies",
    {
        "name": "reads",
        "permissions": {
            "create": [
                {
                    "collection": "books",
                    "action": "read",
                    "fields": ["title", "author"],
                    "permissions": {"state": {"_eq": "published"}},
                }
            ],
            "update": [],
            "delete": [],
        },
    },
)["id"]
out(
    "user",
    ask(
        "POST",
        "users",
        {
            "email": "reader@example.com",
            "password": "secret",
            "role": role,
            "policies": {"create": [{"policy": policy}], "update": [], "delete": []},
        },
        fields="email,status,role.name",
    ),
)
kept, token = token, ask("POST", "auth/login", {"email": "reader@example.com", "password": "secret"})["access_token"]
out("as a reader", ask("GET", "items/books", sort="title", limit=3))
out("not allowed", ask("GET", "items/books", fields="price"))
token = kept
out(
    "history",
    ask(
        "GET",
        "revisions",
        fields="collection,data,delta,activity.action",
        filter={"collection": {"_eq": "books"}, "item": {"_eq": "3"}},
        sort="id",
    ),
)
out(
    "actions",
    ask("GET", "activity", **{"groupBy": "collection,action", "aggregate[count]": "*", "sort": "collection,action"}),
)
snapshot = ask("GET", "schema/snapshot")
out("tables", [(one["collection"], one["field"], one["type"], one.get("schema")) for one in snapshot["fields"]])
out("field gone", ask("DELETE", "fields/books/author"))
out("collection gone", ask("DELETE", "collections/authors"))
difference = ask("POST", "schema/diff", snapshot)
out("difference", [(kind, len(changes)) for kind, changes in difference["diff"].items()])
out("as before", ask("POST", "schema/apply", difference))
out("left", ask("GET", "items/authors"))
