//! Runs one model checking case and reports the result.

use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant};

use stateright::{Checker, Expectation, HasDiscoveries, Model};

use super::cluster_locks::{ClusterLockModel, LockRival};
use super::dead_ranges::DeadRangeModel;
use super::injected_bugs::ProtocolRules;
use super::properties::{RECOVERY, TIME_LEFT, find_recovery_failure};
use super::purge::TombstonePurgeModel;
use super::read_lease::ReadLeaseModel;
use super::schema_barrier::SchemaBarrierModel;
use super::setup::VotingModelSetup;
use super::txn_ordering::TxnOrderingModel;
use super::voting::VotingModel;

/// The model that a case checks.
#[derive(Clone, Debug)]
pub(crate) enum ModelKind {
    /// The model of voting, Paxos ballots and the fencing of old writers.
    Voting(VotingModelSetup),
    Streams,
    /// Linearizable reads under a lease.
    Reads,
    /// The model of a schema change that waits for in-flight commits.
    Barrier,
    /// The model of a session that acquires a cluster lock while another instance is unreachable.
    ClusterLock(LockRival),
    Purging,
    DeadRange,
}

impl From<VotingModelSetup> for ModelKind {
    fn from(setup: VotingModelSetup) -> ModelKind {
        ModelKind::Voting(setup)
    }
}

/// How much of the state space is explored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateSpaceBound {
    /// Every reachable state.
    Exhaustive,
    /// Every state reachable within this many steps.
    Depth(usize),
    /// Breadth-first search for this many seconds.
    Seconds(u64),
}

/// The result that a case must produce.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExpectedResult {
    /// Every safety property holds, and the states with these names (witnesses) are reachable.
    Holds(&'static [&'static str]),
    /// The first property that the checker finds violated is one of these.
    Breaks(&'static [&'static str]),
}

/// Selects the test targets that run a case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ModelTestTier {
    /// Run by every `cargo test`. Takes seconds in total.
    Quick,
    /// Run by `make model`. Takes minutes in total.
    Standard,
    /// Run by `make model FULL=1`.
    Full,
}

/// A model configuration and its expected result.
#[derive(Clone, Debug)]
pub struct ModelCheckCase {
    pub name: &'static str,
    pub tier: ModelTestTier,
    pub(crate) subject: ModelKind,
    pub(crate) rules: ProtocolRules,
    pub(crate) bound: StateSpaceBound,
    pub(crate) expect: ExpectedResult,
}

/// The result of checking one case.
#[derive(Clone, Debug)]
pub struct ModelCheckReport {
    pub name: &'static str,
    pub line: String,
    pub witnessed: BTreeSet<&'static str>,
    /// The steps that lead to each violation.
    pub trace: String,
    /// Why the case failed, or `None` if the result was as expected.
    pub describe_failure: Option<String>,
}

/// Runs the model checking case, which fails if it does not finish within `timeout`. Panics if the model is
/// not compiled for the case's numbers of nodes and transactions.
pub fn run(case: &ModelCheckCase, timeout: Duration) -> ModelCheckReport {
    let limit = match case.bound {
        StateSpaceBound::Seconds(seconds) => timeout.min(Duration::from_secs(seconds)),
        StateSpaceBound::Exhaustive | StateSpaceBound::Depth(_) => timeout,
    };
    let (rules, deadline) = (case.rules, Instant::now() + limit);
    match &case.subject {
        ModelKind::Streams => check(case, TxnOrderingModel { rules, deadline }, |_, _| None),
        ModelKind::Reads => check(case, ReadLeaseModel { rules, deadline }, |_, _| None),
        ModelKind::Barrier => check(case, SchemaBarrierModel { rules, deadline }, |_, _| None),
        ModelKind::ClusterLock(rival) => {
            check(case, ClusterLockModel { rival: *rival, rules, deadline }, |_, _| None)
        }
        ModelKind::DeadRange => check(case, DeadRangeModel { rules, deadline }, |_, _| None),
        ModelKind::Purging => check(case, TombstonePurgeModel { rules, deadline }, |_, _| None),
        ModelKind::Voting(setup) => match (setup.sizes.nodes, setup.txns.len()) {
            (3, 2) => check_voting_model::<3, 2>(case, setup, deadline),
            (3, 3) => check_voting_model::<3, 3>(case, setup, deadline),
            (3, 4) => check_voting_model::<3, 4>(case, setup, deadline),
            (4, 2) => check_voting_model::<4, 2>(case, setup, deadline),
            (5, 2) => check_voting_model::<5, 2>(case, setup, deadline),
            (6, 2) => check_voting_model::<6, 2>(case, setup, deadline),
            (6, 3) => check_voting_model::<6, 3>(case, setup, deadline),
            (nodes, txns) => panic!(
                "the model is not instantiated for {nodes} nodes and {txns} transactions; add a match arm"
            ),
        },
    }
}

fn check_voting_model<const N: usize, const T: usize>(
    case: &ModelCheckCase,
    setup: &VotingModelSetup,
    deadline: Instant,
) -> ModelCheckReport {
    let model = VotingModel::<N, T>::new(setup.clone(), case.rules, deadline);
    check(case, model, |model, state| find_recovery_failure(model, state).map(|(_, what)| what))
}

/// Runs the model checker. If the recovery property (P4) is violated, `explain` describes why, given the last
/// state of the trace.
fn check<M>(
    case: &ModelCheckCase,
    model: M,
    explain: impl Fn(&M, &M::State) -> Option<&'static str>,
) -> ModelCheckReport
where
    M: Model + Send + Sync + 'static,
    M::State: fmt::Debug + std::hash::Hash + Send + Sync + Clone + PartialEq,
    M::Action: fmt::Debug + Clone + PartialEq,
{
    let always = |expectation: &Expectation| matches!(expectation, Expectation::Always);
    let must_hold: BTreeSet<&'static str> = model
        .properties()
        .iter()
        .filter(|property| always(&property.expectation))
        .map(|property| property.name)
        .collect();
    let begin = Instant::now();
    // Use one thread, so that every run explores the same number of states before it finds a violation.
    let builder = model.checker().threads(1).finish_when(HasDiscoveries::AnyFailures);
    let builder = match case.bound {
        StateSpaceBound::Exhaustive | StateSpaceBound::Seconds(_) => builder,
        StateSpaceBound::Depth(depth) => builder.target_max_depth(depth),
    };
    let checker = builder.spawn_bfs().join();
    let seconds = begin.elapsed().as_secs_f64();
    let mut trace = String::new();
    let mut explanation = None;
    let (mut violated, mut witnessed) = (BTreeSet::new(), BTreeSet::new());
    let mut time_over = false;
    for (name, path) in checker.discoveries() {
        if name == TIME_LEFT {
            time_over = true;
            continue;
        }
        if !must_hold.contains(name) {
            witnessed.insert(name);
            continue;
        }
        violated.insert(name);
        trace.push_str(&format!("{name}:\n"));
        for (state, step) in path.into_vec() {
            match step {
                Some(step) => trace.push_str(&format!("  {step:?}\n")),
                None => {
                    explanation =
                        explanation.or(explain(checker.model(), &state).filter(|_| name == RECOVERY));
                    trace.push_str(&format!("  then {state:?}\n"));
                }
            }
        }
    }
    let timed_out = time_over && violated.is_empty() && !matches!(case.bound, StateSpaceBound::Seconds(_));
    let complaint = describe_failure(case.expect, &violated, &witnessed)
        .or_else(|| timed_out.then(|| format!("timed out after {seconds:.0} s")));
    let (states, depth) = (checker.unique_state_count(), checker.max_depth());
    let bound = match case.bound {
        _ if !violated.is_empty() => format!("depth {depth}"),
        _ if timed_out => format!("stopped at depth {depth}"),
        StateSpaceBound::Exhaustive => "exhaustive".to_owned(),
        StateSpaceBound::Depth(depth) => format!("depth {depth}"),
        StateSpaceBound::Seconds(seconds) => format!("{seconds} s, depth {depth}"),
    };
    let result = match violated.is_empty() {
        true => "holds".to_owned(),
        false => format!("breaks {}", Vec::from_iter(violated.iter().copied()).join(", ")),
    };
    let explanation = explanation.map_or(String::new(), |explanation| format!(" ({explanation})"));
    let failed = complaint.as_ref().map_or(String::new(), |complaint| format!("  FAILED: {complaint}"));
    let name = case.name;
    let line =
        format!("{name:<58} {bound:<16} {states:>10} states {seconds:>6.1} s  {result}{explanation}{failed}");
    ModelCheckReport { name, line, witnessed, trace, describe_failure: complaint }
}

fn describe_failure(
    expect: ExpectedResult,
    violated: &BTreeSet<&'static str>,
    witnessed: &BTreeSet<&'static str>,
) -> Option<String> {
    match expect {
        ExpectedResult::Breaks(properties) => {
            let found = properties.iter().any(|property| violated.contains(property));
            (!found).then(|| format!("the injected bug did not violate {}", properties.join(" or ")))
        }
        ExpectedResult::Holds(_) if !violated.is_empty() => Some("a property is violated".to_owned()),
        ExpectedResult::Holds(witnesses) => {
            let missing: Vec<&str> =
                witnesses.iter().copied().filter(|witness| !witnessed.contains(witness)).collect();
            (!missing.is_empty()).then(|| format!("witnesses not reached: {}", missing.join(", ")))
        }
    }
}
