//! Derives new requests from recorded ones: as another client would send them, or with a renewed token.

use std::collections::BTreeMap;

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::{
    CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue, TRANSFER_ENCODING,
};
use jiff::civil::DateTime;
use serde_json::Value;

use super::request::is_idempotency_header;
use super::secrets::{is_secret_name, is_token_name, secrets_of_headers};
use super::wire::WireRequest;
use super::{Request, Response};

/// Maps old tokens to new ones.
pub(crate) type Replacements = BTreeMap<String, String>;

fn replace(text: &str, replacements: &Replacements) -> String {
    let encode = |value: &str| String::from_iter(form_urlencoded::byte_serialize(value.as_bytes()));
    replacements.iter().fold(text.to_owned(), |text, (old, new)| match text.contains(old) {
        true => text.replace(old, new),
        false => text.replace(&encode(old), &encode(new)),
    })
}

fn is_credential_header(name: &HeaderName) -> bool {
    (is_token_name(name.as_str()) || is_secret_name(name.as_str())) && !is_idempotency_header(name)
}

/// Returns whether a field refers to a row or to the client, instead of describing the work.
fn is_reference(name: &str, value: &str) -> bool {
    let has_id_name = ["id", "ids"].contains(&name)
        || ["_id", "_id]", "Id", "ID", "_ids", "Ids"].iter().any(|it| name.ends_with(it));
    has_id_name || is_token_name(name) || value.parse::<f64>().is_ok()
}

fn copy_texts(name: &str, own: &mut Value, other: &Value) {
    match (own, other) {
        (Value::Object(own), Value::Object(other)) => {
            for (name, value) in own {
                other.get(name).inspect(|other| copy_texts(name, value, other));
            }
        }
        (Value::Array(own), Value::Array(other)) => {
            own.iter_mut().zip(other).for_each(|(own, other)| copy_texts(name, own, other));
        }
        (Value::String(own), Value::String(other)) if !is_reference(name, own) => own.clone_from(other),
        _ => {}
    }
}

impl Request {
    pub(crate) fn target(&self) -> &str {
        self.head.uri.path_and_query().map_or("/", |target| target.as_str())
    }

    /// Returns `None` if the parts are invalid, or if the body would have to be compressed.
    fn with(&self, target: &str, mut headers: HeaderMap, body: Bytes) -> Option<Self> {
        let mut head = self.head.clone();
        if let Some(WireRequest { head: wire, body: bytes }) = head.extensions.get_mut() {
            if target != self.target() {
                let version = wire.line.rsplit(|byte| *byte == b' ').next()?;
                wire.line =
                    [self.head.method.as_str().as_bytes(), target.as_bytes(), version].join(&b' ').into();
            }
            if body != self.body {
                if headers.contains_key(CONTENT_ENCODING) || body.is_empty() {
                    return None;
                }
                *bytes = match headers.contains_key(TRANSFER_ENCODING) {
                    true => {
                        [format!("{:x}\r\n", body.len()).as_bytes(), &body, b"\r\n0\r\n\r\n"].concat().into()
                    }
                    false => headers.insert(CONTENT_LENGTH, body.len().into()).map(|_| body.clone())?,
                };
            }
        }
        (head.uri, head.headers) = (target.parse().ok()?, headers);
        Some(Self { head, body })
    }

    pub(crate) fn with_tokens(&self, replacements: &Replacements) -> Option<Self> {
        let mut headers = self.head.headers.clone();
        for value in headers.values_mut() {
            if let Ok(text) = value.to_str() {
                *value = replace(text, replacements).parse().ok()?;
            }
        }
        let body =
            str::from_utf8(&self.body).map_or(self.body.clone(), |text| replace(text, replacements).into());
        self.with(&replace(self.target(), replacements), headers, body)
    }

    /// Returns the same operation as another client would send it, if a header has an idempotency key. Only one
    /// character changes, so that a UUID stays valid.
    pub(crate) fn with_other_idempotency_key(&self) -> Option<Self> {
        let mut head = self.head.clone();
        let (_, value) = head.headers.iter_mut().find(|(name, _)| is_idempotency_header(name))?;
        let mut key = value.as_bytes().to_vec();
        let last = key.iter_mut().rfind(|byte| byte.is_ascii_alphanumeric())?;
        *last = if last.eq_ignore_ascii_case(&b'f') { b'e' } else { b'f' };
        *value = HeaderValue::from_bytes(&key).ok()?;
        Some(Self { head, body: self.body.clone() })
    }

    fn token_parameters(&self) -> BTreeMap<String, String> {
        self.parameters()
            .into_iter()
            .filter(|(name, value)| is_token_name(name) && !value.is_empty())
            .collect()
    }

    /// Returns the values that say who sends it: those of the headers, or else those of the parameters.
    pub(crate) fn credentials(&self) -> Vec<String> {
        let headers = self.head.headers.iter().filter(|(name, _)| is_credential_header(name));
        let headers = HeaderMap::from_iter(headers.map(|(name, value)| (name.clone(), value.clone())));
        match secrets_of_headers(&headers) {
            values if values.is_empty() => self.token_parameters().into_values().collect(),
            values => values,
        }
    }

    /// Returns the same operation as the client of `other` would send it.
    pub(crate) fn with_credentials_of(&self, other: &Self) -> Option<Self> {
        let (mut tokens, own) = (other.token_parameters(), self.token_parameters().into_iter());
        let mut request =
            self.with_tokens(&own.filter_map(|(name, old)| Some((old, tokens.remove(&name)?))).collect())?;
        for (name, value) in request.head.headers.iter_mut().filter(|(name, _)| is_credential_header(name)) {
            other.head.headers.get(name).inspect(|other| value.clone_from(other));
        }
        (request.credentials() != self.credentials()).then(|| request.into_new_operation())
    }

    fn into_new_operation(self) -> Self {
        self.with_other_idempotency_key().unwrap_or(self)
    }

    fn body_with_texts_of(&self, other: &Self) -> Option<Bytes> {
        if let Ok(mut document) = serde_json::from_slice::<Value>(&self.body) {
            let original = document.clone();
            copy_texts("", &mut document, &serde_json::from_slice(&other.body).ok()?);
            return (document != original).then(|| document.to_string().into());
        }
        self.head
            .headers
            .get(CONTENT_TYPE)?
            .to_str()
            .ok()
            .filter(|it| it.contains("x-www-form-urlencoded"))?;
        let others = BTreeMap::from_iter(form_urlencoded::parse(&other.body));
        let mut form = form_urlencoded::Serializer::new(String::new());
        for (name, value) in form_urlencoded::parse(&self.body) {
            form.append_pair(
                &name,
                others.get(&name).filter(|_| !is_reference(&name, &value)).unwrap_or(&value),
            );
        }
        Some(form.finish().into())
    }

    /// Returns this request with the texts of another one of its route, and with that one's whole body. Both still have
    /// this path, so they tend to work on the same rows.
    pub(crate) fn with_values_of(&self, other: &Self) -> Vec<Self> {
        let has_same_type = self.head.headers.get(CONTENT_TYPE) == other.head.headers.get(CONTENT_TYPE);
        let is_new = has_same_type && self.target() != other.target();
        let bodies = self.body_with_texts_of(other).into_iter().chain(is_new.then(|| other.body.clone()));
        let bodies = bodies.filter(|body| *body != self.body);
        let requests = bodies.filter_map(|body| self.with(self.target(), self.head.headers.clone(), body));
        requests.map(Self::into_new_operation).collect()
    }

    /// Returns copies of this request that each also change one text of its response.
    pub(crate) fn with_fields_of(&self, response: &Response) -> impl Iterator<Item = Self> {
        response.texts().filter_map(|(name, text)| {
            let mut document = serde_json::from_slice::<Value>(&self.body).ok()?;
            let mut fields = document.as_object_mut()?;
            if fields.len() == 1 && fields.values().all(Value::is_object) {
                fields = fields.values_mut().next()?.as_object_mut()?;
            }
            let is_text =
                !is_reference(name, &text) && text.trim_end_matches('Z').parse::<DateTime>().is_err();
            if !is_text
                || is_secret_name(name)
                || fields.insert(name.to_owned(), (text + "x").into()).is_some()
            {
                return None;
            }
            let request = self.with(self.target(), self.head.headers.clone(), document.to_string().into())?;
            Some(request.into_new_operation())
        })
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

    #[test]
    fn other_client_brings_its_headers_and_its_tokens() {
        let form = ("content-type", "application/x-www-form-urlencoded");
        let request = |target, cookie, body| Request::of("POST", target, &[form, ("cookie", cookie)], body);
        let own = request("/like?post=1", "sid=session-1", "csrf_token=a%2Bbcdef&stars=5");
        let other =
            own.with_credentials_of(&request("/cart", "sid=session-2", "csrf_token=g%2Fhijkl")).unwrap();
        assert_eq!((other.target(), other.credentials()), ("/like?post=1", vec!["session-2".to_owned()]));
        assert_eq!(other.body, "csrf_token=g%2Fhijkl&stars=5");
        assert!(own.with_credentials_of(&own).is_none());
    }

    #[test]
    fn other_field_is_a_text_that_only_the_response_has() {
        let post = r#"{"post":{"at":"2027-01-02T10:07:30Z","author":{"name":"a"},"body":"b","id":"c","n":1,"note":null,"title":"d"}}"#;
        let response = Response::new(200, &HeaderMap::new(), post.as_bytes());
        for (own, expected) in [
            (r#"{"body":"b","note":""}"#, &[r#"{"body":"b","note":"","title":"dx"}"#][..]),
            (
                r#"{"post":{"body":"b"}}"#,
                &[r#"{"post":{"body":"b","note":"x"}}"#, r#"{"post":{"body":"b","title":"dx"}}"#],
            ),
            ("body=b", &[]),
        ] {
            let request = Request::of("PATCH", "/posts/1", &[], own);
            assert_eq!(Vec::from_iter(request.with_fields_of(&response).map(|it| it.body)), expected);
        }
    }

    #[test]
    fn other_values_keep_the_references() {
        for (content_type, own, other, expected) in [
            (
                "application/json",
                r#"{"params":[1,"2","a"],"task":{"listId":"x","title":"b"}}"#,
                r#"{"params":[3,"4","c"],"task":{"listId":"y","title":"d"}}"#,
                r#"{"params":[1,"2","c"],"task":{"listId":"x","title":"d"}}"#,
            ),
            (
                "application/x-www-form-urlencoded",
                "list_id=x&title=a&n=1",
                "list_id=y&title=b+c",
                "list_id=x&title=b+c&n=1",
            ),
        ] {
            let request = |target, body| Request::of("POST", target, &[("content-type", content_type)], body);
            let variants = request("/lists/1", own).with_values_of(&request("/lists/2", other));
            assert!(variants.iter().all(|it| it.target() == "/lists/1"));
            assert_eq!(Vec::from_iter(variants.into_iter().map(|it| it.body)), [expected, other]);
        }
    }
}
