//! Golden bytes of every accept log record. They are unchanged since log format 1, except for large
//! transactions, which format 3 added. They must stay readable forever: changing a record's bytes needs a new
//! format version in `node-storage`, and these bytes then remain as a test of reading the old format.

use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::apply_order::TxnStreamState;
use crate::ids::{Ballot, StreamPosition, TxnStreamId};
use crate::txn::{BulkPayloadRef, KeyRange, ReadCheck, Write};
use crate::wire::{Wire, WireReader};

pub(crate) fn id(seq: u64) -> TxnId {
    TxnId { writer_slot: WriterSlot(1), epoch: Epoch(2), seq: Seq(seq) }
}

pub(crate) fn ver(height: u64, seq: u64) -> KeyVersion {
    KeyVersion { height: Height(height), txn: id(seq) }
}

pub(crate) fn txn(seq: u64) -> SharedTxn {
    let mut deps = VersionVector::new();
    deps.advance(WriterSlot(0), StreamPosition { epoch: Epoch(1), seq: Seq(300) });
    let key = Bytes::from_static;
    let writes = vec![
        Write { key: key(b"a"), base: None, value: Some(key(b"one")) },
        Write { key: key(b"b"), base: Some(ver(7, 4)), value: None },
    ];
    let checks = vec![ReadCheck { key: key(b"c"), base: Some(ver(1, 3)) }];
    Arc::new(Txn { id: id(seq), deps, writes, checks, bulk: None })
}

/// Returns a large transaction that only references its bulk payload.
pub(crate) fn large(seq: u64) -> SharedTxn {
    let range = KeyRange { first: Bytes::from_static(b"a"), last: Bytes::from_static(b"b") };
    let record = BulkPayloadId { incarnation: Incarnation(9), number: 4 };
    let bulk = Some(Arc::new(BulkPayloadRef { record, bytes: 300, ranges: vec![range] }));
    Arc::new(Txn { id: id(seq), deps: VersionVector::new(), writes: vec![], checks: vec![], bulk })
}

pub(crate) fn closure() -> EpochClosure {
    EpochClosure {
        writer_slot: WriterSlot(1),
        epoch: Epoch(3),
        incarnation: Incarnation(9),
        ballot: ballot(),
        settled: vec![(Epoch(2), Seq(4))],
        listed: vec![(id(5), TxnOutcome::Commit), (id(6), TxnOutcome::Abort)],
        bodies: vec![txn(5)],
    }
}

pub(crate) fn ballot() -> Ballot {
    Ballot { round: 2, proposer: Incarnation(u64::MAX) }
}

pub(crate) fn writer_slots() -> Vec<(WriterSlot, WriterSlotState)> {
    let (writer_slot, granted, incarnation, active) = (WriterSlot(1), Epoch(3), Incarnation(9), Epoch(2));
    vec![(
        writer_slot,
        WriterSlotState { granted, incarnation, ballot: ballot(), active, closures: vec![closure()] },
    )]
}

pub(crate) fn checkpoint() -> AcceptorCheckpoint {
    let mut ordered = VersionVector::new();
    ordered.advance(WriterSlot(1), id(4).position());
    let (settled, aborted) = (Seq(4), BTreeSet::from([Seq(2), Seq(3)]));
    let stream = TxnStreamState { settled, aborted, forgotten: Seq(1), last: Some(Seq(6)) };
    let streams = vec![(TxnStreamId { writer_slot: WriterSlot(1), epoch: Epoch(2) }, stream)];
    let ahead = vec![(id(6), TxnOutcome::Abort, None), (id(7), TxnOutcome::Commit, Some(txn(7)))];
    let of = |seq, vote, accepted, body| (id(seq), TxnState { vote, promised: ballot(), accepted, body });
    let txns = vec![
        of(8, Some(Vote::Accept), Some((ballot(), TxnOutcome::Commit)), Some(txn(8))),
        of(9, Some(Vote::Locked { by: id(8) }), None, None),
    ];
    AcceptorCheckpoint {
        ordered,
        writer_slots: writer_slots(),
        streams,
        ahead,
        txns,
        newer: vec![(Bytes::from_static(b"a"), ver(2, 4))],
    }
}

pub(crate) fn generations() -> DiskGenerations {
    DiskGenerations::default().with(StorageId(1), DiskGeneration { number: 2, disk: 3 })
}

fn records() -> Vec<(LogRecord, &'static str)> {
    let (writer_slot, epoch, incarnation) = (WriterSlot(1), Epoch(3), Incarnation(9));
    let promised = |body| LogRecord::Promised(id(5), ballot(), body);
    let accepted = |value, body| LogRecord::Accepted(id(5), ballot(), value, body);
    let decided = |outcome, body| LogRecord::Decided(id(5), outcome, body);
    vec![
        (
            LogRecord::Voted(txn(5), Vote::Accept),
            "02010205010001ac020201610001036f6e650162010701020400010163010101020301",
        ),
        (
            LogRecord::Voted(txn(5), Vote::Stale),
            "02010205010001ac020201610001036f6e650162010701020400010163010101020302",
        ),
        (
            LogRecord::Voted(txn(5), Vote::Locked { by: id(4) }),
            "02010205010001ac020201610001036f6e650162010701020400010163010101020303010204",
        ),
        (
            LogRecord::Voted(txn(5), Vote::Reserved { by: id(4) }),
            "02010205010001ac020201610001036f6e650162010701020400010163010101020304010204",
        ),
        (LogRecord::Voted(large(5), Vote::Accept), "0201020500ffffffffffffffffff010904ac02010161016201"),
        (promised(None), "0301020502ffffffffffffffffff0100"),
        (
            promised(Some(txn(5))),
            "0301020502ffffffffffffffffff0101010205010001ac020201610001036f6e650162010701020400010163\
             0101010203",
        ),
        (
            accepted(TxnOutcome::Commit, Some(txn(5))),
            "0401020502ffffffffffffffffff010101010205010001ac020201610001036f6e6501620107010204000101\
             630101010203",
        ),
        (accepted(TxnOutcome::Abort, None), "0401020502ffffffffffffffffff010200"),
        (
            decided(TxnOutcome::Commit, Some(txn(5))),
            "050102050101010205010001ac020201610001036f6e6501620107010204000101630101010203",
        ),
        (decided(TxnOutcome::Abort, None), "050102050200"),
        (LogRecord::Fenced(writer_slot, epoch, incarnation, ballot()), "0601030902ffffffffffffffffff01"),
        (
            LogRecord::ClosureAccepted(closure()),
            "0701030902ffffffffffffffffff0101020402010205010102060201010205010001ac020201610001036f6e\
             6501620107010204000101630101010203",
        ),
        (
            LogRecord::Activated(closure()),
            "0801030902ffffffffffffffffff0101020402010205010102060201010205010001ac020201610001036f6e\
             6501620107010204000101630101010203",
        ),
        (LogRecord::Generations(generations()), "09000002030000000000000000"),
        (
            LogRecord::Checkpoint(checkpoint()),
            "01010102040101030902ffffffffffffffffff01020101030902ffffffffffffffffff010102040201020501\
             0102060201010205010001ac020201610001036f6e6501620107010204000101630101010203010102040202\
             030101060201020602000102070101010207010001ac020201610001036f6e65016201070102040001016301\
             0101020302010208010102ffffffffffffffffff010102ffffffffffffffffff010101010208010001ac0202\
             01610001036f6e6501620107010204000101630101010203010209010301020802ffffffffffffffffff0100\
             0001016102010204",
        ),
    ]
}

fn bytes(hex: &str) -> Bytes {
    let digits = hex.as_bytes().chunks(2);
    let byte = |pair: &[u8]| {
        u8::from_str_radix(std::str::from_utf8(pair).expect("text"), 16).expect("hexadecimal digits")
    };
    digits.map(byte).collect()
}

#[test]
fn log_records_match_golden_bytes_and_reject_truncation() {
    for (record, hex) in records() {
        let written: String = record.to_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(written, hex, "{record:?}");
        let whole = bytes(hex);
        for len in 0..whole.len() {
            let cut = LogRecord::get(&mut WireReader::new(whole.slice(..len)));
            assert!(cut.is_err(), "{record:?} cut at {len}: {cut:?}");
        }
        assert_eq!(LogRecord::get(&mut WireReader::new(whole)), Ok(record));
    }
}
