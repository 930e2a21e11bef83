//! The proxy through which the tests reach the server, and the client that sends their requests again.
//!
//! Invariant: every connection goes to the one server, whatever a request names as its host.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use hyper::body::{Body as _, Frame, Incoming};
use hyper::header::{ACCEPT_ENCODING, CONTENT_TYPE, EXPECT, UPGRADE};
use hyper::upgrade::OnUpgrade;
use hyper::{Method, StatusCode};
use hyper_util::rt::TokioIo;
use node_locks::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::{Request, Response, Secrets};
use crate::Address;

/// A larger body passes through, but is not kept.
const BODY_BYTES_MAX: usize = 8 << 20;
/// A body without a length that takes longer is a stream.
const STREAM_TIME: Duration = Duration::from_secs(2);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

type Body = UnsyncBoxBody<Bytes, hyper::Error>;
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A request that waits in the proxy. If it is dropped, the server never gets it.
pub(crate) struct Arrival {
    pub(crate) request: Arc<Request>,
    /// Why the request cannot be sent again.
    pub(crate) obstacle: Option<&'static str>,
    permit: oneshot::Sender<Sender<Answer>>,
}

impl Arrival {
    /// The channel closes without an answer if the server or the client closes its connection.
    pub(crate) fn forward(self) -> Receiver<Answer> {
        let (sender, answer) = channel();
        _ = self.permit.send(sender);
        answer
    }
}

/// A response that reaches the client when this is dropped.
pub(crate) struct Answer {
    /// `None` for a stream.
    pub(crate) response: Option<Response>,
    pub(crate) secrets: Secrets,
    _release: oneshot::Sender<()>,
}

/// Dropping it closes the connection.
pub(crate) struct PendingResponse {
    result: Receiver<Option<(Response, Secrets)>>,
    task: JoinHandle<()>,
}

impl PendingResponse {
    /// Returns `Some(None)` if the connection has failed.
    pub(crate) fn poll(&self) -> Option<Option<(Response, Secrets)>> {
        self.result.try_recv().ok()
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Shared {
    server: Address,
    /// Without a receiver, requests pass through at once.
    arrivals: Mutex<Option<Sender<Arrival>>>,
}

pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    shared: Arc<Shared>,
    runtime: Runtime,
}

fn full(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

fn refusal(status: StatusCode, text: &str) -> hyper::Response<Body> {
    let mut response = hyper::Response::new(full(format!("The proxy of the Borealis test {text}\n").into()));
    *response.status_mut() = status;
    response
}

/// Returns the bytes of a body, unless it is too large or a stream, and an equal body to pass on.
async fn buffer(mut body: Incoming, is_stream: bool) -> Result<(Option<Bytes>, Body), hyper::Error> {
    let (mut frames, mut bytes) = (Vec::<Frame<Bytes>>::new(), Vec::new());
    let time = if body.size_hint().exact().is_some() { Duration::MAX } else { STREAM_TIME };
    let read = async {
        while !is_stream && bytes.len() <= BODY_BYTES_MAX {
            let Some(frame) = body.frame().await.transpose()? else { return Ok::<_, hyper::Error>(true) };
            bytes.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
            frames.push(frame);
        }
        Ok(false)
    };
    if tokio::time::timeout(time, read).await.unwrap_or(Ok(false))? {
        let bytes = Bytes::from(bytes);
        return Ok((Some(bytes.clone()), full(bytes)));
    }
    Ok((None, StreamBody::new(stream::iter(frames).map(Ok).chain(BodyStream::new(body))).boxed_unsync()))
}

async fn join_upgraded(client: OnUpgrade, server: OnUpgrade) -> Result<(), Failure> {
    let (client, server) = tokio::try_join!(client, server)?;
    tokio::io::copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(server)).await?;
    Ok(())
}

impl Shared {
    /// Each request has its own connection, so that none is repeated without the test's knowledge.
    async fn send(&self, request: &Request, body: Body) -> Result<hyper::Response<Incoming>, Failure> {
        let stream = TcpStream::connect((self.server.host.as_str(), self.server.port)).await?;
        stream.set_nodelay(true)?;
        let mut builder = hyper::client::conn::http1::Builder::new();
        let (mut sender, connection) =
            builder.preserve_header_case(true).handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection.with_upgrades());
        Ok(sender.send_request(hyper::Request::from_parts(request.head.clone(), body)).await?)
    }

    async fn handle(&self, mut incoming: hyper::Request<Incoming>) -> Result<hyper::Response<Body>, Failure> {
        if incoming.method() == Method::CONNECT {
            return Ok(refusal(StatusCode::METHOD_NOT_ALLOWED, "opens no tunnels."));
        }
        let upgrade = incoming.headers().contains_key(UPGRADE).then(|| hyper::upgrade::on(&mut incoming));
        let (mut head, body) = incoming.into_parts();
        head.uri = head.uri.path_and_query().map_or("/", |target| target.as_str()).parse()?;
        // A compressed response could not be compared.
        head.headers.remove(ACCEPT_ENCODING);
        head.headers.remove(EXPECT);
        let (bytes, body) = buffer(body, false).await?;
        let obstacle = bytes.is_none().then_some("its body is a stream or has over 8 MiB");
        let request = Arc::new(Request { head, body: bytes.unwrap_or_default() });
        let (permit, permitted) = oneshot::channel();
        let arrival = Arrival { request: request.clone(), obstacle, permit };
        let is_recorded =
            self.arrivals.lock().as_ref().is_some_and(|arrivals| arrivals.send(arrival).is_ok());
        let answers = if is_recorded { Some(permitted.await?) } else { None };

        let mut response = self.send(&request, body).await?;
        let upgrade = upgrade.filter(|_| response.status() == StatusCode::SWITCHING_PROTOCOLS);
        let is_upgraded = upgrade
            .map(|client| tokio::spawn(join_upgraded(client, hyper::upgrade::on(&mut response))))
            .is_some();
        let (head, body) = response.into_parts();
        let has_events =
            head.headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"text/event-stream"));
        let (bytes, body) = buffer(body, is_upgraded || has_events).await?;
        if let Some(answers) = answers {
            let (mut secrets, (_release, released)) = (Secrets::default(), oneshot::channel());
            secrets.add_message(&head.headers, bytes.as_deref().unwrap_or_default());
            let response = bytes.map(|bytes| Response::new(head.status.as_u16(), &head.headers, &bytes));
            _ = answers.send(Answer { response, secrets, _release });
            _ = released.await;
        }
        Ok(hyper::Response::from_parts(head, body))
    }

    async fn serve(self: Arc<Self>, client: TcpStream) {
        let service = hyper::service::service_fn(|request| async {
            let failed = |error| {
                refusal(StatusCode::BAD_GATEWAY, &format!("got no response from {}: {error}", self.server))
            };
            Ok::<_, Infallible>(self.handle(request).await.unwrap_or_else(failed))
        });
        _ = client.set_nodelay(true);
        let mut builder = hyper::server::conn::http1::Builder::new();
        _ = builder
            .preserve_header_case(true)
            .serve_connection(TokioIo::new(client), service)
            .with_upgrades()
            .await;
    }

    async fn replay(&self, request: &Request) -> Result<(Response, Secrets), Failure> {
        let (head, body) = self.send(request, full(request.body.clone())).await?.into_parts();
        let (bytes, mut secrets) = (buffer(body, false).await?.0.unwrap_or_default(), Secrets::default());
        secrets.add_message(&head.headers, &bytes);
        Ok((Response::new(head.status.as_u16(), &head.headers, &bytes), secrets))
    }
}

impl Proxy {
    pub(crate) fn start(address: SocketAddr, server: Address) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("proxy")
            .enable_all()
            .build()?;
        let (listener, shared) = (
            runtime.block_on(TcpListener::bind(address))?,
            Arc::new(Shared { server, arrivals: Mutex::default() }),
        );
        let (address, own) = (listener.local_addr()?, shared.clone());
        runtime.spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((client, _)) => _ = tokio::spawn(own.clone().serve(client)),
                    Err(_) => tokio::time::sleep(ACCEPT_RETRY_DELAY).await,
                }
            }
        });
        Ok(Self { address, shared, runtime })
    }

    /// Makes requests wait, until the receiver is dropped.
    pub(crate) fn intercept(&self) -> Receiver<Arrival> {
        let (sender, arrivals) = channel();
        *self.shared.arrivals.lock() = Some(sender);
        arrivals
    }

    pub(crate) fn replay(&self, request: Arc<Request>) -> PendingResponse {
        let (shared, (sender, result)) = (self.shared.clone(), channel());
        let task = self.runtime.spawn(async move { _ = sender.send(shared.replay(&request).await.ok()) });
        PendingResponse { result, task }
    }
}

#[cfg(test)]
mod tests;
