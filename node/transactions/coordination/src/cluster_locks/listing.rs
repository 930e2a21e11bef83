//! Lists the requests in the cluster's lock queues.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use node_sql_types::error::SqlResult;
use node_store_api::lock_rows::{named_queue_key, named_queues_range, table_queue_key};
use node_store_api::row_store::{ReadFreshness, ReadMode};
use node_tables::catalog_rows::{decode, scan_all};

use super::ClusterLocks;
use super::queue::{LockQueue, TableLockTarget};
use super::schema_changes::queued_object;
use crate::lock_listing::{ListedLock, LockedObject};
use crate::table_locks::{MetadataLockKey, MetadataLockMode};

impl ClusterLocks {
    /// Returns the named lock requests and the table lock requests of all instances, in queue order.
    pub fn list_requests(&self, killed: &Arc<AtomicBool>) -> SqlResult<Vec<ListedLock>> {
        let mut txn = self.begin(ReadFreshness::Local, killed)?;
        let (mut locks, prefix_length) = (Vec::new(), named_queue_key("").len());
        for (key, row) in scan_all(&mut *txn, &named_queues_range(), ReadMode::Snapshot)? {
            let name = String::from_utf8_lossy(&key[prefix_length..]);
            let queue: LockQueue = decode(&row)?;
            locks.extend(queue.requests.iter().enumerate().map(|(position, request)| ListedLock {
                object: queued_object(&name),
                mode: MetadataLockMode::Exclusive,
                connection: request.connection,
                granted: position == 0,
            }));
        }
        for request in LockQueue::read(&mut *txn, &table_queue_key())?.requests {
            let Some(scope) = request.scope else { continue };
            let (connection, granted) = (request.connection, request.granted);
            let modes: HashMap<_, _> =
                if granted { scope.granted_metadata_locks() } else { scope.metadata_locks() }
                    .into_iter()
                    .collect();
            let tables = scope.targets().iter().map(|TableLockTarget { database, table, .. }| {
                (
                    MetadataLockKey::table(database, table),
                    LockedObject::Table(database.clone(), table.clone()),
                )
            });
            for (key, object) in tables.chain([(MetadataLockKey::GLOBAL_WRITE, LockedObject::Global)]) {
                locks.extend(modes.get(&key).map(|mode| ListedLock {
                    object,
                    mode: *mode,
                    connection,
                    granted,
                }));
            }
        }
        Ok(locks)
    }
}
