//! Crashes the processes of pods, for `break kill` and `break zone`.
//!
//! A forced deletion is not a crash, because the kubelet still sends SIGTERM and a writer then steps down. SIGKILL
//! from inside the container has no effect, because the node runs as PID 1. The node therefore handles SIGQUIT by
//! exiting immediately.

use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use futures::future::join_all;
use serde_json::Value;

use super::client::{Kubectl, print_error, print_line};
use super::cluster::{container_name, has_fault};
use super::error::PluginError;
use super::faults::force_delete_pods;

/// How long the kubelet may take to report that a container has exited.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A running container in which the user may run commands.
struct KillTarget<'a> {
    pod: &'a str,
    container: &'static str,
    container_id: String,
}

/// Kills the pods' processes at the same time. A pod whose process cannot be signalled is deleted instead, with a
/// warning.
pub(super) fn kill_pods(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
    pods: &[String],
) -> Result<(), PluginError> {
    let (mut targets, mut to_delete) = (Vec::new(), Vec::new());
    for pod in pods {
        match inspect_container(kubectl, pod, container_name(cluster, pod)) {
            Ok(target) => targets.push(target),
            Err(cause) if has_fault(cluster, pod) => {
                return Err(PluginError::KillDuringFault { pod: pod.clone(), source: Box::new(cause) });
            }
            Err(cause) => {
                print_error(&format!(
                    "warning: cannot kill the process of {pod}: {cause}. Force-deleting the pod instead, which lets the process shut down gracefully."
                ));
                to_delete.push(pod.clone());
            }
        }
    }
    // The exit codes prove nothing, because the `kill` command may die with its container.
    kubectl.block_on(join_all(targets.iter().map(|target| async {
        let args = ["exec", target.pod, "--container", target.container, "--", "kill", "-QUIT", "1"];
        kubectl.request(&args, "").await
    })));
    if !to_delete.is_empty() {
        force_delete_pods(kubectl, &to_delete)?;
    }
    let started_at = Instant::now();
    for KillTarget { pod, container, container_id } in targets {
        while running_container_id(kubectl, pod, container)?.as_ref() == Some(&container_id) {
            if started_at.elapsed() > EXIT_TIMEOUT {
                return Err(PluginError::StillRunning { pod: pod.to_owned() });
            }
            kubectl.wait_before_next_poll(&format!("the exit of {pod}"))?;
        }
        print_line(&format!("killed the process of {pod}; Kubernetes will restart the container"));
    }
    Ok(())
}

fn inspect_container<'a>(
    kubectl: &Kubectl,
    pod: &'a str,
    container: &'static str,
) -> Result<KillTarget<'a>, PluginError> {
    let container_id =
        running_container_id(kubectl, pod, container)?.ok_or(PluginError::ContainerNotRunning)?;
    // The exit code of `kill` proves nothing, so check first that the user may exec into the pod.
    kubectl.run(&["exec", pod, "--container", container, "--", "true"])?;
    Ok(KillTarget { pod, container, container_id })
}

fn running_container_id(
    kubectl: &Kubectl,
    pod: &str,
    container: &str,
) -> Result<Option<String>, PluginError> {
    let pod: Value = kubectl.get_json(&["get", "pod", pod])?;
    let mut statuses = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    let running =
        statuses.find(|status| status["name"] == container && status["state"]["running"].is_object());
    Ok(running.and_then(|status| status["containerID"].as_str()).map(str::to_owned))
}
