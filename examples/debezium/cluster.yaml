apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata:
  name: shop
spec:
  parameters:
    binlog_format: ROW
    gtid_mode: "ON"
