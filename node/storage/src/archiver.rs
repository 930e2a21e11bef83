//! The archive role: follows the decided history of one storage node after the other, as a replica does, and records it with
//! marks of time (`docs/rfcs/0013-archive.md`). Nobody waits for it: what it misses is a gap, and asks for a new seed.
//!
//! ```text
//! connect ─▶ what volume is it? ─▶ subscribe behind what is recorded ─▶ history, and each second a mark
//!    ▲                                                                        │ silence, another volume, a full disk
//!    └────────────────────────────────────────────────────────────────────────┘
//! ```

mod copied;
mod seeding;
mod serving;
mod snapshots;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_archive::{Archive, ArchiveError, Mark, Moment, Writer};
use node_core::ids::Vector;
use node_core::txn::Bulk;
use node_core::wire::{FeedItem, Membership, Reply, Request};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{self, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::carrier::{self, CarrierError, Receiver, Sender};
use crate::certificates::{Certificates, Part};
use crate::disk::{self, removed};
use crate::reads::chain;
use crate::rebuild::moment_of;
use crate::records::RecordCopy;
use crate::seed::now;
use crate::transfer::{TransferError, greet};
pub use copied::{CopiedError, leave_one};
pub use snapshots::Snapshot;

const MARK_EVERY: Duration = Duration::from_secs(1);
/// How often it looks for what nobody needs any more.
const PRUNE_EVERY: Duration = Duration::from_secs(60);
/// Only complete chunks are copied: so long is a store behind, and where nothing has been written it may be a minute.
const CHUNK_EVERY: Duration = Duration::from_secs(10);
const IDLE_CHUNK_EVERY: Duration = Duration::from_secs(60);
/// What is not copied yet stays for so long beyond its time.
const UNCOPIED_STAYS: Duration = Duration::from_secs(24 * 3_600);
/// A storage node that does not answer for so long is left for another one.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long the last mark may take when the role ends.
const LAST_MARK: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(250);
/// Room that is left to others on the disk, or a tenth of it if that is less.
const RESERVE_BYTES: u64 = 2 << 30;

#[derive(Clone, Debug)]
pub struct ArchiveConfig {
    pub cluster: String,
    /// `host:port` of every storage node.
    pub storage: Vec<String>,
    pub dir: PathBuf,
    /// So long ago a moment can be reached, at least.
    pub window: Duration,
    pub certificates: Option<Arc<Certificates>>,
    /// Somebody copies it into a store.
    pub copying: Option<Copying>,
}

/// What an archive and whoever copies it tell each other.
#[derive(Clone, Debug)]
pub struct Copying {
    /// The volume whose history is written now.
    pub recording: watch::Sender<Option<u64>>,
    /// Everything up to there has been copied.
    pub copied: watch::Receiver<Option<Moment>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveStatus {
    /// It is following a storage node.
    pub follows: bool,
    /// From when to when every moment can be reached, the oldest first.
    pub spans: Vec<(Moment, Moment)>,
    /// The volume for whose archive somebody is to make a seed.
    pub wants_seed: Option<u64>,
    /// What is not as it should be, for a person.
    pub trouble: Option<String>,
    /// What it keeps by name, the oldest first.
    pub snapshots: Vec<Snapshot>,
}

/// Why a storage node is left.
#[derive(Debug, thiserror::Error)]
enum Left {
    #[error(transparent)]
    Carrier(#[from] CarrierError),
    #[error("the connection is closed")]
    Closed(#[from] carrier::Closed),
    #[error(transparent)]
    Ungreeted(#[from] TransferError),
    #[error("it is not a member of a volume")]
    Foreign,
    #[error("it does not answer")]
    Silent,
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("there is no room")]
    Full,
}

/// What an archive has that gives moments to others.
#[derive(Debug)]
pub struct Apart {
    /// Where they ask.
    pub listener: TcpListener,
    pub orders: mpsc::Receiver<ArchiveOrder>,
}

/// Somebody wants something of an archive.
#[derive(Debug)]
pub struct ArchiveOrder {
    pub wanted: Wanted,
    /// Why it cannot be had, for a person.
    pub answer: oneshot::Sender<Result<(), String>>,
}

/// What an archive can be asked for. Once it is there, or gone, asking again changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// It is to be ready when somebody begins from it.
    Moment(Moment),
    /// Everything that has been acknowledged by now is to stay, under a name that a file can have.
    Snapshot(String),
    /// The snapshot of that name is to go.
    Removal(String),
}

/// Where a moment is that has come from a store, for the disks of this cluster itself: the first ones that begin from it.
const RECOVERED: &str = "recovered";

/// Which one, if there is one.
pub fn recovered(dir: &Path) -> Option<Moment> {
    moment_of(&dir.join(RECOVERED))
}

/// Runs until `stop`, keeping `status` up to date. `apart`: the archive has no disk in common with anybody. It sees to its own
/// seeds, and gives moments to those who ask for them there.
pub async fn run(
    config: ArchiveConfig,
    apart: Option<Apart>,
    stop: CancellationToken,
    status: watch::Sender<ArchiveStatus>,
) -> Result<(), ArchiveError> {
    let io = |source| ArchiveError::Io { action: "use", path: config.dir.clone(), source };
    std::fs::create_dir_all(&config.dir).map_err(io)?;
    let _alone = disk::take(&config.dir).map_err(io)?;
    let Some(apart) = apart else { return record(config, status, None, &stop).await };
    let (unseeded, why) = watch::channel(None);
    let (own, told, tells) = (config.clone(), status.subscribe(), status.clone());
    let (recorded, (), ()) = tokio::join!(
        async {
            let _stop = stop.clone().drop_guard();
            record(config.clone(), status, Some(why), &stop).await
        },
        seeding::keep(&own, told, &unseeded, &stop),
        serving::serve(apart, own.clone(), tells, stop.clone()),
    );
    recorded
}

async fn record(
    config: ArchiveConfig,
    status: watch::Sender<ArchiveStatus>,
    unseeded: Option<watch::Receiver<Option<String>>>,
    stop: &CancellationToken,
) -> Result<(), ArchiveError> {
    let archive = Archive::of(&config.dir);
    let mut archiver = Archiver { archive, config, status, unseeded, earlier: Vec::new() };
    for address in archiver.config.storage.clone().iter().cycle() {
        let ended = archiver.follow(address, stop).await;
        if stop.is_cancelled() {
            break;
        }
        let Err(left) = ended else { continue };
        let text = chain(&left);
        tracing::info!(storage = address, reason = text, "another storage node is asked for the history");
        let full = matches!(&left, Left::Full) || matches!(&left, Left::Archive(error) if error.is_full());
        archiver.status.send_modify(|status| {
            status.follows = false;
            if full {
                status.trouble = Some(format!(
                    "the disk of {:?} is nearly full: nothing is recorded before there is room",
                    archiver.config.dir
                ));
            } else if let Left::Archive(_) = &left {
                status.trouble = Some(text);
            }
        });
        let pause = if full { PATIENCE } else { RETRY };
        tokio::select! { () = time::sleep(pause) => {}, () = stop.cancelled() => break }
    }
    if let Some(copying) = &archiver.config.copying {
        copying.recording.send_replace(None);
    }
    Ok(())
}

/// When something was last done.
struct Done {
    pruned: Instant,
    completed: Instant,
    /// What could be restored by then.
    restorable: (Option<Vector>, Option<Moment>),
}

struct Archiver {
    config: ArchiveConfig,
    archive: Archive,
    status: watch::Sender<ArchiveStatus>,
    /// Why there is no seed, where this process sees to that.
    unseeded: Option<watch::Receiver<Option<String>>>,
    /// What can be reached of volumes before this one.
    earlier: Vec<(Moment, Moment)>,
}

/// A question for a mark that is open.
struct Asked {
    id: u64,
    at: Moment,
    since: Instant,
}

impl Archiver {
    async fn connect(&self, address: &str) -> Result<(Sender<Request>, Receiver<Reply>, u64), Left> {
        let certificates = self.config.certificates.as_deref();
        match greet(address, &self.config.cluster, certificates, Part::Storage).await? {
            (sender, receiver, Membership::Member(volume)) => Ok((sender, receiver, volume)),
            _ => Err(Left::Foreign),
        }
    }

    /// Follows a storage node until it is time for another one, or to end.
    async fn follow(&mut self, address: &str, stop: &CancellationToken) -> Result<(), Left> {
        let (sender, mut receiver, volume) = tokio::select! {
            connected = self.connect(address) => connected?,
            () = stop.cancelled() => return Ok(()),
        };
        // With a volume there all its disks have begun.
        let needless = self.config.dir.join(RECOVERED);
        let gone = removed(std::fs::remove_dir_all(&needless));
        gone.map_err(|source| ArchiveError::Io { action: "remove", path: needless, source })?;
        let mut writer = Writer::open(&self.archive, volume)?;
        self.make_room(&mut writer)?;
        self.earlier = self.archive.spans()?;
        writer.spans().iter().for_each(|own| self.earlier.retain(|span| span != own));
        sender.send(&Request::Subscribe { number: 1, from: writer.at().clone() })?;
        tracing::info!(storage = address, volume = format!("{volume:016x}"), at = %writer.at(), "recording");
        let mut ticks = time::interval(MARK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        if let Some(copying) = &self.config.copying {
            copying.recording.send_replace(Some(volume));
        }
        let (mut asked, mut marks): (Option<Asked>, u64) = (None, 0);
        let mut done =
            Done { pruned: Instant::now(), completed: Instant::now(), restorable: writer.restorable() };
        let mut ending: Option<Instant> = None;
        loop {
            let ask = tokio::select! {
                replies = receiver.recv() => {
                    for reply in replies?.ok_or(carrier::Closed)? {
                        self.hear(reply, address, &mut writer, &mut asked).await?;
                    }
                    if ending.is_some() && asked.is_none() && writer.is_marked() {
                        return Ok(writer.complete()?);
                    }
                    false
                }
                _ = ticks.tick() => true,
                // So that the last second is there, too.
                () = stop.cancelled(), if ending.is_none() => {
                    ending = Some(Instant::now());
                    asked = None;
                    true
                }
            };
            if ending.is_some_and(|since| since.elapsed() >= LAST_MARK) {
                return Ok(writer.complete()?);
            }
            if !ask {
                continue;
            }
            if asked.as_ref().is_some_and(|asked| asked.since.elapsed() >= PATIENCE) {
                return Err(Left::Silent);
            }
            if asked.is_none() {
                marks += 1;
                sender.send(&Request::Mark(marks))?;
                asked = Some(Asked { id: marks, at: now(), since: Instant::now() });
            }
            self.tidy(&mut writer, &mut done)?;
            self.make_room(&mut writer)?;
            self.tell(volume, &mut writer)?;
        }
    }

    /// Does now and then what need not be done each second.
    fn tidy(&self, writer: &mut Writer, done: &mut Done) -> Result<(), Left> {
        let copying = self.config.copying.as_ref();
        // A write counts once a mark covers it: before that, completing the chunk would not make it restorable.
        let every = if writer.restorable() == done.restorable { IDLE_CHUNK_EVERY } else { CHUNK_EVERY };
        if copying.is_some() && done.completed.elapsed() >= every {
            (done.completed, done.restorable) = (Instant::now(), writer.restorable());
            writer.complete()?;
        }
        if done.pruned.elapsed() >= PRUNE_EVERY {
            done.pruned = Instant::now();
            let due = now().0.saturating_sub(self.window_ms());
            let copied = copying.map_or(due, |copying| copying.copied.borrow().map_or(0, |moment| moment.0));
            let latest = due.saturating_sub(UNCOPIED_STAYS.as_millis() as u64);
            writer.prune(Moment(due.min(copied).max(latest)))?;
        }
        Ok(())
    }

    fn window_ms(&self) -> u64 {
        u64::try_from(self.config.window.as_millis()).unwrap_or(u64::MAX)
    }

    async fn hear(
        &self,
        reply: Reply,
        address: &str,
        writer: &mut Writer,
        asked: &mut Option<Asked>,
    ) -> Result<(), Left> {
        match reply {
            Reply::Feed { items, .. } => self.record(items, address, writer).await?,
            Reply::FeedReset { at } => {
                if !writer.at().is_empty() {
                    tracing::warn!(had = %writer.at(), goes_on = %at, "a part of the history is gone: a new seed is wanted");
                }
                writer.skip_to(at)?;
            }
            Reply::Marked { id, at } => {
                if let Some(asked) = asked.take_if(|asked| asked.id == id) {
                    writer.mark(Mark { asked: asked.at, answered: now(), at })?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Records history, and before a large transaction what it wrote.
    async fn record(&self, items: Vec<FeedItem>, address: &str, writer: &mut Writer) -> Result<(), Left> {
        let mut small = Vec::with_capacity(items.len());
        for item in items {
            let (seat, to) = item.reaches();
            if let FeedItem::Commit(txn) = &item
                && let Some(bulk) = &txn.bulk
                && writer.at().get(seat) < to
                && !self.pull(bulk, address, writer).await?
            {
                tracing::warn!(txn = %txn.id, "what a large transaction wrote is gone: a new seed is wanted");
                writer.take(std::mem::take(&mut small))?;
                let mut behind = writer.at().clone();
                behind.advance(seat, to);
                writer.skip_to(behind)?;
                continue;
            }
            small.push(item);
        }
        Ok(writer.take(small)?)
    }

    /// Copies a bulk record, over a connection of its own: meanwhile the history waits at the storage node. False if nobody
    /// has it.
    async fn pull(&self, bulk: &Bulk, address: &str, writer: &Writer) -> Result<bool, Left> {
        let others = self.config.storage.iter().filter(|other| *other != address);
        for from in std::iter::once(address).chain(others.map(String::as_str)) {
            match self.pull_from(bulk, from, writer).await {
                Ok(true) => return Ok(true),
                Err(Left::Archive(error)) => return Err(error.into()),
                Ok(false) | Err(_) => {}
            }
        }
        Ok(false)
    }

    async fn pull_from(&self, bulk: &Bulk, address: &str, writer: &Writer) -> Result<bool, Left> {
        let (sender, mut receiver, _) = self.connect(address).await?;
        let (record, dir) = (bulk.record, writer.records());
        let failed = |source| ArchiveError::Io { action: "write", path: dir.clone(), source };
        let mut file = RecordCopy::create(&dir, record).map_err(failed)?;
        while file.bytes() < bulk.bytes {
            sender.send(&Request::Pull { record, from: file.bytes() })?;
            let before = file.bytes();
            while file.bytes() == before {
                let replies = time::timeout(PATIENCE, receiver.recv()).await.map_err(|_| Left::Silent)??;
                for reply in replies.ok_or(carrier::Closed)? {
                    match reply {
                        Reply::Piece { from, bytes, .. } if from == file.bytes() && !bytes.is_empty() => {
                            file.append(&bytes).map_err(failed)?;
                        }
                        Reply::Piece { .. } | Reply::Unheld { .. } => return Ok(false),
                        _ => {}
                    }
                }
            }
        }
        file.complete().map_err(failed)?;
        Ok(true)
    }

    /// Others need the disk more. What is oldest goes.
    fn make_room(&self, writer: &mut Writer) -> Result<(), Left> {
        while is_nearly_full(&self.config.dir) {
            tracing::warn!("the disk is nearly full: the oldest part of the archive goes");
            if !writer.make_room()? {
                return Err(Left::Full);
            }
        }
        Ok(())
    }

    fn tell(&self, volume: u64, writer: &mut Writer) -> Result<(), Left> {
        let wants_seed = writer.look_for_seed(now(), self.window_ms())?.then_some(volume);
        let own = writer.spans();
        // The present is behind a gap, until there is a seed.
        let gap = !own.is_empty() && !writer.is_served();
        let trouble = gap.then(|| "a part of the history is missing: a new seed is being made".to_owned());
        let unseeded = self.unseeded.as_ref().and_then(|why| why.borrow().clone());
        let trouble = unseeded.filter(|_| wants_seed.is_some()).or(trouble);
        let spans = self.earlier.iter().copied().chain(own).collect();
        self.status.send_modify(|status| {
            let snapshots = std::mem::take(&mut status.snapshots);
            *status = ArchiveStatus { follows: true, spans, wants_seed, trouble, snapshots };
        });
        Ok(())
    }
}

/// Whether others need what is left of the disk.
fn is_nearly_full(dir: &Path) -> bool {
    disk::space(dir).is_ok_and(|space| space.free < RESERVE_BYTES.min(space.total / 10))
}
