//! Errors as clients see them: error code, SQLSTATE and message.

use node_error_codes::{
    ER_CAPACITY_EXCEEDED, ER_CON_COUNT_ERROR, ER_INTERNAL_ERROR, ER_MALFORMED_PACKET, ER_UNKNOWN_COM_ERROR,
    ER_UNKNOWN_STMT_HANDLER,
};

/// An ERR packet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message} ({code})")]
pub struct MysqlError {
    /// MySQL error code (`ER_...`).
    pub code: u16,
    /// SQLSTATE: five ASCII characters.
    pub state: [u8; 5],
    pub message: String,
}

impl MysqlError {
    /// Creates an error with the SQLSTATE that belongs to its code.
    pub fn new(code: u16, message: impl Into<String>) -> Self {
        Self::with_sqlstate(code, node_error_codes::sqlstate(code), message)
    }

    /// Creates an error. An SQLSTATE that is not five bytes long is replaced by `HY000`.
    pub fn with_sqlstate(code: u16, state: &str, message: impl Into<String>) -> Self {
        let state = state.as_bytes().try_into().unwrap_or(*b"HY000");
        Self { code, state, message: message.into() }
    }

    /// Returns a pseudo-error that closes the connection without a response, as if the server had crashed.
    pub fn disconnect() -> Self {
        Self::with_sqlstate(0, "08S01", "connection closed by the server")
    }
    pub(crate) fn is_disconnect(&self) -> bool {
        self.code == 0
    }
    pub(crate) fn too_many_connections() -> Self {
        Self::new(ER_CON_COUNT_ERROR, "Too many connections")
    }
    pub(crate) fn malformed() -> Self {
        Self::new(ER_MALFORMED_PACKET, "Malformed communication packet.")
    }
    pub(crate) fn unknown_command() -> Self {
        Self::new(ER_UNKNOWN_COM_ERROR, "Unknown command")
    }
    pub(crate) fn unknown_statement(id: u32, what: &str) -> Self {
        Self::new(
            ER_UNKNOWN_STMT_HANDLER,
            format!("Unknown prepared statement handler ({id}) given to {what}"),
        )
    }
    /// Returns the error for a large packet or value for which no memory could be reserved.
    pub(crate) fn out_of_memory(what: &str, bytes: usize) -> Self {
        let text = format!(
            "Memory capacity for 'large values' exceeded: {what} of {bytes} bytes. Send or ask for less at once, or give \
             the instance more memory"
        );
        Self::new(ER_CAPACITY_EXCEEDED, text)
    }
    pub(crate) fn internal(what: &str) -> Self {
        Self::new(ER_INTERNAL_ERROR, format!("Internal error: {what}"))
    }
}
