"""Reserved names, and a cluster with sidecars and an OpenShift-style user ID."""

import re

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.clients import create_load_table, ping_from_pod
from fixtures.kubernetes.cluster import Cluster, cluster_manifest
from fixtures.kubernetes.images import IMAGE
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.waiting import wait_for_value

USER_ID = 1000660000


def pod_template(sidecar_image):
    # The sidecar is never pulled: it has the database container's image, or one that does not exist.
    sidecar = {
        "name": "agent",
        "image": sidecar_image,
        "imagePullPolicy": "Never",
        "resources": {"requests": {"cpu": 0.01}},
        "command": ["bash", "-c", "echo sidecar >/out/note; trap exit TERM; sleep 1d & wait"],
        "volumeMounts": [{"name": "shared", "mountPath": "/out"}],
    }
    return {
        "podSecurityContext": {"runAsUser": USER_ID, "fsGroup": USER_ID},
        "env": [{"name": "GREETING", "value": "hello"}],
        "volumes": [{"name": "shared", "emptyDir": {}}],
        "volumeMounts": [{"name": "shared", "mountPath": "/shared"}],
        "sidecars": [sidecar],
    }


@pytest.mark.parametrize(
    ("spec", "error"),
    [
        ({"instanceTemplate": {"env": [{"name": "BOREALIS_ZONE", "value": "a"}]}}, "this variable name is reserved"),
        ({"storageTemplate": {"volumes": [{"name": "data", "emptyDir": {}}]}}, "this volume name is reserved"),
        ({"storageTemplate": {"volumeMounts": [{"name": "a", "mountPath": "/data/a"}]}}, "mountPath must be"),
        ({"instanceTemplate": {"sidecars": [{"name": "instance", "image": "a"}]}}, "this container name is reserved"),
    ],
)
def test_reserved_name_is_refused(spec, error):
    with fails_with(error):
        kubectl.apply(cluster_manifest("bad", **spec))


@pytest.fixture(scope="module")
def cluster():
    with clean_namespace():
        template = pod_template(IMAGE)
        cluster = Cluster.create(
            "pods", instances=2, backtrackWindow="1h", instanceTemplate=template, storageTemplate=template
        )
        create_load_table(cluster)
        yield cluster


@pytest.mark.usefixtures("cluster")
def test_misspelled_field_of_a_sidecar_is_reported():
    kubectl.apply(
        cluster_manifest("typo", instanceTemplate={"sidecars": [{"name": "a", "image": "a", "comand": ["sh"]}]})
    )
    Cluster("typo").wait_for_condition("Ready", message=re.escape("sidecars[0].comand: unknown field"))


@pytest.mark.usefixtures("cluster")
@pytest.mark.parametrize("pod", ["pods-0", "pods-storage-0", "pods-storage-log-0"])
def test_default_container_has_the_user_the_variable_and_the_volume(pod):
    script = 'echo "$(id -u) $GREETING $(cat /shared/note /proc/1/comm | xargs)"'
    wait_for_value(
        60, lambda: kubectl("exec", pod, "--", "bash", "-c", script), f"{USER_ID} hello sidecar borealis-node"
    )


def test_name_of_the_archive_is_reserved(cluster):
    kubectl.apply(cluster_manifest("pods-storage-log"))
    Cluster("pods-storage-log").wait_for_condition("Ready", message="archive of cluster pods")
    cluster.assert_ready()


def test_kill_restarts_only_the_database_container(cluster):
    writer = cluster.writer
    aurora("break", "kill", writer)
    wait_for_value(60, lambda: kubectl.restart_counts(writer), {"agent": 0, "instance": 1})
    cluster.wait_until_ready()


def test_sidecar_that_cannot_start_stalls_the_update_until_it_is_corrected(cluster):
    cluster.patch(instanceTemplate=pod_template("localhost/missing:1"))
    cluster.wait_for_condition("Updating", message="localhost/missing:1")
    ping_from_pod(cluster)
    cluster.patch(instanceTemplate=pod_template(IMAGE))
    cluster.wait_for_condition("Updating", reason="UpToDate")
    cluster.wait_until_ready()
