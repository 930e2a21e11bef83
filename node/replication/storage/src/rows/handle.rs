//! A shared handle through which the row store can be closed and reopened while other threads use it.
//!
//! After a failed write, fjall becomes read-only, because the state of its journal is unknown. Reopening
//! fixes that, but requires all fjall handles to be dropped. Threads therefore keep none, and read only
//! inside [`RowStoreHandle::read`]. The failed write is repeated afterwards, starting from the applied
//! vector.

use std::path::PathBuf;
use std::sync::Arc;

use node_locks::{Condvar, Mutex, RwLock};

use super::memtable::Memtable;
use super::{RowStore, RowStoreError, RowWriter};
use crate::disk_budget::DiskBudget;

struct SharedRowStore {
    path: PathBuf,
    memory: Memtable,
    budget: Arc<DiskBudget>,
    store: RwLock<Option<RowStore>>,
    /// True once the row store will never be reopened. The condition variable `opened` is signaled both then
    /// and after a successful reopen.
    closed: Mutex<bool>,
    opened: Condvar,
}

/// A cloneable handle to a row store that may be reopened.
#[derive(Clone)]
pub(crate) struct RowStoreHandle(Arc<SharedRowStore>);

impl RowStoreHandle {
    pub(crate) fn new(store: RowStore) -> RowStoreHandle {
        RowStoreHandle(Arc::new(SharedRowStore {
            path: store.path.clone(),
            memory: store.memtable.clone(),
            budget: store.budget(),
            store: RwLock::new(Some(store)),
            closed: Mutex::new(false),
            opened: Condvar::new(),
        }))
    }
    /// Runs `read`, or fails if the row store is being reopened. `read` must not keep the row store or call
    /// this method again.
    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&RowStore) -> Result<T, RowStoreError>,
    ) -> Result<T, RowStoreError> {
        match &*self.0.store.read() {
            Some(store) => read(store),
            None => Err(RowStoreError::Closed(self.0.path.clone())),
        }
    }
    /// Like [`RowStoreHandle::read`], but waits while the row store is being reopened, unless reopening was
    /// abandoned.
    pub(crate) fn read_when_open<T>(
        &self,
        read: impl Fn(&RowStore) -> Result<T, RowStoreError>,
    ) -> Result<T, RowStoreError> {
        loop {
            match self.read(&read) {
                Err(error @ RowStoreError::Closed { .. }) => {
                    let closed = self.0.closed.lock();
                    if *closed {
                        return Err(error);
                    }
                    if self.0.store.read().is_none() {
                        drop(self.0.opened.wait(closed));
                    }
                }
                result => return result,
            }
        }
    }
    /// Waits for running reads, then closes and reopens the row store. After an error the row store stays
    /// closed, and the call may be retried with `writer` set to `None`. After a failure, `has_worker` must be false,
    /// because fjall's worker thread would repeat a compaction that did not fit.
    pub(crate) fn reopen(
        &self,
        writer: Option<RowWriter>,
        has_worker: bool,
    ) -> Result<RowWriter, RowStoreError> {
        // Drop the `RowWriter` too, because it holds fjall handles that keep the database open.
        drop(writer);
        let mut slot = self.0.store.write();
        *slot = None;
        self.0.budget.forget_written();
        let (memory, budget) = (Some(self.0.memory.clone()), self.0.budget.clone());
        let store = RowStore::open_with_memtable(&self.0.path, memory, budget, has_worker)?;
        let writer = RowWriter::new(store.clone())?;
        *slot = Some(store);
        drop(slot);
        let _closed = self.0.closed.lock();
        self.0.opened.notify_all();
        Ok(writer)
    }
    /// Declares that the row store will not be reopened, and wakes the threads waiting for it.
    pub(crate) fn abandon_reopen(&self) {
        *self.0.closed.lock() = true;
        self.0.opened.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use node_core::ids::VersionVector;

    use super::*;

    fn applied(store: &RowStore) -> Result<VersionVector, RowStoreError> {
        Ok(store.memtable.applied())
    }

    #[test]
    fn row_store_is_reopened_with_concurrent_readers() {
        let dir = tempfile::tempdir().expect("temp dir");
        let (store, mut writer) = RowStore::open(dir.path()).expect("open");
        let handle = RowStoreHandle::new(store);
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| {
                for _ in 0..1000 {
                    handle.read_when_open(applied).expect("it comes back");
                }
            });
            for _ in 0..3 {
                writer = handle.reopen(Some(writer), true).expect("open again");
            }
            reader.join().expect("no panic");
        });
        assert_eq!(handle.read(applied).expect("open"), VersionVector::new());
    }

    #[test]
    fn waiting_reader_fails_when_reopening_is_abandoned() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = dir.path().join("rows");
        let (store, writer) = RowStore::open(&path).expect("open");
        let handle = RowStoreHandle::new(store);
        std::thread::scope(|scope| {
            // Make reopening fail by replacing the directory with a file.
            let failed = scope.spawn(|| {
                let mut slot = handle.0.store.write();
                *slot = None;
                drop(writer);
                std::fs::remove_dir_all(&path).expect("remove");
                std::fs::write(&path, "not a directory").expect("write");
                drop(slot);
                handle.reopen(None, true).map(drop)
            });
            assert!(failed.join().expect("no panic").is_err());
            let reader = scope.spawn(|| handle.read_when_open(applied));
            assert!(matches!(handle.read(applied), Err(RowStoreError::Closed { .. })));
            handle.abandon_reopen();
            assert!(matches!(reader.join().expect("no panic"), Err(RowStoreError::Closed { .. })));
        });
    }
}
