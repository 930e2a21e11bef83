//! `kubectl aurora`: what people do with a cluster from their own machine. It is this program under the name
//! `kubectl-aurora`, somewhere on the PATH.
//!
//! Everything goes through `kubectl` itself, so that whoever may do a thing there may do it here, with the same
//! configuration and the same ways to log in.

mod client;
mod faults;
mod past;
mod realism;
mod replace;
mod report;
mod snapshots;
mod status;
mod upgrade;
mod verify;
mod visit;

use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

use client::Kubectl;
use crds::moments::{When, shown};

/// What the program is called when it is the plugin.
pub(crate) const NAME: &str = "kubectl-aurora";

const EXAMPLES: &str = "\
Examples:
  kubectl aurora status                 how every cluster of this namespace is
  kubectl aurora connect                a MySQL prompt on the writer
  kubectl aurora console                the page that shows and explains what happens, in a browser
  kubectl aurora break kill             the writer dies: watch the console, or `kubectl aurora status`
  kubectl aurora failover shop-2        the writer hands over to shop-2, in order
  kubectl aurora snapshot shop monday   keeps shop as it is now: clone it later, or go back to it
  kubectl aurora verify shop            proves that the backups of shop can be restored
  kubectl aurora upgrade                to the operator's release: one pod after another, the writer last
  kubectl aurora replace shop-storage-3 its machine or disk is lost: it gets a new one, and a copy
  kubectl aurora report                 everything that a bug report needs, without secrets

The cluster need not be named where a namespace has one only, nor where an instance is named.";

#[derive(Parser)]
#[command(
    name = "kubectl-aurora",
    bin_name = "kubectl aurora",
    version,
    about = "Looks at AuroraCluster databases, connects to them, breaks and mends them",
    after_help = EXAMPLES
)]
struct Arguments {
    #[command(flatten)]
    place: Place,
    #[command(subcommand)]
    command: Command,
}

#[derive(Args)]
struct Place {
    /// Namespace of the cluster; that of the context where absent.
    #[arg(short, long, global = true)]
    namespace: Option<String>,
    /// Context of the kubeconfig.
    #[arg(long, global = true)]
    context: Option<String>,
    /// Name of the cluster.
    #[arg(short, long, global = true)]
    cluster: Option<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Say how a cluster is: who writes, where the endpoints lead, what is missing.
    Status,
    /// Have the writer hand over, to the named instance or to the best one, and say how long it took.
    Failover {
        /// The instance that shall write, such as shop-2.
        instance: Option<String>,
    },
    /// Take a cluster to a moment, in place: connections close, and endpoints and password stay. Forwards again as well.
    Backtrack {
        /// Name of the cluster.
        name: String,
        /// How long ago, such as 5m or 1h30m.
        #[arg(required_unless_present_any = ["to", "snapshot"], conflicts_with_all = ["to", "snapshot"])]
        ago: Option<When>,
        /// The moment, such as 2026-12-24T08:30:00Z.
        #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
        to: Option<When>,
        /// The snapshot.
        #[arg(long, value_name = "NAME")]
        snapshot: Option<String>,
    },
    /// Make a second cluster with the rows of the first one.
    Clone {
        /// Name of the cluster that there is.
        source: String,
        /// Name of the new one.
        name: String,
        /// A moment that its rows are from, such as 5m or 2026-12-24T08:30:00Z; the present where absent.
        #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
        at: Option<When>,
        /// The snapshot that its rows are from.
        #[arg(long, value_name = "NAME")]
        snapshot: Option<String>,
    },
    /// Keep a cluster as it is now, under a name, until somebody deletes that.
    Snapshot {
        /// Name of the cluster.
        cluster: String,
        /// Name of the snapshot.
        name: String,
    },
    /// List a cluster's snapshots, or delete one.
    Snapshots {
        /// Name of the cluster.
        cluster: String,
        /// Name of a snapshot.
        #[arg(requires = "delete")]
        name: Option<String>,
        /// Deletes it.
        #[arg(long, requires = "name")]
        delete: bool,
    },
    /// Prove that a cluster's snapshots, archive and store can be restored; needs the permission to exec in its pods.
    Verify(verify::VerifyArgs),
    /// Replace the cluster's pods by those of another image, one after another, and say how far it is.
    Upgrade {
        /// The image; the one that the operator offers where absent.
        #[arg(long)]
        image: Option<String>,
    },
    /// Give a storage node whose machine or disk is lost another volume, if enough others have what it had.
    Replace {
        /// Such as shop-storage-3.
        node: String,
    },
    /// Open a MySQL prompt through a forwarded port; needs the program `mysql`.
    Connect {
        /// The instance to connect to; the writer where absent.
        instance: Option<String>,
        /// Arguments for `mysql`, such as -e 'SELECT 1'.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Break something, to see what happens.
    #[command(subcommand)]
    Break(faults::Fault),
    /// Have the cluster behave less well than it can, as Aurora does; without words say how it behaves now.
    Realism {
        /// `aurora`, `off`, or fields of spec.realism with their values, such as staleEndpointSeconds=10.
        words: Vec<String>,
    },
    /// Forward the cluster's console to this machine, and print its address.
    Console {
        /// Port on this machine; any free one where absent.
        #[arg(long, default_value_t = 0)]
        port: u16,
        /// Namespace of the operator.
        #[arg(long, default_value = "borealis-system")]
        operator: String,
    },
    /// Collect what a bug report needs: objects, events, logs and what the nodes say. No Secret is read.
    Report {
        /// File to write; borealis-CLUSTER.tar.gz where absent.
        #[arg(short, long)]
        output: Option<String>,
        /// Namespace of the operator.
        #[arg(long, default_value = "borealis-system")]
        operator: String,
    },
}

/// Does what the command line says.
pub(crate) fn run() -> ExitCode {
    let Arguments { place: Place { namespace, context, cluster }, command } = Arguments::parse();
    let kubectl = Kubectl::new(namespace, context);
    let done = match command {
        Command::Status => status::status(&kubectl, cluster.as_deref()),
        Command::Failover { instance } => {
            status::fail_over(&kubectl, cluster.as_deref(), instance.as_deref())
        }
        Command::Backtrack { name, ago, to, snapshot } => {
            let time = || shown(to.or(ago).expect("the command line asks for one").milliseconds());
            past::backtrack(&kubectl, &name, &snapshot.unwrap_or_else(time))
        }
        Command::Clone { source, name, at, snapshot } => past::clone(&kubectl, &source, &name, at, snapshot),
        Command::Snapshot { cluster, name } => snapshots::make(&kubectl, &cluster, &name),
        Command::Snapshots { cluster, name: None, .. } => snapshots::list(&kubectl, &cluster),
        Command::Snapshots { cluster, name: Some(name), .. } => snapshots::delete(&kubectl, &cluster, &name),
        Command::Verify(args) => verify::verify(&kubectl, cluster.as_deref(), &args),
        Command::Upgrade { image } => upgrade::upgrade(&kubectl, cluster.as_deref(), image.as_deref()),
        Command::Replace { node } => replace::replace(&kubectl, cluster.as_deref(), &node),
        Command::Connect { instance, arguments } => {
            visit::connect(&kubectl, cluster.as_deref(), instance.as_deref(), &arguments)
        }
        Command::Break(fault) => faults::cause(&kubectl, cluster.as_deref(), &fault),
        Command::Realism { words } => realism::realism(&kubectl, cluster.as_deref(), &words),
        Command::Console { port, operator } => visit::console(&kubectl, cluster.as_deref(), port, &operator),
        Command::Report { output, operator } => {
            report::report(&kubectl, cluster.as_deref(), output.as_deref(), &operator)
        }
    };
    match done {
        Ok(code) => code,
        Err(error) => {
            client::complain(&format!("error: {}", crate::controller::chain(&error)));
            ExitCode::FAILURE
        }
    }
}
