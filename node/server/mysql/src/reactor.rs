//! The event loop thread: accepts connections, polls idle connections that have no worker thread, and
//! enforces timeouts.

use std::io::{self, Read};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_os::poller::{Events, Trigger};
use rustix::net::{AddressFamily, getsockname, sockopt};

use crate::connection::{Connection, reject_connection};
use crate::error::MysqlError;
use crate::server_context::ServerContext;
use crate::socket_handoff::HandoffReceiver;
use crate::workers::WorkerPool;

const LISTENER: u64 = u64::MAX;
const STOP: u64 = u64::MAX - 1;
const HANDOFF: u64 = u64::MAX - 2;
/// Maximum number of events per wait.
const EVENTS_MAX: usize = 256;
/// Interval between checks for timeouts and disconnected clients.
const SWEEP_INTERVAL: Duration = Duration::from_millis(500);
/// TCP keepalive settings: idle time before the first probe, probe interval and probe count.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 6;
/// Pause after `accept` fails, which usually means that file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

pub(crate) struct Reactor {
    shared: Arc<ServerContext>,
    listener: TcpListener,
    handoff: Option<HandoffReceiver>,
    stop: UnixStream,
}

impl Reactor {
    /// Creates a reactor that exits when `stop` becomes readable.
    pub(crate) fn new(
        shared: Arc<ServerContext>,
        listener: TcpListener,
        handoff: Option<HandoffReceiver>,
        stop: UnixStream,
    ) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        stop.set_nonblocking(true)?;
        shared.poller.add(&listener, LISTENER, Trigger::Level)?;
        shared.poller.add(&stop, STOP, Trigger::Level)?;
        if let Some(handoff) = &handoff {
            shared.poller.add(handoff, HANDOFF, Trigger::Level)?;
        }
        Ok(Self { shared, listener, handoff, stop })
    }

    /// Runs until stopped. The listener and the handoff socket are closed before this returns.
    pub(crate) fn run(mut self) {
        let mut last_sweep = Instant::now();
        let mut events = Events::with_capacity(EVENTS_MAX);
        loop {
            let timeout = SWEEP_INTERVAL.saturating_sub(last_sweep.elapsed());
            let ready = match self.shared.poller.wait(&mut events, Some(timeout)) {
                Ok(ready) => ready,
                Err(error) => {
                    tracing::error!(%error, "cannot wait for sockets; the server no longer accepts connections");
                    return;
                }
            };
            for event in ready {
                match event.token {
                    LISTENER => self.accept(),
                    HANDOFF => self.accept_handed_off(),
                    STOP => {
                        // Receiving either a byte or EOF on the stop socket stops the event loop.
                        let _ = self.stop.read(&mut [0]);
                        return;
                    }
                    connection => self.wake_idle_connection(connection),
                }
            }
            if last_sweep.elapsed() >= SWEEP_INTERVAL {
                last_sweep = Instant::now();
                self.shared.registry.close_expired_connections(self.shared.backend.connect_timeout());
            }
        }
    }

    fn wake_idle_connection(&self, token: u64) {
        let Ok(id) = u32::try_from(token) else { return };
        let connection = self.shared.parked.lock().remove(&id);
        if let Some(connection) = connection {
            WorkerPool::serve(&self.shared, connection);
        }
    }

    fn accept(&self) {
        loop {
            match self.listener.accept() {
                Ok((socket, _)) => self.start_connection(socket, None),
                Err(error) if should_retry_accept(&error) => {}
                Err(_) => return,
            }
        }
    }

    fn accept_handed_off(&mut self) {
        while let Some(handoff) = &self.handoff {
            match handoff.next() {
                Ok(Some(passed)) => self.start_connection(passed.client, Some(passed.pipe)),
                // The sender has closed the handoff socket. Dropping it removes it from the poller.
                Ok(None) => self.handoff = None,
                Err(error) if should_retry_accept(&error) => {}
                Err(_) => return,
            }
        }
    }

    /// Registers a new client and sends the server greeting. `pipe` is present if another process accepted
    /// the connection and passed it to this one.
    fn start_connection(&self, socket: TcpStream, pipe: Option<OwnedFd>) {
        let peer = match prepare_socket(&socket) {
            Ok(peer) => peer,
            Err(error) => {
                tracing::info!(%error, "client disconnected before its connection was set up");
                return;
            }
        };
        let max = self.shared.backend.max_connections();
        let entry = match self.shared.registry.add(peer, socket, pipe, max) {
            Ok(entry) => entry,
            // The server is shutting down: close the socket as if nothing were listening.
            Err(socket) if self.shared.registry.is_closed() => {
                let _ = socket.shutdown(Shutdown::Both);
                return;
            }
            Err(socket) => {
                tracing::info!(peer = peer.map(tracing::field::display), "too many connections");
                return reject_connection(&socket, &MysqlError::too_many_connections());
            }
        };
        match Connection::send_greeting(&self.shared, entry) {
            Ok(connection) => self.shared.park(connection),
            Err(error) => {
                tracing::info!(%error, peer = peer.map(tracing::field::display), "cannot send the handshake to a client")
            }
        }
    }
}

/// Sets a client socket's options. Returns the client's address, or `None` for a Unix socket.
fn prepare_socket(socket: &TcpStream) -> io::Result<Option<SocketAddr>> {
    node_os::socket::block_only_reads(socket)?;
    if getsockname(socket)?.address_family() == AddressFamily::UNIX {
        return Ok(None);
    }
    socket.set_nodelay(true)?;
    enable_keepalive(socket)?;
    socket.peer_addr().map(Some)
}

/// Enables TCP keepalive, so that a session whose client host has died releases its locks within two minutes.
fn enable_keepalive(socket: &TcpStream) -> io::Result<()> {
    sockopt::set_tcp_keepidle(socket, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(socket, KEEPALIVE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(socket, KEEPALIVE_PROBES)?;
    Ok(sockopt::set_socket_keepalive(socket, true)?)
}

/// Returns whether to call `accept` again immediately after this error.
fn should_retry_accept(error: &io::Error) -> bool {
    match error.kind() {
        io::ErrorKind::WouldBlock => false,
        io::ErrorKind::Interrupted | io::ErrorKind::ConnectionAborted => true,
        _ => {
            tracing::warn!(%error, "cannot accept a connection");
            // The pending connection stays in the backlog, so this thread would spin without a pause.
            std::thread::park_timeout(ACCEPT_PAUSE);
            false
        }
    }
}
