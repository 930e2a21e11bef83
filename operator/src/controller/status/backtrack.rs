//! What the status says of a cluster that is to go back to any moment: from when to when, and what stands against it.

use crds::conditions::{ConditionType, Reason};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::{Draft, whole_seconds};
use crate::controller::observe::Observed;

/// The last moment is a second ago at all times. It is told this often: whoever hears of a change writes the next one.
const TOLD_EVERY: SignedDuration = SignedDuration::from_secs(60);
/// Each restart of the archive and each way back leaves one.
const GAPS_NAMED: usize = 5;

/// The condition; there only where somebody has asked for it.
pub(super) fn condition(want: &ValidatedCluster, seen: &Observed) -> Option<Draft> {
    want.window()?;
    let (reason, message) = judge(seen);
    let state = matches!(reason, Reason::Recording | Reason::HistoryMissing);
    Some(Draft { kind: ConditionType::Backtrack, state, reason, message })
}

fn judge(seen: &Observed) -> (Reason, String) {
    let trouble = |why: &str| (Reason::ArchiveTrouble, format!("nothing is recorded: {why}"));
    let Some(archive) = &seen.archive else { return trouble("the archive has no pod yet") };
    let Some(says) = archive.says() else {
        return trouble(archive.pod.trouble.as_deref().unwrap_or("the archive does not answer yet"));
    };
    if let Some(why) = &says.trouble {
        return (Reason::ArchiveTrouble, why.clone());
    }
    match says.restorable.as_slice() {
        _ if !says.ready => trouble("no storage node tells the archive what is written"),
        [] => (Reason::RecordingStarts, "the first snapshot is being made".to_owned()),
        [_] => {
            let text = "every moment since earliestRestorableTime can be reached".to_owned();
            (Reason::Recording, text)
        }
        spans => {
            let gaps = spans.windows(2).map(|pair| format!("{} to {}", shown(pair[0].1), shown(pair[1].0)));
            let earlier = gaps.len().saturating_sub(GAPS_NAMED);
            let count = (earlier > 0).then(|| format!("{earlier} earlier ones"));
            let gaps = count.into_iter().chain(gaps.skip(earlier)).collect::<Vec<_>>().join(", ");
            (Reason::HistoryMissing, format!("what can be reached has gaps: {gaps}"))
        }
    }
}

/// The first and the last moment.
pub(super) fn times(want: &ValidatedCluster, seen: &Observed) -> (Option<String>, Option<String>) {
    let AuroraClusterStatus { earliest_restorable_time, latest_restorable_time, .. } = &seen.status;
    if want.window().is_none() {
        return (None, None);
    }
    let Some(says) = seen.archive.as_ref().and_then(|archive| archive.says()) else {
        return (earliest_restorable_time.clone(), latest_restorable_time.clone());
    };
    let latest = rarely(latest_restorable_time.as_ref(), says.latest_restorable_time);
    (says.earliest_restorable_time.map(next_second), latest)
}

/// A last moment, unless it is little later than the one that was told.
pub(super) fn rarely(told: Option<&String>, latest: Option<u64>) -> Option<String> {
    let told: Option<Timestamp> = told.and_then(|time| time.parse().ok());
    let latest = latest.and_then(timestamp);
    let recent = |latest: &Timestamp| told.is_some_and(|told| latest.duration_since(told).abs() < TOLD_EVERY);
    if latest.as_ref().is_some_and(recent) { told } else { latest }.map(whole_seconds)
}

fn timestamp(milliseconds: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(milliseconds).ok()?).ok()
}

fn shown(milliseconds: u64) -> String {
    timestamp(milliseconds).map(whole_seconds).unwrap_or_default()
}

/// What is there from within a second on is there at the next one.
pub(super) fn next_second(milliseconds: u64) -> String {
    shown(milliseconds.div_ceil(1_000).saturating_mul(1_000))
}

#[cfg(test)]
mod tests {
    use crds::node_api::{ArchiveStatus, NodeStatus};

    use super::*;
    use crate::controller::apply::Done;
    use crate::controller::build::tests::shop;
    use crate::controller::observe::ArchiveSeen;
    use crate::controller::plan::tests::seen;
    use crate::controller::status::next;
    use crate::nodes::NodeSeen;

    fn told(seen: &Observed) -> String {
        let want = shop(|spec| spec.backtrack_window = Some("24h".to_owned()));
        let status = next(&want, seen, &Done::default(), "");
        let condition = status.conditions.into_iter().find(|one| one.condition_type == "Backtrack");
        let condition = condition.expect("somebody has asked for it");
        format!("{} {}", condition.status, condition.reason)
    }

    fn says(restorable: &[(u64, u64)], trouble: Option<&str>) -> ArchiveSeen {
        let status = ArchiveStatus {
            ready: true,
            earliest_restorable_time: restorable.first().map(|span| span.0),
            latest_restorable_time: restorable.last().map(|span| span.1),
            restorable: restorable.to_vec(),
            trouble: trouble.map(str::to_owned),
            ..ArchiveStatus::default()
        };
        ArchiveSeen { node: NodeSeen::heard(Some(NodeStatus::Archive(status)), true), ..Default::default() }
    }

    #[test]
    fn whoever_asks_to_go_back_is_told_how_far_that_is_possible() {
        let mut seen = seen("Wrr");
        assert!(condition(&shop(|_| {}), &seen).is_none());
        assert_eq!(told(&seen), "False ArchiveTrouble");
        let steps = [
            (says(&[], None), "False RecordingStarts"),
            (says(&[(1_000, 5_000)], None), "True Recording"),
            (says(&[(1_000, 5_000)], Some("the disk is nearly full")), "False ArchiveTrouble"),
            (says(&[(1_000, 5_000), (9_000, 12_000)], None), "True HistoryMissing"),
        ];
        for (archive, wanted) in steps {
            seen.archive = Some(archive);
            assert_eq!(told(&seen), wanted);
        }
        let many: Vec<_> = (0..1_000).map(|span| (span * 60_000, span * 60_000 + 1_000)).collect();
        seen.archive = Some(says(&many, None));
        let begin =
            "what can be reached has gaps: 994 earlier ones, 1970-01-01T16:34:01Z to 1970-01-01T16:35:00Z, ";
        assert!(judge(&seen).1.starts_with(begin), "{:?}", judge(&seen));
    }

    #[test]
    fn the_last_moment_is_told_once_in_a_while() {
        let want = shop(|spec| spec.backtrack_window = Some("24h".to_owned()));
        let mut seen = seen("Wrr");
        let mut latest = |at| {
            seen.archive = Some(says(&[(1_500, at)], None));
            let (first, last) = times(&want, &seen);
            assert_eq!(first.as_deref(), Some("1970-01-01T00:00:02Z"));
            seen.status.latest_restorable_time = last;
            seen.status.latest_restorable_time.clone().unwrap_or_default()
        };
        let told = [100_900, 159_900, 160_100].map(&mut latest);
        assert_eq!(told, ["1970-01-01T00:01:40Z", "1970-01-01T00:01:40Z", "1970-01-01T00:02:40Z"]);
    }
}
