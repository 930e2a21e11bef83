//! Conflicts between two writer instances.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::ids::Key;
use node_core::quorum::ClusterMode;
use node_store_api::row_store::{
    ConflictKind, Isolation, KeyRange, LockWait, ReadFreshness, ReadMode, StoreError, StoreTxn,
};

use crate::fake_volume::{FakeVolume, TestInstance, key, value};
use crate::locks::wait_for_lock_waiters;
use crate::transactions::TestRng;

const CACHE: usize = 8 << 20;

pub(crate) fn pair() -> (TestInstance, TestInstance) {
    let shared = FakeVolume::new();
    (shared.instance(ClusterMode::MultiMaster, 0, CACHE), shared.instance(ClusterMode::MultiMaster, 1, CACHE))
}

pub(crate) fn is_conflict<T>(result: Result<T, StoreError>) -> bool {
    matches!(result, Err(StoreError::Conflict { .. }))
}

#[test]
fn only_the_conflicts_of_clients_are_listed_and_counted() {
    let (a, b) = pair();
    let definition = Key::from_static(&[0, 0, 0, 0, 0, 1, 7]);
    // Conflicts in index 0 are never listed.
    let key = |row: u8| Key::from(vec![0, 0, 0, 1, 0, 1, row]);
    for key in [&definition, &key(1), &key(2)] {
        a.put(key, "old");
    }
    let lose_three_conflicts = |connection| {
        b.link.deliver();
        let [mut reader, mut doomed, mut rejected] =
            [(); 3].map(|()| b.begin_with(|options| options.connection = connection));
        reader.get(&definition, ReadMode::Share).expect("it is free");
        for (txn, row) in [(&mut reader, 3), (&mut doomed, 1), (&mut rejected, 2)] {
            txn.put(key(row), Bytes::from_static(b"mine")).expect("it is free");
        }
        a.put(&definition, "new");
        a.put(&key(1), "new");
        b.link.deliver();
        // This commit does not arrive before the vote.
        a.put(&key(2), "new");
        assert!([reader, doomed, rejected].into_iter().all(|txn| is_conflict(txn.commit())));
    };
    lose_three_conflicts(0);
    assert_eq!((b.engine.conflicts(0).len(), b.engine.conflict_count()), (0, 0));
    lose_three_conflicts(7);
    let listed: Vec<_> = b.engine.conflicts(0).iter().map(|it| (it.number, it.connection, it.kind)).collect();
    assert_eq!(
        listed,
        [(1, 7, ConflictKind::Definition), (2, 7, ConflictKind::Row), (3, 7, ConflictKind::Row)]
    );
    assert_eq!(b.engine.conflict_count(), 3);
}

#[test]
fn rejected_commit_is_listed_only_with_the_key_that_another_instance_wrote() {
    let key = |row: u8| Key::from(vec![0, 0, 0, 1, 0, 1, row]);
    for (single_statement, is_overwritten) in [(false, false), (false, true), (true, false), (true, true)] {
        let (a, b) = pair();
        let mut txn =
            b.begin_with(|options| (options.connection, options.single_statement) = (7, single_statement));
        for row in [1, 2] {
            txn.put(key(row), Bytes::from_static(b"mine")).expect("it is free");
        }
        match is_overwritten {
            true => a.put(&key(2), "theirs"),
            false => b.link.blocked_proposals.store(1, std::sync::atomic::Ordering::SeqCst),
        }
        assert!(is_conflict(txn.commit()));
        b.link.deliver();
        // The retry succeeds, so a later change of its row is not the cause.
        b.put(&key(1), "mine");
        a.link.deliver();
        a.put(&key(1), "later");
        b.link.deliver();
        let listed: Vec<Key> = b.engine.conflicts(0).into_iter().map(|conflict| conflict.key).collect();
        assert_eq!((listed, b.engine.conflict_count()), (Vec::from_iter(is_overwritten.then(|| key(2))), 1));
    }
}

#[test]
fn remote_commit_dooms_transactions_that_wrote_or_locked_the_row() {
    let (a, b) = pair();
    a.put(&key(1), "old");
    b.link.deliver();
    let (mut writer, mut locker, mut bystander) = (b.begin(), b.begin(), b.begin());
    writer.put(key(1), Bytes::from_static(b"mine")).expect("it is free");
    writer.put(key(2), Bytes::from_static(b"mine")).expect("it is free");
    locker.get(&key(3), ReadMode::Share).expect("it is free");
    bystander.put(key(4), Bytes::from_static(b"mine")).expect("it is free");
    a.put(&key(1), "new");
    a.put(&key(3), "new");
    b.link.deliver();
    assert!(is_conflict(writer.delete(key(9))));
    assert!(is_conflict(writer.get(&key(9), ReadMode::Snapshot)), "it stays rolled back");
    assert!(is_conflict(writer.commit()));
    assert!(is_conflict(locker.commit()));
    bystander.begin_statement().expect("it has nothing to do with it");
    bystander.commit().expect("no conflict");
    let mut txn = b.begin();
    assert_eq!(txn.get(&key(1), ReadMode::Update), Ok(value("new")));
    assert_eq!(txn.get(&key(2), ReadMode::Update), Ok(None));
}

/// Returns the values of all rows, as a plain SELECT reads them.
fn select_all(txn: &mut dyn StoreTxn) -> Vec<Bytes> {
    let all = KeyRange { start: key(0), end: None };
    let rows = txn.scan(&all, false, 100, ReadMode::Snapshot).expect("a snapshot read succeeds");
    rows.into_iter().map(|(_, value)| value).collect()
}

#[test]
fn doomed_transaction_reads_its_own_writes_and_never_the_conflicting_commit() {
    for isolation in [Isolation::ReadCommitted, Isolation::RepeatableRead] {
        for (has_snapshot, between_statements) in [(false, false), (false, true), (true, false), (true, true)]
        {
            let (a, b) = pair();
            (1..=3).for_each(|n| a.put(&key(n), "old"));
            b.link.deliver();
            let mut txn = b.begin_with(|options| options.isolation = isolation);
            if has_snapshot {
                txn.take_snapshot().expect("the transaction is active");
            }
            txn.put(key(1), Bytes::from_static(b"mine")).expect("the lock is free");
            let savepoint = txn.savepoint();
            txn.delete(key(2)).expect("the lock is free");
            let mut winner = a.begin();
            (1..=4).for_each(|n| winner.put(key(n), Bytes::from_static(b"new")).expect("the lock is free"));
            winner.commit().expect("it commits first");
            b.link.deliver();
            if between_statements {
                txn.begin_statement().expect("a doomed transaction starts statements");
            }
            assert_eq!(select_all(&mut *txn), ["mine", "old"]);
            a.put(&key(3), "newer");
            b.link.deliver();
            txn.rollback_to(savepoint);
            txn.begin_statement().expect("a doomed transaction starts statements");
            assert_eq!(select_all(&mut *txn), ["mine", "old", "old"]);
            assert_eq!(txn.get(&key(4), ReadMode::Snapshot), Ok(None));
            let locked = b.begin().lock(&key(1), LockWait::NoWait);
            assert_eq!(locked, Err(StoreError::LockTimeout), "the locks stay until the conflict is reported");
            assert!(is_conflict(txn.commit()));
            assert_eq!((b.engine.stats().snapshots, b.engine.stats().locked_keys), (0, 0));
        }
    }
}

#[test]
fn doomed_transaction_fails_at_every_operation_except_a_snapshot_read() {
    type Operation = fn(Box<dyn StoreTxn>) -> Result<(), StoreError>;
    let operations: [Operation; 8] = [
        |mut txn| txn.put(key(5), Bytes::new()),
        |mut txn| txn.lock(&key(5), LockWait::NoWait).map(drop),
        |mut txn| txn.get(&key(5), ReadMode::Share).map(drop),
        |mut txn| txn.get(&key(5), ReadMode::Latest).map(drop),
        |mut txn| txn.scan(&KeyRange { start: key(5), end: None }, false, 1, ReadMode::Update).map(drop),
        |mut txn| txn.add_read_check(&key(5)),
        |txn| txn.prepare(b"branch"),
        |txn| txn.commit(),
    ];
    let (a, b) = pair();
    let doomed = || {
        let mut txn = b.begin();
        txn.get(&key(1), ReadMode::Update).expect("the lock is free");
        a.put(&key(1), "new");
        b.link.deliver();
        txn
    };
    for operation in operations {
        let mut txn = doomed();
        assert_eq!(txn.get(&key(5), ReadMode::Snapshot), Ok(None));
        assert!(txn.has_writes(), "the session must attempt the commit, which reports the conflict");
        assert!(is_conflict(operation(txn)));
    }
    doomed().rollback();
    assert_eq!(b.engine.stats().snapshots, 0, "an unread notification keeps no snapshot open");
}

#[test]
fn stale_base_is_rejected_before_the_feed_arrives() {
    let (a, b) = pair();
    let mut txn = b.begin();
    txn.put(key(1), Bytes::from_static(b"mine")).expect("it is free");
    a.put(&key(1), "new");
    assert!(is_conflict(txn.commit()));
    let mut txn = b.begin_with(|options| options.freshness = ReadFreshness::Global);
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("new")));
}

#[test]
fn a_row_that_was_only_locked_is_checked_by_the_vote() {
    let (a, b) = pair();
    a.put(&key(1), "parent");
    b.link.deliver();
    let mut child = b.begin();
    assert_eq!(child.get(&key(1), ReadMode::Share), Ok(value("parent")));
    child.put(key(2), Bytes::from_static(b"child")).expect("it is free");
    a.put(&key(1), "changed");
    assert!(is_conflict(child.commit()));
    let proposal = b.link.proposals.lock().pop().expect("it was proposed");
    assert_eq!(proposal.checks.iter().map(|check| check.key.clone()).collect::<Vec<_>>(), vec![key(1)]);
}

#[test]
fn a_sealed_row_that_another_instance_has_checked_meanwhile_is_not_deleted() {
    let (a, b) = pair();
    let parents = [1, 2].map(key);
    parents.iter().for_each(|parent| a.put(parent, "parent"));
    b.link.deliver();
    let mut child = a.begin();
    parents.iter().for_each(|parent| _ = child.get(parent, ReadMode::Share).expect("it is free"));
    child.put(key(3), Bytes::from_static(b"child")).expect("it is free");
    let delete = |parent: &Key, other: u32| {
        let mut txn = b.begin();
        txn.put(key(other), Bytes::from_static(b"x")).expect("it is free");
        let before = txn.savepoint();
        txn.delete(parent.clone()).expect("it is free");
        txn.seal(parent, None).expect("it is locked");
        (txn, before)
    };
    let ((deletion, _), (mut undone, before)) = (delete(&parents[0], 11), delete(&parents[1], 12));
    undone.rollback_to(before);
    child.commit().expect("no conflict");
    b.link.deliver();
    assert!(is_conflict(deletion.commit()));
    undone.commit().expect("the row is still there");
    delete(&parents[0], 11).0.commit().expect("it has seen the child");
    let proposal = b.link.proposals.lock().pop().expect("it was proposed");
    assert_eq!(proposal.checks.iter().map(|check| &check.key).collect::<Vec<_>>(), [&parents[0]]);
}

#[test]
fn a_single_master_writer_sends_no_checks() {
    let writer = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    writer.put(&key(1), "parent");
    let mut child = writer.begin();
    child.get(&key(1), ReadMode::Share).expect("it is free");
    child.put(key(2), Bytes::from_static(b"child")).expect("it is free");
    child.commit().expect("no conflict");
    assert!(writer.link.proposals.lock().iter().all(|proposal| proposal.checks.is_empty()));
}

#[test]
fn a_check_refers_to_the_version_that_the_transaction_has_read() {
    let (a, b) = pair();
    let table = Key::from_static(&[0, 0, 0, 0, 7]);
    a.put(&table, "one column");
    b.link.deliver();
    let (mut read_before, mut read_after) = (b.begin(), b.begin());
    assert_eq!(read_before.get(&table, ReadMode::Snapshot), Ok(value("one column")));
    assert_eq!(read_after.get(&key(5), ReadMode::Snapshot), Ok(None));
    a.put(&table, "two columns");
    b.link.deliver();
    assert!(is_conflict(read_before.add_read_check(&table)));
    read_after.add_read_check(&table).expect("it has not read the table's row");
    read_after.put(key(1), Bytes::from_static(b"x")).expect("it is free");
    a.put(&table, "three columns");
    assert!(is_conflict(read_after.commit()));
}

#[test]
fn snapshot_isolation_refuses_rows_changed_since_the_snapshot() {
    let (a, _) = pair();
    a.put(&key(1), "old");
    let mut strict = a.begin_with(|options| options.snapshot_isolation = true);
    let mut usual = a.begin();
    for txn in [&mut strict, &mut usual] {
        assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("old")));
    }
    a.put(&key(1), "new");
    assert!(is_conflict(strict.get(&key(1), ReadMode::Update)));
    assert_eq!(usual.get(&key(1), ReadMode::Update), Ok(value("new")));
}

#[test]
fn lock_waiter_is_not_doomed_by_a_commit_before_the_grant() {
    let (a, b) = pair();
    a.put(&key(1), "old");
    b.link.deliver();
    let mut holder = b.begin();
    holder.get(&key(1), ReadMode::Update).expect("it is free");
    let mut waiter = b.begin();
    waiter.put(key(2), Bytes::from_static(b"x")).expect("it is free");
    let waiting = std::thread::spawn(move || {
        waiter.get(&key(1), ReadMode::Update).and_then(|seen| waiter.commit().map(|()| seen))
    });
    wait_for_lock_waiters(&b.engine, 1);
    a.put(&key(1), "new");
    b.link.deliver();
    assert!(is_conflict(holder.commit()));
    assert_eq!(waiting.join().expect("no panic"), Ok(value("new")));
}

#[test]
fn a_waiter_is_doomed_by_a_commit_on_a_row_it_already_has() {
    let (a, b) = pair();
    let mut holder = b.begin();
    holder.get(&key(1), ReadMode::Update).expect("it is free");
    let mut waiter = b.begin();
    waiter.put(key(2), Bytes::from_static(b"x")).expect("it is free");
    let waiting = std::thread::spawn(move || waiter.get(&key(1), ReadMode::Update));
    wait_for_lock_waiters(&b.engine, 1);
    a.put(&key(2), "new");
    b.link.deliver();
    assert!(is_conflict(waiting.join().expect("no panic")));
}

#[test]
fn feed_reset_dooms_only_transactions_that_may_have_missed_a_change() {
    let (a, b) = pair();
    a.put(&key(1), "old");
    b.link.deliver();
    let (mut reader, mut writer, mut fresh) = (b.begin(), b.begin(), b.begin());
    assert_eq!(reader.get(&key(1), ReadMode::Snapshot), Ok(value("old")));
    writer.put(key(2), Bytes::from_static(b"x")).expect("it is free");
    // A reset to the engine's current position skips nothing.
    b.engine.reset(&b.engine.applied());
    assert_eq!(reader.get(&key(1), ReadMode::Snapshot), Ok(value("old")));
    a.put(&key(1), "new");
    b.engine.reset(&a.engine.applied());
    assert!(is_conflict(reader.get(&key(1), ReadMode::Snapshot)));
    assert!(is_conflict(writer.commit()));
    assert_eq!(fresh.get(&key(1), ReadMode::Snapshot), Ok(value("new")));
    b.link.deliver();
    assert_eq!(b.begin().get(&key(1), ReadMode::Latest), Ok(value("new")));
}

#[test]
fn snapshot_invalidated_by_a_reset_sends_no_more_reads() {
    let (a, b) = pair();
    a.put(&key(1), "old");
    b.link.deliver();
    let mut reader = b.begin();
    b.link.close_gate();
    let reading = std::thread::spawn(move || reader.get(&key(1), ReadMode::Snapshot));
    let began = Instant::now();
    while b.link.waiting_reads.load(Ordering::SeqCst) == 0 {
        assert!(began.elapsed() < Duration::from_secs(20));
        std::thread::yield_now();
    }
    let asked = b.engine.stats().fetches;
    a.put(&key(1), "new");
    b.engine.reset(&a.engine.applied());
    b.link.open_gate();
    assert!(is_conflict(reading.join().expect("no panic")));
    assert_eq!(b.engine.stats().fetches, asked);
}

/// Increments a counter in explicit transactions and delivers each commit to the other instance. Returns how
/// many were acknowledged.
fn increment(instance: &TestInstance, other: &TestInstance, rounds: usize, barrier: &Barrier) -> u64 {
    let mut acknowledged = 0;
    for _ in 0..rounds {
        barrier.wait();
        let attempt = || {
            let mut txn = instance.begin_with(|options| options.freshness = ReadFreshness::Global);
            txn.begin_statement()?;
            let now = txn.get(&key(1), ReadMode::Update)?.unwrap_or_else(|| Bytes::from_static(b"0"));
            let now: u64 = String::from_utf8_lossy(&now).parse().expect("a number");
            txn.begin_statement()?;
            txn.put(key(1), Bytes::from((now + 1).to_string()))?;
            txn.commit()
        };
        match attempt() {
            Ok(()) => {
                acknowledged += 1;
                other.link.deliver();
            }
            Err(StoreError::Conflict { .. }) => {}
            Err(error) => panic!("{error}"),
        }
    }
    acknowledged
}

#[test]
fn contended_counter_equals_the_acknowledged_increments() {
    let (a, b) = pair();
    let barrier = Arc::new(Barrier::new(2));
    let (first, other, theirs) = (a.clone(), b.clone(), barrier.clone());
    let second = std::thread::spawn(move || increment(&other, &first, 1000, &theirs));
    let acknowledged = increment(&a, &b, 1000, &barrier) + second.join().expect("no panic");
    assert!(acknowledged >= 1000, "of two at once one wins: {acknowledged}");
    for instance in [a, b] {
        let mut txn = instance.begin_with(|options| options.freshness = ReadFreshness::Global);
        assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value(&acknowledged.to_string())));
    }
}

#[test]
fn transfers_on_two_instances_never_show_a_torn_sum() {
    const ACCOUNTS: u32 = 40;
    let (a, b) = pair();
    for n in 0..ACCOUNTS {
        a.put(&key(n), "100");
    }
    b.link.deliver();
    let stop = Arc::new(AtomicBool::new(false));
    let done = Arc::new(AtomicU64::new(0));
    let mut sessions = Vec::new();
    for (number, instance) in [a.clone(), b.clone(), a.clone(), b.clone()].into_iter().enumerate() {
        let (stop, done) = (stop.clone(), done.clone());
        sessions.push(std::thread::spawn(move || {
            let mut dice = TestRng(number as u64 + 1);
            while !stop.load(Ordering::SeqCst) {
                if transfer(&instance, dice.roll(ACCOUNTS), dice.roll(ACCOUNTS)).is_ok() {
                    done.fetch_add(1, Ordering::SeqCst);
                }
            }
        }));
    }
    let all = KeyRange { start: key(0), end: Some(key(ACCOUNTS)) };
    let mut sums = 0;
    while done.load(Ordering::SeqCst) < 2000 || sums < 200 {
        for instance in [&a, &b] {
            let rows =
                instance.begin().scan(&all, sums % 2 == 0, 1000, ReadMode::Snapshot).expect("it reads");
            assert_eq!(rows.len(), ACCOUNTS as usize);
            let sum: i64 = rows.iter().map(|(_, v)| number(v)).sum();
            assert_eq!(sum, i64::from(ACCOUNTS) * 100);
            sums += 1;
        }
    }
    stop.store(true, Ordering::SeqCst);
    sessions.into_iter().for_each(|session| session.join().expect("no panic"));
    for instance in [&a, &b] {
        let stats = instance.engine.stats();
        assert_eq!((stats.locked_keys, stats.lock_waiters, stats.snapshots), (0, 0, 0));
    }
}

/// A transaction that only locks is never voted on, but its reads must still be consistent.
#[test]
fn locking_reads_of_one_transaction_never_show_half_of_another_instances_commit() {
    const ROUNDS: usize = 20_000;
    let (a, b) = pair();
    a.put(&key(1), "100");
    a.put(&key(2), "100");
    b.link.deliver();
    let stop = Arc::new(AtomicBool::new(false));
    let (writer, feed) = (a.clone(), b.clone());
    let stopped = stop.clone();
    let transfers = std::thread::spawn(move || {
        while !stopped.load(Ordering::SeqCst) {
            transfer(&writer, 1, 2).expect("there is no other writer");
            feed.link.deliver();
        }
    });
    let mut sums = 0;
    for _ in 0..ROUNDS {
        let mut txn = b.begin();
        let mut look = |at: u32| {
            txn.begin_statement()?;
            txn.get(&key(at), ReadMode::Share).map(|row| number(&row.expect("every account exists")))
        };
        let looked: Result<(i64, i64), StoreError> = look(1).and_then(|one| Ok((one, look(2)?)));
        match looked {
            Ok((one, two)) => {
                assert_eq!(one + two, 200, "{one} and {two} were never there together");
                sums += 1;
            }
            Err(error) => assert!(matches!(error, StoreError::Conflict { .. }), "{error}"),
        }
    }
    stop.store(true, Ordering::SeqCst);
    transfers.join().expect("no panic");
    assert!(sums > 0, "not one transaction got through");
}

/// One row is cached. The other is read from storage, which has a commit of both rows that the feed has not
/// delivered yet.
#[test]
fn a_locked_row_that_storage_has_ahead_of_the_feed_waits_for_the_feed() {
    let (a, b) = pair();
    let (cached, other) = (key(1), Key::from_static(b"\0\0\0\x02row"));
    let transfer = |by: i64| {
        let mut txn = a.begin();
        for (key, by) in [(&cached, -by), (&other, by)] {
            let now = txn.get(key, ReadMode::Update).expect("it is free").map_or(100, |row| number(&row));
            txn.put(key.clone(), Bytes::from((now + by).to_string())).expect("it is free");
        }
        txn.commit().expect("there is no other writer");
    };
    transfer(0);
    b.link.deliver();
    let mut txn = b.begin();
    assert_eq!(txn.get(&cached, ReadMode::Share), Ok(value("100")));
    transfer(10);
    assert!(
        matches!(txn.get(&other, ReadMode::Share), Err(StoreError::Unavailable { .. })),
        "it is not told"
    );
    let torn = std::thread::spawn(move || txn.get(&other, ReadMode::Share));
    b.link.deliver();
    assert!(is_conflict(torn.join().expect("no panic")), "the first row has changed");
}

fn number(bytes: &Bytes) -> i64 {
    String::from_utf8_lossy(bytes).parse().expect("a number")
}

fn transfer(instance: &TestInstance, from: u32, to: u32) -> Result<(), StoreError> {
    let mut txn = instance.begin();
    let mut change = |at: u32, by: i64| {
        txn.begin_statement()?;
        let now = txn.get(&key(at), ReadMode::Update)?.expect("every account exists");
        txn.put(key(at), Bytes::from((number(&now) + by).to_string()))
    };
    change(from, -1)?;
    change(to, 1)?;
    txn.commit()
}
