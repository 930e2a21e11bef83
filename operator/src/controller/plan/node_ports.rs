//! Moves a fixed node port from one endpoint to another. Kubernetes rejects a port that another Service still has, so
//! two endpoints could otherwise never swap their ports.

use crds::validate::ValidatedCluster;
use serde_json::json;

use super::ReconcileStep;
use crate::child_cache::ChildKind;
use crate::controller::build::{ANNOTATION_NODE_PORT, DesiredObject};
use crate::controller::observe::ObservedCluster;

/// Plans the steps that free the ports which the spec gives to other endpoints. They precede the `objects`.
pub(super) fn release_steps(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    objects: &[DesiredObject],
) -> Vec<ReconcileStep> {
    let services = observed.children.iter().filter(|(child, _)| child.kind == ChildKind::Service);
    let holders = services.filter(|(child, service)| {
        let held = service.annotations.get(ANNOTATION_NODE_PORT).and_then(|port| port.parse().ok());
        let mut ports = desired.service.node_ports.iter();
        observed.owns(child) && ports.any(|(name, port)| Some(*port) == held && *name != child.name)
    });
    let release = holders.map(|(child, _)| match objects.iter().find(|object| object.child == *child) {
        Some(object) => ReconcileStep::Apply(without_node_port(object.clone())),
        None => ReconcileStep::Delete(child.clone()),
    });
    release.collect()
}

/// A Service keeps its node port until it gets another one or the type `ClusterIP`.
fn without_node_port(mut service: DesiredObject) -> DesiredObject {
    service.body["spec"]["type"] = json!("ClusterIP");
    if let Some(port) = service.body["spec"]["ports"][0].as_object_mut() {
        port.remove("nodePort");
    }
    if let Some(annotations) = service.body["metadata"]["annotations"].as_object_mut() {
        annotations.remove(ANNOTATION_NODE_PORT);
    }
    service
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;
    use crate::child_cache::{ChildRef, ObservedChild};
    use crate::controller::build::desired_objects;
    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::plan::plan;
    use crate::controller::plan::tests::observed_cluster;

    #[test]
    fn port_is_released_before_another_endpoint_gets_it() {
        let ports = json!({ "shop-cluster": 30001, "shop-0": 30002, "shop-1": 30003 });
        let desired = shop(|spec| {
            spec.service = from_value(json!({ "type": "NodePort", "nodePorts": ports })).unwrap()
        });
        let mut observed = observed_cluster("---");
        for (name, port) in [("shop-0", "30001"), ("shop-1", "30003"), ("shop-7", "30002")] {
            let annotations = [(ANNOTATION_NODE_PORT.to_owned(), port.to_owned())].into();
            let service = ObservedChild { annotations, owner: Some(owner().uid), ..ObservedChild::default() };
            observed.children.insert(ChildRef { kind: ChildKind::Service, name: name.to_owned() }, service);
        }
        let objects = desired_objects(&desired, &owner(), &settings(), &Default::default());
        let steps = plan(&desired, &observed, objects).steps.into_iter().filter_map(|step| match step {
            ReconcileStep::Apply(DesiredObject { child, body }) => {
                let (kind, port) = (body["spec"]["type"].as_str()?, &body["spec"]["ports"][0]["nodePort"]);
                (kind == "ClusterIP" || !port.is_null()).then(|| format!("{} {kind} {port}", child.name))
            }
            ReconcileStep::Delete(child) => Some(format!("delete {}", child.name)),
            _ => None,
        });
        let expected = [
            "shop-0 ClusterIP null",
            "delete shop-7",
            "shop-cluster NodePort 30001",
            "shop-0 NodePort 30002",
            "shop-1 NodePort 30003",
        ];
        assert_eq!(steps.take(5).collect::<Vec<_>>(), expected);
    }
}
