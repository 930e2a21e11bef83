{{- /* Admission policy that rejects the deletion of clusters with spec.deletionProtection. Like the CRD, the policy is kept
on uninstall. Its name includes the release name, so that it cannot conflict with the policy of a later release. */}}
{{- define "operator.protection" -}}
{{- if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy" }}
{{- $name := printf "deletion-protection.%s.%s" .Release.Name .Release.Namespace }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  annotations: {helm.sh/resource-policy: keep}
  labels:
    borealis.dev/policy: deletion-protection
    {{- include "operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [borealis.dev]
        apiVersions: ["*"]
        resources: [auroraclusters]
        operations: [DELETE]
  validations:
    - expression: "!has(oldObject.spec) || !has(oldObject.spec.deletionProtection) || !oldObject.spec.deletionProtection"
      messageExpression: "oldObject.metadata.name + ' has deletionProtection enabled: set spec.deletionProtection to false before you delete the cluster'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  annotations: {helm.sh/resource-policy: keep}
  labels:
    borealis.dev/policy: deletion-protection
    {{- include "operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
{{- end }}
