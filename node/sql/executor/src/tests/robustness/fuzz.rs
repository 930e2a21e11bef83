//! Fuzzes the SQL layer with mutations of the statements in our tests. No statement may panic, ignore a kill,
//! use unbounded memory or translate to SQL that SQLite rejects.
//!
//! A normal run tries a few thousand statements; `make fuzz SECONDS=600` runs for the given time.

use std::collections::BTreeMap;
use std::fs::{File, read_to_string};
use std::io::{Seek, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use node_locks::Mutex;

use super::random::Random;
use crate::session::SessionInterrupt;
use crate::tests::{TestClient, TestServer};

const TESTS: [&str; 9] = [
    include_str!("../compatibility/regressions.rs"),
    include_str!("../dml/changes.rs"),
    include_str!("../ddl/definitions.rs"),
    include_str!("limits.rs"),
    include_str!("../stored_programs/programs.rs"),
    include_str!("../dml/queries.rs"),
    include_str!("../concurrency/transactions.rs"),
    include_str!("../ddl/views.rs"),
    include_str!("../evaluation/translation.rs"),
];
/// Boundary values to insert into statements.
const EXTREMES: [&str; 24] = [
    "0",
    "-1",
    "9223372036854775807",
    "9223372036854775808",
    "18446744073709551616",
    "1e308",
    "0.000000000000000000000000000001",
    "99999999999999999999999999999999999999999999999999999999999999999",
    "NULL",
    "''",
    "'é€𝄞'",
    "x'ff00fe'",
    "'0000-00-00'",
    "'9999-12-31 23:59:59.999999'",
    "TIME'-838:59:59'",
    "'%_\\\\'",
    "@v",
    "DEFAULT",
    "*",
    "'[{\"a\": [1, null]}]'",
    "'(((a+)+)+)$'",
    "INTERVAL 99999999 YEAR",
    "FALSE",
    "(SELECT 1)",
];
const STATEMENT_KEYWORDS: [&str; 14] = [
    "SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE", "CREATE", "ALTER", "WITH", "SET", "SHOW", "CALL",
    "DROP", "VALUES", "EXPLAIN",
];
/// The stack size that `node-mysql` gives a session's thread in a release build.
const STACK_BYTES: usize = 8 << 20;
/// A statement is killed after this time, and counts as hung after ten times as long.
const TIMEOUT: Duration = Duration::from_secs(1);
const MEMORY_BYTES: u64 = 2 << 30;

/// Extracts the string literals of a Rust file that are SQL statements.
fn statements(source: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut parts = source.chars();
    while parts.by_ref().any(|c| c == '"') {
        let mut text = String::new();
        while let Some(c) = parts.next().filter(|c| *c != '"') {
            match c {
                '\\' => match parts.next() {
                    Some('n') => text.push('\n'),
                    // The literal continues on the next line.
                    Some('\n') => text.push(' '),
                    Some(other) => text.push(other),
                    None => {}
                },
                _ => text.push(c),
            }
        }
        if STATEMENT_KEYWORDS.iter().any(|word| text.starts_with(word)) {
            found.push(text);
        }
    }
    found
}

/// Splits a statement into tokens.
fn tokenize(text: &str) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '@' | '$');
        let length = match first {
            '\'' | '"' | '`' => rest[1..].find(first).map_or(rest.len(), |end| end + 2),
            c if word(c) => rest.find(|c| !word(c) && c != '.').unwrap_or(rest.len()),
            c => c.len_utf8(),
        };
        all.push(rest[..length].to_owned());
        rest = rest[length..].trim_start();
    }
    all
}

impl Random {
    /// Picks a random token, together with the parenthesized group that it opens or precedes.
    fn span(&mut self, all: &[String]) -> std::ops::Range<usize> {
        let start = self.below(all.len());
        let opens = |at: usize| all.get(at).is_some_and(|piece| piece == "(");
        let open = if opens(start) { start } else { start + 1 };
        if !opens(open) {
            return start..(start + 1).min(all.len());
        }
        let mut depth = 0;
        for (at, piece) in all.iter().enumerate().skip(open) {
            depth += i32::from(piece == "(") - i32::from(piece == ")");
            if depth == 0 {
                return start..at + 1;
            }
        }
        start..all.len()
    }
    /// Returns a known statement with a few random mutations.
    fn statement(&mut self, known: &[Vec<String>]) -> String {
        let mut all = self.pick(known).clone();
        for _ in 0..=self.below(4) {
            if all.is_empty() {
                break;
            }
            let span = self.span(&all);
            let other = self.pick(known);
            match self.below(10) {
                0 => drop(all.drain(span)),
                1 => {
                    let copy = all[span.clone()].to_vec();
                    all.splice(span.end..span.end, copy);
                }
                2 | 3 => drop(all.splice(span, [(*self.pick(&EXTREMES)).to_owned()])),
                4 => {
                    // Occasionally nest very deeply.
                    let times = if self.below(20) == 0 { 5000 } else { 1 + self.below(3) };
                    let before = *self.pick(&[
                        "(",
                        "NOT (",
                        "-(",
                        "ABS(",
                        "CONCAT('a',",
                        "(SELECT ",
                        "CASE WHEN (",
                        "IF(1,2,",
                    ]);
                    let after = if before.starts_with("CASE") { ") THEN 1 END" } else { ")" };
                    all.insert(span.end, after.repeat(times));
                    all.insert(span.start, before.repeat(times));
                }
                _ => {
                    let from = self.span(other);
                    all.splice(span, other[from].iter().cloned());
                }
            }
        }
        all.join(" ")
    }
}

fn begin() -> (TestServer, TestClient) {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b VARCHAR(20), c DECIMAL(10,2), d DATE, e DOUBLE, j JSON, KEY (a), KEY (b))");
    client.run("INSERT INTO t VALUES (1, 1, 'a', 1.5, '2024-02-29', 0.5, '{}'), (2, NULL, 'B', -2, NULL, 1e10, '[1]'), (3, 3, '', 0, '2024-01-01', 0, NULL)");
    client.run("CREATE TABLE u LIKE t");
    client.run("INSERT INTO u SELECT * FROM t");
    (server, client)
}

/// The running statement and its start time, if any.
#[derive(Default)]
struct RunningStatement(Mutex<Option<(Instant, String, Arc<SessionInterrupt>)>>);

impl RunningStatement {
    /// Kills slow statements, and aborts the process if one hangs or uses too much memory.
    fn watch(&self, ended: &Receiver<()>) {
        while ended.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout) {
            let now = self.0.lock();
            let Some((since, text, session)) = &*now else { continue };
            let fail = |what: &str| {
                eprintln!("{what}: {text}");
                std::process::abort();
            };
            if since.elapsed() > TIMEOUT {
                session.interrupt();
            }
            if since.elapsed() > TIMEOUT * 10 {
                fail("the statement hangs");
            }
            let pages = read_to_string("/proc/self/statm").unwrap_or_default();
            let resident = pages.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok()).unwrap_or(0);
            if resident * 4096 > MEMORY_BYTES {
                fail("the statement uses too much memory");
            }
        }
    }
}

/// Runs random statements while `should_continue` allows, and returns the failing ones by error.
fn run_random_statements(
    mut random: Random,
    should_continue: impl Fn(usize) -> bool,
    now: &RunningStatement,
) -> BTreeMap<String, String> {
    let known: Vec<Vec<String>> =
        TESTS.iter().flat_map(|source| statements(source)).map(|text| tokenize(&text)).collect();
    // If the process crashes, this file holds the statement that caused it.
    let mut last = std::env::var_os("FUZZ_LAST").map(|path| File::create(path).expect("a file"));
    let (mut wrong, mut count) = (BTreeMap::new(), 0);
    let (mut server, mut client) = begin();
    while should_continue(count) {
        count += 1;
        if count % 500 == 0 {
            (server, client) = begin();
        }
        let sql = random.statement(&known);
        if let Some(last) = &mut last {
            last.set_len(0)
                .and_then(|()| last.rewind())
                .and_then(|()| last.write_all(sql.as_bytes()))
                .expect("a file");
        }
        *now.0.lock() = Some((Instant::now(), sql.clone(), client.0.interrupt()));
        let result = catch_unwind(AssertUnwindSafe(|| client.try_run(&sql)));
        *now.0.lock() = None;
        client.0.interrupt().clear();
        let error = match result {
            Ok(Err(error)) if error.code == 1105 => error.message,
            Ok(_) => continue,
            Err(_) => {
                client = server.client();
                "a panic".to_owned()
            }
        };
        // Keep the shortest statement for each error.
        let shortest = wrong.entry(error).or_insert_with(|| sql.clone());
        if sql.len() < shortest.len() {
            *shortest = sql;
        }
    }
    println!("{count} statements");
    wrong
}

#[test]
fn no_statement_panics_hangs_takes_all_memory_or_confuses_sqlite() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let (seconds, seed) = (number("FUZZ_SECONDS"), number("SEED").unwrap_or(1));
    let (now, (playing, ended)) = (RunningStatement::default(), channel());
    let start = Instant::now();
    let should_continue = |count| seconds.map_or(count < 3000, |seconds| start.elapsed().as_secs() < seconds);
    let wrong = std::thread::scope(|scope| {
        let shown = &now;
        scope.spawn(move || shown.watch(&ended));
        let play =
            || run_random_statements(Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)), should_continue, &now);
        let player = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, play);
        let wrong = player.expect("a thread").join();
        drop(playing);
        wrong.expect("no panic outside statements")
    });
    let shown: String = wrong.iter().map(|(what, sql)| format!("{what}\n    {sql}\n")).collect();
    assert!(wrong.is_empty(), "{shown}");
}
