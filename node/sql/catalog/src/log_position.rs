//! Answers every question about the log's position, exactly or not at all.
//!
//! A commit gets its position only when a writer sequences it. A writer does so before it answers. A read replica
//! cannot, so it never knows which position its rows correspond to. No answer is cached.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use node_binlog_store::{GtidState, LogStatus};
use node_error_codes::ER_NOT_SUPPORTED_YET;
use node_sql_types::error::{SqlError, SqlResult};

use crate::context::InstanceState;

/// What a statement needs to know. The requests differ only on a read replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionRequest {
    /// The position that corresponds to this instance's rows, from which a reader continues after a snapshot.
    OfRows,
    /// A position after all commits that were acknowledged before the request.
    AfterAcknowledgedCommits,
    /// The transactions that already have a position. This instance has the rows of all of them.
    Sequenced,
}

pub enum LogPosition {
    /// The log is off, or not open yet.
    Closed,
    /// The log is open, but this instance cannot answer the request.
    Unknown {
        has_gtids: bool,
    },
    Known(LogStatus),
}

/// Returns whether [`InstanceState::position_variable`] has the value of this system variable.
pub fn is_position_variable(name: &str) -> bool {
    ["gtid_executed", "gtid_purged"].iter().any(|known| name.eq_ignore_ascii_case(known))
}

impl InstanceState {
    pub fn binary_log_position(
        &self,
        request: PositionRequest,
        killed: Arc<AtomicBool>,
    ) -> SqlResult<LogPosition> {
        if !self.variables.requests_binary_log() && !self.variables.is_binary_log_open() {
            return Ok(LogPosition::Closed);
        }
        let log = self.binary_log(killed)?;
        let was_writable = log.store.is_writable();
        if was_writable || request == PositionRequest::AfterAcknowledgedCommits {
            log.catch_up()?;
            log.flush()?;
        }
        // A flush does nothing once the instance stops being a writer.
        let is_flushed = was_writable && log.store.is_writable();
        if !is_flushed && request == PositionRequest::AfterAcknowledgedCommits {
            log.wait_for_sequencing()?;
        }
        Ok(match self.show_binary_log(&log)? {
            None => LogPosition::Closed,
            Some(status) if !is_flushed && request == PositionRequest::OfRows => {
                LogPosition::Unknown { has_gtids: status.current.has_gtids }
            }
            Some(status) => LogPosition::Known(status),
        })
    }

    /// Returns the value of `gtid_executed` or `gtid_purged`, or fails if this instance cannot know it.
    pub fn position_variable(&self, name: &str, killed: Arc<AtomicBool>) -> SqlResult<String> {
        let is_purged = name.eq_ignore_ascii_case("gtid_purged");
        let request = if is_purged { PositionRequest::Sequenced } else { PositionRequest::OfRows };
        let gtids = self.gtid_state(request, killed)?;
        Ok(if is_purged { gtids.purged } else { gtids.executed }.to_string())
    }

    /// Returns the executed and the purged GTIDs, which include other servers' even while the log is off.
    pub fn gtid_state(&self, request: PositionRequest, killed: Arc<AtomicBool>) -> SqlResult<GtidState> {
        match self.binary_log_position(request, killed.clone())? {
            LogPosition::Closed | LogPosition::Unknown { has_gtids: false } => {
                let executed = self.binary_log(killed)?.replicated_gtids()?;
                Ok(GtidState { purged: executed.clone(), executed })
            }
            LogPosition::Unknown { has_gtids: true } => Err(SqlError::new(
                ER_NOT_SUPPORTED_YET,
                "A read replica cannot tell which GTIDs its rows contain. \
                 Read gtid_executed on a writer, or run mysqldump with --set-gtid-purged=OFF",
            )),
            LogPosition::Known(status) => Ok(status.gtids),
        }
    }
}
