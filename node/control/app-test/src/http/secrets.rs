//! Keeps cookies and credentials out of reports. A report never shows a header or a body, but a row or the server's
//! log may contain the same values.

use std::collections::BTreeSet;

use hyper::HeaderMap;
use serde_json::Value;

use super::Request;

const SECRET_WORDS: [&str; 10] =
    ["authorization", "cookie", "passw", "pwd", "secret", "token", "session", "apikey", "credential", "csrf"];
/// A shorter value would also match ordinary text.
const SECRET_MIN: usize = 6;
/// A report shortens long values, so this many characters identify a secret.
const PREFIX_LENGTH: usize = 16;

pub(crate) fn is_secret_name(name: &str) -> bool {
    let name = name.to_lowercase().replace(['_', '-'], "");
    SECRET_WORDS.iter().any(|word| name.contains(word))
}

#[derive(Clone, Default)]
pub(crate) struct Secrets(BTreeSet<String>);

impl Secrets {
    pub(crate) fn add(&mut self, value: &str) {
        let value = value.trim().trim_matches('"');
        self.0.extend((value.len() >= SECRET_MIN).then(|| value.to_owned()));
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    fn add_json(&mut self, name: &str, value: &Value) {
        match value {
            Value::Object(fields) => fields.iter().for_each(|(name, value)| self.add_json(name, value)),
            Value::Array(items) => items.iter().for_each(|item| self.add_json(name, item)),
            Value::String(text) if is_secret_name(name) => self.add(text),
            _ => {}
        }
    }

    pub(super) fn add_message(&mut self, headers: &HeaderMap, body: &[u8]) {
        for (name, value) in headers.iter().filter(|(name, _)| is_secret_name(name.as_str())) {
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
        for (_, value) in
            request.parameters().iter().filter(|(name, _)| is_secret_name(name) || name == "key")
        {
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
}
