//! The storage node: the I/O shell around `node_core::acceptor`, and the transport that storage nodes and
//! instances share.
//!
//! ```text
//! connections ─▶ server ─┬─ heartbeats: answered immediately   peers ─▶ status exchange, catch-up
//!                        ├─ requests ─▶ driver (same thread): acceptor, one log write, replies
//!                        │                └─ decided ─▶ feed (memory) ─▶ subscribers
//!                        │                           └▶ applier (rows thread) ─▶ rows (fjall)
//!                        ├─ reads ─▶ reader threads ◀─ wait until the rows are applied
//!                        └─ payload fragments ─▶ bulk_payloads (own thread and files)
//! ```

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod accept_log;
pub mod address_hints;
mod admission;
mod applier;
mod archiver;
mod backup_transfer;
mod base_backup;
mod bootstrap;
mod bulk_payloads;
pub mod certificates;
mod config;
mod connection;
mod damage;
mod disk;
mod disk_budget;
mod driver;
mod feed;
mod format_versions;
mod inbox;
mod instance_connections;
pub mod isolation;
mod lock_service;
mod membership;
pub mod memory;
mod node;
mod node_context;
mod peers;
mod poller;
mod readmission;
mod reads;
mod rebuild;
mod rows;
mod scrub;
mod server;
mod space_reclamation;
mod status;
mod subscriptions;
mod topology;
pub mod transport;

pub use archiver::{
    ArchiveCommand, ArchiveCommandError, ArchiveConfig, ArchiveRequest, ArchiveStatus, ClonedVolumeError,
    SnapshotInfo, StandaloneArchiveListeners, UploaderChannels, extract_snapshot, recovered_restore_point,
    run as run_archive,
};
pub use backup_transfer::BackupTransferError;
pub use base_backup::{BaseBackupRequest, CreateBackupError};
pub use bootstrap::{BootstrapError, DiskBootstrap};
pub use config::StorageConfig;
pub use disk::{DiskSpace, space as disk_space};
pub use node::{StorageError, run, run_with_listener};
pub use reads::error_chain;
pub use rebuild::{RebuildError, base_backup_time, read_rows, rebuild};
#[doc(hidden)]
pub use rows::corrupt_rows;
pub use rows::{ExportError, ExportFilter, export};
pub use scrub::{ScrubConfig, ScrubStatus};
pub use status::StorageStatus;
