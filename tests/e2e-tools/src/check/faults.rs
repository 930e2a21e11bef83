//! Derives a fault schedule from a random seed: fault types, targets and times. This module does no I/O;
//! [`super::cluster`] injects the faults.
//!
//! Rounds run one after another. Each injects one or two faults, reverts them after some time, and is
//! followed by a pause. At most one storage fault is active at a time, and it leaves a write quorum. The
//! exceptions are [`FaultKind::Quorum`] and [`FaultKind::All`], which are usually short.

use clap::ValueEnum;

use super::random::Random;

const LONG_FAULT_MS: u64 = 25_000;

/// The types of faults that can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
pub(crate) enum FaultKind {
    /// Send SIGKILL to an instance. On Kubernetes, force-delete its pod, which is not a crash.
    KillInstance,
    /// Send SIGTERM to an instance. On Kubernetes, delete its pod.
    StopInstance,
    /// Send SIGSTOP to an instance.
    PauseInstance,
    /// Partition an instance from all storage nodes, by dropping traffic, refusing connections, or in one
    /// direction only.
    CutInstance,
    /// Partition an instance from some of the storage nodes.
    CutPartly,
    /// Send SIGKILL to a storage node.
    KillStorage,
    /// Send SIGTERM to a storage node.
    StopStorage,
    /// Send SIGSTOP to a storage node.
    PauseStorage,
    /// Partition a storage node from all other nodes.
    CutStorage,
    /// Kill a storage node and delete its data. The data is kept if another storage node is still recovering.
    LoseDisk,
    /// Kill, pause or partition all storage nodes of one zone.
    Zone,
    /// Kill or pause enough storage nodes to lose the quorum for a few seconds.
    Quorum,
    /// Kill all processes at once.
    All,
}

impl FaultKind {
    /// Returns the name that is used in the output.
    pub(crate) fn name(self) -> &'static str {
        match self {
            FaultKind::KillInstance => "kill-instance",
            FaultKind::StopInstance => "stop-instance",
            FaultKind::PauseInstance => "pause-instance",
            FaultKind::CutInstance => "cut-instance",
            FaultKind::CutPartly => "cut-partly",
            FaultKind::KillStorage => "kill-storage",
            FaultKind::StopStorage => "stop-storage",
            FaultKind::PauseStorage => "pause-storage",
            FaultKind::CutStorage => "cut-storage",
            FaultKind::LoseDisk => "lose-disk",
            FaultKind::Zone => "zone",
            FaultKind::Quorum => "quorum",
            FaultKind::All => "all",
        }
    }

    pub(crate) fn targets_instances(self) -> bool {
        matches!(
            self,
            FaultKind::KillInstance
                | FaultKind::StopInstance
                | FaultKind::PauseInstance
                | FaultKind::CutInstance
                | FaultKind::CutPartly
        )
    }

    /// Returns whether this fault may be active together with another one. A combination always consists of
    /// one instance fault and one storage fault.
    fn is_combinable(self) -> bool {
        !matches!(self, FaultKind::Quorum | FaultKind::All)
    }
}

/// What is done to each target of a fault, and how it is reverted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultAction {
    /// Kill the process, then restart it.
    Kill,
    /// Stop the process gracefully, then restart it.
    Stop,
    /// Kill the process, delete its data, then restart it.
    LoseDisk,
    /// Suspend the process, then resume it.
    Pause,
    /// Drop the process's traffic silently, then heal the partition.
    Partition,
    /// Refuse the process's connections, then heal the partition.
    PartitionRefusing,
    /// Drop the process's outgoing traffic, then heal the partition.
    PartitionOneWay,
    /// Drop the traffic from the storage nodes to the process, then heal the partition.
    PartitionInbound,
}

/// The processes that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FaultTargets {
    /// The processes with these names.
    Named(Vec<String>),
    /// The instance that is the writer when the fault is injected.
    Writer,
    /// One instance (`None` for the writer), partitioned from these storage nodes.
    PartialPartition(Option<String>, Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InjectedFault {
    pub(crate) kind: FaultKind,
    pub(crate) action: FaultAction,
    pub(crate) targets: FaultTargets,
}

/// Faults that begin and end together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultRound {
    /// Delay before the round starts.
    pub(crate) delay_ms: u64,
    /// How long the faults stay active.
    pub(crate) duration_ms: u64,
    pub(crate) faults: Vec<InjectedFault>,
}

/// The instances and storage nodes of the cluster under test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterTopology {
    pub(crate) instances: Vec<String>,
    /// Name and zone of each storage node.
    pub(crate) storage: Vec<(String, String)>,
    pub(crate) single_master: bool,
}

impl ClusterTopology {
    pub(crate) fn process_names(&self) -> Vec<String> {
        self.instances.iter().chain(self.storage.iter().map(|(name, _)| name)).cloned().collect()
    }
}

/// An endless sequence of fault rounds, derived from a seed.
pub(crate) struct FaultSchedule {
    random: Random,
    kinds: Vec<FaultKind>,
    members: ClusterTopology,
}

impl FaultSchedule {
    /// Creates a schedule with these fault types. `kinds` must not be empty.
    pub(crate) fn new(seed: u64, kinds: &[FaultKind], members: ClusterTopology) -> FaultSchedule {
        FaultSchedule { random: Random::new(seed, u64::MAX), kinds: kinds.to_vec(), members }
    }

    pub(crate) fn next_round(&mut self) -> FaultRound {
        let delay_ms = self.random.between(500, 4_000);
        let first = *self.random.pick(&self.kinds);
        let mut kinds = vec![first];
        let fits =
            |kind: &&FaultKind| kind.is_combinable() && kind.targets_instances() != first.targets_instances();
        let others: Vec<FaultKind> = self.kinds.iter().filter(fits).copied().collect();
        if first.is_combinable() && !others.is_empty() && self.random.percent_chance(30) {
            kinds.push(*self.random.pick(&others));
        }
        let longest = if first.is_combinable() { 7_000 } else { 3_000 };
        let duration_ms = self.random.between(300, longest);
        let strikes = kinds.into_iter().map(|kind| self.choose_fault(kind)).collect();
        FaultRound { delay_ms, duration_ms, faults: strikes }
    }

    /// Like [`Self::next_round`], but some faults outlast the commit timeout and all others.
    pub(crate) fn next_round_of_long_run(&mut self) -> FaultRound {
        let round = self.next_round();
        if self.random.percent_chance(10) {
            FaultRound { duration_ms: LONG_FAULT_MS, ..round }
        } else {
            round
        }
    }

    fn choose_fault(&mut self, kind: FaultKind) -> InjectedFault {
        let cut = *self.random.pick(&[
            FaultAction::Partition,
            FaultAction::Partition,
            FaultAction::PartitionRefusing,
            FaultAction::PartitionOneWay,
            FaultAction::PartitionInbound,
        ]);
        let action = match kind {
            FaultKind::KillInstance | FaultKind::KillStorage | FaultKind::All => FaultAction::Kill,
            FaultKind::StopInstance | FaultKind::StopStorage => FaultAction::Stop,
            FaultKind::PauseInstance | FaultKind::PauseStorage => FaultAction::Pause,
            FaultKind::LoseDisk => FaultAction::LoseDisk,
            FaultKind::CutInstance | FaultKind::CutPartly | FaultKind::CutStorage => cut,
            // Zone and quorum faults may pause or partition nodes only if the user has also selected a fault
            // type that does so. Without such a fault type, zone and quorum faults kill the nodes.
            FaultKind::Zone | FaultKind::Quorum
                if !self.kinds.iter().any(|kind| kind.is_partition_or_pause()) =>
            {
                FaultAction::Kill
            }
            FaultKind::Zone => *self.random.pick(&[FaultAction::Kill, FaultAction::Pause, cut]),
            FaultKind::Quorum => *self.random.pick(&[FaultAction::Kill, FaultAction::Pause]),
        };
        let targets = match kind {
            FaultKind::All => FaultTargets::Named(self.members.process_names()),
            FaultKind::Zone => {
                let zone = self.random.pick(&self.members.storage).1.clone();
                let inside = self.members.storage.iter().filter(|(_, other)| *other == zone);
                FaultTargets::Named(inside.map(|(name, _)| name.clone()).collect())
            }
            FaultKind::Quorum => {
                FaultTargets::Named(self.choose_storage_nodes(self.members.storage.len() / 2))
            }
            FaultKind::CutPartly => {
                let count = self.random.index(self.members.storage.len() - 1) + 1;
                let instance = match self.choose_instance() {
                    FaultTargets::Named(names) => names.into_iter().next(),
                    FaultTargets::Writer | FaultTargets::PartialPartition(..) => None,
                };
                FaultTargets::PartialPartition(instance, self.choose_storage_nodes(count))
            }
            FaultKind::KillInstance
            | FaultKind::StopInstance
            | FaultKind::PauseInstance
            | FaultKind::CutInstance => self.choose_instance(),
            FaultKind::KillStorage
            | FaultKind::StopStorage
            | FaultKind::PauseStorage
            | FaultKind::CutStorage
            | FaultKind::LoseDisk => FaultTargets::Named(self.choose_storage_nodes(1)),
        };
        InjectedFault { kind, action, targets }
    }

    fn choose_instance(&mut self) -> FaultTargets {
        if self.members.single_master && self.random.percent_chance(60) {
            return FaultTargets::Writer;
        }
        FaultTargets::Named(vec![self.random.pick(&self.members.instances).clone()])
    }

    /// Picks `count` distinct storage nodes.
    fn choose_storage_nodes(&mut self, count: usize) -> Vec<String> {
        let mut names: Vec<String> = self.members.storage.iter().map(|(name, _)| name.clone()).collect();
        while names.len() > count {
            let gone = self.random.index(names.len());
            names.remove(gone);
        }
        names
    }
}

impl FaultKind {
    /// Returns whether this fault type always pauses or partitions a process. If such a type is selected, the
    /// cluster under test is known to support pauses and partitions.
    fn is_partition_or_pause(self) -> bool {
        matches!(
            self,
            FaultKind::PauseInstance
                | FaultKind::CutInstance
                | FaultKind::CutPartly
                | FaultKind::PauseStorage
                | FaultKind::CutStorage
        )
    }
}

/// Returns whether any of the fault types needs support for network partitions.
pub(crate) fn needs_partitions(kinds: &[FaultKind]) -> bool {
    let cuts = |kind: &FaultKind| {
        matches!(kind, FaultKind::CutInstance | FaultKind::CutPartly | FaultKind::CutStorage)
    };
    kinds.iter().any(cuts)
        || (kinds.contains(&FaultKind::Zone) && kinds.iter().any(|k| k.is_partition_or_pause()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(seed: u64, kinds: &[FaultKind]) -> FaultSchedule {
        let storage = (0..6).map(|id| (format!("s-{id}"), format!("zone-{}", id % 3 + 1))).collect();
        let instances = (0..3).map(|id| format!("i-{id}")).collect();
        FaultSchedule::new(seed, kinds, ClusterTopology { instances, storage, single_master: true })
    }

    #[test]
    fn same_seed_gives_same_faults() {
        let rounds = |seed| {
            let mut plan = plan(seed, FaultKind::value_variants());
            (0..50).map(|_| plan.next_round()).collect::<Vec<_>>()
        };
        assert_eq!(rounds(7), rounds(7));
        assert_ne!(rounds(7), rounds(8));
    }

    #[test]
    fn only_short_rounds_leave_no_quorum() {
        let mut plan = plan(3, FaultKind::value_variants());
        for _ in 0..2_000 {
            let round = plan.next_round();
            let mut storage = Vec::new();
            for strike in &round.faults {
                if let FaultTargets::Named(names) = &strike.targets {
                    storage.extend(names.iter().filter(|name| name.starts_with("s-")).cloned());
                }
            }
            assert!(storage.len() <= 2 || round.duration_ms <= 3_000, "{round:?}");
        }
    }

    #[test]
    fn only_requested_fault_kinds_occur() {
        let kinds = [FaultKind::KillInstance, FaultKind::Zone, FaultKind::Quorum, FaultKind::All];
        let mut plan = plan(3, &kinds);
        for _ in 0..200 {
            for strike in plan.next_round().faults {
                assert!(kinds.contains(&strike.kind));
                assert_eq!(strike.action, FaultAction::Kill, "nothing of what was asked for pauses or cuts");
            }
        }
    }

    #[test]
    fn faults_eventually_target_every_node() {
        let mut plan = plan(1, FaultKind::value_variants());
        let mut affected = std::collections::BTreeSet::new();
        for _ in 0..300 {
            for strike in plan.next_round().faults {
                if let FaultTargets::Named(names) = strike.targets {
                    affected.extend(names);
                }
            }
        }
        assert_eq!(affected.len(), 9);
    }
}
