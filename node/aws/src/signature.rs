//! AWS Signature Version 4 verification, for when the API is reachable from other hosts.

use axum::http::{HeaderMap, header};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use ring::{digest, hmac};

use crate::error::ApiError;

/// Maximum difference between the client's clock and ours, in either direction.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(15);
pub(crate) const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// Access keys, as pairs of key ID and secret.
pub struct AccessKeys(pub Vec<(String, String)>);

/// The parsed `Authorization` header.
struct AuthorizationHeader<'a> {
    key: &'a str,
    /// The credential scope: date, region, service and terminator.
    scope: &'a str,
    headers: &'a str,
    signature: &'a str,
}

impl<'a> AuthorizationHeader<'a> {
    fn parse(headers: &'a HeaderMap) -> Option<AuthorizationHeader<'a>> {
        let header_value =
            headers.get(header::AUTHORIZATION)?.to_str().ok()?.strip_prefix(ALGORITHM)?.strip_prefix(' ')?;
        let part = |name: &str| header_value.split(',').find_map(|part| part.trim().strip_prefix(name));
        let (key, scope) = part("Credential=")?.split_once('/')?;
        Some(AuthorizationHeader {
            key,
            scope,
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
        let signs_required_headers =
            ["host", "x-amz-date"].iter().all(|name| signed.headers.split(';').any(|one| one == *name));
        let matches_date = |day: &str| !day.is_empty() && date.starts_with(day);
        if !signs_required_headers || !signed.scope.split('/').next().is_some_and(matches_date) {
            return Err(incomplete());
        }
        let (_, secret) = self.0.iter().find(|(key_id, _)| key_id == signed.key).ok_or_else(|| {
            ApiError::new("InvalidClientTokenId", "The security token included in the request is invalid.")
        })?;
        let at = DateTime::strptime("%Y%m%dT%H%M%SZ", date).and_then(|time| time.to_zoned(TimeZone::UTC));
        let at = at.map_err(|_| incomplete())?.timestamp();
        if at.duration_since(now).abs() > MAX_CLOCK_SKEW {
            return Err(mismatch(&format!("Signature expired: {date} is more than 15 minutes from {now}")));
        }
        let request = canonical_request_digest(path, headers, signed.headers, body).ok_or_else(incomplete)?;
        let text = format!("{ALGORITHM}\n{date}\n{}\n{}", signed.scope, hex(&request));
        let mut key = hmac::Key::new(hmac::HMAC_SHA256, format!("AWS4{secret}").as_bytes());
        for part in signed.scope.split('/') {
            key = hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref());
        }
        let signature = decode_hex(signed.signature).ok_or_else(incomplete)?;
        hmac::verify(&key, text.as_bytes(), &signature).map_err(|_| {
            mismatch(
                "The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method.",
            )
        })
    }
}

/// Returns the SHA-256 digest of the canonical request, or `None` if a signed header is missing.
fn canonical_request_digest(path: &str, headers: &HeaderMap, signed: &str, body: &[u8]) -> Option<Vec<u8>> {
    let mut text = format!("POST\n{path}\n\n");
    for name in signed.split(';') {
        let values = headers.get_all(name).into_iter().map(|value| value.to_str().ok());
        let values = values.map(|value| Some(value?.split_whitespace().collect::<Vec<_>>().join(" ")));
        let values: Vec<String> = values.collect::<Option<_>>()?;
        if values.is_empty() {
            return None;
        }
        text.push_str(&format!("{name}:{}\n", values.join(",")));
    }
    text.push_str(&format!("\n{signed}\n{}", hex(digest::digest(&digest::SHA256, body).as_ref())));
    Some(digest::digest(&digest::SHA256, text.as_bytes()).as_ref().to_vec())
}

fn hex(decode_hex: &[u8]) -> String {
    decode_hex.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn decode_hex(hex: &str) -> Option<Vec<u8>> {
    let pair = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    hex.len().is_multiple_of(2).then(|| hex.as_bytes().chunks(2).map(pair).collect())?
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
            (("=c377", "=+377"), "SignatureDoesNotMatch"),
            (("host;", ""), "IncompleteSignature"),
            (("host;", "host;absent;"), "IncompleteSignature"),
            (("Signature=", "S="), "IncompleteSignature"),
            (("/20261224/", "/20261225/"), "IncompleteSignature"),
        ] {
            assert_eq!(check(&keys, change, BODY, SIGNED_AT), code, "{change:?}");
        }
    }
}
