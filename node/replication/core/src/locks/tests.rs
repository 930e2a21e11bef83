//! Tests of the lock table.

use std::collections::HashSet;

use proptest::prelude::*;

use super::*;

fn key(n: u8) -> Key {
    Key::copy_from_slice(&[n])
}

#[test]
fn shared_locks_are_compatible_and_block_an_exclusive_lock() {
    let mut table = LockTable::new();
    assert_eq!(table.acquire(LockOwner(1), &key(1), LockMode::Shared), AcquireResult::Granted);
    assert_eq!(table.acquire(LockOwner(2), &key(1), LockMode::Shared), AcquireResult::Granted);
    assert_eq!(table.acquire(LockOwner(3), &key(1), LockMode::Exclusive), AcquireResult::Waiting);
    assert!(table.release_all(LockOwner(1)).is_empty());
    assert_eq!(table.release_all(LockOwner(2)), vec![LockOwner(3)]);
}

#[test]
fn waiters_are_granted_in_fifo_order() {
    let mut table = LockTable::new();
    table.acquire(LockOwner(1), &key(1), LockMode::Exclusive);
    for owner in [2, 3, 4] {
        let mode = if owner == 4 { LockMode::Exclusive } else { LockMode::Shared };
        assert_eq!(table.acquire(LockOwner(owner), &key(1), mode), AcquireResult::Waiting);
    }
    // A later request does not overtake the exclusive waiter, even if it is compatible with the other
    // locks.
    assert_eq!(table.acquire(LockOwner(5), &key(1), LockMode::Shared), AcquireResult::Waiting);
    assert_eq!(table.release_all(LockOwner(1)), vec![LockOwner(2), LockOwner(3)]);
    assert!(table.release_all(LockOwner(2)).is_empty());
    assert_eq!(table.release_all(LockOwner(3)), vec![LockOwner(4)]);
    assert_eq!(table.release_all(LockOwner(4)), vec![LockOwner(5)]);
    assert!(table.release_all(LockOwner(5)).is_empty());
    assert!(table.is_empty() && table.held.is_empty() && table.waiting.is_empty());
}

#[test]
fn cancelled_waiter_unblocks_those_behind_it() {
    let mut table = LockTable::new();
    table.acquire(LockOwner(1), &key(1), LockMode::Shared);
    assert_eq!(table.acquire(LockOwner(2), &key(1), LockMode::Exclusive), AcquireResult::Waiting);
    assert_eq!(table.acquire(LockOwner(3), &key(1), LockMode::Shared), AcquireResult::Waiting);
    assert_eq!(table.cancel(LockOwner(2)), Some(vec![LockOwner(3)]));
    assert_eq!(table.cancel(LockOwner(3)), None);
}

#[test]
fn many_locks_are_released_in_batches() {
    let mut table = LockTable::new();
    for n in 0..5 {
        assert_eq!(table.acquire(LockOwner(1), &key(n), LockMode::Exclusive), AcquireResult::Granted);
    }
    assert_eq!(table.acquire(LockOwner(2), &key(3), LockMode::Exclusive), AcquireResult::Waiting);
    assert_eq!(table.release_up_to(LockOwner(1), 3), (vec![], true));
    assert_eq!(table.acquire(LockOwner(3), &key(0), LockMode::Exclusive), AcquireResult::Granted);
    assert_eq!(table.release_up_to(LockOwner(1), 3), (vec![LockOwner(2)], false));
    assert_eq!(table.len(), 2);
}

#[test]
fn an_upgrade_goes_before_the_queue() {
    let mut table = LockTable::new();
    table.acquire(LockOwner(1), &key(1), LockMode::Shared);
    assert_eq!(table.acquire(LockOwner(2), &key(1), LockMode::Exclusive), AcquireResult::Waiting);
    assert_eq!(table.acquire(LockOwner(1), &key(1), LockMode::Exclusive), AcquireResult::Granted);
    let mut table = LockTable::new();
    table.acquire(LockOwner(1), &key(1), LockMode::Shared);
    table.acquire(LockOwner(2), &key(1), LockMode::Shared);
    assert_eq!(table.acquire(LockOwner(3), &key(1), LockMode::Exclusive), AcquireResult::Waiting);
    assert_eq!(table.acquire(LockOwner(1), &key(1), LockMode::Exclusive), AcquireResult::Waiting);
    assert_eq!(table.release_all(LockOwner(2)), vec![LockOwner(1)]);
    assert_eq!(table.release_all(LockOwner(1)), vec![LockOwner(3)]);
}

#[test]
fn request_that_would_deadlock_is_refused() {
    use LockMode::{Exclusive, Shared};
    let cases = [
        // Two owners that wait for each other.
        (vec![(1, 1, Exclusive), (2, 2, Exclusive), (1, 2, Exclusive)], (2, 1, Exclusive)),
        // Two upgrades of one key.
        (vec![(1, 1, Shared), (2, 1, Shared), (1, 1, Exclusive)], (2, 1, Exclusive)),
        // 3 is queued behind 2, and 2 waits for 1, so 1 must not wait for 3.
        (vec![(1, 1, Shared), (3, 2, Exclusive), (2, 1, Exclusive), (3, 1, Shared)], (1, 2, Shared)),
    ];
    for (before, last) in cases {
        let mut table = LockTable::new();
        for (owner, at, mode) in before {
            assert_ne!(table.acquire(LockOwner(owner), &key(at), mode), AcquireResult::Deadlock);
        }
        let (refused, at, mode) = last;
        assert_eq!(table.acquire(LockOwner(refused), &key(at), mode), AcquireResult::Deadlock);
        assert!(!table.waiting.contains_key(&LockOwner(refused)));
        assert_eq!(table.release_all(LockOwner(refused)).len(), 1, "the key has a waiter");
    }
}

#[test]
fn gap_lock_waits_for_inserters_and_blocks_new_inserts() {
    use LockMode::{Exclusive, Insert};
    let mut table = LockTable::new();
    let range = (&key(3), Some(&key(6)));
    assert_eq!(table.acquire(LockOwner(1), &key(4), Insert), AcquireResult::Granted);
    assert_eq!(table.lock_range(LockOwner(2), range, true), AcquireResult::Waiting);
    assert_eq!(table.release_all(LockOwner(1)), vec![LockOwner(2)]);
    assert_eq!(table.lock_range(LockOwner(2), range, true), AcquireResult::Granted);
    assert_eq!(
        table.lock_range(LockOwner(3), range, true),
        AcquireResult::Granted,
        "they do not hold back each other"
    );
    assert_eq!(table.lock_range(LockOwner(4), range, false), AcquireResult::Granted);
    for (at, mode) in [(2, Insert), (6, Insert), (4, Exclusive)] {
        assert_eq!(table.acquire(LockOwner(4), &key(at), mode), AcquireResult::Granted, "{at}");
    }
    assert_eq!(table.acquire(LockOwner(4), &key(5), Insert), AcquireResult::Waiting);
    assert_eq!(table.acquire(LockOwner(2), &key(5), Insert), AcquireResult::Waiting);
    assert_eq!(table.acquire(LockOwner(3), &key(5), Insert), AcquireResult::Deadlock);
    let mut woken = table.release_all(LockOwner(3));
    woken.sort();
    assert_eq!(woken, vec![LockOwner(2), LockOwner(4)]);
    assert_eq!(table.acquire(LockOwner(2), &key(5), Insert), AcquireResult::Granted);
    assert_eq!(table.acquire(LockOwner(4), &key(5), Insert), AcquireResult::Waiting);
    assert_eq!((table.waiting(), table.cancel(LockOwner(4))), (1, Some(vec![])));
    assert_eq!(table.cancel(LockOwner(4)), None);
    [2, 4].into_iter().for_each(|owner| _ = table.release_all(LockOwner(owner)));
    assert!(table.is_empty() && table.waiting_for_owners.is_empty());
}

#[test]
fn record_gap_ends_at_uncommitted_inserts_and_is_not_validated() {
    let mut table = LockTable::new();
    for at in [3, 7] {
        table.acquire(LockOwner(1), &key(at), LockMode::Insert);
    }
    table.lock_record_gap(LockOwner(2), &RecordGap { start: key(1), inside: key(5), end: key(9) });
    assert_eq!(table.gap_ranges(LockOwner(2)).count(), 0);
    for (at, is_blocked) in [(2, false), (4, true), (6, true), (8, false)] {
        let result = table.acquire(LockOwner(3), &key(at), LockMode::Insert);
        assert_eq!(result == AcquireResult::Waiting, is_blocked, "{at}");
        assert_eq!(table.list(0).iter().any(|(_, lock)| !lock.is_granted), is_blocked, "{at}");
        table.release_all(LockOwner(3));
    }
}

#[test]
fn waiting_scan_locks_nothing_beyond_the_insert_and_resumes_when_it_is_undone() {
    let mut table = LockTable::new();
    table.acquire(LockOwner(1), &key(4), LockMode::Insert);
    assert_eq!(table.lock_range(LockOwner(2), (&key(1), None), true), AcquireResult::Waiting);
    assert_eq!(table.acquire(LockOwner(1), &key(5), LockMode::Insert), AcquireResult::Granted);
    assert_eq!(table.acquire(LockOwner(1), &key(3), LockMode::Insert), AcquireResult::Deadlock);
    assert_eq!(table.release_recent(LockOwner(1), &key(4)), Some(vec![LockOwner(2)]));
}

/// Detects a deadlock independently of the table's own search. It repeatedly lets unblocked owners
/// finish; any waiter that remains is deadlocked.
fn has_deadlock(table: &LockTable) -> bool {
    let entries: Vec<_> = table.keys.shards.iter().flat_map(KeyMap::values).collect();
    let mut done: HashSet<LockOwner> = table.held.keys().copied().collect();
    done.retain(|owner| !table.waiting.contains_key(owner));
    loop {
        let before = done.len();
        for entry in &entries {
            let mut free = true;
            for (position, waiter) in entry.queue.iter().enumerate() {
                let ahead = entry.queue.iter().take(position).all(|other| done.contains(&other.owner));
                let holders = entry.holders.iter().all(|(holder, held)| {
                    *holder == waiter.owner || held.is_compatible_with(waiter.mode) || done.contains(holder)
                });
                free &= ahead && holders;
                if free {
                    done.insert(waiter.owner);
                }
            }
        }
        if done.len() == before {
            return table.waiting.keys().any(|owner| !done.contains(owner));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]
    #[test]
    fn locks_are_mutually_exclusive_and_never_deadlock(
        steps in proptest::collection::vec((0u64..6, 0u8..4, 0u8..8), 1..80)
    ) {
        let mut table = LockTable::new();
        for (owner, at, what) in steps {
            let owner = LockOwner(owner);
            match what {
                0 => { table.release_all(owner); }
                1 => { table.cancel(owner); }
                _ if table.waiting.contains_key(&owner) => {}
                _ => {
                    let mode = if what < 5 { LockMode::Exclusive } else { LockMode::Shared };
                    if table.acquire(owner, &key(at), mode) == AcquireResult::Deadlock {
                        table.release_all(owner);
                    }
                }
            }
            for entry in table.keys.shards.iter().flat_map(KeyMap::values) {
                let exclusive = entry.holders.iter().filter(|(_, m)| *m == LockMode::Exclusive).count();
                prop_assert!(exclusive == 0 || entry.holders.len() == 1);
                prop_assert!(!entry.holders.is_empty(), "a queue without a holder would never move");
            }
            prop_assert!(!has_deadlock(&table));
        }
        for owner in 0..6 {
            table.release_all(LockOwner(owner));
        }
        prop_assert!(table.is_empty() && table.waiting.is_empty() && table.held.is_empty());
    }
}
