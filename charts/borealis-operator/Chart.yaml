apiVersion: v2
name: borealis-operator
description: Kubernetes operator for MySQL-compatible clusters that behave like Amazon Aurora.
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.29.0-0"
keywords: [mysql, aurora, database, operator]
annotations:
  artifacthub.io/category: database
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Basic Install
  artifacthub.io/crds: |
    - kind: AuroraCluster
      version: v1alpha1
      name: auroraclusters.borealis.dev
      displayName: Aurora cluster
      description: A MySQL-compatible cluster that behaves like Amazon Aurora, in single-master or multi-master mode.
    - kind: AuroraSnapshot
      version: v1alpha1
      name: aurorasnapshots.borealis.dev
      displayName: Aurora snapshot
      description: A snapshot of a cluster, taken once.
    - kind: AuroraBacktrack
      version: v1alpha1
      name: aurorabacktracks.borealis.dev
      displayName: Aurora backtrack
      description: A request to rewind a cluster in place, run once.
    - kind: AuroraBlueGreen
      version: v1alpha1
      name: aurorabluegreens.borealis.dev
      displayName: Aurora blue/green deployment
      description: A copy of a cluster that follows it, and takes over its endpoints in a switchover.
