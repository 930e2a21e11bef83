//! The events of an open transaction.

use bytes::BufMut;

use crate::event::{EventType, STORED_HEADER_BYTES, StoredEvent, put_length};
use crate::{Gtid, QueryEvent, TransactionHeader};

/// `binlog_row_event_max_size`. A single row may be larger.
const ROWS_EVENT_BYTES_MAX: usize = 8192;
const STATEMENT_END: u16 = 1;
const NO_FOREIGN_KEY_CHECKS: u16 = 2;

/// The statement that made a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// Its start, in microseconds since the Unix epoch.
    pub micros: u64,
    pub connection: u32,
}

/// The names that a replicated transaction keeps on every server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceIdentity {
    /// The ID of the server on which the transaction first ran.
    pub server_id: u32,
    pub gtid: Option<Gtid>,
}

/// The query event of a source's DDL.
#[derive(Clone, Debug)]
pub struct SourceStatement {
    pub flags: u8,
    pub body: Vec<u8>,
    /// Whether this is the CREATE TABLE that shares a transaction with the table's first rows.
    pub precedes_rows: bool,
}

/// A source's transaction, without its rows.
#[derive(Clone, Debug, Default)]
pub struct ReplicatedTransaction {
    pub identity: SourceIdentity,
    pub statement: Option<SourceStatement>,
    /// Whether to log the transaction even if it has changed nothing, so that readers get its GTID.
    pub is_logged_if_empty: bool,
}

pub struct RowChange<'a> {
    /// The result of [`crate::TableMap::encode`].
    pub table_map: &'a [u8],
    pub column_count: usize,
    pub kind: EventType,
    pub checks_foreign_keys: bool,
    /// The old row, the new row or both.
    pub images: &'a [u8],
}

pub enum Change<'a> {
    Row(RowChange<'a>),
    /// DDL, which must be the transaction's last change. The log has it before the rows.
    Statement(&'a QueryEvent),
    /// The end of a source's transaction, to which the rows since the previous one belong. A rollback to a savepoint
    /// does not remove it.
    Replicated(&'a ReplicatedTransaction),
}

#[derive(Clone, Copy, Debug)]
struct RowMark {
    /// The transaction's savepoint after the row was written.
    savepoint: usize,
    /// The offsets of the row's table map, of its rows event and of its end.
    table_map: usize,
    event: usize,
    end: usize,
}

#[derive(Debug, Default)]
pub struct Journal {
    origin: Origin,
    /// The source transactions that have ended, with their stored events, and the total size of those.
    replicated: Vec<(TransactionHeader, Vec<u8>)>,
    replicated_bytes: usize,
    statements: Vec<Vec<u8>>,
    rows: Vec<u8>,
    marks: Vec<RowMark>,
    /// The type and flags of the last event, if more rows may join it.
    open_event: Option<(EventType, u16)>,
}

impl Journal {
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.statements.is_empty() && self.replicated.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.rows.len() + self.replicated_bytes
    }

    pub fn begin_statement(&mut self) {
        self.open_event = None;
    }

    /// Records a change. `savepoint` is the transaction's position after it.
    pub fn push(&mut self, origin: Origin, change: &Change<'_>, savepoint: usize) {
        self.origin = origin;
        match change {
            Change::Row(row) => self.push_row(row, savepoint),
            Change::Statement(query) => self.statements.push(query.to_stored(origin)),
            Change::Replicated(transaction) => self.end_replicated(transaction),
        }
    }

    fn end_replicated(&mut self, transaction: &ReplicatedTransaction) {
        let mut events = std::mem::take(&mut self.rows);
        self.marks.clear();
        self.open_event = None;
        if let Some(SourceStatement { flags, body, .. }) = &transaction.statement {
            let mut stored = Vec::new();
            StoredEvent { kind: EventType::QUERY, flags: *flags, body }.store(&mut stored);
            events.splice(..0, stored);
        }
        if events.is_empty() && !transaction.is_logged_if_empty {
            return;
        }
        let is_ddl = transaction.statement.as_ref().is_some_and(|statement| !statement.precedes_rows);
        let header = TransactionHeader::new(self.origin, is_ddl, &events);
        self.replicated_bytes += events.len();
        self.replicated.push((TransactionHeader { source: Some(transaction.identity), ..header }, events));
    }

    fn push_row(&mut self, row: &RowChange<'_>, savepoint: usize) {
        let flags = STATEMENT_END | if row.checks_foreign_keys { 0 } else { NO_FOREIGN_KEY_CHECKS };
        self.rows.reserve(row.table_map.len() + row.images.len() + 32);
        let previous = self.open_event.replace((row.kind, flags));
        let open = self.marks.last().copied().filter(|last| {
            previous == self.open_event
                && last.end - last.event + row.images.len() <= ROWS_EVENT_BYTES_MAX
                && self.rows[last.table_map + STORED_HEADER_BYTES..last.event] == *row.table_map
        });
        let (table_map, event) =
            open.map_or_else(|| self.start_event(row, flags), |open| (open.table_map, open.event));
        self.rows.extend(row.images);
        self.marks.push(RowMark { savepoint, table_map, event, end: self.rows.len() });
        self.end_at_last_row();
    }

    /// Appends a table map and an event without rows, and returns their offsets.
    fn start_event(&mut self, row: &RowChange<'_>, flags: u16) -> (usize, usize) {
        let table_map = self.rows.len();
        StoredEvent::new(EventType::TABLE_MAP, row.table_map).store(&mut self.rows);
        let event = self.rows.len();
        let table_id = &row.table_map[..6];
        StoredEvent::new(row.kind, table_id).store(&mut self.rows);
        self.rows.put_u16_le(flags);
        // The extra data consists only of its length.
        self.rows.put_u16_le(2);
        put_length(&mut self.rows, row.column_count);
        // Every column is present in each image.
        let images = if row.kind == EventType::UPDATE_ROWS { 2 } else { 1 };
        self.rows.put_bytes(0xff, row.column_count.div_ceil(8) * images);
        (table_map, event)
    }

    fn end_at_last_row(&mut self) {
        let Some(last) = self.marks.last() else { return self.rows.clear() };
        let body = last.event + STORED_HEADER_BYTES;
        self.rows.truncate(last.end);
        self.rows[body - 4..body].copy_from_slice(&((last.end - body) as u32).to_le_bytes());
    }

    pub fn rollback_to(&mut self, savepoint: usize) {
        self.marks.truncate(self.marks.partition_point(|mark| mark.savepoint <= savepoint));
        self.open_event = None;
        self.end_at_last_row();
    }

    /// Returns the transactions that the log gets, each with its stored events.
    pub fn finish(self) -> impl Iterator<Item = (TransactionHeader, Vec<u8>)> {
        let statements = self.statements.into_iter().map(|events| (true, events));
        let rows = (!self.rows.is_empty()).then_some((false, self.rows));
        let own = statements
            .chain(rows)
            .map(move |(is_ddl, events)| (TransactionHeader::new(self.origin, is_ddl, &events), events));
        self.replicated.into_iter().chain(own)
    }

    /// Restores the rows of a prepared XA transaction, from the result of [`Self::finish`].
    pub fn of_prepared(header: TransactionHeader, rows: Vec<u8>) -> Self {
        Self { origin: header.origin, rows, ..Self::default() }
    }
}
