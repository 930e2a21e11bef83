//! Factors common terms out of OR: `(a = b AND x) OR (a = b AND y)` becomes `a = b AND (x OR y)`.
//!
//! Factoring out a common equality lets the planner see the join condition. Only equalities between columns
//! are factored out, because other terms may raise a warning on each evaluation or be non-deterministic.
//!
//! An OR over several tables also implies a filter on each table, which is added so that rows are discarded
//! before the join: `(a.x = 1 AND b.y = 2) OR (a.x = 2 AND b.y = 1)` implies `a.x = 1 OR a.x = 2`.

use std::borrow::Cow;

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};

/// Factors the equalities common to all branches out of each OR: `(a = b AND x) OR (a = b AND y)` becomes `a
/// = b AND (x OR y)`.
pub(crate) fn factor_disjunctions(condition: &Expr) -> Cow<'_, Expr> {
    let ExprKind::Binary(op, left, right) = &condition.kind else { return Cow::Borrowed(condition) };
    match op {
        BinaryOp::And => match (factor_disjunctions(left), factor_disjunctions(right)) {
            (Cow::Borrowed(_), Cow::Borrowed(_)) => Cow::Borrowed(condition),
            (left, right) => Cow::Owned(combine(BinaryOp::And, left.into_owned(), right.into_owned())),
        },
        BinaryOp::Or => {
            let (dropped, branches): (Vec<_>, Vec<_>) = condition
                .split_operands(BinaryOp::Or)
                .into_iter()
                .partition(|branch| is_false_by_syntax(branch));
            if !dropped.is_empty()
                && let Some(rest) = combine_all(BinaryOp::Or, branches.iter().copied().cloned())
            {
                return Cow::Owned(factor_disjunctions(&rest).into_owned());
            }
            let branches: Vec<Vec<&Expr>> =
                branches.into_iter().map(|branch| branch.split_operands(BinaryOp::And)).collect();
            let found = extract_common_equalities(&branches)
                .or_else(|| derive_per_table_filters(condition, &branches));
            found.map_or(Cow::Borrowed(condition), Cow::Owned)
        }
        _ => Cow::Borrowed(condition),
    }
}

/// Recognizes the unused half of an optional filter such as `5 IS NULL OR id = 5`, which would prevent an index lookup.
fn is_false_by_syntax(condition: &Expr) -> bool {
    match &condition.kind {
        ExprKind::Bool(false) | ExprKind::Int(0) => true,
        ExprKind::IsNull(value, false) => matches!(
            value.kind,
            ExprKind::Int(_) | ExprKind::Decimal(_) | ExprKind::Str(_) | ExprKind::Bytes(_)
        ),
        ExprKind::Binary(BinaryOp::Equal, left, right) => {
            matches!((&left.kind, &right.kind), (ExprKind::Int(left), ExprKind::Int(right)) if left != right)
        }
        _ => false,
    }
}

fn extract_common_equalities(branches: &[Vec<&Expr>]) -> Option<Expr> {
    let (first, others) = branches.split_first()?;
    let mut found: Vec<&Expr> = Vec::new();
    for part in first {
        let is_in_all_branches = || others.iter().all(|branch| branch.contains(part));
        if compares_columns(part) && is_in_all_branches() && !found.contains(part) {
            found.push(part);
        }
    }
    let prefix = combine_all(BinaryOp::And, found.iter().copied().cloned())?;
    let rest = branches.iter().map(|branch| {
        combine_all(
            BinaryOp::And,
            branch.iter().filter(|part| !found.contains(part)).map(|part| (*part).clone()),
        )
    });
    // If a branch has no other terms, the common terms alone imply the whole OR.
    Some(
        match rest.collect::<Option<Vec<Expr>>>().and_then(|rest| combine_all(BinaryOp::Or, rest.into_iter()))
        {
            Some(rest) => combine(BinaryOp::And, prefix, rest),
            None => prefix,
        },
    )
}

fn derive_per_table_filters(condition: &Expr, branches: &[Vec<&Expr>]) -> Option<Expr> {
    let mut tables: Vec<&[String]> = Vec::new();
    for table in branches.first()?.iter().filter_map(|part| table_of_literal_equality(part)) {
        if !tables.contains(&table) {
            tables.push(table);
        }
    }
    if tables.len() < 2 {
        return None;
    }
    let filter_for = |table: &[String]| {
        let branch_filter = |branch: &Vec<&Expr>| {
            let own = branch.iter().filter(|part| table_of_literal_equality(part) == Some(table));
            combine_all(BinaryOp::And, own.map(|part| (*part).clone()))
        };
        combine_all(
            BinaryOp::Or,
            branches.iter().map(branch_filter).collect::<Option<Vec<Expr>>>()?.into_iter(),
        )
    };
    let prefix = combine_all(BinaryOp::And, tables.into_iter().filter_map(filter_for))?;
    Some(combine(BinaryOp::And, prefix, condition.clone()))
}

/// Returns the table qualifier if the condition has the form `table.column = literal`.
fn table_of_literal_equality(part: &Expr) -> Option<&[String]> {
    match &part.kind {
        ExprKind::Binary(BinaryOp::Equal, column, value) => match (&column.kind, &value.kind) {
            (ExprKind::Column { qualifier, .. }, ExprKind::Int(_) | ExprKind::Str(_)) => {
                Some(&qualifier[..]).filter(|qualifier| !qualifier.is_empty())
            }
            _ => None,
        },
        _ => None,
    }
}

pub(super) fn combine_all(joined_by: BinaryOp, parts: impl Iterator<Item = Expr>) -> Option<Expr> {
    parts.reduce(|left, right| combine(joined_by, left, right))
}

fn combine(op: BinaryOp, left: Expr, right: Expr) -> Expr {
    let (start, end) = (left.start.min(right.start), left.end.max(right.end));
    Expr { kind: ExprKind::Binary(op, Box::new(left), Box::new(right)), start, end }
}

fn compares_columns(expr: &Expr) -> bool {
    let is_column = |expr: &Expr| matches!(expr.kind, ExprKind::Column { .. });
    matches!(&expr.kind, ExprKind::Binary(BinaryOp::Equal, left, right) if is_column(left) && is_column(right))
}
