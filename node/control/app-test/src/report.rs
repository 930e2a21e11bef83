//! The report of a test: for a terminal, as JSON, as JUnit XML and as HTML. It is the only module that words a result.

mod accepted;
mod coverage;
mod html;
mod interleaving;
mod junit;
mod messages;
mod progress;
mod result;
mod rows;
mod steps;
mod summary;
#[cfg(test)]
mod tests;
mod titles;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serde::Serialize;

use self::accepted::AcceptedFindings;
pub(crate) use self::progress::Progress;
use self::result::ScenarioResult;
use self::summary::ServerSummary;
use crate::args::OutputFormat;
use crate::judge::verdict::{Outcome, Verdict};
use crate::observation::run::Run;
use crate::output::{self, print_line, print_notice};
use crate::plan::SkipReason;
use crate::plan::label::Label;
use crate::{TestError, TestOptions, error_chain};

/// Scripts rely on its JSON, so fields may only be added.
#[derive(Serialize)]
pub(crate) struct Report<'a> {
    #[serde(skip)]
    options: &'a TestOptions,
    #[serde(skip)]
    accepted: AcceptedFindings,
    scenarios: Vec<ScenarioResult>,
    pub(crate) ignored_columns: BTreeSet<String>,
    #[serde(flatten)]
    pub(crate) server: Option<ServerSummary>,
    /// Why the test is incomplete.
    error: Option<String>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(options: &'a TestOptions) -> Result<Self, TestError> {
        let report = Self {
            options,
            accepted: AcceptedFindings::default(),
            scenarios: Vec::new(),
            ignored_columns: BTreeSet::new(),
            server: None,
            error: Some("the test did not finish".to_owned()),
        };
        // This finds a wrong path early, and replaces the result of an earlier test.
        report.write_files().map(|()| report)
    }

    pub(crate) fn read_accepted(&mut self) -> Result<(), TestError> {
        if let Some(path) = &self.options.accepted {
            self.accepted = AcceptedFindings::read(path)?;
        }
        Ok(())
    }

    /// With JSON on standard output, the readable report serves as progress.
    fn print(&self, text: &str) {
        if self.options.output == OutputFormat::Json { print_notice(text) } else { print_line(text) }
    }

    /// Every finding must have its run.
    pub(crate) fn add(&mut self, label: &Label, verdict: Verdict, run: Option<&Run>, took: Duration) {
        let mut result = ScenarioResult::new(self.options, label, verdict, run, took);
        result.accepted = self.accepted.accepts(&result);
        // A request's results are grouped by cause, which is known only at the end.
        if result.request.is_none() {
            result.transaction = self.start_transaction(&result);
            self.print_result(&result);
        } else if result.is_failure() && self.count(|other| other.finding_id == result.finding_id) == 0 {
            Progress::Finding { name: &result.short_name, headline: &result.headline }.print();
        }
        self.scenarios.push(result);
        AcceptedFindings::extend_to_identical(&mut self.scenarios);
    }

    /// Returns a name that no other transaction has, and prints it before the transaction's first result.
    fn start_transaction(
        &self,
        ScenarioResult { mode, short_name, statements, .. }: &ScenarioResult,
    ) -> String {
        let mut earlier = self.scenarios.iter().rev().filter(|other| other.mode == *mode);
        let name = match earlier.clone().find(|other| other.statements == *statements) {
            Some(same) => same.transaction.clone(),
            None if earlier.clone().any(|other| other.transaction == *short_name) => statements.join("; "),
            None => short_name.clone(),
        };
        if earlier.next().is_none_or(|last| last.transaction != name) {
            self.print(&format!("\n{name} ({})", mode.argument()));
        }
        name
    }

    fn print_result(&self, result: &ScenarioResult) {
        let suffix = match result.outcome {
            _ if result.accepted => ": accepted",
            Outcome::CannotJudge => ": cannot judge",
            Outcome::NotExercised => ": not exercised",
            _ => "",
        };
        self.print(&format!("  {:<7}{}{suffix}", result.mark(), result.title));
        let mut details = result.details();
        let is_repeated = self.scenarios.iter().any(|other| {
            (other.mode, &other.statements, other.problem)
                == (result.mode, &result.statements, result.problem)
        });
        // One bug often shows at several places. Only the first has its evidence here, and all have it in the JSON.
        if result.verdict.is_finding() && (is_repeated || !result.is_failure()) {
            details.drain(1..details.len() - usize::from(result.is_failure()));
        }
        details.iter().for_each(|line| self.print(&format!("         {line}")));
    }

    pub(crate) fn len(&self) -> usize {
        self.scenarios.len()
    }

    /// Returns whether any of the results at these positions fails the test.
    pub(crate) fn has_failure(&self, positions: Range<usize>) -> bool {
        self.scenarios[positions].iter().any(ScenarioResult::is_failure)
    }

    /// Puts the results from `start` on into the order of these ranges, which must cover them.
    pub(crate) fn reorder(&mut self, start: usize, ranges: impl Iterator<Item = Range<usize>>) {
        let mut results = Vec::from_iter(self.scenarios.drain(start..).map(Some));
        self.scenarios.extend(ranges.flatten().filter_map(|position| results[position - start].take()));
    }

    fn count(&self, matches: impl Fn(&ScenarioResult) -> bool) -> usize {
        self.scenarios.iter().filter(|result| matches(result)).count()
    }

    fn count_skipped(&self, reason: SkipReason) -> usize {
        self.count(|result| result.verdict.skip_reason() == Some(reason))
    }

    fn print_summary(&self) {
        if !self.ignored_columns.is_empty() && self.server.is_none() {
            let names = Vec::from_iter(self.ignored_columns.iter().cloned()).join(", ");
            self.print(&format!("\nNot compared by value, because they may vary: {names}"));
        }
        self.accepted.describe_unused(&self.scenarios).iter().for_each(|line| self.print(line));
        let [failed, errors, passed, skipped, undecided] =
            [Outcome::Failed, Outcome::Error, Outcome::Passed, Outcome::NotExercised, Outcome::CannotJudge]
                .map(|outcome| self.count(|result| result.outcome == outcome && !result.advice));
        let advice = self.count(|result| result.advice);
        let advice = if advice > 0 { format!(" {advice} gave advice,") } else { String::new() };
        let undecided = if undecided > 0 { format!(", {undecided} cannot be judged") } else { String::new() };
        self.print(&format!("\n{failed} failed, {errors} ended with an error,{advice} {passed} passed, {skipped} not exercised{undecided}"));
        for (text, count) in [
            ("Accepted findings", self.count(|result| result.accepted)),
            (
                "Errors whose data cannot be judged",
                self.count(|it| it.outcome == Outcome::Error && !it.judged),
            ),
            ("Skipped because of --time-limit", self.count_skipped(SkipReason::OutOfTime)),
        ] {
            if count > 0 {
                self.print(&format!("{text}: {count}"));
            }
        }
    }

    fn require_judgement(&self) -> Result<(), TestError> {
        let is_unknown = |id: &&String| self.count(|result| result.id == **id) == 0;
        let text = match self.options.only.iter().find(is_unknown) {
            Some(id) => format!(
                "--only {id} names no scenario of this program, in this mode and with these options. An ID changes with its transaction's statements, so after a fix, run without --only"
            ),
            None if self.count(|result| result.judged || result.is_failure()) > 0 => return Ok(()),
            None if self.server.as_ref().is_some_and(|it| it.coverage.leaves_all_to_other_shards()) => {
                return Ok(());
            }
            None if self.count(|result| result.outcome != Outcome::NotExercised) == 0 => {
                "no scenario was exercised".to_owned()
            }
            None => "no scenario could be judged".to_owned(),
        };
        Err(TestError::Untestable(text))
    }

    /// Returns the error for work that is undone although the user has asked for it.
    fn missing_coverage(&self) -> Option<TestError> {
        let reason = match self.server.as_ref().filter(|_| self.options.only.is_empty()) {
            _ if self.options.allow_untested => None,
            Some(server) if server.tests_failure.is_some() => {
                Some("the tests failed without a fault, so requests may be missing")
            }
            // The coverage knows which skipped scenarios have passed in an earlier test.
            Some(server) => server.coverage.is_incomplete().then_some("some writing requests are untested"),
            None if self.count_skipped(SkipReason::OutOfTime) > 0 => {
                Some("--time-limit has skipped some scenarios")
            }
            None if self.count_skipped(SkipReason::TooManyTransactions) > 0 => {
                Some("--max-transactions has skipped some scenarios")
            }
            None => None,
        };
        reason.map(TestError::Incomplete)
    }

    /// Call this once all scenarios have run.
    fn conclude(&self) -> Result<(), TestError> {
        self.require_judgement()?;
        match &self.options.write_accepted {
            Some(path) => AcceptedFindings::write(path, &self.scenarios),
            None => Ok(()),
        }
    }

    fn exit_status(&self) -> Result<(), TestError> {
        match self.count(ScenarioResult::is_failure) {
            0 => self.missing_coverage().map_or(Ok(()), Err),
            _ => Err(TestError::Failed),
        }
    }

    /// Completes the report, and returns the result that sets the exit code.
    pub(crate) fn finish(mut self, result: Result<(), TestError>) -> Result<(), TestError> {
        // A server's findings appear only here, so an interrupted test prints them too.
        if let Some(server) = &mut self.server
            && !server.coverage.is_empty()
        {
            server.describe(&self.scenarios).iter().for_each(|line| self.print(line));
        }
        let result = result.inspect(|()| self.print_summary()).and_then(|()| self.conclude());
        self.error = result.as_ref().err().map(|error| error_chain(error));
        if self.options.output == OutputFormat::Json {
            output::print_json(&self);
        }
        result.and(self.write_files()).and_then(|()| self.exit_status())
    }

    /// Saves what a run has left, if `--keep` asks for it.
    pub(crate) fn keep(&self, name: &str, run: &Run) -> Result<(), TestError> {
        let Some(dir) = self.options.keep.as_ref().map(|dir| dir.join(name)) else { return Ok(()) };
        let write =
            |file: &str, lines: Vec<String>| output::write_file(&dir.join(file), &(lines.join("\n") + "\n"));
        let write_all = || {
            std::fs::create_dir_all(&dir)?;
            output::write_file(
                &dir.join("output.log"),
                &String::from_utf8_lossy(&std::fs::read(&run.output)?),
            )?;
            write("statements.log", steps::describe_steps(run, run.trace.steps.iter()))?;
            write("rows.log", run.changes.rows().iter().map(rows::describe_row).collect())
        };
        write_all().map_err(TestError::file("write to", &dir))
    }

    fn write_files(&self) -> Result<(), TestError> {
        let error = self.error.clone().or_else(|| Some(self.missing_coverage()?.to_string()));
        if let Some(path) = &self.options.junit {
            output::write_xml(path, &junit::format(&self.scenarios, error.as_deref()))
                .map_err(TestError::file("write", path))?;
        }
        if let Some(path) = &self.options.html {
            html::write(path, self, error).map_err(TestError::file("write", path))?;
        }
        Ok(())
    }
}
