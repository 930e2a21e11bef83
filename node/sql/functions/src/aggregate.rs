//! Aggregate functions: exact sums, and MySQL aggregates that SQLite lacks.

use std::collections::{BTreeMap, HashSet};
use std::ffi::c_int;

use node_error_codes::ER_CUT_VALUE_GROUP_CONCAT;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::session::memory_reservation;
use node_sql_types::error::{SqlError, WarningLevel};
use node_sql_types::numeric_order::{push_decimal_key, time_micros};
use node_sql_types::types::Value;
use node_tables::encoding::Cell;
use num_bigint::BigInt;

use super::big_decimal::BigDecimal;
use super::number::{NumericValue, decimal_text, parse_decimal, rescale, unsigned_from_bits};
use super::sqlite_binding::{Aggregate, AggregateFactory, Args, FunctionResult, NullOrError};
use super::string::{collation_weights, text_or_bytes};

/// Each aggregate's SQL name, argument count and state constructor.
pub(super) const AGGREGATES: &[(&str, c_int, AggregateFactory)] = &[
    ("my_sum", 1, || Box::new(ExactSum { average: false, ..ExactSum::default() })),
    ("my_average", 1, || Box::new(ExactSum { average: true, ..ExactSum::default() })),
    ("my_bit_and", 1, || BitAggregate::boxed(|ones, rows| ones == rows)),
    ("my_bit_or", 1, || BitAggregate::boxed(|ones, _| ones > 0)),
    ("my_bit_xor", 1, || BitAggregate::boxed(|ones, _| ones % 2 == 1)),
    ("my_binary_and", 1, || Box::new(BinaryBitAggregate { all: None, join: |a, b| a & b })),
    ("my_binary_or", 1, || Box::new(BinaryBitAggregate { all: None, join: |a, b| a | b })),
    ("my_binary_xor", 1, || Box::new(BinaryBitAggregate { all: None, join: |a, b| a ^ b })),
    ("my_any_value", 1, || Box::new(AnyValue(None))),
    ("only_row", 1, || Box::new(ScalarSubquery::default())),
    ("my_group_concat", -1, || Box::new(GroupConcat::default())),
];

/// An exact sum of integers and decimals. For an average, the result is `'sum count'`, which `dec_average`
/// divides.
#[derive(Default)]
struct ExactSum {
    total: i128,
    /// The part of the sum that overflowed `total`, at the same scale.
    overflow: BigInt,
    scale: u32,
    count: i128,
    average: bool,
}

impl ExactSum {
    /// Returns the argument at the sum's scale, increasing that scale if needed. Returns `None` if it does
    /// not fit in an `i128`.
    fn scaled_argument(&mut self, args: &Args<'_>) -> FunctionResult<Option<i128>> {
        let out_of_range = || SqlError::value_out_of_range("DECIMAL", "the sum");
        let (value, scale) = match NumericValue::from_cell(args.get(0)).ok_or(NullOrError::Null)? {
            NumericValue::Int(value) => (i128::from(value), 0),
            NumericValue::Decimal(value, scale) => (value, scale),
            NumericValue::BigDecimal(_) => return Ok(None),
            NumericValue::Real(value) => parse_decimal(&format!("{value}")).ok_or_else(out_of_range)?,
        };
        self.increase_scale(scale);
        Ok(rescale(value, scale, self.scale))
    }
    fn increase_scale(&mut self, scale: u32) {
        if scale <= self.scale {
            return;
        }
        if let Some(total) = rescale(self.total, self.scale, scale) {
            self.total = total;
        } else {
            self.overflow += std::mem::take(&mut self.total);
        }
        if self.overflow != BigInt::default() {
            let large = BigDecimal { digits: std::mem::take(&mut self.overflow), scale: self.scale };
            self.overflow = large.digits_at_scale(scale, false);
        }
        self.scale = scale;
    }
    fn add(&mut self, args: &Args<'_>, sign: i128) -> FunctionResult<()> {
        let value = self.scaled_argument(args)?.map(|value| value * sign);
        if let Some(total) = value.and_then(|value| self.total.checked_add(value)) {
            self.total = total;
        } else {
            let number = BigDecimal::parse(args.get(0)).ok_or(NullOrError::Null)?;
            self.increase_scale(number.scale);
            self.overflow += number.digits_at_scale(self.scale, false) * sign;
        }
        self.count += sign;
        Ok(())
    }
}

impl Aggregate for ExactSum {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.add(args, 1)
    }
    fn inverse(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.add(args, -1)
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        let sum = if self.overflow == BigInt::default() {
            decimal_text(self.total, self.scale)
        } else {
            BigDecimal { digits: &self.overflow + self.total, scale: self.scale }
                .to_value()?
                .text()
                .into_owned()
        };
        Ok(match (self.count, self.average) {
            (0, _) => Value::Null,
            (_, false) => Value::Text(sum),
            (count, true) => Value::Text(format!("{sum} {count}")),
        })
    }
}

/// BIT_AND, BIT_OR and BIT_XOR on integers, computed by counting the rows in which each bit is set.
struct BitAggregate {
    ones: [u64; 64],
    rows: u64,
    /// Decides a result bit from the number of rows that have it set and the total number of rows.
    is_bit_set: fn(u64, u64) -> bool,
}

impl BitAggregate {
    fn boxed(set: fn(u64, u64) -> bool) -> Box<dyn Aggregate> {
        Box::new(Self { ones: [0; 64], rows: 0, is_bit_set: set })
    }
}

impl Aggregate for BitAggregate {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        let value = args.int(0)?;
        self.ones.iter_mut().enumerate().for_each(|(bit, ones)| *ones += (value >> bit & 1) as u64);
        self.rows += 1;
        Ok(())
    }
    fn inverse(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        let value = args.int(0)?;
        self.ones.iter_mut().enumerate().for_each(|(bit, ones)| *ones -= (value >> bit & 1) as u64);
        self.rows -= 1;
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        let bits = self.ones.iter().enumerate();
        Ok(unsigned_from_bits(
            bits.fold(0, |all, (bit, ones)| all | i64::from((self.is_bit_set)(*ones, self.rows)) << bit),
        ))
    }
}

/// BIT_AND, BIT_OR and BIT_XOR on binary strings, which must have equal lengths.
struct BinaryBitAggregate {
    all: Option<Vec<u8>>,
    join: fn(u8, u8) -> u8,
}

impl Aggregate for BinaryBitAggregate {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        let bytes = args.bytes(0)?;
        let join = self.join;
        match &mut self.all {
            None => self.all = Some(bytes.into_owned()),
            Some(all) if all.len() == bytes.len() => {
                all.iter_mut().zip(&*bytes).for_each(|(one, other)| *one = join(*one, *other));
            }
            Some(_) => return Err(SqlError::invalid_bitwise_operands_size().into()),
        }
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        Ok(self.all.clone().map_or(Value::Null, Value::Bytes))
    }
}

struct AnyValue(Option<Value>);

impl Aggregate for AnyValue {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.0.get_or_insert_with(|| args.get(0).to_value());
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        Ok(self.0.take().into())
    }
}

/// Returns the value of a scalar subquery, and fails if it has more than one row.
#[derive(Default)]
struct ScalarSubquery {
    value: Option<Value>,
    multiple_rows: bool,
}

impl Aggregate for ScalarSubquery {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.multiple_rows |= self.value.replace(args.get(0).to_value()).is_some();
        Ok(())
    }
    fn finish(&mut self, ctx: &SessionContext) -> FunctionResult {
        let value = self.value.take();
        if !self.multiple_rows {
            return Ok(value.into());
        }
        let error = SqlError::subquery_no_1_row();
        let mut session = ctx.session.lock();
        if !session.statement.ignore_errors {
            return Err(error.into());
        }
        session.add_condition(WarningLevel::Warning, &error);
        Err(NullOrError::Null)
    }
}

/// The state of GROUP_CONCAT, which is called as `my_group_concat(separator, mode, value, collation, …)`. The mode is
/// `all`, `distinct`, or `sorted` for DISTINCT without ORDER BY.
#[derive(Default)]
struct GroupConcat {
    /// The concatenated values so far. They are kept as bytes, so that invalid UTF-8 produces a binary
    /// result.
    text: Option<Vec<u8>>,
    distinct_keys: HashSet<RowKey>,
    sorted: BTreeMap<RowKey, Vec<u8>>,
    separator: Vec<u8>,
    buffered_bytes: usize,
    /// Rows were omitted because `MAX_BUFFERED_BYTES` was reached.
    truncated: bool,
}

/// The sort key of each argument.
type RowKey = Vec<Vec<u8>>;

/// Returns a key that sorts like the value.
fn sort_key(value: Cell<'_>, text: &[u8], collation: &str) -> Vec<u8> {
    let mut key = Vec::new();
    match (value, collation) {
        (Cell::Int(number), _) => key.extend((number ^ i64::MIN).to_be_bytes()),
        (Cell::Double(_), _) | (_, "dec") => push_decimal_key(text, &mut key),
        (_, "time") => key.extend((time_micros(text) ^ i64::MIN).to_be_bytes()),
        _ => key = collation_weights(text, collation),
    }
    key
}

/// Maximum bytes buffered before `group_concat_max_len` is applied.
const MAX_BUFFERED_BYTES: usize = 64 << 20;

impl Aggregate for GroupConcat {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        let (separator, mode, positions) = (args.bytes(0)?, args.text(1)?, (2..args.len()).step_by(2));
        let mut value = args.bytes(2)?;
        args.check_memory_limit(value.len())?;
        for at in positions.clone().skip(1) {
            let part = args.bytes(at)?;
            args.check_memory_limit(value.len() + part.len())?;
            value.to_mut().extend_from_slice(&part);
        }
        let key = || -> FunctionResult<RowKey> {
            positions.map(|at| Ok(sort_key(args.get(at), &args.bytes(at)?, &args.text(at + 1)?))).collect()
        };
        if self.buffered_bytes >= MAX_BUFFERED_BYTES {
            self.truncated = true;
            return Ok(());
        }
        let before = self.buffered_bytes;
        self.buffered_bytes += value.len() + separator.len();
        memory_reservation::reserve_memory(self.buffered_bytes)?;
        if mode == "distinct" {
            if !self.distinct_keys.insert(key()?) {
                self.buffered_bytes = before;
                return Ok(());
            }
        } else if mode == "sorted" {
            let key = key()?;
            if self.sorted.contains_key(&key) {
                self.buffered_bytes = before;
            }
            self.sorted.entry(key).or_insert_with(|| value.into_owned());
            self.separator = separator.into_owned();
            return Ok(());
        }
        match &mut self.text {
            None => self.text = Some(value.into_owned()),
            Some(text) => {
                text.extend_from_slice(&separator);
                text.extend_from_slice(&value);
            }
        }
        Ok(())
    }
    fn finish(&mut self, ctx: &SessionContext) -> FunctionResult {
        if !self.sorted.is_empty() {
            let values: Vec<Vec<u8>> = std::mem::take(&mut self.sorted).into_values().collect();
            self.text = Some(values.join(&*self.separator));
        }
        let mut text = self.text.take().ok_or(NullOrError::Null)?;
        let mut session = ctx.session.lock();
        let limit = session.variables.get_int("group_concat_max_len");
        let limit = usize::try_from(limit).unwrap_or(MAX_BUFFERED_BYTES);
        if text.len() > limit || self.truncated {
            text.truncate(std::str::from_utf8(&text).map_or(limit, |text| text.floor_char_boundary(limit)));
            session.warn(WarningLevel::Warning, ER_CUT_VALUE_GROUP_CONCAT, "A row was cut by GROUP_CONCAT()");
        }
        Ok(text_or_bytes(text))
    }
}
