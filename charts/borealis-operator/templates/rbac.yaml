{{- $console := include "operator.console" . | fromYaml }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "operator.serviceAccount" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- if .Values.rbac.create }}
{{- $kind := ternary "Role" "ClusterRole" (ne .Values.watchNamespace "") }}
---
# Permissions that the operator needs in the namespaces of the clusters.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ include "operator.name" . }}
  {{- with .Values.watchNamespace }}
  namespace: {{ . }}
  {{- end }}
  labels: {{- include "operator.labels" . | nindent 4 }}
rules:
  - apiGroups: [borealis.dev]
    resources: [auroraclusters]
    # create: for the green side of a deployment; patch: to remove handled annotations and to record spec.image
    verbs: [get, list, watch, create, patch]
  - apiGroups: [borealis.dev]
    resources: [aurorabluegreens]
    verbs: [get, list, watch, patch]        # patch: to set the finalizer
  - apiGroups: [borealis.dev]
    resources: [aurorasnapshots, aurorabacktracks]
    verbs: [list, watch]
  - apiGroups: [borealis.dev]
    resources: [auroraclusters/status, aurorasnapshots/status, aurorabacktracks/status, aurorabluegreens/status]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch, create, patch, delete]
  # Some Kubernetes distributions require this permission to write pod addresses into EndpointSlices.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices/restricted]
    verbs: [create]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch]        # patch: to set the role and zone labels
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]                          # to complete the pod that Helm 3 waits for
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]                         # to replace pods in an upgrade
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    # create: to restore a VolumeSnapshot; patch: to expand and annotate; delete: OpenShift requires it to set an owner
    verbs: [list, create, patch, delete]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]                            # for spec.bootstrap.initSQL
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, create, delete]            # for spec.bootstrap.import
  - apiGroups: [""]
    resources: [events]
    verbs: [list]                           # to report why a pod or volume cannot be created or started
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots]
    verbs: [get, list, create, delete]      # for spec.backup.volumeSnapshots
  {{- if not .Values.watchNamespace }}
  # To find each pod's zone. Kubernetes 1.35 and later copy the zone label to the pod automatically.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  # To check that the admission policy for deletion protection is installed.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicybindings]
    verbs: [list]
  {{- end }}
  {{- if and $console.enabled (not $console.readOnly) }}
  # The console deletes pods to inject faults.
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
  {{- end }}
  - apiGroups: [""]
    resources: [secrets]
    # watch: to detect a password change; patch: to renew certificates and connection details. The operator reads no unrelated Secrets.
    # delete: OpenShift requires it to hand a Secret to the green side of a deployment. The operator deletes no Secret.
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ include "operator.name" . }}
  {{- with .Values.watchNamespace }}
  namespace: {{ . }}
  {{- end }}
  labels: {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ include "operator.name" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "operator.serviceAccount" . }}
    namespace: {{ .Release.Namespace }}
---
# Access to the Lease that the operator's pods use for leader election.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "operator.name" . }}-election
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [borealis-operator]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "operator.name" . }}-election
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "operator.name" . }}-election
subjects:
  - kind: ServiceAccount
    name: {{ include "operator.serviceAccount" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
