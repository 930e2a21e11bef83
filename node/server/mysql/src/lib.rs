//! The server side of the MySQL client/server protocol, without SQL or storage.
//!
//! The protocol code does no IO: [`packet`] frames bytes into packets, [`login`] is the authentication state
//! machine, and [`client`] handles commands and encodes results through [`responder`]. Sockets are blocking.
//! A command is read, executed and answered on one worker thread ([`workers`]), because handing each query to
//! another thread doubles its cost. A connection that has been idle briefly is *parked*: its socket is
//! registered with the poller of the [`reactor`], and it holds no thread. A new worker starts
//! whenever a connection is ready and no worker is free, so sessions waiting for a lock never block the lock
//! holder's COMMIT.
//!
//! Invariants: only capabilities that both sides offered are used; no client input can cause a panic; a
//! misbehaving client affects only its own connection.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod auth;
mod client;
mod codec;
mod compression;
mod connection;
mod constants;
mod encode;
mod error;
mod handler;
mod handshake;
mod login;
mod packet;
mod peer_client;
mod prepared_statement;
mod reactor;
mod registry;
mod responder;
mod rsa;
mod server;
mod server_context;
mod socket_handoff;
mod temporal;
mod transport;
mod value;
mod workers;

pub use auth::Account;
pub use connection::reject_connection;
pub use error::MysqlError;
pub use handler::{
    Backend, ConnectionInfo, EventWriter, Handler, Interrupt, PreparedMetadata, ResultWriter, SessionChange,
    SessionStatus, StatementOutcome,
};
pub use peer_client::{PeerConnection, PeerError, PeerShutdownHandle};
pub use registry::{ConnectionIdSequence, ConnectionRegistry, ProcessInfo};
pub use server::Server;
pub use server_context::ServerOptions;
pub use socket_handoff::{HandoffReceiver, HandoffSender};
pub use transport::TlsInfo;
pub use value::{Column, Parameter, Value};

#[cfg(test)]
mod fuzz_tests;
