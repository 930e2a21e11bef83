# A kind cluster with one worker in each of three availability zones.
# Usage: kind create cluster --name borealis --config examples/kind/three-zones.yaml
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
nodes:
  - role: control-plane
  - role: worker
    labels: {topology.kubernetes.io/zone: zone-1}
  - role: worker
    labels: {topology.kubernetes.io/zone: zone-2}
  - role: worker
    labels: {topology.kubernetes.io/zone: zone-3}
