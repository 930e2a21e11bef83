//! Locks on the parent rows of foreign keys, with two writer instances.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_store_api::row_store::{ReadMode, StoreTxn};

use crate::conflicts::{is_conflict, pair};
use crate::fake_volume::{TestInstance, key, value};

const PARENT: u32 = 1;
const CHILD: u32 = 2;

/// Returns two instances, and a transaction on the second that has inserted a child row.
fn insert_child() -> (TestInstance, TestInstance, Box<dyn StoreTxn>) {
    let (a, b) = pair();
    a.put(&key(PARENT), "parent");
    b.link.deliver();
    let mut child = b.begin();
    assert_eq!(child.lock_parent(&key(PARENT)), Ok(true));
    child.put(key(CHILD), Bytes::from_static(b"child")).expect("the lock is free");
    (a, b, child)
}

#[test]
fn child_commits_after_an_update_of_its_parent() {
    for (delivered, proposals) in [(true, 1), (false, 2)] {
        let (a, b, mut child) = insert_child();
        a.put(&key(PARENT), "updated");
        if delivered {
            b.link.deliver();
        }
        assert_eq!(child.lock_parent(&key(PARENT)), Ok(true));
        child.commit().expect("the parent still exists");
        let proposed = b.link.proposals.lock().clone();
        assert_eq!(proposed.len(), proposals);
        // A deletion on any release looks for a read check on the parent's own key.
        let last = &proposed[proposals - 1];
        let [check] = &last.checks[..] else { panic!("one read check: {last:?}") };
        assert_eq!((&check.key, check.height().0), (&key(PARENT), 2));
        assert!(check.base.is_some_and(|base| last.deps.sees(base.txn)));
        assert_eq!(b.begin().get(&key(CHILD), ReadMode::Snapshot), Ok(value("child")));
    }
}

#[test]
fn child_conflicts_with_every_other_change() {
    let changes: [fn(&mut dyn StoreTxn); 3] = [
        |txn| txn.delete(key(PARENT)).expect("the lock is free"),
        |txn| {
            txn.put(key(PARENT), Bytes::from_static(b"new key")).expect("the lock is free");
            txn.seal(&key(PARENT), None).expect("the row is locked");
        },
        |txn| txn.put(key(CHILD), Bytes::from_static(b"duplicate")).expect("the lock is free"),
    ];
    for (change, delivered) in changes.into_iter().flat_map(|change| [(change, true), (change, false)]) {
        let (a, b, child) = insert_child();
        a.put(&key(PARENT), "updated before");
        let mut txn = a.begin();
        change(&mut *txn);
        txn.commit().expect("it commits first");
        a.put(&key(PARENT), "written afterwards");
        if delivered {
            b.link.deliver();
        }
        assert!(is_conflict(child.commit()));
    }
}

#[test]
fn child_commits_after_a_large_commit_unless_its_parent_is_gone() {
    for (is_deleted, reads_parent) in [(false, false), (false, true), (true, false), (true, true)] {
        let (a, b, mut child) = insert_child();
        let mut txn = a.begin();
        match is_deleted {
            true => txn.delete(key(PARENT)),
            false => txn.put(key(PARENT), Bytes::from_static(b"updated")),
        }
        .expect("the lock is free");
        a.link.next_outcome_unknown.store(true, Ordering::SeqCst);
        txn.commit().expect_err("the outcome is unknown");
        a.link.commit_late();
        b.link.deliver();
        if reads_parent {
            assert_eq!(
                child.get(&key(PARENT), ReadMode::Share).ok(),
                (!is_deleted).then(|| value("updated"))
            );
        }
        assert_eq!(is_conflict(child.commit()), is_deleted);
    }
}

#[test]
fn parent_that_is_also_read_with_a_lock_must_stay_unchanged() {
    for mode in [ReadMode::Share, ReadMode::Update] {
        let (a, b, mut child) = insert_child();
        a.put(&key(PARENT), "updated");
        b.link.deliver();
        assert_eq!(child.get(&key(PARENT), mode), Ok(value("updated")));
        assert_eq!(child.lock_parent(&key(PARENT)), Ok(true));
        a.put(&key(PARENT), "updated again");
        assert!(is_conflict(child.commit()));
        assert_eq!(b.begin().lock_parent(&key(9)), Ok(false));
    }
}

#[test]
fn blocked_update_of_a_parent_is_retried_but_never_overwrites_another_update() {
    let (a, b) = pair();
    let update = |blocked_proposals: usize| {
        let mut txn = b.begin();
        txn.put(key(PARENT), Bytes::from_static(b"mine")).expect("the lock is free");
        txn.note_parent_update();
        b.link.blocked_proposals.store(blocked_proposals, Ordering::SeqCst);
        txn
    };
    update(3).commit().expect("the fourth proposal commits");
    assert!(is_conflict(update(1_000).commit()), "the retries are limited");
    let overtaken = update(0);
    a.link.deliver();
    a.put(&key(PARENT), "theirs");
    assert!(is_conflict(overtaken.commit()));
    assert_eq!(b.begin().get(&key(PARENT), ReadMode::Latest), Ok(value("theirs")));
}
