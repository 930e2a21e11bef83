//! SQL values, column types and result column metadata.
//!
//! In SQLite, integers, YEAR, BIT and BOOL are INTEGER, and FLOAT and DOUBLE are REAL. DECIMAL is canonical
//! TEXT (with `scale` fractional digits) under the collation `dec`. Strings, ENUM, SET and JSON are TEXT
//! under their column's collation, and binary strings are BLOB. Temporal types are canonical TEXT
//! (`YYYY-MM-DD`, `[-]HHH:MM:SS[.ffffff]`, `YYYY-MM-DD HH:MM:SS[.ffffff]`), which sorts chronologically
//! except for TIME, which needs the collation `time`. Integers above `i64::MAX` are TEXT; see
//! [`ColumnType::can_exceed_i64`].

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::coercibility::Coercibility;
use crate::collation::Collation;

/// A SQL value, as exchanged with clients.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Int(i64),
    UInt(u64),
    Double(f64),
    /// A string, or a value whose canonical form is a string: DECIMAL, temporal types and JSON.
    Text(String),
    /// A binary string.
    Bytes(Vec<u8>),
}

impl Value {
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }
    /// Formats the value as MySQL prints it. NULL is empty, and invalid UTF-8 is replaced.
    pub fn text(&self) -> Cow<'_, str> {
        match self {
            Self::Null => Cow::Borrowed(""),
            Self::Int(v) => Cow::Owned(v.to_string()),
            Self::UInt(v) => Cow::Owned(v.to_string()),
            Self::Double(v) => Cow::Owned(format_double(*v)),
            Self::Text(v) => Cow::Borrowed(v),
            Self::Bytes(v) => String::from_utf8_lossy(v),
        }
    }
    /// Like [`Value::text`], but returns `None` for NULL.
    pub fn display(&self) -> Option<String> {
        (!self.is_null()).then(|| self.text().into_owned())
    }
}

impl From<&str> for Value {
    fn from(value: &str) -> Self {
        Self::Text(value.to_owned())
    }
}
impl From<String> for Value {
    fn from(value: String) -> Self {
        Self::Text(value)
    }
}
impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}
impl From<u64> for Value {
    fn from(value: u64) -> Self {
        Self::UInt(value)
    }
}
impl From<f64> for Value {
    /// NaN and infinities become NULL, because MySQL has no such values.
    fn from(value: f64) -> Self {
        if value.is_finite() { Self::Double(value) } else { Self::Null }
    }
}
impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Int(i64::from(value))
    }
}
impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// Returns the shortest digits that round-trip, without an exponent.
pub fn shortest_decimal(v: f64) -> String {
    let text = v.to_string();
    match text.split_once('.') {
        // If the exact value ends in 25, the default format rounds up. A fixed precision rounds to even, like MySQL.
        Some((_, fraction)) if text.len() > 16 && text.ends_with('3') => {
            Some(format!("{v:.*}", fraction.len())).filter(|even| even.parse() == Ok(v)).unwrap_or(text)
        }
        _ => text,
    }
}

/// Formats a double as MySQL does, with the shortest digits that round-trip. From 1e15 upward it uses an
/// exponent, unless there is a fraction.
pub fn format_double(v: f64) -> String {
    match v.abs() {
        0.0 => if v.is_sign_negative() { "-0" } else { "0" }.to_owned(),
        1e-15..1e15 => shortest_decimal(v),
        1e15.. if v.fract() != 0.0 => shortest_decimal(v),
        _ => format!("{v:e}"),
    }
}

/// Formats a FLOAT as MySQL does, with six significant digits.
pub fn format_float(v: f32) -> String {
    format_double(format!("{v:.5e}").parse().unwrap_or(f64::from(v)))
}

/// The storage size of an integer type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IntKind {
    /// TINYINT: 1 byte.
    Tiny,
    /// SMALLINT: 2 bytes.
    Small,
    /// MEDIUMINT: 3 bytes.
    Medium,
    /// INT: 4 bytes.
    Int,
    /// BIGINT: 8 bytes.
    Big,
}

impl IntKind {
    /// Returns the SQL name, bit count, protocol type, and signed and unsigned display widths.
    fn properties(self) -> (&'static str, u32, u8, u32, u32) {
        match self {
            Self::Tiny => ("tinyint", 8, 1, 4, 3),
            Self::Small => ("smallint", 16, 2, 6, 5),
            Self::Medium => ("mediumint", 24, 9, 9, 8),
            Self::Int => ("int", 32, 3, 11, 10),
            Self::Big => ("bigint", 64, 8, 20, 20),
        }
    }
    /// Returns the number of digits in the largest unsigned value.
    pub fn unsigned_width(self) -> u16 {
        self.properties().4 as u16
    }
    /// Returns the minimum and maximum value.
    pub fn range(self, unsigned: bool) -> (i128, i128) {
        let (_, bits, ..) = self.properties();
        if unsigned { (0, (1 << bits) - 1) } else { (-(1 << (bits - 1)), (1 << (bits - 1)) - 1) }
    }
}

/// The size class of a TEXT or BLOB type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LobKind {
    /// TINYTEXT or TINYBLOB: up to 255 bytes.
    Tiny,
    /// TEXT or BLOB: up to 65,535 bytes.
    Normal,
    /// MEDIUMTEXT or MEDIUMBLOB: up to 16 MiB.
    Medium,
    /// LONGTEXT or LONGBLOB: up to 4 GiB.
    Long,
}

impl LobKind {
    /// Returns the smallest size class that can hold `bytes` bytes.
    pub fn for_length(bytes: u64) -> Self {
        match bytes {
            0..=255 => Self::Tiny,
            256..=65_535 => Self::Normal,
            65_536..=16_777_215 => Self::Medium,
            _ => Self::Long,
        }
    }
    pub fn max_bytes(self) -> usize {
        match self {
            Self::Tiny => 255,
            Self::Normal => 65_535,
            Self::Medium => 16_777_215,
            Self::Long => 4_294_967_295,
        }
    }
    fn prefix(self) -> &'static str {
        match self {
            Self::Tiny => "tiny",
            Self::Normal => "",
            Self::Medium => "medium",
            Self::Long => "long",
        }
    }
}

/// A geometry type. The discriminant is its WKB type code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GeometryKind {
    /// GEOMETRY: a column of this type accepts any geometry.
    Any = 0,
    Point = 1,
    LineString = 2,
    Polygon = 3,
    MultiPoint = 4,
    MultiLineString = 5,
    MultiPolygon = 6,
    /// GEOMETRYCOLLECTION.
    Collection = 7,
}

impl GeometryKind {
    /// Each type with its name in table definitions and in error messages.
    const NAMES: [(Self, &str, &str); 8] = [
        (Self::Any, "geometry", "GEOMETRY"),
        (Self::Point, "point", "POINT"),
        (Self::LineString, "linestring", "LINESTRING"),
        (Self::Polygon, "polygon", "POLYGON"),
        (Self::MultiPoint, "multipoint", "MULTIPOINT"),
        (Self::MultiLineString, "multilinestring", "MULTILINESTRING"),
        (Self::MultiPolygon, "multipolygon", "MULTIPOLYGON"),
        (Self::Collection, "geomcollection", "GEOMCOLLECTION"),
    ];
    /// Looks up a type by its SQL name, case-insensitively.
    pub fn from_name(name: &str) -> Option<Self> {
        let name = if name.eq_ignore_ascii_case("GEOMETRYCOLLECTION") { "GEOMCOLLECTION" } else { name };
        Self::NAMES
            .iter()
            .find(|(.., upper_name)| upper_name.eq_ignore_ascii_case(name))
            .map(|(kind, ..)| *kind)
    }
    pub fn from_wkb_type(number: u32) -> Option<Self> {
        Self::NAMES.get(number as usize).map(|(kind, ..)| *kind)
    }
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].1
    }
    pub fn display_name(self) -> &'static str {
        Self::NAMES[self as usize].2
    }
}

/// The SQL type of a column or expression.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnType {
    /// The type of the literal NULL.
    Null,
    /// TINYINT to BIGINT; BOOL is `TINYINT(1)`.
    Int {
        kind: IntKind,
        unsigned: bool,
        /// The display width. Set only for `TINYINT(1)` and for ZEROFILL columns, which are always unsigned.
        width: Option<u16>,
    },
    /// BIT(n).
    Bit(u8),
    /// DECIMAL(precision, scale).
    Decimal {
        /// The total number of digits.
        precision: u8,
        /// The number of fractional digits.
        scale: u8,
        unsigned: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        zerofill: bool,
    },
    Float {
        unsigned: bool,
        /// The optional `(M,D)`: total digits and fractional digits.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        digits: Option<(u8, u8)>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        zerofill: bool,
    },
    Double {
        unsigned: bool,
        /// The optional `(M,D)`: total digits and fractional digits.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        digits: Option<(u8, u8)>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        zerofill: bool,
    },
    /// CHAR(n).
    Char {
        /// The length in characters.
        length: u32,
        collation: Collation,
    },
    /// VARCHAR(n).
    VarChar {
        /// The maximum length in characters.
        length: u32,
        collation: Collation,
    },
    /// TINYTEXT to LONGTEXT.
    Text {
        kind: LobKind,
        collation: Collation,
    },
    /// BINARY(n), padded with zero bytes.
    Binary(u32),
    /// VARBINARY(n).
    VarBinary(u32),
    /// TINYBLOB to LONGBLOB.
    Blob(LobKind),
    Date,
    /// TIME(fsp).
    Time(u8),
    /// DATETIME(fsp).
    DateTime(u8),
    /// TIMESTAMP(fsp).
    Timestamp(u8),
    Year,
    Enum {
        /// The values that the ENUM permits.
        labels: Vec<String>,
        collation: Collation,
    },
    Set {
        /// The members that the SET permits.
        labels: Vec<String>,
        collation: Collation,
    },
    Json,
    /// GEOMETRY, POINT and the other spatial types.
    Geometry {
        kind: GeometryKind,
        /// The SRID that all values must have, if the column declares one.
        srid: Option<u32>,
    },
}

/// Represents the invalid value (index 0) of an ENUM that also has '' as a member. Both are displayed as ''.
pub const INVALID_ENUM_MARKER: &str = "\u{2400}";

/// The storage class of a type in SQLite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageClass {
    Integer,
    Real,
    /// TEXT compared as numbers (collation `dec`).
    Decimal,
    Text,
    Blob,
}

impl ColumnType {
    pub const BIGINT: Self = Self::Int { kind: IntKind::Big, unsigned: false, width: None };
    pub const BIGINT_UNSIGNED: Self = Self::Int { kind: IntKind::Big, unsigned: true, width: None };
    pub const INT: Self = Self::Int { kind: IntKind::Int, unsigned: false, width: None };
    pub const INT_UNSIGNED: Self = Self::Int { kind: IntKind::Int, unsigned: true, width: None };
    pub const BOOL: Self = Self::Int { kind: IntKind::Tiny, unsigned: false, width: Some(1) };
    pub const DOUBLE: Self = Self::Double { unsigned: false, digits: None, zerofill: false };

    /// Returns VARCHAR(`length`) in the default collation.
    pub fn varchar(length: u32) -> Self {
        Self::VarChar { length, collation: Collation::default() }
    }
    /// Returns LONGTEXT in the default collation.
    pub fn long_text() -> Self {
        Self::Text { kind: LobKind::Long, collation: Collation::default() }
    }
    pub fn storage_class(&self) -> StorageClass {
        match self {
            Self::Int { .. } | Self::Bit(_) | Self::Year => StorageClass::Integer,
            Self::Float { .. } | Self::Double { .. } => StorageClass::Real,
            Self::Decimal { .. } => StorageClass::Decimal,
            Self::Binary(_) | Self::VarBinary(_) | Self::Blob(_) | Self::Geometry { .. } => {
                StorageClass::Blob
            }
            _ => StorageClass::Text,
        }
    }
    pub fn collation_mut(&mut self) -> Option<&mut Collation> {
        match self {
            Self::Char { collation, .. }
            | Self::VarChar { collation, .. }
            | Self::Text { collation, .. }
            | Self::Enum { collation, .. }
            | Self::Set { collation, .. } => Some(collation),
            _ => None,
        }
    }
    /// Returns the collation of a string type.
    pub fn collation(&self) -> Option<Collation> {
        match self {
            Self::Char { collation, .. }
            | Self::VarChar { collation, .. }
            | Self::Text { collation, .. }
            | Self::Enum { collation, .. }
            | Self::Set { collation, .. } => Some(*collation),
            _ => None,
        }
    }
    /// Returns whether the type can hold integers above `i64::MAX`. In SQLite and in stored rows, such values
    /// are strings of digits, which sort after all SQLite integers and compare numerically among themselves.
    pub fn can_exceed_i64(&self) -> bool {
        matches!(self, Self::Int { kind: IntKind::Big, unsigned: true, .. } | Self::Bit(64))
    }
    /// Returns the collation of a string, or of the text of a JSON value.
    pub fn text_collation(&self) -> Option<Collation> {
        if *self == Self::Json { Collation::by_name("utf8mb4_bin") } else { self.collation() }
    }

    /// Returns the SQLite collation for columns of this type.
    pub fn sqlite_collation(&self) -> &'static str {
        match self {
            wide if wide.can_exceed_i64() => "dec",
            Self::Decimal { .. } => "dec",
            Self::Time(_) => "time",
            _ => self.collation().map_or("BINARY", Collation::sqlite_name),
        }
    }
    /// Returns the type name to use in a virtual table declaration, which sets SQLite's column affinity.
    pub fn sqlite_declaration(&self) -> &'static str {
        match self.storage_class() {
            // INTEGER affinity would make SQLite convert large digit strings to doubles in comparisons.
            StorageClass::Integer if self.can_exceed_i64() => "",
            StorageClass::Integer => "INTEGER",
            StorageClass::Real => "REAL",
            StorageClass::Decimal | StorageClass::Text => "TEXT",
            StorageClass::Blob => "BLOB",
        }
    }
    /// Returns whether '' is a member of an ENUM or SET. If so, stored values can differ from displayed ones:
    /// see [`INVALID_ENUM_MARKER`]. A stored SET may contain an empty item between commas, or be a single
    /// comma.
    pub fn has_empty_string_member(&self) -> bool {
        match self {
            Self::Enum { labels, .. } | Self::Set { labels, .. } => labels.iter().any(String::is_empty),
            _ => false,
        }
    }
    /// Returns whether the type is TEXT, BLOB, JSON or spatial. These have no literal defaults and cannot be
    /// indexed in full.
    pub fn is_lob(&self) -> bool {
        matches!(self, Self::Text { .. } | Self::Blob(_) | Self::Json | Self::Geometry { .. })
    }
    /// Returns whether values are padded with leading zeros to [`ColumnType::protocol_length`].
    pub fn is_zerofill(&self) -> bool {
        match self {
            // Signed `TINYINT(1)` has a display width but is not ZEROFILL.
            Self::Int { width, unsigned, .. } => width.is_some() && *unsigned,
            Self::Decimal { zerofill, .. } | Self::Float { zerofill, .. } | Self::Double { zerofill, .. } => {
                *zerofill
            }
            _ => false,
        }
    }
    pub fn is_unsigned(&self) -> bool {
        match self {
            Self::Int { unsigned, .. }
            | Self::Decimal { unsigned, .. }
            | Self::Float { unsigned, .. }
            | Self::Double { unsigned, .. } => *unsigned,
            Self::Bit(_) | Self::Year => true,
            _ => false,
        }
    }
    /// Returns the protocol type code (`MYSQL_TYPE_...`).
    pub fn protocol_type(&self) -> u8 {
        match self {
            Self::Null => 6,
            Self::Int { kind, .. } => kind.properties().2,
            Self::Bit(_) => 16,
            Self::Decimal { .. } => 246,
            Self::Float { .. } => 4,
            Self::Double { .. } => 5,
            Self::Char { .. } | Self::Binary(_) | Self::Enum { .. } | Self::Set { .. } => 254,
            Self::VarChar { .. } | Self::VarBinary(_) => 253,
            Self::Text { .. } | Self::Blob(_) => 252,
            Self::Date => 10,
            Self::Time(_) => 11,
            Self::DateTime(_) => 12,
            Self::Timestamp(_) => 7,
            Self::Year => 13,
            Self::Json => 245,
            Self::Geometry { .. } => 255,
        }
    }
    /// Returns the protocol collation ID, or 63 (binary) for non-string types. Strings are always sent as
    /// UTF-8, so for string types the caller substitutes the connection's collation.
    pub fn protocol_collation(&self) -> u16 {
        match self {
            Self::Json => Collation::default().info().id,
            _ => self.collation().map_or(63, |c| c.info().id),
        }
    }
    /// Returns the protocol column length in bytes, at four bytes per character.
    pub fn protocol_length(&self) -> u32 {
        match self {
            Self::Null => 0,
            Self::Int { width: Some(width), .. } => u32::from(*width),
            Self::Int { kind, unsigned, .. } => {
                let (.., signed_length, unsigned_length) = kind.properties();
                if *unsigned { unsigned_length } else { signed_length }
            }
            Self::Bit(n) => u32::from(*n),
            Self::Decimal { precision, scale, unsigned, .. } => {
                u32::from(*precision) + u32::from(*scale > 0) + u32::from(!*unsigned)
            }
            Self::Float { digits: Some((precision, _)), .. }
            | Self::Double { digits: Some((precision, _)), .. } => u32::from(*precision),
            Self::Float { .. } => 12,
            Self::Double { .. } => 22,
            Self::Char { length, .. } | Self::VarChar { length, .. } => length.saturating_mul(4),
            Self::Text { kind, .. } => u32::try_from(kind.max_bytes() * 4).unwrap_or(u32::MAX),
            Self::Blob(kind) => u32::try_from(kind.max_bytes()).unwrap_or(u32::MAX),
            Self::Binary(n) | Self::VarBinary(n) => *n,
            Self::Date => 10,
            Self::Time(fsp) => 10 + fraction_display_length(*fsp),
            Self::DateTime(fsp) | Self::Timestamp(fsp) => 19 + fraction_display_length(*fsp),
            Self::Year => 4,
            Self::Enum { labels, .. } => {
                4 * labels.iter().map(|l| l.chars().count() as u32).max().unwrap_or(0)
            }
            Self::Set { labels, .. } => {
                let all = labels.iter().map(|label| label.chars().count() as u32 + 1).sum::<u32>();
                4 * all.saturating_sub(1)
            }
            Self::Json | Self::Geometry { .. } => u32::MAX,
        }
    }
    /// Returns the length that the column would have in an InnoDB key.
    pub fn key_bytes(&self) -> usize {
        let fraction = |fsp: &u8| usize::from(fsp.div_ceil(2));
        match self {
            Self::Null => 0,
            Self::Int { kind, .. } => match kind {
                IntKind::Tiny => 1,
                IntKind::Small => 2,
                IntKind::Medium => 3,
                IntKind::Int => 4,
                IntKind::Big => 8,
            },
            Self::Bit(bits) => usize::from(bits.div_ceil(8)),
            Self::Decimal { precision, scale, .. } => {
                let bytes = |digits: u8| usize::from(digits / 9) * 4 + usize::from((digits % 9).div_ceil(2));
                bytes(precision.saturating_sub(*scale)) + bytes(*scale)
            }
            Self::Float { .. } | Self::Timestamp(0) => 4,
            Self::Double { .. } => 8,
            Self::Char { length, collation } => (length * collation.max_char_bytes()) as usize,
            Self::VarChar { length, collation } => (length * collation.max_char_bytes()) as usize + 2,
            Self::Binary(length) => *length as usize,
            Self::VarBinary(length) => *length as usize + 2,
            Self::Date => 3,
            Self::Time(fsp) => 3 + fraction(fsp),
            Self::DateTime(fsp) => 5 + fraction(fsp),
            Self::Timestamp(fsp) => 4 + fraction(fsp),
            Self::Year => 1,
            Self::Enum { labels, .. } => {
                if labels.len() < 256 {
                    1
                } else {
                    2
                }
            }
            Self::Set { labels, .. } => labels.len().div_ceil(8),
            // TEXT, BLOB, JSON and spatial columns cannot be indexed in full, so use InnoDB's 767-byte prefix
            // limit.
            Self::Text { .. } | Self::Blob(_) | Self::Json | Self::Geometry { .. } => 767,
        }
    }
    /// Returns the protocol's `decimals` field, which is 31 if the scale is not fixed.
    pub fn decimals(&self) -> u8 {
        match self {
            Self::Decimal { scale, .. } => *scale,
            Self::Float { digits, .. } | Self::Double { digits, .. } => digits.map_or(31, |(_, scale)| scale),
            Self::Time(fsp) | Self::DateTime(fsp) | Self::Timestamp(fsp) => *fsp,
            _ => 0,
        }
    }
}

fn fraction_display_length(fsp: u8) -> u32 {
    if fsp == 0 { 0 } else { u32::from(fsp) + 1 }
}

impl std::fmt::Display for ColumnType {
    /// Formats the type as in `SHOW COLUMNS` and `information_schema.columns.column_type`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let quoted = |labels: &[String]| {
            let parts: Vec<_> = labels.iter().map(|l| format!("'{}'", l.replace('\'', "''"))).collect();
            parts.join(",")
        };
        let fsp = |fsp: &u8| if *fsp == 0 { String::new() } else { format!("({fsp})") };
        let sign = match (self.is_unsigned(), self.is_zerofill()) {
            (_, true) => " unsigned zerofill",
            (true, _) => " unsigned",
            _ => "",
        };
        match self {
            Self::Null => f.write_str("null"),
            Self::Int { kind, width: Some(width), unsigned } => {
                write!(f, "{}({width}){}", kind.properties().0, if *unsigned { sign } else { "" })
            }
            Self::Int { kind, .. } => write!(f, "{}{sign}", kind.properties().0),
            Self::Bit(n) => write!(f, "bit({n})"),
            Self::Decimal { precision, scale, .. } => write!(f, "decimal({precision},{scale}){sign}"),
            Self::Float { digits, .. } | Self::Double { digits, .. } => {
                f.write_str(if matches!(self, Self::Float { .. }) { "float" } else { "double" })?;
                if let Some((precision, scale)) = digits {
                    write!(f, "({precision},{scale})")?;
                }
                f.write_str(sign)
            }
            Self::Char { length, .. } => write!(f, "char({length})"),
            Self::VarChar { length, .. } => write!(f, "varchar({length})"),
            Self::Text { kind, .. } => write!(f, "{}text", kind.prefix()),
            Self::Binary(n) => write!(f, "binary({n})"),
            Self::VarBinary(n) => write!(f, "varbinary({n})"),
            Self::Blob(kind) => write!(f, "{}blob", kind.prefix()),
            Self::Date => f.write_str("date"),
            Self::Time(n) => write!(f, "time{}", fsp(n)),
            Self::DateTime(n) => write!(f, "datetime{}", fsp(n)),
            Self::Timestamp(n) => write!(f, "timestamp{}", fsp(n)),
            Self::Year => f.write_str("year"),
            Self::Enum { labels, .. } => write!(f, "enum({})", quoted(labels)),
            Self::Set { labels, .. } => write!(f, "set({})", quoted(labels)),
            Self::Json => f.write_str("json"),
            Self::Geometry { kind, .. } => f.write_str(kind.name()),
        }
    }
}

/// Column flags of the MySQL protocol.
pub mod flags {
    pub const NOT_NULL: u16 = 1;
    pub const PRI_KEY: u16 = 2;
    pub const UNIQUE_KEY: u16 = 4;
    pub const MULTIPLE_KEY: u16 = 8;
    /// TEXT or BLOB.
    pub const BLOB: u16 = 16;
    pub const UNSIGNED: u16 = 32;
    pub const ZEROFILL: u16 = 64;
    pub const BINARY: u16 = 128;
    pub const ENUM: u16 = 256;
    pub const AUTO_INCREMENT: u16 = 512;
    /// A TIMESTAMP column that is set to the current time automatically.
    pub const TIMESTAMP: u16 = 1024;
    pub const SET: u16 = 2048;
    pub const NO_DEFAULT_VALUE: u16 = 4096;
    pub const ON_UPDATE_NOW: u16 = 8192;
    /// The column is part of an index.
    pub const PART_KEY: u16 = 16384;
}

/// The metadata of a result column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnMeta {
    /// The name or alias.
    pub name: String,
    /// The original column name, if the result comes from a table column.
    pub org_name: String,
    /// The table's alias.
    pub table: String,
    /// The original table name.
    pub org_table: String,
    /// The table's database.
    pub database: String,
    pub ty: ColumnType,
    /// The MySQL protocol's column flags.
    pub flags: u16,
    /// The type that this column gets in a created table or view, if it differs from `ty`.
    pub stored_type: Option<ColumnType>,
    /// The maximum length of an integer in characters, if it is less than the type implies.
    pub length: Option<u32>,
    /// The collation coercibility of an expression, if it is known from translating the statement.
    #[serde(skip)]
    pub coercibility: Option<Coercibility>,
    /// The column of a merged derived table has more decimals than its type displays.
    #[serde(skip)]
    pub is_unrounded: bool,
    /// MySQL's optimizer treats this column of a derived table as a constant.
    #[serde(skip)]
    pub is_constant: bool,
}

impl ColumnMeta {
    /// Creates the metadata for an expression column.
    pub fn expression(name: impl Into<String>, ty: ColumnType) -> Self {
        let flags = type_flags(&ty) & !flags::BLOB;
        Self {
            name: name.into(),
            org_name: String::new(),
            table: String::new(),
            org_table: String::new(),
            database: String::new(),
            ty,
            flags,
            stored_type: None,
            length: None,
            coercibility: None,
            is_unrounded: false,
            is_constant: false,
        }
    }
}

/// Returns the protocol flags implied by a type.
pub fn type_flags(ty: &ColumnType) -> u16 {
    let mut all = match ty {
        large if large.is_lob() => flags::BLOB,
        ColumnType::Enum { .. } => flags::ENUM,
        ColumnType::Set { .. } => flags::SET,
        ColumnType::Year => flags::ZEROFILL,
        zeros if zeros.is_zerofill() => flags::ZEROFILL,
        _ => 0,
    };
    if ty.is_unsigned() {
        all |= flags::UNSIGNED;
    }
    if ty.collation().is_none_or(|collation| collation.name().ends_with("_bin")) {
        all |= flags::BINARY;
    }
    all
}
