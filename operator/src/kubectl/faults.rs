//! `kubectl aurora break`: injects faults through the Kubernetes API. Kubernetes recovers from most of them
//! automatically.

use std::io::Write;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use clap::Subcommand;
use crds::cluster::AuroraCluster;
use crds::names::LABEL_INSTANCE;
use serde_json::json;

use super::client::{Kubectl, cluster_name, is_pod_of_cluster, print_line, spawn_error};
use super::error::PluginError;
use super::port_forward::find_writer;
use super::status::sleep;

/// How long to wait for a partitioned pod to be reported unreachable. The operator's status watch times out
/// after seven seconds.
const PARTITION_TIMEOUT: Duration = Duration::from_secs(15);
/// Label of the NetworkPolicies that partition pods.
const LABEL_PARTITION: &str = "borealis.dev/cut";

#[derive(Debug, Subcommand)]
#[command(
    after_help = "Kubernetes cannot freeze a process. To freeze one, run `kill -STOP` on the pod's Kubernetes node."
)]
pub(super) enum FaultCommand {
    /// Delete a pod gracefully. A writer fails over to a replica before it exits.
    Delete {
        /// Instance or storage node to delete, such as shop-0. Defaults to the writer.
        pod: Option<String>,
    },
    /// Force-delete a pod, which kills its process.
    Kill {
        /// Instance or storage node to kill, such as shop-storage-3. Defaults to the writer.
        pod: Option<String>,
    },
    /// Kill all of the cluster's instances and storage nodes in one availability zone.
    Zone {
        /// Name of the zone, as shown by `kubectl aurora status`.
        zone: String,
    },
    /// Partition a pod from the network with a NetworkPolicy, until you run `break heal`. Fails if
    /// NetworkPolicies are not enforced.
    #[command(alias = "cut")]
    Partition {
        /// Instance or storage node to partition. Defaults to the writer.
        pod: Option<String>,
    },
    /// Heal all network partitions that `break partition` created for the cluster.
    #[command(alias = "mend")]
    Heal,
    /// Delete a storage node's volume. The node restarts with an empty one and copies the data from its
    /// peers.
    LoseDisk {
        /// Storage node whose volume to delete, such as shop-storage-3.
        node: String,
    },
}

pub(super) fn inject_fault(
    kubectl: &Kubectl,
    name: Option<&str>,
    fault: &FaultCommand,
) -> Result<ExitCode, PluginError> {
    let target = match fault {
        FaultCommand::Delete { pod } | FaultCommand::Kill { pod } | FaultCommand::Partition { pod } => {
            pod.as_deref()
        }
        FaultCommand::LoseDisk { node } => Some(node.as_str()),
        FaultCommand::Zone { .. } | FaultCommand::Heal => None,
    };
    let cluster = kubectl.resolve_cluster(name, target)?;
    if let Some(unknown) = target.filter(|target| !is_pod_of_cluster(cluster_name(&cluster), target)) {
        return Err(PluginError::PodNotInCluster {
            unknown: unknown.to_owned(),
            cluster: cluster_name(&cluster).to_owned(),
        });
    }
    let victim = || target.map_or_else(|| find_writer(&cluster), |target| Ok(target.to_owned()));
    match fault {
        FaultCommand::Delete { .. } => delete_pods(kubectl, &[victim()?], false)?,
        FaultCommand::Kill { .. } => delete_pods(kubectl, &[victim()?], true)?,
        FaultCommand::Zone { zone } => {
            let victims = pods_in_zone(&cluster, zone);
            if victims.is_empty() {
                return Err(PluginError::EmptyZone {
                    cluster: cluster_name(&cluster).to_owned(),
                    zone: zone.clone(),
                });
            }
            delete_pods(kubectl, &victims, true)?;
        }
        FaultCommand::Partition { .. } => partition_pod(kubectl, &cluster, &victim()?)?,
        FaultCommand::Heal => {
            let label = format!("{LABEL_PARTITION}=true,{LABEL_INSTANCE}={}", cluster_name(&cluster));
            let output = kubectl.run(&["delete", "networkpolicies", "-l", &label])?;
            print_line(output.trim());
        }
        FaultCommand::LoseDisk { node } => {
            if !node.contains("-storage-") {
                return Err(PluginError::NoDisk { node: node.clone() });
            }
            kubectl.run(&["delete", "pvc", &format!("data-{node}"), "--wait=false"])?;
            delete_pods(kubectl, std::slice::from_ref(node), true)?;
            print_line(
                "The storage node's volume was deleted too. Run `kubectl aurora status` to see when the node is healthy again.",
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn delete_pods(kubectl: &Kubectl, pods: &[String], force: bool) -> Result<(), PluginError> {
    let flags: &[&str] = if force { &["--grace-period=0", "--force"] } else { &[] };
    let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
    kubectl.run(&[&["delete", "pod", "--wait=false"][..], flags, &pods].concat())?;
    let verb = if force { "killed" } else { "deleted" };
    print_line(&format!("{verb} {}; Kubernetes will recreate the missing pods", pods.join(", ")));
    Ok(())
}

fn pods_in_zone(cluster: &AuroraCluster, zone: &str) -> Vec<String> {
    let status = cluster.status.clone().unwrap_or_default();
    let instances = status.instances.into_iter().map(|one| (one.name, one.zone));
    let storage = status.storage.nodes.into_iter().map(|one| (one.name, one.zone));
    let existing = instances.chain(storage).filter(|(_, at)| at.as_deref() == Some(zone));
    existing.map(|(name, _)| name).collect()
}

fn partition_pod(kubectl: &Kubectl, cluster: &AuroraCluster, pod: &str) -> Result<(), PluginError> {
    let policy = format!("aurora-cut-{pod}");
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
    let mut apply = kubectl.command(&["apply", "-f", "-"]);
    let mut apply =
        apply.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().map_err(spawn_error("kubectl"))?;
    let written = apply.stdin.take().map(|mut input| input.write_all(body.to_string().as_bytes()));
    let applied = apply.wait().map_err(spawn_error("kubectl"))?;
    if !applied.success() || !matches!(written, Some(Ok(()))) {
        return Err(PluginError::CreateNetworkPolicy);
    }
    let started_at = Instant::now();
    while started_at.elapsed() < PARTITION_TIMEOUT {
        if !is_reachable(&kubectl.resolve_cluster(Some(cluster_name(cluster)), None)?, pod) {
            print_line(&format!(
                "{pod} is partitioned from the network; run `kubectl aurora break heal` to heal the partition"
            ));
            return Ok(());
        }
        sleep(Duration::from_millis(500));
    }
    kubectl.run(&["delete", "networkpolicy", &policy])?;
    Err(PluginError::PartitionNotEnforced { pod: pod.to_owned() })
}

fn is_reachable(cluster: &AuroraCluster, pod: &str) -> bool {
    let status = cluster.status.clone().unwrap_or_default();
    let instance = status.instances.iter().any(|one| one.name == pod && one.state != "unreachable");
    instance || status.storage.nodes.iter().any(|one| one.name == pod && one.voting)
}
