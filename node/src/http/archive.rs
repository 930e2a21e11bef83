//! HTTP handlers of the archive process.
//!
//! `POST /v1/moment` prepares a restore point before storage nodes bootstrap from it, so that nothing is shut
//! down for a point in time that cannot be restored. `POST /v1/snapshot` creates or deletes a named snapshot,
//! and requires the administrator's credentials.

use std::path::PathBuf;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use crds::snapshots::is_valid_name;
use node_api::{RestorePointRequest, SnapshotRequest, basic_authorization};
use node_archive::RestorePoint;
use node_storage::{ArchiveCommand, ArchiveRequest, error_chain};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::{HttpState, has_authorization, unauthorized};
use crate::role::read_text;

/// How long an HTTP request waits for the archive's result. After that the response is 202 and the client
/// retries.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of an archive that serves restore and snapshot requests.
#[derive(Clone)]
pub(crate) struct ArchiveApi {
    /// Sends restore and snapshot requests to the task that handles them in order.
    pub(crate) requests: mpsc::Sender<ArchiveRequest>,
    /// Directory with the administrator's credentials, in the files `username` and `password`, which may
    /// change.
    pub(crate) credentials: Option<PathBuf>,
}

impl ArchiveApi {
    pub(super) fn is_authorized(&self, headers: &HeaderMap) -> bool {
        let text = |name: &str| read_text(&self.credentials.as_ref()?.join(name)).ok();
        let (Some(user), Some(password)) = (text("username"), text("password")) else { return false };
        has_authorization(headers, &basic_authorization(user.as_bytes(), password.as_bytes()))
    }

    async fn submit(&self, request: ArchiveCommand) -> Response {
        let (reply, done) = oneshot::channel();
        // A full queue means that another request is in progress.
        let queued = self.requests.try_send(ArchiveRequest { command: request, reply }).is_ok();
        match timeout(RESPONSE_TIMEOUT, done).await {
            Ok(Ok(Ok(()))) => (StatusCode::CREATED, "done\n").into_response(),
            Ok(Ok(Err(error))) => {
                (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", error_chain(&error))).into_response()
            }
            Ok(Err(_)) if queued => {
                (StatusCode::SERVICE_UNAVAILABLE, "the archive is stopping\n").into_response()
            }
            Ok(Err(_)) | Err(_) => (StatusCode::ACCEPTED, "in progress\n").into_response(),
        }
    }
}

fn not_an_archive_response() -> Response {
    (StatusCode::NOT_FOUND, "this process is not a backup archive, so it cannot serve a restore\n")
        .into_response()
}

fn bad_request(reason: &str) -> Response {
    (StatusCode::BAD_REQUEST, format!("{reason}\n")).into_response()
}

pub(super) async fn prepare_restore_point(State(node): State<HttpState>, body: Bytes) -> Response {
    let Some(archive) = node.archive else { return not_an_archive_response() };
    match serde_json::from_slice(&body) {
        Ok(RestorePointRequest { moment: target_time_ms }) => {
            archive.submit(ArchiveCommand::PrepareRestore(RestorePoint(target_time_ms))).await
        }
        Err(error) => bad_request(&error.to_string()),
    }
}

pub(super) async fn manage_snapshot(
    State(node): State<HttpState>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let Some(archive) = node.archive else { return not_an_archive_response() };
    if !archive.is_authorized(&headers) {
        return unauthorized();
    }
    match serde_json::from_slice(&body) {
        Ok(SnapshotRequest { name, .. }) if !is_valid_name(&name) => bad_request("invalid snapshot name"),
        Ok(SnapshotRequest { name, remove: false }) => {
            archive.submit(ArchiveCommand::CreateSnapshot(name)).await
        }
        Ok(SnapshotRequest { name, remove: true }) => {
            archive.submit(ArchiveCommand::DeleteSnapshot(name)).await
        }
        Err(error) => bad_request(&error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::header;
    use node_api::NodeStatus;
    use tokio::sync::watch;

    use super::*;

    #[tokio::test]
    async fn snapshot_requests_require_the_administrator() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for (name, text) in [("username", "admin"), ("password", "secret\n")] {
            std::fs::write(dir.path().join(name), text).expect("written");
        }
        let (requests, mut queued) = mpsc::channel(1);
        let node = HttpState {
            archive: Some(ArchiveApi { requests, credentials: Some(dir.path().to_owned()) }),
            ..HttpState::new(watch::channel(NodeStatus::Archive(Default::default())).1)
        };
        let ask = async |password: &str, name: &str| {
            let login = basic_authorization(b"admin", password.as_bytes());
            let headers = [(header::AUTHORIZATION, login.parse().expect("a header"))].into_iter().collect();
            let body = format!(r#"{{"name":"{name}"}}"#).into();
            manage_snapshot(State(node.clone()), headers, body).await.status()
        };
        assert_eq!(ask("wrong", "monday").await, StatusCode::UNAUTHORIZED);
        assert_eq!(ask("secret", "../monday").await, StatusCode::BAD_REQUEST);
        let respond = async {
            let ArchiveRequest { command: request, reply } = queued.recv().await.expect("an order");
            reply.send(Ok(())).expect("the request is waiting");
            request
        };
        let (status, request) = tokio::join!(ask("secret", "monday"), respond);
        assert_eq!(
            (status, request),
            (StatusCode::CREATED, ArchiveCommand::CreateSnapshot("monday".to_owned()))
        );
    }
}
