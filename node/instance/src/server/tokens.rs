//! Tokens of AWS's IAM in the place of passwords, as `aws rds generate-db-auth-token` makes them: the address of the database
//! with a user's name, signed with an access key. Where that key is known here the whole token is checked; whether IAM allows
//! the user anything is not, as there is no IAM.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use ring::{digest, hmac};

/// How long a token is valid at most, in seconds.
const LIFE: u64 = 900;
/// How far the client's clock may be ahead.
const AHEAD: u64 = 300;

/// Access keys: names and secrets. Without any, nobody logs in by a token.
#[derive(Clone, Default)]
pub struct TokenKeys {
    given: Vec<(String, String)>,
    /// Where another one is, while it is: each token is compared with what is there now.
    dir: Option<PathBuf>,
}

/// The files there, named like the variables that AWS's clients read.
const FILES: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

impl FromStr for TokenKeys {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<TokenKeys, Self::Err> {
        let keys = text.split(',').filter(|key| !key.is_empty());
        let pair = |key: &str| key.split_once(':').map(|(id, secret)| (id.to_owned(), secret.to_owned()));
        let pairs: Option<Vec<_>> = keys.map(pair).collect();
        pairs.map(|given| TokenKeys { given, dir: None }).ok_or("must be ID:SECRET,…")
    }
}

impl std::fmt::Debug for TokenKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.given.iter().map(|(id, _)| id)).entries(&self.dir).finish()
    }
}

impl TokenKeys {
    /// With the one in a directory, whenever there is one.
    pub fn and_of(self, dir: Option<PathBuf>) -> TokenKeys {
        TokenKeys { dir, ..self }
    }

    fn all(&self) -> impl Iterator<Item = (String, String)> {
        let read = |dir: &PathBuf| {
            let [id, secret] = FILES.map(|file| fs::read_to_string(dir.join(file)).ok());
            let (id, secret) = (id?.trim().to_owned(), secret?.trim().to_owned());
            (!secret.is_empty()).then_some((id, secret))
        };
        self.given.iter().cloned().chain(self.dir.as_ref().and_then(read))
    }

    /// Whether a token lets a user in, who has reached this server at that address; `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// What is wrong with it.
    pub(super) fn check(
        &self,
        token: &[u8],
        user: &str,
        reached: Option<SocketAddr>,
        now: u64,
    ) -> Result<(), &'static str> {
        let token = std::str::from_utf8(token).map_err(|_| "it is no token")?;
        let (place, query) = token.split_once("/?").ok_or("it is no token")?;
        let said = |name: &str| {
            let pair =
                query.split('&').filter_map(|pair| pair.split_once('=')).find(|(known, _)| *known == name);
            pair.map(|(_, value)| decoded(value)).ok_or("it is no token")
        };
        if said("Action")? != "connect" || said("X-Amz-Algorithm")? != "AWS4-HMAC-SHA256" {
            return Err("it is no token");
        }
        if said("DBUser")? != user {
            return Err("it is another user's");
        }
        let (credential, date) = (said("X-Amz-Credential")?, said("X-Amz-Date")?);
        let (id, scope) = credential.split_once('/').ok_or("it is no token")?;
        let secret = self.all().find(|(known, _)| known == id);
        let (_, secret) = secret.ok_or("its access key is unknown")?;
        let signature = signature(&secret, scope, &date, place, query).ok_or("its scope is not rds-db")?;
        if said("X-Amz-Signature")? != signature {
            return Err("it is not signed with that access key");
        }
        let begin = DateTime::strptime("%Y%m%dT%H%M%SZ", &date).ok();
        let begin = begin.and_then(|time| time.to_zoned(TimeZone::UTC).ok()).ok_or("it has no time")?;
        let begin = u64::try_from(begin.timestamp().as_second()).unwrap_or(0);
        let life = said("X-Amz-Expires")?.parse().unwrap_or(0).min(LIFE);
        if now + AHEAD < begin || now > begin + life {
            return Err("it has expired");
        }
        if leads_to(place, reached) { Ok(()) } else { Err("it is for another host or port") }
    }
}

/// Whether a client on this machine has reached what the token names. Others come through ports that somebody has passed on.
fn leads_to(place: &str, reached: Option<SocketAddr>) -> bool {
    let Some(reached) = reached.filter(|at| at.ip().to_canonical().is_loopback()) else { return true };
    let Some((host, port)) = place.rsplit_once(':') else { return false };
    let same = host.parse::<IpAddr>().is_ok_and(|host| host == reached.ip().to_canonical());
    // What a name stands for is the client's to know.
    port.parse() == Ok(reached.port()) && (same || host.parse::<IpAddr>().is_err())
}

/// The signature (version 4) of a request for this place.
fn signature(secret: &str, scope: &str, date: &str, place: &str, query: &str) -> Option<String> {
    let mut parts = scope.split('/');
    let (day, region) = (parts.next()?, parts.next()?);
    if parts.next()? != "rds-db" || parts.next()? != "aws4_request" || !date.starts_with(day) {
        return None;
    }
    let mut signed: Vec<&str> =
        query.split('&').filter(|pair| !pair.starts_with("X-Amz-Signature=")).collect();
    signed.sort_unstable();
    let nothing = hex(digest::digest(&digest::SHA256, b"").as_ref());
    let request = format!("GET\n/\n{}\nhost:{place}\n\nhost\n{nothing}", signed.join("&"));
    let request = hex(digest::digest(&digest::SHA256, request.as_bytes()).as_ref());
    let text = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{request}");
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let mut key = sign(format!("AWS4{secret}").as_bytes(), day);
    for part in [region, "rds-db", "aws4_request"] {
        key = sign(key.as_ref(), part);
    }
    Some(hex(sign(key.as_ref(), &text).as_ref()))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Without the percent signs of an address.
fn decoded(text: &str) -> String {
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

    /// Made by boto3 with the key `test` and the secret `test`, for `app user` at 10 o'clock.
    const TOKEN: &str = "127.1.0.2:3306/?Action=connect&DBUser=app%20user&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=test%2F20261224%2Feu-west-1%2Frds-db%2Faws4_request&X-Amz-Date=20261224T100000Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host&X-Amz-Signature=df6b27bd529d0907923230110282a9e3386be6b871057bc0e4844cf01f8bf5c6";
    const TEN: u64 = 1_798_106_400;

    fn check(keys: &str, token: &str, user: &str, reached: &str, now: u64) -> Result<(), &'static str> {
        let keys: TokenKeys = keys.parse().expect("keys");
        keys.check(token.as_bytes(), user, Some(reached.parse().expect("an address")), now)
    }

    #[test]
    fn a_token_counts_for_its_user_place_and_time() {
        let here = "127.1.0.2:3306";
        let token = |user, at, now| check("other:x,test:test", TOKEN, user, at, now);
        assert_eq!(token("app user", here, TEN + 900), Ok(()));
        assert_eq!(token("app user", "10.0.0.7:3306", TEN), Ok(()), "a port that somebody has passed on");
        assert_eq!(token("boss", here, TEN), Err("it is another user's"));
        assert_eq!(token("app user", "127.1.0.3:3306", TEN), Err("it is for another host or port"));
        assert_eq!(token("app user", "127.1.0.2:3307", TEN), Err("it is for another host or port"));
        assert_eq!(token("app user", here, TEN + 901), Err("it has expired"));
        assert_eq!(token("app user", here, TEN - 301), Err("it has expired"));
    }

    #[test]
    fn a_key_in_a_directory_counts_while_it_is_there() {
        let dir = tempfile::tempdir().expect("a directory");
        let keys = TokenKeys::default().and_of(Some(dir.path().to_owned()));
        let check = || keys.check(TOKEN.as_bytes(), "app user", None, TEN);
        assert_eq!(check(), Err("its access key is unknown"));
        for (secret, wanted) in [
            ("", Err("its access key is unknown")),
            ("guessed", Err("it is not signed with that access key")),
            ("test\n", Ok(())),
        ] {
            fs::write(dir.path().join(FILES[0]), "test").expect("it is written");
            fs::write(dir.path().join(FILES[1]), secret).expect("it is written");
            assert_eq!(check(), wanted);
        }
    }

    #[test]
    fn nobody_makes_a_token_without_the_key() {
        let check = |keys, token: &str| check(keys, token, "app user", "127.1.0.2:3306", TEN);
        assert_eq!(check("", TOKEN), Err("its access key is unknown"));
        assert_eq!(check("test:guessed", TOKEN), Err("it is not signed with that access key"));
        let longer = TOKEN.replace("Expires=900", "Expires=901");
        assert_eq!(check("test:test", &longer), Err("it is not signed with that access key"));
        for other in ["", "secret-word", "a/?b", "a/?Action=connect&DBUser=%"] {
            assert_eq!(check("test:test", other), Err("it is no token"));
        }
    }
}
