//! What a parsed stored program needs in order to run: the plans of its statements, and the conversion of its values.

use std::sync::Arc;

use node_sql_parser::stored_program::{SqlFragment, StoredProgram};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::schema::programs::Routine;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset, has_utc_offset, unambiguous_timestamp};
use node_sql_types::types::{ColumnType, Value};
use node_tables::column_conversion::ColumnConverter;

use crate::context::SessionContext;
use crate::plan::StatementPlan;

/// Returns a fragment's cached plan if it was built for this catalog version, and otherwise plans the fragment again.
pub fn get_or_translate(
    fragment: &SqlFragment,
    catalog: Option<u64>,
    translate: impl FnOnce() -> SqlResult<StatementPlan>,
) -> SqlResult<Arc<StatementPlan>> {
    if let Some(plan) = catalog.and_then(|catalog| fragment.cached_plan(catalog)) {
        return Ok(plan);
    }
    let plan = Arc::new(translate()?);
    if let Some(catalog) = catalog.filter(|_| plan.cacheable) {
        fragment.cache_plan(catalog, plan.clone());
    }
    Ok(plan)
}

/// A stored procedure or function that is ready to run.
pub struct CompiledRoutine {
    pub routine: Routine,
    pub program: StoredProgram,
}

/// Applies the UTC offset of a string for a variable or function result, which holds a local time.
fn to_local_time(value: Value, ty: &ColumnType, context: &SessionContext) -> Value {
    match (value, ty) {
        (Value::Text(text), ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_)) => {
            let zone = || context.session.lock().variables.zone();
            Value::Text(apply_utc_offset(text.into(), zone).into_owned())
        }
        (value, _) => value,
    }
}

impl CompiledRoutine {
    /// Converts a function's result to its declared return type.
    pub fn convert_return_value(&self, value: Value, context: &SessionContext) -> SqlResult<Value> {
        match &self.routine.returns {
            Some(ty) => {
                let column = ColumnDef::new(format!("{}()", self.routine.name), ty.clone());
                convert_to_column(to_local_time(value, ty, context), &column, self.program.sql_mode, context)
            }
            None => Ok(value),
        }
    }
}

/// Converts a value to the type of the variable in `slot`.
pub fn convert_for_variable(
    program: &StoredProgram,
    slot: usize,
    value: Value,
    context: &SessionContext,
) -> SqlResult<Value> {
    // For an argument, this is still the caller's mode.
    let mode = context.session.lock().variables.sql_mode();
    let column = &program.variables[slot];
    let keeps_instant = matches!(column.ty, ColumnType::Timestamp(_))
        && program.is_trigger_column(slot)
        && matches!(&value, Value::Text(text) if has_utc_offset(text));
    if keeps_instant {
        let zone = context.session.lock().variables.zone();
        let utc = convert_to_column(value, column, mode, context)?;
        return Ok(Value::Text(unambiguous_timestamp(&utc.text(), column.ty.decimals(), zone)));
    }
    convert_to_column(to_local_time(value, &column.ty, context), column, mode, context)
}

fn convert_to_column(
    value: Value,
    column: &ColumnDef,
    mode: SqlMode,
    context: &SessionContext,
) -> SqlResult<Value> {
    let strict = mode.is_strict();
    let zeros = AllowedZeroDates::from_sql_mode(mode);
    let mut warn = |level, error: SqlError| context.session.lock().add_condition(level, &error);
    ColumnConverter { strict, row: 1, zone: SqlTimeZone::UTC, zero_dates: zeros, warn: &mut warn }
        .convert(value, column)
}
