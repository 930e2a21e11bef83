use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use node_base_backup::{BackupManifest, BaseBackupBuilder};
use node_core::ids::{Epoch, Seq, StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::txn::{Txn, Write};
use node_core::wire::ChangeFeedItem;

use crate::*;

const WINDOW_MS: u64 = 100_000;

fn vector_at(seq: u64) -> VersionVector {
    let mut at = VersionVector::new();
    at.advance(WriterSlot(0), StreamPosition { epoch: Epoch(1), seq: Seq(seq) });
    at
}

fn commit(seq: u64) -> ChangeFeedItem {
    let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) };
    let writes =
        vec![Write { key: Bytes::from_static(b"k"), base: None, value: Some(Bytes::from_static(b"v")) }];
    ChangeFeedItem::Commit(Arc::new(Txn {
        id,
        deps: VersionVector::new(),
        writes,
        checks: vec![],
        bulk: None,
    }))
}

fn mark(time_ms: u64, seq: u64) -> TimeIndexEntry {
    TimeIndexEntry {
        requested_at: RestorePoint(time_ms),
        responded_at: RestorePoint(time_ms + 5),
        at: vector_at(seq),
    }
}

fn chunk() -> Vec<u8> {
    let (mut chunk, open_archive) = ChunkEncoder::start(vector_at(1));
    let items = chunk.append(&ChunkEntry::Items(vec![commit(2), commit(3)]));
    let marked = chunk.append(&ChunkEntry::TimeIndexEntry(mark(1_000, 3)));
    [open_archive, items, marked, chunk.finish()].concat()
}

#[test]
fn chunk_encoding_is_stable() {
    let digits: String = chunk().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(digits, include_str!("chunk-1.txt").trim_end());
}

#[test]
fn truncated_chunk_yields_all_complete_frames() {
    let whole = chunk();
    let summary = ChunkSummary::from_trailer(&whole).expect("it is complete");
    assert_eq!((summary.from.clone(), summary.to.clone()), (vector_at(1), vector_at(3)));
    assert_eq!(summary.last, Some(mark(1_000, 3)));
    let mut found = 0;
    for length in 0..=whole.len() {
        let Ok(content) = ChunkContents::read(Bytes::copy_from_slice(&whole[..length])) else { continue };
        assert!(content.entries.len() >= found && content.chunk.summary().bytes <= length as u64);
        found = content.entries.len();
    }
    assert_eq!(found, 2);
    for flipped in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[flipped] ^= 4;
        let end = ChunkContents::read(damaged.into()).map(|content| content.end);
        assert_ne!(end, Ok(ChunkReadStopReason::Complete), "byte {flipped}");
    }
    assert_eq!(
        ChunkContents::read(whole.into()).map(|content| content.end),
        Ok(ChunkReadStopReason::Complete)
    );
}

/// Creates an empty base backup in a volume's archive.
fn add_base_backup(archive: &Archive, volume: u64, seq: u64) {
    let dir = archive.pending_backup_dir(&format!("{volume:016x}"));
    std::fs::create_dir_all(&dir).expect("made");
    let about = BackupManifest {
        format: node_base_backup::BACKUP_FORMAT,
        rows_format: 1,
        cluster: "shop".into(),
        volume: format!("{volume:016x}"),
        created_at_ms: 0,
        at: vec![(0, 1, seq)],
        cluster_manifest: None,
        files: Vec::new(),
    };
    BaseBackupBuilder::new(&dir).finish(about).expect("written");
}

fn open_archive(root: &Path) -> (Archive, ArchiveWriter) {
    let archive = Archive::new(root);
    let writer = ArchiveWriter::open(&archive, 7).expect("new");
    (archive, writer)
}

/// Writes a base backup at sequence number 1, then one transaction per second from 1 to `last`.
fn write_change_log(archive: &Archive, writer: &mut ArchiveWriter, last: u64) {
    writer.append_items(vec![commit(1)]).expect("written");
    assert!(writer.poll_base_backup(RestorePoint(0), WINDOW_MS).expect("read"), "there is none yet");
    add_base_backup(archive, 7, 1);
    assert!(!writer.poll_base_backup(RestorePoint(0), WINDOW_MS).expect("read"));
    for seq in 1..=last {
        writer.append_items(vec![commit(seq)]).expect("written");
        writer.add_time_entry(mark(1_000 * seq, seq)).expect("written");
    }
}

#[test]
fn every_point_since_base_backup_is_restorable_after_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = open_archive(dir.path());
    write_change_log(&archive, &mut writer, 5);
    drop(writer);
    let mut writer = ArchiveWriter::open(&archive, 7).expect("again");
    assert_eq!(*writer.position(), vector_at(5));
    writer.append_items(vec![commit(5), commit(6)]).expect("written");
    writer.add_time_entry(mark(6_000, 6)).expect("written");
    writer.complete_chunk().expect("written");
    assert_eq!(archive.restorable_ranges().expect("read"), [(RestorePoint(1_000), RestorePoint(6_000))]);
    for (target_time, seq) in [(1_000, 1), (2_999, 2), (6_500, 6)] {
        let found = archive.find(RestorePoint(target_time)).expect("it is there");
        assert_eq!(found.time_entry.at, vector_at(seq));
        let entries = found.chunks.iter().flat_map(|chunk| found.read_entries(chunk).expect("read"));
        let items = entries.filter_map(|entry| match entry {
            ChunkEntry::Items(items) => Some(found.time_entry.filter_items(items)),
            ChunkEntry::TimeIndexEntry(_) => None,
        });
        assert_eq!(items.flatten().count() as u64, seq);
    }
    let absent = |target_time| match archive.find(RestorePoint(target_time)) {
        Err(ArchiveError::NotCovered { before, after }) => (before, after),
        other => panic!("{other:?}"),
    };
    assert_eq!(absent(500), (None, Some(RestorePoint(1_000))));
    assert_eq!(absent(60_000), (Some(RestorePoint(6_000)), None));
}

#[test]
fn unindexed_times_are_rejected_with_nearest_restore_points() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = open_archive(dir.path());
    write_change_log(&archive, &mut writer, 3);
    drop(writer);
    let mut writer = ArchiveWriter::open(&archive, 7).expect("again");
    writer.append_items(vec![commit(4), commit(5)]).expect("written");
    for time_ms in [60_000, 61_000, 66_000, 71_001] {
        writer.add_time_entry(mark(time_ms, 5)).expect("written");
    }
    let spans = [(1_000, 3_000), (60_000, 66_000), (71_001, 71_001)]
        .map(|(from, to)| (RestorePoint(from), RestorePoint(to)));
    assert_eq!(writer.restorable_ranges(), spans);
    assert_eq!(archive.restorable_ranges().expect("read"), spans);
    let Err(ArchiveError::NotCovered { before, after }) = archive.find(RestorePoint(30_000)) else {
        panic!("it is given")
    };
    let said = "the nearest restore points are 1970-01-01T00:00:03.000Z and 1970-01-01T00:01:00.000Z";
    assert_eq!(describe_nearest_points(before, after), said);
    assert_eq!(archive.find(RestorePoint(60_500)).expect("the history is whole").time_entry.at, vector_at(5));
    assert!(
        !writer.poll_base_backup(RestorePoint(49_000), WINDOW_MS).expect("read"),
        "the first seed serves"
    );
}

#[test]
fn gap_requests_base_backup_and_keeps_earlier_points_restorable() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = open_archive(dir.path());
    write_change_log(&archive, &mut writer, 3);
    writer.skip_to(vector_at(10)).expect("written");
    writer.append_items(vec![commit(11)]).expect("written");
    writer.add_time_entry(mark(11_000, 11)).expect("written");
    assert!(writer.poll_base_backup(RestorePoint(11_000), WINDOW_MS).expect("read"));
    add_base_backup(&archive, 7, 5);
    assert!(
        writer.poll_base_backup(RestorePoint(11_000), WINDOW_MS).expect("read"),
        "that one is from before"
    );
    add_base_backup(&archive, 7, 11);
    assert!(!writer.poll_base_backup(RestorePoint(11_000), WINDOW_MS).expect("read"));
    writer.add_time_entry(mark(12_000, 11)).expect("written");
    let spans = [(RestorePoint(1_000), RestorePoint(3_000)), (RestorePoint(12_000), RestorePoint(12_000))];
    assert_eq!(archive.restorable_ranges().expect("read"), spans);
    assert_eq!(archive.find(RestorePoint(3_100)).expect("there").time_entry.at, vector_at(3));
    assert!(archive.find(RestorePoint(11_500)).is_err());
}

#[test]
fn pruning_removes_old_chunks_with_their_backup_but_waits_for_readers() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, mut writer) = open_archive(dir.path());
    write_change_log(&archive, &mut writer, 3);
    writer.complete_chunk().expect("written");
    for seq in 4..=60 {
        writer.append_items(vec![commit(seq)]).expect("written");
        writer.add_time_entry(mark(1_000 * seq, seq)).expect("written");
    }
    assert!(
        writer.poll_base_backup(RestorePoint(60_000), WINDOW_MS).expect("read"),
        "half of the window is over"
    );
    add_base_backup(&archive, 7, 60);
    writer.poll_base_backup(RestorePoint(60_000), WINDOW_MS).expect("read");
    writer.complete_chunk().expect("written");
    writer.append_items(vec![commit(61)]).expect("written");
    writer.add_time_entry(mark(61_000, 61)).expect("written");
    let files = || std::fs::read_dir(archive.volume_dir(7).join("chunks")).expect("there").count();
    writer.prune(RestorePoint(60_999)).expect("removed");
    assert_eq!(files(), 3, "the first seed is needed");
    let reader = archive.find(RestorePoint(2_000)).expect("there");
    writer.prune(RestorePoint(61_000)).expect("removed");
    assert_eq!(files(), 3, "a reader holds the lock");
    drop(reader);
    writer.prune(RestorePoint(61_000)).expect("removed");
    assert_eq!(files(), 1);
    assert_eq!(archive.restorable_ranges().expect("read"), [(RestorePoint(61_000), RestorePoint(61_000))]);
    let reader = archive.find(RestorePoint(61_000)).expect("there");
    assert!(!writer.free_disk_space().expect("nothing is removed"), "a reader holds the lock");
    drop(reader);
    assert!(writer.free_disk_space().expect("removed") && !writer.free_disk_space().expect("removed"));
    assert!(archive.restorable_ranges().expect("read").is_empty());
}

/// Writes three complete chunks, indexed at seconds 1 to 3, 4 to 6 and 7 to 9.
fn three_chunks(root: &Path) -> (Archive, ArchiveWriter) {
    let (archive, mut writer) = open_archive(root);
    write_change_log(&archive, &mut writer, 3);
    for seq in 4..=9 {
        if seq % 3 == 1 {
            writer.complete_chunk().expect("written");
        }
        writer.append_items(vec![commit(seq)]).expect("written");
        writer.add_time_entry(mark(1_000 * seq, seq)).expect("written");
    }
    writer.complete_chunk().expect("written");
    (archive, writer)
}

fn chunk_file(archive: &Archive, number: u64) -> PathBuf {
    archive.chunk_file(&format!("{:016x}", 7), number)
}

fn expect_blocked(archive: &Archive, target_time: u64) -> (UnusableFile, Option<RestorePoint>) {
    match archive.find_verified(RestorePoint(target_time)) {
        Err(ArchiveError::Blocked { fault, before, .. }) => (fault, before),
        other => panic!("{target_time}: {other:?}"),
    }
}

#[test]
fn no_flipped_bit_in_a_chunk_drops_a_transaction() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, _writer) = three_chunks(dir.path());
    let path = chunk_file(&archive, 2);
    let intact = std::fs::read(&path).expect("read");
    let commits = |found: RestoreSource| {
        let entries = found.chunks.iter().flat_map(|chunk| found.read_entries(chunk).expect("verified"));
        let count = |entry| {
            if let ChunkEntry::Items(items) = entry { found.time_entry.filter_items(items).len() } else { 0 }
        };
        entries.map(count).sum::<usize>() as u64
    };
    let mut refused = 0;
    for byte in 0..intact.len() {
        let mut damaged = intact.clone();
        damaged[byte] ^= 1 << (byte % 8);
        std::fs::write(&path, damaged).expect("written");
        match archive.find_verified(RestorePoint(9_000)) {
            Ok(found) => assert_eq!(commits(found), 9, "byte {byte}"),
            Err(ArchiveError::Blocked { fault, before: Some(before), .. }) => {
                assert_eq!(fault, UnusableFile { file: path.clone(), problem: FileProblem::Damaged });
                assert!((3_000..=5_000).contains(&before.0), "byte {byte}: {before}");
                assert_eq!(commits(archive.find_verified(before).expect("it was named")), before.0 / 1_000);
                refused += 1;
            }
            Err(error) => panic!("byte {byte}: {error}"),
        }
        assert_eq!(archive.verify().expect("read"), [UnusableFile::for_file(&path)], "byte {byte}");
    }
    assert!(refused > intact.len() / 3, "{refused} of {}", intact.len());
}

#[test]
fn missing_chunk_is_reported_instead_of_restoring_an_earlier_point() {
    for (number, target_time, before) in [(1, 2_000, None), (2, 4_500, Some(3_000)), (3, 9_000, Some(6_000))]
    {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (archive, _writer) = three_chunks(dir.path());
        let file = chunk_file(&archive, number);
        std::fs::remove_file(&file).expect("removed");
        assert_eq!(
            expect_blocked(&archive, target_time),
            (UnusableFile { file, problem: FileProblem::Missing }, before.map(RestorePoint))
        );
    }
}

#[test]
fn new_base_backup_makes_latest_point_restorable_after_damage() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (archive, writer) = three_chunks(dir.path());
    drop(writer);
    let path = chunk_file(&archive, 3);
    std::fs::write(&path, &std::fs::read(&path).expect("read")[..20]).expect("truncated");
    assert_eq!(expect_blocked(&archive, 9_000), (UnusableFile::for_file(&path), Some(RestorePoint(6_000))));
    let mut writer = ArchiveWriter::open(&archive, 7).expect("again");
    writer.append_items((7..=10).map(commit).collect()).expect("written");
    assert!(
        writer.poll_base_backup(RestorePoint(10_000), WINDOW_MS).expect("read"),
        "the reader asked for one"
    );
    add_base_backup(&archive, 7, 10);
    writer.poll_base_backup(RestorePoint(10_000), WINDOW_MS).expect("read");
    writer.add_time_entry(mark(10_000, 10)).expect("written");
    assert_eq!(
        archive.find_verified(RestorePoint(10_000)).expect("restorable").chunks,
        [chunk_file(&archive, 5)]
    );
    assert_eq!(expect_blocked(&archive, 9_000).0, UnusableFile::for_file(&path));
    assert!(
        !writer.poll_base_backup(RestorePoint(10_000), WINDOW_MS).expect("read"),
        "old damage needs no other seed"
    );
}

#[test]
fn pruning_ignores_directories_that_are_not_volume_ids() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (_archive, mut writer) = three_chunks(dir.path());
    let markers = dir.path().join("stored-snapshots");
    std::fs::create_dir(&markers).expect("made");
    writer.prune(RestorePoint(5_000)).expect("pruned");
    assert!(markers.exists());
}
