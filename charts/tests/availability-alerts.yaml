# Tests of the alert group borealis-availability, for `promtool test rules`. Series have one sample per minute.
rule_files: [alerts.yaml]
tests:
  - name: BorealisQuorumLost fires a minute after the operator reports the loss, and resolves
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_storage_nodes_voting{namespace="prod", aurora_cluster="shop"}'
        values: 4 3+0x4 4
      - series: 'borealis_operator_cluster_write_quorum{namespace="prod", aurora_cluster="shop"}'
        values: 4+0x6
    alert_rule_test:
      - {eval_time: 0m, alertname: BorealisQuorumLost, exp_alerts: []}
      - {eval_time: 1m, alertname: BorealisQuorumLost, exp_alerts: []}
      - eval_time: 2m
        alertname: BorealisQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Cluster prod/shop cannot commit writes, because it has lost its storage quorum.
              runbook: docs/troubleshooting.md#borealisquorumlost
      - {eval_time: 6m, alertname: BorealisQuorumLost, exp_alerts: []}
  - name: BorealisQuorumLost fires without the operator once no instance reaches a quorum
    interval: 1m
    input_series:
      - series: 'borealis_node_storage_nodes_connected{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 1+0x9
      - series: 'borealis_node_write_quorum{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 2+0x9
      - series: 'borealis_node_storage_nodes_connected{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 2+0x4 1+0x4
      - series: 'borealis_node_write_quorum{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 2+0x9
    alert_rule_test:
      - {eval_time: 4m, alertname: BorealisQuorumLost, exp_alerts: []}
      - eval_time: 6m
        alertname: BorealisQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Cluster prod/shop cannot commit writes, because it has lost its storage quorum.
              runbook: docs/troubleshooting.md#borealisquorumlost
  - name: BorealisQuorumLost ignores a hibernated cluster, but not its neighbour
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_storage_nodes_voting{namespace="prod", aurora_cluster="idle"}'
        values: 0+0x5
      - series: 'borealis_operator_cluster_write_quorum{namespace="prod", aurora_cluster="idle"}'
        values: 2+0x5
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="idle", phase="Hibernated"}'
        values: 1+0x5
      - series: 'borealis_operator_cluster_storage_nodes_voting{namespace="prod", aurora_cluster="shop"}'
        values: 0+0x5
      - series: 'borealis_operator_cluster_write_quorum{namespace="prod", aurora_cluster="shop"}'
        values: 2+0x5
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="shop", phase="QuorumLost"}'
        values: 1+0x5
    alert_rule_test:
      - eval_time: 5m
        alertname: BorealisQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Cluster prod/shop cannot commit writes, because it has lost its storage quorum.
              runbook: docs/troubleshooting.md#borealisquorumlost
  - name: BorealisNoWriter ignores a short failover and fires for a long one
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="WriterAvailable"}'
        values: 1 0 1 0+0x3
    alert_rule_test:
      - {eval_time: 1m, alertname: BorealisNoWriter, exp_alerts: []}
      - {eval_time: 2m, alertname: BorealisNoWriter, exp_alerts: []}
      - eval_time: 4m
        alertname: BorealisNoWriter
        exp_alerts:
          - exp_labels: {severity: critical, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: No instance of cluster prod/shop accepts writes.
              runbook: docs/troubleshooting.md#borealisnowriter
  - name: BorealisNoWriter fires without the operator
    interval: 1m
    input_series:
      - series: 'borealis_node_writer{namespace="prod", aurora_cluster="shop", pod="shop-0"}'
        values: 1 1 0+0x3
      - series: 'borealis_node_writer{namespace="prod", aurora_cluster="shop", pod="shop-1"}'
        values: 0+0x5
    alert_rule_test:
      - {eval_time: 1m, alertname: BorealisNoWriter, exp_alerts: []}
      - eval_time: 3m
        alertname: BorealisNoWriter
        exp_alerts:
          - exp_labels: {severity: critical, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: No instance of cluster prod/shop accepts writes.
              runbook: docs/troubleshooting.md#borealisnowriter
  - name: BorealisNoWriter leaves a lost quorum to its own alert
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="WriterAvailable"}'
        values: 0+0x5
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="shop", phase="QuorumLost"}'
        values: 1+0x5
    alert_rule_test:
      - {eval_time: 5m, alertname: BorealisNoWriter, exp_alerts: []}
  - name: BorealisStorageDegraded fires after ten minutes
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_storage_nodes_voting{namespace="prod", aurora_cluster="shop"}'
        values: 6 5+0x15
      - series: 'borealis_operator_cluster_storage_nodes_desired{namespace="prod", aurora_cluster="shop"}'
        values: 6+0x16
      - series: 'borealis_operator_cluster_storage_nodes_voting{namespace="prod", aurora_cluster="small"}'
        values: 3+0x16
      - series: 'borealis_operator_cluster_storage_nodes_desired{namespace="prod", aurora_cluster="small"}'
        values: 3+0x16
    alert_rule_test:
      - {eval_time: 10m, alertname: BorealisStorageDegraded, exp_alerts: []}
      - eval_time: 11m
        alertname: BorealisStorageDegraded
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: A storage node of cluster prod/shop is unavailable.
              runbook: docs/troubleshooting.md#borealisstoragedegraded
  - name: BorealisInstancesUnavailable fires after ten minutes, unless the cluster is hibernated
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_instances_ready{namespace="prod", aurora_cluster="shop"}'
        values: 3 2+0x15
      - series: 'borealis_operator_cluster_instances_desired{namespace="prod", aurora_cluster="shop"}'
        values: 3+0x16
      - series: 'borealis_operator_cluster_instances_ready{namespace="prod", aurora_cluster="idle"}'
        values: 0+0x16
      - series: 'borealis_operator_cluster_instances_desired{namespace="prod", aurora_cluster="idle"}'
        values: 3+0x16
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="idle", phase="Hibernated"}'
        values: 1+0x16
    alert_rule_test:
      - {eval_time: 10m, alertname: BorealisInstancesUnavailable, exp_alerts: []}
      - eval_time: 11m
        alertname: BorealisInstancesUnavailable
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: An instance of cluster prod/shop is not ready.
              runbook: docs/troubleshooting.md#borealisinstancesunavailable
  - name: BorealisClusterStuck fires for Creating, but not for Hibernated
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="shop", phase="Creating"}'
        values: 1+0x35
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="idle", phase="Hibernated"}'
        values: 1+0x35
    alert_rule_test:
      - {eval_time: 29m, alertname: BorealisClusterStuck, exp_alerts: []}
      - eval_time: 30m
        alertname: BorealisClusterStuck
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, phase: Creating}
            exp_annotations:
              summary: Cluster prod/shop has been in the phase Creating for 30 minutes.
              runbook: docs/troubleshooting.md#borealisclusterstuck
  - name: BorealisUpdateBlocked fires for refused parameters, but not for a rolling update
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="Updating", reason="ParametersRefused"}'
        values: 0+0x15
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="other", type="Updating", reason="Replacing"}'
        values: 1+0x15
    alert_rule_test:
      - {eval_time: 9m, alertname: BorealisUpdateBlocked, exp_alerts: []}
      - eval_time: 10m
        alertname: BorealisUpdateBlocked
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, reason: ParametersRefused}
            exp_annotations:
              summary: A change to cluster prod/shop cannot be applied (ParametersRefused).
              runbook: docs/troubleshooting.md#borealisupdateblocked
  - name: BorealisUnplannedFailover fires for ten minutes after a crash, but not after a switchover
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_last_failover_time_seconds{namespace="prod", aurora_cluster="shop", reason="Disconnected"}'
        values: _ 60+0x15
      - series: 'borealis_operator_cluster_last_failover_time_seconds{namespace="prod", aurora_cluster="other", reason="Resigned"}'
        values: _ 60+0x15
    alert_rule_test:
      - {eval_time: 0m, alertname: BorealisUnplannedFailover, exp_alerts: []}
      - eval_time: 2m
        alertname: BorealisUnplannedFailover
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: The writer of cluster prod/shop failed unexpectedly and was replaced.
              runbook: docs/troubleshooting.md#borealisunplannedfailover
      - {eval_time: 12m, alertname: BorealisUnplannedFailover, exp_alerts: []}
  - name: A paused cluster raises no alert about its instances
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="WriterAvailable"}'
        values: 0+0x30
      - series: 'borealis_operator_cluster_instances_ready{namespace="prod", aurora_cluster="shop"}'
        values: 0+0x30
      - series: 'borealis_operator_cluster_instances_desired{namespace="prod", aurora_cluster="shop"}'
        values: 3+0x30
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="shop", phase="AutoPaused"}'
        values: 1+0x30
    alert_rule_test:
      - {eval_time: 30m, alertname: BorealisNoWriter, exp_alerts: []}
      - {eval_time: 30m, alertname: BorealisInstancesUnavailable, exp_alerts: []}
