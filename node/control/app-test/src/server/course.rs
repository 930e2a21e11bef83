//! The course of a server's test: the recording, the replays without faults, and the scenarios in order of likely harm.

mod faults;
mod races;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_locks::Mutex;

use super::bookkeeping::{Bookkeeping, hot_rows};
use super::plan::{self, Candidate, Priority, Subject};
use super::process::{ServerProcess, free_address, is_listening};
use super::{Server, Start, recording};
use crate::baseline::{Baseline, require_known_names, require_true};
use crate::changes::Changes;
use crate::data::Data;
use crate::databases::{DatabaseOptions, Databases, State};
use crate::http::{Meaning, Proxy};
use crate::output::print_notice;
use crate::runner::{Run, RunPlan, Runner};
use crate::scenarios::{Label, Scenario};
use crate::session::{Tested, timed};
use crate::verdict::{Outcome, Problem, Verdict};
use crate::{Test, TestError, watchdog};

/// `runner` has no server yet.
pub(crate) fn test(test: &mut Test<'_>, runner: Runner<'_>) -> Result<(), TestError> {
    let (options, platform) = (&runner.options.server, runner.platform);
    if platform.is_temporary() && options.serve.is_none() {
        return Err(TestError::Untestable(
            "a server that is already running cannot use a temporary cluster. Pass --serve, or --url".into(),
        ));
    }
    if !platform.is_temporary() && test.reset_databases.is_empty() {
        return Err(TestError::Untestable(
            "a server's test resets its data before each scenario. If that is acceptable, name the database with --reset-database".into(),
        ));
    }
    let (cluster, address) = (platform.open()?, options.server.clone().map_or_else(free_address, Ok)?);
    let process =
        options.serve.as_ref().map(|script| ServerProcess::new(script, address.clone())).transpose()?;
    if process.is_none() && !is_listening(&address) {
        return Err(TestError::Untestable(format!("no server listens on {address}")));
    }
    let cannot_listen =
        |error| TestError::Untestable(format!("the proxy cannot listen on {}: {error}", options.listen));
    let proxy =
        Proxy::start(options.listen, address, runner.options.recovery_timeout()).map_err(cannot_listen)?;
    let databases = DatabaseOptions {
        cluster: &*cluster,
        is_temporary: platform.is_temporary(),
        names: test.reset_databases.clone(),
        checks: runner.options.checks.clone(),
        traced_user: runner.traced_user.clone(),
        interruption: runner.interruption.clone(),
    };
    Databases::manage(databases, |databases| {
        let server = Server {
            cluster: &*cluster,
            proxy,
            process: Mutex::new(process),
            databases,
            polls: OnceLock::new(),
        };
        let runner = Runner { server: Some(&server), ..runner };
        let result = server.restart(&runner).and_then(|_| conduct(test, &runner, &server));
        drop(server.process.lock().take());
        watchdog::end_processes();
        databases.await_requests(|| server.proxy.drain());
        result
    })
}

fn conduct(test: &mut Test<'_>, runner: &Runner<'_>, server: &Server<'_>) -> Result<(), TestError> {
    let (polls, states, idle) = recording::watch_idle_server(runner, server)?;
    server.polls.get_or_init(|| polls);
    print_notice(&format!("Recording the tests' requests through {}.", server.url()));
    let recording = recording::record(runner, server, &states[1])?;
    let Data { tables: definitions, checks } = server.databases.read()?;
    checks.iter().zip(&runner.options.checks).try_for_each(|(result, check)| require_true(result, check))?;
    let columns = definitions.iter().map(|(name, table)| (name, &table.columns[..]));
    require_known_names("--ignore", &runner.options.ignore, columns.clone(), true)?;
    require_known_names("--compare", &runner.options.server.compare, columns, false)?;
    let read = |state| server.databases.read_saved(state, &definitions, &idle.written_tables());
    let mut bookkeeping = Bookkeeping::default();
    bookkeeping.add(&Changes::between(&read(&states[0])?, &read(&states[1])?, false, jiff::Timestamp::now()));
    let subjects = plan::subjects(runner, server, recording.exchanges, &bookkeeping, &definitions)?;
    let writers = plan::writers(&subjects);
    let summary = test.report.server.get_or_insert_default();
    summary.untested.extend(recording.untested.into_iter().map(|(name, reason)| (name, reason.to_owned())));
    summary
        .bookkeeping
        .extend(subjects.iter().filter(|it| !it.is_read).flat_map(|it| it.bookkeeping.names()));
    summary.hot_rows = hot_rows(subjects.iter().map(|subject| (subject.name(), &subject.all_changes)));
    if writers.is_empty() {
        let text = match recording.requests {
            0 => {
                "the tests sent no request to the proxy. They must use $SERVER_URL, or the address of --listen"
            }
            _ => {
                "no request changed any data. The server must use this cluster, which --serve passes in $DATABASE_URL"
            }
        };
        return Err(TestError::Untestable(format!("nothing was exercised, because {text}")));
    }
    print_notice(&format!(
        "The tests sent {} requests, and {} kinds of them change data.",
        recording.requests,
        writers.len()
    ));
    let mut course = Course {
        test,
        runner,
        server,
        subjects: &subjects,
        initial: &states[1],
        baselines: BTreeMap::new(),
        faults: Vec::new(),
        main: None,
    };
    course.run(&writers, recording.has_replica_reads)
}

const NOT_REPEATABLE: &str = "it gives another result when it is sent again, even after the earlier tests";

/// How a run gets to its request.
#[derive(Clone, Copy, PartialEq)]
enum Method {
    Replay,
    /// The tests run up to the request.
    Tests,
    /// The server also restarts before them.
    Restart,
}

/// What a request needed to work without a fault again.
#[derive(Clone, Copy, PartialEq)]
enum Remedy {
    Nothing,
    /// The test has closed the server's connections, or has restarted it.
    Recovery,
    /// It now comes from another run of the tests, or is no longer tested.
    Replacement,
}

struct Course<'a, 't> {
    test: &'a mut Test<'t>,
    runner: &'a Runner<'a>,
    server: &'a Server<'a>,
    subjects: &'a [Subject],
    initial: &'a Arc<State>,
    /// The control runs of each kind of request that can be tested.
    baselines: BTreeMap<usize, Baseline<'a>>,
    /// The scenarios that have not run yet, each with its kind of request.
    faults: Vec<(usize, Priority, Scenario)>,
    /// The kind of request at which the faults of the cluster are aimed.
    main: Option<usize>,
}

impl<'a> Course<'a, '_> {
    fn run(&mut self, writers: &[usize], has_replica_reads: bool) -> Result<(), TestError> {
        let (mut candidates, mut slow) = (plan::candidates(self.subjects), Vec::new());
        for &kind in writers {
            if !self.prepare(kind, self.start(kind, Method::Replay))? {
                slow.push(kind);
                continue;
            }
            self.test_faults(Priority::Commit)?;
            let is_refusal = |it: &mut Candidate| it.has_refusal && it.kinds[0] == kind;
            Vec::from_iter(candidates.extract_if(.., is_refusal))
                .iter()
                .try_for_each(|it| self.test_race(it))?;
            self.test_repetition(kind)?;
            self.test_cluster(kind)?;
        }
        self.test_last_writes()?;
        candidates.retain(|it| {
            it.kinds.iter().all(|kind| !slow.contains(kind)) && self.baselines.contains_key(&it.kinds[0])
        });
        for kind in slow {
            let can_restart = self.runner.options.server.serve.is_some();
            if self.prepare(kind, self.start(kind, Method::Tests))?
                || can_restart && self.prepare(kind, self.start(kind, Method::Restart))?
            {
                self.test_faults(Priority::Commit)?;
                self.test_repetition(kind)?;
                self.test_cluster(kind)?;
            } else {
                self.give_up(kind);
            }
        }
        if has_replica_reads {
            self.test_replica_lag()?;
        }
        candidates.iter().try_for_each(|candidate| self.test_race(candidate))?;
        self.test_last_writes()?;
        [Priority::Hang, Priority::Write, Priority::Rest]
            .into_iter()
            .try_for_each(|it| self.test_faults(it))?;
        let uncompared = self.baselines.values().flat_map(|it| it.expected.uncompared_columns());
        self.test.report.ignored_columns.extend(uncompared);
        Ok(())
    }

    fn test_cluster(&mut self, kind: usize) -> Result<(), TestError> {
        if self.main == Some(kind) {
            self.test_idle_disconnect(kind)?;
        }
        self.test_faults(Priority::Cluster)
    }

    fn start(&self, kind: usize, method: Method) -> Start {
        let Subject { exchange, bookkeeping, .. } = &self.subjects[kind];
        let goal = (method != Method::Replay).then(|| exchange.id.clone());
        let state = if goal.is_some() { self.initial } else { &exchange.states[0] }.clone();
        Start { state, goal, restarts_server: method == Method::Restart, bookkeeping: bookkeeping.clone() }
    }

    fn plan_for(&self, subjects: &[&'a Subject], start: Start) -> RunPlan<'a> {
        let quiet_time = subjects.iter().map(|subject| subject.quiet_time()).max();
        let programs = Vec::from_iter(subjects.iter().map(|subject| &subject.program));
        RunPlan { start: Some(start), quiet_time, records_accesses: true, ..self.runner.plan(&programs) }
    }

    /// Returns control runs that give the recorded result, if this way to the request has any.
    fn reproduce(&self, subject: &'a Subject, start: Start) -> Result<Option<Baseline<'a>>, TestError> {
        let is_like_recording = |run: &Run| {
            let shared = run.changes.changed_tables().intersection(&subject.tables).count();
            let meaning =
                run.exits[0].response().map(|it| (it.status, it.meaning(&[&subject.exchange.response])));
            meaning.is_some_and(|(status, meaning)| {
                status == subject.exchange.response.status && meaning != Meaning::Failure
            }) && 2 * shared > subject.tables.len()
        };
        let learn = || {
            let (plan, began) = (self.plan_for(&[subject], start), Instant::now());
            let first = self.runner.run(&plan)?;
            if !is_like_recording(&first) {
                return Ok(None);
            }
            let mut baseline = Baseline::new(self.runner, plan, first, false, began);
            baseline.add_control()?;
            Ok(baseline.runs.iter().all(is_like_recording).then_some(baseline))
        };
        match learn() {
            Err(TestError::Untestable(_)) => Ok(None),
            result => result,
        }
    }

    /// Plans a request's faults. Returns false if `start` does not reproduce the request.
    fn prepare(&mut self, kind: usize, start: Start) -> Result<bool, TestError> {
        let subject = &self.subjects[kind];
        let method = match (&start.goal, start.restarts_server) {
            _ if self.test.is_out_of_time() => return Ok(false),
            (None, _) => "",
            (_, false) => " It depends on state outside the database, so each run repeats the earlier tests.",
            (_, true) => {
                " It depends on the server's memory, so each run restarts it and repeats the earlier tests."
            }
        };
        let Some(baseline) = self.reproduce(subject, start)? else { return Ok(false) };
        print_notice(&format!("Testing {}.{method}", subject.name()));
        if !subject.is_read && !subject.exchange.response.is_failure() {
            let is_main = *self.main.get_or_insert(kind) == kind;
            let faults = plan::faults(self.runner, subject, &baseline, is_main).into_iter();
            self.faults.extend(faults.map(|(priority, scenario)| (kind, priority, scenario)));
        }
        self.baselines.insert(kind, baseline);
        Ok(true)
    }

    fn give_up(&mut self, kind: usize) {
        let reason = if self.test.is_out_of_time() { "--time-limit was reached" } else { NOT_REPEATABLE };
        let untested = &mut self.test.report.server.get_or_insert_default().untested;
        untested.insert(self.subjects[kind].name().to_owned(), reason.to_owned());
        self.baselines.remove(&kind);
    }

    /// Makes a request work without a fault again. An earlier fault may have damaged the server, or a token in the
    /// request may have expired.
    fn restore(&mut self, kind: usize) -> Result<Remedy, TestError> {
        let Some(baseline) = self.baselines.get(&kind) else { return Ok(Remedy::Nothing) };
        let (plan, exits) = (baseline.plan.clone(), baseline.first().exits.clone());
        let is_refused = match self.runner.run(&plan) {
            Ok(run) if run.exits == exits => return Ok(Remedy::Nothing),
            Ok(run) => run.exits[0].response().is_some() && !run.exits[0].is_transient(),
            Err(TestError::Untestable(_)) => false,
            Err(error) => return Err(error),
        };
        let is_replayed = plan.start.as_ref().is_some_and(|start| start.goal.is_none());
        let with_new_token = || self.reproduce(&self.subjects[kind], self.start(kind, Method::Tests));
        let mut renewed = if is_refused && is_replayed { with_new_token()? } else { None };
        if renewed.is_none() {
            match self.server.recover(self.runner, &plan, &exits) {
                Err(TestError::Untestable(_)) => renewed = with_new_token()?,
                result => return result.map(|()| Remedy::Recovery),
            }
        }
        match renewed {
            Some(baseline) => _ = self.baselines.insert(kind, baseline),
            None => self.give_up(kind),
        }
        Ok(Remedy::Replacement)
    }

    /// Runs a scenario. If its request has stopped working, runs it once more, to see whether the fault is the cause.
    fn attempt(
        &mut self,
        kind: usize,
        test: impl Fn(&mut Self) -> Tested,
    ) -> Result<((Verdict, Option<Run>), Duration), TestError> {
        let once = |course: &mut Self| match course.baselines.contains_key(&kind).then(|| test(course)) {
            None => Ok((
                Verdict::new(Outcome::NotExercised, format!("Untested, because {NOT_REPEATABLE}.")),
                None,
            )),
            Some(Err(TestError::Untestable(_))) => Ok((
                Verdict::new(Outcome::CannotJudge, "The runs without a fault give different responses."),
                None,
            )),
            Some(result) => result,
        };
        // The server must also be ready for the next scenario.
        let once_and_restore = |course: &mut Self| {
            let (verdict, run) = once(course)?;
            let is_refused =
                |retry: &Run| !retry.has_succeeded() && retry.changes.changed_tables().is_empty();
            let is_stuck = run
                .as_ref()
                .is_some_and(|run| run.has_timed_out() || run.retry.as_deref().is_some_and(is_refused));
            let remedy = if is_stuck || !verdict.judged { course.restore(kind)? } else { Remedy::Nothing };
            Ok::<_, TestError>((verdict, run, remedy))
        };
        let (result, took) = timed(self.test.deadline(), || {
            let (first, run, remedy) = once_and_restore(self)?;
            if remedy == Remedy::Nothing || first.is_finding() {
                return Ok((first, run));
            }
            let (verdict, run, remedy) = once_and_restore(self)?;
            let is_damaged = remedy == Remedy::Recovery
                && [&first, &verdict].iter().all(|it| it.outcome == Outcome::Passed);
            let Some(retry) = run.as_ref().and_then(|run| run.retry.as_ref()).filter(|_| is_damaged) else {
                return Ok((verdict, run));
            };
            let text = format!(
                "No recovery: after the fault, the server still {} to requests without one.",
                retry.describe_exit()
            );
            Ok((Verdict::failed(Problem::NoRecovery, text), run))
        });
        Ok((result?, took))
    }

    fn record(
        &mut self,
        label: &Label,
        (result, took): ((Verdict, Option<Run>), Duration),
    ) -> Result<(), TestError> {
        self.test.record(self.runner, label, (Ok(result), took))
    }
}
