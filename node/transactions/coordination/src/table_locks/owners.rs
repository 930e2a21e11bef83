//! Maps the owners of metadata locks to connections, so that the locks can be listed.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{MetadataLockKey, MetadataLockManager, MetadataLockMode, MetadataLockSet};
use crate::CoordinationState;

/// Attributes the locks of one owner to a connection until it is dropped.
pub struct LockOwnerRegistration {
    instance: Arc<CoordinationState>,
    owner: u64,
}

impl Drop for LockOwnerRegistration {
    fn drop(&mut self) {
        self.instance.table_locks.state.lock().owner_connections.remove(&self.owner);
    }
}

impl MetadataLockSet {
    /// Identifies the session for [`MetadataLockManager::blocking_connections`].
    pub fn owner(&self) -> u64 {
        self.owner
    }

    /// Attributes the locks of all sets with this set's owner to a connection.
    pub fn register_connection(&self, connection: u64) -> LockOwnerRegistration {
        self.instance.table_locks.state.lock().owner_connections.insert(self.owner, connection);
        LockOwnerRegistration { instance: self.instance.clone(), owner: self.owner }
    }
}

impl MetadataLockManager {
    /// Returns the client connections for whose locks an owner is waiting.
    pub fn blocking_connections(&self, owner: u64) -> BTreeSet<u64> {
        let state = self.state.lock();
        let holders =
            state.waiting.get(&owner).into_iter().flat_map(|it| state.blockers(owner, it.requested[0]));
        let users = state.definition_waiters.get(&owner).into_iter().flat_map(|table| state.held(*table));
        (holders.chain(users.map(|(user, _)| *user)).filter(|other| *other != owner))
            .filter_map(|other| state.owner_connections.get(&other).copied())
            .filter(|connection| *connection != 0)
            .collect()
    }

    /// Returns the key, the mode and the connection of each lock of a session, and whether the lock is granted.
    pub fn list(&self) -> Vec<(MetadataLockKey, MetadataLockMode, u64, bool)> {
        let state = self.state.lock();
        let held = state
            .held
            .iter()
            .flat_map(|(key, holders)| holders.iter().map(|(owner, mode)| (owner, (*key, *mode), true)));
        let waiting = state.waiting.iter().map(|(owner, waiter)| (owner, waiter.requested[0], false));
        held.chain(waiting)
            .filter_map(|(owner, (key, mode), granted)| {
                Some((key, mode, *state.owner_connections.get(owner)?, granted))
            })
            .collect()
    }
}
