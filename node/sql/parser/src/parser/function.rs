//! Parsing of function calls, including those with special argument syntax.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::is_keyword;

use super::Parser;
use crate::ast::{Expr, ExprKind, FunctionCall, Interval};
use crate::functions::AggregateOrWindowKind;
use crate::lexer::TokenKind;

pub(super) fn new_function_call(name: &str, args: Vec<Expr>) -> FunctionCall {
    FunctionCall { name: name.to_owned(), args, ..FunctionCall::default() }
}

impl Parser<'_> {
    pub(super) fn parse_function_call(&mut self) -> SqlResult<ExprKind> {
        let name = self.parse_any_identifier()?.to_ascii_lowercase();
        if matches!(name.as_str(), "date_add" | "adddate" | "date_sub" | "subdate") {
            return self.in_parens(|p| p.parse_date_add(name.contains("sub")));
        }
        let mut function = Box::new(new_function_call(&name, Vec::new()));
        let grouping = AggregateOrWindowKind::by_name(&name);
        self.in_parens(|p| match grouping {
            Some(AggregateOrWindowKind::Aggregate) => p.parse_aggregate_arguments(&mut function),
            Some(AggregateOrWindowKind::Window) => p.parse_window_arguments(&mut function),
            None if p.try_parse_keyword_arguments(&mut function)? || p.is_op(")") => Ok(()),
            None => p.parse_generic_arguments(&mut function),
        })?;
        if grouping == Some(AggregateOrWindowKind::Window) {
            self.parse_null_treatment(&name)?;
            function.over = Some(self.parse_after_keyword("OVER", Self::parse_over)?);
        } else if grouping.is_some() {
            function.over = self.parse_if_keyword("OVER", Self::parse_over)?;
        }
        Ok(ExprKind::Function(function))
    }

    /// Parses `[FROM FIRST] [RESPECT NULLS]` after a window function.
    fn parse_null_treatment(&mut self, name: &str) -> SqlResult<()> {
        if name == "nth_value" && self.skip_word("FROM") && !self.skip_word("FIRST") {
            self.expect_word("LAST")?;
            return Err(SqlError::unsupported("FROM LAST"));
        }
        if let Some(word) = self.skip_any_keyword(&["RESPECT", "IGNORE"]) {
            self.expect_word("NULLS")?;
            if word == "IGNORE" {
                return Err(SqlError::unsupported("IGNORE NULLS"));
            }
        }
        Ok(())
    }

    /// Parses a literal, variable or name. Computed expressions are rejected.
    pub(super) fn parse_literal_variable_or_name(&mut self) -> SqlResult<Expr> {
        self.reject_if(matches!(self.peek(), TokenKind::Op(_) | TokenKind::End))?;
        if self.is_op_at(1, "(") || self.is_op_at(1, ":=") {
            return Err(self.skip_token().unexpected());
        }
        self.parse_primary()
    }

    fn parse_date_add(&mut self, minus: bool) -> SqlResult<ExprKind> {
        let base = Box::new(self.parse_expr()?);
        self.expect_op(",")?;
        let interval = match self.at_interval() {
            true => self.parse_interval()?,
            false => Interval { amount: self.parse_expr()?, unit: "DAY".to_owned() },
        };
        Ok(ExprKind::DateAdd(base, Box::new(interval), minus))
    }

    /// Parses arguments that involve keywords, as in EXTRACT or TRIM. Returns false for other functions. Not
    /// inlined, because its stack frame is large.
    #[inline(never)]
    fn try_parse_keyword_arguments(&mut self, function: &mut FunctionCall) -> SqlResult<bool> {
        match function.name.as_str() {
            "extract" => {
                function.keyword = Some(self.parse_interval_unit()?);
                function.args.push(self.parse_after_keyword("FROM", Self::parse_expr)?);
            }
            "timestampdiff" | "timestampadd" => {
                function.keyword = Some(self.parse_interval_unit()?);
                self.expect_op(",")?;
                function.args = self.parse_list(Self::parse_expr)?;
            }
            "trim" => {
                function.keyword = self.skip_any_keyword(&["LEADING", "TRAILING", "BOTH"]).map(str::to_owned);
                // `TRIM(LEADING FROM x)` has nothing before FROM.
                let bare = function.keyword.is_some() && self.skip_word("FROM");
                function.args.push(self.parse_expr()?);
                if !bare {
                    function.args.extend(self.parse_if_keyword("FROM", Self::parse_expr)?);
                }
            }
            "substring" | "substr" | "mid" => {
                function.args.push(self.parse_expr()?);
                let from = self.skip_word("FROM");
                if !from {
                    self.expect_op(",")?;
                }
                function.args.push(self.parse_expr()?);
                if if from { self.skip_word("FOR") } else { self.skip_op(",") } {
                    function.args.push(self.parse_expr()?);
                }
            }
            "position" => {
                function.args =
                    vec![self.parse_bit_expr()?, self.parse_after_keyword("IN", Self::parse_expr)?];
                function.name = "locate".to_owned();
            }
            "json_value" => {
                function.args.push(self.parse_expr()?);
                self.expect_op(",")?;
                function.args.push(self.parse_expr()?);
                if self.skip_word("RETURNING") {
                    let value = self.make_call_expr(function.clone(), self.start());
                    let ty = self.parse_cast_type()?;
                    // Represent `JSON_VALUE(… RETURNING type)` as a call with one argument: the same call
                    // without RETURNING, cast to that type.
                    function.args = vec![self.make_expr(ExprKind::Cast(Box::new(value), ty), 0)];
                }
                for _ in 0..2 {
                    let plain = self.skip_any_keyword(&["NULL ON EMPTY", "NULL ON ERROR"]).is_some();
                    if !plain && self.is_any_keyword(&["DEFAULT", "ERROR"]) {
                        return Err(SqlError::unsupported("JSON_VALUE with DEFAULT or ERROR"));
                    }
                }
            }
            "get_format" => {
                function.keyword =
                    self.skip_any_keyword(&["DATE", "TIME", "DATETIME", "TIMESTAMP"]).map(str::to_owned);
                self.expect_op(",")?;
                function.args.push(self.parse_expr()?);
            }
            "char" => {
                function.args = self.parse_list(Self::parse_expr)?;
                function.keyword = self
                    .parse_if_keyword("USING", Self::parse_charset_name)?
                    .map(|name| name.to_ascii_lowercase());
            }
            "weight_string" => {
                function.args.push(self.parse_expr()?);
                self.parse_if_keyword("AS", Self::parse_cast_type)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn parse_aggregate_arguments(&mut self, function: &mut FunctionCall) -> SqlResult<()> {
        let name = function.name.as_str();
        let is_group_concat = name == "group_concat";
        let may_be_distinct = is_group_concat || matches!(name, "count" | "sum" | "avg" | "min" | "max");
        function.distinct = may_be_distinct && self.skip_any_keyword(&["DISTINCT", "DISTINCTROW"]).is_some();
        if !function.distinct {
            self.skip_word("ALL");
        }
        if name == "count" && !function.distinct && self.skip_op("*") {
            function.star = true;
            return Ok(());
        }
        let several = is_group_concat || name == "json_objectagg" || name == "count" && function.distinct;
        function.args = if several { self.parse_list(Self::parse_expr)? } else { vec![self.parse_expr()?] };
        if is_group_concat {
            function.order_by = self.parse_order_by()?;
            function.separator = self.parse_if_keyword("SEPARATOR", Self::parse_group_separator)?;
        }
        Ok(())
    }

    fn parse_group_separator(&mut self) -> SqlResult<String> {
        let TokenKind::Bytes(bytes) = self.peek() else { return self.parse_string() };
        self.advance();
        String::from_utf8(bytes.clone())
            .map_err(|_| SqlError::unsupported("a SEPARATOR that is not valid UTF-8"))
    }

    /// Parses the arguments of a window function. A row count or offset must be a number or a variable.
    fn parse_window_arguments(&mut self, function: &mut FunctionCall) -> SqlResult<()> {
        let (max_args, count_position) = match function.name.as_str() {
            "row_number" | "rank" | "dense_rank" | "percent_rank" | "cume_dist" => (0, None),
            "ntile" => (1, Some(0)),
            "lag" | "lead" => (3, Some(1)),
            "nth_value" => (2, Some(1)),
            _ => (1, None),
        };
        for at in 0..max_args {
            if at > 0 && !self.skip_op(",") {
                break;
            }
            function.args.push(if Some(at) != count_position {
                self.parse_expr()?
            } else if function.name == "nth_value" {
                self.parse_unary()?
            } else {
                self.reject_if(self.is_word("NULL"))?;
                self.parse_literal_variable_or_name()?
            });
        }
        Ok(())
    }

    /// Parses an ordinary argument list. MySQL's grammar accepts an alias on any argument, but only loadable
    /// functions may have one.
    fn parse_generic_arguments(&mut self, function: &mut FunctionCall) -> SqlResult<()> {
        let is_grammar_keyword = is_keyword(&function.name);
        let mut named = false;
        function.args = self.parse_list(|p| {
            let value = p.parse_expr()?;
            named |= !is_grammar_keyword && p.parse_item_alias()?.is_some();
            Ok(value)
        })?;
        if named {
            return Err(SqlError::wrong_parameters_to_native_fct(&function.name));
        }
        Ok(())
    }
}
