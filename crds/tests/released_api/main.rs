//! The released public items of `crds`. A program that uses them must keep compiling, and the released names
//! of labels, annotations, conditions and reasons must keep their spellings. Only add to these files.
#![cfg(feature = "k8s")]

use crds::*;

macro_rules! has_fields {
    ($type:path: $($field:ident)*) => { let _ = |value: $type| { $(let _ = &value.$field;)* }; };
}
macro_rules! has_variants {
    ($module:ident::$type:ident: $($variant:ident)*) => {
        let _ = |value: $module::$type| [$(matches!(value, $module::$type::$variant { .. })),*];
    };
}
macro_rules! has_methods {
    ($type:path: $($method:ident)*) => { $(let _ = <$type>::$method;)* };
}
macro_rules! prints_as_variant_name {
    ($type:path: $($variant:ident)*) => { $(assert_eq!(<$type>::$variant.to_string(), stringify!($variant));)* };
}

mod b1a5f53;
mod v0_2_0;
mod v0_3_0;

#[allow(unused_imports, reason = "the compiler checks that the items exist")]
mod items {
    use crds::backup::{Backup, BackupSpec, S3Spec, StoreSpec, VolumeSnapshotsSpec};
    use crds::bootstrap::{BootstrapSpec, FromSnapshot, FromStore, Origin, PointInTime, Recovery, Source};
    use crds::certificates::{CertificateError, Certificates, issue};
    use crds::cluster::{
        API_VERSION, AuroraClusterSpec, CredentialsSpec, GROUP, IntOrText, KIND, MaintenanceSpec, Mode,
        PodTemplate, Resources, ServiceSpec, ServiceType, StorageSpec, Toleration, VERSION,
    };
    use crds::conditions::{ConditionType, EventReason, Phase, Reason};
    use crds::endpoints::{CustomEndpoint, EndpointSpec};
    use crds::maintenance::Window;
    use crds::manifest::{AuroraClusterManifest, ManifestMetadata, SPEC, Shape, parse};
    use crds::moments::{When, shown};
    use crds::names::{
        ANNOTATION_BACKTRACK_TO, ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_FAILOVER_TO, ANNOTATION_PAUSED,
        ANNOTATION_SNAPSHOT, APPLICATION, ARCHIVE, ClusterName, Component, LABEL_COMPONENT, LABEL_EPOCH,
        LABEL_INSTANCE, LABEL_MANAGED_BY, LABEL_NAME, LABEL_ROLE, OPERATOR,
    };
    use crds::node_api::{
        ARCHIVE_PORT, ArchiveStatus, Conflict, HTTP_PORT, InstanceState, InstanceStatus, MYSQL_PORT,
        MomentRequest, NEXT_WRITE_SECONDS, NodeStatus, ResignRequest, Role, STORAGE_PORT, ScrubStatus,
        SeatPosition, SeatStatus, SeedRequest, Settings, SettingsStatus, SnapshotRequest, SnapshotStatus,
        StorageStatus, StoreStatus, Takeover, TakeoverReason, WATCH_HEARTBEAT_SECONDS, WATCH_SILENCE_SECONDS,
        WriteFollowed, WriteVote, basic_authorization,
    };
    use crds::peers::{Authorities, CERTIFICATE_SECONDS, Issued, RENEWAL_SECONDS, peer_name};
    use crds::quantity::units;
    use crds::realism::{Preset, RealismSpec, max_connections, slowest_failover};
    use crds::resource::definition;
    use crds::rules::{
        BOUNDS, ENDPOINT_NAMES_MAX, ENDPOINTS_MAX, INSTANCES_MAX, NAME_LENGTH_MAX, RULES, Rule, TIER_MAX,
    };
    use crds::snapshots::{Due, Schedule, SnapshotsSpec, is_name, scheduled_at};
    use crds::status::{
        AuroraClusterStatus, BacktrackStage, BackupSummary, Condition, EndpointsStatus, FailoverSummary,
        InstanceSummary, RequestedBacktrack, RequestedFailover, SnapshotSummary, StorageNodeSummary,
        StorageSummary,
    };
    use crds::tls::{BetweenNodes, TlsMode, TlsSpec};
    use crds::validate::{SpecError, ValidatedCluster, validate, validate_change, validate_spec};
}

/// The compiler checks this function; it is never called.
const _: fn() = || {
    has_fields!(backup::BackupSpec: store retention snapshots volume_snapshots);
    has_fields!(backup::VolumeSnapshotsSpec: class_name);
    has_fields!(backup::StoreSpec: s3);
    has_fields!(backup::S3Spec: bucket prefix endpoint region secret_name);
    has_fields!(backup::Backup: s3 retention);
    has_fields!(bootstrap::BootstrapSpec: point_in_time snapshot store volume_snapshot);
    has_fields!(bootstrap::PointInTime: cluster time);
    has_fields!(bootstrap::FromSnapshot: cluster name time);
    has_fields!(bootstrap::FromStore: cluster time snapshot volume s3);
    has_fields!(bootstrap::Origin: cluster snapshot time);
    has_fields!(bootstrap::Recovery: cluster moment snapshot volume s3);
    has_fields!(certificates::Certificates: authority certificate key);
    has_fields!(cluster::AuroraClusterSpec: mode image maintenance hibernated deletion_protection
        backtrack_window bootstrap backup instances promotion_tiers storage database credentials parameters
        realism tls service endpoints instance_template storage_template);
    has_fields!(cluster::MaintenanceSpec: window auto_upgrade);
    has_fields!(cluster::StorageSpec: nodes size storage_class_name archive_size);
    has_fields!(cluster::CredentialsSpec: secret_name);
    has_fields!(cluster::ServiceSpec: service_type annotations);
    has_fields!(cluster::PodTemplate: resources node_selector tolerations affinity topology_spread_constraints
        priority_class_name image_pull_secrets service_account_name labels annotations);
    has_fields!(cluster::Resources: requests limits);
    has_fields!(cluster::Toleration: key operator value effect toleration_seconds);
    has_fields!(endpoints::EndpointSpec: instances except only_readers);
    has_fields!(endpoints::CustomEndpoint: name only_readers);
    has_fields!(manifest::AuroraClusterManifest: api_version kind metadata spec);
    has_fields!(manifest::ManifestMetadata: name namespace labels annotations);
    has_fields!(node_api::InstanceStatus: name ordinal run role mode epoch state ready applied lag_ms zone
        writer takeover tier connections storage_nodes outdated_tables endpoint_waits settings between_nodes);
    has_fields!(node_api::StorageStatus: name id run zone membership voting settled ready seats peers refusing
        set_aside scrub ordered between_nodes);
    has_fields!(node_api::ArchiveStatus: name ready earliest_restorable_time latest_restorable_time restorable
        wants_seed trouble recovered store snapshots);
    has_fields!(node_api::SnapshotStatus: name time bytes);
    has_fields!(node_api::StoreStatus: earliest_restorable_time latest_restorable_time trouble);
    has_fields!(node_api::ScrubStatus: stage passes bytes damaged rows_repaired last_finding);
    has_fields!(node_api::SeatStatus: seat epoch run active);
    has_fields!(node_api::SeatPosition: seat epoch seq);
    has_fields!(node_api::WriteFollowed: position begun rows bytes votes decided committed);
    has_fields!(node_api::WriteVote: storage after accepted);
    has_fields!(node_api::Conflict: number at table row winner again);
    has_fields!(node_api::Takeover: from reason milliseconds);
    has_fields!(node_api::ResignRequest: to epoch);
    has_fields!(node_api::SeedRequest: into);
    has_fields!(node_api::MomentRequest: moment);
    has_fields!(node_api::SnapshotRequest: name remove);
    has_fields!(node_api::Settings: parameters tier);
    has_fields!(node_api::SettingsStatus: told at_restart refused);
    has_fields!(peers::Issued: certificate key);
    has_fields!(realism::RealismSpec: preset stale_endpoint_seconds replica_lag_milliseconds
        min_failover_seconds max_failover_seconds instance_class);
    has_fields!(rules::Rule: at expression message);
    has_fields!(snapshots::SnapshotsSpec: schedule keep);
    has_fields!(snapshots::Due: make remove);
    has_fields!(status::AuroraClusterStatus: observed_generation phase updating upgrade_available ready writer
        epoch endpoints instances instance_count selector storage last_failover requested_failover
        requested_backtrack earliest_restorable_time latest_restorable_time backup snapshots snapshot_made
        bootstrap_time credentials_secret conditions);
    has_fields!(status::BackupSummary: earliest_restorable_time latest_restorable_time);
    has_fields!(status::SnapshotSummary: name time size volume_snapshot);
    has_fields!(status::EndpointsStatus: cluster reader instances);
    has_fields!(status::InstanceSummary: name role state ready lag_milliseconds_at_most zone);
    has_fields!(status::StorageSummary: ready quorum size nodes);
    has_fields!(status::StorageNodeSummary: name voting zone);
    has_fields!(status::FailoverSummary: from to reason milliseconds time);
    has_fields!(status::RequestedFailover: to from_epoch deadline);
    has_fields!(status::RequestedBacktrack: to moment stage since);
    has_fields!(status::Condition: condition_type status reason message last_transition_time
        observed_generation);
    has_fields!(tls::TlsSpec: mode between_nodes);
    has_fields!(validate::SpecError: field message);
    has_fields!(validate::ValidatedCluster: name mode image auto_upgrade hibernated deletion_protection
        backtrack_window begins_from recovers backup snapshots volume_snapshots instances storage_nodes
        storage_size storage_class archive_size database secret_name parameters between_nodes service
        endpoints instance_template storage_template);
    has_variants!(bootstrap::Source: Store Volume);
    has_variants!(cluster::Mode: SingleMaster MultiMaster);
    has_variants!(cluster::ServiceType: ClusterIP NodePort LoadBalancer);
    has_variants!(cluster::IntOrText: Int Text);
    has_variants!(manifest::Shape: Any Object Map List);
    has_variants!(moments::When: Ago At);
    has_variants!(names::Component: Instance Storage);
    has_variants!(node_api::NodeStatus: Instance Storage Archive);
    has_variants!(node_api::TakeoverReason: FirstStart Resigned Disconnected Silent);
    has_variants!(node_api::Role: Writer Reader);
    has_variants!(node_api::InstanceState: Starting Recovering Available Isolated Stopping);
    has_variants!(realism::Preset: Aurora);
    has_variants!(status::BacktrackStage: Preparing Stopping Recording Replacing Beginning);
    has_variants!(tls::TlsMode: Disabled);
    has_variants!(tls::BetweenNodes: Disabled Preferred Required);
    has_methods!(backup::S3Spec: arguments);
    has_methods!(cluster::AuroraClusterSpec: goes_back);
    has_methods!(cluster::Mode: argument);
    has_methods!(endpoints::CustomEndpoint: has);
    has_methods!(maintenance::Window: parse contains);
    has_methods!(moments::When: milliseconds);
    has_methods!(names::Component: label);
    has_methods!(names::ClusterName: new is_well_formed as_str instance storage storage_node archive
        archive_set archive_claim archive_selector instances cluster_endpoint reader_endpoint custom_endpoint
        host selector labels ordinal_of);
    has_methods!(node_api::ResignRequest: http);
    has_methods!(node_api::SeedRequest: http);
    has_methods!(node_api::MomentRequest: http);
    has_methods!(node_api::SnapshotRequest: http);
    has_methods!(node_api::Settings: http);
    has_methods!(peers::Authorities: new renewed believed issue);
    has_methods!(realism::RealismSpec: patch describe parameters);
    has_methods!(tls::BetweenNodes: argument);
    has_methods!(validate::ValidatedCluster: window tier);
};

#[test]
fn conditions_and_reasons_keep_their_spellings() {
    prints_as_variant_name!(conditions::ConditionType: Ready WriterAvailable StorageQuorum Progressing
        Degraded Updating Resizing DeletionProtected Bootstrapped Backtrack Backup Snapshots);
    prints_as_variant_name!(conditions::Reason: AsSpecified InstancesStarting StorageStarting WriterServing
        NoWriter QuorumReached QuorumLost InstancesUnavailable StorageUnavailable NothingMissing InvalidSpec
        UpToDate Replacing Stalled ParametersRefused Growing GrowthRefused Hibernated Backtracking Paused
        Unprotected ProtectionUnknown Begun Beginning Recording RecordingStarts HistoryMissing ArchiveTrouble
        Stored StoringStarts StoreTrouble Kept SnapshotInTheMaking SnapshotTrouble);
    prints_as_variant_name!(conditions::Phase: Creating Available Degraded FailingOver QuorumLost Invalid
        Hibernating Hibernated Backtracking);
    prints_as_variant_name!(conditions::EventReason: FailoverRequested FailoverRefused FailoverTimedOut
        Backtracked BacktrackRefused WriterLost WriterPromoted EndpointSwitched BecameReady StorageQuorumLost
        StorageQuorumRestored InvalidSpec CredentialsCreated AutoUpgrade UpdateStarted UpdateStalled
        UpdateFinished ParametersRefused GrowthRefused VolumesGrown Hibernated Unprotected);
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
    ] {
        assert_eq!(current, released);
    }
}
