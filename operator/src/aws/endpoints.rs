//! Translates custom endpoints between the RDS API, which lists instance identifiers, and `spec.endpoints`,
//! which lists pods.

use crds::cluster::AuroraCluster;
use crds::endpoints::EndpointSpec;
use node_aws::platform::CustomEndpoint;
use serde_json::{Map, Value, json};

use super::instance_map::InstanceMap;

/// Returns a resource's custom endpoints as the RDS API describes them.
pub(super) fn list_custom_endpoints(
    resource: &AuroraCluster,
    instance_map: &InstanceMap,
) -> Vec<CustomEndpoint> {
    let named = |pods: &Vec<String>| {
        pods.iter().map(|pod| instance_map.instance_in_pod(pod).unwrap_or(pod).to_owned()).collect()
    };
    let endpoint = |(name, one): (&String, &EndpointSpec)| CustomEndpoint {
        name: name.clone(),
        only_readers: one.only_readers,
        instances: one.instances.as_ref().or(one.except.as_ref()).map(named).unwrap_or_default(),
        except: one.instances.is_none(),
    };
    resource.spec.endpoints.iter().map(endpoint).collect()
}

/// Returns a merge patch that sets the named endpoint, or removes it if `desired` is `None`.
pub(super) fn endpoint_patch(
    name: &str,
    desired: Option<&CustomEndpoint>,
    instance_map: &InstanceMap,
) -> Value {
    let one = desired.map(|desired| {
        let pods = desired
            .instances
            .iter()
            .map(|one| instance_map.pod_of_instance(one).unwrap_or_else(|_| one.clone()));
        let pods = json!(pods.collect::<Vec<_>>());
        let (instances, except) = if desired.except { (Value::Null, pods) } else { (pods, Value::Null) };
        json!({ "instances": instances, "except": except, "onlyReaders": desired.only_readers })
    });
    json!({ "spec": { "endpoints": { name: one } } })
}

/// Returns patches for the endpoints whose instances move to other pods or are removed.
pub(super) fn remap_endpoints(
    resource: &AuroraCluster,
    before: &InstanceMap,
    after: &InstanceMap,
) -> Map<String, Value> {
    let remap = |pods: &Vec<String>| -> Vec<String> {
        let pod = |pod: &String| match before.instance_in_pod(pod) {
            Some(name) => after.pod_of_instance(name).ok(),
            None => Some(pod.clone()),
        };
        pods.iter().filter_map(pod).collect()
    };
    let mut patches = Map::new();
    for (name, EndpointSpec { instances, except, .. }) in &resource.spec.endpoints {
        for (field, pods) in [("instances", instances), ("except", except)] {
            if let Some(pods) = pods.as_ref().filter(|pods| remap(pods) != **pods) {
                patches.insert(name.clone(), json!({ field: remap(pods) }));
            }
        }
    }
    patches
}
