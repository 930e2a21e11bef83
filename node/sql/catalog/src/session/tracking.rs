//! The changes of session state that OK packets report to clients with `CLIENT_SESSION_TRACK`.

use crate::context::SessionState;

/// What has changed since the last report, apart from system variables.
#[derive(Clone, Copy, Debug, Default)]
pub struct UnreportedChanges {
    pub database: bool,
    /// A user variable or a prepared statement has changed.
    pub other: bool,
    /// The number of temporary tables at the last report.
    temporary_tables: usize,
}

/// The changes that the `session_track_*` variables select.
#[derive(Debug)]
pub struct TrackedChanges {
    pub variables: Vec<(&'static str, String)>,
    pub database: Option<String>,
    pub has_state_changed: bool,
}

impl SessionState {
    /// Returns the changes since the last call, or `None` if there are none.
    pub fn take_tracked_changes(&mut self) -> Option<TrackedChanges> {
        let temporary_tables = self.temporary_tables.len();
        let changed = std::mem::replace(
            &mut self.unreported,
            UnreportedChanges { temporary_tables, ..UnreportedChanges::default() },
        );
        let mut variables = self.variables.take_assigned();
        let has_changed = changed.database
            || changed.other
            || changed.temporary_tables != temporary_tables
            || variables.iter().any(|(name, _)| *name != "session_track_state_change");
        has_changed.then(|| {
            let tracked = self.variables.get_string("session_track_system_variables");
            variables.retain(|(name, _)| {
                tracked
                    .split(',')
                    .map(str::trim)
                    .any(|entry| entry == "*" || entry.eq_ignore_ascii_case(name))
            });
            TrackedChanges {
                variables,
                database: self
                    .database
                    .clone()
                    .filter(|_| changed.database && self.variables.is_enabled("session_track_schema")),
                has_state_changed: self.variables.is_enabled("session_track_state_change"),
            }
        })
    }
}
