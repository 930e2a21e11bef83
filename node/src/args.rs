//! The command line of `borealis-node`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use node_instance::server::TokenKeys;
use node_playground::{ContainerArgs, PlaygroundArgs};

use crate::store::{RecoverArgs, StoreArgs};
use crate::verify::VerifyArgs;

/// Borealis: Amazon-Aurora-shaped MySQL clusters, single-master or multi-master.
///
/// One program for every part of a cluster. People start with `playground`; `storage` and `instance` are what
/// the playground and the Kubernetes operator run.
#[derive(Parser, Debug)]
#[command(name = "borealis-node", version, max_term_width = 110)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) role: Role,
    #[command(flatten)]
    pub(crate) telemetry: TelemetryArgs,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Role {
    /// Runs one storage node: a replica of the cluster's volume, which votes on writes.
    Storage(Box<StorageArgs>),
    /// Runs one instance: a MySQL server on the volume.
    Instance(Box<InstanceArgs>),
    /// Keeps the history of a cluster, so that it can go back to any moment.
    Archive(Box<ArchiveArgs>),
    /// Makes a snapshot of a moment out of an archive. The playground uses it.
    #[command(hide = true)]
    Rebuild(RebuildArgs),
    /// Has an empty disk begin from a moment of an archive. The operator uses it.
    #[command(hide = true)]
    Begin(BeginArgs),
    /// Makes a snapshot of a moment out of what an object store has. The playground uses it.
    #[command(hide = true)]
    Recover(RecoverArgs),
    /// Proves that snapshots, an archive and a store can be restored. The playground and the kubectl plugin use it.
    #[command(hide = true)]
    Verify(Box<VerifyArgs>),
    /// Runs a whole cluster as local processes, from a manifest.
    Playground(PlaygroundArgs),
    /// Runs a whole cluster in a container, in the place of MySQL's image.
    Container(ContainerArgs),
}

/// What is logged, and how.
#[derive(Args, Clone, Debug)]
pub(crate) struct TelemetryArgs {
    /// Form of the log, on standard error.
    #[arg(long, value_enum, default_value_t = LogFormat::Text, env = "BOREALIS_LOG_FORMAT", global = true)]
    pub(crate) log_format: LogFormat,
    /// What is logged: a level (error, warn, info, debug, trace) or filters such as node_storage=debug.
    #[arg(
        long,
        value_name = "FILTER",
        default_value = "info,fjall=warn,lsm_tree=warn",
        env = "BOREALIS_LOG",
        global = true
    )]
    pub(crate) log: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Lines for people.
    Text,
    /// One JSON object a line.
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ModeArg {
    /// One instance writes, the others are replicas.
    SingleMaster,
    /// Every instance reads and writes.
    MultiMaster,
}

/// What becomes of connections between nodes where there are certificates for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PeerTls {
    /// Nobody encrypts or is asked who he is.
    Disabled,
    /// Both kinds are taken, and encrypted ones are made where the other side takes them.
    Preferred,
    /// Others are refused.
    Required,
}

/// What both roles need.
#[derive(Args, Clone, Debug)]
pub(crate) struct CommonArgs {
    /// The cluster's name.
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// The cluster's mode. It never changes.
    #[arg(long, value_enum)]
    pub(crate) mode: ModeArg,
    /// Address of /livez, /readyz, /metrics and /v1/status. Port 0: any free one.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:8080")]
    pub(crate) http: SocketAddr,
    /// The zone this process runs in: instances read from storage nodes of their own zone.
    #[arg(long, value_name = "ZONE", env = "BOREALIS_ZONE")]
    pub(crate) zone: Option<String>,
    #[command(flatten)]
    pub(crate) peers: PeerArgs,
}

/// How nodes know each other.
#[derive(Args, Clone, Debug)]
pub(crate) struct PeerArgs {
    /// Directory with what the nodes of a cluster know each other by, in PEM: tls.crt and tls.key for this one, ca.crt with
    /// the authorities that it believes. Looked at again when connections begin.
    #[arg(long, value_name = "DIR", env = "BOREALIS_PEER_CERTIFICATES")]
    pub(crate) peer_certificates: Option<PathBuf>,
    /// Whether connections between nodes are encrypted and both sides show certificates.
    #[arg(long, value_enum, default_value_t = PeerTls::Required, env = "BOREALIS_PEER_TLS")]
    pub(crate) peer_tls: PeerTls,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct StorageArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Number of this storage node within the volume, from 0.
    #[arg(long, value_name = "N", required_unless_present = "id_from_hostname")]
    pub(crate) id: Option<u8>,
    /// Takes the number from the end of the host name (shop-storage-3 is 3).
    #[arg(long, conflicts_with = "id")]
    pub(crate) id_from_hostname: bool,
    /// Storage nodes of the volume: 3 or 6.
    #[arg(long, value_name = "N", default_value_t = 6)]
    pub(crate) nodes: u8,
    /// Every storage node of the volume, in order of their numbers, this one included.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', required = true)]
    pub(crate) peers: Vec<String>,
    /// This storage node's disk.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Seconds from the start to the first search for damage on the disk.
    #[arg(long, value_name = "N", default_value_t = 60, env = "BOREALIS_SCRUB_FIRST_SECONDS")]
    pub(crate) scrub_first_seconds: u64,
    /// Seconds from one search for damage to the next.
    #[arg(long, value_name = "N", default_value_t = 6 * 3600, env = "BOREALIS_SCRUB_PERIOD_SECONDS")]
    pub(crate) scrub_period_seconds: u64,
    /// Bytes that the search for damage reads a second, at most.
    #[arg(long, value_name = "N", default_value_t = 8 << 20, env = "BOREALIS_SCRUB_BYTES_PER_SECOND", value_parser = clap::value_parser!(u64).range(1 << 16..))]
    pub(crate) scrub_bytes_per_second: u64,
    /// Takes orders for snapshots by HTTP, and puts them into directories that are in this one already. The playground uses it.
    #[arg(long, value_name = "DIR", hide = true)]
    pub(crate) snapshots: Option<PathBuf>,
    /// Where it serves instances and other storage nodes. Port 0: any free one.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7400")]
    pub(crate) listen: SocketAddr,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct ArchiveArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Every storage node of the volume.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', required = true)]
    pub(crate) storage: Vec<String>,
    /// Where the history is kept.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// How long ago a moment may be, at least, to which the cluster can go back.
    #[arg(long, value_name = "N")]
    pub(crate) window_seconds: u64,
    /// Where it gives moments to those who begin from them. It has no disk in common with storage nodes then, and has them send
    /// what it needs.
    #[arg(long, value_name = "ADDR")]
    pub(crate) listen: Option<SocketAddr>,
    /// A directory with the administrator's name and password, in the files username and password: whoever knows them may have it
    /// keep snapshots. From the environment, which an earlier build reads over.
    #[arg(long, value_name = "DIR", env = "BOREALIS_ADMINISTRATOR")]
    pub(crate) administrator: Option<PathBuf>,
    /// Where the cluster's snapshots are, which go into the store as well; its own directory where absent.
    #[arg(long, value_name = "DIR", hide = true)]
    pub(crate) snapshots: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) store: StoreArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct BeginArgs {
    /// The cluster whose archive it is.
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// The archive.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) archive: String,
    /// The moment, in milliseconds since 1970.
    #[arg(long, value_name = "N")]
    pub(crate) moment: u64,
    /// The disk of a storage node that does not run.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Tells this beginning from others: a disk has each once.
    #[arg(long, value_name = "TEXT")]
    pub(crate) name: String,
    /// What the disk holds goes.
    #[arg(long)]
    pub(crate) replace: bool,
    /// The other disks have already formed the volume. With --replace, an old disk is only erased, and gets a copy from them.
    #[arg(long, env = "BOREALIS_VOLUME_FORMED")]
    pub(crate) formed: bool,
    #[command(flatten)]
    pub(crate) peers: PeerArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct RebuildArgs {
    /// The archive.
    #[arg(long, value_name = "DIR")]
    pub(crate) archive: PathBuf,
    /// The moment, in milliseconds since 1970.
    #[arg(long, value_name = "N")]
    pub(crate) moment: u64,
    /// An empty directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) into: PathBuf,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct InstanceArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Name of this instance, ending in - and its number (shop-0) unless --ordinal says that.
    #[arg(long, value_name = "NAME", required_unless_present = "name_from_hostname")]
    pub(crate) name: Option<String>,
    /// Its number, where the name does not end with it.
    #[arg(long, value_name = "N", requires = "name", value_parser = clap::value_parser!(u16).range(0..=15))]
    pub(crate) ordinal: Option<u16>,
    /// Takes the name from the host name.
    #[arg(long, conflicts_with = "name")]
    pub(crate) name_from_hostname: bool,
    /// Every storage node of the volume, in order of their numbers.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', required = true)]
    pub(crate) storage: Vec<String>,
    /// Where it speaks the MySQL protocol. Port 0: any free one.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:3306")]
    pub(crate) listen: SocketAddr,
    /// The port that @@port reports, if clients reach the instance through another port than that of --listen.
    #[arg(long, value_name = "PORT")]
    pub(crate) advertised_port: Option<u16>,
    /// Also serves connections that the process which started this one has accepted. They come through a Unix socket
    /// that must be this one's standard input: the playground's endpoints use it.
    #[arg(long, hide = true)]
    pub(crate) side_door: bool,
    /// Promotion tier: 0 is promoted first, 15 last (single-master).
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) tier: u8,
    /// Promotion tiers by instance name, such as shop-0=1,shop-1=0: where all instances share a command line.
    /// An entry for this instance overrides --tier.
    #[arg(long, value_name = "NAME=N,...", value_delimiter = ',', env = "BOREALIS_TIERS", value_parser = tier_of)]
    pub(crate) tiers: Vec<(String, u8)>,
    /// Memory for cached rows, in bytes.
    #[arg(long, value_name = "N", default_value_t = 256 << 20, value_parser = clap::value_parser!(u64).range(1 << 20..))]
    pub(crate) cache_bytes: u64,
    /// The database user.
    #[arg(long, value_name = "USER", default_value = "admin", env = "BOREALIS_USER")]
    pub(crate) user: String,
    /// File with the database user's name.
    #[arg(long, value_name = "FILE", conflicts_with = "user")]
    pub(crate) user_file: Option<PathBuf>,
    /// File with the database user's password.
    #[arg(long, value_name = "FILE", required_unless_present = "password")]
    pub(crate) password_file: Option<PathBuf>,
    /// The password itself, from the environment only: command lines are visible to others.
    #[arg(long, env = "BOREALIS_PASSWORD", hide = true, hide_env_values = true)]
    pub(crate) password: Option<String>,
    /// Access keys of AWS, as ID:SECRET,…: tokens that are signed with one let users in who are IDENTIFIED WITH
    /// AWSAuthenticationPlugin. Only from the environment: command lines are visible to others.
    #[arg(long, env = "BOREALIS_IAM_KEYS", default_value = "", hide = true, hide_env_values = true)]
    pub(crate) iam_keys: TokenKeys,
    /// Directory with another one, while there is one: the files AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    #[arg(long, value_name = "DIR", env = "BOREALIS_IAM_KEYS_DIR", hide = true)]
    pub(crate) iam_keys_dir: Option<PathBuf>,
    /// Directory with a certificate and its key for clients that want TLS, in PEM: tls.crt and tls.key. Without them this
    /// instance makes one for itself.
    #[arg(long, value_name = "DIR")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Database that is created at first start.
    #[arg(long, value_name = "NAME", default_value = "app")]
    pub(crate) database: String,
    /// Seconds that the process stays when it has stopped: it does nothing but keep its address, which refuses clients
    /// at once. Where endpoints follow a failover later than a pod ends, as on Kubernetes, they would wait in vain.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=20))]
    pub(crate) linger_seconds: u64,
    /// A server variable, such as max_connections=200. May be repeated.
    #[arg(long = "parameter", value_name = "NAME=VALUE", value_parser = parameter)]
    pub(crate) parameters: Vec<(String, String)>,
}

fn parameter(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => Ok((name.trim().to_owned(), value.to_owned())),
        Some(_) | None => Err("must be NAME=VALUE".to_owned()),
    }
}

fn tier_of(text: &str) -> Result<(String, u8), String> {
    let (name, tier) = text.split_once('=').ok_or("must be NAME=N")?;
    match tier.parse() {
        Ok(tier @ 0..=15) => Ok((name.trim().to_owned(), tier)),
        Ok(_) | Err(_) => Err("a promotion tier is 0 to 15".to_owned()),
    }
}

/// The number at the end of a name: 3 of `shop-storage-3`.
pub(crate) fn ordinal(name: &str) -> Option<u16> {
    name.rsplit_once('-')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn ordinal_is_the_number_after_the_last_dash() {
        assert_eq!(ordinal("shop-storage-3"), Some(3));
        assert_eq!(ordinal("shop-12"), Some(12));
        assert_eq!(ordinal("shop"), None);
        assert_eq!(ordinal("shop-x"), None);
    }

    #[test]
    fn parameter_value_may_hold_an_equals_sign() {
        assert_eq!(parameter("sql_mode=a=b"), Ok(("sql_mode".to_owned(), "a=b".to_owned())));
        assert!(parameter("sql_mode").is_err());
    }
}
