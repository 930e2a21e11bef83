//! The console's HTTP server: the web page and its JSON API (`docs/reference/console.md`).
//!
//! Every request must authenticate as the cluster's administrator, with the access key in the printed URL,
//! the login form, or HTTP basic authentication. To prevent cross-site request forgery, the cookie is
//! `SameSite=Strict` and actions require a JSON body, which other sites cannot send.

use std::convert::Infallible;
use std::error::Error;
use std::sync::Arc;

use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, Query, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Form, Json, Router};
use futures::{Stream, StreamExt, stream};
use node_api::basic_authorization;
use serde::de::DeserializeOwned;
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
use crate::lessons::{CurrentLesson, LessonStatement};
use crate::locks::LockMonitor;
use crate::metrics::MetricsSample;
use crate::restore_points::RestorePoints;
use crate::sessions::{SqlRequest, SqlSessions};
use crate::{recovery, write_trace};

/// The static files: URL path, content type and contents.
const STATIC_FILES: [(&str, &str, &str); 25] = [
    ("/", "text/html; charset=utf-8", include_str!("../web/index.html")),
    ("/style.css", "text/css", include_str!("../web/style.css")),
    ("/app.js", "text/javascript", include_str!("../web/app.js")),
    ("/api.js", "text/javascript", include_str!("../web/api.js")),
    ("/actions.js", "text/javascript", include_str!("../web/actions.js")),
    ("/events.js", "text/javascript", include_str!("../web/events.js")),
    ("/controls.js", "text/javascript", include_str!("../web/controls.js")),
    ("/lesson.js", "text/javascript", include_str!("../web/lesson.js")),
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
const LOGIN_REFUSED: &str =
    "<p role=\"alert\">Incorrect user name or password. Log in as the cluster's administrator.</p>";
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
    lesson: CurrentLesson,
    locks: Mutex<LockMonitor>,
    faults: Mutex<FaultMonitor>,
}

pub(crate) fn router(console: ConsoleConfig, sources: SseChannels) -> Router {
    let state = Arc::new(ConsoleState {
        console,
        sources,
        sessions: SqlSessions::default(),
        lesson: CurrentLesson::default(),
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
        .route("/v1/restore-point", get(get_restore_point))
        .route("/v1/sql", post(run_sql))
        // Only the page uses these routes, so they have no version.
        .route("/lesson/begin", post(begin_lesson))
        .route("/lesson/sql", post(run_lesson_sql))
        .route("/lesson/end", post(end_lesson));
    for (path, kind, text) in STATIC_FILES {
        app = app.route(path, get(move || async move { ([(header::CONTENT_TYPE, kind)], text) }));
    }
    app.layer(middleware::from_fn_with_state(state.clone(), require_admin))
        .route("/login", get(async || Redirect::to("./")).post(login))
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
struct LoginQuery {
    key: Option<String>,
    /// Present after the login form was sent with wrong credentials.
    refused: Option<String>,
}

async fn require_admin(
    State(state): State<Arc<ConsoleState>>,
    Query(submitted): Query<LoginQuery>,
    uri: Uri,
    request: Request,
    next: Next,
) -> Response {
    if is_authenticated(&state, request.headers()) {
        // The redirect removes the key from the address bar.
        return match uri.path() == "/" && submitted.key.is_some() {
            true => redirect_with_cookie(&state),
            false => next.run(request).await,
        };
    }
    match submitted.key {
        Some(key) if constant_time_eq(&key, &state.console.key) => redirect_with_cookie(&state),
        _ if uri.path() == "/" => {
            let alert = submitted.refused.map_or("", |_| LOGIN_REFUSED);
            (StatusCode::UNAUTHORIZED, html_response(LOGIN_PAGE.replace("<!--refused-->", alert)))
                .into_response()
        }
        _ => refusal(
            StatusCode::UNAUTHORIZED,
            "authentication required: log in as the cluster's administrator",
        ),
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
    Redirect::to(&format!("{}?refused", state.console.path)).into_response()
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

#[derive(Deserialize)]
struct RestorePointQuery {
    #[serde(default)]
    at: String,
}

async fn get_restore_point(
    State(state): State<Arc<ConsoleState>>,
    Query(RestorePointQuery { at }): Query<RestorePointQuery>,
) -> Result<Response, ActionError> {
    let find = state.console.find_restore_point.clone();
    let find = find.ok_or(ActionError::Unsupported { platform: "this platform" })?;
    let found = tokio::task::spawn_blocking(move || find(&at)).await.map_err(ActionError::failed)??;
    Ok(Json(json!({ "at": found })).into_response())
}

async fn run_action(
    State(state): State<Arc<ConsoleState>>,
    JsonBody(action): JsonBody<ConsoleAction>,
) -> Result<Response, ActionError> {
    let run_action = state.console.run_action.as_ref().ok_or(ActionError::ReadOnly)?;
    let is_full_recovery = action == ConsoleAction::Recover { name: None };
    let mut text = run_action(action).await?;
    if is_full_recovery {
        text = recovery::finish_recovery(&state.console).await?;
    }
    Ok(Json(json!({ "done": text })).into_response())
}

async fn run_sql(
    State(state): State<Arc<ConsoleState>>,
    JsonBody(statement): JsonBody<SqlRequest>,
) -> Result<Response, ActionError> {
    Ok(Json(state.console.run_sql(&state.sessions, statement).await?).into_response())
}

#[derive(Deserialize)]
struct LessonQuery {
    id: String,
}

/// Begins a lesson, whose ID is in the header `Lesson`. The response's body ends when the lesson does, and the lesson
/// ends when the client stops reading.
async fn begin_lesson(
    State(state): State<Arc<ConsoleState>>,
    _: JsonBody<serde_json::Value>,
) -> Result<Response, ActionError> {
    state.console.run_action.as_ref().ok_or(ActionError::ReadOnly)?;
    let guard = state.lesson.begin(&state.console).await?;
    let id = guard.0.id.clone();
    let end = stream::once(async move {
        guard.0.wait_until_ending().await;
        sse_event("end", &guard.0.id)
    });
    // Some browsers report the headers only with the first bytes of the body.
    let events = stream::iter([sse_event("begin", &id)]).chain(end);
    Ok(([("lesson", id)], Sse::new(events).keep_alive(KeepAlive::default())).into_response())
}

async fn run_lesson_sql(
    State(state): State<Arc<ConsoleState>>,
    Query(LessonQuery { id }): Query<LessonQuery>,
    JsonBody(statement): JsonBody<LessonStatement>,
) -> Result<Response, ActionError> {
    let lesson = state.lesson.find(&id).await.ok_or(ActionError::LessonEnded)?;
    // A request is cancelled when its page is closed. The statement still runs, and must precede its undo statement.
    let task = tokio::spawn(async move { lesson.run_statement(statement, &state.console).await });
    Ok(Json(task.await.map_err(ActionError::failed)??).into_response())
}

async fn end_lesson(
    State(state): State<Arc<ConsoleState>>,
    JsonBody(LessonQuery { id }): JsonBody<LessonQuery>,
) -> Result<Response, ActionError> {
    if let Some(lesson) = state.lesson.find(&id).await {
        lesson.end().await?;
    }
    Ok(Json(json!({ "done": "the lesson has ended" })).into_response())
}

/// A JSON request body. An invalid one is refused in the API's own format.
struct JsonBody<T>(T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = Response;

    async fn from_request(request: Request, state: &S) -> Result<Self, Response> {
        let body = Json::<T>::from_request(request, state).await;
        body.map(|Json(body)| JsonBody(body)).map_err(|rejection: JsonRejection| {
            let causes = std::iter::successors(Some(&rejection as &dyn Error), |error| (*error).source());
            let cause = causes.last().map(ToString::to_string).unwrap_or_default();
            refusal(rejection.status(), &format!("invalid request: {cause}"))
        })
    }
}

impl IntoResponse for ActionError {
    fn into_response(self) -> Response {
        refusal(StatusCode::CONFLICT, &self.to_string())
    }
}

fn refusal(status: StatusCode, text: &str) -> Response {
    (status, Json(json!({ "refused": text }))).into_response()
}
