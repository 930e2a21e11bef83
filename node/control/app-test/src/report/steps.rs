//! Describes parts of a trace for the report.

use node_fault_rules::trace::TraceEvent;

use crate::observation::run::Execution;
use crate::observation::source::location;
use crate::observation::sql_text::skip_select_list;
use crate::observation::trace::{SessionId, Step};

const STATEMENT_SHOWN_MAX: usize = 160;
const AFTER_FAULT_LINES: usize = 6;
const TURN_LINES: usize = 9;
const INTERLEAVING_LINES: usize = 45;

/// Shortens a long statement. An ORM's list of columns goes first, because the tables and the condition follow it.
fn abbreviate(text: &str) -> String {
    let from = skip_select_list(text).filter(|_| text.len() > STATEMENT_SHOWN_MAX);
    let text = from.map_or_else(|| text.to_owned(), |rest| format!("SELECT … {rest}"));
    shorten_text(&text, STATEMENT_SHOWN_MAX)
}

pub(super) fn shorten_text(text: &str, max: usize) -> String {
    let start: String = text.chars().take(max).collect();
    if start.len() < text.len() { start + "…" } else { start }
}

pub(super) fn describe_step(step: &Step) -> Option<String> {
    Some(match &step.event {
        TraceEvent::Statement { statement, comment, .. } => {
            let source = comment.as_deref().map(|it| format!("  -- {}", location(it)));
            abbreviate(&statement.text) + &source.unwrap_or_default()
        }
        TraceEvent::Committed(_) => "COMMIT".to_owned(),
        TraceEvent::RolledBack => "ROLLBACK".to_owned(),
        TraceEvent::Finished { error: Some(code), .. } => format!("error {code}"),
        TraceEvent::Abandoned => "gives up the statement".to_owned(),
        TraceEvent::Commit | TraceEvent::Accessed(_) | TraceEvent::Finished { .. } | TraceEvent::Closed => {
            return None;
        }
    })
}

/// Returns a line for each step, with a letter for its connection, and the instance if there are several.
pub(super) fn describe_steps<'a>(run: &Execution, steps: impl Iterator<Item = &'a Step>) -> Vec<String> {
    let described = Vec::from_iter(steps.filter_map(|step| Some((step.session, describe_step(step)?))));
    let has_instances = described.iter().any(|(session, _)| session.instance != described[0].0.instance);
    let mut sessions: Vec<SessionId> = Vec::new();
    let mut line = |(session, text): &(SessionId, String)| {
        sessions.extend((!sessions.contains(session)).then_some(session));
        let number = sessions.iter().position(|known| known == session).unwrap_or(0);
        let name = ('A'..='Z').nth(number).map_or_else(|| number.to_string(), String::from);
        let instance =
            if has_instances { format!(" on {}", run.instances[session.instance]) } else { String::new() };
        format!("{name}{instance}: {text}")
    };
    described.iter().map(&mut line).collect()
}

fn shorten(mut lines: Vec<String>, max: usize) -> Vec<String> {
    if lines.len() > max {
        let omitted = max / 3..lines.len() - max / 2;
        lines.splice(omitted.clone(), [format!("… {} more", omitted.len())]);
    }
    lines
}

/// Describes what the program did between the fault and its next commit.
pub(super) fn after_fault(run: &Execution) -> Vec<String> {
    let Some(fault) = run.trace.fault else { return Vec::new() };
    let end = run.trace.commits_after_fault().next().map_or(run.trace.steps.len(), |commit| commit.index + 1);
    shorten(describe_steps(run, run.trace.steps[fault + 1..end].iter()), AFTER_FAULT_LINES)
}

/// Describes a race among threads, from the first statement of the held transaction to its commit.
pub(super) fn interleaving(run: &Execution) -> Vec<String> {
    let (trace, Some(held)) = (&run.trace, run.trace.fault) else { return Vec::new() };
    let mut open = Vec::from([trace.steps[held].session]);
    let start = trace.since_commit(held)[0];
    let mut end = start;
    // It ends once the held session, and those that it has overtaken, have committed.
    for (index, step) in trace.steps.iter().enumerate().skip(start) {
        end = index;
        if step.is_commit() || matches!(step.event, TraceEvent::Closed) {
            open.retain(|session| {
                *session != step.session || index < held && step.session == trace.steps[held].session
            });
        } else if index < held && step.place.is_some() && !open.contains(&step.session) {
            open.push(step.session);
        }
        if open.is_empty() {
            break;
        }
    }
    let steps = Vec::from_iter(trace.steps[start..=end].iter().filter(|step| describe_step(step).is_some()));
    let mut lines = describe_steps(run, steps.iter().copied()).into_iter();
    let turns = steps.chunk_by(|one, next| one.session == next.session);
    let turns = turns.flat_map(|turn| shorten(lines.by_ref().take(turn.len()).collect(), TURN_LINES));
    shorten(turns.collect(), INTERLEAVING_LINES)
}
