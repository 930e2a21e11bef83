//! Connections that the caller polls with its own poller, instead of the async runtime.
//!
//! A polled socket is removed from the runtime, because each arriving frame would otherwise also wake the
//! runtime's thread. The runtime watches the socket again only while its send buffer is full.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

use node_core::wire::Wire;
use socket2::SockRef;
use tokio::net::tcp::OwnedWriteHalf;

use super::{RETRY_PAUSE, Receiver, TransportError, YIELD_AFTER_BYTES};

/// The write half of a socket that is registered with the runtime.
pub(super) struct RuntimeWriteHalf(Option<OwnedWriteHalf>);

impl RuntimeWriteHalf {
    fn stream(&self) -> &tokio::net::TcpStream {
        self.0.as_ref().expect("the half is taken only when it is dropped").as_ref()
    }
}

impl Drop for RuntimeWriteHalf {
    /// Closes the file descriptor without shutting down the connection, which may continue as a polled one.
    fn drop(&mut self) {
        if let Some(half) = self.0.take() {
            half.forget();
        }
    }
}

/// The socket to which an outbox writes.
#[derive(Clone)]
pub(super) enum WriteSocket {
    Runtime(Arc<RuntimeWriteHalf>),
    Polled(Arc<TcpStream>),
}

impl WriteSocket {
    pub(super) fn new(half: OwnedWriteHalf) -> WriteSocket {
        WriteSocket::Runtime(Arc::new(RuntimeWriteHalf(Some(half))))
    }
    pub(super) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            WriteSocket::Runtime(half) => half.stream().try_write(bytes),
            WriteSocket::Polled(socket) => (&**socket).write(bytes),
        }
    }
    /// Waits until another write is worth trying. That write reports any error of the socket.
    pub(super) async fn writable(&self) {
        match self {
            WriteSocket::Runtime(half) => drop(half.stream().writable().await),
            WriteSocket::Polled(socket) => match socket.try_clone().and_then(tokio::net::TcpStream::from_std)
            {
                Ok(registered) => drop(registered.writable().await),
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            },
        }
    }
    pub(super) fn shut_down(&self) {
        // The shutdown fails only if the peer has already disconnected.
        let _ = SockRef::from(self).shutdown(Shutdown::Both);
    }
}

impl AsFd for WriteSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            WriteSocket::Runtime(half) => half.stream().as_fd(),
            WriteSocket::Polled(socket) => socket.as_fd(),
        }
    }
}

/// Why [`PolledReceiver::read`] returned.
pub(crate) enum ReadOutcome {
    /// The socket has no more data.
    Drained,
    /// The socket may have more data, but other connections must be read first.
    Yielded,
    /// The peer closed the connection, or the connection failed.
    Ended(Result<(), TransportError>),
}

/// Receives messages without blocking.
pub(crate) struct PolledReceiver<M> {
    socket: Arc<TcpStream>,
    receiver: Receiver<M>,
}

impl<M: Wire> Receiver<M> {
    /// Removes the connection from the runtime. Fails with any error that followed the messages that were
    /// already received.
    pub(crate) fn into_polled(mut self) -> Result<PolledReceiver<M>, TransportError> {
        if let Some(error) = self.pending_error.take() {
            return Err(error);
        }
        let mut queued = self.outbox.queued.lock();
        let socket = queued.socket.as_fd().try_clone_to_owned().map_err(TransportError::Poll)?;
        let socket = Arc::new(TcpStream::from(socket));
        queued.socket = WriteSocket::Polled(socket.clone());
        drop(queued);
        self.socket = None;
        Ok(PolledReceiver { socket, receiver: self })
    }
}

impl<M: Wire> PolledReceiver<M> {
    /// Reads the socket through `scratch` and returns the complete messages. `is_closing` must be set if
    /// the poller reported a hang-up or an error, because no further event announces the end of the stream.
    pub(crate) fn read(&mut self, scratch: &mut [u8], is_closing: bool) -> (Vec<M>, ReadOutcome) {
        let outcome = self.fill_buffer(scratch, is_closing).unwrap_or_else(|error| {
            ReadOutcome::Ended(Err(TransportError::from_io(error, TransportError::Broken)))
        });
        let messages = self.receiver.decode_buffered();
        (messages, self.receiver.pending_error.take().map_or(outcome, |error| ReadOutcome::Ended(Err(error))))
    }
    fn fill_buffer(&mut self, scratch: &mut [u8], is_closing: bool) -> io::Result<ReadOutcome> {
        let mut total = 0;
        while total < YIELD_AFTER_BYTES {
            let count = match (&*self.socket).read(scratch) {
                Ok(0) => return Ok(ReadOutcome::Ended(Ok(()))),
                Ok(count) => count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(ReadOutcome::Drained),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            let Receiver { tls, buffer, .. } = &mut self.receiver;
            tls.as_mut().map_or(buffer, |tls| &mut tls.bytes).extend_from_slice(&scratch[..count]);
            self.receiver.decrypt_received()?;
            // A short read has emptied the socket, so a second system call to confirm that is not needed.
            if count < scratch.len() && !is_closing {
                return Ok(ReadOutcome::Drained);
            }
            total += count;
        }
        Ok(ReadOutcome::Yielded)
    }
}

impl<M> AsFd for PolledReceiver<M> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
