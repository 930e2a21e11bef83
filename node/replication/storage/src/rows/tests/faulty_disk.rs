//! A directory whose file operations can fail, and that records what a power loss would leave of it.
//!
//! fjall has no interface for its file system. This module therefore replaces `write`, `fsync` and `fdatasync` of the C
//! library in the test binary. Calls for files outside a [`FaultyDisk`] go to the kernel unchanged. That needs
//! Linux, because only there can a program make system calls without the C library.

#![allow(unsafe_code)] // Defines functions of the C library; each use has a SAFETY comment.

use std::cell::Cell;
use std::collections::{BTreeMap, HashMap};
use std::ffi::{OsString, c_int, c_void};
use std::fs::{self, File};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, RwLock, Weak};

use rustix::io::Errno;

static DISKS: RwLock<Vec<(PathBuf, Weak<Mutex<DiskState>>)>> = RwLock::new(Vec::new());

thread_local! {
    static IS_INTERCEPTING: Cell<bool> = const { Cell::new(false) };
}

/// A file's length and its bytes, without the hole at its end.
type FileContent = (u64, Arc<Vec<u8>>);
/// The names in a directory, each with its inode and whether it is a directory.
type Listing = Vec<(OsString, u64, bool)>;

/// The files and directories that survive a power loss.
#[derive(Default, PartialEq)]
pub(super) struct CrashImage(BTreeMap<PathBuf, Option<FileContent>>);

impl CrashImage {
    pub(super) fn write_to(&self, dir: &Path) {
        for (path, content) in &self.0 {
            let Some((length, bytes)) = content else {
                fs::create_dir(dir.join(path)).expect("a directory");
                continue;
            };
            let file = File::create(dir.join(path)).expect("a file");
            file.write_all_at(bytes, 0).and_then(|()| file.set_len(*length)).expect("written");
        }
    }
}

#[derive(Default)]
struct DiskState {
    root: PathBuf,
    records_crashes: bool,
    synced_files: HashMap<u64, FileContent>,
    synced_dirs: HashMap<u64, Listing>,
    /// Keeps the recorded inodes from being reused.
    pinned: HashMap<u64, File>,
    images: Vec<CrashImage>,
    /// The number of operations before the one that fails, and its error.
    failure: Option<(usize, Errno)>,
    /// Consecutive writes to one file count as one operation.
    last_written: Option<PathBuf>,
}

impl DiskState {
    fn list(&mut self, dir: &Path) -> Listing {
        // Another thread may delete a file at any time.
        let entry = |entry: fs::DirEntry| {
            let file = File::open(entry.path()).ok()?;
            let metadata = file.metadata().ok()?;
            self.pinned.entry(metadata.ino()).or_insert(file);
            Some((entry.file_name(), metadata.ino(), metadata.is_dir()))
        };
        fs::read_dir(dir).into_iter().flatten().flatten().filter_map(entry).collect()
    }

    fn record_sync(&mut self, descriptor: &Path) {
        let file = File::open(descriptor).expect("the descriptor is open");
        let metadata = file.metadata().expect("metadata");
        if metadata.is_dir() {
            let listing = self.list(descriptor);
            self.synced_dirs.insert(metadata.ino(), listing);
        } else {
            let mut bytes = vec![0; metadata.len().min(metadata.blocks() * 512) as usize];
            file.read_exact_at(&mut bytes, 0).expect("read");
            self.synced_files.insert(metadata.ino(), (metadata.len(), Arc::new(bytes)));
        }
        self.pinned.insert(metadata.ino(), file);
        // A file system may keep or lose the names that were not synced. The contents are always lost.
        let Ok(root) = fs::metadata(&self.root).map(|metadata| metadata.ino()) else { return };
        for keeps_names in [false, true] {
            let mut image = CrashImage::default();
            self.add_to_image(&mut image, Path::new(""), root, keeps_names);
            if !self.images.contains(&image) {
                self.images.push(image);
            }
        }
    }

    fn add_to_image(&mut self, image: &mut CrashImage, dir: &Path, inode: u64, keeps_names: bool) {
        let listing = match keeps_names {
            true => self.list(&self.root.join(dir)),
            false => self.synced_dirs.get(&inode).cloned().unwrap_or_default(),
        };
        for (name, inode, is_dir) in listing {
            let content = (!is_dir).then(|| self.synced_files.get(&inode).cloned().unwrap_or_default());
            image.0.insert(dir.join(&name), content);
            if is_dir {
                self.add_to_image(image, &dir.join(name), inode, keeps_names);
            }
        }
    }

    fn count_operation(&mut self, written: Option<PathBuf>) -> Result<(), Errno> {
        let is_continued = written.is_some() && written == self.last_written;
        self.last_written = written;
        match &mut self.failure {
            Some((0, error)) if !is_continued => {
                let error = *error;
                self.failure = None;
                return Err(error);
            }
            Some((left, _)) if !is_continued => *left -= 1,
            _ => {}
        }
        Ok(())
    }
}

pub(super) struct FaultyDisk(Arc<Mutex<DiskState>>);

impl FaultyDisk {
    /// Intercepts the operations within an empty directory. Its files are no longer really synced.
    pub(super) fn attach(dir: &Path, records_crashes: bool) -> FaultyDisk {
        let root = dir.canonicalize().expect("a directory");
        let state =
            Arc::new(Mutex::new(DiskState { root: root.clone(), records_crashes, ..DiskState::default() }));
        let mut disks = DISKS.write().expect("no panic");
        disks.retain(|(_, state)| state.strong_count() > 0);
        disks.push((root, Arc::downgrade(&state)));
        FaultyDisk(state)
    }

    /// Makes one write or sync fail, after this many have succeeded.
    pub(super) fn fail_after(&self, operations: usize, error: Errno) {
        self.0.lock().expect("no panic").failure = Some((operations, error));
    }

    /// Cancels the failure, and returns whether it had happened.
    pub(super) fn cancel_failure(&self) -> bool {
        self.0.lock().expect("no panic").failure.take().is_none()
    }

    /// Returns what a power loss would have left after each sync since the last call.
    pub(super) fn take_crash_images(&self) -> Vec<CrashImage> {
        std::mem::take(&mut self.0.lock().expect("no panic").images)
    }
}

/// Returns `None` if the file is on no faulty disk.
fn intercept(descriptor: c_int, is_sync: bool) -> Option<Result<(), Errno>> {
    if descriptor <= 2 || IS_INTERCEPTING.replace(true) {
        return None;
    }
    let descriptor = PathBuf::from(format!("/proc/self/fd/{descriptor}"));
    let result = fs::read_link(&descriptor).ok().and_then(|path| {
        let state = DISKS.read().ok()?.iter().find(|(root, _)| path.starts_with(root))?.1.upgrade()?;
        let mut state = state.lock().ok()?;
        let result = state.count_operation((!is_sync).then_some(path));
        if is_sync && result.is_ok() && state.records_crashes {
            state.record_sync(&descriptor);
        }
        Some(result)
    });
    IS_INTERCEPTING.set(false);
    result
}

fn to_return_value(result: Result<usize, Errno>) -> isize {
    unsafe extern "C" {
        fn __errno_location() -> *mut c_int;
    }
    result.map_or_else(
        |error| {
            // SAFETY: The C library returns the address of this thread's `errno`.
            unsafe { *__errno_location() = error.raw_os_error() };
            -1
        },
        |bytes| bytes as isize,
    )
}

// SAFETY: These functions have the signatures and the contracts of the ones that they replace. rustix makes its system
// calls without the C library.
#[unsafe(no_mangle)]
unsafe extern "C" fn write(descriptor: c_int, bytes: *const c_void, length: usize) -> isize {
    // SAFETY: The caller passes an open descriptor and `length` readable bytes.
    let (file, bytes) =
        unsafe { (BorrowedFd::borrow_raw(descriptor), std::slice::from_raw_parts(bytes.cast(), length)) };
    to_return_value(
        intercept(descriptor, false).unwrap_or(Ok(())).and_then(|()| rustix::io::write(file, bytes)),
    )
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fsync(descriptor: c_int) -> c_int {
    // SAFETY: The caller passes an open descriptor.
    let file = unsafe { BorrowedFd::borrow_raw(descriptor) };
    to_return_value(intercept(descriptor, true).unwrap_or_else(|| rustix::fs::fsync(file)).map(|()| 0))
        as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fdatasync(descriptor: c_int) -> c_int {
    // SAFETY: Both functions have the same contract.
    unsafe { fsync(descriptor) }
}
