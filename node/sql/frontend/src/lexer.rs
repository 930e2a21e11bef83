//! MySQL's tokens. Executable comments (`/*! … */`, `/*!40101 … */`) are read as the text they contain.

use std::borrow::Cow;

use node_sql_types::error::{SqlError, SqlResult};

/// The version whose executable comments are carried out.
const VERSION: u32 = 80_039;

/// What a token is.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Tok {
    /// A word that is not quoted: a keyword or an identifier.
    Word(String),
    /// `` `name` `` (or `"name"` under ANSI_QUOTES).
    Quoted(String),
    /// A string.
    Str(String),
    /// `N'…'`, `_utf8mb4'…'`: the introducer is given before the string.
    Introducer(String),
    /// Digits only.
    Int(String),
    /// Digits with a point.
    Decimal(String),
    /// With an exponent.
    Float(String),
    /// `x'41'`, `0x41`, `b'01'`.
    Bytes(Vec<u8>),
    /// `@name`.
    UserVar(String),
    /// `@@`.
    AtAt,
    /// `?`.
    Param,
    /// Punctuation.
    Op(&'static str),
    /// The end.
    End,
}

/// A token and its place in the text.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Token {
    pub(crate) tok: Tok,
    pub(crate) start: usize,
    pub(crate) end: usize,
}

/// What of the `sql_mode` changes how text is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LexMode {
    /// `"x"` is an identifier.
    ansi_quotes: bool,
    pub(crate) no_backslash: bool,
    pub(crate) pipes_as_concat: bool,
    /// NOT binds as `!` does.
    pub(crate) not_first: bool,
    pub(crate) real_as_float: bool,
    /// A function's parenthesis may stand apart from its name.
    pub(crate) ignore_space: bool,
}

impl LexMode {
    pub(crate) fn of(sql_mode: &str) -> Self {
        let has = |name: &str| sql_mode.split(',').any(|m| m.eq_ignore_ascii_case(name));
        Self {
            ansi_quotes: has("ANSI_QUOTES") || has("ANSI"),
            ignore_space: has("IGNORE_SPACE") || has("ANSI"),
            not_first: has("HIGH_NOT_PRECEDENCE"),
            real_as_float: has("REAL_AS_FLOAT") || has("ANSI"),
            no_backslash: has("NO_BACKSLASH_ESCAPES"),
            pipes_as_concat: has("PIPES_AS_CONCAT") || has("ANSI"),
        }
    }
}

const OPS: &[&str] = &[
    "<=>", "->>", "<<", ">>", "<=", ">=", "<>", "!=", ":=", "||", "&&", "->", "(", ")", ",", ".", ";", "+",
    "-", "*", "/", "%", "^", "&", "|", "~", "!", "=", "<", ">", "@", ":", "{", "}",
];

/// Reads tokens one after another.
struct Lexer<'a> {
    text: &'a str,
    bytes: &'a [u8],
    at: usize,
    in_executable: bool,
    mode: LexMode,
}

fn is_word_start(b: u8) -> bool {
    b.is_ascii_alphabetic() || b == b'_' || b == b'$' || b >= 0x80
}

/// Signs of comparisons.
fn joins(b: u8) -> bool {
    matches!(b, b'=' | b'<' | b'>' | b'!')
}

fn is_word(b: u8) -> bool {
    is_word_start(b) || b.is_ascii_digit()
}

impl<'a> Lexer<'a> {
    fn new(text: &'a str, mode: LexMode) -> Self {
        Self { text, bytes: text.as_bytes(), at: 0, in_executable: false, mode }
    }

    fn byte(&self, ahead: usize) -> u8 {
        self.bytes.get(self.at + ahead).copied().unwrap_or(0)
    }

    fn error(&self, at: usize) -> SqlError {
        syntax_error(self.text, at)
    }

    fn skip_while(&mut self, test: fn(u8) -> bool) {
        while self.at < self.bytes.len() && test(self.byte(0)) {
            self.at += 1;
        }
    }

    /// Skips blanks and comments; opens and closes executable comments.
    fn skip_blanks(&mut self) -> SqlResult<()> {
        loop {
            match self.byte(0) {
                b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c => self.at += 1,
                b'#' => self.skip_while(|b| b != b'\n'),
                b'-' if self.byte(1) == b'-' && self.byte(2) <= b' ' => self.skip_while(|b| b != b'\n'),
                b'/' if self.byte(1) == b'*' => self.open_comment()?,
                b'*' if self.in_executable && self.byte(1) == b'/' => {
                    self.in_executable = false;
                    self.at += 2;
                }
                _ => return Ok(()),
            }
        }
    }

    fn open_comment(&mut self) -> SqlResult<()> {
        let start = self.at;
        if self.byte(2) == b'!' && !self.in_executable {
            let digits = self.bytes[self.at + 3..].iter().take(6).take_while(|b| b.is_ascii_digit()).count();
            let digits = if digits >= 5 { digits } else { 0 };
            let version = self.text[self.at + 3..self.at + 3 + digits].parse::<u32>().unwrap_or(0);
            if version <= VERSION {
                self.at += 3 + digits;
                self.in_executable = true;
                return Ok(());
            }
        }
        let Some(length) = self.text[self.at + 2..].find("*/") else { return Err(self.error(start)) };
        self.at += 2 + length + 2;
        Ok(())
    }

    /// The next token.
    fn token(&mut self) -> SqlResult<Token> {
        self.skip_blanks()?;
        let start = self.at;
        // Programs in C send the end of their string, too.
        if start >= self.bytes.len() || self.bytes[start..] == [0] {
            return Ok(Token { tok: Tok::End, start, end: start });
        }
        let tok = self.scan(start)?;
        Ok(Token { tok, start, end: self.at })
    }

    fn scan(&mut self, start: usize) -> SqlResult<Tok> {
        let (tok, length) = match (self.byte(0), self.byte(1)) {
            (b'"', _) if self.mode.ansi_quotes => return Ok(Tok::Quoted(narrow(self.quoted(b'"', false)?))),
            (b'`', _) => return Ok(Tok::Quoted(narrow(self.quoted(b'`', false)?))),
            (quote @ (b'\'' | b'"'), _) => return Ok(Tok::Str(self.quoted(quote, true)?)),
            (b'?', _) => (Tok::Param, 1),
            (b'@', b'@') => (Tok::AtAt, 2),
            (b'@', next) if is_word(next) || b".'\"`".contains(&next) => return self.variable(start),
            (b'0'..=b'9', _) => {
                let Some(after) = self.cut_number() else { return Ok(self.number()) };
                self.at = after;
                return self.scan(after);
            }
            // Two that stand together are one.
            (b'!', b'!') => (Tok::Op("!"), 2),
            (b'.', b'0'..=b'9') if !self.after_name(start) => return Ok(self.number()),
            (b'x' | b'X', b'\'') => return self.radix_string(16),
            (b'b' | b'B', b'\'') => return self.radix_string(2),
            (b'n' | b'N', b'\'') => (Tok::Introducer("utf8mb3".to_owned()), 1),
            (first, _) if is_word_start(first) => return Ok(self.word(start)),
            (first, _) if joins(first) => return self.comparison(start),
            _ => {
                let op = OPS.iter().find(|op| self.bytes[start..].starts_with(op.as_bytes()));
                op.map(|op| (Tok::Op(op), op.len())).ok_or_else(|| self.error(start))?
            }
        };
        self.at += length;
        Ok(tok)
    }

    /// All signs that follow count as one operator, as MySQL has it: `1=!0` has none that it knows.
    fn comparison(&mut self, start: usize) -> SqlResult<Tok> {
        let mut length = 1 + usize::from(joins(self.byte(1)));
        if self.byte(0) == b'<' && length == 2 && joins(self.byte(2)) && self.byte(2) != b'<' {
            length = 3;
        }
        self.at += length;
        let written = &self.bytes[start..self.at];
        match OPS.iter().find(|op| op.as_bytes() == written) {
            Some(op) => Ok(Tok::Op(op)),
            // `!!1` is `!1` to it.
            None if written[0] == b'!' => Ok(Tok::Op("!")),
            None => Err(self.error(start)),
        }
    }

    /// True if the `.` at this place continues a qualified name.
    fn after_name(&self, at: usize) -> bool {
        at > 0 && (is_word(self.bytes[at - 1]) || self.bytes[at - 1] == b'`')
    }

    fn word(&mut self, start: usize) -> Tok {
        self.skip_while(is_word);
        let word = &self.text[start..self.at];
        if let Some(charset) = word.strip_prefix('_') {
            let next = self.bytes[self.at..].iter().position(|b| !b.is_ascii_whitespace());
            let quote = next.map(|n| self.bytes[self.at + n]);
            let known = node_sql_types::collation::Collation::of_charset(charset).is_some();
            if known && matches!(quote, Some(b'\'' | b'"' | b'x' | b'X' | b'0' | b'b' | b'B')) {
                return Tok::Introducer(charset.to_ascii_lowercase());
            }
        }
        Tok::Word(word.to_owned())
    }

    /// `@name`, `@'name'`.
    fn variable(&mut self, start: usize) -> SqlResult<Tok> {
        self.at += 1;
        if let quote @ (b'\'' | b'"' | b'`') = self.byte(0) {
            return Ok(Tok::UserVar(self.quoted(quote, quote != b'`')?));
        }
        self.skip_while(|b| is_word(b) || b == b'.');
        Ok(Tok::UserVar(self.text[start + 1..self.at].to_owned()))
    }

    /// Where an operator follows `1.e`: MySQL reads over a number that ends before its exponent does.
    fn cut_number(&self) -> Option<usize> {
        let rest = &self.bytes[self.at..];
        let point = rest.iter().position(|b| !b.is_ascii_digit()).filter(|at| rest[*at] == b'.')?;
        let fraction = rest[point + 1..].iter().take_while(|b| b.is_ascii_digit()).count();
        let power = point + 1 + fraction;
        let after = power + 1 + usize::from(matches!(rest.get(power + 1), Some(b'+' | b'-')));
        let cut = matches!(rest.get(power), Some(b'e' | b'E')) && b"()*/%^&|,.<>=".contains(rest.get(after)?);
        cut.then_some(self.at + after)
    }

    /// How much of an exponent that begins there stands before its digits.
    fn exponent(&self, ahead: usize) -> Option<usize> {
        let length = 1 + usize::from(matches!(self.byte(ahead + 1), b'+' | b'-'));
        (matches!(self.byte(ahead), b'e' | b'E') && self.byte(ahead + length).is_ascii_digit())
            .then_some(length)
    }

    fn number(&mut self) -> Tok {
        let start = self.at;
        if self.byte(0) == b'0' && matches!(self.byte(1), b'x' | b'b') {
            let radix = if self.byte(1) == b'x' { 16 } else { 2 };
            let after = &self.text[start + 2..];
            let digits = after.find(|c: char| !c.is_digit(radix)).unwrap_or(after.len());
            if digits > 0 && !is_word(self.byte(2 + digits)) {
                self.at += 2 + digits;
                return Tok::Bytes(radix_bytes(&after[..digits], radix));
            }
        }
        self.skip_while(|b| b.is_ascii_digit());
        let whole = self.at;
        let mut kind: fn(String) -> Tok = Tok::Int;
        if self.byte(0) == b'.' && (!is_word_start(self.byte(1)) || self.exponent(1).is_some()) {
            kind = Tok::Decimal;
            self.at += 1;
            self.skip_while(|b| b.is_ascii_digit());
        }
        if let Some(length) = self.exponent(0) {
            kind = Tok::Float;
            self.at += length;
            self.skip_while(|b| b.is_ascii_digit());
        }
        if self.at == whole && is_word_start(self.byte(0)) {
            // An identifier may begin with digits.
            kind = Tok::Word;
            self.skip_while(is_word);
        }
        kind(self.text[start..self.at].to_owned())
    }

    fn radix_string(&mut self, radix: u32) -> SqlResult<Tok> {
        let start = self.at;
        self.at += 1;
        let text = self.quoted(b'\'', true)?;
        if !text.chars().all(|c| c.is_digit(radix)) || (radix == 16 && text.len() % 2 == 1) {
            return Err(self.error(start));
        }
        Ok(Tok::Bytes(radix_bytes(&text, radix)))
    }

    /// A quoted token; `escapes`: backslashes mean something.
    fn quoted(&mut self, quote: u8, escapes: bool) -> SqlResult<String> {
        let start = self.at;
        let escapes = escapes && !self.mode.no_backslash;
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
                if self.byte(0) != quote {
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

/// Code points that no text has: a byte that is no UTF-8 is written as one of each row, by its halves.
const HIGH_HALF: u32 = 0xfdd0;
const LOW_HALF: u32 = 0xfde0;

/// A statement as text. Clients put blobs into strings as they are: those of their bytes that are no UTF-8 become code
/// points that no text has, and bytes again when the string is read.
pub fn statement_text(sql: &[u8]) -> Cow<'_, str> {
    let half = |base: u32, half: u8| char::from_u32(base + u32::from(half)).unwrap_or_default();
    if let Ok(text) = str::from_utf8(sql) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(sql.len() * 2);
    for chunk in sql.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(
            chunk.invalid().iter().flat_map(|byte| [half(HIGH_HALF, byte >> 4), half(LOW_HALF, byte & 15)]),
        );
    }
    Cow::Owned(text)
}

/// Names and comments are of utf8mb3's characters: of each other there is a question mark left.
pub(crate) fn narrow(text: String) -> String {
    match text.bytes().any(|byte| byte >= 0xf0) {
        true => text.chars().map(|c| if c > '\u{ffff}' { '?' } else { c }).collect(),
        false => text,
    }
}

/// The bytes of a string that is no text; `None` for all others.
pub(crate) fn bytes_of(text: &str) -> Option<Vec<u8>> {
    let half =
        |c: char, base: u32| u8::try_from(u32::from(c).wrapping_sub(base)).ok().filter(|half| *half < 16);
    memchr::memmem::find(text.as_bytes(), b"\xef\xb7")?;
    let (mut bytes, mut found, mut chars) = (Vec::with_capacity(text.len()), false, text.chars().peekable());
    while let Some(c) = chars.next() {
        let byte = half(c, HIGH_HALF).zip(chars.peek().and_then(|next| half(*next, LOW_HALF)));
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
        // These stay escaped for LIKE.
        b'%' | b'_' => out.extend([b'\\', escaped]),
        other => out.push(other),
    }
}

/// The bytes that digits stand for, the first ones being 0 where digits are missing.
fn radix_bytes(digits: &str, radix: u32) -> Vec<u8> {
    let per_byte = if radix == 16 { 2 } else { 8 };
    let padding = (per_byte - digits.len() % per_byte) % per_byte;
    let padded = "0".repeat(padding) + digits;
    let value = |n: u32, digit: &u8| n * radix + (*digit as char).to_digit(radix).unwrap_or(0);
    padded.as_bytes().chunks(per_byte).map(|byte| byte.iter().fold(0, value) as u8).collect()
}

/// All tokens of a statement; the last is [`Tok::End`].
pub(crate) fn tokens(text: &str, mode: LexMode) -> SqlResult<Vec<Token>> {
    let mut lexer = Lexer::new(text, mode);
    let mut all: Vec<Token> = Vec::with_capacity(text.len() / 4 + 4);
    while !matches!(all.last(), Some(Token { tok: Tok::End, .. })) {
        all.push(lexer.token()?);
    }
    Ok(all)
}

/// Those before the first place that nobody can read, such as a string without an end.
pub(crate) fn readable(text: &str, mode: LexMode) -> Vec<Token> {
    let mut lexer = Lexer::new(text, mode);
    let mut all: Vec<Token> = std::iter::from_fn(|| lexer.token().ok()).collect();
    let end = all.last().map_or(0, |token| token.end);
    all.push(Token { tok: Tok::End, start: end, end });
    all
}

/// Splits off the first of several statements: `(first, rest after the semicolon)`. `sql_mode` is asked for only where it
/// matters. What cannot be read belongs to the first one.
pub fn first_statement(text: &str, sql_mode: impl FnOnce() -> String) -> (&str, &str) {
    if memchr::memchr(b';', text.as_bytes()).is_none() {
        return (text, "");
    }
    let mut lexer = Lexer::new(text, LexMode::of(&sql_mode()));
    let mut program = Nesting::default();
    loop {
        let Ok(token) = lexer.token() else { return (text, "") };
        match &token.tok {
            Tok::Op(";") if program.open.is_empty() => {
                // What follows may be a comment only.
                let ends = matches!(lexer.token(), Ok(next) if next.tok == Tok::End);
                return (&text[..token.start], if ends { "" } else { &text[token.end..] });
            }
            Tok::End => return (text, ""),
            tok => program.take(tok),
        }
    }
}

/// How deep within the blocks of a stored program a statement is, whose semicolons do not end it.
#[derive(Default)]
struct Nesting {
    /// Words so far, as long as the statement may turn out to define a program.
    words: usize,
    defines: bool,
    /// What END is still to come for.
    open: Vec<Opened>,
    /// A statement may begin here.
    fresh: bool,
    /// The last word was END: the next one belongs to it.
    ended: bool,
    /// An event: its DO begins no loop.
    event: bool,
    /// The last word was a body's REPEAT, if it is no function's.
    repeats: bool,
    /// What stands before is whole: no value can follow.
    operand: bool,
    /// In the declaration of a handler, whose BEGIN comes behind its conditions.
    handles: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Opened {
    Block,
    /// A CASE that is an expression, or a REPEAT at its condition: END follows a value.
    Value,
}

/// Words that a value follows.
const BEFORE_VALUES: &[&str] = &[
    "CASE", "WHEN", "THEN", "ELSE", "AND", "OR", "XOR", "NOT", "LIKE", "BETWEEN", "DIV", "MOD", "REGEXP",
    "RLIKE", "BINARY", "DISTINCT", "INTERVAL", "IN", "OUT", "INOUT",
];

impl Nesting {
    fn take(&mut self, tok: &Tok) {
        if std::mem::take(&mut self.repeats) && *tok != Tok::Op("(") {
            self.open.push(Opened::Block);
            self.fresh = true;
        }
        let Tok::Word(word) = tok else {
            self.fresh = matches!(tok, Tok::Op(";" | ":"));
            self.operand = !matches!(tok, Tok::Op(op) if !matches!(*op, ")" | ";"));
            self.handles &= *tok != Tok::Op(";");
            self.ended = false;
            return;
        };
        let mut word = word.to_ascii_uppercase();
        let operand = std::mem::replace(&mut self.operand, !BEFORE_VALUES.contains(&&*word));
        // BEGIN and END are also names that columns have.
        let is_keyword = match (&*word, self.open.last()) {
            ("BEGIN", None) => operand || self.fresh,
            ("END", Some(Opened::Value)) => operand,
            ("BEGIN", _) => self.fresh || self.handles,
            ("END", _) => self.fresh,
            _ => true,
        };
        if !is_keyword {
            word.clear();
        }
        self.handles |= word == "HANDLER";
        let fresh = std::mem::replace(
            &mut self.fresh,
            matches!(&*word, "BEGIN" | "THEN" | "ELSE" | "DO" | "LOOP" | "REPEAT" | "ROW"),
        );
        let ended = std::mem::replace(&mut self.ended, word == "END");
        self.words += 1;
        if self.words == 1 {
            self.defines = matches!(&*word, "CREATE" | "ALTER");
            return;
        }
        if !self.defines {
            return;
        }
        // Before its body only a program has one of these.
        let outside = self.open.is_empty();
        if outside && self.words < 8 && matches!(&*word, "TABLE" | "VIEW" | "INDEX" | "DATABASE" | "SCHEMA") {
            self.defines = false;
            return;
        }
        self.event |= outside && word == "EVENT";
        match &*word {
            "END" => _ = self.open.pop(),
            _ if ended => {}
            "UNTIL" if fresh => self.open.last_mut().into_iter().for_each(|open| *open = Opened::Value),
            "CASE" if !fresh => self.open.push(Opened::Value),
            "BEGIN" | "CASE" => self.open.push(Opened::Block),
            // A body that is no block: IF is also a function, and a part of IF NOT EXISTS.
            "THEN" | "LOOP" if outside => self.open.push(Opened::Block),
            "REPEAT" if outside => self.repeats = true,
            "DO" if outside && !self.event => self.open.push(Opened::Block),
            "IF" | "LOOP" | "WHILE" | "REPEAT" if fresh => self.open.push(Opened::Block),
            _ => {}
        }
    }
}

/// 1064 at the first `?` of a statement that has not been prepared.
pub fn no_parameters(text: &str) -> SqlError {
    let all = tokens(text, LexMode::default()).unwrap_or_default();
    let first = all.iter().find(|token| token.tok == Tok::Param);
    syntax_error(text, first.map_or(0, |token| token.start))
}

/// 1064 at a place in the text.
pub(crate) fn syntax_error(text: &str, at: usize) -> SqlError {
    let at = at.min(text.len());
    let line = text.as_bytes()[..at].iter().filter(|b| **b == b'\n').count() as u64 + 1;
    SqlError::syntax(&text[at..], line)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(text: &str) -> Vec<Tok> {
        tokens(text, LexMode::default()).expect("tokens").into_iter().map(|t| t.tok).collect()
    }

    #[test]
    fn executable_comments_are_read_and_others_are_not() {
        assert_eq!(
            kinds("/*!40101 SET */ a /* b */ /*!99999 c */ -- d\n# e\n/*M!100100 f */"),
            vec![Tok::Word("SET".into()), Tok::Word("a".into()), Tok::End]
        );
    }

    #[test]
    fn the_end_of_a_string_in_c_ends_a_statement() {
        assert_eq!(kinds("a\0"), vec![Tok::Word("a".into()), Tok::End]);
    }

    #[test]
    fn strings_keep_their_escapes_straight() {
        assert_eq!(kinds(r"'a\'b''c\n\%'"), vec![Tok::Str("a'b'c\n\\%".into()), Tok::End]);
        assert_eq!(kinds("\"x\"\"y\""), vec![Tok::Str("x\"y".into()), Tok::End]);
    }

    #[test]
    fn numbers_come_in_three_kinds_and_as_bytes() {
        assert_eq!(
            kinds("1 1.5 .5 1e3 1.e3 0x4142 b'1' t.c 1a"),
            vec![
                Tok::Int("1".into()),
                Tok::Decimal("1.5".into()),
                Tok::Decimal(".5".into()),
                Tok::Float("1e3".into()),
                Tok::Float("1.e3".into()),
                Tok::Bytes(vec![0x41, 0x42]),
                Tok::Bytes(vec![1]),
                Tok::Word("t".into()),
                Tok::Op("."),
                Tok::Word("c".into()),
                Tok::Word("1a".into()),
                Tok::End
            ]
        );
    }

    #[test]
    fn statements_are_split_outside_of_strings() {
        assert_eq!(first_statement("select ';' ; select 2", String::new), ("select ';' ", " select 2"));
        assert_eq!(first_statement("select 1; -- done", String::new), ("select 1", ""));
        for whole in [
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
        ] {
            assert_eq!(first_statement(&format!("{whole}; select 2"), String::new), (whole, " select 2"));
        }
    }
}
