from collections.abc import Callable, Iterator

import application
import pytest
import sqlalchemy
from borealis_db import Endpoint, Endpoints


@pytest.fixture(scope="session")
def borealis_migrate() -> Callable[[Endpoint], None]:
    def migrate(endpoint: Endpoint) -> None:
        with endpoint.connect(autocommit=True) as connection:
            connection.query("INSERT INTO products VALUES (2, 0)")

    return migrate


@pytest.fixture(scope="session", autouse=True)
def reader(borealis_endpoints: Endpoints) -> Iterator[sqlalchemy.Engine]:
    url = borealis_endpoints.reader.url("mysql+pymysql")
    engine = sqlalchemy.create_engine(url, pool_pre_ping=True, connect_args={"ssl_disabled": True})
    yield engine
    engine.dispose()
    application.engine.dispose()
