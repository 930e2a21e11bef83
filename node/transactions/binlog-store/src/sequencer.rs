//! Moves committed entries from the outbox into the current file.

use std::collections::BTreeMap;

use node_binlog::LogFile;
use node_sql_types::error::SqlResult;
use node_store_api::log_rows::{Index, corrupt_row};
use node_store_api::outbox::{Entry, Page, Stamp};
use node_store_api::row_store::{ReadMode, StoreTxn};

use super::{BinaryLog, Head};

/// These limits keep a step below the size of a large transaction.
const STEP_ENTRIES_MAX: usize = 500;
const PAGE_BYTES_MAX: usize = 128 << 10;
const FLOORS_MAX: usize = 32;

impl Head {
    /// Returns the first entries of the outbox in log order, and whether those are all.
    pub(crate) fn read_outbox(&self, txn: &mut dyn StoreTxn) -> SqlResult<(Vec<Entry>, bool)> {
        let floors: BTreeMap<u64, u64> = self.outbox_floors.iter().copied().collect();
        let (mut entries, mut cutoffs, mut process) = (Vec::new(), Vec::<Stamp>::new(), 0);
        while process < u64::MAX {
            let floor = floors.get(&process).copied().unwrap_or(0);
            let next = floors.range(process + 1..).next().map_or(u64::MAX, |(next, _)| *next);
            let rows = txn.scan(
                &Index::Outbox.range(&[process, floor], next),
                false,
                STEP_ENTRIES_MAX,
                ReadMode::Snapshot,
            )?;
            let is_cut = rows.len() == STEP_ENTRIES_MAX;
            for row in rows {
                entries.push(Entry::decode(row).map_err(corrupt_row)?);
            }
            let cutoff = entries.last().filter(|_| is_cut).map(|last| last.stamp);
            cutoffs.extend(cutoff);
            process = cutoff.map_or(next, |last| last.process + 1);
        }
        let is_complete = cutoffs.is_empty() && entries.len() <= STEP_ENTRIES_MAX;
        // An entry after a cutoff may depend on one that was not read.
        entries.retain(|entry| cutoffs.iter().all(|cutoff| entry.stamp <= *cutoff));
        entries.sort_by_key(|entry| entry.stamp);
        entries.truncate(STEP_ENTRIES_MAX);
        Ok((entries, is_complete))
    }

    pub(crate) fn remove_from_outbox(&mut self, txn: &mut dyn StoreTxn, entry: &Entry) -> SqlResult<()> {
        self.outbox_floors.retain(|(process, _)| *process != entry.stamp.process);
        self.outbox_floors.insert(0, (entry.stamp.process, entry.floor));
        self.outbox_floors.truncate(FLOORS_MAX);
        Ok(txn.delete(entry.key.clone())?)
    }
}

impl BinaryLog {
    /// Gives a position to every transaction that this instance has applied. A replica cannot, and does nothing.
    pub fn flush(&self) -> SqlResult<()> {
        while !self.sequence()? {}
        Ok(())
    }

    /// Writes at most one page, and returns whether that has emptied the outbox.
    pub fn sequence(&self) -> SqlResult<bool> {
        if !self.store.is_writable() {
            return Ok(true);
        }
        self.transaction(|txn| {
            let Some(mut head) = Head::read_open(txn, self.settings.source)? else { return Ok(true) };
            let (entries, is_complete) = head.read_outbox(txn)?;
            if entries.is_empty() {
                return Ok(true);
            }
            head.lock(txn)?;
            let mut page = Page::header(&head.current);
            let is_full = |head: &Head| {
                head.current.transaction_bytes >= self.settings.file_bytes_max
                    && head.can_rotate(&self.settings)
            };
            let mut entries = entries.iter();
            for entry in entries.by_ref() {
                head.remove_from_outbox(txn, entry)?;
                head.has_source_identities |= entry.record.header.source.is_some();
                head.current.append(&entry.record.header);
                entry.record.encode(&mut page);
                if page.len() >= PAGE_BYTES_MAX || is_full(&head) {
                    break;
                }
            }
            txn.put(
                Index::Pages.key(&[head.current.number.into(), head.current.end_of_transactions()]),
                page.into(),
            )?;
            if is_full(&head) {
                head.rotate(txn, &self.settings)?;
            }
            head.write(txn)?;
            Ok(is_complete && entries.len() == 0)
        })
    }

    /// Starts a new file if the current one `is_due`, and sets `has_gtids` for it. Returns false if the caller must
    /// try again in a second.
    pub fn rotate_if(&self, is_due: impl Fn(&LogFile) -> bool, has_gtids: Option<bool>) -> SqlResult<bool> {
        self.transaction(|txn| {
            let head = Head::read_open(txn, self.settings.source)?;
            let Some(mut head) = head.filter(|head| is_due(&head.current)) else { return Ok(true) };
            if !head.can_rotate(&self.settings) {
                return Ok(false);
            }
            head.lock(txn)?;
            head.rotate(txn, &self.settings)?;
            head.current.has_gtids = has_gtids.unwrap_or(head.current.has_gtids);
            head.write(txn).map(|()| true)
        })
    }
}
