//! The RSA key with which `caching_sha2_password` clients encrypt a password on a connection without TLS.
//! The protocol prescribes OAEP padding with SHA-1.

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::rsa::{KeySize, OAEP_SHA1_MGF1SHA1, OaepPrivateDecryptingKey, PrivateDecryptingKey};
use base64::prelude::{BASE64_STANDARD, Engine as _};

use crate::auth::Salt;

/// The bytes in one line of PEM, which are 64 characters of Base64.
const PEM_LINE_BYTES: usize = 48;

pub(crate) struct RsaKeyPair {
    private_key: OaepPrivateDecryptingKey,
    public_key_pem: String,
}

impl RsaKeyPair {
    pub(crate) fn generate() -> Result<Self, Unspecified> {
        let private_key = PrivateDecryptingKey::generate(KeySize::Rsa2048)?;
        let der = private_key.public_key().as_der()?;
        let lines: String =
            der.as_ref().chunks(PEM_LINE_BYTES).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
        Ok(Self {
            private_key: OaepPrivateDecryptingKey::new(private_key)?,
            public_key_pem: format!("-----BEGIN PUBLIC KEY-----\n{lines}-----END PUBLIC KEY-----\n"),
        })
    }

    pub(crate) fn public_key_pem(&self) -> &str {
        &self.public_key_pem
    }

    /// Decrypts a password, which the client has XORed with `salt` before encrypting it. Returns `None` if
    /// the ciphertext is not valid for this key.
    pub(crate) fn decrypt_password(&self, ciphertext: &[u8], salt: &Salt) -> Option<Vec<u8>> {
        let mut buffer = vec![0; self.private_key.min_output_size()];
        let salted = self.private_key.decrypt(&OAEP_SHA1_MGF1SHA1, ciphertext, &mut buffer, None).ok()?;
        Some(salted.iter().zip(salt.iter().cycle()).map(|(byte, salt)| byte ^ salt).collect())
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::rsa::{OaepPublicEncryptingKey, PublicEncryptingKey};
    use rustls::pki_types::SubjectPublicKeyInfoDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;

    /// Encrypts a password as a client does.
    fn encrypt(pem: &str, password: &[u8], salt: &Salt) -> Vec<u8> {
        let der = SubjectPublicKeyInfoDer::from_pem_slice(pem.as_bytes()).expect("a PEM public key");
        let key = PublicEncryptingKey::from_der(&der).expect("an RSA public key");
        let key = OaepPublicEncryptingKey::new(key).expect("a key for OAEP");
        let salted: Vec<u8> = password.iter().zip(salt.iter().cycle()).map(|(a, b)| a ^ b).collect();
        let mut buffer = vec![0; key.ciphertext_size()];
        key.encrypt(&OAEP_SHA1_MGF1SHA1, &salted, &mut buffer, None).expect("a short password").to_vec()
    }

    #[test]
    fn only_a_password_encrypted_with_the_public_key_is_decrypted() {
        let key = RsaKeyPair::generate().expect("a key pair");
        let salt: Salt = std::array::from_fn(|index| index as u8 + 1);
        let password = b"a password that is longer than the salt\0";
        let mut ciphertext = encrypt(key.public_key_pem(), password, &salt);
        assert_eq!(ciphertext.len(), 2048 / 8);
        assert_eq!(key.decrypt_password(&ciphertext, &salt).as_deref(), Some(&password[..]));

        ciphertext[100] ^= 1;
        for invalid in [&ciphertext[..], b"", b"short", &[0xff; 256], &[1; 257]] {
            assert_eq!(key.decrypt_password(invalid, &salt), None);
        }
    }
}
