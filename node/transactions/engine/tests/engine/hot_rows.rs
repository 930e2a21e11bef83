//! Commit groups: what the members, the other transactions and the volume see while a group is undecided.

use std::thread::{JoinHandle, spawn, yield_now};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::quorum::ClusterMode;
use node_core::read_ranges::ReadRanges;
use node_engine::CommitError;
use node_store_api::row_store::{KeyRange, LockWait, ReadMode, StoreError, StoreTxn};

use crate::fake_volume::{FakeVolume, TestInstance, key, value};

const HOT: u32 = 1;

fn wait_until(condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(20), "the condition never became true");
        yield_now();
    }
}

fn begin_statement(instance: &TestInstance) -> Box<dyn StoreTxn> {
    let mut txn = instance.begin_with(|options| options.single_statement = true);
    txn.allow_commit_groups();
    txn
}

/// Begins a statement that appends `text` to the hot row and inserts the row `inserted`.
fn append(instance: &TestInstance, text: &str, inserted: u32) -> Box<dyn StoreTxn> {
    let mut txn = begin_statement(instance);
    let old = txn.get(&key(HOT), ReadMode::Update).expect("the row can be locked").unwrap_or_default();
    txn.put(key(HOT), Bytes::from([&old[..], text.as_bytes()].concat())).expect("the row is locked");
    txn.put(key(inserted), Bytes::new()).expect("the key is free");
    txn
}

/// Commits on another thread, and returns once the transaction has joined a group and released its locks.
fn join_group(instance: &TestInstance, txn: Box<dyn StoreTxn>) -> JoinHandle<Result<(), StoreError>> {
    let commit = spawn(move || txn.commit());
    wait_until(|| instance.engine.stats().locked_keys == 0);
    commit
}

/// Returns an instance whose first group has written "-a" to the hot row and waits for its vote.
fn with_proposed_group(mode: ClusterMode) -> (TestInstance, JoinHandle<Result<(), StoreError>>) {
    let instance = FakeVolume::new().instance(mode, 0, 1 << 20);
    instance.put(&key(HOT), "-");
    instance.link.proposals.lock().clear();
    instance.link.hold_commits();
    let mut blocker = instance.begin();
    blocker.get(&key(HOT), ReadMode::Update).expect("the row is free");
    let other = instance.clone();
    let first = spawn(move || append(&other, "a", 10).commit());
    wait_until(|| instance.engine.stats().lock_waiters == 1);
    drop(blocker);
    wait_until(|| instance.link.proposals.lock().len() == 1);
    (instance, first)
}

fn committed_value(instance: &TestInstance) -> Option<Bytes> {
    instance.begin().get(&key(HOT), ReadMode::Snapshot).expect("the row can be read")
}

#[test]
fn chain_of_updates_is_one_proposal_that_only_its_members_see() {
    let (instance, first) = with_proposed_group(ClusterMode::SingleMaster);
    let next = [("b", 11), ("c", 12)].map(|(text, row)| join_group(&instance, append(&instance, text, row)));
    assert_eq!(instance.link.proposals.lock().len(), 1, "the successor waits for its predecessor");
    assert_eq!(committed_value(&instance), value("-"));
    assert_eq!(instance.begin().lock(&key(HOT), LockWait::NoWait), Err(StoreError::LockTimeout));

    // A statement that has inherited the hot row must also find the rows that the groups have inserted.
    let mut scanning = begin_statement(&instance);
    assert_eq!(scanning.get(&key(HOT), ReadMode::Update), Ok(value("-abc")));
    let scan = spawn(move || {
        let inserted = KeyRange { start: key(10), end: None };
        scanning.scan(&inserted, false, 10, ReadMode::Latest).map(|rows| rows.len())
    });
    let mut explicit = instance.begin();
    let locking_read = spawn(move || explicit.get(&key(12), ReadMode::Share));
    instance.link.release_commits(None);
    assert_eq!(scan.join().expect("no panic"), Ok(3));
    assert_eq!(locking_read.join().expect("no panic"), Ok(value("")));
    for commit in next.into_iter().chain([first]) {
        assert_eq!(commit.join().expect("no panic"), Ok(()));
    }
    assert_eq!((instance.link.proposals.lock().len(), committed_value(&instance)), (2, value("-abc")));
}

#[test]
fn unknown_outcome_makes_the_successor_and_the_readers_run_again() {
    let (instance, first) = with_proposed_group(ClusterMode::SingleMaster);
    let second = join_group(&instance, append(&instance, "b", 11));
    let mut reader = begin_statement(&instance);
    assert_eq!(reader.get(&key(HOT), ReadMode::Update), Ok(value("-ab")));
    let reader = spawn(move || reader.confirm_reads_and_roll_back());
    instance.link.release_commits(Some(CommitError::Unknown("no response".to_owned())));
    assert!(matches!(first.join().expect("no panic"), Err(StoreError::OutcomeUnknown { .. })));
    for dependent in [second, reader] {
        assert!(matches!(dependent.join().expect("no panic"), Err(StoreError::Conflict { .. })));
    }
    assert_eq!((instance.link.proposals.lock().len(), committed_value(&instance)), (1, value("-")));
}

#[test]
fn large_transaction_commits_alone_after_the_group_that_it_has_read() {
    let (instance, first) = with_proposed_group(ClusterMode::SingleMaster);
    let mut large = append(&instance, "b", 11);
    large.put(key(12), Bytes::from(vec![0; 300 << 10])).expect("the key is free");
    let large = spawn(move || large.commit());
    instance.link.release_commits(None);
    assert_eq!([first, large].map(|commit| commit.join().expect("no panic")), [Ok(()), Ok(())]);
    assert_eq!(committed_value(&instance), value("-ab"));
}

#[test]
fn proposed_group_has_no_successor_in_multi_master_mode() {
    let (instance, first) = with_proposed_group(ClusterMode::MultiMaster);
    let locked = begin_statement(&instance).lock(&key(HOT), LockWait::NoWait);
    assert_eq!(locked, Err(StoreError::LockTimeout));
    instance.link.release_commits(Some(CommitError::Conflict("stale".to_owned())));
    assert!(matches!(first.join().expect("no panic"), Err(StoreError::Conflict { .. })));
    assert_eq!(append(&instance, "b", 11).commit(), Ok(()));
    assert_eq!(committed_value(&instance), value("-b"));
}

#[test]
fn proposal_of_a_group_has_its_read_ranges() {
    let instance = FakeVolume::new().instance(ClusterMode::MultiMaster, 0, 1 << 20);
    instance.put(&key(HOT), "-");
    instance.engine.begin_purging();
    let mut blocker = instance.begin();
    blocker.get(&key(HOT), ReadMode::Update).expect("the row is free");
    let other = instance.clone();
    let member = spawn(move || {
        let mut txn = begin_statement(&other);
        txn.put(key(HOT), Bytes::new()).expect("the row becomes free");
        let range = KeyRange { start: key(20), end: Some(key(30)) };
        assert_eq!(txn.scan(&range, false, 10, ReadMode::Share), Ok(Vec::new()));
        txn.commit()
    });
    wait_until(|| instance.engine.stats().lock_waiters == 1);
    drop(blocker);
    assert_eq!(member.join().expect("no panic"), Ok(()));
    let proposal = instance.link.proposals.lock().pop().expect("the group was proposed");
    assert_eq!(
        [19, 20, 29, 30].map(|row| ReadRanges::of(&proposal.checks).contains(&key(row))),
        [false, true, true, false]
    );
}
