//! The objects of a cluster, as they are applied. Pure; cannot fail: everything was validated before.
//!
//! Objects are JSON, so that server-side apply owns exactly the fields that stand here; a test reads each back
//! through its Kubernetes type, so that a misspelt field is found.

pub(crate) mod archive;
pub(crate) mod beginning;
pub(crate) mod budget;
pub(crate) mod copies;
pub(crate) mod frames;
pub(crate) mod peers;
pub(crate) mod pod;
mod secret;
mod service;
mod slice;
mod store;
pub(crate) mod workload;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crds::cluster::Mode;
use crds::names::ClusterName;
use crds::status::BacktrackStage;
use crds::validate::ValidatedCluster;
use serde_json::{Value, json};

use crate::children::{ChildRef, Kind};
use crate::context::Settings;

use beginning::Beginning;
pub(crate) use frames::Frames;
pub(crate) use secret::{Credentials, USER, read, secret, secret_of, uri};
pub(crate) use slice::{ANNOTATION_WRITER, Backend, slice};

/// The resource that owns a cluster's objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
}

/// An object, as it is applied.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Object {
    pub(crate) child: ChildRef,
    pub(crate) body: Value,
}

impl Object {
    /// A fingerprint of what is asked for.
    pub(crate) fn hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.body.to_string().hash(&mut hasher);
        hasher.finish()
    }
}

/// The frames of both StatefulSets' pods, as they are kept; none where there is no such set yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Kept {
    pub(crate) storage: Frames,
    pub(crate) instances: Frames,
    /// Size that the storage nodes' StatefulSet gives to new volumes: Kubernetes lets nobody change it.
    pub(crate) volume_size: Option<String>,
    /// That StatefulSet is about to be made again. Until it is there, the frames are kept at the Service of the same name.
    pub(crate) parked: bool,
    /// Size that the archive's StatefulSet gives to a new volume.
    pub(crate) archive_size: Option<String>,
    /// How far the cluster is on its way back to a moment, once it has stopped serving for that.
    pub(crate) backtracks: Option<BacktrackStage>,
    /// What the disks of storage nodes begin from, until they have.
    pub(crate) beginning: Option<Beginning>,
    /// The storage Service selects only the pods of this backtrack.
    pub(crate) storage_fence: Option<String>,
    /// They begin from what a store has, or another volume: the archive gets it.
    pub(crate) recovers: bool,
    /// Which snapshot that is, on a volume that has it with others.
    pub(crate) snapshot: Option<String>,
    /// No instance is left that needs the storage nodes.
    pub(crate) no_instance: bool,
}

/// What is to run of a cluster.
pub(crate) struct Runs {
    pub(crate) instances: bool,
    pub(crate) storage: bool,
    pub(crate) archive: bool,
}

impl Runs {
    fn of(want: &ValidatedCluster, kept: &Kept) -> Runs {
        let all = |instances, storage, archive| Runs { instances, storage, archive };
        if kept.recovers && kept.beginning.is_none() {
            return all(false, false, true);
        }
        match kept.backtracks {
            None | Some(BacktrackStage::Preparing) => {
                let sleeps = want.hibernated && kept.no_instance;
                all(!want.hibernated, !sleeps, !sleeps)
            }
            Some(BacktrackStage::Replacing) => all(false, false, true),
            Some(BacktrackStage::Stopping | BacktrackStage::Recording | BacktrackStage::Beginning) => {
                all(false, true, true)
            }
        }
    }
}

impl Kept {
    /// Nothing has ever been made of this cluster.
    pub(crate) fn is_new(&self) -> bool {
        self.storage.image().is_none() && self.instances.image().is_none()
    }
}

/// Every object that does not depend on who writes.
pub(crate) fn objects(
    want: &ValidatedCluster,
    owner: &Owner,
    settings: &Settings,
    kept: &Kept,
) -> Vec<Object> {
    let mut objects = vec![
        service::headless_storage(want, owner, kept),
        service::headless_instances(want, owner),
        workload::storage(want, owner, settings, kept),
        workload::instances(want, owner, settings, kept),
        budget::storage(want, owner),
        budget::instances(want, owner),
    ];
    if want.mode == Mode::SingleMaster {
        objects.push(service::endpoint(want, owner, want.name.cluster_endpoint()));
        objects.push(service::endpoint(want, owner, want.name.reader_endpoint()));
    }
    let customs = want.endpoints.iter().map(|custom| want.name.custom_endpoint(&custom.name));
    objects.extend(customs.map(|name| service::endpoint(want, owner, name)));
    objects.extend(archive::objects(want, owner, settings, kept));
    objects.extend((0..want.instances).map(|ordinal| service::instance(want, owner, ordinal)));
    objects
}

/// Metadata of an owned object.
fn metadata(owner: &Owner, cluster: &ClusterName, name: &str, more_labels: &[(&str, &str)]) -> Value {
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

fn object(kind: Kind, api_version: &str, metadata: Value, rest: Value) -> Object {
    let name = metadata["name"].as_str().unwrap_or_default().to_owned();
    let mut body = json!({ "apiVersion": api_version, "kind": kind.name(), "metadata": metadata });
    if let (Value::Object(body), Value::Object(rest)) = (&mut body, rest) {
        body.extend(rest);
    }
    Object { child: ChildRef { kind, name }, body }
}

/// The user's additions first, so that ours win.
fn merged(theirs: &BTreeMap<String, String>, ours: BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut all = theirs.clone();
    all.extend(ours);
    all
}

#[cfg(test)]
pub(crate) mod tests;
