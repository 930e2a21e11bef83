//! Aggregates: exact sums, and what SQLite has no counterpart of.

use std::collections::{BTreeMap, HashSet};
use std::ffi::c_int;

use node_sql_catalog::context::{Context, Level};
use node_sql_catalog::encoding::Cell;
use node_sql_catalog::large;
use node_sql_types::error::SqlError;
use node_sql_types::numeric_order::{push_decimal_key, time_micros};
use node_sql_types::types::Value;
use num_bigint::BigInt;

use super::number::{Number, decimal_text, parse_decimal, rescale, unsigned};
use super::raw::{Aggregate, Args, MakeAggregate, Outcome, Stop};
use super::text::{text_or_bytes, weights};
use super::wide::Wide;

/// `(name, arguments, state)`.
pub(super) const AGGREGATES: &[(&str, c_int, MakeAggregate)] = &[
    ("my_sum", 1, || Box::new(Sum { average: false, ..Sum::default() })),
    ("my_average", 1, || Box::new(Sum { average: true, ..Sum::default() })),
    ("my_sum_real", 1, || Box::new(RealSum { average: false, ..RealSum::default() })),
    ("my_avg_real", 1, || Box::new(RealSum { average: true, ..RealSum::default() })),
    ("my_bit_and", 1, || Bits::with(|ones, rows| ones == rows)),
    ("my_bit_or", 1, || Bits::with(|ones, _| ones > 0)),
    ("my_bit_xor", 1, || Bits::with(|ones, _| ones % 2 == 1)),
    ("my_binary_and", 1, || Box::new(BinaryBits { all: None, join: |a, b| a & b })),
    ("my_binary_or", 1, || Box::new(BinaryBits { all: None, join: |a, b| a | b })),
    ("my_binary_xor", 1, || Box::new(BinaryBits { all: None, join: |a, b| a ^ b })),
    ("my_stddev_pop", 1, || Box::new(Spread { root: true, ..Spread::default() })),
    ("my_stddev_samp", 1, || Box::new(Spread { root: true, sample: true, ..Spread::default() })),
    ("my_var_pop", 1, || Box::new(Spread::default())),
    ("my_var_samp", 1, || Box::new(Spread { sample: true, ..Spread::default() })),
    ("my_any_value", 1, || Box::new(AnyValue(None))),
    ("only_row", 1, || Box::new(OnlyRow::default())),
    ("my_group_concat", 3, || Box::new(GroupConcat::default())),
];

/// An exact sum of integers and decimals; for an average `'sum count'`, which `dec_average` reads.
#[derive(Default)]
struct Sum {
    total: i128,
    /// What had no room in it, at the same scale.
    large: BigInt,
    scale: u32,
    count: i128,
    average: bool,
}

impl Sum {
    /// A value in the scale of the sum, which grows with it; `None` if it has too many digits.
    fn scaled(&mut self, args: &Args<'_>) -> Outcome<Option<i128>> {
        let out_of_range = || SqlError::value_out_of_range("DECIMAL", "the sum");
        let (value, scale) = match Number::of(args.get(0)).ok_or(Stop::Null)? {
            Number::Int(value) => (i128::from(value), 0),
            Number::Dec(value, scale) => (value, scale),
            Number::Long(_) => return Ok(None),
            Number::Real(value) => parse_decimal(&format!("{value}")).ok_or_else(out_of_range)?,
        };
        self.grow(scale);
        Ok(rescale(value, scale, self.scale))
    }
    fn grow(&mut self, scale: u32) {
        if scale <= self.scale {
            return;
        }
        if let Some(total) = rescale(self.total, self.scale, scale) {
            self.total = total;
        } else {
            self.large += std::mem::take(&mut self.total);
        }
        if self.large != BigInt::default() {
            let large = Wide { digits: std::mem::take(&mut self.large), scale: self.scale };
            self.large = large.at(scale, false);
        }
        self.scale = scale;
    }
    fn add(&mut self, args: &Args<'_>, sign: i128) -> Outcome<()> {
        let value = self.scaled(args)?.map(|value| value * sign);
        if let Some(total) = value.and_then(|value| self.total.checked_add(value)) {
            self.total = total;
        } else {
            let number = Wide::read(args.get(0)).ok_or(Stop::Null)?;
            self.grow(number.scale);
            self.large += number.at(self.scale, false) * sign;
        }
        self.count += sign;
        Ok(())
    }
}

impl Aggregate for Sum {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        self.add(args, 1)
    }
    fn undo(&mut self, args: &Args<'_>) -> Outcome<()> {
        self.add(args, -1)
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        let sum = if self.large == BigInt::default() {
            decimal_text(self.total, self.scale)
        } else {
            Wide { digits: &self.large + self.total, scale: self.scale }.shown()?.text().into_owned()
        };
        Ok(match (self.count, self.average) {
            (0, _) => Value::Null,
            (_, false) => Value::Text(sum),
            (count, true) => Value::Text(format!("{sum} {count}")),
        })
    }
}

#[derive(Default)]
struct RealSum {
    total: f64,
    count: u64,
    average: bool,
}

impl Aggregate for RealSum {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        self.total += args.double(0)?;
        self.count += 1;
        Ok(())
    }
    fn undo(&mut self, args: &Args<'_>) -> Outcome<()> {
        self.total -= args.double(0)?;
        self.count -= 1;
        Ok(())
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        Ok(match (self.count, self.average) {
            (0, _) => Value::Null,
            (_, false) => self.total.into(),
            (count, true) => (self.total / count as f64).into(),
        })
    }
}

/// How many rows have each bit.
struct Bits {
    ones: [u64; 64],
    rows: u64,
    /// Whether the result has a bit that so many rows have, of so many.
    set: fn(u64, u64) -> bool,
}

impl Bits {
    fn with(set: fn(u64, u64) -> bool) -> Box<dyn Aggregate> {
        Box::new(Self { ones: [0; 64], rows: 0, set })
    }
}

impl Aggregate for Bits {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        let value = args.int(0)?;
        self.ones.iter_mut().enumerate().for_each(|(bit, ones)| *ones += (value >> bit & 1) as u64);
        self.rows += 1;
        Ok(())
    }
    fn undo(&mut self, args: &Args<'_>) -> Outcome<()> {
        let value = args.int(0)?;
        self.ones.iter_mut().enumerate().for_each(|(bit, ones)| *ones -= (value >> bit & 1) as u64);
        self.rows -= 1;
        Ok(())
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        let bits = self.ones.iter().enumerate();
        Ok(unsigned(bits.fold(0, |all, (bit, ones)| all | i64::from((self.set)(*ones, self.rows)) << bit)))
    }
}

/// The same of binary strings, which have to be equally long.
struct BinaryBits {
    all: Option<Vec<u8>>,
    join: fn(u8, u8) -> u8,
}

impl Aggregate for BinaryBits {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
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
    fn finish(&mut self, _: &Context) -> Outcome {
        Ok(self.all.clone().map_or(Value::Null, Value::Bytes))
    }
}

/// Variance and standard deviation, in one pass without cancellation (Welford).
#[derive(Default)]
struct Spread {
    count: u64,
    mean: f64,
    squares: f64,
    sample: bool,
    root: bool,
}

impl Aggregate for Spread {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        let value = args.double(0)?;
        self.count += 1;
        let from_old = value - self.mean;
        self.mean += from_old / self.count as f64;
        self.squares += from_old * (value - self.mean);
        Ok(())
    }
    fn undo(&mut self, args: &Args<'_>) -> Outcome<()> {
        let (value, count) = (args.double(0)?, self.count as f64);
        self.count -= 1;
        if self.count == 0 {
            (self.mean, self.squares) = (0.0, 0.0);
            return Ok(());
        }
        let from_new = value - self.mean;
        self.mean = (count * self.mean - value) / (count - 1.0);
        self.squares = (self.squares - from_new * (value - self.mean)).max(0.0);
        Ok(())
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        let over = self.count.saturating_sub(u64::from(self.sample));
        if over == 0 {
            return Err(Stop::Null);
        }
        let variance = self.squares / over as f64;
        if !variance.is_finite() {
            return Err(SqlError::new(1690, "DOUBLE value is out of range in 'std()'").into());
        }
        Ok(if self.root { variance.sqrt() } else { variance }.into())
    }
}

struct AnyValue(Option<Value>);

impl Aggregate for AnyValue {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        self.0.get_or_insert_with(|| args.get(0).value());
        Ok(())
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        Ok(self.0.take().into())
    }
}

/// The value of a subquery that stands for one.
#[derive(Default)]
struct OnlyRow {
    value: Option<Value>,
    several: bool,
}

impl Aggregate for OnlyRow {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        self.several |= self.value.replace(args.get(0).value()).is_some();
        Ok(())
    }
    fn finish(&mut self, ctx: &Context) -> Outcome {
        let value = self.value.take();
        if !self.several {
            return Ok(value.into());
        }
        let error = SqlError::subquery_no_1_row();
        let mut session = ctx.session.lock();
        if !session.ignores {
            return Err(error.into());
        }
        session.note(Level::Warning, &error);
        Err(Stop::Null)
    }
}

/// `my_group_concat(value, separator, collation to be distinct by, or '')`. Distinct values come in their order, or, with `=`
/// before the collation, as they are given.
#[derive(Default)]
struct GroupConcat {
    /// Bytes that are no text are none in the result either.
    text: Option<Vec<u8>>,
    seen: HashSet<Vec<u8>>,
    sorted: BTreeMap<Vec<u8>, Vec<u8>>,
    separator: Vec<u8>,
    gathered: usize,
    /// Rows were left out because `MAX_GATHERED` was reached.
    cut: bool,
}

/// Bytes that sort as the values of a column do.
fn sort_key(value: Cell<'_>, text: &[u8], collation: &str) -> Vec<u8> {
    let mut key = Vec::new();
    match (value, collation) {
        (Cell::Int(number), _) => key.extend((number ^ i64::MIN).to_be_bytes()),
        (Cell::Double(_), _) | (_, "dec") => push_decimal_key(text, &mut key),
        (_, "time") => key.extend((time_micros(text) ^ i64::MIN).to_be_bytes()),
        _ => key = weights(text, collation),
    }
    key
}

/// Most bytes gathered before `group_concat_max_len` is looked at.
const MAX_GATHERED: usize = 64 << 20;

impl Aggregate for GroupConcat {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        let (value, separator, distinct) = (args.bytes(0)?, args.bytes(1)?, args.text(2)?);
        if self.gathered >= MAX_GATHERED {
            self.cut = true;
            return Ok(());
        }
        let before = self.gathered;
        self.gathered += value.len() + separator.len();
        large::hold(self.gathered)?;
        if let Some(collation) = distinct.strip_prefix('=') {
            if !self.seen.insert(weights(&value, collation)) {
                self.gathered = before;
                return Ok(());
            }
        } else if !distinct.is_empty() {
            let key = sort_key(args.get(0), &value, &distinct);
            if self.sorted.contains_key(&key) {
                self.gathered = before;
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
    fn finish(&mut self, ctx: &Context) -> Outcome {
        if !self.sorted.is_empty() {
            let values: Vec<Vec<u8>> = std::mem::take(&mut self.sorted).into_values().collect();
            self.text = Some(values.join(&*self.separator));
        }
        let mut text = self.text.take().ok_or(Stop::Null)?;
        let mut session = ctx.session.lock();
        let limit = session.variables.number("group_concat_max_len");
        let limit = usize::try_from(limit).unwrap_or(MAX_GATHERED);
        if text.len() > limit || self.cut {
            text.truncate(std::str::from_utf8(&text).map_or(limit, |text| text.floor_char_boundary(limit)));
            session.warn(Level::Warning, 1260, "A row was cut by GROUP_CONCAT()");
        }
        Ok(text_or_bytes(text))
    }
}
