"""Prometheus' mysqld_exporter: which collectors succeed, the names of their metrics, and what they count of a schema."""

import os
import re
import urllib.request
from pathlib import Path

from bench import HOST, PASSWORD, PORT, USER, databases, say, served, sql

LISTENS = 9104
# All but those for Percona Server, MariaDB and TokuDB, and for the binary log, which neither server has.
COLLECTORS = """global_status global_variables slave_status slave_hosts engine_innodb_status auto_increment.columns mysql.user
info_schema.tables info_schema.innodb_tablespaces info_schema.innodb_metrics info_schema.processlist info_schema.innodb_cmp
info_schema.innodb_cmpmem perf_schema.tablelocks perf_schema.eventsstatements perf_schema.eventsstatementssum
perf_schema.eventswaits perf_schema.tableiowaits perf_schema.indexiowaits perf_schema.file_events perf_schema.file_instances
perf_schema.memory_events perf_schema.replication_group_members perf_schema.replication_group_member_stats
perf_schema.replication_applier_status_by_worker""".split()
# Their values are not the server's own affair.
VALUES = r'mysql_up|mysql_exporter_(collector_success|last_scrape_error)|mysql_info_schema_(auto_increment|table_rows|table_version).*"watched"|.*mysql_user="watcher"'

with databases("watched"):
    sql("watched", "SELECT * FROM book WHERE id = 100", "CREATE USER watcher WITH MAX_USER_CONNECTIONS 3")
    sql(None, "GRANT PROCESS, REPLICATION CLIENT, SELECT ON *.* TO watcher")
    os.environ["DATA_SOURCE_NAME"] = f"{USER}:{PASSWORD}@({HOST}:{PORT})/"
    options = [f"--collect.{name}" for name in (*COLLECTORS, "mysql.user.privileges")]
    with served(["prometheus-mysqld-exporter", f"--web.listen-address={HOST}:{LISTENS}", *options], LISTENS):
        page = urllib.request.urlopen(f"http://{HOST}:{LISTENS}/metrics", timeout=60).read().decode()
    sql(None, "DROP USER watcher")
failures = dict(re.findall(r"level=error.* scraper=(\S+).* err=(.*)", Path("log").read_text()))
for name in COLLECTORS:
    ran = f'collector="collect.{name}"' in page
    say(f"collector {name}", failures.get(name, "succeeds" if ran else "is left out"))
for name, kind in re.findall(r"^# TYPE (mysql_\S+) (\w+)", page, re.M):
    say(name, kind)
measured = set()
for line in page.splitlines():
    if re.match(VALUES, line):
        say(*line.rsplit(" ", 1))
    elif 'schema="watched"' in line and "digest=" not in line:
        measured.add(re.sub(r',?operation="\w+"', "", line.rsplit(" ", 1)[0]))
for name in sorted(measured):
    say(name, "is there")
