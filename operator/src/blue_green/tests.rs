use crds::names::{ANNOTATION_ENDPOINT_NAME, ANNOTATION_REPLACED_BY, LABEL_EPOCH};
use crds::validate::validate_spec;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use node_api::replication::LogCoordinates;
use serde_json::from_value;

use super::*;
use DeploymentState::*;

fn cluster(name: &str, spec: Value) -> AuroraCluster {
    let mut cluster = AuroraCluster::new(name, from_value(spec).unwrap());
    cluster.spec.backtrack_window.get_or_insert("1h".to_owned());
    (cluster.metadata.uid, cluster.metadata.generation) = (Some(format!("uid-{name}")), Some(1));
    cluster
}

fn annotated(mut cluster: AuroraCluster, key: &str, value: &str) -> AuroraCluster {
    cluster.annotations_mut().insert(key.to_owned(), value.to_owned());
    cluster
}

fn deployment(green: Value) -> AuroraBlueGreen {
    let mut deployment =
        AuroraBlueGreen::new("upgrade", from_value(json!({ "blue": "shop", "green": green })).unwrap());
    deployment.metadata.uid = Some("0a1b2c3d-4e5f-6789".to_owned());
    deployment
}

fn resources(ready_generation: i64) -> DeploymentResources {
    let mut green = cluster("next", json!({}));
    let ready = json!({ "type": "Ready", "status": "True", "observedGeneration": ready_generation });
    green.status = from_value(json!({ "conditions": [ready] })).unwrap();
    let status = AuroraBlueGreenStatus { green: Some("next".to_owned()), ..Default::default() };
    DeploymentResources {
        deployment: deployment(json!({})),
        status,
        blue: Some(cluster("shop", json!({}))),
        green: Some(green),
    }
}

/// Stores the status for an observation, and returns the reasons and messages of its events.
fn observe(resources: &mut DeploymentResources, state: DeploymentState, attempt: u32) -> Vec<String> {
    let resume_at =
        (state == SwitchoverCompleted).then(|| LogCoordinates { file: "log.7".to_owned(), position: 157 });
    let observed = DeploymentStatus { state, attempt, resume_at, ..DeploymentStatus::default() };
    let new =
        status::next_status(resources, status::with_resources(observed, resources), Timestamp::UNIX_EPOCH);
    let events = status::transition_events(&resources.status, &new);
    resources.status = new;
    events.iter().map(|event| format!("{} {}", event.reason, event.message)).collect()
}

#[test]
fn green_keeps_the_credentials_backups_and_scheduler_of_blue() {
    let blue = cluster(
        "shop",
        json!({
            "users": [{ "name": "web" }],
            "promotionTiers": { "shop-1": 0 },
            "backup": { "snapshots": { "schedule": "0 3 * * *" } },
            "parameters": { "binlog_format": "ROW", "max_connections": 10 },
            "service": { "type": "NodePort", "nodePorts": { "shop-cluster": 30306 } },
        }),
    );
    let deployment = deployment(json!({ "engineVersion": "8.4", "parameters": { "max_connections": 20 } }));
    let green = green::manifest(&deployment, &blue).unwrap();
    assert!(green::is_standby_of(&green, &deployment) && green::changes(&blue, &green).is_none());
    let spec = validate_spec(&green.name_any(), &green.spec).unwrap();
    assert_eq!([spec.name.as_str(), &spec.secret_name], ["shop-green-0a1b2c", "shop-admin"]);
    assert_eq!(spec.setup.users[0].password_secret_key_ref.as_ref().unwrap().name, "shop-user-web");
    assert!(spec.snapshots.is_some() && spec.tier(1) == 0 && spec.service.node_ports.is_empty());
    let parameters = json!({
        "binlog_format": "ROW", "borealis_engine_version": "8.4", "event_scheduler": "ON", "max_connections": "20",
    });
    assert_eq!(json!(spec.parameters), parameters);
    let changed = cluster("shop", json!({ "users": [{ "name": "reports" }] }));
    assert_eq!(green::changes(&changed, &green).unwrap()["users"][0]["name"], "reports");
}

#[test]
fn green_of_a_clone_runs_no_events_and_is_named_after_the_endpoints() {
    let blue = cluster("shop-green-ffffff", json!({ "bootstrap": { "pointInTime": { "cluster": "shop" } } }));
    let green =
        green::manifest(&deployment(json!({})), &annotated(blue, ANNOTATION_ENDPOINT_NAME, "shop")).unwrap();
    assert_eq!(green.name_any(), "shop-green-0a1b2c");
    assert_eq!(green.spec.parameters["event_scheduler"].to_string(), "OFF");
    assert_eq!(green::name(&deployment(json!({})), Some(&cluster(&"a".repeat(40), json!({})))).len(), 40);
}

#[test]
fn unsuitable_blue_is_refused() {
    for (blue, reason) in [
        (cluster("shop", json!({ "mode": "MultiMaster" })), "SingleMaster"),
        (cluster("shop", json!({ "backtrackWindow": "0" })), "backtrackWindow"),
        (cluster("shop", json!({ "autoPause": { "after": "5m" } })), "autoPause"),
        (annotated(cluster("shop", json!({})), ANNOTATION_REPLACED_BY, "next"), "replaced by next"),
        (annotated(cluster("shop", json!({})), ANNOTATION_GREEN_OF, "other"), "another deployment"),
    ] {
        let refusal = green::manifest(&deployment(json!({})), &blue).unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
    let newer = cluster("shop", json!({ "engineVersion": "8.4" }));
    let refusal = green::manifest(&deployment(json!({ "engineVersion": "8.0" })), &newer).unwrap_err();
    assert!(refusal.contains("cannot be older"), "{refusal}");
}

#[test]
fn deployment_is_available_only_while_green_is_ready_with_its_spec() {
    for (ready_generation, phase) in [(0, Provisioning), (1, Available)] {
        let mut resources = resources(ready_generation);
        observe(&mut resources, Available, 0);
        assert_eq!(resources.status.phase, phase);
        resources.green = None;
        observe(&mut resources, Provisioning, 0);
        assert_eq!(resources.status.phase, InvalidConfiguration);
    }
}

#[test]
fn status_never_returns_to_an_earlier_switchover() {
    let mut resources = resources(1);
    assert_eq!(observe(&mut resources, SwitchoverFailed, 1).len(), 2);
    assert_eq!(observe(&mut resources, SwitchoverInProgress, 2).len(), 1);
    assert!(observe(&mut resources, SwitchoverFailed, 1).is_empty());
    assert_eq!(resources.status.phase, SwitchoverInProgress);
    let completed = "SwitchoverCompleted Binary log coordinates in green environment after switchover: file log.7 and position 157";
    assert_eq!(observe(&mut resources, SwitchoverCompleted, 2), [completed]);
    let status = resources.status.clone();
    observe(&mut resources, InvalidConfiguration, 0);
    assert_eq!(resources.status, status);
}

fn slice(name: &str, owner: &str, pod: &str) -> EndpointSlice {
    let owner = cluster(owner, json!({})).controller_owner_ref(&());
    let metadata = json!({ "name": name, "ownerReferences": [owner], "labels": { LABEL_EPOCH: "9" } });
    let endpoints = json!([{ "addresses": ["10.0.0.1"], "targetRef": { "name": pod } }]);
    from_value(json!({ "metadata": metadata, "addressType": "IPv4", "endpoints": endpoints })).unwrap()
}

#[test]
fn only_the_public_endpoints_of_blue_are_handed_over() {
    let green = cluster("next", json!({}));
    let handover = |name: &str, owner: &str| {
        handover::endpoint_handover(&slice(name, owner, ""), "shop-green-1", "shop", &green)
    };
    for suffix in ["cluster", "cluster-ro", "12", "custom-reports"] {
        let metadata = handover(&format!("shop-{suffix}"), "shop-green-1").unwrap();
        assert_eq!(metadata["annotations"][role::ANNOTATION_MIRRORS], suffix);
        assert_eq!(metadata["ownerReferences"][0]["uid"], "uid-next");
        assert_eq!(metadata["labels"].get(LABEL_EPOCH), Some(&Value::Null));
    }
    assert_eq!(handover("shop-green-1-cluster", "shop-green-1"), None);
    assert_eq!(handover("shop-cluster", "other"), None);
}

#[test]
fn endpoints_have_moved_once_none_leads_to_blue() {
    let has_moved = |writer, reader| {
        handover::lead_to_green(
            &[slice(writer, "next", "next-0"), slice("shop-cluster-ro", "next", reader)],
            "shop",
            "next",
        )
    };
    assert!(has_moved("shop-cluster", "next-1"));
    assert!(!has_moved("shop-cluster", "shop-1") && !has_moved("next-cluster", "next-1"));
}
