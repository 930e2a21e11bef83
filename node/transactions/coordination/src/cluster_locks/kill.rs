//! KILL for a connection on another instance. A load balancer may send a driver's KILL QUERY to any instance.
//!
//! The session commits a request row. The agent of the connection's instance executes the request and writes
//! the outcome into the row, and the session then deletes the row.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_error_codes::ER_UNKNOWN_ERROR;
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::lock_rows::{kill_key, kills_range, participant_key};
use node_store_api::row_store::{CONNECTION_ID_STEP, Key, ReadFreshness, ReadMode};
use node_tables::catalog_rows::{decode, scan_all};
use serde::{Deserialize, Serialize};

use super::rows::{ParticipantRow, lock_row, read_row, write_row};
use super::{ClusterLocks, InstanceHealth, InstanceProcess, POLL_INTERVAL};

/// How long KILL waits for the other instance's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A KILL statement, with the privileges of the session that runs it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KillRequest {
    /// The ID of the connection to kill.
    pub connection: u64,
    /// True for KILL CONNECTION, and false for KILL QUERY.
    pub closes_connection: bool,
    /// The user who runs the statement.
    pub user: String,
    /// Whether the user has SUPER or CONNECTION_ADMIN.
    pub is_connection_admin: bool,
    /// Whether the user has SYSTEM_USER.
    pub is_system_user: bool,
    /// If set, the request closes the connections that a test has left busy in this database, instead of `connection`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test_database: Option<String>,
}

/// The result of a [`KillRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KillOutcome {
    Killed,
    /// The user lacks the privileges to kill the connection.
    Denied,
    UnknownConnection,
}

#[derive(Serialize, Deserialize)]
struct KillRow {
    /// The process that must execute the request. A later process reuses its connection IDs.
    target: InstanceProcess,
    request: KillRequest,
    outcome: Option<KillOutcome>,
}

impl ClusterLocks {
    /// Sends a KILL statement to the instance that the connection ID belongs to, unless that is this instance.
    pub fn forward_kill(&self, request: KillRequest, killed: &Arc<AtomicBool>) -> SqlResult<KillOutcome> {
        let index = u32::try_from(request.connection).ok().and_then(|id| id.checked_sub(1));
        let ordinal = index.map(|index| (index % CONNECTION_ID_STEP) as u16);
        let ordinal = match ordinal {
            Some(ordinal) if ordinal != self.process.ordinal => ordinal,
            _ => return Ok(KillOutcome::UnknownConnection),
        };
        let participant: Option<ParticipantRow> = read_row(
            &mut *self.begin(ReadFreshness::Global, killed)?,
            &participant_key(ordinal),
            ReadMode::Snapshot,
        )?;
        let Some(ParticipantRow { process: target, .. }) = participant else {
            return Ok(KillOutcome::UnknownConnection);
        };
        self.send_kill(request, target, killed)
    }

    /// Sends a request to each of the other instances that has not failed.
    pub fn broadcast_kill(
        &self,
        request: &KillRequest,
        killed: &Arc<AtomicBool>,
    ) -> SqlResult<Vec<KillOutcome>> {
        let state = self.table_lock_state(killed)?;
        let processes = state.participants.iter().map(|participant| participant.process);
        processes
            .filter(|target| *target != self.process && self.health(*target) < InstanceHealth::Failed)
            .map(|target| self.send_kill(request.clone(), target, killed))
            .collect()
    }

    fn send_kill(
        &self,
        request: KillRequest,
        target: InstanceProcess,
        killed: &Arc<AtomicBool>,
    ) -> SqlResult<KillOutcome> {
        let (key, row) =
            (kill_key(target.ordinal, runtime::random_u64()), KillRow { target, request, outcome: None });
        self.update(killed, |txn| write_row(txn, key.clone(), &row))?;
        let outcome = self.wait_for_kill_outcome(&key, target, killed);
        self.update(&Arc::default(), |txn| Ok(txn.delete(key.clone())?))?;
        outcome
    }

    fn wait_for_kill_outcome(
        &self,
        key: &Key,
        target: InstanceProcess,
        killed: &Arc<AtomicBool>,
    ) -> SqlResult<KillOutcome> {
        let deadline = runtime::now() + RESPONSE_TIMEOUT;
        loop {
            let version = self.watches.tables.version();
            let row: Option<KillRow> =
                read_row(&mut *self.begin(ReadFreshness::Local, killed)?, key, ReadMode::Snapshot)?;
            if let Some(outcome) = row.and_then(|row| row.outcome) {
                return Ok(outcome);
            }
            if self.health(target) >= InstanceHealth::Failed {
                return Ok(KillOutcome::UnknownConnection);
            }
            if killed.load(Ordering::Relaxed) {
                return Err(SqlError::interrupted());
            }
            if runtime::now() >= deadline {
                let text = format!("Instance number {} did not respond to KILL. Try again", target.ordinal);
                return Err(SqlError::new(ER_UNKNOWN_ERROR, text));
            }
            self.watches.tables.wait(version, POLL_INTERVAL);
        }
    }

    /// Executes the KILL requests that are addressed to this instance. `outcomes` remembers the executed
    /// requests, so that a failed commit does not interrupt a second statement.
    pub(super) fn execute_kill_requests(
        &self,
        execute: &dyn Fn(&KillRequest) -> KillOutcome,
        outcomes: &mut HashMap<Key, KillOutcome>,
        stop: &Arc<AtomicBool>,
    ) -> SqlResult<()> {
        let range = kills_range(self.process.ordinal);
        let rows = scan_all(&mut *self.begin(ReadFreshness::Local, stop)?, &range, ReadMode::Snapshot)?;
        outcomes.retain(|key, _| rows.iter().any(|(other, _)| other == key));
        for (key, value) in rows {
            let listed: KillRow = decode(&value)?;
            if listed.target == self.process && listed.outcome.is_some() {
                continue;
            }
            self.update(stop, |txn| {
                // Read the row again, because the session may have withdrawn the request.
                let Some(mut row) = lock_row::<KillRow>(txn, &key)? else { return Ok(()) };
                if row.target != self.process {
                    return Ok(txn.delete(key.clone())?);
                }
                row.outcome = Some(*outcomes.entry(key.clone()).or_insert_with(|| execute(&row.request)));
                write_row(txn, key.clone(), &row)
            })?;
        }
        Ok(())
    }
}
