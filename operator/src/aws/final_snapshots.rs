//! Implements `DeleteDBCluster` with a final snapshot.
//!
//! A snapshot is stored on its cluster's volumes, and a client may reuse the name of a deleted cluster. The final
//! snapshot therefore gets its own `AuroraCluster`, the *holder*: a clone that the RDS API lists only as a snapshot.
//! The holder is hibernated unless a cluster is being restored from it.
//!
//! Invariants:
//! - A cluster is deleted only after its holder reports the snapshot.
//! - All progress is stored in annotations, so the deletion continues after a restart of the API.

use std::collections::BTreeSet;

use crds::cluster::{AuroraCluster, AuroraClusterSpec};
use crds::names::ANNOTATION_SNAPSHOT;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use node_aws::platform::PlatformResult;
use serde_json::{Value, json};
use tracing::warn;
use xxhash_rust::xxh3::xxh3_64;

use super::clusters::{KubernetesPlatform, annotation_patch, point_in_time_bootstrap};
use super::snapshots::{
    DEFAULT_BACKTRACK_WINDOW, check_deletable, check_snapshot_name, enable_archive_patch,
    find_dependent_cluster, has_snapshot,
};

/// Annotation of a holder, with the name of the cluster whose final snapshot it holds.
const ANNOTATION_SOURCE: &str = "borealis.dev/aws-final-snapshot-of";
/// Annotation of a holder, with the UID of that cluster. It is removed when the cluster has been deleted.
const ANNOTATION_SOURCE_UID: &str = "borealis.dev/aws-source-uid";
/// Annotation of a cluster without RDS instances that runs only so that its holder can copy the data.
const ANNOTATION_DELETING: &str = "borealis.dev/aws-deleting";

#[derive(Clone, Debug, PartialEq, Eq)]
enum FinalSnapshotStep {
    /// Starts the cluster and its archive, so that the holder can copy the data.
    StartSource(String),
    /// Deletes the cluster and its PVCs.
    DeleteSource {
        cluster: String,
        holder: String,
    },
    /// Stops the cluster again, because its holder was deleted.
    CancelDeletion(String),
    SetHolderHibernated(String, bool),
}

/// Returns the name of the cluster whose final snapshot this resource holds, if the resource is a holder.
pub(super) fn source_of_holder(resource: &AuroraCluster) -> Option<&String> {
    resource.annotations().get(ANNOTATION_SOURCE)
}

/// Returns whether the cluster is deleted as soon as its final snapshot exists.
pub(super) fn awaits_final_snapshot(resource: &AuroraCluster) -> bool {
    resource.annotations().contains_key(ANNOTATION_DELETING)
}

/// Returns whether this resource is the holder of the named snapshot.
pub(super) fn is_holder_of(resource: &AuroraCluster, snapshot: &str) -> bool {
    source_of_holder(resource).is_some()
        && resource.annotations().get(ANNOTATION_SNAPSHOT).is_some_and(|name| name == snapshot)
}

fn is_source_of(cluster: &AuroraCluster, holder: &AuroraCluster) -> bool {
    holder
        .annotations()
        .get(ANNOTATION_SOURCE_UID)
        .is_some_and(|uid| cluster.metadata.uid.as_ref() == Some(uid))
}

/// Returns the next steps, each with the name of the cluster whose final snapshot it concerns.
fn plan_steps(all: &[AuroraCluster]) -> Vec<(String, FinalSnapshotStep)> {
    let is_cancelled = |cluster: &&AuroraCluster| {
        awaits_final_snapshot(cluster) && !all.iter().any(|holder| is_source_of(cluster, holder))
    };
    let cancel =
        |cluster: &AuroraCluster| (cluster.name_any(), FinalSnapshotStep::CancelDeletion(cluster.name_any()));
    let advance =
        |holder: &AuroraCluster| source_of_holder(holder).cloned().zip(plan_holder_step(all, holder));
    all.iter().filter(is_cancelled).map(cancel).chain(all.iter().filter_map(advance)).collect()
}

fn plan_holder_step(all: &[AuroraCluster], holder: &AuroraCluster) -> Option<FinalSnapshotStep> {
    let cluster = source_of_holder(holder)?.clone();
    let source = all.iter().find(|one| is_source_of(one, holder));
    if !has_snapshot(holder, holder.annotations().get(ANNOTATION_SNAPSHOT)?) && !has_finished(holder) {
        return source
            .filter(|source| !awaits_final_snapshot(source))
            .map(|_| FinalSnapshotStep::StartSource(cluster));
    }
    if !has_finished(holder) {
        // Since the request, the cluster may have been protected, or gained snapshots or clones, through Kubernetes.
        let is_blocked = source
            .is_some_and(|source| source.spec.deletion_protection || check_deletable(all, &cluster).is_err());
        return (!is_blocked).then(|| FinalSnapshotStep::DeleteSource { cluster, holder: holder.name_any() });
    }
    let is_idle = find_dependent_cluster(all, &holder.name_any(), None).is_none();
    (holder.spec.hibernated != is_idle)
        .then(|| FinalSnapshotStep::SetHolderHibernated(holder.name_any(), is_idle))
}

/// Returns whether the holder's source has been deleted.
fn has_finished(holder: &AuroraCluster) -> bool {
    !holder.annotations().contains_key(ANNOTATION_SOURCE_UID)
}

/// Builds a holder. Its name is unique, so that it never finds the PVCs of an earlier holder.
fn new_holder(source: &AuroraCluster, snapshot: &str, now: Timestamp) -> AuroraCluster {
    let (cluster, uid, spec) = (source.name_any(), source.uid().unwrap_or_default(), source.spec.clone());
    let suffix = xxh3_64(format!("{uid} {snapshot} {now}").as_bytes()) >> 32;
    let spec = AuroraClusterSpec {
        mode: spec.mode,
        image: spec.image,
        instances: 1,
        backtrack_window: Some(DEFAULT_BACKTRACK_WINDOW.to_owned()),
        bootstrap: Some(point_in_time_bootstrap(&cluster, None)),
        storage: spec.storage,
        database: spec.database,
        tls: spec.tls,
        instance_template: spec.instance_template,
        storage_template: spec.storage_template,
        ..AuroraClusterSpec::default()
    };
    let mut holder = AuroraCluster::new(&format!("final-{cluster:.24}-{suffix:08x}"), spec);
    let annotations = [
        (ANNOTATION_SOURCE, cluster),
        (ANNOTATION_SOURCE_UID, uid),
        (ANNOTATION_SNAPSHOT, snapshot.to_owned()),
    ];
    holder.annotations_mut().extend(annotations.map(|(name, value)| (name.to_owned(), value)));
    holder
}

impl KubernetesPlatform {
    /// Creates the holder of a cluster's final snapshot, which starts the deletion.
    pub(super) fn create_holder(&self, cluster: &str, snapshot: &str) -> PlatformResult {
        check_snapshot_name(snapshot)?;
        check_deletable(&self.list_resources()?, cluster)?;
        let source = self.get_resource(cluster)?;
        self.create_resource(
            new_holder(&source, snapshot, Timestamp::now()),
            self.admin_credentials(&source)?,
        )
    }

    /// Returns the clusters for which [`Self::advance_final_snapshots`] has a step to take.
    pub(super) fn clusters_with_final_snapshot_steps(&self) -> BTreeSet<String> {
        // `Platform::clusters` logs the failure to list the resources.
        let all = self.list_resources().unwrap_or_default();
        plan_steps(&all).into_iter().map(|(cluster, _)| cluster).collect()
    }

    /// Takes the next step for each final snapshot of a cluster. A step that fails is retried by the next call.
    pub(super) fn advance_final_snapshots(&self, cluster: &str) {
        let all = self.list_resources().unwrap_or_default();
        for (_, step) in plan_steps(&all).into_iter().filter(|(source, _)| source == cluster) {
            if let Err(error) = self.apply_step(&all, &step) {
                warn!(%error, ?step, "failed to advance a final snapshot; retrying later");
            }
        }
    }

    fn apply_step(&self, all: &[AuroraCluster], step: &FinalSnapshotStep) -> PlatformResult {
        let set_running = |cluster: &str, is_running: bool| {
            self.patch_with_retry(cluster, |current| {
                let mut patch = if is_running { enable_archive_patch(current) } else { json!({}) };
                patch["spec"]["hibernated"] = json!(!is_running);
                patch["metadata"]["annotations"][ANNOTATION_DELETING] = json!(is_running.then_some("true"));
                Ok(patch)
            })
        };
        match step {
            FinalSnapshotStep::StartSource(cluster) => set_running(cluster, true),
            FinalSnapshotStep::CancelDeletion(cluster) => set_running(cluster, false),
            FinalSnapshotStep::SetHolderHibernated(holder, hibernated) => {
                self.patch_with_retry(holder, |_| Ok(json!({ "spec": { "hibernated": hibernated } })))
            }
            FinalSnapshotStep::DeleteSource { cluster, holder } => {
                let find = |name: &String| all.iter().find(|one| one.name_any() == *name);
                // A new cluster with the same name must keep its PVCs.
                if find(cluster)
                    .zip(find(holder))
                    .is_none_or(|(cluster, holder)| is_source_of(cluster, holder))
                {
                    self.delete_resource_and_claims(cluster)?;
                }
                self.patch_with_retry(holder, |_| Ok(annotation_patch(ANNOTATION_SOURCE_UID, Value::Null)))
            }
        }
        .map(drop)
    }
}
