# Number of operator pods. The elected leader reconciles the clusters. Every operator pod updates the cluster endpoint
# after a failover, so a failover does not have to wait for a leader election.
replicas: 2
# Container image of the operator. New clusters use the same image by default.
image:
  # Repository of the image, which contains both borealis-operator and borealis-node. Required, because no image is
  # published. Example: registry.example.com/borealis
  repository: ""
  # Tag of the image. Defaults to the chart's appVersion.
  tag: ""
  # Image pull policy of the operator's pods and the clusters' pods: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
# Secrets for pulling the operator's image from a private registry. Example: [{name: registry-login}]
imagePullSecrets: []
# Namespace in which the operator manages clusters. If this value is empty, the operator manages all namespaces.
watchNamespace: ""
# DNS domain of the Kubernetes cluster. The operator uses it in the host names of endpoints, Secrets and certificates.
clusterDomain: cluster.local
# Log level or log filter of the operator, such as debug or "info,borealis_operator=debug".
logFilter: ""
# Web console, which shows the live state of each cluster. Users log in with the cluster's administrator credentials.
console:
  # Serve the web console on port 8090 of the operator's pods.
  enabled: true
  # Disable fault injection and SQL statements in the web console.
  readOnly: false
# Amazon RDS API, through which the AWS CLI, the AWS SDKs and Terraform can manage clusters.
aws:
  # Serve the RDS API at the Service borealis-aws, port 4566. Clients sign their requests with the access key in the
  # Secret borealis-aws, which is created in the clusters' namespace.
  enabled: false
  # Namespace of the clusters that the RDS API manages. Defaults to watchNamespace if that is set, otherwise to "default".
  namespace: ""
  # AuroraCluster spec fields for clusters that are created through the RDS API. Example: {storage: {nodes: 3}}
  template: {}
# Installation of the AuroraCluster CustomResourceDefinition (CRD).
crds:
  # Install and upgrade the CRD with this chart. Uninstalling the chart does not delete the CRD.
  create: true
# RBAC permissions of the operator.
rbac:
  # Create the roles and role bindings that the operator needs.
  create: true
# ServiceAccount of the operator's pods.
serviceAccount:
  # Create the operator's ServiceAccount.
  create: true
  # Name of the ServiceAccount. Defaults to the name of the operator's Deployment, or to "default" if
  # serviceAccount.create is false.
  name: ""
  # Annotations to add to the ServiceAccount.
  annotations: {}
# Annotations to add to the operator's pods.
podAnnotations: {}
# Labels to add to the operator's pods.
podLabels: {}
# Security context of the operator's pods and the RDS API pod. If this value is null, the pods run with the user and
# group 65532. Otherwise those IDs have no default, so {} lets OpenShift assign them.
podSecurityContext: null
# Security context of the operator's container and the RDS API container. By default, the container has a read-only root
# filesystem, no capabilities and no privilege escalation. Fields that you do not set keep their defaults.
securityContext: {}
# CPU and memory of each operator pod and of the RDS API pod.
resources:
  # CPU and memory that Kubernetes reserves for each operator pod.
  requests: {cpu: 10m, memory: 32Mi}
  # Resource limits of each operator pod.
  limits: {memory: 256Mi}
# Labels that a Kubernetes node must have to run the operator's pods.
nodeSelector: {}
# Taints that the operator's pods tolerate.
tolerations: []
# Affinity rules of the operator's pods.
affinity: {}
# PodDisruptionBudget of the operator.
podDisruptionBudget:
  # Allow only one operator pod to be evicted at a time. The budget is created only if replicas is 2 or more.
  enabled: true
# Prometheus monitoring of the operator.
serviceMonitor:
  # Create a ServiceMonitor for the operator's pods. Requires the Prometheus Operator.
  enabled: false
  # Labels to add to the ServiceMonitor, so that your Prometheus selects it.
  labels: {}
  # Also create a ServiceMonitor for the pods of every cluster that the operator manages. If you set this value, leave
  # serviceMonitor.enabled off in the aurora-cluster chart, or Prometheus scrapes those pods twice.
  allClusters: false
  # Interval at which Prometheus scrapes the pods.
  interval: 30s
# Alerts for the operator and for all clusters.
prometheusRule:
  # Create a PrometheusRule with the alerts of monitoring/alerts.yaml. Requires the Prometheus Operator.
  enabled: false
  # Labels to add to the PrometheusRule, so that your Prometheus selects it.
  labels: {}
  # Names of the alerts to leave out. Example: [BorealisReplicationLag]
  disabledAlerts: []
# Grafana dashboard for the clusters.
grafanaDashboard:
  # Create a ConfigMap with monitoring/dashboard.json, which Grafana's dashboard sidecar loads.
  enabled: false
  # Namespace of the ConfigMap. Defaults to the namespace of the Helm release.
  namespace: ""
  # Labels to add to the ConfigMap. The ConfigMap has the label grafana_dashboard: "1" unless you override it here.
  labels: {}
  # Annotations to add to the ConfigMap. Example: {grafana_folder: Databases}
  annotations: {}
