//! Chooses where a session is held, so that another thread or operation runs in between.

use std::collections::{BTreeMap, BTreeSet};

use crds::cluster::ClusterMode;
use node_fault_rules::trace::Verb;

use super::Contract;
use super::faults::Fault;
use super::label::{Holder, Label, Site};
use super::scenarios::owners;
use crate::observation::accesses::Footprint;
use crate::observation::controls::Controls;
use crate::observation::run::Run;
use crate::observation::schedule::Preemption;
use crate::observation::trace::{Position, ProgramPoint, Step, Trace, Writes};

#[derive(Clone)]
pub(crate) enum Hold {
    /// The operation's other threads run.
    Thread(Preemption),
    /// The second operation of `order` runs while the first is at this step of their serial run.
    Operation { order: [usize; 2], step: usize },
}

/// Labels the races at the steps of one control run.
struct RaceLabeler<'a> {
    mode: ClusterMode,
    trace: &'a Trace,
    owners: BTreeMap<usize, usize>,
}

impl<'a> RaceLabeler<'a> {
    fn new(mode: ClusterMode, trace: &'a Trace) -> Self {
        Self { mode, trace, owners: owners(trace) }
    }

    fn label(&self, index: usize, scope: &str, holder: Holder) -> Label {
        let step = &self.trace.steps[index];
        let commit = self.owners.get(&index).and_then(|owner| self.trace.steps[*owner].place.as_ref());
        let writes = commit.map_or_else(Writes::default, |it| it.writes.clone());
        let place = step.place.as_ref().map(ProgramPoint::identity).unwrap_or_default();
        let site = Site::Hold(step.statement().cloned(), holder);
        let label = Label::new(Fault::Race, self.mode, &format!("{scope}{place}"), site);
        Label { writes, ..label.at(self.trace, index) }
    }
}

/// Returns the races among a program's own threads.
pub(crate) fn among_threads(mode: ClusterMode, controls: &Controls) -> Vec<(Label, Hold)> {
    let mut places = BTreeSet::new();
    let mut races = Vec::new();
    for run in &controls.runs {
        let labeler = RaceLabeler::new(mode, &run.trace);
        for preemption in run.schedule.race_places.iter().filter(|it| places.insert(&it.place)) {
            let is_there = |step: &Step| step.place.as_ref() == Some(&preemption.place);
            if let Some(index) = run.trace.steps.iter().position(is_there) {
                races.push((labeler.label(index, "", Holder::Thread), Hold::Thread(preemption.clone())));
            }
        }
    }
    races
}

fn order_of(run: &Run) -> [usize; 2] {
    [run.operations[0], run.operations[1]]
}

/// Returns the statements and commits of a serial run's first operation, with their positions.
fn first_places(run: &Run) -> Vec<(usize, &ProgramPoint)> {
    let steps = run.trace.steps.iter().enumerate().take(run.steps_of_first_operation);
    steps.filter_map(|(index, step)| Some((index, step.place.as_ref()?))).collect()
}

/// Returns a race before each statement of two commands, given their two serial orders. `name` is the second command.
/// If both have the same statements, only the first one is held.
pub(crate) fn at_each_statement(mode: ClusterMode, serial: [&Run; 2], name: &str) -> Vec<(Label, Hold)> {
    let mut written = BTreeSet::new();
    for run in serial {
        let statements = run.trace.steps.iter().filter_map(Step::statement);
        written.extend(statements.filter(|it| it.verb != Verb::Select).flat_map(|it| it.tables.clone()));
        // Triggers and cascades change tables that no statement names.
        written.extend(run.changes.changed_tables());
    }
    let places = serial.map(first_places);
    let are_alike = places[0].iter().map(|(_, place)| place).eq(places[1].iter().map(|(_, place)| place));
    let holders = [Holder::Command, Holder::Rival];
    let mut races = Vec::new();
    for (side, holder) in holders.into_iter().enumerate().take(if are_alike { 1 } else { 2 }) {
        let (run, steps) = (serial[side], &places[side]);
        let labeler = RaceLabeler::new(mode, &run.trace);
        let last_commit = steps.iter().rfind(|(_, place)| place.point == Position::AfterCommit);
        let end = last_commit.map_or(usize::MAX, |(index, _)| *index);
        let mut seen = BTreeSet::new();
        for (&(_, previous), &(step, place)) in steps.iter().zip(steps.iter().skip(1)) {
            // After a statement on tables that never change, a hold has the same effect as before it.
            let matters =
                previous.statement().is_none_or(|it| it.tables.iter().any(|table| written.contains(table)));
            if matters && step < end && place.point != Position::AfterCommit && seen.insert(place) {
                let label = labeler.label(step, &format!("{name}\n{side}\n"), holder);
                races.push((label, Hold::Operation { order: order_of(run), step }));
            }
        }
    }
    races
}

/// Returns whether the first operation of a serial run has committed any of the run's changes.
pub(crate) fn can_go_first(run: &Run) -> bool {
    let changed = run.changes.changed_tables();
    let mut commits = run.trace.commits().take_while(|commit| commit.index < run.steps_of_first_operation);
    !run.exits[0].is_transient() && commits.any(|commit| commit.changed.iter().any(|it| changed.contains(it)))
}

/// Returns the holds between the accesses in which two operations overlap, starting with the most promising.
pub(crate) fn between_conflicts<'a>(contract: Contract<'_>, serial: [&'a Run; 2]) -> Vec<Hold> {
    let footprint = |run: &'a Run, is_first: bool| {
        let is_own = |index: usize, step: &Step| {
            (index < run.steps_of_first_operation) == is_first
                && index < run.steps_before_settling
                && !contract.is_poll(step)
        };
        Footprint::new(&run.trace, is_own, &run.changes.changed_tables())
    };
    let sides = if serial[0].operations == serial[1].operations { 1 } else { 2 };
    let mut ranked = Vec::new();
    for side in 0..sides {
        let rival = [&footprint(serial[1 - side], true), &footprint(serial[side], false)];
        let steps = footprint(serial[side], true).pauses(&serial[side].trace, &rival);
        ranked.extend(steps.into_iter().enumerate().map(|(rank, step)| (rank, side, step)));
    }
    ranked.sort_unstable();
    ranked
        .into_iter()
        .map(|(_, side, step)| Hold::Operation { order: order_of(serial[side]), step })
        .collect()
}
