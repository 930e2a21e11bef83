# A cluster with point-in-time recovery and daily snapshots, both stored on the cluster's own disks.
# For a backup that survives the loss of those disks, see backup-s3.yaml.
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata:
  name: shop
spec:
  mode: SingleMaster
  instances: 3
  storage:
    nodes: 6
    size: 1Gi
  database: app
  # You can backtrack or clone the cluster to any point in time within this window.
  backtrackWindow: 24h
  backup:
    snapshots:
      # Every day at 03:00 UTC, in cron format.
      schedule: "0 3 * * *"
      keep: 7
