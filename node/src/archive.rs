//! The archive role, and what the playground and the operator have done with an archive: arguments in, `node_storage` works.

use std::sync::Arc;
use std::time::Duration;

use crds::node_api::{self, NodeStatus, SnapshotStatus};
use futures::future::OptionFuture;
use node_archive::Moment;
use node_object_store::StoreStatus;
use node_storage::{Apart, ArchiveConfig, ArchiveStatus, Beginning, Snapshot};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

use crate::args::{ArchiveArgs, BeginArgs, RebuildArgs};
use crate::http::Archive;
use crate::role::{self, Asked, RoleError, stop_on_signals};

/// Records until a signal.
pub(crate) async fn run(args: ArchiveArgs) -> Result<(), RoleError> {
    let common = args.common;
    let certificates = role::certificates(&common.cluster, &common.peers)?;
    let (orders, ordered) = mpsc::channel(1);
    let (apart, asked) = match args.listen {
        None => (None, None),
        Some(address) => {
            let listener = TcpListener::bind(address).await.map_err(listen)?;
            let asked = Archive { orders, credentials: args.administrator };
            (Some(Apart { listener, orders: ordered }), Some(asked))
        }
    };
    let keeps_snapshots = asked.as_ref().is_some_and(|asked| asked.credentials.is_some());
    let stop = stop_on_signals()?;
    let copy = args.store.copy(&common.cluster, (&args.dir, args.snapshots.as_deref()), stop.clone());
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
        copying,
    };
    let recovered = node_storage::recovered(&config.dir);
    let (status_in, status) = watch::channel(ArchiveStatus::default());
    let name = format!("{}-archive", common.cluster);
    let record = node_storage::run_archive(config, apart, stop, status_in);
    let work = async { tokio::join!(record, OptionFuture::from(copier)).0 };
    let translate = move |now: &ArchiveStatus| {
        let store = copied.as_ref().map(|copied| copied.borrow().clone());
        // Once there is a history of its own the cluster has begun.
        let status = translate(&name, now, recovered.filter(|_| !now.follows), store);
        let snapshots = keeps_snapshots.then(|| now.snapshots.iter().map(snapshot).collect());
        NodeStatus::Archive(node_api::ArchiveStatus { snapshots, ..status })
    };
    role::serve(common, status, translate, Arc::new(Vec::new), (certificates, Asked::Archive(asked)), work)
        .await
}

fn listen(source: std::io::Error) -> RoleError {
    RoleError::System { action: "listen for those who want a moment", source }
}

/// Has a disk begin from a moment.
pub(crate) async fn begin(args: BeginArgs) -> Result<(), RoleError> {
    let beginning = Beginning {
        certificates: role::certificates(&args.cluster, &args.peers)?,
        archive: args.archive,
        cluster: args.cluster,
        moment: Moment(args.moment),
        name: args.name,
        replaces: args.replace,
        formed: args.formed,
    };
    beginning.place(&args.data_dir).await.map_err(|error| RoleError::Role(Box::new(error)))
}

fn translate(
    name: &str,
    now: &ArchiveStatus,
    recovered: Option<Moment>,
    store: Option<StoreStatus>,
) -> node_api::ArchiveStatus {
    node_api::ArchiveStatus {
        name: name.to_owned(),
        ready: now.follows,
        earliest_restorable_time: now.spans.first().map(|(begin, _)| begin.0),
        latest_restorable_time: now.spans.last().map(|(_, end)| end.0),
        restorable: now.spans.iter().map(|(begin, end)| (begin.0, end.0)).collect(),
        wants_seed: now.wants_seed.map(|volume| format!("{volume:016x}")),
        trouble: now.trouble.clone(),
        recovered: recovered.map(|moment| moment.0),
        store: store.map(|store| node_api::StoreStatus {
            earliest_restorable_time: store.span.map(|(first, _)| first.0),
            latest_restorable_time: store.span.map(|(_, last)| last.0),
            trouble: store.trouble,
        }),
        snapshots: None,
    }
}

fn snapshot(kept: &Snapshot) -> SnapshotStatus {
    SnapshotStatus { name: kept.name.clone(), time: kept.moment.0, bytes: kept.bytes }
}

/// Makes a snapshot of a moment.
pub(crate) fn rebuild(args: &RebuildArgs) -> Result<(), RoleError> {
    let built = node_storage::rebuild(&args.archive, Moment(args.moment), &args.into);
    built.map(drop).map_err(|error| RoleError::Role(Box::new(error)))
}
