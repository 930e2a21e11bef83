//! The clients, caches and settings that all reconciliations share.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crds::names::{ClusterDomain, Component};
use crds::operations::{AuroraBacktrack, AuroraSnapshot};
use kube::core::NamespaceResourceScope;
use kube::runtime::events::Reporter;
use kube::{Api, Client, Resource};
use parking_lot::Mutex;

use crate::activator::Activator;
use crate::child_cache::{ChildCache, ChildRef, ClusterChangeNotifier, ClusterRef, ObjectVersion, PodCache};
use crate::controller::observe::routing::RoutingState;
use crate::controller::observe::{ArchiveRevision, ObservedTemplate};
use crate::controller::provisioning::ObservedProvisioning;
use crate::controller::volume_snapshots::ObservedVolumeSnapshots;
use crate::controller::volumes::CachedVolumeSizes;
use crate::deletion_protection::ProtectionPolicyChecker;
use crate::metrics::OperatorMetrics;
use crate::node_status::NodeStatusWatcher;
use crate::operations::OperationCache;
use crate::setup::SetupWorkers;
use crate::zones::ZoneCache;

/// Field manager for the operator's server-side applies.
pub(crate) const FIELD_MANAGER: &str = "borealis-operator/cluster";

/// The operator's command-line settings.
#[derive(Clone, Debug)]
pub(crate) struct OperatorSettings {
    pub(crate) image: String,
    pub(crate) image_pull_policy: String,
    pub(crate) watch_namespace: Option<String>,
    pub(crate) identity: String,
    /// The wildcard address that pods listen on, in this Kubernetes cluster's IP family.
    pub(crate) any_address: IpAddr,
    pub(crate) cluster_domain: ClusterDomain,
}

/// State shared by all tasks of this operator replica.
pub(crate) struct Context {
    pub(crate) client: Client,
    pub(crate) reporter: Reporter,
    pub(crate) metrics: Arc<OperatorMetrics>,
    pub(crate) settings: OperatorSettings,
    pub(crate) notifier: ClusterChangeNotifier,
    pub(crate) nodes: Arc<NodeStatusWatcher>,
    pub(crate) children: Arc<ChildCache>,
    pub(crate) pods: Arc<PodCache>,
    pub(crate) snapshots: OperationCache<AuroraSnapshot>,
    pub(crate) backtracks: OperationCache<AuroraBacktrack>,
    pub(crate) zones: ZoneCache,
    pub(crate) policies: ProtectionPolicyChecker,
    pub(crate) setup: SetupWorkers,
    pub(crate) activator: Activator,
    states: Mutex<HashMap<ClusterRef, ReconcileState>>,
}

/// For each applied object, the hash of its desired state and the version that the API server returned.
pub(crate) type AppliedObjects = BTreeMap<ChildRef, (u64, ObjectVersion)>;

/// Per-cluster state kept between reconciliations. Losing it only causes a few redundant API calls.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReconcileState {
    /// UID of the resource, so that a recreated cluster does not inherit this state.
    uid: String,
    pub(crate) applied: AppliedObjects,
    pub(crate) cache: ReconcileCache,
    /// Number of completed reconciliations.
    pub(crate) reconciliations: u64,
    failures: u32,
}

/// Cached results of API reads that need not be repeated in every reconciliation.
///
/// Invariant: an entry records only what the API server returned, never the expected effect of a planned
/// step, because a reconciliation can stop before it executes that step.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReconcileCache {
    /// The credentials Secret, if it existed when last checked.
    pub(crate) secret: Option<CachedSecret>,
    /// When a change of the credentials Secret was last observed.
    pub(crate) secret_changed_at: Option<Instant>,
    /// When the node certificates were last found to be valid.
    pub(crate) certificates_checked_at: Option<Instant>,
    /// The volume sizes, if they matched the spec when last checked.
    pub(crate) volumes: Option<CachedVolumeSizes>,
    /// The cluster's VolumeSnapshots, and when they were listed.
    pub(crate) volume_snapshots: Option<(ObservedVolumeSnapshots, Instant)>,
    /// The events and PVCs that explain why pods are waiting.
    pub(crate) provisioning: ObservedProvisioning,
    /// Whether the archive pod is outdated, if it is unready.
    pub(crate) archive_revision: Option<ArchiveRevision>,
    /// When the PVCs were last listed and needed no change.
    pub(crate) claims_listed_at: Option<Instant>,
    /// The pod templates of the StatefulSets.
    pub(crate) templates: BTreeMap<Component, ObservedTemplate>,
    /// When the endpoints last changed.
    pub(crate) routing: Option<RoutingState>,
    /// The name of the last pod that was completed for Helm.
    pub(crate) completed_wait_pod: Option<String>,
}

/// A credentials Secret that the API server has returned.
#[derive(Clone, Debug)]
pub(crate) struct CachedSecret {
    pub(crate) name: String,
    pub(crate) checked_at: Instant,
    pub(crate) version: ObjectVersion,
}

impl Context {
    pub(crate) fn new(client: Client, settings: OperatorSettings, metrics: Arc<OperatorMetrics>) -> Context {
        let notifier = ClusterChangeNotifier::default();
        let reporter = Reporter {
            controller: crds::names::OPERATOR.to_owned(),
            instance: Some(settings.identity.clone()),
        };
        Context {
            reporter,
            zones: ZoneCache::new(client.clone()),
            policies: ProtectionPolicyChecker::new(client.clone()),
            client,
            nodes: Arc::new(NodeStatusWatcher::new(notifier.clone(), metrics.clone())),
            notifier,
            metrics,
            settings,
            children: Arc::default(),
            pods: Arc::default(),
            snapshots: OperationCache::default(),
            backtracks: OperationCache::default(),
            setup: SetupWorkers::default(),
            activator: Activator::default(),
            states: Mutex::default(),
        }
    }

    /// Returns the API for a kind in the namespaces that this operator watches.
    pub(crate) fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        match &self.settings.watch_namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        }
    }

    pub(crate) fn reconcile_state(&self, cluster: &ClusterRef, uid: &str) -> ReconcileState {
        self.states.lock().get(cluster).filter(|state| state.uid == uid).cloned().unwrap_or_default()
    }

    /// Saves the state after a reconciliation. `succeeded` means that every step was applied, and resets the
    /// backoff.
    pub(crate) fn save_state(
        &self,
        cluster: &ClusterRef,
        uid: &str,
        applied: AppliedObjects,
        cache: ReconcileCache,
        succeeded: bool,
    ) {
        let old = self.reconcile_state(cluster, uid);
        let failures = if succeeded { 0 } else { old.failures };
        let state = ReconcileState {
            uid: uid.to_owned(),
            applied,
            cache,
            reconciliations: old.reconciliations + 1,
            failures,
        };
        self.states.lock().insert(cluster.clone(), state);
    }

    /// Counts a failed reconciliation and returns the delay before the retry.
    pub(crate) fn back_off(&self, cluster: &ClusterRef) -> Duration {
        let mut states = self.states.lock();
        let state = states.entry(cluster.clone()).or_default();
        state.failures = state.failures.saturating_add(1);
        let exponent = state.failures.min(8);
        BACKOFF_MIN.saturating_mul(1 << exponent).min(BACKOFF_MAX)
    }

    /// Drops the state of a deleted cluster.
    pub(crate) fn remove_state(&self, cluster: &ClusterRef) {
        self.states.lock().remove(cluster);
        self.setup.stop(cluster);
        self.activator.close(cluster);
    }
}

const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
