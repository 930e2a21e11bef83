"""With ORDERS_FROM=http, the service takes its orders from `PUT /orders/ID` instead of generating them."""

import json
import queue
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING

import pymysql
from orders import Order

if TYPE_CHECKING:
    from collections.abc import Sequence

    from correct import CorrectClient
    from naive import NaiveClient

PORT = 8000


def serve_api(clients: Sequence[CorrectClient | NaiveClient]) -> None:
    pool: queue.LifoQueue[CorrectClient | NaiveClient] = queue.LifoQueue()
    for client in clients:
        pool.put(client)

    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            try:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                order = Order(self.path.removeprefix("/orders/"), int(body["product"]), int(body["quantity"]))
            except KeyError, TypeError, ValueError:
                self.send_error(HTTPStatus.BAD_REQUEST, "Send a product and a quantity as JSON")
                return
            client = pool.get()
            try:
                client.run(order.place)
                self.send_response(HTTPStatus.NO_CONTENT)
                self.end_headers()
            except pymysql.Error:
                self.send_error(HTTPStatus.INTERNAL_SERVER_ERROR)
            finally:
                pool.put(client)

    ThreadingHTTPServer(("", PORT), Handler).serve_forever()
