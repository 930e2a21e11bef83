# Tests of the alert group borealis-storage, for `promtool test rules`. Series have one sample per minute.
rule_files: [alerts.yaml]
tests:
  - name: BorealisDiskSpaceLow fires below 20%
    interval: 1m
    input_series:
      - series: 'borealis_node_disk_available_bytes{namespace="prod", aurora_cluster="shop", pod="shop-storage-0"}'
        values: 19+0x9
      - series: 'borealis_node_disk_size_bytes{namespace="prod", aurora_cluster="shop", pod="shop-storage-0"}'
        values: 100+0x9
      - series: 'borealis_node_disk_available_bytes{namespace="prod", aurora_cluster="shop", pod="shop-storage-1"}'
        values: 21+0x9
      - series: 'borealis_node_disk_size_bytes{namespace="prod", aurora_cluster="shop", pod="shop-storage-1"}'
        values: 100+0x9
    alert_rule_test:
      - {eval_time: 4m, alertname: BorealisDiskSpaceLow, exp_alerts: []}
      - eval_time: 5m
        alertname: BorealisDiskSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-storage-0}
            exp_annotations:
              summary: The volume of prod/shop-storage-0 has less than 20% free space.
              runbook: docs/troubleshooting.md#borealisdiskspacelow
  - name: BorealisDiskFull fires below 5%
    interval: 1m
    input_series:
      - series: 'borealis_node_disk_available_bytes{namespace="prod", aurora_cluster="shop", pod="shop-storage-0"}'
        values: 6 6 4+0x3
      - series: 'borealis_node_disk_size_bytes{namespace="prod", aurora_cluster="shop", pod="shop-storage-0"}'
        values: 100+0x5
    alert_rule_test:
      - {eval_time: 1m, alertname: BorealisDiskFull, exp_alerts: []}
      - eval_time: 3m
        alertname: BorealisDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, namespace: prod, aurora_cluster: shop, pod: shop-storage-0}
            exp_annotations:
              summary: The volume of prod/shop-storage-0 is full or has less than 5% free space.
              runbook: docs/troubleshooting.md#borealisdiskfull
  - name: BorealisDiskFull fires if a storage node waits for disk space
    interval: 1m
    input_series:
      - series: 'borealis_node_rows_waiting{namespace="prod", aurora_cluster="shop", pod="shop-storage-0"}'
        values: 0 0 1+0x3
    alert_rule_test:
      - {eval_time: 1m, alertname: BorealisDiskFull, exp_alerts: []}
      - eval_time: 3m
        alertname: BorealisDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, namespace: prod, aurora_cluster: shop, pod: shop-storage-0}
            exp_annotations:
              summary: The volume of prod/shop-storage-0 is full or has less than 5% free space.
              runbook: docs/troubleshooting.md#borealisdiskfull
  - name: BorealisDataDamaged fires for an hour after each kind of damage
    interval: 1m
    input_series:
      - series: 'borealis_node_scrub_tables_damaged_total{namespace="prod", aurora_cluster="shop", pod="shop-storage-0"}'
        values: 0+0x4 1+0x70
      - series: 'borealis_node_scrub_log_damaged_total{namespace="prod", aurora_cluster="shop", pod="shop-storage-1"}'
        values: 0+0x4 1+0x70
      - series: 'borealis_node_scrub_ranges_wrong_total{namespace="prod", aurora_cluster="shop", pod="shop-storage-2"}'
        values: 0+0x4 1+0x70
    alert_rule_test:
      - {eval_time: 4m, alertname: BorealisDataDamaged, exp_alerts: []}
      - eval_time: 6m
        alertname: BorealisDataDamaged
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-storage-0}
            exp_annotations:
              summary: Storage node prod/shop-storage-0 found damaged data on its disk.
              runbook: docs/troubleshooting.md#borealisdatadamaged
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-storage-1}
            exp_annotations:
              summary: Storage node prod/shop-storage-1 found damaged data on its disk.
              runbook: docs/troubleshooting.md#borealisdatadamaged
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop, pod: shop-storage-2}
            exp_annotations:
              summary: Storage node prod/shop-storage-2 found damaged data on its disk.
              runbook: docs/troubleshooting.md#borealisdatadamaged
      - {eval_time: 70m, alertname: BorealisDataDamaged, exp_alerts: []}
  - name: BorealisArchiveBehind fires if the latest restorable time stops
    interval: 1m
    input_series:
      - series: 'borealis_node_latest_restorable_time_seconds{namespace="prod", aurora_cluster="shop", pod="shop-storage-log-0"}'
        values: 1+0x20
      - series: 'borealis_node_latest_restorable_time_seconds{namespace="prod", aurora_cluster="other", pod="other-storage-log-0"}'
        values: 1+60x20
    alert_rule_test:
      - {eval_time: 15m, alertname: BorealisArchiveBehind, exp_alerts: []}
      - eval_time: 16m
        alertname: BorealisArchiveBehind
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Recent writes to cluster prod/shop are not being archived.
              runbook: docs/troubleshooting.md#borealisarchivebehind
  - name: BorealisArchiveBehind fires if the archive is down, unless the cluster is hibernated
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="Backtrack"}'
        values: 0+0x15
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="idle", type="Backtrack"}'
        values: 0+0x15
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="idle", phase="Hibernated"}'
        values: 1+0x15
    alert_rule_test:
      - {eval_time: 9m, alertname: BorealisArchiveBehind, exp_alerts: []}
      - eval_time: 10m
        alertname: BorealisArchiveBehind
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Recent writes to cluster prod/shop are not being archived.
              runbook: docs/troubleshooting.md#borealisarchivebehind
  - name: BorealisBackupBehind fires if the backup stops, unless the cluster is hibernated
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_latest_backup_time_seconds{namespace="prod", aurora_cluster="shop"}'
        values: 1+0x30
      - series: 'borealis_operator_cluster_latest_backup_time_seconds{namespace="prod", aurora_cluster="other"}'
        values: 1+60x30
      - series: 'borealis_operator_cluster_latest_backup_time_seconds{namespace="prod", aurora_cluster="idle"}'
        values: 1+0x30
      - series: 'borealis_operator_cluster_phase{namespace="prod", aurora_cluster="idle", phase="Hibernated"}'
        values: 1+0x30
    alert_rule_test:
      - {eval_time: 25m, alertname: BorealisBackupBehind, exp_alerts: []}
      - eval_time: 26m
        alertname: BorealisBackupBehind
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Recent writes to cluster prod/shop are not in its backup in object storage.
              runbook: docs/troubleshooting.md#borealisbackupbehind
  - name: BorealisBackupBehind fires if no upload has ever succeeded
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="Backup", reason="StoreTrouble"}'
        values: 0+0x20
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="other", type="Backup", reason="Stored"}'
        values: 1+0x20
    alert_rule_test:
      - {eval_time: 14m, alertname: BorealisBackupBehind, exp_alerts: []}
      - eval_time: 15m
        alertname: BorealisBackupBehind
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: Recent writes to cluster prod/shop are not in its backup in object storage.
              runbook: docs/troubleshooting.md#borealisbackupbehind
  - name: BorealisSnapshotsFailing fires after 30 minutes, also if the reason changes
    interval: 1m
    input_series:
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="Snapshots", reason="SnapshotInTheMaking"}'
        values: 0+0x9 stale
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="shop", type="Snapshots", reason="SnapshotTrouble"}'
        values: _x10 0+0x25
      - series: 'borealis_operator_cluster_condition{namespace="prod", aurora_cluster="other", type="Snapshots", reason="Kept"}'
        values: 1+0x35
    alert_rule_test:
      - {eval_time: 29m, alertname: BorealisSnapshotsFailing, exp_alerts: []}
      - eval_time: 30m
        alertname: BorealisSnapshotsFailing
        exp_alerts:
          - exp_labels: {severity: warning, namespace: prod, aurora_cluster: shop}
            exp_annotations:
              summary: A requested or scheduled snapshot of cluster prod/shop is overdue.
              runbook: docs/troubleshooting.md#borealissnapshotsfailing
