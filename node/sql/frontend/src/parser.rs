//! The parser's core: a cursor over tokens, names, and the table of reserved words.

use node_sql_catalog::plan::{self, TableName};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::{FUNCTION_TOKENS, is_reserved};

use super::ast::{Name, Statement};
use super::columns::check_table_name;
use super::deep::with_room;
use super::deprecated::warnings;
use super::lexer::{LexMode, Tok, Token, narrow, readable, syntax_error, tokens};

/// Most nested expressions and queries of a statement: whoever goes through them needs that much stack, and SQLite takes
/// little more.
const MAX_DEPTH: usize = 500;

/// How high an expression may be: in `a + b + c` each operator stands on those to its left. About where MySQL's own stack
/// ends.
pub(crate) const MAX_HEIGHT: usize = 4_000;

/// Most queries that UNION and the like put together.
pub(crate) const MAX_QUERIES: usize = 5_000;

/// Most tables of a join.
pub(crate) const MAX_TABLES: usize = 61;

/// What reads a part of a statement.
pub(crate) trait Parse<'a, T>: FnOnce(&mut Parser<'a>) -> SqlResult<T> {}
impl<'a, T, F: FnOnce(&mut Parser<'a>) -> SqlResult<T>> Parse<'a, T> for F {}

/// The same for each item of a list.
pub(crate) trait ParseEach<'a, T>: FnMut(&mut Parser<'a>) -> SqlResult<T> {}
impl<'a, T, F: FnMut(&mut Parser<'a>) -> SqlResult<T>> ParseEach<'a, T> for F {}

/// A cursor over the tokens of one statement.
#[derive(Default)]
pub(crate) struct Parser<'a> {
    pub(crate) text: &'a str,
    pub(crate) mode: LexMode,
    tokens: &'a [Token],
    at: usize,
    depth: usize,
    /// Of the expression that is being read.
    height: usize,
    /// How many `?` have been read.
    parameters: usize,
    /// The variable of each `:=`.
    assigned: Vec<String>,
    /// Warnings about optimizer hints.
    pub(crate) hint_warnings: Vec<SqlError>,
    /// The column that is being defined, for errors of its type.
    pub(crate) defines: String,
}

/// Parses one statement; also gives the number of its parameters.
pub(crate) fn parse(text: &str, mode: LexMode) -> SqlResult<(Statement, usize)> {
    parse_statement(text, mode).map(|parsed| (parsed.statement, parsed.parameters))
}

/// A statement, and what the parser has noticed in it.
pub(crate) struct Parsed {
    pub(crate) statement: Statement,
    pub(crate) parameters: usize,
    pub(crate) warnings: Vec<SqlError>,
    /// The user variables that its expressions assign, each once.
    pub(crate) assigned: Vec<String>,
}

pub(crate) fn parse_statement(text: &str, mode: LexMode) -> SqlResult<Parsed> {
    let tokens = tokens(text, mode).map_err(|unreadable| mistake_before(text, mode).unwrap_or(unreadable))?;
    let mut parser = Parser::new(text, mode, &tokens);
    if parser.peek() == &Tok::End {
        // What is nothing but a comment is a statement that does nothing.
        return match text.trim() {
            "" => Err(SqlError::empty_query()),
            _ => {
                let statement = plan::Statement::Nothing.into();
                Ok(Parsed { statement, parameters: 0, warnings: Vec::new(), assigned: Vec::new() })
            }
        };
    }
    let statement = parser.statement()?;
    parser.skip_op(";");
    parser.refuse_if(parser.peek() != &Tok::End)?;
    let Parser { parameters, mut assigned, hint_warnings, .. } = parser;
    assigned.sort_unstable();
    assigned.dedup();
    let mut warnings = warnings(text, mode, &tokens);
    warnings.extend(hint_warnings);
    Ok(Parsed { statement, parameters, warnings, assigned })
}

/// What is wrong before the first place that nobody can read: the first mistake is the one that is named.
fn mistake_before(text: &str, mode: LexMode) -> Option<SqlError> {
    let tokens = readable(text, mode);
    let mut parser = Parser::new(text, mode, &tokens);
    let mistake = parser.statement().err();
    mistake.filter(|_| parser.peek() != &Tok::End)
}

pub(crate) fn is_function_token(word: &str) -> bool {
    FUNCTION_TOKENS.iter().any(|function| word.eq_ignore_ascii_case(function))
}

impl<'a> Parser<'a> {
    pub(crate) fn new(text: &'a str, mode: LexMode, tokens: &'a [Token]) -> Self {
        Self { text, mode, tokens, ..Self::default() }
    }
    /// Reads something, and says whether it assigns variables.
    pub(crate) fn assigning<T>(&mut self, read: impl Parse<'a, T>) -> SqlResult<(T, bool)> {
        let before = self.assigned.len();
        let item = read(self)?;
        Ok((item, self.assigned.len() > before))
    }
    pub(crate) fn note_assignment(&mut self, name: &str) {
        self.assigned.push(name.to_ascii_lowercase());
    }
    pub(crate) fn peek(&self) -> &'a Tok {
        &self.tokens[self.at].tok
    }
    pub(crate) fn peek_ahead(&self, ahead: usize) -> &'a Tok {
        &self.tokens[(self.at + ahead).min(self.tokens.len() - 1)].tok
    }
    pub(crate) fn advance(&mut self) -> &'a Tok {
        let tok = self.peek();
        self.at = (self.at + 1).min(self.tokens.len() - 1);
        tok
    }
    /// The same parser behind the next token.
    pub(crate) fn behind(&mut self) -> &mut Self {
        self.advance();
        self
    }
    /// Where the next token begins.
    pub(crate) fn start(&self) -> usize {
        self.tokens[self.at].start
    }
    /// Where the last token ended.
    pub(crate) fn end(&self) -> usize {
        if self.at == 0 { 0 } else { self.tokens[self.at - 1].end }
    }
    /// A place to come back to with [`Self::rewind`].
    pub(crate) fn position(&self) -> (usize, usize) {
        (self.at, self.parameters)
    }
    pub(crate) fn rewind(&mut self, position: (usize, usize)) {
        (self.at, self.parameters) = position;
    }
    /// 1064 at the next token.
    pub(crate) fn unexpected(&self) -> SqlError {
        syntax_error(self.text, self.start())
    }
    /// The same where something is not as it has to be.
    pub(crate) fn refuse_if(&self, wrong: bool) -> SqlResult<()> {
        if wrong { Err(self.unexpected()) } else { Ok(()) }
    }
    /// Whether the statement ends here.
    pub(crate) fn at_end(&self) -> bool {
        matches!(self.peek(), Tok::End | Tok::Op(";"))
    }
    /// Runs a parser one level deeper.
    pub(crate) fn nested<T>(&mut self, parse: impl Parse<'a, T>) -> SqlResult<T> {
        if self.depth >= MAX_DEPTH {
            return Err(SqlError::nested_too_deeply());
        }
        self.depth += 1;
        let result = with_room(|| parse(self));
        self.depth -= 1;
        result
    }
    /// Reads a part of an expression that stands beside others: the highest of them counts.
    pub(crate) fn beside<T>(&mut self, parse: impl Parse<'a, T>) -> SqlResult<T> {
        let others = std::mem::take(&mut self.height);
        let result = parse(self);
        self.height = self.height.max(others);
        result
    }
    /// So many operators stand on what has been read.
    pub(crate) fn stack(&mut self, operators: usize) -> SqlResult<()> {
        self.height += operators;
        if self.height > MAX_HEIGHT { Err(SqlError::nested_too_deeply()) } else { Ok(()) }
    }
    pub(crate) fn is_word_at(&self, ahead: usize, word: &str) -> bool {
        matches!(self.peek_ahead(ahead), Tok::Word(w) if w.eq_ignore_ascii_case(word))
    }
    pub(crate) fn is_word(&self, word: &str) -> bool {
        self.is_word_at(0, word)
    }
    pub(crate) fn is_any_at(&self, ahead: usize, words: &[&str]) -> bool {
        words.iter().any(|word| self.is_word_at(ahead, word))
    }
    pub(crate) fn is_any(&self, words: &[&str]) -> bool {
        self.is_any_at(0, words)
    }
    /// Skips a word, or several with a blank between each two, if all of them are here in this order.
    pub(crate) fn skip_word(&mut self, words: &str) -> bool {
        let begins = |word: &str| word.as_bytes()[0].eq_ignore_ascii_case(&words.as_bytes()[0]);
        // Most of what is asked for is not here.
        let found = matches!(self.peek(), Tok::Word(word) if begins(word))
            && words.split(' ').enumerate().all(|(n, word)| self.is_word_at(n, word));
        if found {
            self.at += words.split(' ').count();
        }
        found
    }
    /// Skips one of the words and says which.
    pub(crate) fn skip_any(&mut self, words: &[&'static str]) -> Option<&'static str> {
        words.iter().copied().find(|w| self.skip_word(w))
    }
    pub(crate) fn expect_any(&mut self, words: &[&'static str]) -> SqlResult<&'static str> {
        self.skip_any(words).ok_or_else(|| self.unexpected())
    }
    /// What the words stand for that are here.
    pub(crate) fn one_of<T: Clone>(&mut self, all: &[(&str, T)]) -> Option<T> {
        all.iter().find(|(words, _)| self.skip_word(words)).map(|(_, meaning)| meaning.clone())
    }
    /// The same where one of them has to be.
    pub(crate) fn expect_one_of<T: Clone>(&mut self, all: &[(&str, T)]) -> SqlResult<T> {
        self.one_of(all).ok_or_else(|| self.unexpected())
    }
    pub(crate) fn expect_word(&mut self, words: &str) -> SqlResult<()> {
        let missing = words.split(' ').any(|word| !self.skip_word(word));
        self.refuse_if(missing)
    }
    /// What follows a word, if that is here.
    pub(crate) fn after<T>(&mut self, word: &str, parse: impl Parse<'a, T>) -> SqlResult<Option<T>> {
        if self.skip_word(word) { parse(self).map(Some) } else { Ok(None) }
    }
    /// What follows a word that has to be here.
    pub(crate) fn following<T>(&mut self, word: &str, parse: impl Parse<'a, T>) -> SqlResult<T> {
        self.expect_word(word)?;
        parse(self)
    }
    /// `WORD item, item, …`, which may be left out.
    pub(crate) fn list_after<T>(&mut self, word: &str, item: impl ParseEach<'a, T>) -> SqlResult<Vec<T>> {
        if self.skip_word(word) { self.list(item) } else { Ok(Vec::new()) }
    }
    pub(crate) fn is_op(&self, op: &str) -> bool {
        self.is_op_at(0, op)
    }
    pub(crate) fn is_op_at(&self, ahead: usize, op: &str) -> bool {
        matches!(self.peek_ahead(ahead), Tok::Op(o) if *o == op)
    }
    pub(crate) fn skip_op(&mut self, op: &str) -> bool {
        let found = self.is_op(op);
        if found {
            self.advance();
        }
        found
    }
    pub(crate) fn expect_op(&mut self, op: &str) -> SqlResult<()> {
        if self.skip_op(op) { Ok(()) } else { Err(self.unexpected()) }
    }
    /// `item, item, …`
    pub(crate) fn list<T>(&mut self, mut item: impl ParseEach<'a, T>) -> SqlResult<Vec<T>> {
        let mut all = vec![item(self)?];
        while self.skip_op(",") {
            all.push(item(self)?);
        }
        Ok(all)
    }
    /// `( … )`
    pub(crate) fn enclosed<T>(&mut self, parse: impl Parse<'a, T>) -> SqlResult<T> {
        self.expect_op("(")?;
        let inner = parse(self)?;
        self.expect_op(")")?;
        Ok(inner)
    }
    /// `( item, item, … )`
    pub(crate) fn parenthesized<T>(&mut self, item: impl ParseEach<'a, T>) -> SqlResult<Vec<T>> {
        self.enclosed(|p| p.list(item))
    }
    /// `( item, item, … )` or `()`.
    pub(crate) fn possibly_none<T>(&mut self, item: impl ParseEach<'a, T>) -> SqlResult<Vec<T>> {
        self.enclosed(|p| if p.is_op(")") { Ok(Vec::new()) } else { p.list(item) })
    }
    /// `( item, item, … )`, which may be left out.
    pub(crate) fn optional_list<T>(&mut self, item: impl ParseEach<'a, T>) -> SqlResult<Vec<T>> {
        if self.is_op("(") { self.parenthesized(item) } else { Ok(Vec::new()) }
    }
    /// A name or any word, if there is one.
    fn try_word(&mut self) -> Option<String> {
        let (Tok::Word(name) | Tok::Quoted(name)) = self.peek() else { return None };
        self.advance();
        Some(name.clone())
    }
    /// A name that is here, if there is one.
    pub(crate) fn try_identifier(&mut self) -> Option<String> {
        let reserved = matches!(self.peek(), Tok::Word(word) if is_reserved(word));
        if reserved { None } else { self.try_word() }
    }
    /// A name.
    pub(crate) fn identifier(&mut self) -> SqlResult<String> {
        self.try_identifier().ok_or_else(|| self.unexpected())
    }
    /// A name after a point, where reserved words are allowed.
    pub(crate) fn identifier_after_point(&mut self) -> SqlResult<String> {
        self.try_word().ok_or_else(|| self.unexpected())
    }
    /// A name or a string (aliases, character sets, user names).
    pub(crate) fn identifier_or_string(&mut self) -> SqlResult<String> {
        match self.peek() {
            Tok::Str(_) => self.string(),
            // `binary` is a character set and a reserved word.
            _ if self.skip_word("BINARY") => Ok("binary".to_owned()),
            _ => self.identifier(),
        }
    }
    /// Whether the word that is here would be a function if its parenthesis did not stand apart.
    pub(crate) fn is_apart(&self, word: &str) -> bool {
        let next = self.text.as_bytes().get(self.start() + word.len());
        !self.mode.ignore_space && next != Some(&b'(') && is_function_token(word)
    }
    /// `[database.]name`.
    pub(crate) fn name(&mut self) -> SqlResult<Name> {
        if let Tok::Word(word) = self.peek() {
            self.refuse_if(self.is_op_at(1, "(") && is_function_token(word) && !self.is_apart(word))?;
        }
        let first = self.identifier()?;
        if self.skip_op(".") {
            if first.is_empty() {
                return Err(SqlError::wrong_db_name(&first));
            }
            let name = self.identifier_after_point()?;
            return Ok(Name { database: Some(first), name });
        }
        Ok(Name { database: None, name: first })
    }
    pub(crate) fn table_name(&mut self) -> SqlResult<TableName> {
        let (database, table) = self.name()?.apart();
        check_table_name(&table)?;
        Ok(TableName { database, table })
    }
    /// `[[database.]table.]column`: the qualifier and the column.
    pub(crate) fn column_name(&mut self) -> SqlResult<(Vec<String>, String)> {
        let mut name = self.identifier()?;
        let mut qualifier = Vec::new();
        while self.skip_op(".") {
            qualifier.push(std::mem::replace(&mut name, self.identifier_after_point()?));
        }
        Ok((qualifier, name))
    }
    /// `@name`, in lower case.
    pub(crate) fn user_variable(&mut self) -> SqlResult<String> {
        let Tok::UserVar(name) = self.peek() else { return Err(self.unexpected()) };
        self.advance();
        Ok(name.to_ascii_lowercase())
    }
    /// What is read, as it is written.
    pub(crate) fn written<T>(&mut self, parse: impl Parse<'a, T>) -> SqlResult<&'a str> {
        let start = self.start();
        parse(self)?;
        Ok(&self.text[start..self.end()])
    }
    /// A string.
    pub(crate) fn string(&mut self) -> SqlResult<String> {
        let Tok::Str(text) = self.peek() else { return Err(self.unexpected()) };
        self.advance();
        Ok(text.clone())
    }
    /// What is said of a table, column and so on.
    pub(crate) fn comment(&mut self) -> SqlResult<String> {
        self.string().map(narrow)
    }
    /// A number without sign or point.
    pub(crate) fn unsigned(&mut self) -> SqlResult<u64> {
        let Tok::Int(digits) = self.peek() else { return Err(self.unexpected()) };
        let value = digits.parse().map_err(|_| self.unexpected())?;
        self.advance();
        Ok(value)
    }
    /// Skips everything up to the end of the statement.
    pub(crate) fn skip_rest(&mut self) {
        while !self.at_end() {
            self.advance();
        }
    }
    /// The same where the statement has others in it.
    pub(crate) fn skip_all(&mut self) {
        self.at = self.tokens.len() - 1;
    }
    /// The number of the next `?`.
    pub(crate) fn parameter(&mut self) -> usize {
        self.parameters += 1;
        self.parameters - 1
    }
}
