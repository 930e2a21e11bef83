//! The instance role: builds the configuration from the arguments, runs `node_instance` and publishes its
//! status.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node_api::{
    Conflict, InstanceState, InstanceStatus, NodeStatus, Role, Takeover, TakeoverReason, WriteVote,
    WriterSlotPosition,
};
use node_core::election::WriterLossReason;
use node_core::ids::{Epoch, Seq, StorageId, StreamPosition, TxnId, WriterSlot};
use node_core::quorum::{ClusterMode, Quorum};
use node_instance::ConflictDescription;
use node_instance::role::{InstanceConfig, InstanceError, InstanceReport};
use node_instance::server::HandoffReceiver;
use node_instance::volume::WriteTrace;

use crate::args::{InstanceArgs, ordinal};
use crate::credentials::CredentialFiles;
use crate::faults::FaultInjector;
use crate::http::{self, PauseFn, StepDownFn, TraceNextWriteFn};
use crate::role::{self, NodeRoleError, RoleHttpApi, hostname, read_text, stop_on_signals, to_cluster_mode};

mod metrics;

/// Runs an instance until it receives a signal.
pub(crate) async fn run(args: InstanceArgs) -> Result<(), NodeRoleError> {
    let (common, listen) = (args.common.clone(), args.listen);
    let linger = Duration::from_secs(args.linger_seconds);
    let files = CredentialFiles::from_args(&args);
    let config = build_config(args)?;
    let (mode, certificates) = (config.mode, config.certificates.clone());
    let quorum =
        Quorum::new(config.storage.len(), mode).map_err(|error| NodeRoleError::Role(Box::new(error)))?;
    let identity = to_identity(&config);
    let initial_credentials = (config.user.clone(), config.password.clone());
    let stop = stop_on_signals()?;
    let injector =
        FaultInjector::resume(NodeStatus::Instance(identity.clone()), (common.http, listen), &stop).await?;
    if stop.is_cancelled() {
        return Ok(());
    }
    let instance =
        node_instance::role::start(config).map_err(|error| NodeRoleError::Role(Box::new(error)))?;
    let (report, metrics_source, request_step_down) =
        (instance.report(), instance.handle(), instance.switchover_handler());
    let step_down: StepDownFn =
        Arc::new(move |request| request_step_down(request.to, request.epoch.map(Epoch)));
    let convert_report = move |report: &InstanceReport| to_node_status(&identity, mode, report);
    let (volume, other) = (metrics_source.volume.clone(), metrics_source.volume.clone());
    let next_write: TraceNextWriteFn = Arc::new(move || {
        let next = volume.trace_next_write();
        Box::pin(async { next.await.ok().map(to_write_trace) })
    });
    let arrival = Arc::new(move |requested: &WriterSlotPosition| {
        let position = StreamPosition { epoch: Epoch(requested.epoch), seq: Seq(requested.seq) };
        other.apply_time(WriterSlot(requested.seat), position).map(unix_time_ms)
    });
    let metrics_source = Arc::new(metrics_source);
    let conflict_source = metrics_source.clone();
    let conflicts =
        Arc::new(move |after| conflict_source.conflicts(after).into_iter().map(to_api_conflict).collect());
    let administrator = metrics_source.clone();
    let (login, credential_watch) = files
        .watch(initial_credentials, move |user, password| administrator.set_administrator(user, password));
    let server = metrics_source.clone();
    let pause: PauseFn =
        Arc::new(move |request| server.prepare_pause(request.if_idle_seconds.map(Duration::from_secs)));
    let server = metrics_source.clone();
    let end_simulation: http::EndSimulationFn = Arc::new(move || server.end_simulation());
    let server = metrics_source.clone();
    let api = http::InstanceApi {
        endpoint_moved: Arc::new(move || server.report_endpoint_move()),
        step_down,
        pause,
        end_simulation,
        authorization: login,
        next_write,
        arrival,
        conflicts,
        settings: metrics_source.settings.clone(),
    };
    let collect_metrics = Arc::new(move || metrics::collect(&metrics_source, quorum));
    let work = async {
        tokio::select! {
            served = instance.serve(stop) => served?,
            () = credential_watch => {}
        }
        tokio::time::sleep(linger).await;
        Ok::<_, InstanceError>(())
    };
    role::serve(
        common,
        report,
        convert_report,
        collect_metrics,
        (certificates, RoleHttpApi::Instance(api)),
        injector,
        work,
    )
    .await
}

fn build_config(args: InstanceArgs) -> Result<InstanceConfig, NodeRoleError> {
    let name = match args.name {
        Some(name) => name,
        None => hostname()?,
    };
    let ordinal = args.ordinal.or_else(|| ordinal(&name)).ok_or_else(|| {
        NodeRoleError::Argument(format!("the instance name {name} must end in a hyphen and a number, such as shop-0, unless --ordinal is given"))
    })?;
    let user = match &args.user_file {
        Some(file) => read_text(file)?,
        None => args.user,
    };
    let password = match &args.password_file {
        Some(file) => read_text(file)?,
        None => args.password.expect("clap requires a password or a password file"),
    };
    let handoff_receiver = args.socket_handoff.then(HandoffReceiver::from_stdin).transpose();
    let handoff_receiver = handoff_receiver.map_err(|error| {
        NodeRoleError::Argument(format!("--socket-handoff needs a Unix socket as standard input: {error}"))
    })?;
    Ok(InstanceConfig {
        certificates: role::load_peer_certificates(&args.common.cluster, &args.common.peers)?,
        cluster: args.common.cluster,
        ordinal,
        tier: args
            .tiers
            .iter()
            .find(|(instance_name, _)| *instance_name == name)
            .map_or(args.tier, |(_, tier)| *tier),
        name,
        mode: to_cluster_mode(args.common.mode),
        storage: args.storage,
        zone: args.common.zone.filter(|zone| !zone.is_empty()),
        listen: args.listen.to_string(),
        advertised_port: args.advertised_port,
        socket_handoff: handoff_receiver,
        user,
        password,
        token_keys: args.iam_keys.with_directory(args.iam_keys_dir),
        tls_dir: args.tls_dir,
        database: args.database,
        cache_bytes: args.cache_bytes.map_or_else(node_storage::memory::default_cache_bytes, |bytes| {
            usize::try_from(bytes).unwrap_or(usize::MAX)
        }),
        endpoint_delay: Duration::from_secs(args.linger_seconds),
        parameters: args.parameters,
        settings_generation: args.settings_generation,
    })
}

/// Returns the fields of the instance's status that never change.
fn to_identity(config: &InstanceConfig) -> InstanceStatus {
    InstanceStatus {
        name: config.name.clone(),
        ordinal: config.ordinal,
        mode: match config.mode {
            ClusterMode::SingleMaster => crds::cluster::ClusterMode::SingleMaster,
            ClusterMode::MultiMaster => crds::cluster::ClusterMode::MultiMaster,
        },
        zone: config.zone.clone(),
        between_nodes: role::peer_tls_mode(config.certificates.as_ref()),
        ..InstanceStatus::default()
    }
}

fn to_node_status(identity: &InstanceStatus, mode: ClusterMode, report: &InstanceReport) -> NodeStatus {
    let volume = &report.volume;
    let ready = report.is_ready(mode);
    let state = match (report.stopping, ready, volume.acquiring) {
        (true, ..) => InstanceState::Stopping,
        (_, true, _) => InstanceState::Available,
        (_, _, true) => InstanceState::Recovering,
        (..) if report.listen.is_some() && !report.is_demoted => InstanceState::Isolated,
        (..) => InstanceState::Starting,
    };
    let known_writer = volume.writer.as_ref();
    let epoch = volume.writer_slot.map(|(_, epoch)| epoch).or(known_writer.map(|(_, epoch)| *epoch));
    let position = |(writer_slot, at): (WriterSlot, StreamPosition)| WriterSlotPosition {
        seat: writer_slot.0,
        epoch: at.epoch.0,
        seq: at.seq.0,
    };
    NodeStatus::Instance(InstanceStatus {
        run: format!("{:016x}", report.incarnation),
        role: if volume.writer_slot.is_some() && !report.stopping { Role::Writer } else { Role::Reader },
        epoch: epoch.map_or(0, |epoch| epoch.0),
        state,
        ready,
        applied: report.applied.iter().map(position).collect(),
        lag_ms: volume.lag_us.filter(|_| volume.writer_slot.is_none()).map(|us| us as f64 / 1000.0),
        writer: known_writer.filter(|_| mode == ClusterMode::SingleMaster).map(|(name, _)| name.clone()),
        takeover: volume.takeover.as_ref().filter(|_| volume.writer_slot.is_some()).map(|takeover| {
            Takeover {
                from: takeover.from.clone(),
                reason: match (&takeover.from, takeover.reason) {
                    (None, _) => TakeoverReason::FirstStart,
                    (Some(_), WriterLossReason::SteppedDown) => TakeoverReason::Resigned,
                    (Some(_), WriterLossReason::Silent) => TakeoverReason::Silent,
                    (Some(_), WriterLossReason::Disconnected) => TakeoverReason::Disconnected,
                },
                milliseconds: takeover.milliseconds as f64,
            }
        }),
        connections: report.connections as u64,
        idle_seconds: Some(report.idle_seconds),
        refuses_clients: report.refuses_clients,
        storage_nodes: u8::try_from(volume.nodes_up).ok(),
        outdated_tables: report.outdated_tables as u64,
        table_warnings: report.table_warnings.clone(),
        replication: report.replication.clone(),
        endpoint_waits: report.endpoint_delayed,
        ..identity.clone()
    })
}

fn unix_time_ms(time: SystemTime) -> f64 {
    milliseconds(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

fn to_api_conflict(ConflictDescription { conflict, table, index, key }: ConflictDescription) -> Conflict {
    Conflict {
        number: conflict.number,
        at: unix_time_ms(conflict.at),
        table: table.map_or_else(|| "a table".to_owned(), |(database, table)| format!("{database}.{table}")),
        index,
        row: key.unwrap_or_else(|| "a row".to_owned()),
        cause: conflict.kind.name().to_owned(),
        winner: conflict.winner,
        again: conflict.single_statement,
    }
}

fn to_write_trace(write: WriteTrace) -> node_api::WriteTrace {
    let vote = |(storage, after, accepted): (StorageId, Duration, bool)| WriteVote {
        storage: storage.0,
        after: milliseconds(after),
        accepted,
    };
    let TxnId { writer_slot, epoch, seq } = write.txn;
    node_api::WriteTrace {
        position: WriterSlotPosition { seat: writer_slot.0, epoch: epoch.0, seq: seq.0 },
        begun: unix_time_ms(write.begun),
        rows: write.rows,
        bytes: write.bytes,
        votes: write.votes.into_iter().map(vote).collect(),
        decided: milliseconds(write.decided_after),
        committed: write.committed,
    }
}
