//! What all threads of a server share, and its configuration.

use std::collections::HashMap;
use std::os::fd::OwnedFd;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_locks::Mutex;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;

use crate::connection::Connection;
use crate::handler::Backend;
use crate::registry::Registry;
use crate::rsa::Key;
use crate::workers::Workers;

/// How long a thread waits for a silent client, with few connections and with many.
const LINGER: Duration = Duration::from_secs(1);
const LINGER_IN_CROWD: Duration = Duration::from_millis(10);

#[derive(Clone, Debug)]
pub struct Config {
    /// What clients are told: some decide by it what the server can do.
    pub server_version: String,
    /// What a client that wants TLS gets; without it TLS is not offered.
    pub tls: Option<Arc<rustls::ServerConfig>>,
    /// How long a client may be silent in the middle of a file, until its session sets another timeout.
    pub net_read_timeout: Duration,
    /// How long a client may refuse to take output, until its session sets another timeout.
    pub net_write_timeout: Duration,
    /// With more connections than this, those that are silent soon give up their thread.
    pub park_above: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            server_version: "8.0.39".to_owned(),
            tls: None,
            net_read_timeout: Duration::from_secs(30),
            net_write_timeout: Duration::from_secs(60),
            park_above: 200,
        }
    }
}

pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) epoll: OwnedFd,
    /// Connections without a thread, by number.
    pub(crate) parked: Mutex<HashMap<u32, Box<Connection>>>,
    pub(crate) workers: Workers,
    /// For passwords that come without TLS; made when it is first needed.
    pub(crate) key: OnceLock<Option<Key>>,
}

impl Shared {
    /// How long a thread waits for a silent client.
    pub(crate) fn linger(&self) -> Duration {
        if self.registry.len() > self.config.park_above { LINGER_IN_CROWD } else { LINGER }
    }
    /// Leaves a connection to the reactor until its client sends something.
    pub(crate) fn park(&self, mut connection: Box<Connection>) {
        connection.shrink();
        let entry = Arc::clone(connection.entry());
        // Before it is armed: the reactor looks for it as soon as there is an event.
        self.parked.lock().insert(entry.id, connection);
        let token = EventData::new_u64(entry.id.into());
        let once = EventFlags::IN | EventFlags::RDHUP | EventFlags::ONESHOT;
        let armed = match epoll::modify(&self.epoll, &entry.socket, token, once) {
            // It has never been parked before.
            Err(Errno::NOENT) => epoll::add(&self.epoll, &entry.socket, token, once),
            armed => armed,
        };
        if let Err(error) = armed {
            tracing::warn!(connection = entry.id, %error, "a connection cannot be watched; closing it");
            let connection = self.parked.lock().remove(&entry.id);
            drop(connection);
        }
    }
}
