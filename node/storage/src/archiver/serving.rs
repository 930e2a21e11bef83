//! Moments for those who begin from them: the disks of another cluster, or of this one when it goes back. Each gets the same,
//! however many ask, and whenever. And snapshots, which are moments that stay.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_archive::{Archive, ArchiveError, Moment};
use node_base_backup::Seed;
use node_core::ids::{RunId, StorageId};
use node_core::wire::{Membership, Peer, Reply, Request};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::time::{self, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::snapshots::Snapshots;
use super::{
    Apart, ArchiveConfig, ArchiveOrder, ArchiveStatus, RECOVERED, Wanted, is_nearly_full, recovered,
};
use crate::carrier::{self, Accepted};
use crate::certificates::Part;
use crate::disk::removed;
use crate::node::random;
use crate::reads::chain;
use crate::rebuild::{RebuildError, rebuild};
use crate::seed::now;
use crate::transfer;

/// Where moments are that somebody has asked for.
const MOMENTS: &str = "moments";
/// How long one is kept for others who ask for it.
const KEPT: Duration = Duration::from_secs(600);
const TIDY_EVERY: Duration = Duration::from_secs(60);
/// How long somebody may take to say what he wants.
const PATIENCE: Duration = Duration::from_secs(10);
/// A moment of just now may not be marked yet.
const MARKED: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_millis(250);

struct Shelf {
    config: ArchiveConfig,
    dir: PathBuf,
    /// Held while one is made.
    made: Mutex<BTreeMap<u64, Made>>,
    snapshots: Snapshots,
    status: watch::Sender<ArchiveStatus>,
}

/// A moment that is ready.
struct Made {
    /// When it was last asked for, or its last reader was done.
    used: Instant,
    /// Whoever reads it has this as well.
    readers: Arc<()>,
}

impl Made {
    fn new() -> Made {
        Made { used: Instant::now(), readers: Arc::new(()) }
    }
}

/// Serves until `stop`.
pub(super) async fn serve(
    apart: Apart,
    config: ArchiveConfig,
    status: watch::Sender<ArchiveStatus>,
    stop: CancellationToken,
) {
    let Apart { listener, mut orders } = apart;
    let dir = config.dir.join(MOMENTS);
    let certificates = config.certificates.clone();
    let snapshots = Snapshots::of(config.dir.clone());
    let shelf = Arc::new(Shelf { config, dir, made: Mutex::default(), snapshots, status });
    shelf.clear(&shelf.dir);
    shelf.tell();
    let tasks = TaskTracker::new();
    let accept = {
        let (shelf, tasks, stop) = (shelf.clone(), tasks.clone(), stop.clone());
        move |accepted| {
            let (shelf, stop) = (shelf.clone(), stop.clone());
            drop(tasks.spawn(async move {
                tokio::select! { () = answer(&shelf, accepted) => (), () = stop.cancelled() => () }
            }));
        }
    };
    let tidying = async {
        loop {
            time::sleep(TIDY_EVERY).await;
            shelf.tidy(KEPT).await;
        }
    };
    let ordered = async {
        let mut refused: Option<(Wanted, String)> = None;
        while let Some(ArchiveOrder { wanted, answer }) = orders.recv().await {
            let done = match refused.take_if(|(of, _)| *of == wanted) {
                Some((_, why)) => Err(why),
                None => shelf.obey(&wanted).await,
            };
            // Whoever has left hears of it when he asks again.
            if let Err(Err(why)) = answer.send(done) {
                refused = Some((wanted, why));
            }
        }
        std::future::pending().await
    };
    tokio::select! {
        () = ordered => {}
        () = carrier::serve(listener, certificates, accept, stop.clone()) => {}
        () = tidying => {}
    }
    tasks.close();
    tasks.wait().await;
}

/// Serves one who wants a moment.
async fn answer(shelf: &Arc<Shelf>, accepted: Accepted) {
    let Accepted { remote, sender, mut receiver } = accepted;
    let refuse = |reason: String| {
        tracing::warn!(?remote, reason, "no moment");
        let _ = sender.send(&Reply::Refused { reason });
        sender.close();
    };
    let mut greeted = false;
    while let Ok(Ok(Some(requests))) = timeout(PATIENCE, receiver.recv()).await {
        for request in requests {
            match request {
                Request::Hello { peer: Peer::Archive { .. }, cluster } if cluster == shelf.config.cluster => {
                    let known = shelf.config.certificates.as_ref();
                    if let Some(reason) =
                        known.and_then(|known| known.objection(receiver.certificate(), Part::Instance))
                    {
                        return refuse(reason);
                    }
                    greeted = true;
                    let (id, run, membership) = (StorageId(0), RunId(random()), Membership::Empty);
                    let _ = sender.send(&Reply::Welcome { id, run, membership, zone: String::new() });
                }
                Request::Seed(moment) if greeted => {
                    let found = shelf.find(moment).await;
                    let (runtime, sender) = (Handle::current(), sender.clone());
                    let send = move || {
                        let seed = found.as_ref().map(|(seed, _)| seed).map_err(Clone::clone);
                        transfer::send(seed, &sender, &runtime)
                    };
                    let sent = tokio::task::spawn_blocking(send).await;
                    shelf.keep(moment).await;
                    tracing::info!(?remote, moment, whole = matches!(sent, Ok(Ok(()))), "a moment was sent");
                }
                _ => {
                    return refuse(format!(
                        "this is the archive of {}, for moments only",
                        shelf.config.cluster
                    ));
                }
            }
        }
    }
}

impl Shelf {
    async fn obey(&self, wanted: &Wanted) -> Result<(), String> {
        let changed = match wanted {
            Wanted::Moment(moment) => return self.find(moment.0).await.map(drop),
            Wanted::Snapshot(name) if self.snapshots.has(name) => Ok(()),
            Wanted::Snapshot(name) => self.snapshot(name).await,
            Wanted::Removal(name) => self.snapshots.remove(name),
        };
        self.tell();
        changed
    }

    /// Keeps everything that has been acknowledged by now.
    async fn snapshot(&self, name: &str) -> Result<(), String> {
        if is_nearly_full(&self.config.dir) {
            return Err("the archive's disk is nearly full: remove other snapshots first".to_owned());
        }
        let last = self.wait_for(now()).await.map_err(|_| "nothing is recorded at present".to_owned())?;
        let (snapshots, name) = (self.snapshots.clone(), name.to_owned());
        let made = tokio::task::spawn_blocking(move || snapshots.make(&name, last)).await;
        made.map_err(|error| error.to_string())?
    }

    fn tell(&self) {
        let all = self.snapshots.all();
        self.status.send_modify(|status| status.snapshots = all);
    }

    /// The moment as a seed: always the same one. It stays for as long as the other thing is held.
    async fn find(&self, moment: u64) -> Result<(Seed, Arc<()>), String> {
        if recovered(&self.config.dir) == Some(Moment(moment)) {
            let seed = Seed::open(&self.config.dir.join(RECOVERED)).map_err(|error| chain(&error))?;
            return Ok((seed, Arc::default()));
        }
        let mut made = self.made.lock().await;
        let place = self.dir.join(moment.to_string());
        if !made.contains_key(&moment)
            && let Err(why) = self.make(Moment(moment), &place).await
        {
            self.clear(&place);
            return Err(why);
        }
        let made = made.entry(moment).or_insert_with(Made::new);
        made.used = Instant::now();
        let seed = Seed::open(&place).map_err(|error| chain(&error))?;
        Ok((seed, made.readers.clone()))
    }

    async fn make(&self, moment: Moment, place: &Path) -> Result<(), String> {
        std::fs::create_dir_all(&self.dir).map_err(|error| error.to_string())?;
        if let Some(snapshot) = self.snapshots.find(moment) {
            // It is verified now, because a backtrack stops the cluster before the files are sent. It gets a place of its own
            // because it may be removed while it is read.
            let into = place.to_owned();
            let placed =
                tokio::task::spawn_blocking(move || snapshot.verify().and_then(|()| snapshot.place(&into)));
            return placed.await.map_err(|error| error.to_string())?.map_err(|error| chain(&error));
        }
        self.wait_for(moment).await?;
        let (archive, into) = (self.config.dir.clone(), place.to_owned());
        let built = tokio::task::spawn_blocking(move || rebuild(&archive, moment, &into)).await;
        let built = built.map_err(|error| error.to_string())?;
        built.map(drop).map_err(|error| explain(&error, moment))
    }

    /// It has just been read.
    async fn keep(&self, moment: u64) {
        if let Some(made) = self.made.lock().await.get_mut(&moment) {
            made.used = Instant::now();
        }
    }

    /// Until there is a later one, which it gives: only then it is certain what the moment has.
    async fn wait_for(&self, moment: Moment) -> Result<Moment, String> {
        let begun = Instant::now();
        loop {
            let spans = Archive::of(&self.config.dir).spans().map_err(|error| chain(&error))?;
            let last = spans.iter().map(|(_, end)| *end).max();
            if let Some(last) = last.filter(|last| *last >= moment) {
                return Ok(last);
            }
            if begun.elapsed() >= MARKED {
                return Err(absent(moment, last, None));
            }
            time::sleep(LOOK_EVERY).await;
        }
    }

    /// Removes what nobody has used for so long.
    async fn tidy(&self, kept: Duration) {
        let mut made = self.made.lock().await;
        // A large one takes longer than that to be sent.
        let over = |made: &Made| Arc::strong_count(&made.readers) == 1 && made.used.elapsed() >= kept;
        for (old, _) in made.extract_if(.., |_, made| over(made)) {
            self.clear(&self.dir.join(old.to_string()));
        }
    }

    fn clear(&self, place: &Path) {
        if let Err(error) = removed(std::fs::remove_dir_all(place)) {
            tracing::warn!(%error, ?place, "an old moment stays on the disk");
        }
    }
}

fn explain(error: &RebuildError, wanted: Moment) -> String {
    match error {
        RebuildError::Archive(ArchiveError::Absent { before, after }) => absent(wanted, *before, *after),
        error => chain(error),
    }
}

fn absent(wanted: Moment, before: Option<Moment>, after: Option<Moment>) -> String {
    format!("{wanted} cannot be reached: {}", node_archive::nearest(before, after))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shelf(dir: &Path) -> Shelf {
        let config = ArchiveConfig {
            cluster: "shop".to_owned(),
            storage: Vec::new(),
            dir: dir.to_owned(),
            window: Duration::ZERO,
            certificates: None,
            copying: None,
        };
        let snapshots = Snapshots::of(config.dir.clone());
        let status = watch::Sender::new(ArchiveStatus::default());
        Shelf { config, dir: dir.join(MOMENTS), made: Mutex::default(), snapshots, status }
    }

    #[tokio::test]
    async fn a_damaged_snapshot_is_refused_when_a_backtrack_is_prepared() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let table = dir.path().join("table");
        std::fs::write(&table, "rows").expect("written");
        let mut maker = node_base_backup::Maker::new(&dir.path().join("snapshots/monday"));
        maker.share(&table, "rows/table".to_owned(), xxhash_rust::xxh3::xxh3_128(b"rows")).expect("shared");
        let about = crate::seed::about(&<_>::default(), "shop".to_owned(), "7".to_owned(), Moment(7));
        maker.finish(about).expect("written");
        std::fs::write(&table, "rowz").expect("written");
        let refusal = shelf(dir.path()).obey(&Wanted::Moment(Moment(7))).await.expect_err("it is damaged");
        assert!(refusal.contains("monday/rows/table\" is damaged"), "{refusal}");
    }

    #[tokio::test]
    async fn a_moment_stays_for_as_long_as_somebody_reads_it() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (shelf, moments) = (shelf(dir.path()), dir.path().join(MOMENTS));
        std::fs::create_dir_all(moments.join("7")).expect("made");
        let reader = shelf.made.lock().await.entry(7).or_insert_with(Made::new).readers.clone();
        shelf.tidy(Duration::ZERO).await;
        assert!(moments.join("7").exists(), "a large one is on its way for long");
        drop(reader);
        shelf.tidy(KEPT).await;
        assert!(moments.join("7").exists(), "others may ask for it");
        shelf.tidy(Duration::ZERO).await;
        assert!(!moments.join("7").exists());
    }
}
