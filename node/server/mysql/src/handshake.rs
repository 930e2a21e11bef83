//! Encoding and parsing of the handshake packets.

use crate::auth::{AuthPlugin, Salt};
use crate::codec::{MalformedPacket, PayloadReader};
use crate::compression::CompressionAlgorithm;
use crate::constants::{capability, status};
use crate::packet::PacketWriter;

/// Id of utf8mb4_0900_ai_ci, the collation that MySQL 8 announces.
const COLLATION: u8 = 255;
/// Size of an SSLRequest packet: capabilities, maximum packet size, collation and padding.
const TLS_REQUEST_BYTES: usize = 32;

pub(crate) fn write_greeting(out: &mut PacketWriter, version: &str, connection: u32, salt: &Salt, tls: bool) {
    let tls = if tls { capability::SSL } else { 0 };
    let [c0, c1, c2, c3] = (capability::OFFERED | tls).to_le_bytes();
    out.packet(|payload| {
        payload.push(10);
        payload.extend(version.bytes().filter(|byte| *byte != 0));
        payload.push(0);
        payload.extend_from_slice(&connection.to_le_bytes());
        payload.extend_from_slice(&salt[..8]);
        payload.extend_from_slice(&[0, c0, c1, COLLATION]);
        payload.extend_from_slice(&status::AUTOCOMMIT.to_le_bytes());
        payload.extend_from_slice(&[c2, c3, salt.len() as u8 + 1]);
        payload.extend_from_slice(&[0; 10]);
        payload.extend_from_slice(&salt[8..]);
        payload.push(0);
        payload.extend_from_slice(AuthPlugin::Native.name().as_bytes());
        payload.push(0);
    });
}

pub(crate) fn write_auth_switch(out: &mut PacketWriter, plugin: &str, salt: &Salt) {
    out.packet(|payload| {
        payload.push(0xfe);
        payload.extend_from_slice(plugin.as_bytes());
        payload.push(0);
        payload.extend_from_slice(salt);
        payload.push(0);
    });
}

/// Returns whether the client's reply to the greeting is an SSLRequest. If so, the handshake response follows
/// over TLS.
pub(crate) fn is_tls_request(payload: &[u8]) -> bool {
    payload.len() == TLS_REQUEST_BYTES
        && payload.first_chunk().is_some_and(|flags| u32::from_le_bytes(*flags) & capability::SSL != 0)
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HandshakeResponse {
    pub(crate) capabilities: u32,
    pub(crate) collation: u16,
    pub(crate) user: String,
    pub(crate) response: Vec<u8>,
    pub(crate) database: Option<String>,
    /// The client's authentication plugin, or `None` if the server does not support it.
    pub(crate) plugin: Option<AuthPlugin>,
    /// Connection attributes sent by the client.
    pub(crate) attributes: Vec<(String, String)>,
    /// Compression to start after login. COM_CHANGE_USER does not change it.
    pub(crate) compression: Option<CompressionAlgorithm>,
}

impl HandshakeResponse {
    /// Parses the client's handshake response. Returns `None` if the client uses a protocol older than MySQL
    /// 4.1.
    pub(crate) fn parse(payload: &[u8]) -> Result<Option<Self>, MalformedPacket> {
        let mut reader = PayloadReader::new(payload);
        let low = u32::from(reader.u16()?);
        if low & capability::PROTOCOL_41 == 0 {
            return Ok(None);
        }
        let capabilities = (low | u32::from(reader.u16()?) << 16) & capability::OFFERED;
        let _max_packet = reader.u32()?;
        let collation = u16::from(reader.u8()?);
        reader.take(23)?;
        let user = lossy_string(reader.nul_terminated()?);
        let response = if capabilities & capability::PLUGIN_AUTH_LENENC_DATA != 0 {
            reader.lenenc_bytes()?
        } else if capabilities & capability::SECURE_CONNECTION != 0 {
            let length = reader.u8()?;
            reader.take(usize::from(length))?
        } else {
            reader.read_until_nul_or_end()
        }
        .to_vec();
        let named = capabilities & capability::CONNECT_WITH_DB != 0;
        let database = if named { lossy_string(reader.read_until_nul_or_end()) } else { String::new() };
        let database = Some(database).filter(|name| !name.is_empty());
        let plugin = plugin(&mut reader, capabilities);
        let attributes = attributes(&mut reader, capabilities);
        let compression = CompressionAlgorithm::negotiate(capabilities);
        Ok(Some(Self { capabilities, collation, user, response, database, plugin, attributes, compression }))
    }

    /// Parses a COM_CHANGE_USER payload, without its command byte.
    pub(crate) fn parse_change_user(payload: &[u8], capabilities: u32) -> Result<Self, MalformedPacket> {
        let mut reader = PayloadReader::new(payload);
        let user = lossy_string(reader.nul_terminated()?);
        let response = if capabilities & capability::SECURE_CONNECTION != 0 {
            let length = reader.u8()?;
            reader.take(usize::from(length))?
        } else {
            reader.nul_terminated()?
        }
        .to_vec();
        let database = Some(lossy_string(reader.read_until_nul_or_end())).filter(|name| !name.is_empty());
        let collation = if reader.is_empty() { u16::from(COLLATION) } else { reader.u16()? };
        let plugin = plugin(&mut reader, capabilities);
        let attributes = attributes(&mut reader, capabilities);
        let compression = None;
        Ok(Self { capabilities, collation, user, response, database, plugin, attributes, compression })
    }
}

fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Parses the connection attributes at the end of a handshake response, up to the first malformed pair or
/// MySQL's size limit.
fn attributes(reader: &mut PayloadReader<'_>, capabilities: u32) -> Vec<(String, String)> {
    const BYTES_MAX: usize = 65_536;
    let mut all = Vec::new();
    if capabilities & capability::CONNECT_ATTRS == 0 {
        return all;
    }
    let Ok(encoded) = reader.lenenc_bytes() else { return all };
    let mut encoded = PayloadReader::new(&encoded[..encoded.len().min(BYTES_MAX)]);
    while let (Ok(name), Ok(value)) = (encoded.lenenc_bytes(), encoded.lenenc_bytes()) {
        all.push((lossy_string(name), lossy_string(value)));
    }
    all
}

/// Parses the name of the authentication plugin. The default is the plugin announced in the greeting.
fn plugin(reader: &mut PayloadReader<'_>, capabilities: u32) -> Option<AuthPlugin> {
    if capabilities & capability::PLUGIN_AUTH == 0 {
        return Some(AuthPlugin::Native);
    }
    match reader.read_until_nul_or_end() {
        b"" => Some(AuthPlugin::Native),
        name => AuthPlugin::from_name(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a handshake response like that of the `mariadb` client, with a database and attributes.
    fn sample() -> Vec<u8> {
        let mut payload = capability::OFFERED.to_le_bytes().to_vec();
        payload.extend_from_slice(&[0, 0, 0, 1, 45]);
        payload.extend_from_slice(&[0; 23]);
        payload.extend_from_slice(b"app\0");
        payload.push(20);
        payload.extend_from_slice(&[9; 20]);
        payload.extend_from_slice(b"shop\0mysql_native_password\0");
        payload.extend_from_slice(&[6, 2, b'o', b's', 2, b'l', b'x']);
        payload
    }

    #[test]
    fn handshake_response_is_parsed_and_unoffered_capabilities_are_ignored() {
        let mut payload = sample();
        payload[0] |= 0x40; // ODBC.
        let identity = HandshakeResponse {
            capabilities: capability::OFFERED,
            collation: 45,
            user: "app".to_owned(),
            response: vec![9; 20],
            database: Some("shop".to_owned()),
            plugin: Some(AuthPlugin::Native),
            attributes: vec![("os".to_owned(), "lx".to_owned())],
            compression: Some(CompressionAlgorithm::Zlib),
        };
        assert_eq!(HandshakeResponse::parse(&payload), Ok(Some(identity)));
        assert_eq!(HandshakeResponse::parse(&[0, 0, 0, 0]), Ok(None));
    }

    #[test]
    fn truncated_handshake_response_never_panics() {
        let whole = sample();
        for end in 0..whole.len() {
            let _ = HandshakeResponse::parse(&whole[..end]);
            let _ = HandshakeResponse::parse_change_user(&whole[..end], capability::OFFERED);
        }
    }
}
