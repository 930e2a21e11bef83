//! `spec.endpoints`: custom endpoints that route to a subset of the instances, as in Aurora.

use std::collections::{BTreeMap, BTreeSet};

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::ClusterMode;
use crate::manifest::FieldShape;
use crate::names::is_dns_label;
use crate::rules;

/// A custom endpoint, which routes connections to the ready instances in a subset of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct EndpointSpec {
    /// Names of the instances that the endpoint routes to, such as shop-2. Defaults to all instances. Cannot
    /// be combined with except.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instances: Option<Vec<String>>,
    /// Names of the instances that the endpoint does not route to; it routes to all others. Cannot be
    /// combined with instances.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub except: Option<Vec<String>>,
    /// If true, the endpoint never routes to the writer. SingleMaster mode only. Defaults to false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub only_readers: bool,
}

/// The fields that a manifest may set in `spec.endpoints`.
pub(crate) const SHAPE: FieldShape = FieldShape::Map(&FieldShape::Object(&[
    ("instances", FieldShape::Any),
    ("except", FieldShape::Any),
    ("onlyReaders", FieldShape::Any),
]));

/// A validated custom endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomEndpoint {
    /// The endpoint's name, which is the suffix of its Service's name.
    pub name: String,
    /// Whether the endpoint excludes the writer.
    pub only_readers: bool,
    ordinals: BTreeSet<u16>,
    except: bool,
}

impl CustomEndpoint {
    /// Returns whether the endpoint includes the instance with this ordinal. `writes` is true for the writer.
    pub fn includes(&self, ordinal: u16, writes: bool) -> bool {
        self.ordinals.contains(&ordinal) != self.except && !(writes && self.only_readers)
    }
}

/// Validates a cluster's custom endpoints. `ordinal_of` maps an instance name to its ordinal.
pub(crate) fn validate_endpoints(
    all: &BTreeMap<String, EndpointSpec>,
    cluster: &str,
    mode: ClusterMode,
    ordinal_of: impl Fn(&str) -> Option<u16>,
    require: &mut impl FnMut(bool, &str, &str),
) -> Vec<CustomEndpoint> {
    let at = "spec.endpoints";
    require(all.len() <= rules::ENDPOINTS_MAX, at, rules::ENDPOINTS);
    require(all.keys().all(|name| is_dns_label(name)), at, rules::ENDPOINT_NAMES);
    let fits = |name: &String| cluster.len() + name.len() <= rules::ENDPOINT_NAMES_MAX;
    require(all.keys().all(fits), at, rules::ENDPOINT_LENGTH);
    let mut checked = Vec::new();
    for (name, EndpointSpec { instances, except, only_readers }) in all {
        require(instances.is_none() || except.is_none(), at, rules::ENDPOINT_INSTANCES_OR_EXCEPT);
        require(!only_readers || mode == ClusterMode::SingleMaster, at, rules::ENDPOINT_MODE);
        let named = || instances.iter().chain(except).flatten();
        require(named().all(|one| ordinal_of(one).is_some()), at, rules::ENDPOINT_INSTANCES);
        checked.push(CustomEndpoint {
            name: name.clone(),
            only_readers: *only_readers,
            ordinals: named().filter_map(|one| ordinal_of(one)).collect(),
            except: instances.is_none(),
        });
    }
    checked
}
