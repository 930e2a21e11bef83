//! Implements RDS snapshots: they are requested through annotations and listed from the resources' status.
//!
//! An RDS snapshot identifier is unique across clusters, whereas a Borealis snapshot name is unique only
//! within its cluster. Scheduled snapshots appear as automated snapshots with RDS-style identifiers, such as
//! `rds:shop-2026-12-24-03-00`, and are managed by the schedule.

use crds::bootstrap::{BootstrapSpec, PointInTime, SnapshotSource};
use crds::cluster::AuroraCluster;
use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use crds::snapshots::{is_valid_name, scheduled_at};
use jiff::Timestamp;
use kube::ResourceExt;
use node_aws::platform::{
    AUTOMATED_SNAPSHOT_PREFIX, DbSnapshot, PlatformError, PlatformResult, backtrack_window_spec,
};
use serde_json::{Value, json};

use super::clusters::{KubernetesPlatform, annotation_patch, instance_map_of, request_annotation_patch};
use super::final_snapshots::{is_holder_of, source_of_holder};
use crate::requests::pending_request;

/// Backtrack window that is set when a snapshot needs an archive and the cluster has none. It matches the
/// minimum retention in RDS.
pub(super) const DEFAULT_BACKTRACK_WINDOW: &str = "24h";

/// Returns a merge patch that enables the cluster's archive; the patch is empty if it is already enabled.
pub(super) fn enable_archive_patch(resource: &AuroraCluster) -> Value {
    if resource.spec.has_archive() {
        json!({})
    } else {
        json!({ "spec": { "backtrackWindow": DEFAULT_BACKTRACK_WINDOW } })
    }
}

/// Returns a merge patch that sets the backtrack window. It does not remove an archive that is still needed.
pub(super) fn backtrack_window_patch(
    all_clusters: &[AuroraCluster],
    resource: &AuroraCluster,
    seconds: u32,
) -> PlatformResult<Value> {
    let mut spec = resource.spec.clone();
    spec.backtrack_window = backtrack_window_spec(seconds);
    if resource.spec.has_archive() && !spec.has_archive() {
        check_no_dependents(all_clusters, &resource.name_any(), None)?;
        let names: Vec<String> = list_snapshots(resource).into_iter().map(|(_, one)| one.name).collect();
        if !names.is_empty() {
            return Err(PlatformError::InvalidState(format!(
                "the cluster's snapshots need a backtrack window: delete {} first",
                names.join(", ")
            )));
        }
    }
    Ok(json!({ "spec": { "backtrackWindow": spec.backtrack_window } }))
}

fn rds_identifier(cluster: &str, name: &str) -> String {
    match scheduled_at(name).and_then(|_| name.split_once('-')) {
        Some((_, time)) => format!("{AUTOMATED_SNAPSHOT_PREFIX}{cluster}-{time}"),
        None => name.to_ascii_lowercase(),
    }
}

fn requested_snapshot_name<'a>(resource: &'a AuroraCluster, annotation: &str) -> Option<&'a str> {
    pending_request(resource, annotation).filter(|name| !name.is_empty())
}

fn created_snapshot(resource: &AuroraCluster) -> Option<&str> {
    resource.status.as_ref()?.snapshot_made.as_deref()
}

pub(super) fn has_snapshot(resource: &AuroraCluster, name: &str) -> bool {
    resource.status.iter().flat_map(|status| &status.snapshots).any(|one| one.name == name)
}

/// Returns the requested snapshot that the operator has not created yet.
fn pending_snapshot(resource: &AuroraCluster) -> Option<&str> {
    let possible = |name: &&str| is_valid_name(name) && scheduled_at(name).is_none();
    requested_snapshot_name(resource, ANNOTATION_SNAPSHOT)
        .filter(possible)
        .filter(|name| created_snapshot(resource) != Some(*name) && !has_snapshot(resource, name))
}

/// Returns the pending snapshot if the operator reports that it cannot create it.
fn stuck_snapshot(resource: &AuroraCluster) -> Option<&str> {
    let mut conditions = resource.status.iter().flat_map(|status| &status.conditions);
    let blocked = conditions.any(|one| {
        one.condition_type == "Snapshots" && matches!(one.reason.as_str(), "SnapshotTrouble" | "Hibernated")
    });
    pending_snapshot(resource).filter(|_| blocked)
}

/// Returns a cluster's snapshots: each one's name and its RDS description.
fn list_snapshots(resource: &AuroraCluster) -> Vec<(String, DbSnapshot)> {
    let cluster = source_of_holder(resource).cloned().unwrap_or_else(|| resource.name_any());
    let snapshot = |name: &str, taken: Option<Timestamp>| {
        let (complete, taken) = (taken.is_some(), taken.unwrap_or_else(Timestamp::now));
        let described = DbSnapshot {
            name: rds_identifier(&cluster, name),
            cluster: cluster.clone(),
            created_at: taken,
            complete,
        };
        (name.to_owned(), described)
    };
    let deleting = requested_snapshot_name(resource, ANNOTATION_DELETE_SNAPSHOT);
    let existing = resource.status.iter().flat_map(|status| &status.snapshots);
    let existing = existing.filter(|one| deleting != Some(one.name.as_str()));
    let existing = existing.map(|one| snapshot(&one.name, Some(one.time.parse().unwrap_or_default())));
    existing.chain(pending_snapshot(resource).map(|name| snapshot(name, None))).collect()
}

/// Finds a cluster that still has to bootstrap from this cluster, or from the given snapshot of it.
pub(super) fn find_dependent_cluster<'a>(
    clusters: &'a [AuroraCluster],
    cluster: &str,
    snapshot: Option<&str>,
) -> Option<&'a AuroraCluster> {
    let depends_on_source = |one: &&AuroraCluster| match &one.spec.bootstrap {
        Some(BootstrapSpec { snapshot: Some(SnapshotSource { cluster: from, name, .. }), .. }) => {
            from == cluster && snapshot.is_none_or(|snapshot| snapshot == name)
        }
        Some(BootstrapSpec { point_in_time: Some(PointInTime { cluster: from, .. }), .. }) => {
            from == cluster && snapshot.is_none()
        }
        Some(_) | None => false,
    };
    let is_bootstrapped = |one: &AuroraCluster| {
        let mut conditions = one.status.iter().flat_map(|status| &status.conditions);
        conditions
            .any(|conditions| conditions.condition_type == "Bootstrapped" && conditions.status == "True")
    };
    clusters.iter().filter(depends_on_source).find(|one| !is_bootstrapped(one))
}

/// Fails if another cluster still has to bootstrap from this cluster or snapshot.
fn check_no_dependents(clusters: &[AuroraCluster], cluster: &str, snapshot: Option<&str>) -> PlatformResult {
    match find_dependent_cluster(clusters, cluster, snapshot) {
        Some(dependent) => Err(PlatformError::InvalidState(format!(
            "cluster {} is being restored from this source, which must remain until that cluster's first instance is created",
            dependent.name_any()
        ))),
        None => Ok(()),
    }
}

/// Fails if deleting the cluster would destroy manual snapshots, or data that another cluster still needs.
pub(super) fn check_deletable(all_clusters: &[AuroraCluster], cluster: &str) -> PlatformResult {
    check_no_dependents(all_clusters, cluster, None)?;
    let own = all_clusters.iter().filter(|one| one.name_any() == cluster).flat_map(list_snapshots);
    let manual = own.map(|(_, one)| one.name).filter(|name| !name.starts_with(AUTOMATED_SNAPSHOT_PREFIX));
    match manual.collect::<Vec<_>>().as_slice() {
        [] => Ok(()),
        names => Err(PlatformError::InvalidState(format!(
            "the cluster's snapshots are stored on its volumes and would be lost: delete {} first",
            names.join(", ")
        ))),
    }
}

pub(super) fn check_snapshot_name(name: &str) -> PlatformResult {
    match scheduled_at(name) {
        Some(_) => Err(PlatformError::InvalidValue(format!(
            "the name {name} is reserved for scheduled snapshots: choose another name"
        ))),
        None => Ok(()),
    }
}

impl KubernetesPlatform {
    pub(super) fn list_all_snapshots(&self) -> PlatformResult<Vec<DbSnapshot>> {
        Ok(self.list_resources()?.iter().flat_map(list_snapshots).map(|(_, one)| one).collect())
    }

    /// Returns the cluster that has the snapshot with this RDS identifier, and the snapshot's name in that
    /// cluster.
    pub(super) fn find_snapshot(&self, identifier: &str) -> PlatformResult<(AuroraCluster, String)> {
        for cluster in self.list_resources()? {
            if let Some((name, found)) =
                list_snapshots(&cluster).into_iter().find(|(_, one)| one.name == identifier)
            {
                return match found.complete {
                    // A holder of a final snapshot is started when a cluster is restored from it.
                    true if cluster.spec.hibernated && source_of_holder(&cluster).is_none() => {
                        Err(PlatformError::InvalidState(format!(
                            "the snapshot is stored on the volumes of cluster {}, which is stopped: start the cluster first",
                            found.cluster
                        )))
                    }
                    true => Ok((cluster, name)),
                    false => Err(PlatformError::SnapshotIncomplete),
                };
            }
        }
        Err(PlatformError::SnapshotNotFound(identifier.to_owned()))
    }

    pub(super) fn request_snapshot(&self, cluster: &str, name: &str) -> PlatformResult {
        check_snapshot_name(name)?;
        // The operator creates a snapshot only once for each requested name, so clear the old request before
        // reusing the name of a deleted snapshot.
        if created_snapshot(&self.get_resource(cluster)?) == Some(name) {
            self.patch_with_retry(cluster, |_| Ok(annotation_patch(ANNOTATION_SNAPSHOT, Value::Null)))?;
        }
        let is_free = |current: &AuroraCluster| {
            created_snapshot(current) != Some(name)
                && !has_snapshot(current, name)
                && requested_snapshot_name(current, ANNOTATION_DELETE_SNAPSHOT) != Some(name)
        };
        self.wait_until(cluster, is_free)?;
        let build_patch = |current: &AuroraCluster| {
            if instance_map_of(current)?.len() == 0 {
                return Err(PlatformError::InvalidState(
                    "the cluster has no instances, and only a running cluster can take a snapshot".to_owned(),
                ));
            }
            if let Some(other) = pending_snapshot(current) {
                return Err(PlatformError::InvalidState(format!(
                    "snapshot {other} of this cluster is still being created"
                )));
            }
            let mut patch = enable_archive_patch(current);
            patch["metadata"]["annotations"][ANNOTATION_SNAPSHOT] = name.into();
            Ok(patch)
        };
        self.patch_with_retry(cluster, build_patch).map(drop)
    }

    pub(super) fn request_snapshot_deletion(&self, identifier: &str) -> PlatformResult {
        let all = self.list_resources()?;
        if let Some(holder) = all.iter().find(|one| is_holder_of(one, identifier)) {
            check_no_dependents(&all, &holder.name_any(), None)?;
            return self.delete_resource_and_claims(&holder.name_any());
        }
        // If the operator cannot create the snapshot, withdraw the request for it. Otherwise the operator
        // would retry forever, and the pending snapshot would block deletion of the cluster.
        let is_stuck = |one: &AuroraCluster| {
            stuck_snapshot(one).is_some_and(|name| name.eq_ignore_ascii_case(identifier))
        };
        if let Some(cluster) = all.into_iter().find(is_stuck) {
            let withdrawn = |current: &AuroraCluster| match is_stuck(current) {
                true => Ok(annotation_patch(ANNOTATION_SNAPSHOT, Value::Null)),
                false => Err(PlatformError::InvalidState(
                    "the snapshot's status has just changed: try again".to_owned(),
                )),
            };
            return self.patch_with_retry(&cluster.name_any(), withdrawn).map(drop);
        }
        let (cluster, name) = self.find_snapshot(identifier)?;
        let cluster = cluster.name_any();
        check_no_dependents(&self.list_resources()?, &cluster, Some(&name))?;
        // All snapshot deletions are requested through one annotation, so wait until the operator has handled
        // the previous deletion.
        self.wait_until(&cluster, |current| {
            requested_snapshot_name(current, ANNOTATION_DELETE_SNAPSHOT).is_none()
        })?;
        self.patch_with_retry(&cluster, |current| {
            Ok(request_annotation_patch(current, ANNOTATION_DELETE_SNAPSHOT, &name))
        })
        .map(drop)
    }
}
