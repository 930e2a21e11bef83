//! Checks that a counter is linearizable. Clients increment one row and read it.
//!
//! The counter starts at 0, so a final value of N requires exactly N increments, one for each value from 1 to
//! N. The check has two steps:
//!
//! 1. The operations that returned a value limit the time at which the counter reached each value.
//! 2. Each value that no increment returned is matched with an increment that returned nothing and that was
//!    running at that time. Every acknowledged increment needs a value. An increment with an unknown outcome
//!    can take effect at any time after its start, or never.
//!
//! In multi-master mode, the instances apply a commit at slightly different times before it is acknowledged. A
//! read can therefore miss a value that only a read on another instance has returned. The reads of each
//! instance are checked separately, each time together with all increments.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use crate::{Anomaly, AnomalyKind, ClientOutcome, Micros};

/// What a client did to the counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CounterAction {
    /// An acknowledged increment that returned the new value, as `LAST_INSERT_ID(n + 1)` does.
    IncrementTo(u64),
    /// An increment that returned no value.
    Increment(ClientOutcome),
    /// A read that returned this value.
    Read(u64),
}

/// One operation on the counter.
#[derive(Clone, Copy, Debug)]
pub struct CounterOperation {
    /// ID of the client that ran the operation.
    pub client: u32,
    /// Index of the instance that ran the operation.
    pub instance: usize,
    /// Time at which the first statement was sent.
    pub began: Micros,
    /// Time at which the last response arrived.
    pub ended: Micros,
    /// The increment or read, and its result.
    pub action: CounterAction,
}

/// The period in which the counter must have reached one value.
#[derive(Clone, Copy, Debug)]
struct ValueWindow {
    earliest: Micros,
    latest: Micros,
    /// Whether an increment returned the value.
    is_returned: bool,
}

/// Checks the operations on one counter, and returns the first anomaly. With `total_order`, as in
/// single-master mode, reads on different instances must also agree with each other.
pub fn check_counter(
    operations: &[CounterOperation],
    final_value: u64,
    total_order: bool,
) -> Option<Anomaly> {
    let check = |operations: &[CounterOperation]| {
        value_windows(operations, final_value)
            .and_then(|windows| match_increments(operations, &windows))
            .err()
    };
    if total_order || operations.is_empty() {
        return check(operations);
    }
    let instances: BTreeSet<usize> = operations.iter().map(|operation| operation.instance).collect();
    instances.into_iter().find_map(|instance| {
        let is_included = |operation: &CounterOperation| {
            operation.instance == instance || !matches!(operation.action, CounterAction::Read(_))
        };
        check(&operations.iter().copied().filter(is_included).collect::<Vec<_>>())
    })
}

/// Returns the window of each value from 1 to the final value.
fn value_windows(operations: &[CounterOperation], final_value: u64) -> Result<Vec<ValueWindow>, Anomaly> {
    let Some(count) = usize::try_from(final_value).ok().filter(|count| *count <= operations.len()) else {
        let description = format!("the final value is {final_value} after {} operations", operations.len());
        return Err(Anomaly { kind: AnomalyKind::Garbage, description });
    };
    let mut windows = vec![ValueWindow { earliest: 0, latest: Micros::MAX, is_returned: false }; count];
    for operation in operations {
        let (CounterAction::IncrementTo(value) | CounterAction::Read(value)) = operation.action else {
            continue;
        };
        let anomaly = |kind, reason: &str| Anomaly { kind, description: format!("{operation:?}: {reason}") };
        let Some(value) = usize::try_from(value).ok().filter(|value| *value <= count) else {
            return Err(anomaly(AnomalyKind::LostWrite, &format!("the final value is only {final_value}")));
        };
        let is_increment = matches!(operation.action, CounterAction::IncrementTo(_));
        match value.checked_sub(1).map(|index| &mut windows[index]) {
            None if is_increment => return Err(anomaly(AnomalyKind::Garbage, "an increment returned 0")),
            None => {}
            Some(window) if is_increment && window.is_returned => {
                return Err(anomaly(AnomalyKind::LostUpdate, "another increment returned the same value"));
            }
            Some(window) => {
                window.latest = window.latest.min(operation.ended);
                window.is_returned |= is_increment;
            }
        }
        // When the operation began, the counter had not reached an increment's own value, or the value after
        // the one that a read returned.
        if let Some(window) = windows.get_mut(value - usize::from(is_increment)) {
            window.earliest = window.earliest.max(operation.began);
        }
    }
    for index in 1..count {
        windows[index].earliest = windows[index].earliest.max(windows[index - 1].earliest);
        windows[count - index - 1].latest =
            windows[count - index - 1].latest.min(windows[count - index].latest);
    }
    match (1_u64..).zip(&windows).find(|(_, window)| window.earliest > window.latest) {
        Some((value, window)) => {
            let first = operations.iter().filter(|operation| operation.ended == window.latest);
            let second = operations.iter().filter(|operation| operation.began == window.earliest);
            let description = format!(
                "the counter had reached {value}, but a later operation found a lower value: {:?}",
                first.chain(second).collect::<Vec<_>>()
            );
            Err(Anomaly { kind: AnomalyKind::StaleRead, description })
        }
        None => Ok(windows),
    }
}

/// Gives each value that no increment returned to the running increment that ends first. The windows are
/// ordered by time, so this greedy choice finds a complete matching if one exists.
fn match_increments(operations: &[CounterOperation], windows: &[ValueWindow]) -> Result<(), Anomaly> {
    let mut periods: Vec<(Micros, Micros)> = operations
        .iter()
        .filter_map(|operation| match operation.action {
            CounterAction::Increment(ClientOutcome::Committed) => Some((operation.began, operation.ended)),
            CounterAction::Increment(ClientOutcome::Unknown) => Some((operation.began, Micros::MAX)),
            _ => None,
        })
        .collect();
    periods.sort_unstable();
    let lost = |ended: Micros| Anomaly {
        kind: AnomalyKind::LostWrite,
        description: format!("the increment acknowledged at {ended} µs was lost, or a later read missed it"),
    };
    let (mut periods, mut running) = (periods.into_iter().peekable(), BinaryHeap::new());
    for (value, window) in (1_u64..).zip(windows).filter(|(_, window)| !window.is_returned) {
        while let Some((_, ended)) = periods.next_if(|(began, _)| *began <= window.latest) {
            running.push(Reverse(ended));
        }
        match running.pop() {
            Some(Reverse(ended)) if ended < window.earliest => return Err(lost(ended)),
            Some(_) => {}
            None => {
                let description = format!(
                    "the counter reached {value} after {} µs, but no acknowledged or unknown increment explains \
                     that value",
                    window.earliest
                );
                return Err(Anomaly { kind: AnomalyKind::RefusedPresent, description });
            }
        }
    }
    let unmatched = running.into_iter().map(|Reverse(ended)| ended).chain(periods.map(|(_, ended)| ended));
    unmatched.min().filter(|ended| *ended < Micros::MAX).map_or(Ok(()), |ended| Err(lost(ended)))
}

#[cfg(test)]
mod tests {
    use super::CounterAction::{Increment, IncrementTo, Read};
    use super::*;
    use crate::ClientOutcome::{Committed, Refused, Unknown};

    fn check(history: &[(Micros, Micros, CounterAction)], final_value: u64) -> Option<AnomalyKind> {
        let operations: Vec<CounterOperation> = history
            .iter()
            .map(|&(began, ended, action)| CounterOperation { client: 0, instance: 0, began, ended, action })
            .collect();
        let [single_master, multi_master] = kinds_in_each_mode(&operations, final_value);
        assert_eq!(single_master, multi_master);
        single_master
    }

    fn kinds_in_each_mode(operations: &[CounterOperation], final_value: u64) -> [Option<AnomalyKind>; 2] {
        [true, false].map(|total_order| Some(check_counter(operations, final_value, total_order)?.kind))
    }

    #[test]
    fn multi_master_instances_may_disagree_only_until_the_acknowledgement() {
        let on =
            |instance, began, ended, action| CounterOperation { client: 0, instance, began, ended, action };
        let stale = Some(AnomalyKind::StaleRead);
        let mut history = [on(0, 0, 9, IncrementTo(1)), on(1, 1, 2, Read(1)), on(2, 3, 4, Read(0))];
        assert_eq!(kinds_in_each_mode(&history, 1), [stale, None]);
        history[2] = on(1, 3, 4, Read(0));
        assert_eq!(kinds_in_each_mode(&history, 1), [stale, stale], "one instance returned an older value");
        history[2] = on(2, 10, 11, Read(0));
        assert_eq!(
            kinds_in_each_mode(&history, 1),
            [stale, stale],
            "a read missed an acknowledged increment"
        );
        history[0] = on(0, 0, 9, Increment(Committed));
        assert_eq!(kinds_in_each_mode(&history, 1), [stale, Some(AnomalyKind::LostWrite)]);
    }

    #[test]
    fn concurrent_operations_may_take_effect_in_any_order() {
        let history = [
            (0, 90, Increment(Committed)),
            (1, 9, IncrementTo(2)),
            (2, 5, Increment(Committed)),
            (3, 4, Read(0)),
            (10, 11, Read(2)),
            (12, 13, Increment(Refused)),
        ];
        assert_eq!(check(&history, 3), None);
    }

    #[test]
    fn unknown_increment_takes_effect_late_or_never_but_only_once() {
        let history = [(0, 1, Increment(Unknown)), (2, 3, IncrementTo(1)), (4, 5, Read(1))];
        assert_eq!(check(&history, 1), None);
        assert_eq!(check(&history, 2), None);
        assert_eq!(check(&history, 3), Some(AnomalyKind::RefusedPresent));
        assert_eq!(
            check(&[(0, 1, Read(1)), (2, 3, Increment(Unknown))], 1),
            Some(AnomalyKind::RefusedPresent)
        );
    }

    #[test]
    fn wrong_final_value_is_detected() {
        assert_eq!(check(&[(0, 1, Increment(Committed))], 0), Some(AnomalyKind::LostWrite));
        assert_eq!(check(&[(0, 1, IncrementTo(1))], 0), Some(AnomalyKind::LostWrite));
        assert_eq!(check(&[(0, 1, Increment(Refused))], 1), Some(AnomalyKind::RefusedPresent));
        assert_eq!(check(&[], u64::MAX), Some(AnomalyKind::Garbage));
    }

    #[test]
    fn wrong_returned_value_is_detected() {
        assert_eq!(
            check(&[(0, 5, IncrementTo(1)), (0, 5, IncrementTo(1))], 2),
            Some(AnomalyKind::LostUpdate)
        );
        assert_eq!(check(&[(0, 1, IncrementTo(2)), (2, 3, IncrementTo(1))], 2), Some(AnomalyKind::StaleRead));
        assert_eq!(check(&[(0, 1, IncrementTo(0))], 1), Some(AnomalyKind::Garbage));
    }

    #[test]
    fn stale_read_is_detected_although_the_total_is_right() {
        assert_eq!(check(&[(0, 1, Increment(Committed)), (2, 3, Read(0))], 1), Some(AnomalyKind::LostWrite));
        let history = [(0, 9, Increment(Unknown)), (1, 2, Read(1)), (3, 4, Read(0))];
        assert_eq!(check(&history, 1), Some(AnomalyKind::StaleRead));
    }
}
