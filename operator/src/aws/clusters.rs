//! Implements RDS API operations as changes to `AuroraCluster` resources, which the operator then reconciles.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crds::AutoPause;
use crds::bootstrap::{BootstrapSpec, PointInTime, SnapshotSource};
use crds::cluster::{AuroraCluster, AuroraClusterSpec, ClusterMode};
use crds::names::{
    ANNOTATION_BACKTRACK_TO, ANNOTATION_FAILOVER_TO, ANNOTATION_PAUSED, ClusterDomain, LABEL_INSTANCE,
};
use crds::target_time::format_unix_ms;
use crds::validate::{ValidatedCluster, validate_spec};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::runtime::wait::await_condition;
use kube::{Api, Client, Resource, ResourceExt};
use node_api::client::NodeClient;
use node_api::{MYSQL_PORT, NodeStatus};
use node_aws::platform::{
    ClusterParameters, CustomEndpoint, DbCluster, NewCluster, PauseState, Platform, PlatformError,
    PlatformResult, ResourceState, RestoreSource, SnapshotListing, backtrack_window_spec,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tracing::warn;

use super::auto_pause::pause_state;
use super::cluster_descriptions::{self, RdsDescribeState};
use super::instance_map::{ANNOTATION_INSTANCES, InstanceMap};
use super::snapshots::{backtrack_window_patch, check_deletable, enable_archive_patch};
use super::{endpoints, parameters};
use crate::child_cache::{
    DeserializeGuardedCluster, ObservedPod, cluster_selector, observe_pod, pod_selector,
};
use crate::controller::build::{
    self, GeneratedCredentials, OwnerCluster, credentials_secret_name, read_secret_value,
};
use crate::controller::join_spec_errors;
use crate::requests::unique_request_annotation_value;

/// Maximum number of attempts for a patch. Conflicts are common, because the operator updates the status
/// frequently.
const MAX_PATCH_ATTEMPTS: u32 = 30;
/// How long to wait for an instance to report whether it accepts new parameters.
const PARAMETER_CHECK_TIMEOUT: Duration = Duration::from_secs(4);
/// How long to wait for the operator to handle an earlier request.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(10);

/// The RDS API's backend for the clusters of one Kubernetes namespace.
pub(super) struct KubernetesPlatform {
    client: Client,
    namespace: String,
    domain: ClusterDomain,
    /// Default spec for new clusters.
    template: AuroraClusterSpec,
    runtime: Handle,
    cache: Mutex<RdsPlatformCache>,
    /// When the last successful listing began. It is locked during a listing, so that the cache never goes back in time.
    listed_at: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Default)]
struct RdsPlatformCache {
    view_state: RdsDescribeState,
    /// The last successful listing, used while the API server is unavailable.
    last_clusters: Vec<DbCluster>,
    /// Pod IP addresses, by the DNS name of each pod's Service.
    addresses: BTreeMap<String, IpAddr>,
    /// Deleted clusters whose pods are still terminating.
    terminating: BTreeMap<String, DbCluster>,
}

/// A failed request to the Kubernetes API, worded for the RDS client.
#[derive(Debug, thiserror::Error)]
enum KubernetesError {
    #[error("{}", .0.message)]
    Rejected(Box<kube::core::Status>),
    #[error("the Kubernetes API is unavailable: {0}")]
    Unavailable(kube::Error),
    #[error("the Kubernetes API is unavailable: {0}")]
    Watch(kube::runtime::wait::Error),
}

fn platform_error(error: kube::Error) -> PlatformError {
    PlatformError::backend(match error {
        kube::Error::Api(status) => KubernetesError::Rejected(status),
        error => KubernetesError::Unavailable(error),
    })
}

pub(super) fn annotation_patch(name: &str, value: impl Into<Value>) -> Value {
    json!({ "metadata": { "annotations": { name: value.into() } } })
}

/// Returns a patch that sets a one-shot request annotation, such as a failover request. The request takes
/// effect even if a manifest has made the same request before.
pub(super) fn request_annotation_patch(current: &AuroraCluster, annotation: &str, target: &str) -> Value {
    annotation_patch(annotation, unique_request_annotation_value(current, annotation, target))
}

impl KubernetesPlatform {
    pub(super) fn new(
        client: Client,
        namespace: &str,
        domain: ClusterDomain,
        template: AuroraClusterSpec,
        runtime: Handle,
    ) -> KubernetesPlatform {
        KubernetesPlatform {
            client,
            namespace: namespace.to_owned(),
            domain,
            template,
            runtime,
            cache: Mutex::default(),
            listed_at: tokio::sync::Mutex::default(),
        }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    fn block_on<T>(&self, work: impl Future<Output = Result<T, kube::Error>>) -> PlatformResult<T> {
        self.runtime.block_on(work).map_err(platform_error)
    }

    /// Lists all clusters and their pods, and updates the cache. Concurrent callers share a listing if it began after
    /// their calls.
    pub(super) async fn list_clusters(&self) -> Result<Vec<DbCluster>, kube::Error> {
        let called_at = Instant::now();
        let mut listed_at = self.listed_at.lock().await;
        if listed_at.is_some_and(|listed_at| listed_at > called_at) {
            return Ok(self.cache.lock().last_clusters.clone());
        }
        let began_at = Instant::now();
        let (resources, pods) = (self.api::<DeserializeGuardedCluster>(), self.api::<Pod>());
        let (all_objects, cluster_pods) =
            (ListParams::default(), ListParams::default().labels(&pod_selector()));
        let (resources, pods) = tokio::try_join!(resources.list(&all_objects), pods.list(&cluster_pods))?;
        // Skip resources that this build cannot deserialize.
        let resources: Vec<AuroraCluster> =
            resources.items.into_iter().filter_map(|one| one.0.ok()).collect();
        let users = self.load_admin_users(&resources).await;
        let pods: BTreeMap<String, ObservedPod> =
            pods.items.iter().map(|pod| (pod.name_any(), observe_pod(pod))).collect();
        let mut cache = self.cache.lock();
        cache.view_state.users = users;
        let address = |pod: &ObservedPod| Some((self.domain.host(&pod.name, &self.namespace), pod.address?));
        cache.addresses = pods.values().filter_map(address).collect();
        let exists = |name: &String| resources.iter().any(|resource| resource.name_any() == *name);
        let has_pods = |name: &String| pods.values().any(|pod| pod.labels.get(LABEL_INSTANCE) == Some(name));
        cache.terminating.retain(|name, _| has_pods(name) && !exists(name));
        let mut clusters = cluster_descriptions::describe_clusters(
            &resources,
            &pods,
            &|service| self.domain.host(service, &self.namespace),
            &mut cache.view_state,
        );
        clusters.extend(cache.terminating.values().cloned());
        cache.last_clusters.clone_from(&clusters);
        *listed_at = Some(began_at);
        Ok(clusters)
    }

    /// Returns the administrator's user name by resource UID. User names never change, so each Secret is read
    /// only once.
    async fn load_admin_users(&self, resources: &[AuroraCluster]) -> BTreeMap<String, String> {
        let before = self.cache.lock().view_state.users.clone();
        let mut users = BTreeMap::new();
        for resource in resources {
            let uid = resource.uid().unwrap_or_default();
            let user = match before.get(&uid) {
                Some(user) => Some(user.clone()),
                // If the Secret does not exist yet, the next listing tries again.
                None => match self.api::<Secret>().get_opt(&credentials_secret_name(resource)).await {
                    Ok(secret) => secret.and_then(|secret| read_secret_value(&secret, "username")),
                    Err(_) => None,
                },
            };
            users.extend(user.map(|user| (uid, user)));
        }
        users
    }

    pub(super) fn get_resource(&self, cluster: &str) -> PlatformResult<AuroraCluster> {
        self.block_on(self.api::<AuroraCluster>().get(cluster))
    }

    /// Lists all `AuroraCluster` resources that this build can deserialize.
    pub(super) fn list_resources(&self) -> PlatformResult<Vec<AuroraCluster>> {
        let all = self.block_on(self.api::<DeserializeGuardedCluster>().list(&ListParams::default()))?;
        Ok(all.items.into_iter().filter_map(|one| one.0.ok()).collect())
    }

    fn get_instance_map(&self, cluster: &str) -> PlatformResult<InstanceMap> {
        instance_map_of(&self.get_resource(cluster)?)
    }

    /// Patches the current version of a resource, retrying on conflicts. Returns the resource as it was
    /// before the patch.
    pub(super) fn patch_with_retry(
        &self,
        cluster: &str,
        patch: impl Fn(&AuroraCluster) -> PlatformResult<Value>,
    ) -> PlatformResult<AuroraCluster> {
        let clusters = self.api::<AuroraCluster>();
        for _ in 0..MAX_PATCH_ATTEMPTS {
            let current = self.get_resource(cluster)?;
            let mut patch = patch(&current)?;
            patch["metadata"]["resourceVersion"] = current.resource_version().into();
            let params = PatchParams::default();
            match self.runtime.block_on(clusters.patch(cluster, &params, &Patch::Merge(patch))) {
                Ok(_) => return Ok(current),
                Err(kube::Error::Api(status)) if status.code == 409 => {}
                Err(error) => return Err(platform_error(error)),
            }
        }
        Err(PlatformError::InvalidState(format!(
            "cannot update {cluster} because of concurrent modifications: try again"
        )))
    }

    /// Waits until the resource satisfies `done`, or is deleted.
    pub(super) fn wait_until(&self, cluster: &str, done: impl Fn(&AuroraCluster) -> bool) -> PlatformResult {
        if done(&self.get_resource(cluster)?) {
            return Ok(());
        }
        let done = |current: Option<&AuroraCluster>| current.is_none_or(&done);
        let done = await_condition(self.api(), cluster, done);
        match self.runtime.block_on(async { tokio::time::timeout(OPERATOR_TIMEOUT, done).await }) {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(PlatformError::backend(KubernetesError::Watch(error))),
            Err(_) => Err(PlatformError::InvalidState(
                "the operator has not finished an earlier request: try again later".to_owned(),
            )),
        }
    }

    /// Creates an `AuroraCluster`, and then its credentials Secret. Reconciliation is paused in between, because the
    /// operator would otherwise generate its own password.
    pub(super) fn create_resource(
        &self,
        mut resource: AuroraCluster,
        admin: AdminCredentials,
    ) -> PlatformResult {
        let name = resource.name_any();
        let desired = validate_spec(&name, &resource.spec)
            .map_err(|errors| PlatformError::InvalidValue(join_spec_errors(&errors)))?;
        let clusters = self.api::<AuroraCluster>();
        resource.annotations_mut().insert(ANNOTATION_PAUSED.to_owned(), "true".to_owned());
        // Deletion protection is enabled last, because it would prevent the cleanup below.
        let mut resume = annotation_patch(ANNOTATION_PAUSED, Value::Null);
        resume["spec"]["deletionProtection"] = std::mem::take(&mut resource.spec.deletion_protection).into();
        let created = self.block_on(clusters.create(&PostParams::default(), &resource))?;
        if let Err(cause) = self.runtime.block_on(self.create_secret(&desired, &created, admin)) {
            // Creating the cluster failed, so delete the `AuroraCluster`, whose reconciliation would
            // otherwise stay paused forever.
            self.block_on(clusters.delete(&name, &DeleteParams::default()))?;
            return Err(cause);
        }
        self.block_on(clusters.patch(&name, &PatchParams::default(), &Patch::Merge(resume))).map(drop)
    }

    /// Deletes an `AuroraCluster`, if it still exists, and its PVCs.
    pub(super) fn delete_resource_and_claims(&self, cluster: &str) -> PlatformResult {
        let last_view = self.clusters().into_iter().find(|one| one.name == cluster);
        let own_objects = ListParams::default().labels(&cluster_selector(cluster));
        self.block_on(async {
            // No listing may run between the deletion and its record, because it would miss the cluster.
            let listing = self.listed_at.lock().await;
            match self.api::<AuroraCluster>().delete(cluster, &DeleteParams::default()).await {
                Err(kube::Error::Api(status)) if status.code == 404 => {}
                deleted => drop(deleted?),
            }
            if let Some(last_view) = last_view {
                let terminating =
                    DbCluster { state: ResourceState::Deleting, instances: vec![], ..last_view };
                self.cache.lock().terminating.insert(cluster.to_owned(), terminating);
            }
            drop(listing);
            // Kubernetes keeps each PVC until the last pod that uses it has terminated.
            let claims = self.api::<PersistentVolumeClaim>();
            claims.delete_collection(&DeleteParams::default(), &own_objects).await.map(drop)
        })
    }

    /// Reads the administrator's credentials from a cluster's Secret.
    pub(super) fn admin_credentials(&self, resource: &AuroraCluster) -> PlatformResult<AdminCredentials> {
        let secret = self.block_on(self.api::<Secret>().get(&credentials_secret_name(resource)))?;
        let login = read_secret_value(&secret, "username").zip(read_secret_value(&secret, "password"));
        login.map(|(user, password)| AdminCredentials { user, password }).ok_or_else(|| {
            PlatformError::InvalidState(
                "the source cluster's Secret has no username or no password".to_owned(),
            )
        })
    }

    async fn create_secret(
        &self,
        desired: &ValidatedCluster,
        resource: &AuroraCluster,
        admin: AdminCredentials,
    ) -> PlatformResult {
        let AdminCredentials { user, password } = admin;
        let credentials = GeneratedCredentials::new(desired, &self.namespace, &self.domain, password)
            .map_err(PlatformError::backend)?;
        let owner = OwnerCluster {
            namespace: self.namespace.clone(),
            name: resource.name_any(),
            uid: resource
                .uid()
                .ok_or_else(|| PlatformError::InvalidState("the created resource has no UID".to_owned()))?,
        };
        let secret =
            build::credentials_secret(desired, &owner, &GeneratedCredentials { user, ..credentials }).body;
        let secret: Secret = serde_json::from_value(secret).expect("the generated object is a valid Secret");
        self.api().create(&PostParams::default(), &secret).await.map(drop).map_err(platform_error)
    }

    /// Returns the spec and the administrator's credentials for a cluster that is restored or cloned from
    /// `origin`.
    fn restore_spec(&self, origin: &RestoreSource) -> PlatformResult<(AuroraClusterSpec, AdminCredentials)> {
        let (resource, source) = match origin {
            RestoreSource::LatestState(cluster) => {
                let resource = self.patch_with_retry(cluster, |current| Ok(enable_archive_patch(current)))?;
                (resource, point_in_time_bootstrap(cluster, None))
            }
            RestoreSource::PointInTime(cluster, time) => {
                let time = format_unix_ms(u64::try_from(time.as_millisecond()).unwrap_or_default());
                (self.get_resource(cluster)?, point_in_time_bootstrap(cluster, Some(time)))
            }
            RestoreSource::DbSnapshot(identifier) => {
                let (resource, name) = self.find_snapshot(identifier)?;
                let snapshot = SnapshotSource { cluster: resource.name_any(), name, time: None };
                (resource, BootstrapSpec { snapshot: Some(snapshot), ..BootstrapSpec::default() })
            }
        };
        let admin = self.admin_credentials(&resource)?;
        let bootstrap = Some(source);
        let spec = AuroraClusterSpec { bootstrap, storage: resource.spec.storage, ..self.template.clone() };
        Ok((AuroraClusterSpec { database: resource.spec.database, ..spec }, admin))
    }

    /// Waits until a running instance has received the cluster's parameters, and returns those that it
    /// rejected. Returns an empty map on timeout.
    async fn rejected_parameters(&self, cluster: &str) -> BTreeMap<String, String> {
        let poll = async {
            let resource = self.api::<AuroraCluster>().get(cluster).await.ok()?;
            let desired = validate_spec(cluster, &resource.spec).ok()?;
            let own_objects = ListParams::default().labels(&cluster_selector(cluster));
            let pods = self.api::<Pod>().list(&own_objects).await.ok()?;
            let pods = pods.items.iter().map(observe_pod);
            let instance = |pod: &ObservedPod| {
                desired.name.ordinal_of(&pod.name).is_some() && pod.ready && !pod.deleting
            };
            let address = pods.filter(instance).find_map(|pod| pod.address)?;
            let mut statuses = NodeClient::for_pod(address).watch_status().await.ok()?;
            while let Ok(Some(status)) = statuses.next().await {
                let NodeStatus::Instance(status) = status else { return None };
                if let Some(current) =
                    status.settings.filter(|current| current.told.parameters == desired.parameters)
                {
                    return Some(current.refused);
                }
            }
            None
        };
        tokio::time::timeout(PARAMETER_CHECK_TIMEOUT, poll).await.ok().flatten().unwrap_or_default()
    }
}

pub(super) fn point_in_time_bootstrap(cluster: &str, time: Option<String>) -> BootstrapSpec {
    let point_in_time = Some(PointInTime { cluster: cluster.to_owned(), time });
    BootstrapSpec { point_in_time, ..BootstrapSpec::default() }
}

pub(super) fn instance_map_of(resource: &AuroraCluster) -> PlatformResult<InstanceMap> {
    InstanceMap::from_resource(resource).ok_or_else(|| {
        PlatformError::InvalidState("the resource's name is not a valid cluster name".to_owned())
    })
}

/// The administrator's user name and password.
pub(super) struct AdminCredentials {
    user: String,
    password: String,
}

impl Platform for KubernetesPlatform {
    fn clusters(&self) -> Vec<DbCluster> {
        self.runtime.block_on(self.list_clusters()).unwrap_or_else(|error| {
            warn!(%error, "failed to list clusters; using the last known state");
            self.cache.lock().last_clusters.clone()
        })
    }

    /// Returns the writer's pod address rather than the Service, because kube-proxy may apply an endpoint
    /// change up to a second late.
    fn writer(&self, cluster: &str) -> Option<(String, u16)> {
        let cluster = self.clusters().into_iter().find(|one| one.name == cluster)?;
        let writer = cluster.instances.into_iter().find(|instance| instance.writer)?;
        Some((self.cache.lock().addresses.get(&writer.host)?.to_string(), MYSQL_PORT))
    }

    fn create(&self, new: NewCluster) -> PlatformResult {
        if new.port.is_some_and(|port| port != MYSQL_PORT) {
            return Err(PlatformError::InvalidValue(format!("on Kubernetes the port must be {MYSQL_PORT}")));
        }
        let (mut spec, admin) = match &new.from {
            Some(origin) => self.restore_spec(origin)?,
            None => {
                let password = new.password.clone().ok_or_else(|| {
                    PlatformError::InvalidValue("a master user password is required".to_owned())
                })?;
                (self.template.clone(), AdminCredentials { user: new.user.clone(), password })
            }
        };
        spec.mode = if new.multi_master { ClusterMode::MultiMaster } else { ClusterMode::SingleMaster };
        // As in RDS, a new cluster has no instances.
        (spec.instances, spec.hibernated) = (1, true);
        spec.database = new.database.clone().unwrap_or(spec.database);
        spec.backtrack_window = backtrack_window_spec(new.backtrack_window).or(spec.backtrack_window);
        spec.auto_pause =
            new.auto_pause.map(|after| AutoPause::from_seconds(after.as_secs())).or(spec.auto_pause);
        spec.parameters.extend(parameters::to_spec_parameters(&new.parameters));
        spec.deletion_protection = new.deletion_protection.unwrap_or(spec.deletion_protection);
        let mut resource = AuroraCluster::new(&new.name, spec);
        resource.annotations_mut().insert(ANNOTATION_INSTANCES.to_owned(), String::new());
        self.create_resource(resource, admin)
    }

    fn delete(&self, cluster: &str, final_snapshot: Option<&str>) -> PlatformResult {
        if final_snapshot.is_some() {
            self.advance_final_snapshots(cluster);
            return Ok(());
        }
        check_deletable(&self.list_resources()?, cluster)?;
        self.delete_resource_and_claims(cluster)
    }

    fn set_deletion_protection(&self, cluster: &str, enabled: bool) -> PlatformResult {
        self.patch_with_retry(cluster, |_| Ok(json!({ "spec": { "deletionProtection": enabled } }))).map(drop)
    }

    fn set_backtrack_window(&self, cluster: &str, seconds: u32) -> PlatformResult {
        let all = self.list_resources()?;
        self.patch_with_retry(cluster, |current| backtrack_window_patch(&all, current, seconds)).map(drop)
    }

    fn set_auto_pause(&self, cluster: &str, after: Option<Duration>) -> PlatformResult {
        let auto_pause = after.map(|after| AutoPause::from_seconds(after.as_secs()));
        self.patch_with_retry(cluster, |_| Ok(json!({ "spec": { "autoPause": auto_pause } }))).map(drop)
    }

    fn resume_if_paused(&self, cluster: &str) -> PlatformResult<bool> {
        self.request_resume(cluster)
    }

    fn clusters_with_operations(&self) -> BTreeSet<String> {
        self.clusters_with_final_snapshot_steps()
    }

    fn continue_operations(&self, cluster: &str) {
        self.advance_final_snapshots(cluster);
    }

    fn start(&self, cluster: &str) -> PlatformResult {
        self.patch_with_retry(cluster, |_| Ok(json!({ "spec": { "hibernated": false } }))).map(drop)
    }

    fn stop(&self, cluster: &str) -> PlatformResult {
        let stopped = |current: &AuroraCluster| match instance_map_of(current)?.len() {
            0 => Err(PlatformError::InvalidState("the cluster has no instances to stop".to_owned())),
            _ => Ok(json!({ "spec": { "hibernated": true } })),
        };
        self.patch_with_retry(cluster, stopped).map(drop)
    }

    fn add_instance(&self, cluster: &str, name: &str, tier: u8) -> PlatformResult {
        let added = |current: &AuroraCluster| {
            let mut instance_map = instance_map_of(current)?;
            instance_map.add(name, tier)?;
            Ok(instance_map.patch(current))
        };
        self.patch_with_retry(cluster, added).map(drop)
    }

    fn remove_instance(&self, cluster: &str, name: &str) -> PlatformResult {
        let removed = |current: &AuroraCluster| {
            let mut instance_map = instance_map_of(current)?;
            instance_map.remove(name);
            Ok(instance_map.patch(current))
        };
        self.patch_with_retry(cluster, removed).map(drop)
    }

    fn restart_instance(&self, cluster: &str, name: &str) -> PlatformResult {
        let pod = self.get_instance_map(cluster)?.pod_of_instance(name)?;
        if self.request_resume(cluster)? {
            self.wait_until(cluster, |current| pause_state(current) == PauseState::Running)?;
            // Observe the resumed instance, so that it is then reported as rebooting.
            self.clusters();
        }
        if parameters::pending_restart_patch(&self.get_resource(cluster)?).is_some() {
            self.patch_with_retry(cluster, |current| {
                Ok(parameters::pending_restart_patch(current).unwrap_or_else(|| json!({})))
            })?;
        }
        self.block_on(self.api::<Pod>().delete(&pod, &DeleteParams::default())).map(drop)
    }

    fn fail_over(&self, cluster: &str, to: Option<&str>) -> PlatformResult {
        let build_patch = |current: &AuroraCluster| {
            let instance_map = instance_map_of(current)?;
            if current.spec.mode == ClusterMode::MultiMaster {
                return Err(PlatformError::Unsupported(
                    "a multi-master cluster cannot fail over, because every instance is a writer".to_owned(),
                ));
            }
            if instance_map.len() < 2 {
                return Err(PlatformError::InvalidState(
                    "the cluster has no replica to fail over to".to_owned(),
                ));
            }
            let to = to.map(|to| instance_map.pod_of_instance(to)).transpose()?;
            Ok(request_annotation_patch(current, ANNOTATION_FAILOVER_TO, &to.unwrap_or_default()))
        };
        self.patch_with_retry(cluster, build_patch).map(drop)
    }

    fn backtrack(&self, cluster: &str, to: Timestamp) -> PlatformResult {
        let build_patch = |current: &AuroraCluster| {
            let earliest =
                current.status.as_ref().and_then(|status| status.earliest_restorable_time.as_ref());
            let earliest: Option<Timestamp> = earliest.and_then(|time| time.parse().ok());
            match earliest {
                Some(earliest) if earliest <= to => {
                    let to = format_unix_ms(u64::try_from(to.as_millisecond()).unwrap_or_default());
                    Ok(request_annotation_patch(current, ANNOTATION_BACKTRACK_TO, &to))
                }
                Some(earliest) => Err(PlatformError::TimeNotRestorable(format!(
                    "the earliest backtrack time is {earliest}"
                ))),
                None => {
                    Err(PlatformError::TimeNotRestorable("the cluster has no restore point yet".to_owned()))
                }
            }
        };
        self.patch_with_retry(cluster, build_patch).map(drop)
    }

    fn apply_parameters(
        &self,
        cluster: &str,
        parameters: Option<&ClusterParameters>,
        tiers: &BTreeMap<String, u8>,
    ) -> PlatformResult<Vec<String>> {
        if !tiers.is_empty() {
            let changed = |current: &AuroraCluster| {
                if current.spec.mode == ClusterMode::MultiMaster {
                    return Err(PlatformError::Unsupported("promotion tiers do not apply to a multi-master cluster, because every instance is a writer".to_owned()));
                }
                let mut instance_map = instance_map_of(current)?;
                tiers.iter().for_each(|(name, tier)| instance_map.set_tier(name, *tier));
                Ok(instance_map.patch(current))
            };
            self.patch_with_retry(cluster, changed)?;
        }
        let Some(requested_values) = parameters else { return Ok(vec![]) };
        let mut requested_values = requested_values.clone();
        for (name, value) in &self.template.parameters {
            requested_values.values.entry(name.clone()).or_insert_with(|| value.to_string());
        }
        let patched = |current: &AuroraCluster| {
            let runs = !current.spec.hibernated;
            parameters::parameters_patch(current, &requested_values, runs)
        };
        let before = self.patch_with_retry(cluster, |current| Ok(patched(current).0))?;
        let refused = self.runtime.block_on(self.rejected_parameters(cluster));
        if !refused.is_empty() {
            self.patch_with_retry(cluster, |current| Ok(parameters::rollback_patch(&before, current)))?;
            let each = refused.into_iter().map(|(name, cause)| format!("{name}: {cause}"));
            return Err(PlatformError::InvalidValue(each.collect::<Vec<_>>().join("; ")));
        }
        Ok(patched(&before).1)
    }

    fn change_password(&self, cluster: &str, password: &str) -> PlatformResult {
        let name = credentials_secret_name(&self.get_resource(cluster)?);
        let secrets = self.api::<Secret>();
        let secret = self.block_on(secrets.get(&name))?;
        let part = |key| read_secret_value(&secret, key);
        let mut data = json!({ "password": password });
        // A user-provided Secret may not have a `uri` key.
        if let (Some(_), Some(user), Some(host), Some(database)) =
            (part("uri"), part("username"), part("host"), part("database"))
        {
            data["uri"] = build::connection_keys::connection_uri(&user, password, &host, &database).into();
        }
        let patch = Patch::Merge(json!({ "stringData": data }));
        self.block_on(secrets.patch(&name, &PatchParams::default(), &patch)).map(drop)
    }

    fn set_endpoints(&self, cluster: &str, all: Vec<CustomEndpoint>, changed: &str) -> PlatformResult {
        let requested_values = all.iter().find(|one| one.name == changed);
        self.patch_with_retry(cluster, |current| {
            Ok(endpoints::endpoint_patch(changed, requested_values, &instance_map_of(current)?))
        })
        .map(drop)
    }

    fn endpoints(&self) -> Option<Vec<(String, CustomEndpoint)>> {
        let all = self.list_resources().ok()?;
        let own_objects = all.iter().filter_map(|one| {
            Some((one.name_any(), endpoints::list_custom_endpoints(one, &instance_map_of(one).ok()?)))
        });
        Some(
            own_objects
                .flat_map(|(cluster, all)| all.into_iter().map(move |one| (cluster.clone(), one)))
                .collect(),
        )
    }

    /// Checks only the syntax of a parameter's name. A running instance checks whether the server variable
    /// exists when the parameters are applied.
    fn check_parameter(&self, name: &str, value: &str) -> PlatformResult {
        let parameters = parameters::to_spec_parameters(&[(name.to_owned(), value.to_owned())].into());
        let spec = AuroraClusterSpec { parameters, ..AuroraClusterSpec::default() };
        validate_spec("any", &spec).map(drop).map_err(|_| PlatformError::UnknownParameter(name.to_owned()))
    }

    fn take_snapshot(&self, cluster: &str, name: &str) -> PlatformResult {
        self.request_snapshot(cluster, name)
    }

    fn take_final_snapshot(&self, cluster: &str, name: &str) -> PlatformResult {
        self.create_holder(cluster, name)
    }

    fn delete_snapshot(&self, name: &str) -> PlatformResult {
        self.request_snapshot_deletion(name)
    }

    fn snapshots(&self) -> SnapshotListing {
        self.list_all_snapshots().map_or(SnapshotListing::Unknown, SnapshotListing::All)
    }
}

#[cfg(test)]
mod tests;
