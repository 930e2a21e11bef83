//! The control protocol of a running playground: one JSON line per request and response, over a Unix socket
//! in the data directory or in its [`socket_dir`].

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_os::socket::with_short_path;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio::sync::oneshot;

use crate::custom_endpoints::CustomEndpointSpec;
use crate::data_dir::command_hint;
use crate::fault_proxy::PartitionKind;
use crate::socket_dir;
use crate::status::StatusReport;

/// Maximum size of a control request.
const REQUEST_BYTES_MAX: u64 = 256 << 10;
/// Timeout for a snapshot or a restore. Both operations read all rows once.
pub(crate) const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3_600);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ControlRequest {
    Status,
    /// Responds with the status once all processes are ready.
    #[serde(rename = "ready")]
    WaitUntilReady,
    /// Responds with the status once it differs from this report.
    #[serde(rename = "change")]
    WaitForChange(Box<StatusReport>),
    Process(ProcessAction, String),
    /// Adds an instance with this name and promotion tier.
    AddInstance {
        name: String,
        tier: u8,
    },
    /// Stops an instance and removes it from the cluster.
    RemoveInstance(String),
    /// Applies server variables, if given, and promotion tiers by instance name. Variables in `at_restart`,
    /// and those that are not dynamic, take effect at the next restart. The response lists the variables that
    /// need a restart.
    #[serde(rename = "settings")]
    ApplySettings {
        parameters: Option<BTreeMap<String, String>>,
        #[serde(default)]
        at_restart: BTreeSet<String>,
        tiers: BTreeMap<String, u8>,
    },
    /// Changes the database administrator's password.
    #[serde(rename = "password")]
    SetPassword(String),
    /// Replaces the set of custom endpoints.
    #[serde(rename = "customs")]
    SetCustomEndpoints(Vec<CustomEndpointSpec>),
    /// Switches the writer role over to the named replica, or to the best candidate.
    FailOver(Option<String>),
    /// Ends all fault rules through the writers' HTTP API.
    EndSimulation,
    /// Changes the simulated Aurora delays and limits, given as command-line arguments. With no arguments,
    /// reports the current settings.
    Realism(Vec<String>),
    #[serde(rename = "cut")]
    Partition {
        name: String,
        /// The node on the other side of the network partition, or `None` for all peers.
        other: Option<String>,
        kind: PartitionKind,
        /// Whether only traffic sent by `name` is blocked.
        one_way: bool,
    },
    Heal {
        /// The node whose partitions are removed, or `None` for all nodes.
        name: Option<String>,
        /// If set, only the partition between `name` and this node is removed.
        other: Option<String>,
    },
    /// Creates a snapshot. The response is its name.
    Snapshot {
        name: Option<String>,
        /// Whether the snapshot is temporary and hidden from listings.
        hidden: bool,
    },
    /// Restores the cluster from the named snapshot.
    Restore {
        name: String,
        /// The text that describes the restored state in the response: a snapshot name or a point in time.
        #[serde(rename = "called")]
        label: String,
        /// Whether to restore even if the current state cannot be saved as a snapshot first.
        force: bool,
    },
    /// Starts archiving changes, with this backtrack window.
    #[serde(rename = "keep_moments")]
    EnableArchive(String),
    /// Sets the idle time after which the cluster pauses, such as `5m`, or disables auto-pause.
    SetAutoPause(Option<String>),
    /// Starts to resume a paused cluster, and responds with the status at once.
    Resume,
    /// Resumes a paused cluster, and then responds with the status.
    ResumeAndWait,
    /// Changes the backtrack window, or disables backtracking.
    SetBacktrackWindow(Option<String>),
    /// Adds the cluster to the registry, so that it can be part of a deployment.
    Enroll,
    /// Starts to apply the names and addresses that the registry has for the cluster.
    FollowRegistry,
    /// Shuts the cluster down.
    Down,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ProcessAction {
    Kill,
    Stop,
    Start,
    Pause,
    Resume,
    /// Erases a storage node's disk.
    LoseDisk,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ControlResponse {
    /// The request succeeded. Holds a message for the user.
    #[serde(rename = "done")]
    Success(String),
    Status(Box<StatusReport>),
    /// The response to [`ControlRequest::ApplySettings`].
    SettingsApplied {
        /// The server variables that take effect only after a restart.
        pending_restart: Vec<String>,
    },
    /// The response to [`ControlRequest::Enroll`].
    Enrolled {
        /// The options of `up` for another cluster in the same data directory.
        up_arguments: Vec<String>,
    },
    /// The response to [`ControlRequest::FollowRegistry`].
    Renamed {
        is_done: bool,
    },
    /// The request failed. Holds an error message that suggests what to do.
    #[serde(rename = "refused")]
    Rejected(String),
}

/// The destination of the response to a control request.
#[derive(Debug)]
pub(crate) enum ControlReplyTarget {
    Socket(tokio::net::UnixStream),
    Channel(oneshot::Sender<ControlResponse>),
}

impl ControlReplyTarget {
    /// Sends the response, ignoring a requester that has disconnected.
    pub(crate) async fn send(self, response: ControlResponse) {
        match self {
            ControlReplyTarget::Socket(mut stream) => {
                let _ = write_response(&mut stream, &response).await;
            }
            ControlReplyTarget::Channel(reply) => {
                let _ = reply.send(response);
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error(
        "the playground is not running (nothing listens on {path:?}): start it with {}",
        command_hint(path.parent().unwrap_or(path), "up")
    )]
    NotRunning { path: PathBuf },
    #[error("the playground did not respond on {path:?}: see its log in the data directory")]
    NoResponse { path: PathBuf, source: io::Error },
    #[error(
        "cannot parse the playground's response: it may have been started by a different version of borealis-node"
    )]
    InvalidResponse { source: serde_json::Error },
}

/// Listens for control requests. The caller holds the directory's lock, so an existing socket is stale.
pub(crate) fn listen(socket: &Path) -> io::Result<UnixListener> {
    let socket = socket_dir::resolve(socket);
    socket.parent().map(std::fs::create_dir_all).transpose()?;
    let _ = std::fs::remove_file(&socket);
    with_short_path(&socket, |path| UnixListener::bind(path))
}

/// Sends a control request and waits for the response.
pub(crate) fn send_request(
    socket: &Path,
    request: &ControlRequest,
    timeout: Duration,
) -> Result<ControlResponse, ControlError> {
    let path = || socket.to_path_buf();
    let connected = with_short_path(&socket_dir::resolve(socket), |path| UnixStream::connect(path));
    let mut stream = connected.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
            ControlError::NotRunning { path: path() }
        }
        _ => ControlError::NoResponse { path: path(), source: error },
    })?;
    let broken = |source| ControlError::NoResponse { path: path(), source };
    stream.set_read_timeout(Some(timeout)).map_err(broken)?;
    let mut line = serde_json::to_vec(request).expect("a control request serializes to JSON");
    line.push(b'\n');
    stream.write_all(&line).map_err(broken)?;
    let mut response = String::new();
    let read = BufReader::new(stream).read_line(&mut response).map_err(broken)?;
    if read == 0 {
        return Err(broken(io::ErrorKind::UnexpectedEof.into()));
    }
    serde_json::from_str(&response).map_err(|source| ControlError::InvalidResponse { source })
}

pub(crate) async fn read_request(stream: &mut tokio::net::UnixStream) -> io::Result<ControlRequest> {
    let mut line = String::new();
    tokio::io::BufReader::new(stream.take(REQUEST_BYTES_MAX)).read_line(&mut line).await?;
    serde_json::from_str(&line).map_err(io::Error::from)
}

async fn write_response(stream: &mut tokio::net::UnixStream, response: &ControlResponse) -> io::Result<()> {
    let mut line = serde_json::to_vec(response).expect("a control response serializes to JSON");
    line.push(b'\n');
    stream.write_all(&line).await?;
    stream.shutdown().await
}
