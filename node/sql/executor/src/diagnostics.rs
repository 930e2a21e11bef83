//! GET DIAGNOSTICS: reads the conditions that the last statement raised.

use node_error_codes::{ER_DA_INVALID_CONDITION_NUMBER, ER_GET_STACKED_DA_WITHOUT_ACTIVE_HANDLER};
use node_sql_catalog::context::{SessionState, Warning};
use node_sql_catalog::plan::{AssignmentTarget, GetDiagnostics};
use node_sql_parser::ast::DiagnosticItem;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::types::Value;

/// Returns the values that GET DIAGNOSTICS requests, each with the variable that receives it. `condition` is
/// the requested condition number, and `handled` has the conditions that the running handler caught.
pub(crate) fn get_diagnostics(
    request: &GetDiagnostics,
    condition: Option<&Value>,
    handled: Option<&[Warning]>,
    session: &mut SessionState,
) -> SqlResult<Vec<(AssignmentTarget, Value)>> {
    let conditions: &[Warning] = match (request.stacked, handled) {
        (false, _) => &session.warnings,
        (true, Some(stacked)) => stacked,
        (true, None) => {
            return Err(SqlError::new(
                ER_GET_STACKED_DA_WITHOUT_ACTIVE_HANDLER,
                "GET STACKED DIAGNOSTICS when handler not active",
            ));
        }
    };
    let number = condition.map(|number| number.text().parse::<usize>().unwrap_or(0));
    let chosen = match number {
        Some(number) => {
            let found = number.checked_sub(1).and_then(|position| conditions.get(position));
            if found.is_none() {
                session.add_condition(
                    WarningLevel::Error,
                    &SqlError::new(ER_DA_INVALID_CONDITION_NUMBER, "Invalid condition number"),
                );
                return Ok(Vec::new());
            }
            found
        }
        None => None,
    };
    let answer = |item: DiagnosticItem| match (item, chosen) {
        (DiagnosticItem::Number, _) => Value::Int(i64::try_from(conditions.len()).unwrap_or(i64::MAX)),
        (DiagnosticItem::RowCount, _) => Value::Int(session.row_count),
        (_, None) => Value::Null,
        (DiagnosticItem::SqlState, Some(it)) => it.sqlstate.as_ref().into(),
        (DiagnosticItem::Code, Some(it)) => Value::Int(i64::from(it.code)),
        (DiagnosticItem::Message, Some(it)) => it.message.as_str().into(),
        (DiagnosticItem::ConditionItem(name), Some(it)) => {
            let given =
                it.condition_items.iter().flat_map(|given| given.iter()).find(|(given, _)| *given == name);
            match given {
                Some((_, value)) => value.as_str().into(),
                None if name == "CLASS_ORIGIN" => sqlstate_origin(&it.sqlstate, 0..2).into(),
                None if name == "SUBCLASS_ORIGIN" => sqlstate_origin(&it.sqlstate, 2..5).into(),
                None => "".into(),
            }
        }
    };
    Ok(request.items.iter().map(|(target, item)| (target.clone(), answer(*item))).collect())
}

/// Returns the CLASS_ORIGIN or SUBCLASS_ORIGIN of an SQLSTATE. Standard classes and subclasses start with `0`
/// to `4` or `A` to `H`.
fn sqlstate_origin(sqlstate: &str, part: std::ops::Range<usize>) -> &'static str {
    let (class, part) = (sqlstate.get(..1).unwrap_or_default(), sqlstate.get(part).unwrap_or_default());
    let standard = |text: &str| text.starts_with(|c| matches!(c, '0'..='4' | 'A'..='H'));
    if standard(class) && standard(part) { "ISO 9075" } else { "MySQL" }
}
