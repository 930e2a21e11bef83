//! `POST /v1/pause`, with which the operator makes sure that a pause cuts no connection.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use node_api::PauseRequest;

use super::{HttpState, unauthorized};

/// Makes the instance refuse or accept new clients. Returns false if it is not idle enough to refuse them.
pub(crate) type PauseFn = Arc<dyn Fn(PauseRequest) -> bool + Send + Sync>;

pub(super) async fn prepare(State(node): State<HttpState>, headers: HeaderMap, body: Bytes) -> Response {
    let Some(instance) = &node.instance else { return StatusCode::NOT_FOUND.into_response() };
    if !instance.is_authorized(&headers) {
        return unauthorized();
    }
    match serde_json::from_slice(&body).map(&*instance.pause) {
        Err(error) => (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
        Ok(true) => StatusCode::NO_CONTENT.into_response(),
        Ok(false) => (StatusCode::CONFLICT, "this instance is not idle\n").into_response(),
    }
}
