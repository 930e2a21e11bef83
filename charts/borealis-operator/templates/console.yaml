{{- $console := include "operator.console" . | fromYaml }}
{{- if $console.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "operator.name" . }}-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
    app.kubernetes.io/component: console
spec:
  selector: {{- include "operator.selector" . | nindent 4 }}
  # Every operator pod serves the console, but a browser's SQL sessions live in one pod.
  sessionAffinity: ClientIP
  ports:
    - {name: console, port: 8090, targetPort: console}
{{- end }}
