//! The forms that a value has in SQLite's SQL: as it is shown, with all its digits, as a text, as bytes, as a number, as a
//! date, as a time, and as a column of some type has it. Whoever uses a value asks for the one that MySQL would read.

use node_sql_catalog::convert::number_of_bytes;
use node_sql_catalog::plan::Bind;
use node_sql_types::charset::Charset;
use node_sql_types::numeric_order::leading_double;
use node_sql_types::types::{ColumnType, NO_MEMBER, Value};

use super::choice::Choice;
use super::sql::{Sql, quote_text, sql};
use super::typed::{Digits, Node, Typed};
use super::typing::{Class, class, decimal, decimal_digits, fsp, is_numbered};

impl Typed {
    /// As it is shown: a decimal with the digits of its type.
    pub(crate) fn sql(&self) -> Sql {
        let sql = match &self.node {
            Node::Literal(_) if self.is_null_literal() => Sql::null(),
            Node::Literal(bind) => Sql::shared(bind.clone()),
            Node::Parameter(number) => Sql::bound(Bind::Parameter(*number)),
            Node::Choice(choice) => choice.sql().clone(),
            Node::Stored(sql, _)
            | Node::Derived(sql)
            | Node::Query { sql, .. }
            | Node::Picked(sql)
            | Node::Numbered(sql, _)
            | Node::Moment { text: sql, .. }
            | Node::Computed(sql) => sql.clone(),
        };
        match (self.digits, &self.ty) {
            (Digits::More, ColumnType::Decimal { scale, .. }) => sql!("dec_shown({},{})", sql, *scale),
            _ => sql,
        }
    }

    /// With all digits that it has.
    pub(crate) fn exact(&self) -> Self {
        Self { digits: Digits::Typed, ..self.clone() }
    }

    fn choice(&self) -> Option<&Choice> {
        match &self.node {
            Node::Choice(choice) => Some(choice),
            _ => None,
        }
    }

    /// A decimal that IF or CASE has chosen with the digits that it has itself. Anything else as it is shown.
    pub(crate) fn with_own_digits(&self) -> Sql {
        self.own_digits().unwrap_or_else(|| self.sql())
    }

    pub(crate) fn own_digits(&self) -> Option<Sql> {
        let typed = class(&self.ty) == Class::Decimal && !self.has_more_digits();
        self.choice().filter(|_| typed)?.own_digits()
    }

    /// For a function that wants a string. (A FLOAT is a double to SQLite, with digits that nobody gave.)
    pub(crate) fn text(&self) -> Sql {
        let sql = self.with_own_digits();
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
            ty => members_shown(ty, sql),
        }
    }

    /// For a function that looks at its bytes: those of its character set.
    pub(crate) fn bytes(&self) -> Sql {
        match self.collation().map(|collation| collation.info().charset) {
            Some(charset) if Charset::by_name(charset).is_some() => {
                sql!("bytes_in('{}',{})", charset, self.text())
            }
            _ => self.text(),
        }
    }

    /// A BIT for a function of strings: its bytes. Anything else stays as it is.
    pub(crate) fn bit_as_bytes(&self) -> Self {
        let ColumnType::Bit(bits) = self.ty else { return self.clone() };
        let sql = sql!("bit_bytes({},{})", self.sql(), bits.div_ceil(8));
        Self { nullable: self.nullable, ..Self::new(sql, ColumnType::VarBinary(bits.into())) }
    }

    /// Whether its number is not what its text says and is kept beside it.
    pub(crate) fn has_own_number(&self) -> bool {
        match &self.node {
            Node::Choice(choice) => choice.counts(),
            Node::Numbered(..) | Node::Moment { .. } => true,
            _ => false,
        }
    }

    /// Whether a value is another number than its text says: dates, members of an ENUM, hexadecimal literals.
    pub(crate) fn has_number(&self) -> bool {
        class(&self.ty).is_temporal()
            || is_numbered(&self.ty)
            || self.has_own_number()
            || self.is_bytes_literal()
    }

    /// As a number: INTEGER, REAL, or a decimal's text.
    pub(crate) fn number(&self) -> Self {
        self.number_read_by("my_num")
    }

    /// The same beside an integer: identifiers may have more digits than a double.
    pub(crate) fn whole_number(&self) -> Self {
        self.number_read_by("whole_num")
    }

    /// `ours`: what reads the number that a text begins with.
    fn number_read_by(&self, ours: &'static str) -> Self {
        match &self.node {
            Node::Choice(choice) if choice.counts() => return choice.number(&self.ty),
            Node::Numbered(_, number) => return (**number).clone(),
            Node::Moment { text, .. } => {
                return Self::new(sql!("{}(temporal_number({}))", ours, text), ColumnType::DOUBLE);
            }
            Node::Parameter(_) => {
                return Self::new(sql!("CAST({} AS NUMERIC)", self.sql()), ColumnType::DOUBLE);
            }
            _ => {}
        }
        match class(&self.ty) {
            Class::Int | Class::Decimal | Class::Double | Class::Null => self.exact(),
            Class::Text | Class::Blob => self.number_of_text(ours),
            Class::Date | Class::Time | Class::DateTime => {
                let (number, digits) = (sql!("temporal_number({})", self.sql()), u32::from(fsp(&self.ty)));
                let length = u32::from(decimal_digits(&self.ty).0);
                if digits == 0 {
                    return Self { length: Some(length), ..Self::new(number, ColumnType::BIGINT) };
                }
                Self::new(sql!("dec_cast({},65,{})", number, digits), decimal(length, digits))
            }
        }
    }

    fn number_of_text(&self, ours: &'static str) -> Self {
        match self.value() {
            Some(Value::Text(text)) if text.trim().is_empty() || text.trim().parse::<f64>().is_ok() => {
                return Self::literal(Value::Double(leading_double(text)), ColumnType::DOUBLE);
            }
            Some(Value::Bytes(bytes)) => return integer_literal(number_of_bytes(bytes)),
            _ => {}
        }
        let sql = self.sql();
        match &self.ty {
            ColumnType::Enum { labels, .. } => enum_number(&sql, labels),
            ColumnType::Set { labels, .. } => {
                Self::new(sql!("set_number({},{})", sql, quote_text(&labels.join(","))), ColumnType::BIGINT)
            }
            ColumnType::Json => Self::new(sql!("{}(json_scalar({}))", ours, sql), ColumnType::DOUBLE),
            ty => {
                let quiet = matches!(self.node, Node::Picked(_) | Node::Query { .. });
                let overlooks = if quiet { ",'all'" } else { overlooked(ty, self.is_stored()) };
                let number = sql!("{}({}{})", ours, sql, overlooks);
                let number = match self.letters() {
                    // It warns where it is evaluated, and is an error where rows are changed.
                    Some(text) => number.with_no_number(text),
                    None => number,
                };
                Self::new(number, ColumnType::DOUBLE)
            }
        }
    }

    /// As an operand of arithmetic: with the place of an ENUM's member MySQL computes as with a string's number.
    pub(crate) fn operand(&self) -> Self {
        match is_numbered(&self.ty) {
            true => Self::new(sql!("CAST({} AS REAL)", self.number().sql()), ColumnType::DOUBLE),
            false => self.number(),
        }
    }

    /// As REAL.
    pub(crate) fn real(&self) -> Sql {
        let number = self.number();
        match class(&number.ty) {
            Class::Double => number.sql(),
            _ => sql!("CAST({} AS REAL)", number.sql()),
        }
    }

    /// As 64 bits in a signed integer of SQLite, for bit operators.
    pub(crate) fn bits(&self) -> Sql {
        if self.has_number() {
            return self.number().bits();
        }
        match (class(&self.ty), self.choice()) {
            // Those of the number that is chosen, which may be larger than any with a sign.
            (Class::Decimal, Some(choice)) => choice.bits(),
            (Class::Int, _) if !self.ty.is_wide() && !self.is_parameter() => self.sql(),
            (Class::Decimal, None) => sql!("cast_int({})", self.sql()),
            _ => sql!("to_bits({})", self.in_bigint(self.sql())),
        }
    }

    /// Of a real that is computed no integer becomes the nearest, as of one that is stored.
    pub(crate) fn in_bigint(&self, sql: Sql) -> Sql {
        let computed = !self.is_stored() && !self.is_literal() && !self.is_parameter();
        if computed && class(&self.ty) == Class::Double { sql!("in_bigint({})", sql) } else { sql }
    }

    /// Whether functions of dates read something else of it than its text.
    pub(crate) fn has_moment(&self) -> bool {
        matches!(self.node, Node::Moment { .. }) || self.choice().is_some_and(Choice::is_dated)
    }

    pub(crate) fn is_dated(&self) -> bool {
        class(&self.ty).is_temporal() || self.has_moment()
    }

    /// For a function that wants a date with a time of day: a TIME is one of today, but the text `10:11:12` one in 2010.
    pub(crate) fn moment(&self) -> Sql {
        match &self.node {
            Node::Moment { date, .. } => date.clone(),
            Node::Choice(choice) if choice.is_dated() => choice.date(self),
            _ if class(&self.ty) == Class::Time => sql!("of_today({})", self.sql()),
            _ => self.sql(),
        }
    }

    /// For a function that wants a date: all digits of a number before its point are one.
    pub(crate) fn date(&self) -> Sql {
        match class(&self.ty) {
            Class::Decimal | Class::Double => sql!("date_number({})", self.sql()),
            _ => self.moment(),
        }
    }

    /// For a function that wants a time of day: that of a DATE is midnight.
    pub(crate) fn time(&self) -> Sql {
        match &self.node {
            Node::Moment { time, .. } => time.clone(),
            Node::Choice(choice) if choice.is_dated() => choice.time(self),
            // That of a subquery is read as a text is.
            Node::Query { reads: true, .. } => self.sql(),
            _ if class(&self.ty) == Class::Date => self.in_type(&ColumnType::DateTime(0)),
            _ => self.sql(),
        }
    }

    /// In the form that values of the type have in SQLite.
    pub(crate) fn in_type(&self, ty: &ColumnType) -> Sql {
        let (from, to) = (class(&self.ty), class(ty));
        if from == Class::Null || self.is_parameter() {
            return self.sql();
        }
        match (from, to) {
            (Class::Int, Class::Text | Class::Blob) if matches!(self.ty, ColumnType::Bit(_)) => {
                let bytes = self.bit_as_bytes().sql();
                if to == Class::Text { sql!("my_text({})", bytes) } else { bytes }
            }
            (_, Class::Decimal) if from.is_number() => {
                let scale = decimal_digits(ty).1;
                match from == Class::Decimal && decimal_digits(&self.ty).1 == scale {
                    true => self.sql(),
                    false => sql!("dec_cast({},65,{})", self.sql(), scale),
                }
            }
            (Class::Decimal | Class::Int, Class::Double) => sql!("CAST({} AS REAL)", self.sql()),
            (Class::Decimal, Class::Text) => self.with_own_digits(),
            (Class::Int, Class::Text) => sql!("CAST({} AS TEXT)", self.sql()),
            (Class::Double, Class::Text) => sql!("my_text({})", self.text()),
            (Class::Blob, Class::Text) => sql!("my_text({})", self.sql()),
            (from, Class::Blob) if from != Class::Blob => sql!("my_bytes({})", self.bytes()),
            (Class::Date | Class::Time, Class::DateTime) => {
                sql!("to_datetime({},{})", self.moment(), fsp(ty))
            }
            (Class::DateTime, Class::DateTime) if fsp(&self.ty) != fsp(ty) => {
                sql!("to_datetime({},{})", self.sql(), fsp(ty))
            }
            (Class::Time, Class::Time) if fsp(&self.ty) != fsp(ty) => {
                sql!("to_time({},{})", self.sql(), fsp(ty))
            }
            _ => members_shown(&self.ty, self.sql()),
        }
    }
}

/// The text of a value of an ENUM or SET, where that is another than the value.
fn members_shown(ty: &ColumnType, sql: Sql) -> Sql {
    match ty {
        ColumnType::Enum { .. } if ty.has_blank_member() => sql!("replace({},'{}','')", sql, NO_MEMBER),
        ColumnType::Set { .. } if ty.has_blank_member() => sql!("set_text({})", sql),
        _ => sql,
    }
}

/// What MySQL overlooks behind the number in a text, as `my_num` is told: all in a TEXT, and two bytes in a short VARCHAR.
pub(crate) fn overlooked(ty: &ColumnType, is_column: bool) -> &'static str {
    match ty {
        _ if !is_column => "",
        ty if ty.is_large() => ",'all'",
        ColumnType::VarChar { .. } | ColumnType::VarBinary(_) if ty.key_bytes() <= 257 => ",'two'",
        _ => "",
    }
}

/// ENUM as a number: its place among the labels.
fn enum_number(sql: &Sql, labels: &[String]) -> Typed {
    let case = |(n, label): (usize, &String)| format!("WHEN {} THEN {} ", quote_text(label), n + 1);
    let cases: String = labels.iter().enumerate().map(case).collect();
    Typed::new(sql!("(CASE {} {}ELSE 0 * length({}) END)", sql, cases, sql), ColumnType::BIGINT)
}

pub(crate) fn integer_literal(value: u64) -> Typed {
    match i64::try_from(value) {
        Ok(value) => Typed::literal(Value::Int(value), ColumnType::BIGINT),
        Err(_) => Typed::literal(Value::UInt(value), ColumnType::BIGINT_UNSIGNED),
    }
}
