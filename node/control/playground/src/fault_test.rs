//! The `test` command. `node_app_test` conducts the test, and this module provides its temporary clusters.
//!
//! Invariant: every run has a new cluster in a temporary directory, and no process or file outlives the command.

mod args;
mod cluster;

use std::path::Path;
use std::time::Duration;

use node_app_test::{RunningCluster, Test, TestError, hide_secret};
use node_mysql_client::TlsPolicy;

pub(crate) use self::args::TestArgs;
use self::cluster::TemporaryClusters;
use crate::ParameterValidator;
use crate::commands::print_notice;
use crate::temporary_cluster::{Fixture, Processes, ProjectOptions, is_data_dir_explicit};

pub(crate) fn run(
    args: &TestArgs,
    data_dir: Option<&Path>,
    check: ParameterValidator,
) -> Result<(), TestError> {
    if is_data_dir_explicit(data_dir) {
        return Err(TestError::Untestable(
            "`test` uses a temporary cluster: remove --data-dir, or set TMPDIR. To test a running cluster, pass --url".into(),
        ));
    }
    if args.running.restore {
        return RunningCluster::restore(&RunningCluster::parse_urls(&args.urls)?, &TlsPolicy::Required);
    }
    Test::conduct(&args.options, Duration::from_secs(args.timeout.into()), |test| {
        if !args.urls.is_empty() {
            test.traced_user.clone_from(&args.fixture.user);
            test.allow_resets(&args.running);
            return test.run_on(&RunningCluster::from_urls(&args.urls)?);
        }
        let fixture = Fixture::read(ProjectOptions::read(&args.fixture)?, check)?;
        test.jobs = args.jobs(&fixture.options)?;
        if fixture.options.socket.is_some() && args.options.needs_binary_log() {
            return Err(TestError::Untestable(
                "a socket does not follow a blue/green switchover: remove --socket, or that scenario".into(),
            ));
        }
        let processes = Processes::new()?;
        let passwords = fixture.setup.passwords.values().chain([&fixture.password]);
        passwords.for_each(|password| hide_secret(password));
        args.modes(fixture.mode()).into_iter().try_for_each(|mode| {
            print_notice(&format!("Starting a temporary {} cluster.", mode.argument()));
            let clusters = TemporaryClusters::prepare(test, args, &fixture, mode, &processes)?;
            test.run_on(&clusters)
        })
    })
}
