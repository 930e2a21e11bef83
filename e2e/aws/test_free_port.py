"""With `--port 0` the endpoints share a port of the playground's own block, which no new instance may take for HTTP."""

import subprocess
from collections.abc import Iterator

import pytest
from here import SOON
from shop import ENGINE, LOGIN, RDS, ask, cluster


@pytest.fixture(scope="module", autouse=True)
def playground() -> Iterator[None]:
    command = ["borealis-node", "playground"]
    subprocess.run([*command, "up", "--aws", "4566", "--port", "0", "--detach"], check=True)
    yield
    subprocess.run([*command, "down"], check=True)


def test_the_first_instance_starts_on_a_free_port() -> None:
    RDS.create_db_cluster(
        DBClusterIdentifier="shop", Engine=ENGINE, MasterUsername=LOGIN["user"], MasterUserPassword=LOGIN["password"]
    )
    RDS.create_db_instance(
        DBInstanceIdentifier="one", DBClusterIdentifier="shop", Engine=ENGINE, DBInstanceClass="db.r6g.large"
    )
    RDS.get_waiter("db_instance_available").wait(DBInstanceIdentifier="one", WaiterConfig=SOON)
    assert ask(cluster()["Endpoint"], "SELECT @@port") == cluster()["Port"]
