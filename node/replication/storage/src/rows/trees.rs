//! Maps keys to the LSM trees that hold the newest versions (RFC 28). Each large index has a tree of its own, so
//! that compacting or dropping it touches no other rows. All other keys are in the *shared tree*.
//!
//! Invariant: a key is read only from the tree that the map names. The map is stored in the metadata, and changes
//! only after the rows are durable in their new tree. Rows that remain in the old tree are ignored.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use fjall::{Keyspace, Readable, Snapshot, UserKey, UserValue};
use node_core::ids::Key;
use node_core::wire::{DecodeError, RowVersion, Wire, WireReader, WireWriter};

use super::{META_INDEX_TREES, RowStore, RowStoreError, keys};

/// The name of an index tree's keyspace is this prefix and a number.
pub(super) const KEYSPACE_PREFIX: &str = "index-";

/// The start of an index's keys: the table ID and the index ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct IndexId([u8; 6]);

/// Identifies an index's own tree, or with `None` the shared tree.
pub(crate) type TreeId = Option<IndexId>;

impl IndexId {
    /// Returns the index of a key. The catalog (table 0) and the highest table IDs never leave the shared tree.
    pub(super) fn of(key: &[u8]) -> Option<IndexId> {
        key.first_chunk()
            .filter(|prefix: &&[u8; 6]| prefix[..4] != [0; 4] && prefix[0] != u8::MAX)
            .copied()
            .map(IndexId)
    }

    /// Returns the index's first key, and the first key after it.
    pub(super) fn bounds(self) -> (Key, Key) {
        let last =
            self.0.iter().rposition(|byte| *byte < u8::MAX).expect("the first byte is not the highest");
        (Key::copy_from_slice(&self.0), [&self.0[..last], &[self.0[last] + 1]].concat().into())
    }
}

/// A key and its newest version, in a list that is sorted by key. A row without a version is removed.
pub(super) type SortedRow<'a> = (&'a Key, Option<&'a RowVersion>);

/// Splits rows into parts that each belong to one index or to none. It reads only a few of the keys, because they are
/// scattered in memory.
pub(super) fn split_by_index<'a>(mut rows: &'a [SortedRow<'a>]) -> impl Iterator<Item = &'a [SortedRow<'a>]> {
    std::iter::from_fn(move || {
        let prefix = rows.first()?.0.get(..size_of::<IndexId>());
        let count = prefix.map_or(1, |prefix| rows.partition_point(|(key, _)| key.starts_with(prefix)));
        rows.split_off(..count)
    })
}

impl Wire for IndexId {
    fn put(&self, out: &mut WireWriter<'_>) {
        Key::copy_from_slice(&self.0).put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        IndexId::of(&<Key as Wire>::get(from)?).ok_or(DecodeError::Range { what: "an index" })
    }
}

/// The indexes that have their own tree.
pub(super) type IndexTrees = BTreeMap<IndexId, Keyspace>;

/// A key range of one tree that holds only garbage, while its files are being deleted.
#[derive(Clone, Debug)]
pub(super) struct DroppedRange {
    pub(super) tree: TreeId,
    pub(super) first: Key,
    pub(super) last: Key,
}

/// For the shared tree, the encoding is that of row format 2.
impl Wire for DroppedRange {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.first.put(out);
        self.last.put(out);
        self.tree.iter().for_each(|index| index.put(out));
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let (first, last) = Wire::get(from)?;
        let tree = if from.remaining() > 0 { Some(Wire::get(from)?) } else { None };
        Ok(DroppedRange { tree, first, last })
    }
}

/// A part of a key range that lies in one tree.
struct TreeRange {
    tree: TreeId,
    keyspace: Keyspace,
    start: Key,
    end: Option<Key>,
}

/// Iterates over the stored rows of a key range, across trees.
pub(super) struct StoredRows {
    snapshot: Snapshot,
    /// The parts that follow `current`, in scan order.
    parts: VecDeque<TreeRange>,
    current: Option<(TreeId, fjall::Iter)>,
    reverse: bool,
    /// These rows are garbage, even if their tombstones have already been removed.
    ignored: Option<DroppedRange>,
}

impl StoredRows {
    /// `snapshot` must have been taken while `trees` was locked.
    pub(super) fn new(
        (shared, trees): (&Keyspace, &IndexTrees),
        snapshot: Snapshot,
        (start, end): (&Key, Option<&Key>),
        reverse: bool,
        ignored: Option<DroppedRange>,
    ) -> StoredRows {
        let (mut parts, mut at) = (VecDeque::new(), start.clone());
        let mut add = |tree, keyspace: &Keyspace, start: &Key, to: Option<&Key>| {
            let end = end.into_iter().chain(to).min().cloned();
            if end.as_ref().is_none_or(|end| start < end) {
                parts.push_back(TreeRange { tree, keyspace: keyspace.clone(), start: start.clone(), end });
            }
        };
        let first = IndexId::of(start).map_or(Bound::Unbounded, Bound::Included);
        for (index, keyspace) in trees.range((first, Bound::Unbounded)) {
            let (from, to) = index.bounds();
            if end.is_some_and(|end| *end <= from) {
                break;
            }
            if at < to {
                add(None, shared, &at, Some(&from));
                add(Some(*index), keyspace, (&at).max(&from), Some(&to));
                at = to;
            }
        }
        add(None, shared, &at, None);
        if reverse {
            parts.make_contiguous().reverse();
        }
        StoredRows { snapshot, parts, current: None, reverse, ignored }
    }

    pub(super) fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    fn is_ignored(&self, tree: TreeId, key: &[u8]) -> bool {
        self.ignored.as_ref().is_some_and(|it| it.tree == tree && it.first[..] <= *key && *key <= it.last[..])
    }

    pub(super) fn next_row(&mut self) -> fjall::Result<Option<(UserKey, UserValue)>> {
        loop {
            if let Some((tree, rows)) = &mut self.current
                && let Some(guard) = if self.reverse { rows.next_back() } else { rows.next() }
            {
                let (tree, (key, value)) = (*tree, guard.into_inner()?);
                if self.is_ignored(tree, &key) {
                    continue;
                }
                return Ok(Some((key, value)));
            }
            self.current = None;
            let Some(TreeRange { tree, keyspace, start, end }) = self.parts.pop_front() else {
                return Ok(None);
            };
            // A range must seek in every SSTable that overlaps it, whereas a single key can use their Bloom filters.
            if end.as_ref().and_then(|end| end.strip_suffix(&[0])) == Some(&start[..])
                && node_core::storable::is_key_storable(&start)
            {
                match self.snapshot.get(&keyspace, &start)? {
                    Some(value) if !self.is_ignored(tree, &start) => {
                        return Ok(Some((start[..].into(), value)));
                    }
                    _ => continue,
                }
            }
            let range = keys::clamp_range(&start, end.as_deref());
            self.current = range.map(|range| (tree, self.snapshot.range::<&[u8], _>(&keyspace, range)));
        }
    }
}

impl RowStore {
    /// Calls `read` with the tree that holds a key. The key does not move to another tree meanwhile.
    pub(super) fn with_tree_of<T>(&self, key: &[u8], read: impl FnOnce(&Keyspace) -> T) -> T {
        let trees = self.index_trees.read();
        read(IndexId::of(key).and_then(|index| trees.get(&index)).unwrap_or(&self.latest))
    }

    pub(super) fn tree_id_of(&self, key: &[u8]) -> TreeId {
        IndexId::of(key).filter(|index| self.index_trees.read().contains_key(index))
    }

    /// Returns a tree, unless its index no longer has one.
    pub(super) fn tree(&self, tree: TreeId) -> Option<Keyspace> {
        tree.map_or_else(|| Some(self.latest.clone()), |index| self.index_trees.read().get(&index).cloned())
    }

    /// Returns the shared tree and those of the indexes.
    pub(super) fn row_trees(&self) -> Vec<(TreeId, Keyspace)> {
        let trees = self.index_trees.read();
        let own = trees.iter().map(|(index, keyspace)| (Some(*index), keyspace.clone()));
        [(None, self.latest.clone())].into_iter().chain(own).collect()
    }

    /// Returns the stored rows from `start` up to the exclusive `end`.
    pub(super) fn stored_rows(&self, start: &Key, end: Option<&Key>) -> StoredRows {
        let trees = self.index_trees.read();
        StoredRows::new((&self.latest, &trees), self.db.snapshot(), (start, end), false, None)
    }

    /// Returns every keyspace that was created for an index, whether or not one uses it now.
    pub(super) fn index_keyspaces(&self) -> Result<Vec<Keyspace>, RowStoreError> {
        let names = self.db.list_keyspace_names();
        names
            .iter()
            .filter(|name| name.starts_with(KEYSPACE_PREFIX))
            .map(|name| self.index_keyspace(name))
            .collect()
    }

    /// Opens or creates a keyspace for an index.
    pub(super) fn index_keyspace(&self, name: &str) -> Result<Keyspace, RowStoreError> {
        let (table_bytes, merged) = super::INDEX_TABLES;
        let options = || super::keyspace_options(super::SMALL_MEMTABLE_BYTES, table_bytes, merged);
        self.db.keyspace(name, options).map_err(self.store_error("open"))
    }

    pub(super) fn load_index_trees(&self) -> Result<(), RowStoreError> {
        let stored: Vec<(IndexId, String)> = self.read_meta(META_INDEX_TREES, "list of index trees")?;
        for (index, name) in stored {
            if !self.db.keyspace_exists(&name) {
                return Err(RowStoreError::MissingTree(name));
            }
            self.index_trees.write().insert(index, self.index_keyspace(&name)?);
        }
        Ok(())
    }
}
