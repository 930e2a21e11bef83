//! Tests of a storage node's resource limits.

use std::time::Duration;

use node_core::ids::Seq;
use node_core::wire::{ChangeFeedItem, Reply, Request, Vote};

use crate::harness::{TIMEOUT, TestClient, at, id, large_txn, match_reply, stop, txn, volume};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_beyond_the_limit_are_refused_until_one_is_closed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(dir.path()).await;
    // The two peer nodes also use one connection each.
    let mut clients = Vec::new();
    let refused = loop {
        let mut client = TestClient::hello(&nodes[0], "shop").await;
        let answer = tokio::time::timeout(TIMEOUT, client.receiver.recv()).await.expect("an answer");
        let answer = answer.expect("no error").expect("not closed");
        match answer.first() {
            Some(Reply::Welcome { .. }) => clients.push(client),
            Some(Reply::Refused { reason }) => break reason.clone(),
            other => panic!("{other:?}"),
        }
        assert!(clients.len() < 300, "it takes all there are");
    };
    assert!(refused.contains("256 connections"), "{refused}");
    assert!(clients.len() > 250, "{}", clients.len());
    drop(clients.pop());
    let again = async {
        loop {
            let replies = TestClient::hello(&nodes[0], "shop").await.receiver.recv().await;
            if let Ok(Some(replies)) = replies
                && matches!(replies.first(), Some(Reply::Welcome { .. }))
            {
                return;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, again).await.expect("there is room again");
    drop(clients);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proposals_are_refused_while_too_many_are_undecided() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, _) = volume(dir.path()).await;
    let mut client = TestClient::writer(&nodes[0]).await;
    const MAX: u64 = 20_000;
    let all: Vec<_> = (1..=MAX).map(|seq| txn(seq, &format!("key {seq}"), None)).collect();
    for some in all.chunks(1000) {
        some.iter().for_each(|txn| client.send(Request::Propose(txn.clone())));
        let last = some.last().expect("not empty").id;
        let voted = |reply: &Reply| matches!(reply, Reply::Voted { txn, .. } if *txn == last).then_some(());
        client.expect("votes", voted).await;
        client.received.clear();
    }
    nodes[0].wait_for("all of them", |status| status.undecided as u64 == MAX).await;
    let next = txn(MAX + 1, "one more", None);
    let reason = client.refusal(&next).await;
    assert!(reason.contains("20000 transactions are still committing"), "{reason}");
    // Known transactions are still answered and decided.
    assert_eq!(client.vote(&all[5]).await, Vote::Accept);
    all[..10].iter().for_each(|txn| client.decide(txn));
    assert_eq!(client.vote(&next).await, Vote::Accept);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decisions_far_ahead_of_a_gap_are_dropped_and_fetched_later() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, _) = volume(dir.path()).await;
    let mut client = TestClient::writer(&nodes[0]).await;
    const MAX: u64 = 100_000;
    for seq in 2..=MAX + 500 {
        client.decide(&txn(seq, &format!("key {}", seq % 97), None));
        if seq % 1000 == 0 {
            client.sender.wait_for_bulk_capacity().await.expect("open");
        }
    }
    // Once this reply arrives, all earlier requests have been handled.
    client.read_index(1).await;
    client.decide(&txn(1, "the missing one", None));
    nodes[0].wait_for("all that it took", |status| status.applied.covers(&at(MAX))).await;
    let applied = nodes[0].status().applied;
    assert_eq!(applied, at(MAX + 1), "the first {MAX} ahead were taken, and no more");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_fetch_is_answered_in_parts() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, _) = volume(dir.path()).await;
    let mut client = TestClient::writer(&nodes[0]).await;
    const COUNT: u64 = 24;
    for seq in 1..=COUNT {
        client.decide(&large_txn(seq, 1 << 20));
    }
    nodes[0].wait_for("rows", |status| status.applied == at(COUNT)).await;
    let mut wanted: Vec<_> = (1..=COUNT).map(id).collect();
    let mut parts = 0;
    while !wanted.is_empty() {
        client.send(Request::Fetch { id: parts, txns: wanted.clone() });
        let bodies = client.expect(
            "an answer",
            match_reply!(Reply::Fetched { id, known, bodies } if *id == parts => (known.len(), bodies.clone())),
        );
        let (known, bodies) = tokio::time::timeout(Duration::from_secs(20), bodies).await.expect("in time");
        assert_eq!(known, wanted.len());
        assert!(!bodies.is_empty() && bodies.len() <= 9, "{} records of 1 MiB", bodies.len());
        let got: Vec<Seq> = bodies.iter().map(|body| body.id.seq).collect();
        wanted.retain(|txn| !got.contains(&txn.seq));
        parts += 1;
    }
    assert!(parts >= 3, "{parts}");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriber_that_stops_reading_delays_no_batch_and_misses_no_transaction() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(dir.path()).await;
    let mut writer = TestClient::writer(&nodes[0]).await;
    writer.decide(&txn(1, "first", None));
    let mut subscriber = TestClient::connect(&nodes[0]).await;
    subscriber.send(Request::Subscribe { number: 1, from: at(1) });
    subscriber.expect("the subscription", match_reply!(Reply::Subscribed { .. } => ())).await;
    // Each batch is small enough to be sent directly. Together, the batches fill the socket, the send queue
    // and the feed's buffer.
    const LAST: u64 = 250;
    for seq in 2..=LAST {
        writer.decide(&large_txn(seq, 48 << 10));
        writer.read_index(seq).await;
    }
    let mut seqs = Vec::new();
    for last in [LAST, LAST + 1] {
        while seqs.last() != Some(&last) {
            let feed = match_reply!(Reply::Feed { items, .. } => items.clone());
            for item in subscriber.expect("the feed", feed).await {
                if let ChangeFeedItem::Commit(txn) = item {
                    seqs.push(txn.id.seq.0);
                }
            }
        }
        // The subscriber has caught up, and must also receive the next transaction.
        writer.decide(&large_txn(last + 1, 1));
    }
    assert_eq!(seqs, (2..=LAST + 1).collect::<Vec<_>>());
    stop(nodes).await;
}
