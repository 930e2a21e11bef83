//! Tests of purging and disk space reclamation.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use node_core::purge::{PurgeStage, use_purge_floor_as_base};

use super::*;
use crate::bulk_payloads::BulkPayloadStore;
use crate::space_reclamation::{Reclaimer, SpaceReclaimInputs};

#[cfg(target_os = "linux")]
mod file_faults;
mod trees;

/// A purging row store with a single writer that treats every tombstone as already purged.
struct TestVolume {
    rows: TestRowStore,
    seq: u64,
    live: BTreeMap<Key, KeyVersion>,
    /// The oldest open snapshot. `None` means the latest state.
    oldest_snapshot: Option<u64>,
    random: u64,
    /// The committed transactions, as an accept log would have them.
    log: Vec<ChangeFeedItem>,
}

fn name(table: char, number: u64) -> Key {
    key(&format!("{table}{number:08}"))
}

fn bytes_on_disk(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_on_disk(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        // The row store deleted the file during the listing.
        Err(_) => 0,
    };
    std::fs::read_dir(dir).expect("a directory").flatten().map(size).sum()
}

impl TestVolume {
    fn new(stage: PurgeStage) -> TestVolume {
        TestVolume::with_rows(TestRowStore::open(), stage)
    }
    fn with_rows(mut rows: TestRowStore, stage: PurgeStage) -> TestVolume {
        rows.writer.advance_purge_stage(stage).expect("stage");
        TestVolume {
            rows,
            seq: 0,
            live: BTreeMap::new(),
            oldest_snapshot: None,
            random: 0x9e37_79b9_7f4a_7c15,
            log: Vec::new(),
        }
    }
    fn at(seq: u64) -> VersionVector {
        vector(&[(0, seq)])
    }
    fn low(&self) -> VersionVector {
        TestVolume::at(self.oldest_snapshot.unwrap_or(self.seq))
    }
    fn below(&mut self, end: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % end
    }
    /// Commits incompressible values of the given size, or deletions if `bytes` is `None`.
    fn commit(&mut self, keys: impl IntoIterator<Item = Key>, bytes: Option<usize>) {
        let mut writes = Vec::new();
        for key in keys {
            let value =
                bytes.map(|bytes| (0..bytes / 8).flat_map(|_| self.below(u64::MAX).to_le_bytes()).collect());
            writes.push(Write { base: self.live.get(&key).copied(), key, value });
        }
        let (id, deps) = (id(0, self.seq + 1), TestVolume::at(self.seq));
        if self.rows.store.purge_stage() == PurgeStage::Active {
            use_purge_floor_as_base(&mut writes, &mut [], &deps);
        }
        for write in &writes {
            match write.value {
                Some(_) => self.live.insert(write.key.clone(), write.version(id)),
                None => self.live.remove(&write.key),
            };
        }
        self.seq += 1;
        let low = self.low();
        self.log.push(ChangeFeedItem::Commit(Arc::new(Txn { id, deps, writes, ..Txn::default() })));
        self.rows.writer.apply(&self.log[self.log.len() - 1..], &low);
    }
    fn flush(&mut self) {
        self.rows.writer.persist().expect("flush");
    }
    fn purge(&mut self) {
        let low = self.low();
        self.rows.writer.apply(&[], &low);
        self.rows.writer.purge_up_to(&low).expect("horizon");
        self.rows.writer.compact_rows(None).expect("compaction begins");
        self.rows.writer.await_compaction().expect("compaction ends");
    }
    /// Simulates a crash, losing all unflushed data.
    fn crash(self) -> TestVolume {
        let TestRowStore { dir, store, writer } = self.rows;
        drop((store, writer));
        TestVolume { rows: TestRowStore::open_in(dir), ..self }
    }
    /// Returns the rows visible at `seq`, read in blocks of `bytes_max` from the oldest open snapshot.
    fn visible_at(&self, seq: u64, reverse: bool, bytes_max: u32) -> BTreeMap<Key, KeyVersion> {
        let (mut seen, mut start, mut end) = (BTreeMap::new(), Key::new(), None);
        loop {
            let asked = BlockRequest {
                start: start.clone(),
                end: end.clone(),
                from: self.low(),
                ..BlockRequest::default()
            };
            let block = self.rows.read(BlockRequest { reverse, bytes_max, ..asked });
            for row in block.rows.to_vec() {
                let version = row.versions.iter().find(|version| TestVolume::at(seq).sees(version.ver.txn));
                seen.extend(version.filter(|it| it.value.is_some()).map(|it| (row.key.clone(), it.ver)));
            }
            match (reverse, block.end) {
                (true, _) if !block.start.is_empty() => end = Some(block.start),
                (false, Some(next)) => start = next,
                _ => return seen,
            }
        }
    }
    fn assert_live_rows_match(&self) {
        assert_eq!(self.visible_at(self.seq, false, 1 << 20), self.live);
    }
    /// Counts the keys in the LSM tree, including tombstones but not the anchor key.
    fn stored_keys(&self) -> usize {
        self.rows.store.latest.range(&b"A"[..]..).count()
    }
    /// Runs the reclamation steps of five idle minutes.
    fn idle(&mut self, free_bytes: u64, delivered: &VersionVector) {
        let dir = tempfile::tempdir().expect("temp dir");
        let records = BulkPayloadStore::open(dir.path(), None, self.rows.store.budget()).expect("records");
        let (mut reclaimer, mut now) = (Reclaimer::default(), Instant::now());
        let end = now + Duration::from_secs(300);
        while now < end {
            let (low, delivered) = (self.low(), delivered.clone());
            let conditions = SpaceReclaimInputs {
                now,
                low,
                delivered,
                free_bytes,
                available_bytes: free_bytes,
                reserve_bytes: 4 << 20,
                has_shortage: false,
            };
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
    fn mark_dead(&mut self, table: char) {
        let prefix = name(table, 0).slice(..4);
        self.commit([node_core::dead_ranges::marker_key(&prefix)], Some(0));
        self.live.retain(|key, _| !key.starts_with(&prefix));
    }
    fn delete(&mut self, table: char) {
        self.commit((0..1024).map(|number| name(table, number)), None);
    }
}

#[test]
fn snapshots_stay_consistent_across_flushes_and_purges() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    volume.oldest_snapshot = Some(0);
    let mut truth = vec![BTreeMap::new()];
    for _ in 0..400 {
        let key = name('t', volume.below(4));
        let deletes = volume.live.contains_key(&key) && volume.below(3) > 0;
        volume.commit([key], (!deletes).then_some(8));
        truth.push(volume.live.clone());
        match volume.below(40) {
            0..10 => volume.flush(),
            10..13 => {
                volume.oldest_snapshot =
                    volume.oldest_snapshot.max(Some(volume.seq.saturating_sub(volume.below(12))))
            }
            13..15 => volume.purge(),
            15 => {
                volume.flush();
                volume = volume.crash();
            }
            _ => {}
        }
        let (reverse, bytes_max) = (volume.below(2) == 0, 1 + volume.below(60) as u32);
        for seq in volume.oldest_snapshot.unwrap_or(0)..=volume.seq {
            assert_eq!(
                volume.visible_at(seq, reverse, bytes_max),
                truth[seq as usize],
                "{seq} of {}",
                volume.seq
            );
        }
    }
}

#[test]
fn old_tombstones_are_removed_once_purging_is_active() {
    let mut volume = TestVolume::new(PurgeStage::Inactive);
    volume.commit((0..100).map(|number| name('t', number)), Some(8));
    volume.flush();
    volume.commit((1..100).map(|number| name('t', number)), None);
    volume.flush();
    let format = |volume: &TestVolume| {
        std::fs::read_to_string(volume.rows.dir.path().join(format_versions::ROWS_FORMAT_FILE))
    };
    for (stage, noted, kept) in [
        (PurgeStage::Inactive, "1\n", 100),
        (PurgeStage::Prepared, "2\n", 100),
        (PurgeStage::Active, "2\n", 1),
    ] {
        volume.rows.writer.advance_purge_stage(stage).expect("stage");
        volume = volume.crash();
        assert_eq!(
            (volume.rows.store.purge_stage(), format(&volume).expect("noted")),
            (stage, noted.to_owned())
        );
        let block = volume.rows.read(BlockRequest { from: volume.low(), ..read("", None) });
        assert_eq!((block.rows.to_vec().len(), block.purged), (kept, stage == PurgeStage::Active));
        volume.purge();
        assert_eq!(volume.stored_keys(), kept);
    }
    let volume = volume.crash();
    let older = volume.rows.store.read_block(&BlockRequest { from: TestVolume::at(1), ..read("", None) });
    assert!(matches!(older, Err(RowStoreError::SnapshotTooOld)), "{older:?}");
    assert_eq!(volume.rows.store.horizon(), TestVolume::at(2));
}

#[test]
fn purged_row_is_not_resurrected_from_the_journal() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    let ver = KeyVersion { height: Height(1), txn: id(0, 1) };
    volume.rows.writer.begin_copy(&TestVolume::at(1)).expect("begin");
    let versions = vec![RowVersion { ver, value: Some(key("copied")) }];
    volume
        .rows
        .writer
        .insert_copied_rows(&[RowVersions { key: name('t', 1), versions: versions.into() }])
        .expect("copy");
    volume.rows.writer.finish_copy(&TestVolume::at(1)).expect("end");
    assert_eq!(volume.rows.store.horizon(), TestVolume::at(1), "its source may have purged that far");
    (volume.seq, volume.live) = (1, [(name('t', 1), ver)].into());
    volume.commit([name('t', 1)], None);
    volume.flush();
    volume.purge();
    assert_eq!(volume.stored_keys(), 0);
    volume.crash().assert_live_rows_match();
}

#[test]
fn nodes_that_purged_at_different_times_have_the_same_live_rows() {
    let mut volumes = [PurgeStage::Active, PurgeStage::Active].map(TestVolume::new);
    for volume in &mut volumes {
        volume.commit([name('t', 1), name('t', 2)], Some(8));
        volume.commit([name('t', 1)], None);
        volume.flush();
        volume.oldest_snapshot = Some(2);
        volume.commit([name('t', 3)], Some(8));
    }
    volumes[0].purge();
    let range = |volume: &TestVolume, seq, live| {
        volume
            .rows
            .store
            .read_range_at(&Key::new(), None, &TestVolume::at(seq), usize::MAX, live)
            .expect("read")
    };
    assert_eq!(range(&volumes[0], 2, true).map(|rows| rows.len()), Some(1));
    assert_eq!(range(&volumes[0], 2, true), range(&volumes[1], 2, true));
    let newest = volumes[1].rows.read(BlockRequest { newest: true, ..read("", None) });
    assert_eq!(range(&volumes[0], 3, true), Some(newest.rows.to_vec()));
    assert_eq!(range(&volumes[0], 1, true), None, "the deleted row was there then");
    assert_eq!(range(&volumes[0], 2, false), None, "its tombstones are incomplete");
}

#[test]
fn a_row_whose_tombstone_was_dropped_before_it_stays_deleted_across_a_crash() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    volume.commit([name('a', 0), name('t', 1), name('t', 2), name('z', 0)], Some(8));
    volume.flush();
    volume.purge();
    volume.commit([name('t', 1), name('t', 2)], None);
    volume.flush();
    volume.rows.writer.purge_up_to(&TestVolume::at(2)).expect("horizon");
    volume.rows.writer.drop_files(None, &(name('t', 1)..=name('t', 2))).expect("drop");
    let uncovered = volume.rows.writer.read_latest(&name('t', 2)).expect("read");
    assert!(uncovered.is_some_and(|version| version.value.is_some()), "only the tombstones' file is gone");
    volume.assert_live_rows_match();
    let mut volume = volume.crash();
    volume.assert_live_rows_match();
    volume.commit([name('t', 1)], Some(8));
    volume.flush();
    assert_eq!(volume.stored_keys(), 3);
    volume.crash().assert_live_rows_match();
}

#[test]
fn idle_store_reclaims_the_space_of_deleted_rows() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    volume.load('t');
    volume.oldest_snapshot = Some(volume.seq);
    let loaded = volume.live.clone();
    volume.delete('t');
    volume.idle(u64::MAX / 4, &VersionVector::new());
    assert_eq!(volume.visible_at(volume.seq - 1, false, 1 << 20), loaded, "a snapshot still reads them");
    assert!(volume.rows.store.txn_record(id(0, 1)).expect("read").is_some(), "a peer may lack the record");
    volume.oldest_snapshot = None;
    volume.idle(u64::MAX / 4, &volume.low());
    assert_eq!(volume.stored_keys(), 0);
    let left = bytes_on_disk(&volume.rows.dir.path().join("keyspaces"));
    assert!(left < 6 << 20, "{left} bytes are left");
    volume.crash().assert_live_rows_match();
}

#[test]
fn store_without_space_to_compact_drops_garbage_only_files() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    volume.load('k');
    volume.load('t');
    volume.delete('t');
    volume.idle(2 << 20, &VersionVector::new());
    let left = bytes_on_disk(volume.rows.store.latest.path());
    assert!((16 << 20..18 << 20).contains(&left), "{left} bytes are left");
    volume.crash().assert_live_rows_match();
}

#[test]
fn dead_range_is_reclaimed_after_the_last_snapshot_that_reads_it() {
    for free_bytes in [u64::MAX / 4, 2 << 20] {
        let mut volume = TestVolume::new(PurgeStage::Active);
        volume.load('t');
        volume.load('u');
        volume.oldest_snapshot = Some(volume.seq);
        let loaded = volume.live.clone();
        volume.mark_dead('t');
        volume.idle(free_bytes, &VersionVector::new());
        volume = volume.crash();
        assert_eq!(volume.visible_at(volume.seq - 1, false, 1 << 20), loaded);
        assert_eq!(volume.rows.writer.capture_files().expect("backup").format, 2);
        volume.oldest_snapshot = None;
        volume.idle(free_bytes, &VersionVector::new());
        let left = bytes_on_disk(volume.rows.store.latest.path());
        assert!((16 << 20..18 << 20).contains(&left), "{left} bytes are left");
        assert_eq!(volume.rows.writer.capture_files().expect("backup").format, 3);
        volume.crash().assert_live_rows_match();
    }
}

#[test]
fn dropping_a_large_table_rewrites_no_other_rows() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    volume.load('s');
    volume.load('u');
    let live_files = volume.rows.writer.file_ranges(None);
    volume.load('t');
    volume.mark_dead('t');
    volume.idle(u64::MAX / 4, &VersionVector::new());
    let files = volume.rows.writer.file_ranges(None);
    assert!(live_files.iter().all(|file| files.contains(file)), "{files:?}");
    assert_eq!(volume.stored_keys(), 2 * 1024);
    volume.crash().assert_live_rows_match();
}

#[test]
fn dead_range_is_left_out_of_comparisons_and_copies() {
    let [mut purged, mut whole, mut copy] = [(); 3].map(|()| TestVolume::new(PurgeStage::Active));
    for volume in [&mut purged, &mut whole] {
        volume.commit(['s', 't', 'u'].map(|table| name(table, 1)), Some(8));
        volume.mark_dead('t');
        volume.flush();
    }
    purged.purge();
    let at = purged.low();
    copy.rows.writer.begin_copy(&at).expect("begin");
    let block = purged.rows.read(BlockRequest { newest: true, ..read("", None) });
    copy.rows.writer.insert_copied_rows(&block.rows.to_vec()).expect("copy");
    copy.rows.writer.finish_copy(&at).expect("finish");
    for volume in [purged.crash(), copy] {
        let store = &volume.rows.store;
        assert_eq!(volume.stored_keys(), 2);
        assert_eq!(store.read_range_at(&Key::new(), None, &at, 1 << 20, true).expect("read"), None);
        let (mut next, mut compared) = (Some(Key::new()), Vec::new());
        while let Some(start) = next {
            let block = store.read_block_to_compare(&start, 1 << 20).expect("read");
            let other = whole.rows.store.read_range_at(&block.start, block.end.as_ref(), &at, 1 << 20, true);
            assert_eq!(other.expect("read"), Some(block.rows.to_vec()));
            compared.extend(block.rows.to_vec().into_iter().map(|row| row.key));
            next = block.end;
        }
        assert!(compared.iter().eq(whole.live.keys()));
    }
}

#[test]
fn scan_restarts_if_a_range_dies_while_it_starts() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    volume.commit([name('t', 1)], Some(8));
    let (store, before_drop) = (volume.rows.store.clone(), volume.low());
    let started = store.with_stable_dead_ranges(|| {
        let scan = store.scan((&Key::new(), None), false, 1 << 20);
        if store.dead_ranges().is_empty() {
            volume.mark_dead('t');
            volume.flush();
            volume.purge();
        }
        scan
    });
    let (scan, dead) = started.expect("scan");
    assert!(dead.contains(name('t', 1).as_ref()));
    assert!(!before_drop.covers(&scan.complete_from));
}
