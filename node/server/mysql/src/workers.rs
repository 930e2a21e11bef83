//! The pool of worker threads that execute commands.
//!
//! A ready connection always gets a thread immediately, either an idle one or a new one. With a fixed pool
//! size, sessions waiting for a lock could prevent the lock holder from committing. The number of connections
//! bounds the number of threads. Idle threads exit after a timeout.

use std::collections::VecDeque;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use node_locks::{Condvar, Mutex};

use crate::connection::{Connection, ConnectionServeOutcome};
use crate::server_context::ServerContext;

/// How long an idle worker thread waits before exiting.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Stack size of a worker. SQLite and the statement translator recurse into expressions. Only touched pages
/// use memory. The development build is unoptimized, so its stack frames are several times as large.
const STACK_BYTES: usize = if cfg!(debug_assertions) { 64 << 20 } else { 8 << 20 };
/// Size of the socket read buffer.
const READ_BYTES: usize = 16 << 10;

#[derive(Default)]
struct PoolState {
    ready: VecDeque<Box<Connection>>,
    /// Number of idle threads.
    idle_threads: usize,
    total_threads: usize,
    stopping: bool,
}

#[derive(Default)]
pub(crate) struct WorkerPool {
    state: Mutex<PoolState>,
    work: Condvar,
    ended: Condvar,
}

impl WorkerPool {
    pub(crate) fn serve(shared: &Arc<ServerContext>, connection: Box<Connection>) {
        let workers = &shared.workers;
        let mut state = workers.state.lock();
        if state.stopping {
            drop(state);
            return; // Dropping the connection closes it.
        }
        state.ready.push_back(connection);
        if state.idle_threads >= state.ready.len() {
            workers.work.notify_one();
            return;
        }
        state.total_threads += 1;
        drop(state);
        let thread_context = Arc::clone(shared);
        let spawned = thread::Builder::new()
            .name("mysql".to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || run_worker(&thread_context));
        if let Err(error) = spawned {
            tracing::warn!(%error, "cannot start a worker thread; the connection waits for a free one");
            let mut state = workers.state.lock();
            state.total_threads -= 1;
            // Without any worker, the queued connections would never be served.
            let lost =
                if state.total_threads == 0 { std::mem::take(&mut state.ready) } else { VecDeque::new() };
            drop(state);
            drop(lost);
        }
    }

    /// Stops all workers once they have finished their current command. Returns false if the deadline passes
    /// first.
    pub(crate) fn stop(&self, deadline: Instant) -> bool {
        let mut state = self.state.lock();
        state.stopping = true;
        self.work.notify_all();
        let mut timed_out = false;
        while state.total_threads > 0 && !timed_out {
            (state, timed_out) = self.ended.wait_until(state, deadline);
        }
        state.total_threads == 0
    }

    pub(crate) fn count(&self) -> usize {
        self.state.lock().total_threads
    }

    fn next_ready_connection(&self) -> Option<Box<Connection>> {
        let mut state = self.state.lock();
        loop {
            if let Some(connection) = state.ready.pop_front() {
                return Some(connection);
            }
            if state.stopping {
                return None;
            }
            state.idle_threads += 1;
            let unused;
            (state, unused) = self.work.wait_for(state, IDLE_TIMEOUT);
            state.idle_threads -= 1;
            if unused && state.ready.is_empty() {
                return None;
            }
        }
    }
}

/// Decrements the thread count when a worker exits, even by a panic.
struct ThreadCountGuard<'a>(&'a WorkerPool);

impl Drop for ThreadCountGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.total_threads -= 1;
        self.0.ended.notify_all();
    }
}

fn run_worker(shared: &ServerContext) {
    let _guard = ThreadCountGuard(&shared.workers);
    let mut scratch = vec![0; READ_BYTES];
    while let Some(mut connection) = shared.workers.next_ready_connection() {
        match connection.serve(shared, &mut scratch) {
            Ok(ConnectionServeOutcome::Idle) => shared.park(connection),
            Ok(ConnectionServeOutcome::Closed) => {}
            Err(error) => {
                tracing::debug!(connection = connection.entry().id, %error, "client connection failed");
            }
        }
    }
}
