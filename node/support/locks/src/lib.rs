//! Locks for CPU-oversubscribed hosts: the standard library's locks without poisoning, and with fair
//! yielding.
//!
//! A thread that finds a lock taken sleeps until it is free. `parking_lot` first yields the CPU about seven
//! times, and with ten runnable threads per core each yield takes tens of milliseconds. One contended lock
//! can then delay a writer's heartbeats by a third of a second.
//!
//! The standard library's locks are unfair: a thread that unlocks and immediately relocks nearly always wins.
//! [`Mutex::yield_to_waiters`] and [`RwLock::yield_to_waiters`] let a waiter go first. A waiter holds
//! `turnstile`, which the yielding thread must acquire.

#![allow(missing_docs, reason = "comments say what names and types do not")]

pub mod memory_budget;
mod oneshot;
pub mod runtime;

use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{self, PoisonError, TryLockError};
use std::time::{Duration, Instant};

pub use std::sync::{RwLockReadGuard, RwLockWriteGuard};

pub use oneshot::Oneshot;

/// How often a simulated thread retries a mutex whose holder is parked.
const SIMULATED_RETRY_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Debug)]
#[must_use]
pub struct MutexGuard<'a, T> {
    mutex: &'a Mutex<T>,
    guard: sync::MutexGuard<'a, T>,
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.guard
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.guard
    }
}

/// A [`std::sync::Mutex`] that a panic does not poison.
#[derive(Debug, Default)]
pub struct Mutex<T> {
    turnstile: sync::Mutex<()>,
    value: sync::Mutex<T>,
}

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Mutex<T> {
        Mutex { turnstile: sync::Mutex::new(()), value: sync::Mutex::new(value) }
    }
    pub fn lock(&self) -> MutexGuard<'_, T> {
        loop {
            match self.value.try_lock() {
                Ok(guard) => return MutexGuard { mutex: self, guard },
                Err(TryLockError::Poisoned(error)) => {
                    return MutexGuard { mutex: self, guard: error.into_inner() };
                }
                Err(TryLockError::WouldBlock) if runtime::scheduler().is_none() => return self.lock_fair(),
                Err(TryLockError::WouldBlock) => runtime::park_timeout(SIMULATED_RETRY_INTERVAL),
            }
        }
    }
    /// Releases the lock, lets a waiting thread acquire it, and locks it again.
    pub fn yield_to_waiters<'a>(&'a self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        drop(guard);
        self.lock_fair()
    }
    fn lock_fair(&self) -> MutexGuard<'_, T> {
        let _turnstile = ignore_poison(self.turnstile.lock());
        MutexGuard { mutex: self, guard: ignore_poison(self.value.lock()) }
    }
}

/// A [`std::sync::RwLock`] that a panic does not poison.
#[derive(Debug, Default)]
pub struct RwLock<T> {
    turnstile: sync::Mutex<()>,
    value: sync::RwLock<T>,
}

impl<T> RwLock<T> {
    pub const fn new(value: T) -> RwLock<T> {
        RwLock { turnstile: sync::Mutex::new(()), value: sync::RwLock::new(value) }
    }
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        match self.value.try_read() {
            Ok(guard) => guard,
            Err(TryLockError::Poisoned(error)) => error.into_inner(),
            Err(TryLockError::WouldBlock) => {
                let _turnstile = ignore_poison(self.turnstile.lock());
                ignore_poison(self.value.read())
            }
        }
    }
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        match self.value.try_write() {
            Ok(guard) => guard,
            Err(TryLockError::Poisoned(error)) => error.into_inner(),
            Err(TryLockError::WouldBlock) => self.write_fair(),
        }
    }
    /// Releases the write lock, lets a waiting thread acquire it, and locks it again.
    pub fn yield_to_waiters<'a>(&'a self, guard: RwLockWriteGuard<'a, T>) -> RwLockWriteGuard<'a, T> {
        drop(guard);
        self.write_fair()
    }
    fn write_fair(&self) -> RwLockWriteGuard<'_, T> {
        let _turnstile = ignore_poison(self.turnstile.lock());
        ignore_poison(self.value.write())
    }
}

/// A [`std::sync::Condvar`] that skips the system call when notifying with no waiters. The awaited condition
/// must only change while the associated [`Mutex`] is held.
#[derive(Debug, Default)]
pub struct Condvar {
    condvar: sync::Condvar,
    /// Number of waiters. It changes with the mutex held, so a thread that later changes the condition sees
    /// it.
    waiting: AtomicUsize,
}

impl Condvar {
    pub const fn new() -> Condvar {
        Condvar { condvar: sync::Condvar::new(), waiting: AtomicUsize::new(0) }
    }
    pub fn notify_one(&self) {
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.notify(sync::Condvar::notify_one);
        }
    }
    pub fn notify_all(&self) {
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.notify(sync::Condvar::notify_all);
        }
    }
    fn notify(&self, native: fn(&sync::Condvar)) {
        match runtime::scheduler() {
            Some(scheduler) => scheduler.notify(std::ptr::from_ref(self).addr()),
            None => native(&self.condvar),
        }
    }
    #[cfg(test)]
    fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::SeqCst) > 0
    }
    /// Waits for a notification. Spurious wakeups are possible.
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.wait_with_timeout(guard, None).0
    }
    /// Waits for a notification for at most `time`. Also returns whether the wait timed out.
    pub fn wait_for<'a, T>(&self, guard: MutexGuard<'a, T>, time: Duration) -> (MutexGuard<'a, T>, bool) {
        self.wait_with_timeout(guard, Some(time))
    }
    fn wait_with_timeout<'a, T>(
        &self,
        MutexGuard { mutex, guard }: MutexGuard<'a, T>,
        timeout: Option<Duration>,
    ) -> (MutexGuard<'a, T>, bool) {
        self.waiting.fetch_add(1, Ordering::SeqCst);
        let (guard, has_expired) = match (runtime::scheduler(), timeout) {
            (None, None) => (ignore_poison(self.condvar.wait(guard)), false),
            (None, Some(timeout)) => {
                let (guard, result) = ignore_poison(self.condvar.wait_timeout(guard, timeout));
                (guard, result.timed_out())
            }
            (Some(scheduler), _) => {
                let began = scheduler.now();
                drop(guard);
                scheduler.park(timeout, Some(std::ptr::from_ref(self).addr()));
                (mutex.lock().guard, timeout.is_some_and(|timeout| runtime::elapsed(began) >= timeout))
            }
        };
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        (MutexGuard { mutex, guard }, has_expired)
    }
    /// Waits for a notification until the deadline `time`. Also returns whether the wait timed out.
    pub fn wait_until<'a, T>(&self, guard: MutexGuard<'a, T>, time: Instant) -> (MutexGuard<'a, T>, bool) {
        self.wait_for(guard, time.saturating_duration_since(runtime::now()))
    }
}

fn ignore_poison<G>(result: Result<G, PoisonError<G>>) -> G {
    result.unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[test]
    fn yielding_thread_requeues_behind_waiters() {
        let (lock, done) = (Mutex::new(0), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let mut guard = lock.lock();
            let other = scope.spawn(|| {
                for _ in 0..100 {
                    *lock.lock() += 1;
                }
                done.store(true, Ordering::SeqCst);
            });
            while !done.load(Ordering::SeqCst) {
                guard = lock.yield_to_waiters(guard);
            }
            assert_eq!(*guard, 100);
            other.join().expect("it only counts");
        });
    }

    #[test]
    fn panic_does_not_poison_locks() {
        let (mutex, shared) = (Mutex::new(1), RwLock::new(2));
        let thread = std::thread::scope(|scope| {
            let panics = || {
                let _guards = (mutex.lock(), shared.write());
                panic!("on purpose");
            };
            scope.spawn(panics).join()
        });
        assert!(thread.is_err());
        assert_eq!((*mutex.lock(), *shared.read()), (1, 2));
        assert_eq!(*shared.yield_to_waiters(shared.write()), 2);
    }

    #[test]
    fn wait_ends_on_notification_or_timeout() {
        let (lock, told) = (Mutex::new(false), Condvar::new());
        let (guard, timed_out) = told.wait_until(lock.lock(), Instant::now());
        assert!(timed_out && !*guard);
        drop(guard);
        std::thread::scope(|scope| {
            let mut guard = lock.lock();
            scope.spawn(|| {
                *lock.lock() = true;
                told.notify_all();
            });
            while !*guard {
                guard = told.wait(guard);
            }
        });
    }
}
