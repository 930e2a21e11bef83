//! Tests of transactions, locks and interruption.

mod kill;
mod locks;
mod retries;
mod transactions;
mod xa;
