use std::fs;
use std::os::unix::fs::MetadataExt;

use super::*;

fn test_manifest() -> BackupManifest {
    BackupManifest {
        format: BACKUP_FORMAT,
        rows_format: 1,
        cluster: "shop".to_owned(),
        volume: "00000000000000aa".to_owned(),
        created_at_ms: 1_766_500_000_000,
        at: vec![(0, 3, 17)],
        cluster_manifest: None,
        files: Vec::new(),
    }
}

/// Creates a base backup with one hard-linked SSTable and one small file.
fn backup(dir: &Path) -> BaseBackup {
    let table = dir.join("table");
    fs::write(&table, "sorted rows").expect("written");
    let place = dir.join("seed");
    fs::create_dir(&place).expect("made");
    let mut builder = BaseBackupBuilder::new(&place);
    builder.link_file(&table, "rows/tables/1".to_owned(), files::checksum(b"sorted rows")).expect("shared");
    builder.write_file("rows/current".to_owned(), b"1").expect("written");
    builder.finish(test_manifest()).expect("made")
}

fn message(error: &BaseBackupError) -> String {
    error.to_string()
}

#[test]
fn immutable_files_are_linked_and_others_copied() {
    let dir = tempfile::tempdir().expect("temp dir");
    let made = backup(dir.path());
    assert_eq!(made.exclusive_bytes(), 1, "the SSTable has another hard link");
    let other = dir.path().join("other/seed");
    made.copy_to(&other).expect("placed");
    let opened = BaseBackup::open(&other).expect("opened");
    opened.verify().expect("as it was");
    assert_eq!(opened.manifest(), made.manifest());
    let inode = |path: &Path| fs::metadata(path).expect("there").ino();
    let same = |name: &str| inode(&made.dir().join(name)) == inode(&other.join(name));
    assert!(same("rows/tables/1") && !same("rows/current"));
    fs::remove_file(dir.path().join("table")).expect("removed");
    fs::remove_dir_all(made.dir()).expect("removed");
    assert_eq!(opened.exclusive_bytes(), opened.manifest().total_bytes());
}

#[test]
fn pack_and_unpack_round_trip() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (made, path) = (backup(dir.path()), dir.path().join("shop.snapshot"));
    made.pack(&path, &mut fs::File::create(&path).expect("made")).expect("packed");
    let unpacked = BaseBackup::unpack(&path, &dir.path().join("unpacked")).expect("unpacked");
    BaseBackup::open(unpacked.dir()).and_then(|backup| backup.verify()).expect("whole");
    assert_eq!(unpacked.manifest(), made.manifest());

    let whole = fs::read(&path).expect("read");
    let refused = |bytes: &[u8]| {
        fs::write(&path, bytes).expect("written");
        let into = dir.path().join("again");
        let error = BaseBackup::unpack(&path, &into).expect_err("refused");
        assert!(!into.join(MANIFEST_FILE).exists(), "a part of a seed is none");
        message(&error)
    };
    for end in 0..whole.len() {
        refused(&whole[..end]);
    }
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        refused(&flipped);
    }
    assert!(refused(b"PK").contains("not a Borealis snapshot"));
}

#[test]
fn newer_and_damaged_backups_fail_with_distinct_errors() {
    let dir = tempfile::tempdir().expect("temp dir");
    let made = backup(dir.path());
    let path = made.dir().join(MANIFEST_FILE);
    assert!(matches!(BaseBackup::open(dir.path()), Err(BaseBackupError::NotFound(_))));
    fs::write(&path, BackupManifest { format: BACKUP_FORMAT + 1, ..made.manifest().clone() }.encode())
        .expect("written");
    assert!(matches!(BaseBackup::open(made.dir()), Err(BaseBackupError::NewerFormat { found: 2, .. })));

    let outside = BackupFile { path: "rows/../../etc/passwd".to_owned(), ..made.manifest().files[0].clone() };
    fs::write(&path, BackupManifest { files: vec![outside], ..made.manifest().clone() }.encode())
        .expect("written");
    let error = message(&BaseBackup::open(made.dir()).expect_err("refused"));
    assert!(error.contains("a file outside"), "{error}");

    fs::write(&path, made.manifest().encode()).expect("written");
    let table = made.dir().join("rows/tables/1");
    fs::remove_file(&table).expect("removed");
    assert!(matches!(BaseBackup::open(made.dir()), Err(BaseBackupError::Damaged { .. })));
    fs::write(&table, "sorted rowz").expect("written");
    let error = BaseBackup::open(made.dir()).expect("its size is right").verify().expect_err("damaged");
    assert!(message(&error).contains("checksum"), "{error}");
}

#[test]
fn a_retry_in_the_same_directory_never_writes_to_the_source() {
    let (dir, other_dir) = (tempfile::tempdir().expect("temp dir"), tempfile::tempdir().expect("temp dir"));
    let (first, into) = (backup(dir.path()), dir.path().join("clone"));
    // A second base backup has different content under the same file names.
    let table = other_dir.path().join("table");
    fs::write(&table, "other rows").expect("written");
    let mut builder = BaseBackupBuilder::new(&other_dir.path().join("seed"));
    builder.link_file(&table, "rows/tables/1".to_owned(), files::checksum(b"other rows")).expect("shared");
    let second = builder.finish(test_manifest()).expect("made");
    let file = dir.path().join("second.snapshot");
    second.pack(&file, &mut fs::File::create(&file).expect("made")).expect("packed");

    let retries: [&dyn Fn() -> Result<(), BaseBackupError>; 4] = [
        &|| first.copy_to(&into),
        &|| second.copy_to(&into),
        &|| BaseBackup::unpack(&file, &into).map(drop),
        &|| first.copy_to(first.dir()),
    ];
    for retry in retries {
        first.copy_to(&into).expect("the first attempt");
        retry().expect("the retry");
        for place in [first.dir(), second.dir(), &into] {
            BaseBackup::open(place).and_then(|backup| backup.verify()).expect("it is intact");
        }
    }
}

#[test]
fn copying_a_damaged_file_reports_its_name() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (made, into) = (backup(dir.path()), dir.path().join("clone"));
    made.copy_to(&into).expect("placed");
    fs::write(made.dir().join("rows/current"), "2").expect("written");
    let error = message(&made.copy_to(&into).expect_err("refused"));
    assert!(error.contains("seed/rows/current") && error.contains("checksum"), "{error}");
    assert!(matches!(BaseBackup::open(&into), Err(BaseBackupError::NotFound(_))));
}
