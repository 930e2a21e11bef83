//! Integration tests over real sockets, with a real client and with clients that violate the protocol.

mod backend;
mod broken_clients;
mod clients;
mod fuzz;
mod lifecycle;
mod many_connections;
mod raw;
mod socket_handoff;
mod tls;
