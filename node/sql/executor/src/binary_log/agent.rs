//! The thread that turns the binary log on and off, sequences it while no client reads it, and purges it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use node_binlog_store::{BinaryLog, PurgeLimit};
use node_locks::Mutex;
use node_sql_catalog::context::KillSignal;
use node_sql_types::error::SqlResult;

use crate::schema::rds_configuration::RdsConfiguration;
use crate::session::SessionManager;

const INTERVAL: Duration = Duration::from_millis(200);
const INTERVAL_WHILE_OFF: Duration = Duration::from_secs(1);
/// An attempt to turn the log on can block a table's writers for a second, so failed ones are spaced out.
const INTERVAL_AFTER_ERROR: Duration = Duration::from_secs(3);
const FILE_SECONDS_MAX: u32 = 3600;

/// What the agent shares with the sessions of its instance.
#[derive(Default)]
pub(crate) struct LogAgentState {
    /// The writer term in which this instance has last turned the log on or off, and which.
    applied_request: Mutex<Option<(u64, bool)>>,
    is_stopping: AtomicBool,
}

impl LogAgentState {
    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Relaxed)
    }
}

/// Stops the thread and all dumps when it is dropped.
pub struct BinaryLogAgent {
    sessions: Arc<SessionManager>,
    stop: Arc<KillSignal>,
}

impl BinaryLogAgent {
    /// Starts the thread.
    pub fn start(sessions: Arc<SessionManager>) -> io::Result<Self> {
        let agent = Self { sessions: sessions.clone(), stop: Arc::default() };
        let stop = agent.stop.clone();
        thread::Builder::new().name("binlog".to_owned()).spawn(move || {
            let (mut pause, mut revision) = (INTERVAL, 0);
            while !stop.wait(pause) {
                pause = Self::maintain(&sessions, &stop.flag(), &mut revision).unwrap_or_else(|error| {
                    if sessions.instance().variables.requests_binary_log() {
                        tracing::warn!(%error, "cannot update the binary log; retrying");
                    }
                    INTERVAL_AFTER_ERROR
                });
            }
        })?;
        Ok(agent)
    }

    /// On a writer, turns the log on or off as the cluster's parameters say. A writer does so once for each term and
    /// for each change, so that it does not keep undoing the work of one that has restarted with deferred parameters.
    pub fn configure(sessions: &SessionManager, killed: Arc<AtomicBool>) -> SqlResult<()> {
        let instance = sessions.instance();
        let (variables, host) = (&instance.variables, &instance.host);
        let log = instance.binary_log(killed)?;
        if sessions.writable()
            && let Some(is_on) = host.binary_log_request(variables)?
        {
            let mut applied = sessions.log_agent_state().applied_request.lock();
            let has_gtids = variables.requests_gtids();
            let request = Some((host.writer_term(), is_on));
            let is_new = *applied != request;
            if is_new {
                // Turning the log off cannot be undone, and another writer may just have stored newer parameters.
                log.catch_up()?;
                if host.binary_log_request(variables)? != Some(is_on) {
                    return instance.show_binary_log(&log).map(drop);
                }
                log.switch(is_on, has_gtids)?;
            }
            log.complete_switch(has_gtids)?;
            if is_new && log.rotate_if(|file| file.has_gtids != has_gtids, Some(has_gtids))? {
                *applied = request;
            }
        }
        instance.show_binary_log(&log).map(drop)
    }

    /// Returns how long to wait. `revision` is that of the head after the previous call.
    fn maintain(
        sessions: &SessionManager,
        killed: &Arc<AtomicBool>,
        revision: &mut u64,
    ) -> SqlResult<Duration> {
        Self::configure(sessions, killed.clone())?;
        let instance = sessions.instance();
        let log = instance.binary_log(killed.clone())?;
        let head = log.head()?;
        instance.log_metrics.bytes.store(head.as_ref().map_or(0, |head| head.bytes()), Relaxed);
        if !sessions.writable() {
            return Ok(INTERVAL_WHILE_OFF);
        }
        let mut is_done = true;
        if let Some(head) = &head {
            // If a reader or another instance is sequencing, a second attempt would only conflict.
            if head.revision == *revision {
                is_done = log.sequence()?;
            }
            if instance.host.binary_log_request(&instance.variables)?.is_some() {
                Self::apply_retention(sessions, &log)?;
            }
        }
        is_done &= log.delete_purged_rows()?;
        *revision = log.head()?.map_or(0, |head| head.revision);
        Ok(match (is_done, head) {
            (false, _) => Duration::ZERO,
            (true, Some(_)) => INTERVAL,
            (true, None) => INTERVAL_WHILE_OFF,
        })
    }

    fn apply_retention(sessions: &SessionManager, log: &BinaryLog) -> SqlResult<()> {
        let (variables, now) = (&sessions.instance().variables, log.settings.now);
        let hours = RdsConfiguration::load(&sessions.catalog(), variables)?.retention_hours();
        log.rotate_if(|file| file.transactions > 0 && now >= file.created + FILE_SECONDS_MAX, None)?;
        log.purge(PurgeLimit::ClosedBefore(i64::from(now) - i64::from(hours) * 3600))?;
        log.purge(PurgeLimit::Bytes(variables.binary_log_bytes_max()))
    }
}

impl Drop for BinaryLogAgent {
    fn drop(&mut self) {
        self.sessions.log_agent_state().is_stopping.store(true, Relaxed);
        self.stop.set();
    }
}

#[cfg(test)]
mod tests {
    use super::BinaryLogAgent;
    use crate::tests::TestServer;

    #[test]
    fn files_are_purged_after_the_retention_period() {
        let server = TestServer::new()
            .with_parameters(&[("binlog_format", "ROW"), ("borealis_binlog_retention_hours", "5")]);
        let (sessions, mut client) = (server.sessions(), server.client());
        BinaryLogAgent::configure(sessions, Default::default()).unwrap();
        let files_after = |hours: u32| {
            let mut log = sessions.instance().binary_log(Default::default()).unwrap();
            log.settings.now += hours * 3600;
            BinaryLogAgent::apply_retention(sessions, &log).unwrap();
            log.files().unwrap().len()
        };
        client.run("FLUSH BINARY LOGS");
        assert_eq!([4, 6].map(files_after), [2, 1]);
        client.run("CALL mysql.rds_set_configuration('binlog retention hours', 48); FLUSH BINARY LOGS");
        assert_eq!([47, 49].map(files_after), [2, 1]);
    }
}
