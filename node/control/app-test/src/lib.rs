//! Tests an application with faults and races, for `playground test` and `kubectl aurora test`
//! (`docs/rfcs/0027-application-tests.md`).
//!
//! A test runs the program without faults to learn its transactions and its changes (`baseline`, `expected`), runs it
//! once for each scenario (`scenarios`, `races`, `runner`), and compares (`verdict`). For a `server`, each recorded
//! request is such a program.
//!
//! Invariants:
//! - A scenario passes only if some evidence could have failed it. No column or table name makes a scenario pass.
//! - The instances are controlled only through SQL, and keep nothing once the test's connections have closed.
#![allow(missing_docs, reason = "items are documented where their names are not enough")]

mod accesses;
mod activity;
mod args;
mod baseline;
mod changes;
mod data;
mod databases;
mod deciding_steps;
mod execution;
mod expected;
mod explain;
mod faults;
mod http;
mod interruption;
mod junit;
mod links;
mod outline;
mod output;
mod platform;
mod process;
mod races;
mod report;
mod rule;
mod runner;
mod running_cluster;
mod scenarios;
mod scheduler;
mod server;
mod session;
mod sql_text;
mod summary;
mod trace;
mod verdict;
mod watchdog;

use std::path::{Path, PathBuf};

pub use node_fault_rules::trace::OPT_IN_PARAMETER;
use node_setup::sql::SqlError;

pub use crate::args::{RunningClusterOptions, TestOptions};
pub use crate::interruption::Interruption;
pub use crate::output::hide_secret;
pub use crate::platform::{Address, Cluster, Endpoints, Platform, SwitchoverStage, connect};
pub use crate::running_cluster::{InstanceControl, RunningCluster};
pub use crate::scenarios::STALE_ENDPOINT_SECONDS;
pub use crate::session::Test;

#[derive(Debug, thiserror::Error)]
pub enum TestError {
    #[error("{0} of the scenarios did not pass")]
    Failed(usize),
    #[error("the test was interrupted; its faults and processes have ended")]
    Interrupted,
    #[error("{0}")]
    Untestable(String),
    /// The user's data is not as it was before a test.
    #[error("{0}")]
    Unrestored(String),
    #[error("cannot {action} {path:?}")]
    File { action: &'static str, path: PathBuf, source: std::io::Error },
    #[error("cannot run the test")]
    Io(#[from] std::io::Error),
    #[error("cannot query the cluster")]
    Sql(#[from] SqlError),
    #[error(transparent)]
    Platform(Box<dyn std::error::Error + Send + Sync>),
}

impl TestError {
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Failed(_) => 1,
            Self::Interrupted => 130,
            _ => 2,
        }
    }

    pub fn platform(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Platform(Box::new(error))
    }

    pub fn file(action: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }
}

/// Formats an error with all its causes.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", error_chain(source)),
        None => error.to_string(),
    }
}
