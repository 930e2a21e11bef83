//! Two modelled clusters, their clients, two controllers and a user, all driven by one seed.

use std::collections::BTreeSet;

use node_api::blue_green::{
    DeploymentObservation, DeploymentRecord, DeploymentState, Phase, RecentLogEnds, Side, Step,
};
use node_api::replication::{ClusterObservation, ReplicationCommand, ReplicationState, SourceConnection};
use node_sim::Random;

use super::cluster::{DEPLOYMENT_ID, ModelCluster};

const TICK_MS: u64 = 25;
const FAULTS_MS: u64 = 30_000;
/// The time after the faults within which the deployment must have completed or been removed.
const PROGRESS_MS: u64 = 60_000;
const SIDES: [Side; 2] = [Side::Blue, Side::Green];

/// The rules under test.
#[derive(Clone, Copy)]
pub(super) struct Protocol {
    pub(super) next_step: fn(&DeploymentObservation) -> Step,
    pub(super) may_precede: fn(&DeploymentRecord, &DeploymentRecord) -> bool,
    /// Whether `Observe` reads the log's end before the record, which is a bug.
    pub(super) reads_log_first: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    TwoWritableSides,
    /// Green is promoted without a write that blue has acknowledged.
    LostWrite,
    /// The names lead to green before the decision, or to blue after the promotion.
    WrongNames,
    /// A switchover was both reported as failed and decided.
    FalseRollback,
    NoProgress,
}

#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) is_completed: bool,
    pub(super) is_removed: bool,
    pub(super) was_promoted_under_faults: bool,
    pub(super) attempts: u32,
    pub(super) lifted_fences: u32,
    pub(super) stale_records: u32,
}

#[derive(Clone, Copy)]
enum Role {
    Controller,
    /// Requests the switchover with this number until it has started, and the next one after a rollback.
    User {
        attempt: u32,
    },
}

/// A process that reads both clusters and then acts. Other processes run between any two of its reads.
struct Process {
    role: Role,
    observed: DeploymentObservation,
    log_ends: RecentLogEnds,
    /// Each cluster takes two reads: its record, and the end of its log.
    reads: usize,
    paused_until_ms: u64,
}

impl Process {
    fn new(role: Role) -> Process {
        let observed = DeploymentObservation { id: DEPLOYMENT_ID.to_owned(), ..Default::default() };
        Process { role, observed, log_ends: RecentLogEnds::default(), reads: 0, paused_until_ms: 0 }
    }
}

/// A command on its way. It can arrive after its sender has crashed or has sent it again.
struct SentCommand {
    arrival_ms: u64,
    side: Side,
    command: ReplicationCommand,
}

struct World {
    random: Random,
    protocol: Protocol,
    now_ms: u64,
    faults_end_ms: u64,
    /// When the user starts to remove the deployment.
    removal_ms: Option<u64>,
    clusters: [ModelCluster; 2],
    /// Where the public names lead.
    named_side: Side,
    sent: Vec<SentCommand>,
    failed_attempts: BTreeSet<u32>,
    outcome: Outcome,
}

/// Runs until the switchover has completed or the deployment is removed.
pub(super) fn run(seed: u64, protocol: Protocol, has_faults: bool) -> Result<Outcome, Violation> {
    let mut random = Random::new(seed);
    let mut world = World {
        removal_ms: random.chance(30).then(|| random.below(FAULTS_MS / 2)),
        random,
        protocol,
        now_ms: 0,
        faults_end_ms: if has_faults { FAULTS_MS } else { 0 },
        clusters: ModelCluster::pair(),
        named_side: Side::Blue,
        sent: Vec::new(),
        failed_attempts: BTreeSet::new(),
        outcome: Outcome::default(),
    };
    let mut processes = [Role::Controller, Role::Controller, Role::User { attempt: 1 }].map(Process::new);
    while world.now_ms < world.faults_end_ms + PROGRESS_MS {
        world.advance_time();
        world.inject_faults();
        world.write();
        world.replicate();
        processes.iter_mut().for_each(|process| world.run_process(process));
        world.deliver_commands()?;
        world.check()?;
        world.outcome.is_completed |= world.clusters.iter().all(|it| it.phase() == Some(Phase::Completed));
        world.outcome.is_removed = world.clusters.iter().all(|it| it.record.is_none());
        let has_ended = world.outcome.is_removed || world.outcome.is_completed && world.removal_ms.is_none();
        if has_ended && world.sent.is_empty() {
            return Ok(world.outcome);
        }
    }
    Err(Violation::NoProgress)
}

impl World {
    /// Returns true once in `odds` calls while faults are injected.
    fn is_faulty(&mut self, odds: u64) -> bool {
        self.now_ms < self.faults_end_ms && self.random.below(odds) == 0
    }

    fn advance_time(&mut self) {
        self.now_ms += TICK_MS;
        let was_fenced = self.clusters[0].phase() == Some(Phase::Fenced);
        for cluster in &mut self.clusters {
            cluster.clock_ms += TICK_MS;
            cluster.outage_ms = cluster.outage_ms.saturating_sub(TICK_MS);
            if cluster.is_reachable() && self.random.chance(25) {
                cluster.roll_back_if_timed_out();
            }
        }
        self.outcome.lifted_fences += u32::from(was_fenced && self.clusters[0].accepts_writes());
    }

    fn inject_faults(&mut self) {
        for index in 0..SIDES.len() {
            if self.is_faulty(400) {
                // A failover leads to a writer with another clock.
                let cluster = &mut self.clusters[index];
                cluster.outage_ms = self.random.below(2_000);
                cluster.clock_ms = cluster.clock_ms + self.random.below(6_000) - 3_000;
            }
        }
        let (stalls, stops) = (self.is_faulty(60), self.is_faulty(600));
        let Some(applier) = &mut self.clusters[1].applier else { return };
        if stalls {
            applier.stall_ms = self.random.below(3_000);
        }
        if stops {
            applier.state = ReplicationState::Stopped;
        } else if applier.state == ReplicationState::Stopped && self.random.chance(3) {
            applier.state = ReplicationState::Connecting;
        }
    }

    /// Some clients have stale names, or use green's own.
    fn write(&mut self) {
        let side =
            if self.random.chance(60) { self.named_side } else { SIDES[self.random.below(2) as usize] };
        let cluster = &mut self.clusters[side as usize];
        cluster.writes += u64::from(cluster.is_reachable() && cluster.accepts_writes());
    }

    fn replicate(&mut self) {
        let [blue, green] = &mut self.clusters;
        let is_following = green.is_reachable() && green.phase() < Some(Phase::Decided);
        let applier =
            green.applier.as_mut().filter(|it| is_following && it.state != ReplicationState::Stopped);
        let Some(applier) = applier else { return };
        applier.state =
            if blue.is_reachable() { ReplicationState::Running } else { ReplicationState::Connecting };
        applier.stall_ms = applier.stall_ms.saturating_sub(TICK_MS);
        if blue.is_reachable() && applier.stall_ms == 0 {
            let count = self.random.below(6).min(blue.writes - applier.applied);
            (applier.applied, green.writes) = (applier.applied + count, green.writes + count);
        }
        applier.lag_ms = (blue.writes - applier.applied) * TICK_MS;
    }

    fn run_process(&mut self, process: &mut Process) {
        if self.now_ms < process.paused_until_ms {
            return;
        }
        if self.is_faulty(100) {
            *process = Process::new(process.role);
        } else if self.is_faulty(40) {
            process.paused_until_ms = self.now_ms + self.random.below(2_500);
        } else if process.reads < 2 * SIDES.len() {
            self.read(process);
        } else {
            process.reads = 0;
            process.observed.earlier_log_end = process.log_ends.record(process.observed.blue.as_ref());
            match &mut process.role {
                Role::Controller => self.take_step(&mut process.observed),
                Role::User { .. } if self.removal_ms.is_some_and(|at| self.now_ms >= at) => self.remove(),
                Role::User { attempt } => self.request_switchover(attempt, &process.observed),
            }
        }
    }

    fn read(&self, process: &mut Process) {
        let (index, is_first) = (process.reads / 2, process.reads.is_multiple_of(2));
        let answer = if index == 0 { &mut process.observed.blue } else { &mut process.observed.green };
        let current = self.clusters[index].is_reachable().then(|| self.clusters[index].observe());
        *answer = match (answer.take(), current) {
            (_, current) if is_first => current,
            (Some(first), Some(second)) if self.protocol.reads_log_first => {
                Some(ClusterObservation { log_end: first.log_end, ..second })
            }
            (Some(first), Some(second)) => Some(ClusterObservation { log_end: second.log_end, ..first }),
            _ => None,
        };
        process.reads += 1;
    }

    fn take_step(&mut self, observed: &mut DeploymentObservation) {
        match (self.protocol.next_step)(observed) {
            Step::Wait => {}
            Step::Join => {
                self.send(Side::Green, ReplicationCommand::JoinDeployment(SourceConnection::default()))
            }
            Step::Store(record) => self.send(record.side, ReplicationCommand::StoreDeployment(record)),
            Step::MoveEndpoints if self.is_faulty(3) => {}
            Step::MoveEndpoints => {
                self.named_side = Side::Green;
                observed.has_moved_endpoints = !self.is_faulty(3);
            }
        }
    }

    fn request_switchover(&mut self, attempt: &mut u32, observed: &DeploymentObservation) {
        let status = observed.status();
        if status.state == DeploymentState::SwitchoverFailed {
            self.failed_attempts.insert(status.attempt);
            *attempt = (*attempt).max(status.attempt + 1);
        }
        let may_start =
            matches!(status.state, DeploymentState::Available | DeploymentState::SwitchoverFailed);
        if let Some((blue, record)) =
            observed.side(Side::Blue).filter(|_| may_start && status.attempt < *attempt)
        {
            let initiated = record.initiated(*attempt, blue.now_ms + self.random.between(1_000, 6_000));
            self.send(Side::Blue, ReplicationCommand::StoreDeployment(Box::new(initiated)));
        }
    }

    /// Green's record is removed only after blue's.
    fn remove(&mut self) {
        if let Some(side) = SIDES.into_iter().find(|side| self.clusters[*side as usize].record.is_some()) {
            self.send(side, ReplicationCommand::RemoveDeployment(DEPLOYMENT_ID.to_owned()));
        }
    }

    /// No answer is modelled. Every sender acts as if it was lost, and learns the result from its next observation.
    fn send(&mut self, side: Side, command: ReplicationCommand) {
        if !self.is_faulty(10) {
            let delay_ms = if self.is_faulty(4) { self.random.below(5_000) } else { 0 };
            self.sent.push(SentCommand { arrival_ms: self.now_ms + delay_ms, side, command });
        }
    }

    fn deliver_commands(&mut self) -> Result<(), Violation> {
        while let Some(index) = self.sent.iter().position(|sent| sent.arrival_ms <= self.now_ms) {
            let SentCommand { side, command, .. } = self.sent.remove(index);
            let cluster = &mut self.clusters[side as usize];
            if cluster.is_reachable() && !cluster.execute(&command, &self.protocol) {
                self.outcome.stale_records +=
                    u32::from(matches!(command, ReplicationCommand::StoreDeployment(_)));
            }
            self.check()?;
        }
        Ok(())
    }

    fn check(&mut self) -> Result<(), Violation> {
        let [blue, green] = &self.clusters;
        // A removal makes a cluster independent, and writable.
        let Some(record) = &blue.record else { return Ok(()) };
        let is_promoted = green.phase() >= Some(Phase::Promoted);
        self.outcome.attempts = record.attempt;
        self.outcome.was_promoted_under_faults |= is_promoted && self.now_ms < self.faults_end_ms;
        if blue.accepts_writes() && green.accepts_writes() {
            Err(Violation::TwoWritableSides)
        } else if is_promoted && green.applier.as_ref().is_none_or(|applier| applier.applied < blue.writes) {
            Err(Violation::LostWrite)
        } else if is_promoted && self.named_side == Side::Blue
            || self.named_side == Side::Green && green.phase() < Some(Phase::Decided)
        {
            Err(Violation::WrongNames)
        } else if record.phase >= Phase::Decided && self.failed_attempts.contains(&record.attempt) {
            Err(Violation::FalseRollback)
        } else {
            Ok(())
        }
    }
}
