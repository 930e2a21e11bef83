//! What a new cluster begins with: the rows of another one at a moment, which is settled before anything is made.

use crds::bootstrap::{Origin, Recovery, Source};
use crds::names::ClusterName;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::{Plan, Step};
use crate::controller::build::{self, beginning::Beginning};
use crate::controller::observe::Observed;
use crate::controller::status::bootstrap::has_begun;
use crate::controller::storage_copies::Given;

/// The API server tells in whole seconds when a resource was created.
const CREATED_WITHIN: SignedDuration = SignedDuration::from_secs(1);

/// How a cluster comes to its first rows.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum First {
    /// It has them, or begins with none.
    Here,
    /// Storage nodes get them before they start.
    From(Beginning),
    /// This is the moment that the specification leaves open, there.
    Moment { of: &'static str, time: String },
    /// The archive gets them from a store, or has them on a volume that began with another's.
    Recover,
    /// The archive needs such a volume: the VolumeSnapshot, and the snapshot on it that is meant.
    Claim { from: String, snapshot: Option<String> },
    /// Something has to come first.
    Wait(String),
}

/// What a store had, or a volume, goes from the archive to the storage nodes, like the rows of another cluster.
fn recover(want: &ValidatedCluster, seen: &Observed, source: &Source) -> First {
    let wait = |why: &str| First::Wait(why.to_owned());
    match (recovered(seen), source, &seen.given) {
        (None, Source::Store(Recovery { s3: None, .. }), _) => {
            wait("bootstrap.store has no s3, and there is no backup that has one")
        }
        (None, Source::Store(_), _) | (None, Source::Volume(_), Some(Given::Claimed(_))) => First::Recover,
        (None, Source::Volume(from), Some(Given::There(snapshot))) => {
            First::Claim { from: from.clone(), snapshot: snapshot.clone() }
        }
        (None, Source::Volume(_), Some(Given::Hidden(why))) => wait(why),
        (None, Source::Volume(from), Some(Given::Taken) | None) => First::Wait(format!(
            "the claim {} is a former cluster's, and does not begin with {from}: remove it, or choose another name",
            want.name.archive_claim()
        )),
        (Some(moment), ..) => First::From(Beginning {
            cluster: want.name.clone(),
            between_nodes: want.between_nodes.unwrap_or_default(),
            moment,
            name: format!("{moment} of {}", seen.owner.uid),
            replaces: false,
            formed: false,
        }),
    }
}

/// The moment that the archive has got. Once it is told it stays, whatever becomes of the archive.
pub(crate) fn recovered(seen: &Observed) -> Option<u64> {
    let told: Option<Timestamp> = seen.status.bootstrap_time.as_ref().and_then(|time| time.parse().ok());
    let told = told.and_then(|time| u64::try_from(time.as_millisecond()).ok());
    told.or_else(|| seen.archive.as_ref()?.says()?.recovered)
}

/// Decides.
pub(crate) fn choose(want: &ValidatedCluster, seen: &Observed) -> First {
    if let Some(source) = want.recovers.as_ref().filter(|_| !has_begun(seen)) {
        return recover(want, seen, source);
    }
    let (Some(Origin { cluster, snapshot, time }), Some(origin)) = (&want.begins_from, &seen.origin) else {
        return First::Here;
    };
    let Some(name) = ClusterName::new(cluster) else { return First::Here };
    if let Some(time) = time {
        let moment: Option<Timestamp> = time.parse().ok();
        let moment = moment.and_then(|moment| u64::try_from(moment.as_millisecond()).ok());
        let Some(moment) = moment else { return First::Wait(format!("{time} is no time")) };
        let (between_nodes, name_of) = (origin.between_nodes, format!("{cluster}@{moment}"));
        let beginning =
            Beginning { cluster: name, between_nodes, moment, name: name_of, replaces: false, formed: false };
        return First::From(beginning);
    }
    if !origin.is_there {
        return First::Wait(format!("there is no cluster {cluster} in this namespace"));
    }
    if !origin.goes_back {
        return First::Wait(format!("{cluster} has no backtrackWindow: its history is not kept"));
    }
    let time = |moment: u64| Timestamp::from_millisecond(i64::try_from(moment).ok()?).ok();
    if let Some(name) = snapshot {
        let kept = origin.says.iter().flat_map(|says| says.snapshots.iter().flatten());
        let found = kept.into_iter().find(|snapshot| snapshot.name == *name);
        return match found.and_then(|found| time(found.time)) {
            Some(time) => First::Moment { of: "snapshot", time: time.to_string() },
            None if origin.says.is_none() => First::Wait(format!("the archive of {cluster} does not answer")),
            None => First::Wait(format!("{cluster} has no snapshot {name}")),
        };
    }
    // Everything that had been acknowledged when this resource was created.
    let latest = origin.says.as_ref().and_then(|says| time(says.latest_restorable_time?));
    match latest.filter(|latest| seen.created.is_none_or(|created| *latest >= created + CREATED_WITHIN)) {
        Some(latest) => First::Moment { of: "pointInTime", time: latest.to_string() },
        None => First::Wait(format!("the archive of {cluster} has yet to record this moment")),
    }
}

impl First {
    /// Whether the cluster is yet to begin with what the archive gets, which can do so.
    pub(crate) fn recovers(&self, want: &ValidatedCluster) -> bool {
        want.recovers.is_some() && matches!(self, First::Recover | First::From(_))
    }

    /// What to do in the place of making the cluster; `None`: it can be made.
    pub(crate) fn instead(&self, want: &ValidatedCluster, seen: &Observed) -> Option<Plan> {
        let mut plan = super::endpoints(want, seen);
        match self {
            First::Here | First::From(_) | First::Recover => return None,
            First::Wait(_) => {}
            First::Claim { from, snapshot } => {
                let claim = build::copies::claim(want, &seen.owner, from, snapshot.as_deref());
                plan.steps.push(Step::Create(claim));
            }
            First::Moment { of, time } => {
                plan.steps.push(Step::Specify(json!({ "bootstrap": { *of: { "time": time } } })));
            }
        }
        Some(plan)
    }
}

#[cfg(test)]
mod tests {
    use crds::bootstrap::{BootstrapSpec, FromSnapshot, PointInTime};
    use crds::node_api::{ArchiveStatus, NodeStatus, SnapshotStatus};

    use super::*;
    use crate::controller::apply::Done;
    use crate::controller::build::tests::shop;
    use crate::controller::observe::{self, ArchiveSeen};
    use crate::controller::plan::tests::seen;
    use crate::controller::status::next;
    use crate::nodes::NodeSeen;

    #[test]
    fn a_copy_has_what_was_acknowledged_when_it_was_asked_for_or_at_the_time_that_it_names() {
        let mut seen = seen("---");
        let created = Timestamp::from_second(1_000).expect("a time");
        seen.created = Some(created);
        let from = |time: Option<&str>| {
            let time = time.map(str::to_owned);
            let point_in_time = Some(PointInTime { cluster: "orders".to_owned(), time });
            shop(|spec| spec.bootstrap = Some(BootstrapSpec { point_in_time, ..Default::default() }))
        };
        let open = from(None);
        assert_eq!(choose(&open, &seen), First::Here, "it has begun");
        let mut with = |is_there, goes_back, latest_restorable_time| {
            let says = Some(ArchiveStatus { latest_restorable_time, ..ArchiveStatus::default() });
            seen.origin = Some(observe::Origin { is_there, goes_back, says, ..Default::default() });
            match choose(&open, &seen) {
                First::Wait(why) => why,
                First::Moment { of: "pointInTime", time } => time,
                other => panic!("{other:?}"),
            }
        };
        assert!(with(false, false, None).contains("there is no cluster orders"));
        assert!(with(true, false, None).contains("no backtrackWindow"));
        assert!(with(true, true, Some(1_000_900)).contains("yet to record"));
        assert_eq!(with(true, true, Some(1_001_250)), "1970-01-01T00:16:41.25Z");
        let First::From(beginning) = choose(&from(Some("1970-01-01T00:16:41.25Z")), &seen) else {
            panic!("it is said")
        };
        assert_eq!((beginning.moment, beginning.name.as_str()), (1_001_250, "orders@1001250"));
    }

    #[test]
    fn a_copy_of_a_snapshot_has_the_moment_that_it_is_of() {
        let mut seen = seen("---");
        let snapshot = FromSnapshot { cluster: "orders".to_owned(), name: "monday".to_owned(), time: None };
        let want = shop(|spec| {
            spec.bootstrap = Some(BootstrapSpec { snapshot: Some(snapshot), ..Default::default() })
        });
        let mut with = |names: Option<&[&str]>| {
            let status = |name: &&str| SnapshotStatus { name: (*name).to_owned(), time: 7_001, bytes: 0 };
            let snapshots = |names: &[&str]| Some(names.iter().map(status).collect());
            let says = names.map(|names| ArchiveStatus { snapshots: snapshots(names), ..Default::default() });
            seen.origin =
                Some(observe::Origin { is_there: true, goes_back: true, says, ..Default::default() });
            choose(&want, &seen)
        };
        assert_eq!(with(None), First::Wait("the archive of orders does not answer".to_owned()));
        assert_eq!(with(Some(&["tuesday"])), First::Wait("orders has no snapshot monday".to_owned()));
        let time = "1970-01-01T00:00:07.001Z".to_owned();
        assert_eq!(with(Some(&["monday"])), First::Moment { of: "snapshot", time });
    }

    #[test]
    fn a_volume_snapshot_becomes_the_archives_volume_unless_that_is_somebody_elses() {
        let mut seen = seen("---");
        seen.storage.iter_mut().for_each(|node| node.node = NodeSeen::default());
        let volume_snapshot = Some("orders-monday-7".to_owned());
        let want = shop(|spec| {
            spec.bootstrap = Some(BootstrapSpec { volume_snapshot, ..Default::default() });
        });
        let mut with = |given: Given| {
            seen.given = Some(given);
            let first = choose(&want, &seen);
            let recovers = first.recovers(&want);
            (first, recovers)
        };
        let monday = Some("monday".to_owned());
        let claim = First::Claim { from: "orders-monday-7".to_owned(), snapshot: monday.clone() };
        assert_eq!(with(Given::There(monday.clone())), (claim, false));
        assert_eq!(with(Given::Claimed(monday)), (First::Recover, true));
        assert_eq!(with(Given::Hidden("not found".to_owned())), (First::Wait("not found".to_owned()), false));
        let (First::Wait(why), false) = with(Given::Taken) else { panic!("it is another's") };
        assert!(why.contains("data-shop-storage-log-0 is a former cluster's"), "{why}");
    }

    #[test]
    fn what_comes_from_a_store_is_there_before_storage_nodes_begin_and_stays_what_it_is() {
        let store = |s3: &str| {
            let store = serde_json::from_str(&format!("{{{s3}}}")).expect("it is one");
            shop(|spec| spec.bootstrap = Some(BootstrapSpec { store: Some(store), ..Default::default() }))
        };
        let mut seen = seen("---");
        seen.storage.iter_mut().for_each(|node| node.node = NodeSeen::default());
        assert!(matches!(choose(&store(""), &seen), First::Wait(_)), "nobody says where it is");
        let want = store(r#""s3":{"bucket":"backups"}"#);
        assert_eq!(choose(&want, &seen), First::Recover);
        let status = ArchiveStatus { recovered: Some(7_001), ..ArchiveStatus::default() };
        let node = NodeSeen::heard(Some(NodeStatus::Archive(status)), true);
        seen.archive = Some(ArchiveSeen { node, ..ArchiveSeen::default() });
        let status = next(&want, &seen, &Done::default(), "");
        assert_eq!(status.bootstrap_time.as_deref(), Some("1970-01-01T00:00:07.001Z"));
        (seen.status, seen.archive) = (status, None);
        let First::From(beginning) = choose(&want, &seen) else { panic!("it has come") };
        assert_eq!(
            (beginning.moment, beginning.cluster.as_str(), beginning.replaces),
            (7_001, "shop", false)
        );
        assert!(choose(&want, &seen).recovers(&want), "others may need it");
    }
}
