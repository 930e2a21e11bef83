//! Memory reservations for large values, which keep a process within its container's limit.
//!
//! A statement keeps several copies of a multi-megabyte value: in the packet, as text, in SQLite and in the
//! row. A few such statements can get a small pod OOM-killed. Code that receives or creates a large value
//! therefore reserves memory first, waits briefly for other reservations to end, and fails if there is not
//! enough. Cached rows are evicted to free memory; open transactions are not.

use std::cell::{Cell, RefCell};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::{Condvar, Mutex};

/// Values smaller than this need no memory reservation.
pub const LARGE_VALUE_BYTES: usize = 1 << 20;
/// Copies of a value that exist at once: where it was created or read, in SQLite, as a result, and in the
/// response. With a factor of two or three, values of 8 to 60 MB get a 256 MiB instance OOM-killed.
const VALUE_COPIES: usize = 4;
/// Copies of a statement's packet that exist at once: as received, reassembled, and as text.
const PACKET_COPIES: usize = 3;
/// Reservations are rounded up to this step, so that a growing value rarely has to extend its reservation.
const RESERVATION_STEP_BYTES: usize = 4 << 20;
/// Memory for optional data is reserved only while all reservations together stay within the memory limit
/// divided by this number.
const OPTIONAL_SHARE_DIVISOR: usize = 4;
const RESERVE_TIMEOUT: Duration = Duration::from_secs(5);

/// A callback that frees cache memory to make space for the given number of bytes, and returns the current
/// memory limit for large values.
type MemoryLimitFn = Box<dyn Fn(usize) -> usize + Send + Sync>;

static MEMORY_LIMIT: OnceLock<MemoryLimitFn> = OnceLock::new();
static RESERVED: ReservedTotal =
    ReservedTotal { bytes: AtomicUsize::new(0), guard: Mutex::new(()), released: Condvar::new() };

struct ReservedTotal {
    /// Total reserved bytes. It is modified only while `guard` is locked.
    bytes: AtomicUsize,
    guard: Mutex<()>,
    released: Condvar,
}

/// Installs the callback that frees memory and returns the limit. Without one, reservations are unlimited.
pub fn set_memory_limit(limit: impl Fn(usize) -> usize + Send + Sync + 'static) {
    // A process runs only one instance, so later calls are ignored.
    let _ = MEMORY_LIMIT.set(Box::new(limit));
}

/// Returns the total size of all reservations.
pub fn reserved_bytes() -> usize {
    RESERVED.bytes.load(Ordering::Relaxed)
}

fn round_up_to_step(bytes: usize) -> usize {
    bytes.div_ceil(RESERVATION_STEP_BYTES).saturating_mul(RESERVATION_STEP_BYTES)
}

/// A memory reservation that is released on drop.
#[derive(Debug, Default)]
pub struct MemoryReservation(usize);

impl MemoryReservation {
    /// Reserves memory for handling a packet of `bytes` bytes. Returns false if there is not enough.
    #[must_use]
    pub fn reserve_for_packet(&mut self, bytes: usize) -> bool {
        bytes < LARGE_VALUE_BYTES || self.ensure_at_least(bytes.saturating_mul(PACKET_COPIES))
    }
    /// Grows or shrinks the reservation to cover `bytes` bytes of data that the caller keeps. Returns false
    /// if there is not enough memory.
    #[must_use]
    pub fn resize(&mut self, bytes: usize) -> bool {
        let needed = if bytes < LARGE_VALUE_BYTES { 0 } else { round_up_to_step(bytes) };
        if needed < self.0 {
            self.shrink_to(needed);
        }
        self.ensure_at_least(needed)
    }
    /// Reserves `bytes` for optional data, without waiting. It succeeds only if all reservations together
    /// stay a small share of the limit.
    #[must_use]
    pub fn try_reserve_optional(&mut self, bytes: usize) -> bool {
        let (Some(limit), needed) = (MEMORY_LIMIT.get(), round_up_to_step(bytes)) else { return true };
        if needed <= self.0 {
            return true;
        }
        let _guard = RESERVED.guard.lock();
        let all = reserved_bytes() + needed - self.0;
        if all > limit(0) / OPTIONAL_SHARE_DIVISOR || all > limit(all) {
            return false;
        }
        RESERVED.bytes.store(all, Ordering::Relaxed);
        self.0 = needed;
        true
    }
    pub fn is_empty(&self) -> bool {
        self.0 == 0
    }
    pub fn release(&mut self) {
        if self.0 > 0 {
            self.shrink_to(0);
        }
    }
    fn shrink_to(&mut self, bytes: usize) {
        let _guard = RESERVED.guard.lock();
        RESERVED.bytes.fetch_sub(std::mem::replace(&mut self.0, bytes) - bytes, Ordering::Relaxed);
        RESERVED.released.notify_all();
    }
    fn ensure_at_least(&mut self, bytes: usize) -> bool {
        match MEMORY_LIMIT.get() {
            Some(limit) if bytes > self.0 => self.grow(round_up_to_step(bytes), limit),
            _ => true,
        }
    }
    fn grow(&mut self, bytes: usize, limit: &MemoryLimitFn) -> bool {
        let (more, until) = (bytes - self.0, Instant::now() + RESERVE_TIMEOUT);
        let mut guard = RESERVED.guard.lock();
        loop {
            let others = reserved_bytes();
            let all = others.saturating_add(more);
            if all <= limit(all) {
                RESERVED.bytes.store(all, Ordering::Relaxed);
                self.0 = bytes;
                return true;
            }
            // If this is the only reservation, waiting cannot free anything.
            if others == self.0 || Instant::now() >= until {
                return false;
            }
            guard = RESERVED.released.wait_until(guard, until).0;
        }
    }
}

/// A clone starts with an empty reservation.
impl Clone for MemoryReservation {
    fn clone(&self) -> MemoryReservation {
        MemoryReservation::default()
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.release();
    }
}

thread_local! {
    /// The reservation of the statement that this thread is executing.
    static STATEMENT: RefCell<MemoryReservation> = const { RefCell::new(MemoryReservation(0)) };
    /// Bytes reserved for the current statement's network packet. Most of that memory is free again by the
    /// time the statement creates its values.
    static PACKET: Cell<usize> = const { Cell::new(0) };
}

/// Starts a statement on this thread. `packet` is the reservation for its packet.
pub fn begin_statement(packet: &MemoryReservation) {
    PACKET.set(packet.0);
}

/// Reserves memory for a value of `bytes` bytes until this thread's statement ends. Returns false if there is
/// not enough.
#[must_use]
pub fn reserve_for_value(bytes: usize) -> bool {
    let needed = || bytes.saturating_mul(VALUE_COPIES).saturating_sub(PACKET.get());
    bytes < LARGE_VALUE_BYTES
        || STATEMENT.with_borrow_mut(|reservation| reservation.ensure_at_least(needed()))
}

/// Releases the reservation of this thread's statement.
pub fn end_statement() {
    STATEMENT.with_borrow_mut(MemoryReservation::release);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservations_share_the_limit_wait_and_time_out() {
        const ALL: usize = 100 << 20;
        set_memory_limit(|_| ALL);
        assert!(reserve_for_value(LARGE_VALUE_BYTES - 1) && reserved_bytes() == 0, "small ones need nothing");
        assert!(!reserve_for_value(ALL), "four times as much is not there");
        assert!(reserve_for_value(10 << 20) && reserve_for_value(5 << 20));
        assert_eq!(reserved_bytes(), 40 << 20, "a statement holds what its largest value needs");
        end_statement();
        let mut packet = MemoryReservation::default();
        assert!(packet.reserve_for_packet(16 << 20));
        begin_statement(&packet);
        assert!(
            reserve_for_value(12 << 20) && reserved_bytes() == 48 << 20,
            "its packet's memory is free again"
        );
        assert!(reserve_for_value(20 << 20) && reserved_bytes() == 80 << 20);
        drop(packet);
        let waited = std::thread::scope(|scope| {
            let other = scope.spawn(|| {
                let begin = Instant::now();
                assert!(reserve_for_value(20 << 20));
                end_statement();
                begin.elapsed()
            });
            while !RESERVED.released.has_waiters() {
                std::thread::yield_now();
            }
            end_statement();
            other.join().expect("there is memory then")
        });
        assert!(waited < RESERVE_TIMEOUT);
        let mut resize = MemoryReservation::default();
        assert!(resize.resize(50 << 20) && reserved_bytes() == 52 << 20);
        assert!(resize.resize(9 << 20) && reserved_bytes() == 12 << 20);
        drop(resize);
        assert_eq!(reserved_bytes(), 0);
        let mut try_reserve_optional = MemoryReservation::default();
        assert!(
            try_reserve_optional.try_reserve_optional(23 << 20)
                && !try_reserve_optional.try_reserve_optional(25 << 20),
            "a quarter of what there is, in steps"
        );
        assert_eq!(reserved_bytes(), 24 << 20);
    }
}
