//! Reads the log as a stream of events. No snapshot stays open while a client receives them.

use node_binlog::{
    DumpStart, EventWriter, FIRST_POSITION, Gtid, GtidSet, LogFile, StoredEvent, parse_file_name,
};
use node_error_codes::ER_SOURCE_FATAL_ERROR_READING_BINLOG;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::log_rows::{Index, corrupt_row};
use node_store_api::outbox::{Body, Page, Record, decompress};
use node_store_api::row_store::ReadMode;

use super::{BinaryLog, Head};

const PAGES_PER_READ: usize = 8;

type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> SqlResult<()>;

/// Clients recognize these errors by MySQL's words.
fn fatal(message: impl Into<String>) -> SqlError {
    SqlError::new(ER_SOURCE_FATAL_ERROR_READING_BINLOG, message)
}

fn missing_file() -> SqlError {
    fatal("Could not find first log file name in binary log index file")
}

pub struct LogReader {
    writer: EventWriter,
    /// The events of the current file before this position are not sent.
    start: u64,
    /// The transactions that the client has.
    known: Option<GtidSet>,
    /// Whether the client expects a checksum. It does after the first format description.
    expects_checksum: bool,
    /// Whether transactions were skipped since the client was last told its position.
    has_skipped: bool,
}

/// Finds the last file before which the client lacks nothing.
fn file_for_gtids<'f>(files: &'f [LogFile], head: &Head, known: &GtidSet) -> SqlResult<&'f LogFile> {
    let current = &head.current;
    if !current.has_gtids {
        return Err(fatal(
            "Cannot start in AUTO_POSITION mode: this server has GTID_MODE = OFF instead of ON",
        ));
    }
    if known.contains_any_from(current.source, current.next_gtid()) {
        return Err(fatal("Replica has more GTIDs than the source has, using the source's SERVER_UUID"));
    }
    let missing_before = |file: &LogFile| file.previous_gtids().union(&head.unlogged_gtids).subtract(known);
    files.iter().rfind(|file| missing_before(file).is_empty()).ok_or_else(|| {
        let missing = missing_before(&files[0]);
        fatal(format!("Cannot replicate because the source purged required binary logs. The missing transactions are '{missing}'"))
    })
}

impl LogReader {
    pub fn open(log: &BinaryLog, start: DumpStart, expects_checksum: bool) -> SqlResult<Self> {
        log.catch_up()?;
        log.flush()?;
        let files = log.files()?;
        let head =
            log.head()?.filter(|_| !files.is_empty()).ok_or_else(|| fatal("Binary log is not open"))?;
        let (file, start, known) = match start {
            DumpStart::Except(known) => (file_for_gtids(&files, &head, &known)?, FIRST_POSITION, Some(known)),
            DumpStart::Position(name, position) => {
                let file =
                    files.iter().find(|file| name.is_empty() || parse_file_name(&name) == Some(file.number));
                (file.ok_or_else(missing_file)?, position, None)
            }
        };
        if !(FIRST_POSITION..=file.size()).contains(&start) {
            let bound = if start < FIRST_POSITION { "< 4" } else { "> file size" };
            return Err(fatal(format!("Client requested source to start replication from position {bound}")));
        }
        let writer = EventWriter { file: file.clone(), position: FIRST_POSITION };
        Ok(Self { writer, start, known, expects_checksum, has_skipped: false })
    }

    /// Returns the file from which the next call of [`Self::read`] takes its events.
    pub fn file_number(&self) -> u32 {
        self.writer.file.number
    }

    pub fn heartbeat(&self) -> Vec<u8> {
        self.writer.heartbeat()
    }

    /// Sends some events. Returns false if the reader was at the end of the log.
    pub fn read(&mut self, log: &BinaryLog, sink: Sink<'_>) -> SqlResult<bool> {
        let (number, from) = (self.file_number(), self.writer.position.max(self.start));
        let (file, pages) = log.transaction(|txn| {
            let head = Head::read_open(txn, log.settings.source)?.ok_or_else(missing_file)?;
            let file = head.file(txn, number)?.ok_or_else(missing_file)?;
            let rest = Index::Pages.range(&[number.into(), from + 1], u64::from(number) + 1);
            Ok((file, txn.scan(&rest, false, PAGES_PER_READ, ReadMode::Snapshot)?))
        })?;
        self.writer.file = file;
        if self.writer.position == FIRST_POSITION {
            self.start_file(sink)?;
        }
        if pages.is_empty() {
            return self.end_file(sink);
        }
        for (_, page) in pages {
            let page = Page::decode(page).map_err(corrupt_row)?;
            self.skip_to(page.start)?;
            let LogFile { source, first_gtid, has_gtids, .. } = self.writer.file;
            let mut own_numbers = first_gtid + page.first_index - page.replicated_before..;
            for (index, record) in (page.first_index..).zip(page.records) {
                let gtid = record.header.source_gtid().or_else(|| Some((source, own_numbers.next()?)));
                self.send_transaction(log, &record, index, gtid.filter(|_| has_gtids), sink)?;
            }
        }
        Ok(true)
    }

    fn skip_to(&mut self, position: u64) -> SqlResult<()> {
        if position != self.writer.position && position > self.start {
            return Err(fatal(format!("The binary log has no event at position {}", self.writer.position)));
        }
        self.writer.position = position;
        Ok(())
    }

    fn start_file(&mut self, sink: Sink<'_>) -> SqlResult<()> {
        sink(
            &self.writer.announce_position(self.start, std::mem::replace(&mut self.expects_checksum, true)),
        )?;
        if self.start > FIRST_POSITION {
            sink(&self.writer.announce_format())?;
        }
        let events = self.writer.start_file();
        self.send(&events, sink)
    }

    /// Moves to the next file if there is one.
    fn end_file(&mut self, sink: Sink<'_>) -> SqlResult<bool> {
        self.skip_to(self.writer.file.end_of_transactions())?;
        self.report_skipped(sink)?;
        if self.writer.file.closed.is_none() {
            return Ok(false);
        }
        let rotate = self.writer.end_file();
        self.send(&[rotate], sink)?;
        self.writer.file.number += 1;
        (self.writer.position, self.start) = (FIRST_POSITION, FIRST_POSITION);
        Ok(true)
    }

    fn report_skipped(&mut self, sink: Sink<'_>) -> SqlResult<()> {
        if std::mem::take(&mut self.has_skipped) { sink(&self.heartbeat()) } else { Ok(()) }
    }

    fn send_transaction(
        &mut self,
        log: &BinaryLog,
        record: &Record,
        index: u64,
        gtid: Option<Gtid>,
        sink: Sink<'_>,
    ) -> SqlResult<()> {
        let header = &record.header;
        let is_known = match (&self.known, gtid) {
            (None, _) => false,
            (Some(known), Some((source, number))) => known.contains(source, number),
            (Some(_), None) => {
                return Err(fatal("Cannot replicate anonymous transaction when AUTO_POSITION = 1"));
            }
        };
        if is_known || self.writer.position + header.size <= self.start {
            self.writer.position += header.size;
            self.has_skipped = is_known;
            return Ok(());
        }
        self.report_skipped(sink)?;
        let events = self.writer.start_transaction(header, index, gtid);
        self.send(&events, sink)?;
        if let Body::Inline(events) = &record.body {
            self.send_stored(record, &decompress(events)?, sink)?;
        }
        let mut pending = Vec::new();
        for key in record.chunk_keys() {
            let chunk = log.transaction(|txn| Ok(txn.get(&key, ReadMode::Snapshot)?))?;
            pending.extend(decompress(&chunk.ok_or_else(missing_file)?)?);
            let sent = self.send_stored(record, &pending, sink)?;
            pending.drain(..sent);
        }
        let commit = self.writer.end_transaction(header);
        self.send(commit.as_slice(), sink)
    }

    /// Sends the complete events at the start of `stored`, and returns their stored size.
    fn send_stored(&mut self, record: &Record, stored: &[u8], sink: Sink<'_>) -> SqlResult<usize> {
        let mut rest = stored;
        while let Some(event) = StoredEvent::take(&mut rest) {
            let event = self.writer.event(&record.header, event);
            self.send(&[event], sink)?;
        }
        Ok(stored.len() - rest.len())
    }

    /// Sends the events that were just written, unless they precede the start.
    fn send(&self, events: &[Vec<u8>], sink: Sink<'_>) -> SqlResult<()> {
        let mut position = self.writer.position - events.iter().map(|event| event.len() as u64).sum::<u64>();
        for event in events {
            if position >= self.start {
                sink(event)?;
            } else if position + event.len() as u64 > self.start {
                return Err(fatal(format!(
                    "bogus data in log event; position {} is inside an event",
                    self.start
                )));
            }
            position += event.len() as u64;
        }
        Ok(())
    }
}
