//! Size limits for function results.
//!
//! Functions for which MySQL enforces `max_allowed_packet` enforce it here too
//! ([`Args::check_packet_limit`]). MySQL lets other functions return more, so they get a higher limit that
//! only protects the instance's memory ([`Args::check_memory_limit`]).

use node_sql_catalog::session::memory_reservation;
use node_sql_types::error::{SqlError, WarningLevel};
use node_tables::encoding::Cell;

use super::sqlite_binding::{Args, FunctionResult, NullOrError};

/// The smallest possible `max_allowed_packet`. Shorter results always fit, so the session's setting need not
/// be read for them.
pub(super) const MIN_PACKET_BYTES: usize = 1024;
/// The default `max_allowed_packet`. Limits that only protect memory are based on at least this size, even if
/// the session's setting is smaller.
pub(super) const DEFAULT_PACKET_BYTES: usize = 64 << 20;

impl Args<'_> {
    pub(super) fn max_allowed_packet(&self) -> usize {
        self.context().session.lock().variables.max_allowed_packet()
    }

    /// Returns `max_allowed_packet` if `bytes` exceeds it.
    pub(super) fn exceeded_packet_limit(&self, bytes: usize) -> Option<usize> {
        (bytes > MIN_PACKET_BYTES).then(|| self.max_allowed_packet()).filter(|limit| bytes > *limit)
    }

    /// Returns the size limit for an aggregate's result if `bytes` exceeds it. The limit is
    /// `max_allowed_packet` or its default value, whichever is larger.
    pub(super) fn exceeded_aggregate_limit(&self, bytes: usize) -> Option<usize> {
        (bytes > DEFAULT_PACKET_BYTES).then(|| self.exceeded_packet_limit(bytes)).flatten()
    }

    /// Checks a result's size against `max_allowed_packet` and reserves memory for it. An oversized result
    /// becomes NULL with a warning, or an error in a DML statement in strict mode.
    pub(super) fn check_packet_limit(&self, function: &str, bytes: usize) -> FunctionResult<()> {
        match self.exceeded_packet_limit(bytes) {
            Some(limit) => Err(self.warn_too_large(function, limit)),
            None => Ok(memory_reservation::reserve_memory(bytes)?),
        }
    }

    /// Like `check_packet_limit`, but allows twice the packet size (or twice its default, if larger), so that
    /// HEX of the largest value fits.
    pub(super) fn check_memory_limit(&self, bytes: usize) -> FunctionResult<()> {
        match self.exceeded_aggregate_limit(bytes.div_ceil(2)) {
            Some(limit) => Err(self.warn_too_large(self.name(), limit)),
            None => Ok(memory_reservation::reserve_memory(bytes)?),
        }
    }

    /// Warns that the result is too large and yields NULL.
    pub(super) fn warn_too_large(&self, function: &str, limit: usize) -> NullOrError {
        self.context()
            .session
            .lock()
            .add_condition(WarningLevel::Warning, &result_too_large_error(function, limit));
        NullOrError::Null
    }

    /// Returns the byte length of each string argument, and 0 for other arguments.
    pub(super) fn string_lengths(&self) -> impl Iterator<Item = usize> + '_ {
        self.iter().map(|arg| match arg {
            Cell::Text(bytes) | Cell::Bytes(bytes) => bytes.len(),
            Cell::Null | Cell::Int(_) | Cell::Double(_) => 0,
        })
    }

    pub(super) fn max_string_length(&self) -> usize {
        self.string_lengths().max().unwrap_or(0)
    }
}

pub(super) fn result_too_large_error(function: &str, limit: usize) -> SqlError {
    SqlError::warn_allowed_packet_overflowed(format!(
        "Result of {function}() was larger than max_allowed_packet ({limit})"
    ))
}
