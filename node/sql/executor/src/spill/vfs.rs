//! A SQLite VFS backed by [`TemporaryFile`]. It refuses named files, so no statement can access the host's
//! file system.
#![allow(unsafe_code)] // Implements SQLite's C API; each callback states what SQLite guarantees.

use std::ffi::{CStr, c_int, c_void};
use std::io;

use libsqlite3_sys as ffi;

use super::TemporaryFile;
use crate::virtual_table::catch_panic;

/// The VFS name with which connections are opened.
pub(crate) const NAME: &CStr = c"borealis-temporary";
/// Sector size reported to SQLite. It is irrelevant for files that do not survive a crash.
const SECTOR_BYTES: c_int = 4096;

/// The file handle that SQLite allocates when it opens a file.
#[repr(C)]
struct OpenFile {
    base: ffi::sqlite3_file,
    file: *mut TemporaryFile,
}

static METHODS: ffi::sqlite3_io_methods = ffi::sqlite3_io_methods {
    // Version 1 of SQLite's file I/O interface is deliberate: version 3 would let SQLite memory-map the
    // files.
    iVersion: 1,
    xClose: Some(close),
    xRead: Some(read),
    xWrite: Some(write),
    xTruncate: Some(truncate),
    xSync: Some(no_op),
    xFileSize: Some(size),
    xLock: Some(no_op),
    xUnlock: Some(no_op),
    xCheckReservedLock: Some(check_reserved_lock),
    xFileControl: Some(control),
    xSectorSize: Some(sector_size),
    xDeviceCharacteristics: Some(characteristics),
    xShmMap: None,
    xShmLock: None,
    xShmBarrier: None,
    xShmUnmap: None,
    xFetch: None,
    xUnfetch: None,
};

/// Registers the VFS as [`NAME`]. Call this once, before opening the first connection.
pub(crate) fn register() {
    // SAFETY: SQLite's default VFS always exists and is never freed; the copy and its name live forever.
    let code = unsafe {
        let mut vfs = *ffi::sqlite3_vfs_find(std::ptr::null());
        vfs.szOsFile = size_of::<OpenFile>() as c_int;
        vfs.zName = NAME.as_ptr();
        vfs.pNext = std::ptr::null_mut();
        vfs.xOpen = Some(open);
        ffi::sqlite3_vfs_register(Box::leak(Box::new(vfs)), 0)
    };
    assert_eq!(code, ffi::SQLITE_OK, "registering a named VFS cannot fail");
}

/// # Safety
///
/// `file` was opened by [`open`] and is not closed; one thread uses it.
unsafe fn as_temporary_file<'a>(file: *mut ffi::sqlite3_file) -> &'a mut TemporaryFile {
    // SAFETY: guaranteed by the caller; the pointer was stored by `open`.
    unsafe { &mut *(*file.cast::<OpenFile>()).file }
}

/// Converts a result to a SQLite code: `SQLITE_FULL` if out of space, and `other` for any other error.
fn sqlite_code(result: io::Result<()>, other: c_int) -> c_int {
    match result {
        Ok(()) => ffi::SQLITE_OK,
        Err(error) if error.kind() == io::ErrorKind::StorageFull => ffi::SQLITE_FULL,
        Err(error) => {
            tracing::warn!(%error, "I/O error on a temporary file");
            other
        }
    }
}

unsafe extern "C" fn open(
    _vfs: *mut ffi::sqlite3_vfs,
    name: ffi::sqlite3_filename,
    file: *mut ffi::sqlite3_file,
    flags: c_int,
    flags_out: *mut c_int,
) -> c_int {
    catch_panic(|| {
        let opened = if name.is_null() {
            TemporaryFile::create()
        } else {
            Err(io::Error::other("SQLite may only open anonymous temporary files"))
        };
        let (methods, pointer, result) = match opened {
            Ok(opened) => (&raw const METHODS, Box::into_raw(Box::new(opened)), Ok(())),
            Err(error) => (std::ptr::null(), std::ptr::null_mut(), Err(error)),
        };
        // SAFETY: SQLite has allocated space for an `OpenFile`. With null methods, it does not close the
        // file.
        unsafe {
            file.cast::<OpenFile>()
                .write(OpenFile { base: ffi::sqlite3_file { pMethods: methods }, file: pointer });
            if !flags_out.is_null() {
                *flags_out = flags;
            }
        }
        sqlite_code(result, ffi::SQLITE_CANTOPEN)
    })
}

unsafe extern "C" fn close(file: *mut ffi::sqlite3_file) -> c_int {
    // SAFETY: created by `Box::into_raw` in `open`; SQLite closes a file once.
    drop(unsafe { Box::from_raw((*file.cast::<OpenFile>()).file) });
    ffi::SQLITE_OK
}

unsafe extern "C" fn read(
    file: *mut ffi::sqlite3_file,
    buffer: *mut c_void,
    length: c_int,
    at: ffi::sqlite3_int64,
) -> c_int {
    catch_panic(|| {
        // SAFETY: the file is open, and SQLite passes a buffer of `length` bytes.
        let (file, buffer) = unsafe {
            (
                as_temporary_file(file),
                std::slice::from_raw_parts_mut(buffer.cast::<u8>(), length.max(0) as usize),
            )
        };
        match file.read_at(buffer, at.max(0) as u64) {
            Ok(read) if read == buffer.len() => ffi::SQLITE_OK,
            Ok(read) => {
                // SQLite requires a short read to be padded with zeros.
                buffer[read..].fill(0);
                ffi::SQLITE_IOERR_SHORT_READ
            }
            Err(error) => sqlite_code(Err(error), ffi::SQLITE_IOERR_READ),
        }
    })
}

unsafe extern "C" fn write(
    file: *mut ffi::sqlite3_file,
    bytes: *const c_void,
    length: c_int,
    at: ffi::sqlite3_int64,
) -> c_int {
    catch_panic(|| {
        // SAFETY: the file is open, and SQLite passes `length` readable bytes.
        let (file, bytes) = unsafe {
            (as_temporary_file(file), std::slice::from_raw_parts(bytes.cast::<u8>(), length.max(0) as usize))
        };
        sqlite_code(file.write_at(bytes, at.max(0) as u64), ffi::SQLITE_IOERR_WRITE)
    })
}

unsafe extern "C" fn truncate(file: *mut ffi::sqlite3_file, length: ffi::sqlite3_int64) -> c_int {
    catch_panic(|| {
        // SAFETY: the file is open.
        let file = unsafe { as_temporary_file(file) };
        sqlite_code(file.truncate(length.max(0) as u64), ffi::SQLITE_IOERR_TRUNCATE)
    })
}

unsafe extern "C" fn size(file: *mut ffi::sqlite3_file, out: *mut ffi::sqlite3_int64) -> c_int {
    // SAFETY: the file is open, and `out` is a valid pointer from SQLite.
    unsafe { *out = as_temporary_file(file).length() as i64 };
    ffi::SQLITE_OK
}

/// A no-op for sync and lock calls: the file is private and is never read after a crash.
unsafe extern "C" fn no_op(_file: *mut ffi::sqlite3_file, _how: c_int) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn check_reserved_lock(_file: *mut ffi::sqlite3_file, out: *mut c_int) -> c_int {
    // SAFETY: `out` is a valid pointer from SQLite.
    unsafe { *out = 0 };
    ffi::SQLITE_OK
}

unsafe extern "C" fn control(_file: *mut ffi::sqlite3_file, _what: c_int, _with: *mut c_void) -> c_int {
    ffi::SQLITE_NOTFOUND
}

unsafe extern "C" fn sector_size(_file: *mut ffi::sqlite3_file) -> c_int {
    SECTOR_BYTES
}

unsafe extern "C" fn characteristics(_file: *mut ffi::sqlite3_file) -> c_int {
    0
}
