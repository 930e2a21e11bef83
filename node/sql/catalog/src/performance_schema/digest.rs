//! Statement digests: normalized text without literals, so that statements differing only in their values are
//! grouped.
//!
//! The normalized text matches MySQL's exactly, because users and monitoring tools read it. The digest hash
//! is computed from that text.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use node_sql_types::keywords::{FUNCTION_TOKENS, keywords};
use node_sql_types::literals::upper_hex;
use ring::digest::SHA256;

/// Maximum length of the digest text (`max_digest_length`).
const MAX_DIGEST_TEXT_BYTES: usize = 1024;

/// A statement's normalized text and its hash.
#[derive(Debug, PartialEq, Eq)]
pub struct Digest {
    pub text: String,
    /// SHA-256 of the text, in hexadecimal.
    pub hash: Arc<str>,
}

/// Maps each keyword to the synonym that MySQL prints for it in statement digests. MySQL prints the synonym
/// that its grammar lists last.
const KEYWORD_ALIASES: &[(&str, &str)] = &[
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

/// Words that are keywords only before a parenthesis. These supplement the SQL parser's list of such words.
const EXTRA_FUNCTION_KEYWORDS: &[&str] = &["ADDDATE", "SESSION_USER", "SUBDATE", "SYSTEM_USER"];

/// Keywords after which `+` or `-` is part of the following number.
const KEYWORDS_BEFORE_UNARY_SIGN: &[&str] = &[
    "AND", "AT", "BETWEEN", "CASE", "DEFAULT", "DIV", "ELSEIF", "ENDS", "EVERY", "HAVING", "IF", "INTERVAL",
    "LIKE", "MOD", "NOT", "OR", "RETURN", "RLIKE", "SELECT", "STARTS", "UNTIL", "WHEN", "WHILE", "XOR",
];

/// Maps each keyword to its spelling in statement digests, and to a flag that is set if it is a keyword only
/// in a function call.
static DIGEST_KEYWORDS: LazyLock<HashMap<&'static str, (&'static str, bool)>> = LazyLock::new(|| {
    let canonical = |word: &'static str| {
        KEYWORD_ALIASES.iter().find(|(from, _)| *from == word).map_or(word, |(_, to)| *to)
    };
    let functions =
        EXTRA_FUNCTION_KEYWORDS.iter().chain(FUNCTION_TOKENS).map(|word| (*word, (canonical(word), true)));
    functions.chain(keywords().into_iter().map(|(word, _)| (word, (canonical(word), false)))).collect()
});

/// Token classes used to collapse lists of literals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DigestToken {
    /// A literal, printed as `?`.
    Value,
    ValueList,
    /// A row with one literal, printed as `(?)`.
    SingleValueRow,
    SingleValueRowList,
    /// A row with several literals, printed as `(...)`.
    Row,
    RowList,
    OpenParen,
    Comma,
    Sign,
    /// A token after which `+` or `-` is part of the following number.
    BeforeOperand,
    In,
    Other,
}

/// The digest text built so far, with each token's class and start offset.
#[derive(Default)]
struct DigestBuilder {
    text: String,
    tokens: Vec<(DigestToken, usize)>,
}

impl DigestBuilder {
    fn token_from_end(&self, before: usize) -> Option<DigestToken> {
        self.tokens.len().checked_sub(1 + before).map(|index| self.tokens[index].0)
    }
    fn pop_tokens(&mut self, count: usize) {
        for _ in 0..count {
            if let Some((_, start)) = self.tokens.pop() {
                self.text.truncate(start);
            }
        }
    }
    fn push(&mut self, last: DigestToken, display: &str) {
        self.tokens.push((last, self.text.len()));
        self.text.push_str(display);
        self.text.push(' ');
    }
    /// Appends a token to the digest text without a trailing space.
    fn push_without_space(&mut self, display: &str) {
        self.tokens.push((DigestToken::Other, self.text.len()));
        self.text.push_str(display);
    }
    fn push_literal(&mut self, is_number: bool) {
        while is_number && self.token_from_end(0) == Some(DigestToken::Sign) && self.is_unary_sign() {
            self.pop_tokens(1);
        }
        if self.token_from_end(0) == Some(DigestToken::Comma)
            && matches!(self.token_from_end(1), Some(DigestToken::Value | DigestToken::ValueList))
        {
            self.pop_tokens(2);
            return self.push(DigestToken::ValueList, "?, ...");
        }
        self.push(DigestToken::Value, "?");
    }
    fn is_unary_sign(&self) -> bool {
        matches!(
            self.token_from_end(1),
            Some(
                DigestToken::OpenParen | DigestToken::Comma | DigestToken::Sign | DigestToken::BeforeOperand
            )
        )
    }
    fn push_close_paren(&mut self) {
        let (one, several, display) = match (self.token_from_end(0), self.token_from_end(1)) {
            (Some(DigestToken::Value | DigestToken::ValueList), Some(DigestToken::OpenParen))
                if self.token_from_end(2) == Some(DigestToken::In) =>
            {
                self.pop_tokens(3);
                return self.push(DigestToken::Other, "IN (...)");
            }
            (Some(DigestToken::Value), Some(DigestToken::OpenParen)) => {
                (DigestToken::SingleValueRow, DigestToken::SingleValueRowList, "(?)")
            }
            (Some(DigestToken::ValueList), Some(DigestToken::OpenParen)) => {
                (DigestToken::Row, DigestToken::RowList, "(...)")
            }
            _ => return self.push(DigestToken::Other, ")"),
        };
        self.pop_tokens(2);
        if self.token_from_end(0) == Some(DigestToken::Comma)
            && self.token_from_end(1).is_some_and(|last| last == one || last == several)
        {
            self.pop_tokens(2);
            return self.push(several, &format!("{display} /* , ... */"));
        }
        self.push(one, display);
    }
    /// Appends NULL to the digest text. It counts as a literal, except after IS or NOT.
    fn push_null(&mut self, before: &str) {
        if matches!(before, "IS" | "NOT") {
            self.push(DigestToken::Other, "NULL")
        } else {
            self.push_literal(false)
        }
    }
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$' || byte >= 0x80
}

/// Returns the end offset of the quoted string that begins at `start`.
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

/// Returns the offset of the next byte that is not whitespace or part of a comment.
fn skip_whitespace_and_comments(bytes: &[u8], mut at: usize, executable: &mut bool) -> usize {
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

/// Computes the digest of a syntactically valid statement.
pub fn digest(sql: &str, ansi_quotes: bool) -> Digest {
    let mut text = normalize(sql, ansi_quotes);
    if text.len() > MAX_DIGEST_TEXT_BYTES {
        text.truncate(text.floor_char_boundary(MAX_DIGEST_TEXT_BYTES));
        text.push_str(" ...");
    }
    let hash = upper_hex(ring::digest::digest(&SHA256, text.as_bytes()).as_ref()).to_lowercase().into();
    Digest { text, hash }
}

fn normalize(sql: &str, ansi_quotes: bool) -> String {
    let bytes = sql.as_bytes();
    let (mut out, mut at, mut executable) = (DigestBuilder::default(), 0, false);
    // The previous keyword, in uppercase.
    let mut before = String::new();
    loop {
        at = skip_whitespace_and_comments(bytes, at, &mut executable);
        let Some(&byte) = bytes.get(at) else { break };
        // Stop early, because long text is truncated anyway.
        if out.text.len() > 2 * MAX_DIGEST_TEXT_BYTES {
            break;
        }
        let start = at;
        let mut word = String::new();
        match byte {
            b';' => break,
            b'`' | b'"' if byte == b'`' || ansi_quotes => {
                at = end_of_quoted(bytes, at, false);
                push_identifier(&mut out, &sql[start + 1..at.max(start + 2) - 1].replace("``", "`"));
            }
            b'\'' | b'"' => {
                at = end_of_quoted(bytes, at, true);
                out.push_literal(false);
            }
            b'?' => {
                at += 1;
                out.push_literal(false);
            }
            b'@' if bytes.get(at + 1) == Some(&b'@') => {
                at += 2;
                out.push_without_space("@@");
            }
            b'@' => {
                at += 1;
                out.push_without_space("@");
                at = match bytes.get(at) {
                    Some(b'`' | b'"' | b'\'') => end_of_quoted(bytes, at, true),
                    _ => end_of_word(bytes, at, b"."),
                };
                out.push_literal(false);
            }
            b'0'..=b'9' => at = scan_number(&mut out, sql, at),
            // After an identifier, the dot is a qualifier rather than the start of a number.
            b'.' if bytes.get(at + 1).is_some_and(u8::is_ascii_digit)
                && !at
                    .checked_sub(1)
                    .is_some_and(|before| is_word_byte(bytes[before]) || bytes[before] == b'`') =>
            {
                at = scan_number(&mut out, sql, at);
            }
            b'x' | b'X' | b'b' | b'B' | b'n' | b'N' if bytes.get(at + 1) == Some(&b'\'') => {
                at = end_of_quoted(bytes, at + 1, true);
                out.push_literal(false);
            }
            byte if is_word_byte(byte) => {
                at = end_of_word(bytes, at, b"");
                word = push_word(&mut out, &sql[start..at], bytes.get(at) == Some(&b'('), &before);
            }
            _ => {
                at = scan_operator(&mut out, sql, at);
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
    from + rest.iter().take_while(|byte| is_word_byte(**byte) || also.contains(byte)).count()
}

fn push_identifier(out: &mut DigestBuilder, identifier: &str) {
    out.push(DigestToken::Other, &format!("`{identifier}`"));
}

/// Appends an unquoted word to the digest text. Returns the word in uppercase if it is a keyword, and an
/// empty string otherwise.
fn push_word(out: &mut DigestBuilder, word: &str, calls: bool, before: &str) -> String {
    let upper = word.to_ascii_uppercase();
    if word.starts_with('_')
        && node_sql_types::collation::Collation::default_for_charset(&word[1..]).is_some()
    {
        out.push(DigestToken::Other, "(_charset)");
        return String::new();
    }
    let known =
        DIGEST_KEYWORDS.get(upper.as_str()).filter(|(_, function)| before != "." && (calls || !function));
    let Some((canonical, _)) = known else {
        push_identifier(out, word);
        return String::new();
    };
    match *canonical {
        "NULL" => out.push_null(before),
        "IN" => out.push(DigestToken::In, "IN"),
        word if KEYWORDS_BEFORE_UNARY_SIGN.contains(&word) => out.push(DigestToken::BeforeOperand, word),
        word => out.push(DigestToken::Other, word),
    }
    upper
}

/// Appends a number, or an identifier that starts with digits, to the digest text. Returns the offset in
/// `sql` at which it ends.
fn scan_number(out: &mut DigestBuilder, sql: &str, start: usize) -> usize {
    let bytes = sql.as_bytes();
    let digits = |from: usize| from + bytes[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let integer_end = digits(start);
    let mut end = integer_end;
    if bytes.get(end) == Some(&b'.') {
        end = digits(end + 1);
    }
    if let Some(b'e' | b'E') = bytes.get(end) {
        let sign_len = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
        if bytes.get(end + 1 + sign_len).is_some_and(u8::is_ascii_digit) {
            end = digits(end + 1 + sign_len);
        }
    }
    let word = end_of_word(bytes, start, b"");
    if word > end {
        let radix = matches!(bytes.get(start + 1), Some(b'x' | b'b')) && bytes[start] == b'0';
        if radix {
            out.push_literal(true)
        } else {
            push_identifier(out, &sql[start..word])
        }
        return word;
    }
    out.push_literal(true);
    end
}

/// Appends an operator or punctuation mark to the digest text. Returns the offset in `sql` at which it ends.
fn scan_operator(out: &mut DigestBuilder, sql: &str, start: usize) -> usize {
    const MULTI_CHAR_OPERATORS: &[&str] =
        &["<=>", "->>", "<<", ">>", "<=", ">=", "<>", "!=", ":=", "||", "&&", "->"];
    let rest = &sql[start..];
    let found = MULTI_CHAR_OPERATORS.iter().find(|long| rest.starts_with(**long)).copied();
    let length = rest.chars().next().map_or(1, char::len_utf8);
    let operator = found.unwrap_or(&rest[..length]);
    match operator {
        "(" => out.push(DigestToken::OpenParen, operator),
        ")" => out.push_close_paren(),
        "," => out.push(DigestToken::Comma, operator),
        "+" | "-" => out.push(DigestToken::Sign, operator),
        "<>" => out.push(DigestToken::Other, "!="),
        "*" | "/" | "%" | "^" | "|" | "&" | "<<" | ">>" | "||" | "&&" | "~" => {
            out.push(DigestToken::BeforeOperand, operator)
        }
        _ => out.push(DigestToken::Other, operator),
    }
    start + operator.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected digests come from MySQL 8.0.
    #[test]
    fn literals_are_normalized_as_in_mysql() {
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
            assert_eq!(normalize(sql, false), digest, "{sql}");
        }
    }

    #[test]
    fn digest_handles_malformed_and_long_statements() {
        for sql in ["'", "`", "@", "@'", "x'", "/*", "/*!", "1.", "\\", "é€😀", "select '\\", "0x", "_", "@@"]
        {
            normalize(sql, false);
            normalize(sql, true);
        }
        let long = format!("SELECT {}", "a, ".repeat(10_000));
        assert!(digest(&long, false).text.len() <= MAX_DIGEST_TEXT_BYTES + 4);
    }
}
