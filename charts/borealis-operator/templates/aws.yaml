{{- $aws := include "operator.aws" . | fromYaml }}
{{- if $aws.enabled }}
{{- $clusters := $aws.namespace | default .Values.watchNamespace | default "default" }}
{{- if and .Values.watchNamespace (ne $clusters .Values.watchNamespace) }}
{{- fail (printf "aws.namespace (%s) must equal watchNamespace (%s), because the operator manages only that namespace" $clusters .Values.watchNamespace) }}
{{- end }}
{{- with $aws.template.parameters }}
{{- $_ := set $aws.template "parameters" (include "operator.parameters" . | fromJson) }}
{{- end }}
# The RDS API runs in a single pod, so that actions are executed one at a time.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: borealis-aws
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.aws.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "operator.aws.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- include "operator.aws.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: borealis-aws
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {{- include "operator.podSecurityContext" . | nindent 8 }}
      containers:
        - name: aws
          image: {{ include "operator.image" . }}
          imagePullPolicy: {{ include "operator.imagePullPolicy" . }}
          command: [borealis-operator, aws]
          env:
            - {name: BOREALIS_AWS_NAMESPACE, value: {{ $clusters | quote }}}
            - {name: BOREALIS_AWS_ENDPOINT, value: {{ printf "http://borealis-aws.%s:4566" .Release.Namespace | quote }}}
            - {name: BOREALIS_AWS_TEMPLATE, value: {{ $aws.template | toJson | quote }}}
            - {name: BOREALIS_CLUSTER_DOMAIN, value: {{ .Values.clusterDomain | default "cluster.local" | quote }}}
            {{- with .Values.logFilter }}
            - {name: BOREALIS_LOG, value: {{ . | quote }}}
            {{- end }}
          ports:
            - {name: aws, containerPort: 4566, protocol: TCP}
          readinessProbe:
            tcpSocket: {port: aws}
            periodSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "operator.securityContext" . | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: borealis-aws
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.aws.labels" . | nindent 4 }}
spec:
  selector: {{- include "operator.aws.selector" . | nindent 4 }}
  ports:
    - {name: aws, port: 4566, targetPort: aws}
{{- if .Values.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: borealis-aws
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.aws.labels" . | nindent 4 }}
{{- end }}
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: borealis-aws
  namespace: {{ $clusters }}
  labels: {{- include "operator.aws.labels" . | nindent 4 }}
rules:
  - apiGroups: [borealis.dev]
    resources: [auroraclusters]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, delete]            # delete: to restart an instance
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [deletecollection]               # DeleteDBCluster deletes the data too, as on Aurora
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch]             # administrator passwords, the access key, Secrets Manager secrets
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, create, patch]             # tags, parameter groups, events
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: borealis-aws
  namespace: {{ $clusters }}
  labels: {{- include "operator.aws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: borealis-aws
subjects:
  - kind: ServiceAccount
    name: borealis-aws
    namespace: {{ .Release.Namespace }}
{{- end }}
{{- end }}
