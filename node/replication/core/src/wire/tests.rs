use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;

use super::*;
use crate::ids::{
    Ballot, Epoch, Height, Incarnation, KeyVersion, Seq, TxnId, TxnOutcome, VersionVector, WriterSlot,
};
use crate::txn::{ReadCheck, Txn, Write};

fn sample() -> Vec<Request> {
    let id = TxnId { writer_slot: WriterSlot(3), epoch: Epoch(2), seq: Seq(300) };
    let base = Some(KeyVersion { height: Height(7), txn: id });
    let mut deps = VersionVector::new();
    deps.advance(id.writer_slot, id.position());
    let key = Bytes::from_static(b"key");
    let writes = vec![Write { key: key.clone(), base, value: Some(Bytes::from_static(b"value")) }];
    let txn = Arc::new(Txn {
        id,
        deps: deps.clone(),
        writes,
        checks: vec![ReadCheck { key, base: None }],
        bulk: None,
    });
    let ballot = Ballot { round: 2, proposer: Incarnation(u64::MAX) };
    vec![
        Request::Hello {
            peer: PeerIdentity::Instance {
                name: "shop-0".into(),
                ordinal: 0,
                tier: 15,
                incarnation: Incarnation(1),
            },
            cluster: "shop".into(),
        },
        Request::Propose(txn.clone()),
        Request::Accept { txn: id, ballot, value: TxnOutcome::Commit, body: Some(txn) },
        Request::Heartbeat {
            beat: 9,
            role: InstanceRole::Writer,
            epoch: Epoch(3),
            applied: deps.clone(),
            low: deps,
            lag_us: 1200,
        },
    ]
}

fn frame_of<M: Wire>(messages: &[M]) -> Bytes {
    let mut out = BytesMut::from(&[WIRE_VERSION][..]);
    messages.iter().for_each(|message| message.put(&mut WireWriter::with_version(&mut out, WIRE_VERSION)));
    out.freeze()
}

#[test]
fn frame_round_trips_and_truncation_yields_a_prefix_or_an_error() {
    let frame = frame_of(&sample());
    for len in 0..frame.len() {
        if let Ok(messages) = decode_frame::<Request>(frame.slice(..len)) {
            assert!(messages.len() < sample().len());
        }
    }
    assert_eq!(decode_frame::<Request>(frame), Ok(sample()));
}

#[test]
fn unsupported_version_error_names_both_versions_and_the_remedy() {
    let error =
        decode_frame::<Request>(Bytes::from_static(&[WIRE_VERSION + 1])).expect_err("another version");
    assert_eq!(error, DecodeError::Version { version: WIRE_VERSION + 1 });
    let said = error.to_string();
    assert!(said.contains(&format!("version {}", WIRE_VERSION + 1)), "{said}");
    assert!(said.contains(&format!("versions {WIRE_OLDEST} to {WIRE_VERSION}")), "{said}");
    assert!(said.contains("one release at a time"), "{said}");
}

#[test]
fn refusal_is_decodable_in_every_version() {
    let refused = Reply::Refused { reason: "not you".to_owned() };
    let frame = frame_of(&[refused]);
    // Apart from the version byte, these bytes must be the same in all versions.
    assert_eq!(&frame[1..], b"\x02\x07not you");
    for version in [0, WIRE_VERSION, WIRE_VERSION + 1, 255] {
        let mut frame = frame.to_vec();
        frame[0] = version;
        assert_eq!(decode_refusal(&Bytes::from(frame)).as_deref(), Some("not you"));
    }
    assert_eq!(decode_refusal(&frame_of(&[Reply::Beat { beat: 1, lease: 0 }])), None);
    for len in 0..frame.len() {
        assert_eq!(decode_refusal(&frame.slice(..len)), None);
    }
}

proptest! {
    #[test]
    fn any_bytes_are_decoded_or_refused(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        for version in WIRE_OLDEST..=WIRE_VERSION {
            let frame = Bytes::from([&[version][..], &bytes].concat());
            let _ = decode_frame::<Request>(frame.clone());
            let _ = decode_frame::<Reply>(frame);
        }
    }
}
