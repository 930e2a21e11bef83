"""The same through AWS's wrapper for Python.

It has no host monitoring for this driver: a silent server is noticed by `read_timeout`.
"""

import select
import sys
import time

from aws_advanced_python_wrapper import AwsWrapperConnection
from mysql.connector import Connect

host, port, user, password, database, authority, domain = sys.argv[1:]


def out(name, value):
    print(name, value, flush=True)


def ask():
    with db.cursor() as cursor:
        cursor.execute("SELECT @@innodb_read_only, @@aurora_server_id")
        return " ".join(map(str, cursor.fetchone()))


db = AwsWrapperConnection.connect(
    Connect,
    host=host,
    port=int(port),
    user=user,
    password=password,
    database=database,
    autocommit=True,
    connect_timeout=3,
    read_timeout=3,
    plugins="initial_connection,aurora_connection_tracker,read_write_splitting,failover_v2",
    cluster_instance_host_pattern=f"?.{domain}:{port}",
    ssl_ca=authority,
    ssl_verify_cert=True,
    ssl_verify_identity=True,
)
with db.cursor() as cursor:
    cursor.execute("CREATE TABLE python (n INT PRIMARY KEY)")
sure, failed, n, last = set(), False, 0, time.monotonic()
while not select.select([sys.stdin], [], [], 0.02)[0]:
    n += 1
    try:
        with db.cursor() as cursor:
            cursor.execute("INSERT INTO python VALUES (%s)", (n,))
        sure.add(n)
        if failed or n == 1:
            out("written", round(1000 * (time.monotonic() - last)))
            db.read_only = True
            out("reader", ask())
            db.read_only = False
            out("writer", ask())
        failed, last = False, time.monotonic()
    except Exception as error:  # noqa: BLE001 (which one an application gets is what is asked)
        failed = True
        out("exception", error)
with db.cursor() as cursor:
    cursor.execute("SELECT n FROM python")
    there = {row[0] for row in cursor.fetchall()}
out("acknowledged", len(sure))
out("lost", len(sure - there))
db.close()
