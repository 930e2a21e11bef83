use std::fs;
use std::os::unix::fs::MetadataExt;

use super::*;

fn about() -> About {
    About {
        format: FORMAT,
        rows_format: 1,
        cluster: "shop".to_owned(),
        volume: "00000000000000aa".to_owned(),
        made: 1_766_500_000_000,
        at: vec![(0, 3, 17)],
        manifest: None,
        files: Vec::new(),
    }
}

/// A seed with a table that somebody else has as well, and a small file.
fn seed(dir: &Path) -> Seed {
    let table = dir.join("table");
    fs::write(&table, "sorted rows").expect("written");
    let place = dir.join("seed");
    fs::create_dir(&place).expect("made");
    let mut maker = Maker::new(&place);
    maker.share(&table, "rows/tables/1".to_owned(), files::checksum(b"sorted rows")).expect("shared");
    maker.write("rows/current".to_owned(), b"1").expect("written");
    maker.finish(about()).expect("made")
}

fn message(error: &SeedError) -> String {
    error.to_string()
}

#[test]
fn what_is_never_written_again_is_shared_and_the_rest_copied() {
    let dir = tempfile::tempdir().expect("temp dir");
    let made = seed(dir.path());
    assert_eq!(made.own_bytes(), 1, "the table is somebody else's too");
    let other = dir.path().join("other/seed");
    made.place(&other).expect("placed");
    let opened = Seed::open(&other).expect("opened");
    opened.verify().expect("as it was");
    assert_eq!(opened.about(), made.about());
    let inode = |path: &Path| fs::metadata(path).expect("there").ino();
    let same = |name: &str| inode(&made.dir().join(name)) == inode(&other.join(name));
    assert!(same("rows/tables/1") && !same("rows/current"));
    fs::remove_file(dir.path().join("table")).expect("removed");
    fs::remove_dir_all(made.dir()).expect("removed");
    assert_eq!(opened.own_bytes(), opened.about().bytes());
}

#[test]
fn one_file_gives_back_what_was_put_into_it() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (made, path) = (seed(dir.path()), dir.path().join("shop.snapshot"));
    made.pack(&path, &mut fs::File::create(&path).expect("made")).expect("packed");
    let unpacked = Seed::unpack(&path, &dir.path().join("unpacked")).expect("unpacked");
    Seed::open(unpacked.dir()).and_then(|seed| seed.verify()).expect("whole");
    assert_eq!(unpacked.about(), made.about());

    let whole = fs::read(&path).expect("read");
    let refused = |bytes: &[u8]| {
        fs::write(&path, bytes).expect("written");
        let into = dir.path().join("again");
        let error = Seed::unpack(&path, &into).expect_err("refused");
        assert!(!into.join(ABOUT).exists(), "a part of a seed is none");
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
    assert!(refused(b"PK").contains("no snapshot of Borealis"));
}

#[test]
fn newer_and_damaged_ones_are_refused_each_in_its_words() {
    let dir = tempfile::tempdir().expect("temp dir");
    let made = seed(dir.path());
    let path = made.dir().join(ABOUT);
    assert!(matches!(Seed::open(dir.path()), Err(SeedError::Absent(_))));
    fs::write(&path, About { format: FORMAT + 1, ..made.about().clone() }.text()).expect("written");
    assert!(matches!(Seed::open(made.dir()), Err(SeedError::Newer { found: 2, .. })));

    let outside = Part { path: "rows/../../etc/passwd".to_owned(), ..made.about().files[0].clone() };
    fs::write(&path, About { files: vec![outside], ..made.about().clone() }.text()).expect("written");
    let error = message(&Seed::open(made.dir()).expect_err("refused"));
    assert!(error.contains("a file outside"), "{error}");

    fs::write(&path, made.about().text()).expect("written");
    let table = made.dir().join("rows/tables/1");
    fs::remove_file(&table).expect("removed");
    assert!(matches!(Seed::open(made.dir()), Err(SeedError::Damaged { .. })));
    fs::write(&table, "sorted rowz").expect("written");
    let error = Seed::open(made.dir()).expect("its size is right").verify().expect_err("damaged");
    assert!(message(&error).contains("checksum"), "{error}");
}

#[test]
fn a_retry_in_the_same_directory_never_writes_to_the_source() {
    let (dir, other_dir) = (tempfile::tempdir().expect("temp dir"), tempfile::tempdir().expect("temp dir"));
    let (first, into) = (seed(dir.path()), dir.path().join("clone"));
    // A second seed has other content under the same names.
    let table = other_dir.path().join("table");
    fs::write(&table, "other rows").expect("written");
    let mut maker = Maker::new(&other_dir.path().join("seed"));
    maker.share(&table, "rows/tables/1".to_owned(), files::checksum(b"other rows")).expect("shared");
    let second = maker.finish(about()).expect("made");
    let file = dir.path().join("second.snapshot");
    second.pack(&file, &mut fs::File::create(&file).expect("made")).expect("packed");

    let retries: [&dyn Fn() -> Result<(), SeedError>; 4] =
        [&|| first.place(&into), &|| second.place(&into), &|| Seed::unpack(&file, &into).map(drop), &|| {
            first.place(first.dir())
        }];
    for retry in retries {
        first.place(&into).expect("the first attempt");
        retry().expect("the retry");
        for place in [first.dir(), second.dir(), &into] {
            Seed::open(place).and_then(|seed| seed.verify()).expect("it is intact");
        }
    }
}

#[test]
fn a_damaged_file_is_named_when_it_is_copied() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (made, into) = (seed(dir.path()), dir.path().join("clone"));
    made.place(&into).expect("placed");
    fs::write(made.dir().join("rows/current"), "2").expect("written");
    let error = message(&made.place(&into).expect_err("refused"));
    assert!(error.contains("seed/rows/current") && error.contains("checksum"), "{error}");
    assert!(matches!(Seed::open(&into), Err(SeedError::Absent(_))));
}
