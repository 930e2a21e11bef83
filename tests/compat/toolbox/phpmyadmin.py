"""phpMyAdmin through its pages and forms: structure, rows, export and import, stored programs, accounts and status."""

import json
import re
from pathlib import Path

from browser import Fields, Page, php, visit

from bench import PASSWORD, USER, Hidden, databases, say, say_contents, sql

CONTENT = "page_content"
OWN = {
    r"Query took [\d.]+ seconds": "",
    r"[\d,.]+[ |]+(B|KiB|MiB|GiB|TiB|PiB|EiB)\b": "size",
    r"\w{3} \d\d, \d{4} at \d\d:\d\d [AP]M": "now",
    r"^-- (Server version|Host).*": "",
    r"\| +Change +\| +Drop +\| +More.*": "",
    r"\[ Edit inline \].*?\[ Create PHP code \]|Table structure Table structure.*": "",
    r"(session_max_rows|token|sql_signature)=\w+": "",
}
FIGURES = {r"\d[\d,.]*( [kMmµ]\b)?": "N"}
# It labels the rows of a parent by the first column of text in an answer that has no order, also on MySQL.
LABELS = {r"^( +\| +author +\| +int unsigned).*": r"\1"}
# Only messages: the rows are the server's own affair.
NO_ROWS = {r"^ +\|.*": ""}


def page(route: str, hidden: Hidden | None = None, *, shown: bool = True) -> Page:
    found = visit(f"index.php?route=/{route}", CONTENT)
    if shown:
        tell(route, found, hidden)
    return found


def tell(title: str, found: Page, hidden: Hidden | None = None) -> Page:
    """What a page says, or an answer to a script."""
    if found.source.startswith("{"):
        answer = json.loads(found.source)
        parts = "".join(f"<div class=message>{answer.get(part) or ''}</div>" for part in ("message", "error"))
        found = Page(found.address, f"<p id={CONTENT}>{parts}", CONTENT)
    say(title, found.text, {**OWN, **(hidden or {})})
    return found


def post(title: str, route: str, fields: Fields, hidden: Hidden | None = None) -> Page:
    return tell(
        title, visit(f"index.php?route=/{route}", CONTENT, {"token": token, "ajax_request": "1", **fields}), hidden
    )


def structure() -> None:
    for route in ("structure", "data-dictionary", "routines", "events", "triggers", "tracking"):
        page(f"database/{route}&db=shop")
    for table in ("author", "book", "sale", "bestseller"):
        page(f"table/structure&db=shop&table={table}")
        page(f"sql&db=shop&table={table}&pos=0")
    page("table/relation&db=shop&table=book")
    page("table/operations&db=shop&table=book")
    book = {"db": "shop", "table": "book"}
    for column in ("price", "flag", "short_", "code", "hidden"):
        form = post(f"column {column}", "table/structure/change", {**book, "selected_fld[]": column})
        changes = {"field_comments[0]": "changed", "do_save_data": "1", "ajax_request": "1"}
        tell(f"change {column}", form.submit("field_name[0]", changes), NO_ROWS)
    for action in ("analyze", "check", "checksum", "optimize", "repair"):
        post(action, f"table/maintenance/{action}", {"db": "shop", "selected_tbl[]": ["author", "sale"]})
    for action in ("analyze", "check", "optimize", "rebuild", "repair", "truncate"):
        post(
            f"partition {action}", f"table/partition/{action}", {"db": "shop", "table": "sale", "partition_name": "old"}
        )


def programs() -> None:
    for route, name in (
        ("routines&item_type=PROCEDURE", "raise_prices"),
        ("routines&item_type=FUNCTION", "initials"),
        ("triggers", "trim_title"),
        ("events", "tidy"),
    ):
        page(f"database/{route}&db=shop&export_item=1&item_name={name}")
        form = page(f"database/{route}&db=shop&edit_item=1&item_name={name}")
        tell(f"save {name}", form.submit("item_name", {"editor_process_edit": "1", "ajax_request": "1"}))
    call = {"item_name": "raise_prices", "item_type": "PROCEDURE", "params[percent_]": "10", "params[changed]": "0"}
    post("call", "database/routines", {"db": "shop", "execute_routine": "1", **call})


def rows() -> None:
    for table, key in (("author", 1), ("book", 100)):
        where = {"db": "shop", "table": table, "where_clause": f"id = {key}", "clause_is_unique": "1"}
        form = post(f"row of {table}", "table/change", {**where, "default_action": "update"}, LABELS)
        names = {
            values[0]: name for _, fields in form.forms for name, values in fields.items() if "fields_name" in name
        }
        field = names.get("name", names.get("title", "")).replace("fields_name", "fields")
        tell(f"edit {table}", form.submit(field, {field: "Änn 😀", "ajax_request": "1"}), NO_ROWS)
    for query in ("SELECT title, 1 / 0 FROM book ORDER BY id", "SELECT nothing", "DELETE FROM author WHERE id = 3"):
        post(query, "import", {"db": "shop", "sql_query": query})
    words: Fields = {
        "criteriaSearchString": "garden",
        "criteriaSearchType": "1",
        "criteriaTables[]": ["author", "book"],
    }
    post("search", "database/search", {"db": "shop", "submit_search": "1", **words})


def there_and_back() -> None:
    form = page("database/export&db=shop", shown=False)
    dump = form.submit("export_type", {"what": "sql", "quick_or_custom": "custom"}).source
    say("export", dump, OWN)
    Path("dump.sql").write_text(dump, errors="surrogateescape")
    form = page("database/import&db=loaded", shown=False)
    tell(
        "import",
        form.submit("import_type", {"import_file": Path("dump.sql"), "format": "sql"}),
        {r"^(?!.*(mport|#\d)).*": ""},
    )
    say_contents("imported", "loaded")
    sql("shop", "DROP INDEX by_name ON author", "DROP INDEX lower_title ON book")  # It cannot copy these.
    copy = {"newname": "copied", "db_copy": "true", "what": "data", "add_constraints": "1", "sql_auto_increment": "1"}
    post("copy the database", "database/operations", {"db": "shop", **copy})
    say_contents("copied", "copied")


def accounts() -> None:
    clerk = {"username": "clerk", "hostname": "%"}
    new = {
        "pred_username": "userdefined",
        "pred_hostname": "any",
        "pred_password": "userdefined",
        "adduser_submit": "1",
    }
    new |= {"pma_pw": "only-here", "pma_pw2": "only-here", "Process_priv": "Y", "max_user_connections": "4"}
    form = page("server/privileges&adduser=1", shown=False)
    tell("new user", form.submit("pma_pw", {**clerk, **new, "ajax_request": "1"}))
    update = {**clerk, "update_privs": "1", "grant_count": "18"}
    rights = {"dbname": "shop", "Select_priv": "Y", "Show_view_priv": "Y"}
    post("grant", "server/privileges", {**update, **rights})
    columns: Fields = {"dbname": "shop", "tablename": "book", "Update_priv[]": ["title", "price"]}
    post("grant on columns", "server/privileges", {**update, **columns})
    others = {r"^ +\|(?!.*clerk).*": ""}
    page("server/privileges", others)
    page("server/privileges&db=shop&checkprivsdb=shop", others)
    for more in ("", "&dbname=shop", "&dbname=shop&tablename=book"):
        forms = page(f"server/privileges&username=clerk&hostname=%25{more}", shown=False).forms
        ticked = {
            name: values for _, fields in forms for name, values in fields.items() if re.search("_priv|^max_", name)
        }
        say(f"rights{more}", str(ticked))
    page("server/privileges&username=clerk&hostname=%25&export=1&ajax_request=1")
    post("drop the user", "server/privileges", {"delete": "1", "selected_usr[]": "clerk&amp;#27;%"})
    sql(None, "DROP USER IF EXISTS clerk")


def server() -> None:
    page("server/databases", {r"^.*(\bapp\b|Total:).*": ""})  # The playground begins with one of its own.
    page("server/status", FIGURES)
    page("server/status/processes", {r"^ +\| +Kill.*": "a process"})
    page("server/engines/InnoDB/Bufferpool", FIGURES)
    for route in ("status/queries", "status/variables", "variables", "engines", "plugins"):
        found = page(f"server/{route}", NO_ROWS)
        say(f"server/{route}", "has rows" if re.search(r"^ +\|", found.text, re.M) else "has no rows")
    page("server/replication")
    advice = page("server/status/advisor", shown=False).source
    say("advisor", "\n".join(re.findall(r"(?:Failed|Error when) [^<]*", advice)) or "all rules are evaluated")


with databases("shop", "loaded", "copied"), php("-t", "/usr/share/phpmyadmin"):
    home = visit("index.php", CONTENT).submit("pma_username", {"pma_username": USER, "pma_password": PASSWORD})
    [token, *_] = (fields["token"][0] for _, fields in home.forms if "token" in fields)
    tell("log in", home)
    there_and_back()
    structure()
    programs()
    rows()
    accounts()
    server()
