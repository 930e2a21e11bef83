//! Names, labels and annotations of a cluster's Kubernetes objects.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::rules::NAME_LENGTH_MAX;
use crate::validate::is_subdomain;

/// Kubernetes' recommended label for the application name.
pub const LABEL_NAME: &str = "app.kubernetes.io/name";
/// Label with the name of the cluster that an object belongs to.
pub const LABEL_INSTANCE: &str = "app.kubernetes.io/instance";
/// Label with a pod's component, such as `instance` or `storage`.
pub const LABEL_COMPONENT: &str = "app.kubernetes.io/component";
/// Label with the tool that manages an object.
pub const LABEL_MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// Label with an instance pod's role, `writer` or `reader`. It is absent while the role is unknown.
pub const LABEL_ROLE: &str = "borealis.dev/role";
/// Key of the EndpointSlice label and Service annotation that record the epoch of the writer to which the
/// endpoint routes. The epoch increases with every failover.
pub const LABEL_EPOCH: &str = "borealis.dev/epoch";
/// Annotation that requests a failover to the named instance. An empty value selects the instance by
/// promotion tier.
pub const ANNOTATION_FAILOVER_TO: &str = "borealis.dev/failover-to";
/// Annotation that requests a backtrack to a time, such as 2026-12-24T08:30:00Z, or to a named snapshot.
pub const ANNOTATION_BACKTRACK_TO: &str = "borealis.dev/backtrack-to";
/// Annotation that requests a snapshot with the given name. The operator creates the snapshot only once and
/// does not remove the annotation.
pub const ANNOTATION_SNAPSHOT: &str = "borealis.dev/snapshot";
/// Annotation that requests the deletion of the named snapshot.
pub const ANNOTATION_DELETE_SNAPSHOT: &str = "borealis.dev/delete-snapshot";
/// Annotation that resumes a cluster that `spec.autoPause` has paused. Its value is ignored, and the operator
/// removes the annotation.
pub const ANNOTATION_RESUME: &str = "borealis.dev/resume";
/// Annotation that pauses reconciliation unless its value is `false`. Endpoints are still updated.
pub const ANNOTATION_PAUSED: &str = "borealis.dev/paused";
/// Annotation of a green cluster with the ID of its deployment, until that is completed or deleted. The operator
/// does not change such a cluster's data.
pub const ANNOTATION_GREEN_OF: &str = "borealis.dev/green-of";
/// Annotation of a cluster that has taken over another one's Services, with the name from which theirs derive.
pub const ANNOTATION_ENDPOINT_NAME: &str = "borealis.dev/endpoint-name";
/// Annotation of a former blue cluster with the name of the cluster that has taken over its Services.
pub const ANNOTATION_REPLACED_BY: &str = "borealis.dev/replaced-by";
/// Value of the `app.kubernetes.io/name` label, and prefix of the field manager names used for server-side
/// apply.
pub const APPLICATION: &str = "borealis";
/// Value of [`LABEL_MANAGED_BY`].
pub const OPERATOR: &str = "borealis-operator";

/// Value of [`LABEL_COMPONENT`] for the archive pod.
pub const ARCHIVE: &str = "archive";

/// The components of a cluster that run as pods, apart from the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Component {
    /// The database instances.
    Instance,
    /// The storage nodes.
    Storage,
}

impl Component {
    /// Returns the component's value of [`LABEL_COMPONENT`].
    pub fn label(self) -> &'static str {
        match self {
            Component::Instance => "instance",
            Component::Storage => "storage",
        }
    }
}

/// Returns whether `name` consists of lowercase letters, digits and `-`, starts with a letter, and does not
/// end with `-`.
pub(crate) fn is_dns_label(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && !name.ends_with('-')
}

/// A valid cluster name, from which the names of all the cluster's objects are derived.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterName(String);

impl ClusterName {
    /// Returns the cluster name, or `None` if it is invalid.
    pub fn new(name: &str) -> Option<ClusterName> {
        ClusterName::is_valid(name).then(|| ClusterName(name.to_owned()))
    }

    /// Returns whether `name` has 1 to 40 lowercase letters, digits or `-`, starts with a letter, and does
    /// not end with `-`.
    pub fn is_valid(name: &str) -> bool {
        name.len() <= NAME_LENGTH_MAX && is_dns_label(name)
    }

    /// Returns the cluster name, which is also the name of the instance StatefulSet.
    pub fn as_str(&self) -> &str {
        &self.0
    }
    /// Returns the name of an instance, which is used for its pod, its Service and `@@aurora_server_id`.
    pub fn instance(&self, ordinal: u16) -> String {
        format!("{self}-{ordinal}")
    }
    /// Returns the name of the storage StatefulSet and of its headless Service.
    pub fn storage(&self) -> String {
        format!("{self}-storage")
    }
    /// Returns the name of a storage node and of its pod.
    pub fn storage_node(&self, id: u8) -> String {
        format!("{self}-storage-{id}")
    }
    /// Returns the name of the archive's Service.
    pub fn archive(&self) -> String {
        format!("{self}-archive")
    }
    /// Returns the name of the archive's StatefulSet. The name of the archive's Service (`NAME-archive`) is
    /// not reused, because it would collide with the instance StatefulSet of a cluster called `NAME-archive`.
    pub fn archive_stateful_set(&self) -> String {
        format!("{self}-storage-log")
    }
    /// Returns the cluster whose archive StatefulSet has this cluster's name: `shop` for `shop-storage-log`.
    pub fn archive_namesake(&self) -> Option<ClusterName> {
        ClusterName::new(self.0.strip_suffix("-storage-log")?)
    }
    /// Returns the name of the archive pod's PVC.
    pub fn archive_claim(&self) -> String {
        format!("data-{}-0", self.archive_stateful_set())
    }
    /// Returns the labels that select the archive pod.
    pub fn archive_selector(&self) -> BTreeMap<String, String> {
        let mut labels = self.selector(Component::Storage);
        labels.insert(LABEL_COMPONENT.to_owned(), ARCHIVE.to_owned());
        labels
    }
    /// Returns the name of the instances' headless Service.
    pub fn instances(&self) -> String {
        format!("{self}-instances")
    }
    /// Returns the name of the cluster endpoint's Service (single-master mode).
    pub fn cluster_endpoint(&self) -> String {
        format!("{self}-cluster")
    }
    /// Returns the name of the reader endpoint's Service (single-master mode).
    pub fn reader_endpoint(&self) -> String {
        format!("{self}-cluster-ro")
    }
    /// Returns the name of a custom endpoint's Service.
    pub fn custom_endpoint(&self, name: &str) -> String {
        format!("{self}-custom-{name}")
    }
    /// Returns the DNS name of a Service in the default cluster domain. [`ClusterDomain::host`] supports other
    /// domains.
    pub fn host(service: &str, namespace: &str) -> String {
        ClusterDomain::default().host(service, namespace)
    }

    /// Returns the labels that select a component's pods.
    pub fn selector(&self, component: Component) -> BTreeMap<String, String> {
        [(LABEL_NAME, APPLICATION), (LABEL_INSTANCE, self.as_str()), (LABEL_COMPONENT, component.label())]
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    /// Returns the labels that every object of the cluster has.
    pub fn labels(&self) -> BTreeMap<String, String> {
        [(LABEL_NAME, APPLICATION), (LABEL_INSTANCE, self.as_str()), (LABEL_MANAGED_BY, OPERATOR)]
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    /// Parses the ordinal from the name of one of this cluster's instances: 2 for `shop-2`.
    pub fn ordinal_of(&self, instance: &str) -> Option<u16> {
        let digits = instance.strip_prefix(self.as_str())?.strip_prefix('-')?;
        let ordinal: u16 = digits.parse().ok()?;
        (ordinal.to_string() == digits).then_some(ordinal)
    }
}

impl fmt::Display for ClusterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The DNS domain of a Kubernetes cluster. The default is `cluster.local`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDomain(String);

/// The error for a cluster domain that is not a DNS name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cluster domain must be a lowercase DNS name, such as cluster.local")]
pub struct InvalidClusterDomain;

impl ClusterDomain {
    /// Returns the in-cluster DNS name of a Service.
    pub fn host(&self, service: &str, namespace: &str) -> String {
        format!("{service}.{namespace}.svc.{self}")
    }
}

impl Default for ClusterDomain {
    fn default() -> ClusterDomain {
        ClusterDomain("cluster.local".to_owned())
    }
}

impl FromStr for ClusterDomain {
    type Err = InvalidClusterDomain;

    /// Parses a domain. A trailing dot is dropped, because a certificate cannot contain it.
    fn from_str(text: &str) -> Result<ClusterDomain, InvalidClusterDomain> {
        let domain = text.strip_suffix('.').unwrap_or(text);
        let is_valid =
            is_subdomain(domain) && domain.split('.').all(|label| label.len() <= 63 && is_subdomain(label));
        is_valid.then(|| ClusterDomain(domain.to_owned())).ok_or(InvalidClusterDomain)
    }
}

impl fmt::Display for ClusterDomain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_invalid_for_child_objects_are_rejected() {
        for bad in ["", "-a", "a-", "1a", "A", "a.b", "a_b", &"a".repeat(41)] {
            assert_eq!(ClusterName::new(bad), None, "{bad}");
        }
        let longest = ClusterName::new(&"a".repeat(40)).expect("40 letters are allowed");
        assert!(longest.storage_node(5).len() + 11 <= 63, "a StatefulSet adds its hash to a label");
        assert!(longest.archive_stateful_set().len() + 11 <= 63);
        assert!(longest.reader_endpoint().len() <= 63);
    }

    #[test]
    fn hosts_follow_the_cluster_domain() {
        assert_eq!(ClusterName::host("shop-0", "prod"), "shop-0.prod.svc.cluster.local");
        let domain: ClusterDomain = "k8s.example.".parse().expect("the domain is valid");
        assert_eq!(domain.host("shop-0", "prod"), "shop-0.prod.svc.k8s.example");
        for bad in ["", ".", ".local", "a..b", "a-.b", "Cluster.local", "a b", &"a".repeat(64)] {
            assert_eq!(bad.parse::<ClusterDomain>(), Err(InvalidClusterDomain), "{bad}");
        }
    }

    #[test]
    fn ordinal_is_parsed_from_instance_name() {
        let shop = ClusterName::new("shop").expect("it is well-formed");
        assert_eq!(shop.ordinal_of(&shop.instance(12)), Some(12));
        assert_eq!(shop.ordinal_of("shop-012"), None);
        assert_eq!(shop.ordinal_of("shop-storage-1"), None);
    }
}
