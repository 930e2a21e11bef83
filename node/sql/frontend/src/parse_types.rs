//! Types of columns and of CAST.

use node_sql_types::collation::{Collation, charset_named};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, GeometryKind, IntKind, LobKind};

use super::ast::CollationSpec;
use super::lexer::{Tok, syntax_error};
use super::parser::Parser;

/// The longest that anything of a column may be said to be.
const LENGTH_MAX: u64 = 4_294_967_295;

impl Parser<'_> {
    /// `(length)`, which may be left out.
    pub(crate) fn optional_length(&mut self) -> SqlResult<Option<u64>> {
        if self.is_op("(") { self.length().map(Some) } else { Ok(None) }
    }

    /// `(length)`.
    fn length(&mut self) -> SqlResult<u64> {
        self.enclosed(|p| {
            let Tok::Int(digits) = p.peek() else { return Err(p.unexpected()) };
            let length = digits.parse().ok().filter(|length| *length <= LENGTH_MAX);
            p.advance();
            length.ok_or_else(|| p.too_wide(LENGTH_MAX))
        })
    }

    fn too_wide(&self, most: u64) -> SqlError {
        SqlError::too_big_displaywidth(&self.defines, most)
    }

    fn too_precise(&self, digits: u64, most: u64) -> SqlError {
        let text = format!("Too-big precision {digits} specified for '{}'. Maximum is {most}.", self.defines);
        SqlError::new(1426, text)
    }

    /// `(M,D)` of a number that may have so many digits.
    fn check_digits(&self, precision: u64, scale: u64) -> SqlResult<()> {
        let name = &self.defines;
        if scale > 30 {
            return Err(SqlError::too_big_scale(scale, name));
        }
        if scale > precision {
            return Err(SqlError::m_bigger_than_d(name));
        }
        Ok(())
    }

    /// `(M)` or `(M,D)`, which may be left out.
    fn digits(&mut self) -> SqlResult<(Option<u64>, Option<u64>)> {
        if !self.is_op("(") {
            return Ok((None, None));
        }
        self.enclosed(|p| Ok((Some(p.unsigned()?), if p.skip_op(",") { Some(p.unsigned()?) } else { None })))
    }

    fn fsp(&mut self) -> SqlResult<u8> {
        let digits = self.optional_length()?.unwrap_or(0);
        if digits > 6 {
            return Err(self.too_precise(digits, 6));
        }
        Ok(digits as u8)
    }

    /// Whether it is UNSIGNED, which ZEROFILL makes it too, and whether it is ZEROFILL.
    fn sign_and_zeros(&mut self) -> (bool, bool) {
        let (mut unsigned, mut zeros) = (false, false);
        while let Some(word) = self.skip_any(&["UNSIGNED", "SIGNED", "ZEROFILL"]) {
            unsigned |= word != "SIGNED";
            zeros |= word == "ZEROFILL";
        }
        (unsigned, zeros)
    }

    /// A column's type.
    pub(crate) fn column_type(&mut self) -> SqlResult<(ColumnType, CollationSpec)> {
        let start = self.start();
        let Tok::Word(word) = self.advance() else { return Err(syntax_error(self.text, start)) };
        let ty = match word.to_ascii_uppercase().as_str() {
            "TINYINT" | "INT1" => self.int(IntKind::Tiny)?,
            "SMALLINT" | "INT2" => self.int(IntKind::Small)?,
            "MEDIUMINT" | "MIDDLEINT" | "INT3" => self.int(IntKind::Medium)?,
            "INT" | "INTEGER" | "INT4" => self.int(IntKind::Int)?,
            "BIGINT" | "INT8" => self.int(IntKind::Big)?,
            "BOOL" | "BOOLEAN" => ColumnType::BOOL,
            "SERIAL" => ColumnType::BIGINT_UNSIGNED,
            "BIT" => match self.optional_length()?.unwrap_or(1) {
                0 => return Err(SqlError::invalid_field_size(&self.defines)),
                bits @ 1..=64 => ColumnType::Bit(bits as u8),
                _ => return Err(self.too_wide(64)),
            },
            "DECIMAL" | "DEC" | "NUMERIC" | "FIXED" => self.decimal()?,
            "FLOAT" | "FLOAT4" => self.real(false)?,
            "REAL" if self.mode.real_as_float => self.real(false)?,
            "DOUBLE" | "REAL" | "FLOAT8" => {
                self.skip_word("PRECISION");
                self.real(true)?
            }
            "DATE" => ColumnType::Date,
            "TIME" => ColumnType::Time(self.fsp()?),
            "DATETIME" => ColumnType::DateTime(self.fsp()?),
            "TIMESTAMP" => ColumnType::Timestamp(self.fsp()?),
            "YEAR" => {
                if self.optional_length()?.is_some_and(|digits| digits != 4) {
                    return Err(SqlError::invalid_year_column_length());
                }
                ColumnType::Year
            }
            "JSON" => ColumnType::Json,
            word => match GeometryKind::named(word) {
                Some(kind) => ColumnType::Geometry { kind, srid: None },
                None => return self.string_type(word, start),
            },
        };
        Ok((ty, CollationSpec::default()))
    }

    fn int(&mut self, kind: IntKind) -> SqlResult<ColumnType> {
        let width = self.optional_length()?;
        if width > Some(255) {
            return Err(self.too_wide(255));
        }
        let (unsigned, zeros) = self.sign_and_zeros();
        let width = match width {
            Some(1) if kind == IntKind::Tiny && !unsigned => Some(1),
            Some(width) if zeros => Some(width as u16),
            None if zeros => Some(kind.unsigned_width()),
            _ => None,
        };
        Ok(ColumnType::Int { kind, unsigned, width })
    }

    fn decimal(&mut self) -> SqlResult<ColumnType> {
        let (precision, scale) = self.digits()?;
        let (precision, scale) = (precision.unwrap_or(10), scale.unwrap_or(0));
        self.check_digits(precision, scale)?;
        if precision > 65 {
            return Err(self.too_precise(precision, 65));
        }
        let precision = if precision == 0 { 10 } else { precision };
        let (unsigned, zerofill) = self.sign_and_zeros();
        Ok(ColumnType::Decimal { precision: precision as u8, scale: scale as u8, unsigned, zerofill })
    }

    /// FLOAT or DOUBLE with `(p)` or `(M,D)`: more than 24 bits need a DOUBLE.
    fn real(&mut self, double: bool) -> SqlResult<ColumnType> {
        let (double, digits) = match self.digits()? {
            (Some(precision), Some(scale)) => {
                self.check_digits(precision, scale)?;
                (double, Some((u8::try_from(precision).map_err(|_| self.too_wide(255))?, scale as u8)))
            }
            (Some(54..), _) => return Err(SqlError::wrong_field_spec(&self.defines)),
            (bits, _) => (double || bits > Some(24), None),
        };
        let (unsigned, zerofill) = self.sign_and_zeros();
        Ok(match double {
            true => ColumnType::Double { unsigned, digits, zerofill },
            false => ColumnType::Float { unsigned, digits, zerofill },
        })
    }

    fn string_type(&mut self, word: &str, start: usize) -> SqlResult<(ColumnType, CollationSpec)> {
        let collation = Collation::default();
        let ty = match word {
            "CHAR" | "CHARACTER" if self.skip_word("BYTE") => ColumnType::Binary(1),
            "CHAR" | "CHARACTER" | "NCHAR" | "NATIONAL" => {
                let of_nation = word == "NATIONAL" || word == "NCHAR";
                if of_nation && self.skip_any(&["CHAR", "CHARACTER", "VARCHAR"]) == Some("VARCHAR")
                    || self.skip_word("VARYING")
                {
                    self.varchar()?
                } else {
                    ColumnType::Char { length: self.optional_length()?.unwrap_or(1) as u32, collation }
                }
            }
            "VARCHAR" | "VARCHARACTER" | "NVARCHAR" => self.varchar()?,
            "BINARY" => ColumnType::Binary(self.optional_length()?.unwrap_or(1) as u32),
            "VARBINARY" => ColumnType::VarBinary(self.length()? as u32),
            "TINYTEXT" => ColumnType::Text { kind: LobKind::Tiny, collation },
            "TEXT" => {
                let bytes = self.optional_length()?.map(|characters| characters.saturating_mul(4));
                ColumnType::Text { kind: bytes.map_or(LobKind::Normal, LobKind::of_bytes), collation }
            }
            "LONG" if self.skip_word("VARBINARY") => ColumnType::Blob(LobKind::Medium),
            "LONG" => {
                self.skip_word("VARCHAR");
                ColumnType::Text { kind: LobKind::Medium, collation }
            }
            "MEDIUMTEXT" => ColumnType::Text { kind: LobKind::Medium, collation },
            "LONGTEXT" => ColumnType::Text { kind: LobKind::Long, collation },
            "TINYBLOB" => ColumnType::Blob(LobKind::Tiny),
            "BLOB" => ColumnType::Blob(self.optional_length()?.map_or(LobKind::Normal, LobKind::of_bytes)),
            "MEDIUMBLOB" => ColumnType::Blob(LobKind::Medium),
            "LONGBLOB" => ColumnType::Blob(LobKind::Long),
            "ENUM" => ColumnType::Enum { labels: self.parenthesized(Self::member)?, collation },
            "SET" => ColumnType::Set { labels: self.parenthesized(Self::member)?, collation },
            _ => return Err(syntax_error(self.text, start)),
        };
        let charset = matches!(word, "NCHAR" | "NATIONAL" | "NVARCHAR").then(|| "utf8mb3".to_owned());
        let mut spec = CollationSpec { charset, ..CollationSpec::default() };
        self.charset_attributes(&mut spec)?;
        Ok((ty, spec))
    }

    /// A value of an ENUM or SET: a string, or its bytes.
    fn member(&mut self) -> SqlResult<String> {
        let Tok::Bytes(bytes) = self.peek() else { return self.string() };
        let member = String::from_utf8(bytes.clone()).map_err(|_| self.unexpected())?;
        self.advance();
        Ok(member)
    }

    fn varchar(&mut self) -> SqlResult<ColumnType> {
        Ok(ColumnType::VarChar { length: self.length()? as u32, collation: Collation::default() })
    }

    /// `CHARACTER SET x` or `COLLATE x`; false if neither is here.
    pub(crate) fn charset(&mut self, spec: &mut CollationSpec) -> SqlResult<bool> {
        if self.skip_word("CHARSET") || self.skip_word("CHARACTER SET") || self.skip_word("CHAR SET") {
            spec.charset = Some(self.identifier_or_string()?);
        } else if self.skip_word("COLLATE") {
            spec.collation = Some(self.identifier_or_string()?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn charset_attributes(&mut self, spec: &mut CollationSpec) -> SqlResult<()> {
        loop {
            while self.charset(spec)? {}
            match self.skip_any(&["ASCII", "UNICODE", "BINARY", "BYTE"]) {
                Some("BYTE") => spec.charset = Some("binary".to_owned()),
                Some("ASCII") => spec.charset = Some("latin1".to_owned()),
                Some("UNICODE") => spec.charset = Some("utf8mb4".to_owned()),
                Some(_) => spec.binary = true,
                None => return Ok(()),
            }
        }
    }

    /// The type in CAST and CONVERT.
    pub(crate) fn cast_type(&mut self) -> SqlResult<ColumnType> {
        let start = self.start();
        let Tok::Word(word) = self.advance() else { return Err(syntax_error(self.text, start)) };
        Ok(match word.to_ascii_uppercase().as_str() {
            sign @ ("SIGNED" | "UNSIGNED") => {
                self.skip_any(&["INTEGER", "INT"]);
                if sign == "SIGNED" { ColumnType::BIGINT } else { ColumnType::BIGINT_UNSIGNED }
            }
            "DECIMAL" | "DEC" => self.decimal()?,
            "REAL" if self.mode.real_as_float => self.real(false)?,
            "DOUBLE" | "REAL" => {
                self.skip_word("PRECISION");
                ColumnType::DOUBLE
            }
            "FLOAT" => self.real(false)?,
            "DATE" => ColumnType::Date,
            "TIME" => ColumnType::Time(self.fsp()?),
            "DATETIME" => ColumnType::DateTime(self.fsp()?),
            "YEAR" => ColumnType::Year,
            "JSON" => ColumnType::Json,
            "BINARY" => match self.optional_length()? {
                Some(length) => ColumnType::Binary(length as u32),
                None => ColumnType::VarBinary(u32::MAX / 8),
            },
            "CHAR" | "CHARACTER" | "NCHAR" => {
                let length = self.optional_length()?;
                let mut spec = CollationSpec::default();
                self.charset_attributes(&mut spec)?;
                let named = spec.charset.as_deref().map(charset_named).transpose()?;
                let collation = named.unwrap_or_default();
                let collation = if spec.binary { collation.binary_of_charset() } else { collation };
                match length {
                    // In the connection's character set: see `own_cast`.
                    _ if named.is_none() && !spec.binary => ColumnType::Char {
                        length: length.map_or(u32::MAX, |length| length as u32),
                        collation,
                    },
                    Some(length) => ColumnType::VarChar { length: length as u32, collation },
                    None => ColumnType::Text { kind: LobKind::Long, collation },
                }
            }
            _ => return Err(syntax_error(self.text, start)),
        })
    }
}
