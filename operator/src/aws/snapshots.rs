//! Snapshots, as the API of Amazon RDS orders and lists them: annotations of the resource, and what its status says.
//!
//! There an identifier is one of all clusters', here a name is one of its cluster's. What a schedule has made is called as on
//! Amazon's side, `rds:shop-2026-12-24-03-00`, and belongs to the schedule.

use crds::bootstrap::{BootstrapSpec, FromSnapshot, PointInTime};
use crds::cluster::AuroraCluster;
use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use crds::snapshots::{is_name, scheduled_at};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use node_aws::platform::{AUTOMATED, Done, Snapshot};
use serde_json::{Value, json};

use super::clusters::{Clusters, annotate, members, request};
use crate::requests::pending;

/// The history of which snapshots are made, where nobody has asked for one. Amazon's is of a day at least.
const HISTORY: &str = "24h";

/// What has to change about a cluster so that its history is kept; nothing if it is.
pub(super) fn history(of: &AuroraCluster) -> Value {
    if of.spec.goes_back() { json!({}) } else { json!({ "spec": { "backtrackWindow": HISTORY } }) }
}

fn identifier(cluster: &str, name: &str) -> String {
    match scheduled_at(name).and_then(|_| name.split_once('-')) {
        Some((_, time)) => format!("{AUTOMATED}{cluster}-{time}"),
        None => name.to_ascii_lowercase(),
    }
}

fn asked<'a>(of: &'a AuroraCluster, annotation: &str) -> Option<&'a str> {
    pending(of, annotation).filter(|name| !name.is_empty())
}

fn made(of: &AuroraCluster) -> Option<&str> {
    of.status.as_ref()?.snapshot_made.as_deref()
}

fn has(of: &AuroraCluster, name: &str) -> bool {
    of.status.iter().flat_map(|status| &status.snapshots).any(|one| one.name == name)
}

/// The one that the operator has yet to make.
fn awaited(of: &AuroraCluster) -> Option<&str> {
    let possible = |name: &&str| is_name(name) && scheduled_at(name).is_none();
    asked(of, ANNOTATION_SNAPSHOT).filter(possible).filter(|name| made(of) != Some(*name) && !has(of, name))
}

/// The one that the operator has yet to make, if it reports that it cannot.
fn stuck(of: &AuroraCluster) -> Option<&str> {
    let mut conditions = of.status.iter().flat_map(|status| &status.conditions);
    let blocked = conditions.any(|one| {
        one.condition_type == "Snapshots" && matches!(one.reason.as_str(), "SnapshotTrouble" | "Hibernated")
    });
    awaited(of).filter(|_| blocked)
}

/// The names of a cluster's snapshots, and how the API shows them.
fn all(of: &AuroraCluster) -> Vec<(String, Snapshot)> {
    let cluster = of.name_any();
    let snapshot = |name: &str, taken: Option<Timestamp>| {
        let (complete, taken) = (taken.is_some(), taken.unwrap_or_else(Timestamp::now));
        let shown = Snapshot { name: identifier(&cluster, name), cluster: cluster.clone(), taken, complete };
        (name.to_owned(), shown)
    };
    let goes = asked(of, ANNOTATION_DELETE_SNAPSHOT);
    let there = of.status.iter().flat_map(|status| &status.snapshots);
    let there = there.filter(|one| goes != Some(one.name.as_str()));
    let there = there.map(|one| snapshot(&one.name, Some(one.time.parse().unwrap_or_default())));
    there.chain(awaited(of).map(|name| snapshot(name, None))).collect()
}

/// A cluster that is to begin with rows of this one, or of this snapshot of it, and has not.
fn heir<'a>(all: &'a [AuroraCluster], cluster: &str, snapshot: Option<&str>) -> Option<&'a AuroraCluster> {
    let inherits = |one: &&AuroraCluster| match &one.spec.bootstrap {
        Some(BootstrapSpec { snapshot: Some(FromSnapshot { cluster: from, name, .. }), .. }) => {
            from == cluster && snapshot.is_none_or(|snapshot| snapshot == name)
        }
        Some(BootstrapSpec { point_in_time: Some(PointInTime { cluster: from, .. }), .. }) => {
            from == cluster && snapshot.is_none()
        }
        Some(_) | None => false,
    };
    let begun = |one: &AuroraCluster| {
        let mut told = one.status.iter().flat_map(|status| &status.conditions);
        told.any(|told| told.condition_type == "Bootstrapped" && told.status == "True")
    };
    all.iter().filter(inherits).find(|one| !begun(one))
}

/// Why the rows of a cluster, or of a snapshot, have to stay, if they have to.
fn needed(all: &[AuroraCluster], cluster: &str, snapshot: Option<&str>) -> Done {
    match heir(all, cluster, snapshot) {
        Some(heir) => Err(format!(
            "{} gets its rows from there with its first instance, and has none yet",
            heir.name_any()
        )),
        None => Ok(()),
    }
}

/// Whether a cluster can go with all that it keeps.
pub(super) fn may_go(all_clusters: &[AuroraCluster], cluster: &str) -> Done {
    needed(all_clusters, cluster, None)?;
    let own = all_clusters.iter().filter(|one| one.name_any() == cluster).flat_map(all);
    let ordered = own.map(|(_, one)| one.name).filter(|name| !name.starts_with(AUTOMATED));
    match ordered.collect::<Vec<_>>().as_slice() {
        [] => Ok(()),
        names => Err(format!(
            "its snapshots are on its volumes and would go with it: delete {} first",
            names.join(", ")
        )),
    }
}

impl Clusters {
    pub(super) fn snapshots_of_all(&self) -> Result<Vec<Snapshot>, String> {
        Ok(self.resources()?.iter().flat_map(all).map(|(_, one)| one).collect())
    }

    /// The cluster of a snapshot, and its name there.
    pub(super) fn find_snapshot(&self, identifier: &str) -> Result<(AuroraCluster, String), String> {
        for cluster in self.resources()? {
            if let Some((name, found)) = all(&cluster).into_iter().find(|(_, one)| one.name == identifier) {
                return match found.complete {
                    true if cluster.spec.hibernated => Err(format!(
                        "{} is stopped, and has it on its volumes: start it first",
                        found.cluster
                    )),
                    true => Ok((cluster, name)),
                    false => Err("it is still being made".to_owned()),
                };
            }
        }
        Err(format!("there is no snapshot {identifier}"))
    }

    pub(super) fn order_snapshot(&self, cluster: &str, name: &str) -> Done {
        if scheduled_at(name).is_some() {
            return Err(format!("{name} is a name for snapshots of a schedule: choose another one"));
        }
        // One of that name that was made and deleted would not be made again.
        if made(&self.resource(cluster)?) == Some(name) {
            self.change(cluster, |_| Ok(annotate(ANNOTATION_SNAPSHOT, Value::Null)))?;
        }
        let is_free = |now: &AuroraCluster| {
            made(now) != Some(name) && !has(now, name) && asked(now, ANNOTATION_DELETE_SNAPSHOT) != Some(name)
        };
        self.until(cluster, is_free)?;
        let ordered = |now: &AuroraCluster| {
            if members(now)?.len() == 0 {
                return Err("it has no instance: what runs makes snapshots".to_owned());
            }
            if let Some(other) = awaited(now) {
                return Err(format!("its snapshot {other} is still being made"));
            }
            let mut patch = history(now);
            patch["metadata"]["annotations"][ANNOTATION_SNAPSHOT] = name.into();
            Ok(patch)
        };
        self.change(cluster, ordered).map(drop)
    }

    pub(super) fn forget_snapshot(&self, identifier: &str) -> Done {
        // The operator would retry it for ever, and until then the cluster could not be deleted.
        let is_stuck =
            |one: &AuroraCluster| stuck(one).is_some_and(|name| name.eq_ignore_ascii_case(identifier));
        if let Some(cluster) = self.resources()?.into_iter().find(is_stuck) {
            let withdrawn = |now: &AuroraCluster| match is_stuck(now) {
                true => Ok(annotate(ANNOTATION_SNAPSHOT, Value::Null)),
                false => Err("its status has just changed: try again".to_owned()),
            };
            return self.change(&cluster.name_any(), withdrawn).map(drop);
        }
        let (cluster, name) = self.find_snapshot(identifier)?;
        let cluster = cluster.name_any();
        needed(&self.resources()?, &cluster, Some(&name))?;
        // There is one annotation for all.
        self.until(&cluster, |now| asked(now, ANNOTATION_DELETE_SNAPSHOT).is_none())?;
        self.change(&cluster, |now| Ok(request(now, ANNOTATION_DELETE_SNAPSHOT, &name))).map(drop)
    }
}
