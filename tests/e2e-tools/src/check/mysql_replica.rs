//! A MySQL server that replicates one database from the cluster's binary log.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder, Row, Value};

use super::CheckError;
use super::cluster::{self, ClusterEndpoints, ClusterError};
use super::connect;
use super::context::RunContext;
use super::tables::retry_until_timeout;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The receiver's error when the source has answered with error 1236.
const ER_SOURCE_FATAL_ERROR: &str = "13114";
const OPTIONS: [&str; 11] = [
    "--skip-networking",
    "--mysqlx=OFF",
    "--server-id=100",
    "--gtid-mode=ON",
    "--enforce-gtid-consistency",
    "--skip-log-bin",
    "--sync-relay-log=0",
    "--innodb-flush-log-at-trx-commit=0",
    "--innodb-doublewrite=OFF",
    "--replica-parallel-workers=0",
    "--replica-net-timeout=6",
];

pub(crate) struct MySqlReplica {
    process: Child,
    socket: PathBuf,
    source: ClusterEndpoints,
    /// How often the receiver has been pointed at a writer.
    connections: AtomicUsize,
    _dir: tempfile::TempDir,
}

impl MySqlReplica {
    /// Starts the `bin/mysqld` of `home` and attaches it to the cluster.
    pub(crate) fn start(home: &Path, source: &ClusterEndpoints, database: &str) -> Result<Self, CheckError> {
        let dir = cluster::create_temp_dir().map_err(CheckError::Cluster)?;
        let (program, socket) = (home.join("bin/mysqld"), dir.path().join("socket"));
        let mysqld = || {
            let mut command = Command::new(&program);
            // The server refuses to run as root without `--user`, and ignores the option for other users.
            command.args(["--no-defaults", "--user=root", "--datadir"]).arg(dir.path().join("data"));
            command
        };
        cluster::run(mysqld().arg("--initialize-insecure")).map_err(CheckError::Cluster)?;
        let mut server = mysqld();
        server.args(OPTIONS).arg(format!("--replicate-do-db={database}")).arg("--socket").arg(&socket);
        let process = server.stderr(Stdio::null()).spawn().map_err(|source| {
            CheckError::Cluster(ClusterError::Spawn { program: program.display().to_string(), source })
        })?;
        let replica = MySqlReplica {
            process,
            socket,
            source: source.clone(),
            connections: AtomicUsize::new(0),
            _dir: dir,
        };
        retry_until_timeout(|| replica.connect_to_next_writer(&mut replica.open(None)?))
            .map_err(|source| CheckError::Database { what: "start the MySQL replica", source })?;
        Ok(replica)
    }

    pub(crate) fn open(&self, database: Option<&str>) -> mysql::Result<Conn> {
        let options = OptsBuilder::new().socket(self.socket.to_str()).user(Some("root")).db_name(database);
        Conn::new(options.read_timeout(Some(connect::TABLE_SCAN_TIMEOUT)))
    }

    fn connect_to_next_writer(&self, conn: &mut Conn) -> mysql::Result<()> {
        let writers = &self.source.writers;
        let number = self.connections.fetch_add(1, Ordering::Relaxed);
        let writer = &writers[number % writers.len()];
        let [host, user, password] = [&writer.host, &self.source.user, &self.source.password]
            .map(|text| Value::from(text).as_sql(false));
        // Only the receiver stops, so the relay log keeps a transaction that was cut off.
        conn.query_drop("STOP REPLICA IO_THREAD")?;
        let first = if number == 0 { ", SOURCE_AUTO_POSITION = 1" } else { "" };
        conn.query_drop(format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = {host}, SOURCE_PORT = {}, SOURCE_USER = {user}, \
             SOURCE_PASSWORD = {password}, SOURCE_SSL = 1, SOURCE_CONNECT_RETRY = 1, \
             SOURCE_HEARTBEAT_PERIOD = 1{first}",
            writer.port
        ))?;
        conn.query_drop("START REPLICA")
    }

    /// Does what an administrator would do for a disconnected replica. Fails if replication cannot continue.
    fn keep_connected(&self) -> Result<(), String> {
        let failed = |error| format!("the MySQL replica has failed: {error}");
        let mut conn = self.open(None).map_err(failed)?;
        let status: Option<Row> = conn.query_first("SHOW REPLICA STATUS").map_err(failed)?;
        let field = |name: &str| {
            status.as_ref().and_then(|row| row.get::<Option<String>, _>(name)).flatten().unwrap_or_default()
        };
        if field("Last_SQL_Errno") != "0" {
            return Err(format!("the MySQL replica cannot apply the log: {}", field("Last_SQL_Error")));
        }
        if field("Last_IO_Errno") == ER_SOURCE_FATAL_ERROR {
            return Err(format!("the MySQL replica cannot read the log: {}", field("Last_IO_Error")));
        }
        // The receiver reconnects to the same address, but gives up after an error other than a network failure.
        let has_other_writer = self.source.writers.len() > 1 && field("Last_IO_Errno") != "0";
        match field("Replica_IO_Running").as_str() {
            "Yes" => Ok(()),
            "Connecting" if !has_other_writer => Ok(()),
            _ => self.connect_to_next_writer(&mut conn).map_err(failed),
        }
    }

    /// Keeps the replica attached until the run ends.
    pub(crate) fn follow(&self, context: &RunContext) {
        while !context.wait(POLL_INTERVAL) {
            if let Err(problem) = self.keep_connected() {
                context.record_violation(format!("at {} s, {problem}", context.now() / 1_000_000));
                context.finish();
            }
        }
    }

    /// Waits until the replica has the cluster's transactions. Fails if it applies none for `timeout`.
    pub(crate) fn catch_up(&self, timeout: Duration) -> Result<(), String> {
        let failed =
            |error| format!("cannot compare the positions of the cluster and the MySQL replica: {error}");
        let target =
            retry_until_timeout(|| executed_gtids(connect::open(&self.source, &self.source.writers[0])));
        let target = target.map_err(failed)?;
        let (mut applied, mut deadline) = (String::new(), Instant::now() + timeout);
        loop {
            let wait = ("SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?)", (&target, POLL_INTERVAL.as_secs()));
            if self.open(None).and_then(|mut conn| conn.exec_first(wait.0, wait.1)).map_err(failed)?
                == Some(0)
            {
                return Ok(());
            }
            self.keep_connected()?;
            let now = executed_gtids(self.open(None)).map_err(failed)?;
            if now != applied {
                (applied, deadline) = (now, Instant::now() + timeout);
            } else if Instant::now() >= deadline {
                return Err(format!("the MySQL replica stays at {applied}, and the cluster is at {target}"));
            }
        }
    }

    pub(crate) fn summary(&self) -> String {
        let gtids = executed_gtids(self.open(None)).unwrap_or_else(|error| error.to_string());
        format!("GTIDs {gtids}, receiver started {} times", self.connections.load(Ordering::Relaxed))
    }
}

impl Drop for MySqlReplica {
    fn drop(&mut self) {
        // Both calls fail only if the server has already exited.
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

fn executed_gtids(conn: mysql::Result<Conn>) -> mysql::Result<String> {
    Ok(conn?.query_first("SELECT @@global.gtid_executed")?.unwrap_or_default())
}
