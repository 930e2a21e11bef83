//! MySQL's warnings about deprecated syntax, detected from a statement's tokens.

use node_error_codes::{
    ER_DEPRECATED_NATIONAL, ER_DEPRECATED_UTF8_ALIAS, ER_WARN_DEPRECATED_SYNTAX,
    ER_WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT, ER_WARN_DEPRECATED_UTF8MB3_COLLATION,
};
use node_sql_types::collation::Collation;
use node_sql_types::error::SqlError;
use node_sql_types::sql_mode::SqlMode;

use crate::identifiers::contains_ignore_case;
use crate::lexer::{Token, TokenKind};

const INTEGER_TYPES: &[&str] = &[
    "INT",
    "TINYINT",
    "SMALLINT",
    "MEDIUMINT",
    "BIGINT",
    "INTEGER",
    "MIDDLEINT",
    "INT1",
    "INT2",
    "INT3",
    "INT4",
    "INT8",
];
const FLOAT_TYPES: &[&str] = &["FLOAT", "DOUBLE", "REAL", "FLOAT4", "FLOAT8"];
const DECIMAL_TYPES: &[&str] = &["DECIMAL", "NUMERIC", "DEC", "FIXED"];
const STRING_TYPES: &[&str] = &["CHAR", "VARCHAR", "TEXT", "TINYTEXT", "MEDIUMTEXT", "LONGTEXT"];
/// Keywords that are followed by an expression.
const KEYWORDS_BEFORE_EXPRESSION: &[&str] = &[
    "SELECT", "WHERE", "AND", "OR", "NOT", "BY", "ON", "HAVING", "WHEN", "THEN", "ELSE", "LIKE", "BETWEEN",
    "DISTINCT", "XOR", "DIV", "MOD", "REGEXP", "RLIKE", "RETURN", "CASE", "DO",
];
/// Keywords after which SET starts a statement in a stored program.
const KEYWORDS_BEFORE_STATEMENT: &[&str] = &["BEGIN", "THEN", "ELSE", "DO", "LOOP", "REPEAT", "ROW"];

const DEPRECATION_NOTICE: &str = "is deprecated and will be removed in a future release";

/// Scans the tokens of a statement and collects deprecation warnings.
struct DeprecationScanner<'t> {
    text: &'t str,
    tokens: &'t [Token],
    warnings: Vec<SqlError>,
}

/// Returns the deprecation warnings for a statement, in source order.
pub(crate) fn deprecation_warnings(text: &str, mode: SqlMode, tokens: &[Token]) -> Vec<SqlError> {
    let mut text = DeprecationScanner { text, tokens, warnings: Vec::new() };
    let (mut depth, mut sets, mut updates) = (0, None, false);
    for (index, token) in tokens.iter().enumerate() {
        match &token.tok {
            TokenKind::Op("(") => depth += 1,
            TokenKind::Op(")") => depth -= 1,
            TokenKind::Op(";") => sets = None,
            TokenKind::Op("&&") => text.warn_use_instead("'&&'", "AND"),
            TokenKind::Op("||") if !mode.contains(SqlMode::PIPES_AS_CONCAT) => {
                text.warn_use_instead("'|| as a synonym for OR'", "OR")
            }
            TokenKind::Op("!") => text.warn_use_instead("'!'", "NOT"),
            TokenKind::UserVar(_) if text.is_op(index + 1, ":=") && sets != Some(depth) => {
                text.warn(ER_WARN_DEPRECATED_SYNTAX, "Setting user variables within expressions is deprecated and will be removed in a future release. Consider alternatives: 'SET variable=expression, ...', or 'SELECT expression(s) INTO variables(s)'.");
            }
            TokenKind::Introducer(name) if text.text[token.start..].starts_with('_') => {
                text.check_charset(name)
            }
            TokenKind::Introducer(_) => text.warn_national_charset(),
            TokenKind::Word(name) => {
                let begins = index == 0
                    || text.is_op(index - 1, ";")
                    || text.is_any_word(index - 1, KEYWORDS_BEFORE_STATEMENT);
                if begins && text.is_any_word(index, &["SET"]) {
                    sets = Some(depth);
                }
                updates |= text.is_any_word(index, &["DUPLICATE"]);
                text.check_name(index, name);
                text.check_keyword(index, updates);
                if index == 1 {
                    text.check_command();
                }
            }
            TokenKind::Quoted(name) | TokenKind::Str(name) => text.check_name(index, name),
            _ => {}
        }
    }
    text.warnings
}

impl DeprecationScanner<'_> {
    fn tok(&self, index: usize) -> &TokenKind {
        self.tokens.get(index).map_or(&TokenKind::End, |token| &token.tok)
    }
    fn is_any_word(&self, index: usize, words: &[&str]) -> bool {
        matches!(self.tok(index), TokenKind::Word(it) if contains_ignore_case(it, words))
    }
    fn is_op(&self, index: usize, op: &str) -> bool {
        matches!(self.tok(index), TokenKind::Op(it) if *it == op)
    }
    fn warn(&mut self, code: u16, text: &str) {
        self.warnings.push(SqlError::new(code, text));
    }
    fn warn_use_instead(&mut self, construct: &str, replacement: &str) {
        self.warn(
            ER_WARN_DEPRECATED_SYNTAX,
            &format!("{construct} {DEPRECATION_NOTICE}. Please use {replacement} instead"),
        );
    }
    /// Warns about commands such as `SHOW SLAVE HOSTS`, `STOP REPLICA` and `SHOW PROFILES`.
    fn check_command(&mut self) {
        let of_slave =
            self.is_any_word(1, &["SLAVE"]) && self.is_any_word(0, &["SHOW", "START", "STOP", "RESET"]);
        if of_slave {
            let words = self.tokens.iter().take(if self.is_any_word(0, &["SHOW"]) { 3 } else { 2 });
            let words: Vec<_> = words.map(|word| self.text[word.start..word.end].to_uppercase()).collect();
            let old = words.join(" ");
            let new = old.replace("SLAVE HOSTS", "REPLICAS").replace("SLAVE", "REPLICA");
            self.warn_use_instead(&format!("'{old}'"), &new);
        }
        if self.is_any_word(0, &["SHOW"]) && self.is_any_word(1, &["PROFILE", "PROFILES"]) {
            let word = &self.tokens[1];
            let shown = format!("'SHOW {}'", self.text[word.start..word.end].to_uppercase());
            self.warn_use_instead(&shown, "Performance Schema");
        }
    }
    fn warn_national_charset(&mut self) {
        self.warn(ER_DEPRECATED_NATIONAL, "NATIONAL/NCHAR/NVARCHAR implies the character set UTF8MB3, which will be replaced by UTF8MB4 in a future release. Please consider using CHAR(x) CHARACTER SET UTF8MB4 in order to be unambiguous.");
    }

    /// Warns if the name is a deprecated character set or collation.
    fn check_name(&mut self, index: usize, name: &str) {
        if index == 0 || !name.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("utf8")) {
            return;
        }
        let before = if self.is_op(index - 1, "=") { index.saturating_sub(2) } else { index - 1 };
        let sets = self.is_any_word(0, &["SET"]);
        let of_set = before > 0
            && self.is_any_word(before, &["SET"])
            && self.is_any_word(before - 1, &["CHARACTER", "CHAR"]);
        if self.is_any_word(before, &["NAMES"])
            || !sets && (of_set || self.is_any_word(before, &["CHARSET", "USING"]))
        {
            self.check_charset(name);
        } else if self.is_any_word(before, &["COLLATE"])
            && (sets || self.is_any_word(0, &["CREATE", "ALTER"]))
        {
            self.check_collation(name);
        }
    }

    fn check_charset(&mut self, name: &str) {
        if name.eq_ignore_ascii_case("utf8") {
            self.warn(ER_DEPRECATED_UTF8_ALIAS, "'utf8' is currently an alias for the character set UTF8MB3, but will be an alias for UTF8MB4 in a future release. Please consider using UTF8MB4 in order to be unambiguous.");
        } else if name.eq_ignore_ascii_case("utf8mb3") {
            self.warn_use_instead("'utf8mb3'", "utf8mb4");
        }
    }

    fn check_collation(&mut self, name: &str) {
        let info = Collation::by_name(name).map(Collation::info);
        if let Some(info) = info.filter(|info| info.charset == "utf8mb3") {
            let text = format!(
                "'{}' is a collation of the deprecated character set UTF8MB3. Please consider using UTF8MB4 with an appropriate collation instead.",
                info.name
            );
            self.warn(ER_WARN_DEPRECATED_UTF8MB3_COLLATION, &text);
        }
    }

    fn check_keyword(&mut self, index: usize, updates: bool) {
        let called = self.is_op(index + 1, "(");
        if self.is_any_word(index, INTEGER_TYPES)
            || self.is_any_word(index, FLOAT_TYPES)
            || self.is_any_word(index, DECIMAL_TYPES)
        {
            self.check_numeric_type(index);
        } else if called && self.is_any_word(index, &["YEAR"]) && self.is_any_word(0, &["CREATE", "ALTER"]) {
            if matches!(self.tok(index + 2), TokenKind::Int(digits) if digits == "4") {
                self.warn_use_instead("'YEAR(4)'", "YEAR");
            }
        } else if self.is_any_word(index, &["NVARCHAR"]) && called
            || self.is_any_word(index, &["NCHAR"])
                && (called || self.is_any_word(index + 1, &["VARCHAR", "VARYING"]))
            || self.is_any_word(index, &["NATIONAL"])
                && self.is_any_word(index + 1, &["CHAR", "CHARACTER", "VARCHAR"])
        {
            self.warn_national_charset();
        } else if self.is_any_word(index, &["BINARY"]) {
            self.check_binary_keyword(index);
        } else if updates && called && self.is_any_word(index, &["VALUES"]) {
            self.warn_use_instead(
                "'VALUES function'",
                "an alias (INSERT INTO ... VALUES (...) AS alias) and replace VALUES(col) in the ON DUPLICATE KEY UPDATE clause with alias.col",
            );
        } else if called && self.is_any_word(index, &["FOUND_ROWS"]) {
            self.warn(ER_WARN_DEPRECATED_SYNTAX, "FOUND_ROWS() is deprecated and will be removed in a future release. Consider using COUNT(*) instead.");
        } else if self.is_any_word(index, &["SQL_CALC_FOUND_ROWS"]) {
            self.warn(ER_WARN_DEPRECATED_SYNTAX, "SQL_CALC_FOUND_ROWS is deprecated and will be removed in a future release. Consider using two separate queries instead.");
        } else if self.is_any_word(index, &["SQL_NO_CACHE"]) {
            self.warn(
                ER_WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT,
                "'SQL_NO_CACHE' is deprecated and will be removed in a future release.",
            );
        }
    }

    /// Warns about display widths, `(M,D)`, UNSIGNED and ZEROFILL on the numeric types where they are
    /// deprecated.
    fn check_numeric_type(&mut self, index: usize) {
        let mut next = index + 1 + usize::from(self.is_any_word(index + 1, &["PRECISION"]));
        let open = self.is_op(next, "(");
        let scaled = open && self.is_op(next + 2, ",");
        if open {
            next += if scaled { 5 } else { 3 };
        }
        let (mut unsigned, mut zerofill) = (false, false);
        while self.is_any_word(next, &["UNSIGNED", "SIGNED", "ZEROFILL"]) {
            unsigned |= self.is_any_word(next, &["UNSIGNED"]);
            zerofill |= self.is_any_word(next, &["ZEROFILL"]);
            next += 1;
        }
        if zerofill {
            self.warn(ER_WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT, "The ZEROFILL attribute is deprecated and will be removed in a future release. Use the LPAD function to zero-pad numbers, or store the formatted numbers in a CHAR column.");
        }
        if self.is_any_word(index, INTEGER_TYPES) {
            if open {
                self.warn(
                    ER_WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT,
                    &format!("Integer display width {DEPRECATION_NOTICE}."),
                );
            }
            return;
        }
        if scaled && self.is_any_word(index, FLOAT_TYPES) {
            self.warn(ER_WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT, "Specifying number of digits for floating point data types is deprecated and will be removed in a future release.");
        }
        if unsigned {
            self.warn(ER_WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT, "UNSIGNED for decimal and floating point data types is deprecated and support for it will be removed in a future release.");
        }
    }

    /// Warns about BINARY as an operator or a type attribute, but not as a type name.
    fn check_binary_keyword(&mut self, index: usize) {
        let Some(before) = index.checked_sub(1) else { return };
        let opens = self.is_op(index + 1, "(");
        let ends = matches!(self.tok(index + 1), TokenKind::End | TokenKind::Op(")" | "," | ";"));
        let charset = self.is_op(before, "=") && self.is_any_word(before - 1, &["CHARSET", "SET", "COLLATE"]);
        let other = ends || charset || opens && self.is_op(before, ",");
        let operand = matches!(&self.tokens[before].tok, TokenKind::Op(op) if !matches!(*op, ")" | "."));
        if !other && (operand || self.is_any_word(before, KEYWORDS_BEFORE_EXPRESSION)) {
            self.warn_use_instead("'BINARY expr'", "CAST");
        } else if self.is_any_word(0, &["CREATE", "ALTER"])
            && !opens
            && (self.is_op(before, ")") || self.is_any_word(before, STRING_TYPES))
        {
            self.warn_use_instead(
                "'BINARY as attribute of a type'",
                "a CHARACTER SET clause with _bin collation",
            );
        }
    }
}
