use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use node_base_backup::{About, Maker};
use node_core::ids::{Epoch, Position, Seat, Seq, TxnId, Vector};
use node_core::txn::{Txn, Write};
use node_core::wire::FeedItem;

use crate::*;

const WINDOW_MS: u64 = 100_000;

fn up_to(seq: u64) -> Vector {
    let mut at = Vector::new();
    at.advance(Seat(0), Position { epoch: Epoch(1), seq: Seq(seq) });
    at
}

fn commit(seq: u64) -> FeedItem {
    let id = TxnId { seat: Seat(0), epoch: Epoch(1), seq: Seq(seq) };
    let writes =
        vec![Write { key: Bytes::from_static(b"k"), base: None, value: Some(Bytes::from_static(b"v")) }];
    FeedItem::Commit(Arc::new(Txn { id, deps: Vector::new(), writes, checks: vec![], bulk: None }))
}

fn mark(moment: u64, seq: u64) -> Mark {
    Mark { asked: Moment(moment), answered: Moment(moment + 5), at: up_to(seq) }
}

fn chunk() -> Vec<u8> {
    let (mut chunk, begin) = Chunk::begin(up_to(1));
    let items = chunk.put(&Entry::Items(vec![commit(2), commit(3)]));
    let marked = chunk.put(&Entry::Mark(mark(1_000, 3)));
    [begin, items, marked, chunk.end()].concat()
}

#[test]
fn chunks_have_the_bytes_that_they_had() {
    let digits: String = chunk().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(digits, include_str!("chunk-1.txt").trim_end());
}

#[test]
fn of_a_chunk_that_ends_anywhere_everything_before_is_there() {
    let whole = chunk();
    let summary = Summary::of_end(&whole).expect("it is complete");
    assert_eq!((summary.from.clone(), summary.to.clone()), (up_to(1), up_to(3)));
    assert_eq!(summary.last, Some(mark(1_000, 3)));
    let mut found = 0;
    for length in 0..=whole.len() {
        let Ok(content) = Content::read(Bytes::copy_from_slice(&whole[..length])) else { continue };
        assert!(content.entries.len() >= found && content.chunk.summary().bytes <= length as u64);
        found = content.entries.len();
    }
    assert_eq!(found, 2);
    for flipped in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[flipped] ^= 4;
        let end = Content::read(damaged.into()).map(|content| content.end);
        assert_ne!(end, Ok(End::Complete), "byte {flipped}");
    }
    assert_eq!(Content::read(whole.into()).map(|content| content.end), Ok(End::Complete));
}

/// Makes a seed without any rows for a volume's archive.
fn place_seed(archive: &Archive, volume: u64, seq: u64) {
    let dir = archive.place_of_new(&format!("{volume:016x}"));
    std::fs::create_dir_all(&dir).expect("made");
    let about = About {
        format: node_base_backup::FORMAT,
        rows_format: 1,
        cluster: "shop".into(),
        volume: format!("{volume:016x}"),
        made: 0,
        at: vec![(0, 1, seq)],
        manifest: None,
        files: Vec::new(),
    };
    Maker::new(&dir).finish(about).expect("written");
}

fn begin(root: &Path) -> (Archive, Writer) {
    let archive = Archive::of(root);
    let writer = Writer::open(&archive, 7).expect("new");
    (archive, writer)
}

/// With a seed at 1, and a transaction each second from 1 to `last`.
fn history(archive: &Archive, writer: &mut Writer, last: u64) {
    writer.take(vec![commit(1)]).expect("written");
    assert!(writer.look_for_seed(Moment(0), WINDOW_MS).expect("read"), "there is none yet");
    place_seed(archive, 7, 1);
    assert!(!writer.look_for_seed(Moment(0), WINDOW_MS).expect("read"));
    for seq in 1..=last {
        writer.take(vec![commit(seq)]).expect("written");
        writer.mark(mark(1_000 * seq, seq)).expect("written");
    }
}

#[test]
fn every_moment_since_the_seed_is_found_after_a_restart_too() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = begin(dir.path());
    history(&archive, &mut writer, 5);
    drop(writer);
    let mut writer = Writer::open(&archive, 7).expect("again");
    assert_eq!(*writer.at(), up_to(5));
    writer.take(vec![commit(5), commit(6)]).expect("written");
    writer.mark(mark(6_000, 6)).expect("written");
    writer.complete().expect("written");
    assert_eq!(archive.spans().expect("read"), [(Moment(1_000), Moment(6_000))]);
    for (wanted, seq) in [(1_000, 1), (2_999, 2), (6_500, 6)] {
        let found = archive.find(Moment(wanted)).expect("it is there");
        assert_eq!(found.mark.at, up_to(seq));
        let entries = found.chunks.iter().flat_map(|chunk| found.entries(chunk).expect("read"));
        let items = entries.filter_map(|entry| match entry {
            Entry::Items(items) => Some(found.mark.of(items)),
            Entry::Mark(_) => None,
        });
        assert_eq!(items.flatten().count() as u64, seq);
    }
    let absent = |wanted| match archive.find(Moment(wanted)) {
        Err(ArchiveError::Absent { before, after }) => (before, after),
        other => panic!("{other:?}"),
    };
    assert_eq!(absent(500), (None, Some(Moment(1_000))));
    assert_eq!(absent(60_000), (Some(Moment(6_000)), None));
}

#[test]
fn moments_of_a_silence_are_not_offered_and_those_around_it_are_named() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = begin(dir.path());
    history(&archive, &mut writer, 3);
    drop(writer);
    let mut writer = Writer::open(&archive, 7).expect("again");
    writer.take(vec![commit(4), commit(5)]).expect("written");
    for moment in [60_000, 61_000, 66_000, 71_001] {
        writer.mark(mark(moment, 5)).expect("written");
    }
    let spans =
        [(1_000, 3_000), (60_000, 66_000), (71_001, 71_001)].map(|(from, to)| (Moment(from), Moment(to)));
    assert_eq!(writer.spans(), spans);
    assert_eq!(archive.spans().expect("read"), spans);
    let Err(ArchiveError::Absent { before, after }) = archive.find(Moment(30_000)) else {
        panic!("it is given")
    };
    let said = "the nearest moments are 1970-01-01T00:00:03.000Z and 1970-01-01T00:01:00.000Z";
    assert_eq!(nearest(before, after), said);
    assert_eq!(archive.find(Moment(60_500)).expect("the history is whole").mark.at, up_to(5));
    assert!(!writer.look_for_seed(Moment(49_000), WINDOW_MS).expect("read"), "the first seed serves");
}

#[test]
fn behind_a_gap_a_new_seed_is_wanted_and_moments_before_it_are_still_there() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = begin(dir.path());
    history(&archive, &mut writer, 3);
    writer.skip_to(up_to(10)).expect("written");
    writer.take(vec![commit(11)]).expect("written");
    writer.mark(mark(11_000, 11)).expect("written");
    assert!(writer.look_for_seed(Moment(11_000), WINDOW_MS).expect("read"));
    place_seed(&archive, 7, 5);
    assert!(writer.look_for_seed(Moment(11_000), WINDOW_MS).expect("read"), "that one is from before");
    place_seed(&archive, 7, 11);
    assert!(!writer.look_for_seed(Moment(11_000), WINDOW_MS).expect("read"));
    writer.mark(mark(12_000, 11)).expect("written");
    let spans = [(Moment(1_000), Moment(3_000)), (Moment(12_000), Moment(12_000))];
    assert_eq!(archive.spans().expect("read"), spans);
    assert_eq!(archive.find(Moment(3_100)).expect("there").mark.at, up_to(3));
    assert!(archive.find(Moment(11_500)).is_err());
}

#[test]
fn old_history_goes_with_its_seed_and_not_while_somebody_reads() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = begin(dir.path());
    history(&archive, &mut writer, 3);
    writer.complete().expect("written");
    for seq in 4..=60 {
        writer.take(vec![commit(seq)]).expect("written");
        writer.mark(mark(1_000 * seq, seq)).expect("written");
    }
    assert!(writer.look_for_seed(Moment(60_000), WINDOW_MS).expect("read"), "half of the window is over");
    place_seed(&archive, 7, 60);
    writer.look_for_seed(Moment(60_000), WINDOW_MS).expect("read");
    writer.complete().expect("written");
    writer.take(vec![commit(61)]).expect("written");
    writer.mark(mark(61_000, 61)).expect("written");
    let files = || std::fs::read_dir(archive.volume(7).join("chunks")).expect("there").count();
    writer.prune(Moment(60_999)).expect("removed");
    assert_eq!(files(), 3, "the first seed is needed");
    let reader = archive.find(Moment(2_000)).expect("there");
    writer.prune(Moment(61_000)).expect("removed");
    assert_eq!(files(), 3, "somebody reads");
    drop(reader);
    writer.prune(Moment(61_000)).expect("removed");
    assert_eq!(files(), 1);
    assert_eq!(archive.spans().expect("read"), [(Moment(61_000), Moment(61_000))]);
    let reader = archive.find(Moment(61_000)).expect("there");
    assert!(!writer.make_room().expect("nothing is removed"), "somebody reads");
    drop(reader);
    assert!(writer.make_room().expect("removed") && !writer.make_room().expect("removed"));
    assert!(archive.spans().expect("read").is_empty());
}

/// Three complete chunks, with the marks 1 to 3, 4 to 6 and 7 to 9.
fn three_chunks(root: &Path) -> (Archive, Writer) {
    let (archive, mut writer) = begin(root);
    history(&archive, &mut writer, 3);
    for seq in 4..=9 {
        if seq % 3 == 1 {
            writer.complete().expect("written");
        }
        writer.take(vec![commit(seq)]).expect("written");
        writer.mark(mark(1_000 * seq, seq)).expect("written");
    }
    writer.complete().expect("written");
    (archive, writer)
}

fn chunk_file(archive: &Archive, number: u64) -> PathBuf {
    archive.place_of_chunk(&format!("{:016x}", 7), number)
}

fn refusal(archive: &Archive, wanted: u64) -> (Fault, Option<Moment>) {
    match archive.find_verified(Moment(wanted)) {
        Err(ArchiveError::Blocked { fault, before, .. }) => (fault, before),
        other => panic!("{wanted}: {other:?}"),
    }
}

#[test]
fn no_flipped_bit_in_a_chunk_drops_a_transaction() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, _writer) = three_chunks(dir.path());
    let path = chunk_file(&archive, 2);
    let intact = std::fs::read(&path).expect("read");
    let commits = |found: Found| {
        let entries = found.chunks.iter().flat_map(|chunk| found.entries(chunk).expect("verified"));
        let count = |entry| if let Entry::Items(items) = entry { found.mark.of(items).len() } else { 0 };
        entries.map(count).sum::<usize>() as u64
    };
    let mut refused = 0;
    for byte in 0..intact.len() {
        let mut damaged = intact.clone();
        damaged[byte] ^= 1 << (byte % 8);
        std::fs::write(&path, damaged).expect("written");
        match archive.find_verified(Moment(9_000)) {
            Ok(found) => assert_eq!(commits(found), 9, "byte {byte}"),
            Err(ArchiveError::Blocked { fault, before: Some(before), .. }) => {
                assert_eq!(fault, Fault { file: path.clone(), problem: Problem::Damaged });
                assert!((3_000..=5_000).contains(&before.0), "byte {byte}: {before}");
                assert_eq!(commits(archive.find_verified(before).expect("it was named")), before.0 / 1_000);
                refused += 1;
            }
            Err(error) => panic!("byte {byte}: {error}"),
        }
        assert_eq!(archive.verify().expect("read"), [Fault::of(&path)], "byte {byte}");
    }
    assert!(refused > intact.len() / 3, "{refused} of {}", intact.len());
}

#[test]
fn a_missing_chunk_is_named_and_no_earlier_mark_takes_its_place() {
    for (number, wanted, before) in [(1, 2_000, None), (2, 4_500, Some(3_000)), (3, 9_000, Some(6_000))] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (archive, _writer) = three_chunks(dir.path());
        let file = chunk_file(&archive, number);
        std::fs::remove_file(&file).expect("removed");
        assert_eq!(
            refusal(&archive, wanted),
            (Fault { file, problem: Problem::Missing }, before.map(Moment))
        );
    }
}

#[test]
fn after_damage_a_new_seed_makes_the_present_restorable_again() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, writer) = three_chunks(dir.path());
    drop(writer);
    let path = chunk_file(&archive, 3);
    std::fs::write(&path, &std::fs::read(&path).expect("read")[..20]).expect("truncated");
    assert_eq!(refusal(&archive, 9_000), (Fault::of(&path), Some(Moment(6_000))));
    let mut writer = Writer::open(&archive, 7).expect("again");
    writer.take((7..=10).map(commit).collect()).expect("written");
    assert!(writer.look_for_seed(Moment(10_000), WINDOW_MS).expect("read"), "the reader asked for one");
    place_seed(&archive, 7, 10);
    writer.look_for_seed(Moment(10_000), WINDOW_MS).expect("read");
    writer.mark(mark(10_000, 10)).expect("written");
    assert_eq!(archive.find_verified(Moment(10_000)).expect("restorable").chunks, [chunk_file(&archive, 5)]);
    assert_eq!(refusal(&archive, 9_000).0, Fault::of(&path));
    assert!(
        !writer.look_for_seed(Moment(10_000), WINDOW_MS).expect("read"),
        "old damage needs no other seed"
    );
}

#[test]
fn pruning_leaves_a_directory_alone_whose_name_is_as_long_as_a_volume_id() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (_archive, mut writer) = three_chunks(dir.path());
    let markers = dir.path().join("stored-snapshots");
    std::fs::create_dir(&markers).expect("made");
    writer.prune(Moment(5_000)).expect("pruned");
    assert!(markers.exists());
}
