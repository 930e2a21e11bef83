//! Tests of a storage node whose log write does not return.

use std::os::unix::fs::OpenOptionsExt;

use node_core::ids::{Epoch, TxnOutcome};
use node_core::wire::{InstanceRole, Reply, Request, Vote};
use rustix::fs::OFlags;

use crate::harness::{TestClient, at, id, large_txn, match_reply, poll_until, stop, volume};

fn heartbeat(beat: u64) -> Request {
    let (role, epoch) = (InstanceRole::default(), Epoch(0));
    Request::Heartbeat { beat, role, epoch, applied: at(0), low: at(0), lag_us: 0 }
}

async fn expect_beat(client: &mut TestClient, number: u64) {
    client.expect("a heartbeat reply", match_reply!(Reply::Beat { beat, .. } if *beat == number => ())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_and_reads_are_answered_while_a_log_write_hangs() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, _) = volume(dir.path()).await;
    let mut flooder = TestClient::connect(&nodes[0]).await;
    let mut writer = TestClient::writer(&nodes[0]).await;
    let commit = |seq| Request::Decide { txn: id(seq), outcome: TxnOutcome::Commit, body: None };
    // Seven of these transactions fit into the first log segment.
    for seq in 1..=7 {
        assert_eq!(writer.vote(&large_txn(seq, 1 << 20)).await, Vote::Accept);
        writer.send(commit(seq));
    }
    assert_eq!(writer.rows(at(7)).await.len(), 7);
    // The next segment's file becomes a named pipe, so opening the file blocks until the pipe has a reader.
    let spare = dir.path().join("node-0/log/spare-0000000000000002-new.log");
    let (pipe, saved) = (dir.path().join("pipe"), dir.path().join("saved"));
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().expect("it starts").success());
    std::fs::rename(&spare, &saved).expect("the node has a spare segment");
    std::fs::hard_link(&pipe, &spare).expect("the same file system");
    writer.send(Request::Propose(large_txn(8, 1 << 20)));
    writer.send(heartbeat(1));
    expect_beat(&mut writer, 1).await;

    poll_until("a full inbox", || {
        (0..500).for_each(|_| flooder.send(commit(1)));
        (nodes[0].status().requests_queued >= 20_000).then_some(())
    })
    .await;
    flooder.send(heartbeat(2));
    writer.send(heartbeat(3));
    expect_beat(&mut writer, 3).await;
    assert_eq!(writer.rows(at(7)).await.len(), 7);
    assert!(!writer.received.iter().any(|reply| matches!(reply, Reply::Voted { .. })), "nothing is durable");

    std::fs::rename(&saved, &spare).expect("the same file system");
    let mut options = std::fs::File::options();
    let _reader =
        options.read(true).custom_flags(OFlags::NONBLOCK.bits() as i32).open(&pipe).expect("a pipe");
    // The paused connection is read again.
    expect_beat(&mut flooder, 2).await;
    stop(nodes).await;
}
