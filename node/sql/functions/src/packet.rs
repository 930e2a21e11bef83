//! How large a function's result may be.
//!
//! A function for which MySQL checks `max_allowed_packet` checks it here too ([`Args::fits`]). MySQL lets the others return
//! more, so they get a higher limit that only protects the instance's memory ([`Args::fits_in_memory`]).

use node_sql_catalog::context::Level;
use node_sql_catalog::encoding::Cell;
use node_sql_catalog::large;
use node_sql_types::error::SqlError;

use super::raw::{Args, Outcome, Stop};

/// The least `max_allowed_packet`: shorter results need no look at the session.
pub(super) const PACKET_BYTES_MIN: usize = 1024;
/// The default `max_allowed_packet`. A smaller one does not lower the limits that protect memory.
pub(super) const PACKET_BYTES_DEFAULT: usize = 64 << 20;

impl Args<'_> {
    pub(super) fn packet_bytes(&self) -> usize {
        self.context().session.lock().variables.packet_bytes()
    }

    /// `max_allowed_packet`, if a result of so many bytes is above it.
    pub(super) fn exceeded(&self, bytes: usize) -> Option<usize> {
        (bytes > PACKET_BYTES_MIN).then(|| self.packet_bytes()).filter(|most| bytes > *most)
    }

    /// The same for an aggregate, which may always gather as much as the default packet.
    pub(super) fn exceeded_by_aggregate(&self, bytes: usize) -> Option<usize> {
        (bytes > PACKET_BYTES_DEFAULT).then(|| self.exceeded(bytes)).flatten()
    }

    /// Holds memory for a result of so many bytes. One that is too large is NULL, with a warning that a strict change fails by.
    pub(super) fn fits(&self, function: &str, bytes: usize) -> Outcome<()> {
        match self.exceeded(bytes) {
            Some(most) => Err(self.overflow(function, most)),
            None => Ok(large::hold(bytes)?),
        }
    }

    /// The same with twice the packet, or twice its default, as the limit: HEX of the largest value fits.
    pub(super) fn fits_in_memory(&self, bytes: usize) -> Outcome<()> {
        match self.exceeded_by_aggregate(bytes.div_ceil(2)) {
            Some(most) => Err(self.overflow(self.name(), most)),
            None => Ok(large::hold(bytes)?),
        }
    }

    /// Warns that the result is too large, and makes it NULL.
    pub(super) fn overflow(&self, function: &str, most: usize) -> Stop {
        self.context().session.lock().note(Level::Warning, &too_large(function, most));
        Stop::Null
    }

    /// The length of each argument that is a string; 0 for the others.
    pub(super) fn lengths(&self) -> impl Iterator<Item = usize> + '_ {
        self.iter().map(|arg| match arg {
            Cell::Text(bytes) | Cell::Bytes(bytes) => bytes.len(),
            Cell::Null | Cell::Int(_) | Cell::Double(_) => 0,
        })
    }

    pub(super) fn longest(&self) -> usize {
        self.lengths().max().unwrap_or(0)
    }
}

pub(super) fn too_large(function: &str, most: usize) -> SqlError {
    SqlError::warn_allowed_packet_overflowed(format!(
        "Result of {function}() was larger than max_allowed_packet ({most})"
    ))
}
