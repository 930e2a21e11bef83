//! Decides whether another instance's write into a locked range conflicts with a transaction.
//!
//! With the default setting, any such write does. With the lock server, such commits are routine: a transaction locks
//! a range, and then waits for the holder of a row in that range. Only an inserted key is then a conflict. An error
//! while reading the key counts as a conflict.

use node_core::cache::ReadView;
use node_core::ids::{Key, VersionVector, WriterSlot};

use super::txn::EngineTxn;

/// A committed write of a key in a gap lock.
#[derive(Debug)]
pub(super) struct GapWrite {
    pub(super) key: Key,
    pub(super) writer: WriterSlot,
    pub(super) is_deletion: bool,
}

impl EngineTxn {
    /// Returns the first of the writes, which are in commit order, that has inserted a key into a locked range.
    /// The snapshot `before` includes none of the writes.
    ///
    /// Updates and deletions do not count. The transaction locks each row that it finds in a range, and a
    /// later change of a locked row dooms the transaction anyway.
    pub(super) fn find_insert<'a>(
        &self,
        writes: &'a [GapWrite],
        before: &VersionVector,
    ) -> Option<&'a GapWrite> {
        let exists = |key: &Key, view| {
            let version = self.engine.read_point(self.read_context(), key, view).ok()?;
            Some(version.is_some_and(|version| version.value.is_some()))
        };
        let is_insert = |(position, write): &(usize, &GapWrite)| {
            // If a key was deleted and inserted again, the transaction may have found it absent in between.
            writes[..*position].iter().any(|earlier| earlier.is_deletion && earlier.key == write.key)
                || exists(&write.key, ReadView::Snapshot(before)) != Some(true)
                    && exists(&write.key, ReadView::Newest) != Some(false)
        };
        writes
            .iter()
            .enumerate()
            .filter(|(_, write)| !write.is_deletion)
            .find(is_insert)
            .map(|(_, write)| write)
    }
}
