use node_core::ids::{Epoch, Seq, WriterSlot};
use node_core::txn::{BulkPayload, BulkPayloadRef};

use super::*;

const RECORD: BulkPayloadId = BulkPayloadId { incarnation: Incarnation(7), number: 3 };

fn open(dir: &Path, key_memory_max: Option<usize>) -> BulkPayloadStore {
    BulkPayloadStore::open(dir, key_memory_max, Arc::new(DiskBudget::new(dir))).expect("open")
}

fn record(bytes: usize) -> BulkPayload {
    let write = Write { key: Bytes::from_static(b"key"), base: None, value: Some(vec![5; bytes].into()) };
    BulkPayload::new(&vec![write], &vec![])
}

fn txn(seq: u64, bytes: u64) -> SharedTxn {
    let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) };
    let bulk = Some(Arc::new(BulkPayloadRef { record: RECORD, bytes, ranges: vec![] }));
    Arc::new(Txn { id, deps: VersionVector::new(), writes: vec![], checks: vec![], bulk })
}

fn fragment(all: &Bytes, from: usize, to: usize) -> PayloadFragment {
    PayloadFragment {
        record: RECORD,
        total: all.len() as u64,
        from: from as u64,
        bytes: all.slice(from..to),
        is_missed: false,
    }
}

#[test]
fn reordered_and_duplicate_fragments_form_a_durable_payload() {
    let dir = tempfile::tempdir().expect("temp dir");
    let records = open(dir.path(), None);
    let all = record(1000).bytes;
    let steps = [(0, 400, 400), (500, 900, 400), (0, 300, 400), (300, 700, 700), (0, 0, 700)];
    for (from, to, expected) in steps {
        assert_eq!(records.write_fragment(&fragment(&all, from, to)).expect("written"), expected);
    }
    assert!(matches!(records.load_transaction_keys(&txn(1, 0)), Err(BulkPayloadError::Missing { .. })));
    assert_eq!(records.write_fragment(&fragment(&all, 700, all.len())).expect("written"), all.len() as u64);
    drop(records);
    let records = open(dir.path(), None);
    assert_eq!(records.stored_bytes(RECORD), all.len() as u64);
    assert_eq!(records.load_transaction_keys(&txn(1, 0)).expect("it is here").writes.len(), 1);
    let (total, first) = records.read_fragment(RECORD, 0).expect("read").expect("here");
    assert_eq!((total, first), (all.len() as u64, all));
}

#[test]
fn payload_that_is_discarded_during_its_last_write_is_no_error() {
    let dir = tempfile::tempdir().expect("temp dir");
    let records = open(dir.path(), None);
    let all = record(1 << 18).bytes;
    let part = records.path(RECORD, "part");
    for _ in 0..20 {
        records.write_fragment(&fragment(&all, 0, 100)).expect("written");
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| records.write_fragment(&fragment(&all, 100, all.len())));
            while std::fs::metadata(&part).is_ok_and(|file| file.len() == 100) && !writer.is_finished() {
                std::thread::yield_now();
            }
            records.discard(RECORD);
            writer.join().expect("it does not panic").expect("the disk has not failed");
        });
        assert_eq!(records.stored_bytes(RECORD), 0);
        assert!(!part.exists() && !records.path(RECORD, "rec").exists());
    }
}

#[test]
fn restart_discards_incomplete_payload_and_damage_is_detected() {
    let dir = tempfile::tempdir().expect("temp dir");
    let records = open(dir.path(), None);
    let all = record(100).bytes;
    records.write_fragment(&fragment(&all, 0, 50)).expect("written");
    drop(records);
    let records = open(dir.path(), None);
    assert_eq!(records.stored_bytes(RECORD), 0);
    records.write_fragment(&fragment(&all, 0, all.len())).expect("written");
    let path = records.path(RECORD, "rec");
    let mut bytes = std::fs::read(&path).expect("read");
    bytes[20] ^= 1;
    std::fs::write(&path, bytes).expect("write");
    assert!(matches!(records.load_transaction_keys(&txn(1, 0)), Err(BulkPayloadError::Damaged { .. })));
}

#[test]
fn keys_of_a_new_payload_are_available_without_rereading_it() {
    let dir = tempfile::tempdir().expect("temp dir");
    let records = open(dir.path(), Some(1 << 20));
    let all = record(1000).bytes;
    for (from, to) in [(0, 400), (300, 700), (700, all.len())] {
        // The transaction may be proposed before the whole payload has arrived.
        assert!(matches!(records.load_transaction_keys(&txn(1, 0)), Err(BulkPayloadError::Missing { .. })));
        records.write_fragment(&fragment(&all, from, to)).expect("written");
    }
    std::fs::remove_file(records.path(RECORD, "rec")).expect("it is there");
    assert_eq!(records.load_transaction_keys(&txn(1, 0)).expect("it is known").writes.len(), 1);
    assert!(records.load_transaction_keys(&txn(1, 0)).is_err(), "only once");
}

#[test]
fn unstorable_payload_is_detected_on_arrival() {
    let keys = |keys: [&'static str; 2]| {
        let writes = keys.map(|key| Write { key: key.into(), base: None, value: None });
        Bytes::from([&writes.to_vec().to_bytes()[..], &[0]].concat())
    };
    for (all, fits) in [
        (keys(["a", "b"]), true),
        (keys(["b", "a"]), false),
        (keys(["a", "b"]).slice(1..), false),
        (keys(["a", "b"]).slice(..5), false),
    ] {
        for rows_max in [None, Some(1 << 20)] {
            let dir = tempfile::tempdir().expect("temp dir");
            let records = open(dir.path(), rows_max);
            // The payload is kept, because a node that has not voted on it yet may still need it.
            assert_eq!(
                records.write_fragment(&fragment(&all, 0, all.len())).expect("written"),
                all.len() as u64
            );
            assert_eq!(records.is_storable(RECORD), fits, "{all:?}");
        }
    }
}

#[test]
fn large_file_is_deleted_incrementally() {
    let dir = tempfile::tempdir().expect("temp dir");
    let path = dir.path().join("long");
    let file = File::create(&path).expect("create");
    file.set_len(2 * DELETE_STEP_BYTES + 1).expect("lengthen");
    let left = [(); 3].map(|()| {
        let removed = delete_incrementally(&path).expect("removed");
        assert_eq!(removed, !path.exists());
        file.metadata().expect("it is open").len()
    });
    assert_eq!(left, [DELETE_STEP_BYTES + 1, 1, 1]);
    assert!(!path.exists());
}

#[test]
fn rows_of_undecided_transactions_are_limited_by_memory() {
    let dir = tempfile::tempdir().expect("temp dir");
    let records = open(dir.path(), Some(3 * BYTES_PER_INTENT));
    let write = |key: &'static str| Write { key: key.into(), base: None, value: None };
    let all = BulkPayload::new(&vec![write("a"), write("b")], &vec![]).bytes;
    let other = BulkPayloadId { number: 4, ..RECORD };
    let bring = |record| records.write_fragment(&PayloadFragment { record, ..fragment(&all, 0, all.len()) });
    bring(RECORD).expect("there is room for it");
    assert!(matches!(bring(other), Err(BulkPayloadError::TooManyRows { rows: 2, others: 2, max: 3 })));
    records.mark_committed(RECORD, txn(1, 0).id);
    bring(other).expect("there is room again");
}

#[test]
fn payload_is_kept_while_it_is_needed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let records = open(dir.path(), None);
    let all = record(100).bytes;
    let here = || records.stored_bytes(RECORD) > 0;
    records.write_fragment(&fragment(&all, 0, all.len())).expect("written");
    records.delete_unused_payloads(BTreeSet::new, IDLE_TIMEOUT);
    records.delete_unused_payloads(|| BTreeSet::from([RECORD]), Duration::ZERO);
    assert!(here(), "it is new, or named");
    records.mark_committed(RECORD, txn(2, 0).id);
    records.delete_unused_payloads(BTreeSet::new, Duration::ZERO);
    records.discard(RECORD);
    assert!(here(), "it is committed");
    let mut applied = VersionVector::new();
    applied.advance(WriterSlot(0), txn(2, 0).id.position());
    records.mark_durable(&applied);
    assert!(here(), "peers may ask for it");
    records.entries.lock().get_mut(&RECORD).expect("here").total = RETAINED_BYTES + 1;
    records.mark_durable(&applied);
    records.delete_unused_payloads(BTreeSet::new, IDLE_TIMEOUT);
    assert!(here(), "it is the newest");
    records.delete_unused_payloads(BTreeSet::new, Duration::ZERO);
    assert!(!here());
    records.write_fragment(&fragment(&all, 0, 10)).expect("written");
    records.discard(RECORD);
    assert!(!here());
    std::thread::scope(|scope| {
        scope.spawn(|| records.run());
        let (answer, answered) = std::sync::mpsc::channel();
        let read_header = Instant::now();
        // Leave the payload thread time to delete files between requests.
        while std::fs::read_dir(dir.path()).expect("a directory").next().is_some() {
            assert!(read_header.elapsed() < Duration::from_secs(30), "it is removed in time");
            let answer = answer.clone();
            records.push(
                fragment(&all, 0, 0),
                Box::new(move |_| answer.send(()).expect("the receiver is waiting")),
            );
            answered.recv().expect("it is answered");
        }
        records.stop();
    });
}
