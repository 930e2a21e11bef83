//! Prepared (XA) transactions: their locks, their durability, and which instance can end them.

use std::time::Duration;

use bytes::Bytes;
use node_core::ids::Key;
use node_core::quorum::ClusterMode;
use node_core::storable::KEY_BYTES_MAX;
use node_store_api::row_store::{KeyRange, LockWait, ReadMode, RowStore, StoreError};

use crate::fake_volume::{FakeVolume, key, options, value};

const CACHE: usize = 8 << 20;

#[test]
fn prepared_locks_survive_writer_changes_until_commit_or_rollback() {
    for commit in [true, false] {
        let shared = FakeVolume::new();
        let mut instance = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
        instance.put(&key(1), "old");
        instance.put(&key(3), "old");
        let mut txn = instance.begin();
        txn.put(key(1), Bytes::from_static(b"new")).expect("it is free");
        txn.put(key(2), Bytes::from_static(b"new")).expect("it is free");
        txn.delete(key(3)).expect("it is free");
        assert_eq!(instance.store.reserve_auto_increment(1, 5, &mut || Ok(10)), Ok(11));
        txn.prepare(b"x").expect("there is a quorum");
        // In the second iteration another writer has taken over.
        for _ in 0..2 {
            assert_eq!(instance.store.prepared_transactions(options()), Ok(vec![Bytes::from_static(b"x")]));
            let mut other = instance.begin_with(|options| options.lock_wait = Duration::ZERO);
            assert_eq!(other.get(&key(1), ReadMode::Latest), Ok(value("old")));
            for at in 1..4 {
                assert_eq!(other.lock(&key(at), LockWait::NoWait), Err(StoreError::LockTimeout), "{at}");
            }
            let range = KeyRange { start: key(2), end: Some(key(3)) };
            assert_eq!(other.scan(&range, false, 9, ReadMode::Update), Err(StoreError::LockTimeout));
            drop(other);
            let next = instance.store.reserve_auto_increment(1, 1, &mut || Ok(10)).expect("it may write");
            assert!(next > 15, "{next} was given out before");
            instance = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
        }
        instance.link.fenced.store(true, std::sync::atomic::Ordering::SeqCst);
        assert_eq!(instance.store.finish_prepared(b"x", commit, options()), Err(StoreError::ReadOnly));
        instance.link.fenced.store(false, std::sync::atomic::Ordering::SeqCst);
        assert_eq!(instance.begin().lock(&key(1), LockWait::NoWait), Err(StoreError::LockTimeout));
        assert_eq!(instance.store.finish_prepared(b"x", commit, options()), Ok(true));
        assert_eq!(instance.store.finish_prepared(b"x", commit, options()), Ok(false));
        assert_eq!(instance.store.prepared_transactions(options()), Ok(vec![]));
        let mut txn = instance.begin();
        let rows = [1, 2, 3].map(|at| txn.lock(&key(at), LockWait::NoWait).expect("it is free"));
        let expected =
            if commit { [value("new"), value("new"), None] } else { [value("old"), None, value("old")] };
        assert_eq!(rows, expected);
    }
}

#[test]
fn prepared_child_keeps_its_parent_locked_on_a_new_writer() {
    let shared = FakeVolume::new();
    let instance = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
    instance.put(&key(1), "parent");
    let mut txn = instance.begin();
    assert_eq!(txn.lock_parent(&key(1)), Ok(true));
    txn.put(key(2), Bytes::from_static(b"child")).expect("it is free");
    txn.prepare(b"x").expect("there is a quorum");
    let next = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
    let delete_parent = || next.begin_with(|options| options.lock_wait = Duration::ZERO).delete(key(1));
    assert_eq!(delete_parent(), Err(StoreError::LockTimeout));
    assert_eq!(next.store.finish_prepared(b"x", false, options()), Ok(true));
    assert_eq!(delete_parent(), Ok(()));
}

#[test]
fn read_only_transaction_can_be_prepared() {
    let shared = FakeVolume::new();
    let instance = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
    let txn = instance.begin_with(|options| options.read_only = true);
    assert_eq!(txn.prepare(b"x"), Ok(()));
    assert_eq!(instance.store.finish_prepared(b"x", true, options()), Ok(true));
}

#[test]
fn prepare_with_unknown_outcome_is_kept_until_it_is_ended() {
    let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"new")).expect("it is free");
    instance.link.next_outcome_unknown.store(true, std::sync::atomic::Ordering::SeqCst);
    assert!(matches!(txn.prepare(b"x"), Err(StoreError::OutcomeUnknown { .. })));
    assert_eq!(instance.store.prepared_transactions(options()), Ok(vec![Bytes::from_static(b"x")]));
    assert_eq!(instance.begin().lock(&key(1), LockWait::NoWait), Err(StoreError::LockTimeout));
    assert_eq!(instance.store.finish_prepared(b"x", true, options()), Ok(false), "it was never prepared");
    assert_eq!(instance.begin().lock(&key(1), LockWait::NoWait), Ok(None));
}

#[test]
fn prepared_transaction_supports_maximum_length_keys() {
    for commit in [true, false] {
        let instance = FakeVolume::new().instance(ClusterMode::SingleMaster, 0, CACHE);
        let long = |last: u8| Key::from([&key(1)[..], &vec![last; KEY_BYTES_MAX - key(1).len()]].concat());
        let mut txn = instance.begin();
        for last in [1, 2] {
            txn.put(long(last), Bytes::from_static(b"new")).expect("it is as long as may be");
        }
        txn.prepare(b"x").expect("the name takes no room of the keys");
        assert_eq!(instance.begin().lock(&long(1), LockWait::NoWait), Err(StoreError::LockTimeout));
        assert_eq!(instance.store.finish_prepared(b"x", commit, options()), Ok(true));
        let rows =
            [1, 2].map(|last| instance.begin().get(&long(last), ReadMode::Latest).expect("it may read"));
        assert_eq!(rows, if commit { [value("new"), value("new")] } else { [None, None] });
    }
}

#[test]
fn all_writers_of_a_multi_master_clone_hold_prepared_locks() {
    for commit in [true, false] {
        let shared = FakeVolume::new();
        let source = shared.instance(ClusterMode::SingleMaster, 0, CACHE);
        source.put(&key(1), "old");
        let mut txn = source.begin();
        txn.put(key(1), Bytes::from_static(b"new")).expect("it is free");
        txn.prepare(b"x").expect("there is a quorum");
        let [a, b] = [0, 1].map(|writer_slot| shared.instance(ClusterMode::MultiMaster, writer_slot, CACHE));
        for instance in [&a, &b] {
            assert_eq!(instance.begin().lock(&key(1), LockWait::NoWait), Err(StoreError::LockTimeout));
        }
        assert_eq!(b.store.finish_prepared(b"x", commit, options()), Ok(true));
        a.link.deliver();
        for instance in [&a, &b] {
            let row = instance.begin().lock(&key(1), LockWait::NoWait);
            assert_eq!(row, Ok(value(if commit { "new" } else { "old" })));
            assert_eq!(instance.store.finish_prepared(b"x", commit, options()), Ok(false));
            assert_eq!(instance.store.prepared_transactions(options()), Ok(vec![]));
        }
    }
}
