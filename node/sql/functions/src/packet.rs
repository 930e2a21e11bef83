//! How large a function's result may be: as large as `max_allowed_packet`, and always as large as its default.

use node_sql_definitions::context::Level;
use node_sql_definitions::large;
use node_sql_values::error::SqlError;

use super::raw::{Args, Outcome, Stop};

/// Up to here nobody asks the session.
const ALWAYS_BYTES: usize = 64 << 20;

impl Args<'_> {
    /// The limit, if a result of so many bytes is above it.
    pub(super) fn exceeded(&self, bytes: usize) -> Option<usize> {
        if bytes <= ALWAYS_BYTES {
            return None;
        }
        let packet = self.context().session.lock().variables.number("max_allowed_packet");
        Some(usize::try_from(packet).unwrap_or(0).max(ALWAYS_BYTES)).filter(|most| bytes > *most)
    }

    /// Holds memory for a result of so many bytes. One that is too large is NULL, with a warning that a strict change fails by.
    pub(super) fn fits(&self, function: &str, bytes: usize) -> Outcome<()> {
        let Some(most) = self.exceeded(bytes) else { return Ok(large::hold(bytes)?) };
        self.context().session.lock().note(Level::Warning, &too_large(function, most));
        Err(Stop::Null)
    }
}

pub(super) fn too_large(function: &str, most: usize) -> SqlError {
    SqlError::warn_allowed_packet_overflowed(format!(
        "Result of {function}() was larger than max_allowed_packet ({most})"
    ))
}
