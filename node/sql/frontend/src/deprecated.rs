//! What MySQL warns of in a statement's text, because it will go one day or mean something else.

use node_sql_types::collation::Collation;
use node_sql_types::error::SqlError;

use super::ddl::is_among;
use super::lexer::{LexMode, Tok, Token};

const INTEGERS: &[&str] = &[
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
const REALS: &[&str] = &["FLOAT", "DOUBLE", "REAL", "FLOAT4", "FLOAT8"];
const DECIMALS: &[&str] = &["DECIMAL", "NUMERIC", "DEC", "FIXED"];
const TEXTS: &[&str] = &["CHAR", "VARCHAR", "TEXT", "TINYTEXT", "MEDIUMTEXT", "LONGTEXT"];
/// An expression comes after these.
const BEFORE_EXPRESSIONS: &[&str] = &[
    "SELECT", "WHERE", "AND", "OR", "NOT", "BY", "ON", "HAVING", "WHEN", "THEN", "ELSE", "LIKE", "BETWEEN",
    "DISTINCT", "XOR", "DIV", "MOD", "REGEXP", "RLIKE", "RETURN", "CASE", "DO",
];
/// SET after these begins a statement of a program.
const BEFORE_STATEMENTS: &[&str] = &["BEGIN", "THEN", "ELSE", "DO", "LOOP", "REPEAT", "ROW"];

const GOES: &str = "is deprecated and will be removed in a future release";

/// The tokens of a statement, looked at by their places.
struct Text<'t> {
    text: &'t str,
    tokens: &'t [Token],
    found: Vec<SqlError>,
}

/// All warnings in their order.
pub(super) fn warnings(text: &str, mode: LexMode, tokens: &[Token]) -> Vec<SqlError> {
    let mut text = Text { text, tokens, found: Vec::new() };
    let (mut depth, mut sets, mut updates) = (0, None, false);
    for (place, token) in tokens.iter().enumerate() {
        match &token.tok {
            Tok::Op("(") => depth += 1,
            Tok::Op(")") => depth -= 1,
            Tok::Op(";") => sets = None,
            Tok::Op("&&") => text.instead("'&&'", "AND"),
            Tok::Op("||") if !mode.pipes_as_concat => text.instead("'|| as a synonym for OR'", "OR"),
            Tok::Op("!") => text.instead("'!'", "NOT"),
            Tok::UserVar(_) if text.is_op(place + 1, ":=") && sets != Some(depth) => {
                text.old(1287, "Setting user variables within expressions is deprecated and will be removed in a future release. Consider alternatives: 'SET variable=expression, ...', or 'SELECT expression(s) INTO variables(s)'.");
            }
            Tok::Introducer(name) if text.text[token.start..].starts_with('_') => text.charset(name),
            Tok::Introducer(_) => text.national(),
            Tok::Word(name) => {
                let begins =
                    place == 0 || text.is_op(place - 1, ";") || text.is(place - 1, BEFORE_STATEMENTS);
                if begins && text.is(place, &["SET"]) {
                    sets = Some(depth);
                }
                updates |= text.is(place, &["DUPLICATE"]);
                text.name(place, name);
                text.word(place, updates);
                if place == 1 {
                    text.command();
                }
            }
            Tok::Quoted(name) | Tok::Str(name) => text.name(place, name),
            _ => {}
        }
    }
    text.found
}

impl Text<'_> {
    fn tok(&self, place: usize) -> &Tok {
        self.tokens.get(place).map_or(&Tok::End, |token| &token.tok)
    }
    fn is(&self, place: usize, words: &[&str]) -> bool {
        matches!(self.tok(place), Tok::Word(it) if is_among(it, words))
    }
    fn is_op(&self, place: usize, op: &str) -> bool {
        matches!(self.tok(place), Tok::Op(it) if *it == op)
    }
    fn old(&mut self, code: u16, text: &str) {
        self.found.push(SqlError::new(code, text));
    }
    fn instead(&mut self, what: &str, other: &str) {
        self.old(1287, &format!("{what} {GOES}. Please use {other} instead"));
    }
    /// `SHOW SLAVE HOSTS`, `STOP REPLICA`, `SHOW PROFILES` and the like.
    fn command(&mut self) {
        let of_slave = self.is(1, &["SLAVE"]) && self.is(0, &["SHOW", "START", "STOP", "RESET"]);
        if of_slave {
            let words = self.tokens.iter().take(if self.is(0, &["SHOW"]) { 3 } else { 2 });
            let words: Vec<_> = words.map(|word| self.text[word.start..word.end].to_uppercase()).collect();
            let old = words.join(" ");
            let new = old.replace("SLAVE HOSTS", "REPLICAS").replace("SLAVE", "REPLICA");
            self.instead(&format!("'{old}'"), &new);
        }
        if self.is(0, &["SHOW"]) && self.is(1, &["PROFILE", "PROFILES"]) {
            let word = &self.tokens[1];
            let shown = format!("'SHOW {}'", self.text[word.start..word.end].to_uppercase());
            self.instead(&shown, "Performance Schema");
        }
        if self.is(0, &["STOP"]) && (of_slave || self.is(1, &["REPLICA"])) {
            self.old(3084, "Replication thread(s) for channel '' are already stopped.");
        }
    }
    fn national(&mut self) {
        self.old(3720, "NATIONAL/NCHAR/NVARCHAR implies the character set UTF8MB3, which will be replaced by UTF8MB4 in a future release. Please consider using CHAR(x) CHARACTER SET UTF8MB4 in order to be unambiguous.");
    }

    /// A name may be that of a character set or collation.
    fn name(&mut self, place: usize, name: &str) {
        if place == 0 || !name.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("utf8")) {
            return;
        }
        let before = if self.is_op(place - 1, "=") { place.saturating_sub(2) } else { place - 1 };
        let sets = self.is(0, &["SET"]);
        let of_set = before > 0 && self.is(before, &["SET"]) && self.is(before - 1, &["CHARACTER", "CHAR"]);
        if self.is(before, &["NAMES"]) || !sets && (of_set || self.is(before, &["CHARSET", "USING"])) {
            self.charset(name);
        } else if self.is(before, &["COLLATE"]) && (sets || self.is(0, &["CREATE", "ALTER"])) {
            self.collation(name);
        }
    }

    fn charset(&mut self, name: &str) {
        if name.eq_ignore_ascii_case("utf8") {
            self.old(3719, "'utf8' is currently an alias for the character set UTF8MB3, but will be an alias for UTF8MB4 in a future release. Please consider using UTF8MB4 in order to be unambiguous.");
        } else if name.eq_ignore_ascii_case("utf8mb3") {
            self.instead("'utf8mb3'", "utf8mb4");
        }
    }

    fn collation(&mut self, name: &str) {
        let info = Collation::by_name(name).map(Collation::info);
        if let Some(info) = info.filter(|info| info.charset == "utf8mb3") {
            let text = format!(
                "'{}' is a collation of the deprecated character set UTF8MB3. Please consider using UTF8MB4 with an appropriate collation instead.",
                info.name
            );
            self.old(3778, &text);
        }
    }

    fn word(&mut self, place: usize, updates: bool) {
        let called = self.is_op(place + 1, "(");
        if self.is(place, INTEGERS) || self.is(place, REALS) || self.is(place, DECIMALS) {
            self.number(place);
        } else if called && self.is(place, &["YEAR"]) && self.is(0, &["CREATE", "ALTER"]) {
            if matches!(self.tok(place + 2), Tok::Int(digits) if digits == "4") {
                self.instead("'YEAR(4)'", "YEAR");
            }
        } else if self.is(place, &["NVARCHAR"]) && called
            || self.is(place, &["NCHAR"]) && (called || self.is(place + 1, &["VARCHAR", "VARYING"]))
            || self.is(place, &["NATIONAL"]) && self.is(place + 1, &["CHAR", "CHARACTER", "VARCHAR"])
        {
            self.national();
        } else if self.is(place, &["BINARY"]) {
            self.binary(place);
        } else if updates && called && self.is(place, &["VALUES"]) {
            self.instead(
                "'VALUES function'",
                "an alias (INSERT INTO ... VALUES (...) AS alias) and replace VALUES(col) in the ON DUPLICATE KEY UPDATE clause with alias.col",
            );
        } else if called && self.is(place, &["FOUND_ROWS"]) {
            self.old(1287, "FOUND_ROWS() is deprecated and will be removed in a future release. Consider using COUNT(*) instead.");
        } else if self.is(place, &["SQL_CALC_FOUND_ROWS"]) {
            self.old(1287, "SQL_CALC_FOUND_ROWS is deprecated and will be removed in a future release. Consider using two separate queries instead.");
        } else if self.is(place, &["SQL_NO_CACHE"]) {
            self.old(1681, "'SQL_NO_CACHE' is deprecated and will be removed in a future release.");
        }
    }

    /// A type with digits in parentheses, UNSIGNED or ZEROFILL.
    fn number(&mut self, place: usize) {
        let mut next = place + 1 + usize::from(self.is(place + 1, &["PRECISION"]));
        let open = self.is_op(next, "(");
        let scaled = open && self.is_op(next + 2, ",");
        if open {
            next += if scaled { 5 } else { 3 };
        }
        let (mut unsigned, mut filled) = (false, false);
        while self.is(next, &["UNSIGNED", "SIGNED", "ZEROFILL"]) {
            unsigned |= self.is(next, &["UNSIGNED"]);
            filled |= self.is(next, &["ZEROFILL"]);
            next += 1;
        }
        if filled {
            self.old(1681, "The ZEROFILL attribute is deprecated and will be removed in a future release. Use the LPAD function to zero-pad numbers, or store the formatted numbers in a CHAR column.");
        }
        if self.is(place, INTEGERS) {
            if open {
                self.old(1681, &format!("Integer display width {GOES}."));
            }
            return;
        }
        if scaled && self.is(place, REALS) {
            self.old(1681, "Specifying number of digits for floating point data types is deprecated and will be removed in a future release.");
        }
        if unsigned {
            self.old(1681, "UNSIGNED for decimal and floating point data types is deprecated and support for it will be removed in a future release.");
        }
    }

    /// `BINARY x`, or BINARY behind a type; it is a type itself elsewhere.
    fn binary(&mut self, place: usize) {
        let Some(before) = place.checked_sub(1) else { return };
        let opens = self.is_op(place + 1, "(");
        let ends = matches!(self.tok(place + 1), Tok::End | Tok::Op(")" | "," | ";"));
        let charset = self.is_op(before, "=") && self.is(before - 1, &["CHARSET", "SET", "COLLATE"]);
        let other = ends || charset || opens && self.is_op(before, ",");
        let operand = matches!(&self.tokens[before].tok, Tok::Op(op) if !matches!(*op, ")" | "."));
        if !other && (operand || self.is(before, BEFORE_EXPRESSIONS)) {
            self.instead("'BINARY expr'", "CAST");
        } else if self.is(0, &["CREATE", "ALTER"])
            && !opens
            && (self.is_op(before, ")") || self.is(before, TEXTS))
        {
            self.instead("'BINARY as attribute of a type'", "a CHARACTER SET clause with _bin collation");
        }
    }
}
