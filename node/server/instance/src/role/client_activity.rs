//! Tracks how long an instance has had no client session, and refuses new sessions once the cluster is about to
//! pause (docs/rfcs/0022-auto-pause.md), or just after a demotion.
//!
//! Invariant: the instance never refuses clients for a pause while a client session is open, because one lock covers both.

use std::sync::Arc;
use std::time::{Duration, Instant};

use node_error_codes::ER_SERVER_SHUTDOWN;
use node_locks::Mutex;
use node_mysql::MysqlError;

/// The connection attribute that marks the operator's own sessions, which do not keep a cluster from pausing.
const INTERNAL_ATTRIBUTE: &str = "borealis_internal";

/// The client sessions of an instance.
pub struct ClientActivity(Mutex<ActivityState>);

struct ActivityState {
    sessions: usize,
    last_closed: Instant,
    refuses_clients: bool,
    is_demoted: bool,
}

/// Counts as an open client session until it is dropped.
pub struct ClientSessionGuard(Arc<ClientActivity>);

impl Default for ClientActivity {
    fn default() -> ClientActivity {
        let state = ActivityState {
            sessions: 0,
            last_closed: Instant::now(),
            refuses_clients: false,
            is_demoted: false,
        };
        ClientActivity(Mutex::new(state))
    }
}

impl ActivityState {
    fn idle_time(&self) -> Option<Duration> {
        (self.sessions == 0).then(|| self.last_closed.elapsed())
    }
}

impl ClientActivity {
    /// Registers a new session that has these connection attributes. An internal session gets no guard.
    ///
    /// # Errors
    ///
    /// Returns error 1053 if the instance refuses clients.
    pub fn admit(
        self: &Arc<Self>,
        attributes: &[(String, String)],
    ) -> Result<Option<ClientSessionGuard>, MysqlError> {
        let mut state = self.0.lock();
        if state.is_demoted {
            let text = "This instance has just lost the writer role; try again";
            return Err(MysqlError::new(ER_SERVER_SHUTDOWN, text));
        }
        if attributes.iter().any(|(name, _)| name == INTERNAL_ATTRIBUTE) {
            return Ok(None);
        }
        if state.refuses_clients {
            let text = "The cluster is pausing; connect through one of its endpoints to resume it";
            return Err(MysqlError::new(ER_SERVER_SHUTDOWN, text));
        }
        state.sessions += 1;
        Ok(Some(ClientSessionGuard(self.clone())))
    }

    /// Returns the time since the last client session ended, or `None` while one is open.
    pub fn idle_time(&self) -> Option<Duration> {
        self.0.lock().idle_time()
    }

    /// Returns whether new client sessions are refused.
    pub fn refuses_clients(&self) -> bool {
        self.0.lock().refuses_clients
    }

    /// Refuses new client sessions from now on, if there has been none for `idle_time`. Returns whether they
    /// are refused.
    pub fn refuse_clients_if_idle(&self, idle_time: Duration) -> bool {
        let mut state = self.0.lock();
        state.refuses_clients |= state.idle_time().is_some_and(|idle| idle >= idle_time);
        state.refuses_clients
    }

    /// Sets whether all new sessions are refused because the cluster endpoint may still lead to this former writer.
    pub(super) fn set_demoted(&self, is_demoted: bool) {
        self.0.lock().is_demoted = is_demoted;
    }

    pub(super) fn is_demoted(&self) -> bool {
        self.0.lock().is_demoted
    }

    /// Accepts new client sessions again.
    pub fn accept_clients(&self) {
        self.0.lock().refuses_clients = false;
    }
}

impl Drop for ClientSessionGuard {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.sessions -= 1;
        state.last_closed = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_idle_instance_refuses_clients() {
        let activity = Arc::new(ClientActivity::default());
        let session = activity.admit(&[]).expect("clients are accepted");
        assert_eq!(activity.idle_time(), None);
        assert!(!activity.refuse_clients_if_idle(Duration::ZERO), "a session is open");
        drop(session);
        assert!(!activity.refuse_clients_if_idle(Duration::from_secs(3_600)), "a session has just ended");
        assert!(activity.refuse_clients_if_idle(Duration::ZERO));
        assert!(activity.admit(&[]).is_err());
        activity.accept_clients();
        assert!(activity.admit(&[]).is_ok());
    }

    #[test]
    fn internal_session_is_not_activity() {
        let activity = Arc::new(ClientActivity::default());
        let _session = activity.admit(&[(INTERNAL_ATTRIBUTE.to_owned(), "setup".to_owned())]);
        assert!(activity.refuse_clients_if_idle(Duration::ZERO));
    }
}
