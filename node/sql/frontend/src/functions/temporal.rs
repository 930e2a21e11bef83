//! Functions of dates and times.

use node_sql_functions::{Length, formatted};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::{begin_of_datetime, begin_of_time};
use node_sql_types::types::{ColumnType, Value};

use super::super::ast::{Call, Expr, ExprKind, Interval};
use super::super::binder::Binder;
use super::super::parse_expression::fraction_digits;
use super::super::sql::{Sql, quote_text, sql};
use super::super::typed::{Node, Typed};
use super::super::typing::{Class, class, decimal, decimal_digits, fsp, varchar};
use super::{Own, own, wrong_count};

pub(super) const FUNCTIONS: &[Own] = &[
    own("addtime", (2, 2), |binder, call| binder.add_time(call, 1)),
    own("convert_tz", (3, 3), |binder, call| {
        let args = binder.moments(call)?;
        let (at, digits) = (args[0].date(), own_fraction(&args[0]));
        let sql = sql!("to_datetime(convert_tz({},{},{}),{})", at, args[1].sql(), args[2].sql(), digits);
        Ok(Typed::new(sql, ColumnType::DateTime(digits)))
    }),
    own("curdate current_date", (0, 0), |_, _| Ok(today("my_curdate()"))),
    own("curtime current_time", (0, 1), |_, call| clock(call, "my_curtime", ColumnType::Time)),
    own("dayname", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        let number = sql!(
            "CAST(my_weekday({}) AS REAL)",
            super::argument(node_sql_functions::Takes::Date, &args[0], None)
        );
        let name = binder.by_signature(call, args)?;
        let number = Box::new(Typed::new(number, ColumnType::DOUBLE));
        Ok(Typed { node: Node::Numbered(name.sql(), number), ..name })
    }),
    own("extract", (1, 1), |binder, call| binder.extract(call)).length(Length::Said),
    own("from_unixtime", (1, 2), |binder, call| binder.of_unixtime(call)).length(Length::OfText(formatted)),
    own("get_format", (1, 1), |binder, call| {
        let kind = quote_text(call.keyword.as_deref().unwrap_or_default());
        let args = binder.moments(call)?;
        Ok(Typed::new(sql!("get_format({},{})", kind, args[0].sql()), varchar(17, binder.collation)))
    }),
    own("maketime", (3, 3), |binder, call| {
        let args = binder.spans(call)?;
        let scale = seconds_scale(&args[2]);
        let list = Sql::join(args.iter().map(Typed::sql), ",");
        Ok(Typed::new(sql!("maketime({},{})", list, scale), ColumnType::Time(scale)))
    }),
    own("now current_timestamp localtime localtimestamp", (0, 1), |_, call| {
        clock(call, "my_now", ColumnType::DateTime)
    }),
    own("sec_to_time", (1, 1), |binder, call| {
        let args = binder.spans(call)?;
        let scale = seconds_scale(&args[0]);
        Ok(Typed::new(sql!("sec_to_time({},{})", args[0].sql(), scale), ColumnType::Time(scale)))
    }),
    own("str_to_date", (2, 2), |binder, call| binder.str_to_date(call)),
    own("subtime", (2, 2), |binder, call| binder.add_time(call, -1)),
    own("sysdate", (0, 1), |_, call| clock(call, "my_sysdate", ColumnType::DateTime)),
    own("time", (1, 1), |binder, call| {
        let args = binder.moments(call)?;
        let digits = own_fraction(&args[0]);
        Ok(Typed::new(sql!("to_time({},{})", args[0].time(), digits), ColumnType::Time(digits)))
    }),
    own("timediff", (2, 2), |binder, call| {
        let args = binder.moments(call)?;
        let digits = fraction(&args);
        let sql = sql!("time_diff({},{},{})", dated(&args[0]), dated(&args[1]), digits);
        Ok(Typed::new(sql, ColumnType::Time(digits)))
    }),
    own("timestamp", (1, 2), |binder, call| binder.timestamp(call)),
    own("timestampadd", (2, 2), |binder, call| {
        let [amount, base] = call.args.as_slice() else { return Err(wrong_count("timestampadd")) };
        let unit = call.keyword.clone().unwrap_or_default();
        binder.date_add(base, &Interval { amount: amount.clone(), unit }, false)
    }),
    own("timestampdiff", (2, 2), |binder, call| {
        let args = binder.args(call)?;
        let unit = call.keyword.as_deref().unwrap_or_default();
        let of_day = is_of_day(unit);
        let form = |arg: &Typed| if of_day && is_real(arg) { arg.date() } else { with_midnight(arg) };
        let sql = sql!("timestamp_diff('{}',{},{})", unit, form(&args[0]), form(&args[1]));
        Ok(Typed::new(sql, ColumnType::BIGINT))
    }),
    own("unix_timestamp", (0, 1), |binder, call| binder.unix_timestamp(call)).null_with_operands(),
    own("utc_date", (0, 0), |_, _| Ok(today("my_utc_date()"))),
    own("utc_time", (0, 1), |_, call| clock(call, "my_utc_time", ColumnType::Time)),
    own("utc_timestamp", (0, 1), |_, call| clock(call, "my_utc_timestamp", ColumnType::DateTime)),
];

fn today(sql: &'static str) -> Typed {
    Typed::new(Sql::text(sql), ColumnType::Date).not_null()
}

fn clock(call: &Call, ours: &'static str, ty: fn(u8) -> ColumnType) -> SqlResult<Typed> {
    let digits = match call.args.as_slice() {
        [] => 0,
        [Expr { kind: ExprKind::Int(digits @ 0..=6), .. }] => *digits as u8,
        _ => return Err(SqlError::new(1426, "Too-big precision specified for 'now'. Maximum is 6.")),
    };
    Ok(Typed::new(sql!("{}({})", ours, digits), ty(digits)).not_null())
}

/// The units of EXTRACT that are parts of a date begin so. (The days of a span are none of a date.)
const DAYS: [&str; 5] = ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY"];

fn is_of_day(unit: &str) -> bool {
    !unit.starts_with("DAY_") && DAYS.iter().any(|day| unit.starts_with(day))
}

fn is_real(value: &Typed) -> bool {
    matches!(class(&value.ty), Class::Decimal | Class::Double)
}

/// A value for a function that wants a date with a time of day.
fn with_midnight(value: &Typed) -> Sql {
    if class(&value.ty) == Class::Date { value.time() } else { value.moment() }
}

/// The same for functions that take a TIME as one: a date is read as one, also that of a subquery.
fn dated(value: &Typed) -> Sql {
    match class(&value.ty) {
        Class::Date => value.in_type(&ColumnType::DateTime(0)),
        _ => value.time(),
    }
}

/// How many digits a time has that is made of a number of seconds.
fn seconds_scale(seconds: &Typed) -> u8 {
    match class(&seconds.ty) {
        Class::Int => 0,
        Class::Decimal => decimal_digits(&seconds.ty).1.min(6),
        _ => 6,
    }
}

pub(super) fn literal_fraction(value: &Typed) -> u8 {
    match (value.letters(), class(&value.ty)) {
        (Some(text), Class::Text) if begin_of_time(text).is_none() => 6,
        (Some(text), Class::Text) => fraction_digits(text),
        (None, Class::Text) => 6,
        _ => 0,
    }
}

/// How many digits after the seconds the first argument has.
fn own_fraction(value: &Typed) -> u8 {
    match class(&value.ty) {
        Class::DateTime | Class::Time => fsp(&value.ty),
        Class::Text => literal_fraction(value),
        Class::Decimal | Class::Double => seconds_scale(value),
        _ => 0,
    }
}

/// The most that any argument has.
fn fraction(args: &[Typed]) -> u8 {
    let of = |arg: &Typed| match class(&arg.ty) {
        Class::Decimal | Class::Double => seconds_scale(arg),
        _ => fsp(&arg.ty).max(literal_fraction(arg)),
    };
    args.iter().map(of).max().unwrap_or(0)
}

impl Binder<'_> {
    /// The arguments of a function that reads texts as dates or times: those made of literals are read before there are rows.
    fn moments(&mut self, call: &Call) -> SqlResult<Vec<Typed>> {
        Ok(self.args(call)?.iter().map(|arg| self.known(arg)).collect())
    }

    /// The same of one that reads numbers.
    fn spans(&mut self, call: &Call) -> SqlResult<Vec<Typed>> {
        let number = |arg: Typed| if arg.has_number() { arg.number() } else { arg };
        Ok(self.moments(call)?.into_iter().map(number).collect())
    }

    fn extract(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        let unit = call.keyword.as_deref().unwrap_or_default();
        let value = match is_of_day(unit) {
            true if is_real(&args[0]) => args[0].date(),
            true => with_midnight(&args[0]),
            false => args[0].time(),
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
        let part = Typed::new(sql!("my_extract('{}',{})", unit, value), ColumnType::BIGINT);
        Ok(Typed { length: Some(length), ..part })
    }

    fn timestamp(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.moments(call)?;
        let first = args[0].date();
        let (sql, digits) = match args.get(1) {
            Some(time) => {
                let digits = fraction(&args);
                (sql!("add_time(to_datetime({},{}),{},1,{})", first, digits, time.sql(), digits), digits)
            }
            None => {
                let digits = own_fraction(&args[0]);
                (sql!("to_datetime({},{})", first, digits), digits)
            }
        };
        Ok(Typed::new(sql, ColumnType::DateTime(digits)))
    }

    /// ADDTIME and SUBTIME.
    fn add_time(&mut self, call: &Call, sign: i64) -> SqlResult<Typed> {
        let args = self.moments(call)?;
        let most = fraction(&args);
        let ty = match class(&args[0].ty) {
            Class::Time => ColumnType::Time(most),
            Class::DateTime | Class::Date => ColumnType::DateTime(most),
            _ => varchar(29, self.collation),
        };
        let is_text = class(&ty) == Class::Text;
        // A string has a fraction if there is one.
        let digits = if is_text { Sql::null() } else { Sql::from(most) };
        // Of a literal with a date, or what is made one, the time counts; anything else with one gives NULL.
        let is_made = match &call.args[1].kind {
            ExprKind::Cast(..) => true,
            ExprKind::Function(call) => call.name == "timestamp",
            _ => args[1].is_literal(),
        };
        let more = match class(&args[1].ty) {
            Class::Date | Class::DateTime if is_made => sql!("to_time({},6)", args[1].time()),
            _ => args[1].time(),
        };
        let time = sql!("add_time({},{},{},{})", dated(&args[0]), more, sign, digits);
        if !is_text {
            return Ok(Typed::new(time, ty));
        }
        let date = sql!("of_today({})", &time);
        Ok(Typed::of(Node::Moment { text: time.clone(), date, time, known: None }, ty))
    }

    fn unix_timestamp(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.moments(call)?;
        let digits = match args.first() {
            // Of a text that is no date all digits are shown.
            Some(arg) if arg.letters().is_some_and(|text| begin_of_datetime(text).is_none()) => 6,
            first => first.map_or(0, own_fraction).into(),
        };
        let sql = sql!("unix_timestamp({})", args.first().map(Typed::date).unwrap_or_default());
        Ok(match digits {
            0 => Typed::new(sql, ColumnType::BIGINT),
            _ => Typed::new(sql!("dec_cast({},65,{})", sql, digits), decimal(12 + digits, digits)),
        })
    }

    fn of_unixtime(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.spans(call)?;
        let sql = sql!("from_unixtime({})", Sql::join(args.iter().map(Typed::sql), ","));
        if args.len() == 2 {
            return Ok(Typed::new(sql, varchar(255, self.collation)));
        }
        let scale = seconds_scale(&args[0]);
        Ok(Typed::new(sql!("to_datetime({},{})", sql, scale), ColumnType::DateTime(scale)))
    }

    fn str_to_date(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.moments(call)?;
        let ty = match args[1].value() {
            Some(Value::Text(format)) => {
                let time = ["%H", "%h", "%I", "%i", "%s", "%S", "%T", "%r", "%k", "%l", "%f"];
                let date = ["%Y", "%y", "%m", "%c", "%d", "%e", "%M", "%b", "%j", "%D"];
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
        let sql = sql!("my_str_to_date({},{},'{}',{})", args[0].sql(), args[1].sql(), kind, fsp(&ty));
        Ok(Typed::new(sql, ty))
    }

    /// `base + INTERVAL amount unit`.
    pub(crate) fn date_add(&mut self, base: &Expr, interval: &Interval, minus: bool) -> SqlResult<Typed> {
        let base = self.expr(base)?;
        let mut amount = self.expr(&interval.amount)?;
        let unit = interval.unit.as_str();
        let is_text = matches!(class(&amount.ty), Class::Text | Class::Blob) && !amount.is_literal();
        if amount.has_number() && !unit.contains('_') {
            amount = amount.number();
        } else if class(&amount.ty) == Class::Text
            && !amount.is_parameter()
            && !unit.contains('_')
            && unit != "SECOND"
        {
            // Only what is before the point.
            amount = Typed::new(sql!("to_bits({})", amount.sql()), ColumnType::BIGINT);
        }
        let of_day = matches!(unit, "DAY" | "WEEK" | "MONTH" | "QUARTER" | "YEAR" | "YEAR_MONTH");
        let micro = unit.contains("MICROSECOND");
        let seconds = unit == "SECOND" && (is_text || class(&amount.ty) != Class::Int);
        let digits = match class(&amount.ty) {
            Class::Decimal if seconds => decimal_digits(&amount.ty).1.min(6).max(fsp(&base.ty)),
            _ if micro || seconds => 6,
            _ => fsp(&base.ty),
        };
        let (kind, ty) = match class(&base.ty) {
            Class::Date if of_day => ("d".to_owned(), ColumnType::Date),
            Class::Date | Class::DateTime => (digits.to_string(), ColumnType::DateTime(digits)),
            Class::Time if !of_day => (format!("t{digits}"), ColumnType::Time(digits)),
            Class::Time => (digits.to_string(), ColumnType::DateTime(digits)),
            // A string stays one: with a time of day if it or the unit has one.
            _ => (if of_day { "s" } else { "S" }.to_owned(), varchar(29, self.collation)),
        };
        let at = match class(&base.ty) {
            Class::Time if !of_day => base.sql(),
            _ => base.date(),
        };
        let sign = if minus { -1 } else { 1 };
        let sql = sql!("my_date_add({},{},'{}',{},'{}')", at, amount.sql(), unit, sign, kind);
        Ok(match class(&ty) {
            Class::Text => {
                let time = sql!("at_midnight({})", &sql);
                Typed::of(Node::Moment { text: sql.clone(), date: sql, time, known: None }, ty)
            }
            _ => Typed::new(sql, ty),
        })
    }
}
