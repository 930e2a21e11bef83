//! MySQL's binary log format, without I/O (`docs/rfcs/0024-binary-log.md`).
//!
//! A transaction collects its changes in a [`Journal`], as *stored events* without a position or a checksum. Once the
//! transaction has a place in a [`LogFile`], an [`EventWriter`] turns them into the events that a client receives.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod describe;
mod dump_request;
mod event;
mod file;
mod gtid;
mod journal;
mod json;
mod query;
pub mod record_format;
mod table_map;

pub use describe::EventDescription;
pub use dump_request::{DumpRequest, DumpStart};
pub use event::{EventType, StoredEvent};
pub use file::{EventWriter, FIRST_POSITION, LogFile, TransactionHeader, file_name, parse_file_name};
pub use gtid::{Gtid, GtidSet, SourceId};
pub use journal::{
    Change, Journal, Origin, ReplicatedTransaction, RowChange, SourceIdentity, SourceStatement,
};
pub use json::encode_document;
pub use query::{QueryEvent, StatementSettings};
pub use table_map::{Column, TableMap, column_layout, put_row_image};
