//! Runs the tables of `node/tests/isolation.md`: the results of three sessions, step by step, at each
//! isolation level. If MariaDB is installed, it must give the same results as a single instance.

use std::collections::BTreeMap;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, Value};

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, query_value, run, sleep};
use crate::mariadb::MariaDb;
use crate::prerequisites::are_installed;

const PAGE: &str = include_str!("../isolation.md");
const WAITS: &str = "waits";
/// The table cell for a session that is still blocked and cannot run a statement.
const BUSY: &str = "–";

/// One scenario, parsed from a table of the page.
struct ScenarioTable {
    title: String,
    levels: Vec<String>,
    steps: Vec<ScenarioStep>,
}

struct ScenarioStep {
    session: char,
    statement: String,
    /// The expected result at each isolation level.
    expected: Vec<String>,
}

fn tables(page: &str) -> Vec<ScenarioTable> {
    let cells = |line: &str| -> Vec<String> {
        line.trim_matches('|').split('|').map(|cell| cell.trim().trim_matches('`').to_owned()).collect()
    };
    let mut tables: Vec<ScenarioTable> = Vec::new();
    for line in page.lines() {
        if let Some(title) = line.strip_prefix("### ") {
            tables.push(ScenarioTable { title: title.to_owned(), levels: Vec::new(), steps: Vec::new() });
        }
        let Some(table) = tables.last_mut().filter(|_| line.starts_with("| ")) else { continue };
        let mut cells = cells(line);
        let rest = cells.split_off(2);
        if table.levels.is_empty() {
            table.levels = rest;
            continue;
        }
        let session = cells[0].chars().next().expect("a step has a session");
        table.steps.push(ScenarioStep { session, statement: cells.remove(1), expected: rest });
    }
    tables
}

enum ScenarioSession {
    Free(Conn),
    Busy(JoinHandle<(Conn, String)>),
}

/// Runs a statement and describes its result in the notation of the page.
fn execute_and_describe(connection: &mut Conn, statement: &str) -> String {
    let changes = ["INSERT", "UPDATE", "DELETE"].iter().any(|word| statement.starts_with(word));
    let rows: mysql::Result<Vec<mysql::Row>> = connection.query(statement);
    let row = |row: mysql::Row| -> String {
        let cells = row.unwrap().into_iter().map(|cell| match cell {
            Value::Bytes(text) => String::from_utf8(text).expect("the rows are numbers"),
            other => other.as_sql(true),
        });
        cells.collect::<Vec<_>>().join(" ")
    };
    match rows {
        Err(error) => match error_code(&Err::<(), _>(error)) {
            Some(code) => format!("error {code}"),
            None => "no answer".to_owned(),
        },
        Ok(_) if changes => match connection.affected_rows() {
            1 => "1 row".to_owned(),
            count => format!("{count} rows"),
        },
        Ok(_) if !statement.starts_with("SELECT") => "ok".to_owned(),
        Ok(rows) if rows.is_empty() => "none".to_owned(),
        Ok(rows) => rows.into_iter().map(row).collect::<Vec<_>>().join(", "),
    }
}

/// The servers that the scenarios run against.
struct ScenarioTarget<'a> {
    connect: &'a dyn Fn(char) -> Conn,
    /// One connection per server, used to count the lock waits there.
    watchers: Vec<Conn>,
    is_borealis: bool,
}

/// The three sessions of a running scenario.
struct ScenarioRun<'a, 'p> {
    sessions: BTreeMap<char, ScenarioSession>,
    target: &'a mut ScenarioTarget<'p>,
}

impl ScenarioRun<'_, '_> {
    fn busy_sessions(&self) -> usize {
        let busy = |session: &&ScenarioSession| matches!(session, ScenarioSession::Busy(handle) if !handle.is_finished());
        self.sessions.values().filter(busy).count()
    }

    /// Waits until every session has finished or is blocked on a lock, and returns the new results.
    fn settle(&mut self) -> Vec<(char, String)> {
        let end = Instant::now() + DEFAULT_TIMEOUT;
        while self.busy_sessions() != 0 {
            // MariaDB's transaction information can be up to a tenth of a second old.
            let stats_refreshed_at =
                Instant::now() + Duration::from_millis(if self.target.is_borealis { 0 } else { 110 });
            while self.busy_sessions() != 0 && Instant::now() < stats_refreshed_at {
                sleep(Duration::from_millis(1));
            }
            if self.busy_sessions() == self.target.lock_waiters() {
                break;
            }
            assert!(Instant::now() < end, "a statement neither ends nor waits for a lock");
        }
        let mut answers = Vec::new();
        for (name, session) in std::mem::take(&mut self.sessions) {
            let session = match session {
                ScenarioSession::Busy(handle) if handle.is_finished() => {
                    let (connection, execute_and_describe) =
                        handle.join().expect("a statement does not panic");
                    answers.push((name, execute_and_describe));
                    ScenarioSession::Free(connection)
                }
                session => session,
            };
            self.sessions.insert(name, session);
        }
        answers
    }

    /// Runs a statement in a session. Returns its result, and those of any sessions that it unblocked.
    fn step(&mut self, session: char, statement: &str) -> String {
        let mut connection = match self.sessions.remove(&session).expect("there are three") {
            ScenarioSession::Free(connection) => connection,
            busy @ ScenarioSession::Busy(_) => {
                self.sessions.insert(session, busy);
                return BUSY.to_owned();
            }
        };
        let text = statement.to_owned();
        let execute = move || {
            let answer = execute_and_describe(&mut connection, &text);
            (connection, answer)
        };
        self.sessions.insert(session, ScenarioSession::Busy(std::thread::spawn(execute)));
        let mut answers = self.settle();
        let own = answers.iter().position(|(name, _)| *name == session).map(|own| answers.remove(own).1);
        let mut all = vec![own.unwrap_or_else(|| WAITS.to_owned())];
        all.extend(answers.into_iter().map(|(name, answer)| format!("{name}: {answer}")));
        if all.len() > 1 && all[0] == "ok" {
            all.remove(0);
        }
        all.join("; ")
    }
}

impl ScenarioTarget<'_> {
    /// Returns the number of transactions that are waiting for a lock.
    fn lock_waiters(&mut self) -> usize {
        let count = if self.is_borealis {
            "SELECT VARIABLE_VALUE FROM performance_schema.global_status \
             WHERE VARIABLE_NAME = 'Innodb_row_lock_current_waits'"
        } else {
            "SELECT COUNT(*) FROM information_schema.INNODB_TRX WHERE trx_state = 'LOCK WAIT'"
        };
        let of = |watcher: &mut Conn| query_value(watcher, count);
        usize::try_from(self.watchers.iter_mut().map(of).sum::<i64>()).expect("few")
    }

    /// Runs a scenario at one isolation level, and returns the cells of that level's column.
    fn run_scenario(&mut self, table: &ScenarioTable, level: &str) -> Vec<String> {
        for statement in [
            // Use TRUNCATE rather than DELETE, because InnoDB locks deleted rows until it has purged them.
            "TRUNCATE TABLE t",
            "TRUNCATE TABLE k",
            "INSERT INTO t VALUES (1, 10), (2, 20)",
            "INSERT INTO k VALUES (1, 10), (2, 20), (3, 30)",
        ] {
            run(&mut self.watchers[0], statement);
        }
        let open = |name| {
            let mut connection = (self.connect)(name);
            run(&mut connection, &format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}"));
            run(&mut connection, "BEGIN");
            (name, ScenarioSession::Free(connection))
        };
        let sessions = ['A', 'B', 'C'].into_iter().map(open).collect();
        let mut scenario = ScenarioRun { sessions, target: self };
        let cells = table.steps.iter().map(|step| scenario.step(step.session, &step.statement)).collect();
        // Each rollback unblocks at least one waiting session.
        for session in "ABCABC".chars() {
            scenario.step(session, "ROLLBACK");
        }
        cells
    }

    /// Runs all scenarios of a page, and panics with those whose results differ.
    fn assert_matches_page(&mut self, page: &str) {
        for statement in [
            "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL)",
            "CREATE TABLE k (id INT PRIMARY KEY, n INT NOT NULL, KEY (n))",
        ] {
            run(&mut self.watchers[0], statement);
        }
        let mut wrong = String::new();
        for table in tables(page) {
            let played: Vec<Vec<String>> =
                table.levels.iter().map(|level| self.run_scenario(&table, level)).collect();
            if self.is_borealis {
                let weakest = self.run_scenario(&table, "READ UNCOMMITTED");
                assert_eq!(weakest, played[0], "{}: as READ COMMITTED", table.title);
            }
            let expected = |column: usize| table.steps.iter().map(move |step| &step.expected[column]);
            if played.iter().enumerate().all(|(column, cells)| cells.iter().eq(expected(column))) {
                continue;
            }
            wrong += &format!("\n### {}\n\n| | | {} |\n", table.title, table.levels.join(" | "));
            for (position, step) in table.steps.iter().enumerate() {
                let cells: Vec<&str> = played.iter().map(|column| &*column[position]).collect();
                wrong += &format!("| {} | `{}` | {} |\n", step.session, step.statement, cells.join(" | "));
            }
        }
        assert!(wrong.is_empty(), "these results differ from the page:\n{wrong}");
    }
}

/// Returns the page's sections about one instance and about several instances.
fn page_sections() -> (&'static str, &'static str) {
    PAGE.split_once("## Between instances").expect("the page has two parts")
}

#[test]
fn single_instance_matches_the_isolation_page() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let address = cluster.address("cluster");
    let connect = |_| Conn::new(address.clone()).expect("it serves");
    ScenarioTarget { connect: &connect, watchers: vec![connect('A')], is_borealis: true }
        .assert_matches_page(page_sections().0);
}

#[test]
fn mariadb_matches_the_isolation_page() {
    if !are_installed(&["mariadb-install-db"]) {
        return;
    }
    let mariadb = MariaDb::start();
    let connect = |_| mariadb.connect();
    ScenarioTarget { connect: &connect, watchers: vec![connect('A')], is_borealis: false }
        .assert_matches_page(page_sections().0);
}

#[test]
fn multiple_instances_match_the_isolation_page() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let addresses = ["it-0", "it-1", "it-2"].map(|name| cluster.address(name));
    let connect = |session: char| {
        let address = &addresses[session as usize - 'A' as usize];
        Conn::new(address.clone()).expect("it serves")
    };
    let watchers = ['A', 'B', 'C'].map(connect).into();
    ScenarioTarget { connect: &connect, watchers, is_borealis: true }.assert_matches_page(page_sections().1);
}

#[test]
fn innodb_trx_lists_a_transaction_that_has_only_read() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let (mut observer, mut reader) = (cluster.connect("cluster"), cluster.connect("cluster"));
    run(&mut observer, "CREATE TABLE t (id INT PRIMARY KEY)");
    let listed = format!(
        "SELECT COUNT(*) FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = {}",
        reader.connection_id()
    );
    for (statements, count) in [
        ("BEGIN", 0),
        ("SELECT * FROM t", 1),
        ("INSERT INTO t VALUES (1)", 1),
        ("COMMIT; SELECT * FROM t", 0),
        ("START TRANSACTION WITH CONSISTENT SNAPSHOT", 1),
        ("ROLLBACK; SET autocommit = 0, transaction_isolation = 'READ-COMMITTED'; SELECT * FROM t; DO 1", 1),
        ("ROLLBACK", 0),
    ] {
        run(&mut reader, statements);
        assert_eq!(query_value(&mut observer, &listed), count, "{statements}");
    }
}
