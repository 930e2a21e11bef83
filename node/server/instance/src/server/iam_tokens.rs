//! IAM database authentication. A token from `aws rds generate-db-auth-token` is the database address and
//! user name, signed with an access key. If that key is configured, the whole token is verified. IAM policies
//! are not evaluated, because there is no IAM.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

use node_sigv4::{ALGORITHM, Credential, SignedRequest};

const MALFORMED: &str = "the token is malformed";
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
        let token = std::str::from_utf8(token).map_err(|_| MALFORMED)?;
        let (endpoint, query) = token.split_once('?').ok_or(MALFORMED)?;
        // The SDK for Go omits the path. All SDKs sign the path `/`.
        let endpoint = endpoint.strip_suffix('/').unwrap_or(endpoint);
        let mut query = node_sigv4::parse_query(query);
        let position = query.iter().position(|(name, _)| name == "X-Amz-Signature").ok_or(MALFORMED)?;
        let (_, signature) = query.remove(position);
        let parameter = |name: &str| {
            query.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str()).ok_or(MALFORMED)
        };
        if parameter("Action")? != "connect" || parameter("X-Amz-Algorithm")? != ALGORITHM {
            return Err(MALFORMED);
        }
        if parameter("DBUser")? != user {
            return Err("the token is for another user");
        }
        let credential = Credential::parse(parameter("X-Amz-Credential")?, parameter("X-Amz-Date")?)
            .map_err(|_| MALFORMED)?;
        if credential.service != "rds-db" {
            return Err("the token's credential scope is not rds-db");
        }
        let key = self.all().find(|(id, _)| id == credential.key_id);
        let (_, secret) = key.ok_or("the token's access key is unknown")?;
        let request = SignedRequest {
            method: "GET",
            path: "/",
            query: &query,
            headers: &[("host", endpoint)],
            body: b"",
        };
        credential.verify(&secret, &request, &signature).map_err(|_| "the token's signature is invalid")?;
        let begin = u64::try_from(credential.signed_at.as_second()).unwrap_or(0);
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
    fn tokens_of_all_sdks_are_accepted() {
        let now = 1_798_401_060;
        let lines = include_str!("iam_tokens/sdk_tokens.txt").lines();
        let tokens: Vec<&str> = lines.filter(|line| !line.starts_with('#')).collect();
        assert_eq!(tokens.len(), 8);
        for token in tokens {
            assert_eq!(check("test:test", token, "app user", "127.1.0.2:3306", now), Ok(()), "{token}");
            let moved =
                check("test:test", &token.replace(":3306", ":3307"), "app user", "127.1.0.2:3307", now);
            assert_eq!(moved, Err("the token's signature is invalid"), "{token}");
        }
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
