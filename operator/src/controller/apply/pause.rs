//! Asks instances to refuse or accept clients, around a pause.

use std::net::IpAddr;

use crds::validate::ValidatedCluster;
use node_api::PauseRequest;
use node_api::client::NodeClient;
use tracing::info;

use super::{NodeRequestError, admin_authorization, load_trust};
use crate::child_cache::ClusterRef;
use crate::context::Context;

/// A failure is only logged: the instances report the result in their status, and the plan repeats the request.
pub(super) async fn send(
    context: &Context,
    at: &ClusterRef,
    instances: &[IpAddr],
    request: &PauseRequest,
    desired: &ValidatedCluster,
) {
    let send_all = async {
        let (authorization, trust) =
            (admin_authorization(context, at, desired).await?, load_trust(context, at, desired).await?);
        let clients: Vec<_> =
            instances.iter().map(|one| NodeClient::for_pod(*one).with_tls(trust.clone())).collect();
        let requests = clients.iter().map(|client| client.prepare_pause(request, &authorization));
        futures::future::join_all(requests)
            .await
            .into_iter()
            .try_for_each(|sent| sent.map_err(NodeRequestError::Node))
    };
    if let Err(error) = send_all.await {
        info!(cluster = at.name, namespace = at.namespace, ?request, %error, "an instance did not accept a pause request");
    }
}
