{{- /* `helm template` leaves the hook out, because `kubectl apply` would run it as an ordinary Job. Only a real
installation knows the kinds of the API server. */}}
{{- if .Capabilities.APIVersions.Has "batch/v1/Job" }}
# Resumes the auto-paused clusters, which would be unreachable without the operator. Fails while an AuroraBlueGreen exists.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "operator.name" . | trunc 53 | trimSuffix "-" }}-uninstall
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
        app.kubernetes.io/name: borealis-uninstall
        app.kubernetes.io/instance: {{ .Release.Name }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "operator.serviceAccount" . }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      enableServiceLinks: false
      securityContext: {{- include "operator.podSecurityContext" . | nindent 8 }}
      containers:
        - name: resume-clusters
          image: {{ include "operator.image" . }}
          imagePullPolicy: {{ include "operator.imagePullPolicy" . }}
          command: [borealis-operator, prepare-uninstall]
          {{- with .Values.watchNamespace }}
          args: [--namespace, {{ . | quote }}]
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "operator.securityContext" . | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
