//! The wire protocol between instances and storage nodes.
//!
//! The transport (a TCP connection) carries *frames*: one version byte, then any number of messages. Decoding
//! never panics, because the bytes come from the network or a disk. `codec` defines the encoding,
//! `message` the messages to and from storage nodes, and `instance_message` those between instances.

mod codec;
#[cfg(test)]
mod golden;
mod instance_message;
mod message;
#[cfg(test)]
mod tests;

pub use codec::{CachedEncoding, DecodeError, Wire, WireReader, WireWriter, read_write_header};
pub(crate) use codec::{wire_enum, wire_struct};
pub use instance_message::{InstanceAddress, InstanceMessage, WriterSlotSet};
pub use message::*;
