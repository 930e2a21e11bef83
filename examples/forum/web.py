"""The forum's HTTP server. A request names its user in the Authorization header."""

import json
import os
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pymysql
from pymysql.cursors import Cursor

Body = dict[str, Any]
Route = Callable[[Cursor, str, Body], Body]


def connect() -> pymysql.Connection[Cursor]:
    return pymysql.connect(
        host=os.environ["MYSQL_HOST"],
        port=int(os.environ["MYSQL_TCP_PORT"]),
        user=os.environ["MYSQL_USER"],
        password=os.environ["MYSQL_PWD"],
        database=os.environ["MYSQL_DATABASE"],
        autocommit=True,
        ssl_disabled=True,
    )


def serve(routes: dict[str, Route]) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            try:
                with connect() as connection:
                    status, body = 200, routes[self.path](connection.cursor(), self.headers["Authorization"], request)
            except pymysql.IntegrityError:
                status, body = 409, {"error": "duplicate"}
            except pymysql.Error:
                status, body = 500, {"error": "database"}
            self.send_response(status)
            self.send_header("Content-Length", str(len(text := json.dumps(body).encode())))
            self.end_headers()
            self.wfile.write(text)

    ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
