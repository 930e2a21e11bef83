//! What has the disks of storage nodes begin from a moment of an archive: a container that runs before theirs, for as long as
//! they have yet to begin. Pods that are made later have none: their disks get the rows of the present.

use crds::names::ClusterName;
use crds::node_api::ARCHIVE_PORT;
use crds::tls::BetweenNodes;
use serde::Serialize;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::{peers, pod};

/// The container's name.
const NAME: &str = "begin";
/// Name of the volume with what the archive knows its own by.
const VOLUME: &str = "origin";
const DIR: &str = "/etc/borealis/origin";
/// Label of a storage pod: identifies the backtrack that its disk goes through before the node starts.
pub(crate) const LABEL_BACKTRACK: &str = "borealis.dev/backtrack";
/// Label of such a pod if it was created after the new volume had formed.
pub(crate) const LABEL_VOLUME_FORMED: &str = "borealis.dev/volume-formed";

/// A moment that all disks begin from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Beginning {
    /// The cluster whose archive has it.
    pub(crate) cluster: ClusterName,
    pub(crate) between_nodes: BetweenNodes,
    /// In milliseconds since 1970.
    pub(crate) moment: u64,
    /// Tells it from others: a disk has each once.
    pub(crate) name: String,
    /// What the disks hold goes.
    pub(crate) replaces: bool,
    /// The other disks have formed the volume: an old disk is erased and readmitted, without the archive.
    pub(crate) formed: bool,
}

impl Beginning {
    /// The value of [`LABEL_BACKTRACK`].
    pub(crate) fn label(&self) -> String {
        format!("{:016x}", xxh3_64(self.name.as_bytes()))
    }
}

/// Adds the container to the pod template of the storage nodes, which has all else.
pub(super) fn equip(template: &mut Value, beginning: Option<&Beginning>) {
    let Some(beginning) = beginning else { return };
    let Beginning { cluster, between_nodes, moment, name, replaces, formed } = beginning;
    if *replaces {
        template["metadata"]["labels"][LABEL_BACKTRACK] = json!(beginning.label());
    }
    let pod = &mut template["spec"];
    let (archive, moment) = (format!("{}:{ARCHIVE_PORT}", cluster.archive()), moment.to_string());
    let mut command = vec![pod::PROGRAM, "begin", "--cluster", cluster.as_str(), "--archive", &archive];
    command.extend(["--moment", &moment, "--name", name, "--data-dir", "/data"]);
    command.extend(replaces.then_some("--replace"));
    let mut mounts = vec![json!({ "name": "data", "mountPath": "/data" })];
    if *between_nodes != BetweenNodes::Disabled {
        command.extend(["--peer-certificates", DIR, "--peer-tls", between_nodes.argument()]);
        mounts.push(json!({ "name": VOLUME, "mountPath": DIR, "readOnly": true }));
        // The pod outlives the other cluster.
        let volume = peers::volume(VOLUME, cluster.as_str(), crds::names::Component::Instance, true);
        if let Some(volumes) = pod["volumes"].as_array_mut() {
            volumes.push(volume);
        }
    }
    before(pod, NAME, &command, &mounts);
    if *formed {
        // In the environment, which images of earlier releases ignore.
        pod["initContainers"][0]["env"] = json!([{ "name": "BOREALIS_VOLUME_FORMED", "value": "true" }]);
        template["metadata"]["labels"][LABEL_VOLUME_FORMED] = json!("true");
    }
}

/// Adds a container that runs before the pod's own one, and as that does.
pub(super) fn before(pod: &mut Value, name: &str, command: &[impl Serialize], mounts: &[Value]) {
    let own = &pod["containers"][0];
    let container = json!({
        "name": name,
        "image": own["image"],
        "imagePullPolicy": own["imagePullPolicy"],
        "command": command,
        "resources": own["resources"],
        "securityContext": own["securityContext"],
        "volumeMounts": mounts,
        // What it says last is why it has failed.
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    pod["initContainers"] = json!([container]);
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodSpec;

    use super::*;
    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::build::{self, Kept};

    fn pod(beginning: Option<Beginning>) -> (PodSpec, Value) {
        let kept = Kept { beginning, ..Kept::default() };
        let sets = build::objects(&shop(|_| {}), &owner(), &settings(), &kept);
        let set = sets.into_iter().find(|object| object.body["spec"]["template"].is_object()).expect("a set");
        let template = set.body["spec"]["template"].clone();
        (serde_json::from_value(template["spec"].clone()).expect("the type takes it"), set.body)
    }

    #[test]
    fn disks_begin_before_their_storage_node_and_only_while_they_have_to() {
        let cluster = ClusterName::new("orders").expect("a name");
        let beginning = |between_nodes| {
            let name = "orders@7".to_owned();
            Some(Beginning {
                cluster: cluster.clone(),
                between_nodes,
                moment: 7,
                name,
                replaces: false,
                formed: false,
            })
        };
        let (plain, set) = pod(None);
        assert!(plain.init_containers.is_none());
        let (begins, other) = pod(beginning(BetweenNodes::Required));
        let container = &begins.init_containers.expect("one more")[0];
        let command = container.command.clone().unwrap_or_default().join(" ");
        assert!(command.contains("--archive orders-archive:7500 --moment 7 --name orders@7"), "{command}");
        let volumes = serde_json::to_string(&begins.volumes).expect("plain data");
        assert!(volumes.contains("orders-nodes-tls") && !volumes.contains("storage.key"), "{volumes}");
        let revision = |set: &Value| set["spec"]["template"]["metadata"]["annotations"].clone();
        assert_eq!(revision(&set), revision(&other), "no pod is replaced for it");
        let open = pod(beginning(BetweenNodes::Disabled)).0.init_containers.expect("one more");
        assert_eq!(open[0].volume_mounts.as_ref().map(Vec::len), Some(1));
    }
}
