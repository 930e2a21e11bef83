import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster_chart import ChartRelease, init_sql
from fixtures.kubernetes.kubectl import aurora, kubectl

# A file that is not UTF-8 goes into the ConfigMap's binaryData.
DUMP = b"""CREATE TABLE kept (b BLOB); INSERT INTO kept VALUES (_binary '\x9c');
CREATE TABLE t (n INT); CREATE VIEW v AS SELECT n FROM t; DROP TABLE t;"""


@pytest.mark.usefixtures("namespace")
def test_invalid_view_blocks_the_upgrade_to_8_4_until_it_is_dropped(tmp_path):
    (tmp_path / "dump").write_bytes(DUMP)
    kubectl("create", "configmap", "scripts", "--from-file", tmp_path / "dump")
    old = ChartRelease("helm3", "old")
    old.deploy(bootstrap=init_sql("dump"), deleteVolumes=True)
    with fails_with("Error: app.v (checkTableCommand)"):
        aurora("upgrade-check", "old")

    with fails_with("UPGRADE FAILED"):
        old.deploy("--timeout=8s", engineVersion="8.4")
    old.cluster.wait_for_condition("Ready", reason="ParametersRefused", message=r"app\.v")
    old.assert_answers("SELECT LEFT(VERSION(), 3)", "8.0", "cluster", "0", "1")

    old.cluster.sql("DROP VIEW app.v")
    kubectl("wait", "--for=condition=Ready", "--timeout=180s", old.cluster.resource)
    old.assert_answers("SELECT LEFT(VERSION(), 3), HEX(b) FROM app.kept", "8.4 9C", "cluster", "0", "1")
