//! A storage node: the IO shell around `node_core::acceptor`, and the carrier that both sides use.
//!
//! ```text
//! connections ─▶ server ─┬─ heartbeats: answered at once       peers ─▶ status, what was missed
//!                        ├─ requests ─▶ driver (storage thread): acceptor, one log write, replies
//!                        │                └─ decided ─▶ feed (memory) ─▶ subscribers
//!                        │                           └▶ applier (rows thread) ─▶ rows (fjall)
//!                        ├─ reads ─▶ readers ◀─ wait for what is applied
//!                        └─ pieces of bulk records ─▶ records (a thread and files of their own)
//! ```

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod accept_log;
mod applier;
mod archiver;
mod beginning;
pub mod carrier;
pub mod certificates;
mod config;
mod connection;
mod disk;
mod driver;
mod feed;
mod formats;
mod instances;
mod join;
mod membership;
pub mod memory;
mod node;
mod peers;
mod reads;
mod rebuild;
mod reclaim;
mod records;
mod repair;
mod rows;
mod scrub;
mod seed;
mod server;
mod shared;
mod status;
mod topology;
mod transfer;

pub use archiver::{
    Apart, ArchiveConfig, ArchiveOrder, ArchiveStatus, CopiedError, Copying, Snapshot, Wanted, leave_one,
    recovered, run as run_archive,
};
pub use beginning::{Beginning, BeginningError};
pub use config::StorageConfig;
pub use node::{StorageError, run, run_on};
pub use reads::chain;
pub use rebuild::{RebuildError, moment_of, read_rows, rebuild};
#[doc(hidden)]
pub use rows::falsify;
pub use rows::{ExportError, ExportFilter, export};
pub use scrub::{ScrubConfig, ScrubStatus};
pub use seed::SeedOrder;
pub use status::StorageStatus;
pub use transfer::TransferError;
