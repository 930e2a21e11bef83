//! A low-level client that sends hand-built packets.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use sha1::{Digest, Sha1};

/// LONG_PASSWORD, PROTOCOL_41, TRANSACTIONS, SECURE_CONNECTION, PS_MULTI_RESULTS, PLUGIN_AUTH, and FOUND_ROWS.
pub(crate) const CAPABILITIES: u32 = 1 | 2 | 1 << 9 | 1 << 13 | 1 << 15 | 1 << 18 | 1 << 19;

pub(crate) struct RawClient<Socket = TcpStream> {
    pub(crate) socket: Socket,
    pub(crate) salt: Vec<u8>,
    pub(crate) greeting: Vec<u8>,
}

impl RawClient {
    /// Connects and reads the greeting.
    pub(crate) fn connect(address: SocketAddr) -> Self {
        Self::from_socket(TcpStream::connect(address).expect("a server"))
    }
    /// Reads the greeting from an open socket.
    pub(crate) fn from_socket(socket: TcpStream) -> Self {
        socket.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
        let mut raw = Self { socket, salt: Vec::new(), greeting: Vec::new() };
        let (_, greeting) = raw.read().expect("a greeting");
        if greeting[0] == 10 {
            let version = greeting.iter().position(|byte| *byte == 0).expect("a version");
            raw.salt = greeting[version + 5..version + 13].to_vec();
            raw.salt.extend_from_slice(&greeting[version + 32..version + 44]);
        }
        raw.greeting = greeting;
        raw
    }
    /// Connects and logs in as `app`.
    pub(crate) fn login(address: SocketAddr) -> Self {
        let mut raw = Self::connect(address);
        raw.log_in();
        raw
    }
    /// Logs in as `app`.
    pub(crate) fn log_in(&mut self) {
        self.send_login("app", "secret");
        let (_, answer) = self.read().expect("an answer");
        assert_eq!(answer[0], 0, "logged in: {}", String::from_utf8_lossy(&answer));
    }
    pub(crate) fn send_login(&mut self, user: &str, password: &str) {
        let once = Sha1::digest(password);
        let mask = Sha1::new().chain_update(&self.salt).chain_update(Sha1::digest(once)).finalize();
        let response: Vec<u8> = once.iter().zip(&mask).map(|(a, b)| a ^ b).collect();
        self.send_response(user, &response, "mysql_native_password");
    }
    /// Returns whether the server has closed the connection.
    pub(crate) fn is_closed(&mut self) -> bool {
        matches!(self.socket.read(&mut [0; 16]), Ok(0) | Err(_))
    }
}

/// Builds the fixed prefix of a handshake response.
pub(crate) fn handshake_prefix(capabilities: u32) -> Vec<u8> {
    let mut payload = capabilities.to_le_bytes().to_vec();
    payload.extend_from_slice(&[0, 0, 0, 1, 45]);
    payload.extend_from_slice(&[0; 23]);
    payload
}

pub(crate) fn packet(sequence: u8, payload: &[u8]) -> Vec<u8> {
    let [a, b, c, _] = (payload.len() as u32).to_le_bytes();
    [&[a, b, c, sequence], payload].concat()
}

impl<Socket: Read + Write> RawClient<Socket> {
    /// Sends a handshake response.
    pub(crate) fn send_response(&mut self, user: &str, response: &[u8], plugin: &str) {
        let mut payload = handshake_prefix(CAPABILITIES);
        payload.extend_from_slice(user.as_bytes());
        payload.extend_from_slice(&[0, response.len() as u8]);
        payload.extend_from_slice(response);
        payload.extend_from_slice(plugin.as_bytes());
        payload.push(0);
        self.write(1, &payload);
    }
    pub(crate) fn write(&mut self, sequence: u8, payload: &[u8]) {
        self.socket.write_all(&packet(sequence, payload)).expect("the server takes it");
    }
    /// Reads a packet and returns its sequence number and payload. Fails at EOF.
    pub(crate) fn read(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let mut header = [0; 4];
        self.socket.read_exact(&mut header)?;
        let [a, b, c, sequence] = header;
        let mut payload = vec![0; u32::from_le_bytes([a, b, c, 0]) as usize];
        self.socket.read_exact(&mut payload)?;
        Ok((sequence, payload))
    }
    /// Reads an ERR packet and returns its sequence number, code and remaining text.
    pub(crate) fn read_error(&mut self) -> (u8, u16, String) {
        let (sequence, payload) = self.read().expect("an answer");
        assert_eq!(payload[0], 0xff, "an error");
        let code = u16::from_le_bytes([payload[1], payload[2]]);
        (sequence, code, String::from_utf8_lossy(&payload[3..]).into_owned())
    }
    pub(crate) fn query(&mut self, sql: &str) {
        let mut payload = vec![3];
        payload.extend_from_slice(sql.as_bytes());
        self.write(0, &payload);
    }
    pub(crate) fn ping(&mut self) {
        self.write(0, &[14]);
        let (sequence, answer) = self.read().expect("an answer");
        assert_eq!((sequence, answer[0]), (1, 0));
    }
}
