//! One test, from its options to its report. It may run on several platforms.

use std::time::{Duration, Instant};

use crate::output::redact_error;
use crate::report::Report;
use crate::run::{Context, Pipeline};
use crate::workload::{self, Resets};
use crate::{Cluster, Interruption, Platform, RunningClusterOptions, TestError, TestOptions, watchdog};

pub struct Test<'a> {
    options: &'a TestOptions,
    report: Report<'a>,
    interruption: Interruption,
    began: Instant,
    /// How long a run without faults may take.
    pub timeout: Duration,
    /// How many scenarios run at the same time on temporary clusters. `None` lets an experiment decide.
    pub jobs: Option<usize>,
    /// Only this user's sessions are tested.
    pub traced_user: Option<String>,
    resets: Resets,
}

impl<'a> Test<'a> {
    /// Calls `work`, which passes each platform to [`Self::run_on`], and completes the report.
    pub fn conduct(
        options: &'a TestOptions,
        timeout: Duration,
        work: impl FnOnce(&mut Self) -> Result<(), TestError>,
    ) -> Result<(), TestError> {
        let (report, interruption) = (Report::new(options)?, Interruption::listen()?);
        let _watchdog = watchdog::start()?;
        let mut test = Self {
            options,
            report,
            interruption,
            began: Instant::now(),
            timeout,
            jobs: None,
            traced_user: None,
            resets: Resets::default(),
        };
        let result = test.report.read_accepted().and_then(|()| work(&mut test));
        test.report.finish(result).map_err(redact_error)
    }

    pub fn allow_resets(&mut self, options: &RunningClusterOptions) {
        self.resets = options.into();
    }

    pub fn interruption(&self) -> Interruption {
        self.interruption.clone()
    }

    /// Runs a shell command without faults.
    pub fn run_setup(
        &self,
        platform: &dyn Platform,
        cluster: &dyn Cluster,
        script: &str,
    ) -> Result<(), TestError> {
        workload::run_setup(&self.context(platform), cluster, script)
    }

    fn context<'c>(&self, platform: &'c dyn Platform) -> Context<'c>
    where
        'a: 'c,
    {
        Context {
            platform,
            options: self.options,
            interruption: self.interruption(),
            timeout: self.timeout,
            traced_user: self.traced_user.clone(),
        }
    }

    pub fn run_on(&mut self, platform: &dyn Platform) -> Result<(), TestError> {
        let context = self.context(platform);
        let deadline = self.options.time_limit().map(|limit| self.began + limit);
        let mut pipeline = Pipeline { context: &context, report: &mut self.report, deadline };
        workload::test(&mut pipeline, &self.resets, self.jobs)
    }
}
