//! Derives the fault rule with which a user can reproduce a scenario.

use std::collections::BTreeSet;
use std::slice;

use node_fault_rules::trace::{TraceEvent, TracedStatement};
use node_sql_types::faults::{FaultEvent, FaultRule};
use node_sql_types::schema::TableName;

use crate::observation::run::Run;
use crate::observation::trace::Step;

/// What a rule sees of a statement or a commit.
type Candidate<'a> = (&'a [TableName], &'a [TracedStatement]);

fn candidate(step: &Step, event: FaultEvent) -> Option<Candidate<'_>> {
    match (&step.event, event) {
        (TraceEvent::Committed(changed), FaultEvent::Commit) => Some((changed, &step.place.as_ref()?.writes)),
        (_, FaultEvent::Commit) => None,
        _ => {
            let statement =
                step.statement().filter(|it| it.verb.is_write() == (event == FaultEvent::Write))?;
            Some((&statement.tables, slice::from_ref(statement)))
        }
    }
}

/// Adds the shortest clauses that tell a step from the most other ones, and skips the remaining ones.
pub(crate) fn aim(rule: FaultRule, control: &Run, target: usize) -> FaultRule {
    let steps = &control.trace.steps;
    let candidates =
        steps.iter().enumerate().filter_map(|(index, step)| Some((index, candidate(step, rule.event)?)));
    let own = candidates
        .clone()
        .find(|(index, _)| *index >= target && steps[*index].session == steps[target].session);
    let Some((position, (tables, statements))) = own else { return rule };
    let matches = |table: Option<&TableName>, prefix: &str, (tables, statements): &Candidate<'_>| {
        let has_prefix = |statement: &TracedStatement| {
            statement.text.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
        };
        table.is_none_or(|table| tables.contains(table))
            && (prefix.is_empty() || statements.iter().any(has_prefix))
    };
    let distinct: BTreeSet<Candidate<'_>> = candidates.clone().map(|(_, candidate)| candidate).collect();
    let count = |table, prefix: &str| distinct.iter().filter(|other| matches(table, prefix, other)).count();
    let table = tables.iter().rev().min_by_key(|table| count(Some(table), ""));
    let prefixes = statements.iter().flat_map(|TracedStatement { text, .. }| {
        text.match_indices(' ').map(|(end, _)| &text[..end]).chain([text.as_str()])
    });
    let prefix =
        prefixes.chain([""]).min_by_key(|prefix| (count(table, prefix), prefix.len())).unwrap_or_default();
    FaultRule {
        table: table.cloned(),
        if_exists: table.is_some_and(|table| !control.before.tables.contains_key(table)),
        pattern: (!prefix.is_empty()).then(|| prefix.replace('\\', "\\\\").replace('%', "\\%") + "%"),
        skip: candidates.filter(|(index, other)| *index < position && matches(table, prefix, other)).count()
            as u64,
        ..rule
    }
}
