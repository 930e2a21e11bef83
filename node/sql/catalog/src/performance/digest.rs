//! The digest of a statement: its text without values, so that all that differ in these alone are one.
//!
//! The text is MySQL's, letter by letter: it is read by people and by monitors. The number is that of the text.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use node_sql_types::keywords::{FUNCTION_TOKENS, keywords};
use node_sql_types::literals::hex_text;
use sha2::{Digest as _, Sha256};

/// Longest text of a digest (`max_digest_length`), in bytes.
const TEXT_MAX: usize = 1024;

/// A statement without its values.
#[derive(Debug, PartialEq, Eq)]
pub struct Digest {
    pub text: String,
    /// SHA-256 of it, as hexadecimal digits.
    pub number: Arc<str>,
}

/// What MySQL's grammar calls some words; the last of several names for one thing counts.
const CALLED: &[(&str, &str)] = &[
    ("ANY", "SOME"),
    ("BIGINT", "INT8"),
    ("CHAR", "CHARACTER"),
    ("COLUMNS", "FIELDS"),
    ("CURRENT_DATE", "CURDATE"),
    ("CURRENT_TIME", "CURTIME"),
    ("CURRENT_TIMESTAMP", "NOW"),
    ("DATABASE", "SCHEMA"),
    ("DATABASES", "SCHEMAS"),
    ("DAY", "SQL_TSI_DAY"),
    ("DEC", "DECIMAL"),
    ("DESCRIBE", "EXPLAIN"),
    ("DISTINCT", "DISTINCTROW"),
    ("DOUBLE", "FLOAT8"),
    ("FLOAT", "FLOAT4"),
    ("GEOMCOLLECTION", "GEOMETRYCOLLECTION"),
    ("HOUR", "SQL_TSI_HOUR"),
    ("INT", "INTEGER"),
    ("INT1", "TINYINT"),
    ("INT2", "SMALLINT"),
    ("INT3", "MIDDLEINT"),
    ("INT4", "INTEGER"),
    ("IO_THREAD", "RELAY_THREAD"),
    ("LOCALTIME", "NOW"),
    ("LOCALTIMESTAMP", "NOW"),
    ("MEDIUMINT", "MIDDLEINT"),
    ("MID", "SUBSTRING"),
    ("MINUTE", "SQL_TSI_MINUTE"),
    ("MONTH", "SQL_TSI_MONTH"),
    ("NDB", "NDBCLUSTER"),
    ("QUARTER", "SQL_TSI_QUARTER"),
    ("REGEXP", "RLIKE"),
    ("SECOND", "SQL_TSI_SECOND"),
    ("SESSION_USER", "SYSTEM_USER"),
    ("SQL_TSI_WEEK", "WEEK"),
    ("SQL_TSI_YEAR", "YEAR"),
    ("STD", "STDDEV_POP"),
    ("STDDEV", "STDDEV_POP"),
    ("SUBSTR", "SUBSTRING"),
    ("USER", "SYSTEM_USER"),
    ("VARCHAR", "VARCHARACTER"),
    ("VARIANCE", "VAR_POP"),
];

/// Words of the grammar where a parenthesis follows, besides those that the parser has to know.
const FUNCTIONS: &[&str] = &["ADDDATE", "SESSION_USER", "SUBDATE", "SYSTEM_USER"];

/// Words behind which a sign belongs to the number that follows.
const BEFORE_SIGNS: &[&str] = &[
    "AND", "AT", "BETWEEN", "CASE", "DEFAULT", "DIV", "ELSEIF", "ENDS", "EVERY", "HAVING", "IF", "INTERVAL",
    "LIKE", "MOD", "NOT", "OR", "RETURN", "RLIKE", "SELECT", "STARTS", "UNTIL", "WHEN", "WHILE", "XOR",
];

/// How a word is shown: in the grammar anywhere, or only as a function.
static WORDS: LazyLock<HashMap<&'static str, (&'static str, bool)>> = LazyLock::new(|| {
    let called =
        |word: &'static str| CALLED.iter().find(|(from, _)| *from == word).map_or(word, |(_, to)| *to);
    let functions = FUNCTIONS.iter().chain(FUNCTION_TOKENS).map(|word| (*word, (called(word), true)));
    functions.chain(keywords().into_iter().map(|(word, _)| (word, (called(word), false)))).collect()
});

/// What stands at the end of the text so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Last {
    /// `?` and `?, ...`.
    Value,
    Values,
    /// `(?)` and several of them.
    Single,
    Singles,
    /// `(...)` and several of them.
    Row,
    Rows,
    Open,
    Comma,
    Sign,
    /// Something behind which a sign belongs to a number.
    Expects,
    In,
    Other,
}

/// The text so far, and where each of its parts begins.
#[derive(Default)]
struct Text {
    text: String,
    parts: Vec<(Last, usize)>,
}

impl Text {
    fn last(&self, before: usize) -> Option<Last> {
        self.parts.len().checked_sub(1 + before).map(|place| self.parts[place].0)
    }
    fn drop_last(&mut self, count: usize) {
        for _ in 0..count {
            if let Some((_, start)) = self.parts.pop() {
                self.text.truncate(start);
            }
        }
    }
    fn push(&mut self, last: Last, shown: &str) {
        self.parts.push((last, self.text.len()));
        self.text.push_str(shown);
        self.text.push(' ');
    }
    /// What joins on to the next part.
    fn push_tight(&mut self, shown: &str) {
        self.parts.push((Last::Other, self.text.len()));
        self.text.push_str(shown);
    }
    fn value(&mut self, is_number: bool) {
        while is_number && self.last(0) == Some(Last::Sign) && self.expects_sign() {
            self.drop_last(1);
        }
        if self.last(0) == Some(Last::Comma) && matches!(self.last(1), Some(Last::Value | Last::Values)) {
            self.drop_last(2);
            return self.push(Last::Values, "?, ...");
        }
        self.push(Last::Value, "?");
    }
    fn expects_sign(&self) -> bool {
        matches!(self.last(1), Some(Last::Open | Last::Comma | Last::Sign | Last::Expects))
    }
    fn close(&mut self) {
        let (one, several, shown) = match (self.last(0), self.last(1)) {
            (Some(Last::Value | Last::Values), Some(Last::Open)) if self.last(2) == Some(Last::In) => {
                self.drop_last(3);
                return self.push(Last::Other, "IN (...)");
            }
            (Some(Last::Value), Some(Last::Open)) => (Last::Single, Last::Singles, "(?)"),
            (Some(Last::Values), Some(Last::Open)) => (Last::Row, Last::Rows, "(...)"),
            _ => return self.push(Last::Other, ")"),
        };
        self.drop_last(2);
        if self.last(0) == Some(Last::Comma)
            && self.last(1).is_some_and(|last| last == one || last == several)
        {
            self.drop_last(2);
            return self.push(several, &format!("{shown} /* , ... */"));
        }
        self.push(one, shown);
    }
    /// NULL is a value, but where it is asked for.
    fn null(&mut self, before: &str) {
        if matches!(before, "IS" | "NOT") { self.push(Last::Other, "NULL") } else { self.value(false) }
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$' || byte >= 0x80
}

/// Where a quoted text ends that begins here.
fn end_of_quoted(bytes: &[u8], start: usize, escapes: bool) -> usize {
    let quote = bytes[start];
    let mut at = start + 1;
    while let Some(found) = bytes.get(at..).and_then(|rest| memchr::memchr2(quote, b'\\', rest)) {
        at += found + 1;
        if bytes[at - 1] == b'\\' && quote != b'`' {
            at += usize::from(escapes);
        } else if bytes[at - 1] == quote {
            if bytes.get(at) != Some(&quote) {
                return at;
            }
            at += 1;
        }
    }
    bytes.len()
}

/// Where blanks and comments end that begin here.
fn skip_blanks(bytes: &[u8], mut at: usize, executable: &mut bool) -> usize {
    let end_of = |end: &[u8], from: usize| {
        memchr::memmem::find(bytes.get(from..).unwrap_or_default(), end)
            .map_or(bytes.len(), |found| from + found + end.len())
    };
    loop {
        match bytes.get(at..).unwrap_or_default() {
            [blank, ..] if blank.is_ascii_whitespace() || *blank == 0x0b => at += 1,
            [b'#', ..] | [b'-', b'-', b' ' | b'\t' | b'\n', ..] => at = end_of(b"\n", at),
            [b'/', b'*', b'!', rest @ ..] => {
                at += 3 + rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
                *executable = true;
            }
            [b'*', b'/', ..] if *executable => {
                *executable = false;
                at += 2;
            }
            [b'/', b'*', ..] => at = end_of(b"*/", at + 2),
            _ => return at,
        }
    }
}

/// The digest of a statement that MySQL's grammar takes.
pub fn digest(sql: &str, ansi_quotes: bool) -> Digest {
    let mut text = shown(sql, ansi_quotes);
    if text.len() > TEXT_MAX {
        text.truncate(text.floor_char_boundary(TEXT_MAX));
        text.push_str(" ...");
    }
    let number = hex_text(&Sha256::digest(text.as_bytes())).to_lowercase().into();
    Digest { text, number }
}

fn shown(sql: &str, ansi_quotes: bool) -> String {
    let bytes = sql.as_bytes();
    let (mut out, mut at, mut executable) = (Text::default(), 0, false);
    // The word before, in the letters of the grammar.
    let mut before = String::new();
    loop {
        at = skip_blanks(bytes, at, &mut executable);
        let Some(&byte) = bytes.get(at) else { break };
        // Of a long list nothing is left but its beginning.
        if out.text.len() > 2 * TEXT_MAX {
            break;
        }
        let start = at;
        let mut word = String::new();
        match byte {
            b';' => break,
            b'`' | b'"' if byte == b'`' || ansi_quotes => {
                at = end_of_quoted(bytes, at, false);
                name(&mut out, &sql[start + 1..at.max(start + 2) - 1].replace("``", "`"));
            }
            b'\'' | b'"' => {
                at = end_of_quoted(bytes, at, true);
                out.value(false);
            }
            b'?' => {
                at += 1;
                out.value(false);
            }
            b'@' if bytes.get(at + 1) == Some(&b'@') => {
                at += 2;
                out.push_tight("@@");
            }
            b'@' => {
                at += 1;
                out.push_tight("@");
                at = match bytes.get(at) {
                    Some(b'`' | b'"' | b'\'') => end_of_quoted(bytes, at, true),
                    _ => end_of_word(bytes, at, b"."),
                };
                out.value(false);
            }
            b'0'..=b'9' => at = number(&mut out, sql, at),
            // Behind a name it is part of another one.
            b'.' if bytes.get(at + 1).is_some_and(u8::is_ascii_digit)
                && !at
                    .checked_sub(1)
                    .is_some_and(|before| is_word(bytes[before]) || bytes[before] == b'`') =>
            {
                at = number(&mut out, sql, at);
            }
            b'x' | b'X' | b'b' | b'B' | b'n' | b'N' if bytes.get(at + 1) == Some(&b'\'') => {
                at = end_of_quoted(bytes, at + 1, true);
                out.value(false);
            }
            byte if is_word(byte) => {
                at = end_of_word(bytes, at, b"");
                word = said(&mut out, &sql[start..at], bytes.get(at) == Some(&b'('), &before);
            }
            _ => {
                at = sign(&mut out, sql, at);
                if byte == b'.' {
                    word.push('.');
                }
            }
        }
        before = word;
    }
    out.text.truncate(out.text.trim_end().len());
    out.text
}

fn end_of_word(bytes: &[u8], from: usize, also: &[u8]) -> usize {
    let rest = bytes.get(from..).unwrap_or_default();
    from + rest.iter().take_while(|byte| is_word(**byte) || also.contains(byte)).count()
}

fn name(out: &mut Text, name: &str) {
    out.push(Last::Other, &format!("`{name}`"));
}

/// A word that is not quoted; gives it as the grammar has it, if it does.
fn said(out: &mut Text, word: &str, calls: bool, before: &str) -> String {
    let upper = word.to_ascii_uppercase();
    if word.starts_with('_') && node_sql_types::collation::Collation::of_charset(&word[1..]).is_some() {
        out.push(Last::Other, "(_charset)");
        return String::new();
    }
    let known = WORDS.get(upper.as_str()).filter(|(_, function)| before != "." && (calls || !function));
    let Some((called, _)) = known else {
        name(out, word);
        return String::new();
    };
    match *called {
        "NULL" => out.null(before),
        "IN" => out.push(Last::In, "IN"),
        word if BEFORE_SIGNS.contains(&word) => out.push(Last::Expects, word),
        word => out.push(Last::Other, word),
    }
    upper
}

/// A number, or a name that begins with digits; gives where it ends.
fn number(out: &mut Text, sql: &str, start: usize) -> usize {
    let bytes = sql.as_bytes();
    let digits = |from: usize| from + bytes[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let whole = digits(start);
    let mut end = whole;
    if bytes.get(end) == Some(&b'.') {
        end = digits(end + 1);
    }
    if let Some(b'e' | b'E') = bytes.get(end) {
        let sign = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
        if bytes.get(end + 1 + sign).is_some_and(u8::is_ascii_digit) {
            end = digits(end + 1 + sign);
        }
    }
    let word = end_of_word(bytes, start, b"");
    if word > end {
        let radix = matches!(bytes.get(start + 1), Some(b'x' | b'b')) && bytes[start] == b'0';
        if radix {
            out.value(true)
        } else {
            name(out, &sql[start..word])
        }
        return word;
    }
    out.value(true);
    end
}

/// Punctuation; gives where it ends.
fn sign(out: &mut Text, sql: &str, start: usize) -> usize {
    const LONG: &[&str] = &["<=>", "->>", "<<", ">>", "<=", ">=", "<>", "!=", ":=", "||", "&&", "->"];
    let rest = &sql[start..];
    let found = LONG.iter().find(|long| rest.starts_with(**long)).copied();
    let length = rest.chars().next().map_or(1, char::len_utf8);
    let sign = found.unwrap_or(&rest[..length]);
    match sign {
        "(" => out.push(Last::Open, sign),
        ")" => out.close(),
        "," => out.push(Last::Comma, sign),
        "+" | "-" => out.push(Last::Sign, sign),
        "<>" => out.push(Last::Other, "!="),
        "*" | "/" | "%" | "^" | "|" | "&" | "<<" | ">>" | "||" | "&&" | "~" => out.push(Last::Expects, sign),
        _ => out.push(Last::Other, sign),
    }
    start + sign.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the answers of a MySQL 8.0.
    #[test]
    fn values_are_left_out_as_mysql_does() {
        for (sql, digest) in [
            (
                "select a-1, a - -1, (-1), -1-1, - a, +b",
                "SELECT `a` - ? , `a` - ? , (?) , ? - ? , - `a` , + `b`",
            ),
            ("insert into t values (1),(2)", "INSERT INTO `t` VALUES (?) /* , ... */"),
            (
                "insert into t (a,c) values (1,'a'),(2,'b'),(3,concat('a','b'))",
                "INSERT INTO `t` ( `a` , `c` ) VALUES (...) /* , ... */ , ( ? , `concat` (...) )",
            ),
            ("select * from t where a in (1)", "SELECT * FROM `t` WHERE `a` IN (...)"),
            ("select * from t where a in (b,1,2)", "SELECT * FROM `t` WHERE `a` IN ( `b` , ?, ... )"),
            (
                "select * from t where (a,b) in ((1,2),(3,4))",
                "SELECT * FROM `t` WHERE ( `a` , `b` ) IN ( (...) /* , ... */ )",
            ),
            ("select null, null is null, a is not null", "SELECT ?, ... IS NULL , `a` IS NOT NULL"),
            (
                "select 'a' 'b', n'x', _utf8mb4'x', x'41', 0x41, 1.5e3, .5",
                "SELECT ? ?, ... , (_charset) ?, ...",
            ),
            (
                "select @a, @@session.sql_mode, @@sql_mode",
                "SELECT @? , @@SESSION . `sql_mode` , @@`sql_mode`",
            ),
            ("select /*!40001 SQL_NO_CACHE */ 1 /* c */ # z", "SELECT SQL_NO_CACHE ?"),
            (
                "create table t (a int not null default 1, b decimal(10,2), c varchar(20) default null)",
                "CREATE TABLE `t` ( `a` INTEGER NOT NULL DEFAULT ? , `b` DECIMAL (...) , `c` VARCHARACTER (?) DEFAULT ? )",
            ),
            (
                "update t set a = a + 1, b = -5 where c between -1 and +2",
                "UPDATE `t` SET `a` = `a` + ? , `b` = - ? WHERE `c` BETWEEN ? AND ?",
            ),
            (
                "select 1a, 1e5, 1e, a.1b from `x`.`y` limit 10, 5; ",
                "SELECT `1a` , ? , `1e` , `a` . `1b` FROM `x` . `y` LIMIT ?, ...",
            ),
            (
                "select distinct min(a), f(1,2), now(), database(), count(*) from t where 1 <> 2",
                "SELECT DISTINCTROW MIN ( `a` ) , `f` (...) , NOW ( ) , SCHEMA ( ) , COUNT ( * ) FROM `t` WHERE ? != ?",
            ),
            ("select case when 1 then 2 else -3 end", "SELECT CASE WHEN ? THEN ? ELSE - ? END"),
            ("select a from t where c like '%x' escape '|'", "SELECT `a` FROM `t` WHERE `c` LIKE ? ESCAPE ?"),
        ] {
            assert_eq!(shown(sql, false), digest, "{sql}");
        }
    }

    #[test]
    fn nothing_is_too_broken_or_too_long_for_a_digest() {
        for sql in ["'", "`", "@", "@'", "x'", "/*", "/*!", "1.", "\\", "é€😀", "select '\\", "0x", "_", "@@"]
        {
            shown(sql, false);
            shown(sql, true);
        }
        let long = format!("SELECT {}", "a, ".repeat(10_000));
        assert!(digest(&long, false).text.len() <= TEXT_MAX + 4);
    }
}
