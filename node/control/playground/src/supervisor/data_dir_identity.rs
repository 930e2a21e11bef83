//! Handles changes that users make to the data directory while the cluster runs: editing the password file,
//! or moving the directory.
//!
//! All processes refer to the directory by path. After a move that path may belong to another cluster, so the
//! supervisor accepts only status and shutdown requests.

use std::time::Duration;

use super::{Supervisor, SupervisorEvent};
use crate::web_console;

/// Interval between reads of the password file. Instances use the same interval.
const PASSWORD_INTERVAL: Duration = Duration::from_secs(1);

impl Supervisor {
    /// Whether the data directory is no longer at the path where the cluster was started.
    pub(super) fn is_data_dir_moved(&self) -> bool {
        self.setup.layout.device_and_inode() != self.data_dir_identity
    }

    pub(super) fn data_dir_moved_message(&self) -> String {
        format!(
            "the data directory was moved from {:?} while the cluster ran: move it back, or restart the cluster with \
             `down --keep-data` and `up`, each with the new --data-dir",
            self.setup.layout.root()
        )
    }

    /// Reads the password file and the registry, and schedules the next read.
    pub(super) fn poll_password_file(&mut self) {
        // Reap finished timers, which would otherwise pile up in an idle cluster.
        while self.tasks.try_join_next().is_some() {}
        self.reload_password();
        if let Err(error) = self.follow_registry(false) {
            tracing::warn!(error = crate::error_chain(&error), "cannot follow the registry of clusters");
        }
        self.schedule_event(PASSWORD_INTERVAL, SupervisorEvent::PasswordDue);
    }

    /// Picks up a changed password. A file that is unreadable, or blank while it is being written, is
    /// ignored.
    pub(super) fn reload_password(&mut self) {
        let Ok(Some(password)) = self.setup.layout.stored_password() else { return };
        if password != self.setup.credentials.password && !self.is_data_dir_moved() {
            self.setup.credentials.password = password;
            self.login.send_replace(web_console::console_login(&self.setup));
            self.publish_state();
        }
    }
}
