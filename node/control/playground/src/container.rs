//! Runs a whole cluster in one container, as a drop-in replacement for the MySQL image: same environment
//! variables, directories and log lines (`docs/getting-started/container.md`).
//!
//! The cluster is a playground whose endpoints start listening only after initialization ([`first_start`]),
//! so every client sees the accounts and data that the variables and scripts create. An interrupted
//! initialization starts over from an empty directory.

mod datadir;
mod first_start;
mod health_check;
mod help;
mod option_files;
mod options;
pub(crate) mod scripts;
pub(crate) mod settings;
pub(crate) mod socket;

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use clap::Args;
use crds::cluster::{ClusterMode, IntOrString};
use crds::manifest::AuroraClusterManifest;

use self::first_start::{ContainerInitializer, FirstStart};
use self::help::VariableLister;
use self::option_files::OptionFiles;
pub use self::options::{ParameterError, ParameterValidator};
use self::options::{RawOption, RawOptions, ServerOptions};
use self::settings::{ContainerInitSettings, EnvLookup, SettingError, value};
use self::socket::ClientSocket;
use crate::PlaygroundError;
use crate::args::{ContainerDatabase, UpArgs};
use crate::aws;
use crate::commands::{print_line, system_error};
use crate::data_dir::{DataDir, DataDirError, MYSQL_SOCKET, PlaygroundMetadata};
use crate::manifest;
use crate::object_store::RestoreFromStoreArgs;
use crate::process;
use crate::socket_dir::SocketDir;
use crate::startup::ReservedCluster;

/// Internal account used by the console and by initialization.
pub(crate) const INTERNAL_USER: &str = "rdsadmin";
/// Grace period for the instances, and then again for the storage nodes, to shut down. `docker stop` waits
/// ten seconds in total.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(4);
/// A start that takes longer than this logs a warning.
const SLOW_START_SECONDS: u64 = 30;
const DEFAULT_PORT: u16 = 3306;
const EXPECTED_MODE: &str = "single-master or multi-master";
const EXPECTED_PORT: &str = "a port, such as 4566";
const EXPECTED_INSTANCES: &str = "a number from 1 to 16";

/// Arguments of `borealis-node container`.
#[derive(Args, Debug)]
pub struct ContainerArgs {
    /// Data directory, unless the MySQL option datadir names another one.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/mysql")]
    data_dir: PathBuf,
    /// Directory of initialization scripts (.sh, .sql and compressed .sql files), which run at the first start.
    #[arg(long, value_name = "DIR", default_value = "/docker-entrypoint-initdb.d")]
    scripts: PathBuf,
    /// MySQL option files, or directories of .cnf files.
    #[arg(long, value_name = "PATH,...", value_delimiter = ',', default_values = ["/etc/my.cnf", "/etc/mysql/my.cnf", "/etc/mysql/conf.d"])]
    option_files: Vec<PathBuf>,
    /// IP address to listen on.
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::UNSPECIFIED))]
    bind: IpAddr,
    /// Port of the cluster endpoint. The reader endpoint and the instances use the following ports. Use 0 for
    /// any free ports. The default is the MySQL option port, or 3306.
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Path at which clients expect the Unix socket. The socket is also mysql.sock in the data directory.
    #[arg(long, value_name = "PATH")]
    default_socket: Option<PathBuf>,
    /// Port of the web console. Use 0 for any free port.
    #[arg(long, value_name = "PORT", default_value_t = 8080)]
    console: u16,
    /// When started as root, switch to this user and group ID and make it the owner of the data directory.
    #[arg(long, value_name = "ID")]
    run_as: Option<u32>,
    /// Check the health of the running container instead of starting a cluster.
    #[arg(long, hide = true)]
    health_check: bool,
    /// MySQL server options, such as --max_connections=200, or another command to run instead of the cluster.
    #[arg(value_name = "OPTION", trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum ContainerError {
    #[error(transparent)]
    Setting(#[from] SettingError),
    #[error("invalid option {name}: {reason}")]
    InvalidOption { name: String, reason: String },
    #[error("invalid options: {0}")]
    Parameters(String),
    #[error(
        "the data directory {path:?} contains files that Borealis did not create: use an empty directory, and import MySQL's data from a dump"
    )]
    ForeignFiles { path: PathBuf },
    #[error("the cluster does not accept clients")]
    Unhealthy,
    #[error("cannot run {program}")]
    Command { program: String, source: std::io::Error },
    #[error("cannot create {path:?} or change its owner to user {user}")]
    ChangeOwner { path: PathBuf, user: u32, source: std::io::Error },
    #[error("initialization statement failed: {statement}")]
    Statement { statement: String, source: Box<mysql::Error> },
    #[error(
        "initialization script {path:?} failed ({how}); the next start initializes the cluster from scratch"
    )]
    ScriptFailed { path: PathBuf, how: String },
    #[error("cannot run initialization script {path:?}")]
    ScriptIo { path: PathBuf, source: std::io::Error },
}

impl ContainerError {
    fn unreadable_option(name: &str, path: &Path, error: &std::io::Error) -> ContainerError {
        ContainerError::InvalidOption {
            name: name.to_owned(),
            reason: format!("cannot read {path:?}: {error}"),
        }
    }
}

/// The configuration from the container's flags, the option files and the `mysqld` command line.
struct Configuration<'a> {
    args: &'a ContainerArgs,
    command_line: RawOptions,
    options: ServerOptions,
    layout: DataDir,
    bind: IpAddr,
    port: u16,
    /// Paths of the Unix socket, in order of preference.
    sockets: Vec<PathBuf>,
}

/// Runs the container's cluster until it receives a signal. Must be called on the main thread.
pub fn run(
    args: &ContainerArgs,
    check: ParameterValidator,
    list_variables: VariableLister,
) -> Result<(), PlaygroundError> {
    if args.health_check {
        return health_check::run(args);
    }
    let arguments = match args.command.first().map(String::as_str) {
        Some("mysqld") => &args.command[1..],
        Some(option) if !option.starts_with('-') => return Err(exec_command(&args.command).into()),
        Some(_) | None => &args.command[..],
    };
    let environment = |name: &str| std::env::var(name).ok();
    let command_line = RawOptions::from_command_line(arguments);
    let files = OptionFiles::read(&args.option_files, &command_line)?;
    let mut all = files.options.clone();
    all.0.extend(args.port.map(|port| RawOption::new("port", Some(port.to_string()))));
    all.0.extend(command_line.0.iter().cloned());
    let options = ServerOptions::from_raw(&all, check)?;
    let (layout, datadir_warning) = datadir::choose_data_dir(&args.data_dir, options.datadir.as_deref())?;
    let port = options.port.or_else(|| environment("MYSQL_TCP_PORT")?.parse().ok()).unwrap_or(DEFAULT_PORT);
    let bind = match options.skip_networking {
        true => Ipv4Addr::LOCALHOST.into(),
        false => options.bind_address.unwrap_or(args.bind),
    };
    let sockets = socket_paths(args, &options, &layout);

    let mut variables = list_variables(&options.parameters).map_err(ContainerError::Parameters)?;
    variables.insert("datadir".to_owned(), layout.root().display().to_string());
    variables.insert("port".to_owned(), port.to_string());
    variables.extend(sockets.first().map(|path| ("socket".to_owned(), path.display().to_string())));
    if let Some(text) = help::requested_text(&command_line, &files.options, &variables) {
        print_line(&text);
        return Ok(());
    }
    let only_validate = command_line.contains("validate_config");
    if let Some(user) = args.run_as.filter(|_| !only_validate && rustix::process::geteuid().is_root()) {
        return Err(reexec_as_user(user, layout.root(), &sockets).into());
    }
    for warning in files.warnings.iter().chain(&datadir_warning) {
        tracing::warn!("{warning}");
    }
    if !options.ignored.is_empty() {
        let names = Vec::from_iter(options.ignored.iter().cloned()).join(", ");
        tracing::warn!(options = names, "ignoring options that have no effect");
    }
    if let Some(path) = &options.init_file {
        std::fs::File::open(path)
            .map_err(|error| ContainerError::unreadable_option("init_file", path, &error))?;
    }
    if only_validate {
        return Ok(());
    }
    start(&Configuration { args, command_line, options, layout, bind, port, sockets }, check, &environment)
}

/// Returns the paths of the Unix socket. The last one also works on a read-only root file system, and with a
/// data directory whose path is too long for a socket.
fn socket_paths(args: &ContainerArgs, options: &ServerOptions, layout: &DataDir) -> Vec<PathBuf> {
    // As in MySQL, a relative path is relative to the data directory.
    let requested = options.socket.iter().chain(&args.default_socket).map(|path| layout.root().join(path));
    let mut paths: Vec<PathBuf> = requested.collect();
    let dir = if args.default_socket.is_some() { args.data_dir.as_path() } else { layout.root() };
    let in_data_dir = std::path::absolute(dir).unwrap_or_else(|_| layout.root().into()).join(MYSQL_SOCKET);
    paths.push(match std::os::unix::net::SocketAddr::from_pathname(&in_data_dir) {
        Ok(_) => in_data_dir,
        Err(_) => std::env::temp_dir().join(format!("borealis-{}.sock", std::process::id())),
    });
    paths
}

impl Configuration<'_> {
    /// Returns the work of the first start, or `None` if the cluster exists.
    fn first_start(
        &self,
        exists: bool,
        environment: EnvLookup<'_>,
    ) -> Result<Option<FirstStart>, PlaygroundError> {
        let insecure = self.command_line.contains("initialize_insecure");
        let then_stop = insecure || self.command_line.contains("initialize");
        let (settings, scripts) = match (exists, then_stop) {
            (true, false) => return Ok(None),
            (true, true) => {
                let reason = format!("{:?} already contains a cluster", self.layout.root());
                return Err(ContainerError::InvalidOption { name: "initialize".to_owned(), reason }.into());
            }
            (false, true) => (ContainerInitSettings::local_root_only(insecure), None),
            (false, false) => (
                ContainerInitSettings::from_env(environment).map_err(ContainerError::from)?,
                Some(self.args.scripts.clone()),
            ),
        };
        Ok(Some(FirstStart { settings, scripts, then_stop }))
    }

    fn up_args(&self, iam: bool, database: ContainerDatabase) -> UpArgs {
        UpArgs {
            file: None,
            from_snapshot: None,
            store: RestoreFromStoreArgs::default(),
            skip_verification: false,
            bind: Some(self.bind),
            port: Some(self.port),
            domain: None,
            one_port: false,
            aws: None,
            iam,
            no_instances: false,
            user: None,
            console: Some(self.args.console).filter(|port| *port != 0),
            no_console: false,
            read_only: false,
            socket: None,
            one_storage_node: false,
            detach: false,
            cache_bytes: None,
            partitionable: false,
            wait: SLOW_START_SECONDS,
            supervise: true,
            accepted_manifest: None,
            ignored_options: self.options.warnings(),
            container: Some(database),
        }
    }
}

fn start(
    configuration: &Configuration<'_>,
    check: ParameterValidator,
    environment: EnvLookup<'_>,
) -> Result<(), PlaygroundError> {
    let Configuration { args, options, layout, bind, sockets, .. } = configuration;
    let get = |name| value(name, environment).map_err(ContainerError::from);
    let parse_port =
        |text: String| text.parse::<u16>().map_err(|_| invalid_setting("BOREALIS_AWS", EXPECTED_PORT, text));
    let aws = get("BOREALIS_AWS")?.map(parse_port).transpose()?;
    let unfinished = layout.root().join("first-start");
    if unfinished.exists() {
        tracing::warn!("the previous initialization did not finish; initializing from scratch");
        let dir_lock = layout.create_and_lock()?;
        SocketDir::remove_stale(layout);
        layout.remove(dir_lock)?;
        std::fs::remove_file(&unfinished).map_err(DataDirError::io("remove", &unfinished))?;
    }
    let last = layout.record()?;
    let first = configuration.first_start(last.is_some(), environment)?;
    let first_settings = first.as_ref().map(|first| &first.settings);
    let (manifest, origin) = build_manifest(last.as_ref(), first_settings, options, environment)?;
    let accepted_cluster = manifest::validate_for_playground(manifest, origin)?;
    let (cluster, mode) = (accepted_cluster.cluster.name.as_str().to_owned(), accepted_cluster.cluster.mode);
    let has_manifest = get("BOREALIS_MANIFEST")?.is_some();
    let has_database = has_manifest
        || get("MYSQL_DATABASE").ok().flatten().as_ref() == Some(&accepted_cluster.cluster.database);
    let up = configuration.up_args(
        aws.is_some(),
        ContainerDatabase { exists: has_database, created_by_instances: has_manifest },
    );
    let reserved = ReservedCluster::reserve(&up, layout, accepted_cluster).map_err(|error| match error {
        PlaygroundError::Layout(DataDirError::NotADataDir { path }) => {
            ContainerError::ForeignFiles { path }.into()
        }
        other => other,
    })?;
    health_check::mark_starting(args, layout);
    // Without a writable temporary directory, the sockets stay in the data directory.
    let socket_dir = SocketDir::create(layout).ok();
    let mut sockets = sockets.clone();
    if let Some(dir) = &socket_dir {
        sockets.insert(sockets.len() - 1, dir.path().join(MYSQL_SOCKET));
    }
    if first.is_some() {
        node_atomic_file::write(&unfinished, "").map_err(DataDirError::io("write", &unfinished))?;
    }
    let ready = reserved.prepare(up, layout.clone(), INTERNAL_USER)?.with_grace_period(SHUTDOWN_GRACE_PERIOD);
    let socket = ClientSocket::start(&sockets, mode, ready.routes());
    let initializer = ContainerInitializer {
        layout: layout.clone(),
        socket: socket.map_err(system_error("create the Unix socket"))?,
        // Outside the image, the clients' default socket is not this cluster's.
        script_host: if args.default_socket.is_some() { "localhost" } else { "127.0.0.1" },
        password: layout.password()?,
        instances: ready.instance_addresses(),
        init_file: options.init_file.clone(),
        in_progress_marker: unfinished,
    };
    let (api_shutdown_sender, api_shutdown) = tokio::sync::oneshot::channel();
    let serve =
        |port| aws::serve_for_container(layout, &cluster, SocketAddr::new(*bind, port), check, api_shutdown);
    let api_thread = aws.map(serve).transpose()?;
    let pending_endpoints = ready.pending_endpoints();
    let opening = std::thread::Builder::new().name("first-start".into());
    let (sender, outcome) = mpsc::channel();
    opening
        .spawn(move || initializer.run(first, pending_endpoints, &sender))
        .map_err(system_error("start a thread"))?;
    ready.run(None)?;
    drop(api_shutdown_sender);
    if let Some(api_thread) = api_thread {
        let _ = api_thread.join();
    }
    // There is no initialization result if the cluster was stopped during initialization. The next start then
    // initializes it again.
    if let Ok(opened) = outcome.try_recv()
        && let Some(endpoints) = opened?
    {
        let _ = endpoints.join();
    }
    Ok(())
}

/// Builds the manifest from `BOREALIS_MANIFEST` or the default, adjusted by the environment and the options.
/// Immutable fields keep their values from the previous run.
fn build_manifest(
    last: Option<&PlaygroundMetadata>,
    first: Option<&ContainerInitSettings>,
    options: &ServerOptions,
    environment: EnvLookup<'_>,
) -> Result<(AuroraClusterManifest, manifest::ManifestOrigin), PlaygroundError> {
    let get = |name| value(name, environment).map_err(ContainerError::from);
    let path = get("BOREALIS_MANIFEST")?.map(PathBuf::from);
    let (mut manifest, origin) = manifest::read(path.as_deref(), None)?;
    let spec = &mut manifest.spec;
    if let (Some(last), None) = (last, &path) {
        manifest.metadata.name.clone_from(&last.cluster);
        (spec.mode, spec.instances) = (last.spec.mode, last.spec.instances);
        (spec.storage, spec.database) = (last.spec.storage.clone(), last.spec.database.clone());
        spec.auto_pause.clone_from(&last.spec.auto_pause);
    }
    if let Some(mode) = get("BOREALIS_MODE")? {
        spec.mode = match mode.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
            "singlemaster" => ClusterMode::SingleMaster,
            "multimaster" => ClusterMode::MultiMaster,
            _ => Err(invalid_setting("BOREALIS_MODE", EXPECTED_MODE, mode))?,
        };
    }
    if let Some(number) = get("BOREALIS_INSTANCES")? {
        let allowed = number.parse().ok().filter(|number| (1..=16).contains(number));
        spec.instances =
            allowed.ok_or_else(|| invalid_setting("BOREALIS_INSTANCES", EXPECTED_INSTANCES, number))?;
    }
    if let Some(version) = get("BOREALIS_ENGINE_VERSION")? {
        spec.engine_version = Some(version);
    }
    if let Some(after) = get("BOREALIS_AUTO_PAUSE")? {
        spec.auto_pause = (!after.eq_ignore_ascii_case("off")).then_some(crds::AutoPause { after });
    }
    if let Some(name) =
        first.and_then(ContainerInitSettings::database_for_manifest).filter(|_| path.is_none())
    {
        name.clone_into(&mut spec.database);
    }
    let overrides =
        options.parameters.clone().into_iter().map(|(name, value)| (name, IntOrString::Text(value)));
    spec.parameters.extend(overrides);
    Ok((manifest, origin))
}

fn invalid_setting(name: &'static str, allowed: &'static str, value: String) -> PlaygroundError {
    ContainerError::from(SettingError::Value { name, allowed, value }).into()
}

/// Replaces this process with another command, as the MySQL image does for `docker run IMAGE bash`.
fn exec_command(command: &[String]) -> ContainerError {
    let source = Command::new(&command[0]).args(&command[1..]).exec();
    ContainerError::Command { program: command[0].clone(), source }
}

/// Prepares the directories for `user` and re-executes this binary as that user.
fn reexec_as_user(user: u32, data: &Path, sockets: &[PathBuf]) -> ContainerError {
    if let Err(source) = datadir::create_for_user(data, user) {
        return ContainerError::ChangeOwner { path: data.to_path_buf(), user, source };
    }
    for socket in sockets {
        // A path that stays unusable is reported when the socket is created.
        let _ = datadir::prepare_socket_dir(socket, user);
    }
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let program = match process::current_binary() {
        Ok(program) => program,
        Err(source) => return ContainerError::Command { program: "borealis-node".to_owned(), source },
    };
    let source = Command::new(&program).args(arguments).uid(user).gid(user).exec();
    ContainerError::Command { program: program.display().to_string(), source }
}

/// An instance's name and its local address.
pub(crate) type InstanceAddress = (String, SocketAddr);
