import pytest

from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import aurora_unchecked, kubectl

ROWS = 300_000
ROW_BYTES = 1100
ROWS_PER_STATEMENT = 500


def import_rows(cluster):
    cluster.sql("CREATE TABLE large (id INT PRIMARY KEY, n INT, v VARCHAR(2000))")
    with cluster.start_mysql() as client:
        for first in range(0, ROWS, ROWS_PER_STATEMENT):
            rows = (
                f"({n},0,'{str(n) * (ROW_BYTES // len(str(n)))}')" for n in range(first, first + ROWS_PER_STATEMENT)
            )
            client.write(f"INSERT INTO large VALUES {','.join(rows)};\n")
        client.finish()


@pytest.mark.usefixtures("namespace")
def test_update_of_more_data_than_memory_is_atomic_and_restarts_no_pod():
    template = {"resources": {"limits": {"memory": "256Mi"}}}
    small = Cluster.create(
        "small", instances=2, storage={"nodes": 3, "size": "4Gi"}, instanceTemplate=template, storageTemplate=template
    )
    import_rows(small)

    def read_restarts():
        return {uid: kubectl.restart_counts(pod) for pod, uid in small.pod_uids().items()}

    restarts = read_restarts()
    update = aurora_unchecked("connect", "--", "-Ne", "UPDATE large SET n = n + 1, v = CONCAT(v, 'x')")
    # The statement may be refused, with the limit that the user must raise.
    if update.returncode:
        assert "memory" in update.stderr.partition("ERROR 3170")[2], update.stderr
    changed = 0 if update.returncode else ROWS
    print(f"{changed} rows changed")
    assert small.sql("SELECT SUM(n), SUM(v LIKE '%x') FROM large") == f"{changed} {changed}"
    assert read_restarts() == restarts
    small.delete()
