//! Chooses the requests, the faults and the pairs that are worth a scenario.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use node_fault_rules::trace::{TracedStatement, Verb};
use node_sql_types::schema::TableName;

use super::Server;
use super::bookkeeping::Bookkeeping;
use super::recording::Exchange;
use crate::TestError;
use crate::accesses::Footprint;
use crate::activity::QUIET_TIME;
use crate::baseline::Baseline;
use crate::changes::Changes;
use crate::data::Tables;
use crate::runner::{Invocation, Program, Runner};
use crate::scenarios::{self, Evidence, Fault, Scenario};
use crate::trace::Trace;

/// How long to wait for a server that has never worked after this request's response.
const SHORT_QUIET_TIME: Duration = Duration::from_millis(25);
/// How many of a request's checks lose their connection.
const CHECKS_MAX: usize = 3;
/// How many pairs of the same two kinds are tried until one has a race.
pub(super) const PAIR_ATTEMPTS: usize = 2;

/// A recorded request, and what it has done.
pub(super) struct Subject {
    pub(super) exchange: Exchange,
    pub(super) program: Program,
    /// The request with another idempotency key, if it has one.
    pub(super) with_other_key: Option<Program>,
    /// The position of the first request of the same kind.
    pub(super) kind: usize,
    /// Identifies the kind in every recording.
    pub(super) identity: String,
    /// Whether it is meant only to read. Some APIs write with GET, so that needs other methods in the tests.
    pub(super) is_read: bool,
    /// Includes the bookkeeping.
    pub(super) all_changes: Changes,
    pub(super) bookkeeping: Arc<Bookkeeping>,
    /// The tables in which it has done its own work.
    pub(super) tables: BTreeSet<TableName>,
}

impl Subject {
    pub(super) fn name(&self) -> &str {
        &self.exchange.id.name
    }

    pub(super) fn quiet_time(&self) -> Duration {
        self.exchange.deferral.map_or(SHORT_QUIET_TIME, |silence| (2 * silence).max(QUIET_TIME))
    }

    fn footprint(&self) -> Footprint<'_> {
        Footprint::new(&self.exchange.trace, |_, _| true, &self.tables)
    }
}

fn statements(trace: &Trace) -> BTreeSet<&TracedStatement> {
    trace.steps.iter().filter_map(|step| step.statement()).collect()
}

/// `idle` is the bookkeeping of the server without requests, and `definitions` has the columns of all tables.
pub(super) fn subjects(
    runner: &Runner<'_>,
    server: &Server<'_>,
    exchanges: Vec<Exchange>,
    idle: &Bookkeeping,
    definitions: &Tables,
) -> Result<Vec<Subject>, TestError> {
    let mut tables = Vec::new();
    for Exchange { trace, states, .. } in &exchanges {
        let read = |state| server.databases.read_saved(state, definitions, &trace.written_tables());
        tables.push([read(&states[0])?, read(&states[1])?]);
    }
    let changes = |index: usize, bookkeeping: Option<&Bookkeeping>| {
        let ([before, after], period) = (&tables[index], &exchanges[index].period);
        let work = bookkeeping.map(|it| it.remove(before, after.clone(), period.clone()));
        Changes::between(before, work.as_ref().unwrap_or(after), false, *period.start())
    };
    let uses_methods =
        exchanges.iter().any(|it| !it.request.is_safe() && it.trace.commits().next().is_some());
    let is_read = |exchange: &Exchange| uses_methods && exchange.request.is_safe();
    let is_same_route = |one: &Exchange, other: &Exchange| {
        one.id.name == other.id.name
            || one.request.has_method_of(&other.request) && statements(&one.trace) == statements(&other.trace)
    };
    let reads = Vec::from_iter(
        (0..exchanges.len()).filter(|it| is_read(&exchanges[*it])).map(|it| (it, changes(it, None))),
    );
    let details = Vec::from_iter(exchanges.iter().enumerate().map(|(index, exchange)| {
        let mut bookkeeping = idle.clone();
        let others = reads.iter().filter(|(other, _)| !is_same_route(exchange, &exchanges[*other]));
        others.for_each(|(_, changes)| bookkeeping.add(changes));
        bookkeeping.adjust(definitions, &runner.options.server.compare, &runner.options.ignore);
        (changes(index, None), changes(index, Some(&bookkeeping)).changed_tables(), Arc::new(bookkeeping))
    }));
    let mut subjects = Vec::<Subject>::new();
    for (exchange, (all_changes, tables, bookkeeping)) in exchanges.into_iter().zip(details) {
        let writes = |exchange: &Exchange| {
            let is_work = |it: &&TracedStatement| {
                it.verb.is_write() && it.tables.iter().any(|table| tables.contains(table))
            };
            BTreeSet::from_iter(statements(&exchange.trace).into_iter().filter(is_work).cloned())
        };
        let same = subjects.iter().find(|other| {
            is_same_route(&exchange, &other.exchange)
                && (exchange.response == other.exchange.response && tables == other.tables)
                && writes(&exchange) == writes(&other.exchange)
        });
        let (kind, identity) = same
            .map(|it| (it.kind, it.identity.clone()))
            .unwrap_or_else(|| (subjects.len(), format!("{} {}\n", exchange.id.name, exchange.id.ordinal)));
        let program = |request| Program { invocation: Invocation::Request(request), writer: 0 };
        subjects.push(Subject {
            is_read: is_read(&exchange),
            program: program(exchange.request.clone()),
            with_other_key: exchange.request.with_other_idempotency_key().map(Arc::new).map(program),
            exchange,
            kind,
            identity,
            all_changes,
            bookkeeping,
            tables,
        });
    }
    Ok(subjects)
}

/// Returns one request of each kind that does work of its own, starting with those that change the most tables.
pub(super) fn writers(subjects: &[Subject]) -> Vec<usize> {
    let mut writers = Vec::from_iter(
        (0..subjects.len()).filter(|it| subjects[*it].kind == *it && !subjects[*it].tables.is_empty()),
    );
    writers.sort_by_key(|index| (subjects[*index].is_read, Reverse(subjects[*index].tables.len())));
    writers
}

/// Two kinds of request, with the recorded pairs in which the earlier one affects the later one.
pub(super) struct Candidate {
    pub(super) kinds: [usize; 2],
    pub(super) pairs: Vec<[usize; 2]>,
    /// Whether the tests expect the later request to be refused.
    pub(super) has_refusal: bool,
    /// Whether the later request gets another idempotency key.
    pub(super) has_other_key: bool,
}

/// Returns the refusals first, and then the requests that were closest in the tests.
pub(super) fn candidates(subjects: &[Subject]) -> Vec<Candidate> {
    let footprints = Vec::from_iter(subjects.iter().map(Subject::footprint));
    let mut pairs =
        Vec::from_iter((0..subjects.len()).flat_map(|later| (0..later).map(move |earlier| [earlier, later])));
    pairs.retain(|&[earlier, later]| {
        let [one, other] = [earlier, later].map(|index| &subjects[index]);
        let (is_repeated, response) = (one.name() == other.name(), &other.exchange.response);
        // A refused request has not shown what it would write. A repeated one may be refused without an error.
        let has_refusal =
            response.is_failure() && !response.is_server_error() || is_repeated && other.tables.is_empty();
        let are_writes = !one.is_read && !other.is_read;
        let is_mutual = || are_writes && footprints[later].affects(&footprints[earlier]);
        footprints[earlier].affects(&footprints[later])
            && (has_refusal && (is_repeated || !one.is_read) || is_mutual())
    });
    pairs.sort_by_key(|&[earlier, later]| {
        (
            !subjects[later].exchange.response.is_failure(),
            subjects[earlier].name() != subjects[later].name(),
            later - earlier,
        )
    });
    let mut candidates = Vec::<Candidate>::new();
    for pair in pairs {
        let (kinds, has_refusal) =
            (pair.map(|index| subjects[index].kind), subjects[pair[1]].exchange.response.is_failure());
        match candidates.iter_mut().find(|known| known.kinds == kinds) {
            Some(known) => known.pairs.push(pair),
            None => {
                candidates.push(Candidate { kinds, pairs: vec![pair], has_refusal, has_other_key: false })
            }
        }
    }
    candidates
}

/// The order in which fault scenarios run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    Commit,
    Cluster,
    LastWrite,
    Hang,
    Write,
    Rest,
}

/// Returns a request's fault scenarios. Unless `--scenarios` asks for more, it omits those that would repeat another:
/// a lost connection before any write but the last, most reads, and all but one fault in a transaction of bookkeeping. If each
/// run restarts the server, only the commits are tested.
pub(super) fn faults(
    runner: &Runner<'_>,
    subject: &Subject,
    baseline: &Baseline<'_>,
    is_main: bool,
) -> Vec<(Priority, Scenario)> {
    let (control, polls) = (baseline.first(), runner.polls());
    let (trace, tables) = (&control.trace, control.changes.changed_tables());
    let is_work = |changed: &[TableName]| changed.iter().any(|table| tables.contains(table));
    let evidence = |commits: &Vec<crate::trace::Commit<'_>>| {
        if is_work(commits[0].changed) { Evidence::Data } else { Evidence::Nothing }
    };
    let evidence =
        Vec::from_iter(scenarios::kinds(trace, runner.options.max_transactions).iter().map(evidence));
    let footprint = Footprint::new(trace, |_, _| true, &tables);
    let is_read = |index: &usize| trace.steps[*index].statement().is_some_and(|it| !it.verb.is_write());
    let last_commit =
        trace.commits().filter(|it| is_work(it.changed) && it.index < control.steps_before_settling).last();
    let last_commit = last_commit.map_or(0, |commit| commit.index);
    let checks =
        footprint.conflicts(&[&footprint]).into_keys().filter(|index| is_read(index) && *index < last_commit);
    let reads =
        BTreeSet::from_iter(checks.take(CHECKS_MAX).chain((last_commit..trace.steps.len()).find(is_read)));
    let is_exhaustive = !runner.options.scenarios.is_empty();
    let restarts_server = baseline.plan.start.as_ref().is_some_and(|start| start.restarts_server);
    let is_last_write =
        |scenario: &Scenario| trace.steps[scenario.step].statement() == scenario.label.writes.last();
    let prioritize = |scenario: Scenario| {
        let (step, fault) = (&trace.steps[scenario.step], scenario.label.fault);
        let statement = step.statement().or(step.place.as_ref()?.writes.last())?;
        // A step that the other control runs lack is occasional housekeeping.
        let is_regular =
            baseline.runs.iter().all(|run| run.trace.steps.iter().any(|other| other.place == step.place));
        let is_own =
            is_regular && scenario.step < control.steps_before_settling && !polls.contains(statement);
        let is_on_work = scenario.evidence == Evidence::Data;
        let priority = match fault {
            Fault::ReplicaLag => return None,
            Fault::Hang => is_main.then_some(Priority::Hang)?,
            _ if !fault.is_per_transaction() => is_main.then_some(Priority::Cluster)?,
            _ if !is_own => return None,
            Fault::LostCommit | Fault::LostReply | Fault::Conflict if is_on_work => Priority::Commit,
            _ if restarts_server && !is_exhaustive => return None,
            Fault::Deadlock if is_on_work && is_last_write(&scenario) => Priority::LastWrite,
            // A server that reconnects here would commit the end of a transaction without its start.
            Fault::LostWrite if is_on_work && is_last_write(&scenario) && scenario.label.writes.len() > 1 => {
                Priority::LastWrite
            }
            Fault::Deadlock if is_on_work && statement.verb != Verb::Select => Priority::Write,
            // All requests share their first read, which usually authenticates them.
            Fault::LostRead if is_main && Some(scenario.step) == (0..last_commit).find(is_read) => {
                Priority::Commit
            }
            Fault::LostCommit => Priority::Rest,
            Fault::LostRead if reads.contains(&scenario.step) => Priority::Rest,
            _ => is_exhaustive.then_some(Priority::Rest)?,
        };
        Some((
            priority,
            Scenario {
                label: scenario.label.for_request(subject.name()),
                evidence: Evidence::Data,
                ..scenario
            },
        ))
    };
    scenarios::plan(runner, control, &evidence, &subject.identity)
        .into_iter()
        .filter_map(prioritize)
        .collect()
}
