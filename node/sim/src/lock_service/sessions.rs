//! The transactions of the lock simulation, the volume that they commit to, and the properties that they check.

use std::collections::VecDeque;

use node_core::ids::{Epoch, Key, Seq, StreamPosition, VersionVector, WriterSlot};
use node_core::locks::LockMode;
use node_core::locks::messages::{LockOutcome, LockTarget, LockingTxn};

use super::{INSTANCES, LockFaults, LockSimulation, WORKLOAD_END_MS};

/// The number of rows. Each has an even key, and inserts use the odd keys in between.
const ROWS: u8 = 8;
const KEYS: usize = 2 * ROWS as usize;
/// The longest time that a request may take without faults. It includes the wait behind every other session.
const WAIT_MAX_MS: u64 = 2_500;

/// The version number of each key.
type Versions = [u64; KEYS];

/// A commit with the versions of all keys after it, and the time at which the other instances can apply it.
#[derive(Clone)]
struct SimCommit {
    arrival: u64,
    vector: VersionVector,
    versions: Versions,
}

/// The committed versions, and each instance's delayed copy of them.
#[derive(Default)]
pub(super) struct SimVolume {
    vector: VersionVector,
    versions: Versions,
    applied: [(VersionVector, Versions); INSTANCES],
    feeds: [VecDeque<SimCommit>; INSTANCES],
}

impl SimVolume {
    pub(super) fn apply_commits(&mut self, instance: usize, now: u64) {
        while let Some(commit) = self.feeds[instance].pop_front_if(|commit| commit.arrival <= now) {
            self.applied[instance] = (commit.vector, commit.versions);
        }
    }

    /// Commits the writes unless a key that was read has changed. Returns whether the transaction committed.
    fn commit(&mut self, instance: usize, txn: &SimTxn, arrival: u64) -> bool {
        if txn.reads.iter().any(|(key, version)| self.versions[*key] != *version) {
            return false;
        }
        txn.writes.iter().for_each(|key| self.versions[*key] += 1);
        let writer_slot = WriterSlot(instance as u16);
        let seq = Seq(self.vector.get(writer_slot).seq.0 + 1);
        self.vector.advance(writer_slot, StreamPosition { epoch: Epoch(1), seq });
        let commit = SimCommit { arrival, vector: self.vector.clone(), versions: self.versions };
        self.feeds.iter_mut().for_each(|feed| feed.push_back(commit.clone()));
        // A writer applies its own commit before the commit returns.
        self.apply_commits(instance, u64::MAX);
        true
    }
}

/// A statement that waits for its locks.
struct WaitingStatement {
    targets: Vec<LockTarget>,
    started: u64,
    /// When the session stops waiting, as after a lock wait timeout.
    deadline: u64,
    response: Option<(LockOutcome, VersionVector)>,
}

#[derive(Default)]
struct SimTxn {
    number: u64,
    /// Whether the transaction locks all rows at once, and then one more key.
    is_long: bool,
    statements: VecDeque<Vec<LockTarget>>,
    waiting: Option<WaitingStatement>,
    reads: Vec<(usize, u64)>,
    writes: Vec<usize>,
}

#[derive(Default)]
pub(super) struct Session {
    txn: Option<SimTxn>,
    busy_until: u64,
}

impl Session {
    pub(super) fn is_idle(&self) -> bool {
        self.txn.is_none()
    }

    pub(super) fn resume(&mut self, number: u64, outcome: LockOutcome, committed: &VersionVector) {
        if let Some(txn) = self.txn.as_mut().filter(|txn| txn.number == number) {
            let waiting = txn.waiting.as_mut().expect("only a waiting transaction is resumed");
            assert!(waiting.response.replace((outcome, committed.clone())).is_none(), "resumed twice");
        }
    }
}

fn key_lock(key: u8, mode: LockMode) -> LockTarget {
    LockTarget::Key { key: Key::copy_from_slice(&[key]), mode }
}

impl SimTxn {
    /// Reads the keys under the granted locks. A gap lock covers the keys that inserts use.
    fn read(&mut self, targets: &[LockTarget], versions: &Versions) {
        for target in targets {
            match target {
                LockTarget::Key { key, mode } => {
                    let key = usize::from(key[0]);
                    self.reads.push((key, versions[key]));
                    self.writes.extend((*mode != LockMode::Shared).then_some(key));
                }
                LockTarget::Gap(_) => unreachable!("the workload locks no record gaps"),
                LockTarget::Range { start, .. } => {
                    let inserted = (usize::from(start[0])..KEYS).filter(|key| key % 2 == 1);
                    self.reads.extend(inserted.map(|key| (key, versions[key])));
                }
            }
        }
    }
}

impl LockSimulation {
    fn new_txn(&mut self, is_long: bool) -> SimTxn {
        self.next_id += 1;
        let random = &mut self.random;
        let mut rows = [0; 2].map(|_| 2 * random.below(ROWS.into()) as u8);
        let mut statements: Vec<Vec<LockTarget>> = if is_long {
            let all = (0..ROWS).map(|row| key_lock(2 * row, LockMode::Exclusive));
            // The keys outside the table make the transaction the largest from its first lock on.
            let own = (100..110).map(|key| key_lock(key, LockMode::Shared));
            vec![own.collect(), all.collect()]
        } else if self.is_ordered {
            rows.sort_unstable();
            let mode = if random.chance(30) { LockMode::Shared } else { LockMode::Exclusive };
            rows.map(|row| vec![key_lock(row, mode)]).into()
        } else {
            let lock = |row: u8| match random.below(6) {
                0 => LockTarget::Range { start: Key::copy_from_slice(&[row]), end: None, lock_gap: true },
                1 => key_lock(row + 1, LockMode::Insert),
                2 => key_lock(row, LockMode::Shared),
                _ => key_lock(row, LockMode::Exclusive),
            };
            rows.map(lock).map(|target| vec![target]).into()
        };
        statements.dedup();
        SimTxn { number: self.next_id, is_long, statements: statements.into(), ..SimTxn::default() }
    }

    pub(super) fn step_session(&mut self, instance: usize, index: usize) {
        let session = &mut self.instances[instance].sessions[index];
        if self.now < session.busy_until {
            return;
        }
        let mut txn = match session.txn.take() {
            Some(txn) => txn,
            None if self.now < WORKLOAD_END_MS => self.new_txn(instance == 0 && index == 0),
            None => return,
        };
        let is_open = match txn.waiting.take() {
            Some(waiting) => self.continue_statement(instance, &mut txn, waiting),
            None => self.start_statement(instance, &mut txn),
        };
        let instance_state = &mut self.instances[instance];
        if !is_open {
            instance_state.client.release(txn.number, self.volume.applied[instance].0.clone());
        }
        let session = &mut instance_state.sessions[index];
        if txn.waiting.is_none() {
            session.busy_until = self.now + self.random.below(if is_open { 30 } else { 100 });
        }
        session.txn = is_open.then_some(txn);
    }

    /// Starts the next statement, or commits. Returns whether the transaction is still open.
    fn start_statement(&mut self, instance: usize, txn: &mut SimTxn) -> bool {
        let Some(targets) = txn.statements.pop_front() else {
            if self.volume.commit(instance, txn, self.now + self.random.below(60)) {
                self.report.commits += 1;
            } else {
                assert_eq!(self.faults, LockFaults::Random, "the locks did not prevent a conflict");
                self.report.conflicts += 1;
            }
            return false;
        };
        let is_patient = txn.is_long || self.random.chance(80);
        let deadline = if is_patient { u64::MAX } else { self.now + self.random.below(100) };
        let may_wait = is_patient || self.random.chance(50);
        let identity = LockingTxn { number: txn.number, ..LockingTxn::default() };
        let outcome = self.instances[instance].client.acquire(identity, targets.clone(), may_wait);
        let response = outcome.map(|outcome| (outcome, VersionVector::new()));
        txn.waiting = Some(WaitingStatement { targets, started: self.now, deadline, response });
        true
    }

    /// Continues a statement that has requested its locks. Returns whether the transaction is still open.
    fn continue_statement(
        &mut self,
        instance: usize,
        txn: &mut SimTxn,
        mut waiting: WaitingStatement,
    ) -> bool {
        let is_late = self.now - waiting.started > WAIT_MAX_MS;
        assert!(!is_late || self.faults == LockFaults::Random, "a lock wait was not bounded");
        let (applied, versions) = &self.volume.applied[instance];
        let client = &mut self.instances[instance].client;
        match &waiting.response {
            Some((LockOutcome::Deadlock, _)) => {
                let has_faults = self.faults == LockFaults::Random;
                assert!(has_faults || !self.is_ordered, "a deadlock was reported without a cycle");
                assert!(has_faults || !txn.is_long, "a short transaction rolled back a long one");
                self.report.deadlocks += 1;
                return false;
            }
            Some((_, committed)) if !applied.covers(committed) => {}
            Some((LockOutcome::Busy, _)) => return true,
            Some((outcome, _)) => {
                assert!(*outcome == LockOutcome::Granted || self.faults == LockFaults::Random, "{outcome:?}");
                waiting
                    .targets
                    .retain(|target| !matches!(target, LockTarget::Key { key, .. } if key[0] >= 100));
                txn.read(&waiting.targets, versions);
                return true;
            }
            // KILL QUERY ends the statement without a response, and the transaction continues.
            None if self.now >= waiting.deadline && self.random.chance(50) => {
                client.abandon_request(txn.number);
                return true;
            }
            None if self.now >= waiting.deadline => {
                client.stop_waiting(txn.number);
                waiting.deadline = u64::MAX;
            }
            None => {}
        }
        txn.waiting = Some(waiting);
        true
    }
}
