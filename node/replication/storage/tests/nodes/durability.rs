//! Tests that a storage node's votes and promises survive restarts and disk loss.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use node_core::ids::{Epoch, TxnOutcome, VersionVector};
use node_core::txn::Txn;
use node_core::wire::{
    ChangeFeedItem, InstanceInfo, InstanceRole, Membership, RecordedTxnOutcome, Reply, Request, Vote,
    WIRE_VERSION,
};
use node_storage::{ScrubConfig, StorageStatus, transport};

use crate::harness::{
    TIMEOUT, TestClient, TestNode, addresses, at, id, match_reply, stop, txn, volume, writers,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn votes_and_rows_survive_a_restart_of_the_whole_volume() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(dir.path()).await;
    let mut client = TestClient::writer(&nodes[0]).await;
    let (first, second) = (txn(1, "a", None), txn(2, "a", Some((1, 1))));
    assert_eq!(client.vote(&first).await, Vote::Accept);
    client.decide(&first);
    assert_eq!(client.vote(&second).await, Vote::Accept);
    assert_eq!(client.rows(at(1)).await, vec![(Bytes::from("a"), Some(Bytes::from("value 1")))]);
    stop(nodes).await;
    let mut nodes = Vec::new();
    for number in 0..3 {
        nodes.push(TestNode::start(dir.path(), number, &addresses).await);
    }
    nodes[0].wait_for("being a member again", |status| status.is_ready()).await;
    let mut client = TestClient::connect(&nodes[0]).await;
    // The vote survives, and its write intent still blocks conflicting transactions.
    assert_eq!(client.vote(&second).await, Vote::Accept);
    assert_eq!(client.vote(&txn(3, "a", Some((1, 1)))).await, Vote::Locked { by: id(2) });
    assert_eq!(client.settled(&first).await, RecordedTxnOutcome::Decided(TxnOutcome::Commit));
    assert_eq!(client.rows(at(1)).await, vec![(Bytes::from("a"), Some(Bytes::from("value 1")))]);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_down_fetches_what_it_missed_from_its_peers() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume(dir.path()).await;
    nodes.pop().expect("three nodes").stop().await;
    let mut clients = writers(&nodes).await;
    const COUNT: u64 = 2500;
    for seq in 1..=COUNT {
        let txn = txn(seq, &format!("key {seq:05}"), None);
        for client in &clients {
            client.send(Request::Propose(txn.clone()));
            client.decide(&txn);
        }
    }
    for client in &mut clients {
        assert_eq!(client.rows(at(COUNT)).await.len(), COUNT as usize);
    }
    let mut late = TestNode::start(dir.path(), 2, &addresses).await;
    late.wait_for("catching up", |status| status.applied == at(COUNT)).await;
    let mut client = TestClient::connect(&late).await;
    assert_eq!(client.rows(at(COUNT)).await.len(), COUNT as usize);
    assert_eq!(client.read_index(1).await.0, at(COUNT));
    assert!(!client.is_current(0).await, "the node also knows the writer slot's epoch");
    late.stop().await;
}

/// Stops the last of three nodes, deletes the directory `lost` from its disk and restarts it.
async fn restart_with_data_loss(
    nodes: &mut Vec<TestNode>,
    dir: &Path,
    addresses: &[String],
    lost: &str,
) -> TestNode {
    nodes.pop().expect("three nodes").stop().await;
    std::fs::remove_dir_all(dir.join("node-2").join(lost)).expect("its disk");
    TestNode::start(dir, 2, addresses).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_wiped_disk_does_not_vote_without_enough_peers() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume(dir.path()).await;
    nodes.remove(0).stop().await;
    nodes.pop().expect("two nodes are left").stop().await;
    std::fs::remove_dir_all(dir.path().join("node-2")).expect("its disk");
    let mut lost = TestNode::start(dir.path(), 2, &addresses).await;
    lost.wait_for("noticing", |status| matches!(status.membership, Membership::Lost(_))).await;
    let reason = TestClient::connect(&lost).await.refusal(&txn(1, "a", None)).await;
    assert!(reason.contains("lost its disk"), "{reason}");
    assert!(!lost.status().is_ready(), "one member is not a write quorum of three");
    let _first = TestNode::start(dir.path(), 0, &addresses).await;
    lost.wait_for("being readmitted once the others are there", StorageStatus::is_ready).await;
}

/// A transaction that the lost disk helped to commit stays committed, and the new disk gets all rows and
/// votes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_an_emptied_disk_copies_the_volume_and_votes_again() {
    const COUNT: u64 = 2500;
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume(dir.path()).await;
    let mut clients = writers(&nodes).await;
    for seq in 1..=COUNT {
        let txn = txn(seq, &format!("key {seq:05}"), None);
        for client in &clients {
            client.send(Request::Propose(txn.clone()));
            client.decide(&txn);
        }
    }
    // The transaction commits with three of three accepts, one of which is about to be lost.
    // On a slow host the purge horizon advances, and a node then rejects a writer that has seen nothing.
    let up_to_date = |seq, base| Arc::new(Txn { deps: at(seq - 1), ..Txn::clone(&txn(seq, "chosen", base)) });
    let chosen = up_to_date(COUNT + 1, None);
    for client in &mut clients {
        assert_eq!(client.vote(&chosen).await, Vote::Accept);
    }
    drop(clients);
    let mut back = restart_with_data_loss(&mut nodes, dir.path(), &addresses, "").await;
    back.wait_for("being readmitted", StorageStatus::is_ready).await;
    let counters = back.status().counters;
    assert_eq!(counters.readmissions, 1);
    assert!(counters.copied_bytes > COUNT, "only {} bytes were copied", counters.copied_bytes);

    // The readmitted node forms a quorum with one of the others.
    nodes.remove(0).stop().await;
    let mut other = TestClient::connect(&nodes[0]).await;
    let mut client = TestClient::connect(&back).await;
    let next = up_to_date(COUNT + 2, Some((1, COUNT + 1)));
    for client in [&mut client, &mut other] {
        assert_eq!(client.settled(&chosen).await, RecordedTxnOutcome::Decided(TxnOutcome::Commit));
        assert_eq!(client.vote(&next).await, Vote::Accept);
    }
    for client in [&mut client, &mut other] {
        client.decide(&next);
        assert_eq!(client.rows(at(COUNT + 2)).await.len(), usize::try_from(COUNT + 1).expect("few"));
    }
    assert!(!client.is_current(0).await, "a writer of an older epoch is refused by the new disk too");

    // The node is still a member after a restart.
    back.stop().await;
    let mut again = TestNode::start(dir.path(), 2, &addresses).await;
    again.wait_for("being a member at once", StorageStatus::is_ready).await;
    assert_eq!(again.status().counters.readmissions, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_log_is_gone_is_readmitted() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume(dir.path()).await;
    let mut back = restart_with_data_loss(&mut nodes, dir.path(), &addresses, "log").await;
    back.wait_for("being readmitted", StorageStatus::is_ready).await;
    assert_eq!(back.status().counters.readmissions, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_does_not_form_without_all_its_nodes() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut listeners, addresses) = addresses(3).await;
    drop(listeners.pop());
    let mut nodes = Vec::new();
    for (id, listener) in (0..).zip(listeners) {
        nodes.push(TestNode::start_with_listener(
            listener,
            dir.path(),
            id,
            &addresses,
            ScrubConfig::default(),
        ));
    }
    for node in &mut nodes {
        node.wait_for("meeting the other", |status| status.peers_connected == 1).await;
    }
    let reason = TestClient::connect(&nodes[0]).await.refusal(&txn(1, "a", None)).await;
    assert!(reason.contains("not initialized"), "{reason}");
    let mut third = TestNode::start(dir.path(), 2, &addresses).await;
    third.wait_for("forming", |status| status.is_ready()).await;
    nodes[0].wait_for("forming", |status| status.is_ready()).await;
    assert_eq!(nodes[0].status().membership, third.status().membership);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriber_receives_the_feed_in_order_from_its_position() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(dir.path()).await;
    let mut writer = TestClient::writer(&nodes[0]).await;
    for seq in 1..=3 {
        writer.decide(&txn(seq, "a", (seq > 1).then_some((seq - 1, seq - 1))));
    }
    writer.rows(at(3)).await;
    let mut client = TestClient::connect(&nodes[0]).await;
    client.send(Request::Subscribe { number: 1, from: at(1) });
    writer.decide(&txn(4, "a", Some((3, 3))));
    let mut seqs = Vec::new();
    while seqs.last() != Some(&4) {
        let items = client.expect("feed", match_reply!(Reply::Feed { items, .. } => items.clone()));
        for item in items.await {
            if let ChangeFeedItem::Commit(txn) = item {
                seqs.push(txn.id.seq.0);
            }
        }
    }
    assert_eq!(seqs, vec![2, 3, 4]);
    client.send(Request::Unsubscribe);
    client.send(Request::Subscribe { number: 2, from: VersionVector::new() });
    client.expect("subscription", |reply| (*reply == Reply::Subscribed { number: 2 }).then_some(())).await;
    let reset = client.expect("reset", match_reply!(Reply::FeedReset { at } => at.clone()));
    assert_eq!(reset.await, at(4));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_are_answered_and_topology_is_broadcast() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(dir.path()).await;
    let mut first = TestClient::connect(&nodes[0]).await;
    let (role, epoch) = (InstanceRole::Writer, Epoch(0));
    first.send(Request::Heartbeat { beat: 9, role, epoch, applied: at(3), low: at(2), lag_us: 0 });
    first.expect("beat", |reply| (*reply == Reply::Beat { beat: 9, lease: 0 }).then_some(())).await;
    let shown =
        |info: &InstanceInfo| info.name == "shop-0" && info.role == InstanceRole::Writer && info.connected;
    let told = match_reply!(Reply::Topology { instances, .. } if instances.iter().any(shown) => ());
    first.expect("topology", told).await;
    first.open_writer_slot().await;
    let open = match_reply!(Reply::Topology { writer_slots, .. } if writer_slots.iter().any(|writer_slot| writer_slot.active) => ());
    first.expect("the writer slot", open).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn foreign_peers_are_refused_and_idle_connections_do_not_block_shutdown() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut listeners, addresses) = addresses(3).await;
    let node =
        TestNode::start_with_listener(listeners.remove(0), dir.path(), 0, &addresses, ScrubConfig::default());
    let refused = match_reply!(Reply::Refused { reason } => reason.clone());
    let reason = TestClient::hello(&node, "other").await.expect("refusal", refused).await;
    assert!(reason.contains("shop"), "{reason}");

    let (sender, receiver) = transport::connect(&node.address, None).await.expect("the node listens");
    sender.set_version(WIRE_VERSION + 1);
    let mut newer = TestClient { sender, receiver, received: Vec::new() };
    newer.send(Request::Unsubscribe);
    let reason = newer.expect("refusal", refused).await;
    for version in [format!("protocol version {}", WIRE_VERSION + 1), format!("to {WIRE_VERSION}:")] {
        assert!(reason.contains(&version), "{reason}");
    }

    let silent = transport::connect(&node.address, None).await.expect("the node listens");
    tokio::time::timeout(TIMEOUT, node.stop()).await.expect("the node stops");
    drop(silent);
}
