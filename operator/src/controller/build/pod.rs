//! Builds pod templates: this build's base template, and the user's overrides, which can be applied to the
//! base template of any build.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crds::cluster::{IntOrString, PodTemplate, Resources};
use crds::names::Component;
use crds::quantity::parse_quantity;
use crds::scheduling::{LabelSelector, TopologySpreadConstraint};
use crds::validate::ValidatedCluster;
use node_api::command::{
    AdminUser, CACHE_FLAG, InstanceCommand, InstanceIdentity, NodeOptions, PARAMETER_FLAG, StorageCommand,
};
use node_api::{HTTP_PORT, MYSQL_PORT, STORAGE_PORT};
use serde_json::{Value, json};

use super::base_templates::{ANNOTATION_REVISION, pod_revision};
use super::{merge_overrides, node_tls, object_store};
use crate::context::OperatorSettings;

/// Time between SIGTERM, on which a writer steps down, and SIGKILL.
const GRACE_SECONDS: u32 = 30;
/// How long a stopped instance's pod lingers and keeps its IP address, because kube-proxy may take a second
/// to apply an endpoint change.
const LINGER: Duration = Duration::from_secs(2);
/// User ID and group ID of the image.
const RUN_AS_USER: u32 = 65532;
/// Size of an instance's cache if it has no memory limit.
const DEFAULT_CACHE_BYTES: u64 = 64 << 20;
/// Size limit for an instance's temporary files. It matches `BYTES_MAX` in `node-sql`'s `spill`.
const TEMP_VOLUME_SIZE: &str = "4Gi";
const CREDENTIALS_DIR: &str = "/etc/borealis/credentials";
const CREDENTIALS_VOLUME: &str = "credentials";
/// The Secret with the RDS API's access key, if that API is installed. Instances use it to verify IAM
/// authentication tokens.
pub(crate) const API_KEY_SECRET: &str = "borealis-aws";
/// The keys of the [`API_KEY_SECRET`] Secret, named after the environment variables that AWS clients read.
pub(crate) const API_KEY_FIELDS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
const IAM_KEYS_DIR: &str = "/etc/borealis/iam";
const IAM_KEYS_VOLUME: &str = "iam";
/// Environment variable with the promotion tiers.
const ENV_TIERS: &str = "BOREALIS_TIERS";

/// Builds the base pod template: everything that does not depend on the user's overrides.
pub(super) fn base_template(
    desired: &ValidatedCluster,
    component: Component,
    settings: &OperatorSettings,
) -> Value {
    let (container, volumes) = match component {
        Component::Instance => instance_container(desired, settings.any_address),
        Component::Storage => storage_container(desired, settings.any_address),
    };
    let mut template = common_pod_template(container, volumes);
    if component == Component::Instance {
        // The directory of the IAM keys is passed in an environment variable, which older images ignore.
        let variable = json!({ "name": "BOREALIS_IAM_KEYS_DIR", "value": IAM_KEYS_DIR });
        object_store::extend_json_array(&mut template["spec"]["containers"][0]["env"], vec![variable]);
    }
    let selector = desired.name.selector(component);
    let constraint = |topology: &str| {
        json!({
            "topologyKey": topology,
            "maxSkew": 1,
            // Scheduling must also work if the Kubernetes nodes have no zone labels.
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": { "matchLabels": selector },
        })
    };
    let spreads = [constraint("topology.kubernetes.io/zone"), constraint("kubernetes.io/hostname")];
    template["spec"]["topologySpreadConstraints"] = json!(spreads);
    template
}

/// Wraps a container in the pod settings that all components share.
pub(super) fn common_pod_template(container: Value, volumes: Value) -> Value {
    json!({
        "spec": {
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": GRACE_SECONDS,
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": RUN_AS_USER,
                "runAsGroup": RUN_AS_USER,
                "fsGroup": RUN_AS_USER,
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [add_container_defaults(container)],
            "volumes": volumes,
        },
    })
}

fn storage_container(desired: &ValidatedCluster, any: IpAddr) -> (Value, Value) {
    let command = StorageCommand {
        node: node_options(desired, any),
        id: None,
        data_dir: "/data".into(),
        listen: SocketAddr::new(any, STORAGE_PORT),
        snapshots_dir: None,
    };
    let container = json!({
        "name": "storage",
        "command": command.build().container_command(),
        "ports": [port("storage", STORAGE_PORT), port("http", HTTP_PORT)],
        "volumeMounts": [{ "name": "data", "mountPath": "/data" }, { "name": "tmp", "mountPath": "/tmp" }],
    });
    (container, json!([tmp_volume("1Gi")]))
}

fn instance_container(desired: &ValidatedCluster, any: IpAddr) -> (Value, Value) {
    // `apply_instance_settings` sets the cache size and the server variables.
    let command = InstanceCommand {
        node: node_options(desired, any),
        identity: InstanceIdentity::FromHostname,
        listen: SocketAddr::new(any, MYSQL_PORT),
        advertised_port: None,
        cache_bytes: Some(DEFAULT_CACHE_BYTES),
        user: AdminUser::File(format!("{CREDENTIALS_DIR}/username").into()),
        password_file: format!("{CREDENTIALS_DIR}/password").into(),
        tls_dir: CREDENTIALS_DIR.into(),
        database: desired.database.clone(),
        linger: Some(LINGER),
        parameters: BTreeMap::new(),
    };
    let container = json!({
        "name": "instance",
        "command": command.build().container_command(),
        "ports": [port("mysql", MYSQL_PORT), port("http", HTTP_PORT)],
        "volumeMounts": [
            { "name": CREDENTIALS_VOLUME, "mountPath": CREDENTIALS_DIR, "readOnly": true },
            { "name": IAM_KEYS_VOLUME, "mountPath": IAM_KEYS_DIR, "readOnly": true },
            { "name": "tmp", "mountPath": "/tmp" },
        ],
    });
    let file = |key: &str| json!({ "key": key, "path": key });
    let credentials = json!({
        "name": CREDENTIALS_VOLUME,
        "projected": {
            "sources": [
                { "secret": { "items": [file("username"), file("password")] } },
                // A user-provided Secret may have no certificate.
                { "secret": { "items": [file("tls.crt"), file("tls.key")], "optional": true } },
            ],
        },
    });
    let key = json!({
        "name": IAM_KEYS_VOLUME,
        "secret": { "secretName": API_KEY_SECRET, "items": API_KEY_FIELDS.map(file), "optional": true },
    });
    (container, json!([credentials, key, tmp_volume(TEMP_VOLUME_SIZE)]))
}

/// Returns the command-line options that the nodes in all pods share.
pub(super) fn node_options(desired: &ValidatedCluster, any: IpAddr) -> NodeOptions {
    NodeOptions {
        cluster: desired.name.to_string(),
        mode: desired.mode,
        storage_addresses: storage_addresses(desired),
        http: SocketAddr::new(any, HTTP_PORT),
        zone: None,
        tls: None,
    }
}

/// Adds the zone variable, the probes and the security context that all containers share.
fn add_container_defaults(mut container: Value) -> Value {
    let probe = |path: &str, period: u32, failures: u32| {
        json!({
            "httpGet": { "path": path, "port": "http" },
            "periodSeconds": period,
            "timeoutSeconds": 2,
            "failureThreshold": failures,
        })
    };
    container["env"] = json!([zone_env_var()]);
    container["readinessProbe"] = probe("/readyz", 2, 2);
    // Liveness checks only that the process responds. Restarting a node that has no quorum would not help.
    container["livenessProbe"] = probe("/livez", 10, 6);
    container["securityContext"] = json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "capabilities": { "drop": ["ALL"] },
    });
    container
}

/// Returns the user's overrides for a component's pods.
pub(crate) fn component_overrides(desired: &ValidatedCluster, component: Component) -> &PodTemplate {
    match component {
        Component::Instance => &desired.instance_template,
        Component::Storage => &desired.storage_template,
    }
}

/// Applies the user's overrides to a base template, which may come from an older build and contain earlier
/// overrides.
pub(crate) fn apply_overrides(
    mut template: Value,
    desired: &ValidatedCluster,
    component: Component,
    (image, pull_policy): (&str, &str),
) -> Value {
    let (cpu, memory) = match component {
        Component::Instance => ("20m", "128Mi"),
        Component::Storage => ("20m", "64Mi"),
    };
    // Destructured exhaustively, so that a new field must be handled here.
    let PodTemplate {
        resources: amounts,
        node_selector,
        tolerations,
        labels,
        annotations,
        affinity,
        topology_spread_constraints,
        priority_class_name,
        image_pull_secrets,
        service_account_name,
        // `apply_pod_settings` applies these after the init containers have been added.
        pod_security_context: _,
        security_context: _,
        env: _,
        volumes: _,
        volume_mounts: _,
        sidecars: _,
    } = component_overrides(desired, component);
    let revision_annotation =
        [(ANNOTATION_REVISION.to_owned(), pod_revision(desired, component, image))].into();
    template["metadata"]["labels"] = json!(merge_overrides(labels, desired.name.selector(component)));
    template["metadata"]["annotations"] = json!(merge_overrides(annotations, revision_annotation));
    let pod = &mut template["spec"];
    pod["nodeSelector"] = json!(node_selector);
    pod["tolerations"] = json!(tolerations);
    set_or_remove_field(pod, "affinity", json!(affinity));
    set_or_remove_field(pod, "priorityClassName", json!(priority_class_name));
    set_or_remove_field(pod, "imagePullSecrets", json!(image_pull_secrets));
    set_or_remove_field(pod, "serviceAccountName", json!(service_account_name));
    merge_spread_constraints(pod, topology_spread_constraints, desired.name.selector(component));
    let container = &mut pod["containers"][0];
    container["image"] = json!(image);
    container["imagePullPolicy"] = json!(pull_policy);
    container["resources"] = resource_requirements(amounts, cpu, memory);
    if component == Component::Instance {
        apply_instance_settings(container, desired);
        set_credentials_secret(&mut pod["volumes"], &desired.secret_name);
    }
    node_tls::configure_pod(pod, desired, component);
    template
}

/// Sets a field of the pod spec, or removes it if `value` is null or an empty list.
fn set_or_remove_field(pod: &mut Value, field: &str, value: Value) {
    let Some(fields) = pod.as_object_mut() else { return };
    match &value {
        Value::Null => _ = fields.remove(field),
        Value::Array(items) if items.is_empty() => _ = fields.remove(field),
        _ => _ = fields.insert(field.to_owned(), value),
    }
}

/// Adds the user's topology spread constraints, replacing the defaults with the same topology key.
fn merge_spread_constraints(
    pod: &mut Value,
    overrides: &[TopologySpreadConstraint],
    selector: BTreeMap<String, String>,
) {
    if overrides.is_empty() {
        return;
    }
    let mut all = pod["topologySpreadConstraints"].as_array().cloned().unwrap_or_default();
    all.retain(|ours| overrides.iter().all(|one| ours["topologyKey"] != json!(one.topology_key)));
    all.extend(overrides.iter().map(|one| {
        let mut one = one.clone();
        let every_pod = || LabelSelector { labels: Some(selector.clone()), expressions: None };
        one.selector.get_or_insert_with(every_pod);
        json!(one)
    }));
    pod["topologySpreadConstraints"] = json!(all);
}

/// Sets the cache size, server variables and promotion tiers on an instance container. The pod keeps these values, but
/// its instance prefers newer ones from the volume.
fn apply_instance_settings(container: &mut Value, desired: &ValidatedCluster) {
    let mut command: Vec<String> = Vec::new();
    let mut old = container["command"].as_array().into_iter().flatten().filter_map(Value::as_str);
    while let Some(word) = old.next() {
        match word {
            PARAMETER_FLAG => _ = old.next(),
            CACHE_FLAG => {
                _ = old.next();
                command.extend([
                    CACHE_FLAG.to_owned(),
                    cache_bytes(&desired.instance_template.resources).to_string(),
                ]);
            }
            word => command.push(word.to_owned()),
        }
    }
    for (key, value) in &desired.parameters {
        command.extend([PARAMETER_FLAG.to_owned(), format!("{key}={value}")]);
    }
    container["command"] = json!(command);
    let mut variables = container["env"].as_array().cloned().unwrap_or_default();
    variables.retain(|variable| variable["name"] != ENV_TIERS);
    if desired.tiers().next().is_some() {
        // All pods of a StatefulSet share one template, so each pod picks its own promotion tier from a list
        // of all tiers. The list does not depend on the number of instances, because scaling would otherwise
        // change the template.
        let tiers = desired.tiers().map(|(n, tier)| format!("{}={tier}", desired.name.instance(n)));
        variables.push(json!({ "name": ENV_TIERS, "value": tiers.collect::<Vec<_>>().join(",") }));
    }
    container["env"] = json!(variables);
}

fn set_credentials_secret(volumes: &mut Value, name: &str) {
    let volumes = volumes.as_array_mut().into_iter().flatten();
    for volume in volumes.filter(|volume| volume["name"] == CREDENTIALS_VOLUME) {
        if let Some(secret) = volume.get_mut("secret") {
            secret["secretName"] = json!(name);
        }
        let sources = volume.pointer_mut("/projected/sources").and_then(Value::as_array_mut);
        for source in sources.into_iter().flatten() {
            source["secret"]["name"] = json!(name);
        }
    }
}

/// Parses the server variables from a pod's command line.
pub(crate) fn parse_parameters(command: &[String]) -> BTreeMap<String, String> {
    let argument = command.iter().zip(command.iter().skip(1)).filter(|(option, _)| *option == PARAMETER_FLAG);
    let pairs = argument.filter_map(|(_, argument)| argument.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Returns the environment variable with the pod's zone. Kubernetes 1.35 and later copy the node's zone label
/// to the pod; on older versions the variable is empty.
fn zone_env_var() -> Value {
    let path = "metadata.labels['topology.kubernetes.io/zone']";
    json!({ "name": "BOREALIS_ZONE", "valueFrom": { "fieldRef": { "fieldPath": path } } })
}

pub(super) fn tmp_volume(size: &str) -> Value {
    json!({ "name": "tmp", "emptyDir": { "sizeLimit": size } })
}

pub(super) fn port(name: &str, number: u16) -> Value {
    json!({ "name": name, "containerPort": number, "protocol": "TCP" })
}

/// Returns the storage nodes' addresses, using DNS names that a pod in the same namespace resolves on the
/// first attempt.
fn storage_addresses(desired: &ValidatedCluster) -> Vec<String> {
    let service = desired.name.storage();
    let host = |id| format!("{}.{service}:{STORAGE_PORT}", desired.name.storage_node(id));
    (0..desired.storage_nodes).map(host).collect()
}

/// Returns the user's resources, with a default request for CPU and memory if neither a request nor a limit
/// is set.
fn resource_requirements(overrides: &Resources, cpu: &str, memory: &str) -> Value {
    let Resources { requests, limits } = overrides;
    let mut requests = requests.clone();
    for (resource, amount) in [("cpu", cpu), ("memory", memory)] {
        if !limits.contains_key(resource) {
            requests.entry(resource.to_owned()).or_insert_with(|| IntOrString::Text(amount.to_owned()));
        }
    }
    json!({ "requests": to_quantity_strings(&requests), "limits": to_quantity_strings(limits) })
}

fn to_quantity_strings(amounts: &BTreeMap<String, IntOrString>) -> BTreeMap<&String, String> {
    amounts.iter().map(|(resource, amount)| (resource, amount.to_string())).collect()
}

/// Returns an instance's cache size: half of its memory limit, or the default.
fn cache_bytes(overrides: &Resources) -> u64 {
    let limit = overrides.limits.get("memory").and_then(|limit| parse_quantity(&limit.to_string()));
    limit.and_then(|limit| u64::try_from(limit / 2).ok()).unwrap_or(DEFAULT_CACHE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_size_is_half_of_memory_limit() {
        let mut overrides = Resources::default();
        assert_eq!(cache_bytes(&overrides), DEFAULT_CACHE_BYTES);
        overrides.limits.insert("memory".to_owned(), IntOrString::Text("1Gi".to_owned()));
        assert_eq!(cache_bytes(&overrides), 512 << 20);
        overrides.limits.insert("memory".to_owned(), IntOrString::Int(1 << 30));
        assert_eq!(cache_bytes(&overrides), 512 << 20);
    }

    #[test]
    fn limit_suppresses_default_request() {
        let mut overrides = Resources::default();
        overrides.limits.insert("memory".to_owned(), IntOrString::Text("32Mi".to_owned()));
        let built = resource_requirements(&overrides, "20m", "64Mi");
        assert_eq!(built["requests"], json!({ "cpu": "20m" }));
    }
}
