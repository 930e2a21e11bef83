# Tests the order service from inside Kubernetes, with the traffic that it makes. The cluster needs the parameter
# borealis_application_tests. See docs/development/test-command.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: order-service-test
  # In a chart, this makes the Job run with `helm test`.
  annotations: {helm.sh/hook: test}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: test
          image: localhost/borealis:dev  # `make kind` loads this. Elsewhere, name the image that the cluster runs.
          imagePullPolicy: IfNotPresent
          command: [borealis-node, playground, test]
          args:
            - --url=mysql://admin@orders-0:3306/app
            - --url=mysql://admin@orders-1:3306/app
            - --url=mysql://admin@orders-2:3306/app
            - --scenarios=lost-reply,writer-loss,hang
            - --check=(SELECT SUM(100000000 - stock) FROM products) = (SELECT SUM(quantity) FROM orders)
          env:
            - name: MYSQL_PWD
              valueFrom: {secretKeyRef: {name: orders-admin, key: password}}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
