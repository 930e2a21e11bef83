//! Binding of IN, ANY and ALL, with value lists and subqueries.

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, Query, QueryBody, SelectListItem};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::dates::{invalid_date_as_zero, is_date};
use super::join_as_balanced_tree;
use super::numbers::fits_sqlite_integer;
use super::rows::row_elements;
use super::years::{as_year, treat_year_as_integer};
use crate::binder::Binder;
use crate::expression::aggregates::collate_suffix;
use crate::expression::coerce::numeric_suffix_tolerance;
use crate::expression::type_rules::{TypeClass, is_enum_or_set, type_class};
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::mode::Usage;
use crate::sql::{Sql, sql};

fn reject_limit(query: &Query) -> SqlResult<()> {
    match query.limit {
        Some(_) => Err(SqlError::unsupported("LIMIT & IN/ALL/ANY/SOME subquery")),
        None => Ok(()),
    }
}

fn has_variable_items(items: &[TypedExpr]) -> bool {
    items.len() > 1 && items.iter().any(|item| !item.constant && !item.is_parameter())
}

/// If the IN list of a TIME is not constant, its strings are read as times. `t IN ('0:20:24', string_column)` matches
/// `00:20:24`.
fn read_strings_as_times(operands: &mut [TypedExpr]) {
    if let [value, items @ ..] = operands
        && type_class(&value.ty) == TypeClass::Time
        && has_variable_items(items)
        && !items.iter().any(is_date)
    {
        for text in items.iter_mut().filter(|item| is_character_string(item)) {
            *text = TypedExpr::new(sql!("listed_time({})", text.sql()), ColumnType::Time(6));
        }
    }
}

/// If an IN list is not constant, its integers are compared by bit pattern, regardless of signedness. For the largest
/// BIGINT UNSIGNED, `u IN (-1, n)` is true, but `u IN (-1, 2)` is false.
fn is_compared_by_bits(left: &TypedExpr, item: &TypedExpr) -> bool {
    [left, item].iter().all(|side| type_class(&side.ty) == TypeClass::Int)
        && (left.ty.can_exceed_i64() || item.ty.can_exceed_i64())
}

fn is_character_string(value: &TypedExpr) -> bool {
    type_class(&value.ty) == TypeClass::Text && !is_enum_or_set(&value.ty) && value.ty != ColumnType::Json
}

/// Converts a string to a number for comparison with a subquery, without a warning if it is not numeric.
fn to_number_without_warning(text: &TypedExpr, other_operand: &TypedExpr) -> TypedExpr {
    let known = !text.is_literal();
    if !(known && is_character_string(text) && type_class(&other_operand.ty).is_number())
        || text.has_own_numeric_value()
    {
        return text.clone();
    }
    let sql_function = if fits_sqlite_integer(other_operand) { "whole_num" } else { "my_num" };
    TypedExpr::new(sql!("{}({},'all')", sql_function, text.sql()), ColumnType::DOUBLE)
}

/// Returns whether an operand may have several columns, judging by its syntax.
pub(super) fn may_be_row_valued(operand: &Expr) -> bool {
    match &operand.kind {
        ExprKind::Row(_) => true,
        ExprKind::Subquery(query) => match &query.body {
            QueryBody::Select(select) => {
                select.items.len() > 1 || matches!(select.items.first(), Some(SelectListItem::Star(_)))
            }
            _ => false,
        },
        _ => false,
    }
}

impl Binder<'_> {
    /// Binds `x IN (a, b, …)`.
    pub(crate) fn bind_in_list(
        &mut self,
        value: &Expr,
        items: &[Expr],
        not: bool,
        usage: Usage,
    ) -> SqlResult<TypedExpr> {
        let prefix = if not { "NOT " } else { "" };
        if let ExprKind::Row(row) = &value.kind {
            let width = |item: &Expr| if let ExprKind::Row(row) = &item.kind { row.len() } else { 0 };
            let is_flat = row.iter().all(|element| width(element) == 0);
            let parts = match items.len() > 1 && is_flat && items.iter().all(|item| width(item) == row.len())
            {
                true => self.bind_row_in_list(row, items, usage)?,
                false => {
                    let same = |item| {
                        self.bind_comparison(BinaryOp::Equal, value, item, usage).map(|test| test.sql())
                    };
                    items.iter().map(same).collect::<SqlResult<Vec<_>>>()?
                }
            };
            return Ok(TypedExpr::new(
                sql!("({}({}))", prefix, join_as_balanced_tree(parts, " OR ")),
                ColumnType::BIGINT,
            ));
        }
        let mut all = vec![self.bind_expr(value)?];
        for item in items {
            all.push(self.bind_expr(item)?);
        }
        super::booleans_as_json(&mut all, std::iter::once(value).chain(items));
        if let [value, items @ ..] = &mut all[..] {
            items.iter_mut().for_each(|item| item.inherit_collation(value));
        }
        let several = items.len() > 1;
        if several {
            self.binary_operands_as_strings(&mut all);
        } else if super::dates::converts_constants(&all[0]) {
            all[1] = self.fold_string_constant(&all[1]);
        }
        if let ([one, other], [item]) = (all.as_slice(), items) {
            let (one, other) = self.truncate_string_to_date([value, item], one.clone(), other.clone());
            all = vec![one, other];
        }
        if several && is_date(&all[0]) && !all.iter().any(|item| type_class(&item.ty).is_number()) {
            self.require_common_collation(&all, " IN ", true)?;
        }
        // Keep the left operand as it was before conversion. Numeric list items are compared with that value,
        // whatever the types of the other items.
        let mut value = all[0].clone();
        treat_year_as_integer(&mut value);
        self.unify_operand_collations(&mut all, " IN ")?;
        if self.can_fold_to_null(&all[0]) {
            return Ok(TypedExpr::null(ColumnType::BIGINT));
        }
        if several {
            read_strings_as_times(&mut all);
            self.unify_temporal_operands(&mut all);
            all = all.iter().map(|item| invalid_date_as_zero(item, &all[0], self.zero_dates())).collect();
        }
        let (left, items) = (all.remove(0), all);
        let pairs = self.coerce_in_list_pairs(&value, &left, &items)?;
        // SQLite takes the collation of IN only from the left operand.
        let plain = left.is_literal() || left.is_parameter();
        let known = pairs.iter().zip(&items).filter(|(_, item)| !item.is_null_literal());
        let same = !plain && known.into_iter().all(|(pair, _)| pair.0 == pairs[0].0);
        let sql = if same {
            let list = Sql::join(pairs.iter().map(|pair| pair.1.clone()), ",");
            sql!("({} {}IN ({}))", &pairs[0].0, prefix, list)
        } else {
            let list = pairs.iter().map(|(l, r)| sql!("({} = {})", l, r)).collect();
            sql!("({}({}))", prefix, join_as_balanced_tree(list, " OR "))
        };
        Ok(TypedExpr::new(sql, ColumnType::BIGINT))
    }

    /// Coerces the left operand and each list item for comparison. `value` is the left operand to use for
    /// numeric items, and `left` for all others.
    fn coerce_in_list_pairs(
        &mut self,
        value: &TypedExpr,
        left: &TypedExpr,
        items: &[TypedExpr],
    ) -> SqlResult<Vec<(Sql, Sql)>> {
        if items.iter().any(|item| item.ty == ColumnType::Json) {
            return Ok(items.iter().map(|item| value.json_comparison_keys(item)).collect());
        }
        let varies = has_variable_items(items);
        let mut pairs = Vec::with_capacity(items.len());
        for item in items {
            let left = if type_class(&item.ty).is_number() { value } else { left };
            pairs.push(match varies && is_compared_by_bits(left, item) {
                true => (left.as_bitwise_operand(), item.as_bitwise_operand()),
                false => self.coerce_for_comparison(left, item)?,
            });
        }
        Ok(pairs)
    }

    /// Compares a row with each row of an IN list. The left row determines the comparison types. For the integer 2,
    /// `(n, n) IN ((2.4, 2), (0, 0))` is true, but `(n, n) = (2.4, 2)` is false.
    fn bind_row_in_list(&mut self, row: &[Expr], items: &[Expr], usage: Usage) -> SqlResult<Vec<Sql>> {
        let mut columns = Vec::new();
        for (at, value) in row.iter().enumerate() {
            let others = items.iter().map(|item| &row_elements(item)[at]);
            let mut column = Vec::new();
            for part in std::iter::once(value).chain(others) {
                column.push(self.bind_expr(part)?.json_as_text());
            }
            column =
                column.iter().map(|item| invalid_date_as_zero(item, &column[0], self.zero_dates())).collect();
            columns.push(column);
        }
        let varies = columns.iter().any(|column| has_variable_items(&column[1..]));
        let mut parts = Vec::new();
        for item in 1..=items.len() {
            let of_left = &mut |binder: &mut Self, op, at: usize| {
                let left: &TypedExpr = &columns[at][0];
                let right = binder.coerce_to_left_type(left, columns[at][item].clone());
                if varies && is_compared_by_bits(left, &right) {
                    return Ok(sql!("({} = {})", left.as_bitwise_operand(), right.as_bitwise_operand()));
                }
                binder.compare_values(op, left, &right).map(|test| test.sql())
            };
            parts.push(self.compare_rows(BinaryOp::Equal, row.len(), usage, of_left)?.sql());
        }
        Ok(parts)
    }

    /// Binds `x IN (SELECT …)` or `(a, b) IN (SELECT …)`.
    pub(crate) fn bind_in_subquery(
        &mut self,
        value: &Expr,
        query: &Query,
        not: bool,
    ) -> SqlResult<TypedExpr> {
        reject_limit(query)?;
        // If the left operand is a row subquery, it is evaluated first, as a derived table.
        let mut row = None;
        let values: Vec<TypedExpr> = match &value.kind {
            ExprKind::Subquery(query) if may_be_row_valued(value) => {
                let selected = self.bind_compared_subquery(query)?;
                let alias = self.new_alias("s");
                let column = |(n, meta)| TypedExpr::derived_column(&alias, n, meta);
                let values = selected.columns.iter().enumerate().map(column).collect();
                row = Some(sql!("({}) AS {}", selected.sql, &alias));
                values
            }
            _ => {
                row_elements(value).iter().map(|item| self.bind_expr(item)).collect::<SqlResult<Vec<_>>>()?
            }
        };
        let selected = self.bind_semijoin_subquery(query, !not && self.scope().clause.selects_rows())?;
        if selected.columns.len() != values.len() {
            return Err(SqlError::operand_columns(values.len()));
        }
        let alias = self.new_alias("s");
        let (mut left, mut right, mut is_unconverted) =
            (Vec::new(), Vec::new(), selected.utc_columns.is_empty());
        for (n, (value, column)) in values.iter().zip(&selected.columns).enumerate() {
            let is_column = !column.org_name.is_empty();
            let mut other = TypedExpr::derived_column(&alias, n, column);
            self.check_collations_compatible(&[value, &other], "=")?;
            let one = to_number_without_warning(value, &other);
            if is_column && is_character_string(&other) && type_class(&value.ty).is_number() {
                let sql_function = if fits_sqlite_integer(value) { "whole_num" } else { "my_num" };
                let number = sql!(
                    "{}({}{})",
                    sql_function,
                    other.sql(),
                    numeric_suffix_tolerance(&other.ty, is_column)
                );
                other = TypedExpr::new(number, ColumnType::DOUBLE);
            }
            let own = other.sql();
            let utc = selected.utc_columns.iter().find(|utc| utc.ordinal == n && value.ty == other.ty);
            let utc_keys = utc.and_then(|utc| self.merged_utc_column(value)?.join_with(utc.in_query(&alias)));
            let (mut l, r) = match utc_keys.or_else(|| one.separate_json_keys(&other)) {
                Some(keys) => keys,
                None => self.coerce_for_comparison(&one, &other)?,
            };
            if selected.sql.has_collate() && l.trailing_collation().is_none() {
                // SQLite would otherwise apply a COLLATE from inside the subquery to this comparison.
                l = l.collate(one.implied_collation().unwrap_or("BINARY"));
            }
            is_unconverted &= n == 0 && other.is_column() && r == own;
            left.push(l);
            right.push(r);
        }
        let not = if not { "NOT " } else { "" };
        let list = match is_unconverted {
            true => selected.sql,
            false => sql!("SELECT {} FROM ({}) AS {}", Sql::join(right, ","), selected.sql, alias),
        };
        let test = sql!("(({}) {}IN ({}))", Sql::join(left, ","), not, list);
        let test = match row {
            Some(row) => sql!("(SELECT only_row({}) FROM {})", test, row),
            None => test,
        };
        Ok(TypedExpr::new(test, ColumnType::BIGINT))
    }

    /// Binds `x op ALL (SELECT …)` or `x op ANY (SELECT …)`.
    pub(crate) fn bind_quantified(
        &mut self,
        op: BinaryOp,
        value: &Expr,
        all: bool,
        query: &Query,
    ) -> SqlResult<TypedExpr> {
        match (op, all) {
            (BinaryOp::Equal, false) => return self.bind_in_subquery(value, query, false),
            (BinaryOp::NotEqual, true) => return self.bind_in_subquery(value, query, true),
            _ => {}
        }
        reject_limit(query)?;
        let left = self.bind_expr(value)?;
        let selected = self.bind_compared_subquery(query)?;
        let [column] = selected.columns.as_slice() else { return Err(SqlError::operand_columns(1)) };
        let alias = self.new_alias("s");
        let mut other = TypedExpr::derived_column(&alias, 0, column);
        let left = as_year(&left, &other).filter(|_| !column.org_name.is_empty()).unwrap_or(left);
        let coercibility = other.coercibility;
        if type_class(&left.ty).is_number() && !type_class(&other.ty).is_number() {
            other = to_number_without_warning(&other, &left).as_number();
        } else if is_date(&left) && is_character_string(&other) {
            other = TypedExpr::new(sql!("datetime_or_zero({})", other.sql()), ColumnType::DateTime(6));
        }
        // Rewrite ALL or ANY as a comparison with the subquery's minimum or maximum. This keeps the left
        // operand outside the subquery, which matters if it is an aggregate of the outer query.
        let collation = match (type_class(&left.ty), type_class(&other.ty)) {
            (TypeClass::Text, TypeClass::Text) => {
                Sql::collation(self.common_collation(&[&left, &other]).sqlite_name())
            }
            _ => collate_suffix(&other),
        };
        let rows = sql!("FROM ({}) AS {}", selected.sql, &alias);
        let mut compare = |op: BinaryOp, extreme: &'static str| {
            let prefix = if other.ty == ColumnType::Json { "json_" } else { "" };
            let sql = sql!("(SELECT {}{}({}{}) {})", prefix, extreme, other.sql(), &collation, &rows);
            let extreme =
                TypedExpr::from_node(TypedExprKind::Subquery { sql, reads_tables: true }, other.ty.clone())
                    .with_coercibility(coercibility);
            self.compare_values(op, &left, &extreme).map(|test| test.sql())
        };
        let test = match op {
            BinaryOp::Less | BinaryOp::LessEqual => compare(op, if all { "min" } else { "max" })?,
            BinaryOp::Greater | BinaryOp::GreaterEqual => compare(op, if all { "max" } else { "min" })?,
            BinaryOp::Equal => sql!("({} AND {})", compare(op, "min")?, compare(op, "max")?),
            BinaryOp::NotEqual => sql!("({} OR {})", compare(op, "min")?, compare(op, "max")?),
            _ => return Err(SqlError::syntax(if all { "ALL" } else { "ANY" }, 1)),
        };
        let count = sql!("SELECT CASE count(*) WHEN 0 THEN 0 WHEN count({}.c0) THEN 1 END {}", alias, rows);
        let sql = sql!("quantified({},{},({}))", u8::from(all), test, count);
        Ok(TypedExpr::new(sql, ColumnType::BIGINT))
    }
}
