//! What an instance counts, and SHOW STATUS: `status.txt` has all names, with what an idle server says of them.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use crate::context::Context;

struct Counted {
    name: &'static str,
    /// What performance_schema calls the statements that it counts.
    event: String,
    /// What it is where nothing counts it.
    idle: &'static str,
    of_sessions: bool,
}

/// Sorted by name.
static ALL: LazyLock<Vec<Counted>> = LazyLock::new(|| {
    let lines = include_str!("status.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let own = line.strip_prefix("session ");
            let (name, idle) = own.unwrap_or(line).split_once(' ').unwrap_or((own.unwrap_or(line), ""));
            let event = name.strip_prefix("Com_").map_or(String::new(), |of| format!("statement/sql/{of}"));
            Counted { name, event, idle, of_sessions: own.is_some() }
        })
        .collect()
});

/// Where a counter is in [`Counters`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counter(usize);

/// The events that performance_schema has of statements.
pub fn statement_events() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|counted| counted.event.as_str()).filter(|event| !event.is_empty())
}

impl Counter {
    /// What performance_schema calls such a statement.
    pub fn event(self) -> &'static str {
        &ALL[self.0].event
    }
    fn named(name: &str) -> Option<Self> {
        ALL.binary_search_by(|counted| counted.name.cmp(name)).ok().map(Self)
    }
    /// The `Com_…` of a statement, by the words that it begins with. `selects`: an INSERT or REPLACE of what a SELECT gives.
    pub fn of_statement(sql: &str, selects: bool) -> Option<Self> {
        let words = first_words(sql);
        let first = words.first()?.as_str();
        let known = |name: &str| Self::named(&format!("Com_{name}"));
        match first {
            "select" | "with" | "values" | "table" => return known("select"),
            "insert" | "replace" if selects => return known(&format!("{first}_select")),
            "insert" | "replace" | "update" | "delete" | "commit" => return known(first),
            "start" if words.get(1)? == "transaction" => return known("begin"),
            "set" => return known("set_option"),
            "use" => return known("change_db"),
            "call" => return known("call_procedure"),
            "describe" | "desc" | "explain" => return known("show_fields"),
            "prepare" | "execute" => return known(&format!("{first}_sql")),
            "deallocate" => return known("dealloc_sql"),
            _ => {}
        }
        // What stands between the words that tell is left out, such as UNIQUE, TEMPORARY and a DEFINER.
        let told = |at: usize| {
            let (word, next) = (&words[at], words.get(at + 1));
            let two = next.and_then(|next| known(&format!("{first}_{word}_{next}")));
            two.or_else(|| known(&format!("{first}_{word}")))
        };
        (1..words.len()).find_map(told).or_else(|| known(first))
    }
}

/// What tells a statement stands so near its beginning.
const WORDS_BYTES: usize = 256;

/// In lower case, and as the counters call them.
fn first_words<'s>(sql: &'s str) -> Vec<String> {
    let mut rest = sql.trim_start();
    let after_comment = |text: &'s str| match text.strip_prefix("/*") {
        Some(comment) => comment.split_once("*/"),
        None => text.strip_prefix('#').or_else(|| text.strip_prefix("--"))?.split_once('\n'),
    };
    while let Some((_, after)) = after_comment(rest) {
        rest = after.trim_start();
    }
    // One of them may be a text of megabytes.
    rest = &rest[..rest.floor_char_boundary(WORDS_BYTES)];
    let words = rest.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let words = words.filter(|word| !word.is_empty()).take(8).map(str::to_ascii_lowercase);
    let mut words: Vec<String> = words.collect();
    let begins = |at: usize, with: &str| words.get(at).is_some_and(|word| word == with);
    let (shows, shows_made) = (begins(0, "show"), begins(0, "show") && begins(1, "create"));
    for word in &mut words {
        let called = match word.as_str() {
            "database" | "schema" => "db",
            "schemas" => "databases",
            "columns" => "fields",
            "index" | "indexes" if shows => "keys",
            "procedure" if shows_made => "proc",
            "function" if shows_made => "func",
            _ => continue,
        };
        called.clone_into(word);
    }
    words
}

/// What an instance counts of its sessions' statements. Each costs one addition that nobody waits for.
pub struct Counters {
    pub begun: Instant,
    questions: AtomicU64,
    /// One for each of [`ALL`].
    all: Vec<AtomicU64>,
}

impl Default for Counters {
    fn default() -> Self {
        let all = ALL.iter().map(|_| AtomicU64::default()).collect();
        Self { begun: Instant::now(), questions: AtomicU64::default(), all }
    }
}

impl Counters {
    /// A statement, whatever comes of it.
    pub fn count(&self, counter: Option<Counter>) {
        self.questions.fetch_add(1, Ordering::Relaxed);
        if let Some(Counter(place)) = counter {
            self.all[place].fetch_add(1, Ordering::Relaxed);
        }
    }
    /// The one line that tells how the server is, as `mysqladmin status` prints it.
    pub fn summary(&self, threads: usize) -> String {
        let (seconds, questions) = (self.begun.elapsed().as_secs(), self.questions.load(Ordering::Relaxed));
        let each_second = questions as f64 / seconds.max(1) as f64;
        format!(
            "Uptime: {seconds}  Threads: {threads}  Questions: {questions}  Slow queries: 0  Opens: 0  Flush tables: 0  Open tables: 0  Queries per second avg: {each_second:.3}"
        )
    }
}

/// SHOW STATUS; without `session` what is of sessions only is left out.
pub fn list(context: &Context, session: bool) -> Vec<(String, String)> {
    let counters = &context.instance.counters;
    let mut own = context.instance.host.status();
    let seconds = counters.begun.elapsed().as_secs().to_string();
    let questions = counters.questions.load(Ordering::Relaxed).to_string();
    own.extend([("Uptime", &seconds), ("Uptime_since_flush_status", &seconds)].map(told));
    own.extend([("Queries", &questions), ("Questions", &questions)].map(told));
    let rows = context.instance.performance.tables.lock().total;
    let of_rows = [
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
    own.extend(of_rows.map(|(name, count)| (name.to_owned(), count.to_string())));
    if session {
        let connection = context.session.lock();
        if let Some((version, cipher)) = &connection.encryption {
            own.extend([("Ssl_cipher", cipher), ("Ssl_version", version)].map(told));
        }
        if let Some(algorithm) = connection.compression {
            // The level is that of `node-mysql`.
            let said =
                [("Compression", "ON"), ("Compression_algorithm", algorithm), ("Compression_level", "1")];
            own.extend(said.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
    }
    let shown = ALL.iter().zip(&counters.all).filter(|(counted, _)| session || !counted.of_sessions);
    let mut all: Vec<(String, String)> = shown
        .map(|(Counted { name, idle, .. }, count)| {
            let known = own.iter().position(|(own, _)| own == name);
            let value = known.map(|at| own.swap_remove(at).1).filter(|value| value != "0");
            let value = value.unwrap_or_else(|| match count.load(Ordering::Relaxed) {
                0 => (*idle).to_owned(),
                count => count.to_string(),
            });
            ((*name).to_owned(), value)
        })
        .collect();
    // What no MySQL has.
    all.append(&mut own);
    all
}

fn told((name, value): (&str, &String)) -> (String, String) {
    (name.to_owned(), value.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_are_counted_as_mysql_names_them() {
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
            let found = Counter::of_statement(sql, false).map(|Counter(place)| ALL[place].name);
            assert_eq!(found, Some(&*format!("Com_{name}")), "{sql}");
        }
        assert!(Counter::of_statement("INSERT INTO t SELECT 1", true) == Counter::named("Com_insert_select"));
    }
}
