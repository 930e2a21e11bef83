//! Watches one node's status through a long-lived `GET /v1/status?watch` request.
//!
//! The request uses HTTP/1.0, so the response body is simply everything until the connection closes.

use std::net::SocketAddr;
use std::time::Duration;

use crds::node_api::{NodeStatus, WATCH_SILENCE_SECONDS};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time;

/// Initial delay before reconnecting. It doubles up to the maximum.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(20);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(320);
/// Maximum length of a status line.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// Passes each status to `report` until the task is aborted. Reports `None` when the connection is lost.
pub(crate) async fn watch_node_status(address: SocketAddr, mut report: impl FnMut(Option<NodeStatus>)) {
    let mut pause = RETRY_DELAY_MIN;
    loop {
        let mut received_status = false;
        // Reconnect after any error: the process may be starting, may have died, or may have closed the
        // connection.
        let _ = read_status_stream(address, |status| {
            received_status = true;
            report(Some(status));
        })
        .await;
        if received_status {
            report(None);
            pause = RETRY_DELAY_MIN;
        }
        time::sleep(pause).await;
        pause = (pause * 2).min(RETRY_DELAY_MAX);
    }
}

async fn read_status_stream(address: SocketAddr, mut report: impl FnMut(NodeStatus)) -> std::io::Result<()> {
    let silence = Duration::from_secs(WATCH_SILENCE_SECONDS);
    let mut stream = time::timeout(silence, TcpStream::connect(address)).await??;
    let request =
        format!("GET /v1/status?watch HTTP/1.0\r\nHost: {address}\r\nAccept: application/x-ndjson\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut lines = BufReader::new(stream);
    let mut line = Vec::new();
    // There is no read timeout. A hung node keeps its last status, as on Kubernetes. The supervisor knows
    // which processes it paused, and a newer writer supersedes a silent one.
    while (&mut lines).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await? > 0 {
        // Lines that do not parse as a status are HTTP headers.
        if let Ok(status) = serde_json::from_slice(&line) {
            report(status);
        }
        line.clear();
    }
    Ok(())
}
