//! The report as one HTML page, which loads nothing and has no script.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use serde::Serialize;

use super::Report;
use super::interleaving::RaceColumns;
use super::result::ScenarioResult;
use super::summary::group_by_cause;
use crate::output;

#[derive(Serialize)]
struct Group<'a> {
    /// The result whose evidence is shown.
    first: &'a ScenarioResult,
    headline: &'a str,
    mark: &'static str,
    fails: bool,
    fault: String,
    names: BTreeSet<&'a str>,
    /// The lines for `--accepted`.
    ids: BTreeSet<String>,
    race: &'a RaceColumns,
}

#[derive(Serialize)]
struct Page<'a> {
    report: &'a Report<'a>,
    /// Why the test is incomplete.
    error: Option<String>,
    groups: Vec<Group<'a>>,
}

pub(super) fn write(path: &Path, report: &Report<'_>, error: Option<String>) -> io::Result<()> {
    let groups = group_by_cause(&report.scenarios).into_iter().map(|group| Group {
        first: group[0],
        headline: &group[0].headline,
        mark: if group[0].accepted { "known" } else { group[0].mark() },
        fails: group[0].is_failure(),
        fault: group[0].describe_fault(),
        names: group.iter().map(|result| result.short_name.as_str()).collect(),
        ids: group
            .iter()
            .filter_map(|it| it.finding_id.as_ref())
            .map(|it| format!("{} {}", it.id, it.problem))
            .collect(),
        race: &group[0].columns,
    });
    output::write_html(path, include_str!("report.html"), &Page { report, error, groups: groups.collect() })
}
