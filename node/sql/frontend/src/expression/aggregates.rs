//! Binding of aggregate functions and window functions.

use node_error_codes::ER_WINDOW_NO_SUCH_WINDOW;
use node_sql_catalog::parameters::{ParameterBinding, ParameterContext};
use node_sql_functions::{Nullability, ReturnType, quotient_scale};
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_parser::functions::AggregateOrWindowKind;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, IntKind, LobKind, Value};

use super::binary_strings::unify_charsets;
use super::functions::json::with_text_keys;
use super::functions::{CallSignature, CustomFunction, argument_count_error, custom};
use super::type_rules::{
    TypeClass, decimal, fixed_scale, max_char_length, operand_precision_and_scale, returned_argument_type,
    type_class,
};
use super::typed_expr::{DecimalScale, TypedExpr, TypedExprKind};
use super::windows::find_window_function;
use crate::binder::Binder;
use crate::clause::Clause;
use crate::mode::BindMode;
use crate::scope::{Scope, SelectAliasPriority};
use crate::sql::{Sql, quote_text, sql};

pub(super) const FUNCTIONS: &[CustomFunction] = &[
    aggregate("avg sum(real) any?"),
    aggregate("bit_and bit_or bit_xor(any:bytes) any!"),
    aggregate("count([any, …]) int!"),
    aggregate("group_concat(any, …) any?, sorts"),
    aggregate("json_arrayagg(json) json?, sorts"),
    aggregate("json_objectagg(any, json) json?, sorts"),
    aggregate("max min(text) any?, selects, keeps small integers, keeps bigint").length_of_longest_operand(),
    aggregate("std stddev stddev_pop stddev_samp var_pop var_samp variance(any:decimal) double?"),
    window_function("cume_dist percent_rank() double!"),
    window_function("dense_rank rank row_number() unsigned!"),
    window_function("first_value last_value(any) any?"),
    window_function("lag lead(any:peer[, any:offset, any:peer]) any?"),
    window_function("nth_value(any, any:count) any?"),
    window_function("ntile(any:count) unsigned!"),
];

const fn aggregate(declaration: &'static str) -> CustomFunction {
    custom(declaration, |binder, call| binder.bind_aggregate(call, AggregateOrWindowKind::Aggregate))
}

const fn window_function(declaration: &'static str) -> CustomFunction {
    custom(declaration, |binder, call| binder.bind_aggregate(call, AggregateOrWindowKind::Window))
}

/// Returns whether an expression calls an aggregate function, ignoring its subqueries.
pub(crate) fn has_aggregate(expr: &Expr) -> bool {
    expr.contains_call(|call| call.over.is_none() && is_aggregate_or_window(call))
}

/// Returns whether an expression has a column, an aggregate or a subquery.
pub(crate) fn reads_rows(expr: &Expr) -> bool {
    has_aggregate(expr) || expr.contains(|part| part.column_name().is_some() || part.subquery().is_some())
}

/// Returns whether an expression calls an aggregate or window function, ignoring its subqueries.
pub(crate) fn has_aggregate_or_window(expr: &Expr) -> bool {
    expr.contains_call(is_aggregate_or_window)
}

fn is_aggregate_or_window(call: &FunctionCall) -> bool {
    AggregateOrWindowKind::by_name(&call.name).is_some()
}

/// Returns the result type of a window function over `ty`: INT widens to BIGINT, and smaller integers to INT.
fn window_result_type(ty: ColumnType) -> ColumnType {
    match ty {
        ColumnType::Int { kind, unsigned, .. } => {
            let kind = if kind < IntKind::Int { IntKind::Int } else { IntKind::Big };
            ColumnType::Int { kind, unsigned, width: None }
        }
        other => other,
    }
}

/// Returns the type of a window function that returns a value of another row.
fn window_value_type(ty: &ColumnType) -> ColumnType {
    match ty {
        ColumnType::Bit(_) => ColumnType::BIGINT_UNSIGNED,
        ty => window_result_type(returned_argument_type(ty)),
    }
}

fn float_aggregate_prefix(over: &Sql) -> &'static str {
    if over.is_empty() { "my" } else { "window" }
}

/// Wraps an aggregate in a scalar subquery with the given FROM clause.
fn wrap_in_subquery(value: TypedExpr, from: &'static str) -> TypedExpr {
    let sql = sql!("(SELECT {}{})", value.unrounded().sql(), Sql::text(from));
    TypedExpr { node: TypedExprKind::Subquery { sql, reads_tables: !from.is_empty() }, ..value }
}

/// Converts a function argument to the value that MySQL would read back from a temporary table. With `rounds`,
/// a decimal is rounded to its display scale. The result of a conditional expression
/// becomes a plain string.
fn as_read_from_temp_table(value: TypedExpr, rounds: bool) -> TypedExpr {
    let digits = if rounds { DecimalScale::Declared } else { value.digits };
    let sql = if rounds { value.sql() } else { value.unrounded().sql() };
    let sql = match &value.node {
        _ if value.constant => return value,

        TypedExprKind::Conditional(_)
        | TypedExprKind::StringWithNumber(..)
        | TypedExprKind::TimeWithoutDate { .. }
        | TypedExprKind::TemporalString { .. } => {
            let as_text = value.has_own_numeric_value() && type_class(&value.ty) == TypeClass::Text;
            if as_text { sql!("my_text({})", sql) } else { sql }
        }
        TypedExprKind::SelectedJson { .. } | TypedExprKind::WidenedDate { .. } => sql,
        _ if digits == value.digits => return value,
        _ => sql,
    };
    TypedExpr { node: TypedExprKind::Computed(sql), digits, ..value }
}

impl Binder<'_> {
    /// Binds a call of an aggregate or window function.
    fn bind_aggregate(
        &mut self,
        call: &FunctionCall,
        function_kind: AggregateOrWindowKind,
    ) -> SqlResult<TypedExpr> {
        self.check_window_function_placement(call, function_kind)?;
        let here = self.scopes.len().saturating_sub(1);
        let use_counts: Vec<usize> = self.scopes.iter().map(|scope| scope.column_uses.len()).collect();
        let referenced_scopes = std::mem::take(&mut self.referenced_scopes);
        let outer = self.mode().in_aggregate;
        // Names in the arguments resolve to columns before select-list aliases.
        let alias_use =
            std::mem::replace(&mut self.scope_mut().alias_lookup, SelectAliasPriority::AfterColumns);
        let mode = BindMode { in_aggregate: call.over.is_none(), ..self.mode().clone() };
        let (value, owner_scope, at) =
            self.with_mode(mode, |binder| binder.place_aggregate(call, function_kind))?;
        self.scope_mut().alias_lookup = alias_use;
        self.referenced_scopes |= referenced_scopes;
        if outer && at < here {
            // This aggregate is nested in another. Tell the enclosing aggregate that it uses a value of the
            // query just inside the one that owns this aggregate.
            self.referenced_scopes = referenced_scopes | 1 << (at + 1).min(63);
        }
        let Some(scope) = self.scopes.get_mut(at) else { return Ok(value) };
        if call.over.is_some() {
            return Ok(value);
        }
        if at > owner_scope && at != here || outer && at == here {
            return Err(SqlError::misused_aggregate());
        }
        scope.column_uses.truncate(use_counts[at]);
        scope.has_aggregates = true;
        // Wrap an outer query's aggregate in a subquery, because SQLite then accepts it even in clauses that
        // allow no aggregates.
        Ok(if at < here { wrap_in_subquery(value, "") } else { value })
    }

    /// Binds the call for the query that computes it. Also returns the scope of the query that owns the aggregate, and
    /// that of the query that computes it.
    fn place_aggregate(
        &mut self,
        call: &FunctionCall,
        function_kind: AggregateOrWindowKind,
    ) -> SqlResult<(TypedExpr, usize, usize)> {
        let here = self.scopes.len().saturating_sub(1);
        let mut value = self.bind_aggregate_call(call, function_kind, None)?;
        // An aggregate belongs to the innermost query whose columns it references.
        let named = self.referenced_scopes & (u64::MAX >> (63 - here.min(63)));
        let owner_scope =
            if call.over.is_some() { here } else { named.checked_ilog2().map_or(here, |at| at as usize) };
        // If the query that owns the aggregate is in a clause that allows no aggregates, such as WHERE, the
        // aggregate belongs to the next inner query that allows one.
        let allows_aggregates = |scope: &Scope| scope.targets.is_empty() && !scope.clause.selects_rows();
        let is_allowed_at = |at: &usize| self.scopes.get(*at).is_none_or(allows_aggregates);
        // An aggregate that references no columns may also belong to an enclosing query.
        let outer_scopes = if named == 0 { 0..owner_scope } else { 0..0 };
        let at = (owner_scope..=here)
            .find(is_allowed_at)
            .or_else(|| outer_scopes.rev().find(is_allowed_at))
            .ok_or_else(SqlError::misused_aggregate)?;
        if at == here && owner_scope < here {
            value = self.bind_aggregate_of_outer_columns(call, function_kind)?;
        }
        if at < owner_scope {
            // Reference a column of the enclosing query, so that SQLite assigns the aggregate to that query.
            let mut columns = self.scopes[at].tables.iter().flat_map(|table| &table.columns);
            let column = columns.next().map(|column| column.sql.clone());
            value = match (column, call.star) {
                (Some(column), false) => self.bind_aggregate_call(call, function_kind, Some(&column))?,
                (Some(column), true) => value.with_sql(sql!("count(iif({} IS NULL,1,1))", column)),
                (None, true) => return Err(SqlError::misused_aggregate()),
                (None, false) => value,
            };
        }
        Ok((value, owner_scope, at))
    }

    /// Rejects a window function without OVER (error 3579) or in a clause that does not allow one (3593).
    fn check_window_function_placement(
        &self,
        call: &FunctionCall,
        function_kind: AggregateOrWindowKind,
    ) -> SqlResult<()> {
        if function_kind == AggregateOrWindowKind::Window && call.over.is_none() {
            return Err(SqlError::new(
                ER_WINDOW_NO_SUCH_WINDOW,
                format!("Window function '{}' cannot be used without a window", call.name),
            ));
        }
        let is_allowed_here =
            !self.mode().in_aggregate && matches!(self.scope().clause, Clause::SelectList | Clause::OrderBy);
        let misplaced = (call.over.is_some() && !is_allowed_here).then(|| call.name.clone());
        let misplaced = misplaced.or_else(|| call.args.iter().find_map(find_window_function));
        match misplaced {
            Some(name) => Err(SqlError::window_invalid_window_func_use(&name)),
            None => Ok(()),
        }
    }

    /// Binds an aggregate of the current query that references only outer columns. SQLite would otherwise
    /// assign it to the outer query.
    fn bind_aggregate_of_outer_columns(
        &mut self,
        call: &FunctionCall,
        function_kind: AggregateOrWindowKind,
    ) -> SqlResult<TypedExpr> {
        let anchor_column = self
            .scope()
            .tables
            .iter()
            .flat_map(|table| &table.columns)
            .next()
            .map(|column| column.sql.clone());
        let none = anchor_column.is_none();
        let value = self.bind_aggregate_call(
            call,
            function_kind,
            Some(&anchor_column.unwrap_or_else(|| sql!("one.c"))),
        )?;
        Ok(if none { wrap_in_subquery(value, " FROM (SELECT 1 AS c) AS one") } else { value })
    }

    /// Binds the arguments and builds the call. If `anchor_column` is given, an argument is made to reference
    /// it, which ties the aggregate to that column's query.
    fn bind_aggregate_call(
        &mut self,
        call: &FunctionCall,
        function_kind: AggregateOrWindowKind,
        anchor_column: Option<&Sql>,
    ) -> SqlResult<TypedExpr> {
        let over = call.over.as_ref().map(|w| self.bind_over(w)).transpose()?;
        if call.star {
            if call.name != "count" {
                return Err(SqlError::syntax(")", 1));
            }
            let over = over.unwrap_or_default();
            return Ok(TypedExpr::new(sql!("count(*){}", over), ColumnType::BIGINT).not_null());
        }
        let window_scopes = std::mem::take(&mut self.referenced_scopes);
        let mut args = call.args.iter().map(|a| self.bind_expr(a)).collect::<SqlResult<Vec<_>>>()?;
        let reads_rows = (self.referenced_scopes.trailing_zeros() as usize) < self.scopes.len()
            || call.args.iter().any(has_aggregate);
        self.referenced_scopes |= window_scopes;
        if let Some(anchor_column) = anchor_column {
            let is_value = |arg: &TypedExpr| arg.is_literal() || arg.is_parameter();
            let position = args.iter().position(|arg| !is_value(arg)).unwrap_or(0);
            if let Some(arg) = args.get_mut(position) {
                let sql = sql!("iif({} IS NULL,{},{})", anchor_column, arg.sql(), arg.sql());
                *arg = arg.clone().with_sql(sql);
            }
        }
        if (over.is_some() || call.distinct) && reads_rows {
            // MySQL first writes the rows to a temporary table, which rounds decimals to their display scale and turns
            // the results of IF and CASE into plain strings. For `n = 2`, `SUM(DISTINCT n / 3) * 3` is 2.0001, whereas
            // `SUM(n / 3) * 3` is 2.0000.
            let rounds = over.is_some() || matches!(&*call.name, "sum" | "avg");
            args = args.into_iter().map(|arg| as_read_from_temp_table(arg, rounds)).collect();
        }
        if function_kind == AggregateOrWindowKind::Window {
            self.check_window_count_argument(call, &args)?;
            return Ok(self.bind_window_function(call, &args, &over.unwrap_or_default()));
        }
        if args.is_empty() {
            return Err(argument_count_error(&call.name));
        }
        // DISTINCT does not affect the result of MIN or MAX.
        let distinct = call.distinct && !(over.is_some() && matches!(call.name.as_str(), "min" | "max"));
        if over.is_some() && (distinct || call.name == "group_concat") {
            return Err(match distinct {
                true => SqlError::unsupported("<window function>(DISTINCT ..)"),
                false => SqlError::unsupported(format!("{} as window function", call.name)),
            });
        }
        self.bind_aggregate_function(call, &args, &over.unwrap_or_default())
    }

    fn bind_aggregate_function(
        &mut self,
        call: &FunctionCall,
        args: &[TypedExpr],
        over: &Sql,
    ) -> SqlResult<TypedExpr> {
        let first = &args[0];
        let distinct = Sql::text(if call.distinct { "DISTINCT " } else { "" });
        Ok(match call.name.as_str() {
            "count" => {
                let operand = self.count_argument_sql(call, args);
                TypedExpr::new(sql!("count({}{}){}", distinct, operand, over), ColumnType::BIGINT).not_null()
            }
            "sum" | "avg" => self.bind_sum_or_avg(call, first, over),

            "min" | "max" => self.bind_min_max(call, first, over)?,
            "group_concat" => self.bind_group_concat(call, args)?,
            "bit_and" | "bit_or" | "bit_xor"
                if type_class(&first.ty) == TypeClass::Blob && !first.is_literal() && over.is_empty() =>
            {
                let length = max_char_length(&first.ty);
                let none = if call.name == "bit_and" { "FF" } else { "00" }.repeat(length.min(511) as usize);
                let sql = sql!("ifnull(my_binary_{}({}),x'{}')", &call.name[4..], first.sql(), none);
                TypedExpr::new(sql, ColumnType::VarBinary(length)).not_null()
            }
            "bit_and" | "bit_or" | "bit_xor" => {
                let sql = sql!("my_{}({}){}", call.name.as_str(), first.as_bitwise_operand(), over);
                TypedExpr::new(sql, ColumnType::BIGINT_UNSIGNED).not_null()
            }
            "json_arrayagg" | "json_objectagg" => {
                if args.len() != 1 + usize::from(call.name == "json_objectagg") {
                    return Err(argument_count_error(&call.name));
                }
                let (sql_function, args) = match args {
                    [_] => ("json_group_array", args.to_vec()),
                    _ => ("json_group_object", with_text_keys(args.to_vec())),
                };
                let list = self.json_argument_list(&args, &call.args);
                TypedExpr::new(sql!("{}({}){}", sql_function, list, over), ColumnType::Json)
            }
            name => {
                let sql_function = match name {
                    "std" | "stddev" | "stddev_pop" => "stddev_pop",
                    "stddev_samp" => "stddev_samp",
                    "var_samp" => "var_samp",
                    _ => "var_pop",
                };
                TypedExpr::new(
                    sql!(
                        "{}_{}({}{}){}",
                        float_aggregate_prefix(over),
                        sql_function,
                        distinct,
                        first.as_real(),
                        over
                    ),
                    ColumnType::DOUBLE,
                )
            }
        })
    }

    /// Binds MIN or MAX.
    fn bind_min_max(&mut self, call: &FunctionCall, value: &TypedExpr, over: &Sql) -> SqlResult<TypedExpr> {
        let number = self
            .is_computed_from_parameters(&call.args[0])
            .then(|| TypedExpr::new(value.as_real(), ColumnType::DOUBLE));
        let value = number.as_ref().unwrap_or(value);
        if value.ty == ColumnType::Json {
            let sql = sql!("json_{}({}){}", call.name.as_str(), value.sql(), over);
            return Ok(TypedExpr::new(sql, ColumnType::Json));
        }
        if type_class(&value.ty) == TypeClass::Text {
            self.require_common_collation(&[value, value], &call.name, true)?;
        }
        let exact = value.unrounded().sql();
        let sql = sql!("{}({}{}){}", call.name.as_str(), &exact, collate_suffix(value), over);
        let mut result =
            TypedExpr::from_node(TypedExprKind::SelectedOperand(sql), returned_argument_type(&value.ty))
                .with_scale_of(std::slice::from_ref(value));
        if value.ty == ColumnType::Year && !over.is_empty() {
            result.ty = ColumnType::INT;
        } else if !over.is_empty() {
            result.ty = match result.ty {
                ColumnType::Bit(_) => ColumnType::BIGINT_UNSIGNED,
                ty => window_result_type(ty),
            };
        }
        if over.is_empty() && (result.ty != value.ty || matches!(value.ty, ColumnType::Char { .. })) {
            // A column created from the result gets the type of the argument.
            (result.length, result.stored_type) = (Some(max_char_length(&value.ty)), Some(value.ty.clone()));
        }
        Ok(result.with_combined_coercibility(std::slice::from_ref(value)))
    }

    fn count_argument_sql(&self, call: &FunctionCall, args: &[TypedExpr]) -> Sql {
        if let [only] = args {
            if call.distinct && only.ty == ColumnType::Json {
                return only.json_sort_key();
            }
            let suffix = if call.distinct { collate_suffix(only) } else { Sql::default() };
            return sql!("{}{}", only.sql(), suffix);
        }
        // COUNT with several arguments combines them into one key, which is NULL if any argument is NULL.
        let part = |arg: &TypedExpr| match arg.ty {
            ColumnType::Json => sql!("{},'BINARY'", arg.json_sort_key()),
            _ => sql!("{},'{}'", arg.sql(), arg.ty.sqlite_collation()),
        };
        sql!("distinct_key({})", Sql::join(args.iter().map(part), ","))
    }

    fn bind_sum_or_avg(&self, call: &FunctionCall, arg: &TypedExpr, over: &Sql) -> TypedExpr {
        let number = arg.as_arithmetic_operand();
        let distinct = Sql::text(if call.distinct { "DISTINCT " } else { "" });
        let (precision, scale) = operand_precision_and_scale(&number);
        let exact = matches!(type_class(&number.ty), TypeClass::Int | TypeClass::Decimal);
        let suffix = if call.distinct { collate_suffix(&number) } else { Sql::default() };
        let operand = sql!("{}{}{}", distinct, number.sql(), suffix);
        let more = self.div_precision_increment();
        if !exact {
            let sql =
                sql!("{}_{}_real({}){}", float_aggregate_prefix(over), call.name.as_str(), operand, over);
            let more = if call.name == "avg" { u32::from(more) } else { 0 };
            let Some(digits) = fixed_scale(&number.ty).map(|digits| digits + more) else {
                return TypedExpr::new(sql, ColumnType::DOUBLE);
            };
            let ty = ColumnType::Double {
                unsigned: false,
                digits: Some((17 + digits as u8, digits as u8)),
                zerofill: false,
            };
            return TypedExpr::new(sql!("num_round({},{})", sql, digits), ty);
        }
        if call.name == "sum" {
            let ty = decimal(u32::from(precision) + 22, u32::from(scale));
            let sql = sql!("my_sum({}){}", operand, over);
            return TypedExpr::new(sql, ty).with_scale_of(std::slice::from_ref(arg));
        }
        let result = (u32::from(scale) + u32::from(more)).min(30);
        let ty = decimal(u32::from(precision) + u32::from(more), result);
        // SQLite allows a DISTINCT aggregate only one argument, so the result's scale is passed to the
        // enclosing `dec_average` call instead.
        let digits = quotient_scale(scale, 0, more);
        let average = TypedExpr::new(sql!("dec_average(my_average({}){},{})", operand, over, digits), ty)
            .with_extended_scale();
        // MySQL reads an average as an integer through a double, and so rounds half to even. For the values 2 and 3,
        // `AVG(n) | 0` is 2, whereas `2.5 | 0` is 3.
        if over.is_empty() {
            average.with_integer(|average| sql!("to_bits({})", average.as_real()))
        } else {
            average
        }
    }

    fn bind_group_concat(&mut self, call: &FunctionCall, args: &[TypedExpr]) -> SqlResult<TypedExpr> {
        let separator = quote_text(call.separator.as_deref().unwrap_or(","));
        // With DISTINCT or ORDER BY, a BIT value is written as a decimal number, but the result is still binary. For
        // the value 65, `GROUP_CONCAT(b)` is `A`, and `GROUP_CONCAT(DISTINCT b)` is `65`.
        let sorted = call.distinct || !call.order_by.is_empty();
        let in_bytes = |arg: &TypedExpr| match arg.ty {
            ColumnType::Bit(_) if sorted => {
                TypedExpr::new(sql!("CAST({} AS TEXT)", arg.sql()), ColumnType::VarBinary(20))
            }
            _ => arg.bit_as_bytes(),
        };
        let mut args: Vec<TypedExpr> = args.iter().map(in_bytes).collect();
        unify_charsets(&mut args);
        // MySQL first writes a non-constant IF or CASE result to a temporary table, so it gets the scale of its
        // type instead of that of the selected branch.
        let text = |arg: &TypedExpr| {
            if !arg.constant && arg.branch_scale_sql().is_some() { arg.sql() } else { arg.as_string() }
        };
        let order = |arg: &TypedExpr| {
            if type_class(&arg.ty) == TypeClass::Double { "dec" } else { arg.ty.sqlite_collation() }
        };
        let values = Sql::join(args.iter().map(|arg| sql!("{},'{}'", text(arg), order(arg))), ",");
        let mode = match (call.distinct, call.order_by.is_empty()) {
            (false, _) => "all",
            (true, true) => "sorted",
            (true, false) => "distinct",
        };
        let mut terms = call.order_by.clone();
        // An integer in ORDER BY is the position of an argument.
        for term in &mut terms {
            if let ExprKind::Int(position) = term.expr.kind {
                let arg = usize::try_from(position)
                    .ok()
                    .and_then(|position| call.args.get(position.wrapping_sub(1)));
                let unknown = || SqlError::unknown_column(position.to_string(), Clause::OrderBy);
                term.expr = arg.ok_or_else(unknown)?.clone();
            }
        }
        let order = match terms.is_empty() {
            true => Sql::default(),
            // GROUP_CONCAT outputs rows with equal sort keys in reverse input order.
            false => sql!(" ORDER BY {},next_number() DESC", self.bind_order_terms(&terms)?),
        };
        let sql = sql!("my_group_concat({},'{}',{}{})", separator, mode, values, order);
        let max_length = self.ctx.session.variables.get_int("group_concat_max_len");
        let length = u32::try_from(max_length).unwrap_or(u32::MAX);
        let collation = self.common_collation(&args);
        let kind = LobKind::for_length(u64::from(length) * u64::from(collation.max_char_bytes()));
        if args.iter().any(TypedExpr::is_binary_string) {
            let kind = LobKind::for_length(length.into()).max(LobKind::Normal);
            return Ok(TypedExpr::new(sql!("CAST({} AS BLOB)", sql), ColumnType::Blob(kind)));
        }
        let result = self.derive_string_result(sql.clone(), length, &args);
        if result.collation().is_none() {
            return Ok(TypedExpr::new(sql, ColumnType::Blob(LobKind::Long)));
        }
        let ty = ColumnType::Text { kind: kind.max(LobKind::Normal), collation };
        Ok(TypedExpr { ty, length: Some(length), ..result })
    }

    /// Checks that the row count or offset of NTILE, LAG, LEAD or NTH_VALUE is known before execution and is
    /// in range.
    fn check_window_count_argument(&self, call: &FunctionCall, args: &[TypedExpr]) -> SqlResult<()> {
        let Some((counted, least)) = window_count_argument(call) else { return Ok(()) };
        let (Some(count), Some(written)) = (args.get(counted), call.args.get(counted)) else { return Ok(()) };
        let is_valid = match &written.kind {
            ExprKind::Param(number) => self.parameter_binding(*number) != ParameterBinding::Invalid,
            ExprKind::UserVar(name) => {
                let value = self.ctx.session.user_variable(name);
                matches!(value, Some(Value::Int(value)) if *value >= least)
            }
            ExprKind::Column { qualifier, name } if self.find_local_variable(qualifier, name).is_some() => {
                true
            }
            ExprKind::Column { name, .. } if call.name != "nth_value" => {
                return Err(SqlError::undeclared_variable(name));
            }
            _ => count.integer_literal().is_some_and(|value| value >= least),
        };
        if is_valid { Ok(()) } else { Err(SqlError::wrong_arguments(&call.name)) }
    }

    fn bind_window_function(&self, call: &FunctionCall, args: &[TypedExpr], over: &Sql) -> TypedExpr {
        if let ("lag" | "lead", [value, count, default]) = (call.name.as_str(), args) {
            let values = [value.clone(), default.clone()];
            let (ty, forms) = self.coerce_to_common_type(&values);
            let sql = sql!("{}({},{},{}){}", call.name.as_str(), &forms[0], count.sql(), &forms[1], over);
            return TypedExpr::new(sql, window_value_type(&ty)).with_combined_coercibility(&values);
        }
        let list = Sql::join(args.iter().map(TypedExpr::sql), ",");
        let signature = call.signature();
        let ty = match signature.map(|it| it.return_type) {
            Some(ReturnType::Unsigned) => ColumnType::BIGINT_UNSIGNED,
            Some(ReturnType::Double) => ColumnType::DOUBLE,
            _ => args.first().map_or(ColumnType::Null, |arg| window_value_type(&arg.ty)),
        };
        let mut result = TypedExpr::new(sql!("{}({}){}", call.name.as_str(), list, over), ty);
        result.nullable = signature.is_none_or(|it| it.metadata.nullable != Nullability::Never);
        result.with_combined_coercibility(&args[..args.len().min(1)])
    }
}

/// Returns ` COLLATE x`, or nothing if SQLite would already compare the value in the right collation.
pub(crate) fn collate_suffix(value: &TypedExpr) -> Sql {
    let collation = value.ty.sqlite_collation();
    match collation {
        _ if value.ty == ColumnType::Json => Sql::collation("json"),
        _ if value.implied_collation() == Some(collation) => Sql::default(),
        // Without an explicit BINARY, SQLite would use a COLLATE or a column's collation from inside the expression.
        "BINARY" if !value.sql().has_collate() && value.collation().is_none() => Sql::default(),
        collation => Sql::collation(collation),
    }
}

/// Returns the position and the smallest value of a window function's row count or offset.
fn window_count_argument(call: &FunctionCall) -> Option<(usize, i64)> {
    let signature = call.signature()?;
    (0..call.args.len()).find_map(|position| match signature.argument(position).parameter_context()? {
        ParameterContext::CountFrom(least) => Some((position, least)),
        _ => None,
    })
}
