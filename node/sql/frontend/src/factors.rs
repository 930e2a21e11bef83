//! What all sides of an OR ask for comes before it: `(a = b AND x) OR (a = b AND y)` is `a = b AND (x OR y)`.
//!
//! Only then does the planner see that two tables are joined by it. Comparisons of columns only: whatever else could be
//! common may raise a warning for each time that it is computed, or be another value.
//!
//! What an OR over several tables says of each of them alone comes before it too, so that their rows are left out before
//! they are joined: `(a.x = 1 AND b.y = 2) OR (a.x = 2 AND b.y = 1)` holds only where `a.x = 1 OR a.x = 2`.

use std::borrow::Cow;

use super::ast::{BinaryOp, Expr, ExprKind};

/// A condition on rows, with what its ORs have in common before them.
pub(super) fn factored(condition: &Expr) -> Cow<'_, Expr> {
    let ExprKind::Binary(op, left, right) = &condition.kind else { return Cow::Borrowed(condition) };
    match op {
        BinaryOp::And => match (factored(left), factored(right)) {
            (Cow::Borrowed(_), Cow::Borrowed(_)) => Cow::Borrowed(condition),
            (left, right) => Cow::Owned(join(BinaryOp::And, left.into_owned(), right.into_owned())),
        },
        BinaryOp::Or => {
            let sides: Vec<Vec<&Expr>> =
                condition.parts(BinaryOp::Or).into_iter().map(|side| side.parts(BinaryOp::And)).collect();
            let found = common(&sides).or_else(|| implied(condition, &sides));
            found.map_or(Cow::Borrowed(condition), Cow::Owned)
        }
        _ => Cow::Borrowed(condition),
    }
}

fn common(sides: &[Vec<&Expr>]) -> Option<Expr> {
    let (first, others) = sides.split_first()?;
    let mut found: Vec<&Expr> = Vec::new();
    for part in first {
        let is_everywhere = || others.iter().all(|side| side.contains(part));
        if compares_columns(part) && is_everywhere() && !found.contains(part) {
            found.push(part);
        }
    }
    let before = all(BinaryOp::And, found.iter().copied().cloned())?;
    let rest = sides.iter().map(|side| {
        all(BinaryOp::And, side.iter().filter(|part| !found.contains(part)).map(|part| (*part).clone()))
    });
    // A side with nothing else is true wherever what is common is.
    Some(match rest.collect::<Option<Vec<Expr>>>().and_then(|rest| all(BinaryOp::Or, rest.into_iter())) {
        Some(rest) => join(BinaryOp::And, before, rest),
        None => before,
    })
}

fn implied(condition: &Expr, sides: &[Vec<&Expr>]) -> Option<Expr> {
    let mut tables: Vec<&[String]> = Vec::new();
    for table in sides.first()?.iter().filter_map(|part| table_of(part)) {
        if !tables.contains(&table) {
            tables.push(table);
        }
    }
    if tables.len() < 2 {
        return None;
    }
    let about = |table: &[String]| {
        let of_it = |side: &Vec<&Expr>| {
            let own = side.iter().filter(|part| table_of(part) == Some(table));
            all(BinaryOp::And, own.map(|part| (*part).clone()))
        };
        all(BinaryOp::Or, sides.iter().map(of_it).collect::<Option<Vec<Expr>>>()?.into_iter())
    };
    let before = all(BinaryOp::And, tables.into_iter().filter_map(about))?;
    Some(join(BinaryOp::And, before, condition.clone()))
}

/// The table whose column is compared with a literal.
fn table_of(part: &Expr) -> Option<&[String]> {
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

fn all(joined_by: BinaryOp, parts: impl Iterator<Item = Expr>) -> Option<Expr> {
    parts.reduce(|left, right| join(joined_by, left, right))
}

fn join(op: BinaryOp, left: Expr, right: Expr) -> Expr {
    let (start, end) = (left.start.min(right.start), left.end.max(right.end));
    Expr { kind: ExprKind::Binary(op, Box::new(left), Box::new(right)), start, end }
}

fn compares_columns(expr: &Expr) -> bool {
    let is_column = |expr: &Expr| matches!(expr.kind, ExprKind::Column { .. });
    matches!(&expr.kind, ExprKind::Binary(BinaryOp::Equal, left, right) if is_column(left) && is_column(right))
}
