//! What an instance does when it becomes the writer: it undoes what the last one has left half done, and brings up to date
//! what an earlier release has stored. Statements need not wait for it but where they meet with such a table.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use node_sql_catalog::context::Kill;
use node_sql_types::error::SqlResult;

use super::Sessions;

/// Between two tries, where something could not be done.
const PAUSE: Duration = Duration::from_secs(1);

impl Sessions {
    /// Begins it, on a thread that ends when all is done or another instance writes.
    pub fn take_over(self: &Arc<Self>) -> io::Result<JoinHandle<()>> {
        let sessions = self.clone();
        let reign = self.instance.host.reign();
        let work = move || {
            let is_writer = || sessions.writable() && sessions.instance.host.reign() == reign;
            while is_writer() {
                match sessions.put_in_order(&is_writer) {
                    Ok(true) => break,
                    Ok(false) => {}
                    Err(error) => {
                        tracing::warn!(%error, "what an earlier writer has left is not in order yet")
                    }
                }
                Kill::default().wait(PAUSE);
            }
        };
        thread::Builder::new().name("takeover".to_owned()).spawn(work)
    }

    /// False if something is left to do. What fails for one table keeps no other from its turn.
    fn put_in_order(&self, is_writer: &dyn Fn() -> bool) -> SqlResult<bool> {
        let mut session = self.open_alone()?;
        session.define_with(|definer| definer.undo_abandoned())?;
        session.define_with(|definer| definer.sweep())?;
        let tables = session.define_with(|definer| definer.outdated())?;
        let (mut left, mut failed) = (tables.len(), None);
        let told = &self.instance.outdated_tables;
        told.store(left, Ordering::Relaxed);
        for table in &tables {
            if !is_writer() {
                return Ok(false);
            }
            tracing::info!(table.database, table.name, left, "a table of an earlier release is stored anew");
            match session.define_with(|definer| definer.upgrade(table)) {
                Ok(true) => {
                    left -= 1;
                    told.store(left, Ordering::Relaxed);
                }
                Ok(false) => {}
                Err(error) => failed = Some(error),
            }
        }
        failed.map_or(Ok(left == 0), Err)
    }
}
