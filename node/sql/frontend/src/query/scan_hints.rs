//! Recognizes keyset pages, and queries that need few rows of each group. See [`node_sql_catalog::plan::scan_hints`].

use node_sql_catalog::plan::scan_hints::GroupHint;
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, Query, Select, SelectListItem};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::select::SelectContext;
use crate::binder::Binder;
use crate::sql::{Sql, quote_text, sql};

/// The size limit of a keyset condition in disjunctive normal form.
const COMPARISONS_MAX: usize = 30;

/// A column's position, an operator and a constant.
type Comparison<'e> = (usize, &'static str, &'e Expr);

pub(crate) fn is_literal_or_parameter(expr: &Expr) -> bool {
    use ExprKind::{Bool, Bytes, Decimal, Double, Int, Negate, Param, Str, Temporal};
    !expr.contains(|part| {
        !matches!(
            part.kind,
            Bool(_)
                | Bytes(_)
                | Decimal(_)
                | Double(_)
                | Int(_)
                | Negate(_)
                | Param(_)
                | Str(_)
                | Temporal(..)
        )
    })
}

fn range_operator(op: BinaryOp) -> Option<&'static str> {
    Some(match op {
        BinaryOp::Equal => "=",
        BinaryOp::Less => "<",
        BinaryOp::LessEqual => "<=",
        BinaryOp::Greater => ">",
        BinaryOp::GreaterEqual => ">=",
        _ => return None,
    })
}

impl Binder<'_> {
    /// Appends a hint for the scan of the query's first table to the bound WHERE condition.
    pub(super) fn add_scan_hint(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
        filter: Option<Sql>,
    ) -> SqlResult<Option<Sql>> {
        let scope = self.scope();
        let (Some(query), Some(first)) = (context.query, scope.tables.first()) else { return Ok(filter) };
        if first.stored_table().is_none()
            || !first.partitions.is_empty()
            || scope.has_nested_join
            || select.rollup
            || context.options.unfiltered
        {
            return Ok(filter);
        }
        let alias = first.sql.clone();
        // SQLite pushes conditions of the outer query into a derived table, so its comparisons cannot be counted.
        let is_standalone = self.scopes.len() == 1 && !context.options.dependencies || context.options.scalar;
        let hint = match self.group_hint(select, query).filter(|_| is_standalone) {
            Some(hint) => Some(quote_text(&serde_json::to_string(&hint).map_err(SqlError::internal)?).into()),
            None => self.keyset_hint(select, query)?,
        };
        let Some(hint) = hint else { return Ok(filter) };
        Ok(Some(Sql::join(filter.into_iter().chain([sql!("{}._k <> {}", alias, hint)]), " AND ")))
    }

    fn first_table_column(&self, expr: &Expr) -> Option<usize> {
        self.find_column_ref(expr).and_then(|(table, column)| (table == 0).then_some(column))
    }

    fn group_hint(&self, select: &Select, query: &Query) -> Option<GroupHint> {
        let ([table], None) = (&self.scope().tables[..], &select.having) else {
            return None;
        };
        let (mut group_columns, mut extreme_column) = (Vec::new(), None);
        let mut ignores_duplicates = select.distinct || !select.group_by.is_empty();
        let items = select
            .items
            .iter()
            .map(|item| if let SelectListItem::Expr(expr, _) = item { Some(expr) } else { None });
        for expr in items.chain(select.group_by.iter().chain(&query.order_by).map(|term| Some(&term.expr))) {
            match &expr?.kind {
                ExprKind::Int(_) => {}
                // Any other name is an alias of a select item, or is constant during the scan.
                ExprKind::Column { .. } => group_columns.extend(self.first_table_column(expr?)),
                ExprKind::Function(call) if call.database.is_none() && call.over.is_none() => {
                    let [argument] = &call.args[..] else { return None };
                    let column = self.first_table_column(argument)?;
                    let has_labels =
                        matches!(table.columns[column].ty, ColumnType::Enum { .. } | ColumnType::Set { .. });
                    match &*call.name {
                        "count" if call.distinct => group_columns.push(column),
                        "min" | "max" if !has_labels && *extreme_column.get_or_insert(column) == column => {}
                        _ => return None,
                    }
                    ignores_duplicates = true;
                }
                _ => return None,
            }
        }
        let conditions = select.filter.iter().flat_map(|filter| filter.split_operands(BinaryOp::And));
        let comparisons =
            conditions.map(|condition| self.count_comparisons(condition)).sum::<Option<usize>>()?;
        let is_only_minimum = group_columns.is_empty()
            && extreme_column.is_some()
            && !select.exprs().any(|expr| expr.contains_call(|call| call.name == "max"));
        (ignores_duplicates && (query.locking.is_empty() || is_only_minimum)).then_some(GroupHint {
            group_columns,
            extreme_column,
            is_only_minimum,
            comparisons,
        })
    }

    /// Returns the number of constraints into which SQLite turns a simple condition on one column.
    fn count_comparisons(&self, condition: &Expr) -> Option<usize> {
        let is_constant = |value: &Expr| match value.kind {
            ExprKind::Column { .. } => self.find_column_ref(value).is_none(),
            _ => is_literal_or_parameter(value),
        };
        let (column, count) = match &condition.kind {
            ExprKind::Binary(op, column, value) if range_operator(*op).is_some() && is_constant(value) => {
                (column, 1)
            }
            ExprKind::Between(column, low, high, false) if is_constant(low) && is_constant(high) => {
                (column, 2)
            }
            ExprKind::In(column, values, false) if values.iter().all(is_constant) => (column, 1),
            ExprKind::IsNull(column, false) => (column, 1),
            _ => return None,
        };
        self.first_table_column(column).map(|_| count)
    }

    /// Returns the hint for a query whose condition has several branches that each limit the first ORDER BY column.
    fn keyset_hint(&mut self, select: &Select, query: &Query) -> SqlResult<Option<Sql>> {
        let (Some(filter), Some(order), Some(_)) = (&select.filter, query.order_by.first(), &query.limit)
        else {
            return Ok(None);
        };
        let (leading, branches) = (self.first_table_column(&order.expr), self.disjunctive_form(filter));
        let onwards = if order.descending { '<' } else { '>' };
        let is_keyset = branches.len() > 1
            && branches.iter().all(|branch| branch.iter().any(|(column, ..)| Some(*column) == leading))
            && branches
                .iter()
                .flatten()
                .any(|(column, op, _)| Some(*column) == leading && op.contains(onwards));
        if !is_keyset {
            return Ok(None);
        }
        let mut fields = Vec::new();
        for (number, branch) in branches.into_iter().enumerate() {
            for (position, operator, value) in branch {
                let (column, value) = (self.scope().tables[0].column(position), self.bind_expr(value)?);
                let (left, right) = self.coerce_for_comparison(&column, &value)?;
                // NULL stands for a value that is not compared in the column's own order.
                let value = if left == column.sql() { right } else { Sql::null() };
                fields.push(sql!("{},{},'{}',{}", number, position, operator, value));
            }
        }
        Ok(Some(sql!("scan_hint({})", Sql::join(fields, ","))))
    }

    /// Returns an OR of ANDs of comparisons that the condition implies. An empty branch is always true.
    fn disjunctive_form<'e>(&self, condition: &'e Expr) -> Vec<Vec<Comparison<'e>>> {
        let bounded = |branches: Vec<Vec<Comparison<'e>>>| {
            let size: usize = branches.iter().map(Vec::len).sum();
            if size > COMPARISONS_MAX || branches.iter().any(Vec::is_empty) {
                vec![Vec::new()]
            } else {
                branches
            }
        };
        let ExprKind::Binary(op, left, right) = &condition.kind else { return vec![Vec::new()] };
        let operands =
            || condition.split_operands(*op).into_iter().map(|operand| self.disjunctive_form(operand));
        let compare = |column: &Expr, operator, value: &'e Expr| {
            Some((
                self.first_table_column(column).filter(|_| is_literal_or_parameter(value))?,
                operator,
                value,
            ))
        };
        bounded(match (op, range_operator(*op), &left.kind, &right.kind) {
            (BinaryOp::Or, ..) => operands().flatten().collect(),
            (BinaryOp::And, ..) => operands().fold(vec![Vec::new()], |all, next| {
                bounded(
                    all.iter().flat_map(|one| next.iter().map(|other| [&one[..], other].concat())).collect(),
                )
            }),
            (_, Some(operator), ExprKind::Row(columns), ExprKind::Row(values)) if operator != "=" => {
                let branch = |last: usize| {
                    let operator = if last + 1 < columns.len() { &operator[..1] } else { operator };
                    let operators = std::iter::repeat_n("=", last).chain([operator]);
                    operators
                        .zip(columns.iter().zip(values))
                        .filter_map(|(op, (column, value))| compare(column, op, value))
                        .collect()
                };
                (0..columns.len()).map(branch).collect()
            }
            (_, operator, ..) => {
                vec![Vec::from_iter(operator.and_then(|operator| compare(left, operator, right)))]
            }
        })
    }
}
