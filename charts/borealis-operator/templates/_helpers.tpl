{{- define "operator.name" -}}
{{- if contains .Release.Name .Chart.Name }}{{ .Chart.Name }}
{{- else if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 63 | trimSuffix "-" }}
{{- else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 63 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "operator.selector" -}}
app.kubernetes.io/name: borealis-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "operator.labels" -}}
{{ include "operator.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{- define "operator.serviceAccount" -}}
{{- if .Values.serviceAccount.create }}{{ .Values.serviceAccount.name | default (include "operator.name" .) }}
{{- else }}{{ .Values.serviceAccount.name | default "default" }}{{ end }}
{{- end }}

{{- /* Values that were added after the first release repeat their defaults here, because `helm upgrade --reuse-values`
renders with only the values of the installed release. */}}
{{- define "operator.console" -}}
{{ mergeOverwrite (dict "enabled" true "readOnly" false) (.Values.console | default dict) | toYaml }}
{{- end }}

{{- define "operator.aws" -}}
{{ mergeOverwrite (dict "enabled" false "namespace" "" "template" dict) (.Values.aws | default dict) | toYaml }}
{{- end }}

{{- define "operator.podSecurityContext" -}}
{{- $context := dict "runAsUser" 65532 "runAsGroup" 65532 }}
{{- if kindIs "map" .Values.podSecurityContext }}{{ $context = .Values.podSecurityContext }}{{ end }}
{{- mergeOverwrite (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault")) $context | toYaml }}
{{- end }}

{{- define "operator.securityContext" -}}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- mergeOverwrite $defaults (.Values.securityContext | default dict) | toYaml }}
{{- end }}

{{- /* Prints a map of server variables as JSON, with every value as a string. Helm reads each number in a values file as
a float, which toString would print with an exponent, and it reads ON and OFF as booleans. */}}
{{- define "operator.parameters" -}}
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

{{- define "operator.aws.selector" -}}
app.kubernetes.io/name: borealis-aws
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "operator.aws.labels" -}}
{{ include "operator.aws.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{- /* Returns a non-empty string if this Helm release should install the CRD: either the CRD does not exist yet, or this
release owns it. The arguments are the context, the CRD's fingerprint and the CRD's name. The CRD outlives the release
that installed it, and other releases share it if their fingerprint matches. */}}
{{- define "operator.definition.ours" -}}
{{- $release := (index . 0).Release }}{{ $crd := index . 2 }}
{{- $found := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd }}
{{- $notes := dig "metadata" "annotations" dict $found }}
{{- $name := get $notes "meta.helm.sh/release-name" }}{{ $namespace := get $notes "meta.helm.sh/release-namespace" }}
{{- if or (not $found) (and (eq $name $release.Name) (eq $namespace $release.Namespace)) }}ours
{{- else if ne (get $notes "borealis.dev/fingerprint") (index . 1) }}
{{- $owner := ternary (printf "the release %s in the namespace %s" $name $namespace) "no Helm release" (ne $name "") }}
{{- printf "the installed CRD %s comes from a different chart version and belongs to %s. Upgrade that Helm release first. If no such release exists, transfer the CRD to this release and try again: kubectl label --overwrite crd %s app.kubernetes.io/managed-by=Helm; kubectl annotate --overwrite crd %s meta.helm.sh/release-name=%s meta.helm.sh/release-namespace=%s" $crd $owner $crd $crd $release.Name $release.Namespace | fail }}
{{- end }}
{{- end }}

{{- /* All operator pods in a namespace share one leader election, so the pods of a second release would stay idle. */}}
{{- define "operator.alone" -}}
{{- if .Release.IsInstall }}
{{- range (lookup "apps/v1" "Deployment" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/name") "borealis-operator") (ne (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
{{- printf "the release %s already runs an operator in the namespace %s: install this release into a different namespace" (get $labels "app.kubernetes.io/instance") $.Release.Namespace | fail }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
