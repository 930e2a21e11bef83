//! Plans the fault scenarios: one for each fault and each place of a control run.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::ValueEnum;
use crds::cluster::ClusterMode;
use node_error_codes::ER_LOCK_DEADLOCK;
use node_fault_rules::trace::{TracedStatement, Verb};
use node_setup::sql::digest;
use node_sql_types::faults::{FaultAction, FaultEvent, FaultRule, FaultTiming};
use serde::Serialize;

use crate::explain::source_of;
use crate::rule::aim;
use crate::runner::{Action, Injection, Run, Runner};
use crate::trace::{Commit, Position, ProgramPoint, Trace, TransactionKind, Writes, describe, kind_of};

pub const STALE_ENDPOINT_SECONDS: i32 = 3;
pub(crate) const REPLICA_LAG: Duration = Duration::from_secs(1);
pub(crate) const REPLICA_LAG_RULE: &str =
    "ALTER SYSTEM SIMULATE 100 PERCENT READ REPLICA FAILURE FOR INTERVAL 1 MINUTE";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Fault {
    LostRead,
    Deadlock,
    Conflict,
    LostWrite,
    LostCommit,
    LostReply,
    Failover,
    WriterLoss,
    Hang,
    IdleDisconnect,
    ReplicaLag,
    ReplicaRemoved,
    ReplicaAdded,
    Restart,
    BlueGreen,
    Race,
}

impl Fault {
    /// For a fault at a statement, the title continues with that statement.
    fn title(self) -> &'static str {
        match self {
            Self::Deadlock => "Deadlock at",
            Self::Conflict => "Conflict with another writer at COMMIT",
            Self::LostRead | Self::LostWrite => "Connection lost before",
            Self::LostCommit => "Connection lost before COMMIT",
            Self::LostReply => "COMMIT succeeds, but its reply is lost",
            Self::Failover => "Failover with stale DNS",
            Self::WriterLoss => "The writer dies and stays down",
            Self::Hang => "COMMIT hangs",
            Self::IdleDisconnect => "The idle connections are closed",
            Self::ReplicaLag => "The replicas lag by one second",
            Self::ReplicaRemoved => "A replica is removed during a read",
            Self::ReplicaAdded => "The cluster has no replica, and then gets one",
            Self::Restart => "Zero-downtime restart",
            Self::BlueGreen => "Blue/green switchover",
            Self::Race => "Race before",
        }
    }

    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns whether the fault affects only one transaction, and is tried on every kind.
    pub(crate) fn is_per_transaction(self) -> bool {
        use Fault::{Conflict, Deadlock, LostCommit, LostRead, LostReply, LostWrite};
        matches!(self, Deadlock | Conflict | LostRead | LostWrite | LostCommit | LostReply)
    }

    fn concerns_replicas(self) -> bool {
        matches!(self, Self::ReplicaLag | Self::ReplicaRemoved | Self::ReplicaAdded)
    }

    fn occurs_in(self, mode: ClusterMode) -> bool {
        match self {
            Self::Conflict | Self::WriterLoss => mode == ClusterMode::MultiMaster,
            Self::Failover | Self::BlueGreen => mode == ClusterMode::SingleMaster,
            _ if self.concerns_replicas() => mode == ClusterMode::SingleMaster,
            _ => true,
        }
    }

    /// Returns the rule that has this fault's effect at a place.
    fn rule(self, place: &ProgramPoint) -> Option<FaultRule> {
        let action = match self {
            Self::Deadlock | Self::Conflict => FaultAction::Error(ER_LOCK_DEADLOCK),
            Self::LostRead | Self::LostWrite | Self::LostCommit | Self::LostReply => FaultAction::Disconnect,
            Self::Failover => FaultAction::Failover,
            Self::WriterLoss | Self::ReplicaRemoved => FaultAction::Crash,
            Self::Hang => FaultAction::Hang,
            Self::Restart => FaultAction::ZeroDowntimeRestart,
            Self::IdleDisconnect | Self::ReplicaLag | Self::ReplicaAdded | Self::BlueGreen | Self::Race => {
                return None;
            }
        };
        let (timing, event) = match &place.point {
            Position::Before(statement) if statement.verb.is_write() => {
                (FaultTiming::Before, FaultEvent::Write)
            }
            Position::Before(_) => (FaultTiming::Before, FaultEvent::Read),
            Position::BeforeCommit => (FaultTiming::Before, FaultEvent::Commit),
            Position::AfterCommit => (FaultTiming::After, FaultEvent::Commit),
        };
        Some(FaultRule::new(action, timing, event))
    }
}

/// What would show that a kind of transaction has gone wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// The compared rows or a `--check`.
    Data,
    /// The program's exit code.
    Assertions,
    Nothing,
}

/// How the report names a scenario.
#[derive(Clone)]
pub(crate) struct Label {
    pub(crate) id: String,
    pub(crate) fault: Fault,
    pub(crate) title: String,
    /// The writes of the transaction at which the fault is aimed.
    pub(crate) writes: Writes,
    pub(crate) statement: Option<String>,
    pub(crate) source: Option<String>,
    /// The statement that reproduces the fault.
    pub(crate) rule: Option<String>,
    pub(crate) request: Option<String>,
}

impl Label {
    /// The ID depends only on the statements, so it survives changes to other parts of the program.
    pub(crate) fn new(
        fault: Fault,
        mode: ClusterMode,
        identity: &str,
        writes: &Writes,
        detail: &str,
    ) -> Self {
        let hash = digest(&[mode.argument().as_bytes(), identity.as_bytes()]);
        Self {
            id: format!("{}-{hash:.8}", fault.name()),
            fault,
            title: format!("{}{detail}", fault.title()),
            writes: writes.clone(),
            statement: None,
            source: None,
            rule: None,
            request: None,
        }
    }

    /// A rule would count the statements of other requests too, so only `--only` reproduces such a scenario.
    pub(crate) fn for_request(self, name: &str) -> Self {
        Self { request: Some(name.to_owned()), rule: None, ..self }
    }

    pub(crate) fn at(self, trace: &Trace, index: usize) -> Self {
        let statement = trace.steps[index].statement().map_or("COMMIT", |statement| &statement.text);
        Self { statement: Some(statement.to_owned()), source: source_of(trace, index), ..self }
    }
}

pub(crate) struct Scenario {
    pub(crate) label: Label,
    /// The position in the first control run at which the fault is aimed.
    pub(crate) step: usize,
    pub(crate) injection: Option<Injection<'static>>,
    pub(crate) evidence: Evidence,
    pub(crate) skip_reason: Option<&'static str>,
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

pub(crate) fn name_statement(statement: &TracedStatement) -> String {
    describe(std::slice::from_ref(statement))
}

struct Planner<'a> {
    runner: &'a Runner<'a>,
    control: &'a Run,
    scope: &'a str,
    owners: BTreeMap<usize, usize>,
    scenarios: Vec<Scenario>,
}

/// One kind of transaction.
#[derive(Clone, Copy)]
struct Target<'a> {
    commits: &'a [Commit<'a>],
    evidence: Evidence,
    skip_reason: Option<&'static str>,
}

/// `evidence` has an entry for each of the [`kinds`] that is tested. `scope` makes the IDs of different requests differ.
pub(crate) fn plan(runner: &Runner<'_>, control: &Run, evidence: &[Evidence], scope: &str) -> Vec<Scenario> {
    let (trace, kinds) = (&control.trace, kinds(&control.trace, runner.options.max_transactions));
    let mut planner = Planner { runner, control, scope, owners: owners(trace), scenarios: Vec::new() };
    // A request's last reads belong to it on any connection.
    if let Some(last) = trace.commits().last().filter(|_| runner.server.is_some()) {
        (last.index..trace.steps.len())
            .for_each(|index| _ = planner.owners.entry(index).or_insert(last.index));
    }
    let main_rank = evidence.iter().position(|evidence| *evidence != Evidence::Nothing).unwrap_or(0);
    let read_on_replica = trace.replica_reads().next().map(|(_, commit)| kind_of(commit.writes));
    let lag_rank = kinds.iter().position(|commits| Some(kind_of(commits[0].writes)) == read_on_replica);
    for (rank, commits) in kinds.iter().enumerate() {
        let target = Target {
            commits,
            evidence: evidence.get(rank).copied().unwrap_or(Evidence::Data),
            skip_reason: None,
        };
        let is_tested = rank < runner.options.max_transactions;
        planner.add_transaction(Target {
            skip_reason: (!is_tested).then_some("Raise --max-transactions to test it."),
            ..target
        });
        for &fault in Fault::value_variants().iter().filter(|fault| {
            !fault.is_per_transaction() && !matches!(fault, Fault::Race | Fault::IdleDisconnect)
        }) {
            if rank == lag_rank.filter(|_| fault == Fault::ReplicaLag).unwrap_or(main_rank) {
                planner.add_cluster_fault(fault, target, lag_rank.is_some());
            }
        }
    }
    planner.scenarios
}

impl Planner<'_> {
    /// Returns the positions of a transaction's last write and of the start of its commit.
    fn ending(&self, commit: &Commit<'_>) -> [usize; 2] {
        let (trace, own) = (&self.control.trace, self.control.trace.since_commit(commit.index));
        let last = |matches: fn(&ProgramPoint) -> bool| {
            own.iter()
                .copied()
                .rfind(|index| trace.steps[*index].place.as_ref().is_some_and(matches))
                .unwrap_or(commit.index)
        };
        [
            last(|place| place.statement().is_some_and(|it| it.verb.is_write())),
            last(|place| place.point == Position::BeforeCommit),
        ]
    }

    fn add_transaction(&mut self, target: Target<'_>) {
        let (control, first) = (self.control, &target.commits[0]);
        let (own, [last_write, commit]) =
            (BTreeSet::from_iter(target.commits.iter().map(|it| it.index)), self.ending(first));
        let owned = Vec::from_iter(
            self.owners.iter().filter(|(_, owner)| own.contains(owner)).map(|(index, _)| *index),
        );
        let (mut places, mut counts) = (BTreeSet::from([&control.trace.steps[last_write].place]), [0, 0]);
        for index in owned.into_iter().filter(|_| target.skip_reason.is_none()) {
            let step = &control.trace.steps[index];
            let Some(statement) = step.statement().filter(|_| places.insert(&step.place)) else { continue };
            let (noun, count) =
                if statement.verb.is_write() { ("write", &mut counts[0]) } else { ("read", &mut counts[1]) };
            *count += 1;
            let detail = format!(" {noun} {count} ({})", name_statement(statement));
            let faults: &[Fault] = match statement.verb {
                Verb::Select => &[Fault::LostRead],
                Verb::LockingSelect => &[Fault::Deadlock, Fault::LostRead],
                _ => &[Fault::Deadlock, Fault::LostWrite],
            };
            faults.iter().for_each(|fault| self.add(*fault, target, index, &detail, ""));
        }
        self.add(Fault::Deadlock, target, last_write, " the last write", "");
        self.add(Fault::Conflict, target, commit, "", "");
        self.add(Fault::LostWrite, target, last_write, " the last write", "");
        self.add(Fault::LostCommit, target, commit, "", "");
        self.add(Fault::LostReply, target, first.index, "", "");
        // A retry may repeat earlier transactions, and the last one has no successor that repairs it.
        let later = [
            (target.commits.get(1), ", in the second transaction"),
            (target.commits.iter().skip(2).last(), ", in the last transaction"),
        ];
        for (commit, which) in later {
            if let Some(commit) = commit.filter(|_| target.skip_reason.is_none() && self.runner.has_command())
            {
                self.add(Fault::Deadlock, target, self.ending(commit)[0], " the last write", which);
                self.add(Fault::LostReply, target, commit.index, "", which);
            }
        }
    }

    fn add_cluster_fault(&mut self, fault: Fault, target: Target<'_>, reads_own_write: bool) {
        let (first, [last_write, commit]) = (target.commits[0].index, self.ending(&target.commits[0]));
        let replica_read = self.control.trace.steps.iter().position(|step| step.is_on_replica());
        let (index, skip_reason) = match fault {
            Fault::ReplicaLag => {
                (first, (!reads_own_write).then_some("The command reads none of its changes from a replica."))
            }
            Fault::ReplicaRemoved | Fault::ReplicaAdded => {
                // These two are of no interest to a program without a replica.
                let Some(read) =
                    replica_read.or(self.runner.options.scenarios.contains(&fault).then_some(first))
                else {
                    return;
                };
                let reason = match (replica_read, self.runner.platform.can_take_down()) {
                    (None, _) => Some("The command reads nothing from a replica."),
                    (_, false) => Some("With --url, the test cannot remove a replica."),
                    _ => None,
                };
                (if fault == Fault::ReplicaRemoved { read } else { first }, reason)
            }
            Fault::Restart => (last_write, None),
            Fault::BlueGreen => {
                let reason = "A switchover is not supported on a running cluster. Use `playground test` without --url.";
                let reason =
                    if self.runner.server.is_some() { "A server's test has no switchover." } else { reason };
                (last_write, (!self.runner.is_temporary()).then_some(reason))
            }
            Fault::Failover | Fault::WriterLoss if self.control.instances.len() < 2 => {
                (commit, Some("The cluster has only one instance."))
            }
            _ => (commit, None),
        };
        self.add(fault, Target { skip_reason, ..target }, index, "", "");
    }

    fn add(&mut self, fault: Fault, target: Target<'_>, index: usize, detail: &str, which: &str) {
        let (options, mode, trace) = (self.runner.options, self.runner.platform.mode(), &self.control.trace);
        let Some(place) = trace.steps[index].place.clone() else { return };
        if !options.selects(fault) || !fault.occurs_in(mode) && options.scenarios.is_empty() {
            return;
        }
        let skip_reason = (!fault.occurs_in(mode))
            .then_some("This fault does not occur in this mode.")
            .or(target.skip_reason);
        let writes = target.commits[0].writes;
        let kind =
            ProgramPoint { writes: kind_of(writes).into_iter().collect(), point: Position::BeforeCommit }
                .identity();
        let identity = if fault.is_per_transaction() {
            format!("{}{kind}\n{}\n{which}", self.scope, place.identity())
        } else {
            String::new()
        };
        let mut label = Label::new(fault, mode, &identity, writes, &format!("{detail}{which}"));
        let rule = fault.rule(&place).filter(|_| skip_reason.is_none());
        if fault == Fault::ReplicaLag {
            label.rule = skip_reason.is_none().then(|| REPLICA_LAG_RULE.to_owned());
        } else {
            label = label.at(trace, index);
            label.rule =
                rule.clone().map(|rule| format!("ALTER SYSTEM SIMULATE {}", aim(rule, self.control, index)));
        }
        let action = match fault {
            Fault::Hang => Some(Action::Hang),
            Fault::WriterLoss | Fault::ReplicaRemoved => Some(Action::TakeDown),
            Fault::ReplicaAdded => Some(Action::AddReplicas),
            Fault::BlueGreen => Some(Action::SwitchOver),
            _ => rule.map(Action::Simulate),
        };
        let ordinal = if self.runner.has_command() { trace.ordinal(index) } else { 0 };
        let injection = action.map(|action| Injection { place, ordinal, action });
        self.scenarios.push(Scenario {
            label,
            step: index,
            injection,
            evidence: target.evidence,
            skip_reason,
        });
    }
}
