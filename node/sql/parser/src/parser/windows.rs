//! Parsing of window specifications.

use node_sql_types::error::{SqlError, SqlResult};

use super::Parser;
use crate::ast::{FrameBound, Window, WindowFrame};
use crate::lexer::TokenKind;

impl Parser<'_> {
    /// Parses the window name or specification after OVER.
    pub(super) fn parse_over(&mut self) -> SqlResult<Window> {
        if self.is_op("(") {
            return self.parse_window();
        }
        Ok(Window { base_name: Some(self.parse_identifier()?), is_reference: true, ..Window::default() })
    }

    /// Parses `( [name] [PARTITION BY …] [ORDER BY …] [frame] )`.
    pub(crate) fn parse_window(&mut self) -> SqlResult<Window> {
        self.in_parens(|p| {
            let (name, partition_by) = (p.try_identifier(), p.parse_grouping_terms("PARTITION BY")?);
            Ok(Window {
                base_name: name,
                is_reference: false,
                partition_by,
                order_by: p.parse_order_by()?,
                frame: p.parse_frame()?,
            })
        })
    }

    fn parse_frame(&mut self) -> SqlResult<Option<WindowFrame>> {
        let Some(word) = self.skip_any_keyword(&["ROWS", "RANGE", "GROUPS"]) else { return Ok(None) };
        let (start, end) = if self.skip_word("BETWEEN") {
            (self.parse_frame_bound(true)?, self.parse_after_keyword("AND", |p| p.parse_frame_bound(true))?)
        } else {
            (self.parse_frame_bound(false)?, FrameBound::CurrentRow)
        };
        if word == "GROUPS" || self.is_word("EXCLUDE") {
            return Err(SqlError::unsupported(if word == "GROUPS" { word } else { "EXCLUDE" }));
        }
        Ok(Some(WindowFrame { by_rows: word == "ROWS", start, end }))
    }

    /// Parses a frame bound. `may_follow` allows FOLLOWING.
    fn parse_frame_bound(&mut self, may_follow: bool) -> SqlResult<FrameBound> {
        if self.skip_word("CURRENT ROW") {
            return Ok(FrameBound::CurrentRow);
        }
        let offset = if self.skip_word("UNBOUNDED") {
            None
        } else if self.is_word("INTERVAL") {
            let interval = self.parse_interval()?;
            Some((interval.amount, Some(interval.unit)))
        } else if let TokenKind::Int(_) | TokenKind::Decimal(_) | TokenKind::Float(_) | TokenKind::Param =
            self.peek()
        {
            Some((self.parse_primary()?, None))
        } else {
            return Err(self.unexpected());
        };
        let following = may_follow && self.skip_word("FOLLOWING");
        if !following {
            self.expect_word("PRECEDING")?;
        }
        Ok(match offset {
            None => FrameBound::Unbounded { following },
            Some((amount, unit)) => FrameBound::Offset { amount, unit, following },
        })
    }
}
