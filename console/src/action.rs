//! The result and error types of console actions, such as killing a node. The process that hosts the console
//! (the operator or the playground) runs the actions.

use std::error::Error;
use std::pin::Pin;

/// A running action. On success it returns a message for the user.
pub type ActionFuture = Pin<Box<dyn Future<Output = Result<String, ActionError>> + Send>>;

/// The reason why an action failed. The message is shown to the user.
#[derive(Debug, thiserror::Error)]
pub enum ActionError {
    #[error("this console is read-only")]
    ReadOnly,
    #[error("this action is not supported by the console on {platform}")]
    Unsupported { platform: &'static str },
    #[error("the cluster has no instance or storage node named {0}")]
    UnknownNode(String),
    /// The operator or playground that hosts the console rejected the action with this explanation.
    #[error("{0}")]
    Rejected(String),
    /// The operator or playground that hosts the console failed to run the action.
    #[error(transparent)]
    Failed(Box<dyn Error + Send + Sync>),
}

impl ActionError {
    /// Wraps an error of the operator or playground that hosts the console.
    pub fn failed(error: impl Error + Send + Sync + 'static) -> ActionError {
        ActionError::Failed(Box::new(error))
    }
}
