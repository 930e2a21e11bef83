//! Replays `privileges.tsv`: MySQL's result for each set of grants and each statement, as `tests/compat/privileges` recorded it.
//!
//! Every pair that MySQL refuses is played. Allowed statements take longer, so a sample of them is played, unless
//! `RUN_SLOW_TESTS=1` is set.

use std::collections::BTreeMap;

use crate::tests::{TestClient, TestServer};

const RECORDED: &str = include_str!("privileges.tsv");

/// Number of parallel tests among which the accounts are divided.
const PARTS: usize = 2;

/// Maximum number of accounts that run a statement for each of its successful results.
const SAMPLE: usize = 8;

/// Statements that Borealis refuses to some accounts that MySQL allows. `docs/reference/privileges.md` explains them.
const STRICTER: &[&str] = &[
    "CREATE VIEW own.new AS SELECT a FROM d.t",
    "CREATE VIEW own.new AS SELECT * FROM d.v",
    "GRANT BACKUP_ADMIN ON *.* TO other",
    "INSERT INTO d.v VALUES (1, 1, 1)",
    "LOAD DATA LOCAL INFILE '/dev/null' INTO TABLE d.t",
    "LOAD DATA LOCAL INFILE '/dev/null' INTO TABLE d.iv",
    "LOCK TABLES defined.narrow WRITE; UNLOCK TABLES",
    "SHOW CREATE TABLE performance_schema.threads",
    "SELECT 1 FROM own.o WHERE EXISTS (SELECT * FROM d.t)",
    "SELECT a FROM (SELECT a, b FROM d.t) x",
    "UPDATE d.t x, d.t y SET x.a = 1",
    "UPDATE d.t, own.o SET o.a = 1",
    "UPDATE performance_schema.setup_consumers SET enabled = 'YES' WHERE FALSE",
];

struct Case {
    /// `?`: the number of rows is compared. `!`: the administrator runs it.
    mode: &'static str,
    sql: &'static str,
    undo: &'static str,
    /// MySQL's result by the account's index.
    expected: BTreeMap<usize, &'static str>,
}

fn records(kind: &str) -> impl Iterator<Item = Vec<&'static str>> {
    let lines = RECORDED.lines().filter_map(move |line| line.strip_prefix(kind)?.strip_prefix('\t'));
    lines.map(|line| line.split('\t').collect())
}

fn cases() -> Vec<Case> {
    let index = |text: &str| text.parse::<usize>().expect("an account's index");
    let plays_all = std::env::var_os("RUN_SLOW_TESTS").is_some_and(|value| value == "1");
    let case = |fields: Vec<&'static str>| {
        let mut expected = BTreeMap::new();
        for group in &fields[3..] {
            let (result, ranges) = group.split_once(':').expect("a result and its accounts");
            let mut accounts = Vec::new();
            for range in ranges.split(',') {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                accounts.extend(index(first)..=index(last));
            }
            let step =
                if plays_all || !result.starts_with("ok") { 1 } else { accounts.len().div_ceil(SAMPLE) };
            expected.extend(accounts.into_iter().step_by(step).map(|account| (account, result)));
        }
        Case { mode: fields[0], sql: fields[1], undo: fields[2], expected }
    };
    records("statement").map(case).collect()
}

/// The result in the form of `result` in `tests/compat/privileges/__init__.py`.
fn result(client: &mut TestClient, case: &Case) -> String {
    let rows = match client.try_run(case.sql) {
        Ok(answer) => answer.rows,
        Err(error) => return error.code.to_string(),
    };
    let count = if case.mode == "?" { format!(" {}", rows.len()) } else { String::new() };
    let shows_statements = ["SHOW PROCESSLIST", "SHOW ENGINE", "SHOW PROFILES", "EXPLAIN"]
        .iter()
        .any(|it| case.sql.starts_with(it));
    let secret = !shows_statements && rows.iter().flatten().any(|value| value.text().contains("secret"));
    format!("ok{count}{}", if secret { " secret" } else { "" })
}

fn replay(part: usize) {
    let (server, cases) = (TestServer::new(), cases());
    let mut administrator = server.client();
    // A statement that leaves a lock behind fails the test instead of blocking it.
    administrator.run("SET lock_wait_timeout = 10");
    records("setup").for_each(|fields| _ = administrator.run(fields[0]));
    let reset = records("reset").next().expect("the statements that reset the account")[0];
    let (mut played, mut wrong) = (0, Vec::new());
    for (index, account) in records("account").enumerate().skip(part).step_by(PARTS) {
        let (name, grants) = (account[1], account[2]);
        administrator.run(reset);
        administrator.run(grants);
        let mut tested = server.login("tested", "localhost").expect("the account");
        for case in &cases {
            let Some(&expected) = case.expected.get(&index) else { continue };
            let found = result(if case.mode == "!" { &mut administrator } else { &mut tested }, case);
            let allowed = found.starts_with("ok");
            if allowed
                && !case.undo.is_empty()
                && let Err(error) = administrator.try_run(case.undo)
            {
                wrong.push(format!("{}\t{name}\tcannot be undone\t{error}", case.sql));
            }
            played += 1;
            // Any two errors count as equal, whatever their codes.
            let refusal_is_right = !expected.starts_with("ok") || STRICTER.contains(&case.sql);
            if if allowed { found != expected } else { !refusal_is_right } {
                wrong.push(format!("{}\t{name}\tMySQL: {expected}\tBorealis: {found}", case.sql));
            }
        }
    }
    assert!(played > 10_000, "only {played} pairs were played");
    assert!(wrong.is_empty(), "{} of {played} pairs differ:\n{}", wrong.len(), wrong.join("\n"));
}

#[test]
fn even_accounts_get_what_mysql_allows_and_no_more() {
    replay(0);
}

#[test]
fn odd_accounts_get_what_mysql_allows_and_no_more() {
    replay(1);
}
