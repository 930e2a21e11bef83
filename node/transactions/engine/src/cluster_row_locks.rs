//! Row locks across instances, for `borealis_row_locks = CLUSTER` (`docs/rfcs/0019-lock-server.md`).
//!
//! A transaction takes each lock at the lock server first, and then on its own instance. It releases them in
//! the opposite order. All waits therefore happen at the lock server, which can detect every deadlock.
//!
//! The local locks, the read checks and the vote work as with the default setting. They keep the results
//! correct when the lock server fails.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use node_core::ids::{Key, StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::locks::messages::{ListedLock, ListedTxn, LockOutcome, LockTarget, LockingTxn};
use node_core::locks::{KeySpan, LockMode};
use node_locks::Oneshot;
use node_locks::runtime;
use node_sql_types::isolation::IsolationLevel;
use node_store_api::lock_rows::is_lock_key;
use node_store_api::row_store::{CONNECTION_ID_STEP, OpenTransaction, RowLock, RowLockIntent, StoreError};

use super::lock_server_client::{LockResponse, LockServerClient};
use super::txn::EngineTxn;
use super::{Engine, KILL_POLL, is_catalog_key};

/// The isolation levels, in the order of their numbers in [`LockingTxn::isolation`].
const ISOLATION_LEVELS: [IsolationLevel; 4] = [
    IsolationLevel::ReadUncommitted,
    IsolationLevel::ReadCommitted,
    IsolationLevel::RepeatableRead,
    IsolationLevel::Serializable,
];

const NO_SERVER_WARNING: &str = "No storage node responds to lock requests: this statement's row locks block only sessions on this instance";
const OVER_LIMIT_WARNING: &str = "The lock server's memory limit is reached: some of this statement's row locks block only sessions on this instance. Use smaller transactions";

/// A transaction's registration with the lock server.
pub(super) struct ClusterRowLocks {
    link: Arc<LockServerClient>,
    identity: LockingTxn,
    /// Why the current statement has taken locks only on its own instance.
    pub(super) warning: Option<&'static str>,
}

fn unix_millis() -> u64 {
    let now = runtime::system_time().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

impl EngineTxn {
    /// Returns whether the lock on a key is also taken at the lock server. Metadata locks protect the catalog,
    /// and the rows of named locks and table locks have their own protocol.
    pub(super) fn is_locked_in_cluster(&self, key: &Key) -> bool {
        self.options.cluster_row_locks && !is_catalog_key(key) && !is_lock_key(key)
    }

    /// Takes the lock on a key at the lock server, if the transaction uses one.
    pub(super) fn lock_key_in_cluster(
        &mut self,
        key: &Key,
        mode: LockMode,
        wait: Duration,
    ) -> Result<(), StoreError> {
        if !self.is_locked_in_cluster(key) {
            return Ok(());
        }
        self.lock_in_cluster(vec![LockTarget::Key { key: key.clone(), mode }], wait)
    }

    /// Waits for uncommitted inserts into a range on all instances. With `lock_gap`, also blocks later inserts.
    pub(super) fn lock_range_in_cluster(
        &mut self,
        ((start, end), lock_gap): (KeySpan<'_>, bool),
        wait: Duration,
    ) -> Result<(), StoreError> {
        if !self.is_locked_in_cluster(start) {
            return Ok(());
        }
        self.lock_in_cluster(
            vec![LockTarget::Range { start: start.clone(), end: end.cloned(), lock_gap }],
            wait,
        )
    }

    /// Implements [`node_store_api::row_store::StoreTxn::request_locks`].
    pub(super) fn lock_keys_in_cluster(
        &mut self,
        keys: &mut dyn Iterator<Item = (&Key, RowLockIntent)>,
    ) -> Result<(), StoreError> {
        if !self.options.cluster_row_locks {
            return Ok(());
        }
        let target = |(key, intent): (&Key, RowLockIntent)| {
            let mode = match intent {
                RowLockIntent::Share => LockMode::Shared,
                RowLockIntent::Update => LockMode::Exclusive,
                RowLockIntent::Insert => LockMode::Insert,
            };
            // Copy the key so that the lock does not keep the block's shared buffer alive.
            LockTarget::Key { key: Key::copy_from_slice(key), mode }
        };
        let targets: Vec<LockTarget> =
            keys.filter(|(key, _)| self.is_locked_in_cluster(key)).map(target).collect();
        if targets.is_empty() {
            return Ok(());
        }
        self.ensure_active()?;
        self.prepare_to_lock()?;
        self.lock_in_cluster(targets, self.options.lock_wait)
    }

    /// Takes locks at the lock server, and waits until this instance has applied the previous holders' commits.
    pub(super) fn lock_in_cluster(
        &mut self,
        targets: Vec<LockTarget>,
        wait: Duration,
    ) -> Result<(), StoreError> {
        let Some((link, identity)) = self.register_with_lock_server() else { return Ok(()) };
        let identity = LockingTxn { weight: Some(self.weight()), ..identity };
        let first = targets.first().cloned();
        let response = link.acquire(identity, targets, !wait.is_zero());
        let (outcome, committed) = self
            .wait_for_response((&link, identity.number), &response, wait)
            .inspect_err(|_| link.abandon_request(identity.number))?;
        let warning = match outcome {
            LockOutcome::Deadlock => return Err(self.abort_as_deadlock_victim(first)),
            LockOutcome::Granted | LockOutcome::Busy => None,
            LockOutcome::OverLimit => Some(OVER_LIMIT_WARNING),
            LockOutcome::NoServer => Some(NO_SERVER_WARNING),
        };
        if let Some(locks) = &mut self.cluster_locks {
            locks.warning = warning.or(locks.warning);
        }
        // A request that ends as busy may still have acquired its first locks.
        for (writer_slot, StreamPosition { epoch, seq }) in committed.iter() {
            self.wait_until_applied(TxnId { writer_slot, epoch, seq })?;
        }
        if outcome == LockOutcome::Busy { Err(StoreError::LockTimeout) } else { Ok(()) }
    }

    fn register_with_lock_server(&mut self) -> Option<(Arc<LockServerClient>, LockingTxn)> {
        if self.cluster_locks.is_none() {
            let link = self.engine.lock_server.get()?.clone();
            link.start();
            let (owner, _) =
                self.owner.get_or_insert_with(|| self.engine.lock_manager.register(&self.options));
            let level =
                (0..).zip(ISOLATION_LEVELS).find(|(_, level)| *level == self.options.requested_isolation);
            let identity = LockingTxn {
                number: owner.0,
                connection: self.options.connection,
                started_ms: unix_millis(),
                isolation: level.map_or(0, |(number, _)| number),
                weight: None,
            };
            self.cluster_locks = Some(ClusterRowLocks { link, identity, warning: None });
        }
        self.cluster_locks.as_ref().map(|locks| (locks.link.clone(), locks.identity))
    }

    /// Waits for the response to a lock request. The lock server decides whether a wait has timed out, so that
    /// a slow response alone does not cause error 1205.
    fn wait_for_response(
        &mut self,
        (link, txn): (&LockServerClient, u64),
        response: &Oneshot<LockResponse>,
        wait: Duration,
    ) -> Result<LockResponse, StoreError> {
        let started = runtime::now();
        let mut deadline = (!wait.is_zero()).then(|| started + wait);
        let (engine, mut recorded_wait) = (self.engine.clone(), None);
        loop {
            if let Some(response) = response.recv_timeout(KILL_POLL) {
                return Ok(response);
            }
            // The lock server does not say that a request waits, so only a late response counts as a wait.
            recorded_wait.get_or_insert_with(|| engine.lock_waits().begin(started));
            if self.options.killed.load(Ordering::Relaxed) {
                return Err(StoreError::Killed);
            }
            self.ensure_active()?;
            if deadline.take_if(|deadline| runtime::now() >= *deadline).is_some() {
                link.stop_waiting(txn);
            }
        }
    }

    /// Releases one of the transaction's recent locks at the lock server.
    pub(super) fn release_key_in_cluster(&self, key: &Key) {
        if let Some(locks) = &self.cluster_locks {
            locks.link.release_key(locks.identity.number, key.clone());
        }
    }

    /// Releases all locks at the lock server. If the transaction has committed, this instance has applied it.
    pub(super) fn release_cluster_locks(&mut self) {
        let Some(ClusterRowLocks { link, identity, .. }) = self.cluster_locks.take() else { return };
        // An instance applies a commit after its dependencies, so this instance's own position is enough.
        let writer_slot = WriterSlot(self.engine.config.ordinal);
        let mut committed = VersionVector::new();
        committed.advance(writer_slot, self.engine.snapshots.latest_vector().get(writer_slot));
        link.release(identity.number, committed);
    }
}

impl Engine {
    /// Implements [`node_store_api::row_store::RowStore::open_transactions_in_cluster`].
    pub(super) fn list_cluster_transactions(&self) -> Vec<OpenTransaction> {
        // Transaction IDs become unique in the cluster in the same way as connection IDs.
        let cluster_id = |id: u64, ordinal: u16| id * u64::from(CONNECTION_ID_STEP) + u64::from(ordinal);
        let listed = self.lock_server.get().and_then(|link| {
            link.start();
            link.list()
        });
        let now = unix_millis();
        let convert = |ListedTxn { ordinal, txn, locks }: ListedTxn| OpenTransaction {
            id: cluster_id(txn.number + 1, ordinal),
            connection: txn.connection,
            isolation: ISOLATION_LEVELS.get(usize::from(txn.isolation)).copied().unwrap_or_default(),
            age: Duration::from_millis(now.saturating_sub(txn.started_ms)),
            locks: locks.into_iter().map(to_row_lock).collect(),
        };
        let mut all: Vec<OpenTransaction> = listed.into_iter().flatten().map(convert).collect();
        let local = self.lock_manager.list().into_iter();
        all.extend(local.map(|txn| OpenTransaction { id: cluster_id(txn.id, self.config.ordinal), ..txn }));
        // The sort is stable, so the lock server's entry of a transaction is the one that remains.
        all.sort_by_key(|txn| txn.id);
        all.dedup_by_key(|txn| txn.id);
        all
    }
}

pub(super) fn to_row_lock(ListedLock { key, mode, is_granted, is_gap }: ListedLock) -> RowLock {
    RowLock { key, exclusive: mode != LockMode::Shared, granted: is_granted, gap: is_gap }
}
