//! The clock, threads and random numbers of the code that also runs in the simulation.
//!
//! They come from the operating system, unless the calling thread has installed a [`Scheduler`]. The simulation does
//! that to run blocking code on coroutines, in simulated time (`docs/rfcs/0003-simulation.md`).

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};
use std::{io, thread};

/// Runs the threads of a simulated process, one at a time. A thread runs until it parks.
pub trait Scheduler {
    fn now(&self) -> Instant;
    fn system_time(&self) -> SystemTime;
    fn random_u64(&self) -> u64;
    fn spawn(&self, work: Box<dyn FnOnce()>);
    fn current_thread(&self) -> u64;
    /// Suspends the current thread until it is unparked, the timeout expires, or `condition` is notified.
    fn park(&self, timeout: Option<Duration>, condition: Option<usize>);
    fn unpark(&self, thread: u64);
    /// Unparks the threads that wait for the condition variable at this address.
    fn notify(&self, condition: usize);
}

thread_local! {
    static SCHEDULER: RefCell<Option<Rc<dyn Scheduler>>> = const { RefCell::new(None) };
}

/// Restores the previous scheduler when it is dropped.
pub struct SchedulerGuard(Option<Rc<dyn Scheduler>>);

impl Drop for SchedulerGuard {
    fn drop(&mut self) {
        SCHEDULER.set(self.0.take());
    }
}

#[must_use]
pub fn install(scheduler: Rc<dyn Scheduler>) -> SchedulerGuard {
    SchedulerGuard(SCHEDULER.replace(Some(scheduler)))
}

pub(crate) fn scheduler() -> Option<Rc<dyn Scheduler>> {
    // The destructors of other thread-local values may use locks after this one is gone.
    SCHEDULER.try_with(|scheduler| scheduler.borrow().clone()).ok()?
}

pub fn now() -> Instant {
    scheduler().map_or_else(Instant::now, |scheduler| scheduler.now())
}

pub fn elapsed(since: Instant) -> Duration {
    now().saturating_duration_since(since)
}

pub fn system_time() -> SystemTime {
    scheduler().map_or_else(SystemTime::now, |scheduler| scheduler.system_time())
}

/// Returns a number for a unique ID. It is not suitable for a secret.
pub fn random_u64() -> u64 {
    scheduler().map_or_else(|| RandomState::new().hash_one(0), |scheduler| scheduler.random_u64())
}

/// Starts a detached thread.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    match scheduler() {
        Some(scheduler) => scheduler.spawn(Box::new(work)),
        None => drop(thread::Builder::new().name(name.to_owned()).spawn(work)?),
    }
    Ok(())
}

pub fn park_timeout(timeout: Duration) {
    match scheduler() {
        Some(scheduler) => scheduler.park(Some(timeout), None),
        None => thread::park_timeout(timeout),
    }
}

/// A handle with which a thread can be unparked.
#[derive(Clone, Debug)]
pub enum Thread {
    Native(thread::Thread),
    Simulated(u64),
}

impl Thread {
    pub fn current() -> Thread {
        scheduler()
            .map_or_else(|| Thread::Native(thread::current()), |it| Thread::Simulated(it.current_thread()))
    }

    pub fn unpark(&self) {
        match self {
            Thread::Native(thread) => thread.unpark(),
            Thread::Simulated(id) => scheduler().expect("a simulated thread has a scheduler").unpark(*id),
        }
    }
}
