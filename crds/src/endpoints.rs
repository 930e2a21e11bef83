//! `spec.endpoints`: endpoints that lead to some of the instances, as Aurora's custom endpoints do.

use std::collections::{BTreeMap, BTreeSet};

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::Mode;
use crate::manifest::Shape;
use crate::names::is_label;
use crate::rules;

/// An endpoint that leads to some of the instances, to those of them that serve.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct EndpointSpec {
    /// The instances that it leads to, such as shop-2; all where absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instances: Option<Vec<String>>,
    /// It leads to all instances but these, in the place of instances.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub except: Option<Vec<String>>,
    /// It never leads to the writer. Single-master mode only.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub only_readers: bool,
}

/// Its fields.
pub(crate) const SHAPE: Shape = Shape::Map(&Shape::Object(&[
    ("instances", Shape::Any),
    ("except", Shape::Any),
    ("onlyReaders", Shape::Any),
]));

/// One of them, checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomEndpoint {
    /// Its name, which ends that of its Service.
    pub name: String,
    /// It never leads to the writer.
    pub only_readers: bool,
    ordinals: BTreeSet<u16>,
    except: bool,
}

impl CustomEndpoint {
    /// Whether it may lead to an instance.
    pub fn has(&self, ordinal: u16, writes: bool) -> bool {
        self.ordinals.contains(&ordinal) != self.except && !(writes && self.only_readers)
    }
}

/// Checks the endpoints of a cluster of that name, whose instances' numbers `ordinal_of` knows.
pub(crate) fn check(
    all: &BTreeMap<String, EndpointSpec>,
    cluster: &str,
    mode: Mode,
    ordinal_of: impl Fn(&str) -> Option<u16>,
    require: &mut impl FnMut(bool, &str, &str),
) -> Vec<CustomEndpoint> {
    let at = "spec.endpoints";
    require(all.len() <= rules::ENDPOINTS_MAX, at, rules::ENDPOINTS);
    require(all.keys().all(|name| is_label(name)), at, rules::ENDPOINT_NAMES);
    let fits = |name: &String| cluster.len() + name.len() <= rules::ENDPOINT_NAMES_MAX;
    require(all.keys().all(fits), at, rules::ENDPOINT_LENGTH);
    let mut checked = Vec::new();
    for (name, EndpointSpec { instances, except, only_readers }) in all {
        require(instances.is_none() || except.is_none(), at, rules::ENDPOINT_ONE);
        require(!only_readers || mode == Mode::SingleMaster, at, rules::ENDPOINT_MODE);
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
