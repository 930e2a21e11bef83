use AutoPauseStage::{Active, Paused, Pausing, Resuming};
use crds::AutoPause;
use crds::status::Condition;
use k8s_openapi::jiff::SignedDuration;
use node_api::{InstanceStatus, NodeStatus};

use super::*;
use crate::activator::ObservedActivator;
use crate::child_cache::ObservedChild;
use crate::controller::build::tests::{settings, shop};
use crate::controller::plan::choose_plan;
use crate::controller::plan::tests::{IMAGE, observed_cluster};
use crate::controller::resolve::resolve;

pub(crate) fn spec() -> ValidatedCluster {
    shop(|spec| (spec.image, spec.auto_pause) = (Some(IMAGE.into()), Some(AutoPause::from_seconds(10))))
}

/// Returns a cluster that has been idle and in `stage` for 20 seconds.
pub(crate) fn cluster(roles: &str, stage: AutoPauseStage) -> ObservedCluster {
    let mut observed = observed_cluster(roles);
    let since = (observed.now - SignedDuration::from_secs(20)).to_string();
    observed.status.auto_pause = Some(AutoPauseStatus { stage, since, generation: 1, blocked_by: None });
    let ready = Condition { condition_type: "Ready".into(), status: "True".into(), ..Condition::default() };
    observed.status.conditions.push(ready);
    for ordinal in 0..roles.len() {
        report(&mut observed, ordinal, |status| status.idle_seconds = Some(20));
    }
    if stage != Active {
        let addresses = (40_000..).map(|port| SocketAddr::from(([10, 9, 0, 1], port)));
        let addresses = endpoint_services(&spec()).into_iter().zip(addresses).collect();
        let activator = ObservedActivator { addresses, connections: 0, last_needed: observed.now };
        for (service, address) in &activator.addresses {
            let annotations = [(ANNOTATION_ACTIVATOR.to_owned(), address.to_string())].into();
            observed.children.insert(slice_ref(service), ObservedChild { annotations, ..Default::default() });
        }
        observed.activator = Some(activator);
    }
    observed
}

fn report(observed: &mut ObservedCluster, ordinal: usize, change: impl Fn(&mut InstanceStatus)) {
    if let Some(NodeStatus::Instance(status)) = &mut observed.instances[ordinal].node.status {
        change(status);
    }
}

fn connect(observed: &mut ObservedCluster) {
    observed.activator.as_mut().unwrap().connections = 1;
}

fn refuse_all(observed: &mut ObservedCluster) {
    (0..3).for_each(|ordinal| report(observed, ordinal, |status| status.refuses_clients = true));
}

fn next(roles: &str, stage: AutoPauseStage, change: impl Fn(&mut ObservedCluster)) -> AutoPauseStage {
    let mut observed = cluster(roles, stage);
    change(&mut observed);
    next_status(&spec(), &observed).unwrap().stage
}

fn applied(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    kind: ChildKind,
    name: &str,
) -> serde_json::Value {
    let plan = choose_plan(&resolve(desired, observed, IMAGE), observed, &settings());
    let body = plan.steps.into_iter().find_map(|step| match step {
        ReconcileStep::Apply(object) if object.child == ChildRef { kind, name: name.into() } => {
            Some(object.body)
        }
        _ => None,
    });
    body.unwrap_or_default()
}

#[test]
fn cluster_pauses_only_when_every_instance_is_idle_and_nothing_is_in_progress() {
    assert_eq!(next("Wrr", Active, |_| {}), Pausing);
    assert_eq!(next("Wrr", Active, |one| report(one, 2, |status| status.idle_seconds = Some(9))), Active);
    assert_eq!(next("Wrx", Active, |_| {}), Active, "an unreachable instance may have clients");
    assert_eq!(next("Wrr", Active, |one| one.generation = 2), Active);
    assert_eq!(next("Wrr", Active, |one| one.paused = true), Active);
    assert_eq!(next("Wrr", Active, |one| one.status.updating = Some("1/9".into())), Active);
    assert_eq!(next("Wrr", Active, |one| one.status.conditions.clear()), Active, "the setup is not complete");
}

#[test]
fn older_image_is_reported_and_never_paused() {
    let mut observed = cluster("Wrr", Active);
    report(&mut observed, 1, |status| status.idle_seconds = None);
    let status = next_status(&spec(), &observed).unwrap();
    assert_eq!(status.stage, Active);
    assert!(status.blocked_by.unwrap().contains("image"));
}

#[test]
fn instances_stop_only_after_the_endpoints_have_moved_and_all_refuse_clients() {
    let asks_to_refuse = |observed: &ObservedCluster| pause_request(&spec(), observed, Pausing).is_some();
    let mut observed = cluster("Wrr", Pausing);
    assert!(asks_to_refuse(&observed));
    assert_eq!(applied(&spec(), &observed, ChildKind::StatefulSet, "shop")["spec"]["replicas"], 3);
    observed.children.remove(&slice_ref("shop-cluster-ro"));
    assert!(!asks_to_refuse(&observed));
    assert_eq!(next("Wrr", Pausing, |one| report(one, 0, |status| status.refuses_clients = true)), Pausing);
    assert_eq!(next("Wrr", Pausing, refuse_all), Paused);
    let paused = cluster("Wrr", Paused);
    assert_eq!(applied(&spec(), &paused, ChildKind::StatefulSet, "shop")["spec"]["replicas"], 0);
    assert_eq!(applied(&spec(), &paused, ChildKind::StatefulSet, "shop-storage")["spec"]["replicas"], 6);
}

#[test]
fn connection_abandons_a_pause_and_is_relayed_after_the_instances_accept_clients() {
    assert_eq!(next("Wrr", Pausing, connect), Resuming);
    assert_eq!(next("Wrr", Pausing, |one| report(one, 1, |status| status.idle_seconds = Some(0))), Resuming);
    let pausing = steps(&spec(), &cluster("Wrr", Pausing));
    assert_eq!(pausing.last(), Some(&ReconcileStep::RouteActivator(ActivatorRoutes::new())));
    let resuming = steps(&spec(), &cluster("Wrr", Resuming));
    assert!(matches!(&resuming[0], ReconcileStep::PreparePause { instances, request }
        if instances.len() == 3 && request.if_idle_seconds.is_none()));
    assert!(matches!(resuming.last(), Some(ReconcileStep::RouteActivator(routes)) if routes.len() == 5));
}

#[test]
fn paused_cluster_resumes_for_a_connection_or_a_request_once_its_pods_terminate() {
    assert_eq!(next("---", Paused, |_| {}), Paused);
    assert_eq!(next("---", Paused, |one| one.snapshot = Some("monday".into())), Paused);
    assert_eq!(next("---", Paused, connect), Resuming);
    assert_eq!(next("---", Paused, |one| one.generation = 2), Resuming);
    assert_eq!(next("---", Paused, |one| one.resume_requested = true), Resuming);
    assert_eq!(next("---", Paused, |one| one.failover_to = Some(String::new())), Resuming);
    assert_eq!(next("W--", Paused, connect), Paused);
}

#[test]
fn resume_routes_each_endpoint_when_its_instances_are_ready() {
    let targets = |roles, service: &str| {
        let routes = routes(&spec(), &cluster(roles, Resuming));
        routes.get(service).into_iter().flatten().map(SocketAddr::to_string).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(targets("r--", "shop-0"), "", "no writer has been elected");
    assert_eq!(targets("-W-", "shop-cluster"), "10.0.0.2:3306");
    assert_eq!(targets("-W-", "shop-cluster-ro"), "");
    assert_eq!(targets("-Wr", "shop-cluster-ro"), "10.0.0.3:3306");
    assert_eq!([next("-Wr", Resuming, |_| {}), next("rWr", Resuming, |_| {})], [Resuming, Active]);
    assert_eq!(next("Wrr", Resuming, refuse_all), Resuming);
    assert_eq!(next("-Wr", Resuming, |one| one.now += SignedDuration::from_secs(100)), Active);
}

#[test]
fn cluster_endpoint_is_held_until_the_cluster_has_resumed() {
    let mut observed = cluster("Wrr", Resuming);
    let held = applied(&spec(), &observed, ChildKind::EndpointSlice, "shop-cluster");
    assert_eq!(held["metadata"]["annotations"][ANNOTATION_ACTIVATOR], "10.9.0.1:40003");
    assert_eq!(
        (&held["endpoints"][0]["addresses"][0], &held["ports"][0]["port"]),
        (&"10.9.0.1".into(), &40_003.into())
    );
    observed.status.auto_pause = None;
    let released = applied(&spec(), &observed, ChildKind::EndpointSlice, "shop-cluster");
    assert!(released["metadata"]["annotations"].is_null() && released["endpoints"] == held["endpoints"]);
}

#[test]
fn multi_master_services_select_no_pod_while_the_cluster_pauses() {
    let mut desired = spec();
    desired.mode = ClusterMode::MultiMaster;
    let selector = |stage| {
        applied(&desired, &cluster("WWW", stage), ChildKind::Service, "shop-0")["spec"]["selector"].clone()
    };
    assert_ne!(selector(Pausing), selector(Active));
    assert_eq!([selector(Paused), selector(Resuming)], [selector(Pausing), selector(Active)]);
}

#[test]
fn hibernation_ends_a_pause_without_starting_instances() {
    let (mut desired, observed) = (spec(), cluster("---", Paused));
    desired.hibernated = true;
    assert_eq!(next_status(&desired, &observed).unwrap().stage, Active);
    assert_eq!(steps(&desired, &observed).last(), Some(&ReconcileStep::CloseActivator));
    assert_eq!(applied(&desired, &observed, ChildKind::StatefulSet, "shop")["spec"]["replicas"], 0);
}

#[test]
fn connections_wait_for_the_simulated_resume_time() {
    let observed = cluster("Wrr", Resuming);
    let after_20_seconds = |delay| {
        let mut desired = spec();
        desired.resume_delay = Duration::from_secs(delay);
        (next_stage(&desired, &observed), routes(&desired, &observed).is_empty())
    };
    assert_eq!([21, 20].map(after_20_seconds), [(Resuming, true), (Active, false)]);
}
