//! `POST /v1/settings`: changes an instance's parameters and promotion tier while it runs.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use node_api::{SettingsStatus, SettingsUpdate};
use node_instance::settings::{OutdatedSettingsError, SettingsManager};

use super::{HttpState, unauthorized};

/// Reports and changes an instance's settings.
pub(crate) trait SettingsApi: Send + Sync {
    fn status(&self) -> SettingsStatus;
    fn update(&self, update: SettingsUpdate) -> Result<SettingsStatus, OutdatedSettingsError>;
}

impl SettingsApi for SettingsManager {
    fn status(&self) -> SettingsStatus {
        SettingsManager::status(self)
    }
    fn update(&self, update: SettingsUpdate) -> Result<SettingsStatus, OutdatedSettingsError> {
        SettingsManager::update(self, update)
    }
}

pub(super) async fn update_settings(
    State(node): State<HttpState>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let Some(instance) = node.instance else {
        return (
            StatusCode::NOT_FOUND,
            "only a database instance has settings, and this process is not one\n",
        )
            .into_response();
    };
    if !instance.is_authorized(&headers) {
        return unauthorized();
    }
    let update: SettingsUpdate = match serde_json::from_slice(&body) {
        Ok(update) => update,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    // A writer waits for the commit that stores the settings.
    match tokio::task::spawn_blocking(move || instance.settings.update(update)).await {
        Ok(Ok(status)) => Json(status).into_response(),
        Ok(Err(error)) => (StatusCode::CONFLICT, format!("{error}\n")).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
