//! Decides which of a program's sessions may continue. Every statement and commit waits here.
//!
//! One session at a time has the turn, and keeps it for as long as it is busy. That gives a serial order. A
//! [`Preemption`] instead suspends a session at one place, and lets the others run.
//!
//! The server cannot see whether an idle client is computing or is waiting for another thread, so a turn ends after a
//! timeout. All timeouts are short, because a client gives up a statement that is held for too long.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, Instant};

use node_fault_rules::trace::{TraceEvent, Verb};

use crate::observation::schedule::{Order, Preemption, Schedule};
use crate::observation::trace::{Position, ProgramPoint, SessionId, Step};

/// How long a new session waits for the program's other threads.
const GATHER_TIME: Duration = Duration::from_millis(300);
const GATHERS_MAX: usize = 6;
/// How long the probe holds each distinct write, to see whether another statement arrives.
const PROBE_TIME: Duration = Duration::from_millis(60);
const PROBED_WRITES_MAX: usize = 20;
/// How long a session keeps its turn in the middle of its work.
const WORK_TIMEOUT: Duration = Duration::from_millis(1_100);
/// A session that has only read may be finished, so only this many get `WORK_TIMEOUT`.
const READ_TIMEOUTS_MAX: usize = 5;
/// How long a session keeps its turn after a commit, in the first `EARLY_TURNS` turns and later.
const IDLE_TIMEOUTS: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(5)];
const EARLY_TURNS: usize = 20;
/// A statement that runs for this long beside an open transaction is taken to wait for its lock.
const BLOCKED_TIME: Duration = Duration::from_millis(250);
/// After a session has waited for this long, it is next, as soon as the current one repeats an operation.
const FAIR_WAIT: Duration = Duration::from_millis(500);
/// After this long, it need not wait for that repetition.
const WAIT_MAX: Duration = Duration::from_millis(1_500);
const SUSPENSION_TIME: Duration = Duration::from_millis(700);
/// A place is preempted several times, because only some operations may use the same rows.
const SUSPENSIONS_MAX: usize = 5;

struct Waiter {
    step: Step,
    since: Instant,
    /// It is not resumed earlier, unless enough other sessions arrive.
    gathers_until: Option<Instant>,
}

struct Turn {
    session: SessionId,
    entry: Option<ProgramPoint>,
    visited: BTreeSet<ProgramPoint>,
    /// When the session's statement started or finished.
    since: Instant,
    is_running: bool,
    /// Whether it has run a statement since its last commit or rollback.
    has_begun: bool,
    has_locks: bool,
    last_commit: Option<ProgramPoint>,
}

struct Suspension {
    waiter: Waiter,
    entry: Option<ProgramPoint>,
    others_have_run: bool,
}

pub(crate) struct Scheduler {
    order: Order,
    expected_threads: usize,
    preemption: Option<Preemption>,
    waiting: Vec<Waiter>,
    turn: Option<Turn>,
    suspension: Option<Suspension>,
    sessions: BTreeSet<SessionId>,
    probed_writes: BTreeSet<ProgramPoint>,
    /// The sessions that have lost their turn in the middle of their work.
    unfinished: BTreeSet<SessionId>,
    turns: usize,
    read_timeouts: usize,
    suspensions: usize,
    choices: u64,
    pub(crate) schedule: Schedule,
}

impl Scheduler {
    pub(crate) fn new(order: Order, expected_threads: usize, preemption: Option<Preemption>) -> Self {
        Self {
            order,
            expected_threads,
            preemption,
            waiting: Vec::new(),
            turn: None,
            suspension: None,
            sessions: BTreeSet::new(),
            probed_writes: BTreeSet::new(),
            unfinished: BTreeSet::new(),
            turns: 0,
            read_timeouts: 0,
            suspensions: 0,
            choices: 0,
            schedule: Schedule::default(),
        }
    }

    pub(crate) fn hold(&mut self, step: Step, now: Instant) {
        let is_new = self.sessions.insert(step.session) && self.sessions.len() <= GATHERS_MAX;
        let is_write = step.statement().is_none_or(|statement| statement.verb.is_write());
        let is_probed = self.order == Order::Probe
            && step.statement().is_some()
            && is_write
            && self.probed_writes.len() < PROBED_WRITES_MAX
            && step.place.clone().is_some_and(|place| self.probed_writes.insert(place));
        let delay = is_new.then_some(GATHER_TIME).or(is_probed.then_some(PROBE_TIME));
        self.schedule.has_overlap |= is_write && self.unfinished.contains(&step.session);
        self.waiting.push(Waiter { step, since: now, gathers_until: delay.map(|delay| now + delay) });
        self.schedule.threads = self.schedule.threads.max(self.waiting.len());
    }

    /// Follows a step that does not wait here. Returns a held step whose client has given up.
    pub(crate) fn observe(&mut self, step: &Step, now: Instant) -> Option<Step> {
        let ends_work = matches!(step.event, TraceEvent::Committed(_) | TraceEvent::RolledBack);
        if ends_work || matches!(step.event, TraceEvent::Closed | TraceEvent::Finished { error: Some(_), .. })
        {
            self.unfinished.remove(&step.session);
        }
        if let Some(turn) = self.turn.as_mut().filter(|turn| turn.session == step.session) {
            match step.event {
                TraceEvent::Finished { in_transaction, .. } => {
                    (turn.is_running, turn.since) = (false, now);
                    turn.has_locks &= in_transaction;
                }
                TraceEvent::Closed | TraceEvent::Abandoned => self.turn = None,
                _ if ends_work => {
                    (turn.has_begun, turn.has_locks) = (false, false);
                    turn.last_commit = step.place.clone();
                }
                _ => {}
            }
        }
        if !matches!(step.event, TraceEvent::Abandoned) {
            return None;
        }
        let suspended =
            self.suspension.take_if(|it| it.waiter.step.session == step.session).map(|it| it.waiter);
        let waiter = suspended.or_else(|| Some(self.waiting.remove(self.position_of(step.session)?)))?;
        self.schedule.has_timeout = true;
        Some(waiter.step)
    }

    /// Lets the others continue, because the session hangs or has lost its instance.
    pub(crate) fn end_turn(&mut self) {
        self.unfinished.extend(self.turn.take().map(|turn| turn.session));
    }

    fn position_of(&self, session: SessionId) -> Option<usize> {
        self.waiting.iter().position(|waiter| waiter.step.session == session)
    }

    /// Returns a step that may continue now.
    pub(crate) fn next(&mut self, now: Instant) -> Option<Step> {
        if self.order == Order::Probe {
            let is_due = |waiter: &Waiter| waiter.gathers_until.is_none_or(|until| until <= now);
            return Some(self.waiting.remove(self.waiting.iter().position(is_due)?).step);
        }
        if let Some(step) = self.end_suspension(now) {
            return Some(step);
        }
        let mut previous = None;
        if let Some(turn) = &self.turn {
            match self.position_of(turn.session) {
                None if self.waiting.is_empty() || now < self.deadline(turn) => return None,
                None => previous = self.take_turn(),
                Some(index) if self.should_suspend(turn, &self.waiting[index].step) => {
                    self.suspend(index, now)
                }
                Some(index) => match self.should_yield(index, now) {
                    true => previous = self.take_turn(),
                    false => return Some(self.resume(index, now)),
                },
            }
        }
        let index = self.choose(previous, now)?;
        self.start_turn(self.waiting[index].step.session, self.waiting[index].step.place.clone(), now);
        if self.turn.as_ref().is_some_and(|turn| self.should_suspend(turn, &self.waiting[index].step)) {
            return self.next(now);
        }
        Some(self.resume(index, now))
    }

    fn take_turn(&mut self) -> Option<SessionId> {
        let turn = self.turn.take()?;
        if turn.has_begun {
            self.read_timeouts += usize::from(!turn.has_locks);
            self.unfinished.insert(turn.session);
        }
        Some(turn.session)
    }

    fn start_turn(&mut self, session: SessionId, entry: Option<ProgramPoint>, now: Instant) {
        self.turns += 1;
        self.turn = Some(Turn {
            session,
            entry,
            visited: BTreeSet::new(),
            since: now,
            is_running: true,
            has_begun: self.unfinished.remove(&session),
            has_locks: false,
            last_commit: None,
        });
    }

    fn deadline(&self, turn: &Turn) -> Instant {
        let may_be_blocked = self.suspension.is_some() || !self.unfinished.is_empty();
        turn.since
            + match turn.is_running {
                true if may_be_blocked => BLOCKED_TIME,
                true => WORK_TIMEOUT,
                false if turn.has_locks || turn.has_begun && self.read_timeouts < READ_TIMEOUTS_MAX => {
                    WORK_TIMEOUT
                }
                false => IDLE_TIMEOUTS[usize::from(self.turns > EARLY_TURNS)],
            }
    }

    fn random(&mut self) -> Option<usize> {
        let Order::Random(seed) = self.order else { return None };
        self.choices += 1;
        Some((BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, self.choices)) % 1024) as usize)
    }

    /// Returns whether the session that has the turn lets another one go first.
    fn should_yield(&mut self, index: usize, now: Instant) -> bool {
        let (Some(turn), step) = (&self.turn, &self.waiting[index].step) else { return false };
        let Some(other) = self.waiting.iter().find(|other| other.step.session != turn.session) else {
            return false;
        };
        let (waited, has_locks) = (now - other.since, turn.has_locks);
        let repeats =
            !turn.has_begun && step.place.as_ref().is_some_and(|place| turn.visited.contains(place));
        waited > WAIT_MAX && !has_locks
            || repeats && (waited > FAIR_WAIT || self.random().is_some_and(|number| number % 2 == 0))
    }

    fn choose(&mut self, previous: Option<SessionId>, now: Instant) -> Option<usize> {
        let is_gathering = |waiter: &Waiter| waiter.gathers_until.is_some_and(|until| now < until);
        let present = self.waiting.len() + usize::from(self.suspension.is_some());
        if previous.is_none_or(|session| self.position_of(session).is_none())
            && present < self.expected_threads
            && self.waiting.iter().any(is_gathering)
        {
            return None;
        }
        let others =
            (0..self.waiting.len()).filter(|index| Some(self.waiting[*index].step.session) != previous);
        let mut candidates: Vec<usize> = others.collect();
        let oldest = *candidates.first()?;
        if now - self.waiting[oldest].since > FAIR_WAIT {
            return Some(oldest);
        }
        let entry = self.preemption.as_ref().filter(|_| self.suspensions == 0).map(|it| &it.entry);
        let is_preferred = |index: &usize| Some(&self.waiting[*index].step.place) == entry;
        if candidates.iter().any(is_preferred) {
            candidates.retain(is_preferred);
        }
        match self.order {
            Order::NewestFirst => candidates.pop(),
            _ => Some(candidates[self.random().unwrap_or(0) % candidates.len()]),
        }
    }

    fn resume(&mut self, index: usize, now: Instant) -> Step {
        let step = self.waiting.remove(index).step;
        if let Some(suspension) = &mut self.suspension {
            suspension.others_have_run = true;
        }
        if let (Some(turn), Some(place)) = (&mut self.turn, &step.place) {
            let is_listed = self.schedule.race_places.iter().any(|listed| listed.place == *place);
            if turn.has_begun && !self.waiting.is_empty() && !is_listed {
                self.schedule
                    .race_places
                    .push(Preemption { place: place.clone(), entry: turn.entry.clone() });
            }
            turn.visited.insert(place.clone());
            turn.has_locks |= place.statement().is_none_or(|statement| statement.verb != Verb::Select);
            (turn.is_running, turn.has_begun, turn.since, turn.last_commit) = (true, true, now, None);
        }
        step
    }

    fn should_suspend(&self, turn: &Turn, step: &Step) -> bool {
        self.preemption.as_ref().is_some_and(|Preemption { place, .. }| {
            let reached = if place.point == Position::AfterCommit { &turn.last_commit } else { &step.place };
            reached.as_ref() == Some(place) && self.suspension.is_none() && self.suspensions < SUSPENSIONS_MAX
        })
    }

    fn suspend(&mut self, index: usize, now: Instant) {
        let waiter = Waiter { since: now, ..self.waiting.remove(index) };
        let entry = self.turn.take().and_then(|turn| turn.entry);
        self.suspension = Some(Suspension { waiter, entry, others_have_run: false });
        self.suspensions += 1;
    }

    /// Resumes the suspended session once the others have finished, are blocked, or have had enough time.
    fn end_suspension(&mut self, now: Instant) -> Option<Step> {
        let Suspension { waiter, others_have_run, .. } = self.suspension.as_ref()?;
        let (waited, turn) = (now - waiter.since, self.turn.as_ref());
        let is_quiet = |turn: &Turn| now >= self.deadline(turn) && self.position_of(turn.session).is_none();
        let is_blocked = turn.is_some_and(|turn| turn.is_running && is_quiet(turn));
        let have_finished = *others_have_run && self.waiting.is_empty() && turn.is_none_or(is_quiet);
        let is_busy = turn.is_some_and(|turn| turn.has_begun);
        if !(is_blocked || have_finished || waited > if is_busy { WAIT_MAX } else { SUSPENSION_TIME }) {
            return None;
        }
        self.schedule.was_blocked |= is_blocked;
        let Suspension { waiter, entry, others_have_run } = self.suspension.take()?;
        let session = waiter.step.session;
        self.schedule
            .preempted
            .extend(waiter.step.hold.filter(|_| others_have_run).map(|hold| (session, hold)));
        self.take_turn();
        self.start_turn(session, entry, now);
        self.waiting.push(waiter);
        Some(self.resume(self.waiting.len() - 1, now))
    }
}

#[cfg(test)]
mod tests;
