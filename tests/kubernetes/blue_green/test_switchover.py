"""SWITCHOVERS blue/green switchovers under load. Every second one has a fault, which FAULT_SEED selects."""

import os
import random
import time

import pytest

from fixtures.commands import fails_with, run
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import NAMESPACE, aurora, kubectl, start_aurora
from fixtures.kubernetes.operator_release import operator_kubectl, operator_leader
from fixtures.kubernetes.provider import erase_released_volumes, service_host_and_port
from fixtures.kubernetes.replication import (
    CREATE_KEYLESS_LOAD_TABLE,
    SECONDARY_ENDPOINTS,
    assert_endpoints_lead_to,
    create_source,
    deployment_status,
    switchover_under_load,
)
from fixtures.paths import BINARIES
from fixtures.waiting import eventually, wait_for_value, wait_until

SWITCHOVERS = int(os.environ.get("SWITCHOVERS") or 2)
SEED = int(os.environ.get("FAULT_SEED") or 1)
WRITE = "INSERT INTO borealis_e2e VALUES (0, NULL)"


def create_green(blue, *options):
    aurora("blue-green", "create", blue.name, *options, "--timeout", "3m")
    return Cluster(deployment_status(blue.name, "green"))


def read_public_addresses():
    services = kubectl.items("services", "shop-cluster", *SECONDARY_ENDPOINTS)
    return [(one["metadata"]["uid"], one["spec"]["clusterIP"], one["spec"]["ports"][0]["nodePort"]) for one in services]


def check_guards_before_a_switchover(shop, green):
    with fails_with("ERROR 1290"):
        shop.sql(WRITE, green.endpoint)
    with fails_with("still in use"):
        aurora("blue-green", "delete", "--delete-old")
    with fails_with("timed out"):
        aurora("blue-green", "switchover", "--timeout", 1)
    assert_endpoints_lead_to(shop, shop)


def switch_over_with_a_fault(blue, green, seed):
    """Consecutive seeds delete the operator's leader, blue's writer, green's writer, and any instance or storage node."""
    generator = random.Random(seed)
    any_pod = (
        f"{generator.choice([blue, green]).name}-{generator.choice(['0', '1', 'storage-0', 'storage-1', 'storage-2'])}"
    )
    victims = [
        (operator_kubectl, operator_leader()),
        (kubectl, blue.writer),
        (kubectl, green.writer),
        (kubectl, any_pod),
    ]
    client, pod = victims[seed % len(victims)]
    with start_aurora("blue-green", "switchover", blue.name, "--timeout", 90) as switchover:
        wait_until(
            60,
            "the switchover has started",
            lambda: "InProgress" in (phase := deployment_status(blue.name, "phase")) or "Completed" in phase,
        )
        # The delay selects the step at which the pod is deleted.
        time.sleep(generator.uniform(0, 2))
        client.force_delete_pod(pod)
        print(f"deleted {pod}")
        switchover.finish()


def assert_event_has_the_position(deployment):
    resume_at = deployment_status(deployment, "resumeAt")
    note = f"Binary log coordinates in green environment after switchover: file {resume_at['file']} and position {resume_at['position']}"
    assert note in [event.get("note") for event in kubectl.items("events.events.k8s.io")]


def delete_old_blue(blue):
    aurora("blue-green", "delete", blue.name, "--delete-old")
    wait_for_value(90, lambda: kubectl.names("services,statefulsets,pods,pvc", "-l", blue.label), [])
    erase_released_volumes()


def switch_over_repeatedly(shop):
    """The first green has another engine version. Returns the last one."""
    blue = shop
    for number in range(SWITCHOVERS):
        if number == 0:
            green = create_green(blue, "--engine-version", "8.4", "--parameter", "require_secure_transport=OFF")
            check_guards_before_a_switchover(shop, green)
        else:
            green = create_green(blue)
        has_fault = number % 2 == 1
        with switchover_under_load(shop, green, has_fault=has_fault):
            if has_fault:
                switch_over_with_a_fault(blue, green, SEED * 1000 + number // 2)
            else:
                aurora("blue-green", "switchover", blue.name, "--timeout", 90)
        assert_event_has_the_position(blue.name)
        if number == 0:
            blue.wait_until_ready()
        delete_old_blue(blue)
        green.wait_until_ready()
        blue = green
    return blue


def check_deletion_of_deployments(shop, blue):
    create_green(blue)
    aurora("blue-green", "delete", "--delete-green", "--timeout", "1m")
    shop.sql(WRITE)

    green = create_green(blue)
    with fails_with("need the operator"):
        run(BINARIES / "borealis-operator", "prepare-uninstall", "--namespace", NAMESPACE)
    kubectl("delete", blue.resource, "--cascade=foreground", "--timeout=90s")
    aurora("blue-green", "delete", "--timeout", "1m")
    # Green accepts writes with the same Secret.
    shop.sql(WRITE, green.endpoint)
    green.wait_until_ready()


@pytest.mark.usefixtures("namespace")
def test_switchovers_keep_the_writes_the_addresses_and_the_credentials(tmp_path):
    shop = create_source(users=[{"name": "web", "grants": [{"database": "app", "privileges": ["SELECT"]}]}])
    shop.sql(CREATE_KEYLESS_LOAD_TABLE)
    addresses, password = read_public_addresses(), kubectl.secret("shop-user-web")["password"]
    (tmp_path / "ca.crt").write_text(shop.credentials()["ca.crt"])

    current = switch_over_repeatedly(shop)

    assert read_public_addresses() == addresses
    assert shop.sql("SELECT LEFT(VERSION(), 3)") == "8.4"
    connect = ("openssl", "s_client", "-starttls", "mysql", "-connect", service_host_and_port("shop-cluster"))
    verify = (
        "-CAfile",
        tmp_path / "ca.crt",
        "-verify_return_error",
        "-verify_hostname",
        f"shop-cluster.{NAMESPACE}.svc.cluster.local",
    )
    assert "Verification: OK" in run(*connect, *verify)
    assert kubectl.secret("shop-user-web")["password"] == password
    shop.sql("SELECT 1 FROM app.borealis_e2e LIMIT 0", login=("web", password))

    aurora("failover", current.name)
    eventually(30, lambda: assert_endpoints_lead_to(shop, current))
    check_deletion_of_deployments(shop, current)
