"""A shop with one bug for each kind of finding, and its ordinary API test.

usage: server.py serve|test|slow-test buggy|fixed
"""

import contextlib
import json
import os
import sys
import time
import uuid
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any

import pymysql

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from pymysql.cursors import Cursor

IS_FIXED = sys.argv[2] == "fixed"
LOCK = " FOR UPDATE" if IS_FIXED else ""
BEARER = "token-of-the-customer"
DEADLOCK, DUPLICATE_KEY = 1213, 1062
Body = dict[str, Any]
Answer = tuple[int, Body]
# The forms that have been shown and not yet sent. A replayed request finds none.
NONCES: set[str] = set()
# A cache, which a reset of the database makes stale.
CLOSED_ROOMS: set[str] = set()


@contextlib.contextmanager
def transaction() -> Iterator[Cursor]:
    with pymysql.connect(
        host=os.environ["MYSQL_HOST"],
        port=int(os.environ["MYSQL_TCP_PORT"]),
        user=os.environ["MYSQL_USER"],
        password=os.environ["MYSQL_PWD"],
        database=os.environ["MYSQL_DATABASE"],
        ssl_disabled=True,
        read_timeout=3 if IS_FIXED else None,
    ) as connection:
        yield connection.cursor()
        connection.commit()


def run(statement: str, *values: object) -> int:
    with transaction() as sql:
        return int(sql.execute(statement, values))


def is_new(sql: Cursor, body: Body) -> bool:
    """Only the fixed server has idempotency keys."""
    return not IS_FIXED or sql.execute("INSERT IGNORE INTO idempotency_keys VALUES (%s)", [body["id"]]) == 1


def create_cart(body: Body) -> Answer:
    run("INSERT IGNORE INTO carts (id, token) VALUES (%s, %s)", body["cart"], BEARER)
    return 201, {}


def redeem(body: Body) -> Answer:
    """Two carts can use the coupon, but one cart that uses it twice notices nothing."""
    with transaction() as sql:
        sql.execute("SELECT /* coupons.py:7 */ cart FROM coupons WHERE code = 'SALE'" + LOCK)
        if sql.fetchall()[0][0] not in {None, body["cart"]}:
            return 409, {"error": "used"}
        if sql.execute("UPDATE carts SET discount = 10 WHERE id = %s", [body["cart"]]):
            sql.execute("UPDATE coupons SET cart = %s WHERE code = 'SALE'", [body["cart"]])
    return 200, {}


def book(body: Body) -> Answer:
    """The lock of a transaction that writes nothing protects another transaction only on one writer."""
    with transaction() as mutex, contextlib.nullcontext(mutex) if IS_FIXED else transaction() as sql:
        mutex.execute("SELECT id FROM rooms WHERE id = 7 FOR UPDATE")
        if sql.execute("SELECT 1 FROM bookings WHERE room = 7"):
            return 409, {"error": "taken"}
        sql.execute("INSERT INTO bookings (room) VALUES (7)")
    return 201, body


def transfer(body: Body) -> Answer:
    debit, credit = (
        f"UPDATE wallets SET balance = balance {change}" for change in ("- 5 WHERE id = 1", "+ 5 WHERE id = 2")
    )
    if not IS_FIXED:
        return 200, {"rows": run(debit) + run(credit)}
    with transaction() as sql:
        return 200, {"rows": sql.execute(debit) + sql.execute(credit) if is_new(sql, body) else 2}


def withdraw(body: Body) -> Answer:
    """The idempotency key prevents a lost update only if a request races with its own retry."""
    with transaction() as sql:
        if sql.execute("INSERT IGNORE INTO idempotency_keys VALUES (%s)", [body["key"]]):
            sql.execute("SELECT balance FROM accounts WHERE id = 1" + LOCK)
            sql.execute("UPDATE accounts SET balance = %s WHERE id = 1", [sql.fetchall()[0][0] - 5])
    return 200, {}


def rate(body: Body) -> Answer:
    with contextlib.suppress(*([] if IS_FIXED else [pymysql.Error])), transaction() as sql:
        if is_new(sql, body):
            sql.execute("INSERT INTO ratings (stars) VALUES (5)")
    return 201, {}


def comment(body: Body) -> Answer:
    try:
        NONCES.remove(body["nonce"])
    except KeyError:
        return 403, {"error": "expired"}
    with transaction() as sql:
        if is_new(sql, body):
            sql.execute("INSERT INTO comments (text) VALUES ('Nice')")
    if not IS_FIXED:
        run("SELECT COUNT(*) FROM comments")
    return 201, {}


def close_room(body: Body) -> Answer:
    if body["room"] in CLOSED_ROOMS:
        return 404, {"error": "closed"}
    run("DELETE FROM rooms WHERE id = %s", body["room"])
    CLOSED_ROOMS.add(body["room"])
    run("UPDATE accounts SET balance = balance + 1")
    return 200, {}


def show_form(_: Body) -> Answer:
    NONCES.add(nonce := uuid.uuid4().hex)
    return 200, {"nonce": nonce}


ROUTES: dict[str, Callable[[Body], Answer]] = {
    "/carts": create_cart,
    "/redeem": redeem,
    "/bookings": book,
    "/transfers": transfer,
    "/withdrawals": withdraw,
    "/ratings": rate,
    "/comments": comment,
    "/closures": close_room,
    "/form": show_form,
}


def answer(path: str, body: Body) -> Answer:
    for _ in range(3):
        try:
            # Every request has this bookkeeping.
            run("INSERT INTO visits (path) VALUES (%s)", path)
            return ROUTES[path](body)
        except pymysql.Error as error:
            print(f"{path} with {BEARER}: {error}", flush=True)
            if not (IS_FIXED and error.args[0] in {DEADLOCK, DUPLICATE_KEY}):
                break
    return 500, {"error": "database"}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, body = answer(self.path, request | {"key": self.headers["Idempotency-Key"]})
        self.send_response(status)
        self.send_header("Content-Length", str(len(text := json.dumps(body).encode())))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self) -> None:
        self.do_POST()


def send(path: str, expected: int, method: str = "POST", **body: str) -> Any:
    connection = HTTPConnection(os.environ["SERVER_URL"].removeprefix("http://"))
    headers = {"Authorization": f"Bearer {BEARER}"}
    if path == "/withdrawals":
        headers["Idempotency-Key"] = uuid.uuid4().hex
    connection.request(method, path, json.dumps({"id": uuid.uuid4().hex, **body}), headers)
    response = connection.getresponse()
    if response.status != expected:
        sys.exit(f"{path} answered {response.status}")
    return json.load(response)


def test() -> None:
    send("/comments", 201, nonce=send("/form", 200, "GET")["nonce"])
    for expected in (200, 409):
        send("/carts", 201, cart=(cart := uuid.uuid4().hex))
        send("/redeem", expected, cart=cart)
    send("/bookings", 201)
    send("/transfers", 200)
    send("/withdrawals", 200)
    send("/ratings", 201)


def slow_test() -> None:
    """Takes too long to be repeated for each scenario."""
    time.sleep(6)
    send("/form", 200, "GET")
    send("/closures", 200, room="7")


if sys.argv[1] == "serve":
    ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
{"test": test, "slow-test": slow_test}[sys.argv[1]]()
