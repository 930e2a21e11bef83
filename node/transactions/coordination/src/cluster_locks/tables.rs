//! LOCK TABLES and FLUSH TABLES WITH READ LOCK across instances.
//!
//! All requests share one queue. Once a request conflicts with no earlier request, every participant takes the
//! corresponding metadata locks on its behalf ([`super::agent`]). Ordinary statements therefore wait in their
//! instance's metadata lock manager, and never read the queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::lock_rows::{participant_key, participants_range, table_queue_key};
use node_store_api::row_store::{Key, ReadFreshness, ReadMode, StoreTxn};
use node_tables::catalog_rows::{
    all_tables_range, databases_range, decode, next_table_id_key, scan_all, table_key,
};

use super::queue::{LockQueue, LockRequest, TableLockScope};
use super::rows::{ParticipantRow, lock_row, read_checked};
use super::{ClusterLocks, InstanceHealth, InstanceProcess, POLL_INTERVAL, RequestGuard, locks_lost};
use crate::LockingSession;
use crate::table_locks::{LockWaitLimits, MetadataLockMode, MetadataLockSet, Reservations};

/// The table lock queue and the participant rows, from one snapshot.
pub(super) struct TableLockState {
    version: u64,
    pub(super) queue: LockQueue,
    pub(super) participants: Vec<ParticipantRow>,
}

impl TableLockState {
    pub(super) fn reservations(&self) -> Reservations {
        let mut all = Reservations { version: self.version, ..Reservations::default() };
        for request in &self.queue.requests {
            for (key, mode) in request.scope.iter().flat_map(TableLockScope::metadata_locks) {
                all.needed.push(key);
                all.tables.extend((mode == MetadataLockMode::Exclusive && !request.granted).then_some(key));
            }
        }
        all
    }

    pub(super) fn participant(&self, process: InstanceProcess) -> Option<&ParticipantRow> {
        self.participants.iter().find(|participant| participant.process == process)
    }

    /// Returns the other participants that have not acknowledged a request and are not fenced.
    fn awaited_participants(&self, request: &LockRequest) -> Vec<InstanceProcess> {
        let unacknowledged =
            self.participants.iter().filter(|participant| !participant.acknowledged.contains(&request.id));
        unacknowledged
            .map(|participant| participant.process)
            .filter(|process| *process != request.process && !request.fenced_participants.contains(process))
            .collect()
    }
}

/// Table locks that a session holds on the other instances. Dropping the value releases them.
pub struct ClusterTableLock {
    guard: RequestGuard,
}

impl ClusterTableLock {
    /// Releases the locks, and then holds back the writes that a queued schema change must precede. Call this before
    /// releasing the local locks, because this instance may not have seen the change's request until now.
    pub fn release(self, session: &dyn LockingSession) {
        let (locks, killed) = (self.guard.locks.clone(), session.wait_limits().killed);
        drop(self);
        // Without access to the volume, the writes cannot commit either.
        if !locks.is_release_failing.load(Ordering::Relaxed)
            && let Ok(state) = locks.table_lock_state(&killed)
        {
            session.coordination().table_locks.reserve(state.reservations());
        }
    }

    /// Returns whether the table is one of the locked tables.
    pub fn covers(&self, database: &str, table: &str) -> bool {
        let mut targets = self.guard.request.scope.iter().flat_map(TableLockScope::targets);
        targets.any(|target| target.database == database && target.table == table)
    }
}

impl ClusterLocks {
    /// Acquires table locks on all instances. `local` receives the metadata locks for this instance.
    ///
    /// # Errors
    ///
    /// Error 1205 after `lock_wait_timeout`, 1213 on deadlock, 1317 if the statement is killed, and errors of
    /// the row store.
    pub fn acquire_tables(
        self: &Arc<Self>,
        scope: TableLockScope,
        local: &mut MetadataLockSet,
        session: &dyn LockingSession,
    ) -> SqlResult<ClusterTableLock> {
        let limits = session.wait_limits();
        let (own, killed) = (session.cluster_locks(), &limits.killed);
        let metadata_locks = scope.metadata_locks();
        let fence_token = self.verified_fence_token(&own, killed)?;
        let request = LockRequest {
            scope: Some(scope.clone()),
            ..LockRequest::new(self.process, fence_token, limits.connection)
        };
        let id = request.id;
        let guard = self.enqueue(&table_queue_key(), request, false, (&own, killed))?;
        let guard = guard.expect("a request that may wait is always appended");
        // A tool that swaps tables unlocks them as soon as it sees this session waiting.
        session.coordination().table_locks.reserve(self.table_lock_state(killed)?.reservations());
        let _wait_state = session.coordination().table_locks.register_ddl_wait(limits.connection);
        let _pending = local.mark_pending_in_cluster();
        loop {
            self.wait_for_participants(id, &limits)?;
            local.acquire_all_within(&metadata_locks, &limits)?;
            scope.downgrade(local);
            self.update(killed, |txn| modify_request(txn, id, |request| request.granted = true))?;
            // An instance that is not a participant may have committed a write, or its participant row, just before the
            // grant. The barrier makes both visible.
            self.store.wait_for_other_writers(killed)?;
            let state = self.table_lock_state(killed)?;
            if state.awaited_participants(state.queue.find(id).ok_or_else(locks_lost)?).is_empty() {
                return Ok(ClusterTableLock { guard });
            }
            local.release_all();
        }
    }

    /// Waits until a request is eligible, and every other participant has acknowledged it or is fenced.
    fn wait_for_participants(&self, id: u64, limits: &LockWaitLimits) -> SqlResult<()> {
        loop {
            let version = self.watches.tables.version();
            let state = self.table_lock_state(&limits.killed)?;
            let request = state.queue.find(id).ok_or_else(locks_lost)?;
            if state.queue.is_eligible(request) {
                let awaited = state.awaited_participants(request);
                if awaited.is_empty() {
                    return Ok(());
                }
                // Fence last, so that the transactions on reachable participants have ended and are not aborted.
                if awaited.iter().all(|process| self.health(*process) >= InstanceHealth::Failed) {
                    self.fence_participants(request, &awaited, limits)?;
                    continue;
                }
            }
            if limits.killed.load(Ordering::Relaxed) {
                return Err(SqlError::interrupted());
            }
            if runtime::now() >= limits.deadline {
                return Err(SqlError::lock_timeout());
            }
            self.watches.tables.wait(version, POLL_INTERVAL);
        }
    }

    /// Prevents the open transactions of unreachable participants from committing writes to a request's tables.
    /// Every write has a read check on its table's definition, so rewriting the definition is enough.
    fn fence_participants(
        &self,
        request: &LockRequest,
        participants: &[InstanceProcess],
        limits: &LockWaitLimits,
    ) -> SqlResult<()> {
        let Some(scope) = &request.scope else { return Ok(()) };
        self.update(&limits.killed, |txn| {
            for target in scope.targets() {
                rewrite_row(txn, table_key(&target.database, &target.table))?;
            }
            if *scope == TableLockScope::GlobalRead {
                // Rewriting the table ID counter first ensures that the scan misses no new table.
                rewrite_row(txn, next_table_id_key())?;
                for range in [databases_range(), all_tables_range()] {
                    for (key, _) in scan_all(txn, &range, ReadMode::Latest)? {
                        rewrite_row(txn, key)?;
                    }
                }
                // These participants are now fenced for all tables, so later requests need not wait for them.
                for process in participants {
                    let key = participant_key(process.ordinal);
                    let participant: Option<ParticipantRow> = lock_row(txn, &key)?;
                    if participant.is_some_and(|participant| participant.process == *process) {
                        txn.delete(key)?;
                    }
                }
                return Ok(());
            }
            modify_request(txn, request.id, |request| request.fenced_participants.extend(participants))
        })
    }

    /// Returns the table lock rows as this instance has applied them.
    pub(super) fn table_lock_state(&self, killed: &Arc<AtomicBool>) -> SqlResult<Arc<TableLockState>> {
        let version = self.watches.tables.version();
        if let Some((_, state)) = self.table_state.lock().as_ref().filter(|(cached, _)| *cached == version) {
            return Ok(state.clone());
        }
        let mut txn = self.begin(ReadFreshness::Local, killed)?;
        let queue = LockQueue::read(&mut *txn, &table_queue_key())?;
        let rows = scan_all(&mut *txn, &participants_range(), ReadMode::Snapshot)?;
        let participants = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<_>>()?;
        let state = Arc::new(TableLockState { version, queue, participants });
        // At an odd version, the snapshot may or may not include the change that is being published.
        if version.is_multiple_of(2) {
            *self.table_state.lock() = Some((version, state.clone()));
            if state.queue.requests.is_empty() && state.participant(self.process).is_some() {
                self.unlocked_version.store(version, Ordering::SeqCst);
            }
        }
        Ok(state)
    }

    /// Fails with error 1213 if a committing transaction uses a table that another instance has locked. That
    /// happens only if this instance was unreachable or not a participant when the lock was granted.
    pub(super) fn check_table_locks(&self, txn: &mut dyn StoreTxn, local: &MetadataLockSet) -> SqlResult<()> {
        if self.unlocked_version.load(Ordering::SeqCst) == self.watches.tables.version() {
            return Ok(());
        }
        let killed = Arc::default();
        let mut state = self.table_lock_state(&killed)?;
        if state.participant(self.process).is_none() && self.register(&killed).is_ok() {
            state = self.table_lock_state(&killed)?;
        }
        let checked_queue: LockQueue;
        let queue = if state.participant(self.process).is_some() {
            &state.queue
        } else {
            // No request waits for this instance, so the storage nodes must verify that no lock is granted
            // before the commit. Deleting rows thus remains possible when full disks refuse the participant row.
            checked_queue = read_checked(txn, &table_queue_key())?.unwrap_or_default();
            &checked_queue
        };
        let is_in_force = |request: &&LockRequest| {
            request.process != self.process
                && (request.granted || request.fenced_participants.contains(&self.process))
        };
        let mut scopes =
            queue.requests.iter().filter(is_in_force).filter_map(|request| request.scope.as_ref());
        if scopes.any(|scope| local.owner_conflicts_with(&scope.granted_metadata_locks())) {
            return Err(SqlError::deadlock());
        }
        Ok(())
    }
}

fn modify_request(txn: &mut dyn StoreTxn, id: u64, modify: impl FnOnce(&mut LockRequest)) -> SqlResult<()> {
    let key = table_queue_key();
    let mut queue = LockQueue::lock(txn, &key)?;
    modify(queue.requests.iter_mut().find(|request| request.id == id).ok_or_else(locks_lost)?);
    queue.write(txn, &key)
}

/// Writes a new version of a row with the same value, which invalidates the read checks on the row.
fn rewrite_row(txn: &mut dyn StoreTxn, key: Key) -> SqlResult<()> {
    if let Some(value) = txn.get(&key, ReadMode::Update)? {
        txn.put(key, value)?;
    }
    Ok(())
}
