# Name of the AuroraCluster. Defaults to the name of the Helm release.
name: ""
# Cluster mode: SingleMaster (one writer and read replicas) or MultiMaster (every instance accepts writes).
# The mode cannot be changed after the cluster is created.
mode: SingleMaster
# Number of database instances, from 1 to 16.
instances: 3
# Container image of the cluster's pods. Changing the image starts a rolling upgrade. If this value is empty, a new
# cluster uses the operator's image and keeps that image when the operator is upgraded.
image: ""
# Weekly window, in UTC, in which the operator upgrades the cluster automatically.
# Example: {window: "sun:03:00-sun:04:00", autoUpgrade: true}
maintenance: {}
# The major version of Aurora MySQL to behave like: "8.0" (version 3) or "8.4". Empty means 8.0.
engineVersion: ""
# Stop all pods of the cluster and keep its volumes. Set this value to false to start the cluster again.
hibernated: false
# Pause the cluster when it is idle, such as {after: 5m}. Cannot be combined with networkPolicy.enabled.
autoPause: {}
# Reject attempts to delete the cluster or to uninstall this release. Requires Kubernetes 1.30 or later.
deletionProtection: false
# Delete the cluster's volumes, with all data, when you delete the cluster or uninstall this release.
deleteVolumes: false
# Let Helm 3's --wait wait for the cluster, through a pod that is never scheduled. Helm 4 needs no such pod.
waitPod: true
# Retention period for backtrack and point-in-time recovery, such as 90m or 24h. The maximum is 72h.
backtrackWindow: ""
# Scheduled snapshots, continuous backup to an S3 bucket, and VolumeSnapshots. For an IAM role instead of an access key,
# replace secretName with serviceAccountName, the name of an existing ServiceAccount.
# Example: {snapshots: {schedule: "0 3 * * *", keep: 7}, store: {s3: {bucket: backups, secretName: keys}}, retention: 7d}
backup: {}
# Source of a new cluster's initial data: pointInTime or snapshot (another cluster), store (an S3 backup), volumeSnapshot
# or import (a MySQL server). The source cannot be changed after the cluster is created. The list initSQL names scripts
# that run once.
# Example: {pointInTime: {cluster: shop}}
bootstrap: {}
# A MySQL server whose binary log the cluster applies. Single-master mode only.
# Example: {host: mysql.example.org, secretName: source, autoPosition: true}
replication: {}
# Failover priority of each instance, from 0 (promoted first) to 15. Instances that are not listed have tier 1.
# Promotion tiers apply only to single-master mode. Example: {shop-2: 0}
promotionTiers: {}
# Storage nodes and their persistent volumes.
storage:
  # Number of storage nodes: 6 (a write needs 4) or 3 (a write needs 2).
  # The number cannot be changed after the cluster is created.
  nodes: 6
  # Size of each storage node's volume. You can increase the size if the StorageClass allows volume expansion.
  size: 10Gi
  # StorageClass of the volumes. Defaults to the default StorageClass of the Kubernetes cluster.
  # The class cannot be changed after the cluster is created.
  storageClassName: ""
  # Size of the archive volume, which holds the change log and the snapshots if backtrackWindow or backup is set.
  # Defaults to twice storage.size.
  archiveSize: ""
# Name of the database that is created when the cluster first starts. The name cannot be changed afterwards.
database: app
# Additional databases that the operator creates. Example: [{name: reports, characterSet: utf8mb4}]
databases: []
# Accounts that the operator creates and keeps up to date.
# Example: [{name: web, passwordSecretKeyRef: {name: web, key: password}, grants: [{privileges: [SELECT], database: app}]}]
users: []
# Credentials of the database administrator.
credentials:
  # Name of a Secret with the keys username and password. If the Secret does not exist, the operator creates it with a
  # random password. Defaults to the cluster name followed by "-admin".
  secretName: ""
# MySQL server variables to set on every instance. Put integers of 16 or more digits in quotes.
# Example: {max_connections: 500, long_query_time: 0.5}
parameters: {}
# Simulation of Aurora's DNS delay, replica lag, failover time and connection limit. Example: {preset: Aurora}
realism: {}
# Encryption of traffic inside the cluster.
tls:
  # Mutual TLS between the cluster's pods: Required, Preferred or Disabled. If this value is empty, a new cluster uses
  # Required and an existing cluster keeps its setting.
  betweenNodes: ""
# Settings of the Services that expose the cluster's endpoints.
service:
  # Type of the endpoint Services: ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  # Annotations to add to the endpoint Services.
  annotations: {}
  # Fixed node ports by endpoint, for the types NodePort and LoadBalancer. Example: {shop-cluster: 30306}
  nodePorts: {}
# Custom endpoints, each of which routes to a subset of the instances. Example: {reports: {instances: [shop-2]}}
endpoints: {}
# Settings of the instance pods: resources, nodeSelector, tolerations, affinity, topologySpreadConstraints,
# priorityClassName, imagePullSecrets, serviceAccountName, labels, annotations, podSecurityContext, securityContext, env,
# volumes, volumeMounts and sidecars. Example for OpenShift: {podSecurityContext: {}}
instanceTemplate: {}
# Settings of the storage node pods and the archive pod, with the same fields as instanceTemplate.
storageTemplate: {}
# NetworkPolicy that restricts incoming connections to the cluster's pods.
networkPolicy:
  # Create the NetworkPolicy. The policy admits only Borealis's own pods and the peers in networkPolicy.clients and
  # networkPolicy.monitors.
  enabled: false
  # NetworkPolicy peers that may connect to the MySQL port (3306). Defaults to all pods in the cluster's namespace.
  clients: []
  # NetworkPolicy peers that may connect to the HTTP port (8080), which serves status and metrics. The list must include
  # the operator. Add Prometheus to the list if you enable serviceMonitor.
  monitors:
    - namespaceSelector: {}
      podSelector: {matchLabels: {app.kubernetes.io/name: borealis-operator}}
# Prometheus monitoring of the cluster's pods.
serviceMonitor:
  # Create a ServiceMonitor for the cluster's pods. Requires the Prometheus Operator.
  enabled: false
  # Labels to add to the ServiceMonitor, so that your Prometheus selects it.
  labels: {}
  # Interval at which Prometheus scrapes the cluster's pods.
  interval: 30s
