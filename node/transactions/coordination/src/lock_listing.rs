//! The locks that sessions hold or wait for, as `performance_schema.metadata_locks` shows them.

use crate::table_locks::MetadataLockMode;

/// What a listed lock protects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockedObject {
    /// All writes, as FLUSH TABLES WITH READ LOCK does.
    Global,
    /// A table, by its database and its name.
    Table(String, String),
    /// A name of GET_LOCK.
    Named(String),
}

/// A lock that a session holds or waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedLock {
    pub object: LockedObject,
    pub mode: MetadataLockMode,
    pub connection: u64,
    pub granted: bool,
}

impl ListedLock {
    /// Returns MySQL's name for the lock's mode.
    pub fn lock_type(&self) -> &'static str {
        match (&self.object, self.mode) {
            (LockedObject::Global, MetadataLockMode::ReadOnly) => "SHARED",
            (LockedObject::Global, _) => "INTENTION_EXCLUSIVE",
            (_, MetadataLockMode::Read) => "SHARED_READ",
            (_, MetadataLockMode::Write) => "SHARED_WRITE",
            (_, MetadataLockMode::Alter) => "SHARED_UPGRADABLE",
            (_, MetadataLockMode::ReadOnly) => "SHARED_READ_ONLY",
            (_, MetadataLockMode::NoReadWrite) => "SHARED_NO_READ_WRITE",
            (_, MetadataLockMode::Exclusive) => "EXCLUSIVE",
        }
    }
}
