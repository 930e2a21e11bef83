//! What the operator asks of the volumes' storage: to keep what is on the archive's volume, and a volume for another archive that
//! begins with that. Neither goes with the cluster.

use crds::names::ANNOTATION_SNAPSHOT;
use crds::node_api::SnapshotStatus;
use crds::validate::ValidatedCluster;
use serde_json::{Value, json};

use super::store::RECOVERED;
use super::{Kept, Object, Owner, archive, beginning, metadata, object, pod};
use crate::children::Kind;
use crate::controller::storage_copies::{GROUP, name};

/// Annotation of the claim that begins with a VolumeSnapshot: the uid of the cluster that it was made for. Another one of its name
/// must not take it over.
pub(crate) const ANNOTATION_OWNER: &str = "borealis.dev/owner";
/// Annotations of objects that outlive their cluster. They have its instance label and no owner, so an Argo CD Application of
/// the same name would otherwise prune them.
pub(crate) const NO_PRUNING: [(&str, &str); 2] = [
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
    ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
];
/// What is on the archive's volume.
const ARCHIVE: &str = "/data/archive";

/// Metadata of an object that stays when the cluster is deleted. `snapshot`: the one for whose sake it is there.
fn lasting(want: &ValidatedCluster, owner: &Owner, name: &str, snapshot: Option<&str>) -> Value {
    let mut metadata = metadata(owner, &want.name, name, &[]);
    if let Some(fields) = metadata.as_object_mut() {
        fields.remove("ownerReferences");
    }
    for (key, value) in NO_PRUNING.into_iter().chain(snapshot.map(|name| (ANNOTATION_SNAPSHOT, name))) {
        metadata["annotations"][key] = json!(value);
    }
    metadata
}

/// A VolumeSnapshot of the archive's volume, on which the snapshot is.
pub(crate) fn volume_snapshot(want: &ValidatedCluster, owner: &Owner, snapshot: &SnapshotStatus) -> Object {
    let mut spec = json!({ "source": { "persistentVolumeClaimName": want.name.archive_claim() } });
    if let Some(class) = want.volume_snapshots.as_ref().and_then(|volumes| volumes.class_name.as_ref()) {
        spec["volumeSnapshotClassName"] = json!(class);
    }
    let metadata =
        lasting(want, owner, &name(want, &snapshot.name, snapshot.time), Some(snapshot.name.as_str()));
    object(Kind::VolumeSnapshot, &format!("{GROUP}/v1"), metadata, json!({ "spec": spec }))
}

/// The claim that the archive's pod finds in the place of one that its StatefulSet would make.
pub(crate) fn claim(want: &ValidatedCluster, owner: &Owner, from: &str, snapshot: Option<&str>) -> Object {
    let mut spec = archive::volume(want, &want.archive_size);
    spec["dataSource"] = json!({ "apiGroup": GROUP, "kind": "VolumeSnapshot", "name": from });
    let mut metadata = lasting(want, owner, &want.name.archive_claim(), snapshot);
    metadata["labels"] = json!(want.name.archive_selector());
    metadata["annotations"][ANNOTATION_OWNER] = json!(owner.uid);
    object(Kind::PersistentVolumeClaim, "v1", metadata, json!({ "spec": spec }))
}

/// Has the archive take what the cluster begins with from among the snapshots on its volume.
pub(super) fn begin(pod: &mut Value, cluster: &str, kept: &Kept, once: &str) {
    let mut command = vec![
        pod::PROGRAM,
        "recover",
        "--cluster",
        cluster,
        "--into",
        RECOVERED,
        "--once",
        once,
        "--copied",
        ARCHIVE,
    ];
    command.extend(kept.snapshot.iter().flat_map(|name| ["--snapshot", name]));
    beginning::before(pod, "recover", &command, &[json!({ "name": "data", "mountPath": "/data" })]);
}
