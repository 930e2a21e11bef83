//! The operator: makes `AuroraCluster` resources real and publishes the writer that the data plane elected.
//! See ARCHITECTURE.md. Nothing in the data path needs it.
//!
//! It is a library for the sake of the image, whose one program is `borealis-node` as well.

mod aws;
mod children;
mod consoles;
mod context;
mod controller;
mod election;
mod http_server;
mod kubectl;
mod metrics;
mod node_client;
mod nodes;
mod protection;
mod publisher;
mod requests;
mod watches;
mod zones;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, Subcommand};
use futures::future::OptionFuture;
use kube::{Client, Config};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};
use tracing_subscriber::EnvFilter;

use crate::children::WATCH_SECONDS;
use crate::context::{Context, Settings};
use crate::election::Election;
use crate::watches::Watches;

/// How long the API server may say nothing while somebody waits for it. Publishing a writer has shorter limits of its own.
const SILENCE: Duration = Duration::from_secs(30);
const _: () = assert!(SILENCE.as_secs() > WATCH_SECONDS as u64, "a watch is silent while nothing changes");

#[derive(Parser)]
#[command(name = "borealis-operator", version, about = "Operator for AuroraCluster resources")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the custom resource definition as YAML.
    Crd,
    /// Watch AuroraCluster resources and make them real.
    Run(Box<RunArguments>),
    /// Serve the API of Amazon RDS on the AuroraCluster resources of one namespace.
    Aws(aws::AwsArguments),
}

#[derive(clap::Args)]
struct RunArguments {
    /// Image with the node's binary, for the pods of clusters.
    #[arg(long, env = "BOREALIS_IMAGE")]
    image: String,
    /// Pull policy of that image.
    #[arg(long, env = "BOREALIS_IMAGE_PULL_POLICY", default_value = "IfNotPresent")]
    image_pull_policy: String,
    /// Namespace to watch; all where absent.
    #[arg(long, env = "BOREALIS_WATCH_NAMESPACE")]
    watch_namespace: Option<String>,
    /// Name of this operator's pod: its identity in the election.
    #[arg(long, env = "POD_NAME")]
    identity: String,
    /// Namespace of the Lease by which replicas elect one.
    #[arg(long, env = "POD_NAMESPACE")]
    lease_namespace: String,
    /// Name of that Lease.
    #[arg(long, default_value = "borealis-operator")]
    lease_name: String,
    /// Address of /livez, /readyz and /metrics.
    #[arg(long, default_value = "0.0.0.0:8080")]
    http: SocketAddr,
    /// Address of the clusters' consoles; none where absent.
    #[arg(long, env = "BOREALIS_CONSOLE")]
    console: Option<SocketAddr>,
    /// Consoles only show: they break nothing, and speak no SQL.
    #[arg(long, env = "BOREALIS_CONSOLE_READ_ONLY", requires = "console")]
    read_only: bool,
}

#[derive(Debug, thiserror::Error)]
enum MainError {
    #[error("failed to print the custom resource definition")]
    Print(#[source] std::io::Error),
    #[error("failed to find the Kubernetes API server's address and credentials")]
    Client(#[source] Box<kube::Error>),
    #[error("failed to listen for signals")]
    Signals(#[source] std::io::Error),
    #[error("failed to serve HTTP at {address}")]
    Http {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
    },
    #[error("the controller ended though nobody stopped it")]
    Controller,
    #[error("failed to serve the API of Amazon RDS")]
    Aws(#[source] aws::AwsError),
    #[error("failed to take part in the election")]
    Election(#[source] election::ElectionError),
}

/// What the program is called: itself, or as the plugin of `kubectl`.
pub const NAMES: [&str; 2] = ["borealis-operator", kubectl::NAME];

/// The whole program: the plugin of `kubectl` if that is what it was called, or else the operator.
pub fn main() -> ExitCode {
    let called = std::env::args_os().next().unwrap_or_default();
    let called = std::path::Path::new(&called).file_stem().unwrap_or_default();
    if called == kubectl::NAME { kubectl::run() } else { operate() }
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn operate() -> ExitCode {
    let filter = EnvFilter::try_from_env("BOREALIS_LOG")
        .unwrap_or_else(|_| EnvFilter::new("info,kube_runtime=warn,kube_client=warn"));
    tracing_subscriber::fmt().json().with_env_filter(filter).with_writer(std::io::stderr).init();
    let result = match Arguments::parse().command {
        Command::Crd => print_definition().map_err(MainError::Print),
        Command::Run(arguments) => run(*arguments).await,
        Command::Aws(arguments) => serve_aws(arguments).await,
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            error!(error = controller::chain(&error), "stopped");
            ExitCode::FAILURE
        }
    }
}

fn print_definition() -> std::io::Result<()> {
    use std::io::Write;
    let definition = serde_json::to_string_pretty(&crds::resource::definition())?;
    writeln!(std::io::stdout(), "{definition}")
}

async fn serve_aws(arguments: aws::AwsArguments) -> Result<(), MainError> {
    let stop = CancellationToken::new();
    stop_on_signals(stop.clone()).map_err(MainError::Signals)?;
    let client = connect().await.map_err(|error| MainError::Client(Box::new(error)))?;
    let address = reachable(arguments.http, any_address());
    aws::run(arguments, address, client, stop).await.map_err(MainError::Aws)
}

async fn run(arguments: RunArguments) -> Result<(), MainError> {
    let stop = CancellationToken::new();
    let signals = stop_on_signals(stop.clone()).map_err(MainError::Signals)?;
    let client = connect().await.map_err(|error| MainError::Client(Box::new(error)))?;
    let any_address = any_address();
    let [http, console] = [Some(arguments.http), arguments.console]
        .map(|address| address.map(|address| reachable(address, any_address)));
    let metrics = Arc::new(metrics::Metrics::new());
    let http = http_server::serve(http.unwrap_or(arguments.http), metrics.clone(), stop.clone());
    let http = http.await.map_err(|source| MainError::Http { address: arguments.http, source })?;

    let settings = Settings {
        image: arguments.image,
        image_pull_policy: arguments.image_pull_policy,
        watch_namespace: arguments.watch_namespace,
        identity: arguments.identity.clone(),
        any_address,
    };
    let context = Arc::new(Context::new(client.clone(), settings, metrics.clone()));
    // Before the watches, so that it misses nothing.
    let publisher = tokio::spawn(publisher::run(context.clone(), stop.clone()));
    let mut watches = Watches::start(context.clone());
    let consoles = match console {
        Some(address) => {
            let serving = consoles::serve(address, context.clone(), arguments.read_only, stop.clone());
            Some(serving.await.map_err(|source| MainError::Http { address, source })?)
        }
        None => None,
    };
    let mut lease =
        Election::new(client, &arguments.lease_namespace, &arguments.lease_name, &arguments.identity);
    let led = lead(&mut lease, &context, &mut watches, &stop).await;
    stop.cancel();
    watches.stop().await;
    // All end once `stop` is cancelled.
    let _ = tokio::join!(publisher, http, signals, OptionFuture::from(consoles));
    led
}

/// The API server's client. Without a limit on its silence, whoever waits for an answer when its machine vanishes would do
/// so for a quarter of an hour.
async fn connect() -> Result<Client, kube::Error> {
    let mut config = Config::infer().await.map_err(kube::Error::InferConfig)?;
    config.read_timeout = Some(SILENCE);
    config.reset_reader_on_write = true;
    Client::try_from(config)
}

/// Every address of the family that pods have here, which is that of the API server's Service.
fn any_address() -> IpAddr {
    let six = std::env::var("KUBERNETES_SERVICE_HOST").is_ok_and(|host| host.contains(':'));
    if six { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

/// Where to listen, so that probes get there: an address that stands for all means those that pods have.
fn reachable(address: SocketAddr, any: IpAddr) -> SocketAddr {
    if address.ip().is_unspecified() { SocketAddr::new(any, address.port()) } else { address }
}

/// Does what only one replica may do, whenever this one is elected. One that loses its place goes on without it: it still
/// moves endpoints, and may be elected again.
async fn lead(
    lease: &mut Election,
    context: &Arc<Context>,
    watches: &mut Watches,
    stop: &CancellationToken,
) -> Result<(), MainError> {
    while lease.wait_until_elected(stop).await.map_err(MainError::Election)? {
        info!(identity = context.settings.identity, "elected");
        context.metrics.leader.set(1);
        let term = stop.child_token();
        let controls = async {
            tokio::select! {
                () = term.cancelled() => {}
                () = watches.listed() => controller::run(context.clone(), term.clone()).await,
            }
        };
        let mut controls = std::pin::pin!(controls);
        let kept = tokio::select! {
            // Told to stop, both end.
            biased;
            kept = lease.keep(stop) => kept,
            () = &mut controls => return Err(MainError::Controller),
        };
        term.cancel();
        controls.await;
        context.metrics.leader.set(0);
        match kept {
            Ok(()) => {
                lease.release().await;
                return Ok(());
            }
            Err(error) => warn!(error = controller::chain(&error), "leads no more"),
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
            _ = terminate.recv() => info!("told to stop"),
            _ = interrupt.recv() => info!("interrupted"),
            () = stop.cancelled() => {}
        }
        stop.cancel();
    }))
}
