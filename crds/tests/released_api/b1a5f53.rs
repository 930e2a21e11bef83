//! The items that release b1a5f53 added.

use crds::node_api::command;
use crds::*;

#[allow(unused_imports, reason = "the compiler checks that the items exist")]
mod items {
    use crds::AutoPause as _;
    use crds::auto_pause::{AutoPause, AutoPauseStage, AutoPauseStatus};
    use crds::backup::{BackupLocation, BackupPart, ObjectStoreBackup, ObjectStoreSpec};
    use crds::bootstrap::{
        ObjectStoreRestore, ObjectStoreSource, RecoverySource, SnapshotSource, SourceCluster,
    };
    use crds::certificates::ServerCertificates;
    use crds::cluster::{ClusterMode as _, IntOrString};
    use crds::conditions::ConditionReason;
    use crds::maintenance::MaintenanceWindow;
    use crds::manifest::{FieldShape, parse_among_other_objects};
    use crds::names::{ANNOTATION_RESUME, ClusterDomain, InvalidClusterDomain};
    use crds::node_api::command::{
        AdminUser, ArchiveCommand, BackupOptions, BackupSource, BackupTakeoverPolicy,
        BootstrapStorageCommand, BucketOptions, CACHE_FLAG, CommandLine, InstanceCommand, InstanceIdentity,
        NODE_BINARY, NodeOptions, NodeTlsOptions, PARAMETER_FLAG, RebuildFromArchiveCommand,
        RecoverFromBackupCommand, StorageCommand,
    };
    use crds::node_api::{
        AddressHints, BaseBackupRequest, ClusterMode as _, InstanceSettings, NodeTlsMode as _,
        ObjectStoreStatus, PauseRequest, RestorePointRequest, StepDownRequest, WATCH_TIMEOUT_SECONDS,
        WriteTrace, WriterSlotPosition, WriterSlotStatus, key_authorization,
    };
    use crds::node_tls::{
        Authorities, CERTIFICATE_SECONDS, CERTIFICATE_VALIDITY_SECONDS, CertificateAuthorities, Issued,
        IssuedCertificate, RENEWAL_SECONDS, peer_name,
    };
    use crds::operations::{
        AuroraBacktrack, AuroraBacktrackSpec, AuroraBacktrackStatus, AuroraSnapshot, AuroraSnapshotSpec,
        AuroraSnapshotStatus, BacktrackRecord, DeletionPolicy, OperationHistory, OperationPhase,
        OperationReason, OperationStatus, SnapshotRecord,
    };
    use crds::pod_settings::{
        Capabilities, ContainerSecurityContext, EnvVar, EnvVarSource, FieldReference, KeyReference as _,
        PodSecurityContext, ResourceFieldReference, SeLinuxOptions, SecurityProfile, Sidecar, Sysctl, Volume,
        VolumeMount, is_reserved_container, is_reserved_path, is_reserved_variable, is_reserved_volume,
    };
    use crds::quantity::parse_quantity;
    use crds::realism::max_failover_delay;
    use crds::resource::{AuroraCluster, definitions};
    use crds::scheduling::{
        Affinity, LabelSelector, LocalReference, NodeAffinity, NodeSelector, NodeSelectorTerm, PodAffinity,
        PodAffinityTerm, PreferredNode, PreferredPod, Requirement, TopologySpreadConstraint,
    };
    use crds::setup::{
        DatabaseSpec, GrantSpec, ImportProgress, ImportSource, ImportTlsMode, InitScript, JOURNAL_DATABASE,
        KeyReference as _, SetupSpec, SetupStatus, UserSpec,
    };
    use crds::snapshots::{DueSnapshots, is_valid_name};
    use crds::target_time::{TargetTime, When, format_unix_ms, shown};
    use crds::tls::NodeTlsMode as _;
}

/// The compiler checks this function; it is never called.
const _: fn() = || {
    has_fields!(auto_pause::AutoPause: after);
    has_fields!(auto_pause::AutoPauseStatus: stage since generation blocked_by);
    has_fields!(backup::ObjectStoreBackup: s3 retention);
    has_fields!(backup::ObjectStoreSpec: s3);
    has_fields!(backup::S3Spec: service_account_name);
    has_fields!(bootstrap::BootstrapSpec: import init_sql);
    has_fields!(bootstrap::ObjectStoreRestore: cluster moment snapshot volume s3);
    has_fields!(bootstrap::ObjectStoreSource: cluster time snapshot volume s3);
    has_fields!(bootstrap::SnapshotSource: cluster name time);
    has_fields!(bootstrap::SourceCluster: cluster snapshot time);
    has_fields!(certificates::ServerCertificates: authority certificate key);
    has_fields!(cluster::AuroraClusterSpec: auto_pause databases users);
    has_fields!(cluster::PodTemplate: pod_security_context security_context env volumes volume_mounts
        sidecars);
    has_fields!(command::ArchiveCommand: node dir window listen backup snapshots_dir);
    has_fields!(command::BackupOptions: bucket retention ownership);
    has_fields!(command::BootstrapStorageCommand: cluster archive target_time name data_dir replace tls);
    has_fields!(command::BucketOptions: bucket prefix endpoint region credentials);
    has_fields!(command::InstanceCommand: node identity listen advertised_port cache_bytes user password_file
        tls_dir database linger parameters);
    has_fields!(command::NodeOptions: cluster mode storage_addresses http zone tls);
    has_fields!(command::RebuildFromArchiveCommand: archive_dir target_time into);
    has_fields!(command::RecoverFromBackupCommand: cluster into restore_id source snapshot);
    has_fields!(command::StorageCommand: node id data_dir listen snapshots_dir);
    has_fields!(node_api::AddressHints: storage);
    has_fields!(node_api::BaseBackupRequest: into);
    has_fields!(node_api::InstanceSettings: parameters tier);
    has_fields!(node_api::InstanceStatus: idle_seconds refuses_clients);
    has_fields!(node_api::ObjectStoreStatus: earliest_restorable_time latest_restorable_time trouble);
    has_fields!(node_api::PauseRequest: if_idle_seconds);
    has_fields!(node_api::RestorePointRequest: moment);
    has_fields!(node_api::SettingsStatus: ineffective);
    has_fields!(node_api::StepDownRequest: to epoch);
    has_fields!(node_api::WriteTrace: position begun rows bytes votes decided committed);
    has_fields!(node_api::WriterSlotPosition: seat epoch seq);
    has_fields!(node_api::WriterSlotStatus: seat epoch run active);
    has_fields!(node_tls::IssuedCertificate: certificate key);
    has_fields!(operations::AuroraBacktrackSpec: cluster time snapshot);
    has_fields!(operations::AuroraBacktrackStatus: operation target_time start_time completion_time);
    has_fields!(operations::AuroraSnapshotSpec: cluster deletion_policy);
    has_fields!(operations::AuroraSnapshotStatus: operation snapshot_time size volume_snapshot);
    has_fields!(operations::BacktrackRecord: name uid to phase message target_time start_time
        completion_time);
    has_fields!(operations::OperationHistory: snapshots backtracks);
    has_fields!(operations::OperationStatus: observed_generation phase conditions);
    has_fields!(operations::SnapshotRecord: name time deletion_policy);
    has_fields!(pod_settings::Capabilities: add drop);
    has_fields!(pod_settings::ContainerSecurityContext: run_as_user run_as_group run_as_non_root
        allow_privilege_escalation privileged read_only_root_filesystem capabilities se_linux_options
        seccomp_profile app_armor_profile);
    has_fields!(pod_settings::EnvVar: name value value_from);
    has_fields!(pod_settings::EnvVarSource: secret_key config_map_key field resource_field);
    has_fields!(pod_settings::FieldReference: api_version field_path);
    has_fields!(pod_settings::KeyReference: name key optional);
    has_fields!(pod_settings::PodSecurityContext: run_as_user run_as_group run_as_non_root fs_group
        fs_group_change_policy supplemental_groups supplemental_groups_policy se_linux_options
        se_linux_change_policy seccomp_profile app_armor_profile sysctls);
    has_fields!(pod_settings::ResourceFieldReference: container_name resource divisor);
    has_fields!(pod_settings::SeLinuxOptions: user role kind level);
    has_fields!(pod_settings::SecurityProfile: kind localhost_profile);
    has_fields!(pod_settings::Sidecar: name image other_fields);
    has_fields!(pod_settings::Sysctl: name value);
    has_fields!(pod_settings::Volume: name source);
    has_fields!(pod_settings::VolumeMount: name mount_path read_only sub_path sub_path_expr
        mount_propagation);
    has_fields!(scheduling::Affinity: node pod pod_anti);
    has_fields!(scheduling::LabelSelector: labels expressions);
    has_fields!(scheduling::LocalReference: name);
    has_fields!(scheduling::NodeAffinity: required preferred);
    has_fields!(scheduling::NodeSelector: terms);
    has_fields!(scheduling::NodeSelectorTerm: expressions fields);
    has_fields!(scheduling::PodAffinity: required preferred);
    has_fields!(scheduling::PodAffinityTerm: selector namespaces namespace_selector topology_key
        match_label_keys mismatch_label_keys);
    has_fields!(scheduling::PreferredNode: weight preference);
    has_fields!(scheduling::PreferredPod: weight term);
    has_fields!(scheduling::Requirement: key operator values);
    has_fields!(scheduling::TopologySpreadConstraint: max_skew topology_key when_unsatisfiable selector
        min_domains node_affinity_policy node_taints_policy match_label_keys);
    has_fields!(setup::DatabaseSpec: name character_set collation);
    has_fields!(setup::GrantSpec: privileges database table);
    has_fields!(setup::ImportProgress: stage attempts tables tables_copied tables_verified rows_copied
        rows_estimated bytes_copied);
    has_fields!(setup::ImportSource: host port secret_name databases tls);
    has_fields!(setup::InitScript: name config_map_key_ref secret_key_ref);
    has_fields!(setup::KeyReference: name key);
    has_fields!(setup::SetupSpec: import databases users scripts);
    has_fields!(setup::SetupStatus: revision completed_scripts manages_users import);
    has_fields!(setup::UserSpec: name host password_secret_key_ref require_tls grants);
    has_fields!(snapshots::DueSnapshots: make remove);
    has_fields!(status::AuroraClusterStatus: auto_pause incomplete_backtrack handled_annotations operations
        setup);
    has_fields!(status::StorageSummary: archive_size);
    has_fields!(validate::ValidatedCluster: auto_pause setup);
    has_methods!(auto_pause::AutoPause: from_seconds duration);
    has_methods!(backup::BackupLocation: as_str word);
    has_methods!(backup::S3Spec: bucket_options);
    has_methods!(cluster::AuroraClusterSpec: has_archive);
    has_methods!(command::ArchiveCommand: build);
    has_methods!(command::BootstrapStorageCommand: build);
    has_methods!(command::BucketOptions: build);
    has_methods!(command::CommandLine: container_command into_strings);
    has_methods!(command::InstanceCommand: build);
    has_methods!(command::RebuildFromArchiveCommand: build);
    has_methods!(command::RecoverFromBackupCommand: build);
    has_methods!(command::StorageCommand: build);
    has_methods!(endpoints::CustomEndpoint: includes);
    has_methods!(maintenance::MaintenanceWindow: parse contains);
    has_methods!(names::ClusterDomain: host);
    has_methods!(names::ClusterName: is_valid archive_stateful_set archive_namesake);
    has_methods!(node_api::BaseBackupRequest: http);
    has_methods!(node_api::ClusterMode: argument);
    has_methods!(node_api::InstanceSettings: http);
    has_methods!(node_api::NodeTlsMode: argument);
    has_methods!(node_api::RestorePointRequest: http);
    has_methods!(node_api::StepDownRequest: http);
    has_methods!(node_tls::CertificateAuthorities: new rotate trust_bundle issue renewed believed);
    has_methods!(operations::AuroraBacktrackSpec: target);
    has_methods!(operations::BacktrackRecord: matches);
    has_methods!(operations::OperationHistory: is_empty snapshot backtrack);
    has_methods!(realism::RealismSpec: describe_with_parameters);
    has_methods!(setup::UserSpec: generated_secret_name);
    has_methods!(target_time::TargetTime: milliseconds to_unix_ms);
    has_methods!(validate::ValidatedCluster: effective_backtrack_window tiers);
    has_variants!(auto_pause::AutoPauseStage: Active Pausing Paused Resuming);
    has_variants!(backup::BackupLocation: Snapshots Archive Store);
    has_variants!(bootstrap::RecoverySource: Store Volume);
    has_variants!(cluster::IntOrString: Int Text);
    has_variants!(command::AdminUser: Name File);
    has_variants!(command::BackupSource: Bucket ArchiveCopy);
    has_variants!(command::BackupTakeoverPolicy: WhenFree TakeOver Drill);
    has_variants!(command::InstanceIdentity: FromHostname Explicit);
    has_variants!(manifest::FieldShape: Any Object Map List);
    has_variants!(node_api::ClusterMode: SingleMaster MultiMaster);
    has_variants!(node_api::NodeTlsMode: Disabled Preferred Required);
    has_variants!(operations::DeletionPolicy: Retain Delete);
    has_variants!(operations::OperationPhase: Pending Running Completed Failed Deleted);
    has_variants!(operations::OperationReason: ClusterNotFound ClusterNotReady ClusterPaused ArchiveDisabled
        ArchiveNotReady Queued InProgress Retrying Succeeded AlreadyCompleted Refused Interrupted
        SnapshotDeleted);
    has_variants!(setup::ImportTlsMode: VerifyIdentity Required Disabled);
    has_variants!(target_time::TargetTime: Ago At);
};

#[test]
fn conditions_and_reasons_keep_their_spellings() {
    prints_as_variant_name!(conditions::ConditionType: ParametersIneffective Imported DatabasesApplied
        InitSQLApplied UsersApplied);
    prints_as_variant_name!(conditions::ConditionReason: AsSpecified InstancesStarting StorageStarting
        WriterServing NoWriter QuorumReached QuorumLost InstancesUnavailable StorageUnavailable NothingMissing
        InvalidSpec UpToDate Replacing Stalled ParametersRefused Growing GrowthRefused Hibernated Backtracking
        Paused Unprotected ProtectionUnknown Begun Beginning Recording RecordingStarts HistoryMissing
        ArchiveTrouble Stored StoringStarts StoreTrouble Kept SnapshotInTheMaking SnapshotTrouble NameConflict
        NoEffect StorageUnreachable PodCreationRefused VolumeNotBound PodUnschedulable ImagePullFailed
        PodStartFailed SourceUnavailable ObjectRejected RequestNotLowered SetupPending SetupRunning
        SetupFailed OutcomeUnknown SetupComplete AutoPaused Resuming);
    prints_as_variant_name!(conditions::Phase: AutoPaused Resuming);
    prints_as_variant_name!(conditions::EventReason: BacktrackIgnored NameConflict ParametersIneffective
        WritesBlocked ProvisioningBlocked AutoPaused Resuming);
}

#[test]
fn labels_and_annotations_keep_their_spellings() {
    assert_eq!(names::ANNOTATION_RESUME, "borealis.dev/resume");
}
