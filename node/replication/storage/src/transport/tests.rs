use node_core::ids::{Incarnation, StorageId};
use node_core::wire::PeerIdentity;
use tokio::io::AsyncWriteExt;

use super::*;
use crate::certificates::tests::certificates_for_both_roles;

fn hello(cluster: &str) -> Request {
    let peer = PeerIdentity::Storage { id: StorageId(1), incarnation: Incarnation(7) };
    Request::Hello { peer, cluster: cluster.to_owned() }
}

async fn connected_pair() -> ((Sender<Request>, Receiver<Reply>), IncomingConnection, CancellationToken) {
    connected_pair_with(None).await
}

async fn connected_pair_with(
    certificates: Option<Arc<Certificates>>,
) -> ((Sender<Request>, Receiver<Reply>), IncomingConnection, CancellationToken) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
    let address = listener.local_addr().expect("a bound socket has an address").to_string();
    let (accepted_tx, mut accepted_rx) = tokio::sync::mpsc::unbounded_channel();
    let stop = CancellationToken::new();
    let accept = move |accepted| drop(accepted_tx.send(accepted));
    tokio::spawn(serve(listener, certificates.clone(), accept, stop.clone()));
    let accepted = async { accepted_rx.recv().await.expect("the stream was opened") };
    if certificates.is_none() {
        let client = connect(&address, None).await.expect("the server listens");
        return (client, accepted.await, stop);
    }
    // The server side of the handshake progresses only while it waits for a message.
    let greeted = async {
        let mut accepted = accepted.await;
        assert!(accepted.receiver.recv().await.is_ok_and(|messages| messages.is_some()));
        accepted
    };
    let connected = async {
        let client = connect(&address, certificates.as_deref()).await.expect("they know each other");
        client.0.send(&hello("a")).expect("open");
        client
    };
    let (client, accepted) = tokio::join!(connected, greeted);
    (client, accepted, stop)
}

#[tokio::test]
async fn messages_queued_together_arrive_together_and_in_order() {
    let ((sender, mut replies), mut server, _stop) = connected_pair().await;
    let both = [hello("a").to_bytes(), hello("b").to_bytes()].concat();
    sender.send_encoded(WIRE_OLDEST, &both).expect("the connection is open");
    let got = server.receiver.recv().await.expect("no error").expect("not closed");
    assert_eq!(got, vec![hello("a"), hello("b")]);
    server.sender.send(&Reply::Beat { beat: 5, lease: 0 }).expect("the connection is open");
    assert_eq!(replies.recv().await.expect("no error"), Some(vec![Reply::Beat { beat: 5, lease: 0 }]));
}

#[tokio::test]
async fn dropping_the_clients_sender_ends_both_directions() {
    let ((sender, mut replies), mut server, _stop) = connected_pair().await;
    drop(sender);
    assert!(matches!(server.receiver.recv().await, Ok(None)));
    drop(server);
    assert!(matches!(replies.recv().await, Ok(None)));
}

#[tokio::test]
async fn dropping_the_servers_side_ends_the_clients_receiver() {
    let ((sender, mut replies), server, _stop) = connected_pair().await;
    drop(server);
    assert!(matches!(replies.recv().await, Ok(None)));
    assert!(sender.is_closed());
    assert_eq!(sender.send(&hello("late")), Err(ConnectionClosed));
}

#[tokio::test]
async fn dropping_the_clients_receiver_reaches_the_server() {
    let ((sender, replies), mut server, _stop) = connected_pair().await;
    drop(replies);
    assert!(sender.is_closed());
    assert!(!matches!(server.receiver.recv().await, Ok(Some(_))));
}

#[tokio::test]
async fn bulk_data_waits_for_a_peer_that_does_not_read() {
    for certificates in [None, Some(certificates_for_both_roles())] {
        assert_bulk_backpressure(connected_pair_with(certificates).await).await;
    }
}

async fn assert_bulk_backpressure(
    connected_pair: ((Sender<Request>, Receiver<Reply>), IncomingConnection, CancellationToken),
) {
    let ((_sender, mut replies), server, _stop) = connected_pair;
    let bulk = Reply::Refused { reason: "x".repeat(1 << 20) };
    let mut sent = 0;
    // The TCP windows and socket buffers absorb some data. After that, `ready` must apply backpressure.
    while server.sender.queued_bytes() < BULK_BYTES_HIGH {
        server.sender.send(&bulk).expect("the connection is open");
        sent += 1;
        tokio::task::yield_now().await;
        assert!(sent < 200, "the outbox never fills");
    }
    assert!(futures::FutureExt::now_or_never(server.sender.wait_for_bulk_capacity()).is_none());
    let mut got = 0;
    while got < sent {
        got += replies.recv().await.expect("no error").expect("not closed").len();
    }
    server.sender.wait_for_bulk_capacity().await.expect("room again");
}

#[tokio::test]
async fn encrypted_messages_of_any_size_arrive_intact_when_interleaved() {
    let ((sender, mut replies), mut server, _stop) =
        connected_pair_with(Some(certificates_for_both_roles())).await;
    let of = |length: usize| Reply::Refused { reason: "x".repeat(length) };
    let renew_keys = |outbox: &Outbox| {
        outbox.queued.lock().encryptor.as_mut().expect("it is encrypted").force_key_update();
    };
    for length in [0, 1, 4 << 10, 16 << 10, 100_000, 1 << 20, 20 << 20] {
        // Force a key update, which normally happens after millions of messages.
        renew_keys(&sender.outbox.0);
        renew_keys(&server.sender.outbox.0);
        sender.send(&hello("b")).expect("open");
        server.sender.send_bulk(&of(length)).expect("open");
        server.sender.send(&of(length / 3)).expect("open");
        assert_eq!(server.receiver.recv().await.expect("no error"), Some(vec![hello("b")]));
        let mut lengths = vec![length, length / 3];
        while !lengths.is_empty() {
            for reply in replies.recv().await.expect("no error").expect("not closed") {
                let Reply::Refused { reason } = reply else { panic!("{reply:?}") };
                let found = lengths.iter().position(|length| *length == reason.len());
                lengths.swap_remove(found.expect("as it was sent"));
            }
        }
    }
    drop((sender, replies));
    assert!(!matches!(server.receiver.recv().await, Ok(Some(_))));
}

#[tokio::test]
async fn peer_that_never_reads_is_disconnected() {
    let ((_sender, _replies), server, _stop) = connected_pair().await;
    let bulk = Reply::Refused { reason: "x".repeat(8 << 20) };
    let refused = (0..40).any(|_| server.sender.send(&bulk).is_err());
    assert!(refused && server.sender.is_closed());
}

#[tokio::test]
async fn cancelled_connect_closes_the_server_side() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
    let address = listener.local_addr().expect("a bound socket has an address").to_string();
    let (accepted_tx, mut accepted_rx) = tokio::sync::mpsc::unbounded_channel();
    let stop = CancellationToken::new();
    let (begun_tx, begun_rx) = tokio::sync::oneshot::channel();
    let begun = std::sync::Mutex::new(Some(begun_tx));
    let accept = move |accepted: IncomingConnection| {
        // The client is dropped before its connect call completes.
        if let Some(begun) = begun.lock().expect("the lock is not poisoned").take() {
            begun.send(()).expect("the test waits");
        }
        drop(accepted_tx.send(accepted));
    };
    tokio::spawn(serve(listener, None, accept, stop.clone()));
    tokio::select! {
        biased;
        begun = begun_rx => begun.expect("the stream was opened"),
        _ = connect(&address, None) => panic!("the connection was not given up in time"),
    }
    let mut server = accepted_rx.recv().await.expect("the stream was opened");
    let end = tokio::time::timeout(CONNECT_TIMEOUT, server.receiver.recv()).await;
    assert!(!matches!(end.expect("the server learns of it"), Ok(Some(_))));
}

#[tokio::test]
async fn current_builds_negotiate_the_newest_wire_version() {
    let ((sender, mut replies), mut server, _stop) = connected_pair().await;
    sender.send(&hello("a")).expect("open");
    assert_eq!(server.receiver.recv().await.expect("no error"), Some(vec![hello("a")]));
    assert_eq!(server.sender.version(), WIRE_VERSION);
    server.sender.send(&Reply::Beat { beat: 1, lease: 0 }).expect("open");
    replies.recv().await.expect("no error");
    assert_eq!(sender.version(), WIRE_VERSION);
    let about = Request::InstanceAttributes { tier: 1, reads: 2 };
    sender.send(&about).expect("open");
    assert_eq!(server.receiver.recv().await.expect("no error"), Some(vec![about]));
}

/// Emulates at the byte level a client that offers `version`, as releases up to 0.4.0 do. Returns what the server receives.
async fn receive_from_released_client(version: u8) -> (Result<Option<Vec<Request>>, TransportError>, u8) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
    let address = listener.local_addr().expect("a bound socket has an address");
    let mut client = TcpStream::connect(address).await.expect("the server listens");
    let (stream, _) = listener.accept().await.expect("a client connects");
    let (sender, mut receiver) = open::<Reply, Request>(stream, GREETING, None).expect("a connected socket");
    let offer = [2, 0, 0, 0, 0x84, version, 2, 0, 0, 0, 0x84, 1];
    let hello = hello("a").encode_for_version(WIRE_OLDEST);
    let frames = [&offer[..], &(hello.len() as u32 + 1).to_le_bytes(), &[4], &hello].concat();
    client.write_all(&frames).await.expect("open");
    (receiver.recv().await, sender.version())
}

#[tokio::test]
async fn client_of_the_previous_release_is_accepted_and_an_older_one_is_refused() {
    let (received, version) = receive_from_released_client(WIRE_OLDEST).await;
    assert_eq!((received.expect("no error"), version), (Some(vec![hello("a")]), WIRE_OLDEST));
    let (received, _) = receive_from_released_client(WIRE_OLDEST - 1).await;
    let reason =
        received.expect_err("an older release").incompatibility_reason().expect("the versions differ");
    assert!(reason.contains(&format!("uses network protocol version {}", WIRE_OLDEST - 1)), "{reason}");
}

#[tokio::test]
async fn server_of_the_previous_release_receives_its_own_version() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
    let address = listener.local_addr().expect("a bound socket has an address").to_string();
    let released = async {
        let (mut stream, _) = listener.accept().await.expect("a client connects");
        stream.write_all(&[&GREETING[..], &tls::TLS_OFFER].concat()).await.expect("open");
        let mut offer = [0; 12];
        stream.read_exact(&mut offer).await.expect("open");
        let part = WIRE_OLDEST | PART_FLAG;
        assert_eq!(offer, [2, 0, 0, 0, part, WIRE_VERSION, 2, 0, 0, 0, part, 1]);
        let beat = Reply::Beat { beat: 1, lease: 0 }.encode_for_version(WIRE_OLDEST);
        let frame = [&(beat.len() as u32 + 1).to_le_bytes()[..], &[WIRE_OLDEST], &beat].concat();
        stream.write_all(&frame).await.expect("open");
        stream
    };
    let (mut stream, client) = tokio::join!(released, connect(&address, None));
    let (sender, mut replies) = client.expect("the server listens");
    assert_eq!(replies.recv().await.expect("no error"), Some(vec![Reply::Beat { beat: 1, lease: 0 }]));
    sender.send(&Request::Unsubscribe).expect("open");
    let mut frame = [0; 6];
    stream.read_exact(&mut frame).await.expect("open");
    assert_eq!(frame, [2, 0, 0, 0, WIRE_OLDEST, 28]);
}

#[tokio::test]
async fn unsupported_wire_version_is_rejected_with_a_reason_on_both_sides() {
    let ((sender, mut replies), mut server, _stop) = connected_pair().await;
    sender.set_version(WIRE_VERSION + 1);
    sender.send(&hello("a")).expect("open");
    let error = server.receiver.recv().await.expect_err("a newer frame");
    let said = error.incompatibility_reason().expect("the versions differ");
    assert!(said.contains(&format!("version {}", WIRE_VERSION + 1)), "{said}");
    server.sender.set_version(WIRE_VERSION + 1);
    server.sender.send(&Reply::Refused { reason: "not you".to_owned() }).expect("open");
    let error = replies.recv().await.expect_err("a newer frame");
    assert_eq!(error.incompatibility_reason().as_deref(), Some("not you"));
    assert!(matches!(error, TransportError::Refused { .. }));
}
