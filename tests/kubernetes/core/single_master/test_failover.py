"""A replica replaces the writer, and no acknowledged write is lost."""

import re
from collections import Counter

from fixtures.kubernetes.failover import wait_for_new_writer, writes_resume
from fixtures.kubernetes.kubectl import kubectl


def test_deleted_writer_is_replaced(shop):
    writer = shop.writer
    with writes_resume(shop):
        kubectl("delete", "pod", writer, "--wait=false")
        wait_for_new_writer(shop, writer, "Resigned")


def test_force_deleted_writer_is_replaced(shop):
    writer = shop.writer
    with writes_resume(shop):
        kubectl.force_delete_pod(writer)
        wait_for_new_writer(shop, writer, "Resigned", "Disconnected", "Silent")


def test_annotation_causes_a_switchover(shop):
    writer, earlier_events = shop.writer, Counter(kubectl.events())
    with writes_resume(shop) as client:
        shop.annotate("borealis.dev/failover-to=")
        wait_for_new_writer(shop, writer, "Resigned")
    # The client reconnects after every error, so only the connection that was already open may get error 1290.
    refusals = re.findall(r"^refused \d+ 1290 ", client.log(), re.MULTILINE)
    assert len(refusals) <= 1, "a new connection has reached the former writer"
    reasons = {event.split()[0] for event in Counter(kubectl.events()) - earlier_events}
    assert reasons >= {"WriterPromoted", "EndpointSwitched", "FailoverRequested"}
    assert kubectl.events("BecameReady")
