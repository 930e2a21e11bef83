//! Starts and stops the MySQL protocol server.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use node_locks::Mutex;
use node_os::poller::Poller;

use crate::handler::Backend;
use crate::reactor::Reactor;
use crate::registry::ConnectionRegistry;
use crate::server_context::{ServerContext, ServerOptions};
use crate::socket_handoff::HandoffReceiver;
use crate::workers::WorkerPool;

/// Listen backlog. The kernel's own limit also applies.
const LISTEN_BACKLOG: i32 = 4096;
/// How long worker threads get to exit after their connections have been closed.
const FORCED_CLOSE_GRACE: Duration = Duration::from_secs(2);

/// A running server. Dropping it stops it without waiting for statements.
pub struct Server {
    shared: Arc<ServerContext>,
    address: SocketAddr,
    running: Mutex<Option<ReactorThread>>,
}

struct ReactorThread {
    reactor: JoinHandle<()>,
    stop: UnixStream,
}

impl Server {
    /// Serves connections from `listener`, and connections that another process has accepted and passes over
    /// the `handoff` socket.
    pub fn serve(
        listener: TcpListener,
        handoff: Option<HandoffReceiver>,
        config: ServerOptions,
        backend: Arc<dyn Backend>,
    ) -> io::Result<Self> {
        // Raise the backlog above the standard library's default.
        rustix::net::listen(&listener, LISTEN_BACKLOG)?;
        let address = listener.local_addr()?;
        let shared = Arc::new(ServerContext {
            rsa_key: OnceLock::new(),
            registry: Arc::new(ConnectionRegistry::new(config.connection_ids)),
            config,
            backend,
            poller: Poller::new()?,
            parked: Mutex::default(),
            workers: WorkerPool::default(),
        });
        let (stop, stopped) = UnixStream::pair()?;
        let reactor = Reactor::new(Arc::clone(&shared), listener, handoff, stopped)?;
        let reactor = thread::Builder::new().name("mysql-accept".to_owned()).spawn(move || reactor.run())?;
        Ok(Self { shared, address, running: Mutex::new(Some(ReactorThread { reactor, stop })) })
    }

    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    pub fn registry(&self) -> &Arc<ConnectionRegistry> {
        &self.shared.registry
    }

    /// Returns the number of worker threads, busy or idle, for metrics.
    pub fn threads(&self) -> usize {
        self.shared.workers.count()
    }

    /// Closes every connection without sending an error and interrupts its statement. New connections are
    /// still accepted.
    pub fn close_all(&self) {
        self.shared.registry.close_all();
    }

    /// Shuts down gracefully: refuses new connections, gives running statements `grace` to finish, closes
    /// their connections (further requests get error 1053) and interrupts the rest. Returns true if every
    /// statement finished in time.
    pub fn shutdown(&self, grace: Duration) -> bool {
        let registry = &self.shared.registry;
        let Some(ReactorThread { reactor, mut stop }) = self.running.lock().take() else { return true };
        let deadline = Instant::now() + grace;
        registry.stop_accepting();
        registry.drain();
        // During this wait, the event loop wakes the idle connections so that they close.
        let in_time = registry.wait_empty(deadline);
        if !in_time {
            registry.close_all();
            if !registry.wait_empty(Instant::now() + FORCED_CLOSE_GRACE) {
                registry.shutdown_sockets();
            }
        }
        let _ = stop.write_all(&[0]);
        if reactor.join().is_err() {
            tracing::error!("the thread that accepts connections panicked");
        }
        let parked = std::mem::take(&mut *self.shared.parked.lock());
        drop(parked);
        if !self.shared.workers.stop(Instant::now() + FORCED_CLOSE_GRACE) {
            tracing::warn!(
                threads = self.threads(),
                "some sessions did not stop in time; shutting down without them"
            );
        }
        in_time
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.shutdown(Duration::ZERO);
    }
}
