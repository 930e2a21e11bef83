//! Seeds (`docs/rfcs/0012-seeds.md`): how one is made of this node's rows, and how an empty disk begins from one.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use node_archive::Moment;
use node_base_backup::{About, FORMAT, Maker, Seed, SeedError};
use node_core::ids::Vector;
use node_core::wire::Membership;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use crate::connection::Connection;
use crate::disk::removed;
use crate::formats::{self, FormatError, ROWS_FORMAT};
use crate::reads::chain;
use crate::rows::{Files, RowStore};
use crate::shared::{Shared, Work};
use crate::transfer;

/// Where a disk holds the seed that it begins from.
pub(crate) const DIR: &str = "seed";
/// Where a seed has its rows.
const ROWS: &str = "rows";
/// Where one is that is sent to an archive.
const LEAVING: &str = "leaving";
/// Where, inside a new seed, its rows are opened on trial.
const TRIAL: &str = "trial";

/// How long a seed may wait until large transactions are sorted. Less than the minute after which whoever asked has another node write
/// to the same place.
const SORTED: Duration = Duration::from_secs(40);

#[derive(Debug, thiserror::Error)]
pub enum BeginError {
    #[error(transparent)]
    Seed(#[from] SeedError),
    #[error("the rows of a snapshot have a format that this build does not read")]
    Format(#[from] FormatError),
    #[error("cannot make room for a snapshot in {0:?}")]
    Dir(PathBuf, #[source] io::Error),
    #[error("the rows of the snapshot in {dir:?} are at {found}, and it says {said}")]
    Other { dir: PathBuf, found: Box<Vector>, said: Box<Vector> },
}

/// Somebody wants a seed with everything that has been acknowledged by now.
#[derive(Debug)]
pub struct SeedOrder {
    /// An empty directory.
    pub into: PathBuf,
    /// Why there is none, for a person.
    pub answer: oneshot::Sender<Result<(), String>>,
}

/// Makes seeds, one after the other.
pub(crate) async fn take_orders(shared: Arc<Shared>, mut orders: mpsc::UnboundedReceiver<SeedOrder>) {
    while let Some(SeedOrder { into, answer }) = orders.recv().await {
        let made = make(&shared, into).await;
        if let Err(reason) = &made {
            tracing::warn!(%reason, "no snapshot");
        }
        // Whoever has left finds it, or does not look.
        let _ = answer.send(made);
    }
}

async fn make(shared: &Arc<Shared>, into: PathBuf) -> Result<(), String> {
    let stops = |_| "the storage node is stopping".to_owned();
    let _hurry = shared.rows_queue.hurry_for_seed();
    let begun = Instant::now();
    loop {
        let (answer, cut) = oneshot::channel();
        shared.inbox.push(Work::Cut(Box::new(|cut| drop(answer.send(cut)))));
        match cut.await.map_err(stops)? {
            Ok(()) => break,
            // A transaction of gigabytes takes longer than what is undecided may.
            Err(_)
                if begun.elapsed() < SORTED
                    && shared.rows_queue.is_behind()
                    && shared.rows_stuck.lock().is_none() => {}
            Err(why) => return Err(why),
        }
    }
    let waited = begun.elapsed();
    let (answer, files) = oneshot::channel();
    shared.rows_queue.hand_out(answer);
    let files = files.await.map_err(stops)?;
    let files =
        files.map_err(|error| if error.is_full() { shared.describe_full() } else { chain(&error) })?;
    let Membership::Member(volume) = *shared.membership.lock() else {
        return Err("the storage node has just lost its disk".to_owned());
    };
    let (at, tables, held) = (files.at.clone(), files.tables.len(), files.took);
    let about = about(&files.at, shared.config.cluster.clone(), format!("{volume:016x}"), now());
    let written = tokio::task::spawn_blocking(move || {
        write(files, about, &into).map_err(|error| chain(&error))?;
        check_opens(&into)
    });
    written.await.map_err(|error| error.to_string())??;
    tracing::info!(%at, tables, ?waited, ?held, took = ?begun.elapsed(), "a snapshot has been made");
    Ok(())
}

/// Opens the rows of a new seed as a new disk would. The journal and the other small files get their checksums when they
/// are copied, so only opening them shows that they were damaged before that.
fn check_opens(dir: &Path) -> Result<(), String> {
    let seed = Seed::open(dir).map_err(|error| chain(&error))?;
    let trial = dir.join(TRIAL);
    let laid = seed.lay(&trial).map_err(|error| chain(&error));
    let opened = laid.and_then(|()| {
        let (_store, writer) = RowStore::open(&trial.join(ROWS)).map_err(|error| chain(&error))?;
        let expected = node_archive::vector(seed.about());
        match *writer.applied() == expected {
            true => Ok(()),
            false => Err(format!("its journal ends at {} instead of {expected}", writer.applied())),
        }
    });
    let cleared = removed(std::fs::remove_dir_all(&trial));
    if let Err(reason) = opened {
        // A wrong checksum names the file.
        seed.verify().map_err(|error| chain(&error))?;
        return Err(format!("the copy in {:?} cannot be opened: {reason}", dir.join(ROWS)));
    }
    cleared.map(drop).map_err(|error| format!("cannot remove {trial:?}: {error}"))
}

/// Sends an archive a seed whenever it asks for one: it has no disk in common with this node.
pub(crate) async fn hand_over(shared: Arc<Shared>, connection: Arc<Connection>) {
    loop {
        connection.seed_wanted.notified().await;
        let _alone = shared.handing_over.lock().await;
        let place = shared.config.data_dir.join(LEAVING);
        // What somebody else was sent when he left.
        let cleared = removed(std::fs::remove_dir_all(&place)).map_err(|error| error.to_string());
        let made = match cleared {
            Ok(_) => make(&shared, place.clone()).await,
            Err(reason) => Err(reason),
        };
        let (runtime, archive) = (Handle::current(), connection.clone());
        let send = move || {
            let seed = made.and_then(|()| Seed::open(&place).map_err(|error| chain(&error)));
            let sent = transfer::send(seed.as_ref().map_err(Clone::clone), &archive.sender, &runtime);
            removed(std::fs::remove_dir_all(&place)).and(sent)
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(send).await {
            tracing::info!(%error, "an archive did not get all of its snapshot");
        }
    }
}

/// Milliseconds since 1970.
pub(crate) fn now() -> Moment {
    Moment(SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64))
}

/// What a seed says of itself that is made of the rows of this build.
pub(crate) fn about(at: &Vector, cluster: String, volume: String, made: Moment) -> About {
    About {
        format: FORMAT,
        rows_format: ROWS_FORMAT,
        cluster,
        volume,
        made: made.0,
        at: at.iter().map(|(seat, end)| (seat.0, end.epoch.0, end.seq.0)).collect(),
        manifest: None,
        files: Vec::new(),
    }
}

pub(crate) fn write(files: Files, about: About, into: &Path) -> Result<(), SeedError> {
    let mut maker = Maker::new(into);
    for (from, path, checksum) in &files.tables {
        maker.share(from, format!("{ROWS}/{path}"), *checksum)?;
    }
    for (path, content) in &files.others {
        maker.write(format!("{ROWS}/{path}"), content)?;
    }
    maker.finish(about).map(drop)
}

/// Puts the files of the seed in place that an empty disk holds, and says where its rows have to be. Done again with each
/// start until the volume has formed: until then nothing has come to them.
pub(crate) fn begin(dir: &Path, membership: Membership) -> Result<Option<Vector>, BeginError> {
    let held = dir.join(DIR);
    let unusable = |error| BeginError::Dir(dir.to_owned(), error);
    removed(std::fs::remove_dir_all(dir.join(LEAVING))).map_err(unusable)?;
    if !held.exists() {
        return Ok(None);
    }
    if let Membership::Member(_) | Membership::Lost(_) = membership {
        // It may be from before: whoever has lost its votes gets the rows of the present.
        forget(dir).map_err(unusable)?;
        return Ok(None);
    }
    let seed = Seed::open(&held)?;
    let about = seed.about();
    formats::check_newer(&held, u64::from(about.rows_format), ROWS_FORMAT)?;
    for old in [ROWS, "log", "records"] {
        removed(std::fs::remove_dir_all(dir.join(old))).map_err(unusable)?;
    }
    seed.lay(dir)?;
    let at = node_archive::vector(about);
    tracing::info!(cluster = about.cluster, %at, "beginning from a snapshot");
    Ok(Some(at))
}

/// The volume has formed, and the seed is only in the way.
pub(crate) fn forget(dir: &Path) -> io::Result<()> {
    removed(std::fs::remove_dir_all(dir.join(DIR))).map(drop)
}
