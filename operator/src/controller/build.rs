//! Builds the desired Kubernetes objects of a cluster. These functions do no I/O and cannot fail, because the
//! spec has been validated.
//!
//! The objects are JSON, so that server-side apply owns exactly the fields written here. A test round-trips
//! each one through its Kubernetes type to catch misspelled fields.

pub(crate) mod archive;
pub(crate) mod base_templates;
pub(crate) mod bootstrap;
#[cfg(test)]
mod command_tests;
pub(crate) mod connection_keys;
pub(crate) mod disruption_budget;
mod endpoint_slice;
pub(crate) mod node_tls;
mod object_store;
pub(crate) mod pod;
mod pod_settings;
#[cfg(test)]
mod released_tests;
mod secret;
mod service;
pub(crate) mod setup;
pub(crate) mod volume_snapshots;
pub(crate) mod workload;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crds::auto_pause::AutoPauseStage;
use crds::cluster::ClusterMode;
use crds::names::ClusterName;
use crds::status::BacktrackStage;
use crds::validate::ValidatedCluster;
use node_api::SettingsGeneration;
use serde_json::{Value, json};

use crate::child_cache::{ChildKind, ChildRef};
use crate::context::OperatorSettings;

pub(crate) use base_templates::BaseTemplates;
use bootstrap::DiskBootstrap;
pub(crate) use endpoint_slice::{
    ANNOTATION_ACTIVATOR, ANNOTATION_WRITER, EndpointBackend, activator_slice, endpoint_slice,
};
pub(crate) use secret::{
    DEFAULT_ADMIN_USER, GeneratedCredentials, credentials_secret, credentials_secret_name, read_secret_value,
};
pub(crate) use service::{ANNOTATION_NODE_PORT, selectorless_service};
pub(crate) use workload::ANNOTATION_AWAITS_SETUP;

/// The `AuroraCluster` that owns the generated objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OwnerCluster {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
}

/// The desired state of a Kubernetes object, as sent in a server-side apply.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DesiredObject {
    pub(crate) child: ChildRef,
    pub(crate) body: Value,
}

impl DesiredObject {
    /// Returns a hash of the desired state.
    pub(crate) fn hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.body.to_string().hash(&mut hasher);
        hasher.finish()
    }
}

/// The state of a cluster's existing StatefulSets. A StatefulSet that does not exist yet has no stored base
/// pod templates.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ExistingWorkloads {
    pub(crate) storage: BaseTemplates,
    pub(crate) instances: BaseTemplates,
    /// Size in the storage StatefulSet's volume claim template, which is immutable.
    pub(crate) volume_size: Option<String>,
    /// Whether the storage StatefulSet is being recreated. In the meantime, the annotation with its base pod
    /// templates is stored on the Service of the same name.
    pub(crate) recreating_storage_set: bool,
    /// Size in the archive StatefulSet's volume claim template.
    pub(crate) archive_size: Option<String>,
    /// Whether all instance pods are gone, so that the storage nodes may stop.
    pub(crate) no_instance_pods: bool,
}

/// Inputs for building objects that come from the cluster's current state rather than from its spec.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ObservedBuildInputs {
    pub(crate) workloads: ExistingWorkloads,
    pub(crate) settings_generation: Option<SettingsGeneration>,
    /// The stage of the current backtrack, once the cluster has stopped serving for it.
    pub(crate) backtrack_stage: Option<BacktrackStage>,
    pub(crate) auto_pause: AutoPauseStage,
    /// Whether the endpoints for applications stay closed, because the first setup has not completed.
    pub(crate) awaits_setup: bool,
    /// The restore point that the storage nodes' disks still have to be initialized from.
    pub(crate) bootstrap: Option<DiskBootstrap>,
    /// If set, the storage Service selects only the pods whose backtrack label has this value, which excludes
    /// pods that still have data from before the backtrack.
    pub(crate) storage_fence: Option<String>,
    /// Whether the archive restores the initial data from object storage or from a VolumeSnapshot.
    pub(crate) restoring: bool,
    /// Name of the database snapshot to restore from a VolumeSnapshot, which may contain several database
    /// snapshots.
    pub(crate) snapshot: Option<String>,
}

/// Which components of a cluster should have pods.
pub(crate) struct ActiveComponents {
    pub(crate) instances: bool,
    pub(crate) storage: bool,
    pub(crate) archive: bool,
}

impl ActiveComponents {
    fn compute(desired: &ValidatedCluster, pinned: &ObservedBuildInputs) -> ActiveComponents {
        let all = |instances, storage, archive| ActiveComponents { instances, storage, archive };
        if pinned.restoring && pinned.bootstrap.is_none() {
            return all(false, false, true);
        }
        match pinned.backtrack_stage {
            None | Some(BacktrackStage::Preparing) => {
                let hibernated = desired.hibernated && pinned.workloads.no_instance_pods;
                all(
                    !desired.hibernated && pinned.auto_pause != AutoPauseStage::Paused,
                    !hibernated,
                    !hibernated,
                )
            }
            Some(BacktrackStage::Replacing) => all(false, false, true),
            Some(BacktrackStage::Stopping | BacktrackStage::Recording | BacktrackStage::Beginning) => {
                all(false, true, true)
            }
        }
    }
}

#[cfg(test)]
impl From<ExistingWorkloads> for ObservedBuildInputs {
    fn from(workloads: ExistingWorkloads) -> ObservedBuildInputs {
        ObservedBuildInputs { workloads, ..ObservedBuildInputs::default() }
    }
}

impl ExistingWorkloads {
    /// Returns whether no StatefulSet has been created for this cluster yet.
    pub(crate) fn is_new_cluster(&self) -> bool {
        self.storage.current_image().is_none() && self.instances.current_image().is_none()
    }
}

/// Builds every object that does not depend on which instance is the writer.
pub(crate) fn desired_objects(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    settings: &OperatorSettings,
    pinned: &ObservedBuildInputs,
) -> Vec<DesiredObject> {
    let mut objects = vec![
        service::storage_headless_service(desired, owner, pinned),
        service::instance_headless_service(desired, owner),
        workload::storage_stateful_set(desired, owner, settings, pinned),
        workload::instance_stateful_set(desired, owner, settings, pinned),
        disruption_budget::storage_disruption_budget(desired, owner),
        disruption_budget::instance_disruption_budget(desired, owner),
    ];
    if desired.mode == ClusterMode::SingleMaster {
        objects.push(service::selectorless_service(desired, owner, desired.name.cluster_endpoint()));
        objects.push(service::selectorless_service(desired, owner, desired.name.reader_endpoint()));
    }
    let custom_endpoints = desired.endpoints.iter().map(|custom| desired.name.custom_endpoint(&custom.name));
    objects.extend(custom_endpoints.map(|name| service::selectorless_service(desired, owner, name)));
    objects.extend(archive::build_archive_objects(desired, owner, settings, pinned));
    objects.extend(
        (0..desired.instances).map(|ordinal| service::instance_service(desired, owner, ordinal, pinned)),
    );
    objects
}

/// Builds the metadata of a child object, with the cluster's labels and owner reference.
fn owned_metadata(
    owner: &OwnerCluster,
    cluster: &ClusterName,
    name: &str,
    more_labels: &[(&str, &str)],
) -> Value {
    let mut labels = cluster.labels();
    labels.extend(more_labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    json!({
        "name": name,
        "namespace": owner.namespace,
        "labels": labels,
        "ownerReferences": [{
            "apiVersion": crds::cluster::API_VERSION,
            "kind": crds::cluster::KIND,
            "name": owner.name,
            "uid": owner.uid,
            "controller": true,
        }],
    })
}

fn new_object(kind: ChildKind, api_version: &str, metadata: Value, rest: Value) -> DesiredObject {
    let name = metadata["name"].as_str().unwrap_or_default().to_owned();
    let mut body = json!({ "apiVersion": api_version, "kind": kind.name(), "metadata": metadata });
    if let (Value::Object(body), Value::Object(rest)) = (&mut body, rest) {
        body.extend(rest);
    }
    DesiredObject { child: ChildRef { kind, name }, body }
}

/// Merges the user's labels or annotations with the operator's, which take precedence.
fn merge_overrides(
    overrides: &BTreeMap<String, String>,
    required: BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let mut all = overrides.clone();
    all.extend(required);
    all
}

#[cfg(test)]
pub(crate) mod tests;
