//! Rewrites DDL for the binary log. Borealis accepts and ignores clauses such as `ENGINE=MyISAM`, on which a MySQL
//! replica would act. The parser notes each such clause where it reads it.
//!
//! A clause that Borealis stores in the definition stays in the text. Another one follows it, which takes precedence on
//! MySQL and which a Borealis replica removes.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;

use super::Parser;
use super::ddl::ROW_STORAGE_OPTIONS;
use crate::lexer::tokenize;

/// The comment that follows an overriding clause.
const OVERRIDE_MARKER: &str = " /* for MySQL replicas */";
pub(super) const SAFE_FUNCTION: &str = "READS SQL DATA";

#[derive(Clone, Copy, Debug)]
pub(super) enum Rewrite {
    Replace(&'static str),
    /// Adds [`SAFE_FUNCTION`] or a clause of [`ROW_STORAGE_OPTIONS`].
    Override(&'static str),
    /// An event's schedule, whose expressions may read variables that a replica lacks.
    Schedule,
    /// The clause that renames a table, which only [`without_rename`] replaces.
    Rename,
    /// Syntax that MySQL rejects and that has no equivalent there.
    Refuse(&'static str),
}

impl Rewrite {
    pub(super) const REMOVE: Self = Self::Replace("");
    /// Takes the place of a table option, which may stand between commas.
    pub(super) const INNODB: Self = Self::Replace("ENGINE=InnoDB");
}

impl Parser<'_> {
    /// Rewrites the tokens that were read since position `first`. If there are none, inserts after the last token.
    pub(super) fn rewrite_from(&mut self, first: usize, rewrite: Rewrite) {
        self.rewrites.push((first..self.at, rewrite));
    }

    /// Like [`Self::skip_ignored_option`], for an option that a replica must not act on.
    pub(super) fn skip_and_rewrite_option(&mut self, names: &[&'static str], rewrite: Rewrite) -> bool {
        let first = self.at;
        let found = self.skip_ignored_option(names);
        if found {
            self.rewrite_from(first, rewrite);
        }
        found
    }
}

/// Returns a statement that does on MySQL what `text` does here. `schedule` is the evaluated schedule of an event.
pub fn rewrite_for_replica(text: &str, mode: SqlMode, schedule: &str) -> SqlResult<String> {
    apply_rewrites(text, mode, schedule, |rewrite| !matches!(rewrite, Rewrite::Rename))
}

/// Returns an ALTER TABLE that makes the same changes but keeps the table's name.
pub fn without_rename(text: &str, mode: SqlMode) -> SqlResult<String> {
    apply_rewrites(text, mode, "", |rewrite| matches!(rewrite, Rewrite::Rename))
}

fn apply_rewrites(
    text: &str,
    mode: SqlMode,
    schedule: &str,
    is_wanted: fn(Rewrite) -> bool,
) -> SqlResult<String> {
    let tokens = tokenize(text, mode)?;
    let mut parser = Parser::new(text, mode, &tokens);
    parser.parse_any_statement()?;
    let (mut rewritten, mut copied) = (String::with_capacity(text.len()), 0);
    for (range, rewrite) in parser.rewrites.into_iter().filter(|(_, rewrite)| is_wanted(*rewrite)) {
        let marked;
        let mut replacement = match rewrite {
            Rewrite::Replace(replacement) => replacement,
            Rewrite::Override(clause) => {
                marked = marked_override(clause);
                &marked
            }
            Rewrite::Schedule => schedule,
            Rewrite::Rename => "LOCK=DEFAULT",
            Rewrite::Refuse(what) => {
                return Err(SqlError::unsupported(format!("{what} while the binary log is on")));
            }
        };
        if range.is_empty() {
            let end = tokens[range.start - 1].end;
            rewritten.extend([&text[copied..end], replacement]);
            copied = end;
        }
        for (position, token) in tokens[range].iter().enumerate() {
            // The text between two tokens may open or close an executable comment.
            let gap = &text[copied..token.start];
            if position == 0 || !gap.trim().is_empty() {
                rewritten.push_str(gap);
            }
            rewritten.push_str(std::mem::take(&mut replacement));
            copied = token.end;
        }
        // The replaced tokens may have ended with a quote, which needs no space before the next word.
        if text[copied..].starts_with(|next: char| next.is_alphanumeric() || next == '_') {
            rewritten.push(' ');
        }
    }
    Ok(rewritten + &text[copied..])
}

fn marked_override(clause: &str) -> String {
    format!(" {clause}{OVERRIDE_MARKER}")
}

/// Removes the clauses that [`rewrite_for_replica`] has added only for MySQL.
pub fn without_overrides(text: &str, mode: SqlMode) -> SqlResult<String> {
    if !text.contains(OVERRIDE_MARKER) {
        return Ok(text.to_owned());
    }
    let clauses = ROW_STORAGE_OPTIONS.iter().map(|(_, clause)| *clause).chain([SAFE_FUNCTION]);
    let overrides: Vec<String> = clauses.map(marked_override).collect();
    let (mut restored, mut copied) = (String::with_capacity(text.len()), 0);
    // An override starts where a token ends, so text in strings and comments stays.
    for token in tokenize(text, mode)? {
        if let Some(found) =
            overrides.iter().find(|it| token.end >= copied && text[token.end..].starts_with(*it))
        {
            restored.push_str(&text[copied..token.end]);
            copied = token.end + found.len();
        }
    }
    Ok(restored + &text[copied..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clauses_without_effect_are_neutralized() {
        for (written, logged) in [
            ("CREATE TABLE t (engine INT) engine = innodb", "CREATE TABLE t (engine INT) engine = innodb"),
            (
                "CREATE TABLE t (a INT) ENGINE 'MyISAM'COMMENT 'a'",
                "CREATE TABLE t (a INT) ENGINE=InnoDB COMMENT 'a'",
            ),
            ("ALTER TABLE t ENGINE /*!50100 = MEMORY */", "ALTER TABLE t ENGINE=InnoDB /*!50100  */"),
            (
                "ALTER TABLE t ROW_FORMAT=COMPACT, LOCK=NONE",
                "ALTER TABLE t ROW_FORMAT=COMPACT ROW_FORMAT=DYNAMIC /* for MySQL replicas */, LOCK=DEFAULT",
            ),
            ("ALTER TABLE t ALGORITHM=COPY, TABLESPACE s", "ALTER TABLE t ALGORITHM=COPY, ENGINE=InnoDB"),
            (
                "ALTER TABLE t ADD PARTITION (PARTITION p STORAGE ENGINE CSV)",
                "ALTER TABLE t ADD PARTITION (PARTITION p )",
            ),
            (
                "CREATE FUNCTION f() RETURNS INT RETURN 1",
                "CREATE FUNCTION f() RETURNS INT READS SQL DATA /* for MySQL replicas */ RETURN 1",
            ),
            (
                "CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1",
                "CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1",
            ),
            (
                "ALTER EVENT e ON SCHEDULE AT @at + INTERVAL 1 DAY ENABLE",
                "ALTER EVENT e ON SCHEDULE AT 'then' ENABLE",
            ),
        ] {
            assert_eq!(rewrite_for_replica(written, SqlMode::default(), "AT 'then'").unwrap(), logged);
        }
    }

    #[test]
    fn only_the_rename_of_the_table_is_removed() {
        let mode = SqlMode::default();
        let written = "ALTER TABLE t RENAME AS d.`u`, RENAME COLUMN a TO b, ROW_FORMAT=COMPACT";
        assert_eq!(
            without_rename(&rewrite_for_replica(written, mode, "").unwrap(), mode).unwrap(),
            "ALTER TABLE t LOCK=DEFAULT, RENAME COLUMN a TO b, ROW_FORMAT=COMPACT ROW_FORMAT=DYNAMIC /* for MySQL replicas */"
        );
    }

    #[test]
    fn overrides_are_removed_without_a_trace() {
        for sql in [
            "CREATE TABLE t (a INT) row_format = compressed, KEY_BLOCK_SIZE 4 COMPRESSION='zlib'",
            "CREATE TABLE t (a INT) /*!50100 ROW_FORMAT=COMPACT */",
            "ALTER TABLE t COMMENT 'a ROW_FORMAT=DYNAMIC /* for MySQL replicas */' ROW_FORMAT=REDUNDANT",
            "CREATE FUNCTION f() RETURNS INT MODIFIES SQL DATA RETURN 1",
            "ALTER FUNCTION f CONTAINS SQL",
        ] {
            let logged = rewrite_for_replica(sql, SqlMode::default(), "").unwrap();
            assert_ne!(logged, sql);
            assert_eq!(without_overrides(&logged, SqlMode::default()).unwrap(), sql);
        }
    }

    #[test]
    fn syntax_that_mysql_lacks_is_refused() {
        for sql in ["ALTER TABLE t ADD a INT, DROP PARTITION p", "CREATE DATABASE d COMMENT 'a'"] {
            assert_eq!(rewrite_for_replica(sql, SqlMode::default(), "").unwrap_err().code, 1235, "{sql}");
        }
    }
}
