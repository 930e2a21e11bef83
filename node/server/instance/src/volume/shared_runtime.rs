//! Decides which thread runs the volume's tasks (`docs/rfcs/0035-commit-path.md`).
//!
//! Normally the `volume` thread does, and waits for their sockets. A commit then wakes it twice, and it wakes the
//! session. While one session commits often and alone, that session runs the tasks itself until its commit is decided. The
//! `volume` thread must not wait for the sockets meanwhile, so it only *polls* them at short intervals.
//!
//! Invariant: at least once in each [`POLL_INTERVAL`], the `volume` thread runs the tasks or a session is running them.
//! The fields here decide only who does, so a race between their updates costs at most that time.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, Runtime};
use tokio::sync::Notify;
use tokio::task::{JoinHandle, yield_now};

const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Events that are further apart than this cost less than the polls between them would.
const EVENT_GAP_MAX: Duration = Duration::from_millis(6);
/// Polling starts after this many events in a row, so that a pause of concurrent sessions does not start it.
const EVENTS_MIN: usize = 8;

pub(super) struct SharedRuntime {
    /// The `volume` thread owns the runtime, because one cannot be dropped in asynchronous code.
    runtime: Weak<Runtime>,
    thread: OnceLock<Thread>,
    /// Asks the thread to stop waiting for the sockets.
    polling_requested: Notify,
    is_polling: AtomicBool,
    started: Instant,
    /// The number of recent events that polling would have suited, and the last one's time in microseconds since `started`.
    events: AtomicUsize,
    last_event_us: AtomicU64,
    open_commits: AtomicUsize,
}

/// A commit for which a session is waiting.
pub(super) struct OpenCommit<'a> {
    count: &'a AtomicUsize,
    runtime: Option<Arc<Runtime>>,
}

impl OpenCommit<'_> {
    /// Returns the runtime if the session should run it.
    pub(super) fn runtime(&self) -> Option<&Runtime> {
        self.runtime.as_deref()
    }
}

impl Drop for OpenCommit<'_> {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Relaxed);
    }
}

impl SharedRuntime {
    pub(super) fn new(runtime: &Arc<Runtime>) -> Self {
        Self {
            runtime: Arc::downgrade(runtime),
            thread: OnceLock::new(),
            polling_requested: Notify::new(),
            is_polling: AtomicBool::new(false),
            started: Instant::now(),
            events: AtomicUsize::new(0),
            last_event_us: AtomicU64::new(0),
            open_commits: AtomicUsize::new(0),
        }
    }

    /// The work of the `volume` thread. Returns when `driver` has ended.
    pub(super) fn run(&self, runtime: &Runtime, mut driver: JoinHandle<()>) {
        self.thread.get_or_init(thread::current);
        while !driver.is_finished() {
            runtime.block_on(async {
                tokio::select! {
                    _ = &mut driver => {}
                    () = self.polling_requested.notified() => {}
                }
            });
            self.is_polling.store(true, Relaxed);
            while self.is_busy() && !driver.is_finished() {
                thread::park_timeout(POLL_INTERVAL);
                // The first yield collects the events of the sockets and timers, and the second runs their tasks. If a session
                // is running them, both yields return at once.
                runtime.block_on(async {
                    yield_now().await;
                    yield_now().await;
                });
            }
            self.is_polling.store(false, Relaxed);
        }
    }

    /// `may_run_tasks` is false for a commit that must be left to the `volume` thread.
    pub(super) fn begin_commit(&self, may_run_tasks: bool) -> OpenCommit<'_> {
        let is_alone = self.open_commits.fetch_add(1, Relaxed) == 0;
        // A thread inside another runtime cannot run this one.
        let is_eligible = is_alone && may_run_tasks && Handle::try_current().is_err();
        if !is_eligible {
            self.events.store(0, Relaxed);
        }
        let runtime = (is_eligible && self.poll_if_busy()).then(|| self.runtime.upgrade()).flatten();
        OpenCommit { count: &self.open_commits, runtime }
    }

    /// Counts an event that does not need the thread at once. Returns true, and lets the thread poll, if there are many.
    pub(super) fn poll_if_busy(&self) -> bool {
        let now = self.now_us();
        if now.saturating_sub(self.last_event_us.swap(now, Relaxed)) > EVENT_GAP_MAX.as_micros() as u64 {
            self.events.store(0, Relaxed);
        }
        let is_busy = self.events.fetch_add(1, Relaxed) + 1 >= EVENTS_MIN;
        if is_busy && !self.is_polling.load(Relaxed) {
            self.polling_requested.notify_one();
        }
        is_busy
    }

    /// Ends the polling, because a session waits for the thread.
    pub(super) fn wake_thread(&self) {
        if self.events.load(Relaxed) >= EVENTS_MIN {
            self.events.store(0, Relaxed);
        }
        if self.is_polling.load(Relaxed) {
            self.thread.get().iter().for_each(|thread| thread.unpark());
        }
    }

    fn is_busy(&self) -> bool {
        let idle_us = self.now_us().saturating_sub(self.last_event_us.load(Relaxed));
        self.events.load(Relaxed) >= EVENTS_MIN && idle_us <= EVENT_GAP_MAX.as_micros() as u64
    }

    fn now_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }
}
