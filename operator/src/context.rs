//! What a pass over a cluster works with.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::core::NamespaceResourceScope;
use kube::runtime::events::Reporter;
use kube::{Api, Client, Resource};
use parking_lot::Mutex;

use crate::children::{ChildRef, Children, ClusterRef, Pods, Version, Wake};
use crate::controller::storage_copies::Copies;
use crate::controller::volumes::Settled;
use crate::metrics::Metrics;
use crate::nodes::Nodes;
use crate::protection::Policies;
use crate::zones::Zones;

/// Field manager of everything that the operator applies.
pub(crate) const FIELD_MANAGER: &str = "borealis-operator/cluster";

/// Settings from the command line.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) image: String,
    pub(crate) image_pull_policy: String,
    pub(crate) watch_namespace: Option<String>,
    pub(crate) identity: String,
    /// Where pods listen: at every address of the family that this Kubernetes gives them.
    pub(crate) any_address: IpAddr,
}

/// Shared by everything that this replica does.
pub(crate) struct Context {
    pub(crate) client: Client,
    pub(crate) reporter: Reporter,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) settings: Settings,
    pub(crate) wake: Wake,
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) children: Arc<Children>,
    pub(crate) pods: Arc<Pods>,
    pub(crate) zones: Zones,
    pub(crate) policies: Policies,
    memories: Mutex<HashMap<ClusterRef, Memory>>,
}

/// What was applied last: the hash of what was asked for, and the version that the API server made of it.
pub(crate) type Applied = BTreeMap<ChildRef, (u64, Version)>;

/// What is remembered of a cluster between passes. Losing it costs a few needless calls, nothing else.
#[derive(Clone, Debug, Default)]
pub(crate) struct Memory {
    /// Of whom: a cluster that is deleted and applied again is another one.
    uid: String,
    pub(crate) applied: Applied,
    pub(crate) known: Known,
    /// Passes that came to their end.
    pub(crate) passes: u64,
    failures: u32,
}

/// What need not be read again for a while.
#[derive(Clone, Debug, Default)]
pub(crate) struct Known {
    pub(crate) secret: Option<SecretKnown>,
    /// When the nodes' certificates were last found to be good.
    pub(crate) peers: Option<Instant>,
    /// The volumes, if they were as specified.
    pub(crate) volumes: Option<Settled>,
    /// Its VolumeSnapshots, and when they were looked at.
    pub(crate) copies: Option<(Copies, Instant)>,
    /// When the claims were last listed and needed no change.
    pub(crate) claims: Option<Instant>,
}

/// The Secret, when it was last looked at.
#[derive(Clone, Debug)]
pub(crate) struct SecretKnown {
    pub(crate) name: String,
    pub(crate) looked: Instant,
    /// None until there is one.
    pub(crate) version: Option<Version>,
    /// When another version of it was first seen.
    pub(crate) changed: Option<Instant>,
}

impl Context {
    pub(crate) fn new(client: Client, settings: Settings, metrics: Arc<Metrics>) -> Context {
        let wake = Wake::default();
        let reporter = Reporter {
            controller: crds::names::OPERATOR.to_owned(),
            instance: Some(settings.identity.clone()),
        };
        Context {
            reporter,
            zones: Zones::new(client.clone()),
            policies: Policies::new(client.clone()),
            client,
            nodes: Arc::new(Nodes::new(wake.clone(), metrics.clone())),
            wake,
            metrics,
            settings,
            children: Arc::default(),
            pods: Arc::default(),
            memories: Mutex::default(),
        }
    }

    /// All objects of a kind that this operator serves.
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

    pub(crate) fn memory(&self, cluster: &ClusterRef, uid: &str) -> Memory {
        self.memories.lock().get(cluster).filter(|memory| memory.uid == uid).cloned().unwrap_or_default()
    }

    /// A pass came to its end; `whole`: with everything that was planned.
    pub(crate) fn remember(
        &self,
        cluster: &ClusterRef,
        uid: &str,
        applied: Applied,
        known: Known,
        whole: bool,
    ) {
        let old = self.memory(cluster, uid);
        let failures = if whole { 0 } else { old.failures };
        let memory = Memory { uid: uid.to_owned(), applied, known, passes: old.passes + 1, failures };
        self.memories.lock().insert(cluster.clone(), memory);
    }

    /// A pass failed: how long to wait before the next.
    pub(crate) fn back_off(&self, cluster: &ClusterRef) -> Duration {
        let mut memories = self.memories.lock();
        let memory = memories.entry(cluster.clone()).or_default();
        memory.failures = memory.failures.saturating_add(1);
        let exponent = memory.failures.min(8);
        BACK_OFF_FIRST.saturating_mul(1 << exponent).min(BACK_OFF_LAST)
    }

    /// The cluster is gone.
    pub(crate) fn forget(&self, cluster: &ClusterRef) {
        self.memories.lock().remove(cluster);
    }
}

const BACK_OFF_FIRST: Duration = Duration::from_millis(250);
const BACK_OFF_LAST: Duration = Duration::from_secs(60);
