//! `status` and `failover`.

use std::process::ExitCode;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crds::cluster::{AuroraCluster, Mode};
use crds::conditions::Reason;
use crds::names::ANNOTATION_FAILOVER_TO;
use crds::realism::{RealismSpec, slowest_failover};
use serde_json::Value;

use super::client::{Failure, Kubectl, items, name_of, say};
use crate::requests::fresh_value;

/// How long a new writer is waited for: longer than the operator does.
const FAILOVER: Duration = Duration::from_secs(20);
/// Reasons of the Events by which the operator refuses a failover.
const REFUSALS: [&str; 2] = ["FailoverRefused", "FailoverTimedOut"];
/// Between two looks.
const PAUSE: Duration = Duration::from_millis(100);

pub(super) fn status(kubectl: &Kubectl, name: Option<&str>) -> Result<ExitCode, Failure> {
    let clusters = match name {
        Some(name) => vec![kubectl.cluster(Some(name), None)?],
        None => kubectl.clusters()?,
    };
    if clusters.is_empty() {
        return Err(Failure::NoCluster);
    }
    let texts: Vec<String> = clusters.iter().map(describe).collect();
    say(&texts.join("\n\n"));
    let ready = |cluster: &AuroraCluster| {
        let conditions = cluster.status.iter().flat_map(|status| &status.conditions);
        conditions.into_iter().any(|one| one.condition_type == "Ready" && one.status == "True")
    };
    Ok(if clusters.iter().all(ready) { ExitCode::SUCCESS } else { ExitCode::from(2) })
}

/// A cluster in lines for a person.
fn describe(cluster: &AuroraCluster) -> String {
    let Some(status) = &cluster.status else {
        return format!("{}: the operator has not seen it yet", name_of(cluster));
    };
    let single = cluster.spec.mode == Mode::SingleMaster;
    let mode = if single { "one writer" } else { "every instance writes" };
    let mut lines = vec![format!("{}: {}, {mode}", name_of(cluster), status.phase)];
    let missing = status.conditions.iter().find(|one| one.condition_type == "Ready" && one.status != "True");
    lines.extend(missing.map(|missing| format!("  not ready: {}", missing.message)));
    let in_force =
        |kind: &str| status.conditions.iter().find(|one| one.condition_type == kind && one.status == "True");
    let because = |reason: Reason| status.conditions.iter().find(|one| one.reason == reason.to_string());
    let told = [
        ("updating", in_force("Updating")),
        ("hands off", because(Reason::Paused)),
        ("not protected", because(Reason::Unprotected)),
        ("volumes", in_force("Resizing")),
        ("warning", in_force("ParametersIneffective")),
    ];
    lines.extend(told.iter().filter_map(|(what, one)| Some(format!("  {what}: {}", one.as_ref()?.message))));
    lines.extend(status.upgrade_available.as_ref().map(|to| {
        let image = cluster.spec.image.as_deref().unwrap_or_default();
        format!("  image: {image}; `kubectl aurora upgrade` brings {to}")
    }));
    if let (Some(writer), Some(epoch), true) = (&status.writer, status.epoch, single) {
        lines.push(format!("  writer: {writer}, epoch {epoch}"));
    }
    if let Some(last) = &status.last_failover {
        let took = last.milliseconds.map(|took| format!(" in {took} ms")).unwrap_or_default();
        let from = last.from.as_deref().unwrap_or("nobody");
        lines.push(format!("  last failover: {from} to {}{took} ({}), {}", last.to, last.reason, last.time));
    }
    let endpoints = [("cluster", &status.endpoints.cluster), ("reader", &status.endpoints.reader)];
    let endpoints =
        endpoints.into_iter().filter_map(|(name, at)| Some(format!("  {name} endpoint: {}", at.as_ref()?)));
    lines.extend(endpoints);
    let mut rows = vec![["instance", "role", "state", "zone", "behind"].map(str::to_owned)];
    rows.extend(status.instances.iter().map(|one| {
        let behind = one.lag_milliseconds_at_most.map(|lag| format!("at most {lag} ms"));
        let ready = if one.ready { "" } else { ", not ready" };
        let zone = one.zone.clone().unwrap_or_default();
        [
            one.name.clone(),
            one.role.clone(),
            format!("{}{ready}", one.state),
            zone,
            behind.unwrap_or_default(),
        ]
    }));
    lines.extend(table(&rows));
    let mut rows = vec![["storage node", "votes", "zone"].map(str::to_owned)];
    rows.extend(status.storage.nodes.iter().map(|one| {
        let votes = if one.voting { "yes" } else { "no" };
        [one.name.clone(), votes.to_owned(), one.zone.clone().unwrap_or_default()]
    }));
    lines.extend(table(&rows));
    lines.join("\n")
}

/// Columns as wide as they have to be.
pub(super) fn table<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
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
    to: Option<&str>,
) -> Result<ExitCode, Failure> {
    let cluster = kubectl.cluster(name, to)?;
    let name = name_of(&cluster);
    if cluster.spec.mode == Mode::MultiMaster {
        return Err(Failure::State(format!(
            "in {name} every instance writes: there is nothing to fail over"
        )));
    }
    let before = cluster.status.clone().unwrap_or_default();
    let there: Vec<&str> = before.instances.iter().map(|one| one.name.as_str()).collect();
    if let Some(to) = to.filter(|to| !there.contains(to)) {
        let (instance, cluster) = (to.to_owned(), name.to_owned());
        return Err(Failure::NoInstance { instance, cluster, there: there.join(", ") });
    }
    let value = fresh_value(&cluster, ANNOTATION_FAILOVER_TO, to.unwrap_or_default());
    let request = format!("{ANNOTATION_FAILOVER_TO}={value}");
    let told = answers(kubectl, name, &REFUSALS)?;
    let resource = ["auroraclusters.borealis.dev", name];
    kubectl.ask(&["annotate", "--overwrite", resource[0], resource[1], &request])?;
    let begun = Instant::now();
    let parameters = cluster.spec.realism.as_ref().map(RealismSpec::parameters).unwrap_or_default();
    let patience = FAILOVER + slowest_failover(&parameters);
    while begun.elapsed() < patience {
        let now: AuroraCluster = kubectl.read(&["get", resource[0], resource[1]])?;
        let status = now.status.unwrap_or_default();
        if let (true, Some(writer)) = (status.epoch > before.epoch, &status.writer) {
            let took = status.last_failover.and_then(|last| last.milliseconds);
            let took = took.map(|took| format!(" after {took} ms")).unwrap_or_default();
            let old = before.writer.as_deref().unwrap_or("nobody");
            say(&format!(
                "{writer} writes{took}, epoch {}; before it {old} did",
                status.epoch.unwrap_or_default()
            ));
            return Ok(ExitCode::SUCCESS);
        }
        if let Some(refused) =
            answers(kubectl, name, &REFUSALS)?.into_iter().find(|answer| !told.contains(answer))
        {
            return Err(Failure::State(refused.1));
        }
        pause(PAUSE);
    }
    Err(Failure::State(format!(
        "no other instance has taken over within {} s: does the operator run? It says more in `kubectl describe auroracluster {name}`",
        patience.as_secs()
    )))
}

/// Events of a cluster for these reasons: each one's identity, and what it says.
pub(super) fn answers(
    kubectl: &Kubectl,
    cluster: &str,
    reasons: &[&str],
) -> Result<Vec<(String, String)>, Failure> {
    let events: Value = kubectl.read(&["get", "events.events.k8s.io"])?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let refusals = items(&events).filter(|event| {
        event["regarding"]["name"] == cluster && reasons.iter().any(|reason| event["reason"] == *reason)
    });
    let identity =
        |event: &Value| format!("{} {}", event["metadata"]["uid"], event["metadata"]["resourceVersion"]);
    Ok(refusals.map(|event| (identity(event), text(&event["note"]))).collect())
}

/// Waits on a channel that nobody sends on.
pub(super) fn pause(length: Duration) {
    let (_sender, receiver) = mpsc::channel::<()>();
    let _ = receiver.recv_timeout(length);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crds::status::{AuroraClusterStatus, Condition, InstanceSummary};

    #[test]
    fn a_cluster_is_described_in_lines() {
        let mut cluster = AuroraCluster::new("shop", Default::default());
        assert_eq!(describe(&cluster), "shop: the operator has not seen it yet");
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
                message: "5 of 6 storage nodes vote".to_owned(),
                ..Condition::default()
            }],
            ..AuroraClusterStatus::default()
        });
        assert_eq!(
            describe(&cluster),
            "shop: Degraded, one writer\n  not ready: 5 of 6 storage nodes vote\n  writer: shop-1, epoch 4\n  \
             instance  role    state      zone  behind\n  shop-0    reader  available\n  \
             shop-1    writer  available\n  storage node  votes  zone"
        );
    }
}
