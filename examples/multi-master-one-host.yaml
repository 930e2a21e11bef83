# Three writers for an application that takes only one host name. It connects to the Service orders-custom-all, or
# in the playground to port 3309, and its next connection reaches another writer when one fails.
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata:
  name: orders
spec:
  mode: MultiMaster
  instances: 3
  storage:
    nodes: 6
    size: 1Gi
  database: app
  endpoints:
    all: {}  # Routes each new connection to one of the writers that can commit.
  parameters:
    # The application's sessions are spread over the writers. They wait for each other's row locks, as on one MySQL
    # server, instead of failing with error 1213.
    borealis_row_locks: CLUSTER
