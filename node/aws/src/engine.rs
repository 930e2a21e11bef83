//! The engine versions and instance classes that the API offers. All of them run the same server.

use crate::error::ApiError;
use crate::query_fields::RequestFields;

/// The only supported engine.
pub(crate) const ENGINE: &str = "aurora-mysql";
/// The only parameter group family.
pub(crate) const FAMILY: &str = "aurora-mysql8.0";
pub(crate) const DEFAULT_VERSION: &str = "8.0.mysql_aurora.3.08.0";
pub(crate) const DEFAULT_CLASS: &str = "db.r6g.large";
pub(crate) const SERVERLESS_CLASS: &str = "db.serverless";
pub(crate) const MAJOR_VERSION: &str = "8.0";
const VERSION_PREFIX: &str = "8.0.mysql_aurora.3.";
/// The listed releases of Aurora MySQL 3. Requests may also name any other.
const RELEASES: [&str; 14] = [
    "04.0", "04.1", "04.2", "04.3", "04.4", "05.2", "06.1", "07.1", "08.0", "08.1", "08.2", "09.0", "10.0",
    "10.1",
];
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
    match requested {
        None | Some(MAJOR_VERSION) => RELEASES.map(|release| format!("{VERSION_PREFIX}{release}")).into(),
        Some(version) if version.starts_with(VERSION_PREFIX) => vec![version.to_owned()],
        Some(_) => Vec::new(),
    }
}

/// Returns the full version of a cluster with these attributes.
pub(crate) fn cluster_version(attributes: &RequestFields) -> &str {
    attributes.get("EngineVersion").filter(|version| *version != MAJOR_VERSION).unwrap_or(DEFAULT_VERSION)
}

/// Fails if a request names another engine, or a version that is not compatible with MySQL 8.0.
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
