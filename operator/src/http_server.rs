//! The operator's HTTP server for `/livez`, `/readyz` and `/metrics`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::metrics::OperatorMetrics;

/// Serves probes and metrics until `stop` is cancelled. A standby replica also reports ready.
///
/// # Errors
///
/// Fails if `address` cannot be bound.
pub(crate) async fn serve(
    address: SocketAddr,
    metrics: Arc<OperatorMetrics>,
    stop: CancellationToken,
) -> io::Result<JoinHandle<()>> {
    let listener = TcpListener::bind(address).await?;
    let routes = Router::new()
        .route("/livez", get(async || "ok"))
        .route("/readyz", get(async || "ok"))
        .route("/metrics", get(async |State(metrics): State<Arc<OperatorMetrics>>| metrics.encode()))
        .with_state(metrics);
    Ok(tokio::spawn(async move {
        let served = axum::serve(listener, routes).with_graceful_shutdown(stop.cancelled_owned()).await;
        if let Err(error) = served {
            warn!(%error, "the HTTP server failed");
        }
    }))
}
