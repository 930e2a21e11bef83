# A cluster that follows the binary log of a MySQL server. Load a dump first, and copy its position here.
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata:
  name: shop
spec:
  replication:
    host: mysql.example.org
    # A Secret with the keys username and password, and optionally ca.crt.
    secretName: source
    logFile: binlog.000042
    logPosition: 157
