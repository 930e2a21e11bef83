//! Returns freed memory to the operating system from a dedicated thread.
//!
//! By default, mimalloc does this on whichever thread allocates a second later. After a 1 GiB transaction
//! that takes a third of a second of CPU time. With the CPU oversubscribed ten times, it can stall the
//! heartbeat thread long enough to lose the writer's lease.

use std::ffi::c_long;
use std::time::Duration;

use libmimalloc_sys::{mi_collect, mi_option_purge_delay, mi_option_set};

/// A value for mimalloc's purge delay that is so long that other threads effectively never return memory to
/// the operating system.
const DISABLED_PURGE_DELAY_MS: c_long = 24 * 3_600_000;
/// Under a small memory limit, memory that one part of the process frees is soon needed by another. The interval
/// between purges therefore grows with the limit, by a millisecond for this many bytes.
const BUDGET_BYTES_PER_MS: usize = 10 << 20;
const PURGE_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// An import needs the same memory again after each flush, and would otherwise spend a tenth of its time on page faults.
const PURGE_INTERVAL_MAX: Duration = Duration::from_secs(5);

/// Starts the thread that returns freed memory to the operating system.
#[allow(unsafe_code)]
pub(crate) fn start_purge_thread() {
    let milliseconds = node_storage::memory::row_memory_budget() / BUDGET_BYTES_PER_MS;
    let interval = Duration::from_millis(milliseconds as u64).clamp(PURGE_INTERVAL_MIN, PURGE_INTERVAL_MAX);
    let thread = std::thread::Builder::new().name("memory".to_owned()).spawn(move || {
        // SAFETY: this only stores an integer option, which the allocator may read at any time.
        unsafe { mi_option_set(mi_option_purge_delay, DISABLED_PURGE_DELAY_MS) };
        loop {
            std::thread::park_timeout(interval);
            // SAFETY: `mi_collect` may be called from any thread at any time.
            unsafe { mi_collect(true) };
        }
    });
    // If the thread cannot be spawned, the allocator keeps its default behaviour.
    drop(thread);
}
