//! A client for a node's HTTP API. It works with the nodes of every release.
//!
//! Each request opens its own connection. Nodes are replaced and killed routinely, and a pooled connection to
//! a node that no longer exists would delay a failover.

mod connection;
mod error;
mod watch;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST};
use hyper::http::request::Builder;
use hyper::{Method, Request, StatusCode};
use serde::Serialize;

use connection::NodeResponse;
pub use connection::TlsVerifyConfig;
pub use error::ClientError;
pub use watch::StatusStream;

use crate::{
    AddressHints, BaseBackupRequest, Conflict, HTTP_PORT, NEXT_WRITE_SECONDS, PauseRequest,
    RestorePointRequest, SettingsStatus, SettingsUpdate, SnapshotRequest, StepDownRequest, WriteTrace,
    WriterSlotPosition,
};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of a response body, or of one line of a status watch.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The state of an operation that an archive runs in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationProgress {
    /// The operation has succeeded.
    Complete,
    /// The operation is still running. Repeat the request to poll it.
    Pending,
}

/// A client for one node.
///
/// Every request fails with a [`ClientError`] if the node is unreachable, responds too late, or responds with
/// an error status. An `authorization` argument is the result of [`crate::basic_authorization`].
#[derive(Clone, Debug)]
pub struct NodeClient {
    address: SocketAddr,
    timeout: Duration,
    trust: Option<TlsVerifyConfig>,
}

impl NodeClient {
    /// Creates a client for the node whose HTTP API listens on `address`.
    pub fn new(address: SocketAddr) -> NodeClient {
        NodeClient { address, timeout: DEFAULT_TIMEOUT, trust: None }
    }

    /// Creates a client for the node in the pod with this IP address.
    pub fn for_pod(address: IpAddr) -> NodeClient {
        NodeClient::new(SocketAddr::new(address, HTTP_PORT))
    }

    /// Sets the timeout for each step of a request: connecting, the TLS handshake, reading the response
    /// headers and reading the response body. The default is two seconds.
    pub fn with_timeout(self, timeout: Duration) -> NodeClient {
        NodeClient { timeout, ..self }
    }

    /// Sends requests over verified TLS if `trust` is given.
    pub fn with_tls(self, trust: Option<TlsVerifyConfig>) -> NodeClient {
        NodeClient { trust, ..self }
    }

    /// Opens a stream on which the node sends its status whenever it changes.
    pub async fn watch_status(&self) -> Result<StatusStream, ClientError> {
        Ok(StatusStream::new(self.get("/v1/status?watch", None).await?))
    }

    /// Returns the node's metrics in the OpenMetrics text format.
    pub async fn metrics(&self) -> Result<String, ClientError> {
        self.get("/metrics", None).await?.text().await
    }

    /// Asks the writer to step down, or notifies a replica of the switchover. The response body is not read,
    /// because an instance that steps down may exit before it has sent the body.
    pub async fn step_down(&self, request: &StepDownRequest, authorization: &str) -> Result<(), ClientError> {
        self.post("/v1/resign", request, Some(authorization)).await.map(drop)
    }

    /// Sends settings to an instance, and returns the result of applying them.
    pub async fn apply_settings(
        &self,
        update: &SettingsUpdate,
        authorization: &str,
    ) -> Result<SettingsStatus, ClientError> {
        self.post("/v1/settings", update, Some(authorization)).await?.json().await
    }

    /// Makes an idle instance refuse new clients, or accept them again.
    pub async fn prepare_pause(
        &self,
        request: &PauseRequest,
        authorization: &str,
    ) -> Result<(), ClientError> {
        self.post("/v1/pause", request, Some(authorization)).await.map(drop)
    }

    /// Tells a former writer that the cluster endpoint has just left it.
    pub async fn report_endpoint_move(&self, authorization: &str) -> Result<(), ClientError> {
        let request = self.request(Method::POST, "/v1/endpoint-moved", Some(authorization));
        self.send(request, Bytes::new()).await.map(drop)
    }

    /// Makes a writer end all fault rules and other simulated faults.
    pub async fn end_simulation(&self, authorization: &str) -> Result<(), ClientError> {
        let request = self.request(Method::POST, "/v1/end-simulation", Some(authorization));
        self.send(request, Bytes::new()).await.map(drop)
    }

    /// Tells a node the IP addresses of the storage pods.
    pub async fn send_address_hints(
        &self,
        hints: &AddressHints,
        authorization: Option<&str>,
    ) -> Result<(), ClientError> {
        self.post("/v1/addresses", hints, authorization).await.map(drop)
    }

    /// Asks a playground storage node to create a base backup, and waits for the result.
    pub async fn create_base_backup(&self, request: &BaseBackupRequest) -> Result<(), ClientError> {
        let response = self.post("/v1/seed", request, None).await?;
        match response.status() {
            StatusCode::CREATED => Ok(()),
            _ => Err(response.into_rejection().await),
        }
    }

    /// Asks an archive to prepare the data of a past point in time for a restore. The target time is in
    /// milliseconds since the Unix epoch.
    pub async fn prepare_restore_point(&self, target_time: u64) -> Result<OperationProgress, ClientError> {
        self.post("/v1/moment", &RestorePointRequest { moment: target_time }, None).await.map(progress)
    }

    /// Asks an archive to create or delete a snapshot.
    pub async fn manage_snapshot(
        &self,
        request: &SnapshotRequest,
        authorization: &str,
    ) -> Result<OperationProgress, ClientError> {
        self.post("/v1/snapshot", request, Some(authorization)).await.map(progress)
    }

    /// Traces an instance's next write. Returns `None` if there is no write within [`NEXT_WRITE_SECONDS`].
    pub async fn trace_next_write(&self) -> Result<Option<WriteTrace>, ClientError> {
        let client = self.clone().with_timeout(self.timeout + Duration::from_secs(NEXT_WRITE_SECONDS));
        let response = client.get("/v1/writes/next", None).await?;
        match response.status() {
            StatusCode::NO_CONTENT => Ok(None),
            _ => response.json().await.map(Some),
        }
    }

    /// Returns when a write reached an instance, in milliseconds since the Unix epoch, or `None` if the
    /// instance has no record of the write.
    pub async fn arrival_time(&self, write: &WriterSlotPosition) -> Result<Option<f64>, ClientError> {
        let path = format!("/v1/writes/arrival?seat={}&epoch={}&seq={}", write.seat, write.epoch, write.seq);
        match self.get(&path, None).await {
            Ok(response) => response.json().await.map(Some),
            Err(ClientError::Rejected { status: StatusCode::NOT_FOUND, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns an instance's recent write conflicts whose sequence number is greater than `after`.
    pub async fn conflicts(&self, after: u64, authorization: &str) -> Result<Vec<Conflict>, ClientError> {
        self.get(&format!("/v1/conflicts?after={after}"), Some(authorization)).await?.json().await
    }

    async fn get(&self, path: &str, authorization: Option<&str>) -> Result<NodeResponse, ClientError> {
        self.send(self.request(Method::GET, path, authorization), Bytes::new()).await
    }

    async fn post(
        &self,
        path: &str,
        body: &impl Serialize,
        authorization: Option<&str>,
    ) -> Result<NodeResponse, ClientError> {
        let body = serde_json::to_vec(body).expect("request bodies serialize to JSON");
        let request =
            self.request(Method::POST, path, authorization).header(CONTENT_TYPE, "application/json");
        self.send(request, body.into()).await
    }

    fn request(&self, method: Method, path: &str, authorization: Option<&str>) -> Builder {
        let request = Request::builder().method(method).uri(path);
        let request = request.header(HOST, self.address.to_string()).header(CONNECTION, "close");
        match authorization {
            Some(authorization) => request.header(AUTHORIZATION, authorization),
            None => request,
        }
    }

    /// Sends a request, and returns the response if its status indicates success.
    async fn send(&self, request: Builder, body: Bytes) -> Result<NodeResponse, ClientError> {
        let request = request.body(Full::new(body)).map_err(ClientError::InvalidRequest)?;
        let response = connection::send(self, request).await?;
        if response.status().is_success() { Ok(response) } else { Err(response.into_rejection().await) }
    }
}

fn progress(response: NodeResponse) -> OperationProgress {
    if response.status() == StatusCode::ACCEPTED {
        OperationProgress::Pending
    } else {
        OperationProgress::Complete
    }
}

#[cfg(test)]
mod tests;
