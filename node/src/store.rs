//! The archive's copy in an object store: arguments in, `node_object_store` works.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use node_archive::Moment;
use node_object_store::{
    Access, Bucket, Copier, Keys, Place, StoreError, StoreStatus, fetch, fetch_snapshot,
};
use node_storage::{Copying, moment_of};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::role::RoleError;

const RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// Where the store is, and who uses it.
#[derive(Args, Clone, Debug)]
pub(crate) struct StoreArgs {
    /// The bucket that has a copy of the history.
    #[arg(long, value_name = "NAME")]
    store_bucket: Option<String>,
    /// What the names of all objects there begin with.
    #[arg(long, value_name = "TEXT", requires = "store_bucket")]
    store_prefix: Option<String>,
    /// The store's address; without one it is Amazon's.
    #[arg(long, value_name = "URL", requires = "store_bucket")]
    store_endpoint: Option<String>,
    #[arg(long, value_name = "NAME", requires = "store_bucket")]
    store_region: Option<String>,
    /// A file with lines for AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or a directory with a file for each; without one they
    /// are in the environment.
    #[arg(long, value_name = "FILE", requires = "store_bucket")]
    store_keys: Option<PathBuf>,
    /// How long ago a moment may be, at least, to which the store can take a cluster back; a week if nothing is said.
    #[arg(long, value_name = "N", requires = "store_bucket")]
    store_retention_seconds: Option<u64>,
    /// Never writes to the store: the cluster is a restore drill.
    #[arg(long, requires = "store_bucket")]
    store_drill: bool,
    /// Takes the prefix from the cluster that owns it, at once.
    #[arg(long, requires = "store_bucket", conflicts_with = "store_drill")]
    store_take_over: bool,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct RecoverArgs {
    /// The cluster's name.
    #[arg(long, value_name = "NAME")]
    cluster: String,
    #[command(flatten)]
    store: StoreArgs,
    /// The moment, in milliseconds since 1970; without it the last one that is there.
    #[arg(long, value_name = "N")]
    moment: Option<u64>,
    /// A snapshot, in the place of a moment.
    #[arg(long, value_name = "NAME", conflicts_with = "moment")]
    snapshot: Option<String>,
    /// One of several volumes, where more than one cluster of that name has used the store.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
    /// An archive that is a copy of another cluster's, in the place of a store: of its snapshots the named one stays, or the newest,
    /// and nothing else.
    #[arg(long, value_name = "DIR", requires = "once", conflicts_with_all = ["store_bucket", "moment", "volume"])]
    copied: Option<PathBuf>,
    /// An empty directory.
    #[arg(long, value_name = "DIR")]
    into: PathBuf,
    /// Tells this from other times: what has come into the directory under the same name stays, and anything else there goes.
    #[arg(long, value_name = "TEXT")]
    once: Option<String>,
}

impl StoreArgs {
    /// Nothing if there is none.
    fn place(&self) -> Option<Place> {
        let (bucket, prefix) = (self.store_bucket.clone()?, self.store_prefix.clone());
        Some(Place {
            bucket,
            prefix,
            endpoint: self.store_endpoint.clone(),
            region: self.store_region.clone(),
        })
    }

    /// The cluster's prefix; nothing if no store is named.
    pub(crate) fn bucket(&self, cluster: &str) -> Result<Option<Bucket>, StoreError> {
        let Some(place) = self.place() else { return Ok(None) };
        Bucket::open(&place, &Keys::read(self.store_keys.as_deref())?, cluster).map(Some)
    }

    /// What copies an archive until `stop`, what the archive is to know of that, and how it is doing; nothing without a store.
    pub(crate) fn copy(
        &self,
        cluster: &str,
        (archive, snapshots): (&Path, Option<&Path>),
        stop: CancellationToken,
    ) -> Option<(impl Future<Output = ()> + use<>, Copying, watch::Receiver<StoreStatus>)> {
        let copier = Copier {
            place: self.place()?,
            keys: self.store_keys.clone(),
            cluster: cluster.to_owned(),
            archive: archive.to_owned(),
            snapshots: snapshots.map_or_else(|| archive.join("snapshots"), Path::to_owned),
            retention: self.store_retention_seconds.map_or(RETENTION, Duration::from_secs),
            access: match (self.store_drill, self.store_take_over) {
                (true, _) => Access::Drill,
                (false, true) => Access::TakeOver,
                (false, false) => Access::Write,
            },
        };
        let (recording, recorded) = watch::channel(None);
        let (status_in, status) = watch::channel(StoreStatus::default());
        let (copied_in, copied) = watch::channel(None);
        let mut news = status.clone();
        let work = async move {
            let tell = async {
                while news.changed().await.is_ok() {
                    copied_in.send_replace(news.borrow().span.map(|(_, last)| last));
                }
            };
            tokio::join!(copier.run(recorded, stop, status_in), tell);
        };
        Some((work, Copying { recording, copied }, status))
    }
}

/// Makes a snapshot of a moment out of what the store has, or takes one that is on the volume, and prints which moment that is.
pub(crate) async fn recover(args: RecoverArgs) -> Result<(), RoleError> {
    let named = args.into.with_added_extension("name");
    if let Some(name) = &args.once {
        let same = std::fs::read_to_string(&named).is_ok_and(|there| there == *name);
        if let Some(moment) = moment_of(&args.into).filter(|_| same) {
            println!("{}", moment.0);
            return Ok(());
        }
        if let Some(copied) = &args.copied {
            return leave_one(copied, &args, (&named, name, same));
        }
        let _ = std::fs::remove_dir_all(&args.into);
        let made = std::fs::create_dir_all(&args.into);
        made.map_err(|source| RoleError::System {
            action: "make room for what comes from the store",
            source,
        })?;
    }
    let archive = args.into.with_added_extension("archive");
    // One that was broken off may have left a part.
    let _ = std::fs::remove_dir_all(&archive);
    let moment = rebuild(&args, &archive).await;
    // It has been used, or is of no use.
    let _ = std::fs::remove_dir_all(&archive);
    let moment = moment?;
    if let Some(name) = &args.once {
        let written = std::fs::write(&named, name);
        written.map_err(|source| RoleError::System {
            action: "write down what has come from the store",
            source,
        })?;
    }
    println!("{}", moment.0);
    Ok(())
}

/// Once it has been done what is on the volume is this cluster's own.
fn leave_one(
    copied: &Path,
    args: &RecoverArgs,
    (named, name, done): (&Path, &str, bool),
) -> Result<(), RoleError> {
    if done {
        return Ok(());
    }
    let left = node_storage::leave_one(copied, args.snapshot.as_deref(), &args.into);
    let moment = left.map_err(|error| RoleError::Role(Box::new(error)))?;
    let written = std::fs::write(named, name);
    written
        .map_err(|source| RoleError::System { action: "write down which snapshot the volume has", source })?;
    println!("{}", moment.0);
    Ok(())
}

async fn rebuild(args: &RecoverArgs, archive: &Path) -> Result<Moment, RoleError> {
    let failed = |error| RoleError::Role(Box::new(error));
    let bucket = args.store.bucket(&args.cluster).map_err(failed)?;
    let bucket = bucket.ok_or_else(|| RoleError::Argument("--store-bucket is missing".to_owned()))?;
    let (volume, wanted) = (args.volume.as_deref(), args.moment.map(Moment));
    if let Some(name) = &args.snapshot {
        return fetch_snapshot(&bucket, &args.cluster, volume, name, &args.into).await.map_err(failed);
    }
    let fetched = fetch(&bucket, &args.cluster, volume, wanted, archive).await.map_err(failed)?;
    if !fetched.other_volumes.is_empty() {
        let (volume, others) = (&fetched.volume, fetched.other_volumes.join("\n  "));
        eprintln!(
            "Restoring volume {volume}. The store also has these, which a time or a volume id selects:\n  {others}"
        );
    }
    let mark = node_storage::rebuild(archive, fetched.moment, &args.into);
    Ok(mark.map_err(|error| RoleError::Role(Box::new(error)))?.asked)
}
