//! Verifies AWS Signature Version 4, for requests to the RDS API and for IAM authentication tokens.
//!
//! The caller extracts the signature from the headers or the query string, looks up the secret key, and decides
//! how old a signature may be. This crate signs nothing and reads no clock.

use aws_lc_rs::{digest, hmac};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The name of the only supported signing algorithm.
pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The reason why a signature is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// The credential, the date or the signature does not have the required format.
    #[error("the signature is malformed")]
    Malformed,
    /// The signature belongs to another request or another secret key.
    #[error("the signature does not match the request")]
    Mismatch,
}

/// The parts of an HTTP request that a signature covers.
pub struct SignedRequest<'a> {
    /// The HTTP method, in upper case.
    pub method: &'a str,
    /// The path, which must not contain characters that need percent-encoding.
    pub path: &'a str,
    /// The decoded query parameters, in any order and without the signature.
    pub query: &'a [(String, String)],
    /// The names and values of the signed headers, in the order in which the client lists them.
    pub headers: &'a [(&'a str, &'a str)],
    /// The request body.
    pub body: &'a [u8],
}

impl SignedRequest<'_> {
    /// Returns the "canonical request" of AWS's specification.
    fn to_canonical_text(&self) -> String {
        let mut query: Vec<_> =
            self.query.iter().map(|(name, value)| (percent_encode(name), percent_encode(value))).collect();
        query.sort_unstable();
        let query: Vec<String> = query.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let mut lines = vec![self.method.to_owned(), self.path.to_owned(), query.join("&")];
        for (name, value) in self.headers {
            lines.push(format!("{name}:{}", value.split_whitespace().collect::<Vec<_>>().join(" ")));
        }
        let names: Vec<&str> = self.headers.iter().map(|(name, _)| *name).collect();
        lines.extend([String::new(), names.join(";"), sha256_hex(self.body)]);
        lines.join("\n")
    }
}

/// The access key, time and service that a client names in a signed request. They can be trusted only after
/// [`Credential::verify`] has succeeded.
pub struct Credential<'a> {
    /// The ID of the access key.
    pub key_id: &'a str,
    /// The service that the request is for, such as `rds` or `rds-db`.
    pub service: &'a str,
    /// The time on the client's clock.
    pub signed_at: Timestamp,
    date: &'a str,
    /// The day, region, service and terminator, separated by slashes.
    scope: &'a str,
}

impl<'a> Credential<'a> {
    /// Parses `KEY/DAY/REGION/SERVICE/aws4_request` and the value of `X-Amz-Date`.
    ///
    /// # Errors
    ///
    /// Fails if either value is malformed, or if they name different days.
    pub fn parse(credential: &'a str, date: &'a str) -> Result<Credential<'a>, SignatureError> {
        let (key_id, scope) = credential.split_once('/').ok_or(SignatureError::Malformed)?;
        let [day, _region, service, "aws4_request"] = scope.split('/').collect::<Vec<_>>()[..] else {
            return Err(SignatureError::Malformed);
        };
        if date.split('T').next() != Some(day) {
            return Err(SignatureError::Malformed);
        }
        let time =
            DateTime::strptime("%Y%m%dT%H%M%SZ", date).and_then(|time| time.to_zoned_datetime(TimeZone::UTC));
        let signed_at = time.map_err(|_| SignatureError::Malformed)?.timestamp();
        Ok(Credential { key_id, service, signed_at, date, scope })
    }

    /// Verifies a request's signature, which is in lowercase hexadecimal, with the access key's secret.
    ///
    /// # Errors
    ///
    /// Fails if the signature is malformed or does not match.
    pub fn verify(
        &self,
        secret: &str,
        request: &SignedRequest<'_>,
        signature: &str,
    ) -> Result<(), SignatureError> {
        let signature = decode_hex(signature).ok_or(SignatureError::Malformed)?;
        let request_digest = sha256_hex(request.to_canonical_text().as_bytes());
        let text = format!("{ALGORITHM}\n{}\n{}\n{request_digest}", self.date, self.scope);
        let mut key = hmac::Key::new(hmac::HMAC_SHA256, format!("AWS4{secret}").as_bytes());
        for part in self.scope.split('/') {
            key = hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref());
        }
        // `hmac::verify` compares in constant time, so the response time reveals nothing about the valid signature.
        hmac::verify(&key, text.as_bytes(), &signature).map_err(|_| SignatureError::Mismatch)
    }
}

/// Splits a query string into its decoded names and values.
pub fn parse_query(query: &str) -> Vec<(String, String)> {
    let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| (percent_decode(name), percent_decode(value))).collect()
}

fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn percent_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

fn sha256_hex(bytes: &[u8]) -> String {
    digest::digest(&digest::SHA256, bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Decodes lowercase hexadecimal digits.
fn decode_hex(text: &str) -> Option<Vec<u8>> {
    if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return None;
    }
    text.as_bytes().chunks(2).map(decode_hex_pair).collect()
}

fn decode_hex_pair(pair: &[u8]) -> Option<u8> {
    let [high, low] = *pair else { return None };
    u8::try_from(char::from(high).to_digit(16)? * 16 + char::from(low).to_digit(16)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_is_sorted_by_name_and_encoded_in_one_way() {
        let query = parse_query("a-b=%2f%7E&a=x%20y+z&%C3%A9=%&empty");
        let request = SignedRequest {
            method: "GET",
            path: "/",
            query: &query,
            headers: &[("host", " a  b ")],
            body: b"",
        };
        let text = request.to_canonical_text();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(
            lines[..6],
            ["GET", "/", "%C3%A9=%25&a=x%20y%2Bz&a-b=%2F~&empty=", "host:a b", "", "host"]
        );
    }

    #[test]
    fn credential_needs_a_complete_scope_for_the_day_of_its_date() {
        let date = "20261224T100000Z";
        let credential =
            Credential::parse("key/20261224/eu-west-1/rds/aws4_request", date).expect("it is valid");
        assert_eq!((credential.key_id, credential.service), ("key", "rds"));
        assert_eq!(credential.signed_at.to_string(), "2026-12-24T10:00:00Z");
        for (text, date) in [
            ("key", date),
            ("key/20261224/eu-west-1/rds", date),
            ("key/20261224/eu-west-1/rds/aws4_request/more", date),
            ("key/2026/eu-west-1/rds/aws4_request", date),
            ("key/20261225/eu-west-1/rds/aws4_request", date),
            ("key/20261224/eu-west-1/rds/aws4_request", "20261224T250000Z"),
        ] {
            assert_eq!(Credential::parse(text, date).err(), Some(SignatureError::Malformed), "{text} {date}");
        }
    }
}
