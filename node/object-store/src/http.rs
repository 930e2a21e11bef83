//! How requests get to the store: over the TLS that everything here has, one connection for each.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::header::HOST;
use http::uri::{PathAndQuery, Scheme};
use http::{HeaderValue, Uri};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time;
use tokio_rustls::TlsConnector;

const CONNECT: Duration = Duration::from_secs(5);
/// How long a request may take until its answer begins. The largest sends some megabytes.
const ANSWER: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub(crate) struct Web {
    tls: Arc<ClientConfig>,
}

impl Web {
    /// Believes the authorities that the system does, or that `SSL_CERT_FILE` names, and `more`.
    pub(crate) fn new(more: Option<&[u8]>) -> Web {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let more = more.into_iter().flat_map(CertificateDer::pem_slice_iter);
        roots.add_parsable_certificates(more.filter_map(Result::ok));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.expect("the provider has the usual versions").with_root_certificates(roots);
        Web { tls: Arc::new(config.with_no_client_auth()) }
    }

    async fn ask(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let strange = || failed(HttpErrorKind::Unknown)(io::Error::other(format!("{uri} is no address")));
        let (host, secure) = (uri.host().ok_or_else(strange)?, uri.scheme() != Some(&Scheme::HTTP));
        let port = uri.port_u16().unwrap_or(if secure { 443 } else { 80 });
        let connected =
            time::timeout(CONNECT, TcpStream::connect((host.trim_matches(['[', ']']), port))).await;
        let stream = connected.map_err(timed_out)?.map_err(failed(HttpErrorKind::Connect))?;
        // Small requests do not wait for large ones: there is only one.
        let _ = stream.set_nodelay(true);
        if !secure {
            return send(stream, request).await;
        }
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|error| failed(HttpErrorKind::Unknown)(io::Error::other(error)))?;
        let encrypted =
            time::timeout(CONNECT, TlsConnector::from(self.tls.clone()).connect(name, stream)).await;
        send(encrypted.map_err(timed_out)?.map_err(failed(HttpErrorKind::Connect))?, request).await
    }
}

fn failed(kind: HttpErrorKind) -> impl Fn(io::Error) -> HttpError {
    move |error| HttpError::new(kind, error)
}

fn timed_out(error: time::error::Elapsed) -> HttpError {
    HttpError::new(HttpErrorKind::Timeout, error)
}

async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    mut request: HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let broken = |error| HttpError::new(HttpErrorKind::Request, error);
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    // It ends with the answer's body.
    let connection = Connection(tokio::spawn(async move { drop(connection.await) }).abort_handle());
    let authority =
        request.uri().authority().map(|authority| authority.as_str().to_owned()).unwrap_or_default();
    let host = HeaderValue::from_str(&authority).expect("an address that could be connected to");
    request.headers_mut().insert(HOST, host);
    let path = request.uri().path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/"));
    *request.uri_mut() = Uri::from(path);
    let answer =
        time::timeout(ANSWER, sender.send_request(request)).await.map_err(timed_out)?.map_err(broken)?;
    Ok(answer.map(|body| HttpResponseBody::new(Answer { body, _connection: connection })))
}

#[async_trait]
impl HttpService for Web {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.ask(request).await
    }
}

impl HttpConnector for Web {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

/// What moves the bytes of a connection, until it is dropped.
struct Connection(AbortHandle);

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct Answer {
    body: Incoming,
    _connection: Connection,
}

impl Body for Answer {
    type Data = Bytes;
    type Error = HttpError;
    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        Poll::Ready(
            frame.map(|frame| frame.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error))),
        )
    }
    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
