//! The background thread that does an instance's share of the work for cluster locks.
//!
//! The agent registers the instance, mirrors the table locks of other instances, and evicts failed holders of
//! table locks. It also closes the connections whose locks were revoked, retries failed releases, and
//! executes the KILL statements of other instances.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_locks::Oneshot;
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::lock_rows::{fence_key, table_queue_key};
use node_store_api::row_store::{Key, ReadFreshness, ReadMode};

use super::queue::LockRequest;
use super::rows::{FenceRow, read_row};
use super::tables::TableLockState;
use super::{ClusterLocks, InstanceHealth, KillOutcome, KillRequest};
use crate::CoordinationState;
use crate::table_locks::{LockWaitLimits, MetadataLockSet};

/// How often the agent checks for failed instances and retries failed work.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long one attempt to take a mirror's metadata locks lasts. A mirror retries until its request is gone.
const MIRROR_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Runs an instance's agent until it is dropped.
pub struct ClusterLockAgent {
    stop: Arc<AtomicBool>,
}

impl ClusterLockAgent {
    /// Starts the agent. It calls `log_error` with the first error of each series of failed attempts.
    ///
    /// # Errors
    ///
    /// Fails if the thread cannot be spawned.
    pub fn start(
        locks: Arc<ClusterLocks>,
        instance: Arc<CoordinationState>,
        execute_kill: impl Fn(&KillRequest) -> KillOutcome + Send + 'static,
        log_error: fn(&SqlError),
    ) -> io::Result<Self> {
        let stop = Arc::new(AtomicBool::new(false));
        let mut agent = AgentLoop {
            locks,
            instance,
            stop: stop.clone(),
            mirrors: HashMap::new(),
            execute_kill: Box::new(execute_kill),
            kill_outcomes: HashMap::new(),
            has_swept: false,
        };
        let work = move || {
            let mut is_failing = false;
            while !agent.stop.load(Ordering::Relaxed) {
                let version = agent.locks.watches.tables.version();
                let result = if agent.locks.store.is_writable() { agent.run_once() } else { Ok(()) };
                if let (Err(error), false) = (&result, is_failing) {
                    log_error(error);
                }
                is_failing = result.is_err();
                agent.locks.watches.tables.wait(version, CHECK_INTERVAL);
            }
        };
        // The thread is not joined, because a commit without a quorum would delay the instance's shutdown.
        runtime::spawn("cluster-locks", work)?;
        Ok(Self { stop })
    }
}

impl Drop for ClusterLockAgent {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// A thread that holds metadata locks for another instance's request, until this value is dropped.
struct TableLockMirror {
    cancelled: Arc<AtomicBool>,
    /// Receives true when the request is granted, and false when it is gone.
    granted: Arc<Oneshot<bool>>,
}

impl Drop for TableLockMirror {
    fn drop(&mut self) {
        self.cancelled.store(true, Ordering::Relaxed);
        self.granted.send(false);
    }
}

struct AgentLoop {
    locks: Arc<ClusterLocks>,
    instance: Arc<CoordinationState>,
    stop: Arc<AtomicBool>,
    /// The mirrors, by request ID.
    mirrors: HashMap<u64, TableLockMirror>,
    execute_kill: Box<dyn Fn(&KillRequest) -> KillOutcome + Send>,
    /// The outcomes of the executed KILL requests whose rows still exist.
    kill_outcomes: HashMap<Key, KillOutcome>,
    /// Whether the named locks that failed processes left behind have been removed since this process started.
    has_swept: bool,
}

impl AgentLoop {
    fn run_once(&mut self) -> SqlResult<()> {
        let state = self.locks.table_lock_state(&self.stop)?;
        self.instance.table_locks.reserve(state.reservations());
        self.update_mirrors(&state)?;
        let has_fence_row = self.close_revoked_sessions()?;
        let locks = &self.locks;
        locks.execute_kill_requests(&*self.execute_kill, &mut self.kill_outcomes, &self.stop)?;

        let is_current = state.participant(locks.process).is_some_and(|participant| {
            let mirrored = locks.mirrored_requests.lock();
            let mut pending = state.queue.requests.iter().filter(|request| mirrored.contains(&request.id));
            pending.all(|request| participant.acknowledged.contains(&request.id))
        });
        let abandoned = locks.abandoned_requests.lock().clone();
        if !is_current || !has_fence_row || !abandoned.is_empty() {
            // An instance's commits are applied in order. After this commit, an abandoned request whose
            // outcome was unknown is therefore either visible or aborted.
            locks.register(&self.stop)?;
        }
        for (key, id) in abandoned {
            locks.remove_requests(&key, |request| request.id == id)?;
            locks.abandoned_requests.lock().retain(|(_, other)| *other != id);
        }
        locks.is_release_failing.store(false, Ordering::Relaxed);
        for request in &state.queue.requests {
            let mut txn = locks.begin(ReadFreshness::Local, &self.stop)?;
            if locks.request_health(&mut *txn, request)? >= InstanceHealth::Failed {
                return locks.evict(&table_queue_key(), request, &self.stop);
            }
        }
        if !self.has_swept {
            locks.evict_failed_holders(&self.stop)?;
            self.has_swept = true;
        }
        Ok(())
    }

    /// Closes the connections that hold or wait for revoked locks, as if their server had failed. Returns
    /// whether this process has a fence row.
    fn close_revoked_sessions(&self) -> SqlResult<bool> {
        let locks = &self.locks;
        // List the requests first, so that none has a newer token than the snapshot.
        let requests: Vec<(u64, u64)> = locks.active_requests.lock().values().copied().collect();
        let mut txn = locks.begin(ReadFreshness::Local, &self.stop)?;
        let fence: Option<FenceRow> =
            read_row(&mut *txn, &fence_key(locks.process.ordinal), ReadMode::Snapshot)?;
        for (token, connection) in requests {
            if fence.is_none_or(|fence| fence.token != token) {
                locks.host.kill(connection, true);
            }
        }
        Ok(fence.is_some_and(|fence| fence.process == locks.process))
    }

    fn update_mirrors(&mut self, state: &TableLockState) -> SqlResult<()> {
        self.mirrors.retain(|id, _| state.queue.find(*id).is_some());
        for request in state.queue.requests.iter().filter(|request| request.process != self.locks.process) {
            let mirror = match self.mirrors.entry(request.id) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(_) if !state.queue.is_eligible(request) => continue,
                Entry::Vacant(entry) => entry.insert(start_mirror(&self.locks, &self.instance, request)?),
            };
            if request.granted {
                mirror.granted.send(true);
            }
        }
        Ok(())
    }
}

fn start_mirror(
    locks: &Arc<ClusterLocks>,
    instance: &Arc<CoordinationState>,
    request: &LockRequest,
) -> SqlResult<TableLockMirror> {
    let grants = Arc::new(Oneshot::default());
    let mirror = TableLockMirror { cancelled: Arc::default(), granted: grants.clone() };
    let (locks, request, cancelled) = (locks.clone(), request.clone(), mirror.cancelled.clone());
    let local = MetadataLockSet::new(instance.clone());
    let work = move || run_mirror(&locks, &request, local, &cancelled, &grants);
    runtime::spawn("table-lock", work).map_err(SqlError::internal)?;
    Ok(mirror)
}

/// Takes a request's metadata locks, acknowledges the request, and holds the locks until the request is gone.
fn run_mirror(
    locks: &ClusterLocks,
    request: &LockRequest,
    mut local: MetadataLockSet,
    cancelled: &Arc<AtomicBool>,
    grants: &Oneshot<bool>,
) {
    let Some(scope) = &request.scope else { return };
    let mut pending = Some(local.mark_pending_in_cluster());
    loop {
        let deadline = runtime::now() + MIRROR_ATTEMPT_TIMEOUT;
        let limits = LockWaitLimits { deadline, killed: cancelled.clone(), connection: request.connection };
        match local.acquire_all_within(&scope.metadata_locks(), &limits) {
            _ if cancelled.load(Ordering::Relaxed) => return,
            Ok(()) => break,
            // As a deadlock victim, the mirror has released its locks. The other waiters need time to get them.
            Err(_) => runtime::park_timeout(super::POLL_INTERVAL),
        }
    }
    scope.downgrade(&mut local);
    locks.mirrored_requests.lock().insert(request.id);
    // If the acknowledgement fails, the agent repeats it.
    let _ = locks.register(cancelled);
    while grants.recv() {
        drop(pending.take());
    }
    locks.mirrored_requests.lock().remove(&request.id);
}
