//! The layout of a log file. Stored positions depend on the sizes of these events, so those must never change.

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

use crate::event::{CHECKSUM_BYTES, EventType, HEADER_BYTES, StoredEvent, event_size};
use crate::query::{SUPPRESS_USE, query_body};
use crate::{GtidSet, Origin, SourceId};

/// The position of a file's first event, after the magic number.
pub const FIRST_POSITION: u64 = 4;
const FILE_PREFIX: &str = "mysql-bin-changelog.";
const ARTIFICIAL: u8 = 0x20;
const IGNORABLE: u8 = 0x80;
const CRC32: u8 = 1;
/// The length of the fixed part of each event type, starting with type 1.
const POST_HEADER_BYTES: [u8; 41] = [
    0, 13, 0, 8, 0, 0, 0, 0, 4, 0, 4, 0, 0, 0, 98, 0, 4, 26, 8, 0, 0, 0, 8, 8, 8, 2, 0, 0, 0, 10, 10, 10, 42,
    42, 0, 18, 52, 0, 10, 40, 0,
];
const GTID_BODY_BYTES: usize = 62;
const BEGIN_BODY_BYTES: usize = 19;
const XID_BODY_BYTES: usize = 8;

pub fn file_name(number: u32) -> String {
    format!("{FILE_PREFIX}{number:06}")
}

pub fn parse_file_name(name: &str) -> Option<u32> {
    name.strip_prefix(FILE_PREFIX)?.parse().ok().filter(|number| file_name(*number) == name)
}

/// What is needed to give a transaction a position, without reading its events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionHeader {
    pub origin: Origin,
    pub is_ddl: bool,
    /// The size in a file, including the events that enclose the stored ones.
    pub size: u64,
}

impl TransactionHeader {
    pub(crate) fn new(origin: Origin, mut events: &[u8]) -> Self {
        let is_ddl = events.first() == Some(&EventType::QUERY.0);
        let enclosing: &[usize] =
            if is_ddl { &[GTID_BODY_BYTES] } else { &[GTID_BODY_BYTES, BEGIN_BODY_BYTES, XID_BODY_BYTES] };
        let stored = std::iter::from_fn(|| StoredEvent::take(&mut events)).map(|event| event.body.len());
        Self { origin, is_ddl, size: stored.chain(enclosing.iter().copied()).map(event_size).sum() }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64(self.origin.micros);
        out.put_u32(self.origin.connection);
        out.push(self.is_ddl.into());
        out.put_u32(self.size as u32);
    }

    pub fn decode(bytes: &mut impl Buf) -> Result<Self, bytes::TryGetError> {
        let origin = Origin { micros: bytes.try_get_u64()?, connection: bytes.try_get_u32()? };
        Ok(Self { origin, is_ddl: bytes.try_get_u8()? != 0, size: bytes.try_get_u32()?.into() })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    pub number: u32,
    pub source: SourceId,
    pub server_id: u32,
    /// The MySQL version, such as 80039.
    pub server_version: u32,
    /// When the file was started and ended, in Unix time.
    pub created: u32,
    pub closed: Option<u32>,
    /// False if the transactions are anonymous.
    pub has_gtids: bool,
    pub first_gtid: u64,
    pub transactions: u64,
    pub transaction_bytes: u64,
}

impl LogFile {
    pub fn next_gtid(&self) -> u64 {
        self.first_gtid + if self.has_gtids { self.transactions } else { 0 }
    }

    pub fn previous_gtids(&self) -> GtidSet {
        GtidSet::before(self.source, self.first_gtid)
    }

    /// Returns the position after the last transaction.
    pub fn end_of_transactions(&self) -> u64 {
        let header =
            event_size(self.format_description().len()) + event_size(self.previous_gtids().encode().len());
        FIRST_POSITION + header + self.transaction_bytes
    }

    pub fn size(&self) -> u64 {
        let rotate = self.closed.map(|_| event_size(rotate_body(self.number + 1, FIRST_POSITION).len()));
        self.end_of_transactions() + rotate.unwrap_or(0)
    }

    fn format_description(&self) -> Vec<u8> {
        let version = self.server_version;
        let mut body = vec![4, 0];
        body.extend(format!("{}.{}.{}", version / 10_000, version / 100 % 100, version % 100).bytes());
        // The version takes 50 bytes. A creation time after it would announce a restart of the server.
        body.resize(2 + 50 + 4, 0);
        body.push(HEADER_BYTES as u8);
        body.extend(POST_HEADER_BYTES);
        body.push(CRC32);
        body
    }
}

fn rotate_body(file: u32, position: u64) -> Vec<u8> {
    [&position.to_le_bytes(), file_name(file).as_bytes()].concat()
}

/// Produces the events of a file. Those that the file contains advance the position.
#[derive(Debug)]
pub struct EventWriter {
    pub file: LogFile,
    pub position: u64,
}

impl EventWriter {
    fn encode(&self, event: StoredEvent<'_>, time: u32, end: u64, has_checksum: bool) -> Vec<u8> {
        let size = HEADER_BYTES + event.body.len() + if has_checksum { CHECKSUM_BYTES } else { 0 };
        let mut out = Vec::with_capacity(size);
        out.put_u32_le(time);
        out.push(event.kind.0);
        [self.file.server_id, size as u32, end as u32].into_iter().for_each(|field| out.put_u32_le(field));
        out.put_u16_le(event.flags.into());
        out.extend(event.body);
        if has_checksum {
            out.put_u32_le(crc32fast::hash(&out));
        }
        out
    }

    fn append(&mut self, event: StoredEvent<'_>, time: u32) -> Vec<u8> {
        self.position += event_size(event.body.len());
        self.encode(event, time, self.position, true)
    }

    /// Tells a client where the next events come from.
    pub fn announce_position(&self, position: u64, has_checksum: bool) -> Vec<u8> {
        let body = rotate_body(self.file.number, position);
        self.encode(
            StoredEvent { kind: EventType::ROTATE, flags: ARTIFICIAL, body: &body },
            0,
            0,
            has_checksum,
        )
    }

    /// Repeats the format description for a client that starts after it.
    pub fn announce_format(&self) -> Vec<u8> {
        let body = self.file.format_description();
        self.encode(StoredEvent::new(EventType::FORMAT_DESCRIPTION, &body), self.file.created, 0, true)
    }

    pub fn heartbeat(&self) -> Vec<u8> {
        let name = file_name(self.file.number);
        self.encode(StoredEvent::new(EventType::HEARTBEAT, name.as_bytes()), 0, self.position, true)
    }

    pub fn start_file(&mut self) -> [Vec<u8>; 2] {
        let (format, previous) = (self.file.format_description(), self.file.previous_gtids().encode());
        let previous = StoredEvent { kind: EventType::PREVIOUS_GTIDS, flags: IGNORABLE, body: &previous };
        [StoredEvent::new(EventType::FORMAT_DESCRIPTION, &format), previous]
            .map(|it| self.append(it, self.file.created))
    }

    pub fn end_file(&mut self) -> Vec<u8> {
        let body = rotate_body(self.file.number + 1, FIRST_POSITION);
        self.append(StoredEvent::new(EventType::ROTATE, &body), self.file.closed.unwrap_or(0))
    }

    /// `index` counts the earlier transactions of the file.
    pub fn start_transaction(&mut self, header: &TransactionHeader, index: u64) -> Vec<Vec<u8>> {
        const LOGICAL_CLOCK: u8 = 2;
        const EIGHT_BYTE_LENGTH: u8 = 0xfe;
        let (kind, source, number) = match self.file.has_gtids {
            true => (EventType::GTID, self.file.source.0, self.file.first_gtid + index),
            false => (EventType::ANONYMOUS_GTID, 0, 0),
        };
        let mut body = vec![header.is_ddl.into()];
        body.put_u128(source);
        body.put_u64_le(number);
        // Each transaction depends on the previous one.
        body.push(LOGICAL_CLOCK);
        body.put_u64_le(index);
        body.put_u64_le(index + 1);
        body.put_uint_le(header.origin.micros, 7);
        body.push(EIGHT_BYTE_LENGTH);
        body.put_u64_le(header.size);
        body.put_u32_le(self.file.server_version);
        let mut events = vec![self.event(header, StoredEvent::new(kind, &body))];
        if !header.is_ddl {
            let body = query_body(header.origin, &[], "", b"BEGIN");
            events.push(
                self.event(header, StoredEvent { kind: EventType::QUERY, flags: SUPPRESS_USE, body: &body }),
            );
        }
        events
    }

    pub fn event(&mut self, header: &TransactionHeader, event: StoredEvent<'_>) -> Vec<u8> {
        self.append(event, (header.origin.micros / 1_000_000) as u32)
    }

    pub fn end_transaction(&mut self, header: &TransactionHeader) -> Option<Vec<u8>> {
        let xid = u64::from(self.file.number) << 32 | self.position;
        (!header.is_ddl).then(|| self.event(header, StoredEvent::new(EventType::XID, &xid.to_le_bytes())))
    }
}
