# Tests of the alert group borealis-operator, for `promtool test rules`. Series have one sample per minute.
rule_files: [alerts.yaml]
tests:
  - name: BorealisOperatorHasNoLeader fires if both replicas are standbys
    interval: 1m
    input_series:
      - series: 'borealis_operator_leader{namespace="borealis-system", pod="a"}'
        values: 1+0x9 0+0x9
      - series: 'borealis_operator_leader{namespace="borealis-system", pod="b"}'
        values: 0+0x19
    alert_rule_test:
      - {eval_time: 9m, alertname: BorealisOperatorHasNoLeader, exp_alerts: []}
      - eval_time: 15m
        alertname: BorealisOperatorHasNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, namespace: borealis-system}
            exp_annotations:
              summary: No Borealis operator is reconciling clusters, or Prometheus does not scrape the operator.
              runbook: docs/troubleshooting.md#borealisoperatorhasnoleader
  - name: BorealisOperatorHasNoLeader fires if no replica is scraped
    interval: 1m
    input_series:
      - series: 'borealis_operator_leader{namespace="borealis-system", pod="a"}'
        values: 1+0x9 stale
    alert_rule_test:
      - {eval_time: 9m, alertname: BorealisOperatorHasNoLeader, exp_alerts: []}
      - eval_time: 15m
        alertname: BorealisOperatorHasNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No Borealis operator is reconciling clusters, or Prometheus does not scrape the operator.
              runbook: docs/troubleshooting.md#borealisoperatorhasnoleader
  - name: BorealisReconcileFailing fires for repeated failures, but not for a single one
    interval: 1m
    input_series:
      - series: 'borealis_operator_reconcile_failures_total{namespace="borealis-system", error="apply"}'
        values: 0 1+0x19 2+1x20
    alert_rule_test:
      - {eval_time: 20m, alertname: BorealisReconcileFailing, exp_alerts: []}
      - eval_time: 40m
        alertname: BorealisReconcileFailing
        exp_alerts:
          - exp_labels: {severity: warning, namespace: borealis-system}
            exp_annotations:
              summary: The Borealis operator in the namespace borealis-system keeps failing to reconcile a cluster.
              runbook: docs/troubleshooting.md#borealisreconcilefailing
  - name: BorealisMetricsMissing fires only for a ready cluster without node metrics
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_ready{namespace="prod", aurora_cluster="shop"}'
        values: 1+0x20
      - series: 'borealis_operator_cluster_ready{namespace="prod", aurora_cluster="other"}'
        values: 1+0x20
      - series: 'borealis_node_ready{namespace="prod", aurora_cluster="other", pod="other-0"}'
        values: 1+0x20
      - series: 'borealis_operator_cluster_ready{namespace="prod", aurora_cluster="idle"}'
        values: 0+0x20
    alert_rule_test:
      - {eval_time: 14m, alertname: BorealisMetricsMissing, exp_alerts: []}
      - eval_time: 15m
        alertname: BorealisMetricsMissing
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Prometheus does not scrape the pods of cluster prod/shop, so most alerts cannot fire for it.
              runbook: docs/troubleshooting.md#borealismetricsmissing
