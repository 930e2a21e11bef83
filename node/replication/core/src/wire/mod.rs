//! The wire protocol between instances and storage nodes.
//!
//! The transport (a TCP connection) carries *frames*: one version byte, then any number of messages. Decoding
//! never panics, because the bytes come from the network or a disk. `codec` defines the encoding,
//! `message` the messages to and from storage nodes, and `instance_message` those between instances.
//! `block_rows` and `packed_rows` define the format of a block's rows.

mod block_rows;
mod codec;
#[cfg(test)]
mod golden;
mod instance_message;
mod message;
mod packed_rows;
#[cfg(test)]
mod tests;

pub use block_rows::{BlockRows, BlockRowsBuilder};
pub(crate) use block_rows::{ChunkBuilder, ChunkRow, ChunkRows, RowChunk};
pub use codec::{CachedEncoding, DecodeError, Wire, WireReader, WireWriter, read_write_header};
pub(crate) use codec::{wire_enum, wire_struct};
pub use instance_message::{
    InstanceAddress, InstanceMessage, RelayedVotes, ReservedIds, UsedIds, WriterSlotSet,
};
pub use message::*;
pub(crate) use packed_rows::JoinedBytes;
pub use packed_rows::decode_live_version;
