//! Compiles stored routines and triggers from their catalog definitions.

use std::sync::Arc;

use node_sql_catalog::schema::stored_program::CompiledRoutine;
use node_sql_parser::parse_program;
use node_sql_parser::program_rules::ProgramKind;
use node_sql_parser::stored_program::StoredProgram;
use node_sql_types::accounts::AccountName;
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::schema::programs::{Routine, RoutineParameter, Trigger, TriggerEvent};
use node_sql_types::sql_mode::SqlMode;
use node_tables::definition::TableDef;

/// Parses and validates the body of a stored procedure or function.
pub fn compile_routine(routine: Routine, version: EngineVersion) -> SqlResult<CompiledRoutine> {
    let variable =
        |parameter: &RoutineParameter| Arc::new(ColumnDef::new(parameter.name.clone(), parameter.ty.clone()));
    let parameters: Vec<Arc<ColumnDef>> = routine.parameters.iter().map(variable).collect();
    let kind = if routine.returns.is_some() { ProgramKind::Function } else { ProgramKind::Procedure };
    let program = parse_program(
        &routine.body,
        SqlMode::from_stored(&routine.sql_mode).with_version(version),
        Some(&routine.database),
        &parameters,
        kind,
        Some(&routine.creation_context),
    )?;
    if kind == ProgramKind::Function && !program.has_return {
        return Err(SqlError::sp_noreturn(format!("{}.{}", routine.database, routine.name)));
    }
    let invoker = node_sql_parser::parse_characteristics(&routine.characteristics)?.invoker == Some(true);
    let definer = (!invoker).then(|| AccountName::from_definer(&routine.definer));
    let returns = routine.returns.clone();
    Ok(CompiledRoutine { routine, program: StoredProgram { definer, returns, ..program } })
}

/// Parses the body of a trigger. The program's first variables are the columns of OLD, followed by those of
/// NEW.
pub fn compile_trigger(
    table: &TableDef,
    trigger: &Trigger,
    version: EngineVersion,
) -> SqlResult<StoredProgram> {
    let rows: &[&str] = match trigger.event {
        TriggerEvent::Insert => &["NEW"],
        TriggerEvent::Update => &["OLD", "NEW"],
        TriggerEvent::Delete => &["OLD"],
    };
    let columns = rows.iter().flat_map(|row| table.columns.iter().map(move |column| (row, column)));
    let variables = columns.map(|(row, it)| ColumnDef::new(format!("{row}.{}", it.name), it.ty.clone()));
    let variables: Vec<_> = variables.map(Arc::new).collect();
    let (mode, kind) = (SqlMode::from_stored(&trigger.sql_mode).with_version(version), ProgramKind::Trigger);
    let program = parse_program(
        &trigger.body,
        mode,
        Some(&table.database),
        &variables,
        kind,
        Some(&trigger.creation_context),
    )?;
    let (definer, trigger_table) =
        (Some(AccountName::from_definer(&trigger.definer)), Some(table.table_name()));
    Ok(StoredProgram { definer, trigger_table, ..program })
}
