//! Describes parts of a trace for the report.

use node_fault_rules::trace::TraceEvent;

use crate::execution::Execution;
use crate::sql_text::skip_select_list;
use crate::trace::{SessionId, Step, Trace};

const STATEMENT_SHOWN_MAX: usize = 160;
const AFTER_FAULT_LINES: usize = 6;
const TURN_LINES: usize = 9;
const INTERLEAVING_LINES: usize = 45;
/// The keys under which Rails and sqlcommenter send a file and a line.
const LOCATION_KEYS: [&str; 4] = ["source_location", "file", "line", "source"];

fn location(comment: &str) -> String {
    let decode = |text: &str| {
        let query = format!("={}", text.replace('+', "%2B").replace('&', "%26").replace("%%", "%"));
        form_urlencoded::parse(query.as_bytes()).map(|(_, value)| value).collect::<String>()
    };
    let value_of = |key: &str| {
        comment
            .split(',')
            .find_map(|tag| tag.trim().strip_prefix(key)?.strip_prefix(['=', ':']))
            .map(|it| it.trim_matches('\''))
    };
    decode(LOCATION_KEYS.iter().find_map(|key| value_of(key)).unwrap_or(comment))
        .replace(char::is_control, " ")
}

/// Returns where the program issues a step. For a commit, that is the transaction's last statement.
pub(crate) fn source_of(trace: &Trace, index: usize) -> Option<String> {
    let own = trace.steps[..=index].iter().rev().filter(|step| step.session == trace.steps[index].session);
    let mut comments = own.filter_map(|step| match &step.event {
        TraceEvent::Statement { comment, .. } => Some(comment),
        _ => None,
    });
    comments.next()?.as_deref().map(location)
}

/// Shortens a long statement. An ORM's list of columns goes first, because the tables and the condition follow it.
fn abbreviate(text: &str) -> String {
    let from = skip_select_list(text).filter(|_| text.len() > STATEMENT_SHOWN_MAX);
    let text = from.map_or_else(|| text.to_owned(), |rest| format!("SELECT … {rest}"));
    shorten_text(&text, STATEMENT_SHOWN_MAX)
}

pub(crate) fn shorten_text(text: &str, max: usize) -> String {
    let start: String = text.chars().take(max).collect();
    if start.len() < text.len() { start + "…" } else { start }
}

pub(crate) fn describe_step(step: &Step) -> Option<String> {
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
pub(crate) fn describe_steps<'a>(run: &Execution, steps: impl Iterator<Item = &'a Step>) -> Vec<String> {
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
pub(crate) fn after_fault(run: &Execution) -> Vec<String> {
    let Some(fault) = run.trace.fault else { return Vec::new() };
    let end = run.trace.commits_after_fault().next().map_or(run.trace.steps.len(), |commit| commit.index + 1);
    shorten(describe_steps(run, run.trace.steps[fault + 1..end].iter()), AFTER_FAULT_LINES)
}

/// Describes a race among threads, from the first statement of the held transaction to its commit.
pub(crate) fn interleaving(run: &Execution) -> Vec<String> {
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
    let lines = describe_steps(run, trace.steps[start..=end].iter());
    let turns = lines.chunk_by(|one, next| one.split(':').next() == next.split(':').next());
    shorten(turns.flat_map(|turn| shorten(turn.to_vec(), TURN_LINES)).collect(), INTERLEAVING_LINES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_of_rails_and_sqlcommenter_are_decoded() {
        for (comment, expected) in [
            ("application='Shop',source_location='app%2Fpay.rb%3A12'", "app/pay.rb:12"),
            ("application:Shop,line:/app/pay.rb:12:in `pay'", "/app/pay.rb:12:in `pay"),
            ("db_driver='x',file='pay.py%%3A7'", "pay.py:7"),
            ("controller='pay',route='a+b%2F'", "controller='pay',route='a+b/'"),
        ] {
            assert_eq!(location(comment), expected);
        }
    }
}
