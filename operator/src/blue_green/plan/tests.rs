use crds::blue_green::{DeploymentState, FINALIZER};
use crds::names::ANNOTATION_REPLACED_BY;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;

use super::DeploymentStep::*;
use super::*;
use crate::blue_green::tests::{active_deployment, annotated, child, cluster, new_deployment};

fn progress(state: DeploymentState, attempt: u32, delay: Duration) -> DeploymentProgress {
    DeploymentProgress { status: DeploymentStatus { state, attempt, ..DeploymentStatus::default() }, delay }
}

fn plan_for(observed: &ObservedDeployment, state: DeploymentState, attempt: u32) -> DeploymentPlan {
    plan(observed, progress(state, attempt, POLL_INTERVAL))
}

fn creation(observed: &ObservedDeployment) -> DeploymentPlan {
    plan_creation(observed, &ClusterDomain::default())
}

/// Returns the state, the details and the requeue after a plan has been applied with this outcome.
fn report(
    observed: &ObservedDeployment,
    plan: DeploymentPlan,
    outcome: Result<DeploymentOutcome, DeploymentError>,
) -> (DeploymentState, String, Requeue) {
    let (status, requeue) = conclude(observed, plan, outcome.map_err(BlueGreenError::from));
    let status = status.unwrap();
    (status.state, status.details, requeue)
}

const APPLIED: Result<DeploymentOutcome, DeploymentError> = Ok(DeploymentOutcome::Applied);
const POLL: Requeue = Requeue::After(POLL_INTERVAL);

fn failure() -> Result<DeploymentOutcome, DeploymentError> {
    Err(DeploymentError::Platform("down".to_owned()))
}

fn deleted(mut observed: ObservedDeployment) -> ObservedDeployment {
    observed.deployment.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
    observed
}

fn requested(attempt: i32) -> ObservedDeployment {
    let mut observed = active_deployment();
    observed.deployment.spec.switchover = attempt;
    observed
}

/// Returns a deployment whose endpoints have moved from a protected blue, and whose green has not been released.
fn switched_over() -> ObservedDeployment {
    let mut observed = requested(1);
    let mut blue = annotated(observed.blue.unwrap(), ANNOTATION_REPLACED_BY, "next");
    blue.spec.deletion_protection = true;
    observed.blue = Some(blue);
    observed
}

fn release(spec: Option<Value>) -> DeploymentStep {
    let mut patch = json!({ "metadata": { "annotations": { ANNOTATION_GREEN_OF: null } } });
    if let Some(spec) = spec {
        patch["spec"] = spec;
    }
    ReleaseGreen { name: "next".to_owned(), patch }
}

fn protected_release() -> DeploymentStep {
    release(Some(json!({ "deletionProtection": true })))
}

fn remove_both_records() -> DeploymentStep {
    RemoveRecords { sides: vec![Side::Blue, Side::Green] }
}

#[test]
fn creation_adds_the_finalizer_then_stores_the_deployment_then_clones_blue() {
    let mut observed = new_deployment();
    observed.deployment.spec.green.engine_version = Some("8.4".to_owned());
    assert_eq!(observed.stage(), ReconcileStage::New);
    assert_eq!(creation(&observed).steps, [AddFinalizer]);

    observed.deployment.finalizers_mut().push(FINALIZER.to_owned());
    let plan = creation(&observed);
    let [Begin { blue, green, is_upgrade: true }, CreateGreen(manifest)] = &plan.steps[..] else {
        panic!("{plan:?}")
    };
    assert_eq!([&blue.cluster, &green.cluster], ["shop", "next"]);
    assert_eq!(blue.endpoint, "shop-cluster.prod.svc.cluster.local");
    assert_eq!(green.endpoint, "next-cluster.prod.svc.cluster.local");
    assert!(green::is_standby_of(manifest, &observed.deployment));
    assert_eq!(report(&observed, plan, APPLIED), (Provisioning, "creating green".to_owned(), POLL));

    observed.deployment.spec.green.engine_version = None;
    assert!(matches!(creation(&observed).steps[0], Begin { is_upgrade: false, .. }));
}

#[test]
fn deployment_that_cannot_start_changes_nothing_and_says_why() {
    let with_blue = |blue| ObservedDeployment { blue, ..new_deployment() };
    let with_name = |is_green_name_taken| ObservedDeployment { is_green_name_taken, ..new_deployment() };
    let multi_master = cluster("shop", json!({ "mode": "MultiMaster" }));
    for (observed, state, details, requeue) in [
        (with_blue(None), Provisioning, "waiting for the AuroraCluster shop to be created", POLL),
        (with_blue(Some(cluster("shop", json!({})))), Provisioning, "waiting for shop to be ready", POLL),
        (with_name(Err("forbidden".to_owned())), Provisioning, "forbidden", POLL),
        (
            with_blue(Some(multi_master)),
            InvalidConfiguration,
            "the cluster shop is not in SingleMaster mode, which a deployment requires",
            Requeue::Idle,
        ),
        (
            with_name(Ok(true)),
            InvalidConfiguration,
            "a cluster named next, or its volumes, already exist: choose another green.name",
            Requeue::Idle,
        ),
    ] {
        let plan = creation(&observed);
        assert_eq!(plan.steps, []);
        assert_eq!(report(&observed, plan, APPLIED), (state, details.to_owned(), requeue));
    }
}

#[test]
fn only_a_refusal_of_blue_makes_a_new_deployment_invalid() {
    let observed = new_deployment();
    let refusal = Err(DeploymentError::Refused("no log".to_owned()));
    let invalid = (InvalidConfiguration, "no log".to_owned(), Requeue::Idle);
    assert_eq!(report(&observed, creation(&observed), refusal), invalid);
    assert_eq!(report(&observed, creation(&observed), failure()), (Provisioning, "down".to_owned(), POLL));
}

#[test]
fn deleted_green_is_not_created_again() {
    let observed = ObservedDeployment { green: None, ..requested(1) };
    assert_eq!(observed.stage(), ReconcileStage::Active);
    let plan = plan_for(&observed, Provisioning, 0);
    assert_eq!((plan.steps, plan.status.state), (vec![], InvalidConfiguration));
}

#[test]
fn each_requested_switchover_starts_once_and_only_on_a_ready_green() {
    let start = |attempt| [RequestSwitchover { attempt, timeout: Duration::from_secs(300) }];
    assert_eq!(plan_for(&requested(1), Available, 0).steps, start(1));
    assert_eq!(plan_for(&requested(2), SwitchoverFailed, 1).steps, start(2));
    for (request, state, attempt) in [
        (0, Available, 0),
        (1, SwitchoverFailed, 1),
        (2, SwitchoverInProgress, 1),
        (1, Provisioning, 0),
        (1, InvalidConfiguration, 0),
    ] {
        assert_eq!(plan_for(&requested(request), state, attempt).steps, [], "{state:?}");
    }
    let mut updating = requested(2);
    updating.green.as_mut().unwrap().metadata.generation = Some(2);
    assert_eq!(plan_for(&updating, SwitchoverFailed, 1).steps, []);
}

#[test]
fn switchover_waits_until_green_has_the_users_of_blue() {
    let mut observed = requested(1);
    observed.blue.as_mut().unwrap().spec.users.clear();
    let steps = plan_for(&observed, Available, 0).steps;
    assert!(
        matches!(&steps[..], [UpdateGreen { name, spec }] if name == "next" && spec["users"] == json!([]))
    );
    assert_eq!(plan_for(&observed, SwitchoverInProgress, 1).steps, []);
}

#[test]
fn only_the_secrets_that_blue_controls_and_green_uses_are_shared_before_a_switchover() {
    let mut observed = requested(1);
    for (controller, shared) in [(Some("shop"), 2), (Some("other"), 1), (None, 1)] {
        observed.unshared_secrets = Some(Ok(vec![
            child("shop-admin", "shop", Some("shop")),
            child("shop-user-web", "shop", controller),
            child("shop-node-tls", "shop", Some("shop")),
        ]));
        let steps = plan_for(&observed, Available, 0).steps;
        let [ShareSecrets { secrets, owner }, RequestSwitchover { .. }] = &steps[..] else {
            panic!("{steps:?}")
        };
        assert_eq!(secrets[..], ["shop-admin", "shop-user-web"][..shared]);
        assert_eq!((&owner["uid"], &owner["controller"]), (&json!("uid-next"), &Value::Null));
    }
    observed.unshared_secrets = Some(Err("forbidden".to_owned()));
    let plan = plan_for(&observed, Available, 0);
    assert_eq!((plan.steps, plan.status.details.as_str()), (vec![], "forbidden"));
}

#[test]
fn running_switchover_is_requeued_as_soon_as_its_next_step_is_due() {
    let (observed, step_delay) = (requested(1), Duration::from_millis(5));
    let waiting = progress(SwitchoverInProgress, 1, step_delay);
    let started = Ok(DeploymentOutcome::SwitchoverRequested(waiting.status.clone()));
    let running = |delay| (SwitchoverInProgress, String::new(), Requeue::After(delay));
    assert_eq!(report(&observed, plan_for(&observed, Available, 0), started), running(SWITCHOVER_DELAY_MAX));
    assert_eq!(stop_advancing(&waiting, POLL_INTERVAL / 2), None);
    assert_eq!(stop_advancing(&waiting, POLL_INTERVAL), Some(step_delay));
    assert_eq!(report(&observed, plan(&observed, waiting), APPLIED), running(step_delay));
}

#[test]
fn idle_writers_are_polled_once_in_each_interval() {
    let idle = progress(Available, 0, Duration::from_millis(500));
    assert_eq!(stop_advancing(&idle, Duration::ZERO), Some(POLL_INTERVAL));
    assert_eq!(stop_advancing(&progress(Provisioning, 0, Duration::ZERO), Duration::ZERO), None);
}

#[test]
fn completion_is_reported_only_after_green_has_been_released() {
    let observed = switched_over();
    let plan = || plan_for(&observed, SwitchoverCompleted, 1);
    assert_eq!(plan().steps, [protected_release()]);
    assert_eq!(report(&observed, plan(), failure()), (SwitchoverInProgress, "down".to_owned(), POLL));
    assert_eq!(report(&observed, plan(), APPLIED), (SwitchoverCompleted, String::new(), POLL));
    let without_blue = ObservedDeployment { blue: None, ..switched_over() };
    assert_eq!(plan_for(&without_blue, SwitchoverCompleted, 1).steps, [release(None)]);
}

#[test]
fn completed_deployment_is_polled_slowly_until_old_blue_is_deleted() {
    let mut observed = switched_over();
    observed.status.phase = SwitchoverCompleted;
    let plan = plan_for(&observed, InvalidConfiguration, 0);
    assert_eq!(plan.steps, []);
    assert_eq!(report(&observed, plan, APPLIED), (SwitchoverCompleted, String::new(), Requeue::Idle));
    observed.blue = None;
    assert_eq!(observed.stage(), ReconcileStage::Ended);
    let ended = (SwitchoverCompleted, String::new(), Requeue::Never);
    assert_eq!(report(&observed, plan_final_status(&observed), APPLIED), ended);
    assert_eq!(deleted(observed).stage(), ReconcileStage::Active);
}

#[test]
fn deletion_before_a_switchover_frees_both_clusters_and_starts_no_switchover() {
    let mut observed = deleted(requested(1));
    observed.blue.as_mut().unwrap().spec.deletion_protection = true;
    let plan = plan_for(&observed, Available, 0);
    assert_eq!(plan.steps, [remove_both_records(), release(None), RemoveFinalizer]);
    let waiting = "the deletion waits for both clusters: down".to_owned();
    assert_eq!(report(&observed, plan, failure()), (Available, waiting, POLL));
}

#[test]
fn deletion_waits_for_a_running_switchover_and_then_passes_on_the_protection() {
    let mut observed = deleted(switched_over());
    assert_eq!(plan_for(&observed, SwitchoverInProgress, 1).steps, []);
    let steps = plan_for(&observed, SwitchoverCompleted, 1).steps;
    assert_eq!(steps, [remove_both_records(), protected_release(), RemoveFinalizer]);

    observed.status.phase = SwitchoverCompleted;
    observed.green.as_mut().unwrap().annotations_mut().clear();
    let plan = plan_for(&observed, SwitchoverCompleted, 1);
    assert_eq!(plan.steps, [remove_both_records(), RemoveFinalizer]);
    let waiting = "the deletion waits for both clusters: down".to_owned();
    assert_eq!(report(&observed, plan, failure()), (SwitchoverCompleted, waiting, POLL));
}

#[test]
fn deletion_needs_only_the_clusters_that_exist() {
    let without_blue = deleted(ObservedDeployment { blue: None, ..active_deployment() });
    let remove = RemoveRecords { sides: vec![Side::Green] };
    assert_eq!(plan_for(&without_blue, Provisioning, 0).steps, [remove, release(None), RemoveFinalizer]);

    let mut without_green = deleted(new_deployment());
    assert_eq!(without_green.stage(), ReconcileStage::Ended);
    without_green.deployment.finalizers_mut().push(FINALIZER.to_owned());
    assert_eq!(without_green.stage(), ReconcileStage::Active);
    let remove = RemoveRecords { sides: vec![Side::Blue] };
    assert_eq!(plan_for(&without_green, Provisioning, 0).steps, [remove, RemoveFinalizer]);
}

#[test]
fn cluster_that_has_taken_the_name_of_green_is_never_changed() {
    let mut observed = requested(1);
    observed.green = observed.green.map(|green| annotated(green, ANNOTATION_GREEN_OF, "other"));
    observed.blue.as_mut().unwrap().spec.users.clear();
    for state in [Available, SwitchoverCompleted] {
        assert_eq!(plan_for(&observed, state, 0).steps, []);
    }
    assert_eq!(plan_for(&deleted(observed), Available, 0).steps, [remove_both_records(), RemoveFinalizer]);
}
