"""Books room 7 unless it is taken. This is safe on one writer, but not on several. Usage: book.py GUEST"""

import os
import sys

import pymysql

connection = pymysql.connect(
    host=os.environ["MYSQL_HOST"],
    port=int(os.environ["MYSQL_TCP_PORT"]),
    user=os.environ["MYSQL_USER"],
    password=os.environ["MYSQL_PWD"],
    database=os.environ["MYSQL_DATABASE"],
    autocommit=True,
)
booked = connection.cursor().execute(
    "INSERT INTO bookings (room, guest) SELECT 7, %s WHERE NOT EXISTS (SELECT 1 FROM bookings WHERE room = 7)",
    sys.argv[1:],
)
print("booked" if booked else "the room is taken")
