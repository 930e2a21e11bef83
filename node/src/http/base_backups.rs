//! `POST /v1/seed`: creates a base backup of the volume from a storage node's rows.
//!
//! The caller must first create an empty directory inside the configured snapshot directory. A caller can
//! therefore neither fill the disk nor write to another path unless it already has access to the file system.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use node_storage::{BaseBackupRequest, error_chain};
use tokio::sync::{mpsc, oneshot};

use super::HttpState;

/// The parent directory of base backups, and the queue of the task that creates them.
pub(crate) struct BaseBackupApi {
    pub(crate) dir: PathBuf,
    pub(crate) requests: mpsc::UnboundedSender<BaseBackupRequest>,
}

impl BaseBackupApi {
    /// Returns the path of the named subdirectory, if it exists and is empty.
    fn empty_target_dir(&self, name: &str) -> Option<PathBuf> {
        let mut parts = Path::new(name).components();
        let (Some(Component::Normal(_)), None) = (parts.next(), parts.next()) else { return None };
        let target = self.dir.join(name);
        std::fs::read_dir(&target).is_ok_and(|mut entries| entries.next().is_none()).then_some(target)
    }
}

pub(super) async fn create(State(node): State<HttpState>, body: Bytes) -> Response {
    let Some(api): Option<Arc<BaseBackupApi>> = node.base_backups else {
        return (StatusCode::NOT_FOUND, "this process does not create snapshots\n").into_response();
    };
    let name = match serde_json::from_slice(&body) {
        Ok(node_api::BaseBackupRequest { into }) => into,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    let Some(into) = api.empty_target_dir(&name) else {
        return (StatusCode::BAD_REQUEST, "the target directory does not exist or is not empty\n")
            .into_response();
    };
    let (reply, result) = oneshot::channel();
    // If the task that creates base backups has exited, the reply channel closes too, which is handled below.
    let _ = api.requests.send(BaseBackupRequest { into, reply });
    match result.await {
        Ok(Ok(())) => (StatusCode::CREATED, "created\n").into_response(),
        Ok(Err(error)) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", error_chain(&error))).into_response()
        }
        Err(_) => (StatusCode::SERVICE_UNAVAILABLE, "the storage node is stopping\n").into_response(),
    }
}
