//! Property tests: arbitrary client input never causes a panic.

use proptest::prelude::*;

use crate::codec::PayloadReader;
use crate::constants::capability;
use crate::handshake::HandshakeResponse;
use crate::packet::PacketReader;
use crate::prepared_statement::PreparedStatement;
use crate::temporal;

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn arbitrary_handshake_response_never_panics(mut bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Some(byte) = bytes.get_mut(1) {
            *byte |= 0x02; // Set PROTOCOL_41 so that parsing continues.
        }
        let _ = HandshakeResponse::parse(&bytes);
        let _ = HandshakeResponse::parse_change_user(&bytes, capability::OFFERED);
    }

    #[test]
    fn arbitrary_parameter_bytes_never_panic(count in 0u16..20, bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let mut statement = PreparedStatement::new(count);
        let _ = statement.bind(&bytes);
        let _ = statement.bind(&bytes);
    }

    #[test]
    fn packet_framing_is_independent_of_read_boundaries(
        bytes in prop::collection::vec(any::<u8>(), 0..300),
        cut in 0usize..300,
    ) {
        let payloads = |pieces: &[&[u8]]| {
            let mut reader = PacketReader::new(1 << 16);
            let mut got = Vec::new();
            for piece in pieces {
                reader.extend(piece);
                loop {
                    reader.expect_sequence(0);
                    match reader.next() {
                        Ok(Some(payload)) => got.push(Ok(payload)),
                        Ok(None) => break,
                        Err(error) => {
                            got.push(Err(error));
                            return got;
                        }
                    }
                }
            }
            got
        };
        let cut = cut.min(bytes.len());
        prop_assert_eq!(payloads(&[&bytes]), payloads(&[&bytes[..cut], &bytes[cut..]]));
    }

    #[test]
    fn arbitrary_temporal_input_never_panics(text in "[-0-9:. ]{0,30}", bytes in prop::collection::vec(any::<u8>(), 0..20)) {
        temporal::put_datetime(&text, &mut Vec::new());
        temporal::put_time(&text, &mut Vec::new());
        let _ = temporal::read_datetime(&mut PayloadReader::new(&bytes));
        let _ = temporal::read_time(&mut PayloadReader::new(&bytes));
    }
}
