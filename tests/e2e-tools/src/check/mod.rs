//! `e2e-check` runs clients against a real cluster, injects faults, and checks the clients' history.
//!
//! One seed determines the faults, their timing ([`faults`]) and each client's operations. The rest depends
//! on real timing, so a seed reproduces the faults but not the history. A run creates its tables, runs the
//! workload under faults ([`run`]), repairs the cluster, reads the final state, and checks it ([`report`],
//! [`consistency_checker`]).

mod args;
mod clients;
mod cluster;
mod connect;
mod context;
mod faults;
mod mysql_replica;
mod point_in_time;
mod progress;
mod random;
mod random_ddl;
mod report;
mod run;
mod tables;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use consistency_checker::list_append::{self, History};

pub use args::CheckArgs;
pub use cluster::ClusterError;

use args::{CheckTarget, ClusterMode, KubernetesArgs, PlaygroundArgs, PointInTimeRecoveryArgs, RunArgs};
use cluster::kubernetes::KubernetesCluster;
use cluster::playground::{PlaygroundCluster, PlaygroundOptions};
use cluster::sibling_binary;
use faults::FaultKind;
use run::Workloads;

/// An error that prevented the check from running.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// An operation on the cluster failed.
    #[error("cluster operation failed")]
    Cluster(#[source] ClusterError),
    /// A SQL statement failed while no fault was active.
    #[error("cannot {what}")]
    Database {
        /// The operation that failed.
        what: &'static str,
        /// The MySQL client's error.
        #[source]
        source: mysql::Error,
    },
    /// The instances still return different rows at the end of the run.
    #[error("the instances did not converge at the end of the run: {what}")]
    NotConverged {
        /// Description of the difference.
        what: String,
    },
    /// The target does not support a requested fault.
    #[error("cannot inject {fault}: {reason}")]
    UnsupportedFault {
        /// Name of the fault.
        fault: &'static str,
        /// Why the target does not support the fault.
        reason: &'static str,
    },
    /// A file could not be read or written.
    #[error("cannot access {path:?}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: std::io::Error,
    },
    /// A history file could not be parsed.
    #[error("{path:?} is not a history file written by e2e-check")]
    InvalidHistory {
        /// Path of the file.
        path: PathBuf,
        /// The JSON parser's error.
        #[source]
        source: serde_json::Error,
    },
}

/// Runs the selected check and returns the exit code.
pub fn main(arguments: &CheckArgs) -> ExitCode {
    let clean = match &arguments.target {
        CheckTarget::Playground(args) => playground(args),
        CheckTarget::Kubernetes(args) => kubernetes(args),
        CheckTarget::Restore(args) => point_in_time(args),
        CheckTarget::History { file } => history(file),
    };
    match clean {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            let mut text = format!("e2e-check: {error}");
            let mut source = std::error::Error::source(&error);
            while let Some(cause) = source {
                text += &format!(": {cause}");
                source = cause.source();
            }
            print_line(&text);
            ExitCode::from(2)
        }
    }
}

/// Prints a line. Write errors are ignored, because the reader may have closed the pipe.
fn print_line(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = writeln!(out, "{text}").and_then(|()| out.flush());
}

fn playground(args: &PlaygroundArgs) -> Result<bool, CheckError> {
    let node = match &args.node {
        Some(node) => node.clone(),
        None => sibling_binary("borealis-node").map_err(CheckError::Cluster)?,
    };
    // In a playground that the user started, inject disk loss only if the user selected that fault
    // explicitly.
    let possible = FaultKind::value_variants().iter().copied();
    let possible: Vec<FaultKind> =
        possible.filter(|kind| args.data_dir.is_none() || *kind != FaultKind::LoseDisk).collect();
    let kinds = selected_faults(&args.run, &possible);
    let playground = match &args.data_dir {
        Some(data) => PlaygroundCluster::attach(&node, data),
        None => PlaygroundCluster::start(&PlaygroundOptions {
            node,
            single_master: args.mode == ClusterMode::SingleMaster,
            row_locks: args.row_locks,
            instances: args.instances,
            storage_nodes: args.storage_nodes,
            cuttable: faults::needs_partitions(&kinds),
            cache_bytes: args.cache_bytes,
            keeps_archive: false,
            has_binary_log: args.mysql_home.is_some(),
        }),
    };
    let playground = playground.map_err(CheckError::Cluster)?;
    if faults::needs_partitions(&kinds) && !playground.supports_partitions() {
        let reason = "the playground was started without --partitionable; select other faults with --faults";
        return Err(CheckError::UnsupportedFault { fault: "a network partition", reason });
    }
    let mut clean = Ok(true);
    for workloads in Workloads::for_playground(args) {
        if matches!(clean, Ok(true)) {
            clean = run::run(&playground, &kinds, &args.run, workloads);
        }
    }
    if !matches!(clean, Ok(true)) {
        let logs = if args.keep { playground.logs() } else { playground.keep_logs() };
        print_line(&format!("process logs: {}", logs.display()));
        if args.keep {
            print_line(&format!(
                "left running: playground status --data-dir {}",
                playground.keep_running().display()
            ));
        }
    }
    clean
}

fn kubernetes(args: &KubernetesArgs) -> Result<bool, CheckError> {
    const POSSIBLE: [FaultKind; 7] = [
        FaultKind::KillInstance,
        FaultKind::StopInstance,
        FaultKind::KillStorage,
        FaultKind::StopStorage,
        FaultKind::Zone,
        FaultKind::Quorum,
        FaultKind::All,
    ];
    let kinds = selected_faults(&args.run, &POSSIBLE);
    if let Some(kind) = kinds.iter().find(|kind| !POSSIBLE.contains(kind)) {
        return Err(CheckError::UnsupportedFault {
            fault: kind.name(),
            reason: "only pod deletion is supported on Kubernetes",
        });
    }
    let cluster = KubernetesCluster::new(&args.at.namespace, &args.cluster, args.at.through)
        .map_err(CheckError::Cluster)?;
    run::run(&cluster, &kinds, &args.run, Workloads::TRANSACTIONS)
}

fn point_in_time(args: &PointInTimeRecoveryArgs) -> Result<bool, CheckError> {
    let seed = args.seed.unwrap_or_else(run::random_seed);
    if let Some(name) = &args.cluster {
        let cluster = KubernetesCluster::new(&args.at.namespace, name, args.at.through);
        return point_in_time::run(&cluster.map_err(CheckError::Cluster)?, seed, args.count);
    }
    let playground = PlaygroundCluster::start(&PlaygroundOptions {
        node: sibling_binary("borealis-node").map_err(CheckError::Cluster)?,
        single_master: args.mode == ClusterMode::SingleMaster,
        row_locks: None,
        instances: 2,
        storage_nodes: 3,
        cuttable: false,
        cache_bytes: None,
        keeps_archive: true,
        has_binary_log: false,
    });
    let playground =
        playground.and_then(PlaygroundCluster::wait_until_restorable).map_err(CheckError::Cluster)?;
    let clean = point_in_time::run(&playground, seed, args.count);
    if args.keep && !matches!(clean, Ok(true)) {
        print_line(&format!(
            "left running: playground status --data-dir {}",
            playground.keep_running().display()
        ));
    }
    clean
}

fn history(file: &Path) -> Result<bool, CheckError> {
    let path = || file.to_path_buf();
    let bytes = std::fs::read(file).map_err(|source| CheckError::File { path: path(), source })?;
    let history: History = serde_json::from_slice(&bytes)
        .map_err(|source| CheckError::InvalidHistory { path: path(), source })?;
    let anomalies = list_append::check(&history);
    anomalies.iter().for_each(|anomaly| print_line(&anomaly.to_string()));
    print_line(&format!("{} transactions, {} anomalies", history.transactions.len(), anomalies.len()));
    Ok(anomalies.is_empty())
}

fn selected_faults(args: &RunArgs, possible: &[FaultKind]) -> Vec<FaultKind> {
    match (args.no_faults, args.faults.is_empty()) {
        (true, _) => Vec::new(),
        (false, true) => possible.to_vec(),
        (false, false) => args.faults.clone(),
    }
}
