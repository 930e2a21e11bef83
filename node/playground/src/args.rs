//! The command lines of the playground.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use crds::moments::When;

use crate::domain::Domain;
use crate::store::StoreArgs;
use crate::verify::VerifyArgs;

/// Arguments of `borealis-node playground`.
#[derive(Args, Debug)]
pub struct PlaygroundArgs {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Directory of the playground's data, logs and password.
    /// Default: $XDG_DATA_HOME/borealis/playground, or ~/.local/share/borealis/playground.
    #[arg(long, value_name = "DIR", env = "BOREALIS_PLAYGROUND_DIR", global = true)]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Starts a cluster and prints its endpoints: that of a manifest, or the usual one.
    Up(Box<UpArgs>),
    /// Shows endpoints, instances and storage nodes.
    Status {
        /// Form of the answer.
        #[arg(short = 'o', long = "output", value_enum, default_value_t = Output::Table)]
        output: Output,
    },
    /// Kills a process at once (SIGKILL); it stays dead until `start`.
    Kill(NameArgs),
    /// Asks a process to end in order (SIGTERM) and waits for it; it stays down until `start`.
    Stop(NameArgs),
    /// Starts a killed or stopped process again.
    Start(NameArgs),
    /// Freezes a process (SIGSTOP), as a machine that hangs or loses its network.
    Pause(NameArgs),
    /// Lets a paused process go on (SIGCONT).
    Resume(NameArgs),
    /// Empties a storage node's disk: it starts again, and gets a copy of the data from the others.
    LoseDisk(NameArgs),
    /// Has the writer hand over (single-master mode), as before a repair of its machine.
    #[command(name = "failover")]
    FailOver {
        /// The replica that takes over; without it the one with the best promotion tier.
        #[arg(value_name = "NAME")]
        to: Option<String>,
    },
    /// Has the cluster behave less well than it can, as Aurora does; without words it says how it behaves now. docs/realism.md
    /// says what each value is for.
    Realism {
        /// `aurora`, `off`, or what there shall be: staleEndpointSeconds=10 replicaLagMilliseconds=50 minFailoverSeconds=6
        /// maxFailoverSeconds=16 instanceClass=db.t4g.medium; these also behind `aurora`.
        #[arg(value_name = "WORD")]
        words: Vec<String>,
    },
    /// Cuts a member off from the others, or from one of them; needs `up --cuttable`. Clients are not cut off.
    Cut {
        /// The instance or storage node to cut off, as `status` names it.
        #[arg(value_name = "NAME")]
        name: String,
        /// From whom; without it from everybody that it talks to (instances talk to storage nodes only).
        #[arg(value_name = "NAME")]
        other: Option<String>,
        /// Breaks connections and refuses new ones, so that everybody notices at once. Without it the cut is silent:
        /// connections stay open and nothing moves.
        #[arg(long, conflicts_with = "one_way")]
        refuse: bool,
        /// Loses only what the first NAME sends; what is sent to it arrives.
        #[arg(long)]
        one_way: bool,
    },
    /// Ends cuts: those between two members, those of one member, or all.
    Heal {
        /// A member whose cuts end; without it all cuts end.
        #[arg(value_name = "NAME")]
        name: Option<String>,
        /// Only the cuts between the first NAME and this one.
        #[arg(value_name = "NAME")]
        other: Option<String>,
    },
    /// Keeps the cluster as it is now: with everything that has been acknowledged, and no write waits for it.
    Snapshot {
        /// What it is called; without it snapshot-1 and so on.
        #[arg(value_name = "NAME")]
        name: Option<String>,
        /// Writes its live rows into one new file, for others or another machine. Without a name it is only there.
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Lists snapshots, or removes one.
    Snapshots(SnapshotsArgs),
    /// Starts a second cluster that begins with what this one has now, or had at a snapshot. Then they have nothing to do with
    /// each other.
    Clone(CloneArgs),
    /// Takes the cluster back to a moment, or forwards again, in place. Its state before is kept as a snapshot. The manifest has
    /// to say how long the history is kept: spec.backtrackWindow.
    Backtrack(BacktrackArgs),
    /// Takes the cluster back to a snapshot, in place. Its state before is kept as another one.
    Restore {
        /// The snapshot, as `snapshots` names it.
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        going: GoingBack,
    },
    /// Proves that the snapshots, the archive and the store can be restored. Compares all checksums, and writes nothing to the store.
    Verify(VerifyArgs),
    /// Ends all processes and deletes the data, except snapshots. On a terminal it asks first.
    Down {
        /// Keeps rows, password and logs, for the next `up` on the same directory.
        #[arg(long)]
        keep_data: bool,
        /// Deletes the data without asking.
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Args, Debug)]
pub(crate) struct SnapshotsArgs {
    /// One of them; without it all are listed.
    #[arg(value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Removes it. Clusters that began from it stay as they are.
    #[arg(long, requires = "name")]
    pub(crate) delete: bool,
    /// Writes its live rows into one new file.
    #[arg(long, value_name = "FILE", requires = "name", conflicts_with = "delete")]
    pub(crate) output: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct BacktrackArgs {
    /// How long ago, such as 90s, 5m or 1h30m.
    #[arg(value_name = "AGO", required_unless_present = "to")]
    pub(crate) ago: Option<When>,
    /// The moment itself, such as 2026-12-24T08:30:00Z.
    #[arg(long, value_name = "TIME", conflicts_with = "ago")]
    pub(crate) to: Option<When>,
    #[command(flatten)]
    pub(crate) going: GoingBack,
}

#[derive(Args, Debug)]
pub(crate) struct GoingBack {
    /// Goes back even if the present state cannot be kept, as when too many storage nodes are down or have lost their disks.
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Args, Debug)]
pub(crate) struct CloneArgs {
    /// Directory of the new playground's data, logs and password.
    #[arg(long, value_name = "DIR")]
    pub(crate) to: PathBuf,
    /// Begins with this snapshot instead of the present.
    #[arg(long, value_name = "NAME")]
    pub(crate) snapshot: Option<String>,
    /// Begins with what there was at this moment: 2026-12-24T08:30:00Z, or 5m for five minutes ago.
    #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
    pub(crate) at: Option<When>,
    /// A manifest of its own: mode, instances and number of storage nodes may differ.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// First port for MySQL, as for `up`.
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct UpArgs {
    /// Manifest with one AuroraCluster, the same that Kubernetes takes. Without it the cluster whose data or snapshot is there,
    /// or one writer and two replicas over six storage nodes.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Begins a new cluster with the rows of a snapshot: a file of `snapshot --output`, or a directory of `snapshots`.
    #[arg(long, value_name = "FILE")]
    pub(crate) seed: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) store: StoreArgs,
    /// That snapshot was verified a moment ago.
    #[arg(long, hide = true, requires = "seed")]
    pub(crate) trusted: bool,
    /// Where endpoints, instances and the console listen, such as 0.0.0.0 for clients on other machines. Without it they
    /// are reached from this machine only.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "domain")]
    pub(crate) bind: Option<IpAddr>,
    /// First port for MySQL: the cluster endpoint, then the reader endpoint, then the instances
    /// (multi-master: the instances). Without it 3306, or free ports where those are taken; 0: free ports.
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Gives every endpoint a name under DOMAIN, as Aurora does, an address of its own in 127.0.0.0/8 and the same port;
    /// prints the lines that the hosts file needs.
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Option<Domain>,
    /// The same without names: every endpoint has an address of its own, and all have one port.
    #[arg(long, conflicts_with = "bind")]
    pub(crate) one_port: bool,
    /// A new cluster begins without instances: they are added while it runs.
    #[arg(long, hide = true)]
    pub(crate) no_instances: bool,
    /// The database user of a new cluster.
    #[arg(long, hide = true, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Instances take tokens of IAM that are signed with the access key `test`, unless BOREALIS_IAM_KEYS names others.
    #[arg(long, hide = true)]
    pub(crate) iam: bool,
    /// Serves the API of Amazon RDS on this port, for `aws rds`, SDKs and Terraform. Without a manifest there is no cluster
    /// before a client makes one.
    #[arg(long, value_name = "PORT", conflicts_with_all = ["bind", "console", "cuttable"])]
    pub(crate) aws: Option<u16>,
    /// Port of the console, a page that shows the cluster and breaks it; without it a free one.
    #[arg(long, value_name = "PORT")]
    pub(crate) console: Option<u16>,
    /// The console only shows: nobody can break anything there, or speak SQL.
    #[arg(long)]
    pub(crate) read_only: bool,
    /// Returns when the cluster is ready; it goes on in the background until `down`.
    #[arg(long)]
    pub(crate) detach: bool,
    /// Memory for cached rows of each instance, in bytes.
    #[arg(long, value_name = "BYTES")]
    pub(crate) cache_bytes: Option<u64>,
    /// Leads every connection between members through this process, so that `cut` can cut it. Costs some speed.
    #[arg(long)]
    pub(crate) cuttable: bool,
    /// How long to wait for the cluster to be ready, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub(crate) wait: u64,
    /// This process is the background half of `up --detach`.
    #[arg(long, hide = true)]
    pub(crate) supervise: bool,
    /// The manifest as the foreground half has read it.
    #[arg(long, hide = true, value_name = "FILE", requires = "supervise")]
    pub(crate) accepted_manifest: Option<PathBuf>,
    /// A container's server options that are not parameters, each with a warning for the status.
    #[arg(skip)]
    pub(crate) ignored_options: Vec<(String, String)>,
}

impl UpArgs {
    /// Whether every endpoint has an address of its own.
    pub(crate) fn has_one_port(&self) -> bool {
        self.one_port || self.domain.is_some()
    }
    /// Where it all listens.
    pub(crate) fn ip(&self) -> IpAddr {
        self.bind.unwrap_or(Ipv4Addr::LOCALHOST.into())
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Output {
    /// For people.
    Table,
    /// For programs.
    Json,
}

#[derive(Args, Debug)]
pub(crate) struct NameArgs {
    /// An instance or a storage node, as `status` names it.
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
}
