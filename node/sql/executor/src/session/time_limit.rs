//! Enforces `max_execution_time` and the optimizer hint of the same name.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use node_sql_catalog::context::KillSignal;
use node_sql_catalog::plan::Query;
use node_sql_types::error::{SqlError, SqlResult};

use super::Session;
use crate::interpreter::is_in_stored_program;

/// How often a query that has exceeded its time limit is interrupted again. SQLite ignores an interrupt that
/// arrives before the query has started.
const REPEAT_INTERRUPT: Duration = Duration::from_millis(20);

impl Session {
    /// Interrupts a SELECT at its time limit, also while it waits for a lock. As in MySQL, the statements of stored programs
    /// have no limit of their own.
    pub(super) fn run_with_time_limit<T>(
        &mut self,
        query: &Query,
        select: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let limit = query.time_limit.or_else(|| self.context.session.lock().variables.max_execution_time());
        let Some(limit) = limit.filter(|_| !is_in_stored_program()) else { return select(self) };
        let (done, interrupt) = (Arc::new(KillSignal::default()), self.interrupt.clone());
        let ended = done.clone();
        let watch = move || {
            let in_time = ended.wait(limit);
            while !in_time && !ended.is_set() {
                interrupt.interrupt();
                ended.wait(REPEAT_INTERRUPT);
            }
            in_time
        };
        let watch =
            thread::Builder::new().name("time limit".to_owned()).spawn(watch).map_err(SqlError::internal)?;
        let result = select(self);
        done.set();
        if watch.join().unwrap_or(true) {
            return result;
        }
        self.interrupt.clear();
        result.map_err(|_| SqlError::query_timeout())
    }
}
