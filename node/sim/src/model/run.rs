//! Runs a case of the catalogue and says what came of it.

use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant};

use stateright::{Checker, Expectation, HasDiscoveries, Model};

use super::barrier::Barrier;
use super::properties::{RECOVERY, TIME_LEFT, trouble};
use super::purge::Purging;
use super::reads::Reads;
use super::rules::Rules;
use super::setup::Setup;
use super::streams::Streams;
use super::voting::Voting;

/// What is modelled.
#[derive(Clone, Debug)]
pub(crate) enum Subject {
    /// Votes, ballots, fences.
    Voting(Setup),
    Streams,
    /// Reads of the present without a question.
    Reads,
    /// The barrier of a schema change.
    Barrier,
    Purging,
}

impl From<Setup> for Subject {
    fn from(setup: Setup) -> Subject {
        Subject::Voting(setup)
    }
}

/// How far a run goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    /// Every reachable state.
    Exhaustive,
    /// Every state reachable with so many steps.
    Depth(usize),
    /// Breadth first, as far as one comes in so many seconds.
    Seconds(u64),
}

/// What a run must show.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Expect {
    /// Every property holds, and these witnesses are reachable.
    Holds(&'static [&'static str]),
    /// One of these properties is violated, as first of all.
    Breaks(&'static [&'static str]),
}

/// When a case is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// With every `cargo test`: seconds altogether.
    Quick,
    /// With `make model`: minutes altogether.
    Standard,
    /// With `make model FULL=1`.
    Full,
}

/// A configuration and what is expected of it.
#[derive(Clone, Debug)]
pub struct Case {
    pub name: &'static str,
    pub tier: Tier,
    pub(crate) subject: Subject,
    pub(crate) rules: Rules,
    pub(crate) bound: Bound,
    pub(crate) expect: Expect,
}

/// What came of a run.
#[derive(Clone, Debug)]
pub struct Report {
    pub name: &'static str,
    pub line: String,
    pub witnessed: BTreeSet<&'static str>,
    /// The way to each violation.
    pub trace: String,
    /// Why this is not what was expected.
    pub complaint: Option<String>,
}

/// Runs the case, at most for as long as `patience`: one that has not come to its end then has failed.
/// Panics if the model is not built for the setup's size.
pub fn run(case: &Case, patience: Duration) -> Report {
    let limit = match case.bound {
        Bound::Seconds(seconds) => patience.min(Duration::from_secs(seconds)),
        Bound::Exhaustive | Bound::Depth(_) => patience,
    };
    let (rules, deadline) = (case.rules, Instant::now() + limit);
    match &case.subject {
        Subject::Streams => check(case, Streams { rules, deadline }, |_, _| None),
        Subject::Reads => check(case, Reads { rules, deadline }, |_, _| None),
        Subject::Barrier => check(case, Barrier { rules, deadline }, |_, _| None),
        Subject::Purging => check(case, Purging { rules, deadline }, |_, _| None),
        Subject::Voting(setup) => match (setup.sizes.nodes, setup.txns.len()) {
            (3, 2) => vote::<3, 2>(case, setup, deadline),
            (3, 3) => vote::<3, 3>(case, setup, deadline),
            (3, 4) => vote::<3, 4>(case, setup, deadline),
            (4, 2) => vote::<4, 2>(case, setup, deadline),
            (5, 2) => vote::<5, 2>(case, setup, deadline),
            (6, 2) => vote::<6, 2>(case, setup, deadline),
            (6, 3) => vote::<6, 3>(case, setup, deadline),
            (nodes, txns) => panic!("add {nodes} nodes with {txns} transactions here"),
        },
    }
}

fn vote<const N: usize, const T: usize>(case: &Case, setup: &Setup, deadline: Instant) -> Report {
    let model = Voting::<N, T>::new(setup.clone(), case.rules, deadline);
    check(case, model, |model, state| trouble(model, state).map(|(_, what)| what))
}

/// `explain` says what P4 found in the last state.
fn check<M>(case: &Case, model: M, explain: impl Fn(&M, &M::State) -> Option<&'static str>) -> Report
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
    // One thread, so that the number of states until a violation is the same in every run.
    let builder = model.checker().threads(1).finish_when(HasDiscoveries::AnyFailures);
    let builder = match case.bound {
        Bound::Exhaustive | Bound::Seconds(_) => builder,
        Bound::Depth(depth) => builder.target_max_depth(depth),
    };
    let checker = builder.spawn_bfs().join();
    let seconds = begin.elapsed().as_secs_f64();
    let mut trace = String::new();
    let mut why = None;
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
                    why = why.or(explain(checker.model(), &state).filter(|_| name == RECOVERY));
                    trace.push_str(&format!("  then {state:?}\n"));
                }
            }
        }
    }
    let cut_short = time_over && violated.is_empty() && !matches!(case.bound, Bound::Seconds(_));
    let complaint = complaint(case.expect, &violated, &witnessed)
        .or_else(|| cut_short.then(|| format!("has not ended after {seconds:.0} s")));
    let (states, depth) = (checker.unique_state_count(), checker.max_depth());
    let bound = match case.bound {
        _ if !violated.is_empty() => format!("depth {depth}"),
        _ if cut_short => format!("cut at depth {depth}"),
        Bound::Exhaustive => "exhaustive".to_owned(),
        Bound::Depth(depth) => format!("depth {depth}"),
        Bound::Seconds(seconds) => format!("{seconds} s, depth {depth}"),
    };
    let result = match violated.is_empty() {
        true => "holds".to_owned(),
        false => format!("breaks {}", Vec::from_iter(violated.iter().copied()).join(", ")),
    };
    let why = why.map_or(String::new(), |why| format!(" ({why})"));
    let failed = complaint.as_ref().map_or(String::new(), |complaint| format!("  FAILED: {complaint}"));
    let name = case.name;
    let line = format!("{name:<58} {bound:<16} {states:>10} states {seconds:>6.1} s  {result}{why}{failed}");
    Report { name, line, witnessed, trace, complaint }
}

fn complaint(
    expect: Expect,
    violated: &BTreeSet<&'static str>,
    witnessed: &BTreeSet<&'static str>,
) -> Option<String> {
    match expect {
        Expect::Breaks(properties) => {
            let found = properties.iter().any(|property| violated.contains(property));
            (!found).then(|| format!("the mistake was not found as {}", properties.join(" or ")))
        }
        Expect::Holds(_) if !violated.is_empty() => Some("a rule is violated".to_owned()),
        Expect::Holds(witnesses) => {
            let missing: Vec<&str> =
                witnesses.iter().copied().filter(|witness| !witnessed.contains(witness)).collect();
            (!missing.is_empty()).then(|| format!("not reached: {}", missing.join(", ")))
        }
    }
}
