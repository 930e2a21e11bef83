//! The `AuroraBlueGreen` controller (docs/rfcs/0029-blue-green.md). It creates green, runs the steps of
//! [`node_setup::blue_green`], and reports their progress.
//!
//! Invariant: the progress is stored in the clusters' volumes and in Kubernetes objects, and every step can be
//! repeated. The operator can therefore stop at any point.

pub(crate) mod green;
mod handover;
pub(crate) mod role;
mod session;
mod status;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crds::blue_green::{AuroraBlueGreen, AuroraBlueGreenStatus, DeploymentState, FINALIZER};
use crds::cluster::{API_VERSION, AuroraCluster};
use crds::names::{ANNOTATION_GREEN_OF, ClusterName};
use futures::StreamExt;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::runtime::controller::{Action, Controller, Error as ControllerError};
use kube::runtime::watcher;
use kube::{Api, Resource, ResourceExt};
use node_api::MYSQL_PORT;
use node_api::blue_green::{DeploymentMember, DeploymentStatus, Side};
use node_setup::blue_green::DeploymentError;
use node_setup::sql::SqlError;
use serde_json::{Value, json};
use tokio::time::sleep;
use tracing::warn;

use crate::child_cache::{WATCH_TIMEOUT_SECONDS, cluster_selector};
use crate::context::{Context, FIELD_MANAGER};
use crate::controller::status::publish_event;
use crate::operations::status::accepts_operations;
use role::BlueGreenRole;
use session::DeploymentSession;

/// Interval at which a deployment's resources are read and its status is written.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a refused deployment is checked again, and old blue is told that the switchover has completed.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The error with which an image that predates deployments answers their commands.
const SYNTAX_ERROR: u16 = 1064;

#[derive(Debug, thiserror::Error)]
enum BlueGreenError {
    #[error("a request to the API server failed: {0}")]
    Kubernetes(Box<kube::Error>),
    #[error(transparent)]
    Deployment(#[from] DeploymentError),
}

impl From<kube::Error> for BlueGreenError {
    fn from(error: kube::Error) -> BlueGreenError {
        BlueGreenError::Kubernetes(Box::new(error))
    }
}

/// Runs the controller for as long as the future is polled. The operator works without the CRD.
pub(crate) async fn run(context: Arc<Context>) {
    let config = watcher::Config::default().timeout(WATCH_TIMEOUT_SECONDS);
    let controller = Controller::new(context.api::<AuroraBlueGreen>(), config);
    let mut results = controller.run(reconcile, |_, never, _| match *never {}, context).boxed();
    let mut has_warned = false;
    while let Some(result) = results.next().await {
        if let Err(ControllerError::QueueError(error)) = result
            && !std::mem::replace(&mut has_warned, true)
        {
            warn!(kind = "AuroraBlueGreen", %error, "cannot watch this kind, so its resources have no effect; retrying. Check that its CRD is installed and that the operator's role allows it");
        }
    }
}

/// Runs until the deployment has nothing to do, so that its connections stay open.
async fn reconcile(resource: Arc<AuroraBlueGreen>, context: Arc<Context>) -> Result<Action, Infallible> {
    let (name, namespace) = (resource.name_any(), resource.namespace().unwrap_or_default());
    let session = DeploymentSession::new(context.clone(), green::deployment_id(&resource));
    let mut worker = DeploymentWorker { context, namespace, session, has_shared_secrets: false };
    loop {
        match worker.poll(&resource).await {
            Ok(Some(action)) => return Ok(action),
            Ok(None) => {}
            Err(error) => {
                warn!(name, namespace = worker.namespace, %error, "failed to advance a blue/green deployment");
                sleep(POLL_INTERVAL).await;
            }
        }
    }
}

/// A deployment's resources, as just read from the API server. A cluster that is being deleted counts as missing.
struct DeploymentResources {
    deployment: AuroraBlueGreen,
    status: AuroraBlueGreenStatus,
    blue: Option<AuroraCluster>,
    green: Option<AuroraCluster>,
}

struct DeploymentWorker {
    context: Arc<Context>,
    namespace: String,
    session: DeploymentSession,
    has_shared_secrets: bool,
}

impl DeploymentWorker {
    fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::namespaced(self.context.client.clone(), &self.namespace)
    }

    async fn read_cluster(&self, name: &str) -> Result<Option<AuroraCluster>, kube::Error> {
        let cluster = self.api::<AuroraCluster>().get_opt(name).await?;
        Ok(cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()))
    }

    async fn read_resources(
        &self,
        cached: &AuroraBlueGreen,
    ) -> Result<Option<DeploymentResources>, kube::Error> {
        let found = self.api::<AuroraBlueGreen>().get_opt(&cached.name_any()).await?;
        let Some(deployment) = found.filter(|found| found.uid() == cached.uid()) else { return Ok(None) };
        let status = deployment.status.clone().unwrap_or_default();
        let blue = self.read_cluster(&deployment.spec.blue).await?;
        let green = match &status.green {
            Some(name) => self.read_cluster(name).await?,
            // The operator may have stopped between the creation of green and the update of the status.
            None => {
                let found = self.read_cluster(&green::name(&deployment, blue.as_ref())).await?;
                found.filter(|found| green::is_standby_of(found, &deployment))
            }
        };
        Ok(Some(DeploymentResources { deployment, status, blue, green }))
    }

    /// Does the work of one interval. Returns an action if the worker can end.
    async fn poll(&mut self, cached: &AuroraBlueGreen) -> Result<Option<Action>, BlueGreenError> {
        let Some(resources) = self.read_resources(cached).await? else {
            return Ok(Some(Action::await_change()));
        };
        let DeploymentResources { deployment, status, blue, green } = &resources;
        let is_deleted = deployment.metadata.deletion_timestamp.is_some();
        let is_completed = status.phase == DeploymentState::SwitchoverCompleted;
        let is_finalized = is_deleted && !deployment.finalizers().iter().any(|name| name == FINALIZER);
        if is_finalized || (is_completed && !is_deleted && blue.is_none()) {
            let completed = DeploymentStatus { state: status.phase, ..DeploymentStatus::default() };
            self.write_status(&resources, completed).await?;
            return Ok(Some(Action::await_change()));
        }
        self.session.set_clusters(blue.as_ref(), green.as_ref()).await?;
        let is_new = green.is_none() && status.green.is_none();
        let (observed, mut delay) = if is_new && !is_deleted {
            (status::after_provisioning(self.provision(&resources).await), POLL_INTERVAL)
        } else {
            self.advance(&resources).await?
        };
        let mut observed = status::with_resources(observed, &resources);
        if is_deleted && observed.state != DeploymentState::SwitchoverInProgress {
            match self.finalize(&resources).await {
                Ok(()) => return Ok(Some(Action::await_change())),
                Err(error) => observed.details = format!("the deletion waits for both clusters: {error}"),
            }
            delay = POLL_INTERVAL;
        } else if !is_completed && let Err(error) = self.apply_spec(&resources, &mut observed).await {
            observed.details = error.to_string();
        } else if observed.state == DeploymentState::SwitchoverInProgress {
            delay = Duration::ZERO;
        }
        let is_refused = is_new && observed.state == DeploymentState::InvalidConfiguration;
        self.write_status(&resources, observed).await?;
        if !is_deleted && (is_completed || is_refused) {
            return Ok(Some(Action::requeue(SLOW_POLL_INTERVAL)));
        }
        sleep(delay).await;
        Ok(None)
    }

    /// Stores the deployment on blue, and then creates green.
    async fn provision(&mut self, resources: &DeploymentResources) -> Result<(), BlueGreenError> {
        let DeploymentResources { deployment, blue, .. } = resources;
        let refused = |reason| BlueGreenError::from(DeploymentError::Refused(reason));
        let missing = || format!("waiting for the AuroraCluster {} to be created", deployment.spec.blue);
        let blue = blue.as_ref().ok_or_else(|| DeploymentError::Platform(missing()))?;
        let green = green::manifest(deployment, blue).map_err(refused)?;
        let name = green.name_any();
        let claims = ListParams::default().labels(&cluster_selector(&name));
        if self.api::<AuroraCluster>().get_metadata_opt(&name).await?.is_some()
            || !self.api::<PersistentVolumeClaim>().list_metadata(&claims).await?.items.is_empty()
        {
            return Err(refused(format!(
                "a cluster named {name}, or its volumes, already exist: choose another green.name"
            )));
        }
        if !accepts_operations(blue) {
            return Err(
                DeploymentError::Platform(format!("waiting for {} to be ready", blue.name_any())).into()
            );
        }
        self.set_finalizer(deployment, true).await?;
        let member = |cluster: &AuroraCluster| {
            let name = ClusterName::new(&BlueGreenRole::endpoint_name_of(cluster));
            let service = name.map(|name| name.cluster_endpoint()).unwrap_or_default();
            let endpoint = self.context.settings.cluster_domain.host(&service, &self.namespace);
            DeploymentMember { cluster: cluster.name_any(), endpoint, port: MYSQL_PORT }
        };
        let (source, target) = (member(blue), member(&green));
        let is_upgrade =
            blue.spec.selected_engine_version().is_none() && green.spec.selected_engine_version().is_some();
        self.session.run(move |controller| controller.begin(source, target, is_upgrade)).await?;
        self.api::<AuroraCluster>().create(&PostParams::default(), &green).await?;
        Ok(())
    }

    /// Takes steps for up to one interval, or until the state changes. Returns the status and when to continue.
    async fn advance(
        &mut self,
        resources: &DeploymentResources,
    ) -> Result<(DeploymentStatus, Duration), BlueGreenError> {
        let started_at = Instant::now();
        loop {
            let mut progress = self.session.run(|controller| controller.advance()).await;
            if self.session.awaits_endpoints()
                && let Some(green) = &resources.green
            {
                match handover::move_endpoints(&self.context, &resources.deployment, green).await {
                    Ok(true) => {
                        self.session.confirm_endpoints();
                        continue;
                    }
                    Ok(false) => {}
                    Err(error) => progress.status.details = format!("failed to move the endpoints: {error}"),
                }
            }
            let is_switching = progress.status.state == DeploymentState::SwitchoverInProgress;
            let is_idle = !is_switching && !progress.delay.is_zero();
            if is_idle || started_at.elapsed() >= POLL_INTERVAL {
                return Ok((progress.status, if is_idle { POLL_INTERVAL } else { progress.delay }));
            }
            sleep(progress.delay).await;
        }
    }

    /// Keeps green in step with blue's spec, and starts a requested switchover.
    async fn apply_spec(
        &mut self,
        resources: &DeploymentResources,
        observed: &mut DeploymentStatus,
    ) -> Result<(), BlueGreenError> {
        let DeploymentResources { deployment, blue, green, .. } = resources;
        let Some(green) = green.as_ref().filter(|green| green::is_standby_of(green, deployment)) else {
            return Ok(());
        };
        if observed.state == DeploymentState::SwitchoverCompleted {
            // The status is final, so it must not be written before green is released.
            let released = self.release_green(green, blue.as_ref()).await;
            return released.inspect_err(|_| observed.state = DeploymentState::SwitchoverInProgress);
        }
        let Some(blue) = blue.as_ref().filter(|_| observed.state != DeploymentState::SwitchoverInProgress)
        else {
            return Ok(());
        };
        if let Some(changes) = green::changes(blue, green) {
            self.has_shared_secrets = false;
            return Ok(self.patch_cluster(green, json!({ "spec": changes })).await.map(drop)?);
        }
        if !self.has_shared_secrets {
            handover::share_secrets(&self.context, &deployment.spec.blue, green).await?;
            self.has_shared_secrets = true;
        }
        let may_start =
            matches!(observed.state, DeploymentState::Available | DeploymentState::SwitchoverFailed);
        let attempt = deployment.spec.switchover.unsigned_abs();
        if may_start && attempt > observed.attempt && green::is_ready(green) {
            let timeout = Duration::from_secs(deployment.spec.timeout_seconds.unsigned_abs().into());
            self.session.run(move |controller| controller.request_switchover(attempt, timeout)).await?;
            *observed = self.session.run(|controller| controller.status()).await;
        }
        Ok(())
    }

    /// Lets the operator write to green. After a switchover, green also gets the protection of `replaced`.
    async fn release_green(
        &self,
        green: &AuroraCluster,
        replaced: Option<&AuroraCluster>,
    ) -> Result<(), BlueGreenError> {
        let mut patch = json!({ "metadata": { "annotations": { ANNOTATION_GREEN_OF: null } } });
        if let Some(blue) = replaced {
            patch["spec"] = green::changes(blue, green).unwrap_or_else(|| json!({}));
            if blue.spec.deletion_protection {
                patch["spec"]["deletionProtection"] = json!(true);
            }
        }
        Ok(self.patch_cluster(green, patch).await.map(drop)?)
    }

    async fn patch_cluster(
        &self,
        cluster: &AuroraCluster,
        patch: Value,
    ) -> Result<AuroraCluster, kube::Error> {
        self.api().patch(&cluster.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await
    }

    /// Removes the deployment from the clusters that still exist, and lets Kubernetes delete the resource.
    async fn finalize(&mut self, resources: &DeploymentResources) -> Result<(), BlueGreenError> {
        let DeploymentResources { deployment, blue, green, .. } = resources;
        let sides = [blue.as_ref().map(|_| Side::Blue), green.as_ref().map(|_| Side::Green)];
        let sides: Vec<Side> = sides.into_iter().flatten().collect();
        match self.session.run(move |controller| controller.remove(&sides)).await {
            Err(DeploymentError::Sql { source: SqlError::Server { code: SYNTAX_ERROR, .. }, .. })
                if green.is_none() => {}
            removed => removed?,
        }
        if let Some(green) = green.as_ref().filter(|green| green::is_standby_of(green, deployment)) {
            let replaced = blue.as_ref().filter(|blue| BlueGreenRole::of(blue).replaced_by.is_some());
            self.release_green(green, replaced).await?;
        }
        Ok(self.set_finalizer(deployment, false).await?)
    }

    async fn set_finalizer(&self, deployment: &AuroraBlueGreen, is_present: bool) -> Result<(), kube::Error> {
        let mut finalizers = deployment.finalizers().to_vec();
        if finalizers.iter().any(|name| name == FINALIZER) == is_present {
            return Ok(());
        }
        finalizers.retain(|name| name != FINALIZER);
        finalizers.extend(is_present.then(|| FINALIZER.to_owned()));
        let metadata = json!({ "resourceVersion": deployment.resource_version(), "finalizers": finalizers });
        let patch = Patch::Merge(json!({ "metadata": metadata }));
        self.api::<AuroraBlueGreen>()
            .patch(&deployment.name_any(), &PatchParams::default(), &patch)
            .await
            .map(drop)
    }

    /// Publishes the events first, so that a crash can repeat them but not lose them.
    async fn write_status(
        &self,
        resources: &DeploymentResources,
        observed: DeploymentStatus,
    ) -> Result<(), kube::Error> {
        let DeploymentResources { deployment, status: old, .. } = resources;
        let new = status::next_status(resources, observed, Timestamp::now());
        if new == *old {
            return Ok(());
        }
        for event in status::transition_events(old, &new) {
            publish_event(&self.context, &deployment.object_ref(&()), &event).await;
        }
        let body = json!({ "apiVersion": API_VERSION, "kind": AuroraBlueGreen::kind(&()), "status": new });
        let parameters = PatchParams::apply(FIELD_MANAGER).force();
        match self
            .api::<AuroraBlueGreen>()
            .patch_status(&deployment.name_any(), &parameters, &Patch::Apply(body))
            .await
        {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            patched => patched.map(drop),
        }
    }
}

#[cfg(test)]
mod tests;
