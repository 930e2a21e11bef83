//! Types and reasons of conditions, phases and Events: no loose strings anywhere else.

use std::fmt;

/// Types of a cluster's conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ConditionType {
    /// Everything asked for is there and serves.
    Ready,
    /// Some instance accepts writes.
    WriterAvailable,
    /// A write quorum of storage nodes votes.
    StorageQuorum,
    /// Something asked for is not there yet.
    Progressing,
    /// It works, but with less than was asked for, or what was asked for cannot be had.
    Degraded,
    /// Pods are being replaced, because what they are made of has changed.
    Updating,
    /// The storage nodes' volumes are smaller than specified.
    Resizing,
    /// Kubernetes refuses to delete the resource, as somebody has asked for.
    DeletionProtected,
    /// The cluster has the rows that it was to begin with.
    Bootstrapped,
    /// The cluster can go back to any moment, as somebody has asked for.
    Backtrack,
    /// A copy of the history is kept in a store, as somebody has asked for.
    Backup,
    /// The snapshots that somebody has asked for are there.
    Snapshots,
    /// A warning, present only while some parameter has no effect or only a partial one.
    ParametersIneffective,
}

/// Why a condition is as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reason {
    /// Everything is as asked for.
    AsSpecified,
    /// Instances are still starting.
    InstancesStarting,
    /// Storage nodes are still starting.
    StorageStarting,
    /// An instance holds the volume.
    WriterServing,
    /// No instance accepts writes.
    NoWriter,
    /// Enough storage nodes vote.
    QuorumReached,
    /// Too few storage nodes vote.
    QuorumLost,
    /// Instances that were ready are not.
    InstancesUnavailable,
    /// Storage nodes that voted do not.
    StorageUnavailable,
    /// Nothing is missing.
    NothingMissing,
    /// The specification is not allowed.
    InvalidSpec,
    /// All pods are made as specified.
    UpToDate,
    /// One pod after another is replaced.
    Replacing,
    /// A replaced pod does not come up: the others stay as they are.
    Stalled,
    /// No server would start with some of the parameters.
    ParametersRefused,
    /// Volumes are growing.
    Growing,
    /// Volumes cannot grow.
    GrowthRefused,
    /// Nothing shall run.
    Hibernated,
    /// The cluster goes back to a moment.
    Backtracking,
    /// Somebody has asked the operator to keep its hands off.
    Paused,
    /// Kubernetes does not refuse to delete the resource.
    Unprotected,
    /// Whether it does cannot be seen.
    ProtectionUnknown,
    /// It has begun with them.
    Begun,
    /// They are not here yet.
    Beginning,
    /// Every moment of the window can be reached, or will be.
    Recording,
    /// The first moment is yet to come.
    RecordingStarts,
    /// Some moments in the window cannot be reached.
    HistoryMissing,
    /// Nothing is recorded, or something stands against it.
    ArchiveTrouble,
    /// The store has what has been written.
    Stored,
    /// Nothing is there yet.
    StoringStarts,
    /// Nothing can be put there now.
    StoreTrouble,
    /// All snapshots are there that were asked for.
    Kept,
    /// One is being made.
    SnapshotInTheMaking,
    /// One cannot be made, or not now.
    SnapshotTrouble,
    /// An object that the cluster does not own has a name that the cluster needs.
    NameConflict,
    /// The instances have accepted parameters that do not take effect.
    NoEffect,
}

/// The one word for the state of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// It starts, for the first time or after hibernation.
    Creating,
    /// Everything is as asked for.
    Available,
    /// It takes writes, with less than was asked for.
    Degraded,
    /// There is a storage quorum and no writer: a failover.
    FailingOver,
    /// Too few storage nodes vote: writes wait.
    QuorumLost,
    /// The specification is not allowed.
    Invalid,
    /// It is about to be hibernated.
    Hibernating,
    /// Nothing runs, as specified.
    Hibernated,
    /// It goes back to a moment.
    Backtracking,
}

/// Reasons of the Events of an `AuroraCluster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EventReason {
    /// A failover was asked for by annotation.
    FailoverRequested,
    /// It cannot be done.
    FailoverRefused,
    /// The new writer did not appear in time; the cluster goes on as it was.
    FailoverTimedOut,
    /// The cluster has gone back to a moment, as somebody has asked.
    Backtracked,
    /// It cannot.
    BacktrackRefused,
    /// The writer is gone or about to go.
    WriterLost,
    /// An instance holds the volume with a newer epoch.
    WriterPromoted,
    /// The cluster endpoint leads to the new writer.
    EndpointSwitched,
    /// The cluster is ready for the first time, or again.
    BecameReady,
    /// Too few storage nodes vote.
    StorageQuorumLost,
    /// Enough storage nodes vote again.
    StorageQuorumRestored,
    /// The specification is not allowed.
    InvalidSpec,
    /// A Secret with a random password was made.
    CredentialsCreated,
    /// The maintenance window has begun, and the cluster is upgraded.
    AutoUpgrade,
    /// Pods are being replaced.
    UpdateStarted,
    /// A replaced pod does not come up.
    UpdateStalled,
    /// All pods have been replaced.
    UpdateFinished,
    /// No server would start with some of the parameters.
    ParametersRefused,
    /// Volumes cannot grow.
    GrowthRefused,
    /// All volumes have the size that is specified now.
    VolumesGrown,
    /// Nothing runs any more, as specified.
    Hibernated,
    /// Kubernetes does not refuse to delete the resource, though it shall.
    Unprotected,
    /// A manifest names a backtrack that an earlier manifest has already requested.
    BacktrackIgnored,
    /// An object that the cluster does not own has a name that the cluster needs.
    NameConflict,
    /// The instances have accepted parameters that do not take effect.
    ParametersIneffective,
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
display_as_variant!(ConditionType, Reason, Phase, EventReason);
