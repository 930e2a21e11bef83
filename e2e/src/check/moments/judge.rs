//! What a cluster must have at a moment, and what it must not, by what clients were told. Pure.

use std::collections::HashSet;
use std::ops::Range;

use consistency_checker::bank::{self, End, Transfer};
use consistency_checker::ledger::Entry;
use consistency_checker::{Anomaly, Micros, Outcome};

use crate::check::clients::bank::INITIAL;

pub(super) const SECOND: Micros = 1_000_000;
/// What was acknowledged so long before a moment is there: marks come each second, on a busy machine later.
pub(super) const MARKED: Micros = 4 * SECOND;
/// What was begun so long after it is not: a mark has what came while it was asked for.
const ANSWERED: Micros = 2 * SECOND;

/// What clients did before, during and after a way back.
pub(super) struct Interrupted {
    /// From the order until its answer.
    pub(super) during: Range<Micros>,
    pub(super) transfers: Vec<Vec<Transfer>>,
}

fn rows(there: &End) -> HashSet<u64> {
    there.transfers.iter().map(|(id, ..)| *id).collect()
}

fn with(outcome: Outcome, transfer: &Transfer) -> Transfer {
    Transfer { entry: Entry { outcome, ..transfer.entry.clone() } }
}

/// The transfers with the outcomes that they had at the moment.
pub(super) fn then(transfers: &[Vec<Transfer>], moment: Micros, there: &End) -> Vec<Transfer> {
    let (rows, mut then) = (rows(there), Vec::new());
    for of_client in transfers {
        // Each client does one thing after the other: what came before something that is there is there as well.
        let last = of_client.iter().rposition(|transfer| rows.contains(&transfer.entry.id));
        let mut began = 0;
        for (place, transfer @ Transfer { entry }) in of_client.iter().enumerate() {
            let early = last.is_some_and(|last| place <= last) || entry.ended + MARKED < moment;
            let outcome = match entry.outcome {
                _ if began > moment + ANSWERED => Outcome::Refused,
                Outcome::Committed if !early => Outcome::Unknown,
                known => known,
            };
            then.push(with(outcome, transfer));
            began = entry.ended;
        }
    }
    then
}

/// How long before the moment the first transfer was acknowledged that is not there.
pub(super) fn oldest_missing(transfers: &[Vec<Transfer>], moment: Micros, there: &End) -> Micros {
    let rows = rows(there);
    let entries = transfers.iter().flatten().map(|transfer| &transfer.entry);
    let missing = entries.filter(|entry| entry.outcome == Outcome::Committed && !rows.contains(&entry.id));
    missing.map(|entry| moment.saturating_sub(entry.ended)).max().unwrap_or_default()
}

/// Of a cluster that began from the moment.
pub(super) fn copy(then: &[Transfer], there: &End) -> Vec<Anomaly> {
    bank::check(INITIAL, then, &[], there)
}

/// Of the cluster that went back to it: it has exactly what the copy had, and what clients have done since it came back.
pub(super) fn in_place(then: &[Transfer], copy: &End, later: &Interrupted, there: &End) -> Vec<Anomaly> {
    let (copied, rows) = (rows(copy), rows(there));
    let as_copied = |transfer: &Transfer| match copied.contains(&transfer.entry.id) {
        true => with(Outcome::Committed, transfer),
        false => with(Outcome::Refused, transfer),
    };
    let mut all: Vec<Transfer> = then.iter().map(as_copied).collect();
    for of_client in &later.transfers {
        let (mut began, mut back) = (0, false);
        for transfer @ Transfer { entry } in of_client {
            // What comes after something that is there was done after the way back as well.
            back |= rows.contains(&entry.id) || began > later.during.end;
            let outcome =
                if back && entry.ended > later.during.start { entry.outcome } else { Outcome::Refused };
            all.push(with(outcome, transfer));
            began = entry.ended;
        }
    }
    bank::check(INITIAL, &all, &[], there)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One a second, each of 1 from the first account to the second.
    fn done(ids: Range<u64>) -> Vec<Transfer> {
        let entry = |id| Entry { id, client: 0, ended: id * SECOND, outcome: Outcome::Committed };
        ids.map(|id| Transfer { entry: entry(id) }).collect()
    }

    fn having(ids: impl IntoIterator<Item = u64>) -> End {
        let transfers: Vec<_> = ids.into_iter().map(|id| (id, 0, 1, 1)).collect();
        let moved = i64::try_from(transfers.len()).expect("few");
        End { balances: vec![INITIAL - moved, INITIAL + moved], transfers }
    }

    #[test]
    fn what_is_missing_too_early_or_not_whole_is_found() {
        let found = |there: End| copy(&then(&[done(1..30)], 10 * SECOND, &there), &there).len();
        assert_eq!([7, 9, 11].map(|last| found(having(1..=last))), [0, 0, 0]);
        assert_eq!(found(having(1..=4)), 1, "the fifth was acknowledged long before");
        assert_eq!(found(having(1..=14)), 1, "the last one was begun later");
        assert_eq!(found(having([1, 2, 3, 4, 5, 6, 7, 9])), 1, "the eighth came before the ninth");
        assert_eq!(oldest_missing(&[done(1..30)], 10 * SECOND, &having(1..=7)), 2 * SECOND);
    }

    #[test]
    fn in_place_there_is_what_a_copy_has_and_what_came_after_the_way_back() {
        let later = Interrupted { during: 53 * SECOND + 1..56 * SECOND + 1, transfers: vec![done(50..60)] };
        let found = |early: Range<u64>, late: &[u64]| {
            let there = having(early.chain(late.iter().copied()));
            in_place(&done(1..30), &having(1..10), &later, &there).len()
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
