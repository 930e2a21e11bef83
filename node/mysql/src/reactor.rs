//! The thread that accepts connections, watches the parked ones and looks after timeouts.

use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;
use rustix::net::sockopt;

use crate::connection::{Connection, turn_away};
use crate::error::MysqlError;
use crate::shared::Shared;
use crate::side_door::SideDoor;
use crate::workers::Workers;

const LISTENER: u64 = u64::MAX;
const STOP: u64 = u64::MAX - 1;
const SIDE_DOOR: u64 = u64::MAX - 2;
/// Events taken at once.
const EVENTS: usize = 256;
/// Between two looks at timeouts and at clients that have hung up.
const SWEEP_EVERY: Duration = Duration::from_millis(500);
/// A client that has been silent for so long is asked whether it is there, so often, this many times.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(60);
const KEEPALIVE_EVERY: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 6;
/// After the system refused to accept, for want of descriptors usually.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

pub(crate) struct Reactor {
    shared: Arc<Shared>,
    listener: TcpListener,
    side_door: Option<SideDoor>,
    stop: UnixStream,
}

impl Reactor {
    /// Prepares a reactor; `stop` ends it when it becomes readable.
    pub(crate) fn new(
        shared: Arc<Shared>,
        listener: TcpListener,
        side_door: Option<SideDoor>,
        stop: UnixStream,
    ) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        stop.set_nonblocking(true)?;
        epoll::add(&shared.epoll, &listener, EventData::new_u64(LISTENER), EventFlags::IN)?;
        epoll::add(&shared.epoll, &stop, EventData::new_u64(STOP), EventFlags::IN)?;
        if let Some(side_door) = &side_door {
            epoll::add(&shared.epoll, side_door, EventData::new_u64(SIDE_DOOR), EventFlags::IN)?;
        }
        Ok(Self { shared, listener, side_door, stop })
    }

    /// Runs until it is stopped. The listening socket and the side door are closed before it returns.
    pub(crate) fn run(mut self) {
        let mut last_sweep = Instant::now();
        let mut events = Vec::with_capacity(EVENTS);
        loop {
            let timeout = SWEEP_EVERY.saturating_sub(last_sweep.elapsed());
            let timeout = Timespec::try_from(timeout).expect("half a second fits");
            match epoll::wait(&self.shared.epoll, spare_capacity(&mut events), Some(&timeout)) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => {
                    tracing::error!(%error, "the reactor cannot wait; the server stops accepting");
                    return;
                }
            }
            for event in events.drain(..) {
                match event.data.u64() {
                    LISTENER => self.accept(),
                    SIDE_DOOR => self.accept_passed(),
                    STOP => {
                        // Readable by a byte or by the end of the other side: either means to stop.
                        let _ = self.stop.read(&mut [0]);
                        return;
                    }
                    connection => self.wake(connection),
                }
            }
            if last_sweep.elapsed() >= SWEEP_EVERY {
                last_sweep = Instant::now();
                self.shared.registry.sweep(self.shared.backend.connect_timeout());
            }
        }
    }

    fn wake(&self, token: u64) {
        let Ok(id) = u32::try_from(token) else { return };
        let connection = self.shared.parked.lock().remove(&id);
        if let Some(connection) = connection {
            Workers::serve(&self.shared, connection);
        }
    }

    fn accept(&self) {
        loop {
            match self.listener.accept() {
                Ok((socket, _)) => self.accepted(socket, None),
                Err(error) if may_go_on(&error) => {}
                Err(_) => return,
            }
        }
    }

    fn accept_passed(&mut self) {
        while let Some(side_door) = &self.side_door {
            match side_door.next() {
                Ok(Some(passed)) => self.accepted(passed.client, Some(passed.pipe)),
                // Nobody is left on the other side; closing it takes it out of the epoll instance.
                Ok(None) => self.side_door = None,
                Err(error) if may_go_on(&error) => {}
                Err(_) => return,
            }
        }
    }

    /// Greets a new client. `pipe` belongs to a connection that was passed.
    fn accepted(&self, socket: TcpStream, pipe: Option<OwnedFd>) {
        let prepared = socket.set_nodelay(true).and_then(|()| socket.set_nonblocking(false));
        let prepared = prepared.and_then(|()| notice_loss(&socket));
        let peer = match prepared.and_then(|()| socket.peer_addr()) {
            Ok(peer) => peer,
            Err(error) => {
                tracing::info!(%error, "a connection ended before it was accepted");
                return;
            }
        };
        // One more for the administrator, whose account is the only one.
        let max = self.shared.backend.max_connections().saturating_add(1);
        let entry = match self.shared.registry.add(peer, socket, pipe, max) {
            Ok(entry) => entry,
            // As if nobody listened any more.
            Err(socket) if self.shared.registry.refuses() => {
                let _ = socket.shutdown(Shutdown::Both);
                return;
            }
            Err(socket) => {
                tracing::info!(%peer, "too many connections");
                return turn_away(&socket, &MysqlError::new(1040, "08004", "Too many connections"));
            }
        };
        match Connection::greet(&self.shared, entry) {
            Ok(connection) => self.shared.park(connection),
            Err(error) => tracing::info!(%error, %peer, "a client could not be greeted"),
        }
    }
}

/// Has the system find out when a silent client's machine is gone: what its session has locked is free two minutes later.
fn notice_loss(socket: &TcpStream) -> io::Result<()> {
    sockopt::set_tcp_keepidle(socket, KEEPALIVE_AFTER)?;
    sockopt::set_tcp_keepintvl(socket, KEEPALIVE_EVERY)?;
    sockopt::set_tcp_keepcnt(socket, KEEPALIVE_PROBES)?;
    Ok(sockopt::set_socket_keepalive(socket, true)?)
}

/// Whether to accept the next connection at once, after an error with one.
fn may_go_on(error: &io::Error) -> bool {
    match error.kind() {
        io::ErrorKind::WouldBlock => false,
        io::ErrorKind::Interrupted | io::ErrorKind::ConnectionAborted => true,
        _ => {
            tracing::warn!(%error, "cannot accept a connection");
            // Whoever waits goes on waiting; without a pause this thread would spin.
            std::thread::park_timeout(ACCEPT_PAUSE);
            false
        }
    }
}
