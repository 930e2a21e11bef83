//! The report of a test, for a terminal and as JSON. Scripts rely on the JSON, so fields may only be added.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crds::cluster::ClusterMode;
use serde::Serialize;

use crate::args::OutputFormat;
use crate::output::{self, print_line, print_notice};
use crate::runner::Run;
use crate::scenarios::{Fault, Label, STALE_ENDPOINT_SECONDS};
use crate::summary::ServerSummary;
use crate::trace::describe;
use crate::verdict::{Outcome, Problem, Verdict};
use crate::{TestError, TestOptions, error_chain, explain, junit};

const OUTPUT_LINES_SHOWN: usize = 5;
/// A server's findings show less, and the JSON has the rest.
const REQUEST_ROWS_SHOWN: usize = 2;
const REQUEST_LINE_MAX: usize = 180;
pub(crate) const OUT_OF_TIME: &str = "Skipped, because --time-limit was reached.";

#[derive(Serialize)]
pub(crate) struct ScenarioResult {
    pub(crate) id: String,
    pub(crate) mode: ClusterMode,
    scenario: Fault,
    pub(crate) title: String,
    /// The request, or the two that race, in the test of a server.
    pub(crate) request: Option<String>,
    transaction: String,
    /// The transaction's name, even if another one has the same.
    #[serde(skip)]
    pub(crate) short_name: String,
    statements: Vec<String>,
    /// The statement at which the fault happens, and where the program issues it.
    statement: Option<String>,
    source: Option<String>,
    /// The statement that reproduces the fault.
    rule: Option<String>,
    /// The command that runs this scenario alone.
    replay: String,
    /// Whether `--accepted` lists this finding.
    pub(crate) accepted: bool,
    #[serde(skip)]
    pub(crate) is_failure: bool,
    pub(crate) seconds: f64,
    #[serde(flatten)]
    pub(crate) verdict: Verdict,
}

fn problem_name(problem: Option<Problem>) -> String {
    let value = serde_json::to_value(problem.unwrap_or(Problem::UnhandledError));
    value.ok().and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}

impl ScenarioResult {
    pub(crate) fn mark(&self) -> &'static str {
        match self.verdict.outcome {
            Outcome::Passed => "ok",
            Outcome::Failed => "FAIL",
            Outcome::Error => "ERROR",
            Outcome::CannotJudge => "?",
            Outcome::NotExercised => "--",
        }
    }

    pub(crate) fn describe_fault(&self) -> String {
        if self.statements.is_empty() {
            self.title.clone()
        } else {
            format!("{}, in {}", self.title, self.transaction)
        }
    }

    /// Accepting a server's finding also accepts the later ones with the same key.
    pub(crate) fn acceptance_key(&self) -> (&'static str, Option<&str>, String, &'static str) {
        (self.mode.argument(), self.request.as_deref(), problem_name(self.verdict.problem), self.mark())
    }

    pub(crate) fn finding(&self) -> String {
        format!("Finding: {} {}", self.id, problem_name(self.verdict.problem))
    }

    pub(crate) fn details(&self) -> Vec<String> {
        let (verdict, is_brief) = (&self.verdict, self.request.is_some());
        let mut lines = Vec::from_iter((!verdict.message.is_empty()).then(|| verdict.message.clone()));
        let indented = |rows: &[String]| Vec::from_iter(rows.iter().map(|row| format!("  {row}")));
        let shorten = |row: &String| explain::shorten_text(row, REQUEST_LINE_MAX);
        let brief_rows = Vec::from_iter(verdict.rows.iter().take(REQUEST_ROWS_SHOWN).map(shorten));
        lines.extend(indented(if is_brief { &brief_rows } else { &verdict.rows }));
        if !verdict.is_finding() {
            return lines;
        }
        lines.extend(self.source.iter().map(|source| format!("Source: {source}")));
        let output = &verdict.output[verdict.output.len().saturating_sub(OUTPUT_LINES_SHOWN)..];
        for (title, rows) in [
            ("Interleaving:", &verdict.interleaving[..]),
            ("After the fault:", if is_brief { &[] } else { &verdict.after_fault }),
            ("Output:", if is_brief { &[] } else { output }),
        ] {
            lines.extend((!rows.is_empty()).then(|| title.to_owned()).into_iter().chain(indented(rows)));
        }
        let writers = ["This also happens on one writer.", "This needs several writers."];
        lines.extend(
            verdict
                .needs_several_writers
                .filter(|_| self.mode == ClusterMode::MultiMaster)
                .map(|needs| writers[usize::from(needs)].to_owned()),
        );
        lines.extend(verdict.fix.iter().map(|fix| format!("Fix: {fix}")));
        lines.push(
            self.rule
                .as_ref()
                .map_or_else(|| format!("Replay: {}", self.replay), |rule| format!("Reproduce: {rule}")),
        );
        if self.scenario == Fault::Failover && !is_brief {
            lines.push(format!("           with the realism settings auroraFailures=true staleEndpointSeconds={STALE_ENDPOINT_SECONDS}"));
        }
        lines.push(self.finding());
        lines
    }
}

/// Returns this process's command line with `--only`, and without passwords.
fn replay_command(arguments: impl Iterator<Item = String>, id: &str) -> String {
    let mut words = Vec::from_iter(arguments);
    let options = words.iter().position(|word| word == "--").unwrap_or(words.len());
    words.splice(options..options, ["--only".to_owned(), id.to_owned()]);
    if let Some(old) =
        words[..options].iter().position(|word| word == "--only" || word.starts_with("--only="))
    {
        words.drain(old..=old + usize::from(words[old] == "--only"));
    }
    output::command_line(&words)
}

#[derive(Serialize)]
pub(crate) struct Report<'a> {
    #[serde(skip)]
    options: &'a TestOptions,
    /// The accepted problems of each ID.
    #[serde(skip)]
    accepted: BTreeMap<String, BTreeSet<String>>,
    scenarios: Vec<ScenarioResult>,
    pub(crate) ignored_columns: BTreeSet<String>,
    #[serde(flatten)]
    pub(crate) server: Option<ServerSummary>,
    /// Why the test is incomplete.
    error: Option<String>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(options: &'a TestOptions) -> Result<Self, TestError> {
        let error = Some("the test did not finish".to_owned());
        let report = Self {
            options,
            accepted: BTreeMap::new(),
            scenarios: Vec::new(),
            ignored_columns: BTreeSet::new(),
            server: None,
            error,
        };
        // This finds a wrong path early, and replaces the result of an earlier test.
        report.write_junit().map(|()| report)
    }

    pub(crate) fn read_accepted(&mut self) -> Result<(), TestError> {
        let Some(path) = &self.options.accepted else { return Ok(()) };
        let text = decode_text(&std::fs::read(path).map_err(TestError::file("read", path))?);
        for (number, line) in (1..).zip(text.lines()) {
            match Vec::from_iter(line.split('#').next().unwrap_or_default().split_whitespace())[..] {
                [] => {}
                [id, problem] => {
                    _ = self.accepted.entry(id.to_owned()).or_default().insert(problem.to_owned())
                }
                _ => {
                    let text = format!(
                        "line {number} of {path:?} must have an ID and a problem, as after \"Finding:\" in a report"
                    );
                    return Err(TestError::Untestable(text));
                }
            }
        }
        Ok(())
    }

    /// With JSON on standard output, the readable report serves as progress.
    fn print(&self, text: &str) {
        if self.options.output == OutputFormat::Json { print_notice(text) } else { print_line(text) }
    }

    fn start_transaction(&self, mode: ClusterMode, short_name: &str, statements: &[String]) -> String {
        let mut earlier = self.scenarios.iter().rev().filter(|other| other.mode == mode);
        let name = match earlier.clone().find(|other| other.statements == statements) {
            Some(same) => same.transaction.clone(),
            None if earlier.clone().any(|other| other.transaction == short_name) => statements.join("; "),
            None => short_name.to_owned(),
        };
        if earlier.next().is_none_or(|last| last.transaction != name) {
            self.print(&format!("\n{name} ({})", mode.argument()));
        }
        name
    }

    pub(crate) fn add(&mut self, mode: ClusterMode, label: &Label, verdict: Verdict, took: Duration) {
        let statements: Vec<String> = label.writes.iter().map(|write| write.text.clone()).collect();
        let short_name =
            if statements.is_empty() { "The whole program".to_owned() } else { describe(&label.writes) };
        let problems = self.accepted.get(&label.id).filter(|_| verdict.is_finding());
        let accepted = problems.is_some_and(|problems| problems.contains(&problem_name(verdict.problem)));
        let is_allowed =
            self.options.allow_errors && verdict.outcome == Outcome::Error && verdict.problem.is_some();
        let mut result = ScenarioResult {
            id: label.id.clone(),
            mode,
            scenario: label.fault,
            title: label.title.clone(),
            request: label.request.clone(),
            transaction: if label.request.is_some() {
                short_name.clone()
            } else {
                self.start_transaction(mode, &short_name, &statements)
            },
            short_name: label.request.clone().unwrap_or(short_name),
            statements,
            statement: label.statement.clone(),
            source: label.source.as_ref().or(verdict.race.source.as_ref()).cloned(),
            rule: label.rule.clone(),
            replay: replay_command(
                std::env::args_os().map(|word| word.to_string_lossy().into_owned()),
                &label.id,
            ),
            accepted,
            is_failure: verdict.is_finding() && !accepted && !is_allowed,
            seconds: took.as_secs_f64(),
            verdict,
        };
        if result.request.is_some() {
            if self.scenarios.iter().any(|it| it.accepted && it.acceptance_key() == result.acceptance_key()) {
                (result.accepted, result.is_failure) = (true, false);
            }
            return self.scenarios.push(result);
        }
        let (mark, suffix) = match result.verdict.outcome {
            Outcome::CannotJudge => (result.mark(), ": cannot judge"),
            Outcome::NotExercised => (result.mark(), ": not exercised"),
            _ => (result.mark(), ""),
        };
        self.print(&format!("  {mark:<7}{}{}", label.title, if accepted { ": accepted" } else { suffix }));
        let mut details = result.details();
        let is_repeated = self.scenarios.iter().any(|other| {
            (other.mode, &other.transaction, other.verdict.problem)
                == (mode, &result.transaction, result.verdict.problem)
        });
        // One bug often shows at several places. Only the first has its evidence here, and all have it in the JSON.
        if result.verdict.is_finding() && (is_repeated || !result.is_failure) {
            details.drain(1..details.len() - usize::from(result.is_failure));
        }
        details.iter().for_each(|line| self.print(&format!("         {line}")));
        self.scenarios.push(result);
    }

    fn count(&self, matches: impl Fn(&ScenarioResult) -> bool) -> usize {
        self.scenarios.iter().filter(|result| matches(result)).count()
    }

    fn print_summary(&self) {
        if !self.ignored_columns.is_empty() && self.server.is_none() {
            let names = Vec::from_iter(self.ignored_columns.iter().cloned()).join(", ");
            self.print(&format!("\nNot compared by value, because they may vary: {names}"));
        }
        for id in
            self.accepted.keys().filter(|id| self.count(|result| result.id == **id && result.accepted) == 0)
        {
            self.print(&format!("The accepted finding {id} did not occur."));
        }
        let [failed, errors, passed, skipped] =
            [Outcome::Failed, Outcome::Error, Outcome::Passed, Outcome::NotExercised]
                .map(|outcome| self.count(|result| result.verdict.outcome == outcome));
        let undecided = self.count(|result| result.verdict.outcome == Outcome::CannotJudge);
        let undecided = if undecided > 0 { format!(", {undecided} cannot be judged") } else { String::new() };
        self.print(&format!("\n{failed} failed, {errors} ended with an error, {passed} passed, {skipped} not exercised{undecided}"));
        for (text, count) in [
            ("Accepted findings", self.count(|result| result.accepted)),
            (
                "Errors whose data cannot be judged",
                self.count(|it| it.verdict.outcome == Outcome::Error && !it.verdict.judged),
            ),
            ("Skipped because of --time-limit", self.count(|result| result.verdict.message == OUT_OF_TIME)),
        ] {
            (count > 0).then(|| self.print(&format!("{text}: {count}")));
        }
    }

    fn require_judgement(&self) -> Result<(), TestError> {
        let is_unknown = |id: &&String| self.count(|result| result.id == **id) == 0;
        let text = match self.options.only.iter().find(is_unknown) {
            Some(id) => format!(
                "--only {id} names no scenario of this program, in this mode and with these options. An ID changes with its transaction's statements, so after a fix, run without --only"
            ),
            None if self.count(|result| result.verdict.judged || result.is_failure) > 0 => return Ok(()),
            None if self.count(|result| result.verdict.outcome != Outcome::NotExercised) == 0 => {
                "no scenario was exercised".to_owned()
            }
            None => "no scenario could be judged".to_owned(),
        };
        Err(TestError::Untestable(text))
    }

    /// Completes the report, and returns the result that sets the exit code.
    pub(crate) fn finish(mut self, result: Result<(), TestError>) -> Result<(), TestError> {
        // A server's findings appear only here, so an interrupted test prints them too.
        if let Some(server) =
            self.server.as_mut().filter(|it| !self.scenarios.is_empty() || !it.untested.is_empty())
        {
            server.describe(&self.scenarios).iter().for_each(|line| self.print(line));
        }
        let result = result.inspect(|()| self.print_summary()).and_then(|()| self.require_judgement());
        self.error = result.as_ref().err().map(|error| error_chain(error));
        if self.options.output == OutputFormat::Json {
            output::print_json(&self);
        }
        result.and(self.write_junit())?;
        match self.count(|result| result.is_failure) {
            0 => Ok(()),
            count => Err(TestError::Failed(count)),
        }
    }

    /// Saves what a run has left, if `--keep` asks for it.
    pub(crate) fn keep(&self, name: &str, run: &Run) -> Result<(), TestError> {
        let Some(dir) = self.options.keep.as_ref().map(|dir| dir.join(name)) else { return Ok(()) };
        let write = |file: &str, text: &str| output::write_file(&dir.join(file), text);
        std::fs::create_dir_all(&dir)
            .and_then(|()| write("output.log", &String::from_utf8_lossy(&std::fs::read(run.output.path())?)))
            .and_then(|()| {
                write(
                    "statements.log",
                    &(explain::describe_steps(run, run.trace.steps.iter()).join("\n") + "\n"),
                )
            })
            .and_then(|()| write("rows.log", &(run.changes.describe().join("\n") + "\n")))
            .map_err(TestError::file("write to", &dir))
    }

    fn write_junit(&self) -> Result<(), TestError> {
        let Some(path) = &self.options.junit else { return Ok(()) };
        output::write_xml(path, &junit::format(&self.scenarios, self.error.as_deref()))
            .map_err(TestError::file("write", path))
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it. IDs and problems are ASCII, so
/// any other encoding affects only comments.
fn decode_text(bytes: &[u8]) -> String {
    let (units, decode): (_, fn([u8; 2]) -> u16) = match bytes {
        [0xff, 0xfe, rest @ ..] => (rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => (rest, u16::from_be_bytes),
        _ => return String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}').to_owned(),
    };
    String::from_utf16_lossy(&Vec::from_iter(units.as_chunks().0.iter().copied().map(decode)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepted_findings_may_be_in_any_usual_encoding() {
        let text = "a1 race # caf\u{e9}\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16 = |encode: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(encode));
        for bytes in [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(decode_text(&bytes), text);
        }
        assert_eq!(decode_text(b"a1 race # caf\xe9"), "a1 race # caf\u{fffd}");
    }

    #[test]
    fn replay_command_selects_one_scenario_and_has_no_password() {
        let words = [
            "test",
            "--only",
            "old",
            "--url",
            "mysql://root:s3@db/app",
            "--check",
            "a = 'b'",
            "--",
            "app",
            "--only",
        ];
        assert_eq!(
            replay_command(words.into_iter().map(str::to_owned), "race-1"),
            r"test --url mysql://root@db/app --check 'a = '\''b'\''' --only race-1 -- app --only"
        );
    }
}
