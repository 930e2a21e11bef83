//! The Unix socket of the container and of a temporary cluster. It routes like the cluster endpoint: each connection is handed off to the
//! current writer.
//!
//! Initialization scripts use the socket too. Until initialization is complete, connections from any other
//! process are closed, so that a health check cannot succeed early.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, PermissionsExt, symlink};
use std::os::unix::net::{UnixListener as StdListener, UnixStream as StdStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crds::cluster::ClusterMode;
use node_os::processes::ProcessTable;
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::sync::watch;

use crate::endpoint_routing::EndpointRoutes;
use crate::endpoints::{self, EndpointKind};

/// Delay after a failed accept. The likely cause is running out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of parent processes to inspect.
const ANCESTORS_MAX: usize = 256;

/// A Unix socket that is served until the cluster stops.
#[derive(Clone)]
pub(crate) struct ClientSocket {
    pub(super) path: PathBuf,
    public: Arc<AtomicBool>,
}

impl ClientSocket {
    /// Listens at the first usable one of `paths`, and links the others to it.
    pub(crate) fn start(
        paths: &[PathBuf],
        mode: ClusterMode,
        routes: watch::Receiver<EndpointRoutes>,
    ) -> io::Result<ClientSocket> {
        let (listener, path) = bind_and_link(paths)?;
        listener.set_nonblocking(true)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
        let listener = {
            let _entered = runtime.enter();
            UnixListener::from_std(listener)?
        };
        let socket = ClientSocket { path, public: Arc::default() };
        let serving = socket.clone().serve(listener, mode, routes);
        std::thread::Builder::new().name("unix-socket".into()).spawn(move || runtime.block_on(serving))?;
        Ok(socket)
    }

    /// Accepts connections from all processes from now on.
    pub(crate) fn open_to_all(&self) {
        self.public.store(true, Ordering::Release);
    }

    async fn serve(self, listener: UnixListener, mode: ClusterMode, routes: watch::Receiver<EndpointRoutes>) {
        let mut shutdown = routes.clone();
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = async { while shutdown.changed().await.is_ok() {} } => return,
            };
            if let Err(error) = accepted.and_then(|(client, _)| self.route(client, mode, &routes)) {
                tracing::warn!(%error, "the Unix socket cannot accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }

    fn route(
        &self,
        client: UnixStream,
        mode: ClusterMode,
        routes: &watch::Receiver<EndpointRoutes>,
    ) -> io::Result<()> {
        if !self.public.load(Ordering::Acquire) && !client.peer_cred()?.pid().is_some_and(is_own_process) {
            return Ok(());
        }
        let endpoint = match mode {
            ClusterMode::SingleMaster => EndpointKind::Cluster,
            ClusterMode::MultiMaster => EndpointKind::AnyInstance,
        };
        // An endpoint only passes the descriptor on, so the type of the socket does not matter to it.
        let client = TcpStream::from_std(OwnedFd::from(client.into_std()?).into())?;
        tokio::spawn(endpoints::handle_connection(client, endpoint, routes.clone()));
        Ok(())
    }
}

/// Returns whether a process is this one or one of its descendants.
fn is_own_process(pid: i32) -> bool {
    let parent = |pid: &u32| ProcessTable::read_one(*pid).ok()?.parent_of(*pid);
    let ancestors = std::iter::successors(u32::try_from(pid).ok(), parent);
    ancestors.take(ANCESTORS_MAX).any(|ancestor| ancestor == std::process::id())
}

fn bind_and_link(paths: &[PathBuf]) -> io::Result<(StdListener, PathBuf)> {
    let mut last_error = io::Error::from(ErrorKind::NotFound);
    for path in paths {
        match remove_stale(path).and_then(|()| StdListener::bind(path)) {
            Ok(listener) => {
                // As in MySQL, every user may connect and must then log in.
                fs::set_permissions(path, Permissions::from_mode(0o777))?;
                for alias in paths.iter().filter(|alias| *alias != path) {
                    // Clients can still use the socket's own path if a link cannot be created.
                    let _ = remove_stale(alias).and_then(|()| symlink(path, alias));
                }
                return Ok((listener, path.clone()));
            }
            Err(error) => {
                tracing::warn!(?path, %error, "cannot create the Unix socket at this path");
                last_error = error;
            }
        }
    }
    Err(last_error)
}

/// Removes a socket or link on which no server listens. Other files stay.
pub(crate) fn remove_stale(path: &Path) -> io::Result<()> {
    let kind = fs::symlink_metadata(path).map(|metadata| metadata.file_type());
    let is_stale =
        kind.is_ok_and(|kind| kind.is_socket() || kind.is_symlink()) && StdStream::connect(path).is_err();
    if is_stale { fs::remove_file(path) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_sockets_are_replaced_and_other_files_are_kept() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [live, file, stale, alias] = ["live", "file", "stale", "alias"].map(|name| dir.path().join(name));
        let _other_server = StdListener::bind(&live).expect("a socket");
        fs::write(&file, "kept").expect("written");
        symlink(&alias, &stale).expect("a dangling link");
        let paths = [live.clone(), file.clone(), stale.clone(), alias.clone()];
        let (_listener, path) = bind_and_link(&paths).expect("one path is usable");
        assert_eq!((path, fs::read_link(alias).expect("a link")), (stale.clone(), stale));
        assert!(!live.is_symlink());
        assert_eq!(fs::read_to_string(file).expect("a file"), "kept");
    }

    #[test]
    fn only_this_process_and_its_descendants_are_its_own() {
        let mut command = std::process::Command::new("cat");
        let mut child = command.stdin(std::process::Stdio::piped()).spawn().expect("cat starts");
        let pids = [std::process::id(), child.id(), std::os::unix::process::parent_id(), 0];
        assert_eq!(pids.map(|pid| is_own_process(pid.cast_signed())), [true, true, false, false]);
        child.wait().expect("cat ends with its input");
    }
}
