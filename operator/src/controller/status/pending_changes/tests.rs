use node_api::{InstanceSettings, NodeStatus, SettingsStatus};

use super::*;
use crate::child_cache::{ChildKind, ChildRef};
use crate::controller::observe::routing::RoutingState;
use crate::controller::plan::plan;
use crate::controller::plan::tests::{IMAGE, default_spec, observed_cluster};
use crate::controller::status::next_status;
use crate::controller::volume_claims::ObservedVolumeClaim;

/// Stores the next status, and returns its phase and the reason of `Ready`.
fn advance(desired: &ValidatedCluster, observed: &mut ObservedCluster) -> String {
    let outcome = ReconcileOutcome { rollout: plan(desired, observed, vec![]).rollout, ..Default::default() };
    observed.status = next_status(desired, observed, &outcome, IMAGE);
    let ready = find_condition(&observed.status, ConditionType::Ready);
    assert_eq!(ready.status == "True", ["AsSpecified", "AutoPaused"].contains(&ready.reason.as_str()));
    format!("{} {}", observed.status.phase, ready.reason)
}

/// Returns a cluster that was `Ready`, and whose spec has just changed.
fn changed_cluster() -> ObservedCluster {
    let mut observed = observed_cluster("Wrr");
    report(&mut observed, 3, &default_spec(), |_| {});
    assert_eq!(advance(&default_spec(), &mut observed), "Available AsSpecified");
    observed.generation += 1;
    observed
}

/// Lets the first `count` instances report the parameters of `desired`.
fn report(
    observed: &mut ObservedCluster,
    count: usize,
    desired: &ValidatedCluster,
    change: impl Fn(&mut SettingsStatus),
) {
    for instance in observed.instances.iter_mut().take(count) {
        let Some(NodeStatus::Instance(status)) = &mut instance.node.status else { panic!("it answers") };
        let told = InstanceSettings { parameters: desired.parameters.clone(), tier: 1 };
        change(status.settings.insert(SettingsStatus { told, ..SettingsStatus::default() }));
    }
}

fn with_parameter(name: &str) -> ValidatedCluster {
    let mut desired = default_spec();
    desired.parameters.insert(name.to_owned(), "ROW".to_owned());
    desired
}

#[test]
fn parameter_must_be_confirmed_by_every_instance() {
    let (desired, mut observed) = (with_parameter("binlog_format"), changed_cluster());
    assert_eq!(advance(&desired, &mut observed), "Available ChangePending");
    report(&mut observed, 2, &desired, |_| {});
    assert_eq!(advance(&desired, &mut observed), "Available ChangePending");
    report(&mut observed, 3, &desired, |settings| settings.binary_log_pending = true);
    assert_eq!(advance(&desired, &mut observed), "Available ChangePending");
    report(&mut observed, 3, &desired, |settings| _ = settings.at_restart.insert("binlog_format".to_owned()));
    assert_eq!(advance(&desired, &mut observed), "Available Replacing");
    report(&mut observed, 3, &desired, |_| {});
    assert_eq!(advance(&desired, &mut observed), "Available AsSpecified");
    assert_eq!(find_condition(&observed.status, ConditionType::Degraded).status, "False");
}

#[test]
fn new_image_is_not_ready_although_all_pods_are() {
    let (mut desired, mut observed) = (default_spec(), changed_cluster());
    desired.image = Some("example.org/borealis:2".to_owned());
    assert_eq!(advance(&desired, &mut observed), "Available Replacing");
}

#[test]
fn refused_parameter_holds_back_a_change_but_not_the_cluster_of_an_earlier_release() {
    let (desired, mut observed) = (with_parameter("nonsense"), changed_cluster());
    report(&mut observed, 3, &desired, |it| _ = it.refused.insert("nonsense".into(), "unknown".into()));
    let mut released = observed.clone();
    assert_eq!(advance(&desired, &mut observed), "Available ParametersRefused");
    released.generation -= 1;
    released.status.conditions.retain(|one| one.condition_type != "SpecApplied");
    assert_eq!(advance(&desired, &mut released), "Available AsSpecified");
    released.storage[0].node.reachable = false;
    assert_eq!(advance(&desired, &mut released), "Degraded StorageUnavailable");
    released.storage[0].node.reachable = true;
    assert_eq!(advance(&desired, &mut released), "Available AsSpecified");
}

#[test]
fn removed_instance_must_have_stopped() {
    let (mut desired, mut observed) = (default_spec(), changed_cluster());
    desired.instances = 2;
    observed.instances[2].pod.as_mut().unwrap().deleting = true;
    assert_eq!(advance(&desired, &mut observed), "Available ChangePending");
    observed.instances[2].node.reachable = false;
    assert_eq!(advance(&desired, &mut observed), "Available AsSpecified");
}

#[test]
fn paused_reconciliation_is_ready_only_with_an_unchanged_spec() {
    let mut observed = ObservedCluster { paused: true, ..changed_cluster() };
    let mut unchanged = ObservedCluster { generation: 1, ..observed.clone() };
    assert_eq!(advance(&default_spec(), &mut observed), "Available Paused");
    assert_eq!(advance(&default_spec(), &mut unchanged), "Available AsSpecified");
}

#[test]
fn change_of_a_cluster_that_has_just_paused_waits_for_the_resume() {
    use crate::controller::plan::auto_pause::tests::{cluster, spec};
    let mut observed = cluster("Wrr", AutoPauseStage::Paused);
    observed.status.auto_pause.as_mut().unwrap().since = observed.now.to_string();
    assert_eq!(advance(&spec(), &mut observed), "AutoPaused AutoPaused");
    observed.generation += 1;
    assert_eq!(advance(&spec(), &mut observed), "AutoPaused Resuming");
}

#[test]
fn volumes_must_have_the_requested_owner() {
    let mut observed = changed_cluster();
    let claim = ObservedVolumeClaim { owner: Some(observed.owner.uid.clone()), ..Default::default() };
    observed.claims = Some(vec![claim]);
    assert_eq!(advance(&default_spec(), &mut observed), "Available ChangePending");
    observed.claims = Some(vec![ObservedVolumeClaim::default()]);
    assert_eq!(advance(&default_spec(), &mut observed), "Available AsSpecified");
}

#[test]
fn endpoints_delay_a_start_and_a_change_but_not_a_ready_cluster() {
    let mut observed = observed_cluster("Wrr");
    let change_routing = |observed: &mut ObservedCluster| {
        observed.cache.routing = Some(RoutingState { fingerprint: 0, changed_at: observed.now });
    };
    change_routing(&mut observed);
    assert_eq!(advance(&default_spec(), &mut observed), "Creating EndpointsPending");
    observed.now += PROPAGATION_DELAY;
    assert_eq!(advance(&default_spec(), &mut observed), "Available AsSpecified");
    change_routing(&mut observed);
    assert_eq!(advance(&default_spec(), &mut observed), "Available AsSpecified");
    observed.generation += 1;
    assert_eq!(advance(&default_spec(), &mut observed), "Available EndpointsPending");

    let service = ChildRef { kind: ChildKind::Service, name: "shop-custom-reports".to_owned() };
    let outcome = ReconcileOutcome { applied: [(service, Default::default())].into(), ..Default::default() };
    assert!(are_endpoints_pending(&changed_cluster(), &outcome), "the caches lack the new Service");
}
