//! What `caching_sha2_password` keeps of a password: SHA-crypt with SHA-256, as `$A$005$` (thousands of rounds, in
//! hexadecimal digits), 20 characters of salt and 43 of the digest.

use std::collections::HashMap;

use node_locks::Mutex;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::accounts::twice;

const SALT: usize = 20;
const DIGEST: usize = 43;
const ROUNDS: usize = 5_000;

/// A salted hash. Only the password itself can be checked with it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Salted(String);

impl Salted {
    /// Of a password, with a salt of its own.
    pub fn new(password: &str) -> Option<Self> {
        let mut salt = [0; SALT];
        getrandom::fill(&mut salt).ok()?;
        // Characters that can be copied, without the one that separates.
        let salt = salt.map(|byte| {
            b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"[usize::from(byte % 64)]
        });
        let digest = sha_crypt(password.as_bytes(), &salt, ROUNDS);
        Some(Self(format!("$A${:03X}${}{digest}", ROUNDS / 1000, String::from_utf8_lossy(&salt))))
    }
    /// As another server shows it; `None` if it is no such thing.
    pub fn from_text(text: &str) -> Option<Self> {
        let (rounds, rest) = text.strip_prefix("$A$")?.split_at_checked(3)?;
        let right = usize::from_str_radix(rounds, 16).is_ok_and(|thousands| thousands >= 5)
            && rest.starts_with('$')
            && rest.is_ascii()
            && rest.len() == 1 + SALT + DIGEST;
        right.then(|| Self(text.to_owned()))
    }
    pub fn text(&self) -> &str {
        &self.0
    }
    /// Whether it is that password's.
    pub fn fits(&self, password: &[u8]) -> bool {
        let Some((rounds, rest)) = self.0["$A$".len()..].split_once('$') else { return false };
        let rounds = usize::from_str_radix(rounds, 16).unwrap_or(0) * 1000;
        let (salt, digest) = rest.as_bytes().split_at(SALT);
        let other = sha_crypt(password, salt, rounds);
        // Without stopping at the first difference, so that time tells nothing.
        other.bytes().zip(digest).fold(0, |all, (a, b)| all | (a ^ b)) == 0
    }
}

/// Passwords that have been seen, by their salted hashes: with what is kept of them the next login needs no more than the
/// response to a challenge. FLUSH PRIVILEGES forgets them; a new password has another hash.
#[derive(Default)]
pub struct Logins(Mutex<HashMap<Salted, [u8; 32]>>);

/// More accounts than that log in as if for the first time.
const LOGINS_MAX: usize = 10_000;

impl Logins {
    /// SHA-256 of the SHA-256 of the password, if it has been seen.
    pub fn digest(&self, salted: &Salted) -> Option<[u8; 32]> {
        self.0.lock().get(salted).copied()
    }
    /// Whether the hash is that password's, which is remembered then.
    pub fn prove(&self, salted: &Salted, password: &[u8]) -> bool {
        let fits = salted.fits(password);
        if fits {
            let mut known = self.0.lock();
            if known.len() >= LOGINS_MAX {
                known.clear();
            }
            known.insert(salted.clone(), twice(password));
        }
        fits
    }
    pub fn forget(&self) {
        self.0.lock().clear();
    }
}

fn sha_crypt(password: &[u8], salt: &[u8], rounds: usize) -> String {
    let digest = |parts: &[&[u8]]| -> [u8; 32] {
        parts.iter().fold(Sha256::new(), |hasher, part| hasher.chain_update(part)).finalize().into()
    };
    let repeated =
        |digest: [u8; 32], length: usize| -> Vec<u8> { digest.into_iter().cycle().take(length).collect() };
    let other = digest(&[password, salt, password]);
    let mut hasher = Sha256::new().chain_update(password).chain_update(salt);
    hasher.update(repeated(other, password.len()));
    let mut length = password.len();
    while length > 0 {
        hasher.update(if length & 1 == 1 { &other[..] } else { password });
        length >>= 1;
    }
    let mut last: [u8; 32] = hasher.finalize().into();
    let of_password = repeated(digest(&[&password.repeat(password.len())]), password.len());
    let of_salt = repeated(digest(&[&salt.repeat(16 + usize::from(last[0]))]), salt.len());
    for round in 0..rounds {
        let odd = round % 2 == 1;
        let (first, end): (&[u8], &[u8]) = if odd { (&of_password, &last) } else { (&last, &of_password) };
        let salt: &[u8] = if round % 3 == 0 { &[] } else { &of_salt };
        let password: &[u8] = if round % 7 == 0 { &[] } else { &of_password };
        last = digest(&[first, salt, password, end]);
    }
    encoded(&last)
}

/// Six bits a character, in an order of their own.
fn encoded(digest: &[u8; 32]) -> String {
    const DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let mut text = String::with_capacity(DIGEST);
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
    fn a_salted_hash_fits_one_password() {
        // As MySQL 8.0 has it.
        let known =
            "$A$005$\x19Z~n\x1eJ7\x06Zh\x04\x10\x1d0pLt]\x10\x7fZXx1OMoagN8JtAikv5Nrk76P04QB5ZI8KSU/D7Nl.z.";
        for hash in [Salted::from_text(known), Salted::new("secret")] {
            let hash = hash.expect("a hash");
            assert!(hash.fits(b"secret") && !hash.fits(b"Secret") && !hash.fits(b""));
            assert_eq!(Salted::from_text(hash.text()), Some(hash));
        }
        for wrong in ["$A$005$short", "$B$005$", &known[1..], &known.replace("005", "00x")] {
            assert_eq!(Salted::from_text(wrong), None);
        }
    }
}
