//! Derives the timeline of each failover from successive observations of a cluster.
//!
//! This module has no clock: the caller passes the current time.

use std::collections::VecDeque;

use node_api::{NodeStatus, Takeover, TakeoverReason};
use serde::Serialize;

use crate::cluster_view::{ClusterView, NodeState};

/// Maximum number of failovers, and of state changes, that are retained.
const MAX_ENTRIES: usize = 50;
/// How long after the writer becomes unreachable the recorded cause of the failover may still be replaced by
/// a more specific one, such as a process exit.
const CAUSE_WINDOW_MS: f64 = 1000.0;

/// Recent failovers and node state changes, newest last. This timeline is sent to the browser in the
/// server-sent event named `story`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct FailoverTimeline {
    pub failovers: VecDeque<Failover>,
    /// State changes of nodes, such as crashes, restarts and pauses.
    pub changes: VecDeque<NodeStateChange>,
}

/// One failover and the times of its steps.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Failover {
    /// When the writer failed, in milliseconds since the Unix epoch.
    pub at: f64,
    pub from: String,
    /// What happened to the old writer.
    pub cause: FailoverCause,
    /// The new writer, once one has been promoted.
    pub to: Option<String>,
    /// Whether the failure was not observed before a replica detected it, so that the outage began before `at`.
    #[serde(rename = "began_earlier")]
    pub has_begun_earlier: bool,
    /// When the writer's failure was detected. This field and the following ones are the steps of the
    /// failover in order, each in milliseconds after `at`.
    pub noticed: Option<f64>,
    #[serde(rename = "seat_taken")]
    pub writer_slot_taken: Option<f64>,
    pub endpoint_moved: Option<f64>,
    pub first_write: Option<f64>,
}

/// The reason for a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FailoverCause {
    /// The writer's process exited.
    #[serde(rename = "ended")]
    Exited,
    /// The writer's process is frozen.
    Paused,
    /// The other nodes cannot reach the writer.
    Unreachable,
    /// The writer stepped down in a switchover.
    #[serde(rename = "resigned")]
    SteppedDown,
}

/// A change of a node's state.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct NodeStateChange {
    pub at: f64,
    pub name: String,
    pub state: NodeState,
}

/// Builds the failover timeline from observations of a cluster.
#[derive(Debug, Default)]
pub struct FailoverTracker {
    timeline: FailoverTimeline,
    /// The last observed state of each node.
    states: Vec<(String, NodeState)>,
    writer: Option<String>,
}

impl FailoverTracker {
    pub fn timeline(&self) -> &FailoverTimeline {
        &self.timeline
    }

    /// Returns the new writer if its first write has not been observed yet.
    pub fn writer_awaiting_first_write(&self) -> Option<&str> {
        self.last_failover().filter(|last_failover| last_failover.first_write.is_none())?.to.as_deref()
    }

    /// Processes an observation of the cluster and returns whether the timeline changed.
    pub fn observe(&mut self, now: f64, cluster: &ClusterView) -> bool {
        let before = (
            self.timeline.changes.len(),
            self.timeline.changes.back().cloned(),
            self.timeline.failovers.back().cloned(),
        );
        for member in &cluster.nodes {
            let previous = self.states.iter_mut().find(|(name, _)| *name == member.name);
            match previous {
                Some((_, state)) if *state == member.state => {}
                Some((_, state)) => {
                    *state = member.state;
                    let change = NodeStateChange { at: now, name: member.name.clone(), state: member.state };
                    push_bounded(&mut self.timeline.changes, change);
                }
                None => self.states.push((member.name.clone(), member.state)),
            }
        }
        self.track_writer(now, cluster);
        self.apply_takeover(cluster);
        if let Some(last_failover) = self.timeline.failovers.back_mut()
            && last_failover.endpoint_moved.is_none()
            && last_failover.to.is_some()
            && last_failover.to.as_deref() == cluster.cluster_endpoint_target()
        {
            last_failover.endpoint_moved = Some(now - last_failover.at);
        }
        before
            != (
                self.timeline.changes.len(),
                self.timeline.changes.back().cloned(),
                self.timeline.failovers.back().cloned(),
            )
    }

    fn track_writer(&mut self, now: f64, cluster: &ClusterView) {
        let Some(previous) = self.writer.clone() else {
            self.writer.clone_from(&cluster.writer);
            return;
        };
        // A writer whose process has exited may look merely unreachable at first. Replace that cause once a
        // more specific one is known.
        if let Some(last_failover) = self
            .timeline
            .failovers
            .back_mut()
            .filter(|last_failover| now - last_failover.at < CAUSE_WINDOW_MS)
            && last_failover.cause == FailoverCause::Unreachable
            && let Some(cause) = failure_cause(cluster, &last_failover.from)
        {
            last_failover.cause = cause;
        }
        let unfinished = self.last_failover().is_some_and(|last_failover| last_failover.to.is_none());
        if !unfinished && let Some(cause) = failure_cause(cluster, &previous) {
            self.start_failover(now, &previous, cause);
        }
        let Some(new) = cluster.writer.as_deref().filter(|writer| *writer != previous) else {
            // The old writer recovered before a replica was promoted.
            if unfinished && cluster.writer.is_some() && failure_cause(cluster, &previous).is_none() {
                self.timeline.failovers.pop_back();
            }
            return;
        };
        let takeover_ms = takeover_by(cluster, new).map(|takeover| takeover.milliseconds);
        if self.last_failover().is_none_or(|last_failover| last_failover.to.is_some()) {
            self.start_failover(now - takeover_ms.unwrap_or(0.0), &previous, FailoverCause::Unreachable);
        }
        let last_failover = self.timeline.failovers.back_mut().expect("a failover was just recorded");
        last_failover.to = Some(new.to_owned());
        last_failover.writer_slot_taken = Some(now - last_failover.at);
        last_failover.endpoint_moved = None;
        self.writer = Some(new.to_owned());
    }

    /// Adds what the new writer reports about its promotion. On Kubernetes, the endpoint can move before that report
    /// arrives.
    fn apply_takeover(&mut self, cluster: &ClusterView) {
        if let Some(failover) = self.timeline.failovers.back_mut().filter(|last| last.noticed.is_none())
            && let (Some(new), Some(promoted_after)) = (&failover.to, failover.writer_slot_taken)
            && let Some(takeover) = takeover_by(cluster, new)
        {
            failover.noticed = Some((promoted_after - takeover.milliseconds).max(0.0));
            failover.has_begun_earlier =
                takeover.reason == TakeoverReason::Silent && promoted_after < takeover.milliseconds + 1.0;
            // A writer that has stepped down may be briefly unready, which looks like a lost connection at first.
            if takeover.reason == TakeoverReason::Resigned && failover.cause == FailoverCause::Unreachable {
                failover.cause = FailoverCause::SteppedDown;
            }
        }
    }

    /// Records the time of the new writer's first commit.
    pub fn record_first_write(&mut self, now: f64) {
        if let Some(last_failover) = self.timeline.failovers.back_mut() {
            last_failover.first_write.get_or_insert(now - last_failover.at);
        }
    }

    fn last_failover(&self) -> Option<&Failover> {
        self.timeline.failovers.back()
    }

    fn start_failover(&mut self, at: f64, from: &str, cause: FailoverCause) {
        let failover = Failover {
            at,
            from: from.to_owned(),
            cause,
            to: None,
            has_begun_earlier: false,
            noticed: None,
            writer_slot_taken: None,
            endpoint_moved: None,
            first_write: None,
        };
        push_bounded(&mut self.timeline.failovers, failover);
    }
}

fn push_bounded<T>(entries: &mut VecDeque<T>, one: T) {
    if entries.len() == MAX_ENTRIES {
        entries.pop_front();
    }
    entries.push_back(one);
}

fn takeover_by<'a>(cluster: &'a ClusterView, name: &str) -> Option<&'a Takeover> {
    match cluster.find_node(name)?.status.as_ref()? {
        NodeStatus::Instance(status) => status.takeover.as_ref(),
        NodeStatus::Storage(_) | NodeStatus::Archive(_) => None,
    }
}

/// Returns why the writer cannot write, or `None` if it is healthy.
fn failure_cause(cluster: &ClusterView, writer: &str) -> Option<FailoverCause> {
    let writer = cluster.find_node(writer)?;
    match writer.state {
        NodeState::Ready => writer.is_isolated().then_some(FailoverCause::Unreachable),
        NodeState::Paused => Some(FailoverCause::Paused),
        NodeState::Dead | NodeState::Stopped | NodeState::Starting => Some(FailoverCause::Exited),
        NodeState::Unready => Some(FailoverCause::Unreachable),
    }
}

#[cfg(test)]
mod tests {
    use node_api::{Fault, FaultKind, InstanceStatus};

    use super::*;
    use crate::cluster_view::tests::{ready_node, view_of};
    use crate::cluster_view::{EndpointView, NodeView};

    fn cluster(writer: Option<&str>, states: [NodeState; 2]) -> ClusterView {
        let takeover = Takeover { from: None, reason: TakeoverReason::Disconnected, milliseconds: 15.0 };
        let member = |(name, state): (&str, NodeState)| NodeView {
            state,
            status: Some(NodeStatus::Instance(InstanceStatus {
                takeover: Some(takeover.clone()),
                ..Default::default()
            })),
            ..ready_node(name, true)
        };
        let leads_to = writer.into_iter().map(str::to_owned).collect();
        ClusterView {
            writer: writer.map(str::to_owned),
            endpoints: vec![EndpointView {
                name: "cluster".into(),
                host: "127.0.0.1".into(),
                port: 3306,
                targets: leads_to,
            }],
            ..view_of(["a", "b"].into_iter().zip(states).map(member).collect())
        }
    }

    #[test]
    fn killed_writer_produces_failover_with_timings() {
        let mut tracker = FailoverTracker::default();
        assert!(!tracker.observe(0.0, &cluster(Some("a"), [NodeState::Ready; 2])));
        assert!(tracker.observe(1000.0, &cluster(Some("a"), [NodeState::Dead, NodeState::Ready])));
        assert_eq!(tracker.writer_awaiting_first_write(), None);
        assert!(tracker.observe(1020.0, &cluster(Some("b"), [NodeState::Dead, NodeState::Ready])));
        assert_eq!(tracker.writer_awaiting_first_write(), Some("b"));
        tracker.record_first_write(1031.0);
        tracker.record_first_write(1099.0);
        let failover = &tracker.timeline().failovers[0];
        assert_eq!(
            (failover.from.as_str(), failover.cause, failover.to.as_deref()),
            ("a", FailoverCause::Exited, Some("b"))
        );
        let steps =
            [failover.noticed, failover.writer_slot_taken, failover.endpoint_moved, failover.first_write];
        assert_eq!(steps, [Some(5.0), Some(20.0), Some(20.0), Some(31.0)]);
        assert_eq!(tracker.timeline().failovers.len(), 1);
    }

    #[test]
    fn failover_of_a_silent_writer_starts_with_its_fault_or_is_marked() {
        let timing = |is_fault_observed: bool| {
            let mut tracker = FailoverTracker::default();
            let mut before = cluster(Some("a"), [NodeState::Ready; 2]);
            tracker.observe(0.0, &before);
            before.nodes[0].fault =
                is_fault_observed.then_some(Fault { kind: FaultKind::Isolate, until: 9000 });
            tracker.observe(1000.0, &before);
            let mut after = cluster(Some("b"), [NodeState::Ready; 2]);
            let takeover = Some(Takeover { from: None, reason: TakeoverReason::Silent, milliseconds: 30.0 });
            after.nodes[1].status =
                Some(NodeStatus::Instance(InstanceStatus { takeover, ..Default::default() }));
            tracker.observe(2750.0, &after);
            let failover = &tracker.timeline().failovers[0];
            (failover.noticed, failover.writer_slot_taken, failover.has_begun_earlier)
        };
        assert_eq!(timing(true), (Some(1720.0), Some(1750.0), false));
        assert_eq!(timing(false), (Some(0.0), Some(30.0), true));
    }

    #[test]
    fn cause_is_updated_when_unreachable_writer_exits() {
        let mut tracker = FailoverTracker::default();
        tracker.observe(0.0, &cluster(Some("a"), [NodeState::Ready; 2]));
        tracker.observe(10.0, &cluster(Some("a"), [NodeState::Unready, NodeState::Ready]));
        assert_eq!(tracker.timeline().failovers[0].cause, FailoverCause::Unreachable);
        tracker.observe(15.0, &cluster(Some("b"), [NodeState::Dead, NodeState::Ready]));
        assert_eq!(tracker.timeline().failovers[0].cause, FailoverCause::Exited);
    }

    #[test]
    fn writer_that_is_unready_after_stepping_down_has_not_failed() {
        let mut tracker = FailoverTracker::default();
        tracker.observe(0.0, &cluster(Some("a"), [NodeState::Ready; 2]));
        tracker.observe(10.0, &cluster(Some("a"), [NodeState::Unready, NodeState::Ready]));
        let mut promoted = cluster(Some("b"), [NodeState::Unready, NodeState::Ready]);
        promoted.nodes[1].status = Some(NodeStatus::Instance(InstanceStatus::default()));
        // The endpoint has moved, but the new writer's status has not arrived yet.
        tracker.observe(14.0, &promoted);
        let takeover = Some(Takeover { reason: TakeoverReason::Resigned, ..Takeover::default() });
        promoted.nodes[1].status =
            Some(NodeStatus::Instance(InstanceStatus { takeover, ..Default::default() }));
        tracker.observe(15.0, &promoted);
        assert_eq!(tracker.timeline().failovers[0].cause, FailoverCause::SteppedDown);
    }

    #[test]
    fn writer_that_recovers_in_time_is_not_a_failover() {
        let mut tracker = FailoverTracker::default();
        tracker.observe(0.0, &cluster(Some("a"), [NodeState::Ready; 2]));
        tracker.observe(10.0, &cluster(Some("a"), [NodeState::Paused, NodeState::Ready]));
        assert_eq!(tracker.timeline().failovers.len(), 1);
        tracker.observe(20.0, &cluster(Some("a"), [NodeState::Ready; 2]));
        assert_eq!(tracker.timeline().failovers.len(), 0);
        assert_eq!(tracker.timeline().changes.len(), 2);
    }

    #[test]
    fn late_endpoint_switch_is_recorded_when_it_happens() {
        let mut tracker = FailoverTracker::default();
        tracker.observe(0.0, &cluster(Some("a"), [NodeState::Ready; 2]));
        let late = ClusterView { writer: Some("b".into()), ..cluster(Some("a"), [NodeState::Ready; 2]) };
        assert!(tracker.observe(1000.0, &late));
        let moved = |tracker: &FailoverTracker| tracker.timeline().failovers[0].endpoint_moved;
        assert_eq!(moved(&tracker), None);
        assert!(tracker.observe(9000.0, &cluster(Some("b"), [NodeState::Ready; 2])));
        assert!(moved(&tracker).is_some_and(|after| after >= 8000.0));
    }

    #[test]
    fn consecutive_failovers_are_recorded_separately() {
        let mut tracker = FailoverTracker::default();
        tracker.observe(0.0, &cluster(Some("a"), [NodeState::Ready; 2]));
        tracker.observe(10.0, &cluster(Some("b"), [NodeState::Ready; 2]));
        tracker.observe(20.0, &cluster(Some("b"), [NodeState::Ready, NodeState::Dead]));
        tracker.observe(40.0, &cluster(Some("a"), [NodeState::Ready, NodeState::Dead]));
        let told: Vec<_> =
            tracker.timeline().failovers.iter().map(|one| (one.from.as_str(), one.to.as_deref())).collect();
        assert_eq!(told, [("a", Some("b")), ("b", Some("a"))]);
    }
}
