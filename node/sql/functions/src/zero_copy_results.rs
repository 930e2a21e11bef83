//! Passes large strings to SQLite without copying them.
//!
//! SQLite evaluates all arguments of a function before the call and keeps a copy of each. `CONCAT(@b, @b, …)`
//! would therefore allocate as much memory as its whole result before the function could reject that result
//! as too large. To prevent this, equal large strings share one buffer, and the total size of the large
//! strings that a statement holds at once is limited.
#![allow(unsafe_code)]
// Passing a buffer to SQLite without a copy requires its C API.

use std::cell::RefCell;
use std::ffi::c_void;
use std::sync::{Arc, Weak};

use libsqlite3_sys as ffi;
use node_error_codes::ER_CAPACITY_EXCEEDED;
use node_sql_catalog::session::memory_reservation;
use node_sql_types::error::{SqlError, SqlResult};

/// Strings shorter than this are copied instead of shared.
pub const MIN_SHARED_BYTES: usize = 1 << 20;
/// The maximum total size of the large strings that a statement may hold at once. The limit is raised if
/// necessary, so that `MIN_LIVE_STRINGS` strings of the longest length fit.
const MAX_LIVE_BYTES: usize = 1 << 30;
const MIN_LIVE_STRINGS: usize = 8;

/// A buffer that is shared with SQLite. It holds the address of its own `Arc`, then the string, then a NUL
/// byte. The address is needed because SQLite passes only the string's address to the destructor.
type SharedBuffer = Vec<u8>;
const HEADER_BYTES: usize = size_of::<usize>();

thread_local! {
    /// The buffers that this thread has passed to SQLite.
    static LIVE_BUFFERS: RefCell<Vec<Weak<SharedBuffer>>> = const { RefCell::new(Vec::new()) };
}

fn shared_buffer(string: &[u8]) -> SqlResult<Arc<SharedBuffer>> {
    LIVE_BUFFERS.with_borrow_mut(|all| {
        all.retain(|buffer| buffer.strong_count() > 0);
        let (mut held, mut longest) = (string.len(), string.len());
        for buffer in all.iter().filter_map(Weak::upgrade) {
            if buffer[HEADER_BYTES..buffer.len() - 1] == *string {
                return Ok(buffer);
            }
            (held, longest) = (held + buffer.len(), longest.max(buffer.len()));
        }
        let limit = MAX_LIVE_BYTES.max(longest.saturating_mul(MIN_LIVE_STRINGS));
        if held > limit {
            let text = format!(
                "Memory capacity of {limit} bytes for the large values of one statement exceeded. Use fewer or smaller values"
            );
            return Err(SqlError::new(ER_CAPACITY_EXCEEDED, text));
        }
        // Divide by four, because `reserve_memory` reserves space for four copies of a value.
        memory_reservation::reserve_memory(held / 4)?;
        let buffer = Arc::new_cyclic(|own: &Weak<SharedBuffer>| {
            [&own.as_ptr().expose_provenance().to_ne_bytes(), string, &[0]].concat()
        });
        all.push(Arc::downgrade(&buffer));
        Ok(buffer)
    })
}

/// Sets a large string as the result of a function or column, as text or as a BLOB.
///
/// # Errors
///
/// Error 3170 if the statement holds too many large strings.
///
/// # Safety
///
/// `context` must belong to a SQLite call that is in progress.
pub unsafe fn set_large_result(
    context: *mut ffi::sqlite3_context,
    string: &[u8],
    text: bool,
) -> SqlResult<()> {
    let buffer = shared_buffer(string)?;
    let (start, length) = (buffer.as_ptr().wrapping_add(HEADER_BYTES), string.len() as u64);
    // SQLite owns this reference until it calls `release`.
    let _ = Arc::into_raw(buffer);
    // SAFETY: the buffer lives until `release`, which SQLite calls exactly once, even on failure, and SQLite
    // never writes to it. The trailing NUL saves SQLite from copying a text to add one.
    unsafe {
        if text {
            ffi::sqlite3_result_text64(
                context,
                start.cast(),
                length,
                Some(release),
                ffi::SQLITE_UTF8_ZT as u8,
            );
        } else {
            ffi::sqlite3_result_blob64(context, start.cast(), length, Some(release));
        }
    }
    Ok(())
}

/// # Safety
///
/// `string` is a pointer that [`set_large_result`] has given to SQLite, and SQLite no longer uses it.
unsafe extern "C" fn release(string: *mut c_void) {
    // SAFETY: the header before the string holds the address that `Arc::into_raw` has returned.
    unsafe {
        let address = string.byte_sub(HEADER_BYTES).cast::<usize>().read_unaligned();
        drop(Arc::from_raw(std::ptr::with_exposed_provenance::<SharedBuffer>(address)));
    }
}
