//! The archive role, and the helper commands with which the playground and the operator restore from an
//! archive. The work is done in `node_storage`.

use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use node_api::{NodeStatus, SnapshotStatus};
use node_archive::RestorePoint;
use node_object_store::UploadStatus;
use node_storage::{ArchiveConfig, ArchiveStatus, DiskBootstrap, SnapshotInfo, StandaloneArchiveListeners};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

use crate::args::{ArchiveArgs, BootstrapArgs, RebuildSnapshotArgs};
use crate::http::ArchiveApi;
use crate::metrics::disk_metrics;
use crate::role::{self, NodeRoleError, RoleHttpApi, stop_on_signals};

/// Runs the archive process until it receives a signal.
pub(crate) async fn run(args: ArchiveArgs) -> Result<(), NodeRoleError> {
    let common = args.common;
    let certificates = role::load_peer_certificates(&common.cluster, &common.peers)?;
    let (request_sender, request_receiver) = mpsc::channel(1);
    let (remote_access, archive_api) = match args.listen {
        None => (None, None),
        Some(address) => {
            let listener = TcpListener::bind(address).await.map_err(listen_error)?;
            let archive_api = ArchiveApi { requests: request_sender, credentials: args.administrator };
            (Some(StandaloneArchiveListeners { listener, requests: request_receiver }), Some(archive_api))
        }
    };
    let manages_snapshots = archive_api.as_ref().is_some_and(|archive_api| archive_api.credentials.is_some());
    let stop = stop_on_signals()?;
    let copy =
        args.store.start_uploader(&common.cluster, (&args.dir, args.snapshots.as_deref()), stop.clone());
    let (copier, copying, copied) = match copy {
        Some((copier, copying, copied)) => (Some(copier), Some(copying), Some(copied)),
        None => (None, None, None),
    };
    let config = ArchiveConfig {
        cluster: common.cluster.clone(),
        storage: args.storage,
        dir: args.dir,
        window: Duration::from_secs(args.window_seconds),
        certificates: certificates.clone(),
        uploader: copying,
    };
    let dir = config.dir.clone();
    let recovered = node_storage::recovered_restore_point(&config.dir);
    let (status_in, status) = watch::channel(ArchiveStatus::default());
    let name = format!("{}-archive", common.cluster);
    let record = node_storage::run_archive(config, remote_access, stop, status_in);
    let work = async { tokio::join!(record, OptionFuture::from(copier)).0 };
    let to_node_status = move |now: &ArchiveStatus| {
        let store = copied.as_ref().map(|copied| copied.borrow().clone());
        // The time to which the cluster was restored from an object store is reported only during bootstrap,
        // which is over once the archive has subscribed to a storage node.
        let status = to_api_status(&name, now, recovered.filter(|_| !now.subscribed), store);
        let snapshots = manages_snapshots.then(|| now.snapshots.iter().map(to_snapshot_status).collect());
        NodeStatus::Archive(node_api::ArchiveStatus { snapshots, ..status })
    };
    role::serve(
        common,
        status,
        to_node_status,
        Arc::new(move || disk_metrics(&dir)),
        (certificates, RoleHttpApi::Archive(archive_api)),
        None,
        work,
    )
    .await
}

fn listen_error(source: std::io::Error) -> NodeRoleError {
    NodeRoleError::System { action: "listen for restore requests (--listen)", source }
}

/// Bootstraps a storage node's disk from a point in time in an archive.
pub(crate) async fn bootstrap(args: BootstrapArgs) -> Result<(), NodeRoleError> {
    let disk_bootstrap = DiskBootstrap {
        certificates: role::load_peer_certificates(&args.cluster, &args.peers)?,
        archive: args.archive,
        cluster: args.cluster,
        target_time: RestorePoint(args.target_time),
        name: args.name,
        overwrite: args.replace,
        volume_formed: args.volume_formed,
    };
    disk_bootstrap.apply(&args.data_dir).await.map_err(|error| NodeRoleError::Role(Box::new(error)))
}

fn to_api_status(
    name: &str,
    now: &ArchiveStatus,
    recovered: Option<RestorePoint>,
    store: Option<UploadStatus>,
) -> node_api::ArchiveStatus {
    node_api::ArchiveStatus {
        name: name.to_owned(),
        ready: now.subscribed,
        earliest_restorable_time: now.restorable_ranges.first().map(|(bootstrap, _)| bootstrap.0),
        latest_restorable_time: now.restorable_ranges.last().map(|(_, end)| end.0),
        restorable: now.restorable_ranges.iter().map(|(bootstrap, end)| (bootstrap.0, end.0)).collect(),
        wants_seed: now.needs_base_backup.map(|volume| format!("{volume:016x}")),
        trouble: now.last_error.clone(),
        recovered: recovered.map(|restore_point| restore_point.0),
        store: store.map(|store| node_api::ObjectStoreStatus {
            earliest_restorable_time: store.restorable_range.map(|(first, _)| first.0),
            latest_restorable_time: store.restorable_range.map(|(_, last)| last.0),
            trouble: store.last_error,
        }),
        snapshots: None,
    }
}

fn to_snapshot_status(snapshot: &SnapshotInfo) -> SnapshotStatus {
    SnapshotStatus { name: snapshot.name.clone(), time: snapshot.restore_point.0, bytes: snapshot.bytes }
}

/// Rebuilds a snapshot of a point in time from an archive.
pub(crate) fn rebuild(args: &RebuildSnapshotArgs) -> Result<(), NodeRoleError> {
    let built = node_storage::rebuild(&args.archive, RestorePoint(args.target_time), &args.into);
    built.map(drop).map_err(|error| NodeRoleError::Role(Box::new(error)))
}
