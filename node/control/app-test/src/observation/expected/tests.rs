use std::sync::Arc;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use super::*;
use crate::observation::data::{Table, Tables};

type Damage = fn(&mut Tables);

const SEQUENTIAL: Learning<'static> = Learning { ignored: &[], ids_vary: true, is_concurrent: false };

fn name(table: &str) -> TableName {
    TableName { database: "app".into(), table: table.into() }
}

/// The first column is the primary key, and `id` is generated. A leading `#` marks an integer, and `@` a time.
fn table(header: &str, rows: &[String]) -> Arc<Table> {
    let column = |(index, word): (usize, &str)| Column {
        name: word.trim_start_matches(['#', '@']).to_owned(),
        kind: match &word[..1] {
            "#" => ColumnKind::Integer,
            "@" => ColumnKind::Time,
            _ => ColumnKind::Text,
        },
        is_auto_increment: word == "#id",
        is_primary: index == 0,
        is_unique: false,
        is_generated: false,
        is_flag: false,
        outline_of: None,
    };
    let row = |row: &String| row.split(' ').map(|it| (it != "NULL").then(|| it.to_owned())).collect();
    Arc::new(Table {
        columns: header.split(' ').enumerate().map(column).collect(),
        rows: rows.iter().map(row).collect(),
    })
}

fn random(seed: impl std::hash::Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(seed) % 1_000_000
}

/// The tables after three orders. IDs, tokens, invoice numbers, times and the order of the rows depend on the seed.
fn shop(seed: u64) -> Tables {
    let mut numbers = [0, 1, 2];
    numbers.sort_by_key(|number| random((seed, number)));
    let id = |number: u64| random((seed, "id", number));
    let order = |n: u64| format!("{} ref{n} paid {} {seed} NULL 1", id(n), 10_000 + id(n));
    let item = |n: u64| format!("t{} {} sku{n}", random((seed, n)), id(n));
    Tables::from([
        (name("orders"), table("#id ref status #invoice @created error #attempts", &numbers.map(order))),
        (name("items"), table("token #parent sku", &numbers.map(item))),
        (name("accounts"), table("#number #balance", &["1 10".into(), "2 90".into()])),
        (name("settings"), table("name value", &[format!("nonce n{seed}"), "theme dark".into()])),
        (name("refunds"), table("#id", &[])),
    ])
}

fn changes(after: &Tables) -> Changes {
    let before =
        Tables::from([(name("accounts"), table("#number #balance", &["1 100".into(), "2 0".into()]))]);
    Changes::between(&before, after, false, jiff::Timestamp::UNIX_EPOCH)
}

fn learn(runs: impl Iterator<Item = Tables>, learning: Learning<'_>) -> Expected {
    let controls = Vec::from_iter(runs.map(|run| changes(&run)));
    Expected::learn(&Vec::from_iter(&controls), learning)
}

fn rows<'a>(tables: &'a mut Tables, table: &str) -> &'a mut Vec<Vec<Option<String>>> {
    &mut Arc::make_mut(tables.get_mut(&name(table)).unwrap()).rows
}

fn texts(differences: &[Difference]) -> Vec<String> {
    differences.iter().map(Difference::to_string).collect()
}

fn compare(seed: u64, damage: Damage) -> Comparison {
    let (expected, mut run) = (learn((seed..seed + 5).map(shop), SEQUENTIAL), shop(seed + 5));
    damage(&mut run);
    expected.compare(&changes(&run), Some(&[]))
}

#[test]
fn generated_values_are_accepted_and_each_damage_is_found() {
    let damages: [(Damage, &str); 7] = [
        (|it| rows(it, "orders")[0][2] = Some("failed".into()), "orders.status has other values"),
        (|it| rows(it, "orders")[1][3] = None, "orders.invoice has other values"),
        (|it| rows(it, "items")[0][1] = Some("0".into()), "items.parent has other values"),
        (|it| _ = rows(it, "items").pop(), "items has 2 rows instead of 3"),
        (|it| rows(it, "accounts")[0][1] = Some("0".into()), "accounts.balance adds up to 90 instead of 100"),
        (|it| rows(it, "settings")[1][1] = Some("light".into()), "settings.value has other values"),
        (
            |it| {
                let [first, second, _] = &mut rows(it, "items")[..] else { panic!("three items") };
                std::mem::swap(&mut first[1], &mut second[1]);
            },
            "items has other rows",
        ),
    ];
    for seed in (0..200).step_by(10) {
        let intact = compare(seed, |_| {});
        assert!(intact.differences.is_empty() && intact.undecided.is_empty(), "{seed}: {:?}", intact.samples);
        for (damage, text) in damages {
            let comparison = compare(seed, damage);
            assert!(
                comparison.differences.iter().any(|it| it.to_string() == text),
                "{seed}: {:?}",
                comparison.differences
            );
            assert!(comparison.differing_rows() > 0, "{text}");
        }
    }
}

#[test]
fn traces_of_error_handling_are_undecided_unless_more_is_wrong() {
    let damages: [(Damage, &str); 3] = [
        (|it| rows(it, "orders")[0][5] = Some("deadlock".into()), "orders.error"),
        (|it| rows(it, "orders")[0][6] = Some("2".into()), "orders.attempts"),
        (|it| rows(it, "refunds").push(vec![Some("1".into())]), "refunds"),
    ];
    for (damage, column) in damages {
        let comparison = compare(0, damage);
        assert!(comparison.differences.is_empty(), "{:?}", comparison.differences);
        assert_eq!(Vec::from_iter(comparison.undecided), [column]);
    }
    let lost = compare(0, |it| rows(it, "orders")[0][6] = Some("0".into()));
    assert_eq!(texts(&lost.differences), ["orders.attempts adds up to 2 instead of 3"]);
    let both = compare(0, |it| {
        rows(it, "orders")[0][2] = Some("failed".into());
        rows(it, "orders")[0][6] = Some("2".into());
    });
    // The item now refers to an order that no run without faults has.
    assert_eq!(texts(&both.differences), ["items.parent has other values", "orders.status has other values"]);
}

#[test]
fn half_of_a_transfer_breaks_a_total() {
    let (expected, mut run) = (learn((0..2).map(shop), SEQUENTIAL), shop(2));
    assert!(expected.broken_totals(&changes(&run)).is_empty());
    rows(&mut run, "accounts")[1][1] = Some("0".into());
    assert_eq!(
        texts(&expected.broken_totals(&changes(&run))),
        ["accounts.balance adds up to 10 instead of 100"]
    );
}

#[test]
fn result_that_depends_on_the_order_must_be_one_of_the_serial_ones() {
    let run = |balance: u64| {
        Tables::from([(name("accounts"), table("#number #balance", &[format!("1 {balance}"), "2 0".into()]))])
    };
    let is_accepted = |controls: [u64; CONCURRENT_CONTROLS], balance| {
        let expected = learn(controls.into_iter().map(run), Learning { is_concurrent: true, ..SEQUENTIAL });
        expected.compare(&changes(&run(balance)), None).differences.is_empty()
    };
    let two_orders = [120, 121, 120, 120, 121, 120, 121, 121];
    assert_eq!([120, 121, 110].map(|balance| is_accepted(two_orders, balance)), [true, true, false]);
    assert!(is_accepted([120, 120, 120, 120, 120, 120, 120, 121], 122), "a rare outcome suggests more");
}

#[test]
fn update_with_a_varying_value_is_judged_by_its_outline_or_is_unverified() {
    let run = |value: &str| {
        let table = |value| Tables::from([(name("carts"), table("#number items", &[format!("1 {value}")]))]);
        Changes::between(&table("[]"), &table(value), false, jiff::Timestamp::UNIX_EPOCH)
    };
    let lists = Expected::learn(&[&run("[pen,ink,17]"), &run("[ink,pen,18]")], SEQUENTIAL);
    assert_eq!(texts(&lists.compare(&run("[ink,19]"), None).differences), ["carts.items has other values"]);
    assert!(lists.compare(&run("[19,ink,pen]"), None).differences.is_empty());
    assert!(lists.unverified_updates(Anomaly::Overwrite, |_| true).is_empty());
    let tokens = Expected::learn(&[&run("first"), &run("second")], SEQUENTIAL);
    assert_eq!(Vec::from_iter(tokens.unverified_updates(Anomaly::Overwrite, |_| true)), ["carts.items"]);
}

#[test]
fn total_of_random_transfers_shows_an_overwrite_but_no_repetition() {
    let run = |amount: u64| {
        let rows = [format!("1 {}", 100 - amount), format!("2 {amount}")];
        Tables::from([(name("accounts"), table("#number #balance", &rows))])
    };
    let expected = learn([17, 42].into_iter().map(run), SEQUENTIAL);
    assert_eq!(expected.varying_amounts(&name("accounts")), ["balance"]);
    let unverified = |anomaly| expected.unverified_updates(anomaly, |_| true).len();
    assert_eq!([Anomaly::Overwrite, Anomaly::Repetition].map(unverified), [0, 1]);
}

#[test]
fn program_that_takes_the_next_row_in_each_run_must_update_it() {
    let parcels = |shipped: usize| {
        let row = |number| format!("{number} {}", if number < shipped { "shipped" } else { "new" });
        Tables::from([(name("parcels"), table("#number status", &[0, 1, 2].map(row)))])
    };
    let run = |from, to| Changes::between(&parcels(from), &parcels(to), true, jiff::Timestamp::UNIX_EPOCH);
    let expected = Expected::learn(&[&run(0, 1), &run(1, 2)], SEQUENTIAL);
    assert_eq!([3, 2].map(|to| expected.compare(&run(2, to), None).differences.len()), [0, 1]);
}

#[test]
fn ignored_data_is_not_compared_and_proves_nothing() {
    let ignored = ["accounts.balance".to_owned(), "ITEMS".to_owned()];
    let (expected, mut run) =
        (learn((0..2).map(shop), Learning { ignored: &ignored, ..SEQUENTIAL }), shop(2));
    rows(&mut run, "accounts")[0][1] = Some("100".into());
    rows(&mut run, "items").clear();
    assert!(expected.compare(&changes(&run), None).differences.is_empty());
    assert_eq!(
        ["accounts", "items", "orders"].map(|it| expected.shows_changes_of(&name(it))),
        [false, false, true]
    );
}
