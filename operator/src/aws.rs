//! `borealis-operator aws`: the API of Amazon RDS (`node_aws`) on the `AuroraCluster` resources of one namespace.
//!
//! It runs in a pod of its own, whose rights end with that namespace: who can reach the API reaches nothing of the operator's.
//! It tells the operator nothing but through the resources ([`clusters`]), and keeps nothing but in Kubernetes ([`shelf`]).

mod clusters;
mod endpoints;
mod members;
mod parameters;
mod shelf;
mod snapshots;
mod view;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use crds::cluster::{API_VERSION, AuroraCluster, AuroraClusterSpec, KIND};
use crds::manifest;
use crds::validate::{SpecError, validate};
use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::core::PartialObjectMeta;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client};
use node_aws::Service;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::children::{WATCH_SECONDS, pod_selector};
use crate::controller::in_one;
use clusters::Clusters;
use shelf::Objects;

#[derive(clap::Args)]
pub(crate) struct AwsArguments {
    /// Address of the API.
    #[arg(long, default_value = "0.0.0.0:4566")]
    pub(crate) http: SocketAddr,
    /// Where clients find it.
    #[arg(long, env = "BOREALIS_AWS_ENDPOINT", default_value = "http://borealis-aws:4566")]
    endpoint: String,
    /// Namespace of the clusters.
    #[arg(long, env = "BOREALIS_AWS_NAMESPACE")]
    namespace: String,
    /// What new clusters have beside what clients say of them: fields of a specification, as YAML or JSON.
    #[arg(long, env = "BOREALIS_AWS_TEMPLATE", default_value = "{}", value_parser = template)]
    template: Box<AuroraClusterSpec>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum AwsError {
    #[error("the Kubernetes API refuses what this needs")]
    Kubernetes(#[from] Box<kube::Error>),
    // This error type is no `std::error::Error` here, so it cannot be a source.
    #[error("failed to get random bytes for a key: {0}")]
    Random(getrandom::Error),
    #[error("failed to read what was kept in the ConfigMap {}", shelf::NAME)]
    Shelf(#[source] io::Error),
    #[error("failed to serve HTTP at {0}")]
    Http(SocketAddr, #[source] io::Error),
}

impl From<kube::Error> for AwsError {
    fn from(error: kube::Error) -> AwsError {
        AwsError::Kubernetes(Box::new(error))
    }
}

/// What a template says, checked as a manifest is.
fn template(spec: &str) -> Result<Box<AuroraClusterSpec>, String> {
    let spec = spec.trim_end().replace('\n', "\n  ");
    let text = format!("apiVersion: {API_VERSION}\nkind: {KIND}\nmetadata: {{name: new}}\nspec:\n  {spec}\n");
    let said = |errors: Vec<SpecError>| in_one(&errors);
    let manifest = manifest::parse(&text).map_err(said)?;
    validate(&manifest).map_err(said)?;
    Ok(Box::new(manifest.spec))
}

/// Serves until `stop`.
pub(crate) async fn run(
    arguments: AwsArguments,
    address: SocketAddr,
    client: Client,
    stop: CancellationToken,
) -> Result<(), AwsError> {
    let AwsArguments { endpoint, namespace, template, .. } = arguments;
    let runtime = Handle::current();
    let objects = Objects::new(client.clone(), &namespace, runtime.clone());
    let keys = objects.keys(&endpoint).await?;
    let clusters = Clusters::new(client.clone(), &namespace, *template, runtime);
    // Without a first look everything would seem to be new.
    clusters.look().await?;
    let open = move || Service::open(Arc::new(clusters), objects, Some(keys));
    let service = Arc::new(blocking(open).await.map_err(AwsError::Shelf)?);
    let listener = TcpListener::bind(address).map_err(|error| AwsError::Http(address, error))?;
    info!(%address, namespace, "serves the API of Amazon RDS");
    tokio::select! {
        served = node_aws::serve(listener, service.clone()) => served.map_err(|error| AwsError::Http(address, error)),
        () = follow(client, &namespace, service) => Ok(()),
        () = stop.cancelled() => Ok(()),
    }
}

/// The API waits for Kubernetes where it must not hold up others.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("it does not panic, and nobody aborts it")
}

/// Has the service look whenever something has changed.
async fn follow(client: Client, namespace: &str, service: Arc<Service>) {
    let changed = Notify::new();
    let clusters: Api<PartialObjectMeta<AuroraCluster>> = Api::namespaced(client.clone(), namespace);
    let pods: Api<PartialObjectMeta<Pod>> = Api::namespaced(client, namespace);
    let every = watcher::Config::default().timeout(WATCH_SECONDS);
    let of_clusters = every.clone().labels(&pod_selector());
    let mut clusters = watcher(clusters, every).default_backoff().boxed();
    let mut pods = watcher(pods, of_clusters).default_backoff().boxed();
    let look = async {
        loop {
            changed.notified().await;
            let service = service.clone();
            blocking(move || service.look()).await;
        }
    };
    let watch = async {
        loop {
            // Broken watches are opened again; what changed meanwhile comes with their first lists.
            tokio::select! {
                Some(_) = clusters.next() => changed.notify_one(),
                Some(_) = pods.next() => changed.notify_one(),
                else => return,
            }
        }
    };
    tokio::select! {
        () = look => {}
        () = watch => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_is_checked_as_a_manifest_is() {
        let spec =
            template("storage:\n  nodes: 3\nparameters: {max_connections: 50}").expect("it is allowed");
        assert_eq!((spec.storage.nodes, spec.parameters.len()), (3, 1));
        assert_eq!(template("{}").expect("nothing is said"), Box::default());
        assert!(template("{storage: {disks: 3}}").expect_err("it is unknown").contains("spec.storage.disks"));
        assert!(template("{storage: {nodes: 4}}").expect_err("it is wrong").contains("3 or 6"));
    }
}
