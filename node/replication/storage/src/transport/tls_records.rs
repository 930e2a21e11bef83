//! The TLS 1.3 record layer, built on the ciphers and secrets of rustls. The sending and receiving directions
//! share state only for key updates.

use std::sync::Arc;

use bytes::{Buf, BufMut, BytesMut};
use node_locks::Mutex;
use rustls::client::ClientConnectionData;
use rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, Iv, MessageDecrypter, MessageEncrypter, OutboundPlainMessage,
};
use rustls::kernel::KernelConnection;
use rustls::server::ServerConnectionData;
use rustls::{
    AlertDescription, ConnectionTrafficSecrets, ContentType, Error, ExtractedSecrets, ProtocolVersion,
    Tls13CipherSuite,
};

/// Size of a record header: content type, version and length.
const HEADER_BYTES: usize = 5;
/// Maximum plaintext size of a record.
const PLAINTEXT_BYTES_MAX: usize = 16 << 10;
/// Maximum amount encrypted at once, which limits the delay for frames queued behind it.
const ENCRYPT_BATCH_BYTES: usize = 256 << 10;
/// The TLS KeyUpdate message with `update_not_requested`, sent before switching to a new key.
const KEY_UPDATE: [u8; 5] = [24, 0, 0, 1, 0];

/// The traffic secrets of a client or server connection.
pub(super) enum TrafficSecrets {
    Client(KernelConnection<ClientConnectionData>),
    Server(KernelConnection<ServerConnectionData>),
}

impl TrafficSecrets {
    fn suite(&self) -> Result<&'static Tls13CipherSuite, Error> {
        let suite = match self {
            TrafficSecrets::Client(secrets) => secrets.negotiated_cipher_suite(),
            TrafficSecrets::Server(secrets) => secrets.negotiated_cipher_suite(),
        };
        suite.tls13().ok_or(Error::HandshakeNotComplete)
    }
    fn update_send_key(&mut self) -> Result<(u64, ConnectionTrafficSecrets), Error> {
        match self {
            TrafficSecrets::Client(secrets) => secrets.update_tx_secret(),
            TrafficSecrets::Server(secrets) => secrets.update_tx_secret(),
        }
    }
    fn update_receive_key(&mut self) -> Result<(u64, ConnectionTrafficSecrets), Error> {
        match self {
            TrafficSecrets::Client(secrets) => secrets.update_rx_secret(),
            TrafficSecrets::Server(secrets) => secrets.update_rx_secret(),
        }
    }
}

/// Creates the encryptor and decryptor for a connection whose handshake is complete.
pub(super) fn new_record_ciphers(
    first: ExtractedSecrets,
    secrets: TrafficSecrets,
) -> Result<(RecordEncryptor, RecordDecryptor), Error> {
    let suite = secrets.suite()?;
    let secrets = Arc::new(Mutex::new(secrets));
    let (tx, rx) = (key(first.tx.1)?, key(first.rx.1)?);
    let encryptor = RecordEncryptor {
        suite,
        cipher: suite.aead_alg.encrypter(tx.0, tx.1),
        sequence: first.tx.0,
        sequence_limit: suite.common.confidentiality_limit,
        secrets: secrets.clone(),
    };
    let cipher = suite.aead_alg.decrypter(rx.0, rx.1);
    Ok((encryptor, RecordDecryptor { suite, cipher, sequence: first.rx.0, secrets }))
}

fn key(secret: ConnectionTrafficSecrets) -> Result<(AeadKey, Iv), Error> {
    match secret {
        ConnectionTrafficSecrets::Aes128Gcm { key, iv }
        | ConnectionTrafficSecrets::Aes256Gcm { key, iv }
        | ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => Ok((key, iv)),
        _ => Err(Error::EncryptError),
    }
}

/// Encrypts outgoing data into TLS records.
pub(super) struct RecordEncryptor {
    suite: &'static Tls13CipherSuite,
    cipher: Box<dyn MessageEncrypter>,
    sequence: u64,
    /// The number of records that can safely be encrypted with one key.
    sequence_limit: u64,
    secrets: Arc<Mutex<TrafficSecrets>>,
}

impl RecordEncryptor {
    /// Encrypts up to [`ENCRYPT_BATCH_BYTES`] from the front of `frames` into `output`.
    pub(super) fn encrypt(&mut self, frames: &mut BytesMut, output: &mut BytesMut) -> Result<(), Error> {
        let part = frames.len().min(ENCRYPT_BATCH_BYTES);
        for plain in frames[..part].chunks(PLAINTEXT_BYTES_MAX) {
            if self.sequence + 1 >= self.sequence_limit {
                self.write_record(ContentType::Handshake, &KEY_UPDATE, output)?;
                let (next, secret) = self.secrets.lock().update_send_key()?;
                let (key, iv) = key(secret)?;
                (self.cipher, self.sequence) = (self.suite.aead_alg.encrypter(key, iv), next);
            }
            self.write_record(ContentType::ApplicationData, plain, output)?;
        }
        frames.advance(part);
        Ok(())
    }
    fn write_record(&mut self, typ: ContentType, plain: &[u8], output: &mut BytesMut) -> Result<(), Error> {
        let plain = OutboundPlainMessage { typ, version: ProtocolVersion::TLSv1_2, payload: plain.into() };
        output.put_slice(&self.cipher.encrypt(plain, self.sequence)?.encode());
        self.sequence += 1;
        Ok(())
    }
    /// Forces a key update before the next record.
    #[cfg(test)]
    pub(super) fn force_key_update(&mut self) {
        self.sequence_limit = self.sequence;
    }
}

/// Decrypts incoming TLS records.
pub(super) struct RecordDecryptor {
    suite: &'static Tls13CipherSuite,
    cipher: Box<dyn MessageDecrypter>,
    sequence: u64,
    secrets: Arc<Mutex<TrafficSecrets>>,
}

impl RecordDecryptor {
    /// Decrypts all complete records in `ciphertext` into `plaintext`.
    pub(super) fn decrypt(
        &mut self,
        ciphertext: &mut BytesMut,
        plaintext: &mut BytesMut,
    ) -> Result<(), Error> {
        while let Some(length) = record_length(ciphertext) {
            let (header, payload) = ciphertext[..length].split_at_mut(HEADER_BYTES);
            let record = InboundOpaqueMessage::new(header[0].into(), ProtocolVersion::TLSv1_2, payload);
            let plain = self.cipher.decrypt(record, self.sequence)?;
            self.sequence += 1;
            match (plain.typ, plain.payload) {
                (ContentType::ApplicationData, payload) => plaintext.put_slice(payload),
                (ContentType::Alert, [_, description]) => {
                    return Err(Error::AlertReceived(AlertDescription::from(*description)));
                }
                (ContentType::Handshake, payload) if payload == KEY_UPDATE => {
                    let (next, secret) = self.secrets.lock().update_receive_key()?;
                    let (key, iv) = key(secret)?;
                    (self.cipher, self.sequence) = (self.suite.aead_alg.decrypter(key, iv), next);
                }
                // Borealis nodes send no other record types.
                (got_type, _) => {
                    let expect_types = vec![ContentType::ApplicationData];
                    return Err(Error::InappropriateMessage { expect_types, got_type });
                }
            }
            ciphertext.advance(length);
        }
        Ok(())
    }
}

/// Returns the length of the first record, or `None` if it is incomplete.
pub(super) fn record_length(bytes: &[u8]) -> Option<usize> {
    let [_, _, _, high, low, payload @ ..] = bytes else { return None };
    let record_length = usize::from(u16::from_be_bytes([*high, *low]));
    (payload.len() >= record_length).then_some(HEADER_BYTES + record_length)
}
