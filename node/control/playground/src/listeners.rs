//! A thread that accepts connections on several listeners. The endpoints use one such thread and the fault
//! proxies another.

use std::io;
use std::net::TcpListener as StdListener;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time;

/// Maximum number of concurrent connections per listener.
const CONNECTIONS_MAX: usize = 20_000;
/// Delay after a failed accept. The likely cause is running out of file descriptors, which closing
/// connections will free.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Serves connections on a new thread until the senders of all watch channels are dropped. Each listener has
/// a routing target and a watch channel, both of which are passed to the handler of each of its connections.
/// `name` identifies the listeners in the log.
pub(crate) fn start<Target, SharedState, ConnectionFuture>(
    thread: &str,
    name: &'static str,
    listeners: Vec<(StdListener, Target, watch::Receiver<SharedState>)>,
    connection: fn(TcpStream, Target, watch::Receiver<SharedState>) -> ConnectionFuture,
) -> io::Result<JoinHandle<()>>
where
    Target: Clone + Send + 'static,
    SharedState: Send + Sync + 'static,
    ConnectionFuture: Future<Output = ()> + Send + 'static,
{
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    let mut serving = JoinSet::new();
    let entered = runtime.enter();
    for (listener, target, shared_state) in listeners {
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        serving.spawn(accept_loop(name, listener, target, shared_state, connection));
    }
    drop(entered);
    std::thread::Builder::new()
        .name(thread.into())
        .spawn(move || runtime.block_on(async move { while serving.join_next().await.is_some() {} }))
}

async fn accept_loop<Target: Clone, SharedState, ConnectionFuture: Future<Output = ()> + Send + 'static>(
    name: &'static str,
    listener: TcpListener,
    target: Target,
    shared_state: watch::Receiver<SharedState>,
    connection: fn(TcpStream, Target, watch::Receiver<SharedState>) -> ConnectionFuture,
) {
    let mut connections = JoinSet::new();
    let mut shutdown = shared_state.clone();
    loop {
        let full = connections.len() >= CONNECTIONS_MAX;
        tokio::select! {
            accepted = listener.accept(), if !full => match accepted {
                Ok((client, _)) => {
                    connections.spawn(connection(client, target.clone(), shared_state.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "{name} cannot accept a connection");
                    time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
            Some(_) = connections.join_next() => {}
            () = async { while shutdown.changed().await.is_ok() {} } => return,
        }
    }
}
