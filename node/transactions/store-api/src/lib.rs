//! The contract between the transaction engine and its users: the row store's traits, and the keys and rows that both
//! sides must understand.
//!
//! The engine implements [`row_store`] and knows nothing else of SQL. It recognizes tables and indexes by their
//! [`keys`], adds an [`outbox`] entry to each logged commit, and reports changes of [`lock_rows`] to the [`lock_watch`].
#![allow(missing_docs, reason = "items are documented where their names are not enough")]

pub mod accesses;
pub mod changes;
pub mod keys;
pub mod lock_rows;
pub mod lock_watch;
pub mod log_rows;
pub mod outbox;
pub mod row_store;
