//! Lock queues, and the rules that decide which requests may hold their locks.

use std::collections::HashMap;
use std::time::UNIX_EPOCH;

use node_locks::runtime;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{Key, ReadMode, StoreTxn};
use serde::{Deserialize, Serialize};

use super::InstanceProcess;
use super::rows::{lock_row, read_row, write_row};
use crate::table_locks::{MetadataLockKey, MetadataLockMode, MetadataLockSet};

/// A table that LOCK TABLES or a schema change locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableLockTarget {
    pub database: String,
    pub table: String,
    /// True for a WRITE lock, and false for a READ lock.
    pub write: bool,
}

/// What a table lock request locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableLockScope {
    /// The tables of LOCK TABLES, in name order.
    Tables(Vec<TableLockTarget>),
    /// The new names of tables that a session renames while it has them locked for writing.
    NewNames(Vec<TableLockTarget>),
    /// FLUSH TABLES WITH READ LOCK.
    GlobalRead,
    /// A DDL statement with `borealis_row_locks = CLUSTER`.
    SchemaChange {
        /// The changed tables have `write` set. The other tables are related by a foreign key, and stay readable.
        targets: Vec<TableLockTarget>,
        /// Whether the changed tables become readable again once their open transactions have ended.
        allows_reads: bool,
    },
}

impl TableLockScope {
    pub(super) fn targets(&self) -> &[TableLockTarget] {
        match self {
            Self::Tables(targets) | Self::NewNames(targets) | Self::SchemaChange { targets, .. } => targets,
            Self::GlobalRead => &[],
        }
    }

    /// Returns the metadata locks that enforce this lock on one instance.
    pub(super) fn metadata_locks(&self) -> Vec<(MetadataLockKey, MetadataLockMode)> {
        if *self == Self::GlobalRead {
            return vec![(MetadataLockKey::GLOBAL_WRITE, MetadataLockMode::ReadOnly)];
        }
        let lock = |target: &TableLockTarget| {
            let mode = match (self, target.write) {
                (Self::SchemaChange { .. }, true) => MetadataLockMode::Exclusive,
                (Self::SchemaChange { .. }, false) => MetadataLockMode::Alter,
                (_, true) => MetadataLockMode::NoReadWrite,
                (_, false) => MetadataLockMode::ReadOnly,
            };
            (MetadataLockKey::table(&target.database, &target.table), mode)
        };
        let mut locks: Vec<_> = self.targets().iter().map(lock).collect();
        // Lock related tables first. Their writers read the changed table, and would otherwise deadlock.
        locks.sort_by_key(|(_, mode)| *mode != MetadataLockMode::Alter);
        locks
    }

    /// Weakens the acquired [`TableLockScope::metadata_locks`] to [`TableLockScope::granted_metadata_locks`].
    pub(super) fn downgrade(&self, local: &mut MetadataLockSet) {
        if matches!(self, Self::SchemaChange { allows_reads: true, .. }) {
            local.downgrade(MetadataLockMode::Exclusive, MetadataLockMode::Alter);
        }
    }

    /// Returns the metadata locks that an instance holds while this lock is granted.
    pub(super) fn granted_metadata_locks(&self) -> Vec<(MetadataLockKey, MetadataLockMode)> {
        let mut locks = self.metadata_locks();
        if matches!(self, Self::SchemaChange { allows_reads: true, .. }) {
            locks.iter_mut().for_each(|(_, mode)| *mode = MetadataLockMode::Alter);
        }
        locks
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        match (self, other) {
            // `NewNames` is left out because its session already holds a WRITE lock, and must not queue
            // behind a global read lock that waits for that WRITE lock.
            (Self::GlobalRead, Self::Tables(targets)) | (Self::Tables(targets), Self::GlobalRead) => {
                targets.iter().any(|target| target.write)
            }
            (Self::GlobalRead, Self::SchemaChange { .. }) | (Self::SchemaChange { .. }, Self::GlobalRead) => {
                true
            }
            _ => {
                let is_schema_change = [self, other].iter().any(|it| matches!(it, Self::SchemaChange { .. }));
                let writes: HashMap<_, _> =
                    self.targets().iter().map(|own| ((&own.database, &own.table), own.write)).collect();
                other.targets().iter().any(|target| {
                    writes
                        .get(&(&target.database, &target.table))
                        .is_some_and(|write| *write || target.write || is_schema_change)
                })
            }
        }
    }
}

/// One session's request for a named lock or for table locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LockRequest {
    /// A random number that identifies the request.
    pub(super) id: u64,
    pub(super) process: InstanceProcess,
    /// The request is valid while its instance's fence row has this token.
    pub(super) fence_token: u64,
    pub(super) connection: u64,
    /// When the request was made, in Unix microseconds. It is used only to choose a deadlock victim.
    pub(super) requested_micros: u64,
    /// For a named lock: the ID of the request for each named lock that the session already holds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) held_requests: Vec<u64>,
    /// For table locks: what is locked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) scope: Option<TableLockScope>,
    /// For table locks: whether every participant known to the session has acknowledged the request or is fenced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) granted: bool,
    /// For table locks: the unreachable participants whose open transactions on the tables can no longer commit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) fenced_participants: Vec<InstanceProcess>,
}

impl LockRequest {
    pub(super) fn new(process: InstanceProcess, fence_token: u64, connection: u64) -> Self {
        let now = runtime::system_time().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            id: runtime::random_u64(),
            process,
            fence_token,
            connection,
            requested_micros: u64::try_from(now.as_micros()).unwrap_or(u64::MAX),
            held_requests: Vec::new(),
            scope: None,
            granted: false,
            fenced_participants: Vec::new(),
        }
    }
}

/// Lock requests in the order in which they committed. The first request of a named lock's queue is the
/// holder.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LockQueue {
    pub(super) requests: Vec<LockRequest>,
}

impl LockQueue {
    /// Reads a queue from the transaction's snapshot.
    pub(super) fn read(txn: &mut dyn StoreTxn, key: &Key) -> SqlResult<Self> {
        Ok(read_row(txn, key, ReadMode::Snapshot)?.unwrap_or_default())
    }

    /// Locks a queue and reads its latest version.
    pub(super) fn lock(txn: &mut dyn StoreTxn, key: &Key) -> SqlResult<Self> {
        Ok(lock_row(txn, key)?.unwrap_or_default())
    }

    pub(super) fn write(&self, txn: &mut dyn StoreTxn, key: &Key) -> SqlResult<()> {
        if self.requests.is_empty() {
            Ok(txn.delete(key.clone())?)
        } else {
            write_row(txn, key.clone(), self)
        }
    }

    pub(super) fn find(&self, id: u64) -> Option<&LockRequest> {
        self.requests.iter().find(|request| request.id == id)
    }

    /// Returns whether a table lock request conflicts with no earlier request.
    pub(super) fn is_eligible(&self, request: &LockRequest) -> bool {
        let mut earlier = self.requests.iter().take_while(|other| other.id != request.id);
        !earlier.any(|other| {
            other.scope.as_ref().zip(request.scope.as_ref()).is_some_and(|(a, b)| a.conflicts_with(b))
        })
    }
}

/// Returns whether the waiting request `id` is the newest request in a cycle of named lock waits. Every
/// waiter in a cycle computes the same victim, so exactly one of them fails.
pub(super) fn is_deadlock_victim(queues: &[LockQueue], id: u64) -> bool {
    // Each waiting request with its lock's holder, by the ID of each request that the waiting session holds.
    let mut waits = HashMap::new();
    let mut start = None;
    for (holder, waiters) in queues.iter().filter_map(|queue| queue.requests.split_first()) {
        for waiter in waiters {
            waits.extend(waiter.held_requests.iter().map(|held| (*held, (waiter, holder))));
            start = start.or((waiter.id == id).then_some((waiter, holder)));
        }
    }
    let Some((own, mut holder)) = start else { return false };
    for _ in 0..waits.len() {
        let Some(&(waiter, next_holder)) = waits.get(&holder.id) else { return false };
        if (waiter.requested_micros, waiter.id) >= (own.requested_micros, own.id) {
            return waiter.id == id;
        }
        holder = next_holder;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(id: u64, held_requests: &[u64]) -> LockRequest {
        let new = LockRequest::new(InstanceProcess { ordinal: 0, incarnation: 1 }, 1, id);
        LockRequest { id, requested_micros: id, held_requests: held_requests.to_vec(), ..new }
    }

    #[test]
    fn only_the_newest_waiter_in_a_cycle_is_the_victim() {
        // Requests 1, 2 and 3 hold locks, and their sessions wait for each other in requests 11, 12 and 13.
        // Request 20 waits for a lock of the cycle without being part of it.
        let mut queues = [
            vec![request(1, &[]), request(13, &[3]), request(20, &[4])],
            vec![request(2, &[]), request(11, &[1])],
            vec![request(3, &[]), request(12, &[2])],
            vec![request(4, &[])],
        ]
        .map(|requests| LockQueue { requests });
        let victims = |queues: &[LockQueue]| -> Vec<u64> {
            (0..=20).filter(|id| is_deadlock_victim(queues, *id)).collect()
        };
        assert_eq!(victims(&queues), [13]);
        queues[1].requests.pop();
        assert!(victims(&queues).is_empty());
    }

    #[test]
    fn table_lock_requests_wait_for_every_earlier_conflicting_request() {
        let target =
            |table: &str, write| TableLockTarget { database: "d".into(), table: table.into(), write };
        let tables = |table, write| TableLockScope::Tables(vec![target(table, write)]);
        let cases = [
            (tables("a", false), true),
            (tables("a", false), true),
            (tables("b", true), true),
            (tables("a", true), false),
            (tables("a", false), false),
            (TableLockScope::GlobalRead, false),
            (tables("c", false), true),
            (tables("e", true), false),
            (TableLockScope::NewNames(vec![target("f", true)]), true),
        ];
        let with_scope = |(id, (scope, _)): (u64, &(TableLockScope, bool))| LockRequest {
            scope: Some(scope.clone()),
            ..request(id, &[])
        };
        let queue = LockQueue { requests: (0..).zip(&cases).map(with_scope).collect() };
        for (request, (_, eligible)) in queue.requests.iter().zip(&cases) {
            assert_eq!(queue.is_eligible(request), *eligible, "request {}", request.id);
        }
    }
}
