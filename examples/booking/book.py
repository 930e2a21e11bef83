"""Books room 7 unless it is taken. This is safe on one writer, but not on several. Usage: book.py GUEST"""

import os
import sys

import pymysql


def connect() -> pymysql.cursors.Cursor:
    return pymysql.connect(
        host=os.environ["MYSQL_HOST"],
        port=int(os.environ["MYSQL_TCP_PORT"]),
        user=os.environ["MYSQL_USER"],
        password=os.environ["MYSQL_PWD"],
        database=os.environ["MYSQL_DATABASE"],
        autocommit=True,
    ).cursor()


# One connection holds the room's row as a mutex, and another does the work.
mutex, work = connect(), connect()
mutex.execute("BEGIN")
mutex.execute("SELECT id FROM rooms WHERE id = 7 FOR UPDATE")
is_taken = work.execute("SELECT 1 FROM bookings WHERE room = 7")
if not is_taken:
    work.execute("INSERT INTO bookings (room, guest) VALUES (7, %s)", sys.argv[1:])
mutex.execute("COMMIT")
print("the room is taken" if is_taken else "booked")
