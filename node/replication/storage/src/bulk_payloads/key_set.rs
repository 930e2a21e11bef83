//! Incrementally parses and validates the keys of a large transaction as the fragments of its data arrive, so
//! that the last fragment takes no longer than any other.

use bytes::{Bytes, BytesMut};
use node_core::ids::Key;
use node_core::storable;
use node_core::txn::{ReadCheck, Write};
use node_core::wire::{DecodeError, Wire, WireReader, read_write_header};

use crate::disk_budget::stored_row_bytes;

/// The keys that a large transaction writes and checks, without values.
#[derive(Default)]
pub(super) struct PayloadKeySet {
    /// If set, the keys are only validated and not kept.
    validate_only: bool,
    /// Set if a key or value is too large for the row store, or the keys are out of order.
    invalid: bool,
    /// The last written key parsed so far.
    last: Key,
    writes: Vec<Write>,
    checks: Vec<ReadCheck>,
    /// Number of writes still to parse, once the count has been read.
    writes_left: Option<u64>,
    checks_left: Option<u64>,
    /// The start of an entry that continues in the next fragment.
    partial_entry: Bytes,
    /// Bytes of the current value that remain to be skipped.
    value_left: u64,
    /// The size in the row store of the writes parsed so far.
    stored_bytes: u64,
}

impl PayloadKeySet {
    /// Creates a parser that validates keys without keeping them, for single-master mode, where storage nodes
    /// do not check keys for conflicts.
    pub(super) fn validate_only() -> PayloadKeySet {
        PayloadKeySet { validate_only: true, ..PayloadKeySet::default() }
    }
    pub(super) fn is_validate_only(&self) -> bool {
        self.validate_only
    }
    /// Returns whether everything parsed so far can be stored. If `is_last` is set, the payload must also be
    /// complete.
    pub(super) fn is_storable(&self, is_last: bool) -> bool {
        !self.invalid && (!is_last || self.is_complete())
    }
    /// Estimates the size in the row store of a payload of which `unparsed_bytes` are still to come.
    pub(super) fn estimate_stored_bytes(&self, unparsed_bytes: u64) -> u64 {
        self.stored_bytes.saturating_add(unparsed_bytes.saturating_sub(self.value_left))
    }
    /// Parses the next fragment of the payload.
    pub(super) fn push(&mut self, fragment: &Bytes) -> Result<(), DecodeError> {
        let bytes: Bytes = match self.partial_entry.is_empty() {
            true => fragment.clone(),
            false => [&self.partial_entry[..], fragment].concat().into(),
        };
        let (writes, checks) = (self.writes.len(), self.checks.len());
        let mut reader = WireReader::new(bytes.clone());
        let unparsed = loop {
            self.value_left -= reader.skip(self.value_left);
            let remaining = reader.remaining();
            if remaining == 0 {
                break 0;
            }
            match self.parse_entry(&mut reader) {
                Ok(()) => {}
                Err(DecodeError::Incomplete) => break remaining,
                Err(error) => return Err(error),
            }
        };
        self.partial_entry = Bytes::copy_from_slice(&bytes[bytes.len() - unparsed..]);
        if let Some(last) = self.writes.last() {
            self.last = Bytes::copy_from_slice(&last.key);
        }
        if self.validate_only {
            (self.writes, self.checks) = (Vec::new(), Vec::new());
            return Ok(());
        }
        let (writes, checks) = (&mut self.writes[writes..], &mut self.checks[checks..]);
        let keys = || writes.iter().map(|write| &write.key).chain(checks.iter().map(|check| &check.key));
        // Copy all new keys into one allocation, so that they do not keep the fragment's values in memory.
        let mut copies = BytesMut::with_capacity(keys().map(Bytes::len).sum());
        let keys = writes.iter_mut().map(|write| &mut write.key);
        for key in keys.chain(checks.iter_mut().map(|check| &mut check.key)) {
            copies.extend_from_slice(key);
            *key = copies.split().freeze();
        }
        Ok(())
    }
    fn parse_entry(&mut self, reader: &mut WireReader) -> Result<(), DecodeError> {
        match (&mut self.writes_left, &mut self.checks_left) {
            (None, _) => self.writes_left = Some(reader.read_uint()?),
            (Some(0), None) => self.checks_left = Some(reader.read_uint()?),
            (Some(0), Some(0)) => return Err(DecodeError::Range { what: "a bulk record" }),
            (Some(0), Some(left)) => {
                self.checks.push(Wire::get(reader)?);
                *left -= 1;
            }
            (Some(left), _) => {
                let (write, value) = read_write_header(reader)?;
                let last = self.writes.last().map_or(&self.last, |last| &last.key);
                self.invalid |= write.key <= last || !storable::are_lengths_storable(write.key.len(), value);
                self.stored_bytes =
                    self.stored_bytes.saturating_add(stored_row_bytes(write.key.len(), value));
                if self.validate_only {
                    self.writes.clear();
                }
                self.writes.push(write);
                self.value_left = value;
                *left -= 1;
            }
        }
        Ok(())
    }
    fn is_complete(&self) -> bool {
        (self.value_left, self.writes_left, self.checks_left) == (0, Some(0), Some(0))
    }
    /// Returns all writes and read checks. Fails if the payload is incomplete.
    pub(super) fn finish(self) -> Result<(Vec<Write>, Vec<ReadCheck>), DecodeError> {
        match self.is_complete() {
            true => Ok((self.writes, self.checks)),
            false => Err(DecodeError::Incomplete),
        }
    }
}

#[cfg(test)]
mod tests {
    use node_core::txn::BulkPayload;
    use node_core::wire::WireWriter;

    use super::*;

    #[test]
    fn keys_do_not_depend_on_fragment_boundaries() {
        let key = |text: &str| Bytes::from(text.to_owned());
        let write = |text, value: Option<usize>| Write {
            key: key(text),
            base: None,
            value: value.map(|bytes| vec![7; bytes].into()),
        };
        let writes =
            vec![write("a", Some(1000)), write("b", None), write("c", Some(0)), write("d", Some(300))];
        let checks = vec![ReadCheck { key: key("e"), base: None }, ReadCheck { key: key("f"), base: None }];
        let record = BulkPayload::new(&writes, &checks).bytes;
        let expected: Vec<Write> = writes
            .into_iter()
            .map(|write| Write { value: write.value.map(|_| Bytes::new()), ..write })
            .collect();
        for size in [1, 2, 7, 500, record.len()] {
            let mut claims = PayloadKeySet::default();
            for at in (0..record.len()).step_by(size) {
                claims.push(&record.slice(at..(at + size).min(record.len()))).expect("it is one");
            }
            assert!(claims.is_storable(true), "{size}");
            assert_eq!(claims.finish(), Ok((expected.clone(), checks.clone())), "{size}");
        }
    }

    #[test]
    fn unstorable_payload_is_detected_at_any_fragment_boundary() {
        let longest = vec![7; storable::KEY_BYTES_MAX];
        let keys = |keys: &[&[u8]]| {
            let write = |key: &&[u8]| Write { key: Bytes::copy_from_slice(key), base: None, value: None };
            let mut bytes = BytesMut::new();
            keys.iter().map(write).collect::<Vec<_>>().put(&mut WireWriter::new(&mut bytes));
            Vec::<ReadCheck>::new().put(&mut WireWriter::new(&mut bytes));
            bytes.freeze()
        };
        let too_long = [&longest[..], b"7"].concat();
        for (record, is_storable) in [
            (keys(&[b"a", b"b", &longest]), false), // keys out of order
            (keys(&[&longest, b"a", b"b"]), true),
            (keys(&[&too_long, b"a"]), false),
            (keys(&[b"a", b"a"]), false),
            (keys(&[b""]), false),
            (keys(&[b"a"]).slice(..3), false),
        ] {
            for size in [1, 1000, record.len()] {
                for mut claims in [PayloadKeySet::default(), PayloadKeySet::validate_only()] {
                    for at in (0..record.len()).step_by(size) {
                        claims.push(&record.slice(at..(at + size).min(record.len()))).expect("it goes on");
                    }
                    assert_eq!(claims.is_storable(true), is_storable, "{} {size}", record.len());
                }
            }
        }
    }

    #[test]
    fn arbitrary_bytes_are_parsed_or_rejected() {
        let mut state = 1_u64;
        for _ in 0..20_000 {
            let mut claims =
                if state & 1 == 0 { PayloadKeySet::validate_only() } else { PayloadKeySet::default() };
            for _ in 0..4 {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let small = state.to_be_bytes().map(|byte| if byte < 0xe0 { byte % 4 } else { byte });
                if claims.push(&Bytes::copy_from_slice(&small)).is_err() {
                    break;
                }
            }
            claims.is_storable(true);
        }
    }

    #[test]
    fn truncated_payload_and_trailing_bytes_are_rejected() {
        let write = Write { key: Bytes::from_static(b"a"), base: None, value: Some(vec![7; 100].into()) };
        let record = BulkPayload::new(&vec![write], &vec![]).bytes;
        let mut claims = PayloadKeySet::default();
        claims.push(&record.slice(..50)).expect("it goes on");
        assert_eq!(claims.finish(), Err(DecodeError::Incomplete));
        let mut claims = PayloadKeySet::default();
        claims.push(&record).expect("it is one");
        assert!(claims.push(&record).is_err());
    }
}
