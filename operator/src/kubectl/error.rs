//! The errors of the plugin's commands.

use std::io;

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
    #[error("this namespace has several clusters; use --cluster to select one of: {0}")]
    AmbiguousCluster(String),
    #[error("cluster {cluster} has no instance {instance}; its instances are: {available}")]
    NoInstance { instance: String, cluster: String, available: String },
    #[error("no cluster in this namespace has an instance or storage node named {pod}")]
    UnknownPod { pod: String },
    #[error("kubectl port-forward to {to} failed; see the error above")]
    PortForward { to: String },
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
    #[error("the image of {pod} may be too old for `verify`: run `kubectl aurora upgrade --cluster {name}`")]
    ImageTooOld { pod: String, name: String },
    #[error("failed to create cluster {name}; see the error above")]
    CreateCluster { name: String },
    #[error("failed to write {output}; see the error above")]
    WriteReport { output: String },
    #[error("cluster {cluster} has no instance that accepts writes")]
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
    #[error("cluster {cluster} has no pods in zone {zone}")]
    EmptyZone { cluster: String, zone: String },
    #[error("{node} has no disk; name a storage node instead")]
    NoDisk { node: String },
    #[error(
        "{pod} is still reachable: this Kubernetes cluster's network plugin does not enforce NetworkPolicies"
    )]
    PartitionNotEnforced { pod: String },
    #[error(
        "the operator has not started the backtrack: check that it is running and that its version supports backtracks"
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
    #[error("failed to create the NetworkPolicy; see the error above")]
    CreateNetworkPolicy,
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
