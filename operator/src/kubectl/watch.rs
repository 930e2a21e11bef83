//! The `watch` command: inserts rows as an application would, reports each error and each gap between
//! acknowledged writes, and finally checks that no acknowledged row was lost.
//!
//! The client uses a new ID after an error, so each ID has one outcome: acknowledged or not.

mod client;
mod endpoints;
mod write_log;

use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use crds::cluster::{AuroraCluster, ClusterMode};
use crds::names::ClusterName;
use mysql::prelude::Queryable;

use super::args::parse_duration;
use super::client::{Kubectl, print_error, print_line};
use super::cluster::{
    cluster_name, find_writer, instance_names, read_credentials, require_instance, resolve_with_arguments,
    resume_if_auto_paused,
};
use super::error::PluginError;
use super::interrupts::Interrupts;
pub(crate) use client::ClientError;
use client::WatchClient;
use endpoints::{LocalEndpoint, open_endpoints};
use write_log::WriteLog;

/// The minimum time from the start of one attempt to the start of the next.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
const LIVE_LINE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
pub(super) struct WatchArgs {
    /// Instances to write through, in multi-master mode. The client moves to the next instance after an error.
    /// Defaults to all instances.
    #[arg(value_name = "INSTANCE")]
    instances: Vec<String>,
    /// Stop after this time, such as 30s or 5m. By default, the command runs until you press Ctrl-C.
    #[arg(long, value_parser = parse_duration)]
    duration: Option<Duration>,
    /// Always connect through `kubectl port-forward`. By default, the command first tries each endpoint's node port
    /// on 127.0.0.1, and its cluster IP.
    #[arg(long)]
    port_forward: bool,
}

pub(super) fn watch(
    kubectl: &Kubectl,
    selected: Option<&str>,
    args: &WatchArgs,
) -> Result<ExitCode, PluginError> {
    let (cluster, instances) = resolve_with_arguments(kubectl, selected, &args.instances)?;
    let services = write_services(&cluster, instances)?;
    let cluster = resume_if_auto_paused(kubectl, cluster)?;
    find_writer(&cluster)?;
    let credentials = read_credentials(kubectl, &cluster)?;
    let interrupts = Interrupts::listen(kubectl)?;
    let opening = open_endpoints(kubectl, cluster_name(&cluster), &services, &credentials, args.port_forward);
    let Some(endpoints) = kubectl.block_on(interrupts.run_until_first(opening)).transpose()? else {
        return Ok(ExitCode::FAILURE);
    };
    if endpoints.iter().any(LocalEndpoint::is_tunneled) {
        print_error("Connecting through kubectl port-forward, so the gaps can differ from an application's.");
    }
    let database = cluster.spec.database.clone();
    let mut client = WatchClient { credentials, database, mode: cluster.spec.mode, endpoints };
    let table = format!("borealis_watch_{:08x}", getrandom::u32().unwrap_or_else(|_| std::process::id()));
    let create = format!("CREATE TABLE IF NOT EXISTS {table} (id BIGINT PRIMARY KEY)");
    client
        .run_on_any_writer(|connection| connection.query_drop(&create))
        .map_err(|cause| PluginError::WatchSetup { table: table.clone(), cause })?;
    print_line(&format!(
        "Inserting rows into {}.{table} through {}. Press Ctrl-C to stop.",
        client.database,
        services.join(", ")
    ));

    let started_at = Instant::now();
    let should_stop =
        || interrupts.count() > 0 || args.duration.is_some_and(|limit| started_at.elapsed() >= limit);
    let log = insert_rows(kubectl, &mut client, &table, should_stop);
    print_line(&format!("\n{}", log.summary(started_at.elapsed())));

    let lost = find_lost_rows(kubectl, &mut client, &table, log.acknowledged(), &interrupts)?;
    print_line(&format!("Lost rows: {}", lost.len()));
    if let Some(&first) = lost.first() {
        return Err(PluginError::RowsLost { table, first });
    }
    let drop_table = format!("DROP TABLE IF EXISTS {table}");
    if let Err(cause) = client.run_on_any_writer(|connection| connection.query_drop(&drop_table)) {
        print_error(&format!("warning: failed to drop the table {table}: {cause}"));
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the Services to write through, in the order in which the client tries them.
fn write_services(cluster: &AuroraCluster, instances: &[String]) -> Result<Vec<String>, PluginError> {
    instances.iter().try_for_each(|instance| require_instance(cluster, instance))?;
    let name = cluster_name(cluster);
    match (cluster.spec.mode, instances) {
        (ClusterMode::MultiMaster, []) => Ok(instance_names(cluster)),
        (ClusterMode::MultiMaster, _) => Ok(instances.to_vec()),
        (ClusterMode::SingleMaster, []) => {
            Ok(ClusterName::new(name).iter().map(ClusterName::cluster_endpoint).collect())
        }
        (ClusterMode::SingleMaster, _) => {
            Err(PluginError::SingleMasterInstances { cluster: name.to_owned() })
        }
    }
}

/// Inserts one row at a time until `should_stop` returns true, and prints what happens.
fn insert_rows(
    kubectl: &Kubectl,
    client: &mut WatchClient,
    table: &str,
    should_stop: impl Fn() -> bool,
) -> WriteLog {
    let (started_at, mut log, mut session) = (Instant::now(), WriteLog::default(), None);
    let mut live_line = LiveLine { is_terminal: io::stdout().is_terminal(), drawn_at: started_at };
    for id in 1.. {
        let (attempted_at, was_connected) = (Instant::now(), session.is_some());
        let result = client.insert(&mut session, table, id);
        let now = result.as_ref().map_or_else(|_| Instant::now(), |write| write.acknowledged_at) - started_at;
        // A pause before the first reconnection would count toward the gap. A tunnel still needs it, so that Ctrl-C is
        // noticed before the error that it causes is reported.
        if result.is_ok() || !was_connected || client.endpoints.iter().any(LocalEndpoint::is_tunneled) {
            kubectl.sleep(WRITE_INTERVAL.saturating_sub(attempted_at.elapsed()));
        }
        let is_last = should_stop();
        let event = match result {
            Ok(write) => log.record_write(id, &write.instance, now),
            // Ctrl-C also stops the kubectl processes, so the last error says nothing about the cluster.
            Err(_) if is_last => None,
            Err(message) => log.record_error(message),
        };
        if let Some(event) = event {
            live_line.erase();
            print_line(&format!("{:>7.1} s  {event}", now.as_secs_f64()));
        }
        if is_last {
            break;
        }
        live_line.draw(|| format!("{:>7.1} s  {}", now.as_secs_f64(), log.current_state(now)));
    }
    live_line.erase();
    log
}

/// Returns the acknowledged IDs that are not in the table. Waits for a writer until the command's timeout expires
/// or the user presses Ctrl-C.
fn find_lost_rows(
    kubectl: &Kubectl,
    client: &mut WatchClient,
    table: &str,
    acknowledged: &[u64],
    interrupts: &Interrupts,
) -> Result<BTreeSet<u64>, PluginError> {
    let (started_at, earlier_interrupts) = (Instant::now(), interrupts.count());
    let mut is_waiting = false;
    loop {
        let stored =
            client.run_on_any_writer(|connection| connection.query(format!("SELECT id FROM {table}")));
        let cause = match stored {
            Ok(stored) => return Ok(missing_ids(acknowledged, &stored)),
            Err(cause) => cause,
        };
        if cause.is_missing_table
            || started_at.elapsed() >= kubectl.timeout
            || interrupts.count() > earlier_interrupts
        {
            return Err(PluginError::WatchCheck { table: table.to_owned(), cause });
        }
        if !std::mem::replace(&mut is_waiting, true) {
            print_error(&format!(
                "Waiting for a writer to check the rows ({cause}). Press Ctrl-C to skip the check."
            ));
        }
        kubectl.sleep(Duration::from_millis(250));
    }
}

fn missing_ids(acknowledged: &[u64], stored: &[u64]) -> BTreeSet<u64> {
    let stored: BTreeSet<&u64> = stored.iter().collect();
    acknowledged.iter().filter(|id| !stored.contains(id)).copied().collect()
}

/// The last line of a terminal, which is redrawn in place. The line is omitted if stdout is not a terminal.
struct LiveLine {
    is_terminal: bool,
    drawn_at: Instant,
}

impl LiveLine {
    fn draw(&mut self, text: impl FnOnce() -> String) {
        if self.drawn_at.elapsed() >= LIVE_LINE_INTERVAL {
            self.drawn_at = Instant::now();
            self.replace(&text());
        }
    }

    fn erase(&self) {
        self.replace("");
    }

    fn replace(&self, text: &str) {
        if self.is_terminal {
            // Line wrapping is switched off for the text, because only one row of the terminal is erased.
            let _ =
                write!(io::stdout(), "\r\x1b[K\x1b[?7l{text}\x1b[?7h").and_then(|()| io::stdout().flush());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_acknowledged_rows_can_be_lost() {
        assert_eq!(missing_ids(&[1, 2, 4], &[4, 3, 2, 1]), BTreeSet::new());
        assert_eq!(missing_ids(&[1, 2, 4], &[1, 3, 5]), BTreeSet::from([2, 4]));
    }
}
