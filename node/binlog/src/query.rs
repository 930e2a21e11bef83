//! Query events, which carry DDL with the settings that it depends on.

use bytes::BufMut;
use node_sql_types::collation::Collation;
use node_sql_types::sql_mode::SqlMode;

use crate::Origin;
use crate::event::{EventType, StoredEvent};

/// The event's flag that tells `mysqlbinlog` not to print USE.
pub(crate) const SUPPRESS_USE: u8 = 8;
const NO_FOREIGN_KEY_CHECKS: u32 = 1 << 26;

// The codes of status variables.
const FLAGS: u8 = 0;
const SQL_MODE: u8 = 1;
const CHARSETS: u8 = 4;
const TIME_ZONE: u8 = 5;
const INVOKER: u8 = 11;
const UPDATED_DATABASES: u8 = 12;
const MICROSECONDS: u8 = 13;
const EXPLICIT_TIMESTAMP_DEFAULTS: u8 = 16;
const UTF8MB4_COLLATION: u8 = 18;
/// The count of updated databases that makes a replica apply the statement alone.
const ANY_DATABASE: u8 = 254;

#[derive(Clone, Debug, Default)]
pub struct QueryEvent {
    /// The statement in UTF-8, apart from its binary strings.
    pub text: Vec<u8>,
    pub database: String,
    /// Whether the statement creates, alters or drops `database` instead of running in it.
    pub defines_database: bool,
    pub sql_mode: SqlMode,
    pub connection_collation: Collation,
    pub server_collation: Collation,
    pub time_zone: String,
    /// The user and host of CURRENT_USER().
    pub invoker: [String; 2],
    pub checks_foreign_keys: bool,
    pub has_explicit_timestamp_defaults: bool,
}

impl QueryEvent {
    pub(crate) fn to_stored(&self, origin: Origin) -> Vec<u8> {
        let utf8mb4 = Collation::default().info().id;
        let put_text =
            |out: &mut Vec<u8>, text: &str| out.extend([text.len() as u8].iter().chain(text.as_bytes()));
        let mut status = vec![FLAGS];
        status.put_u32_le(if self.checks_foreign_keys { 0 } else { NO_FOREIGN_KEY_CHECKS });
        status.push(SQL_MODE);
        status.put_u64_le(self.sql_mode.mysql_bits());
        status.push(CHARSETS);
        for id in [utf8mb4, self.connection_collation.info().id, self.server_collation.info().id] {
            status.put_u16_le(id);
        }
        status.push(TIME_ZONE);
        put_text(&mut status, &self.time_zone);
        status.push(INVOKER);
        self.invoker.iter().for_each(|part| put_text(&mut status, part));
        status.extend([UPDATED_DATABASES, ANY_DATABASE, MICROSECONDS]);
        status.put_uint_le(origin.micros % 1_000_000, 3);
        status.extend([
            EXPLICIT_TIMESTAMP_DEFAULTS,
            self.has_explicit_timestamp_defaults.into(),
            UTF8MB4_COLLATION,
        ]);
        status.put_u16_le(utf8mb4);

        let body = query_body(origin, &status, &self.database, &self.text);
        let flags = if self.defines_database { SUPPRESS_USE } else { 0 };
        let mut stored = Vec::new();
        StoredEvent { kind: EventType::QUERY, flags, body: &body }.store(&mut stored);
        stored
    }
}

pub(crate) fn query_body(origin: Origin, status: &[u8], database: &str, text: &[u8]) -> Vec<u8> {
    let (duration, error_code) = (0, 0);
    let mut body = Vec::new();
    body.put_u32_le(origin.connection);
    body.put_u32_le(duration);
    body.push(database.len() as u8);
    body.put_u16_le(error_code);
    body.put_u16_le(status.len() as u16);
    [&body, status, database.as_bytes(), &[0], text].concat()
}
