//! Password authentication: stored password digests and the challenge-response checks of MySQL's plugins.

use std::io;

use sha1::Sha1;
use sha2::{Digest, Sha256};

use crate::error::MysqlError;

/// Name of the client plugin that sends an authentication token in clear text.
pub(crate) const CLEAR_PASSWORD_PLUGIN: &str = "mysql_clear_password";

/// The random challenge (scramble) of a connection.
pub(crate) type Salt = [u8; 20];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AuthPlugin {
    /// `mysql_native_password`: SHA-1 challenge-response. The server greeting announces this plugin.
    Native,
    /// `caching_sha2_password`: SHA-256 challenge and response.
    CachingSha2,
}

impl AuthPlugin {
    /// Returns the plugin's name on the wire.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Native => "mysql_native_password",
            Self::CachingSha2 => "caching_sha2_password",
        }
    }
    pub(crate) fn from_name(name: &[u8]) -> Option<Self> {
        [Self::Native, Self::CachingSha2].into_iter().find(|plugin| plugin.name().as_bytes() == name)
    }
}

/// The credentials and login restrictions of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// SHA1(SHA1(password)). An account without any digest has no password.
    pub native: Option<[u8; 20]>,
    /// SHA256(SHA256(password)).
    pub sha2: Option<[u8; 32]>,
    /// The digests of a second password that is also valid.
    pub retained_native: Option<[u8; 20]>,
    pub retained_sha2: Option<[u8; 32]>,
    /// The account has a salted hash, which can only be verified against the plaintext password
    /// ([`Backend::verify_password`](crate::Backend)).
    pub has_salted_hash: bool,
    /// The account authenticates with a token, sent in clear text and only over TLS
    /// ([`Backend::verify_token`](crate::Backend)).
    pub uses_token: bool,
    pub requires_tls: bool,
    /// Whether another instance of this cluster uses the account. Such an account may connect without TLS,
    /// even if clients may not.
    pub is_cluster_peer: bool,
    /// If set, logins are refused with this error, but only after the password has been verified.
    pub login_error: Option<MysqlError>,
}

impl Account {
    /// Creates an account with the given password. An empty string means no password.
    pub fn new(password: &str) -> Self {
        if password.is_empty() {
            return Self::default();
        }
        let native = Sha1::digest(Sha1::digest(password)).into();
        let sha2 = Sha256::digest(Sha256::digest(password)).into();
        Self { native: Some(native), sha2: Some(sha2), ..Self::default() }
    }
    pub(crate) fn has_password(&self) -> bool {
        self.native.is_some() || self.sha2.is_some() || self.has_salted_hash || self.uses_token
    }
    /// Returns whether the stored credentials can be checked with `plugin`.
    pub(crate) fn supports_plugin(&self, plugin: AuthPlugin) -> bool {
        let digest = match plugin {
            AuthPlugin::Native => self.native.is_some(),
            AuthPlugin::CachingSha2 => self.sha2.is_some() || self.has_salted_hash,
        };
        digest || !self.has_password()
    }
    /// Returns whether `response` to the challenge `salt` proves knowledge of the password.
    pub(crate) fn verify_response(&self, plugin: AuthPlugin, response: &[u8], salt: &Salt) -> bool {
        if !self.has_password() {
            return response.is_empty();
        }
        match plugin {
            AuthPlugin::Native => [self.native, self.retained_native].into_iter().flatten().any(|digest| {
                verify_scramble(response, Sha1::new().chain_update(salt).chain_update(digest), &digest)
            }),
            AuthPlugin::CachingSha2 => [self.sha2, self.retained_sha2].into_iter().flatten().any(|digest| {
                verify_scramble(response, Sha256::new().chain_update(digest).chain_update(salt), &digest)
            }),
        }
    }
}

/// Returns whether `response` equals H(password) XOR `mask`, given `digest` = H(H(password)).
fn verify_scramble<H: Digest>(response: &[u8], mask: H, digest: &[u8]) -> bool {
    let mask = mask.finalize();
    let once: Vec<u8> = response.iter().zip(&mask).map(|(a, b)| a ^ b).collect();
    let twice = H::digest(once);
    // Compare in constant time to avoid a timing side channel.
    response.len() == mask.len() && twice.iter().zip(digest).fold(0, |all, (a, b)| all | (a ^ b)) == 0
}

/// Computes the client's response to a `mysql_native_password` challenge.
pub(crate) fn native_response(password: &str, salt: &[u8]) -> Vec<u8> {
    let once = Sha1::digest(password);
    let mask = Sha1::new().chain_update(salt).chain_update(Sha1::digest(once)).finalize();
    once.iter().zip(mask).map(|(a, b)| a ^ b).collect()
}

/// Generates a random printable challenge without `$` or NUL bytes, which old clients treat as terminators.
pub(crate) fn new_salt() -> io::Result<Salt> {
    let mut salt = Salt::default();
    getrandom::fill(&mut salt)
        .map_err(|_| io::Error::other("cannot generate random bytes for the authentication challenge"))?;
    for byte in &mut salt {
        *byte = b'!' + *byte % 94;
        if *byte == b'$' {
            *byte = b'%';
        }
    }
    Ok(salt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_plugins_accept_only_the_correct_password() {
        let salt = new_salt().expect("random numbers");
        let account = Account::new("pässword");
        for (password, right) in [("pässword", true), ("password", false)] {
            let response = native_response(password, &salt);
            assert_eq!(account.verify_response(AuthPlugin::Native, &response, &salt), right);
            assert!(!account.verify_response(AuthPlugin::Native, &response[..19], &salt));
            let once = Sha256::digest(password);
            let mask = Sha256::new().chain_update(Sha256::digest(once)).chain_update(salt).finalize();
            let response: Vec<u8> = once.iter().zip(mask).map(|(a, b)| a ^ b).collect();
            assert_eq!(account.verify_response(AuthPlugin::CachingSha2, &response, &salt), right);
        }
        for plugin in [AuthPlugin::Native, AuthPlugin::CachingSha2] {
            assert!(!account.verify_response(plugin, b"", &salt));
            assert!(Account::new("").verify_response(plugin, b"", &salt));
        }
    }

    #[test]
    fn salts_differ_and_are_printable() {
        let (one, two) = (new_salt().expect("random"), new_salt().expect("random"));
        assert_ne!(one, two);
        assert!(one.iter().all(|byte| byte.is_ascii_graphic() && *byte != b'$'));
    }
}
