//! Command-line options and commands for the archive's backup in an object store. The work is done in
//! `node_object_store`.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use node_archive::RestorePoint;
use node_object_store::{
    Bucket, BucketLocation, ObjectStoreError, PrefixAccess, UploadStatus, Uploader, fetch, fetch_snapshot,
};
use node_storage::{UploaderChannels, base_backup_time};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::role::NodeRoleError;

const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// The location of the object store and the credentials for it.
#[derive(Args, Clone, Debug)]
pub(crate) struct ObjectStoreArgs {
    /// S3 bucket that holds the backup.
    #[arg(long, value_name = "NAME", help_heading = "Object store options")]
    store_bucket: Option<String>,
    /// Key prefix of all backup objects in the bucket.
    #[arg(long, value_name = "TEXT", requires = "store_bucket", help_heading = "Object store options")]
    store_prefix: Option<String>,
    /// URL of an S3-compatible object store. Default: Amazon S3.
    #[arg(long, value_name = "URL", requires = "store_bucket", help_heading = "Object store options")]
    store_endpoint: Option<String>,
    /// AWS region of the bucket. Default: us-east-1.
    #[arg(long, value_name = "NAME", requires = "store_bucket", help_heading = "Object store options")]
    store_region: Option<String>,
    /// File that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, one per line, or a directory with one file
    /// for each. Default: the standard AWS credential chain.
    #[arg(long, value_name = "FILE", requires = "store_bucket", help_heading = "Object store options")]
    store_keys: Option<PathBuf>,
    /// How long every point in time stays restorable from the object store, at least, in seconds. Default:
    /// one week.
    #[arg(long, value_name = "N", requires = "store_bucket", help_heading = "Object store options")]
    store_retention_seconds: Option<u64>,
    /// Never write to the object store, because the cluster is a restore drill.
    #[arg(long, requires = "store_bucket", help_heading = "Object store options")]
    store_drill: bool,
    /// Take ownership of the backup prefix immediately from the cluster that owns it.
    #[arg(
        long,
        requires = "store_bucket",
        conflicts_with = "store_drill",
        help_heading = "Object store options"
    )]
    store_take_over: bool,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct RecoverArgs {
    /// Name of the cluster.
    #[arg(long, value_name = "NAME")]
    cluster: String,
    #[command(flatten)]
    store: ObjectStoreArgs,
    /// Point in time to restore to, in milliseconds since the Unix epoch. Default: the latest restorable
    /// time.
    #[arg(long, alias = "moment", value_name = "N")]
    target_time: Option<u64>,
    /// Snapshot to restore instead of a point in time.
    #[arg(long, value_name = "NAME", conflicts_with = "target_time")]
    snapshot: Option<String>,
    /// ID of the cluster volume to restore, if several clusters of the same name have used the object store.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
    /// Restore from this copy of another cluster's archive instead of an object store. Only the named
    /// snapshot, or else the newest, is kept.
    #[arg(long, alias = "copied", value_name = "DIR", requires = "restore_id", conflicts_with_all = ["store_bucket", "target_time", "volume"])]
    copied_archive: Option<PathBuf>,
    /// Empty directory to write the snapshot to.
    #[arg(long, value_name = "DIR")]
    into: PathBuf,
    /// Unique name that makes the restore idempotent. Data restored earlier under the same name is kept, and
    /// anything else in the directory is deleted.
    #[arg(long, alias = "once", value_name = "TEXT")]
    restore_id: Option<String>,
}

impl ObjectStoreArgs {
    /// Returns the bucket's location, or `None` if no object store is configured.
    fn location(&self) -> Option<BucketLocation> {
        let (bucket, prefix) = (self.store_bucket.clone()?, self.store_prefix.clone());
        Some(BucketLocation {
            bucket,
            prefix,
            endpoint: self.store_endpoint.clone(),
            region: self.store_region.clone(),
        })
    }

    /// Opens the cluster's prefix in the bucket. Returns `None` if no object store is configured.
    pub(crate) fn bucket(&self, cluster: &str) -> Result<Option<Bucket>, ObjectStoreError> {
        let Some(location) = self.location() else { return Ok(None) };
        Bucket::open(&location, self.store_keys.as_deref(), cluster).map(Some)
    }

    /// Returns a future that uploads the archive until `stop` is cancelled, the channels that connect it to
    /// the archive, and its status. Returns `None` if no object store is configured.
    pub(crate) fn start_uploader(
        &self,
        cluster: &str,
        (archive, snapshots): (&Path, Option<&Path>),
        stop: CancellationToken,
    ) -> Option<(impl Future<Output = ()> + use<>, UploaderChannels, watch::Receiver<UploadStatus>)> {
        let copier = Uploader {
            location: self.location()?,
            credentials_path: self.store_keys.clone(),
            cluster: cluster.to_owned(),
            archive: archive.to_owned(),
            snapshots: snapshots.map_or_else(|| archive.join("snapshots"), Path::to_owned),
            retention: self.store_retention_seconds.map_or(DEFAULT_RETENTION, Duration::from_secs),
            access: match (self.store_drill, self.store_take_over) {
                (true, _) => PrefixAccess::Drill,
                (false, true) => PrefixAccess::TakeOver,
                (false, false) => PrefixAccess::Write,
            },
        };
        let (recording, recorded) = watch::channel(None);
        let (status_in, status) = watch::channel(UploadStatus::default());
        let (copied_in, copied) = watch::channel(None);
        let mut status_updates = status.clone();
        let work = async move {
            let forward_progress = async {
                while status_updates.changed().await.is_ok() {
                    copied_in.send_replace(status_updates.borrow().restorable_range.map(|(_, last)| last));
                }
            };
            tokio::join!(copier.run(recorded, stop, status_in), forward_progress);
        };
        Some((work, UploaderChannels { recording, uploaded_until: copied }, status))
    }
}

/// Runs the `recover` command: rebuilds a snapshot from the object store, or takes one from a copy of another
/// cluster's archive, and prints the snapshot's point in time.
pub(crate) async fn recover(args: RecoverArgs) -> Result<(), NodeRoleError> {
    let marker_file = args.into.with_added_extension("name");
    if let Some(name) = &args.restore_id {
        let same = std::fs::read_to_string(&marker_file).is_ok_and(|recorded_name| recorded_name == *name);
        if let Some(restore_point) = base_backup_time(&args.into).filter(|_| same) {
            println!("{}", restore_point.0);
            return Ok(());
        }
        if let Some(copied) = &args.copied_archive {
            return adopt_copied_snapshot(copied, &args, (&marker_file, name, same));
        }
        let _ = std::fs::remove_dir_all(&args.into);
        let created = std::fs::create_dir_all(&args.into);
        created.map_err(|source| NodeRoleError::System {
            action: "create a directory for the downloaded backup",
            source,
        })?;
    }
    let archive = args.into.with_added_extension("archive");
    // An interrupted run may have left a partial download.
    let _ = std::fs::remove_dir_all(&archive);
    let restore_point = rebuild(&args, &archive).await;
    // The downloaded archive is no longer needed, whether or not the rebuild succeeded.
    let _ = std::fs::remove_dir_all(&archive);
    let restore_point = restore_point?;
    if let Some(name) = &args.restore_id {
        let written = node_atomic_file::write(&marker_file, name);
        written.map_err(|source| NodeRoleError::System { action: "record the completed restore", source })?;
    }
    println!("{}", restore_point.0);
    Ok(())
}

/// Keeps one snapshot from a copy of another cluster's archive and discards the rest of that copy. This runs
/// only once, because afterwards the directory holds this cluster's own archive.
fn adopt_copied_snapshot(
    copied: &Path,
    args: &RecoverArgs,
    (marker_file, name, done): (&Path, &str, bool),
) -> Result<(), NodeRoleError> {
    if done {
        return Ok(());
    }
    let left = node_storage::extract_snapshot(copied, args.snapshot.as_deref(), &args.into);
    let restore_point = left.map_err(|error| NodeRoleError::Role(Box::new(error)))?;
    let written = node_atomic_file::write(marker_file, name);
    written
        .map_err(|source| NodeRoleError::System { action: "record which snapshot was restored", source })?;
    println!("{}", restore_point.0);
    Ok(())
}

async fn rebuild(args: &RecoverArgs, archive: &Path) -> Result<RestorePoint, NodeRoleError> {
    let failed = |error| NodeRoleError::Role(Box::new(error));
    let bucket = args.store.bucket(&args.cluster).map_err(failed)?;
    let bucket = bucket.ok_or_else(|| NodeRoleError::Argument("--store-bucket is required".to_owned()))?;
    let (volume, target_time) = (args.volume.as_deref(), args.target_time.map(RestorePoint));
    if let Some(name) = &args.snapshot {
        return fetch_snapshot(&bucket, &args.cluster, volume, name, &args.into).await.map_err(failed);
    }
    let fetched = fetch(&bucket, &args.cluster, volume, target_time, archive).await.map_err(failed)?;
    if !fetched.other_volumes.is_empty() {
        let (volume, others) = (&fetched.volume, fetched.other_volumes.join("\n  "));
        eprintln!(
            "Restoring volume {volume}. The object store also has these volumes, which you can select by time or volume ID:\n  {others}"
        );
    }
    let mark = node_storage::rebuild(archive, fetched.restore_point, &args.into);
    Ok(mark.map_err(|error| NodeRoleError::Role(Box::new(error)))?.requested_at)
}
