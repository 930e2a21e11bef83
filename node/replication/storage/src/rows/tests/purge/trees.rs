//! Tests of the trees of large indexes.

use super::*;
use crate::rows::trees::{IndexId, TreeId};

/// Returns a key of a table's only index.
pub(super) fn row(table: char, number: u64) -> Key {
    key(&format!("{table}0000-{number:08}"))
}

pub(super) fn tree_of(table: char) -> TreeId {
    IndexId::of(&row(table, 0))
}

impl TestVolume {
    fn with_trees() -> TestVolume {
        let mut volume = TestVolume::new(PurgeStage::Active);
        volume.rows.writer.allow_index_trees();
        volume
    }
    /// Writes 1 MiB, in flushes so small that the index gets no tree before it has rows to move.
    fn write_part(&mut self, table: char, part: u64) {
        for first in (256 * part..256 * part + 256).step_by(64) {
            self.commit((first..first + 64).map(|number| row(table, number)), Some(4 << 10));
            self.flush();
        }
    }
    fn load_index(&mut self, table: char) {
        (0..8).for_each(|part| self.write_part(table, part));
    }
    pub(super) fn trees(&self) -> Vec<TreeId> {
        self.rows.store.row_trees().into_iter().map(|(tree, _)| tree).collect()
    }
    fn file_ids(&self, tree: TreeId) -> Vec<std::ffi::OsString> {
        let dir = self.rows.store.tree(tree).expect("the tree exists").path().join("tables");
        let mut names: Vec<_> =
            std::fs::read_dir(dir).expect("a directory").flatten().map(|it| it.file_name()).collect();
        names.sort();
        names
    }
}

#[test]
fn only_large_indexes_get_a_tree_and_only_once_trees_are_allowed() {
    let mut volume = TestVolume::new(PurgeStage::Active);
    volume.load_index('m');
    assert_eq!((volume.trees(), volume.rows.writer.capture_files().expect("backup").format), (vec![None], 2));
    volume.rows.writer.allow_index_trees();
    volume.commit((0..1_000).map(|table| key(&format!("a{table:03}--row"))), Some(1 << 10));
    volume.commit([row('z', 1)], Some(8));
    (8..11).for_each(|part| volume.write_part('m', part));
    assert_eq!(volume.trees(), [None, tree_of('m')]);
    assert_eq!(volume.rows.writer.capture_files().expect("backup").format, 4);
    let volume = volume.crash();
    assert_eq!(volume.trees(), [None, tree_of('m')]);
    for reverse in [false, true] {
        assert_eq!(volume.visible_at(volume.seq, reverse, 100_000), volume.live);
    }
}

#[test]
fn indexes_that_are_being_loaded_never_enter_the_shared_tree_while_there_are_few_trees() {
    let mut volume = TestVolume::with_trees();
    let load = |volume: &mut TestVolume, table| {
        volume.commit((0..100).map(|number| row(table, number)).chain([key("b"), key("zz")]), Some(4 << 10));
        volume.flush();
    };
    ('A'..='Z').chain('c'..='h').for_each(|table| load(&mut volume, table));
    assert_eq!(volume.trees().len(), 1 + 32);
    assert!(volume.rows.store.latest.disk_space() < 400 << 10);
    load(&mut volume, 'x');
    assert_eq!(volume.trees().len(), 1 + 32);
    volume.crash().assert_live_rows_match();
}

#[test]
fn dropped_index_loses_its_files_and_no_other_file_changes() {
    let mut volume = TestVolume::with_trees();
    volume.load_index('s');
    volume.load_index('t');
    volume.idle(u64::MAX / 4, &volume.low());
    let (files, bytes) = (volume.file_ids(tree_of('s')), bytes_on_disk(volume.rows.dir.path()));
    volume.oldest_snapshot = Some(volume.seq);
    let loaded = volume.live.clone();
    volume.mark_dead('t');
    volume.idle(u64::MAX / 4, &volume.low());
    assert_eq!(volume.visible_at(volume.seq - 1, false, 1 << 20), loaded, "a snapshot still reads it");
    volume.oldest_snapshot = None;
    volume.idle(u64::MAX / 4, &volume.low());
    assert_eq!((volume.trees(), volume.file_ids(tree_of('s'))), (vec![None, tree_of('s')], files));
    assert!(bytes_on_disk(volume.rows.dir.path()) < bytes - (7 << 20));
    // The next index uses the emptied keyspace.
    volume.load_index('u');
    assert_eq!(volume.rows.store.index_keyspaces().expect("keyspaces").len(), 2);
    volume.crash().assert_live_rows_match();
}

#[test]
fn index_that_has_shrunk_returns_to_the_shared_tree() {
    let mut volume = TestVolume::with_trees();
    volume.load_index('t');
    volume.commit((3..2_048).map(|number| row('t', number)), None);
    volume.idle(u64::MAX / 4, &volume.low());
    assert_eq!((volume.trees(), volume.live.len()), (vec![None], 3));
    volume.crash().assert_live_rows_match();
}

#[test]
fn backups_and_copies_have_the_rows_of_all_trees() {
    let mut volume = TestVolume::with_trees();
    volume.commit([row('a', 1), row('z', 1)], Some(8));
    volume.load_index('t');
    let dir = tempfile::tempdir().expect("temp dir");
    write_files(&volume.rows.writer.capture_files().expect("backup"), dir.path());
    let restored = TestVolume { rows: TestRowStore::open_in(dir), live: volume.live.clone(), ..volume };
    restored.assert_live_rows_match();

    let (mut copy, at) = (TestVolume::with_trees(), restored.low());
    copy.load_index('x');
    copy.rows.writer.begin_copy(&at).expect("begin");
    let mut next = Some(Key::new());
    while let Some(start) = next {
        let block = restored.rows.read(BlockRequest { start, newest: true, ..read("", None) });
        copy.rows.writer.insert_copied_rows(&block.rows.to_vec()).expect("copy");
        next = block.end;
    }
    copy.rows.writer.finish_copy(&at).expect("finish");
    TestVolume { rows: copy.rows, ..restored }.crash().assert_live_rows_match();
}

#[test]
fn snapshots_stay_consistent_while_indexes_change_trees() {
    let (mut volume, mut most_trees) = (TestVolume::with_trees(), 0);
    for _ in 0..60 {
        volume.oldest_snapshot = Some(volume.seq);
        let (before, table) = (volume.live.clone(), ['s', 't'][volume.below(2) as usize]);
        let first = volume.below(200);
        let keys: Vec<Key> = match volume.below(3) {
            0 => volume.live.keys().filter(|key| key[0] == table as u8).skip(2).cloned().collect(),
            _ => (first..first + 300).map(|number| row(table, number)).collect(),
        };
        let bytes = (keys.len() == 300).then_some(8 << 10);
        volume.commit(keys, bytes);
        match volume.below(4) {
            0 => volume.idle(u64::MAX / 4, &volume.low()),
            1 => {
                volume.flush();
                volume = volume.crash();
                volume.rows.writer.allow_index_trees();
            }
            _ => {}
        }
        most_trees = most_trees.max(volume.trees().len());
        let reverse = volume.below(2) == 0;
        assert_eq!(volume.visible_at(volume.seq - 1, reverse, 1 << 20), before);
        volume.assert_live_rows_match();
    }
    assert_eq!(most_trees, 3);
}
