//! Status counters and SHOW STATUS. `status.txt` lists every status variable with its value on an idle
//! server.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use node_sql_types::error::SqlResult;
use node_store_api::row_store::{ReadMode, TxnOptions};
use node_tables::catalog_rows::{decode, fault_rules_key};

use crate::context::{ReaderKind, SessionContext};

struct StatusVariable {
    name: &'static str,
    /// The `performance_schema` event name of the counted statements.
    event: String,
    /// The value reported when nothing updates the variable.
    idle_value: &'static str,
    session_only: bool,
}

/// All status variables, sorted by name.
static STATUS_VARIABLES: LazyLock<Vec<StatusVariable>> = LazyLock::new(|| {
    let lines = include_str!("status.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let own = line.strip_prefix("session ");
            let (name, idle_value) = own.unwrap_or(line).split_once(' ').unwrap_or((own.unwrap_or(line), ""));
            let event = name.strip_prefix("Com_").map_or(String::new(), |of| format!("statement/sql/{of}"));
            StatusVariable { name, event, idle_value, session_only: own.is_some() }
        })
        .collect()
});

/// An index into [`StatusCounters`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusCounter(usize);

/// Returns the names of all `performance_schema` statement events.
pub fn statement_event_names() -> impl Iterator<Item = &'static str> {
    STATUS_VARIABLES.iter().map(|variable| variable.event.as_str()).filter(|event| !event.is_empty())
}

impl StatusCounter {
    /// Returns the `performance_schema` event name for this statement counter.
    pub fn event_name(self) -> &'static str {
        &STATUS_VARIABLES[self.0].event
    }
    fn by_name(name: &str) -> Option<Self> {
        STATUS_VARIABLES.binary_search_by(|variable| variable.name.cmp(name)).ok().map(Self)
    }
    /// Returns the `Com_…` status counter for a statement, based on its first words. `selects` is true for
    /// INSERT … SELECT and REPLACE … SELECT.
    pub fn for_statement(sql: &str, selects: bool) -> Option<Self> {
        let known = |name: &str| Self::by_name(&format!("Com_{name}"));
        let first = &*words_of(sql).next()?.to_ascii_lowercase();
        match first {
            "select" | "with" | "values" | "table" => return known("select"),
            "insert" | "replace" if selects => return known(&format!("{first}_select")),
            "insert" | "replace" | "update" | "delete" | "commit" => return known(first),
            "start" if words_of(sql).nth(1)?.eq_ignore_ascii_case("transaction") => return known("begin"),
            "set" => return known("set_option"),
            "use" => return known("change_db"),
            "call" => return known("call_procedure"),
            "describe" | "desc" | "explain" => return known("show_fields"),
            "prepare" | "execute" => return known(&format!("{first}_sql")),
            "deallocate" => return known("dealloc_sql"),
            _ => {}
        }
        let words = first_words(sql);
        // Skip modifiers between the significant keywords, such as UNIQUE, TEMPORARY and DEFINER.
        let counter_at = |at: usize| {
            let (word, next) = (&words[at], words.get(at + 1));
            let two = next.and_then(|next| known(&format!("{first}_{word}_{next}")));
            two.or_else(|| known(&format!("{first}_{word}")))
        };
        (1..words.len()).find_map(counter_at).or_else(|| known(first))
    }
}

/// The keywords that identify a statement type are within this many bytes of its start.
const STATEMENT_PREFIX_BYTES: usize = 256;

/// Returns the words at the start of a statement, after its comments.
fn words_of<'s>(sql: &'s str) -> impl Iterator<Item = &'s str> {
    let mut rest = sql.trim_start();
    let after_comment = |text: &'s str| match text.strip_prefix("/*") {
        Some(comment) => comment.split_once("*/"),
        None => text.strip_prefix('#').or_else(|| text.strip_prefix("--"))?.split_once('\n'),
    };
    while let Some((_, after)) = after_comment(rest) {
        rest = after.trim_start();
    }
    // Limit the scan, because the statement may contain megabytes of data.
    rest = &rest[..rest.floor_char_boundary(STATEMENT_PREFIX_BYTES)];
    rest.split(|ch: char| !ch.is_ascii_alphanumeric() && ch != '_').filter(|word| !word.is_empty())
}

/// Returns a statement's first words, in lowercase and spelled as in the counter names.
fn first_words(sql: &str) -> Vec<String> {
    let mut words: Vec<String> = words_of(sql).take(8).map(str::to_ascii_lowercase).collect();
    let begins = |at: usize, with: &str| words.get(at).is_some_and(|word| word == with);
    let (shows, shows_create) = (begins(0, "show"), begins(0, "show") && begins(1, "create"));
    for word in &mut words {
        let canonical = match word.as_str() {
            "database" | "schema" => "db",
            "schemas" => "databases",
            "columns" => "fields",
            "index" | "indexes" if shows => "keys",
            "procedure" if shows_create => "proc",
            "function" if shows_create => "func",
            _ => continue,
        };
        canonical.clone_into(word);
    }
    words
}

/// Per-instance statement counters, updated with lock-free additions.
pub struct StatusCounters {
    pub started_at: Instant,
    questions: AtomicU64,
    /// One counter for each of [`STATUS_VARIABLES`].
    all: Vec<AtomicU64>,
    pub prepared_statements: PreparedStatementCounters,
}

/// Counts the prepared statements of both the binary protocol and SQL's PREPARE.
#[derive(Default)]
pub struct PreparedStatementCounters {
    /// The statements that exist, which `max_prepared_stmt_count` limits.
    pub open: AtomicU64,
    pub prepares: AtomicU64,
    pub executions: AtomicU64,
    pub closes: AtomicU64,
}

impl Default for StatusCounters {
    fn default() -> Self {
        let all = STATUS_VARIABLES.iter().map(|_| AtomicU64::default()).collect();
        Self {
            started_at: Instant::now(),
            questions: AtomicU64::default(),
            all,
            prepared_statements: PreparedStatementCounters::default(),
        }
    }
}

impl StatusCounters {
    /// Counts a statement, whether or not it succeeds.
    pub fn record_statement(&self, counter: Option<StatusCounter>) {
        self.questions.fetch_add(1, Ordering::Relaxed);
        if let Some(StatusCounter(index)) = counter {
            self.all[index].fetch_add(1, Ordering::Relaxed);
        }
    }
    /// Returns the number of statements of each main type. REPLACE counts as `insert`.
    pub fn by_statement_type(&self) -> [(&'static str, u64); 5] {
        let mut counts = ["select", "insert", "update", "delete", "other"].map(|name| (name, 0));
        for (variable, count) in STATUS_VARIABLES.iter().zip(&self.all) {
            let index = match variable.name {
                "Com_select" => 0,
                "Com_insert" | "Com_insert_select" | "Com_replace" | "Com_replace_select" => 1,
                "Com_update" => 2,
                "Com_delete" => 3,
                _ => 4,
            };
            counts[index].1 += count.load(Ordering::Relaxed);
        }
        counts
    }
    /// Returns the one-line summary printed by `mysqladmin status`.
    pub fn summary(&self, threads: usize) -> String {
        let (seconds, questions) =
            (self.started_at.elapsed().as_secs(), self.questions.load(Ordering::Relaxed));
        let each_second = questions as f64 / seconds.max(1) as f64;
        format!(
            "Uptime: {seconds}  Threads: {threads}  Questions: {questions}  Slow queries: 0  Opens: 0  Flush tables: 0  Open tables: 0  Queries per second avg: {each_second:.3}"
        )
    }
}

/// Returns the rows of SHOW STATUS. Session-only variables are included only if `session` is true.
pub fn show_status(context: &SessionContext, session: bool) -> Vec<(String, String)> {
    let counters = &context.instance.counters;
    let mut own = context.instance.host.status();
    let seconds = counters.started_at.elapsed().as_secs().to_string();
    let questions = counters.questions.load(Ordering::Relaxed).to_string();
    own.extend([("Uptime", &seconds), ("Uptime_since_flush_status", &seconds)].map(to_row));
    own.extend([("Queries", &questions), ("Questions", &questions)].map(to_row));
    let rows = context.instance.performance.table_io.lock().total;
    let row_counters = [
        ("Handler_delete", rows.deleted),
        ("Handler_update", rows.updated),
        ("Handler_write", rows.inserted),
        ("Innodb_buffer_pool_read_requests", rows.fetched),
        ("Innodb_log_write_requests", rows.written()),
        ("Innodb_rows_deleted", rows.deleted),
        ("Innodb_rows_inserted", rows.inserted),
        ("Innodb_rows_read", rows.fetched),
        ("Innodb_rows_updated", rows.updated),
    ];
    own.extend(row_counters.map(|(name, count)| (name.to_owned(), count.to_string())));
    let PreparedStatementCounters { open, prepares, executions, closes } = &counters.prepared_statements;
    let prepared = [
        ("Com_stmt_close", closes),
        ("Com_stmt_execute", executions),
        ("Com_stmt_prepare", prepares),
        ("Prepared_stmt_count", open),
    ];
    own.extend(prepared.map(|(name, count)| (name.to_owned(), count.load(Ordering::Relaxed).to_string())));
    if session {
        let connection = context.session.lock();
        if let Some((version, cipher)) = &connection.encryption {
            own.extend([("Ssl_cipher", cipher), ("Ssl_version", version)].map(to_row));
        }
        if let Some(algorithm) = connection.compression {
            // The reported compression level must match the level that the `node-mysql` crate uses on client
            // connections.
            let compression =
                [("Compression", "ON"), ("Compression_algorithm", algorithm), ("Compression_level", "1")];
            own.extend(compression.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
    }
    if context.instance.reader == ReaderKind::Stale
        && let Ok(is_used) = has_stale_read(context)
    {
        own.push(("Borealis_stale_reader_used".to_owned(), if is_used { "ON" } else { "OFF" }.to_owned()));
    }
    let shown =
        STATUS_VARIABLES.iter().zip(&counters.all).filter(|(variable, _)| session || !variable.session_only);
    let mut all: Vec<(String, String)> = shown
        .map(|(StatusVariable { name, idle_value, .. }, count)| {
            let known = own.iter().position(|(own, _)| own == name);
            let value = known.map(|at| own.swap_remove(at).1).filter(|value| value != "0");
            let value = value.unwrap_or_else(|| match count.load(Ordering::Relaxed) {
                0 => (*idle_value).to_owned(),
                count => count.to_string(),
            });
            ((*name).to_owned(), value)
        })
        .collect();
    // Append the variables that are specific to Borealis.
    all.append(&mut own);
    all
}

fn has_stale_read(context: &SessionContext) -> SqlResult<bool> {
    let Some(store) = context.instance.store.get() else { return Ok(false) };
    let row = store.begin(TxnOptions::default()).get(&fault_rules_key(), ReadMode::Snapshot)?;
    Ok(context.instance.own_fault_rules(row.as_deref().map(decode).transpose()?)?.has_stale_read)
}

fn to_row((name, value): (&str, &String)) -> (String, String) {
    (name.to_owned(), value.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_map_to_mysql_com_counters() {
        for (sql, name) in [
            ("/* shop */ SELECT 1", "select"),
            ("(SELECT 1) UNION (SELECT 2)", "select"),
            ("start transaction", "begin"),
            ("CREATE DEFINER=`a`@`%` PROCEDURE p() SELECT 1", "create_procedure"),
            ("CREATE UNIQUE INDEX i ON t (a)", "create_index"),
            ("DROP DATABASE d", "drop_db"),
            ("SHOW FULL COLUMNS FROM t", "show_fields"),
            ("SHOW GLOBAL STATUS", "show_status"),
            ("SHOW TABLE STATUS", "show_table_status"),
            ("SHOW CREATE TABLE t", "show_create_table"),
            ("ROLLBACK TO SAVEPOINT s", "rollback_to_savepoint"),
            ("ROLLBACK", "rollback"),
            ("LOCK TABLES t READ", "lock_tables"),
            ("TRUNCATE t", "truncate"),
        ] {
            let found = StatusCounter::for_statement(sql, false)
                .map(|StatusCounter(index)| STATUS_VARIABLES[index].name);
            assert_eq!(found, Some(&*format!("Com_{name}")), "{sql}");
        }
        assert!(
            StatusCounter::for_statement("INSERT INTO t SELECT 1", true)
                == StatusCounter::by_name("Com_insert_select")
        );
    }
}
