//! A client session: it runs random transactions on the production engine, and records their outcomes.

use std::sync::Arc;
use std::time::Duration;

use consistency_checker::ClientOutcome;
use consistency_checker::list_append::{Isolation, ListAction, Transaction};
use node_core::ids::Key;
use node_core::quorum::ClusterMode;
use node_engine::EngineStore;
use node_locks::{Oneshot, runtime};
use node_store_api::row_store::{RowStore, StoreError};

use super::SimInstance;
use super::statements::ScriptRunner;
use super::threads::{sleep, with_host};
use super::workload::{TxnScript, WorkloadOp};
use crate::context::SimContext;
use crate::net::MS;

/// `innodb_lock_wait_timeout`, shorter than the default.
pub(super) const LOCK_WAIT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum number of retries of an autocommit statement.
const RETRIES_MAX: u32 = 5;
/// Upper bound on the sessions per instance, used to derive unique connection IDs.
const SESSIONS_MAX: u64 = 100;

/// What the simulation knows about an open transaction.
#[derive(Debug, Default)]
pub(super) struct OpenTxn {
    /// The index in the oracle's history.
    pub(super) record: usize,
    pub(super) is_committing: bool,
    /// Whether the transaction may read the rows of commit groups. Its client gets no result before the commit.
    pub(super) uses_commit_groups: bool,
    /// The rows of its locked ranges that did not exist.
    pub(super) absent_rows: Vec<Key>,
    pub(super) writes_invalid_key: bool,
}

#[derive(Default)]
pub(crate) struct SimSession {
    pub(super) txn: Option<OpenTxn>,
    /// Receives the transactions that a test starts.
    scripted: Arc<Oneshot<TxnScript>>,
}

impl SimSession {
    pub(crate) fn is_idle(&self) -> bool {
        self.txn.is_none()
    }
}

fn run_session(number: usize, store: &EngineStore, scripted: &Oneshot<TxnScript>) {
    let (mut next, mut retries, mut pause_max) = (None, 0, 200 * MS);
    loop {
        let script = if with_host(|instance, context| instance.have_clients_stopped(context)) {
            scripted.recv()
        } else {
            sleep(1 + runtime::random_u64() % pause_max);
            let repeated = next.take();
            let Some(script) =
                with_host(move |instance, context| instance.begin_next(number, repeated, context))
            else {
                continue;
            };
            script
        };
        let result = ScriptRunner::run(number, store, &script);
        pause_max = with_host(|_, context| context.oracle.workload.pause);
        match &result {
            Err(StoreError::Conflict { .. } | StoreError::Deadlock)
                if script.autocommit && retries < RETRIES_MAX =>
            {
                (next, retries) = (Some(script), retries + 1);
            }
            _ => retries = 0,
        }
        with_host(move |instance, context| instance.end_transaction(number, &result, context));
    }
}

impl SimInstance {
    pub(super) fn start_sessions(&self) {
        for (number, session) in self.sessions.iter().enumerate() {
            let (store, scripted) = (self.store(Some(number)), session.scripted.clone());
            runtime::spawn("session", move || run_session(number, &store, &scripted))
                .expect("it is a coroutine");
        }
    }

    pub(super) fn have_clients_stopped(&self, context: &SimContext) -> bool {
        self.shutting_down || context.oracle.clients_stopped
    }

    /// Starts an autocommit update of one row in a session, which must be idle.
    pub(crate) fn start_update(&mut self, number: usize, row: u64, context: &mut SimContext) {
        let script = TxnScript {
            ops: vec![WorkloadOp::Append(row)],
            global: true,
            autocommit: true,
            ..TxnScript::default()
        };
        self.begin_transaction(number, &script, context);
        self.enter(context, |instance, _| instance.sessions[number].scripted.send(script));
    }

    fn begin_next(
        &mut self,
        number: usize,
        given: Option<TxnScript>,
        context: &mut SimContext,
    ) -> Option<TxnScript> {
        if self.have_clients_stopped(context) || context.oracle.workload.awaits_log {
            return None;
        }
        let (workload, random) = (&context.oracle.workload, &mut context.random);
        // A server accepts no clients before its first subscription, which aborts open transactions.
        if workload.row_owners.is_some() && !self.store(None).is_writable() {
            return None;
        }
        let script = given.unwrap_or_else(|| {
            let script = workload.random_script(self.store(None).is_writable(), random);
            let script = workload.restrict_to_own_rows(script, self.index as u64);
            if self.validates_ranges { workload.add_range_reads(script, random) } else { script }
        });
        self.begin_transaction(number, &script, context);
        Some(script)
    }

    fn begin_transaction(&mut self, number: usize, script: &TxnScript, context: &mut SimContext) {
        let transactions = &mut context.oracle.history.transactions;
        let (record, uses_commit_groups) = (transactions.len(), script.autocommit);
        self.sessions[number].txn = Some(OpenTxn { record, uses_commit_groups, ..OpenTxn::default() });
        transactions.push(Transaction {
            client: number as u32,
            connection: self.incarnation * SESSIONS_MAX + number as u64,
            instance: self.incarnation as usize,
            began: context.now,
            ended: context.now,
            outcome: ClientOutcome::Unknown,
            // This is cleared if the snapshot is taken on a replica.
            fresh: script.global || self.mode == ClusterMode::SingleMaster,
            isolation: match script {
                TxnScript { serializable: true, .. } => Isolation::Serializable,
                TxnScript { committed: true, .. } => Isolation::ReadCommitted,
                TxnScript { isolated: true, .. } => Isolation::Snapshot,
                _ => Isolation::RepeatableRead,
            },
            operations: Vec::new(),
        });
    }

    fn end_transaction(&mut self, number: usize, result: &Result<(), StoreError>, context: &mut SimContext) {
        let txn = self.sessions[number].txn.take().expect("a transaction is open");
        context.log(|| {
            format!("instance {}, session {number}: T{} ends with {result:?}", self.index, txn.record)
        });
        if let Err(error @ StoreError::Conflict { .. }) = result {
            assert!(
                context.oracle.workload.row_owners.is_none(),
                "T{} shares no row, but has failed: {error}",
                txn.record
            );
        }
        let counts = &mut context.oracle.counts;
        let (count, outcome) = match result {
            Ok(()) => (&mut counts.committed, ClientOutcome::Committed),
            Err(StoreError::OutcomeUnknown { .. }) => (&mut counts.unknown, ClientOutcome::Unknown),
            Err(StoreError::Conflict { .. }) => (&mut counts.conflicts, ClientOutcome::Refused),
            Err(StoreError::Deadlock) => (&mut counts.deadlocks, ClientOutcome::Refused),
            Err(StoreError::ReadOnly) => (&mut counts.read_only, ClientOutcome::Refused),
            Err(StoreError::LockTimeout | StoreError::Unavailable { .. }) => {
                (&mut counts.unavailable, ClientOutcome::Refused)
            }
            Err(error) => panic!("T{} failed unexpectedly: {error}", txn.record),
        };
        *count += 1;
        txn.record_outcome(outcome, context);
        if let Err(error @ (StoreError::Unavailable { .. } | StoreError::OutcomeUnknown { .. })) = result {
            context.oracle.assert_failure_allowed(txn.record, &error.to_string());
        }
        if !context.oracle.workload.counters
            && !context.oracle.workload.binary_log
            && !context.oracle.workload.schema_changes
            && self.sessions.iter().all(SimSession::is_idle)
        {
            assert!(self.has_released_everything(), "locks or snapshots remain without a transaction");
        }
    }

    /// Records the outcomes of the open transactions after a crash.
    pub(crate) fn abandon_sessions(&mut self, context: &mut SimContext) {
        for txn in self.sessions.iter_mut().filter_map(|session| session.txn.take()) {
            txn.record_outcome(
                if txn.is_committing { ClientOutcome::Unknown } else { ClientOutcome::Refused },
                context,
            );
        }
    }
}

impl OpenTxn {
    fn record_outcome(&self, outcome: ClientOutcome, context: &mut SimContext) {
        context.oracle.record_client_outcome(self.record, outcome, context.now);
        if self.uses_commit_groups && outcome != ClientOutcome::Committed {
            let operations = &mut context.oracle.history.transactions[self.record].operations;
            operations.retain(|operation| !matches!(operation.action, ListAction::Read { .. }));
        }
    }
}
