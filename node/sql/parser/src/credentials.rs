//! The password hashes of IDENTIFIED BY and IDENTIFIED WITH. The parser hashes a new password at once, and rejects a
//! malformed hash.

pub mod sha_crypt;

use node_sql_types::literals::upper_hex;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use sha2::{Digest, Sha256};

use crate::credentials::sha_crypt::SaltedHash;

/// The stored password hashes against which authentication plugins verify a client's challenge response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// The `mysql_native_password` hash, SHA1(SHA1(password)). An account without any hash has no password.
    pub native: Option<[u8; 20]>,
    /// The `caching_sha2_password` hash, SHA256(SHA256(password)).
    pub sha2: Option<[u8; 32]>,
    /// The salted `caching_sha2_password` hash, as SHOW CREATE USER displays it. For an account imported from
    /// another server, it is the only hash available until the user logs in.
    #[serde(default)]
    pub salted: Option<SaltedHash>,
    /// The account uses IAM database authentication, which works only on instances configured with access
    /// keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub iam: bool,
    /// The account has no password and uses `mysql_native_password`. With a password, the hashes show the
    /// plugin.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty_native: bool,
}

/// The name of the authentication plugin of MySQL 5.7.
pub const NATIVE_PLUGIN: &str = "mysql_native_password";
/// The name of the default authentication plugin.
pub const CACHING_SHA2_PLUGIN: &str = "caching_sha2_password";
/// The name of Aurora's IAM authentication plugin.
pub const IAM_PLUGIN: &str = "AWSAuthenticationPlugin";

impl Credential {
    /// Returns the credential of an account that uses IAM authentication.
    pub fn for_iam() -> Self {
        Self { iam: true, ..Self::default() }
    }
    /// Hashes a password. An empty string means no password.
    pub fn new(password: &str) -> Credential {
        if password.is_empty() {
            return Credential::default();
        }
        let native = Sha1::digest(Sha1::digest(password)).into();
        Credential {
            native: Some(native),
            sha2: Some(double_sha256(password.as_bytes())),
            ..Credential::default()
        }
    }
    pub fn has_password(&self) -> bool {
        self.native.is_some() || self.sha2.is_some() || self.salted.is_some()
    }
    /// Like `new`, but also computes the salted hash that MySQL servers accept.
    pub fn with_salt(password: &str) -> Credential {
        let salted = if password.is_empty() { None } else { SaltedHash::new(password) };
        Credential { salted, ..Credential::new(password) }
    }
    /// Returns whether the plaintext password matches this credential.
    pub fn verify_password(&self, password: &str) -> bool {
        let other = Credential::new(password);
        match (&self.native, &self.sha2, &self.salted) {
            (Some(_), ..) => self.native == other.native,
            (_, Some(_), _) => self.sha2 == other.sha2,
            (.., Some(salted)) => salted.verify(password.as_bytes()),
            _ => password.is_empty(),
        }
    }
    /// Parses an authentication string as printed by SHOW CREATE USER; returns `None` if it is malformed.
    pub fn from_auth_string(text: &str) -> Option<Credential> {
        fn bytes<const N: usize>(digits: &str) -> Option<[u8; N]> {
            let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
            let all: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(byte).collect();
            all?.try_into().ok()
        }
        if text.is_empty() {
            return Some(Credential::default());
        }
        if let Some(digits) = text.strip_prefix('*') {
            return Some(Credential { native: Some(bytes(digits)?), ..Credential::default() });
        }
        if text.starts_with("$A$") {
            return Some(Credential { salted: Some(SaltedHash::parse(text)?), ..Credential::default() });
        }
        let (native, sha2) = text.strip_prefix("$B$")?.split_once('$')?;
        let native = if native.is_empty() { None } else { Some(bytes(native)?) };
        Some(Credential { native, sha2: Some(bytes(sha2)?), salted: None, ..Credential::default() })
    }
    /// Returns the authentication string for SHOW CREATE USER and `mysql.user`.
    pub fn auth_string(&self) -> String {
        if self.iam {
            return "RDS".to_owned();
        }
        if let Some(salted) = &self.salted {
            return salted.as_str().to_owned();
        }
        let native = self.native.as_ref().map(|digest| upper_hex(digest)).unwrap_or_default();
        match &self.sha2 {
            Some(sha2) => format!("$B${native}${}", upper_hex(sha2)),
            None if native.is_empty() => native,
            None => format!("*{native}"),
        }
    }
    /// Returns the name of the authentication plugin that verifies this credential.
    pub fn plugin(&self) -> &'static str {
        match (&self.native, &self.sha2, &self.salted) {
            _ if self.iam => IAM_PLUGIN,
            (Some(_), None, None) => NATIVE_PLUGIN,
            _ if self.empty_native => NATIVE_PLUGIN,
            _ => CACHING_SHA2_PLUGIN,
        }
    }
    /// Adapts a newly hashed password to an account that uses `plugin`.
    pub fn for_plugin(self, plugin: &str) -> Self {
        match plugin {
            NATIVE_PLUGIN => {
                Self { native: self.native, empty_native: self.native.is_none(), ..Self::default() }
            }
            _ => self,
        }
    }
}

pub fn double_sha256(password: &[u8]) -> [u8; 32] {
    Sha256::digest(Sha256::digest(password)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_round_trips_through_auth_string() {
        let native = Credential { sha2: None, ..Credential::new("secret") };
        for credential in [Credential::new("secret"), Credential::default(), native] {
            assert_eq!(Credential::from_auth_string(&credential.auth_string()), Some(credential));
        }
        assert_eq!(Credential::from_auth_string("$A$005$salted"), None);
        let salted =
            Credential::from_auth_string(&Credential::with_salt("secret").auth_string()).expect("a hash");
        assert!(
            salted.verify_password("secret") && !salted.verify_password("other") && salted.native.is_none()
        );
        // The hash that MySQL produces.
        let known = "*14E65567ABDB5135D0CFD9A70B3032C179A49EE7";
        assert_eq!(Credential { sha2: None, ..Credential::new("secret") }.auth_string(), known);
    }
}
