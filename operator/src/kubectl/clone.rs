//! The `clone` command, which restores a point in time or a snapshot into a new cluster.

use std::process::ExitCode;

use crds::bootstrap::{BootstrapSpec, PointInTime, SnapshotSource};
use crds::cluster::{API_VERSION, AuroraCluster, AuroraClusterSpec, KIND};
use crds::conditions::{ConditionReason, ConditionType, Phase};
use crds::target_time::TargetTime;
use serde_json::json;

use super::backtrack::format_past_time;
use super::client::{Kubectl, print_line};
use super::cluster::{cluster_name, find_condition, is_condition_true, require_archive, resolve_cluster};
use super::error::PluginError;
use crate::child_cache::cluster_selector;

/// The clone has failed if a storage pod has restarted this often while loading the data.
const RESTARTS_MAX: u32 = 3;
/// The precision of the restorable times in a cluster's status.
const STATUS_TIME_PRECISION_MS: u64 = 1000;

/// Creates a clone with the source cluster's spec and data, and waits until it is ready.
pub(super) fn clone_cluster(
    kubectl: &Kubectl,
    selected: Option<&str>,
    name: &str,
    at: Option<TargetTime>,
    snapshot: Option<String>,
) -> Result<ExitCode, PluginError> {
    let source = resolve_cluster(kubectl, selected)?;
    let bootstrap = bootstrap_spec(&source, at, snapshot)?;
    require_unused_name(kubectl, name)?;
    let spec = clone_spec(&source, name, bootstrap);
    let manifest =
        json!({ "apiVersion": API_VERSION, "kind": KIND, "metadata": { "name": name }, "spec": spec });
    kubectl.submit("create", &manifest)?;
    wait_until_ready(kubectl, cluster_name(&source), name)?;
    print_line(&format!(
        "{name} is ready, with the event scheduler disabled by default. Connect with `kubectl aurora connect {name}`"
    ));
    Ok(ExitCode::SUCCESS)
}

/// Returns the clone's `spec.bootstrap`, or an error if the source cannot provide that data.
fn bootstrap_spec(
    source: &AuroraCluster,
    at: Option<TargetTime>,
    snapshot: Option<String>,
) -> Result<BootstrapSpec, PluginError> {
    require_archive(source)?;
    let (cluster, status) = (cluster_name(source).to_owned(), source.status.clone().unwrap_or_default());
    if let Some(name) = snapshot {
        if !status.snapshots.iter().any(|snapshot| snapshot.name == name) {
            return Err(PluginError::NoSnapshot { cluster, name });
        }
        let snapshot = Some(SnapshotSource { cluster, name, time: None });
        return Ok(BootstrapSpec { snapshot, ..BootstrapSpec::default() });
    }
    let time = at.map(format_past_time).transpose()?;
    if let (Some(at), Some(time), Some(earliest)) = (at, &time, status.earliest_restorable_time)
        && let Ok(limit) = earliest.parse::<TargetTime>()
        && at.to_unix_ms() + STATUS_TIME_PRECISION_MS < limit.to_unix_ms()
        && !status.snapshots.iter().any(|snapshot| snapshot.time == *time)
    {
        return Err(PluginError::TimeTooEarly { cluster, time: time.clone(), earliest });
    }
    Ok(BootstrapSpec { point_in_time: Some(PointInTime { cluster, time }), ..BootstrapSpec::default() })
}

/// Fails if a cluster has this name, or if a deleted cluster with this name has left its volumes.
fn require_unused_name(kubectl: &Kubectl, name: &str) -> Result<(), PluginError> {
    if kubectl.list_clusters()?.iter().any(|cluster| cluster_name(cluster) == name) {
        return Err(PluginError::ClusterExists { name: name.to_owned() });
    }
    let selector = cluster_selector(name);
    if !kubectl.run(&["get", "pvc", "-l", &selector, "-o", "name"])?.trim().is_empty() {
        return Err(PluginError::LeftoverVolumes { name: name.to_owned(), selector });
    }
    Ok(())
}

/// Returns the clone's spec: that of the source, without the fields that apply only to the source.
pub(crate) fn clone_spec(source: &AuroraCluster, name: &str, bootstrap: BootstrapSpec) -> AuroraClusterSpec {
    let mut endpoints = source.spec.endpoints.clone();
    let lists = endpoints.values_mut().flat_map(|one| one.instances.iter_mut().chain(&mut one.except));
    for instance in lists.flatten() {
        *instance = instance.replacen(cluster_name(source), name, 1);
    }
    // The annotations of a Service can claim the source's DNS name. The type is reset with them, because an
    // internal load balancer would become public without its annotations.
    let mut service = source.spec.service.clone();
    service.node_ports.clear();
    let service = Some(service).filter(|service| service.annotations.is_empty());
    AuroraClusterSpec {
        bootstrap: Some(bootstrap),
        endpoints,
        service: service.unwrap_or_default(),
        backup: None,
        replication: None,
        promotion_tiers: Default::default(),
        credentials: Default::default(),
        deletion_protection: false,
        ..source.spec.clone()
    }
}

/// Prints the clone's progress until the clone is ready or cannot become ready.
fn wait_until_ready(kubectl: &Kubectl, source: &str, name: &str) -> Result<(), PluginError> {
    let failed = |cause: String| PluginError::CloneFailed { name: name.to_owned(), cause };
    let mut last_message = String::new();
    loop {
        let clusters = kubectl.list_clusters()?;
        let find = |name: &str| clusters.iter().find(|cluster| cluster_name(cluster) == name);
        let clone = find(name).ok_or_else(|| PluginError::ClusterDeleted { name: name.to_owned() })?;
        if is_condition_true(clone, ConditionType::Ready) {
            return Ok(());
        }
        if let Some(cause) = permanent_failure(clone, source, find(source)) {
            return Err(failed(cause));
        }
        if let Some(condition) = find_condition(clone, ConditionType::Bootstrapped) {
            if condition.message != last_message {
                print_line(&format!("  {}", condition.message));
                last_message.clone_from(&condition.message);
            }
            let names_a_pod = condition.message.starts_with(&format!("{name}-storage-"));
            if names_a_pod && most_restarts(kubectl, name)? >= RESTARTS_MAX {
                return Err(failed(condition.message.clone()));
            }
        }
        kubectl.wait_before_next_poll(&format!("the creation of {name}"))?;
    }
}

/// Returns why the clone cannot become ready without the user's help.
fn permanent_failure(
    clone: &AuroraCluster,
    source_name: &str,
    source: Option<&AuroraCluster>,
) -> Option<String> {
    let is_invalid = clone.status.as_ref().is_some_and(|status| status.phase == Phase::Invalid.to_string());
    let ready = find_condition(clone, ConditionType::Ready);
    let refusal =
        ready.filter(|ready| is_invalid || ready.reason == ConditionReason::NameConflict.to_string());
    if let Some(refusal) = refusal {
        return Some(refusal.message.clone());
    }
    if is_condition_true(clone, ConditionType::Bootstrapped) {
        return None;
    }
    match source {
        None => Some(format!("the source cluster {source_name} was deleted")),
        Some(source) => require_archive(source).err().map(|error| error.to_string()),
    }
}

/// Returns the highest restart count of the init containers that load the clone's data.
fn most_restarts(kubectl: &Kubectl, name: &str) -> Result<u32, PluginError> {
    let counts = "jsonpath={.items[*].status.initContainerStatuses[*].restartCount}";
    let counts = kubectl.run(&["get", "pods", "-l", &cluster_selector(name), "-o", counts])?;
    Ok(counts.split_whitespace().filter_map(|count| count.parse().ok()).max().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use crds::validate::validate_spec;

    use super::*;

    fn source() -> AuroraCluster {
        let spec = json!({
            "instances": 2,
            "backtrackWindow": "1h",
            "deletionProtection": true,
            "promotionTiers": { "shop-1": 0 },
            "credentials": { "secretName": "mine" },
            "service": { "type": "LoadBalancer", "annotations": { "hostname": "shop.example.com" } },
            "endpoints": { "reports": { "instances": ["shop-0"] }, "web": { "except": ["shop-0"] } },
        });
        AuroraCluster::new("shop", serde_json::from_value(spec).unwrap())
    }

    #[test]
    fn clone_spec_omits_source_specific_fields() {
        let spec = clone_spec(&source(), "other", bootstrap_spec(&source(), None, None).unwrap());
        assert_eq!(spec.service, Default::default());
        assert_eq!(spec.endpoints["reports"].instances, Some(vec!["other-0".to_owned()]));
        let copied = validate_spec("other", &spec).expect("the clone's spec is valid");
        assert_eq!((copied.instances, copied.secret_name.as_str()), (2, "other-admin"));
        assert_eq!(copied.parameters["event_scheduler"], "OFF");
        assert!(!copied.deletion_protection);

        let mut unannotated = source();
        unannotated.spec.service.annotations.clear();
        let spec = clone_spec(&unannotated, "other", BootstrapSpec::default());
        assert_eq!(spec.service, unannotated.spec.service);
        unannotated.spec.service.node_ports.insert("shop-0".to_owned(), 30000);
        assert_eq!(clone_spec(&unannotated, "other", BootstrapSpec::default()).service, spec.service);
    }

    #[test]
    fn clone_needs_its_source_until_it_has_the_data() {
        let (mut clone, mut source) = (AuroraCluster::new("copy", Default::default()), source());
        assert_eq!(permanent_failure(&clone, "shop", Some(&source)), None);
        assert_eq!(permanent_failure(&clone, "shop", None).unwrap(), "the source cluster shop was deleted");
        source.spec.hibernated = true;
        assert!(permanent_failure(&clone, "shop", Some(&source)).unwrap().contains("hibernated"));
        let status = json!({ "conditions": [{ "type": "Bootstrapped", "status": "True" }] });
        clone.status = serde_json::from_value(status).unwrap();
        assert_eq!(permanent_failure(&clone, "shop", None), None);
    }
}
