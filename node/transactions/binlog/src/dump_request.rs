//! The payloads of COM_BINLOG_DUMP and COM_BINLOG_DUMP_GTID.

use bytes::Buf;

use crate::GtidSet;

const NON_BLOCKING: u16 = 1;

#[derive(Debug)]
pub enum DumpStart {
    /// A file and a position in it. An empty name means the oldest file.
    Position(String, u64),
    /// Everything but these transactions.
    Except(GtidSet),
}

#[derive(Debug)]
pub struct DumpRequest {
    pub start: DumpStart,
    /// Whether the dump waits for new events at the end of the log.
    pub follows: bool,
    /// 0 for a client that is not a replica.
    pub server_id: u32,
}

impl DumpRequest {
    pub fn decode(mut payload: &[u8], by_gtid: bool) -> Option<Self> {
        let position = if by_gtid { 0 } else { payload.try_get_u32_le().ok()? };
        let (flags, server_id) = (payload.try_get_u16_le().ok()?, payload.try_get_u32_le().ok()?);
        let start = if by_gtid {
            // The file's name and a position are ignored. The length of the set follows them.
            let name_bytes = payload.try_get_u32_le().ok()? as usize;
            match payload.get(name_bytes + 8..)?.get(4..) {
                None | Some([]) => DumpStart::Except(GtidSet::default()),
                Some(set) => DumpStart::Except(GtidSet::decode(set)?),
            }
        } else {
            DumpStart::Position(
                String::from_utf8_lossy(payload).trim_end_matches('\0').to_owned(),
                position.into(),
            )
        };
        Some(Self { start, follows: flags & NON_BLOCKING == 0 && server_id != 0, server_id })
    }
}
