//! What pods are made of: the frame that this build gives them, and what the user says, which is put into a frame of any
//! build.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use crds::cluster::{IntOrText, PodTemplate, Resources};
use crds::names::Component;
use crds::node_api::{HTTP_PORT, MYSQL_PORT, STORAGE_PORT};
use crds::quantity::units;
use crds::scheduling::{LabelSelector, TopologySpreadConstraint};
use crds::validate::ValidatedCluster;
use serde_json::{Value, json};

use super::frames::{ANNOTATION_REVISION, revision};
use super::{merged, peers, store};
use crate::context::Settings;

/// Time between SIGTERM, on which a writer hands over, and SIGKILL.
const GRACE_SECONDS: u32 = 30;
/// How long an instance that has stopped keeps its address: kube-proxy may follow a changed endpoint only after a second.
const LINGER_SECONDS: u32 = 2;
/// User and group of the image.
const USER: u32 = 65532;
/// An instance's cache where no memory limit is set, in bytes.
const CACHE_BYTES: u64 = 64 << 20;
/// What statements of an instance may put into temporary files (`BYTES_MAX` of `node-sql`'s `spill`).
const TEMPORARY_FILES: &str = "4Gi";
/// The program in the image.
pub(super) const PROGRAM: &str = "borealis-node";
const CREDENTIALS: &str = "/etc/borealis/credentials";
/// Name of the volume with them.
const CREDENTIALS_VOLUME: &str = "credentials";
/// The Secret with the key of the API of Amazon RDS, where that is served. Instances check tokens with it.
pub(crate) const API_KEY_SECRET: &str = "borealis-aws";
/// Its parts: variables that AWS's clients read.
pub(crate) const API_KEY: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
const TOKEN_KEYS: &str = "/etc/borealis/iam";
/// Name of the volume with it.
const TOKEN_KEYS_VOLUME: &str = "iam";
/// Variable with the promotion tiers.
const TIERS: &str = "BOREALIS_TIERS";
/// Option of an instance, given once for each parameter.
pub(crate) const PARAMETER: &str = "--parameter";
const CACHE: &str = "--cache-bytes";

/// Everything that does not depend on what the user says of pods.
pub(super) fn frame(want: &ValidatedCluster, part: Component, settings: &Settings) -> Value {
    let (container, volumes) = match part {
        Component::Instance => instance(want, settings.any_address),
        Component::Storage => storage(want, settings.any_address),
    };
    let mut frame = around(container, volumes);
    if part == Component::Instance {
        // In the environment, which images of earlier releases read over.
        let variable = json!({ "name": "BOREALIS_IAM_KEYS_DIR", "value": TOKEN_KEYS });
        store::extend(&mut frame["spec"]["containers"][0]["env"], vec![variable]);
    }
    let selector = want.name.selector(part);
    let spread = |topology: &str| {
        json!({
            "topologyKey": topology,
            "maxSkew": 1,
            // A cluster whose nodes have no zones must work too.
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": { "matchLabels": selector },
        })
    };
    let spreads = [spread("topology.kubernetes.io/zone"), spread("kubernetes.io/hostname")];
    frame["spec"]["topologySpreadConstraints"] = json!(spreads);
    frame
}

/// What is the same for every container of ours.
pub(super) fn around(container: Value, volumes: Value) -> Value {
    json!({
        "spec": {
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": GRACE_SECONDS,
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": USER,
                "runAsGroup": USER,
                "fsGroup": USER,
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [guarded(container)],
            "volumes": volumes,
        },
    })
}

fn storage(want: &ValidatedCluster, any: IpAddr) -> (Value, Value) {
    let (id, nodes) = ("--id-from-hostname", want.storage_nodes.to_string());
    let mut command = begin(want, "storage", id);
    command.extend(["--nodes".to_owned(), nodes, "--peers".to_owned(), peers(want)]);
    command.extend(["--data-dir", "/data", "--listen"].map(str::to_owned));
    command.extend([SocketAddr::new(any, STORAGE_PORT).to_string(), "--http".to_owned()]);
    command.push(SocketAddr::new(any, HTTP_PORT).to_string());
    let container = json!({
        "name": "storage",
        "command": command,
        "ports": [port("storage", STORAGE_PORT), port("http", HTTP_PORT)],
        "volumeMounts": [{ "name": "data", "mountPath": "/data" }, { "name": "tmp", "mountPath": "/tmp" }],
    });
    (container, json!([scratch("1Gi")]))
}

fn instance(want: &ValidatedCluster, any: IpAddr) -> (Value, Value) {
    let mut command = begin(want, "instance", "--name-from-hostname");
    command.extend(["--storage".to_owned(), peers(want)]);
    command.extend(["--listen".to_owned(), SocketAddr::new(any, MYSQL_PORT).to_string()]);
    command.extend(["--http".to_owned(), SocketAddr::new(any, HTTP_PORT).to_string()]);
    command.extend([CACHE.to_owned(), CACHE_BYTES.to_string()]);
    command.extend(["--user-file".to_owned(), format!("{CREDENTIALS}/username")]);
    command.extend(["--password-file".to_owned(), format!("{CREDENTIALS}/password")]);
    command.extend(["--tls-dir", CREDENTIALS, "--database", &want.database].map(str::to_owned));
    command.extend(["--linger-seconds".to_owned(), LINGER_SECONDS.to_string()]);
    let container = json!({
        "name": "instance",
        "command": command,
        "ports": [port("mysql", MYSQL_PORT), port("http", HTTP_PORT)],
        "volumeMounts": [
            { "name": CREDENTIALS_VOLUME, "mountPath": CREDENTIALS, "readOnly": true },
            { "name": TOKEN_KEYS_VOLUME, "mountPath": TOKEN_KEYS, "readOnly": true },
            { "name": "tmp", "mountPath": "/tmp" },
        ],
    });
    let file = |key: &str| json!({ "key": key, "path": key });
    let credentials = json!({
        "name": CREDENTIALS_VOLUME,
        "projected": {
            "sources": [
                { "secret": { "items": [file("username"), file("password")] } },
                // Somebody's own Secret may have none.
                { "secret": { "items": [file("tls.crt"), file("tls.key")], "optional": true } },
            ],
        },
    });
    let key = json!({
        "name": TOKEN_KEYS_VOLUME,
        "secret": { "secretName": API_KEY_SECRET, "items": API_KEY.map(file), "optional": true },
    });
    (container, json!([credentials, key, scratch(TEMPORARY_FILES)]))
}

fn begin(want: &ValidatedCluster, role: &str, identity: &str) -> Vec<String> {
    let (cluster, mode) = (want.name.as_str(), want.mode.argument());
    [PROGRAM, role, identity, "--cluster", cluster, "--mode", mode].map(str::to_owned).to_vec()
}

/// Adds what both kinds of containers have.
fn guarded(mut container: Value) -> Value {
    let probe = |path: &str, period: u32, failures: u32| {
        json!({
            "httpGet": { "path": path, "port": "http" },
            "periodSeconds": period,
            "timeoutSeconds": 2,
            "failureThreshold": failures,
        })
    };
    container["env"] = json!([zone_variable()]);
    container["readinessProbe"] = probe("/readyz", 2, 2);
    // Whether the process answers at all: a node without a quorum is alive, and restarting it would not help.
    container["livenessProbe"] = probe("/livez", 10, 6);
    container["securityContext"] = json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "capabilities": { "drop": ["ALL"] },
    });
    container
}

/// Puts what the user says into a frame, which may be that of an older build and have the user's former words in it.
pub(crate) fn dress(
    mut template: Value,
    want: &ValidatedCluster,
    part: Component,
    (image, pull_policy): (&str, &str),
) -> Value {
    let (theirs, cpu, memory) = match part {
        Component::Instance => (&want.instance_template, "20m", "128Mi"),
        Component::Storage => (&want.storage_template, "20m", "64Mi"),
    };
    // A new field fails to compile here.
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
    } = theirs;
    let mark = [(ANNOTATION_REVISION.to_owned(), revision(want, part, image))].into();
    template["metadata"]["labels"] = json!(merged(labels, want.name.selector(part)));
    template["metadata"]["annotations"] = json!(merged(annotations, mark));
    let pod = &mut template["spec"];
    pod["nodeSelector"] = json!(node_selector);
    pod["tolerations"] = json!(tolerations);
    say(pod, "affinity", json!(affinity));
    say(pod, "priorityClassName", json!(priority_class_name));
    say(pod, "imagePullSecrets", json!(image_pull_secrets));
    say(pod, "serviceAccountName", json!(service_account_name));
    spread(pod, topology_spread_constraints, want.name.selector(part));
    let container = &mut pod["containers"][0];
    container["image"] = json!(image);
    container["imagePullPolicy"] = json!(pull_policy);
    container["resources"] = resources(amounts, cpu, memory);
    if part == Component::Instance {
        configure(container, want);
        use_secret(&mut pod["volumes"], &want.secret_name);
    }
    peers::equip(pod, want, part);
    template
}

/// Sets a field, or takes what an older build has set away.
fn say(pod: &mut Value, field: &str, value: Value) {
    let Some(fields) = pod.as_object_mut() else { return };
    match &value {
        Value::Null => _ = fields.remove(field),
        Value::Array(items) if items.is_empty() => _ = fields.remove(field),
        _ => _ = fields.insert(field.to_owned(), value),
    }
}

/// Puts the user's constraints in the place of those with the same keys.
fn spread(pod: &mut Value, theirs: &[TopologySpreadConstraint], selector: BTreeMap<String, String>) {
    if theirs.is_empty() {
        return;
    }
    let mut all = pod["topologySpreadConstraints"].as_array().cloned().unwrap_or_default();
    all.retain(|ours| theirs.iter().all(|one| ours["topologyKey"] != json!(one.topology_key)));
    all.extend(theirs.iter().map(|one| {
        let mut one = one.clone();
        let every_pod = || LabelSelector { labels: Some(selector.clone()), expressions: None };
        one.selector.get_or_insert_with(every_pod);
        json!(one)
    }));
    pod["topologySpreadConstraints"] = json!(all);
}

/// The cache's size, the parameters and the promotion tiers.
fn configure(container: &mut Value, want: &ValidatedCluster) {
    let mut command: Vec<String> = Vec::new();
    let mut old = container["command"].as_array().into_iter().flatten().filter_map(Value::as_str);
    while let Some(word) = old.next() {
        match word {
            PARAMETER => _ = old.next(),
            CACHE => {
                _ = old.next();
                command
                    .extend([CACHE.to_owned(), cache_bytes(&want.instance_template.resources).to_string()]);
            }
            word => command.push(word.to_owned()),
        }
    }
    for (key, value) in &want.parameters {
        command.extend([PARAMETER.to_owned(), format!("{key}={value}")]);
    }
    container["command"] = json!(command);
    let mut variables = container["env"].as_array().cloned().unwrap_or_default();
    variables.retain(|variable| variable["name"] != TIERS);
    if want.tiers().next().is_some() {
        // All pods of a StatefulSet have one command line, so each picks its own tier from the list. The list does
        // not follow the number of instances: otherwise scaling would change the template.
        let tiers = want.tiers().map(|(n, tier)| format!("{}={tier}", want.name.instance(n)));
        variables.push(json!({ "name": TIERS, "value": tiers.collect::<Vec<_>>().join(",") }));
    }
    container["env"] = json!(variables);
}

fn use_secret(volumes: &mut Value, name: &str) {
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

/// The values that a pod was started with, by parameter.
pub(crate) fn parameters(command: &[String]) -> BTreeMap<String, String> {
    let given = command.iter().zip(command.iter().skip(1)).filter(|(option, _)| *option == PARAMETER);
    let pairs = given.filter_map(|(_, given)| given.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Kubernetes copies the zone of a pod's node to the pod's label (from 1.35 on); elsewhere this is empty.
fn zone_variable() -> Value {
    let path = "metadata.labels['topology.kubernetes.io/zone']";
    json!({ "name": "BOREALIS_ZONE", "valueFrom": { "fieldRef": { "fieldPath": path } } })
}

pub(super) fn scratch(size: &str) -> Value {
    json!({ "name": "tmp", "emptyDir": { "sizeLimit": size } })
}

pub(super) fn port(name: &str, number: u16) -> Value {
    json!({ "name": name, "containerPort": number, "protocol": "TCP" })
}

/// Where the storage nodes are: names that a pod of the same namespace resolves at the first attempt.
pub(super) fn peers(want: &ValidatedCluster) -> String {
    let service = want.name.storage();
    let host = |id| format!("{}.{service}:{STORAGE_PORT}", want.name.storage_node(id));
    (0..want.storage_nodes).map(host).collect::<Vec<_>>().join(",")
}

/// The user's resources; small requests where they name none.
fn resources(theirs: &Resources, cpu: &str, memory: &str) -> Value {
    let Resources { requests, limits } = theirs;
    let mut requests = requests.clone();
    for (resource, amount) in [("cpu", cpu), ("memory", memory)] {
        if !limits.contains_key(resource) {
            requests.entry(resource.to_owned()).or_insert_with(|| IntOrText::Text(amount.to_owned()));
        }
    }
    json!({ "requests": as_text(&requests), "limits": as_text(limits) })
}

fn as_text(amounts: &BTreeMap<String, IntOrText>) -> BTreeMap<&String, String> {
    amounts.iter().map(|(resource, amount)| (resource, amount.to_string())).collect()
}

/// Half of the memory limit, where there is one.
fn cache_bytes(theirs: &Resources) -> u64 {
    let limit = theirs.limits.get("memory").and_then(|limit| units(&limit.to_string()));
    limit.and_then(|limit| u64::try_from(limit / 2).ok()).unwrap_or(CACHE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_half_of_a_memory_limit() {
        let mut theirs = Resources::default();
        assert_eq!(cache_bytes(&theirs), CACHE_BYTES);
        theirs.limits.insert("memory".to_owned(), IntOrText::Text("1Gi".to_owned()));
        assert_eq!(cache_bytes(&theirs), 512 << 20);
        theirs.limits.insert("memory".to_owned(), IntOrText::Int(1 << 30));
        assert_eq!(cache_bytes(&theirs), 512 << 20);
    }

    #[test]
    fn a_limit_is_its_own_request() {
        let mut theirs = Resources::default();
        theirs.limits.insert("memory".to_owned(), IntOrText::Text("32Mi".to_owned()));
        let built = resources(&theirs, "20m", "64Mi");
        assert_eq!(built["requests"], json!({ "cpu": "20m" }));
    }
}
