"""A shop on SQLAlchemy's ORM, with three threads and five kinds of transaction. The argument selects a bug."""

import os
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from sqlalchemy import create_engine, delete, event, text
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

if TYPE_CHECKING:
    from collections.abc import Callable

    from sqlalchemy.engine import ExceptionContext

BUG = sys.argv[1]
WRITERS = [
    create_engine(
        url.replace("mysql:", "mysql+pymysql:"), connect_args={} if BUG == "no-timeout" else {"read_timeout": 3}
    )
    for url in os.environ["DATABASE_WRITER_URLS"].split(",")
]


class Base(DeclarativeBase):
    id: Mapped[str] = mapped_column(primary_key=True)


class Customer(Base):
    __tablename__ = "customers"
    name: Mapped[str]
    joined: Mapped[datetime]


class Cart(Base):
    __tablename__ = "carts"
    quantity: Mapped[int]


class Order(Base):
    __tablename__ = "orders"
    quantity: Mapped[int]
    shipped: Mapped[datetime | None]
    paid: Mapped[bool]


def evict(context: ExceptionContext) -> None:
    if context.original_exception.args[0] in ({1290} if BUG == "evicts-only-1290" else {1290, 1792, 1836}):
        context.is_disconnect = True


def transact(work: Callable[[Session], object], attempts: int = 150) -> bool:
    for attempt in range(attempts):
        try:
            with Session(WRITERS[attempt % len(WRITERS)]) as session, session.begin():
                work(session)
        except DBAPIError as error:
            code = error.orig.args[0] if error.orig else None
            if code == 1062:
                return True
            if code == 1213 and BUG == "no-deadlock-retry":
                raise
            time.sleep(0.1)
        else:
            return True
    return False


def serve(number: int) -> bool:
    key = str(uuid.uuid4())

    def register(session: Session) -> None:
        customer = str(uuid.uuid4()) if BUG == "new-key-per-attempt" else key
        session.add(Customer(id=customer, name=f"customer {number}", joined=datetime.now(UTC)))

    def check_out(session: Session) -> None:
        session.add(Order(id=key, quantity=number, paid=False))
        session.execute(delete(Cart).where(Cart.id == key))
        session.execute(text("UPDATE products SET stock = stock - :sold WHERE id = 1"), {"sold": number})

    def pay(session: Session) -> None:
        session.get_one(Order, key, with_for_update=True).paid = True

    def ship(session: Session) -> None:
        session.get_one(Order, key, with_for_update=True).shipped = datetime.now(UTC)

    if not all(map(transact, [register, lambda session: session.add(Cart(id=key, quantity=number)), check_out, pay])):
        return False
    if BUG == "ignores-errors":
        transact(ship, attempts=1)
        return True
    return transact(ship)


for writer in WRITERS:
    event.listen(writer, "handle_error", evict)
with ThreadPoolExecutor(3) as threads:
    sys.exit(0 if all(threads.map(serve, range(1, 7))) else "gave up")
