//! TLS for the transport. `rustls` performs the handshake, and the sending thread then encrypts frames itself
//! (see [`super::tls_records`]). The buffers of rustls are avoided because both directions share them. With
//! small messages and contended CPUs they cost several times as much as the encryption: a seventh of a
//! multi-master cluster's write throughput.

use std::io;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use node_core::wire::Wire;
use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::CertificateDer;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{ConnectionState, UnbufferedStatus};
use rustls::{CommonState, Error};

use super::tls_records::{self, RecordDecryptor, RecordEncryptor, TrafficSecrets};
use super::{Receiver, TransportError};
use crate::certificates::{Certificates, NodeRole};

/// The empty frame that a server sends after the greeting to offer TLS. The client ignores its version byte.
pub(super) const TLS_OFFER: [u8; 5] = [1, 0, 0, 0, 4];
/// The first bytes of a TLS handshake. They cannot be confused with a plaintext frame: read as a frame
/// length, the handshake's first three bytes exceed the size of any client's first frame.
const HANDSHAKE_PREFIX: [u8; 2] = [0x16, 0x03];
const HANDSHAKE_BYTES: usize = 3;
/// Maximum size of a TLS record.
const RECORD_BYTES_MAX: usize = (16 << 10) + 512;

/// The receiver's TLS state, with the socket bytes that are, or may be, encrypted.
pub(super) struct TlsState {
    pub(super) bytes: BytesMut,
    stage: TlsConnectionStage,
    /// The certificate that the peer presented.
    certificate: Option<CertificateDer<'static>>,
}

enum TlsConnectionStage {
    /// TLS was offered, and the client's first bytes will show whether it uses it.
    Offered(Arc<Certificates>),
    Handshake(Box<Handshake>),
    Established(RecordDecryptor),
    /// The handshake failed.
    Failed,
}

impl TlsState {
    fn new(bytes: BytesMut, stage: TlsConnectionStage) -> Box<TlsState> {
        Box::new(TlsState { bytes, stage, certificate: None })
    }
    /// Creates the state for a server that offers TLS.
    pub(super) fn offered(certificates: Arc<Certificates>) -> Box<TlsState> {
        TlsState::new(BytesMut::new(), TlsConnectionStage::Offered(certificates))
    }
}

impl<M: Wire> Receiver<M> {
    /// Decrypts the received bytes into the frame buffer.
    pub(super) fn decrypt_received(&mut self) -> io::Result<()> {
        let Some(tls) = &mut self.tls else { return Ok(()) };
        if let TlsConnectionStage::Offered(certificates) = &tls.stage {
            match detect_protocol(&tls.bytes) {
                DetectedProtocol::Undetermined => return Ok(()),
                // TLS is required, so plaintext frames are never accepted, however often this is called.
                DetectedProtocol::Frames if certificates.required() => {
                    let text = "this storage node only accepts TLS connections with a client certificate";
                    self.pending_error = Some(TransportError::Unencrypted(text.to_owned()));
                    return Ok(());
                }
                DetectedProtocol::Frames => {
                    self.buffer = std::mem::take(&mut tls.bytes);
                    self.tls = None;
                    return Ok(());
                }
                DetectedProtocol::Handshake => {
                    let side = TlsSide::Server(certificates.accept().map_err(io::Error::other)?);
                    tls.stage = TlsConnectionStage::Handshake(Box::new(Handshake { side, fed_bytes: 0 }));
                    self.outbox.queued.lock().handshaking = true;
                }
            }
        }
        self.advance_handshake()?;
        let Some(TlsState { bytes, stage: TlsConnectionStage::Established(decryptor), .. }) =
            self.tls.as_deref_mut()
        else {
            return Ok(());
        };
        decryptor.decrypt(bytes, &mut self.buffer).map_err(io::Error::other)
    }
    /// Advances a handshake in progress as far as the received bytes allow.
    fn advance_handshake(&mut self) -> io::Result<()> {
        let Some(tls) = &mut self.tls else { return Ok(()) };
        let TlsConnectionStage::Handshake(handshake) = &mut tls.stage else { return Ok(()) };
        let mut queued = self.outbox.queued.lock();
        let done = handshake.advance(&mut tls.bytes, &mut queued.write_buffer);
        if !matches!(done, Ok(false))
            && let TlsConnectionStage::Handshake(handshake) =
                std::mem::replace(&mut tls.stage, TlsConnectionStage::Failed)
            && done.is_ok()
        {
            tls.certificate = handshake.certificate();
            let (encryptor, decryptor) = handshake.into_ciphers().map_err(io::Error::other)?;
            tls.stage = TlsConnectionStage::Established(decryptor);
            (queued.encryptor, queued.handshaking) = (Some(Box::new(encryptor)), false);
        }
        // Flush even after an error, so that the peer receives the TLS alert.
        self.outbox.flush(&mut queued);
        done.map(drop).map_err(io::Error::other)
    }
    /// Returns the peer's certificate, if the connection is encrypted.
    pub fn peer_certificate(&self) -> Option<CertificateDer<'static>> {
        self.tls.as_ref()?.certificate.clone()
    }
    /// Performs the client side of the TLS handshake, after the server has offered TLS.
    pub(super) async fn start_tls(&mut self, certificates: &Certificates, role: NodeRole) -> io::Result<()> {
        self.buffer.advance(TLS_OFFER.len());
        let side = TlsSide::Client(certificates.connect(role).map_err(io::Error::other)?);
        let stage = TlsConnectionStage::Handshake(Box::new(Handshake { side, fed_bytes: 0 }));
        self.tls = Some(TlsState::new(std::mem::take(&mut self.buffer), stage));
        self.outbox.queued.lock().handshaking = true;
        self.decrypt_received()?;
        while self.tls.as_ref().is_some_and(|tls| !matches!(tls.stage, TlsConnectionStage::Established(_))) {
            if self.fill_buffer().await? == 0 {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
        }
        Ok(())
    }
}

/// The protocol that a client's first bytes indicate.
enum DetectedProtocol {
    /// Too few bytes have arrived to decide.
    Undetermined,
    Frames,
    Handshake,
}

fn detect_protocol(bytes: &[u8]) -> DetectedProtocol {
    match bytes {
        _ if bytes.len() < HANDSHAKE_BYTES => DetectedProtocol::Undetermined,
        [first, second, third, ..] if [*first, *second] == HANDSHAKE_PREFIX && *third != 0 => {
            DetectedProtocol::Handshake
        }
        _ => DetectedProtocol::Frames,
    }
}

/// Returns whether the bytes after the greeting are a TLS offer. The wire version is ignored.
pub(super) fn is_tls_offer(bytes: &[u8]) -> bool {
    bytes.len() >= TLS_OFFER.len() && bytes.starts_with(&TLS_OFFER[..TLS_OFFER.len() - 1])
}

enum TlsSide {
    Client(UnbufferedClientConnection),
    Server(UnbufferedServerConnection),
}

struct Handshake {
    side: TlsSide,
    /// Number of received bytes passed to rustls, which is given only complete TLS records, and none after
    /// the handshake.
    fed_bytes: usize,
}

impl Handshake {
    /// Processes received handshake records and writes the responses to `output`. Returns true once the
    /// handshake is complete.
    fn advance(&mut self, bytes: &mut BytesMut, output: &mut BytesMut) -> Result<bool, Error> {
        loop {
            let (taken, can_continue) = self.step(&mut bytes[..self.fed_bytes], output);
            bytes.advance(taken);
            self.fed_bytes -= taken;
            match can_continue {
                Ok(true) => {}
                Ok(false) if !self.state().is_handshaking() => return Ok(true),
                Ok(false) => match tls_records::record_length(&bytes[self.fed_bytes..]) {
                    Some(length) => self.fed_bytes += length,
                    None => return Ok(false),
                },
                Err(error) => {
                    // Send the peer the TLS alert, and ignore any further input.
                    while self.state().wants_write() && self.step(&mut [], output).1.is_ok() {}
                    return Err(error);
                }
            }
        }
    }
    /// Runs one rustls step. Returns the number of bytes consumed, and whether progress is possible without
    /// more input.
    fn step(&mut self, bytes: &mut [u8], output: &mut BytesMut) -> (usize, Result<bool, Error>) {
        match &mut self.side {
            TlsSide::Client(client) => handle_status(client.process_tls_records(bytes), output),
            TlsSide::Server(server) => handle_status(server.process_tls_records(bytes), output),
        }
    }
    fn state(&self) -> &CommonState {
        match &self.side {
            TlsSide::Client(client) => client,
            TlsSide::Server(server) => server,
        }
    }
    fn certificate(&self) -> Option<CertificateDer<'static>> {
        self.state().peer_certificates()?.first().cloned().map(CertificateDer::into_owned)
    }
    fn into_ciphers(self) -> Result<(RecordEncryptor, RecordDecryptor), Error> {
        let (first, secrets) = match self.side {
            TlsSide::Client(client) => {
                let (first, secrets) = client.dangerous_into_kernel_connection()?;
                (first, TrafficSecrets::Client(secrets))
            }
            TlsSide::Server(server) => {
                let (first, secrets) = server.dangerous_into_kernel_connection()?;
                (first, TrafficSecrets::Server(secrets))
            }
        };
        tls_records::new_record_ciphers(first, secrets)
    }
}

fn handle_status<D>(
    status: UnbufferedStatus<'_, '_, D>,
    output: &mut BytesMut,
) -> (usize, Result<bool, Error>) {
    let can_continue = status.state.and_then(|state| match state {
        ConnectionState::EncodeTlsData(mut data) => {
            let start = output.len();
            output.resize(start + RECORD_BYTES_MAX, 0);
            let length =
                data.encode(&mut output[start..]).map_err(|error| Error::General(error.to_string()))?;
            output.truncate(start + length);
            Ok(true)
        }
        ConnectionState::TransmitTlsData(data) => {
            data.done();
            Ok(true)
        }
        ConnectionState::BlockedHandshake | ConnectionState::WriteTraffic(_) => Ok(false),
        _ => Err(Error::HandshakeNotComplete),
    });
    (status.discard, can_continue)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificates::tests::certificates_for_both_roles;

    type Keys = (RecordEncryptor, RecordDecryptor);

    fn sides(certificates: &Certificates) -> (Handshake, Handshake) {
        let of = |side| Handshake { side, fed_bytes: 0 };
        let client = of(TlsSide::Client(certificates.connect(NodeRole::Storage).expect("a client")));
        (client, of(TlsSide::Server(certificates.accept().expect("a server"))))
    }

    /// Returns the client's and the server's ciphers after a handshake.
    fn complete_handshake() -> (Keys, Keys) {
        let (mut client, mut server) = sides(&certificates_for_both_roles());
        let (mut asked, mut answered) = (BytesMut::new(), BytesMut::new());
        while !(client.advance(&mut answered, &mut asked).expect("trusted")
            & server.advance(&mut asked, &mut answered).expect("trusted"))
        {}
        (client.into_ciphers().expect("done"), server.into_ciphers().expect("done"))
    }

    /// Corrupts, or truncates at, each byte of the handshake in turn.
    #[test]
    fn corrupted_handshake_never_panics() {
        let certificates = certificates_for_both_roles();
        let mut failed = 0;
        for (place, cut) in (0..).step_by(7).flat_map(|place| [(place, false), (place, true)]) {
            let (mut client, mut server) = sides(&certificates);
            let (mut asked, mut answered, mut data) = (BytesMut::new(), BytesMut::new(), 0);
            let mut change = |bytes: &mut BytesMut, before: usize| {
                let here = (data..data + bytes.len() - before).contains(&place);
                data += bytes.len() - before;
                match bytes.len().checked_sub(data - place.min(data)).filter(|_| here) {
                    Some(at) if cut => bytes.truncate(at),
                    Some(at) => bytes[at] ^= 0x81,
                    None => {}
                }
            };
            let mut done = Ok(false);
            for _ in 0..3 {
                let before = asked.len();
                done = client.advance(&mut answered, &mut asked);
                change(&mut asked, before);
                let before = answered.len();
                done = done.and_then(|done| Ok(server.advance(&mut asked, &mut answered)? && done));
                change(&mut answered, before);
                if done != Ok(false) {
                    break;
                }
            }
            failed += usize::from(done != Ok(true));
            if place > data {
                break;
            }
        }
        assert!(failed > 200, "{failed}");
    }

    #[test]
    fn tampered_replayed_or_reflected_record_is_rejected() {
        let tls = |encryptor: &mut RecordEncryptor| {
            let mut tls = BytesMut::new();
            encryptor.encrypt(&mut BytesMut::from("a frame"), &mut tls).expect("there are keys");
            tls
        };
        let ((mut encryptor, mut back), (_, mut decryptor)) = complete_handshake();
        let (mut first, mut opened) = (tls(&mut encryptor), BytesMut::new());
        assert!(!first.windows(5).any(|role| role == b"frame"), "{first:?}");
        assert_eq!(back.decrypt(&mut first.clone(), &mut opened), Err(Error::DecryptError));
        let mut again = first.clone();
        decryptor.decrypt(&mut first, &mut opened).expect("as it was sent");
        assert_eq!((&opened[..], first.len()), (&b"a frame"[..], 0));
        assert_eq!(decryptor.decrypt(&mut again, &mut opened), Err(Error::DecryptError));
        for place in 5..tls(&mut complete_handshake().0.0).len() {
            let ((mut encryptor, _), (_, mut decryptor)) = complete_handshake();
            let mut changed = tls(&mut encryptor);
            changed[place] ^= 1;
            assert_eq!(
                decryptor.decrypt(&mut changed, &mut opened),
                Err(Error::DecryptError),
                "byte {place}"
            );
        }
        assert_eq!(&opened[..], b"a frame");
    }
}
