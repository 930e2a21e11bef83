"""The connection pools of the checkout service."""

import os
from typing import TYPE_CHECKING

from sqlalchemy import Engine, create_engine, event, make_url

if TYPE_CHECKING:
    from sqlalchemy.engine import ExceptionContext
    from sqlalchemy.exc import DBAPIError

READ_ONLY_ERRORS = {1290, 1792, 1836}
CONNECTION_ERRORS = {1053, 2003, 2006, 2013, *READ_ONLY_ERRORS}


def evict_read_only_connection(context: ExceptionContext) -> None:
    if context.original_exception.args[0] in READ_ONLY_ERRORS:
        context.is_disconnect = True


def create_pool(url: str) -> Engine:
    engine = create_engine(make_url(url).set(drivername="mysql+pymysql"), connect_args={"read_timeout": 5})
    event.listen(engine, "handle_error", evict_read_only_connection)
    return engine


def error_code(error: DBAPIError) -> object:
    return error.orig.args[0] if error.orig else None


writer = create_pool(os.environ["DATABASE_URL"])
reader = create_pool(os.environ["DATABASE_READER_URL"])
