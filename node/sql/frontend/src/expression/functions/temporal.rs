//! Date and time functions that need custom binding.

use node_error_codes::{ER_INVALID_CAST, ER_TOO_BIG_PRECISION, ER_UNKNOWN_TIME_ZONE};
use node_sql_functions::{MaxResultLength, Property, max_formatted_length};
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall, Interval};
use node_sql_parser::literals::fraction_digits;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::{parse_datetime_prefix, parse_time_prefix};
use node_sql_types::types::{ColumnType, Value};

use super::{CallSignature, CustomFunction, argument_count_error, custom};
use crate::binder::Binder;
use crate::expression::compare::is_date;
use crate::expression::conditional::has_cast_parameter;
use crate::expression::type_rules::{TypeClass, decimal, fsp, precision_and_scale, type_class, varchar};
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::sql::{Sql, quote_text, sql};

pub(super) const FUNCTIONS: &[CustomFunction] = &[
    custom("addtime(time:time, time:time) any?, keeps date", |binder, call| binder.bind_add_time(call, 1)),
    custom("at_time_zone(any, any) datetime?", |binder, call| binder.bind_at_time_zone(call)),
    custom("convert_tz(date, any, any) datetime?, named zones", |binder, call| {
        let args = binder.bind_temporal_args(call)?;
        let (at, digits) = (args[0].as_date(), datetime_fraction_digits(&args[0]));
        let sql = sql!("to_datetime(convert_tz({},{},{}),{})", at, args[1].sql(), args[2].sql(), digits);
        Ok(TypedExpr::new(sql, ColumnType::DateTime(digits)))
    }),
    custom("curdate current_date() date!, clock", |_, _| Ok(current_date_call("my_curdate()"))),
    custom("curtime current_time([any]) any!, clock", |_, call| {
        current_time_call(call, "my_curtime", ColumnType::Time)
    }),
    custom("dayname", |binder, call| {
        let args = binder.bind_args(call)?;
        let number = sql!(
            "CAST(my_weekday({}) AS REAL)",
            super::coerce_argument(node_sql_functions::ArgType::Date, &args[0], call, 0)
        );
        let name = binder.bind_by_signature(call, args)?;
        let number = Box::new(TypedExpr::new(number, ColumnType::DOUBLE));
        Ok(TypedExpr { node: TypedExprKind::StringWithNumber(name.sql(), number), ..name })
    }),
    custom("extract(date) int?", |binder, call| binder.bind_extract(call)).length(MaxResultLength::Explicit),
    custom("from_unixtime(any:decimal[, any]) any?, session zone", |binder, call| {
        binder.bind_from_unixtime(call)
    })
    .length(MaxResultLength::TextFn(max_formatted_length)),
    custom("get_format(any) text?", |binder, call| {
        let kind = quote_text(call.keyword.as_deref().unwrap_or_default());
        let args = binder.bind_temporal_args(call)?;
        Ok(TypedExpr::new(
            sql!("get_format({},{})", kind, args[0].sql()),
            varchar(17, binder.input.collation),
        ))
    }),
    custom("maketime(whole, whole, any:decimal) any?", |binder, call| {
        let args = binder.bind_seconds_args(call)?;
        let scale = seconds_fraction_digits(&args[2]);
        let list = sql!("{},{},{}", args[0].sql(), args[1].sql(), args[2].as_seconds());
        Ok(TypedExpr::new(sql!("maketime({},{})", list, scale), ColumnType::Time(scale)))
    }),
    custom("now current_timestamp localtime localtimestamp([any]) datetime!, clock", |_, call| {
        current_time_call(call, "my_now", ColumnType::DateTime)
    }),
    custom("sec_to_time(any:decimal) any?", |binder, call| {
        let args = binder.bind_seconds_args(call)?;
        let scale = seconds_fraction_digits(&args[0]);
        Ok(TypedExpr::new(sql!("sec_to_time({},{})", args[0].as_seconds(), scale), ColumnType::Time(scale)))
    }),
    custom("str_to_date(any, any) any?, keeps date", |binder, call| binder.bind_str_to_date(call)),
    custom("subtime(time:time, time:time) any?, keeps date", |binder, call| binder.bind_add_time(call, -1)),
    custom("sysdate([any]) datetime!, changing, unsafe", |_, call| {
        current_time_call(call, "my_sysdate", ColumnType::DateTime)
    }),
    custom("time(time) any?", |binder, call| {
        let args = binder.bind_temporal_args(call)?;
        let digits = argument_fraction_digits(&args[0]);
        Ok(TypedExpr::new(sql!("to_time({},{})", args[0].as_time(), digits), ColumnType::Time(digits)))
    }),
    custom("timediff(any:peer, any:peer) any?", |binder, call| binder.bind_time_diff(call)),
    custom("timestamp(date[, time:time]) datetime?, keeps date", |binder, call| binder.bind_timestamp(call)),
    custom("timestampadd(whole, any) any?, keeps date", |binder, call| {
        let [amount, base] = call.args.as_slice() else { return Err(argument_count_error("timestampadd")) };
        let unit = call.keyword.clone().unwrap_or_default();
        binder.bind_date_add(base, &Interval { amount: amount.clone(), unit }, false)
    }),
    custom("timestampdiff(date, date) int?", |binder, call| {
        let args = binder.bind_args(call)?;
        let unit = call.keyword.as_deref().unwrap_or_default();

        let form = |arg: &TypedExpr| {
            if is_fractional(arg) { arg.as_date() } else { datetime_argument(arg) }
        };
        let sql = sql!("timestamp_diff('{}',{},{})", unit, form(&args[0]), form(&args[1]));
        Ok(TypedExpr::new(sql, ColumnType::BIGINT))
    }),
    custom("unix_timestamp([date]) any, clock, immutable with arguments, session zone", |binder, call| {
        binder.bind_unix_timestamp(call)
    }),
    custom("utc_date() date!, clock", |_, _| Ok(current_date_call("my_utc_date()"))),
    custom("utc_time([any]) any!, clock", |_, call| current_time_call(call, "my_utc_time", ColumnType::Time)),
    custom("utc_timestamp([any]) datetime!, clock", |_, call| {
        current_time_call(call, "my_utc_timestamp", ColumnType::DateTime)
    }),
];

fn current_date_call(sql: &'static str) -> TypedExpr {
    TypedExpr::new(Sql::text(sql), ColumnType::Date).not_null()
}

fn current_time_call(
    call: &FunctionCall,
    sql_function: &'static str,
    ty: fn(u8) -> ColumnType,
) -> SqlResult<TypedExpr> {
    let digits = match call.args.as_slice() {
        [] => 0,
        [Expr { kind: ExprKind::Int(digits @ 0..=6), .. }] => *digits as u8,
        _ => {
            return Err(SqlError::new(
                ER_TOO_BIG_PRECISION,
                "Too-big precision specified for 'now'. Maximum is 6.",
            ));
        }
    };
    Ok(TypedExpr::new(sql!("{}({})", sql_function, digits), ty(digits)).not_null())
}

/// Prefixes of the EXTRACT units that are parts of a date. Compound units such as DAY_HOUR are excluded
/// separately.
const DATE_UNIT_PREFIXES: [&str; 5] = ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY"];

fn is_date_unit(unit: &str) -> bool {
    !unit.starts_with("DAY_") && DATE_UNIT_PREFIXES.iter().any(|day| unit.starts_with(day))
}

fn is_fractional(value: &TypedExpr) -> bool {
    matches!(type_class(&value.ty), TypeClass::Decimal | TypeClass::Double)
}

/// Converts a value for a function that takes a datetime. A DATE is read as midnight.
fn datetime_argument(value: &TypedExpr) -> Sql {
    if type_class(&value.ty) == TypeClass::Date {
        value.as_time()
    } else {
        value.mark_date_source(value.as_datetime())
    }
}

/// Converts `value`, the bound form of `expr`, for a function that takes a time interval. Literals and most functions
/// then lose their date, so `ADDTIME(dt, TIMESTAMP'2024-01-01 01:00:00')` adds an hour. Columns and date arithmetic
/// keep it, so `ADDTIME(dt, dt)` is NULL.
fn interval_argument(expr: &Expr, value: &TypedExpr) -> Sql {
    let loses_date = match &expr.kind {
        ExprKind::Cast(..) | ExprKind::Temporal(..) => true,
        ExprKind::Function(call) => {
            let keeps_date = call.has(Property::KeepsDate) && call.args.len() > 1;
            call.is_builtin() && call.over.is_none() && !keeps_date
        }
        _ => false,
    };
    if loses_date && is_date(value) { sql!("to_time({},6)", value.as_time()) } else { value.as_time() }
}

/// Returns the fractional seconds precision of a time that is built from a number of seconds.
fn seconds_fraction_digits(seconds: &TypedExpr) -> u8 {
    match type_class(&seconds.ty) {
        TypeClass::Int => 0,
        TypeClass::Decimal => precision_and_scale(&seconds.ty).1.min(6),
        _ => 6,
    }
}

pub(super) fn string_fraction_digits(value: &TypedExpr) -> u8 {
    match (value.string_literal(), type_class(&value.ty)) {
        (Some(text), TypeClass::Text) if parse_time_prefix(text).is_none() => 6,
        (Some(text), TypeClass::Text) => fraction_digits(text),
        (None, TypeClass::Text) => 6,
        _ => 0,
    }
}

/// Returns the fractional seconds precision of a value when it is read as a time.
fn argument_fraction_digits(value: &TypedExpr) -> u8 {
    match type_class(&value.ty) {
        TypeClass::DateTime | TypeClass::Time => fsp(&value.ty),
        TypeClass::Text => string_fraction_digits(value),
        TypeClass::Decimal | TypeClass::Double => seconds_fraction_digits(value),
        _ => 0,
    }
}

/// Like [`argument_fraction_digits`], for a value that is read as a datetime. `'1999-01-01'` is not a valid time.
fn datetime_fraction_digits(value: &TypedExpr) -> u8 {
    match value.string_literal() {
        Some(text) if parse_datetime_prefix(text).is_some() => fraction_digits(text),
        _ => argument_fraction_digits(value),
    }
}

/// Returns the highest fractional seconds precision among the arguments.
fn max_fsp(args: &[TypedExpr]) -> u8 {
    let of = |arg: &TypedExpr| match type_class(&arg.ty) {
        TypeClass::Decimal | TypeClass::Double => seconds_fraction_digits(arg),
        _ => fsp(&arg.ty).max(string_fraction_digits(arg)),
    };
    args.iter().map(of).max().unwrap_or(0)
}

impl Binder<'_> {
    /// Binds the arguments of a function that parses strings as dates or times, folding constant strings into
    /// literals.
    fn bind_temporal_args(&mut self, call: &FunctionCall) -> SqlResult<Vec<TypedExpr>> {
        Ok(self.bind_args(call)?.iter().map(|arg| self.fold_string_constant(arg)).collect())
    }

    /// Binds the arguments of a temporal function that takes numbers.
    fn bind_seconds_args(&mut self, call: &FunctionCall) -> SqlResult<Vec<TypedExpr>> {
        let number =
            |arg: TypedExpr| if arg.numeric_value_differs_from_text() { arg.as_number() } else { arg };
        Ok(self.bind_temporal_args(call)?.into_iter().map(number).collect())
    }

    fn bind_extract(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        let unit = call.keyword.as_deref().unwrap_or_default();
        let value = match is_date_unit(unit) {
            true if is_fractional(&args[0]) => args[0].as_date(),
            true => datetime_argument(&args[0]),
            false => interval_argument(&call.args[0], &args[0].unrounded()),
        };
        let length = match unit {
            "QUARTER" => 2,
            "MONTH" | "WEEK" | "DAY" | "MINUTE" | "SECOND" => 3,
            "HOUR" => 4,
            "YEAR" | "MINUTE_SECOND" => 5,
            "HOUR_MINUTE" => 6,
            "YEAR_MONTH" | "MICROSECOND" => 7,
            "HOUR_SECOND" => 8,
            "DAY_HOUR" | "SECOND_MICROSECOND" => 9,
            "DAY_MINUTE" => 11,
            _ => 21,
        };
        let part = TypedExpr::new(sql!("my_extract('{}',{})", unit, value), ColumnType::BIGINT);
        Ok(TypedExpr { length: Some(length), ..part })
    }

    fn bind_timestamp(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_temporal_args(call)?;
        let first = args[0].as_date();
        let (sql, digits) = match args.get(1) {
            Some(time) => {
                let digits = datetime_fraction_digits(&args[0]).max(max_fsp(&args[1..]));
                let time = interval_argument(&call.args[1], time);
                (sql!("add_time(to_datetime({},{}),{},1,{})", first, digits, time, digits), digits)
            }
            None => {
                let digits = datetime_fraction_digits(&args[0]);
                (sql!("to_datetime({},{})", first, digits), digits)
            }
        };
        Ok(TypedExpr::new(sql, ColumnType::DateTime(digits)))
    }

    /// Binds TIMEDIFF, which is NULL unless both values are times, both are dates or both are datetimes.
    fn bind_time_diff(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_temporal_args(call)?;
        call.args.iter().for_each(|arg| self.keep_sent_dates(arg));
        let digits = max_fsp(&args);
        let as_date = |arg: &TypedExpr| match &arg.node {
            TypedExprKind::WidenedDate { original, .. } => original.clone(),
            TypedExprKind::Conditional(choice) if is_date(arg) => choice.as_date(arg),
            _ => arg.as_date(),
        };
        let sql = if !args.iter().any(is_date) {
            sql!("time_diff({},{},{})", args[0].as_time(), args[1].as_time(), digits)
        } else if args.iter().any(|arg| type_class(&arg.ty) == TypeClass::Time) {
            // The operands stay in the SQL, because they may be aggregates.
            sql!("iif(0,coalesce({},{}),NULL)", args[0].sql(), args[1].sql())
        } else {
            sql!("time_between_dates({},{},{})", as_date(&args[0]), as_date(&args[1]), digits)
        };
        Ok(TypedExpr::new(sql, ColumnType::Time(digits)))
    }

    /// Binds ADDTIME or SUBTIME.
    fn bind_add_time(&mut self, call: &FunctionCall, sign: i64) -> SqlResult<TypedExpr> {
        let args = self.bind_temporal_args(call)?;
        let precision = max_fsp(&args);
        let ty = match type_class(&args[0].ty) {
            TypeClass::Time => ColumnType::Time(precision),
            TypeClass::DateTime | TypeClass::Date => ColumnType::DateTime(precision),
            _ => varchar(29, self.input.collation),
        };
        let is_text = type_class(&ty) == TypeClass::Text;
        let args = if is_text { args.iter().map(TypedExpr::unrounded).collect() } else { args };
        // A string result shows fractional seconds only if they are not zero.
        let digits = if is_text { Sql::null() } else { Sql::from(precision) };

        let addend = interval_argument(&call.args[1], &args[1]);
        let base = match type_class(&args[0].ty) {
            TypeClass::Date => args[0].coerce_to(&ColumnType::DateTime(0)),
            TypeClass::DateTime if matches!(args[0].node, TypedExprKind::Conditional(_)) => args[0].sql(),
            _ => args[0].as_time(),
        };
        let time = sql!("add_time({},{},{},{})", base, addend, sign, digits);
        if has_cast_parameter(&args[..1]) && type_class(&ty) == TypeClass::Time {
            // A bound datetime loses its date only after the addition, and keeps it as a string.
            let cast = sql!("to_time({},{})", &time, precision);
            return Ok(TypedExpr::from_node(TypedExprKind::TimeWithString { time: cast, text: time }, ty));
        }
        if !is_text {
            return Ok(TypedExpr::new(time, ty));
        }
        let date = sql!("of_today({})", &time);
        Ok(TypedExpr::from_node(
            TypedExprKind::TemporalString { text: time.clone(), date, time, folded: None },
            ty,
        ))
    }

    /// Binds the operand of `CAST(x AT TIME ZONE zone AS DATETIME)`.
    fn bind_at_time_zone(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        let zone = args[1].string_literal().unwrap_or_default();
        if !matches!(zone, "UTC" | "+00:00") {
            return Err(SqlError::new(
                ER_UNKNOWN_TIME_ZONE,
                format!("Unknown or incorrect time zone: '{zone}'"),
            ));
        }
        if !matches!(args[0].ty, ColumnType::Timestamp(_) | ColumnType::Null) {
            return Err(SqlError::new(ER_INVALID_CAST, "Cannot cast value to TIMESTAMP WITH TIME ZONE."));
        }
        let converted =
            || sql!("convert_tz({},system_variable('session','time_zone'),'+00:00')", args[0].sql());
        Ok(TypedExpr::new(
            self.utc_column(&args[0]).unwrap_or_else(converted),
            ColumnType::DateTime(fsp(&args[0].ty)),
        ))
    }

    fn bind_unix_timestamp(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_temporal_args(call)?;
        let digits = match args.first() {
            // For a string that is not a valid date, the result has six decimals.
            Some(arg) if arg.string_literal().is_some_and(|text| parse_datetime_prefix(text).is_none()) => 6,
            first => first.map_or(0, datetime_fraction_digits).into(),
        };
        let sql = match args.first().and_then(|arg| self.utc_column(arg)) {
            Some(utc) => sql!("unix_timestamp({},'utc')", utc),
            None => sql!("unix_timestamp({})", args.first().map(TypedExpr::as_date).unwrap_or_default()),
        };
        Ok(match digits {
            0 => TypedExpr::new(sql, ColumnType::BIGINT),
            _ => TypedExpr::new(sql!("dec_seconds({})", sql), decimal(12 + digits, digits))
                .with_extended_scale(),
        })
    }

    fn bind_from_unixtime(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_seconds_args(call)?;
        let sql = sql!("from_unixtime({})", Sql::join(args.iter().map(TypedExpr::as_seconds), ","));
        if args.len() == 2 {
            return Ok(TypedExpr::new(sql, varchar(255, self.input.collation)));
        }
        let scale = seconds_fraction_digits(&args[0]);
        Ok(TypedExpr::new(sql!("to_datetime({},{})", sql, scale), ColumnType::DateTime(scale)))
    }

    fn bind_str_to_date(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_temporal_args(call)?;
        let ty = match args[1].literal_value() {
            Some(Value::Text(format)) => {
                let time = ["%H", "%h", "%I", "%i", "%s", "%S", "%T", "%r", "%k", "%l", "%f"];
                let date = ["%Y", "%y", "%m", "%c", "%M", "%b", "%j", "%X", "%x"];
                let has = |parts: &[&str]| parts.iter().any(|part| format.contains(part));
                let digits = if format.contains("%f") { 6 } else { 0 };
                match (has(&date), has(&time)) {
                    (true, true) => ColumnType::DateTime(digits),
                    (false, true) => ColumnType::Time(digits),
                    _ => ColumnType::Date,
                }
            }
            _ => ColumnType::DateTime(6),
        };
        let kind = match ty {
            ColumnType::Date => "d",
            ColumnType::Time(_) => "t",
            _ => "dt",
        };
        let sql = sql!(
            "my_str_to_date({},{},'{}',{})",
            args[0].bit_as_bytes().as_string(),
            args[1].sql(),
            kind,
            fsp(&ty)
        );
        Ok(TypedExpr::new(sql, ty))
    }

    /// Binds `base + INTERVAL amount unit`.
    pub(crate) fn bind_date_add(
        &mut self,
        base: &Expr,
        interval: &Interval,
        minus: bool,
    ) -> SqlResult<TypedExpr> {
        let base = self.bind_expr(base)?;
        let mut amount = self.bind_expr(&interval.amount)?;
        let unit = interval.unit.as_str();
        let is_text =
            matches!(type_class(&amount.ty), TypeClass::Text | TypeClass::Blob) && !amount.is_literal();
        if amount.numeric_value_differs_from_text() && !unit.contains('_') {
            amount = amount.as_number();
        } else if (amount.has_own_integer() || type_class(&amount.ty) == TypeClass::Decimal)
            && !unit.contains('_')
            && unit != "SECOND"
        {
            amount = TypedExpr::new(amount.as_bitwise_operand(), ColumnType::BIGINT);
        } else if matches!(type_class(&amount.ty), TypeClass::Text | TypeClass::Blob)
            && !unit.contains('_')
            && unit != "SECOND"
        {
            // If the INTERVAL amount is a string, only its integer part is used.
            amount = TypedExpr::new(sql!("to_bits({})", amount.sql()), ColumnType::BIGINT);
        }
        let has_date_unit = matches!(unit, "DAY" | "WEEK" | "MONTH" | "QUARTER" | "YEAR" | "YEAR_MONTH");
        let micro = unit.contains("MICROSECOND");
        let seconds = unit == "SECOND" && (is_text || type_class(&amount.ty) != TypeClass::Int);
        let digits = match type_class(&amount.ty) {
            TypeClass::Decimal if seconds => precision_and_scale(&amount.ty).1.min(6).max(fsp(&base.ty)),
            _ if micro || seconds => 6,
            _ => fsp(&base.ty),
        };
        let (kind, ty) = match type_class(&base.ty) {
            TypeClass::Date if has_date_unit => ("d".to_owned(), ColumnType::Date),
            TypeClass::Date | TypeClass::DateTime => (digits.to_string(), ColumnType::DateTime(digits)),
            TypeClass::Time if !has_date_unit => (format!("t{digits}"), ColumnType::Time(digits)),
            TypeClass::Time => (digits.to_string(), ColumnType::DateTime(digits)),
            // Date arithmetic on a string returns a string, which includes a time of day if the argument or
            // the interval unit has one.
            _ => (if has_date_unit { "s" } else { "S" }.to_owned(), varchar(29, self.input.collation)),
        };
        let at = match type_class(&base.ty) {
            TypeClass::Time if !has_date_unit => base.sql(),
            _ => base.as_date(),
        };
        let sign = if minus { -1 } else { 1 };
        let amount = if seconds { amount.as_seconds() } else { amount.sql() };
        let sql = sql!("my_date_add({},{},'{}',{},'{}')", at, amount, unit, sign, kind);
        Ok(match type_class(&ty) {
            TypeClass::Text => {
                let time = sql!("at_midnight({})", &sql);
                TypedExpr::from_node(
                    TypedExprKind::TemporalString { text: sql.clone(), date: sql, time, folded: None },
                    ty,
                )
            }
            _ => TypedExpr::new(sql, ty),
        })
    }
}
