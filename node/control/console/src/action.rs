//! The result and error types of console actions, such as killing a node. The process that hosts the console
//! (the operator or the playground) runs the actions.

use std::error::Error;
use std::pin::Pin;

use node_api::FaultKind;
use node_api::fault_command::parse_fault_duration;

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
    #[error("the lesson has ended")]
    LessonEnded,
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

/// Returns the command line that starts a fault. It is the same for the playground and the kubectl plugin.
pub fn break_arguments(kind: FaultKind, target: &str, duration: &str) -> Result<Vec<String>, ActionError> {
    let duration = parse_fault_duration(duration)
        .map_err(|rule| ActionError::Rejected(format!("invalid duration {duration:?}: it {rule}")))?;
    let command: &[&str] = match kind {
        FaultKind::KeepDown => &["keep-down"],
        FaultKind::Freeze => &["freeze"],
        FaultKind::Isolate => &["isolate"],
        FaultKind::IsolateInbound => &["isolate", "--direction=inbound"],
        FaultKind::IsolateOutbound => &["isolate", "--direction=outbound"],
    };
    let duration = format!("--for={}s", duration.as_secs());
    Ok([&["break"][..], command, &[&duration, "--", target]]
        .concat()
        .into_iter()
        .map(str::to_owned)
        .collect())
}
