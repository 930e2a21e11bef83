"""Inserts rows through the blue/green plugin of AWS's Python wrapper until its input ends, and prints each result."""

import itertools
import logging
import os
import select
import sys

from aws_advanced_python_wrapper import AwsWrapperConnection
from aws_advanced_python_wrapper.blue_green_plugin import BlueGreenPlugin, BlueGreenStatus
from aws_advanced_python_wrapper.errors import AwsWrapperError, FailoverError, FailoverSuccessError
from mysql.connector import Connect, Error

# Version 3.1.0 keeps routing a suspended call by the status that suspended it, so the call never continues.
BlueGreenPlugin._bg_status = property(  # noqa: SLF001
    lambda plugin: plugin._plugin_service.get_status(BlueGreenStatus, plugin._bg_id),  # noqa: SLF001
    lambda _plugin, _status: None,
)

host, user, password, authority = sys.argv[1:]
logging.basicConfig(format="%(message)s")
logging.getLogger("aws_advanced_python_wrapper.blue_green_plugin").setLevel(logging.DEBUG)
connection = None
for number in itertools.count(1):
    if select.select([sys.stdin], [], [], 0.02)[0]:
        # The wrapper's monitors would keep the process alive.
        os._exit(0)
    try:
        connection = connection or AwsWrapperConnection.connect(
            Connect,
            host=host,
            user=user,
            password=password,
            database="app",
            autocommit=True,
            connect_timeout=3,
            plugins="bg,failover_v2",
            bg_interval_baseline_ms=1000,
            ssl_ca=authority,
            ssl_verify_cert=True,
        )
        with connection.cursor() as cursor:
            cursor.execute("INSERT INTO writes VALUES ('Python', %s, @@server_uuid)", (number,))
        print("written", number, flush=True)
    except (AwsWrapperError, FailoverError, Error) as error:
        print("failed", number, type(error).__name__, flush=True)
        if not isinstance(error, FailoverSuccessError):
            connection = None
