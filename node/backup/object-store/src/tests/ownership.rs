//! Tests of prefix ownership with restore drills, recovered clusters and copied archives.

use std::process::Command;

use super::*;

const HOUR_MS: u64 = 3_600_000;

async fn contents(store: &InMemory, part: &str) -> Vec<(Key, Bytes)> {
    let mut all = Vec::new();
    for key in keys(store, part).await {
        all.push((key.clone(), bytes_of(store, &key).await));
    }
    all
}

fn conflict(copied: Result<(), ObjectStoreError>) -> OwnershipConflict {
    match copied {
        Err(ObjectStoreError::PrefixOwned { conflict: why, .. }) => why,
        other => panic!("{other:?}"),
    }
}

/// Makes the owner appear to run on another host and to have claimed the prefix long ago.
async fn make_owner_remote(store: &Arc<InMemory>) {
    let owner = bucket(store).read_owner().await.expect("read").expect("there is one");
    let owner =
        crate::ownership::PrefixOwner { archive: "/on/another/machine".into(), claimed_at_ms: 0, ..owner };
    bucket(store).set_owner(&owner).await.expect("written");
}

/// Copies the archive directory. The copy's future time index entries differ from the original's.
fn duplicate(original: &TestArchive) -> TestArchive {
    let dir = temp_dir();
    let copied = Command::new("cp").arg("-a").arg(original.dir.path().join(".")).arg(dir.path()).status();
    assert!(copied.expect("cp runs").success());
    let writer = ArchiveWriter::open(&Archive::new(dir.path()), original.volume).expect("opened");
    TestArchive { dir, volume: original.volume, begin: original.begin + 300, writer }
}

#[tokio::test]
async fn restore_drill_never_writes_even_if_owner_is_inactive() {
    let store = Arc::new(InMemory::new());
    let real = TestArchive::with_base_backup(7, now() - 9 * HOUR_MS);
    real.upload(&store).await.expect("copied");
    backdate_claim(&store).await;
    let before = contents(&store, "").await;
    let drill = TestArchive::with_base_backup(8, now() - 5_000);
    drill.snapshot("tried", 4);
    // `None` stands for the final upload cycle at shutdown.
    for recording in [Some(8), None] {
        assert_eq!(
            conflict(session(&drill.uploader(), &store).run_cycle(recording).await),
            OwnershipConflict::OwnerExists
        );
    }
    drop(real);
    let declared = Uploader { access: PrefixAccess::Drill, ..drill.uploader() };
    for recording in [Some(8), None] {
        assert!(matches!(
            session(&declared, &store).run_cycle(recording).await,
            Err(ObjectStoreError::Drill)
        ));
    }
    assert_eq!(contents(&store, "").await, before);
}

#[tokio::test]
async fn a_recovery_resumes_backups_and_leaves_the_earlier_history_restorable() {
    let store = Arc::new(InMemory::new());
    let lost = TestArchive::with_base_backup(7, now() - 9 * DAY_MS);
    lost.snapshot("monday", 2);
    lost.upload(&store).await.expect("copied");
    let (last, history) = (lost.at(4), contents(&store, "/0000000000000007/").await);
    let recovered = TestArchive::with_base_backup(8, now() - 5_000);
    // A playground keeps its snapshots when it is removed.
    std::fs::rename(lost.uploader().snapshots, recovered.uploader().snapshots).expect("moved");
    drop(lost);
    assert_eq!(conflict(recovered.upload(&store).await), OwnershipConflict::Active, "its claim is recent");
    backdate_claim(&store).await;
    recovered.upload(&store).await.expect("the owner is gone");
    assert_eq!(restore(&store, None).await.expect("there"), recovered.at(4));
    assert_eq!(restore(&store, Some(last)).await.expect("there"), last);
    assert_eq!(contents(&store, "/0000000000000007/").await, history, "even beyond the retention");
}

#[tokio::test]
async fn concurrent_cluster_takes_over_only_on_request() {
    let store = Arc::new(InMemory::new());
    let real = TestArchive::with_base_backup(7, now() - HOUR_MS);
    let copier = real.uploader();
    let mut running = session(&copier, &store);
    real.run_cycle(&mut running, &store).await;
    make_owner_remote(&store).await;
    let other = TestArchive::with_base_backup(8, real.begin + 500);
    let other_copier = other.uploader();
    let mut waiting = session(&other_copier, &store);
    waiting.state.created = now() - 2 * HOUR_MS;
    assert_eq!(conflict(waiting.run_cycle(Some(8)).await), OwnershipConflict::RanConcurrently);
    session(&Uploader { access: PrefixAccess::TakeOver, ..other.uploader() }, &store)
        .run_cycle(Some(8))
        .await
        .expect("told to");
    let status = real.run_cycle(&mut running, &store).await;
    assert!(
        status.restorable_range.is_none()
            && status.last_error.is_some_and(|text| text.contains("taken over the backup prefix"))
    );
    let said = restore(&store, None).await.expect_err("both have that time").to_string();
    assert!(said.contains("0000000000000007 (") && said.contains("0000000000000008 ("), "{said}");
}

#[tokio::test]
async fn only_one_of_an_archive_and_its_copy_uploads() {
    for same_machine in [true, false] {
        let store = Arc::new(InMemory::new());
        let mut original = TestArchive::with_base_backup(7, now() - 20_000);
        original.upload(&store).await.expect("copied");
        let mut copy = duplicate(&original);
        original.write(5..=6);
        copy.write(5..=7);
        if !same_machine {
            make_owner_remote(&store).await;
        }
        // The copy starts first. It can be distinguished from the original only on the same host.
        let written = (copy.upload(&store).await.is_ok(), original.upload(&store).await.is_ok());
        assert_eq!(written, (!same_machine, same_machine));
        let last = if same_machine { original.at(6) } else { copy.at(7) };
        assert_eq!(restore(&store, None).await.expect("there"), last);
    }
}

#[tokio::test]
async fn an_outdated_copy_of_a_disk_never_continues_the_folder_of_the_original() {
    let store = Arc::new(InMemory::new());
    let mut original = TestArchive::with_base_backup(7, now() - 20_000);
    let copier = original.uploader();
    let mut running = session(&copier, &store);
    original.run_cycle(&mut running, &store).await;
    // The copy is made while the original runs, so it has the current owner's ID.
    let mut copy = duplicate(&original);
    original.write(5..=6);
    original.run_cycle(&mut running, &store).await;
    make_owner_remote(&store).await;
    copy.write(5..=8);
    assert_eq!(conflict(copy.upload(&store).await), OwnershipConflict::Active);
    let history = contents(&store, "/0000000000000007/").await;
    session(&Uploader { access: PrefixAccess::TakeOver, ..copy.uploader() }, &store)
        .run_cycle(Some(7))
        .await
        .expect("told to");
    copy.upload(&store).await.expect("it is the owner after a restart too");
    assert_eq!(contents(&store, "/0000000000000007/").await, history);
    let mut ends = Vec::new();
    for folder in bucket(&store).list_volumes().await.expect("listed") {
        let into = temp_dir();
        ends.push(
            fetch(&bucket(&store), "shop", Some(&folder), None, into.path())
                .await
                .expect("there")
                .restore_point,
        );
    }
    assert_eq!(ends, [original.at(6), copy.at(8)]);
}

/// Removes the objects and files that releases up to 4134f1c did not write.
async fn convert_to_old_layout(store: &InMemory, archives: &[&TestArchive]) {
    for key in [keys(store, "/head").await, keys(store, "/owner").await].concat() {
        store.delete(&key).await.expect("deleted");
    }
    for archive in archives {
        std::fs::remove_file(archive.dir.path().join("store.json")).expect("removed");
    }
}

#[tokio::test]
async fn backup_from_earlier_release_is_restored_and_resumed_immediately() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::with_base_backup(7, now() - 20_000);
    recorded.upload(&store).await.expect("copied");
    convert_to_old_layout(&store, &[&recorded]).await;
    assert_eq!(restore(&store, None).await.expect("there"), recorded.at(4));
    assert_eq!(
        conflict(TestArchive::with_base_backup(8, now()).upload(&store).await),
        OwnershipConflict::Active
    );
    recorded.write(5..=6);
    recorded.upload(&store).await.expect("copied");
    assert_eq!(restore(&store, None).await.expect("there"), recorded.at(6));
    assert_eq!(bucket(&store).list_volumes().await.expect("listed").len(), 1);
}

#[tokio::test]
async fn forked_history_from_earlier_release_is_rejected() {
    let (store, second) = (Arc::new(InMemory::new()), Arc::new(InMemory::new()));
    let mut original = TestArchive::with_base_backup(7, now() - 20_000);
    let mut copy = duplicate(&original);
    original.write(5..=7);
    copy.write(5..=6);
    copy.write(7..=9);
    original.upload(&store).await.expect("copied");
    copy.upload(&second).await.expect("copied");
    for (key, bytes) in contents(&second, "/chunks/").await {
        store.put(&key, bytes.into()).await.expect("written");
    }
    convert_to_old_layout(&store, &[]).await;
    let refused = restore(&store, None).await;
    assert!(
        matches!(refused, Err(ObjectStoreError::ForkedHistory { before, .. }) if before == Some(original.at(4))),
        "{refused:?}"
    );
    assert_eq!(restore(&store, Some(original.at(4))).await.expect("both share it"), original.at(4));
}
