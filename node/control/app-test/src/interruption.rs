//! Notices Ctrl-C, so that a test can end its faults and processes before it exits.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use node_locks::{Condvar, Mutex};
use tokio::signal::unix::{SignalKind, signal};

use crate::TestError;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Default)]
pub struct Interruption(Arc<(Mutex<bool>, Condvar)>);

pub(crate) struct InterruptionGuard<'a>(&'a Interruption);

impl Drop for InterruptionGuard<'_> {
    fn drop(&mut self) {
        self.0.set();
    }
}

impl Interruption {
    pub fn listen() -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let listen = |kind| runtime.block_on(async { signal(kind) });
        let (mut interrupt, mut terminate, mut hangup) = (
            listen(SignalKind::interrupt())?,
            listen(SignalKind::terminate())?,
            listen(SignalKind::hangup())?,
        );
        let interruption = Self::default();
        let notified = interruption.clone();
        std::thread::Builder::new().name("signals".into()).spawn(move || {
            runtime.block_on(async {
                tokio::select! { _ = interrupt.recv() => {} _ = terminate.recv() => {} _ = hangup.recv() => {} }
            });
            notified.set();
        })?;
        Ok(interruption)
    }

    pub fn set(&self) {
        *self.0.0.lock() = true;
        self.0.1.notify_all();
    }

    /// Ends the threads that watch it even after a panic, because their scope waits for them.
    pub(crate) fn set_on_drop(&self) -> InterruptionGuard<'_> {
        InterruptionGuard(self)
    }

    pub(crate) fn check(&self) -> Result<(), TestError> {
        if *self.0.0.lock() { Err(TestError::Interrupted) } else { Ok(()) }
    }

    /// Waits for this long, unless there is an interruption.
    pub(crate) fn pause(&self, time: Duration) -> Result<(), TestError> {
        let is_set = self.0.0.lock();
        if !*is_set {
            drop(self.0.1.wait_for(is_set, time));
        } else {
            drop(is_set);
        }
        self.check()
    }

    /// Calls `poll` until it returns a value or the test is interrupted.
    pub fn wait_for<T>(
        &self,
        mut poll: impl FnMut() -> Result<Option<T>, TestError>,
    ) -> Result<T, TestError> {
        loop {
            self.check()?;
            if let Some(value) = poll()? {
                return Ok(value);
            }
            self.pause(POLL_INTERVAL)?;
        }
    }

    /// Runs a blocking call on another thread, so that it does not delay an interruption.
    pub fn interruptible<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, TestError> {
        let (sender, has_ended) = mpsc::channel::<()>();
        let thread = std::thread::Builder::new().spawn(move || {
            // The channel closes when the work returns or panics.
            let _sender = sender;
            work()
        })?;
        while has_ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            self.check()?;
        }
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    }
}
