//! HTTP client for the object store: hyper's connection pool, with the workspace's rustls.

mod proxy;
#[cfg(test)]
mod tests;
mod transport;

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use http::Uri;
use http::header::PROXY_AUTHORIZATION;
use http_body_util::BodyExt;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use node_locks::Mutex;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio::{runtime, time};
use tower::{BoxError, Service};

pub(crate) use self::proxy::ProxySettings;
use self::transport::TransportConnector;
use crate::bucket::PART_BYTES_MIN;
use crate::causes;

/// Maximum time for name resolution, the TCP connection, a proxy's tunnel and the TLS handshake together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time until the response headers arrive, for each [`PART_BYTES_MIN`] of the request's body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// Amazon S3 closes a connection that is idle for about 20 seconds, so the pool closes it first.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

type PooledClient = Client<TimeoutConnector, HttpRequestBody>;

#[derive(Clone, Debug)]
pub(crate) struct S3HttpClient {
    connector: TimeoutConnector,
    proxies: Arc<ProxySettings>,
    /// The connection pool, and the runtime whose tasks drive its connections.
    pool: Arc<Mutex<Option<(runtime::Id, PooledClient)>>>,
}

impl S3HttpClient {
    /// Creates a client that trusts the system's CAs (or those in `SSL_CERT_FILE`) plus the PEM certificates
    /// in `extra_cas`.
    pub(crate) fn new(extra_cas: Option<&[u8]>, proxies: ProxySettings) -> S3HttpClient {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let extra_cas = extra_cas.into_iter().flat_map(CertificateDer::pem_slice_iter);
        roots.add_parsable_certificates(extra_cas.filter_map(Result::ok));
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the crypto provider supports the default TLS versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let proxies = Arc::new(proxies);
        let connector = HttpsConnector::from((TransportConnector(Arc::clone(&proxies)), tls));
        S3HttpClient { connector: TimeoutConnector(connector), proxies, pool: Arc::default() }
    }

    /// Returns the pool of the calling runtime. A connection makes progress only while the runtime that
    /// opened it is running, so a call from another runtime starts a new pool.
    fn pool(&self) -> PooledClient {
        let current = runtime::Handle::current().id();
        let mut pool = self.pool.lock();
        pool.take_if(|(owner, _)| *owner != current);
        let (_, client) = pool.get_or_insert_with(|| {
            let client = Client::builder(TokioExecutor::new())
                .pool_timer(TokioTimer::new())
                .pool_idle_timeout(IDLE_TIMEOUT)
                .build(self.connector.clone());
            (current, client)
        });
        client.clone()
    }
}

#[async_trait]
impl HttpService for S3HttpClient {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let selected = self.proxies.select(request.uri());
        let selected = selected.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        // A request inside a tunnel reaches the server unchanged, so it must not carry the proxy's password.
        let forwarding_proxy = selected.filter(|_| !proxy::is_https(request.uri()));
        if let Some(authorization) = forwarding_proxy.and_then(|proxy| proxy.authorization.clone()) {
            request.headers_mut().insert(PROXY_AUTHORIZATION, authorization);
        }
        let multiple = request.body().content_length().div_ceil(PART_BYTES_MIN).max(1);
        let timeout = RESPONSE_TIMEOUT.saturating_mul(u32::try_from(multiple).unwrap_or(u32::MAX));
        let response = time::timeout(timeout, self.pool().request(request))
            .await
            .map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))?
            .map_err(|error| HttpError::new(error_kind(&error), error))?;
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}

impl HttpConnector for S3HttpClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

/// Classifies a failed request. The `object_store` crate always retries `Connect` and `Request` errors, which
/// covers a pooled connection that the server closes just as it is reused.
fn error_kind(error: &legacy::Error) -> HttpErrorKind {
    if !error.is_connect() {
        return HttpErrorKind::Request;
    }
    let timed_out = causes(error)
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| cause.kind() == io::ErrorKind::TimedOut);
    if timed_out { HttpErrorKind::Timeout } else { HttpErrorKind::Connect }
}

/// Applies [`CONNECT_TIMEOUT`] to a connector, which has no time limit of its own for the TLS handshake.
#[derive(Clone, Debug)]
struct TimeoutConnector(HttpsConnector<TransportConnector>);

impl Service<Uri> for TimeoutConnector {
    type Response = <HttpsConnector<TransportConnector> as Service<Uri>>::Response;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = time::timeout(CONNECT_TIMEOUT, self.0.call(uri));
        Box::pin(async {
            connecting.await.map_err(|elapsed| io::Error::new(io::ErrorKind::TimedOut, elapsed))?
        })
    }
}
