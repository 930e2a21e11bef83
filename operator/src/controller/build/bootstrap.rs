//! Builds the init container that initializes a storage node's disk from a restore point of an archive. The
//! init container is present only until the bootstrap completes; disks that are added later copy the current
//! data from their peers.

use crds::names::ClusterName;
use crds::tls::NodeTlsMode;
use node_api::ARCHIVE_PORT;
use node_api::command::{BootstrapStorageCommand, CommandLine, NodeTlsOptions};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::node_tls;

const INIT_CONTAINER_NAME: &str = "begin";
/// Name of the volume with the certificate that the source cluster's archive trusts.
const SOURCE_CERTS_VOLUME: &str = "origin";
const SOURCE_CERTS_DIR: &str = "/etc/borealis/origin";
/// Label of a storage pod that identifies the backtrack that is applied to its disk before the node starts.
pub(crate) const LABEL_BACKTRACK: &str = "borealis.dev/backtrack";
/// Label of a storage pod that was created after a backtrack, once the other storage nodes had already formed
/// the restored volume.
pub(crate) const LABEL_VOLUME_FORMED: &str = "borealis.dev/volume-formed";

/// The restore point from which all storage nodes initialize their disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DiskBootstrap {
    /// The cluster whose archive serves the restore point.
    pub(crate) cluster: ClusterName,
    pub(crate) between_nodes: NodeTlsMode,
    /// The target time, in milliseconds since the Unix epoch.
    pub(crate) target_time: u64,
    /// Unique name of this bootstrap. A disk that has already been initialized under this name is not
    /// initialized again.
    pub(crate) name: String,
    /// Whether existing data on the disks is erased.
    pub(crate) replaces_data: bool,
    /// Whether the other storage nodes have already formed the restored volume. If so, a disk with old data
    /// is erased and copies the data from its peers instead of from the archive.
    pub(crate) volume_formed: bool,
}

impl DiskBootstrap {
    /// Returns the value of [`LABEL_BACKTRACK`].
    pub(crate) fn backtrack_label(&self) -> String {
        format!("{:016x}", xxh3_64(self.name.as_bytes()))
    }
}

/// Adds the bootstrap init container to the otherwise complete storage pod template.
pub(super) fn add_bootstrap_container(template: &mut Value, bootstrap: Option<&DiskBootstrap>) {
    let Some(bootstrap) = bootstrap else { return };
    let DiskBootstrap { cluster, between_nodes, target_time, name, replaces_data, volume_formed } = bootstrap;
    if *replaces_data {
        template["metadata"]["labels"][LABEL_BACKTRACK] = json!(bootstrap.backtrack_label());
    }
    let pod = &mut template["spec"];
    let command = BootstrapStorageCommand {
        cluster: cluster.to_string(),
        archive: format!("{}:{ARCHIVE_PORT}", cluster.archive()),
        target_time: *target_time,
        name: name.clone(),
        data_dir: "/data".into(),
        replace: *replaces_data,
        tls: NodeTlsOptions::new(*between_nodes, SOURCE_CERTS_DIR),
    };
    let mut mounts = vec![json!({ "name": "data", "mountPath": "/data" })];
    if command.tls.is_some() {
        mounts.push(json!({ "name": SOURCE_CERTS_VOLUME, "mountPath": SOURCE_CERTS_DIR, "readOnly": true }));
        // The certificate volume is optional, because the pod may outlive the source cluster's Secret.
        let volume = node_tls::certificate_volume(
            SOURCE_CERTS_VOLUME,
            cluster.as_str(),
            crds::names::Component::Instance,
            true,
        );
        if let Some(volumes) = pod["volumes"].as_array_mut() {
            volumes.push(volume);
        }
    }
    set_init_container(pod, INIT_CONTAINER_NAME, command.build(), &mounts);
    if *volume_formed {
        // This flag is passed in an environment variable, because older images ignore unknown variables but
        // reject unknown arguments.
        pod["initContainers"][0]["env"] = json!([{ "name": "BOREALIS_VOLUME_FORMED", "value": "true" }]);
        template["metadata"]["labels"][LABEL_VOLUME_FORMED] = json!("true");
    }
}

/// Sets an init container with the same image, resources and security context as the main container.
pub(super) fn set_init_container(pod: &mut Value, name: &str, command: CommandLine, mounts: &[Value]) {
    let main_container = &pod["containers"][0];
    let container = json!({
        "name": name,
        "image": main_container["image"],
        "imagePullPolicy": main_container["imagePullPolicy"],
        "command": command.container_command(),
        "resources": main_container["resources"],
        "securityContext": main_container["securityContext"],
        "volumeMounts": mounts,
        // Report the end of the container's log as the reason for a failure.
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    pod["initContainers"] = json!([container]);
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodSpec;

    use super::*;
    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::build::{self, ObservedBuildInputs};

    fn pod(bootstrap: Option<DiskBootstrap>) -> (PodSpec, Value) {
        let pinned = ObservedBuildInputs { bootstrap, ..ObservedBuildInputs::default() };
        let sets = build::desired_objects(&shop(|_| {}), &owner(), &settings(), &pinned);
        let set = sets.into_iter().find(|object| object.body["spec"]["template"].is_object()).expect("a set");
        let template = set.body["spec"]["template"].clone();
        (serde_json::from_value(template["spec"].clone()).expect("the type takes it"), set.body)
    }

    #[test]
    fn init_container_is_present_only_while_bootstrapping() {
        let cluster = ClusterName::new("orders").expect("a name");
        let bootstrap = |between_nodes| {
            let name = "orders@7".to_owned();
            Some(DiskBootstrap {
                cluster: cluster.clone(),
                between_nodes,
                target_time: 7,
                name,
                replaces_data: false,
                volume_formed: false,
            })
        };
        let (plain, set) = pod(None);
        assert!(plain.init_containers.is_none());
        let (begins, other) = pod(bootstrap(NodeTlsMode::Required));
        let container = &begins.init_containers.expect("one more")[0];
        let command = container.command.clone().unwrap_or_default().join(" ");
        assert!(command.contains("--archive orders-archive:7500 --moment 7 --name orders@7"), "{command}");
        let volumes = serde_json::to_string(&begins.volumes).expect("plain data");
        assert!(volumes.contains("orders-nodes-tls") && !volumes.contains("storage.key"), "{volumes}");
        let revision = |set: &Value| set["spec"]["template"]["metadata"]["annotations"].clone();
        assert_eq!(revision(&set), revision(&other), "no pod is replaced for it");
        let open = pod(bootstrap(NodeTlsMode::Disabled)).0.init_containers.expect("one more");
        assert_eq!(open[0].volume_mounts.as_ref().map(Vec::len), Some(1));
    }
}
