//! Background garbage collection of the keys of dropped tables and indexes. It lets DROP and TRUNCATE return
//! immediately, however large the table is.

use std::thread;
use std::time::Duration;

use node_error_codes::ER_GET_ERRNO;
use node_locks::Mutex;
use node_sql_catalog::context::KillSignal;
use node_sql_types::error::SqlResult;

use super::{Session, SessionManager};

const RETRIES_MAX: usize = 600;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
struct GarbageCollectorState {
    running: bool,
    /// Whether more tables or indexes were dropped after the current garbage collection pass started.
    rerun: bool,
}

/// Deletes the keys of dropped tables and indexes. It runs at most one background thread, and only while
/// there are keys to delete.
#[derive(Default)]
pub(super) struct GarbageCollector {
    state: Mutex<GarbageCollectorState>,
}

impl GarbageCollector {
    fn wake(&self, sessions: SessionManager) {
        {
            let mut state = self.state.lock();
            if state.running {
                state.rerun = true;
                return;
            }
            state.running = true;
        }
        let work = move || {
            let collector = &sessions.background.garbage_collector;
            // Garbage that cannot be deleted now stays recorded until the next catalog change triggers a
            // pass.
            while collect_with_retries(&sessions).is_ok() && collector.should_rerun() {}
            collector.state.lock().running = false;
        };
        if thread::Builder::new().name("sweep".to_owned()).spawn(work).is_err() {
            self.state.lock().running = false;
        }
    }

    fn should_rerun(&self) -> bool {
        let mut state = self.state.lock();
        state.running = std::mem::take(&mut state.rerun);
        state.running
    }
}

/// Collects garbage, retrying storage errors. A full disk may refuse deletions briefly, and only finishing
/// the pass frees space.
fn collect_with_retries(sessions: &SessionManager) -> SqlResult<()> {
    for _ in 0..RETRIES_MAX {
        match collect_once(sessions) {
            Err(error) if error.code == ER_GET_ERRNO && sessions.writable() => {
                KillSignal::default().wait(RETRY_PAUSE);
            }
            result => return result,
        }
    }
    collect_once(sessions)
}

fn collect_once(sessions: &SessionManager) -> SqlResult<()> {
    sessions.open_internal()?.with_ddl_executor(|executor| executor.collect_garbage())
}

impl Session {
    pub(super) fn schedule_garbage_collection(&self) {
        self.background.garbage_collector.wake(self.session_manager());
    }
}
