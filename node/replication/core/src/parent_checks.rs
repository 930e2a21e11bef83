//! Read checks that require a row only to exist, for the parents of foreign keys (`docs/rfcs/0009-foreign-keys.md`).
//!
//! A parent check conflicts with a deletion or a seal of its key that the transaction has not seen, but not with an
//! update. It is a [`ReadCheck`] with a reserved base.

use crate::ids::{Height, Key, KeyVersion, TxnId};
use crate::txn::{ReadCheck, Txn};

/// Returns the base that marks a parent check. No real version has its transaction, and no floor has an odd height.
pub fn base() -> KeyVersion {
    KeyVersion { height: Height(1), txn: TxnId::default() }
}

/// Returns whether a read check with this base is a parent check.
pub fn is_parent_check(check_base: Option<KeyVersion>) -> bool {
    check_base == Some(base())
}

/// Returns whether `writer` may delete or seal a key on which `child` has a parent check. If the writes of a large
/// transaction are not loaded, the key ranges that summarize them are compared instead.
pub(crate) fn removes_parent(writer: &Txn, child: &Txn) -> bool {
    let is_parent = |check: &ReadCheck| is_parent_check(check.base);
    match &writer.bulk {
        Some(bulk) if writer.writes.is_empty() => bulk.ranges.iter().any(|range| {
            let from = &child.checks[child.checks.partition_point(|check| check.key < range.first)..];
            from.iter().take_while(|check| check.key <= range.last).any(is_parent)
        }),
        _ => {
            let removes = |key: &Key| {
                let written = writer.writes.binary_search_by(|write| write.key.cmp(key));
                written.is_ok_and(|at| writer.writes[at].value.is_none() || find_check(writer, key).is_some())
            };
            // Iterate over the shorter list, because either transaction may be large.
            if writer.writes.len() < child.checks.len() {
                let mut keys = writer.writes.iter().map(|write| &write.key);
                keys.any(|key| find_check(child, key).is_some_and(is_parent) && removes(key))
            } else {
                child.checks.iter().any(|check| is_parent(check) && removes(&check.key))
            }
        }
    }
}

fn find_check<'a>(txn: &'a Txn, key: &Key) -> Option<&'a ReadCheck> {
    txn.checks.binary_search_by(|check| check.key.cmp(key)).ok().map(|found| &txn.checks[found])
}
