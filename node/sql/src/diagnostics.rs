//! GET DIAGNOSTICS: what is known of the conditions that a statement has raised.

use node_sql_catalog::context::{Level, SessionState, Warning};
use node_sql_catalog::plan::{DiagnosticItem, Diagnostics, Target};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

/// What is asked for. `condition` is the number of the condition that it is asked of, `handled` what a handler handles.
pub(crate) fn answers(
    asked: &Diagnostics,
    condition: Option<&Value>,
    handled: Option<&SqlError>,
    session: &mut SessionState,
) -> SqlResult<Vec<(Target, Value)>> {
    let stacked;
    let conditions: &[Warning] = match (asked.stacked, handled) {
        (false, _) => &session.warnings,
        (true, Some(error)) => {
            stacked = [Warning::of(Level::Error, error)];
            &stacked
        }
        (true, None) => {
            return Err(SqlError::new(3004, "GET STACKED DIAGNOSTICS when handler not active"));
        }
    };
    let number = condition.map(|number| number.text().parse::<usize>().unwrap_or(0));
    let chosen = match number {
        Some(number) => {
            let found = number.checked_sub(1).and_then(|place| conditions.get(place));
            if found.is_none() {
                session.note(Level::Error, &SqlError::new(1758, "Invalid condition number"));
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
        (DiagnosticItem::Given(name), Some(it)) => {
            let given = it.given.iter().flat_map(|given| given.iter()).find(|(given, _)| *given == name);
            match given {
                Some((_, value)) => value.as_str().into(),
                None if name == "CLASS_ORIGIN" => origin(&it.sqlstate, 0..2).into(),
                None if name == "SUBCLASS_ORIGIN" => origin(&it.sqlstate, 2..5).into(),
                None => "".into(),
            }
        }
    };
    Ok(asked.items.iter().map(|(target, item)| (target.clone(), answer(*item))).collect())
}

/// The standard has classes, and subclasses, that begin with one of `0` to `4` and `A` to `H`.
fn origin(sqlstate: &str, part: std::ops::Range<usize>) -> &'static str {
    let (class, part) = (sqlstate.get(..1).unwrap_or_default(), sqlstate.get(part).unwrap_or_default());
    let standard = |text: &str| text.starts_with(|c| matches!(c, '0'..='4' | 'A'..='H'));
    if standard(class) && standard(part) { "ISO 9075" } else { "MySQL" }
}
