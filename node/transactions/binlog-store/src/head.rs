//! The row that describes the whole log, and those of its closed files.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use node_binlog::{GtidSet, LogFile, SourceId};
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::log_rows::Index;
use node_store_api::row_store::{LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, encode_with_format, stamp};
use node_tables::format_versions::{BINARY_LOG, SOURCE_IDENTITY};
use serde::{Deserialize, Serialize};

use super::{LOCK_WAIT, LogSettings};

/// 2026-01-01 in Unix time.
const FILE_NUMBER_EPOCH: u32 = 1_767_225_600;
/// The smallest number that is taken from the clock.
const CLOCK_FILE_NUMBER_MIN: u32 = 1_000_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Head {
    /// Counts the changes of this row.
    pub revision: u64,
    /// The generation of the [`super::LogSwitch`] that has taken full effect.
    pub(crate) generation: u64,
    pub(crate) is_open: bool,
    pub current: LogFile,
    /// The oldest file that is not purged.
    pub(crate) first_file: u32,
    pub(crate) closed_bytes: u64,
    /// The rows of all earlier files are deleted.
    pub(crate) first_stored_file: u32,
    /// For recent processes, a counter below which their outbox is empty. Scans skip those deleted rows.
    pub(crate) outbox_floors: Vec<(u64, u64)>,
    /// Other servers' GTIDs whose changes the volume has but the log lacks, such as those of a dump.
    #[serde(default)]
    pub(crate) unlogged_gtids: GtidSet,
    /// Whether any page has ever had a replicated transaction, which earlier releases cannot read.
    #[serde(default)]
    pub(crate) has_source_identities: bool,
    /// The Unix time at which the history was started, unless an earlier release has done so.
    #[serde(default)]
    pub(crate) started: Option<u32>,
    /// The earlier server IDs under the current UUID, each with the Unix time at which it was replaced.
    #[serde(default)]
    pub(crate) retired_server_ids: Vec<(u32, u32)>,
}

impl LogSettings {
    /// Returns a file number that no log has used before this second.
    pub(crate) fn unused_file_number(&self) -> u32 {
        self.now.saturating_sub(FILE_NUMBER_EPOCH).max(CLOCK_FILE_NUMBER_MIN)
    }
}

/// Returns a Unix time by which the history with this file had started, unless that was the first one of an empty volume.
pub(crate) fn latest_start_of_history(file: u32) -> Option<u32> {
    (file >= CLOCK_FILE_NUMBER_MIN).then(|| FILE_NUMBER_EPOCH.saturating_add(file))
}

/// Waits for the second that gives a file its number, unless the clock has been set back.
pub(crate) fn wait_for_file_number(number: u32) {
    const WAIT_MAX: Duration = Duration::from_secs(2);
    let due = UNIX_EPOCH + Duration::from_secs(u64::from(FILE_NUMBER_EPOCH) + u64::from(number));
    while let Ok(rest) = due.duration_since(runtime::system_time())
        && (Duration::from_nanos(1)..=WAIT_MAX).contains(&rest)
    {
        runtime::park_timeout(rest);
    }
}

impl Head {
    pub(crate) fn read(txn: &mut dyn StoreTxn) -> SqlResult<Self> {
        txn.get(&Index::Head.key(&[]), ReadMode::Snapshot)?
            .map_or_else(|| Ok(Self::default()), |row| decode(&row))
    }

    /// Returns `None` unless the log is open and belongs to this volume.
    pub(crate) fn read_open(txn: &mut dyn StoreTxn, source: SourceId) -> SqlResult<Option<Self>> {
        Ok(Some(Self::read(txn)?).filter(|head| head.is_open && head.current.source == source))
    }

    /// Fails with a conflict if the row has changed since the snapshot. Call this before any other write.
    pub(crate) fn lock(&self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        let latest = txn.lock(&Index::Head.key(&[]), LockWait::UpTo(LOCK_WAIT))?.map_or(0, |row| stamp(&row));
        let is_current = latest == self.revision || is_injected(InjectedBug::LogHeadNotCompared);
        if is_current { Ok(()) } else { Err(SqlError::deadlock()) }
    }

    /// Locks the latest row, and returns `None` if the log has never been on.
    pub(crate) fn lock_latest(txn: &mut dyn StoreTxn, wait: LockWait) -> SqlResult<Option<Self>> {
        txn.lock(&Index::Head.key(&[]), wait)?.as_deref().map(decode).transpose()
    }

    pub(crate) fn write(mut self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        self.revision += 1;
        let format = if self.has_source_identities { SOURCE_IDENTITY } else { BINARY_LOG };
        Ok(txn.put(Index::Head.key(&[]), encode_with_format(format, self.revision, &self)?)?)
    }

    /// Returns the GTIDs that this volume has assigned.
    pub(crate) fn own_gtids(&self, source: SourceId) -> GtidSet {
        GtidSet::before(source, if self.current.source == source { self.current.next_gtid() } else { 1 })
    }

    /// Returns whether this is the log of the volume from which the one with this UUID was copied.
    pub(crate) fn is_copied(&self, source: SourceId) -> bool {
        self.current.number > 0 && self.current.source != source
    }

    /// Returns the earlier server IDs under the log's UUID, each with the last Unix time at which it was in use.
    pub(crate) fn former_server_ids(&self, txn: &mut dyn StoreTxn) -> SqlResult<Vec<(u32, u32)>> {
        // Earlier releases have recorded them only in the files.
        let closed = self.files(txn)?.into_iter().filter_map(|file| Some((file.server_id, file.closed?)));
        let ids: BTreeMap<_, _> = closed.chain(self.retired_server_ids.iter().copied()).collect();
        Ok(ids.into_iter().collect())
    }

    /// Call this before a file with these settings replaces the current one.
    pub(crate) fn retire_server_id(&mut self, settings: &LogSettings) {
        let id = self.current.server_id;
        if self.current.source != settings.source {
            self.retired_server_ids.clear();
        } else if self.current.number > 0 && id != settings.server_id {
            self.retired_server_ids.retain(|(retired, _)| *retired != id);
            self.retired_server_ids.push((id, settings.now));
        }
    }

    /// Returns the size of all retained files.
    pub fn bytes(&self) -> u64 {
        self.closed_bytes + self.current.size()
    }

    pub(crate) fn file(&self, txn: &mut dyn StoreTxn, number: u32) -> SqlResult<Option<LogFile>> {
        if !(self.first_file..self.current.number).contains(&number) {
            return Ok((number == self.current.number).then(|| self.current.clone()));
        }
        txn.get(&Index::ClosedFiles.key(&[number.into()]), ReadMode::Snapshot)?
            .map(|row| decode(&row))
            .transpose()
    }

    /// Returns the retained files, oldest first.
    pub(crate) fn files(&self, txn: &mut dyn StoreTxn) -> SqlResult<Vec<LogFile>> {
        (self.first_file..=self.current.number)
            .filter_map(|number| self.file(txn, number).transpose())
            .collect()
    }

    /// File numbers stay behind the clock, from which the next history takes its first one.
    pub(crate) fn can_rotate(&self, settings: &LogSettings) -> bool {
        self.current.number + 1 < settings.unused_file_number()
    }

    pub(crate) fn rotate(&mut self, txn: &mut dyn StoreTxn, settings: &LogSettings) -> SqlResult<()> {
        self.retire_server_id(settings);
        let next = LogFile {
            server_id: settings.server_id,
            server_version: settings.server_version,
            created: settings.now,
            ..self.current.next_file()
        };
        let closed = LogFile { closed: Some(settings.now), ..std::mem::replace(&mut self.current, next) };
        self.closed_bytes += closed.size();
        Ok(txn.put(
            Index::ClosedFiles.key(&[closed.number.into()]),
            encode_with_format(BINARY_LOG, 0, &closed)?,
        )?)
    }
}
