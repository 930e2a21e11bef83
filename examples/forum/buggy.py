"""A forum with two bugs that its test does not notice. See docs/tutorials/finding-bugs.md."""

from typing import TYPE_CHECKING

from web import Body, serve

if TYPE_CHECKING:
    from pymysql.cursors import Cursor


def post(sql: Cursor, user: str, body: Body) -> Body:
    sql.execute("INSERT INTO posts (author) VALUES (%s)", [user])
    number = sql.lastrowid
    sql.execute("INSERT INTO revisions VALUES (%s, %s)", [number, body["text"]])
    return {"post_id": number}


def like(sql: Cursor, user: str, body: Body) -> Body:
    sql.execute("BEGIN")
    sql.execute("SELECT likes FROM posts WHERE id = %s", [body["post_id"]])
    likes = sql.fetchall()[0][0] + 1
    sql.execute("INSERT INTO likes VALUES (%s, %s)", [body["post_id"], user])
    sql.execute("UPDATE posts SET likes = %s WHERE id = %s", [likes, body["post_id"]])
    sql.execute("COMMIT")
    return {"likes": likes}


serve({"/posts": post, "/likes": like})
