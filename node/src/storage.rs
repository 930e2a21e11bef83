//! The storage role: arguments in, `node_storage` runs, its status out.

use std::sync::Arc;
use std::time::Duration;

use crds::node_api::{NodeStatus, ScrubStatus, SeatPosition, SeatStatus, StorageStatus};
use node_core::ids::{Position, Seat, StorageId};
use node_core::wire::Membership;
use node_storage::{ScrubConfig, StorageConfig};
use tokio::sync::{mpsc, watch};

use crate::args::{StorageArgs, ordinal};
use crate::http::Seeds;
use crate::metrics::{Figure, counter, gauge};
use crate::role::{self, Asked, RoleError, hostname, stop_on_signals, volume_mode};

/// Runs a storage node until a signal. One thread moves the messages; the log, the rows and the reads have threads of
/// their own.
pub(crate) async fn run(args: StorageArgs) -> Result<(), RoleError> {
    let id = number(&args)?;
    if args.peers.len() != usize::from(args.nodes) {
        let (given, nodes) = (args.peers.len(), args.nodes);
        let text =
            format!("--peers names {given} storage nodes, and --nodes is {nodes}: name every one of them");
        return Err(RoleError::Argument(text));
    }
    let common = args.common;
    let certificates = role::certificates(&common.cluster, &common.peers)?;
    let zone = common.zone.clone().filter(|zone| !zone.is_empty());
    let config = StorageConfig {
        id: StorageId(id),
        listen: args.listen,
        zone: zone.clone().unwrap_or_default(),
        cluster: common.cluster.clone(),
        mode: volume_mode(common.mode),
        peers: args.peers,
        data_dir: args.data_dir,
        scrub: ScrubConfig {
            first: Duration::from_secs(args.scrub_first_seconds),
            period: Duration::from_secs(args.scrub_period_seconds),
            bytes_per_second: args.scrub_bytes_per_second,
        },
        certificates: certificates.clone(),
    };
    let name = format!("{}-storage-{id}", common.cluster);
    let between_nodes = role::between_nodes(certificates.as_ref());
    let identity = StorageStatus { name, id, zone, between_nodes, ..StorageStatus::default() };
    let (status_in, status) = watch::channel(None);
    let figures = {
        let status = status.clone();
        Arc::new(move || status.borrow().as_ref().map_or_else(Vec::new, figures))
    };
    let stop = stop_on_signals()?;
    let (orders, ordered) = mpsc::unbounded_channel();
    let seeds = args.snapshots.map(|dir| Seeds { dir, orders });
    let work = node_storage::run(config, stop, status_in, ordered);
    let translate = move |now: &Option<_>| translate(&identity, now.as_ref());
    role::serve(common, status, translate, figures, (certificates, Asked::Storage(seeds)), work).await
}

fn number(args: &StorageArgs) -> Result<u8, RoleError> {
    if let Some(id) = args.id {
        return Ok(id);
    }
    let host = hostname()?;
    let number = ordinal(&host).and_then(|number| u8::try_from(number).ok());
    number.ok_or_else(|| {
        RoleError::Argument(format!("the host name {host} does not end in a number; use --id"))
    })
}

fn translate(identity: &StorageStatus, now: Option<&node_storage::StorageStatus>) -> NodeStatus {
    let Some(now) = now else { return NodeStatus::Storage(identity.clone()) };
    let member = matches!(now.membership, Membership::Member(_));
    let seats = now.seats.iter().map(|info| SeatStatus {
        seat: info.seat.0,
        epoch: info.epoch.0,
        run: format!("{:016x}", info.run.0),
        active: now.instances.iter().any(|instance| instance.run == info.run && instance.connected),
    });
    let (counted, scrub) = (&now.counters, &now.scrub);
    NodeStatus::Storage(StorageStatus {
        membership: if member { 1 + now.generation } else { 0 },
        voting: now.ready(),
        settled: member,
        ready: now.ready(),
        seats: seats.collect(),
        ordered: Some(now.ordered.iter().map(position).collect()),
        peers: u8::try_from(now.peers_connected).unwrap_or(u8::MAX),
        refusing: now.refusing.clone(),
        set_aside: now.set_aside.clone(),
        scrub: ScrubStatus {
            stage: scrub.stage.unwrap_or("waiting").to_owned(),
            passes: counted.scrub_passes,
            bytes: counted.scrub_bytes,
            damaged: counted.scrub_log_damaged + counted.scrub_tables_damaged + counted.scrub_ranges_wrong,
            rows_repaired: counted.scrub_rows_repaired,
            last_finding: scrub.last_finding.clone(),
        },
        ..identity.clone()
    })
}

fn position((seat, at): (Seat, Position)) -> SeatPosition {
    SeatPosition { seat: seat.0, epoch: at.epoch.0, seq: at.seq.0 }
}

fn figures(status: &node_storage::StorageStatus) -> Vec<Figure> {
    let gauge = |name, help, value: u64| gauge(name, help, value as f64);
    let counted = status.counters.list().into_iter().map(|(name, help, value)| counter(name, help, value));
    let measured = [
        gauge("rows_waiting", "Whether the rows wait for room on the disk", u64::from(status.rows_waiting)),
        gauge("rows_purging", "Whether deleted rows are purged", u64::from(status.purging)),
        gauge("rows_set_aside", "Committed rows that the store does not take", status.set_aside.len() as u64),
        gauge("undecided", "Undecided transactions with a record here", status.undecided as u64),
        gauge("requests_queued", "Requests waiting for the storage thread", status.requests_queued as u64),
        gauge("rows_queued", "Decided items waiting for the rows", status.rows_queued as u64),
        gauge("log_disk_bytes", "Bytes of the accept log on disk", status.log_bytes),
        gauge("record_disk_bytes", "Bytes on disk that large transactions wrote", status.record_bytes),
    ];
    counted.chain(measured).collect()
}
