//! Checks that a named lock excludes other clients, by the lock's effect on data.
//!
//! The holder of the lock reads the highest position in a log, and inserts a row with the next position. Each
//! row has its own key, so the inserts never conflict and only the named lock keeps the positions distinct. A
//! position occurs twice if two clients held the lock at once, if a holder committed after it had lost the
//! lock, or if a holder did not see its predecessor's row.

use crate::unique_inserts::{self, InsertAttempt};
use crate::{Anomaly, AnomalyKind};

/// Checks the final log. Each element of `log` is the position and the ID of a row. Positions start at 1.
pub fn check_lock_log(attempts: &[InsertAttempt], log: &[(u64, u64)]) -> Vec<Anomaly> {
    let ids: Vec<u64> = log.iter().map(|(_, id)| *id).collect();
    let mut anomalies = unique_inserts::check_inserted_rows(attempts, &ids);
    let mut log = log.to_vec();
    log.sort_unstable();
    let (mut previous_position, mut previous_id) = (0, 0);
    for (position, id) in log {
        if position == previous_position {
            let writers: Vec<_> = attempts.iter().filter(|one| [previous_id, id].contains(&one.id)).collect();
            let description = format!("two holders of the named lock wrote position {position}: {writers:?}");
            anomalies.push(Anomaly { kind: AnomalyKind::LockNotExclusive, description });
        } else if position != previous_position + 1 {
            let description =
                format!("row {id} has position {position}, but the position that its writer read is missing");
            anomalies.push(Anomaly { kind: AnomalyKind::DirtyRead, description });
        }
        (previous_position, previous_id) = (position, id);
    }
    anomalies
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientOutcome::{Committed, Refused, Unknown};

    fn check(log: &[(u64, u64)]) -> Vec<AnomalyKind> {
        let attempts = [(10, Committed), (11, Unknown), (12, Committed), (13, Refused)]
            .map(|(id, outcome)| InsertAttempt { id, client: 0, ended: 1, outcome });
        check_lock_log(&attempts, log).into_iter().map(|anomaly| anomaly.kind).collect()
    }

    #[test]
    fn consecutive_positions_pass_with_or_without_an_unknown_insert() {
        assert_eq!(check(&[(1, 10), (2, 12)]), []);
        assert_eq!(check(&[(3, 12), (1, 10), (2, 11)]), []);
    }

    #[test]
    fn late_commit_of_a_former_holder_is_detected() {
        assert_eq!(check(&[(1, 10), (2, 11), (2, 12)]), [AnomalyKind::LockNotExclusive]);
    }

    #[test]
    fn missing_and_rejected_rows_are_detected() {
        assert_eq!(check(&[(1, 10), (3, 12)]), [AnomalyKind::DirtyRead]);
        assert_eq!(check(&[(1, 10), (2, 13)]), [AnomalyKind::LostWrite, AnomalyKind::RefusedPresent]);
    }
}
