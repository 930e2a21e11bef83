//! The `kubectl aurora` plugin, which is this binary installed on the PATH as `kubectl-aurora`.
//!
//! The plugin runs `kubectl` for every request, so it uses the same kubeconfig, authentication and RBAC
//! permissions.

mod client;
mod error;
mod faults;
mod port_forward;
mod realism;
mod replace;
mod report;
mod restore;
mod snapshots;
mod status;
mod upgrade;
mod verify;

use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

use client::Kubectl;
use crds::moments::{When, shown};

/// The executable name under which the binary acts as the plugin.
pub(crate) const PLUGIN_NAME: &str = "kubectl-aurora";

const EXAMPLES: &str = "\
Examples:
  kubectl aurora status                 Show the status of all clusters in the namespace
  kubectl aurora connect                Open a MySQL prompt on the writer
  kubectl aurora console                Print the URL of the cluster's web console
  kubectl aurora break kill             Kill the writer to cause a failover
  kubectl aurora failover shop-2        Make shop-2 the writer in a planned failover
  kubectl aurora snapshot shop monday   Take a snapshot of shop named monday
  kubectl aurora verify shop            Check that the backups of shop can be restored
  kubectl aurora upgrade                Upgrade to the operator's image with a rolling update
  kubectl aurora replace shop-storage-3 Rebuild a storage node that lost its host or disk
  kubectl aurora report                 Collect diagnostics for a bug report

You can omit --cluster if the namespace has only one cluster, or if you name an instance or storage node.";

#[derive(Parser)]
#[command(
    name = "kubectl-aurora",
    bin_name = "kubectl aurora",
    version,
    about = "Inspect, connect to and manage AuroraCluster databases, and inject faults into them",
    after_help = EXAMPLES
)]
struct PluginArgs {
    #[command(flatten)]
    place: GlobalOptions,
    #[command(subcommand)]
    command: PluginCommand,
}

#[derive(Args)]
struct GlobalOptions {
    /// Namespace of the cluster. Defaults to the namespace of the kubeconfig context.
    #[arg(short, long, global = true)]
    namespace: Option<String>,
    /// Name of the kubeconfig context to use. Defaults to the current context.
    #[arg(long, global = true)]
    context: Option<String>,
    /// Name of the cluster. Optional if the namespace has only one cluster.
    #[arg(short, long, global = true)]
    cluster: Option<String>,
}

#[derive(Subcommand)]
enum PluginCommand {
    /// Show the health, writer, endpoints, instances and storage nodes of clusters. Exits with code 2 if a
    /// cluster is not ready.
    Status,
    /// Promote a replica to writer in a planned failover, and report how long it took.
    Failover {
        /// Instance to promote, such as shop-2. Defaults to the replica with the best promotion tier.
        instance: Option<String>,
    },
    /// Rewind a cluster in place to an earlier time or a snapshot.
    ///
    /// Open connections are closed; the endpoints and the password do not change. A backtrack is reversible:
    /// you can backtrack again to a later time.
    Backtrack {
        /// Name of the cluster to backtrack.
        name: String,
        /// How far to go back from now, such as 5m or 1h30m.
        #[arg(required_unless_present_any = ["to", "snapshot"], conflicts_with_all = ["to", "snapshot"])]
        ago: Option<When>,
        /// Time to backtrack to, in UTC, such as 2026-12-24T08:30:00Z.
        #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
        to: Option<When>,
        /// Name of the snapshot to backtrack to.
        #[arg(long, value_name = "NAME")]
        snapshot: Option<String>,
    },
    /// Create a new cluster with a copy of an existing cluster's data.
    Clone {
        /// Name of the cluster to clone.
        source: String,
        /// Name of the new cluster.
        name: String,
        /// Point in time to clone: a duration before now, such as 5m, or a UTC time, such as
        /// 2026-12-24T08:30:00Z. Defaults to now.
        #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
        at: Option<When>,
        /// Name of the source cluster's snapshot to clone.
        #[arg(long, value_name = "NAME")]
        snapshot: Option<String>,
    },
    /// Take a named snapshot of a cluster. It is kept until you delete it.
    Snapshot {
        /// Name of the cluster to take the snapshot of.
        cluster: String,
        /// Name for the snapshot: up to 63 letters, digits, dots, hyphens and underscores.
        name: String,
    },
    /// List a cluster's snapshots, or delete one.
    Snapshots {
        /// Name of the cluster.
        cluster: String,
        /// Name of the snapshot to delete. Requires --delete.
        #[arg(requires = "delete")]
        name: Option<String>,
        /// Delete the named snapshot.
        #[arg(long, requires = "name")]
        delete: bool,
    },
    /// Check that a cluster's snapshots, archive and object storage backup can be restored. Requires
    /// permission to exec into its pods.
    Verify(verify::VerifyArgs),
    /// Upgrade a cluster to another image with a rolling update, and show the progress.
    Upgrade {
        /// Container image to upgrade to. Defaults to the operator's own image.
        #[arg(long)]
        image: Option<String>,
    },
    /// Rebuild a storage node on a new volume after its Kubernetes node or disk was lost. Requires a quorum
    /// of other healthy storage nodes.
    Replace {
        /// Storage node to replace, such as shop-storage-3.
        node: String,
    },
    /// Open a MySQL prompt through a port-forward. Requires the `mysql` client.
    Connect {
        /// Instance to connect to, such as shop-1. Defaults to the writer.
        instance: Option<String>,
        /// Arguments to pass to `mysql`, such as -e 'SELECT 1'.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Inject a fault to test how the cluster and your application respond.
    #[command(subcommand)]
    Break(faults::FaultCommand),
    /// Simulate Aurora's DNS delay, replica lag, failover time and connection limit. With no arguments, show
    /// the current settings.
    Realism {
        /// `aurora` for the preset, `off`, or FIELD=VALUE pairs of spec.realism, such as
        /// staleEndpointSeconds=10.
        words: Vec<String>,
    },
    /// Port-forward to the cluster's web console and print its URL.
    Console {
        /// Local port to listen on. 0 selects a free port.
        #[arg(long, default_value_t = 0)]
        port: u16,
        /// Namespace in which the operator is installed.
        #[arg(long, default_value = "borealis-system")]
        operator: String,
    },
    /// Collect objects, events, logs, node status and metrics for a bug report. Secrets are not read.
    Report {
        /// Path of the archive to write. Defaults to borealis-CLUSTER.tar.gz.
        #[arg(short, long)]
        output: Option<String>,
        /// Namespace in which the operator is installed.
        #[arg(long, default_value = "borealis-system")]
        operator: String,
    },
}

/// Parses the command line and runs the plugin command.
pub(crate) fn run() -> ExitCode {
    let PluginArgs { place: GlobalOptions { namespace, context, cluster }, command } = PluginArgs::parse();
    let kubectl = Kubectl::new(namespace, context);
    let result = match command {
        PluginCommand::Status => status::status(&kubectl, cluster.as_deref()),
        PluginCommand::Failover { instance } => {
            status::fail_over(&kubectl, cluster.as_deref(), instance.as_deref())
        }
        PluginCommand::Backtrack { name, ago, to, snapshot } => {
            let time = || shown(to.or(ago).expect("clap requires a time or a snapshot").milliseconds());
            restore::backtrack(&kubectl, &name, &snapshot.unwrap_or_else(time))
        }
        PluginCommand::Clone { source, name, at, snapshot } => {
            restore::clone_cluster(&kubectl, &source, &name, at, snapshot)
        }
        PluginCommand::Snapshot { cluster, name } => snapshots::create(&kubectl, &cluster, &name),
        PluginCommand::Snapshots { cluster, name: None, .. } => snapshots::list(&kubectl, &cluster),
        PluginCommand::Snapshots { cluster, name: Some(name), .. } => {
            snapshots::delete(&kubectl, &cluster, &name)
        }
        PluginCommand::Verify(args) => verify::verify(&kubectl, cluster.as_deref(), &args),
        PluginCommand::Upgrade { image } => upgrade::upgrade(&kubectl, cluster.as_deref(), image.as_deref()),
        PluginCommand::Replace { node } => replace::replace_storage_node(&kubectl, cluster.as_deref(), &node),
        PluginCommand::Connect { instance, arguments } => {
            port_forward::connect(&kubectl, cluster.as_deref(), instance.as_deref(), &arguments)
        }
        PluginCommand::Break(fault) => faults::inject_fault(&kubectl, cluster.as_deref(), &fault),
        PluginCommand::Realism { words } => realism::realism(&kubectl, cluster.as_deref(), &words),
        PluginCommand::Console { port, operator } => {
            port_forward::console(&kubectl, cluster.as_deref(), port, &operator)
        }
        PluginCommand::Report { output, operator } => {
            report::report(&kubectl, cluster.as_deref(), output.as_deref(), &operator)
        }
    };
    match result {
        Ok(code) => code,
        Err(error) => {
            client::print_error(&format!("error: {}", crate::controller::format_error_chain(&error)));
            ExitCode::FAILURE
        }
    }
}
