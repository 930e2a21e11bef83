//! Watches one node's status through a long-lived `GET /v1/status?watch` request.

use std::net::SocketAddr;
use std::time::Duration;

use node_api::client::{ClientError, NodeClient};
use node_api::{NodeStatus, WATCH_TIMEOUT_SECONDS};
use tokio::time;

/// Initial delay before reconnecting. It grows by a quarter up to the maximum, so that a node's start is noticed soon.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(5);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(320);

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
        pause = (pause + pause / 4).min(RETRY_DELAY_MAX);
    }
}

async fn read_status_stream(
    address: SocketAddr,
    mut report: impl FnMut(NodeStatus),
) -> Result<(), ClientError> {
    let client = NodeClient::new(address).with_timeout(Duration::from_secs(WATCH_TIMEOUT_SECONDS));
    // Use no read timeout, so a hung node keeps its last status, as on Kubernetes. That is safe because the
    // supervisor knows which processes it has paused, and a writer with a newer epoch replaces an
    // unresponsive one.
    let mut statuses = client.watch_status().await?.with_read_timeout(None);
    while let Some(status) = statuses.next().await? {
        report(status);
    }
    Ok(())
}
