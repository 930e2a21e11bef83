//! What blue/green deployments have made of a cluster, according to its annotations.

use crds::cluster::AuroraCluster;
use crds::names::{ANNOTATION_ENDPOINT_NAME, ANNOTATION_GREEN_OF, ANNOTATION_REPLACED_BY, ClusterName};
use kube::ResourceExt;

/// Annotation of a Service or EndpointSlice that a cluster has inherited. Its value, such as `cluster-ro`, follows the
/// cluster's name in the name of the endpoint that it mirrors. A cluster's resource and its objects are watched
/// separately, so the object itself must show that it is not obsolete.
pub(crate) const ANNOTATION_MIRRORS: &str = "borealis.dev/mirrors";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BlueGreenRole {
    /// Whether the cluster is the green side of a deployment that has not completed.
    pub(crate) is_standby: bool,
    /// The name from which the Services that the cluster has taken over derive theirs.
    pub(crate) inherited_name: Option<ClusterName>,
    /// The cluster that has taken over this one's public endpoints.
    pub(crate) replaced_by: Option<String>,
}

impl BlueGreenRole {
    pub(crate) fn of(cluster: &AuroraCluster) -> BlueGreenRole {
        let annotation = |key| cluster.annotations().get(key);
        let inherited = annotation(ANNOTATION_ENDPOINT_NAME).filter(|name| **name != cluster.name_any());
        BlueGreenRole {
            is_standby: annotation(ANNOTATION_GREEN_OF).is_some(),
            inherited_name: inherited.and_then(|name| ClusterName::new(name)),
            replaced_by: annotation(ANNOTATION_REPLACED_BY).cloned(),
        }
    }

    /// Returns the name of the endpoints that applications use, which every switchover passes on.
    pub(crate) fn endpoint_name_of(cluster: &AuroraCluster) -> String {
        BlueGreenRole::of(cluster).inherited_name.map_or_else(|| cluster.name_any(), |name| name.to_string())
    }

    /// Returns the inherited name, unless the cluster has passed it on.
    pub(crate) fn current_inherited_name(&self) -> Option<&ClusterName> {
        self.inherited_name.as_ref().filter(|_| self.replaced_by.is_none())
    }

    /// Returns whether the Services that are named after the cluster belong to its successor.
    pub(crate) fn has_lost_own_endpoints(&self) -> bool {
        self.replaced_by.is_some() && self.inherited_name.is_none()
    }

    /// Returns whether the operator must not change the cluster's data.
    pub(crate) fn suspends_setup(&self) -> bool {
        self.is_standby || self.replaced_by.is_some()
    }
}
