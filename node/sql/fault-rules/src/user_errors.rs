//! Counts each user's errors, and measures how long the user takes to commit again.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use node_error_codes::{ER_QUERY_INTERRUPTED, ER_UNKNOWN_ERROR};
use node_locks::Mutex;

const USERS_MAX: usize = 1_000;
/// A program chooses the code of a SIGNAL, so the number of codes needs a limit.
const CODES_MAX: usize = 50;

#[derive(Clone, Debug, Default)]
pub struct UserErrors {
    pub counts: BTreeMap<u16, u64>,
    /// The time from the start of the last interruption to the next commit.
    pub last_recovery: Option<Duration>,
    pub interrupted_since: Option<Instant>,
}

#[derive(Default)]
struct State {
    users: BTreeMap<String, UserErrors>,
    promoted_at: Option<Instant>,
}

impl State {
    fn user(&mut self, name: &str) -> Option<&mut UserErrors> {
        let new = UserErrors { interrupted_since: self.promoted_at, ..UserErrors::default() };
        (self.users.len() < USERS_MAX || self.users.contains_key(name))
            .then(|| self.users.entry(name.to_owned()).or_insert(new))
    }
}

#[derive(Default)]
pub struct UserErrorStats {
    state: Mutex<State>,
    interruptions: AtomicU64,
}

impl UserErrorStats {
    /// A session needs to report a commit only after this count has changed.
    pub fn interruptions(&self) -> u64 {
        self.interruptions.load(Ordering::Acquire)
    }

    pub fn record_error(&self, user: &str, code: u16) {
        let mut state = self.state.lock();
        let Some(errors) = state.user(user) else { return };
        if errors.counts.len() < CODES_MAX || errors.counts.contains_key(&code) {
            *errors.counts.entry(code).or_default() += 1;
        }
        // A zero-downtime restart reports error 1105. A statement that a user has killed needs no recovery.
        if code == ER_UNKNOWN_ERROR || node_error_codes::is_transient(code) && code != ER_QUERY_INTERRUPTED {
            errors.interrupted_since.get_or_insert_with(Instant::now);
            self.interruptions.fetch_add(1, Ordering::Release);
        }
    }

    /// Call this when the instance replaces another writer.
    pub fn record_promotion(&self) {
        let (mut state, now) = (self.state.lock(), Some(Instant::now()));
        state.promoted_at = now;
        state.users.values_mut().for_each(|errors| errors.interrupted_since = now);
        self.interruptions.fetch_add(1, Ordering::Release);
    }

    pub fn record_commit(&self, user: &str) {
        if let Some(errors) = self.state.lock().user(user)
            && let Some(since) = errors.interrupted_since.take()
        {
            errors.last_recovery = Some(since.elapsed());
        }
    }

    pub fn list(&self) -> BTreeMap<String, UserErrors> {
        self.state.lock().users.clone()
    }
}
