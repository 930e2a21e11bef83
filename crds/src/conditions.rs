//! Condition types, condition reasons, phases and event reasons. Use these enums instead of string literals.

use std::fmt;

/// The types of an `AuroraCluster`'s conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ConditionType {
    /// All instances and storage nodes are healthy and run the current spec.
    Ready,
    /// At least one instance accepts writes and can commit them.
    WriterAvailable,
    /// A write quorum of storage nodes is healthy.
    StorageQuorum,
    /// The cluster has not reached its desired state yet.
    Progressing,
    /// The cluster has lost instances or storage nodes, or its spec cannot be applied.
    Degraded,
    /// A rolling update is replacing outdated pods.
    Updating,
    /// A volume is smaller than `spec.storage` requests.
    Resizing,
    /// The API server rejects deletion of the resource, as `spec.deletionProtection` requests.
    DeletionProtected,
    /// The cluster has received its initial data from `spec.bootstrap`.
    Bootstrapped,
    /// The archive is recording the cluster's changes, so the cluster can be backtracked.
    Backtrack,
    /// The change log is being backed up to object storage.
    Backup,
    /// All requested snapshots exist.
    Snapshots,
    /// A warning, present only while some parameter has no effect or only a partial one.
    ParametersIneffective,
    /// The databases of `spec.bootstrap.import` have been copied and verified.
    Imported,
    /// The databases of `spec.databases` exist.
    DatabasesApplied,
    /// Every script of `spec.bootstrap.initSQL` has run.
    InitSQLApplied,
    /// The accounts match `spec.users`.
    UsersApplied,
    /// The first setup has completed. The condition stays true if a later change of the setup fails.
    Initialized,
    /// A warning, present only while a table that an earlier release has stored needs repair.
    TablesNeedRepair,
    /// The current spec has been `Ready`. The condition stays true if a pod fails afterwards.
    SpecApplied,
    /// The writer applies the binary log of a source.
    Replicating,
    /// A blue/green switchover has given the cluster's endpoints to another cluster.
    Replaced,
}

/// The reason for a condition's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ConditionReason {
    /// The cluster matches its spec.
    AsSpecified,
    /// Instances are still starting.
    InstancesStarting,
    /// Storage nodes are still starting.
    StorageStarting,
    /// A writer is accepting writes.
    WriterServing,
    /// No instance accepts writes.
    NoWriter,
    /// A write quorum of storage nodes is healthy.
    QuorumReached,
    /// Too few storage nodes are healthy for a write quorum.
    QuorumLost,
    /// Some instances are no longer ready.
    InstancesUnavailable,
    /// Some storage nodes are no longer healthy.
    StorageUnavailable,
    /// The cluster has not lost any instance or storage node.
    NothingMissing,
    /// The spec failed validation.
    InvalidSpec,
    /// All pods match the spec.
    UpToDate,
    /// Pods are being replaced one at a time.
    Replacing,
    /// A replaced pod does not become ready, so the rolling update is halted.
    Stalled,
    /// The instances rejected some of the parameters.
    ParametersRefused,
    /// The volumes are being expanded.
    Growing,
    /// The volumes cannot be expanded.
    GrowthRefused,
    /// The cluster is hibernated, or its pods are terminating for hibernation.
    Hibernated,
    /// A backtrack is in progress.
    Backtracking,
    /// Reconciliation is paused by an annotation.
    Paused,
    /// Deletion protection was requested but is not enforced.
    Unprotected,
    /// The operator cannot determine whether deletion protection is enforced.
    ProtectionUnknown,
    /// The bootstrap has completed.
    Begun,
    /// The bootstrap is still in progress.
    Beginning,
    /// The archive is recording the cluster's changes, and the restorable time range has no gaps.
    Recording,
    /// The archive has no restore point yet.
    RecordingStarts,
    /// The restorable range has gaps.
    HistoryMissing,
    /// The archive is not recording the cluster's changes, or reports an error.
    ArchiveTrouble,
    /// The backup in object storage is up to date.
    Stored,
    /// The first upload to object storage has not finished yet.
    StoringStarts,
    /// Uploads to object storage are failing.
    StoreTrouble,
    /// All requested snapshots exist.
    Kept,
    /// A snapshot is being created.
    SnapshotInTheMaking,
    /// A snapshot cannot be created.
    SnapshotTrouble,
    /// A Kubernetes object that the operator needs to create already exists and does not belong to this
    /// cluster.
    NameConflict,
    /// The instances have accepted parameters that do not take effect.
    NoEffect,
    /// A writer is not connected to a write quorum of storage nodes, although enough of them are healthy.
    StorageUnreachable,
    /// The API server rejects a pod or its PersistentVolumeClaim, for example because of a ResourceQuota.
    PodCreationRefused,
    /// A pod's PersistentVolumeClaim has no volume.
    VolumeNotBound,
    /// A pod fits on no Kubernetes node.
    PodUnschedulable,
    /// A pod's image cannot be pulled.
    ImagePullFailed,
    /// A scheduled pod does not start, or its container keeps exiting.
    PodStartFailed,
    /// The source cluster of a clone became unavailable before the clone had loaded its data.
    SourceUnavailable,
    /// The API server rejects an object that the operator creates or updates.
    ObjectRejected,
    /// An expansion was reverted, but a PersistentVolumeClaim still requests the larger size.
    RequestNotLowered,
    /// A step of the setup waits for a writer or for an earlier step.
    SetupPending,
    /// An import or a script is running.
    SetupRunning,
    /// A step of the setup has failed.
    SetupFailed,
    /// A script was stopped because the operator cannot tell whether a statement took effect.
    OutcomeUnknown,
    /// A step of the setup has completed.
    SetupComplete,
    /// The cluster is paused because it is idle.
    AutoPaused,
    /// The cluster is starting its instances after a pause.
    Resuming,
    /// An earlier release has left tables damaged, or with collation weights that cannot be upgraded automatically.
    LeftByEarlierRelease,
    /// An instance or an object does not have a change of the spec yet.
    ChangePending,
    /// The endpoints have just changed, and may not reach the instances yet.
    EndpointsPending,
    /// The writer receives its source's events.
    ReplicationRunning,
    /// The writer is trying to reach its source.
    ReplicationConnecting,
    /// A command has stopped replication.
    ReplicationStopped,
    /// An error has stopped replication.
    ReplicationFailed,
    /// A blue/green switchover has been decided.
    SwitchedOver,
}

/// A one-word summary of a cluster's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// The cluster is starting, for the first time or after hibernation.
    Creating,
    /// All instances are ready and all storage nodes are healthy.
    Available,
    /// The cluster accepts writes, but some instances or storage nodes are unavailable.
    Degraded,
    /// Storage has a quorum, but there is no writer yet.
    FailingOver,
    /// Too few storage nodes are healthy, reachable and accepting writes, so writes are blocked.
    QuorumLost,
    /// The spec failed validation.
    Invalid,
    /// The pods are terminating for hibernation.
    Hibernating,
    /// The cluster is hibernated and has no pods.
    Hibernated,
    /// A backtrack is in progress.
    Backtracking,
    /// The cluster is idle and runs no instances. The next connection resumes it.
    AutoPaused,
    /// The instances are starting after a pause.
    Resuming,
}

/// The reasons of the Kubernetes events for an `AuroraCluster` or an `AuroraBlueGreen`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EventReason {
    /// The writer was asked to step down.
    FailoverRequested,
    /// A requested failover was rejected.
    FailoverRefused,
    /// No replica was promoted before the deadline of a requested failover.
    FailoverTimedOut,
    /// A requested backtrack has completed.
    Backtracked,
    /// A requested backtrack was rejected or abandoned.
    BacktrackRefused,
    /// The writer no longer accepts writes.
    WriterLost,
    /// The operator has deleted an instance's pod, because its Kubernetes node is lost.
    NodeLost,
    /// An instance became the writer with a newer epoch.
    WriterPromoted,
    /// The cluster endpoint now points to the new writer.
    EndpointSwitched,
    /// The `Ready` condition became true.
    BecameReady,
    /// Too few storage nodes are healthy for a write quorum.
    StorageQuorumLost,
    /// The storage nodes have regained a write quorum.
    StorageQuorumRestored,
    /// The spec failed validation.
    InvalidSpec,
    /// The operator created a Secret with a random password.
    CredentialsCreated,
    /// An automatic upgrade started in the maintenance window.
    AutoUpgrade,
    /// A rolling update has started.
    UpdateStarted,
    /// A rolling update is halted because a replaced pod does not become ready.
    UpdateStalled,
    /// A rolling update has finished.
    UpdateFinished,
    /// The instances rejected some of the parameters.
    ParametersRefused,
    /// The volumes cannot be expanded.
    GrowthRefused,
    /// All volumes have been expanded to the requested size.
    VolumesGrown,
    /// The cluster is hibernated and has no pods.
    Hibernated,
    /// Deletion protection was requested but is not enforced.
    Unprotected,
    /// A reapplied manifest repeats a backtrack request that was already handled, so the request is ignored.
    BacktrackIgnored,
    /// A Kubernetes object that the operator needs to create already exists and does not belong to this
    /// cluster.
    NameConflict,
    /// The instances have accepted parameters that do not take effect.
    ParametersIneffective,
    /// A writer exists, but its writes cannot commit.
    WritesBlocked,
    /// A pod, a volume or another object cannot be created or started.
    ProvisioningBlocked,
    /// The cluster has paused because it is idle.
    AutoPaused,
    /// The cluster is starting its instances after a pause.
    Resuming,
    /// A table that an earlier release has stored needs repair.
    TablesNeedRepair,
    /// A node is kept down, frozen or isolated on request.
    FaultStarted,
    /// A node's simulated fault has ended.
    FaultEnded,
    /// The engine version goes from 8.4 back to 8.0, which Aurora does not allow.
    EngineDowngrade,
    /// An error has stopped replication.
    ReplicationFailed,
    /// A blue/green switchover has started.
    SwitchoverStarted,
    /// Green has replaced blue.
    SwitchoverCompleted,
    /// A blue/green switchover was rolled back.
    SwitchoverFailed,
    /// A blue/green deployment cannot continue until a user acts.
    InvalidConfiguration,
}

macro_rules! display_as_variant {
    ($($name:ty),*) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self, f)
            }
        }
    )*};
}
display_as_variant!(ConditionType, ConditionReason, Phase, EventReason);
