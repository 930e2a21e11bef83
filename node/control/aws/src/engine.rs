//! The engine versions and instance classes that the API offers. Only the major version changes the server.

use crate::error::ApiError;
use crate::query_fields::RequestFields;

/// The only supported engine.
pub(crate) const ENGINE: &str = "aurora-mysql";
/// The server variable that selects the major version.
pub(crate) const VERSION_VARIABLE: &str = "borealis_engine_version";
pub(crate) const DEFAULT_CLASS: &str = "db.r6g.large";
pub(crate) const SERVERLESS_CLASS: &str = "db.serverless";

#[derive(PartialEq, Eq)]
pub(crate) struct MajorVersion {
    pub(crate) name: &'static str,
    pub(crate) family: &'static str,
    pub(crate) default_version: &'static str,
    prefix: &'static str,
    /// The listed releases. Requests may also name any other.
    releases: &'static str,
}

pub(crate) const V8_0: &MajorVersion = &MajorVersion {
    name: "8.0",
    family: "aurora-mysql8.0",
    default_version: "8.0.mysql_aurora.3.08.0",
    prefix: "8.0.mysql_aurora.3.",
    releases: "04.0 04.1 04.2 04.3 04.4 05.2 06.1 07.1 08.0 08.1 08.2 09.0 10.0 10.1",
};
pub(crate) const V8_4: &MajorVersion = &MajorVersion {
    name: "8.4",
    family: "aurora-mysql8.4",
    default_version: "8.4.mysql_aurora.8.4.7",
    prefix: "8.4.mysql_aurora.8.4.",
    releases: "7",
};
pub(crate) const MAJOR_VERSIONS: [&MajorVersion; 2] = [V8_0, V8_4];

impl MajorVersion {
    pub(crate) fn of(version: &str) -> &'static Self {
        if version.starts_with(V8_4.name) { V8_4 } else { V8_0 }
    }

    pub(crate) fn of_cluster(attributes: &RequestFields) -> &'static Self {
        Self::of(attributes.get("EngineVersion").unwrap_or_default())
    }

    pub(crate) fn default_group(&self) -> String {
        format!("default.{}", self.family)
    }
}

/// Each class family has a name, its memory per vCPU in GiB, and its sizes.
const CLASS_FAMILIES: [(&str, u32, &str); 8] = [
    ("r5", 8, "large xlarge 2xlarge 4xlarge 8xlarge 12xlarge 16xlarge 24xlarge"),
    ("r6g", 8, "large xlarge 2xlarge 4xlarge 8xlarge 12xlarge 16xlarge"),
    ("r6i", 8, "large xlarge 2xlarge 4xlarge 8xlarge 12xlarge 16xlarge 24xlarge 32xlarge"),
    ("r7g", 8, "large xlarge 2xlarge 4xlarge 8xlarge 12xlarge 16xlarge"),
    ("r7i", 8, "large xlarge 2xlarge 4xlarge 8xlarge 12xlarge 16xlarge 24xlarge 48xlarge"),
    ("r8g", 8, "large xlarge 2xlarge 4xlarge 8xlarge 12xlarge 16xlarge 24xlarge 48xlarge"),
    ("t3 t4g", 4, "medium large"),
    ("x2g", 16, "large xlarge 2xlarge 4xlarge 8xlarge 12xlarge 16xlarge"),
];

/// The resources that an instance class has on AWS. Parameter formulas refer to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClassSize {
    pub(crate) memory_gib: u32,
    pub(crate) vcpus: u32,
}

/// The size of [`DEFAULT_CLASS`].
pub(crate) const DEFAULT_SIZE: ClassSize = ClassSize { memory_gib: 16, vcpus: 2 };

/// Returns the provisioned instance classes.
pub(crate) fn provisioned_classes() -> Vec<(String, ClassSize)> {
    let mut classes = Vec::new();
    for (families, gib_per_vcpu, sizes) in CLASS_FAMILIES {
        for size in sizes.split(' ') {
            let vcpus = size.strip_suffix("xlarge").map_or(2, |factor| 4 * factor.parse().unwrap_or(1_u32));
            let memory_gib = if size == "medium" { gib_per_vcpu } else { gib_per_vcpu * vcpus };
            let class = |family| (format!("db.{family}.{size}"), ClassSize { memory_gib, vcpus });
            classes.extend(families.split(' ').map(class));
        }
    }
    classes
}

/// Returns the listed versions that a request's `EngineVersion` selects. A full version selects itself.
pub(crate) fn versions(requested: Option<&str>) -> Vec<String> {
    let selected = |major: &MajorVersion| match requested.filter(|version| *version != major.name) {
        None => major.releases.split(' ').map(|release| format!("{}{release}", major.prefix)).collect(),
        Some(version) if version.starts_with(major.prefix) => vec![version.to_owned()],
        Some(_) => Vec::new(),
    };
    MAJOR_VERSIONS.into_iter().flat_map(selected).collect()
}

/// Returns the full version of a cluster with these attributes.
pub(crate) fn cluster_version(attributes: &RequestFields) -> &str {
    let major = MajorVersion::of_cluster(attributes);
    attributes.get("EngineVersion").filter(|version| *version != major.name).unwrap_or(major.default_version)
}

/// Returns whether the new attributes have a later major version, and fails if they have an earlier one.
pub(crate) fn is_major_upgrade(old: &RequestFields, new: &RequestFields) -> Result<bool, ApiError> {
    let (from, to) = (MajorVersion::of_cluster(old).name, MajorVersion::of_cluster(new).name);
    if to < from {
        let (from, to) = (cluster_version(old), cluster_version(new));
        return Err(ApiError::invalid_combination(format!("Cannot upgrade {ENGINE} from {from} to {to}")));
    }
    Ok(to > from)
}

/// Fails if a request names another engine, or an unknown major version.
pub(crate) fn check_request(request: &RequestFields) -> Result<(), ApiError> {
    if let Some(other) = request.get("Engine").filter(|engine| *engine != ENGINE) {
        let text = format!("Invalid DB engine: {other}. Only {ENGINE} is supported.");
        return Err(ApiError::invalid_value(text));
    }
    match request.get("EngineVersion").filter(|version| versions(Some(version)).is_empty()) {
        Some(version) => {
            Err(ApiError::invalid_combination(format!("Cannot find version {version} for {ENGINE}")))
        }
        None => Ok(()),
    }
}
