//! Serves HTTP and HTTPS on one port by detecting a TLS handshake. Probes and metrics can use plain HTTP,
//! while a client that sends a password verifies the node's certificate first.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::serve::Listener;
use node_storage::certificates::Certificates;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;

/// The first byte of a TLS handshake. No HTTP request starts with it.
const TLS_HANDSHAKE_BYTE: u8 = 0x16;
/// Timeout for a connection to send its first byte and complete any TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of connections whose protocol detection or handshake is in progress.
const MAX_PENDING_HANDSHAKES: usize = 64;

pub(super) struct OptionalTlsListener {
    local: io::Result<SocketAddr>,
    established: mpsc::Receiver<(MaybeTlsStream, SocketAddr)>,
    _accepting: AbortOnDropHandle<()>,
}

impl OptionalTlsListener {
    pub(super) fn start(mut listener: TcpListener, certificates: Arc<Certificates>) -> OptionalTlsListener {
        let local = listener.local_addr();
        let (established_sender, established) = mpsc::channel(1);
        let accepting = tokio::spawn(async move {
            let mut handshakes = JoinSet::new();
            loop {
                tokio::select! {
                    (socket, remote) = Listener::accept(&mut listener), if handshakes.len() < MAX_PENDING_HANDSHAKES => {
                        let (certificates, established) = (certificates.clone(), established_sender.clone());
                        handshakes.spawn(async move {
                            // Drop connections that stay silent or fail the handshake.
                            if let Ok(Ok(stream)) = timeout(HANDSHAKE_TIMEOUT, detect_and_handshake(socket, &certificates)).await {
                                let _ = established.send((stream, remote)).await;
                            }
                        });
                    }
                    Some(_) = handshakes.join_next() => {}
                }
            }
        });
        OptionalTlsListener { local, established, _accepting: AbortOnDropHandle::new(accepting) }
    }
}

async fn detect_and_handshake(socket: TcpStream, certificates: &Certificates) -> io::Result<MaybeTlsStream> {
    let mut first = [0];
    if socket.peek(&mut first).await? == 1 && first[0] != TLS_HANDSHAKE_BYTE {
        return Ok(MaybeTlsStream::Plain(socket));
    }
    let acceptor = TlsAcceptor::from(certificates.server_config_without_client_auth());
    acceptor.accept(socket).await.map(|stream| MaybeTlsStream::Encrypted(Box::new(stream)))
}

impl Listener for OptionalTlsListener {
    type Io = MaybeTlsStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (MaybeTlsStream, SocketAddr) {
        match self.established.recv().await {
            Some(established) => established,
            // Unreachable in practice: the accept task lives as long as this listener.
            None => std::future::pending().await,
        }
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.local.as_ref().copied().map_err(|error| error.kind().into())
    }
}

pub(super) enum MaybeTlsStream {
    Plain(TcpStream),
    Encrypted(Box<TlsStream<TcpStream>>),
}

impl AsyncRead for MaybeTlsStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_read(cx, to),
            MaybeTlsStream::Encrypted(stream) => Pin::new(stream).poll_read(cx, to),
        }
    }
}

impl AsyncWrite for MaybeTlsStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_write(cx, from),
            MaybeTlsStream::Encrypted(stream) => Pin::new(stream).poll_write(cx, from),
        }
    }
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_flush(cx),
            MaybeTlsStream::Encrypted(stream) => Pin::new(stream).poll_flush(cx),
        }
    }
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_shutdown(cx),
            MaybeTlsStream::Encrypted(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
