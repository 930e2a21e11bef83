//! Packet framing. A packet is a header (length and sequence number) and a payload of up to 2^24-2 bytes.
//! Longer payloads are split into maximum-size packets followed by a shorter one.

use std::io::{self, Write};

use bytes::{Buf, Bytes, BytesMut};
use node_locks::memory_budget::MemoryReservation;

use crate::compression::{CompressionAlgorithm, FrameCompressor, FrameDecompressor};

/// Maximum payload size of one packet. A packet of exactly this size is continued by the next packet.
const SPLIT_BYTES: usize = 0xff_ffff;
const HEADER_BYTES: usize = 4;

/// An unrecoverable error in the packet stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PacketError {
    #[error("packets out of order: expected {expected}, got {got}")]
    OutOfOrder { expected: u8, got: u8 },
    #[error("packet exceeds the limit of {max} bytes")]
    TooLarge { max: usize },
    #[error("compressed packet is corrupt")]
    Corrupt,
    #[error("not enough memory for a packet of {0} bytes")]
    OutOfMemory(usize),
}

/// A rejected payload that is being discarded. The client does not read the error until it has sent the whole
/// payload.
#[derive(Debug)]
struct RejectedPayload {
    error: PacketError,
    /// Bytes left to discard in the current packet.
    remaining_bytes: usize,
    last: bool,
}

/// Assembles incoming bytes into payloads.
#[derive(Debug)]
pub(crate) struct PacketReader {
    buffer: BytesMut,
    /// The parts of a split payload received so far.
    assembled: BytesMut,
    expected: u8,
    max: usize,
    frames: Option<FrameDecompressor>,
    corrupt: bool,
    /// Memory reserved for large payloads.
    reservation: MemoryReservation,
    rejected: Option<RejectedPayload>,
    /// Whether the client has logged in. Only then does the server read a rejected payload to its end before
    /// reporting the error.
    authenticated: bool,
}

impl PacketReader {
    pub(crate) fn new(max: usize) -> Self {
        let (buffer, assembled) = (BytesMut::new(), BytesMut::new());
        Self {
            buffer,
            assembled,
            expected: 0,
            max,
            frames: None,
            corrupt: false,
            reservation: MemoryReservation::default(),
            rejected: None,
            authenticated: false,
        }
    }
    /// Treats all further input as compressed.
    pub(crate) fn start_compression(&mut self, algorithm: CompressionAlgorithm) {
        self.frames = Some(FrameDecompressor::new(algorithm));
        let arrived = self.take_unread_bytes();
        self.extend(&arrived);
    }
    /// Marks the client as authenticated and sets its maximum payload size.
    pub(crate) fn set_authenticated(&mut self, max: usize) {
        (self.max, self.authenticated) = (max, true);
    }
    pub(crate) fn extend(&mut self, bytes: &[u8]) {
        match &mut self.frames {
            None => self.buffer.extend_from_slice(bytes),
            Some(frames) => self.corrupt |= frames.decompress(bytes, &mut self.buffer).is_err(),
        }
    }
    /// Sets the expected sequence number of the next packet. Ignored in the middle of a split payload.
    pub(crate) fn expect_sequence(&mut self, sequence: u8) {
        if self.assembled.is_empty() && self.rejected.is_none() {
            self.expected = sequence;
        }
    }
    /// Returns the sequence number for the response to the last payload.
    pub(crate) fn response_sequence(&self) -> u8 {
        self.frames.as_ref().map_or(self.expected, FrameDecompressor::response_sequence)
    }
    /// Returns the next payload if it has arrived completely.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, PacketError> {
        if self.corrupt {
            return Err(PacketError::Corrupt);
        }
        loop {
            if let Some(rejected) = &mut self.rejected {
                let arrived = rejected.remaining_bytes.min(self.buffer.len());
                self.buffer.advance(arrived);
                rejected.remaining_bytes -= arrived;
                match rejected.remaining_bytes {
                    0 if rejected.last => return Err(rejected.error),
                    0 => {}
                    _ => return Ok(None),
                }
            }
            let Some((header, _)) = self.buffer.split_first_chunk::<HEADER_BYTES>() else { return Ok(None) };
            let [a, b, c, sequence] = *header;
            let length = u32::from_le_bytes([a, b, c, 0]) as usize;
            if sequence != self.expected && self.frames.is_none() {
                return Err(PacketError::OutOfOrder { expected: self.expected, got: sequence });
            }
            // Check the announced length first, so that an oversized payload is never buffered.
            if self.rejected.is_none()
                && let Some(error) = self.check_payload_size(self.assembled.len() + length)
            {
                if !self.authenticated {
                    return Err(error);
                }
                self.assembled = BytesMut::new();
                self.reservation.release();
                self.rejected = Some(RejectedPayload { error, remaining_bytes: 0, last: false });
            }
            if let Some(rejected) = &mut self.rejected {
                self.buffer.advance(HEADER_BYTES);
                (rejected.remaining_bytes, rejected.last) = (length, length < SPLIT_BYTES);
                self.expected = sequence.wrapping_add(u8::from(!rejected.last));
                continue;
            }
            if self.buffer.len() < HEADER_BYTES + length {
                return Ok(None);
            }
            self.buffer.advance(HEADER_BYTES);
            let part = self.buffer.split_to(length);
            self.expected = sequence.wrapping_add(1);
            if length == SPLIT_BYTES {
                self.assembled.unsplit(part);
                continue;
            }
            if self.assembled.is_empty() {
                return Ok(Some(part.freeze()));
            }
            let mut assembled = std::mem::take(&mut self.assembled);
            assembled.extend_from_slice(&part);
            return Ok(Some(assembled.freeze()));
        }
    }
    /// Reserves memory for a payload of `bytes` bytes. Returns an error if the payload must be rejected.
    fn check_payload_size(&mut self, bytes: usize) -> Option<PacketError> {
        if bytes > self.max {
            return Some(PacketError::TooLarge { max: self.max });
        }
        (!self.reservation.reserve_for_packet(bytes)).then_some(PacketError::OutOfMemory(bytes))
    }
    /// Returns the memory reservation of the last payload.
    pub(crate) fn reservation(&self) -> &MemoryReservation {
        &self.reservation
    }
    /// Releases the memory reserved for the payloads returned so far.
    pub(crate) fn release_memory(&mut self) {
        self.reservation.release();
    }
    /// Takes the bytes buffered after the last payload.
    pub(crate) fn take_unread_bytes(&mut self) -> BytesMut {
        std::mem::take(&mut self.buffer)
    }
    /// Frees buffers while the connection is idle.
    pub(crate) fn shrink_buffers(&mut self) {
        if self.buffer.is_empty() && self.assembled.is_empty() {
            self.buffer = BytesMut::new();
        }
        if let Some(frames) = &mut self.frames {
            frames.shrink();
        }
    }
}

/// Frames outgoing payloads into packets.
#[derive(Debug, Default)]
pub(crate) struct PacketWriter {
    out: Vec<u8>,
    sequence: u8,
    frames: Option<FrameCompressor>,
}

impl PacketWriter {
    /// Returns the sequence number of the next packet.
    pub(crate) fn sequence(&self) -> u8 {
        self.sequence
    }
    pub(crate) fn set_sequence(&mut self, sequence: u8) {
        self.sequence = sequence;
        if let Some(frames) = &mut self.frames {
            frames.set_sequence(sequence);
        }
    }
    /// Compresses all further output. Earlier output must already have been sent.
    pub(crate) fn start_compression(&mut self, algorithm: CompressionAlgorithm) {
        self.frames = Some(FrameCompressor::new(algorithm));
    }
    pub(crate) fn compression(&self) -> Option<CompressionAlgorithm> {
        self.frames.as_ref().map(FrameCompressor::algorithm)
    }
    /// Appends a packet. The callback `put` writes the payload, which is split if it is too long for one
    /// packet.
    pub(crate) fn packet(&mut self, put: impl FnOnce(&mut Vec<u8>)) {
        let start = self.out.len();
        self.out.extend_from_slice(&[0; HEADER_BYTES]);
        put(&mut self.out);
        let length = self.out.len() - start - HEADER_BYTES;
        if length < SPLIT_BYTES {
            let header = self.header(length);
            self.out[start..start + HEADER_BYTES].copy_from_slice(&header);
            return;
        }
        let payload = self.out.split_off(start + HEADER_BYTES);
        self.out.truncate(start);
        let mut rest = &payload[..];
        loop {
            let (part, after) = rest.split_at(rest.len().min(SPLIT_BYTES));
            let header = self.header(part.len());
            self.out.extend_from_slice(&header);
            self.out.extend_from_slice(part);
            rest = after;
            if part.len() < SPLIT_BYTES {
                return;
            }
        }
    }
    fn header(&mut self, length: usize) -> [u8; HEADER_BYTES] {
        let [a, b, c, _] = (length as u32).to_le_bytes();
        let sequence = self.sequence;
        self.sequence = sequence.wrapping_add(1);
        [a, b, c, sequence]
    }
    pub(crate) fn pending(&self) -> &[u8] {
        &self.out
    }
    /// Sends the pending packets. They are discarded even on error, because it is unknown how much was
    /// delivered.
    pub(crate) fn send(&mut self, mut to: impl Write) -> io::Result<()> {
        if self.out.is_empty() {
            // With nothing to send, do not flush: TLS would wait for the client's part of the handshake and
            // time out.
            return Ok(());
        }
        let packed = self.frames.as_mut().map(|frames| {
            let packed = frames.compress(&self.out);
            // Continue the packet sequence numbers from the compressed frames' sequence number. MySQL does
            // this, and clients rely on it.
            self.sequence = frames.sequence();
            packed
        });
        let sent = to.write_all(packed.as_ref().unwrap_or(&self.out)).and_then(|()| to.flush());
        self.out.clear();
        sent
    }
    pub(crate) fn shrink_buffers(&mut self) {
        if self.out.is_empty() {
            self.out = Vec::new();
        }
        if let Some(frames) = &mut self.frames {
            frames.shrink();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(payload: &[u8]) -> Vec<u8> {
        let mut writer = PacketWriter::default();
        writer.packet(|out| out.extend_from_slice(payload));
        writer.out
    }

    #[test]
    fn payloads_near_the_split_size_round_trip() {
        for length in
            [0, 1, SPLIT_BYTES - 1, SPLIT_BYTES, SPLIT_BYTES + 1, 2 * SPLIT_BYTES, 2 * SPLIT_BYTES + 7]
        {
            let payload = vec![7; length];
            let bytes = written(&payload);
            let mut reader = PacketReader::new(usize::MAX);
            // Feed uneven chunks so that headers are split too.
            for piece in bytes.chunks(1_000_003) {
                reader.extend(piece);
            }
            let got = reader.next().expect("in order").expect("whole");
            assert_eq!(got.len(), length);
            assert!(got.iter().all(|byte| *byte == 7));
            assert_eq!(reader.next(), Ok(None));
        }
    }

    #[test]
    fn an_unexpected_sequence_number_is_refused() {
        let mut reader = PacketReader::new(1024);
        reader.extend(&[1, 0, 0, 3, 9]);
        assert_eq!(reader.next(), Err(PacketError::OutOfOrder { expected: 0, got: 3 }));
    }

    #[test]
    fn oversized_payload_is_rejected_from_its_header() {
        let mut reader = PacketReader::new(1024);
        reader.extend(&[0x01, 0x04, 0, 0]);
        assert_eq!(reader.next(), Err(PacketError::TooLarge { max: 1024 }));
        let mut reader = PacketReader::new(1024);
        reader.extend(&[0x00, 0x04, 0, 0]);
        assert_eq!(reader.next(), Ok(None));
    }

    #[test]
    fn authenticated_client_gets_the_error_after_its_payload() {
        let bytes = written(&vec![7; 2 * SPLIT_BYTES + 7]);
        let mut reader = PacketReader::new(0);
        reader.set_authenticated(SPLIT_BYTES);
        let (last, before) = bytes.split_last().expect("there are some");
        for piece in before.chunks(1_000_003) {
            reader.extend(piece);
            reader.expect_sequence(0);
            assert_eq!(reader.next(), Ok(None));
        }
        assert!(reader.buffer.is_empty());
        reader.extend(&[*last]);
        assert_eq!(reader.next(), Err(PacketError::TooLarge { max: SPLIT_BYTES }));
        assert_eq!(reader.response_sequence(), 2, "the number of the last packet");
    }

    #[test]
    fn packets_in_one_read_are_returned_separately() {
        let mut reader = PacketReader::new(1024);
        reader.extend(&[1, 0, 0, 0, b'a', 1, 0, 0, 0, b'b', 1, 0]);
        assert_eq!(reader.next().expect("in order").as_deref(), Some(&b"a"[..]));
        reader.expect_sequence(0);
        assert_eq!(reader.next().expect("in order").as_deref(), Some(&b"b"[..]));
        reader.expect_sequence(0);
        assert_eq!(reader.next(), Ok(None));
    }
}
