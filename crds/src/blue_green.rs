//! The `AuroraBlueGreen` resource.
#![allow(clippy::duplicated_attributes, reason = "each printcolumn has a type and a path of its own")]

use std::collections::BTreeMap;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{CustomResource, CustomResourceExt};
pub use node_api::blue_green::DeploymentState;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::IntOrString;
use crate::operations::definition_with_conditions;
use crate::rules::{ENGINE_VERSION, PARAMETER_NAMES, Rule};
use crate::status::Condition;

/// The finalizer with which the operator removes a deployment from its clusters.
pub const FINALIZER: &str = "borealis.dev/blue-green";

/// The deployment. Only switchover and timeoutSeconds can be changed after creation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, CustomResource, JsonSchema)]
#[kube(
    doc = "AuroraBlueGreen is a blue/green deployment: a copy of an AuroraCluster that follows it, and takes over its endpoints in a switchover.",
    group = "borealis.dev",
    version = "v1alpha1",
    kind = "AuroraBlueGreen",
    plural = "aurorabluegreens",
    category = "borealis",
    namespaced,
    derive = "PartialEq",
    status = "AuroraBlueGreenStatus",
    printcolumn(name = "Blue", type_ = "string", json_path = ".spec.blue"),
    printcolumn(name = "Green", type_ = "string", json_path = ".status.green"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Lag", type_ = "integer", json_path = ".status.secondsBehind"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Details", type_ = "string", json_path = ".status.details", priority = 1)
)]
#[serde(rename_all = "camelCase")]
pub struct AuroraBlueGreenSpec {
    /// Name of the AuroraCluster that applications use, in the same namespace. It must be in SingleMaster mode, set
    /// backtrackWindow or backup, have the parameter binlog_format set to ROW, and not set autoPause.
    pub blue: String,
    /// How the green cluster differs from blue. Green is an ordinary AuroraCluster, which you can edit later and
    /// which is kept when this resource is deleted. Its users and databases follow blue's until the switchover.
    #[serde(default)]
    pub green: GreenSpec,
    /// Number of the requested switchover. Set it to 1 to switch over as soon as green is ready. After a rollback,
    /// increase it to try again. Defaults to 0.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub switchover: i32,
    /// Time in seconds after which a switchover that has not been decided is rolled back, from 1 to 3600. Defaults
    /// to 300.
    #[serde(default = "default_timeout_seconds")]
    #[schemars(range(min = 1, max = 3600))]
    pub timeout_seconds: i32,
}

fn default_timeout_seconds() -> i32 {
    300
}

/// How the green cluster differs from blue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GreenSpec {
    /// Name of the AuroraCluster to create. Defaults to the name of blue's endpoints followed by "-green-" and six
    /// random characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Major engine version: "8.0" or "8.4". Defaults to blue's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine_version: Option<String>,
    /// MySQL server variables that are added to blue's, or replace them; at most 128.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, IntOrString>,
}

/// Most recently observed state of the deployment. Populated by the operator; read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuroraBlueGreenStatus {
    /// The metadata.generation of the spec that this status reflects.
    pub observed_generation: i64,
    /// Progress of the deployment. SwitchoverFailed means that the last switchover was rolled back, and
    /// InvalidConfiguration that you must correct something.
    pub phase: DeploymentState,
    /// The reason for the phase, or what the operator is waiting for.
    pub details: String,
    /// Name of the green AuroraCluster, once it has been created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub green: Option<String>,
    /// The name with which the Services that move to green start, such as shop for shop-cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint_name: Option<String>,
    /// Number of the latest switchover that has started, or 0.
    pub switchover: i32,
    /// Green's replication lag in seconds, while it follows blue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds_behind: Option<i64>,
    /// The position in green's binary log from which its consumers continue after the switchover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resume_at: Option<ResumePosition>,
    /// Latest observations of the deployment. Ready is true if green is available and no switchover is requested,
    /// or if the switchover has completed. Stalled is true after a rollback and while the configuration is invalid.
    /// Reconciling is true otherwise.
    pub conditions: Vec<Condition>,
}

/// A position in a binary log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResumePosition {
    /// Name of the log file.
    pub file: String,
    /// Offset in that file.
    pub position: i64,
}

pub(crate) fn definition() -> CustomResourceDefinition {
    const IS_CLUSTER_NAME: &str = "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')";
    let bounds: [(&[&str], &str, u64); 4] = [
        (&["spec", "blue"], "maxLength", 40),
        (&["spec", "green", "name"], "maxLength", 40),
        (&["spec", "green", "engineVersion"], "maxLength", 8),
        (&["spec", "green", "parameters"], "maxProperties", 128),
    ];
    let rules = [
        Rule {
            at: &["spec", "blue"],
            expression: IS_CLUSTER_NAME,
            message: "blue must be the name of an AuroraCluster in the same namespace",
        },
        Rule {
            at: &["spec", "blue"],
            expression: "self == oldSelf",
            message: "blue cannot change after creation",
        },
        Rule {
            at: &["spec", "green"],
            expression: "self == oldSelf",
            message: "green cannot change after creation: edit the green AuroraCluster instead",
        },
        Rule {
            at: &["spec", "green", "name"],
            expression: IS_CLUSTER_NAME,
            message: "green.name must be a valid name for an AuroraCluster",
        },
        Rule {
            at: &["spec", "green", "engineVersion"],
            expression: "self in ['8.0', '8.4']",
            message: ENGINE_VERSION,
        },
        Rule {
            at: &["spec", "green", "parameters"],
            expression: "self.all(name, name.matches('^[a-z][a-z0-9_]{0,63}$'))",
            message: PARAMETER_NAMES,
        },
    ];
    definition_with_conditions(AuroraBlueGreen::crd(), &bounds, &rules)
}
