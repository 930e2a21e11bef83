//! Command-line arguments of the playground.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use crds::target_time::TargetTime;

use crate::blue_green::commands::BlueGreenCommand;
use crate::dns_names::Domain;
use crate::fault_test::TestArgs;
use crate::object_store::RestoreFromStoreArgs;
use crate::run_command::RunArgs;
use crate::timed_faults::BreakCommand;
use crate::verify::VerifyArgs;

const EXAMPLES: &str = "\
Examples:
  borealis-node playground up --detach    Start one writer, two replicas and six storage nodes
  borealis-node playground connect        Open a MySQL prompt on the writer
  borealis-node playground kill writer    Cause a failover
  borealis-node playground down           Stop the cluster and delete its data";

/// Arguments of `borealis-node playground`.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct PlaygroundArgs {
    #[command(subcommand)]
    pub(crate) command: PlaygroundCommand,
    /// Directory for the playground's data, logs and password. Default: the playground that you started last
    /// in $XDG_DATA_HOME/borealis or ~/.local/share/borealis.
    #[arg(
        long,
        value_name = "DIR",
        env = "BOREALIS_PLAYGROUND_DIR",
        global = true,
        help_heading = "Global options"
    )]
    pub(crate) data_dir: Option<PathBuf>,
    /// Cluster to act on if the playground has several, such as green or old blue of a blue/green deployment.
    /// Default: the cluster that has the manifest's name.
    #[arg(long, value_name = "NAME", global = true, help_heading = "Global options")]
    pub(crate) cluster: Option<String>,
}

impl PlaygroundArgs {
    /// Returns whether this process writes to a log file rather than to the user's terminal.
    pub fn runs_in_background(&self) -> bool {
        matches!(&self.command, PlaygroundCommand::Up(args) if args.supervise)
    }
}

#[derive(Subcommand, Debug)]
pub(crate) enum PlaygroundCommand {
    /// Start a cluster and print its endpoints.
    ///
    /// Without --data-dir, the data is stored in ~/.local/share/borealis/playground. If that directory holds a
    /// cluster with another name, the new cluster gets the directory playground-NAME beside it.
    #[command(
        after_help = "Examples:\n  borealis-node playground up\n  borealis-node playground up -f examples/multi-master.yaml --detach\n  borealis-node playground up --from-snapshot shop.snapshot --data-dir ./copy"
    )]
    Up(Box<UpArgs>),
    /// Show the cluster's health, endpoints, instances and storage nodes.
    #[command(
        after_help = "Examples:\n  borealis-node playground status\n  borealis-node playground status -o json"
    )]
    Status(OutputArgs),
    /// Run the mysql client on the cluster, as the database administrator.
    #[command(
        after_help = "Examples:\n  borealis-node playground connect\n  borealis-node playground connect reader -- -e 'SELECT @@aurora_server_id'\n  borealis-node playground connect < dump.sql"
    )]
    Connect(ConnectArgs),
    /// Print the logs of one node, or of all nodes.
    #[command(
        after_help = "Examples:\n  borealis-node playground logs --tail 50\n  borealis-node playground logs writer --follow"
    )]
    Logs(LogsArgs),
    /// List the playgrounds in the default data directories.
    #[command(after_help = "Example:\n  borealis-node playground list")]
    List(OutputArgs),
    /// Check a manifest without starting a cluster.
    #[command(
        after_help = "Examples:\n  borealis-node playground validate -f cluster.yaml\n  borealis-node playground validate -f - < cluster.yaml"
    )]
    Validate {
        /// AuroraCluster manifest, or - for standard input.
        #[arg(short = 'f', long = "file", value_name = "FILE")]
        file: PathBuf,
    },
    /// Run a program, such as a test suite, with a temporary cluster in memory.
    ///
    /// The program finds the cluster in $DATABASE_URL, $DATABASE_READER_URL, $DATABASE_WRITER_URLS, $MYSQL_HOST,
    /// $MYSQL_TCP_PORT, $MYSQL_UNIX_PORT, $MYSQL_USER, $MYSQL_PWD and $MYSQL_DATABASE. Its playground commands act on that
    /// cluster. When it exits, the cluster is deleted and the processes that it has left are killed.
    ///
    /// The variables of the mysql image, such as $MYSQL_ROOT_PASSWORD, create the accounts and the database. The file
    /// borealis.toml in the current directory may hold the options.
    ///
    /// Exit codes: the program's, 128 plus the number of a signal, 125 if the cluster or its setup fails or nothing read
    /// from a stale reader, 126 if the program cannot be run, 127 if it is not found.
    #[command(
        after_help = "Examples:\n  borealis-node playground run -- pytest\n  borealis-node playground run --init schema.sql --mode multi-master -- go test ./...\n  borealis-node playground run --setup 'npm run migrate' --reader stale -- npm test\n  MYSQL_ROOT_PASSWORD=secret MYSQL_DATABASE=shop borealis-node playground run --port 3306 -- mvn test"
    )]
    Run(Box<RunArgs>),
    /// Run a program through Aurora's failures and through races, and report what it does wrong.
    ///
    /// The program must connect to $DATABASE_URL, do the same work in every run, and exit with 0 if it succeeds.
    /// Exit codes: 0 if no scenario fails, 1 if one does, 2 if nothing could be judged, 3 if scenarios or writing
    /// requests are left untested, 130 if interrupted.
    #[command(
        after_help = "Examples:\n  borealis-node playground test --init schema.sql -- python checkout.py\n  borealis-node playground test -f cluster.yaml --setup 'npm run migrate' --junit faults.xml -- npm test\n  borealis-node playground test --init schema.sql --mode multi-master --race 'python book.py bob' -- python book.py ann"
    )]
    Test(Box<TestArgs>),
    /// Kill processes (SIGKILL). The processes stay down until you run `start`.
    ///
    /// If you select the writer as `writer` or by its zone, the command waits for the new writer and reports
    /// the failover time. `stop` and `pause` do the same.
    #[command(
        after_help = "Examples:\n  borealis-node playground kill writer\n  borealis-node playground kill shop-storage-0 shop-storage-1\n  borealis-node playground kill zone-1"
    )]
    Kill(ProcessTargetArgs),
    /// Shut down processes gracefully (SIGTERM). The processes stay down until you run `start`.
    #[command(after_help = "Example:\n  borealis-node playground stop writer")]
    Stop(ProcessTargetArgs),
    /// Start processes that were killed or stopped.
    #[command(
        after_help = "Examples:\n  borealis-node playground start shop-0\n  borealis-node playground start zone-1"
    )]
    Start(ProcessTargetArgs),
    /// Freeze processes (SIGSTOP) to simulate a host that hangs or loses its network.
    #[command(after_help = "Example:\n  borealis-node playground pause writer")]
    Pause(ProcessTargetArgs),
    /// Resume paused processes (SIGCONT).
    #[command(after_help = "Example:\n  borealis-node playground resume shop-0")]
    Resume(ProcessTargetArgs),
    /// Erase a storage node's disk. The node restarts and copies the data from the other storage nodes.
    #[command(after_help = "Example:\n  borealis-node playground lose-disk shop-storage-3")]
    LoseDisk(ProcessTargetArgs),
    /// Keep nodes down, freeze them or isolate them for a time, as `kubectl aurora break` does.
    #[command(subcommand)]
    #[command(
        after_help = "Examples:\n  borealis-node playground break freeze writer --for 30s\n  borealis-node playground break isolate zone-2 --direction inbound\n  borealis-node playground break heal"
    )]
    Break(BreakCommand),
    /// Switch the writer role over to a replica (single-master mode), and report the new writer.
    #[command(
        after_help = "Examples:\n  borealis-node playground failover\n  borealis-node playground failover shop-1"
    )]
    Failover {
        /// Replica to promote. Default: the replica with the lowest promotion tier.
        #[arg(value_name = "NAME")]
        target: Option<String>,
    },
    /// End all fault rules, like ALTER SYSTEM END SIMULATION, even if the cluster has no free connection.
    #[command(after_help = "Example:\n  borealis-node playground end-simulation")]
    EndSimulation,
    /// Simulate Aurora's DNS delay, replica lag, failover time and connection limit. With no arguments, show
    /// the current settings.
    #[command(
        after_help = "Examples:\n  borealis-node playground realism aurora\n  borealis-node playground realism aurora staleEndpointSeconds=5\n  borealis-node playground realism off"
    )]
    Realism {
        /// `aurora` for the preset, `off`, or individual settings, which may also follow `aurora`:
        /// staleEndpointSeconds=10 replicaLagMilliseconds=50 minFailoverSeconds=6 maxFailoverSeconds=16
        /// resumeSeconds=15 instanceClass=db.t4g.medium auroraFailures=true auroraDefaults=true.
        /// The arguments replace all earlier settings.
        #[arg(value_name = "SETTING")]
        settings: Vec<String>,
    },
    /// Simulate a network partition between a node and the rest of the cluster, or between two nodes.
    /// Requires `up --partitionable`. Client connections are not affected.
    #[command(alias = "cut")]
    #[command(
        after_help = "Examples:\n  borealis-node playground partition shop-0\n  borealis-node playground partition shop-0 shop-storage-1 --one-way"
    )]
    Partition {
        /// Instance or storage node to isolate, as named in `status`.
        #[arg(value_name = "NAME")]
        name: String,
        /// Node to disconnect NAME from. Default: all of its peers.
        #[arg(value_name = "PEER")]
        peer: Option<String>,
        /// Close existing connections and refuse new ones, so that both sides notice immediately. By default,
        /// connections stay open and traffic stalls.
        #[arg(long, conflicts_with = "one_way")]
        refuse: bool,
        /// Block only the traffic that NAME sends. NAME still receives traffic.
        #[arg(long)]
        one_way: bool,
    },
    /// Remove network partitions: those between two nodes, those of one node, or all.
    #[command(
        after_help = "Examples:\n  borealis-node playground heal\n  borealis-node playground heal shop-0"
    )]
    Heal {
        /// Node whose partitions to remove. Default: remove all partitions.
        #[arg(value_name = "NAME")]
        name: Option<String>,
        /// Remove only the partition between NAME and this node.
        #[arg(value_name = "PEER")]
        peer: Option<String>,
    },
    /// Create a snapshot that contains all acknowledged writes. Writes are not blocked.
    #[command(
        after_help = "Examples:\n  borealis-node playground snapshot before-migration\n  borealis-node playground snapshot --export shop.snapshot"
    )]
    Snapshot {
        /// Name of the snapshot. Default: snapshot-1, snapshot-2 and so on. With --export and no name,
        /// only the file is kept.
        #[arg(value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        output: SnapshotOutputArgs,
    },
    /// List snapshots, or delete or export one.
    #[command(
        after_help = "Examples:\n  borealis-node playground snapshots -o json\n  borealis-node playground snapshots before-migration --delete"
    )]
    Snapshots(SnapshotsArgs),
    /// Start an independent copy of the cluster from its current state, a snapshot or a point in time.
    #[command(
        after_help = "Examples:\n  borealis-node playground clone --to ./copy\n  borealis-node playground clone --at 5m --to ./earlier"
    )]
    Clone(CloneArgs),
    /// Rewind the cluster in place to a point in time. The current state is saved as a snapshot, and you can
    /// backtrack again to a later time. Requires spec.backtrackWindow in the manifest.
    #[command(
        after_help = "Examples:\n  borealis-node playground backtrack 5m\n  borealis-node playground backtrack --to 2026-12-24T08:30:00Z"
    )]
    Backtrack(BacktrackArgs),
    /// Restore the cluster in place from a snapshot. The current state is saved as another snapshot.
    #[command(after_help = "Example:\n  borealis-node playground restore before-migration")]
    Restore {
        /// Snapshot to restore, as listed by `snapshots`.
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        options: RestoreOptions,
    },
    /// Verify that the snapshots, the archive and the backup in the object store can be restored. Checks all
    /// checksums and writes nothing to the object store.
    #[command(
        after_help = "Examples:\n  borealis-node playground verify\n  borealis-node playground verify --only snapshots"
    )]
    Verify(VerifyArgs),
    /// List what an upgrade to version 8.4 would refuse or break. Exits with code 1 if it would be refused.
    #[command(after_help = "Example:\n  borealis-node playground upgrade-check")]
    UpgradeCheck(OutputArgs),
    /// Rehearse a change on a copy of the cluster, and then switch over to the copy. Requires the binary log.
    #[command(subcommand)]
    #[command(
        after_help = "Examples:\n  borealis-node playground blue-green create --engine-version 8.4\n  borealis-node playground blue-green switchover\n  borealis-node playground blue-green delete --delete-old"
    )]
    BlueGreen(BlueGreenCommand),
    /// Stop the cluster and delete its data, except snapshots. Asks for confirmation on a terminal.
    #[command(
        after_help = "Examples:\n  borealis-node playground down --keep-data\n  borealis-node playground down --yes"
    )]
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
    /// Delete the snapshot. Clusters created from the snapshot are not affected.
    #[arg(long, requires = "name", conflicts_with_all = ["export", "output"])]
    pub(crate) delete: bool,
    #[command(flatten)]
    pub(crate) output: SnapshotOutputArgs,
}

#[derive(Args, Debug)]
pub(crate) struct SnapshotOutputArgs {
    /// Export the snapshot's live rows to a new file that you can share or copy to another host.
    #[arg(long, value_name = "FILE")]
    pub(crate) export: Option<PathBuf>,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = OutputFormat::Table, conflicts_with = "export")]
    pub(crate) output: OutputFormat,
}

#[derive(Args, Debug)]
pub(crate) struct OutputArgs {
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = OutputFormat::Table)]
    pub(crate) output: OutputFormat,
}

#[derive(Args, Debug)]
pub(crate) struct ConnectArgs {
    /// `cluster`, `reader` or the name of an instance. Default: the cluster endpoint, or in multi-master mode
    /// the first ready instance.
    #[arg(value_name = "ENDPOINT")]
    pub(crate) endpoint: Option<String>,
    /// Arguments for the mysql client. Option files are read only if the first argument is --defaults-file or
    /// --defaults-extra-file.
    #[arg(value_name = "MYSQL_ARGS", last = true)]
    pub(crate) client_arguments: Vec<OsString>,
}

#[derive(Args, Debug)]
pub(crate) struct LogsArgs {
    /// Instance or storage node as named in `status`, or `writer`. Default: all logs, merged by time.
    #[arg(value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Keep printing new lines until you press Ctrl-C.
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Print only the last N lines. Default: all lines.
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) tail: Option<usize>,
}

#[derive(Args, Debug)]
pub(crate) struct BacktrackArgs {
    /// How far to rewind, such as 90s, 5m or 1h30m.
    #[arg(value_name = "AGO", required_unless_present = "to")]
    pub(crate) ago: Option<TargetTime>,
    /// Point in time to rewind to, such as 2026-12-24T08:30:00Z.
    #[arg(long, value_name = "TIME", conflicts_with = "ago")]
    pub(crate) to: Option<TargetTime>,
    #[command(flatten)]
    pub(crate) options: RestoreOptions,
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
    pub(crate) at: Option<TargetTime>,
    /// Manifest for the clone. The clone's mode, instances and number of storage nodes may differ from the
    /// source's.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// First MySQL port of the clone, as for `up`.
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct UpArgs {
    /// AuroraCluster manifest, in the same format as on Kubernetes, or - for standard input. Default: the
    /// manifest of the existing data or snapshot, or else one writer, two replicas and six storage nodes.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// IP address for the endpoints, instances and console to listen on, such as 0.0.0.0 to accept clients
    /// from other hosts. Default: loopback only.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "domain", help_heading = "Network options")]
    pub(crate) bind: Option<IpAddr>,
    /// First MySQL port. Consecutive ports go to the cluster endpoint, the reader endpoint and the instances
    /// (multi-master: only the instances). Use 0 for any free ports. Default: the ports of the last run, or else
    /// 3306. If they are in use, free ports.
    #[arg(long, value_name = "PORT", help_heading = "Network options")]
    pub(crate) port: Option<u16>,
    /// Give each endpoint an Aurora-style DNS name under DOMAIN and its own address in 127.0.0.0/8, all with
    /// the same port. Prints the lines to add to /etc/hosts.
    #[arg(long, value_name = "DOMAIN", help_heading = "Network options")]
    pub(crate) domain: Option<Domain>,
    /// Give each endpoint its own address in 127.0.0.0/8, all with the same port, without DNS names.
    #[arg(long, conflicts_with = "bind", help_heading = "Network options")]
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
    #[arg(
        long,
        value_name = "PORT",
        conflicts_with_all = ["bind", "console", "partitionable", "from_snapshot", "from_store", "take_over_store"],
        help_heading = "Network options"
    )]
    pub(crate) aws: Option<u16>,
    /// Port of the web console, which shows the cluster and injects faults. Default: the port of the last run,
    /// or a free port.
    #[arg(long, value_name = "PORT", help_heading = "Console options")]
    pub(crate) console: Option<u16>,
    /// Serve no web console.
    #[arg(long, hide = true, conflicts_with = "console")]
    pub(crate) no_console: bool,
    /// Make the console read-only: no fault injection and no SQL.
    #[arg(long, help_heading = "Console options")]
    pub(crate) read_only: bool,
    /// Keep one copy of the data, whatever the manifest says. Only a temporary cluster may, because it never starts again.
    #[arg(long, hide = true)]
    pub(crate) one_storage_node: bool,
    /// Path of a Unix socket that leads to the writer.
    #[arg(long, hide = true, value_name = "PATH")]
    pub(crate) socket: Option<PathBuf>,
    /// Return when the cluster is ready, and keep it running in the background until `down`.
    #[arg(long)]
    pub(crate) detach: bool,
    /// Size of each instance's row cache, in bytes. Default: a sixteenth of the host's memory, between 256 MiB and 1 GiB.
    #[arg(long, value_name = "BYTES")]
    pub(crate) cache_bytes: Option<u64>,
    /// Proxy all connections between nodes so that `partition` can simulate network partitions. The proxy
    /// reduces performance.
    #[arg(long, help_heading = "Network options")]
    pub(crate) partitionable: bool,
    /// How long to wait for the cluster to be ready, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub(crate) wait: u64,
    /// Run as the background process of `up --detach`.
    #[arg(long, hide = true)]
    pub(crate) supervise: bool,
    /// Copy of the manifest that the foreground process of `up --detach` has validated.
    #[arg(long, hide = true, value_name = "FILE", requires = "supervise")]
    pub(crate) accepted_manifest: Option<PathBuf>,
    /// Create the cluster from a snapshot: a file written by `snapshot --export`, or a snapshot directory.
    #[arg(long, alias = "seed", value_name = "FILE", help_heading = "Restore options")]
    pub(crate) from_snapshot: Option<PathBuf>,
    /// Skip verification of the snapshot, because it has just been verified.
    #[arg(long, hide = true, requires = "from_snapshot")]
    pub(crate) skip_verification: bool,
    #[command(flatten)]
    pub(crate) store: RestoreFromStoreArgs,
    /// Container options and manifest fields that have no effect, each with a warning to show in the status.
    #[arg(skip)]
    pub(crate) ignored_options: Vec<(String, String)>,
    /// Set if this is the cluster of the container image.
    #[arg(skip)]
    pub(crate) container: Option<ContainerDatabase>,
}

/// How a container treats the manifest's `spec.database`. The MySQL image creates a database only on request,
/// and only at the first start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ContainerDatabase {
    /// Whether the user has asked for the database, so that the console and `connect` can select it.
    pub(crate) exists: bool,
    /// Whether the instances create the database whenever it is missing.
    pub(crate) created_by_instances: bool,
}

impl UpArgs {
    /// Returns whether a user started the cluster directly or in a container. Clusters started by the RDS API
    /// keep running after any failure.
    pub(crate) fn is_started_by_user(&self) -> bool {
        !self.supervise || self.accepted_manifest.is_some() || self.container.is_some()
    }
    /// Returns whether each endpoint has its own address and all share one port.
    pub(crate) fn uses_shared_port(&self) -> bool {
        self.one_port || self.domain.is_some()
    }
    /// Returns the IP address that endpoints, instances and the console listen on.
    pub(crate) fn bind_ip(&self) -> IpAddr {
        self.bind.unwrap_or(Ipv4Addr::LOCALHOST.into())
    }
    /// Returns the options that every other cluster of the data directory inherits. The caller adds the port.
    pub(crate) fn inherited_arguments(&self) -> Vec<String> {
        let mut all = vec![format!("--wait={}", self.wait)];
        all.extend(self.bind.map(|ip| format!("--bind={ip}")));
        all.extend(self.domain.as_ref().map(|domain| format!("--domain={}", domain.as_str())));
        all.extend(self.cache_bytes.map(|bytes| format!("--cache-bytes={bytes}")));
        all.extend(self.store.store_keys.as_ref().map(|file| format!("--store-keys={}", file.display())));
        let has_rds_api = self.aws.is_some();
        let flags = [
            (self.one_port || has_rds_api && self.domain.is_none(), "--one-port"),
            (self.iam || has_rds_api, "--iam"),
            (self.read_only, "--read-only"),
            (self.partitionable, "--partitionable"),
        ];
        all.extend(flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag.to_owned()));
        all
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable tables.
    Table,
    /// JSON, for scripts.
    Json,
}

#[derive(Args, Debug)]
pub(crate) struct ProcessTargetArgs {
    /// Instances or storage nodes as named in `status`, `writer` for the current writer, or a zone such as
    /// zone-1 for all of its nodes.
    #[arg(value_name = "TARGET", required = true)]
    pub(crate) targets: Vec<String>,
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Up {
        #[command(flatten)]
        args: UpArgs,
    }

    fn inherit(options: &str) -> UpArgs {
        let parent = Up::parse_from(["up"].into_iter().chain(options.split(' '))).args;
        Up::parse_from([vec!["up".to_owned()], parent.inherited_arguments()].concat()).args
    }

    #[test]
    fn other_clusters_inherit_the_store_keys_and_a_read_only_console() {
        for parent in ["--aws=0", "--bind=0.0.0.0"] {
            let child = inherit(&format!("{parent} --store-keys=keys.env --read-only"));
            assert_eq!(child.store.store_keys, Some(PathBuf::from("keys.env")), "{parent}");
            assert!(child.read_only, "{parent}");
        }
    }

    #[test]
    fn clusters_of_the_rds_api_share_a_port_and_accept_iam_tokens() {
        for parent in ["--aws=0", "--aws=0 --domain=rds.test"] {
            let child = inherit(parent);
            assert!(child.uses_shared_port() && child.iam && child.aws.is_none(), "{parent}");
        }
        let child = inherit("--wait=5");
        assert!(!child.uses_shared_port() && !child.iam);
    }
}
