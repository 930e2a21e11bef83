//! The cache of `caching_sha2_password`.

use std::collections::HashMap;

use node_locks::Mutex;
use node_sql_parser::credentials::double_sha256;
use node_sql_parser::credentials::sha_crypt::SaltedHash;

/// Caches the digests of verified passwords, keyed by salted hash, so that later logins need only a challenge
/// response. FLUSH PRIVILEGES clears the cache. A changed password has a new salted hash and therefore no
/// cache entry.
#[derive(Default)]
pub struct PasswordDigestCache(Mutex<HashMap<SaltedHash, [u8; 32]>>);

/// The login cache is cleared when it reaches this many entries.
const MAX_CACHED_LOGINS: usize = 10_000;

impl PasswordDigestCache {
    /// Returns the cached SHA256(SHA256(password)), if any.
    pub fn cached_digest(&self, salted: &SaltedHash) -> Option<[u8; 32]> {
        self.0.lock().get(salted).copied()
    }
    /// Verifies a password against a hash, and caches its digest on success.
    pub fn verify_and_cache(&self, salted: &SaltedHash, password: &[u8]) -> bool {
        let matches = salted.verify(password);
        if matches {
            let mut known = self.0.lock();
            if known.len() >= MAX_CACHED_LOGINS {
                known.clear();
            }
            known.insert(salted.clone(), double_sha256(password));
        }
        matches
    }
    pub fn clear(&self) {
        self.0.lock().clear();
    }
}
