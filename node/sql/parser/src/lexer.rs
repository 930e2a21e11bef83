//! The lexer for MySQL's dialect. The contents of executable comments (`/*! … */`, `/*!40101 … */`) are
//! tokenized as ordinary SQL.

use std::borrow::Cow;
use std::ops::Range;

use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;

#[derive(Clone, Debug, PartialEq)]
pub enum TokenKind {
    /// An unquoted keyword or identifier.
    Word(String),
    /// `` `name` `` (or `"name"` under ANSI_QUOTES).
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

/// A token and its byte range in the statement.
#[derive(Clone, Debug, PartialEq)]
pub struct Token {
    pub tok: TokenKind,
    pub start: usize,
    pub end: usize,
}

const OPERATORS: &[&str] = &[
    "<=>", "->>", "<<", ">>", "<=", ">=", "<>", "!=", ":=", "||", "&&", "->", "(", ")", ",", ".", ";", "+",
    "-", "*", "/", "%", "^", "&", "|", "~", "!", "=", "<", ">", "@", ":", "{", "}",
];

struct Lexer<'a> {
    text: &'a str,
    bytes: &'a [u8],
    at: usize,
    in_executable: bool,
    /// The characters that could make another version treat a comment differently.
    version_marks: Vec<Range<usize>>,
    mode: SqlMode,
}

fn is_word_start(b: u8) -> bool {
    b.is_ascii_alphabetic() || b == b'_' || b == b'$' || b >= 0x80
}

/// Returns whether the byte can be part of a comparison operator.
fn is_comparison_char(b: u8) -> bool {
    matches!(b, b'=' | b'<' | b'>' | b'!')
}

fn is_word_char(b: u8) -> bool {
    is_word_start(b) || b.is_ascii_digit()
}

impl<'a> Lexer<'a> {
    fn new(text: &'a str, mode: SqlMode) -> Self {
        Self { text, bytes: text.as_bytes(), at: 0, in_executable: false, version_marks: Vec::new(), mode }
    }

    fn peek_byte(&self, ahead: usize) -> u8 {
        self.bytes.get(self.at + ahead).copied().unwrap_or(0)
    }

    fn error(&self, at: usize) -> SqlError {
        syntax_error(self.text, at)
    }

    fn skip_while(&mut self, test: fn(u8) -> bool) {
        while self.at < self.bytes.len() && test(self.peek_byte(0)) {
            self.at += 1;
        }
    }

    /// Skips whitespace and comments, and enters and leaves executable comments.
    fn skip_whitespace(&mut self) -> SqlResult<()> {
        loop {
            match self.peek_byte(0) {
                b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c => self.at += 1,
                b'#' => self.skip_while(|b| b != b'\n'),
                b'-' if self.peek_byte(1) == b'-' && self.peek_byte(2) <= b' ' => {
                    self.skip_while(|b| b != b'\n')
                }
                b'/' if self.peek_byte(1) == b'*' => self.open_comment()?,
                b'*' if self.in_executable && self.peek_byte(1) == b'/' => {
                    self.in_executable = false;
                    self.at += 2;
                }
                _ => return Ok(()),
            }
        }
    }

    fn open_comment(&mut self) -> SqlResult<()> {
        let start = self.at;
        if self.peek_byte(2) == b'!' && !self.in_executable {
            let digits = self.bytes[self.at + 3..].iter().take(6).take_while(|b| b.is_ascii_digit()).count();
            let digits = if digits >= 5 { digits } else { 0 };
            let version = self.text[self.at + 3..self.at + 3 + digits].parse::<u32>().unwrap_or(0);
            if version <= self.mode.version().id() {
                self.at += 3 + digits;
                self.in_executable = true;
                if version > EngineVersion::V8_0.id() {
                    self.version_marks.push(start + 3..self.at);
                }
                return Ok(());
            }
        }
        if self.peek_byte(2) == b'!' {
            self.version_marks.push(start + 2..start + 3);
        }
        let Some(length) = self.text[self.at + 2..].find("*/") else { return Err(self.error(start)) };
        self.at += 2 + length + 2;
        Ok(())
    }

    fn next_token(&mut self) -> SqlResult<Token> {
        self.skip_whitespace()?;
        let start = self.at;
        // Some C clients include the terminating NUL byte.
        if start >= self.bytes.len() || self.bytes[start..] == [0] {
            return Ok(Token { tok: TokenKind::End, start, end: start });
        }
        let tok = self.scan(start)?;
        Ok(Token { tok, start, end: self.at })
    }

    fn scan(&mut self, start: usize) -> SqlResult<TokenKind> {
        let (tok, length) = match (self.peek_byte(0), self.peek_byte(1)) {
            (b'"', _) if self.mode.contains(SqlMode::ANSI_QUOTES) => {
                return Ok(TokenKind::Quoted(replace_non_bmp(self.scan_quoted(b'"', false)?)));
            }
            (b'`', _) => return Ok(TokenKind::Quoted(replace_non_bmp(self.scan_quoted(b'`', false)?))),
            (quote @ (b'\'' | b'"'), _) => return Ok(TokenKind::Str(self.scan_quoted(quote, true)?)),
            (b'?', _) => (TokenKind::Param, 1),
            (b'@', b'@') => (TokenKind::AtAt, 2),
            (b'@', next) if is_word_char(next) || b".'\"`".contains(&next) => {
                return self.scan_user_variable(start);
            }
            (b'0'..=b'9', _) => {
                let Some(after) = self.skip_incomplete_exponent() else { return Ok(self.scan_number()) };
                self.at = after;
                return self.scan(after);
            }
            // MySQL reads `!!` as a single `!`.
            (b'!', b'!') => (TokenKind::Op("!"), 2),
            (b'.', b'0'..=b'9') if !self.follows_identifier(start) => return Ok(self.scan_number()),
            (b'x' | b'X', b'\'') => return self.scan_radix_string(16),
            (b'b' | b'B', b'\'') => return self.scan_radix_string(2),
            (b'n' | b'N', b'\'') => (TokenKind::Introducer("utf8mb3".to_owned()), 1),
            (first, _) if is_word_start(first) => return Ok(self.scan_word(start)),
            (first, _) if is_comparison_char(first) => return self.scan_comparison(start),
            _ => {
                let op = OPERATORS.iter().find(|op| self.bytes[start..].starts_with(op.as_bytes()));
                op.map(|op| (TokenKind::Op(op), op.len())).ok_or_else(|| self.error(start))?
            }
        };
        self.at += length;
        Ok(tok)
    }

    /// Scans adjacent comparison characters as one operator, as MySQL does. `1=!0` is therefore a syntax
    /// error.
    fn scan_comparison(&mut self, start: usize) -> SqlResult<TokenKind> {
        let mut length = 1 + usize::from(is_comparison_char(self.peek_byte(1)));
        if self.peek_byte(0) == b'<'
            && length == 2
            && is_comparison_char(self.peek_byte(2))
            && self.peek_byte(2) != b'<'
        {
            length = 3;
        }
        self.at += length;
        let written = &self.bytes[start..self.at];
        match OPERATORS.iter().find(|op| op.as_bytes() == written) {
            Some(op) => Ok(TokenKind::Op(op)),
            // MySQL reads `!!1` as `!1`.
            None if written[0] == b'!' => Ok(TokenKind::Op("!")),
            None => Err(self.error(start)),
        }
    }

    /// Returns whether the `.` at this offset continues a qualified name.
    fn follows_identifier(&self, at: usize) -> bool {
        at > 0 && (is_word_char(self.bytes[at - 1]) || self.bytes[at - 1] == b'`')
    }

    fn scan_word(&mut self, start: usize) -> TokenKind {
        self.skip_while(is_word_char);
        let word = &self.text[start..self.at];
        if let Some(charset) = word.strip_prefix('_') {
            let next = self.bytes[self.at..].iter().position(|b| !b.is_ascii_whitespace());
            let quote = next.map(|n| self.bytes[self.at + n]);
            let known = node_sql_types::collation::Collation::default_for_charset(charset).is_some();
            if known && matches!(quote, Some(b'\'' | b'"' | b'x' | b'X' | b'0' | b'b' | b'B')) {
                return TokenKind::Introducer(charset.to_ascii_lowercase());
            }
        }
        TokenKind::Word(word.to_owned())
    }

    /// Scans `@name` or `@'name'`.
    fn scan_user_variable(&mut self, start: usize) -> SqlResult<TokenKind> {
        self.at += 1;
        if let quote @ (b'\'' | b'"' | b'`') = self.peek_byte(0) {
            return Ok(TokenKind::UserVar(self.scan_quoted(quote, quote != b'`')?));
        }
        self.skip_while(|b| is_word_char(b) || b == b'.');
        Ok(TokenKind::UserVar(self.text[start + 1..self.at].to_owned()))
    }

    /// If the input is a number whose exponent has no digits, such as `1.e`, followed by an operator, returns
    /// the offset of that operator. MySQL silently skips such a number.
    fn skip_incomplete_exponent(&self) -> Option<usize> {
        let rest = &self.bytes[self.at..];
        let point = rest.iter().position(|b| !b.is_ascii_digit()).filter(|at| rest[*at] == b'.')?;
        let fraction = rest[point + 1..].iter().take_while(|b| b.is_ascii_digit()).count();
        let power = point + 1 + fraction;
        let after = power + 1 + usize::from(matches!(rest.get(power + 1), Some(b'+' | b'-')));
        let cut = matches!(rest.get(power), Some(b'e' | b'E')) && b"()*/%^&|,.<>=".contains(rest.get(after)?);
        cut.then_some(self.at + after)
    }

    /// Returns the length of the `e`, `e+` or `e-` that starts an exponent at offset `ahead`, if there is
    /// one.
    fn exponent_prefix_len(&self, ahead: usize) -> Option<usize> {
        let length = 1 + usize::from(matches!(self.peek_byte(ahead + 1), b'+' | b'-'));
        (matches!(self.peek_byte(ahead), b'e' | b'E') && self.peek_byte(ahead + length).is_ascii_digit())
            .then_some(length)
    }

    fn scan_number(&mut self) -> TokenKind {
        let start = self.at;
        if self.peek_byte(0) == b'0' && matches!(self.peek_byte(1), b'x' | b'b') {
            let radix = if self.peek_byte(1) == b'x' { 16 } else { 2 };
            let after = &self.text[start + 2..];
            let digits = after.find(|c: char| !c.is_digit(radix)).unwrap_or(after.len());
            if digits > 0 && !is_word_char(self.peek_byte(2 + digits)) {
                self.at += 2 + digits;
                return TokenKind::Bytes(radix_digits_to_bytes(&after[..digits], radix));
            }
        }
        self.skip_while(|b| b.is_ascii_digit());
        let integer_end = self.at;
        let mut kind: fn(String) -> TokenKind = TokenKind::Int;
        if self.peek_byte(0) == b'.'
            && (!is_word_start(self.peek_byte(1)) || self.exponent_prefix_len(1).is_some())
        {
            kind = TokenKind::Decimal;
            self.at += 1;
            self.skip_while(|b| b.is_ascii_digit());
        }
        if let Some(length) = self.exponent_prefix_len(0) {
            kind = TokenKind::Float;
            self.at += length;
            self.skip_while(|b| b.is_ascii_digit());
        }
        if self.at == integer_end && is_word_start(self.peek_byte(0)) {
            // An identifier may begin with digits.
            kind = TokenKind::Word;
            self.skip_while(is_word_char);
        }
        kind(self.text[start..self.at].to_owned())
    }

    fn scan_radix_string(&mut self, radix: u32) -> SqlResult<TokenKind> {
        let start = self.at;
        self.at += 1;
        let text = self.scan_quoted(b'\'', true)?;
        if !text.chars().all(|c| c.is_digit(radix)) || (radix == 16 && text.len() % 2 == 1) {
            return Err(self.error(start));
        }
        Ok(TokenKind::Bytes(radix_digits_to_bytes(&text, radix)))
    }

    /// Scans a quoted string or identifier. `escapes` enables backslash escapes.
    fn scan_quoted(&mut self, quote: u8, escapes: bool) -> SqlResult<String> {
        let start = self.at;
        let escapes = escapes && !self.mode.contains(SqlMode::NO_BACKSLASH_ESCAPES);
        self.at += 1;
        let mut out: Vec<u8> = Vec::new();
        loop {
            let rest = &self.bytes[self.at..];
            let plain = match escapes {
                true => memchr::memchr2(quote, b'\\', rest),
                false => memchr::memchr(quote, rest),
            };
            let Some(plain) = plain else { return Err(self.error(start)) };
            out.extend_from_slice(&rest[..plain]);
            self.at += plain + 1;
            if rest[plain] == quote {
                if self.peek_byte(0) != quote {
                    break;
                }
                self.at += 1;
                out.push(quote);
            } else {
                let Some(&escaped) = self.bytes.get(self.at) else { return Err(self.error(start)) };
                self.at += 1;
                unescape(escaped, &mut out);
            }
        }
        String::from_utf8(out).map_err(|_| self.error(start))
    }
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

fn unescape(escaped: u8, out: &mut Vec<u8>) {
    match escaped {
        b'0' => out.push(0),
        b'n' => out.push(b'\n'),
        b't' => out.push(b'\t'),
        b'r' => out.push(b'\r'),
        b'b' => out.push(8),
        b'Z' => out.push(26),
        // `\%` and `\_` keep their backslash, for use in LIKE patterns.
        b'%' | b'_' => out.extend([b'\\', escaped]),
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
    let mut lexer = Lexer::new(text, mode);
    while lexer.next_token()?.tok != TokenKind::End {}
    let mut text = text.as_bytes().to_vec();
    lexer.version_marks.into_iter().for_each(|mark| text[mark].fill(b' '));
    String::from_utf8(text).map_err(SqlError::internal)
}

/// Returns the tokens before the first lexical error, such as an unterminated string.
pub(crate) fn tokenize_until_error(text: &str, mode: SqlMode) -> Vec<Token> {
    let mut lexer = Lexer::new(text, mode);
    let mut all: Vec<Token> = std::iter::from_fn(|| lexer.next_token().ok()).collect();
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
                TokenKind::Word("t".into()),
                TokenKind::Op("."),
                TokenKind::Word("c".into()),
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
