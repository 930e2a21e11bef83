//! The command line of `borealis-node`.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use node_instance::server::IamAccessKeys;
use node_playground::{ContainerArgs, PlaygroundArgs};

use crate::faults::FaultArgs;
use crate::object_store::{ObjectStoreArgs, RecoverArgs};
use crate::verify::VerifyArgs;

const EXAMPLES: &str = "\
Examples:
  borealis-node playground up         Start a cluster on this host
  borealis-node playground --help     List the commands for that cluster";

/// Borealis: MySQL-compatible clusters that behave like Amazon Aurora, in single-master or multi-master mode.
///
/// This binary runs every part of a cluster. To try Borealis, run `borealis-node playground up`. The
/// `storage`, `instance` and `archive` commands are run by the playground and the Kubernetes operator.
#[derive(Parser, Debug)]
#[command(name = "borealis-node", version, propagate_version = true, max_term_width = 110, after_help = EXAMPLES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: NodeCommand,
    #[command(flatten)]
    pub(crate) telemetry: TelemetryArgs,
}

#[derive(Subcommand, Debug)]
pub(crate) enum NodeCommand {
    /// Run a whole cluster as local processes, without Kubernetes.
    Playground(PlaygroundArgs),
    /// Run a whole cluster in one container, as a drop-in replacement for the MySQL image.
    Container(ContainerArgs),
    /// Run a storage node, which holds a replica of the cluster's volume and votes on writes.
    Storage(Box<StorageArgs>),
    /// Run an instance: a MySQL-compatible server on the cluster's volume.
    Instance(Box<InstanceArgs>),
    /// Archive a cluster's changes for backtrack and point-in-time recovery.
    Archive(Box<ArchiveArgs>),
    /// Print a shell completion script.
    #[command(
        after_help = "Examples:\n  source <(borealis-node completion bash)\n  borealis-node completion fish | source"
    )]
    Completion {
        /// Shell to print the script for.
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Rebuild a snapshot of a point in time from an archive. Used by the playground.
    #[command(hide = true)]
    Rebuild(RebuildSnapshotArgs),
    /// Bootstrap an empty disk from a point in time in an archive. Used by the operator.
    #[command(hide = true, alias = "begin")]
    Bootstrap(BootstrapArgs),
    /// Rebuild a snapshot of a point in time from an object store. Used by the playground.
    #[command(hide = true)]
    Recover(RecoverArgs),
    /// Verify that snapshots, an archive and an object store backup can be restored. Used by the playground
    /// and the kubectl plugin.
    #[command(hide = true)]
    Verify(Box<VerifyArgs>),
    /// Start or end a simulated fault of the node in this pod. Used by the kubectl plugin.
    #[command(hide = true, subcommand)]
    Fault(FaultArgs),
}

/// Logging options.
#[derive(Args, Clone, Debug)]
pub(crate) struct TelemetryArgs {
    /// Format of the log, which is written to standard error.
    #[arg(long, value_enum, default_value_t = LogFormat::Text, env = "BOREALIS_LOG_FORMAT", global = true, help_heading = "Global options")]
    pub(crate) log_format: LogFormat,
    /// Log level (error, warn, info, debug, trace), or filters such as node_storage=debug. Default: info, or
    /// warn for playground commands.
    #[arg(long, value_name = "FILTER", env = "BOREALIS_LOG", global = true, help_heading = "Global options")]
    pub(crate) log: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Human-readable lines.
    Text,
    /// One JSON object per line.
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ClusterModeArg {
    /// One instance is the writer and the others are read replicas.
    SingleMaster,
    /// Every instance reads and writes.
    MultiMaster,
}

/// Whether connections between nodes use mutual TLS, if certificates are configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PeerTls {
    /// Do not encrypt or authenticate connections.
    Disabled,
    /// Accept both plain and TLS connections, and use TLS if the peer supports it.
    Preferred,
    /// Accept only mutual TLS connections.
    Required,
}

/// Options common to the storage, instance and archive roles.
#[derive(Args, Clone, Debug)]
pub(crate) struct CommonArgs {
    /// Name of the cluster.
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// Mode of the cluster. The mode cannot be changed after the cluster is created.
    #[arg(long, value_enum)]
    pub(crate) mode: ClusterModeArg,
    /// HTTP address for /livez, /readyz, /metrics and /v1/status. Use port 0 for any free port.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:8080")]
    pub(crate) http: SocketAddr,
    /// Availability zone of this process. Instances read from storage nodes in their own zone.
    #[arg(long, value_name = "ZONE", env = "BOREALIS_ZONE")]
    pub(crate) zone: Option<String>,
    #[command(flatten)]
    pub(crate) peers: PeerArgs,
}

/// Options for mutual TLS between nodes.
#[derive(Args, Clone, Debug)]
pub(crate) struct PeerArgs {
    /// Directory of PEM files for mutual TLS between nodes: this node's tls.crt and tls.key, and the trusted
    /// CAs in ca.crt. The files are reloaded for new connections.
    #[arg(long, value_name = "DIR", env = "BOREALIS_PEER_CERTIFICATES", help_heading = "Mutual TLS options")]
    pub(crate) peer_certificates: Option<PathBuf>,
    /// Whether connections between nodes use mutual TLS. Applies only with --peer-certificates.
    #[arg(long, value_enum, default_value_t = PeerTls::Required, env = "BOREALIS_PEER_TLS", help_heading = "Mutual TLS options")]
    pub(crate) peer_tls: PeerTls,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct StorageArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Number of this storage node in the volume, starting at 0.
    #[arg(long, value_name = "N", required_unless_present = "id_from_hostname")]
    pub(crate) id: Option<u8>,
    /// Take the storage node's number from the end of the host name (3 for shop-storage-3).
    #[arg(long, conflicts_with = "id")]
    pub(crate) id_from_hostname: bool,
    /// Number of storage nodes in the volume: 3 or 6, or 1 for a temporary cluster.
    #[arg(long, value_name = "N", default_value_t = 6)]
    pub(crate) nodes: u8,
    /// Addresses of all storage nodes of the volume, including this one, ordered by number.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', required = true)]
    pub(crate) peers: Vec<String>,
    /// Data directory of this storage node.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Seconds from startup to the first scrub, which checks the disk for corruption. The default is 60, or the scrub
    /// period if the disk is new.
    #[arg(long, value_name = "N", env = "BOREALIS_SCRUB_FIRST_SECONDS", help_heading = "Scrubbing options")]
    pub(crate) scrub_first_seconds: Option<u64>,
    /// Seconds between scrubs, which check the disk for corruption.
    #[arg(long, value_name = "N", default_value_t = 6 * 3600, env = "BOREALIS_SCRUB_PERIOD_SECONDS", help_heading = "Scrubbing options")]
    pub(crate) scrub_period_seconds: u64,
    /// Maximum read rate of the background check for disk corruption (scrub), in bytes per second.
    #[arg(long, value_name = "N", default_value_t = 8 << 20, env = "BOREALIS_SCRUB_BYTES_PER_SECOND", help_heading = "Scrubbing options", value_parser = clap::value_parser!(u64).range(1 << 16..))]
    pub(crate) scrub_bytes_per_second: u64,
    /// Accept snapshot requests over HTTP, and write each snapshot to an existing subdirectory of DIR. Used
    /// by the playground.
    #[arg(long, value_name = "DIR", hide = true)]
    pub(crate) snapshots: Option<PathBuf>,
    /// Address to listen on for instances and other storage nodes. Use port 0 for any free port.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7400")]
    pub(crate) listen: SocketAddr,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct ArchiveArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Addresses of all storage nodes of the volume.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', required = true)]
    pub(crate) storage: Vec<String>,
    /// Directory in which the archive stores its backups and change log.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Backtrack window: how long every point in time stays restorable, at least, in seconds.
    #[arg(long, value_name = "N")]
    pub(crate) window_seconds: u64,
    /// Address on which new storage nodes can download the data for a clone or restore. With this option the
    /// archive shares no disk with the storage nodes and fetches base backups from them over the network.
    #[arg(long, value_name = "ADDR")]
    pub(crate) listen: Option<SocketAddr>,
    /// Directory with the administrator's credentials, in the files username and password. Requests to create
    /// or delete snapshots require these credentials.
    #[arg(long, value_name = "DIR", env = "BOREALIS_ADMINISTRATOR")]
    pub(crate) administrator: Option<PathBuf>,
    /// Directory of the cluster's snapshots, which are also uploaded to the object store. Default: the
    /// snapshots directory in the archive.
    #[arg(long, value_name = "DIR", hide = true)]
    pub(crate) snapshots: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) store: ObjectStoreArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct BootstrapArgs {
    /// Name of the cluster that owns the archive.
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// Address of the archive.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) archive: String,
    /// Point in time to restore to, in milliseconds since the Unix epoch.
    #[arg(long, alias = "moment", value_name = "N")]
    pub(crate) target_time: u64,
    /// Data directory of a storage node that is not running.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Unique name of this bootstrap. A disk applies each name only once.
    #[arg(long, value_name = "TEXT")]
    pub(crate) name: String,
    /// Erase the existing data on the disk.
    #[arg(long)]
    pub(crate) replace: bool,
    /// The other disks have already formed the volume. With --replace, an old disk is only erased and then
    /// copies the data from them.
    #[arg(long, env = "BOREALIS_VOLUME_FORMED")]
    pub(crate) volume_formed: bool,
    #[command(flatten)]
    pub(crate) peers: PeerArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct RebuildSnapshotArgs {
    /// Directory in which the archive stores its backups and change log.
    #[arg(long, value_name = "DIR")]
    pub(crate) archive: PathBuf,
    /// Point in time to restore to, in milliseconds since the Unix epoch.
    #[arg(long, alias = "moment", value_name = "N")]
    pub(crate) target_time: u64,
    /// Empty directory to write the snapshot to.
    #[arg(long, value_name = "DIR")]
    pub(crate) into: PathBuf,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct InstanceArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Name of this instance. The name must end in a hyphen and the instance's number (shop-0), unless
    /// --ordinal is given.
    #[arg(long, value_name = "NAME", required_unless_present = "name_from_hostname")]
    pub(crate) name: Option<String>,
    /// Number of this instance, if its name does not end in one.
    #[arg(long, value_name = "N", requires = "name", value_parser = clap::value_parser!(u16).range(0..=15))]
    pub(crate) ordinal: Option<u16>,
    /// Use the host name as the instance's name.
    #[arg(long, conflicts_with = "name")]
    pub(crate) name_from_hostname: bool,
    /// Addresses of all storage nodes of the volume, ordered by number.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', required = true)]
    pub(crate) storage: Vec<String>,
    /// Address to listen on for MySQL clients. Use port 0 for any free port.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:3306")]
    pub(crate) listen: SocketAddr,
    /// Port that @@port reports, if clients connect through a port other than that of --listen.
    #[arg(long, value_name = "PORT")]
    pub(crate) advertised_port: Option<u16>,
    /// Also serve connections that the parent process accepts and hands over through a Unix socket on
    /// standard input. Used by the playground's endpoints.
    #[arg(long, hide = true)]
    pub(crate) socket_handoff: bool,
    /// Promotion tier in single-master mode: 0 is promoted first, 15 last.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) tier: u8,
    /// Promotion tiers by instance name, such as shop-0=1,shop-1=0, for instances that share a command line.
    /// An entry for this instance overrides --tier.
    #[arg(long, value_name = "NAME=N,...", value_delimiter = ',', env = "BOREALIS_TIERS", value_parser = parse_tier)]
    pub(crate) tiers: Vec<(String, u8)>,
    /// Size of the row cache, in bytes. Default: a sixteenth of the host's memory, between 256 MiB and 1 GiB, but at most
    /// half of a container's memory limit.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1 << 20..))]
    pub(crate) cache_bytes: Option<u64>,
    /// Name of the database administrator.
    #[arg(long, value_name = "USER", default_value = "admin", env = "BOREALIS_USER")]
    pub(crate) user: String,
    /// File that contains the database administrator's name.
    #[arg(long, value_name = "FILE", conflicts_with = "user")]
    pub(crate) user_file: Option<PathBuf>,
    /// File that contains the database administrator's password.
    #[arg(long, value_name = "FILE", required_unless_present = "password")]
    pub(crate) password_file: Option<PathBuf>,
    /// The database administrator's password. Set it in the environment, because other users can see command
    /// lines.
    #[arg(long, env = "BOREALIS_PASSWORD", hide = true, hide_env_values = true)]
    pub(crate) password: Option<String>,
    /// AWS access keys for IAM database authentication, as ID:SECRET,… Users IDENTIFIED WITH
    /// AWSAuthenticationPlugin log in with a token signed by one of them. Set it in the environment, because
    /// other users can see command lines.
    #[arg(long, env = "BOREALIS_IAM_KEYS", default_value = "", hide = true, hide_env_values = true)]
    pub(crate) iam_keys: IamAccessKeys,
    /// Directory with an additional access key, in the files AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The
    /// key is used while the files exist.
    #[arg(long, value_name = "DIR", env = "BOREALIS_IAM_KEYS_DIR", hide = true)]
    pub(crate) iam_keys_dir: Option<PathBuf>,
    /// Directory with the server certificate and key for client TLS, as the PEM files tls.crt and tls.key.
    /// Default: a self-signed certificate.
    #[arg(long, value_name = "DIR")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Database to create at the first start.
    #[arg(long, value_name = "NAME", default_value = "app")]
    pub(crate) database: String,
    /// Seconds that the process keeps its address after shutdown, so that clients are refused immediately
    /// instead of timing out. Useful when endpoints are updated after the pod stops, as on Kubernetes. A
    /// demoted writer refuses clients for the same time, so that they reconnect to the new writer.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=20))]
    pub(crate) linger_seconds: u64,
    /// Set a server variable, such as max_connections=200. May be repeated.
    #[arg(long = "parameter", value_name = "NAME=VALUE", value_parser = parse_parameter)]
    pub(crate) parameters: Vec<(String, String)>,
    /// Generation of the parameters and the promotion tier, such as shop:1. Raise the number with each change. If
    /// the volume has settings of the same or a later generation, the instance uses those instead.
    #[arg(long, value_name = "SOURCE:N", env = node_api::SETTINGS_GENERATION_VARIABLE)]
    pub(crate) settings_generation: Option<node_api::SettingsGeneration>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum KeyValueArgError {
    #[error("must be {0}")]
    Syntax(&'static str),
    #[error("a promotion tier must be between 0 and 15")]
    TierOutOfRange,
}

fn parse_parameter(text: &str) -> Result<(String, String), KeyValueArgError> {
    match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => Ok((name.trim().to_owned(), value.to_owned())),
        Some(_) | None => Err(KeyValueArgError::Syntax("NAME=VALUE")),
    }
}

fn parse_tier(text: &str) -> Result<(String, u8), KeyValueArgError> {
    let (name, tier) = text.split_once('=').ok_or(KeyValueArgError::Syntax("NAME=N"))?;
    match tier.parse() {
        Ok(tier @ 0..=15) => Ok((name.trim().to_owned(), tier)),
        Ok(_) | Err(_) => Err(KeyValueArgError::TierOutOfRange),
    }
}

/// Parses the command line. For a playground command typed without `playground`, the error suggests it.
pub(crate) fn parse(
    words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> Result<Arguments, clap::Error> {
    Arguments::try_parse_from(words).map_err(|mut error| {
        let root = Arguments::command();
        let playground = root.find_subcommand("playground").expect("the subcommand is declared above");
        if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
            && error.kind() == ErrorKind::InvalidSubcommand
            && playground.find_subcommand(word).is_some()
        {
            let suggestion = ContextValue::String(format!("playground {word}"));
            error.insert(ContextKind::SuggestedSubcommand, suggestion);
        }
        error
    })
}

/// Returns the number at the end of a name: 3 for `shop-storage-3`.
pub(crate) fn ordinal(name: &str) -> Option<u16> {
    name.rsplit_once('-')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn every_command_and_option_has_help_text() {
        let mut commands = vec![Arguments::command()];
        while let Some(command) = commands.pop() {
            assert!(command.get_about().is_some(), "{command}");
            for argument in command.get_arguments() {
                assert!(argument.get_help().is_some(), "{command} {}", argument.get_id());
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }

    fn parse_line(line: &str) -> Result<Arguments, clap::Error> {
        parse(["borealis-node"].into_iter().chain(line.split(' ')))
    }

    /// The manual of release 0.4.0 shows these spellings, or its pod templates contain them.
    #[test]
    fn released_spellings_mean_the_same_as_the_standard_names() {
        let bootstrap = "--cluster a --archive b --data-dir c --name d";
        let recover = "recover --cluster a --into b";
        for (released, standard) in [
            ("playground cut a b".to_owned(), "playground partition a b".to_owned()),
            ("playground up --seed a".to_owned(), "playground up --from-snapshot a".to_owned()),
            (format!("begin {bootstrap} --moment 1"), format!("bootstrap {bootstrap} --target-time 1")),
            (
                "rebuild --archive a --into b --moment 1".to_owned(),
                "rebuild --archive a --into b --target-time 1".to_owned(),
            ),
            (format!("{recover} --moment 1"), format!("{recover} --target-time 1")),
            (
                format!("{recover} --copied c --once d"),
                format!("{recover} --copied-archive c --restore-id d"),
            ),
        ] {
            let [released, standard] =
                [released, standard].map(|line| format!("{:?}", parse_line(&line).expect("valid")));
            assert_eq!(released, standard);
        }
    }

    #[test]
    fn playground_command_without_its_prefix_gets_a_hint() {
        let error = parse_line("up --detach").expect_err("unknown command").to_string();
        assert!(error.contains("'playground up'"), "{error}");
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
        assert_eq!(parse_parameter("sql_mode=a=b"), Ok(("sql_mode".to_owned(), "a=b".to_owned())));
        assert!(parse_parameter("sql_mode").is_err());
    }
}
