"""examples/bookstore, with its databases, users and init SQL."""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import aurora, kubectl, start_aurora
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.paths import EXAMPLES
from fixtures.waiting import eventually


@pytest.fixture(scope="module")
def bookstore():
    with clean_namespace():
        kubectl("apply", "-f", EXAMPLES / "bookstore")
        cluster = Cluster("bookstore")
        cluster.wait_until_reachable()
        kubectl("wait", "--for=condition=Ready", "--timeout=60s", "aurorasnapshot/bookstore-initial")
        yield cluster


def sql_as(cluster, user, statements):
    return cluster.sql(f"USE store; {statements}", login=(user, kubectl.secret(f"bookstore-user-{user}")["password"]))


def test_second_apply_changes_nothing(bookstore):
    def read_state():
        specs = kubectl.items(bookstore.resource, "aurorasnapshot/bookstore-initial", "statefulset/bookstore")
        values = kubectl.items("configmap/bookstore-sql", "secret/bookstore-user-web")
        return (
            [one["metadata"]["generation"] for one in specs],
            [one["metadata"]["resourceVersion"] for one in values],
            bookstore.pod_uids("instance"),
            bookstore.sql("SELECT * FROM store.books; SELECT * FROM borealis_operator.users"),
        )

    before = read_state()
    assert kubectl("apply", "-f", EXAMPLES / "bookstore").count(" unchanged") == 3
    bookstore.assert_ready()
    assert read_state() == before


def test_users_have_their_passwords_and_only_their_grants(bookstore):
    sql_as(bookstore, "web", "INSERT INTO orders (book_id, quantity) VALUES (1, 2)")
    assert sql_as(bookstore, "analyst", "SELECT COUNT(*), SUM(stock) FROM books") == "3 47"
    with fails_with("ERROR 1142"):
        sql_as(bookstore, "analyst", "SELECT * FROM orders")


def test_fault_rule_drops_the_reply_to_a_commit(bookstore):
    bookstore.sql("ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT ON store.orders FOR USER 'web'")
    with fails_with("ERROR 20"):
        sql_as(bookstore, "web", "INSERT INTO orders (book_id, quantity) VALUES (1, 3)")
    assert bookstore.sql("SELECT COUNT(*) FROM store.orders WHERE quantity = 3") == "1"
    assert bookstore.sql("SELECT HITS FROM information_schema.BOREALIS_FAULTS") == "1"


def test_realism_settings_are_active_when_the_command_returns(bookstore):
    aurora("realism", "bookstore", "auroraDefaults=true")
    assert bookstore.sql("SELECT LENGTH(@@sql_mode)") == "0"


def test_crashed_instances_keep_the_binary_log(bookstore):
    def read_oldest_file():
        files = bookstore.sql("SHOW BINARY LOGS").split()
        assert files
        return files[0]

    # The containers restart with a command line that lacks binlog_format.
    bookstore.patch(parameters={"binlog_format": "ROW"})
    oldest_file = eventually(30, read_oldest_file)
    with start_aurora("break", "kill", "bookstore", "bookstore-0") as first_kill:
        aurora("break", "kill", "bookstore", "bookstore-1")
        first_kill.finish()
    eventually(90, lambda: bookstore.sql("UPDATE store.books SET stock = stock + 1"))
    assert eventually(30, read_oldest_file) == oldest_file
