//! Turns the log on and off while the cluster runs, and starts a new history on a restored volume.
//!
//! A write is logged if its table's definition says so. Every commit already depends on that row, so the flag costs
//! nothing, and earlier releases cannot read a definition that has it.

use bytes::Bytes;
use node_binlog::LogFile;
use node_error_codes::ER_UNKNOWN_ERROR;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{Key, LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{
    all_tables_range, binary_log_key, databases_range, decode, encode, next_table_id_key, scan_all,
    write_table,
};
use node_tables::definition::{FIRST_TABLE_ID, TableDef, TableState};
use serde::{Deserialize, Serialize};

use super::head::wait_for_file_number;
use super::{BinaryLog, Head, LOCK_WAIT, Progress};

/// The catalog row that says whether the log should be on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSwitch {
    pub is_on: bool,
    /// Counts the changes of `is_on`.
    generation: u64,
}

impl LogSwitch {
    pub(crate) fn read(txn: &mut dyn StoreTxn, mode: ReadMode) -> SqlResult<Self> {
        txn.get(&binary_log_key(), mode)?.map_or_else(|| Ok(Self::default()), |row| decode(&row))
    }

    /// Reads the row, and makes the commit depend on it.
    fn check(txn: &mut dyn StoreTxn) -> SqlResult<Self> {
        let switch = Self::read(txn, ReadMode::Latest)?;
        txn.add_read_check(&binary_log_key())?;
        Ok(switch)
    }
}

/// Returns whether a transaction must log its DDL and flag its new tables.
pub fn is_logging(txn: &mut dyn StoreTxn) -> SqlResult<bool> {
    Ok(LogSwitch::check(txn)?.is_on)
}

fn needs_change(table: &TableDef, is_on: bool) -> bool {
    table.is_logged != is_on && table.view.is_none() && table.temporary.is_none()
}

impl BinaryLog {
    /// Requests a change, which [`Self::complete_switch`] carries out.
    pub fn switch(&self, is_on: bool, has_gtids: bool) -> SqlResult<()> {
        self.transaction(|txn| {
            let switch = LogSwitch::read(txn, ReadMode::Snapshot)?;
            if switch.is_on == is_on {
                return Ok(());
            }
            let mut head = Head::read(txn)?;
            head.lock(txn)?;
            self.record_ancestors(txn, &head, switch)?;
            self.record_origin(txn, &head)?;
            // With a fifth byte in the counter, an earlier release cannot create a table.
            let counter = txn.lock(&next_table_id_key(), LockWait::UpTo(LOCK_WAIT))?;
            let next_id = counter.as_ref().and_then(|row| row.first_chunk().copied());
            let mut row = next_id.unwrap_or(FIRST_TABLE_ID.to_be_bytes()).to_vec();
            row.extend(is_on.then_some(1));
            txn.put(next_table_id_key(), Bytes::from(row))?;
            let switch = LogSwitch { is_on, generation: switch.generation + 1 };
            txn.put(binary_log_key(), encode(switch.generation, &switch)?)?;
            head.is_open = false;
            // On a new volume, the log is complete from the start.
            if counter.is_none() && txn.scan(&databases_range(), false, 1, ReadMode::Latest)?.is_empty() {
                txn.seal(&binary_log_key(), None)?;
                let first = LogFile { number: 1, first_gtid: 1, has_gtids, ..LogFile::default() };
                self.start_history(txn, &mut head, switch, first)?;
            }
            head.write(txn)
        })
    }

    fn start_history(
        &self,
        txn: &mut dyn StoreTxn,
        head: &mut Head,
        switch: LogSwitch,
        first: LogFile,
    ) -> SqlResult<()> {
        let super::LogSettings { source, server_id, server_version, now, .. } = self.settings;
        (head.generation, head.is_open) = (switch.generation, switch.is_on);
        (head.first_file, head.closed_bytes, head.started) = (first.number, 0, Some(now));
        head.retire_server_id(&self.settings);
        head.current = LogFile { source, server_id, server_version, created: now, ..first };
        head.unlogged_gtids = Progress::read(txn)?.gtids;
        Ok(())
    }

    fn is_complete(&self, head: &Head, switch: LogSwitch) -> bool {
        head.generation == switch.generation && (!switch.is_on || head.current.source == self.settings.source)
    }

    /// Brings the tables and the log in line with the switch. Any writer may resume this after an error.
    pub fn complete_switch(&self, has_gtids: bool) -> SqlResult<()> {
        let (switch, head) =
            self.transaction(|txn| Ok((LogSwitch::read(txn, ReadMode::Snapshot)?, Head::read(txn)?)))?;
        if self.is_complete(&head, switch) {
            return Ok(());
        }
        while !self.flag_tables(switch)? {}
        // A copied volume does not know the files of the history that it abandons, which may be from this very second.
        let is_copy = head.is_copied(self.settings.source);
        let first_file = self.settings.unused_file_number() + u32::from(is_copy);
        if switch.is_on {
            wait_for_file_number(first_file.max(head.current.number + 1));
        }
        // A transaction that is logged only in part has committed before the last flag. The log starts after it.
        self.catch_up()?;
        while !self.transaction(|txn| self.discard_outbox_and_start(txn, switch, first_file, has_gtids))? {}
        Ok(())
    }

    /// Returns true if all tables already had the right flag.
    fn flag_tables(&self, switch: LogSwitch) -> SqlResult<bool> {
        self.catch_up()?;
        let mut is_done = true;
        for (key, row) in self.transaction(|txn| scan_all(txn, &all_tables_range(), ReadMode::Snapshot))? {
            if needs_change(&decode(&row)?, switch.is_on) {
                is_done = false;
                self.transaction(|txn| flag_table(txn, &key, switch))?;
            }
        }
        Ok(is_done)
    }

    /// Returns false if entries remain.
    fn discard_outbox_and_start(
        &self,
        txn: &mut dyn StoreTxn,
        switch: LogSwitch,
        first_file: u32,
        has_gtids: bool,
    ) -> SqlResult<bool> {
        let mut head = Head::read(txn)?;
        require_unchanged(txn, switch)?;
        if self.is_complete(&head, switch) {
            return Ok(true);
        }
        head.lock(txn)?;
        self.record_ancestors(txn, &head, switch)?;
        self.record_origin(txn, &head)?;
        let (entries, is_last) = head.read_outbox(txn)?;
        for entry in entries {
            head.remove_from_outbox(txn, &entry)?;
            entry.record.chunk_keys().into_iter().try_for_each(|key| txn.delete(key))?;
        }
        if is_last {
            let number = first_file.max(head.current.number + 1);
            // One purged GTID stands for the changes that the log lacks, so that no earlier reader can continue.
            let missing =
                if head.current.source == self.settings.source { head.current.next_gtid() } else { 1 };
            let first = LogFile { number, first_gtid: missing + 1, has_gtids, ..LogFile::default() };
            self.start_history(txn, &mut head, switch, first)?;
        }
        head.write(txn).map(|()| is_last)
    }
}

fn require_unchanged(txn: &mut dyn StoreTxn, switch: LogSwitch) -> SqlResult<()> {
    match LogSwitch::check(txn)? == switch {
        true => Ok(()),
        false => Err(SqlError::new(ER_UNKNOWN_ERROR, "Another instance has turned the binary log on or off")),
    }
}

fn flag_table(txn: &mut dyn StoreTxn, key: &Key, switch: LogSwitch) -> SqlResult<()> {
    require_unchanged(txn, switch)?;
    let table: Option<TableDef> =
        txn.lock(key, LockWait::UpTo(LOCK_WAIT))?.map(|row| decode(&row)).transpose()?;
    let Some(table) = table.filter(|table| needs_change(table, switch.is_on)) else { return Ok(()) };
    // A running schema change would overwrite the flag.
    if table.state != TableState::Public {
        return Err(SqlError::ddl_wait_timeout(table.id));
    }
    write_table(txn, &TableDef { is_logged: switch.is_on, version: table.version + 1, ..table })
}
