# Name of the cluster; the release's name where empty.
name: ""
# SingleMaster: one writer and replicas. MultiMaster: every instance reads and writes. Cannot change.
mode: SingleMaster
# 1 to 16.
instances: 3
# Of the pods; a change upgrades the cluster. The operator's own at the beginning, and kept from then on, where empty.
image: ""
# Such as {window: "sun:03:00-sun:04:00", autoUpgrade: true}: the operator upgrades the cluster by itself.
maintenance: {}
# Nothing runs, and the volumes stay.
hibernated: false
# The cluster cannot be deleted, nor this release uninstalled, until it is false. Needs Kubernetes 1.30.
deletionProtection: false
# How far back in time the cluster can go, and others can begin from it: up to 72h, such as 24h.
backtrackWindow: ""
# Such as {snapshots: {schedule: "0 3 * * *", keep: 7}}, and {store: {s3: {bucket: backups, secretName: keys}}, retention: 7d}: a
# copy of the history, from which the cluster comes back when all its disks are lost. {volumeSnapshots: {className: …}}: the volumes'
# storage keeps snapshots, too.
backup: {}
# Such as {pointInTime: {cluster: shop}}: begins with the rows of another cluster; {store: {time: …}}: with what a store has;
# {volumeSnapshot: NAME}. Cannot change.
bootstrap: {}
# By instance name, 0 (first) to 15; 1 for those not named. Single-master mode only.
promotionTiers: {}
storage:
  # 6 or 3. Cannot change.
  nodes: 6
  # Of each storage node. It can grow, where the storage class lets volumes grow.
  size: 10Gi
  # The Kubernetes cluster's default where empty. Cannot change.
  storageClassName: ""
  # Of the volume with the history that backtrackWindow or backup asks for; twice the size where empty.
  archiveSize: ""
# Created at first start. Cannot change.
database: app
credentials:
  # A Secret with the keys username and password; made with a random password where there is none.
  # The cluster's name and "-admin" where empty.
  secretName: ""
# Server variables.
parameters: {}
# Such as {preset: Aurora}: endpoints, replicas, failovers and limits of connections are as on Aurora.
realism: {}
tls:
  # Between the pods: Required, Preferred or Disabled. Where empty a new cluster has Required, and one that is there stays as it is.
  betweenNodes: ""
service:
  # Of the endpoints: ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  annotations: {}
# Such as {reports: {instances: [shop-2]}}: endpoints that lead to some of the instances.
endpoints: {}
# resources, nodeSelector, tolerations, affinity, topologySpreadConstraints, priorityClassName, imagePullSecrets,
# serviceAccountName, labels and annotations of the pods.
instanceTemplate: {}
storageTemplate: {}
networkPolicy:
  # Storage nodes are reached by the cluster's own pods only; instances by those, by the operator and by whom is listed.
  enabled: false
  # Peers (as in a NetworkPolicy) that may connect with MySQL's protocol; pods of the namespace where empty.
  clients: []
  # Peers that may use the HTTP interface: the operator must be among them, and Prometheus.
  monitors:
    - namespaceSelector: {}
      podSelector: {matchLabels: {app.kubernetes.io/name: borealis-operator}}
serviceMonitor:
  # Needs the Prometheus operator.
  enabled: false
  labels: {}
  interval: 30s
