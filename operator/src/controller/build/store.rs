//! What the archive has to do with object stores (`docs/rfcs/0014-object-stores.md`): it puts a copy of the history there, and
//! before its first start it gets what a cluster begins with that has lost its disks.

use crds::backup::{Backup, S3Spec};
use crds::bootstrap::Recovery;
use serde_json::{Value, json};

use super::{beginning, pod};

/// Where the archive looks for what the cluster begins with.
pub(super) const RECOVERED: &str = "/data/archive/recovered";

/// What a container needs to use a store.
struct Access {
    arguments: Vec<String>,
    mounts: Vec<Value>,
    volumes: Vec<Value>,
}

/// `name`: of the volume with the keys. Without the Secret, or with wrong keys in it, the pod starts all the same, and says so.
fn access(s3: &S3Spec, name: &str) -> Access {
    let mut access = Access { arguments: s3.arguments(), mounts: vec![], volumes: vec![] };
    if let Some(secret) = &s3.secret_name {
        let dir = format!("/etc/borealis/{name}");
        access.arguments.extend(["--store-keys".to_owned(), dir.clone()]);
        access.mounts.push(json!({ "name": name, "mountPath": dir, "readOnly": true }));
        access.volumes.push(json!({ "name": name, "secret": { "secretName": secret, "optional": true } }));
    }
    access
}

pub(super) fn extend(list: &mut Value, more: Vec<Value>) {
    if let Some(list) = list.as_array_mut() {
        list.extend(more);
    }
}

/// Has the archive's container put a copy of the history into a store.
pub(super) fn copy(pod: &mut Value, backup: &Backup) {
    let Access { mut arguments, mounts, volumes } = access(&backup.s3, "store");
    arguments.extend(["--store-retention-seconds".to_owned(), backup.retention.as_secs().to_string()]);
    let container = &mut pod["containers"][0];
    extend(&mut container["command"], arguments.into_iter().map(Value::from).collect());
    extend(&mut container["volumeMounts"], mounts);
    extend(&mut pod["volumes"], volumes);
}

/// Has the archive's volume get what a store has, before the archive starts. `once`: tells this cluster from others of its name,
/// whose volume it may be.
pub(super) fn recover(pod: &mut Value, recovery: &Recovery, once: &str) {
    let Recovery { cluster, moment, snapshot, volume, s3 } = recovery;
    let Some(s3) = s3 else { return };
    let Access { arguments, mut mounts, volumes } = access(s3, "origin-store");
    let mut command = [pod::PROGRAM, "recover", "--cluster", cluster, "--into", RECOVERED, "--once", once]
        .map(str::to_owned)
        .to_vec();
    command.extend(arguments);
    command.extend(moment.iter().flat_map(|moment| ["--moment".to_owned(), moment.to_string()]));
    command.extend(snapshot.iter().flat_map(|name| ["--snapshot".to_owned(), name.clone()]));
    command.extend(volume.iter().flat_map(|volume| ["--volume".to_owned(), volume.clone()]));
    mounts.push(json!({ "name": "data", "mountPath": "/data" }));
    beginning::before(pod, "recover", &command, &mounts);
    extend(&mut pod["volumes"], volumes);
}

#[cfg(test)]
mod tests {
    use crds::backup::BackupSpec;
    use k8s_openapi::api::core::v1::PodSpec;

    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::build::{self, Kept};

    /// The pod of the archive of a cluster that is copied into one store, and begins from another.
    fn pod(kept: &Kept) -> PodSpec {
        let backup = |text: &str| serde_json::from_str::<BackupSpec>(text).expect("it is one");
        let want = shop(|spec| {
            let own = backup(
                r#"{"store":{"s3":{"bucket":"own","prefix":"eu","secretName":"keys"}},"retention":"2d"}"#,
            );
            let other = backup(r#"{"store":{"s3":{"bucket":"other","secretName":"old-keys"}}}"#);
            let store = crds::bootstrap::FromStore {
                time: Some("1970-01-01T00:00:07Z".to_owned()),
                s3: other.store.map(|store| store.s3),
                ..Default::default()
            };
            spec.bootstrap =
                Some(crds::bootstrap::BootstrapSpec { store: Some(store), ..Default::default() });
            spec.backup = Some(own);
        });
        let all = build::objects(&want, &owner(), &settings(), kept);
        let set = all.into_iter().find(|object| object.child.name == "shop-storage-log").expect("an archive");
        serde_json::from_value(set.body["spec"]["template"]["spec"].clone()).expect("the type takes it")
    }

    #[test]
    fn the_archive_uses_the_store_with_the_keys_of_the_secret() {
        let pod = pod(&Kept::default());
        assert!(pod.init_containers.is_none());
        let command = pod.containers[0].command.clone().unwrap_or_default().join(" ");
        let wanted = "--store-bucket own --store-prefix eu --store-keys /etc/borealis/store --store-retention-seconds 172800";
        assert!(command.contains(wanted) && command.contains("--window-seconds 86400"), "{command}");
        let volumes = pod.volumes.unwrap_or_default();
        let secret =
            volumes.iter().filter_map(|volume| volume.secret.as_ref()).nth(1).expect("it is mounted");
        assert_eq!((secret.secret_name.as_deref(), secret.optional), (Some("keys"), Some(true)));
    }

    #[test]
    fn what_a_cluster_begins_with_comes_before_the_archive_starts_and_nothing_else_runs() {
        let pod = pod(&Kept { recovers: true, ..Kept::default() });
        let first = &pod.init_containers.expect("one more")[0];
        let command = first.command.clone().unwrap_or_default().join(" ");
        assert!(
            command.contains("recover --cluster shop --into /data/archive/recovered --once"),
            "{command}"
        );
        assert!(
            command.contains("--store-bucket other --store-keys /etc/borealis/origin-store --moment 7000"),
            "{command}"
        );
        let mounts = first.volume_mounts.clone().unwrap_or_default();
        assert!(mounts.iter().all(|mount| {
            pod.volumes.iter().flatten().any(|volume| volume.name == mount.name) || mount.name == "data"
        }));
    }
}
