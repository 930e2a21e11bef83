"""A multi-master cluster under Helm 4: closed endpoints, Secrets and volumes."""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster_chart import ChartRelease, init_sql
from fixtures.kubernetes.kubectl import NAMESPACE, aurora, kubectl
from fixtures.kubernetes.namespace import clean_namespace

FIRST_SCRIPT = {"first": "CREATE TABLE t (n INT PRIMARY KEY); INSERT INTO t VALUES (1)"}


@pytest.fixture(scope="module")
def orders():
    """The second script is missing at first, so the setup stops with half of the data."""
    values = {"bootstrap": init_sql("first", "second"), "deleteVolumes": True, "users": [{"name": "web"}]}
    release = ChartRelease(
        "helm4", "orders", {**values, "mode": "MultiMaster", "realism": {"instanceClass": "db.t4g.medium"}}
    )
    with clean_namespace():
        kubectl.put_config_map("scripts", FIRST_SCRIPT)
        release.deploy("--wait=hookOnly")
        release.cluster.wait_for_condition("Ready", reason="SetupFailed", message="second")
        for service in ("orders-0", "orders-1"):
            with fails_with("ERROR 20"):
                release.cluster.sql("DO 0", service)
        kubectl.put_config_map("scripts", {**FIRST_SCRIPT, "second": "INSERT INTO t VALUES (2)"})
        kubectl("wait", "--for=condition=Ready", "--timeout=120s", release.cluster.resource)
        release.assert_answers("SELECT SUM(n) FROM app.t", "3", "0", "1")
        yield release


def test_secrets_list_all_writers_after_scaling(orders):
    writers = [f"orders-{number}.{NAMESPACE}.svc.cluster.local:3306" for number in range(3)]
    assert kubectl.secret("orders-user-web")["writers"] == ",".join(writers[:2])
    orders.deploy(instances=3)
    for secret in ("orders-user-web", "orders-admin"):
        assert kubectl.secret(secret)["writers"] == ",".join(writers)
    orders.assert_answers("SELECT 1", "1", "2")


def test_helm_overrides_a_setting_of_the_plugin(orders):
    aurora("realism", "orders", "instanceClass=db.r6g.large")
    orders.deploy()
    assert orders.cluster.field("spec.realism.instanceClass") == "db.t4g.medium"


def test_cluster_applied_right_after_its_deletion_with_volumes_is_empty(orders):
    """This ends the cluster, so it must be the last test."""
    kubectl.delete(orders.cluster.resource)
    successor = ChartRelease("kubectl", "orders")
    successor.deploy(mode="MultiMaster", instances=1)
    successor.assert_answers("SHOW TABLES FROM app", "", "0")
