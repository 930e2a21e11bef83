//! The layout of a log file. Stored positions depend on the sizes of these events, so those must never change.

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

use crate::event::{CHECKSUM_BYTES, EventType, HEADER_BYTES, StoredEvent, event_size};
use crate::query::{SUPPRESS_USE, query_body};
use crate::{Gtid, GtidSet, Origin, SourceId, SourceIdentity};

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
// The flags of a stored transaction header.
const IS_DDL: u8 = 1;
const HAS_SOURCE: u8 = 2;
const CREATES_TABLE: u8 = 4;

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
    /// Whether a CREATE TABLE precedes the rows.
    pub creates_table: bool,
    /// The size in a file, including the events that enclose the stored ones.
    pub size: u64,
    /// Set for a transaction that was replicated from another server.
    pub source: Option<SourceIdentity>,
}

impl TransactionHeader {
    pub(crate) fn new(origin: Origin, is_ddl: bool, mut events: &[u8]) -> Self {
        let creates_table = !is_ddl && events.first() == Some(&EventType::QUERY.0);
        let enclosing: &[usize] =
            if is_ddl { &[GTID_BODY_BYTES] } else { &[GTID_BODY_BYTES, BEGIN_BODY_BYTES, XID_BODY_BYTES] };
        let stored = std::iter::from_fn(|| StoredEvent::take(&mut events)).map(|event| event.body.len());
        let size = stored.chain(enclosing.iter().copied()).map(event_size).sum();
        Self { origin, is_ddl, creates_table, size, source: None }
    }

    pub fn source_gtid(&self) -> Option<Gtid> {
        self.source?.gtid
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64(self.origin.micros);
        out.put_u32(self.origin.connection);
        let flags =
            [(self.is_ddl, IS_DDL), (self.source.is_some(), HAS_SOURCE), (self.creates_table, CREATES_TABLE)];
        out.push(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).sum());
        out.put_u32(self.size as u32);
        if let Some(SourceIdentity { server_id, gtid }) = self.source {
            // Release 0.3.0 takes this for a length that no outbox entry has, and fails instead of misreading it.
            out.put_u16(u16::MAX);
            out.put_u32(server_id);
            let (source, number) = gtid.unwrap_or_default();
            out.put_u128(source.0);
            out.put_u64(number);
        }
    }

    pub fn decode(bytes: &mut impl Buf) -> Result<Self, bytes::TryGetError> {
        let origin = Origin { micros: bytes.try_get_u64()?, connection: bytes.try_get_u32()? };
        let (flags, size) = (bytes.try_get_u8()?, bytes.try_get_u32()?.into());
        let mut source = None;
        if flags & HAS_SOURCE != 0 {
            bytes.try_get_u16()?;
            let (server_id, uuid, number) =
                (bytes.try_get_u32()?, bytes.try_get_u128()?, bytes.try_get_u64()?);
            source =
                Some(SourceIdentity { server_id, gtid: (number != 0).then_some((SourceId(uuid), number)) });
        }
        Ok(Self {
            origin,
            is_ddl: flags & IS_DDL != 0,
            creates_table: flags & CREATES_TABLE != 0,
            size,
            source,
        })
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
    /// The number of transactions that have another server's GTID, and those GTIDs.
    #[serde(default)]
    pub replicated_transactions: u64,
    #[serde(default)]
    pub replicated_gtids: GtidSet,
    /// Other servers' GTIDs in the earlier files.
    #[serde(default)]
    pub previous_replicated_gtids: GtidSet,
}

impl LogFile {
    pub fn next_gtid(&self) -> u64 {
        self.first_gtid + if self.has_gtids { self.transactions - self.replicated_transactions } else { 0 }
    }

    /// Counts the file's next transaction.
    pub fn append(&mut self, header: &TransactionHeader) {
        if let Some((source, number)) = header.source_gtid().filter(|_| self.has_gtids) {
            self.replicated_gtids.insert(source, number);
            self.replicated_transactions += 1;
        }
        self.transactions += 1;
        self.transaction_bytes += header.size;
    }

    /// Returns the empty file that follows this one.
    pub fn next_file(&self) -> Self {
        Self {
            number: self.number + 1,
            first_gtid: self.next_gtid(),
            transactions: 0,
            transaction_bytes: 0,
            replicated_transactions: 0,
            replicated_gtids: GtidSet::default(),
            previous_replicated_gtids: self.previous_replicated_gtids.union(&self.replicated_gtids),
            ..self.clone()
        }
    }

    pub fn previous_gtids(&self) -> GtidSet {
        GtidSet::before(self.source, self.first_gtid).union(&self.previous_replicated_gtids)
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
        Self::encode_for_server(self.file.server_id, event, time, end, has_checksum)
    }

    fn encode_for_server(
        server_id: u32,
        event: StoredEvent<'_>,
        time: u32,
        end: u64,
        has_checksum: bool,
    ) -> Vec<u8> {
        let size = HEADER_BYTES + event.body.len() + if has_checksum { CHECKSUM_BYTES } else { 0 };
        let mut out = Vec::with_capacity(size);
        out.put_u32_le(time);
        out.push(event.kind.0);
        [server_id, size as u32, end as u32].into_iter().for_each(|field| out.put_u32_le(field));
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

    /// `index` counts the earlier transactions of the file. `gtid` is `None` for an anonymous transaction.
    pub fn start_transaction(
        &mut self,
        header: &TransactionHeader,
        index: u64,
        gtid: Option<Gtid>,
    ) -> Vec<Vec<u8>> {
        const LOGICAL_CLOCK: u8 = 2;
        const EIGHT_BYTE_LENGTH: u8 = 0xfe;
        let kind = if gtid.is_some() { EventType::GTID } else { EventType::ANONYMOUS_GTID };
        let (source, number) = gtid.unwrap_or_default();
        let has_statement = header.is_ddl || header.creates_table;
        let mut body = vec![has_statement.into()];
        body.put_u128(source.0);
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
        let server_id = header.source.map_or(self.file.server_id, |source| source.server_id);
        self.position += event_size(event.body.len());
        Self::encode_for_server(
            server_id,
            event,
            (header.origin.micros / 1_000_000) as u32,
            self.position,
            true,
        )
    }

    pub fn end_transaction(&mut self, header: &TransactionHeader) -> Option<Vec<u8>> {
        let xid = u64::from(self.file.number) << 32 | self.position;
        (!header.is_ddl).then(|| self.event(header, StoredEvent::new(EventType::XID, &xid.to_le_bytes())))
    }
}
