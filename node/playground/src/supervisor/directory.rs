//! What users do to the data directory while the cluster runs: they edit the password file, or move the directory.
//!
//! All processes know the directory by its path. After a move that path may be another cluster's, so the supervisor
//! only reports its status and shuts down.

use std::time::Duration;

use super::{Event, Supervisor};
use crate::screen;

/// Instances read the password file as often.
const PASSWORD_INTERVAL: Duration = Duration::from_secs(1);

impl Supervisor {
    /// Whether the data directory is no longer at the path where the cluster was started.
    pub(super) fn is_moved(&self) -> bool {
        self.setup.layout.identity() != self.directory
    }

    pub(super) fn moved_message(&self) -> String {
        format!(
            "the data directory was moved from {:?} while the cluster ran: move it back, or restart the cluster with \
             `down --keep-data` and `up`, each with the new --data-dir",
            self.setup.layout.root()
        )
    }

    /// Reads the password file now and at every interval.
    pub(super) fn follow_password(&mut self) {
        // Finished timers would pile up in an idle cluster.
        while self.tasks.try_join_next().is_some() {}
        self.read_password();
        self.later(PASSWORD_INTERVAL, Event::PasswordDue);
    }

    /// Takes over a changed password. A file that is unreadable, or blank while it is being written, changes nothing.
    pub(super) fn read_password(&mut self) {
        let Ok(Some(password)) = self.setup.layout.stored_password() else { return };
        if password != self.setup.credentials.password && !self.is_moved() {
            self.setup.credentials.password = password;
            self.login.send_replace(screen::login(&self.setup));
            self.changed();
        }
    }
}
