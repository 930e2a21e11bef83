//! GET_LOCK and related functions across instances. Each name has a queue, whose first request holds the lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use node_error_codes::ER_USER_LOCK_DEADLOCK;
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::lock_rows::{named_queue_key, named_queues_range};
use node_store_api::row_store::{Key, ReadFreshness, ReadMode};
use node_tables::catalog_rows::{decode, scan_all};

use super::queue::{LockQueue, LockRequest, is_deadlock_victim};
use super::{ClusterLocks, InstanceHealth, POLL_INTERVAL, SessionClusterLocks, locks_lost};

impl SessionClusterLocks {
    pub fn has_named(&self) -> bool {
        !self.named.lock().is_empty()
    }

    /// Releases all named locks of the session, and returns the number of acquisitions released.
    pub fn release_all_named(&self) -> u64 {
        let named = std::mem::take(&mut *self.named.lock());
        named.into_values().map(|(_, count)| count).sum()
    }
}

impl ClusterLocks {
    /// Acquires a named lock, recursively if the session already holds it. Returns false on timeout; a `wait`
    /// of `None` never times out.
    pub fn acquire_named(
        self: &Arc<Self>,
        name: &str,
        (session, connection): (&SessionClusterLocks, u64),
        wait: Option<Duration>,
        killed: &Arc<AtomicBool>,
    ) -> SqlResult<bool> {
        let deadline = wait.and_then(|wait| runtime::now().checked_add(wait));
        let fence_token = self.verified_fence_token(session, killed)?;
        if let Some((_, count)) = session.named.lock().get_mut(name) {
            *count += 1;
            return Ok(true);
        }
        let (key, no_wait) = (named_queue_key(name), wait.is_some_and(|wait| wait.is_zero()));
        if no_wait && self.live_holder(&key, killed)?.is_some() {
            return Ok(false);
        }
        let held_requests = session.named.lock().values().map(|(guard, _)| guard.request.id).collect();
        let request =
            LockRequest { held_requests, ..LockRequest::new(self.process, fence_token, connection) };
        let Some(guard) = self.enqueue(&key, request, no_wait, (session, killed))? else { return Ok(false) };
        let acquired = self.wait_until_first(&key, &guard.request, deadline, killed)?;
        if acquired {
            session.named.lock().insert(name.to_owned(), (guard, 1));
        }
        Ok(acquired)
    }

    /// Releases one acquisition of a named lock. Returns `None` if the lock is free, and false if another
    /// session holds it.
    pub fn release_named(
        &self,
        name: &str,
        session: &SessionClusterLocks,
        killed: &Arc<AtomicBool>,
    ) -> SqlResult<Option<bool>> {
        if !session.named.lock().contains_key(name) {
            return Ok(self.named_holder(name, killed)?.map(|_| false));
        }
        self.verified_fence_token(session, killed)?;
        let mut named = session.named.lock();
        match named.get_mut(name) {
            Some((_, count)) if *count > 1 => *count -= 1,
            _ => drop(named.remove(name)),
        }
        Ok(Some(true))
    }

    /// Returns the ID of the connection that holds a named lock, on any instance.
    pub fn named_holder(&self, name: &str, killed: &Arc<AtomicBool>) -> SqlResult<Option<u64>> {
        Ok(self.live_holder(&named_queue_key(name), killed)?.map(|holder| holder.connection))
    }

    /// Returns this process's fence token. Fails if the session has locks that were revoked.
    pub(crate) fn verified_fence_token(
        &self,
        session: &SessionClusterLocks,
        killed: &Arc<AtomicBool>,
    ) -> SqlResult<u64> {
        let token = self.fence_token(killed)?;
        if session.fence_tokens.lock().iter().all(|own| *own == token) {
            Ok(token)
        } else {
            Err(locks_lost())
        }
    }

    /// Returns the holder of a named lock, after evicting holders whose instances have failed.
    fn live_holder(&self, key: &Key, killed: &Arc<AtomicBool>) -> SqlResult<Option<LockRequest>> {
        loop {
            let version = self.watches.named.version();
            let mut txn = self.begin(ReadFreshness::Global, killed)?;
            let queue = LockQueue::read(&mut *txn, key)?;
            let Some(holder) = queue.requests.into_iter().next() else { return Ok(None) };
            match self.request_health(&mut *txn, &holder)? {
                InstanceHealth::Alive => return Ok(Some(holder)),
                InstanceHealth::Suspected => self.watches.named.wait(version, POLL_INTERVAL),
                InstanceHealth::Failed | InstanceHealth::Gone => self.evict(key, &holder, killed)?,
            }
            if killed.load(Ordering::Relaxed) {
                return Err(SqlError::interrupted());
            }
        }
    }

    /// Waits until a request is the first in its queue. Returns false on timeout.
    fn wait_until_first(
        &self,
        key: &Key,
        request: &LockRequest,
        deadline: Option<Instant>,
        killed: &Arc<AtomicBool>,
    ) -> SqlResult<bool> {
        let mut next_deadlock_check = runtime::now();
        loop {
            let version = self.watches.named.version();
            // A snapshot that shows the previous holder's release also shows that holder's commits.
            let mut txn = self.begin(ReadFreshness::Local, killed)?;
            let queue = LockQueue::read(&mut *txn, key)?;
            if queue.find(request.id).is_none()
                || self.request_health(&mut *txn, request)? >= InstanceHealth::Failed
            {
                return Err(locks_lost());
            }
            let holder = &queue.requests[0];
            if holder.id == request.id {
                return Ok(true);
            }
            if self.request_health(&mut *txn, holder)? >= InstanceHealth::Failed {
                self.evict(key, holder, killed)?;
                continue;
            }
            let now = runtime::now();
            if !request.held_requests.is_empty() && now >= next_deadlock_check {
                next_deadlock_check = now + POLL_INTERVAL;
                let rows = scan_all(&mut *txn, &named_queues_range(), ReadMode::Snapshot)?;
                let queues = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<Vec<_>>>()?;
                if is_deadlock_victim(&queues, request.id) {
                    return Err(named_lock_deadlock());
                }
            }
            drop(txn);
            if killed.load(Ordering::Relaxed) {
                return Err(SqlError::interrupted());
            }
            let remaining =
                deadline.map_or(POLL_INTERVAL, |deadline| deadline.saturating_duration_since(now));
            if remaining.is_zero() {
                return Ok(false);
            }
            self.watches.named.wait(version, remaining.min(POLL_INTERVAL));
        }
    }

    /// Evicts the failed holders of all named locks, so that names which are never used again leave no rows.
    pub(super) fn evict_failed_holders(&self, killed: &Arc<AtomicBool>) -> SqlResult<()> {
        let range = named_queues_range();
        let rows = scan_all(&mut *self.begin(ReadFreshness::Local, killed)?, &range, ReadMode::Snapshot)?;
        rows.iter().try_for_each(|(key, _)| self.live_holder(key, killed).map(drop))
    }
}

/// Returns the error of a deadlock among named locks.
pub fn named_lock_deadlock() -> SqlError {
    let text = "Deadlock found when trying to get user-level lock; try rolling back transaction/releasing locks and restarting lock acquisition.";
    SqlError::new(ER_USER_LOCK_DEADLOCK, text)
}
