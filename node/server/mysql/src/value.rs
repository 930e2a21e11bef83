//! Row values, parameters and column definitions.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Column<'a> {
    pub schema: &'a str,
    pub table: &'a str,
    pub org_table: &'a str,
    /// The column's name or alias.
    pub name: &'a str,
    /// The column's original name in its table.
    pub org_name: &'a str,
    /// Type code (`MYSQL_TYPE_...`), which determines the encoding in binary rows.
    pub kind: u8,
    /// Collation id; 63 (binary) for non-string columns.
    pub collation: u16,
    /// Maximum length in bytes, or in bits for BIT.
    pub length: u32,
    /// Column flags (`..._FLAG`).
    pub flags: u16,
    /// Number of fractional digits; 31 means not fixed.
    pub decimals: u8,
}

/// A value in a row. It need not match its column's type: text in a temporal or numeric column is parsed when
/// the binary encoding requires it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    Null,
    Int(i64),
    UInt(u64),
    /// FLOAT and DOUBLE.
    Double(f64),
    /// A string, or the text form of any other value.
    Bytes(&'a [u8]),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Parameter<'a> {
    /// A number or a string, exactly as the client sent it.
    Value(Value<'a>),
    /// A binary string, to which the client's character set does not apply.
    Blob(&'a [u8]),
    /// The digits of a DECIMAL.
    Decimal(String),
    Date(String),
    Time(String),
    DateTime(String),
}
