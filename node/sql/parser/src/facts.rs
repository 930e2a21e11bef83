//! Facts about a statement that the parser records, so that no other code searches the statement's text.

/// What a statement says, but its plan does not show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatementFacts {
    /// An ALTER TABLE has CONVERT TO CHARACTER SET.
    pub converts_charset: bool,
    /// An ALTER TABLE has ORDER BY.
    pub orders_rows: bool,
    /// A FOREIGN KEY is declared, even if the table's engine discards it.
    pub declares_foreign_key: bool,
    /// CURRENT_USER is used as an account or a value. The body of a stored program does not count.
    pub names_current_user: bool,
    /// The character set utf8mb4 is named, and no COLLATE follows it.
    pub uses_default_utf8mb4_collation: bool,
}

#[cfg(test)]
mod tests {
    use node_sql_types::sql_mode::SqlMode;

    use super::*;
    use crate::parse_statement;

    fn check(fact: fn(StatementFacts) -> bool, with: &[&str], without: &[&str]) {
        for (texts, expected) in [(with, true), (without, false)] {
            for text in texts {
                assert_eq!(
                    fact(parse_statement(text, SqlMode::default()).unwrap().facts),
                    expected,
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn current_user_is_not_confused_with_a_name_or_a_string() {
        check(
            |facts| facts.names_current_user,
            &[
                "GRANT SELECT ON d.* TO current_user",
                "CREATE DEFINER = CURRENT_USER() VIEW v AS SELECT 1",
                "ALTER TABLE t ADD c TEXT DEFAULT (CURRENT_USER())",
                "ALTER TABLE t ADD c TEXT DEFAULT (CURRENT_USER)",
            ],
            &[
                "ALTER TABLE t ADD current_user_id INT",
                "ALTER TABLE t ADD `current_user` INT COMMENT 'CURRENT_USER'",
            ],
        );
    }

    #[test]
    fn only_the_clauses_of_alter_table_convert_or_order_rows() {
        check(
            |facts| facts.converts_charset,
            &["ALTER TABLE t ADD c INT, CONVERT /* all */ TO CHARSET latin1"],
            &["ALTER TABLE t CHARSET latin1 COMMENT 'CONVERT TO'"],
        );
        check(
            |facts| facts.orders_rows,
            &["ALTER TABLE t ADD c INT, ORDER BY a"],
            &["SELECT a FROM t ORDER BY a"],
        );
    }

    #[test]
    fn foreign_key_is_recorded_for_any_engine() {
        check(
            |facts| facts.declares_foreign_key,
            &["CREATE TABLE t (a INT, CONSTRAINT k FOREIGN KEY (a) REFERENCES p (a)) ENGINE MyISAM"],
            &["CREATE TABLE t (`foreign` INT REFERENCES p (a))"],
        );
    }

    #[test]
    fn default_collation_is_used_only_by_a_character_set_without_collate() {
        check(
            |facts| facts.uses_default_utf8mb4_collation,
            &[
                "CREATE TABLE t (a TEXT) CHARSET = 'UTF8MB4'",
                "CREATE TABLE t (a TEXT CHARACTER SET utf8mb4) COLLATE utf8mb4_bin",
                "CREATE DATABASE d CHARACTER SET utf8mb4",
                "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4",
                "CREATE VIEW v AS SELECT CONVERT(a USING utf8mb4) FROM t",
                "CREATE VIEW v AS SELECT CHAR(65 USING utf8mb4)",
                "CREATE VIEW v AS SELECT CAST(a AS CHAR CHARSET utf8mb4) FROM t",
            ],
            &[
                "CREATE TABLE t (a TEXT) DEFAULT CHARSET utf8mb4 DEFAULT COLLATE utf8mb4_bin",
                "CREATE TABLE t (a TEXT CHARSET utf8mb4 COLLATE utf8mb4_bin) CHARSET latin1",
                "CREATE TABLE utf8mb4 (a ENUM('utf8mb4')) COMMENT 'utf8mb4'",
            ],
        );
    }
}
