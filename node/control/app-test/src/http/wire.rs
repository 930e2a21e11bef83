//! Reads HTTP/1 messages and keeps their bytes, so that the proxy passes on exactly what it has received. An HTTP
//! library would normalize them, and refuse some that servers accept.

use std::io::{self, Read};

use bytes::{Bytes, BytesMut};
use hyper::header::{
    CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, HeaderName, HeaderValue, TRANSFER_ENCODING,
};
use hyper::{HeaderMap, Method, Uri};
use tokio::io::{AsyncRead, AsyncReadExt};

/// A larger body passes through, but is not kept.
pub(super) const BODY_BYTES_MAX: usize = 8 << 20;
const HEAD_BYTES_MAX: usize = 1 << 20;
const READ_BYTES: usize = 64 << 10;

pub(super) fn invalid(text: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text.to_string())
}

/// The first line and the headers of a message.
#[derive(Clone)]
pub(super) struct Head {
    /// Without its line break.
    pub(super) line: Bytes,
    pub(super) headers: HeaderMap,
    /// The names of the headers, in their order and with their case.
    names: Vec<String>,
}

impl Head {
    fn parse(bytes: &Bytes) -> io::Result<Self> {
        let end = bytes.iter().position(|byte| *byte == b'\n').expect("a head has a line");
        let mut fields = vec![httparse::EMPTY_HEADER; bytes.iter().filter(|byte| **byte == b'\n').count()];
        let parsed = httparse::parse_headers(&bytes[end + 1..], &mut fields).map_err(invalid)?;
        let httparse::Status::Complete((_, fields)) = parsed else {
            return Err(invalid("incomplete headers"));
        };
        let line = bytes.slice(..bytes[..end].trim_ascii_end().len());
        let mut head = Self { line, headers: HeaderMap::new(), names: Vec::new() };
        for field in fields {
            let name = HeaderName::try_from(field.name).map_err(invalid)?;
            let value = HeaderValue::from_bytes(field.value).map_err(invalid)?;
            head.headers.try_append(name, value).map_err(invalid)?;
            head.names.push(field.name.to_owned());
        }
        Ok(head)
    }

    /// Returns the head's bytes, with the values that `headers` has for its names.
    pub(super) fn encode(&self, headers: &HeaderMap) -> Vec<u8> {
        let mut bytes = [&self.line[..], b"\r\n"].concat();
        for (index, name) in self.names.iter().enumerate() {
            let earlier = self.names[..index].iter().filter(|other| other.eq_ignore_ascii_case(name)).count();
            if let Some(value) = headers.get_all(name.as_str()).iter().nth(earlier) {
                bytes.extend([name.as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
            }
        }
        bytes.extend(b"\r\n");
        bytes
    }

    /// Returns the items of a header that is a list, in lower case.
    pub(super) fn items(&self, name: HeaderName) -> Vec<String> {
        let values = self.headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
        let items = values.flat_map(|value| value.split(',')).map(|item| item.trim().to_ascii_lowercase());
        items.filter(|item| !item.is_empty()).collect()
    }

    /// Returns whether the connection stays open after this message.
    pub(super) fn is_persistent(&self) -> bool {
        let has = |option: &str| self.items(CONNECTION).iter().any(|item| item == option);
        let is_old = self.line.starts_with(b"HTTP/1.0") || self.line.ends_with(b"HTTP/1.0");
        !has("close") && (!is_old || has("keep-alive"))
    }

    /// Returns a request's method and target, and reduces a target that names a host to its path.
    pub(super) fn parse_request_line(&mut self) -> io::Result<(Method, Uri)> {
        let line = self.line.clone();
        let [method, mut target, version @ (b"HTTP/1.0" | b"HTTP/1.1")] =
            Vec::from_iter(line.split(|byte| *byte == b' '))[..]
        else {
            return Err(invalid("its first line is not METHOD TARGET HTTP/1.1"));
        };
        if let Some(rest) = target.strip_prefix(b"http://") {
            target = rest.iter().position(|byte| *byte == b'/').map_or(b"/", |start| &rest[start..]);
            self.line = [method, target, version].join(&b' ').into();
        }
        let escape = |byte: &u8| match byte.is_ascii_graphic() && !b"\"<>`#".contains(byte) {
            true => char::from(*byte).to_string(),
            false => format!("%{byte:02X}"),
        };
        let uri = String::from_iter(target.iter().map(escape)).parse().map_err(invalid)?;
        Ok((Method::from_bytes(method).map_err(invalid)?, uri))
    }

    pub(super) fn status(&self) -> io::Result<u16> {
        let code = self.line.strip_prefix(b"HTTP/1.").and_then(|rest| rest.get(2..5));
        code.and_then(|code| str::from_utf8(code).ok()?.parse().ok())
            .ok_or_else(|| invalid("its answer is not HTTP/1.1"))
    }

    /// Returns how the body ends (RFC 9112, section 6.3). `default` applies if no header says so.
    pub(super) fn framing(&self, default: Framing) -> io::Result<Framing> {
        if self.items(TRANSFER_ENCODING).last().is_some_and(|coding| coding == "chunked") {
            return Ok(Framing::ChunkSize);
        }
        match self.items(CONTENT_LENGTH).first() {
            Some(length) => {
                length.parse().map(Framing::Length).map_err(|_| invalid("invalid Content-Length"))
            }
            None => Ok(default),
        }
    }

    /// Returns a body without its compression, or `None` if that is unknown, damaged or too large.
    pub(super) fn decompress(&self, body: Bytes) -> Option<Bytes> {
        self.items(CONTENT_ENCODING).iter().rev().try_fold(body, |body, coding| {
            let decoder: Box<dyn Read> = match coding.as_str() {
                _ if body.is_empty() || coding == "identity" => return Some(body),
                "gzip" | "x-gzip" => Box::new(flate2::read::MultiGzDecoder::new(&body[..])),
                "deflate" => Box::new(flate2::read::ZlibDecoder::new(&body[..])),
                "br" => Box::new(brotli_decompressor::Decompressor::new(&body[..], READ_BYTES)),
                "zstd" => Box::new(ruzstd::decoding::StreamingDecoder::new(&body[..]).ok()?),
                _ => return None,
            };
            let mut plain = Vec::new();
            decoder.take(BODY_BYTES_MAX as u64 + 1).read_to_end(&mut plain).ok()?;
            (plain.len() <= BODY_BYTES_MAX).then(|| plain.into())
        })
    }
}

/// A request as its client has sent it. It travels in the extensions of [`super::Request::head`].
#[derive(Clone)]
pub(super) struct WireRequest {
    pub(super) head: Head,
    /// With its framing and its compression.
    pub(super) body: Bytes,
}

/// What is left of a body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    Length(u64),
    UntilClosed,
    ChunkSize,
    Chunk(u64),
    Trailers,
}

impl Framing {
    pub(super) const ENDED: Self = Self::Length(0);
}

/// Its functions may be cancelled without losing bytes.
pub(super) struct Reader<R> {
    stream: R,
    buffer: BytesMut,
    pub(super) framing: Framing,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub(super) fn new(stream: R) -> Self {
        Self { stream, buffer: BytesMut::new(), framing: Framing::ENDED }
    }

    /// Returns false at the end of the stream.
    async fn fill(&mut self) -> io::Result<bool> {
        self.buffer.reserve(READ_BYTES);
        Ok(self.stream.read_buf(&mut self.buffer).await? > 0)
    }

    /// Returns the next byte without consuming it.
    pub(super) async fn peek(&mut self) -> io::Result<Option<u8>> {
        if self.buffer.is_empty() {
            self.fill().await?;
        }
        Ok(self.buffer.first().copied())
    }

    /// Reads up to the first of `ends`, including it.
    async fn read_until(&mut self, ends: &[&[u8]]) -> io::Result<Bytes> {
        loop {
            let is_end = |length: &usize| ends.iter().any(|end| self.buffer[..*length].ends_with(end));
            let breaks = (1..=self.buffer.len()).filter(|length| self.buffer[length - 1] == b'\n');
            if let Some(length) = breaks.into_iter().find(is_end) {
                return Ok(self.buffer.split_to(length).freeze());
            }
            if self.buffer.len() > HEAD_BYTES_MAX {
                return Err(invalid("its headers have over 1 MiB"));
            }
            if !self.fill().await? {
                return Err(closed());
            }
        }
    }

    pub(super) async fn read_head(&mut self) -> io::Result<Head> {
        while matches!(self.peek().await?, Some(b'\r' | b'\n')) {
            _ = self.buffer.split_to(1);
        }
        Head::parse(&self.read_until(&[b"\n\r\n", b"\n\n"]).await?)
    }

    async fn read_at_most(&mut self, length: u64) -> io::Result<Bytes> {
        self.peek().await?.ok_or_else(closed)?;
        Ok(self.buffer.split_to(self.buffer.len().min(length.try_into().unwrap_or(usize::MAX))).freeze())
    }

    /// Returns the next bytes of the body, and whether they are content rather than framing.
    pub(super) async fn read_piece(&mut self) -> io::Result<Option<(Bytes, bool)>> {
        let framing = self.framing;
        let bytes = match framing {
            Framing::Length(0) => return Ok(None),
            Framing::UntilClosed if self.peek().await?.is_none() => return Ok(None),
            Framing::UntilClosed => self.read_at_most(u64::MAX).await?,
            Framing::Length(left) | Framing::Chunk(left @ 1..) => self.read_at_most(left).await?,
            Framing::ChunkSize | Framing::Chunk(0) | Framing::Trailers => self.read_until(&[b"\n"]).await?,
        };
        let (next, is_content) = match framing {
            Framing::UntilClosed => (framing, true),
            Framing::Length(left) => (Framing::Length(left - bytes.len() as u64), true),
            Framing::Chunk(0) => (Framing::ChunkSize, false),
            Framing::Chunk(left) => (Framing::Chunk(left - bytes.len() as u64), true),
            Framing::ChunkSize => match httparse::parse_chunk_size(&bytes) {
                Ok(httparse::Status::Complete((_, 0))) => (Framing::Trailers, false),
                Ok(httparse::Status::Complete((_, size))) => (Framing::Chunk(size), false),
                _ => return Err(invalid("invalid chunk size")),
            },
            Framing::Trailers if bytes.trim_ascii().is_empty() => (Framing::ENDED, false),
            Framing::Trailers => (framing, false),
        };
        self.framing = next;
        Ok(Some((bytes, is_content)))
    }
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the connection was closed")
}
