"""Experiments, runs and registered models of MLflow; one line for each thing done.

Its tables are made by `mlflow db upgrade`.
"""

import sys

from mlflow.entities import Metric, Param, RunTag, ViewType
from mlflow.tracking import MlflowClient

uri = sys.argv[1]
c = MlflowClient(tracking_uri=uri, registry_uri=uri)
e = c.create_experiment("exp-é", artifact_location="s3://nowhere/runs", tags={"t": "1"})
runs = []
for i in range(5):
    r = c.create_run(e, tags={"k": str(i)})
    runs.append(r.info.run_id)
    c.log_batch(
        r.info.run_id,
        metrics=[Metric("acc", i / 4, 1000 + j, j) for j in range(20)]
        + [Metric("nan", float("nan"), 1, 0), Metric("inf", float("inf"), 1, 0)],
        params=[Param("lr", str(0.1 * i)), Param("long", "x" * 5000)],
        tags=[RunTag("a", "b")],
    )
    c.set_terminated(r.info.run_id)
print(
    [
        (r.data.metrics["acc"], r.data.params["lr"])
        for r in c.search_runs(
            [e], "metrics.acc > 0.2 and params.lr != '0.2' and tags.a like 'b%'", order_by=["metrics.acc DESC"]
        )
    ]
)
print(len(c.get_metric_history(runs[0], "acc")), c.get_run(runs[1]).data.metrics)
c.delete_run(runs[0])
print(len(c.search_runs([e])), len(c.search_runs([e], run_view_type=ViewType.ALL)))
c.restore_run(runs[0])
c.create_registered_model("m", tags={"x": "y"})
v = c.create_model_version("m", "s3://nowhere/model", runs[0])
c.set_registered_model_alias("m", "champion", v.version)
print(
    c.get_model_version_by_alias("m", "champion").version,
    [m.name for m in c.search_registered_models("name LIKE 'm%'")],
)
c.rename_experiment(e, "exp2")
c.delete_experiment(e)
print([x.name for x in c.search_experiments(view_type=ViewType.ALL, order_by=["name"])])
c.delete_registered_model("m")
