//! The order of the binary log's entries, with two writer instances.

use bytes::Bytes;
use node_binlog::{Change, EventType, Origin, RowChange};
use node_core::ids::WriterSlot;
use node_store_api::row_store::StoreTxn;

use crate::conflicts::{is_conflict, pair};
use crate::fake_volume::{TestInstance, key};

fn log(txn: &mut dyn StoreTxn) {
    let row = RowChange {
        table_map: &[0; 10],
        column_count: 0,
        kind: EventType::WRITE_ROWS,
        checks_foreign_keys: true,
        images: b"row",
    };
    txn.log(Origin::default(), &Change::Row(row)).expect("the event is small");
}

fn logged_put(txn: &mut dyn StoreTxn, number: u32) {
    txn.put(key(number), Bytes::from_static(b"row")).expect("the lock is free");
    log(txn);
}

/// Returns a transaction that has inserted a key and deleted it again.
fn take_and_free(instance: &TestInstance) -> Box<dyn StoreTxn> {
    let mut txn = instance.begin();
    logged_put(&mut *txn, 1);
    txn.delete(key(1)).expect("the key is locked");
    log(&mut *txn);
    txn
}

#[test]
fn key_that_is_inserted_and_deleted_again_conflicts_in_either_order() {
    for is_first in [true, false] {
        let (a, b) = pair();
        let (transient, mut lasting) = (take_and_free(&a), b.begin());
        logged_put(&mut *lasting, 1);
        let (first, second) = if is_first { (transient, lasting) } else { (lasting, transient) };
        first.commit().expect("it commits first");
        assert!(is_conflict(second.commit()));
    }
}

#[test]
fn key_without_an_event_causes_no_conflict() {
    for is_logged in [true, false] {
        let (a, b) = pair();
        let mut txn = a.begin();
        txn.put(key(2), Bytes::new()).expect("the lock is free");
        if is_logged {
            log(&mut *txn);
        }
        let savepoint = txn.savepoint();
        txn.put(key(1), Bytes::new()).and_then(|()| txn.delete(key(1))).expect("the lock is free");
        if is_logged {
            log(&mut *txn);
            txn.rollback_to(savepoint);
        }
        b.put(&key(1), "row");
        assert_eq!(txn.commit(), Ok(()));
    }
}

#[test]
fn rank_exceeds_that_of_a_seen_commit_which_knew_of_more_aborts() {
    let (a, b) = pair();
    a.link.observe_aborts(WriterSlot(2), 50);
    let [first, second] = [a, b].map(|instance| {
        instance.link.deliver();
        let mut txn = instance.begin();
        logged_put(&mut *txn, 1);
        txn.commit().expect("it has seen the other commit");
        // An outbox entry is the last write, and begins with its rank.
        let entry = instance.link.proposals.lock()[0].writes.last().and_then(|write| write.value.clone());
        entry.expect("the transaction is logged").slice(..16)
    });
    assert!(first < second, "{first:?} {second:?}");
}
