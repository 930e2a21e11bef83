"""Posts, tags, members and settings through Ghost's own interface; one line for each thing done."""

import http.cookiejar
import json
import sys
import urllib.error
import urllib.parse
import urllib.request

address = sys.argv[1]
browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()))


def out(name, value):
    print(name, json.dumps(value, ensure_ascii=False), flush=True)


def ask(method, path, body=None, **query):
    """Status and answer."""
    url = f"{address}/ghost/api/{path}/?{urllib.parse.urlencode(query)}"
    headers = {"Content-Type": "application/json", "Origin": address, "Accept-Version": "v5.0"}
    try:
        with browser.open(
            urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers, method=method)
        ) as answer:
            text = answer.read()
            return answer.status, json.loads(text) if text.startswith(b"{") else text.decode()
    except urllib.error.HTTPError as error:
        return error.code, [(one["message"], one["context"]) for one in json.loads(error.read())["errors"]]


def posts(**query):
    status, found = ask("GET", "admin/posts", **query)
    return [one["title"] for one in found["posts"]] if status == 200 else found


def text(words):
    """As Ghost's editor keeps it."""
    node = {"direction": "ltr", "format": "", "indent": 0, "version": 1}
    word = {
        "detail": 0,
        "format": 0,
        "mode": "normal",
        "style": "",
        "text": words,
        "type": "extended-text",
        "version": 1,
    }
    return json.dumps(
        {"root": {**node, "type": "root", "children": [{**node, "type": "paragraph", "children": [word]}]}}
    )


owner = {"name": "Änn", "email": "ann@localhost.test", "password": "Longer-Secret-12", "blogTitle": "Blög 😀"}
out("set up", ask("POST", "admin/authentication/setup", {"setup": [owner]})[0])
out("again", ask("POST", "admin/authentication/setup", {"setup": [owner]}))
out("logged in", ask("POST", "admin/session", {"username": owner["email"], "password": owner["password"]})[0])
made = []
for number in range(20):
    post = {
        "title": f"Post {number}",
        "lexical": text(f"Text {number} é " * (number + 1)),
        "status": "published" if number % 4 else "draft",
        "featured": number % 5 == 0,
        "published_at": f"2021-{number % 12 + 1:02}-15T10:00:00.000Z",
        "tags": [{"name": f"t{number % 3}"}, {"name": "all"}],
        "custom_excerpt": "x" * number,
    }
    status, answer = ask("POST", "admin/posts", {"posts": [post]})
    out("post", status if status == 201 else answer)
    made.append(answer["posts"][0])
out("page", posts(limit=4, page=2, order="title desc"))
out(
    "filtered",
    posts(filter="tag:t1+featured:false+published_at:>'2021-05-01'", order="published_at asc, title", limit="all"),
)
out("or", posts(filter="title:~'Post 1',featured:true", order="id asc", limit="all"))
out(
    "counted",
    [
        (tag["name"], tag["count"]["posts"])
        for tag in ask("GET", "admin/tags", include="count.posts", order="name asc")[1]["tags"]
    ],
)
changed = {"title": "O'Neil \\ 1", "updated_at": made[3]["updated_at"], "tags": [{"name": "new"}]}
out("changed", ask("PUT", f"admin/posts/{made[3]['id']}", {"posts": [changed]})[0])
out(
    "stale",
    ask(
        "PUT",
        f"admin/posts/{made[3]['id']}",
        {"posts": [{**changed, "updated_at": "2001-01-01T00:00:00.000Z", "title": "other"}]},
    )[0],
)
out(
    "one",
    {
        key: value
        for key, value in ask("GET", f"admin/posts/{made[3]['id']}")[1]["posts"][0].items()
        if key in ("title", "slug", "visibility", "published_at", "reading_time")
    },
)
for number in range(6):
    member = {
        "email": f"m{number}@localhost.test",
        "name": f"M{number}",
        "labels": [{"name": f"l{number % 2}"}],
        "note": "é",
    }
    out("member", ask("POST", "admin/members", {"members": [member]})[0])
out("same member", ask("POST", "admin/members", {"members": [{"email": "m1@localhost.test"}]}))
out(
    "members",
    [
        one["email"]
        for one in ask("GET", "admin/members", filter="label:l1", search="m", order="email desc")[1]["members"]
    ],
)
out(
    "many labelled",
    ask(
        "PUT",
        "admin/members/bulk",
        {
            "bulk": {
                "action": "addLabel",
                "meta": {"label": {"id": ask("GET", "admin/labels", filter="slug:l0")[1]["labels"][0]["id"]}},
            }
        },
        all="true",
    )[1],
)
out("stats", ask("GET", "admin/members/stats/count")[1]["total"])
out(
    "settings",
    ask(
        "PUT",
        "admin/settings",
        {
            "settings": [
                {"key": "description", "value": "ö" * 100},
                {"key": "navigation", "value": '[{"label":"a","url":"/"}]'},
            ]
        },
    )[0],
)
out("tag gone", ask("DELETE", f"admin/tags/{ask('GET', 'admin/tags', filter='slug:t2')[1]['tags'][0]['id']}")[0])
out("posts gone", ask("DELETE", "admin/posts", filter="status:draft")[0])
out("left", posts(limit="all", order="title asc"))
out(
    "exported",
    {
        table: len(rows)
        for table, rows in sorted(ask("GET", "admin/db")[1]["db"][0]["data"].items())
        if table in ("posts", "posts_tags", "tags", "users", "roles", "permissions", "settings")
    },
)
