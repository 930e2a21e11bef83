//! Configures the archive pod for object storage (`docs/rfcs/0014-object-stores.md`): continuous backup, and
//! the restore that runs before the archive first starts.

use crds::backup::{ObjectStoreBackup, S3Spec};
use crds::bootstrap::ObjectStoreRestore;
use node_api::command::{
    BackupOptions, BackupSource, BackupTakeoverPolicy, BucketOptions, RecoverFromBackupCommand,
};
use serde_json::{Value, json};

use super::bootstrap;

/// Directory in which the archive finds the restored initial data.
pub(super) const RESTORE_DIR: &str = "/data/archive/recovered";
/// Name of the volume with the credentials for the cluster's own bucket.
const BACKUP_CREDENTIALS_VOLUME: &str = "store";

/// The options, mounts and volumes that a container needs to access a bucket.
struct BucketContainerConfig {
    options: BucketOptions,
    mounts: Vec<Value>,
    volumes: Vec<Value>,
}

/// Returns the settings for accessing a bucket. `name` is the name of the credentials volume. If the Secret
/// is missing or wrong, the pod still starts and reports the error.
fn bucket_access(s3: &S3Spec, name: &str) -> BucketContainerConfig {
    let mut access =
        BucketContainerConfig { options: s3.bucket_options(None), mounts: vec![], volumes: vec![] };
    if let Some(secret) = &s3.secret_name {
        let dir = format!("/etc/borealis/{name}");
        access.options.credentials = Some(dir.clone().into());
        access.mounts.push(json!({ "name": name, "mountPath": dir, "readOnly": true }));
        access.volumes.push(json!({ "name": name, "secret": { "secretName": secret, "optional": true } }));
    }
    access
}

pub(super) fn extend_json_array(list: &mut Value, more: Vec<Value>) {
    if let Some(list) = list.as_array_mut() {
        list.extend(more);
    }
}

/// Returns the archive's command-line options for the backup to object storage.
pub(super) fn backup_options(backup: &ObjectStoreBackup) -> BackupOptions {
    let bucket = bucket_access(&backup.s3, BACKUP_CREDENTIALS_VOLUME).options;
    BackupOptions { bucket, retention: backup.retention, ownership: BackupTakeoverPolicy::WhenFree }
}

/// Runs the pod under the bucket's ServiceAccount, if it names one. EKS adds a token of its own to the pod, so
/// the token for the Kubernetes API stays unmounted.
fn set_service_account(pod: &mut Value, s3: &S3Spec) {
    if let Some(name) = &s3.service_account_name {
        pod["serviceAccountName"] = json!(name);
    }
}

/// Gives the archive container the credentials for the bucket of [`backup_options`].
pub(super) fn mount_backup_credentials(pod: &mut Value, backup: &ObjectStoreBackup) {
    set_service_account(pod, &backup.s3);
    let BucketContainerConfig { mounts, volumes, .. } = bucket_access(&backup.s3, BACKUP_CREDENTIALS_VOLUME);
    let container = &mut pod["containers"][0];
    extend_json_array(&mut container["volumeMounts"], mounts);
    extend_json_array(&mut pod["volumes"], volumes);
}

/// Adds the init container that restores a backup from object storage onto the archive's volume. `restore_id`
/// distinguishes this cluster from earlier ones with the same name that may have used the volume.
pub(super) fn add_restore_container(pod: &mut Value, recovery: &ObjectStoreRestore, restore_id: &str) {
    let ObjectStoreRestore { cluster, moment: target_time, snapshot, volume, s3 } = recovery;
    let Some(s3) = s3 else { return };
    // A pod has one ServiceAccount, so the restore's replaces the backup's until the restore has finished.
    set_service_account(pod, s3);
    let BucketContainerConfig { options, mut mounts, volumes } = bucket_access(s3, "origin-store");
    let command = RecoverFromBackupCommand {
        cluster: cluster.clone(),
        into: RESTORE_DIR.into(),
        restore_id: Some(restore_id.to_owned()),
        source: BackupSource::Bucket { bucket: options, target_time: *target_time, volume: volume.clone() },
        snapshot: snapshot.clone(),
    };
    mounts.push(json!({ "name": "data", "mountPath": "/data" }));
    bootstrap::set_init_container(pod, "recover", command.build(), &mounts);
    extend_json_array(&mut pod["volumes"], volumes);
}

#[cfg(test)]
mod tests {
    use crds::backup::BackupSpec;
    use k8s_openapi::api::core::v1::PodSpec;
    use serde_json::json;

    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::build::{self, ObservedBuildInputs};

    /// Returns the archive pod of a cluster that backs up to one bucket and is restored from another.
    fn pod(pinned: &ObservedBuildInputs) -> PodSpec {
        let backup = |text: &str| serde_json::from_str::<BackupSpec>(text).expect("it is one");
        let desired = shop(|spec| {
            let own = backup(
                r#"{"store":{"s3":{"bucket":"own","prefix":"eu","secretName":"keys"}},"retention":"2d"}"#,
            );
            let other = backup(r#"{"store":{"s3":{"bucket":"other","secretName":"old-keys"}}}"#);
            let store = crds::bootstrap::ObjectStoreSource {
                time: Some("1970-01-01T00:00:07Z".to_owned()),
                s3: other.store.map(|store| store.s3),
                ..Default::default()
            };
            spec.bootstrap =
                Some(crds::bootstrap::BootstrapSpec { store: Some(store), ..Default::default() });
            spec.backup = Some(own);
        });
        let all = build::desired_objects(&desired, &owner(), &settings(), pinned);
        let set = all.into_iter().find(|object| object.child.name == "shop-storage-log").expect("an archive");
        serde_json::from_value(set.body["spec"]["template"]["spec"].clone()).expect("the type takes it")
    }

    #[test]
    fn archive_uses_bucket_with_credentials_from_secret() {
        let pod = pod(&ObservedBuildInputs::default());
        assert!(pod.init_containers.is_none() && pod.service_account_name.is_none());
        let command = pod.containers[0].command.clone().unwrap_or_default().join(" ");
        let expected = "--store-bucket own --store-prefix eu --store-keys /etc/borealis/store --store-retention-seconds 172800";
        assert!(command.contains(expected) && command.contains("--window-seconds 86400"), "{command}");
        let volumes = pod.volumes.unwrap_or_default();
        let secret =
            volumes.iter().filter_map(|volume| volume.secret.as_ref()).nth(1).expect("it is mounted");
        assert_eq!((secret.secret_name.as_deref(), secret.optional), (Some("keys"), Some(true)));
    }

    #[test]
    fn only_the_archive_pod_runs_under_the_service_account_of_a_bucket() {
        let desired = shop(|spec| {
            let store = |account: &str| json!({ "store": { "s3": { "bucket": "own", "serviceAccountName": account } } });
            spec.backup = serde_json::from_value(store("writer")).expect("a backup");
            spec.bootstrap = serde_json::from_value(store("reader")).expect("a source");
            spec.storage_template.service_account_name = Some("storage".to_owned());
        });
        for (restoring, expected) in [(true, "reader"), (false, "writer")] {
            let pinned = ObservedBuildInputs { restoring, ..ObservedBuildInputs::default() };
            let all = build::desired_objects(&desired, &owner(), &settings(), &pinned);
            let pod = |name: &str| {
                let set = all
                    .iter()
                    .find(|object| object.child.name == name && object.body["kind"] == "StatefulSet");
                set.expect("a StatefulSet").body["spec"]["template"]["spec"].clone()
            };
            let archive = pod("shop-storage-log");
            assert_eq!(archive["serviceAccountName"], expected);
            assert_eq!(archive["automountServiceAccountToken"], false);
            assert!(!archive.to_string().contains("--store-keys"), "{archive}");
            assert_eq!(pod("shop-storage")["serviceAccountName"], "storage");
            assert!(pod("shop")["serviceAccountName"].is_null());
        }
    }

    #[test]
    fn restore_runs_before_archive_while_other_pods_are_stopped() {
        let pod = pod(&ObservedBuildInputs { restoring: true, ..ObservedBuildInputs::default() });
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
