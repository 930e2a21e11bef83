//! Runs the application's tests, and keeps the requests that are worth sending again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::StatusCode;
use jiff::Timestamp;
use node_fault_rules::trace::TracedStatement;
use node_sql_types::schema::TableName;
use tempfile::NamedTempFile;

use super::Server;
use super::clients::{Clients, SentRequest};
use super::recorder::{QUIET_TIMES, RequestId, with_recorder};
use crate::TestError;
use crate::databases::State;
use crate::http::{Request, Response};
use crate::judge::coverage::{Coverage, Gap};
use crate::observation::run::{Execution, Exit, Run};
use crate::observation::schedule::Schedule;
use crate::observation::trace::{Commit, Polls, SessionId, Trace};

/// Any poll that is at least this frequent is recognized.
const IDLE_TIME: Duration = Duration::from_millis(1_200);
/// A write that follows a response within this time may belong to its request.
const LATE_WRITE_TIME: Duration = Duration::from_secs(3);
/// This many requests with one signature are kept, so that they can form pairs.
const REPETITIONS_MAX: usize = 4;
/// Among this many first requests, all that commit are kept. The last of a series may use up a stock.
const ALL_KEPT_MAX: usize = 100;
/// Each kept request needs copies of the databases. Once half of this many are kept, only new signatures are.
const KEPT_MAX: usize = 1_000;

pub(super) struct Exchange {
    pub(super) id: RequestId,
    pub(super) request: SentRequest,
    /// How long the tests had run before it.
    pub(super) offset: Duration,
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
    pub(super) clients: Clients,
    /// Set if the tests have failed or timed out.
    pub(super) failure: Option<String>,
    /// The positions of the exchanges with each signature.
    signatures: BTreeMap<Signature, Vec<usize>>,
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
        let is_write = !exchange.request.message.is_declared_read() && !exchange.response.is_failure();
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
            Some(known)
                if known.len() >= REPETITIONS_MAX && (kept >= ALL_KEPT_MAX || !has_commit)
                    || 2 * kept >= KEPT_MAX =>
            {
                let index = known[known.len() - 1];
                self.recent_writes.extend(is_write.then_some((index, end)));
                self.exchanges[index].count += 1;
            }
            _ if kept < KEPT_MAX => {
                self.recent_writes.extend(is_write.then_some((kept, end)));
                self.signatures.entry(signature).or_default().push(kept);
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
        let (began, mut tests, mut recording) =
            (Instant::now(), recorder.start_tests()?, Recording::default());
        let exit = loop {
            let next = recorder.next_request(&mut tests)?;
            recording.add_between_requests(&recorder.take_trace()?, &polls, false);
            let (id, arrival) = match next {
                Ok(next) => next,
                Err(exit) => break exit,
            };
            let (request, obstacle, before) = (arrival.request.clone(), arrival.obstacle, recorder.save()?);
            let started_at = Timestamp::now();
            let (answer, deferral) = recorder.forward(&id, arrival)?;
            let trace = recorder.take_trace()?;
            let states = [before, recorder.save()?];
            recording.has_replica_reads |= trace.steps.iter().any(|step| step.is_on_replica());
            let gap = match (obstacle, answer.as_ref().map(|answer| answer.response.clone())) {
                (Some(reason), _) => Gap::Obstacle(reason),
                (None, None) => Gap::NoResponse,
                (None, Some(None)) => Gap::StreamedResponse,
                (None, Some(Some(response))) => {
                    let period = started_at..=Timestamp::now();
                    let request =
                        recording.clients.observe(request, &response, &states[0], recording.exchanges.len());
                    recording.add(Exchange {
                        id,
                        request,
                        offset: began.elapsed(),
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
        drop(tests);
        while recording.late_write_deadline().is_some_and(|deadline| Timestamp::now() < deadline) {
            recorder.follow()?;
        }
        recording.add_between_requests(&recorder.take_trace()?, &polls, true);
        for (name, reason) in server.proxy.refusals() {
            recording.add_untested(name.to_owned(), Gap::Obstacle(reason), true);
        }
        recording.others.extend(recorder.assets.drain(..).map(|name| (name, Coverage::ReadOnly)));
        if exit != Exit::Success {
            recording.failure = Some(recorder.describe_failure("without any fault, the tests", &exit));
        }
        Ok(recording)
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
                Ok((id, arrival)) => _ = recorder.forward(&id, arrival)?,
                Err(exit) => {
                    let subject = format!("before {}, the tests", target.name);
                    return Err(TestError::Untestable(recorder.describe_failure(&subject, &exit)));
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
                    recorder.forward(&id, arrival)?;
                    last = id.name;
                }
                Err(exit) => break exit,
            }
        };
        let execution = Execution {
            operations: vec![0],
            exits: vec![exit],
            duration: began.elapsed(),
            output: std::mem::replace(&mut recorder.output, NamedTempFile::new()?).into_temp_path(),
            trace: std::mem::take(&mut recorder.trace),
            steps_of_first_operation: usize::MAX,
            steps_before_settling: usize::MAX,
            schedule: Schedule::default(),
            instances: server.cluster.instances().to_vec(),
        };
        Ok((Run::new(execution), last))
    })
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
                request: SentRequest {
                    message: Arc::new(Request::of(method, "/", &[], "")),
                    issuers: Vec::new(),
                },
                offset: Duration::ZERO,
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
        (0..901).for_each(|number| add("POST", &format!("route {number}"), "order commit"));
        let counts = Vec::from_iter(recording.exchanges.iter().map(|exchange| exchange.count));
        assert_eq!((counts.len(), counts[99], counts.iter().sum()), (KEPT_MAX, 51, 1_050));
        let untested = Coverage::Untested { gap: Gap::TooManyKinds, may_write: true };
        assert_eq!(
            recording.others,
            [("list".to_owned(), Coverage::ReadOnly), ("route 900".to_owned(), untested)]
        );
    }
}
