"""The pytest plugin. It starts nothing unless a test uses one of its fixtures, or `borealis_env` is set."""

import inspect
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from borealis_db.cluster import Cluster
from borealis_db.database import Borealis, WorkerDatabase
from borealis_db.endpoints import BorealisError, Endpoint, Endpoints
from borealis_db.migrations import Migration, migrated_dump
from borealis_db.settings import Settings, add_options

SETTINGS = pytest.StashKey[Settings]()
CLUSTER = pytest.StashKey[Cluster]()
# An item has this key until its fault rules have ended.
DATABASE = pytest.StashKey[WorkerDatabase]()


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
    if settings.variables and not (options.help or options.version):
        try:
            endpoints = get_cluster(early_config).endpoints
        except BorealisError as error:
            raise pytest.UsageError(str(error)) from None
        patch = pytest.MonkeyPatch()
        early_config.add_cleanup(patch.undo)
        for name, value in settings.environment(endpoints).items():
            patch.setenv(name, value)


def get_settings(config: pytest.Config) -> Settings:
    if SETTINGS not in config.stash:
        raise pytest.UsageError("conftest.py loads borealis_db.plugin too late; pass `-p borealis_db.plugin` instead")
    return config.stash[SETTINGS]


def get_cluster(config: pytest.Config) -> Cluster:
    if CLUSTER not in config.stash:
        config.stash[CLUSTER] = Cluster(get_settings(config).cluster_options())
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
        if settings.manifests or settings.init_files or settings.setup or _borealis_migration:
            cache = pytestconfig.cache.mkdir("borealis") if hasattr(pytestconfig, "cache") else None
            statements = migrated_dump(settings, _borealis_migration, cluster, cache)
        database = WorkerDatabase(cluster, statements, has_stale_reader=settings.has_stale_reader)
    except BorealisError as error:
        raise pytest.fail.Exception(f"Borealis: {error}", pytrace=False) from None
    with closing(database):
        yield database


@pytest.fixture(scope="session")
def borealis_endpoints(_borealis_database: WorkerDatabase) -> Endpoints:
    """The addresses of the migrated database. They stay the same for the session, so a pool can too."""
    return _borealis_database.endpoints


@pytest.fixture
def _borealis_clean_database(_borealis_database: WorkerDatabase) -> WorkerDatabase:
    _borealis_database.reset()
    return _borealis_database


@pytest.fixture
def borealis(request: pytest.FixtureRequest, _borealis_clean_database: WorkerDatabase) -> Iterator[Borealis]:
    """Resets the database to its migrated state, and returns its addresses and faults."""
    request.node.stash[DATABASE] = _borealis_clean_database
    yield Borealis(_borealis_clean_database)
    end_rules(request.node)


def end_rules(item: pytest.Item) -> list[str]:
    if DATABASE not in item.stash:
        return []
    database = item.stash[DATABASE]
    del item.stash[DATABASE]
    return database.end_rules()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Ends the rules before any fixture's teardown can hit them."""
    __tracebackhide__ = True
    try:
        yield
    finally:
        unfired = end_rules(item)
    if unfired:
        pytest.fail(f"This fault never fired, so the test did not exercise it: {'; '.join(unfired)}", pytrace=False)
