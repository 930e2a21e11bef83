//! A node's HTTP API: `/livez`, `/readyz`, `/metrics` and the routes listed in `node_api`.
//!
//! It has its own thread and runtime, so it responds even while the node is busy or blocked on its disk.
//! `node_api` defines the payloads and the rules of `?watch`.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::Listener;
use axum::{Json, Router};
use futures::future::OptionFuture;
use node_api::{
    ArchiveStatus, Conflict, Fault, InstanceStatus, NEXT_WRITE_SECONDS, NodeStatus, StepDownRequest,
    StorageStatus, WATCH_HEARTBEAT_SECONDS, WriteTrace, WriterSlotPosition,
};
use node_storage::certificates::Certificates;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

use crate::faults::{self, FaultStatus};
use crate::metrics::{self, Metric};
use crate::role::NodeRoleError;

mod address_hints;
mod archive;
mod base_backups;
mod listener;
mod pause;
mod settings;
mod simulation;
pub(crate) use archive::ArchiveApi;
pub(crate) use base_backups::BaseBackupApi;
use listener::OptionalTlsListener;
pub(crate) use pause::PauseFn;
use settings::SettingsApi;
pub(crate) use simulation::EndSimulationFn;

/// Number of status lines buffered for a slow watcher. Only the newest matters, so one is enough.
const WATCH_BUFFER_LINES: usize = 1;
/// Time that open requests get to finish at shutdown.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// Asks the instance to step down as the writer. Returns false if it is not the writer.
pub(crate) type StepDownFn = Arc<dyn Fn(StepDownRequest) -> bool + Send + Sync>;

/// A callback that waits for the instance's next write and returns a trace of how it was committed.
pub(crate) type TraceNextWriteFn =
    Arc<dyn Fn() -> Pin<Box<dyn Future<Output = Option<WriteTrace>> + Send>> + Send + Sync>;

/// A callback that returns when the write at a given log position arrived at this instance, in milliseconds
/// since the Unix epoch.
pub(crate) type WriteArrivalTimeFn = Arc<dyn Fn(&WriterSlotPosition) -> Option<f64> + Send + Sync>;

/// A callback that lists the recent transaction conflicts whose sequence number is greater than its argument.
pub(crate) type ListConflictsFn = Arc<dyn Fn(u64) -> Vec<Conflict> + Send + Sync>;

/// Returns the role-specific metrics.
pub(crate) type MetricsFn = Arc<dyn Fn() -> Vec<Metric> + Send + Sync>;

/// The state shared by all HTTP handlers.
#[derive(Clone)]
pub(crate) struct HttpState {
    pub(crate) status: watch::Receiver<NodeStatus>,
    pub(crate) role_metrics: MetricsFn,
    /// The operations specific to database instances. `None` in other roles.
    pub(crate) instance: Option<InstanceApi>,
    /// The base backup API. Set only on storage nodes that accept snapshot requests.
    pub(crate) base_backups: Option<Arc<BaseBackupApi>>,
    /// The restore and snapshot API. Set only on archives that serve restores.
    pub(crate) archive: Option<ArchiveApi>,
    /// The path of the node's private key, if the node requires mutual TLS.
    pub(crate) required_tls_key: Option<PathBuf>,
    /// `None` if the node has no fault file.
    pub(crate) faults: Option<FaultStatus>,
}

impl HttpState {
    /// Returns the state of a server that only reports a status.
    pub(crate) fn new(status: watch::Receiver<NodeStatus>) -> HttpState {
        HttpState {
            status,
            role_metrics: Arc::new(Vec::new),
            instance: None,
            base_backups: None,
            archive: None,
            required_tls_key: None,
            faults: None,
        }
    }

    fn fault(&self) -> Option<Fault> {
        *self.faults.as_ref()?.fault.borrow()
    }

    /// Returns whether a fault keeps the node down or frozen. A frozen thread may hold any of the node's locks.
    fn is_stopped(&self) -> bool {
        self.fault().is_some_and(|fault| fault.kind.stops_node())
    }

    /// Returns the node's status, including its fault and an instance's current settings.
    fn current_status(&self) -> NodeStatus {
        let mut status = self.status_with_fault();
        if let (NodeStatus::Instance(status), Some(instance)) = (&mut status, &self.instance)
            && !status.fault.is_some_and(|fault| fault.kind.stops_node())
        {
            let settings = instance.settings.status();
            status.tier = settings.told.tier;
            status.settings = Some(settings);
        }
        status
    }

    fn status_with_fault(&self) -> NodeStatus {
        let fault = self.fault();
        let mut status = match &self.faults {
            Some(faults) if fault.is_some_and(|fault| fault.kind.stops_node()) => faults.identity.clone(),
            _ => self.status.borrow().clone(),
        };
        match &mut status {
            NodeStatus::Instance(instance) => instance.fault = fault,
            NodeStatus::Storage(storage) => {
                storage.fault = fault;
                // An isolated storage node would vote, but no vote can take place.
                storage.voting &= fault.is_none();
                storage.ready &= fault.is_none();
            }
            NodeStatus::Archive(_) => {}
        }
        status
    }
}

/// The operations that only an instance supports.
#[derive(Clone)]
pub(crate) struct InstanceApi {
    pub(crate) step_down: StepDownFn,
    pub(crate) pause: PauseFn,
    pub(crate) endpoint_moved: Arc<dyn Fn() + Send + Sync>,
    pub(crate) end_simulation: EndSimulationFn,
    /// The `Authorization` header that privileged requests currently require.
    pub(crate) authorization: watch::Receiver<String>,
    /// Traces how the instance's next write is committed or aborted.
    pub(crate) next_write: TraceNextWriteFn,
    /// Looks up when a write arrived, in milliseconds since the Unix epoch.
    pub(crate) arrival: WriteArrivalTimeFn,
    pub(crate) conflicts: ListConflictsFn,
    pub(crate) settings: Arc<dyn SettingsApi>,
}

impl InstanceApi {
    /// Returns whether the request has the administrator's credentials.
    fn is_authorized(&self, headers: &HeaderMap) -> bool {
        has_authorization(headers, &self.authorization.borrow())
    }
}

fn has_authorization(headers: &HeaderMap, expected: &str) -> bool {
    let presented = headers.get(header::AUTHORIZATION).map(|value| value.as_bytes()).unwrap_or_default();
    equal_in_constant_time(presented, expected.as_bytes())
}

fn unauthorized() -> Response {
    let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"borealis\"")];
    (StatusCode::UNAUTHORIZED, challenge, "the administrator's credentials are required\n").into_response()
}

/// A running HTTP server.
pub(crate) struct HttpServer {
    pub(crate) address: SocketAddr,
    shutdown: CancellationToken,
    thread: std::thread::JoinHandle<()>,
}

impl HttpServer {
    /// With certificates, the server also serves HTTPS on the same port.
    pub(crate) fn start(
        address: SocketAddr,
        node: HttpState,
        certificates: Option<Arc<Certificates>>,
    ) -> Result<HttpServer, NodeRoleError> {
        HttpServer::spawn(address, node, certificates)
            .map_err(|source| NodeRoleError::Http { address, source })
    }

    fn spawn(
        address: SocketAddr,
        node: HttpState,
        certificates: Option<Arc<Certificates>>,
    ) -> std::io::Result<HttpServer> {
        let listener = StdListener::bind(address)?;
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = {
            let _entered = runtime.enter();
            TcpListener::from_std(listener)?
        };
        let shutdown = CancellationToken::new();
        let stop = shutdown.clone();
        let thread = std::thread::Builder::new().name("http".into()).spawn(move || {
            faults::exempt_this_thread();
            runtime.block_on(async {
                match certificates {
                    None => serve(listener, node, stop).await,
                    Some(certificates) => {
                        serve(OptionalTlsListener::start(listener, certificates), node, stop).await
                    }
                }
            });
        })?;
        Ok(HttpServer { address, shutdown, thread })
    }

    /// Waits for the open requests. Drop the sender of the status first, which ends the watch requests.
    pub(crate) fn stop(self) {
        self.shutdown.cancel();
        // A panic in the HTTP thread has already been printed.
        let _ = self.thread.join();
    }
}

async fn serve<L>(listener: L, node: HttpState, shutdown: CancellationToken)
where
    L: Listener,
    L::Addr: std::fmt::Debug,
{
    let app = Router::new()
        .route("/metrics", get(metrics))
        .route("/v1/resign", post(step_down))
        .route("/v1/endpoint-moved", post(endpoint_moved))
        .route("/v1/settings", post(settings::update_settings))
        .route("/v1/pause", post(pause::prepare))
        .route("/v1/end-simulation", post(simulation::end))
        .route("/v1/addresses", post(address_hints::replace))
        .route("/v1/seed", post(base_backups::create))
        .route("/v1/moment", post(archive::prepare_restore_point))
        .route("/v1/snapshot", post(archive::manage_snapshot))
        .route("/v1/writes/next", get(next_write))
        .route("/v1/writes/arrival", get(arrival))
        .route("/v1/conflicts", get(conflicts))
        .route_layer(middleware::from_fn_with_state(node.clone(), refuse_while_stopped))
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/v1/status", get(status))
        .with_state(node);
    let shutdown_signal = shutdown.clone();
    let server =
        axum::serve(listener, app).with_graceful_shutdown(async move { shutdown_signal.cancelled().await });
    tokio::select! {
        ended = server => {
            if let Err(error) = ended {
                tracing::error!(%error, "the HTTP server failed");
            }
        }
        // Without this timeout, long-lived watch requests would block shutdown forever.
        () = async { shutdown.cancelled().await; time::sleep(SHUTDOWN_GRACE_PERIOD).await } => {}
    }
}

async fn refuse_while_stopped(State(node): State<HttpState>, request: Request, next: Next) -> Response {
    match node.is_stopped() {
        true => {
            (StatusCode::SERVICE_UNAVAILABLE, "a simulated fault has stopped this node\n").into_response()
        }
        false => next.run(request).await,
    }
}

async fn readyz(State(node): State<HttpState>) -> Response {
    let (ready, reason) = match node.status_with_fault() {
        NodeStatus::Instance(instance) => (instance.ready, format!("{:?}", instance.state)),
        NodeStatus::Storage(storage) => {
            (storage.ready, format!("voting: {}, settled: {}", storage.voting, storage.settled))
        }
        NodeStatus::Archive(archive) => {
            (archive.ready, "not receiving changes from any storage node".to_owned())
        }
    };
    let code = if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, format!("{}\n", if ready { "ok".to_owned() } else { reason })).into_response()
}

async fn metrics(State(node): State<HttpState>) -> Response {
    let text = metrics::render(&node.status_with_fault(), (node.role_metrics)());
    ([(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text)
        .into_response()
}

#[derive(serde::Deserialize)]
struct StatusQuery {
    watch: Option<String>,
}

async fn status(State(mut node): State<HttpState>, Query(query): Query<StatusQuery>) -> Response {
    node.faults.iter().for_each(|faults| faults.check_file.notify_one());
    if query.watch.is_none_or(|watch| watch == "0" || watch == "false") {
        let line = line(&node.current_status());
        return ([(header::CONTENT_TYPE, "application/json")], line).into_response();
    }
    let (lines, receiver) = mpsc::channel(WATCH_BUFFER_LINES);
    // The task ends when the watcher disconnects or the status sender is dropped.
    tokio::spawn(async move { watch_status(&mut node, &lines).await });
    let body = Body::from_stream(ReceiverStream::new(receiver));
    ([(header::CONTENT_TYPE, "application/x-ndjson")], body).into_response()
}

/// Sends the status immediately, after each significant change, and periodically as a heartbeat.
async fn watch_status(node: &mut HttpState, lines: &mpsc::Sender<Result<Bytes, Infallible>>) {
    let heartbeat = Duration::from_secs(WATCH_HEARTBEAT_SECONDS);
    loop {
        if let Some(faults) = &mut node.faults {
            faults.fault.mark_unchanged();
        }
        let sent = (!node.is_stopped()).then(|| node.status.borrow_and_update().clone());
        if lines.send(Ok(line(&node.current_status()))).await.is_err() {
            return;
        }
        let is_open = async {
            let is_changed = |now: &NodeStatus| {
                sent.as_ref()
                    .is_some_and(|sent| without_volatile_fields(now) != without_volatile_fields(sent))
            };
            match sent {
                Some(_) => node.status.wait_for(is_changed).await.is_ok(),
                None => node.status.changed().await.is_ok(),
            }
        };
        let fault_change = OptionFuture::from(node.faults.as_mut().map(|faults| faults.fault.changed()));
        tokio::select! {
            is_open = time::timeout(heartbeat, is_open) => if is_open == Ok(false) { return },
            Some(Ok(())) = fault_change => {}
            () = lines.closed() => return,
        }
    }
}

/// Returns the status without the fields that change constantly.
fn without_volatile_fields(status: &NodeStatus) -> NodeStatus {
    match status {
        NodeStatus::Instance(instance) => NodeStatus::Instance(InstanceStatus {
            lag_ms: None,
            applied: Vec::new(),
            connections: 0,
            idle_seconds: None,
            ..instance.clone()
        }),
        NodeStatus::Storage(storage) => {
            NodeStatus::Storage(StorageStatus { ordered: None, ..storage.clone() })
        }
        NodeStatus::Archive(archive) => NodeStatus::Archive(ArchiveStatus {
            latest_restorable_time: None,
            restorable: Vec::new(),
            ..archive.clone()
        }),
    }
}

fn line(status: &NodeStatus) -> Bytes {
    let mut text = serde_json::to_vec(status).expect("a status of plain values serialises");
    text.push(b'\n');
    text.into()
}

async fn next_write(State(node): State<HttpState>) -> Response {
    let Some(instance) = &node.instance else { return StatusCode::NOT_FOUND.into_response() };
    match time::timeout(Duration::from_secs(NEXT_WRITE_SECONDS), (instance.next_write)()).await {
        Ok(Some(followed)) => Json(followed).into_response(),
        Ok(None) | Err(_) => StatusCode::NO_CONTENT.into_response(),
    }
}

async fn arrival(State(node): State<HttpState>, Query(position): Query<WriterSlotPosition>) -> Response {
    match node.instance.and_then(|instance| (instance.arrival)(&position)) {
        Some(at) => Json(at).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

#[derive(serde::Deserialize)]
struct ConflictsQuery {
    #[serde(default)]
    after: u64,
}

async fn conflicts(
    State(node): State<HttpState>,
    headers: HeaderMap,
    Query(query): Query<ConflictsQuery>,
) -> Response {
    let Some(instance) = node.instance else { return StatusCode::NOT_FOUND.into_response() };
    if !instance.is_authorized(&headers) {
        return unauthorized();
    }
    // Listing conflicts may block to read table definitions.
    match tokio::task::spawn_blocking(move || (instance.conflicts)(query.after)).await {
        Ok(conflicts) => Json(conflicts).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

async fn step_down(State(node): State<HttpState>, headers: HeaderMap, body: Bytes) -> Response {
    let Some(instance) = &node.instance else {
        return (StatusCode::NOT_FOUND, "only a database instance can give up the writer role\n")
            .into_response();
    };
    if !instance.is_authorized(&headers) {
        return unauthorized();
    }
    let request =
        if body.is_empty() { Ok(StepDownRequest::default()) } else { serde_json::from_slice(&body) };
    match request {
        Err(error) => (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
        Ok(request) if (instance.step_down)(request.clone()) => {
            (StatusCode::ACCEPTED, "stepping down\n").into_response()
        }
        Ok(_) => (StatusCode::CONFLICT, "this instance is not the writer\n").into_response(),
    }
}

async fn endpoint_moved(State(node): State<HttpState>, headers: HeaderMap) -> Response {
    let Some(instance) = &node.instance else { return StatusCode::NOT_FOUND.into_response() };
    if !instance.is_authorized(&headers) {
        return unauthorized();
    }
    (instance.endpoint_moved)();
    StatusCode::NO_CONTENT.into_response()
}

fn equal_in_constant_time(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).fold(0, |difference, (a, b)| difference | (a ^ b)) == 0
}

#[cfg(test)]
mod tests;
