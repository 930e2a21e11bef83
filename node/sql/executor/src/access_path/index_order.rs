//! Decides whether an index provides the order of ORDER BY.
//!
//! All key parts are stored in ascending order. A scan gives an index with mixed directions its declared order by
//! reading one group of entries at a time.

use node_tables::definition::{IndexDef, TableDef};

use super::{Constraint, OrderTerm};

/// See the fields of the same names in [`super::AccessPath`].
#[derive(Clone, Copy, Default)]
pub(super) struct ScanDirection {
    pub(super) descending: bool,
    pub(super) reversed_parts: u32,
}

/// Returns how to read an index in the requested order, if that is possible. A column that is compared with an IN
/// list has several values, so unlike the other `equalities` it still affects the order.
pub(super) fn direction_for_order(
    table: &TableDef,
    index: &IndexDef,
    equalities: &[Constraint],
    order: &[OrderTerm],
) -> Option<ScanDirection> {
    if !order.is_empty() && index.prefixes.iter().any(Option::is_some) {
        return None;
    }
    let varies = |column: usize| !equalities.iter().any(|it| it.column == column && !it.is_in);
    let mut parts = table.sorted_key_parts(index).enumerate().filter(|(_, column)| varies(*column));
    // For each key part, whether it is read backwards. A constant part is read like the next one.
    let (mut backwards, mut inverts_declared) = (Vec::new(), Vec::new());
    for term in order.iter().filter(|term| varies(term.column)) {
        let (part, _) = parts.next().filter(|(_, column)| *column == term.column)?;
        backwards.resize(part + 1, term.descending);
        inverts_declared.push(term.descending != (index.descending.get(part) == Some(&true)));
    }
    let descending = backwards.last() == Some(&true);
    let reversed_parts = backwards.iter().rev().fold(0, |mask, it| mask << 1 | u32::from(*it != descending));
    inverts_declared.dedup();
    let is_supported =
        reversed_parts == 0 || inverts_declared.len() == 1 && !equalities.iter().any(|it| it.is_in);
    is_supported.then_some(ScanDirection { descending, reversed_parts })
}
