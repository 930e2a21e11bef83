//! One finished run.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use node_fault_rules::trace::TraceEvent;
use tempfile::TempPath;

use super::changes::Changes;
use super::data::{CheckResult, Data};
use super::schedule::Schedule;
use super::trace::{Step, Trace};
use crate::http::{Meaning, Response};

/// How an operation, which is a command or a request, has ended.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Exit {
    Success,
    Failure(ExitStatus),
    Timeout(Duration),
    Response(Response),
    /// The connection has closed without a response.
    Disconnected,
    /// The server's process has ended during the request.
    Crash(Box<Exit>),
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        if status.success() { Self::Success } else { Self::Failure(status) }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Success => write!(f, "exited with 0"),
            Self::Failure(status) => match status.code() {
                Some(code) => write!(f, "exited with {code}"),
                None => write!(f, "ended with {status}"),
            },
            Self::Timeout(time) => write!(f, "was still running after {} s", time.as_secs()),
            Self::Response(response) => write!(f, "{}", response.describe()),
            Self::Disconnected => write!(f, "lost its connection"),
            Self::Crash(exit) => write!(f, "ended the server, which {exit}"),
        }
    }
}

impl Exit {
    pub(crate) fn response(&self) -> Option<&Response> {
        if let Self::Response(response) = self { Some(response) } else { None }
    }

    pub(crate) fn is_success(&self) -> bool {
        *self == Self::Success || self.response().is_some_and(|response| !response.is_failure())
    }

    pub(crate) fn is_timeout(&self) -> bool {
        matches!(self, Self::Timeout(_))
    }

    /// Returns whether it has failed for another reason than a refusal.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Failure(_) | Self::Disconnected)
            || self.response().is_some_and(Response::is_server_error)
    }

    /// Returns whether it is a response that the server has chosen, such as a refusal.
    pub(crate) fn is_deliberate(&self) -> bool {
        self.response().is_some_and(|response| !response.is_server_error())
    }

    /// Compares it with the exits of the same operation in control runs.
    pub(crate) fn meaning(&self, usual: &[&Self]) -> Meaning {
        match self {
            Self::Response(response) => {
                response.meaning(&Vec::from_iter(usual.iter().filter_map(|exit| exit.response())))
            }
            Self::Success if usual.contains(&self) => Meaning::Same,
            Self::Success => Meaning::Other,
            Self::Failure(_) if usual.iter().any(|exit| matches!(exit, Self::Failure(_))) => Meaning::Same,
            _ => Meaning::Failure,
        }
    }
}

pub(crate) struct Execution {
    /// The workload's operations, in the order in which they started.
    pub(crate) operations: Vec<usize>,
    /// In the same order. A retry replaces its operation's entry.
    pub(crate) exits: Vec<Exit>,
    pub(crate) duration: Duration,
    /// It is not kept open, because a large test has thousands of control runs.
    pub(crate) output: TempPath,
    pub(crate) trace: Trace,
    /// How many steps the trace had when the second operation started.
    pub(crate) steps_of_first_operation: usize,
    /// How many it had when the `--settle` command started.
    pub(crate) steps_before_settling: usize,
    pub(crate) schedule: Schedule,
    pub(crate) instances: Vec<String>,
}

impl Execution {
    pub(crate) fn has_succeeded(&self) -> bool {
        self.exits.iter().all(Exit::is_success)
    }

    pub(crate) fn has_timed_out(&self) -> bool {
        self.exits.iter().any(Exit::is_timeout)
    }

    /// Returns the first exit that is no success, or else the first one.
    pub(crate) fn exit(&self) -> &Exit {
        self.exits.iter().find(|exit| !exit.is_success()).unwrap_or(&self.exits[0])
    }

    /// Returns the codes of the errors that the statements have got.
    pub(crate) fn errors(&self) -> BTreeSet<u16> {
        let error = |step: &Step| match step.event {
            TraceEvent::Finished { error, .. } => error,
            _ => None,
        };
        self.trace.steps.iter().filter_map(error).collect()
    }

    /// Returns whether the client has given up the statement that the fault has held.
    pub(crate) fn is_fault_abandoned(&self) -> bool {
        let session = self.trace.fault_step().map(|step| step.session);
        self.trace
            .steps
            .iter()
            .any(|step| Some(step.session) == session && matches!(step.event, TraceEvent::Abandoned))
    }
}

pub(crate) struct Run {
    pub(crate) execution: Execution,
    pub(crate) changes: Changes,
    pub(crate) before: Arc<Data>,
    pub(crate) checks: Vec<CheckResult>,
    /// Includes the start of the cluster.
    pub(crate) wall_time: Duration,
    /// The client's second attempt after a failure. Its changes include those of the first.
    pub(crate) retry: Option<Box<Run>>,
    /// The runs without a fault that have followed a failover.
    pub(crate) later: Vec<Run>,
}

impl Run {
    pub(crate) fn new(execution: Execution) -> Self {
        Self {
            wall_time: execution.duration,
            execution,
            changes: Changes::default(),
            before: Arc::default(),
            checks: Vec::new(),
            retry: None,
            later: Vec::new(),
        }
    }
}

impl Deref for Run {
    type Target = Execution;

    fn deref(&self) -> &Execution {
        &self.execution
    }
}
