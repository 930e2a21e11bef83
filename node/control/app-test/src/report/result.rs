//! The report's entry for one scenario. Scripts rely on its JSON, so fields may only be added.

use std::time::Duration;

use crds::cluster::ClusterMode;
use serde::Serialize;

use super::interleaving::{RaceColumns, RaceExplanation, explain_race};
use super::messages::Messages;
use super::rows::{describe_row, describe_samples};
use super::steps::{after_fault, shorten_text};
use super::titles::{name_requests, title};
use crate::judge::finding::{Finding, FindingId, Problem};
use crate::judge::verdict::{Outcome, Verdict};
use crate::observation::run::Run;
use crate::observation::trace::{Step, describe};
use crate::plan::faults::{Fault, STALE_ENDPOINT_SECONDS};
use crate::plan::label::Label;
use crate::process::last_lines;
use crate::{TestOptions, output};

const ROWS_SHOWN_MAX: usize = 10;
const OUTPUT_LINES_SHOWN: usize = 5;
/// A request's findings show less, and the JSON has the rest.
const REQUEST_ROWS_SHOWN: usize = 2;
const REQUEST_LINE_MAX: usize = 400;

#[derive(Serialize)]
pub(super) struct ScenarioResult {
    pub(super) id: String,
    pub(super) mode: ClusterMode,
    pub(super) scenario: Fault,
    pub(super) title: String,
    /// The request, or the two that race.
    pub(super) request: Option<String>,
    pub(super) transaction: String,
    pub(super) statements: Vec<String>,
    /// The statement at which the fault happens, and where the application issues it.
    statement: Option<String>,
    source: Option<String>,
    /// The statement that reproduces the fault.
    rule: Option<String>,
    /// The command that runs this scenario alone.
    replay: String,
    /// Whether `--accepted` lists this finding.
    pub(super) accepted: bool,
    /// Whether this finding does no harm.
    pub(super) advice: bool,
    pub(super) seconds: f64,
    pub(super) outcome: Outcome,
    pub(super) problem: Option<Problem>,
    /// The ID with which `--accepted` lists it.
    finding: Option<String>,
    pub(super) message: String,
    pub(super) judged: bool,
    /// The time from the fault to the application's next commit.
    recovery_seconds: Option<f64>,
    /// The remaining fields are empty for a scenario that has passed.
    rows: Vec<String>,
    after_fault: Vec<String>,
    interleaving: Vec<String>,
    pub(super) needs_several_writers: Option<bool>,
    pub(super) fix: Option<String>,
    /// The last lines of the application's output.
    pub(super) output: Vec<String>,
    #[serde(skip)]
    pub(super) verdict: Verdict,
    #[serde(skip)]
    pub(super) finding_id: Option<FindingId>,
    #[serde(skip)]
    pub(super) headline: String,
    /// The name of the request or the transaction, even if another one has the same.
    #[serde(skip)]
    pub(super) short_name: String,
    /// The unprotected statement of a race.
    #[serde(skip)]
    pub(super) cause: Option<String>,
    #[serde(skip)]
    pub(super) columns: RaceColumns,
    /// Whether `--allow-errors` applies, or it is advice that does not fail the test.
    #[serde(skip)]
    pub(super) is_allowed: bool,
}

impl ScenarioResult {
    pub(super) fn new(
        options: &TestOptions,
        label: &Label,
        mut verdict: Verdict,
        run: Option<&Run>,
        took: Duration,
    ) -> Self {
        if let Some(run) = run.filter(|_| label.requests.is_some()) {
            let writes = run.trace.steps.iter().filter_map(Step::statement).filter(|it| it.verb.is_write());
            verdict.comparison.sort_by_tables(&Vec::from_iter(
                writes.flat_map(|it| &it.tables).map(|name| name.table.as_str()),
            ));
        }
        let messages = Messages { options, label, verdict: &verdict, run };
        let (outcome, is_race) = (verdict.outcome(), label.fault == Fault::Race);
        let evidence = if outcome == Outcome::Passed { None } else { run };
        let race = match run {
            Some(run) if is_race && verdict.is_finding() => {
                explain_race(label, run, &verdict.comparison.tables())
            }
            _ => RaceExplanation::default(),
        };
        let mut rows = match (verdict.finding(), run) {
            (Some(Finding::BrokenTotals(_)), Some(run)) => {
                run.changes.rows().iter().map(describe_row).collect()
            }
            _ => describe_samples(&verdict.comparison),
        };
        rows.truncate(ROWS_SHOWN_MAX);
        let transaction =
            if label.writes.is_empty() { "The whole program".to_owned() } else { describe(&label.writes) };
        let (request, finding_id) = (label.requests.as_ref().map(name_requests), verdict.finding_id(label));
        let advice = verdict.is_advice(label);
        let arguments = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
        Self {
            id: label.id.clone(),
            mode: label.mode,
            scenario: label.fault,
            title: title(label),
            short_name: request.clone().unwrap_or_else(|| transaction.clone()),
            request,
            transaction,
            statements: label.writes.iter().map(|write| write.text.clone()).collect(),
            statement: label.statement.clone(),
            source: label.source.clone().or(race.source),
            rule: label.rule.clone(),
            replay: replay_command(arguments, &label.id),
            accepted: false,
            advice,
            seconds: took.as_secs_f64(),
            outcome,
            problem: verdict.problem(),
            finding: finding_id.as_ref().map(|finding| finding.id.clone()),
            message: messages.message(),
            judged: verdict.is_judged(),
            recovery_seconds: if is_race { None } else { run.and_then(recovery_seconds) },
            rows,
            after_fault: if is_race {
                Vec::new()
            } else {
                evidence.map(|run| after_fault(run)).unwrap_or_default()
            },
            interleaving: race.lines,
            needs_several_writers: verdict.needs_several_writers,
            fix: messages.fix(),
            output: evidence.map(|run| last_lines(&run.output)).unwrap_or_default(),
            finding_id,
            headline: verdict.finding().map(|finding| messages.headline(finding)).unwrap_or_default(),
            cause: race.cause,
            columns: race.columns,
            is_allowed: options.allow_errors && outcome == Outcome::Error && verdict.problem().is_some()
                || advice && !options.server.fail_on_advice,
            verdict,
        }
    }

    /// Returns whether it fails the test.
    pub(super) fn is_failure(&self) -> bool {
        self.verdict.is_finding() && !self.accepted && !self.is_allowed
    }

    pub(super) fn mark(&self) -> &'static str {
        match self.outcome {
            _ if self.advice => "ADVICE",
            Outcome::Passed => "ok",
            Outcome::Failed => "FAIL",
            Outcome::Error => "ERROR",
            Outcome::CannotJudge => "?",
            Outcome::NotExercised => "--",
        }
    }

    pub(super) fn describe_fault(&self) -> String {
        match self.statements.is_empty() {
            true => self.title.clone(),
            false => format!("{}, in {}", self.title, self.transaction),
        }
    }

    pub(super) fn finding_line(&self) -> Option<String> {
        self.finding_id.as_ref().map(|FindingId { id, problem }| format!("Finding: {id} {problem}"))
    }

    pub(super) fn details(&self) -> Vec<String> {
        let is_brief = self.request.is_some();
        let indent = |line: &String| format!("  {line}");
        let mut lines = Vec::from_iter((!self.message.is_empty()).then(|| self.message.clone()));
        if is_brief {
            let rows = self.rows.iter().take(REQUEST_ROWS_SHOWN);
            lines.extend(rows.map(|row| indent(&shorten_text(row, REQUEST_LINE_MAX))));
        } else {
            lines.extend(self.rows.iter().map(indent));
        }
        let Some(finding) = self.finding_line() else { return lines };
        lines.extend(self.source.iter().map(|source| format!("Source: {source}")));
        let output = &self.output[self.output.len().saturating_sub(OUTPUT_LINES_SHOWN)..];
        let sections = [
            ("Interleaving:", &self.interleaving[..]),
            ("After the fault:", &self.after_fault),
            ("Output:", output),
        ];
        for (title, rows) in sections.into_iter().take(if is_brief { 1 } else { sections.len() }) {
            if !rows.is_empty() {
                lines.push(title.to_owned());
                lines.extend(rows.iter().map(indent));
            }
        }
        match (self.mode, self.needs_several_writers) {
            (ClusterMode::MultiMaster, Some(true)) => lines.push("This needs several writers.".to_owned()),
            (ClusterMode::MultiMaster, Some(false)) => {
                lines.push("This also happens on one writer.".to_owned())
            }
            _ => {}
        }
        lines.extend(self.fix.iter().map(|fix| format!("Fix: {fix}")));
        lines.push(match &self.rule {
            Some(rule) => format!("Reproduce: {rule}"),
            None => format!("Replay: {}", self.replay),
        });
        if self.scenario == Fault::Failover && !is_brief {
            lines.push(format!("           with the realism settings auroraFailures=true staleEndpointSeconds={STALE_ENDPOINT_SECONDS}"));
        }
        lines.push(finding);
        lines
    }
}

fn recovery_seconds(run: &Run) -> Option<f64> {
    let (fault, commit) = (run.trace.fault_step()?, run.trace.commits_after_fault().next()?);
    Some(commit.step.time.saturating_sub(fault.time).as_secs_f64())
}

/// Returns a command line that runs one scenario, and replaces neither the accepted findings nor the state.
fn replay_command(arguments: impl Iterator<Item = String>, id: &str) -> String {
    let mut words = Vec::from_iter(arguments);
    let command = words.split_off(words.iter().position(|word| word == "--").unwrap_or(words.len()));
    for option in ["--only", "--write-accepted", "--state", "--shard"] {
        while let Some(old) = words.iter().position(|word| word.split('=').next() == Some(option)) {
            words.drain(old..=old + usize::from(words[old] == option));
        }
    }
    words.extend(["--only".to_owned(), id.to_owned()].into_iter().chain(command));
    output::command_line(&words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_command_selects_one_scenario_and_has_no_password() {
        let words = "test|--only|old|--url|mysql://root:s3@db/app|--write-accepted=known|--check|a = 'b'|--|app|--only";
        assert_eq!(
            replay_command(words.split('|').map(str::to_owned), "race-1"),
            r"test --url mysql://root@db/app --check 'a = '\''b'\''' --only race-1 -- app --only"
        );
    }
}
