//! The commands and statements that read and manage the binary log.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use node_binlog::{DumpRequest, DumpStart, EventDescription, FIRST_POSITION, file_name, parse_file_name};
use node_binlog_store::{BinaryLog, LogReader, PurgeLimit};
use node_error_codes::{
    ER_ERROR_WHEN_EXECUTING_COMMAND, ER_MALFORMED_PACKET, ER_SOURCE_FATAL_ERROR_READING_BINLOG,
    ER_UNKNOWN_ERROR, ER_UNKNOWN_TARGET_BINLOG,
};
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::log_position::{LogPosition, PositionRequest};
use node_sql_catalog::plan::BinaryLogChange;
use node_sql_parser::ast::ShowBinaryLog;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use super::Session;
use crate::connection::BindValues;

/// How often a reader at the end of the log looks for new commits.
const POLL_INTERVAL: Duration = Duration::from_millis(40);

/// Receives the events of a dump.
pub trait EventSink {
    /// Queues an event for the client.
    fn event(&mut self, event: &[u8]) -> SqlResult<()>;
    /// Sends the queued events.
    fn flush(&mut self) -> SqlResult<()>;
}

/// A dump's entry in [`InstanceState::log_readers`].
struct ReaderRegistration<'a> {
    instance: &'a InstanceState,
    identity: Option<String>,
    connection: u64,
}

impl ReaderRegistration<'_> {
    fn check_not_replaced(&self) -> SqlResult<()> {
        let is_current = |identity| self.instance.log_readers.lock().get(identity) == Some(&self.connection);
        if self.identity.as_ref().is_none_or(is_current) {
            return Ok(());
        }
        let text =
            "A replica with the same server_uuid/server_id as this replica has connected to the source";
        Err(SqlError::new(ER_SOURCE_FATAL_ERROR_READING_BINLOG, text))
    }
}

impl Drop for ReaderRegistration<'_> {
    fn drop(&mut self) {
        self.instance.log_readers.lock().retain(|_, connection| *connection != self.connection);
    }
}

impl Session {
    fn binary_log(&self) -> SqlResult<BinaryLog> {
        self.context.instance.binary_log(self.interrupt.kill.flag())
    }

    fn log_position(&self, request: PositionRequest) -> SqlResult<LogPosition> {
        self.context.instance.binary_log_position(request, self.interrupt.kill.flag())
    }

    /// Fails unless the account may read the binary log.
    pub fn authorize_replica(&self) -> SqlResult<()> {
        match self.privileges()?.global().contains(Privileges::REPLICATION_SLAVE) {
            true => Ok(()),
            false => Err(SqlError::specific_access_denied_error("REPLICATION SLAVE")),
        }
    }

    /// Returns the user variable with which a client has configured its dump.
    fn dump_option(&self, name: &str) -> Option<String> {
        let session = self.context.session.lock();
        ["source", "master"]
            .iter()
            .find_map(|prefix| session.user_variable(&format!("{prefix}_{name}"))?.display())
    }

    /// Serves COM_BINLOG_DUMP or COM_BINLOG_DUMP_GTID.
    pub fn dump_binary_log(
        &mut self,
        payload: &[u8],
        by_gtid: bool,
        sink: &mut dyn EventSink,
    ) -> SqlResult<()> {
        self.binary_log()?.catch_up().map_err(|_| SqlError::disconnect())?;
        self.authorize_replica()?;
        let request = DumpRequest::decode(payload, by_gtid)
            .ok_or_else(|| SqlError::new(ER_MALFORMED_PACKET, "Malformed communication packet."))?;
        let checksum = self.dump_option("binlog_checksum").ok_or_else(|| {
            SqlError::new(
                ER_SOURCE_FATAL_ERROR_READING_BINLOG,
                "Events have checksums. Set @source_binlog_checksum if the client can handle them",
            )
        })?;
        // A dump may last for days, so it must not keep a snapshot or locks.
        self.reset_transaction();
        let readers = &self.context.instance.log_metrics.readers;
        readers.fetch_add(1, Relaxed);
        let registration = self.register_reader(request.server_id);
        let result = self.send_events(request, checksum.eq_ignore_ascii_case("CRC32"), &registration, sink);
        readers.fetch_sub(1, Relaxed);
        // Clients give up after an error, but reconnect after a lost connection.
        result.map_err(|error| {
            if matches!(error.code, ER_SOURCE_FATAL_ERROR_READING_BINLOG | ER_UNKNOWN_ERROR) {
                error
            } else {
                SqlError::disconnect()
            }
        })
    }

    /// Replaces any reader with the same UUID, or with the same server ID if the client has set no UUID.
    fn register_reader(&self, server_id: u32) -> ReaderRegistration<'_> {
        let session = self.context.session.lock();
        let uuid =
            ["replica_uuid", "slave_uuid"].iter().find_map(|name| session.user_variable(name)?.display());
        let identity = uuid.or_else(|| (server_id != 0).then(|| server_id.to_string()));
        let (instance, connection) = (&*self.context.instance, session.connection_id);
        drop(session);
        instance.log_readers.lock().extend(identity.clone().map(|identity| (identity, connection)));
        ReaderRegistration { instance, identity, connection }
    }

    fn send_events(
        &self,
        request: DumpRequest,
        expects_checksum: bool,
        registration: &ReaderRegistration<'_>,
        sink: &mut dyn EventSink,
    ) -> SqlResult<()> {
        let (instance, kill) = (&self.context.instance, &self.interrupt.kill);
        let nanoseconds = self.dump_option("heartbeat_period").and_then(|text| text.parse::<f64>().ok());
        let heartbeat =
            nanoseconds.filter(|period| *period > 0.0).map(|period| Duration::from_nanos(period as u64));
        let mut reader = LogReader::open(&self.binary_log()?, request.start, expects_checksum)?;
        let mut last_sent = Instant::now();
        loop {
            registration.check_not_replaced()?;
            let log = self.binary_log()?;
            let revision = log.head()?.map(|head| head.revision);
            let mut send = |event: &[u8]| {
                kill.check()?;
                instance.log_metrics.sent_bytes.fetch_add(event.len() as u64, Relaxed);
                sink.event(event)
            };
            while reader.read(&log, &mut send)? {
                registration.check_not_replaced()?;
                last_sent = Instant::now();
            }
            if heartbeat.is_some_and(|period| last_sent.elapsed() >= period) {
                send(&reader.heartbeat())?;
                last_sent = Instant::now();
            }
            sink.flush()?;
            if !request.follows {
                return Ok(());
            }
            if kill.wait(POLL_INTERVAL)
                || instance.host.has_client_left(registration.connection)
                || self.background.log_agent.is_stopping()
            {
                return Err(SqlError::disconnect());
            }
            // One of the waiting readers sequences the log for all of them.
            if log.head()?.map(|head| head.revision) == revision {
                self.binary_log()?.flush()?;
            }
        }
    }

    pub(super) fn show_binary_log(
        &self,
        show: &ShowBinaryLog,
        row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let log = self.binary_log()?;
        let request = match show {
            ShowBinaryLog::Status => PositionRequest::OfRows,
            ShowBinaryLog::Files | ShowBinaryLog::Events { .. } => PositionRequest::AfterAcknowledgedCommits,
        };
        let LogPosition::Known(status) = self.log_position(request)? else {
            return if *show == ShowBinaryLog::Files { Err(SqlError::no_binary_logging()) } else { Ok(()) };
        };
        match show {
            ShowBinaryLog::Status => {
                // A reader that finds GTIDs here expects them in the log.
                let file = status.current;
                let gtids = if file.has_gtids { status.gtids.executed.to_string() } else { String::new() };
                row(&[file_name(file.number).into(), file.size().into(), "".into(), "".into(), gtids.into()])
            }
            ShowBinaryLog::Files => log
                .files()?
                .iter()
                .try_for_each(|file| row(&[file_name(file.number).into(), file.size().into(), "No".into()])),
            ShowBinaryLog::Events { file, position, rows } => {
                let start = DumpStart::Position(file.clone(), FIRST_POSITION.max(*position));
                self.show_events(&log, start, rows.clone(), row).map_err(|error| match error.code {
                    ER_SOURCE_FATAL_ERROR_READING_BINLOG => SqlError::new(
                        ER_ERROR_WHEN_EXECUTING_COMMAND,
                        format!("Error when executing command SHOW BINLOG EVENTS: {}", error.message),
                    ),
                    _ => error,
                })
            }
        }
    }

    fn show_events(
        &self,
        log: &BinaryLog,
        start: DumpStart,
        wanted: std::ops::Range<u64>,
        row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let mut reader = LogReader::open(log, start, true)?;
        let (file, mut count, mut has_more) = (reader.file_number(), 0, true);
        while has_more && reader.file_number() == file && count < wanted.end {
            self.interrupt.kill.check()?;
            has_more = reader.read(log, &mut |event| {
                let Some(EventDescription { kind, server_id, end, info }) = EventDescription::new(event)
                else {
                    return Ok(());
                };
                if wanted.contains(&count) {
                    let (start, server_id) = (end - event.len() as u64, u64::from(server_id));
                    row(&[
                        file_name(file).into(),
                        start.into(),
                        kind.into(),
                        server_id.into(),
                        end.into(),
                        info.into(),
                    ])?;
                }
                count += 1;
                Ok(())
            })?;
        }
        Ok(())
    }

    pub(super) fn change_binary_log(
        &mut self,
        change: &BinaryLogChange,
        values: BindValues<'_>,
    ) -> SqlResult<()> {
        let log = self.binary_log()?;
        if matches!(self.log_position(PositionRequest::Sequenced)?, LogPosition::Closed) {
            return Ok(());
        }
        match change {
            BinaryLogChange::Rotate => {
                while self.store.is_writable() && !self.binary_log()?.rotate_if(|_| true, None)? {
                    self.interrupt.kill.wait(POLL_INTERVAL);
                    self.interrupt.kill.check()?;
                }
                Ok(())
            }
            BinaryLogChange::PurgeTo(name) => {
                let file = log.files()?.into_iter().find(|file| parse_file_name(name) == Some(file.number));
                let file = file.ok_or_else(|| {
                    SqlError::new(ER_UNKNOWN_TARGET_BINLOG, "Target log not found in binlog index")
                })?;
                log.purge(PurgeLimit::BeforeFile(file.number))
            }
            BinaryLogChange::PurgeBefore(time) => {
                log.purge(PurgeLimit::ClosedBefore(self.evaluate_time("BEFORE", time, values)?))
            }
            BinaryLogChange::Reset => {
                Err(SqlError::unsupported("resetting the binary log, which would reuse its positions"))
            }
        }
    }
}
