//! Sends the IP addresses of the storage pods to nodes. A failure only delays a connection until DNS is current.

use std::net::IpAddr;
use std::time::Duration;

use crds::names::Component;
use crds::node_tls::peer_name;
use crds::validate::ValidatedCluster;
use futures::future::join_all;
use node_api::client::{ClientError, NodeClient, TlsVerifyConfig};
use tracing::debug;

use super::{NodeRequestError, admin_authorization};
use crate::child_cache::ClusterRef;
use crate::context::Context;
use crate::controller::build::node_tls::STORAGE_KEY_KEY;
use crate::controller::node_tls::{read_certificates, tls_trust};
use crate::controller::plan::address_hints::HintDelivery;

/// The timeout is short because an unreachable node must not delay the rest of the reconciliation.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Returns whether the delivery should be repeated, because a node did not respond.
pub(super) async fn send(
    context: &Context,
    at: &ClusterRef,
    delivery: &HintDelivery,
    desired: &ValidatedCluster,
) -> Result<bool, NodeRequestError> {
    let administrator = admin_authorization(context, at, desired).await?;
    let certificates =
        read_certificates(context, at, desired).await.map_err(NodeRequestError::Certificates)?;
    let client_trust = certificates.as_ref().map(|data| tls_trust(data, at, desired));
    let server_name = peer_name(&at.name, Component::Storage);
    let storage_trust = client_trust.clone().map(|trust| TlsVerifyConfig { server_name, ..trust });
    // The proof of the key is sent only if the connection cannot fall back to plain HTTP.
    let is_encrypted = storage_trust.as_ref().is_some_and(|trust| trust.required);
    let storage_key =
        certificates.as_ref().filter(|_| is_encrypted).and_then(|data| data.get(STORAGE_KEY_KEY));
    let key_proof = storage_key.map(|key| node_api::key_authorization(&key.0));

    let clients =
        delivery.clients.iter().map(|node| send_to(*node, &client_trust, Some(&administrator), delivery));
    let storage = delivery
        .storage_nodes
        .iter()
        .map(|node| send_to(*node, &storage_trust, key_proof.as_deref(), delivery));
    Ok(join_all(clients.chain(storage)).await.contains(&false))
}

/// Returns whether the node responded.
async fn send_to(
    node: IpAddr,
    trust: &Option<TlsVerifyConfig>,
    authorization: Option<&str>,
    delivery: &HintDelivery,
) -> bool {
    let client = NodeClient::for_pod(node).with_timeout(TIMEOUT).with_tls(trust.clone());
    let result = client.send_address_hints(&delivery.hints, authorization).await;
    if let Err(error) = &result {
        debug!(%node, %error, "failed to send the storage pods' addresses to a node");
    }
    matches!(result, Ok(()) | Err(ClientError::Rejected { .. }))
}
