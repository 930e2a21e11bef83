//! The errors that requests to a node's HTTP API can return.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hyper::StatusCode;

use super::RESPONSE_BYTES_MAX;

/// The reason why a request to a node failed. Each message includes its cause.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The request could not be built, for example because a header contains a line break.
    #[error("the request is invalid: {0}")]
    InvalidRequest(hyper::http::Error),
    /// The TCP connection could not be established.
    #[error("failed to connect to {address}: {cause}")]
    Connect {
        /// The address of the node's HTTP API.
        address: SocketAddr,
        /// The operating system's error.
        cause: io::Error,
    },
    /// TLS is required, and the handshake failed. The request was not sent.
    #[error("the TLS handshake with the node failed: {0}")]
    Tls(io::Error),
    /// One step of the request exceeded this timeout.
    #[error("the node did not respond within {0:?}")]
    Timeout(Duration),
    /// The connection broke, or the response was not HTTP.
    #[error("failed to read the node's response: {0}")]
    Http(hyper::Error),
    /// The node responded with an error status.
    #[error("the node responded with HTTP {status}: {body}")]
    Rejected {
        /// The HTTP status.
        status: StatusCode,
        /// The node's explanation, truncated if it is long.
        body: String,
    },
    /// The response body, or one line of a status watch, exceeded the size limit.
    #[error("the node's response is larger than {RESPONSE_BYTES_MAX} bytes")]
    ResponseTooLarge,
    /// The response body is not valid JSON of the type expected for this request.
    #[error("failed to parse the node's response: {0}")]
    InvalidJson(serde_json::Error),
}
