//! Tests of corruption detection and repair by scrubbing.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use node_core::ids::{Height, KeyVersion};
use node_core::wire::{Membership, RowVersion, Vote};
use node_storage::{ScrubConfig, StorageError, StorageStatus, corrupt_rows};

use crate::harness::{
    TIMEOUT, TestClient, TestNode, at, flip_bit, id, large_txn, poll_until, stop, txn, volume_with, writers,
};

/// A scrub configuration that is fast enough for tests.
const FAST: ScrubConfig = ScrubConfig {
    initial_delay: Some(Duration::from_millis(100)),
    period: Duration::from_millis(100),
    bytes_per_second: 1 << 30,
};

async fn wait_for_full_pass(node: &mut TestNode) {
    let passes = node.status().counters.scrub_passes;
    node.wait_for("a whole pass", |status| status.counters.scrub_passes >= passes + 2).await;
}

fn files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            files(&path, found);
        } else {
            found.push(path);
        }
    }
}

fn segments(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    files(&dir.join("node-2/log"), &mut found);
    found.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("accept-")));
    found.sort();
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_log_segment_is_replaced_and_promises_survive_restart() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume_with(dir.path(), FAST).await;
    let mut client = TestClient::writer(&nodes[2]).await;
    for seq in 1..=40 {
        assert_eq!(client.vote(&txn(seq, &format!("key {seq}"), None)).await, Vote::Accept);
    }
    wait_for_full_pass(&mut nodes[2]).await;
    assert_eq!(nodes[2].status().counters.scrub_log_damaged, 0, "{:?}", nodes[2].status().scrub);
    let damaged = segments(dir.path()).pop().expect("a log");
    // This offset is inside the first batch after the header.
    flip_bit(&damaged, 64 + 24 + 9);
    nodes[2].wait_for("finding it", |status| status.counters.scrub_log_damaged == 1).await;
    let finding = nodes[2].status().scrub.last_finding.expect("a finding");
    assert!(finding.contains("accept-"), "{finding}");
    poll_until("dropping the damaged segment", || (!damaged.exists()).then_some(())).await;
    wait_for_full_pass(&mut nodes[2]).await;
    assert_eq!(nodes[2].status().counters.scrub_log_damaged, 1);
    assert_eq!(client.vote(&txn(41, "key 41", None)).await, Vote::Accept);

    nodes.pop().expect("three nodes").stop().await;
    let mut node = TestNode::start_with(dir.path(), 2, &addresses, FAST).await;
    node.wait_for("being a member", |status| status.is_ready()).await;
    let mut client = TestClient::connect(&node).await;
    for seq in 1..=41 {
        let rival = txn(100 + seq, &format!("key {seq}"), None);
        assert_eq!(client.vote(&rival).await, Vote::Locked { by: id(seq) });
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_sstable_is_detected_and_rows_are_copied_from_peers() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume_with(dir.path(), FAST).await;
    let client = TestClient::writer(&nodes[2]).await;
    const COUNT: u64 = 240;
    for seq in 1..=COUNT {
        client.decide(&large_txn(seq, 100_000));
    }
    nodes[2].wait_for("rows", |status| status.applied == at(COUNT)).await;
    // Rows that are still in the memtable have no file to corrupt.
    let large_file = || {
        let mut found = Vec::new();
        files(&dir.path().join("node-2/rows/keyspaces"), &mut found);
        let large = |path: &PathBuf| std::fs::metadata(path).is_ok_and(|data| data.len() > 1 << 20);
        found.into_iter().find(large)
    };
    poll_until("a file of rows", large_file).await;
    wait_for_full_pass(&mut nodes[2]).await;
    assert_eq!(nodes[2].status().counters.scrub_tables_damaged, 0);
    for node in &mut nodes[..2] {
        node.wait_for("the others' rows", |status| status.applied == at(COUNT)).await;
    }
    // Search for the file again, because a compaction may have replaced it.
    let table = poll_until("a file of rows", large_file).await;
    flip_bit(&table, 500_000);
    let node = nodes.pop().expect("three nodes");
    let ended = tokio::time::timeout(TIMEOUT, node.task).await.expect("it stops");
    let error = ended.expect("no panic").expect_err("it says why");
    assert!(matches!(error, StorageError::RowsDamaged { .. }), "{error:?}");
    let said = error.to_string();
    // A compaction may hit the corruption before the scrubber does, and reports it with a different message.
    assert!(said.to_lowercase().contains("checksum") && said.contains("rebuilt from the other"), "{said}");

    // The peers are available, so the node is readmitted with a copy of their rows.
    let mut node = TestNode::start_with(dir.path(), 2, &addresses, FAST).await;
    node.wait_for("being readmitted", StorageStatus::is_ready).await;
    let counters = node.status().counters;
    assert_eq!(counters.readmissions, 1);
    assert!(counters.copied_bytes > COUNT * 100_000, "only {} bytes were copied", counters.copied_bytes);
    wait_for_full_pass(&mut node).await;
    assert_eq!(node.status().counters.scrub_tables_damaged, 0);
    node.stop().await;
    let mut node = TestNode::start_with(dir.path(), 2, &addresses, FAST).await;
    node.wait_for("being a member at once", StorageStatus::is_ready).await;
    assert_eq!(node.status().counters.readmissions, 0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_damaged_rows_keeps_its_log_and_waits_for_enough_peers() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume_with(dir.path(), FAST).await;
    stop(nodes).await;
    std::fs::write(dir.path().join("node-2/rows.damaged"), "checksum of a file").expect("the mark");
    let log = segments(dir.path());
    let mut node = TestNode::start_with(dir.path(), 2, &addresses, FAST).await;
    let lost = |membership| matches!(membership, Membership::Lost(volume) if volume != 0);
    node.wait_for("knowing it", |status| lost(status.membership)).await;
    let mut client = TestClient::connect(&node).await;
    let reason = client.refusal(&txn(500, "z", None)).await;
    assert!(reason.contains("rows are damaged") && reason.contains("checksum of"), "{reason}");
    // The accept log and the membership file are unchanged.
    assert_eq!(segments(dir.path()), log);
    let volume = std::fs::read_to_string(dir.path().join("node-2/volume.json")).expect("a file");
    assert!(volume.contains("\"member\""), "{volume}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_differ_from_the_majority_are_repaired() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume_with(dir.path(), FAST).await;
    let mut clients = writers(&nodes).await;
    const COUNT: u64 = 300;
    for seq in 1..=COUNT {
        clients.iter().for_each(|client| client.decide(&txn(seq, &format!("key {seq:05}"), None)));
    }
    let right = clients[0].rows(at(COUNT)).await;
    assert_eq!(right.len(), COUNT as usize);
    // Nodes compare rows only in the same purge stage, and the restarted one has no instance that lets it advance.
    for node in &mut nodes {
        node.wait_for("rows", |status| status.purging && status.applied == at(COUNT)).await;
    }
    nodes.pop().expect("three nodes").stop().await;
    let wrong = |seq: u64, value: &'static str| RowVersion {
        ver: KeyVersion { height: Height(1), txn: id(seq) },
        value: Some(Bytes::from(value)),
    };
    let rows = vec![
        (Bytes::from("key 00007"), Some(wrong(7, "not what was written"))),
        (Bytes::from("key 00100"), None),
        (Bytes::from("key 00100 and a half"), Some(wrong(100, "never written"))),
    ];
    corrupt_rows(&dir.path().join("node-2/rows"), rows).expect("the node is stopped");
    let mut node = TestNode::start_with(dir.path(), 2, &addresses, FAST).await;
    node.wait_for("repairing them", |status| status.counters.scrub_rows_repaired == 3).await;
    wait_for_full_pass(&mut node).await;
    let StorageStatus { counters, scrub, .. } = node.status();
    assert_eq!((counters.scrub_rows_repaired, counters.scrub_ranges_wrong), (3, 1), "{counters:?}");
    assert!(scrub.last_finding.as_ref().is_some_and(|it| it.contains("key 00007")), "{scrub:?}");
    let mut client = TestClient::connect(&node).await;
    assert_eq!(client.rows(at(COUNT)).await, right);
    // The repair is durable on disk too.
    node.stop().await;
    let node = TestNode::start(dir.path(), 2, &addresses).await;
    let mut client = TestClient::connect(&node).await;
    assert_eq!(client.rows(at(COUNT)).await, right);
    node.stop().await;
    assert!(nodes.iter().all(|node| node.status().counters.scrub_ranges_wrong == 0));
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_writes_cause_no_false_scrub_findings() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, _) = volume_with(dir.path(), FAST).await;
    let mut clients = writers(&nodes).await;
    let mut seq = 0;
    let before: Vec<u64> = nodes.iter().map(|node| node.status().counters.scrub_passes).collect();
    for round in 1..=20u64 {
        for key in 0..50u64 {
            seq += 1;
            let base = (round > 1).then(|| (round - 1, seq - 50));
            let change = txn(seq, &format!("key {key}"), base);
            // Each node learns the decision at a different time, so the nodes are at different positions
            // during comparisons.
            for client in &mut clients {
                client.decide(&change);
                if key % 10 == 0 {
                    client.rows(at(seq)).await;
                }
            }
        }
    }
    for (node, before) in nodes.iter_mut().zip(before) {
        node.wait_for("passes", |status| {
            status.counters.scrub_passes >= before + 2 && status.applied == at(seq)
        })
        .await;
        let now = node.status().counters;
        let wrong = [now.scrub_ranges_wrong, now.scrub_ranges_wrong_elsewhere, now.scrub_ranges_undecided];
        assert_eq!(wrong, [0; 3]);
        assert!(now.scrub_ranges > now.scrub_ranges_skipped, "{now:?}");
    }
    stop(nodes).await;
}
