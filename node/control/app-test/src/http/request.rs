//! A recorded request.

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, COOKIE, HeaderValue, UPGRADE};
use hyper::http::request::Parts;
use serde_json::Value;

/// The parameters with which one path serves several operations.
const OPERATION_PARAMETERS: [&str; 6] = ["action", "operationName", "method", "_method", "op", "cmd"];
/// A longer segment of a path is taken for a token.
const SEGMENT_MAX: usize = 24;

/// It has no `Debug`, because it contains credentials.
pub(crate) struct Request {
    pub(super) head: Parts,
    pub(super) body: Bytes,
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 2 * SEGMENT_MAX
        && text.chars().all(|it| it.is_ascii_alphabetic() || "_-.".contains(it))
}

/// Replaces the segments that may be IDs or tokens.
pub(super) fn path_pattern(path: &str) -> String {
    let mask = |segment: &str| {
        let (stem, extension) = segment.rsplit_once('.').unwrap_or((segment, ""));
        let is_small = |number: &str| number.len() == 1 && number.parse::<u8>().is_ok();
        let is_version =
            stem.strip_prefix('v').is_some_and(is_small) || is_small(stem) && is_small(extension);
        match (stem.contains(|it: char| it.is_ascii_digit()) || stem.len() > SEGMENT_MAX) && !is_version {
            true if extension.len() <= 4 && is_identifier(extension) => format!("{{id}}.{extension}"),
            true => "{id}".to_owned(),
            false if extension.len() > SEGMENT_MAX => "{id}".to_owned(),
            false => segment.to_owned(),
        }
    };
    Vec::from_iter(path.split('/').map(mask)).join("/")
}

/// Returns the first field of a GraphQL operation.
fn graphql_field(query: &str) -> Option<&str> {
    query.split_once('{')?.1.trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next()
}

impl Request {
    /// Returns whether HTTP defines the method as read-only.
    pub(crate) fn is_safe(&self) -> bool {
        self.head.method.is_safe()
    }

    /// Returns whether HTTP lets a repeated request succeed without a further effect.
    pub(crate) fn is_idempotent_write(&self) -> bool {
        self.head.method.is_idempotent() && !self.is_safe()
    }

    /// Returns the same operation as another client would send it, if a header has an idempotency key. Only one
    /// character changes, so that a UUID stays valid.
    pub(crate) fn with_other_idempotency_key(&self) -> Option<Self> {
        let mut head = self.head.clone();
        let (_, value) = head.headers.iter_mut().find(|(name, _)| name.as_str().contains("idempotency"))?;
        let mut key = value.as_bytes().to_vec();
        let last = key.iter_mut().rfind(|byte| byte.is_ascii_alphanumeric())?;
        *last = if last.eq_ignore_ascii_case(&b'f') { b'e' } else { b'f' };
        *value = HeaderValue::from_bytes(&key).ok()?;
        Some(Self { head, body: self.body.clone() })
    }

    pub(crate) fn has_cookie(&self) -> bool {
        self.head.headers.contains_key(COOKIE)
    }

    /// Returns whether it asks for another protocol, such as WebSocket.
    pub(crate) fn is_upgrade(&self) -> bool {
        self.head.headers.contains_key(UPGRADE)
    }

    pub(crate) fn has_method_of(&self, other: &Self) -> bool {
        self.head.method == other.head.method
    }

    /// Returns the parameters of the query, of a form, or at the top of a JSON document.
    pub(super) fn parameters(&self) -> Vec<(String, String)> {
        let mut all = Vec::from_iter(
            form_urlencoded::parse(self.head.uri.query().unwrap_or("").as_bytes()).into_owned(),
        );
        let content_type = self.head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        if let Ok(Value::Object(fields)) = serde_json::from_slice(&self.body) {
            all.extend(
                fields.into_iter().filter_map(|(name, value)| Some((name, value.as_str()?.to_owned()))),
            );
        } else if content_type.is_some_and(|text| text.contains("x-www-form-urlencoded")) {
            all.extend(form_urlencoded::parse(&self.body).into_owned());
        }
        all
    }

    /// Returns the operation, if one path serves several.
    pub(super) fn operation(&self) -> Option<String> {
        let parameters = self.parameters();
        let value =
            |key: &str| parameters.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str());
        let mut operations =
            OPERATION_PARAMETERS.into_iter().filter_map(value).chain(value("query").and_then(graphql_field));
        operations.find(|text| is_identifier(text)).map(str::to_owned)
    }

    #[cfg(test)]
    pub(crate) fn of(method: &str, target: &str, headers: &[(&str, &str)], body: &str) -> Self {
        let builder = hyper::Request::builder().method(method).uri(target);
        let builder = headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, *value));
        Self { head: builder.body(()).unwrap().into_parts().0, body: body.to_owned().into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_idempotency_key_differs_and_keeps_its_format() {
        for (name, key, expected) in [
            ("Idempotency-Key", "\"7c9e6679-7425\"", Some("\"7c9e6679-742f\"")),
            ("X-Idempotency-Token", "7C9F", Some("7C9e")),
            ("Idempotency-Key", "", None),
            ("X-Api-Key", "7c9e", None),
        ] {
            let other = Request::of("POST", "/orders", &[(name, key)], "").with_other_idempotency_key();
            assert_eq!(other.as_ref().map(|it| it.head.headers[name].to_str().unwrap()), expected);
        }
    }
}
