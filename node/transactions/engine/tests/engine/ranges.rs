//! Gap locks and SERIALIZABLE between two writer instances.

use std::time::Duration;

use bytes::Bytes;
use node_core::quorum::ClusterMode;
use node_core::read_ranges::ReadRanges;
use node_sql_types::isolation::IsolationLevel;
use node_store_api::row_store::{KeyRange, LockWait, ReadMode, RowStore, StoreError, StoreTxn, TxnOptions};

use crate::fake_volume::{FakeVolume, TestInstance, key};

fn pair() -> (TestInstance, TestInstance) {
    let volume = FakeVolume::new();
    let instance = |writer_slot| volume.instance(ClusterMode::MultiMaster, writer_slot, 8 << 20);
    (instance(0), instance(1))
}

/// Begins a transaction that has locked the empty range from key 10 up to key 20.
fn lock_gap(instance: &TestInstance, change: impl FnOnce(&mut TxnOptions)) -> Box<dyn StoreTxn> {
    let mut txn = instance.begin_with(change);
    let range = KeyRange { start: key(10), end: Some(key(20)) };
    assert_eq!(txn.scan(&range, false, 100, ReadMode::Share), Ok(Vec::new()));
    txn
}

fn serializable(options: &mut TxnOptions) {
    options.requested_isolation = IsolationLevel::Serializable;
}

#[test]
fn proposal_has_read_ranges_only_where_they_are_needed_and_enabled() {
    let (a, _) = pair();
    let sends_ranges = |change: fn(&mut TxnOptions)| {
        let mut txn = lock_gap(&a, change);
        txn.delete(key(1)).expect("it is free");
        txn.put(key(1), Bytes::from_static(b"row")).expect("it is free");
        txn.commit().expect("no conflict");
        let proposal = a.link.proposals.lock().pop().expect("the transaction was proposed");
        ReadRanges::of(&proposal.checks).contains(&key(15))
    };
    assert!(!sends_ranges(|_| {}), "an earlier release may still vote");
    assert!(!a.store.supports_serializable());
    a.engine.begin_purging();
    assert!(a.store.supports_serializable());
    assert!(sends_ranges(|_| {}));
    assert!(sends_ranges(|options| options.single_statement = true));
    assert!(sends_ranges(|options| {
        options.single_statement = true;
        serializable(options);
    }));
}

#[test]
fn remote_insert_dooms_gap_lock_holders() {
    let (a, b) = pair();
    let (mut explicit, mut autocommit) =
        (lock_gap(&a, |_| {}), lock_gap(&a, |it| it.single_statement = true));
    b.put(&key(20), "outside");
    a.link.deliver();
    assert_eq!(explicit.put(key(1), Bytes::new()), Ok(()));
    let reader = lock_gap(&a, serializable);
    b.put(&key(10), "inside");
    assert!(matches!(reader.commit(), Err(StoreError::Conflict { .. })), "COMMIT waits for the insert");
    assert!(matches!(explicit.commit(), Err(StoreError::Conflict { .. })));
    assert!(matches!(autocommit.put(key(2), Bytes::new()), Err(StoreError::Conflict { .. })));
}

#[test]
fn insert_of_a_key_that_was_locked_while_absent_waits_for_gap_locks() {
    let (a, _) = pair();
    let mut inserter = a.begin_with(|options| options.lock_wait = Duration::ZERO);
    assert_eq!(inserter.get(&key(15), ReadMode::Update), Ok(None));
    let reader = lock_gap(&a, |_| {});
    assert_eq!(inserter.lock(&key(15), LockWait::NoWait), Err(StoreError::LockTimeout));
    assert_eq!(inserter.put(key(15), Bytes::new()), Err(StoreError::LockTimeout));
    drop(reader);
    assert_eq!(inserter.put(key(15), Bytes::new()), Ok(()));
}

/// The fake volume has no lock server, so these transactions behave as if their locks were lost.
#[test]
fn transaction_that_uses_the_lock_server_is_doomed_only_by_inserts_into_its_range() {
    let (a, b) = pair();
    let is_doomed_by = |changes: &[(u32, Option<&str>)]| {
        b.put(&key(12), "old");
        a.link.deliver();
        let mut txn = a.begin_with(|options| options.cluster_row_locks = true);
        let range = KeyRange { start: key(10), end: Some(key(20)) };
        txn.scan(&range, false, 100, ReadMode::GapLock).expect("it is free");
        for (at, value) in changes {
            let mut writer = b.begin();
            let written = match value {
                Some(value) => writer.put(key(*at), Bytes::copy_from_slice(value.as_bytes())),
                None => writer.delete(key(*at)),
            };
            written.and_then(|()| writer.commit()).expect("no conflict");
            a.link.deliver();
        }
        txn.put(key(1), Bytes::new()).is_err()
    };
    assert!(!is_doomed_by(&[(12, Some("new")), (12, Some("newer")), (20, Some("outside"))]));
    assert!(!is_doomed_by(&[(12, None)]));
    assert!(is_doomed_by(&[(12, None), (12, Some("inserted again"))]));
    assert!(is_doomed_by(&[(13, Some("inserted"))]));
}
