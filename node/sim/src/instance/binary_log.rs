//! Threads that sequence and read the binary log on every instance.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_binlog::{Change, DumpStart, EventDescription, EventType, FIRST_POSITION, Origin, RowChange};
use node_binlog_store::{BinaryLog, LogReader, LogSettings};
use node_error_codes::ER_SOURCE_FATAL_ERROR_READING_BINLOG;
use node_locks::runtime;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{StoreError, StoreTxn};

use super::SimInstance;
use super::replica::{ReplicaRows, RowEvent};
use super::threads::{sleep, with_host};
use crate::context::SimContext;
use crate::net::MS;

/// The bytes of a rows event before and after its images.
const HEADER_BYTES: usize = 30;
const CHECKSUM_BYTES: usize = 4;

pub(super) fn log_change(txn: &mut dyn StoreTxn, event: RowEvent) -> Result<(), StoreError> {
    if !with_host(|_, context| context.oracle.workload.binary_log) {
        return Ok(());
    }
    let images = &event.encode();
    let row = RowChange {
        table_map: &[0; 10],
        column_count: 0,
        kind: EventType::WRITE_ROWS,
        checks_foreign_keys: true,
        images,
    };
    txn.log(Origin::default(), &Change::Row(row))
}

/// The rows events that any reader has received, by file and position.
#[derive(Default)]
pub(crate) struct ReceivedEvents(BTreeMap<(u32, u64), Vec<u8>>);

impl ReceivedEvents {
    /// Applies the events in the log's order. Panics at the first one that would stop a replica.
    pub(crate) fn replay(&self, replica: &mut ReplicaRows) {
        for ((file, end), event) in &self.0 {
            let images = event[HEADER_BYTES..event.len() - CHECKSUM_BYTES].chunks(RowEvent::BYTES);
            for change in images.map(RowEvent::decode) {
                if let Err(error) = replica.apply(change) {
                    panic!("a replica cannot apply {change:?} at {file}:{end}: {error}");
                }
            }
        }
    }
}

pub(super) fn awaits_log() -> bool {
    with_host(|_, context| context.oracle.workload.awaits_log)
}

fn sequence_and_read(log: &BinaryLog, reader: &mut Option<LogReader>) -> SqlResult<()> {
    if log.store.is_writable() {
        log.switch(true, true)?;
        if awaits_log() {
            log.complete_switch(true)?;
            with_host(|_, context| context.oracle.workload.awaits_log = false);
        }
    }
    log.flush()?;
    let start = DumpStart::Position(String::new(), FIRST_POSITION);
    // After an error, the next reader starts from the beginning.
    let mut open = reader.take().map_or_else(|| LogReader::open(log, start, true), Ok)?;
    let mut has_more = true;
    while has_more {
        let file = open.file_number();
        has_more = open.read(log, &mut |event| {
            if let Some(EventDescription { kind: "Write_rows", end, .. }) = EventDescription::new(event) {
                let event = event.to_vec();
                with_host(move |_, context| {
                    let earlier = context.oracle.log_events.0.insert((file, end), event.clone());
                    assert!(
                        earlier.is_none_or(|earlier| earlier == event),
                        "position {file}:{end} has changed its event"
                    );
                });
            }
            Ok(())
        })?;
    }
    *reader = Some(open);
    Ok(())
}

impl SimInstance {
    /// Starts a thread that ends with a complete read after the clients have stopped.
    pub(super) fn start_log_reader(&mut self) {
        let settings = LogSettings { file_bytes_max: 5_000, ..LogSettings::default() };
        let log = BinaryLog { store: Arc::new(self.store(None)), settings, killed: Arc::default() };
        let run = move || {
            let mut reader = None;
            loop {
                sleep(runtime::random_u64() % (200 * MS));
                let is_last = with_host(|instance, context| instance.have_clients_stopped(context));
                match sequence_and_read(&log, &mut reader) {
                    Err(error) if error.code == ER_SOURCE_FATAL_ERROR_READING_BINLOG => {
                        assert_eq!(error.message, "Binary log is not open")
                    }
                    result => with_host(move |instance, context| {
                        context.log(|| format!("instance {}: binary log: {result:?}", instance.index))
                    }),
                }
                if is_last {
                    return with_host(|instance, _| instance.background_clients -= 1);
                }
            }
        };
        self.background_clients += 1;
        runtime::spawn("binlog", run).expect("it is a coroutine");
    }

    pub(crate) fn read_whole_log(&mut self, context: &mut SimContext) {
        self.enter(context, |instance, _| instance.start_log_reader());
    }
}
