//! Tests of bootstrapping a volume from another volume's base backup.

use std::path::{Path, PathBuf};

use node_base_backup::BaseBackup;
use node_core::ids::{Epoch, Seq, StreamPosition, VersionVector, WriterSlot};
use node_core::txn::SharedTxn;
use node_core::wire::{Membership, Request, Vote};
use node_storage::{BaseBackupRequest, StorageError, StorageStatus, error_chain};
use tokio::sync::oneshot;

use crate::harness::{
    TestClient, TestNode, addresses, at, first_txn_of_epoch, flip_bit, large_txn, poll_until, stop, txn,
    volume, writers,
};

/// Requests a base backup from a node.
async fn take_base_backup(node: &TestNode, dir: &Path) -> Result<PathBuf, String> {
    std::fs::create_dir(dir).expect("a new directory");
    let (answer, made) = oneshot::channel();
    node.backup_requests.send(BaseBackupRequest { into: dir.to_owned(), reply: answer }).expect("it runs");
    made.await.expect("it answers").map(|()| dir.to_owned()).map_err(|error| error_chain(&error))
}

/// Commits a transaction on every node. All nodes vote first, because a node that has already fetched the
/// decision from a peer does not vote.
async fn commit_on_all(clients: &mut [TestClient], txn: &SharedTxn) {
    for client in clients.iter_mut() {
        assert_eq!(client.vote(txn).await, Vote::Accept);
    }
    clients.iter().for_each(|client| client.decide(txn));
}

/// Copies a base backup to each disk of a new volume.
fn copy_backup_to_disks(from: &Path, dir: &Path) {
    let backup = BaseBackup::open(from).expect("a seed");
    backup.verify().expect("it is whole");
    (0..3).for_each(|node| backup.copy_to(&dir.join(format!("node-{node}/seed"))).expect("placed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_bootstraps_from_base_backup_and_both_continue_independently() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, _) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    // By then, some rows are in SSTables and some in the memtable.
    for seq in 1..=40 {
        let txn = large_txn(seq, 1 << 20);
        for client in &clients {
            // Together, these requests exceed the send queue's limit, at which the connection would be closed.
            client.sender.wait_for_bulk_capacity().await.expect("the connection is open");
            client.send(Request::Propose(txn.clone()));
            client.decide(&txn);
        }
    }
    // The base backup has a time limit, which must not include this backlog.
    nodes[2].wait_for("applying the backlog", |status| status.applied.covers(&at(40))).await;
    // This transaction counts as acknowledged: two of three nodes accepted it, but none has received the
    // decision.
    let last = txn(41, "last", None);
    for client in &mut clients[..2] {
        assert_eq!(client.vote(&last).await, Vote::Accept);
    }
    let made = tokio::spawn({
        let (answer, made) = oneshot::channel();
        let into = dir.path().join("seed");
        std::fs::create_dir(&into).expect("a new directory");
        nodes[2].backup_requests.send(BaseBackupRequest { into, reply: answer }).expect("it runs");
        made
    });
    for client in &clients {
        client.decide(&last);
    }
    made.await.expect("no panic").expect("it answers").expect("a seed");
    commit_on_all(&mut clients, &txn(42, "after", None)).await;

    let clone = dir.path().join("clone");
    copy_backup_to_disks(&dir.path().join("seed"), &clone);
    let (mut others, addresses) = volume(&clone).await;
    poll_until("the seed is gone once it is not needed", || {
        (0..3).all(|node| !clone.join(format!("node-{node}/seed")).exists()).then_some(())
    })
    .await;
    let mut clone_clients = Vec::new();
    for node in &others {
        let mut client = TestClient::connect(node).await;
        client.take_writer_slot(2).await;
        let rows = client.rows(at(41)).await;
        assert_eq!(rows.len(), 41, "everything that was acknowledged, and nothing after");
        clone_clients.push(client);
    }
    commit_on_all(&mut clone_clients, &first_txn_of_epoch(2, "new")).await;
    assert_eq!(clients[0].rows(at(42)).await.len(), 42, "the source has no row of the clone");
    let mut reach = VersionVector::new();
    reach.advance(WriterSlot(0), StreamPosition { epoch: Epoch(2), seq: Seq(1) });
    // A disk that is lost later gets the current rows, not the base backup.
    others.pop().expect("three nodes").stop().await;
    std::fs::remove_dir_all(clone.join("node-2")).expect("its disk");
    BaseBackup::open(&dir.path().join("seed"))
        .expect("there")
        .copy_to(&clone.join("node-2/seed"))
        .expect("placed");
    let mut lost = TestNode::start(&clone, 2, &addresses).await;
    lost.wait_for("being readmitted", |status| status.is_ready() && status.generation == 1).await;
    lost.wait_for("having the present", |status| status.applied.covers(&reach)).await;
    assert_eq!(TestClient::connect(&lost).await.rows(reach).await.len(), 42);
    others.push(lost);
    stop(others).await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_does_not_form_until_all_disks_have_the_same_base_backup() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(&dir.path().join("source")).await;
    let mut client = TestClient::writer(&nodes[0]).await;
    let first = txn(1, "a", None);
    assert_eq!(client.vote(&first).await, Vote::Accept);
    client.decide(&first);
    let made = take_base_backup(&nodes[0], &dir.path().join("seed")).await.expect("a seed");
    stop(nodes).await;
    let clone = dir.path().join("clone");
    copy_backup_to_disks(&made, &clone);
    std::fs::remove_dir_all(clone.join("node-1/seed")).expect("it was placed");
    let (listeners, addresses) = addresses(3).await;
    let mut others = Vec::new();
    for (id, listener) in (0..).zip(listeners) {
        others.push(TestNode::start_with_listener(listener, &clone, id, &addresses, Default::default()));
    }
    let all_met = |status: &StorageStatus| status.peers_connected == 2;
    for node in &mut others {
        node.wait_for("meeting the others", all_met).await;
        assert!(!matches!(node.status().membership, Membership::Member(_)));
    }
    // Once the last disk has the base backup, the volume forms.
    others.remove(1).stop().await;
    BaseBackup::open(&made)
        .and_then(|take_base_backup| take_base_backup.copy_to(&clone.join("node-1/seed")))
        .expect("placed");
    others.insert(1, TestNode::start(&clone, 1, &addresses).await);
    for node in &mut others {
        node.wait_for("forming", StorageStatus::is_ready).await;
    }
    assert_eq!(TestClient::connect(&others[1]).await.rows(at(1)).await.len(), 1);
    stop(others).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_or_newer_base_backup_is_rejected_without_changes() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let made = take_base_backup(&nodes[0], &dir.path().join("seed")).await.expect("a seed");
    stop(nodes).await;
    let clone = dir.path().join("clone");
    copy_backup_to_disks(&made, &clone);
    let about = clone.join("node-0/seed/seed.json");
    flip_bit(&about, 40);
    let node = TestNode::start(&clone, 0, &addresses).await;
    let error = node.task.await.expect("no panic").expect_err("refused");
    assert!(
        matches!(error, StorageError::Bootstrap(_)) && error_text(&error).contains("damaged"),
        "{error:?}"
    );
    assert!(!clone.join("node-0/rows").exists());
    flip_bit(&about, 40);
    std::fs::remove_file(clone.join("node-0/seed/rows/version")).expect("it is there");
    let node = TestNode::start(&clone, 0, &addresses).await;
    let error = node.task.await.expect("no panic").expect_err("refused");
    assert!(error_text(&error).contains("rows/version"), "{error:?}");
}

fn error_text(error: &StorageError) -> String {
    error_chain(error)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn base_backup_without_quorum_fails_with_a_reason() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, _) = volume(dir.path()).await;
    let first = nodes.remove(0);
    stop(nodes).await;
    let refused = take_base_backup(&first, &dir.path().join("seed")).await.expect_err("there is no quorum");
    assert!(refused.contains("timed out waiting for a read quorum"), "{refused}");
    assert_eq!(std::fs::read_dir(dir.path().join("seed")).expect("there").count(), 0);
    first.stop().await;
}

/// Creates a volume whose first node has one row in an SSTable.
async fn volume_with_a_table(dir: &Path) -> (Vec<TestNode>, Vec<String>, PathBuf) {
    let (nodes, addresses) = volume(dir).await;
    commit_on_all(&mut writers(&nodes).await, &txn(1, "a", None)).await;
    let made = BaseBackup::open(&take_base_backup(&nodes[0], &dir.join("first")).await.expect("a seed"))
        .expect("it opens");
    let table = made.manifest().files.iter().find(|part| part.shared).expect("a table");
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
        let ended = TestNode::start(dir.path(), 0, &addresses).await.task.await.expect("no panic");
        assert!(matches!(ended, Err(StorageError::RowsDamaged(..))), "{length}: {ended:?}");
        let mut node = TestNode::start(dir.path(), 0, &addresses).await;
        node.wait_for("being readmitted", StorageStatus::is_ready).await;
        assert_eq!(TestClient::connect(&node).await.rows(at(1)).await.len(), 1);
        nodes.push(node);
        stop(nodes).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_damaged_journal_creates_no_base_backup() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, ..) = volume_with_a_table(dir.path()).await;
    flip_bit(&dir.path().join("node-0/rows/0.jnl"), 0);
    // Space reclamation may have flushed the journal's entries by now. The flush of a new transaction adds
    // entries that the backup needs.
    let second = txn(2, "b", None);
    for node in &nodes {
        let mut client = TestClient::connect(node).await;
        client.decide(&second);
        client.rows(at(2)).await;
    }
    let refused =
        take_base_backup(&nodes[0], &dir.path().join("second")).await.expect_err("it could not be restored");
    assert!(refused.contains("cannot be opened"), "{refused}");
    take_base_backup(&nodes[1], &dir.path().join("third")).await.expect("another node makes one");
    stop(nodes).await;
}
