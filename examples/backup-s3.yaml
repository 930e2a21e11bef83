# A cluster with continuous backup to an S3 bucket. Create the bucket first, and replace the values under `s3`.
#
# On Kubernetes, store the access key in a Secret:
#   kubectl create secret generic store-keys --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
# To use an IAM role on EKS instead, replace secretName with serviceAccountName.
# The playground uses the standard AWS credential chain: export the same two variables, or AWS_PROFILE, before `up`.
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata:
  name: shop
spec:
  mode: SingleMaster
  instances: 3
  storage:
    nodes: 6
    size: 1Gi
  database: app
  backtrackWindow: 24h
  backup:
    snapshots:
      schedule: "0 3 * * *"
      keep: 7
    # How long the bucket keeps the change log for point-in-time recovery.
    retention: 7d
    store:
      s3:
        # Omit the endpoint to use Amazon S3.
        endpoint: https://store.example:9000
        region: eu-west-1
        bucket: backups
        prefix: staging
        secretName: store-keys
