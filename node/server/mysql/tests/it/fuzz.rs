//! Sends mutated client packets and checks that the server never panics, always responds or disconnects, and
//! keeps serving other clients. A normal run makes a few connections; `make fuzz SECONDS=600` runs for the
//! given time.

use std::io::{ErrorKind, Read, Write};
use std::net::Shutdown;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::backend::serve;
use crate::raw::RawClient;

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % limit.max(1) as u64) as usize
    }
    /// Changes, removes or inserts up to three runs of bytes.
    fn mutate(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..self.below(4) {
            let (at, byte) =
                (self.below(bytes.len()), [0, 1, 0x7f, 0x80, 0xfb, 0xfc, 0xfd, 0xfe, 0xff][self.below(9)]);
            match self.below(4) {
                _ if bytes.is_empty() => bytes.push(byte),
                0 => bytes[at] = byte,
                1 => bytes[at] ^= 1 << self.below(8),
                2 => bytes.truncate(at),
                _ => drop(bytes.splice(at..at, std::iter::repeat_n(byte, 1 + self.below(9)))),
            }
        }
    }
}

/// Returns a random valid command.
fn command(random: &mut Random) -> Vec<u8> {
    // COM_STMT_EXECUTE of the first statement, with a string, a number, a date and a NULL.
    let parameters = [
        &[23, 1, 0, 0, 0, 0, 1, 0, 0, 0, 8, 1, 253, 0, 8, 0, 12, 0, 6, 0, 3][..],
        b"abc",
        &[1, 0, 0, 0, 0, 0, 0, 0, 7, 0xe8, 7, 2, 29, 1, 2, 3],
    ];
    match random.below(14) {
        0..=2 => b"\x03rows 3 5".to_vec(),
        3 => b"\x03types".to_vec(),
        4 | 5 => b"\x16echo ? ? ? ?".to_vec(),
        6..=8 => parameters.concat(),
        9 => b"\x18\x01\0\0\0\0\0long".to_vec(),
        10 => b"\x11app\0\x14aaaaaaaaaaaaaaaaaaaatest\0\x2d\0mysql_native_password\0".to_vec(),
        11 => b"\x04t\0%".to_vec(),
        12 => vec![[14, 31, 9, 25, 26, 28, 27, 2][random.below(8)], 1, 0, 0, 0, 1, 0, 0, 0],
        _ => b"\x02test".to_vec(),
    }
}

#[test]
fn corrupt_packets_affect_no_other_client() {
    static PANICS: AtomicUsize = AtomicUsize::new(0);
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        PANICS.fetch_add(1, Ordering::SeqCst);
        before(info);
    }));
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let mut random = Random(number("SEED").unwrap_or(1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let (start, seconds) = (Instant::now(), number("FUZZ_SECONDS"));
    let goes_on = |count| seconds.map_or(count < 300, |seconds| start.elapsed().as_secs() < seconds);
    let (server, backend) = serve();
    let mut connections = 0;
    while goes_on(connections) {
        connections += 1;
        let mut client = RawClient::connect(server.local_addr());
        let mut sent = Vec::new();
        if random.below(4) == 0 {
            random.mutate(&mut sent);
        } else {
            client.log_in();
        }
        for _ in 0..random.below(8) {
            let mut payload = command(&mut random);
            random.mutate(&mut payload);
            let mut packet = (payload.len() as u32).to_le_bytes().to_vec();
            packet.extend(payload);
            if random.below(10) == 0 {
                random.mutate(&mut packet);
            }
            sent.extend(packet);
        }
        // The server may already have closed the connection.
        let _ = client.socket.write_all(&sent).and_then(|()| client.socket.shutdown(Shutdown::Write));
        let answered = client.socket.read_to_end(&mut Vec::new());
        let waits =
            |error: &std::io::Error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut);
        assert!(!answered.is_err_and(|error| waits(&error)), "no answer and no end: {sent:?}");
        assert_eq!(PANICS.load(Ordering::SeqCst), 0, "{sent:?}");
    }
    println!("{connections} connections");
    // A mutated packet may have killed any earlier session.
    RawClient::login(server.local_addr()).ping();
    backend.wait_until_closed();
}
