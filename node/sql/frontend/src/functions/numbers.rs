//! Functions of numbers.

use node_sql_types::error::SqlResult;
use node_sql_types::types::{ColumnType, IntKind, Value};

use super::super::ast::{BinaryOp, Call};
use super::super::binder::Binder;
use super::super::sql::{Sql, sql};
use super::super::typed::Typed;
use super::super::typing::{Class, class, computed_type, decimal, decimal_digits};
use super::{Own, own};

pub(super) const FUNCTIONS: &[Own] = &[
    own("abs", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        let number = rounded_number(&args[0], false);
        let sql = sql!("num_abs({})", number.sql());
        Ok(Typed::new(sql, computed_type(number.ty)).with_digits_of(&args))
    })
    .of_first()
    .null_with_operands(),
    own("bin oct", (1, 1), |binder, call| binder.in_base(call)),
    own("bit_count", (1, 1), |binder, call| {
        let mut args = binder.args(call)?;
        // Of a binary string all of them count.
        if class(&args[0].ty) != Class::Blob || args[0].is_literal() {
            args[0] = Typed::new(args[0].bits(), ColumnType::BIGINT);
        }
        binder.by_signature(call, args)
    }),
    own("ceil ceiling", (1, 1), |binder, call| binder.whole(call, "num_ceil")).null_with_operands(),
    own("conv", (3, 3), |binder, call| binder.in_base(call)),
    own("floor", (1, 1), |binder, call| binder.whole(call, "num_floor")).null_with_operands(),
    own("format", (2, 3), |binder, call| {
        let mut args = binder.args(call)?;
        args[0] = formatted(&args[0]);
        binder.by_signature(call, args)
    }),
    own("mod", (2, 2), |binder, call| {
        let args = binder.args(call)?;
        binder.arithmetic(BinaryOp::Modulo, &args[0], &args[1])
    })
    .of_first(),
    own("pi", (0, 0), |binder, call| {
        // It shows six digits, and counts with all.
        let ty = ColumnType::Double { unsigned: false, digits: Some((8, 6)), zerofill: false };
        Ok(Typed { ty, ..binder.by_signature(call, Vec::new())? })
    }),
    own("rand", (0, 1), |binder, call| {
        let mut args = binder.args(call)?;
        if args.first().is_some_and(|seed| seed.is_literal() || seed.is_parameter()) {
            // One sequence for the whole statement.
            binder.random_calls += 1;
            args.push(Typed::literal(Value::Int(binder.random_calls), ColumnType::BIGINT));
        }
        let list = Sql::join(args.iter().map(|arg| arg.exact().sql()), ",");
        Ok(Typed::new(sql!("my_rand({})", list), ColumnType::DOUBLE))
    }),
    own("round", (1, 2), |binder, call| binder.rounded(call, "num_round")).null_with_operands(),
    own("sign", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        Ok(Typed::new(sql!("num_sign({})", rounded_number(&args[0], false).sql()), ColumnType::BIGINT))
    }),
    own("truncate", (1, 2), |binder, call| binder.rounded(call, "num_truncate")).null_with_operands(),
];

/// The number that FORMAT shows.
fn formatted(value: &Typed) -> Typed {
    match &value.ty {
        // As a text it would be rounded otherwise.
        ColumnType::Float { .. } => Typed::new(value.real(), ColumnType::DOUBLE),
        ty if class(ty) == Class::Text && !value.is_parameter() => value.number(),
        _ => value.clone(),
    }
}

/// The number that is to be rounded, or (`rounds`: not) whose sign is asked for.
fn rounded_number(value: &Typed, rounds: bool) -> Typed {
    let mut number = value.operand();
    if let ColumnType::Bit(_) | ColumnType::Year = number.ty {
        number.ty = ColumnType::BIGINT_UNSIGNED;
    }
    if class(&value.ty).is_temporal() && rounds {
        number = Typed::new(number.real(), ColumnType::DOUBLE);
    }
    if let ColumnType::Int { unsigned, .. } = number.ty {
        number.ty = ColumnType::Int { kind: IntKind::Big, unsigned, width: None };
    }
    number
}

impl Binder<'_> {
    fn in_base(&mut self, call: &Call) -> SqlResult<Typed> {
        let mut args = self.args(call)?;
        if args[0].is_bytes_literal() {
            args[0] = args[0].number();
        }
        self.by_signature(call, args)
    }

    /// FLOOR and CEILING.
    fn whole(&mut self, call: &Call, ours: &'static str) -> SqlResult<Typed> {
        let number = rounded_number(&self.args(call)?[0], true);
        let (precision, scale) = decimal_digits(&number.ty);
        let digits = u32::from(precision.saturating_sub(scale)) + 1;
        let sql = sql!("{}({})", ours, number.sql());
        Ok(match class(&number.ty) {
            Class::Int => number.computed(),
            Class::Double => Typed::new(sql, ColumnType::DOUBLE),
            // What has more digits than a BIGINT stays a decimal.
            Class::Decimal if digits > 18 => Typed::new(sql!("dec_cast({},65,0)", sql), decimal(digits, 0)),
            _ => Typed::new(sql, ColumnType::BIGINT),
        })
    }

    /// ROUND and TRUNCATE.
    fn rounded(&mut self, call: &Call, ours: &'static str) -> SqlResult<Typed> {
        let args = self.args(call)?;
        let mut number = rounded_number(&args[0], true);
        // A hexadecimal literal is rounded as a text is.
        if args[0].is_bytes_literal() {
            number = Typed::new(number.real(), ColumnType::DOUBLE);
        }
        let (precision, scale) = decimal_digits(&number.ty);
        let is_decimal = class(&number.ty) == Class::Decimal;
        let digits = match args.get(1) {
            None => Sql::from(0),
            // No more than there are to be seen.
            Some(digits) if is_decimal && digits.integer().is_some() => {
                Sql::from(digits.integer().unwrap_or(0).min(scale.into()))
            }
            Some(digits) if digits.has_number() => digits.number().sql(),
            Some(digits) => digits.sql(),
        };
        let sql = sql!("{}({},{})", ours, number.sql(), digits);
        let whole = u32::from(precision.saturating_sub(scale));
        // What is rounded may get one more.
        let more = u32::from(ours == "num_round");
        Ok(match (class(&number.ty), args.get(1)) {
            (Class::Double, _) => Typed::new(sql, ColumnType::DOUBLE),
            // A number of digits that is not known leaves a decimal as many as there were.
            (Class::Decimal, Some(digits)) if !digits.is_literal() => Typed::new(
                sql!("dec_cast({},65,{})", sql, scale),
                decimal(u32::from(precision) + 1, scale.into()),
            ),
            (Class::Decimal, digits) => {
                let kept = match digits.map(Typed::integer) {
                    None => 0,
                    Some(Some(digits)) => digits.clamp(0, scale.into()) as u32,
                    Some(None) => u32::from(scale),
                };
                Typed::new(sql, decimal(whole + kept + more, kept))
            }
            _ => Typed::new(sql, number.ty),
        })
    }
}
