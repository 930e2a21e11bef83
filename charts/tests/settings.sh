# shellcheck shell=bash disable=SC2154
# Checks of parameters, pod settings, the cluster domain and the deletion policy; sourced by check.sh.

# Helm reads numbers in a values file as floats, and those of --set as integers, so these checks use a file.
with_values() { # chart yaml arguments...
  render shop "$1" --values <(echo "$2") "${@:3}"
}
occurs() { # count text command...
  [ "$("${@:3}" | grep -cF -- "$2")" = "$1" ]
}

for pair in 67108864=67108864 9007199254740991=9007199254740991 0.5=0.5 0.000001=0.000001 -1=-1 ON=ON OFF=OFF \
  "'18446744073709551615'=18446744073709551615"; do
  check "the parameter value ${pair%=*} survives Helm" holds "value: \"${pair#*=}\"" \
    with_values "$cluster" "parameters: {value: ${pair%=*}}"
done
check "a number that Helm would round is refused" fails_with "put the number in quotes" \
  with_values "$cluster" "parameters: {sql_select_limit: 18446744073709551615}"
check "numbers in the RDS API's template survive Helm" holds '{\"a\":\"67108864\",\"b\":\"0.5\"}' \
  with_values "$operator" "aws: {enabled: true, template: {parameters: {a: 67108864, b: 0.5}}}"

check "an empty pod security context is passed on" occurs 2 "podSecurityContext: {}" \
  with_values "$cluster" "{instanceTemplate: {podSecurityContext: {}}, storageTemplate: {podSecurityContext: {}}}"
check "a large user ID is passed on" holds "runAsUser: 1000660000" \
  with_values "$cluster" "instanceTemplate: {podSecurityContext: {runAsUser: 1000660000}}"
check "variables, volumes and sidecars are passed on" occurs 4 "name: extra" with_values "$cluster" \
  "storageTemplate: {env: [name: extra], volumes: [name: extra], volumeMounts: [name: extra], sidecars: [name: extra]}"
check "databases, users, scripts and an import are passed on" occurs 4 ": extra" with_values "$cluster" \
  "{databases: [name: extra], users: [name: extra], bootstrap: {initSQL: [name: extra], import: {host: extra, secretName: source, databases: [shop]}}}"

with_rds_api() { with_values "$operator" "$1" --set aws.enabled=true; }
check "both Deployments have a fixed user by default" occurs 2 "runAsUser: 65532" with_rds_api "{}"
check "an empty pod security context leaves the IDs unset" occurs 2 "runAs" \
  with_rds_api "{podSecurityContext: {}, crds: {create: false}}"
check "an empty pod security context still forbids root" occurs 2 "runAsNonRoot: true" with_rds_api "podSecurityContext: {}"
check "the operator can have another user" occurs 2 "runAsUser: 1000660000" \
  with_rds_api "podSecurityContext: {runAsUser: 1000660000}"
check "a container security context overrides a default" occurs 2 "readOnlyRootFilesystem: false" \
  with_rds_api "securityContext: {readOnlyRootFilesystem: false}"
check "both Deployments get the cluster domain" occurs 2 'BOREALIS_CLUSTER_DOMAIN, value: "k8s.example"' \
  with_rds_api "clusterDomain: k8s.example"
check "an invalid cluster domain is refused" fails_with clusterDomain with_rds_api "clusterDomain: a..b"

check "helm template includes the deletion policy without --api-versions" holds 'kind: ValidatingAdmissionPolicyBinding' \
  "$helm" template borealis "$operator"
check "the output says if the deletion policy is left out" holds "The deletion policy is left out" render borealis "$operator"
check "the deletion policy is left out if a newer Kubernetes lacks its API" holds "The deletion policy is left out" \
  "$helm" template borealis "$operator" --api-versions admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration

check "node ports are passed on" holds "shop-0: 30306" with_values "$cluster" "service: {type: NodePort, nodePorts: {shop-0: 30306}}"
check "the deletion of volumes is passed on" holds "deleteVolumes: true" with_values "$cluster" "deleteVolumes: true"
check "helm template leaves out the pod that Helm 3 waits for" refused holds wait render shop "$cluster"

check "auto-pause is passed on" holds "after: 5m" with_values "$cluster" "autoPause: {after: 5m}"
check "auto-pause is refused together with a NetworkPolicy" fails_with "cannot be combined" \
  with_values "$cluster" "{autoPause: {after: 5m}, networkPolicy: {enabled: true}}"
check "an uninstall resumes the clusters of the watched namespace" holds 'args: [--namespace, "shop"]' \
  render borealis "$operator" --api-versions batch/v1/Job --set watchNamespace=shop,image.repository=localhost/borealis
check "helm template leaves the uninstall hook out" refused holds prepare-uninstall render borealis "$operator"
