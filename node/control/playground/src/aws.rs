//! `up --aws PORT`: serves the Amazon RDS API (`node_aws`) with playgrounds as its clusters.
//!
//! This process runs no cluster itself. As with a plain `up`, each cluster has its own supervisor and is
//! changed through control requests ([`runner`]). The first cluster uses the data directory itself, so that
//! `status`, `kill` and the other commands find it. Further clusters get subdirectories ([`clusters`]).

mod clusters;
mod deployments;
mod platform;
mod runner;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use node_aws::RdsService;
use node_aws::metadata::FileMetadataStore;
use tokio::net::UnixStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use crate::PlaygroundError;
use crate::args::UpArgs;
use crate::commands::{print_line, system_error};
use crate::container::ParameterValidator;
use crate::control::{self, ControlError, ControlReplyTarget, ControlRequest, ControlResponse};
use crate::data_dir::{DataDir, DataDirError};
use crate::ports;
use crate::up::start_in_background;

use self::clusters::{ClusterNotification, PlaygroundPlatform};

/// File that holds the RDS API's metadata.
const METADATA_FILE: &str = "rds.json";
/// Timeout for all clusters to shut down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(90);
/// Interval at which the service observes the clusters even without a change, so that it finishes deferred work.
const OBSERVATION_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between checks of whether the background process is listening.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs the RDS API, in the background if `--detach` is set.
pub(crate) fn up(
    args: &UpArgs,
    port: u16,
    layout: &DataDir,
    check: ParameterValidator,
) -> Result<(), PlaygroundError> {
    let api_dir = layout.aws_api_dir();
    let dir_lock = api_dir.create_and_lock()?;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let listener = match node_os::socket::listen_exclusively(address) {
        Ok(listener) => listener,
        Err(error) => {
            if !api_dir.root().join(METADATA_FILE).exists() {
                api_dir.remove(dir_lock)?;
            }
            return Err(PlaygroundError::Rejected(format!(
                "cannot serve the RDS API on {address} (--aws): {error}"
            )));
        }
    };
    if args.detach && !args.supervise {
        drop((dir_lock, listener));
        return start_api_in_background(args, &api_dir);
    }
    let address = listener.local_addr().map_err(system_error("listen for RDS API requests"))?;
    let (notifications, incoming) = mpsc::channel();
    let clusters = Arc::new(PlaygroundPlatform::open(args, layout.clone(), check, notifications.clone())?);
    let (service, event_thread) = service(&clusters, &api_dir, incoming)?;
    if let Err(error) = clusters.start_all(args) {
        clusters.stop_all();
        return Err(error);
    }
    let text = startup_message(address);
    if !args.supervise {
        print_line(&text);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(system_error("start the runtime"))?;
    let reply_to = runtime.block_on(async {
        tokio::select! {
            served = node_aws::serve(listener, service) => served.map(|()| None),
            ended = wait_for_shutdown(&api_dir, &text) => ended,
        }
    });
    clusters.stop_all();
    let _ = notifications.send(ClusterNotification::Shutdown);
    let _ = event_thread.join();
    let reply_to = reply_to.map_err(system_error("serve the RDS API"))?;
    if let Some(reply_to) = reply_to {
        runtime.block_on(
            ControlReplyTarget::Socket(reply_to)
                .send(ControlResponse::Success("all clusters have stopped".into())),
        );
    }
    let _ = std::fs::remove_file(api_dir.control_socket());
    drop(dir_lock);
    Ok(())
}

/// Creates the RDS API service for these clusters, and starts the thread that notifies the service of their
/// status changes.
fn service(
    clusters: &Arc<PlaygroundPlatform>,
    api_dir: &DataDir,
    notifications: mpsc::Receiver<ClusterNotification>,
) -> Result<(Arc<RdsService>, JoinHandle<()>), PlaygroundError> {
    let file = api_dir.root().join(METADATA_FILE);
    let service = RdsService::open(clusters.clone(), FileMetadataStore(file.clone()), None);
    let service = service.map_err(DataDirError::io("read", &file))?;
    let service = Arc::new(service);
    let event_service = service.clone();
    let event_thread = std::thread::Builder::new().name("aws-events".into()).spawn(move || {
        loop {
            match notifications.recv_timeout(OBSERVATION_INTERVAL) {
                Ok(ClusterNotification::Changed) | Err(RecvTimeoutError::Timeout) => {
                    event_service.observe_clusters()
                }
                Ok(ClusterNotification::Started(cluster)) => event_service.on_cluster_started(&cluster),
                Ok(ClusterNotification::Shutdown) | Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    });
    Ok((service, event_thread.map_err(system_error("start a thread"))?))
}

/// Serves the RDS API for the cluster that this process runs, until the sender of `shutdown` is dropped.
pub(crate) fn serve_for_container(
    layout: &DataDir,
    cluster: &str,
    address: SocketAddr,
    check: ParameterValidator,
    shutdown: oneshot::Receiver<()>,
) -> Result<JoinHandle<()>, PlaygroundError> {
    let api_dir = layout.aws_api_dir();
    let dir_lock = api_dir.create_and_lock()?;
    let listener = ports::listen(address)?;
    let (notifications, incoming) = mpsc::channel();
    let clusters = Arc::new(PlaygroundPlatform::attach_to_cluster(
        layout.clone(),
        cluster,
        check,
        notifications.clone(),
    )?);
    let (service, event_thread) = service(&clusters, &api_dir, incoming)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(system_error("start the runtime"))?;
    let serving = std::thread::Builder::new().name("aws".into()).spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                Err(error) = node_aws::serve(listener, service) => tracing::error!(%error, "the RDS API server failed"),
                _ = shutdown => {}
            }
        });
        let _ = notifications.send(ClusterNotification::Shutdown);
        let _ = event_thread.join();
        drop(dir_lock);
    });
    serving.map_err(system_error("start a thread"))
}

fn startup_message(address: SocketAddr) -> String {
    format!(
        "The Amazon RDS API is at http://{address}. To use it from this shell, run:\n\n\
         export AWS_ENDPOINT_URL=http://{address} AWS_REGION=eu-west-1 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test\n\n\
         Then: aws rds describe-db-clusters"
    )
}

/// Waits for a signal or a `down` request. Returns the connection of the `down` request.
async fn wait_for_shutdown(api_dir: &DataDir, ready: &str) -> std::io::Result<Option<UnixStream>> {
    let listener = control::listen(&api_dir.control_socket())?;
    let (mut interrupted, mut terminated) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    loop {
        tokio::select! {
            _ = interrupted.recv() => return Ok(None),
            _ = terminated.recv() => return Ok(None),
            accepted = listener.accept() => {
                let mut stream = accepted?.0;
                match control::read_request(&mut stream).await {
                    Ok(ControlRequest::Down) => return Ok(Some(stream)),
                    Ok(ControlRequest::WaitUntilReady) => ControlReplyTarget::Socket(stream).send(ControlResponse::Success(ready.to_owned())).await,
                    Ok(_) | Err(_) => {
                        let text = "this directory belongs to the RDS API server: pass a cluster's directory with --data-dir";
                        ControlReplyTarget::Socket(stream).send(ControlResponse::Rejected(text.into())).await;
                    }
                }
            }
        }
    }
}

fn start_api_in_background(args: &UpArgs, api_dir: &DataDir) -> Result<(), PlaygroundError> {
    let timeout = Duration::from_secs(args.wait);
    let started = Instant::now();
    let mut process = start_in_background(api_dir, &[])?;
    while started.elapsed() < timeout {
        match control::send_request(&api_dir.control_socket(), &ControlRequest::WaitUntilReady, timeout) {
            Ok(ControlResponse::Success(text)) => {
                print_line(&text);
                return Ok(());
            }
            Ok(_) => break,
            Err(ControlError::NotRunning { .. } | ControlError::NoResponse { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if let Ok(Some(status)) = process.try_wait() {
            let log = api_dir.log_tail("playground", 5).join("\n");
            return Err(PlaygroundError::BackgroundExited { how: status.to_string(), log });
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
    let log = api_dir.log_tail("playground", 5).join("\n");
    Err(PlaygroundError::BackgroundExited { how: "the RDS API server did not respond in time".into(), log })
}

/// Stops this directory's RDS API server and all its clusters. Returns false if there is no such server.
pub(crate) fn down(layout: &DataDir, keep_data: bool) -> Result<bool, PlaygroundError> {
    let api_dir = layout.aws_api_dir();
    if !api_dir.root().exists() {
        return Ok(false);
    }
    let dir_lock =
        match control::send_request(&api_dir.control_socket(), &ControlRequest::Down, SHUTDOWN_TIMEOUT) {
            Ok(_) => api_dir.lock_after_supervisor_exits()?,
            Err(ControlError::NotRunning { .. }) => match api_dir.try_lock() {
                // The API runs inside a container's cluster process and stops with it.
                Err(DataDirError::AlreadyRunning { .. }) => return Ok(false),
                dir_lock => dir_lock?,
            },
            Err(error) => return Err(error.into()),
        };
    if keep_data {
        let (dir, up) = (layout.root().display(), layout.command_hint("up --aws PORT"));
        print_line(&format!("Stopped. The data is kept in {dir}. To start again, run {up}."));
        return Ok(true);
    }
    for cluster_dir in clusters::cluster_dirs(layout) {
        let dir_lock = cluster_dir.lock_after_supervisor_exits()?;
        cluster_dir.remove(dir_lock)?;
    }
    let removed = [api_dir.root().to_path_buf(), layout.clusters_dir()];
    drop(dir_lock);
    for path in removed.iter().filter(|path| path.exists()) {
        std::fs::remove_dir_all(path).map_err(DataDirError::io("remove", path))?;
    }
    // Removing the directory fails harmlessly if it still has other content, such as snapshots.
    let _ = std::fs::remove_dir(layout.root());
    print_line(&format!("Stopped. All data was deleted from {}.", layout.root().display()));
    Ok(true)
}
