//! Command-line arguments of the playground.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use crds::moments::When;

use crate::domain::Domain;
use crate::object_store::RestoreFromStoreArgs;
use crate::verify::VerifyArgs;

/// Arguments of `borealis-node playground`.
#[derive(Args, Debug)]
pub struct PlaygroundArgs {
    #[command(subcommand)]
    pub(crate) command: PlaygroundCommand,
    /// Directory for the playground's data, logs and password. Default: $XDG_DATA_HOME/borealis/playground,
    /// or ~/.local/share/borealis/playground.
    #[arg(long, value_name = "DIR", env = "BOREALIS_PLAYGROUND_DIR", global = true)]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Subcommand, Debug)]
pub(crate) enum PlaygroundCommand {
    /// Start a cluster and print its endpoints.
    Up(Box<UpArgs>),
    /// Show the endpoints, instances and storage nodes.
    Status {
        /// Output format.
        #[arg(short = 'o', long = "output", value_enum, default_value_t = OutputFormat::Table)]
        output: OutputFormat,
    },
    /// Kill a process (SIGKILL). It stays down until you run `start`.
    Kill(ProcessNameArgs),
    /// Shut down a process gracefully (SIGTERM) and wait for it to exit. It stays down until you run `start`.
    Stop(ProcessNameArgs),
    /// Start a process that was killed or stopped.
    Start(ProcessNameArgs),
    /// Freeze a process (SIGSTOP) to simulate a host that hangs or loses its network.
    Pause(ProcessNameArgs),
    /// Resume a paused process (SIGCONT).
    Resume(ProcessNameArgs),
    /// Erase a storage node's disk. The node restarts and copies the data from the other storage nodes.
    LoseDisk(ProcessNameArgs),
    /// Switch the writer role over to a replica (single-master mode), as for planned maintenance.
    #[command(name = "failover")]
    FailOver {
        /// Replica to promote. Default: the replica with the lowest promotion tier.
        #[arg(value_name = "NAME")]
        to: Option<String>,
    },
    /// Simulate Aurora's DNS delay, replica lag, failover time and connection limit. With no arguments, show
    /// the current settings.
    Realism {
        /// `aurora` for the preset, `off`, or individual settings, which may also follow `aurora`:
        /// staleEndpointSeconds=10 replicaLagMilliseconds=50 minFailoverSeconds=6 maxFailoverSeconds=16
        /// instanceClass=db.t4g.medium.
        #[arg(value_name = "WORD")]
        words: Vec<String>,
    },
    /// Simulate a network partition between a node and the rest of the cluster, or between two nodes.
    /// Requires `up --cuttable`. Client connections are not affected.
    Cut {
        /// Instance or storage node to isolate, as named in `status`.
        #[arg(value_name = "NAME")]
        name: String,
        /// Node to disconnect it from. Default: all of its peers. Instances connect only to storage nodes.
        #[arg(value_name = "NAME")]
        other: Option<String>,
        /// Close existing connections and refuse new ones, so that both sides notice immediately. By default,
        /// connections stay open and traffic stalls.
        #[arg(long, conflicts_with = "one_way")]
        refuse: bool,
        /// Block only the traffic that the first NAME sends. It still receives traffic.
        #[arg(long)]
        one_way: bool,
    },
    /// Remove network partitions: those between two nodes, those of one node, or all.
    Heal {
        /// Node whose partitions to remove. Default: remove all partitions.
        #[arg(value_name = "NAME")]
        name: Option<String>,
        /// Remove only the partition between the first NAME and this node.
        #[arg(value_name = "NAME")]
        other: Option<String>,
    },
    /// Create a snapshot that contains all acknowledged writes. Writes are not blocked.
    Snapshot {
        /// Name of the snapshot. Default: snapshot-1, snapshot-2 and so on.
        #[arg(value_name = "NAME")]
        name: Option<String>,
        /// Export the snapshot's live rows to a new file that you can share or copy to another host. Without
        /// NAME, only the file is kept.
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// List snapshots, or delete or export one.
    Snapshots(SnapshotsArgs),
    /// Start an independent copy of the cluster from its current state, a snapshot or a point in time.
    Clone(CloneArgs),
    /// Rewind the cluster in place to a point in time. The current state is saved as a snapshot, and you can
    /// backtrack again to a later time. Requires spec.backtrackWindow in the manifest.
    Backtrack(BacktrackArgs),
    /// Restore the cluster in place from a snapshot. The current state is saved as another snapshot.
    Restore {
        /// Snapshot to restore, as listed by `snapshots`.
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        going: RestoreOptions,
    },
    /// Verify that the snapshots, the archive and the backup in the object store can be restored. Checks all
    /// checksums and writes nothing to the object store.
    Verify(VerifyArgs),
    /// Stop the cluster and delete its data, except snapshots. Asks for confirmation on a terminal.
    Down {
        /// Keep the data, password and logs for the next `up` in the same directory.
        #[arg(long)]
        keep_data: bool,
        /// Delete the data without asking for confirmation.
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Args, Debug)]
pub(crate) struct SnapshotsArgs {
    /// Snapshot to show, delete or export. Default: list all snapshots.
    #[arg(value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Delete the snapshot. Clusters created from it are not affected.
    #[arg(long, requires = "name")]
    pub(crate) delete: bool,
    /// Export the snapshot's live rows to a new file.
    #[arg(long, value_name = "FILE", requires = "name", conflicts_with = "delete")]
    pub(crate) output: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct BacktrackArgs {
    /// How far to rewind, such as 90s, 5m or 1h30m.
    #[arg(value_name = "AGO", required_unless_present = "to")]
    pub(crate) ago: Option<When>,
    /// Point in time to rewind to, such as 2026-12-24T08:30:00Z.
    #[arg(long, value_name = "TIME", conflicts_with = "ago")]
    pub(crate) to: Option<When>,
    #[command(flatten)]
    pub(crate) going: RestoreOptions,
}

#[derive(Args, Debug)]
pub(crate) struct RestoreOptions {
    /// Proceed even if the current state cannot be saved as a snapshot, for example because too many storage
    /// nodes are down or have lost their disks.
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Args, Debug)]
pub(crate) struct CloneArgs {
    /// Directory for the clone's data, logs and password.
    #[arg(long, value_name = "DIR")]
    pub(crate) to: PathBuf,
    /// Clone from this snapshot instead of the current state.
    #[arg(long, value_name = "NAME")]
    pub(crate) snapshot: Option<String>,
    /// Clone from this point in time: 2026-12-24T08:30:00Z, or 5m for five minutes ago.
    #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
    pub(crate) at: Option<When>,
    /// Manifest for the clone. Its mode, instances and number of storage nodes may differ from the source's.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// First MySQL port of the clone, as for `up`.
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct UpArgs {
    /// AuroraCluster manifest, in the same format as on Kubernetes. Default: the manifest of the existing
    /// data or snapshot, or else one writer, two replicas and six storage nodes.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Create the cluster from a snapshot: a file written by `snapshot --output`, or a snapshot directory.
    #[arg(long, value_name = "FILE")]
    pub(crate) seed: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) store: RestoreFromStoreArgs,
    /// Skip verification of the snapshot, because it has just been verified.
    #[arg(long, hide = true, requires = "seed")]
    pub(crate) trusted: bool,
    /// IP address for the endpoints, instances and console to listen on, such as 0.0.0.0 to accept clients
    /// from other hosts. Default: loopback only.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "domain")]
    pub(crate) bind: Option<IpAddr>,
    /// First MySQL port. Consecutive ports go to the cluster endpoint, the reader endpoint and the instances
    /// (multi-master: only the instances). Use 0 for any free ports. Default: 3306, or free ports if it is in
    /// use.
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Give each endpoint an Aurora-style DNS name under DOMAIN and its own address in 127.0.0.0/8, all with
    /// the same port. Prints the lines to add to /etc/hosts.
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Option<Domain>,
    /// Give each endpoint its own address in 127.0.0.0/8, all with the same port, without DNS names.
    #[arg(long, conflicts_with = "bind")]
    pub(crate) one_port: bool,
    /// Create the cluster without instances. They are added while it runs.
    #[arg(long, hide = true)]
    pub(crate) no_instances: bool,
    /// Name of the database administrator of a new cluster.
    #[arg(long, hide = true, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Accept IAM authentication tokens signed with the access key `test`, or with the keys in
    /// BOREALIS_IAM_KEYS.
    #[arg(long, hide = true)]
    pub(crate) iam: bool,
    /// Serve the Amazon RDS API on this port, for `aws rds`, the AWS SDKs and Terraform. Without a manifest,
    /// no cluster exists until a client creates one.
    #[arg(long, value_name = "PORT", conflicts_with_all = ["bind", "console", "cuttable"])]
    pub(crate) aws: Option<u16>,
    /// Port of the web console, which shows the cluster and injects faults. Default: a free port.
    #[arg(long, value_name = "PORT")]
    pub(crate) console: Option<u16>,
    /// Make the console read-only: no fault injection and no SQL.
    #[arg(long)]
    pub(crate) read_only: bool,
    /// Return when the cluster is ready, and keep it running in the background until `down`.
    #[arg(long)]
    pub(crate) detach: bool,
    /// Size of each instance's row cache, in bytes. Default: 256 MiB.
    #[arg(long, value_name = "BYTES")]
    pub(crate) cache_bytes: Option<u64>,
    /// Proxy all connections between nodes so that `cut` can simulate network partitions. Reduces
    /// performance.
    #[arg(long)]
    pub(crate) cuttable: bool,
    /// How long to wait for the cluster to be ready, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub(crate) wait: u64,
    /// Run as the background process of `up --detach`.
    #[arg(long, hide = true)]
    pub(crate) supervise: bool,
    /// Copy of the manifest that the foreground process of `up --detach` has validated.
    #[arg(long, hide = true, value_name = "FILE", requires = "supervise")]
    pub(crate) accepted_manifest: Option<PathBuf>,
    /// Container server options that have no effect, each with a warning to show in the status.
    #[arg(skip)]
    pub(crate) ignored_options: Vec<(String, String)>,
}

impl UpArgs {
    /// Returns whether each endpoint has its own address and all share one port.
    pub(crate) fn uses_shared_port(&self) -> bool {
        self.one_port || self.domain.is_some()
    }
    /// Returns the IP address that endpoints, instances and the console listen on.
    pub(crate) fn bind_ip(&self) -> IpAddr {
        self.bind.unwrap_or(Ipv4Addr::LOCALHOST.into())
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable tables.
    Table,
    /// JSON, for scripts.
    Json,
}

#[derive(Args, Debug)]
pub(crate) struct ProcessNameArgs {
    /// Instance or storage node, as named in `status`.
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
}
