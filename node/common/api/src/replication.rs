//! The commands with which a cluster's writer is told to follow a source, and its answers.
//!
//! A command travels as JSON in `ALTER SYSTEM REPLICATION 'command'`. Aurora's `mysql.rds_*` procedures, the operator
//! and the playground all use that statement (`docs/rfcs/0029-blue-green.md`).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::blue_green::DeploymentRecord;

/// The protection of the connection to a source, named as in MySQL's `--ssl-mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum SourceTls {
    /// No encryption.
    Disabled,
    /// Encryption with any certificate.
    #[default]
    Required,
    /// A trusted CA must have issued the source's certificate.
    VerifyCA,
    /// The certificate must also cover the host.
    VerifyIdentity,
}

/// How to log in to a source.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceConnection {
    /// A host name or an IP address.
    pub host: String,
    /// The source's MySQL port.
    pub port: u16,
    /// An account with the privilege `REPLICATION SLAVE`.
    pub user: String,
    /// The account's password.
    pub password: String,
    /// The protection of the connection.
    pub tls: SourceTls,
    /// PEM certificates that are trusted in addition to the public CAs.
    #[serde(default)]
    pub ca: Option<String>,
}

impl fmt::Debug for SourceConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}:{}", self.user, self.host, self.port)
    }
}

/// A position in a binary log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogCoordinates {
    /// The name of a log file.
    pub file: String,
    /// The offset in that file.
    pub position: u64,
}

impl LogCoordinates {
    /// Returns whether this position is at or after another one of the same log.
    pub fn has_reached(&self, other: &Self) -> bool {
        // File numbers have at least six digits.
        (self.file.len(), &self.file, self.position) >= (other.file.len(), &other.file, other.position)
    }
}

impl fmt::Display for LogCoordinates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "file {} and position {}", self.file, self.position)
    }
}

/// Where replication starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StartPosition {
    /// At the start of a transaction in the source's log.
    Coordinates(LogCoordinates),
    /// With every transaction that is neither in this GTID set nor already applied.
    AfterGtids(String),
    /// Where this cluster was cloned from the source.
    CloneOrigin,
}

/// The source that a manifest asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationSource {
    /// How to log in.
    pub connection: SourceConnection,
    /// Where to start.
    pub start: StartPosition,
}

/// A command for the writer. Each one commits at once, apart from the session's transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ReplicationCommand {
    /// Returns a [`ClusterObservation`] as JSON. No other command returns a row.
    Observe,
    /// Replaces the source, while replication is stopped.
    SetSource(ReplicationSource),
    /// Starts replication.
    Start,
    /// Stops replication. No transaction of the source commits afterwards.
    Stop,
    /// Forgets the source and the position, while replication is stopped.
    Reset,
    /// Skips the transaction at which replication has stopped, and continues.
    SkipError,
    /// Replaces the set of GTIDs that count as applied, while replication is stopped.
    SetAppliedGtids(String),
    /// Executes `SET GLOBAL gtid_purged` with this value.
    SetPurgedGtids(String),
    /// Follows a manifest, and can be repeated. A new source starts at its position, and a change keeps the progress.
    /// `None` resets a source that a manifest has set.
    ApplyManifest(Option<ReplicationSource>),
    /// Lets clients change a green cluster, or makes it read-only again.
    SetReadOnly(bool),
    /// Makes a clone of blue the green side of its deployment, or changes how it logs in to blue.
    JoinDeployment(SourceConnection),
    /// Replaces the stored record, if that has the same revision and may be followed by this one.
    StoreDeployment(Box<DeploymentRecord>),
    /// Removes the deployment with this ID, if the cluster has it. Fails during a switchover.
    RemoveDeployment(String),
}

/// What the applier is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicationState {
    /// A command or an error has stopped it.
    #[default]
    Stopped,
    /// It is trying to reach the source.
    Connecting,
    /// It receives the source's events.
    Running,
}

/// Why replication has stopped, or cannot connect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationError {
    /// MySQL's error number.
    pub code: u16,
    /// The text for `SHOW REPLICA STATUS`.
    pub message: String,
    /// Whether an event could not be applied, as opposed to received.
    pub is_in_applier: bool,
    /// When the error occurred, in Unix milliseconds.
    pub time_ms: u64,
}

/// A change that the applier has started and not committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ApplierTask {
    /// Changes of rows in the table with this name.
    Rows(String),
    /// DDL, of which this has the first words. The rest may have a password's hash.
    Statement(String),
}

/// The state of a cluster that has a source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicationStatus {
    /// The source's host.
    pub host: String,
    /// The source's port.
    pub port: u16,
    /// What the applier is doing.
    pub state: ReplicationState,
    /// The error that has stopped the applier, or the last one while it connects.
    pub error: Option<ReplicationError>,
    /// The source's `@@server_uuid`, or empty before the first connection.
    pub source_uuid: String,
    /// The position in the source's log up to which all transactions are committed here.
    pub applied: LogCoordinates,
    /// The age of the first transaction that is not committed here. At the end of the log, this is the time since the
    /// source's last heartbeat. `None` unless running.
    pub seconds_behind: Option<u64>,
    /// What the applier is working on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<ApplierTask>,
    /// The IDs of the client connections for whose locks the applier waits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blocked_by: Vec<u64>,
}

impl ReplicationStatus {
    /// Describes the task and what it waits for, as in "applying ALTER TABLE t, and waiting for a lock of connection 9".
    pub fn describe_task(&self) -> Option<String> {
        let task = match self.task.as_ref()? {
            ApplierTask::Rows(table) => format!("applying changes to {table}"),
            ApplierTask::Statement(words) => format!("applying {words}"),
        };
        let connections: Vec<_> = self.blocked_by.iter().map(u64::to_string).collect();
        Some(match &connections[..] {
            [] => task,
            [one] => format!("{task}, and waiting for a lock of connection {one}"),
            all => format!("{task}, and waiting for locks of connections {}", all.join(", ")),
        })
    }
}

impl fmt::Display for ReplicationStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.state {
            ReplicationState::Stopped => "has stopped",
            ReplicationState::Connecting => "is connecting",
            ReplicationState::Running => "is running",
        };
        write!(f, "replication from {}:{} {state}", self.host, self.port)?;
        self.error.iter().try_for_each(|error| write!(f, ": error {}: {}", error.code, error.message))
    }
}

/// The writer's answer to [`ReplicationCommand::Observe`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterObservation {
    /// The writer's clock, in Unix milliseconds.
    pub now_ms: u64,
    /// The cluster's `@@server_uuid`.
    pub volume: String,
    /// The cluster's deployment. On a clone that has not joined it yet, this is still blue's record.
    pub deployment: Option<DeploymentRecord>,
    /// The state of inbound replication, if the cluster has a source.
    pub replication: Option<ReplicationStatus>,
    /// The end of the cluster's own binary log, if that is on. It is read after `deployment`.
    pub log_end: Option<LogCoordinates>,
}
