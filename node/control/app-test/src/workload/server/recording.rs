//! Runs the application's tests through the proxy, one request at a time, and attributes the statements to the requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use hyper::StatusCode;
use jiff::Timestamp;
use node_fault_rules::trace::{TraceSettings, TracedStatement, Verb};
use node_sql_types::schema::TableName;
use tempfile::NamedTempFile;

use super::Server;
use crate::TestError;
use crate::databases::State;
use crate::http::{Answer, Arrival, Request, Response, Routes};
use crate::judge::coverage::{Coverage, Gap};
use crate::links::{Links, with_links};
use crate::observation::run::{Execution, Exit, Run};
use crate::observation::schedule::Schedule;
use crate::observation::trace::{Commit, Polls, SessionId, StepBuilder, Trace};
use crate::process::{Process, last_lines};
use crate::run::activity::{Activity, SETTLE_TIME_MAX};
use crate::workload::command::shell;

const TICK: Duration = Duration::from_millis(2);
/// How long the server must be silent after a request that only reads, and after any other.
const QUIET_TIMES: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(250)];
/// Any poll that is at least this frequent is recognized.
const IDLE_TIME: Duration = Duration::from_millis(1_200);
/// A request that is silent for this long lets the next one start.
const STALL_TIME: Duration = Duration::from_secs(3);
/// A write that follows a response within this time may belong to its request.
const LATE_WRITE_TIME: Duration = Duration::from_secs(3);
/// Up to this many requests are all kept, so that they can form pairs. After that, only those with a new signature are.
const REPETITIONS_KEPT_MAX: usize = 100;
/// Each kept request needs copies of the databases.
const KEPT_MAX: usize = 300;

/// Identifies a request in every run of the tests.
#[derive(Clone, PartialEq)]
pub(super) struct RequestId {
    pub(super) name: String,
    /// How many earlier requests have the same name.
    pub(super) ordinal: usize,
}

pub(super) struct Exchange {
    pub(super) id: RequestId,
    pub(super) request: Arc<Request>,
    pub(super) response: Response,
    pub(super) trace: Trace,
    pub(super) period: std::ops::RangeInclusive<Timestamp>,
    /// The longest silence between the response and a later statement of the request, if there is any.
    pub(super) deferral: Option<Duration>,
    pub(super) states: [Arc<State>; 2],
    /// How many requests it stands for, including itself.
    pub(super) count: usize,
    /// Whether the server has answered 202, or has written outside any request soon after this one.
    pub(super) may_write_later: bool,
}

/// Requests with the same signature have taken the same path through the same route.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Signature {
    name: String,
    status: (u16, bool),
    writes: BTreeSet<TracedStatement>,
    changed: BTreeSet<TableName>,
    has_indirect_write: bool,
}

impl Exchange {
    fn signature(&self) -> Signature {
        let statements = self.trace.steps.iter().filter_map(|step| step.statement());
        Signature {
            name: self.id.name.clone(),
            status: (self.response.status, self.response.is_failure()),
            writes: statements.filter(|statement| statement.verb.is_write()).cloned().collect(),
            changed: self.trace.commits().flat_map(|commit| commit.changed).cloned().collect(),
            has_indirect_write: self.trace.has_indirect_write(),
        }
    }
}

#[derive(Default)]
pub(super) struct Recording {
    /// The requests that can be sent again.
    pub(super) exchanges: Vec<Exchange>,
    /// The name and the coverage of each request that no exchange stands for.
    pub(super) others: Vec<(String, Coverage)>,
    pub(super) has_replica_reads: bool,
    /// The position of the last exchange with each signature.
    signatures: BTreeMap<Signature, usize>,
    /// The position of each recent request that has succeeded and is meant to write, with its end.
    recent_writes: Vec<(usize, Timestamp)>,
    /// The sessions that have worked for a request, and so are not those of the tests.
    server_sessions: BTreeSet<SessionId>,
}

impl Recording {
    fn add(&mut self, exchange: Exchange) {
        let has_commit = exchange.trace.commits().next().is_some();
        let has_statement = exchange.trace.steps.iter().any(|step| step.statement().is_some());
        // A refused request has not shown what it would write, and may win a race.
        let may_race = has_statement && exchange.response.is_failure();
        let is_write = !exchange.request.is_safe() && !exchange.response.is_failure();
        let (signature, kept, end) = (exchange.signature(), self.exchanges.len(), *exchange.period.end());
        self.recent_writes.retain(|(_, earlier)| *earlier + LATE_WRITE_TIME > end);
        self.server_sessions.extend(exchange.trace.steps.iter().map(|step| step.session));
        match self.signatures.get(&signature) {
            _ if !has_commit && signature.has_indirect_write => {
                self.add_untested(exchange.id.name, Gap::IndirectWrite, true)
            }
            _ if !has_commit && !may_race && !is_write => {
                self.others.push((exchange.id.name, Coverage::ReadOnly))
            }
            Some(&index) if kept >= REPETITIONS_KEPT_MAX => {
                self.recent_writes.extend(is_write.then_some((index, end)));
                self.exchanges[index].count += 1;
            }
            _ if kept < KEPT_MAX => {
                self.recent_writes.extend(is_write.then_some((kept, end)));
                self.signatures.insert(signature, kept);
                self.exchanges.push(exchange);
            }
            _ if has_commit => self.add_untested(exchange.id.name, Gap::TooManyKinds, true),
            _ => self.others.push((exchange.id.name, Coverage::ReadOnly)),
        }
    }

    /// Takes the steps that no request has caused for certain. While the tests run, a new session may be theirs.
    fn add_between_requests(&mut self, trace: &Trace, polls: &Polls, have_tests_ended: bool) {
        let is_late_write = |commit: Commit<'_>| {
            (have_tests_ended || self.server_sessions.contains(&commit.step.session))
                && commit.writes.iter().any(|write| !polls.contains(write))
        };
        if trace.commits().any(is_late_write) {
            self.recent_writes.iter().for_each(|(index, _)| self.exchanges[*index].may_write_later = true);
        }
    }

    /// Returns until when a request that has written nothing may still do so.
    fn late_write_deadline(&self) -> Option<Timestamp> {
        let mut recent = self.recent_writes.iter().rev();
        let (_, end) = recent.find(|(index, _)| self.exchanges[*index].trace.commits().next().is_none())?;
        Some(*end + LATE_WRITE_TIME)
    }

    fn add_untested(&mut self, name: String, gap: Gap, may_write: bool) {
        self.others.push((name, Coverage::Untested { gap, may_write }));
    }
}

struct Recorder<'a, 'l> {
    server: &'a Server<'a>,
    links: &'a mut Links<'l>,
    builder: StepBuilder,
    activity: Activity,
    /// The steps since the current request has started.
    trace: Trace,
    arrivals: Receiver<Arrival>,
    waiting: VecDeque<Arrival>,
    routes: Routes,
    counts: BTreeMap<String, usize>,
    output: NamedTempFile,
    deadline: Instant,
    /// The saved state, unless the data has changed since.
    state: Option<Arc<State>>,
}

fn with_recorder<T>(
    server: &Server<'_>,
    replica_lag: Duration,
    work: impl FnOnce(&mut Recorder<'_, '_>) -> Result<T, TestError>,
) -> Result<T, TestError> {
    let settings = TraceSettings {
        user: server.context.traced_user.clone(),
        records_accesses: true,
        replica_lag,
        ..TraceSettings::default()
    };
    let (result, _) = with_links(server.cluster, &settings, &server.context.interruption, |links| {
        work(&mut Recorder {
            server,
            links,
            builder: StepBuilder::default(),
            activity: Activity::new(server.polls.get().cloned().unwrap_or_default()),
            trace: Trace::default(),
            arrivals: server.proxy.intercept(),
            waiting: VecDeque::new(),
            routes: Routes::default(),
            counts: BTreeMap::new(),
            output: NamedTempFile::with_prefix("borealis-test-output-")?,
            deadline: Instant::now() + server.context.timeout,
            state: None,
        })
    })?;
    Ok(result)
}

/// Watches the server without requests, once it has finished starting.
pub(super) fn watch_idle_server(server: &Server<'_>) -> Result<(Polls, [Arc<State>; 2], Trace), TestError> {
    with_recorder(server, Duration::ZERO, |recorder| {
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

pub(super) fn record(server: &Server<'_>, initial: &Arc<State>) -> Result<Recording, TestError> {
    with_recorder(server, Duration::ZERO, |recorder| {
        recorder.state = Some(initial.clone());
        let polls = server.polls.get().cloned().unwrap_or_default();
        let (mut tests, mut recording) = (recorder.start_tests()?, Recording::default());
        let exit = loop {
            let next = recorder.next_request(&mut tests)?;
            recording.add_between_requests(&recorder.take_trace()?, &polls, false);
            let (id, arrival) = match next {
                Ok(next) => next,
                Err(exit) => break exit,
            };
            let (request, obstacle, before) = (arrival.request.clone(), arrival.obstacle, recorder.save()?);
            let started_at = Timestamp::now();
            let (answer, deferral) = recorder.forward(arrival)?;
            let trace = recorder.take_trace()?;
            let states = [before, recorder.save()?];
            recording.has_replica_reads |= trace.steps.iter().any(|step| step.is_on_replica());
            let gap = match (obstacle, answer.as_ref().map(|answer| answer.response.clone())) {
                (Some(reason), _) => Gap::Obstacle(reason),
                (None, None) => Gap::NoResponse,
                (None, Some(None)) => Gap::StreamedResponse,
                (None, Some(Some(response))) => {
                    let period = started_at..=Timestamp::now();
                    recording.add(Exchange {
                        id,
                        request,
                        may_write_later: response.status == StatusCode::ACCEPTED,
                        response,
                        trace,
                        period,
                        deferral,
                        states,
                        count: 1,
                    });
                    continue;
                }
            };
            let may_write = !request.is_safe() || request.is_upgrade() || trace.commits().next().is_some();
            recording.add_untested(id.name, gap, may_write);
        };
        while recording.late_write_deadline().is_some_and(|deadline| Timestamp::now() < deadline) {
            recorder.follow()?;
        }
        recording.add_between_requests(&recorder.take_trace()?, &polls, true);
        for (name, reason) in server.proxy.refusals() {
            recording.add_untested(name.to_owned(), Gap::Obstacle(reason), true);
        }
        match exit {
            Exit::Success => Ok(recording),
            exit => Err(recorder.failure("without any fault, the tests", &exit)),
        }
    })
}

/// Runs the tests until they send a request, and returns it instead of forwarding it.
pub(super) fn reach(server: &Server<'_>, target: &RequestId) -> Result<Arc<Request>, TestError> {
    with_recorder(server, Duration::ZERO, |recorder| {
        let mut tests = recorder.start_tests()?;
        loop {
            match recorder.next_request(&mut tests)? {
                Ok((id, arrival)) if id == *target => {
                    drop(tests);
                    return Ok(arrival.request);
                }
                Ok((_, arrival)) => _ = recorder.forward(arrival)?,
                Err(exit) => {
                    return Err(recorder.failure(&format!("before {}, the tests", target.name), &exit));
                }
            }
        }
    })
}

/// Runs all tests, as one operation whose data is not read. Also returns the name of their last request.
pub(super) fn repeat(server: &Server<'_>, replica_lag: Duration) -> Result<(Run, String), TestError> {
    with_recorder(server, replica_lag, |recorder| {
        let (began, mut tests, mut last) = (Instant::now(), recorder.start_tests()?, String::new());
        let exit = loop {
            match recorder.next_request(&mut tests)? {
                Ok((id, arrival)) => {
                    last = id.name;
                    recorder.forward(arrival)?;
                }
                Err(exit) => break exit,
            }
        };
        let execution = Execution {
            operations: vec![0],
            exits: vec![exit],
            duration: began.elapsed(),
            output: std::mem::replace(&mut recorder.output, NamedTempFile::new()?),
            trace: std::mem::take(&mut recorder.trace),
            steps_of_first_operation: usize::MAX,
            steps_before_settling: usize::MAX,
            schedule: Schedule::default(),
            instances: server.cluster.instances().to_vec(),
        };
        Ok((Run::new(execution), last))
    })
}

impl Recorder<'_, '_> {
    fn failure(&self, subject: &str, exit: &Exit) -> TestError {
        let hint = if exit.is_timeout() { ". If that needs longer, raise --timeout" } else { "" };
        let exit = if exit.is_timeout() { "did not finish".to_owned() } else { exit.to_string() };
        let output: String = last_lines(&self.output).iter().map(|line| format!("\n  {line}")).collect();
        TestError::Untestable(format!("{subject} {exit}{hint}{output}"))
    }

    fn start_tests(&self) -> Result<Process, TestError> {
        self.server.spawn(&self.server.context.options.command, &self.output)
    }

    /// Reads what has happened during one tick.
    fn follow(&mut self) -> Result<(), TestError> {
        self.server.context.interruption.check()?;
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

    /// Returns the steps since the last call. It fails if one of them has written a database that no reset covers.
    fn take_trace(&mut self) -> Result<Trace, TestError> {
        let trace = std::mem::take(&mut self.trace);
        self.state.take_if(|_| trace.has_indirect_write());
        self.server.databases.require_covered(&trace.written_tables()).map(|()| trace)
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

    fn next_request(&mut self, tests: &mut Process) -> Result<Result<(RequestId, Arrival), Exit>, TestError> {
        loop {
            if let Some(arrival) = self.waiting.pop_front() {
                let name = self.routes.name(&arrival.request);
                let count = self.counts.entry(name.clone()).or_default();
                *count += 1;
                return Ok(Ok((RequestId { name, ordinal: *count - 1 }, arrival)));
            }
            let timeout =
                (Instant::now() >= self.deadline).then_some(Exit::Timeout(self.server.context.timeout));
            if let Some(exit) = tests.exit()?.or(timeout) {
                return Ok(Err(exit));
            }
            self.follow()?;
        }
    }

    /// Lets a request and its queued work finish. The client gets the response when the answer is dropped, so that
    /// the test's own statements are not taken for the request's.
    fn forward(&mut self, arrival: Arrival) -> Result<(Option<Answer>, Option<Duration>), TestError> {
        self.trace = Trace::default();
        let (request, began, answers) = (arrival.request.clone(), Instant::now(), arrival.forward());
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
        let has_inserted =
            self.trace.commits().any(|it| it.writes.iter().any(|write| write.verb == Verb::Insert));
        if has_inserted && let Some(response) = &answer.response {
            self.routes.learn(&request, response);
        }
        let may_write = !request.is_safe() || self.trace.commits().next().is_some();
        let deferral = self.wait_until_quiet(QUIET_TIMES[usize::from(may_write)])?;
        if may_write && let Some(script) = &self.server.context.options.server.settle {
            let (began, mut process) = (Instant::now(), self.server.spawn(&shell(script), &self.output)?);
            let exit = loop {
                match process.exit()? {
                    None if began.elapsed() < self.server.context.timeout => self.follow()?,
                    exit => break exit.unwrap_or(Exit::Timeout(began.elapsed())),
                }
            };
            if exit != Exit::Success {
                return Err(self.failure("the --settle command", &exit));
            }
            self.deadline += began.elapsed();
            self.wait_until_quiet(QUIET_TIMES[0])?;
        }
        Ok((Some(answer), deferral))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::tests::script::run_script;

    #[test]
    fn every_request_is_counted_and_a_new_route_is_kept_while_there_is_room() {
        let mut recording = Recording::default();
        let mut add = |method: &str, name: &str, script: &str| {
            recording.add(Exchange {
                id: RequestId { name: name.to_owned(), ordinal: 0 },
                request: Arc::new(Request::of(method, "/", &[], "")),
                response: Response::new(200, &Default::default(), b""),
                trace: run_script(script, 1, false).execution.trace,
                period: Timestamp::UNIX_EPOCH..=Timestamp::UNIX_EPOCH,
                deferral: None,
                states: Default::default(),
                count: 1,
                may_write_later: false,
            });
        };
        add("GET", "list", "read");
        (0..150).for_each(|_| add("POST", "invite", "order commit"));
        (0..201).for_each(|number| add("POST", &format!("route {number}"), "order commit"));
        let counts = Vec::from_iter(recording.exchanges.iter().map(|exchange| exchange.count));
        assert_eq!((counts.len(), counts[99], counts.iter().sum()), (KEPT_MAX, 51, 350));
        let untested = Coverage::Untested { gap: Gap::TooManyKinds, may_write: true };
        assert_eq!(
            recording.others,
            [("list".to_owned(), Coverage::ReadOnly), ("route 200".to_owned(), untested)]
        );
    }
}
