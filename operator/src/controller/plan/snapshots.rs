//! Which snapshots are to be made and which go: by name, as somebody has asked for, and by the schedule. What there is says the
//! archive. What was asked for by name is made once: one that is gone by now is not made again of other rows.

use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use crds::node_api::SnapshotStatus;
use crds::snapshots::{Due, is_name, scheduled_at};
use crds::validate::ValidatedCluster;

use super::Step;
use super::requests::{acknowledge, is_handled};
use crate::controller::build::{self, Object};
use crate::controller::observe::Observed;
use crate::controller::storage_copies::{CopySeen, name as copy_name};

/// What the archive keeps, if it keeps any and says so now.
pub(crate) fn kept(seen: &Observed) -> Option<&[SnapshotStatus]> {
    seen.archive.as_ref()?.says()?.snapshots.as_deref()
}

/// The name that somebody asks for, or why no snapshot can have it.
pub(crate) fn asked(seen: &Observed) -> Option<Result<&str, String>> {
    let name = seen.snapshot.as_deref().filter(|name| !name.is_empty())?;
    Some(match (is_name(name), scheduled_at(name)) {
        (false, _) => Err(format!(
            "{name:?} cannot be a snapshot's name: use up to 63 letters, digits, dots, hyphens and underscores, beginning with a \
             letter or a digit"
        )),
        (true, Some(_)) => Err(format!("{name} is a name for snapshots of the schedule: choose another one")),
        (true, None) => Ok(name),
    })
}

/// The name that was asked for, once it has been made.
pub(crate) fn made(seen: &Observed) -> Option<&str> {
    let there = |name: &str| kept(seen).is_some_and(|kept| kept.iter().any(|one| one.name == name));
    let before = seen.status.snapshot_made.as_deref();
    asked(seen)?
        .ok()
        .filter(|name| before == Some(name) || there(name) || is_handled(seen, ANNOTATION_SNAPSHOT))
}

/// The name that was asked for, until it has been made.
fn named(seen: &Observed) -> Option<String> {
    asked(seen).and_then(Result::ok).filter(|_| made(seen).is_none()).map(str::to_owned)
}

/// Names of those that are to be made now.
pub(crate) fn missing(want: &ValidatedCluster, seen: &Observed) -> Vec<String> {
    named(seen).into_iter().chain(due(want, seen).make).collect()
}

fn due(want: &ValidatedCluster, seen: &Observed) -> Due {
    let names = kept(seen).unwrap_or_default().iter().map(|one| one.name.as_str());
    want.snapshots.as_ref().map(|schedule| schedule.due(names, seen.now)).unwrap_or_default()
}

pub(super) fn steps(want: &ValidatedCluster, seen: &Observed) -> Vec<Step> {
    let address = seen.archive.as_ref().and_then(|archive| archive.pod.address);
    let (Some(archive), Some(kept)) = (address, kept(seen)) else { return vec![] };
    // On its way back the archive has enough to do, and the cluster is neither here nor there.
    if seen.status.requested_backtrack.is_some() {
        return vec![];
    }
    let Due { make, remove } = due(want, seen);
    let leaves = |one: &&SnapshotStatus| {
        seen.delete_snapshot.as_ref() == Some(&one.name) || remove.contains(&one.name)
    };
    let forget = |one: &SnapshotStatus| Step::Forget {
        archive,
        name: one.name.clone(),
        copy: may_have_copy(want, seen, one).then(|| copy_name(want, &one.name, one.time)),
    };
    let mut steps: Vec<Step> = kept.iter().filter(leaves).map(forget).collect();
    // The annotation goes last: whoever finds a snapshot in the status without it takes it to be there.
    let told = seen.status.snapshots.iter().map(|one| &one.name);
    let mut there = kept.iter().map(|one| &one.name).chain(told);
    if seen.delete_snapshot.as_ref().is_some_and(|name| there.all(|one| one != name)) {
        steps.push(acknowledge(seen, ANNOTATION_DELETE_SNAPSHOT));
    }
    let in_manifest = seen.manifest.present.contains_key(ANNOTATION_SNAPSHOT);
    if in_manifest && made(seen).is_some() && !is_handled(seen, ANNOTATION_SNAPSHOT) {
        steps.push(acknowledge(seen, ANNOTATION_SNAPSHOT));
    }
    steps.extend(named(seen).into_iter().chain(make).map(|name| Step::Snapshot { archive, name }));
    steps.extend(next_copy(want, seen, leaves).map(Step::Copy));
    steps
}

fn may_have_copy(want: &ValidatedCluster, seen: &Observed, one: &SnapshotStatus) -> bool {
    let mut told = seen.status.snapshots.iter().filter(|told| told.name == one.name);
    want.volume_snapshots.is_some() || told.any(|told| told.volume_snapshot.is_some())
}

/// Snapshots that the volumes' storage is yet to keep, the newest first, with what it says of each.
pub(crate) fn uncopied<'a>(
    want: &ValidatedCluster,
    seen: &'a Observed,
) -> Vec<(&'a SnapshotStatus, Option<&'a CopySeen>)> {
    let Some(copies) = &seen.copies else { return vec![] };
    let all = kept(seen).unwrap_or_default().iter().rev();
    let told = all.map(|one| (one, copies.all.get(&copy_name(want, &one.name, one.time))));
    told.filter(|(_, copy)| copy.is_none_or(|copy| !copy.ready)).collect()
}

/// Whether it is at work on one, or is about to be.
pub(crate) fn is_copying(want: &ValidatedCluster, seen: &Observed) -> bool {
    seen.copies.as_ref().is_some_and(|copies| copies.hidden.is_none()) && !uncopied(want, seen).is_empty()
}

/// One at a time: each of them has the whole volume.
fn next_copy(
    want: &ValidatedCluster,
    seen: &Observed,
    leaves: impl Fn(&&SnapshotStatus) -> bool,
) -> Option<Object> {
    let uncopied = uncopied(want, seen);
    let under_way = uncopied.iter().any(|(_, copy)| copy.is_some_and(|copy| copy.trouble.is_none()));
    let mut next = uncopied.into_iter().filter(|(one, copy)| copy.is_none() && !leaves(one));
    let (next, _) = next.next().filter(|_| !under_way && is_copying(want, seen))?;
    Some(build::copies::volume_snapshot(want, &seen.owner, next))
}

#[cfg(test)]
pub(crate) mod tests {
    use crds::backup::BackupSpec;
    use crds::node_api::{ArchiveStatus, NodeStatus};
    use crds::status::RequestedBacktrack;
    use serde_json::json;

    use super::*;
    use crate::children::PodSeen;
    use crate::controller::apply::Done;
    use crate::controller::build::tests::shop;
    use crate::controller::observe::ArchiveSeen;
    use crate::controller::plan::tests::seen;
    use crate::controller::status::next;
    use crate::controller::storage_copies::Copies;
    use crate::nodes::NodeSeen;

    /// The operator's clock there stands at 2023-11-14T22:13:20Z.
    pub(crate) fn with(names: Option<&[&str]>) -> Observed {
        let status = |name: &&str| SnapshotStatus { name: (*name).to_owned(), time: 7_001, bytes: 1 << 20 };
        let snapshots = names.map(|names| names.iter().map(status).collect());
        let status = ArchiveStatus { snapshots, ..ArchiveStatus::default() };
        let pod = PodSeen { address: "10.0.0.9".parse().ok(), ..PodSeen::default() };
        let node = NodeSeen::heard(Some(NodeStatus::Archive(status)), true);
        Observed { archive: Some(ArchiveSeen { pod, node }), ..seen("Wrr") }
    }

    fn done(want: &ValidatedCluster, seen: &Observed) -> String {
        let words = steps(want, seen).into_iter().map(|step| match step {
            Step::Snapshot { name, .. } => format!("+{name}"),
            Step::Forget { name, copy, .. } => {
                format!("-{name}{}", copy.map(|copy| format!(" with {copy}")).unwrap_or_default())
            }
            Step::Copy(object) => format!("copy {}", object.child.name),
            Step::Take(annotation) => format!("take {annotation}"),
            other => panic!("{other:?}"),
        });
        words.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn what_somebody_asks_for_by_name_is_made_once_and_goes_when_he_says_so() {
        let want = shop(|_| {});
        let asks = |snapshot: Option<&str>, delete: Option<&str>, there: Option<&[&str]>| {
            let (snapshot, delete_snapshot) = (snapshot.map(str::to_owned), delete.map(str::to_owned));
            done(&want, &Observed { snapshot, delete_snapshot, ..with(there) })
        };
        assert_eq!(asks(Some("monday"), None, Some(&[])), "+monday");
        assert_eq!(asks(Some("monday"), None, Some(&["monday"])), "");
        assert_eq!(asks(Some("monday"), None, None), "", "an earlier release keeps none");
        for wrong in ["a/b", "", "scheduled-2023-11-14-03-00"] {
            assert_eq!(asks(Some(wrong), None, Some(&[])), "", "{wrong}");
        }
        let (there, taken): (Option<&[&str]>, _) =
            (Some(&["monday"]), format!("take {ANNOTATION_DELETE_SNAPSHOT}"));
        assert_eq!(asks(Some("monday"), Some("monday"), there), "-monday");
        assert_eq!(asks(None, Some("tuesday"), there), taken);
        let mut gone = Observed { snapshot: Some("monday".to_owned()), ..with(there) };
        gone.status = next(&want, &gone, &Done::default(), "");
        gone.archive = with(Some(&[])).archive;
        assert_eq!(done(&want, &gone), "", "its rows would be others");
        gone.delete_snapshot = Some("monday".to_owned());
        assert_eq!(done(&want, &gone), "", "the status has it still");
        gone.status = next(&want, &gone, &Done::default(), "");
        assert_eq!(done(&want, &gone), taken);
    }

    #[test]
    fn the_volumes_storage_keeps_one_after_the_other_and_loses_it_first() {
        let want = shop(|spec| {
            spec.backup = Some(serde_json::from_value(json!({ "volumeSnapshots": {} })).expect("it is one"));
        });
        let mut seen = with(Some(&["monday", "Tuesday"]));
        assert_eq!(done(&want, &seen), "", "nobody has looked yet");
        let mut says = |copies: &[(&str, bool, Option<&str>)], hidden: Option<&str>| {
            let row = |(name, ready, trouble): &(&str, bool, Option<&str>)| {
                ((*name).to_owned(), CopySeen { ready: *ready, trouble: trouble.map(str::to_owned) })
            };
            let hidden = hidden.map(str::to_owned);
            seen.copies = Some(Copies { all: copies.iter().map(row).collect(), hidden });
            done(&want, &seen)
        };
        let (monday, tuesday) = ("shop-monday-7001", "shop-tuesday-7001");
        assert_eq!(says(&[], None), format!("copy {tuesday}"));
        assert_eq!(says(&[(tuesday, false, None)], None), "");
        assert_eq!(says(&[(tuesday, false, Some("no room"))], None), format!("copy {monday}"));
        assert_eq!(says(&[(tuesday, true, None)], None), format!("copy {monday}"));
        assert_eq!(says(&[], Some("there is no such API")), "");
        assert_eq!(says(&[(monday, true, None), (tuesday, true, None)], None), "");
        seen.delete_snapshot = Some("monday".to_owned());
        assert_eq!(done(&want, &seen), format!("-monday with {monday}"));
        assert_eq!(done(&shop(|_| {}), &seen), "-monday", "there never were any");
        seen.status = next(&want, &seen, &Done::default(), "");
        assert_eq!(done(&shop(|_| {}), &seen), format!("-monday with {monday}"), "there are no new ones");
    }

    #[test]
    fn a_schedule_is_kept_but_not_on_the_way_back() {
        let want = shop(|spec| {
            let backup = json!({ "snapshots": { "schedule": "0 3 * * *", "keep": 1 } });
            spec.backup = Some(serde_json::from_value::<BackupSpec>(backup).expect("it is one"));
        });
        assert!(want.window().is_some(), "the history is needed for them");
        assert_eq!(done(&want, &with(Some(&["monday"]))), "+scheduled-2023-11-14-22-13");
        let two = with(Some(&["scheduled-2023-11-13-03-00", "monday", "scheduled-2023-11-14-03-00"]));
        assert_eq!(done(&want, &two), "-scheduled-2023-11-13-03-00");
        let mut goes_back = two;
        goes_back.status.requested_backtrack = Some(RequestedBacktrack::default());
        assert_eq!(done(&want, &goes_back), "");
    }
}
