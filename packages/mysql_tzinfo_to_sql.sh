#!/bin/sh
# Scripts for the MySQL image pipe this command into `mysql` to load the time zone tables.
echo "mysql_tzinfo_to_sql: nothing to load, because Borealis has the named time zones built in" >&2
