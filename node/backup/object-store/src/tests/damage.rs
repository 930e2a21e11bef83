//! Damages one random file of a snapshot, the archive or the bucket, then restores. Every restore must either
//! produce exactly the expected rows or fail with the file's name. In that case, the suggested earlier point
//! must restore correctly.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use node_base_backup::BaseBackup;
use node_core::ids::{BulkPayloadId, Height, Incarnation, KeyVersion};
use node_core::txn::{BulkPayload, BulkPayloadRef};
use node_storage::{RebuildError, error_chain, read_rows, rebuild};

use super::*;

const ROUNDS: u64 = 500;
const TRANSACTIONS: u64 = 24;
const PER_CHUNK: u64 = 4;
/// Transactions whose changes are stored as bulk payloads.
const LARGE: [u64; 3] = [7, 15, 22];
const SECOND_BACKUP: u64 = 10;
const SNAPSHOT: u64 = 18;
const VOLUME: &str = "0000000000000007";

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// A SplitMix64 pseudo-random number generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    /// Flips a bit or truncates the content. Returns `None` if the file is to be deleted instead.
    fn damage(&mut self, intact: &[u8]) -> Option<Vec<u8>> {
        let mut bytes = intact.to_vec();
        match self.below(3) {
            _ if bytes.is_empty() => return None,
            0 => bytes[self.below(intact.len())] ^= 1 << self.below(8),
            1 => bytes.truncate(self.below(intact.len())),
            _ => return None,
        }
        Some(bytes)
    }
}

/// Returns the writes of transaction `seq`, which increments a counter and adds one row.
fn writes(seq: u64) -> Vec<Write> {
    let previous = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq - 1) };
    let base = (seq > 1).then_some(KeyVersion { height: Height(seq - 1), txn: previous });
    vec![
        Write { key: "counter".into(), base, value: Some(seq.to_string().into()) },
        Write { key: format!("row-{seq:02}").into(), base: None, value: Some(format!("value {seq}").into()) },
    ]
}

fn rows_after(seq: u64) -> Rows {
    let all = (1..=seq).flat_map(writes);
    all.map(|write| (write.key.to_vec(), write.value.expect("none deletes").to_vec())).collect()
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in fs::read_dir(dir).expect("read").map(|entry| entry.expect("read").path()) {
        files.extend(if path.is_dir() { files_in(&path) } else { vec![path] });
    }
    files.sort();
    files
}

/// The message of a failed restore, and the earlier point that it suggests.
type RestoreFailure = (String, Option<RestorePoint>);

struct BackupFixture {
    recorded: TestArchive,
    store: Arc<InMemory>,
    work: tempfile::TempDir,
}

impl BackupFixture {
    async fn new() -> BackupFixture {
        let mut recorded = TestArchive::new(7, now() - 60_000);
        let root = recorded.dir.path().to_owned();
        let new_seed = Archive::new(&root).pending_backup_dir(VOLUME);
        fs::create_dir_all(&new_seed).expect("made");
        let empty = BackupManifest {
            format: node_base_backup::BACKUP_FORMAT,
            rows_format: 1,
            cluster: "shop".into(),
            volume: VOLUME.into(),
            created_at_ms: 0,
            at: Vec::new(),
            cluster_manifest: None,
            files: Vec::new(),
        };
        BaseBackupBuilder::new(&new_seed).finish(empty).expect("written");
        for seq in 1..=TRANSACTIONS {
            let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) };
            let mut txn = Txn { id, writes: writes(seq), ..Txn::default() };
            if LARGE.contains(&seq) {
                let BulkPayload { bytes, ranges, .. } =
                    BulkPayload::new(&std::mem::take(&mut txn.writes), &Vec::new());
                let record = BulkPayloadId { incarnation: Incarnation(1), number: seq };
                let file = [&bytes[..], &crc32c::crc32c(&bytes).to_le_bytes()].concat();
                fs::write(recorded.writer.bulk_payload_dir().join(format!("{record}.rec")), file)
                    .expect("written");
                txn.bulk = Some(Arc::new(BulkPayloadRef { record, bytes: bytes.len() as u64, ranges }));
            }
            let asked = recorded.at(seq);
            recorded.writer.append_items(vec![ChangeFeedItem::Commit(Arc::new(txn))]).expect("written");
            if seq == SECOND_BACKUP {
                rebuild(&root, recorded.at(seq - 1), &new_seed).expect("built");
            }
            if new_seed.exists() {
                recorded.writer.poll_base_backup(asked, 1).expect("read");
            }
            recorded
                .writer
                .add_time_entry(TimeIndexEntry {
                    requested_at: asked,
                    responded_at: asked,
                    at: vector_at(seq),
                })
                .expect("written");
            if seq % PER_CHUNK == 0 {
                recorded.writer.complete_chunk().expect("written");
            }
        }
        let snapshot = recorded.uploader().snapshots.join("monday");
        rebuild(&root, recorded.at(SNAPSHOT), &snapshot).expect("built");
        let (exported, mut bytes) = (root.join("monday.snapshot"), Vec::new());
        BaseBackup::open(&snapshot).and_then(|seed| seed.pack(&exported, &mut bytes)).expect("packed");
        fs::write(exported, bytes).expect("written");
        let store = Arc::new(InMemory::new());
        recorded.upload(&store).await.expect("copied");
        BackupFixture { recorded, store, work: temp_dir() }
    }

    fn scratch(&self, name: &str) -> PathBuf {
        let dir = self.work.path().join(name);
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir(&dir).expect("made");
        dir
    }

    fn rows_of(
        &self,
        seed: Result<BaseBackup, node_base_backup::BaseBackupError>,
    ) -> Result<Rows, RestoreFailure> {
        let mut rows = Rows::new();
        let keep = |key: &[u8], value: &[u8]| drop(rows.insert(key.to_vec(), value.to_vec()));
        let read =
            seed.map_err(RebuildError::from).and_then(|seed| read_rows(&seed, &self.scratch("rows"), keep));
        read.map_err(|error| (error_chain(&error), None))?;
        Ok(rows)
    }

    fn restore_archive(&self, archive: &Path, target_time: RestorePoint) -> Result<Rows, RestoreFailure> {
        let into = self.scratch("seed");
        match rebuild(archive, target_time, &into) {
            Ok(_) => self.rows_of(BaseBackup::open(&into)),
            Err(error @ RebuildError::Archive(ArchiveError::Blocked { before, .. })) => {
                Err((error_chain(&error), before))
            }
            Err(error) => Err((error_chain(&error), None)),
        }
    }

    async fn restore_from_bucket(&self, target_time: Option<RestorePoint>) -> Result<Rows, RestoreFailure> {
        let into = self.scratch("fetched");
        match fetch(&bucket(&self.store), "shop", None, target_time, &into).await {
            Ok(fetched) => self.restore_archive(&into, fetched.restore_point),
            Err(error @ ObjectStoreError::Archive(ArchiveError::Blocked { before, .. })) => {
                Err((error_chain(&error), before))
            }
            Err(error) => Err((error_chain(&error), None)),
        }
    }

    /// Returns a time between the time index entry of transaction `seq` and the next entry.
    fn shortly_after(&self, seq: u64, random: &mut Random) -> RestorePoint {
        RestorePoint(self.recorded.at(seq).0 + 500 * random.below(2) as u64)
    }

    fn rows_at(&self, target_time: RestorePoint) -> Rows {
        rows_after((target_time.0 - self.recorded.begin) / 1_000)
    }

    /// Damages a snapshot file and restores the snapshot. Returns whether the restore failed.
    fn damage_snapshot(&self, random: &mut Random) -> bool {
        let (dir, exported) = (
            self.recorded.uploader().snapshots.join("monday"),
            self.recorded.dir.path().join("monday.snapshot"),
        );
        let files = if random.below(3) == 0 { vec![exported.clone()] } else { files_in(&dir) };
        let file = &files[random.below(files.len())];
        let _damage = LocalDamage::new(file, random);
        let seed = if *file == exported {
            BaseBackup::unpack(file, &self.scratch("seed"))
        } else {
            BaseBackup::open(&dir)
        };
        // Without its manifest, a directory is not a snapshot, so the error names the directory.
        let named =
            if file.ends_with(node_base_backup::MANIFEST_FILE) && !file.exists() { &dir } else { file };
        check_restore(self.rows_of(seed), &rows_after(SNAPSHOT), &named.to_string_lossy()).is_some()
    }

    fn damage_archive(&self, random: &mut Random) -> bool {
        let root = self.recorded.dir.path();
        let part = ["chunks", "chunks", "records", "seeds", ""][random.below(5)];
        let files = files_in(&root.join(VOLUME).join(part));
        let file = &files[random.below(files.len())];
        let _damage = LocalDamage::new(file, random);
        let target_time = self.shortly_after(1 + random.below(TRANSACTIONS as usize) as u64, random);
        let refusal = check_restore(
            self.restore_archive(root, target_time),
            &self.rows_at(target_time),
            &file.to_string_lossy(),
        );
        if let Some((_, Some(before))) = refusal {
            assert_eq!(self.restore_archive(root, before), Ok(self.rows_at(before)), "{file:?}");
        }
        if !file.ends_with("head") {
            let faults = Archive::new(root).verify().expect("read");
            assert!(faults.iter().any(|fault| fault.file == *file), "verify finds {faults:?} for {file:?}");
        }
        let _ = fs::remove_file(root.join(VOLUME).join("seed-request"));
        refusal.is_some()
    }

    async fn damage_bucket(&self, random: &mut Random) -> bool {
        let part = ["/history", "/history", ".rec", "/files/", "/seeds/", "/snapshots/", "/head", ""]
            [random.below(8)];
        let objects = keys(&self.store, part).await;
        let key = &objects[random.below(objects.len())];
        let intact = bytes_of(&self.store, key).await;
        let damaged = random.damage(&intact);
        // For a deleted object, the listing reveals only part of the name.
        let name = match (key.as_ref(), &damaged) {
            (key, None) if key.ends_with("/history") => key.rsplit('-').next(),
            (key, None) if key.ends_with(".rec") || key.contains("/snapshots/") => key.rsplit('/').next(),
            (key, _) => Some(key),
        };
        let name = name.expect("it has a name");
        match damaged {
            Some(bytes) => drop(self.store.put(key, bytes.into()).await.expect("written")),
            None => self.store.delete(key).await.expect("deleted"),
        }
        let refusal = if part == "/snapshots/" || part == "/files/" && random.below(2) == 0 {
            let into = self.scratch("seed");
            let fetched = fetch_snapshot(&bucket(&self.store), "shop", None, "monday", &into).await;
            let rows = fetched
                .map_err(|error| (error_chain(&error), None))
                .and_then(|_| self.rows_of(BaseBackup::open(&into)));
            check_restore(rows, &rows_after(SNAPSHOT), name)
        } else {
            let seq = SECOND_BACKUP + random.below((TRANSACTIONS - SECOND_BACKUP) as usize) as u64;
            let target_time = (random.below(2) == 0).then(|| self.shortly_after(seq, random));
            let expected = self.rows_at(target_time.unwrap_or(self.recorded.at(TRANSACTIONS)));
            check_restore(self.restore_from_bucket(target_time).await, &expected, name)
        };
        if let Some((_, Some(before))) = refusal {
            assert_eq!(self.restore_from_bucket(Some(before)).await, Ok(self.rows_at(before)), "{key}");
        }
        if refusal.is_some() && !key.as_ref().contains("/snapshots/") {
            let faults =
                audit(&bucket(&self.store), None, &self.scratch("audit")).await.expect("read").faults;
            assert!(
                faults.iter().any(|fault| fault.to_string().contains(name)),
                "verify finds {faults:?} for {key}"
            );
        }
        self.store.put(key, intact.into()).await.expect("written");
        refusal.is_some()
    }
}

/// Damages a file, and repairs it when dropped. Hard links to the file keep the intact content.
struct LocalDamage {
    file: PathBuf,
    intact: Vec<u8>,
}

impl LocalDamage {
    fn new(file: &Path, random: &mut Random) -> LocalDamage {
        let intact = fs::read(file).expect("read");
        fs::remove_file(file).expect("removed");
        if let Some(bytes) = random.damage(&intact) {
            fs::write(file, bytes).expect("written");
        }
        LocalDamage { file: file.to_owned(), intact }
    }
}

impl Drop for LocalDamage {
    fn drop(&mut self) {
        fs::write(&self.file, &self.intact).expect("written");
    }
}

fn check_restore(
    restored: Result<Rows, RestoreFailure>,
    expected: &Rows,
    file: &str,
) -> Option<RestoreFailure> {
    match &restored {
        Ok(rows) => assert_eq!(rows, expected, "after damage to {file}"),
        Err((message, _)) => assert!(message.contains(file), "{file} is not named: {message}"),
    }
    restored.err()
}

#[tokio::test]
async fn after_random_damage_every_restore_is_exact_or_names_the_file() {
    let backup = BackupFixture::new().await;
    assert_eq!(backup.restore_from_bucket(None).await, Ok(rows_after(TRANSACTIONS)));
    assert_eq!(Archive::new(backup.recorded.dir.path()).verify().expect("read"), []);
    assert_eq!(audit(&bucket(&backup.store), None, &backup.scratch("audit")).await.expect("read").faults, []);
    let mut refused = [0; 3];
    for round in 0..ROUNDS {
        println!("round {round}");
        let (random, target) = (&mut Random(round), (round % 3) as usize);
        refused[target] += u64::from(match target {
            0 => backup.damage_snapshot(random),
            1 => backup.damage_archive(random),
            _ => backup.damage_bucket(random).await,
        });
    }
    println!("refused restores of snapshots, the archive and the bucket: {refused:?}");
    assert!(refused.iter().all(|count| *count >= ROUNDS / 30), "the damage must matter: {refused:?}");
}
