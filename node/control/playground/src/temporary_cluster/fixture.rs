//! The manifest and the scripts from which temporary clusters are built.

use std::fs;
use std::path::PathBuf;

use clap::Args;
use crds::cluster::ClusterMode;
use crds::manifest::AuroraClusterManifest;
use node_app_test::TestError;
use node_setup::init_sql::LoadedScript;

use crate::ParameterValidator;
use crate::commands::print_notice;
use crate::data_dir::random_password;
use crate::manifest::{self, ValidatedManifest};
use crate::sql_setup::SqlSetup;

#[derive(Args, Debug)]
pub(crate) struct FixtureArgs {
    /// AuroraCluster manifest, with its users and init SQL. Default: a small cluster with the database `app`.
    #[arg(short = 'f', long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// SQL script that creates the initial data. May be repeated.
    #[arg(long, value_name = "FILE")]
    init: Vec<PathBuf>,
    /// Shell command that runs once after the scripts, as the administrator and without faults, such as a migration.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) setup: Option<String>,
    /// Account of the manifest's spec.users that the program uses. Default: the administrator.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// First MySQL port, for a program with a fixed configuration. With 0, each run has other free ports.
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    pub(crate) port: u16,
}

pub(crate) struct Fixture {
    pub(crate) source: ValidatedManifest,
    pub(crate) setup: SqlSetup,
    /// The administrator's password.
    pub(crate) password: String,
    pub(crate) port: u16,
    pub(crate) check: ParameterValidator,
}

impl Fixture {
    pub(crate) fn read(args: &FixtureArgs, check: ParameterValidator) -> Result<Self, TestError> {
        let (mut manifest, origin) =
            manifest::read(args.file.as_deref(), None).map_err(TestError::platform)?;
        if args.file.is_none() {
            manifest.spec.storage.nodes = 3;
        }
        let mut source = manifest::validate_for_playground(manifest, origin).map_err(TestError::platform)?;
        manifest::check_parameters(&source, check).map_err(TestError::platform)?;
        for (_, warning) in manifest::ignored_fields(&source.manifest.spec) {
            print_notice(&format!("Warning: {warning}."));
        }
        if source.cluster.replication.take().is_some() {
            print_notice("Warning: spec.replication has no effect in a test.");
        }
        let mut setup = SqlSetup::default().resolve(&source).map_err(TestError::platform)?;
        for (number, path) in (1..).zip(&args.init) {
            let name = format!("{number} ({:.50})", path.file_name().unwrap_or_default().to_string_lossy());
            let decode = |bytes| LoadedScript::decode(name, bytes, false).map_err(std::io::Error::other);
            setup.scripts.push(fs::read(path).and_then(decode).map_err(TestError::file("read", path))?);
        }
        setup.scripts.iter_mut().for_each(|script| script.has_temporary_cluster = true);
        setup.is_pending |= !args.init.is_empty();
        if let Some(user) = args.user.as_ref().filter(|user| !setup.passwords.contains_key(*user)) {
            return Err(TestError::Untestable(format!("the manifest's spec.users does not list {user}")));
        }
        let password = random_password().map_err(TestError::platform)?;
        Ok(Self { source, setup, password, port: args.port, check })
    }

    pub(crate) fn mode(&self) -> ClusterMode {
        self.source.cluster.mode
    }

    /// Returns the manifest for a cluster in this mode. The cluster starts empty, and never touches the user's object
    /// store.
    pub(crate) fn manifest(&self, mode: ClusterMode) -> AuroraClusterManifest {
        let mut manifest = self.source.manifest.clone();
        let spec = &mut manifest.spec;
        spec.mode = mode;
        (spec.backup, spec.backtrack_window, spec.auto_pause, spec.bootstrap) = (None, None, None, None);
        (spec.users, spec.databases, spec.replication) = (Vec::new(), Vec::new(), None);
        manifest
    }
}
