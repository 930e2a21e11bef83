//! Values, column types and what the protocol says of a column.
//!
//! How SQLite sees them: integers, YEAR, BIT and BOOL as INTEGER; FLOAT and DOUBLE as REAL; DECIMAL as
//! canonical TEXT (scale digits after the point) with the collation `dec`; strings, ENUM, SET and JSON as
//! TEXT with their column's collation; binary strings as BLOB; temporal types as canonical TEXT
//! (`YYYY-MM-DD`, `[-]HHH:MM:SS[.ffffff]`, `YYYY-MM-DD HH:MM:SS[.ffffff]`), which sorts as they do (TIME
//! excepted: collation `time`). Integers above `i64::MAX` are TEXT: see [`ColumnType::is_wide`].

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::coercibility::Coercibility;
use crate::collation::Collation;

/// A logical value: what a client sends or gets.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// NULL.
    Null,
    /// A signed integer.
    Int(i64),
    /// An unsigned integer.
    UInt(u64),
    /// A floating-point number.
    Double(f64),
    /// Text, and everything whose canonical form is text: DECIMAL, temporal types, JSON.
    Text(String),
    /// Bytes.
    Bytes(Vec<u8>),
}

impl Value {
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }
    /// As MySQL prints it; nothing for NULL. Bytes are shown lossily.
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
    /// As [`Value::text`]; `None` for NULL.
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
    /// What is no finite number is NULL: MySQL has no others.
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

/// A double as MySQL prints it: the shortest digits that read back the same, with an exponent from 1e15 up, unless there is
/// a fraction.
pub fn format_double(v: f64) -> String {
    match v.abs() {
        0.0 => if v.is_sign_negative() { "-0" } else { "0" }.to_owned(),
        1e-15..1e15 => format!("{v}"),
        1e15.. if v.fract() != 0.0 => format!("{v}"),
        _ => format!("{v:e}"),
    }
}

/// The same for a FLOAT, of which MySQL shows six digits.
pub fn format_float(v: f32) -> String {
    format_double(format!("{v:.5e}").parse().unwrap_or(f64::from(v)))
}

/// The widths of integers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IntKind {
    /// 1 byte.
    Tiny,
    /// 2 bytes.
    Small,
    /// 3 bytes.
    Medium,
    /// 4 bytes.
    Int,
    /// 8 bytes.
    Big,
}

impl IntKind {
    /// Name, bits, number in the protocol, and characters with a sign and without.
    fn facts(self) -> (&'static str, u32, u8, u32, u32) {
        match self {
            Self::Tiny => ("tinyint", 8, 1, 4, 3),
            Self::Small => ("smallint", 16, 2, 6, 5),
            Self::Medium => ("mediumint", 24, 9, 9, 8),
            Self::Int => ("int", 32, 3, 11, 10),
            Self::Big => ("bigint", 64, 8, 20, 20),
        }
    }
    /// The digits that the largest value may have.
    pub fn unsigned_width(self) -> u16 {
        self.facts().4 as u16
    }
    /// The smallest and largest value.
    pub fn range(self, unsigned: bool) -> (i128, i128) {
        let (_, bits, ..) = self.facts();
        if unsigned { (0, (1 << bits) - 1) } else { (-(1 << (bits - 1)), (1 << (bits - 1)) - 1) }
    }
}

/// The lengths of TEXT and BLOB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LobKind {
    /// 255 bytes.
    Tiny,
    /// 65,535 bytes.
    Normal,
    /// 16 MiB.
    Medium,
    /// 4 GiB.
    Long,
}

impl LobKind {
    /// The shortest that has room for so many bytes.
    pub fn of_bytes(bytes: u64) -> Self {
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

/// What a geometry is, with its number in WKB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GeometryKind {
    /// GEOMETRY: a column takes all others.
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
    /// Each with its names: in definitions, and in messages.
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
    /// As it is written, in any case of letters.
    pub fn named(name: &str) -> Option<Self> {
        let name = if name.eq_ignore_ascii_case("GEOMETRYCOLLECTION") { "GEOMCOLLECTION" } else { name };
        Self::NAMES.iter().find(|(.., shown)| shown.eq_ignore_ascii_case(name)).map(|(kind, ..)| *kind)
    }
    /// By its number in WKB.
    pub fn of_number(number: u32) -> Option<Self> {
        Self::NAMES.get(number as usize).map(|(kind, ..)| *kind)
    }
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].1
    }
    pub fn shown(self) -> &'static str {
        Self::NAMES[self as usize].2
    }
}

/// A column's type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnType {
    /// The type of the literal NULL.
    Null,
    /// TINYINT to BIGINT; BOOL is `TINYINT(1)`.
    Int {
        /// Its width in bytes.
        kind: IntKind,
        /// UNSIGNED.
        unsigned: bool,
        /// The display width: of `TINYINT(1)`, or of what is ZEROFILL, which is always unsigned.
        width: Option<u16>,
    },
    /// BIT(n).
    Bit(u8),
    /// DECIMAL(precision, scale).
    Decimal {
        /// Digits.
        precision: u8,
        /// Digits after the point.
        scale: u8,
        /// UNSIGNED.
        unsigned: bool,
        /// ZEROFILL.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        zerofill: bool,
    },
    /// FLOAT.
    Float {
        /// UNSIGNED.
        unsigned: bool,
        /// `(M,D)`: so many digits, so many of them after the point.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        digits: Option<(u8, u8)>,
        /// ZEROFILL.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        zerofill: bool,
    },
    /// DOUBLE.
    Double {
        /// UNSIGNED.
        unsigned: bool,
        /// `(M,D)`: so many digits, so many of them after the point.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        digits: Option<(u8, u8)>,
        /// ZEROFILL.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        zerofill: bool,
    },
    /// CHAR(n).
    Char {
        /// Characters.
        length: u32,
        /// Collation.
        collation: Collation,
    },
    /// VARCHAR(n).
    VarChar {
        /// Characters.
        length: u32,
        /// Collation.
        collation: Collation,
    },
    /// TEXT.
    Text {
        /// Its length.
        kind: LobKind,
        /// Collation.
        collation: Collation,
    },
    /// BINARY(n), padded with zero bytes.
    Binary(u32),
    /// VARBINARY(n).
    VarBinary(u32),
    /// BLOB.
    Blob(LobKind),
    /// DATE.
    Date,
    /// TIME(fsp).
    Time(u8),
    /// DATETIME(fsp).
    DateTime(u8),
    /// TIMESTAMP(fsp).
    Timestamp(u8),
    /// YEAR.
    Year,
    /// ENUM.
    Enum {
        /// Its values.
        labels: Vec<String>,
        /// Collation.
        collation: Collation,
    },
    /// SET.
    Set {
        /// Its members.
        labels: Vec<String>,
        /// Collation.
        collation: Collation,
    },
    /// JSON.
    Json,
    /// POINT and its like.
    Geometry {
        kind: GeometryKind,
        /// The only reference system of its values, if it has one.
        srid: Option<u32>,
    },
}

/// The value 0 of an ENUM that has a member '', which is shown alike.
pub const NO_MEMBER: &str = "\u{2400}";

/// The storage class of a type in SQLite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    Integer,
    Real,
    /// TEXT compared as numbers (collation `dec`).
    Decimal,
    Text,
    Blob,
}

impl ColumnType {
    /// BIGINT.
    pub const BIGINT: Self = Self::Int { kind: IntKind::Big, unsigned: false, width: None };
    pub const BIGINT_UNSIGNED: Self = Self::Int { kind: IntKind::Big, unsigned: true, width: None };
    pub const INT: Self = Self::Int { kind: IntKind::Int, unsigned: false, width: None };
    pub const INT_UNSIGNED: Self = Self::Int { kind: IntKind::Int, unsigned: true, width: None };
    pub const BOOL: Self = Self::Int { kind: IntKind::Tiny, unsigned: false, width: Some(1) };
    pub const DOUBLE: Self = Self::Double { unsigned: false, digits: None, zerofill: false };

    /// VARCHAR(n) in the default collation.
    pub fn varchar(length: u32) -> Self {
        Self::VarChar { length, collation: Collation::default() }
    }
    /// LONGTEXT in the default collation.
    pub fn long_text() -> Self {
        Self::Text { kind: LobKind::Long, collation: Collation::default() }
    }
    pub fn storage(&self) -> Storage {
        match self {
            Self::Int { .. } | Self::Bit(_) | Self::Year => Storage::Integer,
            Self::Float { .. } | Self::Double { .. } => Storage::Real,
            Self::Decimal { .. } => Storage::Decimal,
            Self::Binary(_) | Self::VarBinary(_) | Self::Blob(_) | Self::Geometry { .. } => Storage::Blob,
            _ => Storage::Text,
        }
    }
    /// The collation of a string type.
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
    /// Whether it has integers above `i64::MAX`. Those are their digits, to SQLite and in rows: text is greater than any of
    /// its integers, and compared as numbers.
    pub fn is_wide(&self) -> bool {
        matches!(self, Self::Int { kind: IntKind::Big, unsigned: true, .. } | Self::Bit(64))
    }
    /// The collation that SQLite compares this type's columns with.
    pub fn sqlite_collation(&self) -> &'static str {
        match self {
            wide if wide.is_wide() => "dec",
            Self::Decimal { .. } => "dec",
            Self::Time(_) => "time",
            _ => self.collation().map_or("BINARY", Collation::sqlite_name),
        }
    }
    /// The type in a declaration of a virtual table: gives SQLite's column affinity.
    pub fn sqlite_declaration(&self) -> &'static str {
        match self.storage() {
            // Otherwise SQLite would make doubles of digits that they are compared with.
            Storage::Integer if self.is_wide() => "",
            Storage::Integer => "INTEGER",
            Storage::Real => "REAL",
            Storage::Decimal | Storage::Text => "TEXT",
            Storage::Blob => "BLOB",
        }
    }
    /// Whether '' is a member of an ENUM or SET. Then not all its values are the texts that are shown: see [`NO_MEMBER`]; a
    /// SET may have nothing between two commas, or nothing but one.
    pub fn has_blank_member(&self) -> bool {
        match self {
            Self::Enum { labels, .. } | Self::Set { labels, .. } => labels.iter().any(String::is_empty),
            _ => false,
        }
    }
    /// TEXT, BLOB, JSON and geometries: they have no defaults, and no keys as a whole.
    pub fn is_large(&self) -> bool {
        matches!(self, Self::Text { .. } | Self::Blob(_) | Self::Json | Self::Geometry { .. })
    }
    /// Whether its numbers are shown with zeros in front, up to [`ColumnType::protocol_length`].
    pub fn is_zerofill(&self) -> bool {
        match self {
            // That of `TINYINT(1)` is not.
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
    /// The number of the type in the protocol (`MYSQL_TYPE_...`).
    pub fn protocol_type(&self) -> u8 {
        match self {
            Self::Null => 6,
            Self::Int { kind, .. } => kind.facts().2,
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
    /// The number of its collation in the protocol; 63 (binary) for what is not text. Text is always sent as
    /// UTF-8, so the caller puts the connection's collation in place of it for text types.
    pub fn protocol_collation(&self) -> u16 {
        match self {
            Self::Json => Collation::default().info().id,
            _ => self.collation().map_or(63, |c| c.info().id),
        }
    }
    /// The column length of the protocol (bytes, 4 a character).
    pub fn protocol_length(&self) -> u32 {
        match self {
            Self::Null => 0,
            Self::Int { width: Some(width), .. } => u32::from(*width),
            Self::Int { kind, unsigned, .. } => {
                let (.., signed_length, unsigned_length) = kind.facts();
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
            Self::Time(fsp) => 10 + fsp_length(*fsp),
            Self::DateTime(fsp) | Self::Timestamp(fsp) => 19 + fsp_length(*fsp),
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
    /// The bytes that InnoDB's key of a column has.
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
            Self::Char { length, collation } => (length * collation.character_bytes()) as usize,
            Self::VarChar { length, collation } => (length * collation.character_bytes()) as usize + 2,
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
            // Those have keys of a part only.
            Self::Text { .. } | Self::Blob(_) | Self::Json | Self::Geometry { .. } => 767,
        }
    }
    /// The decimals of the protocol: 31 where they are not fixed.
    pub fn decimals(&self) -> u8 {
        match self {
            Self::Decimal { scale, .. } => *scale,
            Self::Float { digits, .. } | Self::Double { digits, .. } => digits.map_or(31, |(_, scale)| scale),
            Self::Time(fsp) | Self::DateTime(fsp) | Self::Timestamp(fsp) => *fsp,
            _ => 0,
        }
    }
}

fn fsp_length(fsp: u8) -> u32 {
    if fsp == 0 { 0 } else { u32::from(fsp) + 1 }
}

impl std::fmt::Display for ColumnType {
    /// As `SHOW COLUMNS` and `information_schema.columns.column_type` have it.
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
                write!(f, "{}({width}){}", kind.facts().0, if *unsigned { sign } else { "" })
            }
            Self::Int { kind, .. } => write!(f, "{}{sign}", kind.facts().0),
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

/// Column flags of the protocol.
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
    /// A TIMESTAMP that is the present by itself.
    pub const TIMESTAMP: u16 = 1024;
    pub const SET: u16 = 2048;
    pub const NO_DEFAULT_VALUE: u16 = 4096;
    pub const ON_UPDATE_NOW: u16 = 8192;
    /// Part of any index.
    pub const PART_KEY: u16 = 16384;
}

/// A result column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnMeta {
    /// The name or alias.
    pub name: String,
    /// The column's name in its table, if it is one.
    pub org_name: String,
    /// The table's alias.
    pub table: String,
    /// The table's name.
    pub org_table: String,
    /// The table's database.
    pub database: String,
    /// Its type.
    pub ty: ColumnType,
    /// The protocol's flags.
    pub flags: u16,
    /// What a column is that a table or a view makes of it, where that is another type.
    pub stored_type: Option<ColumnType>,
    /// How many characters an integer has at most, where its type says too much.
    pub length: Option<u32>,
    /// That of an expression, as far as the translator knows it.
    #[serde(skip)]
    pub coercibility: Option<Coercibility>,
}

impl ColumnMeta {
    /// A column that is no table's: an expression.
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
        }
    }
}

/// The flags that follow from a type alone.
pub fn type_flags(ty: &ColumnType) -> u16 {
    let mut all = match ty {
        large if large.is_large() => flags::BLOB,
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
