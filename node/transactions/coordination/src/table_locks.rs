//! MySQL's metadata locks, for the sessions of one instance.
//!
//! A transaction locks the tables that it reads or writes until it ends; LOCK TABLES holds its locks until
//! they are released. A session waits for one lock at a time and acquires multiple locks in name order. A
//! deadlock aborts one waiter with error 1213, preferring DML statements as victims over LOCK TABLES and DDL.
//!
//! DDL has priority even over statements that have waited longer, because tools that swap tables rely on
//! that.

mod owners;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use foldhash::{HashMap, HashSet};
use node_locks::runtime;
use node_locks::{Condvar, Mutex};
use node_sql_types::error::{SqlError, SqlResult};
use smallvec::SmallVec;

use crate::{CoordinationState, LockingSession};

pub use self::owners::LockOwnerRegistration;

const TABLE_WAIT_STATE: &str = "Waiting for table metadata lock";
/// How often a waiting session checks whether its statement was killed.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Identifies a metadata lock by a hash of the table name. Tables whose hashes collide share a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MetadataLockKey(u64);

impl MetadataLockKey {
    /// Held by every statement that modifies rows. FLUSH TABLES WITH READ LOCK conflicts with it.
    pub const GLOBAL_WRITE: MetadataLockKey = MetadataLockKey(0);
    /// Held by every DDL statement. LOCK INSTANCE FOR BACKUP conflicts with it.
    pub const GLOBAL_DDL: MetadataLockKey = MetadataLockKey(1);

    pub fn table(database: &str, table: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        (database, table).hash(&mut hasher);
        Self(hasher.finish().max(2))
    }
}

/// The mode in which a metadata lock is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetadataLockMode {
    Read,
    /// Modifying rows or locking them for update.
    Write,
    /// Held by ALTER TABLE once no transaction still uses the old table definition. With
    /// `borealis_row_locks = CLUSTER`, DDL also holds it on the tables that are related by a foreign key.
    Alter,
    /// LOCK TABLES … READ, which blocks all writes.
    ReadOnly,
    /// LOCK TABLES … WRITE.
    NoReadWrite,
    /// Held while a table definition is changed.
    Exclusive,
}

impl MetadataLockMode {
    fn is_compatible_with(self, other: MetadataLockMode) -> bool {
        use MetadataLockMode::{Alter, Read, ReadOnly, Write};
        matches!(
            (self, other),
            (Read, Read | Write | ReadOnly | Alter)
                | (Write | ReadOnly | Alter, Read)
                | (Write, Write)
                | (ReadOnly, ReadOnly)
        )
    }
    fn covers(self, requested: MetadataLockMode) -> bool {
        self == requested
            || self == MetadataLockMode::Exclusive
            || requested == MetadataLockMode::Read
            || self == MetadataLockMode::NoReadWrite && requested < MetadataLockMode::NoReadWrite
    }
    /// Returns whether a request in this mode must queue behind a waiting request.
    fn yields_to(self, waiting: MetadataLockMode, key: MetadataLockKey) -> bool {
        match waiting {
            MetadataLockMode::Exclusive => self != MetadataLockMode::Exclusive,
            MetadataLockMode::NoReadWrite => {
                matches!(self, MetadataLockMode::Read | MetadataLockMode::Write | MetadataLockMode::ReadOnly)
            }
            MetadataLockMode::Write => self == MetadataLockMode::ReadOnly,
            // On the two global locks, new writes queue behind a waiting read-only lock request, which they
            // would otherwise starve.
            MetadataLockMode::ReadOnly => self == MetadataLockMode::Write && key < MetadataLockKey(2),
            MetadataLockMode::Alter => self == MetadataLockMode::Write,
            MetadataLockMode::Read => false,
        }
    }
}

/// Lock keys with their requested modes.
type MetadataLockRequests = SmallVec<(MetadataLockKey, MetadataLockMode), 2>;

/// The conditions that end a wait for a metadata lock, and the connection that the wait is reported for.
#[derive(Clone)]
pub struct LockWaitLimits {
    pub deadline: Instant,
    pub killed: Arc<AtomicBool>,
    pub connection: u64,
}

struct MetadataLockWaiter {
    /// The locks that the waiting session has yet to acquire, in order. It is currently blocked on the first.
    requested: MetadataLockRequests,
    /// The waiting session's connection ID.
    connection: u64,
    /// Chosen as a deadlock victim; the wait fails with error 1213.
    is_victim: bool,
}

/// Gives the schema changes in the cluster's lock queue priority over writes, before they ask for their locks here.
#[derive(Default)]
pub(crate) struct Reservations {
    /// The version of the queue.
    pub(crate) version: u64,
    pub(crate) tables: Vec<MetadataLockKey>,
    /// The locks that any queued request needs. Holding back their owners would cause a deadlock.
    pub(crate) needed: Vec<MetadataLockKey>,
}

#[derive(Default)]
struct MetadataLockState {
    reservations: Reservations,
    held: HashMap<MetadataLockKey, SmallVec<(u64, MetadataLockMode), 2>>,
    waiting: HashMap<u64, MetadataLockWaiter>,
    /// Connections waiting for a schema change to finish, possibly one on another instance.
    ddl_waiters: Vec<u64>,
    /// The lock owners that act for a cluster-wide table lock request which is not granted yet.
    pending_in_cluster: HashSet<u64>,
    /// The schema changes that wait for the row lock on a table's stored definition, with that table.
    definition_waiters: HashMap<u64, MetadataLockKey>,
    /// The connection ID of each lock owner that is a session.
    owner_connections: HashMap<u64, u64>,
}

impl MetadataLockState {
    fn held(&self, key: MetadataLockKey) -> &[(u64, MetadataLockMode)] {
        self.held.get(&key).map_or(&[], |held| held)
    }
    fn is_reserved(&self, owner: u64, (key, mode): (MetadataLockKey, MetadataLockMode)) -> bool {
        let Reservations { tables, needed, .. } = &self.reservations;
        mode == MetadataLockMode::Write
            && tables.contains(&key)
            && !needed.iter().flat_map(|key| self.held(*key)).any(|(holder, _)| *holder == owner)
    }
    /// Returns the other owners that hold the lock in an incompatible mode.
    fn conflicting_holders(
        &self,
        owner: u64,
        (key, requested): (MetadataLockKey, MetadataLockMode),
    ) -> impl Iterator<Item = u64> {
        let others = self.held(key).iter().filter(move |(holder, _)| *holder != owner);
        others.filter(move |(_, held)| !requested.is_compatible_with(*held)).map(|(holder, _)| *holder)
    }
    /// Returns whether a waiting session must get the lock on `key` before a new request does. This also
    /// applies if the waiter has not reached `key` yet, but the lock that it was blocked on has just been
    /// released.
    fn has_priority(
        &self,
        waiter: u64,
        waiting_request: &MetadataLockWaiter,
        (key, requested): (MetadataLockKey, MetadataLockMode),
    ) -> bool {
        let at = waiting_request
            .requested
            .iter()
            .position(|(other, mode)| *other == key && requested.yields_to(*mode, key));
        at.is_some_and(|at| {
            at == 0 || self.conflicting_holders(waiter, waiting_request.requested[0]).next().is_none()
        })
    }
    /// Returns the lock owners (sessions) that block this lock request of `owner`.
    fn blockers(&self, owner: u64, (key, requested): (MetadataLockKey, MetadataLockMode)) -> Vec<u64> {
        if self.held(key).iter().any(|(holder, held)| *holder == owner && held.covers(requested)) {
            return Vec::new();
        }
        let others = self.waiting.iter().filter(|(waiter, _)| **waiter != owner);
        let first = others.filter(|(waiter, waiting_request)| {
            self.has_priority(**waiter, waiting_request, (key, requested))
                && !self.is_reserved(**waiter, waiting_request.requested[0])
        });
        self.conflicting_holders(owner, (key, requested)).chain(first.map(|(waiter, _)| *waiter)).collect()
    }
    fn release(&mut self, owner: u64, held: &[(MetadataLockKey, MetadataLockMode)]) {
        for (key, mode) in held {
            let Some(holders) = self.held.get_mut(key) else { continue };
            if let Some(at) = holders.iter().position(|holder| *holder == (owner, *mode)) {
                holders.swap_remove(at);
            }
            if holders.is_empty() {
                self.held.remove(key);
            }
        }
    }
    /// Returns a wait cycle that includes `owner`, or an empty list if there is none.
    fn find_deadlock(&self, owner: u64) -> Vec<u64> {
        let (mut visited, mut path) = (HashSet::default(), Vec::new());
        if self.find_wait_path(owner, owner, &mut visited, &mut path) { path } else { Vec::new() }
    }
    fn find_wait_path(&self, from: u64, to: u64, visited: &mut HashSet<u64>, path: &mut Vec<u64>) -> bool {
        if let Some(table) = self.definition_waiters.get(&from) {
            // A transaction locks a table's definition only while it has a metadata lock on that table.
            let mut users = self
                .held(*table)
                .iter()
                .filter(|(user, mode)| *user != from && *mode <= MetadataLockMode::Write);
            return users.any(|(next, _)| {
                *next == to || (visited.insert(*next) && self.find_wait_path(*next, to, visited, path))
            });
        }
        if !self.waiting.contains_key(&from) && self.pending_in_cluster.contains(&from) {
            // The request waits on another instance, possibly for a session that another pending request
            // blocks there. Assuming that it does finds deadlocks that span instances.
            let mut others = self.pending_in_cluster.iter().filter(|other| self.waiting.contains_key(other));
            return others.any(|next| {
                *next == to || (visited.insert(*next) && self.find_wait_path(*next, to, visited, path))
            });
        }
        let Some(waiter) = self.waiting.get(&from).filter(|waiter| !waiter.is_victim) else { return false };
        path.push(from);
        for next in self.blockers(from, waiter.requested[0]) {
            if next == to || (visited.insert(next) && self.find_wait_path(next, to, visited, path)) {
                return true;
            }
        }
        path.pop();
        false
    }
}

/// The metadata locks of one instance.
#[derive(Default)]
pub struct MetadataLockManager {
    state: Mutex<MetadataLockState>,
    changed: Condvar,
    next_owner_id: AtomicU64,
}

impl MetadataLockManager {
    /// Returns the process list state of each waiting session, by connection ID.
    pub fn wait_states(&self) -> HashMap<u64, &'static str> {
        let state = self.state.lock();
        let wait_state = |waiter: &MetadataLockWaiter| match waiter.requested[0].0 {
            MetadataLockKey::GLOBAL_WRITE => "Waiting for global read lock",
            MetadataLockKey::GLOBAL_DDL => "Waiting for backup lock",
            _ => TABLE_WAIT_STATE,
        };
        let ddl_waiters = state.ddl_waiters.iter().map(|connection| (*connection, TABLE_WAIT_STATE));
        state
            .waiting
            .values()
            .map(|waiter| (waiter.connection, wait_state(waiter)))
            .chain(ddl_waiters)
            .collect()
    }
    /// Reports a session in [`MetadataLockManager::wait_states`] as waiting for a schema change, until the
    /// guard is dropped.
    pub fn register_ddl_wait(&self, connection: u64) -> DdlWaitGuard<'_> {
        self.state.lock().ddl_waiters.push(connection);
        DdlWaitGuard { locks: self, connection }
    }

    pub(crate) fn reserve(&self, reservations: Reservations) {
        let mut state = self.state.lock();
        if reservations.version >= state.reservations.version
            && !std::mem::replace(&mut state.reservations, reservations).tables.is_empty()
        {
            self.changed.notify_all();
        }
    }

    /// Acquires the requested metadata locks in order. On error, none of them is held.
    fn acquire(
        &self,
        owner: u64,
        all: &[(MetadataLockKey, MetadataLockMode)],
        limits: &dyn Fn() -> LockWaitLimits,
    ) -> SqlResult<()> {
        let mut state = self.state.lock();
        let mut wait_context = None;
        let mut taken = 0;
        loop {
            let is_victim = state.waiting.remove(&owner).is_some_and(|waiter| waiter.is_victim);
            while !is_victim
                && taken < all.len()
                && state.blockers(owner, all[taken]).is_empty()
                && !state.is_reserved(owner, all[taken])
            {
                let (key, mode) = all[taken];
                state.held.entry(key).or_default().push((owner, mode));
                taken += 1;
            }
            if taken == all.len() {
                return Ok(());
            }
            let now = runtime::now();
            let limits = wait_context.get_or_insert_with(limits);
            let (end, killed, connection) =
                (limits.deadline, limits.killed.load(Ordering::Relaxed), limits.connection);
            let failed = match (is_victim, killed) {
                (true, _) => Some(SqlError::deadlock()),
                (_, true) => Some(SqlError::interrupted()),
                _ => (now >= end).then(SqlError::lock_timeout),
            };
            if let Some(error) = failed {
                state.release(owner, &all[..taken]);
                // Wake requests that were queued behind this one.
                self.changed.notify_all();
                return Err(error);
            }
            let requested = MetadataLockRequests::from(&all[taken..]);
            state.waiting.insert(owner, MetadataLockWaiter { requested, connection, is_victim: false });
            let cycle = state.find_deadlock(owner);
            if !cycle.is_empty() {
                let is_dml = |one: &&u64| {
                    let requested = state.waiting.get(one).map(|it| it.requested[0].1);
                    matches!(requested, Some(MetadataLockMode::Read | MetadataLockMode::Write))
                };
                let victim = *cycle.iter().find(is_dml).unwrap_or(&owner);
                if let Some(waiter) = state.waiting.get_mut(&victim) {
                    waiter.is_victim = true;
                }
                self.changed.notify_all();
                if victim == owner {
                    continue;
                }
            }
            state = self.changed.wait_until(state, end.min(now + KILL_POLL_INTERVAL)).0;
        }
    }

    fn release(&self, owner: u64, held: &[(MetadataLockKey, MetadataLockMode)]) {
        if held.is_empty() {
            return;
        }
        let mut state = self.state.lock();
        state.release(owner, held);
        if !state.waiting.is_empty() {
            self.changed.notify_all();
        }
    }
}

/// Reports a session as waiting for a schema change until it is dropped. Created by
/// [`MetadataLockManager::register_ddl_wait`].
pub struct DdlWaitGuard<'a> {
    locks: &'a MetadataLockManager,
    connection: u64,
}

impl Drop for DdlWaitGuard<'_> {
    fn drop(&mut self) {
        let ddl_waiters = &mut self.locks.state.lock().ddl_waiters;
        if let Some(at) = ddl_waiters.iter().position(|connection| *connection == self.connection) {
            ddl_waiters.swap_remove(at);
        }
    }
}

/// Created by [`MetadataLockSet::mark_pending_in_cluster`].
pub(crate) struct PendingInClusterGuard {
    instance: Arc<CoordinationState>,
    owner: u64,
}

impl Drop for PendingInClusterGuard {
    fn drop(&mut self) {
        self.instance.table_locks.state.lock().pending_in_cluster.remove(&self.owner);
    }
}

/// Created by [`MetadataLockSet::register_definition_wait`].
pub struct DefinitionWaitGuard {
    instance: Arc<CoordinationState>,
    owner: u64,
}

impl Drop for DefinitionWaitGuard {
    fn drop(&mut self) {
        self.instance.table_locks.state.lock().definition_waiters.remove(&self.owner);
    }
}

/// A group of metadata locks that a session holds for one purpose. Dropping it releases them.
pub struct MetadataLockSet {
    instance: Arc<CoordinationState>,
    owner: u64,
    held: SmallVec<(MetadataLockKey, MetadataLockMode), 4>,
}

impl MetadataLockSet {
    pub fn new(instance: Arc<CoordinationState>) -> Self {
        let owner = instance.table_locks.next_owner_id.fetch_add(1, Ordering::Relaxed);
        Self { instance, owner, held: SmallVec::new() }
    }
    /// Creates an empty lock set with the same owner as this one, so that the session never blocks on its own
    /// locks.
    pub fn new_with_same_owner(&self) -> Self {
        Self { instance: self.instance.clone(), owner: self.owner, held: SmallVec::new() }
    }
    fn holds_lock(&self, key: MetadataLockKey, requested: MetadataLockMode) -> bool {
        self.held.iter().any(|(held, mode)| *held == key && mode.covers(requested))
    }
    /// Acquires a lock unless this set already covers it.
    ///
    /// # Errors
    ///
    /// Error 1205 after `lock_wait_timeout`, 1213 on deadlock, 1317 if the statement is killed.
    pub fn acquire(
        &mut self,
        key: MetadataLockKey,
        requested: MetadataLockMode,
        session: &dyn LockingSession,
    ) -> SqlResult<()> {
        if !self.holds_lock(key, requested) {
            self.instance.table_locks.acquire(self.owner, &[(key, requested)], &|| session.wait_limits())?;
            self.held.push((key, requested));
        }
        Ok(())
    }
    /// Acquires all the locks in order, or none of them.
    pub fn acquire_all(
        &mut self,
        all: &[(MetadataLockKey, MetadataLockMode)],
        session: &dyn LockingSession,
    ) -> SqlResult<()> {
        self.instance.table_locks.acquire(self.owner, all, &|| session.wait_limits())?;
        self.held.extend(all);
        Ok(())
    }
    /// Like [`MetadataLockSet::acquire_all`], with explicit limits for the wait.
    pub(crate) fn acquire_all_within(
        &mut self,
        all: &[(MetadataLockKey, MetadataLockMode)],
        limits: &LockWaitLimits,
    ) -> SqlResult<()> {
        self.instance.table_locks.acquire(self.owner, all, &|| limits.clone())?;
        self.held.extend(all);
        Ok(())
    }
    /// Returns whether any lock set of this owner holds a lock that is incompatible with one of `locks`.
    pub(crate) fn owner_conflicts_with(&self, locks: &[(MetadataLockKey, MetadataLockMode)]) -> bool {
        let state = self.instance.table_locks.state.lock();
        locks.iter().any(|(key, mode)| {
            state
                .held(*key)
                .iter()
                .any(|(holder, held)| *holder == self.owner && !mode.is_compatible_with(*held))
        })
    }
    /// Reports to deadlock detection that this owner also waits on other instances, until the guard is dropped.
    pub(crate) fn mark_pending_in_cluster(&self) -> PendingInClusterGuard {
        self.instance.table_locks.state.lock().pending_in_cluster.insert(self.owner);
        PendingInClusterGuard { instance: self.instance.clone(), owner: self.owner }
    }
    /// Reports to deadlock detection that this owner waits for the transactions that have locked a table's stored
    /// definition, until the guard is dropped.
    pub fn register_definition_wait(&self, table: MetadataLockKey) -> DefinitionWaitGuard {
        self.instance.table_locks.state.lock().definition_waiters.insert(self.owner, table);
        self.instance.table_locks.changed.notify_all();
        DefinitionWaitGuard { instance: self.instance.clone(), owner: self.owner }
    }
    /// Releases this set's locks on one key.
    pub fn release_key(&mut self, key: MetadataLockKey) {
        type MetadataLockList = SmallVec<(MetadataLockKey, MetadataLockMode), 4>;
        let all = std::mem::take(&mut self.held);
        let (released, held): (MetadataLockList, MetadataLockList) =
            all.into_iter().partition(|(held, _)| *held == key);
        self.held = held;
        self.instance.table_locks.release(self.owner, &released);
    }
    /// Changes held locks to a weaker mode, without waiting.
    pub fn downgrade(&mut self, from: MetadataLockMode, to: MetadataLockMode) {
        for held in self.held.iter_mut().filter(|held| held.1 == from) {
            let mut state = self.instance.table_locks.state.lock();
            let holders = state.held.get_mut(&held.0);
            let own = holders.and_then(|all| all.iter_mut().find(|holder| **holder == (self.owner, from)));
            if let Some(own) = own {
                own.1 = to;
            }
            held.1 = to;
            self.instance.table_locks.changed.notify_all();
        }
    }
    pub fn release_all(&mut self) {
        self.release_after(0);
    }
    pub fn count(&self) -> usize {
        self.held.len()
    }
    /// Releases all locks except the first `count` that were acquired.
    pub fn release_after(&mut self, count: usize) {
        self.instance.table_locks.release(self.owner, self.held.get(count..).unwrap_or_default());
        self.held.truncate(count);
    }
}

impl Drop for MetadataLockSet {
    fn drop(&mut self) {
        self.release_all();
    }
}
