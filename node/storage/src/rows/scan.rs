//! Rows of a range in order, from memory and from the store.

use bytes::Bytes;
use fjall::{Readable, Snapshot};
use node_core::ids::{Height, Key, TxnId, Vector, Ver};
use node_core::wire::{RowVersion, RowVersions};

use super::memory::{Chain, Part};
use super::{RowStore, RowsError, decode, keys};

/// A range being read.
pub(super) struct Scan<'a> {
    store: &'a RowStore,
    /// What the rows include.
    pub(super) at: Vector,
    pub(super) complete_from: Vector,
    /// See [`Part::border`].
    pub(super) border: Option<Key>,
    /// The store may have newer rows than that, and these count.
    copying: bool,
    /// See [`Part::dropping`].
    dropping: Option<(Key, Key)>,
    snapshot: Snapshot,
    reverse: bool,
    memory: std::iter::Peekable<std::vec::IntoIter<(Key, Chain)>>,
    stored: Option<fjall::Iter>,
    ahead: Option<(Key, RowVersion)>,
}

/// A row with what is known of it so far, newest first.
pub(super) struct Found {
    pub(super) key: Key,
    versions: Vec<RowVersion>,
}

impl Found {
    /// Its newest version.
    pub(super) fn version(&self) -> &RowVersion {
        &self.versions[0]
    }
    /// With its newest version alone.
    pub(super) fn newest(mut self) -> RowVersions {
        self.versions.truncate(1);
        RowVersions { key: self.key, versions: self.versions }
    }
}

impl RowStore {
    /// Reads a range; about so many bytes, if most of it is in memory.
    pub(super) fn scan(
        &self,
        (start, end): (&Key, Option<&Key>),
        reverse: bool,
        bytes_max: usize,
    ) -> Result<Scan<'_>, RowsError> {
        // An empty range must not begin behind its end.
        let end = end.map(|end| end.max(start).clone());
        let part = self.memory.part(&self.db, (start, end.as_ref()), reverse, bytes_max);
        let Part { at, complete_from, copying, dropping, snapshot, rows, border } = part;
        let (from, to) = match (&border, reverse) {
            (Some(border), false) => (start, Some(border)),
            (Some(border), true) => (border, end.as_ref()),
            (None, _) => (start, end.as_ref()),
        };
        let range = keys::range(from, to.map(|to| &to[..]));
        let stored = range.map(|range| snapshot.range::<&[u8], _>(&self.latest, range));
        let memory = rows.into_iter().peekable();
        let mut scan = Scan {
            store: self,
            at,
            complete_from,
            border,
            copying,
            dropping,
            snapshot,
            reverse,
            memory,
            stored,
            ahead: None,
        };
        scan.advance()?;
        Ok(scan)
    }
}

impl Scan<'_> {
    fn advance(&mut self) -> Result<(), RowsError> {
        let next = match &mut self.stored {
            Some(stored) if self.reverse => stored.next_back(),
            Some(stored) => stored.next(),
            None => None,
        };
        self.ahead = match next {
            Some(guard) => {
                let (key, value) = guard.into_inner().map_err(self.store.failed("read"))?;
                Some((Bytes::copy_from_slice(&key), decode("row", &value)?))
            }
            None => None,
        };
        Ok(())
    }
    /// The next row; `None` at the end, or at the border.
    pub(super) fn next_row(&mut self) -> Result<Option<Found>, RowsError> {
        loop {
            let first = match (self.memory.peek(), &self.ahead) {
                (None, None) => return Ok(None),
                (Some((key, _)), None) => key,
                (None, Some((key, _))) => key,
                (Some((a, _)), Some((b, _))) if self.reverse => a.max(b),
                (Some((a, _)), Some((b, _))) => a.min(b),
            };
            let key = first.clone();
            let mut versions = match self.memory.next_if(|(next, _)| *next == key) {
                Some((_, chain)) => chain.into_vec(),
                None => Vec::new(),
            };
            if let Some((_, stored)) = self.ahead.take_if(|(next, _)| *next == key) {
                if self.dropping.as_ref().is_some_and(|(first, last)| (first..=last).contains(&&key)) {
                    // Garbage, even if its tombstone has gone first.
                } else if self.copying || self.at.sees(stored.ver.txn) {
                    add(&mut versions, stored);
                } else if versions.is_empty() {
                    versions.extend(self.before(&key)?);
                }
                self.advance()?;
            }
            if !versions.is_empty() {
                return Ok(Some(Found { key, versions }));
            }
        }
    }
    /// Superseded versions of a row that are in the store, newest first, each with the transaction that superseded it.
    fn older(&self, key: &Key) -> impl Iterator<Item = Result<(TxnId, RowVersion), RowsError>> {
        let stored = self.snapshot.prefix(&self.store.history, keys::history_prefix(key));
        stored.map(move |guard| {
            let value = guard.value().map_err(self.store.failed("read"))?;
            decode("old row", &value)
        })
    }
    /// What a row was before a large transaction of which the store has a part.
    fn before(&self, key: &Key) -> Result<Option<RowVersion>, RowsError> {
        for older in self.older(key) {
            let (by, older) = older?;
            if self.at.sees(older.ver.txn) {
                return Ok(Some(if self.at.sees(by) { deletion(by, &older) } else { older }));
            }
        }
        Ok(None)
    }
    /// A row with its newest version and those older ones that a snapshot from `from` on may see.
    pub(super) fn versions(&self, found: Found, from: &Vector) -> Result<RowVersions, RowsError> {
        let Found { key, mut versions } = found;
        let mut seen = versions.iter().position(|version| from.sees(version.ver.txn));
        if seen.is_none() && versions.last().is_some_and(|oldest| oldest.ver.height > Height(1)) {
            for older in self.older(&key) {
                let (by, older) = older?;
                // For an older snapshot the successor may be missing for another reason: nobody was to read it any more.
                if from.covers(&self.complete_from)
                    && self.at.sees(by)
                    && versions.iter().all(|newer| newer.ver.txn != by)
                {
                    add(&mut versions, deletion(by, &older));
                    if from.sees(by) {
                        seen = Some(versions.len() - 1);
                        break;
                    }
                }
                let last = from.sees(older.ver.txn);
                add(&mut versions, older);
                if last {
                    seen = Some(versions.len() - 1);
                    break;
                }
            }
        }
        versions.truncate(seen.map_or(versions.len(), |seen| seen + 1));
        Ok(RowVersions { key, versions })
    }
}

/// The successor of a version, where that is not stored. It can only have been a tombstone: one that was purged, or that a
/// write on a floor replaced without looking for it.
fn deletion(by: TxnId, of: &RowVersion) -> RowVersion {
    RowVersion { ver: Ver { height: Height(of.ver.height.0 + 1), txn: by }, value: None }
}

/// Adds an older version, or one that is there already, or, while rows are copied, a newer one.
fn add(versions: &mut Vec<RowVersion>, version: RowVersion) {
    let place =
        versions.iter().position(|have| have.ver.height <= version.ver.height).unwrap_or(versions.len());
    if versions.get(place).is_none_or(|have| have.ver.height != version.ver.height) {
        versions.insert(place, version);
    }
}
