mod damage;
mod ownership;
mod repair;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::TryStreamExt;
use node_archive::{Archive, ArchiveError, ArchiveWriter, RestorePoint, TimeIndexEntry};
use node_base_backup::{BackupManifest, BaseBackupBuilder};
use node_core::ids::{Epoch, Seq, StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::txn::{Txn, Write};
use node_core::wire::ChangeFeedItem;
use object_store::memory::InMemory;
use object_store::path::Path as Key;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::sync::watch;

use crate::object_names::{BaseBackupName, ChunkName, ManifestSummary, ObjectName, VolumeFolderListing};
use crate::uploader::UploadSession;
use crate::*;

const DAY_MS: u64 = 86_400_000;

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64
}

/// Creates a temporary directory, in memory if possible, because a restore syncs every file.
fn temp_dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a temporary directory")
}

fn vector_at(seq: u64) -> VersionVector {
    let mut at = VersionVector::new();
    at.advance(WriterSlot(0), StreamPosition { epoch: Epoch(1), seq: Seq(seq) });
    at
}

/// A test archive of one volume, with one transaction per second.
struct TestArchive {
    dir: tempfile::TempDir,
    volume: u64,
    begin: u64,
    writer: ArchiveWriter,
}

impl TestArchive {
    fn new(volume: u64, begin: u64) -> TestArchive {
        let dir = temp_dir();
        let writer = ArchiveWriter::open(&Archive::new(dir.path()), volume).expect("new");
        TestArchive { dir, volume, begin, writer }
    }
    /// Creates an archive with a base backup at transaction 2, and chunks that end at 2 and 4.
    fn with_base_backup(volume: u64, begin: u64) -> TestArchive {
        let mut recorded = TestArchive::new(volume, begin);
        recorded.write(1..=2);
        recorded.add_base_backup(2);
        recorded.write(3..=4);
        recorded
    }
    fn write(&mut self, seqs: std::ops::RangeInclusive<u64>) {
        for seq in seqs {
            let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) };
            let writes = vec![Write { key: Bytes::from_static(b"k"), base: None, value: None }];
            let txn = Txn { id, deps: VersionVector::new(), writes, checks: vec![], bulk: None };
            self.writer.append_items(vec![ChangeFeedItem::Commit(Arc::new(txn))]).expect("written");
            let asked = self.at(seq);
            self.writer
                .add_time_entry(TimeIndexEntry {
                    requested_at: asked,
                    responded_at: asked,
                    at: vector_at(seq),
                })
                .expect("written");
        }
        self.writer.complete_chunk().expect("written");
    }
    fn at(&self, seq: u64) -> RestorePoint {
        RestorePoint(self.begin + 1_000 * seq)
    }
    /// Adds a base backup of the transactions written so far.
    fn add_base_backup(&mut self, seq: u64) {
        let dir = Archive::new(self.dir.path()).pending_backup_dir(&format!("{:016x}", self.volume));
        self.write_base_backup(&dir, seq);
        self.writer.poll_base_backup(RestorePoint(self.begin + 100 * DAY_MS), 1_000).expect("read");
    }
    fn snapshot(&self, name: &str, seq: u64) {
        self.write_base_backup(&self.uploader().snapshots.join(name), seq);
    }
    /// Writes a base backup with one unique file and one file that all backups share.
    fn write_base_backup(&self, dir: &Path, seq: u64) {
        std::fs::create_dir_all(dir).expect("made");
        let mut maker = BaseBackupBuilder::new(dir);
        maker.write_file("rows/common".into(), b"common").expect("written");
        maker.write_file("rows/own".into(), seq.to_string().as_bytes()).expect("written");
        let about = BackupManifest {
            format: node_base_backup::BACKUP_FORMAT,
            rows_format: 1,
            cluster: "shop".into(),
            volume: format!("{:016x}", self.volume),
            created_at_ms: self.at(seq).0,
            at: vec![(0, 1, seq)],
            cluster_manifest: None,
            files: Vec::new(),
        };
        maker.finish(about).expect("written");
    }
    fn uploader(&self) -> Uploader {
        Uploader {
            location: BucketLocation::default(),
            // The file does not exist, so a session without a test bucket fails instead of using the AWS chain.
            credentials_path: Some(self.dir.path().join("keys")),
            cluster: "shop".into(),
            archive: self.dir.path().to_owned(),
            snapshots: self.dir.path().join("snapshots"),
            retention: Duration::from_secs(86_400),
            access: PrefixAccess::Write,
        }
    }
    async fn upload(&self, store: &Arc<InMemory>) -> Result<(), ObjectStoreError> {
        session(&self.uploader(), store).run_cycle(Some(self.volume)).await
    }
    /// Runs one upload cycle with a fresh listing and returns the resulting status.
    async fn run_cycle(&self, session: &mut UploadSession<'_>, store: &Arc<InMemory>) -> UploadStatus {
        session.folders.values_mut().for_each(|folder| folder.listed_at = None);
        session.bucket = Some(bucket(store));
        let done = session.run_cycle(Some(self.volume)).await;
        session.publish_status(done);
        session.status.borrow().clone()
    }
}

fn session<'a>(uploader: &'a Uploader, store: &Arc<InMemory>) -> UploadSession<'a> {
    UploadSession::new(uploader, Some(bucket(store)), watch::channel(UploadStatus::default()).0)
}

/// Returns the sorted keys of the objects whose names contain `part`.
async fn keys(store: &InMemory, part: &str) -> Vec<Key> {
    let all: Vec<_> = store.list(None).try_collect().await.expect("listed");
    all.into_iter().map(|object| object.location).filter(|key| key.as_ref().contains(part)).collect()
}

async fn bytes_of(store: &InMemory, key: &Key) -> Bytes {
    store.get(key).await.expect("there").bytes().await.expect("read")
}

/// Backdates the owner's claim so that it predates the test's change log.
async fn backdate_claim(store: &Arc<InMemory>) {
    let owner = bucket(store).read_owner().await.expect("read").expect("there is one");
    bucket(store)
        .set_owner(&crate::ownership::PrefixOwner { claimed_at_ms: 0, ..owner })
        .await
        .expect("written");
}

fn bucket(store: &Arc<InMemory>) -> Bucket {
    Bucket::with_store(store.clone(), "backups", "some/where", "shop")
}

async fn restore(
    store: &Arc<InMemory>,
    target_time: Option<RestorePoint>,
) -> Result<RestorePoint, ObjectStoreError> {
    let into = temp_dir();
    let found = fetch(&bucket(store), "shop", None, target_time, into.path()).await?.restore_point;
    assert_eq!(Archive::new(into.path()).find(found)?.time_entry.requested_at, found);
    Ok(found)
}

#[tokio::test]
async fn every_uploaded_point_in_time_is_restorable() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::new(7, now() - 600_000);
    recorded.write(1..=2);
    recorded.add_base_backup(2);
    recorded.write(3..=6);
    recorded.upload(&store).await.expect("copied");
    recorded.write(7..=9);
    recorded.upload(&store).await.expect("copied");
    assert_eq!(restore(&store, None).await.expect("there"), recorded.at(9));
    let between = RestorePoint(recorded.at(5).0 + 500);
    assert_eq!(restore(&store, Some(between)).await.expect("there"), recorded.at(5));
    let said = restore(&store, Some(recorded.at(1))).await.expect_err("before the seed").to_string();
    assert!(said.contains("the earliest restore point is"), "{said}");
    let said = restore(&store, Some(RestorePoint(now() + DAY_MS))).await.expect_err("to come").to_string();
    assert!(said.contains("the latest restore point is"), "{said}");
    let (other, into) = (Bucket::with_store(store, "backups", "", "shop"), temp_dir());
    assert!(matches!(
        fetch(&other, "shop", None, None, into.path()).await,
        Err(ObjectStoreError::NoBackup(_))
    ));
}

#[tokio::test]
async fn shared_files_are_uploaded_once_and_deleted_with_their_last_backup() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::new(7, now() - 3 * DAY_MS);
    recorded.write(1..=2);
    recorded.add_base_backup(2);
    recorded.write(3..=4);
    recorded.upload(&store).await.expect("copied");
    let held = async || bucket(&store).list_folder(&format!("{:016x}", 7)).await.expect("listed");
    let before = held().await;
    assert_eq!((before.files.len(), before.backups.len(), before.chunks.len()), (2, 1, 1));
    recorded.add_base_backup(4);
    recorded.write(5..=6);
    recorded.upload(&store).await.expect("copied");
    let after = held().await;
    // The older base backup is outside the one-day retention, so its unique file and its chunks were deleted
    // with it.
    assert_eq!((after.files.len(), after.backups.len()), (2, 1));
    assert!(!after.contains(&ObjectName::Chunk(*before.chunks.first().expect("there was one"))));
}

#[tokio::test]
async fn remote_snapshots_follow_local_ones_regardless_of_retention() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::new(7, now() - 9 * DAY_MS);
    recorded.write(1..=2);
    recorded.add_base_backup(2);
    recorded.snapshot("monday", 2);
    recorded.snapshot("tuesday", 3);
    recorded.write(3..=4);
    recorded.upload(&store).await.expect("copied");
    let held = async || bucket(&store).list_folder(&format!("{:016x}", 7)).await.expect("listed");
    assert_eq!((held().await.snapshots.len(), held().await.files.len()), (2, 3), "they share a file");
    let restore = async |name: &str| {
        let into = temp_dir();
        fetch_snapshot(&bucket(&store), "shop", None, name, into.path()).await
    };
    assert_eq!(restore("monday").await.expect("there"), recorded.at(2));
    std::fs::remove_dir_all(recorded.uploader().snapshots.join("monday")).expect("removed");
    // Replace the snapshot with another of the same name.
    std::fs::remove_dir_all(recorded.uploader().snapshots.join("tuesday")).expect("removed");
    recorded.snapshot("tuesday", 4);
    recorded.upload(&store).await.expect("copied");
    assert_eq!(restore("tuesday").await.expect("there"), recorded.at(4));
    let said = restore("monday").await.expect_err("it is gone").to_string();
    assert_eq!(
        said,
        "the object store has no snapshot monday of cluster shop: the available snapshots are tuesday"
    );
    // An archive that lost its disk has no markers, so it deletes no snapshots.
    let tuesday = recorded.at(4);
    drop(recorded);
    backdate_claim(&store).await;
    let new = TestArchive::new(7, now() - 9 * DAY_MS);
    new.upload(&store).await.expect("copied");
    assert_eq!(restore("tuesday").await.expect("there"), tuesday);
}

#[test]
fn no_file_is_deleted_while_a_manifest_is_unreadable() {
    let chunk =
        |first| ChunkName { first: RestorePoint(first), last: RestorePoint(first + 5), number: first };
    let seed = |since, begins| BaseBackupName { since: RestorePoint(since), first_chunk: chunk(begins) };
    let mut held = VolumeFolderListing::default();
    for object in [
        ObjectName::File(1),
        ObjectName::File(2),
        ObjectName::BaseBackup(seed(10, 0)),
        ObjectName::BaseBackup(seed(30, 20)),
    ] {
        held.add(object);
    }
    (0..5).for_each(|number| held.add(ObjectName::Chunk(chunk(10 * number))));
    assert!(
        upload_planner::plan_deletions(&held, RestorePoint(30), false).is_empty(),
        "an unreadable seed replaces no other"
    );
    held.backups.insert(seed(30, 20), Some(ManifestSummary { created_at_ms: 0, files: [(3, 1)].into() }));
    assert!(
        upload_planner::plan_deletions(&held, RestorePoint(30), false).is_empty(),
        "nor does one that lacks a file"
    );
    held.backups.insert(seed(30, 20), Some(ManifestSummary { created_at_ms: 0, files: [(2, 1)].into() }));
    assert!(
        upload_planner::plan_deletions(&held, RestorePoint(29), false).is_empty(),
        "the first seed is needed"
    );
    let goes = [
        ObjectName::BaseBackup(seed(10, 0)),
        ObjectName::Chunk(chunk(0)),
        ObjectName::Chunk(chunk(10)),
        ObjectName::File(1),
    ];
    assert_eq!(upload_planner::plan_deletions(&held, RestorePoint(30), false), goes);
    assert_eq!(
        upload_planner::plan_deletions(&held, RestorePoint(46), true).len(),
        9,
        "the volume has ended, and its time is over"
    );
}
