//! HANDLER.

use node_sql_catalog::plan::{self, Handler, HandlerFrom, HandlerRead};
use node_sql_types::error::SqlResult;

use super::ast::Statement;
use super::parser::Parser;

impl Parser<'_> {
    /// What follows HANDLER.
    pub(super) fn handler(&mut self) -> SqlResult<Statement> {
        let name = self.name()?;
        let handler = if self.skip_word("OPEN") {
            let alias = self.table_alias()?.unwrap_or_else(|| name.name.clone());
            Handler::Open { database: name.database, table: name.name, alias }
        } else if self.skip_word("CLOSE") {
            Handler::Close(name.name)
        } else {
            Handler::Read(self.following("READ", |p| p.handler_read(name.name))?)
        };
        Ok(plan::Statement::Handler(handler).into())
    }

    fn handler_read(&mut self, alias: String) -> SqlResult<HandlerRead> {
        let index =
            if self.is_any(&["FIRST", "NEXT", "PREV", "LAST"]) { None } else { Some(self.identifier()?) };
        let from = match self.skip_any(&["FIRST", "NEXT", "PREV", "LAST"]) {
            Some("FIRST") => HandlerFrom::First,
            Some("NEXT") => HandlerFrom::Next,
            Some("PREV") => HandlerFrom::Previous,
            Some(_) => HandlerFrom::Last,
            None => {
                let signs = ["=", "<=", ">=", "<", ">"];
                let sign = signs.into_iter().find(|sign| self.skip_op(sign));
                let (sign, start) = (sign.ok_or_else(|| self.unexpected())?, self.start());
                let width = self.parenthesized(Self::expr)?.len();
                HandlerFrom::Key(sign, width, self.text[start..self.end()].to_owned())
            }
        };
        let filter = self.after("WHERE", |p| p.written(Self::expr))?.map(str::to_owned);
        let limit = self.after("LIMIT", |p| p.written(|p| p.list(Self::unsigned)))?;
        Ok(HandlerRead { alias, index, from, filter, limit: limit.unwrap_or("1").to_owned() })
    }
}
