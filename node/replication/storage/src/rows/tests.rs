use std::sync::Arc;

use node_core::ids::{Epoch, Height, Seq};
use node_core::storable::KEY_BYTES_MAX;
use node_core::txn::{Txn, Write};
use node_core::wire::{BlockRequest, RowBlock};

use super::sorted_lookup::SortedLookup;
use super::*;

#[cfg(target_os = "linux")]
mod faulty_disk;
mod purge;

fn id(writer_slot: u16, seq: u64) -> TxnId {
    TxnId { writer_slot: WriterSlot(writer_slot), epoch: Epoch(1), seq: Seq(seq) }
}

fn vector(entries: &[(u16, u64)]) -> VersionVector {
    let mut vector = VersionVector::new();
    for (writer_slot, seq) in entries {
        vector.advance(WriterSlot(*writer_slot), StreamPosition { epoch: Epoch(1), seq: Seq(*seq) });
    }
    vector
}

fn key(text: &str) -> Key {
    Bytes::copy_from_slice(text.as_bytes())
}

fn put(
    writer_slot: u16,
    seq: u64,
    deps: &[(u16, u64)],
    rows: &[(&str, u64, Option<&str>)],
) -> ChangeFeedItem {
    let writes = rows.iter().map(|(name, height, value)| Write {
        key: key(name),
        // The row store ignores which transaction wrote the base version.
        base: (*height > 1).then(|| KeyVersion { height: Height(height - 1), txn: id(0, 0) }),
        value: value.map(key),
    });
    let writes = writes.collect();
    ChangeFeedItem::Commit(Arc::new(Txn {
        id: id(writer_slot, seq),
        deps: vector(deps),
        writes,
        ..Txn::default()
    }))
}

fn read(start: &str, end: Option<&str>) -> BlockRequest {
    BlockRequest {
        start: key(start),
        end: end.map(key),
        bytes_max: 1 << 20,
        from: vector(&[(0, 1000), (1, 1000)]),
        ..BlockRequest::default()
    }
}

fn row_keys(block: &RowBlock) -> Vec<Key> {
    block.rows.to_vec().into_iter().map(|row| row.key).collect()
}

struct TestRowStore {
    dir: tempfile::TempDir,
    store: RowStore,
    writer: RowWriter,
}

impl TestRowStore {
    fn open() -> TestRowStore {
        TestRowStore::open_in(tempfile::tempdir().expect("temp dir"))
    }
    fn open_in(dir: tempfile::TempDir) -> TestRowStore {
        let (store, writer) = RowStore::open(dir.path()).expect("open");
        TestRowStore { dir, store, writer }
    }
    fn reopen(mut self) -> TestRowStore {
        self.writer.persist().expect("persist");
        let TestRowStore { dir, store, writer } = self;
        drop((store, writer));
        TestRowStore::open_in(dir)
    }
    fn apply(&mut self, items: &[ChangeFeedItem], low: &[(u16, u64)]) {
        self.writer.apply(items, &vector(low));
        self.writer.flush_if_due().expect("apply");
    }
    fn read(&self, request: BlockRequest) -> RowBlock {
        self.store.read_block(&request).expect("read")
    }
}

#[test]
fn applied_rows_are_readable_and_survive_reopening() {
    let check = |TestRowStore { store, writer, .. }: &TestRowStore| {
        assert_eq!(writer.applied(), &vector(&[(0, 2)]));
        let latest = |name| store.latest(&key(name), &VersionVector::new()).expect("read");
        assert_eq!(latest("a"), Some(KeyVersion { height: Height(1), txn: id(0, 1) }));
        assert_eq!(
            latest("b"),
            Some(KeyVersion { height: Height(2), txn: id(0, 2) }),
            "a tombstone keeps its height"
        );
        assert_eq!(latest("c"), None);
        let block = store.read_block(&read("", None)).expect("read");
        let values: Vec<_> = block.rows.to_vec().iter().map(|row| row.versions[0].value.clone()).collect();
        assert_eq!((values, block.at), (vec![Some(key("one")), None], vector(&[(0, 2)])));
    };
    let mut rows = TestRowStore::open();
    let first = put(0, 1, &[], &[("a", 1, Some("one")), ("b", 1, Some("x"))]);
    rows.apply(&[first, put(0, 2, &[], &[("b", 2, None)])], &[(0, 2)]);
    check(&rows);
    check(&rows.reopen());
}

#[test]
fn block_contains_all_versions_visible_from_its_vector() {
    let mut rows = TestRowStore::open();
    let items: Vec<_> = (1..=5).map(|seq| put(0, seq, &[], &[("a", seq, Some("x"))])).collect();
    // Applying some of the transactions again has no effect.
    for items in [&items[..], &items[..], &items[..1]] {
        rows.apply(items, &[]);
    }
    for from in 0..=5 {
        let block = rows.read(BlockRequest { from: vector(&[(0, from)]), ..read("", None) });
        let heights: Vec<u64> =
            block.rows.to_vec()[0].versions.iter().map(|version| version.ver.height.0).collect();
        let oldest = from.max(1);
        assert_eq!(heights, (oldest..=5).rev().collect::<Vec<_>>(), "from {from}");
    }
}

#[test]
fn versions_below_the_low_water_mark_are_removed_and_no_others() {
    let mut rows = TestRowStore::open();
    for seq in 1..=5 {
        rows.apply(&[put(0, seq, &[], &[("a", seq, Some("x"))])], &[]);
    }
    rows.apply(&[], &[(0, 3)]);
    let from = |seq| BlockRequest { from: vector(&[(0, seq)]), ..read("", None) };
    assert_eq!(rows.read(from(3)).rows.to_vec()[0].versions.len(), 3);
    let mut rows = rows.reopen();
    rows.apply(&[], &[(0, 5)]);
    assert_eq!(rows.read(from(5)).rows.to_vec()[0].versions.len(), 1);
    // A read of an older snapshot fails, even after a restart, instead of returning incomplete data.
    let rows = rows.reopen();
    assert!(matches!(rows.store.read_block(&from(4)), Err(RowStoreError::SnapshotTooOld)));
    assert!(rows.store.read_block(&from(5)).is_ok());
    let everything = BlockRequest { from: VersionVector::new(), ..read("", None) };
    assert!(
        matches!(rows.store.read_block(&everything), Err(RowStoreError::SnapshotTooOld)),
        "the beginning is older still"
    );
    let copy = rows.read(BlockRequest { newest: true, ..everything });
    assert_eq!(copy.rows.to_vec()[0].versions.len(), 1, "nothing older is wanted");
}

#[test]
fn block_reports_the_range_it_covers() {
    let mut rows = TestRowStore::open();
    let names_in = ["a", "b", "c", "d", "e"];
    let writes: Vec<_> = names_in.iter().map(|name| (*name, 1, Some("0123456789"))).collect();
    rows.apply(&[put(0, 1, &[], &writes)], &[]);
    let all = rows.read(read("a", None));
    assert_eq!((row_keys(&all), &all.end), (names_in.map(key).to_vec(), &None));
    let range = rows.read(read("b", Some("d")));
    assert_eq!(
        (row_keys(&range), &range.start, &range.end),
        (vec![key("b"), key("c")], &key("b"), &Some(key("d")))
    );
    let cut = rows.read(BlockRequest { bytes_max: 40, ..read("a", Some("e")) });
    assert_eq!(
        (row_keys(&cut), &cut.start, &cut.end),
        (vec![key("a"), key("b")], &key("a"), &Some(key("c")))
    );
    let back = rows.read(BlockRequest { bytes_max: 40, reverse: true, ..read("a", Some("e")) });
    assert_eq!(
        (row_keys(&back), &back.start, &back.end),
        (vec![key("c"), key("d")], &key("c"), &Some(key("e")))
    );
    let empty = rows.read(read("x", Some("z")));
    assert_eq!((row_keys(&empty), &empty.start, &empty.end), (vec![], &key("x"), &Some(key("z"))));
    assert!(rows.read(read("z", Some("a"))).rows.to_vec().is_empty(), "it begins behind its end");
}

#[test]
fn keys_with_zero_bytes_keep_their_versions_apart() {
    let mut rows = TestRowStore::open();
    for (height, seq) in [(1, 1), (2, 2)] {
        let writes =
            [("a", height, Some("short")), ("a\0", height, Some("zero")), ("a\0\u{1}", height, Some("one"))];
        rows.apply(&[put(0, seq, &[], &writes)], &[]);
    }
    let block = rows.read(BlockRequest { from: VersionVector::new(), ..read("", None) });
    for (row, value) in block.rows.to_vec().iter().zip(["short", "zero", "one"]) {
        let values: Vec<_> = row.versions.iter().map(|version| version.value.clone()).collect();
        assert_eq!(values, vec![Some(key(value)), Some(key(value))]);
    }
}

fn read_full_backlog(store: &RowStore, from: &VersionVector, batch_bytes: usize) -> Vec<ChangeFeedItem> {
    let mut at = from.clone();
    let mut all = Vec::new();
    loop {
        let (items, to) = store.read_backlog(&at, batch_bytes).expect("read").expect("nothing was dropped");
        if items.is_empty() {
            return all;
        }
        all.extend(items);
        at = to;
    }
}

#[test]
fn backlog_order_respects_dependencies_and_aborted_transactions() {
    let mut rows = TestRowStore::open();
    let items = [
        put(1, 2, &[], &[("a", 1, Some("x"))]), // transaction 1 aborted
        ChangeFeedItem::Advance {
            writer_slot: WriterSlot(1),
            to: StreamPosition { epoch: Epoch(1), seq: Seq(3) },
        },
        put(0, 1, &[(1, 3)], &[("a", 2, Some("y"))]), // depends on an aborted position
        put(1, 4, &[(0, 1)], &[("b", 1, Some("z"))]),
        put(0, 2, &[(1, 4)], &[("b", 2, Some("w"))]),
    ];
    rows.apply(&items, &[]);
    for batch_bytes in [1, 1 << 20] {
        let mut seen = Vec::new();
        for item in read_full_backlog(&rows.store, &VersionVector::new(), batch_bytes) {
            if let ChangeFeedItem::Commit(txn) = item {
                seen.push(txn.id);
            }
        }
        assert_eq!(seen, vec![id(1, 2), id(0, 1), id(1, 4), id(0, 2)], "in pieces of {batch_bytes}");
    }
    let rest = read_full_backlog(&rows.store, &vector(&[(0, 1), (1, 3)]), 1 << 20);
    assert_eq!(rest.iter().filter(|item| matches!(item, ChangeFeedItem::Commit(_))).count(), 2);
    assert!(read_full_backlog(&rows.store, &vector(&[(0, 2), (1, 4)]), 1 << 20).is_empty());
}

#[test]
fn records_since_a_vector_are_found_before_and_after_a_flush_and_a_restart() {
    let mut rows = TestRowStore::open();
    let aborted = ChangeFeedItem::Advance {
        writer_slot: WriterSlot(1),
        to: StreamPosition { epoch: Epoch(1), seq: Seq(2) },
    };
    let write = |writer_slot, seq, name| put(writer_slot, seq, &[], &[(name, 1, Some("x"))]);
    rows.apply(&[write(0, 1, "a"), write(0, 2, "b"), write(1, 1, "c"), aborted], &[]);
    let since = |rows: &TestRowStore, bytes_max| {
        let records = rows.store.records_since(&vector(&[(0, 1)]), bytes_max).expect("read");
        records.map(|records| records.iter().map(|txn| txn.id).collect::<Vec<_>>())
    };
    let expected = Some(vec![id(0, 2), id(1, 1)]);
    assert_eq!(since(&rows, 1 << 20), expected);
    rows.writer.persist().expect("persist");
    assert_eq!(since(&rows, 1 << 20), expected);
    assert_eq!(since(&rows, 1), None, "an incomplete list is never returned");
    assert_eq!(since(&rows.reopen(), 1 << 20), expected);
}

#[test]
fn dropped_records_are_reported_as_gone_also_after_a_restart() {
    let mut rows = TestRowStore::open();
    rows.writer.retained_limit = 20_000;
    for seq in 1..=2000 {
        rows.apply(&[put(0, seq, &[], &[("a", seq, Some("some value"))])], &[]);
    }
    rows.writer.persist().expect("persist");
    let check = |TestRowStore { store, .. }: &TestRowStore| {
        assert_eq!(store.read_backlog(&vector(&[(0, 1)]), 1 << 20).expect("read"), None);
        assert!(store.read_backlog(&vector(&[(0, 1990)]), 1 << 20).expect("read").is_some());
        assert_eq!(store.txn_record(id(0, 1)).expect("read"), None);
        assert!(store.txn_record(id(0, 2000)).expect("read").is_some());
    };
    check(&rows);
    check(&rows.reopen());
}

#[test]
fn sorted_lookup_finds_dense_and_sparse_keys() {
    let mut rows = TestRowStore::open();
    let row_keys: Vec<String> = (0..40_000).map(|n| format!("{n:05}")).collect();
    let stored: Vec<_> =
        row_keys.iter().step_by(2).map(|name| (name.as_str(), 1, Some(name.as_str()))).collect();
    rows.apply(&[put(0, 1, &[], &stored)], &[]);
    rows.writer.persist().expect("persist");
    let asked = |from: usize, step: usize| row_keys[from..from + 10_000].iter().step_by(step);
    // Dense keys, then sparse keys, then dense again. Every second key does not exist.
    let asked = asked(0, 1).chain(asked(10_000, 997)).chain(asked(20_000, 3)).chain(asked(30_000, 1));
    let mut search = SortedLookup::new(&rows.store);
    for (n, name) in asked.enumerate() {
        let found = search.find(&key(name)).expect("a search").map(|row| row.value);
        let there = name.parse::<usize>().expect("a number") % 2 == 0;
        assert_eq!(found, there.then(|| Some(key(name))), "number {n}");
    }
}

/// Returns pseudo-random bytes that cannot be compressed.
fn noise(seed: u64, bytes: usize) -> Bytes {
    let mut state = seed;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 56) as u8
    };
    (0..bytes).map(|_| next()).collect()
}

#[test]
fn dropped_records_free_disk_space_and_stay_dropped_after_restart() {
    const LIMIT: u64 = 4 << 20;
    let mut rows = TestRowStore::open();
    rows.writer.retained_limit = LIMIT;
    // Use two writer slots, whose records share files until a compaction separates them.
    for seq in 1..=1500 {
        for writer_slot in [0, 1] {
            let value = noise(seq * 2 + u64::from(writer_slot), 32 << 10);
            let write = Write { key: Bytes::from_static(b"row"), base: None, value: Some(value) };
            let txn = Txn { id: id(writer_slot, seq), writes: vec![write], ..Txn::default() };
            rows.apply(&[ChangeFeedItem::Commit(Arc::new(txn))], &[(0, seq), (1, seq)]);
        }
    }
    // 94 MiB of records were written.
    let disk = rows.store.txns.disk_space();
    assert!(disk < 48 << 20, "{disk} bytes for records of {LIMIT}");
    let mut rows = rows.reopen();
    assert_eq!(rows.store.read_backlog(&vector(&[(0, 1), (1, 1)]), 1 << 20).expect("read"), None);
    assert!(rows.store.txn_record(id(1, 1500)).expect("read").is_some());
    let counted = rows.writer.retained_bytes;
    assert!(counted <= 2 * LIMIT, "{counted} bytes count");
    rows.apply(&[put(0, 1501, &[], &[("a", 1, Some("v"))])], &[]);
}

#[test]
fn huge_transaction_becomes_visible_atomically() {
    let mut rows = TestRowStore::open();
    let before = [("a", 1, Some("old")), ("b", 1, Some("old"))];
    rows.apply(&[put(0, 1, &[], &before)], &[]);
    let large = put(0, 2, &[], &[("a", 2, Some("new")), ("b", 2, None), ("c", 1, Some("new"))]);
    let ChangeFeedItem::Commit(txn) = &large else { panic!("it commits") };
    let seen = |rows: &TestRowStore, reverse: bool| -> Vec<(Key, Option<Key>)> {
        let block = rows.read(BlockRequest { reverse, newest: true, ..read("", None) });
        block.rows.to_vec().into_iter().map(|row| (row.key, row.versions[0].value.clone())).collect()
    };
    let old = vec![(key("a"), Some(key("old"))), (key("b"), Some(key("old")))];
    let low = vector(&[(0, 1)]);
    let mut parts = vec![Ok(txn.writes[..2].to_vec()), Err(RowStoreError::SnapshotTooOld)].into_iter();
    rows.writer
        .write_to_sstables(txn.id, &mut Key::new(), &mut || parts.next().expect("one more"))
        .expect_err("it is cut short");
    assert_eq!(seen(&rows, false), old);
    let write = |rows: &mut TestRowStore| {
        let mut parts = [&txn.writes[..2], &txn.writes[2..], &[]].into_iter();
        let mut next_part = || Ok(parts.next().expect("one more").to_vec());
        let written = rows.writer.write_to_sstables(txn.id, &mut Key::new(), &mut next_part);
        assert_eq!(written.expect("write"), SstableWriteProgress::Complete);
    };
    write(&mut rows);
    assert_eq!((seen(&rows, false), seen(&rows, true)), (old.clone(), old.clone()));
    // A vote based on an earlier read must check the LSM tree.
    assert_eq!(rows.store.latest(&key("c"), &low).expect("read").map(|ver| ver.txn), Some(txn.id));
    // The node stops partway. The transaction is in the accept log and is applied again.
    let mut rows = rows.reopen();
    assert_eq!((rows.writer.applied(), rows.writer.reached()), (&low, &vector(&[(0, 2)])));
    assert_eq!(seen(&rows, false), old);
    write(&mut rows);
    rows.writer.apply(std::slice::from_ref(&large), &low);
    let new = vec![(key("a"), Some(key("new"))), (key("b"), None), (key("c"), Some(key("new")))];
    assert_eq!(seen(&rows, false), new);
    rows.writer.persist().expect("persist");
    assert_eq!(seen(&rows, true), new);
    // A snapshot from before the transaction still sees the old rows.
    let block = rows.read(BlockRequest { from: low, ..read("a", Some("b")) });
    assert_eq!(block.rows.to_vec()[0].versions.last().expect("two").value, Some(key("old")));
}

#[test]
fn huge_transaction_spanning_several_sstables_is_atomic() {
    let mut rows = TestRowStore::open();
    rows.apply(&[put(0, 1, &[], &[("row-05", 1, Some("old"))])], &[]);
    let old = Some(KeyVersion { height: Height(1), txn: id(0, 1) });
    let large = |number: u64| Write {
        key: key(&format!("row-{number:02}")),
        base: old.filter(|_| number == 5),
        value: Some(noise(number, 4 << 20)),
    };
    let (txn, mut last, mut next, mut calls) = (id(0, 2), Key::new(), 0..20, 0);
    loop {
        let mut next_part = || Ok(next.next().map(large).into_iter().collect());
        calls += 1;
        match rows.writer.write_to_sstables(txn, &mut last, &mut next_part).expect("write") {
            SstableWriteProgress::Partial => assert_eq!(row_keys(&rows.read(read("", None))), ["row-05"]),
            end => break assert_eq!(end, SstableWriteProgress::Complete),
        }
    }
    assert_eq!(calls, 3, "of 80 MiB");
    rows.apply(&[ChangeFeedItem::Advance { writer_slot: WriterSlot(0), to: txn.position() }], &[]);
    let read = rows.read(BlockRequest { newest: true, ..read("row-05", Some("row-06")) });
    assert_eq!(read.rows.to_vec()[0].versions[0].ver.txn, txn);
    assert_eq!(rows.store.latest.iter().count(), 20);
}

fn quarantined(rows: &TestRowStore) -> Vec<(TxnId, usize, bool)> {
    rows.store.quarantine().list().iter().map(|left| (left.txn, left.key.len(), left.unexpected)).collect()
}

#[test]
fn unstorable_write_is_quarantined_and_others_are_applied() {
    let mut rows = TestRowStore::open();
    let (longest, longer) = ("b".repeat(KEY_BYTES_MAX), "b".repeat(KEY_BYTES_MAX + 1));
    let item = |seq, height| {
        let name = |name, value| (name, height, Some(value));
        put(0, seq, &[], &[name("a", "1"), name(&longest, "2"), name(&longer, "3"), name("c", "4")])
    };
    let check = |rows: &TestRowStore, seq| {
        assert_eq!(row_keys(&rows.read(read("", None))), ["a", &longest, "c"]);
        assert_eq!(row_keys(&rows.read(read("", Some(&longer)))), ["a", &longest]);
        assert_eq!(row_keys(&rows.read(read(&longer, None))), ["c"]);
        assert_eq!(row_keys(&rows.read(read(&longer, Some(&format!("{longer}b"))))), [""; 0]);
        assert_eq!(rows.store.latest(&key(&longer), &VersionVector::new()).expect("read"), None);
        assert!(rows.store.latest(&key(&longest), &VersionVector::new()).expect("read").is_some());
        // Subscribers still receive the complete transaction.
        let record = rows.store.txn_record(id(0, seq)).expect("read").expect("it is here");
        assert_eq!(record.writes.len(), 4);
    };
    rows.apply(&[item(1, 1)], &[]);
    check(&rows, 1);
    rows = rows.reopen();
    check(&rows, 1);
    assert_eq!(quarantined(&rows), [(id(0, 1), longer.len(), false)]);
    rows.apply(&[item(2, 2)], &[]);
    rows = rows.reopen();
    check(&rows, 2);
    assert_eq!(quarantined(&rows), [1, 2].map(|seq| (id(0, seq), longer.len(), false)));
    let old = rows.read(BlockRequest { from: vector(&[(0, 1)]), ..read(&longest, Some(&longer)) });
    assert_eq!(old.rows.to_vec()[0].versions.len(), 2, "older versions of the longest keys are kept");
}

#[test]
fn row_that_panics_the_store_is_quarantined() {
    let mut rows = TestRowStore::open();
    rows.apply(&[put(0, 1, &[], &[("a", 1, Some("1")), ("c", 1, Some("2"))])], &[]);
    let longer = key(&"b".repeat(KEY_BYTES_MAX + 1));
    let version = RowVersion { ver: KeyVersion { height: Height(1), txn: id(0, 1) }, value: None };
    rows.store.memtable.insert_unchecked(longer.clone(), version);
    let rows = rows.reopen();
    assert_eq!(quarantined(&rows), [(id(0, 1), longer.len(), true)]);
    assert_eq!(row_keys(&rows.read(read("", None))), ["a", "c"]);
}

#[test]
fn huge_transaction_skips_unstorable_writes() {
    let mut rows = TestRowStore::open();
    let txn = id(0, 1);
    let names_of = ["a", &"b".repeat(KEY_BYTES_MAX + 1), "d", "c", "d", "e"];
    let writes = names_of.map(|name| Write { key: key(name), base: None, value: Some(key("x")) });
    let mut parts = [writes.to_vec(), Vec::new()].into_iter();
    let mut next_part = || Ok(parts.next().expect("one more"));
    assert_eq!(
        rows.writer.write_to_sstables(txn, &mut Key::new(), &mut next_part).expect("write"),
        SstableWriteProgress::Complete
    );
    rows.apply(&[ChangeFeedItem::Advance { writer_slot: WriterSlot(0), to: txn.position() }], &[]);
    assert_eq!(row_keys(&rows.read(read("", None))), ["a", "d", "e"]);
    assert_eq!(quarantined(&rows).len(), 3);
}

#[test]
fn writes_after_a_full_copy_starts_survive_reopening() {
    let mut rows = TestRowStore::open();
    // These rows are in the journal and are not part of the copy.
    let old = RowVersion { ver: KeyVersion { height: Height(1), txn: id(0, 1) }, value: None };
    rows.writer.repair(&[RowRepair { key: key("old"), found: None, expected: Some(old) }]).expect("write");
    for _ in 0..2 {
        // The copy is started twice, as after a failed first attempt.
        rows.writer.begin_copy(&vector(&[(0, 3)])).expect("begin");
        let newest =
            RowVersion { ver: KeyVersion { height: Height(2), txn: id(0, 2) }, value: Some(key("2")) };
        rows.writer
            .insert_copied_rows(&[RowVersions { key: key("copied"), versions: [newest].into() }])
            .expect("copy");
        rows.apply(&[put(0, 4, &[], &[("meanwhile", 1, Some("4"))])], &[]);
    }
    rows.writer.finish_copy(&vector(&[(0, 4)])).expect("end");
    rows.apply(&[put(0, 5, &[], &[("later", 1, Some("5"))])], &[]);
    for _ in 0..2 {
        rows = rows.reopen();
        assert_eq!(row_keys(&rows.read(read("", None))), ["copied", "later", "meanwhile"]);
        assert_eq!(rows.writer.applied(), &vector(&[(0, 5)]));
        assert!(
            rows.store.txn_record(id(0, 4)).expect("read").is_some(),
            "its record is retained for lagging peers"
        );
    }
}

/// Writes captured files into a directory, as a base backup does.
fn write_files(files: &RowStoreFiles, dir: &Path) {
    let place = |path: &str| {
        let place = dir.join(path);
        std::fs::create_dir_all(place.parent().expect("it is in a directory")).expect("made");
        place
    };
    for (from, path, _) in &files.sstables {
        std::fs::hard_link(from, place(path)).expect("linked");
    }
    files
        .small_files
        .iter()
        .for_each(|(path, content)| std::fs::write(place(path), content).expect("written"));
}

#[test]
fn captured_files_open_elsewhere_with_the_rows_at_capture_time() {
    let mut rows = TestRowStore::open();
    let text = "x".repeat(100_000);
    let put_some = |rows: &mut TestRowStore, numbers: std::ops::Range<u64>| {
        for seq in numbers {
            // Some rows are overwritten repeatedly, and their old versions are kept.
            let name = format!("row {}", seq % 300);
            rows.apply(&[put(0, seq, &[], &[(&name, 1 + seq / 300, Some(&text))])], &[]);
        }
    };
    put_some(&mut rows, 1..1_000);
    let files = rows.writer.capture_files().expect("handed out");
    put_some(&mut rows, 1_000..2_000);
    let dir = tempfile::tempdir().expect("temp dir");
    write_files(&files, dir.path());
    drop(files);
    let bytes: usize = std::fs::read_dir(dir.path())
        .expect("there")
        .filter_map(|entry| entry.ok()?.metadata().ok().filter(std::fs::Metadata::is_file))
        .map(|found| found.len() as usize)
        .sum();
    println!("{bytes} bytes are copied");
    let mut other = TestRowStore::open_in(dir);
    assert_eq!(*other.writer.applied(), vector(&[(0, 999)]));
    other.writer.init_from_base_backup().expect("begun");
    assert!(
        other.store.read_backlog(&vector(&[(0, 5)]), 1 << 20).expect("read").is_none(),
        "it has no records"
    );
    let block = other.read(BlockRequest { newest: true, ..read("", None) });
    let newest = |block: &RowBlock| block.rows.to_vec().iter().map(|row| row.versions[0].ver.txn.seq.0).max();
    assert_eq!(
        (block.rows.to_vec().len() < 300, newest(&block) <= Some(999)),
        (true, true),
        "as much as fits into a block"
    );
    put_some(&mut other, 1_000..1_600);
    let other = other.reopen();
    assert_eq!(*other.writer.applied(), vector(&[(0, 1_599)]));
    assert_eq!(*rows.reopen().writer.applied(), vector(&[(0, 1_999)]));
}
