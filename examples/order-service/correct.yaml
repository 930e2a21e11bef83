# The order service on all writers of the cluster `orders`. See docs/tutorials/application.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: correct
  labels: {app: order-service}
spec:
  replicas: 1
  strategy: {type: Recreate}  # With one pod at a time, `kubectl logs deployment/correct` is unambiguous.
  selector:
    matchLabels: {app: order-service, variant: correct}
  template:
    metadata:
      labels: {app: order-service, variant: correct}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: order-service
          image: localhost/order-service:dev
          imagePullPolicy: Never  # `kind load` puts the image on the nodes.
          args: [correct]
          # A real application should have its own account instead of the administrator's.
          env:
            - name: DATABASE_WRITERS
              valueFrom: {secretKeyRef: {name: orders-admin, key: writers}}
            - name: DATABASE_USER
              valueFrom: {secretKeyRef: {name: orders-admin, key: username}}
            - name: DATABASE_PASSWORD
              valueFrom: {secretKeyRef: {name: orders-admin, key: password}}
            - name: DATABASE_NAME
              valueFrom: {secretKeyRef: {name: orders-admin, key: database}}
            - name: DATABASE_CA
              valueFrom: {secretKeyRef: {name: orders-admin, key: ca.crt}}
          resources:
            requests: {cpu: 50m, memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: receipts, mountPath: /tmp}
      volumes:
        - {name: receipts, emptyDir: {}}
