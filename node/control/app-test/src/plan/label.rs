//! What identifies a scenario.

use std::collections::BTreeSet;

use crds::cluster::ClusterMode;
use node_fault_rules::trace::TracedStatement;
use node_setup::sql::digest;
use node_sql_types::schema::TableName;

use super::faults::Fault;
use crate::observation::source::source_of;
use crate::observation::trace::{Trace, Writes};

/// Where in its operation a scenario strikes, if the fault alone does not say that.
#[derive(Clone, Default)]
pub(crate) enum Site {
    #[default]
    Implied,
    /// The transaction's read or write with this number.
    Statement(usize, TracedStatement),
    LastWrite,
    /// A session is held before this statement, or before its commit.
    Hold(Option<TracedStatement>, Holder),
    /// No race could be planned.
    AnyStatement(Holder),
    /// The threads have raced in a control run.
    ControlRun,
}

/// What is held in a race.
#[derive(Clone, Copy)]
pub(crate) enum Holder {
    Thread,
    Command,
    /// The command of `--race`.
    Rival,
}

/// Which transaction of its kind a fault hits.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Occurrence {
    #[default]
    First,
    Second,
    Last,
}

/// The request against which another one races.
#[derive(Clone)]
pub(crate) enum Rival {
    Itself,
    OtherKey,
    OtherUser,
    OtherValues,
    OtherField,
    Route(String),
}

/// The recorded requests that a scenario sends.
#[derive(Clone)]
pub(crate) enum Requests {
    Route {
        name: String,
        rival: Option<Rival>,
        /// The tables in which the requests do their work.
        tables: BTreeSet<TableName>,
    },
    /// The whole test suite.
    All,
}

#[derive(Clone)]
pub(crate) struct Label {
    pub(crate) id: String,
    pub(crate) mode: ClusterMode,
    pub(crate) fault: Fault,
    pub(crate) site: Site,
    pub(crate) occurrence: Occurrence,
    /// The writes of the transaction at which the fault is aimed.
    pub(crate) writes: Writes,
    pub(crate) statement: Option<String>,
    pub(crate) source: Option<String>,
    /// The statement that reproduces the fault.
    pub(crate) rule: Option<String>,
    pub(crate) requests: Option<Requests>,
}

impl Label {
    /// `identity` must not depend on other parts of the application, because users keep IDs in files.
    pub(crate) fn new(fault: Fault, mode: ClusterMode, identity: &str, site: Site) -> Self {
        let hash = digest(&[mode.argument().as_bytes(), identity.as_bytes()]);
        Self {
            id: format!("{}-{hash:.8}", fault.name()),
            mode,
            fault,
            site,
            occurrence: Occurrence::First,
            writes: Writes::default(),
            statement: None,
            source: None,
            rule: None,
            requests: None,
        }
    }

    pub(crate) fn at(self, trace: &Trace, index: usize) -> Self {
        let statement = trace.steps[index].statement().map_or("COMMIT", |statement| &statement.text);
        Self { statement: Some(statement.to_owned()), source: source_of(trace, index), ..self }
    }
}
