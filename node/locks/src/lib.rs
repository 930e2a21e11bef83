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

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{self, PoisonError, TryLockError};
use std::time::{Duration, Instant};

pub use std::sync::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};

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
        match self.value.try_lock() {
            Ok(guard) => guard,
            Err(TryLockError::Poisoned(error)) => error.into_inner(),
            Err(TryLockError::WouldBlock) => self.lock_fair(),
        }
    }
    /// Releases the lock, lets a waiting thread acquire it, and locks it again.
    pub fn yield_to_waiters<'a>(&'a self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        drop(guard);
        self.lock_fair()
    }
    fn lock_fair(&self) -> MutexGuard<'_, T> {
        let _turnstile = ignore_poison(self.turnstile.lock());
        ignore_poison(self.value.lock())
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
            self.condvar.notify_one();
        }
    }
    pub fn notify_all(&self) {
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.condvar.notify_all();
        }
    }
    #[cfg(test)]
    fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::SeqCst) > 0
    }
    /// Waits for a notification. Spurious wakeups are possible.
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.waiting.fetch_add(1, Ordering::SeqCst);
        let guard = ignore_poison(self.condvar.wait(guard));
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        guard
    }
    /// Waits for a notification for at most `time`. Also returns whether the wait timed out.
    pub fn wait_for<'a, T>(&self, guard: MutexGuard<'a, T>, time: Duration) -> (MutexGuard<'a, T>, bool) {
        self.waiting.fetch_add(1, Ordering::SeqCst);
        let (guard, result) = ignore_poison(self.condvar.wait_timeout(guard, time));
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        (guard, result.timed_out())
    }
    /// Waits for a notification until the deadline `time`. Also returns whether the wait timed out.
    pub fn wait_until<'a, T>(&self, guard: MutexGuard<'a, T>, time: Instant) -> (MutexGuard<'a, T>, bool) {
        self.wait_for(guard, time.saturating_duration_since(Instant::now()))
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
