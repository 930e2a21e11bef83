{{- include "operator.alone" . }}
{{- $console := include "operator.console" . | fromYaml }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- include "operator.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "operator.serviceAccount" . }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {{- include "operator.podSecurityContext" . | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "operator.image" . }}
          imagePullPolicy: {{ include "operator.imagePullPolicy" . }}
          command: [borealis-operator, run]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: BOREALIS_IMAGE, value: {{ include "operator.image" . | quote }}}
            - {name: BOREALIS_IMAGE_PULL_POLICY, value: {{ .Values.image.pullPolicy }}}
            {{- with .Values.watchNamespace }}
            - {name: BOREALIS_WATCH_NAMESPACE, value: {{ . | quote }}}
            {{- end }}
            {{- if $console.enabled }}
            - {name: BOREALIS_CONSOLE, value: "0.0.0.0:8090"}
            - {name: BOREALIS_CONSOLE_READ_ONLY, value: {{ $console.readOnly | quote }}}
            {{- end }}
            - {name: BOREALIS_CLUSTER_DOMAIN, value: {{ .Values.clusterDomain | default "cluster.local" | quote }}}
            {{- with .Values.logFilter }}
            - {name: BOREALIS_LOG, value: {{ . | quote }}}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080, protocol: TCP}
            {{- if $console.enabled }}
            - {name: console, containerPort: 8090, protocol: TCP}
            {{- end }}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "operator.securityContext" . | nindent 12 }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "operator.selector" . | nindent 14 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
