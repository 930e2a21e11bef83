//! The wire protocol between instances and storage nodes.
//!
//! The transport (a TCP connection) carries *frames*: one version byte, then any number of messages. Decoding
//! never panics, because the bytes come from the network or a disk. `codec` defines the encoding and
//! `message` the messages.

mod codec;
#[cfg(test)]
mod golden;
mod message;
#[cfg(test)]
mod tests;

pub use codec::{CachedEncoding, DecodeError, Wire, WireReader, WireWriter, read_write_header};
pub(crate) use codec::{wire_enum, wire_struct};
pub use message::*;
