//! User-level locks (GET_LOCK and related functions), shared by the sessions of one instance.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use node_locks::{Condvar, Mutex};
use node_sql_types::error::{SqlError, SqlResult};

use crate::context::KillSignal;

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

/// Validates a lock name and lowercases it, because lock names are case-insensitive.
fn normalize_lock_name(name: &str) -> SqlResult<String> {
    if name.is_empty() || name.chars().count() > MAX_NAME_CHARS {
        return Err(SqlError::new(3057, format!("Incorrect user-level lock name '{name}'.")));
    }
    Ok(name.to_lowercase())
}

impl NamedLocks {
    /// Acquires a lock, recursively if the connection already holds it. Returns false on timeout; a `wait` of
    /// `None` never times out.
    pub fn acquire(
        &self,
        name: &str,
        connection: u64,
        wait: Option<Duration>,
        kill: &KillSignal,
    ) -> SqlResult<bool> {
        let name = normalize_lock_name(name)?;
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
                let text = "Deadlock found when trying to get user-level lock; try rolling back transaction/releasing locks and restarting lock acquisition.";
                break Err(SqlError::new(3058, text));
            }
            let until = end.map_or(now + KILL_POLL_INTERVAL, |end| end.min(now + KILL_POLL_INTERVAL));
            state = self.released.wait_until(state, until).0;
        };
        state.waiters.remove(&connection);
        result
    }
    /// Releases one acquisition of a lock. Returns `None` if the lock is free, and false if another
    /// connection holds it.
    pub fn release(&self, name: &str, connection: u64) -> SqlResult<Option<bool>> {
        let name = normalize_lock_name(name)?;
        let mut state = self.state.lock();
        let Some((holder, count)) = state.holders.get_mut(&name) else { return Ok(None) };
        if *holder != connection {
            return Ok(Some(false));
        }
        *count -= 1;
        if *count == 0 {
            state.holders.remove(&name);
            self.released.notify_all();
        }
        Ok(Some(true))
    }
    /// Releases all of a connection's locks and returns the number of acquisitions released.
    pub fn release_all(&self, connection: u64) -> u64 {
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
    pub fn holder(&self, name: &str) -> SqlResult<Option<u64>> {
        let name = normalize_lock_name(name)?;
        Ok(self.state.lock().holders.get(&name).map(|(holder, _)| *holder))
    }
}
