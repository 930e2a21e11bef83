//! Statement digests: normalized text without literals, so that statements differing only in their values are
//! grouped.
//!
//! The normalized text matches MySQL's exactly, because users and monitoring tools read it. The digest hash
//! is computed from that text.

use std::sync::{Arc, LazyLock};

use aws_lc_rs::digest::SHA256;
use foldhash::HashMap;
use node_sql_lexer::{Lexeme, LexemeKind, Lexer};
use node_sql_parser::lexer::dialect;
use node_sql_types::keywords::{FUNCTION_TOKENS, keywords};
use node_sql_types::literals::lower_hex;
use node_sql_types::sql_mode::SqlMode;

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
struct DigestBuilder {
    text: String,
    tokens: Vec<(DigestToken, usize)>,
    /// A reused buffer for the current word in uppercase.
    upper: String,
}

impl DigestBuilder {
    fn for_statement(sql: &str) -> Self {
        let bytes = (2 * sql.len()).min(MAX_DIGEST_TEXT_BYTES);
        Self {
            text: String::with_capacity(bytes),
            tokens: Vec::with_capacity(bytes / 4),
            upper: String::new(),
        }
    }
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
        let (one, several, display, list) = match (self.token_from_end(0), self.token_from_end(1)) {
            (Some(DigestToken::Value | DigestToken::ValueList), Some(DigestToken::OpenParen))
                if self.token_from_end(2) == Some(DigestToken::In) =>
            {
                self.pop_tokens(3);
                return self.push(DigestToken::Other, "IN (...)");
            }
            (Some(DigestToken::Value), Some(DigestToken::OpenParen)) => {
                (DigestToken::SingleValueRow, DigestToken::SingleValueRowList, "(?)", "(?) /* , ... */")
            }
            (Some(DigestToken::ValueList), Some(DigestToken::OpenParen)) => {
                (DigestToken::Row, DigestToken::RowList, "(...)", "(...) /* , ... */")
            }
            _ => return self.push(DigestToken::Other, ")"),
        };
        self.pop_tokens(2);
        if self.token_from_end(0) == Some(DigestToken::Comma)
            && self.token_from_end(1).is_some_and(|last| last == one || last == several)
        {
            self.pop_tokens(2);
            return self.push(several, list);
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

/// Computes the digest of a syntactically valid statement.
pub fn digest(sql: &str, mode: SqlMode) -> Digest {
    let mut text = normalize(sql, mode);
    if text.len() > MAX_DIGEST_TEXT_BYTES {
        text.truncate(text.floor_char_boundary(MAX_DIGEST_TEXT_BYTES));
        text.push_str(" ...");
    }
    let hash = lower_hex(aws_lc_rs::digest::digest(&SHA256, text.as_bytes()).as_ref()).into();
    Digest { text, hash }
}

fn normalize(sql: &str, mode: SqlMode) -> String {
    let mut out = DigestBuilder::for_statement(sql);
    // The previous token, if it is a keyword or a dot.
    let mut before = "";
    for Lexeme { kind, start, end } in Lexer::new(sql, dialect(mode)) {
        // Stop early, because long text is truncated anyway.
        if out.text.len() > 2 * MAX_DIGEST_TEXT_BYTES {
            break;
        }
        let (written, mut word) = (&sql[start..end], "");
        match kind {
            LexemeKind::Operator(";") => break,
            LexemeKind::Word => word = push_word(&mut out, written, sql[end..].starts_with('('), before),
            LexemeKind::NamePart => push_identifier(&mut out, written),
            LexemeKind::QuotedName => match &sql[start + 1..end - 1] {
                name if name.contains('`') => push_identifier(&mut out, &name.replace("``", "`")),
                name => push_identifier(&mut out, name),
            },
            LexemeKind::String
            | LexemeKind::RadixString(_)
            | LexemeKind::Parameter
            | LexemeKind::UnclosedQuote => out.push_literal(false),
            LexemeKind::Integer | LexemeKind::Decimal | LexemeKind::Float | LexemeKind::RadixNumber(_) => {
                out.push_literal(true)
            }
            LexemeKind::SystemVariablePrefix => out.push_without_space("@@"),
            LexemeKind::UserVariable => {
                out.push_without_space("@");
                out.push_literal(false);
            }
            LexemeKind::Operator(operator) => {
                push_operator(&mut out, operator);
                if operator == "." {
                    word = ".";
                }
            }
            LexemeKind::Invalid => out.push(DigestToken::Other, written),
            LexemeKind::NationalPrefix
            | LexemeKind::IncompleteNumber
            | LexemeKind::ExecutableCommentStart(_)
            | LexemeKind::ExecutableCommentEnd
            | LexemeKind::SkippedComment
            | LexemeKind::Hint
            | LexemeKind::UnclosedComment => continue,
        }
        before = word;
    }
    out.text.truncate(out.text.trim_end().len());
    out.text
}

fn push_identifier(out: &mut DigestBuilder, identifier: &str) {
    out.push_without_space("`");
    out.text.extend([identifier, "` "]);
}

/// Appends an unquoted word to the digest text. Returns its spelling there if it is a keyword, and an
/// empty string otherwise.
fn push_word(out: &mut DigestBuilder, word: &str, calls: bool, before: &str) -> &'static str {
    if word.starts_with('_')
        && node_sql_types::collation::Collation::default_for_charset(&word[1..]).is_some()
    {
        out.push(DigestToken::Other, "(_charset)");
        return "";
    }
    word.clone_into(&mut out.upper);
    out.upper.make_ascii_uppercase();
    let known =
        DIGEST_KEYWORDS.get(out.upper.as_str()).filter(|(_, function)| before != "." && (calls || !function));
    let Some((canonical, _)) = known else {
        push_identifier(out, word);
        return "";
    };
    match *canonical {
        "NULL" => out.push_null(before),
        "IN" => out.push(DigestToken::In, "IN"),
        word if KEYWORDS_BEFORE_UNARY_SIGN.contains(&word) => out.push(DigestToken::BeforeOperand, word),
        word => out.push(DigestToken::Other, word),
    }
    canonical
}

fn push_operator(out: &mut DigestBuilder, operator: &str) {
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
            (
                "select groups.order, status.* from d.`t`",
                "SELECT `groups` . `order` , STATUS . * FROM `d` . `t`",
            ),
            ("select 1 /*!80400 , a */ /*!80000 , b */", "SELECT ? , `b`"),
            ("select case when 1 then 2 else -3 end", "SELECT CASE WHEN ? THEN ? ELSE - ? END"),
            ("select a from t where c like '%x' escape '|'", "SELECT `a` FROM `t` WHERE `c` LIKE ? ESCAPE ?"),
        ] {
            assert_eq!(normalize(sql, SqlMode::default()), digest, "{sql}");
        }
    }

    #[test]
    fn digest_handles_malformed_and_long_statements() {
        for sql in ["'", "`", "@", "@'", "x'", "/*", "/*!", "1.", "\\", "é€😀", "select '\\", "0x", "_", "@@"]
        {
            normalize(sql, SqlMode::default());
            normalize(sql, SqlMode::ANSI_QUOTES);
        }
        let long = format!("SELECT {}", "a, ".repeat(10_000));
        assert!(digest(&long, SqlMode::default()).text.len() <= MAX_DIGEST_TEXT_BYTES + 4);
    }
}
