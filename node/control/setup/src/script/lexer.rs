//! Finds the statements of a script and their tokens. It knows only quotes, comments and `DELIMITER`; the
//! server checks the syntax.

use super::ParseError;
use super::classify::defines_stored_program;

/// MySQL 8.0 treats `/*!N … */` as a comment if N is at least this version.
const FIRST_LATER_VERSION: u32 = 80100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenKind {
    /// A keyword, a number or an unquoted name.
    Word,
    /// A string or a quoted name.
    Quoted,
    UserVariable,
    SystemVariable,
    Symbol,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    pub(super) kind: TokenKind,
    pub(super) text: &'a str,
}

impl Token<'_> {
    /// Returns whether the token is this keyword or symbol.
    pub(super) fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    pub(super) fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    /// Returns the token in lowercase and without quotes.
    pub(super) fn name(&self) -> String {
        self.text.replace(['`', '\'', '"'], "").to_lowercase()
    }
}

pub(super) struct RawStatement<'a> {
    pub(super) text: &'a str,
    pub(super) line: usize,
    pub(super) tokens: Vec<Token<'a>>,
}

pub(super) struct Lexer<'a> {
    rest: &'a str,
    line: usize,
    delimiter: &'a str,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(script: &'a str) -> Lexer<'a> {
        Lexer { rest: script, line: 1, delimiter: ";" }
    }

    /// Returns the next statement that is not empty.
    pub(super) fn next_statement(&mut self) -> Result<Option<RawStatement<'a>>, ParseError> {
        loop {
            self.skip_comments()?;
            if self.rest.is_empty() {
                return Ok(None);
            }
            let mut words = self.rest.lines().next().unwrap_or_default().split_whitespace();
            if words.next().is_some_and(|word| word.eq_ignore_ascii_case("DELIMITER")) {
                let delimiter = words.next().map(|word| word.trim_matches(['\'', '"', '`']));
                let delimiter = delimiter.filter(|word| !word.is_empty());
                self.delimiter = delimiter.ok_or_else(|| self.error("DELIMITER needs an argument"))?;
                self.skip_line();
                continue;
            }
            let statement = self.read_statement()?;
            if !statement.tokens.is_empty() {
                return Ok(Some(statement));
            }
        }
    }

    fn read_statement(&mut self) -> Result<RawStatement<'a>, ParseError> {
        let (start, line) = (self.rest, self.line);
        let (mut tokens, mut length, mut in_executable_comment) = (Vec::new(), 0, false);
        loop {
            self.skip_comments()?;
            // With another delimiter, a semicolon still separates statements outside a stored program.
            let ending = match self.rest {
                "" => Some(0),
                rest if rest.starts_with(self.delimiter) => Some(self.delimiter.len()),
                rest if rest.starts_with(';') && !defines_stored_program(&tokens) => Some(1),
                _ => None,
            };
            if let Some(ending) = ending {
                if in_executable_comment {
                    return Err(self.error("the statement ends inside a /*! comment"));
                }
                self.advance(ending);
                return Ok(RawStatement { text: &start[..length], line, tokens });
            }
            if let Some(version) = executable_comment_version(self.rest) {
                self.advance("/*!".len() + version.len());
                in_executable_comment = true;
            } else if in_executable_comment && self.rest.starts_with("*/") {
                self.advance(2);
                in_executable_comment = false;
            } else {
                tokens.push(self.read_token()?);
            }
            length = start.len() - self.rest.len();
        }
    }

    fn read_token(&mut self) -> Result<Token<'a>, ParseError> {
        let rest = self.rest;
        let is_quote = |text: &str| text.starts_with(['\'', '"', '`']);
        let (kind, length) = if is_quote(rest) {
            (TokenKind::Quoted, quoted_length(rest))
        } else if let Some(name) = rest.strip_prefix("@@") {
            (TokenKind::SystemVariable, Some(2 + self.word_length(name, true)))
        } else if let Some(name) = rest.strip_prefix('@') {
            let length =
                if is_quote(name) { quoted_length(name) } else { Some(self.word_length(name, true)) };
            (TokenKind::UserVariable, length.map(|length| length + 1))
        } else {
            match self.word_length(rest, false) {
                0 => (TokenKind::Symbol, Some(if rest.starts_with(":=") { 2 } else { 1 })),
                length => (TokenKind::Word, Some(length)),
            }
        };
        let length = length.ok_or_else(|| self.error("a quote is not closed"))?;
        self.advance(length);
        Ok(Token { kind, text: &rest[..length] })
    }

    /// Returns the length of the word at the start of `text`. A delimiter such as `$$` ends a word.
    fn word_length(&self, text: &str, allows_dots: bool) -> usize {
        let is_part = |char: char| {
            char.is_ascii_alphanumeric()
                || !char.is_ascii()
                || matches!(char, '_' | '$')
                || (allows_dots && char == '.')
        };
        let end =
            text.char_indices().find(|(at, char)| !is_part(*char) || text[*at..].starts_with(self.delimiter));
        end.map_or(text.len(), |(at, _)| at)
    }

    fn skip_comments(&mut self) -> Result<(), ParseError> {
        loop {
            self.advance(self.rest.len() - self.rest.trim_ascii_start().len());
            let after_dashes = self.rest.strip_prefix("--");
            if self.rest.starts_with('#')
                || after_dashes.is_some_and(|rest| rest.bytes().next().is_none_or(|byte| byte <= b' '))
            {
                self.skip_line();
            } else if self.rest.starts_with("/*") && executable_comment_version(self.rest).is_none() {
                let end = self.rest[2..].find("*/").ok_or_else(|| self.error("a comment is not closed"))?;
                self.advance(end + 4);
            } else {
                return Ok(());
            }
        }
    }

    fn skip_line(&mut self) {
        self.advance(self.rest.find('\n').unwrap_or(self.rest.len()));
    }

    fn advance(&mut self, length: usize) {
        let (skipped, rest) = self.rest.split_at(length);
        self.line += skipped.matches('\n').count();
        self.rest = rest;
    }

    fn error(&self, problem: &'static str) -> ParseError {
        ParseError { line: self.line, problem }
    }
}

/// If `text` starts with a comment whose contents the server executes, returns the digits of its version.
fn executable_comment_version(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("/*!")?;
    let version = &rest[..rest.bytes().take_while(u8::is_ascii_digit).count()];
    (version.is_empty() || version.parse().is_ok_and(|version: u32| version < FIRST_LATER_VERSION))
        .then_some(version)
}

/// Returns the length of the quoted text at the start of `text`, or `None` if its quote is not closed.
fn quoted_length(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let (quote, mut at) = (bytes[0], 1);
    loop {
        match *bytes.get(at)? {
            b'\\' if quote != b'`' => at += 2,
            byte if byte == quote && bytes.get(at + 1) == Some(&quote) => at += 2,
            byte if byte == quote => return Some(at + 1),
            _ => at += 1,
        }
    }
}
