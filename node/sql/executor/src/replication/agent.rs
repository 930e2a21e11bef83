//! The thread that follows the stored source and deployment. On the writer it runs the applier and rolls back a
//! switchover at its deadline. On every instance of blue, it closes the clients' connections during a switchover.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use node_api::blue_green::{MONITOR_GRACE_PERIOD, Phase, Side};
use node_api::replication::{ReplicationCommand, ReplicationError, ReplicationStatus};
use node_binlog_store::Progress;
use node_locks::Mutex;
use node_sql_catalog::context::KillSignal;
use node_sql_catalog::replication::{ApplierActivity, SourceRecord};
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{ReadMode, TxnOptions};

use super::applier::Applier;
use super::deployment::{Deployment, now_ms};
use super::source::{Failure, SourceStream};
use crate::session::{ApplierSession, SessionInterrupt, SessionManager};

const INTERVAL: Duration = Duration::from_millis(50);
const INTERVAL_WHILE_UNUSED: Duration = Duration::from_millis(250);
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// DDL and JSON documents nest deeply.
const APPLIER_STACK_BYTES: usize = 16 << 20;

/// Stops the threads when it is dropped.
pub struct ReplicationAgent {
    stop: Arc<KillSignal>,
    status: Arc<Mutex<Option<ReplicationStatus>>>,
}

struct ApplierThread {
    source: SourceRecord,
    interrupt: Arc<SessionInterrupt>,
    thread: JoinHandle<()>,
}

impl Drop for ApplierThread {
    fn drop(&mut self) {
        self.interrupt.interrupt();
    }
}

struct AgentLoop {
    sessions: Arc<SessionManager>,
    status: Arc<Mutex<Option<ReplicationStatus>>>,
    catalog_version: Option<u64>,
    source: Option<SourceRecord>,
    deployment: Option<Deployment>,
    applier: Option<ApplierThread>,
    /// When old blue closes the connections that a switchover has spared.
    monitors_end: Option<Instant>,
}

impl ReplicationAgent {
    /// Starts the thread.
    pub fn start(sessions: Arc<SessionManager>) -> io::Result<Self> {
        let agent = Self { stop: Arc::default(), status: Arc::default() };
        let stop = agent.stop.clone();
        let mut state = AgentLoop {
            sessions,
            status: agent.status.clone(),
            catalog_version: None,
            source: None,
            deployment: None,
            applier: None,
            monitors_end: None,
        };
        thread::Builder::new().name("replication".to_owned()).spawn(move || {
            loop {
                if let Err(error) = state.step() {
                    tracing::debug!(%error, "cannot follow the replication settings; retrying");
                }
                let is_used = state.source.is_some() || state.deployment.is_some();
                if stop.wait(if is_used { INTERVAL } else { INTERVAL_WHILE_UNUSED }) {
                    return;
                }
            }
        })?;
        Ok(agent)
    }

    /// On a writer with a source, returns the state of replication, without the position and the lag.
    pub fn status(&self) -> Option<ReplicationStatus> {
        self.status.lock().clone()
    }
}

impl Drop for ReplicationAgent {
    fn drop(&mut self) {
        self.stop.set();
    }
}

impl AgentLoop {
    fn step(&mut self) -> SqlResult<()> {
        self.reload()?;
        self.expire_monitors();
        let (instance, is_writer) = (self.sessions.instance(), self.sessions.writable());
        instance.variables.show_fence(self.deployment.as_ref().is_some_and(|it| !it.accepts_writes()));
        instance
            .variables
            .set_has_green(self.deployment.as_ref().is_some_and(Deployment::is_followed_by_green));
        let source = self.source.as_ref().filter(|_| is_writer);
        // Green has blue's whole log at the decision, and blue's address may then lead to green itself.
        let is_decided = self.deployment.as_ref().is_some_and(|it| it.record.phase == Phase::Decided);
        let started = source.filter(|source| source.is_started(instance) && !is_decided);
        self.applier.take_if(|applier| Some(&applier.source) != started || applier.thread.is_finished());
        if let (None, Some(source)) = (&self.applier, started) {
            *instance.applier.lock() =
                ApplierActivity { source_revision: source.revision, ..ApplierActivity::default() };
            let mut session = ApplierSession::open(&self.sessions)?;
            let (interrupt, builder) =
                (session.interrupt(), thread::Builder::new().stack_size(APPLIER_STACK_BYTES));
            let thread = builder.name("replica-sql".to_owned()).spawn(move || replicate(&mut session));
            self.applier = Some(ApplierThread {
                source: source.clone(),
                interrupt,
                thread: thread.map_err(SqlError::internal)?,
            });
        }
        let status = source.map(|source| instance.applier.lock().summary(source, instance));
        *self.status.lock() = status;
        let own = self.deployment.as_ref().filter(|it| is_writer && !it.is_inherited);
        match own.and_then(|it| it.record.timed_out(now_ms())) {
            Some(record) => {
                self.sessions.run_replication_command(&ReplicationCommand::StoreDeployment(Box::new(record)))
            }
            None => Ok(()),
        }
    }

    fn expire_monitors(&mut self) {
        const MONITORS_MAX: usize = 10_000;
        let instance = self.sessions.instance();
        if self.monitors_end.take_if(|end| *end <= Instant::now()).is_some() {
            let monitors = std::mem::take(&mut *instance.deployment_monitors.lock());
            monitors.into_iter().for_each(|id| _ = instance.host.kill(id, true));
        } else if instance.deployment_monitors.lock().len() > MONITORS_MAX {
            // A real monitor registers again with its next query.
            instance.deployment_monitors.lock().clear();
        }
    }

    fn reload(&mut self) -> SqlResult<()> {
        let (store, instance) = (self.sessions.store(), self.sessions.instance());
        let version = store.catalog_version();
        if self.catalog_version == Some(version) {
            return Ok(());
        }
        let mut txn = store.begin(TxnOptions::default());
        self.source = SourceRecord::read(&mut *txn, ReadMode::Snapshot)?;
        let deployment = Deployment::read(&mut *txn, ReadMode::Snapshot, instance)?;
        let blue_phase = |deployment: &Option<Deployment>| {
            deployment
                .as_ref()
                .filter(|it| it.record.side == Side::Blue && !it.is_inherited)
                .map(|it| it.record.phase)
        };
        // Clients reconnect when the writes stop, and again once the names lead to green.
        if let (Some(before), Some(now)) = (blue_phase(&self.deployment), blue_phase(&deployment))
            && now > before
            && (before < Phase::Fenced && now >= Phase::Fenced || now >= Phase::Promoted)
        {
            let monitors = instance.deployment_monitors.lock().clone();
            for client in instance.host.processes() {
                if !client.command.starts_with("Binlog Dump") && !monitors.contains(&client.id) {
                    _ = instance.host.kill(client.id, true);
                }
            }
            self.monitors_end = (now >= Phase::Promoted).then(|| Instant::now() + MONITOR_GRACE_PERIOD);
        }
        (self.deployment, self.catalog_version) = (deployment, Some(version));
        Ok(())
    }
}

fn to_report(error: &SqlError, is_in_applier: bool) -> ReplicationError {
    /// The message may quote a value of any size.
    const MESSAGE_CHARS_MAX: usize = 1024;
    let message = error.message.chars().take(MESSAGE_CHARS_MAX).collect();
    ReplicationError { code: error.code, message, is_in_applier, time_ms: now_ms() }
}

/// Replicates until the session is interrupted.
fn replicate(session: &mut ApplierSession) {
    let (mut delay, mut unbatched) = (RETRY_DELAY_MIN, 0);
    loop {
        let failure = replicate_until_failure(session, &mut unbatched);
        session.roll_back();
        if session.kill().is_set() {
            return;
        }
        let mut activity = session.instance().applier.lock();
        // A local conflict is no reason to report that the source is unreachable.
        if let Some(Failure::Connection(error)) = &failure {
            if activity.error.as_ref().is_none_or(|known| known.code != error.code) {
                tracing::warn!(%error, "cannot read the replication source; retrying");
            }
            delay = if activity.is_connected { RETRY_DELAY_MIN } else { (delay * 2).min(RETRY_DELAY_MAX) };
            (activity.is_connected, activity.error) = (false, Some(to_report(error, false)));
        }
        (activity.lag, activity.task) = (None, None);
        drop(activity);
        if session.kill().wait(delay) {
            return;
        }
    }
}

/// Stops replication after a permanent failure, and returns any other one.
fn replicate_until_failure(session: &mut ApplierSession, unbatched: &mut usize) -> Option<Failure> {
    // The lock waits for a commit whose outcome an earlier applier has not learned.
    let stored = session.run_own_transaction(|txn, wait| {
        Ok((Progress::lock(txn, wait)?, SourceRecord::read(txn, ReadMode::Latest)?))
    });
    let (progress, source) = stored.ok()?;
    let instance = session.instance().clone();
    let source = source.filter(|source| source.is_started(&instance))?;
    let (mut revision, mut batched) = (progress.revision, 0);
    let Err(failure) = SourceStream::open(&source, &progress, &instance).and_then(|stream| {
        session.kill().check()?;
        let (source_uuid, source_server_id) = (stream.uuid.clone(), stream.server_id);
        *instance.applier.lock() = ApplierActivity {
            source_revision: source.revision,
            is_connected: true,
            source_uuid,
            source_server_id,
            received: stream.received.clone(),
            lock_owner: session.lock_owner(),
            ..ApplierActivity::default()
        };
        let mut applier = Applier::new(session, &stream, progress, std::mem::take(unbatched));
        let result = applier.run();
        (revision, batched) = (applier.revision(), applier.batched);
        result
    });
    session.roll_back();
    let error = match &failure {
        Failure::Connection(_) => return Some(failure),
        Failure::Applier(error) if error.is_transient() => return Some(failure),
        // The position must show the transaction that has failed, so the earlier ones are applied first.
        _ if batched > 0 => {
            *unbatched = batched + 1;
            return Some(failure);
        }
        Failure::Source(error) => to_report(error, false),
        Failure::Applier(error) => to_report(error, true),
    };
    tracing::warn!(code = error.code, error = error.message, "replication has stopped");
    let stopped = SourceRecord { started_on: None, error: Some(error), ..source };
    let result = session.run_own_transaction(|txn, wait| {
        Progress { revision, ..Progress::lock(txn, wait)? }.write(txn, wait)?;
        SourceRecord::write(Some(&stopped), txn)
    });
    result.err().map(Failure::Applier)
}
