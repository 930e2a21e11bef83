//! The syntax tree of XA statements.

/// Maximum length of an XID's global transaction identifier (`gtrid`) and of its branch qualifier (`bqual`).
pub const MAX_XID_PART_BYTES: usize = 64;

/// The identifier of an XA transaction branch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Xid {
    /// Identifies the transaction manager's XID format.
    pub format_id: u32,
    /// The global transaction identifier.
    pub gtrid: Vec<u8>,
    /// The branch qualifier.
    pub bqual: Vec<u8>,
}

impl Xid {
    /// Encodes the XID as the name of a prepared transaction in the row store.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.format_id.to_be_bytes().to_vec();
        // The length is at most `MAX_XID_PART_BYTES`, so it fits in a byte.
        bytes.push(self.gtrid.len() as u8);
        bytes.extend_from_slice(&self.gtrid);
        bytes.extend_from_slice(&self.bqual);
        bytes
    }
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (format, rest) = bytes.split_first_chunk()?;
        let (length, rest) = rest.split_first()?;
        let (global, branch) = rest.split_at_checked(usize::from(*length))?;
        Some(Self { format_id: u32::from_be_bytes(*format), gtrid: global.to_vec(), bqual: branch.to_vec() })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum XaStatement {
    /// XA START, XA BEGIN.
    Start(Xid, XaStartMode),
    /// XA END, optionally with SUSPEND.
    End {
        xid: Xid,
        suspend: bool,
    },
    Prepare(Xid),
    Commit {
        xid: Xid,
        one_phase: bool,
    },
    Rollback(Xid),
    /// XA RECOVER; `hex` is set by CONVERT XID.
    Recover {
        hex: bool,
    },
}

/// The JOIN or RESUME option of XA START.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XaStartMode {
    New,
    Join,
    Resume,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xid_round_trips_and_truncated_bytes_are_rejected() {
        let xid = Xid { format_id: 7, gtrid: b"global".to_vec(), bqual: b"\0b".to_vec() };
        let bytes = xid.to_bytes();
        assert_eq!(Xid::from_bytes(&bytes), Some(xid));
        assert!((0..11).all(|length| Xid::from_bytes(&bytes[..length]).is_none()));
    }
}
