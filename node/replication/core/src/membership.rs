//! Volume membership: how a volume forms, which disk each storage node has, and how a new disk joins.
//!
//! A volume forms once, from N empty disks. Node 0 proposes a volume id, every node persists `Forming`, and a
//! node becomes a `Member` when it has seen all N do so. An empty disk whose peer is a member has therefore
//! lost its promises.
//!
//! ```text
//! Empty ── all others empty or forming, and alike ──▶ Forming ── all others forming or members ──▶ Member
//!   └───── any other is a member or lost ──▶ Lost ◀── log damaged or gone ────────────────────────┘
//! ```
//!
//! A disk initialized from a base backup counts as empty until the volume forms (`docs/rfcs/0012-base-backups.md`).
//! All N disks must have the same backup, because a disk without it would be a member that has lost every
//! row.
//!
//! A node that loses its disk loses its votes and promises. Its node number may be reused only under rules
//! that preserve quorum intersection (`docs/rfcs/0005-readmission.md`):
//!
//! - Each node number has a *generation*, which increases when its disk is replaced. Every node persists the
//!   [`DiskGenerations`], never decreases them, and sends a change before its next reply.
//! - Replies count toward one quorum only if they were sent under the same generations. A lost disk's vote is
//!   therefore never combined with a vote cast after its successor was announced.
//! - A new disk announces itself to the members ([`crate::wire::Request::Join`]), and a write quorum of them
//!   *reports* every known transaction. That includes everything the lost disk helped to choose, because each
//!   such quorum also contained a reporting node.
//! - The new disk votes only when it has the rows and the outcome of every reported transaction, so it cannot
//!   contradict the lost disk.

use std::collections::{BTreeMap, BTreeSet};

use crate::acceptor::WriterSlotState;
use crate::apply_order::TxnApplyOrder;
use crate::ids::{Epoch, Seq, StorageId, TxnId, TxnOutcome, TxnStreamId, WriterSlot};
use crate::quorum::Quorum;
use crate::txn::SharedTxn;
use crate::wire::{DecodeError, Membership, Wire, WireReader, WireWriter, wire_struct};

/// Returns the node's next membership state, given the other nodes' states (`None` if unknown). `same_start`
/// says whether they have the same initial data as this node. `proposal` is the id that node 0 gives a new
/// volume.
pub fn next_membership(
    own: Membership,
    id: StorageId,
    others: &[Option<Membership>],
    same_start: bool,
    proposal: u64,
) -> Option<Membership> {
    let known = || others.iter().flatten();
    match own {
        Membership::Empty => {
            let lost = known().find_map(|other| match other {
                Membership::Member(volume) | Membership::Lost(volume) => Some(*volume),
                Membership::Empty | Membership::Forming(_) => None,
            });
            let forming = || known().find(|other| matches!(other, Membership::Forming(_))).copied();
            let first = || (id == StorageId(0)).then_some(Membership::Forming(proposal));
            match lost {
                Some(volume) => Some(Membership::Lost(volume)),
                None if others.contains(&None) || !same_start => None,
                None => forming().or_else(first),
            }
        }
        Membership::Forming(volume) => {
            let formed = |other: &Option<Membership>| {
                [Membership::Forming(volume), Membership::Member(volume)].map(Some).contains(other)
            };
            others.iter().all(formed).then_some(Membership::Member(volume))
        }
        Membership::Member(_) | Membership::Lost(_) => None,
    }
}

/// Returns a node's membership state after its disk has lost data.
pub fn lost(before: Membership) -> Membership {
    match before {
        Membership::Empty => Membership::Lost(0),
        Membership::Forming(volume) | Membership::Member(volume) | Membership::Lost(volume) => {
            Membership::Lost(volume)
        }
    }
}

pub const NODES_MAX: usize = 6;

/// Identifies one of the successive disks of a storage node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DiskGeneration {
    /// Number of earlier disks of this storage node.
    pub number: u64,
    /// Random identifier that distinguishes two disks with the same generation number. It is 0 for the first
    /// generation.
    pub disk: u64,
}
wire_struct!(DiskGeneration { number, disk });

/// The current disk generation of every storage node in a volume. Entries only increase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DiskGenerations([DiskGeneration; NODES_MAX]);

impl DiskGenerations {
    pub fn get(&self, node: StorageId) -> DiskGeneration {
        self.0.get(usize::from(node.0)).copied().unwrap_or_default()
    }
    /// Returns a copy with one node's generation replaced.
    #[must_use]
    pub fn with(mut self, node: StorageId, generation: DiskGeneration) -> DiskGenerations {
        if let Some(entry) = self.0.get_mut(usize::from(node.0)) {
            *entry = generation;
        }
        self
    }
    /// Merges two sets of disk generations by taking the newer one for each node.
    #[must_use]
    pub fn join(mut self, other: &DiskGenerations) -> DiskGenerations {
        for (own, other_generation) in self.0.iter_mut().zip(&other.0) {
            *own = (*own).max(*other_generation);
        }
        self
    }
}

impl Wire for DiskGenerations {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.0.iter().for_each(|generation| generation.put(out));
    }
    fn get(from: &mut WireReader) -> Result<DiskGenerations, DecodeError> {
        let mut generations = DiskGenerations::default();
        for entry in &mut generations.0 {
            *entry = Wire::get(from)?;
        }
        Ok(generations)
    }
}

/// A storage node's report to a peer that is rejoining with a new disk: all writer slots and transactions
/// that it knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinReport {
    /// Grants, fences and epoch closures per writer slot.
    pub writer_slots: Vec<(WriterSlot, WriterSlotState)>,
    /// For each writer slot and epoch, the sequence number up to which all decisions are known.
    pub settled: Vec<(WriterSlot, Epoch, Seq)>,
    /// The known decisions after the positions in `settled`, with the bodies of commits if available.
    pub decided: Vec<(TxnId, TxnOutcome, Option<SharedTxn>)>,
    /// Undecided transactions with a vote, a promise or an accepted value on this member.
    pub undecided: Vec<TxnId>,
}
wire_struct!(JoinReport { writer_slots, settled, decided, undecided });

/// The reports that a storage node with a new disk has collected from its peers.
pub struct JoinReports {
    quorum: Quorum,
    reports: BTreeMap<StorageId, JoinReport>,
}

impl JoinReports {
    pub fn new(quorum: Quorum) -> JoinReports {
        JoinReports { quorum, reports: BTreeMap::new() }
    }
    /// Adds a peer's report. Only the first report from each peer is kept, because the new disk needs only
    /// the transactions that the peer knew when it learned of the replacement.
    pub fn add_report(&mut self, from: StorageId, report: JoinReport) {
        self.reports.entry(from).or_insert(report);
    }
    pub fn reporters(&self) -> impl Iterator<Item = StorageId> + '_ {
        self.reports.keys().copied()
    }
    pub fn decided(&self) -> impl Iterator<Item = (TxnId, TxnOutcome, Option<SharedTxn>)> + '_ {
        self.reports.values().flat_map(|report| report.decided.iter().cloned())
    }
    pub fn has_quorum(&self) -> bool {
        self.reports.len() >= self.quorum.write()
    }
    /// Merges the writer slot grants and promises of all reports, so that the new disk never accepts an older
    /// ballot or epoch.
    ///
    /// Nodes may have granted one epoch to different processes. The lost disk may then have granted it to
    /// either, so the new disk grants it to neither.
    pub fn writer_slots(&self) -> BTreeMap<WriterSlot, WriterSlotState> {
        let mut merged: BTreeMap<WriterSlot, WriterSlotState> = BTreeMap::new();
        for (writer_slot, state) in self.reports.values().flat_map(|report| &report.writer_slots) {
            merged.entry(*writer_slot).and_modify(|have| have.merge(state)).or_insert_with(|| state.clone());
        }
        merged
    }
    /// Returns the reported transactions for which this node still lacks the outcome or, for a commit, the
    /// body. The new disk does not vote while there are any, or while [`JoinReports::is_behind`] is true.
    pub fn unresolved_txns(&self, ordering: &TxnApplyOrder) -> Vec<TxnId> {
        let decided = self.reports.values().flat_map(|report| report.decided.iter().map(|(txn, ..)| *txn));
        let undecided = self.reports.values().flat_map(|report| report.undecided.iter().copied());
        let all: BTreeSet<TxnId> = decided.chain(undecided).collect();
        all.into_iter().filter(|txn| !ordering.is_complete(*txn)).collect()
    }
    /// Returns whether this node still lags behind the reports: a reporting peer knew more decisions or a
    /// later epoch, or an earlier epoch still has undecided transactions here.
    pub fn is_behind(&self, ordering: &TxnApplyOrder) -> bool {
        let behind = |report: &JoinReport| {
            let settled = |(writer_slot, epoch, seq): &(WriterSlot, Epoch, Seq)| {
                ordering.settled(TxnStreamId { writer_slot: *writer_slot, epoch: *epoch }) < *seq
            };
            let opened = |(writer_slot, state): &(WriterSlot, WriterSlotState)| {
                ordering.opened(*writer_slot) < state.active
            };
            report.settled.iter().any(settled) || report.writer_slots.iter().any(opened)
        };
        // Earlier epochs must be fully decided here, because the lost disk may have implicitly accepted
        // ABORTs for them when those epochs were closed, and the reports do not list such ABORTs.
        let unfinished =
            |(writer_slot, epoch): (WriterSlot, Epoch)| ordering.ordered().get(writer_slot).epoch < epoch;
        self.reports.values().any(behind) || ordering.open_epochs().any(unfinished)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::quorum;
    use crate::ids::{Ballot, Incarnation};
    use crate::quorum::ClusterMode;
    use Membership::{Empty, Forming, Lost, Member};

    fn writer_slot(granted: u64, incarnation: u64, round: u32) -> WriterSlotState {
        let ballot = Ballot { round, proposer: Incarnation(incarnation) };
        WriterSlotState {
            granted: Epoch(granted),
            incarnation: Incarnation(incarnation),
            ballot,
            ..WriterSlotState::default()
        }
    }

    fn join_reports<const N: usize>(writer_slots: [WriterSlotState; N]) -> JoinReports {
        let mut join_reports = JoinReports::new(quorum(6, ClusterMode::SingleMaster));
        for (node, writer_slot) in (0..).zip(writer_slots) {
            let report =
                JoinReport { writer_slots: vec![(WriterSlot(0), writer_slot)], ..JoinReport::default() };
            join_reports.add_report(StorageId(node), report);
        }
        join_reports
    }

    #[test]
    fn membership_transitions_follow_the_peers_states() {
        let cases = [
            // A volume forms only when every node has answered.
            (0, Empty, [Some(Empty), None], None),
            (0, Empty, [Some(Empty), Some(Empty)], Some(Forming(9))),
            (1, Empty, [Some(Empty), Some(Empty)], None),
            (1, Empty, [Some(Forming(7)), None], None),
            (1, Empty, [Some(Forming(7)), Some(Empty)], Some(Forming(7))),
            (1, Forming(7), [Some(Forming(7)), Some(Empty)], None),
            (1, Forming(7), [Some(Forming(7)), Some(Forming(7))], Some(Member(7))),
            (1, Forming(7), [Some(Member(7)), Some(Forming(7))], Some(Member(7))),
            // An empty disk in an existing volume counts as lost.
            (0, Empty, [None, Some(Member(7))], Some(Lost(7))),
            (2, Empty, [Some(Lost(7)), Some(Empty)], Some(Lost(7))),
            (2, Lost(7), [Some(Empty), Some(Empty)], None),
            // Node 0 lost its disk during formation, and adopts the volume id that it proposed earlier.
            (0, Empty, [Some(Forming(7)), Some(Empty)], Some(Forming(7))),
            // Nodes of two volumes never become members of one.
            (1, Forming(7), [Some(Forming(8)), Some(Forming(7))], None),
            (1, Forming(7), [Some(Member(8)), Some(Forming(7))], None),
        ];
        for (id, own, others, expected) in cases {
            assert_eq!(
                next_membership(own, StorageId(id), &others, true, 9),
                expected,
                "{id} is {own:?} among {others:?}"
            );
        }
    }

    #[test]
    fn disks_with_different_initial_rows_form_no_volume() {
        for others in [[Some(Empty), Some(Empty)], [Some(Forming(7)), Some(Empty)]] {
            assert_eq!(next_membership(Empty, StorageId(0), &others, false, 9), None);
        }
        // An existing volume makes an empty disk lost, whatever its initial rows are.
        assert_eq!(next_membership(Empty, StorageId(0), &[None, Some(Member(7))], false, 9), Some(Lost(7)));
    }

    #[test]
    fn generations_of_concurrent_joins_merge() {
        let one = DiskGenerations::default().with(StorageId(1), DiskGeneration { number: 1, disk: 7 });
        let two = DiskGenerations::default().with(StorageId(2), DiskGeneration { number: 1, disk: 9 });
        assert_eq!(one.join(&two), two.join(&one));
        assert_eq!(one.join(&two).get(StorageId(1)).disk, 7);
        let newer = one.with(StorageId(1), DiskGeneration { number: 2, disk: 1 });
        assert_eq!(one.join(&newer), newer);
    }

    #[test]
    fn the_highest_grant_and_the_highest_ballot_of_all_reports_bind_the_new_disk() {
        let merged = &join_reports([writer_slot(4, 8, 3), writer_slot(5, 9, 2), writer_slot(5, 9, 2)])
            .writer_slots()[&WriterSlot(0)];
        assert_eq!((merged.granted, merged.incarnation, merged.ballot.round), (Epoch(5), Incarnation(9), 3));
    }

    #[test]
    fn epoch_granted_to_two_incarnations_is_granted_to_neither() {
        let merged = &join_reports([writer_slot(5, 8, 2), writer_slot(5, 9, 2), writer_slot(4, 8, 1)])
            .writer_slots()[&WriterSlot(0)];
        assert_eq!((merged.granted, merged.incarnation), (Epoch(5), Incarnation(0)));
    }

    #[test]
    fn three_reports_of_six_are_not_enough() {
        assert!(!join_reports([0; 3].map(|_| writer_slot(1, 1, 1))).has_quorum());
        assert!(join_reports([0; 4].map(|_| writer_slot(1, 1, 1))).has_quorum());
    }
}
