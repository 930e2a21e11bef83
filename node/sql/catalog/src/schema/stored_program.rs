//! What a parsed stored program needs in order to run: the plans of its statements, and the conversion of its values.

use std::sync::Arc;

use node_sql_parser::stored_program::{SqlFragment, StoredProgram};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::schema::programs::Routine;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset, with_utc_offset};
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

/// Converts the value of a TIMESTAMP variable to the session's time zone. Other values are unchanged.
pub fn to_local_time(value: Value, ty: &ColumnType, context: &SessionContext) -> Value {
    match (value, ty) {
        (Value::Text(text), ColumnType::Timestamp(_)) => {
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
                Ok(to_local_time(
                    convert_to_column(value, &column, self.program.sql_mode, context)?,
                    ty,
                    context,
                ))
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
    convert_to_column(value, &program.variables[slot], mode, context)
}

/// A TIMESTAMP becomes an instant with a UTC offset, so that it follows a later change of the time zone.
fn convert_to_column(
    value: Value,
    column: &ColumnDef,
    mode: SqlMode,
    context: &SessionContext,
) -> SqlResult<Value> {
    let strict = mode.is_strict();
    let zeros = AllowedZeroDates::from_sql_mode(mode);
    let zone = match column.ty {
        ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_) => {
            context.session.lock().variables.zone()
        }
        _ => SqlTimeZone::UTC,
    };
    let mut warn = |level, error: SqlError| context.session.lock().add_condition(level, &error);
    let mut converter = ColumnConverter { strict, row: 1, zone, zero_dates: zeros, warn: &mut warn };
    Ok(match (converter.convert(value, column)?, &column.ty) {
        (Value::Text(utc), ColumnType::Timestamp(_)) => Value::Text(with_utc_offset(utc)),
        (value, _) => value,
    })
}
