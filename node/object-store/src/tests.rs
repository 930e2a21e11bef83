mod damage;
mod ownership;
mod repair;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::TryStreamExt;
use node_archive::{Archive, ArchiveError, Mark, Moment, Writer};
use node_base_backup::{About, Maker};
use node_core::ids::{Epoch, Position, Seat, Seq, TxnId, Vector};
use node_core::txn::{Txn, Write};
use node_core::wire::FeedItem;
use object_store::memory::InMemory;
use object_store::path::Path as Key;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::sync::watch;

use crate::copier::Work;
use crate::names::{ChunkName, Contents, Held, Object, SeedName};
use crate::*;

const DAY_MS: u64 = 86_400_000;

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64
}

/// In memory where that is possible, because a restore syncs every file.
fn temporary() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a temporary directory")
}

fn up_to(seq: u64) -> Vector {
    let mut at = Vector::new();
    at.advance(Seat(0), Position { epoch: Epoch(1), seq: Seq(seq) });
    at
}

/// An archive of one volume, with a transaction each second since its begin.
struct Recorded {
    dir: tempfile::TempDir,
    volume: u64,
    begin: u64,
    writer: Writer,
}

impl Recorded {
    fn new(volume: u64, begin: u64) -> Recorded {
        let dir = temporary();
        let writer = Writer::open(&Archive::of(dir.path()), volume).expect("new");
        Recorded { dir, volume, begin, writer }
    }
    /// With a seed at 2, and chunks that end at 2 and 4.
    fn seeded(volume: u64, begin: u64) -> Recorded {
        let mut recorded = Recorded::new(volume, begin);
        recorded.write(1..=2);
        recorded.seed(2);
        recorded.write(3..=4);
        recorded
    }
    fn write(&mut self, seqs: std::ops::RangeInclusive<u64>) {
        for seq in seqs {
            let id = TxnId { seat: Seat(0), epoch: Epoch(1), seq: Seq(seq) };
            let writes = vec![Write { key: Bytes::from_static(b"k"), base: None, value: None }];
            let txn = Txn { id, deps: Vector::new(), writes, checks: vec![], bulk: None };
            self.writer.take(vec![FeedItem::Commit(Arc::new(txn))]).expect("written");
            let asked = self.at(seq);
            self.writer.mark(Mark { asked, answered: asked, at: up_to(seq) }).expect("written");
        }
        self.writer.complete().expect("written");
    }
    fn at(&self, seq: u64) -> Moment {
        Moment(self.begin + 1_000 * seq)
    }
    /// Places a seed of what has been written.
    fn seed(&mut self, seq: u64) {
        let dir = Archive::of(self.dir.path()).place_of_new(&format!("{:016x}", self.volume));
        self.seed_in(&dir, seq);
        self.writer.look_for_seed(Moment(self.begin + 100 * DAY_MS), 1_000).expect("read");
    }
    fn snapshot(&self, name: &str, seq: u64) {
        self.seed_in(&self.copier().snapshots.join(name), seq);
    }
    /// With a file of its own and one that all have.
    fn seed_in(&self, dir: &Path, seq: u64) {
        std::fs::create_dir_all(dir).expect("made");
        let mut maker = Maker::new(dir);
        maker.write("rows/common".into(), b"common").expect("written");
        maker.write("rows/own".into(), seq.to_string().as_bytes()).expect("written");
        let about = About {
            format: node_base_backup::FORMAT,
            rows_format: 1,
            cluster: "shop".into(),
            volume: format!("{:016x}", self.volume),
            made: self.at(seq).0,
            at: vec![(0, 1, seq)],
            manifest: None,
            files: Vec::new(),
        };
        maker.finish(about).expect("written");
    }
    fn copier(&self) -> Copier {
        Copier {
            place: Place::default(),
            keys: None,
            cluster: "shop".into(),
            archive: self.dir.path().to_owned(),
            snapshots: self.dir.path().join("snapshots"),
            retention: Duration::from_secs(86_400),
            access: Access::Write,
        }
    }
    async fn copy(&self, store: &Arc<InMemory>) -> Result<(), StoreError> {
        work(&self.copier(), store).copy(Some(self.volume)).await
    }
    /// One round of a run that goes on, with a new listing of the store. The status after it.
    async fn round(&self, work: &mut Work<'_>, store: &Arc<InMemory>) -> StoreStatus {
        work.folders.values_mut().for_each(|folder| folder.listed = None);
        work.bucket = Some(bucket(store));
        let done = work.copy(Some(self.volume)).await;
        work.tell(done);
        work.status.borrow().clone()
    }
}

fn work<'a>(copier: &'a Copier, store: &Arc<InMemory>) -> Work<'a> {
    Work::new(copier, Some(bucket(store)), watch::channel(StoreStatus::default()).0)
}

/// The objects whose names contain a text, in order.
async fn keys(store: &InMemory, part: &str) -> Vec<Key> {
    let all: Vec<_> = store.list(None).try_collect().await.expect("listed");
    all.into_iter().map(|object| object.location).filter(|key| key.as_ref().contains(part)).collect()
}

async fn bytes_of(store: &InMemory, key: &Key) -> Bytes {
    store.get(key).await.expect("there").bytes().await.expect("read")
}

/// Makes the owner's claim as old as the history of the tests.
async fn age_claim(store: &Arc<InMemory>) {
    let owner = bucket(store).owner().await.expect("read").expect("there is one");
    bucket(store).set_owner(&owner::Owner { claimed: 0, ..owner }).await.expect("written");
}

fn bucket(store: &Arc<InMemory>) -> Bucket {
    Bucket::on(store.clone(), "backups", "some/where", "shop")
}

async fn back(store: &Arc<InMemory>, wanted: Option<Moment>) -> Result<Moment, StoreError> {
    let into = temporary();
    let found = fetch(&bucket(store), "shop", None, wanted, into.path()).await?.moment;
    assert_eq!(Archive::of(into.path()).find(found)?.mark.asked, found);
    Ok(found)
}

#[tokio::test]
async fn what_an_archive_has_comes_back_at_every_moment() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::new(7, now() - 600_000);
    recorded.write(1..=2);
    recorded.seed(2);
    recorded.write(3..=6);
    recorded.copy(&store).await.expect("copied");
    recorded.write(7..=9);
    recorded.copy(&store).await.expect("copied");
    assert_eq!(back(&store, None).await.expect("there"), recorded.at(9));
    let between = Moment(recorded.at(5).0 + 500);
    assert_eq!(back(&store, Some(between)).await.expect("there"), recorded.at(5));
    let said = back(&store, Some(recorded.at(1))).await.expect_err("before the seed").to_string();
    assert!(said.contains("the first moment is"), "{said}");
    let said = back(&store, Some(Moment(now() + DAY_MS))).await.expect_err("to come").to_string();
    assert!(said.contains("the last moment is"), "{said}");
    let (other, into) = (Bucket::on(store, "backups", "", "shop"), temporary());
    assert!(matches!(fetch(&other, "shop", None, None, into.path()).await, Err(StoreError::Nothing(_))));
}

#[tokio::test]
async fn files_that_two_seeds_have_are_there_once_and_go_with_the_last_one() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::new(7, now() - 3 * DAY_MS);
    recorded.write(1..=2);
    recorded.seed(2);
    recorded.write(3..=4);
    recorded.copy(&store).await.expect("copied");
    let held = async || bucket(&store).held(&format!("{:016x}", 7)).await.expect("listed");
    let before = held().await;
    assert_eq!((before.files.len(), before.seeds.len(), before.chunks.len()), (2, 1, 1));
    recorded.seed(4);
    recorded.write(5..=6);
    recorded.copy(&store).await.expect("copied");
    let after = held().await;
    // The older seed serves nothing within a day, and its own file and what only it needs have gone with it.
    assert_eq!((after.files.len(), after.seeds.len()), (2, 1));
    assert!(!after.has(&Object::Chunk(*before.chunks.first().expect("there was one"))));
}

#[tokio::test]
async fn snapshots_are_there_for_as_long_as_they_are_kept_here_whatever_becomes_of_the_history() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::new(7, now() - 9 * DAY_MS);
    recorded.write(1..=2);
    recorded.seed(2);
    recorded.snapshot("monday", 2);
    recorded.snapshot("tuesday", 3);
    recorded.write(3..=4);
    recorded.copy(&store).await.expect("copied");
    let held = async || bucket(&store).held(&format!("{:016x}", 7)).await.expect("listed");
    assert_eq!((held().await.snapshots.len(), held().await.files.len()), (2, 3), "they share a file");
    let back = async |name: &str| {
        let into = temporary();
        fetch_snapshot(&bucket(&store), "shop", None, name, into.path()).await
    };
    assert_eq!(back("monday").await.expect("there"), recorded.at(2));
    std::fs::remove_dir_all(recorded.copier().snapshots.join("monday")).expect("removed");
    // Another one of the same name.
    std::fs::remove_dir_all(recorded.copier().snapshots.join("tuesday")).expect("removed");
    recorded.snapshot("tuesday", 4);
    recorded.copy(&store).await.expect("copied");
    assert_eq!(back("tuesday").await.expect("there"), recorded.at(4));
    let said = back("monday").await.expect_err("it is gone").to_string();
    assert_eq!(said, "the store has no snapshot monday of shop: the names are tuesday");
    // A disk that was lost says nothing of what was there.
    let tuesday = recorded.at(4);
    drop(recorded);
    age_claim(&store).await;
    let new = Recorded::new(7, now() - 9 * DAY_MS);
    new.copy(&store).await.expect("copied");
    assert_eq!(back("tuesday").await.expect("there"), tuesday);
}

#[test]
fn without_knowing_what_a_seed_has_no_file_goes() {
    let chunk = |first| ChunkName { first: Moment(first), last: Moment(first + 5), number: first };
    let seed = |since, begins| SeedName { since: Moment(since), begins: chunk(begins) };
    let mut held = Held::default();
    for object in [Object::File(1), Object::File(2), Object::Seed(seed(10, 0)), Object::Seed(seed(30, 20))] {
        held.add(object);
    }
    (0..5).for_each(|number| held.add(Object::Chunk(chunk(10 * number))));
    assert!(rules::unneeded(&held, Moment(30), false).is_empty(), "an unreadable seed replaces no other");
    held.seeds.insert(seed(30, 20), Some(Contents { made: 0, files: [(3, 1)].into() }));
    assert!(rules::unneeded(&held, Moment(30), false).is_empty(), "nor does one that lacks a file");
    held.seeds.insert(seed(30, 20), Some(Contents { made: 0, files: [(2, 1)].into() }));
    assert!(rules::unneeded(&held, Moment(29), false).is_empty(), "the first seed is needed");
    let goes =
        [Object::Seed(seed(10, 0)), Object::Chunk(chunk(0)), Object::Chunk(chunk(10)), Object::File(1)];
    assert_eq!(rules::unneeded(&held, Moment(30), false), goes);
    assert_eq!(
        rules::unneeded(&held, Moment(46), true).len(),
        9,
        "the volume has ended, and its time is over"
    );
}
