//! Merges a chain of transactions on the same rows into one proposal (`docs/rfcs/0020-hot-rows.md`).
//!
//! A committing transaction becomes a *member* of a *commit group*, and releases the locks on the keys that it
//! has written. The next holder of such a lock either *inherits* the group's uncommitted value, or waits for the
//! group's outcome. This module maintains three invariants:
//!
//! - Every base in a proposal is a committed version. A group that builds on another group, its *predecessor*,
//!   is therefore proposed only after the predecessor has committed.
//! - A transaction that has inherited a value commits in the same group as that value, or after that group.
//! - A group is not proposed after another commit has changed a key that the group writes or checks, or
//!   another instance has written into one of its read ranges.
//!
//! This module does not block. A call that cannot proceed registers a waker of type `W`. The caller wakes the
//! results of [`CommitGroups::take_wakeups`], and each woken transaction repeats its call.

mod turns;

use std::collections::BTreeMap;
use std::task::Poll;

use bytes::Bytes;

use self::turns::WriterTurns;
use crate::coordinator::{Millis, Proposal};
use crate::ids::{Height, Key, KeyMap, KeyVersion, TxnId, VersionVector, WriterSlot};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::instance::CommitError;
use crate::invariants::debug_assert_invariant;
use crate::locked_keys::{self, LockedKey};
use crate::locks::{GapLocks, KeySpan, LockOwner};
use crate::purge;
use crate::quorum::ClusterMode;
use crate::read_ranges::{self, ReadRanges};
use crate::txn::{BULK_BYTES_MIN, CATALOG_PREFIX, ReadCheck, Txn, WRITE_OVERHEAD_BYTES, Write};
use crate::wire::RowVersion;

/// Maximum number of transactions in one group.
const MEMBERS_MAX: usize = 256;
/// Maximum number of keys that a member may have locked.
const MEMBER_KEYS_MAX: usize = 256;

/// Identifies a commit group within its instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupId(u64);

/// A transaction's request for the row whose lock it has just acquired.
#[derive(Clone, Copy, Debug)]
pub struct RowRequest<'a> {
    pub owner: LockOwner,
    pub key: &'a Key,
    /// Whether the lock is exclusive, and the transaction can be run again if a group fails.
    pub may_inherit: bool,
    /// Whether the transaction waits for this instance's turn if several instances keep updating the row.
    pub takes_turns: bool,
}

/// The response to a [`RowRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowAccess {
    /// No group writes the key, so the transaction reads the newest committed version.
    Committed,
    /// The transaction reads this uncommitted value. The version is provisional until [`CommitGroups::rebase`].
    Inherited(RowVersion),
    /// The transaction repeats the request when it is woken, or at this time.
    Wait(Option<Millis>),
}

/// What a member of a group does next.
#[derive(Debug)]
pub enum MemberStep {
    /// The member polls again when it is woken, or at this time.
    Wait(Option<Millis>),
    /// The member submits the proposal, and passes the result to [`CommitGroups::finish`].
    Propose {
        group: GroupId,
        proposal: Proposal,
        members: usize,
        /// Whether a large commit may have replaced a base. The member must then read the keys first.
        is_suspect: bool,
    },
    Finished(Result<(), CommitError>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GroupState {
    /// The group waits for more members until this time.
    Gathering(Millis),
    /// The group is proposed as soon as it has no predecessor. Transactions can still join until then.
    Ready,
    Proposed,
}

#[derive(Debug)]
struct CommitGroup<W> {
    /// The first base and the last value of each written key.
    writes: BTreeMap<Key, Write>,
    /// The read checks of keys that the group does not write.
    checks: BTreeMap<Key, Option<KeyVersion>>,
    /// The union of the members' read ranges.
    ranges: GapLocks,
    /// An upper bound of the proposal's encoded size.
    bytes: usize,
    /// The first member proposes the group.
    members: Vec<LockOwner>,
    state: GroupState,
    predecessor: Option<GroupId>,
    successor: Option<GroupId>,
    wakers: BTreeMap<LockOwner, W>,
    /// Whether a large commit may have written one of the keys.
    is_suspect: bool,
}

impl<W> CommitGroup<W> {
    fn has_capacity_for(&self, bytes: usize) -> bool {
        self.bytes + bytes <= BULK_BYTES_MIN && self.members.len() < MEMBERS_MAX
    }
    fn has_read_range_written_by(&self, txn: &Txn) -> bool {
        match &txn.bulk {
            Some(bulk) => bulk.ranges.iter().any(|range| self.ranges.overlaps(&range.first, &range.last)),
            None => txn.writes.iter().any(|write| self.ranges.overlaps(&write.key, &write.key)),
        }
    }
    fn writes_within(&self, (start, end): KeySpan<'_>) -> bool {
        self.writes.range::<Key, _>(start..).next().is_some_and(|(key, _)| end.is_none_or(|end| key < end))
    }
}

/// A transaction that is a member of a group or has inherited a value.
#[derive(Debug, Default)]
struct Participant {
    /// The newest undecided group that must commit for this transaction to succeed.
    group: Option<GroupId>,
    is_member: bool,
    /// For each inherited key, its newest committed version.
    bases: BTreeMap<Key, Option<KeyVersion>>,
    /// The error of a failed group.
    error: Option<CommitError>,
}

/// An instance's undecided commit groups, and the transactions that depend on them.
#[derive(Debug)]
pub struct CommitGroups<W> {
    mode: ClusterMode,
    next_group: u64,
    groups: BTreeMap<GroupId, CommitGroup<W>>,
    /// For each key that a group writes, the newest such group.
    newest_groups: KeyMap<GroupId>,
    participants: BTreeMap<LockOwner, Participant>,
    turns: WriterTurns<W>,
    /// Whether a proposal has failed for lack of storage, and no transaction has committed since.
    is_volume_failing: bool,
    wakeups: Vec<W>,
}

/// Returns the size that a transaction adds to a group, or `None` if the transaction must be proposed alone.
pub fn member_bytes(
    locked: &KeyMap<LockedKey>,
    ranges: &[ReadCheck],
    changes: &BTreeMap<Key, Option<Bytes>>,
    mode: ClusterMode,
) -> Option<usize> {
    let has_seal = || mode == ClusterMode::MultiMaster && locked.values().any(|locked| locked.sealed);
    if locked.len() + ranges.len() > MEMBER_KEYS_MAX
        || has_seal()
        || changes.keys().any(|key| key.starts_with(&CATALOG_PREFIX))
        || !changes.iter().any(|(key, value)| locked[key].is_written_by(value.as_ref()))
    {
        return None;
    }
    let bounds = ranges.iter().map(|bound| &bound.key);
    let keys: usize = locked.keys().chain(bounds).map(|key| key.len() + WRITE_OVERHEAD_BYTES).sum();
    let values: usize = changes.values().flatten().map(Bytes::len).sum();
    Some(keys + values).filter(|bytes| *bytes <= BULK_BYTES_MIN / 2)
}

impl<W> CommitGroups<W> {
    pub fn new(mode: ClusterMode) -> CommitGroups<W> {
        CommitGroups {
            mode,
            next_group: 0,
            groups: BTreeMap::new(),
            newest_groups: KeyMap::default(),
            participants: BTreeMap::new(),
            turns: WriterTurns::default(),
            is_volume_failing: false,
            wakeups: Vec::new(),
        }
    }

    /// Returns whether [`CommitGroups::access_row`] can be skipped, because every row is committed and free.
    pub fn is_idle(&self) -> bool {
        self.groups.is_empty() && self.participants.is_empty() && self.turns.is_empty()
    }

    /// Returns the wakers of the transactions that should repeat their calls.
    pub fn take_wakeups(&mut self) -> Vec<W> {
        std::mem::take(&mut self.wakeups)
    }

    /// Returns the value that a group is about to give the key, if any group writes the key.
    pub fn uncommitted_value(&self, key: &Key) -> Option<&Option<Bytes>> {
        Some(&self.groups[self.newest_groups.get(key)?].writes[key].value)
    }

    /// Returns whether a group that has been proposed writes the key.
    pub fn is_proposed(&self, key: &Key) -> bool {
        let Some(group) = self.newest_groups.get(key).map(|id| &self.groups[id]) else { return false };
        group.state == GroupState::Proposed
            || group.predecessor.is_some_and(|id| self.groups[&id].writes.contains_key(key))
    }

    // ---- reads ----

    /// Decides which value of a row the new holder of its lock reads.
    pub fn access_row(&mut self, request: RowRequest<'_>, now: Millis, waker: W) -> RowAccess {
        let RowRequest { owner, key, may_inherit, takes_turns } = request;
        let dependency = self.participants.get_mut(&owner).and_then(|participant| {
            participant.bases.remove(key);
            participant.group
        });
        let Some(&id) = self.newest_groups.get(key) else {
            let turn = takes_turns.then(|| self.turns.wait_for_turn(key, now, waker)).flatten();
            return turn.map_or(RowAccess::Committed, |until| RowAccess::Wait(Some(until)));
        };
        let group = &self.groups[&id];
        // A transaction can join only one group, so it inherits only from a group and that group's predecessor.
        let is_same_chain = [None, Some(id), group.predecessor, group.successor].contains(&dependency);
        if !may_inherit || !is_same_chain || !self.can_extend(group) {
            self.wait_for_outcome(id, owner, waker);
            return RowAccess::Wait(None);
        }
        let Write { base, value, .. } = group.writes[key].clone();
        let participant = self.participants.entry(owner).or_default();
        participant.group = dependency.max(Some(id));
        participant.bases.insert(key.clone(), base);
        RowAccess::Inherited(RowVersion { ver: base.unwrap_or_default(), value })
    }

    /// Returns whether a transaction may build on the group's values. In multi-master mode a proposed group has
    /// no successor, because one instance's successors would keep the other instances from the row. While the
    /// volume fails, successors would only use up their retries.
    fn can_extend(&self, group: &CommitGroup<W>) -> bool {
        group.state != GroupState::Proposed
            || self.mode == ClusterMode::SingleMaster && !self.is_volume_failing
    }

    /// Returns whether the groups that the transaction depends on write a key in the range. A read of that range
    /// must then wait for them, because it would otherwise see only a part of their changes.
    pub fn depends_on_writes_within(&self, owner: LockOwner, range: KeySpan<'_>) -> bool {
        let newest = self.participants.get(&owner).and_then(|participant| participant.group);
        std::iter::successors(newest, |id| self.groups[id].predecessor)
            .any(|id| self.groups[&id].writes_within(range))
    }

    /// Waits until every group that the transaction has inherited from has committed, or one has failed.
    pub fn poll_dependencies(&mut self, owner: LockOwner, waker: W) -> Poll<Result<(), CommitError>> {
        match self.participants.get(&owner) {
            Some(Participant { error: Some(error), .. }) => Poll::Ready(Err(error.clone())),
            Some(&Participant { group: Some(id), .. }) => {
                self.wait_for_outcome(id, owner, waker);
                Poll::Pending
            }
            _ => Poll::Ready(Ok(())),
        }
    }

    /// Registers a waker for the group's outcome. The waiting transaction may hold a lock that further members
    /// would need, so the group stops gathering.
    fn wait_for_outcome(&mut self, id: GroupId, owner: LockOwner, waker: W) {
        self.group_mut(id).wakers.insert(owner, waker);
        self.stop_gathering(id);
    }

    // ---- commits ----

    /// Returns whether a transaction of this size can join a group now. Otherwise it must first wait for
    /// [`CommitGroups::poll_dependencies`].
    pub fn can_join(&self, owner: LockOwner, bytes: usize) -> bool {
        let Some(participant) = self.participants.get(&owner) else { return true };
        participant.error.is_none()
            && participant.group.is_none_or(|id| self.can_extend(&self.groups[&id]))
            && self.open_group(owner).is_none_or(|id| self.groups[&id].has_capacity_for(bytes))
    }

    /// Returns the unproposed group that the transaction would join, if that group exists already.
    fn open_group(&self, owner: LockOwner) -> Option<GroupId> {
        let id = self.participants.get(&owner)?.group?;
        let group = &self.groups[&id];
        if group.state == GroupState::Proposed { group.successor } else { Some(id) }
    }

    /// Replaces the provisional versions of the inherited keys with their newest committed versions.
    pub fn rebase(&self, owner: LockOwner, locked: &mut KeyMap<LockedKey>) {
        for (key, base) in self.participants.get(&owner).into_iter().flat_map(|it| &it.bases) {
            if let Some(locked) = locked.get_mut(key) {
                locked.base = *base;
            }
        }
    }

    /// Adds a transaction to a group, and returns the sorted keys whose locks it may now release. The
    /// transaction must have passed [`member_bytes`] and [`CommitGroups::can_join`], and no commit may have
    /// changed a key that it has locked.
    pub fn join(
        &mut self,
        owner: LockOwner,
        locked: &mut KeyMap<LockedKey>,
        ranges: &[ReadCheck],
        changes: BTreeMap<Key, Option<Bytes>>,
        now: Millis,
    ) -> Vec<Key> {
        let bytes =
            member_bytes(locked, ranges, &changes, self.mode).expect("the transaction may be a member");
        assert!(self.can_join(owner, bytes), "the transaction cannot join a group yet");
        self.rebase(owner, locked);
        let (writes, checks) = locked_keys::build_write_set(locked, changes, Vec::new(), self.mode);
        let keys: Vec<Key> = writes.iter().map(|write| write.key.clone()).collect();
        keys.iter().for_each(|key| _ = locked.remove(key));
        let id = self.open_group(owner).unwrap_or_else(|| self.create_group(owner, &keys));
        let gather_until = now + self.turns.gather_timeout();
        let group = self.group_mut(id);
        for write in writes {
            let value = write.value.clone();
            // The write protects the checked version. A check beside the write would be a seal.
            group.checks.remove(&write.key);
            group.writes.entry(write.key.clone()).or_insert(write).value = value;
        }
        for ReadCheck { key, base } in checks {
            if !group.writes.contains_key(&key) {
                group.checks.entry(key).or_insert(base);
            }
        }
        ReadRanges::of(ranges).spans().for_each(|(start, end)| group.ranges.add((&start, end.as_ref())));
        group.bytes += bytes;
        group.members.push(owner);
        if let GroupState::Gathering(until) = &mut group.state {
            *until = gather_until;
        }
        self.newest_groups.extend(keys.iter().map(|key| (key.clone(), id)));
        self.participants
            .insert(owner, Participant { group: Some(id), is_member: true, ..Participant::default() });
        keys
    }

    fn create_group(&mut self, owner: LockOwner, keys: &[Key]) -> GroupId {
        self.next_group += 1;
        let id = GroupId(self.next_group);
        let predecessor = self.participants.get(&owner).and_then(|participant| participant.group);
        if let Some(predecessor) = predecessor {
            self.group_mut(predecessor).successor = Some(id);
        }
        // A single writer's next group fills up during the vote on this one. An instance without a place in a
        // row's rotation must propose before the instance whose turn it is.
        let gathers =
            self.mode == ClusterMode::MultiMaster && !keys.iter().any(|key| self.turns.is_newcomer(key));
        let group = CommitGroup {
            writes: BTreeMap::new(),
            checks: BTreeMap::new(),
            ranges: GapLocks::default(),
            bytes: 0,
            members: Vec::new(),
            state: if gathers { GroupState::Gathering(0) } else { GroupState::Ready },
            predecessor,
            successor: None,
            wakers: BTreeMap::new(),
            is_suspect: false,
        };
        self.groups.insert(id, group);
        id
    }

    /// Reports that no transaction was waiting for the locks that this member released.
    pub fn on_last_member(&mut self, owner: LockOwner) {
        if let Some(id) = self.participants.get(&owner).and_then(|participant| participant.group) {
            self.stop_gathering(id);
        }
    }

    fn stop_gathering(&mut self, id: GroupId) {
        let group = self.group_mut(id);
        if matches!(group.state, GroupState::Gathering(_)) {
            group.state = GroupState::Ready;
            self.wake_proposer(id);
        }
    }

    fn wake_proposer(&mut self, id: GroupId) {
        let group = self.group_mut(id);
        let waker = group.wakers.remove(&group.members[0]);
        self.wakeups.extend(waker);
    }

    /// Returns a member's next step. `applied` is the instance's applied position, and every commit in it must
    /// have been passed to [`CommitGroups::on_commit`].
    pub fn poll_member(
        &mut self,
        owner: LockOwner,
        (applied, is_purging): (&VersionVector, bool),
        now: Millis,
        waker: W,
    ) -> MemberStep {
        let participant = &self.participants[&owner];
        let Some(id) = participant.group else {
            return MemberStep::Finished(participant.error.clone().map_or(Ok(()), Err));
        };
        let group = self.group_mut(id);
        let is_next = group.predecessor.is_none() || is_injected(InjectedBug::SuccessorProposedEarly);
        let proposes = group.members[0] == owner && group.state != GroupState::Proposed && is_next;
        let gather_until = match group.state {
            GroupState::Gathering(until) if proposes && now < until => Some(until),
            _ => None,
        };
        if !proposes || gather_until.is_some() {
            group.wakers.insert(owner, waker);
            return MemberStep::Wait(gather_until);
        }
        debug_assert_invariant!(
            group.predecessor.is_none(),
            "a commit group is proposed only after its predecessor has committed: {id:?}"
        );
        group.state = GroupState::Proposed;
        let mut writes: Vec<Write> = group.writes.values().cloned().collect();
        let check = |(key, base): (&Key, &Option<KeyVersion>)| ReadCheck { key: key.clone(), base: *base };
        let mut checks: Vec<ReadCheck> = group.checks.iter().map(check).collect();
        if is_purging {
            purge::use_purge_floor_as_base(&mut writes, &mut checks, applied);
            group.writes.values_mut().zip(&writes).for_each(|(kept, write)| kept.base = write.base);
        }
        checks.extend(read_ranges::encode(group.ranges.iter()));
        let proposal = Proposal { ticket: 0, deps: applied.clone(), writes, checks, bulk: None };
        MemberStep::Propose {
            group: id,
            proposal,
            members: group.members.len(),
            is_suspect: group.is_suspect,
        }
    }

    /// Records the outcome of a group's proposal. A committed group must have been applied.
    pub fn finish(&mut self, id: GroupId, result: Result<TxnId, CommitError>) {
        let txn = match result {
            Ok(txn) => txn,
            Err(error) => return self.fail(id, &error),
        };
        let group = self.remove_group(id);
        debug_assert_invariant!(
            group.state == GroupState::Proposed,
            "only a proposed commit group commits: {id:?} is {:?}",
            group.state
        );
        let version = |key: &Key| group.writes.get(key).map(|write| write.version(txn));
        for participant in self.participants.values_mut() {
            participant.group.take_if(|group| *group == id);
            participant.bases.iter_mut().for_each(|(key, base)| *base = version(key).or(*base));
        }
        if let Some(next) = group.successor {
            let successor = self.group_mut(next);
            successor.predecessor = None;
            successor.writes.values_mut().for_each(|write| write.base = version(&write.key).or(write.base));
            self.wake_proposer(next);
        }
    }

    /// Fails a group, its successor, and the transactions that depend on them.
    fn fail(&mut self, id: GroupId, error: &CommitError) {
        // A transaction that was never proposed has certainly failed, and may succeed when it runs again.
        let unproposed = match error {
            CommitError::Unknown(reason) | CommitError::Unavailable(reason) => {
                self.is_volume_failing = true;
                CommitError::Conflict(format!("an earlier update of the row was not confirmed: {reason}"))
            }
            error => error.clone(),
        };
        if let Some(next) = self.groups[&id].successor
            && self.groups[&next].state != GroupState::Proposed
        {
            self.fail(next, &unproposed);
        }
        if let Some(next) = self.remove_group(id).successor {
            self.group_mut(next).predecessor = None;
        }
        for participant in self.participants.values_mut().filter(|it| it.group == Some(id)) {
            participant.group = None;
            participant.error = Some(if participant.is_member { error } else { &unproposed }.clone());
        }
    }

    fn remove_group(&mut self, id: GroupId) -> CommitGroup<W> {
        let mut group = self.groups.remove(&id).expect("the group is undecided");
        for key in group.writes.keys() {
            if self.newest_groups.get(key) == Some(&id) {
                match group.predecessor.filter(|earlier| self.groups[earlier].writes.contains_key(key)) {
                    Some(earlier) => self.newest_groups.insert(key.clone(), earlier),
                    None => self.newest_groups.remove(key),
                };
            }
        }
        if let Some(earlier) = group.predecessor {
            self.group_mut(earlier).successor = None;
        }
        self.wakeups.extend(std::mem::take(&mut group.wakers).into_values());
        group
    }

    fn group_mut(&mut self, id: GroupId) -> &mut CommitGroup<W> {
        self.groups.get_mut(&id).expect("the group is undecided")
    }

    /// Forgets a transaction that has ended.
    pub fn leave(&mut self, owner: LockOwner) {
        self.participants.remove(&owner);
    }

    // ---- other commits ----

    /// Handles a commit before it becomes part of the applied position. `writer` is `None` for this instance.
    pub fn on_commit(&mut self, txn: &Txn, writer: Option<WriterSlot>, now: Millis) {
        self.is_volume_failing = false;
        self.turns.on_commit(txn, writer, now, &mut self.wakeups);
        if self.groups.is_empty() || is_injected(InjectedBug::GroupIgnoresCommits) {
            return;
        }
        // The members' locks keep this instance's own transactions out of their ranges.
        let has_phantom = |id: &GroupId| writer.is_some() && self.groups[id].has_read_range_written_by(txn);
        for id in self.unproposed_groups().filter(has_phantom).collect::<Vec<_>>() {
            self.fail(
                id,
                &CommitError::Conflict("another instance has written into a locked range".to_owned()),
            );
        }
        let is_written = |key: &Key| match &txn.bulk {
            Some(bulk) => bulk.ranges.iter().any(|range| range.first <= *key && *key <= range.last),
            None => txn.writes.binary_search_by(|write| write.key.cmp(key)).is_ok(),
        };
        // A commit that writes a key of a group's predecessor is either that predecessor, or makes it fail.
        let is_overwritten = |group: &CommitGroup<W>| {
            let inherited = group.predecessor.map(|id| &self.groups[&id].writes);
            let mut keys = group.writes.keys().chain(group.checks.keys());
            let is_inherited =
                |key| txn.bulk.is_none() && inherited.is_some_and(|writes| writes.contains_key(key));
            keys.any(|key| is_written(key) && !is_inherited(key))
        };
        let stale = self.unproposed_groups().filter(|id| is_overwritten(&self.groups[id]));
        for id in stale.collect::<Vec<_>>() {
            match self.groups.get_mut(&id) {
                Some(group) if txn.bulk.is_some() => group.is_suspect = true,
                _ => self
                    .fail(id, &CommitError::Conflict("a row was changed by another transaction".to_owned())),
            }
        }
    }

    /// Fails every group that has not been proposed, because the instance has lost its writer slot or may have
    /// missed commits.
    pub fn fail_unproposed(&mut self, error: &CommitError) {
        for id in self.unproposed_groups().collect::<Vec<_>>() {
            self.fail(id, error);
        }
    }

    fn unproposed_groups(&self) -> impl Iterator<Item = GroupId> {
        self.groups.iter().filter(|(_, group)| group.state != GroupState::Proposed).map(|(id, _)| *id)
    }

    /// Starts taking turns on a row, after a transaction that read the row at height `read` has lost a conflict.
    /// `newest` is the row's newest applied height and the writer of that version, which is `None` for this
    /// instance.
    pub fn on_lost_conflict(
        &mut self,
        key: &Key,
        read: Height,
        newest: Option<(Height, Option<WriterSlot>)>,
        now: Millis,
    ) {
        if self.mode == ClusterMode::MultiMaster {
            self.turns.on_lost_conflict(key, read, newest, now);
        }
    }
}
