//! Prepared transactions: what keeps them, and who may end them.

use std::time::Duration;

use bytes::Bytes;
use node_core::ids::Key;
use node_core::quorum::Mode;
use node_core::storable::KEY_BYTES_MAX;
use node_sql::store::{KeyRange, LockWait, ReadMode, Store, StoreError};

use crate::world::{Shared, key, options, value};

const CACHE: usize = 8 << 20;

#[test]
fn what_is_prepared_is_locked_by_each_writer_until_it_is_committed_or_rolled_back() {
    for commit in [true, false] {
        let shared = Shared::new();
        let mut instance = shared.instance(Mode::SingleMaster, 0, CACHE);
        instance.put(&key(1), "old");
        instance.put(&key(3), "old");
        let mut txn = instance.begin();
        txn.put(key(1), Bytes::from_static(b"new")).expect("it is free");
        txn.put(key(2), Bytes::from_static(b"new")).expect("it is free");
        txn.delete(key(3)).expect("it is free");
        assert_eq!(instance.store.auto_increment(1, 5, &mut || Ok(10)), Ok(11));
        txn.prepare(b"x").expect("there is a quorum");
        // The second time another writer has taken the seat.
        for _ in 0..2 {
            assert_eq!(instance.store.prepared(options()), Ok(vec![Bytes::from_static(b"x")]));
            let mut other = instance.begin_with(|options| options.lock_wait = Duration::ZERO);
            assert_eq!(other.get(&key(1), ReadMode::Present), Ok(value("old")));
            for at in 1..4 {
                assert_eq!(other.lock(&key(at), LockWait::No), Err(StoreError::LockTimeout), "{at}");
            }
            let range = KeyRange { start: key(2), end: Some(key(3)) };
            assert_eq!(other.scan(&range, false, 9, ReadMode::Update), Err(StoreError::LockTimeout));
            drop(other);
            let next = instance.store.auto_increment(1, 1, &mut || Ok(10)).expect("it may write");
            assert!(next > 15, "{next} was given out before");
            instance = shared.instance(Mode::SingleMaster, 0, CACHE);
        }
        instance.link.fenced.store(true, std::sync::atomic::Ordering::SeqCst);
        assert_eq!(instance.store.end_prepared(b"x", commit, options()), Err(StoreError::ReadOnly));
        instance.link.fenced.store(false, std::sync::atomic::Ordering::SeqCst);
        assert_eq!(instance.begin().lock(&key(1), LockWait::No), Err(StoreError::LockTimeout));
        assert_eq!(instance.store.end_prepared(b"x", commit, options()), Ok(true));
        assert_eq!(instance.store.end_prepared(b"x", commit, options()), Ok(false));
        assert_eq!(instance.store.prepared(options()), Ok(vec![]));
        let mut txn = instance.begin();
        let rows = [1, 2, 3].map(|at| txn.lock(&key(at), LockWait::No).expect("it is free"));
        let expected =
            if commit { [value("new"), value("new"), None] } else { [value("old"), None, value("old")] };
        assert_eq!(rows, expected);
    }
}

#[test]
fn a_transaction_that_only_reads_is_prepared_like_any() {
    let shared = Shared::new();
    let instance = shared.instance(Mode::SingleMaster, 0, CACHE);
    let txn = instance.begin_with(|options| options.read_only = true);
    assert_eq!(txn.prepare(b"x"), Ok(()));
    assert_eq!(instance.store.end_prepared(b"x", true, options()), Ok(true));
}

#[test]
fn a_transaction_whose_preparation_may_have_failed_is_kept_until_somebody_ends_it() {
    let instance = Shared::new().instance(Mode::SingleMaster, 0, CACHE);
    let mut txn = instance.begin();
    txn.put(key(1), Bytes::from_static(b"new")).expect("it is free");
    instance.link.unsure.store(true, std::sync::atomic::Ordering::SeqCst);
    assert!(matches!(txn.prepare(b"x"), Err(StoreError::OutcomeUnknown { .. })));
    assert_eq!(instance.store.prepared(options()), Ok(vec![Bytes::from_static(b"x")]));
    assert_eq!(instance.begin().lock(&key(1), LockWait::No), Err(StoreError::LockTimeout));
    assert_eq!(instance.store.end_prepared(b"x", true, options()), Ok(false), "it was never prepared");
    assert_eq!(instance.begin().lock(&key(1), LockWait::No), Ok(None));
}

#[test]
fn what_is_prepared_may_have_keys_as_long_as_any() {
    for commit in [true, false] {
        let instance = Shared::new().instance(Mode::SingleMaster, 0, CACHE);
        let long = |last: u8| Key::from([&key(1)[..], &vec![last; KEY_BYTES_MAX - key(1).len()]].concat());
        let mut txn = instance.begin();
        for last in [1, 2] {
            txn.put(long(last), Bytes::from_static(b"new")).expect("it is as long as may be");
        }
        txn.prepare(b"x").expect("the name takes no room of the keys");
        assert_eq!(instance.begin().lock(&long(1), LockWait::No), Err(StoreError::LockTimeout));
        assert_eq!(instance.store.end_prepared(b"x", commit, options()), Ok(true));
        let rows =
            [1, 2].map(|last| instance.begin().get(&long(last), ReadMode::Present).expect("it may read"));
        assert_eq!(rows, if commit { [value("new"), value("new")] } else { [None, None] });
    }
}

#[test]
fn every_writer_of_a_multi_master_clone_locks_what_is_prepared_until_one_of_them_ends_it() {
    for commit in [true, false] {
        let shared = Shared::new();
        let source = shared.instance(Mode::SingleMaster, 0, CACHE);
        source.put(&key(1), "old");
        let mut txn = source.begin();
        txn.put(key(1), Bytes::from_static(b"new")).expect("it is free");
        txn.prepare(b"x").expect("there is a quorum");
        let [a, b] = [0, 1].map(|seat| shared.instance(Mode::MultiMaster, seat, CACHE));
        for instance in [&a, &b] {
            assert_eq!(instance.begin().lock(&key(1), LockWait::No), Err(StoreError::LockTimeout));
        }
        assert_eq!(b.store.end_prepared(b"x", commit, options()), Ok(true));
        a.link.deliver();
        for instance in [&a, &b] {
            let row = instance.begin().lock(&key(1), LockWait::No);
            assert_eq!(row, Ok(value(if commit { "new" } else { "old" })));
            assert_eq!(instance.store.end_prepared(b"x", commit, options()), Ok(false));
            assert_eq!(instance.store.prepared(options()), Ok(vec![]));
        }
    }
}
