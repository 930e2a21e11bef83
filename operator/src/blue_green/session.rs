//! Runs the blocking calls of a [`DeploymentController`], with connections that follow the two writers.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use crds::cluster::AuroraCluster;
use crds::names::ClusterName;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use mysql::Conn;
use node_api::MYSQL_PORT;
use node_api::blue_green::Side;
use node_api::replication::SourceConnection;
use node_setup::blue_green::{DeploymentController, DeploymentPlatform, IO_TIMEOUT};
use node_setup::sql::SqlError;
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::child_cache::ClusterRef;
use crate::context::Context;
use crate::controller::build::{credentials_secret_name, read_secret_value};
use crate::controller::observe::newest_writer;
use crate::endpoint_publisher::cached_instances;
use crate::setup::connection::{Connector, Credentials};

/// Interval at which a blocking call is checked for a writer that has changed.
const WRITER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
struct PlatformState {
    connectors: [Option<Connector>; 2],
    blue_source: Option<SourceConnection>,
    /// `Some(false)` once the controller has asked for the endpoints to move, and `Some(true)` once they have.
    has_moved_endpoints: Option<bool>,
}

/// Answers the controller from what the reconciliation has prepared, so that no blocking thread waits for the API server.
#[derive(Clone, Default)]
pub(super) struct KubernetesPlatform(Arc<Mutex<PlatformState>>);

impl DeploymentPlatform for KubernetesPlatform {
    fn connect(&mut self, side: Side) -> Result<Conn, SqlError> {
        let connector = self.0.lock().connectors[side as usize].clone();
        let connector =
            connector.ok_or_else(|| SqlError::Connection("the cluster has no writer".to_owned()))?;
        Ok(connector.builder("blue-green").io_timeout(IO_TIMEOUT).connect()?)
    }

    fn blue_source(&mut self) -> Result<SourceConnection, String> {
        self.0.lock().blue_source.clone().ok_or_else(|| "blue or its credentials do not exist".to_owned())
    }

    fn move_endpoints(&mut self) -> Result<bool, String> {
        Ok(*self.0.lock().has_moved_endpoints.get_or_insert(false))
    }
}

#[derive(Default)]
struct WriterRelay {
    login: Option<(ClusterRef, Credentials)>,
    /// The writer to which the relay leads. Dropping the handle ends the calls that wait for it.
    running: Option<(IpAddr, AbortOnDropHandle<()>)>,
}

/// The connections of one deployment, and what it remembers between reconciliations. Losing it only repeats steps.
pub(super) struct DeploymentSession {
    pub(super) id: String,
    /// Whether green has become an owner of the Secrets that its spec names.
    pub(super) has_shared_secrets: bool,
    context: Arc<Context>,
    platform: KubernetesPlatform,
    controller: Arc<Mutex<DeploymentController<KubernetesPlatform>>>,
    relays: [WriterRelay; 2],
}

impl DeploymentSession {
    pub(super) fn new(context: Arc<Context>, id: String) -> DeploymentSession {
        let platform = KubernetesPlatform::default();
        let controller = Arc::new(Mutex::new(DeploymentController::new(id.clone(), platform.clone())));
        DeploymentSession {
            id,
            has_shared_secrets: false,
            context,
            platform,
            controller,
            relays: Default::default(),
        }
    }

    /// Reads the clusters' current credentials.
    pub(super) async fn set_clusters(
        &mut self,
        blue: Option<&AuroraCluster>,
        green: Option<&AuroraCluster>,
    ) -> Result<(), kube::Error> {
        for (side, cluster) in [(Side::Blue, blue), (Side::Green, green)] {
            let mut login = None;
            if let Some(cluster) = cluster {
                let at = ClusterRef {
                    namespace: cluster.namespace().unwrap_or_default(),
                    name: cluster.name_any(),
                };
                let secrets: Api<Secret> = Api::namespaced(self.context.client.clone(), &at.namespace);
                let secret = secrets.get_opt(&credentials_secret_name(cluster)).await?;
                let credentials =
                    secret.and_then(|secret| Credentials::read(|key| read_secret_value(&secret, key)));
                login = credentials.map(|credentials| (at, credentials));
            }
            if self.relays[side as usize].login != login {
                self.relays[side as usize] = WriterRelay { login, running: None };
                self.platform.0.lock().connectors[side as usize] = None;
            }
        }
        self.platform.0.lock().blue_source =
            self.relays[Side::Blue as usize].login.as_ref().and_then(|(at, credentials)| {
                let service = ClusterName::new(&at.name)?.cluster_endpoint();
                Some(
                    credentials.source_connection(
                        self.context.settings.cluster_domain.host(&service, &at.namespace),
                    ),
                )
            });
        Ok(())
    }

    pub(super) fn awaits_endpoints(&self) -> bool {
        self.platform.0.lock().has_moved_endpoints == Some(false)
    }

    pub(super) fn confirm_endpoints(&self) {
        self.platform.0.lock().has_moved_endpoints = Some(true);
    }

    /// Runs a call of the controller on another thread.
    pub(super) async fn run<T: Send + 'static>(
        &mut self,
        call: impl FnOnce(&mut DeploymentController<KubernetesPlatform>) -> T + Send + 'static,
    ) -> T {
        self.follow_writers().await;
        let controller = self.controller.clone();
        let mut running = tokio::task::spawn_blocking(move || call(&mut controller.lock()));
        loop {
            match tokio::time::timeout(WRITER_CHECK_INTERVAL, &mut running).await {
                Ok(result) => return result.expect("a call of the controller does not panic"),
                Err(_) => self.follow_writers().await,
            }
        }
    }

    async fn follow_writers(&mut self) {
        for (index, relay) in self.relays.iter_mut().enumerate() {
            let Some((at, credentials)) = &relay.login else { continue };
            let instances = cached_instances(&self.context, at);
            let writer = newest_writer(instances.iter()).and_then(|(writer, _)| writer.pod.as_ref()?.address);
            if writer == relay.running.as_ref().map(|(address, _)| *address) {
                continue;
            }
            let started = match writer {
                // Without a relay, the side counts as unreachable until the next check.
                Some(writer) => {
                    Connector::start(SocketAddr::new(writer, MYSQL_PORT), credentials.clone()).await.ok()
                }
                None => None,
            };
            let (connector, task) = started.unzip();
            self.platform.0.lock().connectors[index] = connector;
            relay.running = writer.zip(task);
        }
    }
}
