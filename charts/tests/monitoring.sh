# shellcheck shell=bash disable=SC2154
# Tests of the ServiceMonitors, the alerts and the dashboard. Sourced by check.sh.

render_monitoring() { render borealis "$operator" --show-only templates/monitoring.yaml "$@"; }
# shellcheck disable=SC2120 # `check` passes the arguments.
rendered_rules() { render_monitoring --set prometheusRule.enabled=true "$@" | sed -n '/^spec:/,$s/^  //p'; }
rendered_dashboard() { render_monitoring --set grafanaDashboard.enabled=true | sed -n '/^  borealis.json:/,$s/^    //p'; }
# The tests run against the rendered PrometheusRule, so they also cover the template.
test_alerts() { # file
  local directory code=0
  directory=$(mktemp -d) && cp "$1" "$directory/tests.yaml" && rendered_rules >"$directory/alerts.yaml"
  promtool test rules "$directory/tests.yaml" || code=1
  rm -r "$directory"
  return $code
}

check "promtool accepts the rule file" promtool check rules "$operator/monitoring/alerts.yaml"
for file in "$charts"/tests/*-alerts.yaml; do
  check "the alerts pass $(basename "$file")" test_alerts "$file"
done
check "every alert has tests and a runbook, and every metric is in the reference" \
  python3 "$charts/tests/check_monitoring.py"
check "no monitoring resource is created by default" refused holds "templates/monitoring.yaml" render borealis "$operator"
check "an alert can be disabled" refused holds BorealisReplicationLag \
  rendered_rules --set 'prometheusRule.disabledAlerts={BorealisReplicationLag}'
check "disabling an alert keeps the others" holds BorealisSlowCommits \
  rendered_rules --set 'prometheusRule.disabledAlerts={BorealisReplicationLag}'
check "an unknown alert cannot be disabled" fails_with 'unknown alert "BorealisLag"' \
  rendered_rules --set 'prometheusRule.disabledAlerts={BorealisLag}'
check "the ConfigMap holds the dashboard unchanged" diff <(rendered_dashboard) "$operator/monitoring/dashboard.json"
check "the ConfigMap has the label that Grafana's sidecar selects" holds 'grafana_dashboard: "1"' \
  render_monitoring --set grafanaDashboard.enabled=true,grafanaDashboard.labels.team=data
check "the ServiceMonitor for all clusters covers all namespaces" holds "any: true" \
  render_monitoring --set serviceMonitor.enabled=true,serviceMonitor.allClusters=true
check "the ServiceMonitor for all clusters follows watchNamespace" holds 'matchNames: ["shop"]' \
  render_monitoring --set serviceMonitor.enabled=true,serviceMonitor.allClusters=true,watchNamespace=shop
check "allClusters without serviceMonitor.enabled is refused" fails_with "set both values" \
  render_monitoring --set serviceMonitor.allClusters=true
