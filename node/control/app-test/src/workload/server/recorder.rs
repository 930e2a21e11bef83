//! Lets the tests' requests through the proxy one at a time, and attributes the statements to them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use node_fault_rules::trace::{TraceSettings, TracedStatement, Verb};
use tempfile::NamedTempFile;

use super::Server;
use crate::TestError;
use crate::databases::State;
use crate::http::{Answer, Arrival, Routes};
use crate::links::{Links, with_links};
use crate::observation::run::Exit;
use crate::observation::trace::{Step, StepBuilder, Trace};
use crate::process::{Process, quote_output};
use crate::run::activity::{Activity, SETTLE_TIME_MAX};
use crate::workload::command::shell;

const TICK: Duration = Duration::from_millis(2);
/// How long the server must be silent after a request that only reads, and after any other.
pub(super) const QUIET_TIMES: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(250)];
/// A request that is silent for this long lets the next one start.
const STALL_TIME: Duration = Duration::from_secs(3);
const REQUESTS_SHOWN: usize = 8;

/// Identifies a request in every run of the tests.
#[derive(Clone, PartialEq)]
pub(super) struct RequestId {
    pub(super) name: String,
    /// How many earlier requests have the same name.
    pub(super) ordinal: usize,
}

/// Which requests are known to do nothing after their responses.
#[derive(Default)]
pub(super) struct PromptRequests {
    /// Each has a route and the statements that precede the response.
    paths: BTreeSet<(String, BTreeSet<TracedStatement>)>,
    /// A server that has once worked after a response may do so after any.
    has_deferred_work: bool,
}

pub(super) struct Recorder<'a, 'l> {
    server: &'a Server<'a>,
    links: &'a mut Links<'l>,
    builder: StepBuilder,
    activity: Activity,
    /// The steps since the current request has started.
    pub(super) trace: Trace,
    arrivals: Receiver<Arrival>,
    waiting: VecDeque<Arrival>,
    routes: Routes,
    counts: BTreeMap<String, usize>,
    /// The directories from which the server has sent an asset without using the database.
    static_directories: BTreeSet<String>,
    /// The names of the later requests for those directories, which pass at once.
    pub(super) assets: Vec<String>,
    /// The last requests, each with its answer.
    recent: VecDeque<String>,
    pub(super) output: NamedTempFile,
    deadline: Instant,
    /// The saved state, unless the data has changed since.
    pub(super) state: Option<Arc<State>>,
}

pub(super) fn with_recorder<T>(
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
            static_directories: BTreeSet::new(),
            assets: Vec::new(),
            recent: VecDeque::new(),
            output: NamedTempFile::with_prefix("borealis-test-output-")?,
            deadline: Instant::now() + server.context.timeout,
            state: None,
        })
    })?;
    Ok(result)
}

impl Recorder<'_, '_> {
    pub(super) fn describe_failure(&self, subject: &str, exit: &Exit) -> String {
        let exit = match exit.is_timeout() {
            true => "did not finish. If that needs longer, raise --timeout".to_owned(),
            false => exit.to_string(),
        };
        let requests = String::from_iter(self.recent.iter().map(|line| format!("\n  {line}")));
        let output = self.server.process.lock().as_ref().map(|it| it.quote_output()).unwrap_or_default();
        let sections = [("The last requests", requests), ("The server's output", output)];
        let sections = sections
            .iter()
            .filter(|(_, text)| !text.is_empty())
            .map(|(title, text)| format!("\n{title}:{text}"));
        format!("{subject} {exit}{}{}", quote_output(&self.output), String::from_iter(sections))
    }

    pub(super) fn start_tests(&self) -> Result<Process, TestError> {
        self.server.spawn(&self.server.context.options.command, &self.output)
    }

    /// Reads what has happened during one tick.
    pub(super) fn follow(&mut self) -> Result<(), TestError> {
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
        self.pass_assets();
        Ok(())
    }

    fn pass_assets(&mut self) {
        for arrival in std::mem::take(&mut self.waiting) {
            match arrival.request.asset_directory().filter(|it| self.static_directories.contains(*it)) {
                Some(_) => {
                    self.assets.push(self.routes.name(&arrival.request));
                    arrival.forward();
                }
                None => self.waiting.push_back(arrival),
            }
        }
    }

    /// Returns the steps since the last call. It fails if one of them has written a database that no reset covers.
    pub(super) fn take_trace(&mut self) -> Result<Trace, TestError> {
        let trace = std::mem::take(&mut self.trace);
        self.state.take_if(|_| trace.has_indirect_write());
        self.server.databases.require_covered(&trace.written_tables()).map(|()| trace)
    }

    /// The time that this takes does not count against the tests.
    pub(super) fn save(&mut self) -> Result<Arc<State>, TestError> {
        let began = Instant::now();
        let state = self.state.take().map_or_else(|| self.server.databases.save(), Ok)?;
        self.deadline += began.elapsed();
        Ok(self.state.insert(state).clone())
    }

    /// Returns the longest silence before a statement, if there was any statement.
    pub(super) fn wait_until_quiet(&mut self, time: Duration) -> Result<Option<Duration>, TestError> {
        let (began, mut longest) = (Instant::now(), None);
        while !(self.activity.is_quiet(began, time) && self.links.has_caught_up())
            && began.elapsed() < SETTLE_TIME_MAX
        {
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

    pub(super) fn next_request(
        &mut self,
        tests: &mut Process,
    ) -> Result<Result<(RequestId, Arrival), Exit>, TestError> {
        loop {
            let is_late = Instant::now() >= self.deadline;
            if !is_late && let Some(arrival) = self.waiting.pop_front() {
                // The statements of the test itself may still be on their way.
                self.catch_up()?;
                let name = self.routes.name(&arrival.request);
                let count = self.counts.entry(name.clone()).or_default();
                *count += 1;
                return Ok(Ok((RequestId { name, ordinal: *count - 1 }, arrival)));
            }
            if let Some(exit) =
                tests.exit()?.or(is_late.then_some(Exit::Timeout(self.server.context.timeout)))
            {
                return Ok(Err(exit));
            }
            self.follow()?;
        }
    }

    fn catch_up(&mut self) -> Result<(), TestError> {
        if self.links.has_caught_up() { Ok(()) } else { self.follow() }
    }

    fn await_answer(&mut self, arrival: Arrival) -> Result<Option<Answer>, TestError> {
        let (began, answers) = (Instant::now(), arrival.forward());
        loop {
            let is_stalled = !self.waiting.is_empty() && self.activity.last.max(began).elapsed() > STALL_TIME;
            match answers.try_recv() {
                Ok(answer) => return self.catch_up().map(|()| Some(answer)),
                Err(TryRecvError::Empty) if !is_stalled && Instant::now() < self.deadline => self.follow()?,
                Err(_) => return Ok(None),
            }
        }
    }

    /// Waits for the work that follows a response, unless the same statements of this route have never had any.
    fn await_deferred_work(&mut self, route: &str, may_write: bool) -> Result<Option<Duration>, TestError> {
        let path = (route.to_owned(), self.trace.steps.iter().filter_map(Step::statement).cloned().collect());
        let mut prompt = self.server.prompt_requests.lock();
        let is_prompt = !prompt.paths.insert(path) && !prompt.has_deferred_work;
        let time = if is_prompt { Duration::ZERO } else { QUIET_TIMES[usize::from(may_write)] };
        self.wait_until_quiet(time).inspect(|deferral| prompt.has_deferred_work |= deferral.is_some())
    }

    fn settle(&mut self, script: &str) -> Result<(), TestError> {
        let (began, mut process) = (Instant::now(), self.server.spawn(&shell(script), &self.output)?);
        let exit = loop {
            match process.exit()? {
                None if began.elapsed() < self.server.context.timeout => self.follow()?,
                exit => break exit.unwrap_or(Exit::Timeout(began.elapsed())),
            }
        };
        if exit != Exit::Success {
            return Err(TestError::Untestable(self.describe_failure("the --settle command", &exit)));
        }
        self.deadline += began.elapsed();
        self.wait_until_quiet(QUIET_TIMES[0]).map(drop)
    }

    /// Lets a request and its queued work finish. The client gets the response when the answer is dropped, so that
    /// the test's own statements are not taken for the request's.
    pub(super) fn forward(
        &mut self,
        id: &RequestId,
        arrival: Arrival,
    ) -> Result<(Option<Answer>, Option<Duration>), TestError> {
        self.trace = Trace::default();
        let request = arrival.request.clone();
        let answer = self.await_answer(arrival)?;
        let response = answer.as_ref().and_then(|answer| answer.response.as_ref());
        let result = response.map_or("got no complete response".to_owned(), |it| it.describe());
        self.recent.push_back(format!("{} {result}", id.name));
        self.recent.drain(..self.recent.len().saturating_sub(REQUESTS_SHOWN));
        if answer.is_none() {
            return Ok((None, None));
        }
        let has_inserted =
            self.trace.commits().any(|it| it.writes.iter().any(|write| write.verb == Verb::Insert));
        if has_inserted && let Some(response) = response {
            self.routes.learn(&request, response);
        }
        let may_write = !request.is_declared_read() || self.trace.commits().next().is_some();
        let deferral = self.await_deferred_work(&id.name, may_write)?;
        if may_write && let Some(script) = &self.server.context.options.server.settle {
            self.settle(script)?;
        }
        let is_static = self.trace.steps.iter().all(|step| step.place.is_none());
        self.static_directories.extend(request.asset_directory().filter(|_| is_static).map(str::to_owned));
        Ok((answer, deferral))
    }
}
