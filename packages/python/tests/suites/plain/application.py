"""An application that creates its pool when it is imported."""

import os

import sqlalchemy

engine = sqlalchemy.create_engine(os.environ["SHOP_URL"], pool_pre_ping=True)


def place_order() -> int:
    with engine.begin() as connection:
        return connection.exec_driver_sql("INSERT INTO orders (product_id) VALUES (1)").lastrowid


def count_orders(source: sqlalchemy.Engine = engine) -> int:
    with source.connect() as connection:
        return int(connection.exec_driver_sql("SELECT COUNT(*) FROM orders").scalar_one())
