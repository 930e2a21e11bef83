//! One pass over the steps of a setup: the import, the databases, the users, the scripts and replication.
//! A step that has nothing to do writes nothing.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;

use crds::conditions::ConditionReason::{
    self, OutcomeUnknown, SetupComplete, SetupFailed, SetupPending, SetupRunning,
};
use crds::conditions::ConditionType::{self, DatabasesApplied, Imported, InitSQLApplied, UsersApplied};
use crds::setup::InitScript;
use mysql::Conn;
use node_api::MYSQL_PORT;
use node_api::replication::ReplicationCommand;
use node_error_codes::ER_PARSE_ERROR;
use node_setup::init_sql::{self, ScriptError, script_source};
use node_setup::sql::SqlError;
use node_setup::users::{self, UserError};
use node_setup::{databases, replication};
use parking_lot::Mutex;

use super::connection::Connector;
use super::sources::{SourceError, Sources};
use super::worker::Reporter;
use super::{SetupTask, StepState, import, import_job};

/// Maximum number of failures that a condition's message lists.
const FAILURES_SHOWN_MAX: usize = 5;

/// Why a pass ended early, such as a failover. The pass is retried.
pub(super) struct Interruption(pub(super) String);

impl<E: Display> From<E> for Interruption {
    fn from(error: E) -> Interruption {
        Interruption(error.to_string())
    }
}

pub(super) async fn run(
    sources: &Sources,
    task: &SetupTask,
    reporter: &Reporter,
    has_new_inputs: bool,
) -> Result<(), Interruption> {
    let (credentials, _) = sources.credentials(&task.admin_secret).await?;
    let (connector, _relay) =
        Connector::start(SocketAddr::new(task.target.address, MYSQL_PORT), credentials).await?;
    let pass = Pass { sources, task, reporter, connector, session: Arc::default(), has_new_inputs };
    if !pass.import().await? {
        pass.hold(&[DatabasesApplied, UsersApplied, InitSQLApplied], "waiting for the import");
        return Ok(());
    }
    let has_databases = pass.apply_databases().await?;
    let mut users = pass.apply_users().await?;
    // A grant may need a table that a script creates, so failed grants do not hold back the scripts.
    let may_run_scripts = has_databases && users.accounts.is_empty();
    if users.grants.is_empty() || !may_run_scripts {
        pass.report_users(&users);
    }
    if pass.run_scripts(may_run_scripts).await? {
        users = pass.apply_users().await?;
    }
    pass.report_users(&users);
    pass.apply_replication().await
}

#[derive(Default)]
struct UserFailures {
    accounts: Vec<String>,
    grants: Vec<String>,
}

struct Pass<'a> {
    sources: &'a Sources,
    task: &'a SetupTask,
    reporter: &'a Reporter,
    connector: Connector,
    /// The session for the operator's own statements, once it is open.
    session: Arc<Mutex<Option<Conn>>>,
    has_new_inputs: bool,
}

impl Pass<'_> {
    /// Runs blocking SQL on another thread.
    async fn with_session<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Conn) -> T + Send + 'static,
    ) -> Result<T, Interruption> {
        let (connector, session) = (self.connector.clone(), self.session.clone());
        let result = tokio::task::spawn_blocking(move || {
            let mut session = session.lock();
            let connection = session.take().map_or_else(|| connector.connect(), Ok)?;
            Ok::<T, SqlError>(work(session.insert(connection)))
        });
        Ok(result.await??)
    }

    fn hold(&self, steps: &[ConditionType], message: &str) {
        steps.iter().for_each(|step| self.reporter.set_step(*step, SetupPending, message));
    }

    fn report(&self, step: ConditionType, failures: &[String], success: &str) {
        match failures.len() {
            0 => self.reporter.set_step(step, SetupComplete, success),
            count => self.reporter.set_step(
                step,
                SetupFailed,
                failures[..count.min(FAILURES_SHOWN_MAX)].join("; "),
            ),
        }
    }

    /// Returns whether the import is complete or not needed.
    async fn import(&self) -> Result<bool, Interruption> {
        let (Some(source), Some(job)) = (&self.task.spec.import, &self.task.import_job) else {
            return Ok(true);
        };
        let entry = self.with_session(import::journal::read).await??;
        let progress =
            self.task.completed_import.clone().or(entry.as_ref().map(|entry| entry.progress.clone()));
        let is_complete = progress.as_ref().is_some_and(import::journal::is_complete);
        let (reason, message) = if is_complete {
            if self.reporter.reason(Imported) != Some(SetupComplete) {
                import_job::delete(self.sources, job).await?;
            }
            let summary = entry.map(|entry| entry.summary).filter(|summary| !summary.is_empty());
            let undone = "the import had completed, but a backtrack has undone it or its record was deleted";
            let summary = summary.unwrap_or_else(|| undone.to_owned());
            (SetupComplete, format!("{summary}; changes to spec.bootstrap.import have no further effect"))
        } else {
            match import_job::ensure(self.sources, source, job, progress.as_ref()).await {
                Ok(state) => (state.reason, state.message),
                Err(SourceError::Unusable(message)) => (SetupFailed, message),
                Err(error) => return Err(error.into()),
            }
        };
        self.reporter.update(|report| report.import = progress);
        self.reporter.set_step(Imported, reason, message);
        Ok(is_complete)
    }

    async fn apply_databases(&self) -> Result<bool, Interruption> {
        let mut failures = Vec::new();
        for database in self.task.spec.databases.clone() {
            let name = database.name.clone();
            match self.with_session(move |session| databases::apply(session, &database)).await? {
                Ok(()) => {}
                Err(error) if error.is_transient() => return Err(error.into()),
                Err(error) => failures.push(format!("database {name}: {error}")),
            }
        }
        self.report(DatabasesApplied, &failures, "the databases match spec.databases");
        Ok(failures.is_empty())
    }

    async fn apply_users(&self) -> Result<UserFailures, Interruption> {
        let mut failures = UserFailures::default();
        if !self.task.manages_users {
            return Ok(failures);
        }
        let (listed, administrator) = (self.task.spec.users.clone(), self.connector.credentials.user.clone());
        let managed = self.with_session(move |session| users::lock_removed(session, &listed, &administrator));
        let managed = Arc::new(managed.await??);
        for user in self.task.spec.users.clone() {
            let (name, managed) = (user.name.clone(), managed.clone());
            let describe = |problem: String| format!("user {name}: {problem}");
            if name == self.connector.credentials.user {
                failures
                    .accounts
                    .push(describe("the administrator is managed through spec.credentials".to_owned()));
                continue;
            }
            let password = match self.sources.password(&user, self.task).await {
                Ok(password) => password,
                Err(SourceError::Unusable(problem)) => {
                    failures.accounts.push(describe(problem));
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            match self.with_session(move |session| users::apply(session, &user, &password, &managed)).await? {
                Ok(()) => {}
                Err(UserError::Account(error)) if error.is_transient() => return Err(error.into()),
                Err(error @ UserError::Account(_)) => failures.accounts.push(describe(error.to_string())),
                Err(error @ UserError::Grant { .. }) => failures.grants.push(describe(error.to_string())),
            }
        }
        Ok(failures)
    }

    async fn apply_replication(&self) -> Result<(), Interruption> {
        if self.task.manages_replication {
            let (reason, message) = self.send_replication_source().await?;
            let applied = (self.task.replication.clone(), StepState { reason, message });
            self.reporter.update(|report| report.replication = Some(applied));
        }
        Ok(())
    }

    async fn send_replication_source(&self) -> Result<(ConditionReason, String), Interruption> {
        // The scripts may load the dump on which the source's log builds.
        let has_run_scripts = {
            let report = self.reporter.report.borrow();
            self.task.spec.scripts.iter().all(|script| report.completed_scripts.contains(&script.name))
        };
        let source = match &self.task.replication {
            None => None,
            Some(_) if !has_run_scripts => {
                return Ok((SetupPending, "waiting for the init SQL scripts".to_owned()));
            }
            Some(spec) => match self.sources.replication_source(spec).await {
                Ok(source) => Some(source),
                Err(SourceError::Unusable(problem)) => return Ok((SetupFailed, problem)),
                Err(error) => return Err(error.into()),
            },
        };
        let command = ReplicationCommand::ApplyManifest(source);
        match self.with_session(move |session| replication::send(session, &command)).await? {
            Ok(()) => Ok((SetupComplete, String::new())),
            Err(error) if error.is_transient() => Err(error.into()),
            // A syntax error would quote the command, which holds the password.
            Err(SqlError::Server { code: ER_PARSE_ERROR, .. }) => Ok((
                SetupFailed,
                "the cluster's image does not support spec.replication: upgrade it".to_owned(),
            )),
            Err(error) => Ok((SetupFailed, format!("failed to apply spec.replication: {error}"))),
        }
    }

    fn report_users(&self, failures: &UserFailures) {
        self.report(
            UsersApplied,
            &[&failures.accounts[..], &failures.grants[..]].concat(),
            "the accounts match spec.users",
        );
    }

    /// Runs the scripts that are not complete, up to the first failure. Returns whether any was started.
    async fn run_scripts(&self, may_run: bool) -> Result<bool, Interruption> {
        if self.task.spec.scripts.is_empty() {
            return Ok(false);
        }
        let recorded = self.with_session(init_sql::completed_scripts).await??;
        self.reporter
            .update(|report| report.completed_scripts.extend(recorded.iter().map(|[name, _]| name.clone())));
        let (mut has_started, mut message) = (false, "all scripts have run".to_owned());
        for script in &self.task.spec.scripts {
            let is_complete = self.reporter.report.borrow().completed_scripts.contains(&script.name);
            if is_complete {
                // The ConfigMap or Secret of a completed script may be deleted.
                let digest = self.sources.script(script).await.ok().map(|loaded| loaded.digest());
                if let Some(note) = completed_script_note(&script.name, digest.as_deref(), &recorded) {
                    message += &format!("; script {} {note}", script.name);
                }
                continue;
            }
            if !may_run {
                self.hold(&[InitSQLApplied], "waiting for the conditions DatabasesApplied and UsersApplied");
                return Ok(has_started);
            }
            has_started = true;
            if let Some((reason, problem)) = self.run_script(script).await? {
                self.reporter.set_step(InitSQLApplied, reason, problem);
                return Ok(true);
            }
            self.reporter.update(|report| _ = report.completed_scripts.insert(script.name.clone()));
        }
        self.reporter.set_step(InitSQLApplied, SetupComplete, message);
        Ok(has_started)
    }

    /// Returns the reason and message if the script did not complete.
    async fn run_script(
        &self,
        script: &InitScript,
    ) -> Result<Option<(ConditionReason, String)>, Interruption> {
        let (kind, reference) = script_source(script);
        let label = format!("script {} ({kind} {}, key {})", script.name, reference.name, reference.key);
        let loaded = match self.sources.script(script).await {
            Ok(loaded) => loaded,
            Err(SourceError::Unusable(problem)) => {
                return Ok(Some((SetupFailed, format!("script {}: {problem}", script.name))));
            }
            Err(error) => return Err(error.into()),
        };
        // A periodic retry leaves the failure in the status.
        if self.has_new_inputs
            || !matches!(self.reporter.reason(InitSQLApplied), Some(SetupFailed | OutcomeUnknown))
        {
            self.reporter.set_step(InitSQLApplied, SetupRunning, format!("running {label}"));
        }
        self.reporter.update(|report| report.interruption = None);
        let (connector, session, database) =
            (self.connector.clone(), self.session.clone(), self.task.database.clone());
        let version = [script.name.clone(), loaded.digest()];
        // A backtrack restarts the instance. On the same instance, only a person can have deleted the script's row.
        let failed = self.reporter.report.borrow().failed_script.clone();
        let may_be_undone =
            failed.is_some_and(|(failed, target)| failed == version && target != self.task.target);
        let result = tokio::task::spawn_blocking(move || {
            // The operator's own session would time out during a long script.
            *session.lock() = None;
            let mut connection = connector.connect_for_init_sql()?;
            if may_be_undone {
                init_sql::hold_if_undone(&mut connection, &loaded)?;
            }
            Ok::<_, SqlError>(init_sql::run(connection, &loaded, &database))
        });
        let result = result.await??;
        if result.as_ref().is_err_and(|error| !error.is_transient()) {
            self.reporter.update(|report| report.failed_script = Some((version, self.task.target.clone())));
        }
        match result {
            Ok(()) => Ok(None),
            Err(error) if error.is_transient() => Err(format!("{label}: {error}").into()),
            Err(error @ ScriptError::OutcomeUnknown { .. }) => {
                Ok(Some((OutcomeUnknown, format!("{label}: {error}"))))
            }
            Err(error) => Ok(Some((SetupFailed, format!("{label}: {error}")))),
        }
    }
}

/// Says how a completed script differs from its entry in the journal, whose names and hashes are `recorded`.
fn completed_script_note(name: &str, digest: Option<&str>, recorded: &[[String; 2]]) -> Option<&'static str> {
    match recorded.iter().find(|[other, _]| other == name) {
        None => Some("was undone by a backtrack, or its record was deleted: to run it again, rename it"),
        Some([_, ran]) => {
            digest.is_some_and(|now| now != ran).then_some("has changed since, and does not run again")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completed_script_is_reported_if_it_was_undone_or_edited() {
        let note = |name, digest| completed_script_note(name, digest, &[["v1", "hash"].map(str::to_owned)]);
        assert_eq!([note("v1", Some("hash")), note("v1", None)], [None, None]);
        assert!(note("v1", Some("other")).unwrap().starts_with("has changed"));
        assert!(note("v2", None).unwrap().starts_with("was undone"));
    }
}
