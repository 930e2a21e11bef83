apiVersion: v2
name: aurora-cluster
description: A MySQL-compatible cluster that behaves like Amazon Aurora. Requires the borealis-operator chart.
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.29.0-0"
keywords: [mysql, aurora, database]
annotations:
  artifacthub.io/category: database
  artifacthub.io/license: Apache-2.0
