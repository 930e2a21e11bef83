//! A volume that begins from another one's rows.

use std::path::{Path, PathBuf};

use node_base_backup::Seed;
use node_core::ids::{Epoch, Outcome, Position, Seat, Seq, Vector};
use node_core::wire::{Membership, Request, Vote};
use node_storage::{SeedOrder, StorageError, StorageStatus};
use tokio::sync::oneshot;

use crate::world::{Client, Node, addresses, at, first_of, flip, large, stop, txn, until, volume, writers};

/// Has a node make a seed.
async fn seed(node: &Node, dir: &Path) -> Result<PathBuf, String> {
    std::fs::create_dir(dir).expect("a new directory");
    let (answer, made) = oneshot::channel();
    node.seeds.send(SeedOrder { into: dir.to_owned(), answer }).expect("it runs");
    made.await.expect("it answers").map(|()| dir.to_owned())
}

/// Gives each disk of a volume to be the seed.
fn place(from: &Path, dir: &Path) {
    let seed = Seed::open(from).expect("a seed");
    seed.verify().expect("it is whole");
    (0..3).for_each(|node| seed.place(&dir.join(format!("node-{node}/seed"))).expect("placed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_begins_from_the_rows_of_another_and_both_go_on() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    // Some of it is in tables by then, some in memory.
    for seq in 1..=40 {
        let txn = large(seq, 1 << 20);
        for client in &clients {
            client.send(Request::Propose(txn.clone()));
            client.decide(&txn);
        }
    }
    // Acknowledged: two of three have voted for it, and nobody has told them how it ended.
    let last = txn(41, "last", None);
    for client in &mut clients[..2] {
        assert_eq!(client.vote(&last).await, Vote::Accept);
    }
    let made = tokio::spawn({
        let (answer, made) = oneshot::channel();
        let into = dir.path().join("seed");
        std::fs::create_dir(&into).expect("a new directory");
        nodes[2].seeds.send(SeedOrder { into, answer }).expect("it runs");
        made
    });
    for client in &clients {
        client.decide(&last);
    }
    made.await.expect("no panic").expect("it answers").expect("a seed");
    let after = txn(42, "after", None);
    for client in &mut clients {
        assert_eq!(client.vote(&after).await, Vote::Accept, "the source goes on");
        client.decide(&after);
    }

    let clone = dir.path().join("clone");
    place(&dir.path().join("seed"), &clone);
    let (mut others, addresses) = volume(&clone).await;
    until("the seed is gone once it is not needed", || {
        (0..3).all(|node| !clone.join(format!("node-{node}/seed")).exists()).then_some(())
    })
    .await;
    for node in &others {
        let mut client = Client::connect(node).await;
        client.take_seat(2).await;
        let rows = client.rows(at(41)).await;
        assert_eq!(rows.len(), 41, "everything that was acknowledged, and nothing after");
        let next = first_of(2, "new");
        assert_eq!(client.vote(&next).await, Vote::Accept);
        client.send(Request::Decide { txn: next.id, outcome: Outcome::Commit, body: Some(next) });
    }
    assert_eq!(clients[0].rows(at(42)).await.len(), 42, "the source has no row of the clone");
    let mut reach = Vector::new();
    reach.advance(Seat(0), Position { epoch: Epoch(2), seq: Seq(1) });
    // A disk that is lost later is given the rows of the present.
    others.pop().expect("three nodes").stop().await;
    std::fs::remove_dir_all(clone.join("node-2")).expect("its disk");
    Seed::open(&dir.path().join("seed")).expect("there").place(&clone.join("node-2/seed")).expect("placed");
    let mut lost = Node::start(&clone, 2, &addresses).await;
    lost.wait_for("being readmitted", |status| status.ready() && status.generation == 1).await;
    lost.wait_for("having the present", |status| status.applied.covers(&reach)).await;
    assert_eq!(Client::connect(&lost).await.rows(reach).await.len(), 42);
    others.push(lost);
    stop(others).await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_without_the_seed_of_the_others_waits_and_has_them_wait() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(&dir.path().join("source")).await;
    let mut client = Client::writer(&nodes[0]).await;
    let first = txn(1, "a", None);
    assert_eq!(client.vote(&first).await, Vote::Accept);
    client.decide(&first);
    let made = seed(&nodes[0], &dir.path().join("seed")).await.expect("a seed");
    stop(nodes).await;
    let clone = dir.path().join("clone");
    place(&made, &clone);
    std::fs::remove_dir_all(clone.join("node-1/seed")).expect("it was placed");
    let (listeners, addresses) = addresses(3).await;
    let mut others = Vec::new();
    for (id, listener) in (0..).zip(listeners) {
        others.push(Node::on(listener, &clone, id, &addresses, Default::default()));
    }
    let all_met = |status: &StorageStatus| status.peers_connected == 2;
    for node in &mut others {
        node.wait_for("meeting the others", all_met).await;
        assert!(!matches!(node.status().membership, Membership::Member(_)));
    }
    // With it the volume forms.
    others.remove(1).stop().await;
    Seed::open(&made).and_then(|seed| seed.place(&clone.join("node-1/seed"))).expect("placed");
    others.insert(1, Node::start(&clone, 1, &addresses).await);
    for node in &mut others {
        node.wait_for("forming", StorageStatus::ready).await;
    }
    assert_eq!(Client::connect(&others[1]).await.rows(at(1)).await.len(), 1);
    stop(others).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_or_newer_seed_is_refused_and_nothing_has_changed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let made = seed(&nodes[0], &dir.path().join("seed")).await.expect("a seed");
    stop(nodes).await;
    let clone = dir.path().join("clone");
    place(&made, &clone);
    let about = clone.join("node-0/seed/seed.json");
    flip(&about, 40);
    let node = Node::start(&clone, 0, &addresses).await;
    let error = node.task.await.expect("no panic").expect_err("refused");
    assert!(matches!(error, StorageError::Seed(_)) && error_text(&error).contains("damaged"), "{error:?}");
    assert!(!clone.join("node-0/rows").exists());
    flip(&about, 40);
    std::fs::remove_file(clone.join("node-0/seed/rows/version")).expect("it is there");
    let node = Node::start(&clone, 0, &addresses).await;
    let error = node.task.await.expect("no panic").expect_err("refused");
    assert!(error_text(&error).contains("rows/version"), "{error:?}");
}

fn error_text(error: &StorageError) -> String {
    node_storage::chain(error)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_asks_a_node_without_a_quorum_for_a_seed_is_told_why() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, _) = volume(dir.path()).await;
    let first = nodes.remove(0);
    stop(nodes).await;
    let refused = seed(&first, &dir.path().join("seed")).await.expect_err("nobody says what exists");
    assert!(refused.contains("did not say in time"), "{refused}");
    assert_eq!(std::fs::read_dir(dir.path().join("seed")).expect("there").count(), 0);
    first.stop().await;
}

/// A volume in which the first node has one row in a table.
async fn volume_with_a_table(dir: &Path) -> (Vec<Node>, Vec<String>, PathBuf) {
    let (nodes, addresses) = volume(dir).await;
    let first = txn(1, "a", None);
    for client in &mut writers(&nodes).await {
        assert_eq!(client.vote(&first).await, Vote::Accept);
        client.decide(&first);
    }
    let made = Seed::open(&seed(&nodes[0], &dir.join("first")).await.expect("a seed")).expect("it opens");
    let table = made.about().files.iter().find(|part| part.shared).expect("a table");
    (nodes, addresses, dir.join("node-0").join(&table.path))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_an_empty_or_truncated_table_copies_the_rows_of_its_peers() {
    for length in [0, 20, 100] {
        let dir = tempfile::tempdir().expect("temp dir");
        let (mut nodes, addresses, table) = volume_with_a_table(dir.path()).await;
        nodes.remove(0).stop().await;
        std::fs::File::options()
            .write(true)
            .open(table)
            .and_then(|file| file.set_len(length))
            .expect("truncated");
        let ended = Node::start(dir.path(), 0, &addresses).await.task.await.expect("no panic");
        assert!(matches!(ended, Err(StorageError::RowsDamaged(..))), "{length}: {ended:?}");
        let mut node = Node::start(dir.path(), 0, &addresses).await;
        node.wait_for("being readmitted", StorageStatus::ready).await;
        assert_eq!(Client::connect(&node).await.rows(at(1)).await.len(), 1);
        nodes.push(node);
        stop(nodes).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_damaged_journal_makes_no_seed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, ..) = volume_with_a_table(dir.path()).await;
    flip(&dir.path().join("node-0/rows/0.jnl"), 0);
    let refused = seed(&nodes[0], &dir.path().join("second")).await.expect_err("it could not be restored");
    assert!(refused.contains("cannot be opened"), "{refused}");
    seed(&nodes[1], &dir.path().join("third")).await.expect("another node makes one");
    stop(nodes).await;
}
