//! Decides whether a response says the same as those of the runs without faults.

use std::collections::BTreeSet;
use std::sync::Arc;

use hyper::HeaderMap;
use hyper::header::{CONTENT_TYPE, LOCATION};
use serde_json::Value;

use super::request::path_pattern;

/// A body of at most this many bytes is compared as a whole.
const SHORT_TEXT_MAX: usize = 200;
/// The JSON keys with which an API reports an error despite a status of 200.
const ERROR_KEYS: [&str; 5] = ["error", "errors", "errorCode", "error_code", "exception"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    Same,
    Failure,
    /// Another answer, such as a form that is shown again. It may report a success or a failure.
    Other,
}

#[derive(Debug, Default)]
struct Content {
    /// The path and the value of each scalar in a JSON document.
    fields: BTreeSet<(String, String)>,
    /// The target of a redirect, a short text, the words of a page, and the booleans at the top of a document.
    signals: BTreeSet<String>,
    has_error: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    content: Arc<Content>,
}

/// Like exit codes, responses are equal if they report the same kind of outcome.
impl PartialEq for Response {
    fn eq(&self, other: &Self) -> bool {
        (self.status, self.is_failure()) == (other.status, other.is_failure())
    }
}

impl Content {
    fn add_json(&mut self, path: &[&str], value: &Value) {
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                fields.iter().for_each(|(key, value)| self.add_json(&[path, &[key]].concat(), value));
            }
            Value::Array(items) if !items.is_empty() => {
                items.iter().for_each(|item| self.add_json(path, item))
            }
            _ => {
                let text = value.to_string();
                let is_set = !["null", "false", "0", "\"\"", "[]", "{}"].contains(&text.as_str());
                self.has_error |= is_set && path.iter().take(3).any(|key| ERROR_KEYS.contains(key));
                if value.is_boolean()
                    && path.len() <= 1
                    && path.iter().all(|key| ["ok", "success", "status", "result"].contains(key))
                {
                    self.signals.insert(text.clone());
                }
                self.fields.insert((path.join("."), text));
            }
        }
    }

    /// Adds the words outside the tags. Those with a digit or an inner capital may be generated.
    fn add_words(&mut self, page: &str) {
        let texts = page.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
        let words = texts
            .flat_map(str::split_whitespace)
            .map(|word| word.trim_matches(|it: char| it.is_ascii_punctuation()));
        let is_word = |word: &&str| {
            word.starts_with(char::is_alphabetic) && word.chars().skip(1).all(char::is_lowercase)
        };
        self.signals.extend(words.filter(is_word).map(str::to_owned));
    }
}

fn common<T: Ord + Clone>(sets: impl Iterator<Item = BTreeSet<T>>) -> BTreeSet<T> {
    sets.reduce(|common, other| &common & &other).unwrap_or_default()
}

impl Response {
    pub(crate) fn new(status: u16, headers: &HeaderMap, body: &[u8]) -> Self {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let mut content = Content::default();
        if let Some(location) = header(LOCATION) {
            let path = location
                .rsplit_once("//")
                .map_or(location, |(_, rest)| rest.trim_start_matches(|it| it != '/'));
            content.signals.insert(path_pattern(path.split(['?', '#']).next().unwrap_or_default()));
        }
        match (serde_json::from_slice(body), str::from_utf8(body)) {
            (Ok(document), _) => content.add_json(&[], &document),
            (_, Ok(text))
                if body.len() <= SHORT_TEXT_MAX
                    && header(CONTENT_TYPE).is_none_or(|it| !it.contains("html")) =>
            {
                content.fields.insert((String::new(), text.to_owned()));
            }
            (_, Ok(text)) => content.add_words(text),
            (_, Err(_)) => {}
        }
        Self { status, content: Arc::new(content) }
    }

    pub(crate) fn is_failure(&self) -> bool {
        self.status >= 400 || self.content.has_error
    }

    pub(crate) fn is_server_error(&self) -> bool {
        self.status >= 500
    }

    pub(crate) fn describe(&self) -> String {
        let suffix = if self.status < 400 && self.content.has_error { " with an error" } else { "" };
        format!("answered {}{suffix}", self.status)
    }

    /// A document says the same if it has at least half of the values that all `controls` share, because the others
    /// may be data that has changed.
    pub(crate) fn meaning(&self, controls: &[&Self]) -> Meaning {
        if self.is_failure()
            && controls.iter().all(|other| other.status != self.status || !other.is_failure())
        {
            return Meaning::Failure;
        }
        let (own, others) = (&self.content, || controls.iter().map(|other| &other.content));
        let fields = common(others().map(|other| other.fields.clone()));
        let is_same =
            controls.iter().any(|it| it.status == self.status && it.is_failure() == self.is_failure())
                && common(others().map(|other| other.signals.clone())).is_subset(&own.signals)
                && own.signals.iter().all(|signal| others().any(|other| other.signals.contains(signal)))
                && 2 * fields.intersection(&own.fields).count() >= fields.len();
        if is_same { Meaning::Same } else { Meaning::Other }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(text: &str) -> Response {
        let (status, body) = text.split_once(' ').unwrap();
        let header = if status == "302" { (LOCATION, body) } else { (CONTENT_TYPE, "text/html") };
        Response::new(
            status.parse().unwrap(),
            &HeaderMap::from_iter([(header.0, header.1.parse().unwrap())]),
            body.as_bytes(),
        )
    }

    #[test]
    fn meaning_depends_on_the_status_and_on_what_the_controls_share() {
        let order = [r#"201 {"id": 1, "state": "paid"}"#, r#"201 {"id": 9, "state": "paid"}"#];
        let flag = [r#"200 {"success": true, "a": 1, "b": 2, "error": null}"#; 2];
        let page = ["200 <p id=a1>Thank you, order 1</p>", "200 <p id=b2>Thank you, order 7</p>"];
        let redirect = ["302 http://a:1/orders/1", "302 /orders/2?t=3"];
        for (controls, actual, expected) in [
            (order, r#"201 {"id": 4, "state": "paid"}"#, Meaning::Same),
            (order, r#"201 {"id": 4, "state": "failed"}"#, Meaning::Other),
            (order, r#"200 {"id": 4, "state": "paid"}"#, Meaning::Other),
            (order, "500 Sorry", Meaning::Failure),
            (flag, r#"200 {"success": false, "a": 1, "b": 2, "error": null}"#, Meaning::Other),
            (flag, r#"200 {"errors": [{"message": "no"}]}"#, Meaning::Failure),
            (["409 Taken"; 2], "409 Taken", Meaning::Same),
            (["409 Taken"; 2], "201 Taken", Meaning::Other),
            (page, "200 <p id=c>Thank you, order 3</p>", Meaning::Same),
            (page, "200 <p>Thank you, order 3</p> Payment failed.", Meaning::Other),
            (redirect, "302 /orders/5", Meaning::Same),
            (redirect, "302 /cart", Meaning::Other),
        ] {
            assert_eq!(response(actual).meaning(&controls.map(response).each_ref()), expected, "{actual}");
        }
    }
}
