//! Custom endpoints: `spec.endpoints` names pods, and the API the instances in them. Pure.

use crds::cluster::AuroraCluster;
use crds::endpoints::EndpointSpec;
use node_aws::platform::CustomEndpoint;
use serde_json::{Map, Value, json};

use super::members::Members;

/// The endpoints of a resource, as the API has them.
pub(super) fn all(of: &AuroraCluster, members: &Members) -> Vec<CustomEndpoint> {
    let named =
        |pods: &Vec<String>| pods.iter().map(|pod| members.name(pod).unwrap_or(pod).to_owned()).collect();
    let endpoint = |(name, one): (&String, &EndpointSpec)| CustomEndpoint {
        name: name.clone(),
        only_readers: one.only_readers,
        instances: one.instances.as_ref().or(one.except.as_ref()).map(named).unwrap_or_default(),
        except: one.instances.is_none(),
    };
    of.spec.endpoints.iter().map(endpoint).collect()
}

/// What is to change about the resource so that it has this endpoint, or none of that name.
pub(super) fn patch(name: &str, wanted: Option<&CustomEndpoint>, members: &Members) -> Value {
    let one = wanted.map(|wanted| {
        let pods = wanted.instances.iter().map(|one| members.pod(one).unwrap_or_else(|_| one.clone()));
        let pods = json!(pods.collect::<Vec<_>>());
        let (instances, except) = if wanted.except { (Value::Null, pods) } else { (pods, Value::Null) };
        json!({ "instances": instances, "except": except, "onlyReaders": wanted.only_readers })
    });
    json!({ "spec": { "endpoints": { name: one } } })
}

/// The endpoints that change because instances get other pods, or go.
pub(super) fn moved(of: &AuroraCluster, before: &Members, after: &Members) -> Map<String, Value> {
    let now = |pods: &Vec<String>| -> Vec<String> {
        let pod = |pod: &String| match before.name(pod) {
            Some(name) => after.pod(name).ok(),
            None => Some(pod.clone()),
        };
        pods.iter().filter_map(pod).collect()
    };
    let mut all = Map::new();
    for (name, EndpointSpec { instances, except, .. }) in &of.spec.endpoints {
        for (field, pods) in [("instances", instances), ("except", except)] {
            if let Some(pods) = pods.as_ref().filter(|pods| now(pods) != **pods) {
                all.insert(name.clone(), json!({ field: now(pods) }));
            }
        }
    }
    all
}
