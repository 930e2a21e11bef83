//! Lets autocommit statements on a hot row share one proposal (`docs/rfcs/0020-hot-rows.md`).
//!
//! [`node_core::commit_groups`] makes the decisions. This module calls it from the sessions' threads and performs
//! the waits. A transaction that has not had to wait for a lock commits alone, as if groups did not exist.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use node_core::cache::{CacheLookup, ReadView};
use node_core::commit_groups::{self, CommitGroups, GroupId, MemberStep, RowAccess, RowRequest};
use node_core::coordinator::Millis;
use node_core::ids::{Height, Key, TxnId, WriterSlot};
use node_core::locks::{KeySpan, LockMode, LockOwner};
use node_core::purge::is_purge_floor_version;
use node_core::quorum::ClusterMode;
use node_core::wire::RowVersion;
use node_locks::Mutex;
use node_locks::runtime;
use node_locks::runtime::Thread;
use node_store_api::row_store::StoreError;

use super::txn::EngineTxn;
use super::{CommitError, Proposal};
use super::{Engine, KILL_POLL, is_catalog_key};

/// The instance's commit groups, shared between threads.
#[derive(Debug)]
pub(super) struct SharedCommitGroups {
    groups: Mutex<CommitGroups<Thread>>,
    /// A copy of [`CommitGroups::is_idle`] that can be read without the mutex. It is cleared before a member
    /// releases a row lock, so the lock's next holder cannot miss the group.
    is_idle: AtomicBool,
    started: Instant,
}

impl SharedCommitGroups {
    pub(super) fn new(mode: ClusterMode) -> SharedCommitGroups {
        let groups = Mutex::new(CommitGroups::new(mode));
        SharedCommitGroups { groups, is_idle: AtomicBool::new(true), started: runtime::now() }
    }

    /// Calls `change` with the groups and the current time, and wakes the threads that can continue.
    pub(super) fn update<R>(&self, change: impl FnOnce(&mut CommitGroups<Thread>, Millis) -> R) -> R {
        let mut groups = self.groups.lock();
        let now = Millis::try_from(runtime::elapsed(self.started).as_millis()).unwrap_or(Millis::MAX);
        let result = change(&mut groups, now);
        self.is_idle.store(groups.is_idle(), Ordering::Release);
        let wakeups = groups.take_wakeups();
        drop(groups);
        wakeups.iter().for_each(Thread::unpark);
        result
    }

    /// Sleeps until the thread is woken, the time `until` has come, or the kill flag should be checked.
    fn park(&self, until: Option<Millis>) {
        let left =
            until.map(|until| Duration::from_millis(until).saturating_sub(runtime::elapsed(self.started)));
        runtime::park_timeout(left.map_or(KILL_POLL, |left| left.min(KILL_POLL)));
    }
}

/// A transaction's part in commit groups.
#[derive(Debug, Default)]
pub(super) struct GroupParticipation {
    pub(super) is_allowed: bool,
    /// Whether the transaction has waited for a row, which suggests that other transactions are waiting too.
    pub(super) is_contended: bool,
    /// The transaction's ID in the commit groups, once it has inherited a value or joined a group. The ID
    /// outlasts the transaction's locks.
    participant: Option<LockOwner>,
    /// The uncommitted rows that the transaction has inherited.
    inherited: BTreeMap<Key, RowVersion>,
    /// In multi-master mode, the first row that the transaction locked exclusively. Instances take turns on it.
    first_row: Option<Key>,
    /// The height at which the transaction read `first_row`, saved before the commit consumes the locked keys.
    first_row_height: Option<Height>,
}

impl GroupParticipation {
    /// Returns the uncommitted row that the transaction reads instead of the newest committed version.
    pub(super) fn inherited(&self, key: &Key) -> Option<&RowVersion> {
        self.inherited.get(key)
    }
}

impl Engine {
    /// Returns the writer slot of a transaction, unless the transaction is this instance's own.
    pub(super) fn other_writer(&self, txn: TxnId) -> Option<WriterSlot> {
        let own = self.writer_slot.load(Ordering::SeqCst);
        Some(txn.writer_slot).filter(|writer_slot| own != u32::from(writer_slot.0) + 1)
    }
}

impl EngineTxn {
    /// Implements [`node_store_api::row_store::StoreTxn::allow_commit_groups`].
    pub(super) fn enable_grouping(&mut self) {
        // A group does not validate the reads of SERIALIZABLE members, and no snapshot contains an inherited value.
        // The lock server releases a lock only after the outcome, so a group would have a single member.
        self.grouping.is_allowed = self.options.single_statement
            && !self.validates_all_reads()
            && !self.options.snapshot_isolation
            && !self.options.cluster_row_locks;
    }

    /// Completes the acquisition of a row lock. If a group writes the row, the transaction inherits the group's
    /// value or waits for the group's outcome. Returns whether an earlier read of the row may be outdated.
    pub(super) fn resolve_uncommitted_row(
        &mut self,
        (key, mode): (&Key, LockMode),
        wait: Duration,
        mut waited: bool,
    ) -> Result<bool, StoreError> {
        let may_inherit = self.grouping.is_allowed && mode != LockMode::Shared && !is_catalog_key(key);
        self.grouping.is_contended |= may_inherit && waited;
        let takes_turns = may_inherit
            && self.engine.config.mode == ClusterMode::MultiMaster
            && self.grouping.first_row.is_none();
        if takes_turns {
            self.grouping.first_row = Some(key.clone());
        }
        if self.engine.groups.is_idle.load(Ordering::Acquire) || self.locked.contains_key(key) {
            return Ok(waited);
        }
        let Some(&(owner, _)) = self.owner.as_ref() else { return Ok(waited) };
        self.grouping.inherited.remove(key);
        let (request, began) = (RowRequest { owner, key, may_inherit, takes_turns }, runtime::now());
        let error = loop {
            let access =
                self.engine.groups.update(|all, now| all.access_row(request, now, Thread::current()));
            self.grouping.is_contended |= may_inherit && access != RowAccess::Committed;
            match access {
                RowAccess::Committed => return Ok(waited),
                RowAccess::Inherited(row) => {
                    self.grouping.participant = Some(owner);
                    self.grouping.inherited.insert(key.clone(), row);
                    return Ok(true);
                }
                RowAccess::Wait(_) if self.options.killed.load(Ordering::Relaxed) => {
                    break StoreError::Killed;
                }
                RowAccess::Wait(None) if runtime::elapsed(began) >= wait => break StoreError::LockTimeout,
                RowAccess::Wait(until) => self.engine.groups.park(until),
            }
            waited = true;
        };
        self.engine.lock_manager.release_recent(owner, key);
        Err(error)
    }

    /// Stops reading the inherited value of a key whose lock the transaction has released.
    pub(super) fn forget_unlocked_row(&mut self, key: &Key) {
        if !self.grouping.inherited.is_empty() && !self.locked.contains_key(key) {
            self.grouping.inherited.remove(key);
        }
    }

    /// Prepares a read of the newest committed versions in a range. A transaction that has inherited one value
    /// of a group must also see the group's other changes.
    pub(super) fn await_group_writes_within(&mut self, range: KeySpan<'_>) -> Result<(), StoreError> {
        let overlaps = |owner| self.engine.groups.update(|all, _| all.depends_on_writes_within(owner, range));
        if self.grouping.participant.is_some_and(overlaps) { self.await_groups() } else { Ok(()) }
    }

    /// Returns whether the transaction has inherited a value.
    pub(super) fn depends_on_groups(&self) -> bool {
        self.grouping.participant.is_some()
    }

    /// Waits until the groups that the transaction has inherited from have committed, and aborts it otherwise.
    pub(super) fn await_groups(&mut self) -> Result<(), StoreError> {
        let Some(owner) = self.grouping.participant else { return Ok(()) };
        loop {
            match self.engine.groups.update(|all, _| all.poll_dependencies(owner, Thread::current())) {
                Poll::Ready(result) => return result.map_err(|error| self.abort_after_group_failure(error)),
                Poll::Pending if self.options.killed.load(Ordering::Relaxed) => {
                    return Err(self.abort(StoreError::Killed));
                }
                Poll::Pending => self.engine.groups.park(None),
            }
        }
    }

    fn abort_after_group_failure(&mut self, error: CommitError) -> StoreError {
        match error {
            CommitError::Conflict(detail) => {
                let first_row = self.grouping.first_row.clone().zip(self.first_row_height());
                self.lose_vote(detail, first_row.into_iter().collect())
            }
            CommitError::Unavailable(reason) => self.abort(StoreError::Unavailable { reason }),
            CommitError::Unknown(reason) => self.abort(StoreError::OutcomeUnknown { reason }),
            CommitError::Fenced => self.abort(StoreError::ReadOnly),
        }
    }

    /// Commits a transaction with writes as a member of a group. Returns false if the transaction must be
    /// proposed alone, in which case all of its bases are committed versions.
    pub(super) fn commit_in_group(&mut self) -> Result<bool, StoreError> {
        self.grouping.first_row_height = self.first_row_height();
        let Some((owner, inbox)) = self.owner.as_ref().filter(|_| self.grouping.is_contended).cloned() else {
            return Ok(false);
        };
        // The read check of a parent row follows that row's updates, which a group's read checks cannot do.
        let ranges = self.read_ranges();
        let bytes = commit_groups::member_bytes(
            &self.locked,
            &ranges,
            self.write_set.rows(),
            self.engine.config.mode,
        );
        let Some(bytes) = bytes.filter(|_| !self.has_parent_rows()) else {
            self.await_groups()?;
            self.engine.groups.update(|all, _| all.rebase(owner, &mut self.locked));
            return Ok(false);
        };
        let mut keys = loop {
            self.compute_dependencies()?;
            // A commit is reported to lock holders before it is reported to the groups. With an empty inbox,
            // every conflicting commit is therefore still to be reported to the groups.
            let joined = self.engine.groups.update(|all, now| {
                (!inbox.has_notifications() && all.can_join(owner, bytes))
                    .then(|| all.join(owner, &mut self.locked, &ranges, self.write_set.take(), now))
            });
            match joined {
                Some(keys) => break keys,
                None => self.await_groups()?,
            }
        };
        self.grouping.participant = Some(owner);
        // The next statement for the row may be waiting at the index entry through which this one found it.
        keys.extend(self.unread_locks.keys().filter(|key| !self.locked.contains_key(*key)).cloned());
        keys.sort_unstable();
        if !self.engine.lock_manager.release_keys(owner, &keys) {
            self.engine.groups.update(|all, _| all.on_last_member(owner));
        }
        self.snapshot.take().into_iter().for_each(|snapshot| self.engine.snapshots.release(snapshot));
        self.run_member(owner).map(|()| true).map_err(|error| self.abort_after_group_failure(error))
    }

    /// Waits for the outcome of the transaction's group. `KILL` does not end the wait, because the group
    /// contains the transaction's writes.
    fn run_member(&self, owner: LockOwner) -> Result<(), CommitError> {
        let engine = &self.engine;
        loop {
            // Holding the cache's lock keeps purging from starting between the two reads.
            let cache = engine.cache.read();
            let step = engine.groups.update(|all, now| {
                let applied = engine.snapshots.latest_vector();
                all.poll_member(owner, (&applied, cache.is_purging()), now, Thread::current())
            });
            drop(cache);
            match step {
                MemberStep::Wait(until) => engine.groups.park(until),
                MemberStep::Propose { group, proposal, is_suspect: true, .. }
                    if !self.has_current_bases(&proposal) =>
                {
                    let error = CommitError::Conflict("a row was changed by a large transaction".to_owned());
                    engine.groups.update(|all, _| all.finish(group, Err(error)));
                }
                MemberStep::Propose { group, proposal, members, .. } => {
                    self.propose_group(group, proposal, members)
                }
                MemberStep::Finished(result) => return result,
            }
        }
    }

    /// Reads the keys of a proposal, and returns whether each is known to be still at its base.
    fn has_current_bases(&self, Proposal { writes, checks, .. }: &Proposal) -> bool {
        let writes = writes.iter().map(|write| (&write.key, write.base));
        writes.chain(checks.iter().map(|check| (&check.key, check.base))).all(|(key, base)| {
            let Ok(newest) = self.engine.read_point(self.read_context(), key, ReadView::Newest) else {
                return false;
            };
            match is_purge_floor_version(base) {
                true => newest.is_none_or(|newest| newest.value.is_none()),
                false => newest.map(|newest| newest.ver) == base,
            }
        })
    }

    fn propose_group(&self, group: GroupId, proposal: Proposal, members: usize) {
        let began = runtime::now();
        let result = self.volume.commit(proposal);
        if result.is_ok() {
            self.volume.count_merged_commits(members - 1, runtime::elapsed(began));
        }
        self.engine.groups.update(|all, _| all.finish(group, result));
    }

    /// Returns the height at which the transaction read its first locked row, if that row exists.
    fn first_row_height(&self) -> Option<Height> {
        let locked = self.locked.get(self.grouping.first_row.as_ref()?).filter(|locked| locked.live);
        self.grouping.first_row_height.or(locked.map(|locked| locked.height()))
    }

    /// Makes the retry of a statement that has lost a conflict wait for this instance's turn on its row.
    pub(super) fn request_turn(&mut self) {
        let (Some(read), Some(key)) = (self.first_row_height(), self.grouping.first_row.take()) else {
            return;
        };
        // Holding the cache's lock keeps a commit from being applied before the row is registered.
        let cache = self.engine.cache.read();
        let newest = match cache.get(&key, ReadView::Newest) {
            CacheLookup::Hit(Some(row)) => Some((row.ver.height, self.engine.other_writer(row.ver.txn))),
            _ => None,
        };
        self.engine.groups.update(|all, now| all.on_lost_conflict(&key, read, newest, now));
    }

    /// Removes a transaction that has ended from the commit groups.
    pub(super) fn leave_groups(&mut self) {
        if let Some(owner) = self.grouping.participant.take() {
            self.engine.groups.update(|all, _| all.leave(owner));
        }
    }
}
