//! Encodes the results of one command as they come.
//!
//! Whether more results follow is said at the end of each, so an end is held back until the next result
//! begins or the command ends. Output goes to the client whenever enough has gathered: a slow client makes
//! the write, and with it the statement, wait, up to `net_write_timeout`.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use node_locks::large::Held;

use crate::client::Next;
use crate::codec::put_lenenc;
use crate::constants::{capability, status};
use crate::encode::{Shape, put_binary_row, put_text_row, write_column, write_end, write_error, write_ok};
use crate::error::MysqlError;
use crate::handler::{Outcome, ResultWriter};
use crate::packet::{PacketReader, PacketWriter};
use crate::registry::CloseReason;
use crate::transport::Transport;
use crate::value::{Column, Value};

/// Output is sent when more than this has gathered.
const FLUSH_BYTES: usize = 16 << 10;
/// So much of a client's file is read at a time.
const RECEIVE_BYTES: usize = 64 << 10;
/// Most bytes of rows kept for a cursor.
const CURSOR_BYTES_MAX: usize = 64 << 20;

/// The rows of an execution that a client fetches bit by bit, encoded already.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    pub(crate) rows: VecDeque<Box<[u8]>>,
    bytes: usize,
    held: Held,
}

impl Cursor {
    fn push(&mut self, row: Vec<u8>) -> Result<(), MysqlError> {
        self.bytes += row.len();
        if self.bytes > CURSOR_BYTES_MAX {
            let text = format!("The cursor's rows take more than {CURSOR_BYTES_MAX} bytes");
            return Err(MysqlError::new(1041, "HY000", text));
        }
        if !self.held.kept(self.bytes) {
            return Err(MysqlError::no_memory("the rows of a cursor", self.bytes));
        }
        self.rows.push_back(row.into());
        Ok(())
    }
}

/// The format of rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// COM_QUERY.
    Text,
    /// COM_STMT_EXECUTE.
    Binary,
    /// COM_STMT_EXECUTE with a cursor: rows are kept.
    Cursor,
}

enum State {
    /// There was no result yet.
    Begun,
    /// Rows are due.
    Rows,
    /// The end of a result, with rows or without, that has not been said yet; `flags` are its own.
    Ended { rows: bool, outcome: Outcome, flags: u16 },
}

/// What a client sends while a command is carried out.
pub(crate) struct Incoming<'a> {
    pub(crate) transport: &'a mut Transport,
    pub(crate) reader: &'a mut PacketReader,
}

impl Incoming<'_> {
    /// The payload of its next packet.
    fn next(&mut self, out: &mut PacketWriter) -> io::Result<Bytes> {
        let mut scratch = Vec::new();
        loop {
            if let Some(payload) = self.reader.next().map_err(io::Error::other)? {
                out.set_sequence(self.reader.answer_sequence());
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
    client: Incoming<'a>,
    capabilities: u32,
    format: Format,
    shapes: Vec<Shape>,
    cursor: Cursor,
    state: State,
    /// The client is sending a file.
    receives: bool,
    gone: bool,
}

impl<'a> Responder<'a> {
    pub(crate) fn new(
        out: &'a mut PacketWriter,
        client: Incoming<'a>,
        capabilities: u32,
        format: Format,
    ) -> Self {
        Self {
            out,
            client,
            capabilities,
            format,
            shapes: Vec::new(),
            cursor: Cursor::default(),
            state: State::Begun,
            receives: false,
            gone: false,
        }
    }

    /// Ends the answer with what the handler returned. Returns the cursor that the command has opened as well.
    pub(crate) fn finish(mut self, result: Result<(), MysqlError>) -> (Next, Option<Cursor>) {
        // A client hears nothing before it has sent all of its file.
        while self.receives && self.receive().is_ok() {}
        let replaced = || self.client.transport.entry.closing() == Some(CloseReason::Replaced);
        if self.gone || result.as_ref().is_err_and(|error| error.hangs_up() || replaced()) {
            return (Next::Close, None);
        }
        let state = std::mem::replace(&mut self.state, State::Begun);
        let opened = self.format == Format::Cursor && matches!(state, State::Ended { rows: true, .. });
        match (result, state) {
            (Ok(()), State::Begun) => write_ok(self.out, &Outcome::default(), 0),
            (Ok(()), State::Rows) => write_error(self.out, &MysqlError::internal("a result without its end")),
            (Ok(()), ended) => {
                self.say(ended, 0);
                return (Next::Command, opened.then_some(self.cursor));
            }
            (Err(error), ended) => {
                self.say(ended, status::MORE_RESULTS);
                write_error(self.out, &error);
            }
        }
        (Next::Command, None)
    }

    /// Says the end of a result, if that is what it is.
    fn say(&mut self, ended: State, extra: u16) {
        match ended {
            State::Begun | State::Rows => {}
            State::Ended { rows: false, outcome, .. } => write_ok(self.out, &outcome, extra),
            State::Ended { rows: true, outcome, flags } => {
                let cursor = if self.format == Format::Cursor { status::CURSOR_EXISTS } else { 0 };
                write_end(self.out, self.capabilities, &outcome, extra | cursor | flags);
            }
        }
    }

    /// Takes the place of the previous result.
    fn begin(&mut self) -> Result<(), MysqlError> {
        match std::mem::replace(&mut self.state, State::Begun) {
            State::Rows => Err(MysqlError::internal("a result inside another")),
            State::Ended { .. } if self.format == Format::Cursor => {
                Err(MysqlError::internal("a cursor over several results"))
            }
            ended => {
                self.say(ended, status::MORE_RESULTS);
                self.flush()
            }
        }
    }

    /// A result with rows begins, with these flags where its columns have an end.
    fn describe(&mut self, columns: &[Column<'_>], flags: u16) -> Result<(), MysqlError> {
        self.begin()?;
        self.out.packet(|payload| put_lenenc(payload, columns.len() as u64));
        for column in columns {
            write_column(self.out, column, false);
        }
        self.shapes.clear();
        self.shapes.extend(columns.iter().map(Shape::of));
        // With a cursor the end of the columns is also the end of this answer.
        if self.format != Format::Cursor && self.capabilities & capability::DEPRECATE_EOF == 0 {
            write_end(self.out, self.capabilities, &Outcome::default(), flags);
        }
        self.state = State::Rows;
        Ok(())
    }

    /// The next part of the file that the client is sending.
    fn receive(&mut self) -> Result<Option<Bytes>, MysqlError> {
        match self.client.next(self.out) {
            Ok(part) if part.is_empty() => {
                self.receives = false;
                Ok(None)
            }
            Ok(part) => Ok(Some(part)),
            Err(error) => {
                tracing::info!(%error, "a client's file broke off");
                (self.gone, self.receives) = (true, false);
                Err(MysqlError::new(1158, "08S01", "Got an error reading communication packets"))
            }
        }
    }

    fn flush(&mut self) -> Result<(), MysqlError> {
        if self.gone
            || (self.out.pending().len() > FLUSH_BYTES && self.out.send(&mut *self.client.transport).is_err())
        {
            self.gone = true;
            return Err(MysqlError::new(1160, "08S01", "Got an error writing communication packets"));
        }
        Ok(())
    }
}

impl ResultWriter for Responder<'_> {
    fn ok(&mut self, outcome: &Outcome) -> Result<(), MysqlError> {
        self.begin()?;
        self.state = State::Ended { rows: false, outcome: outcome.clone(), flags: 0 };
        Ok(())
    }

    fn columns(&mut self, columns: &[Column<'_>]) -> Result<(), MysqlError> {
        self.describe(columns, 0)
    }

    fn row(&mut self, values: &[Value<'_>]) -> Result<(), MysqlError> {
        if !matches!(self.state, State::Rows) {
            return Err(MysqlError::internal("a row outside a result"));
        }
        if values.len() != self.shapes.len() {
            return Err(MysqlError::internal("a row of another width than its columns"));
        }
        match self.format {
            Format::Text => self.out.packet(|payload| put_text_row(payload, &self.shapes, values)),
            Format::Binary => self.out.packet(|payload| put_binary_row(payload, &self.shapes, values)),
            Format::Cursor => {
                let mut row = Vec::new();
                put_binary_row(&mut row, &self.shapes, values);
                return self.cursor.push(row);
            }
        }
        self.flush()
    }

    fn end(&mut self, outcome: &Outcome) -> Result<(), MysqlError> {
        if !matches!(self.state, State::Rows) {
            return Err(MysqlError::internal("an end outside a result"));
        }
        self.state = State::Ended { rows: true, outcome: outcome.clone(), flags: 0 };
        Ok(())
    }

    fn out_parameters(
        &mut self,
        columns: &[Column<'_>],
        values: &[Value<'_>],
        outcome: &Outcome,
    ) -> Result<(), MysqlError> {
        if self.capabilities & capability::PS_MULTI_RESULTS == 0 {
            return Ok(());
        }
        self.describe(columns, status::OUT_PARAMETERS | status::MORE_RESULTS)?;
        self.row(values)?;
        self.state = State::Ended { rows: true, outcome: outcome.clone(), flags: status::OUT_PARAMETERS };
        Ok(())
    }

    fn part_of_file(&mut self, name: &str) -> Result<Option<Bytes>, MysqlError> {
        if self.capabilities & capability::LOCAL_FILES == 0 {
            let text =
                "Loading local data is disabled; this must be enabled on both the client and server sides";
            return Err(MysqlError::new(3948, "42000", text));
        }
        if !self.receives {
            self.begin()?;
            self.out.packet(|payload| {
                payload.push(0xfb);
                payload.extend_from_slice(name.as_bytes());
            });
            self.client.reader.expect(self.out.sequence());
            self.gone |= self.out.send(&mut *self.client.transport).is_err();
            self.flush()?;
            self.receives = true;
        }
        self.receive()
    }

    fn set_timeouts(&mut self, read: Duration, write: Duration) {
        self.client.transport.set_timeouts(read, write);
    }
}
