//! A client's session and its transactions: as `node/instance/src/engine/{txn,locking,reads}.rs`, as a state
//! machine instead of a thread that blocks.
//!
//! A statement is run again from its beginning after every wait; whatever it has achieved by then (its lock,
//! its snapshot, rows read) stays with the transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use consistency_checker::Outcome;
use consistency_checker::lists::{Action, Isolation, Operation, Transaction};
use node_core::cache::{FetchId, Gap, InstallError, Lookup, ScanEnd, View};
use node_core::coordinator::Proposal;
use node_core::held::{self, Held};
use node_core::ids::{Key, KeyMap, TxnId, Vector};
use node_core::instance::{Ask, CommitError};
use node_core::locks::{Acquired, LockMode, Owner};
use node_core::purge;
use node_core::quorum::Mode;
use node_core::txn::{BulkRecord, changes_bytes};
use node_core::wire::{Block, ReadBlock, RowVersion};

use super::schema::{SchemaOp, SchemaProgress};
use super::workload::{
    CHILDREN, Op, Script, appended, child, elements, list, list_number, pad, table_end, table_start, unfit,
};
use super::{Fetch, Instance};
use crate::context::Context;
use crate::net::{Event, MS, Micros};

/// `innodb_lock_wait_timeout`, shorter than usual.
const LOCK_WAIT: Micros = 1_500 * MS;
/// How long a read waits for a writer's lapsed lease.
const LEASE_WAIT: Micros = 1_500 * MS;
const LEASE_POLL: Micros = 5 * MS;
/// How often an autocommit statement is tried again.
const RETRIES_MAX: u32 = 5;
const POINT_BYTES: u32 = 256;
const SCAN_BYTES: u32 = 512;
/// More than an instance has: numbers of connections are made with it.
const SESSIONS_MAX: u64 = 100;

/// Why a transaction ended without success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failed {
    Conflict,
    Deadlock,
    LockTimeout,
    ReadOnly,
    Unavailable,
    /// No storage node gave the rows: it may be for the age of a snapshot that somebody here still has.
    Unread,
    Unknown,
}

/// What a session waits for, and until when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The next transaction, or the next statement.
    Thinking(Micros),
    Running,
    Fetch,
    Present,
    Lock(Micros),
    Lease(Micros),
    Commit,
}

/// Why a statement does not go on.
pub(super) enum Stop {
    Wait(State),
    Failed(Failed),
}

impl From<Failed> for Stop {
    fn from(why: Failed) -> Stop {
        Stop::Failed(why)
    }
}

pub(super) type Stepped<T = ()> = Result<T, Stop>;

#[derive(Default)]
pub(super) struct Txn {
    pub(super) session: usize,
    record: usize,
    script: Script,
    at: usize,
    snapshot: Option<Arc<Vector>>,
    /// The snapshot was taken; whether the lease held then is not known yet.
    unleased: bool,
    fresh: bool,
    /// When the statement began.
    since: Micros,
    pub(super) overlay: BTreeMap<Key, Option<Bytes>>,
    held: KeyMap<Held>,
    owner: Option<Owner>,
    observed: Vector,
    resets: u64,
    /// What the statement has read so far.
    read: Vec<(u32, Vec<u32>)>,
    /// Rows that the statement has asked for so far, and whether they are there: a small cache may not keep two of them.
    found: Vec<bool>,
    walk: Option<(Key, Vec<(Key, RowVersion)>)>,
    waiting_lease: Option<Micros>,
    pub(super) schema: SchemaProgress,
}

pub(crate) struct Session {
    number: usize,
    state: State,
    txn: Option<Box<Txn>>,
    again: Option<Script>,
    retries: u32,
}

impl Session {
    pub(crate) fn new(number: usize) -> Session {
        Session { number, state: State::Thinking(0), txn: None, again: None, retries: 0 }
    }
    /// No transaction is under way.
    pub(crate) fn idle(&self) -> bool {
        self.txn.is_none()
    }
    pub(crate) fn describe(&self) -> String {
        let at = self.txn.as_ref().map(|txn| txn.script.ops.get(txn.at));
        format!("{}: {:?} at {at:?}", self.number, self.state)
    }
}

impl Instance {
    /// Takes the session out of the instance while something happens to both.
    fn with_session(&mut self, number: usize, act: impl FnOnce(&mut Instance, &mut Session)) {
        let mut session = std::mem::replace(&mut self.sessions[number], Session::new(number));
        act(self, &mut session);
        self.sessions[number] = session;
    }

    /// Something that the session waited for may have happened.
    pub(crate) fn session(&mut self, number: usize, context: &mut Context) {
        self.with_session(number, |instance, session| instance.drive(session, context));
    }

    fn drive(&mut self, session: &mut Session, context: &mut Context) {
        loop {
            match session.state {
                State::Thinking(until) if until > context.now => return,
                State::Thinking(_) if session.txn.is_some() => session.state = State::Running,
                State::Thinking(_) => {
                    if self.closing || context.oracle.quiet {
                        return;
                    }
                    self.begin(session, context);
                }
                State::Fetch | State::Present | State::Commit => return,
                State::Lease(until) if until > context.now => return,
                State::Lease(_) => session.state = State::Running,
                State::Lock(until) => match self.lock_news(session, until, context) {
                    Ok(true) => session.state = State::Running,
                    Ok(false) => return,
                    Err(why) => self.end(session, Err(why), context),
                },
                State::Running => match self.statement(session, context) {
                    Ok(()) => self.next_statement(session, context),
                    Err(Stop::Wait(state)) => {
                        session.state = state;
                        if let State::Lock(until) | State::Lease(until) | State::Thinking(until) = state {
                            self.wake_at(session.number, until, context);
                        }
                        return;
                    }
                    Err(Stop::Failed(why)) => self.end(session, Err(why), context),
                },
            }
        }
    }

    fn wake_at(&self, session: usize, at: Micros, context: &mut Context) {
        context.net.schedule(at, Event::Session { instance: self.address(), session });
    }

    pub(super) fn wake_all(&mut self, sessions: Vec<usize>, context: &mut Context) {
        for session in sessions {
            let at = context.now + context.random.below(300);
            self.wake_at(session, at, context);
        }
    }

    fn begin(&mut self, session: &mut Session, context: &mut Context) {
        let script = session.again.take().unwrap_or_else(|| {
            session.retries = 0;
            context.oracle.workload.script(self.engine.writer, &mut context.random)
        });
        let record = context.oracle.history.transactions.len();
        context.oracle.history.transactions.push(Transaction {
            client: session.number as u32,
            connection: self.run * SESSIONS_MAX + session.number as u64,
            place: self.run as usize,
            began: context.now,
            ended: context.now,
            outcome: Outcome::Unknown,
            // A snapshot may still show that it is not.
            fresh: script.global || self.engine.mode == Mode::SingleMaster,
            isolation: match script {
                Script { committed: true, .. } => Isolation::ReadCommitted,
                Script { isolated: true, .. } => Isolation::Snapshot,
                _ => Isolation::RepeatableRead,
            },
            operations: Vec::new(),
        });
        let (since, resets) = (context.now, self.engine.resets);
        let txn = Txn { session: session.number, record, script, since, resets, ..Txn::default() };
        session.txn = Some(Box::new(txn));
        session.state = State::Running;
    }

    fn next_statement(&mut self, session: &mut Session, context: &mut Context) {
        let Some(txn) = &mut session.txn else { return };
        // A client's own time between two statements.
        let pause = if txn.script.autocommit { 0 } else { context.random.below(2_000) };
        txn.at += 1;
        txn.since = context.now + pause;
        txn.fresh = false;
        txn.read.clear();
        txn.found.clear();
        txn.walk = None;
        txn.waiting_lease = None;
        if txn.script.committed {
            txn.snapshot = None;
        }
        session.state = State::Thinking(context.now + pause);
        self.wake_at(session.number, context.now + pause, context);
    }

    /// Ends the transaction, and begins to think.
    fn end(&mut self, session: &mut Session, how: Result<(), Failed>, context: &mut Context) {
        let Some(mut txn) = session.txn.take() else { return };
        self.let_go(&mut txn, context);
        let outcome = match how {
            Ok(()) => Outcome::Committed,
            Err(Failed::Unknown) => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        context.oracle.told(txn.record, outcome, context.now);
        context.note(|| {
            format!("i{}r{}s{} txn {} ends: {how:?}", self.index, self.run, session.number, txn.record)
        });
        let counts = &mut context.oracle.counts;
        let count = match how {
            Ok(()) => &mut counts.committed,
            Err(Failed::Conflict) => &mut counts.conflicts,
            Err(Failed::Deadlock) => &mut counts.deadlocks,
            Err(Failed::Unknown) => &mut counts.unknown,
            Err(Failed::ReadOnly) => &mut counts.read_only,
            Err(Failed::LockTimeout | Failed::Unavailable | Failed::Unread) => &mut counts.unavailable,
        };
        *count += 1;
        if let Err(why @ (Failed::Unavailable | Failed::Unknown)) = how {
            context.oracle.unserved(txn.record, &format!("{why:?}"));
        }
        if let (Ok(()), [Op::Schema(SchemaOp::Begin(change))]) = (how, &txn.script.ops[..]) {
            // The change goes on at once: what it must not miss is still on its way.
            session.again = Some(Script::schema(SchemaOp::Finish(*change), txn.script.global));
            session.state = State::Thinking(context.now + 1);
            return self.wake_at(session.number, context.now + 1, context);
        }
        let lost = matches!(how, Err(Failed::Conflict | Failed::Deadlock));
        if lost && txn.script.autocommit && session.retries < RETRIES_MAX {
            session.retries += 1;
            session.again = Some(txn.script);
        }
        let until = context.now + 1 + context.random.below(context.oracle.workload.pause);
        session.state = State::Thinking(until);
        self.wake_at(session.number, until, context);
    }

    fn let_go(&mut self, txn: &mut Txn, context: &mut Context) {
        txn.snapshot = None;
        if let Some(owner) = txn.owner.take() {
            let woken = self.engine.release(owner);
            self.wake_all(woken, context);
        }
        self.engine.check_locks(&context.oracle.keys);
    }

    /// The process crashes: what was proposed may have happened, the rest has not.
    pub(crate) fn abandon_sessions(&mut self, context: &mut Context) {
        for session in &mut self.sessions {
            let proposed = session.state == State::Commit;
            if let Some(txn) = session.txn.take() {
                let outcome = if proposed { Outcome::Unknown } else { Outcome::Refused };
                context.oracle.told(txn.record, outcome, context.now);
            }
        }
    }

    // ---- statements ----

    fn statement(&mut self, session: &mut Session, context: &mut Context) -> Stepped {
        let Some(txn) = &mut session.txn else { return Ok(()) };
        self.alive(txn)?;
        let Some(op) = txn.script.ops.get(txn.at).cloned() else {
            return self.commit(session, context);
        };
        match op {
            Op::Think(time) => {
                let until = txn.since + time;
                if context.now >= until { Ok(()) } else { Err(Stop::Wait(State::Thinking(until))) }
            }
            Op::Get(keys) => self.get(txn, &keys, context),
            Op::Scan => self.scan(txn, context),
            Op::Lock(key, mode) => self.locking_read(txn, key, mode, context),
            Op::Append(key) => self.append(txn, key, context),
            Op::Pad(row, size) => {
                let value = Some(Bytes::from(vec![context.random.below(256) as u8; size + 1]));
                self.write(txn, pad(row), |_| value, context)
            }
            Op::Child(row, number) => self.add_child(txn, (row, number), context),
            Op::Unpad(row) => self.unpad(txn, row, context),
            Op::Schema(op) => self.schema_statement(txn, op, context),
            Op::Unfit => {
                let key = unfit(context.oracle.workload.bulk_bytes.is_some());
                self.write(txn, key, |_| Some(Bytes::new()), context)
            }
        }
    }

    /// An error unless the transaction may go on.
    fn alive(&mut self, txn: &mut Txn) -> Result<(), Failed> {
        self.hear_news(txn)?;
        if txn.resets != self.engine.resets {
            if txn.snapshot.is_some() || txn.owner.is_some() {
                return Err(Failed::Conflict);
            }
            txn.resets = self.engine.resets;
        }
        Ok(())
    }

    fn hear_news(&mut self, txn: &mut Txn) -> Result<(), Failed> {
        let Some(cell) = txn.owner.and_then(|owner| self.engine.cells.get_mut(&owner)) else { return Ok(()) };
        if cell.fenced {
            return Err(Failed::ReadOnly);
        }
        if cell.reset {
            return Err(Failed::Conflict);
        }
        let (changes, checked) = (std::mem::take(&mut cell.changes), std::mem::take(&mut cell.checked));
        if checked.iter().any(|key| txn.overlay.contains_key(key)) {
            return Err(Failed::Conflict);
        }
        let overtaken =
            changes.iter().any(|(key, height)| txn.held.get(key).is_some_and(|held| held.height() < *height));
        if overtaken { Err(Failed::Conflict) } else { Ok(()) }
    }

    /// Once per statement, with global freshness: everything acknowledged before is applied.
    fn refresh(&mut self, txn: &mut Txn, context: &mut Context) -> Stepped {
        if txn.fresh || !txn.script.global || self.has_present(context) {
            txn.fresh = true;
            return Ok(());
        }
        self.ask(Ask::Present(txn.session), context);
        Err(Stop::Wait(State::Present))
    }

    /// The question for the present is answered, or was given up.
    pub(super) fn present_reached(&mut self, number: usize, reached: bool, context: &mut Context) {
        self.with_session(number, |instance, session| match &mut session.txn {
            Some(txn) if reached && session.state == State::Present => {
                txn.fresh = true;
                session.state = State::Running;
                instance.wake_at(number, context.now + 10, context);
            }
            _ if session.state == State::Present => {
                instance.end(session, Err(Failed::Unavailable), context);
            }
            _ => {}
        });
        self.turn_soon(context);
    }

    /// The transaction's snapshot, taken now if there is none yet.
    fn snapshot(&mut self, txn: &mut Txn, context: &mut Context) -> Stepped<Arc<Vector>> {
        let snapshot = match &txn.snapshot {
            Some(snapshot) => snapshot.clone(),
            None => {
                self.refresh(txn, context)?;
                // The one writer's is the present.
                let writes_alone = self.engine.mode == Mode::SingleMaster && self.engine.writer;
                context.oracle.history.transactions[txn.record].fresh &= txn.script.global || writes_alone;
                txn.unleased = true;
                txn.snapshot.insert(self.engine.snapshot()).clone()
            }
        };
        if txn.unleased {
            // Only then: it is the present if nobody else could write until now.
            self.await_lease(txn, context)?;
            txn.unleased = false;
        }
        Ok(snapshot)
    }

    /// Goes on once what has been read was the present: a single-master writer asks its lease.
    fn await_lease(&mut self, txn: &mut Txn, context: &Context) -> Stepped {
        let needed = self.engine.mode == Mode::SingleMaster && self.engine.writer;
        if !needed {
            // Who waited for it has lost the seat meanwhile.
            return match txn.waiting_lease.take() {
                Some(_) => Err(Failed::ReadOnly.into()),
                None => Ok(()),
            };
        }
        if self.lease_valid(context) {
            txn.waiting_lease = None;
            return Ok(());
        }
        let deadline = *txn.waiting_lease.get_or_insert(context.now + LEASE_WAIT);
        if context.now >= deadline {
            return Err(Failed::Unavailable.into());
        }
        Err(Stop::Wait(State::Lease(context.now + LEASE_POLL)))
    }

    fn record(txn: &Txn, action: Action, context: &mut Context) {
        let operation = Operation { began: txn.since, ended: context.now, action };
        context.oracle.history.transactions[txn.record].operations.push(operation);
    }

    fn record_reads(txn: &Txn, reads: impl IntoIterator<Item = (u32, Vec<u32>)>, context: &mut Context) {
        for (list, elements) in reads {
            Self::record(txn, Action::Read { list, elements, locking: false }, context);
        }
    }

    fn get(&mut self, txn: &mut Txn, keys: &[u64], context: &mut Context) -> Stepped {
        while let Some(number) = keys.get(txn.read.len()).copied() {
            // Also where the answer does not depend on it: what is read later is of the same time.
            let snapshot = self.snapshot(txn, context)?;
            let key = list(number);
            let value = match txn.overlay.get(&key) {
                Some(own) => own.clone(),
                None => {
                    let version = self.point(txn.session, &key, View::Snapshot(&snapshot), context)?;
                    self.alive(txn)?;
                    context.oracle.check_read(&key, &snapshot, version.as_ref());
                    version.and_then(|version| version.value)
                }
            };
            txn.read.push((number as u32, elements(value.as_ref())));
        }
        let reads = std::mem::take(&mut txn.read);
        Self::record_reads(txn, reads, context);
        Ok(())
    }

    fn scan(&mut self, txn: &mut Txn, context: &mut Context) -> Stepped {
        let snapshot = self.snapshot(txn, context)?;
        let (mut start, mut rows) = txn.walk.take().unwrap_or((table_start(), Vec::new()));
        let end = table_end();
        loop {
            let view = View::Snapshot(&snapshot);
            let ended = self.engine.cache.scan(&start, Some(&end), false, view, &mut |key, version| {
                rows.push((key.clone(), version.clone()));
                true
            });
            let ScanEnd::Gap(gap) = ended else { break };
            start = gap.start.clone();
            if let Err(wait) = self.fetch(txn.session, gap, SCAN_BYTES, context) {
                txn.walk = Some((start, rows));
                return Err(wait);
            }
        }
        self.alive(txn)?;
        context.oracle.check_scan(&rows, &snapshot);
        let mut lists: BTreeMap<u32, Vec<u32>> =
            (0..context.oracle.workload.lists).map(|number| (number as u32, Vec::new())).collect();
        let own = txn.overlay.iter().map(|(key, value)| (key, value.as_ref()));
        let committed = rows.iter().map(|(key, version)| (key, version.value.as_ref()));
        for (key, value) in committed.chain(own) {
            if let Some(number) = list_number(key) {
                lists.insert(number, elements(value));
            }
        }
        Self::record_reads(txn, lists, context);
        Ok(())
    }

    fn locking_read(&mut self, txn: &mut Txn, number: u64, mode: LockMode, context: &mut Context) -> Stepped {
        let value = self.hold(txn, &list(number), mode, true, context)?;
        let (list, elements) = (number as u32, elements(value.as_ref()));
        Self::record(txn, Action::Read { list, elements, locking: true }, context);
        Ok(())
    }

    fn append(&mut self, txn: &mut Txn, number: u64, context: &mut Context) -> Stepped {
        let element = context.oracle.next_element();
        self.write(txn, list(number), |value| Some(appended(value.as_ref(), element)), context)?;
        Self::record(txn, Action::Append { list: number as u32, element }, context);
        Ok(())
    }

    /// As `node_sql`'s `check_parents`.
    fn add_child(&mut self, txn: &mut Txn, (row, number): (u64, u64), context: &mut Context) -> Stepped {
        if txn.found.is_empty() {
            let parent = self.hold(txn, &pad(row), LockMode::Shared, true, context)?;
            txn.found.push(parent.is_some());
        }
        match txn.found[0] {
            true => self.write(txn, child(row, number), |_| Some(Bytes::from_static(b"child")), context),
            false => Ok(()),
        }
    }

    /// As `node_sql`'s `follow_children`: what refers to the row is looked for without a lock, and goes with it.
    fn unpad(&mut self, txn: &mut Txn, row: u64, context: &mut Context) -> Stepped {
        if txn.found.is_empty() {
            let key = pad(row);
            self.write(txn, key.clone(), |_| None, context)?;
            if let (Some(held), Some(owner)) = (txn.held.get_mut(&key), txn.owner) {
                held.sealed = true;
                self.engine.seal(owner, key);
            }
            txn.found.push(true);
        }
        while txn.found.len() <= CHILDREN as usize {
            let key = child(row, txn.found.len() as u64 - 1);
            let committed = self.point(txn.session, &key, View::Newest, context)?;
            self.alive(txn)?;
            let there = committed.is_some_and(|version| version.value.is_some());
            if there || txn.overlay.contains_key(&key) {
                self.write(txn, key, |_| None, context)?;
            }
            txn.found.push(there);
        }
        Ok(())
    }

    /// Changes a row, from its newest version under its lock.
    pub(super) fn write(
        &mut self,
        txn: &mut Txn,
        key: Key,
        change: impl FnOnce(Option<Bytes>) -> Option<Bytes>,
        context: &mut Context,
    ) -> Stepped {
        let before = self.hold(txn, &key, LockMode::Exclusive, false, context)?;
        txn.overlay.insert(key, change(before));
        Ok(())
    }

    /// Locks a key and returns its value: the transaction's own, or the newest that is committed.
    pub(super) fn hold(
        &mut self,
        txn: &mut Txn,
        key: &Key,
        mode: LockMode,
        check: bool,
        context: &mut Context,
    ) -> Stepped<Option<Bytes>> {
        if !self.engine.writer {
            return Err(Failed::ReadOnly.into());
        }
        self.refresh(txn, context)?;
        if txn.script.isolated {
            self.snapshot(txn, context)?;
        }
        if !txn.held.get(key).is_some_and(|held| held.covers(mode)) {
            let owner = *txn.owner.get_or_insert_with(|| self.engine.register(txn.session));
            match self.engine.locks.acquire(owner, key, mode) {
                Acquired::Granted => {}
                Acquired::Deadlock => return Err(Failed::Deadlock.into()),
                Acquired::Waiting => return Err(Stop::Wait(State::Lock(context.now + LOCK_WAIT))),
            }
        }
        let version = self.point(txn.session, key, View::Newest, context)?;
        if let Some(version) = &version {
            txn.observed.advance(version.ver.txn.seat, version.ver.txn.position());
        }
        self.await_lease(txn, context)?;
        self.alive(txn)?;
        let seen =
            |snapshot: &Arc<Vector>| version.as_ref().is_none_or(|version| snapshot.sees(version.ver.txn));
        let isolated = txn.script.isolated && !txn.snapshot.as_ref().is_none_or(seen);
        if isolated || !held::note(&mut txn.held, key, mode, check, version.as_ref()) {
            return Err(Failed::Conflict.into());
        }
        Ok(match txn.overlay.get(key) {
            Some(own) => own.clone(),
            None => version.and_then(|version| version.value),
        })
    }

    /// A session waits for a lock and was woken: true if it has it, or asks for it again.
    fn lock_news(
        &mut self,
        session: &mut Session,
        until: Micros,
        context: &mut Context,
    ) -> Result<bool, Failed> {
        let Some(txn) = &mut session.txn else { return Ok(true) };
        let Some(owner) = txn.owner else { return Ok(true) };
        let Some(cell) = self.engine.cells.get_mut(&owner) else { return Ok(true) };
        if std::mem::take(&mut cell.granted) {
            return Ok(true);
        }
        let late = context.now >= until;
        if !cell.news() && !late {
            return Ok(false);
        }
        if let Some(woken) = self.engine.locks.cancel(owner) {
            let sessions = self.engine.grant(&woken);
            self.wake_all(sessions, context);
        }
        self.hear_news(txn)?;
        if late { Err(Failed::LockTimeout) } else { Ok(true) }
    }

    // ---- rows ----

    pub(super) fn point(
        &mut self,
        session: usize,
        key: &Key,
        view: View<'_>,
        context: &mut Context,
    ) -> Stepped<Option<RowVersion>> {
        loop {
            let gap = match self.engine.cache.get(key, view) {
                Lookup::Hit(version) => return Ok(version.cloned()),
                Lookup::Miss(gap) => gap,
            };
            self.fetch(session, gap, POINT_BYTES, context)?;
        }
    }

    /// Asks storage for a gap, or waits for somebody who does. Otherwise it is to be looked at again.
    fn fetch(&mut self, session: usize, mut gap: Gap, bytes_max: u32, context: &mut Context) -> Stepped {
        let border = table_end();
        if gap.start < border && gap.end.as_ref().is_none_or(|end| *end > border) {
            gap.end = Some(border);
        }
        if let Some(fetch) = self.fetches.iter_mut().find(|fetch| fetch.start == gap.start) {
            fetch.waiting.push(session);
            return Err(Stop::Wait(State::Fetch));
        }
        let Some((id, at_least)) = self.engine.cache.begin_fetch(gap.clone(), false) else { return Ok(()) };
        self.fetches.push(Fetch { id, start: gap.start.clone(), waiting: vec![session] });
        let from = self.engine.low();
        let Gap { start, end } = gap;
        let request =
            ReadBlock { id: 0, start, end, reverse: false, bytes_max, from, newest: false, at_least };
        context.oracle.counts.fetches += 1;
        self.ask(Ask::Rows(request, id), context);
        Err(Stop::Wait(State::Fetch))
    }

    /// A read of rows has ended: `None` without an answer.
    pub(super) fn fetched(&mut self, id: FetchId, block: Option<Block>, context: &mut Context) {
        let at = self.fetches.iter().position(|fetch| fetch.id == id).expect("each is answered once");
        let waiting = self.fetches.swap_remove(at).waiting;
        let Some(block) = block else {
            self.engine.cache.abandon(id);
            for number in waiting {
                self.with_session(number, |instance, session| {
                    if session.state == State::Fetch {
                        instance.end(session, Err(Failed::Unread), context);
                    }
                });
            }
            return;
        };
        match self.engine.install(id, block) {
            Ok(()) | Err(InstallError::Void) => {}
            Err(error) => panic!("instance {}: {error}", self.index),
        }
        // Read before anything can be evicted, so that every fetch is of use.
        for number in waiting {
            if self.sessions[number].state == State::Fetch {
                self.sessions[number].state = State::Running;
                self.session(number, context);
            }
        }
        self.engine.cache.evict(self.engine.cache_bytes);
    }

    // ---- the end ----

    fn commit(&mut self, session: &mut Session, context: &mut Context) -> Stepped {
        let Some(txn) = &mut session.txn else { return Ok(()) };
        if !txn.overlay.is_empty() && !self.engine.applied().covers(&txn.observed) {
            // Its bases are to be the newest as of what it depends on.
            return Err(Stop::Wait(State::Thinking(context.now + 2 * MS)));
        }
        let changes = std::mem::take(&mut txn.overlay);
        let (mut writes, mut checks) = held::proposal(&mut txn.held, changes, self.engine.mode);
        if self.engine.cache.is_purging() {
            purge::base_on_floor(&mut writes, &mut checks, self.engine.applied());
        }
        if writes.is_empty() {
            self.end(session, Ok(()), context);
            return Err(Stop::Wait(session.state));
        }
        if !self.engine.writer {
            return Err(Failed::ReadOnly.into());
        }
        txn.snapshot = None;
        let large =
            context.oracle.workload.bulk_bytes.is_some_and(|(min, _)| changes_bytes(&writes, &checks) > min);
        let deps = self.engine.applied().clone();
        let proposal = match large {
            true => {
                let bulk = Some(BulkRecord::new(&writes, &checks));
                Proposal { ticket: 0, deps, writes: Vec::new(), checks: Vec::new(), bulk }
            }
            false => Proposal { ticket: 0, deps, writes, checks, bulk: None },
        };
        self.ask(Ask::Commit(proposal, session.number), context);
        Err(Stop::Wait(State::Commit))
    }

    pub(super) fn commit_over(
        &mut self,
        number: usize,
        result: Result<TxnId, CommitError>,
        context: &mut Context,
    ) {
        let how = match result {
            Ok(_) => Ok(()),
            Err(CommitError::Conflict(_)) => Err(Failed::Conflict),
            Err(CommitError::Unavailable(_)) => Err(Failed::Unavailable),
            Err(CommitError::Unknown(_)) => Err(Failed::Unknown),
            Err(CommitError::Fenced) => Err(Failed::ReadOnly),
        };
        self.with_session(number, |instance, session| {
            assert_eq!(session.state, State::Commit, "only a commit is told an outcome");
            instance.end(session, how, context);
        });
    }
}
