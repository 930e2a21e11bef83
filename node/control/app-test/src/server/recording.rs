//! Runs the application's tests through the proxy, one request at a time, and attributes the statements to the requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use node_fault_rules::trace::{TraceSettings, TracedStatement};
use tempfile::NamedTempFile;

use super::Server;
use crate::TestError;
use crate::activity::{Activity, Polls, SETTLE_TIME_MAX};
use crate::databases::State;
use crate::http::{Answer, Arrival, Request, Response};
use crate::links::{Links, with_links};
use crate::process::{Process, last_lines};
use crate::runner::{Exit, Invocation, Program, Runner};
use crate::trace::{StepBuilder, Trace};

const TICK: Duration = Duration::from_millis(2);
/// How long the server must be silent after a request that only reads, and after any other.
const QUIET_TIMES: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(250)];
/// Any poll that is at least this frequent is recognized.
const IDLE_TIME: Duration = Duration::from_millis(1_200);
/// A request that is silent for this long lets the next one start.
const STALL_TIME: Duration = Duration::from_secs(3);
/// After the first number of requests, only those with new writes are kept, and after the second none.
const KEPT_MAX: [usize; 2] = [100, 300];

/// Identifies a request in every run of the tests.
#[derive(Clone, PartialEq)]
pub(super) struct Goal {
    pub(super) name: String,
    /// How many earlier requests have the same name.
    pub(super) ordinal: usize,
}

pub(super) struct Exchange {
    pub(super) id: Goal,
    pub(super) request: Arc<Request>,
    pub(super) response: Response,
    pub(super) trace: Trace,
    pub(super) period: std::ops::RangeInclusive<Timestamp>,
    /// The longest silence between the response and a later statement of the request, if there is any.
    pub(super) deferral: Option<Duration>,
    pub(super) states: [Arc<State>; 2],
}

#[derive(Default)]
pub(super) struct Recording {
    /// The requests that have used the database.
    pub(super) exchanges: Vec<Exchange>,
    pub(super) requests: usize,
    /// The reason for each request that cannot be tested.
    pub(super) untested: BTreeMap<String, &'static str>,
    pub(super) has_replica_reads: bool,
}

struct Recorder<'a, 'l> {
    runner: &'a Runner<'a>,
    server: &'a Server<'a>,
    links: &'a mut Links<'l>,
    builder: StepBuilder,
    activity: Activity,
    /// The steps since the current request has started.
    trace: Trace,
    arrivals: Receiver<Arrival>,
    waiting: VecDeque<Arrival>,
    counts: BTreeMap<String, usize>,
    output: NamedTempFile,
    deadline: Instant,
    /// The saved state, unless the data has changed since.
    state: Option<Arc<State>>,
}

fn with_recorder<T>(
    runner: &Runner<'_>,
    server: &Server<'_>,
    replica_lag: Duration,
    work: impl FnOnce(&mut Recorder<'_, '_>) -> Result<T, TestError>,
) -> Result<T, TestError> {
    let settings = TraceSettings {
        user: runner.traced_user.clone(),
        records_accesses: true,
        replica_lag,
        ..TraceSettings::default()
    };
    let (result, _) = with_links(server.cluster, &settings, runner.interruption, |links| {
        work(&mut Recorder {
            runner,
            server,
            links,
            builder: StepBuilder::default(),
            activity: Activity::new(server.polls.get().cloned().unwrap_or_default()),
            trace: Trace::default(),
            arrivals: server.proxy.intercept(),
            waiting: VecDeque::new(),
            counts: BTreeMap::new(),
            output: NamedTempFile::with_prefix("borealis-test-output-")?,
            deadline: Instant::now() + runner.timeout,
            state: None,
        })
    })?;
    Ok(result)
}

/// Watches the server without requests, once it has finished starting.
pub(super) fn watch_idle_server(
    runner: &Runner<'_>,
    server: &Server<'_>,
) -> Result<(Polls, [Arc<State>; 2], Trace), TestError> {
    with_recorder(runner, server, Duration::ZERO, |recorder| {
        recorder.wait_until_quiet(QUIET_TIMES[1])?;
        let (before, began) = (recorder.save()?, Instant::now());
        recorder.trace = Trace::default();
        while began.elapsed() < IDLE_TIME {
            recorder.follow()?;
        }
        let polls = recorder.trace.steps.iter().filter_map(|step| step.statement()).cloned().collect();
        Ok((polls, [before, recorder.save()?], std::mem::take(&mut recorder.trace)))
    })
}

pub(super) fn record(
    runner: &Runner<'_>,
    server: &Server<'_>,
    initial: &Arc<State>,
) -> Result<Recording, TestError> {
    with_recorder(runner, server, Duration::ZERO, |recorder| {
        recorder.state = Some(initial.clone());
        let (mut tests, mut recording) = (recorder.start_tests()?, Recording::default());
        let mut known_writes = BTreeSet::<BTreeSet<TracedStatement>>::new();
        let exit = loop {
            let (id, arrival) = match recorder.next_request(&mut tests)? {
                Ok(next) => next,
                Err(exit) => break exit,
            };
            let (request, obstacle, before) = (arrival.request.clone(), arrival.obstacle, recorder.save()?);
            let (started_at, (answer, deferral)) = (Timestamp::now(), recorder.forward(arrival)?);
            server.databases.require_covered(&recorder.trace.written_tables())?;
            let (trace, states) = (std::mem::take(&mut recorder.trace), [before, recorder.save()?]);
            recording.requests += 1;
            recording.has_replica_reads |= trace.steps.iter().any(|step| step.is_on_replica());
            let statements = || trace.steps.iter().filter_map(|step| step.statement());
            let is_new = known_writes.insert(statements().filter(|it| it.verb.is_write()).cloned().collect());
            let response = match (obstacle, answer.as_ref().map(|answer| answer.response.clone())) {
                (Some(reason), _) => Err(reason),
                (_, None) => Err("it got no response before the next request"),
                (_, Some(None)) => Err("its response is a stream or has over 8 MiB"),
                _ if recording.exchanges.len() >= KEPT_MAX[1] && is_new => {
                    Err("the tests have too many kinds of request")
                }
                (_, Some(Some(response))) => Ok(response),
            };
            let is_kept =
                statements().next().is_some() && (is_new || recording.exchanges.len() < KEPT_MAX[0]);
            match response {
                Ok(response)
                    if is_kept
                        && (trace.commits().next().is_some()
                            || !request.is_safe()
                            || response.is_failure()) =>
                {
                    let period = started_at..=Timestamp::now();
                    recording.exchanges.push(Exchange {
                        id,
                        request,
                        response,
                        trace,
                        period,
                        deferral,
                        states,
                    });
                }
                Ok(_) => {}
                Err(reason) => _ = recording.untested.insert(id.name, reason),
            }
        };
        recording
            .untested
            .extend(server.proxy.refusals().into_iter().map(|(name, reason)| (name.to_owned(), reason)));
        match exit {
            Exit::Success => Ok(recording),
            exit => {
                Err(recorder.failure(&format!("without any fault, the tests {}", exit.describe_with_hint())))
            }
        }
    })
}

/// Runs the tests until they send a request, and returns it instead of forwarding it.
pub(super) fn reach(
    runner: &Runner<'_>,
    server: &Server<'_>,
    goal: &Goal,
) -> Result<Arc<Request>, TestError> {
    with_recorder(runner, server, Duration::ZERO, |recorder| {
        let mut tests = recorder.start_tests()?;
        loop {
            match recorder.next_request(&mut tests)? {
                Ok((id, arrival)) if id == *goal => {
                    drop(tests);
                    return Ok(arrival.request);
                }
                Ok((_, arrival)) => _ = recorder.forward(arrival)?,
                Err(exit) => {
                    return Err(recorder.failure(&format!(
                        "before {}, the tests {}",
                        goal.name,
                        exit.describe()
                    )));
                }
            }
        }
    })
}

/// Runs all tests. Returns how they ended, the name of their last request, and the end of their output.
pub(super) fn repeat(
    runner: &Runner<'_>,
    server: &Server<'_>,
    replica_lag: Duration,
) -> Result<(Exit, Option<String>, Vec<String>), TestError> {
    with_recorder(runner, server, replica_lag, |recorder| {
        let (mut tests, mut last) = (recorder.start_tests()?, None);
        loop {
            match recorder.next_request(&mut tests)? {
                Ok((id, arrival)) => (last, _) = (Some(id.name), recorder.forward(arrival)?),
                Err(exit) => return Ok((exit, last, last_lines(&recorder.output))),
            }
        }
    })
}

impl Recorder<'_, '_> {
    fn failure(&self, text: &str) -> TestError {
        let output: String = last_lines(&self.output).iter().map(|line| format!("\n  {line}")).collect();
        TestError::Untestable(format!("{text}{output}"))
    }

    fn start(&self, invocation: Invocation) -> Result<Process, TestError> {
        let process = self.runner.spawn(
            self.server.cluster,
            &Program { invocation, writer: 0 },
            false,
            &self.output,
        )?;
        Ok(process.expect("a command has a process"))
    }

    fn start_tests(&self) -> Result<Process, TestError> {
        self.start(Invocation::Command(self.runner.options.command.clone()))
    }

    /// Reads what has happened during one tick.
    fn follow(&mut self) -> Result<(), TestError> {
        self.runner.interruption.check()?;
        let (began, mut timeout) = (Instant::now(), TICK);
        while began.elapsed() < 10 * TICK
            && let Some((instance, record)) = self.links.next(timeout)
        {
            let step = self.builder.build(instance, record);
            self.activity.observe(&step, Instant::now());
            self.state.take_if(|_| step.is_commit());
            self.trace.push(step);
            timeout = Duration::ZERO;
        }
        self.waiting.extend(self.arrivals.try_iter());
        Ok(())
    }

    /// The time that this takes does not count against the tests.
    fn save(&mut self) -> Result<Arc<State>, TestError> {
        let began = Instant::now();
        let state = self.state.take().map_or_else(|| self.server.databases.save(), Ok)?;
        self.deadline += began.elapsed();
        Ok(self.state.insert(state).clone())
    }

    /// Returns the longest silence before a statement, if there was any statement.
    fn wait_until_quiet(&mut self, time: Duration) -> Result<Option<Duration>, TestError> {
        let (began, mut longest) = (Instant::now(), None);
        while !self.activity.is_quiet(began, time) && began.elapsed() < SETTLE_TIME_MAX {
            let (last, known) = (self.activity.last, self.trace.steps.len());
            self.follow()?;
            if self.activity.last > last && self.trace.steps[known..].iter().any(|step| step.place.is_some())
            {
                longest = longest.max(Some(self.activity.last - last.max(began)));
            }
        }
        self.deadline += began.elapsed();
        Ok(longest)
    }

    fn next_request(&mut self, tests: &mut Process) -> Result<Result<(Goal, Arrival), Exit>, TestError> {
        loop {
            if let Some(arrival) = self.waiting.pop_front() {
                let name = arrival.request.name();
                let count = self.counts.entry(name.clone()).or_default();
                *count += 1;
                return Ok(Ok((Goal { name, ordinal: *count - 1 }, arrival)));
            }
            if let Some(exit) = tests.exit()?.or((Instant::now() >= self.deadline).then_some(Exit::Timeout)) {
                return Ok(Err(exit));
            }
            self.follow()?;
        }
    }

    /// Lets a request and its queued work finish. The client gets the response when the answer is dropped, so that
    /// the test's own statements are not taken for the request's.
    fn forward(&mut self, arrival: Arrival) -> Result<(Option<Answer>, Option<Duration>), TestError> {
        self.trace = Trace::default();
        let (is_safe, began, answers) = (arrival.request.is_safe(), Instant::now(), arrival.forward());
        let answer = loop {
            let is_stalled = !self.waiting.is_empty() && self.activity.last.max(began).elapsed() > STALL_TIME;
            match answers.try_recv() {
                Ok(answer) => break answer,
                Err(TryRecvError::Empty) if !is_stalled && Instant::now() < self.deadline => self.follow()?,
                Err(_) => return Ok((None, None)),
            }
        };
        // The first wait only collects the statements that preceded the response.
        self.follow()?;
        let may_write = !is_safe || self.trace.commits().next().is_some();
        let deferral = self.wait_until_quiet(QUIET_TIMES[usize::from(may_write)])?;
        if let Some(script) = self.runner.options.server.settle.clone().filter(|_| may_write) {
            let (began, mut process) = (Instant::now(), self.start(Invocation::Shell(script))?);
            let exit = loop {
                match process.exit()? {
                    None if began.elapsed() < self.runner.timeout => self.follow()?,
                    exit => break exit.unwrap_or(Exit::Timeout),
                }
            };
            if exit != Exit::Success {
                return Err(self.failure(&format!("the --settle command {}", exit.describe_with_hint())));
            }
            self.deadline += began.elapsed();
            self.wait_until_quiet(QUIET_TIMES[0])?;
        }
        Ok((Some(answer), deferral))
    }
}
