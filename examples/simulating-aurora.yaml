# A cluster with Aurora's failover time, stale DNS, replica lag and connection limit.
# See docs/development/simulating-aurora.md for the values of the preset.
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
  realism:
    preset: Aurora
    # Fields that you set explicitly override the preset.
    staleEndpointSeconds: 10
