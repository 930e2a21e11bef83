//! SQL functions for AES encryption and random bytes.

use aes::cipher::consts::U16;
use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, KeyInit};
use aes::{Aes128, Aes192, Aes256};
use node_error_codes::ER_DATA_OUT_OF_RANGE;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlError;
use node_sql_types::types::Value;

use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError};

const AES_BLOCK_BYTES: usize = 16;

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("aes_decrypt(bytes, bytes[, bytes]) blob?, unsafe", |args, ctx| {
        let (cipher, mut plain) = (cipher(args, ctx)?, args.bytes(0)?.into_owned());
        if plain.is_empty() || plain.len() % AES_BLOCK_BYTES != 0 {
            return Err(NullOrError::Null);
        }
        cipher.apply(&mut plain, true);
        // Decrypting with a wrong key is detected by the invalid padding that results.
        let padding = usize::from(plain.last().copied().unwrap_or(0));
        let end = plain.len().checked_sub(padding).filter(|_| (1..=AES_BLOCK_BYTES).contains(&padding));
        let valid = end.is_some_and(|end| plain[end..].iter().all(|byte| usize::from(*byte) == padding));
        plain.truncate(end.filter(|_| valid).ok_or(NullOrError::Null)?);
        Ok(Value::Bytes(plain))
    }),
    function("aes_encrypt(bytes, bytes[, bytes]) blob?, unsafe", |args, ctx| {
        let cipher = cipher(args, ctx)?;
        let mut bytes = args.bytes(0)?.into_owned();
        let padding = AES_BLOCK_BYTES - bytes.len() % AES_BLOCK_BYTES;
        bytes.resize(bytes.len() + padding, padding as u8);
        cipher.apply(&mut bytes, false);
        Ok(Value::Bytes(bytes))
    })
    .length(|it| Some((it.max_bytes(0) / 16 + 1) * 16)),
    function("random_bytes(whole) blob?, volatile, unsafe", |args, _| {
        let length = args.int(0)?;
        let Some(length) = usize::try_from(length).ok().filter(|length| (1..=1024).contains(length)) else {
            return Err(SqlError::new(
                ER_DATA_OUT_OF_RANGE,
                "length value is out of range in 'random_bytes'",
            )
            .into());
        };
        let mut bytes = vec![0; length];
        getrandom::fill(&mut bytes).map_err(SqlError::internal)?;
        Ok(Value::Bytes(bytes))
    }),
];

struct AesCipher {
    /// A key of 128, 192 or 256 bits.
    key: Vec<u8>,
    /// The initialization vector for CBC mode.
    iv: Option<[u8; AES_BLOCK_BYTES]>,
}

impl AesCipher {
    fn apply(self, bytes: &mut [u8], decrypts: bool) {
        match self.key.len() {
            16 => self.apply_to_blocks::<Aes128>(bytes, decrypts),
            24 => self.apply_to_blocks::<Aes192>(bytes, decrypts),
            _ => self.apply_to_blocks::<Aes256>(bytes, decrypts),
        }
    }
    fn apply_to_blocks<C>(self, bytes: &mut [u8], decrypts: bool)
    where
        C: BlockCipherEncrypt<BlockSize = U16> + BlockCipherDecrypt + KeyInit,
    {
        let cipher = C::new_from_slice(&self.key).expect("the key's length selects the cipher");
        let mut iv = self.iv;
        for block in bytes.as_chunks_mut::<AES_BLOCK_BYTES>().0 {
            let mix = |block: &mut [u8]| {
                block.iter_mut().zip(iv.iter().flatten()).for_each(|(byte, with)| *byte ^= with);
            };
            let input = *block;
            if decrypts {
                cipher.decrypt_block(block.into());
                mix(block);
            } else {
                mix(block);
                cipher.encrypt_block(block.into());
            }
            if let Some(iv) = &mut iv {
                *iv = if decrypts { input } else { *block };
            }
        }
    }
}

/// Builds the cipher selected by `block_encryption_mode`, with the key from the second argument and the IV
/// from the third.
fn cipher(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult<AesCipher> {
    let mode = ctx.session.lock().variables.get("block_encryption_mode")?.text().to_ascii_lowercase();
    let known = mode.strip_prefix("aes-").and_then(|mode| mode.split_once('-'));
    let Some((bits @ ("128" | "192" | "256"), chaining @ ("ecb" | "cbc"))) = known else {
        return Err(SqlError::unsupported(format!("block_encryption_mode = {mode}")).into());
    };
    let bits: usize = bits.parse().expect("the key size matched a numeric literal");
    // Like MySQL, XOR-fold a key of any length to the key size.
    let mut key = vec![0; bits / 8];
    for (at, byte) in args.bytes(1)?.iter().enumerate() {
        key[at % (bits / 8)] ^= byte;
    }
    let iv = match chaining == "cbc" {
        true => Some(*args.bytes(2)?.first_chunk().ok_or_else(SqlError::aes_invalid_iv)?),
        false => None,
    };
    Ok(AesCipher { key, iv })
}
