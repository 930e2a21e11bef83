//! The instance role: arguments in, `node_instance` runs, its status out.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crds::node_api::{
    Conflict, InstanceState, InstanceStatus, NodeStatus, Role, SeatPosition, Settings, Takeover,
    TakeoverReason, WriteFollowed, WriteVote,
};
use node_core::election::Parting;
use node_core::ids::{Epoch, Position, Seat, Seq, StorageId, TxnId};
use node_core::quorum::Mode;
use node_instance::engine::Conflict as Refused;
use node_instance::role::{InstanceConfig, InstanceError, InstanceFigures, InstanceReport};
use node_instance::server::SideDoor;
use node_instance::volume::Followed;

use crate::args::{InstanceArgs, ordinal};
use crate::credentials::Credentials;
use crate::http::{self, Kept, NextWrite, Resign, SetParameter};
use crate::metrics::{Figure, counter, gauge};
use crate::role::{self, Asked, RoleError, hostname, read_text, stop_on_signals, volume_mode};

/// Runs an instance until a signal.
pub(crate) async fn run(args: InstanceArgs) -> Result<(), RoleError> {
    let common = args.common.clone();
    let linger = Duration::from_secs(args.linger_seconds);
    let files = Credentials::of(&args);
    let config = configure(args)?;
    let (mode, certificates) = (config.mode, config.certificates.clone());
    let identity = InstanceStatus {
        name: config.name.clone(),
        ordinal: config.ordinal,
        mode: match mode {
            Mode::SingleMaster => crds::cluster::Mode::SingleMaster,
            Mode::MultiMaster => crds::cluster::Mode::MultiMaster,
        },
        zone: config.zone.clone(),
        between_nodes: role::between_nodes(certificates.as_ref()),
        ..InstanceStatus::default()
    };
    let begun = Settings { parameters: config.parameters.iter().cloned().collect(), tier: config.tier };
    let begun_as = (config.user.clone(), config.password.clone());
    let stop = stop_on_signals()?;
    let instance = node_instance::role::start(config).map_err(|error| RoleError::Role(Box::new(error)))?;
    let (report, read, hand_over) = (instance.report(), instance.figures(), instance.hand_over());
    let resign: Resign = Arc::new(move |request| hand_over(request.to, request.epoch.map(Epoch)));
    let translate = move |report: &InstanceReport| translate(&identity, mode, report);
    let (volume, other, volume_of_tier) = (read.volume.clone(), read.volume.clone(), read.volume.clone());
    let next_write: NextWrite = Arc::new(move || {
        let next = volume.next_write();
        Box::pin(async { next.await.ok().map(followed) })
    });
    let arrival = Arc::new(move |of: &SeatPosition| {
        let position = Position { epoch: Epoch(of.epoch), seq: Seq(of.seq) };
        other.arrival(Seat(of.seat), position).map(since_1970)
    });
    let read = Arc::new(read);
    let lately = read.clone();
    let conflicts = Arc::new(move |after| lately.conflicts(after).into_iter().map(conflict).collect());
    let server = read.clone();
    let set_parameter: SetParameter = Box::new(move |name, value| server.set_parameter(name, value));
    let administrator = read.clone();
    let (login, followed_files) =
        files.follow(begun_as, move |user, password| administrator.set_administrator(user, password));
    let server = read.clone();
    let ineffective = Box::new(move || server.ineffective_parameters());
    let set_tier = Box::new(move |tier| volume_of_tier.set_tier(tier));
    let settings = Arc::new(Kept::new(begun, set_parameter, ineffective, set_tier));
    let asked = http::Instance { resign, login, next_write, arrival, conflicts, settings };
    let figures = Arc::new(move || figures(&read));
    let work = async {
        tokio::select! {
            served = instance.serve(stop) => served?,
            () = followed_files => {}
        }
        tokio::time::sleep(linger).await;
        Ok::<_, InstanceError>(())
    };
    role::serve(common, report, translate, figures, (certificates, Asked::Instance(asked)), work).await
}

fn configure(args: InstanceArgs) -> Result<InstanceConfig, RoleError> {
    let name = match args.name {
        Some(name) => name,
        None => hostname()?,
    };
    let ordinal = args.ordinal.or_else(|| ordinal(&name)).ok_or_else(|| {
        RoleError::Argument(format!("the name {name} does not end in - and a number (shop-0)"))
    })?;
    let user = match &args.user_file {
        Some(file) => read_text(file)?,
        None => args.user,
    };
    let password = match &args.password_file {
        Some(file) => read_text(file)?,
        None => args.password.expect("the command line has one or the other"),
    };
    let side_door = args.side_door.then(SideDoor::from_stdin).transpose();
    let side_door = side_door.map_err(|error| {
        RoleError::Argument(format!("--side-door needs a Unix socket as standard input: {error}"))
    })?;
    Ok(InstanceConfig {
        certificates: role::certificates(&args.common.cluster, &args.common.peers)?,
        cluster: args.common.cluster,
        ordinal,
        tier: args.tiers.iter().find(|(of, _)| *of == name).map_or(args.tier, |(_, tier)| *tier),
        name,
        mode: volume_mode(args.common.mode),
        storage: args.storage,
        zone: args.common.zone.filter(|zone| !zone.is_empty()),
        listen: args.listen.to_string(),
        advertised_port: args.advertised_port,
        side_door,
        user,
        password,
        token_keys: args.iam_keys.and_of(args.iam_keys_dir),
        tls_dir: args.tls_dir,
        database: args.database,
        cache_bytes: usize::try_from(args.cache_bytes).unwrap_or(usize::MAX),
        parameters: args.parameters,
    })
}

fn translate(identity: &InstanceStatus, mode: Mode, report: &InstanceReport) -> NodeStatus {
    let volume = &report.volume;
    let ready = report.ready(mode);
    let state = match (report.stopping, ready, volume.taking) {
        (true, ..) => InstanceState::Stopping,
        (_, true, _) => InstanceState::Available,
        (_, _, true) => InstanceState::Recovering,
        (..) if report.listen.is_some() => InstanceState::Isolated,
        (..) => InstanceState::Starting,
    };
    let known = volume.writer.as_ref();
    let epoch = volume.seat.map(|(_, epoch)| epoch).or(known.map(|(_, epoch)| *epoch));
    let position =
        |(seat, at): (Seat, Position)| SeatPosition { seat: seat.0, epoch: at.epoch.0, seq: at.seq.0 };
    NodeStatus::Instance(InstanceStatus {
        run: format!("{:016x}", report.run),
        role: if volume.seat.is_some() && !report.stopping { Role::Writer } else { Role::Reader },
        epoch: epoch.map_or(0, |epoch| epoch.0),
        state,
        ready,
        applied: report.applied.iter().map(position).collect(),
        lag_ms: volume.lag_us.filter(|_| volume.seat.is_none()).map(|us| us as f64 / 1000.0),
        writer: known.filter(|_| mode == Mode::SingleMaster).map(|(name, _)| name.clone()),
        takeover: volume.takeover.as_ref().filter(|_| volume.seat.is_some()).map(|taken| Takeover {
            from: taken.from.clone(),
            reason: match (&taken.from, taken.reason) {
                (None, _) => TakeoverReason::FirstStart,
                (Some(_), Parting::Resigned) => TakeoverReason::Resigned,
                (Some(_), Parting::Silent) => TakeoverReason::Silent,
                (Some(_), Parting::Disconnected) => TakeoverReason::Disconnected,
            },
            milliseconds: taken.milliseconds as f64,
        }),
        connections: report.connections as u64,
        storage_nodes: u8::try_from(volume.nodes_up).ok(),
        outdated_tables: report.outdated_tables as u64,
        endpoint_waits: report.endpoint_waits,
        ..identity.clone()
    })
}

fn since_1970(time: SystemTime) -> f64 {
    milliseconds(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

fn conflict((of, table, row): (Refused, String, String)) -> Conflict {
    let winner = of.winner.map(|(seat, _)| seat.0);
    Conflict { number: of.number, at: since_1970(of.at), table, row, winner, again: of.alone }
}

fn followed(write: Followed) -> WriteFollowed {
    let vote = |(storage, after, accepted): (StorageId, Duration, bool)| WriteVote {
        storage: storage.0,
        after: milliseconds(after),
        accepted,
    };
    let TxnId { seat, epoch, seq } = write.txn;
    WriteFollowed {
        position: SeatPosition { seat: seat.0, epoch: epoch.0, seq: seq.0 },
        begun: since_1970(write.begun),
        rows: write.rows,
        bytes: write.bytes,
        votes: write.votes.into_iter().map(vote).collect(),
        decided: milliseconds(write.decided),
        committed: write.committed,
    }
}

fn figures(read: &InstanceFigures) -> Vec<Figure> {
    let volume = read.volume.counters();
    let of = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    vec![
        counter("commits", "Transactions committed", of(&volume.committed)),
        counter("commit_microseconds", "Time that they took", of(&volume.commit_us)),
        counter("conflicts", "Transactions refused because another won", of(&volume.conflicts)),
        counter("reproposals", "Proposals made again after a rival", of(&volume.reproposed)),
        counter("read_indexes", "Questions for the present", of(&volume.read_indexes)),
        counter("block_reads", "Blocks of rows fetched from storage", of(&volume.blocks)),
        gauge("cache_bytes", "Bytes of cached rows", read.engine.stats().cache.bytes as f64),
    ]
}
