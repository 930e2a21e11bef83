//! User-level locks (GET_LOCK and related functions).
//!
//! In single-master mode, the sessions of one instance share the locks. In multi-master mode, the locks hold
//! across instances ([`node_coordination::cluster_locks`]).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_coordination::cluster_locks::{SessionClusterLocks, named_lock_deadlock};
use node_coordination::lock_listing::{ListedLock, LockedObject};
use node_coordination::table_locks::MetadataLockMode;
use node_error_codes::ER_USER_LOCK_WRONG_NAME;
use node_locks::{Condvar, Mutex};
use node_sql_types::error::{SqlError, SqlResult};

use crate::context::{KillSignal, SessionContext};

/// How often a waiting session checks whether its statement was killed.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_NAME_CHARS: usize = 64;

#[derive(Default)]
struct NamedLockState {
    /// The owning connection ID and recursion count of each lock.
    holders: HashMap<String, (u64, u64)>,
    /// The lock that each blocked connection is waiting for.
    waiters: HashMap<u64, String>,
}

impl NamedLockState {
    /// Returns whether the lock's holder is waiting, directly or transitively, for a lock that `connection`
    /// holds.
    fn would_deadlock(&self, name: &str, connection: u64) -> bool {
        let mut name = name;
        for _ in 0..=self.waiters.len() {
            let Some((holder, _)) = self.holders.get(name) else { return false };
            if *holder == connection {
                return true;
            }
            let Some(next) = self.waiters.get(holder) else { return false };
            name = next;
        }
        false
    }
}

/// The named locks of an instance.
#[derive(Default)]
pub struct NamedLocks {
    state: Mutex<NamedLockState>,
    released: Condvar,
}

/// What one attempt of a statement has done to the session's named locks.
#[derive(Clone, Debug, Default)]
pub struct NamedLockChanges {
    /// The acquisitions that it has not released again.
    acquired: Vec<String>,
    has_released_earlier_lock: bool,
}

/// Validates a lock name and lowercases it, because lock names are case-insensitive.
fn normalize_lock_name(name: &str) -> SqlResult<String> {
    if name.is_empty() || name.chars().count() > MAX_NAME_CHARS {
        return Err(SqlError::new(
            ER_USER_LOCK_WRONG_NAME,
            format!("Incorrect user-level lock name '{name}'."),
        ));
    }
    Ok(name.to_lowercase())
}

impl SessionContext {
    fn named_lock_owner(&self) -> (u64, Arc<KillSignal>, Arc<SessionClusterLocks>) {
        let session = self.session.lock();
        (session.connection_id, session.kill.clone(), session.cluster_locks.clone())
    }
    /// Implements GET_LOCK. Returns false on timeout; a `wait` of `None` never times out.
    pub fn acquire_named_lock(&self, name: &str, wait: Option<Duration>) -> SqlResult<bool> {
        let (name, (connection, kill, own)) = (normalize_lock_name(name)?, self.named_lock_owner());
        let is_acquired = match self.instance.coordination.cluster_locks.get() {
            Some(cluster) => cluster.acquire_named(&name, (&own, connection), wait, &kill.flag())?,
            None => {
                let locks = &self.instance.named_locks;
                let is_acquired = locks.acquire(name.clone(), connection, wait, &kill)?;
                if is_acquired {
                    let decided = self.instance.host.wait_for_undecided_commits(&kill.flag());
                    decided.inspect_err(|_| _ = locks.release(&name, connection))?;
                }
                is_acquired
            }
        };
        if let (true, Some(changes)) = (is_acquired, &mut self.session.lock().statement.named_lock_changes) {
            changes.acquired.push(name);
        }
        Ok(is_acquired)
    }
    /// Implements RELEASE_LOCK. Returns `None` if the lock is free, and false if another session holds it.
    pub fn release_named_lock(&self, name: &str) -> SqlResult<Option<bool>> {
        let (name, (connection, kill, own)) = (normalize_lock_name(name)?, self.named_lock_owner());
        let released = match self.instance.coordination.cluster_locks.get() {
            Some(cluster) => cluster.release_named(&name, &own, &kill.flag())?,
            None => self.instance.named_locks.release(&name, connection),
        };
        if let (Some(true), Some(changes)) = (released, &mut self.session.lock().statement.named_lock_changes)
        {
            match changes.acquired.iter().rposition(|acquired| *acquired == name) {
                Some(position) => drop(changes.acquired.swap_remove(position)),
                None => changes.has_released_earlier_lock = true,
            }
        }
        Ok(released)
    }
    /// Implements RELEASE_ALL_LOCKS. Returns the number of acquisitions released.
    pub fn release_all_named_locks(&self) -> u64 {
        let (connection, _, own) = self.named_lock_owner();
        let count = own.release_all_named() + self.instance.named_locks.release_all(connection);
        if let Some(changes) = &mut self.session.lock().statement.named_lock_changes {
            changes.has_released_earlier_lock |= count > std::mem::take(&mut changes.acquired).len() as u64;
        }
        count
    }
    /// Releases the locks that a failed attempt of a statement has acquired. Returns false if the attempt cannot be
    /// undone, because another session may have taken a lock that it has released.
    pub fn undo_named_lock_changes(&self) -> bool {
        let changes = self.session.lock().statement.named_lock_changes.clone().unwrap_or_default();
        !changes.has_released_earlier_lock
            && changes.acquired.iter().all(|name| matches!(self.release_named_lock(name), Ok(Some(true))))
    }
    /// Implements IS_USED_LOCK. Returns the ID of the connection that holds the lock.
    pub fn named_lock_holder(&self, name: &str) -> SqlResult<Option<u64>> {
        let (name, (_, kill, _)) = (normalize_lock_name(name)?, self.named_lock_owner());
        match self.instance.coordination.cluster_locks.get() {
            Some(cluster) => cluster.named_holder(&name, &kill.flag()),
            None => Ok(self.instance.named_locks.holder(&name)),
        }
    }
}

impl NamedLocks {
    /// Returns whether a session holds a named lock, on this instance or across the cluster.
    pub fn is_holder(&self, connection: u64, in_cluster: &SessionClusterLocks) -> bool {
        in_cluster.has_named() || self.state.lock().holders.values().any(|(holder, _)| *holder == connection)
    }
    /// Returns the holder and the waiters of each lock.
    pub(super) fn list(&self) -> Vec<ListedLock> {
        let state = self.state.lock();
        let holders = state.holders.iter().map(|(name, (connection, _))| (name, *connection, true));
        let waiters = state.waiters.iter().map(|(connection, name)| (name, *connection, false));
        let listed = |(name, connection, granted): (&String, u64, bool)| ListedLock {
            object: LockedObject::Named(name.clone()),
            mode: MetadataLockMode::Exclusive,
            connection,
            granted,
        };
        holders.chain(waiters).map(listed).collect()
    }
    /// Acquires a lock, recursively if the connection already holds it. Returns false on timeout; a `wait` of
    /// `None` never times out.
    fn acquire(
        &self,
        name: String,
        connection: u64,
        wait: Option<Duration>,
        kill: &KillSignal,
    ) -> SqlResult<bool> {
        let end = wait.and_then(|wait| Instant::now().checked_add(wait));
        let killed = kill.flag();
        let mut state = self.state.lock();
        let result = loop {
            let (holder, count) = state.holders.entry(name.clone()).or_insert((connection, 0));
            if *holder == connection {
                *count += 1;
                break Ok(true);
            }
            let now = Instant::now();
            if end.is_some_and(|end| now >= end) {
                break Ok(false);
            }
            if killed.load(std::sync::atomic::Ordering::Relaxed) {
                break Err(SqlError::interrupted());
            }
            state.waiters.insert(connection, name.clone());
            if state.would_deadlock(&name, connection) {
                break Err(named_lock_deadlock());
            }
            let until = end.map_or(now + KILL_POLL_INTERVAL, |end| end.min(now + KILL_POLL_INTERVAL));
            state = self.released.wait_until(state, until).0;
        };
        state.waiters.remove(&connection);
        result
    }
    /// Releases one acquisition of a lock. Returns `None` if the lock is free, and false if another
    /// connection holds it.
    fn release(&self, name: &str, connection: u64) -> Option<bool> {
        let mut state = self.state.lock();
        let (holder, count) = state.holders.get_mut(name)?;
        if *holder != connection {
            return Some(false);
        }
        *count -= 1;
        if *count == 0 {
            state.holders.remove(name);
            self.released.notify_all();
        }
        Some(true)
    }
    /// Releases all of a connection's locks and returns the number of acquisitions released.
    fn release_all(&self, connection: u64) -> u64 {
        let mut state = self.state.lock();
        let mut count = 0;
        state.holders.retain(|_, (holder, times)| {
            if *holder == connection {
                count += *times;
            }
            *holder != connection
        });
        if count > 0 {
            self.released.notify_all();
        }
        count
    }
    /// Returns the ID of the connection that holds the lock.
    fn holder(&self, name: &str) -> Option<u64> {
        self.state.lock().holders.get(name).map(|(holder, _)| *holder)
    }
}
