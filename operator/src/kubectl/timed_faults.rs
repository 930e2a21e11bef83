//! Starts and ends faults with a duration, by running `borealis-node fault` in the pods
//! (`docs/rfcs/0026-timed-faults.md`). Kubernetes therefore decides who may do it, and the operator is not needed.

use crds::cluster::{AuroraCluster, ClusterMode};
use futures::future::join_all;
use node_api::FaultKind;
use node_api::command::NODE_BINARY;
use node_api::fault_command::TimedFaultCommand;

use super::client::{Kubectl, print_error, print_line};
use super::cluster::{
    cluster_name, container_name, find_writer, has_fault, instance_names, pod_names, pod_zones,
    resolve_with_arguments, resume_if_auto_paused,
};
use super::error::PluginError;

/// The target that selects the writer of a single-master cluster.
pub(super) const WRITER: &str = "writer";

/// Starts a fault on all of its targets, or on none.
pub(super) fn start(
    kubectl: &Kubectl,
    selected: Option<&str>,
    command: &TimedFaultCommand,
) -> Result<(), PluginError> {
    let (kind, args) = command.kind_and_args();
    let (cluster, targets) = resolve_with_arguments(kubectl, selected, &args.targets)?;
    let cluster = resume_if_auto_paused(kubectl, cluster)?;
    let default = [WRITER.to_owned()];
    let pods = resolve_targets(&cluster, if targets.is_empty() { &default } else { targets })?;
    // Undoing a fault that has started would also end the one that it has replaced, so check all pods first.
    if pods.len() > 1 {
        for (pod, result) in pods.iter().zip(run_in_pods(kubectl, &cluster, &pods, &["check"])) {
            result.map_err(|error| PluginError::StartFault { pod: pod.clone(), source: Box::new(error) })?;
        }
    }
    let seconds = args.duration.as_secs();
    let results =
        run_in_pods(kubectl, &cluster, &pods, &["start", &kind.to_string(), &format!("{seconds}s")]);
    let (mut started, mut failure) = (Vec::new(), None);
    for (pod, result) in pods.into_iter().zip(results) {
        match result {
            Ok(_) => started.push(pod),
            Err(error) => _ = failure.get_or_insert(PluginError::StartFault { pod, source: Box::new(error) }),
        }
    }
    if let Some(error) = failure {
        end(kubectl, &cluster, &started)?;
        return Err(error);
    }
    for pod in started {
        print_line(&format!("{pod} is {} for {seconds} s", kind.describe()));
    }
    Ok(())
}

/// What [`end`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HealOutcome {
    Ended,
    NoFault,
    /// No fault was ended, but some pods could not be asked.
    Unknown,
}

/// Ends the faults of these pods. Every pod is asked, because the cluster's status
/// may be out of date. Only a pod whose fault is in the status must respond.
pub(super) fn end(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
    pods: &[String],
) -> Result<HealOutcome, PluginError> {
    let (mut has_ended, mut failure, mut unchecked) = (false, None, Vec::new());
    for (pod, result) in pods.iter().zip(run_in_pods(kubectl, cluster, pods, &["end"])) {
        match result.map(|output| output.trim().parse::<FaultKind>()) {
            Ok(Ok(kind)) => {
                print_line(&format!("{pod} is no longer {}", kind.describe()));
                has_ended = true;
            }
            Ok(Err(_)) => {}
            Err(error) if has_fault(cluster, pod) => {
                failure = Some(PluginError::EndFault { pod: pod.clone(), source: Box::new(error) });
            }
            Err(error) => unchecked.push((pod.as_str(), error)),
        }
    }
    if let Some((_, cause)) = unchecked.first() {
        let pods: Vec<&str> = unchecked.iter().map(|(pod, _)| *pod).collect();
        print_error(&format!("warning: cannot check {} for a fault: {cause}", pods.join(", ")));
    }
    let outcome = match (has_ended, unchecked.is_empty()) {
        (true, _) => HealOutcome::Ended,
        (false, true) => HealOutcome::NoFault,
        (false, false) => HealOutcome::Unknown,
    };
    failure.map_or(Ok(outcome), Err)
}

/// Runs `borealis-node fault` in all pods at the same time, and returns each one's output.
pub(super) fn run_in_pods(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
    pods: &[String],
    arguments: &[&str],
) -> Vec<Result<String, PluginError>> {
    kubectl.block_on(join_all(pods.iter().map(|pod| async move {
        let exec = ["exec", pod, "--container", container_name(cluster, pod), "--", NODE_BINARY, "fault"];
        kubectl.request(&[&exec, arguments].concat(), "").await
    })))
}

/// Resolves names of pods, zones and `writer` to distinct pods.
pub(super) fn resolve_targets(
    cluster: &AuroraCluster,
    targets: &[String],
) -> Result<Vec<String>, PluginError> {
    let (mut pods, zones, mut selected) = (pod_names(cluster), pod_zones(cluster), Vec::new());
    for target in targets {
        let in_zone = zones.iter().filter(|(_, zone)| zone == target).map(|(pod, _)| pod.clone());
        let found: Vec<String> = match (target.as_str(), cluster.spec.mode) {
            (WRITER, ClusterMode::SingleMaster) => vec![find_writer(cluster)?],
            (WRITER, ClusterMode::MultiMaster) => {
                return Err(PluginError::SeveralWriters { instances: instance_names(cluster).join(", ") });
            }
            _ if pods.contains(target) => vec![target.clone()],
            _ => in_zone.collect(),
        };
        if found.is_empty() {
            pods.extend(zones.into_iter().map(|(_, zone)| zone).collect::<std::collections::BTreeSet<_>>());
            let (target, cluster) = (target.clone(), cluster_name(cluster).to_owned());
            return Err(PluginError::UnknownTarget { target, cluster, available: pods.join(", ") });
        }
        selected.extend(found);
    }
    pods.retain(|pod| selected.contains(pod));
    Ok(pods)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn targets_are_pods_zones_or_the_writer() {
        let mut cluster: AuroraCluster = serde_json::from_value(json!({
            "metadata": { "name": "shop" },
            "spec": { "instances": 2, "storage": { "nodes": 3 } },
            "status": {
                "instances": [
                    { "name": "shop-0", "role": "reader", "ready": true, "zone": "a" },
                    { "name": "shop-1", "role": "writer", "ready": true, "zone": "b" },
                ],
                "storage": { "nodes": [{ "name": "shop-storage-0", "zone": "a" }] },
            },
        }))
        .unwrap();
        let resolve = |cluster: &AuroraCluster, line: &str| {
            let targets: Vec<String> = line.split(' ').map(str::to_owned).collect();
            resolve_targets(cluster, &targets).map_or_else(|error| error.to_string(), |pods| pods.join(" "))
        };
        assert_eq!(resolve(&cluster, "writer"), "shop-1");
        assert_eq!(resolve(&cluster, "shop-storage-2 a shop-0"), "shop-0 shop-storage-0 shop-storage-2");
        assert!(resolve(&cluster, "shop-0 c").ends_with("shop-storage-2, a, b"));
        cluster.spec.mode = ClusterMode::MultiMaster;
        assert!(resolve(&cluster, "writer").ends_with("shop-0, shop-1"));
    }
}
