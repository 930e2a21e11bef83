//! Runs a whole cluster in one container, as a drop-in replacement for the MySQL image: same environment
//! variables, directories and log lines (`docs/getting-started/container.md`).
//!
//! The cluster is a playground whose endpoints start listening only after initialization ([`first_start`]),
//! so every client sees the accounts and data that the variables and scripts create. An interrupted
//! initialization starts over from an empty directory.

mod datadir;
mod first_start;
mod options;
mod settings;

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use clap::Args;
use crds::cluster::{ClusterMode, IntOrString};
use crds::manifest::AuroraClusterManifest;

use self::first_start::ContainerInitializer;
use self::options::ServerOptions;
pub use self::options::{ParameterError, ParameterValidator};
use self::settings::{ContainerInitSettings, EnvLookup, SettingError, value};
use crate::PlaygroundError;
use crate::args::UpArgs;
use crate::aws;
use crate::commands::system_error;
use crate::data_dir::{DataDir, DataDirError, PlaygroundMetadata};
use crate::manifest;
use crate::object_store::RestoreFromStoreArgs;
use crate::process;
use crate::startup::ReservedCluster;

/// Internal account used by the console and by initialization.
const INTERNAL_USER: &str = "rdsadmin";
/// Grace period for the instances, and then again for the storage nodes, to shut down. `docker stop` waits
/// ten seconds in total.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(4);
/// A start that takes longer than this logs a warning.
const SLOW_START_SECONDS: u64 = 30;
const EXPECTED_MODE: &str = "single-master or multi-master";
const EXPECTED_PORT: &str = "a port, such as 4566";
const EXPECTED_INSTANCES: &str = "a number from 1 to 16";

/// Arguments of `borealis-node container`.
#[derive(Args, Debug)]
pub struct ContainerArgs {
    /// Data directory, unless the MySQL option datadir names another one.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/mysql")]
    data_dir: PathBuf,
    /// Directory of initialization scripts (.sql, .sql.gz and .sh), which run at the first start.
    #[arg(long, value_name = "DIR", default_value = "/docker-entrypoint-initdb.d")]
    scripts: PathBuf,
    /// MySQL option files, or directories of .cnf files.
    #[arg(long, value_name = "PATH,...", value_delimiter = ',', default_values = ["/etc/my.cnf", "/etc/mysql/my.cnf", "/etc/mysql/conf.d"])]
    option_files: Vec<PathBuf>,
    /// IP address to listen on.
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::UNSPECIFIED))]
    bind: IpAddr,
    /// Port of the cluster endpoint. The reader endpoint and the instances use the following ports. Use 0 for
    /// any free ports.
    #[arg(long, value_name = "PORT", default_value_t = 3306)]
    port: u16,
    /// Port of the web console. Use 0 for any free port.
    #[arg(long, value_name = "PORT", default_value_t = 8080)]
    console: u16,
    /// When started as root, switch to this user and group ID and make it the owner of the data directory.
    #[arg(long, value_name = "ID")]
    run_as: Option<u32>,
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
    #[error("cannot run {program}")]
    Command { program: String, source: std::io::Error },
    #[error("cannot change the owner of {path:?} to user {user}")]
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

/// Runs the container's cluster until it receives a signal. Must be called on the main thread.
pub fn run(args: &ContainerArgs, check: ParameterValidator) -> Result<(), PlaygroundError> {
    let options = match args.command.first().map(String::as_str) {
        Some("mysqld") => &args.command[1..],
        Some(option) if !option.starts_with('-') => return Err(exec_command(&args.command).into()),
        Some(_) | None => &args.command[..],
    };
    let raw_options =
        [options::read_option_files(&args.option_files), options::parse_command_line(options)].concat();
    let (layout, warning) =
        datadir::choose_data_dir(&args.data_dir, options::last_value(&raw_options, "datadir"))?;
    if let Some(user) = args.run_as.filter(|_| rustix::process::geteuid().is_root()) {
        return Err(reexec_as_user(user, layout.root()).into());
    }
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    let port = options::port(&raw_options).unwrap_or(args.port);
    let options = ServerOptions::from_raw(raw_options, check)?;
    if !options.ignored.is_empty() {
        tracing::warn!(options = options.ignored.join(", "), "ignoring options that have no effect");
    }
    let environment = |name: &str| std::env::var(name).ok();
    if let Some(zone) = environment("TZ").filter(|zone| !["", "UTC", "Etc/UTC"].contains(&zone.as_str())) {
        tracing::warn!(zone, "TZ has no effect on the server, which uses UTC: set the option --time-zone");
    }
    start(args, &layout, port, (options, check), &environment)
}

fn start(
    args: &ContainerArgs,
    layout: &DataDir,
    port: u16,
    (options, check): (ServerOptions, ParameterValidator),
    environment: EnvLookup<'_>,
) -> Result<(), PlaygroundError> {
    let aws = match value("BOREALIS_AWS", environment).map_err(ContainerError::from)? {
        Some(text) => {
            Some(text.parse::<u16>().map_err(|_| invalid_setting("BOREALIS_AWS", EXPECTED_PORT, text))?)
        }
        None => None,
    };
    let unfinished = layout.root().join("first-start");
    if unfinished.exists() {
        tracing::warn!("the previous initialization did not finish; initializing from scratch");
        let dir_lock = layout.create_and_lock()?;
        layout.remove(dir_lock)?;
        std::fs::remove_file(&unfinished).map_err(DataDirError::io("remove", &unfinished))?;
    }
    let last = layout.record()?;
    let first = match &last {
        Some(_) => None,
        None => Some(ContainerInitSettings::from_env(environment).map_err(ContainerError::from)?),
    };
    let ignored_options = options.warnings();
    let (manifest, origin) = build_manifest(last.as_ref(), first.as_ref(), options, environment)?;
    let accepted_cluster = manifest::validate_for_playground(manifest, origin)?;
    let up = UpArgs {
        file: None,
        from_snapshot: None,
        store: RestoreFromStoreArgs::default(),
        skip_verification: false,
        bind: Some(args.bind),
        port: Some(port),
        domain: None,
        one_port: false,
        aws: None,
        iam: aws.is_some(),
        no_instances: false,
        user: None,
        console: Some(args.console).filter(|port| *port != 0),
        read_only: false,
        detach: false,
        cache_bytes: None,
        partitionable: false,
        wait: SLOW_START_SECONDS,
        supervise: true,
        accepted_manifest: None,
        ignored_options,
    };
    let cluster = accepted_cluster.cluster.name.as_str().to_owned();
    let reserved = ReservedCluster::reserve(&up, layout, accepted_cluster)?;
    if first.is_some() {
        std::fs::write(&unfinished, "").map_err(DataDirError::io("write", &unfinished))?;
    }
    let ready = reserved.prepare(up, layout.clone(), INTERNAL_USER)?.with_grace_period(SHUTDOWN_GRACE_PERIOD);
    let initializer = ContainerInitializer {
        socket: layout.control_socket(),
        password: layout.password()?,
        instances: ready.instance_addresses(),
        scripts: args.scripts.clone(),
        in_progress_marker: unfinished,
    };
    let (api_shutdown_sender, api_shutdown) = tokio::sync::oneshot::channel();
    let serve = |port| {
        aws::serve_for_container(layout, &cluster, SocketAddr::new(args.bind, port), check, api_shutdown)
    };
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
    options: ServerOptions,
    environment: EnvLookup<'_>,
) -> Result<(AuroraClusterManifest, PathBuf), PlaygroundError> {
    let get = |name| value(name, environment).map_err(ContainerError::from);
    let path = get("BOREALIS_MANIFEST")?.map(PathBuf::from);
    let (mut manifest, origin) = manifest::read(path.as_deref(), None)?;
    let spec = &mut manifest.spec;
    if let (Some(last), None) = (last, &path) {
        manifest.metadata.name.clone_from(&last.cluster);
        (spec.mode, spec.instances) = (last.spec.mode, last.spec.instances);
        (spec.storage, spec.database) = (last.spec.storage.clone(), last.spec.database.clone());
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
    if let Some(name) = first.and_then(|first| first.database.as_ref()) {
        // If the manifest would reject the database's name, the database is created with SQL instead.
        let plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if path.is_none() && plain && name != "mysql" && name != "sys" {
            spec.database.clone_from(name);
        }
    }
    let overrides = options.parameters.into_iter().map(|(name, value)| (name, IntOrString::Text(value)));
    spec.parameters.extend(overrides);
    Ok((manifest, path.unwrap_or(origin)))
}

fn invalid_setting(name: &'static str, allowed: &'static str, value: String) -> PlaygroundError {
    ContainerError::from(SettingError::Value { name, allowed, value }).into()
}

/// Replaces this process with another command, as the MySQL image does for `docker run IMAGE bash`.
fn exec_command(command: &[String]) -> ContainerError {
    let source = Command::new(&command[0]).args(&command[1..]).exec();
    ContainerError::Command { program: command[0].clone(), source }
}

/// Makes `user` the owner of the data and re-executes this binary as that user.
fn reexec_as_user(user: u32, data: &Path) -> ContainerError {
    if let Err(source) = chown_recursively(data, user) {
        return ContainerError::ChangeOwner { path: data.to_path_buf(), user, source };
    }
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let program = process::current_binary().unwrap_or_else(|_| "/proc/self/exe".into());
    let source = Command::new(&program).args(arguments).uid(user).gid(user).exec();
    ContainerError::Command { program: program.display().to_string(), source }
}

fn chown_recursively(path: &Path, user: u32) -> std::io::Result<()> {
    let metadata = std::fs::symlink_metadata(path)?;
    if metadata.uid() != user {
        match chown(path, Some(user), Some(user)) {
            // Some mounted file systems have no owners and are writable by all users.
            Err(error) if error.kind() != std::io::ErrorKind::PermissionDenied => return Err(error),
            _ => {}
        }
    }
    if metadata.is_dir() {
        for entry in std::fs::read_dir(path)? {
            chown_recursively(&entry?.path(), user)?;
        }
    }
    Ok(())
}

/// An instance's name and its local address.
pub(crate) type InstanceAddress = (String, SocketAddr);
