apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata:
  name: {{ include "cluster.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cluster.labels" . | nindent 4 }}
  {{- with include "cluster.waitPod" . }}
  annotations:
    borealis.dev/wait-pod: {{ . }}
  {{- end }}
spec:
  mode: {{ .Values.mode }}
  {{- with .Values.image }}
  image: {{ . }}
  {{- end }}
  {{- with .Values.engineVersion }}
  engineVersion: {{ quote . }}
  {{- end }}
  {{- with .Values.maintenance }}
  maintenance: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if .Values.hibernated }}
  hibernated: true
  {{- end }}
  {{- with .Values.autoPause }}
  {{- if $.Values.networkPolicy.enabled }}
  {{- fail "autoPause cannot be combined with networkPolicy.enabled: clients reach a paused cluster through the operator, which the policy does not restrict" }}
  {{- end }}
  autoPause: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if .Values.deletionProtection }}
  deletionProtection: true
  {{- end }}
  {{- if .Values.deleteVolumes }}
  deleteVolumes: true
  {{- end }}
  {{- with .Values.backtrackWindow }}
  backtrackWindow: {{ . | quote }}
  {{- end }}
  {{- with .Values.backup }}
  backup: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.bootstrap }}
  bootstrap: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.replication }}
  replication: {{- toYaml . | nindent 4 }}
  {{- end }}
  instances: {{ .Values.instances }}
  {{- with .Values.promotionTiers }}
  promotionTiers: {{- toYaml . | nindent 4 }}
  {{- end }}
  storage:
    nodes: {{ .Values.storage.nodes }}
    size: {{ .Values.storage.size }}
    {{- with .Values.storage.storageClassName }}
    storageClassName: {{ . }}
    {{- end }}
    {{- with .Values.storage.archiveSize }}
    archiveSize: {{ . }}
    {{- end }}
  database: {{ .Values.database | quote }}
  {{- with .Values.databases }}
  databases: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.users }}
  users: {{- toYaml . | nindent 4 }}
  {{- end }}
  credentials:
    secretName: {{ include "cluster.secret" . }}
  {{- with .Values.parameters }}
  parameters:
    {{- range $name, $value := include "cluster.parameters" . | fromJson }}
    {{ $name }}: {{ $value | quote }}
    {{- end }}
  {{- end }}
  {{- with .Values.realism }}
  realism: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with (.Values.tls | default dict).betweenNodes }}
  tls:
    betweenNodes: {{ . }}
  {{- end }}
  service:
    {{- omit .Values.service "nodePorts" | toYaml | nindent 4 }}
    {{- with .Values.service.nodePorts }}
    nodePorts: {{- toYaml . | nindent 6 }}
    {{- end }}
  {{- with .Values.endpoints }}
  endpoints: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.instanceTemplate }}
  instanceTemplate: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.storageTemplate }}
  storageTemplate: {{- toYaml . | nindent 4 }}
  {{- end }}
