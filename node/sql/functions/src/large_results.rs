//! Hands large strings to SQLite.
//!
//! SQLite evaluates all arguments before it calls a function, and keeps a copy of each. `CONCAT(@b, @b, …)` would take the
//! memory for its result before it could refuse it. So equal large strings share one buffer, and all those that a statement
//! holds at one time have a limit.
#![allow(unsafe_code)]
// SQLite takes a buffer that it does not copy only through its C interface.

use std::cell::RefCell;
use std::ffi::c_void;
use std::sync::{Arc, Weak};

use libsqlite3_sys as ffi;
use node_sql_catalog::large;
use node_sql_types::error::{SqlError, SqlResult};

/// Shorter strings are copied.
pub const SHARED_BYTES_MIN: usize = 1 << 20;
/// What a statement may hold at one time, unless its strings are so large that `STRINGS_MIN` of them take more.
const HELD_BYTES_MAX: usize = 1 << 30;
const STRINGS_MIN: usize = 8;

/// The address of its own `Arc` (SQLite gives a destructor only the address of the string), the string, and a NUL.
type Buffer = Vec<u8>;
const HEADER_BYTES: usize = size_of::<usize>();

thread_local! {
    /// The buffers that this thread has handed to SQLite.
    static HANDED_OUT: RefCell<Vec<Weak<Buffer>>> = const { RefCell::new(Vec::new()) };
}

fn buffer_of(string: &[u8]) -> SqlResult<Arc<Buffer>> {
    HANDED_OUT.with_borrow_mut(|all| {
        all.retain(|buffer| buffer.strong_count() > 0);
        let (mut held, mut longest) = (string.len(), string.len());
        for buffer in all.iter().filter_map(Weak::upgrade) {
            if buffer[HEADER_BYTES..buffer.len() - 1] == *string {
                return Ok(buffer);
            }
            (held, longest) = (held + buffer.len(), longest.max(buffer.len()));
        }
        let most = HELD_BYTES_MAX.max(longest.saturating_mul(STRINGS_MIN));
        if held > most {
            let text = format!(
                "Memory capacity of {most} bytes for the large values of one statement exceeded. Use fewer or smaller values"
            );
            return Err(SqlError::new(3170, text));
        }
        // `hold` reserves memory for four copies of a value.
        large::hold(held / 4)?;
        let buffer = Arc::new_cyclic(|own: &Weak<Buffer>| {
            [&own.as_ptr().expose_provenance().to_ne_bytes(), string, &[0]].concat()
        });
        all.push(Arc::downgrade(&buffer));
        Ok(buffer)
    })
}

/// Makes a large string the result of a function or of a column: as text, or as a BLOB.
///
/// # Errors
///
/// 3170 if the statement holds too many large strings.
///
/// # Safety
///
/// `context` is that of a call from SQLite that is running.
pub unsafe fn set_large_result(
    context: *mut ffi::sqlite3_context,
    string: &[u8],
    text: bool,
) -> SqlResult<()> {
    let buffer = buffer_of(string)?;
    let (start, length) = (buffer.as_ptr().wrapping_add(HEADER_BYTES), string.len() as u64);
    // SQLite owns this reference until it calls `release`.
    let _ = Arc::into_raw(buffer);
    // SAFETY: the buffer stays until `release`, which SQLite calls once, also on failure; SQLite does not write to it. The
    // NUL behind a text keeps SQLite from copying it to add one.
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
        drop(Arc::from_raw(std::ptr::with_exposed_provenance::<Buffer>(address)));
    }
}
