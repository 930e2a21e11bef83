//! The console's HTTP interface: the page, and the JSON that it lives on (`docs/console.md`).
//!
//! Nobody gets anything without logging in as the cluster's administrator, by the key in the printed address, by the
//! form, or by HTTP basic authentication. A cookie goes to this site only (`SameSite=Strict`), and orders are JSON,
//! which no other site can send: so no page elsewhere can act through a browser that is logged in.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Form, Json, Router};
use crds::node_api::basic_authorization;
use futures::{Stream, StreamExt, stream};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;

use crate::Console;
use crate::conflicts::Conflicts;
use crate::figures::Figures;
use crate::past::Past;
use crate::sessions::{Sessions, Statement};
use crate::story::Story;
use crate::view::Action;
use crate::writes;

/// The page's files, by path and kind.
const FILES: [(&str, &str, &str); 16] = [
    ("/", "text/html; charset=utf-8", include_str!("../web/index.html")),
    ("/style.css", "text/css", include_str!("../web/style.css")),
    ("/app.js", "text/javascript", include_str!("../web/app.js")),
    ("/dom.js", "text/javascript", include_str!("../web/dom.js")),
    ("/terms.js", "text/javascript", include_str!("../web/terms.js")),
    ("/topology.js", "text/javascript", include_str!("../web/topology.js")),
    ("/writes.js", "text/javascript", include_str!("../web/writes.js")),
    ("/conflicts.js", "text/javascript", include_str!("../web/conflicts.js")),
    ("/failovers.js", "text/javascript", include_str!("../web/failovers.js")),
    ("/past.js", "text/javascript", include_str!("../web/past.js")),
    ("/dropped.js", "text/javascript", include_str!("../web/dropped.js")),
    ("/charts.js", "text/javascript", include_str!("../web/charts.js")),
    ("/application.js", "text/javascript", include_str!("../web/application.js")),
    ("/lessons.js", "text/javascript", include_str!("../web/lessons.js")),
    ("/pools.js", "text/javascript", include_str!("../web/pools.js")),
    ("/icon.svg", "image/svg+xml", include_str!("../web/icon.svg")),
];
const LOGIN: &str = include_str!("../web/login.html");
/// Nothing from elsewhere runs in the page, and no other page may frame it.
const POLICY: &str =
    "default-src 'self'; style-src 'self' 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'";

/// What the page is told beside the cluster's state.
pub(crate) struct News {
    pub(crate) story: watch::Receiver<Story>,
    pub(crate) figures: watch::Receiver<Figures>,
    pub(crate) conflicts: watch::Receiver<Conflicts>,
    pub(crate) past: watch::Receiver<Past>,
}

struct Served {
    console: Console,
    news: News,
    sessions: Sessions,
}

pub(crate) fn router(console: Console, news: News) -> Router {
    let served = Arc::new(Served { console, news, sessions: Sessions::default() });
    let mut app = Router::new()
        .route("/v1/cluster", get(cluster))
        .route("/v1/events", get(events))
        .route("/v1/writes/next", get(next_write))
        .route("/v1/actions", post(act))
        .route("/v1/sql", post(sql));
    for (path, kind, text) in FILES {
        app = app.route(path, get(move || async move { ([(header::CONTENT_TYPE, kind)], text) }));
    }
    app.layer(middleware::from_fn_with_state(served.clone(), only_the_administrator))
        .route("/login", post(login))
        .layer(middleware::map_response(guarded))
        .with_state(served)
}

async fn guarded(mut response: Response) -> Response {
    let headers: [(HeaderName, &'static str); 4] = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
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
struct Key {
    key: Option<String>,
}

async fn only_the_administrator(
    State(served): State<Arc<Served>>,
    Query(given): Query<Key>,
    uri: Uri,
    request: Request,
    next: Next,
) -> Response {
    if known(&served, request.headers()) {
        return next.run(request).await;
    }
    match given.key {
        Some(key) if equal(&key, &served.console.key) => welcome(&served),
        _ if uri.path() == "/" => (StatusCode::UNAUTHORIZED, page(LOGIN)).into_response(),
        _ => (StatusCode::UNAUTHORIZED, Json(json!({"refused": "log in as the cluster's administrator"})))
            .into_response(),
    }
}

/// Whether a request has the cookie, or the administrator's name and password.
fn known(served: &Served, headers: &HeaderMap) -> bool {
    let text =
        |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok()).unwrap_or_default();
    let cookie = text(header::COOKIE).split("; ").filter_map(|one| one.split_once('='));
    let login = served.console.login.borrow().clone();
    cookie
        .filter(|(name, _)| *name == served.console.cookie)
        .any(|(_, value)| equal(value, &served.console.key))
        || equal(
            text(header::AUTHORIZATION),
            &basic_authorization(login.user.as_bytes(), login.password.as_bytes()),
        )
}

#[derive(Deserialize)]
struct Given {
    user: String,
    password: String,
}

async fn login(State(served): State<Arc<Served>>, Form(given): Form<Given>) -> Response {
    let login = served.console.login.borrow().clone();
    if equal(&given.user, &login.user) & equal(&given.password, &login.password) {
        return welcome(&served);
    }
    let text = LOGIN.replace(
        "<!--refused-->",
        "<p role=\"alert\">This is not the administrator's name and password.</p>",
    );
    (StatusCode::UNAUTHORIZED, page(text)).into_response()
}

fn welcome(served: &Served) -> Response {
    let Console { cookie, key, path, .. } = &served.console;
    let cookie = format!("{cookie}={key}; Path={path}; HttpOnly; SameSite=Strict");
    ([(header::SET_COOKIE, cookie)], Redirect::to(path)).into_response()
}

fn page(text: impl Into<String>) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], text.into())
}

/// Takes as long whatever the difference is.
fn equal(one: &str, other: &str) -> bool {
    one.len() == other.len() && one.bytes().zip(other.bytes()).fold(0, |all, (a, b)| all | (a ^ b)) == 0
}

async fn cluster(State(served): State<Arc<Served>>) -> Response {
    Json(&**served.console.cluster.borrow()).into_response()
}

/// Everything as it is now, and again whenever it changes.
async fn events(State(served): State<Arc<Served>>) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let cluster = WatchStream::new(served.console.cluster.clone()).map(|now| event("cluster", &*now));
    let story = WatchStream::new(served.news.story.clone()).map(|now| event("story", &now));
    let figures = WatchStream::new(served.news.figures.clone()).map(|now| event("figures", &now));
    let conflicts = WatchStream::new(served.news.conflicts.clone()).map(|now| event("conflicts", &now));
    let past = WatchStream::new(served.news.past.clone()).map(|now| event("past", &now));
    let told = stream::select(stream::select(story, conflicts), stream::select(figures, past));
    Sse::new(stream::select(cluster, told)).keep_alive(KeepAlive::default())
}

fn event(name: &str, data: &impl Serialize) -> Result<Event, Infallible> {
    Ok(Event::default().event(name).json_data(data).expect("plain values serialise"))
}

async fn next_write(State(served): State<Arc<Served>>) -> Response {
    let cluster = served.console.cluster.borrow().clone();
    match writes::next(&cluster).await {
        Some(way) => Json(way).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    }
}

async fn act(State(served): State<Arc<Served>>, Json(action): Json<Action>) -> Response {
    let outcome = match &served.console.act {
        Some(act) => act(action).await,
        None => Err("this console only shows".into()),
    };
    match outcome {
        Ok(text) => Json(json!({ "done": text })).into_response(),
        Err(text) => refused(text),
    }
}

async fn sql(State(served): State<Arc<Served>>, Json(statement): Json<Statement>) -> Response {
    if served.console.act.is_none() {
        return refused("this console only shows".into());
    }
    let endpoint =
        served.console.cluster.borrow().endpoints.iter().find(|one| one.name == statement.endpoint).cloned();
    let Some(endpoint) = endpoint else {
        return refused(format!("there is no endpoint {}", statement.endpoint));
    };
    let login = served.console.login.borrow().clone();
    match served.sessions.ask(statement, &login, &endpoint.host, endpoint.port).await {
        Some(answer) => Json(answer).into_response(),
        None => refused("too many sessions are open: close another page".into()),
    }
}

fn refused(text: String) -> Response {
    (StatusCode::CONFLICT, Json(json!({ "refused": text }))).into_response()
}
