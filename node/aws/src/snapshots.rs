//! Snapshots of clusters, and clusters that begin from one or from what another cluster has now.

use std::collections::BTreeMap;

use crate::call::Call;
use crate::clusters::{ENGINE, ENGINE_VERSION, create_from, serving};
use crate::fault::Fault;
use crate::platform::{AUTOMATED, Cluster, Origin, Snapshots};
use crate::store::Snapshot;
use crate::xml::Xml;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Creating,
    Available,
    Failed,
}

/// The status of each snapshot, by name.
#[derive(Default)]
struct Statuses(BTreeMap<String, Status>);

impl Statuses {
    /// A snapshot that the platform says nothing about counts as being created, so it cannot be used.
    fn of(&self, name: &str) -> Status {
        self.0.get(name).copied().unwrap_or(Status::Creating)
    }
}

/// Learns what others have done, where they make and remove snapshots as well.
fn look(call: &mut Call<'_>) -> Statuses {
    let there = match call.platform.snapshots() {
        Snapshots::Ordered { complete, creating } => {
            let status = |name: &String| match (complete.contains(name), creating.contains(name)) {
                (true, _) => Status::Available,
                (false, true) => Status::Creating,
                (false, false) => Status::Failed,
            };
            return Statuses(call.store.snapshots.keys().map(|name| (name.clone(), status(name))).collect());
        }
        Snapshots::Unknown => return Statuses::default(),
        Snapshots::All(there) => there,
    };
    let known =
        |name: &String, of: &Snapshot| there.iter().any(|one| one.name == *name && one.cluster == of.cluster);
    call.store.snapshots.retain(|name, snapshot| known(name, snapshot));
    let clusters = call.platform.clusters();
    let mut statuses = Statuses::default();
    for one in there {
        let cluster = clusters.iter().find(|cluster| cluster.name == one.cluster);
        let user = cluster.map(|cluster| cluster.user.clone()).unwrap_or_default();
        let of = call.store.clusters.get(&one.cluster).cloned().unwrap_or_default();
        let new = Snapshot { cluster: one.cluster.clone(), created: one.taken, of, user };
        let known = call.store.snapshots.entry(one.name.clone()).or_insert(new);
        if one.complete && known.cluster == one.cluster {
            statuses.0.insert(one.name, Status::Available);
        }
    }
    statuses
}

fn kind(name: &str) -> &'static str {
    if name.starts_with(AUTOMATED) { "automated" } else { "manual" }
}

fn shown(call: &Call<'_>, name: &str, snapshot: &Snapshot, statuses: &Statuses) -> Xml {
    let (status, percent) = match statuses.of(name) {
        Status::Creating => ("creating", 0),
        Status::Available => ("available", 100),
        Status::Failed => ("failed", 0),
    };
    Xml::default()
        .text("DBClusterSnapshotIdentifier", name)
        .text("DBClusterSnapshotArn", call.arn("cluster-snapshot", name))
        .text("DBClusterIdentifier", &snapshot.cluster)
        .text("Status", status)
        .text("PercentProgress", percent)
        .text("SnapshotType", kind(name))
        .text("Engine", ENGINE)
        .text("EngineMode", "provisioned")
        .text("EngineVersion", snapshot.of.said.get("EngineVersion").unwrap_or(ENGINE_VERSION))
        .text("MasterUsername", &snapshot.user)
        .text("SnapshotCreateTime", snapshot.created)
        .text("ClusterCreateTime", snapshot.of.created)
        .text("StorageEncrypted", snapshot.of.said.get("StorageEncrypted").unwrap_or("false"))
        .text("AllocatedStorage", 1)
        .and(&call.tags("cluster-snapshot", name))
}

/// Begins a snapshot.
pub(crate) fn take(call: &mut Call<'_>, cluster: &Cluster, name: &str) -> Result<(), Fault> {
    look(call);
    if call.store.snapshots.contains_key(name) {
        let text = format!(
            "Cannot create the cluster snapshot because one with the identifier {name} already exists."
        );
        return Err(Fault::new("DBClusterSnapshotAlreadyExistsFault", text));
    }
    serving(cluster)?;
    call.platform.take_snapshot(&cluster.name, name).map_err(Fault::cluster_state)?;
    let of = call.store.clusters.get(&cluster.name).cloned().unwrap_or_default();
    let (cluster, user) = (cluster.name.clone(), cluster.user.clone());
    call.store.snapshots.insert(name.to_owned(), Snapshot { cluster, created: call.now, of, user });
    call.tag("cluster-snapshot", name);
    Ok(())
}

fn no_snapshot(name: &str) -> Fault {
    Fault::new("DBClusterSnapshotNotFoundFault", format!("DBClusterSnapshot {name} not found."))
}

fn named(call: &mut Call<'_>, field: &str) -> Result<(String, Snapshot, Statuses), Fault> {
    let statuses = look(call);
    let name = call.fields.identifier(field)?;
    let snapshot = call.store.snapshots.get(&name).cloned().ok_or_else(|| no_snapshot(&name))?;
    Ok((name, snapshot, statuses))
}

pub(crate) fn create(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let name = call.fields.new_identifier("DBClusterSnapshotIdentifier")?;
    let cluster = call.named_cluster()?;
    take(call, &cluster, &name)?;
    let snapshot = call.store.snapshots[&name].clone();
    Ok(Xml::default().with("DBClusterSnapshot", &shown(call, &name, &snapshot, &Statuses::default())))
}

pub(crate) fn describe(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (mut all, statuses): (Vec<(String, Snapshot)>, _) =
        match call.fields.get("DBClusterSnapshotIdentifier") {
            Some(_) => {
                let (name, snapshot, statuses) = named(call, "DBClusterSnapshotIdentifier")?;
                (vec![(name, snapshot)], statuses)
            }
            None => {
                let statuses = look(call);
                (call.store.snapshots.clone().into_iter().collect(), statuses)
            }
        };
    if call.fields.get("DBClusterIdentifier").is_some() {
        let cluster = call.fields.identifier("DBClusterIdentifier")?;
        all.retain(|(_, snapshot)| snapshot.cluster == cluster);
    }
    if let Some(wanted) = call.fields.get("SnapshotType") {
        all.retain(|(name, _)| kind(name) == wanted);
    }
    let all = call.filtered(
        all,
        &[
            ("db-cluster-id", |(_, snapshot)| snapshot.cluster.clone()),
            ("db-cluster-snapshot-id", |(name, _)| name.clone()),
            ("snapshot-type", |(name, _)| kind(name).to_owned()),
            ("engine", |_| ENGINE.to_owned()),
        ],
    )?;
    let shown =
        |(name, snapshot): &(String, Snapshot)| (name.clone(), shown(call, name, snapshot, &statuses));
    let all = all.iter().map(shown).collect();
    call.page("DBClusterSnapshots", "DBClusterSnapshot", all)
}

/// Nobody else can restore it.
pub(crate) fn attributes(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, ..) = named(call, "DBClusterSnapshotIdentifier")?;
    let restore =
        Xml::default().text("AttributeName", "restore").list("AttributeValues", "AttributeValue", []);
    let result = Xml::default().text("DBClusterSnapshotIdentifier", name).list(
        "DBClusterSnapshotAttributes",
        "DBClusterSnapshotAttribute",
        [restore],
    );
    Ok(Xml::default().with("DBClusterSnapshotAttributesResult", &result))
}

pub(crate) fn delete(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, snapshot, statuses) = named(call, "DBClusterSnapshotIdentifier")?;
    let shown = shown(call, &name, &snapshot, &statuses);
    let refused = |why: String| Fault::new("InvalidDBClusterSnapshotStateFault", why);
    if kind(&name) == "automated" {
        return Err(refused("Only manual snapshots may be deleted.".to_owned()));
    }
    call.platform.delete_snapshot(&name).map_err(refused)?;
    call.store.snapshots.remove(&name);
    call.store.tags.remove(&format!("cluster-snapshot:{name}"));
    Ok(Xml::default().with("DBClusterSnapshot", &shown))
}

pub(crate) fn restore(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, snapshot, statuses) = named(call, "SnapshotIdentifier")?;
    if statuses.of(&name) != Status::Available {
        let text = format!("DBClusterSnapshot {name} is not in the available state.");
        return Err(Fault::new("InvalidDBClusterSnapshotStateFault", text));
    }
    create_from(call, Origin::Snapshot(name), snapshot.of, snapshot.user)
}

/// A clone, or a copy: here both share their files until one of them writes.
pub(crate) fn restore_to_time(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let source = call.cluster(&call.fields.identifier("SourceDBClusterIdentifier")?)?;
    match call.fields.get("RestoreType") {
        None | Some("full-copy" | "copy-on-write") => {}
        Some(other) => return Err(Fault::value(format!("Invalid restore type: {other}"))),
    }
    let latest = call.fields.flag("UseLatestRestorableTime")? == Some(true);
    let origin = match (latest, call.fields.time("RestoreToTime")?) {
        (true, None) => Origin::Cluster(source.name.clone()),
        (false, Some(_)) if call.fields.get("RestoreType") == Some("copy-on-write") => {
            return Err(Fault::combination(
                "RestoreToTime cannot be specified with RestoreType copy-on-write",
            ));
        }
        (false, Some(_)) if source.restorable.is_none() => {
            let text = "Only UseLatestRestorableTime is possible for a cluster without a BacktrackWindow";
            return Err(Fault::combination(text));
        }
        (false, Some(moment)) => Origin::Moment(source.name.clone(), moment),
        (true, Some(_)) | (false, None) => {
            let text = "Either RestoreToTime or UseLatestRestorableTime must be specified";
            return Err(Fault::combination(text));
        }
    };
    serving(&source)?;
    let known = call.store.clusters.get(&source.name).cloned().unwrap_or_default();
    create_from(call, origin, known, source.user)
}
