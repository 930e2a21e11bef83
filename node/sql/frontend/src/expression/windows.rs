//! Validation and binding of window specifications. Named windows are expanded wherever they are used.

use node_error_codes::{
    ER_WINDOW_DUPLICATE_NAME, ER_WINDOW_FRAME_END_ILLEGAL, ER_WINDOW_FRAME_ILLEGAL,
    ER_WINDOW_FRAME_START_ILLEGAL, ER_WINDOW_ILLEGAL_ORDER_BY, ER_WINDOW_NO_INHERIT_FRAME,
    ER_WINDOW_NO_REDEFINE_ORDER_BY, ER_WINDOW_NO_SUCH_WINDOW, ER_WINDOW_RANGE_FRAME_NUMERIC_TYPE,
    ER_WINDOW_RANGE_FRAME_ORDER_TYPE, ER_WINDOW_RANGE_FRAME_TEMPORAL_TYPE, ER_WINDOW_ROWS_INTERVAL_USE,
};
use node_sql_parser::ast::{Expr, ExprKind, FrameBound, OrderItem, Select, Window, WindowFrame};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::interval::parse_interval;
use node_sql_types::types::ColumnType;

use super::type_rules::{TypeClass, precision_and_scale, type_class};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::scope::SelectAliasPriority;
use crate::sql::{Sql, sql};

/// The name that MySQL's error messages use for an unnamed window.
const UNNAMED_WINDOW: &str = "<unnamed window>";

fn window_error(code: u16, window: &str, reason: &str) -> SqlError {
    SqlError::new(code, format!("Window '{window}'{reason}"))
}

impl Binder<'_> {
    /// Registers and validates the definitions in the WINDOW clause, including unused ones.
    pub(crate) fn bind_named_windows(&mut self, select: &Select) -> SqlResult<()> {
        for (n, (name, _)) in select.windows.iter().enumerate() {
            if select.windows[..n].iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
                return Err(window_error(ER_WINDOW_DUPLICATE_NAME, name, " is defined twice."));
            }
        }
        self.scope_mut().windows.clone_from(&select.windows);
        for (name, window) in &select.windows {
            self.bind_window_spec(window, name)?;
        }
        Ok(())
    }

    /// Binds a window and returns ` OVER (…)`.
    pub(crate) fn bind_over(&mut self, window: &Window) -> SqlResult<Sql> {
        Ok(sql!(" OVER ({})", self.bind_window_spec(window, UNNAMED_WINDOW)?))
    }

    /// Merges a window with the named windows that it inherits from. `depth_limit` bounds the chain, to
    /// detect cycles.
    fn resolve_window_inheritance(
        &self,
        window: &Window,
        window_name: &str,
        depth_limit: usize,
    ) -> SqlResult<Window> {
        let Some(name) = &window.base_name else { return Ok(window.clone()) };
        let named = self.scope().windows.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        let (name, base) = named.ok_or_else(|| {
            SqlError::new(ER_WINDOW_NO_SUCH_WINDOW, format!("Window name '{name}' is not defined."))
        })?;
        if depth_limit == 0 {
            return Err(SqlError::window_circularity_in_window_graph());
        }
        let base = self.resolve_window_inheritance(base, name, depth_limit - 1)?;
        if window.is_reference {
            return Ok(base);
        }
        if !window.partition_by.is_empty() {
            return Err(SqlError::window_no_child_partitioning());
        }
        if base.frame.is_some() {
            let reason = " has a frame definition, so cannot be referenced by another window.";
            return Err(window_error(ER_WINDOW_NO_INHERIT_FRAME, name, reason));
        }
        if !window.order_by.is_empty() && !base.order_by.is_empty() {
            let reason = format!(" cannot inherit '{name}' since both contain an ORDER BY clause.");
            return Err(window_error(ER_WINDOW_NO_REDEFINE_ORDER_BY, window_name, &reason));
        }
        let order_by = if base.order_by.is_empty() { window.order_by.clone() } else { base.order_by };
        Ok(Window { order_by, frame: window.frame.clone(), ..base })
    }

    /// Returns the SQL between the parentheses of a window specification.
    fn bind_window_spec(&mut self, window: &Window, window_name: &str) -> SqlResult<Sql> {
        let windows = self.scope().windows.len();
        let window_name =
            window.base_name.as_deref().filter(|_| window.is_reference).unwrap_or(window_name).to_owned();
        let window = self.resolve_window_inheritance(window, &window_name, windows)?;
        for OrderItem { expr, .. } in window.partition_by.iter().chain(&window.order_by) {
            if let ExprKind::Int(_) = expr.kind {
                let reason = ": ORDER BY or PARTITION BY uses legacy position indication which is not supported, use expression.";
                return Err(window_error(ER_WINDOW_ILLEGAL_ORDER_BY, &window_name, reason));
            }
            if find_window_function(expr).is_some() {
                return Err(SqlError::window_nested_window_func_use_in_window_spec(&window_name));
            }
        }
        if let Some(frame) = &window.frame {
            check_frame(frame, &window_name)?;
        }
        // Names in a window resolve only to columns, never to select-list aliases.
        let alias_use = std::mem::replace(&mut self.scope_mut().alias_lookup, SelectAliasPriority::No);
        let mut parts = Vec::new();
        if !window.partition_by.is_empty() {
            self.scope_mut().window_clause = Some(Clause::WindowPartition);
            parts.push(sql!("PARTITION BY {}", self.bind_order_terms(&window.partition_by)?));
        }
        self.scope_mut().window_clause = Some(Clause::WindowOrder);
        match &window.frame {
            Some(frame) if !frame.by_rows && frame.has_offset() => {
                parts.push(self.bind_range_frame(&window.order_by, frame, &window_name)?);
            }
            frame => {
                if !window.order_by.is_empty() {
                    parts.push(sql!("ORDER BY {}", self.bind_order_terms(&window.order_by)?));
                }
                if let Some(frame) = frame {
                    let offset = |binder: &mut Self, amount: &Expr, _: Option<&str>| {
                        Ok(binder.bind_expr(amount)?.sql())
                    };
                    parts.push(self.bind_frame(frame, offset)?);
                }
            }
        }
        self.scope_mut().alias_lookup = alias_use;
        self.scope_mut().window_clause = None;
        Ok(Sql::join(parts, " "))
    }

    /// Binds ORDER BY and a RANGE frame with offsets. SQLite supports this only for numbers, so the sort key
    /// is converted to one.
    fn bind_range_frame(
        &mut self,
        order_by: &[OrderItem],
        frame: &WindowFrame,
        window_name: &str,
    ) -> SqlResult<Sql> {
        let order_by_required = " with RANGE N PRECEDING/FOLLOWING frame requires exactly one ORDER BY expression, of numeric or temporal type";
        let [term] = order_by else {
            return Err(window_error(ER_WINDOW_RANGE_FRAME_ORDER_TYPE, window_name, order_by_required));
        };
        let value = self.bind_expr(&term.expr)?;
        let order_class = type_class(&value.ty);
        let bounds = [&frame.start, &frame.end];
        let has_interval_bound =
            bounds.iter().any(|bound| matches!(bound, FrameBound::Offset { unit: Some(_), .. }));
        let has_numeric_bound =
            bounds.iter().any(|bound| matches!(bound, FrameBound::Offset { unit: None, .. }));
        if order_class.is_temporal() && has_numeric_bound {
            let reason = " with RANGE frame has ORDER BY expression of datetime type. Only INTERVAL bound value allowed.";
            return Err(window_error(ER_WINDOW_RANGE_FRAME_TEMPORAL_TYPE, window_name, reason));
        }
        if order_class.is_number() && has_interval_bound {
            let reason = " with RANGE frame has ORDER BY expression of numeric type, INTERVAL bound value not allowed.";
            return Err(window_error(ER_WINDOW_RANGE_FRAME_NUMERIC_TYPE, window_name, reason));
        }
        let digits = bounds.map(|bound| match bound {
            FrameBound::Offset { amount: Expr { kind: ExprKind::Decimal(text), .. }, .. } => {
                text.split_once('.').map_or(0, |(_, digits)| digits.len())
            }
            _ => 0,
        });
        let (_, scale) = precision_and_scale(&value.ty);
        let scale = digits[0].max(digits[1]).max(scale.into());
        let (sql, unit) = match order_class {
            // Scale decimals to integers, because floating-point offsets would be inexact.
            TypeClass::Decimal if scale <= 9 => {
                let unit = 10_i64.pow(scale as u32);
                (sql!("CAST(num_round(num_mul({},{}),0) AS NUMERIC)", value.sql(), unit), Some(unit))
            }
            TypeClass::Int if !value.ty.can_exceed_i64() => (value.sql(), None),
            _ if order_class.is_number() => (value.as_real(), None),
            _ if order_class.is_temporal() => {
                let datetime = value.coerce_to(&ColumnType::DateTime(6));
                (sql!("timestamp_diff('MICROSECOND','1970-01-01',{})", datetime), None)
            }
            _ => return Err(window_error(ER_WINDOW_RANGE_FRAME_ORDER_TYPE, window_name, order_by_required)),
        };
        let frame = self.bind_frame(frame, |binder, amount, span| match (span, unit) {
            (Some(span), _) => binder.interval_microseconds(amount, span, window_name),
            (None, Some(unit)) => {
                Ok(sql!("CAST({} * {} + 0.5 AS INTEGER)", binder.bind_expr(amount)?.sql(), unit))
            }
            (None, None) => Ok(sql!("({} + 0)", binder.bind_expr(amount)?.sql())),
        })?;
        Ok(sql!("ORDER BY {}{} {}", sql, if term.descending { " DESC" } else { "" }, frame))
    }

    fn interval_microseconds(&mut self, amount: &Expr, unit: &str, window_name: &str) -> SqlResult<Sql> {
        let amount = self.bind_expr(amount)?;
        let is_bound_count = amount.is_parameter() && !unit.contains('_');
        let written =
            if is_bound_count { Some("1".into()) } else { amount.literal_value().map(|value| value.text()) };
        let span = written.and_then(|written| parse_interval(&written, unit));
        let micros = span.ok_or_else(|| invalid_frame_bound_error(window_name))?.exact_micros();
        let micros = micros.ok_or_else(|| SqlError::unsupported(format!("RANGE with INTERVAL … {unit}")))?;
        if micros < 0 {
            Err(invalid_frame_bound_error(window_name))
        } else if is_bound_count {
            // Only seconds can have a fraction. SQLite allows no function here, and rejects a negative offset.
            let count = amount.sql();
            let rounded = sql!("CAST({} + 0.5 - ({} + 0 < 0) AS INTEGER)", &count, &count);
            Ok(sql!("({} * {})", if unit == "SECOND" { count } else { rounded }, micros))
        } else {
            Ok(Sql::text(micros.to_string()))
        }
    }

    /// Returns the SQL of a frame. `offset` binds each offset, given its amount and its interval unit, if
    /// any.
    fn bind_frame(
        &mut self,
        frame: &WindowFrame,
        mut offset: impl FnMut(&mut Self, &Expr, Option<&str>) -> SqlResult<Sql>,
    ) -> SqlResult<Sql> {
        let mut bounds = Vec::new();
        for bound in [&frame.start, &frame.end] {
            let side = |following| if following { "FOLLOWING" } else { "PRECEDING" };
            bounds.push(match bound {
                FrameBound::CurrentRow => Sql::text("CURRENT ROW"),
                FrameBound::Unbounded { following } => sql!("UNBOUNDED {}", side(*following)),
                FrameBound::Offset { amount, unit, following } => {
                    sql!("{} {}", offset(self, amount, unit.as_deref())?, side(*following))
                }
            });
        }
        Ok(sql!("{} BETWEEN {} AND {}", if frame.by_rows { "ROWS" } else { "RANGE" }, &bounds[0], &bounds[1]))
    }
}

/// Returns the name of the first window function in an expression.
pub(crate) fn find_window_function(expr: &Expr) -> Option<String> {
    let mut found = None;
    expr.walk(&mut |part| {
        if let ExprKind::Function(call) = &part.kind
            && call.over.is_some()
        {
            found.get_or_insert_with(|| call.name.clone());
        }
    });
    found
}

fn invalid_frame_bound_error(window_name: &str) -> SqlError {
    window_error(
        ER_WINDOW_FRAME_ILLEGAL,
        window_name,
        ": frame start or end is negative, NULL or of non-integral type",
    )
}

fn check_frame(frame: &WindowFrame, window_name: &str) -> SqlResult<()> {
    let check_rows_bound = |bound: &FrameBound| match bound {
        FrameBound::Offset { unit: Some(_), .. } => Err(window_error(
            ER_WINDOW_ROWS_INTERVAL_USE,
            window_name,
            ": INTERVAL can only be used with RANGE frames.",
        )),
        FrameBound::Offset { amount, .. }
            if !matches!(amount.kind, ExprKind::Int(_) | ExprKind::Param(_)) =>
        {
            Err(invalid_frame_bound_error(window_name))
        }
        _ => Ok(()),
    };
    match (&frame.start, &frame.end) {
        (FrameBound::Unbounded { following: true }, _) => Err(window_error(
            ER_WINDOW_FRAME_START_ILLEGAL,
            window_name,
            ": frame start cannot be UNBOUNDED FOLLOWING.",
        )),
        (_, FrameBound::Unbounded { following: false }) => Err(window_error(
            ER_WINDOW_FRAME_END_ILLEGAL,
            window_name,
            ": frame end cannot be UNBOUNDED PRECEDING.",
        )),
        (
            FrameBound::CurrentRow | FrameBound::Offset { following: true, .. },
            FrameBound::Offset { following: false, .. },
        )
        | (FrameBound::Offset { following: true, .. }, FrameBound::CurrentRow) => {
            Err(invalid_frame_bound_error(window_name))
        }
        (start, end) if frame.by_rows => check_rows_bound(start).and_then(|()| check_rows_bound(end)),
        _ => Ok(()),
    }
}
