//! What an application can do wrong. A finding has only the facts that its run and its comparison do not show.

use std::collections::BTreeSet;

use node_setup::sql::digest;
use serde::Serialize;

use crate::observation::expected::Difference;
use crate::observation::run::Exit;
use crate::observation::trace::Writes;
use crate::plan::faults::Fault;
use crate::plan::label::{Label, Requests, Rival};

/// The class of a finding, as the JSON and `--accepted` name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Problem {
    AppliedTwice,
    AppliedTwiceOnRetry,
    FailedButApplied,
    SilentlyLost,
    WrongData,
    HalfApplied,
    FailedCheck,
    FailedAssertion,
    Race,
    PartialTransaction,
    OldWriter,
    DeadConnection,
    MissingTimeout,
    StaleRead,
    NoOtherWriter,
    NoRecovery,
    UnhandledError,
}

impl Problem {
    pub(crate) fn name(self) -> String {
        serde_json::to_value(self)
            .ok()
            .and_then(|value| value.as_str().map(str::to_owned))
            .unwrap_or_default()
    }
}

/// How the data of a successful run is wrong.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Damage {
    AppliedTwice,
    Lost,
    Stale,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RaceAnomaly {
    CheckThenInsert,
    WriteSkew,
    LostUpdate,
}

#[derive(Clone, Debug)]
pub(crate) enum Finding {
    WrongData(Damage),
    /// The amounts are random, but a transaction has not committed as often as usual.
    WrongCommitCount {
        damage: Damage,
        actual: usize,
        expected: usize,
    },
    /// A failed run has rows that no complete run has.
    AppliedTwiceBeforeError,
    BrokenTotals(Vec<Difference>),
    /// The `--check` at this position is not true.
    FailedCheck(usize),
    FailedAssertion,
    /// These writes were committed without the beginning of their transaction.
    PartialTransaction(Writes),
    OldWriter {
        errors: usize,
    },
    MissingTimeout,
    /// The run has failed while the replicas lagged.
    FailedOnStaleRead,
    NoOtherWriter,
    NoRecovery,
    UnhandledError {
        is_judged: bool,
    },
    /// The run has failed although the fault did not happen.
    FailedWithoutFault,

    Crash,
    NoResponse,
    /// A retry after a clean failure reports a success, but has not done the work.
    LostOnRetry,
    RetriesFailed {
        retries: usize,
    },
    AppliedTwiceOnRetry {
        has_idempotency_key: bool,
    },
    HalfApplied,
    FailedButApplied {
        is_repeated_by_retry: bool,
    },
    /// The application does retry a deadlock in the request `example`.
    DeadlockNotRetried {
        example: String,
    },
    DeadConnection,
    /// Requests without a fault keep failing until the server's connections are closed.
    StaysBroken,
    TestsFailOnStaleRead {
        last_request: String,
    },

    NotSerializable(RaceAnomaly),
    /// Both operations were answered as if they came first. In a serial order, the second gets `serial_exit`.
    BothAccepted {
        anomaly: RaceAnomaly,
        serial_exit: Exit,
    },
    /// The same for two copies of one request that have left the right data, as after a double click.
    RepetitionAccepted {
        serial_exit: Exit,
    },
    RaceBreaksCheck(RaceAnomaly, usize),
    /// The threads have broken this check in a control run.
    UnforcedRace(usize),
    HalfAppliedInRace,
    /// An operation fails only in a race, after the error `code` if it has got one.
    RaceError {
        code: Option<u16>,
        is_judged: bool,
    },
    StuckInRace,
}

impl Finding {
    pub(crate) fn problem(&self) -> Option<Problem> {
        Some(match self {
            Self::WrongData(damage) | Self::WrongCommitCount { damage, .. } => match damage {
                Damage::AppliedTwice => Problem::AppliedTwice,
                Damage::Lost => Problem::SilentlyLost,
                Damage::Stale => Problem::StaleRead,
                Damage::Other => Problem::WrongData,
            },
            Self::AppliedTwiceBeforeError => Problem::AppliedTwice,
            Self::BrokenTotals(_) | Self::HalfApplied | Self::HalfAppliedInRace => Problem::HalfApplied,
            Self::FailedCheck(_) => Problem::FailedCheck,
            Self::FailedAssertion => Problem::FailedAssertion,
            Self::PartialTransaction(_) => Problem::PartialTransaction,
            Self::OldWriter { .. } => Problem::OldWriter,
            Self::MissingTimeout => Problem::MissingTimeout,
            Self::FailedOnStaleRead | Self::TestsFailOnStaleRead { .. } => Problem::StaleRead,
            Self::NoOtherWriter => Problem::NoOtherWriter,
            Self::NoRecovery
            | Self::Crash
            | Self::NoResponse
            | Self::RetriesFailed { .. }
            | Self::StaysBroken
            | Self::StuckInRace => Problem::NoRecovery,
            Self::UnhandledError { .. } | Self::DeadlockNotRetried { .. } | Self::RaceError { .. } => {
                Problem::UnhandledError
            }
            Self::FailedWithoutFault => return None,
            Self::LostOnRetry => Problem::SilentlyLost,
            Self::AppliedTwiceOnRetry { .. } => Problem::AppliedTwiceOnRetry,
            Self::FailedButApplied { .. } => Problem::FailedButApplied,
            Self::DeadConnection => Problem::DeadConnection,
            Self::NotSerializable(_)
            | Self::BothAccepted { .. }
            | Self::RepetitionAccepted { .. }
            | Self::RaceBreaksCheck(..)
            | Self::UnforcedRace(_) => Problem::Race,
        })
    }

    /// Returns whether only the application's answer is at fault, and no data is known to be wrong.
    pub(super) fn is_reported_error(&self) -> bool {
        matches!(self.problem(), None | Some(Problem::UnhandledError | Problem::DeadConnection))
            || matches!(self, Self::RepetitionAccepted { .. })
    }

    /// Returns whether it leaves a request's data right, its answer honest and the server working. A client that repeats
    /// a request without an idempotency key must expect a second effect.
    pub(super) fn is_harmless(&self) -> bool {
        matches!(
            self,
            Self::AppliedTwiceOnRetry { has_idempotency_key: false }
                | Self::MissingTimeout
                | Self::DeadConnection
                | Self::DeadlockNotRetried { .. }
                | Self::RaceError { is_judged: true, .. }
                | Self::RepetitionAccepted { .. }
        )
    }

    /// Returns whether the run's data, or the application's assertions, have decided it.
    pub(super) fn is_judged(&self) -> bool {
        match self {
            Self::UnhandledError { is_judged } | Self::RaceError { is_judged, .. } => *is_judged,
            Self::FailedWithoutFault => false,
            _ => true,
        }
    }

    /// Returns whether variation that also occurs without a fault, such as housekeeping, could explain it.
    pub(super) fn may_be_chance(&self) -> bool {
        match self {
            Self::WrongData(_)
            | Self::WrongCommitCount { .. }
            | Self::AppliedTwiceBeforeError
            | Self::BrokenTotals(_)
            | Self::PartialTransaction(_)
            | Self::Crash
            | Self::NoResponse
            | Self::LostOnRetry
            | Self::RetriesFailed { .. }
            | Self::AppliedTwiceOnRetry { .. }
            | Self::HalfApplied
            | Self::FailedButApplied { .. }
            | Self::TestsFailOnStaleRead { .. }
            | Self::NotSerializable(_)
            | Self::BothAccepted { .. }
            | Self::RepetitionAccepted { .. }
            | Self::HalfAppliedInRace => true,
            Self::FailedCheck(_)
            | Self::FailedAssertion
            | Self::OldWriter { .. }
            | Self::MissingTimeout
            | Self::FailedOnStaleRead
            | Self::NoOtherWriter
            | Self::NoRecovery
            | Self::UnhandledError { .. }
            | Self::FailedWithoutFault
            | Self::DeadlockNotRetried { .. }
            | Self::DeadConnection
            | Self::StaysBroken
            | Self::RaceBreaksCheck(..)
            | Self::UnforcedRace(_)
            | Self::RaceError { .. }
            | Self::StuckInRace => false,
        }
    }
}

/// Identifies a finding in every test of the same application, as a line of `--accepted` does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FindingId {
    pub(crate) id: String,
    pub(crate) problem: String,
}

impl FindingId {
    /// A request's finding depends on the routes, the problem and the tables, so several scenarios can have the same
    /// one. Any other has the ID of its scenario. With `is_error`, it differs from the same problem with wrong data.
    pub(super) fn new(label: &Label, finding: &Finding, is_error: bool) -> Self {
        let problem = finding.problem().unwrap_or(Problem::UnhandledError);
        let is_about_connections = matches!(
            problem,
            Problem::OldWriter
                | Problem::DeadConnection
                | Problem::MissingTimeout
                | Problem::NoOtherWriter
                | Problem::NoRecovery
        );
        let id = match &label.requests {
            // The faults of the cluster hit only one request, whose choice depends on all the others.
            Some(_)
                if is_about_connections
                    && !label.fault.is_per_transaction()
                    && label.fault != Fault::Race =>
            {
                label.id.clone()
            }
            Some(Requests::Route { name, rival, tables }) => {
                let mut routes = BTreeSet::from([name.as_str()]);
                if let Some(Rival::Route(other)) = rival {
                    routes.insert(other);
                }
                let tables = BTreeSet::from_iter(tables.iter().map(|name| name.table.as_str()));
                let [routes, tables] = [routes, tables].map(|names| Vec::from_iter(names).join("\n"));
                let flags = [u8::from(rival.is_some()), u8::from(is_error)];
                let mode = label.mode.argument();
                let hash = digest(&[mode.as_bytes(), routes.as_bytes(), tables.as_bytes(), &flags]);
                format!("request-{hash:.8}")
            }
            Some(Requests::All) | None => label.id.clone(),
        };
        Self { id, problem: problem.name() }
    }
}
