use std::time::{Duration, Instant};

use node_mysql::ServerOptions;

use crate::backend::{TestBackend, serve_with};
use crate::raw::RawClient;

const TIMEOUT: Duration = Duration::from_secs(20);

#[test]
fn many_idle_connections_hold_no_threads_and_block_no_client() {
    const IDLE: usize = 300;
    let (server, _) =
        serve_with(ServerOptions { park_above: 20, ..ServerOptions::default() }, TestBackend::default());
    let mut idle: Vec<RawClient> = (0..IDLE).map(|_| RawClient::login(server.local_addr())).collect();
    let mut busy: Vec<RawClient> = (0..8).map(|_| RawClient::login(server.local_addr())).collect();
    for _ in 0..200 {
        for client in &mut busy {
            client.ping();
        }
    }
    assert_eq!(server.registry().len(), IDLE + 8);
    // A worker parks its connection once that is idle, and exits when it finds no other work.
    let begin = Instant::now();
    while server.threads() >= 100 {
        assert!(begin.elapsed() < TIMEOUT, "{} threads for {IDLE} idle connections", server.threads());
        std::thread::yield_now();
    }
    // The parked connections still respond.
    for client in &mut idle {
        client.ping();
    }
}

#[test]
fn lock_waiters_do_not_starve_the_lock_holder() {
    const WAITING: usize = 60;
    let (server, backend) =
        serve_with(ServerOptions { park_above: 0, ..ServerOptions::default() }, TestBackend::default());
    let mut holder = RawClient::login(server.local_addr());
    holder.query("lock");
    holder.read().expect("locked");
    let mut waiting: Vec<RawClient> = (0..WAITING).map(|_| RawClient::login(server.local_addr())).collect();
    for client in &mut waiting {
        client.query("lock");
    }
    holder.query("unlock");
    assert_eq!(holder.read().expect("an answer").1[0], 0);
    for _ in 0..WAITING {
        // Each session that acquires the lock releases it for the next.
        let mut next = RawClient::login(server.local_addr());
        next.query("unlock");
        next.read().expect("an answer");
    }
    for client in waiting {
        client.socket.shutdown(std::net::Shutdown::Write).expect("open");
    }
    *backend.held.lock().expect("no panic") = false;
    backend.released.notify_all();
    drop(holder);
    server.shutdown(Duration::from_secs(5));
}
