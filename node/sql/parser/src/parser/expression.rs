//! Parsing of expressions, with MySQL's operator precedence.

use node_error_codes::ER_ILLEGAL_VALUE_FOR_TYPE;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::interval::unit_components;
use node_sql_types::keywords::{is_non_function_keyword, is_reserved};
use node_sql_types::name_case::fold_name;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset};
use node_sql_types::types::ColumnType;

use super::Parser;
use super::function::new_function_call;
use super::query::reject_top_level_options;
use crate::ast::{
    BinaryOp, Expr, ExprKind, FulltextSearchMode, FunctionCall, Interval, OrderItem, Query, VariableScope,
};
use crate::functions::is_reserved_function_name;
use crate::lexer::{TokenKind, syntax_error, unescape_invalid_utf8};
use crate::literals::{canonical_temporal_literal, fraction_digits};

/// The functions that can be called without parentheses.
pub(super) const NILADIC_FUNCTIONS: &[&str] = &[
    "CURRENT_TIMESTAMP",
    "CURRENT_DATE",
    "CURRENT_TIME",
    "CURRENT_USER",
    "LOCALTIME",
    "LOCALTIMESTAMP",
    "UTC_DATE",
    "UTC_TIME",
    "UTC_TIMESTAMP",
];

/// The longest AND or OR chain that is built as a left-deep tree. Longer chains are balanced to limit their
/// depth.
const MAX_LINEAR_CHAIN: usize = 8;

/// Builds the syntax tree of a chain such as `a AND b AND c`.
fn build_balanced_chain(op: BinaryOp, mut parts: Vec<Expr>) -> Expr {
    let middle = if parts.len() > MAX_LINEAR_CHAIN { parts.len() / 2 } else { parts.len() - 1 };
    let mut right = parts.split_off(middle);
    if parts.is_empty() {
        return right.remove(0);
    }
    let (left, right) = (build_balanced_chain(op, parts), build_balanced_chain(op, right));
    let (start, end) = (left.start, right.end);
    Expr { kind: ExprKind::Binary(op, Box::new(left), Box::new(right)), start, end }
}

impl Parser<'_> {
    pub(super) fn make_expr(&self, kind: ExprKind, start: usize) -> Expr {
        Expr { kind, start, end: self.end() }
    }

    pub(super) fn make_call_expr(&self, call: FunctionCall, start: usize) -> Expr {
        self.make_expr(ExprKind::Function(Box::new(call)), start)
    }

    pub(crate) fn parse_expr(&mut self) -> SqlResult<Expr> {
        self.parse_sibling_expr(|p| {
            let (min_precedence, max_precedence) = (BinaryOp::Or.precedence(), BinaryOp::And.precedence());
            let expr =
                p.nested(|p| p.parse_binary_operators(min_precedence, max_precedence, Self::parse_not_expr))?;
            p.add_expression_height(1)?;
            Ok(expr)
        })
    }

    /// Parses an operand of a comparison (`bit_expr` in MySQL's grammar).
    pub(crate) fn parse_bit_expr(&mut self) -> SqlResult<Expr> {
        self.parse_binary_operators(
            BinaryOp::BitOr.precedence(),
            BinaryOp::Concat.precedence(),
            Self::parse_unary,
        )
    }

    /// Parses operands joined by binary operators whose precedence is in the given range.
    fn parse_binary_operators(
        &mut self,
        min_precedence: u8,
        max_precedence: u8,
        operand: fn(&mut Self) -> SqlResult<Expr>,
    ) -> SqlResult<Expr> {
        let mut left = operand(self)?;
        while let Some(op) = self.peek_binary_operator()
            && (min_precedence..=max_precedence).contains(&op.precedence())
        {
            if matches!(op, BinaryOp::And | BinaryOp::Or) {
                let mut parts = vec![left];
                while self.peek_binary_operator() == Some(op) {
                    self.advance();
                    parts.push(self.parse_sibling_expr(|p| {
                        p.parse_binary_operators(op.precedence() + 1, max_precedence, operand)
                    })?);
                }
                self.add_expression_height(parts.len().min(2 * MAX_LINEAR_CHAIN))?;
                left = build_balanced_chain(op, parts);
                continue;
            }
            self.advance();
            self.add_expression_height(1)?;
            let start = left.start;
            let kind = if matches!(op, BinaryOp::Add | BinaryOp::Subtract) && self.at_interval() {
                ExprKind::DateAdd(Box::new(left), Box::new(self.parse_interval()?), op == BinaryOp::Subtract)
            } else {
                let right = self.parse_sibling_expr(|p| {
                    p.parse_binary_operators(op.precedence() + 1, max_precedence, operand)
                })?;
                ExprKind::Binary(op, Box::new(left), Box::new(right))
            };
            left = self.make_expr(kind, start);
        }
        Ok(left)
    }

    /// Returns the binary operator at the current token, without consuming it.
    fn peek_binary_operator(&self) -> Option<BinaryOp> {
        const WORDS: [(&str, BinaryOp); 5] = [
            ("AND", BinaryOp::And),
            ("OR", BinaryOp::Or),
            ("XOR", BinaryOp::Xor),
            ("DIV", BinaryOp::IntegerDivide),
            ("MOD", BinaryOp::Modulo),
        ];
        Some(match self.peek() {
            TokenKind::Word(_) => WORDS.into_iter().find(|(word, _)| self.is_word(word))?.1,
            TokenKind::Op("||") if self.mode.contains(SqlMode::PIPES_AS_CONCAT) => BinaryOp::Concat,
            TokenKind::Op("||") => BinaryOp::Or,
            TokenKind::Op("&&") => BinaryOp::And,
            TokenKind::Op("=") => BinaryOp::Equal,
            TokenKind::Op("<=>") => BinaryOp::NullSafeEqual,
            TokenKind::Op("<>" | "!=") => BinaryOp::NotEqual,
            TokenKind::Op("<") => BinaryOp::Less,
            TokenKind::Op("<=") => BinaryOp::LessEqual,
            TokenKind::Op(">") => BinaryOp::Greater,
            TokenKind::Op(">=") => BinaryOp::GreaterEqual,
            TokenKind::Op("|") => BinaryOp::BitOr,
            TokenKind::Op("&") => BinaryOp::BitAnd,
            TokenKind::Op("<<") => BinaryOp::ShiftLeft,
            TokenKind::Op(">>") => BinaryOp::ShiftRight,
            TokenKind::Op("+") => BinaryOp::Add,
            TokenKind::Op("-") => BinaryOp::Subtract,
            TokenKind::Op("*") => BinaryOp::Multiply,
            TokenKind::Op("/") => BinaryOp::Divide,
            TokenKind::Op("%") => BinaryOp::Modulo,
            TokenKind::Op("^") => BinaryOp::BitXor,
            _ => return None,
        })
    }

    fn parse_not_expr(&mut self) -> SqlResult<Expr> {
        let start = self.start();
        if !self.mode.contains(SqlMode::HIGH_NOT_PRECEDENCE) && self.skip_word("NOT") {
            let inner = self.nested(Self::parse_not_expr)?;
            return Ok(self.make_expr(ExprKind::Not(Box::new(inner)), start));
        }
        self.parse_comparison()
    }

    fn parse_comparison(&mut self) -> SqlResult<Expr> {
        let mut left = self.parse_predicate()?;
        loop {
            let start = left.start;
            self.add_expression_height(usize::from(
                self.peek_binary_operator().is_some() || self.is_word("IS"),
            ))?;
            let kind = if let Some(op) = self.peek_binary_operator().filter(|op| op.is_comparison()) {
                if let Some(all) = self.skip_token().skip_any_keyword(&["ALL", "ANY", "SOME"]) {
                    let query = Box::new(self.in_parens(Self::parse_query)?);
                    ExprKind::Quantified(op, Box::new(left), all == "ALL", query)
                } else {
                    ExprKind::Binary(
                        op,
                        Box::new(left),
                        Box::new(self.parse_sibling_expr(Self::parse_predicate)?),
                    )
                }
            } else if self.skip_word("IS") {
                let not = self.skip_word("NOT");
                let values = [("TRUE", Some(true)), ("FALSE", Some(false)), ("UNKNOWN", None)];
                match self.skip_word("NULL") {
                    true => ExprKind::IsNull(Box::new(left), not),
                    false => ExprKind::IsBool(Box::new(left), self.expect_one_of(&values)?, not),
                }
            } else {
                return Ok(left);
            };
            left = self.make_expr(kind, start);
        }
    }

    fn parse_predicate(&mut self) -> SqlResult<Expr> {
        let left = self.parse_bit_expr()?;
        self.parse_predicate_suffix(left)
    }

    /// Parses the IN, BETWEEN, LIKE or similar suffix of a predicate. Not inlined, because its stack frame is
    /// large and most nested expressions do not need it.
    #[inline(never)]
    fn parse_predicate_suffix(&mut self, left: Expr) -> SqlResult<Expr> {
        let start = left.start;
        if self.skip_word("SOUNDS LIKE") {
            let right = self.parse_bit_expr()?;
            let [left, right] = [left, right]
                .map(|side| self.make_call_expr(new_function_call("soundex", vec![side]), start));
            return Ok(
                self.make_expr(ExprKind::Binary(BinaryOp::Equal, Box::new(left), Box::new(right)), start)
            );
        }
        if self.is_word("MEMBER") && (self.is_word_at(1, "OF") || self.is_op_at(1, "(")) {
            self.skip_token().skip_word("OF");
            let array = self.in_parens(Self::parse_expr)?;
            return Ok(self.make_call_expr(new_function_call("member_of", vec![array, left]), start));
        }
        let words = ["IN", "BETWEEN", "LIKE", "REGEXP", "RLIKE"];
        let not = self.is_any_keyword_at(1, &words) && self.skip_word("NOT");
        let Some(word) = self.skip_any_keyword(&words) else { return Ok(left) };
        let value = Box::new(left);
        let kind = match word {
            "IN" if self.at_query() => {
                ExprKind::InQuery(value, Box::new(self.in_parens(Self::parse_query)?), not)
            }
            "IN" => ExprKind::In(value, self.parse_paren_list(Self::parse_expr)?, not),
            "BETWEEN" => {
                let low = Box::new(self.parse_bit_expr()?);
                self.expect_word("AND")?;
                ExprKind::Between(value, low, Box::new(self.nested(Self::parse_predicate)?), not)
            }
            "LIKE" => {
                let pattern = Box::new(self.parse_bit_expr()?);
                let escape = self.parse_if_keyword("ESCAPE", Self::parse_bit_expr)?.map(Box::new);
                ExprKind::Like { value, pattern, escape, not }
            }
            _ => ExprKind::Regexp(value, Box::new(self.parse_bit_expr()?), not),
        };
        Ok(self.make_expr(kind, start))
    }

    /// Returns whether a query starts at the current token, possibly inside parentheses.
    pub(crate) fn at_query(&self) -> bool {
        let open = (0..).take_while(|ahead| self.is_op_at(*ahead, "(")).count();
        let begins = self.is_any_keyword_at(open, &["SELECT", "WITH", "TABLE"])
            || (self.is_word_at(open, "VALUES") && self.is_word_at(open + 1, "ROW"));
        // The variable `query` is the nesting depth of the outermost parentheses that are known to contain
        // only a query.
        let (mut depth, mut ahead, mut query) = (open, open, open);
        while begins && depth > 0 {
            match self.peek_ahead(ahead) {
                TokenKind::End => return true,
                TokenKind::Op(")") => depth -= 1,
                // `((SELECT 1) + 2)` starts like a query but is an expression. The token after the inner
                // query decides.
                _ if depth < query => {
                    let more = ["UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT", "FOR", "LOCK", "INTO"];
                    if !self.is_any_keyword_at(ahead, &more) {
                        return false;
                    }
                    query = depth;
                }
                TokenKind::Op("(") => depth += 1,
                _ => {}
            }
            ahead += 1;
        }
        begins
    }

    pub(crate) fn parse_parenthesized_query(&mut self) -> SqlResult<Box<Query>> {
        self.in_parens(|p| p.nested(Self::parse_query)).map(Box::new)
    }

    /// Parses a parenthesized query that is used as a subquery, derived table or CTE.
    pub(crate) fn parse_subquery(&mut self) -> SqlResult<Box<Query>> {
        let query = self.parse_parenthesized_query()?;
        reject_top_level_options(&query.body)?;
        Ok(query)
    }

    pub(super) fn parse_unary(&mut self) -> SqlResult<Expr> {
        let start = self.start();
        let wrap: fn(Box<Expr>) -> ExprKind = match self.peek() {
            TokenKind::Op("-") => ExprKind::Negate,
            TokenKind::Op("~") => ExprKind::BitNot,
            TokenKind::Op("!") => ExprKind::Not,
            TokenKind::Word(_) if self.mode.contains(SqlMode::HIGH_NOT_PRECEDENCE) && self.is_word("NOT") => {
                ExprKind::Not
            }
            TokenKind::Op("+") => return self.skip_token().nested(Self::parse_unary),
            TokenKind::Word(_) if self.is_word("BINARY") => {
                |inner| ExprKind::Using(inner, "binary".to_owned())
            }
            _ => return self.parse_postfix(),
        };
        let inner = self.skip_token().nested(Self::parse_unary)?;
        Ok(self.make_expr(wrap(Box::new(inner)), start))
    }

    fn parse_postfix(&mut self) -> SqlResult<Expr> {
        let mut inner = self.parse_primary()?;
        loop {
            let start = inner.start;
            self.add_expression_height(1)?;
            if self.skip_word("COLLATE") {
                let name = self.parse_identifier_or_string()?;
                inner = self.make_expr(ExprKind::Collate(Box::new(inner), name), start);
            } else if self.is_op("->") || self.is_op("->>") {
                let unquote = *self.advance() == TokenKind::Op("->>");
                let path = self.parse_primary()?;
                inner = self.make_call_expr(new_function_call("json_extract", vec![inner, path]), start);
                if unquote {
                    inner = self.make_call_expr(new_function_call("json_unquote", vec![inner]), start);
                }
            } else {
                return Ok(inner);
            }
        }
    }

    pub(crate) fn parse_primary(&mut self) -> SqlResult<Expr> {
        let start = self.start();
        let kind = match self.peek() {
            TokenKind::Op("(") => self.parse_parenthesized_expr()?,
            TokenKind::Word(word) => self.parse_identifier_or_keyword_expr(word)?,
            TokenKind::Quoted(_) => self.parse_column_or_call()?,
            _ => self.parse_literal_or_variable(start)?,
        };
        Ok(self.make_expr(kind, start))
    }

    /// Parses a primary expression that starts with neither a word nor a parenthesis.
    fn parse_literal_or_variable(&mut self, start: usize) -> SqlResult<ExprKind> {
        Ok(match self.advance() {
            TokenKind::Int(digits) => {
                digits.parse().map_or_else(|_| ExprKind::Decimal(digits.clone()), ExprKind::Int)
            }
            TokenKind::Decimal(digits) => ExprKind::Decimal(digits.clone()),
            TokenKind::Float(digits) => match digits.parse::<f64>() {
                Ok(number) if number.is_finite() => ExprKind::Double(number),
                _ => {
                    let text = format!("Illegal double '{digits}' value found during parsing");
                    return Err(SqlError::new(ER_ILLEGAL_VALUE_FOR_TYPE, text));
                }
            },
            TokenKind::Bytes(bytes) => ExprKind::Bytes(bytes.clone()),
            TokenKind::Str(text) => {
                // Adjacent string literals are concatenated.
                let mut all = text.clone();
                while let TokenKind::Str(more) = self.peek() {
                    all.push_str(more);
                    self.advance();
                }
                unescape_invalid_utf8(&all).map_or(ExprKind::Str(all), ExprKind::Bytes)
            }
            TokenKind::Introducer(charset) => {
                ExprKind::Introduced(Box::new(self.parse_primary()?), charset.clone())
            }
            TokenKind::Param => ExprKind::Param(self.next_parameter_index()),
            TokenKind::UserVar(name) if self.skip_op(":=") => {
                self.record_assignment(name);
                ExprKind::Assign(name.to_ascii_lowercase(), Box::new(self.parse_expr()?))
            }
            TokenKind::UserVar(name) => ExprKind::UserVar(name.to_ascii_lowercase()),
            TokenKind::AtAt => {
                self.parse_system_variable().map(|(scope, name)| ExprKind::SysVar(scope, name))?
            }
            // ODBC and JDBC escapes, such as `{fn now()}` and `{d '2024-01-01'}`.
            TokenKind::Op("{") => {
                let kind = self.parse_identifier()?.to_ascii_lowercase();
                let inner = self.parse_expr()?;
                self.expect_op("}")?;
                match inner.kind {
                    ExprKind::Str(text) => match odbc_literal_type(&kind, &text) {
                        Some(ty) => ExprKind::Temporal(ty, text),
                        None => ExprKind::Str(text),
                    },
                    other => other,
                }
            }
            _ => return Err(syntax_error(self.text, start)),
        })
    }

    /// Parses `[global.|session.|local.]name` after `@@`.
    pub(crate) fn parse_system_variable(&mut self) -> SqlResult<(Option<VariableScope>, String)> {
        let first = self.parse_any_identifier()?.to_ascii_lowercase();
        let scope = match first.as_str() {
            "global" | "persist" | "persist_only" => Some(VariableScope::Global),
            "session" | "local" => Some(VariableScope::Session),
            _ => None,
        };
        if scope.is_some() && self.skip_op(".") {
            return Ok((scope, self.parse_any_identifier()?.to_ascii_lowercase()));
        }
        Ok((None, first))
    }

    fn parse_parenthesized_expr(&mut self) -> SqlResult<ExprKind> {
        if self.at_query() {
            return self.parse_subquery().map(ExprKind::Subquery);
        }
        let mut items = self.parse_paren_list(Self::parse_expr)?;
        Ok(if items.len() == 1 { items.remove(0).kind } else { ExprKind::Row(items) })
    }

    fn parse_identifier_or_keyword_expr(&mut self, word: &str) -> SqlResult<ExprKind> {
        let upper = word.to_ascii_uppercase();
        let called = self.is_op_at(1, "(");
        self.facts.names_current_user |= upper == "CURRENT_USER";
        let kind = match upper.as_str() {
            "NULL" => ExprKind::Null,
            "TRUE" => ExprKind::Bool(true),
            "FALSE" => ExprKind::Bool(false),
            "INTERVAL" if self.at_interval() => {
                // The interval comes first, as in `INTERVAL 1 DAY + x`.
                let interval = Box::new(self.parse_interval()?);
                self.expect_op("+")?;
                let (min_precedence, max_precedence) =
                    (BinaryOp::Multiply.precedence(), BinaryOp::Concat.precedence());
                let base = self.parse_binary_operators(min_precedence, max_precedence, Self::parse_unary)?;
                return Ok(ExprKind::DateAdd(Box::new(base), interval, false));
            }
            name if !called && NILADIC_FUNCTIONS.contains(&name) => {
                ExprKind::Function(Box::new(new_function_call(&upper.to_ascii_lowercase(), Vec::new())))
            }
            "CASE" | "DEFAULT" | "MATCH" => return self.skip_token().parse_keyword_expr(&upper),
            "EXISTS" | "CAST" | "CONVERT" | "ROW" | "VALUES" if called => {
                return self.skip_token().parse_keyword_expr(&upper);
            }
            "DATE" | "TIME" | "TIMESTAMP" if matches!(self.peek_ahead(1), TokenKind::Str(_)) => {
                return self.skip_token().parse_keyword_expr(&upper);
            }
            _ if called && is_non_function_keyword(&upper) => return Err(self.skip_token().unexpected()),
            // With a space before the parenthesis, some built-in names refer to stored functions instead.
            _ if !called || self.has_space_before_paren(word) => return self.parse_column_or_call(),
            _ if !self.is_reserved(word) || is_reserved_function_name(word) => {
                return self.parse_function_call();
            }
            _ => return self.parse_column_or_call(),
        };
        self.advance();
        Ok(kind)
    }

    /// Parses the rest of an expression whose keyword has its own syntax, such as CASE or CAST.
    fn parse_keyword_expr(&mut self, word: &str) -> SqlResult<ExprKind> {
        Ok(match word {
            "CASE" => self.parse_case()?,
            "DEFAULT" if self.is_op("(") => {
                ExprKind::Default(Some(Box::new(self.in_parens(Self::parse_column_name)?)))
            }
            "DEFAULT" => ExprKind::Default(None),
            "EXISTS" => ExprKind::Exists(self.parse_subquery()?),
            "ROW" => ExprKind::Row(self.parse_paren_list(Self::parse_expr)?),
            "VALUES" => ExprKind::Values(self.in_parens(Self::parse_column_name)?.1),
            "CAST" | "CONVERT" => self.in_parens(|p| p.parse_cast_or_convert(word == "CAST"))?,
            "MATCH" => self.parse_match_against()?,
            _ => {
                let text = self.parse_string()?;
                let ty = match word {
                    "DATE" => ColumnType::Date,
                    "TIME" => ColumnType::Time(fraction_digits(&text)),
                    _ => ColumnType::DateTime(fraction_digits(&text)),
                };
                ExprKind::Temporal(ty, text)
            }
        })
    }

    fn parse_column_or_call(&mut self) -> SqlResult<ExprKind> {
        let (mut qualifier, mut name) = (Vec::new(), self.parse_identifier()?);
        while qualifier.len() < 2 && !self.is_op_at(1, "*") && self.skip_op(".") {
            qualifier.push(fold_name(std::mem::replace(&mut name, self.parse_any_identifier()?)));
        }
        if self.is_op("(") && qualifier.len() < 2 {
            let function = new_function_call(
                &name.to_ascii_lowercase(),
                self.parse_paren_list_or_empty(Self::parse_expr)?,
            );
            let database = Some(qualifier.pop().unwrap_or_default());
            return Ok(ExprKind::Function(Box::new(FunctionCall { database, ..function })));
        }
        Ok(ExprKind::Column { qualifier, name })
    }

    fn parse_case(&mut self) -> SqlResult<ExprKind> {
        let operand = if self.is_word("WHEN") { None } else { Some(Box::new(self.parse_expr()?)) };
        let mut whens = Vec::new();
        while self.skip_word("WHEN") {
            whens.push((self.parse_expr()?, self.parse_after_keyword("THEN", Self::parse_expr)?));
        }
        let otherwise = self.parse_if_keyword("ELSE", Self::parse_expr)?.map(Box::new);
        self.reject_if(whens.is_empty())?;
        self.expect_word("END")?;
        Ok(ExprKind::Case { operand, whens, otherwise })
    }

    /// Parses `(column, …) AGAINST (text mode)`. The first pair of parentheses is optional.
    fn parse_match_against(&mut self) -> SqlResult<ExprKind> {
        let column = |p: &mut Self| {
            let start = p.start();
            p.parse_column_or_call().map(|kind| p.make_expr(kind, start))
        };
        let columns = if self.is_op("(") { self.parse_paren_list(column)? } else { self.parse_list(column)? };
        self.expect_word("AGAINST")?;
        let (against, mode) = self.in_parens(|p| {
            let against = p.parse_bit_expr()?;
            if p.skip_word("IN BOOLEAN MODE") {
                return Ok((against, FulltextSearchMode::Boolean));
            }
            p.skip_word("IN NATURAL LANGUAGE MODE");
            let expanded = p.skip_word("WITH QUERY EXPANSION");
            Ok((against, if expanded { FulltextSearchMode::Expanded } else { FulltextSearchMode::Natural }))
        })?;
        Ok(ExprKind::Match(columns, Box::new(against), mode))
    }

    /// Parses `x AS type` for CAST, or `x, type` or `x USING charset` for CONVERT.
    fn parse_cast_or_convert(&mut self, cast: bool) -> SqlResult<ExprKind> {
        let mut inner = Box::new(self.parse_expr()?);
        if cast {
            if self.skip_word("AT TIME ZONE") {
                self.skip_word("INTERVAL");
                let arguments = vec![(*inner).clone(), Expr::synthetic(ExprKind::Str(self.parse_string()?))];
                inner.kind = ExprKind::Function(Box::new(new_function_call("at_time_zone", arguments)));
            }
            self.expect_word("AS")?;
        } else if self.skip_word("USING") {
            return Ok(ExprKind::Using(inner, self.parse_charset_name()?.to_ascii_lowercase()));
        } else {
            self.expect_op(",")?;
        }
        let ty = self.parse_cast_type()?;
        Ok(if cast && self.skip_word("ARRAY") {
            ExprKind::CastArray(inner, ty)
        } else {
            ExprKind::Cast(inner, ty)
        })
    }

    /// Returns true for `INTERVAL amount unit`, and false for the function `INTERVAL(a, b, …)`.
    pub(super) fn at_interval(&self) -> bool {
        let mut depth = 0;
        let mut ahead = 1;
        while self.is_word("INTERVAL") {
            match self.peek_ahead(ahead) {
                TokenKind::Op("(") => depth += 1,
                TokenKind::Op(")") => depth -= 1,
                TokenKind::Op(",") if depth == 1 => return false,
                _ => {}
            }
            if depth <= 0 || *self.peek_ahead(ahead) == TokenKind::End {
                return true;
            }
            ahead += 1;
        }
        false
    }

    /// Parses `INTERVAL amount unit`.
    pub(super) fn parse_interval(&mut self) -> SqlResult<Interval> {
        Ok(Interval {
            amount: self.parse_after_keyword("INTERVAL", Self::parse_expr)?,
            unit: self.parse_interval_unit()?,
        })
    }

    pub(super) fn parse_interval_unit(&mut self) -> SqlResult<String> {
        let TokenKind::Word(word) = self.peek() else { return Err(self.unexpected()) };
        let upper = word.to_ascii_uppercase();
        let unit = upper.strip_prefix("SQL_TSI_").unwrap_or(&upper);
        // Valid compound units, such as DAY_HOUR, are reserved words.
        self.reject_if(unit_components(unit).is_none() || unit.contains('_') && !is_reserved(unit))?;
        self.advance();
        Ok(unit.to_owned())
    }

    /// Parses an optional ORDER BY clause.
    pub(crate) fn parse_order_by(&mut self) -> SqlResult<Vec<OrderItem>> {
        self.parse_list_if_keyword("ORDER BY", |p| {
            Ok(OrderItem { expr: p.parse_expr()?, descending: p.parse_sort_direction() })
        })
    }

    /// Parses an optional GROUP BY or PARTITION BY clause.
    pub(crate) fn parse_grouping_terms(&mut self, words: &str) -> SqlResult<Vec<OrderItem>> {
        self.parse_list_if_keyword(words, |p| Ok(OrderItem { expr: p.parse_expr()?, descending: false }))
    }

    /// Parses `[ASC | DESC]`, and returns true for DESC.
    pub(crate) fn parse_sort_direction(&mut self) -> bool {
        self.skip_any_keyword(&["ASC", "DESC"]) == Some("DESC")
    }
}

/// Returns the type of `{d '…'}`, `{t '…'}` or `{ts '…'}`. Returns `None` for an invalid value, which stays a
/// string.
fn odbc_literal_type(kind: &str, text: &str) -> Option<ColumnType> {
    let digits = fraction_digits(text);
    let ty = match kind {
        "d" => ColumnType::Date,
        "t" => ColumnType::Time(digits),
        "ts" => ColumnType::DateTime(digits),
        _ => return None,
    };
    canonical_temporal_literal(
        &ty,
        &apply_utc_offset(text.into(), SqlTimeZone::default),
        AllowedZeroDates::default(),
    )
    .is_ok()
    .then_some(ty)
}
