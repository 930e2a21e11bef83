import pytest

from fixtures.kubernetes.kubectl import kubectl


def test_condition_names_a_parameter_without_effect(shop):
    shop.wait_for_condition("ParametersIneffective", message="innodb_flush_log_at_trx_commit", seconds=20)


@pytest.mark.usefixtures("shop")
def test_pod_template_adds_to_the_default_placement():
    pod = kubectl.field("pod/shop-storage-0", "spec")
    spread = {one["topologyKey"]: one["whenUnsatisfiable"] for one in pod["topologySpreadConstraints"]}
    assert spread == {"kubernetes.io/hostname": "ScheduleAnyway", "topology.kubernetes.io/zone": "DoNotSchedule"}
    assert (pod["priorityClassName"], pod["priority"]) == ("databases", 1000)
    assert pod["imagePullSecrets"] == [{"name": "registry"}]
    assert pod["affinity"]["podAntiAffinity"]
