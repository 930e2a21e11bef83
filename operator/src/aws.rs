//! `borealis-operator aws`: serves the Amazon RDS API (`node_aws`) for the `AuroraCluster` resources of one
//! namespace.
//!
//! The RDS API server runs in its own pod with RBAC permissions for one namespace only, so access to the API
//! gives no access to the operator. The server communicates with the operator only through the resources
//! ([`clusters`]) and keeps all its state in Kubernetes ([`metadata_store`]).

mod auto_pause;
mod cluster_descriptions;
mod clusters;
mod endpoints;
mod final_snapshots;
mod instance_map;
mod metadata_store;
mod parameters;
mod snapshots;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use crds::cluster::{API_VERSION, AuroraCluster, AuroraClusterSpec, KIND};
use crds::manifest;
use crds::names::ClusterDomain;
use crds::validate::{SpecError, validate};
use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::core::PartialObjectMeta;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client};
use node_aws::RdsService;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::child_cache::{WATCH_TIMEOUT_SECONDS, pod_selector};
use crate::controller::join_spec_errors;
use clusters::KubernetesPlatform;
use metadata_store::KubernetesMetadataStore;

/// Interval at which the service is refreshed even without a change, so that failed writes are retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
pub(crate) struct AwsArguments {
    /// Address on which to serve the RDS API.
    #[arg(long, default_value = "0.0.0.0:4566")]
    pub(crate) http: SocketAddr,
    /// URL at which clients reach the RDS API. It is stored as AWS_ENDPOINT_URL in the Secret with the access
    /// key.
    #[arg(long, env = "BOREALIS_AWS_ENDPOINT", default_value = "http://borealis-aws:4566")]
    endpoint: String,
    /// Namespace in which clusters are created and managed.
    #[arg(long, env = "BOREALIS_AWS_NAMESPACE")]
    namespace: String,
    /// DNS domain of the Kubernetes cluster, used in the host names of endpoints, Secrets and certificates.
    #[arg(long, env = "BOREALIS_CLUSTER_DOMAIN", default_value_t)]
    cluster_domain: ClusterDomain,
    /// Default spec for new clusters, as YAML or JSON. Values from API requests override it.
    #[arg(long, env = "BOREALIS_AWS_TEMPLATE", default_value = "{}", value_parser = parse_template)]
    template: Box<AuroraClusterSpec>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum AwsError {
    #[error("a Kubernetes API request failed")]
    Kubernetes(#[from] Box<kube::Error>),
    // `getrandom::Error` does not implement `std::error::Error` in this build, so it cannot be a source.
    #[error("failed to generate a random access key: {0}")]
    Random(getrandom::Error),
    #[error("failed to load the RDS metadata from ConfigMap {}", metadata_store::NAME)]
    LoadMetadata(#[source] io::Error),
    #[error("failed to serve HTTP on {0}")]
    Http(SocketAddr, #[source] io::Error),
}

impl From<kube::Error> for AwsError {
    fn from(error: kube::Error) -> AwsError {
        AwsError::Kubernetes(Box::new(error))
    }
}

/// The validation errors of the `--template` option.
#[derive(Debug, thiserror::Error)]
#[error("{}", join_spec_errors(.0))]
struct InvalidTemplate(Vec<SpecError>);

/// Parses the `--template` option and validates it like a manifest.
fn parse_template(spec: &str) -> Result<Box<AuroraClusterSpec>, InvalidTemplate> {
    let spec = spec.trim_end().replace('\n', "\n  ");
    let text = format!("apiVersion: {API_VERSION}\nkind: {KIND}\nmetadata: {{name: new}}\nspec:\n  {spec}\n");
    let manifest = manifest::parse(&text).map_err(InvalidTemplate)?;
    validate(&manifest).map_err(InvalidTemplate)?;
    Ok(Box::new(manifest.spec))
}

/// Serves the RDS API until `stop` is cancelled.
pub(crate) async fn run(
    arguments: AwsArguments,
    address: SocketAddr,
    client: Client,
    stop: CancellationToken,
) -> Result<(), AwsError> {
    let AwsArguments { endpoint, namespace, cluster_domain, template, .. } = arguments;
    let runtime = Handle::current();
    let objects = KubernetesMetadataStore::new(client.clone(), &namespace, runtime.clone());
    let keys = objects.load_or_create_keys(&endpoint).await?;
    let clusters = KubernetesPlatform::new(client.clone(), &namespace, cluster_domain, *template, runtime);
    // List the clusters before starting the RDS API service, which would otherwise treat all existing
    // clusters as newly created.
    clusters.list_clusters().await?;
    let open = move || RdsService::open(Arc::new(clusters), objects, Some(keys));
    let service = Arc::new(run_blocking(open).await.map_err(AwsError::LoadMetadata)?);
    let listener = TcpListener::bind(address).map_err(|error| AwsError::Http(address, error))?;
    info!(%address, namespace, "serving the Amazon RDS API");
    tokio::select! {
        served = node_aws::serve(listener, service.clone()) => served.map_err(|error| AwsError::Http(address, error)),
        () = watch_changes(client, &namespace, service) => Ok(()),
        () = stop.cancelled() => Ok(()),
    }
}

/// Runs work that blocks on the Kubernetes API on a separate thread, so that it does not stall other tasks.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("the blocking task neither panics nor is aborted")
}

/// Watches clusters and pods, and refreshes the service whenever one of them changes.
async fn watch_changes(client: Client, namespace: &str, service: Arc<RdsService>) {
    let changed = Notify::new();
    let clusters: Api<PartialObjectMeta<AuroraCluster>> = Api::namespaced(client.clone(), namespace);
    let pods: Api<PartialObjectMeta<Pod>> = Api::namespaced(client, namespace);
    let all_objects = watcher::Config::default().timeout(WATCH_TIMEOUT_SECONDS);
    let cluster_pods = all_objects.clone().labels(&pod_selector());
    let mut clusters = watcher(clusters, all_objects).default_backoff().boxed();
    let mut pods = watcher(pods, cluster_pods).default_backoff().boxed();
    let refresh = async {
        loop {
            _ = tokio::time::timeout(RETRY_INTERVAL, changed.notified()).await;
            let service = service.clone();
            run_blocking(move || service.observe_clusters()).await;
        }
    };
    let watch = async {
        loop {
            // Failed watches restart automatically, and their initial lists cover any missed changes.
            tokio::select! {
                Some(_) = clusters.next() => changed.notify_one(),
                Some(_) = pods.next() => changed.notify_one(),
                else => return,
            }
        }
    };
    tokio::select! {
        () = refresh => {}
        () = watch => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_is_validated_like_a_manifest() {
        let spec =
            parse_template("storage:\n  nodes: 3\nparameters: {max_connections: 50}").expect("it is allowed");
        assert_eq!((spec.storage.nodes, spec.parameters.len()), (3, 1));
        assert_eq!(parse_template("{}").expect("nothing is said"), Box::default());
        assert!(
            parse_template("{storage: {disks: 3}}")
                .expect_err("it is unknown")
                .to_string()
                .contains("spec.storage.disks")
        );
        assert!(
            parse_template("{storage: {nodes: 4}}").expect_err("it is wrong").to_string().contains("3 or 6")
        );
    }
}
