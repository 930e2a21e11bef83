//! The report of a server's test: its findings grouped by cause, and a summary that fits one screen.

use std::collections::{BTreeMap, BTreeSet};

use crds::cluster::ClusterMode;
use serde::Serialize;

use crate::report::ScenarioResult;
use crate::server::HotRow;
use crate::verdict::{Outcome, Problem};

const NAMES_SHOWN_MAX: usize = 4;
const LINES_SHOWN_MAX: usize = 5;

#[derive(Default, Serialize)]
pub(crate) struct ServerSummary {
    /// The IDs of the scenarios that share a cause, starting with the most harmful cause.
    findings: Vec<Vec<String>>,
    /// The reason for each request that has no scenario.
    pub(crate) untested: BTreeMap<String, String>,
    pub(crate) bookkeeping: BTreeSet<String>,
    pub(crate) hot_rows: Vec<HotRow>,
}

/// Findings are listed in this order, and then all others.
const BY_HARM: [Problem; 8] = [
    Problem::Race,
    Problem::FailedCheck,
    Problem::AppliedTwice,
    Problem::SilentlyLost,
    Problem::WrongData,
    Problem::HalfApplied,
    Problem::AppliedTwiceOnRetry,
    Problem::FailedButApplied,
];

fn label_of(result: &ScenarioResult) -> &str {
    let clause = result.verdict.message.split([':', '.']).next().unwrap_or_default();
    clause.split(", which").next().unwrap_or_default()
}

/// Returns whether two findings probably need the same fix.
fn share_cause(one: &ScenarioResult, other: &ScenarioResult) -> bool {
    let kind = |it: &ScenarioResult| {
        (it.verdict.problem, it.accepted, it.verdict.needs_several_writers == Some(true))
    };
    let (own, others) = (&one.verdict, &other.verdict);
    kind(one) == kind(other)
        && match own.problem {
            // These follow from how the server treats all its requests.
            Some(Problem::AppliedTwiceOnRetry | Problem::FailedButApplied) => true,
            Some(Problem::NoRecovery | Problem::UnhandledError) if own.race.cause.is_none() => {
                label_of(one) == label_of(other)
            }
            _ if own.race.cause.is_some() => {
                own.race.cause == others.race.cause && own.tables == others.tables
            }
            _ => one.request == other.request || !own.tables.is_empty() && own.tables == others.tables,
        }
}

fn harm(result: &ScenarioResult) -> impl Ord {
    let verdict = &result.verdict;
    let rank = BY_HARM.iter().position(|problem| verdict.problem == Some(*problem)).unwrap_or(BY_HARM.len());
    (!result.is_failure, verdict.outcome != Outcome::Failed, !verdict.race.has_impossible_responses, rank)
}

pub(crate) fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let mut seen = BTreeSet::new();
    let names = Vec::from_iter(names.into_iter().filter(|name| seen.insert(*name)));
    let omitted = names.len().saturating_sub(NAMES_SHOWN_MAX);
    names[..names.len() - omitted].join(", ")
        + &if omitted > 0 { format!(" and {omitted} more") } else { String::new() }
}

fn section(title: &str, mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > LINES_SHOWN_MAX {
        let omitted = lines.drain(LINES_SHOWN_MAX - 1..).count();
        lines.push(format!("{omitted} more, which -o json lists"));
    }
    (!lines.is_empty())
        .then(|| format!("\n{title}"))
        .into_iter()
        .chain(lines.iter().map(|line| format!("  {line}")))
        .collect()
}

impl ServerSummary {
    /// Groups the findings, and returns the lines of the report.
    pub(crate) fn describe(&mut self, scenarios: &[ScenarioResult]) -> Vec<String> {
        let (mut findings, mut groups) = (
            Vec::from_iter(scenarios.iter().filter(|it| it.verdict.is_finding())),
            Vec::<Vec<&ScenarioResult>>::new(),
        );
        findings.sort_by_key(|result| harm(result));
        for result in findings {
            match groups.iter_mut().find(|group| group.iter().any(|other| share_cause(other, result))) {
                Some(group) => group.push(result),
                None => groups.push(vec![result]),
            }
        }
        self.findings =
            groups.iter().map(|group| group.iter().map(|result| result.id.clone()).collect()).collect();
        let (mut lines, mut headlines) = (Vec::new(), Vec::new());
        for (number, group) in (1..).zip(&groups) {
            let (first, requests) =
                (group[0], list(group.iter().filter_map(|result| result.request.as_deref())));
            let mark = if first.accepted { "known" } else { first.mark() };
            let writers = if first.verdict.needs_several_writers == Some(true) {
                ", only on several writers"
            } else {
                ""
            };
            headlines.push(format!("{number:>3}. {mark:<6}{}{writers}: {requests}", label_of(first)));
            if first.is_failure {
                lines.push(format!(
                    "\n{number}. {}: {}",
                    first.request.as_deref().unwrap_or_default(),
                    first.describe_fault()
                ));
                lines.extend(first.details().iter().map(|line| format!("   {line}")));
                if group.len() > 1 {
                    let tables = group
                        .iter()
                        .flat_map(|it| &it.verdict.tables)
                        .filter(|it| !first.verdict.tables.contains(*it));
                    let tables = Some(list(tables.map(String::as_str))).filter(|names| !names.is_empty());
                    let others =
                        tables.map(|names| format!(" Others also affect {names}.")).unwrap_or_default();
                    lines.push(format!(
                        "   This is one of {} similar results, which -o json lists.{others}",
                        group.len()
                    ));
                }
                let mut seen = BTreeSet::from([first.acceptance_key()]);
                let others = group.iter().filter(|other| seen.insert(other.acceptance_key()));
                lines.extend(others.map(|it| {
                    format!("   {}  # {}", it.finding(), it.request.as_deref().unwrap_or_default())
                }));
            }
        }
        lines.push(if groups.is_empty() { "\nNo findings." } else { "\nFindings:" }.to_owned());
        lines.extend(headlines);
        lines.extend(self.describe_coverage(scenarios));
        lines
    }

    fn describe_coverage(&self, scenarios: &[ScenarioResult]) -> Vec<String> {
        let rows = self.hot_rows.iter().map(|row| {
            format!("{} ({}): {}", row.table, row.key, list(row.requests.iter().map(String::as_str)))
        });
        let mut lines = section(
            "These rows are written by several requests, which would conflict on different writers:",
            rows.collect(),
        );
        let conflicts = scenarios
            .iter()
            .filter(|result| result.mode == ClusterMode::MultiMaster && result.verdict.race.has_conflict);
        let conflicts = conflicts
            .map(|it| format!("{}: {}", it.request.as_deref().unwrap_or_default(), it.verdict.message));
        lines.extend(section("Conflicts that left the data right:", conflicts.collect()));
        let mut reasons = BTreeMap::<String, Vec<&str>>::new();
        self.untested.iter().for_each(|(name, reason)| {
            reasons.entry(format!("Untested, because {reason}.")).or_default().push(name)
        });
        for result in scenarios.iter().filter(|result| !result.verdict.judged && !result.verdict.is_finding())
        {
            reasons.entry(result.verdict.message.clone()).or_default().extend(result.request.as_deref());
        }
        let reasons =
            reasons.iter().map(|(reason, names)| format!("{}: {reason}", list(names.iter().copied())));
        lines.extend(section("Without a verdict:", reasons.collect()));
        if !self.bookkeeping.is_empty() {
            let names = Vec::from_iter(self.bookkeeping.iter().cloned()).join(", ");
            lines.push(format!("\nTaken for bookkeeping, unless you pass --compare: {names}"));
        }
        lines
    }
}
