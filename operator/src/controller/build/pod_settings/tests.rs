use std::collections::BTreeSet;

use crds::cluster::AuroraClusterSpec;
use crds::names::Component;
use crds::pod_settings::{is_reserved_container, is_reserved_path, is_reserved_variable, is_reserved_volume};
use crds::tls::NodeTlsMode;
use crds::validate::{ValidatedCluster, validate_spec};

use super::*;
use crate::controller::build::base_templates::pod_revision;
use crate::controller::build::bootstrap::DiskBootstrap;
use crate::controller::build::tests::{owner, settings};
use crate::controller::build::{ObservedBuildInputs, desired_objects};

/// Returns a cluster that uses every feature for which the operator adds something to a pod.
fn cluster_with(template: &Value) -> ValidatedCluster {
    let store = |bucket: &str| json!({ "s3": { "bucket": bucket, "secretName": "keys" } });
    let spec = json!({
        "tls": { "betweenNodes": "Required" },
        "promotionTiers": { "shop-1": 0 },
        "backup": { "store": store("new") },
        "bootstrap": { "store": store("old") },
        "instanceTemplate": template,
        "storageTemplate": template,
    });
    let spec: AuroraClusterSpec = serde_json::from_value(spec).expect("the fields exist");
    validate_spec("shop", &spec).expect("the spec is valid")
}

/// Returns the templates of the storage, instance and archive pods during a restore, when they have init containers.
fn pod_templates(template: &Value) -> Vec<Value> {
    let desired = cluster_with(template);
    let bootstrap = Some(DiskBootstrap {
        cluster: desired.name.clone(),
        between_nodes: NodeTlsMode::Required,
        target_time: 7,
        name: "shop@7".to_owned(),
        replaces_data: true,
        volume_formed: true,
    });
    let pinned = ObservedBuildInputs { bootstrap, restoring: true, ..ObservedBuildInputs::default() };
    let objects = desired_objects(&desired, &owner(), &settings(), &pinned);
    let templates = objects.iter().map(|object| object.body["spec"]["template"].clone());
    let templates: Vec<Value> = templates.filter(Value::is_object).collect();
    assert_eq!(templates.len(), 3);
    templates
}

fn items<'a>(parent: &'a Value, list: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    parent[list].as_array().into_iter().flatten()
}

fn operator_containers(template: &Value) -> impl Iterator<Item = &Value> {
    items(&template["spec"], "initContainers").chain([&template["spec"]["containers"][0]])
}

fn all_settings() -> Value {
    json!({
        "podSecurityContext": { "runAsUser": 1_000_660_000 },
        "securityContext": { "capabilities": { "add": ["IPC_LOCK"] } },
        "env": [{ "name": "BOREALIS_LOG", "value": "debug" }],
        "volumes": [{ "name": "ca", "configMap": { "name": "ca" } }],
        "volumeMounts": [{ "name": "ca", "mountPath": "/etc/ssl/certs" }],
        "sidecars": [{ "name": "agent", "image": "agent:1", "args": ["run"] }],
    })
}

#[test]
fn empty_pod_security_context_removes_only_the_ids() {
    for template in pod_templates(&json!({ "podSecurityContext": {} })) {
        let expected = json!({
            "runAsNonRoot": true,
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": { "type": "RuntimeDefault" },
        });
        assert_eq!(template["spec"]["securityContext"], expected);
        assert!(!template.to_string().contains("65532"), "{template}");
    }
}

#[test]
fn settings_reach_every_pod_and_init_container() {
    let given = all_settings();
    for template in pod_templates(&given) {
        let pod = &template["spec"];
        assert_eq!(pod["securityContext"]["runAsUser"], 1_000_660_000);
        assert_eq!(items(pod, "volumes").last(), Some(&given["volumes"][0]));
        for container in operator_containers(&template) {
            assert_eq!(items(container, "env").last(), Some(&given["env"][0]));
            assert_eq!(items(container, "volumeMounts").last(), Some(&given["volumeMounts"][0]));
            let context = &container["securityContext"];
            assert_eq!(context["capabilities"], json!({ "add": ["IPC_LOCK"], "drop": ["ALL"] }));
            assert_eq!(context["readOnlyRootFilesystem"], true);
        }
        let sidecar = &pod["containers"][1];
        assert_eq!((&sidecar["args"], &sidecar["env"]), (&json!(["run"]), &Value::Null));
        assert_eq!(sidecar["securityContext"]["allowPrivilegeEscalation"], false);
        assert_eq!(
            template["metadata"]["annotations"][ANNOTATION_DEFAULT_CONTAINER],
            pod["containers"][0]["name"]
        );
    }
}

#[test]
fn each_setting_changes_the_revision() {
    let mut templates = vec![json!({}), json!({ "podSecurityContext": {} })];
    templates.push(
        json!({ "volumes": all_settings()["volumes"], "volumeMounts": all_settings()["volumeMounts"] }),
    );
    for field in ["podSecurityContext", "securityContext", "env", "volumes", "sidecars"] {
        templates.push(json!({ field: all_settings()[field] }));
    }
    for component in [Component::Instance, Component::Storage] {
        let revisions: BTreeSet<String> = templates
            .iter()
            .map(|template| pod_revision(&cluster_with(template), component, "a:1"))
            .collect();
        assert_eq!(revisions.len(), templates.len());
    }
}

#[test]
fn applying_the_settings_twice_changes_nothing() {
    for template in pod_templates(&all_settings()) {
        let mut again = template.clone();
        apply_pod_settings(&mut again, &cluster_with(&all_settings()).instance_template);
        assert_eq!(again, template);
    }
}

#[test]
fn every_name_and_path_that_the_operator_uses_is_reserved() {
    let assert_reserved = |item: &Value, key: &str, is_reserved: fn(&str) -> bool| {
        assert!(item[key].as_str().is_some_and(is_reserved), "a manifest could collide with {item}");
    };
    for template in pod_templates(&json!({})) {
        items(&template["spec"], "volumes")
            .for_each(|volume| assert_reserved(volume, "name", is_reserved_volume));
        for container in operator_containers(&template) {
            assert_reserved(container, "name", is_reserved_container);
            items(container, "env")
                .for_each(|variable| assert_reserved(variable, "name", is_reserved_variable));
            for mount in items(container, "volumeMounts") {
                assert_reserved(mount, "name", is_reserved_volume);
                assert_reserved(mount, "mountPath", is_reserved_path);
            }
        }
    }
}
