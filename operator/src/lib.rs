//! The Kubernetes operator: reconciles `AuroraCluster` resources and points the cluster endpoint at the
//! writer that the data plane has elected. The data path does not depend on it. See ARCHITECTURE.md.
//!
//! The operator is a library so that the container image can combine it with `borealis-node` in one binary.

mod activator;
mod aws;
mod blue_green;
mod child_cache;
mod cluster_health;
mod consoles;
mod context;
mod controller;
mod deletion_protection;
mod election;
mod endpoint_publisher;
mod http_server;
mod kubectl;
mod metrics;
mod node_status;
mod operations;
mod requests;
mod setup;
mod uninstall;
mod watches;
mod zones;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, Subcommand};
use crds::names::ClusterDomain;
use futures::future::OptionFuture;
use kube::{Client, Config};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};
use tracing_subscriber::EnvFilter;

use crate::child_cache::WATCH_TIMEOUT_SECONDS;
use crate::context::{Context, OperatorSettings};
use crate::election::LeaderElection;
use crate::watches::ResourceWatches;

/// Read timeout for requests to the API server. Updates of the cluster endpoint use shorter timeouts.
const API_READ_TIMEOUT: Duration = Duration::from_secs(30);
const _: () = assert!(
    API_READ_TIMEOUT.as_secs() > WATCH_TIMEOUT_SECONDS as u64,
    "an idle watch must not hit the read timeout"
);

#[derive(Parser)]
#[command(name = "borealis-operator", version, about = "Kubernetes operator for AuroraCluster resources")]
struct OperatorArgs {
    #[command(subcommand)]
    command: OperatorCommand,
}

#[derive(Subcommand)]
enum OperatorCommand {
    /// Print the AuroraCluster CustomResourceDefinition as JSON, which is also valid YAML.
    Crd {
        /// Print a List with the definitions of AuroraCluster, AuroraSnapshot, AuroraBacktrack and AuroraBlueGreen.
        #[arg(long)]
        all: bool,
    },
    /// Run the operator, which watches and reconciles AuroraCluster resources.
    Run(Box<RunArguments>),
    /// Serve the Amazon RDS API for the AuroraCluster resources of one namespace.
    Aws(aws::AwsArguments),
    /// Copy databases from a MySQL server into a cluster. The operator runs this command in a Job.
    #[command(hide = true)]
    Import(Box<setup::import::ImportArguments>),
    /// Resume all auto-paused clusters. The Helm chart runs this command before it removes the operator.
    #[command(hide = true)]
    PrepareUninstall {
        /// Namespace of the clusters. Defaults to all namespaces.
        #[arg(long)]
        namespace: Option<String>,
    },
}

#[derive(clap::Args)]
struct RunArguments {
    /// Default container image for the pods of new clusters, and the target of upgrades.
    #[arg(long, env = "BOREALIS_IMAGE")]
    image: String,
    /// Image pull policy for the clusters' pods: Always, IfNotPresent or Never.
    #[arg(long, env = "BOREALIS_IMAGE_PULL_POLICY", default_value = "IfNotPresent")]
    image_pull_policy: String,
    /// Namespace to watch. Defaults to all namespaces.
    #[arg(long, env = "BOREALIS_WATCH_NAMESPACE")]
    watch_namespace: Option<String>,
    /// DNS domain of the Kubernetes cluster, used in the host names of endpoints, Secrets and certificates.
    #[arg(long, env = "BOREALIS_CLUSTER_DOMAIN", default_value_t)]
    cluster_domain: ClusterDomain,
    /// Identity of this replica in the leader election, normally its pod name.
    #[arg(long, env = "POD_NAME")]
    identity: String,
    /// Namespace of the Lease used for leader election.
    #[arg(long, env = "POD_NAMESPACE")]
    lease_namespace: String,
    /// Name of the Lease used for leader election.
    #[arg(long, default_value = "borealis-operator")]
    lease_name: String,
    /// Address on which to serve /livez, /readyz and /metrics.
    #[arg(long, default_value = "0.0.0.0:8080")]
    http: SocketAddr,
    /// Address on which to serve the clusters' web consoles. Disabled by default.
    #[arg(long, env = "BOREALIS_CONSOLE")]
    console: Option<SocketAddr>,
    /// Make the web consoles read-only: no fault injection and no SQL.
    #[arg(long, env = "BOREALIS_CONSOLE_READ_ONLY", requires = "console")]
    read_only: bool,
}

#[derive(Debug, thiserror::Error)]
enum OperatorError {
    #[error("failed to print the CRD")]
    Print(#[source] std::io::Error),
    #[error("failed to configure the Kubernetes client")]
    Client(#[source] Box<kube::Error>),
    #[error("failed to install signal handlers")]
    Signals(#[source] std::io::Error),
    #[error("failed to serve HTTP on {address}")]
    Http {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
    },
    #[error("the controller exited unexpectedly")]
    Controller,
    #[error("failed to serve the Amazon RDS API")]
    Aws(#[source] aws::AwsError),
    #[error("leader election failed")]
    Election(#[source] election::ElectionError),
    #[error("failed to prepare the removal of the operator")]
    Uninstall(#[source] uninstall::UninstallError),
}

/// The executable names of the operator and of the kubectl plugin.
pub const BINARY_NAMES: [&str; 2] = ["borealis-operator", kubectl::PLUGIN_NAME];

/// Runs the kubectl plugin if the binary was invoked under the plugin's name, and the operator otherwise.
pub fn main() -> ExitCode {
    node_os::file::raise_open_file_limit();
    let called = std::env::args_os().next().unwrap_or_default();
    let called = std::path::Path::new(&called).file_stem().unwrap_or_default();
    if called == kubectl::PLUGIN_NAME { kubectl::run() } else { run_operator() }
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn run_operator() -> ExitCode {
    let filter = EnvFilter::try_from_env("BOREALIS_LOG")
        .unwrap_or_else(|_| EnvFilter::new("info,kube_runtime=warn,kube_client=warn"));
    tracing_subscriber::fmt().json().with_env_filter(filter).with_writer(std::io::stderr).init();
    let result = match OperatorArgs::parse().command {
        OperatorCommand::Crd { all } => print_crd(all).map_err(OperatorError::Print),
        OperatorCommand::Run(arguments) => run(*arguments).await,
        OperatorCommand::Aws(arguments) => serve_aws(arguments).await,
        OperatorCommand::PrepareUninstall { namespace } => prepare_uninstall(namespace.as_deref()).await,
        OperatorCommand::Import(arguments) => return setup::import::run(*arguments).await,
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            error!(
                error = controller::format_error_chain(&error),
                "the operator stopped because of an error"
            );
            ExitCode::FAILURE
        }
    }
}

fn print_crd(all: bool) -> std::io::Result<()> {
    use std::io::Write;
    let definition = if all {
        let items = crds::resource::definitions();
        serde_json::to_string_pretty(
            &serde_json::json!({ "apiVersion": "v1", "kind": "List", "items": items }),
        )?
    } else {
        serde_json::to_string_pretty(&crds::resource::definition())?
    };
    writeln!(std::io::stdout(), "{definition}")
}

async fn prepare_uninstall(namespace: Option<&str>) -> Result<(), OperatorError> {
    let client = connect().await.map_err(|error| OperatorError::Client(Box::new(error)))?;
    uninstall::require_no_deployments(&client, namespace).await.map_err(OperatorError::Uninstall)?;
    uninstall::resume_clusters(&client, namespace).await.map_err(OperatorError::Uninstall)
}

async fn serve_aws(arguments: aws::AwsArguments) -> Result<(), OperatorError> {
    let stop = CancellationToken::new();
    stop_on_signals(stop.clone()).map_err(OperatorError::Signals)?;
    let client = connect().await.map_err(|error| OperatorError::Client(Box::new(error)))?;
    let address = listen_address(arguments.http, wildcard_address());
    aws::run(arguments, address, client, stop).await.map_err(OperatorError::Aws)
}

async fn run(arguments: RunArguments) -> Result<(), OperatorError> {
    let stop = CancellationToken::new();
    let signals = stop_on_signals(stop.clone()).map_err(OperatorError::Signals)?;
    let client = connect().await.map_err(|error| OperatorError::Client(Box::new(error)))?;
    let any_address = wildcard_address();
    let [http, console] = [Some(arguments.http), arguments.console]
        .map(|address| address.map(|address| listen_address(address, any_address)));
    let metrics = Arc::new(metrics::OperatorMetrics::new());
    let http = http_server::serve(http.unwrap_or(arguments.http), metrics.clone(), stop.clone());
    let http = http.await.map_err(|source| OperatorError::Http { address: arguments.http, source })?;

    let settings = OperatorSettings {
        image: arguments.image,
        image_pull_policy: arguments.image_pull_policy,
        watch_namespace: arguments.watch_namespace,
        identity: arguments.identity.clone(),
        any_address,
        cluster_domain: arguments.cluster_domain,
    };
    let context = Arc::new(Context::new(client.clone(), settings, metrics.clone()));
    // Start the task that updates cluster endpoints before the watches, so that it misses no change
    // notification.
    let publisher = tokio::spawn(endpoint_publisher::run(context.clone(), stop.clone()));
    let mut watches = ResourceWatches::start(context.clone());
    let consoles = match console {
        Some(address) => {
            let serving = consoles::serve(address, context.clone(), arguments.read_only, stop.clone());
            Some(serving.await.map_err(|source| OperatorError::Http { address, source })?)
        }
        None => None,
    };
    let mut lease =
        LeaderElection::new(client, &arguments.lease_namespace, &arguments.lease_name, &arguments.identity);
    let result = run_leader_loop(&mut lease, &context, &mut watches, &stop).await;
    stop.cancel();
    watches.stop().await;
    // All these tasks exit once `stop` is cancelled.
    let _ = tokio::join!(publisher, http, signals, OptionFuture::from(consoles));
    result
}

/// Creates the Kubernetes client. Without a read timeout, a request would hang for about 15 minutes if the
/// API server's host disappeared.
async fn connect() -> Result<Client, kube::Error> {
    let mut config = Config::infer().await.map_err(kube::Error::InferConfig)?;
    config.read_timeout = Some(API_READ_TIMEOUT);
    config.reset_reader_on_write = true;
    Client::try_from(config)
}

/// Returns the wildcard listen address (`0.0.0.0` or `::`) for the pods' IP family, which is taken from the
/// API server's Service address.
fn wildcard_address() -> IpAddr {
    let ipv6 = std::env::var("KUBERNETES_SERVICE_HOST").is_ok_and(|host| host.contains(':'));
    if ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

/// If `address` is a wildcard address, replaces it with the wildcard of the pods' IP family, so that probes
/// can reach the listener.
fn listen_address(address: SocketAddr, any: IpAddr) -> SocketAddr {
    if address.ip().is_unspecified() { SocketAddr::new(any, address.port()) } else { address }
}

/// Runs the controller whenever this replica is the leader. After losing the lease, the replica keeps
/// updating cluster endpoints and may be elected again.
async fn run_leader_loop(
    lease: &mut LeaderElection,
    context: &Arc<Context>,
    watches: &mut ResourceWatches,
    stop: &CancellationToken,
) -> Result<(), OperatorError> {
    while lease.wait_until_elected(stop).await.map_err(OperatorError::Election)? {
        info!(identity = context.settings.identity, "this operator replica was elected leader");
        context.metrics.leader.set(1);
        let term = stop.child_token();
        let controller_task = async {
            tokio::select! {
                () = term.cancelled() => {}
                () = watches.wait_for_initial_sync() => controller::run(context.clone(), term.clone()).await,
            }
        };
        let mut controller_task = std::pin::pin!(controller_task);
        let renewal = tokio::select! {
            // On shutdown, both the lease renewal and the controller finish. Poll the renewal first, so that
            // the controller's exit is not reported as an error.
            biased;
            renewal = lease.keep_renewing_lease(stop) => renewal,
            () = &mut controller_task => return Err(OperatorError::Controller),
        };
        term.cancel();
        controller_task.await;
        context.metrics.leader.set(0);
        match renewal {
            Ok(()) => {
                lease.release().await;
                return Ok(());
            }
            Err(error) => warn!(
                error = controller::format_error_chain(&error),
                "this operator replica is no longer the leader"
            ),
        }
    }
    Ok(())
}

fn stop_on_signals(stop: CancellationToken) -> std::io::Result<tokio::task::JoinHandle<()>> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => info!("received SIGTERM; shutting down"),
            _ = interrupt.recv() => info!("received SIGINT; shutting down"),
            () = stop.cancelled() => {}
        }
        stop.cancel();
    }))
}
