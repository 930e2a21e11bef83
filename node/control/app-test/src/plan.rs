//! Turns control runs into scenarios. It runs nothing.
//!
//! [`faults`] has the table of faults, [`scenarios`] aims them at a run, [`races`] chooses where an operation is held,
//! and [`requests`] and [`pairs`] choose among the requests of a recording. [`tasks`] orders a server's test.

pub(crate) mod faults;
pub(crate) mod label;
pub(crate) mod pairs;
pub(crate) mod races;
pub(crate) mod requests;
mod rule;
pub(crate) mod scenarios;
pub(crate) mod tasks;

use std::time::Duration;

use crds::cluster::ClusterMode;
use node_sql_types::faults::FaultRule;

use self::faults::Fault;
use crate::observation::schedule::{Order, Preemption};
use crate::observation::trace::{Polls, ProgramPoint, Step};

/// What a workload promises. The plan and the judge know nothing else about it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Contract<'a> {
    /// Each run does the same work, and its exit reports the result.
    pub(crate) is_repeatable: bool,
    /// Each run starts from the same data.
    pub(crate) resets_data: bool,
    /// An operation does all of its work or none. Otherwise, an error excuses the work that it has not begun.
    pub(crate) is_atomic: bool,
    /// The application's connections stay open after a run.
    pub(crate) outlives_run: bool,
    /// A repetition of the operation may succeed without a further effect.
    pub(crate) is_idempotent: bool,
    /// The operation names itself, so that the application can recognize its repetition.
    pub(crate) has_idempotency_key: bool,
    /// A run includes the jobs that it has queued.
    pub(crate) runs_jobs: bool,
    /// The client has a session, in which the application can leave a message for the next operation.
    pub(crate) has_session: bool,
    pub(crate) polls: Option<&'a Polls>,
}

impl Contract<'_> {
    pub(crate) fn is_poll(&self, step: &Step) -> bool {
        self.polls.zip(step.statement()).is_some_and(|(polls, statement)| polls.contains(statement))
    }
}

/// What the user has asked for, and what the cluster can do.
#[derive(Clone, Copy)]
pub(crate) struct Selection<'a> {
    /// The values of `--scenarios`.
    pub(crate) faults: &'a [Fault],
    pub(crate) max_transactions: usize,
    pub(crate) mode: ClusterMode,
    pub(crate) can_take_down: bool,
    pub(crate) can_switch_over: bool,
    pub(crate) can_close_connections: bool,
}

/// Why a scenario is not exercised.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum SkipReason {
    TooManyTransactions,
    OtherMode,
    OneInstance,
    NoReplicaRead,
    NoOwnWriteOnReplica,
    CannotTakeDown,
    CannotSwitchOver,
    OutOfTime,
    FaultMissed,
    NotRepeatable,
    /// The program has no threads.
    NoThreads,
    /// The program fails if its threads take turns.
    UnschedulableThreads,
    /// No other thread ran while one was held.
    NoOtherThread,
    /// The two operations have no statements between which a race could happen.
    NoRace,
    HoldMissed,
    /// The second operation did not start while the first was held.
    NoOverlap,
    ExpiredRequest,
    /// The scenario is judged by tests that fail without it too.
    FailingTests,
}

#[derive(Clone)]
pub(crate) enum Action {
    Simulate(FaultRule),
    Hang,
    /// The session's instance dies and stays down.
    TakeDown,
    /// The replicas are down from the start, until here.
    AddReplicas,
    /// A blue/green switchover closes the session's connection.
    SwitchOver,
    DiscardCommit,
    /// Only holds the session for this long.
    Delay(Duration),
    /// Holds the session while another operation runs, for at most `time`.
    Race {
        rival: usize,
        time: Duration,
    },
}

#[derive(Clone)]
pub(crate) struct Injection {
    pub(crate) place: ProgramPoint,
    /// How often the operation passes the place before.
    pub(crate) ordinal: usize,
    pub(crate) action: Action,
}

#[derive(Clone, Default)]
pub(crate) struct RunPlan {
    /// The workload's operations that run, one after another.
    pub(crate) operations: Vec<usize>,
    /// How often a failed operation runs again.
    pub(crate) retries: usize,
    pub(crate) timeout: Duration,
    pub(crate) recovery_timeout: Duration,
    /// Without an order, the sessions run freely.
    pub(crate) order: Option<Order>,
    pub(crate) threads: usize,
    pub(crate) preemption: Option<Preemption>,
    pub(crate) injection: Option<Injection>,
    pub(crate) replica_lag: Duration,
    pub(crate) skipped_ids: u64,
    /// An application that outlives the run may still be retrying until it has this many commits.
    pub(crate) expected_commits: usize,
    /// Whether all operations run on the same writer.
    pub(crate) has_one_writer: bool,
    pub(crate) records_accesses: bool,
    /// How long the application must be silent to have finished, if that is known.
    pub(crate) quiet_time: Option<Duration>,
}
