//! The options of temporary clusters, from the command line and from the project file.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use crds::cluster::ClusterMode;
use node_app_test::{TestError, VariableTemplate};
use serde::{Deserialize, Deserializer, de};

use crate::manifest::explain_encoding;

/// Only the current directory is searched, because the file can name commands to run.
const PROJECT_FILE: &str = "borealis.toml";

#[derive(Args, Debug)]
pub(crate) struct FixtureArgs {
    /// AuroraCluster manifest, with its users and init SQL. Default: a small cluster with the database `app`.
    #[arg(short = 'f', long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// MySQL version, 8.0 or 8.4. Default: the manifest's, or 8.0.
    #[arg(long, value_name = "VERSION")]
    engine_version: Option<String>,
    /// SQL script that creates the initial data. May be repeated.
    #[arg(long, value_name = "FILE")]
    init: Vec<PathBuf>,
    /// Directory of scripts, which run as those of the mysql image's /docker-entrypoint-initdb.d. It needs the mysql client.
    #[arg(long, value_name = "DIR")]
    init_dir: Option<PathBuf>,
    /// Shell command that runs once after the scripts, without faults, such as a migration.
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// Account of the manifest's spec.users that the program uses. Default: $MYSQL_USER or root if the variables of the mysql
    /// image create them, or else the administrator.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// First MySQL port, for a program with a fixed configuration. Default: 0, with which each run has other free ports.
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Path of the Unix socket, for a program with a fixed configuration. Default: one in the cluster's directory.
    #[arg(long, value_name = "PATH")]
    socket: Option<PathBuf>,
    /// Environment variable for the program. The value may contain {host}, {port}, {reader_port}, {user}, {password},
    /// {database} and {socket}. An empty value removes the variable. May be repeated.
    #[arg(long, value_name = "NAME=VALUE")]
    env: Vec<VariableTemplate>,
}

#[derive(Clone, Copy, Debug, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ModeOption {
    SingleMaster,
    MultiMaster,
}

impl From<ModeOption> for ClusterMode {
    fn from(mode: ModeOption) -> Self {
        match mode {
            ModeOption::SingleMaster => Self::SingleMaster,
            ModeOption::MultiMaster => Self::MultiMaster,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ReaderKind {
    /// Every acknowledged commit.
    Fresh,
    /// What the replica has applied so far, as on Aurora.
    Live,
    /// The data as of the setup or of ALTER SYSTEM BEGIN TEST, and never a test's own writes.
    Stale,
}

impl ReaderKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Fresh => "fresh",
            Self::Live => "live",
            Self::Stale => "stale",
        }
    }
}

/// The keys of the project file are the names of the options.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct ProjectOptions {
    pub(crate) file: Option<PathBuf>,
    pub(crate) mode: Option<ModeOption>,
    pub(crate) engine_version: Option<String>,
    /// Only `run` uses it. The test command has its own scenarios for the reader.
    pub(crate) reader: Option<ReaderKind>,
    pub(crate) init: Vec<PathBuf>,
    pub(crate) init_dir: Option<PathBuf>,
    pub(crate) setup: Option<String>,
    pub(crate) user: Option<String>,
    pub(crate) port: Option<u16>,
    pub(crate) socket: Option<PathBuf>,
    /// A later variable replaces an earlier one of its name.
    #[serde(deserialize_with = "deserialize_variables")]
    pub(crate) env: Vec<VariableTemplate>,
}

fn deserialize_variables<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<VariableTemplate>, D::Error> {
    let table = BTreeMap::<String, String>::deserialize(input)?;
    table.iter().map(|(name, value)| VariableTemplate::new(name, value).map_err(de::Error::custom)).collect()
}

impl ProjectOptions {
    /// Reads the project file, if there is one. The command line overrides its values, and extends its lists.
    pub(crate) fn read(args: &FixtureArgs) -> Result<Self, TestError> {
        let own = match std::fs::read_to_string(PROJECT_FILE) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            text => text
                .map_err(explain_encoding)
                .and_then(|text| toml::from_str(&text).map_err(io::Error::other)),
        };
        let own: Self = own.map_err(TestError::file("read", Path::new(PROJECT_FILE)))?;
        Ok(Self {
            file: args.file.clone().or(own.file),
            engine_version: args.engine_version.clone().or(own.engine_version),
            init: [own.init, args.init.clone()].concat(),
            init_dir: args.init_dir.clone().or(own.init_dir),
            setup: args.setup.clone().or(own.setup),
            user: args.user.clone().or(own.user),
            port: args.port.or(own.port),
            socket: args.socket.clone().or(own.socket),
            env: [own.env, args.env.clone()].concat(),
            ..own
        })
    }
}
