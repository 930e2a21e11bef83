//! The proxy through which the tests reach the server, and the client that sends their requests again.
//!
//! Invariants:
//! - Every connection goes to the one server, whatever a request names as its host.
//! - Messages pass unchanged, except for `Expect`, which the proxy answers, and an offer to change to HTTP/2.
//! - A request that the server has received is followed until its answer, even if its client has gone.

mod http2;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::Method;
use hyper::header::{CONNECTION, CONTENT_TYPE, EXPECT, HeaderName, UPGRADE};
use node_locks::Mutex;
use tokio::io::{AsyncRead, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::JoinHandle;

use super::secrets::secrets_of_request;
use super::wire::{BODY_BYTES_MAX, Framing, Head, Reader, WireRequest, invalid};
use super::{Request, Response};
use crate::Address;
use crate::output::{hide_secret, print_notice};

/// A body without a length that takes longer is a stream.
const STREAM_TIME: Duration = Duration::from_secs(2);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Closing a connection with unread bytes would discard the last answer, so they are read for this long.
const LINGER_TIME: Duration = Duration::from_secs(1);
const TLS_HANDSHAKE: u8 = 0x16;
const TLS_HANDSHAKE_FAILURE: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 40];
const NO_HTTP2: &str = "the proxy cannot carry HTTP/2, which gRPC uses. The tests must use HTTP/1.1";
const NO_TLS: &str = "the proxy cannot carry TLS. The tests must use http://, as in $SERVER_URL";

/// A request that waits in the proxy. If it is dropped, the server never gets it.
pub(crate) struct Arrival {
    pub(crate) request: Arc<Request>,
    /// Why the request cannot be sent again.
    pub(crate) obstacle: Option<&'static str>,
    permit: oneshot::Sender<Sender<Answer>>,
}

impl Arrival {
    /// The channel closes without an answer if the server closes its connection.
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
    _release: oneshot::Sender<()>,
}

/// Dropping it closes the connection, but not before the server has had its time to answer.
pub(crate) struct PendingResponse {
    result: Receiver<Option<Response>>,
    task: JoinHandle<()>,
    deadline: Instant,
    traffic: watch::Receiver<Traffic>,
    runtime: Handle,
}

impl PendingResponse {
    /// Returns `Some(None)` if the connection has failed.
    pub(crate) fn poll(&self) -> Option<Option<Response>> {
        self.result.try_recv().ok()
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        let (task, deadline, traffic) = (self.task.abort_handle(), self.deadline, self.traffic.clone());
        self.runtime.spawn(async move {
            tokio::time::sleep_until(deadline.into()).await;
            // Otherwise `drain` would take the request for answered.
            if !traffic.borrow().is_stopped {
                task.abort();
            }
        });
    }
}

#[derive(Clone, Copy, Default)]
struct Traffic {
    /// The requests that the server has received and not answered.
    unanswered: usize,
    is_stopped: bool,
}

/// Counts a request as unanswered until it is dropped.
struct UnansweredGuard<'a>(&'a watch::Sender<Traffic>);

impl Drop for UnansweredGuard<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|traffic| traffic.unanswered -= 1);
    }
}

struct Shared {
    server: Address,
    /// Without a receiver, requests pass through at once.
    arrivals: Mutex<Option<Sender<Arrival>>>,
    traffic: watch::Sender<Traffic>,
    /// Ends the long polls of tests that have exited. A client that closes its connection looks like one that only
    /// has nothing more to send.
    next_run: Notify,
    refusals: Mutex<BTreeMap<&'static str, &'static str>>,
}

pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    /// How long the server may take to answer a request whose client has gone.
    answer_timeout: Duration,
    shared: Arc<Shared>,
    runtime: Runtime,
}

struct Connection {
    reader: Reader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
}

impl Connection {
    fn new(stream: TcpStream) -> Self {
        _ = stream.set_nodelay(true);
        let (reader, writer) = stream.into_split();
        Self { reader: Reader::new(reader), writer }
    }
}

/// The start of a body.
#[derive(Default)]
struct BufferedBody {
    /// With its framing.
    bytes: Vec<u8>,
    /// `None` for a stream, or if the body is too large.
    content: Option<Bytes>,
}

async fn buffer(reader: &mut Reader<impl AsyncRead + Unpin>) -> io::Result<BufferedBody> {
    let (mut bytes, mut content) = (Vec::new(), Vec::new());
    let time = if matches!(reader.framing, Framing::Length(_)) { Duration::MAX } else { STREAM_TIME };
    let read = async {
        while bytes.len() <= BODY_BYTES_MAX {
            let Some((piece, is_content)) = reader.read_piece().await? else { return io::Result::Ok(true) };
            bytes.extend_from_slice(&piece);
            content.extend_from_slice(if is_content { &piece } else { &[] });
        }
        Ok(false)
    };
    let is_complete = tokio::time::timeout(time, read).await.unwrap_or(Ok(false))?;
    Ok(BufferedBody { bytes, content: is_complete.then(|| content.into()) })
}

/// Passes on the rest of a body.
async fn relay(reader: &mut Reader<OwnedReadHalf>, writer: &mut OwnedWriteHalf) -> io::Result<()> {
    while let Some((piece, _)) = reader.read_piece().await? {
        writer.write_all(&piece).await?;
    }
    Ok(())
}

/// Runs `upload` for as long as `work` takes, because a server may answer before it has read the whole request.
async fn while_uploading<T>(
    upload: impl Future<Output = io::Result<()>>,
    work: impl Future<Output = T>,
) -> T {
    tokio::pin!(work);
    tokio::select! {
        biased;
        _ = upload => work.await,
        result = &mut work => result,
    }
}

fn encode(request: &Request) -> Vec<u8> {
    let wire: &WireRequest = request.head.extensions.get().expect("the proxy has received the request");
    [&wire.head.encode(&request.head.headers)[..], &wire.body].concat()
}

/// After a change to HTTP/2, the proxy would see none of the connection's requests (RFC 9110, section 7.6.1).
fn remove_http2_offer(head: &mut Head) {
    let is_http2 = |protocol: &String| protocol == "h2" || protocol == "h2c";
    if !head.items(UPGRADE).iter().any(is_http2) {
        return;
    }
    let mut keep = |name: HeaderName, is_kept: &dyn Fn(&String) -> bool| {
        let items = Vec::from_iter(head.items(name.clone()).into_iter().filter(is_kept));
        match items.join(", ").parse().ok().filter(|_| !items.is_empty()) {
            Some(value) => head.headers.insert(name, value),
            None => head.headers.remove(name),
        };
        !items.is_empty()
    };
    let has_other_offer = keep(UPGRADE, &|protocol| !is_http2(protocol));
    keep(CONNECTION, &|option| option != "http2-settings" && (option != "upgrade" || has_other_offer));
    head.headers.remove("http2-settings");
}

fn refusal(status: &str, text: &str) -> Vec<u8> {
    let body = format!("The proxy of the Borealis test {text}\n");
    format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into()
}

/// A final response, as far as it has been read.
struct Reply {
    head: Head,
    status: u16,
    body: BufferedBody,
    response: Option<Response>,
}

/// Passes interim responses, such as early hints, on to the client if there is one.
async fn read_reply(
    server: &mut Reader<OwnedReadHalf>,
    request: &Request,
    mut client: Option<&mut OwnedWriteHalf>,
) -> io::Result<Reply> {
    if server.peek().await?.is_some_and(|byte| !b"H\r\n".contains(&byte)) {
        return Err(invalid("its answer is not HTTP/1.1"));
    }
    let (head, status) = loop {
        let head = server.read_head().await?;
        match (head.status()?, &mut client) {
            (status @ (101 | 200..), _) => break (head, status),
            (_, Some(client)) => _ = client.write_all(&head.encode(&head.headers)).await,
            (_, None) => {}
        }
    };
    let has_no_body = request.head.method == Method::HEAD || matches!(status, 204 | 304);
    server.framing = if has_no_body { Framing::ENDED } else { head.framing(Framing::UntilClosed)? };
    let has_events = head.items(CONTENT_TYPE).iter().any(|it| it.starts_with("text/event-stream"));
    let body = if status == 101 || has_events { BufferedBody::default() } else { buffer(server).await? };
    let content = body.content.clone().and_then(|content| head.decompress(content));
    let response = Response::new(status, &head.headers, content.as_deref().unwrap_or_default());
    response.secrets().iter().for_each(|secret| hide_secret(secret));
    let response = content.map(|_| response);
    Ok(Reply { head, status, body, response })
}

impl Shared {
    /// Each request has its own connection, so that none is repeated without the test's knowledge.
    async fn connect(&self) -> io::Result<(Connection, UnansweredGuard<'_>)> {
        let is_admitted = self.traffic.send_if_modified(|traffic| {
            traffic.unanswered += usize::from(!traffic.is_stopped);
            !traffic.is_stopped
        });
        let guard = is_admitted.then(|| UnansweredGuard(&self.traffic)).ok_or_else(has_ended)?;
        Ok((Connection::new(TcpStream::connect((self.server.host.as_str(), self.server.port)).await?), guard))
    }

    /// Says once that the tests have used another protocol.
    fn note_refusal(&self, protocol: &'static str, reason: &'static str) {
        if self.refusals.lock().insert(protocol, reason).is_none() {
            print_notice(&format!("A connection was refused, because {reason}."));
        }
    }

    /// Returns the next request and whether its body is complete, or else the last bytes for the client.
    async fn receive(&self, client: &mut Connection) -> Result<(Request, bool), Vec<u8>> {
        match client.reader.peek().await {
            Ok(Some(TLS_HANDSHAKE)) => {
                self.note_refusal("TLS connections", NO_TLS);
                return Err(TLS_HANDSHAKE_FAILURE.into());
            }
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => return Err(Vec::new()),
        }
        let unreadable = |error| refusal("400 Bad Request", &format!("cannot read the request: {error}"));
        let mut head = client.reader.read_head().await.map_err(unreadable)?;
        if head.line.ends_with(b" HTTP/2.0") {
            self.note_refusal("HTTP/2 connections", NO_HTTP2);
            return Err(http2::refuse(client).await.unwrap_or_default());
        }
        let (method, uri) = head.parse_request_line().map_err(unreadable)?;
        if method == Method::CONNECT {
            return Err(refusal("405 Method Not Allowed", "opens no tunnels."));
        }
        remove_http2_offer(&mut head);
        if head.items(EXPECT) == ["100-continue"] {
            head.headers.remove(EXPECT);
            _ = client.writer.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").await;
        }
        client.reader.framing = head.framing(Framing::ENDED).map_err(unreadable)?;
        let BufferedBody { bytes, content } = buffer(&mut client.reader).await.map_err(unreadable)?;
        let body = content.clone().map(|content| head.decompress(content.clone()).unwrap_or(content));
        let (mut parts, ()) = hyper::Request::new(()).into_parts();
        (parts.method, parts.uri, parts.headers) = (method, uri, head.headers.clone());
        parts.extensions.insert(WireRequest { head, body: bytes.into() });
        let request = Request { head: parts, body: body.unwrap_or_default() };
        secrets_of_request(&request).iter().for_each(|secret| hide_secret(secret));
        Ok((request, content.is_some()))
    }

    /// Returns whether the client may send another request. An error means that it has had no response.
    async fn forward(
        &self,
        client: &mut Connection,
        request: Request,
        is_complete: bool,
    ) -> io::Result<bool> {
        let (request, (permit, permitted)) = (Arc::new(request), oneshot::channel());
        let obstacle = (!is_complete).then_some("its body is a stream or has over 8 MiB");
        let arrival = Arrival { request: request.clone(), obstacle, permit };
        let is_recorded =
            self.arrivals.lock().as_ref().is_some_and(|arrivals| arrivals.send(arrival).is_ok());
        let answers = if is_recorded { Some(permitted.await.map_err(|_| has_ended())?) } else { None };

        let (mut server, unanswered) = self.connect().await?;
        let upload = async {
            server.writer.write_all(&encode(&request)).await?;
            let result = relay(&mut client.reader, &mut server.writer).await;
            if result.is_err() {
                server.writer.shutdown().await?;
            }
            result
        };
        let download = async {
            let reply = tokio::select! {
                reply = read_reply(&mut server.reader, &request, Some(&mut client.writer)) => reply?,
                () = self.next_run.notified(), if request.is_safe() => return Err(has_ended()),
            };
            drop(unanswered);
            if let Some(answers) = answers {
                let (_release, released) = oneshot::channel();
                _ = answers.send(Answer { response: reply.response.clone(), _release });
                _ = released.await;
            }
            let start = [&reply.head.encode(&reply.head.headers)[..], &reply.body.bytes].concat();
            let is_delivered = client.writer.write_all(&start).await.is_ok()
                && (reply.status == 101 || relay(&mut server.reader, &mut client.writer).await.is_ok());
            Ok((reply, is_delivered))
        };
        let (reply, is_delivered) = while_uploading(upload, download).await?;
        if reply.status == 101 {
            (client.reader.framing, server.reader.framing) = (Framing::UntilClosed, Framing::UntilClosed);
            let tunnel = async |reader, writer: &mut OwnedWriteHalf| {
                relay(reader, writer).await?;
                writer.shutdown().await
            };
            _ = tokio::try_join!(
                tunnel(&mut client.reader, &mut server.writer),
                tunnel(&mut server.reader, &mut client.writer)
            );
        }
        let is_persistent =
            request.head.extensions.get().is_some_and(|it: &WireRequest| it.head.is_persistent());
        let have_bodies_ended = [client.reader.framing, server.reader.framing] == [Framing::ENDED; 2];
        Ok(is_delivered && is_persistent && reply.head.is_persistent() && have_bodies_ended)
    }

    async fn serve(self: Arc<Self>, mut client: Connection) {
        let farewell = loop {
            let (request, is_complete) = match self.receive(&mut client).await {
                Ok(request) => request,
                Err(farewell) => break farewell,
            };
            match self.forward(&mut client, request, is_complete).await {
                Ok(true) => {}
                Ok(false) => break Vec::new(),
                Err(error) => {
                    break refusal(
                        "502 Bad Gateway",
                        &format!("got no response from {}: {error}", self.server),
                    );
                }
            }
        };
        _ = client.writer.write_all(&farewell).await;
        _ = client.writer.shutdown().await;
        client.reader.framing = Framing::UntilClosed;
        let discard = async { while let Ok(Some(_)) = client.reader.read_piece().await {} };
        _ = tokio::time::timeout(LINGER_TIME, discard).await;
    }

    async fn replay(&self, request: &Request) -> io::Result<Response> {
        let ((mut server, _unanswered), bytes) = (self.connect().await?, encode(request));
        let download = read_reply(&mut server.reader, request, None);
        let Reply { head, status, response, .. } =
            while_uploading(server.writer.write_all(&bytes), download).await?;
        Ok(response.unwrap_or_else(|| Response::new(status, &head.headers, &[])))
    }
}

fn has_ended() -> io::Error {
    io::Error::other("this run of the tests has ended")
}

impl Proxy {
    pub(crate) fn start(address: SocketAddr, server: Address, answer_timeout: Duration) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("proxy")
            .enable_all()
            .build()?;
        let listener = runtime.block_on(async { node_os::socket::listen_exclusively_in_runtime(address) })?;
        let shared = Arc::new(Shared {
            server,
            arrivals: Mutex::default(),
            traffic: watch::Sender::default(),
            next_run: Notify::new(),
            refusals: Mutex::default(),
        });
        let (address, own) = (listener.local_addr()?, shared.clone());
        runtime.spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((client, _)) => _ = tokio::spawn(own.clone().serve(Connection::new(client))),
                    Err(_) => tokio::time::sleep(ACCEPT_RETRY_DELAY).await,
                }
            }
        });
        Ok(Self { address, answer_timeout, shared, runtime })
    }

    /// Makes requests wait, until the receiver is dropped.
    pub(crate) fn intercept(&self) -> Receiver<Arrival> {
        self.shared.next_run.notify_waiters();
        let (sender, arrivals) = channel();
        *self.shared.arrivals.lock() = Some(sender);
        arrivals
    }

    pub(crate) fn replay(&self, request: Arc<Request>) -> PendingResponse {
        self.shared.next_run.notify_waiters();
        let (shared, (sender, result)) = (self.shared.clone(), channel());
        let task = self.runtime.spawn(async move { _ = sender.send(shared.replay(&request).await.ok()) });
        let deadline = Instant::now() + self.answer_timeout;
        let traffic = self.shared.traffic.subscribe();
        PendingResponse { result, task, deadline, traffic, runtime: self.runtime.handle().clone() }
    }

    /// Returns a name and a reason for each protocol that the tests have tried and that the proxy cannot carry.
    pub(crate) fn refusals(&self) -> Vec<(&'static str, &'static str)> {
        self.shared.refusals.lock().clone().into_iter().collect()
    }

    /// Forwards nothing more, and waits for the server's answers. Returns how many requests it has not answered.
    pub(crate) fn drain(&self) -> usize {
        let mut traffic = self.shared.traffic.subscribe();
        self.shared.traffic.send_modify(|traffic| traffic.is_stopped = true);
        if traffic.borrow().unanswered > 0 {
            print_notice(&format!(
                "Waiting up to {} s for the server's answers.",
                self.answer_timeout.as_secs()
            ));
        }
        let is_answered = |traffic: &Traffic| traffic.unanswered == 0;
        self.runtime.block_on(async {
            _ = tokio::time::timeout(self.answer_timeout, traffic.wait_for(is_answered)).await;
        });
        self.shared.traffic.borrow().unanswered
    }
}

#[cfg(test)]
mod tests;
