//! The file of `--accepted` and `--write-accepted`. Each line has an ID, a problem and perhaps a comment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::result::ScenarioResult;
use crate::judge::finding::FindingId;
use crate::{TestError, output};

#[derive(Default)]
pub(super) struct AcceptedFindings(BTreeSet<FindingId>);

/// A line may also name a finding by the ID of a scenario that has it.
fn is_named(entry: &FindingId, result: &ScenarioResult) -> bool {
    let Some(finding) = &result.finding_id else { return false };
    entry.problem == finding.problem && (entry.id == finding.id || entry.id == result.id)
}

impl AcceptedFindings {
    pub(super) fn read(path: &Path) -> Result<Self, TestError> {
        let text = decode_text(&std::fs::read(path).map_err(TestError::file("read", path))?);
        let mut entries = BTreeSet::new();
        for (number, line) in (1..).zip(text.lines()) {
            match Vec::from_iter(line.split('#').next().unwrap_or_default().split_whitespace())[..] {
                [] => {}
                [id, problem] => {
                    _ = entries.insert(FindingId { id: id.to_owned(), problem: problem.to_owned() })
                }
                _ => {
                    return Err(TestError::Untestable(format!(
                        "line {number} of {path:?} must have an ID and a problem, as after \"Finding:\" in a report"
                    )));
                }
            }
        }
        Ok(Self(entries))
    }

    /// Replaces the file with one that accepts all of these results.
    pub(super) fn write(path: &Path, results: &[ScenarioResult]) -> Result<(), TestError> {
        let mut lines = BTreeMap::new();
        for result in results.iter().filter(|result| !result.is_allowed) {
            if let Some(finding @ FindingId { id, problem }) = &result.finding_id {
                let line = format!("{id} {problem}  # {}: {}\n", result.short_name, result.headline);
                lines.entry(finding).or_insert(line);
            }
        }
        output::write_file(path, &String::from_iter(lines.into_values()))
            .map_err(TestError::file("write", path))
    }

    pub(super) fn accepts(&self, result: &ScenarioResult) -> bool {
        self.0.iter().any(|entry| is_named(entry, result))
    }

    /// Accepts a finding in all scenarios that have it, once it is accepted in one.
    pub(super) fn extend_to_identical(results: &mut [ScenarioResult]) {
        let accepted =
            BTreeSet::from_iter(results.iter().filter(|it| it.accepted).map(|it| it.finding_id.clone()));
        results.iter_mut().for_each(|result| result.accepted = accepted.contains(&result.finding_id));
    }

    pub(super) fn describe_unused(&self, results: &[ScenarioResult]) -> Vec<String> {
        let unused = self.0.iter().filter(|entry| !results.iter().any(|result| is_named(entry, result)));
        let mut lines =
            Vec::from_iter(unused.map(|it| format!("The accepted finding {} did not occur.", it.id)));
        if !lines.is_empty() && results.iter().any(|result| result.request.is_some() && result.is_failure()) {
            lines.push("If the file is from Borealis 0.4.0, its IDs have changed. Review the findings, and replace it with --write-accepted.".to_owned());
        }
        lines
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
}
