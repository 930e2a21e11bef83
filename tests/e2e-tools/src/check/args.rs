//! The command line of `e2e-check`.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use super::cluster::kubernetes::ServiceAccess;
use super::faults::FaultKind;

/// Inject random faults into a cluster under load, and check that what the clients saw is consistent.
///
/// Clients run transactions, take named locks, increment a hot row, work on a job queue and change the schema
/// while processes are killed, stopped, paused and partitioned. At the end the cluster is repaired and the
/// history is checked: no acknowledged write may be lost, no rejected write may exist, and reads must meet
/// the documented consistency guarantees. The exit code is 0 on success, and 2 if the check could not be run.
/// The exit code is 1 if there is an anomaly, the cluster does not recover, or a workload makes no progress.
#[derive(Debug, Parser)]
#[command(name = "e2e-check", version)]
pub struct CheckArgs {
    #[command(subcommand)]
    pub(crate) target: CheckTarget,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CheckTarget {
    /// Check a playground cluster, either a new one or one that is already running.
    Playground(PlaygroundArgs),
    /// Check a cluster on Kubernetes through kubectl. Faults are limited to deleting pods.
    Kubernetes(KubernetesArgs),
    /// Check point-in-time recovery: restore and backtrack a busy cluster to random times, and verify the
    /// data.
    Restore(PointInTimeRecoveryArgs),
    /// Check a list-append history that an earlier run has saved.
    History {
        /// Path of the history file.
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
}

/// Options shared by the fault injection checks.
#[derive(Args, Clone, Debug)]
pub(crate) struct RunArgs {
    /// Duration of the workload and the fault injection, in seconds.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) seconds: u64,
    /// Random seed for the faults and the workload. By default, a seed is generated and printed.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Comma-separated fault types to inject. By default, all types that the target supports.
    #[arg(long, value_enum, value_delimiter = ',', conflicts_with = "no_faults")]
    pub(crate) faults: Vec<FaultKind>,
    /// Run the workload without injecting faults.
    #[arg(long)]
    pub(crate) no_faults: bool,
    /// Number of list-append clients. Most other workloads grow with this number.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub(crate) clients: u32,
    /// Pause of each client between two transactions, in milliseconds.
    #[arg(long, default_value_t = 4)]
    pub(crate) pace_ms: u64,
    /// How long to wait for the cluster to recover after the last fault, in seconds.
    #[arg(long, default_value_t = 90)]
    pub(crate) recovery_timeout: u64,
    /// File to save the list-append history to. By default, it is saved to a temporary file only if there is
    /// an anomaly.
    #[arg(long, value_name = "FILE")]
    pub(crate) history: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct PlaygroundArgs {
    #[command(flatten)]
    pub(crate) run: RunArgs,
    /// Cluster mode of the new playground.
    #[arg(long, value_enum, default_value_t = ClusterMode::SingleMaster)]
    pub(crate) mode: ClusterMode,
    /// Value of the cluster parameter borealis_row_locks in the new playground.
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) row_locks: Option<RowLockScope>,
    /// Number of instances of the new playground.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub(crate) instances: u16,
    /// Number of storage nodes of the new playground: 3 or 6.
    #[arg(long, default_value_t = 6)]
    pub(crate) storage_nodes: u8,
    /// Size of each instance's row cache, in bytes.
    #[arg(long)]
    pub(crate) cache_bytes: Option<u64>,
    /// Path of the borealis-node binary. By default, the one in the same directory as e2e-check.
    #[arg(long, value_name = "FILE")]
    pub(crate) node: Option<PathBuf>,
    /// Check the playground running in this directory instead of starting one. Its check_* tables are
    /// recreated.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["mode", "row_locks", "instances", "storage_nodes", "cache_bytes"])]
    pub(crate) data_dir: Option<PathBuf>,
    /// Keep the playground running, and keep its directory, if there is an anomaly.
    #[arg(long)]
    pub(crate) keep: bool,
    /// Run only these workloads. By default, both run: together, or for 300 seconds or more one after the other.
    #[arg(long, value_enum)]
    pub(crate) workload: Option<WorkloadGroup>,
    /// Turn the binary log on, and attach the MySQL 8.0 in DIR/bin/mysqld as a replica of the random DDL workload.
    #[arg(long, value_name = "DIR", conflicts_with = "data_dir")]
    pub(crate) mysql_home: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum WorkloadGroup {
    /// Transactions, locks and queues, with occasional schema changes.
    Transactions,
    /// Concurrent random schema changes, beside writes.
    RandomDdl,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ClusterMode {
    /// One writer and any number of read replicas.
    SingleMaster,
    /// Every instance accepts writes.
    MultiMaster,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "UPPER")]
pub(crate) enum RowLockScope {
    /// A row lock blocks only sessions on the same instance.
    Instance,
    /// A row lock blocks sessions on every instance.
    Cluster,
}

#[derive(Args, Debug)]
pub(crate) struct KubernetesArgs {
    #[command(flatten)]
    pub(crate) run: RunArgs,
    /// Name of the AuroraCluster, which must be Ready. Its check_* tables are recreated.
    #[arg(long)]
    pub(crate) cluster: String,
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
}

/// Options for reaching a cluster on Kubernetes.
#[derive(Args, Debug)]
pub(crate) struct ClusterArgs {
    /// Namespace of the cluster.
    #[arg(short, long, default_value = "default")]
    pub(crate) namespace: String,
    /// How to connect to the cluster's Services from this host.
    #[arg(long, value_enum, default_value_t = ServiceAccess::Nodeport)]
    pub(crate) through: ServiceAccess,
}

#[derive(Args, Debug)]
pub(crate) struct PointInTimeRecoveryArgs {
    /// Name of an AuroraCluster that is Ready and has a backtrackWindow. Everything written to it during the
    /// check is undone. By default, a playground is started.
    #[arg(long)]
    pub(crate) cluster: Option<String>,
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    /// Cluster mode of the new playground.
    #[arg(long, value_enum, default_value_t = ClusterMode::SingleMaster, conflicts_with = "cluster")]
    pub(crate) mode: ClusterMode,
    /// Keep the playground running, and keep its directory, if there is an anomaly.
    #[arg(long, conflicts_with = "cluster")]
    pub(crate) keep: bool,
    /// Number of points in time to check.
    #[arg(long, default_value_t = 10)]
    pub(crate) count: u32,
    /// Random seed that selects the points in time. By default, a seed is generated and printed.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_is_well_formed() {
        CheckArgs::command().debug_assert();
    }
}
