//! Tests of transactions, locks and interruption.

mod cluster_locks;
mod kill;
mod locks;
mod retries;
mod transactions;
mod xa;
