//! Purging, and the disk space that it gives back.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use node_core::purge::base_on_floor;

use super::*;
use crate::reclaim::{Conditions, Reclaimer};
use crate::records::Records;

/// A row store that purges, written by one seat whose writer has purged every tombstone at once.
struct Volume {
    rows: Rows,
    seq: u64,
    live: BTreeMap<Key, Ver>,
    /// The oldest snapshot; `None`: the present.
    held_at: Option<u64>,
    random: u64,
}

fn name(table: char, number: u64) -> Key {
    key(&format!("{table}{number:08}"))
}

fn bytes_on_disk(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_on_disk(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        // The store has just deleted it.
        Err(_) => 0,
    };
    std::fs::read_dir(dir).expect("a directory").flatten().map(size).sum()
}

impl Volume {
    fn new(stage: Stage) -> Volume {
        let mut rows = Rows::open();
        rows.writer.reach_stage(stage).expect("stage");
        Volume { rows, seq: 0, live: BTreeMap::new(), held_at: None, random: 0x9e37_79b9_7f4a_7c15 }
    }
    fn at(seq: u64) -> Vector {
        vector(&[(0, seq)])
    }
    fn low(&self) -> Vector {
        Volume::at(self.held_at.unwrap_or(self.seq))
    }
    fn below(&mut self, end: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % end
    }
    /// Commits values of so many bytes, which cannot be compressed, or deletions.
    fn commit(&mut self, keys: impl IntoIterator<Item = Key>, bytes: Option<usize>) {
        let mut writes = Vec::new();
        for key in keys {
            let value =
                bytes.map(|bytes| (0..bytes / 8).flat_map(|_| self.below(u64::MAX).to_le_bytes()).collect());
            writes.push(Write { base: self.live.get(&key).copied(), key, value });
        }
        let (id, deps) = (id(0, self.seq + 1), Volume::at(self.seq));
        if self.rows.store.stage() == Stage::Active {
            base_on_floor(&mut writes, &mut [], &deps);
        }
        for write in &writes {
            match write.value {
                Some(_) => self.live.insert(write.key.clone(), write.version(id)),
                None => self.live.remove(&write.key),
            };
        }
        self.seq += 1;
        let low = self.low();
        self.rows
            .writer
            .take(&[FeedItem::Commit(Arc::new(Txn { id, deps, writes, ..Txn::default() }))], &low);
    }
    fn flush(&mut self) {
        self.rows.writer.persist().expect("flush");
    }
    fn purge(&mut self) {
        let low = self.low();
        self.rows.writer.take(&[], &low);
        self.rows.writer.purge_up_to(&low).expect("horizon");
        self.rows.writer.compact_rows().expect("compaction begins");
        self.rows.writer.await_compaction().expect("compaction ends");
    }
    /// Loses what is not flushed.
    fn crash(self) -> Volume {
        let Rows { dir, store, writer } = self.rows;
        drop((store, writer));
        Volume { rows: Rows::open_in(dir), ..self }
    }
    /// What a snapshot sees, if it is read in blocks of so many bytes for the oldest snapshot.
    fn seen_at(&self, seq: u64, reverse: bool, bytes_max: u32) -> BTreeMap<Key, Ver> {
        let (mut seen, mut start, mut end) = (BTreeMap::new(), Key::new(), None);
        loop {
            let asked = ReadBlock {
                start: start.clone(),
                end: end.clone(),
                from: self.low(),
                ..ReadBlock::default()
            };
            let block = self.rows.read(ReadBlock { reverse, bytes_max, ..asked });
            for row in &block.rows {
                let version = row.versions.iter().find(|version| Volume::at(seq).sees(version.ver.txn));
                seen.extend(version.filter(|it| it.value.is_some()).map(|it| (row.key.clone(), it.ver)));
            }
            match (reverse, block.end) {
                (true, _) if !block.start.is_empty() => end = Some(block.start),
                (false, Some(next)) => start = next,
                _ => return seen,
            }
        }
    }
    fn assert_right(&self) {
        assert_eq!(self.seen_at(self.seq, false, 1 << 20), self.live);
    }
    /// Keys in the store, deleted or not, beside the anchor.
    fn stored_keys(&self) -> usize {
        self.rows.store.latest.range(&b"A"[..]..).count()
    }
    /// Takes the steps of five minutes in which nothing is written.
    fn idle(&mut self, free_bytes: u64, delivered: &Vector) {
        let dir = tempfile::tempdir().expect("temp dir");
        let records = Records::open(dir.path(), None).expect("records");
        let (mut reclaimer, mut now) = (Reclaimer::default(), Instant::now());
        let end = now + Duration::from_secs(300);
        while now < end {
            let (low, delivered) = (self.low(), delivered.clone());
            let conditions = Conditions { now, low, delivered, free_bytes, reserve_bytes: 4 << 20 };
            now += reclaimer.step(&mut self.rows.writer, &records, &conditions).expect("step");
            self.rows.writer.await_compaction().expect("compaction");
            self.rows.store.meta.rotate_memtable_and_wait().expect("flush");
            self.rows.store.history.rotate_memtable_and_wait().expect("flush");
        }
    }
    /// Fills a table with 16 MiB in four files.
    fn load(&mut self, table: char) {
        for file in 0..4 {
            for part in 4 * file..4 * file + 4 {
                self.commit((64 * part..64 * part + 64).map(|number| name(table, number)), Some(16 << 10));
            }
            self.flush();
        }
    }
    fn delete(&mut self, table: char) {
        self.commit((0..1024).map(|number| name(table, number)), None);
    }
}

#[test]
fn every_snapshot_reads_its_own_rows_whenever_they_are_flushed_and_purged() {
    let mut volume = Volume::new(Stage::Active);
    volume.held_at = Some(0);
    let mut truth = vec![BTreeMap::new()];
    for _ in 0..400 {
        let key = name('t', volume.below(4));
        let deletes = volume.live.contains_key(&key) && volume.below(3) > 0;
        volume.commit([key], (!deletes).then_some(8));
        truth.push(volume.live.clone());
        match volume.below(40) {
            0..10 => volume.flush(),
            10..13 => volume.held_at = volume.held_at.max(Some(volume.seq.saturating_sub(volume.below(12)))),
            13..15 => volume.purge(),
            15 => {
                volume.flush();
                volume = volume.crash();
            }
            _ => {}
        }
        let (reverse, bytes_max) = (volume.below(2) == 0, 1 + volume.below(60) as u32);
        for seq in volume.held_at.unwrap_or(0)..=volume.seq {
            assert_eq!(
                volume.seen_at(seq, reverse, bytes_max),
                truth[seq as usize],
                "{seq} of {}",
                volume.seq
            );
        }
    }
}

#[test]
fn tombstones_of_an_earlier_release_stay_until_the_volume_purges_and_then_go() {
    let mut volume = Volume::new(Stage::Inactive);
    volume.commit((0..100).map(|number| name('t', number)), Some(8));
    volume.flush();
    volume.commit((1..100).map(|number| name('t', number)), None);
    volume.flush();
    let format = |volume: &Volume| std::fs::read_to_string(volume.rows.dir.path().join(formats::ROWS_FILE));
    for (stage, noted, kept) in
        [(Stage::Inactive, "1\n", 100), (Stage::Prepared, "2\n", 100), (Stage::Active, "2\n", 1)]
    {
        volume.rows.writer.reach_stage(stage).expect("stage");
        volume = volume.crash();
        assert_eq!((volume.rows.store.stage(), format(&volume).expect("noted")), (stage, noted.to_owned()));
        let block = volume.rows.read(ReadBlock { from: volume.low(), ..read("", None) });
        assert_eq!((block.rows.len(), block.purged), (kept, stage == Stage::Active));
        volume.purge();
        assert_eq!(volume.stored_keys(), kept);
    }
    let volume = volume.crash();
    let older = volume.rows.store.read_block(&ReadBlock { from: Volume::at(1), ..read("", None) });
    assert!(matches!(older, Err(RowsError::TooOld)), "{older:?}");
    assert_eq!(volume.rows.store.horizon(), Volume::at(2));
}

#[test]
fn a_row_that_was_copied_through_the_journal_does_not_come_back_after_it_is_purged() {
    let mut volume = Volume::new(Stage::Active);
    let ver = Ver { height: Height(1), txn: id(0, 1) };
    volume.rows.writer.begin_copy(&Volume::at(1)).expect("begin");
    let versions = vec![RowVersion { ver, value: Some(key("copied")) }];
    volume.rows.writer.copy(&[RowVersions { key: name('t', 1), versions }]).expect("copy");
    volume.rows.writer.end_copy(&Volume::at(1)).expect("end");
    assert_eq!(volume.rows.store.horizon(), Volume::at(1), "its source may have purged that far");
    (volume.seq, volume.live) = (1, [(name('t', 1), ver)].into());
    volume.commit([name('t', 1)], None);
    volume.flush();
    volume.purge();
    assert_eq!(volume.stored_keys(), 0);
    volume.crash().assert_right();
}

#[test]
fn nodes_that_purged_at_different_times_have_the_same_live_rows() {
    let mut volumes = [Stage::Active, Stage::Active].map(Volume::new);
    for volume in &mut volumes {
        volume.commit([name('t', 1), name('t', 2)], Some(8));
        volume.commit([name('t', 1)], None);
        volume.flush();
        volume.held_at = Some(2);
        volume.commit([name('t', 3)], Some(8));
    }
    volumes[0].purge();
    let range = |volume: &Volume, seq, live| {
        volume.rows.store.range_at(&Key::new(), None, &Volume::at(seq), usize::MAX, live).expect("read")
    };
    assert_eq!(range(&volumes[0], 2, true).map(|rows| rows.len()), Some(1));
    assert_eq!(range(&volumes[0], 2, true), range(&volumes[1], 2, true));
    let newest = volumes[1].rows.read(ReadBlock { newest: true, ..read("", None) });
    assert_eq!(range(&volumes[0], 3, true), Some(newest.rows));
    assert_eq!(range(&volumes[0], 1, true), None, "the deleted row was there then");
    assert_eq!(range(&volumes[0], 2, false), None, "its tombstones are incomplete");
}

#[test]
fn a_row_whose_tombstone_was_dropped_before_it_stays_deleted_across_a_crash() {
    let mut volume = Volume::new(Stage::Active);
    volume.commit([name('a', 0), name('t', 1), name('t', 2), name('z', 0)], Some(8));
    volume.flush();
    volume.purge();
    volume.commit([name('t', 1), name('t', 2)], None);
    volume.flush();
    volume.rows.writer.purge_up_to(&Volume::at(2)).expect("horizon");
    volume.rows.writer.drop_files(&(name('t', 1)..=name('t', 2))).expect("drop");
    let uncovered = volume.rows.writer.read_latest(&name('t', 2)).expect("read");
    assert!(uncovered.is_some_and(|version| version.value.is_some()), "only the tombstones' file is gone");
    volume.assert_right();
    let mut volume = volume.crash();
    volume.assert_right();
    volume.commit([name('t', 1)], Some(8));
    volume.flush();
    assert_eq!(volume.stored_keys(), 3);
    volume.crash().assert_right();
}

#[test]
fn an_idle_store_gives_back_the_space_of_deleted_rows_once_nobody_needs_them() {
    let mut volume = Volume::new(Stage::Active);
    volume.load('t');
    volume.held_at = Some(volume.seq);
    let loaded = volume.live.clone();
    volume.delete('t');
    volume.idle(u64::MAX / 4, &Vector::new());
    assert_eq!(volume.seen_at(volume.seq - 1, false, 1 << 20), loaded, "a snapshot still reads them");
    assert!(volume.rows.store.txn(id(0, 1)).expect("read").is_some(), "a peer may lack the record");
    volume.held_at = None;
    volume.idle(u64::MAX / 4, &volume.low());
    assert_eq!(volume.stored_keys(), 0);
    let left = bytes_on_disk(&volume.rows.dir.path().join("keyspaces"));
    assert!(left < 6 << 20, "{left} bytes are left");
    volume.crash().assert_right();
}

#[test]
fn a_store_without_room_to_compact_deletes_the_files_that_hold_only_garbage() {
    let mut volume = Volume::new(Stage::Active);
    volume.load('k');
    volume.load('t');
    volume.delete('t');
    volume.idle(2 << 20, &Vector::new());
    let left = bytes_on_disk(volume.rows.store.latest.path());
    assert!((16 << 20..18 << 20).contains(&left), "{left} bytes are left");
    volume.crash().assert_right();
}
