//! The errors of the plugin's commands.

use std::io;

use super::watch::ClientError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PluginError {
    #[error("failed to run {program}: check that it is installed and on your PATH")]
    Spawn {
        program: String,
        #[source]
        source: io::Error,
    },
    #[error("{stderr}")]
    KubectlFailed { stderr: String },
    #[error("failed to parse the output of kubectl")]
    InvalidOutput(#[source] serde_json::Error),
    #[error("no AuroraCluster found in this namespace; use --namespace to select another")]
    NoCluster,
    #[error(
        "this namespace has several clusters; name one of them as the first argument or with --cluster: {0}"
    )]
    AmbiguousCluster(String),
    #[error("cluster {cluster} has no instance {instance}; its instances are: {available}")]
    NoInstance { instance: String, cluster: String, available: String },
    #[error("cluster {cluster} has no endpoint {endpoint:?}; its endpoints are: {available}")]
    NoEndpoint { cluster: String, endpoint: String, available: String },
    #[error("cluster {cluster} is hibernated: set spec.hibernated to false to resume it")]
    Hibernated { cluster: String },
    #[error("reconciliation of cluster {cluster} is paused: remove the annotation borealis.dev/paused first")]
    Paused { cluster: String },
    #[error("cluster {cluster} has no credentials yet: run `kubectl aurora status {cluster}` to see why")]
    NotReconciled { cluster: String },
    #[error(
        "`kubectl {verb}` did not respond within {seconds} s: check the connection to the Kubernetes API server"
    )]
    RequestTimeout { verb: String, seconds: u64 },
    #[error(
        "{operation} did not finish within {seconds} s and may still be running: check its progress with `kubectl aurora status`, and use --timeout to wait longer"
    )]
    OperationTimeout { operation: String, seconds: u64 },
    #[error("the verification did not finish within {seconds} s: use --timeout to wait longer")]
    VerifyTimeout { seconds: u64 },
    #[error("failed to start the plugin's threads")]
    Runtime(#[source] io::Error),
    #[error("failed to install signal handlers")]
    Signals(#[source] io::Error),
    #[error("failed to forward a port to {to}")]
    PortForward {
        to: String,
        #[source]
        source: Box<PluginError>,
    },
    #[error("cannot listen on 127.0.0.1:{port} (choose other ports with --port)")]
    Listen {
        port: u16,
        #[source]
        source: io::Error,
    },
    #[error("{count} consecutive ports from {first_port} would exceed 65535: choose a lower --port")]
    PortRange { first_port: u16, count: usize },
    #[error("the port-forward has reached its limit of {0} connections")]
    ConnectionLimit(usize),
    #[error("the endpoint {service} has no ready instance")]
    NoBackend { service: String },
    #[error("no instance of the endpoint {service} responded within {seconds} s")]
    EndpointTimeout { service: String, seconds: u64 },
    #[error(
        "{cluster} is a single-master cluster, so `watch` writes through its cluster endpoint: omit the instance names"
    )]
    SingleMasterInstances { cluster: String },
    #[error("failed to create the table {table} ({cause})")]
    WatchSetup { table: String, cause: ClientError },
    #[error("cannot check for lost rows, because the table {table} could not be read ({cause})")]
    WatchCheck { table: String, cause: ClientError },
    #[error(
        "acknowledged rows are missing, starting with ID {first}; the table {table} is kept for inspection"
    )]
    RowsLost { table: String, first: u64 },
    #[error("the container is not running")]
    ContainerNotRunning,
    #[error("the process of {pod} is still running after SIGQUIT: check `kubectl logs {pod}`")]
    StillRunning { pod: String },
    #[error("{time} is in the future; the current time is {now}")]
    FutureTime { time: String, now: String },
    #[error("cluster {cluster} cannot be restored to {time}; the earliest restorable time is {earliest}")]
    TimeTooEarly { cluster: String, time: String, earliest: String },
    #[error("a backtrack of {cluster} to {to} is already running: wait until it has finished")]
    BacktrackInProgress { cluster: String, to: String },
    #[error(
        "another backtrack of {cluster} was requested meanwhile, so the cluster will be restored to {to} instead"
    )]
    BacktrackSuperseded { cluster: String, to: String },
    #[error("cluster {name} already exists: choose another name for the clone")]
    ClusterExists { name: String },
    #[error(
        "a deleted cluster named {name} has left its volumes: choose another name, or erase that cluster's data with `kubectl delete pvc -l {selector}`"
    )]
    LeftoverVolumes { name: String, selector: String },
    #[error("cluster {name} was deleted before it became ready")]
    ClusterDeleted { name: String },
    #[error(
        "the clone {name} cannot become ready: {cause}. To remove the clone, run `kubectl delete auroracluster {name}`"
    )]
    CloneFailed { name: String, cause: String },
    #[error(
        "invalid snapshot name {0:?}: use up to 63 letters, digits, dots, hyphens and underscores, start with a letter or digit, and do not use the name of a scheduled snapshot"
    )]
    InvalidSnapshotName(String),
    #[error(
        "{cluster} is the cluster's name; add a name for the snapshot, as in `kubectl aurora snapshot {cluster} monday`"
    )]
    MissingSnapshotName { cluster: String },
    #[error("cluster {cluster} already has a snapshot named {name}: choose another name")]
    SnapshotExists { cluster: String, name: String },
    #[error("cluster {cluster} has no snapshot named {name}")]
    NoSnapshot { cluster: String, name: String },
    #[error("pod {name} did not report the status of a storage node")]
    NoStorageStatus { name: String },
    #[error("{node} is not running on a new volume yet: run `kubectl describe pod {node}` to see why")]
    ReplacementTimeout { node: String },
    #[error("{name} has no archive pod and therefore no backups: set spec.backtrackWindow or spec.backup")]
    NoArchive { name: String },
    #[error("failed to write {output}; see the error above")]
    WriteReport { output: String },
    #[error(
        "cluster {cluster} has no instance that accepts writes: run `kubectl aurora status {cluster}` to see why"
    )]
    NoWriter { cluster: String },
    #[error(
        "no console Service found in namespace {operator}: pass the operator's namespace with --operator-namespace, or install its Helm chart with console.enabled=true"
    )]
    NoConsole { operator: String },
    #[error(
        "{cause}. The upgrade is stalled and the other pods are unchanged; upgrade to a working image to continue, or to the previous image to roll back"
    )]
    UpgradeStalled { cause: String },
    #[error("cannot fail over {name}: in a multi-master cluster every instance is already a writer")]
    MultiMasterFailover { name: String },
    #[error(
        "no instance was promoted within {seconds} s: check that the operator is running, and see the events in `kubectl describe auroracluster {name}`"
    )]
    FailoverTimeout { seconds: u64, name: String },
    #[error("{unknown} is not an instance or storage node of cluster {cluster}")]
    PodNotInCluster { unknown: String, cluster: String },
    #[error("cluster {cluster} has no pod or zone named {target}; choose one of: {available}")]
    UnknownTarget { target: String, cluster: String, available: String },
    #[error("in a multi-master cluster every instance is a writer; name one of them: {instances}")]
    SeveralWriters { instances: String },
    #[error("the writer changes during a fault: name the instance, or no target to end all faults")]
    HealWriter,
    #[error("cannot kill the process of {pod}, and deleting the pod instead would end its fault")]
    KillDuringFault {
        pod: String,
        #[source]
        source: Box<PluginError>,
    },
    #[error("cannot start the fault of {pod}")]
    StartFault {
        pod: String,
        #[source]
        source: Box<PluginError>,
    },
    #[error("cannot end the fault of {pod}")]
    EndFault {
        pod: String,
        #[source]
        source: Box<PluginError>,
    },
    #[error("cluster {cluster} has no pods in zone {zone}")]
    EmptyZone { cluster: String, zone: String },
    #[error("{node} has no disk; name a storage node instead")]
    NoDisk { node: String },
    #[error(
        "{pod} is still reachable, because the network plugin does not apply NetworkPolicies to open connections: use `kubectl aurora break isolate {pod}` instead"
    )]
    PartitionNotEnforced { pod: String },
    #[error(
        "the operator has not started the backtrack, so the request was withdrawn: check that the operator is running and that its version supports backtracks"
    )]
    BacktrackTimeout,
    #[error(
        "the operator has not started the upgrade: check that it is running and that its version supports upgrades"
    )]
    UpgradeTimeout,
    #[error("{node} is not a storage node of cluster {cluster}")]
    NoStorageNode { node: String, cluster: String },
    #[error(
        "only {healthy} other storage nodes are healthy, but {needed} are needed to rebuild {node}: restore {unhealthy} first"
    )]
    NoQuorum { node: String, healthy: usize, needed: usize, unhealthy: String },
    #[error(
        "refusing to replace healthy node {node} while {unhealthy} is unhealthy: check that you named the right node"
    )]
    HealthyNode { node: String, unhealthy: String },
    #[error("{node} has not caught up with the other storage nodes: try again later")]
    CatchUpTimeout { node: String },
    #[error(
        "the operator has not responded: check that it is running and that its version supports snapshots"
    )]
    SnapshotTimeout,
    /// The operator did not carry out a request. Holds the message of its event or condition.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    InvalidRealism(String),
    #[error("failed to write {path}")]
    Write {
        path: String,
        #[source]
        source: io::Error,
    },
}
