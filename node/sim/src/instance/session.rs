//! Simulates a client session and its transactions. It mirrors the transactions, locking and reads of
//! `node/instance/src/engine`, as a state machine instead of a blocking thread.
//!
//! A statement is restarted from the beginning after every wait. Its progress so far (locks, snapshot and
//! rows read) is kept in the transaction.

mod commit;
mod groups;
mod ranges;
mod rows;
mod scripted;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use consistency_checker::ClientOutcome;
use consistency_checker::list_append::{Isolation, ListAction, Operation, Transaction};
use node_core::cache::{CacheScanOutcome, ReadView};
use node_core::ids::{Key, KeyMap, TxnId, VersionVector};
use node_core::instance::{CommitError, SessionRequest};
use node_core::locked_keys::{self, LockedKey};
use node_core::locks::{AcquireResult, LockMode, LockOwner};
use node_core::quorum::ClusterMode;
use node_core::wire::RowVersion;

use super::SimInstance;
use super::schema::{SchemaOp, SchemaStatementProgress};
use super::workload::{
    CHILDREN, TxnScript, WorkloadOp, append_element, child_key, decode_list, invalid_key, list_number,
    list_row_key, padding_row_key, table_end_key, table_start_key,
};
use crate::SimBug;
use crate::context::SimContext;
use crate::net::{MS, Micros, SimEvent};

/// `innodb_lock_wait_timeout`, shorter than the default.
const LOCK_WAIT_TIMEOUT: Micros = 1_500 * MS;
/// How long a read waits for the writer's expired lease to be renewed.
const LEASE_WAIT_TIMEOUT: Micros = 1_500 * MS;
const LEASE_POLL_INTERVAL: Micros = 5 * MS;
/// Maximum number of retries of an autocommit statement.
const RETRIES_MAX: u32 = 5;
const POINT_BYTES: u32 = 256;
const SCAN_BYTES: u32 = 512;
/// Upper bound on the sessions per instance, used to derive unique connection IDs.
const SESSIONS_MAX: u64 = 100;

/// Why a transaction failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TxnFailure {
    Conflict,
    Deadlock,
    LockTimeout,
    ReadOnly,
    Unavailable,
    /// No storage node returned the rows, possibly because a read snapshot that is still open on this
    /// instance is too old.
    ReadFailed,
    Unknown,
}

impl From<CommitError> for TxnFailure {
    fn from(error: CommitError) -> TxnFailure {
        match error {
            CommitError::Conflict(_) => TxnFailure::Conflict,
            CommitError::Unavailable(_) => TxnFailure::Unavailable,
            CommitError::Unknown(_) => TxnFailure::Unknown,
            CommitError::Fenced => TxnFailure::ReadOnly,
        }
    }
}

/// What a session waits for, and until when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionWait {
    /// The client's think time before its next transaction or statement.
    Thinking(Micros),
    Running,
    Fetch,
    ReadIndex,
    Lock(Micros),
    Lease(Micros),
    /// A commit group or a turn.
    Group(Option<Micros>),
    Commit,
}

/// Why a statement cannot continue now.
pub(super) enum StatementStopReason {
    Wait(SessionWait),
    TxnFailure(TxnFailure),
}

impl From<TxnFailure> for StatementStopReason {
    fn from(failure: TxnFailure) -> StatementStopReason {
        StatementStopReason::TxnFailure(failure)
    }
}

pub(super) type StepResult<T = ()> = Result<T, StatementStopReason>;

#[derive(Default)]
pub(super) struct SimTxn {
    pub(super) session: usize,
    record: usize,
    script: TxnScript,
    at: usize,
    snapshot: Option<Arc<VersionVector>>,
    /// Whether the read snapshot has been taken, but the writer's lease has not been checked since then.
    needs_lease_check: bool,
    fresh: bool,
    /// Start time of the current statement.
    since: Micros,
    pub(super) overlay: BTreeMap<Key, Option<Bytes>>,
    held: KeyMap<LockedKey>,
    owner: Option<LockOwner>,
    observed: VersionVector,
    resets: u64,
    /// What the statement has read so far.
    read: Vec<(u32, Vec<u32>)>,
    /// For each row that the statement has looked up so far, whether it exists. The results are saved because
    /// a small cache may be unable to hold two of the rows at once.
    found: Vec<bool>,
    partial_scan: Option<(Key, Vec<(Key, RowVersion)>)>,
    waiting_lease: Option<Micros>,
    pub(super) schema: SchemaStatementProgress,
    ranges: ranges::RangeReads,
    group: groups::GroupParticipation,
}

pub(crate) struct SimSession {
    number: usize,
    state: SessionWait,
    txn: Option<Box<SimTxn>>,
    next_script: Option<TxnScript>,
    retries: u32,
}

impl SimSession {
    pub(crate) fn new(number: usize) -> SimSession {
        SimSession { number, state: SessionWait::Thinking(0), txn: None, next_script: None, retries: 0 }
    }
    /// Returns whether no transaction is open.
    pub(crate) fn is_idle(&self) -> bool {
        self.txn.is_none()
    }
    pub(crate) fn describe(&self) -> String {
        let at = self.txn.as_ref().map(|txn| txn.script.ops.get(txn.at));
        format!("{}: {:?} at {at:?}", self.number, self.state)
    }
}

impl SimInstance {
    /// Temporarily takes the session out of the instance, so that `act` can mutate both.
    fn with_session(&mut self, number: usize, act: impl FnOnce(&mut SimInstance, &mut SimSession)) {
        let mut session = std::mem::replace(&mut self.sessions[number], SimSession::new(number));
        act(self, &mut session);
        self.sessions[number] = session;
    }

    /// Resumes a session whose wait may be over.
    pub(crate) fn resume_session(&mut self, number: usize, context: &mut SimContext) {
        self.with_session(number, |instance, session| instance.run_session(session, context));
    }

    fn run_session(&mut self, session: &mut SimSession, context: &mut SimContext) {
        loop {
            match session.state {
                SessionWait::Thinking(until) if until > context.now => return,
                SessionWait::Thinking(_) if session.txn.is_some() => session.state = SessionWait::Running,
                SessionWait::Thinking(_) => {
                    if self.shutting_down || context.oracle.clients_stopped {
                        return;
                    }
                    self.begin_transaction(session, context);
                }
                SessionWait::Fetch | SessionWait::ReadIndex | SessionWait::Commit => return,
                SessionWait::Lease(until) if until > context.now => return,
                SessionWait::Lease(_) | SessionWait::Group(_) => session.state = SessionWait::Running,
                SessionWait::Lock(until) => match self.poll_lock_wait(session, until, context) {
                    Ok(true) => session.state = SessionWait::Running,
                    Ok(false) => return,
                    Err(failure) => self.end_transaction(session, Err(failure), context),
                },
                SessionWait::Running => match self.run_statement(session, context) {
                    Ok(()) => self.next_statement(session, context),
                    Err(StatementStopReason::Wait(state)) => {
                        session.state = state;
                        if let SessionWait::Lock(until)
                        | SessionWait::Lease(until)
                        | SessionWait::Group(Some(until))
                        | SessionWait::Thinking(until) = state
                        {
                            self.schedule_session_wakeup(session.number, until, context);
                        }
                        return;
                    }
                    Err(StatementStopReason::TxnFailure(failure)) => {
                        self.end_transaction(session, Err(failure), context)
                    }
                },
            }
        }
    }

    fn schedule_session_wakeup(&self, session: usize, at: Micros, context: &mut SimContext) {
        context.net.schedule(at, SimEvent::Session { instance: self.incarnation_id(), session });
    }

    pub(super) fn wake_all(&mut self, sessions: Vec<usize>, context: &mut SimContext) {
        for session in sessions {
            let at = context.now + context.random.below(300);
            self.schedule_session_wakeup(session, at, context);
        }
    }

    fn begin_transaction(&mut self, session: &mut SimSession, context: &mut SimContext) {
        let script = session.next_script.take().unwrap_or_else(|| {
            session.retries = 0;
            let script = context.oracle.workload.random_script(self.engine.writer, &mut context.random);
            self.add_range_reads(script, context)
        });
        let record = context.oracle.history.transactions.len();
        context.oracle.history.transactions.push(Transaction {
            client: session.number as u32,
            connection: self.incarnation * SESSIONS_MAX + session.number as u64,
            instance: self.incarnation as usize,
            began: context.now,
            ended: context.now,
            outcome: ClientOutcome::Unknown,
            // `fresh` means that the transaction must see all earlier commits. It may still be cleared when
            // the read snapshot is taken.
            fresh: script.global || self.engine.mode == ClusterMode::SingleMaster,
            isolation: match script {
                TxnScript { serializable: true, .. } => Isolation::Serializable,
                TxnScript { committed: true, .. } => Isolation::ReadCommitted,
                TxnScript { isolated: true, .. } => Isolation::Snapshot,
                _ => Isolation::RepeatableRead,
            },
            operations: Vec::new(),
        });
        let (since, resets) = (context.now, self.engine.resets);
        let txn = SimTxn { session: session.number, record, script, since, resets, ..SimTxn::default() };
        session.txn = Some(Box::new(txn));
        session.state = SessionWait::Running;
    }

    fn next_statement(&mut self, session: &mut SimSession, context: &mut SimContext) {
        let Some(txn) = &mut session.txn else { return };
        // The client's think time between two statements.
        // Operations need distinct start times, because the checker tells statements apart by them.
        let step = u64::from(txn.at + 1 < txn.script.ops.len());
        let pause = if txn.script.autocommit { step } else { context.random.below(2_000) };
        txn.at += 1;
        txn.since = context.now + pause;
        txn.fresh = false;
        txn.read.clear();
        txn.found.clear();
        txn.partial_scan = None;
        txn.waiting_lease = None;
        if txn.script.committed {
            txn.snapshot = None;
        }
        session.state = SessionWait::Thinking(context.now + pause);
        self.schedule_session_wakeup(session.number, context.now + pause, context);
    }

    /// Ends the transaction and starts the client's think time.
    fn end_transaction(
        &mut self,
        session: &mut SimSession,
        result: Result<(), TxnFailure>,
        context: &mut SimContext,
    ) {
        let Some(mut txn) = session.txn.take() else { return };
        self.leave_groups(&txn, result, context);
        self.release_resources(&mut txn, context);
        let outcome = match result {
            Ok(()) => ClientOutcome::Committed,
            Err(TxnFailure::Unknown) => ClientOutcome::Unknown,
            Err(_) => ClientOutcome::Refused,
        };
        context.oracle.record_client_outcome(txn.record, outcome, context.now);
        context.log(|| {
            format!(
                "i{}r{}s{} txn {} ends: {result:?}",
                self.index, self.incarnation, session.number, txn.record
            )
        });
        let counts = &mut context.oracle.counts;
        let count = match result {
            Ok(()) => &mut counts.committed,
            Err(TxnFailure::Conflict) => &mut counts.conflicts,
            Err(TxnFailure::Deadlock) => &mut counts.deadlocks,
            Err(TxnFailure::Unknown) => &mut counts.unknown,
            Err(TxnFailure::ReadOnly) => &mut counts.read_only,
            Err(TxnFailure::LockTimeout | TxnFailure::Unavailable | TxnFailure::ReadFailed) => {
                &mut counts.unavailable
            }
        };
        *count += 1;
        if let Err(failure @ (TxnFailure::Unavailable | TxnFailure::Unknown)) = result {
            context.oracle.assert_failure_allowed(txn.record, &format!("{failure:?}"));
        }
        if let (Ok(()), [WorkloadOp::Schema(SchemaOp::Begin(change))]) = (result, &txn.script.ops[..]) {
            // Run the schema change's second transaction at once, while the commits that it must not miss are
            // still in flight.
            session.next_script = Some(TxnScript::schema(SchemaOp::Finish(*change), txn.script.global));
            session.state = SessionWait::Thinking(context.now + 1);
            return self.schedule_session_wakeup(session.number, context.now + 1, context);
        }
        let lost = matches!(result, Err(TxnFailure::Conflict | TxnFailure::Deadlock));
        if lost && txn.script.autocommit && session.retries < RETRIES_MAX {
            session.retries += 1;
            session.next_script = Some(txn.script);
        }
        let until = context.now + 1 + context.random.below(context.oracle.workload.pause);
        session.state = SessionWait::Thinking(until);
        self.schedule_session_wakeup(session.number, until, context);
    }

    fn release_resources(&mut self, txn: &mut SimTxn, context: &mut SimContext) {
        txn.snapshot = None;
        if let Some(owner) = txn.owner.take() {
            let woken = self.engine.release_locks(owner);
            self.wake_all(woken, context);
        }
        self.engine.assert_no_leaked_locks(&context.oracle.keys);
    }

    /// Records the outcomes after a crash: unknown for proposed transactions, and rejected for all others.
    pub(crate) fn abandon_sessions(&mut self, context: &mut SimContext) {
        for session in &mut self.sessions {
            let proposed = session.state == SessionWait::Commit;
            if let Some(txn) = session.txn.take() {
                txn.discard_unconfirmed_reads(context);
                let outcome = if proposed || txn.group.is_member {
                    ClientOutcome::Unknown
                } else {
                    ClientOutcome::Refused
                };
                context.oracle.record_client_outcome(txn.record, outcome, context.now);
            }
        }
    }

    // ---- statements ----

    fn run_statement(&mut self, session: &mut SimSession, context: &mut SimContext) -> StepResult {
        let Some(txn) = &mut session.txn else { return Ok(()) };
        if let Some(owner) = txn.owner.filter(|_| txn.group.is_member) {
            return self.run_member(session, owner, context);
        }
        self.ensure_not_doomed(txn)?;
        let Some(op) = txn.script.ops.get(txn.at).cloned() else {
            return self.commit(session, context);
        };
        match op {
            WorkloadOp::Think(time) => {
                let until = txn.since + time;
                if context.now >= until {
                    Ok(())
                } else {
                    Err(StatementStopReason::Wait(SessionWait::Thinking(until)))
                }
            }
            WorkloadOp::Get(keys) => self.get(txn, &keys, context),
            WorkloadOp::Scan => self.scan(txn, context),
            WorkloadOp::Lock(key, mode) => self.locking_read(txn, key, mode, context),
            WorkloadOp::LockRange(first, last) => self.lock_range(txn, (first, last), context),
            WorkloadOp::Append(key) => self.append(txn, key, context),
            WorkloadOp::WritePadding(row, size) => {
                let value = Some(Bytes::from(vec![context.random.below(256) as u8; size + 1]));
                self.write(txn, padding_row_key(row), |_| value, context)
            }
            WorkloadOp::InsertChild(row, number) => self.insert_child_row(txn, (row, number), context),
            WorkloadOp::DeletePadding(row) => self.delete_padding_row(txn, row, context),
            WorkloadOp::Schema(op) => self.run_schema_statement(txn, op, context),
            WorkloadOp::WriteInvalidKey => {
                let key = invalid_key(context.oracle.workload.bulk_bytes.is_some());
                self.write(txn, key, |_| Some(Bytes::new()), context)
            }
        }
    }

    /// Returns an error if another instance has changed the transaction's rows, or if this instance is no
    /// longer a writer.
    fn ensure_not_doomed(&mut self, txn: &mut SimTxn) -> Result<(), TxnFailure> {
        self.process_notifications(txn)?;
        if txn.resets != self.engine.resets {
            if txn.snapshot.is_some() || txn.owner.is_some() {
                return Err(TxnFailure::Conflict);
            }
            txn.resets = self.engine.resets;
        }
        Ok(())
    }

    fn process_notifications(&mut self, txn: &mut SimTxn) -> Result<(), TxnFailure> {
        let Some(cell) = txn.owner.and_then(|owner| self.engine.inboxes.get_mut(&owner)) else {
            return Ok(());
        };
        if cell.fenced {
            return Err(TxnFailure::ReadOnly);
        }
        if cell.reset || cell.phantom {
            return Err(TxnFailure::Conflict);
        }
        let (changes, checked) = (std::mem::take(&mut cell.changes), std::mem::take(&mut cell.checked));
        if checked.iter().any(|key| txn.overlay.contains_key(key)) {
            return Err(TxnFailure::Conflict);
        }
        let overtaken =
            changes.iter().any(|(key, height)| txn.held.get(key).is_some_and(|held| held.height() < *height));
        if overtaken { Err(TxnFailure::Conflict) } else { Ok(()) }
    }

    /// For globally consistent reads, waits once per statement until all earlier acknowledged commits are
    /// applied.
    fn await_read_index(&mut self, txn: &mut SimTxn, context: &mut SimContext) -> StepResult {
        if txn.fresh || !txn.script.global || self.has_read_lease(context) {
            txn.fresh = true;
            return Ok(());
        }
        self.queue_request(SessionRequest::ReadIndex(txn.session), context);
        Err(StatementStopReason::Wait(SessionWait::ReadIndex))
    }

    /// Resumes a session that waits for all earlier acknowledged commits to be applied, once that has
    /// happened or the wait has timed out.
    pub(super) fn on_read_index(&mut self, number: usize, reached: bool, context: &mut SimContext) {
        self.with_session(number, |instance, session| match &mut session.txn {
            Some(txn) if reached && session.state == SessionWait::ReadIndex => {
                txn.fresh = true;
                session.state = SessionWait::Running;
                instance.schedule_session_wakeup(number, context.now + 10, context);
            }
            _ if session.state == SessionWait::ReadIndex => {
                instance.end_transaction(session, Err(TxnFailure::Unavailable), context);
            }
            _ => {}
        });
        self.schedule_tick_soon(context);
    }

    /// Returns the transaction's snapshot, taking it first if necessary.
    fn snapshot(&mut self, txn: &mut SimTxn, context: &mut SimContext) -> StepResult<Arc<VersionVector>> {
        let snapshot = match &txn.snapshot {
            Some(snapshot) => snapshot.clone(),
            None => {
                self.await_read_index(txn, context)?;
                self.await_dependencies(txn, context)?;
                // A snapshot on the single writer is always current.
                let writes_alone = self.engine.mode == ClusterMode::SingleMaster && self.engine.writer;
                context.oracle.history.transactions[txn.record].fresh &= txn.script.global || writes_alone;
                txn.needs_lease_check = true;
                txn.snapshot.insert(self.engine.snapshot()).clone()
            }
        };
        if txn.needs_lease_check {
            // Check the writer's lease after taking the snapshot, because the snapshot is up to date only if
            // no other instance could have become the writer before now.
            self.await_lease(txn, context)?;
            txn.needs_lease_check = false;
        }
        Ok(snapshot)
    }

    /// On a single-master writer, waits for a valid lease, which proves that the preceding read was current.
    fn await_lease(&mut self, txn: &mut SimTxn, context: &SimContext) -> StepResult {
        let needed = self.engine.mode == ClusterMode::SingleMaster && self.engine.writer;
        if !needed {
            // If the transaction was waiting for the lease, this instance was the writer then and has since
            // lost that role.
            return match txn.waiting_lease.take() {
                Some(_) => Err(TxnFailure::ReadOnly.into()),
                None => Ok(()),
            };
        }
        if self.is_lease_valid(context) {
            txn.waiting_lease = None;
            return Ok(());
        }
        let deadline = *txn.waiting_lease.get_or_insert(context.now + LEASE_WAIT_TIMEOUT);
        if context.now >= deadline {
            return Err(TxnFailure::Unavailable.into());
        }
        Err(StatementStopReason::Wait(SessionWait::Lease(context.now + LEASE_POLL_INTERVAL)))
    }

    fn record(txn: &SimTxn, action: ListAction, context: &mut SimContext) {
        let operation = Operation { began: txn.since, ended: context.now, action };
        context.oracle.history.transactions[txn.record].operations.push(operation);
    }

    fn record_reads(
        txn: &SimTxn,
        reads: impl IntoIterator<Item = (u32, Vec<u32>)>,
        context: &mut SimContext,
    ) {
        for (list, elements) in reads {
            Self::record(txn, ListAction::Read { list, elements, locking: false }, context);
        }
    }

    fn get(&mut self, txn: &mut SimTxn, keys: &[u64], context: &mut SimContext) -> StepResult {
        while let Some(number) = keys.get(txn.read.len()).copied() {
            // Take the snapshot even if this read does not need it, so that later reads see the same point in
            // time.
            let snapshot = self.snapshot(txn, context)?;
            let key = list_row_key(number);
            let sees_groups = context.injected_bug == SimBug::PlainReadSeesGroup;
            let grouped = self.engine.groups.uncommitted_value(&key).filter(|_| sees_groups);
            let value = match txn.overlay.get(&key).or(grouped) {
                Some(own) => own.clone(),
                None => {
                    let version = self.read_row(txn.session, &key, ReadView::Snapshot(&snapshot), context)?;
                    self.ensure_not_doomed(txn)?;
                    context.oracle.check_read(&key, &snapshot, version.as_ref());
                    version.and_then(|version| version.value)
                }
            };
            txn.read.push((number as u32, decode_list(value.as_ref())));
        }
        let reads = std::mem::take(&mut txn.read);
        Self::record_reads(txn, reads, context);
        Ok(())
    }

    fn scan(&mut self, txn: &mut SimTxn, context: &mut SimContext) -> StepResult {
        let snapshot = self.snapshot(txn, context)?;
        let (mut start, mut rows) = txn.partial_scan.take().unwrap_or((table_start_key(), Vec::new()));
        let end = table_end_key();
        loop {
            let view = ReadView::Snapshot(&snapshot);
            let ended = self.engine.cache.scan(&start, Some(&end), false, view, &mut |key, version| {
                rows.push((key.clone(), version.clone()));
                true
            });
            let CacheScanOutcome::Gap(gap) = ended else { break };
            start = gap.start.clone();
            if let Err(wait) = self.fetch(txn.session, gap, SCAN_BYTES, context) {
                txn.partial_scan = Some((start, rows));
                return Err(wait);
            }
        }
        self.ensure_not_doomed(txn)?;
        context.oracle.check_scan(&rows, &snapshot);
        let mut lists: BTreeMap<u32, Vec<u32>> =
            (0..context.oracle.workload.lists).map(|number| (number as u32, Vec::new())).collect();
        let own = txn.overlay.iter().map(|(key, value)| (key, value.as_ref()));
        let committed = rows.iter().map(|(key, version)| (key, version.value.as_ref()));
        for (key, value) in committed.chain(own) {
            if let Some(number) = list_number(key) {
                lists.insert(number, decode_list(value));
            }
        }
        Self::record_reads(txn, lists, context);
        Ok(())
    }

    fn locking_read(
        &mut self,
        txn: &mut SimTxn,
        number: u64,
        mode: LockMode,
        context: &mut SimContext,
    ) -> StepResult {
        let value = self.lock_and_read(txn, &list_row_key(number), mode, true, context)?;
        let (list, elements) = (number as u32, decode_list(value.as_ref()));
        Self::record(txn, ListAction::Read { list, elements, locking: true }, context);
        Ok(())
    }

    fn append(&mut self, txn: &mut SimTxn, number: u64, context: &mut SimContext) -> StepResult {
        let element = context.oracle.next_element();
        self.write(
            txn,
            list_row_key(number),
            |value| Some(append_element(value.as_ref(), element)),
            context,
        )?;
        Self::record(txn, ListAction::Append { list: number as u32, element }, context);
        Ok(())
    }

    /// Inserts a child row if its parent exists, like `check_parents` in `node_sql`.
    fn insert_child_row(
        &mut self,
        txn: &mut SimTxn,
        (row, number): (u64, u64),
        context: &mut SimContext,
    ) -> StepResult {
        if txn.found.is_empty() {
            let parent = self.lock_and_read(txn, &padding_row_key(row), LockMode::Shared, true, context)?;
            txn.found.push(parent.is_some());
        }
        match txn.found[0] {
            true => self.write(txn, child_key(row, number), |_| Some(Bytes::from_static(b"child")), context),
            false => Ok(()),
        }
    }

    /// Deletes a row and its child rows, like `apply_referential_actions` in `node_sql`. The children are
    /// looked up without locks.
    fn delete_padding_row(&mut self, txn: &mut SimTxn, row: u64, context: &mut SimContext) -> StepResult {
        if txn.found.is_empty() {
            let key = padding_row_key(row);
            self.write(txn, key.clone(), |_| None, context)?;
            if let (Some(held), Some(owner)) = (txn.held.get_mut(&key), txn.owner) {
                held.sealed = true;
                self.engine.seal(owner, key);
            }
            txn.found.push(true);
        }
        while txn.found.len() <= CHILDREN as usize {
            let key = child_key(row, txn.found.len() as u64 - 1);
            self.await_writes_of(txn, &key, context)?;
            let committed = self.read_row(txn.session, &key, ReadView::Newest, context)?;
            self.ensure_not_doomed(txn)?;
            let exists = committed.is_some_and(|version| version.value.is_some());
            if exists || txn.overlay.contains_key(&key) {
                self.write(txn, key, |_| None, context)?;
            }
            txn.found.push(exists);
        }
        Ok(())
    }

    /// Locks a row and updates it from its newest version.
    pub(super) fn write(
        &mut self,
        txn: &mut SimTxn,
        key: Key,
        change: impl FnOnce(Option<Bytes>) -> Option<Bytes>,
        context: &mut SimContext,
    ) -> StepResult {
        let before = self.lock_and_read(txn, &key, LockMode::Exclusive, false, context)?;
        txn.overlay.insert(key, change(before));
        Ok(())
    }

    /// Locks a key and returns its value: the transaction's own write, or else the newest committed version.
    pub(super) fn lock_and_read(
        &mut self,
        txn: &mut SimTxn,
        key: &Key,
        mode: LockMode,
        check: bool,
        context: &mut SimContext,
    ) -> StepResult<Option<Bytes>> {
        if !self.engine.writer {
            return Err(TxnFailure::ReadOnly.into());
        }
        self.await_read_index(txn, context)?;
        if txn.script.isolated {
            self.snapshot(txn, context)?;
        }
        // Any write may be an insert, which waits for gap locks.
        if !check || !txn.held.get(key).is_some_and(|held| held.covers(mode)) {
            let owner = *txn.owner.get_or_insert_with(|| self.engine.register_lock_owner(txn.session));
            match self.engine.locks.acquire(owner, key, if check { mode } else { LockMode::Insert }) {
                AcquireResult::Granted => {}
                AcquireResult::Deadlock => return Err(TxnFailure::Deadlock.into()),
                AcquireResult::Waiting => {
                    txn.group.is_contended = true;
                    return Err(StatementStopReason::Wait(SessionWait::Lock(
                        context.now + LOCK_WAIT_TIMEOUT,
                    )));
                }
            }
        }
        let version = match self.access_locked_row(txn, (key, mode), context)? {
            Some(inherited) => Some(inherited),
            None => self.read_row(txn.session, key, ReadView::Newest, context)?,
        };
        if let Some(version) = &version {
            txn.observed.advance(version.ver.txn.writer_slot, version.ver.txn.position());
        }
        self.await_lease(txn, context)?;
        self.ensure_not_doomed(txn)?;
        let is_visible = |snapshot: &Arc<VersionVector>| {
            version.as_ref().is_none_or(|version| snapshot.sees(version.ver.txn))
        };
        let isolated = txn.script.isolated && !txn.snapshot.as_ref().is_none_or(is_visible);
        if isolated || !locked_keys::record_lock(&mut txn.held, key, mode, check, version.as_ref()) {
            return Err(TxnFailure::Conflict.into());
        }
        if mode == LockMode::Exclusive {
            txn.group.first_row.get_or_insert_with(|| (key.clone(), txn.held[key].height()));
        }
        Ok(match txn.overlay.get(key) {
            Some(own) => own.clone(),
            None => version.and_then(|version| version.value),
        })
    }

    /// Handles the wake-up of a session that waits for a lock. Returns true if the lock was granted or should
    /// be requested again.
    fn poll_lock_wait(
        &mut self,
        session: &mut SimSession,
        until: Micros,
        context: &mut SimContext,
    ) -> Result<bool, TxnFailure> {
        let Some(txn) = &mut session.txn else { return Ok(true) };
        let Some(owner) = txn.owner else { return Ok(true) };
        let Some(cell) = self.engine.inboxes.get_mut(&owner) else { return Ok(true) };
        if std::mem::take(&mut cell.granted) {
            return Ok(true);
        }
        let late = context.now >= until;
        if !cell.has_notifications() && !late {
            return Ok(false);
        }
        if let Some(woken) = self.engine.locks.cancel(owner) {
            let sessions = self.engine.notify_locks_granted(&woken);
            self.wake_all(sessions, context);
        }
        self.process_notifications(txn)?;
        if late { Err(TxnFailure::LockTimeout) } else { Ok(true) }
    }
}
