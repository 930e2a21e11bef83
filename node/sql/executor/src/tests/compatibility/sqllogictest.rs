//! Runs the sqllogictest files in `node/sql/executor/answers`, each on its own server. `make compat` also runs them on
//! MySQL, to verify the expected results.

use std::path::{Path, PathBuf};

use fancy_regex::Regex;
use node_sql_types::types::Value;

use crate::tests::{TestClient, TestServer};

/// The expected result of a statement.
enum Expected<'f> {
    Done,
    /// This number of affected rows.
    Count(u64),
    /// An error whose code and message match the pattern.
    Error(Regex),
    /// Rows with tab-separated cells.
    Rows(Vec<&'f str>),
}

/// Parses a file into its statements, with their line numbers and expected results.
fn records(text: &str) -> Vec<(usize, String, Expected<'_>)> {
    let mut records = Vec::new();
    let mut lines = text.lines().enumerate();
    while let Some((at, line)) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let block: Vec<&str> =
            lines.by_ref().map(|(_, line)| line).take_while(|line| !line.is_empty()).collect();
        let end = block.iter().position(|line| *line == "----").unwrap_or(block.len());
        let expected = match line.split_once(' ') {
            Some(("query", _)) => Expected::Rows(block.get(end + 1..).unwrap_or_default().to_vec()),
            Some(("statement", "ok")) => Expected::Done,
            Some(("statement", what)) => match what.split_once(' ') {
                Some(("count", count)) => Expected::Count(count.parse().expect("a number of rows")),
                Some(("error", text)) => Expected::Error(Regex::new(text).expect("an expression")),
                _ => panic!("line {}: {line}", at + 1),
            },
            _ => panic!("line {}: {line}", at + 1),
        };
        records.push((at + 1, block[..end].join("\n"), expected));
    }
    records
}

fn format_cell(value: &Value) -> String {
    let Some(text) = value.display() else { return "NULL".to_owned() };
    let mut format_cell = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\\' => format_cell.push_str("\\\\"),
            '\n' => format_cell.push_str("\\n"),
            '\r' => format_cell.push_str("\\r"),
            '\t' => format_cell.push_str("\\t"),
            '\0' => format_cell.push_str("\\0"),
            letter => format_cell.push(letter),
        }
    }
    if format_cell.is_empty() { "(empty)".to_owned() } else { format_cell }
}

/// Runs a statement and returns its actual result if that differs from the expected one.
fn find_mismatch(client: &mut TestClient, sql: &str, expected: &Expected<'_>) -> Option<String> {
    let answer = match (client.try_run(sql), expected) {
        (Ok(answer), _) => answer,
        (Err(error), Expected::Error(text)) => {
            let actual = format!("{}: {}", error.code, error.message.replace('\n', "\\n"));
            return (!text.is_match(&actual).expect("an expression that ends")).then_some(actual);
        }
        (Err(error), _) => return Some(error.to_string()),
    };
    let affected = answer.done.last().map_or(0, |done| done.affected_rows);
    match expected {
        Expected::Done => None,
        Expected::Count(count) => (affected != *count).then(|| format!("{affected} rows")),
        Expected::Error(_) => Some("no error".to_owned()),
        Expected::Rows(rows) => {
            let row = |row: &Vec<Value>| row.iter().map(format_cell).collect::<Vec<_>>().join("\t");
            let found: Vec<String> = answer.rows.iter().map(row).collect();
            (found != *rows).then(|| found.join("\n"))
        }
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("a folder of answers");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("a file").path()).collect();
    files.sort();
    files
}

/// Returns the CHECK TABLE results of any corrupt tables. Ordinary statements must never corrupt a table.
fn corrupt_tables(server: &TestServer) -> Vec<String> {
    let mut client = server.login("root", "localhost").expect("the administrator logs in");
    let tables = "SELECT CONCAT('CHECK TABLE ', sys.quote_identifier(table_schema), '.', sys.quote_identifier(table_name))
        FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND engine = 'InnoDB' AND table_schema <> 'mysql'";
    let checks = client.run(tables).rows;
    checks.iter().map(|check| client.rows(&check[0].text())).filter(|found| !found.ends_with(",OK")).collect()
}

fn run_folder(folder: &str) {
    let mut wrong = Vec::new();
    for file in files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("answers").join(folder)) {
        let text = std::fs::read_to_string(&file).expect("a file of statements");
        let server = TestServer::new();
        let mut client = server.client();
        for (line, sql, expected) in records(&text) {
            let found = find_mismatch(&mut client, &sql, &expected);
            wrong.extend(found.map(|found| format!("{}:{line}: {sql}\n{found}", file.display())));
        }
        wrong.extend(corrupt_tables(&server).into_iter().map(|found| format!("{}: {found}", file.display())));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

/// Defines one test per folder, so that they run in parallel.
macro_rules! folders {
    ($($name:ident)*) => {
        $(#[test]
        fn $name() {
            run_folder(stringify!($name));
        })*

        #[test]
        fn every_folder_has_a_test() {
            let tested = [$(stringify!($name)),*];
            let there = files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("answers"));
            let there: Vec<_> = there.iter().filter_map(|folder| folder.file_name()?.to_str()).collect();
            assert_eq!(there, tested);
        }
    };
}

folders! {
    applications changes conversions definitions details expressions fulltext geometry grouping limits mixtures partitions programs queries statements surface tables texts values views windows
}
