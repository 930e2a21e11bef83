//! Validates `spec.service.nodePorts`. An entry may name an instance or a custom endpoint that does not exist, so
//! that scaling needs no second change.

use std::collections::BTreeSet;

use crate::cluster::{ClusterMode, ServiceSpec, ServiceType};
use crate::names::is_dns_label;
use crate::rules;
use crate::validate::parse_ordinal;

/// Validates the node ports. The keys are checked only if the cluster's name is valid.
pub(crate) fn validate(
    service: &ServiceSpec,
    cluster: Option<&str>,
    mode: ClusterMode,
    require: &mut impl FnMut(bool, &str, &str),
) {
    let (at, ports) = ("spec.service.nodePorts", &service.node_ports);
    require(ports.is_empty() || service.service_type != ServiceType::ClusterIP, at, rules::NODE_PORT_TYPE);
    require(ports.len() <= rules::NODE_PORTS_MAX, at, rules::NODE_PORT_COUNT);
    require(ports.values().all(|port| (1..=65535).contains(port)), at, rules::NODE_PORT_VALUES);
    require(BTreeSet::from_iter(ports.values()).len() == ports.len(), at, rules::NODE_PORT_DUPLICATES);
    let Some(cluster) = cluster else { return };
    let is_endpoint = |name: &String| match name.strip_prefix(cluster) {
        Some("-cluster" | "-cluster-ro") => mode == ClusterMode::SingleMaster,
        Some(suffix) => {
            suffix.strip_prefix("-custom-").is_some_and(is_dns_label)
                || parse_ordinal(cluster, name).is_some()
        }
        None => false,
    };
    require(ports.keys().all(is_endpoint), at, rules::NODE_PORT_NAMES);
}
