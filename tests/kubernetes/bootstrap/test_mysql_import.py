"""Imports IMPORT_MB megabytes over verified TLS from MySQL 8.0 on this host, which comes from MYSQL_HOME or conda-forge."""

import getpass
import os
import re
import secrets
import shlex
from pathlib import Path

import pytest

from fixtures.commands import BackgroundProcess, run
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import kubectl
from fixtures.kubernetes.provider import node_address, service_address
from fixtures.tools import conda_programs, free_port
from fixtures.waiting import eventually

MEGABYTES = int(os.environ.get("IMPORT_MB") or 10)
PASSWORD = secrets.token_hex(8)
DUMP_OPTIONS = """--compact --no-create-info --skip-triggers --no-tablespaces --hex-blob --order-by-primary
--skip-lock-tables --set-gtid-purged=OFF --column-statistics=0""".split()


class Source:
    def __init__(self, directory):
        home = os.environ.get("MYSQL_HOME")
        self.programs = (
            Path(home, "bin") if home else conda_programs("mysql_ssl_rsa_setup", "mysql-server=8.0", "mysql-client=8.0")
        )
        self.directory, self.port = directory, free_port()
        # MySQL listens only on this host's address in the network of the Kubernetes nodes.
        self.address = re.search(r" src (\S+)", run("ip", "route", "get", node_address()))[1]
        self.login = ("-S", directory / "socket", "-u", "root")
        self.client = (self.programs / "mysql", "--no-defaults", *self.login, "-NB")

    def create_certificate(self, name, *options):
        key = (
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-keyout",
            self.directory / f"{name}.key",
        )
        run(
            "openssl",
            "req",
            "-x509",
            *key,
            "-days",
            1,
            "-subj",
            f"/CN={name}",
            "-out",
            self.directory / f"{name}.crt",
            *options,
        )

    def start(self):
        directory = self.directory
        self.create_certificate("ca")
        extensions = ("-addext", f"subjectAltName=IP:{self.address}", "-addext", "basicConstraints=CA:FALSE")
        self.create_certificate("mysql", "-CA", directory / "ca.crt", "-CAkey", directory / "ca.key", *extensions)
        # Distribution packages install the server in sbin, and the other programs in bin.
        mysqld = next(path for path in (self.programs / "mysqld", self.programs / "../sbin/mysqld") if path.exists())
        server = [mysqld, "--no-defaults", f"--user={getpass.getuser()}", f"--datadir={directory}/data"]
        server += ["--skip-log-bin", "--skip-innodb-doublewrite"]
        run(*server, "--initialize-insecure")
        server += [
            f"--socket={directory}/socket",
            f"--bind-address={self.address}",
            f"--port={self.port}",
            "--mysqlx=OFF",
        ]
        server += ["--skip-name-resolve", "--performance-schema=OFF", "--require-secure-transport"]
        return BackgroundProcess(*server, f"--ssl-cert={directory}/mysql.crt", f"--ssl-key={directory}/mysql.key")

    def sql(self, statements):
        return run(*self.client, stdin=statements)

    def find_session(self, condition):
        session = self.sql(f"SELECT id FROM information_schema.processlist WHERE {condition}")
        assert session, f"the source has no session with {condition}"
        return session

    def checksum(self, table, *login, env=None):
        dump = shlex.join(
            map(str, [self.programs / "mysqldump", "--no-defaults", *login, *DUMP_OPTIONS, "shop", table])
        )
        return run("bash", "-o", "pipefail", "-c", f"{dump} | cksum", env=env)


@pytest.fixture
def source(tmp_path_factory):
    source = Source(tmp_path_factory.mktemp("mysql"))
    with source.start():
        eventually(120, lambda: source.sql("DO 0"))
        source.sql(f"SET @wide_rows = {MEGABYTES * 1000 // 16};\n" + Path(__file__).with_name("import.sql").read_text())
        source.sql(f"CREATE USER reader IDENTIFIED BY '{PASSWORD}'; GRANT SELECT, SHOW VIEW, EVENT ON *.* TO reader")
        yield source


def check_refusals(source, copy):
    login = {"username": "reader", "password": PASSWORD}
    kubectl.put_secret("source", login)
    copy.wait_for_condition("Imported", reason="SetupFailed", message="UnknownIssuer")
    kubectl.put_secret("source", {**login, "ca.crt": (source.directory / "ca.crt").read_text()})
    copy.wait_for_condition("Imported", reason="SetupFailed", message="needs TRIGGER")


def import_with_an_interruption(source, copy):
    # The table `gate` is locked, so an attempt stops there with its snapshot open and earlier tables copied.
    def wait_until_import_reaches_gate():
        return eventually(120, lambda: source.find_session("user = 'reader' AND state LIKE 'Waiting for table%'"))

    with BackgroundProcess(*source.client, "-e", "LOCK TABLES shop.gate WRITE; DO SLEEP(600)"):
        lock_holder = eventually(10, lambda: source.find_session("info LIKE 'DO SLEEP%'"))
        source.sql("GRANT TRIGGER ON *.* TO reader")
        importer = wait_until_import_reaches_gate()
        copy.wait_for_condition("Imported", reason="SetupRunning", message="^5 of 8 tables copied")
        assert not copy.is_ready()
        source.sql(f"KILL {importer}")
        copy.wait_for_condition("Imported", message="the previous attempt failed: failed to read the source's table")
        wait_until_import_reaches_gate()
        source.sql(
            f"INSERT INTO copied_first.entries VALUES (1); INSERT INTO copied_last.entries VALUES (1); KILL {lock_holder}"
        )
    copy.wait_for_condition("Imported", "True", seconds=120 + MEGABYTES)
    copy.wait_until_reachable()


def check_copied_data(source, copy):
    tables = source.sql(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = 'shop' AND engine IS NOT NULL"
    ).split()
    assert len(tables) == 6
    host, port = service_address("copy-cluster")
    env = {"MYSQL_PWD": copy.credentials()["password"]}
    for table in tables:
        assert source.checksum(table, "-h", host, "-P", port, "-u", "admin", env=env) == source.checksum(
            table, *source.login
        ), table

    # The status warns of skipped views, typed JSON and a generated column.
    warnings = "(was skipped.*){2}column .details., row ..note. = 'typed'.*column .day., row ..note. = 'decimal'"
    copy.wait_for_condition("Imported", message=warnings)
    assert copy.sql("SELECT n FROM shop.cart_count") == "5000", "a view must work without a declared definer"
    # The writes after the snapshot are absent, and the script ran after the import.
    assert copy.sql("SELECT id FROM copied_first.entries") == "2"
    assert copy.sql("SELECT COUNT(*) FROM copied_last.entries") == "0"
    # Routines, triggers, views, events, counters and collations are copied.
    assert copy.sql("CALL shop.add_customer(5001); SELECT greeting FROM shop.a_few").split() == ["Grüß", "new12"]
    assert copy.sql("SELECT event_name, @@event_scheduler FROM information_schema.events") == "nightly OFF"
    assert copy.sql("INSERT INTO shop.all_types () VALUES (); SELECT LAST_INSERT_ID()") == "101"
    assert copy.sql("USE copied_last; SELECT @@collation_database") == "latin1_german1_ci"


@pytest.mark.usefixtures("namespace")
def test_import_copies_one_snapshot_of_the_source_once(source):
    databases = ["copied_first", "shop", "copied_last"]
    spec = {
        "storage": {"nodes": 3, "size": "10Gi"},
        "users": [{"name": "root", "host": "localhost", "grants": [{"database": "shop", "privileges": ["ALL"]}]}],
        "bootstrap": {
            "import": {"host": source.address, "port": source.port, "secretName": "source", "databases": databases},
            "initSQL": [{"name": "after", "configMapKeyRef": {"name": "after-import", "key": "sql"}}],
        },
    }
    kubectl.put_config_map("after-import", {"sql": "INSERT INTO copied_first.entries VALUES (2)"})
    copy = Cluster("copy")
    copy.apply(**spec)
    check_refusals(source, copy)
    import_with_an_interruption(source, copy)
    check_copied_data(source, copy)

    # The same resource on the same volumes keeps the new customer.
    kubectl.delete(copy.resource)
    Cluster.create("copy", **spec)
    assert copy.sql("SELECT COUNT(*) FROM shop.customers") == "5001"
