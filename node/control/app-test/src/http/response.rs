//! Decides whether a response says the same as those of the runs without faults.

use std::collections::BTreeSet;
use std::sync::Arc;

use hyper::header::{CONTENT_TYPE, LOCATION, SET_COOKIE};
use hyper::{HeaderMap, StatusCode};
use serde_json::Value;

use super::request::path_pattern;
use super::secrets::secrets_of_response;

/// A body of at most this many bytes is compared as a whole.
const SHORT_TEXT_MAX: usize = 200;
/// The JSON keys with which an API reports an error despite a status of 200.
const ERROR_KEYS: [&str; 5] = ["error", "errors", "errorCode", "error_code", "exception"];
/// The JSON keys with which an API names what it has created.
const NAME_KEYS: [&str; 9] =
    ["id", "slug", "name", "username", "login", "handle", "key", "code", "identifier"];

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
    sets_cookie: bool,
    /// The values by which later requests may refer to what this one has created.
    names: BTreeSet<String>,
    secrets: Vec<String>,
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

    /// Adds the names of the one object that a document describes, perhaps inside a wrapper.
    fn add_names(&mut self, document: &Value) {
        let Some(fields) = document.as_object() else { return };
        let wrapped = if fields.len() == 1 { fields.values().next() } else { fields.get("data") };
        for object in [document].into_iter().chain(wrapped) {
            let names = NAME_KEYS.iter().filter_map(|key| object.get(key)?.as_str());
            self.names.extend(names.filter(|name| !name.is_empty()).map(str::to_owned));
        }
    }

    /// Adds a redirect's path, and those parts of its query that may tell a success from a failure.
    fn add_location(&mut self, location: &str, status: u16) {
        let target = location.split('#').next().unwrap_or_default();
        let (url, query) = target.split_once('?').unwrap_or((target, ""));
        let path = url.split_once("//").map_or(url, |(_, rest)| rest.trim_start_matches(|it| it != '/'));
        self.signals.insert(path_pattern(path));
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            let is_word = value.chars().all(|it| it.is_ascii_lowercase() || "_- ".contains(it));
            let is_flag =
                matches!(&*value, "0" | "1") && ["error", "failed", "ok", "success"].contains(&&*name);
            self.signals.insert(format!("{name}={}", if is_word || is_flag { &value } else { "" }));
        }
        if status == StatusCode::CREATED {
            self.names.extend(path.rsplit('/').find(|segment| !segment.is_empty()).map(str::to_owned));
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
        let (sets_cookie, secrets) = (headers.contains_key(SET_COOKIE), secrets_of_response(headers, body));
        let mut content = Content { sets_cookie, secrets, ..Content::default() };
        if let Some(location) = header(LOCATION) {
            content.add_location(location, status);
        }
        match (serde_json::from_slice(body), str::from_utf8(body)) {
            (Ok(document), _) => {
                content.add_json(&[], &document);
                content.add_names(&document);
            }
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

    pub(crate) fn is_redirect(&self) -> bool {
        (300..400).contains(&self.status)
    }

    pub(crate) fn sets_cookie(&self) -> bool {
        self.content.sets_cookie
    }

    /// Returns the cookies and tokens that it carries, in an order that is the same for each response of its route.
    pub(crate) fn secrets(&self) -> &[String] {
        &self.content.secrets
    }

    pub(super) fn names(&self) -> &BTreeSet<String> {
        &self.content.names
    }

    /// Returns the names and values of the document's fields, perhaps inside a wrapper, that have a text or are null.
    pub(super) fn texts(&self) -> impl Iterator<Item = (&str, String)> {
        self.content.fields.iter().filter_map(|(path, value)| {
            let name = path.split_once('.').map_or(path.as_str(), |(_, name)| name);
            let text = serde_json::from_str::<Option<String>>(value).ok()?.unwrap_or_default();
            (!name.is_empty() && !name.contains('.')).then_some((name, text))
        })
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
            if status == "302" { b"" } else { body.as_bytes() },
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
            (redirect, "302 /orders/5?error=1", Meaning::Other),
            (["302 /cart?result=ok"; 2], "302 /cart?result=declined", Meaning::Other),
            (["302 /done?next=http://a/cart"; 2], "302 /done?next=http://b/7", Meaning::Same),
            (["302 /done?next=http://a/cart"; 2], "302 /failed?next=http://a/cart", Meaning::Other),
        ] {
            assert_eq!(response(actual).meaning(&controls.map(response).each_ref()), expected, "{actual}");
        }
    }
}
