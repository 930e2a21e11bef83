//! The `status` and `failover` commands.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::cluster::{AuroraCluster, ClusterMode, KIND};
use crds::conditions::{ConditionReason, ConditionType};
use crds::names::ANNOTATION_FAILOVER_TO;
use crds::realism::{RealismSpec, max_failover_delay};
use crds::status::{Condition, InstanceSummary};
use serde_json::{Value, json};

use super::args::OutputFormat;
use super::client::{Kubectl, list_items, print_json, print_line};
use super::cluster::{
    cluster_name, is_condition_true, require_instance, require_not_hibernated, require_not_paused,
    resolve_with_pod, resume_if_auto_paused,
};
use super::error::PluginError;
use super::fault_rules::{self, FaultRule};
use crate::cluster_health::summarize_health;
use crate::controller::format_error_chain;
use crate::requests::unique_request_annotation_value;

/// How long to wait for a new writer. This timeout exceeds the operator's own failover timeout.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);
/// Reasons of the events that report a failed failover request.
const FAILOVER_FAILURE_REASONS: [&str; 2] = ["FailoverRefused", "FailoverTimedOut"];
const REJOIN_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn status(
    kubectl: &Kubectl,
    name: Option<&str>,
    output: OutputFormat,
) -> Result<ExitCode, PluginError> {
    let clusters = match name {
        Some(name) => vec![kubectl.get_cluster(name)?],
        None => kubectl.list_clusters()?,
    };
    if clusters.is_empty() {
        return Err(PluginError::NoCluster);
    }
    let reports = clusters.iter().map(|cluster| (cluster, fault_rules::read(kubectl, cluster)));
    match output {
        OutputFormat::Table => {
            let texts = reports.map(|(cluster, rules)| format_status(cluster) + &format_fault_rules(rules));
            print_line(&texts.collect::<Vec<_>>().join("\n\n"));
        }
        OutputFormat::Json => {
            print_json(&reports.map(|(cluster, rules)| to_json(cluster, rules.ok().flatten())).collect());
        }
    }
    Ok(if clusters.iter().all(is_ready) { ExitCode::SUCCESS } else { ExitCode::from(2) })
}

fn is_ready(cluster: &AuroraCluster) -> bool {
    is_condition_true(cluster, ConditionType::Ready)
}

/// Returns a cluster's entry in the output of `status -o json`.
fn to_json(cluster: &AuroraCluster, fault_rules: Option<Vec<FaultRule>>) -> Value {
    json!({
        "name": cluster.metadata.name,
        "namespace": cluster.metadata.namespace,
        "mode": cluster.spec.mode,
        "ready": is_ready(cluster),
        "health": summarize_health(cluster),
        "status": cluster.status,
        "faultRules": fault_rules,
    })
}

/// Formats a cluster's status for the terminal.
fn format_status(cluster: &AuroraCluster) -> String {
    let Some(status) = cluster.status.as_ref().filter(|status| !status.phase.is_empty()) else {
        return format!(
            "{}: no status yet; the operator has not reconciled this cluster",
            cluster_name(cluster)
        );
    };
    let single = cluster.spec.mode == ClusterMode::SingleMaster;
    let mode = if single { "single-master" } else { "multi-master" };
    let mut lines = vec![format!("{}: {}, {mode}", cluster_name(cluster), status.phase)];
    let missing = status.conditions.iter().find(|one| one.condition_type == "Ready" && one.status != "True");
    lines.extend(missing.map(|missing| format!("  not ready: {}", missing.message)));
    let true_condition =
        |kind: &str| status.conditions.iter().find(|one| one.condition_type == kind && one.status == "True");
    let with_reason =
        |reason: ConditionReason| status.conditions.iter().find(|one| one.reason == reason.to_string());
    let is_new = |one: &&Condition| missing.is_none_or(|ready| !ready.message.contains(&one.message));
    let notices = [
        ("updating", true_condition("Updating")),
        ("paused", with_reason(ConditionReason::Paused)),
        ("not protected", with_reason(ConditionReason::Unprotected)),
        ("volumes", true_condition("Resizing").or(with_reason(ConditionReason::RequestNotLowered))),
        ("bootstrap", with_reason(ConditionReason::Beginning).filter(is_new)),
        ("archive", with_reason(ConditionReason::ArchiveTrouble)),
        ("warning", true_condition("ParametersIneffective")),
        ("warning", true_condition("TablesNeedRepair")),
    ];
    lines.extend(
        notices.iter().filter_map(|(label, one)| Some(format!("  {label}: {}", one.as_ref()?.message))),
    );
    lines.extend(status.upgrade_available.as_ref().map(|to| {
        let image = cluster.spec.image.as_deref().unwrap_or_default();
        format!("  image: {image}; run `kubectl aurora upgrade` to upgrade to {to}")
    }));
    if let (Some(writer), Some(epoch), true) = (&status.writer, status.epoch, single) {
        lines.push(format!("  writer: {writer}, epoch {epoch}"));
    }
    if let Some(last) = &status.last_failover {
        let took = last.milliseconds.map(|took| format!(" in {took} ms")).unwrap_or_default();
        let from = last.from.as_deref().unwrap_or("none");
        lines.push(format!("  last failover: {from} to {}{took} ({}), {}", last.to, last.reason, last.time));
    }
    let endpoints = [("cluster", &status.endpoints.cluster), ("reader", &status.endpoints.reader)];
    let endpoints =
        endpoints.into_iter().filter_map(|(name, at)| Some(format!("  {name} endpoint: {}", at.as_ref()?)));
    lines.extend(endpoints);
    let mut rows = vec![["instance", "role", "state", "zone", "lag"].map(str::to_owned)];
    rows.extend(status.instances.iter().map(|one| {
        let lag_text = one.lag_milliseconds_at_most.map(|lag| format!("at most {lag} ms"));
        let ready = if one.ready { "" } else { ", not ready" };
        let zone = one.zone.clone().unwrap_or_default();
        [
            one.name.clone(),
            one.role.clone(),
            format!("{}{ready}", one.state),
            zone,
            lag_text.unwrap_or_default(),
        ]
    }));
    lines.extend(format_table(&rows));
    let mut rows = vec![["storage node", "healthy", "zone"].map(str::to_owned)];
    rows.extend(status.storage.nodes.iter().map(|one| {
        let votes = if one.voting { "yes" } else { "no" };
        [one.name.clone(), votes.to_owned(), one.zone.clone().unwrap_or_default()]
    }));
    lines.extend(format_table(&rows));
    lines.extend(
        status
            .faults
            .iter()
            .map(|one| format!("  fault: {} is {} until {}", one.node, one.describe(), one.until)),
    );
    lines.join("\n")
}

/// Formats the lines that follow [`format_status`].
fn format_fault_rules(rules: Result<Option<Vec<FaultRule>>, PluginError>) -> String {
    let line = |FaultRule { rule, hits }| format!("\n  fault rule: {rule} (hits: {hits})");
    match rules {
        Ok(rules) => rules.into_iter().flatten().map(line).collect(),
        Err(error) => format!("\n  fault rules: unknown ({})", format_error_chain(&error)),
    }
}

/// Formats rows as lines with aligned columns.
pub(super) fn format_table<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..N).map(width).collect();
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}"));
        format!("  {}", cells.collect::<Vec<_>>().join("  ").trim_end())
    };
    rows.iter().map(line).collect()
}

pub(super) fn fail_over(
    kubectl: &Kubectl,
    name: Option<&str>,
    to: Option<&String>,
) -> Result<ExitCode, PluginError> {
    let (cluster, to) = resolve_with_pod(kubectl, name, to)?;
    let name = cluster_name(&cluster);
    if cluster.spec.mode == ClusterMode::MultiMaster {
        return Err(PluginError::MultiMasterFailover { name: name.to_owned() });
    }
    to.map(|to| require_instance(&cluster, to)).transpose()?;
    require_not_hibernated(&cluster)?;
    require_not_paused(&cluster)?;
    let cluster = resume_if_auto_paused(kubectl, cluster.clone())?;
    let before = cluster.status.clone().unwrap_or_default();
    let value = unique_request_annotation_value(&cluster, ANNOTATION_FAILOVER_TO, to.unwrap_or_default());
    let request = format!("{ANNOTATION_FAILOVER_TO}={value}");
    let earlier_events = list_events(kubectl, name, &FAILOVER_FAILURE_REASONS)?;
    kubectl.annotate(name, &request)?;
    let started_at = Instant::now();
    let parameters = cluster.spec.realism.as_ref().map(RealismSpec::parameters).unwrap_or_default();
    let timeout = kubectl.timeout.min(FAILOVER_TIMEOUT + max_failover_delay(&parameters));
    let mut is_expired = false;
    while !is_expired {
        // The last poll starts after the deadline, so that a slow request cannot hide a promotion.
        is_expired = started_at.elapsed() >= timeout;
        let status = kubectl.get_cluster(name)?.status.unwrap_or_default();
        if let (true, Some(writer)) = (status.epoch > before.epoch, &status.writer) {
            let took = status.last_failover.and_then(|last| last.milliseconds);
            let took = took.map(|took| format!(", promoted in {took} ms")).unwrap_or_default();
            let old = before.writer.as_deref().unwrap_or("none");
            print_line(&format!(
                "{writer} is the new writer{took} (epoch {}, previous writer: {old})",
                status.epoch.unwrap_or_default()
            ));
            wait_for_former_writer(kubectl, name, old, status.instances)?;
            return Ok(ExitCode::SUCCESS);
        }
        if let Some(refused) = list_events(kubectl, name, &FAILOVER_FAILURE_REASONS)?
            .into_iter()
            .find(|event| !earlier_events.contains(event))
        {
            return Err(PluginError::Refused(refused.1));
        }
        kubectl.sleep(POLL_INTERVAL);
    }
    kubectl.withdraw_request(name, ANNOTATION_FAILOVER_TO, &value)?;
    Err(PluginError::FailoverTimeout { seconds: timeout.as_secs(), name: name.to_owned() })
}

/// Waits while the former writer refuses clients after its demotion, so that the next command can connect to it.
fn wait_for_former_writer(
    kubectl: &Kubectl,
    cluster: &str,
    former: &str,
    mut instances: Vec<InstanceSummary>,
) -> Result<(), PluginError> {
    let started_at = Instant::now();
    while instances.iter().any(|one| one.name == former && one.state == "starting")
        && started_at.elapsed() < REJOIN_TIMEOUT
    {
        kubectl.sleep(POLL_INTERVAL);
        instances = kubectl.get_cluster(cluster)?.status.unwrap_or_default().instances;
    }
    Ok(())
}

/// Returns the identity and message of each of the cluster's warning events that has one of these reasons.
pub(super) fn list_events(
    kubectl: &Kubectl,
    cluster: &str,
    reasons: &[&str],
) -> Result<Vec<(String, String)>, PluginError> {
    let selector = format!("regarding.kind={KIND},regarding.name={cluster},type=Warning");
    let events: Value = kubectl.get_json(&["get", "events.events.k8s.io", "--field-selector", &selector])?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let refusals =
        list_items(&events).filter(|event| reasons.iter().any(|reason| event["reason"] == *reason));
    let identity =
        |event: &Value| format!("{} {}", event["metadata"]["uid"], event["metadata"]["resourceVersion"]);
    Ok(refusals.map(|event| (identity(event), text(&event["note"]))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crds::status::AuroraClusterStatus;

    #[test]
    fn status_output_lists_writer_instances_and_storage() {
        let mut cluster = AuroraCluster::new("shop", Default::default());
        assert_eq!(
            format_status(&cluster),
            "shop: no status yet; the operator has not reconciled this cluster"
        );
        let instance = |name: &str, role: &str| InstanceSummary {
            name: name.to_owned(),
            role: role.to_owned(),
            state: "available".to_owned(),
            ready: true,
            ..InstanceSummary::default()
        };
        cluster.status = Some(AuroraClusterStatus {
            phase: "Degraded".to_owned(),
            writer: Some("shop-1".to_owned()),
            epoch: Some(4),
            instances: vec![instance("shop-0", "reader"), instance("shop-1", "writer")],
            conditions: vec![Condition {
                condition_type: "Ready".to_owned(),
                status: "False".to_owned(),
                message: "5 of 6 storage nodes are healthy".to_owned(),
                ..Condition::default()
            }],
            ..AuroraClusterStatus::default()
        });
        assert_eq!(
            format_status(&cluster),
            "shop: Degraded, single-master\n  not ready: 5 of 6 storage nodes are healthy\n  writer: shop-1, epoch 4\n  \
             instance  role    state      zone  lag\n  shop-0    reader  available\n  \
             shop-1    writer  available\n  storage node  healthy  zone"
        );
    }
}
