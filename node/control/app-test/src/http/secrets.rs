//! Finds the cookies and credentials in HTTP messages. A report never shows a header or a body, but a row or the
//! server's log may contain the same values.

use std::sync::LazyLock;

use fancy_regex::Regex;
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use serde_json::Value;

use super::Request;
use super::request::path_pattern;

/// A name with one of these holds what a person has chosen, which may be short, a number or an ordinary word.
const PASSWORD_WORDS: [&str; 6] = ["passw", "passphrase", "passcode", "pwd", "secret", "credential"];
const TOKEN_WORDS: [&str; 7] = ["authoriz", "authkey", "cookie", "token", "session", "apikey", "csrf"];
/// These count only as the last word of a name.
const PASSWORD_ENDINGS: [&str; 3] = ["pass", "otp", "pin"];
const TOKEN_ENDINGS: [&str; 3] = ["key", "auth", "signature"];
/// A shorter value is no token.
const TOKEN_LENGTH_MIN: usize = 6;
/// A value of this length may be a token although it has no name of its own.
const UNNAMED_LENGTH_MIN: usize = 16;

/// Each finds names and their values: in a multipart form, in XML, and in GraphQL or a document inside a string.
static FIELD_PATTERNS: LazyLock<[Regex; 3]> = LazyLock::new(|| {
    [
        r#"(?i:content-disposition):[^\r\n]*?[; ]name="?([^";\r\n]+)[^\r\n]*\r\n(?:[^\r\n]+\r\n)*\r\n((?s:.*?))\r\n--"#,
        r"<([A-Za-z0-9_:.-]+)[^<>]*>(?:<!\[CDATA\[)?([^<]+?)(?:\]\]>)?</",
        r#"([A-Za-z0-9_]+)"?[ \t\r\n]*[:=][ \t\r\n]*("(?:[^"\\]|\\.)*"|[0-9]+|\$[A-Za-z0-9_]+)"#,
    ]
    .map(|pattern| Regex::new(pattern).expect("the pattern is valid"))
});

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Secrecy {
    Public,
    /// The value is inside an object such as `session`, which also has ordinary fields.
    NearToken,
    Token,
    Password,
}

fn has_word(name: &str, words: &[&str]) -> bool {
    let name = name.to_lowercase().replace(['_', '-'], "");
    words.iter().any(|word| name.contains(word))
}

pub(crate) fn is_secret_name(name: &str) -> bool {
    has_word(name, &PASSWORD_WORDS) || has_word(name, &TOKEN_WORDS)
}

pub(super) fn is_token_name(name: &str) -> bool {
    secrecy_of(name) == Secrecy::Token
}

/// Returns `pass` for `user[pass]`, and `key` for `accessKey` or `X-API-KEY`.
fn last_word(name: &str) -> String {
    let word =
        name.split(|it: char| !it.is_ascii_alphabetic()).rfind(|it| !it.is_empty()).unwrap_or_default();
    let is_boundary = |pair: &[u8]| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase();
    word[word.as_bytes().windows(2).rposition(is_boundary).map_or(0, |at| at + 1)..].to_lowercase()
}

fn secrecy_of(name: &str) -> Secrecy {
    let ending = last_word(name);
    if has_word(name, &PASSWORD_WORDS) || PASSWORD_ENDINGS.contains(&ending.as_str()) {
        Secrecy::Password
    } else if has_word(name, &TOKEN_WORDS) || TOKEN_ENDINGS.contains(&ending.as_str()) {
        Secrecy::Token
    } else {
        Secrecy::Public
    }
}

#[derive(Default)]
struct Collector {
    values: Vec<String>,
    /// The JSON document that is being read, whose `variables` a GraphQL query may name.
    document: Value,
}

impl Collector {
    fn add(&mut self, secrecy: Secrecy, value: &str) {
        let is_secret = match secrecy {
            Secrecy::Public => false,
            Secrecy::NearToken => value.len() >= UNNAMED_LENGTH_MIN && !value.contains([' ', ':']),
            Secrecy::Token => value.len() >= TOKEN_LENGTH_MIN,
            Secrecy::Password => !["true", "false", "null"].contains(&value),
        };
        self.values.extend(is_secret.then(|| value.to_owned()));
    }

    fn add_json(&mut self, secrecy: Secrecy, value: &Value) {
        match value {
            Value::Object(fields) => {
                let inherited = if secrecy == Secrecy::Token { Secrecy::NearToken } else { secrecy };
                fields.iter().for_each(|(name, value)| self.add_json(secrecy_of(name).max(inherited), value));
            }
            Value::Array(items) => items.iter().for_each(|item| self.add_json(secrecy, item)),
            Value::String(text) => {
                self.add(secrecy, text);
                self.add_text(text);
            }
            Value::Number(number) => self.add(secrecy, &number.to_string()),
            Value::Bool(_) | Value::Null => {}
        }
    }

    fn add_text(&mut self, text: &str) {
        for field in FIELD_PATTERNS.iter().flat_map(|pattern| pattern.captures_iter(text)).flatten() {
            let (secrecy, value) = (secrecy_of(&field[1]), &field[2]);
            if secrecy == Secrecy::Public {
                continue;
            }
            let variable = value.strip_prefix('$').and_then(|name| self.document["variables"].get(name));
            let text = match variable.cloned().or_else(|| serde_json::from_str(value).ok()) {
                Some(Value::String(text)) => text,
                Some(Value::Number(number)) => number.to_string(),
                _ => value.to_owned(),
            };
            self.add(secrecy, &text);
        }
    }

    fn add_form(&mut self, form: &[u8]) {
        for (name, value) in form_urlencoded::parse(form) {
            self.add_json(secrecy_of(&name), &Value::from(value));
        }
    }

    fn add_headers(&mut self, headers: &HeaderMap) {
        for (name, value) in headers {
            let text = String::from_utf8_lossy(value.as_bytes());
            let cookies = text.split(';').filter_map(|cookie| Some(cookie.split_once('=')?.1));
            match name.as_str() {
                "cookie" => cookies.for_each(|value| self.add(Secrecy::Token, value)),
                "set-cookie" => cookies.take(1).for_each(|value| self.add(Secrecy::Token, value)),
                // These list the names of other headers.
                name if name.starts_with("access-control-") => {}
                name => self.add(secrecy_of(name), text.rsplit(' ').next().unwrap_or_default()),
            }
        }
    }

    /// Returns false if the body is no JSON document.
    fn add_document(&mut self, body: &[u8]) -> bool {
        let Ok(document) = serde_json::from_slice::<Value>(body) else { return false };
        self.document.clone_from(&document);
        self.add_json(Secrecy::Public, &document);
        true
    }
}

pub(super) fn secrets_of_headers(headers: &HeaderMap) -> Vec<String> {
    secrets_of_response(headers, &[])
}

pub(super) fn secrets_of_response(headers: &HeaderMap, body: &[u8]) -> Vec<String> {
    let mut collector = Collector::default();
    collector.add_headers(headers);
    collector.add_document(body);
    collector.values
}

impl Request {
    pub(crate) fn secrets(&self) -> Vec<String> {
        secrets_of_request(self)
    }

    /// Returns whether its query or its body has a password, as that of a login does.
    pub(crate) fn has_password(&self) -> bool {
        let texts = [self.head.uri.query().unwrap_or_default().as_bytes(), &self.body];
        texts.iter().any(|text| has_word(&String::from_utf8_lossy(text), &PASSWORD_WORDS))
    }
}

pub(super) fn secrets_of_request(Request { head, body, .. }: &Request) -> Vec<String> {
    let mut collector = Collector::default();
    collector.add_headers(&head.headers);
    collector.add_form(head.uri.query().unwrap_or_default().as_bytes());
    let is_token = |segment: &&str| segment.len() >= UNNAMED_LENGTH_MIN && path_pattern(segment) != *segment;
    collector.values.extend(head.uri.path().split('/').filter(is_token).map(str::to_owned));
    if !collector.add_document(body) {
        let content_type = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        if content_type.is_none_or(|text| text.contains("x-www-form-urlencoded")) {
            collector.add_form(body);
        }
        collector.add_text(&String::from_utf8_lossy(body));
    }
    collector.values
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::redact_with;

    #[test]
    fn values_of_cookies_and_credentials_are_replaced_even_if_they_are_cut_off() {
        let headers = [
            ("cookie", "lang=en; sid=0123456789abcdefXYZ"),
            ("authorization", "Bearer tok.en"),
            ("x-api-key", "k3y-k3y"),
        ];
        let body = r#"{"user": {"password": "hunter2"}}"#;
        let secrets =
            secrets_of_request(&Request::of("POST", "/a?key=a%2Bbcdef&page=orders", &headers, body));
        let text = "id='0123456789abcdefX…' tok.en k3y-k3y /a?key=a%2Bbcdef&page=orders hunter2 en";
        assert_eq!(redact_with(&secrets, text), "id='***…' *** *** /a?key=***&page=orders *** en");
    }

    #[test]
    fn decoded_values_and_tokens_in_a_path_are_replaced() {
        let headers = [
            ("cookie", "sid=s%3A0123456789abcdefg.sig"),
            ("authorization", "Basic YW5uOmh1bnRlcjI="),
            ("x-auth-key", "k3y-k3y"),
        ];
        let request = Request::of("POST", "/reset/a1b2c3d4e5f6a7b8c9", &headers, r#"{"pass": "letmein"}"#);
        let text = "0123456789abcdefg ann hunter2 k3y-k3y /reset/a1b2c3d4e5f6a7b8c9 letmein";
        assert_eq!(redact_with(&secrets_of_request(&request), text), "*** ann *** *** /reset/*** ***");
    }

    #[test]
    fn credentials_are_found_in_each_kind_of_body_and_other_fields_are_not() {
        let part = |name, value| {
            format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
        };
        let multipart = part("city", "Lisbon") + &part("password", "hunter2") + "--b--\r\n";
        for (content_type, body, expected) in [
            ("multipart/form-data; boundary=b", multipart.as_str(), "hunter2"),
            ("application/x-www-form-urlencoded", "user[city]=Lisbon&user[pass]=hunter2", "hunter2"),
            ("text/xml", "<a><city>Lisbon</city><s:Password t='x'>hunter2</s:Password></a>", "hunter2"),
            ("application/graphql", r#"{ a(city: "Lisbon", password: "hunter\"2") }"#, "hunter\"2"),
            ("application/json", r#"{"query": "{ a(city: \"Lisbon\", pin: 4711) }"}"#, "4711"),
            (
                "application/json",
                r#"{"query": "{ a(password: $p) }", "variables": {"p": "hunter2"}}"#,
                "hunter2",
            ),
            ("application/json", r#"{"pin": 4711, "spin": 1234, "session_id": 1234}"#, "4711"),
            ("application/json", r#"{"accessKey": "hunter2", "monkey": "Lisbon"}"#, "hunter2"),
            (
                "application/json",
                r#"{"password": {"new": "hunter2"}, "session": {"state": "failed"}}"#,
                "hunter2",
            ),
        ] {
            let request = Request::of("POST", "/", &[("content-type", content_type)], body);
            assert_eq!(secrets_of_request(&request), [expected], "{body}");
        }
    }
}
