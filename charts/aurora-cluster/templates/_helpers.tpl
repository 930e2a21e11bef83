{{- define "cluster.name" -}}
{{ .Values.name | default .Release.Name }}
{{- end }}

{{- define "cluster.secret" -}}
{{ .Values.credentials.secretName | default (printf "%s-admin" (include "cluster.name" .)) }}
{{- end }}

{{- define "cluster.labels" -}}
app.kubernetes.io/part-of: {{ include "cluster.name" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{- define "cluster.pods" -}}
app.kubernetes.io/name: borealis
app.kubernetes.io/instance: {{ include "cluster.name" . }}
{{- end }}

{{- /* Prints a map of server variables as JSON, with every value as a string. Helm reads each number in a values file as
a float, which toString would print with an exponent, and it reads ON and OFF as booleans. */}}
{{- define "cluster.parameters" -}}
{{- $texts := dict }}
{{- range $name, $value := . }}
{{- if kindIs "bool" $value }}{{ $value = ternary "ON" "OFF" $value }}
{{- else if kindIs "float64" $value }}
{{- if or (ge $value 9007199254740992.0) (le $value -9007199254740992.0) }}
{{- fail (printf "Helm rounds the value of the parameter %s, because it is too large: put the number in quotes" $name) }}
{{- end }}
{{- $value = toJson $value }}
{{- end }}
{{- $_ := set $texts $name (toString $value) }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{- /* Prints the name of the pod that Helm 3 waits for, or nothing if there is no such pod. Only a real installation can
list pods, so `helm template` and Argo CD get none. */}}
{{- define "cluster.waitPod" -}}
{{- if and (ne (toString .Values.waitPod) "false") (hasPrefix "v3." .Capabilities.HelmVersion.Version) }}
{{- if lookup "v1" "Pod" .Release.Namespace "" }}{{ include "cluster.name" . }}-wait-r{{ .Release.Revision }}{{ end }}
{{- end }}
{{- end }}
