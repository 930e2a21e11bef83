//! Builds the console's view of a cluster from this operator replica's caches.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use console::cluster_view::{ClusterView, EndpointView, NodeState, NodeView};
use crds::cluster::{AuroraCluster, ClusterMode};
use crds::names::{ClusterDomain, ClusterName, Component, LABEL_COMPONENT};
use crds::realism::RealismSpec;
use node_api::{FaultKind, HTTP_PORT, MYSQL_PORT, NodeStatus, Role};

use super::ConsoleAccess;
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, ObservedChild, ObservedPod};
use crate::cluster_health::summarize_health;
use crate::context::Context;
use crate::controller::build::ANNOTATION_WRITER;
use crate::node_status::ObservedNode;

/// Builds the console's view of one cluster.
pub(super) struct ClusterViewBuilder {
    at: ClusterRef,
    /// The latest version of the cluster's resource.
    pub(super) resource: AuroraCluster,
    access: ConsoleAccess,
    /// The names of all storage nodes observed so far. A cluster's number of storage nodes is fixed, so a
    /// node whose pod has disappeared is shown as dead.
    storage: BTreeSet<String>,
}

impl ClusterViewBuilder {
    pub(super) fn new(at: ClusterRef, resource: AuroraCluster, access: ConsoleAccess) -> ClusterViewBuilder {
        ClusterViewBuilder { at, resource, access, storage: BTreeSet::new() }
    }

    pub(super) fn current_view(&mut self, context: &Context) -> ClusterView {
        let pods = context.pods.for_cluster(&self.at).into_values();
        let pods = pods.map(|pod| (pod.name.clone(), (context.nodes.get(&pod.uid), pod))).collect();
        self.build_view(&context.children.for_cluster(&self.at), &pods, &context.settings.cluster_domain)
    }

    fn build_view(
        &mut self,
        children: &BTreeMap<ChildRef, ObservedChild>,
        pods: &BTreeMap<String, (ObservedNode, ObservedPod)>,
        domain: &ClusterDomain,
    ) -> ClusterView {
        let (at, spec) = (&self.at, &self.resource.spec);
        let storage = |pod: &ObservedPod| {
            pod.labels.get(LABEL_COMPONENT).is_some_and(|component| component == Component::Storage.label())
        };
        self.storage.extend(pods.values().filter(|(_, pod)| storage(pod)).map(|(_, pod)| pod.name.clone()));
        let services =
            children.keys().filter(|child| child.kind == ChildKind::Service).map(|child| &child.name);
        let cluster = ClusterName::new(&at.name);
        let ordinal = |name: &String| cluster.as_ref()?.ordinal_of(name);
        let mut instances: Vec<&String> = services.filter(|name| ordinal(name).is_some()).collect();
        instances.sort_by_key(|name| ordinal(name));
        let member = |name: &String, instance| node_view(name, instance, pods.get(name));
        let members: Vec<NodeView> = instances
            .iter()
            .map(|name| member(name, true))
            .chain(self.storage.iter().map(|name| member(name, false)))
            .collect();

        let endpoint = |name: &str, service: &str, targets| EndpointView {
            name: name.to_owned(),
            host: domain.host(service, &at.namespace),
            port: MYSQL_PORT,
            targets,
        };
        let mut endpoints = Vec::new();
        if let (ClusterMode::SingleMaster, Some(cluster)) = (spec.mode, &cluster) {
            let writer = published_writer(children, cluster);
            let readers =
                members.iter().filter(|one| is_ready_as(one, Role::Reader)).map(|one| one.name.clone());
            let mut readers: Vec<String> = readers.filter(|name| Some(name) != writer.as_ref()).collect();
            if readers.is_empty() {
                readers.extend(writer.clone());
            }
            endpoints.push(endpoint("cluster", &cluster.cluster_endpoint(), writer.into_iter().collect()));
            endpoints.push(endpoint("reader", &cluster.reader_endpoint(), readers));
        }
        endpoints.extend(instances.iter().map(|name| endpoint(name, name, vec![(*name).clone()])));
        let mut actions = Vec::new();
        if self.access != ConsoleAccess::ReadOnly {
            actions.extend((self.access == ConsoleAccess::ThroughPlugin).then_some("break"));
            actions.extend(["recover", "kill", "stop"]);
            actions.extend((spec.mode == ClusterMode::SingleMaster).then_some("fail_over"));
            actions.push("realism");
        }
        let writer = endpoints.iter().find(|one| one.name == "cluster").and_then(|one| one.targets.first());
        let writer = unpublished_writer(&members).or_else(|| writer.cloned());
        let parameters =
            spec.parameters.iter().map(|(name, value)| (name.clone(), value.to_string())).collect();
        let describe = |realism| RealismSpec::describe_with_parameters(Some(realism), &parameters);
        ClusterView {
            name: at.name.clone(),
            title: format!("{}/{}", at.namespace, at.name),
            mode: spec.mode,
            health: summarize_health(&self.resource),
            realism: spec.realism.as_ref().map(describe),
            writer,
            endpoints,
            nodes: members,
            partitions: vec![],
            actions,
        }
        .with_derived_fields()
    }
}

/// Returns the instance that the cluster endpoint points to.
fn published_writer(children: &BTreeMap<ChildRef, ObservedChild>, cluster: &ClusterName) -> Option<String> {
    let slice = ChildRef { kind: ChildKind::EndpointSlice, name: cluster.cluster_endpoint() };
    let writer = children.get(&slice)?.annotations.get(ANNOTATION_WRITER)?;
    writer.split(' ').next().map(str::to_owned)
}

/// Returns the new writer if the cluster endpoint does not point to it yet because `spec.realism` simulates a
/// delay.
fn unpublished_writer(members: &[NodeView]) -> Option<String> {
    let writers = members.iter().filter(|node_view| is_ready_as(node_view, Role::Writer));
    let waits = writers.filter_map(|node_view| match &node_view.status {
        Some(NodeStatus::Instance(status)) if status.endpoint_waits => Some((status.epoch, &node_view.name)),
        _ => None,
    });
    waits.max().map(|(_, name)| name.clone())
}

fn is_ready_as(node_view: &NodeView, role: Role) -> bool {
    node_view.state == NodeState::Ready
        && matches!(&node_view.status, Some(NodeStatus::Instance(status)) if status.role == role)
}

fn node_view(name: &str, instance: bool, pod: Option<&(ObservedNode, ObservedPod)>) -> NodeView {
    let status = pod.and_then(|(node, _)| node.status.clone());
    let (ready, zone) = match &status {
        Some(NodeStatus::Instance(status)) => (status.ready, status.zone.clone()),
        Some(NodeStatus::Storage(status)) => (status.ready, status.zone.clone()),
        Some(NodeStatus::Archive(_)) | None => (false, None),
    };
    let fault = pod.and_then(|(node, _)| node.fault);
    let has_fault = |kind| fault.is_some_and(|fault| fault.kind == kind);
    let state = match pod {
        None => NodeState::Dead,
        Some(_) if has_fault(FaultKind::KeepDown) => NodeState::Dead,
        Some(_) if has_fault(FaultKind::Freeze) => NodeState::Paused,
        Some((_, pod)) if !pod.alive => NodeState::Dead,
        Some((node, _)) if node.reachable && ready => NodeState::Ready,
        Some((_, pod)) if pod.deleting => NodeState::Stopped,
        // The node has not reported a status yet.
        Some((node, _)) if node.status.is_none() => NodeState::Starting,
        Some(_) => NodeState::Unready,
    };
    let pod = pod.map(|(_, pod)| pod);
    let address = pod.and_then(|pod| pod.address).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    NodeView {
        name: name.to_owned(),
        zone: pod.and_then(|pod| pod.zone.clone()).or(zone).unwrap_or_else(|| "no zone".to_owned()),
        state,
        status: status.filter(|_| matches!(state, NodeState::Ready | NodeState::Unready)),
        fault,
        is_partitioned: false,
        actions: Vec::new(),
        instance,
        http: SocketAddr::new(address, HTTP_PORT),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::plan::tests::observed_cluster;

    fn view_for_roles(roles: &str, mode: ClusterMode, published_writer: &str) -> ClusterView {
        let observed = observed_cluster(roles);
        let child = |kind, name: &str| ChildRef { kind, name: name.to_owned() };
        let mut children: BTreeMap<_, _> = observed
            .instances
            .iter()
            .map(|one| (child(ChildKind::Service, &one.name), ObservedChild::default()))
            .collect();
        let writer = (ANNOTATION_WRITER.to_owned(), published_writer.to_owned());
        let slice = ObservedChild { annotations: [writer].into(), ..ObservedChild::default() };
        children.insert(child(ChildKind::EndpointSlice, "shop-cluster"), slice);
        let pods =
            observed.instances.into_iter().filter_map(|one| Some((one.name, (one.node, one.pod?)))).collect();
        let at = ClusterRef { namespace: "prod".into(), name: "shop".into() };
        let mut resource = AuroraCluster::new("shop", Default::default());
        resource.spec.mode = mode;
        ClusterViewBuilder::new(at, resource, ConsoleAccess::Direct).build_view(
            &children,
            &pods,
            &"k8s.example".parse().expect("a domain"),
        )
    }

    #[test]
    fn view_shows_endpoints_as_published() {
        let cluster = view_for_roles("rWx-", ClusterMode::SingleMaster, "shop-1 10.0.0.2");
        let states: Vec<NodeState> = cluster.nodes.iter().map(|node_view| node_view.state).collect();
        assert_eq!(states, [NodeState::Ready, NodeState::Ready, NodeState::Unready, NodeState::Dead]);
        assert_eq!(
            (cluster.writer.as_deref(), cluster.cluster_endpoint_target()),
            (Some("shop-1"), Some("shop-1"))
        );
        assert_eq!(cluster.endpoints[1].targets, ["shop-0"]);
        assert_eq!(cluster.endpoints[0].host, "shop-cluster.prod.svc.k8s.example");
    }

    #[test]
    fn multi_master_view_has_only_instance_endpoints() {
        let cluster = view_for_roles("WW", ClusterMode::MultiMaster, "");
        let names: Vec<&str> = cluster.endpoints.iter().map(|endpoint| endpoint.name.as_str()).collect();
        assert_eq!(names, ["shop-0", "shop-1"]);
        assert_eq!(cluster.actions, ["recover", "kill", "stop", "realism"]);
    }
}
