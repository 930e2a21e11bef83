//! A whole cluster in one container, where MySQL's image stood: the same variables, folders and words in the log
//! (`docs/container.md`).
//!
//! The cluster is the playground's, started with no client in sight: endpoints listen once the first start is complete
//! ([`first_start`]), so that whoever is let in finds what the variables and scripts asked for. A first start that was
//! interrupted begins anew, without what it had made.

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
use crds::cluster::{IntOrText, Mode};
use crds::manifest::AuroraClusterManifest;

use self::first_start::FirstStep;
use self::options::Options;
pub use self::options::{Check, Refusal};
use self::settings::{FirstStart, Lookup, SettingError, value};
use crate::Error;
use crate::args::UpArgs;
use crate::aws;
use crate::commands::system;
use crate::layout::{Layout, LayoutError, Record};
use crate::manifest;
use crate::process;
use crate::start::Taken;
use crate::store::StoreArgs;

/// The user whom nobody is told of: the console and the first start use it.
const USER: &str = "rdsadmin";
/// How long instances, and then storage nodes, may take to end in order: `docker stop` waits for ten seconds.
const ORDERLY_END: Duration = Duration::from_secs(4);
/// The longest start that is not worth a word, in seconds.
const START_SECONDS: u64 = 30;
const MODES: &str = "single-master or multi-master";
const PORT: &str = "a port, such as 4566";
const INSTANCES: &str = "a number from 1 to 16";

/// Arguments of `borealis-node container`.
#[derive(Args, Debug)]
pub struct ContainerArgs {
    /// Directory of everything that is kept, unless MySQL's option datadir names another one.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/mysql")]
    data_dir: PathBuf,
    /// Scripts of the first start: .sql, .sql.gz and .sh.
    #[arg(long, value_name = "DIR", default_value = "/docker-entrypoint-initdb.d")]
    scripts: PathBuf,
    /// Option files of MySQL's server, and folders with such.
    #[arg(long, value_name = "PATH,...", value_delimiter = ',', default_values = ["/etc/my.cnf", "/etc/mysql/my.cnf", "/etc/mysql/conf.d"])]
    option_files: Vec<PathBuf>,
    /// Where it listens.
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::UNSPECIFIED))]
    bind: IpAddr,
    /// Port of the cluster endpoint; the reader endpoint and the instances have the next ones. 0: free ones.
    #[arg(long, value_name = "PORT", default_value_t = 3306)]
    port: u16,
    /// Port of the console. 0: a free one.
    #[arg(long, value_name = "PORT", default_value_t = 8080)]
    console: u16,
    /// Whoever starts it as root has it go on as this user and group, to whom the data belongs then.
    #[arg(long, value_name = "ID")]
    run_as: Option<u32>,
    /// Options of MySQL's server, such as --max_connections=200, or another command to run in this place.
    #[arg(value_name = "OPTION", trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum ContainerError {
    #[error(transparent)]
    Setting(#[from] SettingError),
    #[error("{0}")]
    Option(String),
    #[error("cannot run {program}")]
    Command { program: String, source: std::io::Error },
    #[error("cannot give {path:?} to the user {user}")]
    Owner { path: PathBuf, user: u32, source: std::io::Error },
    #[error("the statement failed: {statement}")]
    Statement { statement: String, source: Box<mysql::Error> },
    #[error("the script {path:?} failed ({how}); the next start begins anew")]
    Script { path: PathBuf, how: String },
    #[error("cannot run the script {path:?}")]
    NoScript { path: PathBuf, source: std::io::Error },
}

/// Runs the container's cluster until a signal. Must be called on the process's main thread.
pub fn run(args: &ContainerArgs, check: Check) -> Result<(), Error> {
    let options = match args.command.first().map(String::as_str) {
        Some("mysqld") => &args.command[1..],
        Some(option) if !option.starts_with('-') => return Err(run_instead(&args.command).into()),
        Some(_) | None => &args.command[..],
    };
    let written = [options::of_places(&args.option_files), options::of_command_line(options)].concat();
    let (layout, warning) = datadir::choose(&args.data_dir, options::last(&written, "datadir"))?;
    if let Some(user) = args.run_as.filter(|_| rustix::process::geteuid().is_root()) {
        return Err(become_user(user, layout.root()).into());
    }
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    let port = options::port(&written).unwrap_or(args.port);
    let options = Options::of(written, check).map_err(ContainerError::Option)?;
    if !options.left_out.is_empty() {
        tracing::warn!(
            options = options.left_out.join(", "),
            "these options have no effect and are left out"
        );
    }
    let environment = |name: &str| std::env::var(name).ok();
    if let Some(zone) = environment("TZ").filter(|zone| !["", "UTC", "Etc/UTC"].contains(&zone.as_str())) {
        tracing::warn!(zone, "TZ has no effect on the server, which uses UTC: set the option --time-zone");
    }
    start(args, &layout, port, (options, check), &environment)
}

fn start(
    args: &ContainerArgs,
    layout: &Layout,
    port: u16,
    (options, check): (Options, Check),
    environment: Lookup<'_>,
) -> Result<(), Error> {
    let aws = match value("BOREALIS_AWS", environment).map_err(ContainerError::from)? {
        Some(text) => Some(text.parse::<u16>().map_err(|_| wrong("BOREALIS_AWS", PORT, text))?),
        None => None,
    };
    let unfinished = layout.root().join("first-start");
    if unfinished.exists() {
        tracing::warn!("the first start did not come to its end: it begins anew");
        let held = layout.prepare()?;
        layout.remove(held)?;
        std::fs::remove_file(&unfinished).map_err(LayoutError::io("remove", &unfinished))?;
    }
    let last = layout.record()?;
    let first = match &last {
        Some(_) => None,
        None => Some(FirstStart::of(environment).map_err(ContainerError::from)?),
    };
    let ignored_options = options.warnings();
    let (manifest, origin) = wanted(last.as_ref(), first.as_ref(), options, environment)?;
    let wanted = manifest::accept(manifest, origin)?;
    let up = UpArgs {
        file: None,
        seed: None,
        store: StoreArgs::default(),
        trusted: false,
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
        cuttable: false,
        wait: START_SECONDS,
        supervise: true,
        accepted_manifest: None,
        ignored_options,
    };
    let cluster = wanted.cluster.name.as_str().to_owned();
    let taken = Taken::take(&up, layout, wanted)?;
    if first.is_some() {
        std::fs::write(&unfinished, "").map_err(LayoutError::io("write", &unfinished))?;
    }
    let ready = taken.make_ready(up, layout.clone(), USER)?.that_ends_within(ORDERLY_END);
    let step = FirstStep {
        socket: layout.control_socket(),
        password: layout.password()?,
        instances: ready.instances(),
        scripts: args.scripts.clone(),
        unfinished,
    };
    let (life, ended) = tokio::sync::oneshot::channel();
    let serve = |port| aws::beside(layout, &cluster, SocketAddr::new(args.bind, port), check, ended);
    let served = aws.map(serve).transpose()?;
    let doors = ready.doors();
    let opening = std::thread::Builder::new().name("first-start".into());
    let (sender, outcome) = mpsc::channel();
    opening.spawn(move || step.take(first, doors, &sender)).map_err(system("start a thread"))?;
    ready.run()?;
    drop(life);
    if let Some(served) = served {
        let _ = served.join();
    }
    // Without an outcome it was told to end during the first start, which begins anew the next time.
    if let Ok(opened) = outcome.try_recv()
        && let Some(endpoints) = opened?
    {
        let _ = endpoints.join();
    }
    Ok(())
}

/// The manifest that is named, or the usual one, in the shape that the environment asks for. What cannot change is as it was.
fn wanted(
    last: Option<&Record>,
    first: Option<&FirstStart>,
    options: Options,
    environment: Lookup<'_>,
) -> Result<(AuroraClusterManifest, PathBuf), Error> {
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
            "singlemaster" => Mode::SingleMaster,
            "multimaster" => Mode::MultiMaster,
            _ => Err(wrong("BOREALIS_MODE", MODES, mode))?,
        };
    }
    if path.is_none() && spec.mode == Mode::MultiMaster {
        spec.promotion_tiers.clear();
    }
    if let Some(number) = get("BOREALIS_INSTANCES")? {
        let allowed = number.parse().ok().filter(|number| (1..=16).contains(number));
        spec.instances = allowed.ok_or_else(|| wrong("BOREALIS_INSTANCES", INSTANCES, number))?;
    }
    if let Some(name) = first.and_then(|first| first.database.as_ref()) {
        // Names that a manifest does not take are made by a statement.
        let plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if path.is_none() && plain && name != "mysql" && name != "sys" {
            spec.database.clone_from(name);
        }
    }
    let given = options.parameters.into_iter().map(|(name, value)| (name, IntOrText::Text(value)));
    spec.parameters.extend(given);
    Ok((manifest, path.unwrap_or(origin)))
}

fn wrong(name: &'static str, allowed: &'static str, value: String) -> Error {
    ContainerError::from(SettingError::Value { name, allowed, value }).into()
}

/// Becomes another program, as MySQL's image does with `docker run IMAGE bash`.
fn run_instead(command: &[String]) -> ContainerError {
    let source = Command::new(&command[0]).args(&command[1..]).exec();
    ContainerError::Command { program: command[0].clone(), source }
}

/// Goes on as this user, who gets the data.
fn become_user(user: u32, data: &Path) -> ContainerError {
    if let Err(source) = give(data, user) {
        return ContainerError::Owner { path: data.to_path_buf(), user, source };
    }
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let program = process::own_program().unwrap_or_else(|_| "/proc/self/exe".into());
    let source = Command::new(&program).args(arguments).uid(user).gid(user).exec();
    ContainerError::Command { program: program.display().to_string(), source }
}

fn give(path: &Path, user: u32) -> std::io::Result<()> {
    let metadata = std::fs::symlink_metadata(path)?;
    if metadata.uid() != user {
        match chown(path, Some(user), Some(user)) {
            // Some folders of other systems have no owners, and let everybody write.
            Err(error) if error.kind() != std::io::ErrorKind::PermissionDenied => return Err(error),
            _ => {}
        }
    }
    if metadata.is_dir() {
        for entry in std::fs::read_dir(path)? {
            give(&entry?.path(), user)?;
        }
    }
    Ok(())
}

/// An instance's name, and where this machine reaches it.
pub(crate) type Place = (String, SocketAddr);
