//! Calls of functions, of which some have a grammar of their own.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::is_keyword;

use super::aggregates::Grouping;
use super::ast::{Call, Expr, ExprKind, Interval};
use super::lexer::Tok;
use super::parser::Parser;

pub(super) fn call(name: &str, args: Vec<Expr>) -> Call {
    Call { name: name.to_owned(), args, ..Call::default() }
}

impl Parser<'_> {
    pub(super) fn function(&mut self) -> SqlResult<ExprKind> {
        let name = self.identifier_after_point()?.to_ascii_lowercase();
        if matches!(name.as_str(), "date_add" | "adddate" | "date_sub" | "subdate") {
            return self.enclosed(|p| p.date_add(name.contains("sub")));
        }
        let mut function = Box::new(call(&name, Vec::new()));
        let grouping = Grouping::of(&name).filter(|_| name != "any_value");
        self.enclosed(|p| match grouping {
            Some(Grouping::Aggregate) => p.arguments_of_aggregate(&mut function),
            Some(Grouping::Window) => p.arguments_of_window(&mut function),
            None if p.own_arguments(&mut function)? || p.is_op(")") => Ok(()),
            None => p.named_arguments(&mut function),
        })?;
        if grouping == Some(Grouping::Window) {
            self.null_treatment(&name)?;
            function.over = Some(self.following("OVER", Self::over)?);
        } else if grouping.is_some() {
            function.over = self.after("OVER", Self::over)?;
        }
        Ok(ExprKind::Function(function))
    }

    /// `[FROM FIRST] [RESPECT NULLS]` of a window function.
    fn null_treatment(&mut self, name: &str) -> SqlResult<()> {
        if name == "nth_value" && self.skip_word("FROM") && !self.skip_word("FIRST") {
            self.expect_word("LAST")?;
            return Err(SqlError::unsupported("FROM LAST"));
        }
        if let Some(word) = self.skip_any(&["RESPECT", "IGNORE"]) {
            self.expect_word("NULLS")?;
            if word == "IGNORE" {
                return Err(SqlError::unsupported("IGNORE NULLS"));
            }
        }
        Ok(())
    }

    /// A literal or the name of what has a value: nothing that is computed.
    pub(super) fn plain_value(&mut self) -> SqlResult<Expr> {
        self.refuse_if(matches!(self.peek(), Tok::Op(_) | Tok::End))?;
        if self.is_op_at(1, "(") || self.is_op_at(1, ":=") {
            return Err(self.behind().unexpected());
        }
        self.primary()
    }

    fn date_add(&mut self, minus: bool) -> SqlResult<ExprKind> {
        let base = Box::new(self.expr()?);
        self.expect_op(",")?;
        let interval = match self.at_interval() {
            true => self.interval()?,
            false => Interval { amount: self.expr()?, unit: "DAY".to_owned() },
        };
        Ok(ExprKind::DateAdd(base, Box::new(interval), minus))
    }

    /// Arguments with words between them; false if the function has others. Apart, as it takes much of the stack.
    #[inline(never)]
    fn own_arguments(&mut self, function: &mut Call) -> SqlResult<bool> {
        match function.name.as_str() {
            "extract" => {
                function.keyword = Some(self.unit()?);
                function.args.push(self.following("FROM", Self::expr)?);
            }
            "timestampdiff" | "timestampadd" => {
                function.keyword = Some(self.unit()?);
                self.expect_op(",")?;
                function.args = self.list(Self::expr)?;
            }
            "trim" => {
                function.keyword = self.skip_any(&["LEADING", "TRAILING", "BOTH"]).map(str::to_owned);
                // `TRIM(LEADING FROM x)` has nothing before FROM.
                let bare = function.keyword.is_some() && self.skip_word("FROM");
                function.args.push(self.expr()?);
                if !bare {
                    function.args.extend(self.after("FROM", Self::expr)?);
                }
            }
            "substring" | "substr" | "mid" => {
                function.args.push(self.expr()?);
                let from = self.skip_word("FROM");
                if !from {
                    self.expect_op(",")?;
                }
                function.args.push(self.expr()?);
                if if from { self.skip_word("FOR") } else { self.skip_op(",") } {
                    function.args.push(self.expr()?);
                }
            }
            "position" => {
                function.args = vec![self.side()?, self.following("IN", Self::expr)?];
                function.name = "locate".to_owned();
            }
            "json_value" => {
                function.args.push(self.expr()?);
                self.expect_op(",")?;
                function.args.push(self.expr()?);
                if self.skip_word("RETURNING") {
                    let value = self.make_call(function.clone(), self.start());
                    let ty = self.cast_type()?;
                    // It stays one argument: the call within is the value without its type.
                    function.args = vec![self.make(ExprKind::Cast(Box::new(value), ty), 0)];
                }
                for _ in 0..2 {
                    let plain = self.skip_any(&["NULL ON EMPTY", "NULL ON ERROR"]).is_some();
                    if !plain && self.is_any(&["DEFAULT", "ERROR"]) {
                        return Err(SqlError::unsupported("JSON_VALUE with DEFAULT or ERROR"));
                    }
                }
            }
            "get_format" => {
                function.keyword =
                    self.skip_any(&["DATE", "TIME", "DATETIME", "TIMESTAMP"]).map(str::to_owned);
                self.expect_op(",")?;
                function.args.push(self.expr()?);
            }
            "char" => {
                function.args = self.list(Self::expr)?;
                function.keyword =
                    self.after("USING", Self::identifier_or_string)?.map(|name| name.to_ascii_lowercase());
            }
            "weight_string" => {
                function.args.push(self.expr()?);
                self.after("AS", Self::cast_type)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn arguments_of_aggregate(&mut self, function: &mut Call) -> SqlResult<()> {
        let name = function.name.as_str();
        let joins = name == "group_concat";
        let may_be_distinct = joins || matches!(name, "count" | "sum" | "avg" | "min" | "max");
        function.distinct = may_be_distinct && self.skip_any(&["DISTINCT", "DISTINCTROW"]).is_some();
        if !function.distinct {
            self.skip_word("ALL");
        }
        if name == "count" && !function.distinct && self.skip_op("*") {
            function.star = true;
            return Ok(());
        }
        let several = joins || name == "json_objectagg" || name == "count" && function.distinct;
        function.args = if several { self.list(Self::expr)? } else { vec![self.expr()?] };
        if joins {
            function.order_by = self.order_by()?;
            function.separator = self.after("SEPARATOR", Self::string)?;
        }
        Ok(())
    }

    /// How many rows it is about is a number, or the name of one.
    fn arguments_of_window(&mut self, function: &mut Call) -> SqlResult<()> {
        let (most, counted) = match function.name.as_str() {
            "row_number" | "rank" | "dense_rank" | "percent_rank" | "cume_dist" => (0, None),
            "ntile" => (1, Some(0)),
            "lag" | "lead" => (3, Some(1)),
            "nth_value" => (2, Some(1)),
            _ => (1, None),
        };
        for at in 0..most {
            if at > 0 && !self.skip_op(",") {
                break;
            }
            function.args.push(if Some(at) != counted {
                self.expr()?
            } else if function.name == "nth_value" {
                self.unary()?
            } else {
                self.refuse_if(self.is_word("NULL"))?;
                self.plain_value()?
            });
        }
        Ok(())
    }

    /// Those of a function that is no word of the grammar: they may have names, which only functions from elsewhere want.
    fn named_arguments(&mut self, function: &mut Call) -> SqlResult<()> {
        let grammar = is_keyword(&function.name);
        let mut named = false;
        function.args = self.list(|p| {
            let value = p.expr()?;
            named |= !grammar && p.item_alias()?.is_some();
            Ok(value)
        })?;
        if named {
            return Err(SqlError::wrong_parameters_to_native_fct(&function.name));
        }
        Ok(())
    }
}
