//! Finds the cluster that a command refers to, and checks whether the cluster can carry out the command.

use console::ConsoleLogin;
use crds::auto_pause::AutoPauseStage;
use crds::cluster::AuroraCluster;
use crds::conditions::ConditionType;
use crds::names::{ANNOTATION_PAUSED, ANNOTATION_RESUME, ClusterName};
use crds::status::Condition;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::client::{Kubectl, print_error};
use super::error::PluginError;
use crate::setup::connection::Credentials;

/// Returns the cluster named `selected`, or else the only cluster in the namespace.
pub(super) fn resolve_cluster(
    kubectl: &Kubectl,
    selected: Option<&str>,
) -> Result<AuroraCluster, PluginError> {
    Ok(resolve_with_arguments(kubectl, selected, &[])?.0)
}

/// Returns the cluster for a command whose first argument may be the cluster's name, and the arguments without
/// that name.
pub(super) fn resolve_with_arguments<'a>(
    kubectl: &Kubectl,
    selected: Option<&str>,
    arguments: &'a [String],
) -> Result<(AuroraCluster, &'a [String]), PluginError> {
    let clusters = match selected {
        Some(name) => vec![kubectl.get_cluster(name)?],
        None => kubectl.list_clusters()?,
    };
    select_cluster(clusters, arguments)
}

/// Returns the cluster and the pod for a command with one optional argument, which names either of the two.
pub(super) fn resolve_with_pod<'a>(
    kubectl: &Kubectl,
    selected: Option<&str>,
    argument: Option<&'a String>,
) -> Result<(AuroraCluster, Option<&'a str>), PluginError> {
    let arguments = argument.map(std::slice::from_ref).unwrap_or_default();
    let (cluster, rest) = resolve_with_arguments(kubectl, selected, arguments)?;
    Ok((cluster, rest.first().map(String::as_str)))
}

/// Selects the cluster that has a pod named like the first argument, or else the cluster with that name, or else
/// the only cluster.
fn select_cluster(
    mut clusters: Vec<AuroraCluster>,
    arguments: &[String],
) -> Result<(AuroraCluster, &[String]), PluginError> {
    if let Some((first, rest)) = arguments.split_first() {
        if let Some(index) = clusters.iter().position(|one| pod_names(one).contains(first)) {
            return Ok((clusters.swap_remove(index), arguments));
        }
        if let Some(index) = clusters.iter().position(|one| cluster_name(one) == first) {
            return Ok((clusters.swap_remove(index), rest));
        }
    }
    match clusters.len() {
        0 => Err(PluginError::NoCluster),
        1 => Ok((clusters.remove(0), arguments)),
        _ => Err(PluginError::AmbiguousCluster(
            clusters.iter().map(cluster_name).collect::<Vec<_>>().join(", "),
        )),
    }
}

pub(super) fn cluster_name(cluster: &AuroraCluster) -> &str {
    cluster.metadata.name.as_deref().unwrap_or_default()
}

/// Returns the names of the cluster's instances, including instances that a scale-down is still removing.
pub(super) fn instance_names(cluster: &AuroraCluster) -> Vec<String> {
    let Some(name) = ClusterName::new(cluster_name(cluster)) else { return vec![] };
    let count = u16::try_from(cluster.spec.instances).unwrap_or_default();
    let mut names: Vec<String> = (0..count).map(|ordinal| name.instance(ordinal)).collect();
    for instance in cluster.status.iter().flat_map(|status| &status.instances) {
        if !names.contains(&instance.name) {
            names.push(instance.name.clone());
        }
    }
    names
}

pub(super) fn storage_node_names(cluster: &AuroraCluster) -> Vec<String> {
    let Some(name) = ClusterName::new(cluster_name(cluster)) else { return vec![] };
    (0..u8::try_from(cluster.spec.storage.nodes).unwrap_or_default())
        .map(|id| name.storage_node(id))
        .collect()
}

/// Returns the names of the cluster's instances and storage nodes.
pub(super) fn pod_names(cluster: &AuroraCluster) -> Vec<String> {
    [instance_names(cluster), storage_node_names(cluster)].concat()
}

/// Returns the name of the node's container in one of the cluster's pods.
pub(super) fn container_name(cluster: &AuroraCluster, pod: &str) -> &'static str {
    if storage_node_names(cluster).iter().any(|node| node == pod) { "storage" } else { "instance" }
}

/// Returns each instance and storage node whose zone is known, with that zone.
pub(super) fn pod_zones(cluster: &AuroraCluster) -> Vec<(String, String)> {
    let status = cluster.status.clone().unwrap_or_default();
    let instances = status.instances.into_iter().map(|one| (one.name, one.zone));
    let storage = status.storage.nodes.into_iter().map(|one| (one.name, one.zone));
    instances.chain(storage).filter_map(|(name, zone)| Some((name, zone?))).collect()
}

/// Returns whether the cluster's status lists a fault of this pod.
pub(super) fn has_fault(cluster: &AuroraCluster, pod: &str) -> bool {
    cluster.status.iter().flat_map(|status| &status.faults).any(|fault| fault.node == pod)
}

/// Returns the name of a ready instance that accepts writes.
pub(super) fn find_writer(cluster: &AuroraCluster) -> Result<String, PluginError> {
    let mut instances = cluster.status.iter().flat_map(|status| &status.instances);
    let writer = instances.find(|one| one.role == "writer" && one.ready).map(|one| one.name.clone());
    writer.ok_or_else(|| PluginError::NoWriter { cluster: cluster_name(cluster).to_owned() })
}

pub(super) fn find_condition(cluster: &AuroraCluster, kind: ConditionType) -> Option<&Condition> {
    cluster.status.as_ref()?.conditions.iter().find(|one| one.condition_type == kind.to_string())
}

pub(super) fn is_condition_true(cluster: &AuroraCluster, kind: ConditionType) -> bool {
    find_condition(cluster, kind).is_some_and(|condition| condition.status == "True")
}

pub(super) fn require_instance(cluster: &AuroraCluster, instance: &str) -> Result<(), PluginError> {
    let names = instance_names(cluster);
    if names.iter().any(|name| name == instance) {
        return Ok(());
    }
    let (instance, cluster) = (instance.to_owned(), cluster_name(cluster).to_owned());
    Err(PluginError::NoInstance { instance, cluster, available: names.join(", ") })
}

pub(super) fn require_not_hibernated(cluster: &AuroraCluster) -> Result<(), PluginError> {
    if cluster.spec.hibernated {
        return Err(PluginError::Hibernated { cluster: cluster_name(cluster).to_owned() });
    }
    Ok(())
}

/// Resumes a cluster that auto-pause has paused, and returns its state afterwards. Fails if it is hibernated.
pub(super) fn resume_if_auto_paused(
    kubectl: &Kubectl,
    mut cluster: AuroraCluster,
) -> Result<AuroraCluster, PluginError> {
    require_not_hibernated(&cluster)?;
    let is_active = |cluster: &AuroraCluster| {
        let status = cluster.status.as_ref().and_then(|status| status.auto_pause.as_ref());
        status.is_none_or(|status| status.stage == AutoPauseStage::Active)
    };
    if !is_active(&cluster) {
        require_not_paused(&cluster)?;
        print_error(&format!("cluster {} is paused; resuming it", cluster_name(&cluster)));
        kubectl.annotate(cluster_name(&cluster), &format!("{ANNOTATION_RESUME}=true"))?;
    }
    while !is_active(&cluster) {
        kubectl.wait_before_next_poll("the resume")?;
        cluster = kubectl.get_cluster(cluster_name(&cluster))?;
    }
    Ok(cluster)
}

/// Fails if the operator would ignore a request because reconciliation is paused.
pub(super) fn require_not_paused(cluster: &AuroraCluster) -> Result<(), PluginError> {
    if cluster.annotations().get(ANNOTATION_PAUSED).is_some_and(|value| value != "false") {
        return Err(PluginError::Paused { cluster: cluster_name(cluster).to_owned() });
    }
    Ok(())
}

/// Fails unless the cluster's spec calls for a running archive pod.
pub(super) fn require_archive(cluster: &AuroraCluster) -> Result<(), PluginError> {
    if !cluster.spec.has_archive() {
        return Err(PluginError::NoArchive { name: cluster_name(cluster).to_owned() });
    }
    require_not_hibernated(cluster)
}

/// Reads the administrator's Secret, and returns a function that looks up its keys.
fn read_secret(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
) -> Result<impl Fn(&str) -> Option<String>, PluginError> {
    let name = cluster.status.as_ref().map(|status| status.credentials_secret.as_str());
    let name = name.filter(|name| !name.is_empty()).ok_or_else(|| not_reconciled(cluster))?;
    let secret: Secret = kubectl.get_json(&["get", "secret", name])?;
    Ok(move |key: &str| String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok())
}

fn not_reconciled(cluster: &AuroraCluster) -> PluginError {
    PluginError::NotReconciled { cluster: cluster_name(cluster).to_owned() }
}

/// Reads the administrator's name and password.
pub(super) fn read_login(kubectl: &Kubectl, cluster: &AuroraCluster) -> Result<ConsoleLogin, PluginError> {
    let value = read_secret(kubectl, cluster)?;
    let [user, password] = ["username", "password"].map(|key| value(key).unwrap_or_default());
    Ok(ConsoleLogin { user, password, database: cluster.spec.database.clone() })
}

/// Reads the administrator's name and password together with the cluster's certificates.
pub(super) fn read_credentials(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
) -> Result<Credentials, PluginError> {
    Credentials::read(read_secret(kubectl, cluster)?).ok_or_else(|| not_reconciled(cluster))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_argument_is_a_pod_or_a_cluster_or_neither() {
        let select = |names: &[&str], line: &str| {
            let clusters = names.iter().map(|name| AuroraCluster::new(name, Default::default())).collect();
            let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            match select_cluster(clusters, &arguments) {
                Ok((cluster, rest)) => format!("{}: {}", cluster_name(&cluster), rest.join(" ")),
                Err(error) => error.to_string(),
            }
        };
        let several = ["shop", "shop-2026", "orders"];
        assert_eq!(select(&several, "shop-1"), "shop: shop-1");
        assert_eq!(select(&several, "orders-storage-5"), "orders: orders-storage-5");
        assert_eq!(select(&several, "shop-2026"), "shop-2026: ");
        assert_eq!(select(&several, "orders orders-1 orders-2"), "orders: orders-1 orders-2");
        assert!(select(&several, "reader").ends_with("shop, shop-2026, orders"));
        assert_eq!(select(&["shop"], "reader"), "shop: reader");
        assert!(select(&[], "shop").starts_with("no AuroraCluster"));
    }
}
