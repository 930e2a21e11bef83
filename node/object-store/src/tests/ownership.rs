//! Drills, recoveries and copies of a cluster beside its backup.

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

fn conflict(copied: Result<(), StoreError>) -> Conflict {
    match copied {
        Err(StoreError::Occupied { why, .. }) => why,
        other => panic!("{other:?}"),
    }
}

/// Makes the owner look as if it ran on another machine, and had claimed the prefix long ago.
async fn move_owner_away(store: &Arc<InMemory>) {
    let owner = bucket(store).owner().await.expect("read").expect("there is one");
    let owner = owner::Owner { archive: "/on/another/machine".into(), claimed: 0, ..owner };
    bucket(store).set_owner(&owner).await.expect("written");
}

/// A copy of the directory, whose marks differ from the original's from now on.
fn duplicate(original: &Recorded) -> Recorded {
    let dir = temporary();
    let copied = Command::new("cp").arg("-a").arg(original.dir.path().join(".")).arg(dir.path()).status();
    assert!(copied.expect("cp runs").success());
    let writer = Writer::open(&Archive::of(dir.path()), original.volume).expect("opened");
    Recorded { dir, volume: original.volume, begin: original.begin + 300, writer }
}

#[tokio::test]
async fn a_drill_writes_nothing_however_long_the_cluster_has_been_silent() {
    let store = Arc::new(InMemory::new());
    let real = Recorded::seeded(7, now() - 9 * HOUR_MS);
    real.copy(&store).await.expect("copied");
    age_claim(&store).await;
    let before = contents(&store, "").await;
    let drill = Recorded::seeded(8, now() - 5_000);
    drill.snapshot("tried", 4);
    // `None` is the last round, at the shutdown.
    for recording in [Some(8), None] {
        assert_eq!(conflict(work(&drill.copier(), &store).copy(recording).await), Conflict::OwnerExists);
    }
    drop(real);
    let declared = Copier { access: Access::Drill, ..drill.copier() };
    for recording in [Some(8), None] {
        assert!(matches!(work(&declared, &store).copy(recording).await, Err(StoreError::Drill)));
    }
    assert_eq!(contents(&store, "").await, before);
}

#[tokio::test]
async fn a_recovery_resumes_backups_and_leaves_the_earlier_history_restorable() {
    let store = Arc::new(InMemory::new());
    let lost = Recorded::seeded(7, now() - 9 * DAY_MS);
    lost.snapshot("monday", 2);
    lost.copy(&store).await.expect("copied");
    let (last, history) = (lost.at(4), contents(&store, "/0000000000000007/").await);
    let recovered = Recorded::seeded(8, now() - 5_000);
    // A playground keeps its snapshots when it is removed.
    std::fs::rename(lost.copier().snapshots, recovered.copier().snapshots).expect("moved");
    drop(lost);
    assert_eq!(conflict(recovered.copy(&store).await), Conflict::Active, "its claim is recent");
    age_claim(&store).await;
    recovered.copy(&store).await.expect("the owner is gone");
    assert_eq!(back(&store, None).await.expect("there"), recovered.at(4));
    assert_eq!(back(&store, Some(last)).await.expect("there"), last);
    assert_eq!(contents(&store, "/0000000000000007/").await, history, "even beyond the retention");
}

#[tokio::test]
async fn a_cluster_that_ran_beside_the_owner_takes_over_only_when_told_to() {
    let store = Arc::new(InMemory::new());
    let real = Recorded::seeded(7, now() - HOUR_MS);
    let copier = real.copier();
    let mut running = work(&copier, &store);
    real.round(&mut running, &store).await;
    move_owner_away(&store).await;
    let other = Recorded::seeded(8, real.begin + 500);
    let other_copier = other.copier();
    let mut waiting = work(&other_copier, &store);
    waiting.state.created = now() - 2 * HOUR_MS;
    assert_eq!(conflict(waiting.copy(Some(8)).await), Conflict::RanBeside);
    work(&Copier { access: Access::TakeOver, ..other.copier() }, &store)
        .copy(Some(8))
        .await
        .expect("told to");
    let status = real.round(&mut running, &store).await;
    assert!(
        status.span.is_none() && status.trouble.is_some_and(|text| text.contains("taken the prefix over"))
    );
    let said = back(&store, None).await.expect_err("both have that time").to_string();
    assert!(said.contains("0000000000000007 (") && said.contains("0000000000000008 ("), "{said}");
}

#[tokio::test]
async fn of_a_directory_and_its_copy_exactly_one_writes() {
    for same_machine in [true, false] {
        let store = Arc::new(InMemory::new());
        let mut original = Recorded::seeded(7, now() - 20_000);
        original.copy(&store).await.expect("copied");
        let mut copy = duplicate(&original);
        original.write(5..=6);
        copy.write(5..=7);
        if !same_machine {
            move_owner_away(&store).await;
        }
        // The copy starts first. Only on the same machine can it be told from the original.
        let written = (copy.copy(&store).await.is_ok(), original.copy(&store).await.is_ok());
        assert_eq!(written, (!same_machine, same_machine));
        let last = if same_machine { original.at(6) } else { copy.at(7) };
        assert_eq!(back(&store, None).await.expect("there"), last);
    }
}

#[tokio::test]
async fn an_outdated_copy_of_a_disk_never_continues_the_folder_of_the_original() {
    let store = Arc::new(InMemory::new());
    let mut original = Recorded::seeded(7, now() - 20_000);
    let copier = original.copier();
    let mut running = work(&copier, &store);
    original.round(&mut running, &store).await;
    // It is made while the original runs, so it has the id of the present owner.
    let mut copy = duplicate(&original);
    original.write(5..=6);
    original.round(&mut running, &store).await;
    move_owner_away(&store).await;
    copy.write(5..=8);
    assert_eq!(conflict(copy.copy(&store).await), Conflict::Active);
    let history = contents(&store, "/0000000000000007/").await;
    work(&Copier { access: Access::TakeOver, ..copy.copier() }, &store).copy(Some(7)).await.expect("told to");
    copy.copy(&store).await.expect("it is the owner after a restart too");
    assert_eq!(contents(&store, "/0000000000000007/").await, history);
    let mut ends = Vec::new();
    for folder in bucket(&store).volumes().await.expect("listed") {
        let into = temporary();
        ends.push(
            fetch(&bucket(&store), "shop", Some(&folder), None, into.path()).await.expect("there").moment,
        );
    }
    assert_eq!(ends, [original.at(6), copy.at(8)]);
}

/// Removes what releases up to 4134f1c did not write.
async fn make_released(store: &InMemory, archives: &[&Recorded]) {
    for key in [keys(store, "/head").await, keys(store, "/owner").await].concat() {
        store.delete(&key).await.expect("deleted");
    }
    for archive in archives {
        std::fs::remove_file(archive.dir.path().join("store.json")).expect("removed");
    }
}

#[tokio::test]
async fn a_backup_of_an_earlier_release_is_restored_and_continued_at_once() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::seeded(7, now() - 20_000);
    recorded.copy(&store).await.expect("copied");
    make_released(&store, &[&recorded]).await;
    assert_eq!(back(&store, None).await.expect("there"), recorded.at(4));
    assert_eq!(conflict(Recorded::seeded(8, now()).copy(&store).await), Conflict::Active);
    recorded.write(5..=6);
    recorded.copy(&store).await.expect("copied");
    assert_eq!(back(&store, None).await.expect("there"), recorded.at(6));
    assert_eq!(bucket(&store).volumes().await.expect("listed").len(), 1);
}

#[tokio::test]
async fn histories_that_an_earlier_release_has_mixed_are_refused() {
    let (store, second) = (Arc::new(InMemory::new()), Arc::new(InMemory::new()));
    let mut original = Recorded::seeded(7, now() - 20_000);
    let mut copy = duplicate(&original);
    original.write(5..=7);
    copy.write(5..=6);
    copy.write(7..=9);
    original.copy(&store).await.expect("copied");
    copy.copy(&second).await.expect("copied");
    for (key, bytes) in contents(&second, "/chunks/").await {
        store.put(&key, bytes.into()).await.expect("written");
    }
    make_released(&store, &[]).await;
    let refused = back(&store, None).await;
    assert!(
        matches!(refused, Err(StoreError::Mixed { before, .. }) if before == Some(original.at(4))),
        "{refused:?}"
    );
    assert_eq!(back(&store, Some(original.at(4))).await.expect("both share it"), original.at(4));
}
