//! Parsing of column types and CAST target types.

use node_error_codes::ER_TOO_BIG_PRECISION;
use node_sql_types::collation::{Collation, charset_default_collation};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{ColumnType, GeometryKind, IntKind, LobKind};

use super::Parser;
use crate::ast::CollationSpec;
use crate::lexer::{TokenKind, syntax_error};

/// The largest length that a column type may declare.
const MAX_COLUMN_LENGTH: u64 = 4_294_967_295;

impl Parser<'_> {
    /// Parses an optional `(length)`.
    pub(crate) fn parse_optional_length(&mut self) -> SqlResult<Option<u64>> {
        if self.is_op("(") { self.parse_length().map(Some) } else { Ok(None) }
    }

    /// Parses `(length)`.
    fn parse_length(&mut self) -> SqlResult<u64> {
        self.in_parens(|p| {
            let TokenKind::Int(digits) = p.peek() else { return Err(p.unexpected()) };
            let length = digits.parse().ok().filter(|length| *length <= MAX_COLUMN_LENGTH);
            p.advance();
            length.ok_or_else(|| p.display_width_error(MAX_COLUMN_LENGTH))
        })
    }

    fn display_width_error(&self, limit: u64) -> SqlError {
        SqlError::too_big_displaywidth(&self.current_column, limit)
    }

    fn precision_error(&self, digits: u64, limit: u64) -> SqlError {
        let text = format!(
            "Too-big precision {digits} specified for '{}'. Maximum is {limit}.",
            self.current_column
        );
        SqlError::new(ER_TOO_BIG_PRECISION, text)
    }

    /// Validates the `(M,D)` of a numeric type.
    fn check_precision_and_scale(&self, precision: u64, scale: u64) -> SqlResult<()> {
        let name = &self.current_column;
        if scale > 30 {
            return Err(SqlError::too_big_scale(scale, name));
        }
        if scale > precision {
            return Err(SqlError::m_bigger_than_d(name));
        }
        Ok(())
    }

    /// Parses an optional `(M)` or `(M,D)`.
    fn parse_precision_and_scale(&mut self) -> SqlResult<(Option<u64>, Option<u64>)> {
        if !self.is_op("(") {
            return Ok((None, None));
        }
        self.in_parens(|p| {
            Ok((Some(p.parse_unsigned()?), if p.skip_op(",") { Some(p.parse_unsigned()?) } else { None }))
        })
    }

    fn parse_fractional_seconds_precision(&mut self) -> SqlResult<u8> {
        let digits = self.parse_optional_length()?.unwrap_or(0);
        if digits > 6 {
            return Err(self.precision_error(digits, 6));
        }
        Ok(digits as u8)
    }

    /// Parses numeric attributes and returns `(unsigned, zerofill)`. ZEROFILL implies UNSIGNED.
    fn parse_unsigned_zerofill(&mut self) -> (bool, bool) {
        let (mut unsigned, mut zeros) = (false, false);
        while let Some(word) = self.skip_any_keyword(&["UNSIGNED", "SIGNED", "ZEROFILL"]) {
            unsigned |= word != "SIGNED";
            zeros |= word == "ZEROFILL";
        }
        (unsigned, zeros)
    }

    pub(crate) fn parse_column_type(&mut self) -> SqlResult<(ColumnType, CollationSpec)> {
        let start = self.start();
        let TokenKind::Word(word) = self.advance() else { return Err(syntax_error(self.text, start)) };
        let ty = match word.to_ascii_uppercase().as_str() {
            "TINYINT" | "INT1" => self.parse_integer_type(IntKind::Tiny)?,
            "SMALLINT" | "INT2" => self.parse_integer_type(IntKind::Small)?,
            "MEDIUMINT" | "MIDDLEINT" | "INT3" => self.parse_integer_type(IntKind::Medium)?,
            "INT" | "INTEGER" | "INT4" => self.parse_integer_type(IntKind::Int)?,
            "BIGINT" | "INT8" => self.parse_integer_type(IntKind::Big)?,
            "BOOL" | "BOOLEAN" => ColumnType::BOOL,
            "SERIAL" => ColumnType::BIGINT_UNSIGNED,
            "BIT" => match self.parse_optional_length()?.unwrap_or(1) {
                0 => return Err(SqlError::invalid_field_size(&self.current_column)),
                bits @ 1..=64 => ColumnType::Bit(bits as u8),
                _ => return Err(self.display_width_error(64)),
            },
            "DECIMAL" | "DEC" | "NUMERIC" | "FIXED" => self.parse_decimal_type()?,
            "FLOAT" | "FLOAT4" => self.parse_float_type(false)?,
            "REAL" if self.mode.contains(SqlMode::REAL_AS_FLOAT) => self.parse_float_type(false)?,
            "DOUBLE" | "REAL" | "FLOAT8" => {
                self.skip_word("PRECISION");
                self.parse_float_type(true)?
            }
            "DATE" => ColumnType::Date,
            "TIME" => ColumnType::Time(self.parse_fractional_seconds_precision()?),
            "DATETIME" => ColumnType::DateTime(self.parse_fractional_seconds_precision()?),
            "TIMESTAMP" => ColumnType::Timestamp(self.parse_fractional_seconds_precision()?),
            "YEAR" => {
                if self.parse_optional_length()?.is_some_and(|digits| digits != 4) {
                    return Err(SqlError::invalid_year_column_length());
                }
                ColumnType::Year
            }
            "JSON" => ColumnType::Json,
            word => match GeometryKind::from_name(word) {
                Some(kind) => ColumnType::Geometry { kind, srid: None },
                None => return self.parse_string_type(word, start),
            },
        };
        Ok((ty, CollationSpec::default()))
    }

    fn parse_integer_type(&mut self, kind: IntKind) -> SqlResult<ColumnType> {
        let width = self.parse_optional_length()?;
        if width > Some(255) {
            return Err(self.display_width_error(255));
        }
        let (unsigned, zeros) = self.parse_unsigned_zerofill();
        let width = match width {
            Some(1) if kind == IntKind::Tiny && !unsigned => Some(1),
            Some(width) if zeros => Some(width as u16),
            None if zeros => Some(kind.unsigned_width()),
            _ => None,
        };
        Ok(ColumnType::Int { kind, unsigned, width })
    }

    fn parse_decimal_type(&mut self) -> SqlResult<ColumnType> {
        let (precision, scale) = self.parse_precision_and_scale()?;
        let (precision, scale) = (precision.unwrap_or(10), scale.unwrap_or(0));
        self.check_precision_and_scale(precision, scale)?;
        if precision > 65 {
            return Err(self.precision_error(precision, 65));
        }
        let precision = if precision == 0 { 10 } else { precision };
        let (unsigned, zerofill) = self.parse_unsigned_zerofill();
        Ok(ColumnType::Decimal { precision: precision as u8, scale: scale as u8, unsigned, zerofill })
    }

    /// Parses the `(p)` or `(M,D)` of FLOAT or DOUBLE. A precision above 24 bits makes the type a DOUBLE.
    fn parse_float_type(&mut self, double: bool) -> SqlResult<ColumnType> {
        let (double, digits) = match self.parse_precision_and_scale()? {
            (Some(precision), Some(scale)) => {
                self.check_precision_and_scale(precision, scale)?;
                (
                    double,
                    Some((u8::try_from(precision).map_err(|_| self.display_width_error(255))?, scale as u8)),
                )
            }
            (Some(54..), _) => return Err(SqlError::wrong_field_spec(&self.current_column)),
            (bits, _) => (double || bits > Some(24), None),
        };
        let (unsigned, zerofill) = self.parse_unsigned_zerofill();
        Ok(match double {
            true => ColumnType::Double { unsigned, digits, zerofill },
            false => ColumnType::Float { unsigned, digits, zerofill },
        })
    }

    fn parse_string_type(&mut self, word: &str, start: usize) -> SqlResult<(ColumnType, CollationSpec)> {
        let collation = Collation::default();
        let ty = match word {
            "CHAR" | "CHARACTER" if self.skip_word("BYTE") => ColumnType::Binary(1),
            "CHAR" | "CHARACTER" | "NCHAR" | "NATIONAL" => {
                let is_national = word == "NATIONAL" || word == "NCHAR";
                if is_national && self.skip_any_keyword(&["CHAR", "CHARACTER", "VARCHAR"]) == Some("VARCHAR")
                    || self.skip_word("VARYING")
                {
                    self.parse_varchar()?
                } else {
                    ColumnType::Char { length: self.parse_optional_length()?.unwrap_or(1) as u32, collation }
                }
            }
            "VARCHAR" | "VARCHARACTER" | "NVARCHAR" => self.parse_varchar()?,
            "BINARY" => ColumnType::Binary(self.parse_optional_length()?.unwrap_or(1) as u32),
            "VARBINARY" => ColumnType::VarBinary(self.parse_length()? as u32),
            "TINYTEXT" => ColumnType::Text { kind: LobKind::Tiny, collation },
            "TEXT" => {
                let bytes = self.parse_optional_length()?.map(|characters| characters.saturating_mul(4));
                ColumnType::Text { kind: bytes.map_or(LobKind::Normal, LobKind::for_length), collation }
            }
            "LONG" if self.skip_word("VARBINARY") => ColumnType::Blob(LobKind::Medium),
            "LONG" => {
                self.skip_word("VARCHAR");
                ColumnType::Text { kind: LobKind::Medium, collation }
            }
            "MEDIUMTEXT" => ColumnType::Text { kind: LobKind::Medium, collation },
            "LONGTEXT" => ColumnType::Text { kind: LobKind::Long, collation },
            "TINYBLOB" => ColumnType::Blob(LobKind::Tiny),
            "BLOB" => {
                ColumnType::Blob(self.parse_optional_length()?.map_or(LobKind::Normal, LobKind::for_length))
            }
            "MEDIUMBLOB" => ColumnType::Blob(LobKind::Medium),
            "LONGBLOB" => ColumnType::Blob(LobKind::Long),
            "ENUM" => ColumnType::Enum { labels: self.parse_paren_list(Self::parse_enum_member)?, collation },
            "SET" => ColumnType::Set { labels: self.parse_paren_list(Self::parse_enum_member)?, collation },
            _ => return Err(syntax_error(self.text, start)),
        };
        let charset = matches!(word, "NCHAR" | "NATIONAL" | "NVARCHAR").then(|| "utf8mb3".to_owned());
        let mut spec = CollationSpec { charset, ..CollationSpec::default() };
        self.parse_charset_attributes(&mut spec)?;
        Ok((ty, spec))
    }

    /// Parses an ENUM or SET member: a string or hexadecimal literal.
    fn parse_enum_member(&mut self) -> SqlResult<String> {
        let TokenKind::Bytes(bytes) = self.peek() else { return self.parse_string() };
        let member = String::from_utf8(bytes.clone()).map_err(|_| self.unexpected())?;
        self.advance();
        Ok(member)
    }

    fn parse_varchar(&mut self) -> SqlResult<ColumnType> {
        Ok(ColumnType::VarChar { length: self.parse_length()? as u32, collation: Collation::default() })
    }

    pub(super) fn parse_charset_name(&mut self) -> SqlResult<String> {
        let name = self.parse_identifier_or_string()?;
        let has_collation = self.is_word_at(usize::from(self.is_word("DEFAULT")), "COLLATE");
        self.facts.uses_default_utf8mb4_collation |= name.eq_ignore_ascii_case("utf8mb4") && !has_collation;
        Ok(name)
    }

    /// Parses `CHARACTER SET x` or `COLLATE x`. Returns false if neither is next.
    pub(crate) fn parse_charset_or_collate(&mut self, spec: &mut CollationSpec) -> SqlResult<bool> {
        if self.skip_word("CHARSET") || self.skip_word("CHARACTER SET") || self.skip_word("CHAR SET") {
            spec.charset = Some(self.parse_charset_name()?);
        } else if self.skip_word("COLLATE") {
            spec.collation = Some(self.parse_identifier_or_string()?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn parse_charset_attributes(&mut self, spec: &mut CollationSpec) -> SqlResult<()> {
        loop {
            while self.parse_charset_or_collate(spec)? {}
            match self.skip_any_keyword(&["ASCII", "UNICODE", "BINARY", "BYTE"]) {
                Some("BYTE") => spec.charset = Some("binary".to_owned()),
                Some("ASCII") => spec.charset = Some("latin1".to_owned()),
                Some("UNICODE") => spec.charset = Some("utf8mb4".to_owned()),
                Some(_) => spec.binary = true,
                None => return Ok(()),
            }
        }
    }

    /// Parses the target type of CAST or CONVERT.
    pub(crate) fn parse_cast_type(&mut self) -> SqlResult<ColumnType> {
        let start = self.start();
        let TokenKind::Word(word) = self.advance() else { return Err(syntax_error(self.text, start)) };
        Ok(match word.to_ascii_uppercase().as_str() {
            sign @ ("SIGNED" | "UNSIGNED") => {
                self.skip_any_keyword(&["INTEGER", "INT"]);
                if sign == "SIGNED" { ColumnType::BIGINT } else { ColumnType::BIGINT_UNSIGNED }
            }
            "DECIMAL" | "DEC" => self.parse_decimal_type()?,
            "REAL" if self.mode.contains(SqlMode::REAL_AS_FLOAT) => self.parse_float_type(false)?,
            "DOUBLE" | "REAL" => {
                self.skip_word("PRECISION");
                ColumnType::DOUBLE
            }
            "FLOAT" => self.parse_float_type(false)?,
            "DATE" => ColumnType::Date,
            "TIME" => ColumnType::Time(self.parse_fractional_seconds_precision()?),
            "DATETIME" => ColumnType::DateTime(self.parse_fractional_seconds_precision()?),
            "YEAR" => ColumnType::Year,
            "JSON" => ColumnType::Json,
            "BINARY" => match self.parse_optional_length()? {
                Some(length) => ColumnType::Binary(length as u32),
                None => ColumnType::VarBinary(u32::MAX / 8),
            },
            "CHAR" | "CHARACTER" | "NCHAR" => {
                let length = self.parse_optional_length()?;
                let mut spec = CollationSpec::default();
                self.parse_charset_attributes(&mut spec)?;
                let named = spec.charset.as_deref().map(charset_default_collation).transpose()?;
                let collation = named.unwrap_or_default();
                let collation = if spec.binary { collation.binary_variant() } else { collation };
                match length {
                    // A cast without a character set uses the connection's. Return CHAR, which tells
                    // `resolve_cast_type` to fill it in.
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
