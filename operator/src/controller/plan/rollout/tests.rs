use crds::cluster::ClusterMode;
use node_api::{NodeStatus, Role};

use super::*;
use crate::controller::build::tests::shop;
use crate::controller::plan::tests::{observed_cluster, set_epoch};

/// Returns a spec that upgrades the cluster from image 1 to image 2.
fn upgrade(mode: ClusterMode, instances: i32) -> ValidatedCluster {
    shop(|spec| {
        (spec.mode, spec.instances) = (mode, instances);
        spec.image = Some("example.org/borealis:2".to_owned());
    })
}

/// Simulates the steps: a replaced pod is up to date and ready immediately.
fn simulate_steps(
    desired: &ValidatedCluster,
    observed: &mut ObservedCluster,
    steps: Vec<ReconcileStep>,
) -> Vec<String> {
    let mut actions = Vec::new();
    for step in steps {
        match step {
            ReconcileStep::EvictPod { pod, .. } => {
                pod_of(observed, &pod).revision = Some(revision_for(desired, &pod));
                pod_of(observed, &pod).ready = true;
                for instance in observed.instances.iter_mut().filter(|instance| instance.name == pod) {
                    if let Some(NodeStatus::Instance(status)) = &mut instance.node.status {
                        status.tier = desired.tier(instance.ordinal);
                    }
                }
                actions.push(pod);
            }
            ReconcileStep::StepDown { to, epoch, .. } => {
                let to = to.expect("it names its successor");
                for instance in &mut observed.instances {
                    if let Some(NodeStatus::Instance(status)) = &mut instance.node.status {
                        status.role = if instance.name == to { Role::Writer } else { Role::Reader };
                    }
                }
                let successor =
                    observed.instances.iter().position(|one| one.name == to).expect("it is there");
                set_epoch(observed, successor, epoch + 1);
                actions.push(format!("{to} writes"));
            }
            _ => {}
        }
    }
    actions
}

fn revision_for(desired: &ValidatedCluster, pod: &str) -> String {
    desired_revision(desired, if pod.contains("storage") { Component::Storage } else { Component::Instance })
}

fn pod_of<'a>(observed: &'a mut ObservedCluster, name: &str) -> &'a mut ObservedPod {
    let storage = observed.storage.iter_mut().map(|node| &mut node.pod);
    let mut pods = observed.instances.iter_mut().map(|node| &mut node.pod).chain(storage).flatten();
    pods.find(|pod| pod.name == name).expect("there is such a pod")
}

/// Runs the rollout until it makes no more progress. Returns the actions taken and the final progress.
fn run_rollout(
    desired: &ValidatedCluster,
    observed: &mut ObservedCluster,
) -> (String, Option<RolloutProgress>) {
    let mut actions = Vec::new();
    for _ in 0..100 {
        let (next, _, rollout) = steps(desired, observed, None);
        observed.status.updating = rollout.as_ref().map(|_| "some".to_owned());
        let happened = simulate_steps(desired, observed, next);
        if happened.is_empty() {
            return (actions.join(" "), rollout);
        }
        actions.extend(happened);
    }
    panic!("it never ends: {actions:?}")
}

const STORAGE: &str =
    "shop-storage-5 shop-storage-4 shop-storage-3 shop-storage-2 shop-storage-1 shop-storage-0";

#[test]
fn rollout_order_is_storage_then_replicas_then_old_writer() {
    let (actions, rollout) =
        run_rollout(&upgrade(ClusterMode::SingleMaster, 3), &mut observed_cluster("rWr"));
    assert_eq!(actions, format!("{STORAGE} shop-2 shop-0 shop-0 writes shop-1"));
    assert_eq!(rollout, None);
}

#[test]
fn switchover_waits_for_endpoint_changes_to_propagate() {
    let (desired, mut observed) = (upgrade(ClusterMode::SingleMaster, 2), observed_cluster("Wr"));
    for pod in ["shop-1", "shop-storage-0"].into_iter().chain(STORAGE.split(' ')) {
        pod_of(&mut observed, pod).revision = Some(revision_for(&desired, pod));
    }
    let now = observed.now;
    pod_of(&mut observed, "shop-1").ready_changed = Some(now - SignedDuration::from_secs(2));
    let (actions, rollout) = run_rollout(&desired, &mut observed);
    assert_eq!(actions, "");
    assert_eq!(
        rollout.map(|now| now.message),
        Some("waiting for endpoint changes to propagate before the failover".into())
    );
    observed.now = now + SignedDuration::from_secs(1);
    assert!(run_rollout(&desired, &mut observed).0.starts_with("shop-1 writes"));
}

#[test]
fn single_instance_is_replaced_without_switchover() {
    let (actions, _) = run_rollout(&upgrade(ClusterMode::SingleMaster, 1), &mut observed_cluster("W"));
    assert_eq!(actions, format!("{STORAGE} shop-0"));
}

#[test]
fn multi_master_instances_are_replaced_one_at_a_time() {
    let (actions, _) = run_rollout(&upgrade(ClusterMode::MultiMaster, 3), &mut observed_cluster("WWW"));
    assert_eq!(actions, format!("{STORAGE} shop-2 shop-1 shop-0"));
}

#[test]
fn successor_has_best_promotion_tier() {
    let desired = shop(|spec| {
        spec.image = Some("example.org/borealis:2".to_owned());
        spec.promotion_tiers.insert("shop-2".to_owned(), 0);
    });
    assert!(run_rollout(&desired, &mut observed_cluster("rWr")).0.ends_with("shop-2 writes shop-1"));
}

#[test]
fn pods_from_older_operator_are_not_replaced() {
    let desired = crate::controller::plan::tests::default_spec();
    assert_eq!(run_rollout(&desired, &mut observed_cluster("Wrr")), (String::new(), None));
}

#[test]
fn no_pod_is_replaced_while_another_is_unavailable() {
    let desired = upgrade(ClusterMode::SingleMaster, 3);
    let mut drained = observed_cluster("Wrr");
    drained.storage[1].pod = None;
    assert_eq!(run_rollout(&desired, &mut drained).0, "");
    let mut silent = observed_cluster("Wrr");
    silent.storage[1].node.reachable = false;
    let (actions, rollout) = run_rollout(&desired, &mut silent);
    assert_eq!(
        (actions.as_str(), rollout.map(|now| now.message)),
        ("", Some("waiting for shop-storage-1 to become ready".into()))
    );
    assert_eq!(run_rollout(&desired, &mut observed_cluster("Wr-")).0, "");
    let mut leaving = observed_cluster("Wrr");
    leaving.storage[0].pod.as_mut().expect("there is a pod").deleting = true;
    assert_eq!(run_rollout(&desired, &mut leaving).0, "");
}

#[test]
fn failing_pod_stalls_rollout_until_image_is_fixed() {
    let wrong = upgrade(ClusterMode::SingleMaster, 3);
    let mut right = wrong.clone();
    right.image = Some("example.org/borealis:3".to_owned());
    let mut observed = observed_cluster("Wrr");
    let (started_at, ..) = steps(&wrong, &observed, None);
    assert_eq!(simulate_steps(&wrong, &mut observed, started_at), ["shop-storage-5"]);
    observed.storage[5].node.reachable = false;
    let pod = pod_of(&mut observed, "shop-storage-5");
    (pod.ready, pod.failure) = (false, Some("ImagePullBackOff".to_owned()));
    let (actions, rollout) = run_rollout(&wrong, &mut observed);
    let now = "shop-storage-5 fails to start: ImagePullBackOff".to_owned();
    assert_eq!(
        (actions.as_str(), rollout),
        ("", Some(RolloutProgress { updated: 0, pods: 9, message: now, stalled: true }))
    );
    let (next, ..) = steps(&right, &observed, None);
    assert_eq!(simulate_steps(&right, &mut observed, next), ["shop-storage-5"]);
    // The pod with the wrong image is still terminating.
    let pod = pod_of(&mut observed, "shop-storage-5");
    (pod.ready, pod.deleting) = (false, true);
    assert_eq!(steps(&right, &observed, None).2.map(|now| now.stalled), Some(false));
    let pod = pod_of(&mut observed, "shop-storage-5");
    (pod.ready, pod.deleting, pod.failure) = (true, false, None);
    observed.storage[5].node.reachable = true;
    let (actions, rollout) = run_rollout(&right, &mut observed);
    assert!(actions.starts_with("shop-storage-4 ") && actions.ends_with(" shop-0"), "{actions}");
    assert_eq!(rollout, None);
}

#[test]
fn next_storage_node_waits_for_instances_to_reconnect() {
    let (desired, mut observed) = (upgrade(ClusterMode::SingleMaster, 3), observed_cluster("Wrr"));
    observed.storage.truncate(3);
    let (started_at, ..) = steps(&desired, &observed, None);
    assert_eq!(simulate_steps(&desired, &mut observed, started_at), ["shop-storage-2"]);
    let connected = |observed: &mut ObservedCluster, instance: usize, to: u8| {
        if let Some(NodeStatus::Instance(status)) = &mut observed.instances[instance].node.status {
            status.storage_nodes = Some(to);
        }
    };
    for (instance, to) in [(0, 2), (1, 3), (2, 3)] {
        connected(&mut observed, instance, to);
    }
    let (next, _, rollout) = steps(&desired, &observed, None);
    assert!(next.is_empty(), "{next:?}");
    let now = "waiting until the instances are connected to all storage nodes";
    assert_eq!(rollout.map(|rollout| rollout.message).as_deref(), Some(now));
    connected(&mut observed, 0, 3);
    let (next, ..) = steps(&desired, &observed, None);
    assert_eq!(simulate_steps(&desired, &mut observed, next), ["shop-storage-1"]);
}

#[test]
fn instances_without_connection_count_get_a_grace_period() {
    let (desired, mut observed) = (upgrade(ClusterMode::SingleMaster, 3), observed_cluster("Wrr"));
    let (started_at, ..) = steps(&desired, &observed, None);
    assert_eq!(simulate_steps(&desired, &mut observed, started_at), ["shop-storage-5"]);
    for (seconds, goes) in [(1, &[][..]), (3, &["shop-storage-4"])] {
        let came = observed.now - SignedDuration::from_secs(seconds);
        pod_of(&mut observed, "shop-storage-5").ready_changed = Some(came);
        let (next, ..) = steps(&desired, &observed, None);
        assert_eq!(simulate_steps(&desired, &mut observed, next), goes);
    }
}

#[test]
fn rollback_replaces_only_updated_pods() {
    let mut observed = observed_cluster("Wrr");
    let new = upgrade(ClusterMode::SingleMaster, 3);
    let (started_at, ..) = steps(&new, &observed, None);
    simulate_steps(&new, &mut observed, started_at);
    assert_eq!(
        run_rollout(&crate::controller::plan::tests::default_spec(), &mut observed).0,
        "shop-storage-5"
    );
}

#[test]
fn unavailable_storage_node_does_not_start_rollout() {
    let desired = crate::controller::plan::tests::default_spec();
    let mut observed = observed_cluster("Wrr");
    observed.storage[2].node.reachable = false;
    assert_eq!(steps(&desired, &observed, None).2, None);
    observed.status.updating = Some("8/9".to_owned());
    assert_eq!(
        steps(&desired, &observed, None).2.map(|now| now.updated),
        Some(8),
        "it has just been replaced"
    );
}

#[test]
fn rollout_waits_for_failover_in_progress() {
    let mut observed = observed_cluster("Wrr");
    let desired = upgrade(ClusterMode::SingleMaster, 3);
    for node in 0..6 {
        let name = format!("shop-storage-{node}");
        pod_of(&mut observed, &name).revision = Some(revision_for(&desired, &name));
    }
    let (steps, request, rollout) = steps(&desired, &observed, Some(RequestedFailover::default()));
    assert_eq!((steps.len(), request), (0, Some(RequestedFailover::default())));
    assert_eq!(rollout.map(|now| now.message), Some("waiting for the new writer".into()));
}
