//! The console's HTTP server: the web page and its JSON API (`docs/reference/console.md`).
//!
//! Every request must authenticate as the cluster's administrator, with the access key in the printed URL,
//! the login form, or HTTP basic authentication. To prevent cross-site request forgery, the cookie is
//! `SameSite=Strict` and actions require a JSON body, which other sites cannot send.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Form, Json, Router};
use futures::{Stream, StreamExt, stream};
use node_api::basic_authorization;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::{Mutex, watch};
use tokio_stream::wrappers::WatchStream;

use crate::ConsoleConfig;
use crate::action::ActionError;
use crate::cluster_view::ConsoleAction;
use crate::conflicts::RecentConflicts;
use crate::failover_timeline::FailoverTimeline;
use crate::faults::FaultMonitor;
use crate::locks::LockMonitor;
use crate::metrics::MetricsSample;
use crate::restore_points::RestorePoints;
use crate::sessions::{SqlRequest, SqlSessions};
use crate::write_trace;

/// The static files: URL path, content type and contents.
const STATIC_FILES: [(&str, &str, &str); 20] = [
    ("/", "text/html; charset=utf-8", include_str!("../web/index.html")),
    ("/style.css", "text/css", include_str!("../web/style.css")),
    ("/app.js", "text/javascript", include_str!("../web/app.js")),
    ("/dom.js", "text/javascript", include_str!("../web/dom.js")),
    ("/terms.js", "text/javascript", include_str!("../web/terms.js")),
    ("/topology.js", "text/javascript", include_str!("../web/topology.js")),
    ("/connect.js", "text/javascript", include_str!("../web/connect.js")),
    ("/writes.js", "text/javascript", include_str!("../web/writes.js")),
    ("/conflicts.js", "text/javascript", include_str!("../web/conflicts.js")),
    ("/failovers.js", "text/javascript", include_str!("../web/failovers.js")),
    ("/past.js", "text/javascript", include_str!("../web/past.js")),
    ("/dropped.js", "text/javascript", include_str!("../web/dropped.js")),
    ("/charts.js", "text/javascript", include_str!("../web/charts.js")),
    ("/application.js", "text/javascript", include_str!("../web/application.js")),
    ("/lessons.js", "text/javascript", include_str!("../web/lessons.js")),
    ("/pools.js", "text/javascript", include_str!("../web/pools.js")),
    ("/faults.js", "text/javascript", include_str!("../web/faults.js")),
    ("/locks.js", "text/javascript", include_str!("../web/locks.js")),
    ("/jobs.js", "text/javascript", include_str!("../web/jobs.js")),
    ("/icon.svg", "image/svg+xml", include_str!("../web/icon.svg")),
];
const LOGIN_PAGE: &str = include_str!("../web/login.html");
/// Content security policy: no third-party scripts, and no embedding in other pages.
const CSP_HEADER_VALUE: &str =
    "default-src 'self'; style-src 'self' 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'";

/// The channels whose updates are sent to the browser as server-sent events, apart from the channel with the
/// cluster state.
pub(crate) struct SseChannels {
    pub(crate) timeline: watch::Receiver<FailoverTimeline>,
    pub(crate) metrics: watch::Receiver<MetricsSample>,
    pub(crate) conflicts: watch::Receiver<RecentConflicts>,
    pub(crate) restore_points: watch::Receiver<RestorePoints>,
}

struct ConsoleState {
    console: ConsoleConfig,
    sources: SseChannels,
    sessions: SqlSessions,
    locks: Mutex<LockMonitor>,
    faults: Mutex<FaultMonitor>,
}

pub(crate) fn router(console: ConsoleConfig, sources: SseChannels) -> Router {
    let state = Arc::new(ConsoleState {
        console,
        sources,
        sessions: SqlSessions::default(),
        locks: Mutex::default(),
        faults: Mutex::default(),
    });
    let mut app = Router::new()
        .route("/v1/cluster", get(cluster))
        .route("/v1/account", get(get_admin_account))
        .route("/v1/events", get(events))
        .route("/v1/locks", get(get_locks))
        .route("/v1/faults", get(get_faults))
        .route("/v1/writes/next", get(get_next_write_trace))
        .route("/v1/actions", post(run_action))
        .route("/v1/sql", post(run_sql));
    for (path, kind, text) in STATIC_FILES {
        app = app.route(path, get(move || async move { ([(header::CONTENT_TYPE, kind)], text) }));
    }
    app.layer(middleware::from_fn_with_state(state.clone(), require_admin))
        .route("/login", post(login))
        .layer(middleware::map_response(add_security_headers))
        .with_state(state)
}

async fn add_security_headers(mut response: Response) -> Response {
    let headers: [(HeaderName, &'static str); 4] = [
        (header::CONTENT_SECURITY_POLICY, CSP_HEADER_VALUE),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

#[derive(Deserialize)]
struct AccessKeyQuery {
    key: Option<String>,
}

async fn require_admin(
    State(state): State<Arc<ConsoleState>>,
    Query(submitted): Query<AccessKeyQuery>,
    uri: Uri,
    request: Request,
    next: Next,
) -> Response {
    if is_authenticated(&state, request.headers()) {
        return next.run(request).await;
    }
    match submitted.key {
        Some(key) if constant_time_eq(&key, &state.console.key) => redirect_with_cookie(&state),
        _ if uri.path() == "/" => (StatusCode::UNAUTHORIZED, html_response(LOGIN_PAGE)).into_response(),
        _ => (
            StatusCode::UNAUTHORIZED,
            Json(json!({"refused": "authentication required: log in as the cluster's administrator"})),
        )
            .into_response(),
    }
}

/// Returns whether a request carries the access key cookie or the administrator's credentials.
fn is_authenticated(state: &ConsoleState, headers: &HeaderMap) -> bool {
    let text =
        |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok()).unwrap_or_default();
    let cookie = text(header::COOKIE).split("; ").filter_map(|one| one.split_once('='));
    let login = state.console.login.borrow().clone();
    cookie
        .filter(|(name, _)| *name == state.console.cookie)
        .any(|(_, value)| constant_time_eq(value, &state.console.key))
        || constant_time_eq(
            text(header::AUTHORIZATION),
            &basic_authorization(login.user.as_bytes(), login.password.as_bytes()),
        )
}

#[derive(Deserialize)]
struct LoginForm {
    user: String,
    password: String,
}

async fn login(State(state): State<Arc<ConsoleState>>, Form(submitted): Form<LoginForm>) -> Response {
    let login = state.console.login.borrow().clone();
    if constant_time_eq(&submitted.user, &login.user) & constant_time_eq(&submitted.password, &login.password)
    {
        return redirect_with_cookie(&state);
    }
    let text = LOGIN_PAGE.replace(
        "<!--refused-->",
        "<p role=\"alert\">Incorrect user name or password. Log in as the cluster's administrator.</p>",
    );
    (StatusCode::UNAUTHORIZED, html_response(text)).into_response()
}

fn redirect_with_cookie(state: &ConsoleState) -> Response {
    let ConsoleConfig { cookie, key, path, .. } = &state.console;
    let cookie = format!("{cookie}={key}; Path={path}; HttpOnly; SameSite=Strict");
    ([(header::SET_COOKIE, cookie)], Redirect::to(path)).into_response()
}

fn html_response(text: impl Into<String>) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], text.into())
}

/// Compares two strings in a time that does not depend on where they differ.
fn constant_time_eq(one: &str, other: &str) -> bool {
    one.len() == other.len() && one.bytes().zip(other.bytes()).fold(0, |all, (a, b)| all | (a ^ b)) == 0
}

async fn cluster(State(state): State<Arc<ConsoleState>>) -> Response {
    Json(&**state.console.cluster.borrow()).into_response()
}

/// Returns the administrator's user name and the default database, which the web page shows in a sample
/// `mysql` command line. The password is never returned.
async fn get_admin_account(State(state): State<Arc<ConsoleState>>) -> Response {
    let login = state.console.login.borrow();
    Json(json!({ "user": login.user, "database": login.database })).into_response()
}

/// Streams server-sent events: the current state first, then every change.
async fn events(
    State(state): State<Arc<ConsoleState>>,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let cluster = WatchStream::new(state.console.cluster.clone()).map(|now| sse_event("cluster", &*now));
    let timeline = WatchStream::new(state.sources.timeline.clone()).map(|now| sse_event("story", &now));
    let metrics = WatchStream::new(state.sources.metrics.clone()).map(|now| sse_event("figures", &now));
    let conflicts = WatchStream::new(state.sources.conflicts.clone()).map(|now| sse_event("conflicts", &now));
    let restore_points =
        WatchStream::new(state.sources.restore_points.clone()).map(|now| sse_event("past", &now));
    let updates =
        stream::select(stream::select(timeline, conflicts), stream::select(metrics, restore_points));
    Sse::new(stream::select(cluster, updates)).keep_alive(KeepAlive::default())
}

fn sse_event(name: &str, data: &impl Serialize) -> Result<Event, Infallible> {
    Ok(Event::default().event(name).json_data(data).expect("event payloads serialize to JSON"))
}

async fn get_locks(State(state): State<Arc<ConsoleState>>) -> Response {
    let cluster = state.console.cluster.borrow().clone();
    let login = state.console.login.borrow().clone();
    Json(state.locks.lock().await.report(&cluster, &login).await).into_response()
}

async fn get_faults(State(state): State<Arc<ConsoleState>>) -> Response {
    let cluster = state.console.cluster.borrow().clone();
    let login = state.console.login.borrow().clone();
    Json(state.faults.lock().await.report(&cluster, &login).await).into_response()
}

async fn get_next_write_trace(State(state): State<Arc<ConsoleState>>) -> Response {
    let cluster = state.console.cluster.borrow().clone();
    match write_trace::trace_next_write(&cluster).await {
        Some(trace) => Json(trace).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    }
}

async fn run_action(State(state): State<Arc<ConsoleState>>, Json(action): Json<ConsoleAction>) -> Response {
    let outcome = match &state.console.run_action {
        Some(run_action) => run_action(action).await,
        None => Err(ActionError::ReadOnly),
    };
    match outcome {
        Ok(text) => Json(json!({ "done": text })).into_response(),
        Err(error) => conflict_response(error.to_string()),
    }
}

async fn run_sql(State(state): State<Arc<ConsoleState>>, Json(statement): Json<SqlRequest>) -> Response {
    if state.console.run_action.is_none() {
        return conflict_response(ActionError::ReadOnly.to_string());
    }
    let endpoint =
        state.console.cluster.borrow().endpoints.iter().find(|one| one.name == statement.endpoint).cloned();
    let Some(endpoint) = endpoint else {
        return conflict_response(format!("unknown endpoint {}", statement.endpoint));
    };
    let login = state.console.login.borrow().clone();
    match state.sessions.run_statement(statement, &login, &endpoint.host, endpoint.port).await {
        Some(response) => Json(response).into_response(),
        None => conflict_response(
            "too many SQL sessions are open: close another console tab and try again".into(),
        ),
    }
}

fn conflict_response(text: String) -> Response {
    (StatusCode::CONFLICT, Json(json!({ "refused": text }))).into_response()
}
