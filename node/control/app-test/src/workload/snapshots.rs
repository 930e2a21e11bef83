//! Gets a cluster with the initial data for each run, and reads its data before and after.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use node_error_codes::ER_TABLE_DEF_CHANGED;
use node_setup::sql::{SqlError, execute};
use node_sql_types::schema::TableName;

use super::command::run_script;
use crate::links::{READY_TIMEOUT, is_replica};
use crate::observation::changes::Changes;
use crate::observation::data::{self, Data, DataRequest};
use crate::observation::run::{Execution, Run};
use crate::run::Context;
use crate::{Cluster, TestError};

const READ_RETRY_DELAY: Duration = Duration::from_millis(50);

pub(super) struct Snapshots<'a> {
    pub(super) context: &'a Context<'a>,
    /// The shell command that restores a running cluster's data.
    reset: Option<&'a str>,
    /// Otherwise, only the checks are evaluated.
    reads_rows: bool,
    /// The data with which every temporary cluster starts.
    initial: OnceLock<Arc<Data>>,
    /// The databases that the program uses on a running cluster. Other applications may change the others.
    databases: OnceLock<BTreeSet<String>>,
}

impl<'a> Snapshots<'a> {
    pub(super) fn of_rows(context: &'a Context<'a>, reset: Option<&'a str>) -> Self {
        Self { context, reset, reads_rows: true, initial: OnceLock::new(), databases: OnceLock::new() }
    }

    pub(super) fn of_checks(context: &'a Context<'a>, reset: Option<&'a str>) -> Self {
        Self { reads_rows: false, ..Self::of_rows(context, reset) }
    }

    pub(super) fn resets_data(&self) -> bool {
        self.context.platform.is_temporary() || self.reset.is_some()
    }

    pub(super) fn around(
        &self,
        execute: impl FnOnce(&dyn Cluster) -> Result<Execution, TestError>,
    ) -> Result<Run, TestError> {
        let (began, platform) = (Instant::now(), self.context.platform);
        let cluster = platform.open()?;
        if let Some(script) = self.reset {
            // An instance refuses the trace unless the cluster has opted in, and then the script does not start.
            run_script(self.context, &*cluster, script, "the reset command")?;
        }
        let before = match self.initial.get() {
            Some(data) => data.clone(),
            None => Arc::new(self.read_data(&*cluster, BTreeSet::new())?),
        };
        let started_at = jiff::Timestamp::now();
        let execution = execute(&*cluster)?;
        if platform.is_temporary() {
            self.initial.get_or_init(|| before.clone());
        } else {
            let tables =
                execution.trace.steps.iter().filter_map(|step| step.statement()).flat_map(|it| &it.tables);
            self.databases.get_or_init(|| tables.map(|name| name.database.clone()).collect());
        }
        let mut required = BTreeSet::new();
        if self.reads_rows {
            required.extend(execution.trace.commits().flat_map(|commit| commit.changed).cloned());
        }
        let after = self.read_data(&*cluster, required)?;
        let changes = Changes::between(&before.tables, &after.tables, !self.resets_data(), started_at);
        Ok(Run { changes, before, checks: after.checks, wall_time: began.elapsed(), ..Run::new(execution) })
    }

    /// Reads from any writer, and waits for a failover that is in progress.
    fn read_data(&self, cluster: &dyn Cluster, required: BTreeSet<TableName>) -> Result<Data, TestError> {
        let request = DataRequest {
            database: cluster.endpoints().database.clone(),
            checks: self.context.options.checks.clone(),
            databases: if self.reads_rows { self.databases.get().cloned() } else { Some(BTreeSet::new()) },
            required,
        };
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut failure = SqlError::Connection("no instance is a writer".into());
        for instance in cluster.instances().iter().cycle().take_while(|_| Instant::now() < deadline) {
            let result = match cluster.connect(instance) {
                Ok(mut session) => {
                    let (mode, request) = (self.context.platform.mode(), request.clone());
                    self.context.interruption.interruptible(move || {
                        if mode == ClusterMode::MultiMaster {
                            execute(
                                &mut session,
                                "SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'",
                            )?;
                        } else if is_replica(&mut session)? {
                            return Ok(None);
                        }
                        data::read(&mut session, &request).map(Some)
                    })?
                }
                Err(error) => Err(error),
            };
            match result {
                Ok(Some(data)) => return Ok(data),
                Ok(None) => self.context.interruption.pause(READ_RETRY_DELAY / 10)?,
                // Another application's migration can change a table during the snapshot.
                Err(error)
                    if error.is_transient()
                        || matches!(error, SqlError::Server { code: ER_TABLE_DEF_CHANGED, .. }) =>
                {
                    failure = error;
                    self.context.interruption.pause(READ_RETRY_DELAY)?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Err(failure.into())
    }
}
