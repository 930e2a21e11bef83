//! Prepared (XA) transactions in single-master mode. Their writes are stored as rows of a hidden table, and
//! their locks stay held, until they are committed or rolled back.
//!
//! Those rows are the durable state; only the locks are kept in memory. Committing applies the stored writes
//! and deletes the rows in one transaction. A new writer reacquires the locks before it grants any other
//! lock.
//!
//! A multi-master cluster cannot prepare transactions, but it can be a clone of a volume that has some. Every
//! instance then takes their locks, and releases them when it finds that another instance has ended the
//! transaction.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::{BufMut, Bytes, BytesMut};
use node_binlog::{Journal, TransactionHeader};
use node_core::ids::Key;
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::locks::{LockMode, LockOwner};
use node_core::quorum::ClusterMode;
use node_core::storable::KEY_BYTES_MAX;
use node_locks::Mutex;
use node_store_api::outbox::{CHUNK_BYTES, LOGGED_NAMES_PREFIX};
use node_store_api::row_store::{
    HIDDEN_ROW_COUNTER_FLAG, KeyRange, ReadMode, StoreError, StoreTxn, TxnOptions,
};

use super::is_catalog_key;
use super::lock_manager::TxnInbox;
use super::store::EngineStore;
use super::txn::EngineTxn;

/// Prepared transactions are stored in a hidden table with a reserved id. One index holds the transaction
/// names, and the other holds the changes by name and key.
const NAMES_PREFIX: [u8; 6] = [0xff, 0xff, 0xff, 0xfe, 0, 1];
const CHANGES_PREFIX: [u8; 6] = [0xff, 0xff, 0xff, 0xfe, 0, 2];
/// The binary log events of the transactions under [`LOGGED_NAMES_PREFIX`], by name and chunk number.
const EVENTS_PREFIX: [u8; 6] = [0xff, 0xff, 0xff, 0xfe, 0, 4];
/// Each change of a prepared transaction is stored as a row whose first byte gives the kind of change.
/// `WRITTEN` is followed by the new value.
const DELETED: u8 = 0;
const WRITTEN: u8 = 1;
/// Marks a key that the prepared transaction only locked and that must stay unchanged, such as a table
/// definition or the parent row of a foreign key.
const LOCKED: u8 = 2;
/// Marks a row that holds an AUTO_INCREMENT counter's id and value, so that the next writer does not reuse
/// values that the prepared transaction allocated.
const COUNTER: u8 = 3;
/// Marks a change whose key is too long to be embedded in the hidden row's key. The hidden row's value then
/// holds the key's length, the key and the change, and the hidden row's key uses `NO_TABLE` and a sequence
/// number instead.
const LONG_KEY: u8 = 4;
const NO_TABLE: [u8; 4] = [u8::MAX; 4];

/// The locks of a prepared transaction.
#[derive(Debug)]
struct PreparedLocks {
    owner: (LockOwner, Arc<TxnInbox>),
    /// Whether a commit or rollback was attempted and its outcome is unknown.
    maybe_ended: bool,
}

/// The locks of all prepared transactions.
#[derive(Debug, Default)]
pub(super) struct PreparedTxns {
    /// The writer term (one period in which this instance is the writer) in which the prepared transactions'
    /// locks were last restored.
    term: AtomicU64,
    /// Whether this multi-master instance holds locks for prepared transactions that were cloned from a
    /// single-master cluster. Another instance may commit or roll them back at any time.
    inherited: AtomicBool,
    /// The locks by transaction name. This mutex is first in the lock order. It is held while the stored
    /// prepared transactions are read, so that the locks stay consistent with them.
    locked: Mutex<HashMap<Bytes, PreparedLocks>>,
}

fn name_key(name: &[u8], is_logged: bool) -> Key {
    [if is_logged { &LOGGED_NAMES_PREFIX } else { &NAMES_PREFIX }, name].concat().into()
}

fn events_prefix(name: &[u8]) -> Vec<u8> {
    [&EVENTS_PREFIX[..], &[name.len() as u8], name].concat()
}

/// Returns the key prefix of a transaction's change rows. The name's length fits in one byte (see
/// `node_sql_parser::ast::Xid`).
fn changes_prefix(name: &[u8]) -> Vec<u8> {
    [&CHANGES_PREFIX[..], &[name.len() as u8], name].concat()
}

/// Returns the range of keys that start with `prefix`, which must not consist only of 0xff bytes.
fn prefix_range(mut prefix: Vec<u8>) -> KeyRange {
    let start = Key::copy_from_slice(&prefix);
    while prefix.last() == Some(&u8::MAX) {
        prefix.pop();
    }
    if let Some(last) = prefix.last_mut() {
        *last += 1;
    }
    KeyRange { start, end: Some(prefix.into()) }
}

/// Splits a [`LONG_KEY`] value into its key and change. Returns `None` for other values.
fn decode_long_key(change: &Bytes) -> Option<(Key, Bytes)> {
    let rest = change.strip_prefix(&[LONG_KEY])?;
    let end = 3 + usize::from(u16::from_be_bytes(*rest.first_chunk()?));
    (end <= change.len()).then(|| (change.slice(3..end), change.slice(end..)))
}

/// Encodes a prepared transaction's changes as rows of the hidden table.
struct PreparedWriteEncoder {
    prefix: Vec<u8>,
    long: u32,
}

impl PreparedWriteEncoder {
    fn row(&mut self, key: &Key, change: Bytes) -> (Key, Bytes) {
        if self.prefix.len() + key.len() <= KEY_BYTES_MAX {
            return ([&self.prefix[..], key].concat().into(), change);
        }
        self.long += 1;
        let length =
            u16::try_from(key.len()).expect("the row store limits key lengths to 16 bits").to_be_bytes();
        let row = [&self.prefix[..], &NO_TABLE, &self.long.to_be_bytes()].concat();
        (row.into(), [&[LONG_KEY], &length[..], key, &change].concat().into())
    }
}

impl EngineTxn {
    fn scan_all(&mut self, prefix: Vec<u8>) -> Result<Vec<(Key, Bytes)>, StoreError> {
        self.scan(&prefix_range(prefix), false, usize::MAX, ReadMode::Latest)
    }

    fn prepared_names(&mut self) -> Result<Vec<Bytes>, StoreError> {
        let mut rows = self.scan_all(NAMES_PREFIX.to_vec())?;
        rows.extend(self.scan_all(LOGGED_NAMES_PREFIX.to_vec())?);
        Ok(rows.into_iter().map(|(key, _)| key.slice(NAMES_PREFIX.len()..)).collect())
    }

    /// Returns a prepared transaction's changes as (key, change, key of the hidden row).
    fn prepared_changes(&mut self, name: &[u8]) -> Result<Vec<(Key, Bytes, Key)>, StoreError> {
        let prefix = changes_prefix(name);
        let length = prefix.len();
        let rows = self.scan_all(prefix)?;
        let decode = |(row, change): (Key, Bytes)| match decode_long_key(&change) {
            Some((key, change)) => (key, change, row),
            None => (row.slice(length..), change, row),
        };
        Ok(rows.into_iter().map(decode).collect())
    }

    /// Returns whether the locks of prepared transactions are up to date. A new writer must restore them
    /// before it grants any lock.
    pub(super) fn are_prepared_locks_current(&self) -> bool {
        let term = self.engine.term.load(Ordering::Acquire);
        let prepared = &self.engine.prepared;
        prepared.term.load(Ordering::Acquire) == term && !prepared.inherited.load(Ordering::Acquire)
    }

    pub(super) fn restore_prepared_locks(&mut self) -> Result<(), StoreError> {
        let engine = self.engine.clone();
        let mut locked = engine.prepared.locked.lock();
        if self.are_prepared_locks_current() {
            return Ok(());
        }
        let term = engine.term.load(Ordering::Acquire);
        let multi_master = engine.config.mode == ClusterMode::MultiMaster;
        let another = || EngineTxn::new(engine.clone(), self.volume.clone(), self.options.clone());
        let mut reader = another();
        let names = reader.prepared_names()?;
        // In single-master mode, all existing locks are outdated, because they date from an earlier period in
        // which this instance was the writer.
        let outdated = locked.extract_if(|name, _| !multi_master || !names.contains(name));
        outdated.for_each(|(_, locks)| engine.lock_manager.release(locks.owner.0));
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
                if let ([COUNTER, value @ ..], Ok(counter)) = (&change[..], key[..].try_into()) {
                    let value = value.try_into().map_or(0, u64::from_be_bytes);
                    engine.auto_increment.advance_to(u32::from_be_bytes(counter), value);
                    continue;
                }
                let mode = match change.first() {
                    Some(&WRITTEN) => LockMode::Insert,
                    Some(&LOCKED) => LockMode::Shared,
                    _ => LockMode::Exclusive,
                };
                txn.acquire(&key, mode, txn.options.lock_wait)?;
            }
            locked.insert(name, txn.detach_locks(false));
        }
        engine.prepared.term.store(term, Ordering::Release);
        Ok(())
    }

    /// Detaches the transaction's locks so that they outlive it.
    fn detach_locks(&mut self, ended: bool) -> PreparedLocks {
        let owner = self.owner.take().unwrap_or_else(|| self.engine.lock_manager.register(&self.options));
        owner.1.detach();
        PreparedLocks { owner, maybe_ended: ended }
    }

    pub(super) fn prepare_with_name(&mut self, name: &[u8]) -> Result<(), StoreError> {
        self.ensure_active()?;
        self.prepare_to_lock()?;
        // The prepared state is written even for a read-only transaction.
        let options = TxnOptions { read_only: false, ..self.options.clone() };
        let mut rows = EngineTxn::new(self.engine.clone(), self.volume.clone(), options);
        let mut marker = Vec::new();
        if let Some((header, events)) = std::mem::take(&mut self.journal).finish().next() {
            header.encode(&mut marker);
            for (number, chunk) in (0_u32..).zip(events.chunks(CHUNK_BYTES)) {
                rows.put(
                    [&events_prefix(name)[..], &number.to_be_bytes()].concat().into(),
                    Bytes::copy_from_slice(chunk),
                )?;
            }
        }
        rows.put(name_key(name, !marker.is_empty()), marker.into())?;
        let mut changes = PreparedWriteEncoder { prefix: changes_prefix(name), long: 0 };
        let mut put_change = |key: &Key, change: Bytes| {
            let (row, change) = changes.row(key, change);
            rows.put(row, change)
        };
        for (key, value) in self.write_set.range(&[], None) {
            let change = match value {
                None => Bytes::from_static(&[DELETED]),
                Some(value) => {
                    let mut change = BytesMut::with_capacity(1 + value.len());
                    change.put_u8(WRITTEN);
                    change.put_slice(value);
                    change.freeze()
                }
            };
            put_change(key, change)?;
        }
        for (key, held) in &self.locked {
            if (held.check || is_catalog_key(key)) && self.write_set.get(key).is_none() {
                put_change(key, Bytes::from_static(&[LOCKED]))?;
            }
        }
        let mut tables: Vec<[u8; 4]> =
            self.write_set.range(&[], None).filter_map(|(key, _)| key.first_chunk().copied()).collect();
        tables.dedup();
        for table in tables.into_iter().map(u32::from_be_bytes) {
            for counter in [table, table | HIDDEN_ROW_COUNTER_FLAG] {
                let Some(last) = self.engine.auto_increment.last(counter) else { continue };
                let value = [&[COUNTER], &last.to_be_bytes()[..]].concat();
                put_change(&Key::copy_from_slice(&counter.to_be_bytes()), value.into())?;
            }
        }
        let outcome = rows.try_commit();
        // With an unknown outcome the transaction may be prepared, so keep its locks.
        if matches!(outcome, Ok(()) | Err(StoreError::OutcomeUnknown { .. })) {
            let locks = self.detach_locks(false);
            self.engine.prepared.locked.lock().insert(Bytes::copy_from_slice(name), locks);
        }
        outcome
    }

    /// Commits or rolls back a prepared transaction: applies its stored changes if `commit` is set, and
    /// deletes the rows that stored them. Returns false if no such transaction is prepared.
    fn end_prepared(&mut self, name: &[u8], commit: bool) -> Result<bool, StoreError> {
        let header = self.get(&name_key(name, true), ReadMode::Latest)?;
        let marker = name_key(name, header.is_some());
        if self.get(&marker, ReadMode::Latest)?.is_none() {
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
        if let Some(mut header) = header {
            let header = TransactionHeader::decode(&mut header).map_err(|error| StoreError::Unavailable {
                reason: format!("a prepared transaction is corrupt: {error}"),
            })?;
            let (keys, chunks): (Vec<_>, Vec<_>) = self.scan_all(events_prefix(name))?.into_iter().unzip();
            keys.into_iter().try_for_each(|key| self.delete(key))?;
            if commit {
                self.journal = Journal::of_prepared(header, chunks.concat());
            }
        }
        self.delete(marker)?;
        self.try_commit().map(|()| true)
    }
}

impl EngineStore {
    /// Returns the names of the prepared (XA) transactions.
    pub(super) fn prepared_names(&self, options: TxnOptions) -> Result<Vec<Bytes>, StoreError> {
        let mut txn = self.txn(options);
        let mut locked = self.engine.prepared.locked.lock();
        let mut names = txn.prepared_names()?;
        let over = locked.extract_if(|name, locks| locks.maybe_ended && !names.contains(name));
        over.for_each(|(_, locks)| self.engine.lock_manager.release(locks.owner.0));
        // Also list transactions whose prepare had an unknown outcome, so that the caller can end them.
        let unsure: Vec<Bytes> = locked.keys().filter(|name| !names.contains(name)).cloned().collect();
        names.extend(unsure);
        Ok(names)
    }

    /// Commits or rolls back the prepared (XA) transaction with this name. Returns false if there is none.
    pub(super) fn end_prepared_by_name(
        &self,
        name: &[u8],
        commit: bool,
        options: TxnOptions,
    ) -> Result<bool, StoreError> {
        let mut txn = self.txn(options);
        // An undecided XA PREPARE has no rows yet, but must not be forgotten.
        if !is_injected(InjectedBug::UndecidedPrepareForgotten) {
            self.engine.wait_for_undecided_commits(&txn.options.killed)?;
        }
        txn.prepare_to_lock()?;
        let prepared = &self.engine.prepared;
        let Some(locks) = prepared.locked.lock().remove(name) else { return Ok(false) };
        txn.owner = Some(locks.owner);
        let ended = txn.end_prepared(name, commit);
        if let Err(error) = &ended {
            if txn.owner.is_some() {
                let locks = txn.detach_locks(matches!(error, StoreError::OutcomeUnknown { .. }));
                prepared.locked.lock().insert(Bytes::copy_from_slice(name), locks);
            } else {
                // The locks were released with the failed transaction. Force them to be restored before any
                // other lock is granted.
                prepared.term.store(0, Ordering::Release);
            }
        }
        ended
    }
}

#[cfg(test)]
mod tests {
    use super::super::reads::next_key;
    use super::*;

    #[test]
    fn change_prefix_of_a_name_excludes_longer_names() {
        let range = prefix_range(changes_prefix(b"ab"));
        let within = |name: &[u8]| {
            let key = Key::from([&changes_prefix(name)[..], b"key"].concat());
            range.start <= key && range.end.as_ref().is_some_and(|end| key < *end)
        };
        assert!(within(b"ab") && !within(b"a") && !within(b"abc") && !within(b"ac"));
        let last = prefix_range(changes_prefix(&[0xff, 0xff]));
        assert!(last.end.is_some_and(|end| end > next_key(&last.start)));
    }
}
