//! The web console: shows a running cluster, injects faults into it, and explains what happens.
//!
//! The host process (the operator or the playground) supplies a live view of the cluster ([`cluster_view`]) and a
//! callback that runs actions. The console records the timeline of each failover ([`failover_timeline`]),
//! scrapes the nodes' metrics ([`metrics`]), lists restore points ([`restore_points`]) and locks ([`locks`]),
//! runs SQL ([`sessions`], [`lessons`]) and traces individual writes ([`write_trace`]). [`server`] serves
//! all of this as a JSON API, together with the web page (`docs/reference/console.md`).

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod action;
pub mod cluster_view;
mod conflicts;
pub mod failover_timeline;
mod faults;
pub mod health;
mod instance_queries;
mod lessons;
mod locks;
mod metrics;
mod recovery;
pub mod restore_points;
mod server;
mod sessions;
mod write_trace;

use std::future::Future;
use std::net::TcpListener;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::time::{self, Instant};

pub use action::{ActionError, ActionFuture, break_arguments};
use axum::Router;
use cluster_view::{ClusterView, ConsoleAction, NodeState};
use conflicts::RecentConflicts;
use failover_timeline::{FailoverTimeline, FailoverTracker};
use metrics::MetricsSample;
use node_api::basic_authorization;
use restore_points::RestorePoints;
pub use sessions::ConsoleLogin;
use sessions::{SqlRequest, SqlResponse, SqlSessions};

/// Interval at which metrics and restore points are polled while a browser is connected.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long to poll a new writer for its first commit. The poll interval grows with the elapsed time.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_WRITE_POLL_BOUNDS: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(250)];

/// The data sources, credentials and location of a console.
#[derive(Clone)]
pub struct ConsoleConfig {
    /// The current state of the cluster. The console stops when this channel is closed.
    pub cluster: watch::Receiver<Arc<ClusterView>>,
    /// Runs an action on the cluster. `None` makes the console read-only.
    pub run_action: Option<Arc<dyn Fn(ConsoleAction) -> ActionFuture + Send + Sync>>,
    /// Fetches the cluster's restore points. `None` if the process that hosts the console does not support
    /// restores.
    pub restore_points: Option<restore_points::FetchRestorePoints>,
    pub find_restore_point: Option<restore_points::FindRestorePoint>,
    /// Credentials for logging in to the console and for its SQL sessions. The password may change while the
    /// console runs.
    pub login: watch::Receiver<ConsoleLogin>,
    /// Access key that authenticates a browser without a user name and password. It is part of the console
    /// URL that is printed for the user.
    pub key: String,
    /// Name of the cookie that stores the access key. It must be unique among the consoles of a host, because
    /// browsers send cookies to every port.
    pub cookie: String,
    /// URL path of the page, with a trailing slash.
    pub path: String,
}

impl ConsoleConfig {
    async fn run_sql(
        &self,
        sessions: &SqlSessions,
        statement: SqlRequest,
    ) -> Result<SqlResponse, ActionError> {
        self.run_action.as_ref().ok_or(ActionError::ReadOnly)?;
        let (cluster, login) = (self.cluster.borrow().clone(), self.login.borrow().clone());
        let endpoint = (cluster.find_endpoint(&statement.endpoint))
            .ok_or_else(|| ActionError::Rejected(format!("unknown endpoint {}", statement.endpoint)))?;
        sessions.run_statement(statement, &login, endpoint).await.ok_or_else(|| {
            ActionError::Rejected("too many SQL sessions are open: close some, or wait for a minute".into())
        })
    }
}

/// Serves a console on a dedicated thread until the channel of cluster updates is closed.
pub fn start(listener: TcpListener, console: ConsoleConfig) -> std::io::Result<JoinHandle<()>> {
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    std::thread::Builder::new().name("console".into()).spawn(move || runtime.block_on(run(listener, console)))
}

async fn run(listener: TcpListener, console: ConsoleConfig) {
    let (router, background) = build_router(console);
    let served = async { axum::serve(tokio::net::TcpListener::from_std(listener)?, router).await };
    tokio::select! {
        () = background => {}
        Err(error) = served => {
            tracing::error!(%error, "the console server failed");
        }
    }
}

/// Returns a console's HTTP routes, for embedding in a server, and the background task that must run
/// alongside them. The task finishes when the channel of cluster updates is closed.
pub fn build_router(console: ConsoleConfig) -> (Router, impl Future<Output = ()> + Send + 'static) {
    let (timeline_tx, failover_timeline) = watch::channel(FailoverTimeline::default());
    let (metrics_tx, metrics) = watch::channel(MetricsSample::default());
    let (conflicts_tx, conflicts) = watch::channel(RecentConflicts::default());
    let (restore_points_tx, restore_points) = watch::channel(RestorePoints::default());
    let restore_points_task = poll_restore_points(console.restore_points.clone(), restore_points_tx);
    let timeline_task = track_failovers(console.cluster.clone(), timeline_tx);
    let metrics_task = poll_metrics(console.cluster.clone(), console.login.clone(), metrics_tx, conflicts_tx);
    let background = async {
        tokio::select! {
            () = timeline_task => {}
            () = metrics_task => {}
            () = restore_points_task => {}
        }
    };
    (
        server::router(
            console,
            server::SseChannels { timeline: failover_timeline, metrics, conflicts, restore_points },
        ),
        background,
    )
}

fn now_ms() -> f64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs_f64() * 1000.0
}

/// Updates the failover timeline until the channel of cluster updates is closed.
async fn track_failovers(
    mut cluster: watch::Receiver<Arc<ClusterView>>,
    failover_timeline: watch::Sender<FailoverTimeline>,
) {
    let mut tracker = FailoverTracker::default();
    // Metrics scraped during a failover. The new writer's first write is detected when its commit counter
    // exceeds the value in this sample.
    let mut before = MetricsSample::default();
    loop {
        let observed = cluster.borrow_and_update().clone();
        if tracker.observe(now_ms(), &observed) {
            let failing = tracker.timeline().failovers.back().is_some_and(|failover| failover.to.is_none());
            failover_timeline.send_replace(tracker.timeline().clone());
            if failing {
                before = metrics::scrape_cluster(now_ms(), &observed).await;
            }
        }
        if let Some(writer) = tracker.writer_awaiting_first_write().map(str::to_owned) {
            let commits_before = before
                .by_node
                .get(&writer)
                .and_then(|metrics| metrics.get("commits"))
                .copied()
                .unwrap_or(0.0);
            if wait_for_first_write(&observed, &writer, commits_before, &mut cluster).await {
                tracker.record_first_write(now_ms());
                failover_timeline.send_replace(tracker.timeline().clone());
            }
        }
        if cluster.has_changed().is_ok_and(|changed| !changed) && cluster.changed().await.is_err()
            || cluster.has_changed().is_err()
        {
            return;
        }
    }
}

/// Waits for the writer's next commit. Returns false on timeout, or if the cluster changes first.
async fn wait_for_first_write(
    observed: &ClusterView,
    writer: &str,
    before: f64,
    cluster: &mut watch::Receiver<Arc<ClusterView>>,
) -> bool {
    let Some(address) = observed
        .find_node(writer)
        .filter(|member| member.state == NodeState::Ready)
        .map(|member| member.http)
    else {
        return false;
    };
    let started_at = Instant::now();
    while started_at.elapsed() < FIRST_WRITE_TIMEOUT && cluster.has_changed().is_ok_and(|changed| !changed) {
        let metrics = metrics::scrape_node(address).await;
        if metrics.and_then(|metrics| metrics.get("commits").copied()).is_some_and(|commits| commits > before)
        {
            return true;
        }
        time::sleep(
            (started_at.elapsed() / 20).clamp(FIRST_WRITE_POLL_BOUNDS[0], FIRST_WRITE_POLL_BOUNDS[1]),
        )
        .await;
    }
    false
}

/// Polls the restore points while a browser is connected.
async fn poll_restore_points(
    fetch: Option<restore_points::FetchRestorePoints>,
    restore_points: watch::Sender<RestorePoints>,
) {
    let Some(fetch) = fetch else { return std::future::pending().await };
    let mut ticks = time::interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        // Poll only while a browser is connected. The HTTP server always holds one receiver of this channel,
        // and each browser holds another.
        if restore_points.receiver_count() > 1
            && let Some(latest) = fetch().await
        {
            restore_points.send_replace(latest);
        }
    }
}

/// Polls metrics and write conflicts while a browser is connected, until the channel of cluster updates is
/// closed.
async fn poll_metrics(
    cluster: watch::Receiver<Arc<ClusterView>>,
    login: watch::Receiver<ConsoleLogin>,
    metrics: watch::Sender<MetricsSample>,
    conflicts: watch::Sender<RecentConflicts>,
) {
    let mut recent_conflicts = RecentConflicts::default();
    let mut ticks = time::interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    while cluster.has_changed().is_ok() {
        ticks.tick().await;
        // Poll only while a browser is connected. The HTTP server always holds one receiver of this channel,
        // and each browser holds another.
        if metrics.receiver_count() > 1 {
            let observed = cluster.borrow().clone();
            metrics.send_replace(metrics::scrape_cluster(now_ms(), &observed).await);
            let ConsoleLogin { user, password, .. } = login.borrow().clone();
            if recent_conflicts
                .poll_instances(&observed, &basic_authorization(user.as_bytes(), password.as_bytes()))
                .await
            {
                conflicts.send_replace(recent_conflicts.clone());
            }
        }
    }
}
