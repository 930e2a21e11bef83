//! Tests a server through the requests of its own tests (`docs/rfcs/0031-server-tests.md`).
//!
//! [`recording`] follows the tests, [`requests`] finds out what each request has done, [`replay`] sends it again, and
//! [`course`] shares the tasks among the [`worker`]s, each of which has the server or one of its [`copies`].
//!
//! Invariant: every recorded request appears in the report, as tested, read-only or untested.

mod bookkeeping;
mod clients;
mod copies;
mod course;
mod process;
mod recorder;
mod recording;
mod replay;
mod requests;
mod worker;

use std::ffi::OsString;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use node_locks::Mutex;
use tempfile::NamedTempFile;

use self::bookkeeping::Bookkeeping;
use self::course::{Course, Recorded};
use self::process::{ServerProcess, free_address, is_listening};
use self::recorder::PromptRequests;
use super::command;
use crate::databases::{DatabaseOptions, Databases};
use crate::history::History;
use crate::http::Proxy;
use crate::judge::coverage::{Coverage, Gap};
use crate::observation::changes::Changes;
use crate::observation::data::{Data, Tables};
use crate::observation::trace::Polls;
use crate::process::Process;
use crate::report::Progress;
use crate::run::baseline::{require_known_names, require_true};
use crate::run::{Context, Pipeline};
use crate::{Cluster, TestError, watchdog};

struct Server<'a> {
    context: &'a Context<'a>,
    cluster: &'a dyn Cluster,
    proxy: Proxy,
    /// `None` if the server was already running.
    process: Mutex<Option<ServerProcess>>,
    databases: &'a Databases<'a>,
    polls: OnceLock<Polls>,
    prompt_requests: Mutex<PromptRequests>,
}

impl Server<'_> {
    fn url(&self) -> String {
        process::url_of(self.proxy.address)
    }

    /// Starts the tests or the `--settle` command.
    fn spawn(&self, words: &[OsString], output: &NamedTempFile) -> Result<Process, TestError> {
        command::spawn(self.cluster, words, output, |command| {
            self.cluster.endpoints().set_environment(command.env("SERVER_URL", self.url()), 0, false);
        })
    }

    /// Returns false if the test has not started the server.
    fn restart(&self) -> Result<bool, TestError> {
        match self.process.lock().as_mut() {
            Some(process) => process.start(self.context, self.cluster, self.context.timeout).map(|()| true),
            None => Ok(false),
        }
    }

    /// Ends the connections that the server has kept although they no longer work.
    fn reconnect(&self) -> Result<(), TestError> {
        if !self.restart()? {
            self.databases.close_clients();
        }
        Ok(())
    }

    /// Checks the options against the data that the tests have left, and returns all tables.
    fn read_definitions(&self) -> Result<Tables, TestError> {
        let (Data { tables, checks }, options) = (self.databases.read()?, self.context.options);
        checks.iter().zip(&options.checks).try_for_each(|(result, check)| require_true(result, check))?;
        let columns = tables.iter().map(|(name, table)| (name, &table.columns[..]));
        require_known_names("--ignore", &options.ignore, columns.clone(), true)?;
        require_known_names("--compare", &options.server.compare, columns, false)?;
        Ok(tables)
    }
}

/// `reset_databases` are those of a running cluster that the test may reset. `jobs` is the value of `--jobs`.
pub(super) fn test(
    pipeline: &mut Pipeline<'_, '_>,
    reset_databases: &[String],
    jobs: Option<usize>,
) -> Result<(), TestError> {
    let context = pipeline.context;
    let (options, platform) = (&context.options.server, context.platform);
    if platform.is_temporary() && options.serve.is_none() {
        return Err(TestError::Untestable(
            "a server that is already running cannot use a temporary cluster. Pass --serve, or --url".into(),
        ));
    }
    if !platform.is_temporary() && reset_databases.is_empty() {
        return Err(TestError::Untestable(
            "a server's test resets its data before each scenario. If that is acceptable, name the database with --reset-database".into(),
        ));
    }
    if options.server.is_some() && jobs.is_some_and(|jobs| jobs > 1) {
        return Err(TestError::Untestable(
            "copies of the server cannot share the address of --server: remove it, or --jobs".into(),
        ));
    }
    let mut history = options.state.as_deref().map_or(Ok(History::default()), History::read)?;
    // This finds a wrong path early.
    options.state.iter().try_for_each(|path| history.write(path))?;
    if pipeline.report.server.is_some() {
        // With --mode both, each mode has the whole time.
        pipeline.deadline = context.options.time_limit().map(|limit| Instant::now() + limit);
    }
    let (cluster, address) = (platform.open()?, options.server.clone().map_or_else(free_address, Ok)?);
    if options.serve.is_none() && !is_listening(&address) {
        return Err(TestError::Untestable(format!("no server listens on {address}")));
    }
    let cannot_listen =
        |error| TestError::Untestable(format!("the proxy cannot listen on {}: {error}", options.listen));
    let proxy = Proxy::start(options.listen, address.clone(), context.options.recovery_timeout())
        .map_err(cannot_listen)?;
    let url = process::url_of(proxy.address);
    let process =
        options.serve.as_ref().map(|script| ServerProcess::new(script, address, url, 0)).transpose()?;
    let databases = DatabaseOptions {
        cluster: &*cluster,
        is_temporary: platform.is_temporary(),
        names: reset_databases.to_vec(),
        checks: context.options.checks.clone(),
        traced_user: context.traced_user.clone(),
        interruption: context.interruption.clone(),
    };
    Databases::manage(databases, |databases| {
        let (process, polls, prompt_requests) = (Mutex::new(process), OnceLock::new(), Mutex::default());
        let server =
            Server { context, cluster: &*cluster, proxy, process, databases, polls, prompt_requests };
        let began = Instant::now();
        let result = server
            .restart()
            .and_then(|_| record_and_test(pipeline, &server, &mut history, jobs, began.elapsed()));
        let result = result.and(options.state.iter().try_for_each(|path| history.write(path)));
        drop(server.process.lock().take());
        watchdog::end_processes();
        databases.await_requests(|| server.proxy.drain());
        result
    })
}

/// `start_time` is how long the server took to start.
fn record_and_test(
    pipeline: &mut Pipeline<'_, '_>,
    server: &Server<'_>,
    history: &mut History,
    jobs: Option<usize>,
    start_time: Duration,
) -> Result<(), TestError> {
    let (polls, states, idle) = recording::watch_idle_server(server)?;
    server.polls.get_or_init(|| polls);
    Progress::Recording { url: &server.url() }.print();
    let recording = recording::record(server, &states[1])?;
    let definitions = server.read_definitions()?;
    let read = |state| server.databases.read_saved(state, &definitions, &idle.written_tables());
    let mut bookkeeping = Bookkeeping::default();
    bookkeeping.add(&Changes::between(&read(&states[0])?, &read(&states[1])?, false, jiff::Timestamp::now()));
    let (requests, replayables) = requests::analyze(server, recording.exchanges, &bookkeeping, &definitions)?;
    let (tallies, result) = if requests.iter().any(|request| !request.tables.is_empty()) {
        recording.failure.iter().for_each(|text| Progress::FailedTests(text).print());
        let recorded = Recorded {
            requests: &requests,
            replayables: &replayables,
            clients: &recording.clients,
            initial: &states[1],
            has_replica_reads: recording.has_replica_reads,
            have_tests_failed: recording.failure.is_some(),
        };
        let course = Course::new(pipeline, server, recorded, history);
        let result = copies::run_course(&course, server, jobs, start_time);
        course.finish(result, history)
    } else {
        let reason = match requests.is_empty() && recording.others.is_empty() {
            true => {
                "the tests sent no request to the proxy. They must use $SERVER_URL, or the address of --listen"
            }
            false => {
                "no request changed any data. The server must use this cluster, which --serve passes in $DATABASE_URL"
            }
        };
        let text =
            recording.failure.clone().unwrap_or_else(|| format!("nothing was exercised, because {reason}"));
        (Default::default(), Err(TestError::Untestable(text)))
    };
    let (mode, summary) = (server.context.platform.mode(), pipeline.report.server.get_or_insert_default());
    summary.tests_failure = summary.tests_failure.take().or(recording.failure);
    for (name, coverage) in &recording.others {
        summary.add_requests(mode, name, *coverage, 1);
    }
    for (request, replayable) in requests.iter().zip(&replayables) {
        let mut tally = tallies.get(&request.kind).copied().unwrap_or_default();
        if result.is_err() {
            tally.add_gap(Gap::Unfinished);
        }
        let coverage = match request.tables.is_empty() {
            _ if request.trace.has_indirect_write() => {
                Coverage::Untested { gap: Gap::IndirectWrite, may_write: true }
            }
            true => replayable.without_work,
            false => tally.coverage(),
        };
        summary.add_requests(mode, &request.name, coverage, replayable.count);
        if !request.is_read {
            summary.bookkeeping.extend(replayable.bookkeeping.names());
        }
    }
    summary.find_hot_rows(replayables.iter().map(|it| (it.id.name.as_str(), &it.all_changes)));
    result
}
