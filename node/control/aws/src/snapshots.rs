//! RDS actions that create, list and delete cluster snapshots, and that restore or clone a cluster.

use std::collections::BTreeMap;

use crate::call_context::ApiCall;
use crate::clusters::{CLONE_GROUP, create_cluster_from_source, require_available, resource_id};
use crate::engine::{self, ENGINE};
use crate::error::ApiError;
use crate::metadata::SnapshotRecord;
use crate::platform::{
    AUTOMATED_SNAPSHOT_PREFIX, DbCluster, Platform, PlatformResult, RestoreSource, SnapshotListing,
};
use crate::xml::Xml;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SnapshotState {
    Creating,
    Available,
    Failed,
}

/// The status of each snapshot, by name.
#[derive(Default)]
struct SnapshotStates(BTreeMap<String, SnapshotState>);

impl SnapshotStates {
    /// Returns a snapshot's state. A snapshot that the platform does not report counts as being created, so
    /// it cannot be used.
    fn get(&self, name: &str) -> SnapshotState {
        self.0.get(name).copied().unwrap_or(SnapshotState::Creating)
    }
}

/// Updates the snapshot metadata for snapshots that were created or deleted outside this API, and returns the
/// state of each snapshot.
fn sync_from_platform(call: &mut ApiCall<'_>) -> SnapshotStates {
    let platform_snapshots = match call.platform.snapshots() {
        SnapshotListing::RequestedOnly { complete, creating } => {
            let status = |name: &String| match (complete.contains(name), creating.contains(name)) {
                (true, _) => SnapshotState::Available,
                (false, true) => SnapshotState::Creating,
                (false, false) => SnapshotState::Failed,
            };
            return SnapshotStates(
                call.metadata.snapshots.keys().map(|name| (name.clone(), status(name))).collect(),
            );
        }
        SnapshotListing::Unknown => return SnapshotStates::default(),
        SnapshotListing::All(platform_snapshots) => platform_snapshots,
    };
    let known = |name: &String, cluster_metadata: &SnapshotRecord| {
        platform_snapshots.iter().any(|one| one.name == *name && one.cluster == cluster_metadata.cluster)
    };
    call.metadata.snapshots.retain(|name, snapshot| known(name, snapshot));
    let clusters = call.platform.clusters();
    let mut statuses = SnapshotStates::default();
    for one in platform_snapshots {
        let cluster = clusters.iter().find(|cluster| cluster.name == one.cluster);
        let user = cluster.map(|cluster| cluster.user.clone()).unwrap_or_default();
        let cluster_metadata = call.metadata.clusters.get(&one.cluster).cloned().unwrap_or_default();
        let new =
            SnapshotRecord { cluster: one.cluster.clone(), created: one.created_at, cluster_metadata, user };
        let known = call.metadata.snapshots.entry(one.name.clone()).or_insert(new);
        if one.complete && known.cluster == one.cluster {
            statuses.0.insert(one.name, SnapshotState::Available);
        }
    }
    statuses
}

fn snapshot_type(name: &str) -> &'static str {
    if name.starts_with(AUTOMATED_SNAPSHOT_PREFIX) { "automated" } else { "manual" }
}

fn render_snapshot(
    call: &ApiCall<'_>,
    name: &str,
    snapshot: &SnapshotRecord,
    statuses: &SnapshotStates,
) -> Xml {
    let (status, percent) = match statuses.get(name) {
        SnapshotState::Creating => ("creating", 0),
        SnapshotState::Available => ("available", 100),
        SnapshotState::Failed => ("failed", 0),
    };
    Xml::default()
        .text_element("DBClusterSnapshotIdentifier", name)
        .text_element("DBClusterSnapshotArn", call.arn("cluster-snapshot", name))
        .text_element("DBClusterIdentifier", &snapshot.cluster)
        .text_element("Status", status)
        .text_element("PercentProgress", percent)
        .text_element("SnapshotType", snapshot_type(name))
        .text_element("Engine", ENGINE)
        .text_element("EngineMode", "provisioned")
        .text_element("EngineVersion", engine::cluster_version(&snapshot.cluster_metadata.attributes))
        .text_element(
            "DbClusterResourceId",
            snapshot.cluster_metadata.resource_id("cluster", &snapshot.cluster),
        )
        .text_element("MasterUsername", &snapshot.user)
        .text_element("SnapshotCreateTime", snapshot.created)
        .text_element("ClusterCreateTime", snapshot.cluster_metadata.created)
        .text_element(
            "StorageEncrypted",
            snapshot.cluster_metadata.attributes.get("StorageEncrypted").unwrap_or("false"),
        )
        .text_element("AllocatedStorage", 1)
        .append(&call.render_tags("cluster-snapshot", name))
}

/// Starts a snapshot of the cluster with the platform's method `take`, and stores its metadata.
pub(crate) fn start_snapshot(
    call: &mut ApiCall<'_>,
    cluster: &DbCluster,
    name: &str,
    take: impl FnOnce(&dyn Platform) -> PlatformResult,
) -> Result<(), ApiError> {
    sync_from_platform(call);
    if call.metadata.snapshots.contains_key(name) {
        let text = format!(
            "Cannot create the cluster snapshot because one with the identifier {name} already exists."
        );
        return Err(ApiError::new("DBClusterSnapshotAlreadyExistsFault", text));
    }
    require_available(cluster)?;
    take(call.platform).map_err(ApiError::invalid_cluster_state)?;
    let cluster_metadata = call.cluster_metadata(cluster).clone();
    let (cluster, user) = (cluster.name.clone(), cluster.user.clone());
    call.metadata
        .snapshots
        .insert(name.to_owned(), SnapshotRecord { cluster, created: call.now, cluster_metadata, user });
    call.store_request_tags("cluster-snapshot", name);
    Ok(())
}

fn snapshot_not_found(name: &str) -> ApiError {
    ApiError::new("DBClusterSnapshotNotFoundFault", format!("DBClusterSnapshot {name} not found."))
}

fn requested_snapshot(
    call: &mut ApiCall<'_>,
    field: &str,
) -> Result<(String, SnapshotRecord, SnapshotStates), ApiError> {
    let statuses = sync_from_platform(call);
    let name = call.fields.identifier(field)?;
    let snapshot = call.metadata.snapshots.get(&name).cloned().ok_or_else(|| snapshot_not_found(&name))?;
    Ok((name, snapshot, statuses))
}

pub(crate) fn create(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.new_identifier("DBClusterSnapshotIdentifier")?;
    let cluster = call.requested_cluster()?;
    start_snapshot(call, &cluster, &name, |platform| platform.take_snapshot(&cluster.name, &name))?;
    let snapshot = call.metadata.snapshots[&name].clone();
    Ok(Xml::default()
        .element("DBClusterSnapshot", &render_snapshot(call, &name, &snapshot, &SnapshotStates::default())))
}

pub(crate) fn describe(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (mut all, statuses): (Vec<(String, SnapshotRecord)>, _) =
        match call.fields.get("DBClusterSnapshotIdentifier") {
            Some(_) => {
                let (name, snapshot, statuses) = requested_snapshot(call, "DBClusterSnapshotIdentifier")?;
                (vec![(name, snapshot)], statuses)
            }
            None => {
                let statuses = sync_from_platform(call);
                (call.metadata.snapshots.clone().into_iter().collect(), statuses)
            }
        };
    if call.fields.get("DBClusterIdentifier").is_some() {
        let cluster = call.fields.identifier("DBClusterIdentifier")?;
        all.retain(|(_, snapshot)| snapshot.cluster == cluster);
    }
    if let Some(id) = call.fields.get("DbClusterResourceId") {
        all.retain(|(_, snapshot)| snapshot.cluster_metadata.resource_id("cluster", &snapshot.cluster) == id);
    }
    if let Some(requested_type) = call.fields.get("SnapshotType") {
        all.retain(|(name, _)| snapshot_type(name) == requested_type);
    }
    let all = call.apply_filters(
        all,
        &[
            ("db-cluster-id", |(_, snapshot)| snapshot.cluster.clone()),
            ("db-cluster-snapshot-id", |(name, _)| name.clone()),
            ("snapshot-type", |(name, _)| snapshot_type(name).to_owned()),
            ("engine", |_| ENGINE.to_owned()),
        ],
    )?;
    let render_named = |(name, snapshot): &(String, SnapshotRecord)| {
        (name.clone(), render_snapshot(call, name, snapshot, &statuses))
    };
    let all = all.iter().map(render_named).collect();
    call.paginate("DBClusterSnapshots", "DBClusterSnapshot", all)
}

/// Handles `DescribeDBClusterSnapshotAttributes`. Snapshots are never shared with other accounts.
pub(crate) fn describe_attributes(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, ..) = requested_snapshot(call, "DBClusterSnapshotIdentifier")?;
    let restore =
        Xml::default().text_element("AttributeName", "restore").list("AttributeValues", "AttributeValue", []);
    let result = Xml::default().text_element("DBClusterSnapshotIdentifier", name).list(
        "DBClusterSnapshotAttributes",
        "DBClusterSnapshotAttribute",
        [restore],
    );
    Ok(Xml::default().element("DBClusterSnapshotAttributesResult", &result))
}

pub(crate) fn delete(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, snapshot, statuses) = requested_snapshot(call, "DBClusterSnapshotIdentifier")?;
    let rendered = render_snapshot(call, &name, &snapshot, &statuses);
    let invalid_state = |reason: String| ApiError::new("InvalidDBClusterSnapshotStateFault", reason);
    if snapshot_type(&name) == "automated" {
        return Err(invalid_state("Only manual snapshots may be deleted.".to_owned()));
    }
    call.platform.delete_snapshot(&name).map_err(|error| invalid_state(error.to_string()))?;
    call.metadata.snapshots.remove(&name);
    call.metadata.tags.remove(&format!("cluster-snapshot:{name}"));
    Ok(Xml::default().element("DBClusterSnapshot", &rendered))
}

pub(crate) fn restore(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, snapshot, statuses) = requested_snapshot(call, "SnapshotIdentifier")?;
    if statuses.get(&name) != SnapshotState::Available {
        let text = format!("DBClusterSnapshot {name} is not in the available state.");
        return Err(ApiError::new("InvalidDBClusterSnapshotStateFault", text));
    }
    let source = RestoreSource::DbSnapshot(name);
    create_cluster_from_source(call, source, &snapshot.cluster_metadata, snapshot.user, None)
}

/// Returns the cluster that a request names by `SourceDBClusterIdentifier` or `SourceDbClusterResourceId`.
fn source_cluster(call: &mut ApiCall<'_>) -> Result<DbCluster, ApiError> {
    match (call.fields.get("SourceDbClusterResourceId"), call.fields.get("SourceDBClusterIdentifier")) {
        (None, _) => call.cluster(&call.fields.identifier("SourceDBClusterIdentifier")?),
        (Some(id), None) => {
            let found =
                call.platform.clusters().into_iter().find(|cluster| resource_id(call, &cluster.name) == id);
            found.ok_or_else(|| ApiError::cluster_not_found(id))
        }
        (Some(_), Some(_)) => Err(ApiError::invalid_combination(
            "SourceDBClusterIdentifier and SourceDbClusterResourceId cannot both be specified",
        )),
    }
}

/// Handles `RestoreDBClusterToPointInTime`. With either restore type (`full-copy` or `copy-on-write`), the
/// new cluster shares files with its source until one of them writes.
pub(crate) fn restore_to_point_in_time(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let source = source_cluster(call)?;
    match call.fields.get("RestoreType") {
        None | Some("full-copy" | "copy-on-write") => {}
        Some(other) => return Err(ApiError::invalid_value(format!("Invalid restore type: {other}"))),
    }
    let latest = call.fields.flag("UseLatestRestorableTime")? == Some(true);
    let origin = match (latest, call.fields.time("RestoreToTime")?) {
        (true, None) => RestoreSource::LatestState(source.name.clone()),
        (false, Some(_)) if call.fields.get("RestoreType") == Some("copy-on-write") => {
            return Err(ApiError::invalid_combination(
                "RestoreToTime cannot be specified with RestoreType copy-on-write",
            ));
        }
        (false, Some(_)) if source.restorable_range.is_none() => {
            let text = "RestoreToTime requires a cluster with a BacktrackWindow. Specify UseLatestRestorableTime instead.";
            return Err(ApiError::invalid_combination(text));
        }
        (false, Some(target_time)) => RestoreSource::PointInTime(source.name.clone(), target_time),
        (true, Some(_)) | (false, None) => {
            let text = "Either RestoreToTime or UseLatestRestorableTime must be specified";
            return Err(ApiError::invalid_combination(text));
        }
    };
    require_available(&source)?;
    let source_metadata = call.cluster_metadata(&source).clone();
    // A clone joins the group of its source. Concurrent first clones derive the same group ID.
    let clone_group = (call.fields.get("RestoreType") == Some("copy-on-write")).then(|| {
        let existing = source_metadata.attributes.get(CLONE_GROUP);
        existing.map_or_else(|| source_metadata.resource_id("clones", &source.name), str::to_owned)
    });
    let response =
        create_cluster_from_source(call, origin, &source_metadata, source.user, clone_group.as_deref())?;
    if let Some(group) = clone_group {
        call.metadata
            .clusters
            .entry(source.name)
            .or_insert(source_metadata)
            .attributes
            .set(CLONE_GROUP, &group);
    }
    Ok(response)
}
