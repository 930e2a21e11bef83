//! Socket handoff: receives client connections that another process on this host has accepted.
//!
//! The socket's file descriptor is passed, so the accepting process does not relay any traffic. Both
//! processes then hold the socket. The server shuts the connection down for both; the sender can also call
//! `shutdown` if the server is unresponsive.
//!
//! Each connection comes with the write end of a pipe, which the server keeps for the life of the connection.
//! The sender keeps the read end and sees EOF when the connection ends or the server process dies.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, PipeReader};
use std::mem::MaybeUninit;
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use node_os::socket::{RECEIVE_DESCRIPTORS, close_on_exec};
use rustix::cmsg_space;
use rustix::io::Errno;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, recvmsg,
    sendmsg,
};

/// The server's end of the Unix socket over which it receives client connections from another process. The
/// Unix socket is passed to the server process as its standard input.
#[derive(Debug)]
pub struct HandoffReceiver(UnixStream);

/// The sending end of the Unix socket over which accepted client connections are passed to the server
/// process.
#[derive(Debug)]
pub struct HandoffSender(UnixStream);

pub(crate) struct HandedOffConnection {
    pub(crate) client: TcpStream,
    /// A pipe that must stay open for the life of the connection. Closing it tells the sending process that
    /// the connection has ended.
    pub(crate) pipe: OwnedFd,
}

impl HandoffReceiver {
    /// Creates a connected sender and receiver.
    pub fn new() -> io::Result<(HandoffSender, HandoffReceiver)> {
        let (sender, receiver) = UnixStream::pair()?;
        sender.set_nonblocking(true)?;
        Ok((HandoffSender(sender), HandoffReceiver(receiver)))
    }

    /// Takes over this process's standard input, which must be a Unix socket, and replaces it with
    /// `/dev/null`.
    pub fn from_stdin() -> io::Result<HandoffReceiver> {
        let receiver = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        receiver.local_addr()?;
        // The socket closes only with its last descriptor, so do not leave a copy as standard input.
        rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
        Ok(HandoffReceiver(receiver))
    }

    /// Receives the next connection. Returns `None` if the sender has closed, and `WouldBlock` if no
    /// connection is pending.
    pub(crate) fn next(&self) -> io::Result<Option<HandedOffConnection>> {
        let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(2))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let received = recvmsg(&self.0, &mut [IoSliceMut::new(&mut [0])], &mut control, RECEIVE_DESCRIPTORS)?;
        if received.bytes == 0 {
            return Ok(None);
        }
        let mut descriptors = control.drain().filter_map(descriptors).flatten();
        match (descriptors.next(), descriptors.next()) {
            (Some(client), Some(pipe)) => Ok(Some(HandedOffConnection {
                client: close_on_exec(client)?.into(),
                pipe: close_on_exec(pipe)?,
            })),
            // The connection is lost; the sender sees EOF on the pipe.
            _ => Err(io::Error::other("out of file descriptors for a handed-off connection")),
        }
    }
}

fn descriptors(message: RecvAncillaryMessage<'_>) -> Option<impl Iterator<Item = OwnedFd>> {
    match message {
        RecvAncillaryMessage::ScmRights(descriptors) => Some(descriptors),
        _ => None,
    }
}

impl AsFd for HandoffReceiver {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl From<HandoffReceiver> for OwnedFd {
    fn from(receiver: HandoffReceiver) -> OwnedFd {
        receiver.0.into()
    }
}

impl HandoffSender {
    /// Passes a connection to the server without blocking. The returned pipe reaches EOF when the connection
    /// ends. Fails with `WouldBlock` if too many connections are pending (wait until
    /// [`HandoffSender::socket`] is writable), and with any other error if the server is gone.
    pub fn hand_off(&self, client: &TcpStream) -> io::Result<PipeReader> {
        let (ended, pipe) = io::pipe()?;
        let descriptors = [client.as_fd(), pipe.as_fd()];
        let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(2))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        assert!(
            control.push(SendAncillaryMessage::ScmRights(&descriptors)),
            "the control buffer is sized for two descriptors"
        );
        // Send one byte per connection: a stream socket carries descriptors only together with data.
        match sendmsg(&self.0, &[IoSlice::new(&[0])], &mut control, SendFlags::empty()) {
            Ok(_) => Ok(ended),
            // This is how macOS reports that the socket has no room for the descriptors.
            Err(Errno::MSGSIZE) => Err(io::ErrorKind::WouldBlock.into()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns a clone of the socket, for waiting until it is writable.
    pub fn socket(&self) -> io::Result<UnixStream> {
        self.0.try_clone()
    }
}
