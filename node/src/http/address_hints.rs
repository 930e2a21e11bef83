//! `POST /v1/addresses`, with which the operator tells a node where the storage nodes are.

use std::path::Path;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use node_api::{AddressHints, key_authorization};

use super::{HttpState, has_authorization, unauthorized};

pub(super) async fn replace(State(node): State<HttpState>, headers: HeaderMap, body: Bytes) -> Response {
    if !is_authorized(&node, &headers) {
        return unauthorized();
    }
    match serde_json::from_slice(&body) {
        Ok(AddressHints { storage }) => {
            node_storage::address_hints::replace(storage);
            StatusCode::NO_CONTENT.into_response()
        }
        Err(error) => (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    }
}

fn is_authorized(node: &HttpState, headers: &HeaderMap) -> bool {
    match (&node.instance, &node.archive, &node.required_tls_key) {
        (Some(instance), ..) => instance.is_authorized(headers),
        (_, Some(archive), _) => archive.is_authorized(headers),
        // A storage node does not have the administrator's credentials.
        (.., Some(key_file)) => proves_key(headers, key_file),
        // Without mutual TLS, the node already accepts any client on its storage port.
        (None, None, None) => true,
    }
}

fn proves_key(headers: &HeaderMap, key_file: &Path) -> bool {
    std::fs::read(key_file).is_ok_and(|key| has_authorization(headers, &key_authorization(&key)))
}

#[cfg(test)]
mod tests {
    use axum::http::header;
    use node_api::NodeStatus;
    use tokio::sync::watch;

    use super::*;

    #[tokio::test]
    async fn a_storage_node_with_mutual_tls_requires_proof_of_its_key() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let key_file = dir.path().join("tls.key");
        let status = watch::channel(NodeStatus::Storage(Default::default())).1;
        let node = HttpState { required_tls_key: Some(key_file.clone()), ..HttpState::new(status) };
        let post = async |key: &str, body: &'static str| {
            let value = key_authorization(key.as_bytes()).parse().expect("a header");
            let headers = [(header::AUTHORIZATION, value)].into_iter().collect();
            replace(State(node.clone()), headers, body.into()).await.status()
        };
        let hints = r#"{"storage":{"shop-storage-0":"127.0.0.2"}}"#;
        assert_eq!(post("", hints).await, StatusCode::UNAUTHORIZED, "the key file is missing");
        std::fs::write(&key_file, "the key").expect("written");
        assert_eq!(post("another key", hints).await, StatusCode::UNAUTHORIZED);
        assert_eq!(post("the key", r#"{"storage":{"a":"a name"}}"#).await, StatusCode::BAD_REQUEST);
        assert_eq!(post("the key", hints).await, StatusCode::NO_CONTENT);
    }
}
