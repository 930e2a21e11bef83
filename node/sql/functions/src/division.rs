//! The scale of a decimal quotient.

use node_tables::encoding::Cell;

use super::sqlite_binding::{Args, FunctionResult};

/// Returns the internal scale of a quotient, given the scales of its operands. MySQL computes decimals in
/// groups of nine digits.
pub fn quotient_scale(dividend: u8, divisor: u8, increment: u8) -> u8 {
    let round_up_to_nine = |digits: u8| digits.div_ceil(9) * 9;
    let (padded, actual) = (round_up_to_nine(dividend) + round_up_to_nine(divisor), dividend + divisor);
    round_up_to_nine(padded + increment.saturating_sub(padded - actual)).min(72)
}

/// Returns the scale of the quotient of the first two arguments. The third is `div_precision_increment`.
pub(super) fn scale_of_quotient(args: &Args<'_>) -> FunctionResult<u32> {
    let scale = |at| match args.get(at) {
        Cell::Text(digits) => digits.iter().rev().position(|digit| *digit == b'.').unwrap_or(0).min(72) as u8,
        _ => 0,
    };
    Ok(quotient_scale(scale(0), scale(1), args.int(2)? as u8).into())
}
