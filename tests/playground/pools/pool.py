"""SQLAlchemy's usual pool writes row after row."""

import sys
import time

import sqlalchemy
from sqlalchemy import event
from sqlalchemy.exc import DBAPIError

host, port, user, password, database, manner = sys.argv[1:]
url = sqlalchemy.URL.create("mysql+pymysql", user, password, host, int(port), database)
engine = sqlalchemy.create_engine(url)

if manner == "taught":

    @event.listens_for(engine, "handle_error")
    def leave_a_reader(context: sqlalchemy.engine.ExceptionContext) -> None:
        if context.original_exception.args[0] in {1290, 1792, 1836}:
            context.is_disconnect = True


while True:
    try:
        with engine.begin() as connection:
            connection.execute(sqlalchemy.text("INSERT INTO orders (pool) VALUES ('sqlalchemy')"))
        print("ok", flush=True)
    except DBAPIError as error:
        print(error.orig.args[0] if error.orig else error, flush=True)
    time.sleep(0.1)
