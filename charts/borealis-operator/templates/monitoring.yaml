{{- /* `helm upgrade --reuse-values` renders without the values that are newer than the installed release. */}}
{{- $rule := .Values.prometheusRule | default dict }}
{{- $dashboard := .Values.grafanaDashboard | default dict }}
{{- if and .Values.serviceMonitor.allClusters (not .Values.serviceMonitor.enabled) }}
{{- fail "serviceMonitor.allClusters has no effect unless serviceMonitor.enabled is true: set both values" }}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "operator.name" . }}-metrics
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "operator.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "operator.selector" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      # The per-cluster series keep the cluster's namespace, which the operator's namespace would otherwise replace.
      honorLabels: true
{{- end }}
{{- if .Values.serviceMonitor.allClusters }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "operator.name" . }}-clusters
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  namespaceSelector:
    {{- with .Values.watchNamespace }}
    matchNames: [{{ . | quote }}]
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels: {app.kubernetes.io/name: borealis}
    # Only the headless Services have this label, so Prometheus scrapes each pod once.
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: Exists}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      # The dashboard and the alerts identify a cluster by the labels namespace and aurora_cluster.
      relabelings:
        - action: replace
          sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_instance]
          targetLabel: aurora_cluster
{{- end }}
{{- if $rule.enabled }}
{{- $names := list }}
{{- $groups := list }}
{{- range (.Files.Get "monitoring/alerts.yaml" | fromYaml).groups }}
{{- $alerts := list }}
{{- range .rules }}
{{- $names = append $names .alert }}
{{- if $.Chart.Home }}{{ $_ := set .annotations "runbook_url" (printf "%s/blob/main/%s" $.Chart.Home .annotations.runbook) }}{{ end }}
{{- if not (has .alert ($rule.disabledAlerts | default list)) }}{{ $alerts = append $alerts . }}{{ end }}
{{- end }}
{{- if $alerts }}{{ $groups = append $groups (dict "name" .name "rules" $alerts) }}{{ end }}
{{- end }}
{{- range $rule.disabledAlerts }}
{{- if not (has . $names) }}
{{- printf "prometheusRule.disabledAlerts lists the unknown alert %q. The alerts are: %s" . (join ", " $names) | fail }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "operator.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
    {{- with $rule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- if $dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "operator.name" . }}-dashboard
  namespace: {{ $dashboard.namespace | default .Release.Namespace | quote }}
  labels:
    {{- include "operator.labels" . | nindent 4 }}
    {{- mergeOverwrite (dict "grafana_dashboard" "1") ($dashboard.labels | default dict) | toYaml | nindent 4 }}
  {{- with $dashboard.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  borealis.json: |
    {{- .Files.Get "monitoring/dashboard.json" | trim | nindent 4 }}
{{- end }}
