//! Visibility and writes of transactions on a single instance.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_core::ids::Key;
use node_core::quorum::ClusterMode;
use node_core::storable::{KEY_BYTES_MAX, ROW_BYTES_MAX};
use node_store_api::row_store::{
    Isolation, KeyRange, LockWait, ReadFreshness, ReadMode, RowStore, StoreError, StoreTxn,
    TransactionSizeLimit,
};

use crate::fake_volume::{FakeVolume, TRANSACTIONS_BYTES, key, value};

const CACHE: usize = 8 << 20;

#[test]
fn a_snapshot_stays_while_others_commit_and_own_changes_are_seen() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    instance.put(&key(1), "old");
    let mut txn = instance.begin();
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("old")));
    instance.put(&key(1), "new");
    instance.put(&key(2), "more");
    txn.begin_statement().expect("nothing happened to it");
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("old")));
    assert_eq!(txn.get(&key(2), ReadMode::Snapshot), Ok(None));
    assert_eq!(txn.get(&key(1), ReadMode::Latest), Ok(value("new")));
    // As in InnoDB, locking reads and writes see versions newer than the snapshot.
    assert_eq!(txn.get(&key(1), ReadMode::Update), Ok(value("new")));
    txn.put(key(3), Bytes::from_static(b"mine")).expect("it may write");
    txn.delete(key(1)).expect("it may write");
    let all = KeyRange { start: key(0), end: None };
    let seen = txn.scan(&all, false, 100, ReadMode::Snapshot).expect("it reads");
    assert_eq!(seen, vec![(key(3), Bytes::from_static(b"mine"))]);
    txn.commit().expect("no conflict");
    let mut txn = instance.begin();
    let seen = txn.scan(&all, true, 100, ReadMode::Snapshot).expect("it reads");
    assert_eq!(seen, vec![(key(3), Bytes::from_static(b"mine")), (key(2), Bytes::from_static(b"more"))]);
}

#[test]
fn read_committed_takes_a_snapshot_for_every_statement() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let mut txn = instance.begin_with(|options| options.isolation = Isolation::ReadCommitted);
    txn.begin_statement().expect("it goes on");
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(None));
    instance.put(&key(1), "new");
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(None));
    txn.begin_statement().expect("it goes on");
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("new")));
}

#[test]
fn a_snapshot_is_taken_by_the_first_read_unless_asked_for_before() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let (mut late, mut early) = (instance.begin(), instance.begin());
    early.take_snapshot().expect("a snapshot");
    instance.put(&key(1), "new");
    assert_eq!(late.get(&key(1), ReadMode::Snapshot), Ok(value("new")));
    assert_eq!(early.get(&key(1), ReadMode::Snapshot), Ok(None));
}

#[test]
fn a_read_of_an_own_change_takes_the_snapshot_too() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"own")).expect("it is free");
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("own")));
    instance.put(&key(2), "of another");
    assert_eq!(txn.get(&key(2), ReadMode::Snapshot), Ok(None));
}

#[test]
fn savepoint_rollback_undoes_writes_but_keeps_locks() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"kept")).expect("it may write");
    let mark = txn.savepoint();
    txn.put(key(1), Bytes::from_static(b"undone")).expect("it may write");
    txn.put(key(2), Bytes::from_static(b"undone")).expect("it may write");
    txn.rollback_to(mark);
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("kept")));
    assert_eq!(txn.get(&key(2), ReadMode::Snapshot), Ok(None));
    let mut other = instance.begin();
    assert_eq!(other.lock(&key(2), LockWait::NoWait), Err(StoreError::LockTimeout));
    assert!(txn.has_writes());
    txn.commit().expect("no conflict");
    assert_eq!(other.lock(&key(2), LockWait::NoWait), Ok(None));
    let proposals = instance.link.proposals.lock();
    assert_eq!(proposals.iter().map(|proposal| proposal.writes.len()).collect::<Vec<_>>(), vec![1]);
}

#[test]
fn a_rolled_back_or_dropped_transaction_leaves_nothing() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"x")).expect("it may write");
    txn.get(&key(2), ReadMode::Snapshot).expect("it reads");
    txn.rollback();
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"y")).expect("the lock is free");
    drop(txn);
    let stats = instance.engine.stats();
    assert_eq!((stats.locked_keys, stats.snapshots), (0, 0));
    assert!(instance.link.proposals.lock().is_empty());
}

#[test]
fn deleting_an_absent_row_proposes_nothing() {
    let instance = FakeVolume::new().instance(ClusterMode::MultiMaster, 0, CACHE);
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"x")).expect("it may write");
    txn.delete(key(1)).expect("it may write");
    txn.commit().expect("nothing to commit");
    assert!(instance.link.proposals.lock().is_empty());
}

#[test]
fn oversized_key_fails_only_the_statement() {
    for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
        let instance = FakeVolume::new().instance(mode, 0, CACHE);
        let mut txn = instance.begin();
        txn.put(key(1), Bytes::from_static(b"x")).expect("it may write");
        let longest = Bytes::from([&key(2)[..], &vec![1; KEY_BYTES_MAX - key(2).len()]].concat());
        txn.put(longest.clone(), Bytes::new()).expect("it is as long as may be");
        let longer = Bytes::from([&longest[..], b"1"].concat());
        let refused = Err(StoreError::KeyTooLong { limit: KEY_BYTES_MAX });
        assert_eq!(txn.put(longer.clone(), Bytes::new()), refused);
        assert_eq!(txn.put_index_entry(longer.clone(), key(1)), refused);
        txn.delete(longer).expect("it cannot be there");
        txn.commit().expect("all else is as it was");
        let mut txn = instance.begin();
        assert!(txn.get(&longest, ReadMode::Latest).expect("it may read").is_some());
    }
}

#[test]
fn oversized_row_fails_only_the_statement() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"x")).expect("it may write");
    let refused = Err(StoreError::RowTooLarge { limit: ROW_BYTES_MAX });
    assert_eq!(txn.put(key(1), vec![0; ROW_BYTES_MAX + 1].into()), refused);
    txn.commit().expect("all else is as it was");
    let kept = instance.begin().get(&key(1), ReadMode::Latest).expect("it may read");
    assert_eq!(kept.as_deref(), Some(&b"x"[..]));
}

#[test]
fn a_write_set_has_a_limit_and_can_be_undone_after_hitting_it() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let limit = TransactionSizeLimit::new(1 << 20);
    let mut txn = instance.begin_with(|options| options.limit = limit.clone());
    let mark = txn.savepoint();
    let error = (0..).find_map(|n| txn.put(key(n), Bytes::from(vec![1; 10_000])).err());
    assert_eq!(error, Some(StoreError::TooLarge { limit: 1 << 20 }));
    txn.rollback_to(mark);
    txn.put(key(1), Bytes::from_static(b"small")).expect("there is room again");
    // The transaction can continue after the size limit error.
    assert!(txn.put(key(2), Bytes::from(vec![1; 1 << 20])).is_err());
    limit.set(2 << 20);
    txn.put(key(2), Bytes::from(vec![1; 1 << 20])).expect("there is room now");
    txn.commit().expect("no conflict");
}

#[test]
fn cache_shrinks_for_open_transactions() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let text = "x".repeat(10_000);
    (0..700).for_each(|n| instance.put(&key(n), &text));
    let range = KeyRange { start: key(0), end: Some(key(700)) };
    let read = || instance.begin().scan(&range, false, 700, ReadMode::Latest).expect("it may read").len();
    let cached = || instance.engine.stats().cache.bytes;
    let room = 5 * (TRANSACTIONS_BYTES - 31_000_000) / 2;
    assert_eq!(read(), 700);
    assert!(cached() > room, "{}", cached());
    let mut txn = instance.begin();
    for n in 0..3_100 {
        txn.put(key(1_000 + n), Bytes::from(text.clone())).expect("there is memory");
    }
    assert!(cached() <= room, "{} of {room}", cached());
    drop(txn);
    assert_eq!(read(), 700);
    assert!(cached() > room, "it is the cache's again");
}

#[test]
fn transaction_size_counts_exact_key_and_value_bytes() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    // Each write has a 12-byte key and an 8-byte value. The limit leaves space for one more lock.
    let limit = TransactionSizeLimit::new(20 * 5_000 + 400);
    let mut txn = instance.begin_with(|options| options.limit = limit);
    let refused = (0..).find(|n| txn.put(key(*n), Bytes::from_static(b"12345678")).is_err());
    assert!((5_000..5_020).contains(&refused.expect("there is a limit")), "{refused:?}");
}

#[test]
fn open_transactions_share_one_memory_limit() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let fill = |txn: &mut Box<dyn StoreTxn>, mut keys: std::ops::Range<u32>| {
        keys.find_map(|n| txn.put(key(n), Bytes::from(vec![1; 1 << 20])).err())
    };
    let (mut first, mut second) = (instance.begin(), instance.begin());
    assert_eq!(fill(&mut first, 0..20), None);
    assert_eq!(fill(&mut second, 20..40), Some(StoreError::OutOfMemory { limit: TRANSACTIONS_BYTES }));
    second.rollback();
    first.commit().expect("no conflict");
    assert_eq!(fill(&mut instance.begin(), 0..20), None);
}

#[test]
fn locks_are_not_usable_until_an_unknown_commit_is_decided() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    instance.put(&key(1), "old");
    let mut late = instance.begin();
    late.put(key(1), Bytes::from_static(b"late")).expect("the lock is free");
    instance.link.next_outcome_unknown.store(true, Ordering::SeqCst);
    assert!(matches!(late.commit(), Err(StoreError::OutcomeUnknown { .. })));
    instance.engine.set_has_undecided_commits(true);
    // KILL ends only a wait.
    let killed = instance
        .begin_with(|options| options.killed.store(true, Ordering::SeqCst))
        .get(&key(1), ReadMode::Update);
    assert_eq!(killed, Err(StoreError::Killed));
    assert_eq!(instance.begin().get(&key(1), ReadMode::Snapshot), Ok(value("old")));
    instance.link.commit_late();
    instance.engine.set_has_undecided_commits(false);
    assert_eq!(instance.begin().get(&key(1), ReadMode::Update), Ok(value("late")));
}

#[test]
fn locked_rows_count_toward_the_size_limit_in_both_modes() {
    for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
        let instance = FakeVolume::new().instance(mode, 0, CACHE);
        let mut txn = instance.begin();
        (0..1_000).for_each(|n| txn.put(key(n), Bytes::from_static(b"x")).expect("it may write"));
        txn.commit().expect("no conflict");
        let all = KeyRange { start: key(0), end: None };
        let limit = TransactionSizeLimit::new(100_000);
        let mut txn = instance.begin_with(|options| options.limit = limit.clone());
        let error = txn.scan(&all, false, 1_000, ReadMode::Update).err();
        assert_eq!(error, Some(StoreError::TooLarge { limit: 100_000 }));
        limit.set(1 << 20);
        let locked = txn.scan(&all, false, 1_000, ReadMode::Update).expect("there is room now");
        assert_eq!(locked.len(), 1_000);
    }
}

#[test]
fn a_replica_reads_and_refuses_everything_else() {
    let shared = FakeVolume::new();
    let writer = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
    let replica = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
    replica.engine.set_writer_slot(None);
    writer.put(&key(1), "x");
    replica.link.deliver();
    assert!(!replica.store.is_writable() && writer.store.is_writable());
    let mut txn = replica.begin();
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("x")));
    assert_eq!(txn.get(&key(1), ReadMode::Update), Err(StoreError::ReadOnly));
    assert_eq!(txn.put(key(1), Bytes::new()), Err(StoreError::ReadOnly));
    assert_eq!(txn.add_read_check(&key(1)), Err(StoreError::ReadOnly));
    assert_eq!(replica.store.reserve_auto_increment(1, 1, &mut || Ok(0)), Err(StoreError::ReadOnly));
    txn.commit().expect("a reader commits nothing");
}

#[test]
fn a_writer_without_a_lease_serves_no_reads_until_it_is_back() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    instance.put(&key(1), "x");
    instance.link.lease.store(false, Ordering::SeqCst);
    let mut txn = instance.begin();
    assert!(matches!(txn.get(&key(1), ReadMode::Snapshot), Err(StoreError::Unavailable { .. })));
    assert!(matches!(txn.get(&key(1), ReadMode::Latest), Err(StoreError::Unavailable { .. })));
    let reader = std::thread::spawn(move || txn.get(&key(1), ReadMode::Snapshot));
    instance.link.lease.store(true, Ordering::SeqCst);
    assert_eq!(reader.join().expect("no panic"), Ok(value("x")));
}

#[test]
fn the_catalog_version_grows_when_a_catalog_row_changes_anywhere() {
    let shared = FakeVolume::new();
    let (a, b) = (
        shared.instance(ClusterMode::MultiMaster, 0, CACHE),
        shared.instance(ClusterMode::MultiMaster, 1, CACHE),
    );
    let table = Key::from_static(&[0, 0, 0, 0, 7]);
    let before = (a.store.catalog_version(), b.store.catalog_version());
    a.put(&key(1), "a row");
    b.link.deliver();
    assert_eq!((a.store.catalog_version(), b.store.catalog_version()), before);
    a.put(&table, "a table");
    assert!(a.store.catalog_version() > before.0);
    assert_eq!(b.store.catalog_version(), before.1);
    b.link.deliver();
    assert!(b.store.catalog_version() > before.1);
}

#[test]
fn global_freshness_sees_remote_commits_and_local_does_not() {
    let shared = FakeVolume::new();
    let (a, b) = (
        shared.instance(ClusterMode::MultiMaster, 0, CACHE),
        shared.instance(ClusterMode::MultiMaster, 1, CACHE),
    );
    for n in 0..200 {
        a.put(&key(n), "x");
        let mut local = b.begin();
        let seen = local.get(&key(n), ReadMode::Snapshot).expect("it reads");
        assert_eq!(seen, None);
        let mut global = b.begin_with(|options| options.freshness = ReadFreshness::Global);
        assert_eq!(global.get(&key(n), ReadMode::Snapshot), Ok(value("x")));
    }
    // Within a transaction the snapshot stays fixed, while current reads advance with every statement.
    let mut txn = b.begin_with(|options| options.freshness = ReadFreshness::Global);
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("x")));
    a.put(&key(1), "y");
    txn.begin_statement().expect("it goes on");
    assert_eq!(txn.get(&key(1), ReadMode::Snapshot), Ok(value("x")));
    assert_eq!(txn.get(&key(1), ReadMode::Update), Ok(value("y")));
    txn.put(key(1), Bytes::from_static(b"z")).expect("it may write");
    txn.commit().expect("the base is the newest version");
}

/// A small deterministic random number generator, for repeatable tests.
pub(crate) struct TestRng(pub(crate) u64);

impl TestRng {
    pub(crate) fn roll(&mut self, sides: u32) -> u32 {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        ((self.0 >> 33) % u64::from(sides)) as u32
    }
}

#[test]
fn scans_merge_own_changes_with_committed_rows_in_both_directions() {
    let mut dice = TestRng(7);
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let mut committed: BTreeMap<Key, Bytes> = BTreeMap::new();
    for round in 0..60 {
        if round % 7 == 0 {
            instance.engine.reset(&instance.engine.applied());
        }
        let mut txn = instance.begin();
        let mut mine = committed.clone();
        for _ in 0..40 {
            let at = key(dice.roll(120));
            if dice.roll(3) == 0 {
                txn.delete(at.clone()).expect("it may write");
                mine.remove(&at);
            } else {
                let new = Bytes::from(vec![dice.roll(256) as u8; dice.roll(50) as usize]);
                txn.put(at.clone(), new.clone()).expect("it may write");
                mine.insert(at, new);
            }
            let (from, to) = (dice.roll(120), dice.roll(130));
            let (limit, reverse) = (dice.roll(30) as usize, dice.roll(2) == 0);
            let mode = [ReadMode::Snapshot, ReadMode::Latest, ReadMode::Share, ReadMode::Update];
            let mode = mode[dice.roll(4) as usize];
            let range = KeyRange { start: key(from), end: (to < 125).then(|| key(to)) };
            let seen = txn.scan(&range, reverse, limit, mode).expect("it reads");
            let inside = |k: &&Key| **k >= range.start && range.end.as_ref().is_none_or(|end| *k < end);
            let mut expected: Vec<_> =
                mine.keys().filter(inside).map(|k| (k.clone(), mine[k].clone())).collect();
            if reverse {
                expected.reverse();
            }
            expected.truncate(limit);
            assert_eq!(seen, expected);
        }
        if dice.roll(2) == 0 {
            txn.commit().expect("there is no other writer");
            committed = mine;
        }
    }
}
