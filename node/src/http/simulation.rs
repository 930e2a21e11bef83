//! `POST /v1/end-simulation`, which ends fault rules when they have left no MySQL connection to do it.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};

use super::{HttpState, unauthorized};

/// Runs `ALTER SYSTEM END SIMULATION`, or returns the message of its error. It blocks until that has committed.
pub(crate) type EndSimulationFn = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

pub(super) async fn end(State(node): State<HttpState>, headers: HeaderMap) -> Response {
    let Some(instance) = node.instance else { return StatusCode::NOT_FOUND.into_response() };
    if !instance.is_authorized(&headers) {
        return unauthorized();
    }
    match tokio::task::spawn_blocking(move || (instance.end_simulation)()).await {
        Ok(Ok(())) => StatusCode::NO_CONTENT.into_response(),
        Ok(Err(message)) => (StatusCode::CONFLICT, format!("{message}\n")).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
