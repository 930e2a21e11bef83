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
/// The bit of SIGQUIT, signal 3, in the signal masks of `/proc/PID/status`.
const SIGQUIT_MASK: u64 = 1 << 2;

/// A running container whose process handles SIGQUIT.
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
    let status = kubectl.run(&["exec", pod, "--container", container, "--", "cat", "/proc/1/status"])?;
    if !handles_sigquit(&status) {
        return Err(PluginError::NoSigquitHandler);
    }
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

/// Returns whether the content of `/proc/PID/status` lists a handler for SIGQUIT.
fn handles_sigquit(process_status: &str) -> bool {
    let mask = process_status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & SIGQUIT_MASK != 0)
}
