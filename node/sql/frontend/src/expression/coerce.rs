//! Implicit conversions of typed expressions.
//!
//! A value can be rendered in SQLite SQL in several forms: as displayed, unrounded, as a string, bytes,
//! number, date or time, or as a given column type. Each consumer requests the form that MySQL would read.

use node_sql_catalog::plan::BindParameterSource;
use node_sql_types::charset::Charset;
use node_sql_types::literals::u64_from_be_bytes;
use node_sql_types::numeric_order::parse_leading_double;
use node_sql_types::types::{ColumnType, INVALID_ENUM_MARKER, Value};

use super::conditional::ConditionalExpr;
use super::type_rules::{TypeClass, decimal, fsp, is_enum_or_set, precision_and_scale, type_class};
use super::typed_expr::{DecimalScale, TypedExpr, TypedExprKind};
use crate::sql::{Sql, quote_text, sql};

impl TypedExpr {
    /// Returns the SQL of the value as displayed: a decimal is rounded to the scale of its type.
    pub(crate) fn sql(&self) -> Sql {
        let sql = match &self.node {
            TypedExprKind::Literal(_) if self.is_null_literal() => Sql::null(),
            TypedExprKind::Literal(bind) => Sql::from_shared_bind(bind.clone()),
            TypedExprKind::Parameter(number) => Sql::from_bind(BindParameterSource::Parameter(*number)),
            TypedExprKind::Conditional(choice) => choice.sql().clone(),
            TypedExprKind::RowTimestamp(sql) => sql!("timestamp_to_local({})", sql),
            TypedExprKind::TableColumn(sql, _)
            | TypedExprKind::DerivedColumn(sql)
            | TypedExprKind::CastParameter { cast: sql, .. }
            | TypedExprKind::Subquery { sql, .. }
            | TypedExprKind::SelectedOperand(sql)
            | TypedExprKind::SelectedJson { text: sql, .. }
            | TypedExprKind::StringWithNumber(sql, _)
            | TypedExprKind::TimeWithString { time: sql, .. }
            | TypedExprKind::TimeWithoutDate { datetime: sql, .. }
            | TypedExprKind::WidenedDate { value: sql, .. }
            | TypedExprKind::NumberWithInteger { number: sql, .. }
            | TypedExprKind::TemporalString { text: sql, .. }
            | TypedExprKind::Computed(sql) => sql.clone(),
        };
        match (self.digits, &self.ty) {
            (DecimalScale::Extended, ColumnType::Decimal { scale, .. }) => {
                sql!("dec_shown({},{})", sql, *scale)
            }
            _ => sql,
        }
    }

    /// Returns the value at its full internal scale, without rounding for display.
    pub(crate) fn unrounded(&self) -> Self {
        Self { digits: DecimalScale::Declared, ..self.clone() }
    }

    pub(super) fn as_conditional(&self) -> Option<&ConditionalExpr> {
        match &self.node {
            TypedExprKind::Conditional(choice) => Some(choice),
            _ => None,
        }
    }

    /// Returns the SQL of the value as displayed, except that a decimal IF or CASE keeps the scale of the
    /// selected branch.
    pub(crate) fn sql_with_branch_scale(&self) -> Sql {
        self.branch_scale_sql().unwrap_or_else(|| self.sql())
    }

    pub(crate) fn branch_scale_sql(&self) -> Option<Sql> {
        let typed = type_class(&self.ty) == TypeClass::Decimal;
        self.as_conditional().filter(|_| typed)?.sql_keeping_branch_scale()
    }

    /// If the value may be a parameter that is cast, returns its SQL as a string, for which there is no cast.
    pub(super) fn uncast_string(&self) -> Option<Sql> {
        match &self.node {
            TypedExprKind::CastParameter { bound, .. } => Some(bound.clone()),
            TypedExprKind::TimeWithString { text, .. } => Some(text.clone()),
            TypedExprKind::Conditional(choice) if type_class(&self.ty).is_number() => choice.uncast_string(),
            _ => None,
        }
    }

    /// Returns the SQL of the value as a string argument. FLOAT needs formatting, because SQLite holds it as
    /// a double with spurious digits.
    pub(crate) fn as_string(&self) -> Sql {
        if let Some(text) = self.uncast_string() {
            return text;
        }
        let is_double = type_class(&self.ty) == TypeClass::Double;
        if let Some(text) =
            self.as_conditional().filter(|_| is_double).and_then(ConditionalExpr::sql_keeping_branch_scale)
        {
            return text;
        }
        let sql = self.sql_with_branch_scale();
        if self.ty.is_zerofill() && !matches!(self.ty, ColumnType::Int { .. }) {
            let plain = match &self.ty {
                ColumnType::Float { digits: None, .. } => sql!("float_text({})", sql),
                _ => sql!("my_text({})", sql),
            };
            return sql!("number_text({},{},0)", plain, self.ty.protocol_length());
        }
        match &self.ty {
            ColumnType::Float { digits: Some((_, scale)), .. }
            | ColumnType::Double { digits: Some((_, scale)), .. } => {
                sql!("number_text({},0,{})", sql, *scale)
            }
            ColumnType::Float { .. } => sql!("float_text({})", sql),
            ColumnType::Year => sql!("number_text({},4,0)", sql),
            ColumnType::Int { width: Some(width), unsigned: true, .. } => {
                sql!("number_text({},{},0)", sql, *width)
            }
            ty => enum_display_sql(ty, sql),
        }
    }

    /// Returns the SQL of the value's bytes, encoded in its character set.
    pub(crate) fn as_bytes(&self) -> Sql {
        match self.collation().map(|collation| collation.info().charset) {
            Some(charset) if Charset::by_name(charset).is_some() => {
                sql!("bytes_in('{}',{})", charset, self.as_string())
            }
            _ => self.as_string(),
        }
    }

    /// Converts a BIT value to a binary string for a string function. Other values are unchanged.
    pub(crate) fn bit_as_bytes(&self) -> Self {
        let ColumnType::Bit(bits) = self.ty else { return self.clone() };
        let sql = sql!("bit_bytes({},{})", self.sql(), bits.div_ceil(8));
        Self { nullable: self.nullable, ..Self::new(sql, ColumnType::VarBinary(bits.into())) }
    }

    /// Returns whether the expression has a numeric value of its own, which numeric contexts use instead of parsing its
    /// string form. For a DATE, `IF(1, d, 'x') + 0` is 20240131, whereas the string `'2024-01-31'` would be 2024.
    pub(crate) fn has_own_numeric_value(&self) -> bool {
        match &self.node {
            TypedExprKind::Conditional(choice) => choice.has_numeric_value(),
            TypedExprKind::StringWithNumber(..)
            | TypedExprKind::TemporalString { .. }
            | TypedExprKind::TimeWithoutDate { .. } => true,
            _ => false,
        }
    }

    /// Returns whether the numeric value differs from the parsed string form, as for dates, ENUM members and
    /// hexadecimal literals.
    pub(crate) fn numeric_value_differs_from_text(&self) -> bool {
        type_class(&self.ty).is_temporal()
            || is_enum_or_set(&self.ty)
            || self.has_own_numeric_value()
            || self.is_bytes_literal()
    }

    /// Converts the value to a number, which in SQLite is an INTEGER, a REAL or the text of a decimal.
    pub(crate) fn as_number(&self) -> Self {
        self.as_number_with("my_num")
    }

    /// Converts a string or time to a number where MySQL reads it as a double.
    pub(super) fn as_fractional_number(&self) -> Self {
        match self.node {
            TypedExprKind::WidenedDate { .. } => Self::new(self.as_real(), ColumnType::DOUBLE),
            _ => self.as_number(),
        }
    }

    /// Converts the value to a number for comparison with an integer. A long string of digits, such as an ID,
    /// keeps the precision that a double would lose.
    pub(crate) fn as_exact_number(&self) -> Self {
        self.as_number_with("whole_num")
    }

    /// Converts the value to a number, using `sql_function` to parse the numeric prefix of a string.
    fn as_number_with(&self, sql_function: &'static str) -> Self {
        match &self.node {
            TypedExprKind::Conditional(choice) if choice.has_numeric_value() => {
                return choice.as_number(&self.ty);
            }
            TypedExprKind::Conditional(choice) if self.ty == ColumnType::Json => {
                return Self::new(
                    choice.convert_branches(|branch| branch.as_number_with(sql_function).sql()),
                    ColumnType::DOUBLE,
                );
            }
            TypedExprKind::StringWithNumber(_, number) => return (**number).clone(),
            TypedExprKind::TemporalString { text, .. }
            | TypedExprKind::TimeWithoutDate { datetime: text, .. } => {
                return Self::new(sql!("{}(temporal_number({}))", sql_function, text), ColumnType::DOUBLE);
            }
            _ => {}
        }
        match type_class(&self.ty) {
            TypeClass::Int | TypeClass::Decimal | TypeClass::Double | TypeClass::Null => self.unrounded(),
            TypeClass::Text | TypeClass::Blob => self.string_to_number(sql_function),
            TypeClass::Date | TypeClass::Time | TypeClass::DateTime => {
                let digits = u32::from(fsp(&self.ty));
                let number = match &self.node {
                    // As in `NOW() - ?`, the value may be a number rather than a date.
                    TypedExprKind::CastParameter { bound, .. } if digits == 0 => sql!("to_bits({})", bound),
                    TypedExprKind::CastParameter { bound, .. } => bound.clone(),
                    TypedExprKind::WidenedDate { original, .. } if digits > 0 => {
                        sql!("temporal_number({})", original)
                    }
                    _ => sql!("temporal_number({})", self.sql()),
                };
                let length = u32::from(precision_and_scale(&self.ty).0);
                if digits == 0 {
                    let node = match &self.node {
                        TypedExprKind::WidenedDate { original, .. } => {
                            TypedExprKind::WidenedDate { value: number, original: original.clone() }
                        }
                        _ => TypedExprKind::Computed(number),
                    };
                    return Self { length: Some(length), ..Self::from_node(node, ColumnType::BIGINT) };
                }
                Self::new(sql!("dec_cast({},65,{})", number, digits), decimal(length, digits))
            }
        }
    }

    fn string_to_number(&self, sql_function: &'static str) -> Self {
        match self.literal_value() {
            Some(Value::Text(text)) if text.trim().is_empty() || text.trim().parse::<f64>().is_ok() => {
                return Self::literal(Value::Double(parse_leading_double(text)), ColumnType::DOUBLE);
            }
            Some(Value::Bytes(bytes)) => return integer_literal(u64_from_be_bytes(bytes)),
            _ => {}
        }
        let sql = self.sql();
        match &self.ty {
            ColumnType::Enum { labels, .. } => enum_index(&sql, labels),
            ColumnType::Set { labels, .. } => {
                Self::new(sql!("set_number({},{})", sql, quote_text(&labels.join(","))), ColumnType::BIGINT)
            }
            ColumnType::Json if self.converts_as_json() => {
                Self::new(sql!("{}(json_scalar({}))", sql_function, sql), ColumnType::DOUBLE)
            }
            ty => {
                let quiet = matches!(
                    self.node,
                    TypedExprKind::SelectedJson { .. }
                        | TypedExprKind::SelectedOperand(_)
                        | TypedExprKind::Subquery { .. }
                );
                let ignored_suffix =
                    if quiet { ",'all'" } else { numeric_suffix_tolerance(ty, self.is_table_column()) };
                Self::new(sql!("{}({}{})", sql_function, sql, ignored_suffix), ColumnType::DOUBLE)
            }
        }
    }

    /// Converts the value for arithmetic. MySQL treats an ENUM index as a double, as it does a numeric
    /// string.
    pub(crate) fn as_arithmetic_operand(&self) -> Self {
        match is_enum_or_set(&self.ty) {
            true => Self::new(sql!("CAST({} AS REAL)", self.as_number().sql()), ColumnType::DOUBLE),
            false => self.as_number(),
        }
    }

    /// Returns the SQL of the value as a SQLite REAL.
    pub(crate) fn as_real(&self) -> Sql {
        if let TypedExprKind::WidenedDate { original, .. } = &self.node {
            return sql!("CAST(temporal_number({}) AS REAL)", original);
        }
        let number = self.as_number();
        match type_class(&number.ty) {
            TypeClass::Double => number.sql(),
            // SQLite's own conversion ignores digits after the 19th, and so can round the wrong way.
            TypeClass::Decimal if precision_and_scale(&number.ty).0 > 19 => sql!("my_num({})", number.sql()),
            _ => sql!("CAST({} AS REAL)", number.sql()),
        }
    }

    /// Returns the value's 64-bit pattern as a signed SQLite integer, for bit operators.
    pub(crate) fn as_bitwise_operand(&self) -> Sql {
        if let TypedExprKind::NumberWithInteger { integer, .. } = &self.node {
            return integer.clone();
        }
        if self.converts_as_json() {
            return sql!("to_bits(json_integer({}))", self.sql());
        }
        if let Some(rounded) = self.rounded_to_seconds() {
            return rounded.as_bitwise_operand();
        }
        if let Some(choice) = self.as_conditional().filter(|choice| choice.has_numeric_value()) {
            return choice.as_bitwise_operand();
        }
        if self.numeric_value_differs_from_text() {
            return self.as_number().as_bitwise_operand();
        }
        match (type_class(&self.ty), self.as_conditional()) {
            // Convert each branch of a conditional expression separately, because the selected branch may
            // exceed the range of a signed integer.
            (TypeClass::Decimal | TypeClass::Double, Some(choice)) => choice.as_bitwise_operand(),
            (TypeClass::Int, _) if !self.ty.can_exceed_i64() => self.sql(),
            (TypeClass::Decimal, None) => sql!("cast_int({})", self.unrounded().sql()),
            _ => sql!("to_bits({})", self.check_bigint_range(self.sql())),
        }
    }

    /// Rounds a time that has a fraction. Rounding its digits instead would turn 23:59:59.5 into 235960.
    pub(crate) fn rounded_to_seconds(&self) -> Option<Self> {
        match self.ty {
            _ if self.has_own_numeric_value() || matches!(self.node, TypedExprKind::CastParameter { .. }) => {
                None
            }
            ColumnType::Time(1..) => {
                Some(Self::new(self.coerce_to(&ColumnType::Time(0)), ColumnType::Time(0)))
            }
            ColumnType::DateTime(1..) | ColumnType::Timestamp(1..) => {
                let sql = sql!("whole_seconds({})", self.sql());
                Some(Self::new(sql, ColumnType::DateTime(0)))
            }
            _ => None,
        }
    }

    /// Wraps a computed DOUBLE in a check that fails if it is outside the BIGINT range. Columns, literals and
    /// parameters are not checked, because they are clamped to that range instead.
    pub(crate) fn check_bigint_range(&self, sql: Sql) -> Sql {
        let computed = !self.is_table_column() && !self.is_literal() && !self.is_parameter();
        if computed && type_class(&self.ty) == TypeClass::Double { sql!("in_bigint({})", sql) } else { sql }
    }

    /// Returns whether the expression has a date or time value of its own, which date and time functions use
    /// instead of parsing its string form.
    pub(crate) fn has_own_temporal_value(&self) -> bool {
        matches!(self.node, TypedExprKind::TemporalString { .. } | TypedExprKind::TimeWithoutDate { .. })
            || self.as_conditional().is_some_and(ConditionalExpr::has_temporal_value)
    }

    pub(crate) fn has_temporal_value(&self) -> bool {
        type_class(&self.ty).is_temporal() || self.has_own_temporal_value()
    }

    /// Returns the SQL of the value as a datetime argument. A TIME value gets today's date, whereas the
    /// string `10:11:12` is parsed as the date 2010-11-12.
    pub(crate) fn as_datetime(&self) -> Sql {
        match &self.node {
            TypedExprKind::TemporalString { date, .. }
            | TypedExprKind::TimeWithoutDate { datetime: date, .. }
            | TypedExprKind::CastParameter { bound: date, .. } => date.clone(),
            TypedExprKind::Conditional(choice) if choice.has_temporal_value() => choice.as_date(self),
            // A bound time gets the zero date instead.
            TypedExprKind::Parameter(_) if type_class(&self.ty) == TypeClass::Time => {
                sql!("('0000-00-00 ' || ltrim({},'-'))", self.sql())
            }
            _ if type_class(&self.ty) == TypeClass::Time => sql!("of_today({})", self.sql()),
            _ if self.ty == ColumnType::Json => self.mark_date_source(self.sql()),
            _ => self.sql(),
        }
    }

    /// Returns the SQL of the value as a date argument. For a number, all digits of its integer part are
    /// parsed as the date.
    pub(crate) fn as_date(&self) -> Sql {
        match type_class(&self.ty) {
            TypeClass::Decimal | TypeClass::Double => sql!("date_number({})", self.sql()),
            _ => self.mark_date_source(self.as_datetime()),
        }
    }

    /// Tells a date function whether `sql`, the SQL of this value, comes from a date column. Such a value may
    /// have been stored under `ALLOW_INVALID_DATES`, and stays readable without that mode. The value of a
    /// column is passed as a blob, and a binary string is therefore passed as text.
    pub(crate) fn mark_date_source(&self, sql: Sql) -> Sql {
        match self.ty {
            ColumnType::Date | ColumnType::DateTime(_) if self.is_column() => sql!("CAST({} AS BLOB)", sql),
            ColumnType::Json if self.converts_as_json() => sql!("my_json_unquote({})", sql),
            _ if type_class(&self.ty) == TypeClass::Blob => sql!("CAST({} AS TEXT)", sql),
            _ => sql,
        }
    }

    /// Returns the SQL of a number of seconds. The digits that a quotient does not display are dropped.
    pub(crate) fn as_seconds(&self) -> Sql {
        match (self.digits, &self.ty) {
            (DecimalScale::Extended, ColumnType::Decimal { scale: scale @ ..6, .. }) => {
                sql!("num_truncate(num_round({},6),{})", self.unrounded().sql(), *scale)
            }
            (_, ColumnType::Json) => self.as_real(),
            _ => self.sql(),
        }
    }

    /// Returns the SQL of the value as a time argument. The time of a DATE is midnight.
    pub(crate) fn as_time(&self) -> Sql {
        match &self.node {
            TypedExprKind::TemporalString { time, .. }
            | TypedExprKind::TimeWithoutDate { time, .. }
            | TypedExprKind::CastParameter { bound: time, .. } => time.clone(),
            TypedExprKind::Conditional(choice) if choice.has_temporal_value() => choice.as_time(self),
            // When a subquery's result is used as a time, MySQL reads it as a string.
            TypedExprKind::Subquery { reads_tables: true, .. } => self.sql(),
            _ if matches!(self.ty, ColumnType::Bit(_)) && self.is_column() => self.bit_as_bytes().as_time(),
            // A bound date may have zero parts, whatever the SQL mode.
            TypedExprKind::Parameter(_) if self.ty == ColumnType::Date => {
                sql!("({} || ' 00:00:00')", self.sql())
            }
            _ if type_class(&self.ty) == TypeClass::Date => {
                self.mark_date_source(self.coerce_to(&ColumnType::DateTime(0)))
            }
            _ if type_class(&self.ty) == TypeClass::Decimal || self.ty.can_exceed_i64() => {
                sql!("time_number({})", self.sql())
            }
            _ => self.mark_date_source(self.sql()),
        }
    }

    /// Returns the SQL of the value in the SQLite representation of `ty`.
    pub(crate) fn coerce_to(&self, ty: &ColumnType) -> Sql {
        let (from, to) = (type_class(&self.ty), type_class(ty));
        if from == TypeClass::Null {
            return self.sql();
        }
        if to == TypeClass::Text
            && let Some(text) = self.uncast_string()
        {
            return text;
        }
        match (from, to) {
            (TypeClass::Int, TypeClass::Text | TypeClass::Blob) if matches!(self.ty, ColumnType::Bit(_)) => {
                let bytes = self.bit_as_bytes().sql();
                if to == TypeClass::Text { sql!("my_text({})", bytes) } else { bytes }
            }
            (_, TypeClass::Decimal) if from.is_number() => {
                let scale = precision_and_scale(ty).1;
                match from == TypeClass::Decimal && precision_and_scale(&self.ty).1 == scale {
                    true => self.sql(),
                    false => sql!("dec_cast({},65,{})", self.sql(), scale),
                }
            }
            (TypeClass::Decimal | TypeClass::Int, TypeClass::Double) => sql!("CAST({} AS REAL)", self.sql()),
            (_, TypeClass::Text) if self.ty.is_zerofill() => self.as_string(),
            (TypeClass::Decimal, TypeClass::Text) => self.sql_with_branch_scale(),
            (TypeClass::Int, TypeClass::Text) => sql!("CAST({} AS TEXT)", self.sql()),
            (TypeClass::Double, TypeClass::Text) => sql!("my_text({})", self.as_string()),
            (TypeClass::Blob, TypeClass::Text) => sql!(
                "decode_if_valid('{}',{})",
                ty.collation().unwrap_or_default().info().charset,
                self.sql()
            ),
            (from, TypeClass::Blob) if from != TypeClass::Blob => sql!("my_bytes({})", self.as_bytes()),
            (TypeClass::Date | TypeClass::Time, TypeClass::DateTime) => {
                sql!("to_datetime({},{})", self.as_date(), fsp(ty))
            }
            (TypeClass::DateTime, TypeClass::DateTime) if fsp(&self.ty) != fsp(ty) => {
                sql!("to_datetime({},{})", self.mark_date_source(self.sql()), fsp(ty))
            }
            (TypeClass::Time, TypeClass::Time) if fsp(&self.ty) != fsp(ty) => {
                sql!("to_time({},{})", self.sql(), fsp(ty))
            }
            _ => enum_display_sql(&self.ty, self.sql()),
        }
    }
}

/// Returns the display string of an ENUM or SET value, which differs from its stored form if the type has an
/// empty member.
fn enum_display_sql(ty: &ColumnType, sql: Sql) -> Sql {
    match ty {
        ColumnType::Enum { .. } if ty.has_empty_string_member() => {
            sql!("replace({},'{}','')", sql, INVALID_ENUM_MARKER)
        }
        ColumnType::Set { .. } if ty.has_empty_string_member() => sql!("set_text({})", sql),
        _ => sql,
    }
}

/// Returns the option that tells the string-to-number function `my_num` which trailing characters MySQL ignores without
/// a warning: any in a TEXT column, and exactly two bytes in a short VARCHAR column. `UPDATE t SET n = c + 0` therefore
/// succeeds in strict mode if `c` is `'12px'`, and applications can depend on that.
pub(crate) fn numeric_suffix_tolerance(ty: &ColumnType, is_column: bool) -> &'static str {
    match ty {
        _ if !is_column => "",
        ty if ty.is_lob() => ",'all'",
        ColumnType::VarChar { .. } | ColumnType::VarBinary(_) if ty.key_bytes() <= 257 => ",'two'",
        _ => "",
    }
}

/// Converts an ENUM value to its 1-based index.
fn enum_index(sql: &Sql, labels: &[String]) -> TypedExpr {
    let case = |(n, label): (usize, &String)| format!("WHEN {} THEN {} ", quote_text(label), n + 1);
    let cases: String = labels.iter().enumerate().map(case).collect();
    TypedExpr::new(sql!("(CASE {} {}ELSE 0 * length({}) END)", sql, cases, sql), ColumnType::BIGINT)
}

pub(crate) fn integer_literal(value: u64) -> TypedExpr {
    match i64::try_from(value) {
        Ok(value) => TypedExpr::literal(Value::Int(value), ColumnType::BIGINT),
        Err(_) => TypedExpr::literal(Value::UInt(value), ColumnType::BIGINT_UNSIGNED),
    }
}
