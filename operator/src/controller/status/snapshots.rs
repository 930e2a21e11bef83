//! What the status says of snapshots: which there are, and what stands against one that is to be there.

use crds::conditions::{ConditionType, Reason};
use crds::moments::shown;
use crds::node_api::SnapshotStatus;
use crds::status::SnapshotSummary;
use crds::validate::ValidatedCluster;

use super::Draft;
use crate::controller::apply::Done;
use crate::controller::observe::Observed;
use crate::controller::plan::snapshots::{asked, kept, missing, uncopied};
use crate::controller::storage_copies::name;

/// Those that there are: what was last heard of them.
pub(super) fn all(want: &ValidatedCluster, seen: &Observed) -> Vec<SnapshotSummary> {
    let Some(kept) = kept(seen) else { return seen.status.snapshots.clone() };
    let summary = |one: &SnapshotStatus| SnapshotSummary {
        name: one.name.clone(),
        time: shown(one.time),
        size: format!("{}Mi", one.bytes.div_ceil(1 << 20)),
        volume_snapshot: copy(want, seen, one),
    };
    kept.iter().map(summary).collect()
}

/// The VolumeSnapshot that has it, too: what was last heard of that.
fn copy(want: &ValidatedCluster, seen: &Observed, one: &SnapshotStatus) -> Option<String> {
    let name = name(want, &one.name, one.time);
    match seen.copies.as_ref().filter(|copies| copies.hidden.is_none()) {
        Some(copies) => copies.all.get(&name).is_some_and(|copy| copy.ready).then_some(name),
        None => {
            let mut told = seen.status.snapshots.iter().filter_map(|told| told.volume_snapshot.as_ref());
            told.any(|told| *told == name).then_some(name)
        }
    }
}

/// The condition; there only where somebody has asked for snapshots, or there are some.
pub(super) fn condition(want: &ValidatedCluster, seen: &Observed, done: &Done) -> Option<Draft> {
    let count = all(want, seen).len();
    if want.snapshots.is_none() && want.volume_snapshots.is_none() && asked(seen).is_none() && count == 0 {
        return None;
    }
    let (reason, message) = judge(want, seen, done, count);
    Some(Draft { kind: ConditionType::Snapshots, state: reason == Reason::Kept, reason, message })
}

fn judge(want: &ValidatedCluster, seen: &Observed, done: &Done, count: usize) -> (Reason, String) {
    let claim = want.name.archive_claim();
    let trouble = |why: String| (Reason::SnapshotTrouble, why);
    if want.window().is_none() {
        return trouble(format!(
            "snapshots are made of the history, which is not kept: that needs a backtrackWindow or a backup. Those that were \
             made are on the claim {claim}"
        ));
    }
    if let Some(Err(why)) = asked(seen) {
        return trouble(why);
    }
    if want.hibernated {
        return (Reason::Hibernated, "no snapshot is made while nothing runs".to_owned());
    }
    let Some(archive) = &seen.archive else { return trouble("the archive has no pod yet".to_owned()) };
    let Some(says) = archive.says() else {
        let why = archive.pod.trouble.as_deref().unwrap_or("the archive does not answer yet");
        return trouble(why.to_owned());
    };
    if says.snapshots.is_none() {
        return trouble("the cluster's image is of a release that keeps no snapshots: upgrade it".to_owned());
    }
    if let Some(why) = &done.snapshot_refused {
        return trouble(why.clone());
    }
    if let names @ [_, ..] = missing(want, seen).as_slice() {
        return (Reason::SnapshotInTheMaking, format!("{} is being made", names.join(" and ")));
    }
    let all = format!("snapshots: {count}, on the claim {claim}");
    if let Some(why) = seen.copies.as_ref().and_then(|copies| copies.hidden.as_ref()) {
        return trouble(format!("{all} alone: {why}"));
    }
    let uncopied = uncopied(want, seen);
    let troubled =
        uncopied.iter().find_map(|(one, copy)| Some((&one.name, copy.as_ref()?.trouble.as_ref()?)));
    match (troubled, uncopied.first()) {
        (Some((name, why)), _) => trouble(format!("{all}: {name} has no VolumeSnapshot: {why}")),
        (None, Some((one, _))) => {
            (Reason::SnapshotInTheMaking, format!("{all}: the VolumeSnapshot of {} is being made", one.name))
        }
        (None, None) if seen.copies.is_some() => {
            (Reason::Kept, format!("{all}, and as VolumeSnapshots; both stay when the cluster is deleted"))
        }
        (None, None) => (Reason::Kept, format!("{all}, which stays when the cluster is deleted")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::build::tests::shop;
    use crate::controller::plan::snapshots::tests::with;
    use crate::controller::plan::tests::seen;
    use crate::controller::status::next;

    #[test]
    fn whoever_asks_for_a_snapshot_is_told_what_becomes_of_it() {
        let told = |window: Option<&str>, name: Option<&str>, before: Observed, refused: Option<&str>| {
            let want = shop(|spec| spec.backtrack_window = window.map(str::to_owned));
            let seen = Observed { snapshot: name.map(str::to_owned), ..before };
            let done = Done { snapshot_refused: refused.map(str::to_owned), ..Done::default() };
            let status = next(&want, &seen, &done, "");
            let condition = status.conditions.into_iter().find(|one| one.condition_type == "Snapshots");
            condition.map(|one| format!("{} {}: {}", one.status, one.reason, one.message)).unwrap_or_default()
        };
        let (day, monday, none): (_, _, &[&str]) = (Some("24h"), Some("monday"), &[]);
        assert_eq!(told(day, None, with(Some(none)), None), "", "nobody has asked for any");
        let steps = [
            (
                told(None, monday, seen("Wrr"), None),
                "False SnapshotTrouble: snapshots are made of the history",
            ),
            (told(day, monday, seen("Wrr"), None), "False SnapshotTrouble: the archive has no pod yet"),
            (
                told(day, monday, with(None), None),
                "False SnapshotTrouble: the cluster's image is of a release",
            ),
            (told(day, Some("a b"), with(Some(none)), None), "False SnapshotTrouble: \"a b\" cannot be"),
            (told(day, monday, with(Some(none)), Some("it is full")), "False SnapshotTrouble: it is full"),
            (told(day, monday, with(Some(none)), None), "False SnapshotInTheMaking: monday is being made"),
            (
                told(day, None, with(Some(&["monday"])), None),
                "True Kept: snapshots: 1, on the claim data-shop-storage-log-0",
            ),
        ];
        for (told, wanted) in steps {
            assert!(told.starts_with(wanted), "{told}");
        }
    }

    #[test]
    fn snapshots_are_remembered_while_their_archive_is_silent() {
        let mut seen = with(Some(&["monday"]));
        let want = shop(|_| {});
        let told = all(&want, &seen);
        assert_eq!((told[0].time.as_str(), told[0].size.as_str()), ("1970-01-01T00:00:07.001Z", "1Mi"));
        (seen.status.snapshots, seen.archive) = (told.clone(), None);
        assert_eq!(all(&want, &seen), told);
    }
}
