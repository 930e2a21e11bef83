//! Command-line arguments of `playground test`.

use clap::{Args, ValueEnum, value_parser};
use crds::cluster::ClusterMode;
use node_app_test::{RunningClusterOptions, TestError, TestOptions};

use crate::temporary_cluster::{FixtureArgs, ProjectOptions};

#[derive(Args, Debug)]
#[command(
    mut_arg("command", |arg| arg.required_unless_present("urls")),
    mut_arg("reset", |arg| arg.requires("urls")),
    mut_arg("reset_databases", |arg| arg.requires("urls")),
    mut_arg("restore", |arg| arg.requires("urls"))
)]
pub(crate) struct TestArgs {
    #[command(flatten)]
    pub(super) fixture: FixtureArgs,
    /// Cluster mode to test. Default: the manifest's, or single-master.
    #[arg(long, value_enum)]
    mode: Option<TestMode>,
    /// How many scenarios run at the same time, each on its own cluster. Default: one, or several if the test is long and
    /// they do not disturb each other.
    #[arg(short, long, value_name = "N", value_parser = value_parser!(u8).range(1..=64))]
    jobs: Option<u8>,
    /// Test a running cluster instead of a temporary one. Pass mysql://USER:PASSWORD@HOST:PORT/DATABASE for its cluster
    /// endpoint and again for its reader endpoint, or for each writer. The password may also be in $MYSQL_PWD. With --user,
    /// only that user's sessions are tested.
    #[arg(long = "url", value_name = "URL", conflicts_with_all = ["file", "init", "init_dir", "setup", "mode", "engine_version", "port", "socket", "env", "jobs"])]
    pub(super) urls: Vec<String>,
    #[command(flatten)]
    pub(super) running: RunningClusterOptions,
    /// How long the setup command and a run without faults may take.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = value_parser!(u32).range(1..))]
    pub(super) timeout: u32,
    #[command(flatten)]
    pub(super) options: TestOptions,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum TestMode {
    SingleMaster,
    MultiMaster,
    Both,
}

impl TestArgs {
    pub(super) fn jobs(&self, options: &ProjectOptions) -> Result<Option<usize>, TestError> {
        let has_fixed_address = options.port.is_some_and(|port| port != 0) || options.socket.is_some();
        match (has_fixed_address, self.jobs) {
            (false, jobs) => Ok(jobs.map(usize::from)),
            (true, None | Some(1)) => Ok(Some(1)),
            (true, Some(_)) => Err(TestError::Untestable(
                "parallel runs cannot share one --port or --socket: remove it, or --jobs".into(),
            )),
        }
    }

    pub(super) fn modes(&self, of_manifest: ClusterMode) -> Vec<ClusterMode> {
        match self.mode {
            None => vec![of_manifest],
            Some(TestMode::SingleMaster) => vec![ClusterMode::SingleMaster],
            Some(TestMode::MultiMaster) => vec![ClusterMode::MultiMaster],
            Some(TestMode::Both) => vec![ClusterMode::SingleMaster, ClusterMode::MultiMaster],
        }
    }
}
