//! Pins the conditions, reasons, phases, events, labels and annotations that the last release's manual shows.

use crds::conditions::{ConditionReason, ConditionType, EventReason, Phase};
use crds::names;

macro_rules! prints_as_variant_name {
    ($type:path: $($variant:ident)*) => { $(assert_eq!(<$type>::$variant.to_string(), stringify!($variant));)* };
}

#[test]
fn conditions_and_reasons_keep_their_spellings() {
    prints_as_variant_name!(ConditionType: Ready WriterAvailable StorageQuorum Progressing Degraded Updating
        Resizing DeletionProtected Bootstrapped Backtrack Backup Snapshots ParametersIneffective Imported
        DatabasesApplied InitSQLApplied UsersApplied Initialized TablesNeedRepair SpecApplied Replicating
        Replaced);
    prints_as_variant_name!(ConditionReason: AsSpecified InstancesStarting StorageStarting WriterServing
        NoWriter QuorumReached QuorumLost InstancesUnavailable StorageUnavailable NothingMissing InvalidSpec
        UpToDate Replacing Stalled ParametersRefused Growing GrowthRefused Hibernated Backtracking Paused
        Unprotected ProtectionUnknown Begun Beginning Recording RecordingStarts HistoryMissing ArchiveTrouble
        Stored StoringStarts StoreTrouble Kept SnapshotInTheMaking SnapshotTrouble NameConflict NoEffect
        StorageUnreachable PodCreationRefused VolumeNotBound PodUnschedulable ImagePullFailed PodStartFailed
        SourceUnavailable ObjectRejected RequestNotLowered SetupPending SetupRunning SetupFailed
        OutcomeUnknown SetupComplete AutoPaused Resuming LeftByEarlierRelease ChangePending EndpointsPending
        ReplicationRunning ReplicationConnecting ReplicationStopped ReplicationFailed SwitchedOver);
    prints_as_variant_name!(Phase: Creating Available Degraded FailingOver QuorumLost Invalid Hibernating
        Hibernated Backtracking AutoPaused Resuming);
    prints_as_variant_name!(EventReason: FailoverRequested FailoverRefused FailoverTimedOut Backtracked
        BacktrackRefused WriterLost WriterPromoted EndpointSwitched BecameReady StorageQuorumLost
        StorageQuorumRestored InvalidSpec CredentialsCreated AutoUpgrade UpdateStarted UpdateStalled
        UpdateFinished ParametersRefused GrowthRefused VolumesGrown Hibernated Unprotected BacktrackIgnored
        NameConflict ParametersIneffective WritesBlocked ProvisioningBlocked AutoPaused Resuming
        TablesNeedRepair FaultStarted FaultEnded EngineDowngrade ReplicationFailed SwitchoverStarted
        SwitchoverCompleted SwitchoverFailed InvalidConfiguration);
}

#[test]
fn labels_and_annotations_keep_their_spellings() {
    for (current, released) in [
        (names::LABEL_NAME, "app.kubernetes.io/name"),
        (names::LABEL_INSTANCE, "app.kubernetes.io/instance"),
        (names::LABEL_COMPONENT, "app.kubernetes.io/component"),
        (names::LABEL_MANAGED_BY, "app.kubernetes.io/managed-by"),
        (names::LABEL_ROLE, "borealis.dev/role"),
        (names::LABEL_EPOCH, "borealis.dev/epoch"),
        (names::ANNOTATION_FAILOVER_TO, "borealis.dev/failover-to"),
        (names::ANNOTATION_BACKTRACK_TO, "borealis.dev/backtrack-to"),
        (names::ANNOTATION_SNAPSHOT, "borealis.dev/snapshot"),
        (names::ANNOTATION_DELETE_SNAPSHOT, "borealis.dev/delete-snapshot"),
        (names::ANNOTATION_PAUSED, "borealis.dev/paused"),
        (names::APPLICATION, "borealis"),
        (names::OPERATOR, "borealis-operator"),
        (names::ARCHIVE, "archive"),
        (names::ANNOTATION_RESUME, "borealis.dev/resume"),
        (names::ANNOTATION_GREEN_OF, "borealis.dev/green-of"),
        (names::ANNOTATION_ENDPOINT_NAME, "borealis.dev/endpoint-name"),
        (names::ANNOTATION_REPLACED_BY, "borealis.dev/replaced-by"),
    ] {
        assert_eq!(current, released);
    }
}
