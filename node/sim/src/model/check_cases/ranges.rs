//! The cases for read ranges (RFC 18).

use super::*;

/// Returns two transactions: one has read a range, and the other inserts a key into that range.
fn range_and_insert() -> Vec<ModelTxnSpec> {
    vec![txn().range(&[X, Y]).write(Z), txn().write(Y)]
}

/// Returns two transactions that have read the same range, and insert different keys into it.
fn double_booking() -> Vec<ModelTxnSpec> {
    vec![txn().range(&[X, Y]).write(X), txn().range(&[X, Y]).write(Y)]
}

/// Like `range_and_insert`, but a third transaction updates the inserted row.
fn range_insert_update() -> Vec<ModelTxnSpec> {
    vec![txn().range(&[X, Y]).write(Z), txn().write(Y), txn().write_with_base(Y, BaseVersion::Of(1))]
}

pub(super) fn range_cases() -> Vec<ModelCheckCase> {
    let (pair, bookings) = (|| three_node_setup(range_and_insert()), || three_node_setup(double_booking()));
    let split = || six_node_setup(double_booking()).with_initial_votes(&SPLITS[..1]);
    let after_reader = vec![txn().range(&[X, Y]).write(Z), txn().write(Y).after_chosen(T1)];
    let late = &[ORDER, EXCLUSIVITY, RECOVERY];
    vec![
        bug_case("Q1 a range ignores committed writes, N=3", pair(), &[RangeIgnoresCommits], late),
        bug_case("Q2 a write ignores an accepted range, N=3", pair(), &[WriteIgnoresRanges], late),
        bug_case("Q3 ranges tested in the second round, N=3", pair(), &[SecondRoundTestsChecks], STUCK),
        standard_tier_case("N=3 range against insert", pair()).expect_reachable(&[BOTH_COMMIT]),
        standard_tier_case("N=3 two ranges, two inserts", bookings()).expect_reachable(USUAL_WITNESSES),
        standard_tier_case("N=6 two ranges, two inserts, from 3-3", split())
            .expect_reachable(RECOVERY_WITNESSES),
        standard_tier_case("N=3 an insert that has seen the range's reader", three_node_setup(after_reader))
            .expect_reachable(&[ALL_COMMITTED]),
        standard_tier_case("N=3 range, insert, update", three_node_setup(range_insert_update()))
            .bounded_by(Depth(12)),
    ]
}
