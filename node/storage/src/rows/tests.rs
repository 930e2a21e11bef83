use std::sync::Arc;

use node_core::ids::{Epoch, Height, Seq};
use node_core::storable::KEY_BYTES_MAX;
use node_core::txn::{Txn, Write};

use super::search::Search;
use super::*;

mod purge;

fn id(seat: u16, seq: u64) -> TxnId {
    TxnId { seat: Seat(seat), epoch: Epoch(1), seq: Seq(seq) }
}

fn vector(entries: &[(u16, u64)]) -> Vector {
    let mut vector = Vector::new();
    for (seat, seq) in entries {
        vector.advance(Seat(*seat), Position { epoch: Epoch(1), seq: Seq(*seq) });
    }
    vector
}

fn key(text: &str) -> Key {
    Bytes::copy_from_slice(text.as_bytes())
}

fn put(seat: u16, seq: u64, deps: &[(u16, u64)], rows: &[(&str, u64, Option<&str>)]) -> FeedItem {
    let writes = rows.iter().map(|(name, height, value)| Write {
        key: key(name),
        // Who wrote the base does not matter to the rows.
        base: (*height > 1).then(|| Ver { height: Height(height - 1), txn: id(0, 0) }),
        value: value.map(key),
    });
    let writes = writes.collect();
    FeedItem::Commit(Arc::new(Txn { id: id(seat, seq), deps: vector(deps), writes, ..Txn::default() }))
}

fn read(start: &str, end: Option<&str>) -> ReadBlock {
    ReadBlock {
        start: key(start),
        end: end.map(key),
        bytes_max: 1 << 20,
        from: vector(&[(0, 1000), (1, 1000)]),
        ..ReadBlock::default()
    }
}

fn names(block: &Block) -> Vec<&str> {
    block.rows.iter().map(|row| std::str::from_utf8(&row.key).expect("test keys are text")).collect()
}

struct Rows {
    dir: tempfile::TempDir,
    store: RowStore,
    writer: RowWriter,
}

impl Rows {
    fn open() -> Rows {
        Rows::open_in(tempfile::tempdir().expect("temp dir"))
    }
    fn open_in(dir: tempfile::TempDir) -> Rows {
        let (store, writer) = RowStore::open(dir.path()).expect("open");
        Rows { dir, store, writer }
    }
    fn reopen(mut self) -> Rows {
        self.writer.persist().expect("persist");
        let Rows { dir, store, writer } = self;
        drop((store, writer));
        Rows::open_in(dir)
    }
    fn apply(&mut self, items: &[FeedItem], low: &[(u16, u64)]) {
        self.writer.take(items, &vector(low));
        self.writer.write_if_due().expect("apply");
    }
    fn read(&self, request: ReadBlock) -> Block {
        self.store.read_block(&request).expect("read")
    }
}

#[test]
fn what_is_applied_is_read_and_survives_reopening() {
    let check = |Rows { store, writer, .. }: &Rows| {
        assert_eq!(writer.applied(), &vector(&[(0, 2)]));
        let latest = |name| store.latest(&key(name), &Vector::new()).expect("read");
        assert_eq!(latest("a"), Some(Ver { height: Height(1), txn: id(0, 1) }));
        assert_eq!(
            latest("b"),
            Some(Ver { height: Height(2), txn: id(0, 2) }),
            "a tombstone keeps its height"
        );
        assert_eq!(latest("c"), None);
        let block = store.read_block(&read("", None)).expect("read");
        let values: Vec<_> = block.rows.iter().map(|row| row.versions[0].value.clone()).collect();
        assert_eq!((values, block.at), (vec![Some(key("one")), None], vector(&[(0, 2)])));
    };
    let mut rows = Rows::open();
    let first = put(0, 1, &[], &[("a", 1, Some("one")), ("b", 1, Some("x"))]);
    rows.apply(&[first, put(0, 2, &[], &[("b", 2, None)])], &[(0, 2)]);
    check(&rows);
    check(&rows.reopen());
}

#[test]
fn a_block_holds_every_version_that_snapshots_from_its_vector_on_see() {
    let mut rows = Rows::open();
    let items: Vec<_> = (1..=5).map(|seq| put(0, seq, &[], &[("a", seq, Some("x"))])).collect();
    // Applying some of them again changes nothing.
    for items in [&items[..], &items[..], &items[..1]] {
        rows.apply(items, &[]);
    }
    for from in 0..=5 {
        let block = rows.read(ReadBlock { from: vector(&[(0, from)]), ..read("", None) });
        let heights: Vec<u64> = block.rows[0].versions.iter().map(|version| version.ver.height.0).collect();
        let oldest = from.max(1);
        assert_eq!(heights, (oldest..=5).rev().collect::<Vec<_>>(), "from {from}");
    }
}

#[test]
fn versions_below_the_low_water_mark_are_removed_and_no_others() {
    let mut rows = Rows::open();
    for seq in 1..=5 {
        rows.apply(&[put(0, seq, &[], &[("a", seq, Some("x"))])], &[]);
    }
    rows.apply(&[], &[(0, 3)]);
    let from = |seq| ReadBlock { from: vector(&[(0, seq)]), ..read("", None) };
    assert_eq!(rows.read(from(3)).rows[0].versions.len(), 3);
    let mut rows = rows.reopen();
    rows.apply(&[], &[(0, 5)]);
    assert_eq!(rows.read(from(5)).rows[0].versions.len(), 1);
    // Whoever reads an older snapshot is told, also after another restart: it is not given what is left of it.
    let rows = rows.reopen();
    assert!(matches!(rows.store.read_block(&from(4)), Err(RowsError::TooOld)));
    assert!(rows.store.read_block(&from(5)).is_ok());
    let everything = ReadBlock { from: Vector::new(), ..read("", None) };
    assert!(
        matches!(rows.store.read_block(&everything), Err(RowsError::TooOld)),
        "the beginning is older still"
    );
    let copy = rows.read(ReadBlock { newest: true, ..everything });
    assert_eq!(copy.rows[0].versions.len(), 1, "nothing older is wanted");
}

#[test]
fn a_block_says_which_range_it_covers() {
    let mut rows = Rows::open();
    let names_in = ["a", "b", "c", "d", "e"];
    let writes: Vec<_> = names_in.iter().map(|name| (*name, 1, Some("0123456789"))).collect();
    rows.apply(&[put(0, 1, &[], &writes)], &[]);
    let all = rows.read(read("a", None));
    assert_eq!((names(&all), &all.end), (names_in.to_vec(), &None));
    let range = rows.read(read("b", Some("d")));
    assert_eq!((names(&range), &range.start, &range.end), (vec!["b", "c"], &key("b"), &Some(key("d"))));
    let cut = rows.read(ReadBlock { bytes_max: 40, ..read("a", Some("e")) });
    assert_eq!((names(&cut), &cut.start, &cut.end), (vec!["a", "b"], &key("a"), &Some(key("c"))));
    let back = rows.read(ReadBlock { bytes_max: 40, reverse: true, ..read("a", Some("e")) });
    assert_eq!((names(&back), &back.start, &back.end), (vec!["c", "d"], &key("c"), &Some(key("e"))));
    let empty = rows.read(read("x", Some("z")));
    assert_eq!((names(&empty), &empty.start, &empty.end), (vec![], &key("x"), &Some(key("z"))));
    assert!(rows.read(read("z", Some("a"))).rows.is_empty(), "it begins behind its end");
}

#[test]
fn keys_with_zero_bytes_keep_their_versions_apart() {
    let mut rows = Rows::open();
    for (height, seq) in [(1, 1), (2, 2)] {
        let writes =
            [("a", height, Some("short")), ("a\0", height, Some("zero")), ("a\0\u{1}", height, Some("one"))];
        rows.apply(&[put(0, seq, &[], &writes)], &[]);
    }
    let block = rows.read(ReadBlock { from: Vector::new(), ..read("", None) });
    for (row, value) in block.rows.iter().zip(["short", "zero", "one"]) {
        let values: Vec<_> = row.versions.iter().map(|version| version.value.clone()).collect();
        assert_eq!(values, vec![Some(key(value)), Some(key(value))]);
    }
}

fn whole_backlog(store: &RowStore, from: &Vector, piece: usize) -> Vec<FeedItem> {
    let mut at = from.clone();
    let mut all = Vec::new();
    loop {
        let (items, to) = store.backlog(&at, piece).expect("read").expect("nothing was dropped");
        if items.is_empty() {
            return all;
        }
        all.extend(items);
        at = to;
    }
}

#[test]
fn the_backlog_comes_in_an_order_that_respects_dependencies_and_holes() {
    let mut rows = Rows::open();
    let items = [
        put(1, 2, &[], &[("a", 1, Some("x"))]), // 1 aborted
        FeedItem::Advance { seat: Seat(1), to: Position { epoch: Epoch(1), seq: Seq(3) } },
        put(0, 1, &[(1, 3)], &[("a", 2, Some("y"))]), // depends on an aborted position
        put(1, 4, &[(0, 1)], &[("b", 1, Some("z"))]),
        put(0, 2, &[(1, 4)], &[("b", 2, Some("w"))]),
    ];
    rows.apply(&items, &[]);
    for piece in [1, 1 << 20] {
        let mut seen = Vec::new();
        for item in whole_backlog(&rows.store, &Vector::new(), piece) {
            if let FeedItem::Commit(txn) = item {
                seen.push(txn.id);
            }
        }
        assert_eq!(seen, vec![id(1, 2), id(0, 1), id(1, 4), id(0, 2)], "in pieces of {piece}");
    }
    let rest = whole_backlog(&rows.store, &vector(&[(0, 1), (1, 3)]), 1 << 20);
    assert_eq!(rest.iter().filter(|item| matches!(item, FeedItem::Commit(_))).count(), 2);
    assert!(whole_backlog(&rows.store, &vector(&[(0, 2), (1, 4)]), 1 << 20).is_empty());
}

#[test]
fn dropped_records_are_reported_as_gone_also_after_a_restart() {
    let mut rows = Rows::open();
    rows.writer.retained_limit = 20_000;
    for seq in 1..=2000 {
        rows.apply(&[put(0, seq, &[], &[("a", seq, Some("some value"))])], &[]);
    }
    rows.writer.persist().expect("persist");
    let check = |Rows { store, .. }: &Rows| {
        assert_eq!(store.backlog(&vector(&[(0, 1)]), 1 << 20).expect("read"), None);
        assert!(store.backlog(&vector(&[(0, 1990)]), 1 << 20).expect("read").is_some());
        assert_eq!(store.txn(id(0, 1)).expect("read"), None);
        assert!(store.txn(id(0, 2000)).expect("read").is_some());
    };
    check(&rows);
    check(&rows.reopen());
}

#[test]
fn rows_are_found_in_the_order_of_their_keys_whether_they_lie_together_or_apart() {
    let mut rows = Rows::open();
    let names: Vec<String> = (0..40_000).map(|n| format!("{n:05}")).collect();
    let stored: Vec<_> =
        names.iter().step_by(2).map(|name| (name.as_str(), 1, Some(name.as_str()))).collect();
    rows.apply(&[put(0, 1, &[], &stored)], &[]);
    rows.writer.persist().expect("persist");
    let asked = |from: usize, step: usize| names[from..from + 10_000].iter().step_by(step);
    // Together, far apart, then together again; every other one is not there.
    let asked = asked(0, 1).chain(asked(10_000, 997)).chain(asked(20_000, 3)).chain(asked(30_000, 1));
    let mut search = Search::new(&rows.store);
    for (n, name) in asked.enumerate() {
        let found = search.find(&key(name)).expect("a search").map(|row| row.value);
        let there = name.parse::<usize>().expect("a number") % 2 == 0;
        assert_eq!(found, there.then(|| Some(key(name))), "number {n}");
    }
}

/// Noise, so that nothing is compressed away.
fn noise(seed: u64, bytes: usize) -> Bytes {
    let mut state = seed;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 56) as u8
    };
    (0..bytes).map(|_| next()).collect()
}

#[test]
fn dropped_records_give_their_room_back_and_count_no_more_after_a_restart() {
    const LIMIT: u64 = 4 << 20;
    let mut rows = Rows::open();
    rows.writer.retained_limit = LIMIT;
    // Two seats: their records share files until compaction parts them.
    for seq in 1..=1500 {
        for seat in [0, 1] {
            let value = noise(seq * 2 + u64::from(seat), 32 << 10);
            let write = Write { key: Bytes::from_static(b"row"), base: None, value: Some(value) };
            let txn = Txn { id: id(seat, seq), writes: vec![write], ..Txn::default() };
            rows.apply(&[FeedItem::Commit(Arc::new(txn))], &[(0, seq), (1, seq)]);
        }
    }
    // 94 MiB of records were written.
    let disk = rows.store.txns.disk_space();
    assert!(disk < 48 << 20, "{disk} bytes for records of {LIMIT}");
    let mut rows = rows.reopen();
    assert_eq!(rows.store.backlog(&vector(&[(0, 1), (1, 1)]), 1 << 20).expect("read"), None);
    assert!(rows.store.txn(id(1, 1500)).expect("read").is_some());
    let counted = rows.writer.retained_bytes;
    assert!(counted <= 2 * LIMIT, "{counted} bytes count");
    rows.apply(&[put(0, 1501, &[], &[("a", 1, Some("v"))])], &[]);
}

#[test]
fn a_huge_transaction_is_seen_as_a_whole_or_not_at_all_though_the_store_has_it_before() {
    let mut rows = Rows::open();
    let before = [("a", 1, Some("old")), ("b", 1, Some("old"))];
    rows.apply(&[put(0, 1, &[], &before)], &[]);
    let large = put(0, 2, &[], &[("a", 2, Some("new")), ("b", 2, None), ("c", 1, Some("new"))]);
    let FeedItem::Commit(txn) = &large else { panic!("it commits") };
    let seen = |rows: &Rows, reverse: bool| -> Vec<(Key, Option<Key>)> {
        let block = rows.read(ReadBlock { reverse, newest: true, ..read("", None) });
        block.rows.into_iter().map(|row| (row.key, row.versions[0].value.clone())).collect()
    };
    let old = vec![(key("a"), Some(key("old"))), (key("b"), Some(key("old")))];
    let low = vector(&[(0, 1)]);
    let mut parts = vec![Ok(txn.writes[..2].to_vec()), Err(RowsError::TooOld)].into_iter();
    rows.writer
        .write_huge(txn.id, &mut Key::new(), &mut || parts.next().expect("one more"))
        .expect_err("it is cut short");
    assert_eq!(seen(&rows, false), old);
    let write = |rows: &mut Rows| {
        let mut parts = [&txn.writes[..2], &txn.writes[2..], &[]].into_iter();
        let mut next_part = || Ok(parts.next().expect("one more").to_vec());
        let written = rows.writer.write_huge(txn.id, &mut Key::new(), &mut next_part);
        assert_eq!(written.expect("write"), Huge::Whole);
    };
    write(&mut rows);
    assert_eq!((seen(&rows, false), seen(&rows, true)), (old.clone(), old.clone()));
    // A vote on what was read before it must look into the store.
    assert_eq!(rows.store.latest(&key("c"), &low).expect("read").map(|ver| ver.txn), Some(txn.id));
    // The node stops in the middle: the log has the transaction, which is applied again.
    let mut rows = rows.reopen();
    assert_eq!((rows.writer.applied(), rows.writer.reached()), (&low, &vector(&[(0, 2)])));
    assert_eq!(seen(&rows, false), old);
    write(&mut rows);
    rows.writer.take(std::slice::from_ref(&large), &low);
    let new = vec![(key("a"), Some(key("new"))), (key("b"), None), (key("c"), Some(key("new")))];
    assert_eq!(seen(&rows, false), new);
    rows.writer.persist().expect("persist");
    assert_eq!(seen(&rows, true), new);
    // A snapshot from before it still finds what was there.
    let block = rows.read(ReadBlock { from: low, ..read("a", Some("b")) });
    assert_eq!(block.rows[0].versions.last().expect("two").value, Some(key("old")));
}

#[test]
fn what_is_larger_than_a_table_comes_in_several_calls_and_is_seen_once_all_is_there() {
    let mut rows = Rows::open();
    rows.apply(&[put(0, 1, &[], &[("row-05", 1, Some("old"))])], &[]);
    let old = Some(Ver { height: Height(1), txn: id(0, 1) });
    let large = |number: u64| Write {
        key: key(&format!("row-{number:02}")),
        base: old.filter(|_| number == 5),
        value: Some(noise(number, 4 << 20)),
    };
    let (txn, mut last, mut next, mut calls) = (id(0, 2), Key::new(), 0..20, 0);
    loop {
        let mut next_part = || Ok(next.next().map(large).into_iter().collect());
        calls += 1;
        match rows.writer.write_huge(txn, &mut last, &mut next_part).expect("write") {
            Huge::Part => assert_eq!(names(&rows.read(read("", None))), ["row-05"]),
            end => break assert_eq!(end, Huge::Whole),
        }
    }
    assert_eq!(calls, 3, "of 80 MiB");
    rows.apply(&[FeedItem::Advance { seat: Seat(0), to: txn.position() }], &[]);
    let read = rows.read(ReadBlock { newest: true, ..read("row-05", Some("row-06")) });
    assert_eq!(read.rows[0].versions[0].ver.txn, txn);
    assert_eq!(rows.store.latest.iter().count(), 20);
}

fn aside(rows: &Rows) -> Vec<(TxnId, usize, bool)> {
    rows.store.aside().list().iter().map(|left| (left.txn, left.key.len(), left.unforeseen)).collect()
}

#[test]
fn what_the_store_does_not_take_is_set_aside_and_everything_else_goes_on() {
    let mut rows = Rows::open();
    let (longest, longer) = ("b".repeat(KEY_BYTES_MAX), "b".repeat(KEY_BYTES_MAX + 1));
    let item = |seq, height| {
        let name = |name, value| (name, height, Some(value));
        put(0, seq, &[], &[name("a", "1"), name(&longest, "2"), name(&longer, "3"), name("c", "4")])
    };
    let check = |rows: &Rows, seq| {
        assert_eq!(names(&rows.read(read("", None))), ["a", &longest, "c"]);
        assert_eq!(names(&rows.read(read("", Some(&longer)))), ["a", &longest]);
        assert_eq!(names(&rows.read(read(&longer, None))), ["c"]);
        assert_eq!(names(&rows.read(read(&longer, Some(&format!("{longer}b"))))), [""; 0]);
        assert_eq!(rows.store.latest(&key(&longer), &Vector::new()).expect("read"), None);
        assert!(rows.store.latest(&key(&longest), &Vector::new()).expect("read").is_some());
        // Whoever asks for what was decided gets all of it.
        let record = rows.store.txn(id(0, seq)).expect("read").expect("it is here");
        assert_eq!(record.writes.len(), 4);
    };
    rows.apply(&[item(1, 1)], &[]);
    check(&rows, 1);
    rows = rows.reopen();
    check(&rows, 1);
    assert_eq!(aside(&rows), [(id(0, 1), longer.len(), false)]);
    rows.apply(&[item(2, 2)], &[]);
    rows = rows.reopen();
    check(&rows, 2);
    assert_eq!(aside(&rows), [1, 2].map(|seq| (id(0, seq), longer.len(), false)));
    let old = rows.read(ReadBlock { from: vector(&[(0, 1)]), ..read(&longest, Some(&longer)) });
    assert_eq!(old.rows[0].versions.len(), 2, "older versions of the longest keys are kept");
}

#[test]
fn a_row_on_which_the_store_panics_is_set_aside() {
    let mut rows = Rows::open();
    rows.apply(&[put(0, 1, &[], &[("a", 1, Some("1")), ("c", 1, Some("2"))])], &[]);
    let longer = key(&"b".repeat(KEY_BYTES_MAX + 1));
    let version = RowVersion { ver: Ver { height: Height(1), txn: id(0, 1) }, value: None };
    rows.store.memory.put_unasked(longer.clone(), version);
    let rows = rows.reopen();
    assert_eq!(aside(&rows), [(id(0, 1), longer.len(), true)]);
    assert_eq!(names(&rows.read(read("", None))), ["a", "c"]);
}

#[test]
fn a_huge_transaction_is_written_without_what_the_store_does_not_take() {
    let mut rows = Rows::open();
    let txn = id(0, 1);
    let names_of = ["a", &"b".repeat(KEY_BYTES_MAX + 1), "d", "c", "d", "e"];
    let writes = names_of.map(|name| Write { key: key(name), base: None, value: Some(key("x")) });
    let mut parts = [writes.to_vec(), Vec::new()].into_iter();
    let mut next_part = || Ok(parts.next().expect("one more"));
    assert_eq!(rows.writer.write_huge(txn, &mut Key::new(), &mut next_part).expect("write"), Huge::Whole);
    rows.apply(&[FeedItem::Advance { seat: Seat(0), to: txn.position() }], &[]);
    assert_eq!(names(&rows.read(read("", None))), ["a", "d", "e"]);
    assert_eq!(aside(&rows).len(), 3);
}

#[test]
fn what_came_after_a_copy_began_is_there_when_the_rows_are_opened_again() {
    let mut rows = Rows::open();
    // In the journal, and not of the copy.
    let old = RowVersion { ver: Ver { height: Height(1), txn: id(0, 1) }, value: None };
    rows.writer.repair(&[Fix { key: key("old"), found: None, right: Some(old) }]).expect("write");
    for _ in 0..2 {
        // The second time after a setback.
        rows.writer.begin_copy(&vector(&[(0, 3)])).expect("begin");
        let newest = RowVersion { ver: Ver { height: Height(2), txn: id(0, 2) }, value: Some(key("2")) };
        rows.writer.copy(&[RowVersions { key: key("copied"), versions: vec![newest] }]).expect("copy");
        rows.apply(&[put(0, 4, &[], &[("meanwhile", 1, Some("4"))])], &[]);
    }
    rows.writer.end_copy(&vector(&[(0, 4)])).expect("end");
    rows.apply(&[put(0, 5, &[], &[("later", 1, Some("5"))])], &[]);
    for _ in 0..2 {
        rows = rows.reopen();
        assert_eq!(names(&rows.read(read("", None))), ["copied", "later", "meanwhile"]);
        assert_eq!(rows.writer.applied(), &vector(&[(0, 5)]));
        assert!(rows.store.txn(id(0, 4)).expect("read").is_some(), "its record is for whoever is behind");
    }
}

/// Puts what was handed out into a directory, as a seed does.
fn lay(files: &Files, dir: &Path) {
    let place = |path: &str| {
        let place = dir.join(path);
        std::fs::create_dir_all(place.parent().expect("it is in a directory")).expect("made");
        place
    };
    for (from, path, _) in &files.tables {
        std::fs::hard_link(from, place(path)).expect("linked");
    }
    files.others.iter().for_each(|(path, content)| std::fs::write(place(path), content).expect("written"));
}

#[test]
fn what_is_handed_out_is_opened_elsewhere_with_the_rows_of_that_moment() {
    let mut rows = Rows::open();
    let text = "x".repeat(100_000);
    let put_some = |rows: &mut Rows, numbers: std::ops::Range<u64>| {
        for seq in numbers {
            // Some rows are written again and again, and their old versions kept.
            let name = format!("row {}", seq % 300);
            rows.apply(&[put(0, seq, &[], &[(&name, 1 + seq / 300, Some(&text))])], &[]);
        }
    };
    put_some(&mut rows, 1..1_000);
    let files = rows.writer.hand_out().expect("handed out");
    put_some(&mut rows, 1_000..2_000);
    let dir = tempfile::tempdir().expect("temp dir");
    lay(&files, dir.path());
    drop(files);
    let bytes: usize = std::fs::read_dir(dir.path())
        .expect("there")
        .filter_map(|entry| entry.ok()?.metadata().ok().filter(std::fs::Metadata::is_file))
        .map(|found| found.len() as usize)
        .sum();
    println!("{bytes} bytes are copied");
    let mut other = Rows::open_in(dir);
    assert_eq!(*other.writer.applied(), vector(&[(0, 999)]));
    other.writer.begin_from_seed().expect("begun");
    assert!(other.store.backlog(&vector(&[(0, 5)]), 1 << 20).expect("read").is_none(), "it has no records");
    let block = other.read(ReadBlock { newest: true, ..read("", None) });
    let newest = |block: &Block| block.rows.iter().map(|row| row.versions[0].ver.txn.seq.0).max();
    assert_eq!(
        (block.rows.len() < 300, newest(&block) <= Some(999)),
        (true, true),
        "as much as fits into a block"
    );
    put_some(&mut other, 1_000..1_600);
    let other = other.reopen();
    assert_eq!(*other.writer.applied(), vector(&[(0, 1_599)]));
    assert_eq!(*rows.reopen().writer.applied(), vector(&[(0, 1_999)]));
}
