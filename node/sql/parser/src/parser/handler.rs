//! Parsing of the HANDLER statement.

use node_sql_types::error::SqlResult;

use super::Parser;
use crate::ast::{Command, HandlerPosition, HandlerRead, HandlerStatement, Statement};

impl Parser<'_> {
    /// Parses the rest of HANDLER … OPEN, READ or CLOSE.
    pub(super) fn parse_handler(&mut self) -> SqlResult<Statement> {
        let name = self.parse_qualified_name()?;
        let handler = if self.skip_word("OPEN") {
            let alias = self.parse_table_alias()?.unwrap_or_else(|| name.name.clone());
            HandlerStatement::Open { database: name.database, table: name.name, alias }
        } else if self.skip_word("CLOSE") {
            HandlerStatement::Close(name.name)
        } else {
            HandlerStatement::Read(self.parse_after_keyword("READ", |p| p.parse_handler_read(name.name))?)
        };
        Ok(Command::Handler(handler).into())
    }

    fn parse_handler_read(&mut self, alias: String) -> SqlResult<HandlerRead> {
        let index = if self.is_any_keyword(&["FIRST", "NEXT", "PREV", "LAST"]) {
            None
        } else {
            Some(self.parse_identifier()?)
        };
        let from = match self.skip_any_keyword(&["FIRST", "NEXT", "PREV", "LAST"]) {
            Some("FIRST") => HandlerPosition::First,
            Some("NEXT") => HandlerPosition::Next,
            Some("PREV") => HandlerPosition::Previous,
            Some(_) => HandlerPosition::Last,
            None => {
                let signs = ["=", "<=", ">=", "<", ">"];
                let sign = signs.into_iter().find(|sign| self.skip_op(sign));
                let (sign, start) = (sign.ok_or_else(|| self.unexpected())?, self.start());
                let width = self.parse_paren_list(Self::parse_expr)?.len();
                HandlerPosition::Key(sign, width, self.text[start..self.end()].to_owned())
            }
        };
        let filter =
            self.parse_if_keyword("WHERE", |p| p.capture_source(Self::parse_expr))?.map(str::to_owned);
        let limit =
            self.parse_if_keyword("LIMIT", |p| p.capture_source(|p| p.parse_list(Self::parse_unsigned)))?;
        Ok(HandlerRead { alias, index, from, filter, limit: limit.unwrap_or("1").to_owned() })
    }
}
