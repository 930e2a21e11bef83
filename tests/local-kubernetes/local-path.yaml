# The local-path provisioner, with the StorageClass that kind has by default. cluster.sh replaces VOLUMES.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: standard, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: rancher.io/local-path
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: local-path, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: local-path}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: local-path, namespace: kube-system}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: local-path-config, namespace: kube-system}
data:
  config.json: '{"nodePathMap": [{"node": "bnode1", "paths": ["VOLUMES"]}]}'
  setup: busybox mkdir -p -m 777 "$VOL_DIR"
  teardown: busybox rm -rf "$VOL_DIR"
  helperPod.yaml: |
    apiVersion: v1
    kind: Pod
    metadata: {name: helper}
    spec: {containers: [{name: helper-pod, image: "localhost/busybox:dev", imagePullPolicy: Never}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: local-path, namespace: kube-system}
spec:
  selector: {matchLabels: {app: local-path}}
  template:
    metadata: {labels: {app: local-path}}
    spec:
      serviceAccountName: local-path
      containers:
      - name: provisioner
        image: localhost/local-path-provisioner:dev
        imagePullPolicy: Never
        args: [start, --namespace=kube-system, --service-account-name=local-path, "--helper-image=localhost/busybox:dev"]
