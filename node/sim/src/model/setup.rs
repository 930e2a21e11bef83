//! The configuration of one model run: the number of storage nodes, the transactions, and the processes that
//! recover transactions or take over writer slots.

use node_core::quorum::{ClusterMode, Quorum};

/// Number of keys in the model.
pub(crate) const KEYS: usize = 3;
/// Number of ballots per transaction. Ballot 0 is the first-round (fast) vote, and ballot 1 belongs to the
/// transaction's writer.
pub(crate) const BALLOTS: usize = FIRST_PROPOSER as usize + PROPOSERS;
/// Number of proposers besides a transaction's writer. Each owns one ballot that is higher than the writer's.
pub(crate) const PROPOSERS: usize = 3;
/// The ballot of the first proposer other than the transaction's writer.
pub(crate) const FIRST_PROPOSER: Ballot = 2;

/// A ballot's rank in the total order of ballots.
pub(crate) type Ballot = u8;

/// A set of transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TxnSet(pub(crate) u8);

impl TxnSet {
    pub(crate) const NONE: TxnSet = TxnSet(0);
    pub(crate) fn of(txns: impl IntoIterator<Item = usize>) -> TxnSet {
        txns.into_iter().fold(TxnSet::NONE, TxnSet::with)
    }
    pub(crate) fn with(self, txn: usize) -> TxnSet {
        TxnSet(self.0 | 1 << txn)
    }
    pub(crate) fn contains(self, txn: usize) -> bool {
        self.0 >> txn & 1 == 1
    }
    pub(crate) fn and(self, other: TxnSet) -> TxnSet {
        TxnSet(self.0 & other.0)
    }
    pub(crate) fn or(self, other: TxnSet) -> TxnSet {
        TxnSet(self.0 | other.0)
    }
    pub(crate) fn minus(self, other: TxnSet) -> TxnSet {
        TxnSet(self.0 & !other.0)
    }
    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }
    /// Returns the set with the first two transactions swapped.
    pub(crate) fn swapped(self) -> TxnSet {
        TxnSet((self.0 & !3) | (self.0 & 1) << 1 | (self.0 >> 1 & 1))
    }
    pub(crate) fn iter(self) -> impl Iterator<Item = usize> {
        (0..8).filter(move |txn| self.contains(*txn))
    }
}

/// The number of nodes and the quorum sizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QuorumSizes {
    /// Number of storage nodes (N).
    pub(crate) nodes: usize,
    /// Write quorum (Q).
    pub(crate) write: usize,
    /// Fast quorum (F).
    pub(crate) fast: usize,
    /// Number of rejects that abort a transaction in one round (X), or `None` if rejects alone cannot abort
    /// it.
    pub(crate) fast_abort: Option<usize>,
}

impl QuorumSizes {
    /// Returns the sizes that `node-core` uses for a volume of 3 or 6 nodes.
    pub(crate) fn production(nodes: usize, mode: ClusterMode) -> QuorumSizes {
        let quorum = Quorum::new(nodes, mode).expect("the catalogue uses supported volume sizes");
        QuorumSizes { nodes, write: quorum.write(), fast: quorum.fast(), fast_abort: quorum.fast_abort() }
    }
    /// Returns quorum sizes that no real volume uses, for testing the constraints between the sizes.
    pub(crate) fn custom(nodes: usize, write: usize, fast: usize) -> QuorumSizes {
        QuorumSizes { nodes, write, fast, fast_abort: Some(2 * nodes + 1 - write - fast) }
    }
    /// Returns the read quorum, R = N-Q+1.
    pub(crate) fn read(self) -> usize {
        self.nodes - self.write + 1
    }
}

/// The version that a write replaces, or that a read check requires to be unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BaseVersion {
    /// The key's initial version.
    Initial,
    /// The version written by the transaction with this index.
    Of(usize),
}

/// A transaction of the model.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ModelTxnSpec {
    /// For each key that the transaction writes, the version that it replaces.
    pub(crate) writes: [Option<BaseVersion>; KEYS],
    /// For each key that the transaction only reads, the version that must still be current at commit (a read
    /// check).
    pub(crate) checks: [Option<BaseVersion>; KEYS],
    /// The keys in the transaction's read range. The transaction has seen no version of them.
    pub(crate) range: [bool; KEYS],
    /// The writer slot that proposes the transaction.
    pub(crate) writer_slot: u8,
    /// The writer slot's epoch. Transactions with the same slot and epoch are numbered in the order in which
    /// the setup lists them.
    pub(crate) epoch: u8,
    /// The proposers that represent one process's attempts to take over the writer slot. One of them must
    /// succeed before this transaction is proposed.
    pub(crate) owners: Vec<usize>,
    /// The transaction is proposed only after all of these are aborted, as in a switchover.
    pub(crate) after_abort: TxnSet,
    /// The transaction is proposed only after all of these transactions are decided, as happens when it waits
    /// for their row locks on the same instance.
    pub(crate) after_chosen: TxnSet,
    /// Whether the transaction's writer runs a second voting round when the first is inconclusive.
    pub(crate) coordinator: bool,
}

impl ModelTxnSpec {
    pub(crate) fn write(self, key: usize) -> ModelTxnSpec {
        self.write_with_base(key, BaseVersion::Initial)
    }
    pub(crate) fn write_with_base(mut self, key: usize, base: BaseVersion) -> ModelTxnSpec {
        self.writes[key] = Some(base);
        self
    }
    pub(crate) fn check(self, key: usize) -> ModelTxnSpec {
        self.read_check_with_base(key, BaseVersion::Initial)
    }
    pub(crate) fn read_check_with_base(mut self, key: usize, base: BaseVersion) -> ModelTxnSpec {
        self.checks[key] = Some(base);
        self
    }
    pub(crate) fn range(mut self, keys: &[usize]) -> ModelTxnSpec {
        self.range = std::array::from_fn(|key| keys.contains(&key));
        self
    }
    /// Makes the transaction delete a row that other transactions may reference. It has seen only the
    /// references of the transactions in `after_chosen`.
    pub(crate) fn seal_with_base(self, key: usize, base: BaseVersion) -> ModelTxnSpec {
        self.write_with_base(key, base).read_check_with_base(key, base)
    }
    pub(crate) fn stream(mut self, writer_slot: u8, epoch: u8) -> ModelTxnSpec {
        (self.writer_slot, self.epoch) = (writer_slot, epoch);
        self
    }
    /// Makes the transaction wait until one of these proposers has taken over its writer slot.
    pub(crate) fn after_takeover_by(mut self, proposers: Vec<usize>) -> ModelTxnSpec {
        self.owners = proposers;
        self
    }
    pub(crate) fn after_abort(mut self, txns: TxnSet) -> ModelTxnSpec {
        self.after_abort = txns;
        self
    }
    pub(crate) fn after_chosen(mut self, txns: TxnSet) -> ModelTxnSpec {
        self.after_chosen = txns;
        self
    }
    /// Lets the transaction's writer run a second voting round.
    pub(crate) fn with_second_round(mut self) -> ModelTxnSpec {
        self.coordinator = true;
        self
    }
    fn bases(&self) -> impl Iterator<Item = usize> + '_ {
        let all = self.writes.iter().chain(&self.checks).flatten();
        all.filter_map(|base| match base {
            BaseVersion::Initial => None,
            BaseVersion::Of(txn) => Some(*txn),
        })
    }
}

/// A process that owns a ballot higher than that of a transaction's writer. The proposer at index `i` of the
/// setup has ballot `2 + i`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proposer {
    /// One independent recoverer for each of these transactions.
    Recoverers(TxnSet),
    /// A process that fences the old writer and takes over its writer slot with this epoch.
    Fencer {
        writer_slot: u8,
        epoch: u8,
        /// Identifies the process. Two fencers with the same value are two takeover attempts by one process.
        incarnation: u8,
    },
}

/// The configuration of one run of the voting model.
#[derive(Clone, Debug)]
pub(crate) struct VotingModelSetup {
    pub(crate) sizes: QuorumSizes,
    pub(crate) txns: Vec<ModelTxnSpec>,
    /// The processes that own ballots 2, 3 and so on.
    pub(crate) proposers: Vec<Proposer>,
    /// Initial first-round votes. Each string is one initial state, with one word per node and one letter per
    /// transaction: `A` accepts, `R` rejects, and `-` has not voted. If empty, the model starts without
    /// votes.
    pub(crate) starts: &'static [&'static str],
    /// Whether recovery may start for a transaction that no storage node has received.
    pub(crate) recover_unknown: bool,
    /// Whether to skip the recovery property (P4), so that a counterexample shows the outcomes that are
    /// actually chosen, not those that one more recovery would find.
    pub(crate) without_recovery: bool,
    /// Whether to check that the last transaction is never rejected (property P6).
    pub(crate) last_never_rejected: bool,
}

impl VotingModelSetup {
    /// Creates a setup with one recoverer per transaction.
    pub(crate) fn new(sizes: QuorumSizes, txns: Vec<ModelTxnSpec>) -> VotingModelSetup {
        let each = vec![1; txns.len()];
        let setup = VotingModelSetup {
            sizes,
            txns,
            proposers: Vec::new(),
            starts: &[],
            recover_unknown: false,
            without_recovery: false,
            last_never_rejected: false,
        };
        setup.recoverers(&each)
    }
    /// Sets the number of competing recoverers for each transaction.
    pub(crate) fn recoverers(mut self, each: &[usize]) -> VotingModelSetup {
        let with = |round: usize| (0..each.len()).filter(move |txn| each[*txn] > round);
        let rounds = 0..each.iter().copied().max().unwrap_or(0);
        self.proposers = rounds.map(|round| Proposer::Recoverers(TxnSet::of(with(round)))).collect();
        self
    }
    /// Sets the proposers, in ballot order.
    pub(crate) fn proposers(mut self, proposers: &[Proposer]) -> VotingModelSetup {
        self.proposers = proposers.to_vec();
        self
    }
    /// Sets the first-round votes that exist in the initial states.
    pub(crate) fn with_initial_votes(mut self, starts: &'static [&'static str]) -> VotingModelSetup {
        self.starts = starts;
        self
    }
    /// Lets the writer of every transaction run a second voting round.
    pub(crate) fn with_second_round(mut self) -> VotingModelSetup {
        self.txns.iter_mut().for_each(|txn| txn.coordinator = true);
        self
    }
    pub(crate) fn with_unknown_txn_recovery(mut self) -> VotingModelSetup {
        self.recover_unknown = true;
        self
    }
    pub(crate) fn without_recovery(mut self) -> VotingModelSetup {
        self.without_recovery = true;
        self
    }
    pub(crate) fn last_never_rejected(mut self) -> VotingModelSetup {
        self.last_never_rejected = true;
        self
    }
}

/// Precomputed relations between one transaction and the others in a setup.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TxnRelations {
    /// The version number that the transaction writes for each key, or 0 if it does not write the key.
    pub(crate) height: [u8; KEYS],
    /// For each key with a read check, the next version number, which must still be unwritten at commit. 0 if
    /// the key has no read check.
    pub(crate) checked: [u8; KEYS],
    /// Transactions that conflict with this one.
    pub(crate) conflicts: TxnSet,
    /// Transactions that conflict with this one on a key version that this one writes.
    pub(crate) conflicts_of_writes: TxnSet,
    /// Transactions whose commit makes this one stale.
    pub(crate) stale_after: TxnSet,
    /// Transactions into whose read range this one writes.
    pub(crate) range_readers: TxnSet,
    /// Transactions that cannot commit together with this one.
    pub(crate) excludes: TxnSet,
    /// Transactions that reference a row which this one deletes (seals), and that this one has not seen.
    pub(crate) checkers: TxnSet,
    /// Transactions that reference a row which this one deletes (seals), and that this one has seen.
    pub(crate) seen_checkers: TxnSet,
    /// Transactions that wrote the versions which this one replaces or reads.
    pub(crate) bases: TxnSet,
    /// Earlier transactions of the same writer slot and epoch.
    pub(crate) earlier: TxnSet,
}

impl TxnRelations {
    pub(crate) fn compute(txns: &[ModelTxnSpec]) -> Vec<TxnRelations> {
        let mut all: Vec<TxnRelations> = Vec::new();
        for (index, txn) in txns.iter().enumerate() {
            let above = |base: &Option<BaseVersion>, key: usize| match base {
                None => 0,
                Some(BaseVersion::Initial) => 1,
                Some(BaseVersion::Of(other)) => all[*other].height[key] + 1,
            };
            let mut relations = TxnRelations::default();
            for key in 0..KEYS {
                relations.height[key] = above(&txn.writes[key], key);
                relations.checked[key] = above(&txn.checks[key], key);
            }
            relations.bases = TxnSet::of(txn.bases());
            let same_stream = |other: &usize| {
                txns[*other].writer_slot == txn.writer_slot && txns[*other].epoch == txn.epoch
            };
            relations.earlier = TxnSet::of((0..index).filter(same_stream));
            all.push(relations);
        }
        let slot = |a: &[u8; KEYS], b: &[u8; KEYS]| (0..KEYS).any(|key| a[key] != 0 && a[key] == b[key]);
        for txn in 0..all.len() {
            let current = all[txn];
            let others = |meets: &dyn Fn(&TxnRelations) -> bool| {
                TxnSet::of((0..all.len()).filter(|other| *other != txn && meets(&all[*other])))
            };
            let both_write = others(&|candidate| slot(&current.height, &candidate.height));
            let checked_by_other = others(&|candidate| slot(&current.height, &candidate.checked));
            let written_by_other = others(&|candidate| slot(&current.checked, &candidate.height));
            let sealed = |key: &usize| current.height[*key] != 0 && current.checked[*key] != 0;
            let older = |checked: u8, key: usize| (1..=current.height[key]).contains(&checked);
            let checkers = others(&|candidate| {
                (0..KEYS)
                    .filter(sealed)
                    .any(|key| candidate.height[key] == 0 && older(candidate.checked[key], key))
            });
            let is_phantom = |writer: usize, reader: usize| {
                writer != reader
                    && (0..KEYS).any(|key| txns[reader].range[key] && all[writer].height[key] != 0)
            };
            let range_readers = TxnSet::of((0..all.len()).filter(|other| is_phantom(txn, *other)));
            let range_writers = TxnSet::of((0..all.len()).filter(|other| is_phantom(*other, txn)));
            // A range does not conflict with a write that has seen the range's transaction.
            let has_seen = |other: &usize| txns[*other].after_chosen.contains(txn);
            let range_readers = range_readers.minus(txns[txn].after_chosen);
            let range_writers = range_writers.minus(TxnSet::of((0..all.len()).filter(has_seen)));
            let (checked_by_other, written_by_other) =
                (checked_by_other.or(range_readers), written_by_other.or(range_writers));
            all[txn].range_readers = range_readers;
            all[txn].conflicts = both_write.or(checked_by_other).or(written_by_other);
            all[txn].conflicts_of_writes = both_write.or(checked_by_other);
            all[txn].stale_after = both_write.or(written_by_other);
            let seen = txns[txn].after_chosen;
            (all[txn].checkers, all[txn].seen_checkers) = (checkers.minus(seen), checkers.and(seen));
        }
        for txn in 0..all.len() {
            let excludes = |other: &usize| {
                all[txn].stale_after.contains(*other) && all[*other].stale_after.contains(txn)
            };
            all[txn].excludes = TxnSet::of((0..all.len()).filter(excludes));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_check_conflicts_with_next_write_but_not_other_checks() {
        let txns = [
            ModelTxnSpec::default().check(0).write(1),
            ModelTxnSpec::default().write(0),
            ModelTxnSpec::default().check(0).write(2),
            ModelTxnSpec::default().write_with_base(0, BaseVersion::Of(1)),
        ];
        let relations = TxnRelations::compute(&txns);
        assert_eq!(relations[0].conflicts, TxnSet::of([1]));
        assert_eq!(relations[0].conflicts_of_writes, TxnSet::NONE);
        assert_eq!(relations[1].conflicts_of_writes, TxnSet::of([0, 2]));
        assert_eq!(relations[1].stale_after, TxnSet::NONE);
        assert_eq!(relations[0].excludes, TxnSet::NONE);
        assert_eq!(relations[3].conflicts, TxnSet::NONE);
        assert_eq!(relations[3].earlier, TxnSet::of([0, 1, 2]));
    }

    #[test]
    fn seal_conflicts_with_unseen_checks_of_older_versions() {
        let txns = [
            ModelTxnSpec::default().check(0).write(1),
            ModelTxnSpec::default().write(0),
            ModelTxnSpec::default().check(0).write(2),
            ModelTxnSpec::default().seal_with_base(0, BaseVersion::Of(1)).after_chosen(TxnSet::of([2])),
        ];
        let relations = TxnRelations::compute(&txns)[3];
        assert_eq!((relations.checkers, relations.seen_checkers), (TxnSet::of([0]), TxnSet::of([2])));
    }

    #[test]
    fn write_skew_transactions_are_mutually_exclusive() {
        let txns = [ModelTxnSpec::default().check(0).write(1), ModelTxnSpec::default().check(1).write(0)];
        assert_eq!(TxnRelations::compute(&txns)[0].excludes, TxnSet::of([1]));
    }
}
