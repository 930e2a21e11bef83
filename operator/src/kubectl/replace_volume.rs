//! The `replace` command: gives a storage node a new volume after its host or disk was lost. The command
//! first checks that the other storage nodes have all of the lost node's data.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use crds::status::StorageNodeSummary;
use node_api::{NodeStatus, StorageStatus, WriterSlotPosition};

use super::client::{Kubectl, print_line};
use super::cluster::{cluster_name, require_not_hibernated, resolve_with_pod};
use super::error::PluginError;

/// How long to wait for the other storage nodes to catch up with the most advanced one.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for Kubernetes to provision a new volume and schedule the pod.
const RESCHEDULE_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn replace_storage_node(
    kubectl: &Kubectl,
    name: Option<&str>,
    node: &str,
) -> Result<ExitCode, PluginError> {
    let (cluster, _) = resolve_with_pod(kubectl, name, Some(&node.to_owned()))?;
    require_not_hibernated(&cluster)?;
    let votes = check_quorum_without_node(&cluster, node)?;
    wait_for_peers_to_catch_up(kubectl, &cluster, node)?;
    let claim = format!("data-{node}");
    let old = object_uid(kubectl, "pvc", &claim)?;
    kubectl.run(&["delete", "pvc", &claim, "--wait=false", "--ignore-not-found"])?;
    // Force the deletion of an unhealthy pod, because the kubelet of a lost host never confirms termination.
    let flags: &[&str] = if votes { &[] } else { &["--grace-period=0", "--force"] };
    kubectl.run(&[&["delete", "pod", node, "--wait=false", "--ignore-not-found"][..], flags].concat())?;
    print_line(&format!(
        "Deleted the volume of {node}; waiting for a new one. The replacement continues if you interrupt this command."
    ));
    wait_for_replacement(kubectl, cluster_name(&cluster), node, old.as_deref())
}

/// Checks that the other storage nodes form a quorum. Returns whether `node` itself is voting.
fn check_quorum_without_node(cluster: &AuroraCluster, node: &str) -> Result<bool, PluginError> {
    let status = cluster.status.clone().unwrap_or_default();
    let nodes = &status.storage.nodes;
    let Some(this) = nodes.iter().find(|one| one.name == node) else {
        return Err(PluginError::NoStorageNode {
            node: node.to_owned(),
            cluster: cluster_name(cluster).to_owned(),
        });
    };
    let names = |chosen: &[&StorageNodeSummary]| {
        chosen.iter().map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let others = nodes.iter().filter(|one| one.name != node);
    let (voting, unhealthy): (Vec<_>, Vec<_>) = others.partition(|one| one.voting);
    let needed = nodes.len() / 2 + 1;
    if voting.len() < needed {
        let (node, healthy, unhealthy) = (node.to_owned(), voting.len(), names(&unhealthy));
        return Err(PluginError::NoQuorum { node, healthy, needed, unhealthy });
    }
    if this.voting && !unhealthy.is_empty() {
        return Err(PluginError::HealthyNode { node: node.to_owned(), unhealthy: names(&unhealthy) });
    }
    Ok(this.voting)
}

/// Waits until every other voting storage node has caught up with the newest transactions that any voting
/// node has now.
fn wait_for_peers_to_catch_up(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
    node: &str,
) -> Result<(), PluginError> {
    let nodes = cluster.status.clone().unwrap_or_default().storage.nodes;
    let fetch_status = |name: &str| match kubectl.node_status(cluster, name)? {
        NodeStatus::Storage(status) => Ok(status),
        NodeStatus::Instance(_) | NodeStatus::Archive(_) => {
            Err(PluginError::NoStorageStatus { name: name.to_owned() })
        }
    };
    let voting = || nodes.iter().filter(|one| one.voting);
    let mut newest = Vec::new();
    for one in voting() {
        merge_positions(&mut newest, &fetch_status(&one.name)?);
    }
    let started_at = Instant::now();
    for other in voting().filter(|one| one.name != node) {
        while !has_caught_up(&fetch_status(&other.name)?, &newest) {
            if started_at.elapsed() > CATCH_UP_TIMEOUT {
                return Err(PluginError::CatchUpTimeout { node: other.name.clone() });
            }
            kubectl.wait_before_next_poll(&format!("the catch-up of {}", other.name))?;
        }
    }
    Ok(())
}

fn position_key(at: &WriterSlotPosition) -> (u64, u64) {
    (at.epoch, at.seq)
}

/// Merges the log positions that `node` reports into `newest`, keeping the higher position for each writer
/// slot.
fn merge_positions(newest: &mut Vec<WriterSlotPosition>, node: &StorageStatus) {
    for at in node.ordered.iter().flatten() {
        match newest.iter_mut().find(|known| known.seat == at.seat) {
            Some(known) if position_key(known) < position_key(at) => *known = at.clone(),
            Some(_) => {}
            None => newest.push(at.clone()),
        }
    }
}

/// Returns whether a storage node is voting and has reached the log positions in `newest`.
fn has_caught_up(node: &StorageStatus, newest: &[WriterSlotPosition]) -> bool {
    let positions = node.ordered.as_deref().unwrap_or_default();
    node.voting
        && newest.iter().all(|at| {
            positions.iter().any(|one| one.seat == at.seat && position_key(one) >= position_key(at))
        })
}

fn object_uid(kubectl: &Kubectl, kind: &str, name: &str) -> Result<Option<String>, PluginError> {
    let uid = kubectl.run(&["get", kind, name, "--ignore-not-found", "-o", "jsonpath={.metadata.uid}"])?;
    Ok(Some(uid).filter(|uid| !uid.is_empty()))
}

/// Prints the progress until the node is voting again on a new volume.
fn wait_for_replacement(
    kubectl: &Kubectl,
    cluster: &str,
    node: &str,
    old: Option<&str>,
) -> Result<ExitCode, PluginError> {
    let (started_at, mut moved) = (Instant::now(), false);
    loop {
        if !moved {
            let claim = object_uid(kubectl, "pvc", &format!("data-{node}"))?;
            let running =
                ["get", "pod", node, "--ignore-not-found", "-o", "jsonpath={.status.phase} {.spec.nodeName}"];
            let pod = kubectl.run(&running)?;
            if let (Some(node_name), true) =
                (pod.strip_prefix("Running "), claim.is_some() && claim.as_deref() != old)
            {
                print_line(&format!(
                    "  the pod is running on {node_name} with a new volume, and is copying data from its peers"
                ));
                moved = true;
            } else if started_at.elapsed() > RESCHEDULE_TIMEOUT {
                return Err(PluginError::ReplacementTimeout { node: node.to_owned() });
            }
        } else if let Some(one) = find_voting_node(&kubectl.get_cluster(cluster)?, node) {
            print_line(&format!("{} is healthy again after {} s", one.name, started_at.elapsed().as_secs()));
            return Ok(ExitCode::SUCCESS);
        }
        kubectl.wait_before_next_poll(&format!("the replacement of {node}"))?;
    }
}

fn find_voting_node(cluster: &AuroraCluster, node: &str) -> Option<StorageNodeSummary> {
    let nodes = cluster.status.clone().unwrap_or_default().storage.nodes;
    nodes.into_iter().find(|one| one.name == node && one.voting)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crds::status::{AuroraClusterStatus, StorageSummary};

    fn cluster(votes: &str) -> AuroraCluster {
        let mut cluster = AuroraCluster::new("shop", Default::default());
        let nodes = votes.chars().enumerate().map(|(id, vote)| StorageNodeSummary {
            name: format!("shop-storage-{id}"),
            voting: vote == '+',
            zone: None,
        });
        let storage = StorageSummary { nodes: nodes.collect(), ..StorageSummary::default() };
        cluster.status = Some(AuroraClusterStatus { storage, ..AuroraClusterStatus::default() });
        cluster
    }

    #[test]
    fn replacement_requires_quorum_of_other_nodes() {
        let output =
            |votes, node| check_quorum_without_node(&cluster(votes), node).map_err(|error| error.to_string());
        assert_eq!(output("+++-++", "shop-storage-3"), Ok(false));
        assert_eq!(output("++++++", "shop-storage-3"), Ok(true));
        assert_eq!(output("+-+-++", "shop-storage-3"), Ok(false));
        assert!(
            output("--+-++", "shop-storage-3")
                .is_err_and(|cause| cause.contains("shop-storage-0, shop-storage-1"))
        );
        assert!(
            output("+++-++", "shop-storage-2").is_err_and(|cause| cause.contains("named the right node"))
        );
        assert!(output("++-", "shop-3").is_err_and(|cause| cause.contains("not a storage node")));
    }

    #[test]
    fn peers_must_reach_newest_known_position() {
        let node = |seqs: &[u64]| {
            let at = |(writer_slot, seq): (u16, &u64)| WriterSlotPosition {
                seat: writer_slot,
                epoch: 1,
                seq: *seq,
            };
            let ordered = Some((0..).zip(seqs).map(at).collect());
            StorageStatus { voting: true, ordered, ..StorageStatus::default() }
        };
        let mut newest = Vec::new();
        merge_positions(&mut newest, &node(&[5, 2]));
        merge_positions(&mut newest, &node(&[4, 3]));
        assert!(has_caught_up(&node(&[5, 3]), &newest));
        assert!(!has_caught_up(&node(&[5, 2]), &newest) && !has_caught_up(&node(&[9]), &newest));
    }
}
