//! Tests of failed file operations, of power losses, and of work that does not fit on the disk.

use std::collections::BTreeSet;

use fjall::AbstractTree;
use rustix::io::Errno;

use super::trees::{row, tree_of};
use super::*;
use crate::disk_budget::DiskClaim;
use crate::rows::tests::faulty_disk::FaultyDisk;

type WriterStep = fn(&mut RowWriter, &VersionVector) -> Result<(), RowStoreError>;

impl TestVolume {
    fn on_faulty_disk(records_crashes: bool) -> (TestVolume, FaultyDisk) {
        let dir = tempfile::tempdir().expect("temp dir");
        let disk = FaultyDisk::attach(dir.path(), records_crashes);
        (TestVolume::with_rows(TestRowStore::open_in(dir), PurgeStage::Active), disk)
    }

    /// Reopens the row store as the applier does after a failed write.
    fn reopen_without_worker(self) -> TestVolume {
        let TestRowStore { dir, store, writer } = self.rows;
        let (memtable, budget) = (store.memtable.clone(), store.budget());
        drop((store, writer));
        let store = RowStore::open_with_memtable(dir.path(), Some(memtable), budget, false).expect("reopen");
        let writer = RowWriter::new(store.clone()).expect("reopen");
        TestVolume { rows: TestRowStore { dir, store, writer }, ..self }
    }

    /// Applies the transactions that are not durable, as the accept log's replay does.
    fn replay(mut self) -> TestVolume {
        self.rows.writer.apply(&self.log, &self.low());
        self
    }

    /// Ignores the rows of a dropped table, of which a snapshot may find any.
    fn assert_no_row_is_lost(&self) {
        let mut dead = node_core::dead_ranges::DeadRanges::default();
        self.live.keys().for_each(|key| dead.add(key));
        let mut visible = self.visible_at(self.seq, false, 1 << 20);
        visible.retain(|key, _| !dead.contains(key));
        assert_eq!(visible, self.live);
    }

    fn assert_no_unfinished_files(&self) {
        let used: BTreeSet<PathBuf> =
            self.rows.store.sstable_files().into_iter().map(|(path, _)| path).collect();
        for keyspace in self.rows.store.keyspaces() {
            let files = std::fs::read_dir(keyspace.path().join("tables")).expect("a directory").flatten();
            files.for_each(|file| assert!(used.contains(&file.path()), "{file:?} is unused"));
        }
    }

    /// Claims the whole disk, or releases the claim.
    fn set_disk_full(&self, is_full: bool) {
        self.rows.store.budget.set_claim(DiskClaim::Uploads, if is_full { u64::MAX } else { 0 });
    }
}

/// Moves an index to its own tree and back, and drops another. `run` performs each step that writes files.
fn move_indexes(
    mut volume: TestVolume,
    mut run: impl FnMut(TestVolume, WriterStep) -> TestVolume,
) -> TestVolume {
    let flush: WriterStep = |writer, low| {
        writer.allow_index_trees();
        writer.apply(&[], low);
        writer.persist()
    };
    let reclaim: WriterStep = |writer, low| {
        writer.apply(&[], low);
        writer.delete_obsolete_versions()?;
        writer.raise_horizon(low)?;
        writer.compact_rows(tree_of('t'))?;
        writer.await_compaction()?;
        writer.release_trees()?;
        writer.delete_unused_files()
    };
    volume.commit(
        ['a', 't', 'u', 'z'].into_iter().flat_map(|table| (0..8).map(move |n| row(table, n))),
        Some(64),
    );
    volume = run(volume, flush);
    volume.oldest_snapshot = Some(volume.seq);
    volume.commit(
        ['t', 'u'].into_iter().flat_map(|table| (6..10).map(move |n| row(table, n))),
        Some(513 << 10),
    );
    volume = run(volume, flush);
    assert_eq!(volume.trees(), [None, tree_of('t'), tree_of('u')]);
    volume.oldest_snapshot = None;
    volume.commit((4..10).map(|number| row('t', number)), None);
    volume.commit([node_core::dead_ranges::marker_key(&row('u', 0)[..4])], Some(0));
    volume.live.retain(|key, _| key[0] != b'u');
    volume = run(volume, flush);
    volume = run(volume, reclaim);
    assert_eq!(volume.trees(), [None]);
    volume
}

#[test]
fn power_loss_after_any_sync_loses_no_row_while_indexes_change_trees() {
    let (volume, disk) = TestVolume::on_faulty_disk(true);
    disk.take_crash_images();
    let mut crashes = 0;
    move_indexes(volume, |mut volume, step| {
        let (low, durable) = (volume.low(), volume.rows.writer.durable().clone());
        step(&mut volume.rows.writer, &low).expect("no operation fails");
        for image in disk.take_crash_images() {
            let dir = tempfile::tempdir().expect("temp dir");
            let _unsynced = FaultyDisk::attach(dir.path(), false);
            image.write_to(dir.path());
            let (rows, live, log) = (TestRowStore::open_in(dir), volume.live.clone(), volume.log.clone());
            assert!(rows.writer.durable().covers(&durable), "a finished flush is lost");
            let mut restarted = TestVolume { rows, live, log, oldest_snapshot: None, ..volume }.replay();
            restarted.assert_no_row_is_lost();
            restarted.flush();
            restarted.rows.writer.release_trees().expect("release");
            restarted.assert_no_row_is_lost();
            crashes += 1;
        }
        volume
    });
    assert!(crashes > 50, "only {crashes} crashes were simulated");
}

/// Makes each write and sync of [`move_indexes`] fail in turn.
fn fail_each_operation(errno: Errno, recover: fn(TestVolume, RowStoreError) -> TestVolume) {
    for operation in 0.. {
        let (volume, disk) = TestVolume::on_faulty_disk(false);
        disk.fail_after(operation, errno);
        let volume = move_indexes(volume, |mut volume, step| {
            let low = volume.low();
            if let Err(error) = step(&mut volume.rows.writer, &low) {
                volume.assert_no_row_is_lost();
                volume = recover(volume, error);
                step(&mut volume.rows.writer, &low).expect("the step succeeds when it is repeated");
                volume.assert_no_row_is_lost();
            }
            volume
        });
        let has_failed = disk.cancel_failure();
        volume.crash().assert_no_row_is_lost();
        if !has_failed {
            return assert!(operation > 50, "only {operation} operations were intercepted");
        }
    }
}

#[test]
fn full_disk_at_any_operation_keeps_rows_readable_and_leaves_no_unfinished_file() {
    fail_each_operation(Errno::NOSPC, |volume, error| {
        assert!(error.is_disk_full() || error.is_poisoned(), "{error:?}");
        let volume = volume.reopen_without_worker();
        volume.assert_no_unfinished_files();
        volume
    });
}

#[test]
fn io_error_at_any_operation_loses_no_row_after_a_restart() {
    fail_each_operation(Errno::IO, |volume, error| {
        assert!(!error.is_disk_full() && !error.is_corruption(), "{error:?}");
        volume.crash().replay()
    });
}

#[test]
fn compaction_that_does_not_fit_waits_for_space() {
    let (mut volume, _disk) = TestVolume::on_faulty_disk(false);
    volume.set_disk_full(true);
    for file in 0..70 {
        volume.commit([name('t', file), name('t', 1_000 + file)], Some(8 << 10));
        volume.flush();
        // fjall's worker thread must not see later files when it handles this one.
        volume.rows.store.meta.rotate_memtable_and_wait().expect("flush");
    }
    let runs = |volume: &TestVolume| volume.rows.store.latest.tree.l0_run_count();
    assert!(!volume.rows.writer.resume_compaction().expect("no error"));
    assert!(runs(&volume) >= 69 && volume.rows.store.budget.is_compaction_overdue());

    // One that starts nevertheless ends before it takes claimed space.
    volume.rows.writer.compact_rows(None).expect("compaction begins");
    assert!(volume.rows.writer.await_compaction().expect_err("it does not fit").is_disk_full());
    let mut volume = volume.reopen_without_worker();
    volume.assert_no_unfinished_files();
    assert!(!volume.rows.writer.can_resume_worker());

    volume.set_disk_full(false);
    while volume.rows.writer.resume_compaction().expect("no error") {
        volume.rows.writer.await_compaction().expect("it fits");
    }
    assert!(runs(&volume) == 0 && !volume.rows.store.budget.is_compaction_overdue());
    assert!(volume.rows.writer.can_resume_worker());
    let files = std::fs::read_dir(volume.rows.store.latest.path().join("tables")).expect("a directory");
    assert_eq!(files.count(), 1, "the merged files are deleted");
    volume.assert_live_rows_match();
}

#[test]
fn old_versions_that_do_not_fit_expire_their_snapshots() {
    let (mut volume, _disk) = TestVolume::on_faulty_disk(false);
    volume.commit((0..4).map(|number| name('t', number)), Some(1 << 20));
    volume.flush();
    volume.oldest_snapshot = Some(volume.seq);
    volume.set_disk_full(true);
    volume.commit([name('t', 0)], None);
    volume.flush();
    let mut volume = volume.crash();
    let old = BlockRequest { from: volume.low(), ..read("", None) };
    assert!(matches!(volume.rows.store.read_block(&old), Err(RowStoreError::SnapshotTooOld)));
    assert_eq!(volume.rows.store.history.disk_space(), 0);
    volume.oldest_snapshot = None;
    volume.assert_live_rows_match();
}

#[test]
fn interrupted_huge_transaction_is_not_stored_twice() {
    let (mut volume, _disk) = TestVolume::on_faulty_disk(false);
    volume.commit((0..64).map(|number| name('t', number)), Some(16 << 10));
    let ChangeFeedItem::Commit(txn) = volume.log[0].clone() else { panic!("a commit") };
    for _ in 0..2 {
        volume = volume.crash();
        let mut writes = txn.writes.clone();
        let mut next_batch = || Ok(std::mem::take(&mut writes));
        volume.rows.writer.write_to_sstables(txn.id, &mut Key::new(), &mut next_batch).expect("written");
    }
    assert_eq!((volume.stored_keys(), volume.rows.store.latest.table_count()), (64, 1));
}

#[test]
fn rows_that_a_huge_transaction_has_replaced_without_history_are_not_read_as_missing() {
    let (mut volume, _disk) = TestVolume::on_faulty_disk(false);
    volume.commit([name('t', 0)], Some(1 << 20));
    volume.flush();
    volume.commit([name('t', 0)], None);
    let ChangeFeedItem::Commit(txn) = volume.log[1].clone() else { panic!("a commit") };
    volume = volume.crash();
    volume.set_disk_full(true);
    let mut writes = txn.writes.clone();
    let mut next_batch = || Ok(std::mem::take(&mut writes));
    volume.rows.writer.write_to_sstables(txn.id, &mut Key::new(), &mut next_batch).expect("written");
    let compared =
        |volume: &TestVolume| volume.rows.store.read_block_to_compare(&Key::new(), 1 << 20).map(drop);
    assert!(matches!(compared(&volume), Err(RowStoreError::SnapshotTooOld)));
    volume = volume.crash();
    assert!(matches!(compared(&volume), Err(RowStoreError::SnapshotTooOld)));
    assert!(compared(&volume.replay()).is_ok());
}
