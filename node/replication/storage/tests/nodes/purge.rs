//! Tests of a volume that purges tombstones.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_core::ids::{Height, KeyVersion};
use node_core::purge::use_purge_floor_as_base;
use node_core::txn::{SharedTxn, Txn, Write};
use node_core::wire::Vote;
use node_storage::{ScrubConfig, StorageStatus};

use crate::harness::{TestClient, TestNode, at, id, stop, txn, volume_with, writers};

const FAST: ScrubConfig = ScrubConfig {
    initial_delay: Some(Duration::from_millis(100)),
    period: Duration::from_millis(100),
    bytes_per_second: 1 << 30,
};

/// Builds transaction `seq`, which depends on the first `seen` transactions and writes the key `a`. Without a
/// base, it uses the floor.
fn change(seq: u64, seen: u64, base: Option<KeyVersion>, value: Option<&'static str>) -> SharedTxn {
    let mut writes = vec![Write { key: Bytes::from("a"), base, value: value.map(Bytes::from) }];
    use_purge_floor_as_base(&mut writes, &mut [], &at(seen));
    Arc::new(Txn { id: id(seq), deps: at(seen), writes, ..Txn::default() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_copied_without_tombstones_matches_peers_and_rejects_stale_writes() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume_with(dir.path(), FAST).await;
    let clients = writers(&nodes).await;
    let created = Some(KeyVersion { height: Height(1), txn: id(1) });
    for txn in [txn(1, "a", None), txn(2, "b", None), change(3, 2, created, None)] {
        clients.iter().for_each(|client| client.decide(&txn));
    }
    for node in &mut nodes {
        node.wait_for("purging", |status| status.purging && status.applied == at(3)).await;
    }

    nodes.pop().expect("three nodes").stop().await;
    std::fs::remove_dir_all(dir.path().join("node-2")).expect("the disk is lost");
    nodes.push(TestNode::start_with(dir.path(), 2, &addresses, FAST).await);
    nodes[2].wait_for("readmission", |status| status.is_ready() && status.purging).await;
    for node in &mut nodes {
        let compared =
            |status: &StorageStatus| status.counters.scrub_ranges - status.counters.scrub_ranges_skipped;
        let before = compared(&node.status());
        node.wait_for("a comparison", |status| compared(status) >= before + 2).await;
        assert_eq!(node.status().scrub.last_finding, None);
    }

    let mut client = TestClient::connect(&nodes[2]).await;
    assert_eq!(client.rows(at(3)).await, [(Bytes::from("b"), Some(Bytes::from("value 2")))]);
    assert_eq!(client.vote(&change(5, 2, created, Some("has missed the deletion"))).await, Vote::Stale);
    let again = change(4, 3, None, Some("again"));
    assert_eq!(client.vote(&again).await, Vote::Accept);
    // This node still has the tombstone.
    let mut peer = TestClient::connect(&nodes[0]).await;
    peer.decide(&again);
    assert_eq!(peer.rows(at(4)).await[0], (Bytes::from("a"), Some(Bytes::from("again"))));
    stop(nodes).await;
}
