//! Finds out what each recorded request has changed, apart from bookkeeping, and what is needed to send it again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use node_fault_rules::trace::TracedStatement;

use super::Server;
use super::bookkeeping::Bookkeeping;
use super::clients::SentRequest;
use super::recorder::RequestId;
use super::recording::Exchange;
use crate::TestError;
use crate::databases::State;
use crate::judge::coverage::{Coverage, Gap};
use crate::observation::changes::Changes;
use crate::observation::data::Tables;
use crate::observation::trace::Trace;
use crate::plan::requests::{RecordedRequest, assign_kinds};
use crate::run::activity::QUIET_TIME;

/// How long to wait for a server that has never worked after this request's response.
const SHORT_QUIET_TIME: Duration = Duration::from_millis(25);

/// The part of a recorded request that the plan does not need.
pub(super) struct Replayable {
    pub(super) id: RequestId,
    pub(super) request: SentRequest,
    /// How long the tests take to reach it.
    pub(super) offset: Duration,
    /// The data before and after it.
    pub(super) states: [Arc<State>; 2],
    pub(super) quiet_time: Duration,
    /// Includes the bookkeeping.
    pub(super) all_changes: Changes,
    pub(super) bookkeeping: Arc<Bookkeeping>,
    /// How many recorded requests it stands for.
    pub(super) count: usize,
    /// Its coverage if it has done no work of its own.
    pub(super) without_work: Coverage,
}

fn statements(trace: &Trace) -> BTreeSet<&TracedStatement> {
    trace.steps.iter().filter_map(|step| step.statement()).collect()
}

/// Returns the statements that several routes issue. Those of one route may be its work, even if it uses `GET`.
fn shared_statements<'a>(exchanges: impl Iterator<Item = &'a Exchange>) -> BTreeSet<&'a TracedStatement> {
    let mut routes = BTreeMap::<_, BTreeSet<_>>::new();
    for exchange in exchanges {
        for statement in statements(&exchange.trace) {
            routes.entry(statement).or_default().insert(&exchange.id.name);
        }
    }
    routes.into_iter().filter(|(_, names)| names.len() > 1).map(|(statement, _)| statement).collect()
}

/// A parameter that has not been recognized gives one route several names.
fn may_share_route(one: &Exchange, other: &Exchange) -> bool {
    one.id.name == other.id.name
        || one.request.message.has_method_of(&other.request.message)
            && statements(&one.trace) == statements(&other.trace)
}

/// `idle` is the bookkeeping of the server without requests, and `definitions` has the columns of all tables.
pub(super) fn analyze(
    server: &Server<'_>,
    exchanges: Vec<Exchange>,
    idle: &Bookkeeping,
    definitions: &Tables,
) -> Result<(Vec<RecordedRequest>, Vec<Replayable>), TestError> {
    let options = server.context.options;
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
    let uses_methods = exchanges
        .iter()
        .any(|it| !it.request.message.is_declared_read() && it.trace.commits().next().is_some());
    let is_read = |exchange: &Exchange| uses_methods && exchange.request.message.is_declared_read();
    let reads = exchanges.iter().enumerate().filter(|(_, exchange)| is_read(exchange));
    let reads = Vec::from_iter(reads.map(|(index, exchange)| (exchange, changes(index, None))));
    let mut common = shared_statements(reads.iter().map(|(exchange, _)| *exchange));
    common.extend(server.polls.get().into_iter().flatten());
    let certain = Bookkeeping::certain(definitions, &options.ignore);
    let mut details = Vec::new();
    for (index, exchange) in exchanges.iter().enumerate() {
        let mut bookkeeping = idle.clone();
        let others = reads.iter().filter(|(other, _)| !may_share_route(exchange, other));
        others.for_each(|(_, changes)| bookkeeping.add(changes));
        bookkeeping.adjust(definitions, &options.server.compare, &options.ignore);
        // A write that neither several reading routes nor the idle server issue may be work, wherever it goes.
        let hidden = changes(index, Some(&certain)).changed_tables();
        let mut own =
            statements(&exchange.trace).into_iter().filter(|it| it.verb.is_write() && !common.contains(it));
        let may_hide_work = !exchange.response.is_failure()
            && own.any(|write| write.tables.iter().any(|it| hidden.contains(it)));
        let mut changed = exchange.trace.commits().flat_map(|commit| commit.changed);
        let gap = match changed.all(|name| tables[index][1].contains_key(name)) {
            true if may_hide_work => Some(Gap::OnlyBookkeeping),
            true => exchange.may_write_later.then_some(Gap::LateWrite),
            false => Some(Gap::AlteredTable),
        };
        let work = changes(index, Some(&bookkeeping)).changed_tables();
        details.push((changes(index, None), work, bookkeeping, gap));
    }
    let (mut requests, mut replayables) = (Vec::new(), Vec::new());
    for (exchange, (all_changes, tables, bookkeeping, gap)) in exchanges.into_iter().zip(details) {
        let is_read = is_read(&exchange);
        let Exchange { id, request, offset, response, trace, deferral, states, count, .. } = exchange;
        requests.push(RecordedRequest { name: id.name.clone(), response, trace, is_read, tables, kind: 0 });
        replayables.push(Replayable {
            id,
            request,
            offset,
            states,
            quiet_time: deferral.map_or(SHORT_QUIET_TIME, |silence| (2 * silence).max(QUIET_TIME)),
            all_changes,
            bookkeeping: Arc::new(bookkeeping),
            count,
            without_work: gap.map_or(Coverage::ReadOnly, |gap| Coverage::Untested { gap, may_write: true }),
        });
    }
    assign_kinds(&mut requests);
    Ok((requests, replayables))
}
