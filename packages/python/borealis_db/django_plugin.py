"""Replaces pytest-django's test database, and Django's flush after a test that commits. `borealis_django` loads it."""

import importlib.util
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import django
import pytest
from django.apps import apps
from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections
from pytest_django import DjangoDbBlocker

from borealis_db.database import WorkerDatabase
from borealis_db.endpoints import Endpoint
from borealis_db.migrations import Migration


def point_connections(writer: Endpoint, reader: Endpoint) -> None:
    for alias in connections:
        endpoint, connection = writer if alias == DEFAULT_DB_ALIAS else reader, connections[alias]
        connection.close()
        address = {
            "HOST": endpoint.host,
            "PORT": endpoint.port,
            "USER": endpoint.user,
            "PASSWORD": endpoint.password,
            "NAME": endpoint.database,
        }
        # The connections of all threads share this dictionary with the settings.
        connection.settings_dict.update(address)
        connection.settings_dict["TEST"]["NAME"] = endpoint.database


def check_databases() -> None:
    """Fails if a test could reach a database that the plugin has not replaced."""
    for alias in connections:
        options = connections[alias].settings_dict
        overrides = {"host", "port", "unix_socket", "user", "password", "passwd", "database", "db"} & set(
            options["OPTIONS"]
        )
        if connections[alias].vendor != "mysql":
            problem = f"has the engine {options['ENGINE']}; use django.db.backends.mysql"
        elif alias != DEFAULT_DB_ALIAS and options["TEST"]["MIRROR"] != DEFAULT_DB_ALIAS:
            problem = "is a second database; only 'default' and its replicas with TEST['MIRROR'] are supported"
        elif overrides:
            problem = f"has {', '.join(sorted(overrides))} in OPTIONS, which would override Borealis's address"
        else:
            continue
        pytest.fail(f"borealis_django: DATABASES[{alias!r}] {problem}", pytrace=False)


def schema_files() -> list[Path]:
    """The settings, the migrations and the models. Models define permissions, and the tables of unmigrated apps."""
    from django.db.migrations.loader import MigrationLoader

    modules = {base.__module__ for model in apps.get_models() for base in model.__mro__} | {settings.SETTINGS_MODULE}
    files = {Path(file) for name in modules if (file := getattr(sys.modules.get(name), "__file__", None))}
    for app in apps.get_app_configs():
        name, _ = MigrationLoader.migrations_module(app.label)
        package = importlib.util.find_spec(name) if name else None
        for directory in (package and package.submodule_search_locations) or []:
            files |= {path for path in Path(directory).rglob("*") if path.is_file() and path.suffix != ".pyc"}
    return sorted(files)


@pytest.fixture(scope="session")
def _borealis_migration(
    request: pytest.FixtureRequest,
    borealis_migrate: Callable[[Endpoint], object] | None,
    _borealis_migration: Migration | None,
    django_db_blocker: DjangoDbBlocker,
    django_db_use_migrations: bool,  # noqa: FBT001
) -> Migration:
    from django.test.utils import setup_databases

    if not settings.configured:
        pytest.fail("borealis_django needs Django's settings; set DJANGO_SETTINGS_MODULE", pytrace=False)
    request.getfixturevalue("django_test_environment")
    check_databases()
    test_settings = connections[DEFAULT_DB_ALIAS].settings_dict["TEST"]
    test_settings["MIGRATE"] = test_settings["MIGRATE"] and django_db_use_migrations

    def migrate(endpoint: Endpoint) -> None:
        with django_db_blocker.unblock():
            point_connections(endpoint, endpoint)
            if options := connections[DEFAULT_DB_ALIAS].creation.sql_table_creation_suffix():
                with connections[DEFAULT_DB_ALIAS].cursor() as cursor:
                    cursor.execute(f"ALTER DATABASE {options}")
            setup_databases(verbosity=0, interactive=False, keepdb=True, serialized_aliases=())
            if borealis_migrate:
                borealis_migrate(endpoint)
            connections.close_all()

    values = [django.__version__, *settings.INSTALLED_APPS]
    values += [str(test_settings[name]) for name in ("MIGRATE", "CHARSET", "COLLATION")]
    files = [*schema_files(), *(_borealis_migration.files if _borealis_migration else [])]
    return Migration(migrate, files, values, has_known_inputs=not borealis_migrate)


@pytest.fixture(scope="session")
def django_db_setup(_borealis_database: WorkerDatabase, django_db_blocker: DjangoDbBlocker) -> Iterator[None]:
    from django.test import TransactionTestCase

    def reset(_: object) -> None:
        connections.close_all()
        _borealis_database.begin_test()

    # Rolled-back tests have advanced the counters, and may have committed through DDL. Django 5.2 made this a class method.
    original = vars(TransactionTestCase)["_fixture_setup"]

    def set_up(case: object) -> None:
        _borealis_database.begin_test()
        getattr(original, "__func__", original)(case)

    # The rows of `setUp` are fixtures too.
    def call_test(case: object, method: object) -> None:
        _borealis_database.sync_stale_reader()
        original_call(case, method)

    original_call = TransactionTestCase._callTestMethod  # noqa: SLF001
    with django_db_blocker.unblock():
        point_connections(_borealis_database.endpoints.writer, _borealis_database.endpoints.reader)
    with pytest.MonkeyPatch.context() as patch:
        is_class_method = isinstance(original, classmethod)
        patch.setattr(TransactionTestCase, "_fixture_setup", classmethod(set_up) if is_class_method else set_up)
        patch.setattr(TransactionTestCase, "_fixture_teardown", reset)
        patch.setattr(TransactionTestCase, "_callTestMethod", call_test)
        yield
    with django_db_blocker.unblock():
        connections.close_all()


@pytest.fixture
def _borealis_clean_database(_borealis_database: WorkerDatabase, transactional_db: None) -> WorkerDatabase:  # noqa: ARG001
    """Django decides when to reset, because a TestCase keeps its class's data in an open transaction."""
    return _borealis_database
