//! The rows of SHOW BINLOG EVENTS.

use bytes::Buf;

use crate::event::{CHECKSUM_BYTES, EventType, HEADER_BYTES};
use crate::query::SUPPRESS_USE;
use crate::{GtidSet, SourceId};

#[derive(Debug)]
pub struct EventDescription {
    pub kind: &'static str,
    pub server_id: u32,
    pub end: u64,
    pub info: String,
}

fn text_before_nul(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.split(|byte| *byte == 0).next().unwrap_or_default()).into_owned()
}

impl EventDescription {
    /// Describes an event from an [`crate::EventWriter`]. Returns `None` if the event is not part of a file.
    pub fn new(event: &[u8]) -> Option<Self> {
        let (header, body) = event.split_at_checked(HEADER_BYTES)?;
        let (server_id, end) = ((&header[5..]).get_u32_le(), (&header[13..]).get_u32_le().into());
        let body = body.get(..body.len().checked_sub(CHECKSUM_BYTES)?).filter(|_| end != 0)?;
        let number = |at: usize, bytes| body.get(at..)?.try_get_uint_le(bytes).ok();
        let text = |at: usize| body.get(at..).map(text_before_nul);
        let rows = || Some(format!("table_id: {} flags: STMT_END_F", number(0, 6)?));
        let (kind, info) = match EventType(header[4]) {
            EventType::FORMAT_DESCRIPTION => {
                ("Format_desc", format!("Server ver: {}, Binlog ver: 4", text(2)?))
            }
            EventType::PREVIOUS_GTIDS => ("Previous_gtids", GtidSet::decode(body)?.to_string()),
            EventType::ROTATE => ("Rotate", format!("{};pos={}", text(8)?, number(0, 8)?)),
            EventType::ANONYMOUS_GTID => {
                ("Anonymous_Gtid", "SET @@SESSION.GTID_NEXT= 'ANONYMOUS'".to_owned())
            }
            EventType::GTID => {
                let source = SourceId(body.get(1..)?.try_get_u128().ok()?);
                ("Gtid", format!("SET @@SESSION.GTID_NEXT= '{source}:{}'", number(17, 8)?))
            }
            EventType::QUERY => {
                let start = 13 + number(11, 2)? as usize;
                let database = text(start)?;
                let query = String::from_utf8_lossy(body.get(start + database.len() + 1..)?);
                let uses_database = !database.is_empty() && header[17] & SUPPRESS_USE == 0;
                (
                    "Query",
                    if uses_database { format!("use `{database}`; {query}") } else { query.into_owned() },
                )
            }
            EventType::TABLE_MAP => {
                let database = text(9)?;
                (
                    "Table_map",
                    format!("table_id: {} ({database}.{})", number(0, 6)?, text(11 + database.len())?),
                )
            }
            EventType::WRITE_ROWS => ("Write_rows", rows()?),
            EventType::UPDATE_ROWS => ("Update_rows", rows()?),
            EventType::DELETE_ROWS => ("Delete_rows", rows()?),
            EventType::XID => ("Xid", format!("COMMIT /* xid={} */", number(0, 8)?)),
            _ => return None,
        };
        Some(Self { kind, server_id, end, info })
    }
}
