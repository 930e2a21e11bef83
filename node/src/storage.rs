//! The storage role: builds the configuration from the arguments, runs `node_storage` and publishes its
//! status.

use std::sync::Arc;
use std::time::Duration;

use node_api::{NodeStatus, ScrubStatus, StorageStatus, WriterSlotPosition, WriterSlotStatus};
use node_core::ids::{StorageId, StreamPosition, WriterSlot};
use node_core::wire::Membership;
use node_storage::{ScrubConfig, StorageConfig};
use tokio::sync::{mpsc, watch};

use crate::args::{StorageArgs, ordinal};
use crate::faults::FaultInjector;
use crate::http::BaseBackupApi;
use crate::metrics::{Metric, counter, disk_metrics, gauge};
use crate::role::{self, NodeRoleError, RoleHttpApi, hostname, stop_on_signals, to_cluster_mode};

/// Runs a storage node until it receives a signal. One thread handles the network; the accept log, the row
/// store and reads have their own threads.
pub(crate) async fn run(args: StorageArgs) -> Result<(), NodeRoleError> {
    let id = storage_node_id(&args)?;
    if args.peers.len() != usize::from(args.nodes) {
        let (given, nodes) = (args.peers.len(), args.nodes);
        let text =
            format!("--peers lists {given} storage nodes, but --nodes is {nodes}: list every storage node");
        return Err(NodeRoleError::Argument(text));
    }
    let common = args.common;
    let certificates = role::load_peer_certificates(&common.cluster, &common.peers)?;
    let zone = common.zone.clone().filter(|zone| !zone.is_empty());
    let config = StorageConfig {
        id: StorageId(id),
        listen: args.listen,
        zone: zone.clone().unwrap_or_default(),
        cluster: common.cluster.clone(),
        mode: to_cluster_mode(common.mode),
        peers: args.peers,
        data_dir: args.data_dir,
        scrub: ScrubConfig {
            initial_delay: args.scrub_first_seconds.map(Duration::from_secs),
            period: Duration::from_secs(args.scrub_period_seconds),
            bytes_per_second: args.scrub_bytes_per_second,
        },
        certificates: certificates.clone(),
    };
    let name = format!("{}-storage-{id}", common.cluster);
    let between_nodes = role::peer_tls_mode(certificates.as_ref());
    let identity = StorageStatus { name, id, zone, between_nodes, ..StorageStatus::default() };
    let (status_in, status) = watch::channel(None);
    let collect_metrics = {
        let (status, data_dir) = (status.clone(), config.data_dir.clone());
        Arc::new(move || {
            let mut metrics = status.borrow().as_ref().map_or_else(Vec::new, storage_metrics);
            metrics.extend(disk_metrics(&data_dir));
            metrics
        })
    };
    let stop = stop_on_signals()?;
    let addresses = (common.http, config.listen);
    let injector = FaultInjector::resume(NodeStatus::Storage(identity.clone()), addresses, &stop).await?;
    if stop.is_cancelled() {
        return Ok(());
    }
    let (backup_requests, backup_request_receiver) = mpsc::unbounded_channel();
    let base_backups = args.snapshots.map(|dir| BaseBackupApi { dir, requests: backup_requests });
    let work = node_storage::run(config, stop, status_in, backup_request_receiver);
    let convert_report = move |now: &Option<_>| to_node_status(&identity, now.as_ref());
    role::serve(
        common,
        status,
        convert_report,
        collect_metrics,
        (certificates, RoleHttpApi::Storage(base_backups)),
        injector,
        work,
    )
    .await
}

fn storage_node_id(args: &StorageArgs) -> Result<u8, NodeRoleError> {
    if let Some(id) = args.id {
        return Ok(id);
    }
    let host = hostname()?;
    let parsed = ordinal(&host).and_then(|parsed| u8::try_from(parsed).ok());
    parsed.ok_or_else(|| {
        NodeRoleError::Argument(format!("the host name {host} does not end in a number; use --id"))
    })
}

fn to_node_status(identity: &StorageStatus, now: Option<&node_storage::StorageStatus>) -> NodeStatus {
    let Some(now) = now else { return NodeStatus::Storage(identity.clone()) };
    let member = matches!(now.membership, Membership::Member(_));
    let writer_slots = now.writer_slots.iter().map(|info| WriterSlotStatus {
        seat: info.writer_slot.0,
        epoch: info.epoch.0,
        run: format!("{:016x}", info.incarnation.0),
        active: now
            .instances
            .iter()
            .any(|instance| instance.incarnation == info.incarnation && instance.connected),
    });
    let (counters, scrub) = (&now.counters, &now.scrub);
    NodeStatus::Storage(StorageStatus {
        membership: if member { 1 + now.generation } else { 0 },
        voting: now.is_ready(),
        settled: member,
        ready: now.is_ready(),
        seats: writer_slots.collect(),
        ordered: Some(now.ordered.iter().map(to_api_position).collect()),
        peers: u8::try_from(now.peers_connected).unwrap_or(u8::MAX),
        refusing: now.refusing.clone(),
        set_aside: now.quarantined.clone(),
        scrub: ScrubStatus {
            stage: scrub.stage.unwrap_or("waiting").to_owned(),
            passes: counters.scrub_passes,
            bytes: counters.scrub_bytes,
            damaged: counters.scrub_log_damaged + counters.scrub_tables_damaged + counters.scrub_ranges_wrong,
            rows_repaired: counters.scrub_rows_repaired,
            last_finding: scrub.last_finding.clone(),
        },
        ..identity.clone()
    })
}

fn to_api_position((writer_slot, at): (WriterSlot, StreamPosition)) -> WriterSlotPosition {
    WriterSlotPosition { seat: writer_slot.0, epoch: at.epoch.0, seq: at.seq.0 }
}

fn storage_metrics(status: &node_storage::StorageStatus) -> Vec<Metric> {
    let gauge = |name, help, value: u64| gauge(name, help, value as f64);
    let counters = status.counters.list().into_iter().map(|(name, help, value)| counter(name, help, value));
    let gauges = [
        gauge(
            "rows_waiting",
            "Whether the storage node's writes of table data are waiting for disk space (1) or not (0)",
            u64::from(status.rows_waiting),
        ),
        gauge(
            "rows_purging",
            "Whether purging of deleted rows is enabled (1) or not (0)",
            u64::from(status.purging),
        ),
        gauge(
            "rows_set_aside",
            "Committed rows and index entries that the storage node skipped (quarantined) because it cannot store them",
            status.quarantined.len() as u64,
        ),
        gauge(
            "undecided",
            "Transactions on this storage node that are waiting to be committed or aborted",
            status.undecided as u64,
        ),
        gauge(
            "requests_queued",
            "Requests waiting in the storage node's main queue",
            status.requests_queued as u64,
        ),
        gauge(
            "rows_queued",
            "Finished transactions and other tasks waiting to be applied to the storage node's table data",
            status.rows_queued as u64,
        ),
        gauge(
            "log_disk_bytes",
            "Disk space used by the storage node's write-ahead log (accept log), in bytes",
            status.log_bytes,
        ),
        gauge(
            "record_disk_bytes",
            "Disk space used by the data files of large transactions, in bytes",
            status.bulk_payload_bytes,
        ),
    ];
    counters.chain(gauges).collect()
}
