//! The parser's tokens, which are the lexemes of [`node_sql_lexer`] with their values. The contents of executable comments (`/*! … */`, `/*!40101 … */`) are
//! tokenized as ordinary SQL.

use std::borrow::Cow;

use node_sql_lexer::{Dialect, Lexeme, LexemeKind};
use node_sql_types::collation::Collation;
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;

#[derive(Clone, Debug, PartialEq)]
pub enum TokenKind {
    /// An unquoted keyword or identifier.
    Word(String),
    /// `` `name` `` (or `"name"` under ANSI_QUOTES), or a part of `a.b`, which is never a keyword either.
    Quoted(String),
    /// A string literal, with its escapes decoded.
    Str(String),
    /// The character set introducer of `N'…'` or `_utf8mb4'…'`. The string is the next token.
    Introducer(String),
    /// An integer literal.
    Int(String),
    /// A numeric literal with a decimal point.
    Decimal(String),
    /// A numeric literal with an exponent.
    Float(String),
    /// `x'41'`, `0x41`, `b'01'`.
    Bytes(Vec<u8>),
    /// `@name`.
    UserVar(String),
    /// The `@@` that precedes a system variable.
    AtAt,
    /// A `?` parameter placeholder.
    Param,
    /// An operator or punctuation mark.
    Op(&'static str),
    /// The end of the input.
    End,
}

impl TokenKind {
    /// Returns whether this is the unquoted word, in any case.
    pub fn is_word(&self, word: &str) -> bool {
        matches!(self, Self::Word(own) if own.eq_ignore_ascii_case(word))
    }

    pub fn is_any_word(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is_word(word))
    }
}

/// A token and its byte range in the statement.
#[derive(Clone, Debug, PartialEq)]
pub struct Token {
    pub tok: TokenKind,
    pub start: usize,
    pub end: usize,
}

/// Returns the rules by which a session with this SQL mode divides its statements into lexemes.
pub fn dialect(mode: SqlMode) -> Dialect {
    Dialect {
        version: mode.version().id(),
        has_ansi_quotes: mode.contains(SqlMode::ANSI_QUOTES),
        has_backslash_escapes: !mode.contains(SqlMode::NO_BACKSLASH_ESCAPES),
    }
}

struct Lexer<'a> {
    text: &'a str,
    lexemes: node_sql_lexer::Lexer<'a>,
    has_backslash_escapes: bool,
}

impl<'a> Lexer<'a> {
    fn new(text: &'a str, mode: SqlMode) -> Self {
        let dialect = dialect(mode);
        Self {
            text,
            lexemes: node_sql_lexer::Lexer::new(text, dialect),
            has_backslash_escapes: dialect.has_backslash_escapes,
        }
    }

    fn next_token(&mut self) -> SqlResult<Token> {
        let mut ignored_start = None;
        for Lexeme { kind, start, end } in self.lexemes.by_ref() {
            let written = &self.text[start..end];
            let tok = match kind {
                LexemeKind::Word => word_token(written, &self.text[end..]),
                LexemeKind::NamePart => TokenKind::Quoted(written.to_owned()),
                LexemeKind::QuotedName => TokenKind::Quoted(replace_non_bmp(unquote(written, false))),
                LexemeKind::String => TokenKind::Str(unquote(written, self.has_backslash_escapes)),
                LexemeKind::NationalPrefix => TokenKind::Introducer("utf8mb3".to_owned()),
                LexemeKind::Integer => TokenKind::Int(written.to_owned()),
                LexemeKind::Decimal => TokenKind::Decimal(written.to_owned()),
                LexemeKind::Float => TokenKind::Float(written.to_owned()),
                LexemeKind::RadixNumber(radix) => {
                    TokenKind::Bytes(radix_digits_to_bytes(&written[2..], radix))
                }
                LexemeKind::RadixString(radix) => {
                    let digits = unquote(&written[1..], self.has_backslash_escapes);
                    if !digits.chars().all(|c| c.is_digit(radix)) || (radix == 16 && digits.len() % 2 == 1) {
                        return Err(syntax_error(self.text, start));
                    }
                    TokenKind::Bytes(radix_digits_to_bytes(&digits, radix))
                }
                LexemeKind::UserVariable => TokenKind::UserVar(match written.as_bytes()[1] {
                    b'\'' | b'"' => unquote(&written[1..], self.has_backslash_escapes),
                    b'`' => unquote(&written[1..], false),
                    _ => written[1..].to_owned(),
                }),
                LexemeKind::SystemVariablePrefix => TokenKind::AtAt,
                LexemeKind::Parameter => TokenKind::Param,
                LexemeKind::Operator(operator) => TokenKind::Op(operator),
                LexemeKind::IncompleteNumber => {
                    ignored_start = ignored_start.or(Some(start));
                    continue;
                }
                LexemeKind::ExecutableCommentStart(_)
                | LexemeKind::ExecutableCommentEnd
                | LexemeKind::SkippedComment
                | LexemeKind::Hint => continue,
                // Some C clients include the terminating NUL byte.
                LexemeKind::Invalid if &self.text[start..] == "\0" => {
                    return Ok(Token { tok: TokenKind::End, start, end: start });
                }
                LexemeKind::UnclosedQuote => {
                    return Err(syntax_error(self.text, start + written.find(['\'', '"', '`']).unwrap_or(0)));
                }
                LexemeKind::UnclosedComment | LexemeKind::Invalid => {
                    return Err(syntax_error(self.text, start));
                }
            };
            return Ok(Token { tok, start: ignored_start.unwrap_or(start), end });
        }
        Ok(Token { tok: TokenKind::End, start: self.text.len(), end: self.text.len() })
    }
}

/// A character set's name after `_` is an introducer if a literal may follow it.
fn word_token(word: &str, rest: &str) -> TokenKind {
    match word.strip_prefix('_') {
        Some(charset)
            if rest.trim_ascii_start().starts_with(['\'', '"', 'x', 'X', '0', 'b', 'B'])
                && Collation::default_for_charset(charset).is_some() =>
        {
            TokenKind::Introducer(charset.to_ascii_lowercase())
        }
        _ => TokenKind::Word(word.to_owned()),
    }
}

/// Returns the value of a quoted lexeme.
fn unquote(quoted: &str, has_escapes: bool) -> String {
    let (quote, mut rest) = (quoted.as_bytes()[0], &quoted[1..quoted.len() - 1]);
    let escape = if has_escapes { b'\\' } else { quote };
    let mut value = String::with_capacity(rest.len());
    while let Some(plain) = memchr::memchr2(quote, escape, rest.as_bytes()) {
        value.push_str(&rest[..plain]);
        let mut after = rest[plain + 1..].chars();
        // The second of two quotes stands for itself, like an escaped one.
        unescape(after.next().expect("the lexer has found the end of the quote"), &mut value);
        rest = after.as_str();
    }
    value + rest
}

/// The first of the Unicode noncharacters that represent bytes that are not valid UTF-8. Each such byte
/// becomes two code points, one for each nibble.
const HIGH_NIBBLE_BASE: u32 = 0xfdd0;
const LOW_NIBBLE_BASE: u32 = 0xfde0;

/// Converts a statement's bytes to a string. Clients may embed raw binary data in string literals, so bytes
/// that are not valid UTF-8 are encoded as noncharacters, and restored when the literal is parsed.
pub fn decode_statement(sql: &[u8]) -> Cow<'_, str> {
    let nibble = |base: u32, nibble: u8| char::from_u32(base + u32::from(nibble)).unwrap_or_default();
    if let Ok(text) = str::from_utf8(sql) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(sql.len() * 2);
    for chunk in sql.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(
            chunk
                .invalid()
                .iter()
                .flat_map(|byte| [nibble(HIGH_NIBBLE_BASE, byte >> 4), nibble(LOW_NIBBLE_BASE, byte & 15)]),
        );
    }
    Cow::Owned(text)
}

/// Replaces characters outside utf8mb3 by `?`, as MySQL does in identifiers and comments.
pub fn replace_non_bmp(text: String) -> String {
    match text.bytes().any(|byte| byte >= 0xf0) {
        true => text.chars().map(|c| if c > '\u{ffff}' { '?' } else { c }).collect(),
        false => text,
    }
}

/// Restores the original bytes of a string literal that contained invalid UTF-8. Returns `None` for any other
/// string.
pub fn unescape_invalid_utf8(text: &str) -> Option<Vec<u8>> {
    let nibble =
        |c: char, base: u32| u8::try_from(u32::from(c).wrapping_sub(base)).ok().filter(|nibble| *nibble < 16);
    memchr::memmem::find(text.as_bytes(), b"\xef\xb7")?;
    let (mut bytes, mut found, mut chars) = (Vec::with_capacity(text.len()), false, text.chars().peekable());
    while let Some(c) = chars.next() {
        let byte =
            nibble(c, HIGH_NIBBLE_BASE).zip(chars.peek().and_then(|next| nibble(*next, LOW_NIBBLE_BASE)));
        if let Some((high, low)) = byte {
            chars.next();
            bytes.push(high << 4 | low);
            found = true;
        } else {
            bytes.extend(c.encode_utf8(&mut [0; 4]).as_bytes());
        }
    }
    found.then_some(bytes)
}

fn unescape(escaped: char, out: &mut String) {
    match escaped {
        '0' => out.push('\0'),
        'n' => out.push('\n'),
        't' => out.push('\t'),
        'r' => out.push('\r'),
        'b' => out.push('\x08'),
        'Z' => out.push('\x1a'),
        // `\%` and `\_` keep their backslash, for use in LIKE patterns.
        '%' | '_' => out.extend(['\\', escaped]),
        other => out.push(other),
    }
}

/// Converts hexadecimal or binary digits to bytes, padding with leading zeros.
fn radix_digits_to_bytes(digits: &str, radix: u32) -> Vec<u8> {
    let per_byte = if radix == 16 { 2 } else { 8 };
    let padding = (per_byte - digits.len() % per_byte) % per_byte;
    let padded = "0".repeat(padding) + digits;
    let value = |n: u32, digit: &u8| n * radix + (*digit as char).to_digit(radix).unwrap_or(0);
    padded.as_bytes().chunks(per_byte).map(|byte| byte.iter().fold(0, value) as u8).collect()
}

/// Returns all tokens of a statement. The last one is [`TokenKind::End`].
pub fn tokenize(text: &str, mode: SqlMode) -> SqlResult<Vec<Token>> {
    let mut lexer = Lexer::new(text, mode);
    let mut all: Vec<Token> = Vec::with_capacity(text.len() / 4 + 4);
    while !matches!(all.last(), Some(Token { tok: TokenKind::End, .. })) {
        all.push(lexer.next_token()?);
    }
    Ok(all)
}

/// Returns a statement in which every version executes the same comments as this one does.
pub fn without_version_conditions(text: &str, mode: SqlMode) -> SqlResult<String> {
    let mut resolved = text.to_owned();
    for Lexeme { kind, start, end } in node_sql_lexer::Lexer::new(text, dialect(mode)) {
        let mark = match kind {
            LexemeKind::ExecutableCommentStart(version) if version > EngineVersion::V8_0.id() => {
                start + 3..end
            }
            LexemeKind::SkippedComment => start + 2..start + 3,
            LexemeKind::UnclosedQuote | LexemeKind::UnclosedComment => return Err(syntax_error(text, start)),
            _ => continue,
        };
        resolved.replace_range(mark.clone(), &" ".repeat(mark.len()));
    }
    Ok(resolved)
}

/// Returns the tokens before the first lexical error, such as an unterminated string.
pub(crate) fn tokenize_until_error(text: &str, mode: SqlMode) -> Vec<Token> {
    let mut lexer = Lexer::new(text, mode);
    let tokens = std::iter::from_fn(|| lexer.next_token().ok());
    let mut all: Vec<Token> = tokens.take_while(|token| token.tok != TokenKind::End).collect();
    let end = all.last().map_or(0, |token| token.end);
    all.push(Token { tok: TokenKind::End, start: end, end });
    all
}

/// Splits a multi-statement string into the first statement and the text after its semicolon. The `sql_mode`
/// callback is called only if there is a semicolon. Text with a lexical error stays in the first statement.
pub fn split_first_statement(text: &str, sql_mode: impl FnOnce() -> SqlMode) -> (&str, &str) {
    if memchr::memchr(b';', text.as_bytes()).is_none() {
        return (text, "");
    }
    let mut lexer = Lexer::new(text, sql_mode());
    let mut program = ProgramBlockTracker::default();
    loop {
        let Ok(token) = lexer.next_token() else { return (text, "") };
        match &token.tok {
            TokenKind::Op(";") if program.open.is_empty() => {
                // If only comments follow the semicolon, there is no second statement.
                let ends = matches!(lexer.next_token(), Ok(next) if next.tok == TokenKind::End);
                return (&text[..token.start], if ends { "" } else { &text[token.end..] });
            }
            TokenKind::End => return (text, ""),
            tok => program.observe(tok),
        }
    }
}

/// Tracks the nesting of blocks in a stored program's definition, where semicolons do not end the statement.
#[derive(Default)]
struct ProgramBlockTracker {
    /// The number of words so far, used to decide whether the statement defines a stored program.
    word_count: usize,
    may_define_program: bool,
    /// The constructs that still need an END.
    open: Vec<OpenBlockKind>,
    /// Whether a statement can start at the next token.
    at_statement_start: bool,
    /// Whether the previous word was END, so that the next one belongs to it, as in END IF.
    after_end: bool,
    /// The construct (a WHILE loop or an event) whose body starts at the next DO keyword. If there is none,
    /// DO starts a DO statement.
    awaiting_do: Option<DoKeywordContext>,
    /// Whether the previous word was REPEAT outside any block. REPEAT starts a loop unless it is the function
    /// REPEAT().
    after_repeat: bool,
    /// Whether the previous token completed an operand, so that another operand cannot follow.
    after_operand: bool,
    /// Whether this is a handler declaration, in which BEGIN follows the list of conditions.
    in_handler: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OpenBlockKind {
    Block,
    /// A CASE expression, or the UNTIL condition of a REPEAT loop. Its END follows an operand.
    Value,
}

/// A construct whose body is introduced by DO.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DoKeywordContext {
    Event,
    WhileLoop,
}

/// Keywords that are followed by an operand.
const KEYWORDS_BEFORE_OPERAND: &[&str] = &[
    "CASE", "WHEN", "THEN", "ELSE", "AND", "OR", "XOR", "NOT", "LIKE", "BETWEEN", "DIV", "MOD", "REGEXP",
    "RLIKE", "BINARY", "DISTINCT", "INTERVAL", "IN", "OUT", "INOUT",
];

impl ProgramBlockTracker {
    fn observe(&mut self, tok: &TokenKind) {
        if std::mem::take(&mut self.after_repeat) && *tok != TokenKind::Op("(") {
            self.open.push(OpenBlockKind::Block);
            self.at_statement_start = true;
        }
        let TokenKind::Word(word) = tok else {
            self.at_statement_start = matches!(tok, TokenKind::Op(";" | ":"));
            self.after_operand = !matches!(tok, TokenKind::Op(op) if !matches!(*op, ")" | ";"));
            self.in_handler &= *tok != TokenKind::Op(";");
            self.after_end = false;
            return;
        };
        let mut word = word.to_ascii_uppercase();
        let after_operand =
            std::mem::replace(&mut self.after_operand, !KEYWORDS_BEFORE_OPERAND.contains(&&*word));
        // BEGIN and END are not reserved, so they can also be column names.
        let is_keyword = match (&*word, self.open.last()) {
            ("BEGIN", None) => after_operand || self.at_statement_start,
            ("END", Some(OpenBlockKind::Value)) => after_operand,
            ("BEGIN", _) => self.at_statement_start || self.in_handler,
            ("END", _) => self.at_statement_start,
            _ => true,
        };
        if !is_keyword {
            word.clear();
        }
        self.in_handler |= word == "HANDLER";
        let do_owner = self.awaiting_do.take_if(|_| word == "DO");
        let at_statement_start = std::mem::replace(
            &mut self.at_statement_start,
            do_owner.is_some() || matches!(&*word, "BEGIN" | "THEN" | "ELSE" | "LOOP" | "REPEAT" | "ROW"),
        );
        let after_end = std::mem::replace(&mut self.after_end, word == "END");
        self.word_count += 1;
        if self.word_count == 1 {
            self.may_define_program = matches!(&*word, "CREATE" | "ALTER");
            return;
        }
        if !self.may_define_program {
            return;
        }
        // TABLE, VIEW, INDEX, DATABASE or SCHEMA near the start means that the statement does not define a
        // stored program.
        let outside = self.open.is_empty();
        if outside
            && self.word_count < 8
            && matches!(&*word, "TABLE" | "VIEW" | "INDEX" | "DATABASE" | "SCHEMA")
        {
            self.may_define_program = false;
            return;
        }
        match &*word {
            "WHILE" if !after_end => self.awaiting_do = Some(DoKeywordContext::WhileLoop),
            "EVENT" if outside => _ = self.awaiting_do.get_or_insert(DoKeywordContext::Event),
            _ => {}
        }
        match &*word {
            "END" => _ = self.open.pop(),
            _ if after_end => {}
            "UNTIL" if at_statement_start => {
                self.open.last_mut().into_iter().for_each(|open| *open = OpenBlockKind::Value)
            }
            "CASE" if !at_statement_start => self.open.push(OpenBlockKind::Value),
            "BEGIN" | "CASE" => self.open.push(OpenBlockKind::Block),
            // A program's body need not start with BEGIN. For an IF statement, THEN counts as opening the
            // block, because the word IF is also a function and part of IF NOT EXISTS.
            "THEN" | "LOOP" if outside => self.open.push(OpenBlockKind::Block),
            "REPEAT" if outside => self.after_repeat = true,
            "DO" if outside && do_owner == Some(DoKeywordContext::WhileLoop) => {
                self.open.push(OpenBlockKind::Block)
            }
            "IF" | "LOOP" | "WHILE" | "REPEAT" if at_statement_start => self.open.push(OpenBlockKind::Block),
            _ => {}
        }
    }
}

/// Builds the syntax error (1064) for the first `?` in a statement that is not prepared.
pub fn unexpected_parameter_error(text: &str) -> SqlError {
    let all = tokenize(text, SqlMode::default()).unwrap_or_default();
    let first = all.iter().find(|token| token.tok == TokenKind::Param);
    syntax_error(text, first.map_or(0, |token| token.start))
}

/// Builds a syntax error (1064) that points to byte offset `at`.
pub(crate) fn syntax_error(text: &str, at: usize) -> SqlError {
    let at = at.min(text.len());
    let line = text.as_bytes()[..at].iter().filter(|b| **b == b'\n').count() as u64 + 1;
    SqlError::syntax(&text[at..], line)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(text: &str) -> Vec<TokenKind> {
        tokenize(text, SqlMode::default()).expect("tokens").into_iter().map(|t| t.tok).collect()
    }

    #[test]
    fn only_executable_comments_are_tokenized() {
        assert_eq!(
            kinds("/*!40101 SET */ a /* b */ /*!99999 c */ -- d\n# e\n/*M!100100 f */"),
            vec![TokenKind::Word("SET".into()), TokenKind::Word("a".into()), TokenKind::End]
        );
    }

    #[test]
    fn version_conditions_are_resolved() {
        let text = "/*!50013 a /*!40101 b */ */ '/*!80400 c */' /*!80400 d */ /*!99999 e */";
        let resolved = |version| without_version_conditions(text, SqlMode::default().with_version(version));
        assert_eq!(
            [EngineVersion::V8_0, EngineVersion::V8_4].map(|version| resolved(version).expect("valid text")),
            [
                "/*!50013 a /* 40101 b */ */ '/*!80400 c */' /* 80400 d */ /* 99999 e */",
                "/*!50013 a /* 40101 b */ */ '/*!80400 c */' /*!      d */ /* 99999 e */",
            ]
        );
    }

    #[test]
    fn trailing_nul_byte_ends_statement() {
        assert_eq!(kinds("a\0"), vec![TokenKind::Word("a".into()), TokenKind::End]);
    }

    #[test]
    fn string_escapes_are_decoded() {
        assert_eq!(kinds(r"'a\'b''c\n\%'"), vec![TokenKind::Str("a'b'c\n\\%".into()), TokenKind::End]);
        assert_eq!(kinds("\"x\"\"y\""), vec![TokenKind::Str("x\"y".into()), TokenKind::End]);
    }

    #[test]
    fn numeric_and_hex_literals_are_classified() {
        assert_eq!(
            kinds("1 1.5 .5 1e3 1.e3 0x4142 b'1' t.c 1a"),
            vec![
                TokenKind::Int("1".into()),
                TokenKind::Decimal("1.5".into()),
                TokenKind::Decimal(".5".into()),
                TokenKind::Float("1e3".into()),
                TokenKind::Float("1.e3".into()),
                TokenKind::Bytes(vec![0x41, 0x42]),
                TokenKind::Bytes(vec![1]),
                TokenKind::Quoted("t".into()),
                TokenKind::Op("."),
                TokenKind::Quoted("c".into()),
                TokenKind::Word("1a".into()),
                TokenKind::End
            ]
        );
    }

    #[test]
    fn semicolons_in_strings_do_not_split_statements() {
        assert_eq!(
            split_first_statement("select ';' ; select 2", SqlMode::default),
            ("select ';' ", " select 2")
        );
        assert_eq!(split_first_statement("select 1; -- done", SqlMode::default), ("select 1", ""));
        for definition in [
            "create procedure p(x int) while x do set x = x - 1; end while",
            "create function f(x int) returns int if x then return 1; else return 2; end if",
            "create procedure p(begin int, end int) begin while begin <= end do set begin = begin + 1; end while; end",
            "create trigger t before insert on b for each row begin if new.end < 1 then set new.end = end; end if; end",
            "create procedure p() begin select case when end > 1 then end else b.end end end from b where end; end",
            "create procedure p() begin declare exit handler for not found, sqlstate '42000' begin end; select end; end",
            "create function f(x int) returns int return case x when 1 then 2 end",
            "create function f(x int) returns int case x when 1 then return 2; else return 3; end case",
            "create procedure p() a: begin b: loop leave a; end loop b; end a",
            "create procedure p(x int) repeat select repeat(1, 2); set x = x - 1; until x = 0 end repeat",
            "create procedure p() do 1",
            "create procedure p() do if(1, 2, 3)",
            "create procedure p() begin do repeat('a', 2); do case when 1 then 2 end; end",
            "create procedure p(event int) while event do do if(1, 2, 3); end while",
            "create trigger t before insert on b for each row do 1",
            "create event e on schedule every 1 day do do 1",
            "create event e on schedule every 1 day do while 0 do do 1; end while",
            "create event e on schedule every 1 day do begin do 1; end",
        ] {
            assert_eq!(
                split_first_statement(&format!("{definition}; select 2"), SqlMode::default),
                (definition, " select 2")
            );
        }
    }
}
