//! The plugin's command line.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use crds::target_time::TargetTime;

use super::blue_green::BlueGreenCommand;
use super::faults::FaultCommand;
use super::{port_forward, test, verify, watch};

const EXAMPLES: &str = "\
Examples:
  kubectl aurora status                 Show the status of all clusters in the namespace
  kubectl aurora connect                Open a MySQL prompt on the writer
  kubectl aurora port-forward           Forward local ports to the endpoints, also across failovers
  kubectl aurora watch                  Write rows, and show each error and gap during a failover
  kubectl aurora test -- ./traffic.sh   Test the application with faults and races while it gets traffic
  kubectl aurora console                Print the URL of the cluster's web console
  kubectl aurora break kill             Kill the writer to cause a failover
  kubectl aurora failover shop-2        Make shop-2 the writer in a planned failover
  kubectl aurora snapshot monday        Take a snapshot named monday
  kubectl aurora verify shop            Check that the backups of cluster shop can be restored
  kubectl aurora upgrade                Upgrade to the operator's image with a rolling update
  kubectl aurora replace shop-storage-3 Rebuild a storage node that lost its host or disk
  kubectl aurora report                 Collect diagnostics for a bug report

Every command accepts the cluster's name as its first argument or with --cluster. You can omit the name if \
the namespace has only one cluster, or if you name an instance or storage node.";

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
    /// How long to wait for an operation to finish, such as 90s or 2h. 0 waits without limit.
    #[arg(long, global = true, value_name = "DURATION", default_value = "30m", value_parser = parse_duration)]
    pub(super) timeout: Duration,
}

#[derive(Debug, Subcommand)]
pub(super) enum PluginCommand {
    /// Show the health, writer, endpoints, instances and storage nodes of clusters. Exits with code 2 if a
    /// cluster is not ready.
    #[command(override_usage = "kubectl aurora status [OPTIONS] [CLUSTER]")]
    Status {
        /// Name of the cluster, as an alternative to --cluster.
        #[arg(hide = true)]
        name: Option<String>,
        /// Output format.
        #[arg(short, long, value_name = "FORMAT", default_value = "table")]
        output: OutputFormat,
    },
    /// Insert rows continuously, show each error and each gap, and finally check that no acknowledged row was
    /// lost.
    ///
    /// The command writes through the cluster endpoint, or through the instance endpoints in multi-master mode.
    /// The rows go into a new table in the cluster's default database. The table is dropped after a successful
    /// check. The exit code is 1 if a row was lost or the rows could not be checked.
    #[command(override_usage = "kubectl aurora watch [OPTIONS] [CLUSTER] [INSTANCE]...")]
    Watch(watch::WatchArgs),
    /// Run an application that uses the cluster through Aurora's failures and through races, and report what it does
    /// wrong.
    ///
    /// The cluster needs the parameter borealis_application_tests. The command sends traffic to the application, and
    /// --timeout limits each of its runs. Exit codes: 0 if no scenario fails, 1 if one does, 2 if nothing could be
    /// judged, 3 if scenarios or writing requests are left untested, 130 if interrupted.
    #[command(override_usage = "kubectl aurora test [OPTIONS] [CLUSTER] [-- <COMMAND>...]")]
    Test(Box<test::TestArgs>),
    /// Forward local ports to a cluster's endpoints. New connections follow each endpoint through failovers and
    /// pod restarts.
    #[command(override_usage = "kubectl aurora port-forward [OPTIONS] [CLUSTER] [ENDPOINT]...")]
    PortForward(port_forward::PortForwardArgs),
    /// Promote a replica to writer in a planned failover, and report how long it took.
    #[command(override_usage = "kubectl aurora failover [OPTIONS] [CLUSTER] [INSTANCE]")]
    Failover {
        /// Instance to promote, such as shop-2. Defaults to the replica with the best promotion tier.
        instance: Option<String>,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "INSTANCE")]
        second: Option<String>,
    },
    /// Rewind a cluster in place to an earlier time or a snapshot.
    ///
    /// Open connections are closed; the endpoints and the password do not change. A backtrack is reversible:
    /// you can backtrack again to a later time.
    #[command(
        override_usage = "kubectl aurora backtrack [OPTIONS] [CLUSTER] <AGO|--to TIME|--snapshot NAME>"
    )]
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
    #[command(override_usage = "kubectl aurora clone [OPTIONS] [CLUSTER] <NAME>")]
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
    #[command(override_usage = "kubectl aurora snapshot [OPTIONS] [CLUSTER] <NAME>")]
    Snapshot {
        /// Name for the snapshot: up to 63 letters, digits, dots, hyphens and underscores.
        name: String,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "NAME")]
        second: Option<String>,
    },
    /// List a cluster's snapshots, or delete one.
    #[command(override_usage = "kubectl aurora snapshots [OPTIONS] [CLUSTER] [NAME --delete]")]
    Snapshots {
        /// Name of the snapshot to delete with --delete.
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
    #[command(override_usage = "kubectl aurora verify [OPTIONS] [CLUSTER]")]
    Verify(verify::VerifyArgs),
    /// List what an upgrade to version 8.4 would refuse or break. Exits with code 1 if it would be refused.
    #[command(override_usage = "kubectl aurora upgrade-check [OPTIONS] [CLUSTER]")]
    UpgradeCheck {
        /// Name of the cluster, as an alternative to --cluster.
        #[arg(hide = true)]
        name: Option<String>,
        /// Output format.
        #[arg(short, long, value_name = "FORMAT", default_value = "table")]
        output: OutputFormat,
    },
    /// Test a change on a copy that follows the cluster, and then switch over to that copy.
    #[command(subcommand)]
    BlueGreen(BlueGreenCommand),
    /// Upgrade a cluster to another image with a rolling update, and show the progress.
    #[command(override_usage = "kubectl aurora upgrade [OPTIONS] [CLUSTER]")]
    Upgrade {
        /// Name of the cluster, as an alternative to --cluster.
        #[arg(hide = true)]
        name: Option<String>,
        /// Container image to upgrade to. Defaults to the operator's own image.
        #[arg(long)]
        image: Option<String>,
    },
    /// Rebuild a storage node on a new volume after its Kubernetes node or disk was lost. Requires a quorum
    /// of other healthy storage nodes.
    #[command(override_usage = "kubectl aurora replace [OPTIONS] [CLUSTER] <NODE>")]
    Replace {
        /// Storage node to replace, such as shop-storage-3.
        node: String,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "NODE")]
        second: Option<String>,
    },
    /// Open a MySQL prompt through a port-forward. Requires the `mysql` client.
    #[command(override_usage = "kubectl aurora connect [OPTIONS] [CLUSTER] [INSTANCE] [-- <ARGUMENTS>...]")]
    Connect {
        /// Instance to connect to, such as shop-1. Defaults to the writer.
        instance: Option<String>,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "INSTANCE")]
        second: Option<String>,
        /// Arguments to pass to `mysql`, such as -e 'SELECT 1'.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Inject a fault to test how the cluster and your application respond.
    #[command(subcommand)]
    Break(FaultCommand),
    /// Simulate Aurora's DNS delay, replica lag, failover time and connection limit. With no arguments, show
    /// the current settings.
    #[command(override_usage = "kubectl aurora realism [OPTIONS] [CLUSTER] [SETTING]...")]
    Realism {
        /// `aurora` for the preset, `off`, or FIELD=VALUE pairs of spec.realism, such as
        /// staleEndpointSeconds=10.
        #[arg(value_name = "SETTING")]
        settings: Vec<String>,
    },
    /// Port-forward to the cluster's web console and print its URL.
    #[command(override_usage = "kubectl aurora console [OPTIONS] [CLUSTER]")]
    Console {
        /// Name of the cluster, as an alternative to --cluster.
        #[arg(hide = true)]
        name: Option<String>,
        /// Local port to listen on. 0 selects a free port.
        #[arg(long, default_value_t = 0)]
        port: u16,
        /// Namespace in which the operator is installed.
        #[arg(long = "operator-namespace", value_name = "NAMESPACE", default_value = "borealis-system")]
        operator: String,
    },
    /// Collect objects, events, logs, node status and metrics for a bug report. Secrets are not read.
    #[command(override_usage = "kubectl aurora report [OPTIONS] [CLUSTER]")]
    Report {
        /// Name of the cluster, as an alternative to --cluster.
        #[arg(hide = true)]
        name: Option<String>,
        /// Path of the archive to write. Defaults to borealis-CLUSTER.tar.gz.
        #[arg(short, long)]
        output: Option<String>,
        /// Namespace in which the operator is installed.
        #[arg(long = "operator-namespace", value_name = "NAMESPACE", default_value = "borealis-system")]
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
    /// `options.cluster`. If only the existing clusters can tell whether that argument is a cluster's name, as
    /// in `failover shop-2`, the argument stays for the command to resolve.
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
            | PluginCommand::Upgrade { name, .. }
            | PluginCommand::UpgradeCheck { name, .. }
            | PluginCommand::Console { name, .. }
            | PluginCommand::Report { name, .. }
            | PluginCommand::Verify(verify::VerifyArgs { name, .. })
            | PluginCommand::Snapshots { name, delete: false, .. } => name.take(),
            PluginCommand::Test(args) => args.name.take(),
            PluginCommand::BlueGreen(command) => command.take_cluster_argument(),
            PluginCommand::Clone { name, second, .. }
            | PluginCommand::Snapshot { name, second }
            | PluginCommand::Replace { node: name, second }
            | PluginCommand::Failover { instance: Some(name), second }
            | PluginCommand::Connect { instance: Some(name), second, .. }
            | PluginCommand::Break(
                FaultCommand::Delete { pod: Some(name), second }
                | FaultCommand::Kill { pod: Some(name), second }
                | FaultCommand::Partition { pod: Some(name), second }
                | FaultCommand::Zone { zone: name, second }
                | FaultCommand::LoseDisk { node: name, second },
            )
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

/// Parses a duration such as `90s` or `1h30m`.
pub(super) fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    match text.parse() {
        Ok(TargetTime::Ago(duration)) => Ok(duration),
        _ if text == "0" => Ok(Duration::ZERO),
        _ => Err("must be a duration with a unit, such as 90s, 5m or 1h30m"),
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
            ("upgrade", " --image borealis:2"),
            ("console", ""),
            ("report", " -o report.tar.gz"),
            ("replace", " shop-storage-3"),
            ("failover", " shop-1"),
            ("connect", " shop-1 -- -e status"),
            ("break delete", " shop-1"),
            ("break kill", " shop-1"),
            ("break partition", " shop-1"),
            ("break zone", " zone-1"),
            ("break lose-disk", " shop-storage-3"),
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
            ("status --timeout 30", "a duration with a unit"),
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
    fn cut_is_an_alias_of_partition() {
        assert_eq!(meaning("break cut shop-0"), meaning("break partition shop-0"));
    }
}
