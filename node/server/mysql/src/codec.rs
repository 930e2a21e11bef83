//! Encoding and bounds-checked decoding of the protocol's integers and strings.

use node_sql_types::length_encoding::put_lenenc;

/// Error for a packet that is truncated or inconsistent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed packet")]
pub(crate) struct MalformedPacket;

/// A cursor over the unread part of a payload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PayloadReader<'a> {
    rest: &'a [u8],
}

impl<'a> PayloadReader<'a> {
    pub(crate) fn new(payload: &'a [u8]) -> Self {
        Self { rest: payload }
    }
    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }
    pub(crate) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }
    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], MalformedPacket> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(MalformedPacket)?;
        self.rest = rest;
        Ok(taken)
    }
    fn array<const N: usize>(&mut self) -> Result<[u8; N], MalformedPacket> {
        let (taken, rest) = self.rest.split_first_chunk::<N>().ok_or(MalformedPacket)?;
        self.rest = rest;
        Ok(*taken)
    }
    pub(crate) fn u8(&mut self) -> Result<u8, MalformedPacket> {
        Ok(self.array::<1>()?[0])
    }
    pub(crate) fn u16(&mut self) -> Result<u16, MalformedPacket> {
        Ok(u16::from_le_bytes(self.array()?))
    }
    pub(crate) fn u32(&mut self) -> Result<u32, MalformedPacket> {
        Ok(u32::from_le_bytes(self.array()?))
    }
    pub(crate) fn u64(&mut self) -> Result<u64, MalformedPacket> {
        Ok(u64::from_le_bytes(self.array()?))
    }
    /// Reads a length-encoded integer.
    pub(crate) fn lenenc(&mut self) -> Result<u64, MalformedPacket> {
        match self.u8()? {
            small @ 0..=250 => Ok(u64::from(small)),
            0xfc => Ok(u64::from(self.u16()?)),
            0xfd => {
                let [a, b, c] = self.array::<3>()?;
                Ok(u64::from(u32::from_le_bytes([a, b, c, 0])))
            }
            0xfe => self.u64(),
            _ => Err(MalformedPacket),
        }
    }
    /// Reads a length-encoded string.
    pub(crate) fn lenenc_bytes(&mut self) -> Result<&'a [u8], MalformedPacket> {
        let length = usize::try_from(self.lenenc()?).map_err(|_| MalformedPacket)?;
        self.take(length)
    }
    pub(crate) fn nul_terminated(&mut self) -> Result<&'a [u8], MalformedPacket> {
        let end = self.rest.iter().position(|byte| *byte == 0).ok_or(MalformedPacket)?;
        let taken = self.take(end)?;
        self.take(1)?;
        Ok(taken)
    }
    /// Reads a string that ends at a NUL byte or at the end of the packet. Clients differ in how they
    /// terminate the last field.
    pub(crate) fn read_until_nul_or_end(&mut self) -> &'a [u8] {
        self.nul_terminated().unwrap_or_else(|_| self.rest())
    }
}

pub(crate) fn put_lenenc_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_lenenc(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_encoded_integers_round_trip_at_every_width() {
        for value in [0, 250, 251, 255, 256, 65_535, 65_536, 0xff_ffff, 0x100_0000, u64::MAX] {
            let mut out = Vec::new();
            put_lenenc(&mut out, value);
            let mut reader = PayloadReader::new(&out);
            assert_eq!(reader.lenenc(), Ok(value));
            assert!(reader.is_empty());
            for end in 0..out.len() {
                assert!(PayloadReader::new(&out[..end]).lenenc().is_err(), "{value} cut at {end}");
            }
        }
    }

    #[test]
    fn a_length_beyond_the_packet_is_malformed() {
        assert_eq!(PayloadReader::new(&[5, b'a']).lenenc_bytes(), Err(MalformedPacket));
        let huge = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
        assert_eq!(PayloadReader::new(&huge).lenenc_bytes(), Err(MalformedPacket));
        assert_eq!(PayloadReader::new(b"abc").nul_terminated(), Err(MalformedPacket));
    }
}
