//! The password hash of `caching_sha2_password`: SHA-crypt with SHA-256. The format is `$A$005$` (thousands
//! of rounds, in hexadecimal), followed by 20 characters of salt and 43 of digest.

use aws_lc_rs::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

const SALT_LEN: usize = 20;
const DIGEST_LEN: usize = 43;
const ROUNDS: usize = 5_000;

/// A salted password hash. It can verify only a plaintext password, not a challenge response.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SaltedHash(String);

impl SaltedHash {
    /// Hashes a password with a random salt.
    pub fn new(password: &str) -> Option<Self> {
        let mut salt = [0; SALT_LEN];
        getrandom::fill(&mut salt).ok()?;
        // Use printable characters only, and never the `$` separator.
        let salt = salt.map(|byte| {
            b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"[usize::from(byte % 64)]
        });
        let digest = sha_crypt(password.as_bytes(), &salt, ROUNDS);
        Some(Self(format!("$A${:03X}${}{digest}", ROUNDS / 1000, String::from_utf8_lossy(&salt))))
    }
    /// Parses a hash exported by another server. Returns `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Self> {
        let (rounds, rest) = text.strip_prefix("$A$")?.split_at_checked(3)?;
        let valid = usize::from_str_radix(rounds, 16).is_ok_and(|thousands| thousands >= 5)
            && rest.starts_with('$')
            && rest.is_ascii()
            && rest.len() == 1 + SALT_LEN + DIGEST_LEN;
        valid.then(|| Self(text.to_owned()))
    }
    pub fn as_str(&self) -> &str {
        &self.0
    }
    /// Returns whether the password matches this hash.
    pub fn verify(&self, password: &[u8]) -> bool {
        let Some((rounds, rest)) = self.0["$A$".len()..].split_once('$') else { return false };
        let rounds = usize::from_str_radix(rounds, 16).unwrap_or(0) * 1000;
        let (salt, digest) = rest.as_bytes().split_at(SALT_LEN);
        let other = sha_crypt(password, salt, rounds);
        // Compare in constant time to avoid a timing side channel.
        other.bytes().zip(digest).fold(0, |all, (a, b)| all | (a ^ b)) == 0
    }
}

fn sha_crypt(password: &[u8], salt: &[u8], rounds: usize) -> String {
    let digest = |parts: &[&[u8]]| -> [u8; 32] {
        // Unlike sha2, AWS-LC is also fast in a development build.
        let mut hasher = Context::new(&SHA256);
        parts.iter().for_each(|part| hasher.update(part));
        let mut hash = [0; 32];
        hash.copy_from_slice(hasher.finish().as_ref());
        hash
    };
    let repeated =
        |digest: [u8; 32], length: usize| -> Vec<u8> { digest.into_iter().cycle().take(length).collect() };
    let other = digest(&[password, salt, password]);
    let mut input = [password, salt, &repeated(other, password.len())].concat();
    let mut length = password.len();
    while length > 0 {
        input.extend(if length & 1 == 1 { &other[..] } else { password });
        length >>= 1;
    }
    let mut last = digest(&[&input]);
    let password_bytes = repeated(digest(&[&password.repeat(password.len())]), password.len());
    let salt_bytes = repeated(digest(&[&salt.repeat(16 + usize::from(last[0]))]), salt.len());
    for round in 0..rounds {
        let odd = round % 2 == 1;
        let (first, end): (&[u8], &[u8]) =
            if odd { (&password_bytes, &last) } else { (&last, &password_bytes) };
        let salt: &[u8] = if round % 3 == 0 { &[] } else { &salt_bytes };
        let password: &[u8] = if round % 7 == 0 { &[] } else { &password_bytes };
        last = digest(&[first, salt, password, end]);
    }
    encode_crypt_base64(&last)
}

/// Encodes a digest in SHA-crypt's base64 variant, which permutes the bytes.
fn encode_crypt_base64(digest: &[u8; 32]) -> String {
    const DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let mut text = String::with_capacity(DIGEST_LEN);
    let mut push = |mut bits: u32, count: usize| {
        for _ in 0..count {
            text.push(char::from(DIGITS[bits as usize & 63]));
            bits >>= 6;
        }
    };
    let byte = |at: usize| u32::from(digest[at]);
    let (mut a, mut b, mut c) = (0, 10, 20);
    for _ in 0..10 {
        push(byte(a) << 16 | byte(b) << 8 | byte(c), 4);
        (a, b, c) = (c + 1, a + 1, b + 1);
    }
    push(byte(31) << 8 | byte(30), 3);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn salted_hash_verifies_only_its_password() {
        // A hash produced by MySQL 8.0.
        let known =
            "$A$005$\x19Z~n\x1eJ7\x06Zh\x04\x10\x1d0pLt]\x10\x7fZXx1OMoagN8JtAikv5Nrk76P04QB5ZI8KSU/D7Nl.z.";
        for hash in [SaltedHash::parse(known), SaltedHash::new("secret")] {
            let hash = hash.expect("a hash");
            assert!(hash.verify(b"secret") && !hash.verify(b"Secret") && !hash.verify(b""));
            assert_eq!(SaltedHash::parse(hash.as_str()), Some(hash));
        }
        for wrong in ["$A$005$short", "$B$005$", &known[1..], &known.replace("005", "00x")] {
            assert_eq!(SaltedHash::parse(wrong), None);
        }
    }
}
