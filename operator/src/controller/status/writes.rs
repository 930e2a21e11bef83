//! Determines whether writes can commit. Healthy storage nodes are not enough: a writer must also be connected
//! to a write quorum of them.

use crds::cluster::ClusterMode;
use crds::conditions::{ConditionReason, ConditionType, EventReason};
use crds::status::AuroraClusterStatus;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;

use super::{ConditionDraft, find_condition};
use crate::controller::build::disruption_budget::write_quorum;
use crate::controller::observe::{ObservedCluster, ObservedInstance};

/// The instances that accept writes, and their connections to the storage nodes.
#[derive(Clone, Debug)]
pub(super) struct WriterHealth {
    writers: usize,
    /// The name and a description of each writer that is connected to too few storage nodes.
    disconnected: Vec<(String, String)>,
}

impl WriterHealth {
    pub(super) fn new(desired: &ValidatedCluster, observed: &ObservedCluster) -> WriterHealth {
        let writers: Vec<&ObservedInstance> = match desired.mode {
            ClusterMode::SingleMaster => {
                observed.writer(desired).map(|(writer, _)| writer).into_iter().collect()
            }
            ClusterMode::MultiMaster => {
                observed.instances.iter().filter(|one| one.accepts_writes()).collect()
            }
        };
        let (required, total) = (write_quorum(desired), desired.storage_nodes);
        let disconnected = writers.iter().filter_map(|writer| {
            // An older image does not report its connections, so only the storage nodes' health counts for it.
            let connected = writer.live_status()?.storage_nodes?;
            let name = &writer.name;
            writer.lacks_write_quorum(desired).then(|| {
                let text = format!(
                    "{name} is connected to {connected} of {total} storage nodes, and a commit needs {required}"
                );
                (name.clone(), text)
            })
        });
        WriterHealth { writers: writers.len(), disconnected: disconnected.collect() }
    }

    pub(super) fn has_writer(&self) -> bool {
        self.writers > 0
    }

    pub(super) fn has_connected_writer(&self) -> bool {
        self.writers > self.disconnected.len()
    }

    pub(super) fn is_disconnected(&self, instance: &str) -> bool {
        self.disconnected.iter().any(|(name, _)| name == instance)
    }

    /// Describes the writers that cannot reach a write quorum, if there are any.
    pub(super) fn disconnection(&self) -> Option<String> {
        (!self.disconnected.is_empty()).then(|| {
            let writers = Vec::from_iter(self.disconnected.iter().map(|(_, text)| text.as_str())).join("; ");
            format!("{writers}. If this lasts, check DNS and the NetworkPolicies between the pods")
        })
    }

    /// Returns the `WriterAvailable` condition. `has_quorum` says whether enough storage nodes are healthy.
    pub(super) fn condition(&self, has_quorum: bool) -> ConditionDraft {
        let (reason, message) = match self.disconnection() {
            _ if !self.has_writer() => (ConditionReason::NoWriter, "no instance accepts writes".to_owned()),
            _ if !has_quorum => (
                ConditionReason::QuorumLost,
                "writes cannot commit: too few storage nodes are healthy".to_owned(),
            ),
            Some(cause) if !self.has_connected_writer() => {
                (ConditionReason::StorageUnreachable, format!("writes cannot commit: {cause}"))
            }
            Some(_) | None => (ConditionReason::WriterServing, "a writer is accepting writes".to_owned()),
        };
        let state = reason == ConditionReason::WriterServing;
        ConditionDraft { kind: ConditionType::WriterAvailable, state, reason, message }
    }
}

/// Emits a warning when the writer is lost or disconnected. A lost storage quorum has its own event.
pub(super) fn emit_events(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    emit: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| find_condition(status, ConditionType::WriterAvailable));
    let [no_writer, unreachable, quorum_lost] =
        [ConditionReason::NoWriter, ConditionReason::StorageUnreachable, ConditionReason::QuorumLost]
            .map(|reason| reason.to_string());
    let was_available = before.status == "True";
    let had_writer = was_available || before.reason == unreachable || before.reason == quorum_lost;
    if had_writer && now.reason == no_writer {
        let old_writer = old.writer.as_deref().unwrap_or("the writer");
        emit(EventType::Warning, EventReason::WriterLost, format!("{old_writer} no longer accepts writes"));
    } else if was_available && now.reason == unreachable {
        emit(EventType::Warning, EventReason::WritesBlocked, now.message);
    }
}

#[cfg(test)]
mod tests {
    use node_api::NodeStatus;

    use super::*;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::shop;
    use crate::controller::plan::tests::{IMAGE, observed_cluster, set_epoch};
    use crate::controller::status::{next_status, transition_events};

    /// Returns the phase, the ready instances, `Ready`, `WriterAvailable` and the events of a cluster that was available, and whose
    /// instances now report these numbers of connections.
    fn summary(mode: ClusterMode, connections: [Option<u8>; 3], healthy_nodes: usize) -> String {
        let desired = shop(|spec| spec.mode = mode);
        let mut observed = observed_cluster(if mode == ClusterMode::SingleMaster { "Wrr" } else { "WWW" });
        observed.status = next_status(&desired, &observed, &ReconcileOutcome::default(), IMAGE);
        for (instance, count) in observed.instances.iter_mut().zip(connections) {
            if let Some(NodeStatus::Instance(status)) = &mut instance.node.status {
                status.storage_nodes = count;
            }
        }
        observed.storage.iter_mut().skip(healthy_nodes).for_each(|node| node.node.reachable = false);
        let status = next_status(&desired, &observed, &ReconcileOutcome::default(), IMAGE);
        let [ready, writer] = [ConditionType::Ready, ConditionType::WriterAvailable]
            .map(|kind| find_condition(&status, kind))
            .map(|condition| format!("{}/{}", condition.status, condition.reason));
        let events: Vec<_> =
            transition_events(&observed.status, &status).iter().map(|one| one.reason).collect();
        format!("{} {} {ready} {writer} {events:?}", status.phase, status.ready)
    }

    const AVAILABLE: &str = "Available 3/3 True/AsSpecified True/WriterServing []";
    const DISCONNECTED: &str = "False/StorageUnreachable False/StorageUnreachable [WritesBlocked]";

    #[test]
    fn single_master_writer_must_reach_a_write_quorum() {
        let single = |connections| summary(ClusterMode::SingleMaster, connections, 6);
        assert_eq!(single([Some(4), Some(6), Some(6)]), AVAILABLE);
        assert_eq!(single([Some(3), Some(6), Some(6)]), format!("QuorumLost 2/3 {DISCONNECTED}"));
    }

    #[test]
    fn isolated_former_writer_is_not_ready() {
        let mut observed = observed_cluster("WW");
        observed.status.phase = "Available".to_owned();
        set_epoch(&mut observed, 1, 2);
        if let Some(NodeStatus::Instance(status)) = &mut observed.instances[0].node.status {
            status.storage_nodes = Some(0);
        }
        let status =
            next_status(&shop(|spec| spec.instances = 2), &observed, &ReconcileOutcome::default(), IMAGE);
        assert_eq!((status.phase.as_str(), status.ready.as_str()), ("Degraded", "1/2"));
        assert_eq!(find_condition(&status, ConditionType::Ready).reason, "InstancesUnavailable");
        let former = &status.instances[0];
        assert_eq!(
            (former.role.as_str(), former.state.as_str(), former.ready),
            ("fenced", "isolated", false)
        );
    }

    #[test]
    fn multi_master_is_ready_only_if_every_writer_can_commit() {
        let multi = |connections| summary(ClusterMode::MultiMaster, connections, 6);
        assert_eq!(multi([Some(4); 3]), AVAILABLE);
        assert_eq!(
            multi([Some(6), Some(3), Some(6)]),
            "Degraded 2/3 False/StorageUnreachable True/WriterServing []"
        );
        assert_eq!(multi([Some(3); 3]), format!("QuorumLost 0/3 {DISCONNECTED}"));
    }

    #[test]
    fn older_image_is_judged_by_the_health_of_the_storage_nodes() {
        assert_eq!(summary(ClusterMode::SingleMaster, [None; 3], 6), AVAILABLE);
        assert_eq!(
            summary(ClusterMode::SingleMaster, [None; 3], 3),
            "QuorumLost 3/3 False/StorageUnavailable False/QuorumLost [StorageQuorumLost]"
        );
    }
}
