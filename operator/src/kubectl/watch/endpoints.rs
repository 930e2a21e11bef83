//! Chooses the network path from the `watch` command to each endpoint.
//!
//! Only a direct connection to the Service shows the gaps that an application sees. Outside Kubernetes, a Service's
//! addresses may belong to any other server, so the client logs in there only after TLS has verified the cluster's
//! certificate. Every other endpoint is reached through `kubectl port-forward`.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use mysql::Conn;
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use node_setup::sql::SqlError;
use tokio_util::task::AbortOnDropHandle;

use crate::kubectl::client::Kubectl;
use crate::kubectl::error::PluginError;
use crate::kubectl::forwarder::{Forwarder, StaleConnections, bind};
use crate::setup::connection::{Credentials, start_relay};

/// The timeout for a direct TCP connection. It is short, because a Service that still routes to a deleted pod drops
/// the first packet, and TCP would retransmit it only after a second.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);
/// How long the server at a Service's address may take for each response while it is being verified.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// An endpoint that is forwarded to a local port.
pub(super) struct LocalEndpoint {
    pub(super) service: String,
    port: u16,
    /// The relay to the Service's address, or `None` for a tunnel.
    direct_relay: Option<AbortOnDropHandle<()>>,
}

impl LocalEndpoint {
    pub(super) fn is_tunneled(&self) -> bool {
        self.direct_relay.is_none()
    }

    /// Logs in with TLS. `timeout` limits each read and write. This call blocks.
    pub(super) fn connect(
        &self,
        credentials: &Credentials,
        database: Option<&str>,
        timeout: Duration,
    ) -> Result<Conn, SqlError> {
        let tls = match self.is_tunneled() {
            // Kubernetes has identified the pod, which may have a self-signed certificate.
            true => TlsPolicy::Required,
            false => TlsPolicy::VerifyIdentity(credentials.ca_certificates.clone()),
        };
        Ok(ConnectionBuilder::tcp(&Ipv4Addr::LOCALHOST.to_string(), self.port, tls)
            .login(&credentials.user, &credentials.password)
            .database(database)
            .io_timeout(timeout)
            .connect()?)
    }
}

/// Forwards a free local port to each Service.
pub(super) async fn open_endpoints(
    kubectl: &Kubectl,
    cluster: &str,
    services: &[String],
    credentials: &Credentials,
    always_tunnel: bool,
) -> Result<Vec<LocalEndpoint>, PluginError> {
    let tries_direct = !always_tunnel && credentials.certificate_covers_loopback();
    let probes = services.iter().map(async |service| match tries_direct {
        true => open_direct(service, read_addresses(kubectl, service).await?, credentials).await,
        false => None,
    });
    let (mut endpoints, mut forwarder) = (Vec::new(), None);
    for (service, direct) in services.iter().zip(join_all(probes).await) {
        if let Some(direct) = direct {
            endpoints.push(direct);
            continue;
        }
        let forwarder = match &forwarder {
            Some(running) => running,
            None => forwarder.insert(Forwarder::start(kubectl, cluster, StaleConnections::Close).await?),
        };
        let (listener, port) = bind(0)?;
        // The client reports failed connections itself.
        forwarder.serve(listener, service, |_| {});
        endpoints.push(LocalEndpoint { service: service.clone(), port, direct_relay: None });
    }
    Ok(endpoints)
}

/// Returns `None` if the Service cannot be read, for example without permission.
async fn read_addresses(kubectl: &Kubectl, service: &str) -> Option<Vec<SocketAddr>> {
    let json = kubectl.request(&["get", "service", service, "-o", "json"], "").await.ok()?;
    Some(service_addresses(&serde_json::from_str::<Service>(&json).ok()?.spec?))
}

/// Returns the node port as a local Kubernetes such as kind publishes it, and the cluster IP.
fn service_addresses(spec: &ServiceSpec) -> Vec<SocketAddr> {
    let port = || spec.ports.as_ref()?.first();
    let node_port = || Some(SocketAddr::from((Ipv4Addr::LOCALHOST, port()?.node_port?.try_into().ok()?)));
    let cluster_ip =
        || Some(SocketAddr::new(spec.cluster_ip.as_ref()?.parse().ok()?, port()?.port.try_into().ok()?));
    node_port().into_iter().chain(cluster_ip()).collect()
}

/// Returns an endpoint for the first address at which the cluster responds.
async fn open_direct(
    service: &str,
    addresses: Vec<SocketAddr>,
    credentials: &Credentials,
) -> Option<LocalEndpoint> {
    for address in addresses {
        let (local, relay) = start_relay(address, CONNECT_TIMEOUT).await.ok()?;
        let endpoint =
            LocalEndpoint { service: service.to_owned(), port: local.port(), direct_relay: Some(relay) };
        let credentials = credentials.clone();
        let probe = move || endpoint.connect(&credentials, None, PROBE_TIMEOUT).is_ok().then_some(endpoint);
        if let Ok(Some(endpoint)) = tokio::task::spawn_blocking(probe).await {
            return Some(endpoint);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn node_port_is_tried_before_the_cluster_ip() {
        let addresses =
            |spec: Value| format!("{:?}", service_addresses(&serde_json::from_value(spec).unwrap()));
        assert_eq!(
            addresses(json!({ "clusterIP": "192.0.2.7", "ports": [{ "port": 3306, "nodePort": 30000 }] })),
            "[127.0.0.1:30000, 192.0.2.7:3306]"
        );
        assert_eq!(
            addresses(json!({ "clusterIP": "fd00::7", "ports": [{ "port": 3306 }] })),
            "[[fd00::7]:3306]"
        );
        assert_eq!(addresses(json!({ "clusterIP": "None", "ports": [{ "port": 3306 }] })), "[]");
    }
}
