//! Infrastructure shared by the instance, storage and archive roles: status publishing, the HTTP server,
//! signals and graceful shutdown.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crds::names::Component;
use crds::node_tls::peer_name;
use crds::tls::NodeTlsMode;
use node_api::NodeStatus;
use node_core::quorum::ClusterMode;
use node_error_codes::ER_UNKNOWN_SYSTEM_VARIABLE;
use node_playground::ParameterError;
use node_storage::certificates::{CertificateNames, Certificates};
use node_storage::error_chain;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::args::{ClusterModeArg, CommonArgs, PeerArgs, PeerTls};
use crate::faults::FaultInjector;
use crate::http::{ArchiveApi, BaseBackupApi, HttpServer, HttpState, InstanceApi, MetricsFn};

/// A role failed to start or exited with an error.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeRoleError {
    /// An invalid argument that only the role can detect.
    #[error("{0}")]
    Argument(String),
    /// A file named on the command line cannot be read.
    #[error("cannot read {path:?}")]
    File { path: PathBuf, source: std::io::Error },
    #[error("cannot serve HTTP on {address}")]
    Http { address: SocketAddr, source: std::io::Error },
    #[error("cannot {action}")]
    System { action: &'static str, source: std::io::Error },
    #[error(transparent)]
    Role(Box<dyn std::error::Error + Send + Sync>),
    #[error(transparent)]
    Playground(node_playground::PlaygroundError),
}

impl NodeRoleError {
    /// Returns 2 for invalid user input and 1 for any other failure.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            NodeRoleError::Argument(_) | NodeRoleError::File { .. } => 2,
            NodeRoleError::Http { .. } | NodeRoleError::System { .. } | NodeRoleError::Role(_) => 1,
            NodeRoleError::Playground(error) => error.exit_code(),
        }
    }
}

pub(crate) fn to_cluster_mode(mode: ClusterModeArg) -> ClusterMode {
    match mode {
        ClusterModeArg::SingleMaster => ClusterMode::SingleMaster,
        ClusterModeArg::MultiMaster => ClusterMode::MultiMaster,
    }
}

/// Loads the certificates for mutual TLS between nodes. Returns `None` if mutual TLS is off.
pub(crate) fn load_peer_certificates(
    cluster: &str,
    peers: &PeerArgs,
) -> Result<Option<Arc<Certificates>>, NodeRoleError> {
    let Some(dir) = peers.peer_certificates.as_ref().filter(|_| peers.peer_tls != PeerTls::Disabled) else {
        return Ok(None);
    };
    let name = |component| peer_name(cluster, component);
    let read = CertificateNames::new(name(Component::Storage), name(Component::Instance))
        .and_then(|names| Certificates::read(dir, names, peers.peer_tls == PeerTls::Required));
    read.map(Some)
        .map_err(|error| NodeRoleError::Argument(format!("--peer-certificates: {}", error_chain(&error))))
}

/// Returns the mutual TLS mode to report in the node's status.
pub(crate) fn peer_tls_mode(certificates: Option<&Arc<Certificates>>) -> Option<NodeTlsMode> {
    certificates.map(|loaded| if loaded.required() { NodeTlsMode::Required } else { NodeTlsMode::Preferred })
}

/// Checks that a parameter exists and accepts the value.
pub(crate) fn check_parameter(name: &str, value: &str) -> Result<(), ParameterError> {
    node_instance::server::check_parameter(name, value).map_err(|error| match error.code {
        ER_UNKNOWN_SYSTEM_VARIABLE => ParameterError::Unknown,
        _ => ParameterError::InvalidValue(error.to_string()),
    })
}

/// Runs the main future of an instance, storage node or archive to completion on this thread.
pub(crate) fn run(role: impl Future<Output = Result<(), NodeRoleError>>) -> Result<(), NodeRoleError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| NodeRoleError::System { action: "start a runtime", source })?.block_on(role)
}

/// Returns a token that is cancelled by the first SIGTERM or SIGINT.
pub(crate) fn stop_on_signals() -> Result<CancellationToken, NodeRoleError> {
    let stop = CancellationToken::new();
    for (kind, name) in [(SignalKind::terminate(), "SIGTERM"), (SignalKind::interrupt(), "SIGINT")] {
        let mut stream =
            signal(kind).map_err(|source| NodeRoleError::System { action: "listen for signals", source })?;
        let stop = stop.clone();
        tokio::spawn(async move {
            if stream.recv().await.is_some() {
                info!(signal = name, "shutting down");
                stop.cancel();
            }
        });
    }
    Ok(stop)
}

/// The role-specific part of the HTTP API.
pub(crate) enum RoleHttpApi {
    Instance(InstanceApi),
    /// Base backup requests, if a snapshot directory is configured.
    Storage(Option<BaseBackupApi>),
    /// Restore and snapshot requests, if the archive serves them.
    Archive(Option<ArchiveApi>),
}

/// Runs a role's `work` and meanwhile serves its status over HTTP. `to_node_status` converts the role's
/// reports.
pub(crate) async fn serve<Report: Send + Sync + 'static, Error: std::error::Error + Send + Sync + 'static>(
    common: CommonArgs,
    mut reports: watch::Receiver<Report>,
    to_node_status: impl Fn(&Report) -> NodeStatus + Send + 'static,
    role_metrics: MetricsFn,
    (certificates, api): (Option<Arc<Certificates>>, RoleHttpApi),
    injector: Option<FaultInjector>,
    work: impl Future<Output = Result<(), Error>>,
) -> Result<(), NodeRoleError> {
    let (status_sender, status) = watch::channel(to_node_status(&reports.borrow()));
    let (instance, base_backups, archive) = match api {
        RoleHttpApi::Instance(instance) => (Some(instance), None, None),
        RoleHttpApi::Storage(base_backups) => (None, base_backups.map(Arc::new), None),
        RoleHttpApi::Archive(archive) => (None, None, archive),
    };
    let required_tls_key = certificates.as_ref().filter(|tls| tls.required()).map(|tls| tls.key_file());
    let faults = injector.as_ref().map(FaultInjector::status);
    let state = HttpState { status, role_metrics, instance, base_backups, archive, required_tls_key, faults };
    // The status stays available while the role shuts down.
    let http = HttpServer::start(common.http, state, certificates)?;
    info!(address = %http.address, "HTTP server listening");
    let started = injector.map_or(Ok(()), FaultInjector::start);
    started.map_err(|source| NodeRoleError::System {
        action: "start the thread for simulated faults",
        source,
    })?;
    let status_publisher = tokio::spawn(async move {
        loop {
            let status = to_node_status(&reports.borrow_and_update());
            status_sender.send_if_modified(|before| {
                let is_changed = *before != status;
                *before = status;
                is_changed
            });
            if reports.changed().await.is_err() {
                return;
            }
        }
    });
    let result = work.await;
    // Stopping the publisher ends the open watch requests, which the HTTP server would otherwise wait for.
    status_publisher.abort();
    let _ = status_publisher.await;
    http.stop();
    result.map_err(|error| NodeRoleError::Role(Box::new(error)))
}

/// Returns the host name.
pub(crate) fn hostname() -> Result<String, NodeRoleError> {
    node_os::host::name().map_err(|source| NodeRoleError::System { action: "read the host name", source })
}

/// Reads a small text file, without the newline at its end.
pub(crate) fn read_text(path: &Path) -> Result<String, NodeRoleError> {
    let text = std::fs::read_to_string(path)
        .map_err(|source| NodeRoleError::File { path: path.to_path_buf(), source })?;
    Ok(text.trim_end_matches(['\n', '\r']).to_owned())
}
