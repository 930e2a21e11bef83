//! Tests of mutual TLS: peers without the right certificate are rejected, and certificates can be rotated.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use node_core::ids::{Ballot, Epoch, Incarnation, StorageId, VersionVector, WriterSlot};
use node_core::membership::DiskGeneration;
use node_core::wire::{BlockRequest, PeerIdentity, Reply, Request, Vote};
use node_storage::ScrubConfig;
use node_storage::certificates::{CertificateNames, Certificates};
use node_storage::transport::{self, Receiver, Sender, TransportError};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tempfile::TempDir;

use crate::harness::{TIMEOUT, TestClient, TestNode, addresses, match_reply, stop, txn};

const STORAGE: &str = "storage.shop.test";
const INSTANCE: &str = "instance.shop.test";

struct TestCa {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl TestCa {
    fn new() -> TestCa {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let pem = params.self_signed(&key).expect("an authority").pem();
        TestCa { issuer: Issuer::new(params, key), pem }
    }
    /// Issues a certificate for `name` and writes it to `dir`, together with the trusted CAs.
    fn write(&self, dir: &Path, name: &str, trusted: &[&TestCa]) {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new([name.to_owned()]).expect("a name");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate").pem();
        let authorities: String = trusted.iter().map(|authority| authority.pem.as_str()).collect();
        let files = [("tls.crt", certificate), ("tls.key", key.serialize_pem()), ("ca.crt", authorities)];
        for (file, text) in files {
            std::fs::write(dir.join(file), text).expect("a file");
        }
    }
    fn certificates(&self, name: &str, trusted: &TestCa) -> (TempDir, Arc<Certificates>) {
        let dir = tempfile::tempdir().expect("a directory");
        self.write(dir.path(), name, &[trusted]);
        let certificates = read(dir.path(), true);
        (dir, certificates)
    }
}

fn read(dir: &Path, required: bool) -> Arc<Certificates> {
    let names = CertificateNames::new(STORAGE.to_owned(), INSTANCE.to_owned()).expect("names");
    Certificates::read(dir, names, required).expect("certificates")
}

/// Starts three storage nodes and returns them with their certificate directory.
async fn volume(dir: &Path, authority: &TestCa, required: bool) -> (Vec<TestNode>, PathBuf) {
    let certificate_dir = dir.join("certificates");
    std::fs::create_dir(&certificate_dir).expect("a directory");
    authority.write(&certificate_dir, STORAGE, &[authority]);
    let (listeners, addresses) = addresses(3).await;
    let mut nodes = Vec::new();
    for (id, listener) in (0..).zip(listeners) {
        let address = listener.local_addr().expect("it is bound");
        let mut config = TestNode::config(address, dir, id, &addresses, ScrubConfig::default());
        config.certificates = Some(read(&certificate_dir, required));
        nodes.push(TestNode::run(listener, config));
    }
    for node in &mut nodes {
        node.wait_for("forming", |status| status.is_ready()).await;
    }
    (nodes, certificate_dir)
}

fn instance() -> PeerIdentity {
    PeerIdentity::Instance { name: "shop-0".to_owned(), ordinal: 0, tier: 1, incarnation: Incarnation(77) }
}

async fn connect(node: &TestNode, certificates: &Certificates) -> TestClient {
    let (sender, receiver) =
        transport::connect(&node.address, Some(certificates)).await.expect("they know each other");
    sender.send(&Request::Hello { peer: instance(), cluster: "shop".to_owned() }).expect("open");
    let mut client = TestClient { sender, receiver, received: Vec::new() };
    client.expect("a welcome", match_reply!(Reply::Welcome { .. } => ())).await;
    client
}

/// Sends `Hello` and, without waiting, requests that only cluster members may make. Returns how the
/// connection ended.
async fn attempt_unauthorized_requests(
    peer: PeerIdentity,
    connected: Result<(Sender<Request>, Receiver<Reply>), TransportError>,
) -> String {
    let (sender, mut receiver) = match connected {
        Ok(connected) => connected,
        Err(error) => return error.to_string(),
    };
    let (epoch, run) = (Epoch(9), Incarnation(66));
    let requests = [
        Request::Hello { peer, cluster: "shop".to_owned() },
        Request::Fence {
            writer_slot: WriterSlot(0),
            epoch,
            incarnation: run,
            ballot: Ballot { round: 9, proposer: run },
        },
        Request::Propose(txn(1, "a", None)),
        Request::Read(BlockRequest::default()),
        Request::Join(StorageId(1), DiskGeneration::default()),
        Request::Subscribe { number: 1, from: VersionVector::default() },
    ];
    for request in requests {
        // The server may already have closed the connection.
        let _ = sender.send(&request);
    }
    loop {
        match tokio::time::timeout(TIMEOUT, receiver.recv()).await.expect("an end") {
            Ok(None) => return "closed".to_owned(),
            Err(error) => return error.to_string(),
            Ok(Some(replies)) => {
                if let Some(reply) = replies.into_iter().next() {
                    let Reply::Refused { reason } = reply else {
                        panic!("a stranger was answered: {reply:?}")
                    };
                    return reason;
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_peers_cannot_vote_read_fence_or_join() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (ours, theirs) = (TestCa::new(), TestCa::new());
    let (nodes, _) = volume(dir.path(), &ours, true).await;
    let address = &nodes[0].address;
    let storage = || PeerIdentity::Storage { id: StorageId(1), incarnation: Incarnation(66) };

    for peer in [instance(), storage()] {
        let said = attempt_unauthorized_requests(peer, transport::connect(address, None).await).await;
        assert!(said.contains("only accepts TLS connections"), "{said}");
    }
    // Try the other role's certificate, another cluster's certificate, and one from an untrusted CA.
    let cases = [
        (&ours, INSTANCE, storage()),
        (&ours, STORAGE, instance()),
        (&ours, "instance.other.test", instance()),
        (&ours, "storage.other.test", storage()),
        (&theirs, INSTANCE, instance()),
        (&theirs, STORAGE, storage()),
    ];
    for (authority, name, peer) in cases {
        let (_dir, certificates) = authority.certificates(name, &ours);
        let said =
            attempt_unauthorized_requests(peer, transport::connect(address, Some(&certificates)).await).await;
        println!("{name}: {said}");
    }
    // The writer slot was not taken, and the row has no write intent.
    let (_dir, certificates) = ours.certificates(INSTANCE, &ours);
    let mut client = connect(&nodes[0], &certificates).await;
    client.open_writer_slot().await;
    assert_eq!(client.vote(&txn(1, "a", None)).await, Vote::Accept);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_rejects_server_without_a_storage_certificate() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (ours, theirs) = (TestCa::new(), TestCa::new());
    let (nodes, _) = volume(dir.path(), &theirs, true).await;
    let (_dir, certificates) = ours.certificates(INSTANCE, &ours);
    let said = transport::connect(&nodes[0].address, Some(&certificates)).await.err().expect("a stranger");
    assert!(matches!(said, TransportError::Untrusted(_)), "{said}");
    stop(nodes).await;
    // A server without TLS is rejected too.
    let (nodes, _) = crate::harness::volume(&dir.path().join("plain")).await;
    let said = transport::connect(&nodes[0].address, Some(&certificates)).await.err().expect("a stranger");
    assert!(matches!(said, TransportError::Unencrypted(_)), "{said}");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn optional_tls_accepts_encrypted_and_plain_connections() {
    let dir = tempfile::tempdir().expect("temp dir");
    let ours = TestCa::new();
    let (nodes, certificate_dir) = volume(dir.path(), &ours, false).await;
    let mut plain = TestClient::connect(&nodes[0]).await;
    plain.open_writer_slot().await;
    assert_eq!(plain.receiver.peer_certificate(), None);
    let (_dir, certificates) = ours.certificates(INSTANCE, &ours);
    let encrypted = connect(&nodes[0], &certificates).await;
    assert!(encrypted.receiver.peer_certificate().is_some());
    // A valid certificate is still rejected for the wrong role.
    let storage = read(&certificate_dir, false);
    let said = attempt_unauthorized_requests(
        instance(),
        transport::connect(&nodes[0].address, Some(&storage)).await,
    )
    .await;
    assert!(said.contains(INSTANCE), "{said}");
    stop(nodes).await;
    let (nodes, _) = crate::harness::volume(&dir.path().join("plain")).await;
    let (_, receiver) = transport::connect(&nodes[0].address, Some(&storage)).await.expect("it does without");
    assert_eq!(receiver.peer_certificate(), None);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_rotation_keeps_existing_connections_open() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (old, new) = (TestCa::new(), TestCa::new());
    let (nodes, certificate_dir) = volume(dir.path(), &old, true).await;
    let (_dir, certificates) = old.certificates(INSTANCE, &old);
    let mut lasting = connect(&nodes[0], &certificates).await;
    lasting.open_writer_slot().await;
    let first = lasting.receiver.peer_certificate();

    // A partly written renewal is ignored, and the old certificate stays in use.
    std::fs::write(certificate_dir.join("tls.key"), "").expect("a file");
    // Trust both CAs before any node presents a certificate from the new one.
    let (dir_of_both, _) = old.certificates(INSTANCE, &old);
    old.write(dir_of_both.path(), INSTANCE, &[&old, &new]);
    let both = read(dir_of_both.path(), true);
    connect(&nodes[0], &both).await;
    new.write(&certificate_dir, STORAGE, &[&old, &new]);
    let begun = Instant::now();
    while connect(&nodes[0], &both).await.receiver.peer_certificate() == first {
        assert!(begun.elapsed() < TIMEOUT, "the new certificate is not shown");
    }
    // Clients with certificates from either CA are now accepted.
    new.write(dir_of_both.path(), INSTANCE, &[&new]);
    connect(&nodes[0], &read(dir_of_both.path(), true)).await;
    connect(&nodes[0], &both).await;
    assert_eq!(lasting.vote(&txn(1, "a", None)).await, Vote::Accept);
    stop(nodes).await;
}
