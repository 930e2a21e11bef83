//! The report of a server's test: its findings grouped by cause, and a summary that fits one screen.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use crds::cluster::ClusterMode;
use serde::Serialize;

use super::coverage::RequestCoverage;
use super::messages::describe_gap;
use super::result::ScenarioResult;
use super::rows::describe_cells;
use super::titles::list;
use crate::judge::coverage::Coverage;
use crate::judge::finding::{Finding, Problem};
use crate::judge::verdict::{Conclusion, Outcome};
use crate::observation::changes::{Change, Changes};
use crate::plan::SkipReason;

const LINES_SHOWN_MAX: usize = 5;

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

/// A row that several requests change. On different writers, they would conflict.
#[derive(Serialize)]
struct HotRow {
    table: String,
    key: String,
    writes: usize,
    requests: BTreeSet<String>,
}

#[derive(Default, Serialize)]
pub(crate) struct ServerSummary {
    /// The IDs of the scenarios that share a cause, starting with the most harmful cause.
    findings: Vec<Vec<String>>,
    #[serde(flatten)]
    pub(super) coverage: RequestCoverage,
    pub(crate) bookkeeping: BTreeSet<String>,
    hot_rows: Vec<HotRow>,
    /// How the tests have failed, with the end of their output. They may not have sent all their requests.
    pub(crate) tests_failure: Option<String>,
}

/// Returns whether two findings probably need the same fix.
fn share_cause(one: &ScenarioResult, other: &ScenarioResult) -> bool {
    let class =
        |it: &ScenarioResult| (it.problem, it.accepted, it.advice, it.needs_several_writers == Some(true));
    let [tables, other_tables] = [one, other].map(|it| it.verdict.comparison.tables());
    class(one) == class(other)
        && match one.problem {
            // Advice is given once for all its routes.
            _ if one.advice => {
                one.fix == other.fix
                    && one.verdict.finding().map(discriminant) == other.verdict.finding().map(discriminant)
            }
            // These follow from how the server treats all its requests.
            Some(Problem::AppliedTwiceOnRetry | Problem::FailedButApplied) => true,
            _ if one.cause.is_some() => {
                one.cause == other.cause && (tables == other_tables || one.request == other.request)
            }
            Some(Problem::NoRecovery | Problem::UnhandledError) => {
                one.verdict.finding().map(discriminant) == other.verdict.finding().map(discriminant)
            }
            _ => one.request == other.request || !tables.is_empty() && tables == other_tables,
        }
}

fn harm(result: &ScenarioResult) -> impl Ord + use<> {
    let rank = BY_HARM.iter().position(|problem| result.problem == Some(*problem)).unwrap_or(BY_HARM.len());
    let has_impossible_responses = matches!(result.verdict.finding(), Some(Finding::BothAccepted { .. }));
    (!result.is_failure(), result.advice, result.outcome != Outcome::Failed, !has_impossible_responses, rank)
}

pub(super) fn group_by_cause(scenarios: &[ScenarioResult]) -> Vec<Vec<&ScenarioResult>> {
    let mut findings = Vec::from_iter(scenarios.iter().filter(|it| it.verdict.is_finding()));
    findings.sort_by_key(|result| harm(result));
    let mut groups = Vec::<Vec<&ScenarioResult>>::new();
    for result in findings {
        match groups.iter_mut().find(|group| group.iter().any(|other| share_cause(other, result))) {
            Some(group) => group.push(result),
            None => groups.push(vec![result]),
        }
    }
    groups
}

fn describe_group(number: usize, group: &[&ScenarioResult]) -> Vec<String> {
    let first = group[0];
    let mut lines = vec![format!("\n{number}. {}: {}", first.short_name, first.describe_fault())];
    lines.extend(first.details().iter().map(|line| format!("   {line}")));
    if group.len() > 1 {
        let all = BTreeSet::from_iter(group.iter().flat_map(|it| it.verdict.comparison.tables()));
        let tables = &all - &first.verdict.comparison.tables();
        let others =
            if tables.is_empty() { String::new() } else { format!(" Others also affect {}.", list(tables)) };
        lines
            .push(format!("   This is one of {} similar results, which -o json lists.{others}", group.len()));
    }
    let mut seen = BTreeSet::from([&first.finding_id]);
    for other in group.iter().filter(|other| seen.insert(&other.finding_id)) {
        lines.extend(other.finding_line().map(|line| format!("   {line}  # {}", other.short_name)));
    }
    lines
}

fn summarize_group(number: usize, group: &[&ScenarioResult]) -> String {
    let (first, requests) = (group[0], list(group.iter().map(|result| &result.short_name)));
    let mark = match first {
        ScenarioResult { accepted: true, .. } => "known ".to_owned(),
        ScenarioResult { advice: true, .. } => String::new(),
        _ => format!("{:<6}", first.mark()),
    };
    let writers = if first.needs_several_writers == Some(true) { ", only on several writers" } else { "" };
    format!("{number:>3}. {mark}{}{writers}: {requests}", first.headline)
}

fn section(title: &str, lines: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut lines = Vec::from_iter(lines.into_iter().map(|line| format!("  {line}")));
    if lines.len() > LINES_SHOWN_MAX {
        let omitted = lines.drain(LINES_SHOWN_MAX - 1..).count();
        lines.push(format!("  {omitted} more, which -o json lists"));
    }
    if !lines.is_empty() {
        lines.insert(0, format!("\n{title}"));
    }
    lines
}

impl ServerSummary {
    pub(crate) fn add_requests(&mut self, mode: ClusterMode, name: &str, coverage: Coverage, count: usize) {
        self.coverage.add(mode, name, coverage, count);
    }

    /// `requests` has the name and the changes of each recorded request.
    pub(crate) fn find_hot_rows<'a>(&mut self, requests: impl Iterator<Item = (&'a str, &'a Changes)>) {
        let mut all = BTreeMap::<(String, String), Vec<&str>>::new();
        for (request, changes) in requests {
            for row in changes.rows().into_iter().filter(|row| row.change != Change::Inserted) {
                let key = row.into_key();
                if !key.cells.is_empty() {
                    all.entry((key.table.clone(), describe_cells(&key))).or_default().push(request);
                }
            }
        }
        let shared = all.into_iter().filter(|(_, requests)| requests.len() > 1);
        self.hot_rows = Vec::from_iter(shared.map(|((table, key), requests)| HotRow {
            table,
            key,
            writes: requests.len(),
            requests: requests.into_iter().map(str::to_owned).collect(),
        }));
        self.hot_rows.sort_by_key(|row| Reverse((row.requests.len(), row.writes)));
    }

    /// Groups the findings, and returns the lines of the report.
    pub(super) fn describe(&mut self, scenarios: &[ScenarioResult]) -> Vec<String> {
        let groups = group_by_cause(scenarios);
        self.findings =
            groups.iter().map(|group| group.iter().map(|result| result.id.clone()).collect()).collect();
        let failures = (1..).zip(&groups).filter(|(_, group)| group[0].is_failure());
        let mut lines = Vec::from_iter(failures.flat_map(|(number, group)| describe_group(number, group)));
        lines.push(format!("\n{}", self.coverage.describe_totals()));
        let gaps = self.coverage.gaps().into_iter();
        lines.extend(
            gaps.map(|(gap, names)| format!("  {}: Untested, because {}.", list(names), describe_gap(gap))),
        );
        lines.extend(
            self.tests_failure
                .iter()
                .map(|_| "  The tests failed, so they may not have sent all their requests.".to_owned()),
        );
        let (advice, findings): (Vec<_>, Vec<_>) = (1..).zip(&groups).partition(|(_, group)| group[0].advice);
        lines.push(if findings.is_empty() { "\nNo findings." } else { "\nFindings:" }.to_owned());
        lines.extend(findings.into_iter().map(|(number, group)| summarize_group(number, group)));
        lines.extend((!advice.is_empty()).then(|| "\nAdvice:".to_owned()));
        for (number, group) in advice {
            lines.push(summarize_group(number, group));
            lines.extend(group[0].fix.iter().map(|fix| format!("     {fix}")));
        }
        lines.extend(self.describe_remarks(scenarios));
        lines
    }

    fn describe_remarks(&self, scenarios: &[ScenarioResult]) -> Vec<String> {
        let mut lines = section(
            "These rows are written by several requests, which would conflict on different writers:",
            self.hot_rows.iter().map(|row| format!("{} ({}): {}", row.table, row.key, list(&row.requests))),
        );
        let conflicts =
            scenarios.iter().filter(|it| matches!(it.verdict.conclusion, Conclusion::Conflict { .. }));
        let conflicts = conflicts.map(|it| format!("{}: {}", it.short_name, it.message));
        lines.extend(section("Conflicts that left the data right:", conflicts));
        // The coverage has the scenarios that were not started.
        let is_open = |it: &&ScenarioResult| {
            let was_started =
                !matches!(it.verdict.skip_reason(), Some(SkipReason::OutOfTime | SkipReason::NotRepeatable));
            !it.judged && !it.verdict.is_finding() && was_started
        };
        let mut open = BTreeMap::<&str, Vec<&str>>::new();
        for result in scenarios.iter().filter(is_open) {
            open.entry(&result.message).or_default().push(&result.short_name);
        }
        lines.extend(section(
            "Without a verdict:",
            open.iter().map(|(text, names)| format!("{}: {text}", list(names))),
        ));
        if !self.bookkeeping.is_empty() {
            let names = Vec::from_iter(self.bookkeeping.iter().cloned()).join(", ");
            lines.push(format!("\nTaken for bookkeeping, unless you pass --compare: {names}"));
        }
        lines
    }
}
