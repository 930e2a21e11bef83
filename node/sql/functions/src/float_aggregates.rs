//! Floating-point sums, averages and variances.

use std::collections::VecDeque;
use std::ffi::c_int;

use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlError;

use super::sqlite_binding::{Aggregate, AggregateFactory, Args, FunctionResult, NullOrError};

/// Each aggregate has a second form for use as a window function.
pub(super) const AGGREGATES: &[(&str, c_int, AggregateFactory)] = &[
    ("my_sum_real", 1, || Box::<Sum<false>>::default()),
    ("window_sum_real", 1, || Box::<Frame<Sum<false>>>::default()),
    ("my_avg_real", 1, || Box::<Sum<true>>::default()),
    ("window_avg_real", 1, || Box::<Frame<Sum<true>>>::default()),
    ("my_stddev_pop", 1, || Box::<Variance<false, true>>::default()),
    ("window_stddev_pop", 1, || Box::<Frame<Variance<false, true>>>::default()),
    ("my_stddev_samp", 1, || Box::<Variance<true, true>>::default()),
    ("window_stddev_samp", 1, || Box::<Frame<Variance<true, true>>>::default()),
    ("my_var_pop", 1, || Box::<Variance<false, false>>::default()),
    ("window_var_pop", 1, || Box::<Frame<Variance<false, false>>>::default()),
    ("my_var_samp", 1, || Box::<Variance<true, false>>::default()),
    ("window_var_samp", 1, || Box::<Frame<Variance<true, false>>>::default()),
];

trait Accumulator: Default {
    fn add(&mut self, value: f64);
    fn result(&self) -> FunctionResult;
}

impl<A: Accumulator> Aggregate for A {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        args.double(0).map(|value| self.add(value))
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        self.result()
    }
}

/// The values of a window frame. Like MySQL, this starts again when a row leaves, because subtracting the row would
/// leave its rounding error in all later results.
#[derive(Default)]
struct Frame<A> {
    values: VecDeque<f64>,
    accumulator: A,
    /// The number of values that the accumulator has.
    added: usize,
}

impl<A: Accumulator> Aggregate for Frame<A> {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        args.double(0).map(|value| self.values.push_back(value))
    }
    fn inverse(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        // A NULL was never added.
        args.double(0)?;
        self.values.pop_front();
        (self.accumulator, self.added) = (A::default(), 0);
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        self.values.range(self.added..).for_each(|value| self.accumulator.add(*value));
        self.added = self.values.len();
        self.accumulator.result()
    }
}

#[derive(Default)]
struct Sum<const IS_AVERAGE: bool> {
    total: f64,
    count: u64,
}

impl<const IS_AVERAGE: bool> Accumulator for Sum<IS_AVERAGE> {
    fn add(&mut self, value: f64) {
        self.total += value;
        self.count += 1;
    }
    fn result(&self) -> FunctionResult {
        let divisor = if IS_AVERAGE { self.count as f64 } else { 1.0 };
        Ok((self.count > 0).then(|| self.total / divisor).into())
    }
}

/// Uses Welford's one-pass algorithm, which is numerically stable.
#[derive(Default)]
struct Variance<const IS_SAMPLE: bool, const IS_DEVIATION: bool> {
    count: u64,
    mean: f64,
    squares: f64,
}

impl<const IS_SAMPLE: bool, const IS_DEVIATION: bool> Accumulator for Variance<IS_SAMPLE, IS_DEVIATION> {
    fn add(&mut self, value: f64) {
        self.count += 1;
        let from_old = value - self.mean;
        self.mean += from_old / self.count as f64;
        self.squares += from_old * (value - self.mean);
    }
    fn result(&self) -> FunctionResult {
        let divisor = self.count.saturating_sub(u64::from(IS_SAMPLE));
        if divisor == 0 {
            return Err(NullOrError::Null);
        }
        let variance = self.squares / divisor as f64;
        if !variance.is_finite() {
            return Err(SqlError::value_out_of_range("DOUBLE", "std()").into());
        }
        Ok(if IS_DEVIATION { variance.sqrt() } else { variance }.into())
    }
}
