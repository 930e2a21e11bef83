# Copies the cluster shop to version 8.4. The copy follows shop until you set switchover to 1.
# The cluster needs backtrackWindow and the parameter binlog_format: ROW.
apiVersion: borealis.dev/v1alpha1
kind: AuroraBlueGreen
metadata:
  name: upgrade
spec:
  blue: shop
  green:
    engineVersion: "8.4"
  switchover: 0
