//! The plugin's command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use crds::target_time::TargetTime;

use super::{faults, verify};

const EXAMPLES: &str = "\
Examples:
  kubectl aurora status                 Show the status of all clusters in the namespace
  kubectl aurora connect                Open a MySQL prompt on the writer
  kubectl aurora console                Print the URL of the cluster's web console
  kubectl aurora break kill             Kill the writer to cause a failover
  kubectl aurora failover shop-2        Make shop-2 the writer in a planned failover
  kubectl aurora snapshot monday        Take a snapshot named monday
  kubectl aurora verify -c shop         Check that the backups of cluster shop can be restored
  kubectl aurora upgrade                Upgrade to the operator's image with a rolling update
  kubectl aurora replace shop-storage-3 Rebuild a storage node that lost its host or disk
  kubectl aurora report                 Collect diagnostics for a bug report

Select the cluster with --cluster. You can omit it if the namespace has only one cluster, or if you name an \
instance or storage node. The commands status, snapshot, snapshots, backtrack, clone and verify also accept the \
cluster's name as their first argument.";

#[derive(Debug, Parser)]
#[command(
    name = "kubectl-aurora",
    bin_name = "kubectl aurora",
    version,
    about = "Inspect, connect to and manage AuroraCluster databases, and inject faults into them",
    after_help = EXAMPLES
)]
pub(super) struct PluginArgs {
    #[command(flatten)]
    pub(super) options: GlobalOptions,
    #[command(subcommand)]
    pub(super) command: PluginCommand,
}

#[derive(Args, Debug)]
pub(super) struct GlobalOptions {
    /// Namespace of the cluster. Defaults to the namespace of the kubeconfig context.
    #[arg(short, long, global = true)]
    pub(super) namespace: Option<String>,
    /// Name of the kubeconfig context to use. Defaults to the current context.
    #[arg(long, global = true)]
    pub(super) context: Option<String>,
    /// Path of the kubeconfig file to use. Defaults to the file that kubectl uses.
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) kubeconfig: Option<PathBuf>,
    /// Name of the cluster. Optional if the namespace has only one cluster.
    #[arg(short, long, global = true)]
    pub(super) cluster: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(super) enum PluginCommand {
    /// Show the health, writer, endpoints, instances and storage nodes of clusters. Exits with code 2 if a
    /// cluster is not ready.
    Status {
        /// Name of the cluster, as an alternative to --cluster.
        #[arg(hide = true)]
        name: Option<String>,
        /// Output format.
        #[arg(short, long, value_name = "FORMAT", default_value = "table")]
        output: OutputFormat,
    },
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
        /// How far to go back from now, such as 5m or 1h30m.
        #[arg(required_unless_present_any = ["to", "snapshot"])]
        ago: Option<String>,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "AGO", conflicts_with_all = ["to", "snapshot"])]
        second: Option<String>,
        /// Time to backtrack to, in UTC, such as 2026-12-24T08:30:00Z.
        #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
        to: Option<TargetTime>,
        /// Name of the snapshot to backtrack to.
        #[arg(long, value_name = "NAME")]
        snapshot: Option<String>,
    },
    /// Create a new cluster with a copy of an existing cluster's data.
    Clone {
        /// Name of the new cluster.
        name: String,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "NAME")]
        second: Option<String>,
        /// Point in time to clone: a duration before now, such as 5m, or a UTC time, such as
        /// 2026-12-24T08:30:00Z. Defaults to now.
        #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
        at: Option<TargetTime>,
        /// Name of the source cluster's snapshot to clone.
        #[arg(long, value_name = "NAME")]
        snapshot: Option<String>,
    },
    /// Take a named snapshot of a cluster. The snapshot is kept until you delete it.
    Snapshot {
        /// Name for the snapshot: up to 63 letters, digits, dots, hyphens and underscores.
        name: String,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "NAME")]
        second: Option<String>,
    },
    /// List a cluster's snapshots, or delete one.
    Snapshots {
        /// With --delete, the name of the snapshot to delete. Otherwise, the name of the cluster.
        name: Option<String>,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "NAME", requires = "delete")]
        second: Option<String>,
        /// Delete the named snapshot.
        #[arg(long, requires = "name")]
        delete: bool,
        /// Output format of the list.
        #[arg(short, long, value_name = "FORMAT", default_value = "table", conflicts_with = "delete")]
        output: OutputFormat,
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
        #[arg(value_name = "SETTING")]
        settings: Vec<String>,
    },
    /// Port-forward to the cluster's web console and print its URL.
    Console {
        /// Local port to listen on. 0 selects a free port.
        #[arg(long, default_value_t = 0)]
        port: u16,
        /// Namespace in which the operator is installed.
        #[arg(
            long = "operator-namespace",
            alias = "operator",
            value_name = "NAMESPACE",
            default_value = "borealis-system"
        )]
        operator: String,
    },
    /// Collect objects, events, logs, node status and metrics for a bug report. Secrets are not read.
    Report {
        /// Path of the archive to write. Defaults to borealis-CLUSTER.tar.gz.
        #[arg(short, long)]
        output: Option<String>,
        /// Namespace in which the operator is installed.
        #[arg(
            long = "operator-namespace",
            alias = "operator",
            value_name = "NAMESPACE",
            default_value = "borealis-system"
        )]
        operator: String,
    },
    /// Print a shell completion script for the `kubectl-aurora` command.
    #[command(after_help = "Example:\n  source <(kubectl aurora completion bash)")]
    Completion {
        /// Shell to print the script for.
        shell: Shell,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum OutputFormat {
    /// Human-readable tables.
    Table,
    /// JSON, for scripts.
    Json,
}

impl PluginArgs {
    /// Parses a command line. A cluster name that is given as the first argument is moved to
    /// `options.cluster`, so that every command finds it there.
    pub(super) fn parse_normalized(
        arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    ) -> Result<PluginArgs, clap::Error> {
        let mut args = PluginArgs::try_parse_from(arguments)?;
        let positional = args.command.take_cluster_argument()?;
        if let (Some(argument), Some(option)) = (&positional, &args.options.cluster)
            && argument != option
        {
            let message = format!("the command names two clusters, {argument} and {option}: name only one");
            return Err(usage_error(ErrorKind::ArgumentConflict, &message));
        }
        args.options.cluster = positional.or(args.options.cluster);
        Ok(args)
    }
}

impl PluginCommand {
    /// Removes the cluster's name from the positional arguments and returns it. If there is a second
    /// positional argument, it becomes the first.
    fn take_cluster_argument(&mut self) -> Result<Option<String>, clap::Error> {
        Ok(match self {
            PluginCommand::Status { name, .. }
            | PluginCommand::Verify(verify::VerifyArgs { name, .. })
            | PluginCommand::Snapshots { name, delete: false, .. } => name.take(),
            PluginCommand::Clone { name, second, .. }
            | PluginCommand::Snapshot { name, second }
            | PluginCommand::Snapshots { name: Some(name), second, .. } => {
                second.take().map(|second| std::mem::replace(name, second))
            }
            PluginCommand::Backtrack { ago, second, to: to @ None, snapshot: None } => {
                let (cluster, ago) = match second.take() {
                    Some(second) => (ago.take(), second),
                    None => (None, ago.take().unwrap_or_default()),
                };
                let invalid = |cause| {
                    usage_error(ErrorKind::ValueValidation, &format!("backtrack target {ago:?} {cause}"))
                };
                *to = Some(ago.parse().map_err(invalid)?);
                cluster
            }
            PluginCommand::Backtrack { ago, .. } => ago.take(),
            _ => None,
        })
    }
}

fn usage_error(kind: ErrorKind, message: &str) -> clap::Error {
    PluginArgs::command().error(kind, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<PluginArgs, clap::Error> {
        PluginArgs::parse_normalized(["kubectl-aurora"].into_iter().chain(line.split(' ')))
    }

    /// Returns the selected cluster and the parsed command.
    fn meaning(line: &str) -> (Option<String>, String) {
        let args = parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        (args.options.cluster, format!("{:?}", args.command))
    }

    #[test]
    fn cluster_is_an_option_or_the_first_argument_or_omitted() {
        for (command, rest) in [
            ("status", ""),
            ("status", " -o json"),
            ("verify", " --only archive"),
            ("snapshot", " monday"),
            ("snapshots", ""),
            ("snapshots", " monday --delete"),
            ("snapshots", " --delete monday"),
            ("backtrack", " 5m"),
            ("backtrack", " --to 2026-12-24T08:30:00Z"),
            ("backtrack", " --snapshot monday"),
            ("clone", " copy"),
            ("clone", " --at 5m copy"),
        ] {
            let (cluster, parsed) = meaning(&format!("{command}{rest}"));
            assert_eq!(cluster, None, "{command}{rest}");
            let expected = (Some("shop".to_owned()), parsed);
            assert_eq!(meaning(&format!("{command} shop{rest}")), expected);
            assert_eq!(meaning(&format!("{command} -c shop{rest}")), expected);
        }
    }

    #[test]
    fn incomplete_or_contradictory_arguments_are_usage_errors() {
        for (line, expected) in [
            ("backtrack shop 5m -c orders", "two clusters, shop and orders"),
            ("backtrack shop", "\"shop\" must be a duration"),
            ("backtrack", "required"),
            ("backtrack shop 5m --snapshot monday", "cannot be used with"),
            ("snapshots shop monday", "--delete"),
            ("snapshots --delete", "required"),
            ("snapshots monday --delete -o json", "cannot be used with"),
        ] {
            let error = parse(line).expect_err(line);
            assert!(error.to_string().contains(expected), "{line}: {error}");
            assert_eq!(error.exit_code(), 2);
        }
    }

    #[test]
    fn released_names_are_aliases() {
        assert_eq!(meaning("break cut shop-0"), meaning("break partition shop-0"));
        assert_eq!(meaning("break mend"), meaning("break heal")); // released spelling
        for command in ["console", "report"] {
            let with = |option: &str| meaning(&format!("{command} {option} ops"));
            assert_eq!(with("--operator"), with("--operator-namespace"));
        }
    }
}
