//! What a test needs from the place in which its clusters run.

use std::fs::File;
use std::io;
use std::process::{Child, Command};
use std::time::Duration;

use crds::cluster::ClusterMode;
use mysql::Conn;
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use node_setup::sql::SqlError;

use crate::{TemporaryEnvironment, TestError, hide_secret};

const IO_TIMEOUT: Duration = Duration::from_secs(60);

pub trait Platform: Sync {
    fn mode(&self) -> ClusterMode;
    /// Returns whether each run has a new cluster. Otherwise, the application also outlives the runs.
    fn is_temporary(&self) -> bool;
    /// Returns whether [`Cluster::take_down`] works.
    fn can_take_down(&self) -> bool;
    /// Returns how long a failover may keep a correct program from writing.
    fn failover_delay(&self) -> Duration;
    /// Returns the cluster for one run. The calling thread outlives it.
    fn open(&self) -> Result<Box<dyn Cluster + '_>, TestError>;
}

pub trait Cluster: Sync {
    fn instances(&self) -> &[String];
    fn endpoints(&self) -> &Endpoints;
    /// Opens an administrator's session with [`connect`].
    fn connect(&self, instance: &str) -> Result<Conn, SqlError>;
    /// Starts a program as the leader of a new process group.
    fn spawn(&self, command: Command, output: File) -> io::Result<Child>;
    /// Ends the processes that have left the process groups of the programs.
    fn end_daemons(&self) {}
    /// Crashes an instance, and keeps it down until [`Self::bring_back`].
    fn take_down(&self, instance: &str) -> Result<(), TestError>;
    fn bring_back(&self, instance: &str) -> Result<(), TestError>;
    /// Starts another cluster with the present data. Only a temporary cluster is asked to. The calling thread outlives it.
    fn open_copy(&self) -> Result<Box<dyn Cluster + '_>, TestError> {
        Err(TestError::Untestable("this cluster cannot be copied".into()))
    }
    /// Advances a blue/green switchover to its next stage. Only a temporary cluster is asked to.
    fn switch_over(&self, _stage: SwitchoverStage) -> Result<(), TestError> {
        Err(TestError::Untestable("this cluster does not support the blue-green scenario".into()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchoverStage {
    /// Green follows blue.
    Prepared,
    /// Blue has closed its connections, and never accepts a write again.
    Decided,
    /// The cluster's addresses lead to green.
    Completed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// How a program connects. It has no `Debug`, so that the password cannot be logged.
#[derive(Clone)]
pub struct Endpoints {
    pub user: String,
    pub password: String,
    pub database: String,
    /// The cluster endpoint, or every instance of a multi-master cluster. It is never empty.
    pub writers: Vec<Address>,
    pub reader: Option<Address>,
    /// `None` for a running cluster.
    pub temporary: Option<TemporaryEnvironment>,
}

impl Endpoints {
    /// Keeps the password out of all output. One that is also the user's or the database's name is hidden only in
    /// URLs, because the gaps in the printed commands would give it away.
    pub(crate) fn hide_password(&self) {
        if ![&self.user, &self.database].contains(&&self.password) {
            hide_secret(&self.password);
        }
    }
}

/// Opens a session that is not traced and that no fault rule matches.
pub fn connect(address: &Address, tls: TlsPolicy, user: &str, password: &str) -> Result<Conn, SqlError> {
    let settings = [
        "SET NAMES utf8mb4, autocommit = 1, max_execution_time = 0, sql_mode = '', sql_select_limit = 18446744073709551615, transaction_isolation = 'REPEATABLE-READ'",
    ];
    let builder = ConnectionBuilder::tcp(&address.host, address.port, tls).login(user, password);
    Ok(builder.background_task("test").io_timeout(IO_TIMEOUT).init_statements(&settings).connect()?)
}
