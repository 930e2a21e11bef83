//! The items that release 953ef06 (0.3.0) added.

use crds::*;

#[allow(unused_imports, reason = "the compiler checks that the items exist")]
mod items {
    use crds::realism::simulated_replica_lag;
}

/// The compiler checks this function; it is never called.
const _: fn() = || {
    has_fields!(blue_green::AuroraBlueGreen: metadata spec status);
    has_fields!(blue_green::AuroraBlueGreenSpec: blue green switchover timeout_seconds);
    has_fields!(blue_green::AuroraBlueGreenStatus: observed_generation phase details green endpoint_name switchover
        seconds_behind resume_at conditions);
    has_fields!(blue_green::GreenSpec: name engine_version parameters);
    has_fields!(blue_green::ResumePosition: file position);
    has_fields!(cluster::AuroraClusterSpec: delete_volumes replication);
    has_fields!(cluster::ServiceSpec: node_ports);
    has_fields!(replication::MissingSecretKey: secret key);
    has_fields!(replication::ReplicationSpec: host port secret_name tls log_file log_position auto_position
        applied_gtids);
    has_fields!(replication::ValidatedReplication: host port secret_name tls start);
    has_fields!(setup::SetupStatus: manages_replication);
    has_fields!(status::AuroraClusterStatus: faults);
    has_fields!(status::FaultSummary: node kind until);
    has_fields!(validate::ValidatedCluster: delete_volumes replication);
    let _ = |validated: replication::ValidatedReplication| validated.source(|_| None).is_ok();
    has_methods!(status::FaultSummary: describe);
    has_variants!(blue_green::DeploymentState: Provisioning Available SwitchoverInProgress SwitchoverCompleted
        SwitchoverFailed InvalidConfiguration);
};

#[test]
fn conditions_and_annotations_keep_their_spellings() {
    prints_as_variant_name!(conditions::ConditionType: TablesNeedRepair SpecApplied Replicating Replaced);
    prints_as_variant_name!(conditions::ConditionReason: LeftByEarlierRelease ChangePending EndpointsPending
        ReplicationRunning ReplicationConnecting ReplicationStopped ReplicationFailed SwitchedOver);
    prints_as_variant_name!(conditions::EventReason: TablesNeedRepair FaultStarted FaultEnded EngineDowngrade
        ReplicationFailed SwitchoverStarted SwitchoverCompleted SwitchoverFailed InvalidConfiguration);
    assert_eq!(blue_green::FINALIZER, "borealis.dev/blue-green");
    assert_eq!(names::ANNOTATION_GREEN_OF, "borealis.dev/green-of");
    assert_eq!(names::ANNOTATION_ENDPOINT_NAME, "borealis.dev/endpoint-name");
    assert_eq!(names::ANNOTATION_REPLACED_BY, "borealis.dev/replaced-by");
}
