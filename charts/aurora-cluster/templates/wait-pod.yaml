{{- with include "cluster.waitPod" . }}
# Helm 3's --wait ignores custom resources, so it waits for this pod instead. The pod is never scheduled and needs no
# image. The operator marks it as completed once the cluster runs the spec of this revision.
apiVersion: v1
kind: Pod
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "cluster.labels" $ | nindent 4 }}
    app.kubernetes.io/name: borealis-wait
    app.kubernetes.io/instance: {{ include "cluster.name" $ | quote }}
spec:
  schedulingGates: [{name: borealis.dev/wait}]
  restartPolicy: Never
  automountServiceAccountToken: false
  # The remaining fields only satisfy Pod Security, quotas and image policies.
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: wait
      image: {{ $.Values.image | default "localhost/borealis-wait:unused" }}
      imagePullPolicy: Never
      resources:
        requests: {cpu: 20m, memory: 64Mi}
        limits: {cpu: 20m, memory: 64Mi}
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}
