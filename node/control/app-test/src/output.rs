//! The only way by which text leaves a test: the terminal, files and the final error.
//!
//! Invariant: no text leaves with a credential that is known by then. Like standard output itself, the set of known
//! credentials belongs to the process, so that no caller can forget to pass it on.

mod secrets;

use std::io::{self, Write};
use std::path::Path;
use std::sync::LazyLock;

use node_locks::Mutex;
use serde::Serialize;

use self::secrets::Secrets;
use crate::{TestError, error_chain};

/// The JSON keys whose values are the command's own words, on which scripts rely.
const FIXED_KEYS: [&str; 7] = ["id", "mode", "scenario", "outcome", "problem", "finding", "status"];
const XML_ENTITIES: [(&str, &str); 4] = [("&", "&amp;"), ("<", "&lt;"), (">", "&gt;"), ("\"", "&quot;")];

static SECRETS: LazyLock<Mutex<Secrets>> =
    LazyLock::new(|| Mutex::new(Secrets::of_environment(std::env::vars_os())));

/// Keeps a value out of all later output.
pub fn hide_secret(value: &str) {
    SECRETS.lock().add(value);
}

fn redact(text: &str) -> String {
    SECRETS.lock().redact(text)
}

pub(crate) fn print_line(text: &str) {
    _ = writeln!(io::stdout().lock(), "{}", redact(text));
}

pub(crate) fn print_notice(text: &str) {
    _ = writeln!(io::stderr().lock(), "{}", redact(text));
}

pub(crate) fn print_json(value: &impl Serialize) {
    let document = serde_json::to_string(value).expect("a report serializes to JSON");
    _ = writeln!(io::stdout().lock(), "{}", redact_json(&document, redact));
}

pub(crate) fn write_file(path: &Path, text: &str) -> io::Result<()> {
    std::fs::write(path, redact(text))
}

/// The document's texts must come from [`escape_xml`].
pub(crate) fn write_xml(path: &Path, document: &str) -> io::Result<()> {
    std::fs::write(path, redact_xml(document, redact))
}

/// The template must have no text of the test, and every value that it prints is escaped.
pub(crate) fn write_html(path: &Path, template: &str, values: &impl Serialize) -> io::Result<()> {
    let values: serde_json::Value =
        serde_json::from_str(&redact_json(&serde_json::to_string(values)?, redact))?;
    let page = minijinja::Environment::new().render_named_str(
        "report.html",
        template,
        minijinja::value::Serde(values),
    );
    std::fs::write(path, page.map_err(io::Error::other)?)
}

/// Returns an error that the caller may print.
pub(crate) fn redact_error(error: TestError) -> TestError {
    let text = error_chain(&error);
    let redacted = redact(&text);
    if redacted == text || error.exit_code() != 2 { error } else { TestError::Untestable(redacted) }
}

/// Changes only strings, so that the document stays valid and keeps the order of its keys.
fn redact_json(document: &str, redact: impl Fn(&str) -> String) -> String {
    let (mut result, mut rest, mut previous) = (String::new(), document, String::new());
    while let Some(start) = rest.find('"') {
        let mut strings = serde_json::Deserializer::from_str(&rest[start..]).into_iter::<String>();
        let text = strings.next().and_then(Result::ok).expect("a quote starts a string");
        let (before, after) = (&rest[..start], &rest[start + strings.byte_offset()..]);
        let is_field = after.starts_with(':') && text.chars().all(|it| it.is_ascii_lowercase() || it == '_');
        let is_fixed = before == ":" && FIXED_KEYS.contains(&previous.as_str());
        let shown = if is_field || is_fixed { text.clone() } else { redact(&text) };
        result += before;
        result += &serde_json::Value::String(shown).to_string();
        rest = after;
        previous = text;
    }
    result + rest
}

/// XML cannot represent most control characters, such as those of terminal colours.
pub(crate) fn escape_xml(text: &str) -> String {
    let text = text.replace(|letter: char| letter.is_control() && !matches!(letter, '\n' | '\t'), "");
    XML_ENTITIES.iter().fold(text, |text, (letter, entity)| text.replace(letter, entity))
}

/// Changes only text and the attributes that hold text, so that the document stays valid.
fn redact_xml(document: &str, redact: impl Fn(&str) -> String) -> String {
    let (mut result, mut is_text) = (String::new(), false);
    for part in document.split_inclusive(['<', '>', '"']) {
        let content = part.trim_end_matches(['<', '>', '"']);
        if is_text {
            let entities = XML_ENTITIES.iter().rev();
            let text =
                entities.fold(content.to_owned(), |text, (letter, entity)| text.replace(entity, letter));
            result += &escape_xml(&redact(&text));
            result += &part[content.len()..];
        } else {
            result += part;
        }
        is_text = part.ends_with('>')
            || !is_text && [" name=\"", " message=\""].iter().any(|it| part.ends_with(it));
    }
    result
}

/// Returns a shell command with these words. Its URLs have no passwords, so that it works with `$MYSQL_PWD`.
pub(crate) fn command_line(words: &[String]) -> String {
    let quote = |word: &String| {
        let login =
            word.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@')).map(|(login, _)| login);
        let word = match login.and_then(|login| login.split_once(':')) {
            Some((_, password)) => word.replace(&format!(":{password}@"), "@"),
            None => word.clone(),
        };
        let is_plain = !word.is_empty()
            && word.chars().all(|letter| letter.is_alphanumeric() || "@%+=:,./-_".contains(letter));
        if is_plain { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
    };
    Vec::from_iter(words.iter().map(quote)).join(" ")
}

#[cfg(test)]
pub(crate) fn redact_with(values: &[String], text: &str) -> String {
    let mut secrets = Secrets::default();
    values.iter().for_each(|value| secrets.add(value));
    secrets.redact(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hide(text: &str) -> String {
        redact_with(&[r#"a"b<c&d\e"#, "123456", "failed", "message"].map(str::to_owned), text)
    }

    #[test]
    fn json_loses_escaped_secrets_and_keeps_its_keys_numbers_and_fixed_words() {
        let document =
            r#"{"outcome":"failed","seconds":0.123456,"message":"x a\"b<c&d\\e","rows":["123456"]}"#;
        let expected = r#"{"outcome":"failed","seconds":0.123456,"message":"x ***","rows":["***"]}"#;
        assert_eq!(redact_json(document, hide), expected);
    }

    #[test]
    fn xml_loses_escaped_secrets_and_keeps_its_markup() {
        let document = |text: &str| {
            let text = escape_xml(text);
            format!(r#"<a name="{text}" time="0.123456"><b message="{text}">{text}</b></a>"#)
        };
        assert_eq!(redact_xml(&document(r#"<a"b<c&d\e> 123456"#), hide), document("<***> ***"));
    }
}
