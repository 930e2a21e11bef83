"""The pytest plugin. It starts nothing unless a test uses one of its fixtures, or `borealis_env` or borealis.toml exists."""

import inspect
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from borealis_db.cluster import Cluster
from borealis_db.database import Borealis, WorkerDatabase
from borealis_db.endpoints import BorealisError, Endpoint, Endpoints
from borealis_db.migrations import Migration, migrated_dump
from borealis_db.settings import Settings, add_options

SETTINGS = pytest.StashKey[Settings]()
CLUSTER = pytest.StashKey[Cluster]()
# The configuration has this key once the database exists, and an item until its fault rules have ended.
DATABASE = pytest.StashKey[WorkerDatabase]()
# For each process with a stale reader, whether a test has read from it.
STALE_READS = pytest.StashKey[list[bool]]()
UNUSED_READER = "Borealis: nothing read from the stale reader, so this run has not tested any stale read."


def pytest_addoption(parser: pytest.Parser) -> None:
    add_options(parser)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Runs before conftest.py and Django's settings are imported, because they may read the environment."""
    options = early_config.known_args_namespace
    settings = early_config.stash[SETTINGS] = Settings.parse(early_config, options)
    if settings.uses_django:
        if not any(hasattr(plugin, "django_db_setup") for plugin in early_config.pluginmanager.get_plugins()):
            raise pytest.UsageError("borealis_django needs pytest-django; install it")
        # In this position, its fixtures override pytest-django's, and those of conftest.py override both.
        early_config.pluginmanager.import_plugin("borealis_db.django_plugin")
    early_config.stash[STALE_READS] = []
    if (settings.variables or settings.project_files) and not (options.help or options.version):
        try:
            cluster = get_cluster(early_config)
        except BorealisError as error:
            raise pytest.UsageError(str(error)) from None
        patch = pytest.MonkeyPatch()
        early_config.add_cleanup(patch.undo)
        own = {name: cluster.environment.get(name) for name in settings.variables}
        for name, value in (cluster.changed_variables() if settings.project_files else own).items():
            if value is None:
                patch.delenv(name, raising=False)
            else:
                patch.setenv(name, value)


def get_settings(config: pytest.Config) -> Settings:
    if SETTINGS not in config.stash:
        raise pytest.UsageError("conftest.py loads borealis_db.plugin too late; pass `-p borealis_db.plugin` instead")
    return config.stash[SETTINGS]


def get_cluster(config: pytest.Config) -> Cluster:
    if CLUSTER not in config.stash:
        settings = get_settings(config)
        reader = [f"--reader={settings.reader}"] if settings.reader else []
        config.stash[CLUSTER] = Cluster([*settings.cluster_options(), *reader], settings.root)
        config.add_cleanup(config.stash[CLUSTER].close)
    return config.stash[CLUSTER]


@pytest.fixture(scope="session")
def borealis_migrate() -> Callable[[Endpoint], object] | None:
    """Override this fixture to return a function that migrates the database at an endpoint."""
    return None


@pytest.fixture(scope="session")
def _borealis_migration(borealis_migrate: Callable[[Endpoint], object] | None) -> Migration | None:
    if borealis_migrate is None:
        return None
    if not inspect.isroutine(borealis_migrate):
        pytest.fail(f"borealis_migrate must return a function, not {borealis_migrate!r}", pytrace=False)
    return Migration(borealis_migrate, files=[Path(inspect.getfile(inspect.unwrap(borealis_migrate)))])


@pytest.fixture(scope="session")
def _borealis_database(pytestconfig: pytest.Config, _borealis_migration: Migration | None) -> Iterator[WorkerDatabase]:
    settings = get_settings(pytestconfig)
    try:
        cluster, statements = get_cluster(pytestconfig), []
        if settings.init_files or settings.setup or _borealis_migration:
            cache = pytestconfig.cache.mkdir("borealis") if hasattr(pytestconfig, "cache") else None
            # pytest-django defines this option.
            is_forced = bool(pytestconfig.getoption("create_db", default=False))
            statements = migrated_dump(settings, _borealis_migration, cluster, cache, is_forced=is_forced)
        database = pytestconfig.stash[DATABASE] = WorkerDatabase(cluster, statements)
    except BorealisError as error:
        raise pytest.fail.Exception(f"Borealis: {error}", pytrace=False) from None
    with closing(database):
        yield database
        if database.has_stale_reader:
            pytestconfig.stash[STALE_READS].append(database.has_stale_read())


@pytest.fixture(scope="session")
def borealis_endpoints(_borealis_database: WorkerDatabase) -> Endpoints:
    """The addresses of the migrated database. They stay the same for the session, so a pool can too."""
    return _borealis_database.endpoints


@pytest.fixture
def _borealis_clean_database(_borealis_database: WorkerDatabase) -> WorkerDatabase:
    _borealis_database.begin_test()
    return _borealis_database


@pytest.fixture
def borealis(request: pytest.FixtureRequest, _borealis_clean_database: WorkerDatabase) -> Iterator[Borealis]:
    """Resets the database to its migrated state, and returns its addresses and faults."""
    request.node.stash[DATABASE] = _borealis_clean_database
    yield Borealis(_borealis_clean_database)
    end_rules(request.node)


def end_rules(item: pytest.Item) -> BorealisError | None:
    """Returns the error for the rules that never fired."""
    if DATABASE not in item.stash:
        return None
    database = item.stash[DATABASE]
    del item.stash[DATABASE]
    try:
        database.end_test()
    except BorealisError as error:
        return error
    return None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Shows a stale reader the fixtures' rows, and ends the rules before any fixture's teardown can hit them."""
    __tracebackhide__ = True
    try:
        if DATABASE in item.config.stash:
            item.config.stash[DATABASE].sync_stale_reader()
        yield
    finally:
        error = end_rules(item)
    if error:
        pytest.fail(str(error), pytrace=False)


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Collects the result of a pytest-xdist worker."""
    node.config.stash.setdefault(STALE_READS, []).extend(
        getattr(node, "workeroutput", {}).get("borealis_stale_reads", [])
    )


def has_unused_reader(config: pytest.Config) -> bool:
    reads = config.stash.get(STALE_READS, [])
    return bool(reads) and not any(reads)


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fails a run whose stale reader was never used, unless the user has picked single tests."""
    config = session.config
    if hasattr(config, "workeroutput"):
        config.workeroutput["borealis_stale_reads"] = config.stash.get(STALE_READS, [])
        return
    is_selection = any(config.getoption(name, default=None) for name in ("keyword", "markexpr", "lf")) or any(
        "::" in argument or argument.endswith(".py") for argument in config.args
    )
    if has_unused_reader(config) and not is_selection and session.exitstatus == pytest.ExitCode.OK:
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if has_unused_reader(config):
        terminalreporter.write_line(UNUSED_READER, red=True)
