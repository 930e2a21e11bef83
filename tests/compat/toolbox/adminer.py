"""Adminer through its pages and forms: every object is shown and saved as it is, rows are edited, exported and imported."""

from pathlib import Path

from browser import Fields, Page, php, visit

from bench import HOST, PASSWORD, PORT, USER, Hidden, databases, say, say_contents, sql

OWN = {
    r"\(\d+\.\d+ s\)": "",
    r"(?<!\d{4}-\d\d-\d\d) \d\d:\d\d:\d\d(?![.\d])": "",
    r"_adminer_\w+": "",
    r"^-- Adminer.*": "",
}
# Only the message, without the page that follows it.
NO_ROWS = {r"^ +\|.*": ""}


def page(query: str, hidden: Hidden | None = None, *, shown: bool = True) -> Page:
    found = visit(f"?server={HOST}:{PORT}&username={USER}&{query}", "content")
    if shown:
        say(query or "databases", found.text, {**OWN, **(hidden or {})})
    return found


def send(title: str, query: str, fields: Fields, having: str = "token", hidden: Hidden | None = None) -> None:
    say(title, page(query, shown=False).submit(having, fields).text, {**OWN, **(hidden or {})})


def structure() -> None:
    page("db=shop")
    for table in ("author", "book", "sale", "bestseller"):
        page(f"db=shop&table={table}")
        page(f"db=shop&select={table}")
    for query in "create=author create=book create=sale indexes=book foreign=book&name=of_author".split():
        page(f"db=shop&{query}")
    for query in "view=plain trigger=book&name=trim_title procedure=raise_prices function=initials event=tidy".split():
        page(f"db=shop&{query}")
        send(f"save {query}", f"db=shop&{query}", {}, hidden=NO_ROWS)
    send("alter a column", "db=shop&create=author", {"fields[2][length]": "80", "Comment": "writers"}, "Comment")
    send("save partitions", "db=shop&create=sale", {"Comment": "by year"}, "Comment")
    send("save a foreign key", "db=shop&foreign=book&name=of_author", {"on_delete": "RESTRICT"}, "on_delete")
    for action in ("", "optimize", "check", "repair"):
        send(
            f"maintain {action}",
            "db=shop",
            {"tables[]": ["author", "book", "sale"], **({action: "1"} if action else {})},
            hidden=NO_ROWS,
        )


def rows() -> None:
    page(
        "db=shop&select=book&fulltext[4]=garden&where[0][col]=&where[0][op]=LIKE %25%25&where[0][val]=ir".replace(
            " ", "+"
        )
    )
    page("db=shop&select=sale&columns[0][col]=shop&columns[1][fun]=sum&columns[1][col]=total&order[0]=shop")
    page("db=shop&edit=book&where[id]=100")
    send("edit", "db=shop&edit=author&where[id]=1", {"fields[name]": "Änn 😀"}, "fields[name]")
    send("insert", "db=shop&edit=author", {"fields[name]": "New", "fields[state]": "2"}, "fields[name]")
    send("edit a book", "db=shop&edit=book&where[id]=100", {"fields[title]": "Third"}, "fields[title]")
    send("delete", "db=shop&edit=author&where[id]=1", {"delete": "1"}, "fields[name]")
    send("call", "db=shop&call=raise_prices", {"fields[percent_]": "10", "fields[changed]": "0"})
    send("call a function", "db=shop&callf=initials", {"fields[full_name]": "ann"})
    send("query", "db=shop&sql=", {"query": "SELECT 1 / 0, CAST('1x' AS SIGNED); SELECT nothing; DO 1"}, "query")


def there_and_back() -> None:
    options = {"output": "text", "format": "sql", "routines": "1", "events": "1", "triggers": "1", "db_style": ""}
    dump = page("db=shop&dump=", shown=False).submit("table_style", options).source
    say("export", dump, OWN)
    Path("dump.sql").write_text(dump, errors="surrogateescape")
    send("import", "db=loaded&import=", {"sql_file[]": Path("dump.sql"), "error_stops": ""})
    say_contents("imported", "loaded")


def accounts() -> None:
    rights = {"objects[0]": "shop.*", "grants[0][SELECT]": "1", "grants[0][SHOW VIEW]": "1"}
    send("new user", "db=shop&user=", {"user": "clerk", "host": "%", "pass": "of-the-clerk", **rights}, "pass", NO_ROWS)
    page("db=shop&user=clerk&host=%25")
    send("drop user", "user=clerk&host=%25", {"drop": "1"}, "pass", NO_ROWS)
    sql(None, "DROP USER IF EXISTS clerk")


with databases("shop", "loaded"), php("/etc/adminer/conf.php"):
    login = {"auth[server]": f"{HOST}:{PORT}", "auth[username]": USER, "auth[password]": PASSWORD}
    say("log in", visit("", "content").submit("auth[username]", login).text)
    structure()
    there_and_back()
    rows()
    accounts()
    page("processlist=", {r"^ \| +\| \d+.*": "a process"})
    for name in ("variables", "status"):
        say(name, "has rows" if page(f"{name}=", shown=False).text.count("\n") > 100 else "has few rows")
