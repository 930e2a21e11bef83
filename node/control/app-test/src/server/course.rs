//! The course of a server's test: the recording, the replays without faults, and the scenarios in order of likely harm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use node_locks::{Mutex, RwLock};

use super::bookkeeping::{Bookkeeping, hot_rows};
use super::plan::{self, Candidate, PAIR_ATTEMPTS, Priority, Subject};
use super::process::{ServerProcess, free_address, is_listening};
use super::races::Pair;
use super::states::{Databases, State};
use super::{Server, Start, recording};
use crate::baseline::{Baseline, require_known_names};
use crate::changes::Changes;
use crate::faults::test_scenario;
use crate::http::{Meaning, Proxy, Secrets};
use crate::report::print_notice;
use crate::runner::{Exit, Run, RunPlan, Runner};
use crate::scenarios::{Fault, Label, REPLICA_LAG, Scenario};
use crate::session::{Tested, timed};
use crate::trace::Writes;
use crate::verdict::{Outcome, Problem, Verdict};
use crate::{Test, TestError};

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
    let mut secrets = Secrets::default();
    secrets.add(&cluster.endpoints().password);
    let server = Server {
        cluster: &*cluster,
        proxy: Proxy::start(options.listen, address).map_err(cannot_listen)?,
        process: Mutex::new(process),
        databases: Databases::open(&runner, &*cluster, &test.reset_databases)?,
        polls: OnceLock::new(),
        secrets: Mutex::new(secrets),
    };
    let runner = Runner { server: Some(&server), ..runner };
    server.restart(&runner)?;
    let (polls, states, idle) = recording::watch_idle_server(&runner, &server)?;
    server.polls.get_or_init(|| polls);
    let result = conduct(test, &runner, &server, &states, &idle.written_tables());
    drop(server.process.lock().take());
    if platform.is_temporary() { result } else { result.and(server.databases.finish(&states[1])) }
}

/// `states` are those before and after watching the idle server, which has written `idle_tables`.
fn conduct(
    test: &mut Test<'_>,
    runner: &Runner<'_>,
    server: &Server<'_>,
    states: &[Arc<State>; 2],
    idle_tables: &BTreeSet<node_sql_types::schema::TableName>,
) -> Result<(), TestError> {
    print_notice(&format!("Recording the tests' requests through {}.", server.url()));
    let recording = recording::record(runner, server, &states[1])?;
    let (definitions, names) = (server.databases.read()?.tables, &server.databases.names);
    let columns = definitions.iter().map(|(name, table)| (name, &table.columns[..]));
    require_known_names("--ignore", &runner.options.ignore, columns.clone(), true)?;
    require_known_names("--compare", &runner.options.server.compare, columns, false)?;
    let mut written = recording.exchanges.iter().flat_map(|exchange| exchange.trace.written_tables());
    if let Some(table) = written.find(|table| !names.contains(&table.database)) {
        let text = format!(
            "the server also writes the database {}, which must exist before the tests and be named by --reset-database",
            table.database
        );
        return Err(TestError::Untestable(text));
    }
    let read = |state| server.databases.read_saved(state, &definitions, idle_tables);
    let mut idle = Bookkeeping::default();
    idle.add(&Changes::between(&read(&states[0])?, &read(&states[1])?, false, jiff::Timestamp::now()));
    let subjects = plan::subjects(runner, server, recording.exchanges, &idle, &definitions)?;
    let writers = plan::writers(&subjects);
    let summary = test.report.server.get_or_insert_default();
    summary.untested.extend(recording.untested.into_iter().map(|(name, reason)| (name, reason.to_owned())));
    summary.bookkeeping.extend(
        subjects.iter().filter(|it| !it.exchange.request.is_safe()).flat_map(|it| it.bookkeeping.names()),
    );
    summary.hot_rows = hot_rows(subjects.iter().map(|subject| (subject.name(), &subject.all_changes)));
    test.report.secrets = server.secrets.lock().clone();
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
        has_cluster_faults: false,
    };
    course.run(&writers, recording.has_replica_reads)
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
    has_cluster_faults: bool,
}

impl<'a> Course<'a, '_> {
    fn run(&mut self, writers: &[usize], has_replica_reads: bool) -> Result<(), TestError> {
        let mut slow = Vec::new();
        for &kind in writers {
            let Subject { exchange, bookkeeping, .. } = &self.subjects[kind];
            let replay = Start {
                state: exchange.states[0].clone(),
                goal: None,
                restarts_server: false,
                bookkeeping: bookkeeping.clone(),
            };
            if !self.test_commits(kind, replay.clone())? {
                slow.push((
                    kind,
                    Start { state: self.initial.clone(), goal: Some(exchange.id.clone()), ..replay },
                ));
            }
        }
        let mut candidates = plan::candidates(self.subjects);
        candidates.retain(|it| {
            self.baselines.contains_key(&it.kinds[0]) && slow.iter().all(|(kind, _)| *kind != it.kinds[1])
        });
        let (refusals, others) =
            candidates.split_at(candidates.iter().take_while(|it| it.has_refusal).count());
        refusals.iter().try_for_each(|candidate| self.test_race(candidate))?;
        writers.iter().try_for_each(|kind| self.test_repetition(*kind))?;
        for (kind, journey) in slow {
            let restart = Start { restarts_server: true, ..journey.clone() };
            if self.test_commits(kind, journey)?
                || self.runner.options.server.serve.is_some() && self.test_commits(kind, restart)?
            {
                self.test_repetition(kind)?;
                continue;
            }
            let reason = match self.test.is_out_of_time() {
                true => "--time-limit was reached",
                false => "it gives another result when it is sent again, even after the earlier tests",
            };
            self.test
                .report
                .server
                .get_or_insert_default()
                .untested
                .insert(self.subjects[kind].name().to_owned(), reason.to_owned());
        }
        self.test_faults(Priority::Cluster)?;
        if has_replica_reads {
            self.test_replica_lag()?;
        }
        others.iter().try_for_each(|candidate| self.test_race(candidate))?;
        self.test_faults(Priority::Write)?;
        self.test_faults(Priority::Rest)?;
        self.test
            .report
            .ignored_columns
            .extend(self.baselines.values().flat_map(|it| it.expected.uncompared_columns()));
        Ok(())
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

    /// Plans a request's faults, and runs those at its commits. Returns false if `start` does not reproduce the request.
    fn test_commits(&mut self, kind: usize, start: Start) -> Result<bool, TestError> {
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
        if !subject.exchange.request.is_safe() && !subject.exchange.response.is_failure() {
            let is_main = !std::mem::replace(&mut self.has_cluster_faults, true);
            let faults = plan::faults(self.runner, subject, &baseline, is_main).into_iter();
            self.faults.extend(faults.map(|(priority, scenario)| (kind, priority, scenario)));
        }
        self.baselines.insert(kind, baseline);
        self.test_faults(Priority::Commit).map(|()| true)
    }

    /// Races a request with itself.
    fn test_repetition(&mut self, kind: usize) -> Result<(), TestError> {
        let candidate = Candidate { kinds: [kind; 2], pairs: vec![[kind; 2]], has_refusal: false };
        if self.baselines.contains_key(&kind) { self.test_race(&candidate) } else { Ok(()) }
    }

    /// Records a scenario. If a run without faults has failed meanwhile, the server first gets the chance to recover.
    fn record(
        &mut self,
        label: &Label,
        kind: usize,
        (mut result, took): (Tested, Duration),
    ) -> Result<(), TestError> {
        if let Err(TestError::Untestable(text)) = &result {
            let message =
                format!("A run without the fault failed: {}", text.lines().next().unwrap_or_default());
            if let Some(baseline) = self.baselines.get(&kind) {
                self.server.recover(self.runner, &baseline.plan, &baseline.first().exits)?;
            }
            result = Ok((Verdict::new(Outcome::CannotJudge, message), None));
        }
        self.test.report.secrets = self.server.secrets.lock().clone();
        self.test.record(self.runner, label, (result, took))
    }

    fn test_faults(&mut self, priority: Priority) -> Result<(), TestError> {
        for (kind, _, scenario) in Vec::from_iter(self.faults.extract_if(.., |(_, own, _)| *own == priority))
        {
            if self.test.is_selected(&scenario.label) {
                if priority == Priority::Cluster && !self.test.is_out_of_time() {
                    print_notice(&format!("Testing a fault of the cluster: {}.", scenario.label.title));
                }
                let baseline =
                    RwLock::new(self.baselines.get_mut(&kind).expect("a scenario has control runs"));
                let result = timed(self.test.deadline(), || test_scenario(self.runner, &baseline, &scenario));
                self.record(&scenario.label, kind, result)?;
            }
        }
        Ok(())
    }

    /// Returns the state in which two recorded requests have not run, if there is one.
    fn start_of(&self, [earlier, later]: [usize; 2]) -> Result<Option<Start>, TestError> {
        let start = |index: usize| self.baselines.get(&self.subjects[index].kind)?.plan.start.clone();
        let Some(start) = start(earlier) else {
            return Ok(None);
        };
        let ([before, after], next) =
            (&self.subjects[earlier].exchange.states, &self.subjects[later].exchange.states[0]);
        let state = if earlier == later {
            Some(start.state.clone())
        } else if Arc::ptr_eq(after, next) {
            Some(before.clone())
        } else {
            self.server.databases.save_without(next, [before, after], &self.subjects[earlier].tables)?
        };
        Ok(state.map(|state| Start { state, ..start }))
    }

    fn test_race(&mut self, Candidate { kinds, pairs, .. }: &Candidate) -> Result<(), TestError> {
        let [one, other] = kinds.map(|kind| &self.subjects[kind]);
        let (names, identity) = match pairs[0][0] == pairs[0][1] {
            true => (format!("{} with itself", one.name()), one.identity.clone()),
            false if one.name() == other.name() => {
                (format!("{} with a later one", one.name()), format!("{}{}", one.identity, other.identity))
            }
            false => (
                format!("{} with {}", one.name(), other.name()),
                format!("{}{}", one.identity, other.identity),
            ),
        };
        let label = Label::new(Fault::Race, self.runner.platform.mode(), &identity, &Writes::default(), "");
        let label = Label { title: "Race".to_owned(), ..label.for_request(&names) };
        if !self.runner.options.selects(Fault::Race) || !self.test.is_selected(&label) {
            return Ok(());
        }
        let mut has_race = true;
        let result = timed(self.test.deadline(), || {
            print_notice(&format!("Racing {names}."));
            for &pair in pairs.iter().take(PAIR_ATTEMPTS) {
                let Some(start) = self.start_of(pair)? else { continue };
                let plan = self.plan_for(&pair.map(|index| &self.subjects[index]), start);
                if let Some((verdict, run)) = Pair::new(self.runner, plan).test()? {
                    return Ok((verdict, Some(run)));
                }
            }
            has_race = false;
            Ok((
                Verdict::new(
                    Outcome::NotExercised,
                    "The requests have no statements between which a race could happen.",
                ),
                None,
            ))
        });
        if has_race || !self.runner.options.only.is_empty() {
            self.record(&label, kinds[0], result)
        } else {
            Ok(())
        }
    }

    /// A stale read involves two requests, so the tests themselves judge it.
    fn test_replica_lag(&mut self) -> Result<(), TestError> {
        let mut label =
            Label::new(Fault::ReplicaLag, self.runner.platform.mode(), "", &Writes::default(), "")
                .for_request("The tests");
        if !self.runner.options.selects(Fault::ReplicaLag) || !self.test.is_selected(&label) {
            return Ok(());
        }
        let repeat = |lag| {
            self.server.databases.reset(self.initial)?;
            recording::repeat(self.runner, self.server, lag)
        };
        let result = timed(self.test.deadline(), || {
            let (exit, last, output) = repeat(REPLICA_LAG)?;
            let verdict = if exit == Exit::Success {
                Verdict::new(Outcome::Passed, "")
            } else if repeat(Duration::ZERO)?.0 != Exit::Success || repeat(REPLICA_LAG)?.0 == Exit::Success {
                Verdict::new(Outcome::CannotJudge, "The tests do not give the same result twice.")
            } else {
                let text =
                    format!("Stale read: the tests {} after {}.", exit.describe(), last.unwrap_or_default());
                Verdict { output, ..Verdict::failed(Problem::StaleRead, text) }
            };
            Ok((verdict, None))
        });
        label.rule = Some(crate::scenarios::REPLICA_LAG_RULE.to_owned());
        self.record(&label, usize::MAX, result)
    }
}
