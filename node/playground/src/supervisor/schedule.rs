//! Snapshots that are made by themselves, as the manifest asks (`spec.backup.snapshots`).

use std::time::Duration;

use jiff::Timestamp;
use tracing::{info, warn};

use super::{Event, Supervisor, restore};
use crate::snapshots::Shelf;

/// Between two looks at the clock.
const LOOK_EVERY: Duration = Duration::from_secs(20);

impl Supervisor {
    /// Does what is due, and looks again in a while.
    pub(super) fn keep_schedule(&mut self) {
        let Some(schedule) = self.setup.cluster.snapshots.clone() else { return };
        let (source, events) = (self.source(), self.events.clone());
        if self.restoring || self.is_moved() || !source.serves() {
            return self.later(LOOK_EVERY, Event::ScheduleDue);
        }
        // Nobody waits for it at the end.
        self.tasks.spawn(async move {
            let shelf = Shelf::of(&source.layout);
            match shelf.names() {
                Ok(names) => {
                    let due = schedule.due(names.iter().map(String::as_str), Timestamp::now());
                    if let Some(name) = due.make {
                        match restore::make(&source, Some(&name), "").await {
                            Ok(name) => info!(name, "a scheduled snapshot is made"),
                            Err(reason) => warn!(reason, "a scheduled snapshot cannot be made now"),
                        }
                    }
                    for name in due.remove {
                        if let Err(error) = shelf.forget(&name) {
                            warn!(name, %error, "an old snapshot stays");
                        }
                    }
                }
                Err(error) => warn!(%error, "the schedule of snapshots cannot be kept"),
            }
            tokio::time::sleep(LOOK_EVERY).await;
            let _ = events.send(Event::ScheduleDue);
        });
    }
}
