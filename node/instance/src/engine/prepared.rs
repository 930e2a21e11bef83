//! Transactions that are prepared (XA), in single-master mode: what they change lies as rows of a hidden table until they are
//! committed or rolled back, and what they have locked stays locked.
//!
//! The rows are the transaction. Committing it writes what they say and deletes them, in one transaction; of the prepared one
//! itself only the locks are kept. A new writer locks again what the rows name before anybody else gets a lock from it.
//!
//! A multi-master cluster prepares nothing, but it can be a clone of a volume with prepared transactions. Then every instance
//! takes their locks, and releases them when it finds that another instance has ended the transaction.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::{BufMut, Bytes, BytesMut};
use node_core::ids::Key;
use node_core::locks::{LockMode, Owner};
use node_core::quorum::Mode;
use node_core::storable::KEY_BYTES_MAX;
use node_locks::Mutex;
use node_sql::store::{HIDDEN_COUNTER, KeyRange, ReadMode, StoreError, StoreTxn, TxnOptions};

use super::is_catalog;
use super::store::EngineStore;
use super::txn::EngineTxn;
use super::waits::Cell;

/// The hidden table has a number that no other gets. Its one index has the names, the other the changes by name and key.
const NAMES: [u8; 6] = [0xff, 0xff, 0xff, 0xfe, 0, 1];
const CHANGES: [u8; 6] = [0xff, 0xff, 0xff, 0xfe, 0, 2];
/// What is to become of a key; a value follows if it is written.
const DELETED: u8 = 0;
const WRITTEN: u8 = 1;
/// It has only to stay as it is: the definition of a table.
const LOCKED: u8 = 2;
/// Not a key but the number of a counter, and its value: the next writer must not give out what is prepared with.
const COUNTED: u8 = 3;
/// A key that has no room behind the name: its length, itself and what is to become of it follow. Its row has a number in the
/// place of it, behind that of a table that there is not.
const LONG: u8 = 4;
const NO_TABLE: [u8; 4] = [u8::MAX; 4];

/// The locks of a prepared transaction.
#[derive(Debug)]
struct Locks {
    whose: (Owner, Arc<Cell>),
    /// It may have been committed or rolled back: the answer has not come.
    ended: bool,
}

/// The locks of all prepared transactions.
#[derive(Debug, Default)]
pub(super) struct Prepared {
    /// For which term of this instance as writer they are complete.
    term: AtomicU64,
    /// Multi-master: some are locked here, and another instance may end them at any time.
    inherited: AtomicBool,
    /// The first lock of all: it is held while the rows are read, so that both say the same.
    locked: Mutex<HashMap<Bytes, Locks>>,
}

fn name_key(name: &[u8]) -> Key {
    [&NAMES[..], name].concat().into()
}

/// Names are short, see `node_sql::xa`.
fn changes_prefix(name: &[u8]) -> Vec<u8> {
    [&CHANGES[..], &[name.len() as u8], name].concat()
}

/// Everything that begins so. No prefix in here is at the end of all keys.
fn beginning_with(mut prefix: Vec<u8>) -> KeyRange {
    let start = Key::copy_from_slice(&prefix);
    while prefix.last() == Some(&u8::MAX) {
        prefix.pop();
    }
    if let Some(last) = prefix.last_mut() {
        *last += 1;
    }
    KeyRange { start, end: Some(prefix.into()) }
}

/// See [`LONG`].
fn long_key(change: &Bytes) -> Option<(Key, Bytes)> {
    let rest = change.strip_prefix(&[LONG])?;
    let end = 3 + usize::from(u16::from_be_bytes(*rest.first_chunk()?));
    (end <= change.len()).then(|| (change.slice(3..end), change.slice(end..)))
}

/// The rows that say what a prepared transaction does.
struct Changes {
    prefix: Vec<u8>,
    long: u32,
}

impl Changes {
    fn row(&mut self, key: &Key, change: Bytes) -> (Key, Bytes) {
        if self.prefix.len() + key.len() <= KEY_BYTES_MAX {
            return ([&self.prefix[..], key].concat().into(), change);
        }
        self.long += 1;
        let length = u16::try_from(key.len()).expect("the store takes no longer key").to_be_bytes();
        let row = [&self.prefix[..], &NO_TABLE, &self.long.to_be_bytes()].concat();
        (row.into(), [&[LONG], &length[..], key, &change].concat().into())
    }
}

impl EngineTxn {
    fn scan_all(&mut self, prefix: Vec<u8>) -> Result<Vec<(Key, Bytes)>, StoreError> {
        self.scan(&beginning_with(prefix), false, usize::MAX, ReadMode::Present)
    }

    fn prepared_names(&mut self) -> Result<Vec<Bytes>, StoreError> {
        let rows = self.scan_all(NAMES.to_vec())?;
        Ok(rows.into_iter().map(|(key, _)| key.slice(NAMES.len()..)).collect())
    }

    /// What a prepared transaction does to each key: that, and the row that says so.
    fn prepared_changes(&mut self, name: &[u8]) -> Result<Vec<(Key, Bytes, Key)>, StoreError> {
        let prefix = changes_prefix(name);
        let length = prefix.len();
        let rows = self.scan_all(prefix)?;
        let told = |(row, change): (Key, Bytes)| match long_key(&change) {
            Some((key, change)) => (key, change, row),
            None => (row.slice(length..), change, row),
        };
        Ok(rows.into_iter().map(told).collect())
    }

    /// Whether what is prepared has its locks; a new writer has to see to it before it grants the first one.
    pub(super) fn knows_prepared(&self) -> bool {
        let term = self.engine.term.load(Ordering::Acquire);
        let prepared = &self.engine.prepared;
        prepared.term.load(Ordering::Acquire) == term && !prepared.inherited.load(Ordering::Acquire)
    }

    pub(super) fn lock_prepared(&mut self) -> Result<(), StoreError> {
        let engine = self.engine.clone();
        let mut locked = engine.prepared.locked.lock();
        if self.knows_prepared() {
            return Ok(());
        }
        let term = engine.term.load(Ordering::Acquire);
        let multi_master = engine.config.mode == Mode::MultiMaster;
        let another = || EngineTxn::new(engine.clone(), self.volume.clone(), self.options.clone());
        let mut reader = another();
        let names = reader.prepared_names()?;
        // A single writer's locks are those of an earlier term.
        let outdated = locked.extract_if(|name, _| !multi_master || !names.contains(name));
        outdated.for_each(|(_, locks)| engine.waits.release(locks.whose.0));
        engine.prepared.inherited.store(multi_master && !names.is_empty(), Ordering::Release);
        if engine.prepared.term.load(Ordering::Acquire) == term {
            return Ok(());
        }
        for name in names {
            if locked.contains_key(&name) {
                continue;
            }
            let mut txn = another();
            for (key, change, _) in reader.prepared_changes(&name)? {
                if let ([COUNTED, value @ ..], Ok(counter)) = (&change[..], key[..].try_into()) {
                    let value = value.try_into().map_or(0, u64::from_be_bytes);
                    engine.sequences.at_least(u32::from_be_bytes(counter), value);
                    continue;
                }
                let mode = match change.first() {
                    Some(&WRITTEN) => LockMode::Insert,
                    Some(&LOCKED) => LockMode::Shared,
                    _ => LockMode::Exclusive,
                };
                txn.acquire(&key, mode, txn.options.lock_wait)?;
            }
            locked.insert(name, txn.keep_locks(false));
        }
        engine.prepared.term.store(term, Ordering::Release);
        Ok(())
    }

    /// Lets the locks outlive the transaction.
    fn keep_locks(&mut self, ended: bool) -> Locks {
        let whose = self.owner.take().unwrap_or_else(|| self.engine.waits.register(self.options.connection));
        Locks { whose, ended }
    }

    pub(super) fn prepare_as(&mut self, name: &[u8]) -> Result<(), StoreError> {
        self.alive()?;
        self.before_lock()?;
        // That it is prepared is written down also for one that only reads.
        let options = TxnOptions { read_only: false, ..self.options.clone() };
        let mut rows = EngineTxn::new(self.engine.clone(), self.volume.clone(), options);
        rows.put(name_key(name), Bytes::new())?;
        let mut changes = Changes { prefix: changes_prefix(name), long: 0 };
        let mut say = |key: &Key, change: Bytes| {
            let (row, change) = changes.row(key, change);
            rows.put(row, change)
        };
        for (key, value) in self.overlay.range(&[], None) {
            let change = match value {
                None => Bytes::from_static(&[DELETED]),
                Some(value) => {
                    let mut change = BytesMut::with_capacity(1 + value.len());
                    change.put_u8(WRITTEN);
                    change.put_slice(value);
                    change.freeze()
                }
            };
            say(key, change)?;
        }
        for key in self.held.keys().filter(|key| is_catalog(key) && self.overlay.get(key).is_none()) {
            say(key, Bytes::from_static(&[LOCKED]))?;
        }
        let mut tables: Vec<[u8; 4]> =
            self.overlay.range(&[], None).filter_map(|(key, _)| key.first_chunk().copied()).collect();
        tables.dedup();
        for table in tables.into_iter().map(u32::from_be_bytes) {
            for counter in [table, table | HIDDEN_COUNTER] {
                let Some(last) = self.engine.sequences.last(counter) else { continue };
                let value = [&[COUNTED], &last.to_be_bytes()[..]].concat();
                say(&Key::copy_from_slice(&counter.to_be_bytes()), value.into())?;
            }
        }
        let outcome = rows.try_commit();
        // If that is not known, it may be there.
        if matches!(outcome, Ok(()) | Err(StoreError::OutcomeUnknown { .. })) {
            let locks = self.keep_locks(false);
            self.engine.prepared.locked.lock().insert(Bytes::copy_from_slice(name), locks);
        }
        outcome
    }

    /// Does what the rows say, or not, and deletes them. False: there are none.
    fn end_prepared(&mut self, name: &[u8], commit: bool) -> Result<bool, StoreError> {
        let marker = name_key(name);
        if self.get(&marker, ReadMode::Present)?.is_none() {
            return Ok(false);
        }
        for (key, change, row) in self.prepared_changes(name)? {
            match change.first() {
                Some(&WRITTEN) if commit => self.write(key, Some(change.slice(1..)), LockMode::Exclusive)?,
                Some(&DELETED) if commit => self.delete(key)?,
                _ => {}
            }
            self.delete(row)?;
        }
        self.delete(marker)?;
        self.try_commit().map(|()| true)
    }
}

impl EngineStore {
    /// See [`node_sql::store::Store::prepared`].
    pub(super) fn prepared_names(&self, options: TxnOptions) -> Result<Vec<Bytes>, StoreError> {
        let mut txn = self.txn(options);
        let mut locked = self.engine.prepared.locked.lock();
        let mut names = txn.prepared_names()?;
        let over = locked.extract_if(|name, locks| locks.ended && !names.contains(name));
        over.for_each(|(_, locks)| self.engine.waits.release(locks.whose.0));
        // Of the others nobody knows whether they are prepared: whoever asks has to end them.
        let unsure: Vec<Bytes> = locked.keys().filter(|name| !names.contains(name)).cloned().collect();
        names.extend(unsure);
        Ok(names)
    }

    /// See [`node_sql::store::Store::end_prepared`].
    pub(super) fn end_prepared_as(
        &self,
        name: &[u8],
        commit: bool,
        options: TxnOptions,
    ) -> Result<bool, StoreError> {
        let mut txn = self.txn(options);
        txn.before_lock()?;
        let prepared = &self.engine.prepared;
        let Some(locks) = prepared.locked.lock().remove(name) else { return Ok(false) };
        txn.owner = Some(locks.whose);
        let ended = txn.end_prepared(name, commit);
        if let Err(error) = &ended {
            if txn.owner.is_some() {
                let locks = txn.keep_locks(matches!(error, StoreError::OutcomeUnknown { .. }));
                prepared.locked.lock().insert(Bytes::copy_from_slice(name), locks);
            } else {
                // They went with the transaction, and have to be had again before anybody else gets them.
                prepared.term.store(0, Ordering::Release);
            }
        }
        ended
    }
}

#[cfg(test)]
mod tests {
    use super::super::reads::successor;
    use super::*;

    #[test]
    fn the_changes_of_one_name_are_not_those_of_a_longer_one() {
        let range = beginning_with(changes_prefix(b"ab"));
        let within = |name: &[u8]| {
            let key = Key::from([&changes_prefix(name)[..], b"key"].concat());
            range.start <= key && range.end.as_ref().is_some_and(|end| key < *end)
        };
        assert!(within(b"ab") && !within(b"a") && !within(b"abc") && !within(b"ac"));
        let last = beginning_with(changes_prefix(&[0xff, 0xff]));
        assert!(last.end.is_some_and(|end| end > successor(&last.start)));
    }
}
