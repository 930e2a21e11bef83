//! Runs one init SQL script exactly once, and records its progress in a journal table.
//!
//! Invariants:
//! - A transaction of the script commits together with the journal's count of completed statements.
//! - A statement that commits implicitly is marked as pending in the journal before it is sent. A pending
//!   statement is sent again only if that is known to be safe, or if a person has asked for it.
//! - The session holds a named lock, so a new session starts only after the previous one has ended.

use std::collections::BTreeSet;

use crds::setup::{InitScript, KeyReference};
use mysql::Conn;
use node_error_codes::ER_BAD_DB_ERROR;

use super::definers;
use super::script::{self, DdlRecovery, LostState, ParseError, Statement, StatementKind};
use super::sql::{self, SqlError, digest, execute, query, query_row, quote_name, quote_text};

const JOURNAL: &str = "borealis_operator.init_sql";
const JOURNAL_COLUMNS: &str = "name VARCHAR(63) PRIMARY KEY,
    statements_done INT NOT NULL DEFAULT 0,
    statements_digest CHAR(64) NOT NULL DEFAULT '',
    insert_id BIGINT UNSIGNED NOT NULL DEFAULT 0,
    pending_digest CHAR(64) NOT NULL DEFAULT '',
    pending_object_digest CHAR(64) NOT NULL DEFAULT '',
    resolution ENUM('retry', 'skip'),
    last_error TEXT,
    completed_digest CHAR(64) NOT NULL DEFAULT ''";
const LOCK: &str = "borealis_operator.init_sql";
/// Up to release 0.3.0, every script was split as if the server had this version.
const FORMER_SERVER_VERSION: u32 = 80_099;

#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    #[error(transparent)]
    Parse(#[from] ParseError),
    #[error("line {line}: {error}")]
    Statement { line: usize, error: SqlError },
    #[error("line {line}: {problem}")]
    Unsupported { line: usize, problem: &'static str },
    #[error("failed to record the progress: {0}")]
    Journal(#[from] SqlError),
    #[error("an earlier session is still running a script")]
    Locked,
    #[error(
        "it had failed, and a backtrack has undone it: correct or remove the script, or delete its row from {JOURNAL} to run it again unchanged"
    )]
    Undone,
    #[error(
        "its first {done} statements have already run, but have changed since: restore them, and make the correction in a later statement"
    )]
    Rewritten { done: usize },
    #[error("line {}: the script must continue in a new session, but this statement needs a variable or temporary table that line {} left in the old session: recreate it before this statement{earlier}", .lost.used_on_line, .lost.set_on_line)]
    LostState { lost: LostState, earlier: String },
    #[error(
        "line {line}: the statement did not finish and may have taken effect, wholly or in part{earlier}. Check the data, then run UPDATE {JOURNAL} SET resolution = 'retry' WHERE name = '{name}', or use 'skip' to continue after the statement"
    )]
    OutcomeUnknown { line: usize, name: String, earlier: String },
}

impl ScriptError {
    pub fn is_transient(&self) -> bool {
        match self {
            ScriptError::Statement { error, .. } | ScriptError::Journal(error) => error.is_transient(),
            other => matches!(other, ScriptError::Locked),
        }
    }
}

/// A script and its text. It has no `Debug`, because the text may come from a Secret.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub struct LoadedScript {
    pub name: String,
    pub text: String,
    pub is_secret: bool,
    /// The first lines of the statements that would have other strings in the SQL mode `NO_BACKSLASH_ESCAPES`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unescaped_lines: Vec<usize>,
    /// Whether the cluster is discarded if the script stops, so that the script is never resumed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_temporary_cluster: bool,
}

impl LoadedScript {
    /// Decodes the content of a script's file.
    pub fn decode(name: String, bytes: Vec<u8>, is_secret: bool) -> Result<Self, ParseError> {
        let script::DecodedScript { text, unescaped_lines } = script::decode_script(bytes)?;
        Ok(Self { name, text, is_secret, unescaped_lines, has_temporary_cluster: false })
    }

    pub fn digest(&self) -> String {
        digest(&[self.text.as_bytes()])
    }

    /// Returns the journal's `last_error` that keeps this version of the script from starting.
    fn undone_marker(&self) -> String {
        format!("a backtrack, which undid version {}", self.digest())
    }
}

/// Returns the name of each completed script, and the hash of the text that it had.
pub fn completed_scripts(connection: &mut Conn) -> Result<Vec<[String; 2]>, SqlError> {
    sql::ensure_journal_table(connection, JOURNAL, JOURNAL_COLUMNS)?;
    query(connection, &format!("SELECT name, completed_digest FROM {JOURNAL} WHERE completed_digest <> ''"))
}

/// Keeps a failed script from starting again if the journal has lost its row. The script would otherwise repeat the
/// changes that a backtrack was meant to undo.
pub fn hold_if_undone(connection: &mut Conn, script: &LoadedScript) -> Result<(), SqlError> {
    let (name, marker) = (quote_text(&script.name), script.undone_marker());
    execute(
        connection,
        &format!("INSERT IGNORE INTO {JOURNAL} (name, last_error) VALUES ({name}, '{marker}')"),
    )
}

/// Runs the statements of a script that have not run yet, in a new session. The journal table must exist.
pub fn run(mut connection: Conn, script: &LoadedScript, database: &str) -> Result<(), ScriptError> {
    let (major, minor, patch) = connection.server_version();
    let version = u32::from(major) * 10_000 + u32::from(minor) * 100 + u32::from(patch);
    let statements = match script::parse(&script.text, version) {
        Err(error) if script::parse(&script.text, FORMER_SERVER_VERSION).is_err() => return Err(error.into()),
        statements => statements,
    };
    if !sql::try_lock(&mut connection, LOCK)? {
        return Err(ScriptError::Locked);
    }
    let entry = JournalEntry::read(&mut connection, &script.name)?;
    if entry.is_completed {
        return Ok(());
    }
    let statements = entry.statements_to_continue(&script.text, statements)?;
    if entry.last_error == script.undone_marker() {
        return Err(ScriptError::Undone);
    }
    match execute(&mut connection, &format!("USE {}", quote_name(database))) {
        // If the default database was dropped, the script has to select its own.
        Ok(()) | Err(SqlError::Server { code: ER_BAD_DB_ERROR, .. }) => {}
        Err(error) => return Err(error.into()),
    }
    let mut runner = ScriptRunner {
        connection,
        script,
        statements: &statements,
        autocommit: true,
        open_since: None,
        has_row_count: false,
        prepared_definers: BTreeSet::new(),
    };
    let next = runner.resume(&entry)?;
    let result = runner.run_from(next);
    if let Err(error @ (ScriptError::Statement { .. } | ScriptError::Unsupported { .. })) = &result {
        // The caller reports the error even if the session can no longer store it.
        let _ = runner.record_error(error);
    }
    result
}

/// A script's row in the journal.
#[derive(Default)]
struct JournalEntry {
    done: usize,
    /// Hash of the completed statements.
    digest: String,
    insert_id: u64,
    /// Hash of the statements up to and including the pending one; empty if none is pending.
    pending_digest: String,
    /// Hash of the definition that the pending statement changes, from before the statement.
    pending_object_digest: String,
    resolution: String,
    last_error: String,
    is_completed: bool,
}

impl JournalEntry {
    fn read(connection: &mut Conn, name: &str) -> Result<JournalEntry, SqlError> {
        let name = quote_text(name);
        execute(connection, &format!("INSERT IGNORE INTO {JOURNAL} (name) VALUES ({name})"))?;
        let columns = "statements_done, statements_digest, insert_id, pending_digest, pending_object_digest, \
                       resolution, last_error, completed_digest";
        let [
            done,
            digest,
            insert_id,
            pending_digest,
            pending_object_digest,
            resolution,
            last_error,
            completed,
        ] = query_row(connection, &format!("SELECT {columns} FROM {JOURNAL} WHERE name = {name}"))?;
        let invalid = |_| SqlError::UnexpectedResult("an invalid number");
        Ok(JournalEntry {
            done: done.parse().map_err(invalid)?,
            digest,
            insert_id: insert_id.parse().map_err(invalid)?,
            pending_digest,
            pending_object_digest,
            resolution,
            last_error,
            is_completed: !completed.is_empty(),
        })
    }

    /// Returns whether these are the statements that have run or were pending.
    fn describes(&self, statements: &[Statement<'_>]) -> bool {
        let has_digest = |count: usize, digest: &str| {
            digest.is_empty()
                || count
                    .checked_sub(1)
                    .and_then(|last| statements.get(last))
                    .is_some_and(|it| it.digest == digest)
        };
        has_digest(self.done, &self.digest) && has_digest(self.done + 1, &self.pending_digest)
    }

    /// A script keeps the statements with which it has started, even if the server's version gives it others.
    fn statements_to_continue<'a>(
        &self,
        text: &'a str,
        current: Result<Vec<Statement<'a>>, ParseError>,
    ) -> Result<Vec<Statement<'a>>, ParseError> {
        let has_started = self.done > 0 || !self.pending_digest.is_empty();
        if !has_started || current.as_ref().is_ok_and(|statements| self.describes(statements)) {
            return current;
        }
        script::parse(text, FORMER_SERVER_VERSION)
            .ok()
            .filter(|former| self.describes(former))
            .map_or(current, Ok)
    }
}

/// Formats the error with which a script stopped, if there is one, as a suffix for a message.
fn stopped_at(error: &str) -> String {
    if error.is_empty() { String::new() } else { format!(" (the script stopped at {error})") }
}

struct ScriptRunner<'a> {
    connection: Conn,
    script: &'a LoadedScript,
    statements: &'a [Statement<'a>],
    /// The session's `autocommit` setting.
    autocommit: bool,
    /// The line on which the script's open transaction started.
    open_since: Option<usize>,
    /// Whether the session's latest statement was the script's, so that `ROW_COUNT()` describes it.
    has_row_count: bool,
    /// The definers that are known to exist, with privileges on the current databases if they are placeholders.
    prepared_definers: BTreeSet<String>,
}

impl ScriptRunner<'_> {
    /// Restores the session, and returns the index of the statement with which the script continues.
    fn resume(&mut self, entry: &JournalEntry) -> Result<usize, ScriptError> {
        let (done, statements) = (entry.done, self.statements);
        if done > statements.len() || self.digest_of_first(done) != entry.digest {
            return Err(ScriptError::Rewritten { done });
        }
        let is_pending = !entry.pending_digest.is_empty();
        let unchanged = statements.get(done).filter(|statement| statement.digest == entry.pending_digest);
        let recovery = match unchanged.map(|statement| &statement.kind) {
            _ if !is_pending || !entry.resolution.is_empty() => &DdlRecovery::Repeat,
            Some(StatementKind::Ddl(recovery)) => recovery,
            _ => &DdlRecovery::Unknown,
        };
        if *recovery == DdlRecovery::Unknown {
            let line = statements.get(done).or(statements.last()).map_or(1, |statement| statement.line);
            let (name, earlier) = (self.script.name.clone(), stopped_at(&entry.last_error));
            return Err(ScriptError::OutcomeUnknown { line, name, earlier });
        }
        let next = done + usize::from(is_pending && entry.resolution == "skip");
        if next >= statements.len() {
            return Ok(statements.len());
        }
        let replayed = script::plan_replay(statements, next)
            .map_err(|lost| ScriptError::LostState { lost, earlier: stopped_at(&entry.last_error) })?;
        self.replay(&replayed)?;
        execute(&mut self.connection, &format!("DO LAST_INSERT_ID({})", entry.insert_id))?;
        let has_taken_effect = match recovery {
            DdlRecovery::Compare(show) => self.object_digest(show)? != entry.pending_object_digest,
            DdlRecovery::Repeat | DdlRecovery::Unknown => false,
        };
        let next = next + usize::from(has_taken_effect);
        if is_pending {
            self.commit_progress(next)?;
        }
        Ok(next)
    }

    fn replay(&mut self, statements: &[&Statement<'_>]) -> Result<(), ScriptError> {
        let mut missing_database = None;
        for statement in statements {
            match self.send(statement) {
                Ok(()) if statement.selects_database => missing_database = None,
                Ok(()) => {}
                // The script may have dropped a database that it used earlier.
                Err(error) if statement.selects_database && !error.is_transient() => {
                    missing_database = Some(error)
                }
                // If the script still needs this prepared statement, its EXECUTE fails.
                Err(error) if statement.kind == StatementKind::Prepare && !error.is_transient() => {}
                Err(error) => return Err(error),
            }
        }
        missing_database.map_or(Ok(()), Err)?;
        self.read_autocommit()
    }

    fn run_from(&mut self, next: usize) -> Result<(), ScriptError> {
        (next..self.statements.len()).try_for_each(|index| self.run_statement(index))?;
        if let Some(line) = self.open_since {
            let problem =
                "this transaction is still open at the end of the script, and was rolled back: add COMMIT";
            return Err(ScriptError::Unsupported { line, problem });
        }
        // A view or a program may use a database that was created after it.
        let named: BTreeSet<_> = self.statements.iter().filter_map(|it| it.definer.as_deref()).collect();
        named.into_iter().try_for_each(|definer| self.grant_to_placeholder(definer))?;
        self.write_progress(self.statements.len())?;
        self.update_journal(&format!("completed_digest = '{}'", self.script.digest()))?;
        Ok(execute(&mut self.connection, "COMMIT")?)
    }

    fn run_statement(&mut self, index: usize) -> Result<(), ScriptError> {
        let statement = &self.statements[index];
        let line = statement.line;
        if self.connection.no_backslash_escape()
            && ["\\'", "\\\""].iter().any(|text| statement.text.contains(text))
        {
            let problem = "a backslash before a quote is not supported in the SQL mode NO_BACKSLASH_ESCAPES";
            return Err(ScriptError::Unsupported { line, problem });
        }
        if self.connection.no_backslash_escape() && self.script.unescaped_lines.contains(&line) {
            let problem = "a string that is not UTF-8 cannot have a backslash in the SQL mode NO_BACKSLASH_ESCAPES: \
                           write it as X'...'";
            return Err(ScriptError::Unsupported { line, problem });
        }
        let is_in_transaction = self.open_since.is_some() || !self.autocommit;
        match &statement.kind {
            StatementKind::Ignored => Ok(()),
            StatementKind::Session | StatementKind::Prepare => {
                if statement.selects_database {
                    self.prepared_definers.clear();
                }
                self.send(statement)
            }
            StatementKind::SetAutocommit | StatementKind::Begin => {
                // If the statement commits the open transaction, it commits this progress too.
                if self.open_since.is_some() {
                    self.write_progress(index)?;
                }
                self.send(statement)?;
                if statement.kind == StatementKind::Begin {
                    self.open_since = Some(line);
                    return Ok(());
                }
                self.read_autocommit()
            }
            StatementKind::Transactional if !is_in_transaction => {
                execute(&mut self.connection, "BEGIN")?;
                self.has_row_count = false;
                self.send(statement)?;
                self.commit_progress(index + 1)
            }
            StatementKind::Transactional => {
                self.open_since.get_or_insert(line);
                self.send(statement)
            }
            StatementKind::Commit => self.commit_progress(index + 1),
            StatementKind::Rollback => {
                self.send(statement)?;
                self.commit_progress(index + 1)
            }
            StatementKind::Call if is_in_transaction && self.script.has_temporary_cluster => {
                self.open_since.get_or_insert(line);
                self.send(statement)
            }
            StatementKind::Call if is_in_transaction => {
                let problem = "CALL and EXECUTE are not supported in a transaction, because they may commit a part \
                               of it: move the transaction into the procedure";
                Err(ScriptError::Unsupported { line, problem })
            }
            StatementKind::Call | StatementKind::Ddl(_) => self.run_self_committing(index),
        }
    }

    fn run_self_committing(&mut self, index: usize) -> Result<(), ScriptError> {
        let statement = &self.statements[index];
        for account in &statement.created_accounts {
            // Dropping an account commits the script's open transaction.
            self.commit_progress(index)?;
            definers::drop_placeholder(&mut self.connection, account).map_err(SqlError::redacted)?;
        }
        if let Some(definer) = &statement.definer
            && self.prepared_definers.insert(definer.clone())
        {
            self.commit_progress(index)?;
            match definers::create_account(&mut self.connection, definer) {
                Err(error) if error.is_transient() => return Err(error.redacted().into()),
                // The statement itself reports an invalid name.
                Ok(_) | Err(_) => self.grant_to_placeholder(definer)?,
            }
        }
        let object = match &statement.kind {
            StatementKind::Ddl(DdlRecovery::Compare(show)) => self.object_digest(show)?,
            _ => String::new(),
        };
        self.write_progress(index)?;
        self.update_journal(&format!(
            "pending_digest = '{}', pending_object_digest = '{object}'",
            statement.digest
        ))?;
        execute(&mut self.connection, "COMMIT")?;
        match self.send(statement) {
            Ok(()) => self.commit_progress(index + 1),
            // The procedure may have committed some work before it failed.
            Err(error) if statement.kind == StatementKind::Call && !error.is_transient() => {
                self.record_error(&error)?;
                let (name, earlier) = (self.script.name.clone(), stopped_at(&error.to_string()));
                Err(ScriptError::OutcomeUnknown { line: statement.line, name, earlier })
            }
            Err(ScriptError::Statement { line, error }) => {
                // DDL that the server has rejected has no effect.
                if statement.kind != StatementKind::Call && !error.has_unknown_outcome() {
                    self.commit_progress(index)?;
                }
                Err(ScriptError::Statement { line, error })
            }
            Err(error) => Err(error),
        }
    }

    /// If a definer is a placeholder, lets it use the databases. A temporary cluster's tests may copy them later.
    fn grant_to_placeholder(&mut self, definer: &str) -> Result<(), SqlError> {
        if !definers::is_placeholder(&mut self.connection, definer).map_err(SqlError::redacted)? {
            return Ok(());
        }
        let databases = match self.script.has_temporary_cluster {
            true => vec!["%".to_owned()],
            false => definers::user_databases(&mut self.connection)?,
        };
        definers::grant_databases(&mut self.connection, definer, &databases).map_err(SqlError::redacted)
    }

    fn send(&mut self, statement: &Statement<'_>) -> Result<(), ScriptError> {
        if !std::mem::replace(&mut self.has_row_count, true) && statement.depends_on_row_count {
            let problem =
                "ROW_COUNT() would not describe the previous statement: put both in one transaction";
            return Err(ScriptError::Unsupported { line: statement.line, problem });
        }
        // Like the `mysql` client, ignore the carriage returns of a file from Windows, even inside strings.
        execute(&mut self.connection, &statement.text.replace("\r\n", "\n")).map_err(|error| {
            let error = if self.script.is_secret { error.redacted() } else { error };
            ScriptError::Statement { line: statement.line, error }
        })
    }

    fn read_autocommit(&mut self) -> Result<(), ScriptError> {
        let [value] = query_row(&mut self.connection, "SELECT @@autocommit + 0 LIMIT 1")?;
        self.has_row_count = false;
        let autocommit = value == "1";
        if autocommit && !self.autocommit {
            self.open_since = None;
        }
        self.autocommit = autocommit;
        Ok(())
    }

    /// Returns a hash of an object's definition, or of the error that says that it does not exist.
    fn object_digest(&mut self, show: &str) -> Result<String, SqlError> {
        let definition = match sql::query_bytes(&mut self.connection, show) {
            Ok(bytes) => sql::without_auto_increment(&String::from_utf8_lossy(&bytes)),
            Err(error @ SqlError::Server { code, .. }) if !error.is_transient() => code.to_string(),
            Err(error) => return Err(error.redacted()),
        };
        Ok(digest(&[definition.as_bytes()]))
    }

    fn digest_of_first(&self, count: usize) -> &str {
        self.statements[..count].last().map_or("", |statement| &statement.digest)
    }

    /// Records in the current transaction that `done` statements are complete and none is pending.
    fn write_progress(&mut self, done: usize) -> Result<(), SqlError> {
        self.update_journal(&format!(
            "statements_done = {done}, statements_digest = '{}', insert_id = LAST_INSERT_ID(), pending_digest = '', \
             pending_object_digest = '', resolution = NULL, last_error = NULL",
            self.digest_of_first(done)
        ))
    }

    fn commit_progress(&mut self, done: usize) -> Result<(), ScriptError> {
        self.write_progress(done)?;
        self.open_since = None;
        Ok(execute(&mut self.connection, "COMMIT")?)
    }

    fn record_error(&mut self, error: &ScriptError) -> Result<(), SqlError> {
        execute(&mut self.connection, "ROLLBACK")?;
        execute(&mut self.connection, "SET NAMES utf8mb4, sql_mode = '', autocommit = 1")?;
        self.update_journal(&format!("last_error = {}", quote_text(&error.to_string())))
    }

    /// A plain UPDATE would change the script's `FOUND_ROWS()`.
    fn update_journal(&mut self, assignments: &str) -> Result<(), SqlError> {
        self.has_row_count = false;
        let name = quote_text(&self.script.name);
        let upsert =
            format!("INSERT INTO {JOURNAL} (name) VALUES ({name}) ON DUPLICATE KEY UPDATE {assignments}");
        execute(&mut self.connection, &upsert)
    }
}

/// Returns the kind of the object that holds a script, and the reference to it.
pub fn script_source(script: &InitScript) -> (&'static str, &KeyReference) {
    match &script.secret_key_ref {
        Some(reference) => ("Secret", reference),
        None => ("ConfigMap", script.config_map_key_ref.as_ref().expect("a validated script has one source")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn started_script_keeps_its_statements_on_a_later_version() {
        let text = "/*!80400 DO 1 */; DO 2; DO 3";
        let continued = |started_on: u32, done: usize| {
            let started = script::parse(text, started_on).unwrap();
            let digest = started[..done].last().map(|it| it.digest.clone()).unwrap_or_default();
            let entry = JournalEntry { done, digest, ..JournalEntry::default() };
            let statements = entry.statements_to_continue(text, script::parse(text, 80_407)).unwrap();
            statements[done..].iter().map(|it| it.text).collect::<Vec<_>>()
        };
        assert_eq!(continued(FORMER_SERVER_VERSION, 0), ["/*!80400 DO 1 */", "DO 2", "DO 3"]);
        assert_eq!(continued(FORMER_SERVER_VERSION, 1), ["DO 3"]);
        assert_eq!(continued(80_407, 1), ["DO 2", "DO 3"]);
    }
}
