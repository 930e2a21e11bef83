//! Builds a run from a script, so that its trace, its data and its exit agree. A script consists of these words:
//!
//! | Word | Meaning |
//! |---|---|
//! | `order` | Inserts an order. |
//! | `debit`, `credit` | Subtracts 10 from the first account, or adds 10 to the second. |
//! | `deposit` | Adds an amount that differs in every run to the second account. |
//! | `read`, `write` | Reads the second account, or sets it to 10 more than the connection has read. |
//! | `fresh-read`, `stale-read` | Reads it on a replica that has all commits, or none of them. |
//! | `commit` | Commits the connection's writes. |
//! | `truncate` | Removes all orders, which the trace does not show. |
//! | `1836` | A statement fails with this error. |
//! | `abandon` | The client gives up its statement. |
//! | `@1b` | Continues on connection `b` of instance 1. A script starts on `@0a`. |
//! | `fail`, `timeout`, `crash` | The operation fails, does not end, or ends its server. |
//! | `/` | Continues with the other of two operations. |
//! | `=500` | The run is a request with this response. |
//! | `retry` | The rest of the script is the failed request's second attempt. |
//! | `later` | The rest of the script is another run, without the fault. |
//! | `commit!` | The fault happens in place of this word, and the transaction is lost. |
//! | `!` | The fault or the race happens at the previous step, which takes effect. |

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use node_fault_rules::trace::{TraceEvent, TraceRecord, TracedStatement, Verb};
use node_sql_types::schema::TableName;
use tempfile::NamedTempFile;

use crate::http::Response;
use crate::observation::changes::Changes;
use crate::observation::data::{Column, ColumnKind, Data, Table, Tables};
use crate::observation::run::{Execution, Exit, Run};
use crate::observation::schedule::Schedule;
use crate::observation::trace::{SessionId, StepBuilder, Trace};

/// The only `--check` that a script can evaluate.
pub(crate) const TOTAL_CHECK: &str = "SELECT SUM(balance) = 150 FROM accounts";
const INITIAL_BALANCES: [i64; 2] = [100, 50];
const REPLICA: SessionId = SessionId { instance: 1, connection: 0 };

pub(crate) fn table_name(table: &str) -> TableName {
    TableName { database: "app".into(), table: table.into() }
}

pub(crate) fn statement(word: &str) -> TracedStatement {
    let (verb, table, text) = match word {
        "order" => (Verb::Insert, "orders", "INSERT INTO orders (quantity) VALUES (?)"),
        "debit" => (Verb::Update, "accounts", "UPDATE accounts SET balance = balance - ? WHERE id = ?"),
        "credit" => (Verb::Update, "accounts", "UPDATE accounts SET balance = balance + ? WHERE id = ?"),
        "deposit" => (Verb::Update, "accounts", "UPDATE accounts SET balance = ? + balance WHERE id = ?"),
        "write" => (Verb::Update, "accounts", "UPDATE accounts SET balance = ? WHERE id = ?"),
        "read" | "fresh-read" | "stale-read" => {
            (Verb::Select, "accounts", "SELECT balance FROM accounts WHERE id = ?")
        }
        _ => panic!("a script cannot contain {word:?}"),
    };
    TracedStatement { text: text.to_owned(), verb, tables: vec![table_name(table)] }
}

fn failure() -> Exit {
    ExitStatus::from_raw(1 << 8).into()
}

struct Database {
    /// Makes the generated IDs and the deposits differ between runs.
    seed: i64,
    balances: [i64; 2],
    orders: i64,
}

impl Database {
    fn apply(&mut self, write: &str, read_balance: i64) {
        match write {
            "order" => self.orders += 1,
            "debit" => self.balances[0] -= 10,
            "credit" => self.balances[1] += 10,
            "deposit" => self.balances[1] += self.seed,
            "write" => self.balances[1] = read_balance + 10,
            _ => panic!("{write:?} is not a write"),
        }
    }

    fn data(&self, has_check: bool) -> Data {
        let table = |value: &str, rows: Vec<(i64, i64)>| {
            let column = |(name, is_primary): (&str, bool)| Column {
                name: name.to_owned(),
                kind: ColumnKind::Integer,
                is_auto_increment: is_primary,
                is_primary,
                is_unique: false,
                is_generated: false,
                is_flag: false,
                outline_of: None,
            };
            let row = |(id, value): (i64, i64)| vec![Some(id.to_string()), Some(value.to_string())];
            Arc::new(Table {
                columns: [("id", true), (value, false)].map(column).into(),
                rows: rows.into_iter().map(row).collect(),
            })
        };
        let orders = (0..self.orders).map(|number| (100 * self.seed + number, 1));
        let tables = Tables::from([
            (table_name("accounts"), table("balance", (1..).zip(self.balances).collect())),
            (table_name("orders"), table("quantity", orders.collect())),
        ]);
        let keeps_total = self.balances.iter().sum::<i64>() == INITIAL_BALANCES.iter().sum::<i64>();
        Data { tables, checks: Vec::from_iter(has_check.then_some(Ok(keeps_total))) }
    }
}

#[derive(Default)]
struct Connection<'a> {
    uncommitted: Vec<&'a str>,
    read_balance: i64,
}

struct Interpreter<'a> {
    database: Database,
    connections: BTreeMap<SessionId, Connection<'a>>,
    session: SessionId,
    steps: StepBuilder,
    trace: Trace,
    exits: Vec<Exit>,
    operation: usize,
    steps_of_first_operation: Option<usize>,
}

impl<'a> Interpreter<'a> {
    fn connection(&mut self) -> &mut Connection<'a> {
        self.connections.entry(self.session).or_default()
    }

    fn record(&mut self, SessionId { instance, connection }: SessionId, event: TraceEvent) {
        let sequence = self.trace.steps.len() as u64;
        let record = TraceRecord {
            sequence,
            time: Duration::from_millis(sequence),
            connection,
            event,
            is_held: false,
        };
        self.trace.push(self.steps.build(instance, record));
    }

    fn mark_fault(&mut self) {
        self.trace.fault = Some(self.trace.steps.len() - 1);
    }

    /// Records the start of a statement or of a commit.
    fn begin(&mut self, word: &str) {
        let on_replica = matches!(word, "fresh-read" | "stale-read");
        let follows_write = !on_replica && !self.connection().uncommitted.is_empty();
        let event = match word {
            "commit" => TraceEvent::Commit,
            _ => {
                TraceEvent::Statement { statement: statement(word), follows_write, on_replica, comment: None }
            }
        };
        self.record(if on_replica { REPLICA } else { self.session }, event);
    }

    fn complete(&mut self, word: &'a str) {
        match word {
            "read" | "fresh-read" => self.connection().read_balance = self.database.balances[1],
            "stale-read" => self.connection().read_balance = INITIAL_BALANCES[1],
            "commit" => {
                let Connection { uncommitted, read_balance } = std::mem::take(self.connection());
                uncommitted.iter().for_each(|write| self.database.apply(write, read_balance));
                let changed = uncommitted.into_iter().flat_map(|write| statement(write).tables);
                self.record(self.session, TraceEvent::Committed(changed.collect()));
            }
            write => self.connection().uncommitted.push(write),
        }
    }

    fn interpret(&mut self, word: &'a str) {
        match word.as_bytes() {
            b"!" => self.mark_fault(),
            b"truncate" => self.database.orders = 0,
            b"abandon" => self.record(self.session, TraceEvent::Abandoned),
            b"fail" => self.exits[self.operation] = failure(),
            b"timeout" => self.exits[self.operation] = Exit::Timeout(Duration::from_secs(9)),
            b"crash" => self.exits[self.operation] = Exit::Crash(Box::new(failure())),
            b"/" => {
                self.exits.resize(2, Exit::Success);
                self.steps_of_first_operation.get_or_insert(self.trace.steps.len());
                self.operation = 1 - self.operation;
                self.session.connection = b"ab"[self.operation].into();
            }
            [b'=', ..] => {
                let response = Response::new(word[1..].parse().unwrap(), &Default::default(), b"");
                self.exits[self.operation] = Exit::Response(response);
            }
            &[b'@', instance, connection] => {
                self.session =
                    SessionId { instance: (instance - b'0').into(), connection: connection.into() };
            }
            [b'0'..=b'9', ..] => {
                let error = Some(word.parse().unwrap());
                self.record(self.session, TraceEvent::Finished { error, in_transaction: false });
            }
            [.., b'!'] => {
                self.begin(word.trim_end_matches('!'));
                self.mark_fault();
                self.connections.remove(&self.session);
            }
            _ => {
                self.begin(word);
                self.complete(word);
            }
        }
    }
}

pub(crate) fn run_script(script: &str, seed: i64, has_check: bool) -> Run {
    if let Some((first, second)) = script.split_once(" retry ") {
        let retry = Some(Box::new(run_script(&format!("{first} @0b {second}"), seed, has_check)));
        return Run { retry, ..run_script(first, seed, has_check) };
    }
    if let Some((first, second)) = script.split_once(" later ") {
        return Run {
            later: vec![run_script(second, seed, has_check)],
            ..run_script(first, seed, has_check)
        };
    }
    let database = Database { seed, balances: INITIAL_BALANCES, orders: 0 };
    let before = Arc::new(database.data(has_check));
    let mut interpreter = Interpreter {
        database,
        connections: BTreeMap::new(),
        session: SessionId { instance: 0, connection: b'a'.into() },
        steps: StepBuilder::default(),
        trace: Trace::default(),
        exits: vec![Exit::Success],
        operation: 0,
        steps_of_first_operation: None,
    };
    script.split_whitespace().for_each(|word| interpreter.interpret(word));
    let after = interpreter.database.data(has_check);
    let execution = Execution {
        operations: vec![0; interpreter.exits.len()],
        exits: interpreter.exits,
        duration: Duration::ZERO,
        output: NamedTempFile::new().unwrap().into_temp_path(),
        steps_of_first_operation: interpreter.steps_of_first_operation.unwrap_or(usize::MAX),
        steps_before_settling: usize::MAX,
        trace: interpreter.trace,
        schedule: Schedule::default(),
        instances: vec!["app-0".to_owned(), "app-1".to_owned()],
    };
    let changes = Changes::between(&before.tables, &after.tables, false, jiff::Timestamp::UNIX_EPOCH);
    Run { changes, before, checks: after.checks, ..Run::new(execution) }
}
