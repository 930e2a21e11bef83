//! The HTTP side of a server's test: the recording proxy, and what is kept of requests and responses.

mod proxy;
mod request;
mod response;
mod routes;
mod secrets;
mod variants;
mod wire;

pub(crate) use self::proxy::{Answer, Arrival, PendingResponse, Proxy};
pub(crate) use self::request::Request;
pub(crate) use self::response::{Meaning, Response};
pub(crate) use self::routes::Routes;
pub(crate) use self::secrets::is_secret_name;
pub(crate) use self::variants::Replacements;
