//! Seeds on their way between processes that have no disk in common: as one file, piece by piece, over the carrier.
//!
//! ```text
//! whoever wants one   Hello, as an archive ▶           Seed(moment) ▶
//! whoever has it                           ◀ Welcome                ◀ pieces, and an empty one; or why there is none
//! ```

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Buf, Bytes};
use node_base_backup::{Seed, SeedError};
use node_core::ids::RunId;
use node_core::wire::{Membership, Peer, Reply, Request};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::carrier::{self, CarrierError, Closed, Receiver, Sender};
use crate::certificates::{Certificates, Part};
use crate::disk::removed;
use crate::node::random;

/// How long somebody may take to greet.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long a seed may be in the making, and its reader may read nothing.
const SILENCE: Duration = Duration::from_secs(600);
/// Pieces that wait for the disk.
const PIECES: usize = 4;

#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    #[error(transparent)]
    Carrier(#[from] CarrierError),
    #[error(transparent)]
    Closed(#[from] Closed),
    #[error("it refuses: {0}")]
    Refused(String),
    #[error("it does not answer")]
    Silent,
    #[error(transparent)]
    Seed(#[from] SeedError),
    #[error("cannot make room in {0:?}")]
    Dir(PathBuf, #[source] io::Error),
}

/// Greets a storage node, or an archive, as an archive does.
pub(crate) async fn greet(
    address: &str,
    cluster: &str,
    certificates: Option<&Certificates>,
    part: Part,
) -> Result<(Sender<Request>, Receiver<Reply>, Membership), TransferError> {
    let (sender, mut receiver) = carrier::connect_to(address, certificates, part).await?;
    sender.send(&Request::Hello {
        peer: Peer::Archive { run: RunId(random()) },
        cluster: cluster.to_owned(),
    })?;
    let greeting = timeout(PATIENCE, receiver.recv()).await.map_err(|_| TransferError::Silent)??;
    for reply in greeting.ok_or(Closed)? {
        match reply {
            Reply::Welcome { membership, .. } => return Ok((sender, receiver, membership)),
            Reply::Refused { reason } => return Err(TransferError::Refused(reason)),
            _ => {}
        }
    }
    Err(TransferError::Silent)
}

/// Has a storage node send its rows (0), or an archive those of a moment. `into`: a directory, which is made anew.
pub(crate) async fn fetch(
    address: &str,
    cluster: &str,
    certificates: Option<&Certificates>,
    moment: u64,
    into: &Path,
) -> Result<Seed, TransferError> {
    // An archive shows the certificate of those who follow storage nodes.
    let part = if moment == 0 { Part::Storage } else { Part::Instance };
    let (sender, mut receiver, _) = greet(address, cluster, certificates, part).await?;
    sender.send(&Request::Seed(moment))?;
    removed(std::fs::remove_dir_all(into)).map_err(|error| TransferError::Dir(into.to_owned(), error))?;
    let (pieces, arriving) = mpsc::channel(PIECES);
    let (name, place) = (PathBuf::from(address), into.to_owned());
    let receive =
        move || Seed::receive(&name, &mut Arriving { pieces: arriving, rest: Bytes::new() }, &place);
    let received = tokio::task::spawn_blocking(receive);
    let refused = pass_on(&mut receiver, pieces).await;
    let received = received.await.map_err(|error| TransferError::Refused(error.to_string()))?;
    // Why it has come to an end too early says more than that it has.
    refused.and(received.map_err(TransferError::Seed))
}

/// Until the end, or until nobody wants more.
async fn pass_on(receiver: &mut Receiver<Reply>, pieces: mpsc::Sender<Bytes>) -> Result<(), TransferError> {
    loop {
        let replies = timeout(SILENCE, receiver.recv()).await.map_err(|_| TransferError::Silent)??;
        for reply in replies.ok_or(Closed)? {
            let bytes = match reply {
                Reply::Seed(bytes) => bytes,
                Reply::Refused { reason } => return Err(TransferError::Refused(reason)),
                _ => continue,
            };
            if bytes.is_empty() || pieces.send(bytes).await.is_err() {
                return Ok(());
            }
        }
    }
}

/// What has arrived, for whoever reads a file.
struct Arriving {
    pieces: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Read for Arriving {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.rest.is_empty() {
            self.rest = self.pieces.blocking_recv().unwrap_or_default();
        }
        let count = self.rest.len().min(to.len());
        self.rest.copy_to_slice(&mut to[..count]);
        Ok(count)
    }
}

/// Sends a seed, or why there is none, and returns when that is on its way. Not from a thread of the runtime.
pub(crate) fn send(seed: Result<&Seed, String>, sender: &Sender<Reply>, runtime: &Handle) -> io::Result<()> {
    let mut leaving = Leaving { sender, runtime };
    let packed = seed.and_then(|seed| {
        seed.pack(Path::new("the connection"), &mut leaving).map_err(|error| crate::chain(&error))
    });
    let last = match packed {
        Ok(()) => Reply::Seed(Bytes::new()),
        Err(reason) => Reply::Refused { reason },
    };
    sender.send_bulk(&last).map_err(io::Error::other)
}

/// What is written leaves once there is room.
struct Leaving<'a> {
    sender: &'a Sender<Reply>,
    runtime: &'a Handle,
}

impl Write for Leaving<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let ready = self.runtime.block_on(async { timeout(SILENCE, self.sender.ready()).await });
        ready.map_err(|_| io::ErrorKind::TimedOut)?.map_err(io::Error::other)?;
        // An empty piece would be the end.
        if !bytes.is_empty() {
            let piece = Reply::Seed(Bytes::copy_from_slice(bytes));
            self.sender.send_bulk(&piece).map_err(io::Error::other)?;
        }
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
