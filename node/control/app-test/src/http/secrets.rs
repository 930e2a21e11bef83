//! Keeps cookies and credentials out of reports. A report never shows a header or a body, but a row or the server's
//! log may contain the same values.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::HeaderMap;
use serde_json::Value;

use super::Request;
use super::request::path_pattern;

const SECRET_WORDS: [&str; 12] = [
    "authoriz",
    "authkey",
    "cookie",
    "passw",
    "passphrase",
    "pwd",
    "secret",
    "token",
    "session",
    "apikey",
    "credential",
    "csrf",
];
/// These are secret as a whole name, or as the last word of a header's or a parameter's.
const SHORT_NAMES: [&str; 6] = ["pass", "key", "auth", "otp", "pin", "signature"];
/// A shorter value would also match ordinary text.
const SECRET_MIN: usize = 6;
/// A report shortens long values, so this many characters identify a secret.
const PREFIX_LENGTH: usize = 16;

pub(crate) fn is_secret_name(name: &str) -> bool {
    let name = name.to_lowercase().replace(['_', '-'], "");
    SECRET_WORDS.iter().any(|word| name.contains(word))
}

fn is_secret_parameter(name: &str) -> bool {
    is_secret_name(name)
        || name.to_lowercase().rsplit(['_', '-']).next().is_some_and(|word| SHORT_NAMES.contains(&word))
}

#[derive(Clone, Default)]
pub(crate) struct Secrets(BTreeSet<String>);

impl Secrets {
    /// Also adds the forms in which a server may store or log the value.
    pub(crate) fn add(&mut self, value: &str) {
        let value = value.trim().trim_matches('"');
        let query = format!("={}", value.replace('+', "%2B").replace('&', "%26"));
        let decoded = String::from_iter(form_urlencoded::parse(query.as_bytes()).map(|(_, text)| text));
        let login = BASE64_STANDARD
            .decode(value)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .unwrap_or_default();
        // A signed cookie has its session ID between separators.
        let parts = decoded.split([':', '.', '|']).filter(|part| part.len() >= PREFIX_LENGTH);
        let forms = [value, &decoded, login.split_once(':').map_or("", |(_, password)| password)]
            .into_iter()
            .chain(parts);
        self.0.extend(forms.filter(|form| form.len() >= SECRET_MIN).map(str::to_owned));
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    fn add_json(&mut self, name: &str, value: &Value) {
        match value {
            Value::Object(fields) => fields.iter().for_each(|(name, value)| self.add_json(name, value)),
            Value::Array(items) => items.iter().for_each(|item| self.add_json(name, item)),
            Value::String(text) if is_secret_parameter(name) => self.add(text),
            _ => {}
        }
    }

    pub(super) fn add_message(&mut self, headers: &HeaderMap, body: &[u8]) {
        for (name, value) in headers.iter().filter(|(name, _)| is_secret_parameter(name.as_str())) {
            let text = String::from_utf8_lossy(value.as_bytes());
            let cookies = text.split(';').filter_map(|cookie| Some(cookie.split_once('=')?.1));
            match name.as_str() {
                "cookie" => cookies.for_each(|value| self.add(value)),
                "set-cookie" => cookies.take(1).for_each(|value| self.add(value)),
                _ => self.add(text.rsplit(' ').next().unwrap_or_default()),
            }
        }
        self.add_json("", &serde_json::from_slice(body).unwrap_or_default());
    }

    pub(crate) fn add_request(&mut self, request: &Request) {
        self.add_message(&request.head.headers, &request.body);
        let is_token = |segment: &&str| segment.len() >= PREFIX_LENGTH && path_pattern(segment) != *segment;
        request.head.uri.path().split('/').filter(is_token).for_each(|segment| self.add(segment));
        for (_, value) in request.parameters().iter().filter(|(name, _)| is_secret_parameter(name)) {
            self.add(value);
            self.add(&String::from_iter(form_urlencoded::byte_serialize(value.as_bytes())));
        }
    }

    pub(crate) fn redact(&self, text: &str) -> String {
        let mut text = text.to_owned();
        // A secret sorts after its own prefixes, and must be replaced before them.
        for secret in self.0.iter().rev() {
            let (prefix, mut from) = (&secret[..secret.floor_char_boundary(PREFIX_LENGTH)], 0);
            while let Some(start) = text[from..].find(prefix).map(|offset| from + offset) {
                let shared =
                    text[start..].chars().zip(secret.chars()).take_while(|(one, other)| one == other);
                text.replace_range(start..start + shared.map(|(it, _)| it.len_utf8()).sum::<usize>(), "***");
                from = start + "***".len();
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_cookies_and_credentials_are_replaced_even_if_they_are_cut_off() {
        let headers = [
            ("cookie", "lang=en; sid=0123456789abcdefXYZ"),
            ("authorization", "Bearer tok.en"),
            ("x-api-key", "k3y-k3y"),
        ];
        let mut secrets = Secrets::default();
        secrets.add_request(&Request::of(
            "POST",
            "/a?key=a%2Bbcdef&page=orders",
            &headers,
            r#"{"user": {"password": "hunter2"}}"#,
        ));
        assert_eq!(
            secrets.redact("id='0123456789abcdefX…' tok.en k3y-k3y /a?key=a%2Bbcdef&page=orders hunter2 en"),
            "id='***…' *** *** /a?key=***&page=orders *** en"
        );
    }

    #[test]
    fn decoded_values_and_tokens_in_a_path_are_replaced() {
        let headers = [
            ("cookie", "sid=s%3A0123456789abcdefg.sig"),
            ("authorization", "Basic YW5uOmh1bnRlcjI="),
            ("x-auth-key", "k3y-k3y"),
        ];
        let mut secrets = Secrets::default();
        secrets.add_request(&Request::of(
            "POST",
            "/reset/a1b2c3d4e5f6a7b8c9",
            &headers,
            r#"{"pass": "letmein"}"#,
        ));
        assert_eq!(
            secrets.redact("0123456789abcdefg ann hunter2 k3y-k3y /reset/a1b2c3d4e5f6a7b8c9 letmein"),
            "*** ann *** *** /reset/*** ***"
        );
    }
}
