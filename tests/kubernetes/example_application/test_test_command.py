"""The verdicts of `kubectl aurora test` and of the test Job on the order service."""

import json

import pytest

from fixtures.commands import BackgroundProcess
from fixtures.kubernetes.cluster import Cluster, example_manifest
from fixtures.kubernetes.images import IMAGE
from fixtures.kubernetes.kubectl import NAMESPACE, aurora_unchecked, kubectl, start_aurora
from fixtures.kubernetes.order_service import DIRECTORY, USES_ALL_WRITERS, OrderService
from fixtures.waiting import eventually, wait_until

pytestmark = pytest.mark.usefixtures("namespace")

STOCK_MATCHES = "(SELECT SUM(100000000 - stock) FROM products) = (SELECT SUM(quantity) FROM orders)"
# It repeats its write after any error, and then reads from a replica.
RETRYING_SCRIPT = """sql() { mysql --no-defaults -h "$MYSQL_HOST" -P "$1" -u "$MYSQL_USER" -e "$2" "$MYSQL_DATABASE"; }
retry() { sql "$@" || sql "$@"; }
reader=${DATABASE_READER_URL##*:}
retry "$MYSQL_TCP_PORT" "INSERT INTO visits VALUES (1)" && retry "${reader%/*}" "SELECT COUNT(*) FROM visits"
"""


def allow_tests(cluster):
    cluster.patch(parameters={"borealis_application_tests": "ON"})
    cluster.wait_until_ready()


def assert_verdict(cluster, exit_code, problems, *options, check=STOCK_MATCHES):
    result = aurora_unchecked("test", cluster.name, "--check", check, "-o", "json", *options)
    assert result.stdout, result.stderr
    scenarios = json.loads(result.stdout)["scenarios"]
    assert scenarios, result.stderr
    found = {one["problem"] for one in scenarios if one["problem"]}
    assert (result.returncode, found) == (exit_code, set(problems.split())), result.stderr
    cluster.wait_until_ready()


def assert_verdict_on_api(orders, service, exit_code, problems):
    """Tests a variant's HTTP API through the recording proxy."""
    kubectl("set", "env", service.deployment, "ORDERS_FROM=http")
    kubectl("rollout", "status", service.deployment, "--timeout=120s")
    service.wait_for_lines("serves HTTP")
    with BackgroundProcess("kubectl", "-n", NAMESPACE, "port-forward", service.deployment, ":8000") as tunnel:
        address = eventually(30, lambda: tunnel.find(r"127\.0\.0\.1:\d+"))[0]
        options = ["--server", f"http://{address}", "--reset-database", "app", "--ignore", "health_checks"]
        assert_verdict(orders, exit_code, problems, *options, "--recovery-timeout", 10, "--", DIRECTORY / "test_api.sh")


def assert_killed_test_leaves_no_fault(orders):
    with start_aurora(
        "test", "orders", "--check", STOCK_MATCHES, "--scenarios", "writer-loss", "--recovery-timeout", 600
    ):
        wait_until(60, "the test keeps a writer down", lambda: orders.field("status.faults"))
    wait_until(25, "the fault has ended", lambda: not orders.field("status.faults"))
    orders.wait_until_ready()


def assert_job_passes():
    job = "job/order-service-test"
    kubectl(
        "apply", "-f", "-", stdin=(DIRECTORY / "test-job.yaml").read_text().replace("localhost/borealis:dev", IMAGE)
    )
    wait_until(180, "the Job has ended", lambda: kubectl.field(job, "status").keys() & {"succeeded", "failed"})
    assert kubectl.field(job, "status.succeeded") == 1, kubectl("logs", job)
    kubectl.delete(job)


def test_multi_master_verdicts(subtests):
    orders = Cluster.start(example_manifest("multi-master"))
    with subtests.test("the test is refused without consent"):
        refusal = aurora_unchecked("test", "orders", "--check", STOCK_MATCHES)
        assert refusal.returncode == 2
        assert "borealis_application_tests" in refusal.stderr
    allow_tests(orders)

    naive = OrderService.deploy("naive", orders, "orders on orders-0,")
    with subtests.test("the naive variant fails"):
        scenarios = ("--scenarios", "lost-reply,writer-loss,hang", "--recovery-timeout", 10)
        assert_verdict(orders, 1, "missing-timeout no-other-writer", *scenarios)
    with subtests.test("a killed test leaves no fault"):
        assert_killed_test_leaves_no_fault(orders)
    with subtests.test("the naive variant's API fails"):
        assert_verdict_on_api(orders, naive, 1, "dead-connection missing-timeout no-other-writer")
    naive.delete()

    correct = OrderService.deploy("correct", orders, USES_ALL_WRITERS)
    with subtests.test("the correct variant passes"):
        assert_verdict(orders, 0, "")
    with subtests.test("the correct variant passes in a Job"):
        assert_job_passes()
    correct.verify()
    with subtests.test("the correct variant's API passes"):
        assert_verdict_on_api(orders, correct, 0, "")
    correct.delete()
    orders.delete()


def test_single_master_verdicts(subtests):
    shop = Cluster.start(example_manifest("single-master"))
    allow_tests(shop)
    with subtests.test("a command's second write is found"):
        shop.sql("CREATE TABLE visits (n INT)")
        command = ("--scenarios", "lost-commit,lost-reply", "--", "sh", "-c", RETRYING_SCRIPT)
        assert_verdict(shop, 1, "applied-twice", *command, check="TRUE")
    correct = OrderService.deploy("correct", shop, "orders on shop-")
    with subtests.test("the correct variant passes"):
        assert_verdict(shop, 0, "", "--scenarios", "lost-reply,failover,hang")
    correct.delete()
    shop.delete()
