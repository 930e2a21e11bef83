"""AWS's wrapper for Python writes row after row by one connection, which it leads to the new writer by itself."""

import sys
import time

import mysql.connector
from aws_advanced_python_wrapper import AwsWrapperConnection
from aws_advanced_python_wrapper.errors import FailoverSuccessError
from aws_advanced_python_wrapper.pep249 import Error

host, port, user, password, database, _ = sys.argv[1:]


def connect() -> AwsWrapperConnection:
    return AwsWrapperConnection.connect(
        mysql.connector.connect,
        host=host,
        port=int(port),
        user=user,
        password=password,
        database=database,
        wrapper_dialect="aurora-mysql",
        autocommit=True,
    )


connection = connect()
while True:
    try:
        with connection.cursor() as cursor:
            cursor.execute("INSERT INTO orders (pool) VALUES ('aws')")
        print("ok", flush=True)
    except FailoverSuccessError:
        print("led to the new writer", flush=True)
    except (Error, mysql.connector.Error) as error:
        own = getattr(error, "driver_error", None) or error
        print(getattr(own, "errno", None) or own, flush=True)
        connection = connect()
    time.sleep(0.1)
