//! `borealis-node fault`, which the kubectl plugin runs in a pod. It changes the fault file, and waits until the node
//! has applied the change.

use std::io::Write;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use clap::Subcommand;
use node_api::client::NodeClient;
use node_api::fault_command::parse_fault_duration;
use node_api::{FAULT_FILE_VARIABLE, Fault, FaultKind};
use tokio::time::{interval, timeout};

use super::fault_file;
use crate::role::NodeRoleError;

const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Subcommand)]
pub(crate) enum FaultArgs {
    /// Fail unless a fault can be started here.
    Check,
    /// Start a fault, which replaces any other.
    Start {
        /// keep-down, freeze, isolate, isolate-inbound or isolate-outbound.
        kind: FaultKind,
        /// How long the fault lasts, such as 30s.
        #[arg(value_parser = parse_fault_duration)]
        duration: Duration,
    },
    /// End the fault and print its kind, if there is one.
    End,
}

pub(crate) async fn run(args: FaultArgs) -> Result<(), NodeRoleError> {
    let file = fault_file().ok_or_else(|| {
        NodeRoleError::Argument(format!("this command must run in a pod, or with {FAULT_FILE_VARIABLE}"))
    })?;
    match args {
        FaultArgs::Check => Ok(()),
        FaultArgs::Start { kind, duration } => {
            let (previous, fault) = (Fault::read(&file), Some(Fault::starting_now(kind, duration)));
            write(&file, fault)?;
            let applied = wait_until_applied(fault, CONFIRMATION_TIMEOUT.min(duration)).await;
            applied.or_else(|error| write(&file, previous).and(Err(error)))
        }
        FaultArgs::End => {
            let Some(fault) = Fault::read(&file) else { return Ok(()) };
            write(&file, None)?;
            let _ = writeln!(std::io::stdout(), "{}", fault.kind);
            wait_until_applied(None, CONFIRMATION_TIMEOUT).await
        }
    }
}

fn write(file: &Path, fault: Option<Fault>) -> Result<(), NodeRoleError> {
    node_atomic_file::write(file, Fault::file_contents(fault))
        .map_err(|source| NodeRoleError::System { action: "write the fault file", source })
}

async fn wait_until_applied(fault: Option<Fault>, limit: Duration) -> Result<(), NodeRoleError> {
    let (node, mut retries) = (NodeClient::for_pod(Ipv4Addr::LOCALHOST.into()), interval(RETRY_INTERVAL));
    let applied = async {
        // The HTTP server restarts when a node goes down and when it comes back.
        loop {
            retries.tick().await;
            let Ok(mut statuses) = node.watch_status().await else { continue };
            while let Ok(Some(status)) = statuses.next().await {
                if status.fault() == fault {
                    return;
                }
            }
        }
    };
    timeout(limit, applied).await.map_err(|elapsed| NodeRoleError::System {
        action: "get the node's confirmation",
        source: elapsed.into(),
    })
}
