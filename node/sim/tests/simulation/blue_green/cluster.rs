//! A model of a cluster's writer. A write is only a step of the log's end, and every command is atomic and durable.

use node_api::blue_green::{DeploymentMember, DeploymentRecord, Phase, Side};
use node_api::replication::{
    ClusterObservation, LogCoordinates, ReplicationCommand, ReplicationState, ReplicationStatus,
};

use super::world::Protocol;

pub(super) const DEPLOYMENT_ID: &str = "bgd-1";
const WRITES_PER_FILE: u64 = 7;

#[derive(Clone)]
pub(super) struct ModelCluster {
    side: Side,
    pub(super) record: Option<DeploymentRecord>,
    pub(super) clock_ms: u64,
    /// The time for which no writer answers.
    pub(super) outage_ms: u64,
    /// The number of writes in the cluster's own log.
    pub(super) writes: u64,
    pub(super) applier: Option<Applier>,
}

#[derive(Clone, Default)]
pub(super) struct Applier {
    pub(super) state: ReplicationState,
    /// The number of blue's writes that green has.
    pub(super) applied: u64,
    /// The time for which the applier runs without applying anything.
    pub(super) stall_ms: u64,
    pub(super) lag_ms: u64,
}

/// The numbers of the files soon get a seventh digit.
fn coordinates(writes: u64) -> LogCoordinates {
    LogCoordinates {
        file: format!("log.{}", 999_995 + writes / WRITES_PER_FILE),
        position: writes % WRITES_PER_FILE,
    }
}

impl ModelCluster {
    /// Returns blue with its first record, and its clone.
    pub(super) fn pair() -> [ModelCluster; 2] {
        let member =
            |name: &str| DeploymentMember { cluster: name.to_owned(), endpoint: String::new(), port: 3306 };
        let record = DeploymentRecord::new(DEPLOYMENT_ID.to_owned(), member("blue"), member("green"));
        [Side::Blue, Side::Green].map(|side| ModelCluster {
            side,
            record: Some(DeploymentRecord { revision: 1, ..record.clone() }),
            clock_ms: 1_000_000,
            outage_ms: 0,
            writes: 0,
            applier: None,
        })
    }

    pub(super) fn is_reachable(&self) -> bool {
        self.outage_ms == 0
    }

    pub(super) fn phase(&self) -> Option<Phase> {
        self.record.as_ref().map(|record| record.phase)
    }

    /// A clone that has not joined still has blue's record, and is read-only.
    pub(super) fn accepts_writes(&self) -> bool {
        self.record.as_ref().is_none_or(|record| record.side == self.side && record.accepts_writes())
    }

    pub(super) fn observe(&self) -> ClusterObservation {
        let replication = self.applier.as_ref().map(|applier| ReplicationStatus {
            state: applier.state,
            source_uuid: format!("{:?}", Side::Blue),
            applied: coordinates(applier.applied),
            seconds_behind: (applier.state == ReplicationState::Running).then_some(applier.lag_ms / 1_000),
            ..ReplicationStatus::default()
        });
        ClusterObservation {
            now_ms: self.clock_ms,
            volume: format!("{:?}", self.side),
            deployment: self.record.clone(),
            replication,
            log_end: Some(coordinates(self.writes)),
        }
    }

    /// Returns whether the command has succeeded.
    pub(super) fn execute(&mut self, command: &ReplicationCommand, protocol: &Protocol) -> bool {
        match (command, &self.record) {
            (ReplicationCommand::StoreDeployment(next), Some(stored))
                if (protocol.may_precede)(stored, next) =>
            {
                self.store(DeploymentRecord::clone(next));
            }
            (ReplicationCommand::JoinDeployment(_), Some(stored)) if stored.side != self.side => {
                self.store(DeploymentRecord { side: self.side, phase: Phase::Available, ..stored.clone() });
                self.applier = Some(Applier { state: ReplicationState::Connecting, ..Applier::default() });
            }
            (ReplicationCommand::RemoveDeployment(_), stored)
                if !stored.as_ref().is_some_and(DeploymentRecord::is_switching_over) =>
            {
                (self.record, self.applier) = (None, None);
            }
            _ => return false,
        }
        true
    }

    fn store(&mut self, next: DeploymentRecord) {
        let revision = self.record.as_ref().map_or(0, |stored| stored.revision) + 1;
        self.record = Some(DeploymentRecord { revision, changed_ms: self.clock_ms, ..next });
    }

    pub(super) fn roll_back_if_timed_out(&mut self) {
        if let Some(next) = self.record.as_ref().and_then(|record| record.timed_out(self.clock_ms)) {
            self.store(next);
        }
    }
}
