//! Classifies a statement by how its completion can be recorded, and how its outcome can be determined after
//! an interruption.

use super::splitter::{Token, TokenKind};
use super::{contains, starts_with};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StatementKind {
    /// Changes only the session and has the same effect when it is replayed in a new one.
    Session,
    /// Like `Session`, but may change `autocommit`, which can commit.
    SetAutocommit,
    /// `PREPARE` or `DEALLOCATE`. A replay may fail, because the tables have changed since.
    Prepare,
    /// Runs inside a transaction and does not end it.
    Transactional,
    Begin,
    /// `COMMIT`, or a statement of which only the implicit commit is kept. Table locks are not taken, because
    /// they would keep the session from writing its progress.
    Commit,
    Rollback,
    /// `UNLOCK TABLES` when no table is locked.
    Ignored,
    /// Commits implicitly and is atomic.
    Ddl(DdlRecovery),
    /// `CALL` or `EXECUTE`, which may commit any number of times.
    Call,
}

/// What to do with a DDL statement that was sent but not answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DdlRecovery {
    /// The statement is idempotent.
    Repeat,
    /// The statement has taken effect if the result of this statement, usually `SHOW CREATE`, has changed.
    Compare(String),
    /// A person has to decide.
    Unknown,
}

const OBJECT_TYPES: &[&str] = &[
    "DATABASE",
    "SCHEMA",
    "TABLE",
    "INDEX",
    "VIEW",
    "PROCEDURE",
    "FUNCTION",
    "TRIGGER",
    "EVENT",
    "USER",
    "ROLE",
];
const TRANSACTIONAL: &[&str] = &[
    "INSERT",
    "REPLACE",
    "UPDATE",
    "DELETE",
    "SELECT",
    "WITH",
    "TABLE",
    "VALUES",
    "(",
    "DO",
    "SHOW",
    "EXPLAIN",
    "DESCRIBE",
    "DESC",
    "CHECKSUM",
    "SAVEPOINT",
    "RELEASE",
];
const IDEMPOTENT: &[&str] = &["GRANT", "TRUNCATE", "ANALYZE", "OPTIMIZE", "REPAIR", "CHECK", "FLUSH"];
/// Functions whose result depends only on their arguments, as far as dumps use them in `SET`.
const PURE_FUNCTIONS: &[&str] = &["CONCAT", "REPLACE", "IF", "IFNULL"];
/// Words and variables whose value differs in a later session. A subquery is constant unless it reads a table.
const VOLATILE: &[&str] = &[
    "FROM",
    "TABLE",
    "CURRENT_TIMESTAMP",
    "CURRENT_DATE",
    "CURRENT_TIME",
    "LOCALTIME",
    "LOCALTIMESTAMP",
    "UTC_TIMESTAMP",
    "UTC_DATE",
    "UTC_TIME",
    "@@last_insert_id",
    "@@identity",
    "@@timestamp",
];

/// Returns the kind of a statement with at least one token, or why a script may not contain it.
pub(super) fn classify(tokens: &[Token<'_>], has_table_locks: bool) -> Result<StatementKind, &'static str> {
    let first = tokens[0];
    let starts = |words: &[&str]| starts_with(tokens, words);
    Ok(if first.is_any(TRANSACTIONAL) || starts(&["CREATE", "TEMPORARY"]) || starts(&["DROP", "TEMPORARY"]) {
        StatementKind::Transactional
    } else if first.is("USE") {
        StatementKind::Session
    } else if first.is_any(&["PREPARE", "DEALLOCATE"]) || starts(&["DROP", "PREPARE"]) {
        StatementKind::Prepare
    } else if starts(&["SET", "PASSWORD"]) || starts(&["SET", "DEFAULT", "ROLE"]) {
        StatementKind::Ddl(DdlRecovery::Repeat)
    } else if starts(&["SET", "@@GLOBAL.GTID_PURGED"]) || starts(&["SET", "GLOBAL", "GTID_PURGED"]) {
        // The cluster stores this variable, and refuses to add the same GTIDs again.
        StatementKind::Ddl(DdlRecovery::Compare("SELECT @@gtid_purged".to_owned()))
    } else if first.is("SET") {
        classify_set(tokens)?
    } else if first.is("BEGIN") || starts(&["START", "TRANSACTION"]) {
        StatementKind::Begin
    } else if first.is("ROLLBACK") && contains(tokens, "TO") {
        StatementKind::Transactional
    } else if first.is_any(&["COMMIT", "ROLLBACK"]) {
        if !tokens[1..].iter().all(|token| token.is("WORK")) {
            return Err("COMMIT and ROLLBACK must not have options such as AND CHAIN");
        }
        if first.is("COMMIT") { StatementKind::Commit } else { StatementKind::Rollback }
    } else if first.is_any(&["LOCK", "UNLOCK"])
        && tokens.get(1).is_some_and(|next| next.is_any(&["TABLE", "TABLES"]))
    {
        if first.is("LOCK") || has_table_locks { StatementKind::Commit } else { StatementKind::Ignored }
    } else if first.is("FLUSH") && contains(tokens, "LOCK") {
        return Err("FLUSH TABLES WITH READ LOCK is not supported in a script");
    } else if first.is_any(IDEMPOTENT) {
        StatementKind::Ddl(DdlRecovery::Repeat)
    } else if first.is_any(&["CREATE", "ALTER", "DROP", "RENAME"]) {
        StatementKind::Ddl(ddl_recovery(tokens).unwrap_or(DdlRecovery::Unknown))
    } else if first.is("REVOKE") {
        StatementKind::Ddl(DdlRecovery::Unknown)
    } else if first.is_any(&["CALL", "EXECUTE"]) {
        StatementKind::Call
    } else {
        return Err(
            "the statement is misspelled or not supported in a script; a stored program with several \
                    statements needs DELIMITER",
        );
    })
}

fn classify_set(tokens: &[Token<'_>]) -> Result<StatementKind, &'static str> {
    let is_impure_call = |pair: &[Token<'_>]| {
        pair[1].is("(") && pair[0].kind != TokenKind::Symbol && !pair[0].is_any(PURE_FUNCTIONS)
    };
    let is_replayable =
        !tokens.windows(2).any(is_impure_call) && !tokens.iter().any(|token| token.is_any(VOLATILE));
    let names_autocommit =
        |token: &Token<'_>| token.kind != TokenKind::UserVariable && token.name().ends_with("autocommit");
    match (is_replayable, tokens.iter().any(names_autocommit)) {
        (true, true) => Ok(StatementKind::SetAutocommit),
        (true, false) => Ok(StatementKind::Session),
        (false, false) => Ok(StatementKind::Transactional),
        (false, true) => Err("a statement that sets autocommit must not contain a query or call a function"),
    }
}

/// Returns the tokens from the object type on, which skips clauses such as `OR REPLACE` and `DEFINER`.
fn from_object_type<'t, 'a>(tokens: &'t [Token<'a>]) -> Option<&'t [Token<'a>]> {
    let is_type = |at: &usize| tokens[*at].is_any(OBJECT_TYPES) && !tokens[*at - 1].is("=");
    (1..tokens.len()).find(is_type).map(|at| &tokens[at..])
}

/// Returns whether the tokens start a statement whose body may contain semicolons.
pub(super) fn defines_stored_program(tokens: &[Token<'_>]) -> bool {
    let Some(object) = from_object_type(tokens) else { return false };
    (tokens[0].is("CREATE") && object[0].is_any(&["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"]))
        || (tokens[0].is("ALTER") && object[0].is("EVENT"))
}

fn ddl_recovery(tokens: &[Token<'_>]) -> Option<DdlRecovery> {
    let verb = tokens[0];
    let (object, rest) = from_object_type(tokens)?.split_first()?;
    let count = |words: &[&str]| rest.iter().filter(|token| token.is_any(words)).count();
    if (verb.is("DROP") && starts_with(rest, &["IF", "EXISTS"]))
        || (verb.is("ALTER") && !object.is_any(&["TABLE", "EVENT"]))
    {
        return Some(DdlRecovery::Repeat);
    }
    let is_ambiguous = if verb.is_any(&["DROP", "RENAME"]) || object.is_any(&["USER", "ROLE"]) {
        // One object says nothing about the others in a list.
        count(&[","]) > 0
    } else if object.is("TABLE") && verb.is("CREATE") {
        // The table exists before all its rows do.
        count(&["SELECT", "TABLE", "ROW"]) > 0
    } else if object.is("TABLE") {
        // Swapping columns or partitions can leave the definition unchanged.
        count(&["CHANGE", "RENAME"]) > 1 || count(&["EXCHANGE"]) > 0
    } else {
        // A one-time event drops itself after it has run.
        object.is("EVENT") && count(&["AT"]) > 0
    };
    if is_ambiguous {
        return None;
    }
    let (object_type, name) = if object.is("INDEX") {
        ("TABLE", &rest[rest.iter().position(|token| token.is("ON"))? + 1..])
    } else {
        (if object.is("ROLE") { "USER" } else { object.text }, skip_if_not_exists(rest))
    };
    let name: String = qualified_name(name)?.iter().map(|token| token.text).collect();
    Some(DdlRecovery::Compare(format!("SHOW CREATE {} {name}", object_type.to_uppercase())))
}

pub(super) fn created_accounts(tokens: &[Token<'_>]) -> Vec<String> {
    if !starts_with(tokens, &["CREATE", "USER"]) {
        return Vec::new();
    }
    // DEFAULT ROLE starts a list of other accounts.
    let list = skip_if_not_exists(&tokens[2..]).split(|token| token.is("DEFAULT")).next().unwrap_or_default();
    let names = list.split(|token| token.is(",")).filter_map(qualified_name);
    names.map(|name| name.iter().map(|token| token.text).collect()).collect()
}

/// Returns the account in a statement's DEFINER clause, as SQL text.
pub(super) fn definer(tokens: &[Token<'_>]) -> Option<String> {
    let clauses = &tokens[..tokens.len() - from_object_type(tokens)?.len()];
    let at = clauses.windows(2).position(|pair| pair[0].is("DEFINER") && pair[1].is("="))?;
    let name = qualified_name(&clauses[at + 2..])?;
    (tokens[0].is_any(&["CREATE", "ALTER"]) && !name[0].is("CURRENT_USER"))
        .then(|| name.iter().map(|token| token.text).collect())
}

/// Returns whether a statement may keep the result of `ROW_COUNT()`, or act on it.
pub(super) fn depends_on_row_count(tokens: &[Token<'_>]) -> bool {
    let only_shows = tokens[0].is("SELECT") && !contains(tokens, "INTO") && !contains(tokens, ":=");
    !only_shows
        && !defines_stored_program(tokens)
        && tokens.windows(2).any(|pair| pair[0].is("ROW_COUNT") && pair[1].is("("))
}

pub(super) fn skip_if_not_exists<'t, 'a>(tokens: &'t [Token<'a>]) -> &'t [Token<'a>] {
    if starts_with(tokens, &["IF", "NOT", "EXISTS"]) { &tokens[3..] } else { tokens }
}

/// Returns the tokens of the leading `name`, `database.name` or `user@host`.
pub(super) fn qualified_name<'t, 'a>(tokens: &'t [Token<'a>]) -> Option<&'t [Token<'a>]> {
    match tokens.get(1) {
        Some(next) if next.is(".") => tokens.get(..3),
        Some(next) if next.kind == TokenKind::UserVariable => tokens.get(..2),
        _ => tokens.get(..1),
    }
}
