//! Tests that each anomaly is detected and that valid histories pass.

use std::collections::BTreeMap;

use super::bank::{self, BalanceRead, FinalBalances, Transfer};
use super::list_append::{self, History, Isolation, ListAction, Operation, Transaction};
use super::unique_inserts::{self, InsertAttempt};
use super::{AnomalyKind, ClientOutcome, Micros};

/// Builds a transaction; every operation takes one tick.
struct TransactionBuilder(Transaction);

fn transaction_on(place: usize, began: Micros) -> TransactionBuilder {
    TransactionBuilder(Transaction {
        client: 0,
        connection: began * 10 + u64::try_from(place).expect("small"),
        instance: place,
        began,
        ended: began,
        outcome: ClientOutcome::Committed,
        fresh: true,
        isolation: Isolation::RepeatableRead,
        operations: Vec::new(),
    })
}

impl TransactionBuilder {
    fn push_action(mut self, action: ListAction) -> TransactionBuilder {
        let began = self.0.ended;
        self.0.ended = began + 1;
        self.0.operations.push(Operation { began, ended: began + 1, action });
        self
    }
    fn append(self, list: u32, element: u32) -> TransactionBuilder {
        self.push_action(ListAction::Append { list, element })
    }
    fn read(self, list: u32, elements: &[u32]) -> TransactionBuilder {
        self.push_action(ListAction::Read { list, elements: elements.to_vec(), locking: false })
    }
    fn lock(self, list: u32, elements: &[u32]) -> TransactionBuilder {
        self.push_action(ListAction::Read { list, elements: elements.to_vec(), locking: true })
    }
    /// Sets the end time of the transaction.
    fn until(mut self, ended: Micros) -> TransactionBuilder {
        self.0.ended = ended;
        self
    }
    /// Makes all operations so far part of one statement.
    fn in_one_statement(mut self) -> TransactionBuilder {
        for operation in &mut self.0.operations {
            (operation.began, operation.ended) = (self.0.began, self.0.ended);
        }
        self
    }
    fn outcome(mut self, outcome: ClientOutcome) -> TransactionBuilder {
        self.0.outcome = outcome;
        self
    }
    fn isolation(mut self, isolation: Isolation) -> TransactionBuilder {
        self.0.isolation = isolation;
        self
    }
    fn snapshot_isolation(self) -> TransactionBuilder {
        self.isolation(Isolation::Snapshot)
    }
    fn stale(mut self) -> TransactionBuilder {
        self.0.fresh = false;
        self
    }
    fn connection(mut self, connection: u64) -> TransactionBuilder {
        self.0.connection = connection;
        self
    }
}

fn history(one_order: bool, builders: Vec<TransactionBuilder>, ends: &[(u32, &[u32])]) -> History {
    History {
        instances: vec!["a".into(), "b".into(), "c".into()],
        total_order: one_order,
        transactions: builders.into_iter().map(|builders| builders.0).collect(),
        final_lists: ends
            .iter()
            .map(|(list, elements)| (*list, elements.to_vec()))
            .collect::<BTreeMap<_, _>>(),
    }
}

fn kinds(history: &History) -> Vec<AnomalyKind> {
    let mut kinds: Vec<AnomalyKind> =
        list_append::check(history).into_iter().map(|anomaly| anomaly.kind).collect();
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

/// Returns the anomalies found in single-master mode and in multi-master mode.
fn anomalies_in_both_modes(
    builders: impl Fn() -> Vec<TransactionBuilder>,
    ends: &[(u32, &[u32])],
) -> [Vec<AnomalyKind>; 2] {
    [true, false].map(|one_order| kinds(&history(one_order, builders(), ends)))
}

fn assert_anomaly(kind: AnomalyKind, builders: impl Fn() -> Vec<TransactionBuilder>, ends: &[(u32, &[u32])]) {
    assert_eq!(anomalies_in_both_modes(builders, ends), [vec![kind], vec![kind]]);
}

fn assert_no_anomaly(builders: impl Fn() -> Vec<TransactionBuilder>, ends: &[(u32, &[u32])]) {
    assert_eq!(anomalies_in_both_modes(builders, ends), [vec![], vec![]]);
}

const LONG: Micros = 1_000;

#[test]
fn serial_history_is_clean() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).append(2, 12),
            transaction_on(1, 20).read(1, &[11]).read(2, &[12]).append(1, 13),
            transaction_on(2, 30).lock(1, &[11, 13]).append(1, 14).read(1, &[11, 13, 14]),
            transaction_on(0, 40).read(1, &[11, 13, 14]).read(2, &[12]).read(3, &[]),
        ]
    };
    assert_no_anomaly(builders, &[(1, &[11, 13, 14]), (2, &[12])]);
}

#[test]
fn missing_acknowledged_append_is_a_lost_write() {
    assert_anomaly(
        AnomalyKind::LostWrite,
        || vec![transaction_on(0, 10).append(1, 11), transaction_on(1, 20).append(1, 12)],
        &[(1, &[12])],
    );
}

#[test]
fn transaction_with_unknown_outcome_must_be_atomic() {
    let builders = || vec![transaction_on(0, 10).append(1, 11).append(2, 12).outcome(ClientOutcome::Unknown)];
    assert_no_anomaly(builders, &[(1, &[11]), (2, &[12])]);
    assert_no_anomaly(builders, &[(1, &[]), (2, &[])]);
    assert_anomaly(AnomalyKind::LostWrite, builders, &[(1, &[11]), (2, &[])]);
}

#[test]
fn rejected_append_in_final_list_is_detected() {
    let builders = || vec![transaction_on(0, 10).append(1, 11).outcome(ClientOutcome::Refused)];
    assert_anomaly(AnomalyKind::RefusedPresent, builders, &[(1, &[11])]);
    assert_no_anomaly(builders, &[(1, &[])]);
}

#[test]
fn garbage_and_duplicate_elements_are_detected() {
    assert_anomaly(AnomalyKind::Garbage, Vec::new, &[(1, &[77])]);
    assert_anomaly(AnomalyKind::Duplicate, || vec![transaction_on(0, 10).append(1, 11)], &[(1, &[11, 11])]);
}

#[test]
fn incompatible_list_order_is_detected() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).until(LONG),
            transaction_on(1, 10).append(1, 12).until(LONG),
            transaction_on(2, 20).read(1, &[12, 11]).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::IncompatibleOrder, builders, &[(1, &[11, 12])]);
    assert_no_anomaly(builders, &[(1, &[12, 11])]);
}

#[test]
fn read_of_a_refused_append_is_dirty() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).outcome(ClientOutcome::Refused),
            transaction_on(1, 11).read(1, &[11]),
        ]
    };
    assert_anomaly(AnomalyKind::DirtyRead, builders, &[(1, &[])]);
}

#[test]
fn read_between_two_appends_of_one_transaction_is_intermediate() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).append(1, 12),
            transaction_on(1, 11).read(1, &[11]).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::IntermediateRead, builders, &[(1, &[11, 12])]);
}

#[test]
fn transaction_sees_its_own_appends() {
    assert_anomaly(
        AnomalyKind::OwnWriteNotSeen,
        || vec![transaction_on(0, 10).append(1, 11).read(1, &[])],
        &[(1, &[11])],
    );
    assert_anomaly(
        AnomalyKind::OwnWriteNotSeen,
        || vec![transaction_on(0, 10).read(1, &[11]).append(1, 11)],
        &[(1, &[11])],
    );
}

#[test]
fn interleaved_writes_are_dirty_g0() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).append(2, 21).until(LONG),
            transaction_on(1, 10).append(1, 12).append(2, 22).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::DirtyWrite, builders, &[(1, &[11, 12]), (2, &[22, 21])]);
    assert_no_anomaly(builders, &[(1, &[11, 12]), (2, &[21, 22])]);
}

#[test]
fn two_transactions_that_read_from_each_other_are_g1c() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).read(2, &[21]).until(LONG),
            transaction_on(0, 10).connection(2).append(2, 21).read(1, &[11]).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::CircularFlow, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn half_of_a_transaction_in_one_snapshot_is_a_fractured_read() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).append(2, 21).until(LONG),
            transaction_on(0, 11).read(1, &[11]).read(2, &[]).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::FracturedRead, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn replica_read_may_be_stale_but_not_fractured() {
    let late = || {
        vec![
            transaction_on(0, 10).append(1, 11).append(2, 21),
            transaction_on(1, 500).read(1, &[]).read(2, &[]).stale(),
        ]
    };
    assert_no_anomaly(late, &[(1, &[11]), (2, &[21])]);
    let torn = || {
        vec![
            transaction_on(0, 10).append(1, 11).append(2, 21),
            transaction_on(1, 500).read(1, &[11]).read(2, &[]).stale(),
        ]
    };
    assert_anomaly(AnomalyKind::FracturedRead, torn, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn reads_on_one_connection_are_monotonic() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11),
            transaction_on(1, 500).connection(7).read(1, &[11]).stale(),
            transaction_on(1, 600).connection(7).read(1, &[]).stale(),
        ]
    };
    assert_anomaly(AnomalyKind::StaleRead, builders, &[(1, &[11])]);
}

#[test]
fn snapshot_that_changes_within_a_transaction_is_found() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).until(LONG),
            transaction_on(0, 11).read(1, &[]).read(1, &[11]).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::FracturedRead, builders, &[(1, &[11])]);
}

#[test]
fn read_skew_over_three_transactions_is_found() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).until(LONG),
            transaction_on(0, 20).connection(1).lock(1, &[11]).append(2, 21).until(LONG),
            transaction_on(0, 30).connection(2).read(2, &[21]).read(1, &[]).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::ReadSkew, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn read_that_misses_acknowledged_write_is_stale() {
    let builders = || vec![transaction_on(0, 10).append(1, 11), transaction_on(1, 50).read(1, &[])];
    assert_anomaly(AnomalyKind::StaleRead, builders, &[(1, &[11])]);
    let overlapping =
        || vec![transaction_on(0, 10).append(1, 11).until(60), transaction_on(1, 50).read(1, &[])];
    assert_no_anomaly(overlapping, &[(1, &[11])]);
}

#[test]
fn local_read_sees_commits_of_its_own_instance() {
    let builders =
        |place| vec![transaction_on(0, 10).append(1, 11), transaction_on(place, 50).read(1, &[]).stale()];
    assert_anomaly(AnomalyKind::StaleRead, || builders(0), &[(1, &[11])]);
    assert_no_anomaly(|| builders(1), &[(1, &[11])]);
}

#[test]
fn locking_read_must_be_current_regardless_of_outcome() {
    let builders = |began| {
        let reader = transaction_on(1, began).connection(1).read(2, &[]).until(50).lock(1, &[]);
        vec![transaction_on(0, 10).append(1, 11), reader.outcome(ClientOutcome::Refused)]
    };
    assert_anomaly(AnomalyKind::StaleRead, || builders(5), &[(1, &[11])]);
    let overlapping = || {
        vec![
            transaction_on(0, 10).append(1, 11).until(60),
            transaction_on(1, 50).lock(1, &[]).snapshot_isolation(),
        ]
    };
    assert_no_anomaly(overlapping, &[(1, &[11])]);
}

#[test]
fn commit_after_stale_locking_read_is_detected() {
    let builders = || {
        vec![transaction_on(0, 10).append(1, 11), transaction_on(1, 50).lock(1, &[]).append(2, 21).stale()]
    };
    assert_anomaly(AnomalyKind::StaleRead, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn a_read_of_own_appends_takes_the_snapshot() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).read(1, &[11]).until(40).read(2, &[21]),
            transaction_on(0, 20).read(2, &[]),
            transaction_on(0, 25).append(2, 21),
        ]
    };
    assert_anomaly(AnomalyKind::StaleRead, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn at_read_committed_each_statement_has_a_snapshot() {
    let builders = |reader: TransactionBuilder| {
        let writer = transaction_on(0, 10).append(1, 11).append(2, 21).until(LONG);
        vec![writer, reader.until(LONG).isolation(Isolation::ReadCommitted)]
    };
    let ends: &[(u32, &[u32])] = &[(1, &[11]), (2, &[21])];
    assert_no_anomaly(|| builders(transaction_on(0, 11).read(1, &[]).read(2, &[21]).read(1, &[11])), ends);
    assert_anomaly(
        AnomalyKind::StaleRead,
        || builders(transaction_on(0, 11).read(1, &[11]).read(2, &[])),
        ends,
    );
    assert_anomaly(
        AnomalyKind::FracturedRead,
        || builders(transaction_on(0, 11).read(1, &[11]).read(2, &[]).in_one_statement()),
        ends,
    );
}

#[test]
fn snapshot_time_is_that_of_the_first_statement() {
    let builders = || {
        vec![transaction_on(0, 10).append(1, 11), transaction_on(1, 5).read(2, &[]).until(50).read(1, &[])]
    };
    assert_no_anomaly(builders, &[(1, &[11])]);
}

#[test]
fn an_update_may_see_past_its_snapshot_unless_snapshot_isolation_is_on() {
    let builders = |atomic: bool| {
        let reader =
            transaction_on(0, 10).connection(1).read(1, &[]).append(1, 12).read(1, &[11, 12]).until(LONG);
        vec![transaction_on(0, 11).append(1, 11), if atomic { reader.snapshot_isolation() } else { reader }]
    };
    let ends: &[(u32, &[u32])] = &[(1, &[11, 12])];
    assert_no_anomaly(|| builders(false), ends);
    assert_anomaly(AnomalyKind::LostUpdate, || builders(true), ends);
}

#[test]
fn with_snapshot_isolation_a_locking_read_shows_the_snapshot() {
    let builders = |atomic: bool| {
        let reader = transaction_on(0, 10)
            .connection(1)
            .read(2, &[])
            .lock(1, &[11])
            .read(2, &[])
            .append(3, 31)
            .until(LONG);
        vec![
            transaction_on(0, 11).append(1, 11).append(2, 21),
            if atomic { reader.snapshot_isolation() } else { reader },
        ]
    };
    let ends: &[(u32, &[u32])] = &[(1, &[11]), (2, &[21]), (3, &[31])];
    assert_no_anomaly(|| builders(false), ends);
    assert_anomaly(AnomalyKind::FracturedRead, || builders(true), ends);
}

#[test]
fn snapshot_isolation_update_uses_snapshot_even_if_rejected() {
    let builders = |isolation| {
        let reader =
            transaction_on(0, 10).connection(1).read(2, &[]).append(1, 12).read(1, &[11, 12]).until(LONG);
        let writer = transaction_on(0, 10).append(1, 11).append(2, 21);
        vec![writer, reader.outcome(ClientOutcome::Refused).isolation(isolation)]
    };
    let ends: &[(u32, &[u32])] = &[(1, &[11]), (2, &[21])];
    assert_no_anomaly(|| builders(Isolation::RepeatableRead), ends);
    assert_anomaly(AnomalyKind::FracturedRead, || builders(Isolation::Snapshot), ends);
}

#[test]
fn write_skew_is_allowed() {
    let builders = || {
        vec![
            transaction_on(0, 10).read(1, &[]).append(2, 21).until(LONG),
            transaction_on(1, 10).read(2, &[]).append(1, 11).until(LONG),
        ]
    };
    assert_no_anomaly(builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn write_skew_past_locking_reads_is_found() {
    let builders = || {
        vec![
            transaction_on(0, 10).lock(1, &[]).append(2, 21).until(LONG),
            transaction_on(1, 10).lock(2, &[]).append(1, 11).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::StaleLockingRead, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn long_fork_is_allowed_between_instances_only() {
    let builders = |place| {
        vec![
            transaction_on(0, 10).append(1, 11).until(LONG),
            transaction_on(1, 10).append(2, 21).until(LONG),
            transaction_on(0, 20).read(1, &[11]).read(2, &[]).until(LONG),
            transaction_on(place, 20).connection(9).read(1, &[]).read(2, &[21]).until(LONG),
        ]
    };
    let ends: &[(u32, &[u32])] = &[(1, &[11]), (2, &[21])];
    assert_eq!(anomalies_in_both_modes(|| builders(1), ends), [vec![AnomalyKind::LongFork], vec![]]);
    assert_anomaly(AnomalyKind::LongFork, || builders(0), ends);
}

#[test]
fn serializable_transactions_allow_neither_long_fork_nor_write_skew() {
    let serializable = |place, began| transaction_on(place, began).isolation(Isolation::Serializable);
    let ends: &[(u32, &[u32])] = &[(1, &[11]), (2, &[21])];
    let long_fork = |outcome| {
        vec![
            transaction_on(0, 10).append(1, 11).until(LONG),
            transaction_on(1, 10).append(2, 21).until(LONG),
            serializable(0, 20).read(1, &[11]).read(2, &[]).until(LONG),
            serializable(1, 20).read(1, &[]).read(2, &[21]).until(LONG).outcome(outcome),
        ]
    };
    assert_anomaly(AnomalyKind::StaleLockingRead, || long_fork(ClientOutcome::Committed), ends);
    assert_no_anomaly(|| long_fork(ClientOutcome::Refused), ends);
    let write_skew = || {
        vec![
            serializable(0, 10).read(2, &[]).append(1, 11).until(LONG),
            serializable(1, 10).read(1, &[]).append(2, 21).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::StaleLockingRead, write_skew, ends);
}

#[test]
fn causal_order_holds_on_every_instance() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).until(LONG),
            transaction_on(1, 20).read(1, &[11]).append(2, 21).until(LONG),
            transaction_on(2, 30).read(2, &[21]).read(1, &[]).until(LONG),
        ]
    };
    assert_anomaly(AnomalyKind::ReadSkew, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn snapshots_of_rejected_transactions_are_checked() {
    let builders = || {
        vec![
            transaction_on(0, 10).append(1, 11).append(2, 21).until(LONG),
            transaction_on(0, 11).read(1, &[11]).read(2, &[]).outcome(ClientOutcome::Refused),
        ]
    };
    assert_anomaly(AnomalyKind::FracturedRead, builders, &[(1, &[11]), (2, &[21])]);
}

#[test]
fn anomaly_description_names_the_transactions() {
    let found = list_append::check(&history(
        false,
        vec![transaction_on(0, 10).append(1, 11), transaction_on(1, 50).read(1, &[])],
        &[(1, &[11])],
    ));
    let text = found[0].to_string();
    for part in ["stale read", "T0 client 0", "on b", "append(1, 11)", "read(1) = 0 []"] {
        assert!(text.contains(part), "{part} is not in {text}");
    }
}

fn entry(id: u64, outcome: ClientOutcome) -> InsertAttempt {
    InsertAttempt { id, client: 0, ended: 1, outcome }
}

#[test]
fn ledger_detects_lost_rejected_duplicate_and_garbage_rows() {
    let entries = [
        entry(1, ClientOutcome::Committed),
        entry(2, ClientOutcome::Refused),
        entry(3, ClientOutcome::Unknown),
    ];
    let kinds = |rows: &[u64]| {
        unique_inserts::check_inserted_rows(&entries, rows)
            .into_iter()
            .map(|found| found.kind)
            .collect::<Vec<_>>()
    };
    assert_eq!(kinds(&[1]), []);
    assert_eq!(kinds(&[1, 3]), []);
    assert_eq!(kinds(&[3]), [AnomalyKind::LostWrite]);
    assert_eq!(kinds(&[1, 2]), [AnomalyKind::RefusedPresent]);
    assert_eq!(kinds(&[1, 3, 3]), [AnomalyKind::Duplicate]);
    assert_eq!(kinds(&[1, 9]), [AnomalyKind::Garbage]);
}

#[test]
fn bank_detects_wrong_total_and_unexplained_balances() {
    let transfers = [Transfer { entry: entry(1, ClientOutcome::Committed) }];
    let total = |balances: &[i64]| BalanceRead {
        client: 0,
        instance: "a".into(),
        method: "one statement".into(),
        began: 1,
        ended: 2,
        balances: balances.to_vec(),
    };
    let kinds = |totals: &[BalanceRead], balances: &[i64], rows: &[(u64, usize, usize, i64)]| {
        let end = FinalBalances { balances: balances.to_vec(), transfers: rows.to_vec() };
        bank::check_bank_history(10, &transfers, totals, &end)
            .into_iter()
            .map(|found| found.kind)
            .collect::<Vec<_>>()
    };
    let row = (1, 0, 1, 4);
    assert_eq!(kinds(&[total(&[10, 10]), total(&[6, 14])], &[6, 14], &[row]), []);
    assert_eq!(kinds(&[total(&[6, 10])], &[6, 14], &[row]), [AnomalyKind::WrongTotal]);
    assert_eq!(kinds(&[total(&[-1, 21])], &[6, 14], &[row]), [AnomalyKind::WrongTotal]);
    assert_eq!(kinds(&[], &[10, 10], &[row]), [AnomalyKind::WrongTotal, AnomalyKind::WrongTotal]);
    assert_eq!(kinds(&[], &[10, 10], &[]), [AnomalyKind::LostWrite]);
}

#[test]
fn only_a_doomed_transaction_may_miss_an_acknowledged_commit() {
    let stale = || vec![AnomalyKind::StaleRead];
    let winner = || transaction_on(0, 10).append(1, 1).append(2, 2);
    let loser =
        |began| transaction_on(1, began).append(1, 3).until(30).read(2, &[]).outcome(ClientOutcome::Refused);
    let ends: &[(u32, &[u32])] = &[(1, &[1]), (2, &[2])];
    assert_eq!(anomalies_in_both_modes(|| vec![winner(), loser(5)], ends), [stale(), vec![]]);
    // The commit was acknowledged before the first lock, so it cannot have doomed the transaction.
    assert_anomaly(AnomalyKind::StaleRead, || vec![winner(), loser(20)], ends);
    let committed = || transaction_on(1, 5).append(3, 3).until(30).read(2, &[]);
    assert_anomaly(
        AnomalyKind::StaleRead,
        || vec![winner(), committed()],
        &[(1, &[1]), (2, &[2]), (3, &[3])],
    );
}
