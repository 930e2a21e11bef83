"""Runs pytest with the plugin, as a user does, on the suites in suites/ and on small ones."""

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

SUITES = Path(__file__).parent / "suites"
TIMEOUT_SECONDS = 240
USES_DATABASE = "def test_database(borealis): pass"


@pytest.fixture(autouse=True)
def load_plugin(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:  # noqa: ARG001
    """Stands in for the wheel's entry point."""
    monkeypatch.setenv("PYTEST_PLUGINS", "borealis_db.plugin")


def run(pytester: pytest.Pytester, *arguments: str) -> pytest.RunResult:
    return pytester.runpytest_subprocess(*arguments, timeout=TIMEOUT_SECONDS)


def migration_count(pytester: pytest.Pytester) -> int:
    return len((pytester.path / "migrations.log").read_text().splitlines())


def append(path: Path, text: str) -> None:
    path.write_text(path.read_text() + text)


def test_workers_and_runs_share_one_migration(pytester: pytest.Pytester) -> None:
    shutil.copytree(SUITES / "plain", pytester.path, dirs_exist_ok=True)
    # Each worker runs every test, including the failovers.
    run(pytester, "-n2", "--dist=each", "test_database.py", "test_replica.py").assert_outcomes(passed=2 * 13)
    run(pytester, "--borealis-stale-reader", "test_stale_reader.py").assert_outcomes(passed=2)
    assert migration_count(pytester) == 1

    (dump,) = pytester.path.glob(".pytest_cache/d/borealis/*.json")
    dump.write_bytes(dump.read_bytes()[:100])
    run(pytester, "-k", "initial_data and 0").assert_outcomes(passed=1)
    assert migration_count(pytester) == 2

    append(pytester.path / "migrations/1.sql", "-- A change\n")
    run(pytester, "-k", "initial_data and 0").assert_outcomes(passed=1)
    assert migration_count(pytester) == 3


def test_multi_master(pytester: pytest.Pytester) -> None:
    shutil.copytree(SUITES / "plain", pytester.path, dirs_exist_ok=True)
    result = run(pytester, "--borealis-mode=multi-master", "test_database.py", "test_multi_master.py")
    result.assert_outcomes(passed=12)


def test_django(pytester: pytest.Pytester) -> None:
    shutil.copytree(SUITES / "django_project", pytester.path, dirs_exist_ok=True)
    run(pytester, "-n2").assert_outcomes(passed=10)
    run(pytester).assert_outcomes(passed=10)
    assert migration_count(pytester) == 1

    append(pytester.path / "shop/migrations/0001_initial.py", "# A change\n")
    run(pytester, "-k", "conflict").assert_outcomes(passed=1)
    assert migration_count(pytester) == 2

    run(pytester, "-k", "conflict", "--create-db").assert_outcomes(passed=1)
    assert migration_count(pytester) == 3


def test_the_project_file_configures_the_cluster(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    pytester.makefile(".sql", schema="CREATE TABLE t (id INT); INSERT INTO t VALUES (1)")
    pytester.makefile(
        ".toml",
        borealis="""
        engine-version = "8.4"
        init = ["schema.sql"]
        setup = "pytest --version"
        env = { MYSQL_USER = "shop", MYSQL_PASSWORD = "b", MYSQL_DATABASE = "shop-test", PORT = "{port}", DATABASE_URL = "" }
        """,
    )
    pytester.makeini("[pytest]\nborealis_setup = pytest --version")
    pytester.makepyfile("""
        import os, pytest

        @pytest.mark.parametrize("number", range(2))
        def test_it(borealis, number):
            assert (borealis.writer.user, borealis.writer.database) == ("shop", "shop-test")
            assert os.environ["PORT"] == str(borealis.writer.port) and "DATABASE_URL" not in os.environ
            with borealis.writer.connect(autocommit=True) as connection:
                assert connection.query("DELETE FROM t") == 1
                assert connection.query("SELECT 1 WHERE VERSION() LIKE '8.4%'") == 1
    """)
    # The setup commands must find the programs of an environment that is not activated.
    monkeypatch.setenv("PATH", os.defpath)
    monkeypatch.setenv("DATABASE_URL", "mysql://production.invalid/shop")
    run(pytester).assert_outcomes(passed=2)


def test_a_stale_run_fails_unless_some_worker_reads_from_the_reader(pytester: pytest.Pytester) -> None:
    pytester.makeini("[pytest]\nborealis_reader = stale\nborealis_init = schema.sql")
    pytester.makefile(".sql", schema="CREATE TABLE t (id INT)")
    pytester.makepyfile(test_first=USES_DATABASE)
    for arguments, code in [(["-n1"], 1), (["-k", "database"], 0)]:
        result = run(pytester, *arguments)
        assert result.ret == code
        result.stdout.fnmatch_lines(["*nothing read from the stale reader*"])
    pytester.makepyfile(test_second="def test_read(borealis): borealis.reader.connect().query('SELECT * FROM t')")
    result = run(pytester, "-n2")
    assert result.ret == 0
    result.stdout.no_fnmatch_line("*nothing read*")


def test_django_refuses_a_database_that_it_cannot_replace(pytester: pytest.Pytester) -> None:
    shutil.copytree(SUITES / "django_project", pytester.path, dirs_exist_ok=True)
    append(pytester.path / "settings.py", 'DATABASES["other"] = {"ENGINE": "django.db.backends.mysql"}\n')
    result = run(pytester, "-k", "conflict")
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["*'other'* is a second database*"])


def test_a_test_cannot_leave_faults_or_transactions_behind(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        leaked = []

        def test_unfired_fault(borealis):
            borealis.cause_conflict()

        def test_failure_with_a_fault_and_a_transaction(borealis):
            leaked.append(borealis.writer.connect())
            leaked[0].query("CREATE TABLE t (id INT PRIMARY KEY)")
            leaked[0].query("INSERT INTO t VALUES (1)")
            borealis.lose_commit_reply()
            assert False, "its own failure"

        def test_table_lock(borealis):
            leaked.append(borealis.writer.connect(autocommit=True))
            leaked[-1].query("CREATE TABLE t (id INT PRIMARY KEY)")
            leaked[-1].query("LOCK TABLES t READ")

        def test_snapshot_on_the_reader(borealis):
            leaked.append(borealis.reader.connect())
            with borealis.writer.connect(autocommit=True) as connection:
                connection.query("CREATE TABLE t (id INT PRIMARY KEY) SELECT 7 AS id")
            assert leaked[-1].query("SELECT * FROM t") == 1

        def test_dropped_database(borealis):
            with borealis.writer.connect() as connection:
                connection.query("DROP DATABASE app")

        def test_next(borealis):
            with borealis.writer.connect(autocommit=True) as connection:
                connection.query("CREATE TABLE t (id INT PRIMARY KEY)")
                connection.query("INSERT INTO t VALUES (1), (2)")
            assert leaked[-1].query("SELECT * FROM t") == 2
    """)
    result = run(pytester)
    result.assert_outcomes(failed=2, passed=4, warnings=2)
    result.stdout.fnmatch_lines(
        ["*This fault never fired*1213*", "*its own failure", "*left a transaction or lock open"]
    )


def test_a_write_that_has_timed_out_does_not_reach_the_next_test(pytester: pytest.Pytester) -> None:
    pytester.makeini("[pytest]\nborealis_init = schema.sql")
    pytester.makefile(
        ".sql",
        schema="CREATE TABLE jobs (id INT); CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1; CREATE VIEW v AS SELECT app.f();",
    )
    pytester.makepyfile("""
        import pymysql, pytest

        @pytest.mark.parametrize("number", range(10))
        def test_hang(borealis, number):
            with borealis.writer.connect(autocommit=True, read_timeout=1) as connection:
                assert connection.query("SELECT * FROM jobs, v") == 0
                borealis.simulate("HANG BEFORE WRITE")
                with pytest.raises(pymysql.OperationalError):
                    connection.query("INSERT INTO jobs VALUES (1)")
            with borealis.writer.connect() as connection:
                assert connection.query("SELECT * FROM jobs") == 0
    """)
    run(pytester).assert_outcomes(passed=10)


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("borealis_setup = echo no such revision; exit 3", "no such revision"),
        ("borealis_init = account.sql", "*the migrations created a grant of SELECT on app *, the account shop, but*"),
    ],
)
def test_a_failed_migration_is_reported_and_not_cached(pytester: pytest.Pytester, setting: str, message: str) -> None:
    pytester.makeini(f"[pytest]\nborealis_migration_files = account.sql\n{setting}")
    pytester.makefile(".sql", account="CREATE USER shop; GRANT SELECT ON app.* TO shop;")
    pytester.makepyfile(USES_DATABASE)
    result = run(pytester)
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines([message])
    assert not list(pytester.path.glob(".pytest_cache/d/borealis/*.json"))


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("borealis_mode = both", "borealis_mode is 'both'; use single-master or multi-master"),
        ("borealis_mode = multi-master\nborealis_stale_reader = true", "a stale reader needs single-master mode*"),
        ("borealis_reader = old", "borealis_reader is 'old'; use fresh, live, stale"),
        ("borealis_stale_reader = often", "borealis_stale_reader: *; use true or false"),
        ("borealis_init = schema.sql", "borealis_init: no file matches */schema.sql"),
        ("borealis_migration_files = db/*.py", "borealis_migration_files: no file matches */db/*.py"),
        ("borealis_manifest = cluster.yaml", "borealis_manifest: */cluster.yaml is not a file"),
        ("borealis_manifest = tox.ini\nborealis_env = PORT={port}", "the cluster did not start:"),
        ("borealis_env = URL={url}", "borealis_env has 'URL={url}'; use NAME=VALUE*"),
        ("borealis_django = true", "borealis_django needs pytest-django*"),
    ],
)
def test_bad_settings_are_named(pytester: pytest.Pytester, settings: str, message: str) -> None:
    pytester.makeini(f"[pytest]\n{settings}")
    result = pytester.runpytest_inprocess("-p", "no:django")
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    result.stderr.fnmatch_lines([f"ERROR: {message}"])


def test_other_suites_are_unaffected(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOREALIS_NODE", "missing")
    pytester.makepyfile(f"import sys\ndef test_other(): assert 'pymysql' not in sys.modules\n{USES_DATABASE}")
    result = run(pytester)
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*BOREALIS_NODE is missing, which is not an executable file"])


def test_a_killed_run_leaves_no_cluster(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import os, pathlib, signal
        from borealis_db.plugin import CLUSTER

        def test_killed(borealis, pytestconfig):
            directory = pytestconfig.stash[CLUSTER].environment["BOREALIS_PLAYGROUND_DIR"]
            assert os.path.isdir(directory)
            pathlib.Path("directory").write_text(directory)
            os.kill(os.getpid(), signal.SIGKILL)
    """)
    assert subprocess.run([sys.executable, "-m", "pytest"], check=False, timeout=TIMEOUT_SECONDS).returncode == -9
    directory, deadline = Path((pytester.path / "directory").read_text()), time.monotonic() + TIMEOUT_SECONDS
    while directory.exists():
        assert time.monotonic() < deadline
        time.sleep(0.05)
