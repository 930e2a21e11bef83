//! Runs the steps of [`node_api::blue_green`] over MySQL connections, for the operator and the playground.
//!
//! The life cycle of a deployment is:
//! 1. [`DeploymentController::begin`], and then the platform clones blue.
//! 2. [`DeploymentController::advance`], repeatedly, until the switchover has completed.
//! 3. [`DeploymentController::request_switchover`], from this or any other process.
//! 4. [`DeploymentController::remove`].
//!
//! Every call blocks, and can be repeated after an error or a crash.

use std::time::Duration;

use crds::cluster::AuroraClusterSpec;
use mysql::Conn;
use node_api::blue_green::{
    DeploymentMember, DeploymentObservation, DeploymentRecord, DeploymentState, DeploymentStatus, Phase,
    RecentLogEnds, Side, Step, next_step,
};
use node_api::replication::{ClusterObservation, ReplicationCommand, ReplicationState, SourceConnection};

use crate::replication;
use crate::sql::SqlError;
use crate::upgrade_check::UpgradeReport;

/// The I/O timeout that the platform's connections need. A fence waits up to 5 s for running writes.
pub const IO_TIMEOUT: Duration = Duration::from_secs(15);
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
const SWITCHOVER_INTERVAL: Duration = Duration::from_millis(50);

/// What differs between Kubernetes and the playground.
pub trait DeploymentPlatform {
    /// Connects to a side's current writer as the administrator, with [`IO_TIMEOUT`] and as a background task. The
    /// address must not be one that [`Self::move_endpoints`] changes.
    fn connect(&mut self, side: Side) -> Result<Conn, SqlError>;
    /// Returns how green logs in to blue's cluster endpoint.
    fn blue_source(&mut self) -> Result<SourceConnection, String>;
    /// Gives blue's public names to green, and returns whether they all lead there now. This is called until it
    /// returns true, and again after a crash. Blue may be down or deleted.
    fn move_endpoints(&mut self) -> Result<bool, String>;
}

#[derive(Debug, thiserror::Error)]
pub enum DeploymentError {
    #[error("{}: {source}", if *side == Side::Blue { "blue" } else { "green" })]
    Sql { side: Side, source: SqlError },
    /// A retry will fail too, until the user has changed something.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Platform(String),
}

/// How green's engine version relates to blue's.
#[derive(Debug, PartialEq, Eq)]
pub enum VersionChange {
    Unchanged,
    /// Blue must pass the prechecks for version 8.4.
    Upgrade,
    /// The deployment must be refused.
    Downgrade {
        blue_version: String,
    },
}

impl VersionChange {
    pub fn between(blue: &AuroraClusterSpec, green: &AuroraClusterSpec) -> Self {
        // A spec selects no version if it has the oldest one.
        match (blue.selected_engine_version(), green.selected_engine_version()) {
            (None, Some(_)) => Self::Upgrade,
            (Some(blue_version), None) => Self::Downgrade { blue_version },
            _ => Self::Unchanged,
        }
    }
}

/// The result of [`DeploymentController::advance`].
pub struct DeploymentProgress {
    pub status: DeploymentStatus,
    /// When to advance again.
    pub delay: Duration,
}

pub struct DeploymentController<P> {
    pub platform: P,
    id: String,
    connections: [Option<Conn>; 2],
    has_moved_endpoints: bool,
    log_ends: RecentLogEnds,
    /// Why a side has refused the last observation, such as a wrong password.
    refusal: Option<String>,
}

impl<P: DeploymentPlatform> DeploymentController<P> {
    /// `id` must differ from that of every earlier deployment of these clusters.
    pub fn new(id: String, platform: P) -> Self {
        Self {
            platform,
            id,
            connections: [None, None],
            has_moved_endpoints: false,
            log_ends: RecentLogEnds::default(),
            refusal: None,
        }
    }

    /// Checks that blue can be a source, and stores its record. Clone blue only after this has succeeded.
    pub fn begin(
        &mut self,
        blue: DeploymentMember,
        green: DeploymentMember,
        upgrades_to_8_4: bool,
    ) -> Result<(), DeploymentError> {
        let observed = self.on(Side::Blue, replication::observe)?;
        let refusal = match &observed.deployment {
            Some(record) if record.id == self.id => return Ok(()),
            Some(record) if (record.side, record.phase) != (Side::Green, Phase::Completed) => Some(format!(
                "the cluster is already part of the deployment {}; delete that one first",
                record.id
            )),
            _ if observed.log_end.is_none() => {
                Some("the cluster's binary log is off; set the parameter binlog_format to ROW".to_owned())
            }
            _ if upgrades_to_8_4 => {
                let report = self.on(Side::Blue, UpgradeReport::read)?;
                (!report.passed).then(|| format!("the prechecks for version 8.4 fail:\n{report}"))
            }
            _ => None,
        };
        if let Some(refusal) = refusal {
            return Err(DeploymentError::Refused(refusal));
        }
        self.store(DeploymentRecord::new(self.id.clone(), blue, green))
    }

    /// Takes one step. An error is part of the status, because the next call retries.
    pub fn advance(&mut self) -> DeploymentProgress {
        let observed = self.observe();
        let (step, mut status) = (next_step(&observed), self.status_of(&observed));
        let is_switching = status.state == DeploymentState::SwitchoverInProgress;
        let replication = observed.side(Side::Green).and_then(|(green, _)| green.replication.as_ref());
        let has_stepped = match step {
            // Blue's password or address may have changed.
            Step::Wait if replication.is_some_and(|it| it.state == ReplicationState::Connecting) => {
                self.join().map(|()| false)
            }
            Step::Wait => Ok(false),
            Step::Join => self.join().map(|()| true),
            Step::Store(record) => self.store(*record).map(|()| true),
            Step::MoveEndpoints => (self.platform.move_endpoints().map_err(DeploymentError::Platform))
                .inspect(|has_moved| self.has_moved_endpoints = *has_moved),
        };
        let delay = match has_stepped {
            Ok(true) => Duration::ZERO,
            _ if is_switching => SWITCHOVER_INTERVAL,
            _ => IDLE_INTERVAL,
        };
        if let Err(error) = has_stepped {
            status.details = error.to_string();
        }
        DeploymentProgress { status, delay }
    }

    /// Returns the status without taking a step.
    pub fn status(&mut self) -> DeploymentStatus {
        let observed = self.observe();
        self.status_of(&observed)
    }

    fn status_of(&self, observed: &DeploymentObservation) -> DeploymentStatus {
        let mut status = observed.status();
        if let Some(refusal) = self.refusal.as_ref().filter(|_| status.state == DeploymentState::Provisioning)
        {
            status.details = format!("{} ({refusal})", status.details);
        }
        status
    }

    /// Starts the switchover with the number `attempt`, unless that one or a later one has started. For a new
    /// switchover, pass [`DeploymentStatus::attempt`] plus 1.
    pub fn request_switchover(&mut self, attempt: u32, timeout: Duration) -> Result<(), DeploymentError> {
        let observed = self.observe();
        let status = self.status_of(&observed);
        if status.attempt >= attempt {
            return Ok(());
        }
        let may_start =
            matches!(status.state, DeploymentState::Available | DeploymentState::SwitchoverFailed);
        let Some((blue, record)) = observed.side(Side::Blue).filter(|_| may_start) else {
            return Err(DeploymentError::Refused(match status.state {
                DeploymentState::SwitchoverCompleted => "the switchover has already completed".to_owned(),
                DeploymentState::SwitchoverInProgress => "a switchover is already running".to_owned(),
                DeploymentState::SwitchoverFailed => "blue's writer cannot be reached".to_owned(),
                _ => format!("the deployment is not available: {}", status.details),
            }));
        };
        self.store(record.initiated(attempt, blue.now_ms + timeout.as_millis() as u64))
    }

    /// Removes the deployment from the clusters that still exist. Each then accepts writes, and green stops
    /// replicating. A cluster refuses while it is switching over.
    pub fn remove(&mut self, sides: &[Side]) -> Result<(), DeploymentError> {
        let command = ReplicationCommand::RemoveDeployment(self.id.clone());
        // Blue comes first, because it alone knows whether a switchover has been decided.
        [Side::Blue, Side::Green]
            .into_iter()
            .filter(|side| sides.contains(side))
            .try_for_each(|side| self.on(side, |connection| replication::send(connection, &command)))
    }

    fn observe(&mut self) -> DeploymentObservation {
        self.refusal = None;
        let mut observe = |side| -> Option<ClusterObservation> {
            // A switchover closes connections, so a kept one may fail once.
            let attempts = 1 + usize::from(self.connections[side as usize].is_some());
            (0..attempts).find_map(|_| match self.on(side, replication::observe) {
                Err(error @ DeploymentError::Sql { source: SqlError::Server { .. }, .. }) => {
                    self.refusal = Some(error.to_string());
                    None
                }
                observed => observed.ok(),
            })
        };
        let (blue, green) = (observe(Side::Blue), observe(Side::Green));
        DeploymentObservation {
            id: self.id.clone(),
            earlier_log_end: self.log_ends.record(blue.as_ref()),
            blue,
            green,
            has_moved_endpoints: self.has_moved_endpoints,
        }
    }

    fn join(&mut self) -> Result<(), DeploymentError> {
        let source = self.platform.blue_source().map_err(DeploymentError::Platform)?;
        self.on(Side::Green, |connection| {
            replication::send(connection, &ReplicationCommand::JoinDeployment(source))
        })
    }

    fn store(&mut self, record: DeploymentRecord) -> Result<(), DeploymentError> {
        let (side, command) = (record.side, ReplicationCommand::StoreDeployment(Box::new(record)));
        self.on(side, |connection| replication::send(connection, &command))
    }

    /// Runs `action` on a side's connection, and drops the connection after an error.
    fn on<T>(
        &mut self,
        side: Side,
        action: impl FnOnce(&mut Conn) -> Result<T, SqlError>,
    ) -> Result<T, DeploymentError> {
        let failed = |source| DeploymentError::Sql { side, source };
        let mut connection = match self.connections[side as usize].take() {
            Some(connection) => connection,
            None => self.platform.connect(side).map_err(failed)?,
        };
        let value = action(&mut connection).map_err(failed)?;
        self.connections[side as usize] = Some(connection);
        Ok(value)
    }
}
