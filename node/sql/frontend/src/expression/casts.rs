//! CAST, CONVERT … USING, introducers and COLLATE.

use node_sql_types::charset::{Charset, fitted};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::{Collation, charset_named, collation_named};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::hex_text;
use node_sql_types::types::{ColumnType, LobKind, Storage, Value};

use super::super::ast::{Expr, ExprKind};
use super::super::binder::Binder;
use super::super::sql::{Sql, sql};
use super::super::typed::Typed;
use super::super::typing::{Class, class, decimal, fsp, is_numbered, text_length, varchar};

impl Typed {
    /// CAST.
    pub(crate) fn cast(&self, ty: &ColumnType) -> Self {
        if self.is_null_literal() {
            return Self::null(ty.clone()).with_coercibility(Coercibility::Implicit);
        }
        // Dates as their digits, members of an ENUM by their places, hexadecimal literals as what they say.
        let numeric = matches!(ty.storage(), Storage::Integer | Storage::Decimal);
        if let (ColumnType::Bit(_), Storage::Text | Storage::Blob) = (&self.ty, ty.storage())
            && !class(ty).is_temporal()
        {
            return self.bit_as_bytes().cast(ty);
        }
        if numeric && self.ty == ColumnType::Json {
            // Rounded, unlike the digits of a string.
            return Self::new(sql!("json_scalar({})", self.sql()), decimal(65, 30)).cast(ty);
        }
        if *ty == ColumnType::Year && class(&self.ty).is_temporal() {
            return Self::new(sql!("my_year({})", self.moment()), ty.clone());
        }
        // What was chosen is a text that integers are read from.
        let is_text = matches!(class(&self.ty), Class::Text | Class::Blob);
        let read =
            (self.has_own_number() || self.has_moment()) && is_text && ty.storage() == Storage::Integer;
        if numeric && self.has_number() && !read {
            return self.number().cast(ty);
        }
        // A cast string has the collation of the connection.
        let mut result = Self::new(self.cast_sql(ty), ty.clone()).with_coercibility(Coercibility::Implicit);
        result.nullable = self.nullable;
        result
    }

    fn cast_sql(&self, ty: &ColumnType) -> Sql {
        let from = class(&self.ty);
        let known = !self.is_parameter();
        let sql = match ty.storage() {
            _ if (from == Class::Time || self.has_moment())
                && class(ty) != Class::Time
                && class(ty).is_temporal() =>
            {
                self.moment()
            }
            Storage::Blob => self.bytes(),
            Storage::Text => self.text(),
            _ => self.exact().sql(),
        };
        match ty {
            ColumnType::Year => sql!("to_year({})", sql),
            ColumnType::Int { unsigned: false, .. } => match from {
                Class::Int if known && !self.ty.is_unsigned() => sql,
                Class::Decimal => sql!("cast_int({})", sql),
                _ => sql!("to_bits({})", self.in_bigint(sql)),
            },
            ColumnType::Int { .. } if from == Class::Decimal => sql!("cast_unsigned({})", sql),
            ColumnType::Int { .. } => sql!("of_bits(to_bits({}))", self.in_bigint(sql)),
            ColumnType::Decimal { precision, scale, .. } => {
                sql!("dec_cast({},{},{})", sql, *precision, *scale)
            }
            ColumnType::Float { .. } => sql!("to_float({})", self.real()),
            ColumnType::Double { .. } => self.real(),
            // All its digits are one of a date.
            ColumnType::Date | ColumnType::DateTime(_) if matches!(from, Class::Decimal | Class::Double) => {
                let ours = if *ty == ColumnType::Date { "my_date" } else { "to_datetime" };
                sql!("{}(date_number({}),{})", ours, sql, fsp(ty))
            }
            ColumnType::Date => match from {
                Class::Date if known => sql,
                _ => sql!("my_date({})", sql),
            },
            ColumnType::DateTime(digits) => sql!("to_datetime({},{})", sql, *digits),
            ColumnType::Time(digits) => sql!("to_time({},{})", self.time(), *digits),
            ColumnType::VarChar { length, .. } => sql!("cast_char({},{})", sql, *length),
            ColumnType::Binary(length) => sql!("cast_binary({},{})", sql, *length),
            ColumnType::VarBinary(_) => match from {
                Class::Blob if known => sql,
                _ => sql!("my_bytes({})", sql),
            },
            ColumnType::Json => sql!("json({})", sql),
            _ => match from {
                Class::Text | Class::Decimal if known => sql,
                // NULL if the bytes are no text.
                Class::Blob => {
                    let charset = ty.collation().unwrap_or_default().info().charset;
                    sql!("text_in('{}',{})", charset, sql)
                }
                _ => sql!("my_text({})", sql),
            },
        }
    }
}

impl Binder<'_> {
    /// CAST(x AS type).
    pub(super) fn cast_to(&mut self, inner: &Expr, ty: &ColumnType) -> SqlResult<Typed> {
        let value = self.expr(inner)?;
        let text = matches!(class(&value.ty), Class::Text | Class::Null) && !is_numbered(&value.ty);
        if *ty == ColumnType::Json && !text {
            let document = self.json_list(std::slice::from_ref(&value), std::slice::from_ref(inner));
            return Ok(Typed::new(sql!("json_made_of({})", document), ColumnType::Json));
        }
        let ty = &self.own_cast(ty);
        let cast = value.cast(ty);
        // As long as what it is made of can be.
        let ty = match ty {
            _ if value.ty.is_large() || value.is_parameter() => return Ok(cast),
            ColumnType::Text { collation, .. } => varchar(text_length(&value.ty), *collation),
            ColumnType::VarBinary(_) => ColumnType::VarBinary(value.ty.protocol_length()),
            _ => return Ok(cast),
        };
        Ok(Typed { ty, nullable: true, ..cast })
    }

    /// The type of a CAST: without a character set a text is one of the connection.
    fn own_cast(&self, ty: &ColumnType) -> ColumnType {
        let own = Some(self.collation).filter(|own| *own != Collation::binary()).unwrap_or_default();
        match *ty {
            ColumnType::Char { length: u32::MAX, .. } => {
                ColumnType::Text { kind: LobKind::Long, collation: own }
            }
            ColumnType::Char { length, .. } => ColumnType::VarChar { length, collation: own },
            _ => ty.clone(),
        }
    }

    /// CONVERT(x USING charset): what that does not have becomes a question mark.
    pub(super) fn using(&mut self, inner: &Expr, charset: &str) -> SqlResult<Typed> {
        let collation = charset_named(charset)?;
        let charset = collation.info().charset;
        let value = self.expr(inner)?;
        if collation == Collation::binary() {
            return Ok(value.cast(&ColumnType::VarBinary(value.ty.protocol_length())));
        }
        let ty = varchar(text_length(&value.ty), collation);
        if let Some(text) = value.letters() {
            let text = Value::Text(fitted(charset, text).into_owned());
            return Ok(Typed::literal(text, ty).with_coercibility(Coercibility::Implicit));
        }
        if class(&value.ty) == Class::Blob {
            // NULL if the bytes are none of its texts.
            let text = sql!("text_in('{}',{})", charset, value.sql());
            return Ok(Typed::new(text, ty).with_coercibility(Coercibility::Implicit));
        }
        let text = value.cast(&varchar(text_length(&value.ty).max(16_384), collation));
        let own = value.collation().map(|own| own.info().charset);
        let text = match own.is_none_or(|own| own == charset) || charset == "utf8mb4" {
            true => text,
            false => {
                let fitted = sql!("fitted('{}',{})", charset, text.sql());
                text.written_as(fitted)
            }
        };
        Ok(Typed { ty, ..text })
    }

    /// `_charset'…'`: the bytes of a literal are a text in the character set.
    pub(super) fn introduced(&mut self, inner: &Expr, charset: &str) -> SqlResult<Typed> {
        let collation = charset_named(charset)?;
        let bytes = match &inner.kind {
            ExprKind::Str(text) => self.as_sent(text),
            ExprKind::Bytes(bytes) => bytes.clone(),
            _ => return Err(SqlError::syntax(&self.written(inner), 1)),
        };
        if collation == Collation::binary() {
            // No longer a literal that is a number as well.
            let ty = ColumnType::VarBinary(bytes.len() as u32);
            return Ok(Typed::new(Typed::literal(Value::Bytes(bytes), ty.clone()).sql(), ty).not_null());
        }
        let text = match Charset::by_name(collation.info().charset) {
            Some(charset) => charset.decode(&bytes).into_owned(),
            None => String::from_utf8(bytes).map_err(|error| {
                let wrong = error.utf8_error().valid_up_to();
                let shown = hex_text(&error.as_bytes()[wrong..]);
                SqlError::no_text(charset, &shown)
            })?,
        };
        let ty = varchar(u32::try_from(text.chars().count()).unwrap_or(u32::MAX), collation);
        Ok(Typed::literal(Value::Text(text), ty))
    }

    pub(super) fn collate(&mut self, inner: &Expr, name: &str) -> SqlResult<Typed> {
        let collation = collation_named(name)?;
        let mut value = self.expr(inner)?;
        let own = match class(&value.ty) {
            // What the session says has another character set in MySQL.
            Class::Text if value.coercibility == Coercibility::Sysconst || value.is_parameter() => None,
            Class::Text => value.collation(),
            Class::Blob | Class::Null => Some(Collation::binary()),
            _ => Some(self.collation),
        };
        if let Some(own) = own.map(|own| own.info().charset).filter(|own| *own != collation.info().charset) {
            return Err(SqlError::wrong_collation(collation.name(), own));
        }
        let length = text_length(&value.ty);
        if class(&value.ty) != Class::Text && !value.is_parameter() {
            value = value.cast(&varchar(16_384, collation));
        }
        // The collation given need not be the column's: SQLite must be told.
        Ok(Typed { ty: varchar(length, collation), coercibility: Coercibility::Explicit, ..value.computed() })
    }
}
