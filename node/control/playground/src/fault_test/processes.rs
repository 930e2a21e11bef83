//! Notices Ctrl-C, and ends the processes that the test has started, including daemons.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;
use std::{fs, io};

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid};
use tokio::signal::unix::{SignalKind, signal};

use super::TestError;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Processes {
    /// Disconnected by a signal.
    interruption: Receiver<()>,
    /// The children that a shell had started before it executed this program.
    inherited: BTreeSet<u32>,
}

impl Processes {
    pub(super) fn new() -> io::Result<Self> {
        // Orphaned descendants become children of this process.
        set_child_subreaper(Some(getpid()))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let listen = |kind| runtime.block_on(async { signal(kind) });
        let (mut interrupt, mut terminate, mut hangup) = (
            listen(SignalKind::interrupt())?,
            listen(SignalKind::terminate())?,
            listen(SignalKind::hangup())?,
        );
        let (sender, interruption) = channel();
        std::thread::Builder::new().name("signals".into()).spawn(move || {
            runtime.block_on(async {
                tokio::select! { _ = interrupt.recv() => {} _ = terminate.recv() => {} _ = hangup.recv() => {} }
            });
            drop(sender);
        })?;
        Ok(Self { interruption, inherited: children() })
    }

    /// Calls `poll` until it returns a value or the test is interrupted.
    pub(super) fn wait_for<T>(
        &self,
        mut poll: impl FnMut() -> Result<Option<T>, TestError>,
    ) -> Result<T, TestError> {
        while self.interruption.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if let Some(value) = poll()? {
                return Ok(value);
            }
        }
        Err(TestError::Interrupted)
    }

    /// Runs a blocking call on another thread, so that it does not delay an interruption.
    pub(super) fn interruptible<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, TestError> {
        let thread = std::thread::Builder::new().spawn(work)?;
        self.wait_for(|| Ok(thread.is_finished().then_some(())))?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    }

    /// Kills and reaps all descendants, except one child and its own.
    pub(super) fn kill_all_except(&self, spared: Option<u32>) {
        loop {
            let started =
                children().into_iter().filter(|id| !self.inherited.contains(id) && Some(*id) != spared);
            let pids = started.filter_map(|id| Pid::from_raw(id.try_into().ok()?));
            let killed: Vec<Pid> = pids.filter(|pid| kill_process(*pid, Signal::KILL).is_ok()).collect();
            if killed.is_empty() {
                return;
            }
            for pid in killed {
                // After a failure, the next round finds the process again.
                let _ = waitpid(Some(pid), WaitOptions::empty());
            }
        }
    }
}

fn children() -> BTreeSet<u32> {
    let as_child = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        let stat = fs::read(entry.path().join("stat")).ok()?;
        let parent: u32 =
            String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?;
        (parent == std::process::id()).then_some(id)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(as_child).collect()
}
