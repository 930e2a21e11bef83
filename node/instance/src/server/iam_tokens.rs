//! IAM database authentication. A token from `aws rds generate-db-auth-token` is the database address and
//! user name, signed with an access key. If that key is configured, the whole token is verified. IAM policies
//! are not evaluated, because there is no IAM.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use ring::{digest, hmac};

/// Maximum lifetime of a token.
const MAX_LIFETIME_SECONDS: u64 = 900;
/// How far the client's clock may be ahead of the server's.
const CLOCK_SKEW_SECONDS: u64 = 300;

/// The access key ids and secrets that may sign tokens. Without any, token authentication always fails.
#[derive(Clone, Default)]
pub struct IamAccessKeys {
    configured: Vec<(String, String)>,
    /// A directory that may hold an additional access key. It is read again for every token.
    dir: Option<PathBuf>,
}

/// The names of the files that hold an access key's ID and secret. They match the AWS clients' environment
/// variables.
const FILES: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

impl FromStr for IamAccessKeys {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<IamAccessKeys, Self::Err> {
        let keys = text.split(',').filter(|key| !key.is_empty());
        let pair = |key: &str| key.split_once(':').map(|(id, secret)| (id.to_owned(), secret.to_owned()));
        let pairs: Option<Vec<_>> = keys.map(pair).collect();
        pairs.map(|configured| IamAccessKeys { configured, dir: None }).ok_or("must be ID:SECRET,…")
    }
}

impl std::fmt::Debug for IamAccessKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.configured.iter().map(|(id, _)| id)).entries(&self.dir).finish()
    }
}

impl IamAccessKeys {
    /// Also accepts the key stored in `dir`, whenever its files exist.
    pub fn with_directory(self, dir: Option<PathBuf>) -> IamAccessKeys {
        IamAccessKeys { dir, ..self }
    }

    fn all(&self) -> impl Iterator<Item = (String, String)> {
        let read = |dir: &PathBuf| {
            let [id, secret] = FILES.map(|file| fs::read_to_string(dir.join(file)).ok());
            let (id, secret) = (id?.trim().to_owned(), secret?.trim().to_owned());
            (!secret.is_empty()).then_some((id, secret))
        };
        self.configured.iter().cloned().chain(self.dir.as_ref().and_then(read))
    }

    /// Verifies a token for a user who connected to `local_address`. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// Returns the reason why the token is invalid.
    pub(super) fn verify_token(
        &self,
        token: &[u8],
        user: &str,
        local_address: Option<SocketAddr>,
        now: u64,
    ) -> Result<(), &'static str> {
        let token = std::str::from_utf8(token).map_err(|_| "the token is malformed")?;
        let (endpoint, query) = token.split_once("/?").ok_or("the token is malformed")?;
        let parameter = |name: &str| {
            let pair =
                query.split('&').filter_map(|pair| pair.split_once('=')).find(|(known, _)| *known == name);
            pair.map(|(_, value)| percent_decode(value)).ok_or("the token is malformed")
        };
        if parameter("Action")? != "connect" || parameter("X-Amz-Algorithm")? != "AWS4-HMAC-SHA256" {
            return Err("the token is malformed");
        }
        if parameter("DBUser")? != user {
            return Err("the token is for another user");
        }
        let (credential, date) = (parameter("X-Amz-Credential")?, parameter("X-Amz-Date")?);
        let (id, scope) = credential.split_once('/').ok_or("the token is malformed")?;
        let secret = self.all().find(|(known, _)| known == id);
        let (_, secret) = secret.ok_or("the token's access key is unknown")?;
        let (key, text) = signing_key_and_text(&secret, scope, &date, endpoint, query)
            .ok_or("the token's credential scope is not rds-db")?;
        // `verify` compares in constant time, so the response time reveals nothing about the valid signature.
        decode_hex(&parameter("X-Amz-Signature")?)
            .and_then(|signature| hmac::verify(&key, text.as_bytes(), &signature).ok())
            .ok_or("the token's signature is invalid")?;
        let begin = DateTime::strptime("%Y%m%dT%H%M%SZ", &date).ok();
        let begin =
            begin.and_then(|time| time.to_zoned(TimeZone::UTC).ok()).ok_or("the token's date is invalid")?;
        let begin = u64::try_from(begin.timestamp().as_second()).unwrap_or(0);
        let lifetime = parameter("X-Amz-Expires")?.parse().unwrap_or(0).min(MAX_LIFETIME_SECONDS);
        if now + CLOCK_SKEW_SECONDS < begin || now > begin + lifetime {
            return Err("the token has expired");
        }
        if matches_endpoint(endpoint, local_address) {
            Ok(())
        } else {
            Err("the token is for another host or port")
        }
    }
}

/// Returns whether the host and port in an IAM token match the address that the client connected to. Only
/// loopback clients are checked, because others may come through forwarded ports.
fn matches_endpoint(endpoint: &str, local_address: Option<SocketAddr>) -> bool {
    let Some(local_address) = local_address.filter(|at| at.ip().to_canonical().is_loopback()) else {
        return true;
    };
    let Some((host, port)) = endpoint.rsplit_once(':') else { return false };
    let same = host.parse::<IpAddr>().is_ok_and(|host| host == local_address.ip().to_canonical());
    // Host names are not resolved; only IP addresses are compared.
    port.parse() == Ok(local_address.port()) && (same || host.parse::<IpAddr>().is_err())
}

/// Returns the AWS Signature Version 4 signing key and the "string to sign" for a request to connect to the
/// endpoint.
fn signing_key_and_text(
    secret: &str,
    scope: &str,
    date: &str,
    endpoint: &str,
    query: &str,
) -> Option<(hmac::Key, String)> {
    let mut parts = scope.split('/');
    let (day, region) = (parts.next()?, parts.next()?);
    if parts.next()? != "rds-db" || parts.next()? != "aws4_request" || !date.starts_with(day) {
        return None;
    }
    let mut signed: Vec<&str> =
        query.split('&').filter(|pair| !pair.starts_with("X-Amz-Signature=")).collect();
    signed.sort_unstable();
    let empty_hash = hex(digest::digest(&digest::SHA256, b"").as_ref());
    let request = format!("GET\n/\n{}\nhost:{endpoint}\n\nhost\n{empty_hash}", signed.join("&"));
    let request = hex(digest::digest(&digest::SHA256, request.as_bytes()).as_ref());
    let text = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{request}");
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let mut key = sign(format!("AWS4{secret}").as_bytes(), day);
    for part in [region, "rds-db", "aws4_request"] {
        key = sign(key.as_ref(), part);
    }
    Some((hmac::Key::new(hmac::HMAC_SHA256, key.as_ref()), text))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Decodes lowercase hexadecimal digits.
fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let byte_at = |index: usize| u8::from_str_radix(text.get(index..index + 2)?, 16).ok();
    let bytes: Vec<u8> = (0..text.len()).step_by(2).map(byte_at).collect::<Option<_>>()?;
    (hex(&bytes) == text).then_some(bytes)
}

/// Decodes URL percent-encoding.
fn percent_decode(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, after @ ..] = rest {
        let code = || u8::from_str_radix(std::str::from_utf8(after.get(..2)?).ok()?, 16).ok();
        let code = if *first == b'%' { code() } else { None };
        bytes.push(code.unwrap_or(*first));
        rest = if code.is_some() { &after[2..] } else { after };
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generated by boto3 with access key `test` and secret `test`, for `app user` at 10:00 UTC.
    const TOKEN: &str = "127.1.0.2:3306/?Action=connect&DBUser=app%20user&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=test%2F20261224%2Feu-west-1%2Frds-db%2Faws4_request&X-Amz-Date=20261224T100000Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host&X-Amz-Signature=df6b27bd529d0907923230110282a9e3386be6b871057bc0e4844cf01f8bf5c6";
    const TEN: u64 = 1_798_106_400;

    fn check(keys: &str, token: &str, user: &str, local_address: &str, now: u64) -> Result<(), &'static str> {
        let keys: IamAccessKeys = keys.parse().expect("keys");
        keys.verify_token(token.as_bytes(), user, Some(local_address.parse().expect("an address")), now)
    }

    #[test]
    fn token_is_valid_only_for_its_user_endpoint_and_lifetime() {
        let here = "127.1.0.2:3306";
        let token = |user, at, now| check("other:x,test:test", TOKEN, user, at, now);
        assert_eq!(token("app user", here, TEN + 900), Ok(()));
        assert_eq!(token("app user", "10.0.0.7:3306", TEN), Ok(()), "a forwarded port");
        assert_eq!(token("boss", here, TEN), Err("the token is for another user"));
        assert_eq!(token("app user", "127.1.0.3:3306", TEN), Err("the token is for another host or port"));
        assert_eq!(token("app user", "127.1.0.2:3307", TEN), Err("the token is for another host or port"));
        assert_eq!(token("app user", here, TEN + 901), Err("the token has expired"));
        assert_eq!(token("app user", here, TEN - 301), Err("the token has expired"));
    }

    #[test]
    fn altered_or_malformed_signature_is_rejected() {
        let (start, valid) = TOKEN.rsplit_once('=').expect("the signature is the last parameter");
        let (altered, longer) = (format!("{}0", &valid[..63]), format!("{valid}00"));
        for signature in
            ["", "zz", "€€", &valid[..62], &valid[..63], &valid.to_uppercase(), &altered, &longer]
        {
            let result =
                check("test:test", &format!("{start}={signature}"), "app user", "127.1.0.2:3306", TEN);
            assert_eq!(result, Err("the token's signature is invalid"), "{signature}");
        }
    }

    #[test]
    fn key_in_a_directory_is_valid_while_its_files_exist() {
        let dir = tempfile::tempdir().expect("a directory");
        let keys = IamAccessKeys::default().with_directory(Some(dir.path().to_owned()));
        let check = || keys.verify_token(TOKEN.as_bytes(), "app user", None, TEN);
        assert_eq!(check(), Err("the token's access key is unknown"));
        for (secret, wanted) in [
            ("", Err("the token's access key is unknown")),
            ("guessed", Err("the token's signature is invalid")),
            ("test\n", Ok(())),
        ] {
            fs::write(dir.path().join(FILES[0]), "test").expect("it is written");
            fs::write(dir.path().join(FILES[1]), secret).expect("it is written");
            assert_eq!(check(), wanted);
        }
    }

    #[test]
    fn token_cannot_be_forged_without_the_secret_key() {
        let check = |keys, token: &str| check(keys, token, "app user", "127.1.0.2:3306", TEN);
        assert_eq!(check("", TOKEN), Err("the token's access key is unknown"));
        assert_eq!(check("test:guessed", TOKEN), Err("the token's signature is invalid"));
        let longer = TOKEN.replace("Expires=900", "Expires=901");
        assert_eq!(check("test:test", &longer), Err("the token's signature is invalid"));
        for other in ["", "secret-word", "a/?b", "a/?Action=connect&DBUser=%"] {
            assert_eq!(check("test:test", other), Err("the token is malformed"));
        }
    }
}
