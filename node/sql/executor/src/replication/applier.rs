//! Applies the events of one connection to a source, each transaction exactly once.
//!
//! Transactions that have already arrived share a commit, which includes the progress. After any failure, the open
//! transaction is rolled back and a new applier starts from the stored progress. In the cluster's own log, each of
//! them stays a transaction, with the source's server ID and GTID.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use mysql_common::binlog::consts::EventFlags;
use mysql_common::binlog::events::{Event, EventData, GtidEvent, QueryEvent, RowsEventData, TableMapEvent};
use node_api::replication::{ApplierTask, LogCoordinates};
use node_binlog::{
    Change, Gtid, GtidSet, Origin, ReplicatedTransaction, SourceId, SourceIdentity, SourceStatement,
    parse_file_name,
};
use node_binlog_store::{
    Arrival, CommitMark, Lineage, LogSettings, Progress, Provenance, TransactionFingerprint,
    add_unlogged_gtids, is_logging,
};
use node_error_codes::{ER_SLAVE_INCIDENT, ER_SLAVE_RELAY_LOG_READ_FAILURE};
use node_locks::memory_budget;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::replication::TransactionTimes;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::fold_name;

use super::deployment::{Deployment, now_ms};
use super::insert_order::InsertOrder;
use super::is_ignored_table;
use super::source::{
    Failure, SourceMessage, SourceStream, damaged_event, decoding, gtid_of, unsupported_event,
};
use super::source_table::{SourceTable, check_column_positions};
use crate::binary_log::SourceDdlLogging;
use crate::session::ApplierSession;

/// A commit follows the first transaction that reaches one of these limits.
const BATCH_BYTES: usize = 128 << 10;
const BATCH_TIME: Duration = Duration::from_millis(50);
/// How often an idle applier checks whether it has been stopped.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(100);
const CACHED_TABLES_MAX: usize = 4096;

/// Why a source transaction is not applied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SkipReason {
    /// Its GTID has been applied, or it was made here and has come back.
    Known,
    /// This volume was copied with its changes, but not with its GTID.
    Cloned,
    /// A user has asked to skip it.
    Requested,
}

/// The source transaction that is being applied.
#[derive(Default)]
struct SourceTransaction {
    identity: SourceIdentity,
    /// The connection is known only from the first statement.
    fingerprint: TransactionFingerprint,
    /// Its time on the server that has made it, by which that server recognizes it.
    original_micros: u64,
    times: TransactionTimes,
    has_begun: bool,
    skip_reason: Option<SkipReason>,
    /// The CREATE TABLE that precedes the rows, with its time and connection.
    definition: Option<(Origin, SourceStatement)>,
}

struct MappedTable {
    event: Vec<u8>,
    catalog_version: u64,
    /// `None` for a table whose changes are ignored.
    table: Option<SourceTable>,
    task: Arc<ApplierTask>,
}

pub(super) struct Applier<'a> {
    session: &'a mut ApplierSession,
    stream: &'a SourceStream,
    source_uuid: SourceId,
    /// The server ID in the source's log, which is not the `@@server_id` of a Borealis instance.
    source_log_server_id: u32,
    lineage: Lineage,
    /// The transactions' server IDs for which `lineage` is current, with the log's own ID and whether it was open.
    lineage_read_for: HashSet<(u32, u32, bool)>,
    /// The GTIDs of former identities that the volume has, but the progress lacks.
    inherited_gtids: GtidSet,
    /// The GTIDs in the open commit that the log will not get.
    unlogged: GtidSet,
    /// Whether the last event was a heartbeat or the end of a transaction, after which the source may have no more.
    may_be_at_end: bool,
    /// The progress after the last complete transaction, which may not be committed yet.
    progress: Progress,
    is_progress_stored: bool,
    /// The source's current file.
    file: String,
    transaction: Option<SourceTransaction>,
    /// The last complete transaction in the open commit.
    last_batched: Option<TransactionTimes>,
    tables: HashMap<u64, MappedTable>,
    insert_order: InsertOrder,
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

/// The statement keeps the second in which it has started, and `original_micros` if that is in the same second.
fn copy_statement(
    event: &Event,
    query: &QueryEvent<'_>,
    original_micros: u64,
    precedes_rows: bool,
) -> (Origin, SourceStatement) {
    let header = event.header();
    let start = u64::from(header.timestamp()) * 1_000_000;
    let micros = if (start..start + 1_000_000).contains(&original_micros) { original_micros } else { start };
    let origin = Origin { micros, connection: query.thread_id() };
    (origin, SourceStatement { flags: header.flags_raw() as u8, body: event.data().to_vec(), precedes_rows })
}

/// Returns enough of a statement to name its object, but no password.
fn first_words(text: &[u8]) -> String {
    const BYTES_MAX: usize = 200;
    let start = String::from_utf8_lossy(&text[..text.len().min(BYTES_MAX)]);
    start.split_whitespace().take(3).collect::<Vec<_>>().join(" ")
}

impl<'a> Applier<'a> {
    pub(super) fn new(
        session: &'a mut ApplierSession,
        stream: &'a SourceStream,
        progress: Progress,
        unbatched: usize,
    ) -> Self {
        Self {
            source_uuid: SourceId::parse(&stream.uuid).unwrap_or_default(),
            source_log_server_id: 0,
            lineage: Lineage::default(),
            lineage_read_for: HashSet::new(),
            inherited_gtids: GtidSet::default(),
            session,
            stream,
            unlogged: GtidSet::default(),
            may_be_at_end: false,
            file: progress.applied.file.clone(),
            progress,
            is_progress_stored: true,
            transaction: None,
            last_batched: None,
            tables: HashMap::new(),
            insert_order: InsertOrder::default(),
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
    pub(super) fn run(&mut self) -> Result<std::convert::Infallible, Failure> {
        let stream = self.stream;
        self.session.reset_settings()?;
        self.adopt_server_id()?;
        self.progress.source_uuid.clone_from(&stream.uuid);
        loop {
            self.session.kill().check()?;
            let mut message = stream.messages.try_recv().map_err(|_| RecvTimeoutError::Timeout);
            let is_full = self.unbatched > 0
                || self.batch_bytes >= BATCH_BYTES
                || self.batch_start.elapsed() >= BATCH_TIME;
            if self.transaction.is_none() && !self.is_progress_stored && (message.is_err() || is_full) {
                self.commit()?;
            }
            if message.is_err() && std::mem::take(&mut self.may_be_at_end) {
                self.publish_lag(Duration::ZERO);
            }
            message = message.or_else(|_| stream.messages.recv_timeout(KILL_POLL_INTERVAL));
            match message {
                Ok(SourceMessage::Event(event, end)) => {
                    let applied = self.apply(&event, end);
                    memory_budget::end_statement();
                    applied.map_err(|error| self.locate(error, end))?;
                }
                Ok(SourceMessage::Padding) => {}
                Ok(SourceMessage::Failed(failure)) => return Err(failure),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Failure::Connection(SqlError::disconnect()));
                }
            }
        }
    }

    /// Starts a new file if the log still has another server ID, by which its events could not be recognized.
    fn adopt_server_id(&self) -> SqlResult<()> {
        let (instance, kill) = (self.session.instance(), self.session.kill());
        loop {
            let log = instance.binary_log(kill.flag())?;
            if log.rotate_if(|file| file.server_id != log.settings.server_id, None)? {
                return Ok(());
            }
            kill.wait(KILL_POLL_INTERVAL);
            kill.check()?;
        }
    }

    fn publish_lag(&self, lag: Duration) {
        self.session.instance().applier.lock().lag = Some((lag, Instant::now()));
    }

    fn publish_task(&self, task: Arc<ApplierTask>) {
        self.session.instance().applier.lock().task = Some(task);
    }

    fn publish_commit(&mut self) {
        let mut activity = self.session.instance().applier.lock();
        (activity.task, activity.applying) = (None, self.transaction.as_ref().map(|it| it.times));
        if let Some(times) = self.last_batched.take() {
            activity.last_applied = Some(TransactionTimes { end_apply: now_ms() * 1000, ..times });
        }
    }

    fn locate(&self, mut error: SqlError, end: u64) -> SqlError {
        error.message += &format!("; the event's source log {}, end_log_pos {end}", self.file);
        error
    }

    fn open_transaction(&mut self) -> SqlResult<()> {
        if !self.session.in_transaction() {
            self.batch_start = Instant::now();
        }
        self.session.begin_statement()
    }

    fn commit(&mut self) -> SqlResult<()> {
        if !self.is_progress_stored {
            self.open_transaction()?;
            self.session.with_txn(|txn, wait| self.progress.write(txn, wait))?;
            let (unlogged, applied) = (std::mem::take(&mut self.unlogged), &self.progress.gtids);
            if !unlogged.is_empty() {
                self.session.with_txn(|txn, wait| add_unlogged_gtids(txn, wait, &unlogged, applied))?;
            }
            self.session.commit()?;
            self.progress.revision += 1;
        }
        self.publish_commit();
        self.unbatched = self.unbatched.saturating_sub(self.batched);
        (self.is_progress_stored, self.batched, self.batch_bytes) = (true, 0, 0);
        Ok(())
    }

    fn apply(&mut self, event: &Event, end: u64) -> SqlResult<()> {
        let header = event.header();
        self.batch_bytes += event.data().len();
        self.session.set_time(header.timestamp());
        let is_skipped = self.transaction.as_ref().is_some_and(|it| it.skip_reason.is_some());
        match decoding(|| event.read_data().map_err(damaged_event))? {
            Some(EventData::GtidEvent(gtid)) => self.start_source_transaction(event, &gtid, gtid_of(&gtid)),
            Some(EventData::AnonymousGtidEvent(gtid)) => self.start_source_transaction(event, &gtid.0, None),
            Some(EventData::QueryEvent(query)) => self.apply_query(event, &query, end),
            Some(EventData::XidEvent(_)) => self.end_source_transaction(end),
            Some(EventData::XaPrepareLogEvent(_)) if is_skipped => self.end_source_transaction(end),
            _ if is_skipped => Ok(()),
            Some(EventData::TableMapEvent(map)) => self.map_table(&map, event.data()),
            Some(EventData::RowsEvent(rows)) => self.apply_rows(&rows),
            Some(EventData::RotateEvent(rotate)) => {
                self.file = rotate.name().into_owned();
                self.pass(rotate.position())
            }
            Some(EventData::FormatDescriptionEvent(_)) => {
                self.source_log_server_id = header.server_id();
                self.pass(end)
            }
            Some(EventData::PreviousGtidsEvent(_) | EventData::StopEvent) => self.pass(end),
            // The source has left out the transactions before this position whose GTIDs are applied.
            Some(EventData::HeartbeatEvent) if self.transaction.is_none() => {
                self.may_be_at_end = true;
                self.pass(end.max(self.progress.applied.position))
            }
            Some(EventData::HeartbeatEvent | EventData::RowsQueryEvent(_) | EventData::IgnorableEvent(_)) => {
                Ok(())
            }
            Some(EventData::IncidentEvent(_)) if self.progress.skips_next => self.end_source_transaction(end),
            Some(EventData::IncidentEvent(incident)) => {
                let text = format!(
                    "The incident LOST_EVENTS occurred on the source. Message: {}",
                    incident.message()
                );
                Err(SqlError::new(ER_SLAVE_INCIDENT, text))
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

    /// Reads the volume's identities again if they may have changed, before a transaction with this server ID.
    fn refresh_lineage(&mut self, server_id: u32, own: &LogSettings) -> SqlResult<()> {
        let instance = self.session.instance();
        let key = (server_id, own.server_id, instance.variables.is_binary_log_open());
        if !self.lineage_read_for.contains(&key) {
            self.lineage = instance.binary_log(self.session.kill().flag())?.lineage()?;
            self.inherited_gtids = self.lineage.inherited_gtids(&self.progress.gtids);
            self.lineage_read_for.retain(|known| (known.1, known.2) == (key.1, key.2));
            self.lineage_read_for.insert(key);
        }
        Ok(())
    }

    /// Decides at its first statement whether the volume has made a transaction itself, under any of its identities.
    fn check_provenance(&mut self, transaction: &mut SourceTransaction, end: u64) -> SqlResult<()> {
        let (instance, kill) = (self.session.instance(), self.session.kill());
        let arrival = Arrival {
            identity: transaction.identity,
            mark: CommitMark(transaction.original_micros),
            sender: (self.source_uuid, self.stream.server_id),
            position: parse_file_name(&self.file).map(|file| (file, end)),
            follows_origin: self.progress.follows_origin,
            expects_gtids: instance.variables.requests_gtids(),
            is_logged: instance.variables.is_binary_log_open(),
        };
        match self.lineage.provenance(&arrival, || instance.binary_log(kill.flag()))? {
            Provenance::Foreign => {}
            Provenance::Own => transaction.skip_reason = Some(SkipReason::Known),
            Provenance::Inherited => transaction.skip_reason = Some(SkipReason::Cloned),
            Provenance::Diverged if arrival.expects_gtids && arrival.identity.gtid.is_some() => {}
            // No server has its ID any more. With the source's, it is not applied there again if the source follows us.
            Provenance::Diverged => transaction.identity.server_id = self.source_log_server_id,
        }
        Ok(())
    }

    fn start_source_transaction(
        &mut self,
        event: &Event,
        start: &GtidEvent,
        gtid: Option<Gtid>,
    ) -> SqlResult<()> {
        if self.transaction.is_some() {
            return Err(damaged_event("a transaction has no end"));
        }
        if start.is_tagged() && !self.progress.skips_next {
            return Err(unsupported_event("tagged GTIDs", "Do not set a tag in gtid_next on the source"));
        }
        let micros = match start.immediate_commit_timestamp() {
            0 => u64::from(event.header().timestamp()) * 1_000_000,
            micros => micros,
        };
        let times = TransactionTimes {
            gtid,
            original_commit: start.original_commit_timestamp(),
            immediate_commit: micros,
            start_apply: now_ms() * 1000,
            end_apply: 0,
        };
        self.may_be_at_end = false;
        if self.batched == 0 {
            self.session.instance().applier.lock().applying = Some(times);
            self.publish_lag(self.stream.age(micros));
        }
        let identity = SourceIdentity { server_id: event.header().server_id(), gtid };
        let own = self.session.instance().variables.log_settings(0);
        self.refresh_lineage(identity.server_id, &own)?;
        let is_own = gtid.is_some_and(|(source, number)| {
            source == own.source || self.inherited_gtids.contains(source, number)
        });
        let is_known =
            is_own || gtid.is_some_and(|(source, number)| self.progress.gtids.contains(source, number));
        self.transaction = Some(SourceTransaction {
            // The progress has only the GTIDs of other servers.
            identity: SourceIdentity { gtid: gtid.filter(|_| !is_own), ..identity },
            fingerprint: TransactionFingerprint { micros, connection: 0, size: start.tx_length() },
            original_micros: Some(times.original_commit).filter(|it| *it != 0).unwrap_or(micros),
            times,
            skip_reason: if is_known {
                Some(SkipReason::Known)
            } else {
                self.progress.skips_next.then_some(SkipReason::Requested)
            },
            ..SourceTransaction::default()
        });
        Ok(())
    }

    fn current(&mut self) -> SqlResult<&mut SourceTransaction> {
        let text =
            "The position is inside a transaction. Set the source again, with the position of a GTID event";
        self.transaction.as_mut().ok_or_else(|| SqlError::new(ER_SLAVE_RELAY_LOG_READ_FAILURE, text))
    }

    /// Advances the progress past a transaction.
    fn finish_progress(progress: &mut Progress, transaction: &SourceTransaction, applied: LogCoordinates) {
        if let Some((source, number)) = transaction.identity.gtid {
            progress.gtids.insert(source, number);
        }
        if let Some(index) = progress.cloned.iter().position(|it| *it == transaction.fingerprint) {
            progress.cloned.swap_remove(index);
        }
        (progress.applied, progress.has_created_table, progress.skips_next) = (applied, false, false);
    }

    /// Gives the source's identity to the rows that a transaction has logged.
    fn log_identity(&mut self, transaction: &mut SourceTransaction) -> SqlResult<()> {
        let identity = transaction.identity;
        match (transaction.skip_reason, identity.gtid) {
            (Some(SkipReason::Cloned), Some((source, number))) => self.unlogged.insert(source, number),
            (Some(SkipReason::Known | SkipReason::Cloned), _) => {}
            _ => {
                self.open_transaction()?;
                let variables = &self.session.instance().variables;
                let is_logged_if_empty =
                    identity.gtid.is_some() && variables.requests_gtids() && variables.is_binary_log_open();
                let (origin, statement) = match transaction.definition.take() {
                    Some((origin, statement)) if self.session.with_txn(|txn, _| is_logging(txn))? => {
                        (origin, Some(statement))
                    }
                    _ => (Origin { micros: transaction.original_micros, connection: 0 }, None),
                };
                let logged = ReplicatedTransaction { identity, statement, is_logged_if_empty };
                self.session.with_txn(|txn, _| Ok(txn.log(origin, &Change::Replicated(&logged))?))?;
            }
        }
        Ok(())
    }

    fn end_source_transaction(&mut self, end: u64) -> SqlResult<()> {
        let mut transaction = std::mem::take(self.current()?);
        self.log_identity(&mut transaction)?;
        Self::finish_progress(
            &mut self.progress,
            &transaction,
            LogCoordinates { file: self.file.clone(), position: end },
        );
        (self.transaction, self.is_progress_stored, self.may_be_at_end) = (None, false, true);
        self.last_batched = Some(transaction.times);
        self.batched += 1;
        Ok(())
    }

    fn apply_query(&mut self, event: &Event, query: &QueryEvent<'_>, end: u64) -> SqlResult<()> {
        let (text, mut transaction) = (query.query_raw(), std::mem::take(self.current()?));
        let had_begun = transaction.has_begun;
        if !had_begun {
            transaction.fingerprint.connection = query.thread_id();
            if self.progress.cloned.contains(&transaction.fingerprint) {
                transaction.skip_reason = Some(SkipReason::Cloned);
            } else if transaction.skip_reason.is_none() {
                self.check_provenance(&mut transaction, end)?;
            }
            transaction.has_begun = text == b"BEGIN" || text.starts_with(b"XA START");
        }
        let (has_begun, is_skipped) = (transaction.has_begun, transaction.skip_reason.is_some());
        let definition =
            text.strip_suffix(b" START TRANSACTION").filter(|text| text.starts_with(b"CREATE TABLE"));
        // The log needs the table even if its rows are skipped.
        if definition.is_some() && (!is_skipped || self.progress.has_created_table) {
            transaction.definition = Some(copy_statement(event, query, transaction.original_micros, true));
        }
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
                "Repeat its effect here with sql_log_bin = 0, and skip it",
            )),
            _ if !has_begun => self.apply_statement(event, query, text, Some(end)),
            _ if text.starts_with(b"SAVEPOINT ") || text.starts_with(b"ROLLBACK TO ") => {
                self.open_transaction()?;
                self.session.run_savepoint(&query.query())
            }
            _ => match definition {
                Some(_) if self.progress.has_created_table => Ok(()),
                Some(definition) => self.apply_statement(event, query, definition, None),
                None => Err(statement_format_error()),
            },
        }
    }

    /// Runs DDL, whose deciding transaction stores the progress. `end` is `None` if rows follow for the new table.
    fn apply_statement(
        &mut self,
        event: &Event,
        query: &QueryEvent<'_>,
        text: &[u8],
        end: Option<u64>,
    ) -> SqlResult<()> {
        self.commit()?;
        let (identity, micros, original_micros) =
            self.current().map(|it| (it.identity, it.fingerprint.micros, it.original_micros))?;
        self.publish_lag(self.stream.age(micros));
        self.publish_task(Arc::new(ApplierTask::Statement(first_words(text))));
        let logging = match end {
            None => SourceDdlLogging::WithRows,
            Some(_) => {
                let (origin, statement) = copy_statement(event, query, original_micros, false);
                let copy =
                    ReplicatedTransaction { identity, statement: Some(statement), is_logged_if_empty: false };
                SourceDdlLogging::Copied(origin, copy)
            }
        };
        let mut after = Progress { has_created_table: true, ..self.progress.clone() };
        if let Some(position) = end {
            let applied = LogCoordinates { file: self.file.clone(), position };
            Self::finish_progress(&mut after, self.current()?, applied);
        }
        let seconds = event.header().timestamp();
        self.session.run_statement(query, text, seconds, &after, logging, &self.insert_order).map_err(
            |mut error| {
                error.message =
                    format!("Error '{}' on query. Default database: '{}'", error.message, query.schema());
                error
            },
        )?;
        // A statement that changes nothing, such as FLUSH PRIVILEGES, has not stored the progress.
        let stored = Progress::read(&mut *self.session.store().begin(Default::default()))?;
        self.is_progress_stored = stored.revision == after.revision + 1
            && (&stored.applied, stored.has_created_table) == (&after.applied, after.has_created_table);
        after.revision += u64::from(self.is_progress_stored);
        self.progress = after;
        if let Some(mut transaction) = self.transaction.take_if(|_| end.is_some()) {
            if !self.is_progress_stored {
                self.log_identity(&mut transaction)?;
            }
            (self.last_batched, self.may_be_at_end) = (Some(transaction.times), true);
        }
        self.commit()
    }

    fn map_table(&mut self, map: &TableMapEvent<'_>, event: &[u8]) -> SqlResult<()> {
        let catalog_version = self.session.store().catalog_version();
        let known = self.tables.get(&map.table_id());
        if known.is_some_and(|known| known.catalog_version == catalog_version && known.event == event) {
            return Ok(());
        }
        if self.tables.len() >= CACHED_TABLES_MAX {
            self.tables.retain(|_, known| known.catalog_version == catalog_version);
        }
        let [database, name] =
            [map.database_name(), map.table_name()].map(|name| fold_name(name.into_owned()));
        let table = if is_ignored_table(&database, &name) {
            None
        } else {
            let table = self.session.catalog().permanent_table(&database, &name)?;
            let table = table
                .filter(|it| it.view.is_none())
                .ok_or_else(|| SqlError::no_such_table(&database, &name))?;
            if Deployment::load(self.session.store(), self.session.instance())?
                .is_some_and(|it| it.follows_blue())
            {
                decoding(|| check_column_positions(map, &table))?;
            }
            let conversions = self.session.instance().variables.get("replica_type_conversions")?;
            Some(decoding(|| SourceTable::new(map, table, &conversions.text()))?)
        };
        let task = Arc::new(ApplierTask::Rows(format!("{database}.{name}")));
        self.tables
            .insert(map.table_id(), MappedTable { event: event.to_vec(), catalog_version, table, task });
        Ok(())
    }

    fn apply_rows(&mut self, rows: &RowsEventData<'_>) -> SqlResult<()> {
        if matches!(rows, RowsEventData::PartialUpdateRowsEvent(_)) {
            return Err(unsupported_event(
                "partial JSON updates",
                "Clear binlog_row_value_options on the source",
            ));
        }
        let connection = self.current()?.fingerprint.connection;
        self.open_transaction()?;
        let mapped =
            self.tables.get(&rows.table_id()).ok_or_else(|| damaged_event("rows have no table map"))?;
        let Some(source) = &mapped.table else { return Ok(()) };
        self.publish_task(mapped.task.clone());
        let inserted_by = rows.columns_before_image().is_none().then_some(connection);
        let applied = self.session.apply_rows(source, rows, &mut self.insert_order, inserted_by);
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
