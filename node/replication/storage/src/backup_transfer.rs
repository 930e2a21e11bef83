//! Streams a packed base backup over the transport, between processes that share no disk.
//!
//! ```text
//! client   Hello, as an archive ▶             request for a target time ▶
//! server                          ◀ Welcome                               ◀ fragments, then an empty one; or a refusal
//! ```

use std::error::Error;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Buf, Bytes};
use node_base_backup::{BaseBackup, BaseBackupError};
use node_core::ids::Incarnation;
use node_core::wire::{Membership, PeerIdentity, Reply, Request};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::certificates::{Certificates, NodeRole};
use crate::disk::ignore_not_found;
use crate::node::random_id;
use crate::transport::{self, ConnectionClosed, Receiver, Sender, TransportError};

/// Maximum wait for the server's `Welcome`.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time without progress, while the server builds the base backup or the client does not read.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of received fragments waiting to be written to disk.
const QUEUED_FRAGMENTS_MAX: usize = 4;

#[derive(Debug, thiserror::Error)]
pub enum BackupTransferError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Closed(#[from] ConnectionClosed),
    #[error("the other node refused the backup transfer: {0}")]
    Refused(String),
    #[error("the other node did not respond in time during the backup transfer")]
    Timeout,
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error("cannot prepare the directory {0:?}")]
    Dir(PathBuf, #[source] io::Error),
}

/// Connects to a storage node or an archive, identifying as an archive, and waits for its `Welcome`.
pub(crate) async fn connect_as_archive(
    address: &str,
    cluster: &str,
    certificates: Option<&Certificates>,
    role: NodeRole,
) -> Result<(Sender<Request>, Receiver<Reply>, Membership), BackupTransferError> {
    let (sender, mut receiver) = transport::connect_to(address, certificates, role).await?;
    sender.send(&Request::Hello {
        peer: PeerIdentity::Archive { incarnation: Incarnation(random_id()) },
        cluster: cluster.to_owned(),
    })?;
    let greeting =
        timeout(HELLO_TIMEOUT, receiver.recv()).await.map_err(|_| BackupTransferError::Timeout)??;
    for reply in greeting.ok_or(ConnectionClosed)? {
        match reply {
            Reply::Welcome { membership, .. } => return Ok((sender, receiver, membership)),
            Reply::Refused { reason } => return Err(BackupTransferError::Refused(reason)),
            _ => {}
        }
    }
    Err(BackupTransferError::Timeout)
}

/// Fetches a base backup into `into`, replacing that directory. `target_time` is 0 for a storage node's
/// current rows, or else a point in time in an archive.
pub(crate) async fn fetch_base_backup(
    address: &str,
    cluster: &str,
    certificates: Option<&Certificates>,
    target_time: u64,
    into: &Path,
) -> Result<BaseBackup, BackupTransferError> {
    // An archive has no certificate of its own and presents the one for database instances.
    let role = if target_time == 0 { NodeRole::Storage } else { NodeRole::Instance };
    let (sender, mut receiver, _) = connect_as_archive(address, cluster, certificates, role).await?;
    sender.send(&Request::BaseBackup(target_time))?;
    ignore_not_found(std::fs::remove_dir_all(into))
        .map_err(|error| BackupTransferError::Dir(into.to_owned(), error))?;
    let (fragments, arriving) = mpsc::channel(QUEUED_FRAGMENTS_MAX);
    let (name, target_dir) = (PathBuf::from(address), into.to_owned());
    let receive = move || {
        BaseBackup::unpack_from(
            &name,
            &mut FragmentReader { fragments: arriving, rest: Bytes::new() },
            &target_dir,
        )
    };
    let received = tokio::task::spawn_blocking(receive);
    let refused = forward_fragments(&mut receiver, fragments).await;
    let received = received.await.map_err(|error| BackupTransferError::Refused(error.to_string()))?;
    // Prefer the transport's error, which explains why the stream ended early.
    refused.and(received.map_err(BackupTransferError::BaseBackup))
}

/// Forwards received fragments to the channel until the stream ends or the channel closes.
async fn forward_fragments(
    receiver: &mut Receiver<Reply>,
    fragments: mpsc::Sender<Bytes>,
) -> Result<(), BackupTransferError> {
    loop {
        let replies =
            timeout(IDLE_TIMEOUT, receiver.recv()).await.map_err(|_| BackupTransferError::Timeout)??;
        for reply in replies.ok_or(ConnectionClosed)? {
            let bytes = match reply {
                Reply::BaseBackup(bytes) => bytes,
                Reply::Refused { reason } => return Err(BackupTransferError::Refused(reason)),
                _ => continue,
            };
            if bytes.is_empty() || fragments.send(bytes).await.is_err() {
                return Ok(());
            }
        }
    }
}

/// Adapts a channel of received fragments to [`Read`].
struct FragmentReader {
    fragments: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Read for FragmentReader {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.rest.is_empty() {
            self.rest = self.fragments.blocking_recv().unwrap_or_default();
        }
        let count = self.rest.len().min(to.len());
        self.rest.copy_to_slice(&mut to[..count]);
        Ok(count)
    }
}

/// Sends a base backup, or the reason why there is none, and returns once it is all queued. Blocks, so it
/// must not run on a runtime thread.
pub(crate) fn send_base_backup(
    backup: Result<&BaseBackup, &dyn Error>,
    sender: &Sender<Reply>,
    runtime: &Handle,
) -> io::Result<()> {
    let mut writer = FragmentWriter { sender, runtime };
    let packed = backup.map_err(crate::error_chain).and_then(|backup| {
        backup.pack(Path::new("the connection"), &mut writer).map_err(|error| crate::error_chain(&error))
    });
    let last = match packed {
        Ok(()) => Reply::BaseBackup(Bytes::new()),
        Err(reason) => Reply::Refused { reason },
    };
    sender.send_bulk(&last).map_err(io::Error::other)
}

/// Adapts a connection to [`Write`], with backpressure.
struct FragmentWriter<'a> {
    sender: &'a Sender<Reply>,
    runtime: &'a Handle,
}

impl Write for FragmentWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let ready = self
            .runtime
            .block_on(async { timeout(IDLE_TIMEOUT, self.sender.wait_for_bulk_capacity()).await });
        ready.map_err(|_| io::ErrorKind::TimedOut)?.map_err(io::Error::other)?;
        // An empty fragment would signal the end of the stream.
        if !bytes.is_empty() {
            let fragment = Reply::BaseBackup(Bytes::copy_from_slice(bytes));
            self.sender.send_bulk(&fragment).map_err(io::Error::other)?;
        }
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
