//! Who waits for which proposal, when a lost proposal is made again, and what to answer when none can be decided.
//!
//! A proposal that was refused only because undecided rivals stood in its way is proposed again, as a new
//! transaction, once they are out of the way: by then either one of them has committed and the proposal is
//! stale, a conflict for good, or the slots are free. So two that refuse each other do not both fail.

use std::collections::BTreeMap;

use super::{Action, Answer, Askers, Level, Machine, SLOW_MS};
use crate::coordinator::{Finish, Millis, Proposal};
use crate::ids::{StorageId, TxnId, Vector};
use crate::quorum::{Mode, Quorum};
use crate::txn::frees_space;

/// How often a proposal is made in all.
const ATTEMPTS_MAX: u32 = 12;
/// How soon a commit that finds no write quorum of storage nodes looks again.
const PARKED_MS: Millis = 50;
/// Transactions of this instance that may be without an outcome: further commits fail at once. More than that
/// are never asked for by as many sessions as there may be; but those whose client gave up count as well.
const UNFINISHED_MAX: usize = 10_000;
/// How long a storage node that said it can take nothing is believed; then a proposal tries again.
const UNABLE_MS: Millis = 1_500;
/// For how long a storage node has taken nothing when commits begin to fail at once: often it only lacks an outcome
/// that is about to come.
const LASTING_MS: Millis = 500;
/// While too many are, one proposal a second finds out whether they still are; the others fail at once.
const UNABLE_PROBE_MS: Millis = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// Another transaction won; this one is aborted for good.
    #[error("conflict: {0}")]
    Conflict(String),
    /// It was not proposed, or is aborted for good, for want of a quorum or of space.
    #[error("{0}")]
    Unavailable(String),
    /// The outcome could not be learnt in time; it may be either.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// This instance may not write (any more): nothing happened and nothing will.
    #[error("the seat is lost")]
    Fenced,
}

pub(super) struct Waiting<C> {
    proposal: Proposal,
    asker: C,
    deadline: Millis,
    attempts: u32,
    /// Since when it waits, and when that is worth a word.
    since: Millis,
    slow_at: Millis,
}

/// Commits without an outcome.
pub(super) struct Commits<C> {
    timeout: Millis,
    next: u64,
    /// Given to the coordinator, by ticket.
    pub(super) proposed: BTreeMap<u64, Waiting<C>>,
    /// Not proposed now: for want of a quorum, or until a pause is over.
    pub(super) parked: Vec<(Millis, Waiting<C>)>,
    /// How many refused proposals have been parked to be made again.
    pub(super) again: u64,
}

impl<C> Commits<C> {
    pub(super) fn new(timeout: Millis) -> Commits<C> {
        Commits { timeout, next: 0, proposed: BTreeMap::new(), parked: Vec::new(), again: 0 }
    }
    fn ticket(&mut self, mut waiting: Waiting<C>) -> Proposal {
        self.next += 1;
        waiting.attempts += 1;
        let proposal = Proposal { ticket: self.next, ..waiting.proposal.clone() };
        self.proposed.insert(self.next, waiting);
        proposal
    }
    /// What each commit without an outcome depends on.
    pub(super) fn deps(&self) -> impl Iterator<Item = &Vector> {
        let parked = self.parked.iter().map(|(_, waiting)| waiting);
        self.proposed.values().chain(parked).map(|waiting| &waiting.proposal.deps)
    }
    /// More of a large transaction has reached a storage node: it is not waited for in vain.
    pub(super) fn progress(&mut self, ticket: u64, now: Millis) {
        if let Some(waiting) = self.proposed.get_mut(&ticket) {
            waiting.deadline = now + self.timeout;
        }
    }
    /// Those who have waited for too long, with the ticket of what the coordinator has.
    fn expire(&mut self, now: Millis) -> Vec<(Option<u64>, C)> {
        let late = |waiting: &Waiting<C>| waiting.deadline <= now;
        let proposed = self.proposed.extract_if(.., |_, waiting| late(waiting));
        let proposed = proposed.map(|(ticket, waiting)| (Some(ticket), waiting.asker));
        let parked = self.parked.extract_if(.., |(_, waiting)| late(waiting));
        proposed.chain(parked.map(|(_, waiting)| (None, waiting.asker))).collect()
    }
}

/// What storage nodes have said of why they can do nothing.
pub(super) struct Refusals {
    /// The last reason of any.
    pub(super) last: Option<String>,
    /// Which take no proposals.
    unable: Vec<Option<Unable>>,
    /// When a proposal may try again although too many take none.
    probe_at: Millis,
}

struct Unable {
    since: Millis,
    /// When it said so last.
    at: Millis,
    reason: String,
}

impl Unable {
    fn is_believed(&self, now: Millis) -> bool {
        now.saturating_sub(self.at) < UNABLE_MS
    }
}

impl Refusals {
    pub(super) fn new(quorum: Quorum) -> Refusals {
        Refusals { last: None, unable: (0..quorum.nodes()).map(|_| None).collect(), probe_at: 0 }
    }
    /// A storage node votes.
    pub(super) fn able(&mut self, node: StorageId) {
        self.unable[usize::from(node.0)] = None;
    }
    /// A storage node takes no proposals. True if the reason is news.
    pub(super) fn unable(&mut self, node: StorageId, reason: &str, now: Millis) -> bool {
        let before = self.unable[usize::from(node.0)].take();
        let since = before.filter(|before| before.is_believed(now)).map_or(now, |before| before.since);
        self.unable[usize::from(node.0)] = Some(Unable { since, at: now, reason: reason.to_owned() });
        self.last.replace(reason.to_owned()).as_deref() != Some(reason)
    }
}

impl<A: Askers> Machine<A> {
    pub(super) fn commit(&mut self, proposal: Proposal, asker: A::Commit, out: &mut Vec<Action<A>>) {
        let (in_flight, parked) = (self.coordinator.in_flight(), self.commits.parked.len());
        if in_flight + parked >= UNFINISHED_MAX {
            let reason = format!(
                "{in_flight} transactions of this instance wait for their outcome and {parked} to be proposed: \
                 more than {UNFINISHED_MAX} are not taken; look at the storage nodes, and try again"
            );
            return answer(asker, Err(CommitError::Unavailable(reason)), out);
        }
        let (since, slow_at, deadline) = (self.now, self.now + SLOW_MS, self.now + self.commits.timeout);
        self.propose(Waiting { proposal, asker, deadline, attempts: 0, since, slow_at }, out);
    }

    fn propose(&mut self, waiting: Waiting<A::Commit>, out: &mut Vec<Action<A>>) {
        if self.seat().is_none() || self.closing_door() {
            return answer(waiting.asker, Err(CommitError::Fenced), out);
        }
        if self.coordinator.nodes_up() < self.config.quorum.write() {
            return self.commits.parked.push((self.now + PARKED_MS, waiting));
        }
        if let Some(reason) = self.cannot_write(LASTING_MS)
            && (waiting.attempts > 0 || !frees_space(&waiting.proposal.writes))
        {
            if waiting.attempts > 0 || self.now < self.refusals.probe_at {
                return answer(waiting.asker, Err(CommitError::Unavailable(reason)), out);
            }
            self.refusals.probe_at = self.now + UNABLE_PROBE_MS;
        }
        let proposal = self.commits.ticket(waiting);
        self.coordinate(out, |coordinator| coordinator.propose(proposal));
    }

    /// Why no proposal can be decided at present although the storage nodes are connected: too many of them
    /// have said for so long that they take none.
    fn cannot_write(&self, lasting: Millis) -> Option<String> {
        let now = self.now;
        let unable = |node: StorageId| {
            let said = self.refusals.unable[usize::from(node.0)].as_ref();
            said.filter(|said| said.is_believed(now) && now - said.since >= lasting).map(|said| &said.reason)
        };
        let (mut able, mut first) = (0, None);
        for node in self.links.counted(0) {
            match unable(node) {
                Some(reason) => first = first.or(Some(reason)),
                None => able += 1,
            }
        }
        let (nodes, need) = (self.config.quorum.nodes(), self.config.quorum.write());
        let reason = first.filter(|_| able < need)?;
        Some(format!("{able} of {nodes} storage nodes take writes and {need} are needed; {reason}"))
    }

    /// The coordinator is done with a proposal.
    pub(super) fn finish(&mut self, ticket: u64, finish: Finish, out: &mut Vec<Action<A>>) {
        let Some(waiting) = self.commits.proposed.remove(&ticket) else { return };
        let (stale, by) = match finish {
            Finish::Committed(txn) if self.mode() == Mode::MultiMaster => {
                self.unread.committed(txn, waiting.asker, self.now, waiting.deadline);
                return self.tell_read(out);
            }
            Finish::Committed(txn) => return answer(waiting.asker, Ok(txn), out),
            Finish::NoSeat => return answer(waiting.asker, Err(CommitError::Fenced), out),
            Finish::Aborted { stale, by } => (stale, by),
        };
        if !stale
            && by.is_empty()
            && let Some(reason) = self.cannot_write(0)
        {
            return answer(waiting.asker, Err(CommitError::Unavailable(reason)), out);
        }
        if stale || waiting.attempts >= ATTEMPTS_MAX || self.now >= waiting.deadline {
            let detail = match by.first() {
                _ if stale => "a row was changed by another transaction".to_owned(),
                Some(by) => format!("transaction {by} stood in the way"),
                None => "the vote was lost".to_owned(),
            };
            answer(waiting.asker, Err(CommitError::Conflict(detail)), out);
        } else {
            let pause = 1 + self.jitter() % (2 << waiting.attempts.min(5));
            self.commits.again += 1;
            self.commits.parked.push((self.now + pause, waiting));
        }
        let own = self.coordinator.stream();
        for txn in by.into_iter().filter(|txn| Some(txn.stream()) != own) {
            self.resolve(txn, out);
        }
    }

    pub(super) fn mind_commits(&mut self, out: &mut Vec<Action<A>>) {
        let now = self.now;
        let due: Vec<_> = self.commits.parked.extract_if(.., |(at, _)| *at <= now).collect();
        for (_, waiting) in due {
            self.propose(waiting, out);
        }
        let (mut slow, mut longest) = (0, 0);
        for waiting in self.commits.proposed.values_mut().filter(|one| one.slow_at <= now) {
            waiting.slow_at = now + SLOW_MS;
            (slow, longest) = (slow + 1, longest.max(now - waiting.since));
        }
        if slow > 0 {
            let under_way = self.coordinator.describe();
            let details = format!("{slow}, for {} s at most; {under_way}", longest / 1000);
            out.push(Action::Log(Level::Warn, "commits take long", details));
        }
        for (ticket, asker) in self.commits.expire(now) {
            let reason = self.undecided();
            // What was never proposed has failed.
            let unsure =
                ticket.is_some_and(|ticket| self.coordinate(out, |coordinator| coordinator.abandon(ticket)));
            let error = if unsure { CommitError::Unknown(reason) } else { CommitError::Unavailable(reason) };
            answer(asker, Err(error), out);
        }
    }

    /// Why a commit has found no outcome in time.
    fn undecided(&self) -> String {
        let (up, need) = (self.coordinator.nodes_up(), self.config.quorum.write());
        let what = if up < need { "no write quorum" } else { "the storage nodes' vote is not decided" };
        let last = self.refusals.last.as_ref();
        let unable = last.map_or(String::new(), |reason| format!("; a storage node says: {reason}"));
        let nodes = self.config.quorum.nodes();
        format!("{what}: {up} of {nodes} storage nodes are connected and {need} are needed{unable}")
    }
}

fn answer<A: Askers>(asker: A::Commit, result: Result<TxnId, CommitError>, out: &mut Vec<Action<A>>) {
    out.push(Action::Answer(Answer::Commit(asker, result)));
}
