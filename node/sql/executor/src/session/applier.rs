//! Applies the events of one connection to a source, each transaction exactly once.
//!
//! Transactions that have already arrived share a commit, which includes the progress. After any failure, the open
//! transaction is rolled back and a new applier starts from the stored progress.

use std::collections::HashMap;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use mysql_common::binlog::consts::{EventFlags, RowsEventFlags};
use mysql_common::binlog::events::{Event, EventData, GtidEvent, QueryEvent, RowsEventData, TableMapEvent};
use node_api::replication::LogCoordinates;
use node_binlog::SourceId;
use node_binlog_store::TransactionFingerprint;
use node_locks::memory_budget;
use node_sql_catalog::catalog::Catalog;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::fold_name;

use super::Session;
use crate::connection::BindValues;
use crate::dml::DmlExecutor;
use crate::replication::deployment::now_ms;
use crate::replication::records::Progress;
use crate::replication::source::{
    Failure, SourceMessage, SourceStream, damaged_event, decoding, unsupported_event,
};
use crate::replication::source_table::SourceTable;
use crate::rows::with_txn;

/// A commit follows the first transaction that reaches one of these limits.
const BATCH_BYTES: usize = 128 << 10;
const BATCH_TIME: Duration = Duration::from_millis(50);
/// An applier that has had nothing to do for this long is at the end of the log.
const IDLE_TIME: Duration = Duration::from_millis(100);
const CACHED_TABLES_MAX: usize = 4096;

/// The source transaction that is being applied.
#[derive(Default)]
struct SourceTransaction {
    gtid: Option<(SourceId, u64)>,
    /// The connection is known only from the first statement.
    fingerprint: TransactionFingerprint,
    has_begun: bool,
    is_skipped: bool,
}

struct MappedTable {
    event: Vec<u8>,
    catalog_version: u64,
    /// `None` for a table whose changes are ignored.
    table: Option<SourceTable>,
}

pub(super) struct Applier<'a> {
    session: &'a mut Session,
    /// The progress after the last complete transaction, which may not be committed yet.
    progress: Progress,
    is_progress_stored: bool,
    /// The source's current file.
    file: String,
    transaction: Option<SourceTransaction>,
    tables: HashMap<u64, MappedTable>,
    batch_bytes: usize,
    batch_start: Instant,
    /// The number of complete transactions in the open commit.
    pub(super) batched: usize,
    /// The number of transactions that still get their own commit, so that an error stops at the right one.
    unbatched: usize,
}

fn statement_format_error() -> SqlError {
    unsupported_event("changes in statement format", "Set binlog_format to ROW on the source")
}

impl<'a> Applier<'a> {
    pub(super) fn new(session: &'a mut Session, progress: Progress, unbatched: usize) -> Self {
        Self {
            session,
            file: progress.applied.file.clone(),
            progress,
            is_progress_stored: true,
            transaction: None,
            tables: HashMap::new(),
            batch_bytes: 0,
            batch_start: Instant::now(),
            batched: 0,
            unbatched,
        }
    }

    /// Returns the revision of the stored progress.
    pub(super) fn revision(&self) -> u64 {
        self.progress.revision
    }

    /// Applies events until something fails.
    pub(super) fn run(&mut self, stream: &SourceStream) -> Result<std::convert::Infallible, Failure> {
        self.session.reset_replication_settings()?;
        self.progress.source_uuid.clone_from(&stream.uuid);
        let mut event_seconds = 0;
        loop {
            self.session.interrupt.kill.check()?;
            let mut message = stream.messages.try_recv().map_err(|_| RecvTimeoutError::Timeout);
            let is_full = self.unbatched > 0
                || self.batch_bytes >= BATCH_BYTES
                || self.batch_start.elapsed() >= BATCH_TIME;
            if self.transaction.is_none() && !self.is_progress_stored && (message.is_err() || is_full) {
                self.commit()?;
                self.publish_lag((now_ms() / 1000).saturating_sub(event_seconds));
            }
            message = message.or_else(|_| stream.messages.recv_timeout(IDLE_TIME));
            match message {
                Ok(SourceMessage::Event(event, end)) => {
                    if self.transaction.is_some() || event_seconds == 0 {
                        event_seconds = event.header().timestamp().into();
                    }
                    let applied = self.apply(&event, end);
                    memory_budget::end_statement();
                    applied.map_err(|error| self.locate(error, end))?;
                }
                Ok(SourceMessage::Padding) => {}
                Ok(SourceMessage::Failed(failure)) => return Err(failure),
                Err(RecvTimeoutError::Timeout) if self.transaction.is_none() => self.publish_lag(0),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Failure::Connection(SqlError::disconnect()));
                }
            }
        }
    }

    fn publish_lag(&self, seconds: u64) {
        self.session.background.applier.lock().seconds_behind = Some(seconds);
    }

    fn locate(&self, mut error: SqlError, end: u64) -> SqlError {
        error.message += &format!("; the event's source log {}, end_log_pos {end}", self.file);
        error
    }

    fn open_transaction(&mut self) -> SqlResult<()> {
        if !self.session.in_transaction() {
            self.session.start_transaction(Some(false));
            self.batch_start = Instant::now();
        }
        self.session.begin_statement()
    }

    fn commit(&mut self) -> SqlResult<()> {
        if !self.is_progress_stored {
            self.open_transaction()?;
            let wait = self.session.lock_wait();
            with_txn(&self.session.slot, |txn| Ok(self.progress.write(txn, wait)))??;
            self.session.commit()?;
            self.progress.revision += 1;
        }
        self.unbatched = self.unbatched.saturating_sub(self.batched);
        (self.is_progress_stored, self.batched, self.batch_bytes) = (true, 0, 0);
        Ok(())
    }

    fn apply(&mut self, event: &Event, end: u64) -> SqlResult<()> {
        let header = event.header();
        self.batch_bytes += event.data().len();
        self.session.context.session.lock().statement.start_micros =
            i64::from(header.timestamp()) * 1_000_000;
        let is_skipped = self.transaction.as_ref().is_some_and(|it| it.is_skipped);
        match decoding(|| event.read_data().map_err(damaged_event))? {
            Some(EventData::GtidEvent(gtid)) => self.start_source_transaction(&gtid, true),
            Some(EventData::AnonymousGtidEvent(gtid)) => self.start_source_transaction(&gtid.0, false),
            Some(EventData::QueryEvent(query)) => self.apply_query(&query, header.timestamp(), end),
            Some(EventData::XidEvent(_)) => self.end_source_transaction(end),
            Some(EventData::XaPrepareLogEvent(_)) if is_skipped => self.end_source_transaction(end),
            _ if is_skipped => Ok(()),
            Some(EventData::TableMapEvent(map)) => self.map_table(&map, event.data()),
            Some(EventData::RowsEvent(rows)) => self.apply_rows(&rows),
            Some(EventData::RotateEvent(rotate)) => {
                self.file = rotate.name().into_owned();
                self.pass(rotate.position())
            }
            Some(
                EventData::FormatDescriptionEvent(_)
                | EventData::PreviousGtidsEvent(_)
                | EventData::StopEvent,
            ) => self.pass(end),
            Some(EventData::HeartbeatEvent | EventData::RowsQueryEvent(_) | EventData::IgnorableEvent(_)) => {
                Ok(())
            }
            Some(EventData::IncidentEvent(_)) if self.progress.skips_next => self.end_source_transaction(end),
            Some(EventData::IncidentEvent(incident)) => {
                let text = format!(
                    "The incident LOST_EVENTS occurred on the source. Message: {}",
                    incident.message()
                );
                Err(SqlError::new(1590, text))
            }
            Some(
                EventData::IntvarEvent(_)
                | EventData::RandEvent(_)
                | EventData::UserVarEvent(_)
                | EventData::BeginLoadQueryEvent(_),
            ) => Err(statement_format_error()),
            _ if header.flags().contains(EventFlags::LOG_EVENT_IGNORABLE_F) => Ok(()),
            _ => Err(unsupported_event(
                &format!("events of type {}", header.event_type_raw()),
                "The source must be MySQL 8.0 or 8.4",
            )),
        }
    }

    /// Moves the position past an event between transactions.
    fn pass(&mut self, position: u64) -> SqlResult<()> {
        if self.transaction.is_some() {
            return Err(damaged_event("a transaction has no end"));
        }
        let next = LogCoordinates { file: self.file.clone(), position };
        if position != 0 && next != self.progress.applied {
            (self.progress.applied, self.is_progress_stored) = (next, false);
        }
        Ok(())
    }

    fn start_source_transaction(&mut self, event: &GtidEvent, has_gtid: bool) -> SqlResult<()> {
        if self.transaction.is_some() {
            return Err(damaged_event("a transaction has no end"));
        }
        if event.is_tagged() && !self.progress.skips_next {
            return Err(unsupported_event("tagged GTIDs", "Do not set a tag in gtid_next on the source"));
        }
        let gtid = (has_gtid && !event.is_tagged())
            .then(|| (SourceId(u128::from_be_bytes(event.sid())), event.gno()));
        let is_applied = gtid.is_some_and(|(source, number)| self.progress.gtids.contains(source, number));
        self.transaction = Some(SourceTransaction {
            gtid,
            fingerprint: TransactionFingerprint {
                micros: event.immediate_commit_timestamp(),
                connection: 0,
                size: event.tx_length(),
            },
            has_begun: false,
            is_skipped: self.progress.skips_next || is_applied,
        });
        Ok(())
    }

    fn current(&mut self) -> SqlResult<&mut SourceTransaction> {
        let text =
            "The position is inside a transaction. Set the source again, with the position of a GTID event";
        self.transaction.as_mut().ok_or_else(|| SqlError::new(1594, text))
    }

    /// Advances the progress past a transaction.
    fn finish_progress(progress: &mut Progress, transaction: &SourceTransaction, applied: LogCoordinates) {
        if let Some((source, number)) = transaction.gtid {
            progress.gtids.insert(source, number);
        }
        if let Some(index) = progress.cloned.iter().position(|it| *it == transaction.fingerprint) {
            progress.cloned.swap_remove(index);
        }
        (progress.applied, progress.has_created_table, progress.skips_next) = (applied, false, false);
    }

    fn end_source_transaction(&mut self, end: u64) -> SqlResult<()> {
        let transaction = std::mem::take(self.current()?);
        Self::finish_progress(
            &mut self.progress,
            &transaction,
            LogCoordinates { file: self.file.clone(), position: end },
        );
        (self.transaction, self.is_progress_stored) = (None, false);
        self.batched += 1;
        Ok(())
    }

    fn apply_query(&mut self, query: &QueryEvent<'_>, seconds: u32, end: u64) -> SqlResult<()> {
        let (text, mut transaction) = (query.query_raw(), std::mem::take(self.current()?));
        let had_begun = transaction.has_begun;
        if !had_begun {
            transaction.fingerprint.connection = query.thread_id();
            transaction.is_skipped |= self.progress.cloned.contains(&transaction.fingerprint);
            transaction.has_begun = text == b"BEGIN" || text.starts_with(b"XA START");
        }
        let (has_begun, is_skipped) = (transaction.has_begun, transaction.is_skipped);
        self.transaction = Some(transaction);
        match text {
            b"BEGIN" => Ok(()),
            b"COMMIT" => self.end_source_transaction(end),
            _ if is_skipped && has_begun && text != b"ROLLBACK" => Ok(()),
            _ if is_skipped => self.end_source_transaction(end),
            _ if text.starts_with(b"XA ") => {
                Err(unsupported_event("XA transactions", "Use ordinary transactions on the source"))
            }
            _ if query.error_code() != 0 => Err(unsupported_event(
                "a statement that failed on the source",
                "Repeat its effect here, and skip it",
            )),
            _ if !has_begun => self.apply_statement(query, text, seconds, Some(end)),
            _ if text.starts_with(b"SAVEPOINT ") || text.starts_with(b"ROLLBACK TO ") => {
                self.open_transaction()?;
                self.session.run_replicated_savepoint(&query.query())
            }
            _ => match text
                .strip_suffix(b" START TRANSACTION")
                .filter(|text| text.starts_with(b"CREATE TABLE"))
            {
                Some(_) if self.progress.has_created_table => Ok(()),
                Some(definition) => self.apply_statement(query, definition, seconds, None),
                None => Err(statement_format_error()),
            },
        }
    }

    /// Runs DDL, whose deciding transaction stores the progress. `end` is `None` if rows follow for the new table.
    fn apply_statement(
        &mut self,
        query: &QueryEvent<'_>,
        text: &[u8],
        seconds: u32,
        end: Option<u64>,
    ) -> SqlResult<()> {
        self.commit()?;
        let mut after = Progress { has_created_table: true, ..self.progress.clone() };
        if let Some(position) = end {
            let applied = LogCoordinates { file: self.file.clone(), position };
            Self::finish_progress(&mut after, self.current()?, applied);
        }
        self.session.run_replicated_statement(query, text, seconds, &after).map_err(|mut error| {
            error.message =
                format!("Error '{}' on query. Default database: '{}'", error.message, query.schema());
            error
        })?;
        // A statement that changes nothing, such as FLUSH PRIVILEGES, has not stored the progress.
        let stored = Progress::read(&mut *self.session.store.begin(Default::default()))?;
        self.is_progress_stored = stored.revision == after.revision + 1
            && (&stored.applied, stored.has_created_table) == (&after.applied, after.has_created_table);
        after.revision += u64::from(self.is_progress_stored);
        self.progress = after;
        self.transaction = self.transaction.take().filter(|_| end.is_none());
        self.commit()
    }

    fn map_table(&mut self, map: &TableMapEvent<'_>, event: &[u8]) -> SqlResult<()> {
        let catalog_version = self.session.store.catalog_version();
        let known = self.tables.get(&map.table_id());
        if known.is_some_and(|known| known.catalog_version == catalog_version && known.event == event) {
            return Ok(());
        }
        if self.tables.len() >= CACHED_TABLES_MAX {
            self.tables.retain(|_, known| known.catalog_version == catalog_version);
        }
        let [database, name] =
            [map.database_name(), map.table_name()].map(|name| fold_name(name.into_owned()));
        // Amazon RDS logs the changes of its own tables, such as its heartbeat.
        let table = if database == "mysql" && name.starts_with("rds_") {
            None
        } else {
            let table = self.session.schema_view().permanent_table(&database, &name)?;
            let table = table
                .filter(|it| it.view.is_none())
                .ok_or_else(|| SqlError::no_such_table(&database, &name))?;
            let conversions = self.session.context.instance.variables.get("replica_type_conversions")?;
            Some(decoding(|| SourceTable::new(map, table, &conversions.text()))?)
        };
        self.tables.insert(map.table_id(), MappedTable { event: event.to_vec(), catalog_version, table });
        Ok(())
    }

    fn apply_rows(&mut self, rows: &RowsEventData<'_>) -> SqlResult<()> {
        if matches!(rows, RowsEventData::PartialUpdateRowsEvent(_)) {
            return Err(unsupported_event(
                "partial JSON updates",
                "Clear binlog_row_value_options on the source",
            ));
        }
        self.current()?;
        self.open_transaction()?;
        let mapped =
            self.tables.get(&rows.table_id()).ok_or_else(|| damaged_event("rows have no table map"))?;
        let Some(source) = &mapped.table else { return Ok(()) };
        let checks_keys = !rows.flags().contains(RowsEventFlags::NO_FOREIGN_KEY_CHECKS);
        self.session.set_replication_variable("foreign_key_checks", checks_keys.into())?;
        let view = self.session.schema_view();
        let executor = DmlExecutor::new(&self.session.engine, &view, BindValues::default());
        executor.lock_table_definition(&source.table)?;
        let mut last_found = None;
        let applied = source.for_each_row(rows, |before, after| {
            executor.apply_replicated_row(source, (before, after), &mut last_found)
        });
        applied.map_err(|mut error| {
            let kind = match (rows.columns_before_image(), rows.columns_after_image()) {
                (None, _) => "Write",
                (_, None) => "Delete",
                _ => "Update",
            };
            let (database, table, code) = (&source.table.database, &source.table.name, error.code);
            error.message = format!(
                "Could not execute {kind}_rows event on table {database}.{table}; {}, Error_code: {code}",
                error.message
            );
            error
        })
    }
}
