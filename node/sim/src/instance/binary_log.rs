//! Threads that sequence and read the binary log on every instance, and the check that a replica could apply it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node_binlog::{Change, DumpStart, EventDescription, EventType, FIRST_POSITION, Origin, RowChange};
use node_locks::runtime;
use node_sql_catalog::binary_log::{BinaryLog, LogReader, LogSettings};
use node_sql_catalog::storage::row_store::{StoreError, StoreTxn};
use node_sql_types::error::SqlResult;

use super::SimInstance;
use super::threads::{sleep, with_host};
use crate::context::SimContext;
use crate::net::MS;

/// A row image is one of these bytes, the number of a list or parent row, and an element.
pub(super) const APPEND: u8 = 0;
pub(super) const WRITE_PARENT: u8 = 1;
pub(super) const INSERT_CHILD: u8 = 2;
pub(super) const DELETE_PARENT: u8 = 3;
const IMAGE_BYTES: usize = 9;
/// The bytes of a rows event before and after its images.
const HEADER_BYTES: usize = 30;
const CHECKSUM_BYTES: usize = 4;

pub(super) fn log_change(txn: &mut dyn StoreTxn, kind: u8, row: u64, element: u32) -> Result<(), StoreError> {
    if !with_host(|_, context| context.oracle.workload.binary_log) {
        return Ok(());
    }
    let images = &[&[kind][..], &(row as u32).to_le_bytes(), &element.to_le_bytes()].concat();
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
    /// Replays the log, and returns the resulting lists.
    pub(crate) fn replay(&self) -> BTreeMap<u32, Vec<u32>> {
        let (mut lists, mut parents) = (BTreeMap::<u32, Vec<u32>>::new(), BTreeSet::new());
        for image in self
            .0
            .values()
            .flat_map(|event| event[HEADER_BYTES..event.len() - CHECKSUM_BYTES].chunks(IMAGE_BYTES))
        {
            let [row, element] =
                [1, 5].map(|at| u32::from_le_bytes(image[at..at + 4].try_into().expect("four bytes")));
            match image[0] {
                APPEND => lists.entry(row).or_default().push(element),
                WRITE_PARENT => drop(parents.insert(row)),
                INSERT_CHILD => {
                    assert!(parents.contains(&row), "the log has a child of the missing row {row}")
                }
                _ => assert!(parents.remove(&row), "the log deletes the missing row {row}"),
            }
        }
        lists
    }
}

fn sequence_and_read(log: &BinaryLog, reader: &mut Option<LogReader>) -> SqlResult<()> {
    if log.store.is_writable() {
        log.switch(true, true)?;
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
                    Err(error) if error.code == 1236 => assert_eq!(error.message, "Binary log is not open"),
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
