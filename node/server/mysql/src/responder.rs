//! Streams the results of one command to the client.
//!
//! The last packet of each result says whether more results follow, so it is held back until the next result
//! starts or the command ends. Output is flushed whenever enough is buffered. A slow client therefore blocks
//! the statement, for up to `net_write_timeout`.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use node_error_codes::{
    ER_CLIENT_LOCAL_FILES_DISABLED, ER_NET_ERROR_ON_WRITE, ER_NET_READ_ERROR, ER_OUT_OF_RESOURCES,
};
use node_locks::memory_budget::MemoryReservation;
use node_sql_types::length_encoding::put_lenenc;

use crate::client::PostCommandAction;
use crate::constants::{capability, status};
use crate::encode::{
    ColumnFormat, put_binary_row, put_text_row, write_column, write_end, write_error, write_ok,
};
use crate::error::MysqlError;
use crate::handler::{EventWriter, ResultWriter, StatementOutcome};
use crate::packet::{PacketReader, PacketWriter};
use crate::registry::CloseReason;
use crate::transport::Transport;
use crate::value::{Column, Value};

/// Output is flushed when the buffer exceeds this size.
const FLUSH_BYTES: usize = 16 << 10;
/// Read size for a file that the client uploads.
const RECEIVE_BYTES: usize = 64 << 10;
/// Maximum total size of the rows buffered for a cursor.
const CURSOR_BYTES_MAX: usize = 64 << 20;

/// The encoded rows of a server-side cursor, which the client reads with COM_STMT_FETCH.
#[derive(Debug, Default)]
pub(crate) struct ServerCursor {
    pub(crate) rows: VecDeque<Box<[u8]>>,
    bytes: usize,
    reservation: MemoryReservation,
}

impl ServerCursor {
    fn push(&mut self, row: Vec<u8>) -> Result<(), MysqlError> {
        self.bytes += row.len();
        if self.bytes > CURSOR_BYTES_MAX {
            let text = format!("The cursor's rows take more than {CURSOR_BYTES_MAX} bytes");
            return Err(MysqlError::new(ER_OUT_OF_RESOURCES, text));
        }
        if !self.reservation.resize(self.bytes) {
            return Err(MysqlError::out_of_memory("the rows of a cursor", self.bytes));
        }
        self.rows.push_back(row.into());
        Ok(())
    }
}

/// The wire format of result rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowFormat {
    /// Text protocol, for COM_QUERY.
    Text,
    /// Binary protocol, for COM_STMT_EXECUTE.
    Binary,
    /// Binary protocol with a cursor: rows are buffered instead of sent.
    ServerCursor,
}

enum ResponseState {
    /// No result has been started.
    NoResult,
    /// The columns have been sent; rows follow.
    Rows,
    /// A result is complete, but its final packet has not been written. `flags` are extra status flags for
    /// that packet.
    EndPending { rows: bool, outcome: StatementOutcome, flags: u16 },
}

/// The input side of a connection, for data that the client sends during a command.
pub(crate) struct ClientInput<'a> {
    pub(crate) transport: &'a mut Transport,
    pub(crate) reader: &'a mut PacketReader,
}

impl ClientInput<'_> {
    /// Reads the client's next payload.
    fn next(&mut self, out: &mut PacketWriter) -> io::Result<Bytes> {
        let mut scratch = Vec::new();
        loop {
            if let Some(payload) = self.reader.next().map_err(io::Error::other)? {
                out.set_sequence(self.reader.response_sequence());
                return Ok(payload);
            }
            scratch.resize(RECEIVE_BYTES, 0);
            match self.transport.read(&mut scratch, self.transport.net_read_timeout) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(count) => self.reader.extend(&scratch[..count]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// The [`ResultWriter`] of one command.
pub(crate) struct Responder<'a> {
    out: &'a mut PacketWriter,
    client: ClientInput<'a>,
    capabilities: u32,
    format: RowFormat,
    shapes: Vec<ColumnFormat>,
    cursor: ServerCursor,
    state: ResponseState,
    /// The flags of the EOF packet after the column definitions. A client that discards the rows, as MariaDB's
    /// Connector/C does, learns only from them that it must read further results.
    column_flags: u16,
    /// The client is uploading a file.
    receiving_file: bool,
    disconnected: bool,
}

impl<'a> Responder<'a> {
    pub(crate) fn new(
        out: &'a mut PacketWriter,
        client: ClientInput<'a>,
        capabilities: u32,
        format: RowFormat,
    ) -> Self {
        Self {
            out,
            client,
            capabilities,
            format,
            shapes: Vec::new(),
            cursor: ServerCursor::default(),
            state: ResponseState::NoResult,
            column_flags: 0,
            receiving_file: false,
            disconnected: false,
        }
    }

    /// Completes the response with the handler's result. Also returns the cursor that the command opened, if
    /// any.
    pub(crate) fn finish(
        mut self,
        result: Result<(), MysqlError>,
    ) -> (PostCommandAction, Option<ServerCursor>) {
        // The client does not read a response until it has sent its whole file.
        while self.receiving_file && self.receive_file_chunk().is_ok() {}
        let replaced = || self.client.transport.entry.close_reason() == Some(CloseReason::Replaced);
        if self.disconnected || result.as_ref().is_err_and(|error| error.is_disconnect() || replaced()) {
            return (PostCommandAction::Close, None);
        }
        let state = std::mem::replace(&mut self.state, ResponseState::NoResult);
        let opened = self.format == RowFormat::ServerCursor
            && matches!(state, ResponseState::EndPending { rows: true, .. });
        match (result, state) {
            (Ok(()), ResponseState::NoResult) => write_ok(self.out, &StatementOutcome::default(), 0),
            (Ok(()), ResponseState::Rows) => {
                write_error(self.out, &MysqlError::internal("a result set was not ended"))
            }
            (Ok(()), ended) => {
                self.write_pending_end(ended, 0);
                return (PostCommandAction::Command, opened.then_some(self.cursor));
            }
            (Err(error), ended) => {
                self.write_pending_end(ended, status::MORE_RESULTS);
                write_error(self.out, &error);
            }
        }
        (PostCommandAction::Command, None)
    }

    /// Writes the final packet of a completed result, if `ended` holds one.
    fn write_pending_end(&mut self, ended: ResponseState, extra: u16) {
        match ended {
            ResponseState::NoResult | ResponseState::Rows => {}
            ResponseState::EndPending { rows: false, outcome, .. } => write_ok(self.out, &outcome, extra),
            ResponseState::EndPending { rows: true, outcome, flags } => {
                let cursor = if self.format == RowFormat::ServerCursor { status::CURSOR_EXISTS } else { 0 };
                write_end(self.out, self.capabilities, &outcome, extra | cursor | flags);
            }
        }
    }

    /// Finishes the previous result so that a new one can start.
    fn begin_result(&mut self) -> Result<(), MysqlError> {
        match std::mem::replace(&mut self.state, ResponseState::NoResult) {
            ResponseState::Rows => Err(MysqlError::internal("a result was started inside another result")),
            ResponseState::EndPending { .. } if self.format == RowFormat::ServerCursor => {
                Err(MysqlError::internal("a cursor cannot span several results"))
            }
            ended => {
                self.write_pending_end(ended, status::MORE_RESULTS);
                self.flush()
            }
        }
    }

    /// Starts a result set. `flags` go into the EOF packet after the column definitions.
    fn write_columns(&mut self, columns: &[Column<'_>], flags: u16) -> Result<(), MysqlError> {
        self.begin_result()?;
        self.out.packet(|payload| put_lenenc(payload, columns.len() as u64));
        for column in columns {
            write_column(self.out, column, false);
        }
        self.shapes.clear();
        self.shapes.extend(columns.iter().map(ColumnFormat::from_column));
        // With a cursor, the response ends after the column definitions; the client fetches the rows
        // separately.
        if self.format != RowFormat::ServerCursor && self.capabilities & capability::DEPRECATE_EOF == 0 {
            write_end(self.out, self.capabilities, &StatementOutcome::default(), flags);
        }
        self.state = ResponseState::Rows;
        Ok(())
    }

    /// Reads the next chunk of the file that the client is uploading.
    fn receive_file_chunk(&mut self) -> Result<Option<Bytes>, MysqlError> {
        match self.client.next(self.out) {
            Ok(part) if part.is_empty() => {
                self.receiving_file = false;
                Ok(None)
            }
            Ok(part) => Ok(Some(part)),
            Err(error) => {
                tracing::info!(%error, "LOAD DATA LOCAL upload from the client was interrupted");
                (self.disconnected, self.receiving_file) = (true, false);
                Err(MysqlError::new(ER_NET_READ_ERROR, "Got an error reading communication packets"))
            }
        }
    }

    fn flush(&mut self) -> Result<(), MysqlError> {
        self.flush_above(FLUSH_BYTES)
    }

    fn flush_above(&mut self, bytes: usize) -> Result<(), MysqlError> {
        if self.disconnected
            || (self.out.pending().len() > bytes && self.out.send(&mut *self.client.transport).is_err())
        {
            self.disconnected = true;
            return Err(MysqlError::new(ER_NET_ERROR_ON_WRITE, "Got an error writing communication packets"));
        }
        Ok(())
    }
}

impl ResultWriter for Responder<'_> {
    fn ok(&mut self, outcome: &StatementOutcome) -> Result<(), MysqlError> {
        self.begin_result()?;
        self.state = ResponseState::EndPending { rows: false, outcome: outcome.clone(), flags: 0 };
        Ok(())
    }

    fn set_more_results(&mut self, has_more: bool) {
        self.column_flags = if has_more { status::MORE_RESULTS } else { 0 };
    }

    fn columns(&mut self, columns: &[Column<'_>]) -> Result<(), MysqlError> {
        self.write_columns(columns, self.column_flags)
    }

    fn row(&mut self, values: &[Value<'_>]) -> Result<(), MysqlError> {
        if !matches!(self.state, ResponseState::Rows) {
            return Err(MysqlError::internal("a row was written outside a result set"));
        }
        if values.len() != self.shapes.len() {
            return Err(MysqlError::internal("a row does not have one value per column"));
        }
        match self.format {
            RowFormat::Text => self.out.packet(|payload| put_text_row(payload, &self.shapes, values)),
            RowFormat::Binary => self.out.packet(|payload| put_binary_row(payload, &self.shapes, values)),
            RowFormat::ServerCursor => {
                let mut row = Vec::new();
                put_binary_row(&mut row, &self.shapes, values);
                return self.cursor.push(row);
            }
        }
        self.flush()
    }

    fn end(&mut self, outcome: &StatementOutcome) -> Result<(), MysqlError> {
        if !matches!(self.state, ResponseState::Rows) {
            return Err(MysqlError::internal("a result set was ended before it was started"));
        }
        self.state = ResponseState::EndPending { rows: true, outcome: outcome.clone(), flags: 0 };
        Ok(())
    }

    fn out_parameters(
        &mut self,
        columns: &[Column<'_>],
        values: &[Value<'_>],
        outcome: &StatementOutcome,
    ) -> Result<(), MysqlError> {
        if self.capabilities & capability::PS_MULTI_RESULTS == 0 {
            return Ok(());
        }
        self.write_columns(columns, status::OUT_PARAMETERS | status::MORE_RESULTS)?;
        self.row(values)?;
        self.state =
            ResponseState::EndPending { rows: true, outcome: outcome.clone(), flags: status::OUT_PARAMETERS };
        Ok(())
    }

    fn read_local_file_chunk(&mut self, name: &str) -> Result<Option<Bytes>, MysqlError> {
        if self.capabilities & capability::LOCAL_FILES == 0 {
            let text =
                "Loading local data is disabled; this must be enabled on both the client and server sides";
            return Err(MysqlError::new(ER_CLIENT_LOCAL_FILES_DISABLED, text));
        }
        if !self.receiving_file {
            self.begin_result()?;
            self.out.packet(|payload| {
                payload.push(0xfb);
                payload.extend_from_slice(name.as_bytes());
            });
            self.client.reader.expect_sequence(self.out.sequence());
            self.disconnected |= self.out.send(&mut *self.client.transport).is_err();
            self.flush()?;
            self.receiving_file = true;
        }
        self.receive_file_chunk()
    }

    fn set_timeouts(&mut self, read: Duration, write: Duration) {
        self.client.transport.set_timeouts(read, write);
    }
}

impl EventWriter for Responder<'_> {
    fn event(&mut self, event: &[u8]) -> Result<(), MysqlError> {
        self.out.packet(|payload| {
            payload.push(0);
            payload.extend_from_slice(event);
        });
        self.flush()
    }

    fn send_events(&mut self) -> Result<(), MysqlError> {
        self.flush_above(0)
    }
}
