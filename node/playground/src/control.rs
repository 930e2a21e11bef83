//! Orders to a running playground, over a Unix socket in its directory: one line of JSON each way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio::sync::oneshot;

use crate::customs::Custom;
use crate::layout::hint;
use crate::links::CutKind;
use crate::status::Report;

/// Longest path of a Unix socket that every system takes, in bytes.
const SOCKET_PATH_MAX: usize = 100;
/// Longest order, in bytes.
const ORDER_BYTES_MAX: u64 = 256 << 10;
/// How long a snapshot or a restore may take. Both read all rows once.
pub(crate) const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3_600);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Order {
    Status,
    /// Answer with the status once everything serves.
    Ready,
    /// Answer with the status once it is another one than this.
    Change(Box<Report>),
    Process(Verb, String),
    /// One more instance, of that name and promotion tier.
    AddInstance {
        name: String,
        tier: u8,
    },
    /// The instance ends, and is forgotten.
    RemoveInstance(String),
    /// Server variables, where they change, and promotion tiers by the instances' names: from now on, as far as that is possible without a
    /// restart and wanted. The answer names the variables that wait for one.
    Settings {
        parameters: Option<BTreeMap<String, String>>,
        #[serde(default)]
        at_restart: BTreeSet<String>,
        tiers: BTreeMap<String, u8>,
    },
    /// Another password for the database user.
    Password(String),
    /// All endpoints that lead to some instances.
    Customs(Vec<Custom>),
    /// The writer hands over, to the named replica or to the best one.
    FailOver(Option<String>),
    /// Aurora's manners, in the words of the command line; none: which there are.
    Realism(Vec<String>),
    Cut {
        name: String,
        /// From whom; everybody if nobody is named.
        other: Option<String>,
        kind: CutKind,
        /// Only what the first one sends.
        one_way: bool,
    },
    Heal {
        /// Of whom; all if nobody is named.
        name: Option<String>,
        /// Only those between the two.
        other: Option<String>,
    },
    /// The answer is the snapshot's name.
    Snapshot {
        name: Option<String>,
        /// It is not for people, and removed soon.
        hidden: bool,
    },
    /// Back to the snapshot of that name.
    Restore {
        name: String,
        /// What the answer says that the cluster is back at.
        called: String,
        /// Also if what the cluster has now cannot be kept.
        force: bool,
    },
    /// From now on the history is kept for so long.
    KeepMoments(String),
    /// End everything.
    Down,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verb {
    Kill,
    Stop,
    Start,
    Pause,
    Resume,
    /// A storage node's disk is emptied.
    LoseDisk,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Answer {
    /// It is done; in one sentence.
    Done(String),
    Status(Box<Report>),
    /// It cannot be done; in one sentence that says what to do instead.
    Refused(String),
}

/// Whoever has given an order and waits for the answer.
#[derive(Debug)]
pub(crate) enum Asker {
    Command(tokio::net::UnixStream),
    Console(oneshot::Sender<Answer>),
}

impl Asker {
    /// Whoever asked may have gone away.
    pub(crate) async fn answer(self, answer: Answer) {
        match self {
            Asker::Command(mut stream) => {
                let _ = write_answer(&mut stream, &answer).await;
            }
            Asker::Console(reply) => {
                let _ = reply.send(answer);
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error(
        "the playground is not running (nothing listens on {path:?}): start it with {}",
        hint(path.parent().unwrap_or(path), "up")
    )]
    NotRunning { path: PathBuf },
    #[error("the playground did not answer on {path:?}: see its log in the data directory")]
    Broken { path: PathBuf, source: io::Error },
    #[error("the playground's answer is not understood: was it started by another version?")]
    Strange { source: serde_json::Error },
}

/// Calls `open` with a path to the socket that is short enough for a socket address, however deep its directory is.
fn by_short_path<T>(socket: &Path, open: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    match (socket.parent(), socket.file_name()) {
        (Some(dir), Some(name)) if socket.as_os_str().len() > SOCKET_PATH_MAX => {
            let dir = File::open(dir)?;
            open(&Path::new("/proc/self/fd").join(dir.as_raw_fd().to_string()).join(name))
        }
        _ => open(socket),
    }
}

/// Listens for orders. The caller holds the directory's lock, so an existing socket is stale.
pub(crate) fn listen(socket: &Path) -> io::Result<UnixListener> {
    let _ = std::fs::remove_file(socket);
    by_short_path(socket, |path| UnixListener::bind(path))
}

/// Gives an order and waits for the answer.
pub(crate) fn ask(socket: &Path, order: &Order, patience: Duration) -> Result<Answer, ControlError> {
    let path = || socket.to_path_buf();
    let mut stream =
        by_short_path(socket, |path| UnixStream::connect(path)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
                ControlError::NotRunning { path: path() }
            }
            _ => ControlError::Broken { path: path(), source: error },
        })?;
    let broken = |source| ControlError::Broken { path: path(), source };
    stream.set_read_timeout(Some(patience)).map_err(broken)?;
    let mut line = serde_json::to_vec(order).expect("an order of plain values serialises");
    line.push(b'\n');
    stream.write_all(&line).map_err(broken)?;
    let mut answer = String::new();
    let read = BufReader::new(stream).read_line(&mut answer).map_err(broken)?;
    if read == 0 {
        return Err(broken(io::ErrorKind::UnexpectedEof.into()));
    }
    serde_json::from_str(&answer).map_err(|source| ControlError::Strange { source })
}

pub(crate) async fn read_order(stream: &mut tokio::net::UnixStream) -> io::Result<Order> {
    let mut line = String::new();
    tokio::io::BufReader::new(stream.take(ORDER_BYTES_MAX)).read_line(&mut line).await?;
    serde_json::from_str(&line).map_err(io::Error::from)
}

async fn write_answer(stream: &mut tokio::net::UnixStream, answer: &Answer) -> io::Result<()> {
    let mut line = serde_json::to_vec(answer).expect("an answer of plain values serialises");
    line.push(b'\n');
    stream.write_all(&line).await?;
    stream.shutdown().await
}
