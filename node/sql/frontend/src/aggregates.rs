//! Aggregates and window functions.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, IntKind, LobKind, Value};

use super::ast::{Call, Expr, ExprKind};
use super::binder::Binder;
use super::expression::quotient_digits;
use super::functions::wrong_count;
use super::scope::{AliasUse, Scope};
use super::sql::{Sql, quote_text, sql};
use super::typed::{Digits, Node, Typed};
use super::typing::{Class, class, decimal, fixed_digits, operand_digits, result_type, text_length};
use super::windows::function_of_window;

/// Functions of more than one row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Grouping {
    Aggregate,
    /// Of a window only.
    Window,
}

impl Grouping {
    pub(crate) fn of(name: &str) -> Option<Self> {
        match name {
            "count" | "sum" | "avg" | "min" | "max" | "group_concat" | "bit_and" | "bit_or" | "bit_xor"
            | "std" | "stddev" | "stddev_pop" | "stddev_samp" | "variance" | "var_pop" | "var_samp"
            | "any_value" | "json_arrayagg" | "json_objectagg" => Some(Self::Aggregate),
            "row_number" | "rank" | "dense_rank" | "lag" | "lead" | "ntile" | "first_value"
            | "last_value" | "nth_value" | "percent_rank" | "cume_dist" => Some(Self::Window),
            _ => None,
        }
    }
}

/// Whether an expression has an aggregate, but for its subqueries.
pub(crate) fn has_aggregate(expr: &Expr) -> bool {
    expr.calls(|call| call.over.is_none() && is_of_rows(call))
}

/// The same, functions of windows too.
pub(crate) fn looks_at_rows(expr: &Expr) -> bool {
    expr.calls(is_of_rows)
}

fn is_of_rows(call: &Call) -> bool {
    Grouping::of(&call.name).is_some() && call.name != "any_value"
}

/// What a window gives of an INT is a BIGINT, and of smaller ones an INT.
fn of_window(ty: ColumnType) -> ColumnType {
    match ty {
        ColumnType::Int { kind, unsigned, .. } => {
            let kind = if kind < IntKind::Int { IntKind::Int } else { IntKind::Big };
            ColumnType::Int { kind, unsigned, width: None }
        }
        other => other,
    }
}

/// An aggregate as a subquery of its own.
fn within(value: Typed, from: &'static str) -> Typed {
    let sql = sql!("(SELECT {}{})", value.exact().sql(), Sql::text(from));
    Typed { node: Node::Query { sql, reads: !from.is_empty() }, ..value }
}

/// A value that is stored before a function looks at it: with the digits that are shown if that is one of a window, and as a
/// text if it was chosen.
fn stored_first(value: Typed, over: bool) -> Typed {
    let digits = if over { Digits::Typed } else { value.digits };
    let sql = if over { value.sql() } else { value.exact().sql() };
    let sql = match &value.node {
        _ if value.constant => return value,
        Node::Choice(_) | Node::Numbered(..) | Node::Moment { .. } => {
            let as_text = value.has_own_number() && class(&value.ty) == Class::Text;
            if as_text { sql!("my_text({})", sql) } else { sql }
        }
        _ if digits == value.digits => return value,
        _ => sql,
    };
    Typed { node: Node::Computed(sql), digits, ..value }
}

impl Binder<'_> {
    /// An aggregate, or a function of a window.
    pub(crate) fn aggregate(&mut self, call: &Call, grouping: Grouping) -> SqlResult<Typed> {
        self.check_place(call, grouping)?;
        let here = self.scopes.len().saturating_sub(1);
        let seen: Vec<usize> = self.scopes.iter().map(|scope| scope.seen.len()).collect();
        let reached = std::mem::take(&mut self.reached);
        let outer = std::mem::replace(&mut self.in_aggregate, call.over.is_none());
        // Names inside are columns, never aliases of the select list.
        let alias_use = std::mem::replace(&mut self.scope_mut().alias_use, AliasUse::AfterColumns);
        let mut value = self.aggregate_of_args(call, grouping, None)?;
        // It is one of the innermost query whose columns it names.
        let named = self.reached & (u64::MAX >> (63 - here.min(63)));
        let of =
            if call.over.is_some() { here } else { named.checked_ilog2().map_or(here, |at| at as usize) };
        // Or, where that may have none, of the next within that may.
        let has_some =
            |scope: &Scope| scope.changed.is_empty() && !matches!(scope.place, "where clause" | "on clause");
        let may_have = |at: &usize| self.scopes.get(*at).is_none_or(has_some);
        // Without columns it may be one of a query around it as well.
        let around = if named == 0 { 0..of } else { 0..0 };
        let at = (of..=here)
            .find(may_have)
            .or_else(|| around.rev().find(may_have))
            .ok_or_else(SqlError::misused_aggregate)?;
        if at == here && of < here {
            value = self.aggregate_of_outer(call, grouping)?;
        }
        if at < of {
            // It names a column of that query, for SQLite to see whose it is.
            let mut columns = self.scopes[at].tables.iter().flat_map(|table| &table.columns);
            let column = columns.next().map(|column| column.sql.clone());
            value = match (column, call.star) {
                (Some(column), false) => self.aggregate_of_args(call, grouping, Some(&column))?,
                (Some(column), true) => value.written_as(sql!("count(iif({} IS NULL,1,1))", column)),
                (None, true) => return Err(SqlError::misused_aggregate()),
                (None, false) => value,
            };
        }
        self.scope_mut().alias_use = alias_use;
        self.in_aggregate = outer;
        self.reached |= reached;
        if outer && at < here {
            // To the aggregate around it, it is a value of a query further in.
            self.reached = reached | 1 << (at + 1).min(63);
        }
        let Some(scope) = self.scopes.get_mut(at) else { return Ok(value) };
        if call.over.is_some() {
            return Ok(value);
        }
        if at > of && at != here || outer && at == here {
            return Err(SqlError::misused_aggregate());
        }
        scope.seen.truncate(seen[at]);
        scope.aggregates |= call.name != "any_value";
        // Where SQLite would take none of this query, it takes one of a query around it.
        Ok(if at < here { within(value, "") } else { value })
    }

    /// 3579 and 3593.
    fn check_place(&self, call: &Call, grouping: Grouping) -> SqlResult<()> {
        if grouping == Grouping::Window && call.over.is_none() {
            return Err(SqlError::new(
                3579,
                format!("Window function '{}' cannot be used without a window", call.name),
            ));
        }
        let may_be_here = !self.in_aggregate && matches!(self.scope().place, "field list" | "order clause");
        let misplaced = (call.over.is_some() && !may_be_here).then(|| call.name.clone());
        let misplaced = misplaced.or_else(|| call.args.iter().find_map(function_of_window));
        match misplaced {
            Some(name) => Err(SqlError::window_invalid_window_func_use(&name)),
            None => Ok(()),
        }
    }

    /// An aggregate of this query that names columns of others only: to SQLite it would be one of theirs.
    fn aggregate_of_outer(&mut self, call: &Call, grouping: Grouping) -> SqlResult<Typed> {
        let own = self
            .scope()
            .tables
            .iter()
            .flat_map(|table| &table.columns)
            .next()
            .map(|column| column.sql.clone());
        let none = own.is_none();
        let value = self.aggregate_of_args(call, grouping, Some(&own.unwrap_or_else(|| sql!("one.c"))))?;
        Ok(if none { within(value, " FROM (SELECT 1 AS c) AS one") } else { value })
    }

    /// `own`: a column that its arguments are to name.
    fn aggregate_of_args(&mut self, call: &Call, grouping: Grouping, own: Option<&Sql>) -> SqlResult<Typed> {
        let over = call.over.as_ref().map(|w| self.over(w)).transpose()?;
        if call.star {
            if call.name != "count" {
                return Err(SqlError::syntax(")", 1));
            }
            let over = over.unwrap_or_default();
            return Ok(Typed::new(sql!("count(*){}", over), ColumnType::BIGINT).not_null());
        }
        let mut args = call.args.iter().map(|a| self.expr(a)).collect::<SqlResult<Vec<_>>>()?;
        if let Some(own) = own {
            let is_value = |arg: &Typed| arg.is_literal() || arg.is_parameter();
            let place = args.iter().position(|arg| !is_value(arg)).unwrap_or(0);
            if let Some(arg) = args.get_mut(place) {
                let sql = sql!("iif({} IS NULL,{},{})", own, arg.sql(), arg.sql());
                *arg = arg.clone().written_as(sql);
            }
        }
        if over.is_some() || call.distinct {
            // Rows are stored first: with the digits that are shown, and what was chosen as a text.
            args = args.into_iter().map(|arg| stored_first(arg, over.is_some())).collect();
        }
        if grouping == Grouping::Window {
            self.check_counted(call, &args)?;
            return Ok(self.window_function(call, &args, &over.unwrap_or_default()));
        }
        if args.is_empty() {
            return Err(wrong_count(&call.name));
        }
        // Whether the largest is there twice makes no difference.
        let distinct = call.distinct && !(over.is_some() && matches!(call.name.as_str(), "min" | "max"));
        if over.is_some() && (distinct || matches!(call.name.as_str(), "group_concat" | "any_value")) {
            return Err(match distinct {
                true => SqlError::unsupported("<window function>(DISTINCT ..)"),
                false => SqlError::unsupported(format!("{} as window function", call.name)),
            });
        }
        self.aggregate_function(call, &args, &over.unwrap_or_default())
    }

    fn aggregate_function(&mut self, call: &Call, args: &[Typed], over: &Sql) -> SqlResult<Typed> {
        let first = &args[0];
        let distinct = Sql::text(if call.distinct { "DISTINCT " } else { "" });
        Ok(match call.name.as_str() {
            "count" => {
                let operand = self.count_operand(call, args);
                Typed::new(sql!("count({}{}){}", distinct, operand, over), ColumnType::BIGINT).not_null()
            }
            "sum" | "avg" => self.sum_or_average(call, first, over),
            // Not an aggregate: without groups it is what each row has.
            "any_value" => match first.ty {
                ColumnType::Bit(_) => Typed::new(first.sql(), ColumnType::BIGINT_UNSIGNED),
                _ => first.clone(),
            },
            "min" | "max" => self.extreme_of_rows(call, first, over)?,
            "group_concat" => self.group_concat(call, args)?,
            "bit_and" | "bit_or" | "bit_xor"
                if class(&first.ty) == Class::Blob && !first.is_literal() && over.is_empty() =>
            {
                let length = text_length(&first.ty);
                let none = if call.name == "bit_and" { "FF" } else { "00" }.repeat(length.min(511) as usize);
                let sql = sql!("ifnull(my_binary_{}({}),x'{}')", &call.name[4..], first.sql(), none);
                Typed::new(sql, ColumnType::VarBinary(length)).not_null()
            }
            "bit_and" | "bit_or" | "bit_xor" => {
                let sql = sql!("my_{}({}){}", call.name.as_str(), first.bits(), over);
                Typed::new(sql, ColumnType::BIGINT_UNSIGNED).not_null()
            }
            "json_arrayagg" | "json_objectagg" => {
                if args.len() != 1 + usize::from(call.name == "json_objectagg") {
                    return Err(wrong_count(&call.name));
                }
                let ours =
                    if call.name == "json_arrayagg" { "json_group_array" } else { "json_group_object" };
                let list = self.json_list(args, &call.args);
                Typed::new(sql!("{}({}){}", ours, list, over), ColumnType::Json)
            }
            name => {
                let ours = match name {
                    "std" | "stddev" | "stddev_pop" => "my_stddev_pop",
                    "stddev_samp" => "my_stddev_samp",
                    "var_samp" => "my_var_samp",
                    _ => "my_var_pop",
                };
                Typed::new(sql!("{}({}{}){}", ours, distinct, first.real(), over), ColumnType::DOUBLE)
            }
        })
    }

    /// MIN and MAX.
    fn extreme_of_rows(&mut self, call: &Call, value: &Typed, over: &Sql) -> SqlResult<Typed> {
        if value.ty == ColumnType::Json {
            let sql = sql!("json_{}({}){}", call.name.as_str(), value.sql(), over);
            return Ok(Typed::new(sql, ColumnType::Json));
        }
        if class(&value.ty) == Class::Text {
            self.agreed_collation(&[value, value], &call.name, true)?;
        }
        let exact = value.exact().sql();
        let sql = sql!("{}({}{}){}", call.name.as_str(), &exact, collate_suffix(value), over);
        let mut result =
            Typed::of(Node::Picked(sql), result_type(&value.ty)).with_digits_of(std::slice::from_ref(value));
        if value.ty == ColumnType::Year {
            result.ty = ColumnType::INT;
        } else if !over.is_empty() {
            result.ty = match result.ty {
                ColumnType::Bit(_) => ColumnType::BIGINT_UNSIGNED,
                ty => of_window(ty),
            };
        }
        if over.is_empty() && (result.ty != value.ty || matches!(value.ty, ColumnType::Char { .. })) {
            // A column made of it is like the one that it is of.
            (result.length, result.stored_type) = (Some(text_length(&value.ty)), Some(value.ty.clone()));
        }
        Ok(result.with_coercibility_of(std::slice::from_ref(value)))
    }

    fn count_operand(&self, call: &Call, args: &[Typed]) -> Sql {
        if let [only] = args {
            let suffix = if call.distinct { collate_suffix(only) } else { Sql::default() };
            return sql!("{}{}", only.sql(), suffix);
        }
        // Several: one key of all of them, NULL if one is.
        let part = |arg: &Typed| sql!("{},'{}'", arg.sql(), arg.ty.sqlite_collation());
        sql!("distinct_key({})", Sql::join(args.iter().map(part), ","))
    }

    fn sum_or_average(&self, call: &Call, arg: &Typed, over: &Sql) -> Typed {
        let number = arg.operand();
        let distinct = Sql::text(if call.distinct { "DISTINCT " } else { "" });
        let (precision, scale) = operand_digits(&number);
        let exact = matches!(class(&number.ty), Class::Int | Class::Decimal) && !number.is_parameter();
        let suffix = if call.distinct { collate_suffix(&number) } else { Sql::default() };
        let operand = sql!("{}{}{}", distinct, number.sql(), suffix);
        let more = self.more_digits();
        if !exact {
            let sql = sql!("my_{}_real({}){}", call.name.as_str(), operand, over);
            let more = if call.name == "avg" { u32::from(more) } else { 0 };
            let Some(digits) = fixed_digits(&number.ty).map(|digits| digits + more) else {
                return Typed::new(sql, ColumnType::DOUBLE);
            };
            let ty = ColumnType::Double {
                unsigned: false,
                digits: Some((17 + digits as u8, digits as u8)),
                zerofill: false,
            };
            return Typed::new(sql!("num_round({},{})", sql, digits), ty);
        }
        if call.name == "sum" {
            let ty = decimal(u32::from(precision) + 22, u32::from(scale));
            let sql = sql!("my_sum({}){}", operand, over);
            return Typed::new(sql, ty).with_digits_of(std::slice::from_ref(arg));
        }
        let result = (u32::from(scale) + u32::from(more)).min(30);
        let ty = decimal(u32::from(precision) + u32::from(more), result);
        // DISTINCT allows one argument only: what is around it is told of the digits.
        let digits = quotient_digits(scale, 0, more);
        Typed::new(sql!("dec_average(my_average({}){},{})", operand, over, digits), ty).with_more_digits()
    }

    fn group_concat(&mut self, call: &Call, args: &[Typed]) -> SqlResult<Typed> {
        let separator = quote_text(call.separator.as_deref().unwrap_or(","));
        // What is sorted is a number, but its text is binary still.
        let sorted = call.distinct || !call.order_by.is_empty();
        let in_bytes = |arg: &Typed| match arg.ty {
            ColumnType::Bit(_) if sorted => {
                Typed::new(sql!("CAST({} AS TEXT)", arg.sql()), ColumnType::VarBinary(20))
            }
            _ => arg.bit_as_bytes(),
        };
        let args: Vec<Typed> = args.iter().map(in_bytes).collect();
        let (value, collation) = match args.as_slice() {
            // What differs from row to row is stored first, with the digits of its type.
            [only] if !only.constant && only.own_digits().is_some() => {
                (only.sql(), only.ty.sqlite_collation())
            }
            [only] => (only.text(), only.ty.sqlite_collation()),
            _ => {
                let all = sql!("group_concat_row({})", Sql::join(args.iter().map(Typed::sql), ","));
                (all, self.common_collation(&args).sqlite_name())
            }
        };
        // The collation in which values are the same, and in which they come if nothing else is said.
        let distinct = match (call.distinct, call.order_by.is_empty()) {
            (false, _) => String::new(),
            (true, true) => collation.to_owned(),
            (true, false) => format!("={collation}"),
        };
        let mut terms = call.order_by.clone();
        // A number means one of the arguments.
        for term in &mut terms {
            if let ExprKind::Int(place) = term.expr.kind {
                let arg = usize::try_from(place).ok().and_then(|place| call.args.get(place.wrapping_sub(1)));
                let unknown = || SqlError::unknown_column(place.to_string(), "order clause");
                term.expr = arg.ok_or_else(unknown)?.clone();
            }
        }
        let order = match terms.is_empty() {
            true => Sql::default(),
            // Of equal ones the last comes first.
            false => sql!(" ORDER BY {},next_number() DESC", self.order_terms(&terms)?),
        };
        let sql = sql!("my_group_concat({},{},'{}'{})", value, separator, distinct, order);
        let most = self.ctx.session.variables.number("group_concat_max_len");
        let length = u32::try_from(most).unwrap_or(u32::MAX);
        let collation = self.common_collation(&args);
        let kind = LobKind::of_bytes(u64::from(length) * u64::from(collation.character_bytes()));
        let is_binary = |arg: &Typed| class(&arg.ty) == Class::Blob && !arg.is_of_nulls();
        if args.iter().any(is_binary) {
            let kind = LobKind::of_bytes(length.into()).max(LobKind::Normal);
            return Ok(Typed::new(sql!("CAST({} AS BLOB)", sql), ColumnType::Blob(kind)));
        }
        let result = self.text_result(sql.clone(), length, &args);
        if result.collation().is_none() {
            return Ok(Typed::new(sql, ColumnType::Blob(LobKind::Long)));
        }
        let ty = ColumnType::Text { kind: kind.max(LobKind::Normal), collation };
        Ok(Typed { ty, length: Some(length), ..result })
    }

    /// How many rows a window function is about is known before there are any.
    fn check_counted(&self, call: &Call, args: &[Typed]) -> SqlResult<()> {
        let (counted, least) = match call.name.as_str() {
            "ntile" => (0, 1),
            "lag" | "lead" => (1, 0),
            "nth_value" => (1, 1),
            _ => return Ok(()),
        };
        let (Some(count), Some(written)) = (args.get(counted), call.args.get(counted)) else { return Ok(()) };
        let known = match &written.kind {
            ExprKind::Param(_) => true,
            ExprKind::UserVar(name) => {
                let value = self.ctx.session.user_variables.get(name);
                matches!(value, Some(Value::Int(value)) if *value >= least)
            }
            ExprKind::Column { qualifier, name } if self.local(qualifier, name).is_some() => true,
            ExprKind::Column { name, .. } if call.name != "nth_value" => {
                return Err(SqlError::undeclared(name));
            }
            _ => count.integer().is_some_and(|value| value >= least),
        };
        if known { Ok(()) } else { Err(SqlError::wrong_arguments(&call.name)) }
    }

    fn window_function(&self, call: &Call, args: &[Typed], over: &Sql) -> Typed {
        let list = Sql::join(args.iter().map(Typed::sql), ",");
        let ty = match call.name.as_str() {
            "row_number" | "rank" | "dense_rank" | "ntile" => ColumnType::BIGINT_UNSIGNED,
            "percent_rank" | "cume_dist" => ColumnType::DOUBLE,
            _ => match args.first().map(|arg| &arg.ty) {
                Some(ColumnType::Bit(_)) => ColumnType::BIGINT_UNSIGNED,
                ty => ty.map_or(ColumnType::Null, |ty| of_window(result_type(ty))),
            },
        };
        let mut result = Typed::new(sql!("{}({}){}", call.name.as_str(), list, over), ty);
        let own = ["row_number", "rank", "dense_rank", "ntile", "percent_rank", "cume_dist"];
        result.nullable = !own.contains(&call.name.as_str());
        result.with_coercibility_of(&args[..args.len().min(1)])
    }
}

/// ` COLLATE x`, where SQLite would not compare the value so by itself.
pub(crate) fn collate_suffix(value: &Typed) -> Sql {
    let own = value.ty.sqlite_collation();
    match own {
        _ if value.implied_collation() == Some(own) => Sql::default(),
        // One that is named within would count.
        "BINARY" if !value.sql().collates() => Sql::default(),
        own => Sql::collation(own),
    }
}
