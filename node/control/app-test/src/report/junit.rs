//! The report as JUnit XML.

use super::result::ScenarioResult;
use crate::judge::verdict::Outcome;
use crate::output::escape_xml as escape;

pub(crate) fn format(scenarios: &[ScenarioResult], error: Option<&str>) -> String {
    let is_skipped = |result: &ScenarioResult| {
        !result.is_failure()
            && result.outcome != Outcome::Passed
            && (result.outcome != Outcome::Error || !result.judged)
    };
    let (errors, failures) =
        (usize::from(error.is_some()), scenarios.iter().filter(|it| it.is_failure()).count());
    let (tests, skipped) = (scenarios.len() + errors, scenarios.iter().filter(|it| is_skipped(it)).count());
    let mut lines = vec![
        r#"<?xml version="1.0" encoding="UTF-8"?>"#.to_owned(),
        format!(
            r#"<testsuite name="borealis" tests="{tests}" failures="{failures}" errors="{errors}" skipped="{skipped}">"#
        ),
    ];
    for result @ ScenarioResult { id, mode, short_name, title, seconds, message, output, .. } in scenarios {
        let (mode, name) = (mode.argument(), escape(&format!("{short_name}: {title} [{id}]")));
        lines.push(format!(r#"  <testcase classname="{mode}" name="{name}" time="{seconds:.3}">"#));
        let (message, details) = (escape(message), escape(&result.details().join("\n")));
        if result.is_failure() {
            lines.push(format!(r#"    <failure message="{message}">{details}</failure>"#));
            lines.push(format!("    <system-out>{}</system-out>", escape(&output.join("\n"))));
        } else if is_skipped(result) {
            lines.push(format!(r#"    <skipped message="{message}"/>"#));
        }
        lines.push("  </testcase>".to_owned());
    }
    if let Some(message) = error.map(escape) {
        lines.push(format!(
            r#"  <testcase classname="borealis" name="test"><error message="{message}"/></testcase>"#
        ));
    }
    lines.join("\n") + "\n</testsuite>\n"
}
