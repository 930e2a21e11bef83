//! The `snapshot` and `snapshots` commands, which create, list and delete named snapshots.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use crds::snapshots::{is_valid_name, scheduled_at};
use crds::status::{AuroraClusterStatus, Condition, SnapshotSummary};

use super::args::OutputFormat;
use super::client::{Kubectl, print_json, print_line};
use super::cluster::{cluster_name, require_archive, require_not_paused, resolve_cluster};
use super::error::PluginError;
use super::status::format_table;
use crate::requests::unique_request_annotation_value;

/// How long to wait for the operator to start handling a snapshot request, or to recover from a transient
/// error.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(30);

fn find_snapshot<'a>(status: &'a AuroraClusterStatus, name: &str) -> Option<&'a SnapshotSummary> {
    status.snapshots.iter().find(|snapshot| snapshot.name == name)
}

/// Sets a request annotation and waits until `check` returns a value. Withdraws the request if the operator
/// cannot carry it out.
fn request<T>(
    kubectl: &Kubectl,
    cluster: &str,
    (annotation, value): (&str, &str),
    check: impl Fn(&AuroraClusterStatus) -> Option<T>,
) -> Result<T, PluginError> {
    kubectl.annotate(cluster, &format!("{annotation}={value}"))?;
    let result = wait_for_status(kubectl, cluster, check);
    if let Err(PluginError::Refused(_) | PluginError::SnapshotTimeout) = result {
        kubectl.withdraw_request(cluster, annotation, value)?;
    }
    result
}

/// Polls the status until `check` returns a value. On timeout, the error is the message of the `Snapshots`
/// condition.
fn wait_for_status<T>(
    kubectl: &Kubectl,
    cluster: &str,
    check: impl Fn(&AuroraClusterStatus) -> Option<T>,
) -> Result<T, PluginError> {
    let mut since = Instant::now();
    loop {
        let status = kubectl.get_cluster(cluster)?.status.unwrap_or_default();
        if let Some(found) = check(&status) {
            return Ok(found);
        }
        let condition = status.conditions.into_iter().find(|one| one.condition_type == "Snapshots");
        // A large snapshot takes long, so do not time out while one is being created.
        if condition.as_ref().is_some_and(|condition| condition.reason == "SnapshotInTheMaking") {
            since = Instant::now();
        }
        if since.elapsed() > OPERATOR_TIMEOUT {
            let refused = |condition: Condition| PluginError::Refused(condition.message);
            return Err(condition.map_or(PluginError::SnapshotTimeout, refused));
        }
        kubectl.wait_before_next_poll(&format!("the snapshot request for {cluster}"))?;
    }
}

pub(super) fn create(kubectl: &Kubectl, selected: Option<&str>, name: &str) -> Result<ExitCode, PluginError> {
    let existing = resolve_cluster(kubectl, selected)?;
    let cluster = cluster_name(&existing);
    if selected.is_none() && name == cluster {
        return Err(PluginError::MissingSnapshotName { cluster: cluster.to_owned() });
    }
    if existing.status.as_ref().is_some_and(|status| find_snapshot(status, name).is_some()) {
        return Err(PluginError::SnapshotExists { cluster: cluster.to_owned(), name: name.to_owned() });
    }
    if !is_valid_name(name) || scheduled_at(name).is_some() {
        return Err(PluginError::InvalidSnapshotName(name.to_owned()));
    }
    require_archive(&existing)?;
    require_not_paused(&existing)?;
    let requested = existing.metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION_SNAPSHOT));
    if requested.is_some_and(|requested| requested == name) {
        // The operator creates a snapshot only once for each requested name, so clear the old request before
        // reusing the name of a deleted snapshot.
        kubectl.annotate(cluster, &format!("{ANNOTATION_SNAPSHOT}-"))?;
        wait_for_status(kubectl, cluster, |status| status.snapshot_made.is_none().then_some(()))?;
    }
    let created = request(kubectl, cluster, (ANNOTATION_SNAPSHOT, name), |status| {
        find_snapshot(status, name).cloned()
    })?;
    print_line(&format!(
        "Created snapshot {name} of {cluster} ({}), with all data up to {}",
        created.size, created.time
    ));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn list_snapshots(
    kubectl: &Kubectl,
    selected: Option<&str>,
    output: OutputFormat,
) -> Result<ExitCode, PluginError> {
    let existing = resolve_cluster(kubectl, selected)?;
    let cluster = cluster_name(&existing);
    let snapshots = existing.status.clone().unwrap_or_default().snapshots;
    if output == OutputFormat::Json {
        print_json(&serde_json::json!(snapshots));
        return Ok(ExitCode::SUCCESS);
    }
    if snapshots.is_empty() {
        print_line(&format!(
            "{cluster} has no snapshots. Create one with `kubectl aurora snapshot {cluster} NAME`"
        ));
        return Ok(ExitCode::SUCCESS);
    }
    let mut rows = vec![["snapshot", "time", "size"].map(str::to_owned)];
    rows.extend(snapshots.into_iter().map(|one| [one.name, one.time, one.size]));
    print_line(&format_table(&rows).join("\n"));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn delete(kubectl: &Kubectl, selected: Option<&str>, name: &str) -> Result<ExitCode, PluginError> {
    let existing = resolve_cluster(kubectl, selected)?;
    let cluster = cluster_name(&existing);
    if existing.status.as_ref().is_none_or(|status| find_snapshot(status, name).is_none()) {
        return Err(PluginError::NoSnapshot { cluster: cluster.to_owned(), name: name.to_owned() });
    }
    require_archive(&existing)?;
    require_not_paused(&existing)?;
    let value = unique_request_annotation_value(&existing, ANNOTATION_DELETE_SNAPSHOT, name);
    request(kubectl, cluster, (ANNOTATION_DELETE_SNAPSHOT, &value), |status| {
        find_snapshot(status, name).is_none().then_some(())
    })?;
    print_line(&format!("Deleted snapshot {name}"));
    Ok(ExitCode::SUCCESS)
}
