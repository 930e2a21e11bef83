//! Server configuration, and the state shared by all server threads.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use aws_lc_rs::error::Unspecified;
use node_locks::Mutex;
use node_os::poller::{Poller, Trigger};

use crate::connection::Connection;
use crate::handler::Backend;
use crate::registry::{ConnectionIdSequence, ConnectionRegistry};
use crate::rsa::RsaKeyPair;
use crate::workers::WorkerPool;

/// How long a worker thread waits for an idle client before it leaves the connection to the event loop. A
/// shorter delay applies when there are many connections.
const PARK_DELAY: Duration = Duration::from_secs(1);
const PARK_DELAY_UNDER_LOAD: Duration = Duration::from_millis(10);

#[derive(Clone, Debug)]
pub struct ServerOptions {
    /// The version announced in the greeting. Some clients use it to detect features.
    pub server_version: String,
    /// TLS configuration. Without it, TLS is not offered.
    pub tls: Option<Arc<rustls::ServerConfig>>,
    /// Read timeout while a client uploads a file, until the session overrides it.
    pub net_read_timeout: Duration,
    /// Write timeout for a client that does not read its results, until the session overrides it.
    pub net_write_timeout: Duration,
    /// Above this number of connections, idle connections release their thread sooner.
    pub park_above: usize,
    /// The IDs that the server assigns to connections.
    pub connection_ids: ConnectionIdSequence,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            server_version: "8.0.39".to_owned(),
            tls: None,
            net_read_timeout: Duration::from_secs(30),
            net_write_timeout: Duration::from_secs(60),
            park_above: 200,
            connection_ids: ConnectionIdSequence::default(),
        }
    }
}

pub(crate) struct ServerContext {
    pub(crate) config: ServerOptions,
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) registry: Arc<ConnectionRegistry>,
    pub(crate) poller: Poller,
    /// Idle connections that hold no thread, by connection id.
    pub(crate) parked: Mutex<HashMap<u32, Box<Connection>>>,
    pub(crate) workers: WorkerPool,
    /// RSA key for passwords sent without TLS, generated on first use.
    pub(crate) rsa_key: OnceLock<Result<RsaKeyPair, Unspecified>>,
}

impl ServerContext {
    /// Returns how long a worker thread waits for an idle client before it leaves the connection to the event
    /// loop.
    pub(crate) fn park_delay(&self) -> Duration {
        if self.registry.len() > self.config.park_above { PARK_DELAY_UNDER_LOAD } else { PARK_DELAY }
    }
    /// Hands a connection to the reactor until its client sends data.
    pub(crate) fn park(&self, mut connection: Box<Connection>) {
        connection.shrink_buffers();
        let entry = Arc::clone(connection.entry());
        // Insert before arming the poller: the reactor looks the connection up as soon as an event arrives.
        self.parked.lock().insert(entry.id, connection);
        if let Err(error) = self.poller.rearm(&entry.socket, entry.id.into(), Trigger::Once) {
            tracing::warn!(connection = entry.id, %error, "cannot register an idle connection with the poller; closing it");
            let connection = self.parked.lock().remove(&entry.id);
            drop(connection);
        }
    }
}
