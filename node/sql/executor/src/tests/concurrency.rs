//! Tests of transactions, locks and interruption.

mod cluster_locks;
mod fence;
mod kill;
mod locking_reads;
mod locks;
mod metadata_lock_listing;
mod retries;
mod trace;
mod transactions;
mod xa;
