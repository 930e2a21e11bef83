//! Encryption and random bytes.

use aes::cipher::generic_array::GenericArray;
use aes::cipher::{BlockDecrypt, BlockEncrypt, KeyInit};
use aes::{Aes128, Aes192, Aes256};
use node_sql_catalog::context::Context;
use node_sql_types::error::SqlError;
use node_sql_types::types::Value;

use super::raw::{Args, Outcome, Stop};
use super::signature::{Function, function};

const BLOCK: usize = 16;

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("aes_decrypt(bytes, bytes[, bytes]) blob?", |args, ctx| {
        let (cipher, mut plain) = (cipher(args, ctx)?, args.bytes(0)?.into_owned());
        if plain.is_empty() || plain.len() % BLOCK != 0 {
            return Err(Stop::Null);
        }
        cipher.apply(&mut plain, true);
        // With another key the padding makes no sense.
        let padding = usize::from(plain.last().copied().unwrap_or(0));
        let end = plain.len().checked_sub(padding).filter(|_| (1..=BLOCK).contains(&padding));
        let right = end.is_some_and(|end| plain[end..].iter().all(|byte| usize::from(*byte) == padding));
        plain.truncate(end.filter(|_| right).ok_or(Stop::Null)?);
        Ok(Value::Bytes(plain))
    }),
    function("aes_encrypt(bytes, bytes[, bytes]) blob?", |args, ctx| {
        let cipher = cipher(args, ctx)?;
        let mut bytes = args.bytes(0)?.into_owned();
        let padding = BLOCK - bytes.len() % BLOCK;
        bytes.resize(bytes.len() + padding, padding as u8);
        cipher.apply(&mut bytes, false);
        Ok(Value::Bytes(bytes))
    })
    .length(|it| Some((it.bytes(0) / 16 + 1) * 16)),
];

/// Those that are called for every row.
pub(super) const VOLATILE: &[Function] = &[function("random_bytes(whole) blob?", |args, _| {
    let length = args.int(0)?;
    let Some(length) = usize::try_from(length).ok().filter(|length| (1..=1024).contains(length)) else {
        return Err(SqlError::new(1690, "length value is out of range in 'random_bytes'").into());
    };
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).map_err(SqlError::internal)?;
    Ok(Value::Bytes(bytes))
})];

struct Cipher {
    /// Of 128, 192 or 256 bits.
    key: Vec<u8>,
    /// For CBC the block before the first.
    before: Option<[u8; BLOCK]>,
}

impl Cipher {
    fn apply(self, bytes: &mut [u8], decrypts: bool) {
        match self.key.len() {
            16 => self.apply_to_blocks::<Aes128>(bytes, decrypts),
            24 => self.apply_to_blocks::<Aes192>(bytes, decrypts),
            _ => self.apply_to_blocks::<Aes256>(bytes, decrypts),
        }
    }
    fn apply_to_blocks<C: BlockEncrypt + BlockDecrypt + KeyInit>(self, bytes: &mut [u8], decrypts: bool) {
        let (cipher, mut before) = (C::new(GenericArray::from_slice(&self.key)), self.before);
        for block in bytes.chunks_exact_mut(BLOCK) {
            let mix = |block: &mut [u8]| {
                block.iter_mut().zip(before.iter().flatten()).for_each(|(byte, with)| *byte ^= with);
            };
            let given: [u8; BLOCK] = (&*block).try_into().unwrap_or_default();
            if decrypts {
                cipher.decrypt_block(GenericArray::from_mut_slice(block));
                mix(block);
            } else {
                mix(block);
                cipher.encrypt_block(GenericArray::from_mut_slice(block));
            }
            if let Some(before) = &mut before {
                before.copy_from_slice(if decrypts { &given } else { block });
            }
        }
    }
}

/// That of `block_encryption_mode`, with the key in the second argument and the first block in the third.
fn cipher(args: &Args<'_>, ctx: &Context) -> Outcome<Cipher> {
    let mode = ctx.session.lock().variables.get("block_encryption_mode")?.text().to_ascii_lowercase();
    let known = mode.strip_prefix("aes-").and_then(|mode| mode.split_once('-'));
    let Some((bits @ ("128" | "192" | "256"), chaining @ ("ecb" | "cbc"))) = known else {
        return Err(SqlError::unsupported(format!("block_encryption_mode = {mode}")).into());
    };
    let bits: usize = bits.parse().expect("they are digits");
    // A key of any length is folded.
    let mut key = vec![0; bits / 8];
    for (at, byte) in args.bytes(1)?.iter().enumerate() {
        key[at % (bits / 8)] ^= byte;
    }
    let before = match chaining == "cbc" {
        true => Some(*args.bytes(2)?.first_chunk().ok_or_else(SqlError::aes_invalid_iv)?),
        false => None,
    };
    Ok(Cipher { key, before })
}
