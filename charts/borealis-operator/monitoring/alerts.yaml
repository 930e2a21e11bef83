# Prometheus alerts for the Borealis operator and its clusters. The chart wraps this file in a PrometheusRule, and
# Prometheus can also load it as a rule file. docs/operations/monitoring.md lists the labels that the series must have.
#
# Alerts that describe a missing pod exclude the phases in which a cluster is starting or is stopped on purpose.
# Expressions aggregate the operator's pod label away, because that label changes with the leader.
groups:
  - name: borealis-availability
    rules:
      # The instances' own view keeps this alert and the next one working while the operator is down.
      - alert: BorealisQuorumLost
        expr: |
          (
            max by (namespace, aurora_cluster) (borealis_operator_cluster_storage_nodes_voting)
              < max by (namespace, aurora_cluster) (borealis_operator_cluster_write_quorum)
            or max by (namespace, aurora_cluster) (borealis_node_storage_nodes_connected)
              < max by (namespace, aurora_cluster) (borealis_node_write_quorum)
          )
          unless on (namespace, aurora_cluster) borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Hibernated|Backtracking"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} cannot commit writes, because it has lost its storage quorum.
          runbook: docs/troubleshooting.md#borealisquorumlost
      - alert: BorealisNoWriter
        expr: |
          (
            max by (namespace, aurora_cluster) (borealis_operator_cluster_condition{type="WriterAvailable"}) == 0
            or max by (namespace, aurora_cluster) (borealis_node_writer) == 0
          )
          unless on (namespace, aurora_cluster) borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Hibernated|AutoPaused|Resuming|Backtracking|QuorumLost"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No instance of cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} accepts writes.
          runbook: docs/troubleshooting.md#borealisnowriter
      - alert: BorealisStorageDegraded
        expr: |
          max by (namespace, aurora_cluster) (borealis_operator_cluster_storage_nodes_voting)
            < max by (namespace, aurora_cluster) (borealis_operator_cluster_storage_nodes_desired)
          unless on (namespace, aurora_cluster) borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Hibernated|Backtracking|QuorumLost"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A storage node of cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} is unavailable.
          runbook: docs/troubleshooting.md#borealisstoragedegraded
      - alert: BorealisInstancesUnavailable
        expr: |
          max by (namespace, aurora_cluster) (borealis_operator_cluster_instances_ready)
            < max by (namespace, aurora_cluster) (borealis_operator_cluster_instances_desired)
          unless on (namespace, aurora_cluster) borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Hibernated|AutoPaused|Resuming|Backtracking|QuorumLost"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An instance of cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} is not ready.
          runbook: docs/troubleshooting.md#borealisinstancesunavailable
      - alert: BorealisClusterStuck
        expr: |
          max by (namespace, aurora_cluster, phase) (
            borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Backtracking|Invalid"}
          )
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} has been in the phase {{ $labels.phase }} for 30 minutes.
          runbook: docs/troubleshooting.md#borealisclusterstuck
      - alert: BorealisUpdateBlocked
        expr: |
          max by (namespace, aurora_cluster, reason) (
            borealis_operator_cluster_condition{reason=~"Stalled|ParametersRefused|GrowthRefused"}
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A change to cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} cannot be applied ({{ $labels.reason }}).
          runbook: docs/troubleshooting.md#borealisupdateblocked
      - alert: BorealisUnplannedFailover
        expr: |
          time() - max by (namespace, aurora_cluster) (
            borealis_operator_cluster_last_failover_time_seconds{reason=~"Disconnected|Silent"}
          ) < 600
        labels: {severity: warning}
        annotations:
          summary: The writer of cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} failed unexpectedly and was replaced.
          runbook: docs/troubleshooting.md#borealisunplannedfailover
  - name: borealis-workload
    rules:
      - alert: BorealisConnectionsNearLimit
        expr: |
          max by (namespace, aurora_cluster, pod) (borealis_node_client_connections / borealis_node_max_connections) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Instance {{ $labels.namespace }}/{{ $labels.pod }} uses more than 80% of max_connections.
          runbook: docs/troubleshooting.md#borealisconnectionsnearlimit
      - alert: BorealisConnectionsRejected
        expr: |
          sum by (namespace, aurora_cluster, pod) (increase(borealis_node_connections_rejected_total[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Instance {{ $labels.namespace }}/{{ $labels.pod }} rejected connections because it reached max_connections.
          runbook: docs/troubleshooting.md#borealisconnectionsrejected
      - alert: BorealisStatementErrors
        expr: |
          sum by (namespace, aurora_cluster) (rate(borealis_node_statement_errors_total[5m]))
            / sum by (namespace, aurora_cluster) (rate(borealis_node_statements_total[5m])) > 0.05
          and sum by (namespace, aurora_cluster) (rate(borealis_node_statements_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 5% of the statements on cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} fail.
          runbook: docs/troubleshooting.md#borealisstatementerrors
      - alert: BorealisSlowCommits
        expr: |
          histogram_quantile(
            0.99,
            sum by (namespace, aurora_cluster, le) (rate(borealis_node_commit_duration_seconds_bucket[5m]))
          ) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of the commits on cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} take longer than 500 ms.
          runbook: docs/troubleshooting.md#borealisslowcommits
      - alert: BorealisLongLockWaits
        expr: |
          sum by (namespace, aurora_cluster, pod) (rate(borealis_node_lock_wait_seconds_total[5m]))
            / sum by (namespace, aurora_cluster, pod) (rate(borealis_node_lock_waits_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The average wait for a row lock on instance {{ $labels.namespace }}/{{ $labels.pod }} is longer than one second.
          runbook: docs/troubleshooting.md#borealislonglockwaits
      - alert: BorealisReplicationLag
        expr: |
          max by (namespace, aurora_cluster, pod) (borealis_node_replica_lag_seconds) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.namespace }}/{{ $labels.pod }} is more than one second behind the writer.
          runbook: docs/troubleshooting.md#borealisreplicationlag
  - name: borealis-storage
    rules:
      - alert: BorealisDiskSpaceLow
        expr: |
          max by (namespace, aurora_cluster, pod) (borealis_node_disk_available_bytes / borealis_node_disk_size_bytes) < 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The volume of {{ $labels.namespace }}/{{ $labels.pod }} has less than 20% free space.
          runbook: docs/troubleshooting.md#borealisdiskspacelow
      - alert: BorealisDiskFull
        expr: |
          max by (namespace, aurora_cluster, pod) (borealis_node_disk_available_bytes / borealis_node_disk_size_bytes) < 0.05
          or max by (namespace, aurora_cluster, pod) (borealis_node_rows_waiting) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The volume of {{ $labels.namespace }}/{{ $labels.pod }} is full or has less than 5% free space.
          runbook: docs/troubleshooting.md#borealisdiskfull
      - alert: BorealisDataDamaged
        expr: |
          sum by (namespace, aurora_cluster, pod) (
            increase(borealis_node_scrub_tables_damaged_total[1h]) > 0
            or increase(borealis_node_scrub_log_damaged_total[1h]) > 0
            or increase(borealis_node_scrub_ranges_wrong_total[1h]) > 0
          )
        labels: {severity: warning}
        annotations:
          summary: Storage node {{ $labels.namespace }}/{{ $labels.pod }} found damaged data on its disk.
          runbook: docs/troubleshooting.md#borealisdatadamaged
      - alert: BorealisArchiveBehind
        expr: |
          (
            time() - max by (namespace, aurora_cluster) (borealis_node_latest_restorable_time_seconds > 0) > 300
            or max by (namespace, aurora_cluster) (borealis_operator_cluster_condition{type="Backtrack"}) == 0
          )
          unless on (namespace, aurora_cluster) borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Hibernated|Backtracking"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Recent writes to cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} are not being archived.
          runbook: docs/troubleshooting.md#borealisarchivebehind
      - alert: BorealisBackupBehind
        expr: |
          (
            time() - max by (namespace, aurora_cluster) (borealis_operator_cluster_latest_backup_time_seconds) > 600
            or max by (namespace, aurora_cluster) (borealis_operator_cluster_condition{type="Backup"}) == 0
          )
          unless on (namespace, aurora_cluster) borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Hibernated|Backtracking"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Recent writes to cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} are not in its backup in object storage.
          runbook: docs/troubleshooting.md#borealisbackupbehind
      - alert: BorealisSnapshotsFailing
        expr: |
          max by (namespace, aurora_cluster) (borealis_operator_cluster_condition{type="Snapshots"}) == 0
          unless on (namespace, aurora_cluster) borealis_operator_cluster_phase{phase=~"Creating|Hibernating|Hibernated|Backtracking"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A requested or scheduled snapshot of cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }} is overdue.
          runbook: docs/troubleshooting.md#borealissnapshotsfailing
  - name: borealis-operator
    rules:
      - alert: BorealisOperatorHasNoLeader
        expr: |
          max by (namespace) (borealis_operator_leader) == 0 or absent(borealis_operator_leader)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No Borealis operator is reconciling clusters, or Prometheus does not scrape the operator.
          runbook: docs/troubleshooting.md#borealisoperatorhasnoleader
      - alert: BorealisReconcileFailing
        expr: |
          sum by (namespace) (increase(borealis_operator_reconcile_failures_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The Borealis operator in the namespace {{ $labels.namespace }} keeps failing to reconcile a cluster.
          runbook: docs/troubleshooting.md#borealisreconcilefailing
      - alert: BorealisMetricsMissing
        expr: |
          max by (namespace, aurora_cluster) (borealis_operator_cluster_ready) == 1
          unless on (namespace, aurora_cluster) borealis_node_ready
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Prometheus does not scrape the pods of cluster {{ $labels.namespace }}/{{ $labels.aurora_cluster }}, so most alerts cannot fire for it.
          runbook: docs/troubleshooting.md#borealismetricsmissing
