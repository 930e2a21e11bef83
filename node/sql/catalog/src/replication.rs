//! The state of inbound replication: the stored source, and what the applier's threads publish.
//!
//! The lag and the blocking sessions are computed when they are read, because an applier that waits publishes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_api::replication::{
    ApplierTask, LogCoordinates, ReplicationError, ReplicationState, ReplicationStatus, SourceConnection,
};
use node_binlog::{Gtid, GtidSet};
use node_binlog_store::Progress;
use node_locks::Mutex;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{decode, encode_with_format, replication_source_key};
use node_tables::format_versions::REPLICATION;
use serde::{Deserialize, Serialize};

use crate::context::InstanceState;

/// Returns `@@server_uuid`, which a clone, a restore and a backtrack change.
pub fn volume_id(instance: &InstanceState) -> String {
    instance.variables.log_settings(0).source.to_string()
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SourceRecord {
    pub connection: SourceConnection,
    pub uses_gtids: bool,
    /// The volume on which replication was started. A copy of that volume does not replicate until it is told to.
    pub started_on: Option<String>,
    /// The volume whose manifest has set this source.
    pub manifest_of: Option<String>,
    /// Why replication has stopped.
    pub error: Option<ReplicationError>,
    /// The progress's revision at the last command, so that a stop and a start in quick succession are noticed.
    pub revision: u64,
}

impl SourceRecord {
    pub fn read(txn: &mut dyn StoreTxn, mode: ReadMode) -> SqlResult<Option<Self>> {
        txn.get(&replication_source_key(), mode)?.as_deref().map(decode).transpose()
    }

    pub fn write(record: Option<&Self>, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        match record {
            Some(record) => txn.put(replication_source_key(), encode_with_format(REPLICATION, 0, record)?)?,
            None => txn.delete(replication_source_key())?,
        }
        Ok(())
    }

    pub fn is_started(&self, instance: &InstanceState) -> bool {
        self.started_on.as_ref().is_some_and(|volume| *volume == volume_id(instance))
    }
}

/// What a connection has received from the source.
#[derive(Clone, Debug, Default)]
pub struct ReceivedEvents {
    pub end: LogCoordinates,
    pub gtids: GtidSet,
}

/// A source transaction as `performance_schema` shows it. The times are microseconds since the epoch.
#[derive(Clone, Copy, Debug, Default)]
pub struct TransactionTimes {
    pub gtid: Option<Gtid>,
    pub original_commit: u64,
    pub immediate_commit: u64,
    pub start_apply: u64,
    pub end_apply: u64,
}

/// The part of the status that is not stored.
#[derive(Clone, Debug, Default)]
pub struct ApplierActivity {
    /// The [`SourceRecord::revision`] that the applier follows. It notices a command only after a delay.
    pub source_revision: u64,
    pub is_connected: bool,
    /// Why the last connection has ended.
    pub error: Option<ReplicationError>,
    pub source_uuid: String,
    pub source_server_id: u64,
    pub received: Arc<Mutex<ReceivedEvents>>,
    /// The lag, and when it was measured. It grows from then on, until the applier reports further progress.
    pub lag: Option<(Duration, Instant)>,
    /// The latest change in the applier's open transaction.
    pub task: Option<Arc<ApplierTask>>,
    /// The first transaction that the applier has started and not committed.
    pub applying: Option<TransactionTimes>,
    pub last_applied: Option<TransactionTimes>,
    /// The owner of the applier's metadata locks.
    pub lock_owner: u64,
}

impl ApplierActivity {
    /// Returns the part of the status that rarely changes.
    pub fn summary(&self, source: &SourceRecord, instance: &InstanceState) -> ReplicationStatus {
        let (state, error) = match (source.is_started(instance), self.is_connected) {
            (false, _) => (ReplicationState::Stopped, source.error.clone()),
            (true, _) if self.source_revision != source.revision => (ReplicationState::Connecting, None),
            (true, false) => (ReplicationState::Connecting, self.error.clone()),
            (true, true) => (ReplicationState::Running, None),
        };
        let (host, port) = (source.connection.host.clone(), source.connection.port);
        ReplicationStatus { host, port, state, error, ..ReplicationStatus::default() }
    }

    /// Returns the client connections that hold a metadata lock or a row lock for which the applier waits.
    fn blocking_connections(&self, store: &dyn RowStore, instance: &InstanceState) -> Vec<u64> {
        let mut connections = instance.coordination.table_locks.blocking_connections(self.lock_owner);
        let (internal, clients): (Vec<_>, Vec<_>) =
            store.open_transactions().into_iter().partition(|txn| txn.connection == 0);
        let awaited: BTreeSet<_> = internal
            .iter()
            .flat_map(|txn| &txn.locks)
            .filter(|lock| !lock.granted)
            .map(|lock| &lock.key)
            .collect();
        let holders = clients
            .iter()
            .filter(|txn| txn.locks.iter().any(|lock| lock.granted && awaited.contains(&lock.key)));
        connections.extend(holders.map(|txn| txn.connection));
        connections.into_iter().collect()
    }
}

/// Everything that is known about a cluster's replication.
pub struct ReplicaState {
    pub source: SourceRecord,
    pub progress: Progress,
    pub status: ReplicationStatus,
    /// Includes the applied events. There is no relay log, so the others are forgotten when the connection ends.
    pub received: ReceivedEvents,
    pub source_uuid: String,
    pub source_server_id: u64,
    pub applying: Option<TransactionTimes>,
    pub last_applied: Option<TransactionTimes>,
}

impl ReplicaState {
    /// Returns `None` unless the cluster has a source. Only on the writer does the result include the applier's activity.
    pub fn load(store: &dyn RowStore, instance: &InstanceState) -> SqlResult<Option<Self>> {
        // The progress is read later, so that it includes everything that the lag promises.
        let activity = instance.applier.lock().clone();
        let mut txn = store.begin(TxnOptions::default());
        let Some(source) = SourceRecord::read(&mut *txn, ReadMode::Snapshot)? else { return Ok(None) };
        let progress = Progress::read(&mut *txn)?;
        drop(txn);
        let mut status = ReplicationStatus {
            source_uuid: progress.source_uuid.clone(),
            applied: progress.applied.clone(),
            ..activity.summary(&source, instance)
        };
        let mut received = ReceivedEvents { end: progress.applied.clone(), gtids: progress.gtids.clone() };
        let mut source_uuid = progress.source_uuid.clone();
        if status.state == ReplicationState::Running {
            status.seconds_behind = activity.lag.map(|(lag, since)| (lag + since.elapsed()).as_secs());
            status.task = activity.task.as_deref().cloned();
            if status.task.is_some() {
                status.blocked_by = activity.blocking_connections(store, instance);
            }
            let queued = activity.received.lock().clone();
            received.gtids = received.gtids.union(&queued.gtids);
            if queued.end.has_reached(&received.end) {
                received.end = queued.end;
            }
            source_uuid = activity.source_uuid;
        }
        let ApplierActivity { source_server_id, last_applied, .. } = activity;
        let applying = activity.applying.filter(|_| status.state == ReplicationState::Running);
        Ok(Some(Self {
            source,
            progress,
            status,
            received,
            source_uuid,
            source_server_id,
            applying,
            last_applied,
        }))
    }

    /// Returns the last error of the applier or of the connection.
    pub fn error(&self, is_in_applier: bool) -> Option<&ReplicationError> {
        self.status.error.as_ref().filter(|error| error.is_in_applier == is_in_applier)
    }
}
