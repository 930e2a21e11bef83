//! Binding of CAST, CONVERT … USING, character set introducers and COLLATE.

use node_sql_parser::ast::{Expr, ExprKind};
use node_sql_types::charset::{Charset, replace_unrepresentable};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::{Collation, charset_default_collation, collation_by_name};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::upper_hex;
use node_sql_types::types::{ColumnType, LobKind, StorageClass, Value};

use super::super::binder::Binder;
use super::super::sql::{Sql, sql};
use super::type_rules::{TypeClass, decimal, fsp, is_enum_or_set, max_char_length, type_class, varchar};
use super::typed_expr::TypedExpr;

impl TypedExpr {
    /// Converts the value to `ty` with the semantics of MySQL's CAST.
    pub(crate) fn cast(&self, ty: &ColumnType) -> Self {
        if self.is_null_literal() {
            return Self::null(ty.clone()).with_coercibility(Coercibility::Implicit);
        }
        // In a numeric cast, dates become their digits, ENUM members their index, and hexadecimal literals
        // their value.
        let numeric = matches!(ty.storage_class(), StorageClass::Integer | StorageClass::Decimal);
        if let (ColumnType::Bit(_), StorageClass::Text | StorageClass::Blob) = (&self.ty, ty.storage_class())
            && !type_class(ty).is_temporal()
        {
            return self.bit_as_bytes().cast(ty);
        }
        let is_integer = matches!(ty, ColumnType::Int { .. });
        if is_integer && let Some(rounded) = self.rounded_to_seconds() {
            return Self { nullable: self.nullable, ..rounded.cast(ty) };
        }
        if is_integer && self.ty == ColumnType::Json && self.as_conditional().is_some() {
            return self.json_as_text().cast(ty);
        }
        if numeric && !is_integer && self.converts_as_json() {
            return Self::new(sql!("json_scalar({})", self.sql()), decimal(65, 30)).cast(ty);
        }
        if *ty == ColumnType::Year && type_class(&self.ty).is_temporal() {
            return Self::new(sql!("my_year({})", self.as_datetime()), ty.clone());
        }
        // When a conditional expression with a string result is cast to an integer, MySQL parses the string instead of
        // using the selected branch's numeric value. For a DATE, `CAST(IF(1, d, 'x') AS SIGNED)` is 2024, not 20240131.
        let is_text = matches!(type_class(&self.ty), TypeClass::Text | TypeClass::Blob);
        let read = (self.has_own_numeric_value() || self.has_own_temporal_value())
            && is_text
            && ty.storage_class() == StorageClass::Integer;
        if numeric && self.numeric_value_differs_from_text() && !read {
            return self.as_number().cast(ty);
        }
        // The string that CAST returns has implicit collation coercibility, like a column.
        let mut result = Self::new(self.cast_sql(ty), ty.clone()).with_coercibility(Coercibility::Implicit);
        result.nullable = self.nullable;
        result
    }

    /// In the result of converting `source`, replaces the characters that the new character set lacks with `?`.
    fn restricted_to_charset(self, source: &Self) -> Self {
        match [&source.ty, &self.ty].map(|ty| Some(ty.text_collation()?.info().charset)) {
            [Some(from), Some(to)] if from != to && to != "utf8mb4" => {
                let fitted = sql!("fitted('{}',{})", to, self.sql());
                self.with_sql(fitted)
            }
            _ => self,
        }
    }

    fn cast_sql(&self, ty: &ColumnType) -> Sql {
        let from = type_class(&self.ty);

        let sql = match ty.storage_class() {
            _ if (from == TypeClass::Time || self.has_own_temporal_value())
                && type_class(ty) != TypeClass::Time
                && type_class(ty).is_temporal() =>
            {
                self.as_datetime()
            }
            StorageClass::Blob => self.as_bytes(),
            StorageClass::Text => self.as_string(),
            _ => self.unrounded().sql(),
        };
        match ty {
            ColumnType::Year if matches!(from, TypeClass::Text | TypeClass::Blob) => {
                sql!("to_year(year_digits({}))", sql)
            }
            ColumnType::Year => sql!("to_year({})", sql),
            ColumnType::Int { unsigned: false, .. } => match from {
                TypeClass::Int if !self.ty.is_unsigned() => sql,
                _ if self.has_own_integer() => self.as_bitwise_operand(),
                // With the largest BIGINT UNSIGNED in `u`, `CAST(IF(1, u, -1) AS SIGNED)` wraps around to -1. A plain
                // decimal of that size is clamped.
                TypeClass::Decimal if self.as_conditional().is_some() => self.as_bitwise_operand(),
                TypeClass::Decimal => sql!("cast_int({})", sql),
                _ => sql!("to_bits({})", self.check_bigint_range(sql)),
            },
            ColumnType::Int { .. } if from == TypeClass::Decimal => sql!("cast_unsigned({})", sql),
            ColumnType::Int { .. } if self.has_own_integer() => {
                sql!("of_bits({})", self.as_bitwise_operand())
            }
            ColumnType::Int { .. } => sql!("of_bits(to_bits({}))", self.check_bigint_range(sql)),
            ColumnType::Decimal { precision, scale, .. } => {
                sql!("dec_cast({},{},{})", sql, *precision, *scale)
            }
            ColumnType::Float { .. } => sql!("to_float({})", self.as_real()),
            ColumnType::Double { .. } => self.as_real(),
            // When a number is cast to a date, all digits of its integer part are parsed as the date.
            ColumnType::Date | ColumnType::DateTime(_)
                if matches!(from, TypeClass::Decimal | TypeClass::Double) =>
            {
                let sql_function = if *ty == ColumnType::Date { "my_date" } else { "to_datetime" };
                sql!("{}(date_number({}),{})", sql_function, sql, fsp(ty))
            }
            ColumnType::Date => match from {
                TypeClass::Date => sql,
                _ => sql!("my_date({})", self.mark_date_source(sql)),
            },
            ColumnType::DateTime(digits) => sql!("to_datetime({},{})", self.mark_date_source(sql), *digits),
            ColumnType::Time(digits) => sql!("to_time({},{})", self.as_time(), *digits),
            ColumnType::VarChar { length, collation } if from == TypeClass::Blob => {
                sql!("cast_char(text_in('{}',{}),{})", collation.info().charset, sql, *length)
            }
            ColumnType::VarChar { length, .. } => sql!("cast_char({},{})", sql, *length),
            ColumnType::Binary(length) => sql!("cast_binary({},{})", sql, *length),
            ColumnType::VarBinary(_) => match from {
                TypeClass::Blob => sql,
                _ => sql!("my_bytes({})", sql),
            },
            ColumnType::Json => sql!("json({})", sql),
            _ => match from {
                TypeClass::Text | TypeClass::Decimal => sql,
                // The result is NULL if the bytes are invalid in the character set.
                TypeClass::Blob => {
                    let charset = ty.collation().unwrap_or_default().info().charset;
                    sql!("text_in('{}',{})", charset, sql)
                }
                _ => sql!("my_text({})", sql),
            },
        }
    }
}

impl Binder<'_> {
    /// Binds `CAST(x AS type)`.
    pub(super) fn bind_cast(&mut self, inner: &Expr, ty: &ColumnType) -> SqlResult<TypedExpr> {
        let value = self.bind_expr(inner)?;
        let text =
            matches!(type_class(&value.ty), TypeClass::Text | TypeClass::Null) && !is_enum_or_set(&value.ty);
        if *ty == ColumnType::Json && !text {
            let document = self.json_argument_list(std::slice::from_ref(&value), std::slice::from_ref(inner));
            return Ok(TypedExpr::new(sql!("json_made_of({})", document), ColumnType::Json));
        }
        let ty = &self.resolve_cast_type(ty);
        if value.is_parameter() && type_class(&value.ty).is_temporal() && type_class(ty) == TypeClass::Text {
            // Unlike a string function, CAST shows a bound time's fraction only if it has one.
            let text = sql!(
                "iif(substr({},-7)='.000000',substr({},-7,-19),{})",
                value.sql(),
                value.sql(),
                value.sql()
            );
            return Ok(TypedExpr::new(text, varchar(26, self.input.collation)).cast(ty));
        }
        let cast = value.cast(ty).restricted_to_charset(&value);
        if type_class(ty) == TypeClass::Double {
            self.keep_sent_dates(inner);
            // Unlike other floating-point numbers, the result is truncated where an integer is needed.
            // `CAST(1.7 AS DOUBLE) | 0` is 1, but `1.7e0 | 0` is 2.
            return Ok(
                cast.with_integer(|cast| sql!("CAST({} AS INTEGER)", cast.check_bigint_range(cast.sql())))
            );
        }
        // Without an explicit length, the result has the maximum length of the operand.
        let ty = match ty {
            _ if value.ty.is_lob() || value.is_parameter() => return Ok(cast),
            ColumnType::Text { collation, .. } => varchar(max_char_length(&value.ty), *collation),
            ColumnType::VarBinary(_) => ColumnType::VarBinary(value.ty.protocol_length()),
            _ => return Ok(cast),
        };
        Ok(TypedExpr { ty, nullable: true, ..cast })
    }

    /// Resolves the target type of a CAST. CHAR without a character set uses the connection's.
    fn resolve_cast_type(&self, ty: &ColumnType) -> ColumnType {
        let own = Some(self.input.collation).filter(|own| *own != Collation::binary()).unwrap_or_default();
        match *ty {
            ColumnType::Char { length: u32::MAX, .. } => {
                ColumnType::Text { kind: LobKind::Long, collation: own }
            }
            ColumnType::Char { length, .. } => ColumnType::VarChar { length, collation: own },
            _ => ty.clone(),
        }
    }

    /// Binds `CONVERT(x USING charset)`. Characters that the character set lacks become `?`.
    pub(super) fn bind_convert_using(&mut self, inner: &Expr, charset: &str) -> SqlResult<TypedExpr> {
        let collation = charset_default_collation(charset)?;
        let charset = collation.info().charset;
        let value = self.bind_expr(inner)?;
        if collation == Collation::binary() {
            return Ok(value.cast(&ColumnType::VarBinary(value.ty.protocol_length())));
        }
        let ty = varchar(max_char_length(&value.ty), collation);
        if let Some(text) = value.string_literal() {
            let text = Value::Text(replace_unrepresentable(charset, text).into_owned());
            return Ok(TypedExpr::literal(text, ty).with_coercibility(Coercibility::Implicit));
        }
        if type_class(&value.ty) == TypeClass::Blob {
            // The result is NULL if the bytes are invalid in the character set.
            let text = sql!("text_in('{}',{})", charset, value.sql());
            return Ok(TypedExpr::new(text, ty).with_coercibility(Coercibility::Implicit));
        }
        let text = value.cast(&varchar(max_char_length(&value.ty).max(16_384), collation));
        Ok(TypedExpr { ty, ..text.restricted_to_charset(&value) })
    }

    /// Binds `_charset'…'`, which interprets the literal's bytes in that character set.
    pub(super) fn bind_introducer(&mut self, inner: &Expr, charset: &str) -> SqlResult<TypedExpr> {
        let collation = charset_default_collation(charset)?;
        let bytes = match &inner.kind {
            ExprKind::Str(text) => self.encode_in_client_charset(text),
            ExprKind::Bytes(bytes) => bytes.clone(),
            _ => return Err(SqlError::syntax(&self.source_text(inner), 1)),
        };
        if collation == Collation::binary() {
            // Unlike a hexadecimal literal, the result is parsed as a string: `x'41' + 0` is 65, but
            // `_binary x'41' + 0` is 0.
            let ty = ColumnType::VarBinary(bytes.len() as u32);
            let value = TypedExpr::new(TypedExpr::literal(Value::Bytes(bytes), ty.clone()).sql(), ty);
            return Ok(value.not_null().with_coercibility(Coercibility::Coercible));
        }
        let text = match Charset::by_name(collation.info().charset) {
            Some(charset) => charset.decode(&bytes).into_owned(),
            None => String::from_utf8(bytes).map_err(|error| {
                let valid_len = error.utf8_error().valid_up_to();
                let invalid_hex = upper_hex(&error.as_bytes()[valid_len..]);
                SqlError::invalid_character_string(charset, &invalid_hex)
            })?,
        };
        let ty = varchar(u32::try_from(text.chars().count()).unwrap_or(u32::MAX), collation);
        Ok(TypedExpr::literal(Value::Text(text), ty))
    }

    pub(super) fn bind_collate(&mut self, inner: &Expr, name: &str) -> SqlResult<TypedExpr> {
        let collation = collation_by_name(name)?;
        let mut value = self.bind_expr(inner)?;
        let own = match type_class(&value.ty) {
            // System constants such as USER() have a different character set in MySQL, so do not check that
            // the collation matches their character set.
            TypeClass::Text if value.coercibility == Coercibility::Sysconst || value.is_parameter() => None,
            TypeClass::Text => value.collation(),
            TypeClass::Blob | TypeClass::Null => Some(Collation::binary()),
            _ => Some(self.input.collation),
        };
        if let Some(own) = own.map(|own| own.info().charset).filter(|own| *own != collation.info().charset) {
            return Err(SqlError::wrong_collation(collation.name(), own));
        }
        let length = max_char_length(&value.ty);
        if type_class(&value.ty) != TypeClass::Text {
            value = value.cast(&varchar(16_384, collation));
        }
        // The collation may differ from the column's, so it must be emitted explicitly for SQLite.
        Ok(TypedExpr {
            ty: varchar(length, collation),
            coercibility: Coercibility::Explicit,
            ..value.without_source_column()
        })
    }
}
