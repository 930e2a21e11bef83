//! Sends one HTTP request to a node on a new TCP or TLS connection, and reads the response with time and size
//! limits.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{ClientError, NodeClient, RESPONSE_BYTES_MAX};

/// Maximum size of the text from a node's error response that is included in a client error. The error must
/// fit in a Kubernetes event, which holds 1,024 bytes.
const EXPLANATION_BYTES_MAX: usize = 700;

/// The settings for verifying a node's TLS certificate.
#[derive(Clone, Debug)]
pub struct TlsVerifyConfig {
    /// The trusted CA certificates, in PEM format.
    pub trust_bundle: Vec<u8>,
    /// The DNS name that the certificate must contain.
    pub server_name: String,
    /// Whether TLS is mandatory. If not, a failed handshake falls back to plain text, because the node may
    /// not use TLS yet.
    pub required: bool,
}

impl TlsVerifyConfig {
    async fn handshake(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(&self.trust_bundle) {
            roots.add(certificate.map_err(io::Error::other)?).map_err(io::Error::other)?;
        }
        let config =
            ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
                .with_protocol_versions(&[&rustls::version::TLS13])
                .map_err(io::Error::other)?
                .with_root_certificates(roots)
                .with_no_client_auth();
        let name = ServerName::try_from(self.server_name.clone()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::new(config)).connect(name, stream).await
    }
}

/// A response whose body has not been read yet.
#[derive(Debug)]
pub(super) struct NodeResponse {
    response: Response<Incoming>,
    timeout: Duration,
    /// The task that drives the HTTP connection. Dropping the `JoinSet` aborts the task and closes the
    /// connection.
    _connection: JoinSet<hyper::Result<()>>,
}

/// Connects to the node, sends the request and waits for the response headers.
pub(super) async fn send(
    client: &NodeClient,
    request: Request<Full<Bytes>>,
) -> Result<NodeResponse, ClientError> {
    let stream = connect(client).await?;
    let Some(trust) = &client.trust else { return exchange(stream, request, client.timeout).await };
    match run_with_timeout(client.timeout, trust.handshake(stream)).await? {
        Ok(stream) => exchange(stream, request, client.timeout).await,
        Err(error) if trust.required => Err(ClientError::Tls(error)),
        Err(_) => exchange(connect(client).await?, request, client.timeout).await,
    }
}

async fn connect(client: &NodeClient) -> Result<TcpStream, ClientError> {
    let stream = run_with_timeout(client.timeout, TcpStream::connect(client.address)).await?;
    stream.map_err(|cause| ClientError::Connect { address: client.address, cause })
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Full<Bytes>>,
    timeout: Duration,
) -> Result<NodeResponse, ClientError> {
    let (mut sender, driver) = http1::handshake(TokioIo::new(stream)).await.map_err(ClientError::Http)?;
    let mut connection = JoinSet::new();
    connection.spawn(driver);
    let response =
        run_with_timeout(timeout, sender.send_request(request)).await?.map_err(ClientError::Http)?;
    Ok(NodeResponse { response, timeout, _connection: connection })
}

pub(super) async fn run_with_timeout<T>(
    timeout: Duration,
    step: impl Future<Output = T>,
) -> Result<T, ClientError> {
    tokio::time::timeout(timeout, step).await.map_err(|_| ClientError::Timeout(timeout))
}

impl NodeResponse {
    pub(super) fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns the next part of the body, or `None` at its end. There is no timeout.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, ClientError> {
        let frame = self.response.body_mut().frame().await.transpose().map_err(ClientError::Http)?;
        // An HTTP body frame that is not data holds trailers, which mark the end of the body.
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }

    async fn bytes(mut self) -> Result<Vec<u8>, ClientError> {
        let timeout = self.timeout;
        let read = async {
            let mut body = Vec::new();
            while let Some(chunk) = self.next_chunk().await? {
                if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                    return Err(ClientError::ResponseTooLarge);
                }
                body.extend_from_slice(&chunk);
            }
            Ok(body)
        };
        run_with_timeout(timeout, read).await?
    }

    pub(super) async fn text(self) -> Result<String, ClientError> {
        Ok(String::from_utf8_lossy(&self.bytes().await?).into_owned())
    }

    pub(super) async fn json<T: DeserializeOwned>(self) -> Result<T, ClientError> {
        serde_json::from_slice(&self.bytes().await?).map_err(ClientError::InvalidJson)
    }

    pub(super) async fn into_rejection(self) -> ClientError {
        let status = self.status();
        // Read errors are ignored: the body only adds detail to an error that is reported anyway.
        let text = self.text().await.unwrap_or_default();
        let body = text[..text.floor_char_boundary(EXPLANATION_BYTES_MAX)].trim().to_owned();
        ClientError::Rejected { status, body }
    }
}
