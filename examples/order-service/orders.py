"""The tables and transactions of the service. The caller commits each transaction, and may repeat it."""

import random
import uuid
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pymysql

if TYPE_CHECKING:
    from pymysql.cursors import Cursor

DUPLICATE_KEY = 1062
# There are few products, so that writers often change the same row.
PRODUCTS = range(1, 11)
INITIAL_STOCK = 100_000_000


@dataclass(frozen=True)
class Order:
    # The idempotency key. It is chosen before the first attempt, and every retry uses it again.
    id: str = field(default_factory=lambda: str(uuid.uuid4()))
    product: int = field(default_factory=lambda: random.choice(PRODUCTS))
    quantity: int = field(default_factory=lambda: random.randint(1, 3))

    def place(self, cursor: Cursor) -> None:
        # A SELECT could not replace this check: an attempt on a frozen writer can still commit after the SELECT.
        try:
            cursor.execute("INSERT INTO orders VALUES (%s, %s, %s)", (self.id, self.product, self.quantity))
        except pymysql.IntegrityError as error:
            if error.args[0] == DUPLICATE_KEY:
                return  # An earlier attempt has committed, but its reply was lost.
            raise
        cursor.execute("UPDATE products SET stock = stock - %s WHERE id = %s", (self.quantity, self.product))


def create_tables(cursor: Cursor) -> None:
    cursor.execute("CREATE TABLE IF NOT EXISTS products (id INT PRIMARY KEY, stock INT UNSIGNED NOT NULL)")
    cursor.execute(
        "CREATE TABLE IF NOT EXISTS orders (id CHAR(36) PRIMARY KEY, product INT NOT NULL, quantity INT NOT NULL)"
    )
    cursor.execute("CREATE TABLE IF NOT EXISTS health_checks (writer VARCHAR(300) PRIMARY KEY, checks INT NOT NULL)")
    cursor.executemany("INSERT IGNORE INTO products VALUES (%s, %s)", [(id_, INITIAL_STOCK) for id_ in PRODUCTS])


def read_orders_and_stock(cursor: Cursor) -> tuple[list[Order], dict[int, int]]:
    """Both queries read the same snapshot, so their results must agree even while orders are being placed."""
    cursor.execute("SELECT id, product, quantity FROM orders")
    orders = [Order(*row) for row in cursor.fetchall()]
    cursor.execute("SELECT id, stock FROM products")
    return orders, dict(cursor.fetchall())
