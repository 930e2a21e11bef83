//! Decides when an application that outlives its command or request has finished its work.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use node_fault_rules::trace::TraceEvent;
use node_sql_types::schema::TableName;

use crate::observation::trace::{Polls, SessionId, Step};

/// How long an application must be silent, unless more is known about it.
pub(crate) const QUIET_TIME: Duration = Duration::from_millis(150);
/// How long the test waits for that.
pub(crate) const SETTLE_TIME_MAX: Duration = Duration::from_secs(2);

pub(crate) struct Activity {
    polls: Polls,
    /// The sessions whose last statement was a poll.
    polling: BTreeSet<SessionId>,
    /// The sessions with a running statement or with uncommitted writes.
    busy: BTreeSet<SessionId>,
    writing: BTreeSet<SessionId>,
    /// The polled tables that have changed since their last poll, and may have queued work.
    queues: BTreeSet<TableName>,
    pub(crate) last: Instant,
}

impl Activity {
    pub(crate) fn new(polls: Polls) -> Self {
        let (polling, busy, writing) = Default::default();
        Self { polls, polling, busy, writing, queues: BTreeSet::new(), last: Instant::now() }
    }

    pub(crate) fn observe(&mut self, step: &Step, now: Instant) {
        let session = step.session;
        match &step.event {
            TraceEvent::Statement { statement, .. }
                if self.polls.contains(statement) && !self.writing.contains(&session) =>
            {
                self.polling.insert(session);
                if statement.tables.iter().filter(|table| self.queues.remove(table)).count() > 0 {
                    self.last = now;
                }
            }
            TraceEvent::Statement { statement, .. } => {
                self.polling.remove(&session);
                self.busy.insert(session);
                self.writing.extend(statement.verb.is_write().then_some(session));
            }
            _ if self.polling.contains(&session) => {}
            TraceEvent::Committed(tables) => {
                let is_polled =
                    |table: &&TableName| self.polls.iter().any(|poll| poll.tables.contains(table));
                self.queues.extend(tables.iter().filter(is_polled).cloned());
            }
            TraceEvent::Finished { in_transaction: true, .. } if self.writing.contains(&session) => {}
            TraceEvent::Finished { .. } | TraceEvent::Closed => {
                self.busy.remove(&session);
                self.writing.remove(&session);
            }
            _ => {}
        }
        if !self.polling.contains(&session) {
            self.last = now;
        }
    }

    /// Forgets the sessions of an instance that has failed.
    pub(crate) fn forget_sessions(&mut self) {
        self.busy.clear();
        self.writing.clear();
    }

    pub(crate) fn is_quiet(&self, since: Instant, time: Duration) -> bool {
        self.busy.is_empty() && self.queues.is_empty() && self.last.max(since).elapsed() >= time
    }
}
