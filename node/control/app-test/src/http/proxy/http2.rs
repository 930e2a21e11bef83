//! Answers the first request of an HTTP/2 connection with an error (RFC 9113). A gRPC client shows the error of a call,
//! but hides that of a connection and tries again until its deadline.

use std::io;

use tokio::io::AsyncWriteExt;

use super::{Connection, NO_HTTP2, buffer};
use crate::http::wire::Framing;

/// What follows the first line and the empty line of the client's preface.
const PREFACE_REST: &[u8] = b"SM\r\n\r\n";
const FRAME_HEADER_BYTES: usize = 9;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const ACK: u8 = 1;
const END_STREAM_AND_HEADERS: u8 = 5;
const GRPC_UNIMPLEMENTED: &str = "12";

fn frame(kind: u8, flags: u8, stream: &[u8], payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], stream, payload].concat()
}

/// Encodes a header without compression. Its name and value must be shorter than 127 bytes (RFC 7541).
fn literal((name, value): (&str, &str)) -> Vec<u8> {
    [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
}

async fn read_bytes(client: &mut Connection, count: usize) -> io::Result<Vec<u8>> {
    client.reader.framing = Framing::Length(count as u64);
    Ok(buffer(&mut client.reader).await?.bytes)
}

/// Returns the last bytes for the client.
pub(super) async fn refuse(client: &mut Connection) -> io::Result<Vec<u8>> {
    read_bytes(client, PREFACE_REST.len()).await?;
    client
        .writer
        .write_all(&[frame(SETTINGS, 0, &[0; 4], &[]), frame(SETTINGS, ACK, &[0; 4], &[])].concat())
        .await?;
    let stream = loop {
        let header = read_bytes(client, FRAME_HEADER_BYTES).await?;
        let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
        read_bytes(client, length as usize).await?;
        if header[3] == HEADERS {
            break header[5..].to_vec();
        }
    };
    let headers = [
        (":status", "505"),
        ("content-type", "application/grpc"),
        ("grpc-status", GRPC_UNIMPLEMENTED),
        ("grpc-message", NO_HTTP2),
    ];
    let answer = frame(HEADERS, END_STREAM_AND_HEADERS, &stream, &headers.map(literal).concat());
    Ok([answer, frame(GOAWAY, 0, &[0; 4], &[&stream[..], &[0; 4], NO_HTTP2.as_bytes()].concat())].concat())
}
