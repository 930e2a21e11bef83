//! Tells a former writer that the cluster endpoint has left it, so that its clients reconnect to the new writer.

use std::net::IpAddr;

use crds::validate::ValidatedCluster;
use node_api::client::NodeClient;
use tracing::info;

use super::{NodeRequestError, admin_authorization, load_trust};
use crate::child_cache::ClusterRef;
use crate::context::Context;

/// A failure is only logged, because the former writer may be down.
pub(super) async fn report(context: &Context, at: &ClusterRef, instance: IpAddr, desired: &ValidatedCluster) {
    let send = async {
        let authorization = admin_authorization(context, at, desired).await?;
        let client = NodeClient::for_pod(instance).with_tls(load_trust(context, at, desired).await?);
        client.report_endpoint_move(&authorization).await.map_err(NodeRequestError::Node)
    };
    if let Err(error) = send.await {
        info!(cluster = at.name, namespace = at.namespace, %error, "cannot tell the former writer that the endpoint has moved");
    }
}
