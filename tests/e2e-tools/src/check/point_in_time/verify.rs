//! Derives from the clients' acknowledgements what a cluster restored to a point in time must and must not
//! contain. This module does no I/O.

use std::collections::HashSet;
use std::ops::Range;

use consistency_checker::bank::{self, FinalBalances, Transfer};
use consistency_checker::unique_inserts::InsertAttempt;
use consistency_checker::{Anomaly, ClientOutcome, Micros};

use crate::check::clients::bank::INITIAL_BALANCE;

pub(super) const SECOND: Micros = 1_000_000;
/// Transactions acknowledged at least this long before the target time must be present after a restore. The
/// archive records a restore point every second, or less often on a busy host.
pub(super) const TIME_INDEX_LAG_MAX: Micros = 4 * SECOND;
/// Transactions begun at least this long after the target time must be absent after a restore. A restore
/// point may include commits that arrived while the archive was recording it.
const TIME_INDEX_LEAD_MAX: Micros = 2 * SECOND;

/// The clients' transfers before, during and after a backtrack.
pub(super) struct TransfersAroundBacktrack {
    /// Time from the backtrack request to its response.
    pub(super) during: Range<Micros>,
    pub(super) transfers: Vec<Vec<Transfer>>,
}

fn rows(state: &FinalBalances) -> HashSet<u64> {
    state.transfers.iter().map(|(id, ..)| *id).collect()
}

fn with_outcome(outcome: ClientOutcome, transfer: &Transfer) -> Transfer {
    Transfer { entry: InsertAttempt { outcome, ..transfer.entry.clone() } }
}

/// Returns the transfers, each with the outcome that is expected in a cluster restored to the target time:
/// present, absent, or unknown if it ran close to that time.
pub(super) fn outcomes_at(
    transfers: &[Vec<Transfer>],
    target_time: Micros,
    state: &FinalBalances,
) -> Vec<Transfer> {
    let (rows, mut outcomes_at) = (rows(state), Vec::new());
    for of_client in transfers {
        // Each client runs its transfers one at a time. If one of them was restored, all earlier transfers of
        // that client must have been restored too.
        let last = of_client.iter().rposition(|transfer| rows.contains(&transfer.entry.id));
        let mut began = 0;
        for (position, transfer @ Transfer { entry }) in of_client.iter().enumerate() {
            let early =
                last.is_some_and(|last| position <= last) || entry.ended + TIME_INDEX_LAG_MAX < target_time;
            let outcome = match entry.outcome {
                _ if began > target_time + TIME_INDEX_LEAD_MAX => ClientOutcome::Refused,
                ClientOutcome::Committed if !early => ClientOutcome::Unknown,
                known => known,
            };
            outcomes_at.push(with_outcome(outcome, transfer));
            began = entry.ended;
        }
    }
    outcomes_at
}

/// Returns how long before the target time the oldest missing transfer was acknowledged.
pub(super) fn oldest_missing_age(
    transfers: &[Vec<Transfer>],
    target_time: Micros,
    state: &FinalBalances,
) -> Micros {
    let rows = rows(state);
    let entries = transfers.iter().flatten().map(|transfer| &transfer.entry);
    let missing =
        entries.filter(|entry| entry.outcome == ClientOutcome::Committed && !rows.contains(&entry.id));
    missing.map(|entry| target_time.saturating_sub(entry.ended)).max().unwrap_or_default()
}

/// Checks a new cluster that was restored to the target time.
pub(super) fn check_restored(outcomes_at: &[Transfer], state: &FinalBalances) -> Vec<Anomaly> {
    bank::check_bank_history(INITIAL_BALANCE, outcomes_at, &[], state)
}

/// Checks a backtracked cluster. It must contain exactly the data of the new cluster that was restored to the
/// same time, plus the transfers made after the backtrack.
pub(super) fn check_backtracked(
    outcomes_at: &[Transfer],
    check_restored: &FinalBalances,
    later: &TransfersAroundBacktrack,
    state: &FinalBalances,
) -> Vec<Anomaly> {
    let (copied, rows) = (rows(check_restored), rows(state));
    let as_copied = |transfer: &Transfer| match copied.contains(&transfer.entry.id) {
        true => with_outcome(ClientOutcome::Committed, transfer),
        false => with_outcome(ClientOutcome::Refused, transfer),
    };
    let mut all: Vec<Transfer> = outcomes_at.iter().map(as_copied).collect();
    for of_client in &later.transfers {
        let (mut began, mut back) = (0, false);
        for transfer @ Transfer { entry } in of_client {
            // A transfer that is present must have run after the backtrack, and therefore so did all later
            // transfers of the same client.
            back |= rows.contains(&entry.id) || began > later.during.end;
            let outcome =
                if back && entry.ended > later.during.start { entry.outcome } else { ClientOutcome::Refused };
            all.push(with_outcome(outcome, transfer));
            began = entry.ended;
        }
    }
    bank::check_bank_history(INITIAL_BALANCE, &all, &[], state)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns one committed transfer per second, each moving 1 from the first account to the second.
    fn committed_transfers(ids: Range<u64>) -> Vec<Transfer> {
        let entry =
            |id| InsertAttempt { id, client: 0, ended: id * SECOND, outcome: ClientOutcome::Committed };
        ids.map(|id| Transfer { entry: entry(id) }).collect()
    }

    fn state_with(ids: impl IntoIterator<Item = u64>) -> FinalBalances {
        let transfers: Vec<_> = ids.into_iter().map(|id| (id, 0, 1, 1)).collect();
        let moved = i64::try_from(transfers.len()).expect("few");
        FinalBalances { balances: vec![INITIAL_BALANCE - moved, INITIAL_BALANCE + moved], transfers }
    }

    #[test]
    fn missing_future_and_partial_transfers_are_detected() {
        let found = |state: FinalBalances| {
            check_restored(&outcomes_at(&[committed_transfers(1..30)], 10 * SECOND, &state), &state).len()
        };
        assert_eq!([7, 9, 11].map(|last| found(state_with(1..=last))), [0, 0, 0]);
        assert_eq!(found(state_with(1..=4)), 1, "the fifth was acknowledged long before");
        assert_eq!(found(state_with(1..=14)), 1, "the last one was begun later");
        assert_eq!(found(state_with([1, 2, 3, 4, 5, 6, 7, 9])), 1, "the eighth came before the ninth");
        assert_eq!(
            oldest_missing_age(&[committed_transfers(1..30)], 10 * SECOND, &state_with(1..=7)),
            2 * SECOND
        );
    }

    #[test]
    fn backtracked_cluster_has_restored_rows_and_later_writes() {
        let later = TransfersAroundBacktrack {
            during: 53 * SECOND + 1..56 * SECOND + 1,
            transfers: vec![committed_transfers(50..60)],
        };
        let found = |early: Range<u64>, late: &[u64]| {
            let state = state_with(early.chain(late.iter().copied()));
            check_backtracked(&committed_transfers(1..30), &state_with(1..10), &later, &state).len()
        };
        assert_eq!(found(1..10, &[58, 59]), 0);
        assert_eq!(found(1..10, &[55, 56, 57, 58, 59]), 0, "clients are quicker than the answer");
        assert_eq!(found(1..9, &[58, 59]), 1, "less than in the copy");
        assert_eq!(found(1..11, &[58, 59]), 1, "more than in the copy");
        assert_eq!(found(1..10, &[53, 54, 55, 56, 57, 58, 59]), 1, "one from before the order");
        assert_eq!(found(1..10, &[55, 57, 58, 59]), 1, "one is lost on the way");
        assert_eq!(found(1..10, &[59]), 1, "one is lost afterwards");
    }
}
