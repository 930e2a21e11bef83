//! Tests with file systems that are really full.

use node_core::ids::{Ballot, Incarnation, TxnOutcome};
use node_core::wire::{Reply, Request, Vote};

use crate::harness::{TestClient, at, id, large_txn, match_reply, restart, stop, txn, volume};
use crate::tmpfs::Tmpfs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_refuses_proposals_serves_reads_and_recovers_automatically() {
    let dir = tempfile::tempdir().expect("temp dir");
    let Some(disk) = Tmpfs::mount(&dir.path().join("node-2"), 64) else { return };
    let (mut nodes, _) = volume(dir.path()).await;
    let mut client = TestClient::writer(&nodes[2]).await;
    let (first, begun, second) = (txn(1, "a", None), txn(2, "b", None), txn(3, "c", None));
    assert_eq!(client.vote(&first).await, Vote::Accept);
    client.decide(&first);
    assert_eq!(client.vote(&begun).await, Vote::Accept);
    assert_eq!(client.rows(at(1)).await.len(), 1);

    disk.fill();
    nodes[2].wait_for("refusing", |status| status.refusing.is_some()).await;
    let reason = client.refusal(&second).await;
    for part in ["storage node 2", "disk is full", "of 64 MiB", "free some"] {
        assert!(reason.contains(part), "{part:?} is not in {reason:?}");
    }
    // The node still serves block reads and read index requests.
    assert_eq!(client.rows(at(1)).await.len(), 1);
    assert_eq!(client.read_index(1).await, (at(1), vec![id(2)]));
    // In-flight transactions can still be decided: repeated votes, ballots and decisions all work.
    assert_eq!(client.vote(&begun).await, Vote::Accept);
    let ballot = Ballot { round: 2, proposer: Incarnation(77) };
    client.send(Request::Prepare { txn: id(2), ballot, body: None });
    client.expect("promise", match_reply!(Reply::Promised(_) => ())).await;
    client.send(Request::Accept { txn: id(2), ballot, value: TxnOutcome::Commit, body: Some(begun.clone()) });
    client.expect("accept", match_reply!(Reply::Accepted { .. } => ())).await;
    client.decide(&begun);
    assert_eq!(client.read_index(2).await, (at(2), vec![]));

    disk.empty();
    nodes[2].wait_for("taking proposals again", |status| status.is_ready()).await;
    assert_eq!(client.vote(&second).await, Vote::Accept);
    client.decide(&second);
    assert_eq!(client.rows(at(3)).await.len(), 3);
    stop(nodes).await;
}

/// Number of transactions voted on before the disk fills, enough that applying them needs more space than is
/// left.
const IN_FLIGHT_TXNS: u64 = 180;
const BYTES: usize = 100_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_row_store_catches_up_once_disk_space_is_freed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let Some(disk) = Tmpfs::mount(&dir.path().join("node-2"), 256) else { return };
    let (mut nodes, addresses) = volume(dir.path()).await;
    let mut client = TestClient::writer(&nodes[2]).await;
    let first = txn(1, "a", None);
    assert_eq!(client.vote(&first).await, Vote::Accept);
    client.decide(&first);
    assert_eq!(client.rows(at(1)).await.len(), 1);
    let begun: Vec<_> = (2..2 + IN_FLIGHT_TXNS).map(|seq| large_txn(seq, BYTES)).collect();
    for txn in &begun {
        assert_eq!(client.vote(txn).await, Vote::Accept);
    }
    disk.fill();
    for txn in &begun {
        client.decide(txn);
    }
    let last = at(1 + IN_FLIGHT_TXNS);
    nodes[2].wait_for("knowing all", |status| status.ordered == last).await;
    nodes[2].wait_for("refusing", |status| status.refusing.is_some()).await;
    // The row store has filled the disk completely, not just reached the reserve.
    nodes[2].wait_for("rows that wait", |status| status.rows_waiting).await;
    assert_eq!(
        client.rows(last.clone()).await.len(),
        1 + IN_FLIGHT_TXNS as usize,
        "they are read from memory"
    );
    assert_eq!(client.read_index(1).await, (last.clone(), vec![]));

    // A restart with the disk still full keeps this state and loses no data.
    restart(&mut nodes, dir.path(), &addresses).await;
    nodes[2].wait_for("reading again", |status| status.ordered == last).await;
    let mut client = TestClient::connect(&nodes[2]).await;
    assert_eq!(client.rows(at(1)).await[0].0, "a");
    assert!(client.refusal(&txn(900, "z", None)).await.contains("disk is full"));

    disk.empty();
    nodes[2].wait_for("rows", |status| status.applied == last && status.is_ready()).await;
    assert_eq!(client.rows(last.clone()).await.len(), 1 + IN_FLIGHT_TXNS as usize);
    restart(&mut nodes, dir.path(), &addresses).await;
    nodes[2].wait_for("being there again", |status| status.is_ready()).await;
    let mut client = TestClient::connect(&nodes[2]).await;
    let rows = client.rows(last).await;
    assert_eq!(rows.len(), 1 + IN_FLIGHT_TXNS as usize);
    for (txn, (key, value)) in begun.iter().zip(&rows[1..]) {
        assert!(txn.writes[0].key == *key && txn.writes[0].value == *value, "{key:?}");
    }
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_accept_log_makes_no_promises_and_resumes_later() {
    let dir = tempfile::tempdir().expect("temp dir");
    let Some(disk) = Tmpfs::mount(&dir.path().join("node-2"), 64) else { return };
    let (mut nodes, addresses) = volume(dir.path()).await;
    let mut client = TestClient::writer(&nodes[2]).await;
    let promised = large_txn(1, 1000);
    assert_eq!(client.vote(&promised).await, Vote::Accept);
    disk.fill();
    nodes[2].wait_for("refusing", |status| status.refusing.is_some()).await;
    // Request promises with transaction bodies until the preallocated segments are full.
    let mut kept = 0;
    for seq in 2.. {
        let ballot = Ballot { round: 2, proposer: Incarnation(77) };
        client.send(Request::Prepare { txn: id(seq), ballot, body: Some(large_txn(seq, 1 << 20)) });
        let answer = client.expect("an answer", |reply| match reply {
            Reply::Promised(promise) if promise.txn == id(seq) => Some(true),
            Reply::Unable { txn, reason } if *txn == id(seq) => {
                assert!(reason.contains("disk is full"), "{reason}");
                Some(false)
            }
            _ => None,
        });
        // The first request that does not fit is never answered, because it is not durable. A retry gets a
        // refusal.
        match tokio::time::timeout(std::time::Duration::from_secs(2), answer).await {
            Ok(true) => kept = seq,
            Ok(false) => break,
            Err(_) => continue,
        }
        assert!(seq < 200, "the log never ends");
    }
    assert!(kept > 4, "the log had kept no room for what decides: {kept}");
    disk.empty();
    nodes[2].wait_for("taking proposals again", |status| status.is_ready()).await;
    restart(&mut nodes, dir.path(), &addresses).await;
    nodes[2].wait_for("being there again", |status| status.is_ready()).await;
    let mut client = TestClient::connect(&nodes[2]).await;
    // Every promise that was sent still holds.
    for seq in 2..=kept {
        let ballot = Ballot { round: 1, proposer: Incarnation(1) };
        client.send(Request::Prepare { txn: id(seq), ballot, body: None });
        let nack = client.expect("nack", |reply| match reply {
            Reply::Nack { txn, promised, .. } if *txn == id(seq) => Some(promised.round),
            Reply::Promised(promise) if promise.txn == id(seq) => panic!("{seq} was forgotten"),
            _ => None,
        });
        assert_eq!(nack.await, 2);
    }
    assert_eq!(client.vote(&promised).await, Vote::Accept);
    stop(nodes).await;
}
