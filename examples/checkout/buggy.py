"""A checkout service with four common bugs. See docs/development/test-a-program.md."""

import time
import uuid

from database import CONNECTION_ERRORS, error_code, reader, writer
from sqlalchemy import text
from sqlalchemy.exc import DBAPIError


def place_order() -> str:
    for _ in range(300):
        order = str(uuid.uuid4())
        try:
            with writer.begin() as connection:
                connection.execute(text("UPDATE products SET stock = stock - 1 WHERE id = 1"))
                connection.execute(text("INSERT INTO orders (id, product) VALUES (:id, 1)"), {"id": order})
        except DBAPIError as error:
            if error_code(error) not in CONNECTION_ERRORS:
                raise
            time.sleep(0.2)
        else:
            return order
    raise TimeoutError("the database is unavailable")


def print_receipt(order: str) -> None:
    with reader.connect() as connection:
        print(connection.execute(text("SELECT * FROM orders WHERE id = :id"), {"id": order}).one())


if __name__ == "__main__":
    for placed in [place_order() for _ in range(3)]:
        print_receipt(placed)
