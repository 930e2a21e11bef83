//! Windows: how they are written, what MySQL refuses of them, and each in full where it is used.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::interval::span_of_text;
use node_sql_types::types::ColumnType;

use super::ast::{Edge, Expr, ExprKind, Frame, OrderItem, Select, Window};
use super::binder::Binder;
use super::lexer::Tok;
use super::parser::Parser;
use super::scope::AliasUse;
use super::sql::{Sql, sql};
use super::typing::{Class, class, decimal_digits};

/// What MySQL calls a window that has no name.
const UNNAMED: &str = "<unnamed window>";

fn wrong(code: u16, window: &str, why: &str) -> SqlError {
    SqlError::new(code, format!("Window '{window}'{why}"))
}

impl Parser<'_> {
    /// What follows OVER.
    pub(super) fn over(&mut self) -> SqlResult<Window> {
        if self.is_op("(") {
            return self.window();
        }
        Ok(Window { name: Some(self.identifier()?), is_named: true, ..Window::default() })
    }

    /// `( [name] [PARTITION BY …] [ORDER BY …] [frame] )`.
    pub(crate) fn window(&mut self) -> SqlResult<Window> {
        self.enclosed(|p| {
            let (name, partition_by) = (p.try_identifier(), p.groups("PARTITION BY")?);
            Ok(Window { name, is_named: false, partition_by, order_by: p.order_by()?, frame: p.frame()? })
        })
    }

    fn frame(&mut self) -> SqlResult<Option<Frame>> {
        let Some(word) = self.skip_any(&["ROWS", "RANGE", "GROUPS"]) else { return Ok(None) };
        let (start, end) = if self.skip_word("BETWEEN") {
            (self.edge(true)?, self.following("AND", |p| p.edge(true))?)
        } else {
            (self.edge(false)?, Edge::Current)
        };
        if word == "GROUPS" || self.is_word("EXCLUDE") {
            return Err(SqlError::unsupported(if word == "GROUPS" { word } else { "EXCLUDE" }));
        }
        Ok(Some(Frame { by_rows: word == "ROWS", start, end }))
    }

    /// `may_follow`: it may lie behind the row.
    fn edge(&mut self, may_follow: bool) -> SqlResult<Edge> {
        if self.skip_word("CURRENT ROW") {
            return Ok(Edge::Current);
        }
        let offset = if self.skip_word("UNBOUNDED") {
            None
        } else if self.is_word("INTERVAL") {
            let interval = self.interval()?;
            Some((interval.amount, Some(interval.unit)))
        } else if let Tok::Int(_) | Tok::Decimal(_) | Tok::Float(_) | Tok::Param = self.peek() {
            Some((self.primary()?, None))
        } else {
            return Err(self.unexpected());
        };
        let following = may_follow && self.skip_word("FOLLOWING");
        if !following {
            self.expect_word("PRECEDING")?;
        }
        Ok(match offset {
            None => Edge::Unbounded { following },
            Some((amount, unit)) => Edge::Offset { amount, unit, following },
        })
    }
}

impl Binder<'_> {
    /// WINDOW: what is wrong with a definition is wrong even if nobody uses it.
    pub(super) fn named_windows(&mut self, select: &Select) -> SqlResult<()> {
        for (n, (name, _)) in select.windows.iter().enumerate() {
            if select.windows[..n].iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
                return Err(wrong(3591, name, " is defined twice."));
            }
        }
        self.scope_mut().windows.clone_from(&select.windows);
        for (name, window) in &select.windows {
            self.window_sql(window, name)?;
        }
        Ok(())
    }

    /// ` OVER (…)`.
    pub(super) fn over(&mut self, window: &Window) -> SqlResult<Sql> {
        Ok(sql!(" OVER ({})", self.window_sql(window, UNNAMED)?))
    }

    /// A window with what it takes from those that it goes on from. `left`: how many there may be.
    fn whole_window(&self, window: &Window, own: &str, left: usize) -> SqlResult<Window> {
        let Some(name) = &window.name else { return Ok(window.clone()) };
        let named = self.scope().windows.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        let (name, from) =
            named.ok_or_else(|| SqlError::new(3579, format!("Window name '{name}' is not defined.")))?;
        if left == 0 {
            return Err(SqlError::window_circularity_in_window_graph());
        }
        let from = self.whole_window(from, name, left - 1)?;
        if window.is_named {
            return Ok(from);
        }
        if !window.partition_by.is_empty() {
            return Err(SqlError::window_no_child_partitioning());
        }
        if from.frame.is_some() {
            let why = " has a frame definition, so cannot be referenced by another window.";
            return Err(wrong(3582, name, why));
        }
        if !window.order_by.is_empty() && !from.order_by.is_empty() {
            let why = format!(" cannot inherit '{name}' since both contain an ORDER BY clause.");
            return Err(wrong(3583, own, &why));
        }
        let order_by = if from.order_by.is_empty() { window.order_by.clone() } else { from.order_by };
        Ok(Window { order_by, frame: window.frame.clone(), ..from })
    }

    /// What stands in the parentheses of a window.
    fn window_sql(&mut self, window: &Window, own: &str) -> SqlResult<Sql> {
        let windows = self.scope().windows.len();
        let own = window.name.as_deref().filter(|_| window.is_named).unwrap_or(own).to_owned();
        let window = self.whole_window(window, &own, windows)?;
        for OrderItem { expr, .. } in window.partition_by.iter().chain(&window.order_by) {
            if let ExprKind::Int(_) = expr.kind {
                let why = ": ORDER BY or PARTITION BY uses legacy position indication which is not supported, use expression.";
                return Err(wrong(3592, &own, why));
            }
            if function_of_window(expr).is_some() {
                return Err(SqlError::window_nested_window_func_use_in_window_spec(&own));
            }
        }
        if let Some(frame) = &window.frame {
            check_frame(frame, &own)?;
        }
        // Names are columns here, never aliases of the select list.
        let alias_use = std::mem::replace(&mut self.scope_mut().alias_use, AliasUse::No);
        let mut parts = Vec::new();
        if !window.partition_by.is_empty() {
            self.scope_mut().window_clause = Some("window partition by");
            parts.push(sql!("PARTITION BY {}", self.order_terms(&window.partition_by)?));
        }
        self.scope_mut().window_clause = Some("window order by");
        match &window.frame {
            Some(frame) if !frame.by_rows && frame.has_offset() => {
                parts.push(self.range(&window.order_by, frame, &own)?);
            }
            frame => {
                if !window.order_by.is_empty() {
                    parts.push(sql!("ORDER BY {}", self.order_terms(&window.order_by)?));
                }
                if let Some(frame) = frame {
                    let offset =
                        |binder: &mut Self, amount: &Expr, _: Option<&str>| Ok(binder.expr(amount)?.sql());
                    parts.push(self.frame_sql(frame, offset)?);
                }
            }
        }
        self.scope_mut().alias_use = alias_use;
        self.scope_mut().window_clause = None;
        Ok(Sql::join(parts, " "))
    }

    /// ORDER BY and a frame of the rows whose value is so near: SQLite compares numbers only.
    fn range(&mut self, order_by: &[OrderItem], frame: &Frame, own: &str) -> SqlResult<Sql> {
        let what = " with RANGE N PRECEDING/FOLLOWING frame requires exactly one ORDER BY expression, of numeric or temporal type";
        let [term] = order_by else { return Err(wrong(3587, own, what)) };
        let value = self.expr(&term.expr)?;
        let of = class(&value.ty);
        let edges = [&frame.start, &frame.end];
        let times = edges.iter().any(|edge| matches!(edge, Edge::Offset { unit: Some(_), .. }));
        let counts = edges.iter().any(|edge| matches!(edge, Edge::Offset { unit: None, .. }));
        if of.is_temporal() && counts {
            let why = " with RANGE frame has ORDER BY expression of datetime type. Only INTERVAL bound value allowed.";
            return Err(wrong(3588, own, why));
        }
        if of.is_number() && times {
            let why = " with RANGE frame has ORDER BY expression of numeric type, INTERVAL bound value not allowed.";
            return Err(wrong(3589, own, why));
        }
        let digits = edges.map(|edge| match edge {
            Edge::Offset { amount: Expr { kind: ExprKind::Decimal(text), .. }, .. } => {
                text.split_once('.').map_or(0, |(_, digits)| digits.len())
            }
            _ => 0,
        });
        let (precision, scale) = decimal_digits(&value.ty);
        let scale = digits[0].max(digits[1]).max(scale.into());
        let (sql, unit) = match of {
            // So many of the smallest unit that there is: reals would not be exact.
            Class::Decimal if usize::from(precision) + scale <= 18 => {
                let unit = 10_i64.pow(scale as u32);
                (sql!("cast_int(num_mul({},{}))", value.sql(), unit), Some(unit))
            }
            Class::Int if !value.ty.is_wide() => (value.sql(), None),
            _ if of.is_number() => (value.real(), None),
            _ if of.is_temporal() => {
                let moment = value.in_type(&ColumnType::DateTime(6));
                (sql!("timestamp_diff('MICROSECOND','1970-01-01',{})", moment), None)
            }
            _ => return Err(wrong(3587, own, what)),
        };
        let frame = self.frame_sql(frame, |binder, amount, span| match (span, unit) {
            (Some(span), _) => binder.microseconds(amount, span, own),
            (None, Some(unit)) => {
                Ok(sql!("CAST({} * {} + 0.5 AS INTEGER)", binder.expr(amount)?.sql(), unit))
            }
            (None, None) => Ok(sql!("({} + 0)", binder.expr(amount)?.sql())),
        })?;
        Ok(sql!("ORDER BY {}{} {}", sql, if term.descending { " DESC" } else { "" }, frame))
    }

    fn microseconds(&mut self, amount: &Expr, unit: &str, own: &str) -> SqlResult<Sql> {
        let amount = self.expr(amount)?;
        let written = amount.value().map(|value| value.text().into_owned());
        let span = written.and_then(|written| span_of_text(&written, unit));
        let micros = span.ok_or_else(|| wrong_edge(own))?.exact_micros();
        let micros = micros.ok_or_else(|| SqlError::unsupported(format!("RANGE with INTERVAL … {unit}")))?;
        if micros < 0 { Err(wrong_edge(own)) } else { Ok(Sql::text(micros.to_string())) }
    }

    /// `offset`: the SQL of one, with its unit of time if it has one.
    fn frame_sql(
        &mut self,
        frame: &Frame,
        mut offset: impl FnMut(&mut Self, &Expr, Option<&str>) -> SqlResult<Sql>,
    ) -> SqlResult<Sql> {
        let mut edges = Vec::new();
        for edge in [&frame.start, &frame.end] {
            let side = |following| if following { "FOLLOWING" } else { "PRECEDING" };
            edges.push(match edge {
                Edge::Current => Sql::text("CURRENT ROW"),
                Edge::Unbounded { following } => sql!("UNBOUNDED {}", side(*following)),
                Edge::Offset { amount, unit, following } => {
                    sql!("{} {}", offset(self, amount, unit.as_deref())?, side(*following))
                }
            });
        }
        Ok(sql!("{} BETWEEN {} AND {}", if frame.by_rows { "ROWS" } else { "RANGE" }, &edges[0], &edges[1]))
    }
}

/// The name of a window function in an expression.
pub(super) fn function_of_window(expr: &Expr) -> Option<String> {
    let mut found = None;
    expr.each(&mut |part| {
        if let ExprKind::Function(call) = &part.kind
            && call.over.is_some()
        {
            found.get_or_insert_with(|| call.name.clone());
        }
    });
    found
}

fn wrong_edge(own: &str) -> SqlError {
    wrong(3586, own, ": frame start or end is negative, NULL or of non-integral type")
}

fn check_frame(frame: &Frame, own: &str) -> SqlResult<()> {
    let of_rows = |edge: &Edge| match edge {
        Edge::Offset { unit: Some(_), .. } => {
            Err(wrong(3596, own, ": INTERVAL can only be used with RANGE frames."))
        }
        Edge::Offset { amount, .. } if !matches!(amount.kind, ExprKind::Int(_) | ExprKind::Param(_)) => {
            Err(wrong_edge(own))
        }
        _ => Ok(()),
    };
    match (&frame.start, &frame.end) {
        (Edge::Unbounded { following: true }, _) => {
            Err(wrong(3584, own, ": frame start cannot be UNBOUNDED FOLLOWING."))
        }
        (_, Edge::Unbounded { following: false }) => {
            Err(wrong(3585, own, ": frame end cannot be UNBOUNDED PRECEDING."))
        }
        (Edge::Current | Edge::Offset { following: true, .. }, Edge::Offset { following: false, .. })
        | (Edge::Offset { following: true, .. }, Edge::Current) => Err(wrong_edge(own)),
        (start, end) if frame.by_rows => of_rows(start).and_then(|()| of_rows(end)),
        _ => Ok(()),
    }
}
