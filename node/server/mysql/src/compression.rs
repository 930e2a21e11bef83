//! The compressed protocol. If a client requests it at login, its packets travel in frames, and each frame is
//! compressed if that makes it shorter.
//!
//! A frame header holds the frame length, a sequence number and the uncompressed length (0 if not
//! compressed). Clients split packets across frames arbitrarily. The server puts whole packets into each
//! frame, because some clients look for the rest of a packet only in the next frame. Ordering uses the
//! frames' sequence numbers; each write starts with a packet that has the same number as its frame.

use bytes::{Buf, BytesMut};
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};
use ruzstd::decoding::FrameDecoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use crate::constants::capability;
use crate::packet::PacketError;

const FRAME_HEADER_BYTES: usize = 7;
/// Target uncompressed size of an outgoing frame. A larger packet gets a larger frame.
const FRAME_TARGET_BYTES: usize = 1 << 20;
/// Maximum uncompressed size of a frame.
const FRAME_MAX_BYTES: usize = 0xff_ffff;
const PACKET_HEADER_BYTES: usize = 4;
/// Shorter frames are sent uncompressed, as in MySQL.
const COMPRESS_MIN_BYTES: usize = 50;

/// The compression algorithm negotiated with a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompressionAlgorithm {
    Zlib,
    Zstd,
}

impl CompressionAlgorithm {
    /// Returns the first algorithm that the client's capabilities include.
    pub(crate) fn negotiate(capabilities: u32) -> Option<Self> {
        let supported = [(capability::COMPRESS, Self::Zlib), (capability::COMPRESS_ZSTD, Self::Zstd)];
        supported.into_iter().find(|(bit, _)| capabilities & bit != 0).map(|(_, algorithm)| algorithm)
    }
    /// Returns the algorithm's name in `@@protocol_compression_algorithms`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Zlib => "zlib",
            Self::Zstd => "zstd",
        }
    }
}

fn read_u24(bytes: &[u8]) -> usize {
    usize::from(bytes[0]) | usize::from(bytes[1]) << 8 | usize::from(bytes[2]) << 16
}

/// Decompresses incoming frames into a stream of packets.
#[derive(Debug)]
pub(crate) struct FrameDecompressor {
    algorithm: CompressionAlgorithm,
    buffer: BytesMut,
    zlib: Option<Box<Decompress>>,
    next: u8,
}

impl FrameDecompressor {
    pub(crate) fn new(algorithm: CompressionAlgorithm) -> Self {
        Self { algorithm, buffer: BytesMut::new(), zlib: None, next: 0 }
    }
    /// Returns the sequence number for the response to the last frame.
    pub(crate) fn response_sequence(&self) -> u8 {
        self.next
    }
    /// Buffers `bytes` and appends the contents of all complete frames to `out`.
    pub(crate) fn decompress(&mut self, bytes: &[u8], out: &mut BytesMut) -> Result<(), PacketError> {
        self.buffer.extend_from_slice(bytes);
        while let Some(header) = self.buffer.first_chunk::<FRAME_HEADER_BYTES>() {
            let (length, sequence, content) = (read_u24(&header[..3]), header[3], read_u24(&header[4..]));
            if self.buffer.len() < FRAME_HEADER_BYTES + length {
                break;
            }
            self.next = sequence.wrapping_add(1);
            self.buffer.advance(FRAME_HEADER_BYTES);
            let frame = self.buffer.split_to(length);
            match content {
                0 => out.extend_from_slice(&frame),
                _ => self.inflate(&frame, content, out)?,
            }
        }
        Ok(())
    }
    /// Decompresses a frame that must expand to exactly `content` bytes (at most 16 MiB).
    fn inflate(&mut self, frame: &[u8], content: usize, out: &mut BytesMut) -> Result<(), PacketError> {
        let start = out.len();
        out.resize(start + content, 0);
        let target = &mut out[start..];
        let complete = match self.algorithm {
            CompressionAlgorithm::Zlib => {
                let zlib = self.zlib.get_or_insert_with(|| Box::new(Decompress::new(true)));
                zlib.reset(true);
                let status = zlib.decompress(frame, target, FlushDecompress::Finish);
                matches!(status, Ok(Status::StreamEnd)) && zlib.total_out() == content as u64
            }
            CompressionAlgorithm::Zstd => {
                FrameDecoder::new().decode_all(frame, target).is_ok_and(|length| length == content)
            }
        };
        if complete { Ok(()) } else { Err(PacketError::Corrupt) }
    }
    /// Frees buffers while the connection is idle.
    pub(crate) fn shrink(&mut self) {
        self.zlib = None;
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
    }
}

/// Compresses outgoing packets into frames.
#[derive(Debug)]
pub(crate) struct FrameCompressor {
    algorithm: CompressionAlgorithm,
    zlib: Option<Box<Compress>>,
    next: u8,
}

impl FrameCompressor {
    pub(crate) fn new(algorithm: CompressionAlgorithm) -> Self {
        Self { algorithm, zlib: None, next: 0 }
    }
    pub(crate) fn algorithm(&self) -> CompressionAlgorithm {
        self.algorithm
    }
    /// Returns the sequence number of the next frame.
    pub(crate) fn sequence(&self) -> u8 {
        self.next
    }
    pub(crate) fn set_sequence(&mut self, sequence: u8) {
        self.next = sequence;
    }
    pub(crate) fn compress(&mut self, packets: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(packets.len() / 2 + FRAME_HEADER_BYTES);
        let (mut rest, mut carry_over) = (packets, 0);
        while !rest.is_empty() {
            let content;
            (content, rest) = rest.split_at(next_frame_len(rest, &mut carry_over));
            let start = out.len();
            out.extend_from_slice(&[0; FRAME_HEADER_BYTES]);
            let compressed = content.len() >= COMPRESS_MIN_BYTES && self.deflate(content, &mut out);
            if !compressed {
                out.truncate(start + FRAME_HEADER_BYTES);
                out.extend_from_slice(content);
            }
            let [a, b, c, _] = ((out.len() - start - FRAME_HEADER_BYTES) as u32).to_le_bytes();
            let [d, e, f, _] = if compressed { (content.len() as u32).to_le_bytes() } else { [0; 4] };
            out[start..start + FRAME_HEADER_BYTES].copy_from_slice(&[a, b, c, self.next, d, e, f]);
            self.next = self.next.wrapping_add(1);
        }
        out
    }
    /// Appends the compressed `content` to `out`. Returns whether compression made it shorter.
    fn deflate(&mut self, content: &[u8], out: &mut Vec<u8>) -> bool {
        // Use the fastest level: clients that enable compression are limited by a slow network.
        if self.algorithm == CompressionAlgorithm::Zstd {
            let packed = compress_to_vec(content, CompressionLevel::Fastest);
            out.extend_from_slice(&packed);
            return packed.len() < content.len();
        }
        let zlib = self.zlib.get_or_insert_with(|| Box::new(Compress::new(Compression::fast(), true)));
        zlib.reset();
        let start = out.len();
        out.resize(start + content.len(), 0);
        let status = zlib.compress(content, &mut out[start..], FlushCompress::Finish);
        let length = zlib.total_out() as usize;
        out.truncate(start + length);
        matches!(status, Ok(Status::StreamEnd)) && length < content.len()
    }
    /// Frees buffers while the connection is idle.
    pub(crate) fn shrink(&mut self) {
        self.zlib = None;
    }
}

/// Returns how many bytes of `packets` go into the next compressed frame. `carry_over` is the number of bytes
/// left of a packet that did not fit into the previous frame.
fn next_frame_len(packets: &[u8], carry_over: &mut usize) -> usize {
    let mut length = std::mem::take(carry_over);
    while length < packets.len() {
        let packet = PACKET_HEADER_BYTES + read_u24(&packets[length..]);
        if length > 0 && length + packet > FRAME_TARGET_BYTES {
            break;
        }
        if packet > FRAME_MAX_BYTES {
            *carry_over = packet - FRAME_MAX_BYTES;
            return FRAME_MAX_BYTES;
        }
        length += packet;
    }
    length
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packet::PacketWriter;

    #[test]
    fn packet_spans_at_most_two_consecutive_frames() {
        let mut writer = PacketWriter::default();
        for length in [
            10,
            FRAME_TARGET_BYTES - 20,
            30,
            0,
            3 * FRAME_TARGET_BYTES,
            5,
            FRAME_MAX_BYTES - PACKET_HEADER_BYTES,
            2 * FRAME_MAX_BYTES + 9,
            7,
        ] {
            writer.packet(|out| out.extend(std::iter::repeat_n(7, length)));
        }
        let (mut rest, mut carry_over, mut frames) = (writer.pending(), 0, Vec::new());
        while !rest.is_empty() {
            let length = next_frame_len(rest, &mut carry_over);
            frames.push(length);
            rest = &rest[length..];
        }
        assert_eq!(
            frames,
            [
                FRAME_TARGET_BYTES - 2,
                38,
                3 * FRAME_TARGET_BYTES + 4,
                9,
                FRAME_MAX_BYTES,
                FRAME_MAX_BYTES,
                4,
                FRAME_MAX_BYTES,
                28
            ]
        );
    }

    /// Builds a packet with the given payload.
    fn packet(payload: &[u8]) -> Vec<u8> {
        let mut writer = PacketWriter::default();
        writer.packet(|out| out.extend_from_slice(payload));
        writer.pending().to_vec()
    }

    const ALGORITHMS: [CompressionAlgorithm; 2] = [CompressionAlgorithm::Zlib, CompressionAlgorithm::Zstd];

    #[test]
    fn compression_round_trips_with_any_input_split() {
        let noise: Vec<u8> =
            (0..100_000_u32).flat_map(|n| n.wrapping_mul(2_654_435_761).to_be_bytes()).collect();
        for algorithm in ALGORITHMS {
            for payload in
                [vec![], vec![1; 45], vec![1; 46], vec![7; 3 * FRAME_TARGET_BYTES + 5], noise.clone()]
            {
                let content = packet(&payload);
                let mut packer = FrameCompressor::new(algorithm);
                packer.set_sequence(254);
                let packed = packer.compress(&content);
                let (mut unpacker, mut out) = (FrameDecompressor::new(algorithm), BytesMut::new());
                for part in packed.chunks(10_007) {
                    unpacker.decompress(part, &mut out).expect("in order");
                }
                assert!(out == content, "{algorithm:?} {}", content.len());
                assert_eq!(unpacker.response_sequence(), packer.sequence());
                assert!(packed.len() <= content.len() + FRAME_HEADER_BYTES);
            }
            assert!(FrameCompressor::new(algorithm).compress(&packet(&[7; 10_000])).len() < 200);
        }
    }

    #[test]
    fn frame_with_wrong_uncompressed_length_is_rejected() {
        for algorithm in ALGORITHMS {
            let complete = FrameCompressor::new(algorithm).compress(&packet(&[7; 996]));
            for (place, byte) in [
                (4, 0xe7),
                (4, 0xe9),
                (FRAME_HEADER_BYTES, 0),
                (FRAME_HEADER_BYTES + 1, 0xff),
                (complete.len() - 1, 9),
            ] {
                let mut damaged = complete.clone();
                assert_ne!(std::mem::replace(&mut damaged[place], byte), byte);
                let refused = FrameDecompressor::new(algorithm).decompress(&damaged, &mut BytesMut::new());
                assert_eq!(refused, Err(PacketError::Corrupt), "{algorithm:?} {place}");
            }
        }
    }
}
