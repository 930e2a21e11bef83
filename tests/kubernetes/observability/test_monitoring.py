"""A real Prometheus scrapes a cluster under load and faults, and evaluates the chart's alerts and dashboard."""

import re
import time
from contextlib import ExitStack

import pytest
import yaml

from fixtures.kubernetes.cluster import Cluster, find_condition
from fixtures.kubernetes.kubectl import NAMESPACE, OPERATOR_NAMESPACE, aurora, kubectl
from fixtures.kubernetes.object_store import ObjectStore, put_store_keys, s3_location
from fixtures.kubernetes.operator_release import helm, operator_kubectl
from fixtures.kubernetes.prometheus import running_prometheus
from fixtures.kubernetes.provider import is_local
from fixtures.paths import CHARTS
from fixtures.tools import skip_unless_ci
from fixtures.waiting import attempts, wait_for_value

MONITORING = CHARTS / "borealis-operator/monitoring"
SHOP = f'namespace="{NAMESPACE}", aurora_cluster="shop"'
EACH_POD_ONCE = f"count(up{{{SHOP}}}) == 6 and count(count by (pod) (borealis_node_ready{{{SHOP}}} == 1)) == 6"
QUORUM_ALERT = f'ALERTS{{{SHOP}, alertname="BorealisQuorumLost", alertstate="firing"}}'


def render(release, chart, kind, *options):
    values = "serviceMonitor.enabled=true,serviceMonitor.interval=2s"
    documents = yaml.safe_load_all(
        helm("template", "--kube-version", "1.29.0", release, CHARTS / chart, "--set", values, *options)
    )
    return [one for one in documents if one and one["kind"] == kind]


def render_operator(kind, *options):
    only_monitoring = ("-n", OPERATOR_NAMESPACE, "--show-only", "templates/monitoring.yaml")
    return render(
        "borealis", "borealis-operator", kind, *only_monitoring, "--set", f"watchNamespace={NAMESPACE}", *options
    )


@pytest.fixture
def shop(namespace, tmp_path):  # noqa: ARG001 - The cluster needs a clean namespace.
    if not is_local():
        skip_unless_ci("Prometheus on this host can reach only the pods of tests/local-kubernetes")
    [metrics_service] = render_operator("Service")
    operator_kubectl.apply(metrics_service)
    with ObjectStore(tmp_path):
        put_store_keys("keys")
        backup = {"store": {"s3": s3_location("keys")}, "snapshots": {"schedule": "0 3 * * *"}}
        yield Cluster.create(
            "shop", instances=2, tls={"betweenNodes": "Required"}, parameters={"max_connections": 6}, backup=backup
        )
    operator_kubectl.delete("service", metrics_service["metadata"]["name"])


def check_statement_metrics(shop, prometheus):
    # Two clients run every type of statement, contend for one row and cause an error in each round.
    shop.sql("CREATE TABLE hot (id INT PRIMARY KEY, n INT); INSERT INTO hot VALUES (0, 0)")
    with shop.start_mysql("--force") as first, shop.start_mysql("--force") as second:
        for key, client in ((1, first), (2, second)):
            client.write(
                100
                * f"""BEGIN; UPDATE hot SET n = n + 1 WHERE id = 0; DO SLEEP(0.04); COMMIT;
                INSERT INTO hot VALUES ({key}, 0); SELECT COUNT(*) FROM hot; DELETE FROM hot WHERE id = {key};
                INSERT INTO hot VALUES (0, 0);\n"""
            )
        for client in (first, second):
            client.process.communicate(timeout=120)
    assert shop.sql("SELECT n FROM hot WHERE id = 0") == "200"
    prometheus.wait_for(20, f"count(sum by (type) (borealis_node_statements_total{{{SHOP}}}) >= 200) == 5")
    prometheus.wait_for(20, f'sum(borealis_node_statement_errors_total{{{SHOP}, code="1062"}}) == 200')
    prometheus.wait_for(20, f"sum(borealis_node_lock_wait_seconds_total{{{SHOP}}}) > 0")


def check_rejected_connections(shop, prometheus):
    with ExitStack() as stack:
        clients = [stack.enter_context(shop.start_mysql("-e", "DO SLEEP(8)")) for _ in range(9)]
        for client in clients:
            client.process.wait(timeout=60)
        assert any("1040" in client.output for client in clients)
    prometheus.wait_for(20, f'ALERTS{{{SHOP}, alertname="BorealisConnectionsRejected"}}')


def check_failover(shop, prometheus):
    aurora("break", "kill", "shop")
    prometheus.wait_for(60, f"sum(borealis_operator_cluster_failovers_total{{{SHOP}}}) == 1")
    prometheus.wait_for(20, f'ALERTS{{{SHOP}, alertname="BorealisUnplannedFailover"}}')
    shop.wait_until_ready()
    times = f"borealis_operator_cluster_latest_snapshot_time_seconds{{{SHOP}}} and borealis_operator_cluster_latest_backup_time_seconds"
    prometheus.wait_for(120, times)
    assert not prometheus.query(
        'max_over_time(ALERTS{alertname=~"BorealisQuorumLost|BorealisNoWriter", alertstate="firing"}[1h])'
    )


def check_unready_pod_is_scraped(shop, prometheus):
    # Without storage nodes, a replaced replica runs but cannot become ready.
    replica = "shop-1" if shop.field("status.writer") == "shop-0" else "shop-0"
    kubectl("scale", "statefulset/shop-storage", "--replicas=0")
    wait_for_value(60, lambda: kubectl.names("pod/shop-storage-0"), [])
    kubectl.delete("pod", replica)
    for attempt in attempts(60):
        with attempt:
            address = kubectl.field(f"pod/{replica}", "status.podIP")
            assert address
    prometheus.wait_for(60, f'borealis_node_ready{{{SHOP}, pod="{replica}", instance=~".?{address}.?:8080"}} == 0')
    assert find_condition(kubectl.get("pod", replica), "Ready").status == "False"


def check_lost_quorum(shop, prometheus):
    # The pause keeps the operator from restoring the StatefulSet.
    shop.annotate("borealis.dev/paused=true")
    shop.wait_for_condition("Updating", reason="Paused", seconds=30)
    try:
        kubectl("scale", "statefulset/shop-storage", "--replicas=1")
        prometheus.wait_for(
            30, f"max(borealis_node_storage_nodes_connected{{{SHOP}}}) < max(borealis_node_write_quorum{{{SHOP}}})"
        )
        prometheus.wait_for(120, QUORUM_ALERT)
        assert not prometheus.query('ALERTS{alertname="BorealisNoWriter", alertstate="firing"}')
        check_unready_pod_is_scraped(shop, prometheus)
    finally:
        kubectl("scale", "statefulset/shop-storage", "--replicas=3")
        shop.annotate("borealis.dev/paused-")
    prometheus.wait_for(120, f"absent({QUORUM_ALERT})")
    prometheus.wait_for(
        120, f"borealis_operator_cluster_ready{{{SHOP}}} == 1 and on () borealis_node_writer{{{SHOP}}} == 1"
    )


def test_metrics_alerts_and_dashboard_follow_the_cluster(shop, subtests):
    rules = MONITORING / "alerts.yaml"
    with (
        subtests.test("the cluster chart's ServiceMonitor scrapes each pod once, under mutual TLS"),
        running_prometheus(render("shop", "aurora-cluster", "ServiceMonitor", "-n", NAMESPACE), rules) as prometheus,
    ):
        prometheus.wait_for(90, EACH_POD_ONCE)

    with running_prometheus(
        render_operator("ServiceMonitor", "--set", "serviceMonitor.allClusters=true"), rules
    ) as prometheus:
        prometheus.wait_for(60, EACH_POD_ONCE)
        # One replica of the operator reports the cluster, in the cluster's namespace.
        prometheus.wait_for(60, f'count(borealis_operator_cluster_ready{{{SHOP}, exported_namespace=""}} == 1) == 1')
        started = time.time()
        for check in (check_statement_metrics, check_rejected_connections, check_failover, check_lost_quorum):
            with subtests.test(check.__name__):
                check(shop, prometheus)
        with subtests.test("every query of the dashboard returns data"):
            assert prometheus.dashboard_problems(MONITORING / "dashboard.json", NAMESPACE, "shop", started) == []
        failures = re.findall(
            r"^prometheus_rule_evaluation_failures_total\S* (\S+)", prometheus.get("metrics"), re.MULTILINE
        )
        assert set(failures) == {"0"}
        shop.delete()
        prometheus.wait_for(30, f"absent(borealis_operator_cluster_phase{{{SHOP}}})")
