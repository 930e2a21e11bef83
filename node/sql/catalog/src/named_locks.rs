//! GET_LOCK and its like: locks by name between the sessions of one instance.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use node_locks::{Condvar, Mutex};
use node_sql_types::error::{SqlError, SqlResult};

use crate::context::Kill;

/// How often a waiter looks whether its statement was killed.
const KILL_POLL: Duration = Duration::from_millis(50);
const NAME_MAX: usize = 64;

#[derive(Default)]
struct State {
    /// Who holds each, and how often it was taken.
    held: HashMap<String, (u64, u64)>,
    /// What connections wait for.
    wanted: HashMap<u64, String>,
}

impl State {
    /// Whether the holder of the lock waits, over others perhaps, for one of the connection's.
    fn closes_circle(&self, name: &str, connection: u64) -> bool {
        let mut name = name;
        for _ in 0..=self.wanted.len() {
            let Some((holder, _)) = self.held.get(name) else { return false };
            if *holder == connection {
                return true;
            }
            let Some(next) = self.wanted.get(holder) else { return false };
            name = next;
        }
        false
    }
}

/// The named locks of an instance.
#[derive(Default)]
pub struct NamedLocks {
    state: Mutex<State>,
    released: Condvar,
}

/// Names are the same in any case of letters.
fn checked(name: &str) -> SqlResult<String> {
    if name.is_empty() || name.chars().count() > NAME_MAX {
        return Err(SqlError::new(3057, format!("Incorrect user-level lock name '{name}'.")));
    }
    Ok(name.to_lowercase())
}

impl NamedLocks {
    /// Takes a lock, once more if the connection has it; false: not in time. `None` waits as long as it takes.
    pub fn take(&self, name: &str, connection: u64, wait: Option<Duration>, kill: &Kill) -> SqlResult<bool> {
        let name = checked(name)?;
        let end = wait.and_then(|wait| Instant::now().checked_add(wait));
        let killed = kill.flag();
        let mut state = self.state.lock();
        let result = loop {
            let (holder, count) = state.held.entry(name.clone()).or_insert((connection, 0));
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
            state.wanted.insert(connection, name.clone());
            if state.closes_circle(&name, connection) {
                let text = "Deadlock found when trying to get user-level lock; try rolling back transaction/releasing locks and restarting lock acquisition.";
                break Err(SqlError::new(3058, text));
            }
            let until = end.map_or(now + KILL_POLL, |end| end.min(now + KILL_POLL));
            state = self.released.wait_until(state, until).0;
        };
        state.wanted.remove(&connection);
        result
    }
    /// Gives a lock up that was taken once; `None`: nobody has it, false: somebody else.
    pub fn release(&self, name: &str, connection: u64) -> SqlResult<Option<bool>> {
        let name = checked(name)?;
        let mut state = self.state.lock();
        let Some((holder, count)) = state.held.get_mut(&name) else { return Ok(None) };
        if *holder != connection {
            return Ok(Some(false));
        }
        *count -= 1;
        if *count == 0 {
            state.held.remove(&name);
            self.released.notify_all();
        }
        Ok(Some(true))
    }
    /// Gives all of a connection's up; says how often they were taken.
    pub fn release_all(&self, connection: u64) -> u64 {
        let mut state = self.state.lock();
        let mut count = 0;
        state.held.retain(|_, (holder, times)| {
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
    /// Who has the lock.
    pub fn holder(&self, name: &str) -> SqlResult<Option<u64>> {
        let name = checked(name)?;
        Ok(self.state.lock().held.get(&name).map(|(holder, _)| *holder))
    }
}
