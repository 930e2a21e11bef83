//! The report of a test, for a terminal, as JSON and as JUnit XML. Scripts rely on the JSON, so fields may only be
//! added.

use std::collections::BTreeSet;
use std::time::Duration;

use crds::cluster::ClusterMode;
use serde::Serialize;

use super::scenarios::{Fault, STALE_ENDPOINT_SECONDS, Scenario};
use super::trace::describe;
use super::{TestArgs, TestError};
use crate::args::OutputFormat;
use crate::commands::{print_json, print_line, print_notice};
use crate::error_chain;

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Passed,
    Failed,
    /// The program reported the fault with its exit code.
    Error,
    NotExercised,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Problem {
    AppliedTwice,
    SilentlyLost,
    WrongData,
    PartialTransaction,
    OldWriter,
    MissingTimeout,
    StaleRead,
    NoOtherWriter,
    NoRecovery,
    UnhandledError,
}

#[derive(Serialize)]
pub(super) struct Verdict {
    pub(super) outcome: Outcome,
    pub(super) problem: Option<Problem>,
    pub(super) message: String,
    /// The time from the fault to the program's next commit.
    pub(super) recovery_seconds: Option<f64>,
    /// The last lines of the program's output, unless it has passed.
    pub(super) output: Vec<String>,
}

impl Verdict {
    pub(super) fn new(outcome: Outcome, message: impl Into<String>) -> Self {
        Self { outcome, problem: None, message: message.into(), recovery_seconds: None, output: Vec::new() }
    }

    /// Returns whether another control run could clear the program.
    pub(super) fn depends_on_baseline(&self) -> bool {
        use Problem::{AppliedTwice, PartialTransaction, SilentlyLost, StaleRead, WrongData};
        matches!(self.problem, Some(AppliedTwice | SilentlyLost | WrongData | PartialTransaction | StaleRead))
    }
}

#[derive(Serialize)]
struct ScenarioResult {
    mode: ClusterMode,
    scenario: Fault,
    transaction: String,
    statements: Vec<String>,
    /// The statement that reproduces the fault.
    rule: Option<String>,
    seconds: f64,
    #[serde(flatten)]
    verdict: Verdict,
}

impl ScenarioResult {
    fn details(&self) -> Vec<String> {
        let Verdict { outcome, message, .. } = &self.verdict;
        let mut lines = Vec::from_iter((!message.is_empty()).then(|| message.clone()));
        if let (Outcome::Failed | Outcome::Error, Some(rule)) = (outcome, &self.rule) {
            lines.push(format!("Reproduce: {rule}"));
            if self.scenario == Fault::Failover {
                lines.push(format!("           after `borealis-node playground realism auroraFailures=true staleEndpointSeconds={STALE_ENDPOINT_SECONDS}`"));
            }
        }
        lines
    }
}

#[derive(Serialize)]
pub(super) struct Report<'a> {
    #[serde(skip)]
    args: &'a TestArgs,
    scenarios: Vec<ScenarioResult>,
    pub(super) ignored_columns: BTreeSet<String>,
    /// Why the test is incomplete.
    error: Option<String>,
}

impl<'a> Report<'a> {
    pub(super) fn new(args: &'a TestArgs) -> Result<Self, TestError> {
        let error = Some("the test did not finish".to_owned());
        let report = Self { args, scenarios: Vec::new(), ignored_columns: BTreeSet::new(), error };
        // This finds a wrong path early, and replaces the result of an earlier test.
        report.write_junit().map(|()| report)
    }

    /// With JSON on standard output, the readable report serves as progress.
    fn print(&self, text: &str) {
        if self.args.output == OutputFormat::Json { print_notice(text) } else { print_line(text) }
    }

    pub(super) fn add(&mut self, mode: ClusterMode, scenario: &Scenario, verdict: Verdict, took: Duration) {
        let statements: Vec<String> = scenario.writes.iter().map(|write| write.statement.clone()).collect();
        let transaction =
            match self.scenarios.last().filter(|last| last.mode == mode && last.statements == statements) {
                Some(last) => last.transaction.clone(),
                None => {
                    let mut name = describe(&scenario.writes);
                    if self.scenarios.iter().any(|other| other.mode == mode && other.transaction == name) {
                        name = statements.join("; ");
                    }
                    self.print(&format!("\n{name} ({})", mode.argument()));
                    name
                }
            };
        let (label, suffix) = match verdict.outcome {
            Outcome::Passed => ("ok", ""),
            Outcome::Failed => ("FAIL", ""),
            Outcome::Error => ("ERROR", ""),
            Outcome::NotExercised => ("--", ": not exercised"),
        };
        self.print(&format!("  {label:<7}{}{suffix}", scenario.fault.title()));
        let rule = scenario.skip_reason.is_none().then(|| scenario.statement());
        let result = ScenarioResult {
            mode,
            scenario: scenario.fault,
            transaction,
            statements,
            rule,
            seconds: took.as_secs_f64(),
            verdict,
        };
        result.details().iter().for_each(|line| self.print(&format!("         {line}")));
        self.scenarios.push(result);
    }

    fn count(&self, outcome: Outcome) -> usize {
        self.scenarios.iter().filter(|result| result.verdict.outcome == outcome).count()
    }

    fn is_failure(&self, verdict: &Verdict) -> bool {
        let is_allowed = self.args.allow_errors && verdict.problem == Some(Problem::UnhandledError);
        matches!(verdict.outcome, Outcome::Failed | Outcome::Error) && !is_allowed
    }

    fn failures(&self) -> usize {
        self.scenarios.iter().filter(|result| self.is_failure(&result.verdict)).count()
    }

    /// Completes the report, and returns the result that sets the exit code.
    pub(super) fn finish(mut self, mut result: Result<(), TestError>) -> Result<(), TestError> {
        let [failed, errors, passed, skipped] =
            [Outcome::Failed, Outcome::Error, Outcome::Passed, Outcome::NotExercised]
                .map(|outcome| self.count(outcome));
        if result.is_ok() {
            if !self.ignored_columns.is_empty() {
                let names = Vec::from_iter(self.ignored_columns.iter().cloned()).join(", ");
                self.print(&format!("\nNot compared, because their values may vary: {names}"));
            }
            self.print(&format!(
                "\n{failed} failed, {errors} ended with an error, {passed} passed, {skipped} not exercised"
            ));
            if skipped == self.scenarios.len() {
                result = Err(TestError::Untestable("no scenario was exercised".to_owned()));
            }
        }
        self.error = result.as_ref().err().map(|error| error_chain(error));
        if self.args.output == OutputFormat::Json {
            print_json(&self);
        }
        result.and(self.write_junit())?;
        match self.failures() {
            0 => Ok(()),
            count => Err(TestError::Failed(count)),
        }
    }

    fn write_junit(&self) -> Result<(), TestError> {
        let Some(path) = &self.args.junit else { return Ok(()) };
        let errors = usize::from(self.error.is_some());
        let (tests, failures, skipped) =
            (self.scenarios.len() + errors, self.failures(), self.count(Outcome::NotExercised));
        let mut lines = vec![
            r#"<?xml version="1.0" encoding="UTF-8"?>"#.to_owned(),
            format!(
                r#"<testsuite name="borealis" tests="{tests}" failures="{failures}" errors="{errors}" skipped="{skipped}">"#
            ),
        ];
        for result @ ScenarioResult { mode, scenario, transaction, seconds, verdict, .. } in &self.scenarios {
            let (mode, transaction, title) = (mode.argument(), escape(transaction), scenario.title());
            lines.push(format!(
                r#"  <testcase classname="{mode}" name="{transaction}: {title}" time="{seconds:.3}">"#
            ));
            let (message, details) = (escape(&verdict.message), escape(&result.details().join("\n")));
            if self.is_failure(verdict) {
                lines.push(format!(r#"    <failure message="{message}">{details}</failure>"#));
                lines.push(format!("    <system-out>{}</system-out>", escape(&verdict.output.join("\n"))));
            } else if verdict.outcome == Outcome::NotExercised {
                lines.push(format!(r#"    <skipped message="{message}"/>"#));
            }
            lines.push("  </testcase>".to_owned());
        }
        if let Some(message) = self.error.as_deref().map(escape) {
            lines.push(format!(
                r#"  <testcase classname="borealis" name="test"><error message="{message}"/></testcase>"#
            ));
        }
        std::fs::write(path, lines.join("\n") + "\n</testsuite>\n").map_err(TestError::file("write", path))
    }
}

/// XML cannot represent most control characters, such as those of terminal colours.
fn escape(text: &str) -> String {
    let text = text.replace(|letter: char| letter.is_control() && !matches!(letter, '\n' | '\t'), "");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
