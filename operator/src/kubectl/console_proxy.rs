//! The local server of `kubectl aurora console`. It forwards requests to the operator's console, but runs `break`
//! itself. Kubernetes therefore checks the user's own permissions, and the operator needs none to exec into pods
//! (`docs/rfcs/0026-timed-faults.md`).

use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use console::cluster_view::ConsoleAction;
use console::{ActionError, break_arguments};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};

use super::client::Kubectl;
use crate::consoles::PLUGIN_HEADER;

/// Maximum size of the operator's view of a cluster.
const VIEW_BYTES_MAX: usize = 4 << 20;

struct ConsoleProxy {
    kubectl: Kubectl,
    cluster: String,
    /// The path of this cluster's console, with a trailing slash.
    path: String,
    /// The local port that leads to the operator.
    port: u16,
    client: Client<HttpConnector, Body>,
}

pub(super) fn router(kubectl: &Kubectl, namespace: &str, cluster: &str, port: u16) -> Router {
    let proxy = ConsoleProxy {
        kubectl: kubectl.with_namespace(namespace),
        cluster: cluster.to_owned(),
        path: format!("/{namespace}/{cluster}/"),
        port,
        client: Client::builder(TokioExecutor::new()).build_http(),
    };
    Router::new()
        .route(&format!("{}v1/actions", proxy.path), post(run_action))
        .fallback(async |State(proxy): State<Arc<ConsoleProxy>>, request: Request| {
            proxy.forward(request).await
        })
        .with_state(Arc::new(proxy))
}

async fn run_action(
    State(proxy): State<Arc<ConsoleProxy>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, ActionError> {
    let request = || {
        let mut request = Request::post(format!("{}v1/actions", proxy.path));
        *request.headers_mut().expect("the path is valid") = headers.clone();
        request.body(Body::from(body.clone())).expect("the path is valid")
    };
    // The extractor requires the JSON content type, which another site cannot send. The operator explains why a
    // request is refused.
    match Json::<ConsoleAction>::from_request(request(), &()).await {
        Ok(Json(ConsoleAction::Break { kind, name, duration })) if proxy.may_break(&headers).await => {
            let text = proxy.run_plugin(break_arguments(kind, &name, &duration)?).await?;
            return Ok(Json(json!({ "done": text })).into_response());
        }
        Ok(Json(ConsoleAction::Recover { name })) => {
            if proxy.may_break(&headers).await {
                let heal = ["break", "heal", "--"].map(str::to_owned);
                proxy.run_plugin(heal.into_iter().chain(name).collect()).await?;
            } else {
                // The operator must not assume that the faults have ended.
                return Ok(proxy.send(request()).await);
            }
        }
        _ => {}
    }
    Ok(proxy.forward(request()).await)
}

impl ConsoleProxy {
    async fn forward(&self, mut request: Request) -> Response {
        if request.uri().path().starts_with(&self.path) {
            request.headers_mut().insert(PLUGIN_HEADER, HeaderValue::from_static("1"));
        }
        self.send(request).await
    }

    async fn send(&self, mut request: Request) -> Response {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let Ok(uri) = format!("http://127.0.0.1:{}{path}", self.port).parse() else {
            return StatusCode::BAD_REQUEST.into_response();
        };
        *request.uri_mut() = uri;
        match self.client.request(request).await {
            Ok(response) => response.map(Body::new),
            Err(_) => {
                let refusal = json!({ "refused": "the operator does not respond through the port-forward" });
                (StatusCode::BAD_GATEWAY, Json(refusal)).into_response()
            }
        }
    }

    /// Returns whether the operator accepts a request's credentials, and its console is not read-only.
    async fn may_break(&self, headers: &HeaderMap) -> bool {
        let mut request = Request::get(format!("{}v1/cluster", self.path));
        for name in [header::COOKIE, header::AUTHORIZATION] {
            for value in headers.get_all(&name) {
                request = request.header(&name, value);
            }
        }
        let response = self.forward(request.body(Body::empty()).expect("the path is valid")).await;
        let is_accepted = response.status() == StatusCode::OK;
        let body = to_bytes(response.into_body(), VIEW_BYTES_MAX).await.unwrap_or_default();
        let view: Value = serde_json::from_slice(&body).unwrap_or_default();
        is_accepted && view["actions"].as_array().is_some_and(|actions| actions.contains(&json!("break")))
    }

    /// Runs a command of this plugin on the cluster, and returns its output.
    async fn run_plugin(&self, arguments: Vec<String>) -> Result<String, ActionError> {
        let cluster = format!("--cluster={}", self.cluster);
        let arguments: Vec<&str> = std::iter::once(&cluster).chain(&arguments).map(String::as_str).collect();
        let mut command = self.kubectl.plugin_command(&arguments).map_err(ActionError::failed)?;
        // A closed page must not interrupt the command, which starts a fault on all of its targets or on none.
        let output = command.kill_on_drop(false).output().await.map_err(ActionError::failed)?;
        let to_text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        match output.status.success() {
            true => Ok(to_text(&output.stdout)),
            false => Err(ActionError::Rejected(to_text(&output.stderr).replacen("error: ", "", 1))),
        }
    }
}
