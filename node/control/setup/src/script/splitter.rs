//! Finds the statements of a script and their tokens. It adds `DELIMITER` to the server's lexer; the server checks the
//! syntax.

use node_sql_lexer::{Dialect, Lexeme, LexemeKind, Lexer};

use super::ParseError;
use super::classify::defines_stored_program;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenKind {
    /// A keyword, an integer or an unquoted name.
    Word,
    /// A string, a quoted name or a part of `a.b`. None of them is a keyword.
    Quoted,
    UserVariable,
    SystemVariable,
    /// An operator, or any other literal.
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
        self.kind != TokenKind::Quoted && self.text.eq_ignore_ascii_case(word)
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

pub(super) struct Splitter<'a> {
    script: &'a str,
    lexer: Lexer<'a>,
    delimiter: &'a str,
    /// An offset, and its line.
    counted: (usize, usize),
}

impl<'a> Splitter<'a> {
    pub(super) fn new(script: &'a str, server_version: u32) -> Self {
        Self {
            script,
            lexer: Lexer::new(script, Dialect::of_version(server_version)),
            delimiter: ";",
            counted: (0, 1),
        }
    }

    /// Returns the next statement that is not empty.
    pub(super) fn next_statement(&mut self) -> Result<Option<RawStatement<'a>>, ParseError> {
        while let Some((Lexeme { start, .. }, _)) = self.peek() {
            let rest = &self.script[start..];
            let is_command =
                rest.split_whitespace().next().is_some_and(|word| word.eq_ignore_ascii_case("DELIMITER"));
            if is_command {
                let line = rest.lines().next().unwrap_or_default();
                let delimiter =
                    line.split_whitespace().nth(1).map(|word| word.trim_matches(['\'', '"', '`']));
                let delimiter = delimiter.filter(|word| !word.is_empty());
                self.delimiter = delimiter.ok_or_else(|| self.error(start, "DELIMITER needs an argument"))?;
                self.lexer.seek(start + line.len());
                continue;
            }
            let statement = self.read_statement(start)?;
            if !statement.tokens.is_empty() {
                return Ok(Some(statement));
            }
        }
        Ok(None)
    }

    /// Returns the next lexeme that the server does not ignore, and the lexer after it.
    fn peek(&self) -> Option<(Lexeme, Lexer<'a>)> {
        let mut lexer = self.lexer.clone();
        let lexeme = lexer.find(|it| !matches!(it.kind, LexemeKind::SkippedComment | LexemeKind::Hint))?;
        Some((lexeme, lexer))
    }

    fn read_statement(&mut self, start: usize) -> Result<RawStatement<'a>, ParseError> {
        let (line, mut tokens, mut end) = (self.line_of(start), Vec::new(), start);
        let (stop, delimiter_length) = loop {
            let Some((lexeme, after)) = self.peek() else { break (self.script.len(), 0) };
            let rest = &self.script[lexeme.start..];
            if lexeme.kind == LexemeKind::UnclosedComment {
                return Err(self.error(lexeme.start, "a comment is not closed"));
            } else if rest.starts_with(self.delimiter) {
                break (lexeme.start, self.delimiter.len());
            } else if rest.starts_with(';') && !defines_stored_program(&tokens) {
                // With another delimiter, a semicolon still separates statements outside a stored program.
                break (lexeme.start, 1);
            }
            self.lexer = after;
            end = lexeme.end;
            if let Some(kind) = self.token_kind(lexeme)? {
                end = self.token_end(lexeme);
                self.lexer.seek(end);
                tokens.push(Token { kind, text: &self.script[lexeme.start..end] });
            }
        };
        if self.lexer.is_in_executable_comment() {
            return Err(self.error(stop, "the statement ends inside a /*! comment"));
        }
        self.lexer.seek(stop + delimiter_length);
        Ok(RawStatement { text: &self.script[start..end], line, tokens })
    }

    /// Returns `None` for the marks of an executable comment.
    fn token_kind(&mut self, lexeme: Lexeme) -> Result<Option<TokenKind>, ParseError> {
        Ok(Some(match lexeme.kind {
            LexemeKind::ExecutableCommentStart(_) | LexemeKind::ExecutableCommentEnd => return Ok(None),
            LexemeKind::UnclosedQuote => return Err(self.error(lexeme.start, "a quote is not closed")),
            LexemeKind::Word | LexemeKind::Integer => TokenKind::Word,
            LexemeKind::String | LexemeKind::QuotedName | LexemeKind::NamePart => TokenKind::Quoted,
            LexemeKind::UserVariable => TokenKind::UserVariable,
            LexemeKind::SystemVariablePrefix => TokenKind::SystemVariable,
            _ => TokenKind::Symbol,
        }))
    }

    /// A system variable includes its scope and its name. Outside quotes, a delimiter such as `$$` ends any token.
    fn token_end(&self, Lexeme { kind, start, mut end }: Lexeme) -> usize {
        if kind == LexemeKind::SystemVariablePrefix {
            for next in self.lexer.clone() {
                if next.start != end
                    || !matches!(
                        next.kind,
                        LexemeKind::Word | LexemeKind::NamePart | LexemeKind::Operator(".")
                    )
                {
                    break;
                }
                end = next.end;
            }
        }
        let unquoted =
            self.script[start..end].char_indices().take_while(|(_, char)| !matches!(char, '\'' | '"' | '`'));
        unquoted
            .skip(1)
            .map(|(at, _)| start + at)
            .find(|at| self.script[*at..].starts_with(self.delimiter))
            .unwrap_or(end)
    }

    /// The offsets of successive calls must not decrease.
    fn line_of(&mut self, offset: usize) -> usize {
        let (counted, line) = self.counted;
        self.counted = (offset, line + self.script[counted..offset].matches('\n').count());
        self.counted.1
    }

    fn error(&mut self, offset: usize, problem: &'static str) -> ParseError {
        ParseError { line: self.line_of(offset), problem }
    }
}
