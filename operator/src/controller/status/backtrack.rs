//! Computes the `Backtrack` condition and the restorable time range.

use crds::conditions::{ConditionReason, ConditionType};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::{ConditionDraft, format_seconds};
use crate::controller::observe::ObservedCluster;

/// Minimum step between updates of `latestRestorableTime`. The actual value changes every second, and each
/// status update triggers another reconciliation.
const LATEST_TIME_UPDATE_INTERVAL: SignedDuration = SignedDuration::from_secs(60);
/// Maximum number of gaps in the restorable time range that the condition message lists. Every archive
/// restart and every backtrack adds a gap.
const MAX_GAPS_LISTED: usize = 5;

/// Returns the `Backtrack` condition, if the cluster has a backtrack window.
pub(super) fn condition(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<ConditionDraft> {
    desired.effective_backtrack_window()?;
    let (reason, message) = reason_and_message(observed);
    let state = matches!(reason, ConditionReason::Recording | ConditionReason::HistoryMissing);
    Some(ConditionDraft { kind: ConditionType::Backtrack, state, reason, message })
}

fn reason_and_message(observed: &ObservedCluster) -> (ConditionReason, String) {
    let failure =
        |cause: &str| (ConditionReason::ArchiveTrouble, format!("writes are not being archived: {cause}"));
    let Some(archive) = &observed.archive else { return failure("the archive pod does not exist yet") };
    let Some(archive_status) = archive.live_status() else {
        return failure(archive.pod.failure.as_deref().unwrap_or("the backup archive is not responding yet"));
    };
    if let Some(cause) = &archive_status.trouble {
        return (ConditionReason::ArchiveTrouble, cause.clone());
    }
    match archive_status.restorable.as_slice() {
        _ if !archive_status.ready => failure("the archive is not receiving changes from any storage node"),
        [] => (ConditionReason::RecordingStarts, "the archive is taking its first base backup".to_owned()),
        [_] => {
            let text =
                "the cluster can be backtracked to any time since status.earliestRestorableTime".to_owned();
            (ConditionReason::Recording, text)
        }
        spans => {
            let gaps = spans
                .windows(2)
                .map(|pair| format!("{} to {}", format_time(pair[0].1), format_time(pair[1].0)));
            let earlier = gaps.len().saturating_sub(MAX_GAPS_LISTED);
            let count = (earlier > 0).then(|| format!("{earlier} earlier gaps"));
            let gaps = count.into_iter().chain(gaps.skip(earlier)).collect::<Vec<_>>().join(", ");
            (ConditionReason::HistoryMissing, format!("the restorable time range has gaps: {gaps}"))
        }
    }
}

/// Returns the earliest and the latest restorable time.
pub(super) fn restorable_times(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> (Option<String>, Option<String>) {
    let AuroraClusterStatus { earliest_restorable_time, latest_restorable_time, .. } = &observed.status;
    if desired.effective_backtrack_window().is_none() {
        return (None, None);
    }
    let Some(archive_status) = observed.archive.as_ref().and_then(|archive| archive.live_status()) else {
        return (earliest_restorable_time.clone(), latest_restorable_time.clone());
    };
    let latest = throttle_latest_restorable_time(
        latest_restorable_time.as_ref(),
        archive_status.latest_restorable_time,
    );
    (archive_status.earliest_restorable_time.map(format_time_rounded_up), latest)
}

/// Returns the `latest` restorable time, or the previously reported one if the two are close.
pub(super) fn throttle_latest_restorable_time(
    previous: Option<&String>,
    latest: Option<u64>,
) -> Option<String> {
    let previous: Option<Timestamp> = previous.and_then(|time| time.parse().ok());
    let latest = latest.and_then(timestamp);
    let recent = |latest: &Timestamp| {
        previous.is_some_and(|previous| latest.duration_since(previous).abs() < LATEST_TIME_UPDATE_INTERVAL)
    };
    if latest.as_ref().is_some_and(recent) { previous } else { latest }.map(format_seconds)
}

fn timestamp(milliseconds: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(milliseconds).ok()?).ok()
}

fn format_time(milliseconds: u64) -> String {
    timestamp(milliseconds).map(format_seconds).unwrap_or_default()
}

/// Formats a time rounded up to a whole second, so that the result is still restorable.
pub(super) fn format_time_rounded_up(milliseconds: u64) -> String {
    format_time(milliseconds.div_ceil(1_000).saturating_mul(1_000))
}

#[cfg(test)]
mod tests {
    use node_api::{ArchiveStatus, NodeStatus};

    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::shop;
    use crate::controller::observe::ObservedArchive;
    use crate::controller::plan::tests::observed_cluster;
    use crate::controller::status::next_status;
    use crate::node_status::ObservedNode;

    fn previous(observed: &ObservedCluster) -> String {
        let desired = shop(|spec| spec.backtrack_window = Some("24h".to_owned()));
        let status = next_status(&desired, observed, &ReconcileOutcome::default(), "");
        let condition = status.conditions.into_iter().find(|one| one.condition_type == "Backtrack");
        let condition = condition.expect("the spec has a backtrack window");
        format!("{} {}", condition.status, condition.reason)
    }

    fn archive_with_ranges(restorable: &[(u64, u64)], failure: Option<&str>) -> ObservedArchive {
        let status = ArchiveStatus {
            ready: true,
            earliest_restorable_time: restorable.first().map(|span| span.0),
            latest_restorable_time: restorable.last().map(|span| span.1),
            restorable: restorable.to_vec(),
            trouble: failure.map(str::to_owned),
            ..ArchiveStatus::default()
        };
        ObservedArchive {
            node: ObservedNode::with_status(Some(NodeStatus::Archive(status)), true),
            ..Default::default()
        }
    }

    #[test]
    fn backtrack_condition_reflects_archive_state() {
        let mut observed = observed_cluster("Wrr");
        assert!(condition(&shop(|_| {}), &observed).is_none());
        assert_eq!(previous(&observed), "False ArchiveTrouble");
        let steps = [
            (archive_with_ranges(&[], None), "False RecordingStarts"),
            (archive_with_ranges(&[(1_000, 5_000)], None), "True Recording"),
            (archive_with_ranges(&[(1_000, 5_000)], Some("the disk is nearly full")), "False ArchiveTrouble"),
            (archive_with_ranges(&[(1_000, 5_000), (9_000, 12_000)], None), "True HistoryMissing"),
        ];
        for (archive, wanted) in steps {
            observed.archive = Some(archive);
            assert_eq!(previous(&observed), wanted);
        }
        let many: Vec<_> = (0..1_000).map(|span| (span * 60_000, span * 60_000 + 1_000)).collect();
        observed.archive = Some(archive_with_ranges(&many, None));
        let expected_prefix = "the restorable time range has gaps: 994 earlier gaps, 1970-01-01T16:34:01Z to 1970-01-01T16:35:00Z, ";
        assert!(
            reason_and_message(&observed).1.starts_with(expected_prefix),
            "{:?}",
            reason_and_message(&observed)
        );
    }

    #[test]
    fn latest_restorable_time_updates_are_throttled() {
        let desired = shop(|spec| spec.backtrack_window = Some("24h".to_owned()));
        let mut observed = observed_cluster("Wrr");
        let mut latest = |at| {
            observed.archive = Some(archive_with_ranges(&[(1_500, at)], None));
            let (first, last) = restorable_times(&desired, &observed);
            assert_eq!(first.as_deref(), Some("1970-01-01T00:00:02Z"));
            observed.status.latest_restorable_time = last;
            observed.status.latest_restorable_time.clone().unwrap_or_default()
        };
        let previous = [100_900, 159_900, 160_100].map(&mut latest);
        assert_eq!(previous, ["1970-01-01T00:01:40Z", "1970-01-01T00:01:40Z", "1970-01-01T00:02:40Z"]);
    }
}
