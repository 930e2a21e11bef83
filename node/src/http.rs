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
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::Listener;
use axum::{Json, Router};
use node_api::{
    ArchiveStatus, Conflict, InstanceStatus, NEXT_WRITE_SECONDS, NodeStatus, StepDownRequest, StorageStatus,
    WATCH_HEARTBEAT_SECONDS, WriteTrace, WriterSlotPosition,
};
use node_storage::certificates::Certificates;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

use crate::metrics::{self, Metric};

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
}

impl HttpState {
    /// Returns the node's status, including an instance's current settings.
    fn current_status(&self) -> NodeStatus {
        let mut status = self.status.borrow().clone();
        if let (NodeStatus::Instance(status), Some(instance)) = (&mut status, &self.instance) {
            let settings = instance.settings.status();
            status.tier = settings.told.tier;
            status.settings = Some(settings);
        }
        status
    }
}

/// The operations that only an instance supports.
#[derive(Clone)]
pub(crate) struct InstanceApi {
    pub(crate) step_down: StepDownFn,
    pub(crate) pause: PauseFn,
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

/// Starts the HTTP server, which runs until the token is cancelled. With certificates, it also serves HTTPS
/// on the same port.
pub(crate) fn start(
    listener: StdListener,
    node: HttpState,
    certificates: Option<Arc<Certificates>>,
    shutdown: CancellationToken,
) -> std::io::Result<(SocketAddr, std::thread::JoinHandle<()>)> {
    let address = listener.local_addr()?;
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listener = {
        let _entered = runtime.enter();
        TcpListener::from_std(listener)?
    };
    let thread = std::thread::Builder::new().name("http".into()).spawn(move || {
        runtime.block_on(async {
            match certificates {
                None => serve(listener, node, shutdown).await,
                Some(certificates) => {
                    serve(OptionalTlsListener::start(listener, certificates), node, shutdown).await
                }
            }
        });
    })?;
    Ok((address, thread))
}

async fn serve<L>(listener: L, node: HttpState, shutdown: CancellationToken)
where
    L: Listener,
    L::Addr: std::fmt::Debug,
{
    let app = Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .route("/v1/status", get(status))
        .route("/v1/resign", post(step_down))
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

async fn readyz(State(node): State<HttpState>) -> Response {
    let (ready, reason) = match &*node.status.borrow() {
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
    let text = metrics::render(&node.status.borrow(), (node.role_metrics)());
    ([(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text)
        .into_response()
}

#[derive(serde::Deserialize)]
struct StatusQuery {
    watch: Option<String>,
}

async fn status(State(mut node): State<HttpState>, Query(query): Query<StatusQuery>) -> Response {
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
        let sent = node.status.borrow_and_update().clone();
        if lines.send(Ok(line(&node.current_status()))).await.is_err() {
            return;
        }
        let significant_change =
            node.status.wait_for(|now| without_volatile_fields(now) != without_volatile_fields(&sent));
        tokio::select! {
            changed = time::timeout(heartbeat, significant_change) => match changed {
                Ok(Ok(_)) | Err(_) => {}
                Ok(Err(_)) => return,
            },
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

fn equal_in_constant_time(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).fold(0, |difference, (a, b)| difference | (a ^ b)) == 0
}

#[cfg(test)]
mod tests;
