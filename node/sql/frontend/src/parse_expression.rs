//! Expressions, with MySQL's precedence.

use node_sql_catalog::fulltext::Mode;
use node_sql_catalog::plan::Scope;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::interval::units;
use node_sql_types::keywords::{is_no_function, is_reserved};
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::ColumnType;
use node_sql_types::zone::{Zone, local};

use super::ast::{BinaryOp, Call, Expr, ExprKind, Interval, OrderItem, Query};
use super::expression::temporal_literal;
use super::functions::is_native;
use super::lexer::{Tok, bytes_of, syntax_error};
use super::parse_function::call;
use super::parse_query::is_inner;
use super::parser::Parser;

/// Longest chain of AND or OR that is one: of longer ones both halves are put together, so that none is too high.
const CHAIN_MAX: usize = 8;

/// `a AND b AND c`.
fn joined(op: BinaryOp, mut parts: Vec<Expr>) -> Expr {
    let middle = if parts.len() > CHAIN_MAX { parts.len() / 2 } else { parts.len() - 1 };
    let mut right = parts.split_off(middle);
    if parts.is_empty() {
        return right.remove(0);
    }
    let (left, right) = (joined(op, parts), joined(op, right));
    let (start, end) = (left.start, right.end);
    Expr { kind: ExprKind::Binary(op, Box::new(left), Box::new(right)), start, end }
}

impl Parser<'_> {
    pub(super) fn make(&self, kind: ExprKind, start: usize) -> Expr {
        Expr { kind, start, end: self.end() }
    }

    pub(super) fn make_call(&self, call: Call, start: usize) -> Expr {
        self.make(ExprKind::Function(Box::new(call)), start)
    }

    /// An expression.
    pub(crate) fn expr(&mut self) -> SqlResult<Expr> {
        self.beside(|p| {
            let (least, most) = (BinaryOp::Or.binding(), BinaryOp::And.binding());
            let expr = p.nested(|p| p.operators(least, most, Self::not_expr))?;
            p.stack(1)?;
            Ok(expr)
        })
    }

    /// What stands on either side of a comparison.
    pub(crate) fn side(&mut self) -> SqlResult<Expr> {
        self.operators(BinaryOp::BitOr.binding(), BinaryOp::Concat.binding(), Self::unary)
    }

    /// Operands joined by operators that bind as strongly as `least`, up to `most`.
    fn operators(
        &mut self,
        least: u8,
        most: u8,
        operand: fn(&mut Self) -> SqlResult<Expr>,
    ) -> SqlResult<Expr> {
        let mut left = operand(self)?;
        while let Some(op) = self.operator()
            && (least..=most).contains(&op.binding())
        {
            if matches!(op, BinaryOp::And | BinaryOp::Or) {
                let mut parts = vec![left];
                while self.operator() == Some(op) {
                    self.advance();
                    parts.push(self.beside(|p| p.operators(op.binding() + 1, most, operand))?);
                }
                self.stack(parts.len().min(2 * CHAIN_MAX))?;
                left = joined(op, parts);
                continue;
            }
            self.advance();
            self.stack(1)?;
            let start = left.start;
            let kind = if matches!(op, BinaryOp::Add | BinaryOp::Subtract) && self.at_interval() {
                ExprKind::DateAdd(Box::new(left), Box::new(self.interval()?), op == BinaryOp::Subtract)
            } else {
                let right = self.beside(|p| p.operators(op.binding() + 1, most, operand))?;
                ExprKind::Binary(op, Box::new(left), Box::new(right))
            };
            left = self.make(kind, start);
        }
        Ok(left)
    }

    /// The operator between two operands that is here.
    fn operator(&self) -> Option<BinaryOp> {
        const WORDS: [(&str, BinaryOp); 5] = [
            ("AND", BinaryOp::And),
            ("OR", BinaryOp::Or),
            ("XOR", BinaryOp::Xor),
            ("DIV", BinaryOp::IntegerDivide),
            ("MOD", BinaryOp::Modulo),
        ];
        Some(match self.peek() {
            Tok::Word(_) => WORDS.into_iter().find(|(word, _)| self.is_word(word))?.1,
            Tok::Op("||") if self.mode.pipes_as_concat => BinaryOp::Concat,
            Tok::Op("||") => BinaryOp::Or,
            Tok::Op("&&") => BinaryOp::And,
            Tok::Op("=") => BinaryOp::Equal,
            Tok::Op("<=>") => BinaryOp::NullSafeEqual,
            Tok::Op("<>" | "!=") => BinaryOp::NotEqual,
            Tok::Op("<") => BinaryOp::Less,
            Tok::Op("<=") => BinaryOp::LessEqual,
            Tok::Op(">") => BinaryOp::Greater,
            Tok::Op(">=") => BinaryOp::GreaterEqual,
            Tok::Op("|") => BinaryOp::BitOr,
            Tok::Op("&") => BinaryOp::BitAnd,
            Tok::Op("<<") => BinaryOp::ShiftLeft,
            Tok::Op(">>") => BinaryOp::ShiftRight,
            Tok::Op("+") => BinaryOp::Add,
            Tok::Op("-") => BinaryOp::Subtract,
            Tok::Op("*") => BinaryOp::Multiply,
            Tok::Op("/") => BinaryOp::Divide,
            Tok::Op("%") => BinaryOp::Modulo,
            Tok::Op("^") => BinaryOp::BitXor,
            _ => return None,
        })
    }

    fn not_expr(&mut self) -> SqlResult<Expr> {
        let start = self.start();
        if !self.mode.not_first && self.skip_word("NOT") {
            let inner = self.nested(Self::not_expr)?;
            return Ok(self.make(ExprKind::Not(Box::new(inner)), start));
        }
        self.comparison()
    }

    fn comparison(&mut self) -> SqlResult<Expr> {
        let mut left = self.predicate()?;
        loop {
            let start = left.start;
            self.stack(usize::from(self.operator().is_some() || self.is_word("IS")))?;
            let kind = if let Some(op) = self.operator().filter(|op| op.is_comparison()) {
                if let Some(all) = self.behind().skip_any(&["ALL", "ANY", "SOME"]) {
                    let query = Box::new(self.enclosed(Self::query)?);
                    ExprKind::Quantified(op, Box::new(left), all == "ALL", query)
                } else {
                    ExprKind::Binary(op, Box::new(left), Box::new(self.beside(Self::predicate)?))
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
            left = self.make(kind, start);
        }
    }

    fn predicate(&mut self) -> SqlResult<Expr> {
        let left = self.side()?;
        self.predicate_on(left)
    }

    /// Apart, as it takes much of the stack, and most that is nested has none of it.
    #[inline(never)]
    fn predicate_on(&mut self, left: Expr) -> SqlResult<Expr> {
        let start = left.start;
        if self.skip_word("SOUNDS LIKE") {
            let right = self.side()?;
            let [left, right] = [left, right].map(|side| self.make_call(call("soundex", vec![side]), start));
            return Ok(self.make(ExprKind::Binary(BinaryOp::Equal, Box::new(left), Box::new(right)), start));
        }
        if self.is_word("MEMBER") && (self.is_word_at(1, "OF") || self.is_op_at(1, "(")) {
            self.behind().skip_word("OF");
            let array = self.enclosed(Self::expr)?;
            return Ok(self.make_call(call("member_of", vec![array, left]), start));
        }
        let words = ["IN", "BETWEEN", "LIKE", "REGEXP", "RLIKE"];
        let not = self.is_any_at(1, &words) && self.skip_word("NOT");
        let Some(word) = self.skip_any(&words) else { return Ok(left) };
        let value = Box::new(left);
        let kind = match word {
            "IN" if self.at_query() => ExprKind::InQuery(value, Box::new(self.enclosed(Self::query)?), not),
            "IN" => ExprKind::In(value, self.parenthesized(Self::expr)?, not),
            "BETWEEN" => {
                let low = Box::new(self.side()?);
                self.expect_word("AND")?;
                ExprKind::Between(value, low, Box::new(self.nested(Self::predicate)?), not)
            }
            "LIKE" => {
                let pattern = Box::new(self.side()?);
                let escape = self.after("ESCAPE", Self::side)?.map(Box::new);
                ExprKind::Like { value, pattern, escape, not }
            }
            _ => ExprKind::Regexp(value, Box::new(self.side()?), not),
        };
        Ok(self.make(kind, start))
    }

    /// True if a query begins here, perhaps in parentheses.
    pub(crate) fn at_query(&self) -> bool {
        let open = (0..).take_while(|ahead| self.is_op_at(*ahead, "(")).count();
        let begins = self.is_any_at(open, &["SELECT", "WITH", "TABLE"])
            || (self.is_word_at(open, "VALUES") && self.is_word_at(open + 1, "ROW"));
        // `query`: how deep the parentheses are that have nothing but a query.
        let (mut depth, mut ahead, mut query) = (open, open, open);
        while begins && depth > 0 {
            match self.peek_ahead(ahead) {
                Tok::End => return true,
                Tok::Op(")") => depth -= 1,
                // `((SELECT 1) + 2)` begins like a query and is none: what follows the query tells.
                _ if depth < query => {
                    let more = ["UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT", "FOR", "LOCK", "INTO"];
                    if !self.is_any_at(ahead, &more) {
                        return false;
                    }
                    query = depth;
                }
                Tok::Op("(") => depth += 1,
                _ => {}
            }
            ahead += 1;
        }
        begins
    }

    /// `( query )`
    pub(crate) fn enclosed_query(&mut self) -> SqlResult<Box<Query>> {
        self.enclosed(|p| p.nested(Self::query)).map(Box::new)
    }

    /// A subquery, or what stands for a table.
    pub(crate) fn inner_query(&mut self) -> SqlResult<Box<Query>> {
        let query = self.enclosed_query()?;
        is_inner(&query.body)?;
        Ok(query)
    }

    pub(super) fn unary(&mut self) -> SqlResult<Expr> {
        let start = self.start();
        let wrap: fn(Box<Expr>) -> ExprKind = match self.peek() {
            Tok::Op("-") => ExprKind::Negate,
            Tok::Op("~") => ExprKind::BitNot,
            Tok::Op("!") => ExprKind::Not,
            Tok::Word(_) if self.mode.not_first && self.is_word("NOT") => ExprKind::Not,
            Tok::Op("+") => return self.behind().nested(Self::unary),
            Tok::Word(_) if self.is_word("BINARY") => |inner| ExprKind::Using(inner, "binary".to_owned()),
            _ => return self.collated(),
        };
        let inner = self.behind().nested(Self::unary)?;
        Ok(self.make(wrap(Box::new(inner)), start))
    }

    fn collated(&mut self) -> SqlResult<Expr> {
        let mut inner = self.primary()?;
        loop {
            let start = inner.start;
            self.stack(1)?;
            if self.skip_word("COLLATE") {
                let name = self.identifier_or_string()?;
                inner = self.make(ExprKind::Collate(Box::new(inner), name), start);
            } else if self.is_op("->") || self.is_op("->>") {
                let unquote = *self.advance() == Tok::Op("->>");
                let path = self.primary()?;
                inner = self.make_call(call("json_extract", vec![inner, path]), start);
                if unquote {
                    inner = self.make_call(call("json_unquote", vec![inner]), start);
                }
            } else {
                return Ok(inner);
            }
        }
    }

    pub(crate) fn primary(&mut self) -> SqlResult<Expr> {
        let start = self.start();
        let kind = match self.peek() {
            Tok::Op("(") => self.parenthesis()?,
            Tok::Word(word) => self.word_expr(word)?,
            Tok::Quoted(_) => self.column()?,
            _ => self.token_expr(start)?,
        };
        Ok(self.make(kind, start))
    }

    /// What begins with neither a name nor a parenthesis.
    fn token_expr(&mut self, start: usize) -> SqlResult<ExprKind> {
        Ok(match self.advance() {
            Tok::Int(digits) => {
                digits.parse().map_or_else(|_| ExprKind::Decimal(digits.clone()), ExprKind::Int)
            }
            Tok::Decimal(digits) => ExprKind::Decimal(digits.clone()),
            Tok::Float(digits) => match digits.parse::<f64>() {
                Ok(number) if number.is_finite() => ExprKind::Double(number),
                _ => {
                    let text = format!("Illegal double '{digits}' value found during parsing");
                    return Err(SqlError::new(1367, text));
                }
            },
            Tok::Bytes(bytes) => ExprKind::Bytes(bytes.clone()),
            Tok::Str(text) => {
                // Adjacent strings are one.
                let mut all = text.clone();
                while let Tok::Str(more) = self.peek() {
                    all.push_str(more);
                    self.advance();
                }
                bytes_of(&all).map_or(ExprKind::Str(all), ExprKind::Bytes)
            }
            Tok::Introducer(charset) => ExprKind::Introduced(Box::new(self.primary()?), charset.clone()),
            Tok::Param => ExprKind::Param(self.parameter()),
            Tok::UserVar(name) if self.skip_op(":=") => {
                self.note_assignment(name);
                ExprKind::Assign(name.to_ascii_lowercase(), Box::new(self.expr()?))
            }
            Tok::UserVar(name) => ExprKind::UserVar(name.to_ascii_lowercase()),
            Tok::AtAt => self.system_variable().map(|(scope, name)| ExprKind::SysVar(scope, name))?,
            // `{fn now()}`, `{d '2024-01-01'}` of ODBC and JDBC.
            Tok::Op("{") => {
                let kind = self.identifier()?.to_ascii_lowercase();
                let inner = self.expr()?;
                self.expect_op("}")?;
                match inner.kind {
                    ExprKind::Str(text) => match temporal_type(&kind, &text) {
                        Some(ty) => ExprKind::Temporal(ty, text),
                        None => ExprKind::Str(text),
                    },
                    other => other,
                }
            }
            _ => return Err(syntax_error(self.text, start)),
        })
    }

    /// After `@@`: `[global.|session.|local.]name`.
    pub(crate) fn system_variable(&mut self) -> SqlResult<(Option<Scope>, String)> {
        let first = self.identifier_after_point()?.to_ascii_lowercase();
        let scope = match first.as_str() {
            "global" | "persist" | "persist_only" => Some(Scope::Global),
            "session" | "local" => Some(Scope::Session),
            _ => None,
        };
        if scope.is_some() && self.skip_op(".") {
            return Ok((scope, self.identifier_after_point()?.to_ascii_lowercase()));
        }
        Ok((None, first))
    }

    fn parenthesis(&mut self) -> SqlResult<ExprKind> {
        if self.at_query() {
            return self.inner_query().map(ExprKind::Subquery);
        }
        let mut items = self.parenthesized(Self::expr)?;
        Ok(if items.len() == 1 { items.remove(0).kind } else { ExprKind::Row(items) })
    }

    fn word_expr(&mut self, word: &str) -> SqlResult<ExprKind> {
        let upper = word.to_ascii_uppercase();
        let called = self.is_op_at(1, "(");
        let kind = match upper.as_str() {
            "NULL" => ExprKind::Null,
            "TRUE" => ExprKind::Bool(true),
            "FALSE" => ExprKind::Bool(false),
            "INTERVAL" if self.at_interval() => {
                // `INTERVAL 1 DAY + x`
                let interval = Box::new(self.interval()?);
                self.expect_op("+")?;
                let (least, most) = (BinaryOp::Multiply.binding(), BinaryOp::Concat.binding());
                let base = self.operators(least, most, Self::unary)?;
                return Ok(ExprKind::DateAdd(Box::new(base), interval, false));
            }
            "CURRENT_TIMESTAMP" | "CURRENT_DATE" | "CURRENT_TIME" | "CURRENT_USER" | "LOCALTIME"
            | "LOCALTIMESTAMP" | "UTC_DATE" | "UTC_TIME" | "UTC_TIMESTAMP"
                if !called =>
            {
                ExprKind::Function(Box::new(call(&upper.to_ascii_lowercase(), Vec::new())))
            }
            "CASE" | "DEFAULT" | "MATCH" => return self.behind().construct(&upper),
            "EXISTS" | "CAST" | "CONVERT" | "ROW" | "VALUES" if called => {
                return self.behind().construct(&upper);
            }
            "DATE" | "TIME" | "TIMESTAMP" if matches!(self.peek_ahead(1), Tok::Str(_)) => {
                return self.behind().construct(&upper);
            }
            _ if called && is_no_function(&upper) => return Err(self.behind().unexpected()),
            // With a blank before the parenthesis these are functions of somebody.
            _ if !called || self.is_apart(word) => return self.column(),
            _ if !is_reserved(word) || is_native(&word.to_ascii_lowercase()) => return self.function(),
            _ => return self.column(),
        };
        self.advance();
        Ok(kind)
    }

    /// What follows a word that has a grammar of its own.
    fn construct(&mut self, word: &str) -> SqlResult<ExprKind> {
        Ok(match word {
            "CASE" => self.case()?,
            "DEFAULT" if self.is_op("(") => ExprKind::Default(Some(self.enclosed(Self::identifier)?)),
            "DEFAULT" => ExprKind::Default(None),
            "EXISTS" => ExprKind::Exists(self.inner_query()?),
            "ROW" => ExprKind::Row(self.parenthesized(Self::expr)?),
            "VALUES" => ExprKind::Values(self.enclosed(Self::column_name)?.1),
            "CAST" | "CONVERT" => self.enclosed(|p| p.conversion(word == "CAST"))?,
            "MATCH" => self.matching()?,
            _ => {
                let text = self.string()?;
                let ty = match word {
                    "DATE" => ColumnType::Date,
                    "TIME" => ColumnType::Time(fraction_digits(&text)),
                    _ => ColumnType::DateTime(fraction_digits(&text)),
                };
                ExprKind::Temporal(ty, text)
            }
        })
    }

    fn column(&mut self) -> SqlResult<ExprKind> {
        let (mut qualifier, mut name) = (Vec::new(), self.identifier()?);
        while qualifier.len() < 2 && !self.is_op_at(1, "*") && self.skip_op(".") {
            qualifier.push(std::mem::replace(&mut name, self.identifier_after_point()?));
        }
        if self.is_op("(") && qualifier.len() < 2 {
            let function = call(&name.to_ascii_lowercase(), self.possibly_none(Self::expr)?);
            let database = Some(qualifier.pop().unwrap_or_default());
            return Ok(ExprKind::Function(Box::new(Call { database, ..function })));
        }
        Ok(ExprKind::Column { qualifier, name })
    }

    fn case(&mut self) -> SqlResult<ExprKind> {
        let operand = if self.is_word("WHEN") { None } else { Some(Box::new(self.expr()?)) };
        let mut whens = Vec::new();
        while self.skip_word("WHEN") {
            whens.push((self.expr()?, self.following("THEN", Self::expr)?));
        }
        let otherwise = self.after("ELSE", Self::expr)?.map(Box::new);
        self.refuse_if(whens.is_empty())?;
        self.expect_word("END")?;
        Ok(ExprKind::Case { operand, whens, otherwise })
    }

    /// `(column, …) AGAINST (text mode)`; the first parentheses may be left out.
    fn matching(&mut self) -> SqlResult<ExprKind> {
        let column = |p: &mut Self| {
            let start = p.start();
            p.column().map(|kind| p.make(kind, start))
        };
        let columns = if self.is_op("(") { self.parenthesized(column)? } else { self.list(column)? };
        self.expect_word("AGAINST")?;
        let (against, mode) = self.enclosed(|p| {
            let against = p.side()?;
            if p.skip_word("IN BOOLEAN MODE") {
                return Ok((against, Mode::Boolean));
            }
            p.skip_word("IN NATURAL LANGUAGE MODE");
            let expanded = p.skip_word("WITH QUERY EXPANSION");
            Ok((against, if expanded { Mode::Expanded } else { Mode::Natural }))
        })?;
        Ok(ExprKind::Match(columns, Box::new(against), mode))
    }

    /// `x AS type` of CAST; `x, type` and `x USING charset` of CONVERT.
    fn conversion(&mut self, cast: bool) -> SqlResult<ExprKind> {
        let inner = Box::new(self.expr()?);
        if cast {
            self.expect_word("AS")?;
        } else if self.skip_word("USING") {
            return Ok(ExprKind::Using(inner, self.identifier_or_string()?.to_ascii_lowercase()));
        } else {
            self.expect_op(",")?;
        }
        let ty = self.cast_type()?;
        Ok(if cast && self.skip_word("ARRAY") {
            ExprKind::CastArray(inner, ty)
        } else {
            ExprKind::Cast(inner, ty)
        })
    }

    /// True for `INTERVAL amount unit`, false for the function `INTERVAL(a, b, …)`.
    pub(super) fn at_interval(&self) -> bool {
        let mut depth = 0;
        let mut ahead = 1;
        while self.is_word("INTERVAL") {
            match self.peek_ahead(ahead) {
                Tok::Op("(") => depth += 1,
                Tok::Op(")") => depth -= 1,
                Tok::Op(",") if depth == 1 => return false,
                _ => {}
            }
            if depth <= 0 || *self.peek_ahead(ahead) == Tok::End {
                return true;
            }
            ahead += 1;
        }
        false
    }

    /// `INTERVAL amount unit`.
    pub(super) fn interval(&mut self) -> SqlResult<Interval> {
        Ok(Interval { amount: self.following("INTERVAL", Self::expr)?, unit: self.unit()? })
    }

    pub(super) fn unit(&mut self) -> SqlResult<String> {
        let Tok::Word(word) = self.peek() else { return Err(self.unexpected()) };
        let upper = word.to_ascii_uppercase();
        let unit = upper.strip_prefix("SQL_TSI_").unwrap_or(&upper);
        // Those of several parts are reserved words.
        self.refuse_if(units(unit).is_none() || unit.contains('_') && !is_reserved(unit))?;
        self.advance();
        Ok(unit.to_owned())
    }

    /// `ORDER BY …`, which may be left out.
    pub(crate) fn order_by(&mut self) -> SqlResult<Vec<OrderItem>> {
        self.list_after("ORDER BY", |p| Ok(OrderItem { expr: p.expr()?, descending: p.descending() }))
    }

    /// GROUP BY or PARTITION BY, which may be left out.
    pub(crate) fn groups(&mut self, words: &str) -> SqlResult<Vec<OrderItem>> {
        self.list_after(words, |p| Ok(OrderItem { expr: p.expr()?, descending: false }))
    }

    /// `[ASC | DESC]`.
    pub(crate) fn descending(&mut self) -> bool {
        self.skip_any(&["ASC", "DESC"]) == Some("DESC")
    }
}

/// What `{d '…'}`, `{t '…'}` and `{ts '…'}` are; a text that is nothing of the kind stays one.
fn temporal_type(kind: &str, text: &str) -> Option<ColumnType> {
    let digits = fraction_digits(text);
    let ty = match kind {
        "d" => ColumnType::Date,
        "t" => ColumnType::Time(digits),
        "ts" => ColumnType::DateTime(digits),
        _ => return None,
    };
    temporal_literal(&ty, &local(text.into(), Zone::default), ZeroDates::default()).is_ok().then_some(ty)
}

/// How many digits follow the point of a literal time.
pub(crate) fn fraction_digits(text: &str) -> u8 {
    let digits = |rest: &str| rest.bytes().take_while(u8::is_ascii_digit).count();
    text.split_once('.').map_or(0, |(_, rest)| digits(rest).min(6) as u8)
}
