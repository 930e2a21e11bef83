//! Tests an application with faults and races, for `playground test` and `kubectl aurora test`
//! (`docs/rfcs/0027-application-tests.md`).
//!
//! A test is one pipeline. A `workload` is a program, existing traffic or a server's requests. Its runs without faults
//! give an `observation`, from which `plan` derives scenarios. `run` runs each of them and confirms its finding,
//! `judge` decides, and `report` words the result.
//!
//! Invariants:
//! - A module imports only those before it in this list: `observation`, `plan`, `judge`, `report`, `run`, `workload`.
//! - A scenario passes only if some evidence could have failed it. No column or table name makes a scenario pass.
//! - The instances are controlled only through SQL, and keep nothing once the test's connections have closed.
#![allow(missing_docs, reason = "items are documented where their names are not enough")]

mod args;
mod databases;
mod environment;
mod history;
mod http;
mod interruption;
mod judge;
mod links;
mod observation;
mod output;
mod plan;
mod platform;
mod process;
mod report;
mod run;
mod running_cluster;
mod session;
mod watchdog;
mod workload;

use std::path::{Path, PathBuf};

pub use node_fault_rules::trace::OPT_IN_PARAMETER;
use node_setup::sql::SqlError;

pub use crate::args::{RunningClusterOptions, TestOptions};
pub use crate::environment::{TemporaryEnvironment, VariableTemplate};
pub use crate::interruption::Interruption;
pub use crate::output::hide_secret;
pub use crate::plan::faults::STALE_ENDPOINT_SECONDS;
pub use crate::platform::{Address, Cluster, Endpoints, Platform, SwitchoverStage, connect};
pub use crate::running_cluster::{InstanceControl, RunningCluster};
pub use crate::session::Test;

#[derive(Debug, thiserror::Error)]
pub enum TestError {
    #[error("the test has findings")]
    Failed,
    #[error("{0}. To accept that, pass --allow-untested")]
    Incomplete(&'static str),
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
            Self::Failed => 1,
            Self::Incomplete(_) => 3,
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Each module may import only the earlier ones. The others import none of these but `observation`.
    const LAYERS: [&str; 8] =
        ["observation", "plan", "judge", "args", "report", "run", "workload", "session"];

    #[test]
    fn imports_run_in_one_direction() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let mut paths = vec![root.clone()];
        let mut checked = 0;
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
                continue;
            }
            let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
            let module = name.split(['/', '.']).next().unwrap();
            let layer = LAYERS.iter().position(|layer| *layer == module).unwrap_or(0);
            let source = std::fs::read_to_string(&path).unwrap();
            for later in LAYERS[layer + 1..].iter().filter(|_| module != "lib") {
                assert!(!source.contains(&format!("crate::{later}::")), "{name} imports {later}");
                checked += 1;
            }
        }
        assert!(checked > 0);
    }
}
