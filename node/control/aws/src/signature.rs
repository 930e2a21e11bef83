//! Checks the signatures of API requests, for when the API is reachable from other hosts.

use axum::http::{HeaderMap, header};
use jiff::{SignedDuration, Timestamp};
pub(crate) use node_sigv4::ALGORITHM;
use node_sigv4::{Credential, SignatureError, SignedRequest};

use crate::error::ApiError;

/// Maximum difference between the client's clock and ours, in either direction.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(15);

/// Access keys, as pairs of key ID and secret.
pub struct AccessKeys(pub Vec<(String, String)>);

/// The parsed `Authorization` header.
struct AuthorizationHeader<'a> {
    credential: &'a str,
    headers: &'a str,
    signature: &'a str,
}

impl<'a> AuthorizationHeader<'a> {
    fn parse(headers: &'a HeaderMap) -> Option<AuthorizationHeader<'a>> {
        let header_value =
            headers.get(header::AUTHORIZATION)?.to_str().ok()?.strip_prefix(ALGORITHM)?.strip_prefix(' ')?;
        let part = |name: &str| header_value.split(',').find_map(|part| part.trim().strip_prefix(name));
        Some(AuthorizationHeader {
            credential: part("Credential=")?,
            headers: part("SignedHeaders=")?,
            signature: part("Signature=")?,
        })
    }
}

impl AccessKeys {
    /// Verifies that the request is signed with one of the keys. All requests to this API are POSTs without a
    /// query string.
    pub(crate) fn verify_signature(
        &self,
        path: &str,
        headers: &HeaderMap,
        body: &[u8],
        now: Timestamp,
    ) -> Result<(), ApiError> {
        let incomplete =
            || ApiError::new("IncompleteSignature", "The request signature is incomplete or malformed");
        let mismatch = |why: &str| ApiError::new("SignatureDoesNotMatch", why);
        let signed = AuthorizationHeader::parse(headers).ok_or_else(incomplete)?;
        let date = headers.get("x-amz-date").and_then(|date| date.to_str().ok()).ok_or_else(incomplete)?;
        let credential = Credential::parse(signed.credential, date).map_err(|_| incomplete())?;
        let names: Vec<&str> = signed.headers.split(';').collect();
        if !names.contains(&"host") || !names.contains(&"x-amz-date") {
            return Err(incomplete());
        }
        let (_, secret) = self.0.iter().find(|(key_id, _)| key_id == credential.key_id).ok_or_else(|| {
            ApiError::new("InvalidClientTokenId", "The security token included in the request is invalid.")
        })?;
        if credential.signed_at.duration_since(now).abs() > MAX_CLOCK_SKEW {
            return Err(mismatch(&format!("Signature expired: {date} is more than 15 minutes from {now}")));
        }
        let values: Option<Vec<String>> = names.iter().map(|name| header_value(headers, name)).collect();
        let values = values.ok_or_else(incomplete)?;
        let headers: Vec<(&str, &str)> = names.into_iter().zip(values.iter().map(String::as_str)).collect();
        let request = SignedRequest { method: "POST", path, query: &[], headers: &headers, body };
        credential.verify(secret, &request, signed.signature).map_err(|error| match error {
            SignatureError::Malformed => incomplete(),
            SignatureError::Mismatch => mismatch(
                "The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method.",
            ),
        })
    }
}

/// Returns a header's values, separated by commas, or `None` if the header is missing or not text.
fn header_value(headers: &HeaderMap, name: &str) -> Option<String> {
    let values: Option<Vec<&str>> = headers.get_all(name).iter().map(|value| value.to_str().ok()).collect();
    values.filter(|values| !values.is_empty()).map(|values| values.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request signed by `botocore` with the key `key-1` and the secret `secret-1` at 10:00 UTC.
    const BODY: &[u8] = b"Action=DescribeDBClusters&Version=2014-10-31";
    const HEADERS: [(&str, &str); 5] = [
        ("host", "borealis-aws.borealis-system:4566"),
        ("content-type", "application/x-www-form-urlencoded; charset=utf-8"),
        ("amz-sdk-invocation-id", "a"),
        ("x-amz-date", "20261224T100000Z"),
        (
            "authorization",
            "AWS4-HMAC-SHA256 Credential=key-1/20261224/eu-west-1/rds/aws4_request, SignedHeaders=amz-sdk-invocation-id;content-type;host;x-amz-date, Signature=c37718a7595b3bfb8921d27349316d247c74c1341ce736ddb6397cbb9b03360a",
        ),
    ];
    const SIGNED_AT: &str = "2026-12-24T10:00:00Z";

    /// Replaces `old` with `new` in the headers and returns the verification's error code, or an empty string
    /// on success.
    fn check(keys: &[(&str, &str)], (old, new): (&str, &str), body: &[u8], now: &str) -> &'static str {
        let keys = keys.iter().map(|(id, secret)| ((*id).to_owned(), (*secret).to_owned())).collect();
        let pair = |(name, value): (&'static str, &str)| {
            (name.parse().expect("a name"), value.replace(old, new).parse().expect("a value"))
        };
        let headers: HeaderMap = HEADERS.into_iter().map(pair).collect();
        let checked = AccessKeys(keys).verify_signature("/", &headers, body, now.parse().expect("a time"));
        checked.err().map_or("", |fault| fault.code)
    }

    #[test]
    fn requests_of_all_sdks_are_accepted() {
        let requests: [serde_json::Value; 4] =
            serde_json::from_str(include_str!("signature/sdk_requests.json")).expect("four requests");
        let keys = AccessKeys(vec![("test".to_owned(), "test".to_owned())]);
        let now = "2026-12-27T19:51:00Z".parse().expect("a time");
        let text = |value: &serde_json::Value| value.as_str().expect("text").to_owned();
        for request in requests {
            let headers = request["headers"].as_object().expect("an object").iter();
            let headers: HeaderMap = headers
                .map(|(name, value)| (name.parse().expect("a name"), text(value).parse().expect("a value")))
                .collect();
            let verify =
                |path: &str| keys.verify_signature(path, &headers, text(&request["body"]).as_bytes(), now);
            assert_eq!(verify(&text(&request["path"])), Ok(()), "{}", request["sdk"]);
            assert_eq!(verify("/BatchExecute").map_err(|error| error.code), Err("SignatureDoesNotMatch"));
        }
    }

    #[test]
    fn only_unmodified_requests_signed_with_a_known_key_are_accepted() {
        let keys = [("other", "x"), ("key-1", "secret-1")];
        let same = ("-", "-");
        assert_eq!(check(&keys, same, BODY, SIGNED_AT), "");
        assert_eq!(check(&keys, same, BODY, "2026-12-24T10:15:00Z"), "");
        assert_eq!(check(&keys, same, BODY, "2026-12-24T10:15:01Z"), "SignatureDoesNotMatch");
        assert_eq!(check(&keys, same, BODY, "2026-12-24T09:44:59Z"), "SignatureDoesNotMatch");
        assert_eq!(check(&keys, same, b"Action=DeleteDBCluster", SIGNED_AT), "SignatureDoesNotMatch");
        assert_eq!(check(&[("key-1", "guessed")], same, BODY, SIGNED_AT), "SignatureDoesNotMatch");
        assert_eq!(check(&[], same, BODY, SIGNED_AT), "InvalidClientTokenId");
        for (change, code) in [
            (("borealis-system", "elsewhere"), "SignatureDoesNotMatch"),
            (("T100000Z", "T100001Z"), "SignatureDoesNotMatch"),
            (("=c377", "=c378"), "SignatureDoesNotMatch"),
            (("=c377", "=c37"), "IncompleteSignature"),
            (("=c377", "=+377"), "IncompleteSignature"),
            (("host;", ""), "IncompleteSignature"),
            (("host;", "host;absent;"), "IncompleteSignature"),
            (("Signature=", "S="), "IncompleteSignature"),
            (("/20261224/", "/20261225/"), "IncompleteSignature"),
        ] {
            assert_eq!(check(&keys, change, BODY, SIGNED_AT), code, "{change:?}");
        }
    }
}
