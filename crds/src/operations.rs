//! The resources that request one operation on a cluster: [`AuroraSnapshot`] and [`AuroraBacktrack`].
//!
//! A GitOps tool may delete such a resource and create it again, so its own status cannot prove that the
//! operation has not run. The cluster's status therefore keeps an [`OperationHistory`].

mod backtrack;
mod snapshot;

use std::fmt;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

pub use backtrack::{AuroraBacktrack, AuroraBacktrackSpec, AuroraBacktrackStatus, BacktrackRecord};
pub use snapshot::{
    AuroraSnapshot, AuroraSnapshotSpec, AuroraSnapshotStatus, DeletionPolicy, SnapshotRecord,
};

use crate::resource::{add_validation, declare_list_as_map, property_schema};
use crate::rules::Rule;
use crate::status::Condition;

/// The progress of an operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OperationPhase {
    /// The operation is waiting to start.
    #[default]
    Pending,
    /// The operation is in progress.
    Running,
    /// The operation has succeeded.
    Completed,
    /// The backtrack was refused or interrupted, and is not retried.
    Failed,
    /// The snapshot was taken but no longer exists, and is not taken again.
    Deleted,
}

/// The reason of an operation's conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationReason {
    /// The namespace has no such cluster.
    ClusterNotFound,
    /// The cluster is not ready.
    ClusterNotReady,
    /// Reconciliation of the cluster is paused.
    ClusterPaused,
    /// The cluster's spec does not enable the archive.
    ArchiveDisabled,
    /// The cluster's archive is not recording.
    ArchiveNotReady,
    /// Another operation runs first.
    Queued,
    /// The operation is in progress.
    InProgress,
    /// The archive cannot take the snapshot now, and the operator retries.
    Retrying,
    /// The operation has succeeded.
    Succeeded,
    /// The operation had succeeded before this resource was created.
    AlreadyCompleted,
    /// The backtrack changed no data.
    Refused,
    /// The cluster lost its record of a running backtrack.
    Interrupted,
    /// The snapshot no longer exists.
    SnapshotDeleted,
}

impl fmt::Display for OperationReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The status fields that all operations have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OperationStatus {
    /// The metadata.generation of the spec that this status reflects.
    pub observed_generation: i64,
    /// Progress of the operation. Only a backtrack can be Failed, and only a snapshot can be Deleted.
    pub phase: OperationPhase,
    /// Latest observations of the operation. Ready is true once it has completed, Reconciling is true while
    /// it is pending or running, and Stalled is true if it has failed or its snapshot was deleted.
    pub conditions: Vec<Condition>,
}

/// The operations that AuroraSnapshot and AuroraBacktrack resources have requested for a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OperationHistory {
    /// The snapshots that have been taken, oldest first. They are not taken again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub snapshots: Vec<SnapshotRecord>,
    /// The backtracks that have been started or refused, oldest first. They are not repeated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub backtracks: Vec<BacktrackRecord>,
}

impl OperationHistory {
    /// Returns whether no operation is recorded.
    pub fn is_empty(&self) -> bool {
        self.snapshots.is_empty() && self.backtracks.is_empty()
    }

    /// Returns the record of the snapshot with this name.
    pub fn snapshot(&self, name: &str) -> Option<&SnapshotRecord> {
        self.snapshots.iter().find(|record| record.name == name)
    }

    /// Returns the record of the backtrack that has the resource's name and target.
    pub fn backtrack(&self, resource: &AuroraBacktrack) -> Option<&BacktrackRecord> {
        self.backtracks.iter().find(|record| record.matches(resource))
    }
}

const CLUSTER_BOUND: (&[&str], &str, u64) = (&["spec", "cluster"], "maxLength", 40);
const CLUSTER_RULE: Rule = Rule {
    at: &["spec", "cluster"],
    expression: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    message: "cluster must be the name of an AuroraCluster in the same namespace",
};
const IMMUTABLE_RULE: Rule = Rule {
    at: &["spec"],
    expression: "self == oldSelf",
    message: "spec cannot change: create a resource with a new name",
};

/// Returns the CRDs of `AuroraSnapshot` and `AuroraBacktrack`.
pub(crate) fn definitions() -> [CustomResourceDefinition; 2] {
    [snapshot::definition(), backtrack::definition()]
}

/// Adds the kind's own validation, and the validation that all operations share, to a derived CRD.
fn complete_definition(
    derived: CustomResourceDefinition,
    bounds: &[(&[&str], &str, u64)],
    rules: &[Rule],
) -> CustomResourceDefinition {
    let bounds = [&[CLUSTER_BOUND], bounds].concat();
    definition_with_conditions(derived, &bounds, &[&[CLUSTER_RULE, IMMUTABLE_RULE], rules].concat())
}

/// Adds validation to a derived CRD whose status has conditions.
pub(crate) fn definition_with_conditions(
    derived: CustomResourceDefinition,
    bounds: &[(&[&str], &str, u64)],
    rules: &[Rule],
) -> CustomResourceDefinition {
    let mut crd = serde_json::to_value(derived).expect("the CRD serializes to JSON");
    let schema = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    add_validation(schema, bounds, rules);
    let status = property_schema(schema, &["status"]);
    declare_list_as_map(status, "conditions", "type");
    // Flux considers a resource without a status healthy. With this default it waits for the operator.
    status["default"] = json!({ "observedGeneration": 0 });
    serde_json::from_value(crd).expect("the modified JSON is a valid CRD")
}
