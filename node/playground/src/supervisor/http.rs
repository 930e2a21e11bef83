//! A minimal HTTP client for requests to the cluster's processes.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time;

use super::INSTANCE_REQUEST_TIMEOUT;

async fn send(address: SocketAddr, request: &str) -> io::Result<BufReader<TcpStream>> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request.as_bytes()).await?;
    Ok(BufReader::new(stream))
}

/// Extracts the status, such as `201 Created`, from an HTTP status line.
fn status(line: &str) -> String {
    line.split_once(' ').map_or(String::new(), |(_, status)| status.trim().to_owned())
}

/// Sends a request and reads only the status line, because an instance that steps down may exit before it
/// sends the rest.
pub(super) async fn request_status(address: SocketAddr, request: &str) -> io::Result<String> {
    let response = async {
        let mut line = String::new();
        send(address, request).await?.read_line(&mut line).await?;
        Ok(status(&line))
    };
    time::timeout(INSTANCE_REQUEST_TIMEOUT, response).await?
}

/// Sends a request and returns the response's status and body.
pub(super) async fn request_status_and_body(
    address: SocketAddr,
    request: &str,
    timeout: Duration,
) -> io::Result<(String, String)> {
    let response = async {
        let mut text = String::new();
        send(address, request).await?.read_to_string(&mut text).await?;
        let body = text.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        Ok((status(text.lines().next().unwrap_or_default()), body.trim().to_owned()))
    };
    time::timeout(timeout, response).await?
}
