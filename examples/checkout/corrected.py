"""The checkout service without its bugs. See docs/development/test-a-program.md."""

import time
import uuid

from database import CONNECTION_ERRORS, error_code, writer
from sqlalchemy import text
from sqlalchemy.exc import DBAPIError


def place_order() -> str:
    order = str(uuid.uuid4())  # Every attempt uses the same key.
    for _ in range(300):
        try:
            with writer.begin() as connection:
                connection.execute(text("UPDATE products SET stock = stock - 1 WHERE id = 1"))
                connection.execute(text("INSERT INTO orders (id, product) VALUES (:id, 1)"), {"id": order})
        except DBAPIError as error:
            if error_code(error) == 1062:  # An earlier attempt has committed.
                return order
            if error_code(error) not in {1213, *CONNECTION_ERRORS}:
                raise
            time.sleep(0.2)
        else:
            return order
    raise TimeoutError("the database is unavailable")


def print_receipt(order: str) -> None:
    for _ in range(300):
        try:
            with writer.connect() as connection:  # A replica may not have the order yet.
                print(connection.execute(text("SELECT * FROM orders WHERE id = :id"), {"id": order}).one())
        except DBAPIError as error:
            if error_code(error) not in CONNECTION_ERRORS:
                raise
            time.sleep(0.2)
        else:
            return
    raise TimeoutError("the database is unavailable")


if __name__ == "__main__":
    for placed in [place_order() for _ in range(3)]:
        print_receipt(placed)
