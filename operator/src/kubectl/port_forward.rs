//! The `port-forward` command, which makes a cluster's endpoints available on local ports.

use std::process::ExitCode;

use clap::Args;
use crds::cluster::{AuroraCluster, ClusterMode};
use crds::names::ClusterName;
use node_api::MYSQL_PORT;

use super::client::{Kubectl, print_error, print_line};
use super::cluster::{cluster_name, instance_names, resolve_with_arguments, resume_if_auto_paused};
use super::error::PluginError;
use super::forwarder::{Forwarder, StaleConnections, bind};
use super::interrupts::Interrupts;
use super::routes::EndpointRoutes;
use super::status::format_table;

#[derive(Args, Debug)]
pub(super) struct PortForwardArgs {
    /// Endpoints to forward: `cluster`, `reader`, the name of an instance, or the name of a custom endpoint.
    /// Defaults to all endpoints, in that order.
    #[arg(value_name = "ENDPOINT")]
    endpoints: Vec<String>,
    /// Local port of the first endpoint. Each further endpoint uses the next port. 0 selects free ports.
    #[arg(long, default_value_t = MYSQL_PORT)]
    port: u16,
}

pub(super) fn forward_ports(
    kubectl: &Kubectl,
    selected: Option<&str>,
    args: &PortForwardArgs,
) -> Result<ExitCode, PluginError> {
    let (cluster, requested) = resolve_with_arguments(kubectl, selected, &args.endpoints)?;
    let cluster = resume_if_auto_paused(kubectl, cluster)?;
    let services = select_services(&cluster, requested)?;
    let interrupts = Interrupts::listen(kubectl)?;
    let forwarding = forward_services(kubectl, cluster_name(&cluster), &services, args.port);
    kubectl.block_on(interrupts.run_until_first(forwarding)).transpose()?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the name and the Service of each of the cluster's endpoints, except the custom ones.
pub(super) fn built_in_endpoints(cluster: &AuroraCluster) -> Vec<(String, String)> {
    let Some(name) = ClusterName::new(cluster_name(cluster)) else { return vec![] };
    let mut endpoints = Vec::new();
    if cluster.spec.mode == ClusterMode::SingleMaster {
        endpoints.push(("cluster".to_owned(), name.cluster_endpoint()));
        endpoints.push(("reader".to_owned(), name.reader_endpoint()));
    }
    endpoints.extend(instance_names(cluster).into_iter().map(|instance| (instance.clone(), instance)));
    endpoints
}

fn list_endpoints(cluster: &AuroraCluster) -> Vec<(String, String)> {
    let Some(name) = ClusterName::new(cluster_name(cluster)) else { return vec![] };
    let mut endpoints = built_in_endpoints(cluster);
    endpoints.extend(cluster.spec.endpoints.keys().map(|key| (key.clone(), name.custom_endpoint(key))));
    endpoints
}

/// Returns the Services of the requested endpoints, or of all endpoints if none is requested.
fn select_services(cluster: &AuroraCluster, requested: &[String]) -> Result<Vec<String>, PluginError> {
    let endpoints = list_endpoints(cluster);
    if requested.is_empty() {
        return Ok(endpoints.into_iter().map(|(_, service)| service).collect());
    }
    let find_service = |endpoint: &String| {
        let found = endpoints.iter().find(|(name, service)| name == endpoint || service == endpoint);
        found.map(|(_, service)| service.clone()).ok_or_else(|| PluginError::NoEndpoint {
            cluster: cluster_name(cluster).to_owned(),
            endpoint: endpoint.clone(),
            available: endpoints.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", "),
        })
    };
    requested.iter().map(find_service).collect()
}

/// Forwards a local port to each Service, and prints each change of a route.
async fn forward_services(
    kubectl: &Kubectl,
    cluster: &str,
    services: &[String],
    first_port: u16,
) -> Result<(), PluginError> {
    let mut listeners = Vec::new();
    let mut ports = first_port..=u16::MAX;
    for _ in services {
        let port = ports.next().ok_or(PluginError::PortRange { first_port, count: services.len() })?;
        listeners.push(bind(if first_port == 0 { 0 } else { port })?);
    }
    let forwarder = Forwarder::start(kubectl, cluster, StaleConnections::Keep).await?;
    let mut routes = forwarder.routes.clone();
    let mut previous = routes.borrow_and_update().clone();
    let mut rows = vec![["endpoint", "local address", "routes to"].map(str::to_owned)];
    for (service, (listener, port)) in services.iter().zip(listeners) {
        forwarder.serve(listener, service, |error| print_error(&format!("closed a connection: {error}")));
        rows.push([service.clone(), format!("127.0.0.1:{port}"), describe_route(&previous, service)]);
    }
    print_line(&format!("Forwarding the endpoints of {cluster}. Press Ctrl-C to stop."));
    print_line(&format_table(&rows).join("\n"));
    while routes.changed().await.is_ok() {
        let current = routes.borrow_and_update().clone();
        for service in services {
            let route = describe_route(&current, service);
            if route != describe_route(&previous, service) {
                print_line(&format!("{service} now routes to {route}"));
            }
        }
        previous = current;
    }
    Ok(())
}

fn describe_route(routes: &EndpointRoutes, service: &str) -> String {
    let pods: Vec<String> = routes.backends(service).into_iter().map(|pod| pod.name).collect();
    if pods.is_empty() { "no instance".to_owned() } else { pods.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_selected_by_name_in_the_playgrounds_order() {
        let mut cluster = AuroraCluster::new("shop", Default::default());
        cluster.spec.instances = 2;
        cluster.spec.endpoints.insert("reports".to_owned(), Default::default());
        let select = |cluster: &AuroraCluster, line: &str| {
            let requested: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            select_services(cluster, &requested).map_or_else(|error| error.to_string(), |all| all.join(" "))
        };
        assert_eq!(select(&cluster, ""), "shop-cluster shop-cluster-ro shop-0 shop-1 shop-custom-reports");
        assert_eq!(select(&cluster, "reports shop-cluster"), "shop-custom-reports shop-cluster");
        cluster.spec.mode = ClusterMode::MultiMaster;
        assert_eq!(
            select(&cluster, "cluster"),
            "cluster shop has no endpoint \"cluster\"; its endpoints are: shop-0, shop-1, reports"
        );
    }
}
