//! Builds the Job that imports a MySQL server's databases, and the Secrets of users with generated passwords.

use std::net::{IpAddr, SocketAddr};

use crds::cluster::PodTemplate;
use crds::names::{ClusterDomain, LABEL_INSTANCE, LABEL_NAME};
use crds::setup::{ImportSource, UserSpec};
use crds::validate::ValidatedCluster;
use node_api::MYSQL_PORT;
use serde_json::{Value, json};

use super::connection_keys::address_keys;
use super::{OwnerCluster, owned_metadata, pod, pod_settings};
use crate::context::OperatorSettings;
use crate::setup::import::MISMATCH_EXIT_CODE;

/// Application name of the Job's pods. It differs from the cluster's, because they are not nodes.
const IMPORT_APPLICATION: &str = "borealis-import";
/// Each retry reads the whole source again, so the Job gives up early.
const IMPORT_RETRIES_MAX: u32 = 4;
const SOURCE_DIR: &str = "/etc/borealis/source";
const TARGET_DIR: &str = "/etc/borealis/credentials";

/// Builds the Job. It runs the operator's image, because the cluster's image may predate the `import` command.
pub(crate) fn import_job(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    settings: &OperatorSettings,
    source: &ImportSource,
    writer: IpAddr,
) -> Value {
    // Kubernetes reads $$ in a command as one dollar sign.
    let source_json = json!(source).to_string().replace('$', "$$");
    let target = SocketAddr::new(writer, MYSQL_PORT).to_string();
    let container = json!({
        "name": "import",
        "image": settings.image,
        "imagePullPolicy": settings.image_pull_policy,
        "command": [
            "borealis-operator", "import",
            "--source", source_json, "--source-credentials", SOURCE_DIR,
            "--target", target, "--target-credentials", TARGET_DIR,
        ],
        "resources": { "requests": { "cpu": "20m", "memory": "64Mi" }, "limits": { "memory": "512Mi" } },
        "volumeMounts": [
            { "name": "source", "mountPath": SOURCE_DIR, "readOnly": true },
            { "name": "credentials", "mountPath": TARGET_DIR, "readOnly": true },
        ],
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    let volume = |name: &str, secret: &str| {
        let items =
            ["username", "password", "ca.crt", "tls.crt"].map(|key| json!({ "key": key, "path": key }));
        json!({ "name": name, "secret": { "secretName": secret, "items": items, "optional": true } })
    };
    let volumes = json!([volume("source", &source.secret_name), volume("credentials", &desired.secret_name)]);
    let mut template = pod::common_pod_template(container, volumes);
    if let Some(container) = template["spec"]["containers"][0].as_object_mut() {
        container.retain(|field, _| !field.ends_with("Probe") && field != "env");
    }
    let instances = &desired.instance_template;
    template["metadata"] =
        json!({ "labels": { LABEL_NAME: IMPORT_APPLICATION, LABEL_INSTANCE: owner.name } });
    let pod = &mut template["spec"];
    pod["restartPolicy"] = json!("Never");
    // An attempt has nothing to save, because the next one starts again.
    pod["terminationGracePeriodSeconds"] = json!(1);
    pod["nodeSelector"] = json!(instances.node_selector);
    pod["tolerations"] = json!(instances.tolerations);
    pod["imagePullSecrets"] = json!(instances.image_pull_secrets);
    pod["serviceAccountName"] = json!(instances.service_account_name);
    let security = PodTemplate {
        pod_security_context: instances.pod_security_context.clone(),
        security_context: instances.security_context.clone(),
        ..PodTemplate::default()
    };
    pod_settings::apply_pod_settings(&mut template, &security);
    let mismatch = json!({ "containerName": "import", "operator": "In", "values": [MISMATCH_EXIT_CODE] });
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": owned_metadata(owner, &desired.name, &format!("{}-import", desired.name), &[]),
        "spec": {
            "backoffLimit": IMPORT_RETRIES_MAX,
            "podFailurePolicy": { "rules": [{ "action": "FailJob", "onExitCodes": mismatch }] },
            "template": template,
        },
    })
}

/// Builds a user's Secret, except for the password and the URIs that contain it.
pub(crate) fn user_secret(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    domain: &ClusterDomain,
    user: &UserSpec,
) -> Value {
    let mut keys = address_keys(desired, &owner.namespace, domain, Some(user));
    keys.insert("username".to_owned(), user.name.clone());
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": owned_metadata(owner, &desired.name, &user.generated_secret_name(&owner.name), &[]),
        "stringData": keys,
    })
}
