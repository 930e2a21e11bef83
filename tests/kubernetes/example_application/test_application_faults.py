"""The order service under each fault, which lasts for FAULT_HOLD_SECONDS."""

import os
import re

import pytest

from fixtures.commands import CommandError
from fixtures.kubernetes.cluster import Cluster, example_manifest
from fixtures.kubernetes.failover import wait_for_new_writer
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.kubernetes.order_service import USES_ALL_WRITERS, OrderService
from fixtures.waiting import attempts, eventually

pytestmark = pytest.mark.usefixtures("namespace")

SECONDS = int(os.environ.get("FAULT_HOLD_SECONDS") or 15)
PAUSE_LIMIT_SECONDS = 4


def assert_unharmed(correct):
    """Checks the correct variant's whole run so far."""
    log = "\n".join(correct.log())
    [pod] = kubectl.items("pods", "-l", "variant=correct")
    restarts = [one["restartCount"] for one in pod["status"]["containerStatuses"]]
    assert restarts == [0], kubectl("logs", correct.deployment, "--previous")
    assert "FAILED" not in log
    assert float(re.findall(r"longest pause ([\d.]+)", log)[-1]) <= PAUSE_LIMIT_SECONDS, log
    correct.verify()


def check_lost_replies(orders, correct):
    # A fault rarely hits the short time between a commit and its reply, so a rule aims at it.
    start = len(correct.log())
    orders.sql("ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT ON orders TIMES 3")
    correct.wait_for_lines("is unavailable", after=start)
    correct.wait_for_lines(USES_ALL_WRITERS, after=len(correct.log()), count=2)
    orders.sql("ALTER SYSTEM END SIMULATION")
    assert_unharmed(correct)


def assert_left_and_returned(lines, reports):
    """Requires that the service has avoided orders-0 for that many progress lines, and then used all writers again."""
    without_first_writer = ["^(?!.*orders-0).*orders on"] * reports
    remaining = iter(lines)
    for pattern in ("orders-0 is unavailable", *without_first_writer, "orders-0 is available", USES_ALL_WRITERS):
        assert any(re.search(pattern, line) for line in remaining), "\n".join([f"{pattern!r} is missing:", *lines])


def check_writer_loss(orders, correct, naive, fault):
    correct_start, naive_start = len(correct.log()), len(naive.log())
    if fault == "delete":
        reports, symptom = 0, r"FAILED \(error[0-9 ]* 20(03|06|13)"
        kubectl("delete", "pod", "orders-0", "--wait=false")
    else:
        # There is a progress line every two seconds. At least half of them must show the fault.
        reports, symptom = SECONDS // 4, "NO ORDERS"
        aurora("break", fault, "orders-0", "--for", f"{SECONDS}s")
    for attempt in attempts(SECONDS + 90):
        with attempt:
            assert_left_and_returned(correct.log()[correct_start:], reports)
    naive.wait_for_lines(symptom, after=naive_start, count=max(reports, 1))
    # The next fault must find the naive variant at work.
    naive.wait_for_lines("orders on orders-0", after=len(naive.log()))
    orders.wait_until_ready()
    assert_unharmed(correct)


def test_correct_variant_survives_the_loss_of_a_writer_and_the_naive_one_fails(subtests):
    orders = Cluster.start(example_manifest("multi-master"))
    correct = OrderService.deploy("correct", orders, USES_ALL_WRITERS)
    with subtests.test("lost replies"):
        check_lost_replies(orders, correct)
    naive = OrderService.deploy("naive", orders, "orders on orders-0,")
    for fault in ("delete", "keep-down", "freeze", "isolate"):
        with subtests.test(fault):
            check_writer_loss(orders, correct, naive, fault)
    correct.wait_for_lines(" retried,")
    correct.delete()
    naive.delete()
    orders.delete()


def check_failover(shop, correct, fault):
    writer, start = shop.writer, len(correct.log())
    if fault == "delete":
        kubectl.delete("pod", writer)
    else:
        aurora("break", fault, writer, "--for", f"{SECONDS}s")
    correct.wait_for_lines(f"orders on shop-[^{writer.removeprefix('shop-')}],", after=start)
    # The old writer may still try to commit what it had received, so verify only after it has returned.
    eventually(SECONDS + 90, lambda: shop.sql("SELECT COUNT(*) FROM products", writer))
    wait_for_new_writer(shop, writer, "Resigned", "Disconnected", "Silent")
    assert_unharmed(correct)


def test_correct_variant_survives_failovers_and_detects_damage(subtests):
    shop = Cluster.start(example_manifest("single-master"))
    correct = OrderService.deploy("correct", shop, "orders on shop-")
    for fault in ("delete", "freeze"):
        with subtests.test(fault):
            check_failover(shop, correct, fault)
    for damage, finding in (
        ("UPDATE products SET stock = stock - 1 WHERE id = 1", "Products whose stock does not match their orders: 1"),
        ("DELETE FROM orders WHERE product = 2", r"Lost orders: [1-9]\d*"),
    ):
        shop.sql(damage)
        with pytest.raises(CommandError, match=f"(?m)^{finding}$"):
            correct.verify()
    correct.delete()
