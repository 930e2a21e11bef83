//! Plans the fault scenarios: one for each fault and each place of a control run.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use node_fault_rules::trace::Verb;
use node_sql_types::faults::{FaultAction, FaultEvent, FaultRule, FaultTiming};

use super::faults::{Effect, Fault, Need, REPLICA_LAG_RULE, Target};
use super::label::{Label, Occurrence, Site};
use super::rule::aim;
use super::{Action, Contract, Injection, Selection, SkipReason};
use crate::observation::run::Run;
use crate::observation::trace::{Commit, Position, ProgramPoint, Trace, TransactionKind, kind_of};

/// What would show that a kind of transaction has gone wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// The compared rows or a `--check`.
    Data,
    /// The program's exit code.
    Assertions,
    Nothing,
}

pub(crate) struct Scenario {
    pub(crate) label: Label,
    /// The position in the first control run at which the fault is aimed.
    pub(crate) step: usize,
    pub(crate) injection: Option<Injection>,
    pub(crate) evidence: Evidence,
    pub(crate) skip_reason: Option<SkipReason>,
}

/// Returns the commits of each kind of transaction. The `tested` most frequent kinds come first, in order of likely
/// harm: bookkeeping is frequent, and updates a single table.
pub(crate) fn kinds(trace: &Trace, tested: usize) -> Vec<Vec<Commit<'_>>> {
    let mut kinds = BTreeMap::<TransactionKind, Vec<Commit<'_>>>::new();
    trace.commits().for_each(|commit| kinds.entry(kind_of(commit.writes)).or_default().push(commit));
    let mut kinds = Vec::from_iter(kinds.into_values());
    kinds.sort_by_key(|commits| (Reverse((commits.len(), commits[0].writes.len())), commits[0].index));
    let tested = tested.min(kinds.len());
    kinds[..tested].sort_by_key(|commits| {
        let Commit { writes, changed, .. } = commits[0];
        Reverse((changed.len(), writes.len(), writes.iter().any(|write| write.verb == Verb::Insert)))
    });
    kinds
}

/// Returns the commit to which each statement leads: its session's next one, or else the program's next one. A
/// statement after the last commit belongs to its session's previous one.
pub(crate) fn owners(trace: &Trace) -> BTreeMap<usize, usize> {
    let commits = BTreeMap::from_iter(trace.commits().map(|commit| (commit.index, commit.step.session)));
    let last = BTreeMap::from_iter(commits.iter().map(|(index, session)| (*session, *index)));
    let (mut owners, mut own_next, mut next) = (BTreeMap::new(), BTreeMap::new(), None);
    for (index, step) in trace.steps.iter().enumerate().rev() {
        if commits.contains_key(&index) {
            next = Some(index);
            own_next.insert(step.session, index);
        }
        let owner = own_next.get(&step.session).copied().or(next).or(last.get(&step.session).copied());
        owners.extend(owner.filter(|_| step.place.is_some()).map(|owner| (index, owner)));
    }
    owners
}

fn faults(is_wanted: impl Fn(Fault) -> bool) -> impl Iterator<Item = Fault> {
    Fault::value_variants().iter().copied().filter(move |fault| is_wanted(*fault))
}

/// Returns the rule that has an effect at a place.
fn rule_of(effect: Effect, place: &ProgramPoint) -> Option<FaultRule> {
    let action = match effect {
        Effect::Simulate(action) => action,
        Effect::TakeDown => FaultAction::Crash,
        Effect::Hang => FaultAction::Hang,
        _ => return None,
    };
    let (timing, event) = match &place.point {
        Position::Before(statement) if statement.verb.is_write() => (FaultTiming::Before, FaultEvent::Write),
        Position::Before(_) => (FaultTiming::Before, FaultEvent::Read),
        Position::BeforeCommit => (FaultTiming::Before, FaultEvent::Commit),
        Position::AfterCommit => (FaultTiming::After, FaultEvent::Commit),
    };
    Some(FaultRule::new(action, timing, event))
}

struct Planner<'a> {
    selection: Selection<'a>,
    contract: Contract<'a>,
    control: &'a Run,
    scope: &'a str,
    owners: BTreeMap<usize, usize>,
    replica_read: Option<usize>,
    scenarios: Vec<Scenario>,
}

/// The transactions of one kind.
#[derive(Clone, Copy)]
struct Transactions<'a> {
    commits: &'a [Commit<'a>],
    evidence: Evidence,
    skip_reason: Option<SkipReason>,
}

/// `evidence` has an entry for each of the [`kinds`] that is tested. `scope` makes the IDs of different requests differ.
pub(crate) fn plan(
    selection: Selection<'_>,
    contract: Contract<'_>,
    control: &Run,
    evidence: &[Evidence],
    scope: &str,
) -> Vec<Scenario> {
    let trace = &control.trace;
    let mut owners = owners(trace);
    if contract.is_atomic
        && let Some(last) = trace.commits().last()
    {
        // The last reads of one operation belong to it on any connection.
        (last.index..trace.steps.len()).for_each(|index| _ = owners.entry(index).or_insert(last.index));
    }
    let replica_read = trace.steps.iter().position(|step| step.is_on_replica());
    let mut planner =
        Planner { selection, contract, control, scope, owners, replica_read, scenarios: Vec::new() };
    let kinds = kinds(trace, selection.max_transactions);
    let main_rank = evidence.iter().position(|evidence| *evidence != Evidence::Nothing).unwrap_or(0);
    let replicated = trace.replica_reads().next().map(|(_, commit)| kind_of(commit.writes));
    let replicated_rank = kinds.iter().position(|commits| Some(kind_of(commits[0].writes)) == replicated);
    for (rank, commits) in kinds.iter().enumerate() {
        let evidence = evidence.get(rank).copied().unwrap_or(Evidence::Data);
        let skip_reason = (rank >= selection.max_transactions).then_some(SkipReason::TooManyTransactions);
        planner.add_transaction_faults(Transactions { commits, evidence, skip_reason });
        let is_aimed_here = |fault: Fault| match fault.spec().target {
            Target::Hold => false,
            Target::ReplicatedCommit => rank == replicated_rank.unwrap_or(main_rank),
            _ => rank == main_rank && !fault.is_per_transaction(),
        };
        for fault in faults(is_aimed_here) {
            let kind = Transactions { commits, evidence, skip_reason: None };
            planner.add_at_end(fault, kind, &commits[0], Occurrence::First);
        }
    }
    planner.scenarios
}

impl Planner<'_> {
    /// Returns the position of a transaction's last step that matches.
    fn last_step(&self, commit: &Commit<'_>, matches: fn(&ProgramPoint) -> bool) -> usize {
        let trace = &self.control.trace;
        let mut own = trace.since_commit(commit.index).into_iter();
        own.rfind(|index| trace.steps[*index].place.as_ref().is_some_and(matches)).unwrap_or(commit.index)
    }

    fn last_write(&self, commit: &Commit<'_>) -> usize {
        self.last_step(commit, |place| place.statement().is_some_and(|it| it.verb.is_write()))
    }

    fn add_transaction_faults(&mut self, kind: Transactions<'_>) {
        if kind.skip_reason.is_none() {
            self.add_statement_faults(kind);
        }
        for fault in faults(Fault::is_per_transaction) {
            self.add_at_end(fault, kind, &kind.commits[0], Occurrence::First);
        }
        if kind.skip_reason.is_some() || !self.contract.is_repeatable {
            return;
        }
        // A retry may repeat earlier transactions, and the last one has no successor that repairs it.
        let later = [
            (kind.commits.get(1), Occurrence::Second),
            (kind.commits.iter().skip(2).last(), Occurrence::Last),
        ];
        for (commit, occurrence) in later {
            let Some(commit) = commit else { continue };
            for fault in faults(|fault| fault.spec().hits_later_transactions) {
                self.add_at_end(fault, kind, commit, occurrence);
            }
        }
    }

    /// Adds the faults at each distinct statement but the last write.
    fn add_statement_faults(&mut self, kind: Transactions<'_>) {
        let steps = &self.control.trace.steps;
        let commits = BTreeSet::from_iter(kind.commits.iter().map(|commit| commit.index));
        let owned = self.owners.iter().filter(|(_, owner)| commits.contains(owner));
        let mut places = BTreeSet::from([&steps[self.last_write(&kind.commits[0])].place]);
        let (mut reads, mut writes) = (0, 0);
        for index in Vec::from_iter(owned.map(|(index, _)| *index)) {
            let Some(statement) = steps[index].statement() else { continue };
            if !places.insert(&steps[index].place) {
                continue;
            }
            let count = if statement.verb.is_write() { &mut writes } else { &mut reads };
            *count += 1;
            let applies = |fault: Fault| matches!(fault.spec().target, Target::EachStatement(verbs) if verbs.contains(&statement.verb));
            for fault in faults(applies) {
                self.add(fault, kind, index, Site::Statement(*count, statement.clone()), Occurrence::First);
            }
        }
    }

    /// Adds a fault at its place in the transaction that ends with `commit`.
    fn add_at_end(
        &mut self,
        fault: Fault,
        kind: Transactions<'_>,
        commit: &Commit<'_>,
        occurrence: Occurrence,
    ) {
        let (index, site) = match fault.spec().target {
            Target::EachStatement(_) if !fault.hits_writes() => return,
            Target::EachStatement(_) => (self.last_write(commit), Site::LastWrite),
            Target::MainWrite => (self.last_write(commit), Site::Implied),
            Target::BeforeEachCommit | Target::BeforeMainCommit => {
                (self.last_step(commit, |place| place.point == Position::BeforeCommit), Site::Implied)
            }
            Target::AfterEachCommit | Target::AfterMainCommit | Target::ReplicatedCommit => {
                (commit.index, Site::Implied)
            }
            Target::ReplicaRead => (self.replica_read.unwrap_or(commit.index), Site::Implied),
            Target::Hold => return,
        };
        self.add(fault, kind, index, site, occurrence);
    }

    /// Returns why a fault with this need cannot happen.
    fn obstacle(&self, need: Need) -> Option<SkipReason> {
        let (is_met, reason) = match need {
            Need::Mode(mode) => (mode == self.selection.mode, SkipReason::OtherMode),
            Need::SecondInstance => (self.control.instances.len() > 1, SkipReason::OneInstance),
            Need::ReplicaRead => (self.replica_read.is_some(), SkipReason::NoReplicaRead),
            Need::OwnWriteOnReplica => {
                (self.control.trace.replica_reads().next().is_some(), SkipReason::NoOwnWriteOnReplica)
            }
            Need::InstanceControl => (self.selection.can_take_down, SkipReason::CannotTakeDown),
            Need::Switchover => (self.selection.can_switch_over, SkipReason::CannotSwitchOver),
            Need::ConnectionControl => (self.selection.can_close_connections, SkipReason::OtherMode),
        };
        (!is_met).then_some(reason)
    }

    fn add(
        &mut self,
        fault: Fault,
        kind: Transactions<'_>,
        index: usize,
        site: Site,
        occurrence: Occurrence,
    ) {
        let (spec, trace) = (fault.spec(), &self.control.trace);
        let Some(place) = trace.steps[index].place.clone() else { return };
        let obstacle = spec.needs.iter().find_map(|need| self.obstacle(*need));
        // Unless the user names it, such a fault is of no interest to this application.
        let is_irrelevant = matches!(obstacle, Some(SkipReason::OtherMode | SkipReason::NoReplicaRead));
        if !fault.is_selected(self.selection.faults) || is_irrelevant && self.selection.faults.is_empty() {
            return;
        }
        let skip_reason = obstacle.or(kind.skip_reason);
        let writes = kind.commits[0].writes;
        let identity = match fault.is_per_transaction() {
            true => self.identity(kind_of(writes), &place, occurrence),
            false => String::new(),
        };
        let mut label = Label { occurrence, ..Label::new(fault, self.selection.mode, &identity, site) };
        let rule = rule_of(spec.effect.clone(), &place);
        label.rule =
            rule.clone().map(|rule| format!("ALTER SYSTEM SIMULATE {}", aim(rule, self.control, index)));
        match spec.effect {
            Effect::CloseConnections => {}
            Effect::ReplicaLag => {
                label = Label { writes: writes.clone(), rule: Some(REPLICA_LAG_RULE.to_owned()), ..label };
            }
            _ => label = Label { writes: writes.clone(), ..label.at(trace, index) },
        }
        if skip_reason.is_some() {
            label.rule = None;
        }
        let action = match spec.effect {
            Effect::Simulate(_) => rule.map(Action::Simulate),
            Effect::Hang => Some(Action::Hang),
            Effect::TakeDown => Some(Action::TakeDown),
            Effect::AddReplicas => Some(Action::AddReplicas),
            Effect::SwitchOver => Some(Action::SwitchOver),
            Effect::ReplicaLag | Effect::CloseConnections | Effect::Race => None,
        };
        let ordinal = if self.contract.is_repeatable { trace.ordinal(index) } else { 0 };
        let injection = action.map(|action| Injection { place, ordinal, action });
        self.scenarios.push(Scenario { label, step: index, injection, evidence: kind.evidence, skip_reason });
    }

    /// Files of accepted findings have the hashes of this text, so it must not change.
    fn identity(&self, kind: TransactionKind, place: &ProgramPoint, occurrence: Occurrence) -> String {
        let commit = ProgramPoint { writes: kind.into_iter().collect(), point: Position::BeforeCommit };
        let occurrence = match occurrence {
            Occurrence::First => "",
            Occurrence::Second => ", in the second transaction",
            Occurrence::Last => ", in the last transaction",
        };
        format!("{}{}\n{}\n{occurrence}", self.scope, commit.identity(), place.identity())
    }
}
