"""A single-master cluster under Helm 3: closed endpoints, node ports, Secrets, restarts and volumes."""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster import cluster_manifest
from fixtures.kubernetes.cluster_chart import ChartRelease, init_sql
from fixtures.kubernetes.kubectl import NAMESPACE, kubectl
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.waiting import eventually, wait_for_value

DOMAIN = f"{NAMESPACE}.svc.cluster.local:3306"
FIRST_SCRIPT = {"first": "CREATE TABLE t (n INT PRIMARY KEY); INSERT INTO t VALUES (1)"}
SUM = "SELECT SUM(n) FROM app.t"


def node_ports(writer, reader):
    return {"type": "NodePort", "nodePorts": {"shop-cluster": writer, "shop-cluster-ro": reader}}


@pytest.mark.parametrize(
    ("spec", "error"),
    [
        ({"service": {"nodePorts": {"bad-0": 30030}}}, "requires service.type"),
        (
            {"mode": "MultiMaster", "service": {"type": "NodePort", "nodePorts": {"bad-cluster": 30030}}},
            "keys must be endpoints",
        ),
        ({"service": {"type": "NodePort", "nodePorts": {"bad-0": 30030, "bad-1": 30030}}}, "one port to two endpoints"),
    ],
)
def test_invalid_node_ports_are_refused(spec, error):
    with fails_with(error):
        kubectl.apply(cluster_manifest("bad", **spec))


@pytest.fixture(scope="module")
def shop():
    """The second script is missing at first, so the setup stops with half of the data."""
    values = {"bootstrap": init_sql("first", "second"), "deleteVolumes": True, "users": [{"name": "web"}]}
    values |= {"endpoints": {"readers": {"onlyReaders": True}}, "service": node_ports(30030, 30031)}
    release, endpoints = ChartRelease("helm3", "shop", values), ("cluster", "cluster-ro", "custom-readers")
    with clean_namespace():
        kubectl.put_config_map("scripts", FIRST_SCRIPT)
        release.deploy("--wait=false")
        release.cluster.wait_for_condition("Ready", reason="SetupFailed", message="second")
        for endpoint in endpoints:
            with fails_with("ERROR 20"):
                release.cluster.sql("DO 0", f"shop-{endpoint}")
        # An instance endpoint is open for repairs.
        eventually(20, lambda: release.assert_answers(SUM, "1", "0"))
        kubectl.put_config_map("scripts", {**FIRST_SCRIPT, "second": "INSERT INTO t VALUES (2)"})
        kubectl("wait", "--for=condition=Ready", "--timeout=120s", release.cluster.resource)
        release.assert_answers(SUM, "3", *endpoints)
        yield release


def test_two_endpoints_can_swap_their_node_ports(shop):
    def read_node_ports():
        return [
            one["spec"]["ports"][0]["nodePort"] for one in kubectl.items("services", "shop-cluster", "shop-cluster-ro")
        ]

    assert read_node_ports() == [30030, 30031]
    shop.deploy(service=node_ports(30031, 30030))
    assert read_node_ports() == [30031, 30030]
    shop.assert_answers("SELECT @@innodb_read_only", "0", "cluster")


@pytest.mark.parametrize(("secret", "user"), [("shop-user-web", "web"), ("shop-admin", "admin")])
def test_uris_in_a_secret_follow_its_password(shop, secret, user):
    pods, values = shop.cluster.pod_uids("instance"), kubectl.secret(secret)
    assert values["uri"] == f"mysql://{user}:{values['password']}@shop-cluster.{DOMAIN}/app"
    assert values["writers"] == f"shop-cluster.{DOMAIN}"
    kubectl.patch(f"secret/{secret}", {"stringData": {"password": "a b@/"}})
    wait_for_value(
        20, lambda: kubectl.secret(secret)["readerUri"], f"mysql://{user}:a%20b%40%2F@shop-cluster-ro.{DOMAIN}/app"
    )
    eventually(60, lambda: shop.cluster.sql("DO 0", login=(user, "a b@/")))
    assert shop.cluster.pod_uids("instance") == pods


def test_rollout_restart_replaces_every_instance_with_one_switchover(shop):
    cluster = shop.cluster
    pods, epoch = cluster.pod_uids("instance"), cluster.field("status.epoch")
    kubectl("rollout", "restart", "statefulset/shop")
    kubectl("wait", "--for=condition=Updating", "--timeout=30s", cluster.resource)
    kubectl("wait", "--for=condition=Ready", "--timeout=180s", cluster.resource)
    assert not cluster.pod_uids("instance").items() & pods.items()
    assert cluster.field("status.epoch") == epoch + 1
    assert cluster.field("status.lastFailover.reason") == "Resigned"
    shop.assert_answers(SUM, "3", "cluster", "0", "1")


def test_wait_fails_for_a_refused_parameter_until_it_is_corrected(shop):
    with fails_with("UPGRADE FAILED"):
        shop.deploy("--timeout=8s", parameters={"wait_timeout": "soon"})
    shop.cluster.wait_for_condition("Ready", reason="ParametersRefused")
    shop.deploy(parameters={"wait_timeout": 100})
    assert len(kubectl.names("pods", "-l", "app.kubernetes.io/name=borealis-wait")) == 1


def test_engine_downgrade_gives_a_warning(shop):
    shop.deploy(hibernated=True, engineVersion="8.4")
    assert kubectl.events("EngineDowngrade") == []
    del shop.values["engineVersion"]
    shop.deploy()
    assert kubectl.events("EngineDowngrade")


def test_volumes_stay_once_delete_volumes_is_off_again(shop):
    """This ends the cluster, so it must be the last test."""
    assert [one["name"] for one in kubectl.field("pvc/data-shop-storage-0", "metadata.ownerReferences")] == ["shop"]
    shop.deploy(deleteVolumes=False)
    shop.uninstall()
    shop.cluster.delete()
    assert len(shop.cluster.claims()) == 3
