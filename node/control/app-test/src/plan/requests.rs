//! Chooses the recorded requests and the faults that are worth a scenario.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use node_fault_rules::trace::Verb;
use node_sql_types::schema::TableName;

use super::faults::{Effect, Fault, Target};
use super::label::{Label, Requests};
use super::scenarios::{self, Evidence, Scenario};
use super::{Contract, Selection};
use crate::http::Response;
use crate::observation::accesses::Footprint;
use crate::observation::controls::Controls;
use crate::observation::trace::{Polls, ProgramPoint, Step, Trace};

/// How many of the reads on which a request's writes depend lose their connection.
const DECIDING_READS_MAX: usize = 3;

pub(crate) struct RecordedRequest {
    /// The route.
    pub(crate) name: String,
    pub(crate) response: Response,
    pub(crate) trace: Trace,
    /// Whether it is meant only to read. Some APIs write with GET, so that needs other methods in the tests.
    pub(crate) is_read: bool,
    /// The tables in which it has done its own work.
    pub(crate) tables: BTreeSet<TableName>,
    /// The position of the first request with the same [`Self::identity`].
    pub(crate) kind: usize,
}

impl RecordedRequest {
    /// Returns the text that identifies the request's kind, whatever other requests the tests send.
    pub(super) fn identity(&self) -> String {
        let statements = self.trace.steps.iter().filter_map(Step::statement);
        let work = statements
            .filter(|it| it.verb.is_write() && it.tables.iter().any(|table| self.tables.contains(table)));
        let tables = self.tables.iter().map(|name| name.table.as_str());
        let texts = BTreeSet::from_iter(work.map(|it| it.text.as_str()).chain(tables));
        let (status, is_failure) = (self.response.status, self.response.is_failure());
        format!("{}\n{status} {is_failure}\n{}\n", self.name, Vec::from_iter(texts).join("\n"))
    }

    /// Returns a text that also changes with a read, or with the bounds of a transaction.
    pub(super) fn fingerprint(&self, polls: &Polls) -> String {
        let places = self.trace.steps.iter().filter_map(|step| step.place.as_ref());
        let own = places
            .filter(|place| place.statement().or(place.writes.last()).is_some_and(|it| !polls.contains(it)));
        self.identity() + &String::from_iter(BTreeSet::from_iter(own.map(ProgramPoint::identity)))
    }

    /// Returns whether it gets faults, and not only races.
    pub(crate) fn gets_faults(&self) -> bool {
        !self.is_read && !self.response.is_failure()
    }

    pub(crate) fn updates_rows(&self) -> bool {
        let mut statements = self.trace.steps.iter().filter_map(Step::statement);
        statements
            .any(|it| it.verb == Verb::Update && it.tables.iter().any(|table| self.tables.contains(table)))
    }

    pub(crate) fn writes_rows_of(&self, other: &Self) -> bool {
        !self.footprint().written_with(&other.footprint()).is_empty()
    }

    pub(super) fn footprint(&self) -> Footprint<'_> {
        Footprint::new(&self.trace, |_, _| true, &self.tables)
    }
}

pub(crate) fn assign_kinds(requests: &mut [RecordedRequest]) {
    let identities = Vec::from_iter(requests.iter().map(RecordedRequest::identity));
    for (index, request) in requests.iter_mut().enumerate() {
        request.kind = identities.iter().position(|other| *other == identities[index]).unwrap_or(index);
    }
}

/// Returns one request of each kind that does work of its own, starting with those that change the most tables.
/// Every route comes once before any comes again.
pub(crate) fn writers(requests: &[RecordedRequest]) -> Vec<usize> {
    let is_writer = |index: &usize| requests[*index].kind == *index && !requests[*index].tables.is_empty();
    let mut writers = Vec::from_iter((0..requests.len()).filter(is_writer));
    writers.sort_by_key(|index| (requests[*index].is_read, Reverse(requests[*index].tables.len())));
    let mut routes = BTreeSet::new();
    let (first, later): (Vec<_>, Vec<_>) =
        writers.iter().partition(|index| routes.insert(&requests[**index].name));
    [first, later].concat()
}

/// The groups in which fault scenarios run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Commit,
    IdleConnections,
    Cluster,
    LastWrite,
    Hang,
    Write,
    Rest,
}

/// How a kind of request is tested.
#[derive(Clone, Copy)]
pub(crate) struct Role {
    /// Whether the faults of the cluster are aimed at it.
    pub(crate) is_main: bool,
    /// Whether its runs take so long that only its commits are tested.
    pub(crate) is_slow: bool,
}

/// Returns a request's fault scenarios. Unless `--scenarios` asks for more, it omits those that would repeat another:
/// a lost connection before any write but the last, most reads, and all but one fault in a transaction of bookkeeping.
pub(crate) fn faults(
    selection: Selection<'_>,
    contract: Contract<'_>,
    request: &RecordedRequest,
    controls: &Controls,
    Role { is_main, is_slow }: Role,
) -> Vec<(Priority, Scenario)> {
    let control = controls.first();
    let (trace, tables) = (&control.trace, control.changes.changed_tables());
    let is_work = |changed: &[TableName]| changed.iter().any(|table| tables.contains(table));
    let kinds = scenarios::kinds(trace, selection.max_transactions).into_iter();
    let evidence = kinds.map(|all| if is_work(all[0].changed) { Evidence::Data } else { Evidence::Nothing });
    let footprint = Footprint::new(trace, |_, _| true, &tables);
    let is_read = |index: &usize| trace.steps[*index].statement().is_some_and(|it| !it.verb.is_write());
    let commits =
        trace.commits().filter(|it| is_work(it.changed) && it.index < control.steps_before_settling);
    let last_commit = commits.last().map_or(0, |commit| commit.index);
    let deciding =
        footprint.conflicts(&[&footprint]).into_keys().filter(|it| is_read(it) && *it < last_commit);
    let reads = BTreeSet::from_iter(
        deciding.take(DECIDING_READS_MAX).chain((last_commit..trace.steps.len()).find(is_read)),
    );
    let is_exhaustive = !selection.faults.is_empty();
    let priority_of = |scenario: &Scenario| {
        let (step, fault) = (&trace.steps[scenario.step], scenario.label.fault);
        let statement = step.statement().or(step.place.as_ref()?.writes.last())?;
        // A step that the other control runs lack is occasional housekeeping.
        let is_regular =
            controls.runs.iter().all(|run| run.trace.steps.iter().any(|other| other.place == step.place));
        let is_poll = contract.polls.is_some_and(|polls| polls.contains(statement));
        let is_own = is_regular && scenario.step < control.steps_before_settling && !is_poll;
        let is_on_work = scenario.evidence == Evidence::Data;
        let is_last_write = is_on_work && step.statement() == scenario.label.writes.last();
        if !fault.is_per_transaction() {
            return match fault.spec().effect {
                // A stale read involves two requests, so it is tested with all of them.
                Effect::ReplicaLag => None,
                _ if !is_main => None,
                Effect::CloseConnections => Some(Priority::IdleConnections),
                Effect::Hang => Some(Priority::Hang),
                _ => Some(Priority::Cluster),
            };
        }
        Some(match fault {
            _ if !is_own => return None,
            _ if is_on_work && !matches!(fault.spec().target, Target::EachStatement(_)) => Priority::Commit,
            _ if is_slow && !is_exhaustive => return None,
            Fault::Deadlock if is_last_write => Priority::LastWrite,
            // A server that reconnects here would commit the end of a transaction without its start.
            Fault::LostWrite if is_last_write && scenario.label.writes.len() > 1 => Priority::LastWrite,
            Fault::Deadlock if is_on_work && statement.verb != Verb::Select => Priority::Write,
            // All requests share their first read, which usually authenticates them.
            Fault::LostRead if is_main && Some(scenario.step) == (0..last_commit).find(is_read) => {
                Priority::Commit
            }
            Fault::LostRead if reads.contains(&scenario.step) => Priority::Rest,
            Fault::LostCommit => Priority::Rest,
            _ if is_exhaustive || is_last_write && fault != Fault::LostWrite => Priority::Rest,
            _ => return None,
        })
    };
    let requests =
        Requests::Route { name: request.name.clone(), rival: None, tables: request.tables.clone() };
    let prioritize = |scenario: Scenario| {
        let priority = priority_of(&scenario)?;
        // A rule would count the statements of other requests too, so only `--only` reproduces the scenario.
        let label = Label { requests: Some(requests.clone()), rule: None, ..scenario.label };
        Some((priority, Scenario { label, evidence: Evidence::Data, ..scenario }))
    };
    let all = scenarios::plan(selection, contract, control, &Vec::from_iter(evidence), &request.identity());
    all.into_iter().filter_map(prioritize).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use crds::cluster::ClusterMode;
    use node_fault_rules::trace::{TraceEvent, TraceRecord, TracedStatement};

    use super::*;
    use crate::observation::trace::StepBuilder;
    use crate::plan::pairs::{Candidate, Pairing};

    /// A request with a status below 400 inserts a person.
    pub(crate) fn record(requests: &[(&str, u16)]) -> Vec<RecordedRequest> {
        let request = |&(name, status): &(&str, u16)| {
            let tables = Vec::from_iter(
                (status < 400).then(|| TableName { database: "app".into(), table: "people".into() }),
            );
            let statement =
                TracedStatement { text: "INSERT".into(), verb: Verb::Insert, tables: tables.clone() };
            let event =
                TraceEvent::Statement { statement, follows_write: false, on_replica: false, comment: None };
            let record =
                TraceRecord { sequence: 0, time: Default::default(), connection: 1, event, is_held: false };
            let trace = Trace { steps: vec![StepBuilder::default().build(0, record)], fault: None };
            let (response, tables) =
                (Response::new(status, &Default::default(), b""), tables.into_iter().collect());
            RecordedRequest { name: name.to_owned(), response, trace, is_read: false, tables, kind: 0 }
        };
        let mut requests = Vec::from_iter(requests.iter().map(request));
        assign_kinds(&mut requests);
        requests
    }

    #[test]
    fn each_route_is_tested_and_keeps_its_id_among_other_requests() {
        let longer = record(&[("/signup", 422), ("/invite", 201), ("/signup", 201), ("/signup", 201)]);
        assert_eq!(writers(&longer), [1, 2]);
        let id = |requests: &[_], kind| {
            Candidate::of_kind(kind, Pairing::Itself).label(ClusterMode::SingleMaster, requests).id
        };
        assert_eq!(id(&longer, 2), id(&record(&[("/signup", 201)]), 0));
        assert_ne!(id(&longer, 2), id(&longer, 1));
    }
}
