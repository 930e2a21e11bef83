//! Deletes in the background what no definition names any more: DROP and TRUNCATE answer at once, however many rows there
//! were.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use node_locks::Mutex;
use node_sql_catalog::context::Kill;
use node_sql_types::error::SqlResult;

use super::{Session, Sessions};

/// MySQL's code for what the storage nodes refuse.
const STORAGE_ERROR: u16 = 1030;
const RETRIES_MAX: usize = 600;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
struct State {
    running: bool,
    /// There is more since the thread looked last.
    again: bool,
}

/// One thread at most, while there is something to delete.
#[derive(Default)]
pub(super) struct Sweeper {
    state: Mutex<State>,
}

impl Sweeper {
    fn wake(self: &Arc<Self>, sessions: Sessions) {
        {
            let mut state = self.state.lock();
            if state.running {
                state.again = true;
                return;
            }
            state.running = true;
        }
        let sweeper = self.clone();
        let work = move || {
            // What cannot be deleted now stays named, and is with the next change of the catalog.
            while sweep_with_retries(&sessions).is_ok() && sweeper.goes_on() {}
            sweeper.state.lock().running = false;
        };
        if thread::Builder::new().name("sweep".to_owned()).spawn(work).is_err() {
            self.state.lock().running = false;
        }
    }

    fn goes_on(&self) -> bool {
        let mut state = self.state.lock();
        state.running = std::mem::take(&mut state.again);
        state.running
    }
}

/// A full disk may refuse deletions for a moment, and only the rest of the sweep frees it.
fn sweep_with_retries(sessions: &Sessions) -> SqlResult<()> {
    for _ in 0..RETRIES_MAX {
        match sweep(sessions) {
            Err(error) if error.code == STORAGE_ERROR && sessions.writable() => {
                Kill::default().wait(RETRY_PAUSE);
            }
            result => return result,
        }
    }
    sweep(sessions)
}

fn sweep(sessions: &Sessions) -> SqlResult<()> {
    sessions.open_alone()?.define_with(|definer| definer.sweep())
}

impl Session {
    pub(super) fn sweep_behind(&self) {
        self.sweeper.wake(Sessions {
            store: self.store.clone(),
            instance: self.context.instance.clone(),
            schema: self.schema.clone(),
            run: self.run,
            sweeper: self.sweeper.clone(),
        });
    }
}
