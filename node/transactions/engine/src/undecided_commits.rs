//! Keeps the protection of a transaction's locks while its outcome is unknown.
//!
//! After error 3024 a transaction's locks leave the lock tables, but it can still commit.
//! Until it is decided, a session that acquires a lock on this instance therefore waits before using it. That costs
//! unrelated writers nothing, because an instance applies its commits in order.

use std::sync::atomic::{AtomicBool, Ordering};

use node_core::injected_bugs::{InjectedBug, is_injected};
use node_locks::runtime;
use node_locks::{Condvar, Mutex};
use node_store_api::row_store::StoreError;

use super::{Engine, KILL_POLL};

#[derive(Debug)]
pub(super) struct UndecidedCommits {
    exist: AtomicBool,
    mutex: Mutex<()>,
    decided: Condvar,
}

impl UndecidedCommits {
    pub(super) fn new() -> Self {
        Self { exist: AtomicBool::new(false), mutex: Mutex::new(()), decided: Condvar::new() }
    }
}

impl Engine {
    /// Set this before reporting an unknown outcome, and clear it after applying all such transactions.
    pub fn set_has_undecided_commits(&self, exist: bool) {
        let _guard = self.undecided.mutex.lock();
        self.undecided.exist.store(exist, Ordering::SeqCst);
        self.undecided.decided.notify_all();
    }

    /// Call this after acquiring a lock, and before reading what it protects.
    pub fn wait_for_undecided_commits(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        let UndecidedCommits { exist, mutex, decided } = &self.undecided;
        if !exist.load(Ordering::SeqCst) || is_injected(InjectedBug::UndecidedCommitUnlocked) {
            return Ok(());
        }
        let (began, mut guard) = (runtime::now(), mutex.lock());
        while exist.load(Ordering::SeqCst) {
            if killed.load(Ordering::Relaxed) {
                return Err(StoreError::Killed);
            }
            if runtime::elapsed(began) >= self.config.commit_timeout {
                let reason = "no write quorum has decided an earlier commit".to_owned();
                return Err(StoreError::Unavailable { reason });
            }
            guard = decided.wait_for(guard, KILL_POLL).0;
        }
        Ok(())
    }
}
