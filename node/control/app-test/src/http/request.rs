//! A recorded request.

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, COOKIE, HeaderName, UPGRADE};
use hyper::http::request::Parts;
use serde_json::Value;

use crate::observation::sql_text::words_of;

/// The parameters with which one path serves several operations.
const OPERATION_PARAMETERS: [&str; 6] = ["action", "operationName", "method", "_method", "op", "cmd"];
const READ_VERBS: [&str; 5] = ["find", "get", "is", "list", "search"];
const ASSET_DESTINATIONS: [&str; 4] = ["font", "image", "script", "style"];
const ASSET_EXTENSIONS: [&str; 13] =
    ["css", "gif", "ico", "jpeg", "jpg", "js", "map", "mjs", "png", "svg", "webp", "woff", "woff2"];
/// A longer segment of a path is taken for a token.
const SEGMENT_MAX: usize = 24;

/// It has no `Debug`, because it contains credentials.
pub(crate) struct Request {
    pub(super) head: Parts,
    pub(super) body: Bytes,
}

pub(super) fn is_idempotency_header(name: &HeaderName) -> bool {
    name.as_str().contains("idempotency")
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 2 * SEGMENT_MAX
        && text.chars().all(|it| it.is_ascii_alphabetic() || "_-.".contains(it))
}

/// Accepts `getUser` and `users.list`, but not `getOrCreateUser` or `listing`.
fn names_a_read(operation: &str) -> bool {
    let name = operation.rsplit('.').next().unwrap_or_default();
    let words = words_of(name);
    words.first().is_some_and(|verb| READ_VERBS.contains(&verb.as_str()))
        && !words.iter().any(|word| ["and", "or"].contains(&word.as_str()))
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

    /// Returns whether its method, its GraphQL operation or the name of its procedure says that it only reads.
    pub(crate) fn is_declared_read(&self) -> bool {
        let query = || {
            self.parameters()
                .into_iter()
                .find(|(name, text)| name == "query" && graphql_field(text).is_some())
        };
        self.is_safe()
            || match query() {
                Some((_, text)) => {
                    ["{", "query"].iter().any(|it| text.trim_start().starts_with(it))
                        && !text.contains("mutation")
                }
                None => self.operation().is_some_and(|name| names_a_read(&name)),
            }
    }

    /// Returns whether HTTP lets a repeated request succeed without a further effect.
    pub(crate) fn is_idempotent_write(&self) -> bool {
        self.head.method.is_idempotent() && !self.is_safe()
    }

    pub(crate) fn has_idempotency_key(&self) -> bool {
        self.head.headers.keys().any(is_idempotency_header)
    }

    /// Returns the directory of a script, a style sheet, an image or a font.
    pub(crate) fn asset_directory(&self) -> Option<&str> {
        let (directory, file) = self.head.uri.path().rsplit_once('/')?;
        let destination = self.head.headers.get("sec-fetch-dest").and_then(|value| value.to_str().ok());
        let is_asset = destination.is_some_and(|it| ASSET_DESTINATIONS.contains(&it))
            || file.rsplit_once('.').is_some_and(|(_, extension)| ASSET_EXTENSIONS.contains(&extension));
        (self.is_safe() && is_asset).then_some(directory)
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
    fn procedure_or_graphql_operation_can_declare_a_read() {
        for (body, expected) in [
            (r#"{"method": "getMe"}"#, true),
            (r#"{"method": "users.list_all"}"#, true),
            (r#"{"query": "query Me { me { id } }"}"#, true),
            (r#"{"method": "getOrCreateUser"}"#, false),
            (r#"{"method": "issueRefund"}"#, false),
            (r#"{"method": "list.delete"}"#, false),
            (r#"{"query": "mutation { getToken { id } }"}"#, false),
            (r#"{"query": "query text"}"#, false),
        ] {
            assert_eq!(Request::of("POST", "/", &[], body).is_declared_read(), expected, "{body}");
        }
    }
}
