//! Socket calls and options.

use std::fs::File;
use std::io::{self, IoSlice};
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::net::{
    AddressFamily, RecvFlags, SendAncillaryBuffer, SendFlags, SocketType, bind, sendmsg, socket, sockopt,
};
use socket2::SockRef;

/// A path of this length fits into the address of a Unix socket, which holds 104 bytes on macOS and 108 on Linux.
const PATH_BYTES_MAX: usize = 100;

/// Binds a listener, unless another one already receives connections for this address.
pub fn listen_exclusively(address: SocketAddr) -> io::Result<TcpListener> {
    // macOS lets a listener take the connections for its address from one that has the wildcard address.
    if cfg!(target_os = "macos") && is_overlapping_address_in_use(address) {
        return Err(Errno::ADDRINUSE.into());
    }
    TcpListener::bind(address)
}

/// Like [`listen_exclusively`], for the current runtime.
pub fn listen_exclusively_in_runtime(address: SocketAddr) -> io::Result<tokio::net::TcpListener> {
    let listener = listen_exclusively(address)?;
    listener.set_nonblocking(true)?;
    tokio::net::TcpListener::from_std(listener)
}

fn is_overlapping_address_in_use(address: SocketAddr) -> bool {
    let (family, ip) = match (address, address.ip().is_unspecified()) {
        (SocketAddr::V4(_), true) => (AddressFamily::INET, Ipv4Addr::LOCALHOST.into()),
        (SocketAddr::V4(_), false) => (AddressFamily::INET, Ipv4Addr::UNSPECIFIED.into()),
        (SocketAddr::V6(_), true) => (AddressFamily::INET6, Ipv6Addr::LOCALHOST.into()),
        (SocketAddr::V6(_), false) => (AddressFamily::INET6, Ipv6Addr::UNSPECIFIED.into()),
    };
    // The probe does not listen, so no client can reach it.
    let bound = socket(family, SocketType::STREAM, None).and_then(|probe| {
        fcntl_setfd(&probe, FdFlags::CLOEXEC)?;
        sockopt::set_socket_reuseaddr(&probe, true)?;
        bind(&probe, &SocketAddr::new(ip, address.port()))
    });
    bound == Err(Errno::ADDRINUSE)
}

/// Makes a socket's reads block, and prepares it for [`try_send`].
pub fn block_only_reads(socket: &TcpStream) -> io::Result<()> {
    socket.set_nonblocking(false)?;
    // macOS ignores `MSG_DONTWAIT` when the send buffer is full.
    if cfg!(target_os = "macos") {
        socket.set_write_timeout(Some(Duration::from_millis(1)))?;
    }
    Ok(())
}

/// Sends what fits into the socket's buffer, or fails with `WouldBlock`. The Rust runtime ignores SIGPIPE.
pub fn try_send(socket: &TcpStream, parts: &[IoSlice<'_>]) -> io::Result<usize> {
    Ok(sendmsg(socket, parts, &mut SendAncillaryBuffer::default(), SendFlags::DONTWAIT)?)
}

/// Sets the timeout of reads. macOS rejects every option once the connection has ended, but reads then do not wait.
pub fn set_read_timeout(socket: &TcpStream, timeout: Duration) -> io::Result<()> {
    match socket.set_read_timeout(Some(timeout)) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => Ok(()),
        result => result,
    }
}

/// Ends both directions of a connection. On macOS, `Shutdown::Both` does nothing once reading has ended.
pub fn shut_down(socket: &TcpStream) {
    for direction in [Shutdown::Write, Shutdown::Read] {
        // The direction may have ended already.
        let _ = socket.shutdown(direction);
    }
}

/// Returns whether the peer has closed or lost the connection, even if data is still unread. Does not block.
pub fn is_disconnected(socket: impl AsFd) -> bool {
    let closed_by_peer = cfg_select! {
        target_os = "linux" => PollFlags::RDHUP,
        // macOS reports the end of the incoming stream as a hang-up, but only on request.
        _ => PollFlags::HUP,
    };
    let mut polled = [PollFd::new(&socket, closed_by_peer)];
    let ready = poll(&mut polled, Some(&Timespec::default()));
    ready.is_ok() && polled[0].revents().intersects(closed_by_peer | PollFlags::HUP | PollFlags::ERR)
}

/// Limits the unsent data in the kernel's buffer, and fails the connection if sent data stays unacknowledged for
/// `timeout`. On macOS, whose nodes share one host, the kernel's defaults apply.
pub fn limit_outstanding_data(socket: &SockRef<'_>, unsent_bytes: u32, timeout: Duration) -> io::Result<()> {
    cfg_select! {
        target_os = "linux" => {
            socket.set_tcp_user_timeout(Some(timeout))?;
            socket.set_tcp_notsent_lowat(unsent_bytes)?;
        }
        _ => { _ = (socket, unsent_bytes, timeout); }
    }
    Ok(())
}

/// The flags with which `recvmsg` receives descriptors without blocking. Pass each to [`close_on_exec`].
pub const RECEIVE_DESCRIPTORS: RecvFlags = cfg_select! {
    target_os = "linux" => RecvFlags::DONTWAIT.union(RecvFlags::CMSG_CLOEXEC),
    _ => RecvFlags::DONTWAIT,
};

/// Keeps other programs from inheriting a descriptor that was received with [`RECEIVE_DESCRIPTORS`].
pub fn close_on_exec(received: OwnedFd) -> io::Result<OwnedFd> {
    if cfg!(target_os = "macos") {
        fcntl_setfd(&received, FdFlags::CLOEXEC)?;
    }
    Ok(received)
}

/// Calls `open` with a path to a Unix socket that fits into an address, however deep the socket's directory is.
pub fn with_short_path<T>(socket: &Path, open: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    match (socket.parent(), socket.file_name()) {
        (Some(dir), Some(name)) if socket.as_os_str().len() > PATH_BYTES_MAX => {
            if cfg!(target_os = "linux") {
                // This needs no writable directory.
                let dir = File::open(dir)?;
                open(&Path::new("/proc/self/fd").join(dir.as_raw_fd().to_string()).join(name))
            } else {
                with_short_link(dir, |link| open(&link.join(name)))
            }
        }
        _ => open(socket),
    }
}

fn with_short_link<T>(dir: &Path, open: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    let parent = tempfile::Builder::new().prefix("borealis-").tempdir_in("/tmp")?;
    let link = parent.path().join("link");
    std::os::unix::fs::symlink(std::path::absolute(dir)?, &link)?;
    open(&link)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::{UnixListener, UnixStream};

    use super::*;

    fn connected_pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
    }

    #[test]
    fn wildcard_and_loopback_listeners_exclude_each_other() {
        let (wildcard, loopback) = (Ipv4Addr::UNSPECIFIED, Ipv4Addr::LOCALHOST);
        for (first, second) in [(wildcard, loopback), (loopback, wildcard)] {
            let listener = listen_exclusively((first, 0).into()).unwrap();
            let address = (second, listener.local_addr().unwrap().port()).into();
            assert!(is_overlapping_address_in_use(address));
            assert_eq!(listen_exclusively(address).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        }
        assert!(!is_overlapping_address_in_use((loopback, 0).into()));
    }

    #[test]
    fn sending_to_a_peer_that_does_not_read_would_block() {
        let (_peer, socket) = connected_pair();
        block_only_reads(&socket).unwrap();
        let bytes = vec![0; 1 << 20];
        let error = (0..1000).find_map(|_| try_send(&socket, &[IoSlice::new(&bytes)]).err());
        assert_eq!(error.unwrap().kind(), io::ErrorKind::WouldBlock);
    }

    #[test]
    fn unread_data_neither_hides_nor_imitates_a_disconnection() {
        let (mut peer, socket) = UnixStream::pair().unwrap();
        peer.write_all(b"a").unwrap();
        assert!(!is_disconnected(&socket));
        peer.shutdown(std::net::Shutdown::Write).unwrap();
        assert!(is_disconnected(&socket));
    }

    #[test]
    fn socket_in_a_deep_directory_is_reachable() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("d".repeat(200));
        std::fs::create_dir(&dir).unwrap();
        let (_listener, link) =
            with_short_link(&dir, |link| Ok((UnixListener::bind(link.join("a.sock"))?, link.to_owned())))
                .unwrap();
        assert!(!link.is_symlink());
        with_short_path(&dir.join("a.sock"), |path| UnixStream::connect(path)).unwrap();
    }
}
