//! Reads the lines of `GET /v1/status?watch`.

use std::error::Error;
use std::io;
use std::time::Duration;

use super::connection::{NodeResponse, run_with_timeout};
use super::{ClientError, RESPONSE_BYTES_MAX};
use crate::{NodeStatus, WATCH_TIMEOUT_SECONDS};

/// A stream of status updates from a node. Dropping the stream closes its connection.
#[derive(Debug)]
pub struct StatusStream {
    response: NodeResponse,
    /// Bytes that have been received but not parsed yet.
    buffer: Vec<u8>,
    read_timeout: Option<Duration>,
}

impl StatusStream {
    pub(super) fn new(response: NodeResponse) -> StatusStream {
        let read_timeout = Some(Duration::from_secs(WATCH_TIMEOUT_SECONDS));
        StatusStream { response, buffer: Vec::new(), read_timeout }
    }

    /// Sets how long to wait for each status; `None` waits indefinitely. The default is
    /// [`WATCH_TIMEOUT_SECONDS`].
    pub fn with_read_timeout(self, read_timeout: Option<Duration>) -> StatusStream {
        StatusStream { read_timeout, ..self }
    }

    /// Returns the next status, or `None` if the node closed the stream.
    ///
    /// # Errors
    ///
    /// Fails if the connection breaks or times out, or if a line is not a valid status.
    pub async fn next(&mut self) -> Result<Option<NodeStatus>, ClientError> {
        match self.read_timeout {
            Some(timeout) => run_with_timeout(timeout, self.read_status()).await?,
            None => self.read_status().await,
        }
    }

    async fn read_status(&mut self) -> Result<Option<NodeStatus>, ClientError> {
        while let Some(line) = self.read_line().await? {
            if !line.trim_ascii().is_empty() {
                return serde_json::from_slice(&line).map(Some).map_err(ClientError::InvalidJson);
            }
        }
        Ok(None)
    }

    /// Returns the next complete line. The size limit applies to each line, not to the whole stream.
    async fn read_line(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        loop {
            let end = self.buffer.iter().position(|byte| *byte == b'\n');
            if end.unwrap_or(self.buffer.len()) > RESPONSE_BYTES_MAX {
                return Err(ClientError::ResponseTooLarge);
            }
            if let Some(end) = end {
                return Ok(Some(self.buffer.drain(..=end).collect()));
            }
            match self.response.next_chunk().await {
                Ok(Some(chunk)) => self.buffer.extend_from_slice(&chunk),
                Ok(None) => return Ok(None),
                // A node that exits closes the connection without sending the final chunk.
                Err(ClientError::Http(error)) if is_unexpected_eof(&error) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
    }
}

fn is_unexpected_eof(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::UnexpectedEof)
}
