//! The instance's front door: MySQL clients in, SQL sessions behind.
//!
//! [`start`] binds the protocol server of `node-mysql` and gives every connection that logs in a session of
//! `node-sql` over the instance's rows. A statement runs on the thread that has read it.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::ids::{Key, RunId};
use node_core::quorum::Mode;
use node_locks::Mutex;
use node_mysql::{Config, Server};
use node_sql::Scheduler;
use node_sql::accounts::Account;
use node_sql::context::Instance;
use node_sql::error::{SqlError, SqlResult};
use node_sql::forward::Door;
use node_sql::store::Store;
use node_sql::types::Value;
use node_sql::variables::{GlobalVariables, InstanceInfo, needs_restart};

mod backend;
mod forward;
mod host;
mod session;
mod tls;
mod tokens;
mod values;

pub use node_mysql::SideDoor;

use backend::SqlBackend;
use forward::Ways;
use host::ServerHost;
pub use tls::TlsError;
pub use tokens::TokenKeys;

use crate::engine::{Engine, EngineStore};
use crate::realism::Realism;
use crate::role::InstanceConfig;
use crate::volume::VolumeHandle;

#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error("cannot listen on {listen}")]
    Listen { listen: String, source: io::Error },
    #[error("there is no thread for events")]
    Events(#[source] io::Error),
    #[error("clients cannot be offered TLS")]
    Tls(#[from] TlsError),
    #[error("the cluster's parameters are wrong")]
    Parameters(#[from] SqlError),
}

/// What became of a parameter that was changed while the server runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParameterSet {
    /// It applies to sessions that begin from now on, or the instance reports it as ineffective.
    Now,
    /// It counts from the next start on.
    AtRestart,
    /// No server would start with it.
    Refused(String),
}

pub(crate) struct MysqlServer {
    server: Server,
    backend: Arc<SqlBackend>,
    database: String,
    events: Mutex<Option<Scheduler>>,
    ways: Arc<Ways>,
    /// Somebody whom other instances reach as well.
    near: String,
}

/// Whether a cluster may have this parameter.
///
/// # Errors
///
/// 1193 for one that is not known, 1231 for a value that it cannot have.
pub fn check_parameter(name: &str, value: &str) -> SqlResult<()> {
    let parameters = vec![(name.to_owned(), value.to_owned())];
    GlobalVariables::new(&InstanceInfo { parameters, ..InstanceInfo::default() }).map(drop)
}

pub(crate) fn start(
    config: &InstanceConfig,
    side_door: Option<SideDoor>,
    engine: &Arc<Engine>,
    volume: &Arc<VolumeHandle>,
    run: RunId,
) -> Result<MysqlServer, ServerError> {
    let listen_error = |source| ServerError::Listen { listen: config.listen.clone(), source };
    let listener = TcpListener::bind(&config.listen).map_err(listen_error)?;
    let port = listener.local_addr().map_err(listen_error)?.port();
    let store = Arc::new(EngineStore::new(engine.clone(), volume.clone()));
    let multi_master = config.mode == Mode::MultiMaster;
    let variables = GlobalVariables::new(&InstanceInfo {
        server_id: config.name.clone(),
        hostname: config.name.clone(),
        port: config.advertised_port.unwrap_or(port),
        number: u32::from(config.ordinal) + 1,
        multi_master,
        auto_increment: store.auto_increment_step(),
        parameters: config.parameters.clone(),
    })?;
    for (parameter, warning) in variables.ineffective_parameters() {
        tracing::warn!(parameter, "{warning}");
    }
    variables.set_read_only(!store.writable());
    let protocol = Config {
        net_read_timeout: Duration::from_secs(number(&variables, "net_read_timeout", 30)),
        net_write_timeout: Duration::from_secs(number(&variables, "net_write_timeout", 60)),
        tls: Some(tls::configuration(config)?),
        ..Config::default()
    };
    let host = Arc::new(ServerHost {
        server_id: config.name.clone(),
        multi_master,
        run,
        volume: volume.clone(),
        engine: engine.clone(),
        registry: OnceLock::new(),
        ways: Arc::new(Ways::new(config.certificates.clone())),
    });
    let certificates_required = config.certificates.as_ref().is_some_and(|known| known.required());
    let administrator = Account::administrator(&config.user, &config.password);
    let instance = Arc::new(Instance::new(host.clone(), variables, administrator));
    let backend =
        Arc::new(SqlBackend::new(store, instance, certificates_required, config.token_keys.clone()));
    let server = Server::serve(listener, side_door, protocol, backend.clone()).map_err(listen_error)?;
    // A client that connects before this line sees an empty process list, and nothing else.
    let _ = host.registry.set(Arc::clone(server.registry()));
    let events = Scheduler::start(backend.sessions.clone()).map_err(ServerError::Events)?;
    let (database, events) = (config.database.clone(), Mutex::new(Some(events)));
    let (ways, near) = (host.ways.clone(), config.storage.first().cloned().unwrap_or_default());
    Ok(MysqlServer { server, backend, database, events, ways, near })
}

/// A global variable that is a whole number.
pub(crate) fn number(variables: &GlobalVariables, name: &str, otherwise: u64) -> u64 {
    match variables.get(name) {
        Ok(Value::Int(number)) => u64::try_from(number).unwrap_or(otherwise),
        Ok(Value::UInt(number)) => number,
        _ => otherwise,
    }
}

impl MysqlServer {
    pub(crate) fn local_addr(&self) -> SocketAddr {
        self.server.local_addr()
    }
    pub(crate) fn connections(&self) -> usize {
        self.server.registry().len()
    }
    /// Tables that an earlier release has stored and that are still to be stored anew.
    pub(crate) fn outdated_tables(&self) -> usize {
        self.backend.instance.outdated_tables.load(Ordering::Relaxed)
    }
    /// To be called whenever the instance becomes writer or replica.
    pub(crate) fn set_writer(&self, writer: bool) {
        // `@@innodb_read_only`
        self.backend.instance.variables.set_read_only(!writer);
        if writer && let Err(error) = self.backend.sessions.take_over() {
            tracing::warn!(%error, "what an earlier writer has left stays as it is until somebody needs it");
        }
    }
    pub(crate) fn set_administrator(&self, user: &str, password: &str) {
        self.backend.sessions.set_administrator(user, password);
    }
    /// Gives one of the cluster's parameters another value, or its default.
    pub(crate) fn set_parameter(&self, name: &str, value: Option<&str>) -> ParameterSet {
        let variables = &self.backend.instance.variables;
        let applied = match needs_restart(name) {
            true => {
                value.map_or(Ok(()), |value| check_parameter(name, value)).map(|()| ParameterSet::AtRestart)
            }
            false => variables.set_parameter(name, value).map(|()| ParameterSet::Now),
        };
        if let Some(warning) = variables.ineffective_parameters().get(name) {
            tracing::warn!(parameter = name, "{warning}");
        }
        applied.unwrap_or_else(|error| ParameterSet::Refused(error.to_string()))
    }
    pub(crate) fn ineffective_parameters(&self) -> BTreeMap<String, String> {
        self.backend.instance.variables.ineffective_parameters()
    }
    pub(crate) fn realism(&self) -> Realism {
        Realism::of(&self.backend.instance.variables)
    }
    /// Closes every client connection and goes on accepting: the instance is no longer the writer.
    pub(crate) fn close_all(&self) {
        self.server.close_all();
    }
    /// Refuses new clients from here on.
    pub(crate) fn refuse(&self) {
        self.server.registry().refuse();
    }
    /// Creates the configured database unless it is there. A replica does not: it gets 1049 if it is not.
    pub(crate) fn prepare_database(&self, create: bool) -> SqlResult<()> {
        let name = self.database.replace('`', "``");
        let statement = if create { "CREATE DATABASE IF NOT EXISTS" } else { "USE" };
        self.backend.execute_alone(&format!("{statement} `{name}`")).map(drop)
    }
    /// Lets replicas know where this instance, the writer now, takes what they pass on.
    pub(crate) fn open_door(&self) -> SqlResult<()> {
        let mut address = self.server.local_addr();
        if address.ip().is_unspecified() {
            // No packet is sent: the system says which of its addresses it would come from.
            let own = UdpSocket::bind((address.ip(), 0)).and_then(|socket| {
                socket.connect(&self.near)?;
                socket.local_addr()
            });
            let unknown =
                |error| SqlError::new(1105, format!("this instance does not know its address: {error}"));
            address.set_ip(own.map_err(unknown)?.ip());
        }
        let door = Door::new(address.to_string(), self.backend.instance.host.reign())?;
        *self.backend.door.lock() = Some(door.secret.clone());
        self.backend.sessions.open_door(&door)
    }
    /// The table and the row that a key is of.
    pub(crate) fn name_of(&self, key: &Key, value: Option<&Bytes>) -> Option<(String, String)> {
        let name = self.backend.sessions.name_of(key, value);
        name.inspect_err(|error| tracing::debug!(%error, "a key has no name")).ok().flatten()
    }
    /// Another instance writes now.
    pub(crate) fn writer_changed(&self) {
        self.ways.end_all();
    }
    /// Lets statements under way end within `grace`, and stops.
    pub(crate) fn shutdown(&self, grace: Duration) {
        let begin = Instant::now();
        drop(self.events.lock().take());
        let in_time = self.server.shutdown(grace);
        tracing::info!(
            in_time,
            milliseconds = begin.elapsed().as_millis() as u64,
            "the MySQL server has stopped"
        );
    }
}
