//! Explains a race between two operations with the statements in which they access the same keys. A is the held
//! operation and B its rival, on any of their connections.

use std::collections::{BTreeMap, BTreeSet};

use node_fault_rules::trace::{TraceEvent, Verb};
use node_sql_types::schema::TableName;
use serde::Serialize;

use super::rows::describe_cells;
use super::steps::{describe_step, interleaving};
use crate::observation::accesses::Footprint;
use crate::observation::changes::Change;
use crate::observation::run::Run;
use crate::observation::source::source_of;
use crate::observation::trace::Trace;
use crate::plan::label::{Label, Requests, Rival};

/// How many reads and how many writes of each turn are shown, and how many errors.
const SHOWN_MAX: usize = 2;

/// One statement of a race.
#[derive(Serialize)]
struct Turn {
    /// `A` or `B`.
    side: char,
    /// Set if the race has several writers.
    instance: Option<String>,
    text: String,
}

/// A race between two operations, for a table. It is empty for any other.
#[derive(Default, Serialize)]
pub(super) struct RaceColumns {
    /// The routes of A and B, if they differ.
    routes: Option<[String; 2]>,
    turns: Vec<Turn>,
}

#[derive(Default)]
pub(super) struct RaceExplanation {
    pub(super) lines: Vec<String>,
    pub(super) columns: RaceColumns,
    /// The unprotected statement, and where the application issues it.
    pub(super) cause: Option<String>,
    pub(super) source: Option<String>,
}

/// `tables` are those that differ from the nearest serial order.
pub(super) fn explain_race(label: &Label, run: &Run, tables: &BTreeSet<String>) -> RaceExplanation {
    let (trace, turns) = (&run.trace, turns(run));
    let steps = if turns.is_empty() { BTreeSet::new() } else { deciding_steps(run, &turns, tables) };
    let instances = BTreeSet::from_iter(steps.iter().map(|index| trace.steps[*index].session.instance));
    let to_turn = |index: &usize| {
        let step = &trace.steps[*index];
        let instance = (instances.len() > 1).then(|| run.instances[step.session.instance].clone());
        Some(Turn { side: ['A', 'B'][turns[*index] % 2], instance, text: describe_step(step)? })
    };
    let line = |Turn { side, instance, text }: &Turn| match instance {
        Some(instance) => format!("{side} on {instance}: {text}"),
        None => format!("{side}: {text}"),
    };
    let shown = Vec::from_iter(steps.iter().filter_map(to_turn));
    let routes = match &label.requests {
        Some(Requests::Route { name, rival: Some(Rival::Route(other)), .. }) if name != other => {
            Some(if run.operations[0] == 0 { [name, other] } else { [other, name] }.map(String::clone))
        }
        _ => None,
    };
    let mut lines =
        Vec::from_iter(routes.as_ref().map(|[held, rival]| format!("A is {held}, and B is {rival}.")));
    lines.extend(if steps.is_empty() { interleaving(run) } else { shown.iter().map(line).collect() });
    RaceExplanation {
        lines,
        columns: RaceColumns { routes, turns: shown },
        cause: steps.first().and_then(|index| Some(trace.steps[*index].statement()?.text.clone())),
        source: steps.iter().find_map(|index| source_of(trace, *index)),
    }
}

/// Returns the changed rows of the tables in which both operations have written the same keys.
pub(super) fn rows_written_by_both(run: &Run) -> Vec<String> {
    let (trace, turns, changed) = (&run.trace, turns(run), run.changes.changed_tables());
    let [own, other] = [0, 1].map(|side| {
        Footprint::new(trace, |index, _| turns.get(index).is_some_and(|it| it % 2 == side), &changed)
    });
    let describe = |name: &TableName| {
        let table = &run.changes.0[name];
        let changes = [Change::Updated, Change::Deleted, Change::Inserted].into_iter();
        let mut rows =
            changes.filter_map(|change| Some(table.changed_row(name, change, table.rows(change).first()?)));
        Some(format!("{} ({})", name.table, describe_cells(&rows.next()?.into_key())))
    };
    own.written_with(&other).into_iter().filter_map(describe).collect()
}

/// Returns each step's turn: A, B, A again, or B after it was blocked. A race among threads has no turns.
fn turns(run: &Run) -> Vec<usize> {
    let (steps, started) = (&run.trace.steps, run.steps_of_first_operation);
    let Some(resumed) = run.trace.fault.filter(|resumed| started <= *resumed) else { return Vec::new() };
    let last_events =
        BTreeMap::from_iter(steps[started..resumed].iter().map(|step| (step.session, &step.event)));
    let turn = |index: usize| match last_events.get(&steps[index].session) {
        _ if index < resumed => usize::from(index >= started),
        Some(TraceEvent::Statement { .. } | TraceEvent::Commit) => 3,
        _ => 2,
    };
    (0..steps.len()).map(turn).collect()
}

fn deciding_steps(run: &Run, turns: &[usize], differing: &BTreeSet<String>) -> BTreeSet<usize> {
    let (trace, changed) = (&run.trace, run.changes.changed_tables());
    // A table in which one operation has undone the other's write differs, but has not changed.
    let mut all = trace.written_tables();
    all.retain(|name| changed.is_empty() || differing.contains(&name.table));
    all.extend(changed);
    let is_read = |index: &usize| trace.steps[*index].statement().is_some_and(|it| !it.verb.is_write());
    // The tables that differ suffice if a decision rested on one of them.
    let mut shown = conflicts(
        trace,
        turns,
        &all.iter().filter(|name| differing.contains(&name.table)).cloned().collect(),
    );
    if !shown.iter().any(is_read) {
        shown = conflicts(trace, turns, &all);
    }
    for write in Vec::from_iter(shown.iter().copied().filter(|index| !is_read(index))) {
        let mut later = (write..trace.steps.len())
            .filter(|index| trace.steps[*index].session == trace.steps[write].session);
        shown.extend(
            later.find(|it| {
                matches!(trace.steps[*it].event, TraceEvent::Committed(_) | TraceEvent::RolledBack)
            }),
        );
    }
    let is_error =
        |index: &usize| matches!(trace.steps[*index].event, TraceEvent::Finished { error: Some(_), .. });
    let errors = (run.steps_of_first_operation..trace.steps.len()).filter(is_error);
    shown.extend(errors.take(if shown.is_empty() { 0 } else { SHOWN_MAX }));
    shown
}

/// Returns the writes to `tables` that conflict with the other operation, and the reads that it later makes stale.
fn conflicts(trace: &Trace, turns: &[usize], tables: &BTreeSet<TableName>) -> BTreeSet<usize> {
    let footprints = [0, 1, 2, 3].map(|turn| Footprint::new(trace, |index, _| turns[index] == turn, tables));
    let mut shown = BTreeSet::new();
    for (turn, own) in footprints.iter().enumerate() {
        for (is_write, first_other) in [(false, turn + 1), (true, 1 - turn % 2)] {
            let (others, mut seen) =
                (Vec::from_iter(footprints[first_other..].iter().step_by(2)), BTreeSet::new());
            let statements =
                own.conflicts(&others).into_keys().filter_map(|it| Some((it, trace.steps[it].statement()?)));
            let mut statements = Vec::from_iter(
                statements.filter(|(_, it)| it.verb.is_write() == is_write && seen.insert(*it)),
            );
            statements.sort_by_key(|(_, statement)| statement.verb == Verb::Insert);
            shown.extend(statements.into_iter().take(SHOWN_MAX).map(|(index, _)| index));
        }
    }
    shown
}
