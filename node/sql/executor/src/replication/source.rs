//! Receives a source's events on a separate thread, and verifies them.

use std::io::{self, BufRead};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{BinlogRequest, BinlogStream};
use mysql_common::binlog::consts::{BinlogChecksumAlg, EventType};
use mysql_common::binlog::events::{Event, GtidEvent, RotateEvent, TransactionPayloadEvent};
use mysql_common::packets::{GnoInterval, Sid};
use node_api::replication::{LogCoordinates, SourceConnection, SourceTls};
use node_binlog::{Gtid, SourceId};
use node_binlog_store::Progress;
use node_error_codes::{
    CR_CONN_HOST_ERROR, CR_SERVER_LOST, ER_NET_PACKET_TOO_LARGE, ER_NETWORK_READ_EVENT_CHECKSUM_FAILURE,
    ER_NOT_SUPPORTED_YET, ER_REPLICA_FATAL_ERROR, ER_SERVER_SOURCE_FATAL_ERROR_READING_BINLOG,
    ER_SLAVE_RELAY_LOG_READ_FAILURE, ER_SOURCE_FATAL_ERROR_READING_BINLOG,
};
use node_locks::Mutex;
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::replication::{ReceivedEvents, SourceRecord, volume_id};
use node_sql_types::error::SqlError;

/// The lag of an idle replica is the time since the last heartbeat, which must stay well below a second.
const HEARTBEAT: Duration = Duration::from_millis(200);
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The queue has this many slots, and an event takes one for each `SLOT_BYTES` that it starts.
const QUEUE_SLOTS: usize = 1024;
const SLOT_BYTES: usize = 32 << 10;

/// What has interrupted replication.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The source is temporarily unreachable.
    Connection(SqlError),
    /// The source cannot send the next event intact.
    Source(SqlError),
    /// An event could not be applied.
    Applier(SqlError),
}

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Self {
        Failure::Applier(error)
    }
}

impl From<mysql::Error> for Failure {
    fn from(error: mysql::Error) -> Self {
        match error {
            // A former writer of this cluster may take the connection over until it notices its demotion.
            mysql::Error::MySqlError(error)
                if error.code == ER_SOURCE_FATAL_ERROR_READING_BINLOG
                    && !error.message.contains("same server_uuid") =>
            {
                let text = format!(
                    "Got fatal error 1236 from source when reading data from binary log: '{}'",
                    error.message
                );
                Failure::Source(SqlError::new(ER_SERVER_SOURCE_FATAL_ERROR_READING_BINLOG, text))
            }
            mysql::Error::MySqlError(error) => Failure::Connection(SqlError::new(error.code, error.message)),
            other => Failure::Connection(SqlError::new(
                CR_CONN_HOST_ERROR,
                format!("Can't read from the source: {other}"),
            )),
        }
    }
}

pub(crate) fn damaged_event(reason: impl std::fmt::Display) -> SqlError {
    SqlError::new(
        ER_SLAVE_RELAY_LOG_READ_FAILURE,
        format!("Could not parse an event of the source, whose binary log may be corrupted: {reason}"),
    )
}

pub(crate) fn unsupported_event(what: &str, advice: &str) -> SqlError {
    SqlError::new(ER_NOT_SUPPORTED_YET, format!("Borealis cannot replicate {what}. {advice}"))
}

/// Runs code of the decoder, which panics on some malformed events.
pub(crate) fn decoding<T, E: From<SqlError>>(body: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    catch_unwind(AssertUnwindSafe(body))
        .unwrap_or_else(|_| Err(damaged_event("its lengths are inconsistent").into()))
}

/// Returns `None` for a tagged GTID, which a set cannot hold.
pub(crate) fn gtid_of(event: &GtidEvent) -> Option<Gtid> {
    (!event.is_tagged()).then(|| (SourceId(u128::from_be_bytes(event.sid())), event.gno()))
}

pub(crate) enum SourceMessage {
    /// An event, and the position in the source's file after it. That is 0 for an event that the file does not have.
    Event(Box<Event>, u64),
    /// A further slot of a large event.
    Padding,
    Failed(Failure),
}

/// A connection that streams events until it fails or this value is dropped.
pub(crate) struct SourceStream {
    pub(crate) uuid: String,
    pub(crate) server_id: u64,
    pub(crate) messages: Receiver<SourceMessage>,
    pub(crate) received: Arc<Mutex<ReceivedEvents>>,
    /// The source's Unix time, and when it was read, because its clock may differ from this one.
    clock: (Duration, Instant),
}

impl SourceStream {
    /// Returns how long ago the source's clock showed this Unix time.
    pub(crate) fn age(&self, micros: u64) -> Duration {
        (self.clock.0 + self.clock.1.elapsed()).saturating_sub(Duration::from_micros(micros))
    }

    pub(crate) fn open(
        record: &SourceRecord,
        progress: &Progress,
        instance: &InstanceState,
    ) -> Result<Self, Failure> {
        let SourceConnection { host, port, user, password, tls, ca } = &record.connection;
        let tls = match tls {
            SourceTls::Disabled => TlsPolicy::Disabled,
            SourceTls::Required => TlsPolicy::Required,
            SourceTls::VerifyCA => TlsPolicy::VerifyCa(ca.clone().unwrap_or_default()),
            SourceTls::VerifyIdentity => TlsPolicy::VerifyIdentity(ca.clone()),
        };
        let builder = ConnectionBuilder::tcp(host, *port, tls).login(user, password).io_timeout(READ_TIMEOUT);
        let mut connection = builder.connect()?;
        let (uuid, server_id, seconds): (String, u64, f64) =
            connection.query_first("SELECT @@server_uuid, @@server_id, @@timestamp")?.unwrap_or_default();
        let clock = (Duration::try_from_secs_f64(seconds).unwrap_or_default(), Instant::now());
        let own_uuid = volume_id(instance);
        let refuse = |text: String| Err(Failure::Source(SqlError::new(ER_REPLICA_FATAL_ERROR, text)));
        if uuid == own_uuid {
            return refuse(
                "Fatal error: the source and the replica have equal MySQL server UUIDs".to_owned(),
            );
        }
        if !record.uses_gtids && !progress.source_uuid.is_empty() && progress.source_uuid != uuid {
            return refuse(format!(
                "Fatal error: the source's UUID has changed from {} to {uuid}, so the position in its binary log \
                 is not valid. Set the source again with a new position, or use GTIDs",
                progress.source_uuid
            ));
        }
        // The checksum setting applies only to the first event, which precedes the description of the format.
        let period = HEARTBEAT.as_nanos();
        connection.query_drop(format!(
            "SET @source_heartbeat_period = {period}, @master_heartbeat_period = {period}, \
             @replica_uuid = '{own_uuid}', @slave_uuid = '{own_uuid}', @source_binlog_checksum = 'NONE'"
        ))?;
        let request = BinlogRequest::new(instance.variables.log_settings(0).server_id.max(1));
        let request = if record.uses_gtids {
            let executed = instance.binary_log(Default::default())?.contained_gtids(&progress.gtids)?;
            let sids = executed.sources().map(|(source, ranges)| {
                let intervals = ranges.iter().map(|range| GnoInterval::new(range.start, range.end));
                Sid::new(source.0.to_be_bytes()).with_intervals(intervals.collect())
            });
            request.with_use_gtid(true).with_sids(sids.collect::<Vec<_>>())
        } else {
            request.with_filename(progress.applied.file.as_bytes()).with_pos(progress.applied.position)
        };
        let stream = connection.get_binlog_stream(request)?;
        let bytes_max =
            instance.variables.get("replica_max_allowed_packet")?.text().parse().unwrap_or(u32::MAX);
        let (sender, messages) = mpsc::sync_channel(QUEUE_SLOTS);
        let received = Arc::<Mutex<ReceivedEvents>>::default();
        let receiver = EventReceiver { sender, bytes_max, received: received.clone() };
        let receive = move || {
            let failure = receiver.forward_events(stream);
            let _ = receiver.sender.send(SourceMessage::Failed(failure));
        };
        let spawned = std::thread::Builder::new().name("replica-io".to_owned()).spawn(receive);
        spawned.map_err(|error| Failure::Connection(SqlError::internal(error)))?;
        Ok(Self { uuid, server_id, messages, received, clock })
    }
}

struct EventReceiver {
    sender: SyncSender<SourceMessage>,
    bytes_max: u32,
    received: Arc<Mutex<ReceivedEvents>>,
}

impl EventReceiver {
    fn forward_events(&self, mut stream: BinlogStream) -> Failure {
        loop {
            match decoding(|| self.forward_event(&mut stream)) {
                Ok(()) => {}
                Err(Failure::Applier(error)) => return Failure::Source(error),
                Err(failure) => return failure,
            }
        }
    }

    fn forward_event(&self, stream: &mut BinlogStream) -> Result<(), Failure> {
        let closed = || Failure::Connection(SqlError::new(CR_SERVER_LOST, "Lost connection to the source"));
        let event = stream.next().ok_or_else(closed)??;
        let end = event.header().log_pos().into();
        let has_checksum =
            event.footer().get_checksum_alg() == Ok(Some(BinlogChecksumAlg::BINLOG_CHECKSUM_ALG_CRC32));
        let computed = || event.calc_checksum(BinlogChecksumAlg::BINLOG_CHECKSUM_ALG_CRC32).to_le_bytes();
        if has_checksum && event.checksum() != Some(computed()) {
            let text = format!(
                "Replication event checksum verification failed for the event that ends at position {end}"
            );
            return Err(Failure::Source(SqlError::new(ER_NETWORK_READ_EVENT_CHECKSUM_FAILURE, text)));
        }
        self.record_receipt(&event, end).map_err(damaged_event)?;
        if event.header().event_type() != Ok(EventType::TRANSACTION_PAYLOAD_EVENT) {
            return self.send(event, end);
        }
        let mut footer = event.footer();
        footer.set_checksum_enabled(false);
        let format = event.fde().clone().with_footer(footer);
        let payload: TransactionPayloadEvent<'_> = event.read_event().map_err(damaged_event)?;
        let mut events = payload.decompressed().map_err(damaged_event)?;
        let mut next = || -> io::Result<_> {
            if events.fill_buf()?.is_empty() { Ok(None) } else { Event::read(&format, &mut events).map(Some) }
        };
        while let Some(event) = next().map_err(damaged_event)? {
            self.send(event, end)?;
        }
        Ok(())
    }

    fn record_receipt(&self, event: &Event, end: u64) -> io::Result<()> {
        let mut received = self.received.lock();
        received.end.position = received.end.position.max(end);
        match event.header().event_type() {
            Ok(EventType::ROTATE_EVENT) => {
                let rotate: RotateEvent<'_> = event.read_event()?;
                received.end =
                    LogCoordinates { file: rotate.name().into_owned(), position: rotate.position() };
            }
            Ok(EventType::GTID_EVENT) => {
                if let Some((source, number)) = gtid_of(&event.read_event()?) {
                    received.gtids.insert(source, number);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn send(&self, event: Event, end: u64) -> Result<(), Failure> {
        let (size, limit) = (event.header().event_size(), self.bytes_max);
        if size > limit {
            let text = format!(
                "Got a packet bigger than 'replica_max_allowed_packet' bytes: the event that ends at position {end} \
                 has {size} bytes, and the limit is {limit}"
            );
            return Err(Failure::Source(SqlError::new(ER_NET_PACKET_TOO_LARGE, text)));
        }
        let padding = std::iter::repeat_with(|| SourceMessage::Padding).take(size as usize / SLOT_BYTES);
        std::iter::once(SourceMessage::Event(Box::new(event), end))
            .chain(padding)
            .try_for_each(|message| self.sender.send(message))
            .map_err(|_| Failure::Connection(SqlError::interrupted()))
    }
}
