//! The core of the recursive descent parser: the token cursor, combinators and identifiers.

mod accounts;
mod alter;
mod aws_integrations;
pub(crate) mod ddl;
mod dml;
mod events;
mod expression;
mod fault_injection;
mod function;
mod handler;
pub(crate) mod hints;
mod locks;
pub(crate) mod partitions;
pub(crate) mod program;
mod query;
pub(crate) mod replica_text;
mod show;
mod statement;
mod types;
mod windows;

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::is_reserved_in;
use node_sql_types::name_case::fold_name;
use node_sql_types::schema::TableName;
use node_sql_types::sql_mode::SqlMode;

use crate::ast::{Command, QualifiedName, Statement};
use crate::deprecations::deprecation_warnings;
use crate::facts::StatementFacts;
use crate::functions::is_space_sensitive_function;
use crate::identifiers::check_table_name;
use crate::lexer::{Token, TokenKind, replace_non_bmp, syntax_error, tokenize, tokenize_until_error};
use crate::stack_guard::with_stack_growth;

/// The maximum nesting depth of expressions and queries in a statement. The limit bounds stack use, and
/// SQLite's own limit is not much higher.
const MAX_NESTING_DEPTH: usize = 500;

/// The maximum height of an expression tree; each operator in `a + b + c` adds a level. MySQL runs out of
/// stack at about this height.
pub(crate) const MAX_EXPRESSION_HEIGHT: usize = 4_000;

/// The maximum number of queries combined by UNION, INTERSECT and EXCEPT.
pub(crate) const MAX_SET_OPERANDS: usize = 5_000;

pub(crate) const MAX_JOIN_TABLES: usize = 61;

/// A function that parses one part of a statement.
pub(crate) trait ParseFn<'a, T>: FnOnce(&mut Parser<'a>) -> SqlResult<T> {}
impl<'a, T, F: FnOnce(&mut Parser<'a>) -> SqlResult<T>> ParseFn<'a, T> for F {}

/// A function that parses one list item, and is called for each of them.
pub(crate) trait ParseItemFn<'a, T>: FnMut(&mut Parser<'a>) -> SqlResult<T> {}
impl<'a, T, F: FnMut(&mut Parser<'a>) -> SqlResult<T>> ParseItemFn<'a, T> for F {}

/// A cursor over the tokens of one statement.
#[derive(Default)]
pub(crate) struct Parser<'a> {
    pub(crate) text: &'a str,
    pub(crate) mode: SqlMode,
    tokens: &'a [Token],
    at: usize,
    depth: usize,
    /// The height of the expression tree being parsed.
    height: usize,
    /// The number of `?` placeholders parsed so far.
    parameters: usize,
    /// The target variable of each `:=` parsed so far.
    assigned: Vec<String>,
    facts: StatementFacts,
    /// Warnings about optimizer hints.
    pub(crate) hint_warnings: Vec<SqlError>,
    /// The name of the column being defined, for error messages about its type.
    pub(crate) current_column: String,
    /// The ranges of tokens that the binary log does not repeat as they are written.
    rewrites: Vec<(std::ops::Range<usize>, replica_text::Rewrite)>,
}

/// Parses one statement, and returns it with its number of parameters.
pub fn parse(text: &str, mode: SqlMode) -> SqlResult<(Statement, usize)> {
    parse_statement(text, mode).map(|parsed| (parsed.statement, parsed.parameters))
}

/// A syntax tree, with the parameters, warnings and variable assignments found while parsing.
pub struct ParsedStatement {
    pub statement: Statement,
    pub parameters: usize,
    pub warnings: Vec<SqlError>,
    /// The user variables that the statement's expressions assign, without duplicates.
    pub assigned: Vec<String>,
    pub facts: StatementFacts,
}

pub fn parse_statement(text: &str, mode: SqlMode) -> SqlResult<ParsedStatement> {
    let tokens = tokenize(text, mode)
        .map_err(|lexer_error| syntax_error_before_lexer_error(text, mode).unwrap_or(lexer_error))?;
    let mut parser = Parser::new(text, mode, &tokens);
    if parser.peek() == &TokenKind::End {
        // A statement that contains only a comment is a no-op.
        return match text.trim() {
            "" => Err(SqlError::empty_query()),
            _ => Ok(ParsedStatement {
                statement: Command::NoOp.into(),
                parameters: 0,
                warnings: Vec::new(),
                assigned: Vec::new(),
                facts: parser.facts,
            }),
        };
    }
    let statement = parser.parse_any_statement()?;
    parser.skip_op(";");
    parser.reject_if(parser.peek() != &TokenKind::End)?;
    let Parser { parameters, mut assigned, facts, hint_warnings, .. } = parser;
    assigned.sort_unstable();
    assigned.dedup();
    let mut warnings = deprecation_warnings(text, mode, &tokens);
    warnings.extend(hint_warnings);
    Ok(ParsedStatement { statement, parameters, warnings, assigned, facts })
}

/// If the statement has a syntax error before its first lexical error, returns the syntax error, because
/// MySQL reports whichever comes first.
fn syntax_error_before_lexer_error(text: &str, mode: SqlMode) -> Option<SqlError> {
    let tokens = tokenize_until_error(text, mode);
    let mut parser = Parser::new(text, mode, &tokens);
    let error = parser.parse_any_statement().err();
    error.filter(|_| parser.peek() != &TokenKind::End)
}

impl<'a> Parser<'a> {
    pub(crate) fn new(text: &'a str, mode: SqlMode, tokens: &'a [Token]) -> Self {
        Self { text, mode, tokens, ..Self::default() }
    }
    /// Runs `read`, and also returns whether the parsed text assigns user variables.
    pub(crate) fn track_assignments<T>(&mut self, read: impl ParseFn<'a, T>) -> SqlResult<(T, bool)> {
        let before = self.assigned.len();
        let item = read(self)?;
        Ok((item, self.assigned.len() > before))
    }
    pub(crate) fn record_assignment(&mut self, name: &str) {
        self.assigned.push(name.to_ascii_lowercase());
    }
    pub(crate) fn peek(&self) -> &'a TokenKind {
        &self.tokens[self.at].tok
    }
    pub(crate) fn peek_ahead(&self, ahead: usize) -> &'a TokenKind {
        &self.tokens[(self.at + ahead).min(self.tokens.len() - 1)].tok
    }
    pub(crate) fn advance(&mut self) -> &'a TokenKind {
        let tok = self.peek();
        self.at = (self.at + 1).min(self.tokens.len() - 1);
        tok
    }
    /// Consumes one token and returns the parser, for chaining.
    pub(crate) fn skip_token(&mut self) -> &mut Self {
        self.advance();
        self
    }
    /// Returns the byte offset of the next token.
    pub(crate) fn start(&self) -> usize {
        self.tokens[self.at].start
    }
    /// Returns the byte offset at which the previous token ended.
    pub(crate) fn end(&self) -> usize {
        if self.at == 0 { 0 } else { self.tokens[self.at - 1].end }
    }
    /// Returns the current position, for backtracking with [`Self::rewind`].
    pub(crate) fn position(&self) -> (usize, usize) {
        (self.at, self.parameters)
    }
    pub(crate) fn rewind(&mut self, position: (usize, usize)) {
        (self.at, self.parameters) = position;
    }
    /// Builds a syntax error (1064) at the next token.
    pub(crate) fn unexpected(&self) -> SqlError {
        syntax_error(self.text, self.start())
    }
    /// Fails with a syntax error at the next token if `condition` is true.
    pub(crate) fn reject_if(&self, condition: bool) -> SqlResult<()> {
        if condition { Err(self.unexpected()) } else { Ok(()) }
    }
    /// Returns whether the next token ends the statement.
    pub(crate) fn at_end(&self) -> bool {
        matches!(self.peek(), TokenKind::End | TokenKind::Op(";"))
    }
    /// Runs `parse` one nesting level deeper, enforcing the depth limit.
    pub(crate) fn nested<T>(&mut self, parse: impl ParseFn<'a, T>) -> SqlResult<T> {
        if self.depth >= MAX_NESTING_DEPTH {
            return Err(SqlError::nested_too_deeply());
        }
        self.depth += 1;
        let result = with_stack_growth(|| parse(self));
        self.depth -= 1;
        result
    }
    /// Parses one of several subexpressions that have the same parent. Only the tallest sibling counts
    /// towards the limit on the height of the expression tree.
    pub(crate) fn parse_sibling_expr<T>(&mut self, parse: impl ParseFn<'a, T>) -> SqlResult<T> {
        let others = std::mem::take(&mut self.height);
        let result = parse(self);
        self.height = self.height.max(others);
        result
    }
    /// Adds levels to the height of the current expression, and fails if it exceeds the limit.
    pub(crate) fn add_expression_height(&mut self, operators: usize) -> SqlResult<()> {
        self.height += operators;
        if self.height > MAX_EXPRESSION_HEIGHT { Err(SqlError::nested_too_deeply()) } else { Ok(()) }
    }
    pub(crate) fn is_word_at(&self, ahead: usize, word: &str) -> bool {
        self.peek_ahead(ahead).is_word(word)
    }
    pub(crate) fn is_word(&self, word: &str) -> bool {
        self.is_word_at(0, word)
    }
    pub(crate) fn is_any_keyword_at(&self, ahead: usize, words: &[&str]) -> bool {
        words.iter().any(|word| self.is_word_at(ahead, word))
    }
    pub(crate) fn is_any_keyword(&self, words: &[&str]) -> bool {
        self.is_any_keyword_at(0, words)
    }
    /// If the next tokens are exactly the space-separated keywords in `words`, consumes them and returns
    /// true.
    pub(crate) fn skip_word(&mut self, words: &str) -> bool {
        let begins = |word: &str| word.as_bytes()[0].eq_ignore_ascii_case(&words.as_bytes()[0]);
        // Compare the first letter before the whole keyword, because most calls do not match.
        let found = matches!(self.peek(), TokenKind::Word(word) if begins(word))
            && words.split(' ').enumerate().all(|(n, word)| self.is_word_at(n, word));
        if found {
            self.at += words.split(' ').count();
        }
        found
    }
    /// Consumes the first of the keywords that matches, and returns it.
    pub(crate) fn skip_any_keyword(&mut self, words: &[&'static str]) -> Option<&'static str> {
        words.iter().copied().find(|w| self.skip_word(w))
    }
    pub(crate) fn expect_any_keyword(&mut self, words: &[&'static str]) -> SqlResult<&'static str> {
        self.skip_any_keyword(words).ok_or_else(|| self.unexpected())
    }
    /// Consumes the first keyword sequence that matches, and returns the value paired with it.
    pub(crate) fn skip_one_of<T: Clone>(&mut self, all: &[(&str, T)]) -> Option<T> {
        all.iter().find(|(words, _)| self.skip_word(words)).map(|(_, meaning)| meaning.clone())
    }
    /// Like [`Self::skip_one_of`], but fails with a syntax error if nothing matches.
    pub(crate) fn expect_one_of<T: Clone>(&mut self, all: &[(&str, T)]) -> SqlResult<T> {
        self.skip_one_of(all).ok_or_else(|| self.unexpected())
    }
    pub(crate) fn expect_word(&mut self, words: &str) -> SqlResult<()> {
        let missing = words.split(' ').any(|word| !self.skip_word(word));
        self.reject_if(missing)
    }
    /// If the keyword is next, consumes it and runs `parse`.
    pub(crate) fn parse_if_keyword<T>(
        &mut self,
        word: &str,
        parse: impl ParseFn<'a, T>,
    ) -> SqlResult<Option<T>> {
        if self.skip_word(word) { parse(self).map(Some) } else { Ok(None) }
    }
    /// Consumes a required keyword, then runs `parse`.
    pub(crate) fn parse_after_keyword<T>(&mut self, word: &str, parse: impl ParseFn<'a, T>) -> SqlResult<T> {
        self.expect_word(word)?;
        parse(self)
    }
    /// If the keyword is next, consumes it and parses the comma-separated list that follows.
    pub(crate) fn parse_list_if_keyword<T>(
        &mut self,
        word: &str,
        item: impl ParseItemFn<'a, T>,
    ) -> SqlResult<Vec<T>> {
        if self.skip_word(word) { self.parse_list(item) } else { Ok(Vec::new()) }
    }
    pub(crate) fn is_op(&self, op: &str) -> bool {
        self.is_op_at(0, op)
    }
    pub(crate) fn is_op_at(&self, ahead: usize, op: &str) -> bool {
        matches!(self.peek_ahead(ahead), TokenKind::Op(o) if *o == op)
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
    /// Parses `item, item, …`.
    pub(crate) fn parse_list<T>(&mut self, mut item: impl ParseItemFn<'a, T>) -> SqlResult<Vec<T>> {
        let mut all = vec![item(self)?];
        while self.skip_op(",") {
            all.push(item(self)?);
        }
        Ok(all)
    }
    /// Runs `parse` between a pair of parentheses.
    pub(crate) fn in_parens<T>(&mut self, parse: impl ParseFn<'a, T>) -> SqlResult<T> {
        self.expect_op("(")?;
        let inner = parse(self)?;
        self.expect_op(")")?;
        Ok(inner)
    }
    /// Parses `( item, item, … )`.
    pub(crate) fn parse_paren_list<T>(&mut self, item: impl ParseItemFn<'a, T>) -> SqlResult<Vec<T>> {
        self.in_parens(|p| p.parse_list(item))
    }
    /// Parses `( item, item, … )` or `()`.
    pub(crate) fn parse_paren_list_or_empty<T>(
        &mut self,
        item: impl ParseItemFn<'a, T>,
    ) -> SqlResult<Vec<T>> {
        self.in_parens(|p| if p.is_op(")") { Ok(Vec::new()) } else { p.parse_list(item) })
    }
    /// Parses `( item, item, … )` if a parenthesis is next.
    pub(crate) fn parse_optional_paren_list<T>(
        &mut self,
        item: impl ParseItemFn<'a, T>,
    ) -> SqlResult<Vec<T>> {
        if self.is_op("(") { self.parse_paren_list(item) } else { Ok(Vec::new()) }
    }
    /// Consumes an identifier or reserved word, if one is next.
    fn try_word(&mut self) -> Option<String> {
        let (TokenKind::Word(name) | TokenKind::Quoted(name)) = self.peek() else { return None };
        self.advance();
        Some(name.clone())
    }
    pub(crate) fn is_reserved(&self, word: &str) -> bool {
        is_reserved_in(self.mode.version(), word)
    }
    pub(crate) fn is_8_4(&self) -> bool {
        self.mode.version().is_8_4()
    }
    /// Fails if the next word starts syntax that MySQL 8.4 has removed.
    pub(crate) fn reject_in_8_4(&self, words: &[&'static str]) -> SqlResult<()> {
        self.reject_if(self.is_8_4() && self.is_any_keyword(words))
    }
    /// Consumes an identifier, if one is next.
    pub(crate) fn try_identifier(&mut self) -> Option<String> {
        let reserved = matches!(self.peek(), TokenKind::Word(word) if self.is_reserved(word));
        if reserved { None } else { self.try_word() }
    }
    pub(crate) fn parse_identifier(&mut self) -> SqlResult<String> {
        self.try_identifier().ok_or_else(|| self.unexpected())
    }
    /// Parses an identifier in a position where reserved words are allowed, such as after a dot.
    pub(crate) fn parse_any_identifier(&mut self) -> SqlResult<String> {
        self.try_word().ok_or_else(|| self.unexpected())
    }
    /// Parses an identifier or a string, as allowed for aliases, character sets and user names.
    pub(crate) fn parse_identifier_or_string(&mut self) -> SqlResult<String> {
        match self.peek() {
            TokenKind::Str(_) => self.parse_string(),
            // `binary` is a character set and a reserved word.
            _ if self.skip_word("BINARY") => Ok("binary".to_owned()),
            _ => self.parse_identifier(),
        }
    }
    /// Returns whether the next word is the name of a built-in function but must be read as an identifier,
    /// because no parenthesis directly follows it and IGNORE_SPACE is off.
    pub(crate) fn has_space_before_paren(&self, word: &str) -> bool {
        let next = self.text.as_bytes().get(self.start() + word.len());
        !self.mode.contains(SqlMode::IGNORE_SPACE) && next != Some(&b'(') && is_space_sensitive_function(word)
    }
    /// Parses the name of a database, a table or a table alias, which follows `lower_case_table_names`.
    pub(crate) fn parse_folded_identifier(&mut self) -> SqlResult<String> {
        self.parse_identifier().map(fold_name)
    }
    /// Parses `[database.]table`.
    pub(crate) fn parse_qualified_name(&mut self) -> SqlResult<QualifiedName> {
        let name = self.parse_program_name()?;
        Ok(QualifiedName { name: fold_name(name.name), ..name })
    }
    /// Parses `[database.]name` of a routine, a trigger or an event. The name keeps its case.
    pub(crate) fn parse_program_name(&mut self) -> SqlResult<QualifiedName> {
        if let TokenKind::Word(word) = self.peek() {
            self.reject_if(
                self.is_op_at(1, "(")
                    && is_space_sensitive_function(word)
                    && !self.has_space_before_paren(word),
            )?;
        }
        let first = self.parse_identifier()?;
        if self.skip_op(".") {
            if first.is_empty() {
                return Err(SqlError::wrong_db_name(&first));
            }
            let name = self.parse_any_identifier()?;
            return Ok(QualifiedName { database: Some(fold_name(first)), name });
        }
        Ok(QualifiedName { database: None, name: first })
    }
    pub(crate) fn parse_table_name(&mut self) -> SqlResult<TableName> {
        let (database, table) = self.parse_qualified_name()?.into_parts();
        check_table_name(&table)?;
        Ok(TableName { database, table })
    }
    /// Parses `[[database.]table.]column`, and returns the qualifier and the column name.
    pub(crate) fn parse_column_name(&mut self) -> SqlResult<(Vec<String>, String)> {
        let mut name = self.parse_identifier()?;
        let mut qualifier = Vec::new();
        while self.skip_op(".") {
            qualifier.push(fold_name(std::mem::replace(&mut name, self.parse_any_identifier()?)));
        }
        Ok((qualifier, name))
    }
    /// Parses `@name`, and returns the name in lower case.
    pub(crate) fn parse_user_variable(&mut self) -> SqlResult<String> {
        let TokenKind::UserVar(name) = self.peek() else { return Err(self.unexpected()) };
        self.advance();
        Ok(name.to_ascii_lowercase())
    }
    /// Runs `parse`, and returns the source text that it consumed.
    pub(crate) fn capture_source<T>(&mut self, parse: impl ParseFn<'a, T>) -> SqlResult<&'a str> {
        let start = self.start();
        parse(self)?;
        Ok(&self.text[start..self.end()])
    }
    pub(crate) fn parse_string(&mut self) -> SqlResult<String> {
        let TokenKind::Str(text) = self.peek() else { return Err(self.unexpected()) };
        self.advance();
        Ok(text.clone())
    }
    /// Parses the string of a COMMENT clause.
    pub(crate) fn parse_comment(&mut self) -> SqlResult<String> {
        self.parse_string().map(replace_non_bmp)
    }
    /// Parses an unsigned integer literal.
    pub(crate) fn parse_unsigned(&mut self) -> SqlResult<u64> {
        let TokenKind::Int(digits) = self.peek() else { return Err(self.unexpected()) };
        let value = digits.parse().map_err(|_| self.unexpected())?;
        self.advance();
        Ok(value)
    }
    /// Skips everything up to the end of the statement.
    pub(crate) fn skip_to_statement_end(&mut self) {
        while !self.at_end() {
            self.advance();
        }
    }
    /// Skips all remaining tokens, including the semicolons inside a program body.
    pub(crate) fn skip_to_end_of_input(&mut self) {
        self.at = self.tokens.len() - 1;
    }
    /// Allocates the index of the next `?` placeholder.
    pub(crate) fn next_parameter_index(&mut self) -> usize {
        self.parameters += 1;
        self.parameters - 1
    }
}
