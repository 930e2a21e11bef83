//! Test harness: in-process storage nodes and a minimal protocol client.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_core::ids::{
    Ballot, Epoch, Height, Incarnation, KeyVersion, Seq, StorageId, StreamPosition, TxnId, TxnOutcome,
    VersionVector, WriterSlot,
};
use node_core::quorum::ClusterMode;
use node_core::txn::{SharedTxn, Txn, Write};
use node_core::wire::{
    BlockRequest, EpochClosure, PeerIdentity, RecordedTxnOutcome, Reply, Request, RowBlock, Vote,
};
use node_storage::transport::{self, Receiver, Sender};
use node_storage::{
    BaseBackupRequest, ScrubConfig, StorageConfig, StorageError, StorageStatus, run_with_listener,
};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct TestNode {
    pub(crate) address: String,
    pub(crate) stop: CancellationToken,
    pub(crate) status: watch::Receiver<Option<StorageStatus>>,
    pub(crate) task: JoinHandle<Result<(), StorageError>>,
    pub(crate) backup_requests: mpsc::UnboundedSender<BaseBackupRequest>,
}

impl TestNode {
    pub(crate) async fn start(dir: &Path, id: u8, addresses: &[String]) -> TestNode {
        TestNode::start_with(dir, id, addresses, ScrubConfig::default()).await
    }
    pub(crate) async fn start_with(dir: &Path, id: u8, addresses: &[String], scrub: ScrubConfig) -> TestNode {
        // The address of a node that was just stopped may not be free yet.
        let bound = tokio::time::timeout(TIMEOUT, async {
            loop {
                match TcpListener::bind(&addresses[id as usize]).await {
                    Ok(listener) => return listener,
                    Err(_) => tokio::task::yield_now().await,
                }
            }
        });
        TestNode::start_with_listener(bound.await.expect("the address is free"), dir, id, addresses, scrub)
    }
    pub(crate) fn start_with_listener(
        listener: TcpListener,
        dir: &Path,
        id: u8,
        addresses: &[String],
        scrub: ScrubConfig,
    ) -> TestNode {
        let address = listener.local_addr().expect("a bound socket has an address");
        TestNode::run(listener, TestNode::config(address, dir, id, addresses, scrub))
    }
    pub(crate) fn config(
        address: SocketAddr,
        dir: &Path,
        id: u8,
        addresses: &[String],
        scrub: ScrubConfig,
    ) -> StorageConfig {
        StorageConfig {
            id: StorageId(id),
            listen: address,
            zone: format!("zone-{id}"),
            cluster: "shop".to_owned(),
            // In multi-master mode, storage nodes check keys for conflicts.
            mode: ClusterMode::MultiMaster,
            peers: addresses.to_vec(),
            data_dir: dir.join(format!("node-{id}")),
            scrub,
            certificates: None,
        }
    }
    pub(crate) fn run(listener: TcpListener, config: StorageConfig) -> TestNode {
        let address = config.listen;
        let stop = CancellationToken::new();
        let (sender, status) = watch::channel(None);
        let (backup_requests, backup_receiver) = mpsc::unbounded_channel();
        let task = tokio::spawn(run_with_listener(listener, config, stop.clone(), sender, backup_receiver));
        TestNode { address: address.to_string(), stop, status, task, backup_requests }
    }
    pub(crate) async fn wait_for(&mut self, what: &str, predicate: impl Fn(&StorageStatus) -> bool) {
        let reached = async {
            let reached = self.status.wait_for(|status| status.as_ref().is_some_and(&predicate));
            reached.await.map(drop).expect("the node runs");
        };
        if tokio::time::timeout(TIMEOUT, reached).await.is_err() {
            panic!("{what} never happened: {:?}", self.status.borrow());
        }
    }
    pub(crate) fn status(&self) -> StorageStatus {
        self.status.borrow().clone().expect("it has one")
    }
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        self.task.await.expect("no panic").expect("an orderly end");
    }
}

pub(crate) async fn stop(nodes: Vec<TestNode>) {
    for node in nodes {
        node.stop().await;
    }
}

/// Stops the last of three nodes and starts it again.
pub(crate) async fn restart(nodes: &mut Vec<TestNode>, dir: &Path, addresses: &[String]) {
    nodes.pop().expect("three nodes").stop().await;
    nodes.push(TestNode::start(dir, 2, addresses).await);
}

pub(crate) async fn addresses(count: usize) -> (Vec<TcpListener>, Vec<String>) {
    let mut listeners = Vec::new();
    for _ in 0..count {
        listeners.push(TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports"));
    }
    let address = |listener: &TcpListener| listener.local_addr().expect("it is bound").to_string();
    let addresses = listeners.iter().map(address).collect();
    (listeners, addresses)
}

pub(crate) async fn volume(dir: &Path) -> (Vec<TestNode>, Vec<String>) {
    volume_with(dir, ScrubConfig::default()).await
}

pub(crate) async fn volume_with(dir: &Path, scrub: ScrubConfig) -> (Vec<TestNode>, Vec<String>) {
    let (listeners, addresses) = addresses(3).await;
    let mut nodes = Vec::new();
    for (id, listener) in (0..).zip(listeners) {
        nodes.push(TestNode::start_with_listener(listener, dir, id, &addresses, scrub));
    }
    for node in &mut nodes {
        node.wait_for("forming", |status| status.is_ready()).await;
    }
    (nodes, addresses)
}

/// Connects one client to each node, with the writer slot activated.
pub(crate) async fn writers(nodes: &[TestNode]) -> Vec<TestClient> {
    let mut clients = Vec::new();
    for node in nodes {
        clients.push(TestClient::writer(node).await);
    }
    clients
}

pub(crate) struct TestClient {
    pub(crate) sender: Sender<Request>,
    pub(crate) receiver: Receiver<Reply>,
    pub(crate) received: Vec<Reply>,
}

/// Builds a closure for [`TestClient::expect`] that extracts a value from a reply matching the pattern.
macro_rules! match_reply {
    ($shape:pat $(if $condition:expr)? => $value:expr) => {
        |reply: &Reply| match reply {
            $shape $(if $condition)? => Some($value),
            _ => None,
        }
    };
}
pub(crate) use match_reply;

impl TestClient {
    pub(crate) async fn connect(node: &TestNode) -> TestClient {
        let mut client = TestClient::hello(node, "shop").await;
        client.expect("a welcome", match_reply!(Reply::Welcome { .. } => ())).await;
        client
    }
    /// Connects and activates the writer slot.
    pub(crate) async fn writer(node: &TestNode) -> TestClient {
        let mut client = TestClient::connect(node).await;
        client.open_writer_slot().await;
        client
    }
    /// Connects and sends `Hello`. Send errors are ignored, because a refused connection may already be
    /// closed.
    pub(crate) async fn hello(node: &TestNode, cluster: &str) -> TestClient {
        let (sender, receiver) = transport::connect(&node.address, None).await.expect("the node listens");
        let peer = PeerIdentity::Instance {
            name: "shop-0".to_owned(),
            ordinal: 0,
            tier: 1,
            incarnation: Incarnation(77),
        };
        let _ = sender.send(&Request::Hello { peer, cluster: cluster.to_owned() });
        TestClient { sender, receiver, received: Vec::new() }
    }
    pub(crate) fn send(&self, request: Request) {
        self.sender.send(&request).expect("the connection is open");
    }
    /// Waits for the first unconsumed reply for which `predicate` returns a value.
    pub(crate) async fn expect<T>(&mut self, what: &str, predicate: impl Fn(&Reply) -> Option<T>) -> T {
        let search = async {
            loop {
                if let Some((index, found)) = self
                    .received
                    .iter()
                    .enumerate()
                    .find_map(|(index, reply)| Some((index, predicate(reply)?)))
                {
                    self.received.remove(index);
                    return found;
                }
                let replies = self.receiver.recv().await.expect("no error").expect("not closed");
                self.received.extend(replies);
            }
        };
        match tokio::time::timeout(TIMEOUT, search).await {
            Ok(found) => found,
            Err(_) => panic!("no {what} among {:?}", self.received),
        }
    }
    /// Takes writer slot 0 in epoch 1 and activates it.
    pub(crate) async fn open_writer_slot(&mut self) {
        let (writer_slot, epoch, incarnation) = (WriterSlot(0), Epoch(1), Incarnation(77));
        let ballot = Ballot { round: 2, proposer: incarnation };
        self.send(Request::Fence { writer_slot, epoch, incarnation, ballot });
        self.expect("fence", match_reply!(Reply::FenceOk { .. } => ())).await;
        let (settled, listed, bodies) = (vec![], vec![], vec![]);
        let closure = EpochClosure { writer_slot, epoch, incarnation, ballot, settled, listed, bodies };
        self.send(Request::Activate(closure.clone()));
        self.expect("activation", match_reply!(Reply::ActivateOk { .. } => ())).await;
        self.send(Request::Activated(closure));
    }
    /// Takes writer slot 0 in `epoch`, closing earlier epochs at the positions that the node reports.
    pub(crate) async fn take_writer_slot(&mut self, epoch: u64) {
        let (writer_slot, epoch, incarnation) = (WriterSlot(0), Epoch(epoch), Incarnation(77));
        let ballot = Ballot { round: 2, proposer: incarnation };
        self.send(Request::Fence { writer_slot, epoch, incarnation, ballot });
        let ended = match_reply!(Reply::FenceOk { settled, .. } => settled.clone());
        let settled = self.expect("fence", ended).await;
        let (listed, bodies) = (vec![], vec![]);
        let closure = EpochClosure { writer_slot, epoch, incarnation, ballot, settled, listed, bodies };
        self.send(Request::Activate(closure.clone()));
        self.expect("activation", match_reply!(Reply::ActivateOk { .. } => ())).await;
        self.send(Request::Activated(closure));
    }
    pub(crate) async fn vote(&mut self, txn: &SharedTxn) -> Vote {
        self.send(Request::Propose(txn.clone()));
        self.expect("vote", match_reply!(Reply::Voted { txn: of, vote } if *of == txn.id => vote.clone()))
            .await
    }
    /// Proposes a transaction and returns the reason why the node refuses to vote on it.
    pub(crate) async fn refusal(&mut self, txn: &SharedTxn) -> String {
        self.send(Request::Propose(txn.clone()));
        self.expect("refusal", |reply| match reply {
            Reply::Unable { txn: of, reason } if *of == txn.id => Some(reason.clone()),
            Reply::Voted { txn: of, .. } if *of == txn.id => panic!("it voted"),
            _ => None,
        })
        .await
    }
    /// Returns the node's read index: its highest committed position and its undecided transactions.
    pub(crate) async fn read_index(&mut self, number: u64) -> (VersionVector, Vec<TxnId>) {
        self.send(Request::ReadIndex { id: number, holds: None });
        let index = match_reply!(Reply::Index { id, committed, pending, .. } if *id == number
            => (committed.clone(), pending.clone()));
        self.expect("index", index).await
    }
    /// Returns the outcome of a transaction that is already decided.
    pub(crate) async fn settled(&mut self, txn: &SharedTxn) -> RecordedTxnOutcome {
        self.send(Request::Propose(txn.clone()));
        self.expect("settled", match_reply!(Reply::Settled { txn: of, settled } if *of == txn.id => *settled))
            .await
    }
    /// Returns whether `epoch` is still the writer slot's current epoch.
    pub(crate) async fn is_current(&mut self, epoch: u64) -> bool {
        self.send(Request::ReadIndex { id: 99, holds: Some((WriterSlot(0), Epoch(epoch))) });
        self.expect("index", match_reply!(Reply::Index { id: 99, current, .. } => *current)).await
    }
    pub(crate) fn decide(&self, txn: &SharedTxn) {
        self.send(Request::Decide { txn: txn.id, outcome: TxnOutcome::Commit, body: Some(txn.clone()) });
    }
    pub(crate) async fn rows(&mut self, at_least: VersionVector) -> Vec<(Bytes, Option<Bytes>)> {
        let (mut rows, mut start) = (Vec::new(), Some(Bytes::new()));
        while let Some(from) = start {
            let block = self.block(from, at_least.clone()).await;
            rows.extend(block.rows.to_vec().into_iter().map(|row| (row.key, row.versions[0].value.clone())));
            start = block.end;
        }
        rows
    }
    async fn block(&mut self, start: Bytes, at_least: VersionVector) -> RowBlock {
        let (bytes_max, from) = (8 << 20, at_least.clone());
        self.send(Request::Read(BlockRequest {
            start,
            bytes_max,
            from,
            at_least,
            ..BlockRequest::default()
        }));
        self.expect("block", |reply| match reply {
            Reply::Block(block) => Some(block.clone()),
            Reply::ReadRefused { reason, .. } => panic!("{reason}"),
            _ => None,
        })
        .await
    }
}

pub(crate) fn id(seq: u64) -> TxnId {
    TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) }
}

pub(crate) fn at(seq: u64) -> VersionVector {
    let mut vector = VersionVector::new();
    vector.advance(WriterSlot(0), StreamPosition { epoch: Epoch(1), seq: Seq(seq) });
    vector
}

/// Builds the first transaction of a later epoch, which writes a new key.
pub(crate) fn first_txn_of_epoch(epoch: u64, key: &str) -> SharedTxn {
    let (key, value) = (Bytes::copy_from_slice(key.as_bytes()), Some(Bytes::from("new")));
    let id = TxnId { epoch: Epoch(epoch), ..id(1) };
    let write = Write { key, base: None, value };
    Arc::new(Txn { id, deps: at(0), writes: vec![write], checks: vec![], bulk: None })
}

fn writes(seq: u64, write: Write) -> SharedTxn {
    Arc::new(Txn { id: id(seq), deps: at(0), writes: vec![write], checks: vec![], bulk: None })
}

/// Builds transaction `seq`, which writes `key`. `base` is the height and sequence number of the key's
/// previous version.
pub(crate) fn txn(seq: u64, key: &str, base: Option<(u64, u64)>) -> SharedTxn {
    let base = base.map(|(height, seq)| KeyVersion { height: Height(height), txn: id(seq) });
    let (key, value) = (Bytes::copy_from_slice(key.as_bytes()), Some(Bytes::from(format!("value {seq}"))));
    writes(seq, Write { key, base, value })
}

/// Like [`txn`], for a new key with a value of the given size.
pub(crate) fn large_txn(seq: u64, bytes: usize) -> SharedTxn {
    // The bytes are pseudo-random, so that sizes on disk do not depend on whether compaction has compressed them.
    let mut state = seq;
    let value = (0..bytes).map(|_| {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (state >> 56) as u8
    });
    writes(seq, Write { key: format!("large {seq:05}").into(), base: None, value: Some(value.collect()) })
}

/// Polls until `poll` returns a value, and panics on timeout.
pub(crate) async fn poll_until<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let search = async {
        loop {
            match poll() {
                Some(found) => return found,
                None => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    match tokio::time::timeout(TIMEOUT, search).await {
        Ok(found) => found,
        Err(_) => panic!("{what} never happened"),
    }
}

/// Flips one bit of a file, to simulate disk corruption.
pub(crate) fn flip_bit(path: &Path, at: u64) {
    use std::os::unix::fs::FileExt;
    let file = std::fs::OpenOptions::new().read(true).write(true).open(path).expect("a file");
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).expect("it is that long");
    file.write_all_at(&[byte[0] ^ 4], at).expect("it is there");
    node_os::file::sync_all(&file).expect("a disk");
}
