//! `kubectl aurora break`: injects faults through the Kubernetes API. Kubernetes recovers from most of them
//! automatically. The faults with a duration are in `timed_faults`.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Subcommand;
use crds::cluster::AuroraCluster;
use crds::names::LABEL_INSTANCE;
use node_api::fault_command::TimedFaultCommand;
use serde_json::json;

use super::client::{Kubectl, print_line};
use super::cluster::{
    cluster_name, find_writer, pod_names, pod_zones, require_not_hibernated, resolve_with_arguments,
    resolve_with_pod, storage_node_names,
};
use super::error::PluginError;
use super::kill::kill_pods;
use super::timed_faults::{self, HealOutcome, WRITER};

/// How long to wait for a partitioned pod to be reported unreachable. The operator's status watch times out
/// after seven seconds.
const PARTITION_TIMEOUT: Duration = Duration::from_secs(15);
/// Label of the NetworkPolicies that partition pods.
const LABEL_PARTITION: &str = "borealis.dev/cut";

#[derive(Debug, Subcommand)]
#[command(
    after_help = "keep-down, freeze and isolate need permission to exec into the pods. The first argument may be the cluster's name.\n\nExamples:\n  kubectl aurora break freeze orders-0 --for 60s\n  kubectl aurora break isolate orders zone-2 --direction inbound\n  kubectl aurora break heal orders"
)]
pub(super) enum FaultCommand {
    #[command(flatten)]
    Timed(TimedFaultCommand),
    /// Delete a pod gracefully. A writer fails over to a replica before it exits.
    #[command(override_usage = "kubectl aurora break delete [OPTIONS] [CLUSTER] [POD]")]
    Delete {
        /// Instance or storage node to delete, such as shop-0. Defaults to the writer.
        pod: Option<String>,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "POD")]
        second: Option<String>,
    },
    /// Crash a pod's process, without a graceful shutdown. Kubernetes then restarts the container. Requires
    /// permission to exec into the pod.
    #[command(override_usage = "kubectl aurora break kill [OPTIONS] [CLUSTER] [POD]")]
    Kill {
        /// Instance or storage node to kill, such as shop-storage-3. Defaults to the writer.
        pod: Option<String>,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "POD")]
        second: Option<String>,
    },
    /// Kill all of the cluster's instances and storage nodes in one availability zone.
    #[command(override_usage = "kubectl aurora break zone [OPTIONS] [CLUSTER] <ZONE>")]
    Zone {
        /// Name of the zone, as shown by `kubectl aurora status`.
        zone: String,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "ZONE")]
        second: Option<String>,
    },
    /// Partition a pod from the network with a NetworkPolicy, until you run `break heal`. Most network
    /// plugins, including kind's, leave open connections alone, and the command then fails. `isolate` works with any plugin.
    #[command(alias = "cut")]
    #[command(override_usage = "kubectl aurora break partition [OPTIONS] [CLUSTER] [POD]")]
    Partition {
        /// Instance or storage node to partition. Defaults to the writer.
        pod: Option<String>,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "POD")]
        second: Option<String>,
    },
    /// End the faults of keep-down, freeze, isolate and partition.
    #[command(override_usage = "kubectl aurora break heal [OPTIONS] [CLUSTER] [TARGET]...")]
    Heal {
        /// Instances, storage nodes or zones. Defaults to the whole cluster.
        #[arg(value_name = "TARGET")]
        targets: Vec<String>,
    },
    /// Delete a storage node's volume. The node restarts with an empty one and copies the data from its
    /// peers.
    #[command(override_usage = "kubectl aurora break lose-disk [OPTIONS] [CLUSTER] <NODE>")]
    LoseDisk {
        /// Storage node whose volume to delete, such as shop-storage-3.
        node: String,
        /// The second argument, if the first argument is the cluster's name.
        #[arg(hide = true, value_name = "NODE")]
        second: Option<String>,
    },
}

pub(super) fn inject_fault(
    kubectl: &Kubectl,
    name: Option<&str>,
    fault: &FaultCommand,
) -> Result<ExitCode, PluginError> {
    let argument = match fault {
        FaultCommand::Delete { pod, .. }
        | FaultCommand::Kill { pod, .. }
        | FaultCommand::Partition { pod, .. } => pod.as_ref(),
        FaultCommand::LoseDisk { node, .. } => Some(node),
        FaultCommand::Zone { .. } => None,
        FaultCommand::Timed(command) => {
            return timed_faults::start(kubectl, name, command).map(|()| ExitCode::SUCCESS);
        }
        FaultCommand::Heal { targets } => return heal(kubectl, name, targets).map(|()| ExitCode::SUCCESS),
    };
    let (cluster, target) = resolve_with_pod(kubectl, name, argument)?;
    if let Some(unknown) = target.filter(|target| !pod_names(&cluster).iter().any(|pod| pod == target)) {
        return Err(PluginError::PodNotInCluster {
            unknown: unknown.to_owned(),
            cluster: cluster_name(&cluster).to_owned(),
        });
    }
    require_not_hibernated(&cluster)?;
    let victim = || target.map_or_else(|| find_writer(&cluster), |target| Ok(target.to_owned()));
    match fault {
        FaultCommand::Delete { .. } => {
            let pod = victim()?;
            kubectl.run(&["delete", "pod", "--wait=false", &pod])?;
            print_line(&format!("deleted {pod}; Kubernetes will recreate the pod"));
        }
        FaultCommand::Kill { .. } => kill_pods(kubectl, &cluster, &[victim()?])?,
        FaultCommand::Zone { zone, .. } => {
            let victims = pod_zones(&cluster).into_iter().filter(|(_, at)| at == zone);
            let victims: Vec<String> = victims.map(|(pod, _)| pod).collect();
            if victims.is_empty() {
                return Err(PluginError::EmptyZone {
                    cluster: cluster_name(&cluster).to_owned(),
                    zone: zone.clone(),
                });
            }
            kill_pods(kubectl, &cluster, &victims)?;
        }
        FaultCommand::Partition { .. } => partition_pod(kubectl, &cluster, &victim()?)?,
        FaultCommand::Timed(_) | FaultCommand::Heal { .. } => unreachable!("these commands have returned"),
        FaultCommand::LoseDisk { node, .. } => {
            if !storage_node_names(&cluster).contains(node) {
                return Err(PluginError::NoDisk { node: node.clone() });
            }
            kubectl.run(&["delete", "pvc", &format!("data-{node}"), "--wait=false"])?;
            force_delete_pods(kubectl, std::slice::from_ref(node))?;
            print_line(
                "The storage node's volume was deleted too. Run `kubectl aurora status` to see when the node is healthy again.",
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Deletes pods without waiting for their processes to exit. The processes still receive SIGTERM.
pub(super) fn force_delete_pods(kubectl: &Kubectl, pods: &[String]) -> Result<(), PluginError> {
    let mut args = vec!["delete", "pod", "--wait=false", "--grace-period=0", "--force"];
    args.extend(pods.iter().map(String::as_str));
    kubectl.run(&args)?;
    print_line(&format!("deleted {}; Kubernetes will recreate the missing pods", pods.join(", ")));
    Ok(())
}

fn heal(kubectl: &Kubectl, selected: Option<&str>, arguments: &[String]) -> Result<(), PluginError> {
    let (cluster, targets) = resolve_with_arguments(kubectl, selected, arguments)?;
    let mut pods = match targets {
        _ if targets.iter().any(|target| target == WRITER) => return Err(PluginError::HealWriter),
        [] => pod_names(&cluster),
        _ => timed_faults::resolve_targets(&cluster, targets)?,
    };
    let selector = format!("{LABEL_PARTITION}=true,{LABEL_INSTANCE}={}", cluster_name(&cluster));
    let policies = kubectl.run(&["get", "networkpolicies", "--selector", &selector, "--output=name"]);
    let mut is_healed = false;
    for policy in policies.iter().flat_map(|names| names.lines()) {
        if targets.is_empty() || pods.iter().any(|pod| policy.ends_with(&format!("/{}", policy_name(pod)))) {
            print_line(kubectl.run(&["delete", policy])?.trim());
            is_healed = true;
        }
    }
    if cluster.spec.hibernated {
        pods.clear();
    }
    // A user who may only exec into pods can end a fault.
    let outcome = timed_faults::end(kubectl, &cluster, &pods)?;
    if outcome != HealOutcome::Ended && !is_healed {
        policies?;
        print_line(match outcome {
            HealOutcome::Unknown => {
                "no fault was ended; the pods that could not be checked may still have one"
            }
            _ => "there is no fault to end",
        });
    }
    Ok(())
}

fn policy_name(pod: &str) -> String {
    format!("aurora-cut-{pod}")
}

fn partition_pod(kubectl: &Kubectl, cluster: &AuroraCluster, pod: &str) -> Result<(), PluginError> {
    let policy = policy_name(pod);
    let labels = json!({ LABEL_PARTITION: "true", LABEL_INSTANCE: cluster_name(cluster) });
    let body = json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": { "name": policy, "labels": labels },
        "spec": {
            "podSelector": { "matchLabels": { "statefulset.kubernetes.io/pod-name": pod } },
            "policyTypes": ["Ingress", "Egress"],
        },
    });
    kubectl.submit("apply", &body)?;
    let started_at = Instant::now();
    while started_at.elapsed() < PARTITION_TIMEOUT {
        if !is_reachable(&kubectl.get_cluster(cluster_name(cluster))?, pod) {
            print_line(&format!(
                "{pod} is partitioned from the network; run `kubectl aurora break heal` to heal the partition"
            ));
            return Ok(());
        }
        kubectl.wait_before_next_poll(&format!("the partition of {pod}"))?;
    }
    kubectl.run(&["delete", "networkpolicy", &policy])?;
    Err(PluginError::PartitionNotEnforced { pod: pod.to_owned() })
}

fn is_reachable(cluster: &AuroraCluster, pod: &str) -> bool {
    let status = cluster.status.clone().unwrap_or_default();
    let instance = status.instances.iter().any(|one| one.name == pod && one.state != "unreachable");
    instance || status.storage.nodes.iter().any(|one| one.name == pod && one.voting)
}
