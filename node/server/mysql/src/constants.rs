//! Constants of the MySQL client/server protocol.

/// Capability flags (`CLIENT_...`), negotiated during the handshake.
pub(crate) mod capability {
    pub(crate) const LONG_PASSWORD: u32 = 1;
    /// UPDATE counts rows matched instead of rows changed.
    pub(crate) const FOUND_ROWS: u32 = 1 << 1;
    pub(crate) const LONG_FLAG: u32 = 1 << 2;
    /// The handshake response names a default database.
    pub(crate) const CONNECT_WITH_DB: u32 = 1 << 3;
    /// Traffic after login is compressed with zlib.
    pub(crate) const COMPRESS: u32 = 1 << 5;
    /// The client supports LOAD DATA LOCAL INFILE.
    pub(crate) const LOCAL_FILES: u32 = 1 << 7;
    pub(crate) const IGNORE_SPACE: u32 = 1 << 8;
    pub(crate) const PROTOCOL_41: u32 = 1 << 9;
    pub(crate) const INTERACTIVE: u32 = 1 << 10;
    /// TLS; offered if the server has a certificate.
    pub(crate) const SSL: u32 = 1 << 11;
    pub(crate) const TRANSACTIONS: u32 = 1 << 13;
    pub(crate) const SECURE_CONNECTION: u32 = 1 << 15;
    pub(crate) const MULTI_STATEMENTS: u32 = 1 << 16;
    pub(crate) const MULTI_RESULTS: u32 = 1 << 17;
    pub(crate) const PS_MULTI_RESULTS: u32 = 1 << 18;
    pub(crate) const PLUGIN_AUTH: u32 = 1 << 19;
    pub(crate) const CONNECT_ATTRS: u32 = 1 << 20;
    /// The authentication response may be longer than 255 bytes.
    pub(crate) const PLUGIN_AUTH_LENENC_DATA: u32 = 1 << 21;
    /// OK packets replace EOF packets.
    pub(crate) const SESSION_TRACK: u32 = 1 << 23;
    pub(crate) const DEPRECATE_EOF: u32 = 1 << 24;

    /// Traffic after login is compressed with zstd.
    pub(crate) const COMPRESS_ZSTD: u32 = 1 << 26;

    /// Capabilities that the server always offers: every flag in this module except `SSL`.
    pub(crate) const OFFERED: u32 = LONG_PASSWORD
        | FOUND_ROWS
        | LONG_FLAG
        | CONNECT_WITH_DB
        | COMPRESS
        | LOCAL_FILES
        | IGNORE_SPACE
        | PROTOCOL_41
        | INTERACTIVE
        | TRANSACTIONS
        | SECURE_CONNECTION
        | MULTI_STATEMENTS
        | MULTI_RESULTS
        | PS_MULTI_RESULTS
        | PLUGIN_AUTH
        | CONNECT_ATTRS
        | PLUGIN_AUTH_LENENC_DATA
        | SESSION_TRACK
        | DEPRECATE_EOF
        | COMPRESS_ZSTD;
}

/// Server status flags (`SERVER_STATUS_...`), sent with every result.
pub(crate) mod status {
    pub(crate) const IN_TRANSACTION: u16 = 1;
    pub(crate) const AUTOCOMMIT: u16 = 1 << 1;
    pub(crate) const MORE_RESULTS: u16 = 1 << 3;
    /// A cursor is open and has rows to fetch.
    pub(crate) const CURSOR_EXISTS: u16 = 1 << 6;
    pub(crate) const LAST_ROW_SENT: u16 = 1 << 7;
    pub(crate) const NO_BACKSLASH_ESCAPES: u16 = 1 << 9;
    /// The result set holds the OUT parameters of a CALL.
    pub(crate) const OUT_PARAMETERS: u16 = 1 << 12;
    pub(crate) const IN_READ_ONLY_TRANSACTION: u16 = 1 << 13;
    pub(crate) const SESSION_STATE_CHANGED: u16 = 1 << 14;
}

/// Column and parameter types (`MYSQL_TYPE_...`) that need special encoding.
pub(crate) mod column_type {
    pub(crate) const TINY: u8 = 1;
    pub(crate) const SHORT: u8 = 2;
    pub(crate) const LONG: u8 = 3;
    pub(crate) const FLOAT: u8 = 4;
    pub(crate) const DOUBLE: u8 = 5;
    pub(crate) const NULL: u8 = 6;
    pub(crate) const TIMESTAMP: u8 = 7;
    pub(crate) const LONG_LONG: u8 = 8;
    pub(crate) const INT_24: u8 = 9;
    pub(crate) const DATE: u8 = 10;
    pub(crate) const TIME: u8 = 11;
    pub(crate) const DATETIME: u8 = 12;
    pub(crate) const YEAR: u8 = 13;
    /// BIT values are sent as strings of raw big-endian bytes.
    pub(crate) const BIT: u8 = 16;
    pub(crate) const TINY_BLOB: u8 = 249;
    pub(crate) const BLOB: u8 = 252;
    pub(crate) const VAR_STRING: u8 = 253;
}

/// Flags of a column definition.
pub(crate) mod column_flag {
    pub(crate) const UNSIGNED: u16 = 1 << 5;
    /// Numbers are padded with leading zeros.
    pub(crate) const ZEROFILL: u16 = 1 << 6;
    /// The column has a binary collation.
    pub(crate) const BINARY: u16 = 1 << 7;
}

/// The supported commands (`COM_...`).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    Quit,
    InitDb,
    Query,
    FieldList,
    Refresh,
    Statistics,
    ProcessKill,
    Debug,
    Ping,
    ChangeUser,
    StmtPrepare,
    StmtExecute,
    StmtSendLongData,
    StmtClose,
    StmtReset,
    SetOption,
    StmtFetch,
    ResetConnection,
    BinlogDump,
    BinlogDumpGtid,
    RegisterReplica,
}

impl Command {
    /// Returns the command with this code, and its name in SHOW PROCESSLIST.
    pub(crate) fn from_code(number: u8) -> Option<(Self, &'static str)> {
        Some(match number {
            1 => (Self::Quit, "Quit"),
            2 => (Self::InitDb, "Init DB"),
            3 => (Self::Query, "Query"),
            4 => (Self::FieldList, "Field List"),
            7 => (Self::Refresh, "Refresh"),
            9 => (Self::Statistics, "Statistics"),
            12 => (Self::ProcessKill, "Kill"),
            13 => (Self::Debug, "Debug"),
            14 => (Self::Ping, "Ping"),
            17 => (Self::ChangeUser, "Change user"),
            18 => (Self::BinlogDump, "Binlog Dump"),
            21 => (Self::RegisterReplica, "Register Replica"),
            22 => (Self::StmtPrepare, "Prepare"),
            23 => (Self::StmtExecute, "Execute"),
            24 => (Self::StmtSendLongData, "Long Data"),
            25 => (Self::StmtClose, "Close stmt"),
            26 => (Self::StmtReset, "Reset stmt"),
            27 => (Self::SetOption, "Set option"),
            28 => (Self::StmtFetch, "Fetch"),
            30 => (Self::BinlogDumpGtid, "Binlog Dump GTID"),
            31 => (Self::ResetConnection, "Reset Connection"),
            _ => return None,
        })
    }
}
