//! Pending commits: their timeouts, their retries, and the errors returned when they cannot be decided.
//!
//! A proposal that was rejected only because of conflicts with undecided transactions waits for their
//! outcomes. If one of them commits, the proposal is stale and fails with a conflict, without another vote.
//! Otherwise it is retried as a new transaction. Two transactions that block each other therefore do not both
//! fail.

use std::collections::BTreeMap;

use super::{InstanceAction, InstanceStateMachine, LogLevel, ReplyHandleTypes, SLOW_MS, SessionResponse};
use crate::coordinator::{Millis, Proposal, ProposalResult};
use crate::ids::{StorageId, TxnId, VersionVector};
use crate::invariants::assert_invariant;
use crate::quorum::{ClusterMode, Quorum};
use crate::txn::frees_space;

/// Maximum number of times a commit is proposed.
const ATTEMPTS_MAX: u32 = 12;
/// Retry delay for a commit while no write quorum of storage nodes is connected.
const NO_QUORUM_RETRY_MS: Millis = 50;
/// Maximum number of unfinished commits; further ones fail immediately. The session limit is lower, but
/// commits whose clients have given up count too.
const UNFINISHED_MAX: usize = 10_000;
/// How long a storage node is assumed to keep refusing proposals after its last refusal. After that,
/// proposals are tried again.
const UNABLE_EXPIRY_MS: Millis = 1_500;
/// How long storage nodes must have refused proposals before commits fail immediately. A brief refusal often
/// only means that a decision is about to arrive.
const FAIL_FAST_AFTER_MS: Millis = 500;
/// While too many nodes refuse proposals, one commit per interval is sent as a probe and the others fail
/// immediately.
const UNABLE_PROBE_MS: Millis = 1_000;
/// The reason given for a conflict with a committed transaction.
const STALE_REASON: &str = "a row was changed by another transaction";

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The transaction lost a conflict and is definitely aborted.
    #[error("conflict: {0}")]
    Conflict(String),
    /// The transaction was not proposed or is definitely aborted, for lack of a quorum or of disk space.
    #[error("{0}")]
    Unavailable(String),
    /// The outcome was not learned in time. The transaction may or may not have committed.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// This instance is not, or no longer, a writer. The transaction did not commit and never will.
    #[error("this instance no longer has the writer role")]
    Fenced,
}

pub(super) struct PendingCommit<C> {
    proposal: Proposal,
    requester: C,
    deadline: Millis,
    attempts: u32,
    /// The undecided transactions that blocked the last attempt, while the commit waits for their outcomes.
    blockers: Vec<TxnId>,
    /// When the commit was submitted. `slow_at` is when to log it as slow.
    since: Millis,
    slow_at: Millis,
}

/// Commits that have no outcome yet.
pub(super) struct PendingCommits<C> {
    timeout: Millis,
    next: u64,
    /// Commits submitted to the coordinator, by ticket.
    pub(super) proposed: BTreeMap<u64, PendingCommit<C>>,
    /// Commits waiting for a write quorum or a retry backoff, each with the time of its next attempt.
    pub(super) parked: Vec<(Millis, PendingCommit<C>)>,
    /// Number of rejected proposals that were proposed again.
    pub(super) reproposals: u64,
    /// Whether a proposal whose client has timed out may still be undecided. In multi-master mode, a read
    /// index includes it like a transaction of another instance.
    pub(super) has_abandoned: bool,
}

impl<C> PendingCommits<C> {
    pub(super) fn new(timeout: Millis) -> PendingCommits<C> {
        PendingCommits {
            timeout,
            next: 0,
            proposed: BTreeMap::new(),
            parked: Vec::new(),
            reproposals: 0,
            has_abandoned: false,
        }
    }
    fn assign_ticket(&mut self, mut waiting: PendingCommit<C>) -> Proposal {
        self.next += 1;
        self.reproposals += u64::from(waiting.attempts > 0);
        waiting.attempts += 1;
        let proposal = Proposal { ticket: self.next, ..waiting.proposal.clone() };
        self.proposed.insert(self.next, waiting);
        proposal
    }
    /// Returns, for each pending commit, the version vector of the transactions that it has seen.
    pub(super) fn deps(&self) -> impl Iterator<Item = &VersionVector> {
        let parked = self.parked.iter().map(|(_, waiting)| waiting);
        self.proposed.values().chain(parked).map(|waiting| &waiting.proposal.deps)
    }
    /// Restarts the commit's timeout after its upload has made progress.
    pub(super) fn extend_deadline(&mut self, ticket: u64, now: Millis) {
        if let Some(waiting) = self.proposed.get_mut(&ticket) {
            waiting.deadline = now + self.timeout;
        }
    }
    /// Removes the commits that have timed out and returns their requesters. A commit that was submitted to
    /// the coordinator is returned with its ticket number.
    fn expire(&mut self, now: Millis) -> Vec<(Option<u64>, C)> {
        let late = |waiting: &PendingCommit<C>| waiting.deadline <= now;
        let proposed = self.proposed.extract_if(.., |_, waiting| late(waiting));
        let proposed = proposed.map(|(ticket, waiting)| (Some(ticket), waiting.requester));
        let parked = self.parked.extract_if(.., |(_, waiting)| late(waiting));
        proposed.chain(parked.map(|(_, waiting)| (None, waiting.requester))).collect()
    }
}

/// The reasons that storage nodes have given for refusing requests.
pub(super) struct NodeRefusals {
    /// The most recent reason from any node.
    pub(super) last: Option<String>,
    /// Per node, its current refusal of proposals.
    unable: Vec<Option<NodeRefusal>>,
    /// While too many nodes refuse proposals, the time at which the next commit may be sent to test whether
    /// they have recovered.
    probe_at: Millis,
}

struct NodeRefusal {
    since: Millis,
    /// When the node last refused.
    at: Millis,
    reason: String,
}

impl NodeRefusal {
    fn is_recent(&self, now: Millis) -> bool {
        now.saturating_sub(self.at) < UNABLE_EXPIRY_MS
    }
}

impl NodeRefusals {
    pub(super) fn new(quorum: Quorum) -> NodeRefusals {
        NodeRefusals { last: None, unable: (0..quorum.nodes()).map(|_| None).collect(), probe_at: 0 }
    }
    /// Clears a node's refusal after it has voted.
    pub(super) fn clear_refusal(&mut self, node: StorageId) {
        self.unable[usize::from(node.0)] = None;
    }
    /// Records that a node refuses proposals. Returns whether the reason differs from the previous one.
    pub(super) fn unable(&mut self, node: StorageId, reason: &str, now: Millis) -> bool {
        let before = self.unable[usize::from(node.0)].take();
        let since = before.filter(|before| before.is_recent(now)).map_or(now, |before| before.since);
        self.unable[usize::from(node.0)] = Some(NodeRefusal { since, at: now, reason: reason.to_owned() });
        self.last.replace(reason.to_owned()).as_deref() != Some(reason)
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    pub(super) fn commit(
        &mut self,
        proposal: Proposal,
        requester: A::Commit,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        let (in_flight, parked) = (self.coordinator.in_flight(), self.commits.parked.len());
        if in_flight + parked >= UNFINISHED_MAX {
            let reason = format!(
                "too many unfinished commits on this instance ({in_flight} in flight, {parked} waiting, limit {UNFINISHED_MAX}); check the storage nodes and try again"
            );
            return respond_to_commit(requester, Err(CommitError::Unavailable(reason)), out);
        }
        let (since, slow_at, deadline) = (self.now, self.now + SLOW_MS, self.now + self.commits.timeout);
        self.propose(
            PendingCommit {
                proposal,
                requester,
                deadline,
                attempts: 0,
                blockers: Vec::new(),
                since,
                slow_at,
            },
            out,
        );
    }

    fn propose(&mut self, waiting: PendingCommit<A::Commit>, out: &mut Vec<InstanceAction<A>>) {
        if self.writer_slot().is_none() || self.is_draining() {
            return respond_to_commit(waiting.requester, Err(CommitError::Fenced), out);
        }
        if self.recent_commits.is_stale(&waiting.proposal) {
            return respond_to_commit(
                waiting.requester,
                Err(CommitError::Conflict(STALE_REASON.to_owned())),
                out,
            );
        }
        if self.coordinator.nodes_up() < self.config.quorum.write() {
            return self.commits.parked.push((self.now + NO_QUORUM_RETRY_MS, waiting));
        }
        if let Some(reason) = self.write_unavailable_reason(FAIL_FAST_AFTER_MS)
            && (waiting.attempts > 0 || !frees_space(&waiting.proposal.writes))
        {
            if waiting.attempts > 0 || self.now < self.refusals.probe_at {
                return respond_to_commit(waiting.requester, Err(CommitError::Unavailable(reason)), out);
            }
            self.refusals.probe_at = self.now + UNABLE_PROBE_MS;
        }
        let proposal = self.commits.assign_ticket(waiting);
        self.with_coordinator(out, |coordinator| coordinator.propose(proposal));
    }

    /// Returns an error message if too many connected storage nodes have refused proposals for at least
    /// `min_duration`.
    fn write_unavailable_reason(&self, min_duration: Millis) -> Option<String> {
        let now = self.now;
        let unable = |node: StorageId| {
            let refusal = self.refusals.unable[usize::from(node.0)].as_ref();
            refusal
                .filter(|refusal| refusal.is_recent(now) && now - refusal.since >= min_duration)
                .map(|refusal| &refusal.reason)
        };
        let (mut able, mut first) = (0, None);
        for node in self.links.live_nodes(0) {
            match unable(node) {
                Some(reason) => first = first.or(Some(reason)),
                None => able += 1,
            }
        }
        let (nodes, need) = (self.config.quorum.nodes(), self.config.quorum.write());
        let reason = first.filter(|_| able < need)?;
        Some(format!("{able} of {nodes} storage nodes accept writes and {need} are needed; {reason}"))
    }

    /// Handles the result of a proposal by acknowledging, failing or retrying the commit.
    pub(super) fn finish_commit(
        &mut self,
        ticket: u64,
        finish: ProposalResult,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        let Some(mut waiting) = self.commits.proposed.remove(&ticket) else { return };
        if let ProposalResult::Committed(txn) = finish {
            assert_invariant!(
                self.applied.sees(txn),
                "a commit is applied before it is acknowledged: {txn} at {}",
                self.applied
            );
        }
        let (stale, blockers) = match finish {
            ProposalResult::Committed(txn) if self.mode() == ClusterMode::MultiMaster => {
                self.awaiting_readers.on_committed(txn, waiting.requester, self.now, waiting.deadline);
                return self.acknowledge_visible_commits(out);
            }
            ProposalResult::Committed(txn) => return respond_to_commit(waiting.requester, Ok(txn), out),
            ProposalResult::NoWriterSlot => {
                return respond_to_commit(waiting.requester, Err(CommitError::Fenced), out);
            }
            ProposalResult::Aborted { stale, blockers } => (stale, blockers),
        };
        if !stale
            && blockers.is_empty()
            && let Some(reason) = self.write_unavailable_reason(0)
        {
            return respond_to_commit(waiting.requester, Err(CommitError::Unavailable(reason)), out);
        }
        if stale || waiting.attempts >= ATTEMPTS_MAX || self.now >= waiting.deadline {
            let detail = match blockers.first() {
                _ if stale => STALE_REASON.to_owned(),
                Some(blockers) => format!("blocked by the concurrent transaction {blockers}"),
                None => "too few storage nodes accepted the transaction".to_owned(),
            };
            respond_to_commit(waiting.requester, Err(CommitError::Conflict(detail)), out);
        } else {
            // Limit the wait, because the feed may be too far behind to report the blockers' outcomes.
            let wait = if blockers.is_empty() { 0 } else { 2 * self.round_trip_timeout() };
            let retry_at = self.now + wait + self.retry_backoff(waiting.attempts);
            waiting.blockers.clone_from(&blockers);
            self.commits.parked.push((retry_at, waiting));
        }
        let own = self.coordinator.stream();
        for txn in blockers.into_iter().filter(|txn| Some(txn.stream()) != own) {
            self.recover_blocking_txn(txn, out);
        }
    }

    /// Returns a random delay, so that transactions that blocked each other do not collide again.
    fn retry_backoff(&mut self, attempts: u32) -> Millis {
        1 + self.jitter() % (2 << attempts.min(5))
    }

    /// Ends the wait of the parked commits whose blockers are all decided.
    fn reschedule_unblocked_commits(&mut self) {
        let mut parked = std::mem::take(&mut self.commits.parked);
        for (retry_at, waiting) in &mut parked {
            if !waiting.blockers.is_empty() && waiting.blockers.iter().all(|txn| self.applied.sees(*txn)) {
                waiting.blockers.clear();
                // A stale proposal backs off too. Otherwise all losers would repeat their statements at the
                // same time, and collide again.
                *retry_at = self.now + self.retry_backoff(waiting.attempts);
            }
        }
        self.commits.parked = parked;
    }

    pub(super) fn poll_commits(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let now = self.now;
        self.reschedule_unblocked_commits();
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
            let in_progress = self.coordinator.describe();
            let details =
                format!("{slow} commits, the oldest waiting for {} s; {in_progress}", longest / 1000);
            out.push(InstanceAction::Log(
                LogLevel::Warn,
                "commits are slow: the storage nodes have not confirmed them yet",
                details,
            ));
        }
        self.publish_undecided_commits(out);
        for (ticket, requester) in self.commits.expire(now) {
            let reason = self.timeout_reason();
            // A commit that was never proposed has definitely failed.
            let unsure = ticket
                .is_some_and(|ticket| self.with_coordinator(out, |coordinator| coordinator.abandon(ticket)));
            self.publish_undecided_commits(out);
            let error = if unsure { CommitError::Unknown(reason) } else { CommitError::Unavailable(reason) };
            respond_to_commit(requester, Err(error), out);
        }
    }

    fn publish_undecided_commits(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let exist = self.coordinator.newest_abandoned.is_some_and(|txn| !self.applied.sees(txn));
        if std::mem::replace(&mut self.commits.has_abandoned, exist) != exist {
            out.push(InstanceAction::UndecidedCommits(exist));
        }
    }

    /// Returns the error message for a commit that timed out.
    fn timeout_reason(&self) -> String {
        let (up, need) = (self.coordinator.nodes_up(), self.config.quorum.write());
        let cause = if up < need {
            "no write quorum"
        } else {
            "the storage nodes did not confirm the commit in time"
        };
        let last = self.refusals.last.as_ref();
        let unable =
            last.map_or(String::new(), |reason| format!("; last error from a storage node: {reason}"));
        let nodes = self.config.quorum.nodes();
        format!("{cause}: {up} of {nodes} storage nodes are connected and {need} are needed{unable}")
    }
}

fn respond_to_commit<A: ReplyHandleTypes>(
    requester: A::Commit,
    result: Result<TxnId, CommitError>,
    out: &mut Vec<InstanceAction<A>>,
) {
    out.push(InstanceAction::Respond(SessionResponse::Commit(requester, result)));
}
