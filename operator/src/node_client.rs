//! The operator's client for a node's HTTP API ([`crds::node_api`]).
//!
//! Requests use HTTP/1.0, so a response is never chunked and ends when the connection closes.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use crds::node_api::{
    HTTP_PORT, MomentRequest, NodeStatus, ResignRequest, Settings, SnapshotRequest, WATCH_SILENCE_SECONDS,
};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// Timeout for connecting, and for receiving a short response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const WATCH_READ_TIMEOUT: Duration = Duration::from_secs(WATCH_SILENCE_SECONDS);
/// HTTP status for an operation that is still in progress. Repeat the request to poll it.
const STATUS_IN_PROGRESS: u16 = 202;
/// Maximum size of a response, or of one line of a status stream.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeClientError {
    #[error("failed to connect to {address}")]
    Connect {
        address: IpAddr,
        #[source]
        source: io::Error,
    },
    #[error("the node did not respond in time")]
    Timeout,
    #[error("the connection to the node was lost")]
    ConnectionLost(#[source] io::Error),
    #[error("the node responded with HTTP {status}: {body}")]
    Refused { status: u16, body: String },
    #[error("failed to verify the node's TLS certificate")]
    Untrusted(#[source] io::Error),
    #[error("the node's response is not valid HTTP")]
    InvalidHttp,
    #[error("failed to parse the node's status")]
    InvalidStatus(#[source] serde_json::Error),
}

/// The settings for verifying an instance's TLS certificate.
pub(crate) struct TlsTrust {
    /// The trusted CA certificates, in PEM format.
    pub(crate) authorities: Vec<u8>,
    /// The DNS name that the certificate must contain.
    pub(crate) server_name: String,
    /// Whether TLS is mandatory. If not, a failed handshake falls back to plain text, because the instance
    /// may not use TLS yet.
    pub(crate) required: bool,
}

impl TlsTrust {
    async fn handshake(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        for authority in CertificateDer::pem_slice_iter(&self.authorities) {
            roots.add(authority.map_err(io::Error::other)?).map_err(io::Error::other)?;
        }
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_protocol_versions(&[&TLS13])
            .map_err(io::Error::other)?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let name = ServerName::try_from(self.server_name.clone()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::new(config)).connect(name, stream).await
    }
}

/// A stream of status updates from a node.
pub(crate) struct StatusStream {
    lines: Lines<ResponseReader<TcpStream>>,
}

impl StatusStream {
    /// Opens a status watch on the node at `address`.
    ///
    /// # Errors
    ///
    /// Fails if the node is unreachable or rejects the request.
    pub(crate) async fn open(address: IpAddr) -> Result<StatusStream, NodeClientError> {
        let request = format!(
            "GET /v1/status?watch HTTP/1.0\r\nHost: {address}\r\nAccept: application/x-ndjson\r\n\r\n"
        );
        let mut reader = send(connect(address).await?, request.as_bytes()).await?;
        let status = timeout(REQUEST_TIMEOUT, read_head(&mut reader))
            .await
            .map_err(|_| NodeClientError::Timeout)??;
        if status != 200 {
            return Err(read_error_response(status, reader).await);
        }
        Ok(StatusStream { lines: reader.lines() })
    }

    /// Returns the next status, or `None` if the node closed the stream.
    ///
    /// # Errors
    ///
    /// Fails if the connection breaks or times out, or if a line is not a valid status.
    pub(crate) async fn next(&mut self) -> Result<Option<NodeStatus>, NodeClientError> {
        loop {
            let line = timeout(WATCH_READ_TIMEOUT, self.lines.next_line())
                .await
                .map_err(|_| NodeClientError::Timeout)?;
            // The size limit applies to each line, not to the whole stream.
            self.lines.get_mut().get_mut().set_limit(RESPONSE_BYTES_MAX);
            match line.map_err(NodeClientError::ConnectionLost)? {
                None => return Ok(None),
                Some(line) if line.trim().is_empty() => {}
                Some(line) => {
                    return serde_json::from_str(&line).map(Some).map_err(NodeClientError::InvalidStatus);
                }
            }
        }
    }
}

/// Asks the writer to step down.
///
/// # Errors
///
/// Fails if the instance is unreachable or rejects the request.
pub(crate) async fn request_step_down(
    address: IpAddr,
    request: &ResignRequest,
    authorization: &str,
    trust: Option<&TlsTrust>,
) -> Result<(), NodeClientError> {
    send_authenticated(address, &request.http(&address.to_string(), authorization), trust).await.map(drop)
}

/// Asks an archive to build a restore point. Returns false while that is in progress.
///
/// # Errors
///
/// Fails if the archive is unreachable or cannot restore the target time.
pub(crate) async fn prepare_restore_point(
    address: IpAddr,
    request: &MomentRequest,
) -> Result<bool, NodeClientError> {
    let request = request.http(&address.to_string());
    Ok(read_success_status(send(connect(address).await?, request.as_bytes()).await?).await?
        != STATUS_IN_PROGRESS)
}

/// Asks an archive to create or delete a snapshot. Returns false while that is in progress.
///
/// # Errors
///
/// Fails if the archive is unreachable or rejects the request.
pub(crate) async fn send_snapshot_request(
    address: IpAddr,
    request: &SnapshotRequest,
    authorization: &str,
    trust: Option<&TlsTrust>,
) -> Result<bool, NodeClientError> {
    let status_code =
        send_authenticated(address, &request.http(&address.to_string(), authorization), trust).await?;
    Ok(status_code != STATUS_IN_PROGRESS)
}

/// Sends new settings to an instance.
///
/// # Errors
///
/// Fails if the instance is unreachable or rejects the request.
pub(crate) async fn send_settings(
    address: IpAddr,
    settings: &Settings,
    authorization: &str,
    trust: Option<&TlsTrust>,
) -> Result<(), NodeClientError> {
    send_authenticated(address, &settings.http(&address.to_string(), authorization), trust).await.map(drop)
}

/// Sends a request that contains the administrator's password, over verified TLS if `trust` is given.
async fn send_authenticated(
    address: IpAddr,
    request: &str,
    trust: Option<&TlsTrust>,
) -> Result<u16, NodeClientError> {
    let stream = connect(address).await?;
    let Some(trust) = trust else {
        return read_success_status(send(stream, request.as_bytes()).await?).await;
    };
    match timeout(REQUEST_TIMEOUT, trust.handshake(stream)).await.map_err(|_| NodeClientError::Timeout)? {
        Ok(stream) => read_success_status(send(stream, request.as_bytes()).await?).await,
        Err(error) if trust.required => Err(NodeClientError::Untrusted(error)),
        Err(_) => read_success_status(send(connect(address).await?, request.as_bytes()).await?).await,
    }
}

/// Reads the response and returns its status code if it indicates success.
async fn read_success_status<S: AsyncRead + Unpin>(
    mut reader: ResponseReader<S>,
) -> Result<u16, NodeClientError> {
    match timeout(REQUEST_TIMEOUT, read_head(&mut reader)).await.map_err(|_| NodeClientError::Timeout)?? {
        status_code @ 200..=299 => Ok(status_code),
        status => Err(read_error_response(status, reader).await),
    }
}

type ResponseReader<S> = BufReader<tokio::io::Take<S>>;

async fn connect(address: IpAddr) -> Result<TcpStream, NodeClientError> {
    let connect = TcpStream::connect((address, HTTP_PORT));
    let connected = timeout(REQUEST_TIMEOUT, connect).await.map_err(|_| NodeClientError::Timeout)?;
    connected.map_err(|source| NodeClientError::Connect { address, source })
}

async fn send<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    request: &[u8],
) -> Result<ResponseReader<S>, NodeClientError> {
    stream.write_all(request).await.map_err(NodeClientError::ConnectionLost)?;
    stream.flush().await.map_err(NodeClientError::ConnectionLost)?;
    Ok(BufReader::new(stream.take(RESPONSE_BYTES_MAX)))
}

/// Reads the status line and the headers, and returns the status code.
async fn read_head<S: AsyncRead + Unpin>(reader: &mut ResponseReader<S>) -> Result<u16, NodeClientError> {
    let mut line = String::new();
    reader.read_line(&mut line).await.map_err(NodeClientError::ConnectionLost)?;
    let status =
        line.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or(NodeClientError::InvalidHttp)?;
    loop {
        line.clear();
        reader.read_line(&mut line).await.map_err(NodeClientError::ConnectionLost)?;
        if line.trim_end().is_empty() {
            return Ok(status);
        }
    }
}

async fn read_error_response<S: AsyncRead + Unpin>(
    status: u16,
    mut reader: ResponseReader<S>,
) -> NodeClientError {
    let mut body = String::new();
    // Ignore read errors: the body only adds detail to an error that is reported anyway.
    let _ = timeout(REQUEST_TIMEOUT, reader.read_to_string(&mut body)).await;
    let body: String = body.trim().chars().take(200).collect();
    NodeClientError::Refused { status, body }
}
