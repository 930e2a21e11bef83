//! The steps of a blue/green deployment, without I/O (`docs/rfcs/0029-blue-green.md`).
//!
//! Each cluster keeps a [`DeploymentRecord`] in its volume and refuses writes by it. A controller has no state. It
//! observes both writers, asks [`next_step`] what to do, and stores a record only if its revision is unchanged. Any
//! number of controllers may therefore run, crash or act on old observations.
//!
//! Invariants:
//! - Blue's change from `Fenced` to `Decided` decides the switchover. It is proposed only after green has applied
//!   blue's whole log, as read under that same fence.
//! - Green is promoted only after the decision, and blue never accepts a write after it.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::replication::{
    ApplierTask, ClusterObservation, LogCoordinates, ReplicationState, ReplicationStatus,
};

/// Drivers poll once a second until they see a switchover, so its first and last phases take this long.
pub const ANNOUNCEMENT_MS: u64 = 1_500;
/// How long old blue keeps the connections that monitor `mysql.rds_topology`. The monitors of AWS's Python wrapper
/// do not reconnect, and may take several seconds for a round.
pub const MONITOR_GRACE_PERIOD: Duration = Duration::from_secs(30);
/// Drivers that have seen the announcement poll every 100 ms.
const FENCE_MIN_MS: u64 = 300;
/// Blue's writes stop only once green is at most this far behind.
const LAG_SECONDS_MAX: u64 = 1;
/// A fence is lifted after this time if a client of green keeps it from catching up.
const BLOCKED_FENCE_MS: u64 = 5_000;
const TIMED_OUT: &str = "the switchover timed out";

/// One of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Side {
    /// The cluster that applications use before the switchover.
    Blue,
    /// The copy that replaces it.
    Green,
}

/// The progress of a switchover. Green follows blue up to `Decided`, and blue then follows green.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// No switchover is running.
    Available,
    /// Drivers are being told, and green catches up.
    Initiated,
    /// Neither side accepts writes. A timeout still returns to `Available`.
    Fenced,
    /// Blue is retired, and the endpoints move.
    Decided,
    /// Green accepts writes.
    Promoted,
    /// The switchover has ended.
    Completed,
}

impl Phase {
    /// Returns the status in `mysql.rds_topology`.
    pub fn topology_status(self) -> &'static str {
        match self {
            Phase::Available => "AVAILABLE",
            Phase::Initiated => "SWITCHOVER_INITIATED",
            Phase::Fenced | Phase::Decided => "SWITCHOVER_IN_PROGRESS",
            Phase::Promoted => "SWITCHOVER_IN_POST_PROCESSING",
            Phase::Completed => "SWITCHOVER_COMPLETED",
        }
    }
}

/// How a cluster is named.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeploymentMember {
    /// The name in its nodes' `--cluster` option, which never changes.
    pub cluster: String,
    /// The host of its cluster endpoint before the switchover, for `mysql.rds_topology`.
    pub endpoint: String,
    /// The port of that endpoint.
    pub port: u16,
}

/// A cluster's part in a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeploymentRecord {
    /// Distinguishes this deployment from all others.
    pub id: String,
    /// Counts the stored changes. It is 0 in a new record.
    pub revision: u64,
    /// The cluster that has stored this record.
    pub side: Side,
    /// The source.
    pub blue: DeploymentMember,
    /// The target.
    pub green: DeploymentMember,
    /// The progress of the latest switchover.
    pub phase: Phase,
    /// Counts the switchovers that were requested.
    pub attempt: u32,
    /// When an undecided switchover is rolled back, by blue's clock. All times are Unix milliseconds.
    pub deadline_ms: u64,
    /// When this cluster stored the record.
    pub changed_ms: u64,
    /// When blue stopped its writes. Scheduled events that were due until then do not run on green.
    pub fenced_ms: u64,
    /// Why the latest switchover was rolled back.
    pub failure: Option<String>,
    /// Whether `mysql.rds_set_read_only(0)` lets clients change green.
    pub is_unlocked: bool,
    /// The position in green's binary log from which consumers continue after the switchover.
    pub resume_at: Option<LogCoordinates>,
}

impl DeploymentRecord {
    /// Returns blue's first record. It must be stored before green is cloned, so that green is never writable.
    pub fn new(id: String, blue: DeploymentMember, green: DeploymentMember) -> Self {
        Self {
            id,
            revision: 0,
            side: Side::Blue,
            blue,
            green,
            phase: Phase::Available,
            attempt: 0,
            deadline_ms: 0,
            changed_ms: 0,
            fenced_ms: 0,
            failure: None,
            is_unlocked: false,
            resume_at: None,
        }
    }

    /// Returns whether the cluster that has stored this record accepts its clients' writes.
    pub fn accepts_writes(&self) -> bool {
        match self.side {
            Side::Blue => self.phase < Phase::Fenced,
            Side::Green => self.phase >= Phase::Promoted || self.is_unlocked,
        }
    }

    /// Returns whether a switchover has started and not ended.
    pub fn is_switching_over(&self) -> bool {
        !matches!(self.phase, Phase::Available | Phase::Completed)
    }

    /// Returns whether `next` may replace this stored record.
    pub fn may_precede(&self, next: &Self) -> bool {
        let is_same = (&self.id, self.revision, self.side) == (&next.id, next.revision, next.side);
        let is_reversible = self.phase < Phase::Decided;
        is_same && next.attempt >= self.attempt && (is_reversible || next.phase > self.phase)
    }

    /// Returns blue's record for a new switchover.
    pub fn initiated(&self, attempt: u32, deadline_ms: u64) -> Self {
        Self { phase: Phase::Initiated, attempt, deadline_ms, failure: None, ..self.clone() }
    }

    /// Returns blue's record after a rollback.
    pub fn rolled_back(&self, reason: impl Into<String>) -> Self {
        Self { phase: Phase::Available, failure: Some(reason.into()), ..self.clone() }
    }

    /// Returns the rollback that is due. Blue's writer also stores it, so that a fence never outlasts its timeout.
    pub fn timed_out(&self, now_ms: u64) -> Option<Self> {
        let is_undecided = self.side == Side::Blue && matches!(self.phase, Phase::Initiated | Phase::Fenced);
        (is_undecided && now_ms >= self.deadline_ms).then(|| self.rolled_back(TIMED_OUT))
    }

    fn in_phase(&self, phase: Phase) -> Self {
        Self { phase, ..self.clone() }
    }

    /// Returns this record with the progress of the other side's.
    fn following(&self, leader: &Self) -> Self {
        let is_unlocked = self.is_unlocked && leader.phase == Phase::Available;
        Self { revision: self.revision, side: self.side, is_unlocked, ..leader.clone() }
    }
}

/// What a controller does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing, until an observation changes.
    Wait,
    /// Sends `JoinDeployment` to green.
    Join,
    /// Sends `StoreDeployment` to the record's side.
    Store(Box<DeploymentRecord>),
    /// Gives blue's public names to green. This must be safe to repeat.
    MoveEndpoints,
}

/// The ends of blue's log that a controller has seen lately. A busy blue is always ahead of green, so the fence waits
/// for an earlier end. A controller that has lost these only waits longer.
#[derive(Clone, Debug, Default)]
pub struct RecentLogEnds(VecDeque<(u64, LogCoordinates)>);

impl RecentLogEnds {
    /// Adds an answer of blue, and returns the value for [`DeploymentObservation::earlier_log_end`].
    pub fn record(&mut self, blue: Option<&ClusterObservation>) -> Option<LogCoordinates> {
        let (now_ms, end) = (blue?.now_ms, blue?.log_end.clone()?);
        self.0.push_back((now_ms, end));
        while self.0.get(1).is_some_and(|(time_ms, _)| now_ms.abs_diff(*time_ms) >= LAG_SECONDS_MAX * 1_000) {
            self.0.pop_front();
        }
        self.0.front().map(|(_, end)| end.clone())
    }
}

/// The answers of the two writers. `None` means that a writer cannot be reached.
#[derive(Clone, Debug, Default)]
pub struct DeploymentObservation {
    /// The deployment's ID. Records of other deployments are ignored.
    pub id: String,
    /// Blue's answer.
    pub blue: Option<ClusterObservation>,
    /// Green's answer.
    pub green: Option<ClusterObservation>,
    /// Whether [`Step::MoveEndpoints`] has taken full effect.
    pub has_moved_endpoints: bool,
    /// The end of blue's log about a second ago. Without it, green must have reached the current end.
    pub earlier_log_end: Option<LogCoordinates>,
}

/// The status of a deployment, as in the RDS API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum DeploymentState {
    /// Green is being created, or a cluster cannot be reached.
    #[default]
    Provisioning,
    /// A switchover can start.
    Available,
    /// A switchover is running.
    SwitchoverInProgress,
    /// Green has replaced blue.
    SwitchoverCompleted,
    /// The last switchover was rolled back. Another one can start.
    SwitchoverFailed,
    /// Green does not follow blue.
    InvalidConfiguration,
}

/// What users are told about a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DeploymentStatus {
    /// The summary.
    pub state: DeploymentState,
    /// The reason for that state, or empty.
    pub details: String,
    /// The number of the latest switchover, or 0.
    pub attempt: u32,
    /// Whether the switchover can no longer be rolled back.
    pub is_decided: bool,
    /// Green's replication lag.
    pub seconds_behind: Option<u64>,
    /// See [`DeploymentRecord::resume_at`].
    pub resume_at: Option<LogCoordinates>,
}

impl DeploymentObservation {
    /// Returns a side's answer and its own record.
    pub fn side(&self, side: Side) -> Option<(&ClusterObservation, &DeploymentRecord)> {
        let cluster = if side == Side::Blue { &self.blue } else { &self.green }.as_ref()?;
        let record = cluster.deployment.as_ref()?;
        (record.id == self.id && record.side == side).then_some((cluster, record))
    }

    /// Returns why no switchover can succeed until a user acts.
    fn obstacle(&self) -> Option<String> {
        for (name, side, cluster) in [("blue", Side::Blue, &self.blue), ("green", Side::Green, &self.green)] {
            let has_record =
                |it: &ClusterObservation| it.deployment.as_ref().is_some_and(|it| it.id == self.id);
            if cluster
                .as_ref()
                .is_some_and(|it| !has_record(it) || side == Side::Blue && self.side(side).is_none())
            {
                return Some(format!(
                    "{name} is not part of the deployment; it may have been restored or backtracked"
                ));
            }
        }
        if let Some((blue, _)) = self.side(Side::Blue) {
            if blue.log_end.is_none() {
                return Some("blue's binary log is off".to_owned());
            }
            if blue.replication.as_ref().is_some_and(|it| it.state != ReplicationState::Stopped) {
                return Some("blue is a replica; stop its replication first".to_owned());
            }
        }
        match &self.side(Side::Green)?.0.replication {
            Some(replication) if replication.state == ReplicationState::Stopped => {
                Some(replication.to_string())
            }
            Some(_) => None,
            None => Some("green does not replicate from blue".to_owned()),
        }
    }

    fn green_replication(&self) -> Option<&ReplicationStatus> {
        self.side(Side::Green)?.0.replication.as_ref()
    }

    /// Returns why blue's writes must not stop yet, unless green will have the rest of the log very soon.
    fn green_delay(&self) -> Option<String> {
        let Some(green) = self.green_replication() else {
            return Some("green's writer cannot be reached".to_owned());
        };
        if green.state != ReplicationState::Running {
            return Some(green.to_string());
        }
        let current_end = self.side(Side::Blue).and_then(|(blue, _)| blue.log_end.as_ref());
        let is_close =
            self.earlier_log_end.as_ref().or(current_end).is_some_and(|end| green.applied.has_reached(end))
                && green.seconds_behind.is_some_and(|seconds| seconds <= LAG_SECONDS_MAX);
        // Nothing says how long a statement or a client's transaction will take.
        let is_busy = !green.blocked_by.is_empty() || matches!(green.task, Some(ApplierTask::Statement(_)));
        (!is_close || is_busy).then(|| match green.describe_task() {
            Some(task) => format!("green is {task}"),
            None => "green has not caught up with blue".to_owned(),
        })
    }

    /// Returns what users are told.
    pub fn status(&self) -> DeploymentStatus {
        let (blue, green) = (self.side(Side::Blue), self.side(Side::Green));
        let decided = green.map(|(_, record)| record).filter(|record| record.phase >= Phase::Decided);
        let record = decided.or(blue.or(green).map(|(_, record)| record));
        let replication = self.green_replication();
        // Green is briefly busy with every change, which is not worth a report.
        let delay = replication
            .filter(|it| it.seconds_behind.is_some_and(|seconds| seconds > LAG_SECONDS_MAX))
            .and_then(|_| self.green_delay());
        let is_blue_done = blue.is_none_or(|(_, record)| record.phase == Phase::Completed);
        let (state, details) = match (record, self.obstacle(), replication) {
            (Some(record), ..) if record.phase == Phase::Completed && is_blue_done => {
                (DeploymentState::SwitchoverCompleted, String::new())
            }
            (Some(record), ..) if record.phase != Phase::Available => {
                let delay = delay.filter(|_| record.phase < Phase::Decided);
                (DeploymentState::SwitchoverInProgress, delay.unwrap_or_default())
            }
            (_, Some(obstacle), _) => (DeploymentState::InvalidConfiguration, obstacle),
            (Some(DeploymentRecord { failure: Some(failure), .. }), ..) => {
                let delay = delay.filter(|_| failure == TIMED_OUT).map(|delay| format!(": {delay}"));
                (DeploymentState::SwitchoverFailed, format!("{failure}{}", delay.unwrap_or_default()))
            }
            _ if blue.is_none() => (DeploymentState::Provisioning, "waiting for blue's writer".to_owned()),
            (.., None) => (DeploymentState::Provisioning, "waiting for green's writer".to_owned()),
            (.., Some(replication)) if replication.state != ReplicationState::Running => {
                (DeploymentState::Provisioning, replication.to_string())
            }
            _ => (DeploymentState::Available, delay.unwrap_or_default()),
        };
        DeploymentStatus {
            state,
            details,
            attempt: record.map_or(0, |record| record.attempt),
            is_decided: record.is_some_and(|record| record.phase >= Phase::Decided),
            seconds_behind: replication.and_then(|replication| replication.seconds_behind),
            resume_at: decided.and_then(|record| record.resume_at.clone()),
        }
    }
}

/// Returns the next step of a deployment.
pub fn next_step(observed: &DeploymentObservation) -> Step {
    let store = |record| Step::Store(Box::new(record));
    let (blue, green) = (observed.side(Side::Blue), observed.side(Side::Green));
    if let Some((cluster, record)) = green.filter(|(_, record)| record.phase >= Phase::Decided) {
        // Blue is no longer needed, and may be down.
        return match (record.phase, blue) {
            (Phase::Decided, _) if !observed.has_moved_endpoints => Step::MoveEndpoints,
            (Phase::Decided, _) => store(DeploymentRecord {
                resume_at: cluster.log_end.clone(),
                ..record.in_phase(Phase::Promoted)
            }),
            (_, Some((_, blue))) if blue.phase < record.phase => store(blue.following(record)),
            (Phase::Promoted, _) if has_lasted(cluster, record, ANNOUNCEMENT_MS) => {
                store(record.in_phase(Phase::Completed))
            }
            _ => Step::Wait,
        };
    }
    let green_record = observed.green.as_ref().and_then(|cluster| cluster.deployment.as_ref());
    if green.is_none() && green_record.is_some_and(|record| record.id == observed.id) {
        return Step::Join;
    }
    let Some((blue_cluster, blue)) = blue else {
        // Blue's record can be removed after a rollback that green has not followed yet. Green would never be removable.
        return match green {
            Some((_, green)) if observed.blue.is_some() && green.is_switching_over() => {
                store(green.rolled_back("blue has left the deployment"))
            }
            _ => Step::Wait,
        };
    };
    if matches!(blue.phase, Phase::Initiated | Phase::Fenced)
        && let Some(obstacle) = observed.obstacle()
    {
        return store(blue.rolled_back(obstacle));
    }
    let Some((green_cluster, green)) = green.filter(|(_, green)| green.attempt <= blue.attempt) else {
        return Step::Wait;
    };
    if (green.attempt, green.phase) != (blue.attempt, blue.phase) {
        return store(green.following(blue));
    }
    let Some(replication) =
        green_cluster.replication.as_ref().filter(|it| it.source_uuid == blue_cluster.volume)
    else {
        return Step::Wait;
    };
    let has_whole_log = blue_cluster.log_end.as_ref().is_some_and(|end| replication.applied.has_reached(end));
    let is_blocked = !replication.blocked_by.is_empty();
    match (blue.phase, observed.green_delay()) {
        (Phase::Initiated, None) if has_lasted(green_cluster, green, ANNOUNCEMENT_MS) => {
            store(DeploymentRecord { fenced_ms: blue_cluster.now_ms, ..blue.in_phase(Phase::Fenced) })
        }
        (Phase::Fenced, _) if has_whole_log && has_lasted(green_cluster, green, FENCE_MIN_MS) => {
            store(blue.in_phase(Phase::Decided))
        }
        (Phase::Fenced, Some(delay)) if is_blocked && has_lasted(blue_cluster, blue, BLOCKED_FENCE_MS) => {
            store(blue.rolled_back(delay))
        }
        _ => Step::Wait,
    }
}

/// After a failover, the new writer's clock may be behind the record.
fn has_lasted(cluster: &ClusterObservation, record: &DeploymentRecord, duration_ms: u64) -> bool {
    cluster.now_ms.abs_diff(record.changed_ms) >= duration_ms
}
