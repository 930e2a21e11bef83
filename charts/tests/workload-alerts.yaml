# Tests of the alert group borealis-workload, for `promtool test rules`. Series have one sample per minute.
rule_files: [alerts.yaml]
tests:
  - name: BorealisConnectionsNearLimit fires above 80%
    interval: 1m
    input_series:
      - series: 'borealis_node_client_connections{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 81+0x9
      - series: 'borealis_node_max_connections{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 100+0x9
      - series: 'borealis_node_client_connections{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 81+0x9
      - series: 'borealis_node_max_connections{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 200+0x9
    alert_rule_test:
      - {eval_time: 4m, alertname: BorealisConnectionsNearLimit, exp_alerts: []}
      - eval_time: 5m
        alertname: BorealisConnectionsNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-0}
            exp_annotations:
              summary: Instance prod/shop-0 uses more than 80% of max_connections.
              runbook: docs/troubleshooting.md#borealisconnectionsnearlimit
  - name: BorealisConnectionsRejected fires for new rejections only
    interval: 1m
    input_series:
      - series: 'borealis_node_connections_rejected_total{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 7+0x4 9+0x10
    alert_rule_test:
      - {eval_time: 4m, alertname: BorealisConnectionsRejected, exp_alerts: []}
      - eval_time: 5m
        alertname: BorealisConnectionsRejected
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-0}
            exp_annotations:
              summary: Instance prod/shop-0 rejected connections because it reached max_connections.
              runbook: docs/troubleshooting.md#borealisconnectionsrejected
      - {eval_time: 12m, alertname: BorealisConnectionsRejected, exp_alerts: []}
  - name: BorealisStatementErrors fires at 10%, but not at 1% or on an almost idle cluster
    interval: 1m
    input_series:
      - series: 'borealis_node_statements_total{namespace="prod", aurora_cluster="shop", pod="shop-0", type="update"}'
        values: 0+600x20
      - series: 'borealis_node_statement_errors_total{namespace="prod", aurora_cluster="shop", pod="shop-0", code="1213"}'
        values: 0+30x20
      - series: 'borealis_node_statement_errors_total{namespace="prod", aurora_cluster="shop", pod="shop-0", code="1205"}'
        values: 0+30x20
      - series: 'borealis_node_statements_total{namespace="prod", aurora_cluster="other", pod="other-0", type="update"}'
        values: 0+600x20
      - series: 'borealis_node_statement_errors_total{namespace="prod", aurora_cluster="other", pod="other-0", code="1213"}'
        values: 0+6x20
      - series: 'borealis_node_statements_total{namespace="prod", aurora_cluster="idle", pod="idle-0", type="select"}'
        values: 0+2x20
      - series: 'borealis_node_statement_errors_total{namespace="prod", aurora_cluster="idle", pod="idle-0", code="1064"}'
        values: 0+1x20
    alert_rule_test:
      - {eval_time: 9m, alertname: BorealisStatementErrors, exp_alerts: []}
      - eval_time: 20m
        alertname: BorealisStatementErrors
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: More than 5% of the statements on cluster prod/shop fail.
              runbook: docs/troubleshooting.md#borealisstatementerrors
  - name: BorealisSlowCommits fires if a tenth of the commits is slow
    interval: 1m
    input_series:
      - series: 'borealis_node_commit_duration_seconds_bucket{namespace="prod", aurora_cluster="shop", pod="shop-0", le="0.5"}'
        values: 0+900x20
      - series: 'borealis_node_commit_duration_seconds_bucket{namespace="prod", aurora_cluster="shop", pod="shop-0", le="1.0"}'
        values: 0+1000x20
      - series: 'borealis_node_commit_duration_seconds_bucket{namespace="prod", aurora_cluster="shop", pod="shop-0", le="+Inf"}'
        values: 0+1000x20
      - series: 'borealis_node_commit_duration_seconds_bucket{namespace="prod", aurora_cluster="other", pod="other-0", le="0.5"}'
        values: 0+995x20
      - series: 'borealis_node_commit_duration_seconds_bucket{namespace="prod", aurora_cluster="other", pod="other-0", le="1.0"}'
        values: 0+1000x20
      - series: 'borealis_node_commit_duration_seconds_bucket{namespace="prod", aurora_cluster="other", pod="other-0", le="+Inf"}'
        values: 0+1000x20
    alert_rule_test:
      - {eval_time: 9m, alertname: BorealisSlowCommits, exp_alerts: []}
      - eval_time: 20m
        alertname: BorealisSlowCommits
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: More than 1% of the commits on cluster prod/shop take longer than 500 ms.
              runbook: docs/troubleshooting.md#borealisslowcommits
  - name: BorealisLongLockWaits fires for long waits, but not for many short ones or for none
    interval: 1m
    input_series:
      - series: 'borealis_node_lock_waits_total{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 0+10x20
      - series: 'borealis_node_lock_wait_seconds_total{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 0+50x20
      - series: 'borealis_node_lock_waits_total{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 0+9000x20
      - series: 'borealis_node_lock_wait_seconds_total{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 0+90x20
      - series: 'borealis_node_lock_waits_total{namespace="prod", aurora_cluster="shop", pod="shop-2"}'
        values: 0+0x20
      - series: 'borealis_node_lock_wait_seconds_total{namespace="prod", aurora_cluster="shop", pod="shop-2"}'
        values: 0+0x20
    alert_rule_test:
      - {eval_time: 9m, alertname: BorealisLongLockWaits, exp_alerts: []}
      - eval_time: 20m
        alertname: BorealisLongLockWaits
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-0}
            exp_annotations:
              summary: The average wait for a row lock on instance prod/shop-0 is longer than one second.
              runbook: docs/troubleshooting.md#borealislonglockwaits
  - name: BorealisReplicationLag fires for lasting lag, but not for a spike
    interval: 1m
    input_series:
      - series: 'borealis_node_replica_lag_seconds{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 2+0x9
      - series: 'borealis_node_replica_lag_seconds{namespace="prod", aurora_cluster="shop", pod="shop-2"}'
        values: 0 9 9 0+0x6
    alert_rule_test:
      - {eval_time: 4m, alertname: BorealisReplicationLag, exp_alerts: []}
      - eval_time: 6m
        alertname: BorealisReplicationLag
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-1}
            exp_annotations:
              summary: Replica prod/shop-1 is more than one second behind the writer.
              runbook: docs/troubleshooting.md#borealisreplicationlag
