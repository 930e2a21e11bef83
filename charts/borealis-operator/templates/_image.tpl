{{- /* The default repository of releases up to 0.2.0, without its registry. */}}
{{- define "operator.formerRepository" }}borealis-db/borealis{{ end }}

{{- /* Values that set only a tag keep the former default. */}}
{{- define "operator.repository" -}}
{{- .Values.image.repository | default (ternary "" (print "ghcr.io/" (include "operator.formerRepository" .)) (empty .Values.image.tag)) }}
{{- end }}

{{- /* Without an image, an installation fails. `helm template` and `helm lint`, which know no resources of a
cluster, still render, with a name in a reserved domain that nobody can register. */}}
{{- define "operator.image" -}}
{{- $repository := include "operator.repository" . }}
{{- if and (not $repository) (.Capabilities.APIVersions.Has "batch/v1/Job") }}
{{- fail "image.repository is not set, and no Borealis image is published. Build the image from the checkout, push it to your registry or load it into the nodes, and pass --set image.repository=REPOSITORY --set image.tag=TAG. See docs/operations/installing.md." }}
{{- end }}
{{- $repository | default "set-image-repository.invalid/borealis" }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- /* `helm upgrade --reuse-values` keeps the default repository of releases up to 0.2.0, which was never published and
which anyone could register. An image that was loaded into the nodes under that name still runs, but it is never pulled.
A published chart has a home, and is exempt if that is the same repository. The clusters' pods keep image.pullPolicy,
because a change would restart them. */}}
{{- define "operator.imagePullPolicy" -}}
{{- $repository := include "operator.formerRepository" . }}
{{- if and (eq (include "operator.repository" .) (print "ghcr.io/" $repository)) (ne .Chart.Home (print "https://github.com/" $repository)) }}Never
{{- else }}{{ .Values.image.pullPolicy }}{{ end }}
{{- end }}
