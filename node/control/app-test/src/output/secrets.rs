//! A set of secret values, and their removal from a text.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::ops::Range;

use base64::prelude::{BASE64_STANDARD, Engine};

/// A shorter value also occurs in ordinary text, so it is recognized only in quotes, or as a whole number.
const PLAIN_LENGTH_MIN: usize = 6;
const LENGTH_MIN: usize = 4;
/// Logs shorten long values, so this many characters identify a secret.
const PREFIX_LENGTH: usize = 16;
/// The ends of the names of environment variables that hold credentials.
const VARIABLE_ENDINGS: [&str; 7] = ["PASSWORD", "PASSWD", "_PASS", "_PWD", "SECRET", "TOKEN", "_KEY"];

#[derive(Default)]
pub(super) struct Secrets(BTreeSet<String>);

impl Secrets {
    /// Returns the credentials that every program inherits.
    pub(super) fn of_environment(variables: impl Iterator<Item = (OsString, OsString)>) -> Self {
        let mut secrets = Self::default();
        for (name, value) in variables {
            if VARIABLE_ENDINGS.iter().any(|ending| name.to_string_lossy().ends_with(ending)) {
                secrets.add(&value.to_string_lossy());
            }
        }
        secrets
    }

    /// Also adds the forms in which a program may store or log the value.
    pub(super) fn add(&mut self, value: &str) {
        let value = value.trim().trim_matches('"');
        let query = format!("={}", value.replace('+', "%2B").replace('&', "%26"));
        let decoded = String::from_iter(form_urlencoded::parse(query.as_bytes()).map(|(_, text)| text));
        let encoded = String::from_iter(form_urlencoded::byte_serialize(value.as_bytes()));
        let login = BASE64_STANDARD.decode(value).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let json = serde_json::Value::from(value).to_string();
        let forms = [
            value,
            &decoded,
            &encoded,
            &encoded.replace('+', "%20"),
            &json[1..json.len() - 1],
            &value.replace('\'', "''"),
            &value.replace('\\', r"\\").replace('\'', r"\'"),
            login.as_ref().and_then(|it| it.split_once(':')).map_or("", |(_, password)| password),
        ];
        // A signed cookie has its session ID between separators, and output is printed line by line.
        let parts = decoded.split([':', '.', '|', '\n']).filter(|part| part.len() >= PREFIX_LENGTH);
        // The product's name is part of the commands that the reports print.
        let is_hidden = |form: &&str| form.len() >= LENGTH_MIN && *form != "borealis";
        self.0.extend(forms.into_iter().chain(parts).filter(is_hidden).map(str::to_owned));
    }

    pub(super) fn redact(&self, text: &str) -> String {
        let mut ranges = Vec::from_iter(url_passwords(text));
        ranges.extend(self.0.iter().flat_map(|secret| occurrences(secret, text)));
        ranges.sort_by_key(|range| range.start);
        let (mut result, mut end) = (String::new(), 0);
        for range in ranges {
            if range.start >= end {
                result += &text[end..range.start];
                result += "***";
            }
            end = end.max(range.end);
        }
        result + &text[end..]
    }
}

/// Finds a secret, also where only its start is shown.
fn occurrences<'a>(secret: &'a str, text: &'a str) -> impl Iterator<Item = Range<usize>> + 'a {
    let start = &secret[..secret.ceil_char_boundary(LENGTH_MIN)];
    let is_number = secret.bytes().all(|byte| byte.is_ascii_digit());
    let starts = text.match_indices(start).flat_map(|(at, found)| at..at + found.len());
    // Matches do not overlap, so one that starts inside another would be missed.
    starts.filter(|at| text.is_char_boundary(*at)).filter_map(move |at| {
        let shared = text[at..].chars().zip(secret.chars()).take_while(|(one, other)| one == other);
        let length: usize = shared.map(|(letter, _)| letter.len_utf8()).sum();
        let (before, after) = (&text[..at], &text[at + length..]);
        let is_secret = if length < secret.len() {
            length >= PREFIX_LENGTH || length >= LENGTH_MIN && after.starts_with('…')
        } else if is_number && length < PREFIX_LENGTH {
            !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric)
        } else {
            length >= PLAIN_LENGTH_MIN || before.ends_with(['\'', '"']) && after.starts_with(['\'', '"'])
        };
        is_secret.then_some(at..at + length)
    })
}

/// Finds the password of each `SCHEME://USER:PASSWORD@HOST`.
fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(at, separator)| {
        let start = at + separator.len();
        let authority = text[start..].split(|it: char| it.is_whitespace() || "/\"".contains(it)).next()?;
        let end = authority.rfind('@')?;
        Some(start + authority[..end].find(':')? + 1..start + end).filter(|range| !range.is_empty())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_replaced_in_each_form_and_ordinary_text_stays() {
        for (secret, text, expected) in [
            ("0123456789abcdefXYZ", "'0123456789abcdefX' '012345…' 012345", "'***' '***…' 012345"),
            ("p@ss w'rd", r"p%40ss+w%27rd p%40ss%20w%27rd p@ss w''rd p@ss w\'rd", "*** *** *** ***"),
            ("4711", "pin=4711, race-a4711b, 47110", "pin=***, race-a4711b, 47110"),
            ("test", "playground test: name='test'", "playground test: name='***'"),
            ("aaaaab", "aaaaaab", "a***"),
            ("pässwörd", "ein pässwörd", "ein ***"),
            ("", "mysql://root:pw@db:3306/a http://db:80/a@b", "mysql://root:***@db:3306/a http://db:80/a@b"),
        ] {
            let mut secrets = Secrets::default();
            secrets.add(secret);
            assert_eq!(secrets.redact(text), expected);
        }
    }

    #[test]
    fn inherited_credentials_are_secret_and_the_working_directory_is_not() {
        let variables = [("MYSQL_PWD", "hunter2"), ("STRIPE_API_KEY", "sk_123"), ("PWD", "/srv/shop")];
        let secrets =
            Secrets::of_environment(variables.into_iter().map(|(name, it)| (name.into(), it.into())));
        assert_eq!(secrets.redact("hunter2 sk_123 /srv/shop"), "*** *** /srv/shop");
    }
}
